"""Runs Tidewire sites from the folders of `tidewire init`, and uses their HTTP API."""

import base64
import json
import re
import ssl
import time
from http.client import HTTPConnection
from pathlib import Path

from rows import Rows
from testbed import SOURCE, TARGET, Testbed, address_of

HTTP_PORT, IDLE_SECONDS = 7401, 5
SETTINGS = "the folders of `tidewire init`, with mutual TLS and default settings. It replicates in both directions, and syncs at both ends."


class TidewireClient:
    def __init__(self, testbed: Testbed, host: int, tree: str, replicas: int) -> None:
        folder = testbed.folder / f"sites/site-{host}"
        self.testbed, self.host, self.last_used = testbed, host, 0.0
        self.tls = ssl.create_default_context(cafile=folder / "ca.crt")
        self.connection = HTTPConnection(address_of(host), HTTP_PORT)
        testbed.stack.callback(self.connection.close)
        self.headers = {"Authorization": f"Bearer {(folder / 'admin.token').read_text().strip()}"}
        if replicas > 1:
            self.headers |= {"Tidewire-Replicas": str(replicas), "Tidewire-Wait": "60000"}
        self.tree = f"/v1/trees/{tree}"

    def request(self, method: str, path: str, body: bytes | None = None, accepted: tuple[int, ...] = (200,)) -> tuple[int, bytes]:
        # The library would connect outside the host's namespace, and the server may have closed an idle connection.
        if not self.connection.sock or time.monotonic() - self.last_used > IDLE_SECONDS:
            self.connection.close()
            self.connection.sock = self.tls.wrap_socket(self.testbed.connect(self.host, HTTP_PORT), server_hostname=address_of(self.host))
        self.last_used = time.monotonic()
        self.connection.request(method, path, body, self.headers)
        response = self.connection.getresponse()
        content = response.read()
        if response.status not in accepted:
            raise RuntimeError(f"{method} {path} returned {response.status}: {content[:300]!r}")
        return response.status, content

    def write(self, rows: Rows) -> None:
        if len(rows) == 1:
            [(key, value)] = rows.items()
            self.request("PUT", f"{self.tree}/keys/{key}", value)
        else:
            ops = [{"op": "set", "key": key, "value_base64": base64.b64encode(value).decode()} for key, value in rows.items()]
            self.request("POST", f"{self.tree}/batch", json.dumps({"ops": ops}).encode())

    def has(self, key: str) -> bool:
        return self.request("GET", f"{self.tree}/keys/{key}", accepted=(200, 404))[0] == 200

    def read_all(self) -> Rows:
        rows: Rows = {}
        after = ""
        while True:
            page = json.loads(self.request("GET", f"{self.tree}/keys?limit=10000{after}")[1])
            rows |= {entry["key"]: base64.b64decode(entry["value_base64"]) for entry in page["entries"]}
            if page["next"] is None:
                return rows
            after = f"&after={page['next']}"


class TidewireSites:
    """One site on each host. With more than two, TARGET is a hub that relays between the others."""

    def __init__(self, binary: Path, testbed: Testbed, trees: int = 1) -> None:
        self.binary, self.testbed = binary, testbed
        self.hosts, self.trees = range(len(testbed.namespaces)), [f"orders-{number}" for number in range(trees)]
        testbed.run(SOURCE, binary, "init", "sites", *(f"site-{host}={address_of(host)}" for host in self.hosts),
                    *(f"--tree={tree}" for tree in self.trees))
        self.start(SOURCE)

    def start(self, host: int) -> None:
        config = self.testbed.folder / f"sites/site-{host}/tidewire.toml"
        if len(self.hosts) > 2 and host == TARGET:
            config.write_text(config.read_text().replace("[[peers]]\n", "[[peers]]\nforward = true\n"))
        elif len(self.hosts) > 2:
            config.write_text(re.sub(rf'(?m)^url = "https://(?!{re.escape(address_of(TARGET))}:).*', "send = false", config.read_text()))
        self.testbed.serve(host, self.binary, "serve", "-c", config)
        client = self.client(host)
        self.testbed.wait_for("a site to start", lambda: client.request("GET", "/v1/status", accepted=(200, 503))[0] == 200)

    def start_target(self) -> None:
        for host in self.hosts[TARGET:]:
            self.start(host)

    def client(self, host: int, tree: str | None = None) -> TidewireClient:
        return TidewireClient(self.testbed, host, tree or self.trees[0], replicas=1)

    def confirming_client(self) -> TidewireClient:
        return TidewireClient(self.testbed, SOURCE, self.trees[0], replicas=2)
