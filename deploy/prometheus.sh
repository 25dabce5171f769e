#!/usr/bin/env bash
# Downloads Prometheus and promtool for the tests of deploy/observe. Only unpacks Debian's package
# into the target directory, so no service starts. Safe to run again.
set -euo pipefail

tools="${CARGO_TARGET_DIR:-$HOME/.cache/meridian-target}/tools/prometheus"
[ -x "$tools/usr/bin/promtool" ] && exit 0
command -v apt-get >/dev/null || {
  echo "prometheus: apt-get not found; put prometheus and promtool into $tools/usr/bin" >&2
  exit 1
}
echo "prometheus: unpacking Debian's package into $tools"
package="$(mktemp -d)"
trap 'rm -rf "$package"' EXIT
cd "$package"
# The package lists may be stale or missing. Updating them needs root.
apt-get download prometheus >/dev/null 2>&1 || {
  as_root=()
  [ "$(id -u)" = 0 ] || as_root=(sudo)
  "${as_root[@]}" apt-get update -qq
  apt-get download prometheus >/dev/null
}
dpkg-deb --extract prometheus_*.deb whole
# Move the complete directory, so that a partial installation is never visible.
rm -rf "$tools" && mkdir -p "$(dirname "$tools")" && mv whole "$tools"
