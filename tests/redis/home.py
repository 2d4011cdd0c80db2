"""Checks that connections move to the home of their tree, and what happens to them when it fails or moves."""

import signal
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import nodes
import pooled
import pubsub
from nodes import closes, fails, linked
from pubsub import subscribed
from resp import HOST, OK, encode
from scenarios import equal
from servers import eventually


def site_of(client):
    return client("INFO", "server").split(b"tidewire_site:")[1].split()[0].decode()


def blocked_on(node, key):
    client = node.connect()
    client.send(encode(["BLPOP", key, 0]))
    return client


def a_session_moves_at_its_first_other_command(new_node):
    a, b = linked(new_node)
    client = b.connect()
    client("HELLO", 3, "SETNAME", "worker")
    client("CONFIG", "GET", "databases")
    equal(site_of(client), "b")
    client.send(b'ECHO first\r\nSET k "two\\x20words"\r\nGET missing\r\n')
    equal([client.read().kind for _ in range(3)], ["$", "+", "_"])
    equal([site_of(client), client("CLIENT", "GETNAME"), a.connect()("GET", "k")], ["a", b"worker", b"two words"])
    equal(client("WAIT", 1, 0), 1)
    values = [bytes([number]) * 900_000 for number in range(12)]
    assert [reply.value for reply in client.pipeline([["ECHO", value] for value in values])] == values
    client("QUIT")
    closes(client)

    client = subscribed(b, "SET", "k", "v", database=1)
    client.pipeline([["WATCH", "k"], ["SELECT", 0]])
    fails(client.call("GET", "k"), "watches")
    client("UNWATCH")
    fails(client.call("WAIT", 1, 0), "earlier writes")

    crowd = [b.connect() for _ in range(100)]
    for client in crowd:
        client.send(encode(["INCR", "crowd"]))
    equal(sorted(client.read().plain() for client in crowd), list(range(1, 101)))


def sites_may_number_their_databases_differently(new_node):
    a, b = new_node("a"), new_node("b")
    a.configure(b).start()
    b.configure(a, databases=("cache", "jobs")).start()
    a.await_reply("SET", "k", "v")
    client = b.connect(database=1)
    equal([client("GET", "k"), client("SELECT", 1), site_of(client)], [b"v", b"OK", "a"])
    fails(client.call("SUBSCRIBE", "__keyevent@1__:del"), "redis.databases")


def connections_move_over_mutual_tls(new_node):
    a, b = new_node("a"), new_node("b")
    a.run("certificates", "init", "ca")
    for node, peer in (a, b), (b, a):
        a.run("certificates", "issue", "ca", node.site)
        own = a.folder / "ca" / node.site
        tls = f'[tls]\ncertificate = "{own}.crt"\nkey = "{own}.key"\nca = "{a.folder}/ca/ca.crt"\n'
        node.configure(peer, more=tls, scheme="https").start()
    b.await_reply("SET", "k", "v")
    client = subscribed(b, "SUBSCRIBE", "c")
    a.admin("peers", "pause", "b")
    closes(client)


def the_lesser_of_the_rights_of_client_and_peer_applies(new_node):
    a, b = linked(new_node)
    fails(b.connect("outsider").call("GET", "k"), "NOPERM")
    reader, writer = subscribed(b, "GET", "k", role="reader"), subscribed(b, "SET", "k", "v")
    for command in ["SET", "k", 1], ["EVAL", "return redis.call('del', 'k')", 0], ["PUBLISH", "c", 1]:
        fails(reader.call(*command), "NOPERM")
    reader("SUBSCRIBE", "c")
    (b.folder / "reader").write_text(b.password("successor"))
    b.reload()
    closes(reader)
    # The home learns of the closed connection a moment after the client.
    eventually("the home to drop the subscriber", lambda: writer("PUBLISH", "c", 1) == 0)

    a.configure(b, more='rights = [{ tree = "jobs", write = false }, { tree = "cache" }]').reload()
    closes(writer)
    writer = subscribed(b, "GET", "k")
    fails(writer.call("SET", "k", 1), "NOPERM", "peer b")
    a.configure(b, more='read_prefixes = { jobs = ["public/"] }').reload()
    closes(writer)
    fails(b.connect().call("GET", "k"), "LOADING", "read_prefixes")


