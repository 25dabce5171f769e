# shellcheck shell=bash
# Provides the programs of earlier releases. Scripts source this file after common.sh.

# The commits of 0.1.0, and of the newest release before this build.
# shellcheck disable=SC2034
FIRST_RELEASE=a218201d LAST_RELEASE=03b183f4

# Sets MERIDIAN_OLD_BIN, and builds the programs if it was unset. By default, they are unoptimised.
find_old_programs() { # COMMIT [PROFILE_DIRECTORY CARGO_FLAG...]
  [ $# != 1 ] || set -- "$1" debug --locked --bin meridian --bin meridian-node
  if [ -z "${MERIDIAN_OLD_BIN:-}" ]; then
    REVISION=$1 bash "$ROOT/tests/release/upgrade/build.sh" "$2" cargo build "${@:3}"
    MERIDIAN_OLD_BIN="$TARGET/$1/$2"
  fi
  MERIDIAN_OLD_BIN="$(realpath "$MERIDIAN_OLD_BIN")"
  export MERIDIAN_OLD_BIN
}
