"""Tests each row of "When two sites write" in docs/reference/redis.md over a cut link, with each site as the earlier writer."""

import time
from typing import NamedTuple

import manual
import scenarios
import servers
from resp import Connection


class Conflict(NamedTuple):
    """Commands are separated by semicolons, and K is the key. `COMMAND = REPLY` also checks the reply."""

    before: str
    earlier: str
    later: str
    outcome: str
    # Whether one server that gets all commands in turn gives the same replies, so that Redis can stand in.
    serial: bool = False


ROWS = {
    "Two `SET`": [
        Conflict("SET K old", "SET K one", "SET K two", "GET K = two", True),
        Conflict("", "SET K one EX 1000", "SET K two", "GET K = two; TTL K = -1", True)],
    "Two `SET NX`": [Conflict("", "SET K one NX = OK", "SET K two NX = OK", "GET K = two")],
    "Increments of a key, a field or a score": [
        Conflict("SET K 10", "INCR K; INCRBY K 5", "DECRBY K 2; INCR K", "GET K = 15", True),
        Conflict("", "INCR K = 1", "INCR K = 1", "GET K = 2"),
        Conflict("", "INCRBYFLOAT K 0.5", "INCRBYFLOAT K 1.25", "GET K = 1.75", True),
        Conflict("HSET K f 10", "HINCRBY K f 1", "HINCRBY K f 2", "HGET K f = 13", True),
        Conflict("", "HINCRBYFLOAT K f 0.5", "HINCRBYFLOAT K f 2", "HGET K f = 2.5", True),
        Conflict("ZADD K 10 m", "ZINCRBY K 1 m", "ZINCRBY K 2.5 m", "ZSCORE K m = 13.5", True)],
    "`DEL` and an increment": [
        Conflict("INCRBY K 10", "DEL K", "INCRBY K 2", "GET K = 2", True),
        Conflict("INCRBY K 10", "INCRBY K 2", "DEL K", "GET K = 2")],
    "Additions of different elements": [
        Conflict("", "SADD K x", "SADD K y", "SMISMEMBER K x y = 1 1; SCARD K = 2", True),
        Conflict("", "HSET K f 1", "HSET K g 2", "HMGET K f g = 1 2", True),
        Conflict("", "ZADD K 2 x", "ZADD K 1 y", "ZRANGE K 0 -1 = y x", True),
        Conflict("RPUSH K old", "RPUSH K x", "RPUSH K y", "LRANGE K 0 -1 = old x y", True)],
    "Adding and removing an element": [
        Conflict("SADD K m n", "SADD K m", "SREM K m n", "SMEMBERS K = m"),
        Conflict("SADD K m n", "SREM K m n", "SADD K m", "SMEMBERS K = m", True),
        Conflict("HSET K f 1 g 1", "HSET K f 2", "HDEL K f g", "HGETALL K = f 2"),
        Conflict("ZADD K 1 m 1 n", "ZADD K 2 m", "ZREM K m n", "ZRANGE K 0 -1 WITHSCORES = m 2")],
    "`DEL` and a push or addition": [
        Conflict("RPUSH K old", "RPUSH K new", "DEL K", "LRANGE K 0 -1 = new"),
        Conflict("RPUSH K old", "DEL K", "LPUSH K new", "LRANGE K 0 -1 = new", True),
        Conflict("SADD K old", "SADD K new", "DEL K", "SMEMBERS K = new")],
    "`ZREM` and `ZINCRBY`": [
        Conflict("ZADD K 10 m", "ZREM K m", "ZINCRBY K 2 m", "ZSCORE K m = 2", True),
        Conflict("ZADD K 10 m", "ZINCRBY K 2 m", "ZREM K m", "ZSCORE K m = 2")],
    "Two `ZADD` of a member, or two `HSET` of a field": [
        Conflict("ZADD K 1 m", "ZADD K 9 m", "ZADD K 5 m", "ZRANGE K 0 -1 WITHSCORES = m 5", True),
        Conflict("", "HSET K f z", "HSET K f a", "HGETALL K = f a", True)],
    "Two pops": [
        Conflict("RPUSH K x y", "LPOP K = x", "LPOP K = x", "LRANGE K 0 -1 = y"),
        Conflict("SADD K x", "SPOP K = x", "SPOP K = x", "EXISTS K = 0"),
        Conflict("ZADD K 1 x 2 y", "ZPOPMIN K = x 1", "ZPOPMIN K = x 1", "ZRANGE K 0 -1 = y")],
    "`SET` and `DEL`": [
        Conflict("", "SET K v", "DEL K = 0", "EXISTS K = 0"),
        Conflict("", "SET K v", "UNLINK K", "EXISTS K = 0", True),
        Conflict("", "DEL K", "SET K v", "GET K = v", True),
        Conflict("", "SET K v", "GETDEL K", "GET K = v"),
        Conflict("", "WATCH K; DEL K; DEL K; MULTI; SET K v; EXEC = OK", "", "GET K = v", True),
        Conflict("", "WATCH K; DEL K; SET K v; DEL K; DEL K; MULTI; SET K v; EXEC = None", "", "EXISTS K = 0", True),
        Conflict("", "WATCH K; DEL K; SADD K m; SREM K m; MULTI; SET K v; EXEC = None", "", "EXISTS K = 0", True)],
    "Two `EXPIRE`": [
        Conflict("SET K v", "EXPIRE K 9000", "EXPIRE K 5000", "TTL K = about 9000"),
        Conflict("SET K v EX 1000", "EXPIRE K 5000", "EXPIRE K 9000", "TTL K = about 9000", True),
        Conflict("SET K v EX 1000", "EXPIRE K 9000", "EXPIRE K 5000", "TTL K = about 9000; GET K = v"),
        Conflict("SET K v EX 1000", "PERSIST K", "EXPIRE K 5000", "TTL K = -1"),
        Conflict("SADD K m; EXPIRE K 1000", "EXPIRE K 9000", "EXPIRE K 5000", "TTL K = about 9000"),
        Conflict("INCR K", "EXPIRE K 9000", "EXPIRE K 5000", "TTL K = about 9000; GET K = 1")],
    "`DEL` and `EXPIRE`": [
        Conflict("SET K v EX 1000", "DEL K", "EXPIRE K 5000", "EXISTS K = 0", True),
        Conflict("SET K v EX 1000", "DEL K", "EXPIRE K 5000 = 1", "EXISTS K = 0; TTL K = -2"),
        Conflict("SET K v EX 1000", "EXPIRE K 5000", "DEL K", "EXISTS K = 0", True),
        Conflict("SET K v EX 9000", "DEL K", "EXPIRE K 5000", "EXISTS K = 0", True),
        Conflict("SET K v", "DEL K", "EXPIRE K 5000", "EXISTS K = 0", True),
        Conflict("SET K v EX 9000", "EXPIRE K 5000", "DEL K", "EXISTS K = 0", True)],
    "`EXPIRE` and a write that replaces the key": [
        Conflict("SET K old", "SET K new", "EXPIRE K 5000", "GET K = new; TTL K = -1"),
        Conflict("SET K old EX 9000", "SET K new EX 1000", "EXPIRE K 5000", "GET K = new; TTL K = about 1000"),
        Conflict("SADD K old", "EXPIRE K 5000", "DEL K; SADD K new", "SMEMBERS K = new; TTL K = -1", True)],
    "`EXPIRE` and an increment or addition": [
        Conflict("SET K 1 EX 9000", "EXPIRE K 5000", "INCR K", "GET K = 2; TTL K = about 5000", True),
        Conflict("SADD K x", "EXPIRE K 5000", "SADD K y", "SCARD K = 2; TTL K = about 5000", True)],
    "Removing an expiring key, and adding to it": [
        Conflict("INCR K; EXPIRE K 5000", "DEL K", "INCR K", "GET K = 1; TTL K = about 5000"),
        Conflict("SADD K x; EXPIRE K 5000", "SREM K x", "SADD K y", "SMEMBERS K = y; TTL K = about 5000"),
        Conflict("RPUSH K x; EXPIRE K 5000", "LPOP K", "RPUSH K y", "LLEN K = 1; TTL K = about 5000"),
        Conflict("HSET K f 1; EXPIRE K 5000", "DEL K", "HINCRBY K f 2", "HGET K f = 2; TTL K = about 5000"),
        Conflict("ZADD K 1 m; EXPIRE K 5000", "DEL K", "ZINCRBY K 2 m", "ZSCORE K m = 2; TTL K = about 5000")],
    "Creating a counter or collection twice": [
        Conflict("", "INCR K; EXPIRE K 5000", "INCR K; EXPIRE K 5000", "GET K = 2; TTL K = about 5000", True),
        Conflict("", "INCR K; EXPIRE K 5000", "INCR K", "GET K = 2; TTL K = -1")],
    "`RENAME` and a write to the old name": [
        Conflict("SADD K old", "RENAME K K2", "SADD K new", "SMEMBERS K = new; SMEMBERS K2 = old", True),
        Conflict("SADD K old", "SADD K new", "RENAME K K2", "SMEMBERS K = new; SMEMBERS K2 = old")],
    "Writes of different types": [
        Conflict("", "HSET K f v", "SADD K m", "TYPE K = hash; HGETALL K = f v"),
        Conflict("", "RPUSH K x", "SET K v", "TYPE K = list")],
}

