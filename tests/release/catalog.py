"""Lists the tests of `make test-release`. A new test needs one entry here, and nothing else."""

from fixtures import (
    CLEAN_MACHINES,
    DEBIAN,
    DEV_PROGRAMS,
    FAST_PROGRAMS,
    FIRST_RELEASE,
    LAST_RELEASE,
    NAMESPACES,
    NEXT_PROGRAMS,
    PACKAGING,
    PRODUCT,
    ROOT_USER,
    SHIPPED_PROGRAMS,
    X86_64,
    ReleaseTest,
    need,
    need_tools,
    use_browser,
    use_crates,
    use_files,
    use_python,
    use_release,
    use_tests_of,
)

ISOLATED_PYTHON = "unshare --map-root-user --net python3"
WITH_CLIENT = 'rm -rf "$TARGET/helpdesk" && bash tests/scripts/python-client.sh "$TARGET/helpdesk"'
# These are the Makefile's flags, so each profile is built only once.
DEV = "--locked --features test-util"
FAST = f"{DEV} --profile fast"
DEV_TEST = f"cargo test {DEV}"
FAST_TEST = f"cargo test {FAST}"
DEV_SIM = f"cargo run {DEV} --bin sim --"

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
    return f"{DEV_TEST} --test integration {name} -- --ignored --nocapture"


