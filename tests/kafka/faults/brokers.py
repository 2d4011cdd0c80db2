"""Three brokers from scripts/kafka. They are inspected with kafka-python, which shares no code with Tidewire's client."""

import subprocess
import time
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any

from history import Write
from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, TopicPartition
from kafka.errors import KafkaError

SCRIPT = Path(__file__).resolve().parents[3] / "scripts" / "kafka"


def wait_for[T](what: str, attempt: Callable[[], T | None], seconds: float = 180) -> T:
    """Returns the first true result. Requests may fail meanwhile."""
    deadline, failure = time.monotonic() + seconds, None
    while time.monotonic() < deadline:
        try:
            if result := attempt():
                return result
        except (KafkaError, OSError) as error:
            failure = error
        time.sleep(0.5)
    raise TimeoutError(f"waited {seconds} s for {what}") from failure


class Cluster:
    def __init__(self, folder: Path) -> None:
        self.folder = folder

    def script(self, command: str, broker: int | None = None, *options: str) -> None:
        """Runs a command of scripts/kafka for one broker, or for the cluster."""
        folder = self.folder if broker is None else self.folder / str(broker)
        done = subprocess.run([SCRIPT, command, folder, *options], capture_output=True, text=True, check=False)
        if done.returncode:
            raise RuntimeError(f"scripts/kafka {command} {folder} failed:\n{done.stderr[-3000:]}")

    @property
    def address(self) -> str:
        return (self.folder / "address").read_text().strip()

    def client(self, kind: Any, **settings: object) -> Any:
        return closing(kind(bootstrap_servers=self.address.split(","), **settings))

    def settled_leaders(self, topics: list[str]) -> dict[str, list[int]] | None:
        """Returns the leader of each partition, once all replicas are in sync. One answer may be stale, so three must agree."""
        answers = []
        for address in self.address.split(","):
            with closing(KafkaAdminClient(bootstrap_servers=address, request_timeout_ms=5000)) as admin:
                found = {topic["name"]: topic["partitions"] for topic in admin.describe_topics(topics)}
            if not all(found.get(name) and all(len(p["isr_nodes"]) == 3 for p in found[name]) for name in topics):
                return None
            ordered = {name: sorted(found[name], key=lambda p: p["partition_index"]) for name in topics}
            answers.append({name: [p["leader_id"] for p in partitions] for name, partitions in ordered.items()})
        return answers[0] if all(answer == answers[0] for answer in answers) else None

    def read(self, topic: str) -> list[Write]:
        """Returns the committed messages, in the order of each partition."""
        messages: list[Write] = []
        with self.client(KafkaConsumer, isolation_level="read_committed", auto_offset_reset="earliest") as consumer:
            partitions = [TopicPartition(topic, number) for number in consumer.partitions_for_topic(topic)]
            consumer.assign(partitions)
            ends, deadline = consumer.end_offsets(partitions), time.monotonic() + 180
            while any(consumer.position(partition) < ends[partition] for partition in partitions):
                if time.monotonic() > deadline:
                    raise TimeoutError(f"cannot read topic {topic} to its end")
                for batch in consumer.poll(timeout_ms=1000).values():
                    messages += [((m.key or b"").decode(), (m.value or b"").decode()) for m in batch]
        return messages

    def append(self, topic: str, write: Write) -> None:
        with self.client(KafkaProducer) as producer:
            producer.send(topic, key=write[0].encode(), value=write[1].encode()).get(60)

    def empty_partition(self, topic: str, number: int) -> None:
        with self.client(KafkaAdminClient) as admin:
            admin.delete_records({TopicPartition(topic, number): -1})
