#!/usr/bin/env python3
"""Checks the recorded traffic of the WhatsApp stub against Meta's schema.

Usage: whatsapp_schema.py SCHEMA RECORD

SCHEMA is business-messaging-api_v23.0.yaml in https://github.com/facebook/openapi.
As published, it accepts no text message in either direction. `repair_schema` lists the corrections.

Record the traffic and check it:

    rm -f /tmp/whatsapp.jsonl
    export WHATSAPP_RECORD=/tmp/whatsapp.jsonl
    CHANNEL_SENDERS=50 make test-pages PAGES=channels.test.js
    PAGES_WHOLE_CORPUS=1 make test-pages PAGES=channel-content.test.js
    . target/tools/clients/python/bin/activate
    python tests/release/by-hand/whatsapp_schema.py SCHEMA /tmp/whatsapp.jsonl
"""

import json
import re
import sys
from collections import Counter

import yaml
from jsonschema import Draft202012Validator
from jsonschema.exceptions import best_match

PREFIX = "#/components/schemas/"
PATHS = {
    r"/v23\.0/\d{15}/messages": "/{Version}/{Phone-Number-ID}/messages",
    r"/v23\.0/\d{15}/media": "/{Version}/{Phone-Number-ID}/media",
    r"/v23\.0/\d{15}": "/{Version}/{Phone-Number-ID}",
    r"/v23\.0/\d+": "/{Version}/{Media-ID}",
}
# Fields that Meta documents, but that version 23 of the schema lacks. A user id is checked in the
# place of the phone number that it replaces.
NEWER_FIELDS = {"recipient": "to", "from_user_id": "from", "biz_opaque_callback_data": None}


def redirect_references(node, names):
    """Replaces each reference to a key of `names` with one to its value."""
    text = json.dumps(node)
    for old, new in names.items():
        text = text.replace(f'"{PREFIX}{old}"', f'"{PREFIX}{new}"')
    return json.loads(text)


def repair_schema(schemas):
    # Each kind of outgoing message forbids the fields of its own base. Allow exactly those.
    base = schemas["BaseMessageProperties"]["properties"]
    for kind in schemas["Message"]["oneOf"]:
        own = schemas[kind["$ref"].removeprefix(PREFIX)]["allOf"][1]
        own["properties"] = dict.fromkeys(base, {}) | own["properties"]

    # The schema merges several files. The webhooks' types got suffixes, but references did not.
    names = list(schemas)
    webhook_types = names[names.index("WebhookPayload") :]
    renamed = {re.sub(r"_\d$", "", name): name for name in webhook_types}
    for name in webhook_types:
        schemas[name] = redirect_references(schemas[name], renamed)


def remove_newer_fields(node, counts):
    if isinstance(node, list):
        return [remove_newer_fields(item, counts) for item in node]
    if not isinstance(node, dict):
        return node

    counts.update(f"fields outside the schema: {key}" for key in node if key in NEWER_FIELDS)
    renamed = ((NEWER_FIELDS.get(key, key), value) for key, value in node.items())
    return {key: remove_newer_fields(value, counts) for key, value in renamed if key}


def find_schema(message, media_type="application/json"):
    return message["content"][media_type.split(";")[0]]["schema"]


def list_checks(api, exchange):
    """Yields the name, the schema and the value of each body in an exchange."""
    if "webhook" in exchange:
        operation = api["paths"]["/whatsapp/webhooks"]["post"]
        yield "webhooks", find_schema(operation["requestBody"]), exchange["webhook"]
        return

    url = exchange["url"].split("?")[0]
    path = next(path for pattern, path in PATHS.items() if re.fullmatch(pattern, url))
    operation = api["paths"][path][exchange["method"].lower()]
    if "body" in exchange:
        yield "requests", find_schema(operation["requestBody"], exchange["type"]), exchange["body"]

    # Some operations describe no errors.
    response = operation["responses"].get(str(exchange["status"]))
    schema = find_schema(response) if response else {"$ref": PREFIX + "GraphAPIError"}
    yield "responses", schema, exchange["answer"]


def find_error(api, schema, value):
    validator = Draft202012Validator(schema | {"components": api["components"]})
    return best_match(validator.iter_errors(value))


def check_repairs(api):
    """Makes sure that the repaired schema still rejects something."""
    good = {"messaging_product": "whatsapp", "recipient_type": "individual", "to": "1"}
    good |= {"type": "text", "text": {"body": "Hello"}}
    schema = {"$ref": PREFIX + "Message"}
    assert not find_error(api, schema, good)
    for change in [{"surplus": 1}, {"type": "image"}, {"text": {"text": "Hello"}}]:
        assert find_error(api, schema, good | change), change
    assert find_error(api, {"$ref": PREFIX + "IncomingMessage"}, good)


def main(schema_path, record_path):
    with open(schema_path) as file:
        api = json.loads(json.dumps(yaml.safe_load(file), default=str))
    repair_schema(api["components"]["schemas"])
    check_repairs(api)

    counts = Counter()
    with open(record_path) as file:
        for line in file:
            for name, schema, value in list_checks(api, json.loads(line)):
                error = find_error(api, schema, remove_newer_fields(value, counts))
                counts["invalid" if error else f"valid {name}"] += 1
                if error:
                    print(f"{error.json_path}: {error.message[:300]}\n  in {line[:1000]}")

    for name, count in sorted(counts.items()):
        print(f"{name}: {count}")
    is_complete = all(counts[f"valid {name}"] for name in ["requests", "responses", "webhooks"])
    return 0 if is_complete and not counts["invalid"] else 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
