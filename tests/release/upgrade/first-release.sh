# shellcheck shell=bash
# Provides the programs of 0.1.0. Scripts source this file after common.sh.
FIRST_RELEASE=a218201d

# Sets MERIDIAN_OLD_BIN, and builds the programs if it was unset. By default, they are unoptimised.
find_old_programs() { # [PROFILE_DIRECTORY CARGO_FLAG...]
  [ $# != 0 ] || set -- debug --locked --bin meridian --bin meridian-node
  if [ -z "${MERIDIAN_OLD_BIN:-}" ]; then
    REVISION=$FIRST_RELEASE bash "$ROOT/tests/release/upgrade/build.sh" "$1" cargo build "${@:2}"
    MERIDIAN_OLD_BIN="$TARGET/$FIRST_RELEASE/$1"
  fi
  MERIDIAN_OLD_BIN="$(realpath "$MERIDIAN_OLD_BIN")"
}
