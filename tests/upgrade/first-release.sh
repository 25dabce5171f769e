# shellcheck shell=bash
# Provides the programs of 0.1.0. Scripts source this file after common.sh.
FIRST_RELEASE=a218201d

# Sets MERIDIAN_OLD_BIN, and builds the programs if it was unset.
find_old_programs() {
  if [ -z "${MERIDIAN_OLD_BIN:-}" ]; then
    REVISION=$FIRST_RELEASE bash "$ROOT/tests/upgrade/build.sh" debug cargo build --locked --bin meridian --bin meridian-node
    MERIDIAN_OLD_BIN="$TARGET/$FIRST_RELEASE/debug"
  fi
  MERIDIAN_OLD_BIN="$(realpath "$MERIDIAN_OLD_BIN")"
}
