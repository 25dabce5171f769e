#!/usr/bin/env python3
"""Prints the bill of materials of the two programs, as CycloneDX JSON.

It reads `cargo tree`, which selects features as `make release` does. Cargo.lock and
`cargo metadata` also list the crates of tests, benchmarks and build scripts.
"""

import json
import re
import subprocess
import sys
from datetime import datetime, timezone
from pathlib import Path
from urllib.parse import quote
from uuid import uuid4

ROOT = Path(__file__).resolve().parent.parent
PROGRAMS = ("meridian-node", "meridian-cli")

# The C and C++ library that a crate compiles. `version` is a file of the crate and a pattern.
# `texts` are the files with its licences, for notices.py.
# `cpe` is the library's vendor and product in the National Vulnerability Database.
BUNDLED = {
    "aws-lc-sys": {
        "name": "aws-lc",
        "license": "(Apache-2.0 OR ISC) AND Apache-2.0 AND ISC AND MIT AND BSD-3-Clause",
        "version": ("aws-lc/include/openssl/base.h", r'AWSLC_VERSION_NUMBER_STRING "(.+)"'),
        "texts": ["aws-lc/LICENSE", "aws-lc/third_party/fiat/LICENSE"],
    },
    "librocksdb-sys": {
        "name": "rocksdb",
        "license": "(Apache-2.0 OR GPL-2.0-only) AND BSD-3-Clause",
        "version": ("Cargo.toml", r'^version = ".+\+([\d.]+)'),
        "texts": ["rocksdb/LICENSE.Apache", "rocksdb/LICENSE.leveldb", "rocksdb/util/xxhash.h"],
    },
    "libsqlite3-sys": {
        "name": "sqlite",
        "license": "blessing",
        "version": ("sqlite3/sqlite3.h", r'define SQLITE_VERSION +"(.+)"'),
        "texts": ["sqlite3/sqlite3.h"],
        "cpe": "sqlite:sqlite",
    },
    "lz4-sys": {
        "name": "lz4",
        "license": "BSD-2-Clause",
        "version": ("Cargo.toml", r'^version = ".+\+lz4-([\d.]+)'),
        "texts": ["liblz4/lib/LICENSE"],
        "cpe": "lz4_project:lz4",
    },
    "tikv-jemalloc-sys": {
        "name": "jemalloc",
        "license": "BSD-2-Clause",
        "version": ("Cargo.toml", r'^version = ".+\+(.+)"'),
        "texts": ["jemalloc/COPYING"],
    },
}


def run(*command):
    return subprocess.check_output(command, cwd=ROOT, text=True)


def read_crates():
    """Returns the metadata of all crates, by name and version."""
    options = "--format-version=1 --filter-platform=host-tuple --features=jemalloc".split()
    metadata = json.loads(run("cargo", "metadata", "--locked", *options))
    return {(crate["name"], crate["version"]): crate for crate in metadata["packages"]}


def read_linked_crates():
    """Returns the dependencies of each linked crate. Both are given by name and version."""
    options = "--features=jemalloc --edges=normal,no-proc-macro --prefix=depth".split()
    packages = [f"--package={program}" for program in PROGRAMS]
    tree = run("cargo", "tree", "--locked", "--color=never", *options, *packages)

    linked = {}
    path = []
    for depth, name, version in re.findall(r"^(\d+)(\S+) v(\S+)", tree, re.M):
        del path[int(depth) :]
        linked.setdefault((name, version), set())
        if path:
            linked[path[-1]].add((name, version))
        path.append((name, version))
    return linked


def read_checksums():
    """Returns the SHA-256 of each downloaded crate, by name and version."""
    pattern = r'name = "(.+)"\nversion = "(.+)"\nsource = .+\nchecksum = "(.+)"'
    entries = re.findall(pattern, (ROOT / "Cargo.lock").read_text())
    return {(name, version): checksum for name, version, checksum in entries}


def format_purl(ecosystem, name, version):
    return f"pkg:{ecosystem}/{quote(name)}@{quote(version)}"


def describe_component(ecosystem, name, version, licence):
    purl = format_purl(ecosystem, name, version)
    return {
        "type": "library",
        "bom-ref": purl,
        "name": name,
        "version": version,
        "purl": purl,
        "licenses": [{"expression": licence}],
    }


def describe_crate(crate, checksum):
    # Older crates separate alternatives with a slash, which SPDX does not allow.
    licence = re.sub(r" */ *", " OR ", crate["license"])
    component = describe_component("cargo", crate["name"], crate["version"], licence)

    if crate["name"] in PROGRAMS:
        component["type"] = "application"
    if checksum:
        component["hashes"] = [{"alg": "SHA-256", "content": checksum}]
    return component


def describe_bundled_library(crate):
    """Returns the C or C++ library that a crate compiles, if any. Exits if it is unknown."""
    library = BUNDLED.get(crate["name"])
    if not library:
        if crate["links"] and any(needed["name"] == "cc" for needed in crate["dependencies"]):
            sys.exit(f"sbom: {crate['name']} compiles a library; add it to BUNDLED in {__file__}")
        return None

    file, pattern = library["version"]
    source = (Path(crate["manifest_path"]).parent / file).read_text("utf-8")
    version = re.search(pattern, source, re.M)[1]

    component = describe_component("generic", library["name"], version, library["license"])
    if "cpe" in library:
        component["cpe"] = f"cpe:2.3:a:{library['cpe']}:{version}:*:*:*:*:*:*:*"
    return component


def describe_vendored_packages():
    """Returns the scripts and fonts of the pages. `make pages` compares them with these files."""
    versions = json.loads((ROOT / "package.json").read_text())["devDependencies"]
    packages = json.loads((ROOT / "tests/pages/vendored.json").read_text())
    return [
        describe_component("npm", name, versions[name], package["license"])
        for name, package in packages.items()
    ]


def describe_standard_library():
    version = run("rustc", "--version").split()[1]
    return describe_component("generic", "rust-std", version, "MIT OR Apache-2.0")


def main():
    crates = read_crates()
    checksums = read_checksums()
    vendored = describe_vendored_packages()
    standard_library = describe_standard_library()

    components = [standard_library, *vendored]
    dependencies = {"meridian": []}
    for key, linked in sorted(read_linked_crates().items()):
        crate = crates[key]
        component = describe_crate(crate, checksums.get(key))
        components.append(component)

        parts = [format_purl("cargo", name, version) for name, version in sorted(linked)]
        if library := describe_bundled_library(crate):
            components.append(library)
            parts.append(library["purl"])
        if crate["name"] == "meridian-node":
            version = crate["version"]
            parts += [package["purl"] for package in vendored]
        if crate["name"] in PROGRAMS:
            parts.append(standard_library["purl"])
            dependencies["meridian"].append(component["purl"])
        dependencies[component["purl"]] = parts

    product = {"type": "application", "bom-ref": "meridian", "name": "meridian", "version": version}
    timestamp = datetime.now(timezone.utc).isoformat(timespec="seconds")
    bill = {
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "serialNumber": uuid4().urn,
        "version": 1,
        "metadata": {"timestamp": timestamp, "component": product},
        "components": components,
        "dependencies": [{"ref": ref, "dependsOn": parts} for ref, parts in dependencies.items()],
    }
    print(json.dumps(bill, indent=2))


if __name__ == "__main__":
    main()
