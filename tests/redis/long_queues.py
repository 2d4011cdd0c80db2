"""Laravel runs 20,000 jobs that fall due at once, and Celery purges 100,000, on two sites with the default limits."""

import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import servers
from frameworks import JOBS, install
from resp import Connection

DUE_JOBS = 20_000
PURGED_JOBS = 100_000
SECONDS = 900


def environment(port, **variables):
    return servers.environment() | variables | {"REDIS_URL": f"redis://{servers.HOST}:{port}"}


def assert_replicated(sites):
    with Connection(sites.ports[0]) as home:
        home("SET", "last", 1)
        servers.eventually("the other site to have all writes", lambda: not sites.are_separate or home("WAIT", 1, 1000) == 1)


def laravel(sites, folder):
    assert Path("/usr/share/php/Illuminate/Queue").exists(), "Laravel is missing: `scripts/nightly redis-clients` installs it on Debian"
    program = ["php", JOBS / "laravel_app.php"]
    subprocess.run([*program, str(DUE_JOBS)], env=environment(sites.ports[1]), timeout=SECONDS, check=True)
    with ExitStack() as stack:
        done = stack.enter_context((folder / "done").open("a"))
        workers = [stack.enter_context(servers.process(program, env=environment(port), stdout=done)) for port in sites.ports * 2]
        assert [worker.wait(SECONDS) for worker in workers] == [0] * len(workers)
    numbers = sorted(map(int, (folder / "done").read_text().split()))
    assert numbers == list(range(DUE_JOBS)), f"{len(set(numbers))} jobs ran, {len(numbers)} times in all"
    with Connection(sites.ports[1]) as client:
        assert client("DBSIZE") == 0
    return f"each of {DUE_JOBS} due jobs ran once"


def celery(sites, folder):
    variables = environment(sites.ports[1], PYTHONPATH=f"{install('requirements.txt')}:{JOBS}", PYTHONDONTWRITEBYTECODE="1")

    def python(*arguments):
        return subprocess.check_output([sys.executable, "-m", *arguments], cwd=folder, env=variables, timeout=SECONDS, text=True)

    with Connection(sites.ports[0]) as home:
        # Copying a real message is much faster than sending each one.
        python("celery_app", "first")
        message = home("RPOP", "celery")
        for _ in range(PURGED_JOBS // 500):
            home("LPUSH", "celery", *[message] * 500)
        output = python("celery", "-A", "celery_app", "purge", "--force")
        assert f"Purged {PURGED_JOBS} messages" in output, output
        assert home("LLEN", "celery") == 0
        python("celery_app", "next")
        assert home("LLEN", "celery") == 1
    return f"{PURGED_JOBS} jobs of {len(message)} bytes were purged, and the queue took another"


def run(options):
    for scenario in laravel, celery:
        if options.match in scenario.__name__:
            with servers.two_sites(options.binary, tree_settings='home = "a"\n') as sites, servers.scratch() as folder:
                result = scenario(sites, Path(folder))
                assert_replicated(sites)
            print(f"{scenario.__name__}: {result}, as expected")
    return True
