"""Reserves loopback ports for the scripts and tests in Python, by the rule that scripts/ports.sh describes."""

import fcntl
import os
import socket
import threading
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

FOLDER = Path("/tmp/tidewire-ports")
FIRST_PORT, BLOCKS, BLOCK_SIZE = 20_000, 240, 50


def lock_block(first_port: int) -> bool:
    """Locks a block until this process ends. Returns False if another process has it."""
    path = FOLDER / str(first_port)
    with suppress(FileExistsError):
        FOLDER.mkdir()
        FOLDER.chmod(0o1777)
    try:
        with suppress(FileExistsError):
            path.touch(exist_ok=False)
            path.chmod(0o644)
        descriptor = os.open(path, os.O_RDONLY)
    except PermissionError:
        return False
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        os.close(descriptor)
        return False
    return True


def can_bind(port: int) -> bool:
    with socket.socket() as probe, suppress(OSError):
        probe.bind(("127.0.0.1", port))
        return True
    return False


def reserved_ports() -> Iterator[int]:
    for offset in range(BLOCKS):
        first_port = FIRST_PORT + (os.getpid() + offset) % BLOCKS * BLOCK_SIZE
        if lock_block(first_port):
            yield from filter(can_bind, range(first_port, first_port + BLOCK_SIZE))


_ports, _lock = reserved_ports(), threading.Lock()


def free_port(count: int = 1) -> int:
    """Returns the first of `count` consecutive free ports, which stay reserved until this process ends."""
    first = end = 0
    with _lock:
        for port in _ports:
            first, end = first if port == end else port, port + 1
            if end - first == count:
                return first
    raise RuntimeError(f"no block of ports is free; see who holds the locks in {FOLDER}")
