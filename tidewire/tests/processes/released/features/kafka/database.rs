//! The PostgreSQL server of the scenario, which is rebuilt instead of recorded.
//!
//! Its files would be large, and only one major version could open them. A source recognizes its server by the system
//! identifier, its tables by their OIDs, and its position by the LSN. The identifier is fixed here, and the tables of a
//! new server get the same OIDs if they are created in the same order.
//!
//! LSNs cannot be repeated exactly, so each phase has two segments of the log. The recording writes its rows in the
//! second, and the rebuilt server in the first. A position that was recorded after a phase therefore lies between that
//! phase and the next one on both servers.

use super::Phase;
use crate::processes::postgres_chain::database::Database;

const SYSTEM_IDENTIFIER: u64 = 7_000_000_000_000_000_001;
/// The start of the log, in segments of 1 MiB. It is well past whatever `initdb` writes.
const FIRST_SEGMENT: u32 = 64;
pub(super) const TABLE: &str = "orders";
/// The publication of [`TABLE`].
pub(super) const ORDERS_ONLY: &str = "shop";
/// This publication has so many further tables that a Kafka sink writes partial progress records. They never change.
pub(super) const MANY_TABLES: &str = "wide";
const QUIET_TABLES: u32 = 40;

pub(super) fn create() -> Database {
    let database = Database::with_identity(SYSTEM_IDENTIFIER, FIRST_SEGMENT);
    database.run(&format!(
        "CREATE TABLE {TABLE} (id int PRIMARY KEY); CREATE PUBLICATION {ORDERS_ONLY} FOR TABLE {TABLE}; \
         CREATE PUBLICATION {MANY_TABLES} FOR TABLE {TABLE}"
    ));
    let quiet_table = |number| {
        format!(
            "CREATE TABLE quiet_{number} (id int PRIMARY KEY); INSERT INTO quiet_{number} VALUES (1); \
             ALTER PUBLICATION {MANY_TABLES} ADD TABLE quiet_{number};"
        )
    };
    database.run(&(0..QUIET_TABLES).map(quiet_table).collect::<String>());
    database
}

/// Returns the section of a source whose slot has the same name.
pub(super) fn source(database: &Database, name: &str, tree: &str, publication: &str) -> String {
    format!(
        "[[sources]]\nname = '{name}'\ntree = '{tree}'\ntype = 'postgres'\nurl = '{}'\n\
         publication = '{publication}'\nslot = '{name}'\n",
        database.url()
    )
}

/// Inserts a row for each number of the phase.
pub(super) fn insert(database: &Database, phase: Phase) {
    insert_in_segment(database, phase, first_segment_of(phase) + 1);
}

/// Creates a server with the recorded rows and the missed ones. Its slots still have every row, so only the recorded
/// positions keep the sources from repeating them.
pub(super) fn rebuild() -> Database {
    let database = create();
    database.run("SELECT pg_create_logical_replication_slot(name, 'pgoutput') FROM unnest('{rows,changes,lines}'::name[]) name");
    for phase in [Phase::Settled, Phase::Checkpointed, Phase::Delivered, Phase::Pending, Phase::Missed] {
        insert_in_segment(&database, phase, first_segment_of(phase));
    }
    database
}

fn first_segment_of(phase: Phase) -> u32 {
    FIRST_SEGMENT + 2 * (phase as u32 + 1)
}

fn insert_in_segment(database: &Database, phase: Phase, segment: u32) {
    let numbers = phase.numbers();
    // PostgreSQL does not switch away from an empty segment, so each gets a restore point.
    database.run(&format!(
        "DO $$ BEGIN
             WHILE pg_current_wal_insert_lsn() < '0/{segment:X}00000' LOOP
                 PERFORM pg_create_restore_point('filler'), pg_switch_wal();
             END LOOP;
         END $$;
         INSERT INTO {TABLE} SELECT generate_series({}, {})",
        numbers.start,
        numbers.end - 1
    ));
}
