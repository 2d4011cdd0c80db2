//! Stream items reach a file, a webhook and a table, both from the tree and from its log.
#![expect(clippy::disallowed_methods, reason = "reads the files of real sinks")]

use super::server::Server;
use super::sink_fields::{HIDDEN, SECRET, Webhook};
use super::{TREE, eventually};

fn settings() -> String {
    format!("streams = ['outbox/*']\nowner = 'a'\n{HIDDEN}")
}

/// Appends the event `stored`, adds the sinks, and appends the event `logged`.
fn append_around_the_start(server: &mut Server, sinks: &str) {
    for (sinks, event) in [("", "stored"), (sinks, "logged")] {
        server.configure(&[], sinks);
        server.start();
        assert!(server.api().wrote("order", "{}"));
        let item = format!(r#"{{"event":"{event}","pin":"{SECRET}"}}"#);
        assert_eq!(server.tidewire(&["streams", "append", "outbox/a", &item, "--tree", TREE]).0, Some(0));
        if sinks.is_empty() {
            server.kill();
        }
    }
}

#[test]
fn a_file_and_a_webhook_get_masked_items_and_no_keys() {
    let (mut server, webhook) = (Server::new("a"), Webhook::start());
    let file = server.dir().join("events.jsonl");
    let sinks =
        [("jsonl", format!("path = '{}'", file.display())), ("http", format!("url = '{}'", webhook.url))]
            .map(|(kind, place)| {
                format!(
                    "[[sinks]]\nname = '{kind}'\ntree = '{TREE}'\ntype = '{kind}'\n{place}\n{}",
                    settings()
                )
            });
    append_around_the_start(&mut server, &sinks.concat());
    let outputs = eventually("both sinks deliver the last item", 90, || {
        Some([std::fs::read_to_string(&file).ok()?, webhook.received()])
            .filter(|all| all.iter().all(|text| text.contains("logged")))
    });
    for text in outputs {
        let (before, _) = text.split_once("logged").expect("it has arrived");
        assert!(before.contains("stored") && before.contains(r#""key":"outbox/a/"#), "{text}");
        assert!(!text.contains(SECRET) && !text.contains("order"), "{text}");
    }
}

#[test]
#[cfg(feature = "postgres")]
#[ignore = "needs PostgreSQL: scripts/test services"]
fn needs_stores_a_table_gets_one_row_for_each_item() {
    let schema = super::postgres_sink::Schema::new(
        "CREATE TABLE out (key text PRIMARY KEY, version bigint, value text)",
    );
    let mut server = Server::new("a");
    append_around_the_start(&mut server, &schema.sink("out", &settings()));
    let rows =
        "SELECT left(key, 9), right(key, 2), value::json->>'event' FROM out ORDER BY key COLLATE \"C\"";
    schema.wait_for(rows, &["outbox/a/|01|stored", "outbox/a/|02|logged"]);
}
