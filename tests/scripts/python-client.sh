#!/usr/bin/env bash
# Usage: python-client.sh DIRECTORY ARGUMENT...
# Runs Python with this clone's cli/python, which it first installs into a test's DIRECTORY. The
# machine's cache holds only the dependencies, so no test can meet an outdated package.
# OLD_CLIENT names the cli/python of an earlier release, which is installed instead.
set -euo pipefail
. "$(dirname "$0")/common.sh"

python="$TOOLS/clients/python/bin/python"
package="$1/python-client"
export PYTHONDONTWRITEBYTECODE=1

[ -x "$python" ] || {
  echo "$python is missing: run \`make setup-slow\`" >&2
  exit 1
}
# An earlier release pins an earlier compiler of protos, and the cache has only today's.
checks=()
[ -n "${OLD_CLIENT:-}" ] || checks=(--check-build-dependencies)
[ -d "$package" ] || "$python" -m pip install --quiet --disable-pip-version-check --no-index \
  --no-deps --no-build-isolation "${checks[@]}" --root-user-action ignore \
  --target "$package" "${OLD_CLIENT:-$ROOT/cli/python}" >&2

PYTHONPATH="$package:$PYTHONPATH" exec "$python" "${@:2}"
