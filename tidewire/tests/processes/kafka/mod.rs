//! Claims about the sink and the source against a real Kafka: `scripts/test services` starts one.

pub(super) mod broker;
#[cfg(feature = "postgres")]
mod change_events;
mod fields;
mod merged_values;
mod once;
mod outbox;
mod python;
mod replaced;
mod restores;
mod site_loss;
mod source;
mod takeover;
pub(super) mod topic;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use broker::Broker;
use serde_json::{Value, json};
use tidewire_core::id::{ClusterId, OriginTag};
use topic::{Message, Topic, second_opinion};

use super::api::Api;
use super::demo::{directory_with_long_path, plain_text, tidewire_demo};
use super::server::Server;
use super::{eventually, now, pause, random, sized};

pub(super) const PARTITIONS: i32 = 6;
const KEYS: u64 = 20_000;
/// Changes of a batch.
const BATCH: u64 = 500;
/// Keys that a range delete covers.
const RANGE: u64 = 200;

fn key(number: u64) -> String {
    format!("key-{:05}", number % KEYS)
}

fn operations(batch: u64, first: u64) -> Vec<Value> {
    let operation = |at: u64| {
        // A stride without a common divisor: the keys of a batch are distinct.
        let key = key(first + at * 37);
        match at % 10 {
            0 => json!({"op": "delete", "key": key}),
            _ => json!({"op": "set", "key": key, "value": format!("{batch}-{at}-{}", "x".repeat(80))}),
        }
    };
    (0..BATCH).map(operation).collect()
}

/// Writes all changes and kills at random moments meanwhile: the broker once in twenty times, the server otherwise.
fn write_and_kill(server: &mut Server, broker: &Broker, batches: u64, kills: usize) {
    let random = random("kafka");
    let mut moments = BTreeSet::new();
    while moments.len() < kills {
        moments.insert(random.below(batches));
    }
    std::thread::scope(|scope| {
        let (mut kill, mut restart) = (0, None::<std::thread::ScopedJoinHandle<'_, ()>>);
        for batch in 0..batches {
            if moments.contains(&batch) {
                // The sink stores its position once a second: some lives end before that, others behind it.
                pause(random.below(1_500));
                kill += 1;
                if kill % 20 == 6 {
                    if let Some(before) = restart.take() {
                        before.join().expect("the broker is there again");
                    }
                    broker.kill();
                    restart = Some(scope.spawn(|| broker.restart()));
                } else {
                    server.kill();
                    server.start();
                }
            }
            let api = server.api();
            let operations = operations(batch, random.below(KEYS));
            eventually("a batch is acknowledged", 60, || api.wrote_operations(&operations).then_some(()));
            if batch % 5 == 4 {
                let from = random.below(KEYS - RANGE);
                let (from, to) = (key(from), key(from + RANGE));
                eventually("a range delete", 60, || api.deleted_range(&from, &to).then_some(()));
            }
            pause(20);
        }
    });
}

/// A change as the tree tells it.
struct Told {
    op: String,
    key: String,
    end_key: String,
    dot: String,
}

fn told(api: &Api) -> Vec<Told> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let told = |change: Value| Told {
        op: text(&change["op"]),
        key: text(&change["key"]),
        end_key: text(&change["end_key"]),
        dot: text(&change["dot"]),
    };
    api.all_changes().into_iter().map(told).collect()
}

/// Waits until the server's only sink has delivered everything. No dot tells a reader that a range delete has arrived.
fn await_delivery(server: &Server) {
    let api = server.api();
    eventually("the sink is caught up", sized(300, 900) as u64, || {
        pause(100);
        (api.json("/v1/status")?["sinks"][0]["state"] == "caught_up").then_some(())
    });
}

/// Reads until every dot in `wanted` has been seen and nothing more comes.
fn read(broker: &Broker, name: &str, wanted: &BTreeSet<&str>) -> Vec<Message> {
    read_until_quiet(broker, name, wanted, 20)
}

/// Like [`read`], but stops after `polls` polls of 100 ms without a message.
pub(super) fn read_until_quiet(
    broker: &Broker,
    name: &str,
    wanted: &BTreeSet<&str>,
    polls: u32,
) -> Vec<Message> {
    let topic = Topic::open(&broker.address, name, PARTITIONS);
    let mut missing = wanted.clone();
    let mut messages: Vec<Message> = Vec::new();
    let (patience, mut quiet) = (Duration::from_secs(120), 0);
    let mut deadline = now() + patience;
    while quiet < polls || !missing.is_empty() {
        assert!(now() < deadline, "{} dots are missing, {:?} for one", missing.len(), missing.first());
        match topic.next() {
            None => quiet += 1,
            Some(message) => {
                (quiet, deadline) = (0, now() + patience);
                if let Some(dot) = message.headers.get("tw-dot") {
                    missing.remove(dot.as_str());
                }
                messages.push(message);
            }
        }
    }
    messages
}

/// The messages without those that repeat a dot for the same key, or repair a late request and so have no dot.
fn fresh(messages: &[Message]) -> Vec<&Message> {
    let mut seen = BTreeSet::new();
    messages
        .iter()
        .filter(|message| message.headers.get("tw-dot").is_some_and(|dot| seen.insert((dot, &message.key))))
        .collect()
}

