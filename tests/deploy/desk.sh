#!/usr/bin/env bash
# Runs the operator's commands from the documentation and checks the results. Runs on a clean
# machine (see run.sh) next to four others, 10.0.0.1 to 10.0.0.4.
set -euo pipefail
cd /root
docs=/meridian/docs
. /meridian/tests/deploy/pages.sh

# Starts chats continuously. The cluster must accept every one.
visitors() {
  while [ ! -e gone ]; do
    meridian chats start --queue support --language en --quiet >>taken || touch refused
    sleep 0.5
  done
}

# Checks that every chat exists and that the last one was answered.
assert_no_chat_lost() {
  touch gone
  wait "$visitors"
  [ ! -e refused ] || fail "a chat was rejected"
  local chat
  while read -r chat; do
    meridian chats show "$chat" >/dev/null || fail "chat $chat is lost"
  done <taken
  [ "$(wc -l <taken)" -gt 10 ] || fail "too few chats were started"
  chat="$(tail -n 1 taken)"
  timeout 60 meridian chats watch "$chat" | grep 'closed (answered)' >/dev/null || fail "chat $chat was not answered"
  echo "== $(wc -l <taken) chats started; none was rejected or lost"
}

ip address add 10.0.0.100/24 dev host0
ip link set host0 up
for n in 1 2 3 4; do
  timeout 60 bash -c "until ssh -o ConnectTimeout=1 root@10.0.0.$n true 2>/dev/null; do sleep 0.2; done" || fail "machine $n did not start"
done

# Simulates the loss of a disk.
lose() { # MACHINE...
  local n
  for n in "$@"; do
    ssh "root@10.0.0.$n" 'systemctl kill -s KILL meridian-node; systemctl stop meridian-node; rm -rf /var/lib/meridian/*'
  done
}

cp /old/*.deb .
run_page start/quickstart
first="$chat"
meridian chats explain "$first" | grep "accepted, bruno" >/dev/null || fail "Bruno did not get the chat"
figure="$(systemd-analyze security --offline=true /usr/lib/systemd/system/meridian-node.service | sed -n 's/.*exposure level.*: \([0-9.]*\) .*/\1/p')"
grep -q "exposure level of $figure " "$docs/operate/deployment.md" || fail "docs/operate/deployment.md does not say that the unit's exposure level is $figure"
# Every example must parse: expect exit code 1 (missing certificate), not 2 (invalid setting).
for example in /usr/share/meridian/examples/*/*.env; do
  code=0
  # shellcheck disable=SC2046
  env -u MERIDIAN_CA -u MERIDIAN_CERT -u MERIDIAN_KEY $(grep -v '^#' "$example") meridian-node --data-dir nowhere 2>/dev/null || code=$?
  [ "$code" = 1 ] || fail "$example: the node exited with $code"
done

meridian agents work --agent bruno --auto --talk 100ms >bruno.log 2>&1 &
bruno=$!
visitors &
visitors=$!
cp /new/*.deb .
run_page operate/runbooks/upgrade "Prepare"
run_page operate/runbooks/upgrade "Upgrade the first node"
run_page operate/runbooks/upgrade "Roll back if needed"
run_page operate/runbooks/upgrade "Upgrade the first node"
run_page operate/runbooks/upgrade "Upgrade the other nodes"
assert_page_covered operate/runbooks/upgrade

run_page operate/runbooks/maintenance

ssh root@10.0.0.3 systemctl poweroff --force --force || true
run_page operate/runbooks/disaster "Assess the damage"
run_page operate/runbooks/disaster "Replace one machine"
assert_no_chat_lost
kill "$bruno"
wait
meridian backup create backups

lose 2 4
run_page operate/runbooks/disaster "Recover from a lost majority"
run_page operate/runbooks/disaster "Add the other nodes"
run_page start/quickstart "A first chat"

lose 1 2 4
run_page operate/runbooks/disaster "Restore from a backup"
run_page operate/runbooks/disaster "Add the other nodes"
meridian chats show "$first" >/dev/null || fail "the backup lost a chat"
run_page start/quickstart "A first chat"
assert_page_covered operate/runbooks/disaster
echo "test-deploy: quick start, upgrade, maintenance and disaster recovery passed"
