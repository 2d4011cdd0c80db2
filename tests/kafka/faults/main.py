"""Runs two sinks, a source and a mailbox while Kafka's leaders and coordinators fail. Start it with `scripts/kafka faults`."""

import argparse
import itertools
import json
import os
import random
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from pathlib import Path

from brokers import Cluster, wait_for
from history import Write, violations
from sites import TREES, Site, Writer

# Each fault hits the current leader of a partition of one of these topics.
ROLES = {
    "data leader": ["exactly_once", "at_least_once"],
    "progress leader": ["exactly_once-progress", "at_least_once-progress"],
    "mailbox leader": ["mail-to-east", "mail-to-west"],
    "transaction coordinator": ["__transaction_state"],
    "group coordinator": ["__consumer_offsets"],
}
TOPICS = list(itertools.chain(*ROLES.values()))
# The commands of scripts/kafka that begin and end each kind of fault.
FAULTS = {"kill": (["stop", "-9"], "restart"), "freeze": (["freeze"], "thaw"), "restart": (["stop"], "restart")}
# A broker is replaced after 6 s, a transaction expires after 15 s, and Tidewire reconnects after 30 s.
OUTAGE_SECONDS = [2, 8, 8, 12, 18, 35]


def shuffled_forever[T](choices: list[T], rng: random.Random) -> Iterator[T]:
    """Yields every choice once before it repeats any."""
    while True:
        yield from rng.sample(choices, len(choices))


def watch(sites: list[Site], seconds: float) -> None:
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        for site in sites:
            site.status()
        time.sleep(1)


def settle(cluster: Cluster) -> dict[str, list[int]]:
    return wait_for("all topics to have three replicas in sync", lambda: cluster.settled_leaders(TOPICS))


def inject_faults(cluster: Cluster, sites: list[Site], count: int, rng: random.Random) -> None:
    plan = shuffled_forever(list(itertools.product(FAULTS, ROLES)), rng)
    outages = shuffled_forever(OUTAGE_SECONDS, rng)
    for number in range(1, count + 1):
        # Only the brokers have to recover between two faults. Tidewire may still be busy with the last one.
        (fault, role), seconds, leaders = next(plan), next(outages), settle(cluster)
        topic = rng.choice(ROLES[role])
        partition = rng.randrange(len(leaders[topic]))
        broker, ((begin, *options), end) = leaders[topic][partition], FAULTS[fault]
        print(f"fault {number}: {fault} broker {broker} for {seconds} s, the {role} ({topic}/{partition})", flush=True)
        cluster.script(begin, broker, *options)
        watch(sites, seconds)
        cluster.script(end, broker)
        watch(sites, rng.uniform(1, 4))
    settle(cluster)


def await_recovery(sites: list[Site], written: list[Write]) -> None:
    def is_done(site: Site) -> bool:
        status = site.status()
        is_delivered = all(sink["state"] == "caught_up" and not sink["lag"]["entries"] for sink in status["sinks"])
        return status["health"]["state"] == "ok" and is_delivered and all(len(site.changes(t)) >= len(written) for t in TREES)

    try:
        wait_for("all writes to arrive, and health to be ok", lambda: all(map(is_done, sites)))
    except TimeoutError:
        for site in sites:
            status = site.status()
            print(site.name, json.dumps({part: status[part] for part in ("health", "problems", "sinks", "sources")}))
            for tree in TREES:
                print(site.name, tree, violations(written, site.changes(tree), may_repeat=False)[:3])
        raise


def check_outputs(cluster: Cluster, sites: list[Site], written: list[Write]) -> None:
    outputs = {f"topic {topic}": cluster.read(topic) for topic in ROLES["data leader"]}
    outputs |= {f"tree {tree} at {site.name}": site.changes(tree) for site in sites for tree in TREES}
    found = []
    for name, arrived in outputs.items():
        print(f"{name}: {len(arrived)} of {len(written)} writes")
        found += [f"{name}: {line}" for line in violations(written, arrived, may_repeat=name == "topic at_least_once")]
    if found:
        raise AssertionError("\n".join(found[:40]))


def check_that_damage_is_noticed(cluster: Cluster, written: list[Write]) -> None:
    """Repeats a message in the real topic, and then deletes some. The same reader and comparison must report both."""

    def finds(rule: str) -> str | None:
        found = violations(written, cluster.read("exactly_once"), may_repeat=False)
        return next((line for line in found if line.startswith(rule)), None)

    cluster.append("exactly_once", written[0])
    print("deliberate damage:", wait_for("a repeated message to be noticed", lambda: finds("repeated"), 60))
    cluster.empty_partition("exactly_once", 0)
    print("deliberate damage:", wait_for("a missing message to be noticed", lambda: finds("missing"), 60))


def run(binary: Path, folder: Path, faults: int, seed: int) -> None:
    cluster = Cluster(folder / "kafka")
    with ExitStack() as cleanup:
        cleanup.callback(cluster.script, "stop", None, "-9")
        cluster.script("start-cluster")
        sites = [
            cleanup.enter_context(closing(Site(binary, folder / name, peer, cluster.address)))
            for name, peer in (("west", "east"), ("east", "west"))
        ]
        for site in sites:
            wait_for(f"site {site.name} to start", site.status)
        writer = Writer(sites[0], seed)
        writer.start()
        wait_for("a write to pass through Kafka and back", lambda: sites[0].changes("copy") or writer.failure)
        inject_faults(cluster, sites, faults, random.Random(seed))
        written = writer.finish()
        await_recovery(sites, written)
        check_outputs(cluster, sites, written)
        for site in sites:
            site.close()
        check_that_damage_is_noticed(cluster, written)
    print(f"passed: {len(written)} writes arrived through {faults} faults")


def main(command: str, description: str, scenario: Callable[[Path, Path, int, int], None]) -> None:
    """Runs a scenario with the options of the command line."""
    parser = argparse.ArgumentParser(prog=f"scripts/kafka {command}", description=description)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--faults", type=int, default=20)
    parser.add_argument("--seed", type=int, default=os.environ.get("TIDEWIRE_SEED") or int(time.time()))
    parser.add_argument("--keep", type=Path, metavar="DIR", help="a new directory in which the logs and data are left")
    options = parser.parse_args()
    if not options.binary.is_file():
        parser.error(f"{options.binary} is not a file")
    if options.keep and options.keep.exists():
        parser.error(f"{options.keep} exists already")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    print(f"seed {options.seed}", flush=True)
    folder = options.keep or Path(tempfile.mkdtemp(prefix=f"tidewire-kafka-{command}."))
    try:
        scenario(options.binary.resolve(), folder.resolve(), options.faults, options.seed)
    finally:
        if not options.keep:
            shutil.rmtree(folder)


if __name__ == "__main__":
    main("faults", __doc__, run)
