"""Takes the figures. Each case starts new servers on new lines, and returns nothing until it has compared all rows."""

import itertools
import random
import statistics
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial

from relay import Line
from report import BACKLOG_RATE, BACKLOG_USAGE, BYTES, LATENCY, Figures
from rows import VALUES, Rows, Values, json_value, key_of
from sites import TidewireSites
from system import Client, Deployment, System
from testbed import SOURCE, TARGET, Testbed

BYTES_LINE, LATENCY_LINE = Line(100, 0.08), Line(100, 0.25)
# The rows of each line's backlog. Without compression, they need about half a minute, or a quarter on a fast line.
BACKLOGS = {Line(2, 0.08): 20_000, Line(2, 0.25): 20_000, Line(100, 0.08): 400_000, Line(100, 0.25): 400_000, Line(100, 0.08, 0.01): 20_000}
BYTES_BACKLOG_ROWS, BATCH_ROWS, BACKLOG_TIMEOUT_SECONDS = 50_000, 1000, 900
# The writes per second, and the seconds.
STREAMS = {"at 4 writes/s": (4, 40), "in a steady stream of 50 writes/s": (50, 16)}
# Two minutes contain a whole number of every system's keep-alive intervals.
IDLE_SECONDS, HUB_SECONDS, MANY_TREES = 120, 40, 20
LATENCY_SAMPLES, OTHER_WRITES_PER_SECOND = 30, 30


@dataclass(frozen=True)
class Case:
    name: str
    line: Line
    measure: Callable[[Testbed, System], Figures]
    hosts: int = 2
    tidewire_only: bool = False


class Workload:
    """Writes new rows, and remembers them for the comparison."""

    def __init__(self, testbed: Testbed) -> None:
        self.testbed, self.numbers = testbed, itertools.count()
        self.written: Rows = {}

    def write(self, client: Client, values: Values = json_value, count: int = 1) -> str:
        """Returns the last key."""
        rows = {key_of(number): values(number) for number in itertools.islice(self.numbers, count)}
        client.write(rows)
        self.written.update(rows)
        return max(rows)

    def write_steadily(self, client: Client, values: Values, rate: int, count: int, stop: threading.Event | None = None) -> None:
        began, stop = time.monotonic(), stop or threading.Event()
        for done in range(1, count + 1):
            self.write(client, values)
            if stop.wait(began + done / rate - time.monotonic()):
                break
        if (reached := done / (time.monotonic() - began)) < 0.9 * rate:
            print(f"    warning: the writer reached only {reached:.1f} of {rate} writes/s", file=sys.stderr)

    def wait_for_last_row(self, client: Client) -> None:
        self.testbed.wait_for("the last row", partial(client.has, max(self.written)), 0.02, BACKLOG_TIMEOUT_SECONDS)

    def verify(self, client: Client) -> None:
        self.wait_for_last_row(client)
        if (found := client.read_all()) != self.written:
            wrong = sum(found.get(key) != value for key, value in self.written.items())
            raise RuntimeError(f"{wrong} of {len(self.written)} rows are missing or differ, and the receiver has {len(found)}")

    @contextmanager
    def other_writer(self, client: Client) -> Iterator[None]:
        stop, rate = threading.Event(), OTHER_WRITES_PER_SECOND
        with ThreadPoolExecutor() as pool:
            writer = pool.submit(self.write_steadily, client, json_value, rate, 3600 * rate, stop)
            try:
                yield
            finally:
                stop.set()
            writer.result()


def replicating(testbed: Testbed, system: System) -> tuple[Deployment, Workload]:
    """Starts both servers, and sends a first row across."""
    deployment, workload = system.deploy(testbed), Workload(testbed)
    deployment.start_target()
    workload.write(deployment.client(SOURCE))
    workload.wait_for_last_row(deployment.client(TARGET))
    return deployment, workload


def bytes_after_acknowledgements(testbed: Testbed) -> int:
    time.sleep(testbed.line.round_trip)
    return testbed.relay.carried_bytes()


