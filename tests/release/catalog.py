"""Lists the tests of `make test-release`. A new test needs one entry here, and nothing else."""

from fixtures import (
    BROWSER,
    BUILD_TOOLS,
    CLEAN_MACHINES,
    DEBIAN,
    DEV_PROGRAMS,
    FAST_PROGRAMS,
    FIRST_RELEASE,
    LAST_RELEASE,
    NAMESPACES,
    NEXT_PROGRAMS,
    ROOT_USER,
    SHIPPED_PROGRAMS,
    X86_64,
    Experiment,
    Gate,
    need,
    need_tools,
    use_build,
    use_release,
    use_rust_tests,
)

ISOLATED_PYTHON = "unshare --map-root-user --net python3"
WITH_CLIENT = 'rm -rf "$TARGET/helpdesk" && bash tests/scripts/python-client.sh "$TARGET/helpdesk"'
# These are the Makefile's flags, so each profile is built only once.
DEV = "--locked --features test-util"
FAST = f"{DEV} --profile fast --features jemalloc"
DEV_TEST = f"cargo test {DEV}"
FAST_TEST = f"cargo test {FAST}"
INTEGRATION_TEST = f"{DEV_TEST} --test integration"
INTEGRATION_TESTS = use_rust_tests(INTEGRATION_TEST)
SLOW_TOOLS = need("cannot install the tools of the slow tests", "make setup-slow")

RUST_SUMMARY = r"^test result: ok\. [1-9]\d* passed"
BROWSER_SUMMARY = r"\b\d+ passed.*"
BENCH_GOALS = r"(not )?reached: .*"
JSON_REPORT = r"^\{.*"
PAUSES = r".*(: median|longest pause|none lost).*"


def list_tests(is_smallest=False):
    """Returns the tests in the order of a run. The smallest size only shows that each works."""

    def size(full, smallest):
        return smallest if is_smallest else full

    tests = [*list_gates(size), *list_integrations(size), *list_loads(size), *list_platforms(size)]

    # The name is the key of a test's result and log, so two tests would overwrite each other's.
    names = [test.name for test in tests]
    if repeated := {name for name in names if names.count(name) > 1}:
        raise ValueError(f"several tests are named {', '.join(sorted(repeated))}")
    return tests


def format_rust_test(name):
    return f"{INTEGRATION_TEST} {name} -- --ignored --nocapture"


