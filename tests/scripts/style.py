#!/usr/bin/env python3
"""Measures the rules of CONTRIBUTING.md that a program can check.

tests/scripts/style.py            measure the working tree; fail if a figure exceeds its limit
tests/scripts/style.py --list     also list every finding
"""

import argparse
import json
import os
import re
import subprocess
import sys
from collections import defaultdict
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SUFFIXES = (".rs", ".proto")
TEST_FILE = re.compile(r"(^|/)(tests|benches|examples)/|tests\.rs$")
# The folders of node/, from the top. Each may use only those after it.
LAYERS = ("services", "helpdesk", "cluster", "routing", "base")


def run_git(*args):
    return subprocess.check_output(["git", "-C", ROOT, *args])


def read_working_tree():
    paths = (p for top in ("proto", "node", "cli", "tests") for p in (ROOT / top).rglob("*"))
    paths = (p.relative_to(ROOT) for p in paths if p.suffix in SUFFIXES)
    return {str(p): (ROOT / p).read_text("utf-8") for p in paths if "target" not in p.parts}


def drop_unit_tests(text):
    return text.split("#[cfg(test)]\nmod tests {")[0]


def select_product(sources):
    """Returns the code that ships, without its tests and comments."""
    return {
        path: re.sub(r"^\s*//.*", "", drop_unit_tests(text), flags=re.M)
        for path, text in sources.items()
        if not TEST_FILE.search(path)
    }


def list_doc_comments(rust):
    """Yields the file and first line of each doc comment."""
    for path, text in rust.items():
        for block in re.finditer(r"^ *//[/!] ?(.*)\n(?: *//[/!].*\n)*", text, re.M):
            yield path, block[1]


def find_repeated_types(rust):
    """Finds type names that three or more files define."""
    files = defaultdict(set)
    definition = r"^(?:pub(?:\(\w+\))? )?(?:struct|enum|trait|type) (\w+)"
    for path, text in rust.items():
        for name in re.findall(definition, text, re.M):
            files[name].add(path)
    return [f"{name}: {' '.join(sorted(paths))}" for name, paths in files.items() if len(paths) > 2]


def expand_use_tree(tree):
    """Returns the paths of a tree such as `a::{b, c::d}`, each as a list of names."""
    paths, prefixes, path = [], [[]], []
    for token in re.findall(r"\w+|[{},]", re.sub(r" as \w+", "", tree)) + [","]:
        if token == "{":
            prefixes.append(prefixes[-1] + path)
            path = []
        elif token in ",}":
            if path:
                paths.append(prefixes[-1] + path)
            path = []
            if token == "}":
                prefixes.pop()
        else:
            path.append(token)
    return paths


def list_imports(product):
    """Yields a crate, one of its modules, and a path in that crate that the module names."""
    pattern = r"(?<![:\w])(crate::|(?:super::)+)((?:\w+::)*(?:\w+|{[^;]*))"
    for path, text in product.items():
        crate, in_src, name = path.removesuffix(".rs").removesuffix("/mod").partition("/src/")
        module = name.split("/")
        for root, tree in re.findall(pattern, text) if in_src else []:
            parent = [] if root == "crate::" else module[: -root.count("super")]
            for target in expand_use_tree(tree):
                yield crate, module, parent + target


def find_import_cycles(product):
    """Finds the modules at the top of a crate that import themselves through others."""
    imports = defaultdict(set)
    for crate, module, target in list_imports(product):
        if module[:1] != target[:1]:
            imports[crate, "".join(module[:1])].add((crate, "".join(target[:1])))

    def find_reachable(start):
        reached, pending = set(), [start]
        while pending:
            new = imports.get(pending.pop(), set()) - reached
            reached |= new
            pending += new
        return reached

    findings = []
    for module, targets in imports.items():
        if back := sorted(target[1] for target in targets if module in find_reachable(target)):
            findings.append(f"{'/src/'.join(module)} imports {', '.join(back)}")
    return findings


def list_dependencies():
    """Yields the folder of each of our crates with that of each one that it depends on."""
    command = ["cargo", "metadata", "--no-deps", "--offline", "--format-version=1"]
    for package in json.loads(subprocess.check_output(command, cwd=ROOT))["packages"]:
        folder = os.path.relpath(Path(package["manifest_path"]).parent, ROOT)
        for dependency in package["dependencies"]:
            if "path" in dependency:
                yield folder, os.path.relpath(dependency["path"], ROOT)


