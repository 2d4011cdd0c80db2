"""Tests scripts/nightly in a temporary repository, with stand-ins for its steps."""

import csv
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

SCRIPTS = Path(__file__).resolve().parents[2] / "scripts"
# The name of a stand-in says what it does. The time limits are in the file `steps`.
STAND_INS = """#!/usr/bin/env bash
cd "$(dirname "$0")/.."
case $1 in
list) exec cat steps ;;
last-release) exec cat release ;;
esac
echo "$1 $2" >>calls
case "$1 $2" in
"build unbuildable" | "run failing") exit 1 ;;
"build slow-build") sleep 4 ;;
"build endless-build") sleep 600 ;;
"run hanging") sleep 600 & wait ;;
"run interrupting") kill "$PPID"; sleep 600 ;;
"run editing") echo changed >>source ;;
"run fragile") [ ! -e broken ] ;;
esac
"""


class RunnerTest(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.root = Path(folder.name)
        self.record_file = self.root / "target/nightly/record.tsv"
        self.environment = {"PATH": os.environ["PATH"], "HOME": folder.name}
        (self.root / "scripts").mkdir()
        shutil.copy(SCRIPTS / "nightly", self.root / "scripts")
        (self.root / "scripts/nightly-steps").write_text(STAND_INS)
        (self.root / "scripts/nightly-steps").chmod(0o755)
        (self.root / "source").touch()
        self.git("init", "--quiet")
        self.git("add", "source")
        self.head = self.commit()

    def git(self, *arguments):
        command = ["git", "-c", "user.name=Test", "-c", "user.email=test@example.org", *arguments]
        return subprocess.check_output(command, cwd=self.root, env=self.environment, text=True)

    def commit(self):
        self.git("commit", "--quiet", "--allow-empty", "--message", "Change")
        return self.git("rev-parse", "HEAD").strip()

    def define(self, *steps):
        """Each step is a name, optionally followed by its limit in minutes."""
        rows = [step.split() for step in steps]
        rows = [row + ["5", "a stand-in"][len(row) - 1 :] for row in rows]
        (self.root / "steps").write_text("".join(" ".join(row) + "\n" for row in rows))

    def passed_before(self, **steps):
        """Writes a record from the year and the seconds of each step's last pass."""
        lines = ["step\tcommit\tdate\tseconds\ttried\tfailed\n"]
        for name, (year, seconds) in steps.items():
            date = f"{year}-01-01T00:00:00Z"
            lines.append(f"{name.replace('_', '-')}\told\t{date}\t{seconds}\t{date}\t\n")
        self.record_file.parent.mkdir(parents=True)
        self.record_file.write_text("".join(lines))

    def record(self):
        rows = csv.DictReader(self.record_file.read_text().splitlines(), delimiter="\t")
        return {row["step"]: row for row in rows}

    def nightly(self, *arguments, status=0):
        """Runs the script, and returns its output. A surviving process would hold the pipe open."""
        (self.root / "calls").write_text("")
        command = [sys.executable, self.root / "scripts/nightly", *arguments]
        result = subprocess.run(
            command, env=self.environment, capture_output=True, text=True, timeout=120, check=False
        )
        self.assertEqual(result.returncode, status, result.stdout + result.stderr)
        return result.stdout

    def called(self, action):
        calls = [line.split() for line in (self.root / "calls").read_text().splitlines()]
        return [step for called, step in calls if called == action]

    def due(self, status):
        return [line.split()[0] for line in self.nightly("--due", status=status).splitlines()]

    def test_the_run_continues_after_each_kind_of_failure(self):
        self.define("failing", "unbuildable", "hanging 0.01", "good")
        output = self.nightly(status=1)
        self.assertEqual(self.called("build"), ["failing", "unbuildable", "hanging", "good"])
        self.assertNotIn("unbuildable", self.called("run"))
        self.assertRegex(output, r"hanging +\d+ s  FAILED at its time limit")
        self.assertIn("in failing unbuildable hanging; 1 passed", output.splitlines()[-1])

    def test_the_limit_does_not_count_the_build(self):
        self.define("slow-build 0.06")
        self.nightly()

    def test_only_named_steps_run_and_a_wrong_name_runs_none(self):
        self.define("good", "other", "extra")
        self.nightly("extra", "good")
        self.assertEqual(self.called("run"), ["extra", "good"])
        self.nightly("good", "misspelled", status=2)
        self.assertEqual(self.called("build"), [])

    def test_a_signal_stops_the_step_and_the_run(self):
        self.define("interrupting", "good")
        self.nightly(status=130)
        self.assertEqual(self.called("run"), ["interrupting"])
        self.assertEqual(self.record()["interrupting"]["commit"], "")

    def test_a_failure_keeps_the_last_pass(self):
        self.define("fragile")
        self.nightly()
        passed = self.record()["fragile"]
        self.assertEqual(passed["commit"], self.head)
        self.assertRegex(f"{passed['date']} {passed['seconds']}", r"^\d{4}-\d\d-\d\dT\S+ \d+$")
        (self.root / "broken").touch()
        later = self.commit()
        self.nightly(status=1)
        failed = self.record()["fragile"]
        self.assertEqual(failed, passed | {"tried": failed["tried"], "failed": later})

    def test_no_pass_is_recorded_for_a_changed_tree_or_another_binary(self):
        self.define("editing", "good")
        self.nightly()
        self.assertEqual([row["commit"] for row in self.record().values()], [""])
        self.git("add", "source")
        self.commit()
        self.environment["TIDEWIRE_BINARY"] = "other"
        self.nightly("good")
        self.assertNotIn("good", self.record())

    def test_oldest_runs_the_steps_that_fit_in_the_order_of_their_wait(self):
        self.define("recent", "old 60", "long 60", "new", "new-and-long 60")
        self.passed_before(recent=(1992, 1), old=(1991, 1), long=(1990, 3000))
        self.nightly("--oldest", "10")
        self.assertEqual(self.called("build"), ["new", "old", "recent"])

    def test_a_step_that_always_fails_goes_to_the_end_of_the_queue(self):
        self.define("failing", "good")
        self.passed_before(good=(1990, 1))
        self.nightly("failing", status=1)
        self.nightly("--oldest", "10", status=1)
        self.assertEqual(self.called("run"), ["good", "failing"])

    def test_a_postponed_step_keeps_its_place_unless_it_had_all_the_time(self):
        self.define("good", "endless-build")
        self.passed_before(good=(1990, 0), endless_build=(1991, 0))
        before = self.record()["endless-build"]
        self.assertIn("endless-build postponed", self.nightly("--oldest", "0.07"))
        self.assertEqual(self.record()["endless-build"], before)
        self.nightly("--oldest", "0.03", status=1)
        self.assertEqual(self.called("build"), ["endless-build"])
        after = self.record()["endless-build"]
        self.assertNotEqual(after["tried"], before["tried"])
        self.assertEqual(after["failed"], "")

    def test_a_release_needs_new_passes_and_no_open_failure(self):
        self.define("good", "other", "fragile")
        (self.root / "release").write_text(self.head)
        self.nightly("good")
        self.commit()
        self.assertEqual(self.due(status=1), ["good", "other", "fragile"])
        self.nightly("fragile")
        (self.root / "broken").touch()
        self.nightly("good", "other", "fragile", status=1)
        self.commit()
        self.assertEqual(self.due(status=1), ["fragile"])
        (self.root / "broken").unlink()
        self.nightly("fragile")
        self.assertEqual(self.due(status=0), [])


class StepsTest(unittest.TestCase):
    def test_the_committed_record_names_only_existing_steps(self):
        listed = subprocess.check_output([SCRIPTS / "nightly-steps", "list"], text=True)
        recorded = (SCRIPTS.parent / "tests/nightly-record.tsv").read_text().splitlines()[1:]
        steps = {line.split()[0] for line in listed.splitlines()}
        self.assertEqual({line.split()[0] for line in recorded} - steps, set())


if __name__ == "__main__":
    unittest.main()