def list_gates(size):
    """Returns the tests that each release must pass. Those with the cheapest build come first."""
    return [
        ReleaseTest(
            "advisories",
            "no crate has a known vulnerability",
            "bash tests/scripts/deny.sh",
            (
                need(
                    "no advisory database; ADVISORY_DB names a local clone",
                    "bash tests/scripts/deny.sh --find-database",
                ),
                use_files("Cargo.lock", "deny.toml", "tests/scripts/deny.sh"),
            ),
            figures=r"^(deny:|advisories|bans) .*",
            # New advisories appear without any change here.
            valid_days=1,
        ),
        ReleaseTest(
            "chart",
            "the chart installs and upgrades on a real API server",
            "bash tests/release/deploy/kubernetes.sh",
            (
                need_tools("kubernetes"),
                use_files("deploy/helm", "tests/release/deploy/kubernetes.sh"),
                use_files("tests/release/deploy/control-plane.sh"),
            ),
            figures=r"^kubernetes: .*",
        ),
        ReleaseTest(
            "openapi",
            "a node accepts the requests that its schema allows",
            "bash tests/release/openapi/run.sh " + size("--seed $RANDOM", "--only StartChat"),
            (
                need_tools("schemathesis"),
                DEV_PROGRAMS,
                use_python("openapi"),
                use_files("deploy/examples/config.yaml"),
            ),
            figures=r"^ *\d+ .*",
            minutes_max=180,
        ),
        ReleaseTest(
            "alerts",
            "no signal stays green during an outage, and a real Prometheus pages",
            f'{ISOLATED_PYTHON} tests/release/health/alerts.py "$MERIDIAN_BIN" '
            '"$TOOLS/prometheus/usr/bin/prometheus" "$TARGET/alerts"' + size("", " --only upgrade"),
            (
                need_tools("prometheus"),
                NAMESPACES,
                DEV_PROGRAMS,
                use_python("health/alerts.py"),
                use_files("deploy/observe", "tests/chaos/src/slow_fsync.c"),
            ),
        ),
        ReleaseTest(
            "helpdesk",
            "a real Request Tracker and the cluster agree on every ticket, through faults",
            f"{WITH_CLIENT} tests/release/helpdesk/run.py"
            + size("", " --imported 30 --played 30 --quiet 5"),
            (
                DEBIAN,
                need_tools("clients request_tracker"),
                DEV_PROGRAMS,
                use_python("helpdesk"),
                use_files("cli/python", "tests/scripts/python-client.sh"),
            ),
        ),
        ReleaseTest(
            "old-backend",
            "the tickets of the example backend of 0.3.0 change owner only at the end of a shift",
            f"{WITH_CLIENT} cli/python/tests/helpdesk_0_3.py"
            + size(" --agents 50 --silence 600 --outage 120", ""),
            (
                need_tools("clients"),
                DEV_PROGRAMS,
                use_python(),
                use_files("cli/python", "tests/scripts/python-client.sh"),
            ),
            figures=r"^(.* changed owner|streams opened: .*|report: .*)",
        ),
        ReleaseTest(
            "flood",
            "an honest chat goes on during all attacks, in bounded memory and disk",
            f"FLOOD_SECONDS={size(300, 90)} " + format_rust_test("flood::manual_"),
            (PRODUCT, use_tests_of("meridian-node")),
            figures=r"(\d+ honest exchanges|^attackers:|^peak growth).*",
        ),
        ReleaseTest(
            "strangers",
            "the staff and the probes are served while strangers fill the default limits",
            format_rust_test("strangers::manual_"),
            (PRODUCT, use_tests_of("meridian-node")),
            figures=r"^(visitors hold|strangers sent).*",
        ),
        ReleaseTest(
            "long-pages",
            "the pages serve a team through whole days, and fit every screen",
            "npm test -- tests/pages/long/" + size("", "office-day"),
            (
                need_tools("system headless_shell fonts"),
                DEV_PROGRAMS,
                use_browser("long"),
                use_files("deploy/examples/team.yaml"),
            ),
            figures=BROWSER_SUMMARY,
        ),
        ReleaseTest(
            "upgrade",
            "a chat goes on during upgrades to other rules, and back",
            f"ROUNDS={size(5, 1)} npm run test:upgrade",
            (NAMESPACES, DEV_PROGRAMS, NEXT_PROGRAMS, use_browser("outage")),
            figures=PAUSES,
        ),
        ReleaseTest(
            "first-release",
            "three nodes of 0.1.0 move to this build, during a chat",
            'python3 tests/release/upgrade/from_release.py "$MERIDIAN_OLD_BIN" "$MERIDIAN_BIN"',
            (DEV_PROGRAMS, FIRST_RELEASE, use_python("upgrade/from_release.py", "upgrade/chat.py")),
        ),
        ReleaseTest(
            "last-release",
            "three nodes of the last release move to this build, while its pages and clients work",
            "npm run test:last-release",
            (
                need_tools("system clients"),
                NAMESPACES,
                DEV_PROGRAMS,
                LAST_RELEASE,
                use_browser("outage"),
                use_files("tests/scripts/python-client.sh"),
            ),
            figures=r"(?<=^== ).*",
        ),
        ReleaseTest(
            "failover",
            "messages flow again in time after the loss of a region",
            size("ROUNDS=10 FAULTS=", "ROUNDS=1 FAULTS=killed") + " npm run test:failover",
            (NAMESPACES, size(FAST_PROGRAMS, DEV_PROGRAMS), use_browser("outage")),
            figures=PAUSES,
        ),
        ReleaseTest(
            "overload",
            "busy nodes come back from a restart, a stall and a burst, and nobody loses a chat",
            size("ROUNDS=1 SCENARIOS=", "CONVERSATIONS=60 SCENARIOS=restart")
            + " npm run test:overload",
            (ROOT_USER, size(FAST_PROGRAMS, DEV_PROGRAMS), use_browser("overload")),
            figures=r"(?<=^== ).*",
        ),
        ReleaseTest(
            "stall",
            "real pages return to their streams after a stall, and still leave a failed node",
            "npm run test:stall",
            (DEV_PROGRAMS, use_browser("overload/stall.js", "outage/chat.js")),
            figures=r"(?<=^== ).*",
        ),
        ReleaseTest(
            "chaos",
            "real nodes survive faults",
            size(
                'make chaos CHAOS="--rounds 50"',
                f"make build; cargo run {DEV} --bin chaos -- --rounds 1",
            ),
            (need_tools("system"), NAMESPACES, PRODUCT, use_crates("meridian-chaos")),
            figures=JSON_REPORT,
            minutes_max=180,
        ),
        ReleaseTest(
            "sim",
            "simulated clusters survive faults",
            size('make sim SIM="--seeds 1000"', f"{DEV_SIM} --seeds 2"),
            (use_crates("meridian-sim"),),
            figures=JSON_REPORT,
        ),
        ReleaseTest(
            "sim-tickets",
            "simulated clusters agree with a helpdesk on its tickets, through faults",
            size('make sim SIM="--tickets --seeds 200"', f"{DEV_SIM} --tickets --seed 1"),
            (use_crates("meridian-sim"),),
            figures=JSON_REPORT,
        ),
        ReleaseTest(
            "mutants",
            "the simulation catches each deliberate bug",
            size(
                'make sim SIM="--seed 1 --mutants 1000"',
                f"{DEV_SIM} --seed 1 --mutants 10 --mutant Uncounted",
            ),
            (use_crates("meridian-sim"),),
            figures=r"^\w+: caught by [^:\n]*",
        ),
        ReleaseTest(
            "leaks",
            "2,000 random sequences of staff, visitors and email leak no secret",
            size(f"LEAK_SEEDS=2000 {FAST_TEST}", f"LEAK_SEEDS=16 {DEV_TEST}")
            # With more threads, the test runner spins on the simulator's clock.
            + " --test leaks -- --include-ignored --test-threads=1",
            (use_tests_of("meridian-sim"),),
            figures=RUST_SUMMARY,
        ),
        ReleaseTest(
            "judge",
            "the customers of random teams meet no new kind of routing fault",
            size(
                "make judge SEEDS=0..1000 && make judge SEEDS=1..41 REGULATED=1 && "
                "make judge SEEDS=1..41 EXTRA_SHIFTS=1 && "
                f"TICKET_SEEDS=0..500 cargo test {FAST} --test turns tickets -- --ignored",
                "make judge SEEDS=1..13 PROFILE=dev",
            ),
            (use_tests_of("meridian-core"),),
            figures=r"^(The seeds|The 95th|\| \d \|).*",
        ),
        ReleaseTest(
            "dist",
            "the files of a release are complete, and their programs run",
            "make dist; bash tests/release/deploy/dist.sh",
            (DEBIAN, need_tools("podman cyclonedx"), PRODUCT, PACKAGING),
            figures=r"^dist: .*",
        ),
        ReleaseTest(
            "deploy",
            "the quick start and the runbooks work on clean machines",
            "bash tests/release/deploy/run.sh" + size("", " single"),
            (
                *CLEAN_MACHINES,
                use_files("docs/operate/deployment.md", "docs/operate/manual-install.md"),
                use_files("compose.yaml"),
                use_browser("outage/compose.js"),
            ),
            figures=r"^test-deploy: .*",
            minutes_max=180,
        ),
        ReleaseTest(
            "soak",
            "memory, descriptors and tasks stay level through 60 days, and nothing is lost",
            f'{ISOLATED_PYTHON} tests/release/soak/run.py "$MERIDIAN_BIN" "$TARGET/soak"'
            + size("", " --minutes 4 --visits 14"),
            (
                need_tools("system"),
                NAMESPACES,
                size(SHIPPED_PROGRAMS, DEV_PROGRAMS),
                use_python("soak"),
                use_files("tests/pages/harness/mail_server.py"),
            ),
            figures=r"^(?!day \d|.* warnings: |.* retries of ).+",
            minutes_max=180,
        ),
    ]


