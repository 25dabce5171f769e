# Runs the lints and tests on x86-64 and ARM, and some tests on macOS.
# It runs for pull requests, the main branch and releases.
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
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          persist-credentials: false
          # The lints ask which files were added after 0.4.0.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$PWD"
      - name: Check that the samples and protos of releases are unchanged
        # A pull request is tested as a merge, whose first parent is its base.
        if: github.event_name == 'pull_request'
        run: git diff --exit-code --stat --no-renames --diff-filter=a HEAD^ HEAD -- 'tests/samples/*/*'
      # With a conda client, the scripts download RocksDB and helm.
      - uses: mamba-org/setup-micromamba@add3a49764cedee8ee24e82dfde87f5bc2914462 # v2.0.7
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      - uses: actions/setup-node@2028fbc5c25fe9cf00d9f06a71cc4710d4507903 # v6.0.0
        with:
          node-version: 26
      # This holds tools and compiled dependencies, but no build of our own code.
      - uses: actions/cache@0057852bfaa89a56745cba8c7296529d2fc39830 # v4.3.0
        with:
          path: ~/.cache/meridian
          key: ${{ matrix.runner }}-${{ hashFiles('Cargo.*', 'rust-toolchain.toml', 'tests/scripts/*') }}
      - run: .ci/run
      - run: make test-release ARGS=acme
      - if: failure()
        run: tail -n 200 target/test-release/*.log

  # Most tests need Linux. These cover the routing core, the data of earlier releases and a trial.
  macos:
    runs-on: macos-15
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          persist-credentials: false
      # With a conda client, the build downloads RocksDB.
      - uses: mamba-org/setup-micromamba@add3a49764cedee8ee24e82dfde87f5bc2914462 # v2.0.7
        with:
          init-shell: none
      - run: make build
      - run: cargo test --locked --test golden
      - run: |
          cargo test --locked --test integration -- files::samples:: trial::
      - run: make demo
