"""Measures the time from an append to its webhook, and the processor time of idle subscriptions.

Run it with `scripts/compare webhooks`. It keeps its files in the current directory, and needs openssl.
It takes about twelve minutes, most of them idle, or three with `--short`."""

import argparse
import json
import os
import queue
import re
import signal
import statistics
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

# The server examines a consumer until it has been idle in two passes, which are 30 s apart.
SETTLING_SECONDS = 70
ARRIVALS: queue.Queue[float] = queue.Queue()


class Receiver(BaseHTTPRequestHandler):
    """Notes the time of each wake, and acknowledges it."""

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        ARRIVALS.put(time.monotonic())
        self.wfile.write(b'HTTP/1.1 200 OK\r\nContent-Length: 13\r\n\r\n{"done":true}')


def send(address: str, method: str, path: str, body: object) -> None:
    with closing(HTTPConnection(address, timeout=60)) as connection:
        connection.request(method, f"/v1/stream/{path}", json.dumps(body), {"Content-Type": "application/json"})
        response = connection.getresponse()
        if response.status >= 300:
            raise RuntimeError(f"{method} {path}: {response.read().decode()}")


def latency(address: str) -> str:
    """Returns the median and the 90th percentile, from before the append is sent."""
    times = []
    for _ in range(50):
        time.sleep(0.1)
        start = time.monotonic()
        send(address, "POST", "s0/events", {})
        times.append(1000 * (ARRIVALS.get(timeout=60) - start))
    return f"median {statistics.median(times):.1f} ms, p90 {statistics.quantiles(times, n=10)[-1]:.1f} ms"


def processor_seconds(process: int) -> float:
    fields = Path(f"/proc/{process}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def measure(process: int, address: str, origin: str, seconds: int) -> None:
    def subscribe(number: int) -> None:
        send(address, "PUT", f"s{number}/events", {})
        send(address, "PUT", f"__ds/subscriptions/c{number}", {"type": "webhook", "pattern": f"s{number}/*", "webhook": {"url": origin}})

    print("| what | figure | goal |\n| --- | --- | --- |")
    subscribe(0)
    print(f"| from an append to its webhook | {latency(address)} | 50 ms |")
    with ThreadPoolExecutor(16) as pool:
        list(pool.map(subscribe, range(1, 10_000)))
    time.sleep(SETTLING_SECONDS)
    before = processor_seconds(process)
    time.sleep(seconds)
    share = (processor_seconds(process) - before) / seconds
    print(f"| the same among 10,000 subscriptions | {latency(address)} | 50 ms |")
    print(f"| the server with 10,000 idle subscriptions, over {seconds} s | {share:.2%} of a core | 1% |")


def bound_address(log: Path) -> str:
    for _ in range(600):
        if found := re.search(r"listening.* http=([\d.:]+)", log.read_text()):
            return found[1]
        time.sleep(0.1)
    raise RuntimeError(f"the server does not start: {log.read_text()}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--short", action="store_true", help="idle for 30 s, which leaves out the pass over all consumers every ten minutes")
    args = parser.parse_args()
    receiver = ThreadingHTTPServer(("127.0.0.1", 0), Receiver)
    threading.Thread(target=receiver.serve_forever, daemon=True).start()
    origin, log = f"http://127.0.0.1:{receiver.server_port}", Path("server.log")
    subprocess.run(["openssl", "genpkey", "-algorithm", "ed25519", "-out", "webhook.pem"], check=True)
    Path("tidewire.toml").write_text(
        '[cluster]\nid = "bench"\ndata_dir = "data"\n[[trees]]\nname = "events"\n[listen]\nhttp = "127.0.0.1:0"\nreplication = "127.0.0.1:0"\n'
        f'[streams]\nwebhook_allow = ["{origin}"]\nwebhook_key_files = ["webhook.pem"]\n')
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with log.open("w") as errors, subprocess.Popen([args.binary, "serve", "-c", "tidewire.toml"], stderr=errors) as server:
        try:
            measure(server.pid, bound_address(log), origin, 30 if args.short else 600)
        finally:
            server.kill()


if __name__ == "__main__":
    main()
