"""Runs the manual's receiver of change events, and reads the tables that it keeps."""

import json
import sqlite3
import subprocess
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import tables
from sites import free_port


class ReceivedTables:
    def __init__(self, path: Path) -> None:
        self.database = sqlite3.connect(path, timeout=60)
        self.database.executescript(f"PRAGMA journal_mode = wal; PRAGMA synchronous = off; {tables.SCHEMA}")

    def apply(self, events: Iterable[dict[str, Any]]) -> None:
        with self.database:
            for event in events:
                tables.apply(self.database, event)

    def applied(self) -> int:
        """Returns about the number of events that were no repeats. Each has written a new last row."""
        return self.database.execute("SELECT coalesce(max(rowid), 0) FROM rows").fetchone()[0]

    def names(self) -> set[str]:
        """Returns the tables that have rows."""
        return {name for (name,) in self.database.execute("SELECT DISTINCT name FROM rows WHERE row IS NOT NULL")}

    def rows(self, table: str, order: str = "key") -> Iterator[dict[str, Any]]:
        query = f"SELECT row FROM rows WHERE name = ? AND row IS NOT NULL ORDER BY {order}"
        return (json.loads(row) for (row,) in self.database.execute(query, [table]))


class Webhook:
    """The receiver in a process of its own, which keeps its tables in `copy.db`."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.port = folder, free_port()
        self.settings: dict[str, object] = {"url": f"http://127.0.0.1:{self.port}/"}
        self.start()

    def start(self) -> None:
        with (self.folder / "receiver.log").open("a") as log:
            self.process = subprocess.Popen([sys.executable, "-B", tables.__file__, str(self.port), self.folder / "copy.db"], stderr=log)

    def close(self) -> None:
        self.process.kill()
        self.process.wait()

    def restart(self) -> None:
        self.close()
        self.start()

    def poll(self, _: ReceivedTables) -> None:
        assert self.process.poll() is None, (self.folder / "receiver.log").read_text()
