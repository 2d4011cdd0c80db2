//! `pgbench` writes to PostgreSQL, which feeds Tidewire, which feeds a second PostgreSQL, while all of them are killed.

mod balances;
pub(super) mod database;
mod definitions;
mod migrations;
mod privileges;
mod remedies;
mod round_trips;
mod slots;
mod takeover;
mod whole_database;

use std::process::{Child, Stdio};

use serde_json::json;

use self::database::{Database, output};
use super::server::Server;
use super::{TREE, eventually, now, pause, random, sized};

const ALL_TYPES: &str = r#""Odd.schema"."a""; DROP TABLE events; --/%""#;

/// The name of each table, and the prefix of its keys.
const TABLES: [(&str, &str); 7] = [
    ("pgbench_accounts", "pgbench_accounts/"),
    ("pgbench_branches", "pgbench_branches/"),
    ("pgbench_tellers", "pgbench_tellers/"),
    ("pgbench_history", "pgbench_history/"),
    ("events", "events/"),
    ("documents", "documents/"),
    (ALL_TYPES, r#"Odd%2Eschema.a"; DROP TABLE events; --%2F%25/"#),
];

#[derive(Clone, Copy, Debug)]
enum Victim {
    Tidewire,
    Origin,
    Replica,
    Pgbench,
}

/// A running `pgbench`, which is killed when it is dropped.
struct Pgbench(Child);

impl Pgbench {
    fn start(origin: &Database) -> Self {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/processes/postgres_chain/workload.pgbench");
        let arguments = ["-n", "-c", "3", "-R", "200", "-T", "1500", "-b", "tpcb-like", "-f", script];
        Self(
            origin
                .pgbench(&arguments)
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn()
                .expect("it starts"),
        )
    }
}

impl Drop for Pgbench {
    fn drop(&mut self) {
        let _may_have_exited = self.0.kill();
        let _any_status = self.0.wait();
    }
}

/// Creates the same tables in both databases, and the first rows in `origin`.
fn create_tables(origin: &Database, replica: &Database) {
    for database in [origin, replica] {
        output(&mut database.pgbench(&["-i", "-I", "dtp"]));
        database.run(include_str!("schema.sql"));
    }
    for (table, _) in TABLES {
        replica
            .run(&format!("ALTER TABLE {table} ADD key text NOT NULL UNIQUE, ADD version bigint NOT NULL"));
    }
    origin.run(&format!(
        "INSERT INTO pgbench_branches VALUES (1, 0);
         INSERT INTO pgbench_tellers SELECT i, 1, 0 FROM generate_series(1, 10) i;
         INSERT INTO pgbench_accounts SELECT i, 1, 0, '' FROM generate_series(1, 100000, {}) i;
         INSERT INTO documents SELECT i, 0, repeat(md5(i::text), 300) FROM generate_series(0, 19) i;
         CREATE PUBLICATION everything FOR ALL TABLES",
        sized(10, 1)
    ));
    origin.run(&include_str!("all_types.sql").replace("$PART", "copied/%2F"));
}

fn source_section(origin: &Database) -> String {
    format!(
        "[[sources]]\nname = \"origin\"\ntree = \"{TREE}\"\ntype = \"postgres\"\nurl = \"{}\"\n\
         publication = \"everything\"\nslot = \"tidewire\"\n",
        origin.url()
    )
}

fn connectors(origin: &Database, replica: &Database) -> String {
    let mut text = source_section(origin);
    for (index, (table, prefix)) in TABLES.iter().enumerate() {
        text += &format!(
            "[[sinks]]\nname = \"table-{index}\"\ntree = \"{TREE}\"\ntype = \"postgres\"\nurl = \"{}\"\n\
             table = {}\nkey_prefixes = [{}]\nmatch_columns = true\n",
            replica.url(),
            json!(table),
            json!(prefix)
        );
    }
    text
}

/// Returns the number of rows of a table, and a hash of their text without the columns that the sink adds.
fn digest(database: &Database, table: &str) -> String {
    let columns = database.run(&format!(
        "SELECT string_agg(quote_ident(attname), ', ' ORDER BY attnum) FROM pg_attribute
         WHERE attrelid = '{table}'::regclass AND attnum > 0 AND attname NOT IN ('key', 'version')"
    ));
    database.run(&format!(
        "SELECT count(*), md5(string_agg(line, '' ORDER BY line)) FROM (SELECT ROW({columns})::text AS line FROM {table}) t"
    ))
}

/// Waits until the replica has caught up. Nothing may be writing to `origin`.
fn wait_until_equal(origin: &Database, replica: &Database, server: &Server) {
    eventually("the sessions of pgbench end", 60, || {
        (origin.run("SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgbench'") == "0")
            .then_some(())
    });
    for (table, _) in TABLES {
        let expected = digest(origin, table);
        eventually(&format!("{table} is equal in both databases"), 180, || {
            let status = server.api().json("/v1/status").unwrap_or_default();
            for connector in ["sources", "sinks"].iter().filter_map(|kind| status[kind].as_array()).flatten()
            {
                assert_ne!(connector["state"], "halted", "{connector}");
            }
            (digest(replica, table) == expected).then_some(()).or_else(|| {
                pause(200);
                None
            })
        });
    }
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_two_databases_end_equal_whichever_process_is_killed() {
    let (random, began, kills) = (random("two databases end equal"), now(), sized(5, 100));
    let (mut origin, mut replica, mut server) = (Database::new(), Database::new(), Server::new("chain"));
    create_tables(&origin, &replica);
    server.configure(&[], &connectors(&origin, &replica));
    let mut pgbench = Pgbench::start(&origin);
    server.start();

    let mut victims = Vec::new();
    for kill in 1..=kills {
        // Every process has its turn in each five kills. The first kill often interrupts the copy.
        if victims.is_empty() {
            victims =
                vec![Victim::Tidewire, Victim::Tidewire, Victim::Origin, Victim::Replica, Victim::Pgbench];
        }
        let victim = victims.remove(if kill == 1 { 0 } else { random.below(victims.len() as u64) as usize });
        pause(random.below(if kill == 1 { 700 } else { 2_000 }));
        println!("kill {kill}: {victim:?}");
        match victim {
            Victim::Tidewire => server.kill(),
            Victim::Origin => origin.kill(),
            Victim::Replica => replica.kill(),
            Victim::Pgbench => pgbench = Pgbench::start(&origin),
        }
        pause(random.below(300));
        origin.start();
        replica.start();
        match victim {
            Victim::Tidewire => server.start(),
            Victim::Origin => pgbench = Pgbench::start(&origin),
            Victim::Replica | Victim::Pgbench => {}
        }
        // Later changes could hide a lost one, so the tables are also compared along the way.
        if kill % 20 == 0 && kill < kills {
            drop(pgbench);
            wait_until_equal(&origin, &replica, &server);
            pgbench = Pgbench::start(&origin);
        }
    }
    let transactions =
        || origin.run("SELECT last_value FROM pgbench_history_id_seq").parse::<u64>().expect("a number");
    eventually("pgbench has written something", 60, || (transactions() > 200).then_some(()));
    drop(pgbench);
    wait_until_equal(&origin, &replica, &server);

    origin.run(&include_str!("all_types.sql").replace("$PART", ""));
    // These updates leave the large values out of the stream.
    origin.run(&format!(r#"UPDATE {ALL_TYPES} SET "$1" = NOT "$1", "id'); --" = -"id'); --""#));
    wait_until_equal(&origin, &replica, &server);
    println!("passed: {kills} kills and about {} transactions in {:.0?}", transactions(), began.elapsed());
}