def list_integrations(size):
    """Returns the experiments with other people's programs and data."""
    return [
        ReleaseTest(
            "workflows",
            "the forge's workflows pass their linter",
            '"$TOOLS/actionlint/bin/actionlint" .github/workflows/*.yml',
            (need_tools("actionlint"), use_files(".github")),
            subject="the workflows",
        ),
        ReleaseTest(
            "mailbox",
            "the mailbox guide works with a Dovecot that takes only OAuth",
            'PATH="$MERIDIAN_BIN:$PATH" "$TOOLS/mailbox/bin/python" '
            "-m unittest discover -v -s tests/release/mailbox",
            (
                need_tools("mailbox"),
                DEV_PROGRAMS,
                use_python("mailbox"),
                use_files("docs/guides/mailbox.md", "deploy/examples/mailbox"),
            ),
            subject="email",
            figures=r"^Ran \d+ tests",
        ),
        ReleaseTest(
            "postfix",
            "hostile email makes the guide's Postfix send no email, and a customer's arrives",
            'unshare --net python3 tests/release/mailbox/postfix.py "$MERIDIAN_BIN" '
            f"--count {size(200, 20)}",
            (
                ROOT_USER,
                DEBIAN,
                need_tools("postfix"),
                NAMESPACES,
                DEV_PROGRAMS,
                use_python("mailbox/postfix.py"),
                use_files("docs/guides/email.md"),
            ),
            subject="email",
        ),
        ReleaseTest(
            "apertium",
            "two people talk through a real translator",
            "npm run test:apertium",
            (need_tools("apertium"), DEV_PROGRAMS, use_browser("apertium")),
            subject="translation",
            figures=BROWSER_SUMMARY,
        ),
        ReleaseTest(
            "meaning",
            "English examples route questions in five other languages, with a real model",
            'python3 tests/release/meaning/measure.py "$MERIDIAN_BIN" "$TOOLS"',
            (need_tools("embeddings"), DEV_PROGRAMS, use_python("meaning")),
            subject="topics",
        ),
        ReleaseTest(
            "frameworks",
            "the widget works with real Turbo, React Router and Bootstrap",
            "npm run test:frameworks",
            (
                need_tools("frameworks"),
                DEV_PROGRAMS,
                use_browser("frameworks"),
                use_files("docs/guides/widget.md"),
            ),
            subject="the widget's loader",
            figures=BROWSER_SUMMARY,
        ),
        ReleaseTest(
            "webkit",
            "the main path works in Safari's engine, also with the node on another domain",
            "npm run test:webkit",
            (need_tools("webkit"), NAMESPACES, DEV_PROGRAMS, use_browser("webkit")),
            subject="the browser features in use",
            figures=BROWSER_SUMMARY,
        ),
        ReleaseTest(
            "acme",
            "nodes obtain and renew certificates from a real CA",
            format_rust_test("tls::acme::manual_"),
            (need_tools("pebble"), DEV_PROGRAMS, use_tests_of("meridian-cli")),
            subject="the ACME client",
            figures=RUST_SUMMARY,
        ),
        ReleaseTest(
            "backup-s3",
            "a real S3 server brings back a destroyed cluster",
            "bash tests/scripts/with-s3.sh " + format_rust_test("disaster::manual_"),
            (
                need_tools("seaweedfs"),
                PRODUCT,
                use_tests_of("meridian-node"),
                use_files("tests/scripts/with-s3.sh"),
            ),
            subject="backups",
            figures=RUST_SUMMARY,
        ),
    ]


