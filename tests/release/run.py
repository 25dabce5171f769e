"""Runs the proofs of parts.py, goes on after a failure, and ends with a table.

Exits with 0 if every selected part passed, with 1 if one failed, and with 3 if one was not run.
Through make: make test-release ARGS="--smallest sim chaos"
"""

import argparse
import contextlib
import hashlib
import os
import re
import signal
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path

from parts import list_parts

ROOT = Path(__file__).resolve().parents[2]
PASSED, FAILED, NOT_RUN = "passed", "FAILED", "not run"
PROBE_MINUTES_MAX = 30
# The time in which a part may clean up after SIGTERM.
STOP_SECONDS = 10
# The summaries of cargo, node and unittest. They report success even if a filter matched no test.
TEST_COUNT = re.compile(r"^(?:test result: ok\.|ℹ pass|Ran) (\d+)", re.M)


@dataclass
class Outcome:
    status: str
    note: str = ""


def run_shell(command, log, minutes_max):
    """Appends a command's output to the log. Returns its exit code, or None at the time limit."""
    with open(log, "a") as output:
        print("$", command.strip(), file=output, flush=True)
        process = subprocess.Popen(
            ["bash", "-euo", "pipefail", "-c", command],
            cwd=ROOT,
            env=os.environ | {"PYTHONDONTWRITEBYTECODE": "1"},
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
    """Ends a command and all that it started, so that no node disturbs the next part."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGTERM)
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(STOP_SECONDS)
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


def run_part(part, log):
    log.write_text("")
    for need in part.needs:
        if run_shell(need.probe, log, PROBE_MINUTES_MAX) != 0:
            return Outcome(NOT_RUN, need.reason)

    began = time.monotonic()
    code = run_shell(part.command, log, part.minutes_max)
    if code is None:
        return Outcome(FAILED, f"took over {part.minutes_max} minutes")
    if code != 0:
        return Outcome(FAILED, f"exit code {code}")

    counts = TEST_COUNT.findall(log.read_text("utf-8", errors="replace"))
    if counts and not any(map(int, counts)):
        return Outcome(FAILED, "no test matched")
    return Outcome(PASSED, f"{time.monotonic() - began:.0f} s")


def hash_code():
    """Returns a digest of all that is tested: the sources, build flags and prebuilt programs."""
    listing = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    names = subprocess.check_output(listing, cwd=ROOT, text=True).split("\0")
    paths = sorted(ROOT / name for name in names)
    for variable in ("MERIDIAN_BIN", "MERIDIAN_NEXT_BIN"):
        if directory := os.environ.get(variable):
            paths += [ROOT / directory / program for program in ("meridian", "meridian-node")]

    digest = hashlib.sha256(os.environ.get("CARGO_FLAGS", "").encode())
    for path in filter(Path.is_file, paths):
        digest.update(bytes(path) + hashlib.sha256(path.read_bytes()).digest())
    return digest.hexdigest()


def run_parts(parts, directory, *, resume=False, release_build=True, hash_code=hash_code):
    """Returns the outcome of each part, by name.

    A part that passes leaves a receipt with its code's digest and its command, which has its size.
    Only a matching receipt counts: to resume, and in the final table.
    """
    directory.mkdir(parents=True, exist_ok=True)

    def locate_receipt(part):
        return directory / f"{part.name}.passed"

    def has_passed(part, code):
        receipt = locate_receipt(part)
        return receipt.exists() and receipt.read_text() == code + part.command

    outcomes = {part.name: Outcome(NOT_RUN, "interrupted") for part in parts}
    with contextlib.suppress(KeyboardInterrupt):
        for part in parts:
            code = hash_code()
            if resume and has_passed(part, code):
                outcome = Outcome(PASSED, "in an earlier run")
            elif part.builds_release and not release_build:
                outcome = Outcome(NOT_RUN, "needs a release build")
            else:
                print(f"{part.name}: running", flush=True)
                locate_receipt(part).unlink(missing_ok=True)
                outcome = run_part(part, directory / f"{part.name}.log")
                if outcome.status == PASSED and hash_code() == code:
                    locate_receipt(part).write_text(code + part.command)
            outcomes[part.name] = outcome
            print(f"{part.name}: {outcome.status}, {outcome.note}", flush=True)

    code = hash_code()
    for part in parts:
        if outcomes[part.name].status == PASSED and not has_passed(part, code):
            outcomes[part.name] = Outcome(NOT_RUN, "the code has changed since it started")
    return outcomes


def choose_exit_code(outcomes):
    statuses = {outcome.status for outcome in outcomes.values()}
    if FAILED in statuses:
        return 1
    return 0 if statuses == {PASSED} else 3


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="PART", help="run only these parts")
    parser.add_argument("--list", action="store_true", help="list the parts, and run none")
    parser.add_argument("--smallest", action="store_true", help="run each part at its smallest size")
    parser.add_argument("--resume", action="store_true", help="keep what has passed on the same code")
    parser.add_argument("--no-release-build", action="store_true", help="leave out parts that need one")
    options = parser.parse_intermixed_args()

    known = list_parts(options.smallest)
    if unknown := set(options.names) - {part.name for part in known}:
        parser.error(f"there is no part {', '.join(sorted(unknown))}; see --list")
    parts = [part for part in known if part.name in options.names or not options.names]
    if options.list:
        for part in parts:
            print(f"{part.name:15}{part.about}{' (release build)' if part.builds_release else ''}")
        return 0
    if "CARGO_FLAGS" not in os.environ:
        parser.error("run this through `make test-release`")

    # A cancelled job must stop its part and print the table, as Ctrl-C does.
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    directory = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "test-release"
    print(f"Each part's log is in {directory}", flush=True)
    outcomes = run_parts(parts, directory, resume=options.resume, release_build=not options.no_release_build)

    print(f"\n{len(parts)} of {len(known)} parts, at their {'smallest' if options.smallest else 'full'} size")
    if prebuilt := os.environ.get("MERIDIAN_BIN"):
        print(f"with the prebuilt programs of {prebuilt}, where a part can use them")
    for name, outcome in outcomes.items():
        print(f"{name:15}{outcome.status:9}{outcome.note}")
    return choose_exit_code(outcomes)


if __name__ == "__main__":
    sys.exit(main())
