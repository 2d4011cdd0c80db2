"""A queue with a home keeps working while another site is stopped, and that site then catches up under the same memory limit.

Each check passes 700,000 jobs in 96 MiB, which takes an optimized binary.
"""

import argparse
import json
import time
from collections.abc import Callable

import servers
from nodes import Node, run_checks
from resp import HOST

NewNode = Callable[[str], Node]
JOBS = 700_000
BATCH = 500


def start_mesh(new_node: NewNode, settings: str) -> list[Node]:
    nodes = [new_node(site) for site in "abc"]
    for node in nodes:
        peers = "".join(f'[[peers]]\nid = "{it.site}"\nurl = "http://{HOST}:{it.replication}"\n' for it in nodes if it is not node)
        node.configure(more=peers + settings, events="Ex").start()
    nodes[0].await_reply("SADD", "deleted", "member")
    await_copies(nodes[0], 2)
    return nodes


def await_copies(home: Node, count: int) -> None:
    with home.connect() as client:
        client("INCR", "marker")
        servers.eventually(f"{count} sites to catch up", lambda: client("WAIT", count, 1000) == count, 240)


def kill(node: Node) -> None:
    node.child.kill()
    node.child.wait(60)


def pass_jobs(home: Node, count: int) -> None:
    """Passes jobs whose tombstones alone would fill memory. Those of the last half second always stay."""
    key = "q" * 55
    with home.connect() as client, home.connect() as listener:
        listener("SUBSCRIBE", "__keyevent@0__:expired")
        for batch in range(count // BATCH):
            assert client("LPUSH", key, *["x" * 100] * BATCH) == BATCH
            assert len(client("RPOP", key, BATCH)) == BATCH
            if batch % 20 == 0:
                client("SET", f"lock:{batch}", 1, "PX", 100)
        for _ in range(0, count // BATCH, 20):
            assert not listener.read().is_missing, "a key was freed before its expiry event"


def has_room(node: Node) -> bool:
    memory = json.loads(node.admin("status", "--json"))["memory"]
    return memory["used_bytes"] < memory["limit_bytes"] * 2 // 3


def check_return(new_node: NewNode, is_seeded: bool) -> None:
    limit = '[limits]\nmax_memory_bytes = "96MiB"\n'
    a, b, c = nodes = start_mesh(new_node, limit + ('[log]\nwal_retention = "1m"\n' if is_seeded else ""))
    kill(b)
    a.connect()("DEL", "deleted")
    pass_jobs(a, JOBS)
    await_copies(a, 1)
    for node in a, c:
        kill(node)
        node.start()
    # The restart has replayed the deletes. Their tombstones fill memory, unless a recent snapshot left few to replay.
    servers.eventually("the memory of the tombstones to be released", lambda: has_room(a) and has_room(c))
    for _ in range(3):
        a.await_reply("SET", "probe", "x" * 500_000)
    a.await_reply("INCR", "marker")
    pass_jobs(a, JOBS // 2)
    await_copies(a, 1)
    if is_seeded:
        time.sleep(61)
        for node in a, c:
            node.admin("gc", "jobs")
    b.start()
    await_copies(a, 2)
    b.admin("verify", "jobs", "--peer", "a")

    def is_calm(node: Node) -> bool:
        return all(it["severity"] == "notice" for it in json.loads(node.admin("status", "--json"))["problems"])
    servers.eventually("all alarms to end", lambda: all(map(is_calm, nodes)))


def a_stopped_site_returns_by_log(new_node: NewNode) -> None:
    check_return(new_node, is_seeded=False)


def a_stopped_site_returns_by_seed(new_node: NewNode) -> None:
    check_return(new_node, is_seeded=True)


def run(options: argparse.Namespace) -> bool:
    # One at a time, because each keeps two cores busy.
    return all(run_checks(options, [check]) for check in (a_stopped_site_returns_by_log, a_stopped_site_returns_by_seed))
