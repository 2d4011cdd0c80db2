"""Starts nodes whose settings, tokens and admin commands a test controls. Database 0 has its home on site a."""

import json
import signal
import subprocess
import traceback
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path

import servers
from resp import HOST, Connection

ROLES = {"admin": 'role = "admin"', "writer": 'role = "write"', "reader": 'role = "read"',
         "outsider": 'role = "write"\ntrees = ["cache"]'}


class Node:
    """Peers reach it through `proxy`. Each site has its own passwords."""

    def __init__(self, stack, binary, site):
        self.stack, self.binary, self.site, self.child = stack, binary, site, None
        self.port, self.http, self.replication = (servers.free_port() for _ in range(3))
        self.folder = Path(stack.enter_context(servers.scratch()))
        self.proxy = stack.enter_context(servers.Proxy(self.replication))
        for role in ROLES:
            (self.folder / role).touch(0o600)
            (self.folder / role).write_text(self.password(role))

    def password(self, role):
        return f"the-password-of-the-{role}-at-{self.site}"

    def configure(self, *peer_nodes, more="", databases=("jobs", "cache"), scheme="http", events="",
                  cache=servers.LOCAL_CONDITIONS):
        """`more` continues the section of the peer, and `cache` that of the tree without a home."""
        text = f'[cluster]\nid = "{self.site}"\ndata_dir = "data"\n[redis]\ndatabases = {list(databases)}\n'
        text += (f'keyspace_events = "{events}"\n' if events else "") + "[listen]\n"
        text += f'http = "{HOST}:{self.http}"\nreplication = "{HOST}:{self.replication}"\nredis = "{HOST}:{self.port}"\n'
        text += f'[[trees]]\nname = "jobs"\nhome = "a"\n[[trees]]\nname = "cache"\n{cache}'
        text += "".join(f'[[tokens]]\nname = "{role}"\nfile = "{role}"\n{rights}\n' for role, rights in ROLES.items())
        if urls := [f"{scheme}://{HOST}:{node.proxy.port}" for node in peer_nodes]:
            text += f'[[peers]]\nid = "{peer_nodes[0].site}"\nurl = "{urls[0]}"\nother_urls = {urls[1:]}\n'
        (self.folder / "tidewire.toml").write_text(text + more)
        return self

    def start(self):
        log = self.stack.enter_context((self.folder / "log").open("a"))
        self.stack.push(self.check_log)
        self.child = self.stack.enter_context(servers.process(
            [self.binary, "serve", "-c", "tidewire.toml"], cwd=self.folder, stdout=log, stderr=log, env=servers.environment()))
        self.stack.callback(self.child.kill)
        self.await_reply("PING")
        return self

    def check_log(self, failure, *_):
        log = (self.folder / "log").read_text(errors="replace")
        if failure:
            print(f"From the log of {self.site}:", *log.splitlines()[-8:], sep="\n    ")
        assert "panicked" not in log, log[-4000:]

    def await_reply(self, *command):
        def succeeds():
            assert self.child.poll() is None, f"site {self.site} has exited"
            with suppress(OSError, AssertionError), self.connect() as client:
                client(*command)
                return True
            return False
        servers.eventually(f"{command[0]} to work on {self.site}", succeeds)

    def reload(self):
        self.child.send_signal(signal.SIGHUP)

    def connect(self, role="writer", database=0):
        client = self.stack.enter_context(Connection(self.port))
        client("AUTH", self.password(role))
        client("SELECT", database)
        return client

    def run(self, *words):
        done = subprocess.run([self.binary, *words], cwd=self.folder, env=servers.environment(), capture_output=True, text=True,
                              timeout=90, check=False)
        assert done.returncode == 0, f"{words}: {done.stdout}{done.stderr}"
        return done.stdout

    def admin(self, *words):
        return self.run(*words, "--url", f"http://{HOST}:{self.http}", "--token-file", "admin")

    def problems(self):
        return [problem["kind"] for problem in json.loads(self.admin("status", "--json"))["problems"]]

    def count_problems(self, kind):
        with urllib.request.urlopen(f"http://{HOST}:{self.http}/metrics", timeout=10) as response:
            return int(response.read().decode().split(f'tidewire_problems{{kind="{kind}"}} ')[1].split()[0])

    def await_blocked(self, count):
        with self.connect() as client:
            servers.eventually(f"{count} blocked clients", lambda: b"blocked_clients:%d\r" % count in client("INFO"))


def linked(new_node):
    a, b = new_node("a"), new_node("b")
    for node in a.configure(b).start(), b.configure(a).start():
        node.await_reply("INCR", "ready")
    return a, b


def fails(reply, *parts):
    assert reply.is_error and all(part.encode() in reply.value for part in parts), f"expected {parts}, got {reply}"


def closes(client):
    reply = client.read()
    assert reply.kind == "closed", reply


def run_checks(options, checks):
    """Each check gets a function that creates a node of a site. They run side by side, because some wait for timeouts."""
    def passes(check):
        try:
            with ExitStack() as stack:
                check(lambda site: Node(stack, options.binary, site))
        except (AssertionError, OSError):
            print(f"FAILED {check.__name__}\n{traceback.format_exc(limit=-4)}")
            return False
        return True

    selected = [check for check in checks if options.match in check.__name__ and not servers.is_redis(options.binary)]
    with ThreadPoolExecutor(4) as pool:
        results = list(pool.map(passes, selected))
    print(f"{len(results)} checks, {results.count(False)} failed")
    return all(results)
