"""Under a real memory limit, a cache on two sites and a queue on a lone site keep accepting writes."""

import os
import time
from concurrent.futures import ThreadPoolExecutor

import servers
from resp import Connection

BUDGET = 24 << 20
VALUE_BYTES = 16 << 10
# A tombstone stays for half a second, and during a snapshot, so a fast machine could fill any limit without this one.
ITEMS_PER_SECOND = 20_000


def offer(port):
    """Writes five times the budget."""
    with Connection(port, 120) as client:
        for batch in range(5 * BUDGET // VALUE_BYTES // 16):
            keys = [f"{port}:{batch}:{number}" for number in range(16)]
            reply = client.call("MSET", *(word for key in keys for word in (key, os.urandom(VALUE_BYTES))))
            assert not reply.is_error, reply


def cache(binary):
    limits = '[limits]\nmax_memory_bytes = "224MiB"\n'
    with servers.two_sites(binary, tree_settings=f'evict_above = "{BUDGET}B"\n', settings=limits) as sites:
        with ThreadPoolExecutor() as pool:
            list(pool.map(offer, sites.ports))
        sites.settle()
        for port in sites.ports:
            with Connection(port) as client:
                servers.eventually("the cache to fit", lambda: client("DBSIZE") * VALUE_BYTES <= BUDGET)
                assert client("DBSIZE") * VALUE_BYTES > BUDGET / 2
                assert b"maxmemory_policy:allkeys-lrm" in client("INFO", "memory")
    print("two sites accepted ten times their budget")


def queue(binary):
    # Each removed item keeps the key, so their tombstones together exceed the limit.
    key = "queue:" + "q" * 1000
    with servers.site(binary, settings='[limits]\nmax_memory_bytes = "160MiB"\n') as port, Connection(port, 120) as client:
        # The log grows far enough for a snapshot.
        for _ in range(600):
            due = time.monotonic() + 500 / ITEMS_PER_SECOND
            assert client("LPUSH", key, *range(500)) == 500
            assert len(client("RPOP", key, 500)) == 500
            time.sleep(max(0, due - time.monotonic()))
    print("a lone site freed the items of its queue in time")


def run(options):
    if not servers.is_redis(options.binary):
        cache(options.binary)
        queue(options.binary)
    return True