def a_broken_link_closes_connections_and_new_ones_get_loading(new_node):
    a, b = linked(new_node)
    leaving, blocked = blocked_on(b, "queue"), blocked_on(b, "queue")
    a.await_blocked(2)
    leaving.close()
    a.await_blocked(1)
    a.proxy.cut()
    closes(blocked)
    a.await_blocked(0)
    equal([reply.plain() for reply in a.connect().pipeline([["RPUSH", "queue", "job"], ["LLEN", "queue"]])], [1, 1])

    subscriber = b.connect()
    subscriber.send(encode(["SUBSCRIBE", "c"]))
    client, began = b.connect(), time.monotonic()
    replies = client.pipeline([["MULTI"], *[["INCR", "n"]] * 20])
    assert time.monotonic() - began >= 3
    for reply in replies[1:]:
        fails(reply, "LOADING", "site a")
    closes(subscriber)
    equal(b.count_problems("redis_home_unavailable"), 1)
    # Once the home counts as unreachable, the list shows that cause in place of its consequence.
    equal(len({"home_waiting", "redis_home_unavailable"} & set(b.problems())), 1)
    b.connect(database=1)("SET", "local", 1)
    waiting = blocked_on(b, "queue")
    a.proxy.heal()
    equal(waiting.read().plain(), [b"queue", b"job"])
    fails(client.pipeline([["INCR", "n"], ["EXEC"]])[1], "EXECABORT")
    equal(client("INCR", "n"), 1)
    equal(b.count_problems("redis_home_unavailable"), 0)


def a_frozen_site_loses_its_blocked_pops(new_node):
    a, b = linked(new_node)
    blocked = blocked_on(b, "queue")
    a.await_blocked(1)
    b.child.send_signal(signal.SIGSTOP)
    a.await_blocked(0)
    b.child.send_signal(signal.SIGCONT)
    closes(blocked)


def a_waiting_home_names_the_missing_site(new_node):
    a, b = new_node("a"), new_node("b")
    client = a.configure(b).start().connect()
    equal(client("DBSIZE"), 0)
    fails(client.call("GET", "k"), "LOADING", "not ready", " b")
    b.configure(a).start().await_reply("SET", "k", "v")
    equal(client("GET", "k"), b"v")


def clients_survive_a_restart_and_a_retirement_of_the_home(new_node):
    a, b = linked(new_node)
    blocked = blocked_on(b, "queue")
    a.await_blocked(1)
    a.child.terminate()
    closes(blocked)
    equal(a.child.wait(60), 0)
    assert "abandoned" not in a.start().admin("status")
    client = subscribed(b, "SET", "k", "v")
    client("WAIT", 1, 0)
    a.child.kill()
    closes(client)
    b.admin("peers", "retire", "a", "--heir", "b")
    b.await_reply("PUBLISH", "c", "m")
    equal(b.connect()("GET", "k"), b"v")


def pops_and_locks_need_a_home_once_there_is_a_peer(new_node):
    a, b = new_node("a").configure(cache="").start(), new_node("b")
    blocked = a.connect(database=1)
    blocked.send(encode(["BLPOP", "queue", 0]))
    a.await_blocked(1)
    a.configure(b, cache="").reload()
    b.configure(a, cache="").start().await_reply("INCR", "ready")
    b.connect(database=1)("RPUSH", "queue", "job")
    fails(blocked.read(), "`home`", "`local_conditions")
    for node in a, b:
        for command in ["SET", "lock", 1, "PX", 100, "NX"], ["EVAL", "return redis.call('rpop', 'queue')", 0]:
            node.connect()(*command)
            fails(node.connect(database=1).call(*command), "`home`", "`local_conditions")
        equal(node.connect(database=1)("LLEN", "queue"), 1)
        eventually("health to be ok", lambda node=node: "health ok" in node.admin("status"))


