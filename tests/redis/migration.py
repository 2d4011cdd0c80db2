"""Copies a Redis database with the commands of the guide, and compares the contents of Redis with those of both sites."""

import guide
import servers
from pair import Pair
from resp import Connection

# More than one RENAME or one atomic removal can handle.
LARGE = 10_500


def fill(redis):
    for database in range(len(servers.DATABASES)):
        redis("SELECT", database)
        for suffix in b"", b":expiring", b":\x00\xff\r\n \"'":
            writes = [["SET", b"string", bytes(range(256))], ["SET", b"empty", ""], ["INCRBY", b"counter", -(2**63) + database],
                      ["HSET", b"hash", "f", 1, "", "", b"\x00", b"\xff"], ["SADD", b"set", "", 1, b"\r\n"],
                      ["ZADD", b"zset", "-inf", "low", "0.1", "tenth", "1e300", b"\x00", "inf", "high"],
                      ["RPUSH", b"list", "b", "a", "", "a", b"\x00"]]
            for name, key, *arguments in writes:
                redis(name, key + suffix, *arguments)
                if suffix == b":expiring":
                    redis("EXPIRE", key + suffix, 5000)
    redis("SET", "large string", b"\x00\xff" * 400_000)
    redis("MSET", *(word for number in range(300) for word in (f"key:{number}", number)))
    redis("SADD", "large set", *range(LARGE))
    redis("EXPIRE", "large set", 9000)
    redis("RPUSH", "large list", *(number % 7 for number in range(2000)))
    for name, key in ("HSET", "large hash"), ("ZADD", "large zset"):
        redis(name, key, *(word for number in range(2000) for word in (number / 3, f"element {number}")))


def run(options):
    with servers.redis() as source, servers.two_sites(options.binary) as sites, Connection(source) as redis:
        fill(redis)
        steps = guide.steps({guide.REDIS_PORT: source, guide.SITE_PORT: sites.ports[0]})
        [export], [load] = ([commands for commands, _ in steps if option in commands] for option in ("--rdb", "--pipe"))
        with guide.terminal(options.binary) as execute, Connection(sites.ports[0]) as target:
            guide.follow(execute, export, None)
            for attempt in "the import", "the repeated import":
                # The guide says to empty each database before an import is repeated.
                for database in range(len(servers.DATABASES)):
                    target("SELECT", database)
                    target("FLUSHDB")
                output = guide.follow(execute, load, None)
                assert "errors: 0," in output, output
                sites.settle()
                for port in sites.ports:
                    with Pair(source, port) as pair:
                        pair.inspectors = [Connection(source, 120), Connection(port, 120)]
                        mismatch = pair.compare_contents([b"import"])
                    assert not mismatch, f"after {attempt}: {mismatch}"
    print("both sites have the contents of Redis, also after a repeated import")
    return True
