# Meridian: `make demo` and `make test` set up what they need. DEMO="--seed 2 --stay" passes arguments to the demo.
# One target directory outside the checkout, so that RocksDB is compiled once and every clone reuses it.
export CARGO_TARGET_DIR ?= $(HOME)/.cache/meridian-target
SHELL := /bin/bash

# First what compiles RocksDB faster; last the programs of tests on networks, ip and iptables.
export PATH := $(CURDIR)/deploy/faster:$(PATH):/usr/sbin:/sbin

.PHONY: help setup demo test test-observe test-deploy deb image chart chart-landed schema release rocksdb bench bench-quick bench-build measured chaos sim sim-mutants million fuzz pure fmt lint deny

help: ## list the targets
	@grep -E '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed 's/:.*## /\t/'

setup: ## install what the build needs (says what)
	@bash deploy/setup.sh

demo: setup ## play a day round the world on three nodes, lose a region, audit every chat
	cargo build --locked -p meridian-node -p meridian-cli
	$(CARGO_TARGET_DIR)/debug/meridian demo $(DEMO)

test: setup ## format check, protos, lints, all tests
	@bash deploy/prometheus.sh
	@bash deploy/clients.sh
	cargo fmt --all --check
	@bash deploy/schema.sh
	@bash deploy/helm/check.sh
	cargo clippy --workspace --all-targets --locked -- -D warnings
	cargo test --workspace --locked
	@$(MAKE) --no-print-directory pure deny

test-observe: setup ## dashboards, alerts and the table of metrics against real nodes and a real Prometheus; REWRITE=1 writes the table
	@bash deploy/prometheus.sh
	cargo test --workspace --locked --test integration dashboards

# Programs of another build are taken as they are: make test-deploy MERIDIAN_BIN=DIRECTORY
SHIPPED = $(if $(MERIDIAN_BIN),,release)

deb: $(SHIPPED) ## the Debian package
	@bash deploy/deb/build.sh

image: $(SHIPPED) ## the container image, by docker, podman or buildah
	@bash deploy/container/build.sh

test-deploy: $(SHIPPED) ## quick start, upgrade and disasters, typed from the pages on clean machines; a cluster in containers; needs root
	@bash deploy/test/run.sh

chart: ## check the Helm chart, and the plain manifests made of it
	@bash deploy/helm/check.sh

chart-landed: ## the same, and write the plain manifests anew
	@bash deploy/helm/check.sh write

schema: setup ## check the style of the protos
	@bash deploy/schema.sh

# Its disks are simulated too, so it waits for no RocksDB.
SIMULATION = cargo build --locked --release -p meridian-sim --bin sim

sim: setup ## 10,000 simulated days with faults, new seeds; SIM="--seeds 200", "--seed 7 --trace" or "--seed 7 --shrink"
	$(SIMULATION)
	$(CARGO_TARGET_DIR)/release/sim $(or $(SIM),--seeds 10000)

sim-mutants: setup ## deliberate bugs, one after another, until a simulated day shows each
	$(SIMULATION) --features mutants
	$(CARGO_TARGET_DIR)/release/sim --seed 1 --mutants $(or $(DAYS),1000)

chaos: measured ## real nodes in networks of their own, 500 rounds of faults; about an hour; CHAOS="--rounds 20 --trace"
	$(CARGO_TARGET_DIR)/release/chaos --out $(CARGO_TARGET_DIR)/chaos $(CHAOS)

bench: bench-build ## measure all, beside etcd, RabbitMQ and PostgreSQL, 40 minutes; BENCH="--only durable,chats"
	$(CARGO_TARGET_DIR)/release/bench --out target/bench $(BENCH)

bench-quick: bench-build ## the same, once and short: shows that all of it works
	$(CARGO_TARGET_DIR)/release/bench --out target/bench --quick $(BENCH)

bench-build: measured
	@bash deploy/bench-peers.sh

# The programs as they ship, and what holds them to their promises and figures: in one build, or the node is compiled once for each.
measured: rocksdb
	$(SHIP) -p meridian-node -p meridian-cli -p meridian-bench -p meridian-chaos -p meridian-sim \
	--bin meridian-node --bin meridian --bin bench --bin chaos --bin sun

release: rocksdb ## the programs as they ship
	$(SHIP) -p meridian-node -p meridian-cli

# RocksDB is linked as the profile of the tests made it, optimised as well, and not compiled once more.
# The whole workspace chooses the features, as it does for the tests: one package alone would have much compiled anew.
rocksdb: setup
	cargo build --locked --workspace --bin meridian-node
SHIP = made=$$(ls -t $(CARGO_TARGET_DIR)/debug/build/librocksdb-sys-*/out/librocksdb.a | head -n 1) && \
	ROCKSDB_LIB_DIR=$$(dirname $$made) ROCKSDB_STATIC=1 cargo build --locked --release

million: ## a million random commands against the routing core, every invariant after each; about half an hour
	PROPTEST_CASES=5000 cargo test --locked -p meridian-routing --test random

# What was found stays outside the checkout; an input worth keeping is copied to tests/fuzz/corpus by hand.
FUZZED := $(CARGO_TARGET_DIR)/fuzzed
fuzz: ## inputs that break a reader of bytes or text, sought by coverage; FUZZ="apply raft", SECONDS=60 each
	@cargo fuzz --version >/dev/null 2>&1 || \
	{ echo "cargo-fuzz is not installed: cargo install cargo-fuzz --locked" >&2; exit 1; }
	@cd tests/fuzz/libfuzzer && for target in $(or $(FUZZ),$$(cargo fuzz list --fuzz-dir .)); do \
	found=$(FUZZED)/$$target; mkdir -p $$found/corpus; echo "$$target: what breaks it is kept in $$found"; \
	CARGO_TARGET_DIR=$(CARGO_TARGET_DIR)/fuzz cargo fuzz run --fuzz-dir . -s none $$target $$found/corpus ../corpus/$$target -- \
	-artifact_prefix=$$found/ -max_total_time=$(or $(SECONDS),60) -max_len=4096 -timeout=10 -rss_limit_mb=2048 -print_final_stats=1 \
	|| exit 1; done

pure: ## the routing core's dependencies hold no runtime, clock or randomness
	@tree=$$(cargo tree --locked -e normal -p meridian-routing --prefix none) || exit 1; \
	if grep -E '^(tokio|mio|rand[a-z_]*|getrandom|chrono|time|jiff|rocksdb|tonic|openraft) ' <<<"$$tree"; \
	then echo "the routing core must stay pure" >&2; exit 1; fi

fmt: ## format the sources
	cargo fmt --all

lint: setup ## clippy with warnings as errors
	cargo clippy --workspace --all-targets --locked -- -D warnings

deny: ## check the licences, sources and versions of all crates, and known holes in them
	@bash deploy/deny.sh