def list_gates(size):
    """Returns the tests that each release must pass. Those with the cheapest build come first."""
    profile = size("PROFILE=fast", "PROFILE=dev")
    flags = size(FAST, DEV)
    simulator = use_build(f"make setup {profile}; cargo build {flags} --bin sim")
    leaks = f"cargo test {flags} --test leaks"
    turns = f"cargo test {flags} --test turns"

    return [
        Gate(
            "advisories",
            "no crate has a known vulnerability",
            "bash tests/scripts/deny.sh",
            (
                need(
                    "no advisory database; ADVISORY_DB names a local clone",
                    "bash tests/scripts/deny.sh --find-database",
                ),
            ),
            subject="the dependencies",
            figures=r"^(deny:|advisories|bans) .*",
        ),
        Gate(
            "chart",
            "the chart installs and upgrades on a real API server",
            "bash tests/release/deploy/kubernetes.sh",
            (need_tools("kubernetes"),),
            subject="the chart",
            figures=r"^kubernetes: .*",
        ),
        Gate(
            "openapi",
            "a node accepts the requests that its schema allows",
            "bash tests/release/openapi/run.sh " + size("--seed $RANDOM", "--only StartChat"),
            (need_tools("schemathesis"), DEV_PROGRAMS),
            subject="the API or its validation",
            figures=r"^ *\d+ .*",
        ),
        Gate(
            "alerts",
            "no signal stays green during an outage, and a real Prometheus pages",
            f'{ISOLATED_PYTHON} tests/release/health/alerts.py "$MERIDIAN_BIN" '
            '"$TOOLS/prometheus/usr/bin/prometheus" "$TARGET/alerts"' + size("", " --only upgrade"),
            (need_tools("prometheus"), NAMESPACES, DEV_PROGRAMS),
            subject="health signals or alerts",
        ),
        Gate(
            "helpdesk",
            "a real Request Tracker and the cluster agree on every ticket, through faults",
            f"{WITH_CLIENT} tests/release/helpdesk/run.py"
            + size("", " --imported 30 --played 30 --quiet 5"),
            (DEBIAN, need_tools("clients request_tracker"), DEV_PROGRAMS),
            subject="tickets or the example backend",
        ),
        Gate(
            "flood",
            "an honest chat goes on during all attacks, in bounded memory and disk",
            f"FLOOD_SECONDS={size(300, 90)} " + format_rust_test("flood::manual_"),
            (INTEGRATION_TESTS,),
            subject="limits or admission",
            figures=r"(\d+ honest exchanges|^attackers:|^peak growth).*",
        ),
        Gate(
            "strangers",
            "the staff and the probes are served while strangers fill the default limits",
            format_rust_test("strangers::manual_"),
            (INTEGRATION_TESTS,),
            subject="the limits on connections and calls",
            figures=r"^(visitors hold|strangers sent).*",
        ),
        Gate(
            "variants",
            "the Rust tests pass that CI leaves out",
            "make test-variants",
            (SLOW_TOOLS, use_build("make build-tests")),
            subject="a feature that has such tests",
            figures=r"^ *Summary .*",
        ),
        Gate(
            "page-variants",
            "the browser tests pass that CI leaves out",
            "npm test -- --grep @gate" + size("", " --shard 1/20"),
            (SLOW_TOOLS, DEV_PROGRAMS),
            subject="a page",
            figures=BROWSER_SUMMARY,
        ),
        Gate(
            "long-pages",
            "the pages serve a team through whole days, and fit every screen",
            "npm test -- tests/pages/long/" + size("", "office-day"),
            (need_tools("system headless_shell fonts"), DEV_PROGRAMS, BROWSER),
            subject="the pages' layout or the desk's work",
            figures=BROWSER_SUMMARY,
        ),
        Gate(
            "upgrade",
            "a chat goes on during upgrades to other rules, and back",
            f"ROUNDS={size(5, 1)} npm run test:upgrade",
            (NAMESPACES, DEV_PROGRAMS, NEXT_PROGRAMS, BROWSER),
            subject="upgrades or the pages' reconnection",
            figures=PAUSES,
        ),
        Gate(
            "last-release",
            "three nodes of the last release move to this build, while its pages and clients work",
            "npm run test:last-release",
            (need_tools("system clients"), NAMESPACES, DEV_PROGRAMS, LAST_RELEASE, BROWSER),
            subject="upgrades, stored formats or the API",
            figures=r"(?<=^== ).*",
        ),
        Gate(
            "failover",
            "messages flow again in time after the loss of a region",
            size("ROUNDS=10 FAULTS=", "ROUNDS=1 FAULTS=killed") + " npm run test:failover",
            (NAMESPACES, size(FAST_PROGRAMS, DEV_PROGRAMS), BROWSER),
            subject="elections or the pages' failover",
            figures=PAUSES,
        ),
        Gate(
            "overload",
            "busy nodes come back from a restart, a stall and a burst, and nobody loses a chat",
            size("ROUNDS=1 SCENARIOS=", "CONVERSATIONS=60 SCENARIOS=restart")
            + " npm run test:overload",
            (ROOT_USER, size(FAST_PROGRAMS, DEV_PROGRAMS), BROWSER),
            subject="admission or the pages' retries",
            figures=r"(?<=^== ).*",
        ),
        Gate(
            "stall",
            "real pages return to their streams after a stall, and still leave a failed node",
            "npm run test:stall",
            (DEV_PROGRAMS, BROWSER),
            subject="the pages' streams",
            figures=r"(?<=^== ).*",
        ),
        Gate(
            "chaos",
            "real nodes survive faults",
            f'make chaos {profile} CHAOS="--rounds {size(50, 1)}"',
            (
                need_tools("system"),
                NAMESPACES,
                use_build(f"make build {profile}; cargo build {flags} --bin chaos"),
            ),
            subject="Raft, storage or the network between nodes",
            figures=JSON_REPORT,
        ),
        Gate(
            "sim",
            "simulated clusters survive faults",
            f'make sim {profile} SIM="--seeds {size(500, 2)}"',
            (simulator,),
            subject="the core, the engine or Raft",
            figures=JSON_REPORT,
        ),
        Gate(
            "sim-tickets",
            "simulated clusters agree with a helpdesk on its tickets, through faults",
            f'make sim {profile} SIM="--tickets --seeds {size(80, 1)}"',
            (simulator,),
            subject="tickets or the history",
            figures=JSON_REPORT,
        ),
        Gate(
            "mutants",
            "the simulation catches each deliberate bug with CI's seeds",
            f'make sim {profile} SIM="--seed 1 --mutants {size("39", "10 --mutant Uncounted")}"',
            (simulator,),
            subject="the simulator, its checkers or CI's seeds",
            figures=r"^\w+: caught by [^:\n]*",
        ),
        Gate(
            "leaks",
            "2,000 random sequences of staff, visitors and email leak no secret",
            # A process has one simulated clock, so two share the sequences. With more threads, the
            # test runner spins on that clock.
            f"""
                export LEAK_SEEDS={size(1000, 16)}
                LEAK_SEED=$SRANDOM {leaks} sequences -- --include-ignored --test-threads=1 &
                LEAK_SEED=$SRANDOM {leaks} -- --include-ignored --test-threads=1
                wait $!
            """,
            (use_rust_tests(leaks),),
            subject="access rules, or what a call or an email shows",
            figures=RUST_SUMMARY,
        ),
        Gate(
            "judge",
            "the customers of random teams meet no new kind of routing fault",
            size(
                "make judge SEEDS=0..500 && make judge SEEDS=1..41 REGULATED=1 && "
                "make judge SEEDS=1..41 EXTRA_SHIFTS=1 && "
                f"TICKET_SEEDS=0..500 {turns} tickets -- --ignored",
                "make judge SEEDS=1..13 PROFILE=dev",
            ),
            (use_rust_tests(turns),),
            subject="a routing rule",
            figures=r"^(The seeds|The 95th|\| \d \|).*",
        ),
        Gate(
            "dist",
            "the files of a release are complete, and their programs run",
            "make dist; bash tests/release/deploy/dist.sh",
            (DEBIAN, need_tools("podman cyclonedx"), use_build("make release")),
            subject="the packaging or the dependencies",
            figures=r"^dist: .*",
        ),
        Gate(
            "deploy",
            "the quick start and the runbooks work on clean machines",
            "bash tests/release/deploy/run.sh" + size("", " single"),
            CLEAN_MACHINES,
            subject="`meridian deploy`, the packaging or a runbook",
            figures=r"^test-deploy: .*",
        ),
        Gate(
            "soak",
            "memory, descriptors and tasks stay level through 60 days, and nothing is lost",
            f'{ISOLATED_PYTHON} tests/release/soak/run.py "$MERIDIAN_BIN" "$TARGET/soak"'
            + size("", " --minutes 4 --visits 14"),
            (need_tools("system"), NAMESPACES, size(SHIPPED_PROGRAMS, DEV_PROGRAMS)),
            subject="retention, backups, or what a node keeps in memory",
            figures=r"^(?!day \d|.* warnings: |.* retries of ).+",
        ),
    ]


