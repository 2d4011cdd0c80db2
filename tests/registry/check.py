"""Checks that Confluent's deserializers read what a Tidewire binary sends. `scripts/registry check` runs it."""

import json
import os
import signal
import subprocess
import sys
import time
from datetime import date, datetime
from decimal import Decimal
from pathlib import Path
from uuid import UUID

from ports import free_port
from read import messages, read

BINARY, BROKERS, REGISTRY, FOLDER, REGISTRY_PID = sys.argv[1:]
CARD = "4111111111111111"
TOTAL = "-123456789012345678901234567890123456.78"
ORDER_UUID = "3f2504e0-4f89-41d3-9a0c-0305e82c3301"
PLACED_AT = datetime.fromisoformat("2026-01-02T03:04:05.123456+00:00")
ORDER = json.dumps({
    "id": 2**63 - 1, "uuid": ORDER_UUID, "total": TOTAL, "weight": 0.1, "paid": True, "card": CARD, "state": "paid",
    "placed_at": "2026-01-02T04:04:05.123456+01:00", "due": "2026-02-01", "customer": {"city": "Zürich"},
    "items": [{"sku": "pen", "price": 1.28}, {"sku": "ink", "price": -1.29}, {"sku": "bag"}], "logo": "AP8=",
})
COLUMNS = {
    "id": "long", "total": "decimal(38,2)", "weight": "double", "paid": "boolean", "card": "string",
    "placed_at": "timestamp", "customer": "json", "/customer/city as city": "string",
    "/items/*/price as prices": "array<decimal(6,2)>",
}
PRICE = {"type": "fixed", "name": "Price", "size": 4, "logicalType": "decimal", "precision": 6, "scale": 2}
ITEM = {"type": "record", "name": "Item", "fields": [
    {"name": "sku", "type": "string"}, {"name": "price", "type": ["null", PRICE], "default": None},
]}
AVRO_FIELDS = [
    {"name": "id", "type": "long"},
    {"name": "uuid", "type": {"type": "string", "logicalType": "uuid"}},
    {"name": "total", "type": {"type": "bytes", "logicalType": "decimal", "precision": 38, "scale": 2}},
    {"name": "card", "type": "string"},
    {"name": "state", "type": {"type": "enum", "name": "State", "symbols": ["new", "paid"]}},
    {"name": "placed_at", "type": {"type": "long", "logicalType": "timestamp-micros"}},
    {"name": "due", "type": {"type": "int", "logicalType": "date"}},
    {"name": "customer", "type": {"type": "map", "values": "string"}},
    {"name": "items", "type": {"type": "array", "items": ITEM}},
    {"name": "logo", "type": "bytes"},
    {"name": "currency", "type": "string", "default": "CHF"},
]
JSON_SCHEMA = {
    "$schema": "http://json-schema.org/draft-07/schema#", "type": "object", "required": ["id", "card"],
    "properties": {"id": {"type": "integer"}, "card": {"type": "string"}},
}
TOPICS = ["avro-columns", "json-columns", "avro-file", "json-file"]


HTTP, REPLICATION = f"127.0.0.1:{free_port()}", f"127.0.0.1:{free_port()}"


def tidewire(*arguments):
    command = [BINARY, *arguments, "--url", f"http://{HTTP}"]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


def eventually(what, probe):
    deadline, error = time.monotonic() + 120, None
    while time.monotonic() < deadline:
        try:
            if result := probe():
                return result
        except (subprocess.CalledProcessError, KeyError) as not_yet:
            error = not_yet
        time.sleep(0.2)
    sys.exit(f"timed out: {what} ({error})\n{tidewire('sinks', 'list')}")


def sink(name, columns):
    text = f'''name = "{name}"
tree = "orders"
type = "kafka"
brokers = "{BROKERS}"
topic = "{name}"
partitions = 1
connect_timeout = "10s"
delivery = "{"exactly_once" if name == "avro-columns" else "at_least_once"}"
format = "{"avro" if name.startswith("avro") else "json_schema"}"
schema_registry = {{ url = "{REGISTRY}" }}
mask_fields = ["/card"]
'''
    if name.endswith("file"):
        return f'{text}schema_file = "{name}.json"\n'
    return text + "columns = { " + ", ".join(f'"{key}" = "{kind}"' for key, kind in columns.items()) + " }\n"


def configure(columns, avro_fields):
    """The last sink is left out, because a command adds it."""
    Path("avro-file.json").write_text(json.dumps({"type": "record", "name": "Order", "fields": avro_fields}))
    head = f'[cluster]\nid = "eu-west"\nsecrets_dir = "secrets"\n[listen]\nhttp = "{HTTP}"\nreplication = "{REPLICATION}"\n'
    sinks = "".join(f"[[sinks]]\n{sink(name, columns)}" for name in TOPICS[:3])
    Path("tidewire.toml").write_text(f'{head}[[trees]]\nname = "orders"\n{sinks}')
    subprocess.run([BINARY, "config", "check", "tidewire.toml"], check=True, stdout=subprocess.DEVNULL)


def delivered(topic, key, reader_version=None):
    """Waits for a message with this key, and returns the last value of each key."""
    eventually(f"{key} in {topic}", lambda: key in dict(messages(BROKERS, topic)))
    return dict(read(BROKERS, REGISTRY, topic, reader_version))


