"""Runs the parts that scripts/redis describes, each in a process of its own."""

import argparse
import importlib
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack

import servers
from generator import GROUPS

MODULES = {"compare": "compare", "cases": "cases", "differences": "differences", "sites": "sites", "libraries": "libraries",
           "benchmark": "benchmark", "import": "migration", "guide": "guide", "cache": "cache", "frameworks": "frameworks",
           "copies": "copies", "pubsub": "pubsub", "home": "home", "outage": "outage", "queues": "long_queues",
           "stopped": "stopped_peer", "selftest": "selftest"}
NAMED_ONLY = ("selftest", "frameworks", "outage", "queues", "stopped")
COUNT = 100
DEADLINE_SECONDS = 540


def parse_options():
    parser = argparse.ArgumentParser(prog="scripts/redis", epilog="Without arguments, scripts/redis explains the parts and options.")
    parser.add_argument("binary")
    parser.add_argument("parts", nargs="*")
    parser.add_argument("--seed", type=int, default=os.environ.get("TIDEWIRE_SEED") or 1)
    parser.add_argument("--count", type=int, default=COUNT)
    parser.add_argument("--seconds", type=float, default=0)
    parser.add_argument("--group", type=lambda text: text.split(","), default=GROUPS)
    parser.add_argument("--match", default="")
    options = parser.parse_intermixed_args()
    for given, known in (options.parts, list(MODULES)), (options.group, GROUPS):
        for name in set(given) - set(known):
            parser.error(f"{name} is not one of {', '.join(known)}")
    binary = options.binary if os.path.isfile(options.binary) else shutil.which(options.binary)
    if not binary:
        parser.error(f"there is no program {options.binary}")
    # Debian's redis-server is a link to a program that looks at its own name, so links are not resolved.
    options.binary = os.path.abspath(binary)
    options.parts = options.parts or [part for part in MODULES if part not in NAMED_ONLY]
    return options


def run_one(part, options):
    began, passed = time.monotonic(), False
    print(f"=== {part}")
    try:
        passed = importlib.import_module(MODULES[part]).run(options)
    finally:
        print(f"--- {part} {'passed' if passed else 'FAILED'} in {time.monotonic() - began:.0f} s")
    return passed


def run_side_by_side(options):
    shared = ["--seed", options.seed, "--count", options.count, "--seconds", options.seconds, "--group", ",".join(options.group),
              "--match", options.match]
    failed, running = [], []
    with ExitStack() as stack:
        for part in options.parts:
            log = stack.enter_context(tempfile.TemporaryFile("w+", errors="replace"))
            command = [sys.executable, "-B", __file__, options.binary, part, *shared]
            running.append((part, log, stack.enter_context(servers.process(command, stdout=log, stderr=subprocess.STDOUT))))
        # Further sequences and the parts that run only if they are named take longer, and have deadlines for each step.
        is_usual = options.count <= COUNT and not set(options.parts) & set(NAMED_ONLY)
        deadline = time.monotonic() + DEADLINE_SECONDS
        for part, log, child in running:
            try:
                child.wait(max(0, deadline - time.monotonic()) if is_usual else None)
            except subprocess.TimeoutExpired:
                print(f"waited {DEADLINE_SECONDS} s for the part {part} to end")
            if child.returncode != 0:
                failed.append(part)
            log.seek(0)
            print(log.read(), end="")
    print(f"redis: FAILED in {', '.join(failed)}" if failed else "redis: passed")
    return not failed


def stop(*_):
    # A second signal must not interrupt the cleanup.
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, signal.SIG_IGN)
    sys.exit(130)


def main():
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, stop)
    sys.stdout.reconfigure(line_buffering=True)
    options = parse_options()
    return run_one(options.parts[0], options) if len(options.parts) == 1 else run_side_by_side(options)


if __name__ == "__main__":
    sys.exit(0 if main() else 1)
