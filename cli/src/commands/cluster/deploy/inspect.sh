# shellcheck shell=bash
# Usage: inspect.sh PORT...
# Prints facts about a server as NAME=VALUE, then an empty line and its node.env. Changes nothing.
echo "now_ms=$(date +%s%3N)"
echo "machine=$(cat /proc/sys/kernel/hostname /proc/sys/kernel/random/boot_id | tr '\n' ' ')"

if [ -d /run/systemd/system ] && command -v apt-get >/dev/null; then
  echo "architecture=$(dpkg --print-architecture)"
  dpkg-query --show --showformat '${db:Status-Status} ${Version}\n' meridian 2>/dev/null | sed -n 's/^installed /version=/p' || true
  ! systemctl is-active --quiet meridian-node || echo running=yes
fi

[ ! -e /proc/net/if_inet6 ] || echo ipv6=yes
[ -z "$(ls -A /var/lib/meridian/data 2>/dev/null)" ] || echo data=yes
[ ! -d /var/lib/meridian/attachments ] || echo attachments=yes
[ ! -d /var/lib/meridian/local-backups ] || echo backups=yes
echo "stamp=$(cat /etc/meridian/deployed 2>/dev/null)"
for port in "$@"; do
  ss -Hltnp "sport = :$port" 2>/dev/null | sed -n "1s/.*users:((\"\([^\"]*\)\".*/port_$port=\1/p" || true
done

echo
cat /etc/meridian/node.env 2>/dev/null || true
