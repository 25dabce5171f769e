# shellcheck shell=bash
# Usage: install.sh [staged]
# Installs the package on standard input, or the staged one. It restarts a node of another build.
directory="$(mktemp -d)"
trap 'rm -rf "$directory"' EXIT
chmod 755 "$directory"
if [ "${1:-}" = staged ]; then
  mv /usr/lib/meridian/staged/meridian.deb "$directory"
  rm -r /usr/lib/meridian
else
  cat >"$directory/meridian.deb"
fi

# A new server may still be installing its own updates, and may have no package lists yet.
export DEBIAN_FRONTEND=noninteractive
install=(apt-get install -y -qq --reinstall --allow-downgrades -o DPkg::Lock::Timeout=300 "$directory/meridian.deb")
"${install[@]}" &>/dev/null || {
  apt-get update -qq || true
  "${install[@]}"
}
