//! Every built-in sink halts before it sends a hidden column of a PostgreSQL source under a new name.

use super::postgres_sink::Schema;
use super::server::Server;
use super::sink_fields::{SECRET, Webhook, file, file_sink};
use super::{TREE, eventually};

const TABLES: &str = "
    CREATE TABLE people (id int PRIMARY KEY, email text, note text);
    CREATE TABLE matched (key text PRIMARY KEY, version bigint, email text, note text)";
const MASKED_SINKS: [&str; 4] = ["file", "hook", "topic", "whole"];

fn wait_for_halt(server: &Server, name: &str, advice: &str) {
    eventually(&format!("{name} halts with the advice {advice}"), 90, || {
        let status = server.api().json("/v1/status")?;
        let sink = status["sinks"].as_array()?.iter().find(|sink| sink["name"] == name)?;
        (sink["state"] == "halted" && sink["reason"].as_str()?.contains(advice)).then_some(())
    });
}

#[test]
#[ignore = "needs stores and Kafka: scripts/test services"]
fn needs_stores_a_renamed_column_never_escapes_its_mask() {
    let (schema, mut server, webhook) = (Schema::new(TABLES), Server::new("a"), Webhook::start());
    let brokers = std::env::var("TIDEWIRE_KAFKA").expect("run this test with `scripts/kafka run`");
    let name = schema.run("SELECT current_schema()").concat();
    schema.run(&format!(
        "CREATE PUBLICATION {name} FOR TABLE people; INSERT INTO people VALUES (1, '{SECRET}', 'first')"
    ));
    let configure = |server: &Server, masks: &str| {
        let masks = format!("mask_fields = [{masks}]\non_poison = 'dead_letter'\n");
        let sections = [
            schema.source(&name),
            file_sink(server, "file", &masks),
            format!(
                "[[sinks]]\nname = 'hook'\ntree = '{TREE}'\ntype = 'http'\nurl = '{}'\n{masks}",
                webhook.url
            ),
            format!("[[sinks]]\nname = 'topic'\ntree = '{TREE}'\ntype = 'kafka'\nbrokers = '{brokers}'\n"),
            format!("topic = '{name}'\n{masks}"),
            schema.sink("whole", &masks),
            schema.sink("matched", "match_columns = true"),
        ];
        server.configure(&[], &sections.concat());
    };
    configure(&server, "'/email'");
    server.start();
    schema.wait_for("SELECT email FROM matched", &[SECRET]);

    schema.run("ALTER TABLE people RENAME email TO contact; UPDATE people SET note = 'second'");
    for sink in MASKED_SINKS {
        wait_for_halt(&server, sink, "add \"/contact\" to mask_fields");
    }
    wait_for_halt(&server, "matched", "name it \"contact\" in the destination");
    assert_eq!(schema.run("SELECT email FROM matched"), [SECRET]);

    configure(&server, "'/email', '/contact'");
    server.reload();
    let delivered = eventually("the sinks resume", 90, || {
        let all = [file(&server, "file"), webhook.received(), schema.run("SELECT value FROM whole").concat()];
        all.iter().all(|text| text.contains("second")).then(|| all.concat())
    });
    assert!(!delivered.contains(SECRET), "{delivered}");

    server.kill();
    schema.wait_for(&format!("SELECT 1 FROM pg_drop_replication_slot('{name}')"), &["1"]);
}
