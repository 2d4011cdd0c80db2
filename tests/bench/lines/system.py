"""Defines what the measurements need from a system."""

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from rows import Rows
from testbed import Testbed


class Client(Protocol):
    """A connection to the server on one host, for one thread."""

    def write(self, rows: Rows) -> None:
        """Returns when the server has acknowledged the rows."""

    def has(self, key: str) -> bool: ...

    def read_all(self) -> Rows: ...


class Deployment(Protocol):
    """The servers of a system. The source runs from the start, and keeps its writes for the target."""

    def start_target(self) -> None: ...

    def client(self, host: int) -> Client: ...

    def confirming_client(self) -> Client | None:
        """Returns a client of the source whose writes wait for the target's disk, if the system offers that."""


@dataclass(frozen=True)
class System:
    name: str
    # The version and the settings, for the report.
    description: str
    deploy: Callable[[Testbed], Deployment]
    # The binary, for the cases that only Tidewire has.
    tidewire: Path | None = None
