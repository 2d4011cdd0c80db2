"""The requests and commands that scripts/scaling measures, and the reasons why it leaves others out.

tests/scripts/scaling_test.py checks that each command and request is in one of the two lists. An admin request is measured
through its command.
"""

from dataclasses import dataclass, replace

TREE = "/v1/trees/orders"
CONSUMERS = f"{TREE}/streams/__ds/subscriptions"


@dataclass(frozen=True)
class Probe:
    """A request, such as `GET /metrics`, or the arguments of a command.

    `{n}` becomes a new number in each run, `{config}` the site's configuration, `{folder}` its folder, and `{file}` a file
    with the body. In a body, `{port}` becomes a free port.
    """

    text: str
    body: object = None
    # Its result is small, but its purpose is to process all data, or to check every tree.
    reads_all: bool = False
    # What runs before and after it, without being measured.
    before: tuple[Probe, ...] = ()
    after: tuple[Probe, ...] = ()
    # It never ends, so the measurement ends with its first line.
    is_endless: bool = False


def following(before: str | Probe, text: str) -> Probe:
    return Probe(text, before=(Probe(before) if isinstance(before, str) else before,))


def pair(first: str | Probe, second: str) -> tuple[Probe, Probe]:
    """Returns the probes of two commands, of which the second undoes the first."""
    first = Probe(first) if isinstance(first, str) else first
    return replace(first, after=(Probe(second),)), replace(following(first, second), reads_all=first.reads_all)


SET = {"ops": [{"op": "set", "key": "new-{n}", "value": "v"}]}
BATCH = {"trees": {"orders": SET, "tenant-0": SET}}
NEW_SAGA = Probe("POST /v1/sagas/new-{n}/prepare", BATCH)
NEW_STREAM = Probe(f"PUT {TREE}/streams/new/{{n}}", [1, 2])
NEW_CONSUMER = Probe(f"PUT {CONSUMERS}/new-{{n}}", {"type": "pull-wake", "streams": ["long"], "from": "beginning"})
CLAIM = Probe(f"POST {CONSUMERS}/new-{{n}}/claim", {"worker": "w", "item": True})
ADD_STREAM = Probe(f"POST {CONSUMERS}/new-{{n}}/streams", {"streams": ["short/0"]})
# The requests of a worker get their token and their body from the last claim.
WORKER_ACTIONS = ("ack", "release", "retry", "dead-letter")
FAILED_ITEM = (NEW_CONSUMER, CLAIM, Probe(f"POST {CONSUMERS}/new-{{n}}/retry"))
NEW_READER = Probe("watch orders --as new-{n} --from beginning -- cat", is_endless=True)
# Its tree stays empty, so it needs no receiver.
NEW_SINK = Probe("sinks add {file}", 'name = "new-{n}"\ntype = "http"\ntree = "tenant-1"\nurl = "http://127.0.0.1:{port}/"')
NEW_PEER = Probe("peers add new-{n} --tree tenant-0", reads_all=True)
BACKUP = Probe("backup nightly", reads_all=True)
RESTORE = Probe("restore {folder}/backups/nightly --data-dir {folder}/restored-{n}", reads_all=True)
PAGES = ("/", "/ui/main.js", "/openapi.json", "/healthz", "/metrics", "/v1/status", "/v1/status/history", "/v1/sagas")
LISTS = ("trees", "peers", "edges", "sinks", "sources", "readers")

