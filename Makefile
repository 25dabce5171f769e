# Each target installs what it needs. `make help` lists the targets: a line for each that has a
# `##` comment, and the names of all others.

SHELL := /bin/bash
TARGET := $(or $(CARGO_TARGET_DIR),$(CURDIR)/target)
INSTALL := bash tests/scripts/install-tools.sh

# Tests use programs from sbin, which an ordinary user's PATH lacks, and the installed nextest.
export PATH := $(PATH):/usr/sbin:/sbin:$(TARGET)/tools/nextest/bin

# The profile of builds and tests: dev, or fast. Cargo.toml explains them, and `test-util`.
PROFILE = dev
CARGO_FLAGS = --locked --profile $(PROFILE) --features test-util $(if $(filter dev,$(PROFILE)),,--features jemalloc)
BIN = $(TARGET)/$(if $(filter dev,$(PROFILE)),debug,$(PROFILE))

# Keeps compiled third-party crates for the next clone on this machine.
CACHE = bash tests/scripts/cache.sh

# MERIDIAN_BIN=DIRECTORY tests or packs prebuilt programs.
PROGRAMS = $(abspath $(or $(MERIDIAN_BIN),$(BIN)))
BUILT = $(if $(MERIDIAN_BIN),,build)
SHIPPED = $(if $(MERIDIAN_BIN),,release)

# Release builds undo the shortcuts of `make setup`. They compile RocksDB and link it statically, and
# keep all of AWS-LC's sources of randomness.
RELEASE = ROCKSDB_COMPILE=1 RUSTFLAGS="$(RUSTFLAGS)" AWS_LC_SYS_NO_JITTER_ENTROPY=0 \
	cargo build --locked --release --features jemalloc
SHIPPED_CRATES = -p meridian-node -p meridian-cli

