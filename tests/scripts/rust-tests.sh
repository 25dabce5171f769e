#!/usr/bin/env bash
# Usage: rust-tests.sh quick|slow --locked --profile NAME [CARGO_FLAG...]
# Runs the quick or the slow Rust tests: in nextest's one pool, or else with `cargo test`.
set -euo pipefail
cd "$(dirname "$0")/../.."
selection="$1"
shift

if command -v cargo-nextest >/dev/null; then
  exec cargo nextest run --config-file tests/nextest.toml --profile "$selection" --tests \
    "${@/#--profile/--cargo-profile}"
fi

echo "test: nextest is missing, so the test programs run one after another." >&2
# Some slow tests limit the latency of their nodes, so they must not meet.
[ "$selection" = quick ] && filter=(--skip slow_) || filter=(slow_ --test-threads=1)
exec cargo test --no-fail-fast --tests "$@" -- "${filter[@]}"
