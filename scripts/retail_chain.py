"""Tills sell while their hubs are killed, taken over and restored. For scripts/fleet.

The hubs collect all shops into the tree `sales`, and deliver it to a real Kafka and a real PostgreSQL. In the end, both must
have what the tills were told.
"""

import itertools
import json
import os
import random
import shlex
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Any

from ports import free_port
from secured_sites import HOST, Site, attempt, command, holds_within

SCRIPTS = Path(__file__).parent
SETTLE_SECONDS = 180
SINKS = ("sales-topic", "receipts-topic", "sales-table")


class Destinations:
    """A Kafka broker and a PostgreSQL server."""

    def __init__(self, root: Path) -> None:
        self.broker, self.database = root / "broker", root / "database"
        self.kafka_port, self.postgres_port = free_port(1), free_port(1)
        self.url = f"postgres://tidewiretest@{HOST}:{self.postgres_port}/postgres"

    def start(self) -> None:
        for script, *arguments in (
            ("kafka", "start", self.broker, "--port", self.kafka_port),
            ("stores", "postgres", self.database, "--port", self.postgres_port),
        ):
            subprocess.run([SCRIPTS / str(script), *map(str, arguments)], check=True, stdout=subprocess.DEVNULL)

    def stop(self) -> None:
        subprocess.run([SCRIPTS / "kafka", "stop", self.broker, "-9"], check=False)
        subprocess.run([SCRIPTS / "stores", "stop", self.database], check=False)

    def settings(self, sink: str) -> str:
        if sink == "sales-table":
            return f'type = "postgres"\nurl = "{self.url}"\npassword_file = "{self.database}/postgres.password"\ntable = "sales"\n'
        topic = sink.removesuffix("-topic")
        streams = 'streams = ["*/receipts"]\n' * (topic == "receipts")
        return f'type = "kafka"\nbrokers = "{HOST}:{self.kafka_port}"\ndelivery = "exactly_once"\ntopic = "{topic}"\n{streams}'

    def rows(self) -> dict[str, str]:
        environment = os.environ | {"PGPASSWORD": (self.database / "postgres.password").read_text().strip()}
        query = ["psql", self.url, "-Atc", "SELECT key, value FROM sales WHERE key NOT LIKE '%/scan'"]
        lines = subprocess.run(query, env=environment, capture_output=True, text=True, check=True).stdout.splitlines()
        return dict(line.split("|") for line in lines)

    def messages(self, topic: str) -> list[tuple[str, str, str]]:
        """Returns the headers, key and value of each committed message."""
        read: list[str | Path] = [SCRIPTS / "kafka", "read", self.broker, topic, "--timeout-ms", "15000"]
        lines = subprocess.run(read, capture_output=True, text=True, check=True).stdout.splitlines()
        return [(headers, key, value) for _, headers, key, value in (line.split("\t") for line in lines if line.startswith("Partition:"))]


