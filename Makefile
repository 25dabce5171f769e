# Each target installs what it needs. `make help` lists the targets: a line for each that has a
# `##` comment, and the names of all others.

SHELL := /bin/bash
TARGET := $(or $(CARGO_TARGET_DIR),$(CURDIR)/target)
INSTALL := bash tests/scripts/install-tools.sh

# Tests use programs from sbin, which an ordinary user's PATH lacks, and the installed nextest.
export PATH := $(PATH):/usr/sbin:/sbin:$(TARGET)/tools/nextest/bin

# The profile of builds and tests: dev, or ci. The latter is optimised, and includes the benchmarks.
# `make bench` measures a release, unless this is trial.
PROFILE = dev
CARGO_FLAGS = --locked --profile $(PROFILE) $(if $(filter ci,$(PROFILE)),--workspace)
BIN = $(TARGET)/$(if $(filter dev,$(PROFILE)),debug,$(PROFILE))

# MERIDIAN_BIN=DIRECTORY tests or packs prebuilt programs.
PROGRAMS = $(abspath $(or $(MERIDIAN_BIN),$(BIN)))
BUILT = $(if $(MERIDIAN_BIN),,build)
SHIPPED = $(if $(MERIDIAN_BIN),,release)

# Release builds ignore the prebuilt RocksDB and its library path. They compile it and link it statically.
RELEASE = ROCKSDB_COMPILE=1 RUSTFLAGS="$(RUSTFLAGS)" cargo build --locked --release
SHIPPED_CRATES = -p meridian-node -p meridian-cli --features jemalloc

