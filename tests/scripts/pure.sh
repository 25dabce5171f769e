#!/usr/bin/env bash
# Checks that the core needs no runtime, clock or randomness, and that releases contain no test aids.
set -euo pipefail
cd "$(dirname "$0")/../.."

tree="$(cargo tree --locked -e normal -p meridian-core --prefix none)"
if grep -E '^(tokio|mio|rand[a-z_]*|getrandom|chrono|time|jiff|rocksdb|tonic|openraft) ' <<<"$tree"; then
  echo "the core must stay pure" >&2
  exit 1
fi

# Without -p, this has all that `make release` or a plain `cargo build --release` selects.
tree="$(cargo tree --locked --features jemalloc -e normal --prefix none -f '{p} {f}')"
if grep -E '[ ,](test-util|simulated-disk)(,| |$)|^meridian-mutants .* enabled' <<<"$tree"; then
  echo "releases must not contain test aids" >&2
  exit 1
fi
if ! make --dry-run release | grep -E '^[^#]*cargo build .*--features jemalloc' >/dev/null; then
  echo "releases must use jemalloc" >&2
  exit 1
fi
