"""Compares Tidewire, PostgreSQL's logical replication and a NATS JetStream mirror in turns, over emulated lines.

It needs root. A server that is not installed is named and left out. The tables go to standard output, and the progress to
standard error. The exit code is 1 if a case failed. See tests/bench/README.md."""

import argparse
import os
import platform
import shutil
import signal
import subprocess
import sys
import time
from contextlib import ExitStack
from functools import partial
from http.client import HTTPException
from pathlib import Path

import jetstream
import postgres
import sites
from measurements import Case, Measurements
from report import Report, number
from rows import VALUE_BYTES
from system import System
from testbed import Testbed

ROOT = Path(__file__).resolve().parents[3]
SYSTEMS = ["tidewire", "postgres", "jetstream"]
MEASUREMENTS = ["rows", "idle", "hub", "latency", "backlog"]
STOP_SIGNALS = signal.SIGINT, signal.SIGTERM, signal.SIGHUP
FAILURES = RuntimeError, OSError, HTTPException, subprocess.SubprocessError


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/compare lines", description=__doc__)
    parser.add_argument("--binary", type=Path, nargs="+", action="extend", help="Tidewire binaries that take turns; by default, one is built")
    parser.add_argument("--systems", nargs="+", choices=SYSTEMS, default=SYSTEMS, help="all by default")
    parser.add_argument("--only", nargs="+", choices=MEASUREMENTS, default=[name for name in MEASUREMENTS if name != "hub"],
                        help="the measurements; by default, all except hub")
    parser.add_argument("--turns", type=int, default=3, help="how often each system runs each case (%(default)s)")
    parser.add_argument("--scale", type=float, default=1, help="multiplies the durations, samples and backlogs (%(default)s)")
    parser.add_argument("--settle", type=float, default=70, metavar="SECONDS",
                        help="the pause between connecting and counting the bytes of single writes or idle links (%(default)s)")
    parser.add_argument("--hub-sites", type=int, default=30, metavar="N", help="the sites of hub, including the hub itself (%(default)s)")
    parser.add_argument("--dir", type=Path, default="/var/tmp", help="for the data of the servers (%(default)s)")
    args = parser.parse_args()
    for name, low, high in ("turns", 1, 1000), ("scale", 0.01, 10), ("settle", 0, 3600), ("hub-sites", 3, 200):
        if not low <= getattr(args, name.replace("-", "_")) <= high:
            parser.error(f"--{name} must be between {low} and {high}")
    for binary in args.binary or []:
        if not binary.is_file() or not os.access(binary, os.X_OK):
            parser.error(f"--binary: {binary} is not an executable file")
    if not args.dir.is_dir():
        parser.error(f"--dir: {args.dir} is not a directory")
    if args.only == ["hub"] and "tidewire" not in args.systems:
        parser.error("hub measures only Tidewire, so --systems must include it")
    return args


def check_machine() -> None:
    if os.geteuid() != 0:
        raise RuntimeError("creating network namespaces needs root. Run it with sudo, and pass --binary.")
    for program, package in ("ip", "iproute2"), ("setpriv", "util-linux"), ("openssl", "openssl"):
        if not shutil.which(program):
            raise RuntimeError(f"{program} is missing. Install it (Debian: apt-get install {package}).")


def version_of(program: Path) -> str:
    return subprocess.run([program, "--version"], stdout=subprocess.PIPE, text=True, check=True, timeout=60).stdout.partition("\n")[0]


def find_systems(wanted: list[str], binaries: list[Path] | None) -> list[System]:
    systems = []
    if "tidewire" in wanted:
        if not binaries:
            subprocess.run(["cargo", "build", "--locked", "--profile", "dist", "--target-dir", "target", "-p", "tidewire"], cwd=ROOT, check=True)
            binaries = [ROOT / "target/dist/tidewire"]
        for position, binary in enumerate(map(Path.resolve, binaries), 1):
            systems.append(System(f"Tidewire {position}" if len(binaries) > 1 else "Tidewire",
                                  f"{version_of(binary)} (`{binary}`), {sites.SETTINGS}", partial(sites.TidewireSites, binary), binary))
    for option, name, program, settings, servers in (
        ("postgres", "PostgreSQL", postgres.find_postgres(), postgres.SETTINGS, postgres.PostgresServers),
        ("jetstream", "JetStream", jetstream.find_nats(), jetstream.SETTINGS, jetstream.JetStreamServers),
    ):
        if option in wanted and program:
            systems.append(System(name, f"{version_of(program)}, {settings}", partial(servers, program)))
        elif option in wanted:
            print(f"{name} is left out, because its server is not installed (tests/bench/README.md).\n")
    if not systems:
        raise RuntimeError("none of the systems is installed")
    return systems


def take_turn(case: Case, system: System, folder: Path, report: Report) -> None:
    with ExitStack() as stack:
        figures = case.measure(Testbed(stack, folder, case.line, case.hosts), system)
    report.add(system.name, figures)
    for (table, row), figure in figures.items():
        print(f"    {table}: {row}: {number(figure)}", file=sys.stderr)


def main() -> int:
    args = parse_arguments()
    check_machine()
    systems = find_systems(args.systems, args.binary)
    print(f"{len(os.sched_getaffinity(0))} cores, Linux {platform.release()}, TCP with CUBIC. Values have {VALUE_BYTES} bytes on average. "
          f"Medians (quartiles), with `--turns {args.turns} --scale {args.scale:g} --settle {args.settle:g}`.\n")
    print(*(f"- **{system.name}:** {system.description}" for system in systems), sep="\n", end="\n\n", flush=True)
    report, failures, began = Report([system.name for system in systems], args.turns), [], time.monotonic()
    cases = [(name, case) for name, group in Measurements(args.scale, args.settle, args.hub_sites).cases().items()
             if name in args.only for case in group]
    for turn in range(args.turns):
        for measurement, case in cases:
            for system in systems[::-1 if turn % 2 else 1]:
                if system.tidewire or not case.tidewire_only:
                    label = f"turn {turn + 1}, {measurement} ({case.name}), {system.name}"
                    print(label, file=sys.stderr)
                    try:
                        take_turn(case, system, args.dir.resolve(), report)
                    except FAILURES as error:
                        failures.append(f"Failed: {label}: {error}\n")
                        print(f"    failed: {error}", file=sys.stderr)
    report.print()
    print(*failures, f"compare lines: {'FAILED' if failures else 'done'} in {time.monotonic() - began:.0f} s", sep="\n")
    return 1 if failures else 0


def interrupt(signal_number: int, _frame: object) -> None:
    """Unwinds the stack, which stops the servers. A second signal must not cut that short."""
    for stop_signal in STOP_SIGNALS:
        signal.signal(stop_signal, signal.SIG_IGN)
    sys.exit(128 + signal_number)


if __name__ == "__main__":
    os.environ["PATH"] = os.environ.get("PATH", os.defpath) + ":/usr/sbin:/sbin"
    for stop_signal in STOP_SIGNALS:
        signal.signal(stop_signal, interrupt)
    try:
        sys.exit(main())
    except FAILURES as error:
        sys.exit(f"compare lines: {error}")
