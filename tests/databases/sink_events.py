"""Sends a table and its later changes as events to a webhook, a file or the plugin template, and kills both ends meanwhile."""

import json
import random
import time
from collections.abc import Callable
from contextlib import ExitStack, closing
from itertools import zip_longest
from pathlib import Path

import psycopg
from brokers import wait_for
from database import Database
from event_receiver import ReceivedTables, Webhook
from sites import Server, free_port, section

SINKS = ("http", "jsonl", "ledger")
QUIET_SECONDS = 180
SECRET = "hidden@example.com"
INSERT = f"INSERT INTO people SELECT id, md5(id::text), '{SECRET}', 0 FROM generate_series(%s::int, %s::int) id ON CONFLICT DO NOTHING"
CHANGES = (INSERT, "UPDATE people SET visits = visits + 1 WHERE id BETWEEN %s AND %s", "DELETE FROM people WHERE id BETWEEN %s AND %s")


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

    def poll(self, table: ReceivedTables) -> None:
        with self.path.open("rb") as file:
            file.seek(self.offset)
            lines = file.read(16 << 20).split(b"\n")[:-1]
        while self.is_ledger and lines and not lines[-1].startswith(b"at "):
            lines.pop()
        self.offset += sum(len(line) + 1 for line in lines)
        if self.is_ledger:
            lines = [bytes.fromhex(line.split()[2][1:].decode()) for line in lines if line.startswith(b"set ")]
        table.apply(map(json.loads, lines))


class EventRun:
    def __init__(self, binary: Path, folder: Path, stack: ExitStack, kind: str, rows: int) -> None:
        postgres = stack.enter_context(closing(Database(folder / "postgres")))
        password = postgres.password_file.read_text().strip()
        self.source = stack.enter_context(closing(psycopg.connect(postgres.url, password=password, autocommit=True)))
        self.source.execute("CREATE TABLE people (id int PRIMARY KEY, name text, email text, visits int)")
        self.source.execute("CREATE PUBLICATION people FOR TABLE people")
        self.source.execute(INSERT, [1, rows])
        self.table = ReceivedTables(folder / "copy.db")
        self.receiver = stack.enter_context(closing(Webhook(folder) if kind == "http" else EventFile(folder, kind == "ledger")))
        shared = {"tree": "shop", "mode": "changes"}
        login = {"url": postgres.url, "password_file": str(postgres.password_file)}
        shape = {"mask_fields": ["/email"]} | ({"batch": 1000} if kind == "http" else {})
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
        counts, changed, checked = self.table.applied(), time.monotonic(), 0.0
        while not is_done():
            self.receiver.poll(self.table)
            time.sleep(0.02)
            if time.monotonic() - checked > 0.5:
                status, checked = self.site.status(), time.monotonic()
                self.measure()
                meanwhile()
                if (now := self.table.applied()) != counts:
                    counts, changed = now, checked
                assert checked - changed < QUIET_SECONDS, f"nothing arrives after {counts}: {status['sinks']} {status['sources']}"

    def wait_for_events(self, count: float, meanwhile: Callable[[], None] = lambda: None) -> None:
        self.wait(lambda: self.table.applied() >= count, meanwhile)

    def wait_for_marker(self, key: int) -> None:
        """Waits until a copy of the table is complete, and every change so far has arrived."""
        query = "SELECT 1 FROM rows WHERE name = 'public.people' AND key = ?"
        self.wait(lambda: self.table.database.execute(query, [""]).fetchone())
        self.source.execute(INSERT, [key, key])
        self.wait(lambda: self.table.database.execute(query, [json.dumps({"id": key})]).fetchone())


def send_to_sink(binary: Path, folder: Path, stack: ExitStack, kind: str, rows: int, seed: int) -> int:
    """Returns the peak memory of the site in MiB, without its code. How much of that is mapped depends on the build and the file cache."""
    print(f"seed {seed}", flush=True)
    choices, run, began = random.Random(seed), EventRun(binary, folder, stack, kind, rows), time.monotonic()

    def change() -> None:
        first = choices.randint(1, rows)
        run.source.execute(choices.choice(CHANGES), [first, first + min(50, rows // 1000)])

    # The second half of the copy has no kill of the site, so that memory has time to grow.
    for share, kill in (0.1, run.kill_site), (0.2, run.receiver.restart), (0.3, run.kill_site), (0.6, run.receiver.restart):
        run.wait_for_events(rows * choices.uniform(share, share + 0.1), change)
        change()
        kill()
    run.wait_for_marker(0)
    copied, before = time.monotonic() - began, run.table.applied()
    updated = run.source.execute("UPDATE people SET visits = visits + 1 WHERE id % 5 = 0").rowcount
    run.source.execute("UPDATE people SET id = -id - 1 WHERE id % 100 = 1")
    for share, kill in (0.2, run.kill_site), (0.6, run.receiver.restart):
        run.wait_for_events(before + updated * choices.uniform(share, share + 0.3), change)
        kill()
    run.wait_for_marker(-1)
    run.measure()
    print(f"{rows} rows arrived in {copied:.0f} s, and {run.table.applied()} events in {time.monotonic() - began:.0f} s")
    print(f"the site used at most {run.memory_mib} MiB of memory, and {run.data_mib} MiB without its code", flush=True)
    copy = ((row["id"], row["name"], row["email"], row["visits"]) for row in run.table.rows("public.people", "row ->> 'id'"))
    for ours, theirs in zip_longest(copy, run.source.cursor().stream("SELECT id, name, '***', visits FROM people ORDER BY id")):
        assert ours == theirs, f"the receiver has {ours}, but the source has {theirs}"
    assert SECRET not in (run.site.folder / "log").read_text()
    return run.data_mib
