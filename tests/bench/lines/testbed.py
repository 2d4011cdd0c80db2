"""Owns the network namespaces, processes and files of one measurement.

The namespaces have no names and no route to the outside, so they disappear with their last process."""

import ctypes
import fcntl
import os
import signal
import socket
import struct
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from relay import MTU, Line, Relay

LIBC = ctypes.CDLL(None, use_errno=True)
CLONE_NEWNET, TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x40000000, 0x400454CA, 0x1, 0x1000
SOURCE, TARGET = 0, 1
TIMEOUT_SECONDS = 120


def address_of(host: int) -> str:
    return f"192.0.2.{host + 1}"


@contextmanager
def network_namespace(descriptor: int | None) -> Iterator[None]:
    """Moves this thread into a namespace, or into a new one. The sockets and processes that it creates there stay there."""
    def check(result: int) -> None:
        if result:
            raise OSError(f"cannot change the network namespace: {os.strerror(ctypes.get_errno())}")

    with open("/proc/thread-self/ns/net", "rb") as original:
        check(LIBC.unshare(CLONE_NEWNET) if descriptor is None else LIBC.setns(descriptor, CLONE_NEWNET))
        try:
            yield
        finally:
            check(LIBC.setns(original.fileno(), CLONE_NEWNET))


class Testbed:
    """Numbered hosts that are joined by lines. Closing `stack` stops and removes everything."""

    def __init__(self, stack: ExitStack, parent: Path, line: Line, hosts: int) -> None:
        self.stack, self.line = stack, line
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="tidewire-lines-", dir=parent)))
        # PostgreSQL runs as a user of its own.
        self.folder.chmod(0o755)
        self.namespaces: list[int] = []
        self.servers: dict[Path, subprocess.Popen[bytes]] = {}
        self.relay = Relay({socket.inet_aton(address_of(host)): self.add_host(host) for host in range(hosts)}, line)
        stack.callback(self.relay.stop)

    def add_host(self, host: int) -> int:
        """Creates a namespace, and returns the descriptor of its TUN device."""
        with network_namespace(None):
            namespace = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
            self.stack.callback(os.close, namespace)
            device = os.open("/dev/net/tun", os.O_RDWR)
            self.stack.callback(os.close, device)
        self.namespaces.append(namespace)
        # The device appears in the namespace in which its file was opened.
        fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"line", IFF_TUN | IFF_NO_PI))
        commands = self.folder / "ip-commands"
        commands.write_text(f"address add {address_of(host)}/32 dev line\nlink set lo up\n"
                            f"link set line mtu {MTU} txqueuelen 20000 up\nroute add 192.0.2.0/24 dev line congctl cubic\n")
        self.run(host, "ip", "-batch", commands)
        return device

    @contextmanager
    def process(self, host: int, command: tuple[object, ...], log: Path, user: str) -> Iterator[subprocess.Popen[bytes]]:
        # SIGQUIT makes PostgreSQL end its backends and free its shared memory, which SIGKILL would leave behind.
        stop = signal.SIGQUIT if user == "postgres" else signal.SIGKILL
        wrapper = ["setpriv", "--reuid", user, "--regid", user, "--clear-groups", "--pdeathsig", stop.name, "--"]
        # The caller's variables and home directory could change the settings of a server.
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.folder)}
        with log.open("wb") as output, network_namespace(self.namespaces[host]):
            child = subprocess.Popen([*wrapper, *map(str, command)], cwd=self.folder, env=environment, start_new_session=True,
                                     stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        try:
            yield child
        finally:
            if child.poll() is None:
                os.killpg(child.pid, stop)
                child.wait()

    def run(self, host: int, *command: object, user: str = "root") -> None:
        log = self.folder / "command.log"
        with self.process(host, command, log, user) as child:
            if child.wait(TIMEOUT_SECONDS):
                raise RuntimeError(f"{command[0]} failed: {log.read_text(errors='replace')[-600:]}")

    def serve(self, host: int, *command: object, user: str = "root") -> None:
        log = self.folder / f"server-{host}.log"
        self.servers[log] = self.stack.enter_context(self.process(host, command, log, user))

    def connect(self, host: int, port: int) -> socket.socket:
        """Connects over the host's loopback device, so the bytes of clients are not counted."""
        with network_namespace(self.namespaces[host]):
            connection = socket.create_connection(("127.0.0.1", port), TIMEOUT_SECONDS)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return self.stack.enter_context(connection)

    def wait_for(self, what: str, condition: Callable[[], object], interval: float = 0.05, seconds: float = TIMEOUT_SECONDS) -> None:
        """Polls until the condition holds. A refused connection means that a server is still starting."""
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            with suppress(ConnectionRefusedError):
                if condition():
                    return
            for log, server in self.servers.items():
                if server.poll() is not None:
                    raise RuntimeError(f"a server ended with {server.returncode}: {log.read_text(errors='replace')[-600:]}")
            time.sleep(interval)
        raise RuntimeError(f"waited {seconds:.0f} s for {what}")

    def certificate(self) -> tuple[Path, Path]:
        """Creates a self-signed certificate for the source, and returns its file and that of its key."""
        certificate, key = self.folder / "source.crt", self.folder / "source.key"
        self.run(SOURCE, "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                 "-subj", f"/CN={address_of(SOURCE)}", "-addext", f"subjectAltName=IP:{address_of(SOURCE)}",
                 "-out", certificate, "-keyout", key)
        return certificate, key
