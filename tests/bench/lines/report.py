"""Collects the figures of all turns, and prints them as Markdown tables."""

import statistics
from collections import defaultdict

# A figure for each table and row.
Figures = dict[tuple[str, str], float]
BYTES, LATENCY = "Bytes on the wire", "Latency in round trips"
BACKLOG_RATE, BACKLOG_USAGE = "Backlog, rows/s", "Backlog, Mbit/s on the wire"
EXPLANATIONS = {
    BYTES: "All packets in both directions count, with their IP, TCP and TLS headers, on lines of 100 Mbit/s and 80 ms. "
           "The idle traffic is not subtracted, and a backlog includes its handshakes.",
    LATENCY: "The line has 100 Mbit/s and 250 ms. Each turn gives the median of its writes, timed from the client's request. "
             "*Visible* ends when a client of the target finds the key, which it tries every 2 ms, so the minimum is 0.5. "
             "*Confirmed* ends when the source replies that the target has synced the row, so the minimum is 1. "
             "Tidewire confirms with `Tidewire-Replicas: 2`, and PostgreSQL with the subscription as a synchronous standby. "
             "A JetStream mirror confirms nothing to a publisher.",
    BACKLOG_RATE: "The backlog is written in batches of 1,000 rows before the target starts. The time runs from the first "
                  "full packets until the last row is visible, so it includes TCP's slow start, but not the time to connect.",
    BACKLOG_USAGE: "These are the same transfers, with both directions added up. A figure well below the line's rate means "
                   "that something else was the limit: a window, the loss, or the processor.",
}


def number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.1f}" if value >= 10 else f"{value:.2f}"


class Report:
    def __init__(self, systems: list[str], turns: int) -> None:
        self.systems, self.turns = systems, turns
        self.samples: defaultdict[tuple[str, str], defaultdict[str, list[float]]] = defaultdict(lambda: defaultdict(list))

    def add(self, system: str, figures: Figures) -> None:
        for place, figure in figures.items():
            self.samples[place][system].append(figure)

    def cell(self, samples: list[float]) -> str:
        if not samples:
            return ""
        text = number(statistics.median(samples))
        if len(samples) > 1:
            first, _, third = statistics.quantiles(samples, method="inclusive")
            text += f" ({number(first)} to {number(third)})"
        return text if len(samples) == self.turns else f"{text}, in {len(samples)} of {self.turns} turns"

    def print(self) -> None:
        for title, explanation in EXPLANATIONS.items():
            rows = [[name, *(self.cell(samples[system]) for system in self.systems)]
                    for (table, name), samples in self.samples.items() if table == title]
            if rows:
                for cells in [title, *self.systems], ["---"] * len(rows[0]), *rows:
                    print("|", " | ".join(cells), "|")
                print(f"\n{explanation}\n")
