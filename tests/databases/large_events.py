"""Sends a table as change events that is far larger than the memory and the disk that the site may use."""

import json
import time
from contextlib import closing, suppress
from pathlib import Path

from brokers import wait_for
from kafka import KafkaConsumer
from pipeline import Pipeline
from sites import Server, free_port

MEMORY_MIB, DISK_MIB, SECONDS = 256, 2048, 1200
ROW_BYTES, BODIES = 7680, 1009
# Hashes keep compression from making the rows fit. A body returns only after 7 MiB, which saves computing each one.
TABLES = f"""
    CREATE TEMPORARY TABLE bodies AS
        SELECT number, string_agg(md5(number || ':' || part), '') body
        FROM generate_series(0, {BODIES - 1}) number, generate_series(1, {ROW_BYTES // 32}) part GROUP BY number;
    CREATE TABLE wide (id int PRIMARY KEY, body text);
    ALTER TABLE wide ALTER body SET STORAGE PLAIN
"""
FILL = f"""
    INSERT INTO wide SELECT round * {BODIES} + number, body
    FROM generate_series(0, %s::int - 1) round, LATERAL (SELECT number, body || '' AS body FROM bodies ORDER BY number) ordered
"""


def disk_mib(folder: Path) -> int:
    total = 0
    for path in folder.rglob("*"):
        with suppress(FileNotFoundError):
            total += path.stat().st_blocks * 512
    return total >> 20


def send_large_table(pipeline: Pipeline, gib: float) -> None:
    pipeline.source.execute(TABLES)
    rounds = int(gib * (1 << 30) / ROW_BYTES / BODIES) + 1
    pipeline.source.execute(FILL, [rounds])
    bodies, count = dict(pipeline.source.execute("SELECT number, body FROM bodies").fetchall()), rounds * BODIES
    text = pipeline.event_sections({"owner": "site"}, partitions=1, compression="none")
    site = pipeline.stack.enter_context(closing(Server(pipeline.binary, pipeline.folder / "site", free_port(), text)))
    wait_for("the site", site.status)
    settings = {"auto_offset_reset": "earliest", "metadata_max_age_ms": 1000, "check_crcs": False}
    consumer = pipeline.stack.enter_context(pipeline.broker.client(KafkaConsumer, isolation_level="read_committed", **settings))
    consumer.subscribe(pattern=r"^shop\.public\.wide$")
    arrived = disk = 0
    began = sampled = time.monotonic()
    while arrived < count:
        if time.monotonic() - sampled > 0.25:
            sampled, disk = time.monotonic(), max(disk, disk_mib(site.folder / "data"))
            assert sampled - began < SECONDS, f"Kafka has {arrived} of {count} rows"
            assert not (problems := site.status()["problems"]), problems
        for batch in consumer.poll(timeout_ms=100).values():
            for message in batch:
                if row := json.loads(message.value)["after"]:
                    assert row == {"id": arrived, "body": bodies[arrived % BODIES]}, f"row {arrived} differs"
                    arrived += 1
    memory = int(Path(f"/proc/{site.process.pid}/status").read_text().partition("VmHWM:")[2].split()[0]) >> 10
    print(f"{count} rows arrived in {time.monotonic() - began:.0f} s, with at most {memory} MiB of memory and {disk} MiB of disk")
    assert memory <= MEMORY_MIB and disk <= DISK_MIB
