//! [`Destinations`]: one sink of each built-in type with only its required settings, and the keys that it has delivered.
#![expect(clippy::panic, reason = "helpers of tests")]

use std::collections::BTreeMap;

use serde_json::Value;

use crate::processes::kafka::broker::Broker;
use crate::processes::kafka::topic::read_table;
use crate::processes::postgres_chain::database::Database;
use crate::processes::server::Server;
use crate::processes::sink_fields::{Webhook, file};

/// The types of sink. Each sink is named after its type.
pub(super) const SINKS: [&str; 4] = ["jsonl", "http", "kafka", "postgres"];

pub(super) struct Destinations {
    tree: String,
    webhook: Webhook,
    /// The length of the requests that the receiver has discarded.
    discarded: usize,
    database: Database,
}

impl Destinations {
    pub(super) fn new(tree: &str) -> Self {
        Self { tree: tree.to_owned(), webhook: Webhook::start(), discarded: 0, database: Database::new() }
    }

    pub(super) fn sections(&self) -> String {
        let required = |sink| match sink {
            "jsonl" => "path = 'out.jsonl'".to_owned(),
            "http" => format!("url = '{}'", self.webhook.url),
            "kafka" => format!("brokers = '{}'", Broker::given().address),
            _ => format!("url = '{}'\ntable = 'copy'", self.database.url()),
        };
        let section = |sink| {
            format!(
                "[[sinks]]\nname = '{sink}'\ntree = '{}'\ntype = '{sink}'\n{}\n",
                self.tree,
                required(sink)
            )
        };
        SINKS.map(section).concat()
    }

    /// Returns the keys and values that a new reader of the destination finds.
    pub(super) fn contents(&self, server: &Server, sink: &str) -> BTreeMap<String, String> {
        match sink {
            "jsonl" => {
                replay(file(server, "out.jsonl").lines().filter_map(|line| serde_json::from_str(line).ok()))
            }
            "http" => {
                // A kill can cut a request short, so each one is parsed by itself.
                let received = self.webhook.received().split_off(self.discarded);
                let bodies = received.match_indices("[{").filter_map(|(start, _)| {
                    serde_json::Deserializer::from_str(&received[start..])
                        .into_iter::<Vec<Value>>()
                        .next()?
                        .ok()
                });
                replay(bodies.flatten())
            }
            "kafka" => read_table(&Broker::given().address, &self.tree),
            _ => {
                let rows = self
                    .database
                    .psql("SELECT key || '=' || value FROM copy")
                    .output()
                    .expect("it runs")
                    .stdout;
                let pair =
                    |row: &str| row.split_once('=').map(|(key, value)| (key.to_owned(), value.to_owned()));
                String::from_utf8_lossy(&rows).lines().filter_map(pair).collect()
            }
        }
    }

    /// Empties a destination whose sink cannot list its keys.
    pub(super) fn clear(&mut self, server: &Server, sink: &str) {
        match sink {
            #[expect(clippy::disallowed_methods, reason = "the file of a real process")]
            "jsonl" => {
                std::fs::rename(server.dir().join("out.jsonl"), server.dir().join("old")).expect("moved")
            }
            "http" => self.discarded = self.webhook.received().len(),
            _ => panic!("the {sink} sink can delete surplus keys by itself"),
        }
    }
}

/// Applies changes by the manual's rules: in order, and a range delete only to keys with a lower version.
fn replay(changes: impl Iterator<Item = Value>) -> BTreeMap<String, String> {
    let mut keys = BTreeMap::<String, (u64, String)>::new();
    for change in changes {
        let text =
            |field: &str| change[field].as_str().unwrap_or_else(|| panic!("no {field}: {change}")).to_owned();
        let version =
            text("version").split('@').next().and_then(|time| time.parse().ok()).expect("a version");
        match &text("op")[..] {
            "set" => drop(keys.insert(text("key"), (version, text("value")))),
            "delete" => drop(keys.remove(&text("key"))),
            _ => keys.retain(|key, (written, _)| {
                *written > version || !(text("key")..text("end_key")).contains(key)
            }),
        }
    }
    keys.into_iter().map(|(key, (_, value))| (key, value)).collect()
}
