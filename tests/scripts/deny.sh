#!/usr/bin/env bash
# Usage: deny.sh [--advisories-optional | --find-database]
# Checks the licences, sources, versions and security advisories of all crates against deny.toml.
# Installs a pinned cargo-deny into the machine's cache. Safe to run again.
#
# The advisories come from https://github.com/RustSec/advisory-db, or from a clone of it that
# ADVISORY_DB names. Without either, they are not run, and the script fails.
#   --advisories-optional   lets the other checks alone decide in that case
#   --find-database         only tells by its exit code whether the database is there
set -euo pipefail
. "$(dirname "$0")/common.sh"
cd "$ROOT"

version=0.19.0
tools="$TOOLS/cargo-deny-$version"
# deny.toml names the parent directory. cargo-deny derives the last name from the database's URL.
database="$ROOT/target/advisories/advisory-db-3157b0e258782691"

main() {
  install_deny
  if [ "${1:-}" = --find-database ]; then
    find_database
    return
  fi

  run_deny check bans licenses sources
  if find_database; then
    echo "deny: the advisory database is of $(git -C "$database" log -1 --format=%cs)"
    run_deny --offline check advisories
  else
    echo "advisories not run: the database is out of reach; name a clone of it with ADVISORY_DB"
    [ "${1:-}" = --advisories-optional ]
  fi
}

install_deny() {
  [ -x "$tools/bin/cargo-deny" ] || try_install_from_conda "$tools" "cargo-deny=$version" && return

  echo "deny: compiling cargo-deny into $tools. With micromamba or conda, it is downloaded."
  CARGO_PROFILE_DEV_DEBUG=0 cargo install --quiet --locked --debug --root "$tools" --target-dir "$tools/build" "cargo-deny@$version"
  rm -r "$tools/build"
}

run_deny() { # ARGUMENT...
  "$tools/bin/cargo-deny" --log-level error --locked "$@"
}

# Fetches the database, or copies the local one. The copy of an earlier run never counts.
find_database() {
  rm -rf "$database"
  if [ -z "${ADVISORY_DB:-}" ]; then
    timeout 60 "$tools/bin/cargo-deny" fetch db &>/dev/null
  elif ! git clone --quiet "$ADVISORY_DB" "$database" || [ ! -d "$database/crates" ]; then
    echo "deny: ADVISORY_DB=$ADVISORY_DB is no clone of the advisory database" >&2
    exit 1
  fi
}

main "$@"
