"""Celery, BullMQ and Sidekiq retry jobs, delay them and survive a killed worker, on two sites as on Redis.

The cache of Rails runs with `local_conditions`. Without that or a home, each of them shows an error that names both.
"""

import os
import shutil
import signal
import subprocess
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import servers
from resp import Connection

JOBS = Path(__file__).with_name("jobs")
ORDINARY = [f"job-{number}" for number in range(20)]
# More jobs than one write can remove field by field, but few enough for the time limit of an unoptimized build.
BACKLOG = int(os.environ.get("TIDEWIRE_BACKLOG", "4000"))
# The commands that enqueue jobs and that run a worker.
FRAMEWORKS = {
    "celery": ([sys.executable, "-m", "celery_app"], [sys.executable, "-m", "celery", "-A", "celery_app", "worker", "-P", "solo"]),
    "bullmq": (["node", JOBS / "bullmq_app.js"], ["node", JOBS / "bullmq_app.js"]),
    "sidekiq": (["ruby", JOBS / "sidekiq_app.rb"], ["sidekiq", "-c", 1, "-t", 1, "-r", JOBS / "sidekiq_app.rb"]),
}
RAILS_CACHE = ["ruby", JOBS / "rails_cache.rb"]


def install(manifest):
    return subprocess.check_output([servers.ROOT / "scripts/cached-install", JOBS / manifest], text=True).strip()


def expected_events(framework):
    finished = [*ORDINARY, "delayed", "retried"]
    starts = dict.fromkeys(finished, 1) | {"retried": 3, "failing": 3, "SIGKILL": 2}
    if framework == "sidekiq":
        # It loses the job of a killed worker, on Redis too, and puts back that of a worker that is told to stop.
        starts |= {"SIGKILL": 1, "SIGTERM": 2}
    finished.append("SIGTERM" if framework == "sidekiq" else "SIGKILL")
    return Counter({("start", name): count for name, count in starts.items()}) + Counter(("done", name) for name in finished)


def exercise(framework, binary, variables):
    producer, worker = FRAMEWORKS[framework]
    with ExitStack() as stack:
        home, other = stack.enter_context(servers.two_sites(binary, tree_settings='home = "a"\n')).ports
        folder = Path(stack.enter_context(servers.scratch()))
        log = stack.enter_context((folder / "log").open("w"))

        def start(command, port):
            environment = servers.environment() | variables | {"REDIS_URL": f"redis://{servers.HOST}:{port}"}
            return stack.enter_context(servers.process(command, cwd=folder, env=environment, stdout=log, stderr=log))

        def events():
            return [line.split() for line in (folder / "events").read_text().splitlines()]

        def counts():
            return Counter((event, name) for event, name, _ in events() if event != "queued")

        expected = expected_events(framework)
        try:
            (folder / "hang").touch()
            (folder / "events").touch()
            for stop in signal.SIGKILL, signal.SIGTERM:
                if expected["start", stop.name]:
                    victim = start(worker, other)
                    assert start([*producer, stop.name], home).wait(60) == 0
                    servers.eventually("the job to start", lambda name=stop.name: counts()["start", name])
                    victim.send_signal(stop)
                    victim.wait(60)
            (folder / "hang").unlink()
            start(worker, home)
            start(worker, other)
            assert start([*producer, "retried", "failing", *ORDINARY], other).wait(60) == 0
            servers.eventually("the workers", lambda: counts()["done", ORDINARY[-1]])
            assert start([*producer, "delayed"], other).wait(60) == 0
            # Celery looks for the jobs of lost workers only every 100 seconds.
            servers.eventually("all jobs", lambda: counts() >= expected, 300)
            time.sleep(5)
            assert counts() == expected
            times = {event: float(at) for event, name, at in events() if name == "delayed"}
            assert times["start"] - times["queued"] >= 3, times
        except AssertionError:
            print(f"{framework} on {binary}: missing {expected - counts()}, extra {counts() - expected}")
            print((folder / "log").read_text(errors="replace").replace("x" * 100, "")[-4000:])
            raise
    print(f"{framework} on {Path(binary).name}: {expected.total()} starts and completions, as expected")


def is_told_both_settings(name: str, command: list[object], binary: str, variables: dict[str, str]) -> None:
    with servers.two_sites(binary) as sites, servers.scratch() as folder, Path(folder, "log").open("w") as log:
        def names_both() -> bool:
            lines = Path(folder, "log").read_text(errors="replace").splitlines()
            return any("`home`" in line and "`local_conditions" in line for line in lines)

        environment = servers.environment() | variables | {"REDIS_URL": f"redis://{servers.HOST}:{sites.ports[0]}"}
        with servers.process(command, cwd=folder, env=environment, stdout=log, stderr=log):
            servers.eventually(f"{name} to show the refusal", names_both)
    print(f"{name} without a setting: its error names both")


def rails_cache(binary: str) -> None:
    with servers.two_sites(binary, tree_settings=servers.LOCAL_CONDITIONS) as sites:
        for port in sites.ports:
            environment = servers.environment() | {"REDIS_URL": f"redis://{servers.HOST}:{port}"}
            subprocess.run(RAILS_CACHE, env=environment, timeout=120, check=True)
            sites.settle()
    print(f"the cache of Rails on {Path(binary).name}: works on both sites")


def clear_backlog(binary, variables, size=BACKLOG):
    with servers.two_sites(binary, tree_settings='home = "a"\n') as sites:
        environment = servers.environment() | variables | {"REDIS_URL": f"redis://{servers.HOST}:{sites.ports[1]}"}
        subprocess.run(["node", JOBS / "bullmq_backlog.js", str(size)], env=environment, timeout=600, check=True)
        with Connection(sites.ports[0]) as home:
            home("SET", "last", 1)
            assert not sites.are_separate or home("WAIT", 1, 20_000) == 1, "the removals have not replicated"
    print(f"bullmq on {Path(binary).name}: a backlog of {size} jobs is removed")


def run(options):
    assert shutil.which("sidekiq"), "Sidekiq is missing (Debian 12: apt-get install ruby-sidekiq ruby-activesupport)"
    variables = {"PYTHONPATH": f"{install('requirements.txt')}:{JOBS}", "PACKAGES": install("package-lock.json"),
                 "PYTHONDONTWRITEBYTECODE": "1", "C_FORCE_ROOT": "1"}
    if options.match in "rails":
        rails_cache(options.binary)
    programs = {name: worker for name, (_, worker) in FRAMEWORKS.items()} | {"rails": RAILS_CACHE}
    for name, command in programs.items():
        if options.match in f"{name} refusal" and not servers.is_redis(options.binary):
            is_told_both_settings(name, command, options.binary, variables)
    with ThreadPoolExecutor(6) as pool:
        runs = [pool.submit(exercise, framework, binary, variables) for framework in FRAMEWORKS if options.match in framework
                for binary in {shutil.which("redis-server"), options.binary}]
        for finished in runs:
            finished.result()
    if options.match in "bullmq backlog":
        for binary in {shutil.which("redis-server"), options.binary}:
            clear_backlog(binary, variables)
    return True