# The second table of that section.
COMPOSED = {
    "The `STORE` forms, `COPY`": [
        Conflict("SADD K old; SADD K2 x", "SUNIONSTORE K K2", "SADD K y", "SMISMEMBER K old x y = 0 1 1", True),
        Conflict("SADD K old; SADD K2 x", "SADD K y", "SUNIONSTORE K K2", "SMISMEMBER K old x y = 0 1 1"),
        Conflict("ZADD K 1 m", "ZUNIONSTORE K 1 K WEIGHTS 3", "ZUNIONSTORE K 1 K WEIGHTS 2", "ZRANGE K 0 -1 WITHSCORES = m 2"),
        Conflict("RPUSH K x y; EXPIRE K 5000", "COPY K K2 = 1", "COPY K K2 = 1", "LRANGE K2 0 -1 = x y; TTL K2 = about 5000")],
    "`SMOVE`": [
        Conflict("SADD K m", "SMOVE K K2 m = 1", "SMOVE K K3 m = 1", "EXISTS K = 0; SMEMBERS K2 = m; SMEMBERS K3 = m")],
    "`LMPOP`, `ZMPOP`": [
        Conflict("RPUSH K x y", "LMPOP 1 K LEFT", "LMPOP 1 K LEFT", "LRANGE K 0 -1 = y"),
        Conflict("ZADD K 1 x 2 y", "ZMPOP 1 K MIN", "ZMPOP 1 K MIN", "ZRANGE K 0 -1 = y")],
    "`LSET`": [
        Conflict("RPUSH K x y", "LSET K 0 two", "LSET K 0 one", "LRANGE K 0 -1 = one y", True),
        Conflict("RPUSH K x y", "LSET K 0 new", "LPOP K = x", "LRANGE K 0 -1 = new y"),
        Conflict("RPUSH K x y", "LPOP K = x", "LSET K 0 new", "LRANGE K 0 -1 = new y")],
    "`APPEND`, `SETRANGE`": [
        Conflict("SET K ab EX 5000", "APPEND K x", "APPEND K y", "GET K = aby; TTL K = about 5000"),
        Conflict("SET K ab", "APPEND K x", "SETRANGE K 0 y", "GET K = yb")],
}


