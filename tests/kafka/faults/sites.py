"""Two Tidewire sites that are connected only through Kafka, and the client that writes to the first.

The tree `orders` is written at `west`, where two sinks send it to topics. At `east`, a source copies the topic of the
exactly-once sink into the tree `copy`. A mailbox replicates both trees, and each site logs their changes to files.
"""

import http.client
import json
import os
import random
import subprocess
import threading
from contextlib import closing
from pathlib import Path
from typing import Any

from history import Write
from ports import free_port

TREES = ("orders", "copy")
KEYS = 40

# The checks empty a partition on purpose, which Kafka refuses for a compacted topic.
UNCOMPACTED = 'topic_config = { "cleanup.policy" = "delete" }\n'


def section(heading: str, **settings: object) -> str:
    return f"{heading}\n" + "".join(f"{key} = {json.dumps(value)}\n" for key, value in settings.items())


def connectors(site: str, brokers: str) -> str:
    kafka = {"type": "kafka", "brokers": brokers}
    if site == "east":
        return section("[[sources]]", name="from-kafka", tree="copy", topic="exactly_once", **kafka)
    text = ""
    for delivery in "exactly_once", "at_least_once":
        topics = {"topic": delivery, "progress_topic": f"{delivery}-progress"}
        text += section("[[sinks]]", name=delivery.replace("_", "-"), tree="orders", delivery=delivery, **topics, **kafka)
        text += UNCOMPACTED
    return text


class Server:
    """A process of `tidewire serve`. The site has the name of its folder."""

    def __init__(self, binary: Path, folder: Path, replication_port: int, sections: str) -> None:
        self.binary, self.name, self.folder, self.port = binary, folder.name, folder, free_port()
        text = section("[cluster]", id=self.name, data_dir="data")
        text += section("[listen]", http=f"127.0.0.1:{self.port}", replication=f"127.0.0.1:{replication_port}")
        folder.mkdir(exist_ok=True)
        (folder / "site.toml").write_text(text + sections)
        self.start()

    def start(self) -> None:
        with (self.folder / "log").open("a") as log:
            command = [self.binary, "serve", "-c", "site.toml"]
            # The systemd unit and the container image set this too.
            variables = {"MALLOC_ARENA_MAX": "1", **os.environ}
            self.process = subprocess.Popen(command, cwd=self.folder, env=variables, stdout=log, stderr=log)

    def close(self) -> None:
        self.process.kill()
        self.process.wait()

    def request(self, method: str, path: str, body: str | None = None) -> bytes:
        return self.response(method, path, body, {})[1]

    def response(self, method: str, path: str, body: str | None, headers: dict[str, str]) -> tuple[http.client.HTTPResponse, bytes]:
        if self.process.poll() is not None:
            raise RuntimeError(f"site {self.name} has ended:\n{(self.folder / 'log').read_text()[-3000:]}")
        with closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)) as connection:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            text = response.read()
        if response.status >= 300:
            raise ConnectionError(f"{method} {path} at {self.name}: {response.status} {text.decode()}")
        return response, text

    def status(self) -> Any:
        """Returns the status, and fails if a sink or a source needs an operator."""
        status = json.loads(self.request("GET", "/v1/status"))
        for connector in status["sinks"] + status["sources"]:
            if connector["state"] == "halted":
                raise AssertionError(f"{connector['name']} at {self.name} has halted: {connector['reason']}")
        return status


class Site(Server):
    def __init__(self, binary: Path, folder: Path, peer: str, brokers: str) -> None:
        text = ""
        for tree in TREES:
            text += section("[[trees]]", name=tree)
            text += section("[[sinks]]", name=f"{tree}-file", tree=tree, type="jsonl", path=f"{tree}.jsonl")
        topics = {"send": f"mail-to-{peer}", "receive": f"mail-to-{folder.name}"}
        text += section("[[peers]]", id=peer)
        text += section("[peers.mailbox]", type="kafka", brokers=brokers, secret_file="secret", **topics)
        folder.mkdir()
        (folder / "secret").write_text("the secret of both sites")
        super().__init__(binary, folder, free_port(), text + connectors(folder.name, brokers))

    def changes(self, tree: str) -> list[Write]:
        lines = (self.folder / f"{tree}.jsonl").read_text().split("\n")[:-1]
        return [(change["key"], change.get("value", "")) for change in map(json.loads, lines) if "key" in change]


class Writer(threading.Thread):
    """Writes rising numbers to random keys, one at a time. No write may fail, because only the brokers do."""

    def __init__(self, site: Site, seed: int) -> None:
        super().__init__(daemon=True)
        self.site, self.random = site, random.Random(seed)
        self.acknowledged: list[Write] = []
        self.stopping = threading.Event()
        self.failure: Exception | None = None

    def run(self) -> None:
        try:
            while not self.stopping.wait(self.random.uniform(0, 0.1)):
                key, value = f"key-{self.random.randrange(KEYS)}", str(len(self.acknowledged))
                self.site.request("PUT", f"/v1/trees/orders/keys/{key}", value)
                self.acknowledged.append((key, value))
        except (OSError, RuntimeError, http.client.HTTPException) as error:
            self.failure = error

    def finish(self) -> list[Write]:
        was_writing = self.is_alive()
        self.stopping.set()
        self.join()
        if self.failure or not was_writing:
            raise RuntimeError("a write has failed") from self.failure
        return self.acknowledged
