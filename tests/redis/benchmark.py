"""Runs all default tests of redis-benchmark, with and without pipelines. scripts/compare measures the speed."""

import csv
import re
import subprocess

import servers
from resp import HOST, Connection
from scenarios import equal

REQUESTS = 160
TESTS = ["PING_INLINE", "PING_MBULK", "SET", "GET", "INCR", "LPUSH", "RPUSH", "LPOP", "RPOP", "SADD", "HSET", "SPOP", "ZADD",
         "ZPOPMIN", "LPUSH", "LRANGE_100", "LRANGE_300", "LRANGE_500", "LRANGE_600", "MSET"]


def run(options):
    with servers.site(options.binary) as port, Connection(port) as server:
        for extra in ["-c", 50], ["-c", 5, "-P", 16, "-r", 1000]:
            command = ["redis-benchmark", "-h", HOST, "-p", port, "-n", REQUESTS, "--csv", *extra]
            result = subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=180, check=False)
            output = result.stdout + result.stderr
            assert result.returncode == 0 and not re.search("error|warning", output, re.IGNORECASE), output
            equal([row[0].split()[0] for row in csv.reader(result.stdout.splitlines()[1:])], TESTS)
            if "-r" not in extra:
                equal((server("GET", "counter:__rand_int__"), server("LLEN", "mylist")), (b"%d" % REQUESTS, REQUESTS))
    print(f"{len(TESTS)} tests, with and without pipelines")
    return True
