"""Finds the files on which a test's result depends, and computes their digest.

The digest covers contents and relative paths only, so it is the same in every clone.
"""

import collections
import hashlib
import json
import os
import re
import subprocess
from pathlib import Path

# Every build reads these. The core is generated from the protos without depending on their crate.
BUILD_PATHS = (
    "Cargo.toml",
    "Cargo.lock",
    "rust-toolchain.toml",
    "Makefile",
    "proto/proto",
    "tests/scripts/rocksdb-c++",
    "tests/scripts/rustc-dev",
    "tests/scripts/setup.sh",
)
# The files of a crate that its library and its programs do not contain.
TEST_FILE = re.compile(r"(^|/)(tests|benches|testdata)/|[/_]tests\.rs$|(^|/)README\.md$")
# Cargo's graph lacks the files that a crate includes from another directory.
INCLUSION = re.compile(r'(?:#\[path = |include\w*!\(\s*)"(\.\./[^"]+)"')


class WorkTree:
    """The files of a clone that git does not ignore, as they are now, committed or not."""

    def __init__(self, root):
        self.root = root.resolve()
        self.hashes = {}
        self.inclusions = {}

        listing = self.run("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard")
        for name in listing.split("\0"):
            if (self.root / name).is_file():
                self.read_file(name)

        metadata = self.run("cargo", "metadata", "--no-deps", "--offline", "--format-version=1")
        packages = json.loads(metadata)["packages"]
        self.dependencies = {package["name"]: package["dependencies"] for package in packages}
        self.crate_files = self.group_by_crate(packages)

    def run(self, *command):
        return subprocess.check_output(command, cwd=self.root, text=True)

    def read_file(self, name):
        content = (self.root / name).read_bytes()
        self.hashes[name] = hashlib.sha256(content).hexdigest()

        if name.endswith(".rs"):
            paths = (path.removesuffix("/mod.rs") for path in INCLUSION.findall(content.decode()))
            self.inclusions[name] = [os.path.normpath(f"{name}/../{path}") for path in paths]

    def group_by_crate(self, packages):
        """Gives each file to the innermost crate around it, with its path in that crate."""
        crates = {
            Path(package["manifest_path"]).parent.relative_to(self.root): package["name"]
            for package in packages
        }
        files = collections.defaultdict(dict)
        for name in self.hashes:
            if folder := next((path for path in Path(name).parents if path in crates), None):
                files[crates[folder]][name] = name.removeprefix(f"{folder}/")
        return files

    def list_files(self, paths):
        """Returns the files that have one of these paths, or are below one."""
        prefixes = tuple(f"{path}/" for path in paths)
        return {name for name in self.hashes if f"{name}/".startswith(prefixes)}

    def list_sources(self, crates, tested_crates):
        """Returns the sources of crates and their dependencies. Only tested ones include tests."""
        reached = set()
        pending = {*crates, *tested_crates}
        while pending:
            crate = pending.pop()
            reached.add(crate)
            pending |= {
                dependency["name"]
                for dependency in self.dependencies[crate]
                if "path" in dependency and (dependency["kind"] != "dev" or crate in tested_crates)
            } - reached

        sources = {
            name
            for crate in reached
            for name, inner_path in self.crate_files[crate].items()
            if crate in tested_crates or not TEST_FILE.search(inner_path)
        }
        included = [path for name in sources for path in self.inclusions.get(name, ())]
        return sources | self.list_files([*included, *BUILD_PATHS])

    def list_inputs(self, test):
        inputs = self.list_files(test.collect("paths"))
        crates = test.collect("crates")
        tested_crates = test.collect("tested_crates")
        if crates or tested_crates:
            inputs |= self.list_sources(crates, tested_crates)
        return inputs

    def compute_digest(self, test):
        """Returns a digest of a test's inputs and of its commands, which include its size."""
        files = [(name, self.hashes[name]) for name in sorted(self.list_inputs(test))]
        described = json.dumps([test.format_setup(), test.command, files])
        return hashlib.sha256(described.encode()).hexdigest()[:12]