def list_loads(size):
    """Returns the experiments that measure the product, or search it for bugs."""
    timed_programs = size(FAST_PROGRAMS, DEV_PROGRAMS)
    old_build = f"fast {FAST} --bin meridian-node"
    build_bench = f"cargo build {size(FAST, DEV)} --workspace --bin bench --bin meridian-node"
    bench = use_crates("meridian-bench", *PRODUCT.crates, setup=build_bench)
    run_bench = f'"$TARGET/{size("fast", "debug")}/bench" --out "$TARGET/bench"'

    return [
        ReleaseTest(
            "slow-snapshot",
            "a new node's snapshot over the slowest link causes no election",
            f'{ISOLATED_PYTHON} tests/release/health/snapshot.py "$MERIDIAN_BIN" '
            '"$TARGET/slow-snapshot"',
            (NAMESPACES, DEV_PROGRAMS, use_python("health/snapshot.py")),
            subject="snapshots or Raft's timers",
        ),
        ReleaseTest(
            "idle",
            "an idle cluster sends at most a quarter more bytes than in the last release",
            f'{ISOLATED_PYTHON} tests/release/health/idle.py "$MERIDIAN_OLD_BIN" "$MERIDIAN_BIN" '
            f'"$TARGET/idle" --seconds {size(120, 60)}',
            (NAMESPACES, DEV_PROGRAMS, LAST_RELEASE, use_python("health/idle.py")),
            subject="periodic work",
        ),
        ReleaseTest(
            "write-flood",
            "the overload benchmark causes no election",
            f"{run_bench} --only overload --flood-only {size('--rounds 1', '--quick')}",
            (bench,),
            subject="admission",
            figures=BENCH_GOALS,
        ),
        ReleaseTest(
            "cost",
            "a message and a chat take at most a quarter more CPU time than in the last release",
            # CI only type-checks the benchmarks, so their unit tests run here.
            f"{DEV_TEST} --workspace --bin bench; "
            f'{run_bench} --only cost --before "$MERIDIAN_OLD_BIN/meridian-node" '
            + size("--seconds 20", "--quick --seconds 10"),
            (bench, use_release("LAST_RELEASE", size(old_build, ""))),
            subject="the path of a write",
            figures=BENCH_GOALS,
            minutes_max=180,
        ),
        ReleaseTest(
            "plan",
            "a plan delays no chat, has honest ranges, and predicts a real smaller team",
            f"{DEV_TEST} --lib truth_tests::manual_ -- --ignored; "
            'python3 tests/release/plan/latency.py "$MERIDIAN_BIN" "$TARGET/plan/latency"; '
            f'{ISOLATED_PYTHON} tests/release/plan/truth.py "$MERIDIAN_BIN" "$TARGET/plan"'
            + size("", " --seeds 1 --hours 1"),
            (NAMESPACES, timed_programs, use_tests_of("meridian-planning"), use_python("plan")),
            subject="the planner",
            figures=r"^(\w+ a plan:|the plan took|median error:) .*",
        ),
        ReleaseTest(
            "staffing",
            "proposed shifts gain in 20 simulated organisations, in unseen weeks",
            size(f"{FAST_TEST} --bench staffing", f"{DEV_TEST} --bench staffing -- 1 0 25"),
            (use_tests_of("meridian-planning"),),
            subject="the planner",
            figures=r"^\| .*",
            minutes_max=180,
        ),
        ReleaseTest(
            "fuzz",
            "no input makes a parser or a decoder panic",
            "bash tests/scripts/fuzz.sh " + size("60", "1 apply"),
            (use_crates("meridian-fuzz"), need_tools("fuzz"), use_files("tests/scripts/fuzz.sh")),
            subject="a parser or a decoder",
            figures=r".* ok, \d+ inputs",
        ),
    ]


