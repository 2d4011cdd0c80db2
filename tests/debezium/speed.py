"""Measures both products in turns, on the first copy of a table and on a backlog of small transactions.

The clock starts when PostgreSQL logs the copy's query, or when a suspended WAL sender resumes. It stops when consumers of committed
messages can read the last one. Debezium is tuned and warmed up, and delivers at least once. Tidewire delivers exactly once.
It also sends the format `exact`, and both formats to a webhook. The ceiling is `pg_recvlogical`, which reads the backlog into nothing.
"""

import json
import os
import re
import shutil
import signal
import statistics
import subprocess
import threading
import time
from collections import Counter, defaultdict
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from brokers import wait_for
from confluent_kafka import IsolationLevel
from connect import Worker
from servers import PUBLICATION, Servers
from sites import Server, free_port, section
from topics import Topics

ROWS, ROUNDS = int(os.environ.get("ROWS", "400000")), int(os.environ.get("ROUNDS", "5"))
# The type of sink and the format of each of Tidewire's pipelines.
PIPELINES = {"tidewire": ("kafka", "debezium"), "exact": ("kafka", "exact"), "webhook": ("http", "debezium"), "webhook_exact": ("http", "exact")}
PRODUCTS = [*PIPELINES, "debezium"]
JAVA = ["java", "-Xms1g", "-Xmx2g", "-XX:+UseParallelGC"]
TUNING = {
    "max.batch.size": 8192,
    "max.queue.size": 32768,
    "poll.interval.ms": 20,
    "snapshot.fetch.size": 10240,
    "extended.headers.enabled": False,
    "statistics.metrics.enabled": False,
    "producer.override.batch.size": 512 << 10,
    "producer.override.linger.ms": 20,
    "producer.override.buffer.memory": 64 << 20,
    "producer.override.max.request.size": 4 << 20,
    "producer.override.send.buffer.bytes": -1,
    "producer.override.enable.idempotence": True,
    "producer.override.max.in.flight.requests.per.connection": 5,
    "database.sslmode": "disable",
}
ORDER = "n, n % 5000, 'open', n / 100.0, n % 2 = 0, clock_timestamp(), encode(sha256(n::text::bytea), 'hex')"
TABLE = f"""
    CREATE TABLE orders (id bigint PRIMARY KEY, buyer int, state text, total numeric(12,2), paid bool, placed timestamptz, note text)
        WITH (autovacuum_enabled = false);
    INSERT INTO orders SELECT {ORDER} FROM generate_series(1, {ROWS}) n;
    CREATE PUBLICATION {PUBLICATION} FOR TABLE orders
"""
BACKLOG = f"""
    DO $$ BEGIN FOR n IN {ROWS + 1}..{ROWS + ROWS // 4} LOOP
        INSERT INTO orders SELECT {ORDER}; COMMIT;
        UPDATE orders SET state = 'sent' WHERE id = n - {ROWS}; COMMIT;
    END LOOP; END $$
"""


class Webhook(BaseHTTPRequestHandler):
    """Counts the events that arrive at each path, without parsing them."""

    protocol_version, events = "HTTP/1.1", Counter[str]()

    def do_POST(self) -> None:
        self.events[self.path[1:]] += self.rfile.read(int(self.headers["Content-Length"])).count(b'"table":"public.')
        self.wfile.write(b"HTTP/1.1 204 No Content\r\n\r\n")


