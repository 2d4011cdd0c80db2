"""Tests scripts/speed with stand-ins for the binaries, which print a prepared figure in each run."""

import random
import runpy
import subprocess
import tempfile
import unittest
from pathlib import Path

SPEED = Path(__file__).resolve().parents[2] / "scripts/speed"
ROUNDS = 7
STAND_IN = """#!/bin/sh
[ "$2" != --help ] || exec echo --quick
read -r rate seconds <"$0.runs" || exit 1
sed -i 1d "$0.runs"
case $2 in
wal) echo "WRITERS  TREE"; echo "8  $rate puts/s  0.2 ms  0.4 ms  5000 puts/s" ;;
replicate) echo "backlog  200000  $rate  -  -" ;;
recover) echo "open a tree, each key written once  replay $seconds s  snapshot $seconds s  1.000" ;;
esac
"""
# The old binary runs twice in each round.
QUIET = [100, 101, 99, 100, 102, 98, 100, 99, 101, 100, 98, 102, 100, 101]
NOISY = [100, 62, 141, 88, 55, 120, 164, 97, 71, 133, 108, 59, 150, 83]


def scaled(factor: float, rates: list[int]) -> list[float]:
    """The runs of a new binary on the machine that gave the old one these rates."""
    return [factor * rate for rate in rates[3 : 3 + ROUNDS]]


def compare(old: list, new: list, bench: str = "wal", rounds: int = ROUNDS) -> tuple[int, list[str]]:
    """Returns the exit code, and the verdict on each figure."""
    with tempfile.TemporaryDirectory() as folder:
        for name, rates in ("old", old), ("new", new):
            Path(folder, name).write_text(STAND_IN)
            Path(folder, name).chmod(0o755)
            Path(folder, f"{name}.runs").write_text("".join(f"{rate:.0f} {100 / rate:.3f}\n" for rate in rates))
        command = [SPEED, "old", "new", str(rounds), bench]
        result = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=240, check=False)
        assert not list(Path(folder).glob("speed.*")), "the files of the benchmarks are left"
    assert "Traceback" not in result.stderr, result.stderr
    return result.returncode, [line.split("  ")[-1].strip() for line in result.stdout.splitlines()[1:]]


class SpeedTest(unittest.TestCase):
    def test_an_equal_or_faster_build_passes(self) -> None:
        self.assertEqual(compare(QUIET, scaled(1, QUIET)), (0, ["passes"]))
        self.assertEqual(compare(NOISY, scaled(4, NOISY)), (0, ["passes"]))

    def test_noise_is_reported_and_does_not_fail(self) -> None:
        self.assertEqual(compare(NOISY, scaled(1, NOISY)), (0, ["not measurable here"]))

    def test_a_low_median_within_the_noise_does_not_fail(self) -> None:
        self.assertEqual(compare(QUIET, [94, 91, 104, 93, 94, 99, 92]), (0, ["passes"]))

    def test_a_slower_build_fails_in_each_benchmark(self) -> None:
        for bench, figures in ("wal", 1), ("replicate", 1), ("recover", 2):
            self.assertEqual(compare(QUIET, scaled(0.9, QUIET), bench), (1, ["SLOWER"] * figures), bench)

    def test_a_much_slower_build_fails_despite_noise(self) -> None:
        self.assertEqual(compare(NOISY, scaled(0.4, NOISY)), (1, ["SLOWER"]))

    def test_a_disturbed_run_does_not_hide_a_slowdown(self) -> None:
        self.assertEqual(compare([40, *QUIET[1:]], scaled(0.8, QUIET)), (1, ["SLOWER"]))

    def test_a_drifting_machine_does_not_hide_a_slowdown(self) -> None:
        machine = NOISY[:ROUNDS]
        old = [rate for rate in machine for _ in range(2)]
        self.assertEqual(compare(old, [0.8 * rate for rate in machine]), (1, ["SLOWER"]))

    def test_a_time_that_is_rounded_to_zero_is_not_measurable(self) -> None:
        self.assertEqual(compare([1e9] * 14, [1e9] * 7, "recover"), (0, ["not measurable here"] * 2))

    def test_a_comparison_that_could_never_fail_is_an_error(self) -> None:
        self.assertEqual(compare(QUIET, []), (2, []), "the benchmark fails")
        self.assertEqual(compare(QUIET, QUIET, "silent"), (2, []), "it prints no figure")
        self.assertEqual(compare(QUIET, QUIET, rounds=4), (2, []), "there are too few rounds")

    def test_equal_builds_practically_never_fail(self) -> None:
        speed, seed = runpy.run_path(str(SPEED)), 1
        noise = random.Random(seed)
        for spread in 0.03, 0.1, 0.6:
            verdicts = []
            for _ in range(2000):
                runs = [[noise.lognormvariate(0, spread) for _ in range(3)] for _ in range(ROUNDS)]
                _, low, high = speed["estimate"]([speed["Round"](new, tuple(old)) for new, *old in runs])
                verdicts.append(speed["verdict"](low, high))
            self.assertLessEqual(verdicts.count("SLOWER"), 4, f"seed {seed}, spread {spread}")
