# Runs `make test-release` once a week. A job may take six hours at most, so each part gets its own.
name: weekly

on:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          persist-credentials: false
      # The part `calendars` needs files from outside.
      - id: list
        shell: bash
        run: |
          parts="$(make test-release ARGS=--list | jq -Rnc '[inputs | split(" ")[0]] - ["calendars"]')"
          echo "parts=$parts" >>"$GITHUB_OUTPUT"

  part:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      image: rust:1-bookworm
      # The parts create network namespaces, and run containers.
      options: --privileged --init
    env:
      STORAGE_DRIVER: vfs
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          persist-credentials: false
          # Several parts build the commit of an earlier release.
          fetch-depth: 0
      # Kubernetes, SeaweedFS, actionlint and Rust's sources come from conda-forge.
      - uses: mamba-org/setup-micromamba@add3a49764cedee8ee24e82dfde87f5bc2914462 # v2.0.7
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      - run: git config --global --add safe.directory "$PWD"
      - run: make test-release ARGS=${{ matrix.part }}
      - if: always()
        uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: log-${{ matrix.part }}
          path: target/test-release/*.log
