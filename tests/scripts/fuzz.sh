#!/usr/bin/env bash
# Usage: fuzz.sh SECONDS [TARGET...]
# Builds the fuzzer, and runs the targets, by default all, one on each core.
# Fails at the end if any failed.
# Logs and findings go to the target directory's `fuzzed`. Copy inputs worth keeping to tests/fuzz/corpus.
set -euo pipefail
. "$(dirname "$0")/common.sh"
PATH="$PATH:$TOOLS/fuzz/bin"

main() {
  seconds="$1"
  local target targets=("${@:2}")
  export CARGO_TARGET_DIR="$TARGET/fuzz"
  fuzzer="$CARGO_TARGET_DIR/$(rustc --print host-tuple)/release/fuzz"
  findings="$TARGET/fuzzed"

  cd "$ROOT/tests/fuzz/libfuzzer"
  [ ${#targets[@]} != 0 ] || mapfile -t targets < <(ls ../corpus)
  for target in "${targets[@]}"; do
    [ -d "../corpus/$target" ] || {
      echo "fuzz: there is no target $target; use one of: $(ls ../corpus | xargs)" >&2
      exit 2
    }
  done

  # The fuzzer uses the product's versions of all crates. Cargo adds libfuzzer to this copy.
  cp "$ROOT/Cargo.lock" .
  # With --release, the manifest's profile decides which crates have debug assertions.
  cargo fuzz build --fuzz-dir . --sanitizer none --release

  echo "fuzz: $seconds seconds for each target, $(nproc) at once; logs are in $findings"
  export seconds fuzzer findings
  export -f run_target
  printf '%s\n' "${targets[@]}" | xargs --max-procs "$(nproc)" --max-args 1 bash -c 'run_target "$1"' fuzz || {
    echo "fuzz: a target failed; repeat its input with: FUZZ_TARGET=TARGET $fuzzer FILE" >&2
    exit 1
  }
}

# Runs one target, and prints its result in one line.
run_target() { # TARGET
  local found="$findings/$1"
  mkdir -p "$found/corpus"

  if FUZZ_TARGET="$1" "$fuzzer" -artifact_prefix="$found/" -max_total_time="$seconds" -max_len=4096 -timeout=10 \
    -rss_limit_mb=2048 -print_final_stats=1 "$found/corpus" "../corpus/$1" &>"$found/log"; then
    printf '%-12s ok, %s inputs\n' "$1" "$(sed -n 's/^stat::number_of_executed_units: *//p' "$found/log")"
  else
    printf '%-12s FAILED, see %s\n' "$1" "$found/log"
    return 1
  fi
}

main "$@"