def find_upward_uses(rust):
    """Finds crates and included files that one folder of node/ takes from a higher one."""

    def find_depth(path):
        parts = [*path.split("/"), ""]
        if parts[0] != "node":
            return None
        # The program stands above all five.
        return LAYERS.index(parts[1]) if parts[1] in LAYERS else -1

    uses = list(list_dependencies())
    for path, text in rust.items():
        included = re.findall(r'(?:#\[path = |include\w*!\(\s*)"(\.\./[^"]+)"', text)
        uses += [(path, os.path.normpath(f"{path}/../{name}")) for name in included]

    findings = [f"{path.parent.name} is in no layer" for path in ROOT.glob("node/*/Cargo.toml")]
    for user, used in uses:
        depths = find_depth(user), find_depth(used)
        if None not in depths and depths[1] < depths[0]:
            findings.append(f"{user} uses {used}")
    return findings


def find_stray_chat_writes(product):
    """Finds code of the core's behaviour that changes or reindexes a chat outside `edit.rs`."""
    method = r"(?:get_mut|values_mut|iter_mut|insert|entry|remove|retain)"
    write = rf"\b(?:self|state)\s*\.(?:chats\s*\.{method}|(?:un)?index_(?:chat|visitor))\("
    return [
        f"{path}: {''.join(found.split())}"
        for path, text in product.items()
        # The invariants keep copies of chats in maps of their own.
        if re.search(r"/behaviour/(?!edit\.rs|invariants/)", path)
        for found in re.findall(write, text)
    ]


def find_judges_imports(rust):
    """Finds the judge's uses of anything but the core's data types and its own calendar."""
    foreign = r"\b(?:meridian_core::(?!command::|ids::|model::)|crate::(?!hours::))[\w{]+"
    judge = {path: text for path, text in rust.items() if "/tests/turns/judge/" in path}
    findings = [
        f"{path}: {use}" for path, text in judge.items() for use in re.findall(foreign, text)
    ]
    return findings if judge else ["the judge has moved"]


def read_prose(page):
    """Returns a Markdown page without its code blocks."""
    return re.sub(r"^ *```.*?^ *```", "", page.read_text("utf-8"), flags=re.M | re.S)


