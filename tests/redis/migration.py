"""`tidewire import` copies a Redis server exactly, and names everything that it cannot copy."""

import json
import subprocess

import servers
from pair import Pair
from resp import HOST, Connection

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


def run_import(binary, source, target, *options, status=0):
    """Takes ports or URLs. Returns the result as JSON, or the error message."""
    source, target = (f"redis://{HOST}:{end}" if isinstance(end, int) else end for end in (source, target))
    result = subprocess.run([binary, "import", source, "--to", target, "--json", *options], capture_output=True, text=True, check=False)
    assert result.returncode == status, result
    return json.loads(result.stdout) if status < 2 else result.stderr


def exact_copy(binary):
    with servers.redis() as source, servers.two_sites(binary) as sites, Connection(source) as redis:
        fill(redis)
        for attempt in "the import", "the repeated import":
            assert run_import(binary, source, sites.ports[0])["notes"] == []
            sites.settle()
            for port in sites.ports:
                with Pair(source, port) as pair:
                    pair.inspectors = [Connection(source, 120), Connection(port, 120)]
                    mismatch = pair.compare_contents([b"import"])
                assert not mismatch, f"after {attempt}: {mismatch}"
            # A small key has to replace a large one, and removed elements must not stay.
            redis("SPOP", "large set", LARGE - 3)
            redis("HDEL", "hash", "f")
            redis("PERSIST", "list:expiring")


def streams(binary):
    with servers.redis() as source, servers.site(binary) as target, Connection(source) as redis, Connection(target) as site:
        for number in range(1, 1100):
            redis("XADD", "long", f"{number // 3}-{number}", "n", number, "n", "again")
        redis("XDEL", "long", "366-1099")
        redis("XADD", "empty", "MAXLEN", 0, "366-1099", "f", "v")
        for _ in range(2):
            run_import(binary, source, target)
        for key in "long", "empty":
            assert site("XADD", key, "366-*", "f", "v") == redis("XADD", key, "366-*", "f", "v")
            assert site.call("XRANGE", key, "-", "+") == redis.call("XRANGE", key, "-", "+")
        redis("XGROUP", "CREATE", "long", "workers", 0)
        assert "consumer groups" in run_import(binary, source, target, status=1)["problems"][0]


def problems(binary):
    with servers.redis() as source, servers.site(binary) as target, Connection(source) as redis, Connection(target) as site:
        redis("MSET", "fine", 1, "", 1, "huge", "x" * (2 << 20))
        redis("RPUSH", "huge item", *range(600), "x" * (2 << 20))
        redis("BITCOUNT", "fine")
        redis("LPOP", "queue")
        found = run_import(binary, source, target, "--check", status=1)
        assert (found["missing_commands"], found["home_commands"], found["problem_count"]) == (["BITCOUNT"], ["LPOP"], 4), found
        assert found["memory_bytes"] > 4 << 20 and site("DBSIZE") == 0
        copied = run_import(binary, source, target, status=1)
        assert (copied["keys"], copied["problem_count"], site("KEYS", "*")) == (1, 3, [b"fine"]), copied
        assert "not a Tidewire site" in run_import(binary, source, source, status=2)
        assert "is a Tidewire site" in run_import(binary, target, target, status=2)


def addresses(binary):
    with servers.redis("--databases", 16, password="p@ss") as port, servers.site(binary) as target, Connection(port) as redis:
        for command in ["AUTH", "p@ss"], ["SELECT", 9], ["SET", "k", "v"]:
            redis(*command)
        source = f"redis://default:p%40ss@{HOST}:{port}"
        assert "--password-file" in run_import(binary, port, target, status=2)
        assert "cannot take database 9" in run_import(binary, source, target, status=2)
        run_import(binary, f"{source}/9", f"redis://{HOST}:{target}/0")
        with Connection(target) as site:
            assert site("GET", "k") == b"v"


def away_from_the_home(binary):
    settings = 'home = "a"\nevict_above = "64KiB"\n'
    with servers.redis() as source, servers.two_sites(binary, tree_settings=settings) as sites, Connection(source) as redis:
        for database in 0, 1:
            redis("SELECT", database)
            redis("SET", "k", database)
        assert run_import(binary, source, sites.ports[1])["keys"] == 2
        redis("MSET", *(word for number in range(5000) for word in (number, "x" * 200)))
        assert "has evicted keys" in run_import(binary, source, sites.ports[1], status=1)["problems"][0]


def run(options):
    for test in exact_copy, problems, addresses, streams, away_from_the_home:
        if options.match in test.__name__ and not servers.is_redis(options.binary):
            test(options.binary)
            print(f"{test.__name__}: passed")
    return True
