"""Replaces two connectors with transforms under pgbench, goes back to Debezium and switches again, by the steps of the guides.

Each transfer adds one row to pgbench_history and one event to the outbox, so each connector must deliver every row of that table.
"""

import json
import re
import subprocess
from collections import Counter
from pathlib import Path
from typing import Any

from brokers import wait_for
from confluent_kafka import Message
from connect import RELEASE, Settings, Worker
from load import transfers, wait_for_transfers
from servers import Servers, slot_of
from sites import Server
from topics import Topics

UNWRAP: Settings = {
    "table.include.list": "public.pgbench_history,public.holds",
    "column.exclude.list": "public.pgbench_history.tid",
    "decimal.handling.mode": "string",
    "transforms": "unwrap",
    "transforms.unwrap.type": "io.debezium.transforms.ExtractNewRecordState",
    "transforms.unwrap.delete.tombstone.handling.mode": "rewrite",
    "transforms.unwrap.add.fields": "op,source.ts_ms",
}
OUTBOX: Settings = {
    "table.include.list": "public.outbox",
    "transforms": "outbox",
    "transforms.outbox.type": "io.debezium.transforms.outbox.EventRouter",
    "transforms.outbox.table.expand.json.payload": True,
}
SOURCE, SINK = "from-postgres", "to-kafka"


class RoundTrip:
    """One slot and its topics, which Debezium and Tidewire serve in turns."""

    site: Server

    def __init__(self, servers: Servers, binary: Path, worker: Worker, topics: Topics, prefix: str, settings: Settings) -> None:
        self.servers, self.binary, self.worker, self.topics, self.prefix = servers, binary, worker, topics, prefix
        self.connector, self.slot = prefix, slot_of(prefix)
        publication: Settings = {"publication.name": self.slot, "publication.autocreate.mode": "filtered"}
        self.settings = servers.debezium(prefix, "plain") | publication | settings
        self.configuration, self.notes = servers.translate(binary, prefix, self.settings, topics.brokers)
        self.renamed = self.configuration.replace(f'"{SOURCE}"', f'"{SOURCE}-2"').replace(f'"{SINK}"', f'"{SINK}-2"')
        worker.add(self.connector, self.settings)
        wait_for("Debezium's stream", self.is_slot_active)

    def slot_state(self, column: str) -> str:
        self.worker.check()
        return self.servers.sql(f"SELECT {column} FROM pg_replication_slots WHERE slot_name = '{self.slot}'")

    def is_slot_active(self) -> bool:
        return self.slot_state("active AND active_pid IN (SELECT pid FROM pg_stat_replication WHERE state = 'streaming')") == "t"

    def wait_for_confirmation(self, position: str) -> None:
        wait_for("Debezium to confirm changes", lambda: self.slot_state(f"confirmed_flush_lsn > '{position}'") == "t")

    def run_printed_sql(self) -> None:
        script = self.servers.folder / self.prefix / "printed.sql"
        script.write_text("\n".join(line for line in self.notes.splitlines() if line.startswith(" " * 6)))
        self.servers.psql(f"--file={script}")

    def command(self, *arguments: str) -> str:
        url = f"--url=http://127.0.0.1:{self.site.port}"
        return subprocess.check_output([self.binary, *arguments, url], text=True, timeout=120)

    def start_site(self, configuration: str) -> None:
        self.site = self.servers.start_translated_site(self.binary, self.prefix, configuration)

    def stop_site(self) -> None:
        self.site.process.terminate()
        assert self.site.process.wait(120) == 0

    def source(self) -> dict[str, Any]:
        """Returns the status of the configured source. After a rename, the former one is listed too."""
        return next(source for source in self.site.status()["sources"] if source["state"] != "removed")

    def wait_for_advice(self, advice: str) -> None:
        wait_for(f"the advice {advice!r}", lambda: advice in (self.source()["reason"] or ""))

    def take_over(self, configuration: str) -> None:
        """Starts Tidewire, and removes the connector once the source waits for the slot."""
        self.start_site(configuration)
        self.wait_for_advice("once you stop Debezium")
        self.remove_connector()
        wait_for("Tidewire's stream", lambda: self.source()["state"] == "running")

    def remove_connector(self) -> None:
        self.worker.stop(self.connector)
        self.worker.request("DELETE", f"/connectors/{self.connector}")

    def release_slot(self) -> None:
        """Stops Tidewire once the slot is at the position that Kafka has, so that Debezium repeats nothing."""
        self.command("sinks", "pause", SINK)
        wait_for("the source to wait", lambda: self.source()["state"] == "waiting")
        self.stop_site()

    def go_back(self) -> None:
        self.connector = f"{self.prefix}-2"
        self.worker.add(self.connector, self.settings | {"snapshot.mode": "no_data"})
        wait_for("Debezium's stream", self.is_slot_active)

    def check_old_names_get_advice(self, released_at: str) -> None:
        """The old source cannot know where the changes after its position went, so it must not continue."""
        self.wait_for_confirmation(released_at)
        self.start_site(self.configuration)
        self.command("sinks", "resume", SINK)
        self.wait_for_advice("give the source and its sink new names")
        self.stop_site()

    def check_halt_without(self, setting: str) -> None:
        """The topics have passed the check once, but the second switch must not rely on that."""
        configuration, removed = re.subn(rf"^{setting} = .*\n", "", self.renamed, flags=re.MULTILINE)
        assert removed == 1, self.renamed
        self.start_site(configuration)

        def has_halted() -> bool:
            sinks = json.loads(self.site.request("GET", "/v1/status"))["sinks"]
            return any(sink["name"] == f"{SINK}-2" and sink["state"] == "halted" and "do not match" in sink["reason"] for sink in sinks)

        wait_for(f"the check to miss {setting}", has_halted)
        self.stop_site()

    def rows(self, topic: str) -> list[dict[str, Any]]:
        """Returns the values of a topic, after checking that its keys, fields and headers have kept their form."""
        messages = self.topics.read(topic)
        assert len(set(map(form_of, messages))) == 1, f"the messages of {topic} differ: {set(map(form_of, messages))}"
        return [json.loads(message.value()) for message in messages]

    def check_transfers(self, found: list[str], column: str) -> None:
        """Checks that every transfer has arrived, and that only the last one before each of the two switches was repeated."""
        counts, expected = Counter(found), self.servers.sql(f"SELECT aid || ' ' || {column} FROM pgbench_history").splitlines()
        assert set(counts) == set(expected), f"lost: {set(expected) - set(counts)}, surplus: {set(counts) - set(expected)}"
        repeats = len(found) - len(expected)
        assert repeats <= 2, f"repeated: {[transfer for transfer, count in counts.items() if count > 1]}"
        print(f"{self.prefix}: all {len(expected)} transfers arrived through Debezium {RELEASE} and Tidewire in turns; {repeats} repeated")

    def close(self) -> None:
        self.stop_site()
        wait_for("the slot to be free", lambda: self.slot_state("active") == "f")
        self.servers.sql(f"SELECT pg_drop_replication_slot('{self.slot}')")


