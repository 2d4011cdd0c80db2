"""Compares the messages that Debezium and Tidewire make of the same workload."""

import os
import re
from collections.abc import Iterator
from itertools import zip_longest
from pathlib import Path

import recording
from brokers import wait_for
from confluent_kafka import Message
from connect import ENCODINGS
from recording import Transcript
from servers import Servers, slot_of
from topics import Topics, as_text

PREFIXES = {f"shop-{encoding}": encoding for encoding in ENCODINGS}
# The tables of the last copied row and of the last change.
LAST_COPIED, LAST_CHANGED = "public.unique_several", "public.created_later"

# Only these values may differ. They must still be present, and have the same type.
CONNECTOR_FIELDS = ("version",)
PROCESSING_TIMES = ("ts_ms", "ts_us", "ts_ns")
# These fields of `source` differ between two snapshots, and between two runs of the workload.
POSITION_FIELDS = ("ts_ms", "ts_us", "ts_ns", "sequence", "txId", "lsn")
# Tidewire does not send the headers with this prefix, which name Debezium's connector, task and run.
CONNECTOR_HEADERS = "__debezium.context."


def blank(text: str, fields: tuple[str, ...]) -> str:
    names = "|".join(fields)
    text = re.sub(rf'"({names})":"(?:[^"\\]|\\.)*"', r'"\1":""', text)
    return re.sub(rf'"({names})":\d+', r'"\1":0', text)


def line_of(message: Message, registry: str, keep_positions: bool) -> str:
    value = as_text(message.value(), registry)
    if found := re.fullmatch(r'(.*)("source":\{.*)("op":.*)', value):
        rows, source, rest = found.groups()
        if not keep_positions or rest.startswith('"op":"r"'):
            source = blank(source, POSITION_FIELDS)
        value = rows + blank(source, CONNECTOR_FIELDS) + blank(rest, PROCESSING_TIMES)
    headers = " ".join(f"{name}={repr(text)[2:-1]}" for name, text in message.headers() or [] if not name.startswith(CONNECTOR_HEADERS))
    # Kafka Connect sends a message without a key to any partition.
    partition = "-" if message.key() is None else str(message.partition())
    return "\t".join((partition, as_text(message.key(), registry, keep_bytes=True), value, headers or "-"))


def transcribe(topics: Topics, registry: str, *, keep_positions: bool) -> Transcript:
    def place(message: Message) -> tuple[bool, int]:
        return (True, message.timestamp()[1]) if message.key() is None else (False, message.partition())

    transcript: Transcript = {}
    for prefix in PREFIXES:
        for message in sorted(topics.read(prefix + "."), key=place):
            transcript.setdefault(message.topic(), []).append(line_of(message, registry, keep_positions))
    return transcript


class Debezium:
    def __init__(self, servers: Servers) -> None:
        servers.start_registry()
        self.topics = Topics(servers.start_broker("debezium-broker"))
        self.worker = servers.start_worker(self.topics.brokers)
        for prefix, encoding in PREFIXES.items():
            settings = {
                # Debezium's snapshot ignores the publication. It would send the rows of partitions under their root too.
                "table.exclude.list": r"work\..*,public\.parted",
                "column.exclude.list": r".*\.location",
                "skipped.operations": "t" if encoding == "plain" else "none",
            }
            self.worker.add(prefix, servers.debezium(prefix, encoding) | settings)
        self.wait_for_topics(LAST_COPIED)

    def wait_for_topics(self, table: str) -> None:
        wait_for(table, lambda: self.worker.check() or all(self.topics.exists(f"{prefix}.{table}") for prefix in PREFIXES), 600)

    def finish(self) -> Topics:
        self.wait_for_topics(LAST_CHANGED)
        for prefix in PREFIXES:
            self.worker.stop(prefix)
        return self.topics


class Tidewire:
    """A site with a broker of its own, so that its topics and subjects have the same names as Debezium's."""

    def __init__(self, servers: Servers, binary: Path) -> None:
        self.servers, self.topics = servers, Topics(servers.start_broker("tidewire-broker"))
        self.slots, sections = [f"tidewire_{slot_of(prefix)}" for prefix in PREFIXES], ""
        for slot, (prefix, encoding) in zip(self.slots, PREFIXES.items(), strict=True):
            sink = {"brokers": self.topics.brokers, "send_truncates": encoding != "plain", "exclude_fields": ["/location"]}
            sections += servers.tidewire(prefix, encoding, {"slot": slot}, sink)
        self.site = servers.start_site(binary, sections)
        wait_for("the copy", lambda: self.site.status() and all(self.topics.exists(f"{prefix}.{LAST_COPIED}") for prefix in PREFIXES))

    def finish(self) -> Topics:
        self.servers.wait_until_delivered(self.site, self.slots)
        return self.topics


def differences(expected: list[str], found: list[str]) -> Iterator[str]:
    for lines in zip_longest(expected, found, fillvalue="no message"):
        for part, *texts in zip(("partition", "key", "value", "headers"), *(line.split("\t") for line in lines), strict=False):
            if texts[0] != texts[1]:
                start = max(0, len(os.path.commonprefix(texts)) - 60)
                yield f"{part}\n    Debezium: {texts[0][start : start + 160]}\n    Tidewire: {texts[1][start : start + 160]}"


def assert_equal(expected: Transcript, found: Transcript) -> None:
    different = sorted(topic for topic in expected.keys() | found.keys() if expected.get(topic) != found.get(topic))
    for topic in different:
        for difference in list(dict.fromkeys(differences(expected.get(topic, []), found.get(topic, []))))[:3]:
            print(f"{topic}: {difference}")
    assert not different, f"{len(different)} of {len(expected)} topics differ"
    print(f"{sum(map(len, expected.values()))} messages in {len(expected)} topics equal Debezium's")


def create_tables(servers: Servers) -> None:
    servers.psql("--set=base=0", "--file=types.sql", "--file=tables.sql", "--file=rows.sql")


def change_tables(servers: Servers) -> None:
    servers.psql("--set=base=100", "--file=rows.sql", "--file=changes.sql")


def record(servers: Servers) -> None:
    create_tables(servers)
    debezium = Debezium(servers)
    change_tables(servers)
    recording.save(transcribe(debezium.finish(), servers.registry, keep_positions=False))


def compare_with_debezium(servers: Servers, binary: Path) -> None:
    create_tables(servers)
    products = Debezium(servers), Tidewire(servers, binary)
    change_tables(servers)
    assert_equal(*(transcribe(product.finish(), servers.registry, keep_positions=True) for product in products))


def compare_with_recording(servers: Servers, binary: Path) -> None:
    expected = recording.load()
    servers.registry = recording.serve_schemas(expected, servers.stack)
    create_tables(servers)
    tidewire = Tidewire(servers, binary)
    change_tables(servers)
    assert_equal(expected, transcribe(tidewire.finish(), servers.registry, keep_positions=False))
