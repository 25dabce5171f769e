# shellcheck shell=bash
# Installs the package on standard input. The package restarts a running node.
directory="$(mktemp -d)"
trap 'rm -rf "$directory"' EXIT
chmod 755 "$directory"
cat >"$directory/meridian.deb"

# A new server may still be installing its own updates, and may have no package lists yet.
export DEBIAN_FRONTEND=noninteractive
install=(apt-get install -y -qq --allow-downgrades -o DPkg::Lock::Timeout=300 "$directory/meridian.deb")
"${install[@]}" &>/dev/null || {
  apt-get update -qq || true
  "${install[@]}"
}
