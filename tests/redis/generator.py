"""Generates random command sequences from templates.

In a template, upper-case words are sent as they are, in any case, and lower-case words name a pool of arguments.
`(a|b)` is one of the alternatives, `[a|b]` is one or none, and `{a|b}` is one to three.
"""

import functools
import hashlib
import random
import re
from typing import NamedTuple

from resp import to_bytes

MAX, MIN = 2**63 - 1, -(2**63)
JUNK = b"bogus"
KEYS = [b"a", b"b", b"ab", b"a\x00\xff\r\n"]
BAD_NUMBERS = ["", " 1", "1 ", "+1", "01", "-0", "1e3", "1.0", "0x10", "one", "inf", "nan", MAX + 1, MIN - 1]
BAD_FLOATS = ["", " 1", "1 ", "1,5", "one", "nan", "1e", "--1"]
TOP = 2**64 - 1
BAD_IDS = ["", "-", "+", "$", ">", "(", "(-", "1-", "-1", "1--1", "1-2-3", "1-x", "1.5", "1 ", "*-1", TOP + 1, f"1-{TOP + 1}", "0" * 128]
ODD_IDS = [0, "0-0", "+2", " 2", "02-01", "2-+1", "2--0", TOP, f"3-{TOP}", f"{TOP}-{TOP}", *BAD_IDS]
IDS = [1, 2, 3, 9, 10, "0-1", "1-1", "2-0", "2-1", "3-1", "9-1", "10-2", 100]
# Names around the length from which they are stored under a digest, which depends on the key. Most differ only at the end.
LONG_MEMBERS = ["m" * 4082, "m" * 4083, "m" * 4084, *("m" * 5000 + end for end in "abc"), b"\x00\xff" * 3000]
BAD_TIMES = [0, -1, MIN, MAX, MAX + 1, "", "+1000", "01000", " 1000", "1e3", "1000.5", "inf"]

