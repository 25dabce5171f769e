"""Checks that the third-party notices give a licence for each part in a bill of materials.

Usage: notices.py BILL NOTICES
"""

import json
import re
import sys
from pathlib import Path

# Words from the licences of works that are no crates.
PHRASES = {
    "rocksdb": "The LevelDB Authors",
    "sqlite": "here is a blessing",
    "lz4": "Yann Collet",
    "jemalloc": "Jason Evans",
    "preact": "Jason Miller",
    "@fontsource-variable/inter": "SIL OPEN FONT LICENSE",
    "lucide-static": "Lucide Icons and Contributors",
    "language data of Unicode": "UNICODE LICENSE",
}
# A crate's licence file may only point to another file. Each real licence has one of these.
GRANT = re.compile(r"(?i)permission|redistribution|blessing")


def find_problems(components, notices):
    _, *parts = re.split(r"^={100}$", notices, flags=re.M)
    texts = {}
    for names, text in zip(parts[::2], parts[1::2], strict=True):
        for name in names.strip().splitlines():
            texts[name] = texts.get(name, "") + text

    for component in components:
        name = f"{component['name']} {component['version']}"
        if not name.startswith("meridian-") and not GRANT.search(texts.get(name, "")):
            yield f"it has no licence for {name}"

    for work, phrase in PHRASES.items():
        if not any(name.startswith(f"{work} ") and phrase in text for name, text in texts.items()):
            yield f"the licence of {work} lacks '{phrase}'"


def main():
    bill, notices = map(Path, sys.argv[1:])
    components = json.loads(bill.read_text())["components"]
    if problems := list(find_problems(components, notices.read_text("utf-8"))):
        sys.exit("\n".join(f"dist: {notices.name}: {problem}" for problem in problems))
    print("dist: the archive's notices: ok")


if __name__ == "__main__":
    main()
