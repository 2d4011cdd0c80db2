"""Clients that retry get no fatal error while the store of their site, a real PostgreSQL, is stopped or silent.

They write to the owner, to its standby, and to another site that passes them on. Every write has its own value, so the
end shows that acknowledged writes happened once, those with LOADING never, and those without a reply at most once.
"""

import itertools
import os
import shutil
import signal
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from pathlib import Path

import servers
from nodes import Node, run_checks
from resp import HOST, Connection

OUTAGE_SECONDS = 25
# The commands of each kind of client. VALUE becomes a new value, and the reply to the command or to EXEC is its result.
REQUESTS = [
    [["RPUSH", "written", "VALUE"]],
    [["RPUSH", "written", "VALUE"], ["LLEN", "written"], ["RPUSH", "written", "VALUE"]],
    [["MULTI"], ["RPUSH", "written", "VALUE"], ["EXEC"]],
    [["EVAL", "redis.pcall('RPUSH', KEYS[1], ARGV[1]) return 1", "1", "written", "VALUE"]],
    [["RPUSH", "jobs", "job"], ["BRPOP", "jobs", "1"]],
    [["BRPOP", "empty", "1"]],
    [["XREAD", "BLOCK", "500", "STREAMS", "events", "$"]],
    [["GET", "key"]],
    [["PUBLISH", "channel", "message"]],
]


class Database:
    def __init__(self, stack: ExitStack) -> None:
        self.folder, self.port = Path(stack.enter_context(servers.scratch())), servers.free_port()
        self.user = "postgres" if os.getuid() == 0 else None
        if self.user:
            shutil.chown(self.folder, self.user)
        self.control("init", "-o", "--no-sync --no-locale -E UTF8 -A trust -U tidewire")
        self.start()
        stack.callback(self.control, "stop", "-m", "immediate")

    def control(self, *words: str) -> None:
        program = shutil.which("pg_ctl") or max(Path("/usr/lib/postgresql").glob("*/bin/pg_ctl"), default=None)
        assert program, "pg_ctl is missing (Debian: apt-get install postgresql)"
        subprocess.run([program, "-s", "-D", "data", *words], cwd=self.folder, user=self.user, check=True)

    def start(self) -> None:
        self.control("start", "-l", "log", "-o", f"-h {HOST} -p {self.port} -k ''")

    @contextmanager
    def stopped(self) -> Iterator[None]:
        self.control("stop", "-m", "fast")
        try:
            yield
        finally:
            self.start()

    @contextmanager
    def silent(self) -> Iterator[None]:
        with ExitStack() as frozen:
            def freeze(pid: str) -> None:
                os.kill(int(pid), signal.SIGSTOP)
                frozen.callback(os.kill, int(pid), signal.SIGCONT)

            parent = (self.folder / "data/postmaster.pid").read_text().split()[0]
            freeze(parent)
            for child in subprocess.check_output(["pgrep", "-P", parent], text=True).split():
                freeze(child)
            yield


class Clients:
    def __init__(self) -> None:
        self.stop, self.numbers = threading.Event(), itertools.count()
        self.results: dict[bytes, str] = {}
        self.fatal: set[str] = set()
        self.last_success: dict[int, float] = {}

    def work(self, node: Node, request: list[list[str]]) -> None:
        while not self.stop.wait(0.2):
            with suppress(ConnectionError), Connection(node.port, timeout=90) as client:
                is_open = self.send(client, [["AUTH", node.password("writer")]]) == {"done"}
                while is_open and not self.stop.wait(0.1):
                    results = self.send(client, request)
                    is_open = "closed" not in results
                    if results == {"done"}:
                        self.last_success[threading.get_ident()] = time.monotonic()

    def send(self, client: Connection, request: list[list[str]]) -> set[str]:
        commands = [[b"%d" % next(self.numbers) if word == "VALUE" else word for word in command] for command in request]
        results: list[str] = []
        for reply in client.pipeline(commands):
            # As in Redis, EXEC is aborted after a command that got LOADING, and libraries report that first error.
            codes = (b"LOADING ", b"EXECABORT ") if "LOADING" in results else b"LOADING "
            if (reply.is_error and not reply.value.startswith(codes)) or (reply.is_missing and reply.kind != "closed"):
                self.fatal.add(f"{request[0][0]}: {reply}")
            results.append("closed" if reply.is_missing else "LOADING" if reply.is_error else "done")
        for command, result in zip(commands, results, strict=True):
            if isinstance(command[-1], bytes):
                self.results[command[-1]] = results[-1] if request[0] == ["MULTI"] else result
        return set(results)

    def await_success(self, count: int) -> None:
        began = time.monotonic()
        servers.eventually("all clients to succeed", lambda: sum(at > began for at in list(self.last_success.values())) == count, 120)


def check_outage(new_node: Callable[[str], Node], outage: Callable[[Database], AbstractContextManager[None]]) -> None:
    *home, other = nodes = [new_node(site) for site in "aab"]
    database, clients = Database(other.stack), Clients()
    for node in home:
        node.configure(other, more=f'[stores.main]\ntype = "postgres"\nurl = "postgres://tidewire@{HOST}:{database.port}/postgres"\n'
                                   f'[site]\nstore = "main"\nnode = "n{node.port}"\nurl = "http://{HOST}:{node.http}"\n')
    other.configure(*home)
    home[0].run("site", "init", "-c", "tidewire.toml")
    for node in nodes:
        node.start()
    other.await_reply("RPUSH", "jobs", "first")
    with ThreadPoolExecutor(len(nodes) * len(REQUESTS)) as pool:
        workers = [pool.submit(clients.work, node, request) for node in nodes for request in REQUESTS]
        try:
            clients.await_success(len(workers))
            with outage(database):
                time.sleep(OUTAGE_SECONDS)
            clients.await_success(len(workers))
            home[0].admin("nodes", "handover")
            clients.await_success(len(workers))
        finally:
            clients.stop.set()
    for worker in workers:
        worker.result()
    assert not clients.fatal, "\n".join(sorted(clients.fatal))
    stored = Counter(other.connect()("LRANGE", "written", 0, -1))
    for value, result in clients.results.items():
        assert stored[value] in {"done": [1], "LOADING": [0], "closed": [0, 1]}[result], f"{result}, but stored {stored[value]} times"
    print(f"{outage.__name__}: {dict(Counter(clients.results.values()))}")


def clients_outlast_a_stopped_store(new_node: Callable[[str], Node]) -> None:
    check_outage(new_node, Database.stopped)


def clients_outlast_a_silent_store(new_node: Callable[[str], Node]) -> None:
    check_outage(new_node, Database.silent)


def run(options: object) -> bool:
    return run_checks(options, [clients_outlast_a_stopped_store, clients_outlast_a_silent_store])
