#!/usr/bin/env bash
# Checks the licences, sources and versions of all crates against deny.toml. Also checks security
# advisories if their database is reachable. Installs a pinned cargo-deny into the target directory.
# Safe to run again.
set -euo pipefail
. "$(dirname "$0")/common.sh"
cd "$ROOT"

version=0.19.0
tools="$TOOLS/cargo-deny-$version"
deny="$tools/bin/cargo-deny"
if [ ! -x "$deny" ] && ! try_install_from_conda "$tools" "cargo-deny=$version"; then
  echo "deny: compiling cargo-deny into $tools. With micromamba or conda, it is downloaded."
  CARGO_PROFILE_DEV_DEBUG=0 cargo install --quiet --locked --debug --root "$tools" --target-dir "$tools/build" "cargo-deny@$version"
  rm -r "$tools/build"
fi

"$deny" --log-level error --locked check bans licenses sources
if timeout 60 "$deny" fetch db >/dev/null 2>&1; then
  "$deny" --log-level error --locked --offline check advisories
else
  echo "deny: the advisory database is unreachable; skipping the advisory check"
fi
