# Each target installs what it needs. `make help` lists the targets.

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

# Release builds ignore the prebuilt RocksDB and its library path. They compile it and link it statically.
RELEASE = ROCKSDB_COMPILE=1 RUSTFLAGS="$(RUSTFLAGS)" cargo build --locked --release

RUST_TESTS = bash tests/scripts/rust-tests.sh
BROWSER_TESTS = cd tests/pages && MERIDIAN_BIN=$(or $(MERIDIAN_BIN),$(BIN)) timeout --foreground --kill-after=10 30m node run.js
# The main path in a browser, and all other files.
PAGES_QUICK = try.test.js
PAGES_SLOW = $(filter-out $(PAGES_QUICK),$(notdir $(wildcard tests/pages/*.test.js)))

# Ctrl-C is the ordinary way to stop these programs, so make must not report an error.
UNTIL_CTRL_C = || [ $$? = 130 ]

.PHONY: $(shell sed -n 's/^\([a-z-]*\):.*/\1/p' Makefile)

help:
	@sed -n -e 's/^##@ \(.*\)/\n\1/p' -e 's/^\([a-z-]*\):.*## /  \1\t/p' Makefile | expand -t 22

##@ Every day

try: build ## run an example team and website, and answer a visitor in your browser; TRY="--data-dir DIR"
	@$(BIN)/meridian try $(TRY) $(UNTIL_CTRL_C)

demo: build ## simulate a day on three nodes, fail a region, and check every chat; DEMO="--seed 2 --stay"
	@$(BIN)/meridian demo $(DEMO) $(UNTIL_CTRL_C)

build: setup ## build meridian and meridian-node for development
	cargo build $(CARGO_FLAGS) --bin meridian --bin meridian-node

test: setup-tests setup-browser build ## run the quick tests, a few simulations, and the main path in a browser
	cargo test $(CARGO_FLAGS) --doc
	$(RUST_TESTS) quick $(CARGO_FLAGS)
	$(BROWSER_TESTS) $(PAGES_QUICK)

test-all: ## run the quick and the slow tests on an optimised build
	$(MAKE) test test-slow PROFILE=ci

test-pages: setup-browser build ## test the web pages in Chromium; PAGES=wall.test.js
	$(BROWSER_TESTS) $(PAGES)

check: lint-quick lint ## run all lints

fmt: ## format the sources
	cargo fmt --all

trial: setup ## build both programs in target/trial: nearly as fast as a release, and quick to rebuild
	cargo build --locked --profile trial -p meridian-node -p meridian-cli --features jemalloc

sim: setup ## run 10,000 simulations with faults and new seeds; SIM="--seeds 200", "--seed 7 --trace" or "--seed 7 --shrink"
	$(SIMULATION)
	$(TARGET)/release/sim $(or $(SIM),--seeds 10000)

##@ Setup and parts of the above

setup: ## install what the build needs, and a prebuilt RocksDB if a conda client is present
	@bash tests/scripts/setup.sh

setup-tests: setup ## install the tools that the Rust tests need
	@$(INSTALL) system prometheus clients nextest

setup-browser: setup ## install the tools that the browser tests need
	@$(INSTALL) system pages browser

test-slow: setup-tests setup-browser build ## run the tests that `make test` leaves out
	$(RUST_TESTS) slow $(CARGO_FLAGS)
	$(BROWSER_TESTS) $(PAGES_SLOW)

lint-quick: setup style schema pages chart pure deny ## run all lints except clippy

lint: setup ## run clippy with warnings as errors
	cargo clippy --workspace --all-targets --locked --profile $(PROFILE) -- -D warnings

style: ## check the format of the Rust sources, and the rules of CONTRIBUTING.md
	cargo fmt --all --check
	@python3 tests/style.py

BUF = cd proto && ../tests/pages/node_modules/.bin/buf

schema: ## lint the protos, and check that they have only grown since each release
	@$(INSTALL) pages
	$(BUF) lint
	for base in tests/samples/*/protos.binpb; do ($(BUF) breaking --against ../$$base) || exit 1; done

pages: ## check the format, types and translations of the web pages; REWRITE=1 formats them
	@bash tests/pages/check.sh

chart: ## check the Helm chart
	@bash tests/deploy/chart.sh

pure: ## check that the routing core needs no runtime, clock or randomness, and releases no test aids
	@tree=$$(cargo tree --locked -e normal -p meridian-core --prefix none) || exit 1; \
	if grep -E '^(tokio|mio|rand[a-z_]*|getrandom|chrono|time|jiff|rocksdb|tonic|openraft) ' <<<"$$tree"; \
	then echo "the routing core must stay pure" >&2; exit 1; fi
	@tree=$$(cargo tree --locked -e normal -p meridian-node -p meridian-cli --prefix none -f '{p} {f}') || exit 1; \
	if grep -E '[ ,](test-util|simulated-disk)(,| |$$)|^meridian-mutants .* enabled' <<<"$$tree"; \
	then echo "releases must not contain test aids" >&2; exit 1; fi

deny: ## check the licences, sources, versions and security advisories of all crates
	@bash tests/scripts/deny.sh

workflows: ## lint the workflows; needs a conda client
	@$(INSTALL) actionlint
	$(TARGET)/tools/actionlint/bin/actionlint .github/workflows/*.yml

##@ Tests that need more time or other programs

test-apertium: setup-browser build ## talk in Chromium through a real Apertium translator
	@$(INSTALL) apertium
	$(BROWSER_TESTS) apertium/talk.js

test-failover: setup-browser build ## time failovers in Chromium across three regions; about 7 minutes; ROUNDS=10 FAULTS="killed frozen dropped"
	cd tests/pages && MERIDIAN_BIN=$(or $(MERIDIAN_BIN),$(BIN)) ROUNDS="$(ROUNDS)" FAULTS="$(FAULTS)" unshare --map-root-user --net \
	node --test --test-reporter=spec outage/rounds.js

next: build ## build both programs with other rules, from tests/upgrade/next.patch, in target/next
	bash tests/upgrade/build.sh $(notdir $(BIN)) cargo build $(CARGO_FLAGS) --bin meridian --bin meridian-node

test-upgrade: setup-browser build $(if $(MERIDIAN_NEXT_BIN),,next) ## time upgrades and rollbacks between two builds in Chromium, across three regions; ROUNDS=5
	cd tests/pages && MERIDIAN_BIN=$(or $(MERIDIAN_BIN),$(BIN)) ROUNDS="$(ROUNDS)" \
	MERIDIAN_NEXT_BIN=$(abspath $(or $(MERIDIAN_NEXT_BIN),$(TARGET)/next/$(notdir $(BIN)))) unshare --map-root-user --net \
	node --test --test-reporter=spec outage/upgrades.js

test-observe: setup-tests ## test dashboards, alerts and the metrics table with Prometheus; REWRITE=1 updates the table
	cargo test $(CARGO_FLAGS) --test integration dashboards

test-backup-s3: setup-tests ## destroy all nodes and attachments, and restore the newest scheduled backup from a real S3 server
	@$(INSTALL) seaweedfs
	bash tests/scripts/with-s3.sh cargo test $(CARGO_FLAGS) --test integration files::disaster -- --ignored

test-acme: setup ## test the issue and renewal of public certificates against pebble
	@$(INSTALL) system pebble
	cargo test $(CARGO_FLAGS) --test integration tls::acme -- --ignored

test-mailbox: $(if $(MERIDIAN_BIN),,build) ## follow the mailbox guide against a Dovecot that takes only OAuth; MAILBOX="-k google"
	@$(INSTALL) mailbox
	PATH="$(abspath $(or $(MERIDIAN_BIN),$(BIN))):$$PATH" $(TARGET)/tools/mailbox/bin/python -B -m unittest discover -v -s tests/mailbox $(MAILBOX)

test-bot-model: setup ## let a real language model answer turns; MODEL=FILE.gguf (needs llama-server) or MODEL=http://127.0.0.1:8080/v1
	MODEL="$(if $(findstring ://,$(MODEL)),$(MODEL),$(abspath $(MODEL)))" cargo test $(CARGO_FLAGS) --test integration bot_calls::model -- --ignored --nocapture

test-bench-bots: build ## check that the benchmark of a dead bot runs, with development binaries
	cargo test --locked --workspace --test smoke -- --ignored

test-openapi: build ## send a node requests that its OpenAPI schema allows; OPENAPI="--examples 500 --seed 2 --only StartChat"
	@MERIDIAN_BIN=$(BIN) bash tests/openapi/run.sh $(OPENAPI)

test-flood: setup ## attack real nodes beside an honest chat, and check memory and disk; FLOOD_SECONDS=300
	cargo test $(CARGO_FLAGS) --test integration hostile::flood:: -- --ignored --nocapture

test-books: setup ## play 3,000 chats with transfers, bots and a killed leader, and compare the reports with the test's own books
	cargo test $(CARGO_FLAGS) --test integration books:: -- --ignored

test-plan: $(if $(MERIDIAN_BIN),,build) ## compare `meridian plan` with a real smaller team; about 13 minutes; SEEDS="1 2 3" HOURS=12; PLAN_ONLY=1 reuses the last plays
	PATH="$(abspath $(or $(MERIDIAN_BIN),$(BIN))):$$PATH" python3 -B tests/plan/truth.py $(TARGET)/plan \
	$(if $(SEEDS),--seeds $(SEEDS)) $(if $(HOURS),--hours $(HOURS)) $(if $(PLAN_ONLY),--plan-only)

test-telegram: ## check the Telegram stub against the schema that tests/telegram_schema.py names; SCHEMA=FILE
	@test -f "$(SCHEMA)" || { echo "give SCHEMA=FILE; tests/telegram_schema.py says which"; exit 2; }
	rm -f $(TARGET)/telegram.jsonl
	TELEGRAM_RECORD=$(TARGET)/telegram.jsonl CHANNEL_SENDERS=50 $(MAKE) test-pages PAGES=channels.test.js
	python3 tests/telegram_schema.py "$(SCHEMA)" $(TARGET)/telegram.jsonl

test-call-records: setup ## compare reports of real calls with tests/call_records.py, which names the file; CALLS=FILE
	CALLS=$(abspath $(CALLS)) cargo test $(CARGO_FLAGS) --lib report::tests::call_records -- --ignored --nocapture

test-whatsapp: ## check the WhatsApp stub against Meta's schema, which tests/whatsapp_schema.py names; SCHEMA=FILE
	@test -f "$(SCHEMA)" || { echo "give SCHEMA=FILE; tests/whatsapp_schema.py says which"; exit 2; }
	@$(INSTALL) system clients
	rm -f $(TARGET)/whatsapp.jsonl
	WHATSAPP_RECORD=$(TARGET)/whatsapp.jsonl CHANNEL_SENDERS=50 $(MAKE) test-pages PAGES=channels.test.js
	$(TARGET)/tools/clients/python/bin/python tests/whatsapp_schema.py "$(SCHEMA)" $(TARGET)/whatsapp.jsonl

test-answers: setup ## measure the answer bot on banking77's train.csv and test.csv; BANKING77=DIRECTORY
	BANKING77=$(abspath $(BANKING77)) cargo test $(CARGO_FLAGS) --lib answers::banking77_tests -- --ignored --nocapture

test-emails: setup ## measure the email parser; EMAILS=DIRECTORY of mikel/mail, REPORTS=DIRECTORY maildir/bsd of sisimai/set-of-emails
	EMAILS=$(abspath $(EMAILS)) REPORTS=$(abspath $(REPORTS)) cargo test $(CARGO_FLAGS) --lib incoming::tests::collections -- --ignored --nocapture --test-threads=1

test-languages: setup ## measure language detection on the files that node/language/tests/sentences.rs names; SENTENCES=DIRECTORY
	SENTENCES=$(abspath $(SENTENCES)) cargo test $(CARGO_FLAGS) --test sentences -- --ignored --nocapture

##@ Releases

# To use prebuilt binaries: make test-deploy MERIDIAN_BIN=DIRECTORY
SHIPPED = $(if $(MERIDIAN_BIN),,release)

SAMPLE = tests/samples/$(shell sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)

freeze: setup ## store the data and the protos of this version in tests/samples; once for each release
	@test ! -e $(SAMPLE) || { echo "$(SAMPLE) is frozen; set the next version in Cargo.toml"; exit 2; }
	@$(INSTALL) pages
	NEW_SAMPLE=$(abspath $(SAMPLE)) cargo test $(CARGO_FLAGS) --test integration files::samples
	$(BUF) build --exclude-source-info --output ../$(SAMPLE)/protos.binpb

release: setup ## build the release binaries
	@$(INSTALL) clang
	$(RELEASE) -p meridian-node -p meridian-cli --features jemalloc

next-release: setup ## build release binaries with other rules, in target/next/release
	bash tests/upgrade/build.sh release $(RELEASE) -p meridian-node -p meridian-cli --features jemalloc

deb: $(SHIPPED) ## build the Debian package
	@$(INSTALL) python
	@bash deploy/deb/build.sh

image: $(SHIPPED) ## build the container image with docker, podman or buildah
	@$(INSTALL) python
	@bash deploy/container/build.sh

dist: $(SHIPPED) ## build a release in target/dist: archive, package, image, chart, bill of materials and checksums
	@$(INSTALL) python
	@command -v docker >/dev/null || $(INSTALL) podman
	@bash deploy/dist.sh

test-dist: dist ## check the files of `make dist`, and run their programs
	@$(INSTALL) podman cyclonedx
	@bash tests/deploy/dist.sh

test-kubernetes: ## install and upgrade the chart on a real API server; needs a conda client
	@$(INSTALL) kubernetes
	@bash tests/deploy/kubernetes.sh

test-deploy: $(SHIPPED) ## test the quick start and runbooks on clean machines, and the Compose cluster; needs root; DEPLOY=single MERIDIAN_NEXT_BIN=DIRECTORY
	@bash tests/deploy/run.sh $(DEPLOY)

##@ Long proofs and benchmarks

# The simulator uses simulated disks, so it does not need RocksDB.
SIMULATION = $(RELEASE) -p meridian-sim --bin sim

sim-mutants: setup ## check that the simulator catches each deliberate bug; RUNS=1000 at most per bug
	$(SIMULATION)
	$(TARGET)/release/sim --seed 1 --mutants $(or $(RUNS),1000)

chaos: measured ## run 500 rounds of faults on real nodes in network namespaces; about an hour; CHAOS="--rounds 20 --trace"
	$(TARGET)/release/chaos --out $(TARGET)/chaos $(CHAOS)

bench: bench-build ## benchmark against etcd, RabbitMQ and PostgreSQL; over an hour; BENCH="--only cost --before NODE" PROFILE=trial
	$(BENCH_BIN)/bench --out target/bench $(BENCH)

bench-quick: bench-build ## run each benchmark briefly, as a smoke test
	$(BENCH_BIN)/bench --out target/bench --quick $(BENCH)

bench-routing: setup ## compare the default policy with round robin on simulated visitors, and update docs/internals/routing-quality.md
	bash tests/scripts/routing-quality.sh $(CARGO_FLAGS)

bench-history: ## time search and reports over a year of chats; HISTORY_CHATS=1000000
	cargo bench -p meridian-report-store --bench history

ifeq ($(PROFILE),trial)
BENCH_BIN = $(BIN)
bench-build: setup
	cargo build --locked --profile trial -p meridian-node -p meridian-cli -p meridian-bench --features jemalloc
	@$(INSTALL) benchmarks
else
BENCH_BIN = $(TARGET)/release
bench-build: measured
	@$(INSTALL) benchmarks
endif

# The test tools get a build of their own, so that their features stay out of the measured node.
measured: release
	@$(INSTALL) system
	$(RELEASE) -p meridian-bench -p meridian-chaos -p meridian-sim --bin bench --bin chaos --bin sun

million: setup ## check the routing invariants after each of a million random commands; about 30 minutes
	PROPTEST_CASES=5000 cargo test --locked --profile ci --workspace --test random

fuzz: setup ## run coverage-guided fuzzing on the parsers and decoders, one target per core; FUZZ="apply raft", SECONDS=60 each
	@$(INSTALL) fuzz
	@bash tests/scripts/fuzz.sh $(or $(SECONDS),60) $(FUZZ)
