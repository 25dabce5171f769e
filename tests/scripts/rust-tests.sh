#!/usr/bin/env bash
# Usage: rust-tests.sh quick|slow|simulated [CARGO_FLAG...]
# Runs a profile of tests/nextest.toml in nextest's one pool, and lists its slowest tests.
# Without nextest, it runs `cargo test`.
set -euo pipefail
cd "$(dirname "$0")/../.."

main() {
  if command -v cargo-nextest >/dev/null; then run_nextest "$@"; else run_cargo_test "$@"; fi
}

run_nextest() { # SELECTION CARGO_FLAG...
  local selection="$1" report="target/nextest/$1/junit.xml" status=0
  shift

  rm -f "$report"
  cargo nextest run --config-file tests/nextest.toml --profile "$selection" --run-ignored all --tests \
    "${@/#--profile/--cargo-profile}" || status=$?

  if [ -e "$report" ]; then
    echo "The slowest of the $selection tests:"
    sed -nE 's/.*<testcase name="([^"]*)" classname="([^"]*)".* time="([0-9]+).*/\3 \2 \1/p' "$report" |
      sort -rn | awk 'NR <= 10 { printf "%6d s  %s %s\n", $1, $2, $3 }'
  fi
  return "$status"
}

run_cargo_test() { # SELECTION CARGO_FLAG...
  local filter threads=() names
  case "$1" in
  quick) filter=(-v '(^|::)(slow|manual)_') ;;
  # Some slow tests limit the latency of their nodes, so they must not meet.
  slow) filter=('(^|::)slow_') threads=(--test-threads=1) ;;
  simulated)
    echo "test: nextest is missing, so the simulations run among the slow tests." >&2
    return
    ;;
  esac

  echo "test: nextest is missing, so the test programs run one after another." >&2
  # Cargo's own filters would also match in the middle of a name.
  names="$(cargo test --quiet --tests "${@:2}" -- --list | sed -n 's/: test$//p' | grep -E "${filter[@]}")"
  # shellcheck disable=SC2086
  cargo test --no-fail-fast --tests "${@:2}" -- --include-ignored "${threads[@]}" --exact $names
}

main "$@"