def expect(found, expected):
    assert found == expected, f"\nfound:    {found}\nexpected: {expected}"


def reason(name, containing):
    def probe():
        lines = tidewire("sinks", "list").splitlines()
        return next((line for line in lines if name in line and containing in line), None)

    return eventually(f"{name} reports {containing}", probe)


def reload(server, columns, avro_fields):
    """Changes the schemas of the first three sinks, and waits until they have been restarted."""
    configure(columns, avro_fields)
    reloads = Path("log").read_text().count("configuration read again")
    server.send_signal(signal.SIGHUP)
    eventually("the reload", lambda: Path("log").read_text().count("configuration read again") > reloads)


def check_types():
    for key in "gone", "first":
        tidewire("put", "orders", key, ORDER)
    tidewire("delete", "orders", "gone")
    tidewire("put", "orders", "second", ORDER)
    row = {"key": "first", "id": 2**63 - 1, "weight": 0.1, "paid": True, "card": "***", "city": "Zürich"}
    prices = [Decimal("1.28"), Decimal("-1.29"), None]
    expected = [
        row | {"total": Decimal(TOTAL), "placed_at": PLACED_AT, "customer": {"city": "Zürich"}, "prices": prices},
        row | {
            "total": float(TOTAL), "placed_at": "2026-01-02T03:04:05.123456Z", "customer": {"city": "Zürich"},
            "prices": [1.28, -1.29, None],
        },
        {
            "id": 2**63 - 1, "uuid": UUID(ORDER_UUID), "total": Decimal(TOTAL), "card": "***", "state": "paid",
            "placed_at": PLACED_AT, "due": date(2026, 2, 1), "customer": {"city": "Zürich"}, "logo": b"\0\xff",
            "items": [{"sku": sku, "price": price} for sku, price in zip(["pen", "ink", "bag"], prices, strict=True)],
            "currency": "CHF",
        },
        json.loads(ORDER) | {"card": "***"},
    ]
    for topic, value in zip(TOPICS, expected, strict=True):
        found = delivered(topic, "second")
        if topic == "avro-columns":
            found["first"]["customer"] = json.loads(found["first"]["customer"])
        expect((found["first"], found["gone"]), (value, None))
        assert not any(CARD.encode() in (raw or b"") for _, raw in messages(BROKERS, topic))
        print(f"{topic}: every type, a masked field and a tombstone")


def check_compatible_change(server):
    note = {"name": "note", "type": ["null", "string"], "default": None}
    reload(server, COLUMNS | {"note": "string"}, [*AVRO_FIELDS, note])
    tidewire("put", "orders", "third", json.dumps(json.loads(ORDER) | {"note": "gift"}))
    for topic in TOPICS[:3]:
        as_written, as_new = delivered(topic, "third"), delivered(topic, "third", 2)
        expect(("note" in as_written["first"], as_written["third"]["note"]), (False, "gift"))
        expect((as_new["first"].get("note"), as_new["third"]["note"]), (None, "gift"))
        if topic.startswith("avro"):
            expect(delivered(topic, "third", 1)["third"].keys(), as_written["first"].keys())
        print(f"{topic}: old and new messages across a compatible change")


def check_incompatible_change(server):
    reload(server, COLUMNS | {"paid": "json", "id": "decimal"}, [*AVRO_FIELDS, {"name": "weight", "type": "double"}])
    tidewire("put", "orders", "fourth", ORDER)
    for topic in TOPICS[:3]:
        line = reason(topic, "incompatible")
        assert "halted" in tidewire("sinks", "list") and "fourth" not in dict(messages(BROKERS, topic))
        print(" ".join(line.split())[:400])


def check_outage_and_rollback(server):
    os.kill(int(REGISTRY_PID), signal.SIGSTOP)
    try:
        reload(server, COLUMNS, AVRO_FIELDS)
        for topic in TOPICS[:3]:
            reason(topic, "did not respond")
    finally:
        os.kill(int(REGISTRY_PID), signal.SIGCONT)
    for topic in TOPICS:
        expect(delivered(topic, "fourth")["fourth"]["id"], 2**63 - 1)
    expect([key for key, _ in messages(BROKERS, TOPICS[0])], ["gone", "first", "gone", "second", "third", "fourth"])
    print("the sinks wait for the registry, and resume with their first schema")


def main():
    Path(FOLDER, "secrets").mkdir(parents=True)
    os.chdir(FOLDER)
    configure(COLUMNS, AVRO_FIELDS)
    Path("secrets/json-file.json").write_text(json.dumps(JSON_SCHEMA))
    Path("sink.toml").write_text(sink("json-file", {}))
    with open("log", "w") as log:
        server = subprocess.Popen([BINARY, "serve", "-c", "tidewire.toml"], stdout=log, stderr=log)
    try:
        eventually("the start", lambda: tidewire("sinks", "list"))
        tidewire("sinks", "add", "sink.toml")
        check_types()
        check_compatible_change(server)
        check_incompatible_change(server)
        check_outage_and_rollback(server)
        assert CARD not in Path("log").read_text()
    except BaseException:
        print(Path("log").read_text()[-4000:], file=sys.stderr)
        raise
    finally:
        server.kill()
        server.wait()


main()
