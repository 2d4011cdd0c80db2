//! [`Destinations`]: one sink of each type and format, and everything that has reached them.

use std::process::Command;

use tidewire_core::random::Random;

use super::{COLUMNS, source};
use crate::processes::kafka::broker::Broker;
use crate::processes::kafka::topic::read_topics;
use crate::processes::postgres_chain::database::Database;
use crate::processes::server::Server;
use crate::processes::sink_fields::{Webhook, file};
use crate::processes::{TREE, eventually, pause};

/// The fields that become columns where a format needs a fixed list.
const FIELDS: &str = "columns = { note = 'string', email = 'string', contact = 'string', pin = 'string', \
                      in_text = 'string', in_jsonb = 'json', in_composite = 'string' }";
const EVENTS: &str = "mode = 'changes'\nsource = 'db'\nowner = 'a'";
const KAFKA_EVENTS: &str =
    "mode = 'changes'\nsource = 'db'\nowner = 'a'\nformat = 'debezium'\ndelivery = 'exactly_once'";
const OUTBOX: &str = "outbox = { route_by = 'kind', key = 'pin', payload = 'in_text', headers = ['note', 'in_jsonb', 'tags'] }";
/// The copy of a database halts at a masked column that cannot hold text, and advises this.
const ONLY_TEXT: &str = "tables.users.exclude_fields = \
                         ['/pin', '/tags', '/in_number', '/in_array', '/in_composite', '/in_hstore', '/in_xml']";

/// The type and the settings of each sink. `REGISTRY` and `TOPIC` are filled in.
const SINKS: &[(&str, &[&str])] = &[
    ("jsonl", &[]),
    ("jsonl", &["format = 'flat'", FIELDS]),
    ("jsonl", &["format = 'debezium'"]),
    ("jsonl", &[EVENTS, "format = 'debezium'", "unwrap = { deletes = 'rewrite' }"]),
    ("http", &[]),
    ("http", &["format = 'flat'"]),
    ("http", &["format = 'debezium'", FIELDS]),
    ("http", &[EVENTS]),
    ("kafka", &["topic = 'TOPIC'"]),
    ("kafka", &["topic = 'TOPIC'", "format = 'json'", "delivery = 'exactly_once'"]),
    ("kafka", &["topic = 'TOPIC'", "format = 'flat'"]),
    ("kafka", &["topic = 'TOPIC'", "format = 'debezium'"]),
    ("kafka", &["topic = 'TOPIC'", "format = 'avro'", FIELDS, "REGISTRY"]),
    ("kafka", &["topic = 'TOPIC'", "format = 'json_schema'", FIELDS, "REGISTRY"]),
    ("kafka", &["topic = 'TOPIC{table}'", "source = 'db'"]),
    ("kafka", &["topic = 'TOPIC{table}'", "source = 'db'", "format = 'json'"]),
    ("kafka", &["topic = 'TOPIC{table}'", "source = 'db'", "format = 'flat'"]),
    (
        "kafka",
        &["topic = 'TOPIC{table}'", "source = 'db'", "format = 'debezium'", "delivery = 'exactly_once'"],
    ),
    ("kafka", &["topic = 'TOPIC{table}'", "source = 'db'", "format = 'avro'", "REGISTRY"]),
    ("kafka", &["topic = 'TOPIC{table}'", "source = 'db'", "format = 'json_schema'", "REGISTRY"]),
    ("kafka", &["topic = 'TOPIC.{table}'", KAFKA_EVENTS]),
    ("kafka", &["topic = 'TOPIC.{table}'", KAFKA_EVENTS, "REGISTRY"]),
    ("kafka", &["topic = 'TOPIC.{route}'", KAFKA_EVENTS, OUTBOX]),
    ("kafka", &["topic = 'TOPIC.{table}'", EVENTS]),
    ("kafka", &["topic = 'TOPIC.{route}'", EVENTS, OUTBOX]),
    ("postgres", &["table = 'whole'"]),
    ("postgres", &["table = 'listed'", FIELDS]),
    ("postgres", &["table = 'matched'", "match_columns = true"]),
    ("postgres", &["source = 'db'", ONLY_TEXT]),
];

enum Output {
    File,
    Webhook(Webhook),
    /// The start of the names of its topics.
    Topics(String),
    Table(String),
}

struct Destination {
    name: String,
    /// Its section, after those of its tree and source if it has its own.
    sections: String,
    output: Output,
}

