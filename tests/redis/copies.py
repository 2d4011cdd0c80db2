"""Takes streams and long members through a crash, a dump, a backup and a sink, and compares each result with Redis."""

import json
import re
import subprocess
import time
from contextlib import contextmanager
from pathlib import Path

import servers
from pair import Pair
from resp import Connection, to_bytes

TREE = servers.DATABASES[0]
LONG = [b"m" * 5000 + b"b", b"m" * 5000 + b"a", b"m" * 5000 + b"c", bytes(range(256)) * 3500, b'"' * 900_000]
SECRET = json.dumps({"card": "secret", "text": "x" * 5000})
WRITES = [
    *(["XADD", key, number, "f", number, "f", b"\x00\xff", b"\xfe", "base64:"]
      for key in ("stream", "empty", "deleted", "replaced") for number in (9, 10, 11, 12)),
    *(write for name in LONG for write in (["SADD", "set", name], ["ZADD", "zset", 1, name], ["HSET", "hash", name, 5])),
    ["HSET", "was a hash", "f", "v"], ["EXPIREAT", "stream", 2**36]]
CHANGES = [
    ["XDEL", "stream", 12], ["XTRIM", "stream", "MAXLEN", 2], ["XTRIM", "empty", "MAXLEN", 0], ["XSETID", "empty", 20],
    ["DEL", "deleted", "replaced"], ["HSET", "replaced", "f", "v"], ["COPY", "stream", "was a hash", "REPLACE"],
    ["SREM", "set", LONG[0]], ["ZREM", "zset", LONG[0]], ["HDEL", "hash", LONG[0]], ["ZINCRBY", "zset", 2, LONG[1]],
    ["HINCRBY", "hash", LONG[1], 2], ["SADD", "card set", SECRET], ["HSET", "card hash", LONG[0], SECRET],
    ["XADD", "card stream", 1, "card", "secret", "data", SECRET]]
MASKING = 'mask_fields = ["/card"]\nkey_prefixes = ["card", "~"]\non_poison = "dead_letter"\n'


def sink(name, settings=""):
    return f'[[sinks]]\nname = "{name}"\ntree = "{TREE}"\ntype = "jsonl"\npath = "{name}.jsonl"\n{settings}'


def execute(binary, *arguments):
    done = subprocess.run([binary, *arguments], capture_output=True, text=True, env=servers.environment(), timeout=180, check=False)
    assert done.returncode == 0, f"{arguments}: {done.stderr[:2000]}"
    return done.stdout


@contextmanager
def site(binary, folder, settings=""):
    """Yields the Redis port of a site in this folder, and a function that runs a command on it. Kills the site at the end."""
    port = servers.free_port()
    text = servers.configuration("a", port, servers.free_port(), None, None) + settings
    url = "http://" + re.search(r'http = "(.*)"', text)[1]
    folder.mkdir(exist_ok=True)
    (folder / "tidewire.toml").write_text(text)
    with servers.serving([binary, "serve", "-c", "tidewire.toml"], folder, lambda: servers.answers(port, None)):
        yield port, lambda *arguments: execute(binary, *arguments, "--url", url)


def has_wall_time(port):
    """After a crash, a site counts from the stored bound of its timestamps, which the wall clock has yet to reach."""
    with Connection(port) as server:
        remaining = server("PTTL", "stream")
    return 2**36 * 1000 - remaining <= time.time() * 1000


def compare(what, redis, port):
    servers.eventually("the wall clock", lambda: has_wall_time(port))
    with Pair(redis, port) as pair:
        pair.inspectors = pair.connect()
        mismatch = pair.compare_contents([to_bytes(what)])
    assert not mismatch, f"after {what}: {str(mismatch)[:2000]}"
    print(f"the contents match after {what}")


def write(ports, commands, marker, files):
    """Sends commands to both servers, and waits until the sinks have written them to their files."""
    for port in ports:
        with Connection(port) as server:
            for command in [*commands, ["SET", marker, "{}"]]:
                server(*command)
    servers.eventually("the sinks", lambda: all(file.exists() and marker.encode() in file.read_bytes() for file in files))


def run(options):
    binary = options.binary
    if servers.is_redis(binary):
        print("left out, because Redis has no dumps or sinks of this kind")
        return True
    with servers.redis() as redis, servers.scratch() as scratch:
        source, restored = Path(scratch, "source"), Path(scratch, "restored")
        dump, changes, masked = (source / f"{name}.jsonl" for name in ("dump", "changes", "masked"))
        rows = restored / "rows.jsonl"
        with site(binary, source, sink("changes") + sink("masked", MASKING) + '[backup]\ndir = "backups"\n') as (port, tidewire):
            write((redis, port), WRITES, "~written", [changes])
            write((redis, port), CHANGES, "~changed", [changes, masked])
            text = masked.read_text()
            assert "secret" not in text and "card hash" in text and "card stream" in text, "masking has failed"
            tidewire("dump", TREE, dump)
            tidewire("backup", "copy")
        execute(binary, "restore", source / "backups/copy", "--data-dir", restored / "data", "--alone")
        with site(binary, source) as (port, _):
            compare("a crash", redis, port)
        # The restored site has no log of these writes, so its sink starts with snapshot rows.
        with site(binary, restored, sink("rows")) as (port, tidewire):
            compare("a restore", redis, port)
            assert all(feature in tidewire("status", "--json") for feature in ("long-members", "redis-streams"))
            write((port,), [], "~changed", [rows])
        for file in dump, changes, rows:
            with site(binary, Path(scratch, file.stem)) as (port, tidewire):
                tidewire("load", TREE, file)
                compare(f"loading {file.name}", redis, port)
    return True