#[test]
#[ignore = "needs Kafka: scripts/test services"]
fn needs_kafka_kills_of_the_server_and_the_broker_lose_and_reorder_nothing() {
    let broker = Broker::start();
    let name = format!("claims-{}", std::process::id());
    let mut server = Server::new("eu-west");
    let sink = format!(
        "[[sinks]]\nname = \"to-kafka\"\ntree = \"t\"\ntype = \"kafka\"\nbrokers = \"{}\"\ntopic = \"{name}\"\n\
         partitions = {PARTITIONS}\n",
        broker.address
    );
    server.configure(&[], &sink);
    server.start();
    let changes = u64::try_from(sized(100_000, 200_000)).expect("fits");
    let begun = now();
    write_and_kill(&mut server, &broker, changes / BATCH, sized(12, 200));
    let written = begun.elapsed();

    let told = told(&server.api());
    let of_keys = told.iter().filter(|change| change.op != "delete_range");
    let wanted: BTreeSet<&str> = of_keys.map(|change| change.dot.as_str()).collect();
    assert!(u64::try_from(wanted.len()).expect("fits") >= changes, "{} changes", wanted.len());
    await_delivery(&server);
    let messages = read(&broker, &name, &wanted);
    let fresh = fresh(&messages);
    println!(
        "{changes} changes written in {written:?}, all arrived after {:?}; {} messages, {} of them repeats",
        begun.elapsed(),
        messages.len(),
        messages.len() - fresh.len()
    );
    check_order(&fresh);
    check_last_values(&messages, &server.api().scan());
    check_ranges(&fresh, &told);
    check_partitions(&broker, &name, &messages);
}

/// Checks that the versions of each key rise. Writes from different sites can have the same timestamp.
fn check_order(fresh: &[&Message]) {
    let mut last: BTreeMap<&str, (u64, OriginTag)> = BTreeMap::new();
    for message in fresh {
        let hlc: u64 = message.headers["tw-hlc"].parse().expect("a number");
        let version = (hlc, ClusterId::new(&message.headers["tw-origin"]).expect("a site").tag());
        let before = last.insert(&message.key, version);
        assert!(before.is_none_or(|before| before < version), "{message:?} comes after {before:?}");
    }
}

/// The last value of each key, as a program has it that reads the topic; repeats included.
fn table(messages: &[Message]) -> BTreeMap<String, String> {
    let mut last: BTreeMap<String, String> = BTreeMap::new();
    for message in messages {
        match &message.value {
            Some(value) => drop(last.insert(message.key.clone(), value.clone())),
            None => drop(last.remove(&message.key)),
        }
    }
    last
}

fn check_last_values(messages: &[Message], tree: &BTreeMap<String, String>) {
    let last = table(messages);
    let differs = last.iter().zip(tree).find(|(topic, tree)| topic != tree);
    assert!(last == *tree, "{} keys and {}: {differs:?}", last.len(), tree.len());
}

/// Range deletes removed keys, each within its range, by tombstones that say so.
fn check_ranges(fresh: &[&Message], told: &[Told]) {
    let ranges: BTreeMap<&str, &Told> =
        told.iter().filter(|change| change.op == "delete_range").map(|c| (c.dot.as_str(), c)).collect();
    assert!(!ranges.is_empty(), "the workload deletes ranges");
    let mut removed = 0;
    for message in fresh.iter().filter(|message| message.headers["tw-op"] == "delete_range") {
        let range = ranges[message.headers["tw-dot"].as_str()];
        assert!((&range.key..&range.end_key).contains(&&message.key) && message.value.is_none());
        removed += 1;
    }
    assert!(removed > ranges.len(), "{removed} tombstones of {} ranges", ranges.len());
    println!("{removed} keys removed by {} range deletes", ranges.len());
}

/// A key lies where the Java client's hash puts it.
fn check_partitions(broker: &Broker, name: &str, messages: &[Message]) {
    let found: BTreeMap<&str, i32> =
        messages.iter().map(|message| (message.key.as_str(), message.partition)).collect();
    let keys: Vec<&str> = found.keys().copied().collect();
    let opinion = second_opinion(&broker.address, &format!("{name}-java"), PARTITIONS, &keys);
    for message in messages {
        assert_eq!(opinion[&message.key], message.partition, "{}", message.key);
    }
}

#[test]
#[ignore = "needs Kafka: scripts/test"]
fn needs_kafka_the_demo_feeds_a_topic_that_ends_as_the_tree_of_its_cluster() {
    let broker = Broker::given();
    let dir = directory_with_long_path();
    let mut command = tidewire_demo(dir.path());
    let output = command.args(["--kafka", &broker.address]).output().expect("the binary starts");
    let (text, errors) = (plain_text(&output.stdout), plain_text(&output.stderr));
    assert!(output.status.success() && errors.is_empty(), "{text}{errors}");
    let mut rest = text.as_str();
    for step in [
        "Started the sites",
        "Writing to all three",
        "Cut the link",
        "Restored the link",
        "Killed ap-south",
        "Restarted ap-south",
        "ap-south caught up",
        "Lost us-east",
        "Retired us-east",
        "Added the empty site us-west",
        "The sink caught up",
        "All three sites hold the same keys and values",
        "ok      100 of the last 100 writes of us-east",
        "ok      us-east is retired",
        "ok      us-west has replaced us-east",
        "The Kafka topic holds the same data as ap-south",
        "The demo passed",
    ] {
        assert!(rest.contains(step), "{step:?} is missing or out of order:\n{text}");
        rest = rest.split_once(step).map_or("", |(_, after)| after);
    }
    assert!(text.lines().filter(|line| !line.contains("Still running")).count() <= 50, "{text}");
}
