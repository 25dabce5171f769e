"""Runs release tests, and records each result in RESULTS.md.

Without names, it takes the tests that gate a release. It goes on after a failure.
Exits with 0 if every selected test passed, with 1 if one failed, and with 3 if one has no result.
Through make: make test-release ARGS="sim chaos"
"""

import argparse
import contextlib
import datetime
import os
import re
import shlex
import signal
import subprocess
import sys
import tempfile
import textwrap
import time
from dataclasses import dataclass, replace
from pathlib import Path

from catalog import list_tests
from results import Result, read_results, record_result

ROOT = Path(__file__).resolve().parents[2]
RESULTS = "tests/release/RESULTS.md"
PASSED, FAILED, NOT_RUN, REHEARSED = "passed", "FAILED", "not run", "rehearsed"
PROBE_MINUTES_MAX = 30
# This allows for a first build of the shipped programs on two cores.
BUILD_MINUTES_MAX = 120
# The time in which a test may clean up after SIGTERM.
STOP_SECONDS = 10
FIGURE_LINES_MAX = 60
FAILURE_LINES_MAX = 20
# The summaries of cargo, node and unittest. They report success even if a filter matched no test.
TEST_COUNT = re.compile(r"^(?:test result: ok\.|ℹ pass|Ran) (\d+)", re.M)
# Separates the output of the builds from that of the test.
MARKER = "==== the test begins"
# These variables replace the programs, or change what a test checks.
OVERRIDES = re.compile(r"MERIDIAN_(OLD_|NEXT_)?BIN|REVISION|SUITE|REWRITE|LEAK_\w+")


@dataclass
class Outcome:
    status: str
    note: str = ""
    figures: str = ""
    # The times of the test itself, and of its tools and builds.
    took: str = ""
    builds: str = ""


