"""Runs unchanged client libraries on two sites, over a cut link. Those for Node are in libraries.js."""

import os
import select
import shutil
import subprocess
import sys
import warnings
from pathlib import Path

import scenarios
import servers
from resp import HOST
from scenarios import equal

HERE = Path(__file__).parent


def install(name):
    command = [servers.ROOT / "scripts/cached-install", HERE / name]
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=660, check=True).stdout.strip()


def urls(sites, database=0):
    return [f"redis://{HOST}:{port}/{database}" for port in sites.ports]


def redis_py(sites, protocol):
    import redis

    a, b = (redis.Redis(HOST, port, protocol=protocol, client_name="test", decode_responses=True, socket_timeout=30)
            for port in sites.ports)
    views, cart, scores, queue, balance = (f"py{protocol}:{name}" for name in ("views", "cart", "scores", "queue", "balance"))
    equal((a.ping(), a.client_getname(), a.info()["loading"]), (True, "test", 0))
    equal(a.pipeline().set(balance, 10, ex=1000).incrby(balance, 5).get(balance).execute(), [True, 15, "15"])
    with a.pipeline() as pipeline:
        pipeline.watch(balance)
        a.decr(balance)
        pipeline.multi()
        try:
            pipeline.set(balance, 0).execute()
            raise AssertionError("WATCH missed a write")
        except redis.WatchError:
            pass
    equal(a.hset(cart, mapping={"tea": 1}), 1)
    yield
    for site, item in (a, "milk"), (b, "bread"):
        pipeline = site.pipeline(transaction=False)
        for _ in range(100):
            pipeline.incr(views)
        pipeline.hset(cart, item, 1).hincrby(cart, "tea", 2).zincrby(scores, 1.5, "ann").rpush(queue, item).execute()
    yield
    for site in a, b:
        equal(site.mget(views, balance), ["200", "14"])
        equal(site.hgetall(cart), {"tea": "5", "milk": "1", "bread": "1"})
        equal([tuple(pair) for pair in site.zrange(scores, 0, -1, withscores=True)], [("ann", 3.0)])
        equal(sorted(site.lrange(queue, 0, -1)), ["bread", "milk"])
        equal(set(site.scan_iter(f"py{protocol}:*", count=2)), {views, cart, scores, queue, balance})


def redis_py_lock(sites):
    import redis

    a, b = (redis.Redis(HOST, port, socket_timeout=30) for port in sites.ports)
    held = a.lock("lock", timeout=1000)
    equal((held.acquire(blocking=False), a.lock("lock").acquire(blocking=False)), (True, False))
    equal((held.extend(1000), held.owned()), (True, True))
    assert 1700 < a.ttl("lock") <= 2000
    equal(held.reacquire(), True)
    yield
    equal(b.lock("lock").acquire(blocking=False), False)
    held.release()
    # The price of `local_conditions`: each site grants a lock that the other has not reported.
    equal([site.lock("contested", timeout=1000).acquire(blocking=False) for site in (a, b)], [True, sites.are_separate])
    yield
    with b.lock("lock", timeout=1000, blocking=False):
        pass
    yield
    equal([site.exists("lock") for site in (a, b)], [0, 0])


def django_cache(sites, backend, database):
    from django.conf import settings
    from django.utils.module_loading import import_string

    if not settings.configured:
        settings.configure()
    a, b = (import_string(backend)(url, {"KEY_PREFIX": backend}) for url in urls(sites, database))
    equal((a.add("page", {"title": "Home"}, 1000), a.add("page", "other")), (True, False))
    a.set_many({"one": 1, "two": [2], "views": 0, "session": "ann"}, 1000)
    equal(a.get_many(["one", "two", "three"]), {"one": 1, "two": [2]})
    equal((a.touch("one", None), a.has_key("one"), a.delete("two"), a.get_or_set("three", 3)), (True, True, True, 3))
    yield
    equal(b.get("page"), {"title": "Home"})
    for _ in range(20):
        a.incr("views")
        b.incr("views", 2)
    a.delete("session")
    equal(b.touch("session", 2000), sites.are_separate)
    yield
    for site in a, b:
        equal((site.get("views"), site.get("session")), (60, None))
    if hasattr(a, "delete_pattern"):
        assert 700 < b.ttl("views") <= 1000
        equal(sorted(b.keys("*")), ["one", "page", "three", "views"])
        equal(b.delete_pattern("*"), 4)
    else:
        b.clear()
    yield
    for site in a, b:
        equal(site.get_many(["page", "one", "three", "views"]), {})


def django_names_both_settings(binary: str) -> None:
    """Without `home` or `local_conditions`, a cache works until its first `add`."""
    from django.utils.module_loading import import_string
    from redis import ResponseError

    with servers.two_sites(binary) as sites:
        for backend in "django.core.cache.backends.redis.RedisCache", "django_redis.cache.RedisCache":
            cache = import_string(backend)(urls(sites)[0], {})
            cache.set("page", 1)
            try:
                cache.add("other", 1)
                raise AssertionError(f"{backend} was not refused")
            except ResponseError as error:
                assert "`home`" in str(error) and "`local_conditions" in str(error), error