# Each pool has usual arguments, and unusual ones that are drawn less often.
POOLS = {
    "key": (KEYS, KEYS),
    "value": (["x", "y", "", 0, 1, 10, -5, "2.5"], [b"\x00\xff\r\n", "é", "v" * 300, MAX, MIN, MAX - 1, *BAD_NUMBERS]),
    "member": (["m", "n", "o", "mm", 1, 10], ["", b"\x00", b"m\x00", b"\xff\r\n", b"m\x1fn", "01", -1, "e" * 100]),
    "integer": ([0, 1, 2, -1, -3, 100], [MAX, MIN, MAX - 1, MIN + 1, 2**53 + 1, *BAD_NUMBERS]),
    "float": ([0, 1, -1, "0.5", "-2.25", 100], ["0.1", "1e3", "1E-2", "+1", "01", ".5", "5.", "-0", "inf", "-inf", MAX, *BAD_FLOATS]),
    "score": ([0, 1, 1, 2, 3, -1, "1.5"], ["0.1", "1e3", "1e300", "1e-7", "1e17", "+1", "01", "-0", "inf", "+inf", "-inf", "Infinity",
                                           "1e400", MAX, *BAD_FLOATS]),
    "low": (["-inf", "-inf", 0, 1, "(1", "(0", 2], ["+inf", "(-inf", "-0", "1.5", "(", "[1", "((1", *BAD_FLOATS]),
    "high": (["+inf", "inf", 1, 2, "(2", "(3", 3], ["-inf", "(inf", "-0", "1.5", "(", "[1", *BAD_FLOATS]),
    "index": ([0, 0, 1, 2, -1, -1, -2, 5], [-100, 100, MAX, MIN, 2**32, *BAD_NUMBERS]),
    "count": ([0, 1, 2, 3, 10], [-1, -2, MAX, MIN, *BAD_NUMBERS]),
    "signed": ([0, 1, 2, -1, -2, 10, -10], [MAX, *BAD_NUMBERS]),
    "page": ([1, 2, 10, 1000], [0, -1, *BAD_NUMBERS]),
    "cursor": ([0], [0, 0, "x", "1x", " 0", 2**64]),
    "pattern": (["*", "a*", "m*", "?", "[am]*", "*b"], ["", "a", "[^a]*", "[a-n]", "[n-a]", "\\a", "a\\", "[", "[a", "**?", b"*\xff*", "A*"]),
    "type": (["string", "hash", "set", "zset", "list", "stream"], ["STRING", "none", "counter"]),
    # Never 0, which would block forever.
    "timeout": (["0.01", "0.002"], [-1, "-0.5", "", "soon", "nan", "1e-2"]),
    "database": ([0, 1], [2, -1, 2**31, MAX, *BAD_NUMBERS]),
    "name": (["one", "two", ""], ["with space", "line\n", b"\xff"]),
    "version": ([2, 3], [1, 4, 0, "three", ""]),
    "setting": (["databases", "maxmemory-policy", "save"], ["maxmemory-p*", "no-such-setting"]),
    "command": (["get", "set", "mset", "del", "hset", "blpop", "xadd", "xread", "ping"], ["GET", "nothing"]),
    "at": ([4102444800, 4102444801, 4102445800], [1, 253402300800, MAX // 1000, MAX // 1000 + 1, *BAD_TIMES[:6]]),
    "atms": ([4102444800000, 4102444800001, 4102445800000], [1, 2**48, 2**53, *BAD_TIMES[:6]]),
    # No digits, because a string could otherwise grow into a number that only Redis can represent.
    "suffix": (["y", "yz", ""], [b"\x00\xff\r\n", "v" * 300]),
    "offset": ([0, 1, 2, 7], [-1, 400, 2**29, MAX, *BAD_NUMBERS]),
    # Neither zero nor negative, because only Redis can store the score -0.
    "weight": ([1, 2, "0.5"], ["0.1", "inf", "1e400", *BAD_FLOATS]),
    "id": (IDS, ODD_IDS),
    "newid": ([*IDS, "0-*", "2-*", "3-*", "9-*", "10-*", "10-*", "100-*", "100-*"], [f"{TOP}-*", "1-**", *ODD_IDS]),
    "after": ([0, 0, 0, "$", *IDS], ODD_IDS),
    "start": (["-"] * 8 + ["(1", "(2-0", *IDS], [f"({TOP}-{TOP}", f"(3-{TOP}", *ODD_IDS]),
    "end": (["+"] * 8 + ["(3", "(10-0", *IDS], ["(0-0", "(0", *ODD_IDS]),
    "field": (["f", "g", ""], [b"\xff", b"\x00", "base64:Zg==", 'a "quoted" \\ é😀 line\n', '"\\\n']),
    "little": ([1, 5], [-1, "soon"]),
    "replicas": ([0, 1], ["many"]),
}

EXPIRY = "EX seconds|PX millis|EXAT at|PXAT atms"
CONDITION = "[NX|XX|GT|LT|{NX|XX|GT|LT}]"
SCAN_OPTIONS = "[MATCH pattern] [COUNT page]"
LIMITED = "[WITHSCORES] [LIMIT index signed]"
COUNTED_KEYS = "(1 key|2 key key|2 key key|3 key key key|(0|99) key)"
WEIGHTED_KEYS = f"({COUNTED_KEYS}|2 key key WEIGHTS weight weight) [AGGREGATE (SUM|MIN|MAX)]"
# The streams stay so small that a trim with ~ removes either all entries or none.
TRIM = "(MAXLEN [=|~] count|MINID [=|~] id)"

# The first template of a data type creates values, and is used most.
TEMPLATES = {
    "connection": [
        "PING [value]", "ECHO value", "SELECT database", "TIME", "HELLO [version [SETNAME name]]", "RESET", "AUTH [name] value",
        "CLIENT (SETNAME name|GETNAME|ID)", "COMMAND (COUNT|INFO {command})", "CONFIG GET setting", "INFO [SERVER]",
        "WAIT replicas little", "NOSUCHCOMMAND [{value}]", "CLIENT (INFO|LIST [TYPE (NORMAL|PUBSUB|OTHER)|ID index])",
        "SLOWLOG (LEN|RESET|GET [signed])"],
    "strings": [
        "SET key value", f"SET key value [NX|XX] [GET] [KEEPTTL|{EXPIRY}]", f"SET key value {{NX|XX|GET|KEEPTTL|{EXPIRY}}}",
        "GET key", "MGET {key}", "SETEX key seconds value", "PSETEX key millis value", "SETNX key value", "MSET {key value}",
        "MSETNX {key value}",
        "GETSET key value", f"GETEX key [PERSIST|{EXPIRY}|{{PERSIST|{EXPIRY}}}]", "GETDEL key", "STRLEN key", "INCR key",
        "DECR key", "INCRBY key integer", "DECRBY key integer", "INCRBYFLOAT key float",
        "(GETRANGE|SUBSTR) key index index", "APPEND key suffix", "SETRANGE key offset suffix"],
    "keys": [
        f"EXPIRE key seconds {CONDITION}", f"PEXPIRE key millis {CONDITION}", f"EXPIREAT key at {CONDITION}",
        f"PEXPIREAT key atms {CONDITION}", "DEL {key}", "UNLINK {key}", "EXISTS {key}", "TYPE key", "PERSIST key", "TTL key",
        "PTTL key", f"SCAN cursor {SCAN_OPTIONS} [TYPE type]", "KEYS pattern", "DBSIZE", "FLUSHDB [SYNC|ASYNC]", "RENAME key key",
        "RENAMENX key key", "TOUCH {key}", "COPY key key [REPLACE]", "MEMORY USAGE key [SAMPLES count]"],
    "transactions": ["WATCH {key}", "UNWATCH", "EXEC", "DISCARD"],
    "hashes": [
        "HSET key {member value}", "HMSET key {member value}", "HSETNX key member value", "HGET key member", "HMGET key {member}",
        "HGETALL key", "HKEYS key", "HVALS key", "HEXISTS key member", "HLEN key",
        "HSTRLEN key member", "HDEL key {member}",
        "HINCRBY key member integer", "HINCRBYFLOAT key member float", f"HSCAN key cursor {SCAN_OPTIONS}",
        "HRANDFIELD key [signed [WITHVALUES]]"],
    "sets": [
        "SADD key {member}", "SREM key {member}", "SISMEMBER key member", "SMISMEMBER key {member}", "SMEMBERS key", "SCARD key",
        "SPOP key [count]", "SRANDMEMBER key [signed]", f"SSCAN key cursor {SCAN_OPTIONS}", "SMOVE key key member",
        "(SUNION|SINTER|SDIFF) {key}", "(SUNIONSTORE|SINTERSTORE|SDIFFSTORE) key {key}", f"SINTERCARD {COUNTED_KEYS} [LIMIT count]"],
    "sorted-sets": [
        "ZADD key {score member}", "ZADD key {NX|XX|GT|LT|CH|INCR} {score member}",
        "ZMSCORE key {member}", "(BZPOPMIN|BZPOPMAX) {key} timeout", "ZINCRBY key score member", "ZREM key {member}",
        "ZSCORE key member", "ZCARD key", "ZCOUNT key low high", "ZRANK key member", "ZREVRANK key member",
        "ZRANGE key index index [REV] [WITHSCORES]", f"ZRANGE key (low high BYSCORE|high low BYSCORE REV|index index) {LIMITED}",
        "ZREVRANGE key index index [WITHSCORES]", f"ZRANGEBYSCORE key low high {LIMITED}",
        f"ZREVRANGEBYSCORE key high low {LIMITED}", "ZREMRANGEBYSCORE key low high", "ZREMRANGEBYRANK key index index",
        "ZPOPMIN key [count]", "ZPOPMAX key [count]", f"ZSCAN key cursor {SCAN_OPTIONS}",
        "ZRANDMEMBER key [signed [WITHSCORES]]", f"ZMPOP {COUNTED_KEYS} (MIN|MAX) [COUNT count]",
        f"(ZUNION|ZINTER) {WEIGHTED_KEYS} [WITHSCORES]", f"(ZUNIONSTORE|ZINTERSTORE) key {WEIGHTED_KEYS}",
        f"ZDIFF {COUNTED_KEYS} [WITHSCORES]", f"ZDIFFSTORE key {COUNTED_KEYS}", f"ZINTERCARD {COUNTED_KEYS} [LIMIT count]"],
    "lists": [
        "(LPUSH|RPUSH) key {member}", "LPOP key [count]", "RPOP key [count]", "BLPOP {key} timeout", "BRPOP {key} timeout",
        "LMOVE key key (LEFT|RIGHT) (LEFT|RIGHT)", "LLEN key", "LINDEX key index", "LRANGE key index index",
        "LTRIM key index index", "LREM key signed member", "(LPUSHX|RPUSHX) key {member}", "RPOPLPUSH key key",
        "BRPOPLPUSH key key timeout", "BLMOVE key key (LEFT|RIGHT) (LEFT|RIGHT) timeout", "LSET key index member",
        "LINSERT key (BEFORE|AFTER) member member",
        "LPOS key member [RANK signed] [COUNT count] [MAXLEN count]", f"LMPOP {COUNTED_KEYS} (LEFT|RIGHT) [COUNT count]"],
    "streams": [
        "XADD key newid {field value}", f"XADD key [NOMKSTREAM] [{TRIM}] newid field value", "XADD key * field value",
        f"XADD key {{NOMKSTREAM|{TRIM}|LIMIT count}} newid field value", f"XTRIM key {TRIM}", f"XTRIM key {{{TRIM}|LIMIT count}}",
        "XDEL key {id}", "XLEN key", "XRANGE key start end [COUNT count]", "XREVRANGE key end start [COUNT count]",
        "XREAD [COUNT count] [BLOCK little] STREAMS (key after|key key after after)",
        "XREAD {COUNT count|BLOCK little|NOACK|GROUP name name} STREAMS key after",
        "XSETID key id [ENTRIESADDED count] [MAXDELETEDID id]", "XINFO (STREAM key [FULL [COUNT count]]|STREAM key|GROUPS key)"],
    "scripts": [],
}
GROUPS = list(TEMPLATES)
DATA_TYPES = ["strings", "hashes", "sets", "sorted-sets", "lists", "streams"]

# Their replies need a tolerance, which the comparison cannot apply to the result of a script.
INEXACT = {b"TTL", b"PTTL", b"KEYS", b"DBSIZE", b"SMEMBERS", b"HGETALL", b"HKEYS", b"HVALS", b"SPOP", b"SRANDMEMBER", b"SCAN",
           b"HSCAN", b"SSCAN", b"ZSCAN", b"INCRBYFLOAT", b"HINCRBYFLOAT", b"HRANDFIELD", b"ZRANDMEMBER", b"SUNION", b"SINTER",
           b"SDIFF", b"MEMORY", b"XINFO"}
# Only Redis lets a script call these.
NOT_IN_SCRIPTS = {b"FLUSHDB"}
CALLERS = [
    "return redis.call(unpack(ARGV))",
    "return redis.pcall(unpack(ARGV))",
    "return {redis.pcall(unpack(ARGV)), redis.call('EXISTS', unpack(KEYS))}",
    ("local r = redis.pcall(unpack(ARGV)) if type(r) ~= 'table' then return {type(r), tostring(r)} end "
     "return {#r, r.ok or 'no status', r.err or 'no error', type(r[1])}"),
]
LUA_VALUES = ["nil", "true", "false", "0", "-1", "3.99", "-3.99", "2^53", "1e15", "0.1", "''", "'text'", "'10'", "'\\0\\r\\n\\255'",
              "ARGV[1]", "KEYS[1]", "#ARGV", "tonumber(ARGV[1])", "{}", "{ok='FINE'}", "{err='CODE reason'}", "{x=1}"]
LUA_BODIES = ["return %s", "return %s", "return cjson.encode(%s)", "return cjson.decode(cjson.encode({%s}))",
              "return redis.sha1hex(cjson.encode({%s}))", "return redis.pcall('SET', KEYS[1], %s)"]


class Step(NamedTuple):
    """Commands that are sent together, and that shrinking does not separate."""

    client: int
    commands: list
    # Whether the next step is sent without waiting for the replies, if it has the same client.
    pipelined: bool = False


@functools.cache
def parse(template):
    """Returns a list of words and of groups, each an opening bracket with its alternatives."""
    stack = [("(", [[]])]
    for token in re.findall(r"\w+|\S", template):
        if token in "([{":
            stack.append((token, [[]]))
        elif token == "|":
            stack[-1][1].append([])
        else:
            part = stack.pop() if token in ")]}" else token
            stack[-1][1][-1].append(part)
    return stack[0][1][0]


def generates_id(command):
    return command[0].upper() == b"XADD" and command[2:3] == [b"*"]


class Generator:
    def __init__(self, seed, groups):
        self.random = random.Random(seed)
        self.times = self.random.sample(range(1000, 10**8, 1000), 1000)
        # A sequence concentrates on a few groups, so that values grow before another type replaces them.
        types = [group for group in groups if group in DATA_TYPES] or ["strings"]
        self.groups = self.random.sample(types, min(len(types), self.random.choice([1, 1, 2, 3, 6])))
        others = [group for group in groups if group not in DATA_TYPES]
        self.groups += [group for group in others if len(groups) <= 3 or self.chance(0.8 if group == "keys" else 0.35)]
        self.oddness = self.random.choice([0.03, 0.15, 0.4])
        self.long_share = self.random.choice([0, 0, 0.6])

    def chance(self, probability):
        return self.random.random() < probability

    def argument(self, pool):
        if pool == "member" and self.chance(self.long_share):
            return self.random.choice(LONG_MEMBERS)
        odd = self.chance(self.oddness)
        if pool in ("seconds", "millis"):
            if odd and self.chance(0.7):
                return self.random.choice(BAD_TIMES + ([MAX // 1000, MAX // 1000 + 1] if pool == "seconds" else []))
            # Relative times are long and far apart, so that neither expiry nor GT and LT depend on the servers' speed.
            seconds = self.times.pop() + (self.random.choice([10**10, 10**15]) if odd else 0)
            return seconds * (1000 if pool == "millis" else 1)
        return self.random.choice(POOLS[pool][odd])

    def expand(self, parts):
        words = []
        for part in parts:
            if isinstance(part, tuple):
                bracket, alternatives = part
                for _ in range(self.random.choice({"(": [1], "[": [0, 1], "{": [1, 2, 3]}[bracket])):
                    words += self.expand(self.random.choice(alternatives))
            elif part.islower():
                words.append(to_bytes(self.argument(part)))
            else:
                words.append(self.random.choice([part] * 6 + [part.lower(), part.capitalize()]).encode())
        return words

    def command(self, groups):
        group = self.random.choice(groups)
        templates = TEMPLATES[group]
        creates = group in DATA_TYPES and self.chance(0.25)
        command = self.expand(parse(templates[0] if creates else self.random.choice(templates)))
        # Unknown subcommands and settings fall under the documented differences.
        if group in ("connection", "transactions") and command[0].upper() not in (b"PING", b"ECHO", b"SELECT", b"TIME"):
            return command
        return self.damage(command) if self.chance(self.oddness / 3) else command

    def damage(self, command):
        """Breaks the arity or the syntax. No argument moves, so a value never becomes a key or a short expiry time."""
        at = self.random.randrange(1, len(command) + 1)
        replaced = command[:at] + [JUNK] + command[at + 1:] if at > 1 else command
        return self.random.choice([command[:at], command[:-1] or command, command + [JUNK], replaced])

    def lua_value(self, depth=0):
        if depth < 2 and self.chance(0.35):
            return "{" + ", ".join(self.lua_value(depth + 1) for _ in range(self.random.randint(1, 3))) + "}"
        return self.random.choice(LUA_VALUES)

    def script(self, groups):
        keys, arguments = [*KEYS, JUNK], self.command(groups)
        name = arguments[0].upper()
        # An argument after the empty timeout of a blocking pop turns it into an empty key, which only Redis accepts.
        has_empty_key = name in (b"BLPOP", b"BRPOP", b"BZPOPMIN", b"BZPOPMAX") and b"" in arguments[1:-1]
        if self.chance(0.6) and name not in INEXACT | NOT_IN_SCRIPTS and not has_empty_key and not generates_id(arguments):
            source = self.random.choice(CALLERS).encode()
        else:
            source = (self.random.choice(LUA_BODIES) % self.lua_value()).encode()
            keys, arguments = self.expand(["key"]), [self.random.choice([b"x", b"", b"12", b"2.5", b"\x00\xff"])]
        rest = [to_bytes(len(keys)), *keys, *arguments]
        if self.chance(0.7):
            return [[b"EVAL", source, *rest]]
        digest = hashlib.sha1(source).hexdigest().encode()
        return [[b"SCRIPT", b"LOAD", source], [b"SCRIPT", b"EXISTS", digest, b"0" * 40],
                [b"EVALSHA", self.random.choice([digest, digest, digest.upper(), b"0" * 40]), *rest]]

    def commands(self, groups):
        """Returns a command, with the others that are needed to check it."""
        data = [group for group in groups if group in DATA_TYPES or group == "keys"]
        if "scripts" in groups and self.chance(0.3):
            return self.script(data)
        command = self.command(data if self.chance(0.7) else [group for group in groups if group != "scripts"])
        name, members = command[0].upper(), [b"SMEMBERS", *command[1:2]]
        if name == b"SPOP" and len(command) > 1:
            # The servers pop different members, so the set has to go.
            return [members, command, members, [b"DEL", command[1]]]
        if name == b"SRANDMEMBER" and len(command) > 1:
            return [members, command]
        if name == b"HRANDFIELD" and len(command) > 1:
            return [[b"HGETALL", command[1]], command]
        if name == b"ZRANDMEMBER" and len(command) > 1:
            return [[b"ZRANGE", command[1], b"0", b"-1", b"WITHSCORES"], command]
        if generates_id(command):
            # The servers read their clocks at different times, so the stream has to go.
            return [command, [b"XLEN", command[1]], [b"DEL", command[1]]]
        if name == b"DBSIZE":
            # Redis counts an expired key until something looks at it.
            return [[b"EXISTS", *KEYS, JUNK], command]
        return [command]

    def transaction(self):
        groups = [group for group in self.groups if group not in ("connection", "transactions")]
        client = self.random.randrange(2)
        steps = [Step(client, [self.expand(parse("WATCH {key}"))])] if self.chance(0.5) else []
        steps += [Step(self.random.randrange(2), self.commands(groups)) for _ in range(self.random.randrange(2))]
        steps.append(Step(client, [[b"MULTI"]]))
        for _ in range(self.random.randrange(6)):
            if self.chance(0.08):
                steps.append(Step(client, [self.expand(parse("(MULTI|WATCH key|UNWATCH|PING|ECHO value|NOSUCHCOMMAND)"))]))
            else:
                steps.append(Step(1 - client if self.chance(0.15) else client, self.commands(groups)))
        return [*steps, Step(client, [[b"DISCARD" if self.chance(0.1) else b"EXEC"]])]

    def sequence(self, length=30):
        steps = []
        while len(steps) < length:
            if "transactions" in self.groups and self.chance(0.2):
                steps += self.transaction()
            else:
                steps.append(Step(int(self.chance(0.15)), self.commands(self.groups)))
        # A scan ends its pipeline, so that it can run to completion.
        share = self.random.choice([0, 0.3, 0.9])
        return [step._replace(pipelined=self.chance(share) and not step.commands[-1][0].upper().endswith(b"SCAN")) for step in steps]
