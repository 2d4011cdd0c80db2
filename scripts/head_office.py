"""Head office changes its shops while they sell, without touching their folders. For scripts/fleet.

It adds and drops a shared tree, changes a setting, renews every certificate and replaces the hub. During each change, one shop
is switched off and another is killed. It also makes three mistakes, each of which the hub must name.
"""

import itertools
import json
import random
import shutil
import signal
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from ports import free_port
from secured_sites import HOST, Site, attempt, command, holds_within

SETTLE_SECONDS = 120


class HeadOffice:
    """The operator's folder, the hubs, and the shops with their tills."""

    def __init__(self, binary: Path, root: Path, shops: int, seed: int) -> None:
        self.binary, self.root, self.random = binary, root / "office", random.Random(seed)
        self.hub, self.successor = (Site(binary, self.root, name) for name in ("hub-1", "hub-2"))
        # The shops run from copies, which no command can write.
        self.machines = root / "machines"
        self.shops = [Site(binary, self.machines, f"shop-{number}") for number in range(1, shops + 1)]
        self.acknowledged: dict[str, set[str]] = {shop.name: set() for shop in self.shops}
        self.tills, self.closing = threading.Thread(target=self.sell, daemon=True), threading.Event()
        self.failures = 0

    def do(self, *arguments: str | Path) -> str:
        return command(self.binary, self.root, *arguments)

    def expect(self, what: str, condition: Callable[[], object]) -> None:
        if not holds_within(SETTLE_SECONDS, condition):
            sys.exit(f"timed out waiting until {what}:\n{self.do('edges', 'list')}{self.hub.complaints()}")

    def edges(self) -> dict[str, dict[str, Any]]:
        return {edge["id"]: edge for edge in json.loads(self.do("edges", "list", "--json", "--at", self.hub.name))["edges"]}

    def settle(self) -> None:
        self.expect("every shop has applied everything", lambda: all(it["state"] == "connected" and not it["pending"] for it in self.edges().values()))
        self.expect("all are healthy", lambda: not any(site.complaints() for site in [self.hub, *self.shops]))

    def sell(self) -> None:
        for number, shop in enumerate(itertools.cycle(self.shops)):
            if shop.process and shop.request("PUT", f"/v1/trees/{shop.name}/keys/sale-{number}", "paid") is not None:
                self.acknowledged[shop.name].add(f"sale-{number}")
            if self.closing.wait(0.05):
                return

    def set_up(self) -> None:
        self.do("init", self.root, self.hub.argument, "--tree", "catalogue", "--tree", "prices")
        self.hub.start()
        self.do("put", "prices", "coffee", "3.20")
        for shop in self.shops:
            self.do("invite", shop.argument, "--edge", "--read", "catalogue")
            shutil.copytree(self.root / shop.name, shop.folder)
            shop.start()
        self.tills.start()
        self.settle()

    def change(self, *arguments: str, before_return: Callable[[], None] = lambda: None) -> None:
        """Runs a command while one shop is off, and kills another around the time that it applies the change."""
        absent, killed = self.random.sample(self.shops, 2)
        print(f"  tidewire {' '.join(arguments)}, without {absent.name}, killing {killed.name}", flush=True)
        absent.stop(signal.SIGTERM)
        self.do(*arguments)
        time.sleep(self.random.random() * 0.4)
        killed.stop(signal.SIGKILL)
        killed.start()
        before_return()
        absent.start()
        self.settle()

    def trees(self, shop: Site) -> dict[str, dict[str, Any]]:
        listed = json.loads(shop.request("GET", "/v1/admin/trees") or b'{"trees": []}')["trees"]
        return {tree["name"]: tree["settings"] for tree in listed if tree["name"] != shop.name}

    def change_trees(self) -> None:
        self.change("edges", "set", "shop-*", "--read", "catalogue", "--read", "prices")
        self.expect("all have the price", lambda: all(it.request("GET", "/v1/trees/prices/keys/coffee") == b"3.20" for it in self.shops))
        self.change("trees", "set", "prices", "verify_every=6h", "--all")
        self.change("edges", "set", "shop-*", "--read", "prices")

    def renew(self) -> None:
        before = {name: edge["certificate_expires_ms"] for name, edge in self.edges().items()}
        self.change("edges", "renew", "shop-*")
        self.expect("all present new certificates", lambda: all(it["certificate_expires_ms"] > before[name] for name, it in self.edges().items()))

    def expect_refusal(self, shop: Site, cause: str) -> None:
        self.expect(f"the hub names {shop.name} and {cause!r}", lambda: any(shop.name in it and cause in it for it in self.hub.complaints()))
        key = f"/v1/trees/{shop.name}/keys/after-{self.random.random()}"
        shop.request("PUT", key, "paid")
        self.expect(f"a sale of {shop.name} arrives", lambda: self.hub.request("GET", key) == b"paid")

    def make_mistakes(self) -> None:
        print("  a wrong address, a wrong certificate, and a change that cannot be applied", flush=True)
        first, second, third = self.random.sample(self.shops, 3)
        wrong = f"{HOST}:{free_port(1)}"
        self.do("edges", "set", first.name, "--hub-url", f"https://{wrong}")
        self.expect_refusal(first, wrong)
        first.stop(signal.SIGKILL)
        first.start()
        self.expect_refusal(first, wrong)
        self.do("edges", "set", first.name, "--hub-url", f"https://{HOST}:{self.hub.port}")

        files = [self.root / "authority" / f"{second.name}.{extension}" for extension in ("key", "crt")]
        originals = [file.rename(file.with_name(f"{file.name}.original")) for file in files]
        self.do("certificates", "issue", self.root / "authority", second.name, "--dns", HOST)
        self.do("edges", "renew", second.name)
        self.expect_refusal(second, "does not match the key")
        for original, file in zip(originals, files, strict=True):
            original.replace(file)
        self.do("edges", "renew", second.name)

        third.request("POST", "/v1/admin/trees", '{"name": "catalogue"}')
        self.do("edges", "set", third.name, "--read", "prices", "--read", "catalogue")
        self.expect_refusal(third, "a tree catalogue of its own")
        self.do("edges", "set", third.name, "--read", "prices")
        third.request("DELETE", "/v1/admin/trees/catalogue")
        self.settle()

    def replace_hub(self) -> None:
        self.change("invite", self.successor.argument, before_return=self.successor.start)
        former, self.hub = self.hub, self.successor
        self.settle()
        former.stop(signal.SIGTERM)
        self.change("peers", "retire", former.name, "--accept-loss", "--at", self.hub.name)
        self.do("put", "prices", "coffee", "3.40")

    def compare(self) -> None:
        self.closing.set()
        self.tills.join()
        for shop in self.shops:

            def has_everything(shop: Site = shop) -> bool:
                sales = {line.split()[0] for line in self.do("scan", shop.name).splitlines()}
                return self.acknowledged[shop.name] <= sales and shop.request("GET", "/v1/trees/prices/keys/coffee") == b"3.40"

            self.expect(f"the hub has every sale of {shop.name}, and that the new price", has_everything)
            members = json.loads(shop.request("GET", "/v1/status") or b"{}")["members"]
            found = {name: settings.get("verify_every") for name, settings in self.trees(shop).items()}, [it["id"] for it in members if it.get("peer")]
            if found != ({"prices": "6h"}, [self.hub.name]):
                self.failures += 1
                print(f"  FAILED: {shop.name} has the trees and hubs {found}", flush=True)
        doctor = attempt(self.binary, self.root, "doctor")
        if doctor.returncode:
            self.failures += 1
            print(f"  FAILED: {doctor.stdout}{doctor.stderr}", flush=True)

    def run(self) -> None:
        hubs = [self.hub, self.successor]
        try:
            self.set_up()
            self.change_trees()
            self.renew()
            self.make_mistakes()
            self.replace_hub()
            self.compare()
        finally:
            self.closing.set()
            for site in [*hubs, *self.shops]:
                site.stop(signal.SIGKILL)
