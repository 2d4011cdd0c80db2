"""Sends a table and its later changes as events to a webhook, a file or the plugin template, and kills both ends meanwhile."""

import json
import random
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack, closing
from itertools import zip_longest
from pathlib import Path

import event_receiver
import psycopg
from brokers import wait_for
from database import Database
from event_receiver import EventTable
from sites import Server, free_port, section

SINKS = ("http", "jsonl", "ledger")
QUIET_SECONDS = 180
TOKEN, SECRET = "the-token-of-this-test", "hidden@example.com"
INSERT = f"INSERT INTO people SELECT id, md5(id::text), '{SECRET}', 0 FROM generate_series(%s::int, %s::int) id ON CONFLICT DO NOTHING"
CHANGES = (INSERT, "UPDATE people SET visits = visits + 1 WHERE id BETWEEN %s AND %s", "DELETE FROM people WHERE id BETWEEN %s AND %s")


class Webhook:
    """The receiver, in a process of its own."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.port = folder, free_port()
        (folder / "headers").write_text(f"Authorization: Bearer {TOKEN}\n")
        self.settings: dict[str, object] = {"url": f"http://127.0.0.1:{self.port}/", "headers_file": str(folder / "headers"), "batch": 1000}
        self.start()

    def start(self) -> None:
        with (self.folder / "receiver.log").open("a") as log:
            command = [sys.executable, "-B", event_receiver.__file__, str(self.port), TOKEN, self.folder / "copy.db"]
            self.process = subprocess.Popen(command, stderr=log)

    def close(self) -> None:
        self.process.kill()
        self.process.wait()

    def restart(self) -> None:
        self.close()
        self.start()

    def poll(self, _: EventTable) -> None:
        assert self.process.poll() is None, (self.folder / "receiver.log").read_text()
        time.sleep(0.02)


class EventFile:
    """Follows a file of JSON lines, or a ledger, whose lines count only once a position follows them."""

    def __init__(self, folder: Path, is_ledger: bool) -> None:
        self.path, self.is_ledger, self.offset = folder / "events", is_ledger, 0
        self.path.touch()
        self.settings: dict[str, object] = {"path": str(self.path)}

    def close(self) -> None:
        self.path.unlink()

    def restart(self) -> None:
        """Does nothing, because the site itself writes the file."""

    def poll(self, table: EventTable) -> None:
        with self.path.open("rb") as file:
            file.seek(self.offset)
            lines = file.read(16 << 20).split(b"\n")[:-1]
        while self.is_ledger and lines and not lines[-1].startswith(b"at "):
            lines.pop()
        self.offset += sum(len(line) + 1 for line in lines)
        if self.is_ledger:
            lines = [bytes.fromhex(line.split()[2][1:].decode()) for line in lines if line.startswith(b"set ")]
        table.apply([json.loads(line) for line in lines])
        time.sleep(0.02)


class EventRun:
    def __init__(self, binary: Path, folder: Path, stack: ExitStack, kind: str, rows: int, has_schemas: bool) -> None:
        postgres = stack.enter_context(closing(Database(folder / "postgres")))
        password = postgres.password_file.read_text().strip()
        self.source = stack.enter_context(closing(psycopg.connect(postgres.url, password=password, autocommit=True)))
        self.source.execute("CREATE TABLE people (id int PRIMARY KEY, name text, email text, visits int)")
        self.source.execute("CREATE PUBLICATION people FOR TABLE people")
        self.source.execute(INSERT, [1, rows])
        self.table = EventTable(str(folder / "copy.db"))
        self.receiver = stack.enter_context(closing(Webhook(folder) if kind == "http" else EventFile(folder, kind == "ledger")))
        shared = {"tree": "shop", "mode": "changes", "owner": "site"}
        login = {"url": postgres.url, "password_file": str(postgres.password_file)}
        shape = {"schemas_enable": has_schemas, "mask_fields": ["/email"]}
        text = (
            section("[[trees]]", name="shop")
            + section("[[sources]]", name="db", type="postgres", publication="people", slot="shop", **login, **shared)
            + section("[[sinks]]", name="out", type=kind, source="db", **self.receiver.settings, **shape, **shared)
        )
        self.site = stack.enter_context(closing(Server(binary, folder / "site", free_port(), text)))
        self.memory_mib = self.data_mib = 0
        wait_for("the site", self.site.status)

    def measure(self) -> None:
        status = Path(f"/proc/{self.site.process.pid}/status").read_text()
        peak, code = (int(status.partition(field)[2].split()[0]) >> 10 for field in ("VmHWM:", "RssFile:"))
        self.memory_mib, self.data_mib = max(self.memory_mib, peak), max(self.data_mib, peak - code)

    def kill_site(self) -> None:
        self.measure()
        self.site.close()
        self.site.start()
        wait_for("the site", self.site.status)

    def wait(self, is_done: Callable[[], object], meanwhile: Callable[[], None] = lambda: None) -> None:
        """Fails if a connector halts, or if no event arrives for a long time."""
        counts, changed, checked = self.table.counts(), time.monotonic(), 0.0
        while not is_done():
            self.receiver.poll(self.table)
            if time.monotonic() - checked > 0.5:
                status, checked = self.site.status(), time.monotonic()
                self.measure()
                meanwhile()
                if (now := self.table.counts()) != counts:
                    counts, changed = now, checked
                assert checked - changed < QUIET_SECONDS, f"nothing arrives after {counts}: {status['sinks']} {status['sources']}"

    def wait_for_events(self, count: float, meanwhile: Callable[[], None] = lambda: None) -> None:
        self.wait(lambda: self.table.counts()[1] >= count, meanwhile)

    def wait_for_marker(self, key: int) -> None:
        """Waits until every change so far has arrived, and a copy of the table is complete."""
        self.wait(lambda: self.table.counts()[1] and self.site.status()["sources"][0]["state"] == "running")
        self.source.execute(INSERT, [key, key])
        self.wait(lambda: self.table.database.execute("SELECT 1 FROM people WHERE id = ?", [key]).fetchone())


def send_to_sink(binary: Path, folder: Path, stack: ExitStack, kind: str, rows: int, has_schemas: bool, seed: int) -> int:
    """Returns the peak memory of the site in MiB, without its code. How much of that is mapped depends on the build and the file cache."""
    print(f"seed {seed}", flush=True)
    choices, run, began = random.Random(seed), EventRun(binary, folder, stack, kind, rows, has_schemas), time.monotonic()

    def change() -> None:
        first = choices.randint(1, rows)
        run.source.execute(choices.choice(CHANGES), [first, first + min(50, rows // 1000)])

    # The second half of the copy has no kill of the site, so that memory has time to grow.
    for share, kill in (0.1, run.kill_site), (0.2, run.receiver.restart), (0.3, run.kill_site), (0.6, run.receiver.restart):
        run.wait_for_events(rows * choices.uniform(share, share + 0.1), change)
        change()
        kill()
    run.wait_for_marker(0)
    copied, before = time.monotonic() - began, run.table.counts()[1]
    updated = run.source.execute("UPDATE people SET visits = visits + 1 WHERE id % 5 = 0").rowcount
    run.source.execute("UPDATE people SET id = -id - 1 WHERE id % 100 = 1")
    for share, kill in (0.2, run.kill_site), (0.6, run.receiver.restart):
        run.wait_for_events(before + updated * choices.uniform(share, share + 0.3), change)
        kill()
    run.wait_for_marker(-1)
    run.measure()
    received, applied = run.table.counts()
    print(f"{rows} rows arrived in {copied:.0f} s, and {applied} events in {time.monotonic() - began:.0f} s, with {received - applied} repeats")
    print(f"the site used at most {run.memory_mib} MiB of memory, and {run.data_mib} MiB without its code", flush=True)
    copy = run.table.database.execute("SELECT id, name, email, visits FROM people WHERE name IS NOT NULL ORDER BY id")
    for ours, theirs in zip_longest(copy, run.source.cursor().stream("SELECT id, name, '***', visits FROM people ORDER BY id")):
        assert ours == theirs, f"the receiver has {ours}, but the source has {theirs}"
    log = (run.site.folder / "log").read_text()
    assert SECRET not in log and TOKEN not in log
    return run.data_mib
