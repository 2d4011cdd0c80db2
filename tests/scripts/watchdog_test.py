"""Tests scripts/watchdog with shell commands in the place of test binaries."""

import subprocess
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

WATCHDOG = Path(__file__).resolve().parents[2] / "scripts/watchdog"


def watch(seconds, script):
    command = [WATCHDOG, str(seconds), "bash", "-c", script]
    return subprocess.run(command, capture_output=True, text=True, timeout=240, check=False)


def is_running(pid):
    state = subprocess.run(["ps", "-o", "stat=", "-p", pid], capture_output=True, text=True, check=False)
    return state.stdout.strip()[:1] not in ("", "Z")


class WatchdogTest(unittest.TestCase):
    def test_the_status_and_all_output_but_passed_tests_get_through(self):
        result = watch(60, "echo 'test a ... ok'; echo 'test b ... FAILED' >&2; exit 101")
        self.assertEqual((result.returncode, result.stdout), (101, "test b ... FAILED\n"))

    def test_a_command_that_ends_at_once_has_its_output_printed_once(self):
        # The end then races with the start of the watcher, which loses most often on a busy machine.
        with ThreadPoolExecutor(8) as pool:
            results = pool.map(lambda _: watch(60, "echo once"), range(200))
        self.assertEqual({(result.stdout, result.stderr) for result in results}, {("once\n", "")})

    def test_a_command_that_keeps_printing_may_outlast_the_limit(self):
        result = watch(3, "for _ in {1..25}; do echo .; sleep 0.2; done")
        self.assertEqual(result.returncode, 0, result.stdout)

    def test_a_hang_names_the_unfinished_test_and_ends_its_processes(self):
        result = watch(
            1,
            """
            echo 'test slow has been running for over 60 seconds'
            echo 'test stuck has been running for over 60 seconds'
            echo 'test slow ... ok'
            sleep 600 &
            echo "server $!"
            wait
            """,
        )
        lines = result.stdout.splitlines()
        self.assertEqual(result.returncode, 124)
        self.assertEqual([line for line in lines if "unfinished" in line], ["watchdog: unfinished: stuck"])
        server = next(line.split()[1] for line in lines if line.startswith("server "))
        self.assertRegex(result.stdout, rf"(?m)^ *{server} .* sleep 600$")
        self.assertFalse(is_running(server))

    def test_a_limit_that_is_no_number_is_refused(self):
        result = watch("5m", "true")
        self.assertEqual(result.returncode, 2)
        self.assertIn("usage", result.stderr)


if __name__ == "__main__":
    unittest.main()
