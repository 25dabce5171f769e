# Runs the lints and tests on x86-64 and ARM: for pull requests, the main branch and releases.
name: test

on:
  pull_request:
  push:
    branches: [main]
  workflow_call:

permissions:
  contents: read

# A new commit cancels the run of the previous one.
concurrency:
  group: test-${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    container:
      image: rust:1-bookworm
      # The tests create network namespaces.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      # The scripts find their own helm only on x86-64.
      - if: runner.arch != 'X64'
        uses: azure/setup-helm@v4
        with:
          version: v4.2.0
      - run: .ci/run
      - run: make test-acme PROFILE=ci