REQUESTS = [
    *(Probe(f"GET {path}") for path in PAGES),
    *(Probe(f"GET /v1/admin/{name}") for name in (*LISTS, "sink-settings", "trees/orders/dead-letters")),
    Probe("GET /readyz", reads_all=True),
    Probe(f"GET {TREE}/keys/order%2F000000001"),
    Probe(f"PUT {TREE}/keys/new-{{n}}", "paid"),
    Probe(f"DELETE {TREE}/keys/new-{{n}}"),
    Probe(f"POST {TREE}/keys/views", {"op": "increment", "by": 1}),
    Probe(f"POST {TREE}/keys/cart", {"op": "add", "elements": ["new-{n}"]}),
    Probe(f"GET {TREE}/elements/cart?limit=10"),
    Probe(f"GET {TREE}/elements?key=ranks&limit=10&reverse=true"),
    Probe(f"GET {TREE}/keys?prefix=order/&limit=10"),
    *(Probe(f"GET {TREE}/keys?prefix={prefix}/&limit=1") for prefix in ("job", "session", "counter")),
    Probe(f"GET {TREE}/keys?limit=10"),
    Probe(f"DELETE {TREE}/keys?from=none/{{n}}&to=none/{{n}}z"),
    Probe(f"POST {TREE}/delete-where", {"prefix": "none/", "value": "v"}),
    Probe(f"POST {TREE}/batch", SET),
    Probe("POST /v1/batch", BATCH),
    *pair(NEW_SAGA, "POST /v1/sagas/new-{n}/abort"),
    following(NEW_SAGA, "POST /v1/sagas/new-{n}/commit"),
    following(NEW_SAGA, "GET /v1/sagas/new-{n}"),
    Probe(f"GET {TREE}/trace?key=order/000000001"),
    Probe(f"GET {TREE}/saturation"),
    Probe(f"GET {TREE}/digest", reads_all=True),
    Probe(f"GET {TREE}/export"),
    Probe(f"GET {TREE}/streams?limit=10"),
    Probe(f"GET {TREE}/streams/long?offset=now"),
    Probe(f"GET {TREE}/streams/short/0?offset=-1"),
    *pair(NEW_STREAM, f"DELETE {TREE}/streams/new/{{n}}"),
    Probe(f"POST {TREE}/streams/long", {"order": 1}),
    Probe(f"GET {TREE}/streams/__ds/jwks.json"),
    Probe(f"GET {CONSUMERS}"),
    Probe(f"GET {CONSUMERS}/worker-0"),
    *pair(NEW_CONSUMER, f"DELETE {CONSUMERS}/new-{{n}}"),
    Probe(f"PUT {CONSUMERS}/pattern-{{n}}", {"type": "pull-wake", "pattern": "none/{n}/*"}),
    replace(ADD_STREAM, before=(NEW_CONSUMER,)),
    Probe(f"DELETE {CONSUMERS}/new-{{n}}/streams/short/0", before=(NEW_CONSUMER, ADD_STREAM)),
    replace(CLAIM, before=(NEW_CONSUMER,)),
    *(Probe(f"POST {CONSUMERS}/new-{{n}}/{action}", before=(NEW_CONSUMER, CLAIM)) for action in WORKER_ACTIONS),
    *pair(f"POST {CONSUMERS}/worker-0/pause", f"POST {CONSUMERS}/worker-0/resume"),
    Probe(f"POST {CONSUMERS}/new-{{n}}/skip", before=FAILED_ITEM),
    Probe(f"POST {CONSUMERS}/worker-0/restart", {"stream": "short/0"}),
    Probe("POST /v1/admin/trees/orders/snapshot", reads_all=True),
]

