#!/usr/bin/env python3
"""Applies a pgbench backlog to a second PostgreSQL server, with Tidewire and with a subscription (`scripts/compare postgres`).

Each round writes a backlog while both are stopped. They then apply it one after the other, in alternating order. A turn
lasts from the moment that its slot becomes active until the destination shows a row that follows the backlog.
Both have their default settings, so the subscription commits asynchronously and Tidewire does not.
"""

import argparse
import json
import os
import signal
import subprocess
import time
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path

from ports import free_port
from postgres_source import Psql, Subscription, Tidewire, wait_until

STORES = Path(__file__).resolve().parents[2] / "scripts" / "stores"
CLIENTS = 4
# Tidewire needs a key in every table.
ADDITIONS = "ALTER TABLE pgbench_history ADD id bigserial PRIMARY KEY; CREATE TABLE marks (id int PRIMARY KEY)"
DIGESTS = ";".join(
    f"SELECT count(*), sum(hashtext(t::text)) FROM pgbench_{table} t" for table in ("accounts", "branches", "tellers", "history")
)


@dataclass
class Contender:
    """The slot and the destination database have the contender's name."""

    name: str
    control: Tidewire | Subscription
    destination: Psql
    rates: list[float] = field(default_factory=list)

    def finish(self, origin: Psql, mark: int) -> float:
        """Stops after the mark has arrived, verifies the copy, and returns the time of the arrival."""
        ended = wait_until(lambda: self.destination.run(f"SELECT count(*) FROM marks WHERE id = {mark}") == "1")
        self.control.set_running(False)
        wait_until(lambda: not self.is_active(origin))
        if self.destination.run(DIGESTS) != origin.run(DIGESTS):
            raise SystemExit(f"the copy of {self.name} differs")
        return ended

    def is_active(self, origin: Psql) -> bool:
        return origin.run(f"SELECT active FROM pg_replication_slots WHERE slot_name = '{self.name}'") == "t"

    def turn(self, origin: Psql, mark: int) -> float:
        began = time.monotonic()
        self.control.set_running(True)
        # If the slot is active already, the work has begun during the command.
        if not self.is_active(origin):
            began = wait_until(lambda: self.is_active(origin))
        return self.finish(origin, mark) - began


def start_server(folder: Path, stack: ExitStack) -> str:
    port = free_port()
    subprocess.run([STORES, "postgres", folder, "--port", str(port)], check=True)
    stack.callback(subprocess.run, [STORES, "stop", folder], check=True)
    return f"postgres://tidewiretest@127.0.0.1:{port}"


def measure(binary: str, folder: Path, rounds: int, transactions: int, stack: ExitStack) -> dict[str, list[float]]:
    source, target = start_server(folder / "source", stack) + "/postgres", start_server(folder / "target", stack)
    password_file = folder / "source" / "postgres.password"
    password = password_file.read_text().strip()

    def pgbench(url: str, *options: str) -> None:
        environment = {**os.environ, "PGPASSWORD": password, "PGOPTIONS": "-c synchronous_commit=off"}
        subprocess.run(["pgbench", *options, url], env=environment, check=True, capture_output=True)

    def create_tables(url: str, steps: str) -> Psql:
        pgbench(url, "--initialize", f"--init-steps={steps}")
        session = Psql(url, password)
        session.run(ADDITIONS)
        return session

    # By default, a subscription can start only once in five seconds.
    Psql(f"{target}/postgres", password).run(
        "ALTER SYSTEM SET wal_retrieve_retry_interval = '50ms'; SELECT pg_reload_conf();"
        "CREATE DATABASE tidewire; CREATE DATABASE subscription"
    )
    origin = create_tables(source, "tgp")
    origin.run("CREATE PUBLICATION bench FOR ALL TABLES; INSERT INTO marks VALUES (0)")
    ours, theirs = create_tables(f"{target}/tidewire", "tp"), create_tables(f"{target}/subscription", "tp")
    theirs.run(f"CREATE SUBSCRIPTION bench CONNECTION '{source}?password={password}' PUBLICATION bench WITH (slot_name = subscription)")
    wait_until(lambda: theirs.run("SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel") == "t")
    login = f'password_file = "{password_file}"\n'
    tidewire = Tidewire(
        binary,
        folder,
        f'url = "{source}"\n{login}publication = "bench"\nslot = "tidewire"\n'
        f'[[sinks]]\nname = "copy"\ntree = "t"\ntype = "postgres"\nsource = "pg"\nurl = "{target}/tidewire"\n{login}',
    )
    stack.callback(tidewire.stop)
    contenders = [Contender("tidewire", tidewire, ours), Contender("subscription", Subscription(theirs), theirs)]
    for contender in contenders:
        contender.finish(origin, 0)
        contender.destination.run("VACUUM ANALYZE")
    for mark in range(1, rounds + 1):
        pgbench(source, "--no-vacuum", "--protocol=prepared", f"--client={CLIENTS}", f"--transactions={transactions // CLIENTS}")
        origin.run(f"INSERT INTO marks VALUES ({mark})")
        for contender in contenders[:: 1 if mark % 2 else -1]:
            contender.rates.append(transactions / contender.turn(origin, mark))
    return {contender.name: contender.rates for contender in contenders}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary", help="the tidewire binary")
    parser.add_argument("folder", type=Path, help="an empty directory")
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--transactions", type=int, default=100_000)
    arguments = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with ExitStack() as stack:
        print(json.dumps(measure(arguments.binary, arguments.folder.resolve(), arguments.rounds, arguments.transactions, stack)))


if __name__ == "__main__":
    main()
