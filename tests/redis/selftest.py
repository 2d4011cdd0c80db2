"""Checks that the tests notice deliberate faults. Only Redis runs here, behind a proxy or with a wrong setting."""

import cases
import compare
import scenarios
import servers
import sites
from pair import Pair
from resp import encode, parse

# For each command, how the proxy falsifies it. All of them have to be reported.
FAULTS = {
    b"SET": lambda words: [word for word in words if word.upper() != b"KEEPTTL"],
    b"PSETEX": lambda words: [b"SETEX", *words[1:]] if len(words) == 4 and len(words[2]) in range(7, 12) else words,
    b"LPUSH": lambda words: [b"RPUSH", *words[1:]] if len(words) > 2 else words,
    b"SPOP": lambda words: [b"SRANDMEMBER", *words[1:]] if len(words) == 2 else words,
    b"SRANDMEMBER": lambda words: [*words[:2], b"-2"] if words[2:] == [b"2"] else words,
    b"ZADD": lambda words: [word for word in words if word.upper() != b"CH"],
    b"HSCAN": lambda words: [*words, b"MATCH", b"m*"] if len(words) == 3 else words,
    b"WATCH": lambda words: words[:2],
}
# The commands in which those faults show, and HINCRBY for the changed error text.
SYMPTOMS = {b"SET", b"PSETEX", b"LPUSH", b"SMEMBERS", b"SRANDMEMBER", b"ZADD", b"HSCAN", b"EXEC", b"HINCRBY"}


class FaultyProxy(servers.Proxy):
    def requests(self, source):
        with source.makefile("rb") as stream:
            while True:
                words = parse(stream).plain()
                yield encode(FAULTS.get(words[0].upper(), list)(words))

    def replies(self, source):
        return (chunk.replace(b"hash value is not an integer", b"hash value is not a number") for chunk in super().requests(source))


class UnlinkedSites(servers.Sites):
    def settle(self):
        pass


def run(_options):
    reports = []
    with servers.redis() as redis, servers.redis() as other:
        with FaultyProxy(other) as proxy, Pair(redis, proxy.port) as pair:
            found = []
            for groups in ["strings", "keys"], ["strings", "transactions"], ["hashes"], ["sets"], ["sorted-sets"], ["lists"]:
                found += compare.explore(pair, range(100), groups, report=reports.append)[0]
            missed = SYMPTOMS - {mismatch.command[0].upper() for mismatch in found}
            assert not missed, f"the random sequences missed faults in {missed}:\n" + "\n".join(reports)
            print(f"the random sequences found all {len(SYMPTOMS)} faults, in {len(found)} reports, such as:\n{reports[0]}")
            assert cases.check(pair, [case for case in cases.load(["strings"]) if "KEEPTTL" in case[0]], reports.append)
        with servers.redis("--databases", 3) as wrong, Pair(redis, wrong) as pair:
            assert cases.check(pair, [case for case in cases.load(["connection"]) if "SELECT" in case[0]], reports.append)
        print("the cases notice a faulty proxy and a wrong setting")
        unlinked = UnlinkedSites([redis, other], [])
        built = {name: scenario for name, scenario in sites.build(unlinked).items() if name.startswith(tuple(sites.ROWS))}
        failed = scenarios.play(unlinked, built, reports.append)
        passed = [row for row in sites.ROWS if not any(name.startswith(row) for name in failed)]
        assert not passed, f"these rows hold without replication: {passed}"
        print("every row about two sites fails without replication")
    return True