pub(super) struct Destinations {
    all: Vec<Destination>,
    source: String,
    pub(super) replica: Database,
    brokers: String,
    /// A part of the name of each topic.
    mark: String,
}

impl Destinations {
    pub(super) fn new(server: &Server, origin: &Database, registry: &Webhook) -> Self {
        let (replica, brokers) = (Database::new(), Broker::given().address.clone());
        let mark = format!("hidden{:x}", Random::from_os().id());
        let as_text = COLUMNS.map(|(name, ..)| format!("{name} text")).join(", ");
        replica.run(&format!(
            "CREATE TABLE matched (key text PRIMARY KEY, version bigint, note text, contact text, {as_text})"
        ));
        let destination = |(number, (kind, settings)): (usize, &(&str, &[&str]))| {
            let (name, topic) = (format!("{kind}_{number}"), format!("{mark}_{number}_"));
            let registry = format!("schema_registry = {{ url = '{}' }}", registry.url);
            let settings = settings.join("\n").replace("REGISTRY", &registry).replace("TOPIC", &topic);
            let (place, output) = match *kind {
                "jsonl" => (format!("path = '{}'", server.dir().join(&name).display()), Output::File),
                "http" => {
                    let webhook = Webhook::start();
                    (format!("url = '{}'", webhook.url), Output::Webhook(webhook))
                }
                "kafka" => (format!("brokers = '{brokers}'\npartitions = 1"), Output::Topics(topic)),
                _ => {
                    let table = settings.strip_prefix("table = '").and_then(|rest| rest.split('\'').next());
                    (format!("url = '{}'", replica.url()), Output::Table(table.unwrap_or("users").to_owned()))
                }
            };
            // A source of change events has only one sink.
            let (tree, own) = match settings.contains("mode = 'changes'") {
                true => (
                    &name[..],
                    format!("[[trees]]\nname = '{name}'\n{}mode = 'changes'\n", source(&name, &name, origin)),
                ),
                false => (TREE, String::new()),
            };
            let sections = format!(
                "{own}[[sinks]]\nname = '{name}'\ntree = '{tree}'\ntype = '{kind}'\n{place}\n{settings}\n"
            );
            Destination { name, sections, output }
        };
        let all = SINKS.iter().enumerate().map(destination).collect();
        Self { all, source: source("rows", TREE, origin), replica, brokers, mark }
    }

    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.all.iter().map(|destination| &destination.name[..])
    }

    /// Returns the configuration in which every sink has these rules.
    pub(super) fn sections(&self, rules: &str) -> String {
        self.all.iter().fold(self.source.clone(), |text, destination| text + &destination.sections + rules)
    }

    /// Returns the name of each sink, and all that it has delivered.
    pub(super) fn outputs(&self, server: &Server) -> Vec<(&str, String)> {
        let topics = read_topics(&self.brokers, &self.mark);
        let read = |Destination { name, output, .. }: &Destination| match output {
            Output::File => file(server, name),
            Output::Webhook(webhook) => webhook.received(),
            Output::Topics(start) => {
                topics.iter().filter(|(topic, _)| topic.contains(start)).map(|(_, text)| &text[..]).collect()
            }
            Output::Table(table) => {
                let printed = self.replica.psql(&format!("TABLE {table}")).output().expect("it runs").stdout;
                String::from_utf8_lossy(&printed).into_owned()
            }
        };
        self.all.iter().map(|destination| (&destination.name[..], read(destination))).collect()
    }

    /// Returns all tables and topics, including those with the progress of sinks.
    pub(super) fn bookkeeping(&self) -> String {
        let dump = Command::new("pg_dump").args(["-d", &self.replica.url()]).output().expect("it runs");
        assert!(dump.status.success(), "{dump:?}");
        format!("{}\n{:?}", String::from_utf8_lossy(&dump.stdout), read_topics(&self.brokers, &self.mark))
    }

    pub(super) fn wait_for(&self, server: &Server, text: &str) {
        let mut last = Vec::new();
        eventually(&format!("every sink has delivered {text}"), 240, || {
            pause(500);
            let outputs = self.outputs(server);
            let missing =
                Vec::from_iter(outputs.iter().filter(|(_, all)| !all.contains(text)).map(|(name, _)| *name));
            if missing != last {
                println!("{missing:?} lack {text}: {}", server.tidewire(&["problems"]).1);
            }
            last = missing;
            last.is_empty().then_some(())
        });
    }
}
