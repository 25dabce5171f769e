"""Checks a bill of materials against the CycloneDX schema, and against the programs themselves.

Usage: sbom.py FILE PROGRAM...
"""

import json
import re
import sys
from pathlib import Path

from cyclonedx.schema import SchemaVersion
from cyclonedx.spdx import is_expression
from cyclonedx.validation.json import JsonStrictValidator

# Cargo.lock has these for tests, benchmarks, macros and build scripts.
UNSHIPPED = {"proptest", "plotters", "serde_derive", "bindgen", "meridian-sim"}
SHIPPED = {"rocksdb", "sqlite", "aws-lc", "lz4", "jemalloc", "preact", "rust-std"}


def list_linked_crates(program):
    """Returns the crates whose source files the program names in its panic messages."""
    pattern = rb"/registry/src/[^/]+/([\w.+-]+)/src/[\w/]+\.rs"
    return {directory.decode() for directory in re.findall(pattern, program.read_bytes())}


def find_problems(text, programs):
    if error := JsonStrictValidator(SchemaVersion.V1_6).validate_str(text):
        yield f"the schema rejects it: {error}"
        return

    components = json.loads(text)["components"]
    for component in components:
        if not is_expression(component["licenses"][0]["expression"]):
            yield f"the licence of {component['name']} is no SPDX expression"

    names = {component["name"] for component in components}
    yield from (f"it lacks {name}" for name in SHIPPED - names)
    yield from (f"it lists {name}, which is in no program" for name in UNSHIPPED & names)

    listed = {f"{component['name']}-{component['version']}" for component in components}
    for program in programs:
        linked = list_linked_crates(program)
        if not linked:
            yield f"{program.name} names no crate, so it cannot be compared"
        yield from (f"it lacks {crate}, which is in {program.name}" for crate in linked - listed)


def main():
    bill, *programs = map(Path, sys.argv[1:])
    if problems := sorted(find_problems(bill.read_text(), programs)):
        sys.exit("\n".join(f"dist: {bill.name}: {problem}" for problem in problems))
    print("dist: the bill of materials: ok")


if __name__ == "__main__":
    main()
