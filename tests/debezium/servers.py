"""The servers of a scenario, and the settings with which Debezium and Tidewire read its database."""

import os
import subprocess
from contextlib import ExitStack, closing
from pathlib import Path
from urllib.parse import urlsplit

from brokers import Cluster, wait_for
from connect import Settings, Worker, converters
from database import Database
from sites import Server, free_port, section

ROOT = Path(__file__).resolve().parents[2]
WORKLOAD = Path(__file__).resolve().parent / "workload"
# Debezium's default name.
PUBLICATION = "dbz_publication"


def slot_of(prefix: str) -> str:
    return prefix.replace("-", "_")


class Servers:
    def __init__(self, folder: Path, stack: ExitStack) -> None:
        self.folder, self.stack, self.registry = folder, stack, ""
        self.postgres = stack.enter_context(closing(Database(folder / "postgres")))
        url = urlsplit(self.postgres.url)
        self.user, self.port, self.password = url.username, url.port, self.postgres.password_file.read_text().strip()
        login = {"PGHOST": "127.0.0.1", "PGPORT": str(self.port), "PGUSER": str(self.user), "PGPASSWORD": self.password}
        self.environment = os.environ | login | {"PGDATABASE": "postgres", "PGCLIENTENCODING": "UTF8", "PGSSLMODE": "disable"}

    def psql(self, *arguments: str) -> str:
        command = ["psql", "--no-psqlrc", "--quiet", "--no-align", "--tuples-only", "--set=ON_ERROR_STOP=1", *arguments]
        return subprocess.check_output(command, cwd=WORKLOAD, env=self.environment, text=True, timeout=120).strip()

    def sql(self, statement: str, database: str = "postgres") -> str:
        return self.psql("--command", statement, database)

    def start_broker(self, name: str) -> str:
        broker = Cluster(self.folder / name)
        self.stack.callback(broker.script, "stop", None, "-9")
        broker.script("start")
        return broker.address

    def start_registry(self) -> None:
        script, folder = ROOT / "scripts/registry", self.folder / "registry"
        self.stack.callback(subprocess.run, [script, "stop", folder], check=True)
        self.registry = subprocess.check_output([script, "start", folder], text=True).strip()

    def start_worker(self, brokers: str) -> Worker:
        return self.stack.enter_context(closing(Worker(self.folder / "connect", brokers)))

    def start_site(self, binary: Path, sections: str) -> Server:
        site = self.stack.enter_context(closing(Server(binary, self.folder / "site", free_port(), sections)))
        wait_for("the site", lambda: site.request("GET", "/v1/status"))
        return site

    def debezium(self, prefix: str, encoding: str) -> Settings:
        """Returns the settings of a connector that encodes all types in the default way."""
        adjustment = "avro" if encoding == "avro" else "none"
        return converters(encoding, self.registry) | {
            "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
            "plugin.name": "pgoutput",
            "database.hostname": "127.0.0.1",
            "database.port": self.port,
            "database.user": self.user,
            "database.password": self.password,
            "database.dbname": "postgres",
            "slot.name": slot_of(prefix),
            "topic.prefix": prefix,
            "schema.name.adjustment.mode": adjustment,
            "field.name.adjustment.mode": adjustment,
        }

    def tidewire(self, prefix: str, encoding: str, source: Settings, sink: Settings) -> str:
        """Returns the sections that replace such a connector."""
        common = {"name": prefix, "tree": prefix, "mode": "changes", "owner": "site"}
        login = {"url": self.postgres.url, "password_file": str(self.postgres.password_file)}
        messages = {"topic": prefix + ".{schema}.{table}", "format": "debezium", "delivery": "exactly_once"}
        encodings = {"json": "", "plain": "schemas_enable = false\n", "avro": f'schema_registry.url = "{self.registry}"\n'}
        return (
            section("[[trees]]", name=prefix)
            + section("[[sources]]", type="postgres", publication=PUBLICATION, **common, **login, **source)
            + section("[[sinks]]", type="kafka", source=prefix, **common, **messages, **sink)
            + encodings[encoding]
        )

    def wait_until_delivered(self, site: Server, slots: list[str]) -> None:
        """Waits until the site has confirmed every change so far."""
        end = self.sql("SELECT pg_current_wal_lsn()")
        query = f"SELECT slot_name FROM pg_replication_slots WHERE confirmed_flush_lsn >= '{end}'"
        wait_for("Tidewire to confirm the changes", lambda: site.status() and set(slots) <= set(self.sql(query).split()))
