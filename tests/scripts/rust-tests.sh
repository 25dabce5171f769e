#!/usr/bin/env bash
# Usage: rust-tests.sh quick|slow|simulated|variants FLAG...
# Runs a profile of tests/nextest.toml in nextest's one pool, and lists its slowest tests.
# The flags are those of cargo, and select the test programs.
set -euo pipefail
cd "$(dirname "$0")/../.."

selection="$1"
report="target/nextest/$selection/junit.xml"
status=0
shift

rm -f "$report"
cargo nextest run --config-file tests/nextest.toml --profile "$selection" --run-ignored all \
  "${@/#--profile/--cargo-profile}" || status=$?

if [ -e "$report" ]; then
  echo "The slowest of the $selection tests:"
  sed -nE 's/.*<testcase name="([^"]*)" classname="([^"]*)".* time="([0-9]+).*/\3 \2 \1/p' "$report" |
    sort -rn | awk 'NR <= 10 { printf "%6d s  %s %s\n", $1, $2, $3 }'
fi
exit "$status"
