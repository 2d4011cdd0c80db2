//! Three sites with default settings work under load, and one is killed permanently at a random moment. The survivors
//! keep going by themselves, one command retires the site, and a new site replaces it.

mod clients;
mod sites;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use tidewire_core::random::Random;

use self::clients::{Clients, EFFECTS, SHARED};
use self::sites::Sites;
use super::super::server::Server;
use super::super::{now, pause, seed, sized};
use super::broker::Broker;
use super::{check_last_values, check_order, fresh, read_until_quiet, told};

/// The first three sites. Each is the home of a stream and of its consumer, which are both named after it.
const NAMES: [&str; 3] = ["eu-west", "us-east", "ap-south"];
/// The time within which a survivor must show a write of the other.
const SHOWN_WITHIN_SECONDS: usize = 10;
/// The limit for every wait that has no promised bound.
const PATIENCE_SECONDS: u64 = 60;

/// The random choices of one round. Sites are given as indexes into [`NAMES`].
#[derive(Debug)]
struct Plan {
    lost: usize,
    heir: usize,
    /// The other survivor.
    bystander: usize,
    /// A survivor that stops receiving from the lost site just before the kill, and so lacks its last writes. On
    /// loopback, both would otherwise nearly always have the same ones.
    left_behind: Option<usize>,
    kill_after_millis: u64,
}

impl Plan {
    fn new(seed: u64, random: &Random) -> Self {
        let below = |end: u64| usize::try_from(random.below(end)).expect("small");
        let lost = below(3);
        let heir = (lost + 1 + below(2)) % 3;
        let bystander = 3 - lost - heir;
        // Any three rounds in a row include all three cases.
        let left_behind = [None, Some(heir), Some(bystander)][usize::try_from(seed % 3).expect("small")];
        Self { lost, heir, bystander, left_behind, kill_after_millis: random.below(1_500) }
    }
}

#[test]
#[ignore = "needs Kafka: scripts/test services"]
fn needs_kafka_losing_a_site_is_routine() {
    let broker = Broker::given();
    let rounds =
        std::env::var("TIDEWIRE_ROUNDS").ok().map_or(sized(3, 50), |text| text.parse().expect("a number"));
    for seed in (seed()..).take(rounds) {
        println!("losing a site: TIDEWIRE_SEED={seed}");
        round(&broker, seed);
    }
}

fn round(broker: &Broker, seed: u64) {
    let (random, begun) = (Random::from_seed(seed), now());
    let plan = Plan::new(seed, &random);
    println!("{plan:?}");
    let passed = |step: &str| println!("{:6.1} s  {step}", begun.elapsed().as_secs_f64());
    let mut sites = Sites::start(broker, &plan, seed);
    let clients = Clients::default();
    Clients::create_streams(&sites.first);

    let (delay, replacement) = std::thread::scope(|scope| {
        let _running = clients.stop_when_dropped();
        sites.first.iter().for_each(|site| clients.start(scope, site, &random));
        wait_for("every site has done every kind of work", || clients.has_worked_everywhere());
        sites.await_deliveries();
        pause(plan.kill_after_millis);
        let killed = kill(&mut sites, &clients, &plan);
        passed("killed");

        let delay = check_survivors(sites.survivors(), &clients, killed);
        passed("the survivors show each other's writes, and have all writes with two replicas");
        sites.retire();
        passed("retired");
        clients.await_effects_of_new_items(sites.survivors());
        passed("every stream and consumer works");

        let replacement = sites.add_replacement();
        clients.start(scope, &replacement, &random);
        wait_for("the new site takes writes", || clients.require_writes(replacement.id(), 3));
        passed("replaced");
        (delay, replacement)
    });

    let [heir, bystander] = sites.survivors();
    let all = [heir, bystander, &replacement];
    Clients::drain(heir);
    wait_for("the digests are equal", || {
        let digests = all.map(|site| site.api().digest());
        let is_equal = digests[0].is_some() && digests.iter().all(|digest| *digest == digests[0]);
        is_equal.then_some(()).ok_or_else(|| format!("{digests:?}"))
    });
    let (tree, replicated) = (heir.api().scan(), clients.replicated());
    all.iter().for_each(|site| require_all(site, &replicated).expect("writes with two replicas stay"));
    let items = check_effects(heir, &tree, &clients.items_to_keep(NAMES[plan.lost]));
    let messages = check_topics(broker, &sites.topics, heir, &tree);
    all.iter().for_each(|site| wait_for("health is ok", || require_health(site)));
    println!(
        "round {seed} passed in {:.1?}: writes shown within {delay:.1?}, {} with two replicas, {items} items, \
         {messages} messages",
        begun.elapsed(),
        replicated.len()
    );
}

/// Repeats a check until it passes. Fails with the last complaint if that takes too long.
fn wait_for(what: &str, mut check: impl FnMut() -> Result<(), String>) {
    let deadline = now() + Duration::from_secs(PATIENCE_SECONDS);
    while let Err(complaint) = check() {
        assert!(now() < deadline, "not within {PATIENCE_SECONDS} s: {what}: {complaint}");
        pause(100);
    }
}

