//! The program in Python that `docs/connect/kafka.md` names keeps a table of a topic, and the table is the tree.

use std::collections::BTreeMap;
use std::io::Write;
use std::process::Command;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::super::api::Api;
use super::super::server::Server;
use super::super::{TREE, eventually};
use super::broker::Broker;
use super::topic::create;
use super::{PARTITIONS, key, operations};

/// Values by their keys, both in base64.
type Entries = BTreeMap<String, String>;

/// What a short program in Python says; none if it fails.
fn python(program: &str, argument: &str) -> Option<String> {
    let output = Command::new("python3").args(["-c", program, argument]).output().ok()?;
    output.status.success().then(|| String::from_utf8(output.stdout).expect("text"))
}

fn table(file: &str) -> Entries {
    let program = "import sqlite3, sys\nfrom base64 import b64encode\n\
                   for row in sqlite3.connect(sys.argv[1]).execute('SELECT key, value FROM entries'):\n  \
                   print(*(b64encode(column).decode() for column in row))";
    let rows = python(program, file).expect("the table can be read");
    rows.lines()
        .map(|row| row.split_once(' ').expect("two columns"))
        .map(|(k, v)| (k.into(), v.into()))
        .collect()
}

fn tree(api: &Api) -> Entries {
    let page = api.json(&format!("/v1/trees/{TREE}/keys?limit=10000")).expect("the server answers a scan");
    assert!(page["next"].is_null(), "one page holds all");
    let text = |value: &Value| value.as_str().map(str::to_owned);
    let entry = |entry: &Value| {
        let key =
            entry["key"].as_str().map(|key| STANDARD.encode(key)).or_else(|| text(&entry["key_base64"]));
        (key.expect("a key"), text(&entry["value_base64"]).expect("a value"))
    };
    page["entries"].as_array().expect("entries").iter().map(entry).collect()
}

#[test]
#[ignore = "needs Kafka: scripts/test services"]
fn needs_kafka_a_table_that_python_keeps_of_a_topic_is_the_tree() {
    if python("import pip, sqlite3, sys; sys.exit(sys.version_info < (3, 15))", "").is_none() {
        let said = writeln!(std::io::stderr(), "left out: Python 3.15 or later with pip is missing");
        return said.expect("written");
    }
    let (broker, mut server) = (Broker::given(), Server::new("eu-west"));
    let name = format!("python-{}", std::process::id());
    create(&broker.address, &name, PARTITIONS);
    let sink = format!(
        "[[sinks]]\nname = \"to-kafka\"\ntree = \"{TREE}\"\ntype = \"kafka\"\nbrokers = \"{}\"\ntopic = \"{name}\"\n\
         format = \"flat\"\ndelivery = \"exactly_once\"\nprogress_topic = \"{name}.{{sink}}\"\n",
        broker.address
    );
    server.configure(&[], &sink);
    server.start();
    let file = server.dir().join("table.db").display().to_string();
    let update = || broker.script(&["table", &broker.dir, &name, &file]);

    let unusual = [
        json!({"op": "set", "key": "expires", "value": "soon", "ttl_seconds": 1}),
        json!({"op": "set", "key": "stays \"ü\"\n", "value": "", "ttl_seconds": 3600}),
        json!({"op": "set", "key_base64": "/wA=", "value_base64": "gAD/"}),
        json!({"op": "set", "key_base64": "/wE=", "value_base64": "gAD/"}),
    ];
    assert!(server.api().wrote_operations(&unusual));
    for batch in 0..12 {
        // It writes most keys of the batch before once more, and deletes others.
        assert!(server.api().wrote_operations(&operations(batch, batch * 37)));
        match batch % 4 {
            // In the middle of a transaction, perhaps.
            1 => {
                server.kill();
                server.start();
            }
            3 => {
                let (from, to) = (key(batch * 1_000), key(batch * 1_000 + 3_000));
                assert!(server.api().deleted_range(&from, &to));
                // The table goes on where it was, while changes come.
                update();
            }
            _ => {}
        }
    }
    let api = server.api();
    assert!(api.wrote_operations(&[json!({"op": "delete", "key_base64": "/wE="})]));
    eventually("a value expires", 10, || api.value("expires").is_none().then_some(()));
    eventually("the sink has caught up", 60, || {
        server.tidewire(&["sinks", "list", "--json"]).1.contains("caught_up").then_some(())
    });
    update();
    let (table, tree) = (table(&file), tree(&api));
    let differs = table.iter().zip(&tree).find(|(table, tree)| table != tree);
    assert!(table == tree && tree.len() > 300, "{} keys and {}: {differs:?}", table.len(), tree.len());
}
