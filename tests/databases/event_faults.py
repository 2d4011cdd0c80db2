"""Sends change events from three sites through kills, seeds, takeovers and a retirement, and checks that each arrives once."""

import json
import random
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from brokers import wait_for
from kafka import KafkaConsumer
from pipeline import Pipeline, command
from sites import Server, free_port, section

ROWS = 60_000
NAMES = {"sources": "db", "sinks": "topics"}
TABLES = f"""
    CREATE TABLE counters (id int PRIMARY KEY, n int NOT NULL, filler text);
    ALTER TABLE counters REPLICA IDENTITY FULL;
    INSERT INTO counters SELECT id, 0, repeat(md5(id::text), 50) FROM generate_series(1, {ROWS}) id;
    CREATE TABLE journal (entry int)
"""
FAULTS = [
    ("kill", "sources"),
    ("kill", "sinks"),
    ("take over", "sources"),
    ("take over", "sinks"),
    ("take over from a dead owner", "sources"),
    ("take over from a frozen owner", "sinks"),
    ("seed", "sources"),
    ("seed", "sinks"),
    ("restart Kafka under", "sinks"),
]


class Reader:
    """Checks each committed event against the ones before it."""

    def __init__(self, pipeline: Pipeline) -> None:
        settings = {"auto_offset_reset": "earliest", "metadata_max_age_ms": 500, "check_crcs": False}
        self.consumer = pipeline.stack.enter_context(pipeline.broker.client(KafkaConsumer, isolation_level="read_committed", **settings))
        self.consumer.subscribe(pattern=r"^shop\.public\.")
        self.counters: dict[int, int] = {}
        self.copied: set[int] = set()
        self.entries = self.events = 0

    def read(self) -> bool:
        """Returns whether any events have arrived."""
        batches = self.consumer.poll(timeout_ms=500, max_records=100_000).values()
        for message in (message for batch in batches for message in batch):
            event = json.loads(message.value)
            row, is_copy = event["after"], event["op"] == "r"
            if event["op"] == "e":
                continue
            self.events += 1
            if "id" in row:
                assert row["n"] == self.counters.get(row["id"], 0) + (not is_copy), f"out of sequence: {event}"
                assert row["id"] not in self.copied if is_copy else event["before"]["n"] == row["n"] - 1, event
                self.counters[row["id"]] = row["n"]
                self.copied.update([row["id"]] if is_copy else [])
            elif not is_copy:
                assert row["entry"] == self.entries + 1, f"entry {row['entry']} follows {self.entries}"
                self.entries += 1
        return bool(batches)


class Sites:
    def __init__(self, pipeline: Pipeline, seed: int) -> None:
        self.pipeline, self.random = pipeline, random.Random(seed)
        text = pipeline.event_sections({"owner": "a", "min_replicas": 2}, partitions=3, exclude_fields=["/filler"])
        ports = {name: free_port() for name in "abc"}
        self.sites = []
        for name, port in ports.items():
            peers = "".join(section("[[peers]]", id=peer, url=f"http://127.0.0.1:{ports[peer]}") for peer in ports if peer != name)
            self.sites.append(pipeline.stack.enter_context(closing(Server(pipeline.binary, pipeline.folder / name, port, text + peers))))
        self.owners = dict.fromkeys(NAMES, self.sites[0])

    def problems(self) -> list[object]:
        """Fails if a connector has halted."""
        return [(site.name, problem) for site in self.sites for problem in wait_for("the status", site.status)["problems"]]

    def take_over(self, kind: str, heir: Server) -> None:
        command(heir, kind, "takeover", NAMES[kind])
        self.owners[kind] = heir

    def disturb(self, fault: str, kind: str) -> None:
        owner = self.owners[kind]
        other = self.random.choice([site for site in self.sites if site is not owner])
        if fault == "kill":
            owner.close()
            owner.start()
        elif fault == "take over":
            self.take_over(kind, other)
        elif fault == "take over from a dead owner":
            owner.close()
            self.take_over(kind, other)
            owner.start()
        elif fault == "take over from a frozen owner":
            owner.process.send_signal(signal.SIGSTOP)
            self.take_over(kind, other)
            owner.process.send_signal(signal.SIGCONT)
        elif fault == "seed":
            command(owner, "peers", "reseed", other.name)
        elif fault == "retire":
            owner.close()
            self.sites.remove(owner)
            command(other, "peers", "retire", owner.name)
        else:
            self.pipeline.broker.script("stop", None, "-9")
            self.pipeline.broker.script("restart")


def write(pipeline: Pipeline, seed: int, stopping: threading.Event) -> None:
    """Commits small transactions, and now and then one that needs several blocks."""
    session, chance, entry = pipeline.connect("postgres"), random.Random(seed), 0
    while not stopping.wait(0.02):
        first, count, entry = chance.randint(1, ROWS), 1000 if chance.random() < 0.005 else 2, entry + 1
        with session.transaction():
            session.execute("UPDATE counters SET n = n + 1 WHERE id >= %s AND id < %s", [first, first + count])
            session.execute("INSERT INTO journal VALUES (%s)", [entry])


def survive_faults(pipeline: Pipeline, seed: int) -> None:
    print(f"seed {seed}", flush=True)
    pipeline.source.execute(TABLES)
    reader, sites, stopping = Reader(pipeline), Sites(pipeline, seed), threading.Event()

    def catch_up() -> None:
        ((entries,),), deadline = pipeline.source.execute("SELECT count(*) FROM journal"), time.monotonic() + 240
        while reader.entries < entries:
            problems = sites.problems()
            assert time.monotonic() < deadline, f"Kafka has {reader.entries} of {entries} transactions: {problems}"
            reader.read()

    # The first fault interrupts the copy.
    wait_for("the first rows", reader.read)
    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write, pipeline, seed, stopping)
        try:
            for fault, kind in [*sites.random.sample(FAULTS, len(FAULTS)), ("retire", "sinks")]:
                if fault == "retire" and sites.owners["sources"] is not sites.owners["sinks"]:
                    sites.take_over("sources", sites.owners["sinks"])
                    catch_up()
                began = time.monotonic()
                sites.disturb(fault, kind)
                time.sleep(sites.random.uniform(0.5, 2))
                catch_up()
                print(f"{fault} {kind}: caught up after {time.monotonic() - began:.0f} s", flush=True)
        finally:
            stopping.set()
        writer.result()
    catch_up()
    expected = dict(pipeline.source.execute("SELECT id, n FROM counters").fetchall())
    wait_for("all counters", lambda: not reader.read() and reader.counters == expected and len(reader.copied) == ROWS)
    wait_for(f"the end of {sites.problems()}", lambda: not sites.problems())
    print(f"{reader.events} events arrived once and in order")
