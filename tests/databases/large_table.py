"""Copies a table that is four times the memory limit."""

import hashlib
import re
import threading
import time
from contextlib import suppress
from pathlib import Path

from pipeline import Pipeline, digest
from sites import section

ROW_BYTES = 2048
SECONDS = 1200
# The rows consist of hashes, so that compression cannot make them fit.
FILL = """
    INSERT INTO wide SELECT id, (SELECT string_agg(encode(sha512((id || ':' || part)::bytea), 'hex'), '' ORDER BY part)
                                 FROM generate_series(0, 15) part)
    FROM generate_series(1, %s::int) id
"""


def body(number: int) -> str:
    return "".join(hashlib.sha512(f"{number}:{part}".encode()).hexdigest() for part in range(16))


class MemorySampler(threading.Thread):
    def __init__(self, process: int) -> None:
        super().__init__(daemon=True)
        self.status, self.peak_mib = Path(f"/proc/{process}/status"), 0

    def run(self) -> None:
        with suppress(OSError):
            while found := re.search(r"RssAnon:\s+(\d+)", self.status.read_text()):
                self.peak_mib = max(self.peak_mib, int(found[1]) // 1024)
                time.sleep(0.02)


def copy_large_table(pipeline: Pipeline, limit_mib: int) -> None:
    count = 4 * (limit_mib << 20) // ROW_BYTES
    pipeline.source.execute("CREATE TABLE wide (id int PRIMARY KEY, body text)")
    pipeline.source.execute(FILL, [count])
    expected, missing = digest(pipeline.source, "wide"), set(range(1, count + 1))
    pipeline.start(tree_lines='values = "disk"\n' + section("[limits]", max_memory_bytes=f"{limit_mib}MiB"))
    memory, began = MemorySampler(pipeline.site.process.pid), time.monotonic()
    memory.start()
    copied = None
    while missing or copied != expected or pipeline.problems():
        assert time.monotonic() - began < SECONDS, f"Kafka lacks {len(missing)} rows, PostgreSQL has {copied}: {pipeline.problems()}"
        # This fails if a connector has halted.
        pipeline.site.status()
        for _, key, row in pipeline.new_messages():
            assert row and row["body"] == body(row["id"]), f"{key!r} differs"
            missing.discard(row["id"])
        if copied != expected:
            copied = digest(pipeline.copy, "wide")
            assert copied in (None, (0, None), expected), f"PostgreSQL shows a part of the table: {copied}"
        time.sleep(1)
    print(f"{count} rows reached both copies in {time.monotonic() - began:.0f} s, with at most {memory.peak_mib} MiB")
    assert memory.peak_mib <= 1.1 * limit_mib, "memory exceeded 110% of the limit"
