# shellcheck shell=bash
# Restarts the node on the staged build, which is faster than installing its package. Brings back
# the previous build if the node does not start.
cd /usr/lib/meridian/staged
program=usr/bin/meridian-node
unit=usr/lib/systemd/system/meridian-node.service

# A lost connection must not end the script halfway.
trap '' HUP PIPE

use_build() { # DIRECTORY
  ln -f "$1/$program" "/$program"
  cmp -s "$1/$unit" "/$unit" || {
    cp "$1/$unit" "/$unit"
    systemctl daemon-reload
  }
}

rm -rf previous
mkdir previous
cp --link --parents "/$program" previous
cp --parents "/$unit" previous

use_build .
since="$(date +%s.%6N)"
if ! systemctl restart meridian-node 2>/dev/null; then
  systemctl stop meridian-node
  use_build previous
  journalctl --sync || true
  journalctl --identifier meridian-node --since "@$since" --lines 3 --output cat >&2 || true
  systemctl start meridian-node 2>/dev/null || true
  exit 1
fi
