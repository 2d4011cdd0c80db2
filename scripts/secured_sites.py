"""Runs the sites that `init` and `invite` write, on loopback with TLS, for the scripts that test several sites."""

import http.client
import json
import os
import signal
import ssl
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

from ports import free_port

HOST = "127.0.0.1"
REQUEST_ERRORS = (OSError, http.client.HTTPException)


def holds_within(seconds: float, condition: Callable[[], object]) -> bool:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.3)
    return True


def wait_for(what: str, condition: Callable[[], object]) -> None:
    if not holds_within(60, condition):
        sys.exit(f"timed out waiting for {what}")


def environment_for(folder: Path) -> dict[str, str]:
    """Returns the environment in which a command uses the profile in the operator's `folder`."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("TIDEWIRE_")}
    return {**environment, "TIDEWIRE_PROFILE": str(folder / "profile.toml")}


def attempt(binary: Path, folder: Path, *arguments: str | Path) -> subprocess.CompletedProcess[str]:
    """Runs a command with the profile in the operator's `folder`."""
    return subprocess.run([binary, *arguments], env=environment_for(folder), capture_output=True, text=True, timeout=180, check=False)


def command(binary: Path, folder: Path, *arguments: str | Path) -> str:
    """Like `attempt`, but ends the script if the command fails. Returns its output."""
    result = attempt(binary, folder, *arguments)
    if result.returncode:
        sys.exit(f"`tidewire {' '.join(map(str, arguments))}` failed: {result.stdout}{result.stderr}")
    return result.stdout


class Site:
    """One server, in its folder under `root`."""

    def __init__(self, binary: Path, root: Path, name: str) -> None:
        self.binary, self.name, self.folder, self.port = binary, name, root / name, free_port(3)
        self.argument = f"{name}={HOST}:{self.port}"
        self.config, self.log = self.folder / "tidewire.toml", root / f"{name}.log"
        self.process: subprocess.Popen[bytes] | None = None
        self.lines_read = 0

    def launch(self, *options: str) -> None:
        with self.log.open("ab") as log:
            self.process = subprocess.Popen([self.binary, "serve", "-c", self.config, *options], stdout=log, stderr=log)

    def answers(self) -> bool:
        return self.request("GET", "/v1/status") is not None

    def start(self) -> None:
        self.launch()
        wait_for(f"{self.name} to start", self.answers)

    def stop(self, how: signal.Signals) -> None:
        if self.process:
            self.process.send_signal(how)
            self.process.wait(60)
            self.process = None

    def reload(self, expected_line: str) -> None:
        assert self.process
        before = self.log.read_text().count(expected_line)
        self.process.send_signal(signal.SIGHUP)
        wait_for(f"{self.name} to reload", lambda: self.log.read_text().count(expected_line) > before)

    def configure(self, section: str) -> None:
        self.config.write_text(f"{self.config.read_text()}\n{section}\n")

    def request(self, method: str, path: str, body: str | None = None, token: str | None = None) -> bytes | None:
        """Returns the body of the response, or None if the request fails. It uses the admin token by default."""
        tls = ssl.create_default_context(cafile=self.folder / "ca.crt")
        token = token or (self.folder / "admin.token").read_text().strip()
        connection = http.client.HTTPSConnection(HOST, self.port + 1, timeout=10, context=tls)
        try:
            connection.request(method, path, body, {"Authorization": f"Bearer {token}"})
            response = connection.getresponse()
            return response.read() if response.status < 300 else None
        except REQUEST_ERRORS:
            return None
        finally:
            connection.close()

    def complaints(self) -> list[str]:
        """Returns everything in the status other than good health, including notices."""
        body = self.request("GET", "/v1/status")
        if body is None:
            return [f"{self.name} does not answer"]
        status = json.loads(body)
        found = [f"{self.name}: {json.dumps(it)}" for it in status["problems"]]
        return found or ([] if status["health"]["state"] == "ok" else [f"{self.name}: {status['health']}"])

    def new_lines(self) -> list[str]:
        lines = self.log.read_text().split("\n")[self.lines_read : -1]
        self.lines_read += len(lines)
        return lines
