"""Starts Redis, Tidewire, and pairs of linked sites, on loopback. Everything ends with its `with` block."""

import functools
import os
import socket
import subprocess
import tempfile
import threading
import time
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from ports import free_port
from resp import HOST, Connection

ROOT = Path(__file__).resolve().parents[2]
DATABASES = ("sessions", "cache")
LOCAL_CONDITIONS = "local_conditions = true\n"


def eventually(what, condition, seconds=60):
    deadline = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < deadline, f"waited {seconds} s for {what}"
        time.sleep(0.02)


def scratch():
    return tempfile.TemporaryDirectory(prefix="tidewire-redis-")


def environment():
    """Leaves out the variables that would override a test's addresses or passwords."""
    return {name: value for name, value in os.environ.items() if not name.startswith(("TIDEWIRE_", "REDISCLI_"))}


@functools.cache
def is_redis(binary):
    return subprocess.run([binary, "--version"], capture_output=True, timeout=60, check=True).stdout.startswith(b"Redis")


@contextmanager
def process(command, **options):
    with subprocess.Popen([str(word) for word in command], **options) as child:
        try:
            yield child
        finally:
            child.terminate()
            try:
                child.wait(20)
            except subprocess.TimeoutExpired:
                child.kill()


def answers(port, password):
    with suppress(ConnectionError), Connection(port) as connection:
        if password:
            connection.call("AUTH", password)
        # A command with a key would wait for the tree's home, which may not have started yet.
        return b"loading:0" in connection.call("INFO", "persistence").value
    return False


@contextmanager
def serving(command, folder, ready):
    """Runs a server, and fails with its log if it exits or panics."""
    log = Path(folder, "log")
    with log.open("w") as file, process(command, cwd=folder, stdout=file, stderr=file, env=environment()) as child:
        try:
            eventually(f"{command[0]} to start", lambda: child.poll() is not None or ready())
            assert child.poll() is None, f"{command[0]} did not start"
            yield
            assert child.poll() is None, f"{command[0]} exited with {child.returncode}"
            assert "panicked" not in log.read_text(errors="replace"), f"{command[0]} panicked"
        except Exception:
            lines = log.read_text(errors="replace").splitlines()
            panics = [line for at, line in enumerate(lines) if "panicked" in line + lines[at - 1]]
            if panics or child.poll() is not None or not is_redis(command[0]):
                print(f"From the log of {command[0]}:", *panics[:10], *lines[-15:], sep="\n    ")
            raise
        finally:
            child.kill()


@contextmanager
def redis(*settings, password=None):
    """Yields the port of an empty Redis."""
    port = free_port()
    command = ["redis-server", "--bind", HOST, "--port", port, "--save", "", "--databases", len(DATABASES), "--hz", 100,
               "--repl-diskless-sync-delay", 0, *(["--requirepass", password] if password else []), *settings]
    with scratch() as folder, serving(command, folder, lambda: answers(port, password)):
        yield port


def configuration(name, port, replication, peer, password, tree_settings="", settings=""):
    text = f'[cluster]\nid = "{name}"\ndata_dir = "data"\n'
    text += f'[listen]\nhttp = "{HOST}:{free_port()}"\nreplication = "{HOST}:{replication}"\nredis = "{HOST}:{port}"\n'
    text += 'token_file = "token"\n' if password else ""
    text += f"[redis]\ndatabases = {list(DATABASES)}\n"
    text += "".join(f'[[trees]]\nname = "{tree}"\n{tree_settings}' for tree in DATABASES) + settings
    return text + (f'[[peers]]\nid = "{peer[0]}"\nurl = "http://{HOST}:{peer[1]}"\n' if peer else "")


@contextmanager
def site(binary, name="a", replication=None, peer=None, password=None, **settings):
    """Yields the Redis port of an empty site. `peer` is the name and replication port of another site."""
    if is_redis(binary):
        with redis(password=password) as port:
            yield port
        return
    port = free_port()
    with scratch() as folder:
        Path(folder, "tidewire.toml").write_text(configuration(name, port, replication or free_port(), peer, password, **settings))
        if password:
            Path(folder, "token").touch(0o600)
            Path(folder, "token").write_text(password)
        with serving([binary, "serve", "-c", "tidewire.toml"], folder, lambda: answers(port, password)):
            yield port


class Proxy:
    """Forwards TCP connections to a port. While it is cut, it closes them."""

    def __init__(self, target):
        self.target, self.port = target, free_port()
        self.listener = socket.create_server((HOST, self.port))
        self.lock, self.sockets, self.is_cut = threading.Lock(), set(), False
        threading.Thread(target=self.accept, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
        self.cut()

    def cut(self):
        with self.lock:
            self.is_cut = True
            self.disconnect(self.sockets)

    def heal(self):
        self.is_cut = False

    @staticmethod
    def disconnect(sockets):
        for end in sockets:
            with suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)

    def accept(self):
        with suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=(self.listener.accept()[0],), daemon=True).start()

    def serve(self, client):
        with suppress(OSError), client, socket.create_connection((HOST, self.target), 60) as server:
            # A link may be idle for any time. It ends with the proxy.
            server.settimeout(None)
            ends = {client, server}
            with self.lock:
                if self.is_cut:
                    return
                self.sockets |= ends
            for end in ends:
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            replies = threading.Thread(target=self.pump, args=(self.replies, server, client), daemon=True)
            replies.start()
            self.pump(self.requests, client, server)
            replies.join()
            with self.lock:
                self.sockets -= ends

    def pump(self, chunks, source, sink):
        with suppress(OSError, EOFError):
            for chunk in chunks(source):
                sink.sendall(chunk)
        self.disconnect([source, sink])

    def requests(self, source):
        return iter(lambda: source.recv(65536), b"")

    replies = requests


class Sites:
    """The Redis ports of two sites, and the link between them. If Redis stands in, both are the same server."""

    def __init__(self, ports, proxies):
        self.ports, self.proxies = ports, proxies
        self.are_separate = ports[0] != ports[1]

    def cut(self):
        self.settle()
        for proxy in self.proxies:
            proxy.cut()

    def heal(self):
        for proxy in self.proxies:
            proxy.heal()
        self.settle()

    def settle(self):
        """Waits until each site has all writes of the other. They arrive in order, so a marker shows that."""
        for ports in self.ports, self.ports[::-1]:
            for database in range(len(DATABASES)):
                with Connection(ports[0]) as source, Connection(ports[1]) as target:
                    source("SELECT", database)
                    target("SELECT", database)
                    source("SET", "marker", 1)
                    eventually("a write to reach the other site", lambda: target("EXISTS", "marker") == 1)
                    source("DEL", "marker")
                    eventually("a delete to reach the other site", lambda: target("EXISTS", "marker") == 0)


@contextmanager
def two_sites(binary, **settings):
    with ExitStack() as stack:
        if is_redis(binary):
            yield Sites([stack.enter_context(redis())] * 2, [])
            return
        replication = [free_port(), free_port()]
        proxies = [stack.enter_context(Proxy(port)) for port in replication]
        sites = Sites([stack.enter_context(site(binary, "a", replication[0], ("b", proxies[1].port), **settings)),
                       stack.enter_context(site(binary, "b", replication[1], ("a", proxies[0].port), **settings))], proxies)
        sites.settle()
        yield sites
