# shellcheck shell=bash
# Unpacks the package on standard input beside the installed one. Prints its rules, the rules of the
# installed build, and whether the node runs the package's build already.
staged=/usr/lib/meridian/staged
rm -rf "$staged"
mkdir -p "$staged"
cat >"$staged/meridian.deb"
dpkg-deb --extract "$staged/meridian.deb" "$staged"

rules="$("$staged/usr/bin/meridian-node" rules)"
pid="$(systemctl show --value --property MainPID meridian-node)"
build=other
if systemctl is-active --quiet meridian-node && cmp -s "/proc/$pid/exe" "$staged/usr/bin/meridian-node"; then
  build=same
fi
echo "$rules $(meridian-node rules) $build"
