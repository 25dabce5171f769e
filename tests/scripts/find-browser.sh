#!/usr/bin/env bash
# Prints the path of the browser for the tests: the program in CHROME, or else Chromium or Chrome.
# Fails if there is none.
set -euo pipefail

names=(
  chromium chromium-browser google-chrome google-chrome-stable
  "/Applications/Chromium.app/Contents/MacOS/Chromium"
  "/Applications/Google Chrome.app/Contents/MacOS/Google Chrome"
)
[ -z "${CHROME:-}" ] || names=("$CHROME")

for name in "${names[@]}"; do
  # Ubuntu's chromium-browser exists even if the snap that it starts does not.
  "$name" --version &>/dev/null && command -v "$name" && exit
done
exit 1
