"""Tests the runner with parts that take no time, and checks that no ignored test is forgotten."""

import contextlib
import io
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

from parts import Need, Part, list_parts
from run import FAILED, NOT_RUN, PASSED, ROOT, choose_exit_code, run_parts


class RunnerTest(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.directory = Path(directory.name)
        self.code = self.directory / "code"
        self.code.write_text("first")

    def run_parts(self, *parts, **options):
        """Returns the statuses and the exit code."""
        with contextlib.redirect_stdout(io.StringIO()):
            outcomes = run_parts(parts, self.directory, hash_code=self.code.read_text, **options)
        return [outcome.status for outcome in outcomes.values()], choose_exit_code(outcomes)

    def test_goes_on_after_a_failure(self):
        ran = self.run_parts(Part("a", "", "echo why; false; true"), Part("b", "", "true"))
        self.assertEqual(ran, ([FAILED, PASSED], 1))
        self.assertIn("\nwhy\n", (self.directory / "a.log").read_text())

    def test_a_part_that_cannot_run_does_not_pass(self):
        unmet = Part("a", "", "true", (Need("no tool", "false"),))
        release = Part("b", "", "true", builds_release=True)
        ran = self.run_parts(unmet, release, Part("c", "", "true"), release_build=False)
        self.assertEqual(ran, ([NOT_RUN, NOT_RUN, PASSED], 3))

    def test_a_filter_must_match_a_test(self):
        for summary in ("test result: ok. {} passed", "ℹ pass {}", "Ran {} tests"):
            none, one = (f"echo '{summary.format(count)}'" for count in (0, 1))
            ran = self.run_parts(Part("a", "", none), Part("b", "", f"{none}; {one}"))
            self.assertEqual(ran, ([FAILED, PASSED], 1), summary)

    def test_a_part_fails_at_its_time_limit(self):
        self.assertEqual(self.run_parts(Part("a", "", "sleep 60", minutes_max=0.001)), ([FAILED], 1))

    def test_resumes_only_what_passed_on_the_same_code_at_the_same_size(self):
        # This part fails if it runs again.
        once = Part("a", "", f"mkdir {self.directory}/ran")
        larger = Part("a", "", f"{once.command} # larger")

        def resume_after_a_pass(part, code):
            self.code.write_text("first")
            with contextlib.suppress(FileNotFoundError):
                (self.directory / "ran").rmdir()
            self.assertEqual(self.run_parts(once), ([PASSED], 0))
            self.code.write_text(code)
            return self.run_parts(part, resume=True)

        self.assertEqual(resume_after_a_pass(larger, "first"), ([FAILED], 1))
        self.assertEqual(resume_after_a_pass(once, "second"), ([FAILED], 1))
        self.assertEqual(resume_after_a_pass(once, "first"), ([PASSED], 0))

        # A later failure cancels the pass.
        self.assertEqual(self.run_parts(once), ([FAILED], 1))
        self.assertEqual(self.run_parts(once, resume=True), ([FAILED], 1))

    def test_an_edit_during_the_run_cancels_earlier_passes(self):
        edit = Part("b", "", f"echo second >{self.code}")
        ran = self.run_parts(Part("a", "", "true"), edit, Part("c", "", "true"))
        self.assertEqual(ran, ([NOT_RUN, NOT_RUN, PASSED], 3))


class TiersTest(unittest.TestCase):
    def test_every_ignored_test_names_its_part_or_is_run_by_hand(self):
        names = "|".join(part.name for part in list_parts(is_smallest=False))
        reason = rf'#\[ignore = "(make test-release ARGS=({names})"|by hand: )'
        search = ["git", "grep", "--untracked", "-E", r"^\s*#\[ignore", "--", "*.rs"]
        lines = subprocess.check_output(search, cwd=ROOT, text=True).splitlines()
        self.assertEqual([line for line in lines if not re.search(reason, line)], [])
