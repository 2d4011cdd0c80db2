//! The PostgreSQL sink of a real server: kills, takeovers, merged values, hidden fields and commands.
#![expect(clippy::disallowed_methods, reason = "sets up and reads real files beside a real process")]

use std::collections::BTreeMap;
use std::ops::Deref;
use std::path::PathBuf;
use std::process::Command;

use serde_json::{Value, json};
use tidewire_connectors::postgres::PostgresSinkConfig;
use tidewire_core::random::Random;
use tokio::runtime::Runtime;
use tokio_postgres::{Client, SimpleQueryMessage};

use super::server::{Server, free_port};
use super::sink_fields::{HIDDEN, SECRET, dead_letters, put_expiring, write_secrets};
use super::{TREE, eventually, pause, random, sized};

/// A table with a trigger that records the key and version of every write, so that a repeated one can be seen.
const AUDITED_TABLE: &str = "
    CREATE TABLE out (key text PRIMARY KEY, version bigint, value text);
    CREATE TABLE audit (key text, version bigint, value text);
    CREATE FUNCTION record_write() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN INSERT INTO audit SELECT NEW.*; RETURN NULL; END';
    CREATE TRIGGER audit AFTER INSERT OR UPDATE ON out FOR EACH ROW EXECUTE FUNCTION record_write()";

/// A new schema on the server of `scripts/stores`.
pub(super) struct Schema {
    url: String,
    secrets_dir: PathBuf,
    client: Box<dyn Deref<Target = Client>>,
    runtime: Runtime,
}

impl Schema {
    pub(super) fn new(setup: &str) -> Self {
        let dir =
            PathBuf::from(std::env::var("TIDEWIRE_STORES").expect("run this test with `scripts/stores run`"));
        let text = std::fs::read_to_string(dir.join("stores.toml")).expect("the stores' settings");
        let stores: toml::Table = text.parse().expect("TOML");
        let name = format!("sink_{:x}", Random::from_os().id());
        let server = stores["stores"]["postgres"]["url"].as_str().expect("a URL");
        let mut config = PostgresSinkConfig::new(format!("{server}?options=-csearch_path%3D{name}"), "out");
        config.password_file = Some(dir.join("postgres.password"));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        let client = Box::new(runtime.block_on(config.connect()).expect("it connects"));
        let schema = Self { url: config.url, secrets_dir: dir, client, runtime };
        schema.run(&format!("CREATE SCHEMA {name}; {setup}"));
        schema
    }

    /// Returns the section of a sink whose table has the same name.
    pub(super) fn sink(&self, name: &str, more: &str) -> String {
        format!(
            "[[sinks]]\nname = '{name}'\ntree = '{TREE}'\ntype = 'postgres'\nurl = '{}'\ntable = '{name}'\n\
             password_file = '{}/postgres.password'\n{more}\n",
            self.url,
            self.secrets_dir.display()
        )
    }

    /// Returns the section of a source whose publication and slot have this name.
    pub(super) fn source(&self, name: &str) -> String {
        format!(
            "[[sources]]\nname = 'db'\ntree = '{TREE}'\ntype = 'postgres'\nurl = '{}'\npublication = '{name}'\n\
             slot = '{name}'\npassword_file = '{}/postgres.password'\n",
            self.url,
            self.secrets_dir.display()
        )
    }

    /// Returns each row as text, with `|` between its columns.
    fn try_run(&self, sql: &str) -> Result<Vec<String>, tokio_postgres::Error> {
        let line = |message: &SimpleQueryMessage| {
            let SimpleQueryMessage::Row(row) = message else { return None };
            Some((0..row.len()).map(|index| row.get(index).unwrap_or("NULL")).collect::<Vec<_>>().join("|"))
        };
        Ok(self.runtime.block_on(self.client.simple_query(sql))?.iter().filter_map(line).collect())
    }

    pub(super) fn run(&self, sql: &str) -> Vec<String> {
        self.try_run(sql).expect(sql)
    }

    pub(super) fn wait_for(&self, sql: &str, expected: &[&str]) {
        eventually(&format!("{sql} returns {expected:?}"), 90, || {
            (self.try_run(sql).ok()? == expected).then_some(())
        });
    }

    fn wait_until_equal(&self, server: &Server) {
        eventually("the table equals the tree", 90, || {
            let rows = self.try_run("SELECT key, value FROM out").ok()?;
            let pairs = rows.iter().filter_map(|row| row.split_once('|'));
            let table: BTreeMap<_, _> =
                pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
            (table == server.api().scan()).then_some(())
        });
    }

