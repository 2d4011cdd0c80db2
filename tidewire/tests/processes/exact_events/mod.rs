//! The default change events, from a real database to the manual's receiver.
#![expect(clippy::disallowed_methods, reason = "sets up and reads real files beside a real process")]

mod built_in_types;

use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use super::postgres_sink::Schema;
use super::server::{Server, free_port};
use super::{TREE, eventually, pause};

const READ_ROWS: &str = "import sqlite3, sys
for (row,) in sqlite3.connect(sys.argv[1]).execute('SELECT row FROM rows WHERE name = ? AND row NOTNULL', sys.argv[2:]): print(row)";

fn in_checkout(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}

/// A schema whose tables are all published, and a site that sends them to the receiver with default settings.
struct Pipeline {
    schema: Schema,
    name: String,
    server: Server,
    receiver: Child,
    sections: String,
}

impl Pipeline {
    fn start(setup: &str, sink_settings: &str) -> Self {
        let (schema, mut server, port) = (Schema::new(setup), Server::new("a"), free_port());
        let name = schema.run("SELECT current_schema()").concat();
        schema.run(&format!("CREATE PUBLICATION {name} FOR TABLES IN SCHEMA {name}"));
        let mut python = Command::new("python3");
        python
            .arg(in_checkout("examples/python/tables.py"))
            .arg(port.to_string())
            .arg(server.dir().join("copy.db"));
        let sections = format!(
            "{}mode = 'changes'\n[[sinks]]\nname = 'out'\ntree = '{TREE}'\ntype = 'http'\nurl = 'http://127.0.0.1:{port}/'\n\
             mode = 'changes'\nsource = 'db'\n",
            schema.source(&name)
        );
        server.configure(&[], &(sections.clone() + sink_settings));
        let receiver = python.spawn().expect("Python runs");
        server.start();
        Self { schema, name, server, receiver, sections }
    }

    /// Returns the receiver's rows of a table, as an SQL literal with a JSON array.
    fn received(&self, table: &str) -> String {
        let mut python = Command::new("python3");
        python
            .args(["-c", READ_ROWS])
            .arg(self.server.dir().join("copy.db"))
            .arg(format!("{}.{table}", self.name));
        let rows = String::from_utf8(python.output().expect("Python runs").stdout).expect("text");
        format!("$json$[{}]$json$", Vec::from_iter(rows.lines()).join(","))
    }

    /// Waits until PostgreSQL reads the receiver's rows as those of the table. `shape` is the row type to read them with.
    fn wait_until_equal(&self, table: &str, shape: &str) {
        let mut last = Vec::new();
        eventually(&format!("the receiver has {table}"), 120, || {
            let own = format!("SELECT t::text FROM {table} t");
            let read = format!(
                "SELECT r::text FROM json_populate_recordset(NULL::{shape}, {}) r",
                self.received(table)
            );
            let rows = format!("({own} EXCEPT ALL {read}) UNION ALL ({read} EXCEPT ALL {own})");
            let different = self.schema.run(&format!("SELECT left(row, 500) FROM ({rows}) d (row) LIMIT 4"));
            if !different.is_empty() && different != std::mem::replace(&mut last, different.clone()) {
                println!("{table} differs in {different:?}: {}", self.server.tidewire(&["problems"]).1);
            }
            different.is_empty().then_some(()).or_else(|| {
                pause(200);
                None
            })
        });
    }

    fn wait_for_halt(&self, list: &str, text: &str) {
        eventually(&format!("a halt at {text}"), 120, || {
            let part = &self.server.api().json("/v1/status")?[list][0];
            (part["state"] == "halted" && part["reason"].as_str()?.contains(text)).then_some(())
        });
    }

    fn kill_and_drop_slot(&mut self) {
        self.server.kill();
        self.schema.wait_for(&format!("SELECT 1 FROM pg_drop_replication_slot('{}')", self.name), &["1"]);
    }
}

impl Drop for Pipeline {
    fn drop(&mut self) {
        _ = self.receiver.kill();
        _ = self.receiver.wait();
    }
}

#[test]
fn the_manual_shows_the_receiver() {
    let [page, program] = ["docs/connect/change-events.md", "examples/python/tables.py"]
        .map(|path| std::fs::read_to_string(in_checkout(path)).expect(path));
    assert!(page.contains(&format!("```python\n{program}```")));
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_one_command_after_a_lost_slot_removes_the_rows_that_were_deleted_meanwhile() {
    let mut pipeline = Pipeline::start(
        "CREATE TABLE kept AS SELECT generate_series(1, 9) id; ALTER TABLE kept ADD PRIMARY KEY (id);
         CREATE TABLE dropped AS TABLE kept; CREATE TABLE emptied AS TABLE kept;
         CREATE TABLE keyless AS SELECT id % 2 AS n FROM kept; ALTER TABLE keyless REPLICA IDENTITY FULL",
        "",
    );
    pipeline.wait_until_equal("keyless", "keyless");
    pipeline.schema.run("UPDATE keyless SET n = NULL WHERE n = 0; DELETE FROM keyless WHERE ctid = '(0,1)'");
    for table in ["keyless", "kept", "dropped", "emptied"] {
        pipeline.wait_until_equal(table, table);
    }
    pipeline.kill_and_drop_slot();
    pipeline.schema.run("DELETE FROM kept WHERE id > 3; DROP TABLE dropped; TRUNCATE emptied");
    pipeline.server.start();
    pipeline.wait_for_halt("sources", "sources reset");
    assert_eq!(pipeline.server.tidewire(&["sources", "reset", "db"]).0, Some(0));
    for table in ["kept", "emptied", "keyless"] {
        pipeline.wait_until_equal(table, table);
    }
    eventually("the dropped table is gone", 120, || {
        pipeline.received("dropped").contains("[]").then_some(())
    });
    let (code, text) = pipeline.server.tidewire(&[
        "sources",
        "resync",
        "db",
        "--table",
        &format!("{}.kept", pipeline.name),
        "--table",
        "missing",
    ]);
    assert!(
        code != Some(0) && text.contains(".kept of db") && text.contains("no table \"missing\""),
        "{text}"
    );
    pipeline.kill_and_drop_slot();
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_a_sink_changes_its_format_only_once_that_is_accepted() {
    let setup =
        "CREATE TABLE prices (id int PRIMARY KEY, price numeric(5,2)); INSERT INTO prices VALUES (1, 12.5)";
    let mut pipeline = Pipeline::start(setup, "format = 'debezium'\nschemas_enable = false");
    eventually("the row arrives as bytes", 120, || {
        pipeline.received("prices").contains("BOI=").then_some(())
    });
    let lsn = pipeline.schema.run("UPDATE prices SET id = 1; SELECT pg_current_wal_insert_lsn()").concat();
    let slot = format!("pg_replication_slots WHERE slot_name = '{}'", pipeline.name);
    pipeline.schema.wait_for(&format!("SELECT confirmed_flush_lsn > '{lsn}' FROM {slot}"), &["t"]);
    pipeline.server.kill();
    pipeline.server.configure(&[], &pipeline.sections);
    pipeline.server.start();
    pipeline.wait_for_halt("sinks", "set format = \"debezium\"");
    assert_eq!(pipeline.server.tidewire(&["sinks", "accept", "out"]).0, Some(0));
    eventually("the row is copied again", 120, || {
        pipeline.received("prices").contains("\"12.50\"").then_some(())
    });
    pipeline.kill_and_drop_slot();
}
