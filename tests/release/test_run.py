"""Tests the runner in a small repository, and the catalog against this one."""

import contextlib
import io
import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from catalog import list_tests
from fixtures import Experiment, Fixture, Gate, need
from results import Result, read_results, record_result
from run import (
    FAILED,
    NOT_RUN,
    PASSED,
    REHEARSED,
    RESULTS,
    ROOT,
    Outcome,
    Runner,
    choose_exit_code,
    list_overrides,
)

FILES = {".gitignore": "/target", "tests/scripts/common.sh": "", RESULTS: ""}
GIT = "git -c user.name=a -c user.email=a@example.com -c commit.gpgsign=false"


def define_test(name, command="true", setup="", kind=Gate):
    return kind(name, "it works", command, (Fixture(setup=setup),), subject="anything")


CHART = define_test("chart")
# This test fails if it runs again.
ONCE = define_test("once", "mkdir target/ran")


class RunnerTest(unittest.TestCase):
    def setUp(self):
        # A git hook's variables would point git at the real repository.
        self.enterContext(mock.patch.dict(os.environ))
        for name in list(os.environ):
            if name.startswith(("GIT_", "CARGO_TARGET_DIR")):
                del os.environ[name]

        self.root = Path(self.enterContext(tempfile.TemporaryDirectory())) / "clone"
        for name, text in FILES.items():
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text(text)
        self.run_shell(f"{GIT} init -q && {GIT} add . && {GIT} commit -qm first")

    def run_shell(self, script):
        return subprocess.check_output(script, shell=True, cwd=self.root, text=True).strip()

    def run_tests(self, *tests, since=None, is_rehearsal=False):
        """Returns the statuses and the exit code."""
        runner = Runner(self.root, is_rehearsal=is_rehearsal)
        with contextlib.redirect_stdout(io.StringIO()):
            outcomes = runner.run_tests(tests, since=since)
        return [outcome.status for outcome in outcomes.values()], choose_exit_code(outcomes)

    def read_results(self):
        return read_results(self.root / RESULTS)

    def test_goes_on_after_a_failure(self):
        ran = self.run_tests(define_test("a", "echo why; false; true"), CHART)
        self.assertEqual(ran, ([FAILED, PASSED], 1))
        self.assertIn("\nwhy\n", (self.root / "target/test-release/a.log").read_text())

    def test_records_the_end_of_a_failure(self):
        self.run_tests(define_test("a", "seq 100; echo seed 7; exit 2"))
        lines = self.read_results()["a"].figures.splitlines()
        self.assertEqual(lines[:2] + lines[-2:], ["exit code 2", "82", "100", "seed 7"])

    def test_a_test_that_cannot_run_does_not_pass(self):
        unmet = Gate("a", "", "true", (need("no tool", "false"),), subject="")
        self.assertEqual(self.run_tests(unmet, CHART), ([NOT_RUN, PASSED], 3))

    def test_a_filter_must_match_a_test(self):
        for summary in ("test result: ok. {} passed; 2 ignored", "ℹ pass {}", "Ran {} tests"):
            none, one = (f"echo '{summary.format(count)}'" for count in (0, 1))
            ran = self.run_tests(define_test("a", none), define_test("b", f"{none}; {one}"))
            self.assertEqual(ran, ([FAILED, PASSED], 1), summary)

    @mock.patch.object(Gate, "minutes_max", 0.02)
    def test_the_time_limit_and_the_time_leave_out_the_builds(self):
        tests = define_test("endless", "sleep 60"), define_test("built", setup="sleep 2")
        self.assertEqual(self.run_tests(*tests), ([FAILED, PASSED], 1))

        endless, built = self.read_results().values()
        self.assertEqual(endless.figures, "took over 0.02 minutes")
        self.assertLess(int(built.took.split()[0]), 2)
        self.assertGreaterEqual(int(built.builds.split()[0]), 2)

    def test_a_failed_build_fails_its_test(self):
        self.assertEqual(self.run_tests(define_test("a", setup="false; true")), ([FAILED], 1))
        self.assertIn("the builds: exit code 1", self.read_results()["a"].figures)

    def test_the_builds_name_the_programs(self):
        test = define_test("a", "printenv MERIDIAN_BIN", setup="export MERIDIAN_BIN='a b'")
        self.run_tests(test)
        self.assertEqual(self.read_results()["a"].figures, "a b")

    def test_a_failure_replaces_a_pass_and_is_not_skipped(self):
        self.assertEqual(self.run_tests(ONCE), ([PASSED], 0))
        self.assertEqual(self.run_tests(ONCE), ([FAILED], 1))
        self.assertEqual(self.run_tests(ONCE, since="HEAD"), ([FAILED], 1))

    def test_another_sitting_skips_only_what_has_passed_since_its_commit(self):
        self.run_shell(f"{GIT} commit --allow-empty -qm second")
        self.run_tests(ONCE)
        self.run_shell(f"{GIT} commit -qam results")

        self.assertEqual(self.run_tests(ONCE, CHART, since="HEAD~"), ([PASSED, PASSED], 0))
        self.assertIn("chart", self.read_results())
        self.assertEqual(self.run_tests(ONCE, since="HEAD~2"), ([PASSED], 0))
        self.assertEqual(self.run_tests(ONCE, since="HEAD"), ([FAILED], 1))

    def test_records_the_commit_and_all_edits_but_its_own(self):
        self.run_tests(CHART, define_test("edit", "touch new"), ONCE)

        head = self.run_shell("git rev-parse --short=8 HEAD")
        commits = [result.commit for result in self.read_results().values()]
        self.assertEqual(commits, [head, head, f"{head} with edits"])

    def test_keeps_the_result_of_a_test_that_it_does_not_know(self):
        self.run_tests(define_test("added", "echo 7", kind=Experiment))
        added = self.read_results()["added"]

        self.run_tests(CHART)
        self.assertEqual(self.read_results()["added"], added)
        self.assertEqual((added.is_gate, added.figures), (False, "7"))

    def test_a_rehearsal_neither_records_nor_uses_a_result(self):
        self.assertEqual(self.run_tests(CHART, is_rehearsal=True), ([REHEARSED], 0))
        self.assertEqual(self.read_results(), {})

        self.run_tests(ONCE)
        self.assertEqual(self.run_tests(ONCE, since="HEAD", is_rehearsal=True), ([FAILED], 1))
        self.assertEqual(self.read_results()["once"].status, PASSED)

    def test_prebuilt_programs_and_the_smallest_size_cannot_pass_a_release(self):
        self.assertFalse(list_overrides(False, {"MERIDIAN_BIN": "", "ADVISORY_DB": "a"}))
        self.assertTrue(list_overrides(True, {}))
        for name in ("MERIDIAN_BIN", "MERIDIAN_OLD_BIN", "MERIDIAN_NEXT_BIN"):
            self.assertTrue(list_overrides(False, {name: "a"}))
        self.assertEqual(choose_exit_code({"a": Outcome(REHEARSED)}, is_release=True), 3)

    def test_keeps_the_figures_of_earlier_tests(self):
        table = define_test("table", r"printf '| 1 |\n\n### chart\n  2\n'", setup="echo building")
        self.run_tests(table, CHART)

        figures = [result.figures for result in self.read_results().values()]
        self.assertEqual(figures, ["| 1 |\n### chart\n  2", ""])


