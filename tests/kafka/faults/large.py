"""Takes far more values and stream items than fit in memory through a kill, a seed, Kafka, a backup, a store and a consumer."""

import argparse
import json
import random
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import ExitStack, closing, suppress
from pathlib import Path

from brokers import Cluster, wait_for
from kafka import KafkaConsumer
from sites import Server, free_port, section

sys.path.append(str(Path(__file__).resolve().parents[2] / "redis"))
from resp import Connection

PARTS = ("values", "items", "store")
LIMIT_MIB = 256
VALUE_BYTES = 4096
BATCH = 200
SECONDS = 900
STREAM = "/v1/stream/events"
SUBSCRIPTION = "/v1/stream/__ds/subscriptions/reader"
# JSON items cannot hold every byte, so theirs are random printable characters.
PRINTABLE = (bytes(byte for byte in range(32, 127) if byte not in b'"\\') * 3)[:256]


def value(number):
    return random.Random(number).randbytes(VALUE_BYTES)


def item(number):
    return value(number)[2:].translate(PRINTABLE).decode()


def key(number):
    """Keys are not written in their order, so a scan has to read from all files at once."""
    return f"{number * 2654435761 % 2**32:08x}:{number}"


class SmallSite(Server):
    """A site with little memory, whose peak usage is sampled."""

    def __init__(self, binary, folder):
        self.redis, self.replication, self.peak_mib = free_port(), free_port(), 0
        text = f'redis = "127.0.0.1:{self.redis}"\n'
        text += section("[limits]", max_memory_bytes=f"{LIMIT_MIB}MiB") + section("[backup]", dir="backups")
        text += section("[[trees]]", name="large", values="disk", value_buffer_bytes="32MiB")
        super().__init__(binary, folder, self.replication, text)

    def start(self):
        super().start()
        threading.Thread(target=self.sample, args=(self.process,), daemon=True).start()
        wait_for(f"{self.name} to start", lambda: self.request("GET", "/readyz"), SECONDS)

    def sample(self, process):
        with suppress(OSError):
            while found := re.search(r"RssAnon:\s+(\d+)", Path(f"/proc/{process.pid}/status").read_text()):
                self.peak_mib = max(self.peak_mib, int(found[1]) // 1024)
                time.sleep(0.01)

    def command(self, *words, is_offline=False):
        address = [] if is_offline else ["--url", f"http://127.0.0.1:{self.port}"]
        subprocess.run([self.binary, *words, *address], cwd=self.folder, check=True, stdout=subprocess.DEVNULL, timeout=SECONDS)

    def exchange(self, method, path, body=None, **headers):
        """Sends JSON, and returns the headers and the JSON of the response."""
        response, text = self.response(method, path, body and json.dumps(body), {"Content-Type": "application/json", **headers})
        return response.headers, json.loads(text or "null")


class SmallNode(SmallSite):
    """The only node of such a site, whose store is a directory."""

    def start(self):
        store = self.folder / "store"
        if not store.exists():
            store.mkdir()
            with (self.folder / "site.toml").open("a") as config:
                config.write(section("[stores.shared]", type="dir", path=str(store)))
                config.write(section("[site]", store="shared", node="a", url=f"http://127.0.0.1:{self.port}"))
            self.command("site", "init", "-c", "site.toml", is_offline=True)
        super().start()
        wait_for(f"{self.name} to take over", lambda: self.request("GET", "/readyz?owner"), SECONDS)


class Run:
    def __init__(self, binary, folder, count, stack):
        self.binary, self.folder, self.count, self.stack = binary, folder, count, stack
        self.sites, self.excesses, self.begun = [], [], time.monotonic()

    def site(self, name, kind=SmallSite):
        self.sites.append(self.stack.enter_context(closing(kind(self.binary, self.folder / name))))
        return self.sites[-1]

    def batches(self):
        return (range(first, min(first + BATCH, self.count)) for first in range(0, self.count, BATCH))

    def finished(self, step):
        peaks = {site.name: site.peak_mib for site in self.sites if site.peak_mib}
        print(f"{step}: {time.monotonic() - self.begun:.0f} s, peak MiB {peaks}", flush=True)
        if max(peaks.values()) > 1.1 * LIMIT_MIB:
            self.excesses.append(step)
        self.begun = time.monotonic()
        for site in self.sites:
            site.peak_mib = 0

    def check_values(self, site):
        with Connection(site.redis, SECONDS) as client:
            assert client("DBSIZE") == self.count
            for numbers in self.batches():
                assert client("MGET", *map(key, numbers)) == list(map(value, numbers)), f"values {numbers} differ"

    def write_values(self, site):
        with Connection(site.redis, SECONDS) as client:
            for numbers in self.batches():
                client("MSET", *(word for number in numbers for word in (key(number), value(number))))
        self.finished(f"wrote {self.count} values")

    def store(self):
        node = self.site("node", SmallNode)
        self.write_values(node)
        node.close()
        shutil.rmtree(node.folder / "data")
        node.start()
        self.check_values(node)
        node.close()
        self.finished("downloaded them from the store")

    def values(self):
        site = self.site("west")
        self.write_values(site)
        site.close()
        site.start()
        self.check_values(site)
        self.finished("read them after a kill")
        self.restore(site)
        self.deliver(site)
        self.seed(site)
        site.close()

    def restore(self, site):
        site.command("backup", "backup")
        site.close()
        shutil.rmtree(site.folder / "data")
        site.command("restore", "backups/backup", "--data-dir", "data", "--alone", is_offline=True)
        shutil.rmtree(site.folder / "backups/backup")
        site.start()
        self.check_values(site)
        self.finished("restored a backup")

    def deliver(self, site):
        broker = Cluster(self.folder / "kafka")
        broker.script("start")
        try:
            (site.folder / "sink.toml").write_text(
                section("[[sinks]]", name="out", tree="large", type="kafka", brokers=broker.address, topic="large"))
            site.command("sinks", "add", "sink.toml")
            missing = {key(number).encode(): number for number in range(self.count)}
            settings = {"auto_offset_reset": "earliest", "consumer_timeout_ms": 120_000, "metadata_max_age_ms": 2000}
            with broker.client(KafkaConsumer, allow_auto_create_topics=False, check_crcs=False, **settings) as consumer:
                consumer.subscribe(["large"])
                for message in consumer:
                    if message.key in missing:
                        assert message.value == value(missing.pop(message.key)), f"{message.key} differs"
                    if not missing:
                        break
            assert not missing, f"Kafka lacks {len(missing)} values: {site.status()['sinks']}"
            site.command("sinks", "remove", "out")
        finally:
            broker.script("stop", None, "-9")
        self.finished("delivered to Kafka")

    def seed(self, sender):
        receiver = self.site("east")
        for site, peer in (receiver, sender), (sender, receiver):
            site.command("peers", "add", peer.name, f"http://127.0.0.1:{peer.replication}")
        wait_for("a seed", lambda: re.search(rb"\ntidewire_reseeds_total\S* 1", receiver.request("GET", "/metrics")), SECONDS)
        wait_for("the second site", lambda: receiver.request("GET", "/readyz"), SECONDS)
        self.check_values(receiver)
        receiver.close()
        self.finished("seeded a second site")

    def items(self):
        site = self.site("streams")
        site.exchange("PUT", STREAM)
        for numbers in self.batches():
            site.exchange("POST", STREAM, list(map(item, numbers)))
        self.finished(f"appended {self.count} items")
        site.close()
        site.start()
        site.exchange("PUT", SUBSCRIPTION, {"type": "pull-wake", "streams": ["events"], "from": "beginning"})
        _, claim = site.exchange("POST", f"{SUBSCRIPTION}/claim", {"worker": "reader", "wait_ms": 20_000, "item": True})
        lease, offset, read = {name: claim[name] for name in ("wake_id", "generation")}, "-1", 0
        while read < self.count:
            headers, page = site.exchange("GET", f"{STREAM}?offset={offset}")
            assert page and page == [item(read + at) for at in range(len(page))], f"the items from {read} differ"
            offset, read = headers["Stream-Next-Offset"], read + len(page)
            body = {**lease, "acks": [{"stream": "events", "offset": offset}], "item": True}
            _, answer = site.exchange("POST", f"{SUBSCRIPTION}/ack", body, Authorization=f"Bearer {claim['token']}")
            assert answer["next"] is None if read == self.count else item(read) in answer["next"]["value"]
        self.finished("consumed them after a kill")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--megabytes", type=int, default=2000)
    parser.add_argument("--only", choices=PARTS)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="tidewire-large-") as folder, ExitStack() as stack:
        run = Run(options.binary.resolve(), Path(folder), options.megabytes * 10**6 // VALUE_BYTES, stack)
        try:
            for part in [options.only] if options.only else PARTS:
                getattr(run, part)()
        except Exception:
            for log in Path(folder).glob("*/log"):
                print(f"From the log of {log.parent.name}:\n{log.read_text()[-2500:]}")
            raise
    assert not run.excesses, f"memory exceeded 110% of the limit in these steps: {run.excesses}"
    print("passed")


if __name__ == "__main__":
    main()
