"""A source database, its copies in PostgreSQL and Kafka, and the site between them."""

import json
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

import psycopg
from brokers import Cluster, wait_for
from database import Database
from kafka import KafkaConsumer
from sites import Server, free_port, section

MAX_LINES = 30
Session = psycopg.Connection[tuple[Any, ...]]


class Pipeline:
    def __init__(self, binary: Path, folder: Path, stack: ExitStack) -> None:
        self.binary, self.folder, self.stack = binary, folder, stack
        self.postgres = stack.enter_context(closing(Database(folder / "postgres")))
        self.source = self.connect("postgres")
        self.source.execute("CREATE DATABASE copy")
        self.source.execute("CREATE PUBLICATION everything FOR ALL TABLES")
        self.copy = self.connect("copy")
        self.broker = Cluster(folder / "kafka")
        self.broker.script("start")
        stack.callback(self.broker.script, "stop", None, "-9")
        settings = {"auto_offset_reset": "earliest", "metadata_max_age_ms": 1000, "fetch_max_wait_ms": 100, "check_crcs": False}
        self.consumer = stack.enter_context(self.broker.client(KafkaConsumer, **settings))
        self.consumer.subscribe(pattern=r"^shop\.")

    def url(self, database: str) -> str:
        return f"{self.postgres.url.rpartition('/')[0]}/{database}"

    def connect(self, database: str) -> Session:
        password = self.postgres.password_file.read_text().strip()
        session = psycopg.connect(self.url(database), password=password, autocommit=True, prepare_threshold=None)
        return self.stack.enter_context(closing(session))

    def start(self, tree_lines: str = "", source_lines: str = "") -> None:
        postgres = {"tree": "shop", "type": "postgres", "password_file": str(self.postgres.password_file)}
        connectors = (
            section("[[sources]]", name="db", url=self.url("postgres"), publication="everything", slot="shop", **postgres)
            + source_lines
            + section("[[sinks]]", name="copy", source="db", url=self.url("copy"), **postgres)
            + section("[[sinks]]", name="topics", tree="shop", type="kafka", source="db", brokers=self.broker.address, topic="shop.{table}")
        )
        text = section("[[trees]]", name="shop") + tree_lines + connectors
        assert text.count("\n") <= MAX_LINES
        self.site = self.stack.enter_context(closing(Server(self.binary, self.folder / "site", free_port(), text)))
        wait_for("the site", lambda: self.site.request("GET", "/v1/status"))

    def event_sections(self, shared: dict[str, object], **sink: object) -> str:
        """Returns a tree with a source and a sink of change events. Both get the settings in `shared`."""
        shared = {"tree": "shop", "mode": "changes", **shared}
        login = {"url": self.url("postgres"), "password_file": str(self.postgres.password_file)}
        sink |= {"topic": "shop.{schema}.{table}"}
        return (
            section("[[trees]]", name="shop")
            + section("[[sources]]", name="db", type="postgres", publication="everything", slot="shop", **login, **shared)
            + section("[[sinks]]", name="topics", type="kafka", source="db", brokers=self.broker.address, **sink, **shared)
        )

    def problems(self) -> list[dict[str, Any]]:
        return list(json.loads(self.site.request("GET", "/v1/status"))["problems"])

    def command(self, *words: str) -> None:
        command(self.site, *words)

    def new_messages(self) -> Iterator[tuple[str, bytes, dict[str, Any] | None]]:
        """Yields the table, the key and the row of each message that has arrived since the last call."""
        while batches := self.consumer.poll(timeout_ms=100):
            for batch in batches.values():
                for message in batch:
                    yield message.topic.removeprefix("shop."), message.key, json.loads(message.value or "null")


def command(site: Server, *words: str) -> None:
    line = [str(site.binary), *words, "--url", f"http://127.0.0.1:{site.port}"]
    subprocess.run(line, check=True, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, timeout=120)


def digest(session: Session, table: str) -> object:
    """Covers the names and values of all columns, in any order. Returns None for a missing table."""
    try:
        return session.execute(f'SELECT count(*), sum(hashtextextended(to_jsonb(t)::text, 0)) FROM "{table}" t').fetchone()
    except psycopg.errors.UndefinedTable:
        return None
