"""Reads and writes RESULTS.md, which is the only record of the release tests."""

import re
import textwrap
from dataclasses import dataclass

HEADER = """# Results of the release tests

`make test-release` writes this file. It holds the last run of each test at its full size.

A result counts only while the test's inputs still have the digest in its row, and
`make test-release ARGS=--list` shows which do. A row without a digest is a note from the release
that it names, and never counts.
[Testing](../../docs/internals/testing.md#release-tests) explains the rules.
"""
COLUMNS = "| test | result | date | commit | took | inputs |\n|---|---|---|---|---|---|\n"
ROW = re.compile(r"^\| \[([\w-]+)\]\(#\1\) \|(.*)\|$", re.M)
FIGURES = re.compile(r"^### ([\w-]+)\n.*\n\n((?:    .*\n)+)", re.M)


@dataclass(frozen=True)
class Result:
    status: str
    date: str
    commit: str
    took: str
    digest: str
    figures: str


def read_results(path):
    """Returns each test's result, by name."""
    text = path.read_text("utf-8") if path.exists() else ""
    figures = {name: textwrap.dedent(block).rstrip() for name, block in FIGURES.findall(text)}
    return {
        name: Result(*map(str.strip, cells.split("|")), figures.get(name, ""))
        for name, cells in ROW.findall(text)
    }


def write_results(path, tests, results):
    text = HEADER
    for title, is_gate in [("Gates", True), ("Experiments", False)]:
        rows = (format_row(test, results) for test in tests if test.is_gate == is_gate)
        text += f"\n## {title}\n{COLUMNS}{''.join(rows)}"

    text += "\n## Figures\n"
    for test in tests:
        if result := results.get(test.name):
            text += f"\n### {test.name}\nChecks that {test.about}.\n"
            if result.figures:
                text += f"\n{textwrap.indent(result.figures, '    ')}\n"

    # An interruption must not cost the results of earlier days.
    draft = path.with_suffix(".new")
    draft.write_text(text, "utf-8")
    draft.replace(path)


def format_row(test, results):
    result = results.get(test.name)
    if not result:
        return f"| {test.name} | never run | | | | |\n"

    cells = [result.status, result.date, result.commit, result.took, result.digest]
    return f"| [{test.name}](#{test.name}) | {' | '.join(cells)} |\n"