def list_integrations(size):
    """Returns the experiments with other people's programs and data."""
    return [
        Experiment(
            "workflows",
            "the forge's workflows pass their linter",
            '"$TOOLS/actionlint/bin/actionlint" .github/workflows/*.yml',
            (need_tools("actionlint"),),
            subject="the workflows",
        ),
        Experiment(
            "mailbox",
            "the mailbox guide works with a Dovecot that takes only OAuth",
            'PATH="$MERIDIAN_BIN:$PATH" "$TOOLS/mailbox/bin/python" '
            "-m unittest discover -v -s tests/release/mailbox",
            (need_tools("mailbox"), DEV_PROGRAMS),
            subject="email",
            figures=r"^Ran \d+ tests",
        ),
        Experiment(
            "postfix",
            "hostile email makes the guide's Postfix send no email, and a customer's arrives",
            'unshare --net python3 tests/release/mailbox/postfix.py "$MERIDIAN_BIN" '
            f"--count {size(200, 20)}",
            (ROOT_USER, DEBIAN, need_tools("postfix"), NAMESPACES, DEV_PROGRAMS),
            subject="email",
        ),
        Experiment(
            "apertium",
            "two people talk through a real translator",
            "npm run test:apertium",
            (need_tools("apertium"), DEV_PROGRAMS, BROWSER),
            subject="translation",
            figures=BROWSER_SUMMARY,
        ),
        Experiment(
            "meaning",
            "English examples route questions in five other languages, with a real model",
            'python3 tests/release/meaning/measure.py "$MERIDIAN_BIN" "$TOOLS"',
            (need_tools("embeddings"), DEV_PROGRAMS),
            subject="topics",
        ),
        Experiment(
            "frameworks",
            "the widget works with real Turbo, React Router and Bootstrap",
            "npm run test:frameworks",
            (need_tools("frameworks"), DEV_PROGRAMS, BROWSER),
            subject="the widget's loader",
            figures=BROWSER_SUMMARY,
        ),
        Experiment(
            "webkit",
            "the main path works in Safari's engine, also with the node on another domain",
            "npm run test:webkit",
            (need_tools("webkit"), NAMESPACES, DEV_PROGRAMS, BROWSER),
            subject="the browser features in use",
            figures=BROWSER_SUMMARY,
        ),
        Experiment(
            "acme",
            "nodes obtain and renew certificates from a real CA",
            format_rust_test("tls::acme::manual_"),
            (need_tools("pebble"), DEV_PROGRAMS, INTEGRATION_TESTS),
            subject="the ACME client",
            figures=RUST_SUMMARY,
        ),
        Experiment(
            "backup-s3",
            "a real S3 server brings back a destroyed cluster",
            "bash tests/scripts/with-s3.sh " + format_rust_test("disaster::manual_"),
            (need_tools("seaweedfs"), INTEGRATION_TESTS),
            subject="backups",
            figures=RUST_SUMMARY,
        ),
    ]


