"""The parts of `make test-release`. A new proof needs one entry in `list_parts`, and nothing else."""

import os
from dataclasses import dataclass


@dataclass(frozen=True)
class Need:
    """A condition of a part. The part is not run, for this reason, if the probe fails."""

    reason: str
    probe: str


@dataclass(frozen=True)
class Part:
    """A proof: a bash command that runs in the repository's root.

    The Makefile sets CARGO_FLAGS, and BIN to the directory of their programs. The time limit
    includes a first build on two cores.
    """

    name: str
    about: str
    command: str
    needs: tuple[Need, ...] = ()
    minutes_max: float = 60
    builds_release: bool = False


def need_tools(groups):
    return Need(f"cannot install: {groups}", f"bash tests/scripts/install-tools.sh {groups}")


def format_ignored_tests(program, name):
    return f"cargo test $CARGO_FLAGS --test {program} {name} -- --ignored --nocapture"


COMPILER = Need("cannot install the build's tools", "bash tests/scripts/setup.sh")
RUST_TESTS = (COMPILER, need_tools("system"))
BROWSER = (COMPILER, need_tools("pages browser"))
NAMESPACES = (
    need_tools("namespaces"),
    Need("cannot create network namespaces", "unshare --map-root-user --net true"),
)
ROOT_USER = Need("needs root", '[ "$(id -u)" = 0 ]')
X86_64 = Need("needs an x86-64 machine", '[ "$(uname -m)" = x86_64 ]')
DEBIAN = Need("needs Debian's package tools", "command -v dpkg-deb")
# Defines FIRST_RELEASE, the commit of 0.1.0, and find_old_programs.
FIRST_RELEASE = ". tests/scripts/common.sh && . tests/release/upgrade/first-release.sh\n"
FIRST_RELEASE_FILES = Need("the clone lacks the commit of 0.1.0", FIRST_RELEASE + "git cat-file -e $FIRST_RELEASE")
FIRST_RELEASE_SOURCES = Need(
    FIRST_RELEASE_FILES.reason,
    '[ -z "${MERIDIAN_OLD_BIN:-}" ] || exit 0\n' + FIRST_RELEASE_FILES.probe,
)

TOOLS = '"${CARGO_TARGET_DIR:-$PWD/target}"/tools'
OUTPUT = '"${CARGO_TARGET_DIR:-$PWD/target}"'
# Builds meridian and meridian-node, unless MERIDIAN_BIN has them, and puts them on the PATH.
PROGRAMS = """
    [ -n "${MERIDIAN_BIN:-}" ] || make build
    export MERIDIAN_BIN="$(realpath "${MERIDIAN_BIN:-$BIN}")"
    PATH="$MERIDIAN_BIN:$PATH"
"""
# Builds the programs as a release ships them, unless MERIDIAN_BIN has them.
SHIPPED_PROGRAMS = """
    [ -n "${MERIDIAN_BIN:-}" ] || make release
    export MERIDIAN_BIN="$(realpath "${MERIDIAN_BIN:-${CARGO_TARGET_DIR:-$PWD/target}/release}")"
"""
PYTHON_IN_NAMESPACE = "unshare --map-root-user --net python3 -B"
# These packages share the build of `make sim`.
SIM_FLAGS = "--locked --profile sim -p meridian-sim -p meridian-core"
DEV_SIM = 'cargo build $CARGO_FLAGS --bin sim && "$BIN/sim"'


