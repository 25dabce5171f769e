#!/usr/bin/env bash
# Runs the tests of WebKit on a display of their own, with a private network and hosts file.
set -euo pipefail
cd "$(dirname "$0")/.."

if [ "${1:-}" != --inside ]; then
  exec unshare --map-root-user --net --mount bash webkit/run.sh --inside "$@"
fi
shift

ip link set lo up
# The resolver finds no name unless the machine has an address other than 127.0.0.1.
ip address add 127.0.0.2/8 dev lo
mount --bind webkit/hosts /etc/hosts
xvfb-run --auto-servernum --server-args='-screen 0 1280x900x24' \
  npm run test:extra -- --project=webkit "$@"