class Race:
    def __init__(self, servers: Servers, binary: Path) -> None:
        self.servers, self.binary, self.topics = servers, binary, Topics(servers.start_broker("kafka"))
        self.worker = servers.stack.enter_context(closing(Worker(servers.folder / "connect", self.topics.brokers, JAVA)))
        for setting in "log_statement = 'all'", "log_line_prefix = '%n '", "wal_sender_timeout = 0", "max_wal_size = '4GB'":
            servers.sql(f"ALTER SYSTEM SET {setting}")
        servers.sql("SELECT pg_reload_conf()")
        servers.postgres.url += "?sslmode=disable"
        self.webhook, self.sites = ThreadingHTTPServer(("127.0.0.1", free_port()), Webhook), dict[str, Server]()
        threading.Thread(target=self.webhook.serve_forever, daemon=True).start()

    def start_site(self, product: str, prefix: str) -> None:
        (kind, event_format), postgres = PIPELINES[product], self.servers.postgres
        shared = {"name": prefix, "tree": prefix, "mode": "changes"}
        source = {"url": postgres.url, "password_file": str(postgres.password_file), "slot": prefix, "timeout": "10m"}
        sink: dict[str, object] = {"url": f"http://127.0.0.1:{self.webhook.server_port}/{prefix}", "batch": 1000}
        if kind == "kafka":
            sink = {"brokers": self.topics.brokers, "topic": prefix + ".{schema}.{table}"}
        text = (
            section("[[trees]]", name=prefix)
            + section("[[sources]]", type="postgres", publication=PUBLICATION, **shared, **source)
            + section("[[sinks]]", type=kind, source=prefix, format=event_format, schemas_enable=False, **shared, **sink)
        )
        self.sites[product] = self.servers.stack.enter_context(closing(Server(self.binary, self.servers.folder / prefix, free_port(), text)))

    def offsets(self, prefix: str) -> int:
        if prefix.startswith("webhook"):
            return Webhook.events[prefix]
        return sum(self.topics.ends(f"{prefix}.public.", IsolationLevel.READ_COMMITTED).values())

    def arrival(self, prefix: str, least: int) -> float:
        """Returns the time at which the topic stopped growing. Commit markers have offsets too, so their number cannot tell."""
        offsets, grown = 0, time.time()
        while offsets < least or time.time() - grown < 1.5:
            assert time.time() - grown < 120, f"{prefix} has stalled"
            time.sleep(0.03)
            if (now := self.offsets(prefix)) > offsets:
                offsets, grown = now, time.time()
        return grown

    def copy(self, product: str, prefix: str) -> float:
        servers, topic = self.servers, f"{prefix}.public.orders"
        self.topics.create(topic, 4)
        os.sync()
        started = time.time()
        if prefix.startswith("debezium"):
            self.worker.add(prefix, servers.debezium(prefix, "plain") | TUNING)
        else:
            self.start_site(product, prefix)
        ended, log = self.arrival(prefix, ROWS), (servers.postgres.folder / "postgres.log").read_text()
        reads = re.findall(r'^([\d.]+) LOG: .*"note".* FROM (?:ONLY )?"?public"?\."?orders', log, re.MULTILINE)
        return ROWS / (ended - min(read for read in map(float, reads) if read >= started))

    def backlogs(self, prefixes: dict[str, str]) -> dict[str, float]:
        servers, senders, rates = self.servers, {}, {}
        idle = "SELECT pid FROM pg_replication_slots JOIN pg_stat_activity ON pid = active_pid WHERE wait_event ILIKE '%WaitForWAL'"
        before = {prefix: self.offsets(prefix) for prefix in prefixes.values()}
        servers.sql("UPDATE orders SET state = 'first' WHERE id = 1")
        try:
            for prefix in prefixes.values():
                self.arrival(prefix, before[prefix] + 1)
                senders[prefix] = int(wait_for("the stream", lambda slot=prefix: servers.sql(f"{idle} AND slot_name = '{slot}'")))
                os.kill(senders[prefix], signal.SIGSTOP)
            servers.sql("SELECT pg_create_logical_replication_slot('ceiling', 'pgoutput')")
            servers.psql("--command", "SET synchronous_commit = off", "--command", BACKLOG, "--command", "CHECKPOINT")
            rates["ceiling"] = self.ceiling()
            for product, prefix in prefixes.items():
                os.sync()
                least, began = self.offsets(prefix) + ROWS // 4 * 2, time.time()
                os.kill(senders.pop(prefix), signal.SIGCONT)
                rates[product] = ROWS // 4 * 2 / (self.arrival(prefix, least) - began)
        finally:
            for sender in senders.values():
                os.kill(sender, signal.SIGCONT)
        return rates

    def ceiling(self) -> float:
        end, began = self.servers.sql("SELECT pg_current_wal_flush_lsn()"), time.time()
        options = ["-o", "proto_version=1", "-o", f"publication_names={PUBLICATION}", "--fsync-interval=0", "--file=/dev/null"]
        command = ["pg_recvlogical", "--dbname=postgres", "--slot=ceiling", "--start", "--no-loop", f"--endpos={end}", *options]
        subprocess.run(command, env=self.servers.environment, check=True, timeout=600)
        return ROWS // 4 * 2 / (time.time() - began)

    def digest(self, prefix: str) -> int:
        """Covers the key and both rows of every message, in any order."""
        return sum(hash((message.key(), message.value().partition(b'"source"')[0])) for message in self.topics.read(f"{prefix}.public."))

    def round(self, number: int) -> dict[str, dict[str, float]]:
        servers, prefixes = self.servers, {product: f"{product}{number}" for product in PRODUCTS[:: 1 if number % 2 else -1]}
        servers.psql("--command", TABLE, "--command", "VACUUM FREEZE ANALYZE orders")
        copies = {product: self.copy(product, prefix) for product, prefix in prefixes.items()}
        backlogs = self.backlogs(prefixes)
        memory = {product: peak_mib(server.process.pid) for product, server in [*self.sites.items(), ("debezium", self.worker)]}
        for site in self.sites.values():
            site.close()
            shutil.rmtree(site.folder)
        self.worker.request("DELETE", f"/connectors/{prefixes['debezium']}")
        assert self.digest(prefixes["tidewire"]) == self.digest(prefixes["debezium"]), "the products have sent different rows"
        wait_for("the slots", lambda: not servers.sql("SELECT 1 FROM pg_replication_slots WHERE active"))
        servers.sql("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots")
        servers.sql(f"DROP PUBLICATION {PUBLICATION}; DROP TABLE orders")
        return {"first copy, rows/s": copies, "backlog, transactions/s": backlogs, "peak memory, MiB": memory}


def peak_mib(process: int) -> float:
    return int(Path(f"/proc/{process}/status").read_text().partition("VmHWM:")[2].split()[0]) / 1024


def measure_speed(servers: Servers, binary: Path) -> None:
    race, rounds = Race(servers, binary), defaultdict(list)
    print("warm-up", json.dumps(race.round(0)))
    for number in range(1, ROUNDS + 1):
        for measure, figures in race.round(number).items():
            print(number, measure, *(f"{product} {figure:,.0f}" for product, figure in sorted(figures.items())))
            rounds[measure].append(figures)
    for measure, results in rounds.items():
        for product in sorted(results[0]):
            low, median, high = statistics.quantiles([result[product] / result["debezium"] for result in results], method="inclusive")
            figure = statistics.median(result[product] for result in results)
            print(f"{measure}: {product} {figure:,.0f}, relative to Debezium {median:.2f} ({low:.2f} to {high:.2f})")