def list_loads(size):
    """Returns the experiments that measure the product, or search it for bugs."""
    timed_programs = size(FAST_PROGRAMS, DEV_PROGRAMS)
    old_build = f"fast {DEV} --profile fast --bin meridian-node"
    build_bench = f"cargo build {size(FAST, DEV)} --workspace --bin bench --bin meridian-node"
    bench = use_build(build_bench)
    run_bench = f'"$TARGET/{size("fast", "debug")}/bench" --out "$TARGET/bench"'

    return [
        Experiment(
            "slow-snapshot",
            "a new node's snapshot over the slowest link causes no election",
            f'{ISOLATED_PYTHON} tests/release/health/snapshot.py "$MERIDIAN_BIN" '
            '"$TARGET/slow-snapshot"',
            (NAMESPACES, DEV_PROGRAMS),
            subject="snapshots or Raft's timers",
        ),
        Experiment(
            "idle",
            "an idle cluster sends at most a quarter more bytes than in the last release",
            f'{ISOLATED_PYTHON} tests/release/health/idle.py "$MERIDIAN_OLD_BIN" "$MERIDIAN_BIN" '
            f'"$TARGET/idle" --seconds {size(120, 60)}',
            (NAMESPACES, DEV_PROGRAMS, LAST_RELEASE),
            subject="periodic work",
        ),
        Experiment(
            "write-flood",
            "the overload benchmark causes no election",
            f"{run_bench} --only overload --flood-only {size('--rounds 1', '--quick')}",
            (bench,),
            subject="admission",
            figures=BENCH_GOALS,
        ),
        Experiment(
            "cost",
            "a message and a chat take at most a quarter more CPU time than in the last release",
            # CI only type-checks the benchmarks, so their unit tests run here.
            f"{DEV_TEST} --workspace --bin bench; "
            f'{run_bench} --only cost --before "$MERIDIAN_OLD_BIN/meridian-node" '
            + size("--seconds 20", "--quick --seconds 10"),
            (bench, use_release("LAST_RELEASE", size(old_build, ""))),
            subject="the path of a write",
            figures=BENCH_GOALS,
        ),
        Experiment(
            "plan",
            "a plan delays no chat, has honest ranges, and predicts a real smaller team",
            f"{DEV_TEST} --lib truth_tests::manual_ -- --ignored; "
            'python3 tests/release/plan/latency.py "$MERIDIAN_BIN" "$TARGET/plan/latency"; '
            f'{ISOLATED_PYTHON} tests/release/plan/truth.py "$MERIDIAN_BIN" "$TARGET/plan"'
            + size("", " --seeds 1 --hours 1"),
            (NAMESPACES, timed_programs, use_rust_tests(f"{DEV_TEST} --lib")),
            subject="the planner",
            figures=r"^(\w+ a plan:|the plan took|median error:) .*",
        ),
        Experiment(
            "staffing",
            "proposed shifts gain in 20 simulated organisations, in unseen weeks",
            size(f"{FAST_TEST} --bench staffing", f"{DEV_TEST} --bench staffing -- 1 0 25"),
            (use_rust_tests(f"{size(FAST_TEST, DEV_TEST)} --bench staffing"),),
            subject="the planner",
            figures=r"^\| .*",
        ),
        Experiment(
            "fuzz",
            "no input makes a parser or a decoder panic",
            "bash tests/scripts/fuzz.sh " + size("60", "1 apply"),
            (BUILD_TOOLS, need_tools("fuzz")),
            subject="a parser or a decoder",
            figures=r".* ok, \d+ inputs",
        ),
    ]


