"""Applies migrations while change events go to the manual's receiver and to Kafka, and kills the site during copies."""

import json
import time
from contextlib import closing
from itertools import islice

from application import Load, fill_empty_tables, migrate
from brokers import wait_for
from event_receiver import ReceivedTables, Webhook
from kafka import KafkaConsumer
from migrations import SECONDS, TABLES, comparable
from pipeline import Pipeline
from sites import Server, free_port, section

# The receivers are compared after this many migrations, so that most migrations overtake the copy for an earlier one.
GROUP = 20
# A copy of this table takes long enough to be interrupted.
BALLAST = "CREATE TABLE ballast (id int PRIMARY KEY, cents bigint); INSERT INTO ballast SELECT id, id FROM generate_series(1, 30000) id"


class EventReceivers:
    def __init__(self, pipeline: Pipeline) -> None:
        self.pipeline, self.kills, stack = pipeline, 0, pipeline.stack
        self.copies = {"the webhook": ReceivedTables(pipeline.folder / "copy.db"), "Kafka": ReceivedTables(pipeline.folder / "kafka.db")}
        webhook = stack.enter_context(closing(Webhook(pipeline.folder)))
        settings = {"auto_offset_reset": "earliest", "metadata_max_age_ms": 1000, "check_crcs": False}
        self.consumer = stack.enter_context(pipeline.broker.client(KafkaConsumer, isolation_level="read_committed", **settings))
        self.consumer.subscribe(pattern=r"^shop\.public\.")
        self.messages: set[tuple[int, bytes]] = set()
        shared = {"tree": "hook", "mode": "changes"}
        login = {"url": pipeline.url("postgres"), "password_file": str(pipeline.postgres.password_file)}
        text = (
            pipeline.event_sections({}, partitions=2)
            + section("[[trees]]", name="hook")
            + section("[[sources]]", name="hook", type="postgres", publication="everything", slot="hook", **login, **shared)
            + section("[[sinks]]", name="hook", type="http", source="hook", **webhook.settings, **shared)
        )
        self.site = stack.enter_context(closing(Server(pipeline.binary, pipeline.folder / "site", free_port(), text)))
        wait_for("the site", self.site.status)

    def read_kafka(self) -> None:
        events = []
        for batch in self.consumer.poll(timeout_ms=200, max_records=100_000).values():
            for message in batch:
                change, event_id = json.loads(message.value), dict(message.headers)["tw-id"]
                assert (message.partition, event_id) not in self.messages, f"Kafka has event {event_id} twice"
                self.messages.add((message.partition, event_id))
                table, key = "{schema}.{table}".format(**change["source"]), json.loads(message.key or "null")
                events.append({"id": event_id.decode(), "table": table, "key": key, "value": change})
        self.copies["Kafka"].apply(events)

    def kill_during_copy(self) -> None:
        """Migrates the large table, and kills the site once one of its sources, in turn, has sent a part of it."""
        name, deadline, migrate_at = ("db", "hook")[self.kills % 2], time.monotonic() + SECONDS, 0.0
        while True:
            # A fast copy can pass between two requests for the status.
            if time.monotonic() > migrate_at:
                self.pipeline.source.execute("ALTER TABLE ballast ALTER cents TYPE bigint USING cents + 1")
                migrate_at = time.monotonic() + 30
            (source,) = (source for source in self.site.status()["sources"] if source["name"] == name)
            if any(table["name"] == "ballast" and table["state"] == "copying" and table["rows"] for table in source.get("tables", [])):
                break
            assert time.monotonic() < deadline, f"{name} does not copy the table: {source}"
            time.sleep(0.01)
        self.site.close()
        self.site.start()
        self.kills += 1
        wait_for("the site", self.site.status)

    def difference(self) -> str | None:
        source = self.pipeline.source
        tables = dict(source.execute(TABLES).fetchall())
        for receiver, copy in self.copies.items():
            if gone := copy.names() - {f"public.{table}" for table in tables}:
                return f"{receiver} has rows of {gone}"
            for table, types in tables.items():
                expected = comparable((row for (row,) in source.execute(f'SELECT to_jsonb(t) FROM "{table}" t')), types)
                if (found := comparable(copy.rows(f"public.{table}"), types)) != expected:
                    return f"{table} differs in {receiver}: {len(found)} rows, {found[:3]}, instead of {len(expected)}, {expected[:3]}"
        return None

    def settle(self) -> None:
        deadline = time.monotonic() + SECONDS
        while True:
            for _ in range(5):
                self.read_kafka()
            problems = [problem for problem in self.site.status()["problems"] if problem["severity"] != "notice"]
            if not (difference := self.difference()) and not problems:
                return
            assert time.monotonic() < deadline, f"{difference or 'the copies are equal'}, and health reports {problems}"


def follow_migrations(pipeline: Pipeline, skip: int, limit: int | None) -> None:
    load, steps = Load(pipeline.connect("postgres"), pipeline.connect("copy")), migrate(pipeline.source)
    pipeline.source.execute(BALLAST)
    for _ in islice(steps, skip):
        fill_empty_tables(pipeline.source)
    receivers, remaining, total, began = EventReceivers(pipeline), islice(steps, limit), 0, time.monotonic()
    while True:
        names = []
        with load.running():
            receivers.kill_during_copy()
            for name in islice(remaining, GROUP):
                names.append(name)
                fill_empty_tables(pipeline.source)
                time.sleep(0.3)
        receivers.settle()
        total += len(names)
        print(f"{skip + total} {names[-1:]}, at {time.monotonic() - began:.0f} s", flush=True)
        if len(names) < GROUP:
            break
    print(f"both receivers had the rows through {total} migrations and {receivers.kills} kills, with {load.transactions} other transactions")
