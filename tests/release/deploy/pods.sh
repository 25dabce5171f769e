#!/usr/bin/env bash
# Usage: pods.sh [SCENARIO...]
# Runs real pods with the programs in MERIDIAN_BIN. By default, both scenarios run:
# - disasters follows the runbook for Kubernetes.
# - upgrade starts the last release from its own chart, and upgrades it to this build during a chat.
#   It takes that release's programs from MERIDIAN_OLD_BIN, or builds them.
set -euo pipefail
. "$(dirname "$0")/../../scripts/common.sh"
cd "$ROOT"

bash tests/release/deploy/kubelet.sh --check
bash tests/scripts/install-tools.sh kubernetes kubelet podman
bash tests/scripts/deploy-tools.sh >/dev/null

mkdir -p "$TARGET/tmp"
dir="$(mktemp -d -p "$(realpath "$TARGET/tmp")" pods.XXXXXX)"
trap 'rm -rf --one-file-system "$dir"' EXIT

# The images stay out of the machine's own store.
printf '[storage]\ndriver = "vfs"\ngraphroot = "%s"\nrunroot = "%s"\n' "$dir/store" "$dir/run" >"$dir/storage.conf"
build_image() { # PROGRAMS TAG FILE
  echo "kubernetes: building the image meridian:$2"
  CONTAINERS_STORAGE_CONF="$dir/storage.conf" MERIDIAN_BUILD_WITH=podman MERIDIAN_BIN="$1" \
    bash deploy/container/build.sh "localhost/meridian:$2" "$3" &>"$dir/build.log" || {
    cat "$dir/build.log" >&2
    exit 1
  }
}

test_disasters() {
  bash tests/release/deploy/kubelet.sh bash tests/release/deploy/lost-pods.sh "$(realpath "$MERIDIAN_BIN")" "$dir/new.tar"
}

test_upgrade() {
  . tests/release/upgrade/releases.sh
  find_old_programs $LAST_RELEASE
  git archive $LAST_RELEASE deploy/helm/meridian | tar --extract --directory "$dir" --strip-components 2
  build_image "$MERIDIAN_OLD_BIN" last "$dir/old.tar"

  bash tests/release/deploy/kubelet.sh python3 -B -u tests/release/upgrade/in_kubernetes.py "$MERIDIAN_OLD_BIN" "$dir"
}

build_image "$MERIDIAN_BIN" "$(sed -n 's/^appVersion: //p' deploy/helm/meridian/Chart.yaml)" "$dir/new.tar"
for scenario in ${*:-disasters upgrade}; do
  "test_$scenario"
done