class Chain:
    """The hubs, the shops with their tills, and the events."""

    def __init__(self, binary: Path, root: Path, hubs: int, shops: int, seed: int) -> None:
        self.binary, self.root, self.random = binary, root / "sites", random.Random(seed)
        self.destinations = Destinations(root)
        self.hubs = [Site(binary, self.root, f"hub-{number}") for number in range(1, hubs + 1)]
        self.shops = [Site(binary, self.root, f"shop-{number}") for number in range(1, shops + 1)]
        self.acknowledged: dict[str, list[str]] = {shop.name: [] for shop in self.shops}
        self.tills, self.closing = threading.Thread(target=self.sell, daemon=True), threading.Event()
        # The tills wait while this is held.
        self.till_lock = threading.Lock()
        self.failures = 0

    def fail(self, message: str) -> None:
        self.failures += 1
        print(f"  FAILED: {message}", flush=True)

    def run_at(self, hub: Site, *arguments: str | Path) -> None:
        command(self.binary, self.root, *arguments, "--at", hub.name)

    def set_up(self) -> None:
        self.destinations.start()
        hubs = [hub.argument for hub in self.hubs]
        command(self.binary, self.root, "init", self.root, *hubs, "--tree", "catalogue", "--tree", "sales")
        owner = f'owner = "{self.hubs[0].name}"\n'
        for hub in self.hubs:
            hub.configure('[[sources]]\nname = "collect"\ntype = "trees"\ntree = "sales"\nfrom = "shop-*"\n' + owner * (len(hubs) > 1))
            for sink in SINKS:
                hub.configure(f'[[sinks]]\nname = "{sink}"\ntree = "sales"\n{owner}min_replicas = {len(hubs)}\n{self.destinations.settings(sink)}')
            hub.start()
        self.settle()
        for shop in self.shops[:-1]:
            self.open(shop)
        self.tills.start()
        self.settle()

    def open(self, shop: Site) -> None:
        command(self.binary, self.root, "invite", shop.argument, "--edge", "--read", "catalogue")
        shop.start()

    def sell(self) -> None:
        for number, shop in enumerate(itertools.cycle(self.shops)):
            sale = f"sale-{number}"
            operations = [
                {"op": "set", "key": sale, "value": "paid"},
                {"op": "increment", "key": "total", "by": 1},
                {"op": "append", "stream": "receipts", "value": sale},
            ]
            if shop.process:
                token = (shop.folder / "app.token").read_text().strip()
                if shop.request("POST", f"/v1/trees/{shop.name}/batch", json.dumps({"ops": operations}), token) is not None:
                    self.acknowledged[shop.name].append(sale)
            with self.till_lock:
                pass
            if self.closing.wait(0.05):
                return

    def complaints(self) -> list[str]:
        return [complaint for site in self.hubs + self.shops if site.process for complaint in site.complaints()]

    def settle(self) -> None:
        time.sleep(3)
        if not holds_within(SETTLE_SECONDS, lambda: not self.complaints()):
            sys.exit(f"the sites do not become healthy: {self.complaints()}")

    def await_snapshot_rows(self) -> None:
        """Waits until the sinks have caught up. If an owner is lost among snapshot rows, its successor sends every key again."""

        def are_caught_up() -> bool:
            sinks = [sink for hub in self.hubs for sink in json.loads(hub.request("GET", "/v1/status") or "{}").get("sinks", [])]
            return Counter(sink["state"] for sink in sinks) == {"caught_up": len(SINKS), "standby": len(SINKS)}

        with self.till_lock:
            if not holds_within(SETTLE_SECONDS, are_caught_up):
                self.fail("the sinks do not catch up")
        # The next event has to meet sales that are under way.
        time.sleep(2)

    def back_up_and_go_on(self, hub: Site) -> None:
        """Takes a backup that then lacks a price, and sales that a shop has trimmed from its log."""
        self.run_at(hub, "backup", "nightly")
        self.run_at(hub, "put", "catalogue", f"price-of-{hub.name}", "3.40")
        shop = self.shops[0]
        for _ in range(6):
            shop.request("PUT", f"/v1/trees/{shop.name}/keys/scan", "x" * 800_000)
        if not holds_within(60, lambda: "trimmed 0 " not in command(self.binary, self.root, "gc", shop.name, "--at", shop.name)):
            self.fail(f"{shop.name} does not trim its log")

    def restore(self, hub: Site) -> None:
        hub.stop(signal.SIGKILL)
        shutil.rmtree(hub.folder / "data")
        command(self.binary, self.root, "restore", hub.folder / "backups/nightly", "--data-dir", hub.folder / "data")
        hub.start()

    def take_over(self, hub: Site, *kinds: str) -> None:
        for kind, name in [("sources", "collect"), *(("sinks", sink) for sink in SINKS)]:
            if kind in kinds:
                self.run_at(hub, kind, "takeover", name)

    def disturb_two_hubs(self) -> None:
        def kill(hub: Site, meanwhile: Callable[[], None] = lambda: None) -> None:
            hub.stop(signal.SIGKILL)
            meanwhile()
            time.sleep(5)
            hub.start()

        def lose_disk(hub: Site) -> None:
            self.back_up_and_go_on(hub)
            self.restore(hub)

        events: dict[str, Callable[[Site, Site], None]] = {
            "is killed": lambda hub, _: kill(hub),
            "takes the source over": lambda hub, _: self.take_over(hub, "sources"),
            "takes the sinks over": lambda hub, _: self.take_over(hub, "sinks"),
            "is killed, and the other takes everything over": lambda hub, other: kill(hub, lambda: self.take_over(other, "sources", "sinks")),
            "loses its disk, and is restored": lambda hub, _: lose_disk(hub),
        }
        steps = list(itertools.product(events, itertools.permutations(self.hubs)))
        self.random.shuffle(steps)
        for number, (event, (hub, other)) in enumerate(steps):
            print(f"{hub.name} {event}", flush=True)
            events[event](hub, other)
            self.settle()
            self.await_snapshot_rows()
            if number == len(steps) // 2:
                self.open(self.shops[-1])

    def follow_advice(self, hub: Site) -> bool:
        """Runs the first command of each problem about the catalogue or a sink. Returns whether only absent shops are awaited."""
        problems: list[dict[str, Any]] = json.loads(hub.request("GET", "/v1/status") or "{}").get("problems", [])
        for problem in problems:
            if problem.get("cause") == "restore.only_readers_have_writes" or problem["kind"] == "sink_halted":
                advice = f"{problem['description']} {problem['advice']}".split("`")[1]
                print(f"  {advice}", flush=True)
                attempt(self.binary, self.root, *shlex.split(advice)[1:])
                time.sleep(5)
        return all(problem.get("cause") == "restore.edge_trees" for problem in problems)

    def disturb_one_hub(self) -> None:
        (hub,), absent = self.hubs, self.shops[-2:]
        print(f"{hub.name} loses its disk, and is restored while two shops are off", flush=True)
        self.back_up_and_go_on(hub)
        self.open(self.shops[-1])
        self.settle()
        for shop in absent:
            shop.stop(signal.SIGKILL)
        self.restore(hub)
        if not holds_within(SETTLE_SECONDS, lambda: self.follow_advice(hub)):
            self.fail(f"the advice does not help: {hub.complaints()}")
        self.run_at(hub, "get", "catalogue", f"price-of-{hub.name}")
        self.run_at(hub, "put", "catalogue", "tea", "2.80")
        for shop in absent:
            shop.start()
        self.settle()

    def compare(self) -> None:
        print("the destinations are compared", flush=True)
        self.closing.set()
        self.tills.join()
        # A till that gets no answer does not know whether it has sold, so the shop's tree says what must have arrived.
        wanted: dict[str, str] = {}
        for shop in self.shops:
            words = command(self.binary, self.root, "scan", shop.name, "--prefix", "sale-", "--at", shop.name).split()
            if not set(self.acknowledged[shop.name]) <= set(words):
                self.fail(f"{shop.name} lacks acknowledged sales")
            wanted |= {f"{shop.name}/{sale}": "paid" for sale in words[::2]} | {f"{shop.name}/total": str(len(words) // 2)}
        if not holds_within(SETTLE_SECONDS, lambda: self.destinations.rows() == wanted):
            self.fail(f"the table differs in {sorted(self.destinations.rows().items() ^ wanted.items())[:10]}")
        messages = [(key, value) for _, key, value in self.destinations.messages("sales") if not key.endswith("/scan")]
        if dict(messages) != wanted:
            self.fail(f"the topic differs in {sorted(dict(messages).items() ^ wanted.items())[:10]}")
        receipts = [(path, sale, headers.split("tw-position:")[1].split(",")[0]) for headers, path, sale in self.destinations.messages("receipts")]
        if len(self.hubs) == 1:
            # A repeated receipt must have its earlier path and position.
            receipts = list(dict.fromkeys(receipts))
        elif repeated := [key for (key, value), count in Counter(messages).items() if value == "paid" and count > 1]:
            self.fail(f"{len(repeated)} sales arrived twice, such as {repeated[0]}")
        for shop in self.shops:
            sales = sorted((key.split("/")[1] for key in wanted if key.startswith(f"{shop.name}/sale-")), key=lambda sale: int(sale[5:]))
            if (found := [sale for path, sale, _ in receipts if path == f"{shop.name}/receipts"]) != sales:
                self.fail(f"the topic has {len(found)} receipts of {shop.name}, instead of its {len(sales)} in order")

    def run(self) -> None:
        try:
            self.set_up()
            if len(self.hubs) == 1:
                self.disturb_one_hub()
            else:
                self.disturb_two_hubs()
            self.compare()
        finally:
            for site in self.hubs + self.shops:
                site.stop(signal.SIGKILL)
            self.destinations.stop()