@dataclass(frozen=True)
class Measurements:
    scale: float
    settle_seconds: float
    hub_sites: int

    def cases(self) -> dict[str, list[Case]]:
        return {
            "rows": [Case("single writes", BYTES_LINE, self.streams),
                     *(Case(f"backlog, {kind}", BYTES_LINE, partial(self.backlog_bytes, kind)) for kind in VALUES)],
            "idle": [Case("one tree", BYTES_LINE, self.idle), Case("many trees", BYTES_LINE, self.idle_trees, tidewire_only=True)],
            "hub": [Case(f"{self.hub_sites} sites", BYTES_LINE, self.hub, self.hub_sites, tidewire_only=True)],
            "latency": [Case(str(LATENCY_LINE), LATENCY_LINE, self.latency)],
            "backlog": [Case(f"{line}, {kind}", line, partial(self.backlog_rate, kind)) for kind in VALUES for line in BACKLOGS],
        }

    def scaled(self, count: int) -> int:
        return max(round(count * self.scale), 3)

    def streams(self, testbed: Testbed, system: System) -> Figures:
        deployment, workload = replicating(testbed, system)
        time.sleep(self.settle_seconds)
        figures: Figures = {}
        for (kind, values), (name, (rate, seconds)) in itertools.product(VALUES.items(), STREAMS.items()):
            source, target, count = deployment.client(SOURCE), deployment.client(TARGET), self.scaled(rate * seconds)
            # A second of writes that are not counted lets the link adapt to the new rate and values.
            workload.write_steadily(source, values, rate, rate)
            workload.wait_for_last_row(target)
            before = bytes_after_acknowledgements(testbed)
            workload.write_steadily(source, values, rate, count)
            workload.wait_for_last_row(target)
            figures[BYTES, f"For each row {name}, {kind}"] = (bytes_after_acknowledgements(testbed) - before) / count
        workload.verify(deployment.client(TARGET))
        return figures

    def drain(self, testbed: Testbed, system: System, kind: str, rows: int) -> tuple[float, int]:
        """Writes a backlog and then starts the target. Returns the seconds and the bytes of the transfer."""
        deployment, workload = system.deploy(testbed), Workload(testbed)
        source = deployment.client(SOURCE)
        for remaining in range(rows, 0, -BATCH_ROWS):
            workload.write(source, VALUES[kind], min(remaining, BATCH_ROWS))
        deployment.start_target()
        workload.wait_for_last_row(deployment.client(TARGET))
        seconds, carried = time.monotonic() - testbed.relay.transfer_began(), bytes_after_acknowledgements(testbed)
        workload.verify(deployment.client(TARGET))
        return seconds, carried

    def backlog_bytes(self, kind: str, testbed: Testbed, system: System) -> Figures:
        rows = max(self.scaled(BYTES_BACKLOG_ROWS), BATCH_ROWS)
        return {(BYTES, f"For each row of a backlog, {kind}"): self.drain(testbed, system, kind, rows)[1] / rows}

    def backlog_rate(self, kind: str, testbed: Testbed, system: System) -> Figures:
        rows, name = max(self.scaled(BACKLOGS[testbed.line]), BATCH_ROWS), f"{testbed.line}, {kind}"
        seconds, carried = self.drain(testbed, system, kind, rows)
        return {(BACKLOG_RATE, name): rows / seconds, (BACKLOG_USAGE, name): carried * 8e-6 / seconds}

    def idle_megabytes_a_day(self, testbed: Testbed) -> float:
        time.sleep(self.settle_seconds)
        before, seconds = testbed.relay.carried_bytes(), self.scaled(IDLE_SECONDS)
        time.sleep(seconds)
        return (testbed.relay.carried_bytes() - before) / seconds * 86_400 / 1e6

    def idle(self, testbed: Testbed, system: System) -> Figures:
        deployment, workload = replicating(testbed, system)
        megabytes = self.idle_megabytes_a_day(testbed)
        # A link that has died would be cheap too.
        workload.write(deployment.client(SOURCE))
        workload.verify(deployment.client(TARGET))
        return {(BYTES, "Idle, MB a day, one tree"): megabytes}

    def idle_trees(self, testbed: Testbed, system: System) -> Figures:
        assert system.tidewire
        sites = TidewireSites(system.tidewire, testbed, MANY_TREES)
        sites.start_target()
        workloads = {tree: Workload(testbed) for tree in sites.trees}

        def write_to_every_tree() -> None:
            for tree, workload in workloads.items():
                workload.write(sites.client(SOURCE, tree))
            for tree, workload in workloads.items():
                workload.verify(sites.client(TARGET, tree))

        write_to_every_tree()
        megabytes = self.idle_megabytes_a_day(testbed)
        write_to_every_tree()
        return {(BYTES, f"Idle, MB a day, {MANY_TREES} trees"): megabytes}

    def hub(self, testbed: Testbed, system: System) -> Figures:
        deployment, workload = replicating(testbed, system)
        hosts, count = range(self.hub_sites), self.scaled(HUB_SECONDS)
        # Every site becomes an origin that the others have to keep track of.
        keys = [workload.write(deployment.client(host)) for host in hosts]
        for client in map(deployment.client, hosts):
            for key in keys:
                testbed.wait_for("the first row of every site", partial(client.has, key))
        time.sleep(self.settle_seconds)
        source = deployment.client(SOURCE)
        workload.write_steadily(source, json_value, 1, 2)
        before = testbed.relay.carried_bytes()
        # The last second is long enough for the last row, and asking all sites now would prolong the count.
        workload.write_steadily(source, json_value, 1, count)
        carried = testbed.relay.carried_bytes() - before
        for host in hosts:
            workload.verify(deployment.client(host))
        return {(BYTES, f"For each receiver of one write a second, in a hub of {self.hub_sites}"): carried / count / (self.hub_sites - 1)}

    def latency(self, testbed: Testbed, system: System) -> Figures:
        deployment, workload = replicating(testbed, system)
        round_trip = testbed.line.round_trip

        def median_round_trips(writer: Client, is_confirmed: bool) -> float:
            samples, target = [], deployment.client(TARGET)
            for _ in range(self.scaled(LATENCY_SAMPLES)):
                # The previous write has been acknowledged by then, and the samples do not fall in step with a timer.
                time.sleep(random.uniform(1, 2) * round_trip)
                began = time.monotonic()
                key = workload.write(writer)
                if not is_confirmed:
                    time.sleep(max(began + round_trip / 2 - time.monotonic(), 0))
                    testbed.wait_for("a row", partial(target.has, key), 0.002)
                samples.append((time.monotonic() - began) / round_trip)
                if not target.has(key):
                    raise RuntimeError("a confirmed row is not at the target")
            return statistics.median(samples)

        figures: Figures = {}
        for name, is_confirmed in ("Visible", False), ("Confirmed", True):
            if writer := deployment.confirming_client() if is_confirmed else deployment.client(SOURCE):
                figures[LATENCY, f"{name}, alone"] = median_round_trips(writer, is_confirmed)
                with workload.other_writer(deployment.client(SOURCE)):
                    figures[LATENCY, f"{name}, beside {OTHER_WRITES_PER_SECOND} writes/s"] = median_round_trips(writer, is_confirmed)
        workload.write(deployment.client(SOURCE))
        workload.verify(deployment.client(TARGET))
        return figures
