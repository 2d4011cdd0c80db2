#!/usr/bin/env python3
"""Compares the PostgreSQL source with a subscription, which is PostgreSQL's own logical replication.

    scripts/stores run tests/bench/postgres_source.py target/dist/tidewire

Each round writes a backlog while both consumers are stopped. They then apply it one after the other, in alternating
order. A turn lasts from the arrival of a row before the backlog to that of a row after it, so connecting is not measured.
"""

import argparse
import contextlib
import http.client
import os
import re
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from ports import free_port

ACCOUNTS = 10_000
TABLES = """
    CREATE TABLE marks (id int PRIMARY KEY);
    CREATE TABLE accounts (id int PRIMARY KEY, balance int, filler char(84));
    CREATE TABLE history (id bigserial PRIMARY KEY, account int, delta int, at timestamptz, note text);
"""
INSERT = "INSERT INTO history (account, delta, at, note) SELECT i, j, now(), repeat('x', 100) FROM generate_series(1, {}) j;"
UPDATES = "".join(f"UPDATE accounts SET balance = balance + 1 WHERE id = (3 * i + {n}) % {ACCOUNTS};" for n in range(3))
# The name, the number of transactions, the changes in each, and the statements of each.
WORKLOADS = [
    ("3 updates and 1 insert", 20_000, 4, UPDATES + INSERT.format(1)),
    ("500 inserts", 300, 500, INSERT.format(500)),
]


class Psql:
    """A session that stays open, so that polling starts no processes."""

    def __init__(self, url: str, password: str) -> None:
        self.process = subprocess.Popen(
            ["psql", "-XAtq", "-v", "ON_ERROR_STOP=1", url],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            env={**os.environ, "PGPASSWORD": password, "PGOPTIONS": "-c client_min_messages=warning"},
        )

    def run(self, sql: str) -> str:
        assert self.process.stdin and self.process.stdout
        self.process.stdin.write(f"{sql};\n\\echo END\n")
        self.process.stdin.flush()
        result = ""
        while (line := self.process.stdout.readline()) != "END\n":
            if not line:
                raise SystemExit(f"psql failed at: {sql[:80]}")
            result += line
        return result.strip()


class Tidewire:
    """A server with one source."""

    def __init__(self, binary: str, folder: Path, source: str) -> None:
        port, replication = free_port(), free_port()
        config = folder / "tidewire.toml"
        config.write_text(
            f'[cluster]\nid = "bench"\ndata_dir = "{folder}/data"\n'
            f'[listen]\nhttp = "127.0.0.1:{port}"\nreplication = "127.0.0.1:{replication}"\n'
            f'[[trees]]\nname = "t"\n[[sources]]\nname = "pg"\ntree = "t"\ntype = "postgres"\n{source}'
        )
        self.binary, self.url = binary, f"http://127.0.0.1:{port}"
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
        self.process = subprocess.Popen([binary, "serve", "-c", config], env={**os.environ, "RUST_LOG": "warn"})

    def has_mark(self, mark: int) -> bool:
        try:
            self.connection.request("GET", f"/v1/trees/t/keys/marks/{mark}")
            response = self.connection.getresponse()
            response.read()
        except OSError:
            self.connection.close()
            return False
        return response.status == 200

    def set_running(self, running: bool) -> None:
        command = [self.binary, "sources", "resume" if running else "pause", "pg", "--url", self.url]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()


class Subscription:
    """A subscription in another database of the same server."""

    def __init__(self, database: Psql) -> None:
        self.database = database

    def has_mark(self, mark: int) -> bool:
        return self.database.run(f"SELECT count(*) FROM marks WHERE id = {mark}") == "1"

    def set_running(self, running: bool) -> None:
        self.database.run(f"ALTER SUBSCRIPTION bench {'ENABLE' if running else 'DISABLE'}")


def wait_until(condition: Callable[[], bool]) -> float:
    deadline = time.monotonic() + 120
    while not condition():
        if time.monotonic() > deadline:
            raise SystemExit("a consumer made no progress for two minutes")
        time.sleep(0.005)
    return time.monotonic()


