"""Compares what has arrived in a topic or a tree with the acknowledged writes."""

from collections import Counter, defaultdict
from collections.abc import Iterable
from itertools import pairwise

# A key and a value. No two writes have the same value.
Write = tuple[str, str]


def by_key(writes: Iterable[Write]) -> dict[str, list[str]]:
    values: dict[str, list[str]] = defaultdict(list)
    for key, value in writes:
        values[key].append(value)
    return values


def violations(written: Iterable[Write], arrived: Iterable[Write], *, may_repeat: bool) -> list[str]:
    """Returns one line for each key and broken rule. Its first word is `missing`, `unknown`, `repeated` or `reordered`.

    With `may_repeat`, only the first copies have to be in order, and each key has to end at its newest value.
    """
    expected, actual = by_key(written), by_key(arrived)
    found = []
    for key in sorted(expected.keys() | actual.keys()):
        wanted, got = expected[key], actual[key]
        rank, copies = {value: at for at, value in enumerate(wanted)}, Counter(got)
        first_copies = [value for value in copies if value in rank]
        early = [a for a, b in pairwise(first_copies) if rank[a] > rank[b]]
        ends_old = may_repeat and first_copies and got[-1] in rank and got[-1] != first_copies[-1]
        rules = {
            "missing": [value for value in wanted if value not in copies],
            "unknown": [value for value in copies if value not in rank],
            "repeated": [] if may_repeat else [value for value, count in copies.items() if count > 1],
            "reordered": early or (got[-1:] if ends_old else []),
        }
        found += [f"{rule} in {key}: {' '.join(values[:5])}" for rule, values in rules.items() if values]
    return found
