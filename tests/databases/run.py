"""The command line of scripts/databases."""

import argparse
import random
import signal
import tempfile
from contextlib import ExitStack
from pathlib import Path

from event_faults import survive_faults
from event_migrations import follow_migrations
from large_events import send_large_table
from large_table import copy_large_table
from migrations import apply_migrations
from mixed_takeovers import move_between_versions
from pipeline import Pipeline
from quiet_tables import MESSAGES, measure_quiet_tables
from sink_events import SINKS, send_to_sink
from steps import ORDERS, apply_steps


def run_with_kafka(pipeline: Pipeline, options: argparse.Namespace) -> None:
    if options.scenario == "large":
        copy_large_table(pipeline, options.limit_mib)
    elif options.scenario == "steps":
        apply_steps(pipeline, options.order)
    elif options.scenario == "event-faults":
        survive_faults(pipeline, options.seed)
    elif options.scenario == "large-events":
        send_large_table(pipeline, options.gib)
    elif options.scenario == "quiet-tables":
        measure_quiet_tables(pipeline, options.tables, options.seconds, options.idle_seconds, options.messages, options.seed)
    elif options.scenario == "mixed-takeovers":
        move_between_versions(pipeline, options.other.resolve(), options.tables, options.seed)
    elif options.events:
        follow_migrations(pipeline, options.skip, options.limit)
    else:
        apply_migrations(pipeline, options.on_migration, options.skip, options.limit)


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/databases")
    parser.add_argument("binary", type=Path)
    scenarios = parser.add_subparsers(dest="scenario", required=True)
    migrations = scenarios.add_parser("migrations")
    migrations.add_argument("--on-migration", choices=("auto", "report", "resync"), default="auto")
    migrations.add_argument("--events", action="store_true")
    migrations.add_argument("--skip", type=int, default=0)
    migrations.add_argument("--limit", type=int)
    scenarios.add_parser("large").add_argument("--limit-mib", type=int, default=256)
    scenarios.add_parser("steps").add_argument("--order", choices=ORDERS, default="source")
    scenarios.add_parser("event-faults").add_argument("--seed", type=int, default=random.randrange(1 << 32))
    scenarios.add_parser("large-events").add_argument("--gib", type=float, default=10)
    events = scenarios.add_parser("sink-events")
    events.add_argument("--sink", choices=SINKS, default="http")
    events.add_argument("--rows", type=int, default=1_000_000)
    events.add_argument("--limit-mib", type=int, default=130)
    events.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    quiet = scenarios.add_parser("quiet-tables")
    quiet.add_argument("--tables", type=int, default=500)
    quiet.add_argument("--seconds", type=float, default=60)
    quiet.add_argument("--idle-seconds", type=float, default=30)
    quiet.add_argument("--messages", choices=MESSAGES, default="events")
    quiet.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    mixed = scenarios.add_parser("mixed-takeovers")
    mixed.add_argument("--other", type=Path, required=True)
    mixed.add_argument("--tables", type=int, default=100)
    mixed.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with tempfile.TemporaryDirectory(prefix="tidewire-databases-") as folder, ExitStack() as stack:
        try:
            if options.scenario == "sink-events":
                binary = options.binary.resolve()
                memory_mib = send_to_sink(binary, Path(folder), stack, options.sink, options.rows, options.seed)
                assert memory_mib <= options.limit_mib, "the site needs too much memory"
            else:
                run_with_kafka(Pipeline(options.binary.resolve(), Path(folder), stack), options)
        except Exception:
            for site in sorted(config.parent for config in Path(folder).glob("*/site.toml")):
                print(f"The end of the log of {site.name}:\n{(site / 'log').read_text()[-4000:]}", flush=True)
            raise
    print("passed")


if __name__ == "__main__":
    main()
