"""Kills, freezes and isolates the owner of a Kafka and a PostgreSQL sink. Start it with `scripts/kafka failover`.

Three sites accept writes of distinct keys all the time. Nobody gives a command, and a fault ends only when other sites
deliver both sinks. An isolated site loses its peers, but still reaches both destinations. If TIDEWIRE_OTHER names the
binary of another version, one site runs that.
"""

import http.client
import itertools
import json
import os
import random
import signal
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path

from brokers import Cluster, wait_for
from database import Database
from history import Write, violations
from links import Link
from main import main, shuffled_forever
from sites import UNCOMPACTED, Server, free_port, section

NAMES = ("east", "north", "west")
SINKS = ("kafka", "postgres")
FAULTS = ("kill", "freeze", "isolate")
# The name of the tree, the topic and the table.
ORDERS = "orders"
# The link from one site to another.
Links = dict[tuple[str, str], Link]


class Writer(threading.Thread):
    """Writes new keys to one site. A write without an answer may arrive or not."""

    def __init__(self, site: Server, seed: int) -> None:
        super().__init__(daemon=True)
        self.site, self.random = site, random.Random(f"{seed} {site.name}")
        self.acknowledged: list[Write] = []
        self.unanswered: list[Write] = []
        self.stopping = threading.Event()

    def run(self) -> None:
        while not self.stopping.wait(self.random.uniform(0, 0.2)):
            number = len(self.acknowledged) + len(self.unanswered)
            write = f"{self.site.name}-{number}", str(number)
            try:
                self.site.request("PUT", f"/v1/trees/{ORDERS}/keys/{write[0]}", write[1])
                self.acknowledged.append(write)
            except (OSError, RuntimeError, http.client.HTTPException):
                self.unanswered.append(write)

    def close(self) -> None:
        self.stopping.set()
        self.join()


def start_sites(binary: Path, folder: Path, kafka: Cluster, database: Database, cleanup: ExitStack) -> tuple[list[Server], Links]:
    ports = {name: free_port() for name in NAMES}
    links = {(name, peer): Link(ports[peer]) for name, peer in itertools.permutations(NAMES, 2)}
    shared = {"tree": ORDERS, "owner": "west", "min_replicas": 2, "failover_after": "2s"}
    text = section("[[trees]]", name=ORDERS)
    topic = {"brokers": kafka.address, "topic": ORDERS, "delivery": "exactly_once"}
    text += section("[[sinks]]", name="kafka", type="kafka", **topic, **shared) + UNCOMPACTED
    table = {"url": database.url, "password_file": str(database.password_file), "table": ORDERS}
    text += section("[[sinks]]", name="postgres", type="postgres", **table, **shared)
    sites = []
    for name in NAMES:
        peers = "".join(section("[[peers]]", id=peer, url=links[name, peer].url) for peer in NAMES if peer != name)
        version = Path(os.environ.get("TIDEWIRE_OTHER", binary)) if name == "north" else binary
        sites.append(cleanup.enter_context(closing(Server(version, folder / name, ports[name], text + peers))))
    return sites, links


def agreed_owners(sites: list[Server]) -> dict[str, str] | None:
    """Returns the owner of each sink, if all these sites name the same one, and it is among them and running."""
    sinks = [(site.name, sink) for site in sites for sink in site.status()["sinks"]]
    running = {sink["name"]: name for name, sink in sinks if sink["state"] in ("running", "caught_up")}
    is_agreed = len(sinks) == len(sites) * len(SINKS) and all(running.get(sink["name"]) == sink["owner"] for _, sink in sinks)
    return running if is_agreed else None


def await_delivery(sites: list[Server]) -> dict[str, str]:
    """Waits until these sites deliver both sinks among them, and returns the owners."""
    first: dict[tuple[str, str], int] = {}

    def delivering_owners() -> dict[str, str] | None:
        if not (owners := agreed_owners(sites)):
            return None
        sinks = [(site.name, sink) for site in sites for sink in site.status()["sinks"]]
        counts = {(name, sink["name"]): sink["delivered"] for name, sink in sinks if owners[sink["name"]] == name}
        rises = [count > first.setdefault(place, count) for place, count in counts.items()]
        return owners if all(rises) else None

    return explained(sites, partial(wait_for, "both sinks to deliver", delivering_owners, 90))


def explained(sites: list[Server], wait: Callable[[], dict[str, str]]) -> dict[str, str]:
    """Prints the state of the sites if the wait fails."""
    try:
        return wait()
    except TimeoutError:
        for site in sites:
            status = site.status()
            print(site.name, json.dumps({part: status[part] for part in ("problems", "sinks")}))
        raise


