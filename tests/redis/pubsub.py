"""Compares pub/sub with Redis in random sequences, and checks its limits, rights and events."""

import random
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import nodes
import servers
from nodes import closes, fails
from resp import Connection, Reply, encode, show
from scenarios import equal

WORDS = {
    "channel": ["news", "news.eu", "n", "", "a*", b"\xff\r\n", "__keyevent@0__:del", "__keyspace@0__:k"],
    "pattern": ["*", "news*", "n?ws", "[a-n]", "a\\*", "", "news", "__key*"],
    "text": ["", "hello", b"\x00\r\n", "x" * 70000, "1", "2"],
    "key": ["k", "l"],
    "flags": ["", "Eg", "KEg", "Kgx", "xEg", "g", "E", "?"],
    "script": ["return redis.call('publish', ARGV[1], 'a') + redis.call('spublish', ARGV[1], 'b')",
               "redis.call('publish', ARGV[1], 'before'); redis.call('del', KEYS[1]); return redis.call('publish', 'n', 'after')",
               "redis.call('publish', ARGV[1], 'kept'); return redis.call('incrby', KEYS[1], 'x')",
               "return redis.call('pubsub', 'numsub', ARGV[1])", "return redis.pcall('subscribe', ARGV[1])"],
}
PUBLISHING = [
    *["PUBLISH channel text"] * 5, "SPUBLISH channel text", "PUBLISH channel", "EVAL script 1 key channel",
    "EVAL_RO script 1 key channel", "PUBSUB NUMSUB channel channel", "PUBSUB NUMSUB", "PUBSUB SHARDNUMSUB channel",
    "PUBSUB NUMPAT", "PUBSUB NUMPAT text", "PUBSUB", "PUBSUB NOTHING", "SET key 1", "GET key", "DEL key key", "UNLINK key",
    "GETDEL key", "RPUSH key 1", "LPOP key", "SADD key 1", "SREM key 1", "EXPIRE key 0", "RENAME key key", "SINTERSTORE key key"]
OUTSIDE_TRANSACTIONS = [
    "PUBSUB CHANNELS", "PUBSUB CHANNELS pattern", "PUBSUB CHANNELS pattern text", "PUBSUB SHARDCHANNELS pattern",
    *["CONFIG SET notify-keyspace-events flags"] * 3, "CONFIG GET notify-keyspace-events", "RPUSH queue 1; BLPOP queue 0"]
SUBSCRIBING = [
    *["SUBSCRIBE channel channel", "PSUBSCRIBE pattern pattern", "SSUBSCRIBE channel"] * 2, "SUBSCRIBE", "UNSUBSCRIBE",
    "UNSUBSCRIBE channel channel", "PUNSUBSCRIBE", "PUNSUBSCRIBE pattern", "SUNSUBSCRIBE", "SUNSUBSCRIBE channel", "PING",
    "PING 1 2", "RESET", "GET key", "PUBLISH channel text", "PUBSUB NUMPAT", "NOTHING", "SELECT 0",
    "MULTI; SUBSCRIBE channel; EXEC", "MULTI; SSUBSCRIBE channel; EXEC", "MULTI; UNSUBSCRIBE channel; EXEC"]
TEMPLATES = PUBLISHING + OUTSIDE_TRANSACTIONS + SUBSCRIBING
BARRIER = Reply("$", b"barrier")


def draw_step(rng):
    """Returns a client and its commands. Client 0 never subscribes, because Redis 7.0 puts its own messages inside replies."""
    client, several = rng.choice([0, 0, 0, 1, 2]), "; ".join(rng.choices(PUBLISHING, k=rng.randint(1, 5)))
    text = rng.choice(SUBSCRIBING if client else [
        several, several, rng.choice(OUTSIDE_TRANSACTIONS), f"MULTI; {several}; {rng.choice(['EXEC', 'EXEC', 'DISCARD'])}",
        f"WATCH key; SET key 2; MULTI; {several}; EXEC"])
    return client, [[rng.choice(WORDS.get(word, [word])) for word in part.split()] for part in text.split(";")]


