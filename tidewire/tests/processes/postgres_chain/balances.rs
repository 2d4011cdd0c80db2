//! `pgbench` writes to a database that one site reads and another site copies. Every read of the copy must add up.

use std::process::Stdio;

use super::database::{Database, output};
use super::whole_database::{run, sink_section, wait_for, wait_until_same};
use super::{Pgbench, source_section};
use crate::processes::server::Server;
use crate::processes::{eventually, now, pause, random, sized};

/// Reads the balances until the table `stop` has a row, and fails unless they agree and the marker never goes back.
const READER: &str = "
    DO $$ DECLARE sums bigint[]; step int; latest int := 0; BEGIN
        WHILE NOT EXISTS (TABLE stop) LOOP
            SELECT ARRAY[(SELECT sum(abalance) FROM pgbench_accounts), (SELECT sum(tbalance) FROM pgbench_tellers),
                (SELECT sum(bbalance) FROM pgbench_branches), (SELECT sum(delta) FROM pgbench_history)], (SELECT max(id) FROM markers)
            INTO sums, step;
            ASSERT sums[1] = ALL (sums) AND step >= latest, format('balances %s at step %s after %s', sums, step, latest);
            latest := step;
            PERFORM nextval('reads'), pg_sleep(0.01);
            COMMIT;
        END LOOP;
    END $$";

#[derive(Clone, Copy, Debug)]
enum Event {
    KillSource,
    KillSink,
    Reseed,
    Takeovers,
    Truncate,
    LargeTransaction,
    ResetSink,
}

const EVENTS: [Event; 7] = [
    Event::KillSource,
    Event::KillSink,
    Event::Reseed,
    Event::Takeovers,
    Event::Truncate,
    Event::LargeTransaction,
    Event::ResetSink,
];

fn create_bank(origin: &Database, replica: &Database, accounts: usize) {
    for database in [origin, replica] {
        output(&mut database.pgbench(&["-i", "-I", "dtpf"]));
        database.run(
            "ALTER TABLE pgbench_history ADD id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, ADD note text;
             CREATE TABLE markers (id int PRIMARY KEY)",
        );
    }
    replica.run("CREATE TABLE stop (); CREATE SEQUENCE reads");
    origin.run(&format!(
        "INSERT INTO pgbench_branches VALUES (1, 0);
         INSERT INTO pgbench_tellers SELECT i, 1, 0 FROM generate_series(1, 10) i;
         INSERT INTO pgbench_accounts SELECT i, 1, 0, '' FROM generate_series(1, {accounts}) i;
         INSERT INTO pgbench_history (delta) VALUES (0);
         CREATE PUBLICATION everything FOR ALL TABLES"
    ));
}

/// Deposits 1 for each of `rows` rows of history, which have a kilobyte each.
fn deposit(origin: &Database, rows: usize) {
    origin.run(&format!(
        "INSERT INTO pgbench_history (delta, note) SELECT 1, repeat(md5(i::text), 32) FROM generate_series(1, {rows}) i;
         UPDATE pgbench_accounts SET abalance = abalance + {rows} WHERE aid = 1;
         UPDATE pgbench_tellers SET tbalance = tbalance + {rows} WHERE tid = 1;
         UPDATE pgbench_branches SET bbalance = bbalance + {rows}"
    ));
}

/// Replaces the history with one row, whose key existed before.
fn truncate(origin: &Database) {
    origin.run(
        "LOCK pgbench_history; CREATE TEMP TABLE total AS SELECT sum(delta) FROM pgbench_history;
         TRUNCATE pgbench_history RESTART IDENTITY; INSERT INTO pgbench_history (delta) TABLE total",
    );
}

/// `sites` has the owner of the source, and then that of the sink.
fn cause(event: Event, sites: &mut [Server; 2], origin: &Database) {
    match event {
        Event::KillSource | Event::KillSink => {
            let site = &mut sites[usize::from(matches!(event, Event::KillSink))];
            site.kill();
            site.start();
        }
        Event::Reseed => {
            let snapshots = || sites[1].log().matches("snapshot rows delivered").count();
            let before = snapshots();
            run(&sites[1], &["peers", "reseed", sites[0].id()]);
            truncate(origin);
            eventually("the sink has the rows of the seed", 300, || {
                pause(50);
                (snapshots() > before).then_some(())
            });
        }
        Event::Takeovers => {
            sites.swap(0, 1);
            run(&sites[1], &["sinks", "takeover", "replica"]);
            run(&sites[0], &["sources", "takeover", "origin"]);
        }
        Event::Truncate => truncate(origin),
        Event::LargeTransaction => deposit(origin, sized(5_000, 100_000)),
        Event::ResetSink => run(&sites[1], &["sinks", "reset", "replica", "--to", "beginning"]),
    }
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_balances_agree_in_every_read_behind_a_second_site() {
    let (random, began, accounts) = (random("balances agree"), now(), sized(1_000, 100_000));
    let (origin, replica, mut sites) =
        (Database::new(), Database::new(), [Server::new("a"), Server::new("b")]);
    create_bank(&origin, &replica, accounts);
    let connectors =
        format!("{}owner = 'a'\n{}owner = 'b'\n", source_section(&origin), sink_section(&replica.url()));
    for (site, peer) in [(&sites[0], &sites[1]), (&sites[1], &sites[0])] {
        site.configure(&[(peer.id(), peer.replication_port())], &connectors);
    }
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/processes/postgres_chain/transfers.pgbench");
    let arguments =
        ["-n", "-c", "2", "-R", "50", "-T", "3000", "-D", &format!("accounts={accounts}"), "-f", script];
    let pgbench = Pgbench(origin.pgbench(&arguments).stdout(Stdio::null()).spawn().expect("it starts"));
    sites.iter_mut().for_each(Server::start);
    let pass = |step: usize, sink: &Server| {
        origin.run(&format!("INSERT INTO markers VALUES ({step})"));
        wait_for(sink, &replica, "SELECT max(id) FROM markers", &step.to_string());
    };
    pass(0, &sites[1]);
    // If the test fails, the reader ends with its server.
    let mut reader = replica.psql(READER).stderr(Stdio::piped()).spawn().expect("it starts");
    wait_for(&sites[1], &replica, "SELECT is_called FROM reads", "t");

    let (mut events, steps) = (Vec::new(), EVENTS.len() * sized(1, 2));
    for step in 1..=steps {
        if events.is_empty() {
            events = EVENTS.to_vec();
        }
        let event = events.remove(random.below(events.len() as u64) as usize);
        println!("step {step} at {:.0?}: {event:?}", began.elapsed());
        // The event often meets this transaction on its way.
        deposit(&origin, sized(1_200, 10_000));
        pause(random.below(150));
        cause(event, &mut sites, &origin);
        pass(step, &sites[1]);
        if reader.try_wait().expect("our child").is_some() {
            break;
        }
    }
    drop(pgbench);
    replica.run("INSERT INTO stop DEFAULT VALUES");
    let read = reader.wait_with_output().expect("our child");
    assert!(read.status.success(), "{}", String::from_utf8_lossy(&read.stderr));
    wait_for(
        &sites[1],
        &origin,
        "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgbench'",
        "0",
    );
    let tables = ["pgbench_accounts", "pgbench_branches", "pgbench_tellers", "pgbench_history"];
    wait_until_same(&sites[1], (&origin, &replica), &tables);
    let reads = replica.run("SELECT last_value FROM reads");
    println!("passed: {reads} reads during {steps} events in {:.0?}", began.elapsed());
}