def standbys_reach_the_home_across_a_takeover(new_node):
    a, b = ([new_node(site), new_node(site)] for site in "ab")
    for own, peers in (a, b), (b, a):
        for node in own:
            node.configure(*peers, more=f'[stores.shared]\ntype = "dir"\npath = "{own[0].folder}/store"\n[site]\nstore = "shared"\n'
                                        f'node = "n{node.port}"\nurl = "http://{HOST}:{node.http}"\nlease = "5s"\n')
        (own[0].folder / "store").mkdir()
        own[0].run("site", "init", "-c", "tidewire.toml")
        for node in own:
            node.start()
    b[1].await_reply("INCR", "ready")
    for count, owner in enumerate([a[0], b[0], None], 1):
        b[1].await_reply("GET", "n")
        subscriber = subscribed(b[1], "SUBSCRIBE", count)
        equal([b[1].connect()("INCR", "n"), a[1].connect()("PUBLISH", count, "m"), subscriber.read().plain()[2]], [count, 1, b"m"])
        equal(pooled.play(b[1], b[1].connect(), "GET n;AUTH @reader;SELECT 1;SELECT 0;INCR n")[1:], [OK, OK, OK, b"NOPERM"])
        if owner:
            owner.child.kill()
            closes(subscriber)


def a_restored_site_asks_for_a_retry_and_a_retired_one_does_not(new_node):
    a, b = new_node("a"), new_node("b")
    a.configure(b).start()
    b.configure(a, more='[backup]\ndir = "backups"\n').start().await_reply("INCR", "ready")
    b.admin("backup", "daily")
    for node in a, b:
        node.child.kill()
        node.child.wait(60)
    (b.folder / "data").rename(b.folder / "lost")
    b.run("restore", "backups/daily", "--data-dir", "data")
    client = b.start().connect(database=1)
    for command in ["SET", "k", 1], ["INCR", "k"], ["EVAL", "redis.pcall('SET', 'k', 1) return 1", 0]:
        fails(client.call(*command), "LOADING", "restored")
    a.start()
    eventually("the site to catch up", lambda: not client.call("INCR", "k").is_error)
    equal(client("GET", "k"), b"1")
    b.child.terminate()
    b.child.wait(60)
    a.admin("peers", "retire", "b")
    client = b.start().connect(database=1)
    eventually("the site to learn of its retirement", lambda: client.call("SET", "k", 2).is_error)
    fails(client.call("SET", "k", 2), "ERR", "retired")


class Load:
    """Clients that race for the same series of locks, and reconnect when their connection closes."""

    def __init__(self):
        self.stop, self.rounds = threading.Event(), Counter()
        self.locks, self.counts, self.pushed, self.popped = [], [], [], []

    def work(self, node, name):
        client = node.connect()
        for attempt in range(100_000):
            if self.stop.is_set():
                return
            lock, item = len(self.counts) // 8, f"{name}-{attempt}".encode()
            replies = client.pipeline([["SET", f"lock{lock}", item, "NX"], ["INCR", "n"], ["RPUSH", "queue", item],
                                       ["LMOVE", "queue", "done", "LEFT", "RIGHT"]])
            for reply in replies:
                assert reply.value.startswith(b"LOADING") if reply.is_error else reply.kind in ("closed", *"+:$"), reply
            self.locks += [(lock, item)] * (replies[0] == OK)
            self.counts += [replies[1].value] * (replies[1].kind == ":")
            self.pushed += [item] * (replies[2].kind == ":")
            self.popped += [replies[3].value] * (replies[3].kind == "$" and replies[3].value is not None)
            self.rounds[name] += replies[1].kind == ":"
            if client.failure:
                client = node.connect()

    def await_progress(self, workers):
        before = self.rounds.copy()
        eventually("every client to write", lambda: all(
            worker.result() if worker.done() else self.rounds[name] > before[name] + 10 for name, worker in workers.items()))

    def check(self, client):
        items = client("LRANGE", "queue", 0, -1) + client("LRANGE", "done", 0, -1)
        for what, values in {"locks": [lock for lock, _ in self.locks], "counts": self.counts, "pops": self.popped, "items": items}.items():
            assert values and len(values) == len(set(values)), f"{what} repeat: {Counter(values).most_common(3)}"
        equal(client("MGET", *(f"lock{lock}" for lock, _ in self.locks)), [holder for _, holder in self.locks])
        # A move sends all pending replies, so no write has happened without one either.
        equal(set(self.pushed) ^ set(items), set())
        equal(int(client("GET", "n")), len(self.counts))


