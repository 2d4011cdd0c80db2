//! Three sites write orders together with their events, and a sink delivers the events through every kind of failure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc::{Receiver, TryRecvError, sync_channel};

use serde_json::json;

use super::super::api::Api;
use super::super::server::Server;
use super::super::{TREE, eventually, pause, random, sized};
use super::PARTITIONS;
use super::broker::Broker;
use super::topic::Topic;

const SITES: [&str; 3] = ["a", "b", "c"];
/// A stream that starts on `b` and moves to `a`, from where the retirement moves it again.
const MOVING: &str = "outbox/moving";

fn sink(broker: &Broker, name: &str, topic: &str, more: &str) -> String {
    format!(
        "[[sinks]]\nname = '{name}'\ntree = '{TREE}'\ntype = 'kafka'\nbrokers = '{}'\ntopic = '{topic}'\n\
         partitions = {PARTITIONS}\n{more}\n",
        broker.address
    )
}

fn wrote_order(api: &Api, order: &str, stream: &str) -> bool {
    api.wrote_operations(&[
        json!({"op": "set", "key": order, "value": stream}),
        json!({"op": "append", "stream": stream, "value": order}),
    ])
}

/// Writes until the sender of `running` is dropped. A batch fails while the site is down or not the stream's home.
fn write_orders(site: &str, port: u16, running: &Receiver<()>) {
    let (api, own) = (Api::new(port), format!("outbox/{site}"));
    for number in (0..100_000).take_while(|_| running.try_recv() == Err(TryRecvError::Empty)) {
        wrote_order(&api, &format!("order-{site}-{number}"), if number % 3 == 0 { MOVING } else { &own });
        pause(20);
    }
}

/// Repeats a command until it succeeds.
fn run(site: &Server, arguments: &[&str]) {
    eventually(&arguments.join(" "), 180, || (site.tidewire(arguments).0 == Some(0)).then_some(()));
}

/// A consumer of committed messages, which checks each one as it arrives.
struct Events {
    topic: Topic,
    /// The stream of each order.
    orders: BTreeMap<String, String>,
    last_numbers: BTreeMap<String, u64>,
    scanned: usize,
}

impl Events {
    fn read_until(&mut self, what: &str, is_done: impl Fn(&Self) -> bool) {
        eventually(what, 180, || {
            while !is_done(self) {
                let message = self.topic.next()?;
                let number = message.headers["tw-position"]
                    .split_once('_')
                    .and_then(|(_, number)| number.parse().ok());
                let last = self.last_numbers.entry(message.key.clone()).or_default();
                *last += 1;
                assert_eq!(number, Some(*last), "{message:?}");
                self.scanned += usize::from(!message.headers.contains_key("tw-dot"));
                assert_eq!(self.orders.insert(message.value.expect("no tombstone"), message.key), None);
            }
            Some(())
        });
    }

    /// Writes an order on a site, and waits for its event.
    fn pass(&mut self, site: &Server, name: &str, stream: &str) {
        let mut attempts = (0..).map(|attempt| format!("order-{name}-{attempt}"));
        let order =
            eventually(name, 180, || attempts.next().filter(|order| wrote_order(&site.api(), order, stream)));
        self.read_until(&order, |events| events.orders.contains_key(&order));
    }
}

#[test]
#[ignore = "needs Kafka: scripts/test services"]
fn needs_kafka_each_event_of_an_outbox_arrives_once_and_in_order() {
    let (broker, random, name) =
        (Broker::given(), random("outbox"), format!("outbox-{}", std::process::id()));
    let more = "delivery = 'exactly_once'\nstreams = ['outbox/**']\nowner = 'a'\nmin_replicas = 2";
    let mut sites = SITES.map(Server::new);
    for site in &sites {
        let others = sites.iter().filter(|other| other.id() != site.id());
        let peers: Vec<_> = others.map(|other| (other.id(), other.replication_port())).collect();
        site.configure(&peers, &sink(&broker, &name, &name, more));
    }
    sites.iter_mut().for_each(Server::start);
    super::topic::create(&broker.address, &name, PARTITIONS);
    let topic = Topic::open(&broker.address, &name, PARTITIONS);
    let mut events = Events { topic, orders: BTreeMap::new(), last_numbers: BTreeMap::new(), scanned: 0 };
    events.pass(&sites[1], "first", MOVING);
    eventually("every site has the stream", 180, || (!sites[2].api().scan().is_empty()).then_some(()));

    let kill_some = |sites: &mut [Server], count: usize| {
        for kill in 0..count {
            // Every other kill hits the first site, which owns the sink.
            let at = if kill % 2 == 0 { 0 } else { random.below(sites.len() as u64) };
            let site = &mut sites[usize::try_from(at).expect("small")];
            pause(random.below(sized(500, 4_000) as u64));
            site.kill();
            site.start();
        }
    };
    std::thread::scope(|scope| {
        let _running = sites.each_ref().map(|site| {
            let ((sender, running), id, port) = (sync_channel(1), site.id(), site.http_port());
            scope.spawn(move || write_orders(id, port, &running));
            sender
        });
        kill_some(&mut sites, sized(1, 7));
        run(&sites[1], &["streams", "move", MOVING, "--to", "a", "--tree", TREE]);
        events.pass(&sites[0], "moved", MOVING);
        run(&sites[0], &["peers", "reseed", "c"]);
        eventually("the seed arrives", 180, || {
            sites[0].api().counter("tidewire_reseeds_total").filter(|n| *n > 0.0)
        });
        kill_some(&mut sites, sized(1, 7));
        // Losing the owner during a scan would halt the sink. The first of these may be part of the scan.
        events.pass(&sites[2], "seeded", "outbox/c");
        events.pass(&sites[2], "scanned", "outbox/c");
        sites[0].kill();
        run(&sites[1], &["peers", "retire", "a"]);
        kill_some(&mut sites[1..], sized(0, 6));
    });

    // Nothing is appended after these, so any repeated event comes before them.
    let streams: BTreeSet<String> = sites[1].api().scan().into_values().collect();
    for (number, stream) in streams.iter().enumerate() {
        events.pass(&sites[if stream == "outbox/c" { 2 } else { 1 }], &format!("last{number}"), stream);
    }
    assert_eq!(events.orders, sites[1].api().scan());
    println!("passed with {} events, of which {} came from a scan", events.orders.len(), events.scanned);
}

#[test]
#[ignore = "needs Kafka: scripts/test services"]
fn needs_kafka_a_sink_of_items_halts_at_a_compacted_topic() {
    let (broker, topic, mut site) =
        (Broker::given(), format!("compacted-{}", std::process::id()), Server::new("a"));
    let keys = sink(&broker, "keys", &topic, "topic_config = { 'cleanup.policy' = 'compact' }");
    site.configure(&[], &(keys + &sink(&broker, "items", &topic, "streams = ['**']\nowner = 'a'")));
    site.start();
    let sink_named = |name: &str| {
        site.api().json("/v1/status")?["sinks"].as_array()?.iter().find(|sink| sink["name"] == name).cloned()
    };
    assert!(site.api().wrote("creates-the-topic", "v"));
    eventually("the key is delivered", 180, || {
        sink_named("keys").filter(|sink| sink["state"] == "caught_up")
    });
    assert!(wrote_order(&site.api(), "order", "outbox/a"));
    let halted =
        eventually("the sink halts", 180, || sink_named("items").filter(|sink| sink["state"] == "halted"));
    assert!(halted["reason"].to_string().contains("is compacted") && halted["delivered"] == 0, "{halted}");
}
