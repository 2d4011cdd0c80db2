"""Sends the same commands to Redis and to the server under test, and compares their replies and contents."""

import math
import re
import time
from dataclasses import dataclass, field

import differences
from generator import generates_id
from resp import OK, QUEUED, Connection, Reply, encode, quote, show
from servers import DATABASES

# This only ends a hang. Copying a long list takes over 10 s in a test build on a busy machine.
REPLY_SECONDS = 60
# The position of the cursor in each command.
SCANS = {b"SCAN": 1, b"HSCAN": 2, b"SSCAN": 2, b"ZSCAN": 2}
# The commands whose order is unspecified, and the number of values in each item.
UNORDERED = {b"KEYS": 1, b"SMEMBERS": 1, b"HKEYS": 1, b"HVALS": 1, b"SPOP": 1, b"SRANDMEMBER": 1, b"HGETALL": 2, b"CONFIG": 2,
             b"SUNION": 1, b"SINTER": 1, b"SDIFF": 1}
# The random picks that can include a value or a score, and the commands that read all of their candidates.
PAIRED_PICKS = {b"HRANDFIELD": b"HGETALL", b"ZRANDMEMBER": b"ZRANGE"}
READERS = {b"string": ["GET"], b"hash": ["HGETALL"], b"set": ["SMEMBERS"], b"list": ["LRANGE", 0, -1],
           b"zset": ["ZRANGE", 0, -1, "WITHSCORES"], b"stream": ["XINFO STREAM", "FULL", "COUNT", 0]}


@dataclass
class Mismatch:
    command: list
    expected: Reply
    actual: Reply
    # What was compared, if it was not the reply to the command.
    subject: str = ""
    # A documented difference, after which the servers may hold different data.
    allowed: bool = False

    @property
    def kind(self):
        """What this mismatch has in common with others that probably have the same cause."""
        name = self.command[0].upper()
        if name in (b"CLIENT", b"COMMAND", b"CONFIG", b"SCRIPT"):
            name = b" ".join(self.command[:2]).upper()
        expected, actual = self.expected, self.actual
        if self.subject:
            return name, self.subject.split()[0]
        if actual.is_missing or (actual.is_error and (not expected.is_error or b"unknown command" in actual.value)):
            return name, outline(actual)
        while expected.kind == actual.kind and expected.is_aggregate and actual.is_aggregate:
            differing = [(left, right) for left, right in zip(expected.value, actual.value) if left != right]
            if not differing or len(expected.value) != len(actual.value):
                break
            expected, actual = differing[0]
        return name, outline(expected), outline(actual)

    def __str__(self):
        return f"{self.subject or show(self.command)}\n    Redis:    {self.expected}\n    Tidewire: {self.actual}"


def outline(reply):
    if reply.is_error:
        return re.sub(rb"with args.*|'[^']*'|\b[0-9a-f]{40}\b|\d+", b"", reply.value).lower()
    return reply.kind, reply.value is None


def items(reply, width):
    return [reply.value[at:at + width] for at in range(0, len(reply.value), width)]


def unordered(reply, width):
    if not reply.is_aggregate:
        return reply
    return Reply(reply.kind, tuple(value for item in sorted(items(reply, width), key=repr) for value in item))


def is_page(reply):
    return (reply.kind == "*" and len(reply.value or ()) == 2 and reply.value[0].kind == "$"
            and (reply.value[0].value or b"").isdigit() and reply.value[1].kind == "*" and reply.value[1].is_aggregate)


def finish_scan(connection, command, reply):
    """Follows the cursor, and returns all items as a single last page."""
    at, found = SCANS[command[0].upper()], []
    for _ in range(20000):
        if not is_page(reply):
            return reply
        cursor, page = reply.value
        found += page.value
        if cursor.value == b"0":
            return Reply("*", (cursor, Reply("*", tuple(found))))
        reply = connection.call(*command[:at], cursor.value, *command[at + 1:])
    return Reply("endless scan", None)


def same_page(name, expected, actual):
    """A scan may repeat items. Inside a transaction it cannot be finished, so a partial page has to be a subset."""
    width = 2 if name in (b"HSCAN", b"ZSCAN") else 1
    left, right = (set(items(page.value[1], width)) for page in (expected, actual))
    left_done, right_done = (page.value[0].value == b"0" for page in (expected, actual))
    return (not left_done or right <= left) and (not right_done or left <= right)


def with_unsigned_zeros(page: Reply) -> Reply:
    """Applies the difference `negative-zero` to a page of ZSCAN, whose members may come in any order."""
    cursor, found = page.value
    unsigned = (Reply("$", b"0") if at % 2 and item == Reply("$", b"-0") else item for at, item in enumerate(found.value))
    return Reply("*", (cursor, Reply("*", tuple(unsigned))))