def text(value):
    if isinstance(value, list):
        return " ".join(map(text, value))
    return value.decode() if isinstance(value, bytes) else str(value)


def execute(site, key, commands):
    for line in filter(None, commands.split("; ")):
        command, _, wanted = line.partition(" = ")
        reply = text(site(*({"K": key, "K2": f"{key}:2", "K3": f"{key}:3"}.get(word, word) for word in command.split())))
        if wanted.startswith("about "):
            assert 0 <= int(wanted.split()[1]) - int(reply) < 300, f"{line}, but got {reply}"
        else:
            assert not wanted or reply == wanted, f"{line}, but got {reply}"


def scenario(ports, key, conflict):
    with Connection(ports[0]) as first, Connection(ports[1]) as second:
        execute(first, key, conflict.before)
        yield
        execute(first, key, conflict.earlier)
        # Timestamps have a resolution of a millisecond.
        time.sleep(0.005)
        execute(second, key, conflict.later)
        yield
        for site in first, second:
            execute(site, key, conflict.outcome)


def wait_counts_the_other_site(sites):
    with Connection(sites.ports[0]) as site:
        site("SET", "waited", 1)
        scenarios.equal(site("WAIT", 1, 20000), 1)
        yield
        site("SET", "waited", 2)
        scenarios.equal(site("WAIT", 1, 100), 0)
        yield
        scenarios.equal(site("WAIT", 1, 20000), 1)


def blocked_pop_gets_a_push_from_the_other_site(sites):
    with Connection(sites.ports[0]) as waiter, Connection(sites.ports[1]) as pusher:
        yield
        waiter.send(b"BLPOP jobs 0\r\n")
        pusher("RPUSH", "jobs", "job")
        yield
        scenarios.equal(waiter.read().plain(), [b"jobs", b"job"])
        yield
        scenarios.equal(pusher("LLEN", "jobs"), 0)


def build(sites):
    built = {"a blocked pop": blocked_pop_gets_a_push_from_the_other_site(sites)}
    if sites.are_separate:
        built["WAIT"] = wait_counts_the_other_site(sites)
    for row, conflicts in {**ROWS, **COMPOSED}.items():
        for conflict in conflicts:
            for first, ports in ("a", sites.ports), ("b", sites.ports[::-1]):
                if conflict.serial or sites.are_separate:
                    name = f"{row}: [{conflict.before}], then [{conflict.earlier}] at {first} and [{conflict.later}] at the other"
                    built[name] = scenario(ports, f"key{len(built)}", conflict)
    return built


def run(options):
    manual.require_same("When two sites write", ROWS)
    with servers.two_sites(options.binary, tree_settings=servers.LOCAL_CONDITIONS) as sites:
        selected = {name: scenario for name, scenario in build(sites).items() if options.match in name}
        failed = scenarios.play(sites, selected)
    print(f"{len(selected)} scenarios, {len(failed)} failed")
    return not failed
