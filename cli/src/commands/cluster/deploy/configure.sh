# shellcheck shell=bash
# Usage: configure.sh DEPLOYMENT DIGEST VARIABLE...
# Unpacks the archive on standard input into /etc/meridian, and restarts the node. Brings back the
# previous files if the node does not start.
cd /etc/meridian
help="$(meridian-node --help)"
for variable in "${@:3}"; do
  grep -qw -- "$variable" <<<"$help" || {
    echo "$variable is not a setting; see docs/reference/settings.md" >&2
    exit 1
  }
done

previous="$(mktemp -d)"
trap 'rm -rf "$previous"' EXIT
files=(node.env ca.pem node.pem node.key secrets)
cp -a "${files[@]}" "$previous" 2>/dev/null || true
was_running="$(systemctl is-active meridian-node || true)"

# The digest follows the restart, so that an interrupted run restarts the node again.
echo "$1" >deployed
install -d -m 750 secrets
tar -x --touch
chown -R root:meridian "${files[@]}"
# Restored data may belong to another account.
[ "$was_running" = active ] || [ ! -d /var/lib/meridian ] || chown -R meridian: /var/lib/meridian

since="$(date +%s.%6N)"
if ! systemctl restart meridian-node 2>/dev/null; then
  systemctl stop meridian-node
  journalctl --sync
  journalctl --identifier meridian-node --since "@$since" --lines 10 --output cat >&2

  rm -rf "${files[@]}"
  find "$previous" -mindepth 1 -maxdepth 1 -exec cp -a -t . {} +
  [ "$was_running" != active ] || systemctl start meridian-node
  exit 1
fi
systemctl enable --quiet meridian-node
echo "$1 $2" >deployed