def list_parts(is_smallest):
    """Returns the parts in the order of a run. The smallest size only shows that each one works."""

    def size(full, smallest):
        return smallest if is_smallest else full

    ships_own_build = not os.environ.get("MERIDIAN_BIN")
    return [
        Part(
            "advisories",
            "no crate has a known vulnerability; ADVISORY_DB names a local clone",
            "make deny",
            (Need("no advisory database", "bash tests/scripts/deny.sh --find-database"),),
        ),
        Part(
            "workflows",
            "the forge's workflows pass their linter",
            f"{TOOLS}/actionlint/bin/actionlint .github/workflows/*.yml",
            (need_tools("actionlint"),),
        ),
        Part(
            "chart",
            "the chart installs and upgrades on a real API server",
            "make test-chart",
            (need_tools("kubernetes"),),
        ),
        Part(
            "openapi",
            "a node accepts the requests that its schema allows",
            PROGRAMS + "bash tests/release/openapi/run.sh " + size("--seed $RANDOM", "--only StartChat"),
            (COMPILER, need_tools("schemathesis")),
            minutes_max=180,
        ),
        Part(
            "calendars",
            "every date of the calendars in the folder CALENDARS is offered, as another parser reads it",
            PROGRAMS + f'{TOOLS}/calendars/bin/python -B tests/release/calendars/compare.py "$MERIDIAN_BIN" "$CALENDARS"',
            (
                Need("CALENDARS names no folder, such as Thunderbird's media/caldata", '[ -d "${CALENDARS:-}" ]'),
                COMPILER,
                need_tools("calendars"),
            ),
        ),
        Part(
            "mailbox",
            "the mailbox guide works with a Dovecot that takes only OAuth",
            PROGRAMS + f"{TOOLS}/mailbox/bin/python -m unittest discover -v -s tests/release/mailbox",
            (COMPILER, need_tools("mailbox")),
        ),
        Part(
            "postfix",
            "hostile email makes the guide's Postfix send no email, and a customer's arrives",
            PROGRAMS + f'unshare --net python3 -B tests/release/mailbox/postfix.py "$MERIDIAN_BIN" --count {size(200, 20)}',
            (ROOT_USER, DEBIAN, COMPILER, need_tools("postfix"), *NAMESPACES),
        ),
        Part(
            "apertium",
            "two people talk through a real translator",
            PROGRAMS + "cd tests/pages && node run.js apertium/talk.js",
            (*BROWSER, need_tools("apertium")),
        ),
        Part(
            "meaning",
            "English examples route questions in five other languages, with a real embedding model",
            PROGRAMS + f'python3 -B tests/release/meaning/measure.py "$MERIDIAN_BIN" {TOOLS}',
            (COMPILER, need_tools("embeddings")),
        ),
        Part(
            "frameworks",
            "the widget works with real Turbo, React Router and Bootstrap",
            PROGRAMS + "cd tests/pages && node run.js frameworks/websites.js",
            (*BROWSER, need_tools("frameworks")),
        ),
        Part(
            "webkit",
            "the main path works in Safari's engine, in a trial and with the node on another domain",
            PROGRAMS + "bash tests/pages/webkit/run.sh",
            (*BROWSER, *NAMESPACES, need_tools("webkit")),
        ),
        Part(
            "inbox",
            "the inbox opens in time among many chats; reports a node's CPU for idle desks",
            PROGRAMS + "cd tests/pages && " + size("", "CHATS=100 DESKS=10 ") + "node run.js scale/inbox.js",
            BROWSER,
        ),
        Part(
            "formatting",
            "the CommonMark examples and hostile strings arrive whole, and run nothing",
            PROGRAMS + "cd tests/pages && " + size("PAGES_WHOLE_CORPUS=1 ", "") + "node run.js formatting.test.js channel-content.test.js",
            BROWSER,
        ),
        Part(
            "failover",
            "messages flow again in time after the loss of a region",
            "make test-failover " + size("ROUNDS=10 FAULTS=", "ROUNDS=1 FAULTS=killed"),
            (*BROWSER, *NAMESPACES),
        ),
        Part(
            "alerts",
            "no signal stays green during an outage, and a real Prometheus pages",
            PROGRAMS
            + f'{PYTHON_IN_NAMESPACE} tests/release/health/alerts.py "$MERIDIAN_BIN" '
            + f"{TOOLS}/prometheus/usr/bin/prometheus {OUTPUT}/alerts"
            + size("", " --only upgrade"),
            (COMPILER, need_tools("prometheus"), *NAMESPACES),
        ),
        Part(
            "slow-snapshot",
            "a new node's snapshot over the slowest link causes no election",
            PROGRAMS + f'{PYTHON_IN_NAMESPACE} tests/release/health/snapshot.py "$MERIDIAN_BIN" {OUTPUT}/slow-snapshot',
            (COMPILER, *NAMESPACES),
        ),
        Part(
            "overload",
            "the overload benchmark causes no election",
            # Only the whole workspace includes the benchmarks.
            "cargo build ${CARGO_FLAGS/--workspace} --workspace --bin bench --bin meridian-node && "
            + f'"$BIN/bench" --out {OUTPUT}/bench --only overload --flood-only '
            + size("--rounds 1", "--quick"),
            (COMPILER,),
        ),
        Part(
            "idle",
            "an idle cluster sends little more than 0.1.0; MERIDIAN_OLD_BIN saves building that",
            PROGRAMS
            + FIRST_RELEASE
            + f"""
            find_old_programs
            {PYTHON_IN_NAMESPACE} tests/release/health/idle.py "$MERIDIAN_OLD_BIN" "$MERIDIAN_BIN" {OUTPUT}/idle --seconds {size(120, 60)}
            """,
            (COMPILER, FIRST_RELEASE_SOURCES, *NAMESPACES),
            minutes_max=90,
        ),
        Part(
            "cost",
            "reports the CPU time of a message and a chat beside 0.1.0; MERIDIAN_OLD_BIN saves building that",
            # Both nodes must have one profile. Prebuilt programs have the profile of the other parts.
            FIRST_RELEASE
            + f"""
            profile="${{BIN##*/}}" flags="${{CARGO_FLAGS/--workspace}} --workspace --bin bench --bin meridian-node"
            if [ -z "${{MERIDIAN_OLD_BIN:-}}" ] && {size("true", "false")}; then
              profile=trial flags="--locked --profile trial --features jemalloc -p meridian-node -p meridian-cli -p meridian-bench"
            fi
            cargo build $flags
            find_old_programs "$profile" $flags
            {OUTPUT}/"$profile"/bench --out {OUTPUT}/bench --only cost --before "$MERIDIAN_OLD_BIN/meridian-node" {size("--seconds 20", "--quick --seconds 10")}
            """,
            (COMPILER, FIRST_RELEASE_SOURCES),
            minutes_max=180,
        ),
        Part(
            "soak",
            "memory, descriptors and tasks stay level through 60 days in an hour, and nothing is lost",
            size(SHIPPED_PROGRAMS, PROGRAMS)
            + f'{PYTHON_IN_NAMESPACE} tests/release/soak/run.py "$MERIDIAN_BIN" {OUTPUT}/soak'
            + size("", " --minutes 4 --visits 14"),
            (*RUST_TESTS, *NAMESPACES),
            minutes_max=180,
            builds_release=ships_own_build and not is_smallest,
        ),
        Part(
            "plan",
            "a plan delays no chat, has honest ranges, and predicts a real smaller team",
            PROGRAMS
            + "cargo test ${CARGO_FLAGS/--workspace} --workspace --lib plan::truth_tests -- --ignored\n"
            + f"python3 -B tests/release/plan/latency.py {OUTPUT}/plan/latency\n"
            + f"python3 tests/release/plan/truth.py {OUTPUT}/plan"
            + size("", " --seeds 1 --hours 1"),
            (COMPILER,),
        ),
        Part(
            "staffing",
            "proposed shifts gain in 20 simulated organisations, in weeks that the proposal did not see",
            size(
                "cargo test --locked --profile trial -p meridian-planning --bench staffing",
                "cargo test $CARGO_FLAGS --bench staffing -- 1 0 25",
            ),
            (COMPILER,),
            minutes_max=180,
        ),
        Part(
            "acme",
            "nodes obtain and renew certificates from a real CA",
            "make build && " + format_ignored_tests("integration", "tls::acme::"),
            (*RUST_TESTS, need_tools("pebble")),
        ),
        Part(
            "backup-s3",
            "a real S3 server brings back a destroyed cluster",
            "bash tests/scripts/with-s3.sh " + format_ignored_tests("integration", "files::disaster::"),
            (*RUST_TESTS, need_tools("seaweedfs")),
        ),
        Part(
            "books",
            "the reports of a long day equal the test's own books",
            f"BOOKS_CHATS={size(3000, 88)} " + format_ignored_tests("integration", "books::"),
            RUST_TESTS,
        ),
        Part(
            "flood",
            "an honest chat goes on during all attacks, in bounded memory and disk",
            f"FLOOD_SECONDS={size(300, 90)} " + format_ignored_tests("integration", "hostile::flood::"),
            RUST_TESTS,
        ),
        Part(
            "dead-bot",
            "the benchmark of a dead bot still runs",
            # Only the whole workspace includes the benchmarks.
            "make build && cargo test ${CARGO_FLAGS/--workspace} --workspace --test smoke -- --ignored",
            (COMPILER,),
        ),
        Part(
            "million",
            "the invariants hold after each of a million random commands",
            size(
                f"PROPTEST_CASES=5000 cargo test {SIM_FLAGS} --test random",
                "PROPTEST_CASES=5 cargo test $CARGO_FLAGS --test random",
            ),
            (COMPILER,),
            minutes_max=120,
        ),
        Part(
            "sim",
            "simulated clusters survive faults",
            size('make sim SIM="--seeds 1000"', f"{DEV_SIM} --seeds 2"),
            (COMPILER,),
            minutes_max=120,
        ),
        Part(
            "mutants",
            "the simulation catches each deliberate bug",
            size(
                'make sim SIM="--seed 1 --mutants 1000"',
                f"{DEV_SIM} --seed 1 --mutants 10 --mutant Uncounted",
            ),
            (COMPILER,),
            minutes_max=120,
        ),
        Part(
            "leaks",
            "random sequences of staff, visitors and email leak no secret",
            # With more threads, the test runner spins on the simulator's clock.
            f"LEAK_SEEDS={size(2000, 16)} cargo test {size(SIM_FLAGS, '$CARGO_FLAGS')} --test leaks -- --test-threads=1",
            (COMPILER,),
            minutes_max=120,
        ),
        Part(
            "chaos",
            "real nodes survive faults",
            size(
                'make chaos CHAOS="--rounds 50"',
                'make build && cargo build $CARGO_FLAGS --bin chaos && "$BIN/chaos" --rounds 1',
            ),
            (*RUST_TESTS, *NAMESPACES),
            minutes_max=180,
            builds_release=not is_smallest,
        ),
        Part(
            "upgrade",
            "a chat goes on during upgrades; MERIDIAN_NEXT_BIN saves the second build",
            PROGRAMS
            + f"""
            if [ -z "${{MERIDIAN_NEXT_BIN:-}}" ]; then
              bash tests/release/upgrade/build.sh "${{BIN##*/}}" cargo build $CARGO_FLAGS --bin meridian --bin meridian-node
              MERIDIAN_NEXT_BIN={OUTPUT}/next/"${{BIN##*/}}"
            fi
            export MERIDIAN_NEXT_BIN="$(realpath "$MERIDIAN_NEXT_BIN")" ROUNDS={size(5, 1)}
            cd tests/pages
            unshare --map-root-user --net node --test --test-reporter=spec outage/upgrades.js
            """,
            (*BROWSER, *NAMESPACES),
            minutes_max=90,
        ),
        Part(
            "first-release",
            "three nodes of 0.1.0 move to this build; MERIDIAN_OLD_BIN saves building 0.1.0",
            PROGRAMS
            + FIRST_RELEASE
            + """
            find_old_programs
            python3 tests/release/upgrade/from_release.py "$MERIDIAN_OLD_BIN" "$MERIDIAN_BIN"
            """,
            (COMPILER, FIRST_RELEASE_SOURCES),
            minutes_max=90,
        ),
        Part(
            "macos",
            "both programs pass the type check for macOS",
            "bash tests/release/platforms/check-macos.sh",
            (COMPILER, need_tools("rust_src")),
        ),
        Part(
            "arm",
            "an emulated ARM node joins two x86-64 nodes by a snapshot, and keeps their state hash",
            PROGRAMS
            + f"""
            bash tests/release/platforms/build-arm.sh
            {PYTHON_IN_NAMESPACE} tests/release/platforms/mixed_cluster.py --chats {size(200, 20)} "$MERIDIAN_BIN" {OUTPUT}/arm/cluster \
              -- qemu-aarch64 -L /usr/aarch64-linux-gnu {OUTPUT}/arm/aarch64-unknown-linux-gnu/debug/meridian-node
            """,
            (X86_64, COMPILER, need_tools("arm rust_src"), *NAMESPACES),
            minutes_max=120,
        ),
        Part(
            "debian-13",
            "an ordinary user follows the README on a bare Debian 13; CONDA=1 saves compiling RocksDB",
            size("bash tests/release/platforms/debian.sh", PROGRAMS + 'bash tests/release/platforms/debian.sh "$MERIDIAN_BIN"'),
            (ROOT_USER, DEBIAN, COMPILER, need_tools("debootstrap")),
            minutes_max=240,
        ),
        Part(
            "kubernetes",
            "real pods of 0.1.0 move to this build by `helm upgrade`, during a chat",
            "make test-kubernetes",
            (
                ROOT_USER,
                DEBIAN,
                Need("cannot run a kubelet; `make test-kubernetes` says why", "bash tests/release/deploy/kubelet.sh --check"),
                COMPILER,
                FIRST_RELEASE_FILES,
                need_tools("kubernetes kubelet podman"),
            ),
            minutes_max=120,
        ),
        Part(
            "first-package",
            "three regions move from the Debian package of 0.1.0 to this one, during a chat",
            "make test-deploy DEPLOY=first-release",
            (ROOT_USER, DEBIAN, *BROWSER, FIRST_RELEASE_FILES, need_tools("machines podman pebble seaweedfs")),
            minutes_max=180,
            builds_release=ships_own_build,
        ),
        Part(
            "fuzz",
            "no input makes a parser or a decoder panic",
            "make fuzz " + size("SECONDS=60 FUZZ=", "SECONDS=1 FUZZ=apply"),
            (COMPILER, need_tools("fuzz")),
            minutes_max=120,
            builds_release=True,
        ),
        Part(
            "dist",
            "the files of a release are complete, and their programs run",
            "make dist && bash tests/release/deploy/dist.sh",
            (COMPILER, DEBIAN, need_tools("podman cyclonedx")),
            minutes_max=120,
            builds_release=ships_own_build,
        ),
        Part(
            "deploy",
            "the quick start and the runbooks work on clean machines",
            "make test-deploy DEPLOY=" + size("", "single"),
            (ROOT_USER, DEBIAN, *BROWSER, need_tools("machines podman pebble seaweedfs")),
            minutes_max=180,
            builds_release=ships_own_build,
        ),
    ]
