# `make demo` and `make test` install what they need. Pass arguments to the demo with
# `DEMO="--seed 2 --stay"`.

# The target directory is outside the checkout, so that all clones share one RocksDB build.
export CARGO_TARGET_DIR ?= $(HOME)/.cache/meridian-target
SHELL := /bin/bash

# deploy/faster speeds up the RocksDB build. Network tests need ip and iptables from sbin.
export PATH := $(CURDIR)/deploy/faster:$(PATH):/usr/sbin:/sbin

.PHONY: help setup build try demo test test-pages test-observe test-openapi test-deploy deb image chart chart-update schema release bench bench-quick bench-build measured chaos sim sim-mutants million fuzz pure fmt lint deny

help: ## list the targets
	@grep -E '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed 's/:.*## /\t/'

setup: ## install the build dependencies
	@bash deploy/setup.sh

# Selects the same features as the tests, so that both share every compiled crate. That takes the
# whole workspace, and an example to enable the features of dev-dependencies.
build: setup ## build meridian and meridian-node for development
	cargo build --locked --workspace --bin meridian --bin meridian-node --example world

try: build ## run an example team and website, and answer a visitor in your browser
	$(CARGO_TARGET_DIR)/debug/meridian try

demo: build ## simulate a day on three nodes, fail a region, and check every chat
	$(CARGO_TARGET_DIR)/debug/meridian demo $(DEMO)

test: setup ## check formatting, protos and lints, and run all tests
	@bash deploy/prometheus.sh
	@bash deploy/clients.sh
	cargo fmt --all --check
	@python3 tests/style.py
	@bash deploy/schema.sh
	@bash deploy/helm/check.sh
	cargo clippy --workspace --all-targets --locked -- -D warnings
	cargo test --workspace --locked
	@$(MAKE) --no-print-directory test-pages pure deny

test-pages: build ## check the web pages and test them in Chromium; PAGES=wall.test.js
	@bash tests/pages/check.sh
	cd tests/pages && timeout --foreground --kill-after=10 30m \
	node --test --test-concurrency=2 --test-reporter=spec $(or $(PAGES),*.test.js)

test-observe: setup ## test dashboards, alerts and the metrics table with Prometheus; REWRITE=1 updates the table
	@bash deploy/prometheus.sh
	cargo test --workspace --locked --test integration dashboards

test-openapi: build ## send a node requests that its OpenAPI schema allows; OPENAPI="--examples 500 --seed 2 --only StartChat"
	@bash tests/openapi/run.sh $(OPENAPI)

# To use prebuilt binaries: make test-deploy MERIDIAN_BIN=DIRECTORY
SHIPPED = $(if $(MERIDIAN_BIN),,release)

deb: $(SHIPPED) ## build the Debian package
	@bash deploy/deb/build.sh

image: $(SHIPPED) ## build the container image with docker, podman or buildah
	@bash deploy/container/build.sh

test-deploy: $(SHIPPED) ## test the quick start and runbooks on clean machines, and the Compose cluster; needs root
	@bash deploy/test/run.sh

chart: ## check the Helm chart and the manifests generated from it
	@bash deploy/helm/check.sh

chart-update: ## check the Helm chart and regenerate the manifests
	@bash deploy/helm/check.sh write

schema: setup ## lint the protos
	@bash deploy/schema.sh

# The simulator uses simulated disks, so it does not need RocksDB.
SIMULATION = cargo build --locked --release -p meridian-sim --bin sim

sim: setup ## run 10,000 simulations with faults and new seeds; SIM="--seeds 200", "--seed 7 --trace" or "--seed 7 --shrink"
	$(SIMULATION)
	$(CARGO_TARGET_DIR)/release/sim $(or $(SIM),--seeds 10000)

sim-mutants: setup ## check that the simulator catches each deliberate bug; RUNS=1000 at most per bug
	$(SIMULATION) --features mutants
	$(CARGO_TARGET_DIR)/release/sim --seed 1 --mutants $(or $(RUNS),1000)

chaos: measured ## run 500 rounds of faults on real nodes in network namespaces; about an hour; CHAOS="--rounds 20 --trace"
	$(CARGO_TARGET_DIR)/release/chaos --out $(CARGO_TARGET_DIR)/chaos $(CHAOS)

bench: bench-build ## benchmark against etcd, RabbitMQ and PostgreSQL; about 40 minutes; BENCH="--only durable,chats"
	$(CARGO_TARGET_DIR)/release/bench --out target/bench $(BENCH)

bench-quick: bench-build ## run each benchmark briefly, as a smoke test
	$(CARGO_TARGET_DIR)/release/bench --out target/bench --quick $(BENCH)

bench-build: measured
	@bash deploy/bench-peers.sh

# Builds the release binaries and the test tools together, so that the node compiles only once.
measured: build
	$(SHIP) -p meridian-node -p meridian-cli -p meridian-bench -p meridian-chaos -p meridian-sim \
	--bin meridian-node --bin meridian --bin bench --bin chaos --bin sun

release: build ## build the release binaries
	$(SHIP) -p meridian-node -p meridian-cli

# Release builds reuse the test profile's RocksDB library, which is already optimised.
SHIP = made=$$(ls -t $(CARGO_TARGET_DIR)/debug/build/librocksdb-sys-*/out/librocksdb.a | head -n 1) && \
	ROCKSDB_LIB_DIR=$$(dirname $$made) ROCKSDB_STATIC=1 cargo build --locked --release

million: ## check the routing invariants after each of a million random commands; about 30 minutes
	PROPTEST_CASES=5000 cargo test --locked --workspace --test random

# Findings are stored outside the checkout. Copy inputs worth keeping to tests/fuzz/corpus.
FUZZED := $(CARGO_TARGET_DIR)/fuzzed
fuzz: ## run coverage-guided fuzzing on the parsers and decoders; FUZZ="apply raft", SECONDS=60 each
	@cargo fuzz --version >/dev/null 2>&1 || \
	{ echo "cargo-fuzz is not installed: cargo install cargo-fuzz --locked" >&2; exit 1; }
	@cd tests/fuzz/libfuzzer && for target in $(or $(FUZZ),$$(cargo fuzz list --fuzz-dir .)); do \
	found=$(FUZZED)/$$target; mkdir -p $$found/corpus; echo "$$target: failing inputs are saved in $$found"; \
	CARGO_TARGET_DIR=$(CARGO_TARGET_DIR)/fuzz cargo fuzz run --fuzz-dir . -s none $$target $$found/corpus ../corpus/$$target -- \
	-artifact_prefix=$$found/ -max_total_time=$(or $(SECONDS),60) -max_len=4096 -timeout=10 -rss_limit_mb=2048 -print_final_stats=1 \
	|| exit 1; done

pure: ## check that the routing core depends on no runtime, clock or randomness
	@tree=$$(cargo tree --locked -e normal -p meridian-routing --prefix none) || exit 1; \
	if grep -E '^(tokio|mio|rand[a-z_]*|getrandom|chrono|time|jiff|rocksdb|tonic|openraft) ' <<<"$$tree"; \
	then echo "the routing core must stay pure" >&2; exit 1; fi

fmt: ## format the sources
	cargo fmt --all

lint: setup ## run clippy with warnings as errors
	cargo clippy --workspace --all-targets --locked -- -D warnings

deny: ## check the licences, sources, versions and security advisories of all crates
	@bash deploy/deny.sh