RUST_TESTS = bash tests/scripts/rust-tests.sh
# The test programs of the first tier. They only link the crates that `make build` has compiled.
QUICK_PROGRAMS = golden in_process integration
BROWSER_TESTS = MERIDIAN_BIN=$(PROGRAMS) npm test --
# The main path in a browser, and all other files.
PAGES_QUICK = try.test.js
PAGES_SLOW = $(filter-out $(PAGES_QUICK),$(notdir $(wildcard tests/pages/*.test.js)))
WITHOUT_VARIANTS = --grep-invert @gate
BUF = cd proto && ../node_modules/.bin/buf

# Ctrl-C is the ordinary way to stop these programs, so make must not report an error.
UNTIL_CTRL_C = || [ $$? = 130 ]

.PHONY: $(shell sed -n 's/^\([a-z][a-z0-9-]*\):.*/\1/p' Makefile)

help:
	@awk -F ':.* ## ' '/^[a-z].*:.* ## / { printf "%-16s%s\n", $$1, $$2 }' Makefile
	@echo
	@awk -F : 'BEGIN { printf "See the Makefile for:" } \
	/^[a-z][a-z0-9-]*:/ && !/ ## / && $$1 != "help" { printf " %s", $$1 } END { print "" }' Makefile | fold -s -w 80

# ---- Every day

try: build ## run three regions, and answer a chat; TRY="--one-node"
	@$(BIN)/meridian try $(TRY) $(UNTIL_CTRL_C)

demo: build ## play a day on three nodes, and fail a region; DEMO="--stay"
	@$(BIN)/meridian demo $(DEMO) $(UNTIL_CTRL_C)

build: setup ## build meridian and meridian-node for development; PROFILE=fast
	cargo build $(CARGO_FLAGS) --bin meridian --bin meridian-node
	@$(CACHE) save $(BIN)

fmt: ## format the Rust sources
	cargo fmt --all

check: lint-quick lint ## run all lints

# ---- The three tiers of tests. docs/internals/testing.md says what belongs where.

test: setup-tests build ## tier 1: test the router, real nodes, the command line and a browser
	$(RUST_TESTS) quick $(CARGO_FLAGS) $(addprefix --test ,$(QUICK_PROGRAMS))
	$(BROWSER_TESTS) $(WITHOUT_VARIANTS) $(PAGES_QUICK)

test-all: test test-unit test-slow test-simulated test-pages-slow ## tier 2: also the unit tests, the slow tests and simulations, as in CI

test-release: ## tier 3: the tests that gate a release; ARGS=--list or --help
	@python3 -B tests/release/run.py $(ARGS)

# ---- Single suites

test-pages: setup-slow $(BUILT) ## test the web pages; PAGES=wall.test.js
	$(BROWSER_TESTS) $(PAGES)

test-failover: $(BUILT) ## time failovers in a browser; ROUNDS=10 FAULTS="killed frozen"
	@$(INSTALL) namespaces pages browser
	MERIDIAN_BIN=$(PROGRAMS) ROUNDS="$(ROUNDS)" FAULTS="$(FAULTS)" npm run test:failover

test-overload: PROFILE = fast
test-overload: $(BUILT) ## pause and flood busy nodes, as root; ROUNDS=3 SCENARIOS="restart stall burst"
	MERIDIAN_BIN=$(PROGRAMS) ROUNDS="$(ROUNDS)" SCENARIOS="$(SCENARIOS)" npm run test:overload

test-kubernetes: test-chart $(BUILT) ## recover real pods, and upgrade them with Helm, as root
	@$(INSTALL) python
	@MERIDIAN_BIN=$(PROGRAMS) bash tests/release/deploy/pods.sh

# Installs and upgrades the chart on a real API server, without running its pods.
test-chart:
	@$(INSTALL) kubernetes
	@bash tests/release/deploy/kubernetes.sh

test-deploy: $(SHIPPED) ## follow the runbooks on clean machines, as root; DEPLOY=single
	@bash tests/release/deploy/run.sh $(DEPLOY)

sim judge chaos bench: PROFILE = fast

# DRAW=20 shrinks random breaches for a person to read, and CALM=1 plays calm organisations.
# REGULATED=1 plays those with required skills, and EXTRA_SHIFTS=1 those with extra shifts.
# REWRITE=1 writes the table into its page.
judge: setup ## judge the routing of random teams; SEEDS=0..1000 BEFORE=rates.tsv
	rm -rf $(TARGET)/judge/new $(TARGET)/judge/sample
	JUDGE_SEEDS=$(or $(SEEDS),0..1000) JUDGE_OUT=$(TARGET)/judge JUDGE_BEFORE=$(abspath $(BEFORE)) \
	JUDGE_SAMPLE=$(DRAW) JUDGE_CALM=$(CALM) JUDGE_REGULATED=$(REGULATED) JUDGE_EXTRA_SHIFTS=$(EXTRA_SHIFTS) \
	cargo test $(CARGO_FLAGS) --test turns -- --ignored --nocapture manual_judge
	@test -z "$(REWRITE)" || sed -i -e '/<!-- results -->/r $(TARGET)/judge/table.md' \
	-e '/<!-- results -->/,/<!-- end of results -->/{//!d}' docs/internals/judge.md

sim: setup ## simulate faults; SIM="--seeds 200" or "--seed 7 --trace"
	cargo build $(CARGO_FLAGS) --bin sim
	@$(CACHE) save $(BIN)
	$(BIN)/sim $(or $(SIM),--seeds 10000)

chaos: build ## inject faults into real nodes; CHAOS="--rounds 20 --trace"
	@$(INSTALL) system namespaces
	cargo build $(CARGO_FLAGS) --bin chaos
	$(BIN)/chaos --out $(TARGET)/chaos $(CHAOS)

fuzz: setup ## fuzz the parsers and decoders; FUZZ="apply raft" SECONDS=60
	@$(INSTALL) fuzz
	@bash tests/scripts/fuzz.sh $(or $(SECONDS),60) $(FUZZ)

# PROFILE=release measures the programs that we ship.
bench: $(if $(filter release,$(PROFILE)),release,build) ## measure whole clusters, beside etcd; BENCH=--help
	@$(INSTALL) system namespaces benchmarks
	$(if $(filter release,$(PROFILE)),$(RELEASE) --features test-util,cargo build $(CARGO_FLAGS)) --workspace --bin bench
	$(BIN)/bench --out target/bench $(BENCH)

# ---- Releases

pictures: $(BUILT) ## redo the pictures in docs/images; SCENES=trial
	@$(INSTALL) system pages browser fonts pictures
	MERIDIAN_BIN=$(PROGRAMS) npm run pictures -- $(addsuffix .scene.js,$(SCENES))

release: setup ## build the release binaries
	@$(INSTALL) clang
	$(RELEASE) $(SHIPPED_CRATES)

deb: $(SHIPPED) ## build the Debian package
	@$(INSTALL) python
	@bash deploy/deb/build.sh

image: $(SHIPPED) ## build the container image with docker, podman or buildah
	@$(INSTALL) python
	@bash deploy/container/build.sh

dist: $(SHIPPED) ## build all files of a release in target/dist
	@$(INSTALL) python
	@command -v docker >/dev/null || $(INSTALL) podman
	@bash deploy/dist.sh

SAMPLE = tests/samples/$(shell sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)

# Stores the data and the protos of this version in tests/samples. Run it once for each release.
freeze: setup-tests $(BUILT)
	@test ! -e $(SAMPLE) || { echo "$(SAMPLE) is frozen; set the next version in Cargo.toml"; exit 2; }
	PYTHONPATH=tests/support python3 -B tests/samples/write_rich.py $(PROGRAMS) $(SAMPLE)-rich
	NEW_SAMPLE=$(abspath $(SAMPLE)) cargo test $(CARGO_FLAGS) --test integration files::samples -- --include-ignored
	$(BUF) build --exclude-source-info --output ../$(SAMPLE)/protos.binpb

# ---- Other builds

# Builds a release with the other rules of tests/release/upgrade/next.patch, in target/next/release.
next-release: setup
	bash tests/release/upgrade/build.sh release $(RELEASE) $(SHIPPED_CRATES)

# ---- Steps of the targets above

# Installs what the build needs, and a prebuilt RocksDB if a conda client is present.
setup:
	@bash tests/scripts/setup.sh
	@$(CACHE) restore $(BIN)

# Installs what `make test` uses, and no more.
setup-tests: setup
	@$(INSTALL) system nextest pages browser

# Installs what the slow tests use.
setup-slow: setup-tests
	@$(INSTALL) namespaces prometheus clients headless_shell firefox proxies fonts

build-tests: build
	cargo test $(CARGO_FLAGS) --tests --no-run
	@$(CACHE) save $(BIN)

# Runs the other quick tests, most of which need a second build of their crate.
test-unit: setup-tests build-tests
	cargo test $(CARGO_FLAGS) --doc
	$(RUST_TESTS) quick $(CARGO_FLAGS) --tests --filterset 'all() $(foreach program,$(QUICK_PROGRAMS),- binary(=$(program)))'

# Runs the slow Rust tests that depend on real time.
test-slow: setup-slow build-tests
	$(RUST_TESTS) slow $(CARGO_FLAGS) --tests

# Runs the long simulations and random searches.
test-simulated: setup-tests build-tests
	$(RUST_TESTS) simulated $(CARGO_FLAGS) --tests

# Runs the variants of the Rust tests, for a release gate.
test-variants: setup-slow build-tests
	$(RUST_TESTS) variants $(CARGO_FLAGS) --tests

test-pages-slow: setup-slow $(BUILT)
	$(BROWSER_TESTS) $(WITHOUT_VARIANTS) $(PAGES_SLOW)

# Runs clippy with warnings as errors. It also type-checks the benchmarks, which CI does not build.
lint: setup
	cargo clippy $(CARGO_FLAGS) --workspace --all-targets -- -D warnings
	@$(CACHE) save $(BIN)

# Runs all other lints. They pass offline; `make test-release` insists on the advisories.
lint-quick: setup style schema pages python
	@bash tests/scripts/lint-added.sh
	@bash tests/scripts/chart.sh
	@bash deploy/deb/docs.sh
	@bash tests/scripts/pure.sh
	@bash tests/scripts/deny.sh --advisories-optional

# Checks the format of the Rust sources, and the rules of CONTRIBUTING.md.
style:
	cargo fmt --all --check
	@python3 tests/scripts/style.py

# Lints the protos, and checks that they have only grown since each release.
schema:
	@$(INSTALL) pages
	$(BUF) lint
	for base in tests/samples/*/protos.binpb; do ($(BUF) breaking --against ../$$base) || exit 1; done

# Checks the format, types, translations and bundles of the web pages. REWRITE=1 formats and bundles them.
pages:
	@$(INSTALL) pages
	$(if $(REWRITE),npm run --silent format && npm run --silent bundle)
	npm run --silent check

# Lints all Python, checks its format, and runs its unit tests. REWRITE=1 formats it.
python:
	@bash tests/scripts/python.sh

# Checks the licences, sources, versions and advisories of all crates. Fails without the advisory
# database. ADVISORY_DB=DIRECTORY names a local copy.
deny:
	@bash tests/scripts/deny.sh