    fn assert_nothing_repeated(&self) {
        assert_eq!(self.run("SELECT key, value FROM audit GROUP BY key, value HAVING count(*) > 1"), [""; 0]);
    }
}

fn run(server: &Server, arguments: &[&str]) -> String {
    let (code, output) = server.tidewire(arguments);
    assert_eq!(code, Some(0), "{arguments:?}: {output}");
    output
}

fn wait_for_state(server: &Server, state: &str) -> Value {
    eventually(&format!("the sink on {} is {state}", server.id()), 90, || {
        Some(server.api().json("/v1/status")?["sinks"][0].clone()).filter(|sink| sink["state"] == state)
    })
}

/// Writes distinct values to a few contested keys and to new keys, and deletes some of them.
fn write(sites: &[&Server], round: usize) {
    for (number, site) in (0..20).zip(sites.iter().cycle()) {
        let value = format!("{round}-{number}");
        let entries =
            [format!("shared-{}", number % 7), format!("new-{value}")].map(|key| (key, value.clone()));
        eventually("a write is acknowledged", 30, || site.api().wrote_batch(&entries).then_some(()));
    }
    assert!(sites[0].api().deleted_range(&format!("new-{round}-1"), &format!("new-{round}-2")));
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_each_change_reaches_postgres_once_across_kills() {
    let (random, schema, mut server) =
        (random("once across kills"), Schema::new(AUDITED_TABLE), Server::new("a"));
    server.configure(&[], &schema.sink("out", ""));
    server.start();
    for round in 0..sized(5, 100) {
        write(&[&server], round);
        pause(random.below(15));
        server.kill();
        server.start();
    }
    schema.wait_until_equal(&server);
    schema.assert_nothing_repeated();
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_a_table_with_foreign_rows_is_written_only_after_its_halt_is_resolved() {
    for (owner, command, expected) in [
        ("", "restart", &["own"][..]),
        ("", "accept", &["foreign", "own"]),
        // Starting over deletes the accepted rows.
        ("", "reset", &["own"]),
        ("owner = 'eu'\ndelivery = 'exactly_once'", "takeover", &["foreign", "own"]),
    ] {
        let schema = Schema::new(&format!("{AUDITED_TABLE}; INSERT INTO out VALUES ('foreign', 1, '')"));
        let mut sites = [Server::new("eu"), Server::new("us")];
        for (site, peer) in [(&sites[0], &sites[1]), (&sites[1], &sites[0])] {
            let has_sink = site.id() == "eu" || command == "takeover";
            let sink = if has_sink { schema.sink("out", owner) } else { String::new() };
            site.configure(&[(peer.id(), peer.replication_port())], &sink);
        }
        sites.iter_mut().for_each(Server::start);
        let entries = [("own".to_owned(), "1".to_owned())];
        eventually("a write is acknowledged", 30, || sites[0].api().wrote_batch(&entries).then_some(()));
        let expect_halt = |site: &Server| {
            let reason = wait_for_state(site, "halted")["reason"].to_string();
            assert!(reason.contains("has rows that this sink has not written"), "{reason}");
            assert_eq!(schema.run("SELECT key FROM out"), ["foreign"]);
        };
        expect_halt(&sites[0]);
        if command == "reset" {
            for to in ["now", "beginning"] {
                run(&sites[0], &["sinks", "reset", "out", "--to", to]);
                expect_halt(&sites[0]);
            }
        }
        if command == "restart" {
            schema.run("DELETE FROM out");
        }
        if command == "takeover" {
            run(&sites[1], &["sinks", "takeover", "out"]);
            expect_halt(&sites[1]);
            run(&sites[1], &["sinks", "accept", "out"]);
        } else {
            run(&sites[0], &["sinks", if command == "reset" { "accept" } else { command }, "out"]);
        }
        schema.wait_for("SELECT key FROM out ORDER BY key", expected);
    }
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_each_change_reaches_postgres_once_across_takeovers() {
    let (schema, mut sites) = (Schema::new(AUDITED_TABLE), [Server::new("eu"), Server::new("us")]);
    for (site, peer) in [(&sites[0], &sites[1]), (&sites[1], &sites[0])] {
        let sink = schema.sink("out", "owner = 'eu'\ndelivery = 'exactly_once'");
        site.configure(&[(peer.id(), peer.replication_port())], &sink);
    }
    sites.iter_mut().for_each(Server::start);
    write(&[&sites[0], &sites[1]], 0);
    schema.wait_until_equal(&sites[1]);
    std::thread::scope(|scope| {
        scope.spawn(|| (1..4).for_each(|round| write(&[&sites[0], &sites[1]], round)));
        run(&sites[1], &["sinks", "takeover", "out"]);
    });
    wait_for_state(&sites[0], "standby");
    eventually("the sites agree", 60, || {
        (sites[0].api().digest()? == sites[1].api().digest()?).then_some(())
    });

    // Only the surviving site writes, so it has everything that the killed owner may have delivered.
    write(&[&sites[0]], 4);
    sites[1].kill();
    write(&[&sites[0]], 5);
    run(&sites[0], &["sinks", "takeover", "out"]);
    schema.wait_until_equal(&sites[0]);
    sites[1].start();
    wait_for_state(&sites[1], "standby");
    write(&[&sites[0], &sites[1]], 6);
    eventually("the sites agree", 60, || {
        (sites[0].api().digest()? == sites[1].api().digest()?).then_some(())
    });
    schema.wait_until_equal(&sites[0]);
    schema.assert_nothing_repeated();
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_a_table_has_merged_values_and_loses_expired_ones() {
    const ROWS: &str = r"SELECT replace(key, E'\x1f', '.'), value FROM out ORDER BY key";
    let (schema, mut server) = (Schema::new(""), Server::new("a"));
    server.configure(&[], &schema.sink("out", "expiry_deletes = true"));
    server.start();
    let apply = |operation: Value| assert!(server.api().wrote_operations(&[operation]));
    apply(json!({"op": "increment", "key": "views", "by": 5}));
    apply(json!({"op": "add", "key": "cart", "elements": ["ink", "pen"]}));
    apply(json!({"op": "set_fields", "key": "user", "fields": {"name": "Ada"}}));
    schema.wait_for(ROWS, &["cart.ink|", "cart.pen|", "user.name|Ada", "views|5"]);
    // A concurrent write of another site can have a higher version than the last change.
    schema.run("UPDATE out SET version = 9e18");
    apply(json!({"op": "increment", "key": "views", "by": -2}));
    apply(json!({"op": "remove", "key": "cart", "elements": ["pen"]}));
    assert!(server.api().deleted_range("u", "v"));
    put_expiring(&server, "session", "1");
    assert!(server.api().wrote("zebra", "last"));
    let expected = ["cart.ink|", "views|3", "zebra|last"];
    schema.wait_for(ROWS, &expected);

    // Starting over repairs the table.
    schema.run("UPDATE out SET value = 'wrong', version = 9e18; INSERT INTO out VALUES ('stale', 9e18, '')");
    run(&server, &["sinks", "reset", "out", "--to", "beginning"]);
    schema.wait_for(ROWS, &expected);
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_health_reports_a_blocked_delete_on_expiry_during_its_retries() {
    let schema = Schema::new(
        "CREATE TABLE out (key text PRIMARY KEY, version bigint, value text);
         CREATE FUNCTION take_lock() RETURNS trigger LANGUAGE plpgsql
             AS 'BEGIN PERFORM pg_advisory_xact_lock(TG_RELID::bigint); RETURN OLD; END';
         CREATE TRIGGER block BEFORE DELETE ON out FOR EACH ROW EXECUTE FUNCTION take_lock();
         SELECT pg_advisory_lock('out'::regclass::bigint)",
    );
    let mut server = Server::new("a");
    server.configure(&[], &schema.sink("out", "expiry_deletes = true\ntimeout = '8s'"));
    server.start();
    put_expiring(&server, "session", "3");
    // The first attempt ends after 4 s, which is too early to count as a stall.
    eventually("health names the sink", 60, || {
        server.api().admin("GET", "/v1/status").1.contains("has had no response").then_some(())
    });
    schema.run("SELECT pg_advisory_unlock_all()");
    schema.wait_for("SELECT key FROM out", &[]);
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_a_hidden_field_reaches_no_table_dead_letter_or_log_line() {
    let schema = Schema::new(
        "CREATE TABLE matched (key text PRIMARY KEY, version bigint, id int, cards jsonb, customer jsonb, pin text)",
    );
    let (mut server, parking) = (Server::new("a"), format!("{HIDDEN}on_poison = 'dead_letter'\n"));
    let columns =
        "columns = { id = 'long', customer = 'json', '/cards/*/number as cards_number' = 'array<string>' }";
    let sinks = [("whole", ""), ("typed", columns), ("matched", "match_columns = true")];
    server.configure(&[], &sinks.map(|(name, more)| schema.sink(name, &format!("{parking}{more}"))).concat());
    let mut command = Command::new("env");
    command.args(["RUST_LOG=trace", env!("CARGO_BIN_EXE_tidewire"), "serve", "-c"]).arg(server.config());
    server.start_with(command);
    write_secrets(&server);

    let mut outputs = Vec::new();
    for (name, _) in sinks {
        schema.wait_for(&format!("SELECT key FROM {name} WHERE key = 'last'"), &["last"]);
        let (rows, letters) = (schema.run(&format!("TABLE {name}")).join("\n"), dead_letters(&server, name));
        assert!(rows.contains("***") && rows.contains("Ada") && !rows.contains("email"), "{rows}");
        assert!(letters.contains("is not JSON") && letters.contains("set member"), "{name}: {letters}");
        outputs.extend([rows, letters]);
    }
    outputs.extend([server.api().admin("GET", "/v1/status").1, server.log()]);
    // The client library logs the parameters of a statement as lists of bytes.
    let as_bytes = format!("{:?}", SECRET.as_bytes());
    for line in outputs.iter().flat_map(|output| output.lines()) {
        assert!(!line.contains(SECRET) && !line.contains(as_bytes.trim_matches(['[', ']'])), "{line}");
    }
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_a_sink_added_by_command_parks_rejected_rows_and_halts_on_a_changed_table() {
    let schema = Schema::new(
        "CREATE TABLE out (key text PRIMARY KEY, version bigint, a int CONSTRAINT small CHECK (a < 9))",
    );
    let mut server = Server::new("a");
    let config = std::fs::read_to_string(server.config()).expect("the configuration");
    let secrets = format!("secrets_dir = '{}'\n[listen]", schema.secrets_dir.display());
    std::fs::write(server.config(), config.replace("[listen]", &secrets)).expect("written");
    server.start();
    let sink = json!({"name": "out", "tree": TREE, "type": "postgres", "url": schema.url, "table": "out",
        "password_file": "postgres.password", "match_columns": true, "on_poison": "dead_letter"});
    let (status, response) =
        server.api().post("/v1/admin/sinks", &[("content-type", "application/json")], &sink.to_string());
    assert_eq!(status, 200, "{response}");

    // The rejected record ends its batch, and no later write follows it.
    let entries = [("good", 1), ("bad", 10)].map(|(key, a)| (key.to_owned(), json!({"a": a}).to_string()));
    assert!(server.api().wrote_batch(&entries));
    schema.wait_for("SELECT key, a FROM out", &["good|1"]);
    let letter = eventually("there is a dead letter", 60, || {
        server.api().json("/v1/admin/dead-letters/out")?["dead_letters"].get(0).cloned()
    });
    assert!(letter["error"].as_str().is_some_and(|error| error.contains("small")), "{letter}");
    schema.run("ALTER TABLE out DROP CONSTRAINT small");
    run(&server, &["dead-letters", "replay", TREE, letter["dot"].as_str().expect("a dot"), "--sink", "out"]);
    schema.wait_for("SELECT key, a FROM out ORDER BY key", &["bad|10", "good|1"]);

    schema.run("ALTER TABLE out ADD b int");
    assert!(server.api().wrote("new", r#"{"a":2,"b":3}"#));
    let halted = wait_for_state(&server, "halted");
    assert!(halted.to_string().contains("sinks accept"), "{halted}");
    run(&server, &["sinks", "accept", "out"]);
    schema.wait_for("SELECT key, a, b FROM out ORDER BY key", &["bad|10|NULL", "good|1|NULL", "new|2|3"]);
}

#[test]
fn a_command_cannot_point_a_postgres_sink_at_a_socket_or_give_it_a_password() {
    let mut server = Server::new("a");
    server.start();
    let socket = format!("postgres://me@/shop?host={}", server.dir().display());
    let with_password = format!("postgres://me:{SECRET}@127.0.0.1:{}/shop", free_port());
    for (url, expected) in [(socket, "Unix socket"), (with_password, "password_file")] {
        let sink = json!({"name": "out", "tree": TREE, "type": "postgres", "url": url, "table": "out"});
        let (status, response) =
            server.api().post("/v1/admin/sinks", &[("content-type", "application/json")], &sink.to_string());
        assert!(
            status == 400 && response.contains(expected) && !response.contains(SECRET),
            "{status}: {response}"
        );
    }
}
