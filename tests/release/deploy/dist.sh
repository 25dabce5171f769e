#!/usr/bin/env bash
# Checks the files of `make dist` as their users meet them. Needs podman and the CycloneDX validator.
set -euo pipefail
. "$(dirname "$0")/../../scripts/common.sh"
PATH="$(bash "$ROOT/tests/scripts/deploy-tools.sh"):$PATH"

work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
cd "$TARGET/dist"
version="$(dpkg-deb --field meridian_*.deb Version)"

expect() { # SUBJECT EXPECTED ACTUAL
  [ "$2" = "$3" ] && echo "dist: $1: ok" && return
  echo "dist: $1: expected '$2', found '$3'" >&2
  exit 1
}

# Runs podman with an empty store, so that only the image of the file is there.
run_podman() { # ARGUMENT...
  podman --root "$work/store" --runroot "$work/run" --storage-driver vfs --log-level error "$@"
}

sha256sum --check --strict --quiet SHA256SUMS
expect "files with a checksum" 5 "$(wc -l <SHA256SUMS)"

tar --extract --file meridian-*-linux-*.tar.gz --directory "$work" --strip-components 1
for program in meridian meridian-node; do
  expect "$program in the archive" "$program $version" "$("$work/bin/$program" --version)"
done
"$TOOLS/cyclonedx/bin/python" "$ROOT/tests/release/deploy/sbom.py" meridian-*.cdx.json "$work"/bin/*

run_podman load --quiet --input meridian-image-*.tar >/dev/null
image="$(helm template meridian meridian-chart-*.tgz | sed -n 's/^ *image: "\(.*\)"/\1/p' | sort -u)"
# A container's limits cannot exceed those of its parent.
limits=(--ulimit nofile=1024:1024 --ulimit nproc=1024:1024)
expect "the chart's image" "meridian-node $version" \
  "$(run_podman run --rm --pull never --network none "${limits[@]}" "$image" --version)"

notices=share/doc/meridian/THIRD-PARTY-NOTICES.txt
python3 "$ROOT/tests/release/deploy/notices.py" meridian-*.cdx.json "$work/$notices"
checksum="$(sha256sum <"$work/$notices")"
expect "the package's notices" "$checksum" \
  "$(dpkg-deb --fsys-tarfile meridian_*.deb | tar --extract --to-stdout "./usr/$notices" | sha256sum)"
run_podman export --output "$work/image.tar" "$(run_podman create --pull never --network none "$image")"
expect "the image's notices" "$checksum" "$(tar --extract --to-stdout --file "$work/image.tar" "usr/$notices" | sha256sum)"
expect "the licence of the image's glibc" 1 "$(tar --list --file "$work/image.tar" | grep -c 'doc/libc6/copyright$')"
