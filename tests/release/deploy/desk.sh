#!/usr/bin/env bash
# Usage: desk.sh SCENARIO
# Runs the operator's commands from the documentation and checks the results. Runs on a clean
# machine (see run.sh) next to four others, 10.0.0.1 to 10.0.0.4, and to internet.sh.
set -euo pipefail
cd /root
docs=/meridian/docs
. /meridian/tests/release/deploy/pages.sh

INTERNET=10.0.0.53
LOCAL_BACKUPS=/var/lib/meridian/local-backups
DEPLOYMENT=~/.config/meridian/deployments/production
export USER=ana MERIDIAN_ACME_DIRECTORY=https://$INTERNET:14000/dir
export AWS_ACCESS_KEY_ID=operator AWS_SECRET_ACCESS_KEY=s3-secret AWS_ENDPOINT_URL=http://$INTERNET:8333

# Runs an action of tests/pages/tools/deploy-outside.js.
outside() { # ACTION ARGUMENT...
  call_outside 9000 "$@"
}

# Runs an action of tests/release/upgrade/in_regions.py.
long_chat() { # ACTION
  call_outside 9001 "$1"
}

call_outside() { # PORT ACTION ARGUMENT...
  local connection reply port="$1"
  shift
  echo "== outside: $1"
  exec {connection}<>"/dev/tcp/$INTERNET/$port"
  echo "$*" >&"$connection"
  reply="$(cat <&"$connection")"
  exec {connection}>&-
  [ "$reply" = ok ] || fail "$1: $reply"
}

# Runs a section that calls `meridian deploy`, and keeps its output in the file `printed`.
run_deploy() { # PAGE HEADING
  typed+=("$(commands "$@")")
  run_page "$@" | tee printed
  outside publish "$(base64 -w 0 printed)"
}

# Signs in with the printed link, and answers a visitor of the website over HTTPS.
answer_in_browser() {
  outside signIn "$(base64 -w 0 printed)"
  outside answerVisitor
}

close_chats() {
  local chat
  for chat in $(comm -23 <(meridian chats list --fresh --quiet | sort) <(meridian chats list --phase closed --quiet | sort)); do
    meridian chats close "$chat" --reason resolved >/dev/null
  done
}

assert_rejected() { # MESSAGE COMMAND...
  local said
  ! said="$("${@:2}" 2>&1)" || fail "${*:2} succeeded"
  grep -qF -- "$1" <<<"$said" || fail "${*:2} did not say '$1': $said"
  echo "== rejected: $(grep -F -- "$1" <<<"$said" | head -n 1)"
}

# Prints a value that changes with every start of a node.
read_starts() { # MACHINE...
  local n
  for n in "$@"; do
    ssh "root@10.0.0.$n" systemctl show --value -p InvocationID meridian-node
  done
}

assert_repeat_changes_nothing() { # HEADING MACHINE...
  local before
  before="$(read_starts "${@:2}"; meridian config history -o json; meridian keys list -o json)"
  run_page start/quickstart "$1"
  [ "$before" = "$(read_starts "${@:2}"; meridian config history -o json; meridian keys list -o json)" ] ||
    fail "repeating '$1' changed something"
}

assert_keys_stay_here() { # MACHINE...
  local n secrets
  secrets="$(sed -n 2p "$DEPLOYMENT/certs/ca.key"; grep -v '^#' "$DEPLOYMENT/backup.key" | grep .)"
  for n in "$@"; do
    ssh "root@10.0.0.$n" 'grep -rlFf - /etc /root /tmp /var/lib/meridian /var/log; [ $? = 1 ]' <<<"$secrets" ||
      fail "a private key is on machine $n"
  done
}

wait_for_scheduled_backup() {
  timeout 120 bash -c 'until meridian backup list s3://acme-chat/backups --quiet | grep -q .; do sleep 1; done' ||
    fail "no scheduled backup arrived"
}

# Waits until the first server's disk has a backup that was written after that time.
wait_for_local_backup() { # UNIX_SECONDS
  ssh root@10.0.0.1 "timeout 120 bash -c 'until find $LOCAL_BACKUPS -name \*.backup -newermt @$1 | grep -q .; do sleep 1; done'" ||
    fail "no local backup arrived"
}

