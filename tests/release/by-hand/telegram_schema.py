#!/usr/bin/env python3
"""Checks recorded traffic against Telegram's Bot API.

Usage: telegram_schema.py SCHEMA TRAFFIC

SCHEMA is api.json of github.com/PaulSonOfLars/telegram-bot-api-spec. Each line of TRAFFIC is
{"update": …} or {"method": …, "request": …, "response": …}. An uploaded file is {"upload": NAME}.

Record the traffic and check it:

    rm -f /tmp/telegram.jsonl
    export TELEGRAM_RECORD=/tmp/telegram.jsonl
    CHANNEL_SENDERS=50 make test-pages PAGES=channels.test.js
    PAGES_WHOLE_CORPUS=1 make test-pages PAGES=channel-content.test.js
    python3 tests/release/by-hand/telegram_schema.py SCHEMA /tmp/telegram.jsonl
"""

import collections
import json
import sys

SCALARS = {"Integer": (int,), "Float": (int, float), "String": (str,), "Boolean": (bool,)}


def check_value(schema, value, kinds, path):
    """Returns the problems of a value. It needs to match only one of its kinds."""
    results = [check_kind(schema, value, kind, path) for kind in kinds]
    return min(results, key=len)


def check_kind(schema, value, kind, path):
    mismatch = [f"{path}: {value!r} is no {kind}"]
    if kind in SCALARS:
        return [] if type(value) in SCALARS[kind] else mismatch
    if kind == "InputFile":
        return [] if isinstance(value, dict) and list(value) == ["upload"] else mismatch

    if kind.startswith("Array of "):
        if not isinstance(value, list):
            return mismatch
        inner = kind.removeprefix("Array of ")
        return [p for item in value for p in check_kind(schema, item, inner, f"{path}[]")]

    described = schema["types"][kind]
    if "subtypes" in described:
        return check_value(schema, value, described["subtypes"], path)
    return check_fields(schema, value, described, path) if isinstance(value, dict) else mismatch


def check_fields(schema, value, described, path):
    fields = {field["name"]: field for field in described.get("fields", [])}
    required = [name for name, field in fields.items() if field["required"]]
    problems = [f"{path}.{name}: is missing" for name in required if name not in value]

    for name, inner in value.items():
        if name in fields:
            problems += check_value(schema, inner, fields[name]["types"], f"{path}.{name}")
        else:
            problems.append(f"{path}.{name}: is unknown")
    return problems


def check_call(schema, call):
    name = call["method"]
    method = schema["methods"].get(name)
    if method is None:
        return [f"{name}: is unknown"]

    problems = check_fields(schema, call["request"], method, name)
    response = call["response"]
    if response["ok"]:
        return problems + check_value(
            schema, response["result"], method["returns"], f"{name} result"
        )
    parameters = response.get("parameters", {})
    return problems + check_kind(schema, parameters, "ResponseParameters", f"{name} error")


def main():
    with open(sys.argv[1], encoding="utf-8") as file:
        schema = json.load(file)
    with open(sys.argv[2], encoding="utf-8") as file:
        traffic = [json.loads(line) for line in file]

    problems = []
    for record in traffic:
        if "update" in record:
            problems += check_kind(schema, record["update"], "Update", "update")
        else:
            problems += check_call(schema, record)

    counts = collections.Counter(record.get("method", "update") for record in traffic)
    print(f"{schema['version']}: {len(problems)} problems in {dict(sorted(counts.items()))}")
    for problem in sorted(set(problems)):
        print(problem)
    sys.exit(1 if problems or not traffic else 0)


if __name__ == "__main__":
    main()
