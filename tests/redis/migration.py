"""`tidewire import` copies a Redis server exactly, and names everything that it cannot copy."""

import json
import socket
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack

import nodes
import servers
from pair import Pair
from resp import HOST, Connection

# More than one step of a removal can handle.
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
    result = subprocess.run([binary, "import", source, "--to", target, "--json", *options], capture_output=True, text=True,
                            timeout=180, check=False)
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
        assert "evict_above" in run_import(binary, source, sites.ports[1], "--check", status=1)["problems"][0]
        assert "has evicted keys" in run_import(binary, source, sites.ports[1], status=1)["problems"][0]


def agreed_problems(binary: str, source: int | str, target: int | str, status: int = 1) -> set[str]:
    """Returns the keys that the check and the import both list."""
    checked, copied = ({problem.split('"')[1] for problem in run_import(binary, source, target, *options, status=status)["problems"]}
                       for options in (["--check"], []))
    assert checked == copied, checked ^ copied
    return checked


def reading_rights_are_enough(binary: str) -> None:
    with servers.redis() as port, servers.site(binary) as target, Connection(port) as redis:
        fill(redis)
        for number in range(1, 600):
            redis("XADD", "stream", number, "n", number)
        source = f"redis://reader:secret@{HOST}:{port}"
        redis("ACL", "SETUSER", "reader", "on", ">secret", "~*", "+@read", "+@connection", "-@dangerous")
        agreed_problems(binary, source, target, 0)
        with Pair(port, target) as pair:
            pair.inspectors = [Connection(port, 120), Connection(target, 120)]
            assert not pair.compare_contents([b"import"])
        redis("SWAPDB", 0, 1)
        redis("ACL", "SETUSER", "reader", "-@connection", "-xinfo")
        agreed_problems(binary, source, target, 0)
        notes = str(run_import(binary, source, target, "--check")["notes"])
        assert all(word in notes for word in ("commandstats", "+select", "XINFO")), notes
        redis("ACL", "SETUSER", "reader", "resetkeys", "~[^h]*")
        assert {key[:4] for key in agreed_problems(binary, source, target)} == {"hash"}
        redis("ACL", "SETUSER", "default", "-@all", "+@read")
        run_import(binary, port, target, "--check")


def disabled_commands_are_not_needed(binary: str) -> None:
    disabled = "CLIENT", "COMMAND", "CONFIG", "DUMP", "EVAL", "HELLO", "KEYS", "MULTI", "OBJECT", "PUBSUB", "SELECT", "SYNC", "WATCH"
    with servers.site(binary) as target:
        with servers.redis(*(word for name in disabled for word in ("--rename-command", name, ""))) as source, Connection(source) as redis:
            redis("RPUSH", "list", *range(600))
            agreed_problems(binary, source, target, 0)
            redis("ACL", "SETUSER", "default", "-info")
            assert run_import(binary, source, target)["keys"] == 1
        with servers.redis("--cluster-enabled", "yes", "--cluster-port", servers.free_port()) as source, Connection(source) as redis:
            redis("ACL", "SETUSER", "default", "-@all", "+@read")
            assert "--shard" in run_import(binary, source, target, status=2)


def a_shifting_list_is_not_copied(binary: str) -> None:
    class Rotating(servers.Proxy):
        def requests(self, source: socket.socket) -> Iterator[bytes]:
            for chunk in super().requests(source):
                redis("LMOVE", "queue", "queue", "LEFT", "RIGHT")
                yield chunk

    with servers.redis() as port, servers.site(binary) as target, Connection(port) as redis, Rotating(port) as proxy:
        redis("RPUSH", "queue", *range(600))
        assert "the list changed" in run_import(binary, proxy.port, target, status=1)["problems"][0]


def a_nameless_certificate_needs_its_ca(binary: str) -> None:
    with servers.scratch() as folder, servers.site(binary) as target:
        for name, more in ("ca", ""), ("other", ""), ("redis", "-CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE"):
            command = f"openssl req -x509 -newkey rsa:2048 -nodes -keyout {name}.key -out {name}.crt -subj /CN={name} {more}"
            subprocess.run(command.split(), cwd=folder, check=True, capture_output=True, timeout=180)
        port = servers.free_port()
        source, files = f"rediss://{HOST}:{port}", ("--tls-cert-file", f"{folder}/redis.crt", "--tls-key-file", f"{folder}/redis.key")
        with servers.redis("--tls-port", port, "--tls-auth-clients", "no", *files):
            assert "--verify-ca" in run_import(binary, source, target, "--source-ca", f"{folder}/ca.crt", status=3)
            assert "--source-ca" in run_import(binary, source, target, "--verify-ca", status=2)
            assert "UnknownIssuer" in run_import(binary, source, target, "--verify-ca", "--source-ca", f"{folder}/other.crt", status=3)
            run_import(binary, source, target, "--verify-ca", "--source-ca", f"{folder}/ca.crt")


