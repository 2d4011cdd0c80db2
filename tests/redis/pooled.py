"""Checks that a connection which has moved to a home can still change its session, as the connections of a pool do."""

import os
import random
import signal
import time
from collections.abc import Callable

from nodes import Node, closes, fails, linked
from pubsub import subscribed
from resp import Connection, encode
from scenarios import equal

NewNode = Callable[[str], Node]
# Words such as `@reader` stand for the password of that role at the client's site.
STEPS = ["AUTH @writer", "AUTH default @writer", "AUTH @reader", "AUTH @outsider", "AUTH wrong", "HELLO 2", "HELLO 3 AUTH x @writer",
         "HELLO 3 AUTH x wrong", "RESET;GET n;AUTH @writer", "CLIENT SETNAME one", "CLIENT SETNAME two", "CLIENT GETNAME", "PING",
         *(f"SELECT {database}" for database in (0, 0, 1, 1, 2, 2, 3, 9)), *["INCR n", "GET n", "GET missing"] * 3,
         "EVAL return(redis.call('incr','n')) 0", "MULTI;INCR n;EXEC", "MULTI;INCR n;SELECT 1;EXEC", "MULTI;INCR n;RESET;AUTH @writer",
         "AUTH @writer;WATCH n;INCR n;AUTH @admin;MULTI;INCR n;EXEC", "BLPOP empty 0.01",
         "AUTH @writer;SELECT 0;WATCH n;INCR n;SELECT 1;GET n;SELECT 0;MULTI;INCR n;EXEC",
         "AUTH @writer;SELECT 0;WATCH n;INCR n;SELECT 2;UNWATCH;SELECT 0;MULTI;INCR n;EXEC",
         "AUTH @writer;SELECT 0;SUBSCRIBE c;AUTH @admin;SELECT 0;UNSUBSCRIBE", "SELECT 0;SUBSCRIBE c;RESET;AUTH @writer"]


def play(node: Node, client: Connection, steps: str) -> list[object]:
    """Returns the replies without the parts that name a token or a connection. Each site has its own key."""
    words = {f"@{role}": node.password(role) for role in ("admin", "writer", "reader", "outsider")} | {"n": node.site}
    commands = [[words.get(word, word.replace("'n'", repr(node.site))) for word in step.split()] for step in steps.split(";")]
    return [reply.value.split()[0] if reply.is_error else reply.kind if command[0] == "HELLO" else reply
            for command, reply in zip(commands, client.pipeline(commands), strict=True)]


def compare_sessions(new_node: NewNode, seed: int) -> None:
    """Compares a client of two homes with a client of a site that has all trees to itself."""
    a, b, alone = new_node("a"), new_node("b"), new_node("a")
    for node, peers, last_home in (a, [b], "b"), (b, [a], "b"), (alone, [], "a"):
        more = f'[[trees]]\nname = "locks"\nhome = "a"\n[[trees]]\nname = "own"\nhome = "{last_home}"\n'
        node.configure(*peers, databases=("jobs", "cache", "locks", "own"), more=more).start()
    b.await_reply("INCR", "ready")
    print(f"sessions with seed {seed}")
    choices, moved, unmoved = random.Random(seed), b.connect(), alone.connect()
    for _ in range(400):
        steps = ";".join(choices.choices(STEPS, k=choices.choice([1, 1, 8])))
        actual, expected = play(b, moved, steps), play(alone, unmoved, steps)
        assert actual == expected, f"{steps}\n{actual}\n{expected}"


def requests_of_a_pool_share_one_link(new_node: NewNode) -> None:
    a, b = linked(new_node)
    client = subscribed(b, "GET", "k")
    first = client("CLIENT", "ID")
    for _ in range(20):
        play(b, client, "RESET;AUTH @reader;GET n;AUTH @writer;SELECT 1;INCR n;SELECT 0;INCR n")
    equal([client("CLIENT", "ID"), client("GET", "b")], [first, b"20"])
    fails(client.call("AUTH", a.password("admin")), "WRONGPASS")
    fails(client.call("tidewire.greeting"), "ERR unknown command ''")
    fails(client.call("WAIT", 1, 0), "earlier writes")
    client("SELECT", 1)
    fails(client.call("WAIT", 1, 0), "earlier writes")
    fails(client.call("SELECT", 2), "ERR DB index is out of range", "redis.databases")
    a.child.kill()
    a.child.wait(60)
    a.start().await_reply("GET", "k")
    b.await_reply("GET", "k")
    equal([client("INCR", "b"), client("SELECT", 0), client("INCR", "b")], [21, b"OK", 21])
    client("AUTH", b.password("reader"))
    client("GET", "k")
    (b.folder / "reader").write_text(b.password("successor"))
    b.reload()
    closes(client)


def state_at_the_home_is_never_dropped_silently(new_node: NewNode) -> None:
    a, b = linked(new_node)
    client = b.connect()
    equal(play(b, client, "WATCH n;SELECT 1;MULTI;INCR n;EXEC")[-1], b"EXECABORT")
    equal(b.connect(database=1)("GET", "b"), None)
    client = b.connect()
    equal(play(b, client, "HELLO 3;SUBSCRIBE c;SELECT 1;AUTH @admin;INCR n;SELECT 0")[2::2], [b"ERR", b"ERR"])
    equal([a.connect()("PUBLISH", "c", "m"), client.read().plain()[2]], [1, b"m"])
    client("AUTH", b.password("outsider"))
    closes(client)
    client = b.connect()
    client.send(encode(["BLPOP", "queue", 0]) + encode(["SELECT", 1]))
    a.await_blocked(1)
    client.close()
    a.await_blocked(0)


def a_frozen_home_is_explained_before_clients_give_up(new_node: NewNode) -> None:
    a, b = linked(new_node)
    reading, writing, blocked = (subscribed(b, "GET", "k") for _ in range(3))
    new = b.connect()
    blocked.send(encode(["BLPOP", "queue", 0]))
    a.await_blocked(1)
    a.child.send_signal(signal.SIGSTOP)
    time.sleep(0.2)
    began = time.monotonic()
    writing.send(encode(["INCR", "n"]))
    reading.send(encode(["GET", "k"]) * 2)
    new.send(encode(["INCR", "n"]))
    for client in reading, reading, new:
        fails(client.read(), "LOADING", "site a")
    if os.environ.get("TIDEWIRE_ACCEPTANCE") == "full":
        assert time.monotonic() - began < 5
    a.child.send_signal(signal.SIGCONT)
    equal([writing.read().plain(), reading("RPUSH", "queue", "job")], [1, 1])
    equal(blocked.read().plain(), [b"queue", b"job"])

    # This needs a freeze of its own. After seven seconds, a link whose last heartbeat was already old counts as broken.
    idle = subscribed(b, "GET", "k")
    a.child.send_signal(signal.SIGSTOP)
    time.sleep(0.2)
    fails(reading.call("GET", "k"), "LOADING", "site a")
    fails(idle.call("INCR", "n"), "LOADING", "site a")
    a.child.send_signal(signal.SIGCONT)
    equal(idle("GET", "n"), b"1")


CHECKS = [requests_of_a_pool_share_one_link, state_at_the_home_is_never_dropped_silently, a_frozen_home_is_explained_before_clients_give_up]
