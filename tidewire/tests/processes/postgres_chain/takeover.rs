//! A standby takes over the PostgreSQL source from an owner that is lost with changes that only it had.

use super::database::Database;
use super::source_section;
use crate::processes::server::Server;
use crate::processes::{eventually, pause};

fn wait_for_rows(server: &Server, rows: usize) {
    let what = format!("{} has {rows} rows", server.id());
    eventually(&what, 60, || (server.api().scan().len() == rows).then_some(()));
}

fn wait_for(database: &Database, query: &str) {
    eventually(query, 60, || {
        pause(50);
        (database.run(query) == "t").then_some(())
    });
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_postgres_keeps_the_changes_that_a_standby_of_the_source_lacks() {
    let (database, mut owner, mut standby) = (Database::new(), Server::new("a"), Server::new("b"));
    database.run("CREATE TABLE items (id int PRIMARY KEY); CREATE PUBLICATION everything FOR ALL TABLES");
    // Returns a point in the log that is before the end of the transaction.
    let insert = |ids: &str| {
        database.run(&format!(
            "INSERT INTO items SELECT generate_series({ids}); SELECT pg_current_wal_insert_lsn()"
        ))
    };
    let is_confirmed = |lsn: &str| format!("SELECT confirmed_flush_lsn > '{lsn}' FROM pg_replication_slots");
    insert("1, 10");
    let section = source_section(&database) + "owner = \"a\"\n";
    owner.configure(&[("b", standby.replication_port())], &section);
    standby.configure(&[("a", owner.replication_port())], &section);
    standby.start();
    owner.start();
    wait_for_rows(&standby, 10);
    wait_for(&database, &is_confirmed(&insert("11, 20")));

    standby.kill();
    let only_on_owner = insert("21, 30");
    wait_for_rows(&owner, 30);
    // This gives the owner several status updates in which to confirm too much.
    eventually("the owner has waited for its standby", 60, || {
        (owner.api().json("/v1/status")?["sources"][0]["unconfirmed_seconds"].as_f64()? > 3.0).then_some(())
    });
    owner.kill();
    assert_eq!(database.run(&is_confirmed(&only_on_owner)), "f");

    standby.start();
    wait_for_rows(&standby, 20);
    let (code, output) = standby.tidewire(&["sources", "takeover", "origin"]);
    assert_eq!(code, Some(0), "{output}");
    insert("31, 40");
    wait_for_rows(&standby, 40);
}
