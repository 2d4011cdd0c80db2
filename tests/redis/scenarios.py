"""Runs scenarios on two sites. They share one cut, because each reconnection takes time.

A scenario is a generator. It prepares its data, yields for the link to be cut, writes on both sites, yields for the link to
be healed, and checks the outcome. It may end early, and it may yield a third time to wait for its last writes to replicate.
"""

import traceback

from resp import Connection


def equal(actual, expected):
    assert actual == expected, f"expected {expected!r}, got {actual!r}"


def link_is_cut(sites):
    """Without this check, every scenario might pass merely because the sites were never apart."""
    with Connection(sites.ports[0]) as a, Connection(sites.ports[1]) as b:
        yield
        a("SET", "written at a", 1)
        b("SET", "written at b", 1)
        yield
        equal([site("EXISTS", "written at a", "written at b") for site in (a, b)], [2, 2])


def play(sites, scenarios, report=print):
    """Takes generators by name, and returns the names of those that failed."""
    running, failed = {"the link": link_is_cut(sites), **scenarios}, []

    def heal():
        if sites.are_separate:
            with Connection(sites.ports[0]) as a, Connection(sites.ports[1]) as b:
                assert not a("EXISTS", "written at b") and not b("EXISTS", "written at a"), "a write crossed the cut link"
        sites.heal()

    try:
        for phase, after in (("before the cut", sites.cut), ("during the cut", heal), ("after healing", sites.settle),
                             ("at the end", None)):
            for name, scenario in list(running.items()):
                try:
                    next(scenario)
                except StopIteration:
                    del running[name]
                except Exception:  # noqa: BLE001 - a library can raise anything, and the other scenarios continue
                    report(f"FAILED {phase}: {name}\n{traceback.format_exc(limit=-4)}")
                    failed.append(name)
                    del running[name]
            if after:
                after()
        assert not running, f"these scenarios yield too often: {list(running)}"
    finally:
        for scenario in running.values():
            scenario.close()
    return failed