def form_of(message: Message) -> str:
    """Returns the message without its data: the names and types of its fields, and the names of its headers."""
    parts = [json.loads(part or "null") for part in (message.key(), message.value())]
    names = [list(part) if isinstance(part, dict) else type(part).__name__ for part in parts]
    return str([names, [name for name, _ in message.headers() or [] if not name.startswith("__debezium.context.")]])


def check_unwrapped(trip: RoundTrip) -> None:
    history = trip.rows(f"{trip.prefix}.public.pgbench_history")
    assert all(row["__op"] == "c" and "tid" not in row for row in history), "a row was copied, or has the excluded column"
    trip.check_transfers([f"{row['aid']} {row['mtime']}" for row in history], "(extract(epoch FROM mtime) * 1000000)::int8")
    holds: dict[int, str | None] = {}
    for message in trip.topics.read(f"{trip.prefix}.public.holds"):
        row = json.loads(message.value())
        holds[json.loads(message.key())["aid"]] = None if row["__deleted"] == "true" else row["amount"]
    replayed = {f"{key}|{amount}" for key, amount in holds.items() if amount}
    assert replayed == set(trip.servers.sql("SELECT aid, amount FROM holds").splitlines()), "the replayed holds differ from their table"


def check_routed(trip: RoundTrip) -> None:
    trip.check_transfers([f"{event['aid']} {event['mtime']}" for event in trip.rows("outbox.event.transfer")], "mtime::text")


def switch_back_and_forth(servers: Servers, binary: Path, worker: Worker, topics: Topics) -> None:
    unwrapped, routed = trips = [RoundTrip(servers, binary, worker, topics, *kind) for kind in (("flat", UNWRAP), ("events", OUTBOX))]
    for trip in trips:
        trip.run_printed_sql()
    published_at = servers.sql("SELECT pg_current_wal_lsn()")
    with transfers(servers):
        for trip in trips:
            trip.wait_for_confirmation(published_at)
            trip.take_over(trip.configuration)
        wait_for_transfers(servers)
        for trip in trips:
            trip.release_slot()
        released_at = servers.sql("SELECT pg_current_wal_lsn()")
        # Only the slots have these transfers. A connector that started at the end of the log would lose them.
        wait_for_transfers(servers)
        for trip in trips:
            trip.go_back()
        for trip in trips:
            trip.check_old_names_get_advice(released_at)
        unwrapped.check_halt_without("exclude_fields")
        unwrapped.take_over(unwrapped.renamed)
        # An outbox has no topics until its events are read, so its check needs the slot.
        routed.remove_connector()
        routed.check_halt_without("expand_json")
        routed.start_site(routed.renamed)
        for trip in trips:
            trip.command("sources", "remove", SOURCE, "--tree", trip.prefix, "--keep-slot")
            trip.command("sinks", "remove", SINK, "--tree", trip.prefix)
        wait_for_transfers(servers)
    for trip in trips:
        servers.wait_until_delivered(trip.site, [trip.slot])
        status = trip.site.status()
        assert not status["problems"], status["problems"]
        counts = [table["events"] for table in status["sources"][0]["tables"]]
        assert counts and all(events["inserts"] and not events["copied"] for events in counts), counts
        trip.close()
    check_unwrapped(unwrapped)
    check_routed(routed)