def list_platforms(size):
    """Returns the experiments on other systems."""
    scripts = use_python("platforms")
    return [
        ReleaseTest(
            "macos",
            "both programs pass the type check for macOS",
            "bash tests/release/platforms/check-macos.sh",
            (PRODUCT, need_tools("rust_src"), scripts),
            subject="dependencies or system calls",
            figures=r"Finished .*",
        ),
        ReleaseTest(
            "arm",
            "an emulated ARM node joins two x86-64 nodes by a snapshot, and keeps their state hash",
            "bash tests/release/platforms/build-arm.sh; "
            f"{ISOLATED_PYTHON} tests/release/platforms/mixed_cluster.py --chats {size(200, 20)} "
            '"$MERIDIAN_BIN" "$TARGET/arm/cluster" -- qemu-aarch64 -L /usr/aarch64-linux-gnu '
            '"$TARGET/arm/aarch64-unknown-linux-gnu/debug/meridian-node"',
            (X86_64, DEV_PROGRAMS, need_tools("arm rust_src"), NAMESPACES, scripts),
            subject="dependencies or stored formats",
            figures=r"^(\d+ chats,|equal state hashes) .*",
        ),
        ReleaseTest(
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
                size(PRODUCT, DEV_PROGRAMS),
                scripts,
                use_files("cli", "node", "tests/scripts", "tests/sim", "tests/support"),
                use_files("tests/pages", "package-lock.json"),
            ),
            subject="the set-up",
            figures=r"(?<=^total for ).*",
            minutes_max=240,
        ),
        ReleaseTest(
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
                PACKAGING,
                use_python("upgrade/in_kubernetes.py", "upgrade/chat.py"),
                use_files("docs/operate/runbooks/kubernetes.md"),
            ),
            subject="the chart, upgrades or recovery",
            figures=PAUSES,
        ),
        ReleaseTest(
            "last-package",
            "three regions move from the last release's Debian package to this one, during a chat",
            "bash tests/release/deploy/run.sh last-release",
            (
                *CLEAN_MACHINES,
                LAST_RELEASE,
                use_python("upgrade/in_regions.py", "upgrade/chat.py"),
            ),
            subject="the package or upgrades",
            figures=PAUSES,
            minutes_max=180,
        ),
    ]
