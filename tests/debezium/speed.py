"""Measures both products in turns, on the first copy of a table and on a backlog of small transactions.

The clock starts when PostgreSQL logs the copy's query, or when a suspended WAL sender resumes. It stops when consumers of committed
messages can read the last one. Debezium is tuned and warmed up, and delivers at least once. Tidewire delivers exactly once.
"""

import json
import os
import re
import shutil
import signal
import statistics
import time
from collections import defaultdict
from contextlib import closing
from pathlib import Path

from brokers import wait_for
from confluent_kafka import IsolationLevel
from connect import Worker
from servers import PUBLICATION, Servers
from topics import Topics

ROWS, ROUNDS = int(os.environ.get("ROWS", "400000")), int(os.environ.get("ROUNDS", "5"))
PRODUCTS = ["tidewire", "debezium"]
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


class Race:
    def __init__(self, servers: Servers, binary: Path) -> None:
        self.servers, self.binary, self.topics = servers, binary, Topics(servers.start_broker("kafka"))
        self.worker = servers.stack.enter_context(closing(Worker(servers.folder / "connect", self.topics.brokers, JAVA)))
        for setting in "log_statement = 'all'", "log_line_prefix = '%n '", "wal_sender_timeout = 0", "max_wal_size = '4GB'":
            servers.sql(f"ALTER SYSTEM SET {setting}")
        servers.sql("SELECT pg_reload_conf()")
        servers.postgres.url += "?sslmode=disable"

    def offsets(self, prefix: str) -> int:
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

    def copy(self, prefix: str) -> float:
        servers, topic = self.servers, f"{prefix}.public.orders"
        self.topics.create(topic, 4)
        os.sync()
        started = time.time()
        if prefix.startswith("debezium"):
            self.worker.add(prefix, servers.debezium(prefix, "plain") | TUNING)
        else:
            source, sink = {"slot": prefix, "timeout": "10m"}, {"brokers": self.topics.brokers, "compression": "none"}
            self.site = servers.start_site(self.binary, servers.tidewire(prefix, "plain", source, sink))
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
            servers.psql("--command", "SET synchronous_commit = off", "--command", BACKLOG, "--command", "CHECKPOINT")
            for product, prefix in prefixes.items():
                os.sync()
                least, began = self.offsets(prefix) + ROWS // 4 * 2, time.time()
                os.kill(senders.pop(prefix), signal.SIGCONT)
                rates[product] = ROWS // 4 * 2 / (self.arrival(prefix, least) - began)
        finally:
            for sender in senders.values():
                os.kill(sender, signal.SIGCONT)
        return rates

    def digest(self, prefix: str) -> int:
        """Covers the key and both rows of every message, in any order."""
        return sum(hash((message.key(), message.value().partition(b'"source"')[0])) for message in self.topics.read(f"{prefix}.public."))

    def round(self, number: int) -> dict[str, dict[str, float]]:
        servers, prefixes = self.servers, {product: f"{product}{number}" for product in PRODUCTS[:: 1 if number % 2 else -1]}
        servers.psql("--command", TABLE, "--command", "VACUUM FREEZE ANALYZE orders")
        copies = {product: self.copy(prefix) for product, prefix in prefixes.items()}
        backlogs = self.backlogs(prefixes)
        memory = {"tidewire": peak_mib(self.site.process.pid), "debezium": peak_mib(self.worker.process.pid)}
        self.site.close()
        shutil.rmtree(self.site.folder)
        self.worker.request("DELETE", f"/connectors/{prefixes['debezium']}")
        assert len(set(map(self.digest, prefixes.values()))) == 1, "the products have sent different rows"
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
            print(number, measure, *(f"{product} {figures[product]:,.0f}" for product in PRODUCTS))
            rounds[measure].append(figures)
    for measure, results in rounds.items():
        low, median, high = statistics.quantiles([result["tidewire"] / result["debezium"] for result in results], method="inclusive")
        medians = (f"{product} {statistics.median(result[product] for result in results):,.0f}," for product in PRODUCTS)
        print(f"{measure}:", *medians, f"ratio {median:.2f} ({low:.2f} to {high:.2f})")
