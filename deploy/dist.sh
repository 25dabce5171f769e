#!/usr/bin/env bash
# Usage: dist.sh
# Builds the files of a release in the target directory's `dist`: archive, Debian package, image,
# chart, bill of materials and checksums. Uses the binaries in MERIDIAN_BIN, or those from
# `make release`.
set -euo pipefail
. "$(dirname "$0")/../tests/scripts/common.sh"

main() {
  local bin="${MERIDIAN_BIN:-$TARGET/release}"
  [ -x "$bin/meridian-node" ] || fail "$bin/meridian-node is missing; make release builds it"
  version="$("$bin/meridian-node" --version | cut -d' ' -f2)"
  architecture="$(dpkg --print-architecture)"
  check_chart_version
  PATH="$(bash "$ROOT/tests/scripts/deploy-tools.sh"):$PATH"

  # The files appear together, so that a failed run leaves no partial release.
  mkdir -p "$TARGET"
  work="$(mktemp -d "$TARGET/dist.XXXXXX")"
  trap 'rm -rf "$work"' EXIT
  out="$work/dist"
  mkdir "$out"

  bash "$ROOT/deploy/deb/build.sh" "$out"
  build_archive
  # The image is not compressed, because Debian 12's podman cannot load it then.
  bash "$ROOT/deploy/container/build.sh" "meridian:$version" "$out/meridian-image-$version-$architecture.tar"
  helm package "$ROOT/deploy/helm/meridian" --destination "$work" >/dev/null
  mv "$work/meridian-$version.tgz" "$out/meridian-chart-$version.tgz"
  python3 "$ROOT/deploy/sbom.py" >"$out/meridian-$version-linux-$architecture.cdx.json"
  (cd "$out" && sha256sum meridian* >SHA256SUMS)

  rm -rf "$TARGET/dist"
  mv "$out" "$TARGET/dist"
  echo "dist: wrote $TARGET/dist"
  ls -1 "$TARGET/dist"
}

fail() { # MESSAGE
  echo "dist: $1" >&2
  exit 1
}

check_chart_version() {
  local field chart=deploy/helm/meridian/Chart.yaml
  for field in version appVersion; do
    grep -qxF "$field: $version" "$ROOT/$chart" || fail "the programs have the version $version; set '$field' in $chart"
  done
}

# Packs the package's /usr, so that both have the same programs, manuals and licences.
build_archive() {
  local name="meridian-$version-linux-$architecture"
  dpkg-deb --extract "$out"/*.deb "$work/package"
  mv "$work/package/usr" "$work/$name"

  tar --create --directory "$work" --sort=name --owner=0 --group=0 --numeric-owner "$name" |
    gzip -n >"$out/$name.tar.gz"
}

main
