//! A killed site with a Kafka sink of every mode and a Kafka source, together with the files of its broker.
//!
//! Every sink receives the same numbered writes, in [`Phase`]s that leave them in different states. The recorded data
//! depends on the phases, the names and the settings in this folder, so add to them and change none.

mod broker;
mod database;
mod event_file;
mod topics;

use std::collections::BTreeMap;
use std::ops::Range;

use serde_json::{Value, json};

use self::topics::{InputTopic, OutputTopics};
use super::site::{Site, list};
use super::{VERSION_0_4, VERSION_0_5, Workspace};
use crate::processes::postgres_chain::database::Database;
use crate::processes::relay::Relay;
use crate::processes::{eventually, versions};

/// A group of writes, named after what happens to them.
#[derive(Clone, Copy)]
enum Phase {
    /// Delivered before a clean stop, so no sink may repeat them. The rows come from the first copy.
    Settled,
    /// Delivered after the restart, with time for a checkpoint.
    Checkpointed,
    /// Delivered just before the kill, so Kafka is usually ahead of the site's checkpoint.
    Delivered,
    /// Written while the broker was unreachable. The recording ends here.
    Pending,
    /// Written to the database and the input topic before the site resumes.
    Missed,
    /// Written after the site has resumed.
    New,
}

impl Phase {
    const WRITES: u32 = 6;

    fn numbers(self) -> Range<u32> {
        self as u32 * Self::WRITES..(self as u32 + 1) * Self::WRITES
    }
}

/// A sink of the scenario.
struct SinkMode {
    name: &'static str,
    tree: &'static str,
    is_exactly_once: bool,
    settings: &'static str,
}

const ITEMS: &str = "streams = ['outbox/**']\nowner = 'eu'";
const TABLES: &str = "source = 'rows'\nformat = 'debezium'";
const EVENTS: &str = "source = 'changes'\nformat = 'debezium'\nmode = 'changes'\nowner = 'eu'";

const SINKS: [SinkMode; 10] = [
    SinkMode::at_least_once("keys", "orders", ""),
    SinkMode::at_least_once("keys-progress", "orders", "progress_topic = 'progress.{sink}'"),
    SinkMode::exactly_once("keys-once", "orders", ""),
    SinkMode::exactly_once("keys-owned", "orders", "owner = 'eu'"),
    SinkMode::at_least_once("items", "orders", ITEMS),
    SinkMode::exactly_once("items-once", "orders", ITEMS),
    SinkMode::at_least_once("tables", "stock", TABLES),
    SinkMode::exactly_once("tables-once", "stock", TABLES),
    SinkMode::exactly_once("events", "events", EVENTS),
    // This one shows whatever the Kafka source skips or repeats.
    SinkMode::exactly_once("input-once", "inbox", ""),
];

impl SinkMode {
    const fn at_least_once(name: &'static str, tree: &'static str, settings: &'static str) -> Self {
        Self { name, tree, is_exactly_once: false, settings }
    }

    const fn exactly_once(name: &'static str, tree: &'static str, settings: &'static str) -> Self {
        Self { name, tree, is_exactly_once: true, settings }
    }

    /// The topic's name, with `table` in it if the sink has a topic for each table.
    fn topic(&self, table: &str) -> String {
        if [TABLES, EVENTS].contains(&self.settings) {
            format!("{}.{table}", self.name)
        } else {
            self.name.into()
        }
    }

    fn section(&self, brokers: &str) -> String {
        let Self { name, tree, settings, .. } = self;
        let delivery = if self.is_exactly_once { "exactly_once" } else { "at_least_once" };
        format!(
            "[[sinks]]\nname = '{name}'\ntree = '{tree}'\ntype = 'kafka'\nbrokers = '{brokers}'\ntopic = '{}'\n\
             partitions = {}\ndelivery = '{delivery}'\n{settings}\n",
            self.topic("{table}"),
            topics::PARTITIONS
        )
    }
}

/// The site with these sinks and the sources that feed them. It is not started yet.
///
/// Recordings from 0.6 on are `extended`: they have change events of many tables, and change events in a file.
fn site(
    workspace: &Workspace,
    sinks: &[&SinkMode],
    extended: bool,
    brokers: &str,
    database: &Database,
) -> Site {
    let mut settings = "[[trees]]\nname = 'inbox'\n".to_owned() + &InputTopic::source("inbox", brokers);
    settings += &database::source(database, "rows", "stock", database::ORDERS_ONLY);
    if sinks.iter().any(|sink| sink.settings == EVENTS) {
        let publication = if extended { database::MANY_TABLES } else { database::ORDERS_ONLY };
        settings += &database::source(database, "changes", "events", publication);
        settings += "mode = 'changes'\n[[trees]]\nname = 'events'\n";
    }
    if extended {
        settings += &event_file::sections(database);
    }
    settings.extend(sinks.iter().map(|sink| sink.section(brokers)));
    let mut site = Site::new(workspace, "eu", "eu", &settings);
    if let Some(clock) = &workspace.clock {
        site.server.set_environment(clock.environment_for_kafka(site.server.dir()));
    }
    site
}

/// Sets a key and appends a stream item for each number.
fn write_orders(site: &Site, phase: Phase) {
    for number in phase.numbers() {
        let (key, value) = topics::entry(number);
        site.write(&json!([
            {"op": "set", "key": key, "value": value},
            {"op": "append", "stream": format!("outbox/{key}"), "value": value},
        ]));
    }
}

