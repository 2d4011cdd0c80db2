//! No change of the configuration leaves a replication slot that the site does not list.
#![expect(clippy::disallowed_methods, reason = "edits the configuration of a real process")]

use serde_json::Value;

use super::database::Database;
use crate::processes::server::{Server, free_port};
use crate::processes::{TREE, eventually};

const REFUSED: &str = "would leave its replication slot behind";

fn shop() -> Database {
    let database = Database::new();
    database.run("CREATE TABLE t (id int PRIMARY KEY); CREATE PUBLICATION p FOR TABLE t");
    database
}

fn section(name: &str, url: &str, slot: &str) -> String {
    format!(
        "[[sources]]\nname = '{name}'\ntree = '{TREE}'\ntype = 'postgres'\nurl = '{url}'\npublication = 'p'\nslot = '{slot}'\n"
    )
}

fn slots(database: &Database) -> String {
    database.run("SELECT slot_name FROM pg_replication_slots WHERE NOT temporary ORDER BY 1")
}

/// Returns the name and the state of each source.
fn states(server: &Server) -> String {
    let list: Vec<Value> = serde_json::from_str(&run(server, "sources list --json")).expect("a list");
    let words = list.iter().flat_map(|source| ["name", "state"].map(|field| source[field].as_str()));
    words.flatten().collect::<Vec<_>>().join(" ")
}

fn await_states(server: &Server, expected: &str) {
    eventually(expected, 60, || (states(server) == expected).then_some(()));
}

fn run(server: &Server, command: &str) -> String {
    let (code, output) = server.tidewire(&command.split(' ').collect::<Vec<_>>());
    assert_eq!(code, Some(0), "{command}: {output}");
    output
}

fn fail(server: &Server, command: &str, expected: &str) {
    let (code, output) = server.tidewire(&command.split(' ').collect::<Vec<_>>());
    assert!(code != Some(0) && output.contains(expected), "{command}: {output}");
}

/// Starts a site whose source `in` reads through the slot `one`.
fn reading(database: &Database) -> Server {
    let mut server = Server::new("a");
    server.configure(&[], &section("in", &database.url(), "one"));
    server.start();
    await_states(&server, "in running");
    server
}