COMMANDS = [
    Probe("get orders order/000000001"),
    *pair("put orders new-{n} paid", "delete orders new-{n}"),
    *pair("expire orders order/000000002 1h", "persist orders order/000000002"),
    Probe("delete-range orders none/{n} none/{n}z"),
    Probe("delete-where orders --prefix none/ --value v"),
    Probe("scan orders --prefix job/"),
    Probe("scan orders --prefix order/"),
    Probe("increment orders views"),
    *pair("elements add orders cart new-{n}", "elements remove orders cart new-{n}"),
    *pair("fields set orders stock new-{n} 1", "fields remove orders stock new-{n}"),
    *pair("scores set orders ranks new-{n} 1", "scores remove orders ranks new-{n}"),
    *pair("lists push orders queue new-{n}", "lists pop orders queue"),
    *(Probe(f"{kind} orders {key} 000000001") for kind, key in (("elements get", "cart"), ("fields get", "stock"), ("scores get", "ranks"))),
    *(Probe(f"{kind} increment orders {key} 000000001") for kind, key in (("fields", "stock"), ("scores", "ranks"))),
    *(Probe(f"{kind} list orders {key} --limit 10") for kind, key in (("elements", "cart"), ("fields", "stock"), ("scores", "ranks"), ("lists", "queue"))),
    Probe("batch {file}", BATCH),
    *pair(Probe("sagas prepare new-{n} {file}", BATCH), "sagas abort new-{n}"),
    *(following(NEW_SAGA, f"sagas {verb} new-{{n}}") for verb in ("show", "commit")),
    *(Probe(f"{noun} list") for noun in (*LISTS, "sagas")),
    NEW_READER,
    following(NEW_READER, "readers remove new-{n}"),
    Probe("streams list --tree orders"),
    *pair("streams create new/{n} --tree orders", "streams delete new/{n} --tree orders"),
    Probe("streams fork long new/{n} --tree orders"),
    Probe("streams append long 1 --tree orders"),
    Probe("streams read long --tree orders"),
    Probe("streams follow short/0 --from -1 --tree orders", is_endless=True),
    *(following(NEW_STREAM, f"streams {verb} --tree orders") for verb in ("close new/{n}", "trim new/{n} 2")),
    Probe("consume short/0 --as new-{n} --drain --tree orders -- true"),
    *(Probe(f"consumers {verb} --tree orders") for verb in ("list", "show worker-0", "restart worker-0 short/0")),
    *pair("consumers pause worker-0 --tree orders", "consumers resume worker-0 --tree orders"),
    Probe("consumers skip new-{n} --tree orders", before=FAILED_ITEM),
    following(NEW_CONSUMER, "consumers remove new-{n} --tree orders"),
    Probe("load orders {file}", {"key": "new-{n}", "value": "v"}),
    Probe("dump orders -"),
    *pair(NEW_SINK, "sinks remove new-{n}"),
    Probe("sinks change new-{n} timeout=20s", before=(NEW_SINK,), after=(Probe("sinks remove new-{n}"),)),
    *pair("sinks pause audit", "sinks resume audit"),
    *(Probe(f"sinks {verb}") for verb in ("restart audit", "reset audit --to now")),
    Probe("sinks resend audit --key order/000000001"),
    Probe("dead-letters list orders"),
    Probe("sources tables"),
    Probe("trace orders order/000000001"),
    *(Probe(name, reads_all=True) for name in ("status", "problems", "doctor")),
    # A change of the trees or peers is checked together with the whole configuration, and a peer has a link for each tree.
    *pair(Probe("trees create new-{n}", reads_all=True), "trees delete new-{n} --force"),
    Probe("trees set tenant-0 consistency=causal", reads_all=True),
    *pair(NEW_PEER, "peers remove new-{n}"),
    *pair(Probe("peers pause us", reads_all=True), "peers resume us"),
    *(Probe(f"peers {verb}", reads_all=True) for verb in ("restart us", "retire us --dry-run")),
    Probe("peers set new-{n} forward=false", reads_all=True, before=(NEW_PEER,), after=(Probe("peers remove new-{n}"),)),
    *(Probe(f"config {verb} {{config}}", reads_all=True) for verb in ("check", "show")),
    Probe("gc orders --dry-run"),
    BACKUP,
    Probe("backup check {folder}/backups/nightly", reads_all=True, before=(BACKUP,)),
    replace(RESTORE, before=(BACKUP,)),
    *(Probe(f"wal {verb} {{folder}}/restored-{{n}}", reads_all=True, before=(BACKUP, RESTORE)) for verb in ("inspect", "verify", "repair")),
    Probe("serve", reads_all=True),
]

# These run last, when the peer is back and has caught up.
COMMANDS_WITH_PEER = [
    Probe("verify orders --peer us", reads_all=True),
    # Both read the status of every site, as `doctor` does.
    *pair(Probe("invite shop-{n}=localhost --edge", reads_all=True), "invite --cancel shop-{n}"),
    Probe("tokens rotate admin --at us"),
    following(NEW_STREAM, "streams move new/{n} --to us --tree orders"),
    following(NEW_CONSUMER, "consumers move new-{n} --to us --tree orders"),
    Probe("peers reseed us --tree tenant-0"),
]

# The requests that a command above sends.
SENT_BY_COMMANDS = {f"GET {TREE}/changes": "watch", f"POST {TREE}/import": "load", f"POST {TREE}/verify": "verify"}

LEFT_OUT = {
    "It reads no data of a site": "playground, demo, init, config example, config from-debezium, certificates, problems explain, bench, generate",
    "It needs a fault first, and the simulation covers it": (
        "streams failover, streams rolled-back, consumers failover, sinks accept, sinks skip, sinks takeover, sources takeover, "
        "problems accept, trees accept-loss, peers seal, dead-letters show, dead-letters replay, dead-letters drop"
    ),
    "It needs another system: a store, a mailbox, Redis, Kafka or PostgreSQL": (
        "site, nodes, stores, peers resend, peers read-bundles, import, sources pause, sources resume, sources reset, "
        "sources resync, sources remove"
    ),
    "It needs a connected shop, and the benchmark of a thousand shops covers its link": "edges set, edges renew",
    "It needs a tree with a home, and changes one record": "trees move",
    "It is the `ack` of a webhook": f"POST {CONSUMERS}/NAME/callback",
    "It stores one cursor": f"POST {TREE}/readers/NAME",
}