def the_check_knows_homes_and_rights(binary: str) -> None:
    with servers.redis() as port, Connection(port) as redis, ExitStack() as stack:
        _, away = nodes.linked(lambda site: nodes.Node(stack, binary, site))
        writer, reader = (f"redis://:{away.password(role)}@{HOST}:{away.port}" for role in ("writer", "reader"))
        source = f"redis://{HOST}:{port}/0"
        redis("XADD", "events", "*", "n", 1)
        redis("SET", "session", 1, "EX", 5000)
        redis("CONFIG", "RESETSTAT")
        assert agreed_problems(binary, source, f"{writer}/1") == {"events"}
        redis("PUBLISH", "news", 1)
        agreed_problems(binary, source, writer, 0)
        assert "NOPERM" in run_import(binary, source, reader, "--check", status=1)["problems"][0]
        redis("DEL", "events")
        assert "PUBLISH" in run_import(binary, source, f"{writer}/1", "--check", status=1)["problems"][0]
        stack.enter_context(Connection(port))("SUBSCRIBE", "__sentinel__:hello")
        run_import(binary, source, f"{writer}/1", "--check")
        assert away.connect(database=1)("TTL", "session") > 4000
        redis("SETNX", "lock", 1)
        run_import(binary, source, f"{writer}/1", "--check")
        with servers.two_sites(binary) as sites:
            (problem,) = run_import(binary, source, sites.ports[0], "--check", status=1)["problems"]
            assert all(part in problem for part in ("SETNX", "`home`", "`local_conditions")), problem


def collections_need_no_answer_from_a_peer(binary: str) -> None:
    peer = ("b", servers.free_port())
    with servers.redis() as source, servers.site(binary, peer=peer) as target, Connection(source) as redis:
        for command in "SET", "SADD":
            redis(command, command, 1)
            for options in ["--check"], []:
                run_import(binary, source, target, *options)


def the_check_knows_the_size_limits(binary: str) -> None:
    settings = '[limits]\nmax_record_bytes = "3MiB"\n'
    with servers.redis() as source, servers.site(binary, settings=settings) as target, Connection(source) as redis:
        for name, excess in ("fits", 0), ("over", 1):
            redis("SET", name, "x" * ((3 << 20) - 24 + excess))
            redis("SET", f"{name} key".ljust(4096 + excess), 1)
            redis("RPUSH", f"{name} list key".ljust(4060 + excess), 1)
            redis("XADD", f"{name} stream key".ljust(4043 + excess), "*", "f", 1)
            redis("HSET", f"{name} field", "f", "x" * ((2 << 20) + excess))
            redis("SADD", f"{name} member", "x" * ((2 << 20) + excess))
            redis("SADD", f"{name} digest", "tidewire-sha256:".ljust(79 + excess))
            redis("XADD", f"{name} entry", "*", "f", (b"\xff" if excess else b"x") * 1_800_000)
        assert [key[:4] for key in agreed_problems(binary, source, target)] == ["over"] * 8
        redis("FLUSHDB")
        redis("RPUSH", "long", *["x" * 100_000] * 260)
        assert "RENAME" in run_import(binary, source, target, "--check")["notes"][0]
        redis("RENAME", "long", "renamed")
        assert "RENAME" in run_import(binary, source, target, "--check", status=1)["problems"][0]


def values_on_disk_need_little_memory(binary: str) -> None:
    with servers.redis() as source, Connection(source) as redis:
        for number in range(250):
            redis("SETRANGE", number, 530_000, "x")
        for values, status in ("memory", 1), ("disk", 0):
            with servers.site(binary, tree_settings=f'values = "{values}"\n', settings='[limits]\nmax_memory_bytes = "128MiB"\n') as target:
                run_import(binary, source, target, "--check", status=status)


def only_the_application_raises_alarms(binary: str) -> None:
    with servers.redis() as source, servers.site(binary) as target, Connection(source) as redis:
        for command in "FLUSHALL", "SADD k 1", "CLIENT NO-EVICT on", "CLIENT KILL ID 999", "OBJECT ENCODING k", "PFADD k 1", "GEOADD":
            redis.call(*command.split())
        for _ in range(2):
            agreed_problems(binary, source, target, 0)
        redis("CLIENT", "TRACKING", "on")
        for _ in range(2):
            assert run_import(binary, source, target, "--check", status=1)["missing_commands"] == ["CLIENT TRACKING"]
            redis("CONFIG", "RESETSTAT")


def run(options):
    for test in (exact_copy, problems, addresses, streams, away_from_the_home, reading_rights_are_enough,
                 disabled_commands_are_not_needed, a_shifting_list_is_not_copied, a_nameless_certificate_needs_its_ca,
                 the_check_knows_homes_and_rights, the_check_knows_the_size_limits, values_on_disk_need_little_memory,
                 collections_need_no_answer_from_a_peer, only_the_application_raises_alarms):
        if options.match in test.__name__ and not servers.is_redis(options.binary):
            test(options.binary)
            print(f"{test.__name__}: passed")
    return True