class CatalogTest(unittest.TestCase):
    tests = {test.name: test for test in list_tests()}

    def test_the_result_of_every_test_can_be_read_again(self):
        path = Path(self.enterContext(tempfile.TemporaryDirectory())) / "RESULTS.md"
        results = {
            name: Result(PASSED, "2027-01-08", "c", "1 s", "2 s", test.is_gate, test.about, "7")
            for name, test in self.tests.items()
        }

        for name, result in results.items():
            record_result(path, name, result)
        self.assertEqual(read_results(path), results)

    def test_a_deleted_test_leaves_no_result(self):
        self.assertEqual(read_results(ROOT / RESULTS).keys() - self.tests.keys(), set())

    def test_two_tests_cannot_share_a_name(self):
        with mock.patch("catalog.list_loads", return_value=[define_test("sim")]):
            self.assertRaisesRegex(ValueError, "named sim$", list_tests)

    def test_the_scripts_of_a_command_exist(self):
        for name, test in self.tests.items():
            scripts = re.findall(
                r"(?:cli/python/)?\btests/[\w/-]+\.[\w.]+", f"{test.format_setup()} {test.command}"
            )
            self.assertEqual([path for path in scripts if not (ROOT / path).exists()], [], name)

    def test_each_rust_test_of_this_tier_is_selected_by_the_test_that_it_names(self):
        search = ["git", "grep", "--untracked", "-F", 'ignore = "make test-release', "--", "*.rs"]
        found = subprocess.check_output(search, cwd=ROOT, text=True)
        for path, name in re.findall(r'(.*?):.* ARGS=(.*)"', found):
            # This gate selects its tests in all files.
            if name != "variants":
                self.assertRegex(self.tests[name].command, rf"\b{Path(path).stem}(::| )manual_ ")