def list_platforms(size):
    """Returns the experiments on other systems, and from other releases."""
    return [
        Experiment(
            "macos",
            "both programs pass the type check for macOS",
            "bash tests/release/platforms/check-macos.sh",
            (BUILD_TOOLS, need_tools("rust_src")),
            subject="dependencies or system calls",
            figures=r"Finished .*",
        ),
        Experiment(
            "arm",
            "an emulated ARM node joins two x86-64 nodes by a snapshot, and keeps their state hash",
            "bash tests/release/platforms/build-arm.sh; "
            f"{ISOLATED_PYTHON} tests/release/platforms/mixed_cluster.py --chats {size(200, 20)} "
            '"$MERIDIAN_BIN" "$TARGET/arm/cluster" -- qemu-aarch64 -L /usr/aarch64-linux-gnu '
            '"$TARGET/arm/aarch64-unknown-linux-gnu/debug/meridian-node"',
            (X86_64, DEV_PROGRAMS, need_tools("arm rust_src"), NAMESPACES),
            subject="dependencies or stored formats",
            figures=r"^(\d+ chats,|equal state hashes) .*",
        ),
        Experiment(
            "debian-13",
            "an ordinary user follows the README on a bare Debian 13",
            "bash tests/release/platforms/debian.sh" + size("", ' "$MERIDIAN_BIN"'),
            (
                ROOT_USER,
                DEBIAN,
                need(
                    "it clones the last commit, so commit first",
                    '[ -z "$(git status --porcelain -- ":!*.md")" ]',
                ),
                need_tools("debootstrap"),
                size(BUILD_TOOLS, DEV_PROGRAMS),
            ),
            subject="the set-up",
            figures=r"(?<=^total for ).*",
        ),
        Experiment(
            "kubernetes",
            "real pods recover by the runbook, and `helm upgrade` moves them during a chat",
            "bash tests/release/deploy/pods.sh",
            (
                ROOT_USER,
                DEBIAN,
                need("cannot run a kubelet", "bash tests/release/deploy/kubelet.sh --check"),
                need_tools("kubernetes kubelet podman"),
                DEV_PROGRAMS,
                LAST_RELEASE,
            ),
            subject="the chart, upgrades or recovery",
            figures=PAUSES,
        ),
        Experiment(
            "first-release",
            "three nodes of 0.1.0 move to this build, during a chat",
            'python3 tests/release/upgrade/from_release.py "$MERIDIAN_OLD_BIN" "$MERIDIAN_BIN"',
            (DEV_PROGRAMS, FIRST_RELEASE),
            subject="upgrades, the peer protocol or the storage",
        ),
        Experiment(
            "last-package",
            "three regions move from the last release's Debian package to this one, during a chat",
            "bash tests/release/deploy/run.sh last-release",
            (*CLEAN_MACHINES, LAST_RELEASE),
            subject="the package or upgrades",
            figures=PAUSES,
        ),
    ]
