"""Reads the tables of docs/reference/redis.md, against which the tests check themselves."""

import re

from servers import ROOT


def rows(heading):
    """Returns the cells of each row of the first table under a heading."""
    page = (ROOT / "docs/reference/redis.md").read_text()
    section = re.split(rf"^#+ {heading}\n", page, flags=re.MULTILINE)[1]
    table = re.search(r"(^\|.*\n)+", section, flags=re.MULTILINE)[0]
    return [[cell.strip() for cell in line.strip("|").split("|")] for line in table.splitlines()[2:]]


def commands():
    """Returns each command with the options or subcommands that follow it in parentheses."""
    found = {}
    for _, cell in rows("Commands"):
        for name, options in re.findall(r"`([A-Z]+)`(?: \(([^)]*)\))?", cell):
            found[name] = re.findall(r"`([A-Z]+)`", options)
    return found


def require_same(heading, tested):
    documented = {row[0].strip("`") if row[0].count("`") == 2 and " " not in row[0] else row[0] for row in rows(heading)}
    assert documented == set(tested), (f'"{heading}" in docs/reference/redis.md does not match the tests. Only documented: '
                                       f"{sorted(documented - set(tested))}. Only tested: {sorted(set(tested) - documented)}")