# Starts chats continuously. The cluster must accept every one, unless all nodes restart together.
visitors() {
  while [ ! -e gone ]; do
    meridian chats start --queue support --language en --quiet >>taken || [ -e pausing ] || touch refused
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

# Simulates the loss of a disk.
lose() { # MACHINE...
  local n
  for n in "$@"; do
    ssh "root@10.0.0.$n" 'systemctl kill -s KILL meridian-node; systemctl stop meridian-node; rm -rf /var/lib/meridian/*'
  done
}

read_rules() { # PACKAGE
  dpkg-deb --extract "$1" unpacked
  unpacked/usr/bin/meridian-node rules
}

has_other_rules() {
  [ "$(read_rules "$old")" != "$(read_rules "$new")" ]
}

# Checks that the package is installed, and that the node runs its build.
assert_package() { # PACKAGE MACHINE...
  local n expected found
  expected="$(dpkg-deb --field "$1" Version) $(read_rules "$1")"
  for n in "${@:2}"; do
    found="$(ssh "root@10.0.0.$n" 'dpkg-query --show --showformat "\${Version} " meridian
      /proc/$(systemctl show --value -p MainPID meridian-node)/exe rules')"
    [ "$found" = "$expected" ] || fail "machine $n has '$found' instead of '$expected'"
  done
}

run_upgrade() { # HEADING
  run_page operate/runbooks/upgrade "$1"
}

test_single_upgrade() {
  local same=(/new/first/*.deb)
  cp /new/*.deb .
  run_upgrade Prepare
  run_upgrade "One server by hand"
  assert_package "$new" 1

  # Another build with the same version number.
  meridian deploy --package "${same[0]}"
  assert_package "${same[0]}" 1
  run_upgrade "Roll back"
  assert_package "$old" 1
  run_upgrade Upgrade
  assert_package "$new" 1
  outside continueChat upgraded
}

test_regions_upgrade() {
  local before
  cp /new/*.deb .
  run_upgrade Prepare

  if has_other_rules; then
    scp "$new" root@10.0.0.2:/tmp
    assert_rejected "keeps the previous one" ssh root@10.0.0.2 "apt-get install -y /tmp/$new"
    meridian wait cluster --for healthy --timeout 2m
    assert_package "$old" 2
  fi

  touch pausing
  run_upgrade "Several servers by hand"
  # With equal rules, no chat may be refused during the next two rounds of restarts.
  has_other_rules || rm pausing
  assert_package "$new" 1 2 3
  run_upgrade "Roll back"
  assert_package "$old" 1 2 3
  run_upgrade Upgrade
  assert_package "$new" 1 2 3

  # A node is down during a rollback.
  touch pausing
  outside freeze node3 1
  assert_rejected "except ap.chat.example.com" meridian deploy --package "$old"
  assert_package "$old" 1 2
  outside freeze node3 0
  run_upgrade "Roll back"
  assert_package "$old" 1 2 3
  run_upgrade Upgrade
  run_upgrade "Check the result"
  rm pausing

  if has_other_rules; then
    echo 'workspace: {name: Acme, occupancy_bias: 1}' >bias.yaml
    meridian apply -f bias.yaml --yes
    before="$(read_starts 1 2 3)"
    assert_rejected "no node was stopped" meridian deploy --package "$old"
    [ "$before" = "$(read_starts 1 2 3)" ] || fail "a refused rollback restarted a node"
  fi
  assert_package "$new" 1 2 3

  # test_single_upgrade runs this section.
  typed+=("$(commands operate/runbooks/upgrade "One server by hand")")
  assert_page_covered operate/runbooks/upgrade
}

# One server, which grows to three while a chat continues.
test_single() {
  local n deploy=(meridian deploy chat.example.com --website https://www.example.com)
  run_page start/quickstart Install

  assert_rejected "add an A or AAAA record" "${deploy[@]}"
  outside setDns chat.example.com 10.0.0.1
  outside setDns us.chat.example.com 10.0.0.2
  outside setDns ap.chat.example.com 10.0.0.3
  assert_rejected "work with a key" "${deploy[@]}" --ssh-user nobody
  ssh root@10.0.0.1 systemd-run --quiet --unit other /usr/sbin/sshd -D -p 443
  assert_rejected "port 443 is in use by sshd" "${deploy[@]}"
  ssh root@10.0.0.1 systemctl stop other
  [ -z "$(ls "$DEPLOYMENT")" ] && ssh root@10.0.0.1 '! command -v meridian' || fail "a failed check changed something"

  run_deploy start/quickstart "One server"
  wait_for_local_backup 0
  answer_in_browser
  outside findAccess "$(base64 -w 0 printed)"
  outside attachFile
  assert_rejected unauthenticated meridian --context '' --endpoint https://chat.example.com:443 chats list
  assert_repeat_changes_nothing "One server" 1

  # The node keeps its old settings if it rejects new ones.
  assert_rejected "is not a setting" meridian deploy --set MERIDIAN_LOG_JASON=true
  assert_rejected "invalid value 'many'" meridian deploy --set MERIDIAN_MAX_CALLS=many
  outside continueChat one
  assert_rejected "list it too" meridian deploy us.chat.example.com
  assert_rejected "did not install" "${deploy[@]}" --name staging
  assert_rejected "--backup-to:" env AWS_SECRET_ACCESS_KEY=wrong meridian deploy --backup-to s3://acme-chat/backups

  # From here on, the command uses an account with sudo.
  for n in 1 2 3; do
    ssh "root@10.0.0.$n" 'useradd -m admin; cp -r .ssh ~admin; chown -R admin: ~admin; echo "admin ALL=NOPASSWD: ALL" >>/etc/sudoers'
  done
  echo hunter2 >smtp-password
  meridian deploy --ssh-user admin --secret smtp-password --website shop.example.com
  meridian config show | grep -F https://shop.example.com || fail "the second website is missing"

  run_page start/quickstart Backups
  wait_for_scheduled_backup
  ssh root@10.0.0.1 "[ ! -e $LOCAL_BACKUPS ]" || fail "the local backups stayed"
  test_single_upgrade

  ssh root@10.0.0.2 ip route add prohibit 10.0.0.3
  assert_rejected "port 7101 is not reachable from us.chat.example.com" eval "$(commands start/quickstart "Grow to three")"
  ssh root@10.0.0.2 ip route del prohibit 10.0.0.3
  run_deploy start/quickstart "Grow to three" 2> >(tee notes >&2)
  grep -qF "Every node holds every message." notes || fail "deploy did not say where data lives"
  run_page start/quickstart "Use the command line"
  outside continueChat two
  outside downloadFile
  ssh root@10.0.0.1 '[ ! -e /var/lib/meridian/attachments ]' || fail "the attachments stayed on the first server"
  ssh root@10.0.0.3 runuser -u meridian cat /etc/meridian/secrets/smtp-password | cmp - smtp-password
  assert_keys_stay_here 1 2 3

  close_chats
  outside answerVisitor
}

# One server with local backups is damaged twice, and then grows to three.
test_damage() {
  local n early late runbook=operate/runbooks/damaged-disk
  local start=(meridian chats start --queue support --language en --quiet)
  local crash='systemctl kill -s KILL meridian-node; systemctl stop meridian-node; cd /var/lib/meridian/data/db'
  outside setDns chat.example.com 10.0.0.1
  outside setDns us.chat.example.com 10.0.0.2
  outside setDns ap.chat.example.com 10.0.0.3

  run_page start/quickstart Install
  run_deploy start/quickstart "One server"
  wait_for_local_backup 0
  ssh root@10.0.0.1 "head -qn 1 $LOCAL_BACKUPS/*.backup" | grep -F age-encryption.org || fail "the backup is not encrypted"
  meridian doctor | grep -F "are lost with that disk" || fail "doctor does not say where the backups are"
  meridian deploy --set MERIDIAN_BACKUP_INTERVAL_SECONDS=3
  answer_in_browser
  outside attachFile
  outside closeBrowser
  early="$(meridian chats list --fresh --quiet)"

  # The log loses the last chat.
  n="$(ssh root@10.0.0.1 'stat -c %s /var/lib/meridian/data/db/*.log')"
  late="$("${start[@]}")"
  ssh root@10.0.0.1 "$crash; truncate -s $n *.log"
  assert_rejected --accept-loss meridian deploy
  run_page $runbook "Recover the readable part" | tee summary
  grep -q "the readable data ends at .* The newest backup is $LOCAL_BACKUPS/" summary || fail "the recovery did not name its loss"
  run_page $runbook Finish
  meridian chats show "$early" >/dev/null || fail "the recovery lost a chat before the damage"
  assert_rejected "$late" meridian chats show "$late"

  # Nothing is readable, and the attachments are gone too.
  late="$("${start[@]}")"
  wait_for_local_backup $(($(date +%s) + 3))
  ssh root@10.0.0.1 "$crash; truncate -s 100 MANIFEST-*; rm -r ../../attachments"
  assert_rejected "The newest backup is $LOCAL_BACKUPS/" eval "$(commands $runbook "Recover the readable part")"
  typed+=("$(commands $runbook "Recover the readable part")")
  run_page $runbook "Restore the newest backup"
  run_page $runbook Finish
  meridian chats show "$late" >/dev/null || fail "the backup lost a chat"
  ssh root@10.0.0.1 "ls /var/lib/meridian/attachments/chats/$early/*" || fail "the backup lost a file"
  assert_page_covered $runbook

  run_deploy start/quickstart "Grow to three"
  meridian chats show "$late" >/dev/null || fail "growing lost a chat"
  ssh root@10.0.0.3 "timeout 120 bash -c 'until ls $LOCAL_BACKUPS/*.backup; do sleep 1; done'" || fail "a new server writes no backups"
  assert_keys_stay_here 1 2 3
  run_page start/quickstart Backups
  wait_for_scheduled_backup
  for n in 1 2 3; do
    ssh "root@10.0.0.$n" "[ ! -e $LOCAL_BACKUPS ]" || fail "the local backups stayed on machine $n"
  done
}

# Three regions, and all runbooks.
test_regions() {
  local first count
  outside setDns eu.chat.example.com 10.0.0.1
  outside setDns us.chat.example.com 10.0.0.2
  outside setDns ap.chat.example.com 10.0.0.3

  run_page start/quickstart Install
  run_deploy start/quickstart "Three regions"
  count="$(printf '%s\n' "${typed[@]}" | grep -vc '\\$')"
  [ "$count" -le 10 ] || fail "three regions took $count commands"
  answer_in_browser
  outside attachFile
  first="$(meridian chats list --fresh --quiet)"
  assert_repeat_changes_nothing "Three regions" 1 2 3
  wait_for_scheduled_backup
  assert_keys_stay_here 1 2 3

  # The region of the desk goes dark. The chat continues, and a new visitor gets an answer.
  outside freeze node1 1
  outside continueChat one
  outside downloadFile
  close_chats
  outside answerVisitor
  outside freeze node1 0
  meridian wait cluster --for healthy --timeout 2m
  close_chats
  outside closeBrowser

  test_runbooks
  meridian chats show "$first" >/dev/null || fail "the backup lost a chat"
}

test_runbooks() {
  local agent visitors
  meridian agents work --agent ana --talk 100ms >ana.log 2>&1 &
  agent=$!
  visitors &
  visitors=$!

  test_regions_upgrade

  run_page operate/runbooks/maintenance

  ssh root@10.0.0.3 systemctl poweroff --force --force || true
  run_page operate/runbooks/disaster "Assess the damage"
  outside setDns ap.chat.example.com 10.0.0.4
  run_page operate/runbooks/disaster "Replace one machine"
  [ "$(meridian cluster members --quiet | xargs)" = "1 2 4" ] || fail "node 4 did not replace node 3"
  assert_no_chat_lost
  kill "$agent"
  wait "$agent" || true
  meridian backup create s3://acme-chat/backups

  lose 2 4
  run_page operate/runbooks/disaster "Recover from a lost majority"
  run_deploy operate/runbooks/disaster "Add the other nodes"
  answer_in_browser
  close_chats
  outside closeBrowser

  lose 1 2 4
  ssh root@10.0.0.1 apt-get purge -y -qq meridian
  assert_rejected "restore a backup" meridian deploy
  run_page operate/runbooks/disaster "Restore from a backup"
  run_deploy operate/runbooks/disaster "Add the other nodes"
  close_chats
  answer_in_browser
  assert_page_covered operate/runbooks/disaster
}

# Three regions go from the last release's package to this one, during a chat.
test_last_release() {
  outside setDns eu.chat.example.com 10.0.0.1
  outside setDns us.chat.example.com 10.0.0.2
  outside setDns ap.chat.example.com 10.0.0.3
  run_page start/quickstart Install
  run_page start/quickstart "Three regions"

  echo 'agents: [{id: bruno, name: Bruno, region: eu, queues: [support], capacity: 1,
    languages: [{language: en, level: native}]}]' >bruno.yaml
  meridian apply -f bruno.yaml --yes
  long_chat start

  cp /new/*.deb .
  run_upgrade Prepare
  assert_package "$old" 1 2 3
  run_upgrade Upgrade
  assert_package "$new" 1 2 3
  long_chat pause
  run_upgrade "Check the result"

  # The last release takes over, unless a build with other rules has stored something new.
  if meridian deploy --package "$old" &>rollback.txt; then
    assert_package "$old" 1 2 3
  else
    has_other_rules && grep -q "no node was stopped" rollback.txt || fail "the rollback failed: $(cat rollback.txt)"
    assert_package "$new" 1 2 3
  fi
  long_chat check
}

# Three servers with private addresses and no website, which get one later.
test_routing() {
  local before website=(meridian deploy --website https://intranet.example.com --attachments off)
  run_page start/routing-only
  meridian cluster status
  meridian doctor

  # The backend has only its key and the CA.
  meridian --context '' --endpoint https://10.0.0.3:443 --ca "$DEPLOYMENT/certs/ca.pem" --token "$TICKETS_KEY" \
    chats start --queue tickets --language de --quiet

  before="$(read_starts 1 2 3; meridian config history -o json)"
  meridian deploy
  [ "$before" = "$(read_starts 1 2 3; meridian config history -o json)" ] || fail "repeating the deployment changed something"

  assert_rejected "no queue can take" "${website[@]}"
  meridian apply --file - <<<'queues: [{id: support}]'
  "${website[@]}" | grep -F 'data-widget="website"' || fail "the website got no widget"
}

# Three nodes without `meridian deploy`, the unit's sandbox, and the example settings.
test_manual() {
  local figure example code
  run_page operate/manual-install
  meridian chats explain "$chat" | grep "accepted, bruno" >/dev/null || fail "Bruno did not get the chat"

  figure="$(systemd-analyze security --offline=true /usr/lib/systemd/system/meridian-node.service | sed -n 's/.*exposure level.*: \([0-9.]*\) .*/\1/p')"
  grep -q "exposure level of $figure " "$docs/operate/deployment.md" || fail "docs/operate/deployment.md does not say that the unit's exposure level is $figure"

  # Every example must parse: expect exit code 1 (missing certificate), not 2 (invalid setting).
  for example in /usr/share/meridian/examples/*/*.env; do
    code=0
    # shellcheck disable=SC2046
    env -i $(grep -v '^#' "$example") /usr/bin/meridian-node --data-dir nowhere 2>/dev/null || code=$?
    [ "$code" = 1 ] || fail "$example: the node exited with $code"
  done
}

ip address add 10.0.0.100/24 dev host0
ip link set host0 up
for n in 1 2 3 4; do
  timeout 60 bash -c "until ssh -o ConnectTimeout=1 root@10.0.0.$n true 2>/dev/null; do sleep 0.2; done" || fail "machine $n did not start"
done
! type -P cc gcc clang rustc cargo || fail "the machines have a compiler"

cp /old/*.deb .
"test_${1/-/_}"
