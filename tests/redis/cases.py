r"""Runs the written cases in cases/GROUP.txt, in RESP2 and RESP3. They contain no replies, because Redis provides those.

    # Title              starts a case, on empty servers; with "password" in the title, the servers require one
    SET k "a\x00b"       a command, quoted as for redis-cli; {1..200} stands for these numbers, and x*300 for 300 of x
    GET k ;; GET l       a pipeline
    2> GET k             a command of client 2; the default is client 1
    2& BLPOP k 0         sends a command that blocks
    2<                   reads its reply
    2!                   closes the client's connection
    raw "PING\r\n"       sends these bytes, and reads one reply
    repeat 500 INCR k    a pipeline of 500 such commands
    sleep 0.3

The contents of the servers are compared at the end of each case.
"""

import re
import time
from pathlib import Path

import differences
import manual
import pubsub
import servers
from generator import TEMPLATES
from pair import Pair

FOLDER = Path(__file__).parent / "cases"
# Cases that depend on time allow for steps of this length. A mismatch after a slower step proves nothing.
SLOW_STEP_SECONDS = 0.1


def words(line):
    found = []
    for quoted, bare in re.findall(r'"((?:[^"\\]|\\.)*)"|(\S+)', line):
        if span := re.fullmatch(r"\{(\d+)\.\.(\d+)\}", bare):
            found += [b"%d" % number for number in range(int(span[1]), int(span[2]) + 1)]
        elif repeated := re.fullmatch(r"(\w)\*(\d+)", bare):
            found.append(repeated[1].encode() * int(repeated[2]))
        else:
            found.append(bare.encode() or quoted.encode().decode("unicode_escape").encode("latin-1"))
    return found


def load(groups):
    for group in groups:
        for case in re.split(r"^# ", (FOLDER / f"{group}.txt").read_text(), flags=re.MULTILINE)[1:]:
            title, *lines = filter(None, case.replace("$PASSWORD", differences.PASSWORD).splitlines())
            yield f"{group}: {title}", lines


def run_line(pair, line):
    number, action, rest = re.fullmatch(r"(?:(\d)([>&<!]) ?)?(.*)", line).groups()
    client, commands = int(number or 1) - 1, [words(part) for part in rest.split(" ;; ")]
    if action == "<":
        return pair.judge(client, pair.receive(client))
    if action in ("&", "!"):
        if action == "&":
            pair.send(client, commands)
        else:
            for connection in pair.clients.pop(client).connections:
                connection.close()
        # Gives the servers time to notice. The PING measures whether they were busy.
        time.sleep(0.04)
        return pair.run(9, [[b"PING"]])
    if commands[0][0] == b"repeat":
        commands = [commands[0][2:]] * int(commands[0][1])
    if commands[0][0] == b"sleep":
        return time.sleep(float(commands[0][1]))
    return pair.run(client, commands, commands[0][1] if commands[0][0] == b"raw" else None)


def run_case(pair, protocol, lines):
    """Returns the mismatches with their lines. A case continues after one if both servers still have the same contents."""
    pair.reset(protocol)
    found = []
    for line in lines:
        if mismatch := run_line(pair, line):
            if not mismatch.allowed:
                found.append((line, mismatch))
            if mismatch.actual.is_missing or pair.compare_contents(mismatch.command):
                return found
    mismatch = pair.compare_contents([b"end"])
    return [*found, ("the end", mismatch)] if mismatch else found


def require_coverage():
    """Every command and option in the manual has to appear in a template or a case."""
    lines = [template for templates in TEMPLATES.values() for template in templates]
    lines += [line for _, case in load(TEMPLATES) for line in case]
    lines += pubsub.TEMPLATES
    used = [set(re.findall(r"\w+", line)) for line in lines]
    wanted = [{name, option} for name, options in manual.commands().items() for option in [name, *options]]
    # Redis 7.0 lacks CLIENT SETINFO. The libraries send it.
    missing = [names for names in wanted if "SETINFO" not in names and not any(names <= line for line in used)]
    assert not missing, f"docs/reference/redis.md lists commands or options that no test sends: {missing}"


def check(pair, cases, report=print):
    """Returns the titles of the cases that failed."""
    failed, seen = [], set()
    for title, lines in cases:
        is_timed = any(re.match(r"sleep|\d&", line) for line in lines)
        # HELLO 3 would need the password.
        for protocol in (2,) if pair.password else (2, 3):
            for _ in range(4):
                found = run_case(pair, protocol, lines)
                if not (found and is_timed and SLOW_STEP_SECONDS < pair.slowest < 5):
                    break
            if found and title not in failed:
                failed.append(title)
            for line, mismatch in found:
                identity = mismatch.kind if mismatch.actual.is_error and not mismatch.expected.is_error else (title, line)
                if identity not in seen:
                    seen.add(identity)
                    report(f"MISMATCH in {title} (RESP{protocol}), at {line[:100]}\n  {mismatch}\n")
    return failed


def run(options):
    differences.require_documented()
    require_coverage()
    cases, failed = [case for case in load(options.group) if options.match in case[0]], []
    for password in None, differences.PASSWORD:
        if selected := [case for case in cases if ("password" in case[0]) == bool(password)]:
            with (servers.redis(password=password) as redis, servers.site(options.binary, password=password) as tested,
                  Pair(redis, tested, password) as pair):
                failed += check(pair, selected)
    print(f"{len(cases)} cases, {len(failed)} failed", *failed, sep="\n    ")
    return not failed
