"""Defines a release test, and the builds and tools that tests share.

All commands are bash. They run in the repository's root, after tests/scripts/common.sh.
"""

from dataclasses import dataclass


@dataclass(frozen=True)
class Need:
    """A condition on the machine. A test is not run, for this reason, if the probe fails."""

    reason: str
    probe: str


@dataclass(frozen=True)
class Fixture:
    """Something that a test uses. The runner times it apart from the test."""

    needs: tuple[Need, ...] = ()
    # Builds programs. The test's command gets the variables `MERIDIAN_*` that this exports.
    setup: str = ""


@dataclass(frozen=True)
class ReleaseTest:
    name: str
    # Completes the sentence "Checks that ...".
    about: str
    command: str
    fixtures: tuple[Fixture, ...]
    # Completes the sentence "Repeat after changing ...".
    subject: str
    # A regular expression for the output that RESULTS.md keeps.
    figures: str = ".+"

    def list_needs(self):
        """Returns the distinct needs of all fixtures, in order."""
        return list(dict.fromkeys(need for fixture in self.fixtures for need in fixture.needs))

    def format_setup(self):
        return "\n".join(fixture.setup for fixture in self.fixtures if fixture.setup)


class Gate(ReleaseTest):
    """A test that each release must pass. It fails if it takes too long to be run willingly."""

    is_gate = True
    minutes_max = 45


class Experiment(ReleaseTest):
    """A test that runs only when its subject has changed."""

    is_gate = False
    minutes_max = 240


def need(reason, probe):
    return Fixture(needs=(Need(reason, probe),))


def need_tools(groups):
    return need(f"cannot install: {groups}", f"bash tests/scripts/install-tools.sh {groups}")


def use_build(setup):
    return Fixture(needs=(COMPILER,), setup=setup)


def use_rust_tests(command):
    """Builds the test programs of a `cargo test` command."""
    return Fixture(needs=(COMPILER, *need_tools("system").needs), setup=f"{command} --no-run")


def use_programs(build, directory):
    """Builds both programs, unless a rehearsal names others, and sets MERIDIAN_BIN."""
    setup = f"""
        [ -n "${{MERIDIAN_BIN:-}}" ] || {build}
        export MERIDIAN_BIN="$(realpath "${{MERIDIAN_BIN:-$TARGET/{directory}}}")"
    """
    return use_build(setup)


def use_release(name, build=""):
    """Builds a release that releases.sh names, and sets MERIDIAN_OLD_BIN."""
    script = "tests/release/upgrade/releases.sh"
    return Fixture(
        needs=(Need("the clone lacks an earlier release", f". {script}; git cat-file -e ${name}"),),
        setup=f". {script}; find_old_programs ${name} {build}",
    )


COMPILER = Need("cannot install the build's tools", "bash tests/scripts/setup.sh")
ROOT_USER = need("needs root", '[ "$(id -u)" = 0 ]')
X86_64 = need("needs an x86-64 machine", '[ "$(uname -m)" = x86_64 ]')
DEBIAN = need("needs Debian's package tools", "command -v dpkg-deb")
NAMESPACES = need(
    "cannot create network namespaces",
    "bash tests/scripts/install-tools.sh namespaces && unshare --map-root-user --net true",
)

BUILD_TOOLS = Fixture(needs=(COMPILER,))
BROWSER = need_tools("pages browser")
DEV_PROGRAMS = use_programs("make build", "debug")
FAST_PROGRAMS = use_programs("make build PROFILE=fast", "fast")
SHIPPED_PROGRAMS = use_programs("make release", "release")

FIRST_RELEASE = use_release("FIRST_RELEASE")
LAST_RELEASE = use_release("LAST_RELEASE")
# Builds both programs with other rules, and sets MERIDIAN_NEXT_BIN.
NEXT_PROGRAMS = Fixture(
    setup="""
        [ -n "${MERIDIAN_NEXT_BIN:-}" ] || bash tests/release/upgrade/build.sh debug \\
          cargo build --locked --features test-util --bin meridian --bin meridian-node
        export MERIDIAN_NEXT_BIN="$(realpath "${MERIDIAN_NEXT_BIN:-$TARGET/next/debug}")"
    """,
)

CLEAN_MACHINES = (
    ROOT_USER,
    DEBIAN,
    need_tools("machines podman compose pebble seaweedfs"),
    SHIPPED_PROGRAMS,
    BROWSER,
)