def observe(client, commands):
    """Returns the replies and the messages up to now, without the orders that Redis leaves open."""
    client.send(b"".join(map(encode, [*commands, ["PING", BARRIER.value]])))
    replies, messages = [], []
    while (reply := client.read()) != BARRIER and not (reply.is_aggregate and BARRIER in reply.value):
        assert not reply.is_missing, reply
        if not (reply.is_aggregate and reply.value and reply.value[0].value in (b"message", b"pmessage", b"smessage")):
            replies.append(reply)
        elif not any(b"rename_" in part.value for part in reply.value):
            messages.append(reply)
    if commands and commands[0][-1] in ("UNSUBSCRIBE", "PUNSUBSCRIBE", "SUNSUBSCRIBE"):
        replies = [sorted(each.value[1] for each in replies), [(each.kind, each.value[::2]) for each in replies]]
    elif commands and {"CHANNELS", "SHARDCHANNELS"} & set(commands[0]) and replies[0].is_aggregate:
        replies = [replies[0].kind, sorted(replies[0].value)]
    return replies, sorted(messages, key=lambda message: message.value[1:-2]), reply


def compare(seed, connectors, can_reset):
    """Runs one sequence on both servers, and returns the number of messages."""
    rng, count, history = random.Random(seed), 0, []
    protocols = [rng.choice([2, 3]) for _ in range(3)]
    with ExitStack() as stack:
        sides = [[stack.enter_context(connect()) for _ in protocols] for connect in connectors]
        for clients in sides:
            for client, protocol in zip(clients, protocols):
                client("HELLO", protocol)
            clients[0]("DEL", *WORDS["key"])
            clients[0]("CONFIG", "SET", "notify-keyspace-events", "KEg" * (seed % 2))
            clients[2]("PSUBSCRIBE", "*")
        ending = [(client, [[prefix + "UNSUBSCRIBE"]]) for client in (1, 2) for prefix in ("", "P", "S")]
        for sender, commands in [draw_step(rng) for _ in range(60)] + ending:
            if commands == [["RESET"]] and not can_reset:
                continue
            history.append(f"{sender}: " + "; ".join(show(command)[:150] for command in commands))
            for client, sent in (sender, commands), (1, []), (2, []):
                expected, actual = (observe(clients[client], sent) for clients in sides)
                assert expected == actual, "\n".join([f"seed {seed}, protocols {protocols}, client {client}", *history[-8:],
                                                      f"Redis:    {expected!s:.1500}", f"Tidewire: {actual!s:.1500}"])
                count += len(actual[1])
    return count


def compare_sequences(options, connect, count, can_reset=True):
    began, counts = time.monotonic(), []
    with servers.redis() as port:
        while len(counts) < count and not (counts and 0 < options.seconds / 4 < time.monotonic() - began):
            counts.append(compare(options.seed + len(counts), [lambda: Connection(port), connect], can_reset))
    print(f"{len(counts)} sequences from seed {options.seed} match, with {sum(counts)} messages")


def subscribed(node, *command, **login):
    client = node.connect(**login)
    client(*command)
    return client


def messages_follow_their_commits_in_order(new_node):
    node = new_node("a").configure().start()
    subscriber, reader = subscribed(node, "SUBSCRIBE", "c"), node.connect()
    fails(reader.call("EVAL", "redis.call('publish', 'c', 'void'); table.insert({}, -2e9, 1)", 0), "ERR")
    oversized = [["SADD", "k" * 3000, *range(start, start + 6000)] for start in (0, 6000)]
    fails(reader.pipeline([["MULTI"], ["PUBLISH", "c", "void"], *oversized, ["EXEC"]])[-1])

    def publish(client):
        for _ in range(25):
            client.pipeline([["EVAL", "return redis.call('publish', 'c', redis.call('incr', 'n'))", 0]] * 2)

    with ThreadPoolExecutor(8) as pool:
        publishers = pool.map(publish, [node.connect() for _ in range(8)])
        for number in range(1, 401):
            equal(subscriber.read().plain()[2], b"%d" % number)
            assert int(reader("GET", "n")) >= number
        list(publishers)
    equal(subscriber("PING"), [b"pong", b""])


def a_slow_subscriber_is_dropped_and_a_blocked_one_is_served(new_node):
    node = new_node("a").configure().start()
    slow, blocked, publisher = subscribed(node, "SUBSCRIBE", "c"), subscribed(node, "HELLO", 3), node.connect()
    blocked("SUBSCRIBE", "c")
    blocked.send(encode(["BLPOP", "list", 0]))
    node.await_blocked(1)
    for number in range(80):
        receivers = publisher("PUBLISH", "c", payload := bytes([number]) * 1_000_000)
        assert blocked.read().plain() == [b"message", b"c", payload]
    equal(receivers, 1)
    numbers = [reply.plain()[2][0] for reply in (slow.read() for _ in range(80)) if not reply.is_missing]
    assert numbers == list(range(len(numbers))) and slow.failure.kind in ("closed", "malformed")
    publisher("RPUSH", "list", "x")
    equal(blocked.read().plain(), [b"list", b"x"])


