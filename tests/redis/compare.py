"""Runs random sequences against both servers, and reports each kind of mismatch once, with a short reproduction."""

import time

import differences
import servers
from generator import Generator
from pair import Pair
from resp import show

# The number of replays that shrinking may use for one mismatch, and the time for all of them.
SHRINK_REPLAYS = 60
SHRINK_SECONDS = 90


def play(pair, protocol, steps, check_each=False):
    """Runs steps on empty servers up to the first mismatch. Returns it, or None, and the number of steps that ran."""
    pair.reset(protocol)
    batch = []
    for done, step in enumerate(steps, 1):
        batch += step.commands
        is_last = done == len(steps)
        if step.pipelined and not is_last and steps[done].client == step.client:
            continue
        mismatch = pair.run(step.client, batch)
        if not mismatch and (check_each or is_last):
            mismatch = pair.compare_contents(batch[-1])
        if mismatch:
            return mismatch, done
        batch = []
    return None, len(steps)


def find_cause(pair, protocol, steps):
    """A wrong write may only show later, so this compares the contents after each step, without pipelines if possible."""
    for candidate in [step._replace(pipelined=False) for step in steps], steps:
        mismatch, done = play(pair, protocol, candidate, check_each=True)
        if mismatch and not mismatch.allowed:
            return mismatch, candidate[:done]
    return None


def shrink(pair, protocol, steps, mismatch):
    """Removes ever smaller runs of steps, as long as the same kind of mismatch remains."""
    replays, size = 0, len(steps) - 1
    while size > 0:
        start = 0
        while start < len(steps) - 1 and replays < SHRINK_REPLAYS:
            candidate = steps[:start] + steps[min(start + size, len(steps) - 1):]
            found, done = play(pair, protocol, candidate)
            replays += 1
            if found and not found.allowed and found.kind == mismatch.kind:
                steps, mismatch = candidate[:done], found
            else:
                start += size
        size = min(size, len(steps)) // 2
    return mismatch, steps


def describe(steps):
    """Returns the steps in the notation of the files in cases/."""
    text, joined = "", False
    for step, following in zip(steps, [*steps[1:], None]):
        text += " ;; " if joined else f"\n    {'2> ' if step.client else ''}"
        text += " ;; ".join(map(show, step.commands))
        joined = step.pipelined and following is not None and following.client == step.client
    return text


class Findings:
    def __init__(self, pair, report):
        self.pair, self.report = pair, report
        self.seen, self.reported, self.shrinking = set(), [], 0.0

    def add(self, seed, protocol, steps, mismatch):
        # Wrong contents say nothing about the command that caused them.
        if not mismatch.subject and mismatch.kind in self.seen:
            return
        cause = find_cause(self.pair, protocol, steps)
        mismatch, steps = cause or (mismatch, steps)
        is_new = mismatch.kind not in self.seen
        self.seen.add(mismatch.kind)
        if not is_new:
            return
        if cause and self.shrinking < SHRINK_SECONDS:
            began = time.monotonic()
            mismatch, steps = shrink(self.pair, protocol, steps, mismatch)
            self.shrinking += time.monotonic() - began
        self.reported.append(mismatch)
        note = "" if cause else ", not reproduced by a replay"
        self.report(f"MISMATCH {len(self.reported)} (seed {seed}, RESP{protocol}{note}){describe(steps)}\n  {mismatch}\n")


def explore(pair, seeds, groups, seconds=None, report=print):
    """Returns the distinct mismatches, and the number of sequences that ran."""
    findings, began, count = Findings(pair, report), time.monotonic(), 0
    for seed in seeds:
        if seconds and time.monotonic() - began > seconds:
            break
        protocol, steps = 2 + seed % 2, Generator(seed, groups).sequence()
        count += 1
        # After a mismatch, the rest of the sequence runs on empty servers.
        while steps:
            try:
                mismatch, done = play(pair, protocol, steps)
                if mismatch and not mismatch.allowed:
                    findings.add(seed, protocol, steps[:done], mismatch)
            except (AssertionError, OSError):
                report(f"The comparison cannot continue after seed {seed}, RESP{protocol}:{describe(steps)}")
                raise
            steps = steps[done:]
    return findings.reported, count


def run(options):
    differences.require_documented()
    print(f"--seed {options.seed} --count {options.count} --group {','.join(options.group)}")
    with servers.redis() as redis, servers.site(options.binary) as tested, Pair(redis, tested) as pair:
        mismatches, count = explore(pair, range(options.seed, options.seed + options.count), options.group, options.seconds)
    print(f"{count} sequences, {pair.compared} replies, {len(mismatches)} kinds of mismatch")
    return not mismatches
