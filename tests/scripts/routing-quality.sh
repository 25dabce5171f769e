#!/usr/bin/env bash
# Usage: routing-quality.sh [CARGO_FLAG...]
# Runs the benchmark of routing quality, and writes its tables into its page.
set -euo pipefail
cd "$(dirname "$0")/../.."
page=docs/internals/routing-quality.md

results="$(cargo test "$@" --bench quality)"
echo "$results"
sed -i -e '/<!-- results -->/,/<!-- end of results -->/{//!d}' "$page"
sed -i -e '/<!-- results -->/r /dev/stdin' "$page" <<<"$results"
