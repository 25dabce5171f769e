#!/usr/bin/env bash
# Lints all Python, checks its format, and runs its unit tests. REWRITE=1 first mends what it can.
set -euo pipefail
. "$(dirname "$0")/common.sh"
cd "$ROOT"

bash tests/scripts/install-tools.sh ruff
ruff="$TOOLS/ruff/bin/ruff"

if [ -n "${REWRITE:-}" ]; then
  "$ruff" check --fix-only
  "$ruff" format
fi
"$ruff" check
"$ruff" format --check

python3 -B -m unittest discover -s tests/release
python3 -B -m unittest discover -s tests/release/soak
