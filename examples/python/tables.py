"""Keeps the tables of a PostgreSQL database in SQLite. Usage: tables.py PORT FILE"""

import json
import sqlite3
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

# A deleted row stays as NULL. The key '' has the ID of a table's last truncation or closing.
SCHEMA = "CREATE TABLE IF NOT EXISTS rows (name TEXT, key TEXT, id TEXT, row TEXT, PRIMARY KEY (name, key))"


def encode(row: dict[str, Any]) -> str:
    return json.dumps({column: value for column, value in sorted(row.items()) if value is not None})


def apply(db: sqlite3.Connection, event: dict[str, Any]) -> None:
    table, event_id, change = event["table"], event["id"], event["value"]
    if change is None:
        return  # A tombstone adds nothing to its delete.
    clears_table = change["op"] in ("t", "e")
    key = "" if clears_table else encode(event["key"]) if event["key"] else event_id
    known = db.execute("SELECT key, id, row FROM rows WHERE name = ? AND key IN (?, '')", (table, key)).fetchall()
    if any(known_id >= event_id for _, known_id, _ in known):
        return
    if clears_table:
        db.execute("DELETE FROM rows WHERE name = ? AND id < ?", (table, event_id))
    elif change["before"] is not None and not event["key"]:
        # Without a key, the old row is any row with the same values.
        same = "SELECT rowid FROM rows WHERE name = ? AND row = ? LIMIT 1"
        db.execute(f"UPDATE rows SET row = NULL WHERE rowid = ({same})", (table, encode(change["before"])))
    row = change["after"]
    if "unchanged" in change:
        old = json.loads(next((text for _, _, text in known if text), "{}"))
        row |= {column: old.get(column) for column in change["unchanged"]}
    db.execute("REPLACE INTO rows VALUES (?, ?, ?, ?)", (table, key, event_id, None if row is None else encode(row)))


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        events = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        with database:
            for event in events:
                apply(database, event)
        self.send_response_only(204)
        self.end_headers()


if __name__ == "__main__":
    database = sqlite3.connect(sys.argv[2])
    database.executescript(f"PRAGMA journal_mode = wal; {SCHEMA}")
    HTTPServer(("127.0.0.1", int(sys.argv[1])), Receiver).serve_forever()
