#!/usr/bin/env bash
# Usage: fuzz.sh SECONDS [TARGET...]
# Builds the fuzz targets, by default all, and runs one on each core. Fails at the end if any failed.
# Logs and findings go to the target directory's `fuzzed`. Copy inputs worth keeping to tests/fuzz/corpus.
set -euo pipefail
. "$(dirname "$0")/common.sh"
PATH="$PATH:$TOOLS/fuzz/bin"

main() {
  seconds="$1"
  local targets=("${@:2}")
  export CARGO_TARGET_DIR="$TARGET/fuzz"
  programs="$CARGO_TARGET_DIR/$(rustc --print host-tuple)/release"
  findings="$TARGET/fuzzed"

  cd "$ROOT/tests/fuzz/libfuzzer"
  # The fuzzers use the product's versions of all crates. Cargo adds libfuzzer to this copy.
  cp "$ROOT/Cargo.lock" .
  build_targets "${targets[@]}"
  [ ${#targets[@]} != 0 ] || mapfile -t targets < <(cargo fuzz list --fuzz-dir .)

  echo "fuzz: $seconds seconds for each target, $(nproc) at once; logs are in $findings"
  export seconds programs findings
  export -f run_target
  printf '%s\n' "${targets[@]}" | xargs --max-procs "$(nproc)" --max-args 1 bash -c 'run_target "$1"' fuzz || {
    echo "fuzz: a target failed; repeat its input with: $programs/TARGET FILE" >&2
    exit 1
  }
}

build_targets() { # [TARGET...]
  # With --release, the manifest's profile decides which crates have debug assertions.
  local target build=(cargo fuzz build --fuzz-dir . --sanitizer none --release)
  [ $# != 0 ] || "${build[@]}"
  for target in "$@"; do
    "${build[@]}" "$target"
  done
}

# Runs one target, and prints its result in one line.
run_target() { # TARGET
  local found="$findings/$1"
  mkdir -p "$found/corpus"

  if "$programs/$1" -artifact_prefix="$found/" -max_total_time="$seconds" -max_len=4096 -timeout=10 \
    -rss_limit_mb=2048 -print_final_stats=1 "$found/corpus" "../corpus/$1" &>"$found/log"; then
    printf '%-12s ok, %s inputs\n' "$1" "$(sed -n 's/^stat::number_of_executed_units: *//p' "$found/log")"
  else
    printf '%-12s FAILED, see %s\n' "$1" "$found/log"
    return 1
  fi
}

main "$@"
