#!/usr/bin/env bash
# Installs pinned versions of helm and kubernetes-validate into the machine's cache.
# Prints the directory of the binaries. Safe to run again.
set -euo pipefail
. "$(dirname "$0")/common.sh"

tools="$TOOLS/deploy-2"

main() {
  # Helm comes last, so that a partial installation does not count as complete.
  if [ ! -x "$tools/bin/helm" ]; then
    python3 -c 'import ensurepip' 2>/dev/null || install_packages python3-venv
    echo "tools: installing helm and kubernetes-validate into $tools" >&2
    rm -rf "$tools" && python3 -m venv "$tools"
    "$tools/bin/pip" install --quiet --disable-pip-version-check kubernetes-validate==1.37.0 >&2
    install_helm
  fi
  echo "$tools/bin"
}

install_helm() {
  if try_install_from_conda "$TOOLS/helm" kubernetes-helm=4.2.0; then
    ln -s "$TOOLS/helm/bin/helm" "$tools/bin/helm"
  elif has_command helm; then
    ln -s "$(command -v helm)" "$tools/bin/helm"
  else
    echo "tools: install helm, or else micromamba, mamba or conda." >&2
    exit 1
  fi
}

main