def flask_session(sites):
    import flask
    import redis
    from flask_session import Session

    def application(port):
        app = flask.Flask(__name__)
        app.config.update(TESTING=True, SESSION_TYPE="redis", SESSION_REDIS=redis.Redis(HOST, port, socket_timeout=30))
        Session(app)
        app.add_url_rule("/login", "login", lambda: flask.session.update(user="ann") or "")
        app.add_url_rule("/logout", "logout", lambda: flask.session.clear() or "")
        app.add_url_rule("/user", "user", lambda: flask.session.get("user", "nobody"))
        return app.test_client(use_cookies=False)

    a, b = map(application, sites.ports)
    cookie = {"Cookie": a.get("/login").headers["Set-Cookie"].split(";")[0]}
    yield
    equal(b.get("/user", headers=cookie).text, "ann")
    # Flask-Session refreshes a session with SET, so the logout has to be the later write.
    a.get("/logout", headers=cookie)
    yield
    equal([site.get("/user", headers=cookie).text for site in (a, b)], ["nobody", "nobody"])


def limits_strategy(sites, strategy):
    import limits

    a, b = (getattr(limits.strategies, strategy)(limits.storage.storage_from_string(url)) for url in urls(sites))
    limit = limits.parse("10/day")
    equal(a.hit(limit, strategy, "known"), True)
    yield
    for site in a, b:
        equal([site.hit(limit, strategy, user) for user in ("known", "new") for _ in range(3)], [True] * 6)
    yield
    # This strategy counts a user's first hit with SET, and only one of two concurrent SETs stays.
    uncounted = int(sites.are_separate and strategy == "SlidingWindowCounterRateLimiter")
    for site in a, b:
        equal([site.get_window_stats(limit, strategy, user).remaining for user in ("known", "new")], [3, 4 + uncounted])
    equal([b.hit(limit, strategy, "known") for _ in range(4)], [True, True, True, False])
    yield
    equal(a.hit(limit, strategy, "known"), False)


def node_libraries(sites, match):
    """Steps through libraries.js, which prints a line after each phase and then waits for one."""
    with servers.scratch() as folder:
        os.symlink(Path(install("package-lock.json"), "node_modules"), Path(folder, "node_modules"))
        for name in "libraries.js", "package.json":
            shutil.copy(HERE / name, folder)
        command = ["node", "libraries.js", *sites.ports, match]
        with servers.process(command, cwd=folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as node:
            for _ in range(3):
                assert select.select([node.stdout], [], [], 180)[0], "libraries.js hangs"
                equal(node.stdout.readline(), b"waiting\n")
                yield
                node.stdin.write(b"continue\n")
            assert node.wait(180) == 0, "libraries.js reported failures above"


def succeeds(*command):
    return bool(shutil.which(command[0])) and subprocess.run(command, capture_output=True, timeout=60, check=False).returncode == 0


def leave_out(reason: str) -> None:
    print(reason)
    assert not os.environ.get("CI"), "nothing may be left out when CI is set"


def build(sites, match=""):
    built = {}
    if succeeds(sys.executable, "-m", "pip", "--version"):
        sys.path.insert(1, install("requirements.txt"))
        # Unlike the clone, the cache may hold compiled modules.
        sys.dont_write_bytecode = False
        warnings.simplefilter("ignore", DeprecationWarning)
        built = {
            "redis-py with RESP2": redis_py(sites, 2),
            "redis-py with RESP3": redis_py(sites, 3),
            "redis-py's lock": redis_py_lock(sites),
            # It has a database to itself, because it clears it.
            "Django's cache": django_cache(sites, "django.core.cache.backends.redis.RedisCache", 1),
            "django-redis": django_cache(sites, "django_redis.cache.RedisCache", 0),
            "Flask-Session": flask_session(sites),
            **{f"limits, {name}": limits_strategy(sites, f"{name}RateLimiter")
               for name in ("FixedWindow", "MovingWindow", "SlidingWindowCounter")},
        }
    else:
        leave_out("pip is missing: the Python libraries are LEFT OUT")
    built = {name: scenario for name, scenario in built.items() if match in name}
    if shutil.which("npm") and succeeds("node", "-e", "process.exit(parseInt(process.versions.node) < 26 ? 1 : 0)"):
        built["the Node libraries"] = node_libraries(sites, match)
    else:
        leave_out("Node 26 or later with npm is missing: the Node libraries are LEFT OUT")
    return built


def run(options):
    with servers.two_sites(options.binary, tree_settings=servers.LOCAL_CONDITIONS) as sites:
        selected = build(sites, options.match)
        failed = scenarios.play(sites, selected)
    if "Django's cache" in selected and sites.are_separate:
        django_names_both_settings(options.binary)
    print(f"{'; '.join(selected)}: {len(failed)} failed")
    return not failed
