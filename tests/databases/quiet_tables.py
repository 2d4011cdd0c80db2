"""Compares what an exactly-once sink of many quiet tables writes to their topics with what it writes to all others."""

import itertools
import json
import time
from collections import Counter
from contextlib import closing
from dataclasses import dataclass
from typing import Any

from broker_traffic import CountingRelay, configure, stored_bytes
from brokers import wait_for
from many_tables import (
    TableReader,
    Tables,
    list_topics,
    pipeline_sections,
    read_progress,
)
from pipeline import Pipeline
from sites import Server, free_port

MAX_RATIO = 5
SINK = "quiet"
# For each kind of message: the settings of both connectors, and those of the sink alone.
MESSAGES: dict[str, tuple[dict[str, object], dict[str, object]]] = {
    "events": ({"mode": "changes", "owner": "site"}, {}),
    "events-without-schemas": ({"mode": "changes", "owner": "site"}, {"schemas_enable": False}),
    "rows": ({}, {}),
}


@dataclass
class Totals:
    """What has happened up to a moment, or between two."""

    seconds: float
    events: int
    event_bytes: int
    stored: Counter[str]
    network_bytes: Counter[str]
    requests: Counter[str]
    records: list[Any]

    def __sub__(self, earlier: Totals) -> Totals:
        kept = [record.offset for record in self.records[: len(earlier.records)]]
        assert kept == [record.offset for record in earlier.records], "compaction has removed records that should be counted"
        return Totals(
            self.seconds - earlier.seconds,
            self.events - earlier.events,
            self.event_bytes - earlier.event_bytes,
            self.stored - earlier.stored,
            self.network_bytes - earlier.network_bytes,
            self.requests - earlier.requests,
            self.records[len(earlier.records) :],
        )

    @property
    def other_topics(self) -> dict[str, int]:
        return {topic: size for topic, size in self.stored.items() if not topic.startswith(f"{SINK}.")}

    @property
    def ratio(self) -> float:
        """Only the keys, values and headers count as events, but the other topics count with all their framing."""
        return sum(self.other_topics.values()) / self.event_bytes


def report(name: str, phase: Totals, progress_topic: str) -> None:
    other, progress = sum(phase.other_topics.values()), phase.stored[progress_topic]
    sizes = sorted(len(record.value or b"") for record in phase.records)
    print(f"{name}, {phase.seconds:.0f} s:")
    print(f"    {phase.events} events: {phase.event_bytes:,} bytes, stored as {phase.stored.total() - other:,}")
    spread = f" (median {sizes[len(sizes) // 2]:,}, largest {sizes[-1]:,})" if sizes else ""
    print(f"    {len(sizes)} progress records: {progress:,} bytes{spread}, {progress / phase.seconds:,.0f} bytes/s")
    print(f"    all other topics: {other:,} bytes {phase.other_topics}" + (f", ratio {phase.ratio:.2f}" if phase.events else ""))
    sent, received = (phase.network_bytes[direction] / phase.seconds for direction in ("sent", "received"))
    print(f"    network: {sent:,.0f} bytes/s sent, {received:,.0f} received, {phase.requests.total() / phase.seconds:.1f} requests/s")
    print(f"    requests: {dict(phase.requests.most_common())}", flush=True)


def report_causes(records: list[Any]) -> None:
    """Prints how each record differs from the one before it."""
    for before, record in itertools.pairwise(record for record in records if record.value):
        old, new = json.loads(before.value), json.loads(record.value)
        fields = ", ".join(sorted(field for field in old | new if old.get(field) != new.get(field)))
        print(f"    a record after {(record.timestamp - before.timestamp) / 1000:.1f} s changes: {fields}")


def measure_quiet_tables(pipeline: Pipeline, count: int, seconds: float, idle_seconds: float, messages: str, seed: int) -> None:
    pipeline.consumer.close()
    # The size of a log shows what was written only as long as nothing is compacted.
    configure(pipeline.broker, "broker", "1", {"log.cleaner.min.compaction.lag.ms": str(24 * 3600 * 1000)})
    tables, relay = Tables(pipeline, count, seed), CountingRelay(pipeline.broker)
    shared, sink = MESSAGES[messages]
    text = pipeline_sections(pipeline, SINK, relay.address, shared, **sink)
    start = Totals(time.monotonic(), 0, 0, stored_bytes(pipeline.broker), *relay.totals(), [])
    site = pipeline.stack.enter_context(closing(Server(pipeline.binary, pipeline.folder / "site", free_port(), text)))
    wait_for("the site", site.status)
    reader = TableReader(pipeline, SINK, tables, site.status)

    def progress_topic() -> str:
        (topic,) = list_topics(pipeline.broker, "tidewire.")
        return topic

    def totals() -> Totals:
        reader.check_complete()
        counts = len(reader.arrived), reader.message_bytes, stored_bytes(pipeline.broker), *relay.totals()
        return Totals(time.monotonic(), *counts, read_progress(pipeline.broker, progress_topic()))

    copied = totals()
    report(f"first copy of {count} tables", copied - start, progress_topic())
    with tables.trickle():
        time.sleep(seconds)
    trickled = totals()
    trickle = trickled - copied
    report("trickle", trickle, progress_topic())
    time.sleep(idle_seconds)
    end = totals()
    report("idle", end - trickled, progress_topic())
    report_causes(end.records[len(trickled.records) - 1 :])
    print(f"the last record: {(end.records[-1].value or b'').decode()[:1000]}")
    print(f"{end.events} events arrived once; problems: {site.status()['problems'] or 'none'}", flush=True)
    assert trickle.ratio < MAX_RATIO, f"the other topics got {trickle.ratio:.2f} times the size of the events, and the limit is {MAX_RATIO}"