def list_anchors(page):
    headings = re.findall(r"^#+ (.*)", read_prose(page), re.M)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def find_broken_links():
    """Finds relative links in Markdown pages whose file or heading does not exist."""
    findings = []
    for page in [*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md"), *ROOT.glob("node/**/*.md")]:
        if "node_modules" in page.parts:
            continue
        for link in set(re.findall(r"\]\(([^):\s]+)\)", read_prose(page))):
            path, _, anchor = link.partition("#")
            target = page.parent / path if path else page
            if not target.exists() or (anchor and anchor not in list_anchors(target)):
                findings.append(f"{page.relative_to(ROOT)}: {link}")
    return findings


def find_wrong_sizes():
    """Finds the sizes of folders in ARCHITECTURE.md that are off by more than a tenth."""
    row = r"^\|[^|]*\]\((node/[\w/]+)\)\** \| \**([\d,]+)\** \|"
    sizes = re.findall(row, (ROOT / "ARCHITECTURE.md").read_text("utf-8"), re.M)

    findings = [] if sizes else ["the table of sizes is missing"]
    for folder, stated in sizes:
        patterns = [f"{folder}/*.{end}" for end in ("rs", "js", "css")]
        paths = run_git("ls-files", *patterns, ":(exclude,attr:linguist-generated)")
        lines = sum(
            drop_unit_tests((ROOT / path).read_text("utf-8")).count("\n")
            for path in paths.decode().splitlines()
            if not TEST_FILE.search(path) and (ROOT / path).exists()
        )
        if abs(int(stated.replace(",", "")) - lines) > lines / 10:
            findings.append(f"{folder} has {lines:,} lines, not {stated}")
    return findings


def find_unused_pictures():
    """Finds files of docs/images that no Markdown page shows."""
    shown = run_git("grep", "-ohE", r"images/[a-z0-9.-]+\)", "--", "*.md").decode()
    pictures = (ROOT / "docs/images").iterdir()
    return [path.name for path in pictures if f"images/{path.name})" not in shown]


def find_unknown_targets():
    """Finds commands such as `make test` whose target the Makefile lacks."""
    targets = re.findall(r"^([a-z][a-z0-9-]*):", (ROOT / "Makefile").read_text(), re.M)
    # The changelog speaks of earlier releases.
    search = ["grep", "-IoE", "(`|run: )make [a-z][a-z0-9-]*", "--", ".", ":!CHANGELOG.md"]
    mentions = run_git(*search).decode().splitlines()
    return [mention for mention in mentions if mention.split()[-1] not in targets]


def find_unpinned_actions():
    """Finds actions of other repositories without a full commit hash and a version comment."""
    pinned = r"\./\S+|[\w./-]+@[0-9a-f]{40} # v\d\S*"
    return [
        f"{path.relative_to(ROOT)}: {action}"
        for path in ROOT.glob(".github/**/*.y*ml")
        for action in re.findall(r"^[^#\n]*\buses[\"']? *:\s*(.*)", path.read_text("utf-8"), re.M)
        if not re.fullmatch(pinned, action)
    ]


def find_misnamed_tests(rust):
    """Finds tests whose name and `#[ignore]` disagree. Cargo reads the one, nextest the other."""
    reasons = {
        "slow_": "slow",
        "variant_": "make test-variants",
        "manual_": "(by hand:|make test-release) .+",
        "": "(needs .+)?",
    }
    test = r"((?: *#\[.*\n)+) *(?:async )?fn ((slow_|variant_|manual_|)\w+)"
    findings = []
    for path, text in rust.items():
        for attributes, name, prefix in re.findall(f"(?m)^{test}", text):
            ignore = re.search(r'#\[ignore(?: = "(.*)")?', attributes)
            reason = (ignore[1] or "none") if ignore else ""
            is_test = re.search(r"#\[(tokio::)?test\b", attributes)
            if is_test and not re.fullmatch(reasons[prefix], reason):
                findings.append(f"{path}: {name}")
    return findings


def measure(sources):
    """Returns rows of title, figure, limit and findings."""
    rust = {path: text for path, text in sources.items() if path.endswith(".rs")}
    product = select_product(sources)
    docs = list(list_doc_comments(rust))
    opening = r"(What(ever)?|Who(ever|m|se)?|Where|How|Whether|So many|That)\b"
    questions = [f"{path}: {line}" for path, line in docs if re.match(opening, line)]
    wide = [
        f"{path}: {line.strip()}"
        for path, text in sources.items()
        for line in text.splitlines()
        # Tables and links cannot be wrapped.
        if len(line) > 100 and re.match(r" *//(?![/!]? \||.*://)", line)
    ]
    counted = [
        ("broken links in Markdown", 0, find_broken_links()),
        ("sizes in ARCHITECTURE.md that are off by a tenth", 0, find_wrong_sizes()),
        ("pictures that no page shows", 0, find_unused_pictures()),
        ("mentions of make targets that do not exist", 0, find_unknown_targets()),
        ("actions that are not pinned by hash", 0, find_unpinned_actions()),
        ("tests whose name and #[ignore] disagree", 0, find_misnamed_tests(rust)),
        ("comment lines over 100 columns", 0, wide),
        ("type names in three or more files", 0, find_repeated_types(rust)),
        ("product modules in import cycles", 0, find_import_cycles(product)),
        ("uses that run up between the folders of node/", 0, find_upward_uses(rust)),
        ("changes of a chat outside edit.rs", 0, find_stray_chat_writes(product)),
        ("ways in which the judge could ask the router", 0, find_judges_imports(rust)),
    ]
    percent = round(100 * len(questions) / len(docs), 1)
    return [
        ("doc comments that begin with What, Who, Where, How (%)", percent, 1, questions),
        *((title, len(findings), limit, findings) for title, limit, findings in counted),
    ]


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--list", action="store_true")
    args = parser.parse_args()
    failed = False
    print(f"{'':56}{'now':>8}{'limit':>8}")
    for title, figure, limit, findings in measure(read_working_tree()):
        print(f"{title:56}{figure:>8}{limit:>8}")
        exceeded = figure > limit
        failed |= exceeded
        if exceeded or args.list:
            for finding in sorted(findings):
                print(f"    {finding}")
    if failed:
        sys.exit("style: a figure exceeds its limit; see CONTRIBUTING.md")


if __name__ == "__main__":
    main()
