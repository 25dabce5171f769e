#!/usr/bin/env bash
# Usage: routing-quality.sh [staffing] [CARGO_FLAG...]
# Runs the benchmark of routing quality, or that of staffing, and writes its tables into its page.
set -euo pipefail
cd "$(dirname "$0")/../.."
bench=quality
page=docs/internals/routing-quality.md
if [ "${1:-}" = staffing ]; then
  bench=staffing
  page=docs/internals/staffing.md
  shift
fi

results="$(cargo test "$@" --bench "$bench")"
echo "$results"
sed -i -e '/<!-- results -->/,/<!-- end of results -->/{//!d}' "$page"
sed -i -e '/<!-- results -->/r /dev/stdin' "$page" <<<"$results"
