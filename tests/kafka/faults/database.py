"""A PostgreSQL from scripts/stores, which records every row that a sink writes to the table `orders`."""

import os
import subprocess
from pathlib import Path

from history import Write
from sites import free_port

SCRIPT = Path(__file__).resolve().parents[3] / "scripts" / "stores"

# The table has one row for each key, so it cannot show a repeat. This trigger sees one as an update.
RECORD_ARRIVALS = """
    LOCK orders;
    CREATE TABLE arrivals AS SELECT key, value FROM orders;
    CREATE FUNCTION note_arrival() RETURNS trigger LANGUAGE plpgsql AS
        'BEGIN INSERT INTO public.arrivals VALUES (NEW.key, NEW.value); RETURN NEW; END';
    CREATE TRIGGER note_arrival AFTER INSERT OR UPDATE ON orders FOR EACH ROW EXECUTE FUNCTION note_arrival()
"""


class Database:
    def __init__(self, folder: Path) -> None:
        port = free_port()
        self.folder, self.password_file = folder, folder / "postgres.password"
        self.url = f"postgres://tidewiretest@127.0.0.1:{port}/postgres"
        subprocess.run([SCRIPT, "postgres", folder, "--port", str(port)], check=True)

    def close(self) -> None:
        subprocess.run([SCRIPT, "stop", self.folder], check=True)

    def query(self, sql: str) -> list[str]:
        environment = os.environ | {"PGPASSWORD": self.password_file.read_text().strip()}
        command = ["psql", "--no-psqlrc", "--quiet", "--no-align", "--tuples-only", self.url, "--command", sql]
        done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60, check=False)
        if done.returncode:
            raise ConnectionError(done.stderr)
        return done.stdout.splitlines()

    def record_arrivals(self) -> None:
        self.query(RECORD_ARRIVALS)

    def read(self, table: str) -> list[Write]:
        rows = (line.partition("|") for line in self.query(f"SELECT key, value FROM {table}"))
        return [(key, value) for key, _, value in rows]