class Runner:
    """Runs tests in a clone. A rehearsal neither uses nor changes the recorded results."""

    def __init__(self, root, *, is_rehearsal=False):
        self.root = root
        self.is_rehearsal = is_rehearsal
        self.results = root / RESULTS
        self.logs = root / os.environ.get("CARGO_TARGET_DIR", "target") / "test-release"

    def run_tests(self, tests, *, since=None):
        """Returns the outcome of each test, by name."""
        outcomes = {test.name: Outcome(NOT_RUN, "interrupted") for test in tests}
        with contextlib.suppress(KeyboardInterrupt):
            for test in tests:
                outcomes[test.name] = outcome = self.update_result(test, since)
                print(format_outcome(test.name, outcome), flush=True)
        return outcomes

    def update_result(self, test, since):
        if self.is_rehearsal:
            outcome = self.run_test(test)
            return replace(outcome, status=REHEARSED) if outcome.status == PASSED else outcome

        if since and self.has_passed_since(test, since):
            return Outcome(PASSED, "in an earlier run")

        commit = self.describe_commit()
        outcome = self.run_test(test)

        if outcome.status != NOT_RUN:
            result = Result(
                status=outcome.status,
                date=datetime.date.today().isoformat(),
                commit=commit,
                took=outcome.took,
                builds=outcome.builds,
                is_gate=test.is_gate,
                about=test.about,
                figures=outcome.figures,
            )
            record_result(self.results, test.name, result)
        return outcome

    def has_passed_since(self, test, since):
        """Returns true if a test's last run passed, in the commit `since` or in a later one."""
        result = read_results(self.results).get(test.name)
        if not result or result.status != PASSED:
            return False

        commit = result.commit.split()[0]
        return self.run_git("merge-base", "--is-ancestor", since, commit).returncode == 0

    def describe_commit(self):
        commit = self.run_git("rev-parse", "--short=8", "HEAD").stdout.strip()
        edits = self.run_git("status", "--porcelain", "--", f":!{RESULTS}").stdout
        return f"{commit} with edits" if edits else commit

    def run_git(self, *arguments):
        return subprocess.run(["git", *arguments], cwd=self.root, capture_output=True, text=True)

    def run_test(self, test):
        log = self.logs / f"{test.name}.log"
        self.logs.mkdir(parents=True, exist_ok=True)
        log.write_text("")
        print(f"{test.name}: running; see {log}", flush=True)

        began = time.monotonic()
        for need in test.list_needs():
            if self.run_shell(need.probe, log, PROBE_MINUTES_MAX) != 0:
                return Outcome(NOT_RUN, need.reason)

        # The builds have a shell and a time limit of their own, and pass on where the programs are.
        with tempfile.NamedTemporaryFile() as file:
            variables = shlex.quote(file.name)
            save = f'for name in "${{!MERIDIAN_@}}"; do declare -p "$name"; done >{variables}'
            code = self.run_shell(f"{test.format_setup()}\n{save}", log, BUILD_MINUTES_MAX)
            builds = format_elapsed(began)
            if code != 0:
                reason = f"the builds: {describe_exit(code, BUILD_MINUTES_MAX)}"
                return replace(describe_failure(reason, self.read_output(log)), builds=builds)

            began = time.monotonic()
            script = f". {variables}\necho '{MARKER}'\n{test.command}"
            code = self.run_shell(script, log, test.minutes_max)

        outcome = judge_output(test, code, self.read_output(log))
        return replace(outcome, took=format_elapsed(began), builds=builds)

    def read_output(self, log):
        """Returns the output of the test, or that of the builds if the test has not begun."""
        output = log.read_text("utf-8", errors="replace").rpartition(f"{MARKER}\n")[2]
        return output.replace(f"{self.root}/", "")

    def run_shell(self, command, log, minutes_max):
        """Logs a command's output. Returns its exit code, or None at the time limit."""
        # Each test chooses its own profile and size, whatever the outer make was given.
        variables = {"MAKEFLAGS": "--no-print-directory", "PYTHONDONTWRITEBYTECODE": "1"}
        with open(log, "a") as output:
            print("$", command.strip(), file=output, flush=True)
            process = subprocess.Popen(
                ["bash", "-euo", "pipefail", "-c", f". tests/scripts/common.sh\n{command}"],
                cwd=self.root,
                env=os.environ | variables,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
        try:
            return process.wait(minutes_max * 60)
        except subprocess.TimeoutExpired:
            return None
        finally:
            stop_group(process)


def stop_group(process):
    """Ends a command and all that it started, so that no node disturbs the next test."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGTERM)
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(STOP_SECONDS)
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


def judge_output(test, code, output):
    if code != 0:
        return describe_failure(describe_exit(code, test.minutes_max), output)

    counts = TEST_COUNT.findall(output)
    if counts and not any(map(int, counts)):
        return describe_failure("no test matched", output)

    return Outcome(PASSED, figures=extract_figures(test, output))


def describe_exit(code, minutes_max):
    return f"took over {minutes_max} minutes" if code is None else f"exit code {code}"


def format_outcome(name, outcome):
    times = outcome.took and f"{outcome.took}, after {outcome.builds} of builds"
    return f"{name:15}{outcome.status:11}{'; '.join(filter(None, [outcome.note, times]))}"


def format_elapsed(began):
    return f"{time.monotonic() - began:.0f} s"


def extract_figures(test, output):
    lines = []
    for found in re.finditer(test.figures, output, re.M):
        # A report in JSON has no spaces at which to wrap.
        lines += textwrap.wrap(found[0].replace(',"', ', "'), 120, subsequent_indent="  ")
    return textwrap.dedent("\n".join(lines[-FIGURE_LINES_MAX:]))


def describe_failure(reason, output):
    """Keeps the end of the output, because the log stays on its machine and may name a seed."""
    lines = [line[:120].rstrip() for line in output.splitlines() if line.strip()]
    return Outcome(FAILED, reason, "\n".join([reason, *lines[-FAILURE_LINES_MAX:]]))


def list_overrides(is_smallest, environment):
    """Returns the options and variables that make a run a rehearsal."""
    variables = [name for name, value in environment.items() if value and OVERRIDES.fullmatch(name)]
    return ["--smallest", *variables] if is_smallest else variables


def choose_exit_code(outcomes, *, is_release=False):
    """A rehearsal of chosen tests can succeed, but that of a release cannot."""
    statuses = {outcome.status for outcome in outcomes.values()}
    if FAILED in statuses:
        return 1
    return 3 if NOT_RUN in statuses or (is_release and REHEARSED in statuses) else 0


def print_tests(tests, results):
    for test in tests:
        result = results.get(test.name)
        last = f"{result.status} {result.date} {result.commit}" if result else "never run"
        kind = "gate" if test.is_gate else "experiment"
        print(f"{test.name:15}{kind:12}{last:28} repeat after changing {test.subject}")


def parse_options():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    parser.add_argument("names", nargs="*", metavar="TEST", help="run only these tests")
    parser.add_argument("--all", action="store_true", help="also run the experiments")
    parser.add_argument(
        "--since", metavar="COMMIT", help="skip tests that passed in this commit or a later one"
    )
    parser.add_argument("--smallest", action="store_true", help="rehearse at the smallest size")
    parser.add_argument("--list", action="store_true", help="list the tests, results and subjects")
    options = parser.parse_intermixed_args()

    if unknown := set(options.names) - {test.name for test in list_tests()}:
        parser.error(f"there is no test {', '.join(sorted(unknown))}; see --list")
    if options.since and Runner(ROOT).run_git("log", "-1", options.since, "--").returncode != 0:
        parser.error(f"there is no commit {options.since}")
    return options


def main():
    options = parse_options()
    if options.list:
        print_tests(list_tests(), read_results(ROOT / RESULTS))
        return 0

    tests = list_tests(options.smallest)
    names = options.names or [test.name for test in tests if test.is_gate or options.all]
    overrides = list_overrides(options.smallest, os.environ)
    if overrides:
        print(f"This is a rehearsal, because of {', '.join(overrides)}. It records no result.")

    # A cancelled job must stop its test and print the table, as Ctrl-C does.
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    runner = Runner(ROOT, is_rehearsal=bool(overrides))
    outcomes = runner.run_tests([test for test in tests if test.name in names], since=options.since)

    print()
    for name, outcome in outcomes.items():
        print(format_outcome(name, outcome))
    return choose_exit_code(outcomes, is_release=not options.names)


if __name__ == "__main__":
    sys.exit(main())
