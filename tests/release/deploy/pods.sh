#!/usr/bin/env bash
# Runs the pods of the last release from its own chart, and upgrades them to this build during a
# chat. Uses the programs in MERIDIAN_BIN and MERIDIAN_OLD_BIN. Builds the latter if it is unset.
set -euo pipefail
. "$(dirname "$0")/../../scripts/common.sh"
cd "$ROOT"

bash tests/release/deploy/kubelet.sh --check
bash tests/scripts/install-tools.sh kubernetes kubelet podman
bash tests/scripts/deploy-tools.sh >/dev/null
. tests/release/upgrade/releases.sh
find_old_programs $LAST_RELEASE

mkdir -p "$TARGET/tmp"
dir="$(mktemp -d -p "$(realpath "$TARGET/tmp")" pods.XXXXXX)"
trap 'rm -rf --one-file-system "$dir"' EXIT
git archive $LAST_RELEASE deploy/helm/meridian | tar --extract --directory "$dir" --strip-components 2

# The images stay out of the machine's own store.
printf '[storage]\ndriver = "vfs"\ngraphroot = "%s"\nrunroot = "%s"\n' "$dir/store" "$dir/run" >"$dir/storage.conf"
build_image() { # PROGRAMS CHART FILE
  local tag
  tag="$(sed -n 's/^appVersion: //p' "$2/Chart.yaml")"
  echo "kubernetes: building the image meridian:$tag"
  CONTAINERS_STORAGE_CONF="$dir/storage.conf" MERIDIAN_BUILD_WITH=podman MERIDIAN_BIN="$1" \
    bash deploy/container/build.sh "localhost/meridian:$tag" "$3" &>"$dir/build.log" || {
    cat "$dir/build.log" >&2
    exit 1
  }
}
build_image "$MERIDIAN_OLD_BIN" "$dir/meridian" "$dir/old.tar"
build_image "$MERIDIAN_BIN" deploy/helm/meridian "$dir/new.tar"

bash tests/release/deploy/kubelet.sh python3 -B -u tests/release/upgrade/in_kubernetes.py "$MERIDIAN_OLD_BIN" "$dir"