def chosen(reply):
    return list(reply.value) if reply.is_aggregate else [reply]


def is_valid_choice(command, members, expected, actual):
    """Whether SPOP or SRANDMEMBER returned as many members as Redis did, and repeated none without a negative count."""
    picks = chosen(actual)
    may_repeat = len(command) > 2 and command[2].startswith(b"-")
    return (expected.kind == actual.kind and len(picks) == len(chosen(expected)) and set(picks) <= set(members)
            and (may_repeat or len(set(picks)) == len(picks)))


def leaves(reply):
    if reply.is_aggregate:
        return [leaf for item in reply.value for leaf in leaves(item)]
    return [b"0" if reply.value == b"-0" else reply.value]


def shape(reply):
    return reply.kind, [shape(item) for item in reply.value] if reply.is_aggregate else reply.value is None


def is_valid_paired_choice(command, candidates, expected, actual):
    """Like is_valid_choice, for HRANDFIELD and ZRANDMEMBER. `candidates` is a reply with all names and their values."""
    known, picks = leaves(candidates), leaves(actual)
    values, width = dict(zip(known[::2], known[1::2])), 2 if len(command) > 3 else 1
    names, may_repeat = picks[::width], len(command) > 2 and command[2].startswith(b"-")
    return (shape(expected) == shape(actual) and set(names) <= set(values) and (may_repeat or len(set(names)) == len(names))
            and (width == 1 or picks[1::2] == [values[name] for name in names]))


def read_contents(connection, database):
    """Returns the type, the value and the remaining time of each key."""
    selected, keys = connection.pipeline([["SELECT", database], ["KEYS", "*"]])
    assert selected == OK and keys.is_aggregate, f"cannot list the keys: SELECT {selected}, KEYS {keys}"
    keys = sorted(keys.plain())
    types = connection.pipeline([["TYPE", key] for key in keys])
    contents = []
    for start in range(0, len(keys), 100):
        batch, commands = list(zip(keys[start:start + 100], types[start:start + 100])), []
        for key, kind in batch:
            name, *arguments = READERS.get(kind.value, ["EXISTS"])
            commands += [[*name.split(), key, *arguments], ["PTTL", key]]
        replies = connection.pipeline(commands)
        for (key, kind), value, remaining in zip(batch, replies[::2], replies[1::2]):
            if kind.value == b"stream":
                value = differences.without_radix_tree(value)
            width = {b"hash": 2, b"set": 1}.get(kind.value)
            contents.append((key, kind, unordered(value, width) if width else value, remaining))
    return contents


@dataclass
class Client:
    """One connection to each server, with the commands of its open transaction and those that await a reply."""

    connections: list
    queued: list = field(default_factory=list)
    pending: list = field(default_factory=list)


