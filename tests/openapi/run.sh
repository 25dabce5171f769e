#!/usr/bin/env bash
# Installs schemathesis into the target directory, then runs check.py with the given arguments.
set -euo pipefail
. "$(dirname "$0")/../scripts/common.sh"

version=4.32.5
tools="$TOOLS/schemathesis-$version"
if [ ! -x "$tools/bin/schemathesis" ]; then
  echo "openapi: installing schemathesis $version into $tools"
  python3 -m venv --clear "$tools"
  "$tools/bin/pip" install --quiet --disable-pip-version-check --only-binary :all: "schemathesis==$version"
fi
PATH="${MERIDIAN_BIN:-$TARGET/debug}:$PATH" exec "$tools/bin/python" -B "$(dirname "$0")/check.py" "$@"
