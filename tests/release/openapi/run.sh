#!/usr/bin/env bash
# Usage: run.sh [--examples 500] [--seed 2] [--only StartChat]
# Tests the programs of `make build`, or those in MERIDIAN_BIN.
# Installs schemathesis, then runs check.py with the given arguments.
set -euo pipefail
. "$(dirname "$0")/../../scripts/common.sh"

bash "$ROOT/tests/scripts/install-tools.sh" schemathesis
exec "$TOOLS/schemathesis/bin/python" -B "$(dirname "$0")/check.py" "${MERIDIAN_BIN:-$TARGET/debug}" "$@"