/// Kills the site that the plan names, and returns when that happened.
fn kill(sites: &mut Sites, clients: &Clients, plan: &Plan) -> Instant {
    if sites.cut_link() {
        let lost = NAMES[plan.lost];
        let enough = clients.replicated_by(lost) + 3;
        wait_for("writes reach only one survivor", || clients.require_writes(lost, enough));
    }
    let killed = now();
    sites.first[plan.lost].kill();
    killed
}

/// Checks what must hold before anyone runs a command. Returns the longest time that a write took to be shown.
fn check_survivors(survivors: [&Server; 2], clients: &Clients, killed: Instant) -> Duration {
    let first = exchange_writes(survivors, "after-the-kill", killed);
    let replicated = clients.replicated();
    for site in survivors {
        wait_for("every write with two replicas is on both survivors", || require_all(site, &replicated));
    }
    // The first exchange may have overtaken the last writes of the lost site. This one depends on them.
    first.max(exchange_writes(survivors, "later", now()))
}

/// Writes on both survivors, and demands that each shows the other's write in time after `since`. The writes of a site
/// are shown in order, so this covers all of their earlier writes too.
fn exchange_writes(survivors: [&Server; 2], name: &str, since: Instant) -> Duration {
    let key = |site: &Server| format!("probe/{}/{name}", site.id());
    for site in survivors {
        assert!(site.api().wrote(&key(site), name), "{} refuses a write", site.id());
    }
    let ([first, second], limit) = (survivors, crate::processes::time_limit(SHOWN_WITHIN_SECONDS));
    for (writer, reader) in [(first, second), (second, first)] {
        let api = reader.api();
        while api.value(&key(writer)).is_none() && since.elapsed() <= limit {
            pause(20);
        }
        assert!(
            since.elapsed() <= limit,
            "{} does not show {} within {limit:?}:\n{}",
            reader.id(),
            key(writer),
            reader.tidewire(&["status"]).1
        );
    }
    since.elapsed()
}

fn require_all(site: &Server, writes: &BTreeMap<String, String>) -> Result<(), String> {
    let found = site.api().scan();
    let missing: Vec<_> = writes.iter().filter(|(key, value)| found.get(*key) != Some(value)).collect();
    match missing.first() {
        Some(first) => Err(format!("{} lacks {} writes, such as {first:?}", site.id(), missing.len())),
        None => Ok(()),
    }
}

fn require_health(site: &Server) -> Result<(), String> {
    let health = &site.api().json("/v1/status").unwrap_or_default()["health"];
    (health["state"] == "ok").then_some(()).ok_or_else(|| format!("{}: {health}", site.id()))
}

/// Checks that each item of each stream has had its effect once, and that nothing else has. Returns the number of items.
fn check_effects(site: &Server, tree: &BTreeMap<String, String>, to_keep: &[String]) -> usize {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for (_, item) in tree.iter().filter(|(key, _)| key.starts_with(EFFECTS)) {
        *counts.entry(item.as_str()).or_default() += 1;
    }
    let mut items = BTreeSet::new();
    for stream in NAMES {
        let (code, output) = site.tidewire(&["streams", "read", stream]);
        assert_eq!(code, Some(0), "{output}");
        for item in output.lines() {
            assert_eq!(
                counts.remove(item),
                Some(1),
                "the number of effects of {item} in the stream {stream}"
            );
            items.insert(item.to_owned());
        }
    }
    assert!(counts.is_empty(), "effects of items that are in no stream: {counts:?}");
    let dropped: Vec<_> = to_keep.iter().filter(|item| !items.contains(*item)).collect();
    assert!(dropped.is_empty(), "acknowledged items are in no stream: {dropped:?}");
    items.len()
}

/// Checks that each topic has no change twice, and every write without a concurrent rival. Only the shared keys have
/// rivals, and they must end with the values of the tree. Returns the number of messages in all topics.
fn check_topics(broker: &Broker, topics: &[String], site: &Server, tree: &BTreeMap<String, String>) -> usize {
    let changes = told(&site.api());
    let last: BTreeMap<&str, &str> =
        changes.iter().map(|change| (change.key.as_str(), change.dot.as_str())).collect();
    let unrivalled = changes.iter().filter(|change| !change.key.starts_with(SHARED));
    let wanted: BTreeSet<&str> =
        unrivalled.map(|change| change.dot.as_str()).chain(last.into_values()).collect();
    // A repeat that the takeover caused comes before the last wanted change, so a short silence is enough.
    let check = |topic: &String| {
        let messages = read_until_quiet(broker, topic, &wanted, 3);
        let fresh = fresh(&messages);
        assert_eq!(fresh.len(), messages.len(), "{topic} has some changes twice");
        check_order(&fresh);
        check_last_values(&messages, tree);
        messages.len()
    };
    let counts = std::thread::scope(|scope| {
        let readers: Vec<_> = topics.iter().map(|topic| scope.spawn(move || check(topic))).collect();
        readers.into_iter().map(|reader| reader.join().ok()).collect::<Option<Vec<usize>>>()
    });
    assert!(counts.is_some(), "a topic failed its checks:\n{}", site.tidewire(&["status"]).1);
    counts.into_iter().flatten().sum()
}
