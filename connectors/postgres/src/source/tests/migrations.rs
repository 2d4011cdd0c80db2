//! Migrations, changes of partitions and outbox tables, which the source reports.

use tidewire_core::health::problem_kinds::{LOSS_CHECK_UNAVAILABLE, SOURCE_DISCARDED_ROWS};
use tidewire_source::testing::SourceRig;
use tidewire_source::{Source, SourceBatch, SourceContext, SourceError, SourceState};

use super::changes::{ITEMS, PUBLISH_ALL};
use super::database::Database;
use crate::source::drift::MAX_UNREAD_TABLES;
use crate::source::ledger::StoredTables;
use crate::source::position::Position;
use crate::{OnMigration, OnTransientRow};

/// In these statements, `@` stands for the name of a table.
const PLAIN: &str = "
    CREATE TYPE @_mood AS ENUM ('ok'); CREATE TYPE @_pair AS (a int);
    CREATE TABLE @ (id int PRIMARY KEY, n int, note varchar(9), moods @_mood[], pair @_pair);
    INSERT INTO @ VALUES (1, 1, 'a', '{ok}', '(1)');";
const PARTITIONED: &str = "
    CREATE TABLE @ (id int PRIMARY KEY, note text) PARTITION BY LIST (id);
    CREATE TABLE @_1 PARTITION OF @ FOR VALUES IN (1); CREATE TABLE @_2 PARTITION OF @ FOR VALUES IN (2);
    INSERT INTO @ VALUES (1);";

pub(super) async fn wait_for_report(rig: &SourceRig, table: &str) -> String {
    let report = |rig: &SourceRig| rig.report().divergence.unwrap_or_default();
    rig.wait_until(&format!("{table} is reported"), |rig| report(rig).contains(&format!("\"{table}\"")))
        .await;
    report(rig)
}

/// Waits for the notice that rows of a table were discarded, and checks that nothing worse is reported.
pub(super) async fn wait_for_discarded(rig: &SourceRig, table: &str) -> String {
    let notice = |rig: &SourceRig| rig.report().text_of(SOURCE_DISCARDED_ROWS).unwrap_or_default();
    rig.wait_until(&format!("{table} has a notice"), |rig| notice(rig).contains(&format!("\"{table}\"")))
        .await;
    assert_eq!(rig.report().divergence, None);
    notice(rig)
}

