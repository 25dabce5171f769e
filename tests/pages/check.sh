#!/usr/bin/env bash
# Checks the pages without a browser: format, types, browser features, translations and vendored files.
# REWRITE=1 formats the sources and copies the vendored files from their packages.
set -euo pipefail
cd "$(dirname "$0")"
bash ../scripts/install-tools.sh pages
PATH="$PWD/node_modules/.bin:$PATH"

mode=--check
[ -z "${REWRITE:-}" ] || mode=--write
(cd ../.. && prettier "$mode" --cache --cache-location tests/pages/node_modules/.prettier-cache \
  --log-level warn --print-width 100 '{node,tests}/pages/**/*.{js,css}' 'cli/loadgen/src/page/*.{js,css}')
buf build ../../proto --output '-#format=json' | node tools/api-types.js >api.d.ts
tsc
node --test-reporter=spec sources.js
node --test-reporter=spec floor/check.js