RUST_TESTS = bash tests/scripts/rust-tests.sh
BROWSER_TESTS = cd tests/pages && MERIDIAN_BIN=$(PROGRAMS) timeout --foreground --kill-after=10 45m node run.js
# The main path in a browser, and all other files.
PAGES_QUICK = try.test.js
PAGES_SLOW = $(filter-out $(PAGES_QUICK),$(notdir $(wildcard tests/pages/*.test.js)))
BUF = cd proto && ../tests/pages/node_modules/.bin/buf

# Ctrl-C is the ordinary way to stop these programs, so make must not report an error.
UNTIL_CTRL_C = || [ $$? = 130 ]

.PHONY: $(shell sed -n 's/^\([a-z][a-z0-9-]*\):.*/\1/p' Makefile)

help:
	@awk -F ':.* ## ' '/^[a-z].*:.* ## / { printf "%-16s%s\n", $$1, $$2 }' Makefile
	@echo
	@awk -F : 'BEGIN { printf "See the Makefile for:" } \
	/^[a-z][a-z0-9-]*:/ && !/ ## / && $$1 != "help" { printf " %s", $$1 } END { print "" }' Makefile | fold -s -w 80

# ---- Every day

try: build ## answer a visitor in your browser; TRY="--data-dir DIR"
	@$(BIN)/meridian try $(TRY) $(UNTIL_CTRL_C)

demo: build ## play a day on three nodes, and fail a region; DEMO="--stay"
	@$(BIN)/meridian demo $(DEMO) $(UNTIL_CTRL_C)

build: setup ## build meridian and meridian-node for development
	cargo build $(CARGO_FLAGS) --bin meridian --bin meridian-node

fmt: ## format the Rust sources
	cargo fmt --all

check: lint-quick lint ## run all lints

# ---- The three tiers of tests. docs/internals/testing.md says what belongs where.

test: setup-tests build ## tier 1: the quick tests, and the main path in a browser
	cargo test $(CARGO_FLAGS) --doc
	$(RUST_TESTS) quick $(CARGO_FLAGS)
	$(BROWSER_TESTS) $(PAGES_QUICK)

test-all: ## tier 2: also the slow tests and a short OpenAPI run, as in CI
	$(MAKE) test test-slow PROFILE=ci

test-release: ## tier 3: every other proof, for hours; ARGS=--list or --help
	@CARGO_FLAGS="$(CARGO_FLAGS)" BIN=$(BIN) python3 -B tests/release/run.py $(ARGS)

# ---- Single proofs

test-pages: setup-slow $(BUILT) ## test the web pages; PAGES=wall.test.js
	$(BROWSER_TESTS) $(PAGES)

test-failover: $(BUILT) ## time failovers in a browser; ROUNDS=10 FAULTS="killed frozen"
	@$(INSTALL) namespaces pages browser
	cd tests/pages && MERIDIAN_BIN=$(PROGRAMS) ROUNDS="$(ROUNDS)" FAULTS="$(FAULTS)" unshare --map-root-user --net \
	node --test --test-reporter=spec outage/rounds.js

test-kubernetes: test-chart $(BUILT) ## upgrade real pods of 0.1.0 with Helm, as root
	@$(INSTALL) python
	@MERIDIAN_BIN=$(PROGRAMS) bash tests/release/deploy/pods.sh

# Installs and upgrades the chart on a real API server, without running its pods.
test-chart:
	@$(INSTALL) kubernetes
	@bash tests/release/deploy/kubernetes.sh

test-deploy: $(SHIPPED) ## follow the runbooks on clean machines, as root; DEPLOY=single
	@bash tests/release/deploy/run.sh $(DEPLOY)

# The simulator uses simulated disks, so it does not need RocksDB.
sim: setup ## simulate faults; SIM="--seeds 200" or "--seed 7 --trace"
	cargo build --locked --profile sim -p meridian-sim --bin sim
	$(TARGET)/sim/sim $(or $(SIM),--seeds 10000)

chaos: release-tools ## inject faults into real nodes; CHAOS="--rounds 20 --trace"
	$(TARGET)/release/chaos --out $(TARGET)/chaos $(CHAOS)

fuzz: setup ## fuzz the parsers and decoders; FUZZ="apply raft" SECONDS=60
	@$(INSTALL) fuzz
	@bash tests/scripts/fuzz.sh $(or $(SECONDS),60) $(FUZZ)

bench: $(if $(filter trial,$(PROFILE)),setup,release-tools) ## compare with etcd, RabbitMQ and PostgreSQL; BENCH=--help
	@$(INSTALL) benchmarks
ifeq ($(PROFILE),trial)
	cargo build --locked --profile trial $(SHIPPED_CRATES) -p meridian-bench
	$(BIN)/bench --out target/bench $(BENCH)
else
	$(TARGET)/release/bench --out target/bench $(BENCH)
endif

# ---- Releases

SCENES = $(basename $(notdir $(wildcard tests/pages/pictures/*.scene.js)))

pictures: $(BUILT) ## redo the pictures in docs/images; SCENES=trial
	@$(INSTALL) system pages browser fonts pngquant
	cd tests/pages && MERIDIAN_BIN=$(PROGRAMS) node --test --test-concurrency=1 --test-reporter=spec \
	$(patsubst %,pictures/%.scene.js,$(basename $(SCENES)))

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
freeze: setup-tests
	@test ! -e $(SAMPLE) || { echo "$(SAMPLE) is frozen; set the next version in Cargo.toml"; exit 2; }
	NEW_SAMPLE=$(abspath $(SAMPLE)) cargo test $(CARGO_FLAGS) --test integration files::samples
	$(BUF) build --exclude-source-info --output ../$(SAMPLE)/protos.binpb

# ---- Other builds

# Builds both programs in target/trial: nearly as fast as a release, and quick to rebuild.
trial: setup
	cargo build --locked --profile trial $(SHIPPED_CRATES)

# Builds the tools that measure a release. A build of their own keeps their features out of the node.
release-tools: release
	@$(INSTALL) system namespaces
	$(RELEASE) -p meridian-bench -p meridian-chaos -p meridian-sim --bin bench --bin chaos --bin sun

# Builds release binaries with the other rules of tests/release/upgrade/next.patch, in target/next/release.
next-release: setup
	bash tests/release/upgrade/build.sh release $(RELEASE) $(SHIPPED_CRATES)

# ---- Steps of the targets above

# Installs what the build needs, and a prebuilt RocksDB if a conda client is present.
setup:
	@bash tests/scripts/setup.sh

# Installs what `make test` uses, and no more.
setup-tests: setup
	@$(INSTALL) system nextest pages browser

# Installs what the slow tests use.
setup-slow: setup-tests
	@$(INSTALL) namespaces prometheus clients firefox proxies fonts

# Runs the tests that `make test-all` adds to `make test`.
test-slow: setup-slow build
	$(RUST_TESTS) slow $(CARGO_FLAGS)
	$(BROWSER_TESTS) $(PAGES_SLOW)
	MERIDIAN_BIN=$(PROGRAMS) bash tests/release/openapi/run.sh --examples 5 --seed 31889

# Runs clippy with warnings as errors.
lint: setup
	cargo clippy --workspace --all-targets --locked --profile $(PROFILE) -- -D warnings

# Runs all other lints. They pass offline; `make test-release` insists on the advisories.
lint-quick: setup style schema pages
	@bash tests/scripts/chart.sh
	@bash tests/scripts/pure.sh
	@bash tests/scripts/deny.sh --advisories-optional
	python3 -B -m unittest discover -s tests/release
	python3 -B -m unittest discover -s tests/release/soak

# Checks the format of the Rust sources, and the rules of CONTRIBUTING.md.
style:
	cargo fmt --all --check
	@python3 tests/scripts/style.py

# Lints the protos, and checks that they have only grown since each release.
schema:
	@$(INSTALL) pages
	$(BUF) lint
	for base in tests/samples/*/protos.binpb; do ($(BUF) breaking --against ../$$base) || exit 1; done

# Checks the format, types and translations of the web pages. REWRITE=1 formats them.
pages:
	@bash tests/pages/check.sh

# Checks the licences, sources, versions and advisories of all crates. Fails without the advisory
# database. ADVISORY_DB=DIRECTORY names a local copy.
deny:
	@bash tests/scripts/deny.sh