/// Waits until the site's status meets a condition. Fails at once if a sink or a source has halted.
fn await_status(site: &Site, what: &str, mut is_met: impl FnMut(&Value) -> bool) {
    eventually(what, 120, || {
        let status = site.get("/v1/status");
        for connector in list(&status["sinks"]).iter().chain(list(&status["sources"])) {
            assert_ne!(connector["state"], "halted", "{connector}");
        }
        is_met(&status).then_some(())
    });
}

fn await_delivery(site: &Site, topics: &mut OutputTopics<'_>, phase: Phase) {
    let numbers = phase.numbers();
    await_status(site, &format!("every topic has the writes {numbers:?}"), |_| topics.have(&numbers));
}

fn have_sinks_caught_up(status: &Value) -> bool {
    list(&status["sinks"]).iter().all(|sink| sink["state"] == "caught_up")
}

/// The position that the site has stored for each sink.
fn checkpoints(site: &Site) -> BTreeMap<String, Value> {
    let entry =
        |sink: &Value| (sink["name"].as_str().expect("a name").to_owned(), sink["checkpoint"].clone());
    list(&site.get("/v1/status")["sinks"]).iter().map(entry).collect()
}

pub(super) fn write(workspace: &Workspace) -> Value {
    let release = std::env::var("TIDEWIRE_RELEASE").ok();
    let has_events = release.as_deref() != Some(VERSION_0_4);
    let extended = has_events && release.as_deref() != Some(VERSION_0_5);
    let sinks: Vec<_> = SINKS.iter().filter(|sink| has_events || sink.settings != EVENTS).collect();
    let (broker, database) = (broker::start(), database::create());
    let (relay, input) = (Relay::to(&broker.dir), InputTopic::create(&broker.address));
    let mut site = site(workspace, &sinks, extended, &relay.address, &database);
    if release.is_some() {
        site.server.set_binary(versions::other());
    }
    let write = |site: &Site, phase| {
        database::insert(&database, phase);
        input.send(phase);
        write_orders(site, phase);
    };

    database::insert(&database, Phase::Settled);
    input.send(Phase::Settled);
    site.start();
    write_orders(&site, Phase::Settled);
    let mut topics = OutputTopics::open(&broker.address, &sinks);
    await_delivery(&site, &mut topics, Phase::Settled);
    await_status(&site, "the file has the first copy", |status| {
        (!extended || event_file::has_reached(&site, Phase::Settled)) && have_sinks_caught_up(status)
    });
    site.stop();

    site.start();
    let settled = checkpoints(&site);
    write(&site, Phase::Checkpointed);
    await_delivery(&site, &mut topics, Phase::Checkpointed);
    // Sinks store their checkpoints once a second. The kill usually comes before the next ones.
    let checkpointed = eventually("every sink stores a checkpoint", 120, || {
        Some(checkpoints(&site)).filter(|stored| stored.iter().all(|(name, at)| settled[name] != *at))
    });
    write(&site, Phase::Delivered);
    await_delivery(&site, &mut topics, Phase::Delivered);
    drop(relay);
    write(&site, Phase::Pending);
    let rows_since_restart = Phase::Checkpointed.numbers().start..Phase::Pending.numbers().end;
    await_status(&site, "the pending rows are in the log", |status| {
        let mut sources = list(&status["sources"]).iter().filter(|source| source["type"] == "postgres");
        sources.all(|source| source["applied"].as_u64() >= Some(rows_since_restart.len() as u64))
    });
    let mut behind = checkpoints(&site);
    site.server.kill();
    behind.retain(|name, at| checkpointed[name] == *at);

    drop((topics, input));
    broker::store(&broker, workspace);
    json!({
        "sinks": sinks.iter().map(|sink| sink.name).collect::<Value>(),
        "extended": extended,
        // Only for the person who records a release: it should name every Kafka sink.
        "checkpoint_behind_kafka": behind.into_keys().collect::<Value>(),
    })
}

pub(super) fn resume(workspace: &Workspace, facts: &Value) {
    let named = |name: &Value| SINKS.iter().find(|sink| *name == sink.name).expect("a known sink");
    let sinks: Vec<_> = list(&facts["sinks"]).iter().map(named).collect();
    let (broker, database) = std::thread::scope(|scope| {
        let database = scope.spawn(database::rebuild);
        (broker::reopen(workspace), database.join().expect("the database is rebuilt"))
    });
    let input = InputTopic::open(&broker.address, workspace.clock.as_ref());
    let mut topics = OutputTopics::open(&broker.address, &sinks);
    topics.assert_complete_through(Phase::Delivered);

    input.send(Phase::Missed);
    let extended = facts["extended"] == true;
    let mut site = site(workspace, &sinks, extended, &broker.address, &database);
    site.start();
    write_orders(&site, Phase::Missed);
    await_delivery(&site, &mut topics, Phase::Missed);
    database::insert(&database, Phase::New);
    input.send(Phase::New);
    write_orders(&site, Phase::New);
    await_delivery(&site, &mut topics, Phase::New);
    await_status(&site, "the sinks catch up", |status| {
        (!extended || event_file::has_reached(&site, Phase::New)) && have_sinks_caught_up(status)
    });
    let status = site.get("/v1/status");
    assert!(status["health"]["state"] == "ok" && list(&status["problems"]).is_empty(), "{status}");
    site.stop();
    topics.assert_complete_through(Phase::New);
    if extended {
        event_file::assert_complete(&site);
    }
}
