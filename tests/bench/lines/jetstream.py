"""Runs a NATS server with a stream and a leaf node that mirrors it, and speaks the NATS client protocol."""

import json
import shutil
from pathlib import Path
from typing import Any

from rows import Rows
from testbed import SOURCE, TARGET, Testbed, address_of

CLIENT_PORT, LEAF_PORT = 4222, 7422
PULL_MESSAGES = 1000
NO_MESSAGE_FOUND = 10037
SETTINGS = ("a stream in files, mirrored by a leaf node with its own JetStream domain, over TLS and with default settings. "
            "The key is part of the subject. Neither server waits for its syncs.")


def find_nats() -> Path | None:
    return Path(found).resolve() if (found := shutil.which("nats-server")) else None


class JetStreamClient:
    def __init__(self, testbed: Testbed, host: int) -> None:
        self.socket = testbed.connect(host, CLIENT_PORT)
        self.replies = testbed.stack.enter_context(self.socket.makefile("rb"))
        self.socket.sendall(b'CONNECT {"verbose":false}\r\n')
        # An inbox of its own, because a leaf node shares its subscriptions with the other server.
        self.inbox = f"_INBOX.{host}.{self.socket.getsockname()[1]}"
        self.socket.sendall(f"SUB {self.inbox} 1\r\n".encode())

    def publish(self, messages: dict[str, bytes]) -> None:
        self.socket.sendall(b"".join(f"PUB {subject} {self.inbox} {len(body)}\r\n".encode() + body + b"\r\n"
                                     for subject, body in messages.items()))

    def receive(self) -> tuple[str, bytes]:
        """Returns the subject and the body of the next message."""
        while line := self.replies.readline().decode():
            match line.split():
                case ["MSG", subject, *_, size]:
                    return subject, self.replies.read(int(size) + 2)[:-2]
                case ["PING"]:
                    self.socket.sendall(b"PONG\r\n")
                case ["-ERR", *_]:
                    raise RuntimeError(f"NATS: {line}")
        raise RuntimeError("NATS closed the connection")

    def reply(self, accepted_error: int | None = None) -> dict[str, Any]:
        reply: dict[str, Any] = json.loads(self.receive()[1])
        if "error" in reply and reply["error"].get("err_code", 0) != accepted_error:
            raise RuntimeError(f"JetStream: {reply['error']}")
        return reply

    def call(self, operation: str, request: object, accepted_error: int | None = None) -> dict[str, Any]:
        self.publish({f"$JS.API.{operation}": json.dumps(request).encode()})
        return self.reply(accepted_error)

    def write(self, rows: Rows) -> None:
        self.publish({f"orders.{key}": value for key, value in rows.items()})
        for _ in rows:
            self.reply()

    def has(self, key: str) -> bool:
        return "message" in self.call("STREAM.MSG.GET.orders", {"last_by_subj": f"orders.{key}"}, NO_MESSAGE_FOUND)

    def read_all(self) -> Rows:
        consumer = self.call("CONSUMER.CREATE.orders", {"stream_name": "orders", "config": {"ack_policy": "none"}})
        rows: Rows = {}
        for remaining in range(consumer["num_pending"], 0, -PULL_MESSAGES):
            count = min(remaining, PULL_MESSAGES)
            self.publish({f"$JS.API.CONSUMER.MSG.NEXT.orders.{consumer['name']}": str(count).encode()})
            for _ in range(count):
                subject, value = self.receive()
                rows[subject.removeprefix("orders.")] = value
        return rows


class JetStreamServers:
    def __init__(self, program: Path, testbed: Testbed) -> None:
        self.program, self.testbed = program, testbed
        self.certificate, key = testbed.certificate()
        leaf_nodes = {"port": LEAF_PORT, "tls": {"cert_file": self.certificate.name, "key_file": key.name}}
        self.start(SOURCE, "source", leaf_nodes, {"subjects": ["orders.*"]})

    def start(self, host: int, name: str, leaf_nodes: object, stream: dict[str, object]) -> None:
        config = self.testbed.folder / f"{name}.conf"
        config.write_text(json.dumps({"server_name": name, "listen": f"127.0.0.1:{CLIENT_PORT}", "leafnodes": leaf_nodes,
                                      "jetstream": {"store_dir": name, "domain": name}}, indent=2))
        self.testbed.serve(host, self.program, "-c", config)
        self.testbed.wait_for("NATS to start", lambda: self.client(host))
        self.client(host).call("STREAM.CREATE.orders", {"name": "orders", "storage": "file", **stream})

    def start_target(self) -> None:
        remote = {"url": f"tls://{address_of(SOURCE)}:{LEAF_PORT}", "tls": {"ca_file": self.certificate.name}}
        self.start(TARGET, "target", {"remotes": [remote]}, {"mirror": {"name": "orders", "external": {"api": "$JS.source.API"}}})

    def client(self, host: int) -> JetStreamClient:
        return JetStreamClient(self.testbed, host)

    def confirming_client(self) -> None:
        """A publisher cannot wait for a mirror."""