def move(home, successor):
    """On a busy machine, the command may refuse at first because the successor is behind."""
    def is_accepted():
        try:
            home.admin("trees", "move", "jobs", "--to", successor.site)
        except AssertionError as refusal:
            if "is behind" not in str(refusal):
                raise
            print(refusal)
            return False
        return True
    eventually("the move", is_accepted)


def a_move_under_load_loses_no_write_and_grants_no_lock_twice(new_node):
    a, b = linked(new_node)
    load = Load()
    with ThreadPoolExecutor(6) as pool:
        workers = {name: pool.submit(load.work, node, name) for name, node in enumerate([a, b] * 3)}
        try:
            for home, successor in [(a, b), (b, a)] * 2:
                idle = [client for node in (a, b) for client in (subscribed(node, "SUBSCRIBE", "c"), blocked_on(node, "empty"))]
                home.await_blocked(2)
                load.await_progress(workers)
                move(home, successor)
                for client in idle:
                    closes(client)
                load.await_progress(workers)
                equal(site_of(subscribed(home, "GET", "n")), successor.site)
        finally:
            load.stop.set()
    for worker in workers.values():
        worker.result()
    load.check(b.connect())
    print(f"4 moves with {len(load.counts)} increments and {len(load.locks)} locks")


def the_home_moves_only_to_a_site_that_has_its_database(new_node):
    a, b = new_node("a"), new_node("b")
    b.configure(a, databases=["cache"]).start()
    a.configure(b).start().await_reply("INCR", "ready")
    try:
        outcome = a.admin("trees", "move", "jobs", "--to", "b")
    except AssertionError as refusal:
        outcome = str(refusal)
    assert "redis.databases" in outcome, outcome
    equal(a.connect()("INCR", "n"), 1)


def health_reports_the_stopped_scripts_of_writers(new_node):
    node = new_node("a").configure().start()
    fails(node.connect("reader").call("EVAL", "table.insert({}, -2e9, 1)", 0), "limit")
    fails(node.connect().call("EVAL", "error('an ordinary error')", 0), "ordinary")
    node.connect()("RPUSH", "backlog", *range(2000))
    node.connect()("EVAL", "redis.call('LPOP', 'backlog', 2000) for _ = 1, 1100000 do end", 0)
    assert "redis_script_stopped" not in node.problems()
    too_large = "local value = ('x'):rep(1e6) for key = 1, 30 do redis.call('DEL', key) redis.call('SET', key, value) end"
    endless = "while true do redis.call('SET', 'k', 1) redis.call('DEL', 'k') for _ = 1, 5000 do end end"
    for database, (script, reason) in enumerate([(too_large, "limit"), (endless, "seconds")]):
        client = node.connect(database=database)
        fails(client.call("EVAL", script, 0), reason)
        equal((client("DBSIZE"), node.problems().count("redis_script_stopped")), (0, database + 1))


def run(options):
    def pubsub_through_another_site_matches_redis(new_node):
        pubsub.compare_sequences(options, linked(new_node)[1].connect, min(options.count, 5), can_reset=False)

    def a_moved_session_behaves_like_an_unmoved_one(new_node):
        pooled.compare_sessions(new_node, options.seed)

    return nodes.run_checks(options, [
        *pooled.CHECKS, a_moved_session_behaves_like_an_unmoved_one,
        the_lesser_of_the_rights_of_client_and_peer_applies, a_broken_link_closes_connections_and_new_ones_get_loading,
        a_restored_site_asks_for_a_retry_and_a_retired_one_does_not,
        standbys_reach_the_home_across_a_takeover, a_frozen_site_loses_its_blocked_pops, a_waiting_home_names_the_missing_site,
        a_move_under_load_loses_no_write_and_grants_no_lock_twice, a_session_moves_at_its_first_other_command,
        sites_may_number_their_databases_differently, pops_and_locks_need_a_home_once_there_is_a_peer, connections_move_over_mutual_tls,
        clients_survive_a_restart_and_a_retirement_of_the_home, pubsub_through_another_site_matches_redis,
        the_home_moves_only_to_a_site_that_has_its_database, health_reports_the_stopped_scripts_of_writers])
