#!/usr/bin/env bash
# Lints the protos with buf. Installs a pinned version from npm into the target directory.
set -euo pipefail
cd "$(dirname "$0")/../proto"

version=1.75.0
tools="${CARGO_TARGET_DIR:-$HOME/.cache/meridian-target}/tools/buf-$version"
buf="$tools/node_modules/.bin/buf"
if [ ! -x "$buf" ]; then
  echo "schema: installing buf $version into $tools"
  npm install --prefix "$tools" --ignore-scripts --no-audit --no-fund --loglevel error "@bufbuild/buf@$version" >/dev/null
fi

"$buf" lint