@contextmanager
def fault_on(site: Server, fault: str, links: Links) -> Iterator[None]:
    gates = [link.is_open for ends, link in links.items() if site.name in ends]
    if fault == "kill":
        site.close()
        yield
        site.start()
    elif fault == "freeze":
        site.process.send_signal(signal.SIGSTOP)
        yield
        site.process.send_signal(signal.SIGCONT)
    else:
        for gate in gates:
            gate.clear()
        yield
        for gate in gates:
            gate.set()


def inject_faults(sites: list[Server], links: Links, count: int, rng: random.Random) -> None:
    plan = shuffled_forever(list(itertools.product(FAULTS, SINKS)), rng)
    for number in range(1, count + 1):
        fault, sink = next(plan)
        time.sleep(rng.uniform(0, 1))
        owner = await_delivery(sites)[sink]
        began = time.monotonic()
        with fault_on(sites[NAMES.index(owner)], fault, links):
            successor = await_delivery([site for site in sites if site.name != owner])[sink]
            seconds = time.monotonic() - began
        print(f"fault {number}: {fault} {owner}, the owner of {sink}; {successor} delivers after {seconds:.1f} s", flush=True)


def await_rest(sites: list[Server]) -> None:
    def is_at_rest(site: Server) -> bool:
        status = site.status()
        return status["health"]["state"] == "ok" and not any(sink["lag"]["entries"] for sink in status["sinks"])

    def owners_at_rest() -> dict[str, str] | None:
        return agreed_owners(sites) if all(map(is_at_rest, sites)) else None

    explained(sites, partial(wait_for, "all writes to be delivered, and health to be ok", owners_at_rest, 90))


def broken_rules(writers: list[Writer], arrived: list[Write]) -> list[str]:
    acknowledged = [write for writer in writers for write in writer.acknowledged]
    unanswered = {write for writer in writers for write in writer.unanswered}
    return violations([*acknowledged, *unanswered.intersection(arrived)], arrived, may_repeat=False)


def check_outputs(writers: list[Writer], kafka: Cluster, database: Database) -> None:
    outputs = {"the topic": kafka.read(ORDERS), "the table": database.read(ORDERS), "its history": database.read("arrivals")}
    found = [f"{name}: {line}" for name, arrived in outputs.items() for line in broken_rules(writers, arrived)]
    if found:
        raise AssertionError("\n".join(found[:40]))


def check_that_damage_is_noticed(writers: list[Writer], kafka: Cluster, database: Database) -> None:
    """Repeats and removes writes in both real destinations. The same readers and comparison must report that."""

    def expect(rule: str, name: str, read: Callable[[], list[Write]]) -> None:
        def finding() -> str | None:
            return next((line for line in broken_rules(writers, read()) if line.startswith(rule)), None)

        print(f"deliberate damage to {name}:", wait_for(f"a {rule} write to be noticed in {name}", finding, 30))

    repeated, removed = writers[0].acknowledged[:2]
    kafka.append(ORDERS, repeated)
    expect("repeated", "the topic", partial(kafka.read, ORDERS))
    kafka.empty_partition(ORDERS, 0)
    expect("missing", "the topic", partial(kafka.read, ORDERS))
    database.query(f"UPDATE orders SET value = value WHERE key = '{repeated[0]}'")
    expect("repeated", "the table", partial(database.read, "arrivals"))
    database.query(f"DELETE FROM orders WHERE key = '{removed[0]}'")
    expect("missing", "the table", partial(database.read, ORDERS))


def run(binary: Path, folder: Path, faults: int, seed: int) -> None:
    kafka = Cluster(folder / "kafka")
    with ExitStack() as cleanup:
        cleanup.callback(kafka.script, "stop", None, "-9")
        kafka.script("start")
        database = cleanup.enter_context(closing(Database(folder / "postgres")))
        sites, links = start_sites(binary, folder, kafka, database, cleanup)
        writers = [Writer(site, seed) for site in sites]
        for writer in writers:
            writer.start()
        await_delivery(sites)
        database.record_arrivals()
        inject_faults(sites, links, faults, random.Random(seed))
        await_delivery(sites)
        for writer in writers:
            writer.close()
        await_rest(sites)
        check_outputs(writers, kafka, database)
        for site in sites:
            site.close()
        check_that_damage_is_noticed(writers, kafka, database)
    acknowledged = sum(len(writer.acknowledged) for writer in writers)
    print(f"passed: {acknowledged} acknowledged writes arrived once in both destinations through {faults} faults")


if __name__ == "__main__":
    main("failover", __doc__, run)
