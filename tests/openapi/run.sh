#!/usr/bin/env bash
# Installs schemathesis into the target directory, then runs check.py with the given arguments.
set -euo pipefail

version=4.32.5
target="${CARGO_TARGET_DIR:-$HOME/.cache/meridian-target}"
tools="$target/tools/schemathesis-$version"
if [ ! -x "$tools/bin/schemathesis" ]; then
  echo "openapi: installing schemathesis $version into $tools"
  python3 -m venv --clear "$tools"
  "$tools/bin/pip" install --quiet --disable-pip-version-check --only-binary :all: "schemathesis==$version"
fi
PATH="$target/debug:$PATH" exec "$tools/bin/python" -B "$(dirname "$0")/check.py" "$@"
