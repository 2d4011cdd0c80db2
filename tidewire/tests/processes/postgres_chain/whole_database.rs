//! One sink copies all tables of a source: types, constraints, migrations, privileges and hidden columns.

use serde_json::Value;

use super::database::{Database, output};
use super::{ALL_TYPES, source_section};
use crate::processes::server::Server;
use crate::processes::{TREE, eventually, pause};

/// Tables whose constraints and triggers would break a copy that is written row by row.
const SHOP: &str = "
    CREATE TABLE customers (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name text UNIQUE,
        loud text GENERATED ALWAYS AS (upper(name)) STORED);
    CREATE TABLE orders (id numeric PRIMARY KEY, customer int REFERENCES customers ON DELETE CASCADE, stamp text);
    CREATE TABLE old_orders (PRIMARY KEY (id)) INHERITS (orders);
    CREATE TABLE payments (id int PRIMARY KEY) PARTITION BY RANGE (id);
    CREATE TABLE payments_low PARTITION OF payments FOR VALUES FROM (0) TO (10);
    CREATE TABLE payments_high PARTITION OF payments DEFAULT;
    CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.stamp = random(); RETURN NEW; END';
    CREATE TRIGGER stamp BEFORE INSERT ON orders FOR EACH ROW EXECUTE FUNCTION stamp()";

pub(super) fn sink_section(url: &str) -> String {
    format!(
        "[[sinks]]\nname = 'replica'\ntree = '{TREE}'\ntype = 'postgres'\nurl = '{url}'\nsource = 'origin'\n"
    )
}

pub(super) fn run(server: &Server, arguments: &[&str]) {
    let (code, output) = server.tidewire(arguments);
    assert_eq!(code, Some(0), "{arguments:?}: {output}");
}

fn sink_status(server: &Server) -> Value {
    server.api().json("/v1/status").unwrap_or_default()["sinks"][0].clone()
}

/// Waits until a query returns `expected`. It may fail until then, because its table does not exist yet.
pub(super) fn wait_for(server: &Server, database: &Database, query: &str, expected: &str) {
    let mut last_reason = Value::Null;
    eventually(&format!("{query} returns {expected}"), 300, || {
        let printed = database.psql(query).output().expect("it runs").stdout;
        if String::from_utf8_lossy(&printed).trim() == expected {
            return Some(());
        }
        let reason = sink_status(server)["reason"].clone();
        if reason != last_reason {
            println!("the sink on {}: {reason}", server.id());
        }
        last_reason = reason;
        pause(100);
        None
    });
}

pub(super) fn wait_until_same(server: &Server, (origin, replica): (&Database, &Database), tables: &[&str]) {
    let digest = |table| format!("(SELECT md5(string_agg(t::text, '' ORDER BY t::text)) FROM {table} t)");
    let query = format!("SELECT 'digests', {}", tables.iter().map(digest).collect::<Vec<_>>().join(", "));
    wait_for(server, replica, &query, &origin.run(&query));
}

