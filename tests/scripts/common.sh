# shellcheck shell=bash disable=SC2034
# Directories and installers for the developers' scripts, which source this file.

ROOT="$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)"
TARGET="${CARGO_TARGET_DIR:-$ROOT/target}"
# All clones on this machine share this directory. It holds no build of our own code.
CACHE="${XDG_CACHE_HOME:-$HOME/.cache}/meridian"
TOOLS="$CACHE/tools"
PATH="$PATH:/usr/sbin:/sbin"
# The Python tests import cluster.py.
export PYTHONPATH="$ROOT/tests/support"

has_command() { # NAME
  command -v "$1" >/dev/null
}

run_as_root() { # COMMAND...
  if [ "$(id -u)" = 0 ]; then "$@"; else has_command sudo && sudo "$@"; fi
}

# Installs Debian packages without starting their services. Fails without apt-get or root.
try_install_packages() { # PACKAGE...
  has_command apt-get && run_as_root true || return 1

  echo "setup: installing the Debian packages $*" >&2
  run_as_root bash -ec '
    # policy-rc.d stops packages from starting their services. An existing policy stays.
    policy=/usr/sbin/policy-rc.d
    if [ ! -e $policy ]; then
      printf "#!/bin/sh\nexit 101\n" | install -m 755 /dev/stdin $policy
      trap "rm -f $policy" EXIT
    fi
    apt-get update -qq
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@" >/dev/null
  ' install "$@"
}

# Installs the given Debian packages, if any. Prints the command and exits if it cannot.
install_packages() { # PACKAGE...
  [ $# = 0 ] || try_install_packages "$@" && return

  if has_command apt-get; then
    echo "setup: packages are missing. As root, run: apt-get install $*" >&2
  else
    echo "setup: install your system's equivalents of these Debian packages: $*" >&2
  fi
  exit 1
}

# Installs a conda-forge package in a directory of its own, once. Fails without a conda client.
try_install_from_conda() { # DIRECTORY PACKAGE
  # The marker names the package, so that a new pin takes effect. An empty one accepts any.
  [ -e "$1/installed" ] && ! grep -qvxF "$2" "$1/installed" && return

  local client
  for client in micromamba mamba conda; do
    has_command $client || continue

    echo "setup: installing $2 from conda-forge into $1" >&2
    rm -rf "$1"
    $client create --quiet --yes --prefix "$1" --override-channels --channel conda-forge "$2" >&2 &&
      echo "$2" >"$1/installed" && return
  done
  return 1
}

# Prints the mirror from which this machine takes Debian's packages, if it has one.
find_debian_mirror() {
  ! has_command apt-get || apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p
}

# Bootstraps a minimal Debian from this machine's mirror, once. Needs root.
make_clean_debian() { # SUITE DIRECTORY PACKAGE,...
  mkdir -p "$TOOLS" "$TARGET/tmp"
  [ ! -d "$2" ] || return 0

  echo "setup: making a clean $1 in $2" >&2
  local mirror log="$TARGET/tmp/debootstrap.log"
  # Without one, debootstrap takes its default.
  mirror="$(find_debian_mirror)"
  rm -rf "$2.new"
  debootstrap --variant=minbase --include="$3" "$1" "$2.new" ${mirror:+"$mirror"} >"$log" || {
    tail -n 5 "$log" >&2
    exit 1
  }
  mv "$2.new" "$2"
}

# Installs clang if it can, because rocksdb-c++ is faster with it.
install_clang() {
  has_command clang++ || try_install_packages clang || true
}