def channels_have_the_rights_of_their_database(new_node):
    node = new_node("a").configure().start()
    reader, outsider = subscribed(node, "HELLO", 3, role="reader"), node.connect("outsider")
    for command in ["SUBSCRIBE", "c"], ["PSUBSCRIBE", "*"], ["SSUBSCRIBE", "c"], ["PUBSUB", "CHANNELS"], ["PUBLISH", "c", 1]:
        fails(outsider.call(*command), "NOPERM")
    for command in (["PUBLISH", "c", 1], ["EVAL", "return redis.call('publish', 'c', 1)", 0],
                    ["CONFIG", "SET", "notify-keyspace-events", "Eg"]):
        fails(reader.call(*command), "NOPERM")
    reader("SUBSCRIBE", "c")
    assert b" flags=P db=0 sub=1 " in node.connect()("CLIENT", "LIST", "TYPE", "pubsub")
    equal(node.connect("outsider", 1)("PUBLISH", "c", 1), 0)
    reader("AUTH", node.password("outsider"))
    closes(reader)


def every_type_expires_once(new_node):
    node = new_node("a").configure().start()
    subscriber, client = subscribed(node, "PSUBSCRIBE", "__keyevent@1__:*", database=1), node.connect(database=1)
    assert "keyspace_events_off" in node.problems()
    client("CONFIG", "SET", "notify-keyspace-events", "Egx")
    assert "keyspace_events_off" not in node.problems()
    writes = ("MULTI; SET plain v PX 50; SET longer v PX 50; PEXPIRE longer 400; SET shorter v EX 999; PEXPIRE shorter 50; "
              "INCR counter; PEXPIRE counter 50; HSET hash f v; PEXPIRE hash 700; SET kept v PX 50; PERSIST kept; "
              "SET deleted v PX 50; DEL deleted; SET past v; EXPIRE past -1; EXEC")
    client.pipeline([write.split() for write in writes.split(";")])[-1].plain()
    events = [subscriber.read().plain()[2:] for _ in range(7)]
    equal(events[:2], [[b"__keyevent@1__:del", key] for key in (b"deleted", b"past")])
    equal(sorted(events[2:]), [[b"__keyevent@1__:expired", key] for key in (b"counter", b"hash", b"longer", b"plain", b"shorter")])
    client("SET", "last", "v", "PX", 300)
    equal(subscriber.read().plain()[3], b"last")


def configured_events_return_after_a_restart(new_node):
    node = new_node("a").configure(events="gxE").start()
    node.connect()("CONFIG", "SET", "notify-keyspace-events", "")
    node.child.kill()
    node.child.wait(60)
    node.start().await_reply("INCR", "ready")
    for database in 0, 1:
        subscriber, client = subscribed(node, "PSUBSCRIBE", "__keyevent*", database=database), node.connect(database=database)
        equal(client("CONFIG", "GET", "notify-keyspace-events")[1], b"gxE")
        client.pipeline([["SET", "deleted", "v"], ["DEL", "deleted"], ["SET", "expired", "v", "PX", 50]])
        equal([subscriber.read().plain()[3] for _ in range(2)], [b"deleted", b"expired"])


def a_first_peer_ends_pubsub_without_a_home(new_node):
    node = new_node("a").configure().start()
    subscriber, client = subscribed(node, "SUBSCRIBE", "c", database=1), subscribed(node, "GET", "k", database=1)
    node.configure(new_node("b")).reload()
    closes(subscriber)
    for command in ["SUBSCRIBE", "c"], ["PUBLISH", "c", 1], ["PUBSUB", "NUMPAT"], ["CONFIG", "SET", "notify-keyspace-events", "Ex"]:
        fails(client.call(*command), "`home`")


def run(options):
    with servers.site(options.binary) as port:
        compare_sequences(options, lambda: Connection(port), (options.count + 3) // 4)
    return nodes.run_checks(options, [
        messages_follow_their_commits_in_order, a_slow_subscriber_is_dropped_and_a_blocked_one_is_served,
        channels_have_the_rights_of_their_database, every_type_expires_once, a_first_peer_ends_pubsub_without_a_home,
        configured_events_return_after_a_restart])