fn restart(server: &mut Server) {
    server.kill();
    server.start();
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_a_reload_is_refused_until_the_slot_is_dropped() {
    let database = shop();
    let (server, url) = (reading(&database), database.url());
    for sections in [String::new(), section("renamed", &url, "one"), section("in", &url, "two")] {
        server.configure(&[], &sections);
        server.reload_until(REFUSED);
    }
    database.run("INSERT INTO t VALUES (1)");
    eventually("the source keeps reading", 60, || server.api().value("t/1"));

    assert_eq!(run(&server, "sources remove in"), "removed in\n");
    assert_eq!((slots(&database), states(&server)), Default::default());
    fail(&server, "sources remove in", "no source in");
    let entries = [("t/99".to_owned(), "own".to_owned())];
    eventually("a client writes", 30, || server.api().wrote_batch(&entries).then_some(()));
    server.reload();
    await_states(&server, "in halted");
    assert!(server.tidewire(&["status"]).1.contains("sources reset in"));
    assert!(server.api().value("t/99").is_some());
    run(&server, "sources reset in");
    await_states(&server, "in running");
    assert_eq!(slots(&database), "two");
    eventually("the copy replaces the keys", 60, || server.api().value("t/99").is_none().then_some(()));
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_a_reset_on_another_server_takes_a_foreign_slot_only_after_the_halt_at_it() {
    let (first, second) = (shop(), shop());
    second.run("SELECT pg_create_logical_replication_slot('one', 'pgoutput')");
    second.run("INSERT INTO t VALUES (1)");
    let confirmed = || second.run("SELECT confirmed_flush_lsn FROM pg_replication_slots");
    let (server, before) = (reading(&first), confirmed());
    server.configure(&[], &section("in", &second.url(), "one"));
    server.reload();
    await_states(&server, "in halted");
    run(&server, "sources reset in");
    await_states(&server, "in halted");
    assert!(server.tidewire(&["status"]).1.contains("this source has not created it"));
    assert_eq!((slots(&first), confirmed()), (String::new(), before));
    run(&server, "sources reset in");
    eventually("the slot is taken over", 60, || server.api().value("t/1"));
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_a_slot_that_another_program_has_recreated_is_not_dropped() {
    let database = shop();
    let mut server = reading(&database);
    server.kill();
    let active = "SELECT count(*) FROM pg_replication_slots WHERE active";
    eventually("the slot is released", 60, || (database.run(active) == "0").then_some(()));
    database.run("SELECT pg_drop_replication_slot('one')");
    database.run("INSERT INTO t VALUES (1)");
    database.run("SELECT pg_create_logical_replication_slot('one', 'pgoutput')");
    server.configure(&[], "");
    server.start();
    fail(&server, "sources remove in", "--keep-slot");
    assert_eq!((slots(&database), states(&server)), ("one".into(), "in removed".into()));
    database.run("SELECT pg_drop_replication_slot('one')");
    run(&server, "sources remove in");
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_a_start_lists_a_removed_or_redirected_source_until_it_returns_or_is_removed() {
    let mut database = shop();
    let (mut server, url) = (reading(&database), database.url());
    for (id, sections) in [(1, String::new()), (2, section("in", &url, "two"))] {
        server.configure(&[], &sections);
        restart(&mut server);
        assert_eq!((states(&server), slots(&database)), ("in removed".into(), "one".into()));
        let status = server.tidewire(&["status"]).1;
        assert!(status.contains("health degraded") && status.contains("sources remove in"), "{status}");
        database.run(&format!("INSERT INTO t VALUES ({id})"));
        server.configure(&[], &section("in", &url, "one"));
        server.reload();
        eventually("the source resumes", 60, || server.api().value(&format!("t/{id}")));
    }

    server.configure(&[], "");
    restart(&mut server);
    database.kill();
    fail(&server, "sources remove in", "--keep-slot");
    database.start();
    run(&server, "sources remove in");
    restart(&mut server);
    assert_eq!((slots(&database), states(&server)), Default::default());
    assert!(run(&server, "status").contains("health ok"));
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_a_kept_slot_needs_no_database() {
    let mut database = shop();
    let mut server = reading(&database);
    database.kill();
    fail(&server, "sources remove in", "--keep-slot");
    database.start();
    await_states(&server, "in running");
    database.kill();
    run(&server, "sources remove in --keep-slot");
    server.configure(&[], "");
    server.reload();
    restart(&mut server);
    database.start();
    assert_eq!((slots(&database), states(&server)), ("one".into(), String::new()));
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_a_source_without_a_slot_of_its_own_leaves_freely_and_drops_none() {
    let (database, mut server) = (shop(), Server::new("a"));
    database.run("SELECT pg_create_logical_replication_slot('foreign_slot', 'pgoutput')");
    database.run("INSERT INTO t VALUES (1)");
    server.configure(
        &[],
        &section("in", &format!("postgres://test@127.0.0.1:{}/postgres", free_port()), "typo"),
    );
    server.start();
    server.configure(&[], &section("in", &database.url(), "foreign_slot"));
    server.reload();
    await_states(&server, "in halted");
    run(&server, "sources remove in");
    server.reload();
    await_states(&server, "in halted");
    server.configure(&[], "");
    server.reload();
    assert_eq!((slots(&database), states(&server)), ("foreign_slot".into(), String::new()));
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_the_slot_is_dropped_in_the_database_that_has_it_after_the_url_has_changed() {
    let (first, second) = (shop(), shop());
    let server = reading(&first);
    let point_at = |url: &str, state: &str| {
        server.configure(&[], &section("in", url, "one"));
        server.reload();
        await_states(&server, state);
    };
    point_at(&first.url().replace("127.0.0.1", "localhost"), "in running");
    point_at(&second.url(), "in halted");
    run(&server, "sources reset in");
    await_states(&server, "in running");
    assert_eq!([&first, &second].map(slots), ["", "one"]);

    first.run("SELECT pg_create_logical_replication_slot('one', 'pgoutput')");
    point_at(&first.url(), "in halted");
    run(&server, "sources remove in");
    assert_eq!([&first, &second].map(slots), ["one", ""]);
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_a_reset_source_does_not_move_to_another_database_without_its_slot() {
    let (first, second) = (shop(), shop());
    let server = reading(&first);
    run(&server, "sources pause in");
    run(&server, "sources reset in");
    server.configure(&[], &section("in", &second.url(), "one"));
    server.reload_until(REFUSED);
    run(&server, "sources remove in");
    assert_eq!(slots(&first), "");
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_the_former_name_of_a_source_does_not_drop_the_slot_of_the_new_one() {
    let database = shop();
    let mut server = reading(&database);
    server.configure(&[], &(section("new", &database.url(), "one") + "key_prefix = 'new/'\n"));
    restart(&mut server);
    await_states(&server, "in removed new running");
    run(&server, "sources pause new");
    fail(&server, "sources remove in", "source new now uses");
    run(&server, "sources remove in --keep-slot");
    assert_eq!((slots(&database), states(&server)), ("one".into(), "new paused".into()));
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_a_source_stays_listed_without_its_tree_which_cannot_be_deleted() {
    let database = shop();
    let mut server = reading(&database);
    server.configure(&[], "");
    let text = std::fs::read_to_string(server.config()).expect("a file");
    std::fs::write(server.config(), text.replace(&format!("name = \"{TREE}\""), "name = 'other'"))
        .expect("written");
    restart(&mut server);
    assert_eq!(states(&server), "in removed");
    fail(&server, &format!("trees delete {TREE} --force"), "has a replication slot");
    fail(&server, "sources remove in", "is not open");
    server.configure(&[], "");
    server.reload();
    run(&server, "sources remove in");
    assert_eq!(slots(&database), "");
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_only_the_current_owner_drops_the_slot() {
    let (database, [mut a, mut b]) = (shop(), Server::mesh(["a", "b"]));
    let source = section("in", &database.url(), "one") + "owner = 'a'\n";
    let configure = |server: &Server, peer: &Server, sections: &str| {
        server.configure(&[(peer.id(), peer.replication_port())], sections);
    };
    configure(&a, &b, &source);
    configure(&b, &a, &source);
    a.reload();
    b.reload();
    database.run("INSERT INTO t VALUES (1)");
    eventually("the standby has a position", 60, || b.api().value("t/1"));

    // A standby that gave up the source now would leave the slot to an owner that may never return.
    a.kill();
    restart(&mut b);
    fail(&b, "sources remove in", "only its owner a");
    eventually("b takes over", 60, || {
        (b.tidewire(&["sources", "takeover", "in"]).0 == Some(0)).then_some(())
    });
    await_states(&b, "in running");
    run(&b, "sources pause in");

    configure(&a, &b, "");
    a.start();
    eventually("a gives up the source", 60, || {
        (a.tidewire(&["sources", "remove", "in"]).0 == Some(0)).then_some(())
    });
    assert_eq!((slots(&database), states(&a)), ("one".into(), String::new()));
    run(&b, "sources remove in");
    assert_eq!(slots(&database), "");
}