class Pair:
    def __init__(self, redis_port, tested_port, password=None):
        self.ports, self.password = (redis_port, tested_port), password
        self.clients, self.inspectors = {}, []
        self.protocol, self.slowest, self.compared = 2, 0.0, 0

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for connection in self.inspectors + [end for client in self.clients.values() for end in client.connections]:
            connection.close()

    def connect(self):
        return [Connection(port, REPLY_SECONDS) for port in self.ports]

    def reset(self, protocol):
        """Empties both servers, and replaces all connections."""
        self.__exit__()
        self.clients, self.inspectors, self.protocol, self.slowest = {}, self.connect(), protocol, 0.0
        for inspector in self.inspectors:
            if self.password:
                inspector("AUTH", self.password)
            for database in range(len(DATABASES)):
                left = inspector.pipeline([["SELECT", database], ["FLUSHDB"], ["KEYS", "*"]])[2].plain()
                # A fault in FLUSHDB is reported where a sequence uses it, and need not end the run.
                if left:
                    inspector("DEL", *left)
                    assert not inspector("KEYS", "*"), "neither FLUSHDB nor DEL empties the database"

    def client(self, number):
        if number not in self.clients:
            self.clients[number] = Client(self.connect())
            if self.protocol == 3:
                for connection in self.clients[number].connections:
                    connection("HELLO", 3)
        return self.clients[number]

    def send(self, number, commands, data=None):
        client = self.client(number)
        client.pending += commands
        for connection in client.connections:
            connection.send(b"".join(map(encode, commands)) if data is None else data)

    def receive(self, number):
        """Returns the outstanding commands of a client, each with the replies of both servers."""
        client = self.client(number)
        commands, client.pending = client.pending, []
        replies = [[connection.read() for _ in commands] for connection in client.connections]
        if commands[-1][0].upper() in SCANS:
            for connection, received in zip(client.connections, replies):
                received[-1] = finish_scan(connection, commands[-1], received[-1])
        return list(zip(commands, *replies))

    def run(self, number, commands, data=None):
        """Sends the commands as one pipeline, and returns the first mismatch."""
        began = time.monotonic()
        self.send(number, commands, data)
        results = self.receive(number)
        self.slowest = max(self.slowest, time.monotonic() - began)
        return self.judge(number, results)

    def judge(self, number, results):
        client, executed = self.client(number), []
        for command, expected, actual in results:
            name = command[0].upper()
            self.compared += 1
            if expected == QUEUED:
                client.queued.append(command)
                if actual != QUEUED:
                    executed.append((command, expected, actual))
            elif (name == b"EXEC" and expected.is_aggregate and actual.kind == "*"
                  and len(expected.value) == len(actual.value or ()) and actual.is_aggregate):
                executed += zip(client.queued, expected.value, actual.value)
            else:
                executed.append((command, expected, actual))
            if name == b"EXEC" or (name in (b"DISCARD", b"RESET") and not expected.is_error):
                client.queued = []
        return self.first_mismatch(executed)

    def first_mismatch(self, executed):
        # A random choice is checked against the SMEMBERS just before it, and the SMEMBERS after an SPOP against the rest.
        members = rest = previous = candidates = None
        for command, expected, actual in executed:
            name = command[0].upper()
            if name == b"SMEMBERS" and rest is not None:
                expected = Reply(expected.kind, rest)
            rest = None
            if name in (b"SPOP", b"SRANDMEMBER") and members and not expected.is_error:
                same = is_valid_choice(command, members, expected, actual)
                if name == b"SPOP":
                    rest = tuple(member for member in members if member not in chosen(actual))
            elif name in PAIRED_PICKS and previous == PAIRED_PICKS[name] and candidates and not expected.is_error:
                same = is_valid_paired_choice(command, candidates, expected, actual)
            else:
                same = self.same(command, expected, actual)
            previous, candidates = name, expected if expected.is_aggregate and expected.value else None
            members = expected.value if name == b"SMEMBERS" and expected.is_aggregate else None
            if not same:
                difference = differences.explaining(command, expected, actual)
                if not difference or difference.changes_data:
                    return Mismatch(command, expected, actual, allowed=bool(difference))
        return None

    def same(self, command, expected, actual):
        name = command[0].upper()
        if expected == actual:
            return expected.kind != "no reply"
        if expected.kind != actual.kind:
            return False
        if name in UNORDERED:
            return unordered(expected, UNORDERED[name]) == unordered(actual, UNORDERED[name])
        if name in SCANS and is_page(expected) and is_page(actual):
            return same_page(name, expected, actual) or (name == b"ZSCAN" and same_page(name, with_unsigned_zeros(expected), actual))
        if name in (b"TTL", b"PTTL"):
            return self.same_remaining(expected, actual, 1000 if name == b"TTL" else 1)
        if generates_id(command):
            left, right = (re.fullmatch(rb"(\d+)-0", reply.value or b"") for reply in (expected, actual))
            return bool(left and right) and abs(int(left[1]) - int(right[1])) <= self.tolerance_ms()
        if name == b"TIME" and expected.is_aggregate and len(actual.value or ()) == 2:
            if not all(part.kind == "$" and (part.value or b"").isdigit() for part in actual.value):
                return False
            (left, _), (right, micros) = (map(int, reply.plain()) for reply in (expected, actual))
            return micros < 10**6 and abs(left - right) <= math.ceil(self.tolerance_ms() / 1000)
        return False

    def tolerance_ms(self):
        """The servers set a deadline within one step of each other, and read it within another."""
        return 2000 * self.slowest + 20

    def same_remaining(self, expected, actual, unit_ms):
        if expected.kind != ":" or actual.kind != ":":
            return False
        left, right = expected.plain(), actual.plain()
        return left == right or (min(left, right) >= 0 and abs(left - right) <= math.ceil(self.tolerance_ms() / unit_ms))

    def compare_contents(self, last_command):
        for database in range(len(DATABASES)):
            began = time.monotonic()
            expected, actual = (read_contents(inspector, database) for inspector in self.inspectors)
            self.slowest = max(self.slowest, time.monotonic() - began)
            keys = [Reply("*", tuple(Reply("$", row[0]) for row in rows)) for rows in (expected, actual)]
            if keys[0] != keys[1]:
                return Mismatch(last_command, *keys, f"keys of database {database}")
            for (key, *left), (_, *right) in zip(expected, actual):
                if left[0].value == b"zset" and differences.explains_negative_zero([b"ZRANGE"], left[1], right[1]):
                    left[1] = right[1]
                for subject, one, other in zip(("type", "value", "PTTL"), left, right):
                    if one != other and not (subject == "PTTL" and self.same_remaining(one, other, 1)):
                        return Mismatch(last_command, one, other, f"{subject} of {quote(key)} in database {database}")
        return None
