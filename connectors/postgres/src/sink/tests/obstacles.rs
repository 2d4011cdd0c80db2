//! Triggers, rules and policies, which can keep a change from the table without an error.

use tidewire_core::error::SinkErrorKind;
use tidewire_core::record::Mutation;
use tidewire_core::sink::StatefulSink;

use super::rig::Rig;

const TABLE: &str =
    "CREATE TABLE t (key text PRIMARY KEY, version bigint, value text, updated_at timestamptz)";
const PARTITIONS: &str = "PARTITION BY LIST (key); CREATE TABLE part PARTITION OF t DEFAULT";

fn trigger(events: &str, table: &str, body: &str) -> String {
    format!(
        "CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {body}; END $$;
         CREATE TRIGGER f BEFORE {events} ON {table} FOR EACH ROW EXECUTE FUNCTION f()"
    )
}

/// Returns a rig whose sink is subject to row-level security.
async fn with_policies(setup: &str) -> Rig {
    let mut rig = Rig::new(&format!("{setup}; ALTER TABLE t ENABLE ROW LEVEL SECURITY")).await;
    let role = rig.schema.clone();
    rig.run(&format!("CREATE ROLE {role}; GRANT ALL ON SCHEMA {role} TO {role}; GRANT ALL ON t TO {role}"))
        .await;
    rig.config.url = rig.config.url.replace("options=", &format!("options=-crole%3D{role}%20"));
    rig
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_change_that_a_new_trigger_or_rule_skips_is_rejected() {
    let (insert, update, delete) = (Mutation::set("b", "2"), Mutation::set("a", "2"), Mutation::delete("a"));
    for (partitions, obstacle, change) in [
        ("", trigger("INSERT", "t", "RETURN NULL"), &insert),
        ("", trigger("UPDATE", "t", "RETURN OLD"), &update),
        ("", trigger("DELETE", "t", "RETURN NULL"), &delete),
        ("", "CREATE RULE r AS ON DELETE TO t DO INSTEAD NOTHING".to_owned(), &delete),
        (PARTITIONS, trigger("UPDATE", "part", "RETURN NULL"), &update),
    ] {
        let mut rig = Rig::new(&format!("{TABLE} {partitions}")).await;
        let mut sink = rig.start().await.unwrap();
        rig.deliver(&mut sink, &[Mutation::set("a", "1")]).await.unwrap();
        rig.run(&obstacle).await;
        let error = rig.deliver(&mut sink, std::slice::from_ref(change)).await.expect_err(&obstacle);
        assert!(error.is_new_run(), "{obstacle}: {error}");
        let error = rig.put("z", "1").await.expect_err(&obstacle);
        assert!(error.kind() == SinkErrorKind::Record && error.to_string().contains("skipped"), "{error}");
        assert_eq!(rig.rows().await, ["a|1"]);
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_harmless_triggers_and_higher_versions_raise_no_alarm() {
    let route = "INSERT INTO child SELECT NEW.* ON CONFLICT (key) DO UPDATE SET version = NEW.version, value = NEW.value
                 WHERE child.version <= NEW.version; RETURN NULL";
    for (setup, home) in [
        (trigger("INSERT OR UPDATE", "t", "NEW.updated_at = now(); NEW.value = trim(NEW.value); RETURN NEW"), "t"),
        (trigger("UPDATE", "t", "RETURN CASE WHEN NEW.value <> OLD.value THEN NEW END"), "t"),
        (
            "CREATE TRIGGER s BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()"
                .to_owned(),
            "t",
        ),
        (format!("CREATE TABLE child (PRIMARY KEY (key)) INHERITS (t); {}", trigger("INSERT", "t", route)), "child"),
    ] {
        let newer = format!("INSERT INTO {home} VALUES ('newer', {}, 'kept')", i64::MAX);
        let mut rig = Rig::new(&format!("{TABLE}; {setup}; {newer}")).await;
        rig.accept();
        let mut sink = rig.start().await.unwrap();
        for changes in [
            [Mutation::set("a", "1"), Mutation::set("b", " 1"), Mutation::set("newer", "1")],
            [Mutation::set("a", "1"), Mutation::set("b", "2"), Mutation::delete("newer")],
            [Mutation::set("c", "3"), Mutation::delete("a"), Mutation::delete("absent")],
        ] {
            rig.deliver(&mut sink, &changes).await.expect(&setup);
        }
        assert_eq!(rig.rows().await, ["b|2", "c|3", "newer|kept"], "{setup}");
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_trigger_may_create_the_child_to_which_it_routes_a_row() {
    let route =
        "CREATE TABLE IF NOT EXISTS later () INHERITS (t); INSERT INTO later SELECT NEW.*; RETURN NULL";
    let setup = format!("{TABLE}; CREATE TABLE child () INHERITS (t); {}", trigger("INSERT", "t", route));
    let mut rig = Rig::new(&setup).await;
    rig.put("a", "1").await.unwrap();
    assert_eq!(rig.rows().await, ["a|1"]);
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_the_delete_of_a_hidden_row_halts_the_sink_and_that_of_a_missing_row_does_not() {
    let mut rig = with_policies(&format!(
        "{TABLE}; CREATE UNIQUE INDEX ON t (value); CREATE POLICY p ON t USING (value <> 'x')"
    ))
    .await;
    let mut sink = rig.start().await.unwrap();
    rig.deliver(&mut sink, &[Mutation::set("a", "1"), Mutation::set("b", "2")]).await.unwrap();
    rig.deliver(&mut sink, &[Mutation::delete("absent"), Mutation::set("c", "3")]).await.unwrap();
    rig.deliver(&mut sink, &[Mutation::delete("c")]).await.unwrap();
    rig.run("UPDATE t SET value = 'x' WHERE key = 'a'").await;
    let error = rig.deliver(&mut sink, &[Mutation::delete("a")]).await.unwrap_err();
    assert!(error.kind() == SinkErrorKind::Config && error.to_string().contains("may hide"), "{error}");
    drop(sink);
    rig.run("CREATE POLICY everything ON t USING (true)").await;
    rig.put("d", "4").await.unwrap();
    assert_eq!(rig.rows().await, ["b|2", "d|4"]);
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_starting_over_is_reported_if_a_policy_may_hide_stale_rows() {
    for (condition, hides) in [("true", false), ("value <> 'x'", true)] {
        let mut rig = with_policies(&format!("{TABLE}; CREATE POLICY p ON t USING ({condition})")).await;
        let mut sink = rig.start().await.unwrap();
        rig.run("INSERT INTO t VALUES ('stale', 1, 'x')").await;
        assert_eq!(rig.context.findings.gap(), None);
        assert_eq!(sink.keys(None).await.unwrap().is_empty(), hides);
        assert_eq!(rig.context.findings.gap().is_some(), hides);
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_policy_that_starts_to_hide_all_rows_is_noticed() {
    let mut rig = with_policies(&format!(
        "{TABLE}; ALTER TABLE t ALTER value SET NOT NULL; CREATE POLICY p ON t USING (true)"
    ))
    .await;
    let mut sink = rig.start().await.unwrap();
    rig.deliver(&mut sink, &[Mutation::delete("absent"), Mutation::set("a", "1")]).await.unwrap();
    rig.run("DROP POLICY p ON t").await;
    assert!(rig.deliver(&mut sink, &[Mutation::delete("a")]).await.unwrap_err().is_new_run());
    assert!(rig.put("b", "2").await.unwrap_err().to_string().contains("may hide"));
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_truncated_partition_is_noticed_and_a_rewritten_one_is_no_loss() {
    let mut rig = Rig::new(&format!("{TABLE} {PARTITIONS}")).await;
    rig.put("a", "1").await.unwrap();
    rig.run("CREATE TABLE other PARTITION OF t FOR VALUES IN ('b')").await;
    rig.start().await.unwrap();
    rig.run("VACUUM FULL t").await;
    let mut sink = rig.start().await.unwrap();
    rig.deliver(&mut sink, &[Mutation::set("b", "2")]).await.unwrap();
    // An insert that waited for the truncation is rolled back, and leaves dead rows in the new file.
    rig.run("TRUNCATE part").await;
    rig.run("BEGIN; INSERT INTO t VALUES ('c', 1, 'dead'); ROLLBACK").await;
    assert!(rig.deliver(&mut sink, &[Mutation::set("c", "3")]).await.unwrap_err().is_new_run());
    assert!(rig.start().await.unwrap_err().is_destination_gone());
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_an_emptied_partition_is_reported_unless_it_is_known_to_have_been_empty() {
    let others = "CREATE TABLE other PARTITION OF t FOR VALUES IN ('b');
                  CREATE TABLE unused PARTITION OF t FOR VALUES IN ('c')";
    let forget = "SELECT pg_stat_reset_single_table_counters(relid) FROM pg_partition_tree('t')";
    for (change, is_reported) in [
        ("VACUUM FULL t".to_owned(), false),
        ("ANALYZE t; DELETE FROM part".to_owned(), false),
        ("TRUNCATE part; ANALYZE t".to_owned(), true),
        (format!("TRUNCATE part; ANALYZE t; {forget}"), true),
    ] {
        let mut rig = Rig::new(&format!("{TABLE} {PARTITIONS}; {others}")).await;
        for (key, partition) in [("a", "part"), ("b", "other")] {
            rig.put(key, "1").await.unwrap();
            rig.wait_for(&format!("pg_stat_get_tuples_inserted('{partition}'::regclass) > 0")).await;
        }
        rig.run(&change).await;
        if change.contains("DELETE") {
            rig.wait_for("pg_stat_get_tuples_deleted('part'::regclass) > 0").await;
            rig.run("VACUUM FULL unused").await;
        }
        rig.start().await.unwrap();
        assert_eq!(rig.context.findings.gap().is_some(), is_reported, "{change}");
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_dropped_or_detached_partition_gives_a_notice() {
    for (change, is_reported) in [
        ("CREATE TABLE other PARTITION OF t FOR VALUES IN ('c')", false),
        ("DROP TABLE early", true),
        ("ALTER TABLE t DETACH PARTITION early", true),
    ] {
        let early = "CREATE TABLE early PARTITION OF t FOR VALUES IN ('a')";
        let mut rig = Rig::new(&format!("{TABLE} {PARTITIONS}; {early}")).await;
        let mut sink = rig.start().await.unwrap();
        rig.deliver(&mut sink, &[Mutation::set("a", "1")]).await.unwrap();
        rig.run(change).await;
        assert!(rig.deliver(&mut sink, &[Mutation::set("b", "2")]).await.unwrap_err().is_new_run());
        rig.start().await.unwrap();
        assert_eq!(rig.context.findings.notices().len(), usize::from(is_reported), "{change}");
        assert_eq!(rig.context.findings.gap(), None);
    }
}
