"""Tests the runner in a small repository, and the catalog against this one."""

import contextlib
import dataclasses
import io
import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from catalog import list_tests
from fixtures import Fixture, ReleaseTest, need
from inputs import BUILD_PATHS, WorkTree
from results import Result, read_results, write_results
from run import (
    FAILED,
    NOT_RUN,
    PASSED,
    REHEARSED,
    RESULTS,
    ROOT,
    VALID,
    Outcome,
    Runner,
    choose_exit_code,
    list_overrides,
)

FILES = {
    ".gitignore": "/target",
    "CHANGELOG.md": "",
    "Cargo.toml": "workspace.members = ['app']",
    "app/Cargo.toml": """
        package = { name = 'app', edition = '2018' }
        dependencies.rules.path = 'rules'
        dev-dependencies.stub.path = 'stub'
    """,
    "app/src/lib.rs": 'const TEXT: &str = include_str!("../../text");',
    "app/tests/app.rs": "",
    "app/rules/Cargo.toml": "package = { name = 'rules', edition = '2018' }",
    "app/rules/src/lib.rs": "",
    "app/stub/Cargo.toml": "package = { name = 'stub', edition = '2018' }",
    "app/stub/src/lib.rs": "",
    "chart/values": "",
    "text": "",
    "tests/scripts/common.sh": "",
    RESULTS: "",
}


def define_test(name, command="true", **inputs):
    return ReleaseTest(name, "it works", command, (Fixture(**inputs),))


PROGRAM = define_test("program", crates=("app",))
SUITE = define_test("suite", tested_crates=("app",))
CHART = define_test("chart", paths=("chart",))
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
        shutil.copy(ROOT / "rust-toolchain.toml", self.root)

        git = "git -c user.name=a -c user.email=a@example.com -c commit.gpgsign=false"
        script = f"{git} init -q && {git} add . && {git} commit -qm first"
        subprocess.run(script, shell=True, cwd=self.root, check=True)

    def run_tests(self, *tests, again=False, is_rehearsal=False):
        """Returns the statuses and the exit code."""
        runner = Runner(self.root, tests, is_rehearsal=is_rehearsal)
        with contextlib.redirect_stdout(io.StringIO()):
            outcomes = runner.run_tests(tests, again=again)
        return [outcome.status for outcome in outcomes.values()], choose_exit_code(outcomes)

    def list_void(self, *tests):
        runner = Runner(self.root, tests)
        tree = WorkTree(self.root)
        return [test for test in tests if runner.judge_result(test, tree) != VALID]

    def test_goes_on_after_a_failure(self):
        ran = self.run_tests(define_test("a", "echo why; false; true"), CHART)
        self.assertEqual(ran, ([FAILED, PASSED], 1))
        self.assertIn("\nwhy\n", (self.root / "target/test-release/a.log").read_text())

    def test_records_the_end_of_a_failure(self):
        self.run_tests(define_test("a", "seq 100; echo seed 7; exit 2"))
        lines = read_results(self.root / RESULTS)["a"].figures.splitlines()
        self.assertEqual(lines[:2] + lines[-2:], ["exit code 2", "82", "100", "seed 7"])

    def test_a_test_that_cannot_run_does_not_pass(self):
        unmet = ReleaseTest("a", "", "true", (need("no tool", "false"),))
        self.assertEqual(self.run_tests(unmet, CHART), ([NOT_RUN, PASSED], 3))

    def test_a_filter_must_match_a_test(self):
        for summary in ("test result: ok. {} passed; 2 ignored", "ℹ pass {}", "Ran {} tests"):
            none, one = (f"echo '{summary.format(count)}'" for count in (0, 1))
            ran = self.run_tests(define_test("a", none), define_test("b", f"{none}; {one}"))
            self.assertEqual(ran, ([FAILED, PASSED], 1), summary)

    def test_a_test_fails_at_its_time_limit(self):
        endless = ReleaseTest("a", "", "sleep 60", (), minutes_max=0.001)
        self.assertEqual(self.run_tests(endless), ([FAILED], 1))

    def test_skips_a_valid_result_until_a_failure_replaces_it(self):
        self.assertEqual(self.run_tests(ONCE), ([PASSED], 0))
        self.assertEqual(self.run_tests(ONCE), ([PASSED], 0))
        self.assertEqual(self.run_tests(ONCE, again=True), ([FAILED], 1))
        self.assertEqual(self.list_void(ONCE), [ONCE])

    def test_a_change_voids_only_the_results_that_depend_on_it(self):
        self.run_tests(PROGRAM, SUITE, CHART)
        first = self.root

        for number, (change, void) in enumerate(
            [
                ("echo >>CHANGELOG.md", []),
                ("touch -t 200001010000 app/src/lib.rs", []),
                ("echo >>app/rules/src/lib.rs", [PROGRAM, SUITE]),
                ("echo >app/src/new.rs", [PROGRAM, SUITE]),
                ("echo >>Cargo.toml", [PROGRAM, SUITE]),
                ("echo >>text", [PROGRAM, SUITE]),
                ("echo >>app/tests/app.rs", [SUITE]),
                ("echo >>app/stub/src/lib.rs", [SUITE]),
                ("mv chart/values chart/other", [CHART]),
                ("rm chart/values", [CHART]),
            ]
        ):
            self.root = shutil.copytree(first, first.with_name(f"moved-{number}"))
            subprocess.run(change, shell=True, cwd=self.root, check=True)
            self.assertEqual(self.list_void(PROGRAM, SUITE, CHART), void, change)

    def test_another_command_or_build_voids_a_result(self):
        self.run_tests(define_test("a"))
        changed = [define_test("a", "true --larger"), define_test("a", setup="true --optimised")]
        self.assertEqual(self.list_void(*changed), changed)

    def test_an_edit_during_the_run_voids_only_its_own_tests(self):
        edit = define_test("edit", "echo | tee CHANGELOG.md chart/values", paths=("chart",))
        self.assertEqual(self.run_tests(PROGRAM, CHART, edit), ([PASSED, NOT_RUN, NOT_RUN], 3))

        (self.root / "chart/values").write_text("")
        self.assertEqual(self.list_void(PROGRAM, CHART, edit), [edit])

    def test_a_rehearsal_neither_records_nor_uses_a_result(self):
        self.assertEqual(self.run_tests(CHART, is_rehearsal=True), ([REHEARSED], 0))
        self.assertEqual(self.list_void(CHART), [CHART])

        self.run_tests(ONCE)
        self.assertEqual(self.run_tests(ONCE, is_rehearsal=True), ([FAILED], 1))
        self.assertEqual(self.list_void(ONCE), [])

    def test_prebuilt_programs_and_the_smallest_size_cannot_pass_a_release(self):
        self.assertFalse(list_overrides(False, {"MERIDIAN_BIN": "", "ADVISORY_DB": "a"}))
        self.assertTrue(list_overrides(True, {}))
        for name in ("MERIDIAN_BIN", "MERIDIAN_OLD_BIN", "MERIDIAN_NEXT_BIN"):
            self.assertTrue(list_overrides(False, {name: "a"}))
        self.assertEqual(choose_exit_code({"a": Outcome(REHEARSED)}, is_release=True), 3)

    def test_a_result_may_expire(self):
        daily = dataclasses.replace(PROGRAM, valid_days=1)
        self.run_tests(daily, CHART)

        path = self.root / RESULTS
        path.write_text(re.sub(r"\d{4}-\d\d-\d\d", "2020-01-01", path.read_text()))
        self.assertEqual(self.list_void(daily, CHART), [daily])

    def test_keeps_the_figures_of_earlier_tests(self):
        table = define_test("table", r"printf '| 1 |\n\n### chart\n  2\n'", setup="echo building")
        self.run_tests(table, CHART)

        figures = [result.figures for result in read_results(self.root / RESULTS).values()]
        self.assertEqual(figures, ["| 1 |\n### chart\n  2", ""])


class CatalogTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.tree = WorkTree(ROOT)
        cls.tests = {test.name: test for test in list_tests()}
        cls.inputs = {name: cls.tree.list_inputs(test) for name, test in cls.tests.items()}

    def list_dependents(self, path):
        self.assertTrue((ROOT / path).is_file(), path)
        return {name for name, inputs in self.inputs.items() if path in inputs}

    def test_writing_about_a_release_voids_nothing(self):
        for path in ("CHANGELOG.md", "README.md", "docs/internals/testing.md", RESULTS):
            self.assertEqual(self.list_dependents(path), set(), path)

    def test_the_core_voids_the_tests_that_run_it(self):
        others = self.tests.keys() - self.list_dependents("node/routing/core/src/lib.rs")
        self.assertEqual(others, {"advisories", "chart", "workflows"})

    def test_the_result_of_every_test_can_be_read_again(self):
        path = Path(self.enterContext(tempfile.TemporaryDirectory())) / "RESULTS.md"
        results = dict.fromkeys(self.tests, Result(PASSED, "2027-01-08", "c", "1 s", "d", "figure"))

        write_results(path, self.tests.values(), results)
        self.assertEqual(read_results(path), results)

    def test_a_script_voids_only_its_own_test(self):
        self.assertEqual(self.list_dependents("tests/release/health/idle.py"), {"idle"})

    def test_two_tests_cannot_share_a_name(self):
        with mock.patch("catalog.list_loads", return_value=[define_test("sim")]):
            self.assertRaisesRegex(ValueError, "named sim$", list_tests)

    def test_every_input_exists(self):
        paths = {path for test in self.tests.values() for path in test.collect("paths")}
        missing = [path for path in [*paths, *BUILD_PATHS] if not (ROOT / path).exists()]
        self.assertEqual(missing, [])

    def test_the_scripts_of_a_command_are_inputs(self):
        for name, test in self.tests.items():
            scripts = re.findall(
                r"(?:cli/python/)?\btests/[\w/-]+\.[\w.]+", f"{test.format_setup()} {test.command}"
            )
            self.assertEqual(set(scripts) - self.inputs[name], set(), name)

    def test_each_rust_test_of_this_tier_is_selected_by_the_test_that_it_names(self):
        search = ["git", "grep", "--untracked", "-F", 'ignore = "make test-release', "--", "*.rs"]
        for path, name in re.findall(r'(.*?):.* ARGS=(.*)"', self.tree.run(*search)):
            self.assertIn(path, self.inputs[name])
            self.assertRegex(self.tests[name].command, rf"\b{Path(path).stem}(::| )manual_ ")
