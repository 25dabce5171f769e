#!/usr/bin/env bash
# Installs the pinned dependencies of docs/guides/clients and the OpenAPI validator into the target
# directory. Safe to run again.
set -euo pipefail
cd "$(dirname "$0")/../docs/guides/clients"

validator=openapi-spec-validator==0.9.0
tools="${CARGO_TARGET_DIR:-$HOME/.cache/meridian-target}/tools/clients"
wanted="$validator $(cat python/requirements.txt typescript/package.json)"
[ "$(cat "$tools/brought" 2>/dev/null)" = "$wanted" ] && exit 0
echo "clients: installing the packages of docs/guides/clients into $tools"
rm -rf "$tools" && mkdir -p "$tools/typescript"
python3 -m venv "$tools/python"
"$tools/python/bin/pip" install --quiet --disable-pip-version-check --only-binary :all: -r python/requirements.txt "$validator"
cp typescript/package.json "$tools/typescript"
npm install --prefix "$tools/typescript" --ignore-scripts --no-audit --no-fund --loglevel error >/dev/null
# Write the marker last, so that a partial installation does not count as complete.
echo "$wanted" >"$tools/brought"
