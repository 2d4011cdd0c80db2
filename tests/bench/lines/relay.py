"""Carries IP packets between TUN devices with the rate, delay and loss of a line, and counts their bytes.

The kernel's TCP runs unchanged at both ends, and netem is not needed."""

import ctypes
import heapq
import multiprocessing
import os
import random
import select
import time
from collections import defaultdict
from dataclasses import dataclass

MTU = 1500
# A packet that would wait longer than this for its turn is dropped, as by a router whose queue is full.
QUEUE_SECONDS = 0.2
# No handshake has this many full packets, and TCP's first window of data has twice as many.
TRANSFER_PACKETS = 5


@dataclass(frozen=True)
class Line:
    """The rate and the loss apply to each direction."""

    megabits: int
    round_trip: float
    loss: float = 0

    def __str__(self) -> str:
        return f"{self.megabits} Mbit/s, {self.round_trip * 1000:.0f} ms" + (f", {self.loss:.0%} loss" if self.loss else "")


class Relay:
    """Gives each pair of devices a line of its own. `devices` has the file descriptor for each packed IPv4 address."""

    def __init__(self, devices: dict[bytes, int], line: Line) -> None:
        self.devices, self.line = devices, line
        self.carried = multiprocessing.RawValue(ctypes.c_uint64)
        self.began = multiprocessing.RawValue(ctypes.c_double)
        # A process, because a thread would add the waits for Python's global lock to the delay.
        self.process = multiprocessing.get_context("fork").Process(target=self.run, daemon=True)
        self.process.start()

    def carried_bytes(self) -> int:
        """Returns the size of all packets so far, in all directions, without those that were dropped."""
        if not self.process.is_alive():
            raise RuntimeError("the relay of the line has ended")
        return int(self.carried.value)

    def transfer_began(self) -> float:
        """Returns the monotonic time at which the first bulk data was sent."""
        if not self.began.value:
            raise RuntimeError("the line has carried no bulk data")
        return float(self.began.value)

    def stop(self) -> None:
        self.process.kill()
        self.process.join()

    def run(self) -> None:
        # Ctrl-C goes to the parent alone, which stops the servers first.
        os.setsid()
        parent = multiprocessing.parent_process()
        assert parent
        busy_until: defaultdict[bytes, float] = defaultdict(float)
        in_flight: list[tuple[float, int, bytes]] = []
        full_packets = 0
        while True:
            timeout = max(in_flight[0][0] - time.monotonic(), 0) if in_flight else None
            readable, _, _ = select.select([parent.sentinel, *self.devices.values()], [], [], timeout)
            if parent.sentinel in readable:
                return
            now = time.monotonic()
            for device in readable:
                packet = os.read(device, MTU)
                addresses, receiver = packet[12:20], self.devices.get(packet[16:20])
                is_lost = busy_until[addresses] > now + QUEUE_SECONDS or random.random() < self.line.loss
                if packet[0] >> 4 == 4 and receiver is not None and not is_lost:
                    busy_until[addresses] = max(busy_until[addresses], now) + len(packet) * 8e-6 / self.line.megabits
                    heapq.heappush(in_flight, (busy_until[addresses] + self.line.round_trip / 2, receiver, packet))
                    self.carried.value += len(packet)
                    full_packets += len(packet) == MTU
                    if full_packets == TRANSFER_PACKETS and not self.began.value:
                        self.began.value = now
            while in_flight and in_flight[0][0] <= now:
                _, device, packet = heapq.heappop(in_flight)
                os.write(device, packet)
