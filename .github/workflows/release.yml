# Tests and builds a tag such as v0.3.0 for Linux and macOS, and drafts its release.
# A maintainer publishes the draft. A manual run builds the same files without a release.
name: release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yml

  build:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    container:
      # The programs run on this Debian release and on newer systems.
      image: rust:1-bookworm
      # Podman builds and runs the image.
      options: --privileged --init
    env:
      STORAGE_DRIVER: vfs
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          persist-credentials: false
      - name: Check that the tag names a frozen version
        if: github.ref_type == 'tag'
        run: |
          grep -qxF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml ||
            { echo "::error::Cargo.toml does not have the version of $GITHUB_REF_NAME"; exit 1; }
          test -e "tests/samples/${GITHUB_REF_NAME#v}/protos.binpb" ||
            { echo "::error::$GITHUB_REF_NAME has no sample; run make freeze"; exit 1; }
          grep -qF "## ${GITHUB_REF_NAME#v} (" CHANGELOG.md ||
            { echo "::error::CHANGELOG.md has no dated section for $GITHUB_REF_NAME"; exit 1; }
      - uses: azure/setup-helm@1a275c3b69536ee54be43f2070a358922e12c8d4 # v4.3.1
        with:
          version: v4.2.0
      - run: git config --global --add safe.directory "$PWD"
      - run: make test-release ARGS=dist
      - if: failure()
        run: tail -n 200 target/test-release/*.log
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: dist-${{ runner.arch }}
          path: target/dist
          if-no-files-found: error

  # For trials and workstations. Servers run Linux.
  build-macos:
    runs-on: macos-15
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          persist-credentials: false
      - run: make release
      - name: Pack the programs with their licences
        run: |
          name="meridian-$(target/release/meridian-node --version | cut -d' ' -f2)-macos-$(uname -m)"
          mkdir -p "$name/bin" target/dist
          cp target/release/{meridian,meridian-node} "$name/bin"
          cp LICENSE README.md CHANGELOG.md "$name"
          python3 -B deploy/notices.py >"$name/THIRD-PARTY-NOTICES.txt"
          tar -czf "target/dist/$name.tar.gz" "$name"
          cd target/dist
          shasum -a 256 meridian* >SHA256SUMS
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: dist-macOS
          path: target/dist
          if-no-files-found: error

  draft:
    if: github.ref_type == 'tag'
    needs: [test, build, build-macos]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      attestations: write
      contents: write
      id-token: write
    steps:
      - uses: actions/download-artifact@634f93cb2916e3fdff6788551b99b062d0335ce0 # v5.0.0
        with:
          path: builds
      - name: Check and merge the files of all builds
        # Both Linux builds pack the same chart, so one file replaces the other.
        run: |
          for build in builds/*; do
            (cd "$build" && sha256sum --check --strict SHA256SUMS)
            mv "$build"/meridian* .
          done
          rm -r builds
          sha256sum meridian* >SHA256SUMS
      - uses: actions/attest-build-provenance@977bb373ede98d70efdf65b84cb5f73e068dcc2a # v3.0.0
        with:
          subject-checksums: SHA256SUMS
      - name: Draft the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "Meridian ${GITHUB_REF_NAME#v}" \
            --notes "See [the changelog]($GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/CHANGELOG.md)." ./*