/// Gives each migration a table, and runs them while the source is stopped. `|` separates transactions.
async fn check(setup: &str, harmful: &[&str], harmless: &[&str]) {
    let mut database = Database::new("CREATE PUBLICATION p WITH (publish_via_partition_root)").await;
    database.config.on_migration = OnMigration::Report;
    let cases = || harmful.iter().chain(harmless).enumerate().map(|(index, sql)| (format!("t{index}"), *sql));
    for (table, _) in cases() {
        database.run(&format!("{setup} ALTER PUBLICATION p ADD TABLE @").replace('@', &table)).await;
    }
    let mut rig = database.start().await;
    rig.wait_until("the tables are copied", |rig| rig.contents().len() == cases().count()).await;
    rig.stop().await;
    for (table, migration) in cases() {
        for sql in migration.split('|') {
            database.run(&sql.replace('@', &table)).await;
        }
    }
    rig.start(database.source()).await;
    for (table, _) in cases().take(harmful.len()) {
        wait_for_report(&rig, &table).await;
    }
    rig.crash().await;
    rig.start(database.source()).await;
    let report = rig.report().divergence.unwrap();
    for (table, sql) in cases() {
        assert_eq!(report.contains(&format!("\"{table}\"")), harmful.contains(&sql), "{sql}: {report}");
    }
    rig.reset().await;
    rig.wait_until("the tables are copied again", |rig| rig.report().state == SourceState::Running).await;
    assert_eq!(rig.report().divergence, None);
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_only_migrations_that_alter_rows_are_reported_until_a_reset() {
    let harmful = [
        "ALTER TABLE @ ADD extra int DEFAULT 7",
        "ALTER TABLE @ DROP n",
        "ALTER TABLE @ RENAME n TO m",
        "ALTER TABLE @ ALTER n TYPE int USING n * 100",
        "ALTER TABLE @ DROP pair, ADD pair @_pair",
        "ALTER TABLE @ RENAME n TO m | UPDATE @ SET m = 2 | ALTER TABLE @ RENAME m TO n",
        "ALTER TYPE @_mood RENAME VALUE 'ok' TO 'fine'",
        "ALTER TYPE @_pair ADD ATTRIBUTE b int",
        "ALTER TYPE @_mood RENAME VALUE 'ok' TO 'x' | UPDATE @ SET n = 2 | ALTER TYPE @_mood RENAME VALUE 'x' TO 'ok'",
        "ALTER TYPE @_pair ADD ATTRIBUTE b int | UPDATE @ SET n = 2 | ALTER TYPE @_pair DROP ATTRIBUTE b",
    ];
    let harmless = [
        "ALTER TABLE @ ALTER n SET NOT NULL, ALTER n SET DEFAULT 3 | CREATE INDEX ON @ (n) | UPDATE @ SET n = 2",
        "ALTER TABLE @ ALTER note TYPE text | UPDATE @ SET n = 2",
        "ALTER TYPE @_mood ADD VALUE 'bad' BEFORE 'ok'",
        "VACUUM FULL @ | VACUUM FULL FREEZE pg_attribute",
        "TRUNCATE @ | INSERT INTO @ VALUES (2)",
        "DELETE FROM @ | ALTER TABLE @ ADD extra int | INSERT INTO @ VALUES (2)",
        "DELETE FROM @ | ALTER TABLE @ ALTER n TYPE bigint | INSERT INTO @ VALUES (2)",
        "DELETE FROM @ | ALTER TABLE @ DROP n",
        "ALTER PUBLICATION p DROP TABLE @",
        "UPDATE @ SET n = 2 | ALTER PUBLICATION p DROP TABLE @",
    ];
    check(PLAIN, &harmful, &harmless).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_only_partitions_that_bring_or_take_rows_are_reported_until_a_reset() {
    let harmful = [
        "ALTER TABLE @ DETACH PARTITION @_1",
        "TRUNCATE @_1",
        "CREATE TABLE @_3 (LIKE @); INSERT INTO @_3 VALUES (3); ALTER TABLE @ ATTACH PARTITION @_3 DEFAULT",
        "ALTER TABLE @ DETACH PARTITION @_1 | DELETE FROM @_1 | ALTER TABLE @ ATTACH PARTITION @_1 DEFAULT",
        "INSERT INTO @ VALUES (2) | DROP TABLE @_2",
        "CREATE TABLE @_3 PARTITION OF @ DEFAULT | INSERT INTO @ VALUES (3) | DROP TABLE @_3",
        "TRUNCATE @ | INSERT INTO @ VALUES (1) | TRUNCATE @_1",
    ];
    let harmless = [
        "CREATE TABLE @_3 PARTITION OF @ DEFAULT | INSERT INTO @ VALUES (3)",
        "CREATE TABLE @_3 (LIKE @); ALTER TABLE @ ATTACH PARTITION @_3 DEFAULT",
        "DROP TABLE @_2",
        "DELETE FROM @ | ALTER TABLE @ ALTER note TYPE int USING 0 | INSERT INTO @ VALUES (1)",
        "TRUNCATE @ | INSERT INTO @ VALUES (1)",
        "INSERT INTO @ VALUES (2) | VACUUM FREEZE ANALYZE @",
    ];
    check(PARTITIONED, &harmful, &harmless).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_new_column_is_reported_unless_it_was_null_in_all_rows() {
    let harmful = [
        "ALTER TABLE @ ADD x float DEFAULT random() | UPDATE @ SET note = 'b'",
        "ALTER TABLE @ ADD x int | UPDATE @ SET x = 1 | ALTER TABLE @ ALTER x TYPE int USING 2",
        "ALTER TABLE @ ADD x int DEFAULT 7 | ALTER TABLE @ ALTER x DROP DEFAULT | UPDATE @ SET note = 'b'",
        "ALTER TABLE @ ADD x int DEFAULT 7 | UPDATE @ SET note = 'b' | VACUUM FULL @",
        "ALTER TABLE @ ADD x int DEFAULT 7 | VACUUM FULL @",
        "ALTER TABLE @ ADD x int | UPDATE @ SET x = 1 | ALTER TABLE @ DROP x",
        "ALTER TABLE @ ADD x int | UPDATE @ SET x = 1 | ALTER TABLE @ DROP x, ADD x int",
        "CREATE DOMAIN @_seven AS int DEFAULT 7; ALTER TABLE @ ADD x @_seven",
        "ALTER TABLE @ ADD x int | UPDATE @ SET x = 1 | ALTER TABLE @ ADD y int DEFAULT 7",
        "ALTER TABLE @ ALTER twice DROP EXPRESSION | UPDATE @ SET note = 'b'",
    ];
    let harmless = [
        "ALTER TABLE @ ADD x text",
        "ALTER TABLE @ ADD x int, ADD y jsonb; UPDATE @ SET x = 1",
        "ALTER TABLE @ ADD x int | UPDATE @ SET x = 1 | ALTER TABLE @ ADD y int | UPDATE @ SET y = 1",
        "ALTER TABLE @ ADD x int | ALTER TABLE @ ALTER x SET DEFAULT 7 | INSERT INTO @ VALUES (2)",
    ];
    let unpublished = "ALTER TABLE @ ADD twice int GENERATED ALWAYS AS (id * 2) STORED, ADD gone int; ALTER TABLE @ DROP gone;";
    check(&format!("{PLAIN} {unpublished}"), &harmful, &harmless).await;
    // A partition that `ALTER TABLE` has rewritten is compared without a report.
    check(&format!("{PARTITIONED} {unpublished}"), &harmful[2..], &harmless).await;
}

/// Leaves a position in format 1 and no timeline, as release 0.3 does.
struct WithoutFingerprints;

#[async_trait::async_trait]
impl Source for WithoutFingerprints {
    async fn run(&self, ctx: &mut SourceContext) -> Result<(), SourceError> {
        let (tables, mut batch) = (StoredTables::decode(ctx.timeline().unwrap())?.copied, SourceBatch::new());
        batch.set_position(Position { tables, ..Position::decode(&ctx.position().unwrap())? }.encode(None));
        ctx.write(batch).await?;
        ctx.set_timeline(bytes::Bytes::new());
        Err(SourceError::halt("done"))
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_an_upgrade_adopts_the_catalog_and_reports_later_migrations() {
    let mut database = Database::new(&format!("{ITEMS} {PUBLISH_ALL} INSERT INTO items VALUES (1, 0)")).await;
    database.config.on_migration = OnMigration::Report;
    let mut rig = database.start().await;
    database.wait_until_equal(&rig, &["items"]).await;
    rig.start(WithoutFingerprints).await;
    rig.wait_halted().await;
    database.run("ALTER TABLE items ADD earlier int").await;
    rig.start(database.source()).await;
    let key =
        tidewire_core::tree::SourceKeys::new(SourceRig::SOURCE).timeline(&rig.tree().identity().cluster);
    let is_adopted = |rig: &SourceRig| {
        let stored = StoredTables::decode(&rig.tree().get(&key).unwrap().value).unwrap();
        stored.fingerprints.0.values().any(|table| table.has_shape())
    };
    rig.wait_until("the catalog is adopted", is_adopted).await;
    assert_eq!((rig.report().divergence, rig.history().await.len()), (None, 1));
    database.run("ALTER TABLE items ADD later int DEFAULT 7; INSERT INTO items VALUES (2)").await;
    wait_for_report(&rig, "items").await;
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_dropped_table_is_reported_while_many_others_wait_for_their_copy() {
    let database = Database::new(&format!("{ITEMS} {PUBLISH_ALL} INSERT INTO items VALUES (1, 0)")).await;
    let mut rig = database.start().await;
    database.wait_until_equal(&rig, &["items"]).await;
    rig.stop().await;
    for table in (0..MAX_UNREAD_TABLES).map(|number| format!("t{number}")).chain(["brief".to_owned()]) {
        database
            .run(&format!("CREATE TABLE {table} (id int PRIMARY KEY); INSERT INTO {table} VALUES (1)"))
            .await;
    }
    database.run("DROP TABLE brief").await;
    rig.start(database.source()).await;
    wait_for_discarded(&rig, "brief").await;
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_events_that_a_copy_has_replaced_are_reported_until_a_resync() {
    let create = "CREATE TABLE events (id int PRIMARY KEY); INSERT INTO events VALUES (1)";
    for steps in [
        [create, "DELETE FROM events"],
        [create, "TRUNCATE events"],
        // In these two cases, no copied table is left.
        ["INSERT INTO items VALUES (1, 0); DELETE FROM items", "ALTER TABLE items RENAME TO events"],
        ["ALTER TABLE items RENAME TO events; DROP PUBLICATION p", PUBLISH_ALL],
    ] {
        let mut database = Database::new(&format!("{ITEMS} {PUBLISH_ALL}")).await;
        database.config.on_transient_row = OnTransientRow::Deliver;
        let mut rig = database.start().await;
        rig.stop().await;
        for sql in steps {
            database.run(sql).await;
        }
        rig.start(database.source()).await;
        wait_for_report(&rig, "events").await;
        rig.start(database.source()).await;
        let report = wait_for_report(&rig, "events").await;
        assert!(report.contains("not delivered") && report.contains("--table events"), "{report}");
        // Once this row has arrived through the stream, no skipped change is left to renew the report.
        rig.wait_until("the source streams", |rig| rig.report().state == SourceState::Running).await;
        database.run("INSERT INTO events VALUES (2)").await;
        database.wait_until_equal(&rig, &["events"]).await;
        rig.handle().resync(Some("events")).await.unwrap();
        rig.wait_until("the report ends", |rig| rig.report().divergence.is_none()).await;
        database.finish(rig).await;
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_new_outbox_is_reported_but_a_new_ordinary_table_is_not() {
    let mut database = Database::new(&format!("{ITEMS} {PUBLISH_ALL}")).await;
    database.config.on_transient_row = OnTransientRow::Deliver;
    let mut rig = database.start().await;
    rig.stop().await;
    database.run("CREATE TABLE plain (id int PRIMARY KEY, n int); INSERT INTO plain VALUES (1)").await;
    database.run("UPDATE plain SET n = 1").await;
    database.run("CREATE TABLE events (id int PRIMARY KEY, n int)").await;
    database.run("INSERT INTO events VALUES (1, 7); DELETE FROM events").await;
    rig.start(database.source()).await;
    let report = wait_for_report(&rig, "events").await;
    assert!(!report.contains("plain"), "{report}");
    assert_eq!(rig.report().text_of(SOURCE_DISCARDED_ROWS), None);
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_the_first_table_of_an_empty_publication_is_not_reported() {
    let mut database = Database::new(PUBLISH_ALL).await;
    database.config.on_transient_row = OnTransientRow::Deliver;
    let rig = database.start().await;
    // The running source finds the table and copies it. The second row arrives through the stream.
    database.run(&format!("{ITEMS} INSERT INTO items VALUES (1, 0)")).await;
    database.wait_until_equal(&rig, &["items"]).await;
    database.run("INSERT INTO items VALUES (2, 0)").await;
    database.wait_until_equal(&rig, &["items"]).await;
    assert_eq!(rig.report().divergence, None);
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_table_dropped_before_its_copy_is_a_loss_if_every_row_is_wanted() {
    let mut database = Database::new(&format!("{ITEMS} {PUBLISH_ALL}")).await;
    database.config.on_transient_row = OnTransientRow::Deliver;
    let mut rig = database.start().await;
    rig.stop().await;
    database
        .run("CREATE TABLE brief (id int PRIMARY KEY); INSERT INTO brief VALUES (1); DROP TABLE brief")
        .await;
    rig.start(database.source()).await;
    wait_for_report(&rig, "brief").await;
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_table_copied_by_release_0_3_has_a_notice_until_a_resync() {
    let database = Database::new(&format!("{ITEMS} {PUBLISH_ALL} INSERT INTO items VALUES (1, 0)")).await;
    let mut rig = database.start().await;
    database.wait_until_equal(&rig, &["items"]).await;
    rig.start(WithoutFingerprints).await;
    rig.wait_halted().await;
    database.run("CREATE TABLE fresh (id int PRIMARY KEY)").await;
    for id in 1..=3 {
        rig.start(database.source()).await;
        database.run(&format!("INSERT INTO fresh VALUES ({id})")).await;
        database.wait_until_equal(&rig, &["fresh", "items"]).await;
        let notice = rig.report().text_of(LOSS_CHECK_UNAVAILABLE).unwrap();
        assert!(notice.contains("--table items") && !notice.contains("fresh"), "{notice}");
        assert_eq!(rig.report().divergence, None);
    }
    rig.handle().resync(Some("items")).await.unwrap();
    rig.wait_until("the notice ends", |rig| rig.report().text_of(LOSS_CHECK_UNAVAILABLE).is_none()).await;
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_rows_deleted_before_a_copy_are_no_loss_by_default() {
    let database = Database::new(&format!("{ITEMS} {PUBLISH_ALL}")).await;
    let mut rig = database.start().await;
    rig.stop().await;
    database.run("CREATE TABLE outbox (id int PRIMARY KEY); INSERT INTO outbox VALUES (1)").await;
    database.run("DELETE FROM outbox; INSERT INTO items VALUES (1, 0)").await;
    rig.start(database.source()).await;
    database.wait_until_equal(&rig, &["items", "outbox"]).await;
    assert_eq!(rig.report().divergence, None);
    database.finish(rig).await;
}
