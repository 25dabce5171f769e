"""Reads and writes RESULTS.md, which is the only record of the release tests.

The file has all that is needed to write it again. A runner thus keeps the results of tests that it
does not know, such as one that was added after it started.
"""

import re
import textwrap
from dataclasses import dataclass

HEADER = """# Results of the release tests

`make test-release` writes this file. It holds the last run of each test, at the full size that the
test had in that commit. Repeat a test when its subject has changed, and all gates before a release.
[Testing](../../docs/internals/testing.md#release-tests) explains the rules.

The column *took* has the time of the test itself, and *builds* that of its programs and tools.
Where *builds* is empty, *took* includes them.
"""
COLUMNS = "| test | result | date | commit | took | builds |\n|---|---|---|---|---|---|\n"
EXPERIMENTS = "\n## Experiments\n"
ROW = re.compile(r"^\| \[([\w-]+)\]\(#\1\) \|(.*)\|$", re.M)
SECTION = re.compile(r"^### ([\w-]+)\nChecks that (.*)\.\n(?:\n((?:    .*\n)+))?", re.M)


@dataclass(frozen=True)
class Result:
    status: str
    date: str
    commit: str
    took: str
    builds: str
    is_gate: bool
    about: str
    figures: str


def read_results(path):
    """Returns each test's result, by name."""
    text = path.read_text("utf-8") if path.exists() else ""
    sections = {name: (about, figures) for name, about, figures in SECTION.findall(text)}

    results = {}
    for row in ROW.finditer(text):
        about, figures = sections[row[1]]
        results[row[1]] = Result(
            *map(str.strip, row[2].split("|")),
            is_gate=row.start() < text.index(EXPERIMENTS),
            about=about,
            figures=textwrap.dedent(figures).rstrip(),
        )
    return results


def record_result(path, name, result):
    """Adds or replaces one test's result, and keeps all others."""
    results = read_results(path) | {name: result}

    text = HEADER
    for heading, is_gate in [("\n## Gates\n", True), (EXPERIMENTS, False)]:
        rows = (format_row(*item) for item in results.items() if item[1].is_gate == is_gate)
        text += f"{heading}{COLUMNS}{''.join(rows)}"

    text += "\n## Figures\n"
    text += "".join(format_section(*item) for item in results.items())

    # An interruption must not cost the results of earlier days.
    draft = path.with_suffix(".new")
    draft.write_text(text, "utf-8")
    draft.replace(path)


def format_row(name, result):
    cells = [result.status, result.date, result.commit, result.took, result.builds]
    return f"| [{name}](#{name}) | {' | '.join(cells)} |\n"


def format_section(name, result):
    figures = result.figures and f"\n{textwrap.indent(result.figures, '    ')}\n"
    return f"\n### {name}\nChecks that {result.about}.\n{figures}"
