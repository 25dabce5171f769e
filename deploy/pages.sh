#!/usr/bin/env bash
# Installs Chromium, HAProxy and the pinned packages of tests/pages. Safe to run again.
set -euo pipefail
cd "$(dirname "$0")/../tests/pages"

need=()
command -v chromium >/dev/null || need+=(chromium chromium-sandbox)
command -v haproxy >/dev/null || [ -x /usr/sbin/haproxy ] || need+=(haproxy)
# The tests show Arabic, Hebrew and Japanese. Other systems than Debian use their own fonts.
if command -v dpkg >/dev/null; then
  for fonts in fonts-noto-core fonts-noto-cjk; do
    dpkg -s "$fonts" &>/dev/null || need+=("$fonts")
  done
fi
bash ../../deploy/install.sh "${need[@]}"

tools="${CARGO_TARGET_DIR:-$HOME/.cache/meridian-target}/tools/pages"
if ! cmp -s package.json "$tools/installed"; then
  echo "pages: installing the packages of tests/pages into $tools"
  mkdir -p "$tools" && cp package.json "$tools"
  npm install --prefix "$tools" --ignore-scripts --no-audit --no-fund --loglevel error >/dev/null
  # Write the marker last, so that a partial installation does not count as complete.
  cp package.json "$tools/installed"
fi
ln -sfn "$tools/node_modules" node_modules