/// Waits until the sink is in a state for a reason that contains `part`, and returns that reason.
pub(super) fn wait_for_reason(server: &Server, state: &str, part: &str) -> String {
    eventually(&format!("the sink is {state} because of {part:?}"), 120, || {
        pause(30);
        let sink = sink_status(server);
        let reason = sink["reason"].as_str().unwrap_or_default();
        (sink["state"] == state && reason.contains(part)).then(|| reason.to_owned())
    })
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_one_sink_fills_unaltered_tables_and_repairs_them() {
    let (origin, replica, mut server) = (Database::new(), Database::new(), Server::new("a"));
    for database in [&origin, &replica] {
        output(&mut database.pgbench(&["-i", "-I", "dtp"]));
        database.run(&[include_str!("schema.sql"), SHOP].concat());
    }
    // The sink creates this table, and finds two of its three own types.
    replica.run(r#"DROP SCHEMA "Odd.schema" CASCADE; DROP TYPE pair; INSERT INTO payments VALUES (99)"#);
    origin.run(&include_str!("all_types.sql").replace("$PART", "copied/%2F"));
    origin.run(
        "INSERT INTO customers (name) VALUES ('a'), ('b'); INSERT INTO orders VALUES (1.0, 1), (2, 2);
         INSERT INTO old_orders VALUES (2, 2); INSERT INTO payments VALUES (1), (11);
         CREATE PUBLICATION everything FOR ALL TABLES WITH (publish_via_partition_root)",
    );
    server.configure(&[], &(source_section(&origin) + &sink_section(&replica.url())));
    server.start();
    wait_for_reason(&server, "halted", "has rows that this sink has not written");
    replica.run("TRUNCATE payments");
    run(&server, &["sinks", "restart", "replica"]);
    let converge =
        || wait_until_same(&server, (&origin, &replica), &["customers", "orders", "payments", ALL_TYPES]);
    converge();

    origin.run(&format!(
        r#"UPDATE customers SET name = 'c' WHERE id = 1; UPDATE customers SET name = 'a' WHERE id = 2;
           UPDATE customers SET name = 'b' WHERE id = 1; UPDATE orders SET id = 1.00 WHERE id = 1;
           DELETE FROM ONLY orders WHERE id = 2; UPDATE payments SET id = 12 WHERE id = 1;
           UPDATE {ALL_TYPES} SET "$1" = NOT "$1", "id'); --" = -"id'); --""#
    ));
    converge();
    // The tombstone of 1.0 must not delete the row 1.00.
    run(&server, &["sinks", "resend", "replica", "--key", "orders/1.0"]);
    replica.run("TRUNCATE payments_high");
    origin.run("INSERT INTO payments VALUES (2)");
    converge();

    replica.run("ALTER TABLE orders ENABLE ALWAYS TRIGGER stamp");
    origin.run("INSERT INTO orders VALUES (3, 1)");
    wait_for_reason(&server, "halted", "trigger stamp");
    // Starting over also removes rows that the tree does not know, whether they are published or staged.
    let stage = replica.run("SELECT table_name FROM tidewire_sinks");
    replica.run(&format!(
        r#"ALTER TABLE orders ENABLE TRIGGER stamp; INSERT INTO payments VALUES (98);
           INSERT INTO {stage} VALUES ('payments/97', '{{"id":97}}')"#
    ));
    run(&server, &["sinks", "reset", "replica", "--to", "beginning"]);
    converge();
    wait_for_reason(&server, "caught_up", "");
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_a_sink_without_privileges_follows_migrations_and_hides_columns() {
    let (origin, replica, mut server) = (Database::new(), Database::new(), Server::new("a"));
    origin.run(
        "CREATE TABLE users (id int PRIMARY KEY, email varchar(6), pin int); INSERT INTO users VALUES (1, 'secret', 1234);
         CREATE TABLE items (id int PRIMARY KEY, size int NOT NULL); INSERT INTO items VALUES (1, 5), (2, 2);
         CREATE PUBLICATION everything FOR ALL TABLES",
    );
    replica.run("CREATE USER plain; GRANT CREATE ON SCHEMA public TO plain");
    let sink = sink_section(&replica.url().replace("test@", "plain@"));
    server.configure(
        &[],
        &format!(
            "{}on_migration = 'report'\n{sink}mask_fields = ['/email']\nexclude_fields = ['/pin']",
            source_section(&origin)
        ),
    );
    server.start();
    wait_for(&server, &replica, "TABLE users", "1|***");
    let resync = |table| run(&server, &["sources", "resync", "origin", "--table", table]);

    origin.run(
        "ALTER TABLE items RENAME size TO width; ALTER TABLE items ALTER width TYPE bigint, ADD color text DEFAULT 'red';
         INSERT INTO items VALUES (3, 7); INSERT INTO users VALUES (2, 'secret', 1234)",
    );
    wait_for_reason(&server, "running", "sources resync origin --table items");
    let stage = replica.run("SELECT table_name FROM tidewire_sinks");
    let staged = format!("SELECT encode(value, 'escape') FROM {stage} WHERE key = 'users/2'");
    wait_for(&server, &replica, &staged, r#"{"id":2,"email":"***"}"#);
    assert_eq!(replica.run("TABLE users"), "1|***");
    resync("items");
    wait_until_same(&server, (&origin, &replica), &["items"]);

    origin.run("ALTER TABLE users ADD nick text, ALTER email TYPE varchar(9); UPDATE users SET nick = 'n'");
    wait_for_reason(&server, "halted", "sinks accept");
    run(&server, &["sinks", "accept", "replica"]);
    resync("users");
    wait_for(&server, &replica, "TABLE users ORDER BY id", "1|***|n\n2|***|n");
    let length =
        "SELECT character_maximum_length FROM information_schema.columns WHERE column_name = 'email'";
    assert_eq!(replica.run(length), "9");
    check_that_a_reset_accepts_no_column(&server, &origin, &replica);

    replica.run(
        "CREATE TABLE notes (item int REFERENCES items ON DELETE CASCADE); INSERT INTO notes VALUES (1)",
    );
    origin.run("UPDATE items SET width = 0");
    wait_for_reason(&server, "halted", "foreign key notes_item_fkey");
    replica.run("GRANT SET ON PARAMETER session_replication_role TO plain");
    run(&server, &["sinks", "restart", "replica"]);
    wait_until_same(&server, (&origin, &replica), &["items"]);
    assert_eq!(replica.run("TABLE notes"), "1");

    assert!(server.api().wrote("items/9", r#"{"id":9}"#));
    wait_for_reason(&server, "halted", "a client on a");
    resync("items");
    run(&server, &["sinks", "reset", "replica", "--to", "beginning"]);
    origin.run("UPDATE items SET width = 1");
    wait_until_same(&server, (&origin, &replica), &["items"]);
}

fn check_that_a_reset_accepts_no_column(server: &Server, origin: &Database, replica: &Database) {
    origin.run("ALTER TABLE users ADD alias text; UPDATE users SET alias = 'a'");
    wait_for_reason(server, "halted", "alias");
    let halts = || server.log().lines().filter(|line| line.contains(r#"column \"alias\""#)).count();
    let before = halts();
    run(server, &["sinks", "reset", "replica", "--to", "now"]);
    // This reveals the skipped transaction, even if the sink did not notice it at the start.
    origin.run("UPDATE users SET alias = 'b'");
    eventually("the sink halts again", 120, || (halts() > before).then_some(()));
    wait_for_reason(server, "halted", "alias");
    run(server, &["sinks", "accept", "replica"]);
    run(server, &["sources", "resync", "origin", "--table", "users"]);
    wait_for(server, replica, "SELECT DISTINCT alias FROM users", "b");
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_no_site_traces_a_staged_row_as_passed() {
    let (origin, replica, mut sites) =
        (Database::new(), Database::new(), [Server::new("a"), Server::new("b")]);
    origin.run(
        "CREATE TABLE items (id int PRIMARY KEY); INSERT INTO items VALUES (1);
         CREATE PUBLICATION everything FOR ALL TABLES",
    );
    let connectors = format!(
        "{}owner = 'a'\non_migration = 'report'\n{}owner = 'a'\n",
        source_section(&origin),
        sink_section(&replica.url())
    );
    for (site, peer) in [(&sites[0], &sites[1]), (&sites[1], &sites[0])] {
        site.configure(&[(peer.id(), peer.replication_port())], &connectors);
    }
    sites.iter_mut().for_each(Server::start);
    let [owner, standby] = &sites;
    wait_for(owner, &replica, "TABLE items", "1");
    let trace = |site: &Server| {
        pause(50);
        let printed = site.tidewire(&["trace", TREE, "items/2", "--json"]).1;
        serde_json::from_str::<Value>(&printed).unwrap_or_default()["sinks"][0].clone()
    };

    // Nothing is published between a migration and its resync.
    origin.run("ALTER TABLE items ADD size int DEFAULT 5; INSERT INTO items VALUES (2)");
    let on_standby = eventually("the standby has heard that the row was sent", 120, || {
        let sink = trace(standby);
        assert_ne!(sink["state"], "passed");
        let is_sent = sink["reason"].as_str().is_some_and(|reason| reason.contains("may still be staged"));
        is_sent.then_some(sink)
    });
    assert_eq!(on_standby["state"], "unknown");
    let on_owner = eventually("the owner responds", 120, || trace(owner).get("state").cloned());
    assert_eq!(on_owner, "pending");
    assert_eq!(replica.run("TABLE items"), "1");

    run(owner, &["sources", "resync", "origin", "--table", "items"]);
    eventually("the row is published", 120, || (trace(owner)["state"] == "passed").then_some(()));
    assert_eq!(replica.run("SELECT size FROM items WHERE id = 2"), "5");
}