def turn(consumer: Tidewire | Subscription, mark: int) -> float:
    """Returns the seconds from the arrival of `mark` to that of the next one."""
    consumer.set_running(True)
    began = wait_until(lambda: consumer.has_mark(mark))
    ended = wait_until(lambda: consumer.has_mark(mark + 1))
    consumer.set_running(False)
    return ended - began


def summary(values: list[float], digits: int) -> str:
    first, median, third = statistics.quantiles(values) if len(values) > 1 else values * 3
    return f"{median:,.{digits}f} ({first:,.{digits}f} to {third:,.{digits}f})"


def measure(origin: Psql, consumers: list[Tidewire | Subscription], rounds: int) -> None:
    mark = 0
    print("| Transaction | Source, changes/s | Subscription, changes/s | Ratio |\n|---|---|---|---|")
    for name, transactions, changes, statements in WORKLOADS:
        rates: list[list[float]] = [[], []]
        for number in range(rounds):
            mark += 2
            origin.run(
                f"SET synchronous_commit = off; INSERT INTO marks VALUES ({mark});"
                f"DO $$ BEGIN FOR i IN 1..{transactions} LOOP {statements} COMMIT; END LOOP; END $$;"
                f"SET synchronous_commit = on; INSERT INTO marks VALUES ({mark + 1})"
            )
            for index in (number % 2, 1 - number % 2):
                rates[index].append(transactions * changes / turn(consumers[index], mark))
        ratios = [ours / theirs for ours, theirs in zip(*rates, strict=True)]
        print(f"| {name} | {summary(rates[0], 0)} | {summary(rates[1], 0)} | {summary(ratios, 2)} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary", help="the tidewire binary")
    parser.add_argument("--rounds", type=int, default=7)
    arguments = parser.parse_args()
    if "TIDEWIRE_STORES" not in os.environ:
        parser.error("run this with `scripts/stores run`")
    stores = Path(os.environ["TIDEWIRE_STORES"])
    server = re.findall(r'"(postgres://[^"]+)/postgres"', (stores / "stores.toml").read_text())[0]
    password, name = (stores / "postgres.password").read_text().strip(), f"bench_{os.getpid()}"

    administrator = Psql(f"{server}/postgres", password)
    # By default, a subscription can start only once in five seconds.
    administrator.run("ALTER SYSTEM SET wal_retrieve_retry_interval = '50ms'; SELECT pg_reload_conf()")
    administrator.run(f"CREATE DATABASE {name}; CREATE DATABASE {name}_copy")
    origin, copy = Psql(f"{server}/{name}", password), Psql(f"{server}/{name}_copy", password)
    origin.run(f"{TABLES} CREATE PUBLICATION bench FOR ALL TABLES")
    # A subscription cannot create its own slot on the same server.
    origin.run(f"SELECT pg_create_logical_replication_slot('{name}_copy', 'pgoutput')")
    copy.run(
        f"{TABLES} CREATE SUBSCRIPTION bench CONNECTION '{server}/{name}?password={password}' PUBLICATION bench "
        f"WITH (create_slot = false, slot_name = {name}_copy, copy_data = false)"
    )
    origin.run(f"INSERT INTO accounts SELECT i, 0, '' FROM generate_series(0, {ACCOUNTS}) i; INSERT INTO marks VALUES (0), (1)")

    with contextlib.ExitStack() as cleanup:
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(dir="."))).resolve()
        source = f'url = "{server}/{name}"\npassword_file = "{stores}/postgres.password"\n'
        tidewire = Tidewire(arguments.binary, folder, f'{source}publication = "bench"\nslot = "{name}"\n')
        cleanup.callback(tidewire.stop)
        wait_until(lambda: tidewire.has_mark(1))
        consumers: list[Tidewire | Subscription] = [tidewire, Subscription(copy)]
        origin.run("INSERT INTO marks VALUES (-2), (-1)")
        for consumer in consumers:
            turn(consumer, -2)
        measure(origin, consumers, arguments.rounds)


if __name__ == "__main__":
    main()
