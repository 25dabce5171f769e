#!/usr/bin/env bash
# Usage: run.sh [SCENARIO...]
# Runs the quick start and the runbooks verbatim, on clean machines with the Debian package. Uses
# the binaries in MERIDIAN_BIN, or those from `make release`. Upgrades to those in
# MERIDIAN_NEXT_BIN, which have ../upgrade/next.patch, or else to the same ones. Needs root.
# SUITE names a newer Debian for the machines, such as trixie.
# The scenarios are regions, single, damage, containers, routing and manual. By default all run, two
# at a time. One more runs only by name: last-release starts with that release's package, from
# MERIDIAN_OLD_BIN or a new build.
set -euo pipefail
. "$(dirname "$0")/../../scripts/common.sh"
cd "$ROOT"

[ "$(id -u)" = 0 ] || {
  echo "test-deploy: only root can boot machines" >&2
  exit 1
}
bash tests/scripts/install-tools.sh machines podman compose namespaces pebble seaweedfs pages browser
PATH="$TOOLS/compose/bin:$TOOLS/seaweedfs/bin:$PATH"

# Build the base image once, from the OS release on which the binaries were linked.
suite="${SUITE:-$(. /etc/os-release && echo "$VERSION_CODENAME")}"
clean="$TOOLS/machine-$suite"
make_clean_debian "$suite" "$clean" systemd-sysv,dbus,iproute2,openssh-server,sudo,ca-certificates
# Allow SSH logins between the machines.
if [ ! -e "$clean/root/.ssh/config" ]; then
  rm -rf "$clean/root/.ssh" && mkdir -m 700 "$clean/root/.ssh"
  chroot "$clean" ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519
  cp "$clean/root/.ssh/id_ed25519.pub" "$clean/root/.ssh/authorized_keys"
  echo 'StrictHostKeyChecking accept-new' >"$clean/root/.ssh/config"
fi

dir="$(mktemp -d -p "$TARGET/tmp" deploy.XXXXXX)"
trap 'rm -rf --one-file-system "$dir"' EXIT
mkdir -p "$dir"/{new/first,old,released,libraries,bin}

# Development builds use a shared RocksDB, which no package provides. The machines get a copy.
share_libraries() { # PROGRAMS
  local libraries
  libraries="$(ldd "$1/meridian-node" | awk '$3 ~ "^/" && $3 !~ "^(/usr)?/lib" { print $3 }')"
  [ -n "$libraries" ] || return 0

  xargs -d '\n' cp -L -t "$dir/libraries" <<<"$libraries"
  printf '#!/bin/sh\nexec /usr/bin/dpkg-shlibdeps --ignore-missing-info "$@"\n' |
    install /dev/stdin "$dir/bin/dpkg-shlibdeps"
}
PATH="$dir/bin:$PATH"
share_libraries "${MERIDIAN_BIN:-$TARGET/release}"

# Repackages a build with an older version number.
repack_as_older() { # PACKAGE DIRECTORY
  dpkg-deb --raw-extract "$1" "$2.files"
  # Identical binaries would need no restart.
  printf '\0' >>"$2.files/usr/bin/meridian-node"
  sed -i 's/^Version: .*/&~older/' "$2.files/DEBIAN/control"
  dpkg-deb --root-owner-group -Zzstd --build "$2.files" "$2"
}

if [[ " $* " == *" last-release "* ]]; then
  . tests/release/upgrade/releases.sh
  find_old_programs $LAST_RELEASE
  share_libraries "$MERIDIAN_OLD_BIN"
  git archive --prefix sources/ $LAST_RELEASE | tar --extract --directory "$dir"
  MERIDIAN_BIN="$MERIDIAN_OLD_BIN" bash "$dir/sources/deploy/deb/build.sh" "$dir/last"
  # Until the next release, this build has the same version number.
  repack_as_older "$dir"/last/*.deb "$dir/released"
fi

bash deploy/deb/build.sh "$dir/new/first"
if [ -n "${MERIDIAN_NEXT_BIN:-}" ]; then
  MERIDIAN_BIN="$MERIDIAN_NEXT_BIN" bash deploy/deb/build.sh "$dir/new"
else
  cp "$dir"/new/first/*.deb "$dir/new"
fi
repack_as_older "$dir"/new/first/*.deb "$dir/old"

# Runs a scenario in new namespaces, and then prints its output. All its processes exit with it.
run_scenario() { # SCENARIO
  local command=(tests/release/deploy/machines.sh "$clean" "$dir" "$1") result=passed
  [ "$1" != containers ] || command=(tests/release/deploy/containers.sh "$dir/containers")

  mkdir "$dir/$1"
  echo "== $1 begins; its output goes to $dir/$1.log"
  unshare --net --mount --pid --fork --kill-child --mount-proc bash "${command[@]}" \
    &>"$dir/$1.log" </dev/null || result=failed

  flock "$dir" cat "$dir/$1.log"
  echo "test-deploy: $1 $result after $SECONDS s"
  # With this code, xargs starts no further scenario.
  [ $result = passed ] || return 255
  rm -rf --one-file-system "${dir:?}/$1"
}

# A scenario mostly waits for its machines. The longest come first, so that both lanes end together.
export -f run_scenario
export clean dir
xargs -n 1 -P 2 bash -c 'run_scenario "$1"' scenario <<<"${*:-regions single damage containers routing manual}" || {
  trap - EXIT
  echo "test-deploy: failed; the machine logs are in $dir" >&2
  exit 1
}
