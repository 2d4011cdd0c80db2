//! Tables that do not fit the settings, or that change under a sink.

use tidewire_core::error::SinkErrorKind;
use tidewire_core::record::Mutation;
use tidewire_core::sink::{Sink, SinkContext};

use super::rig::{Rig, columns};
use crate::{PostgresSink, PostgresSinkConfig};

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_table_that_cannot_take_any_row_halts_the_sink_at_its_start() {
    for (table, advice) in [
        ("TABLE t (key text PRIMARY KEY, version bigint)", r#""value" of table"#),
        ("TABLE t (key int PRIMARY KEY, version bigint, value text)", "text, varchar or bytea"),
        ("TABLE t (key text PRIMARY KEY, version int, value text)", "must be bigint"),
        ("TABLE t (key text, version bigint, value text)", "needs a primary key"),
        ("TABLE t (key text UNIQUE DEFERRABLE, version bigint, value text)", "not deferrable"),
        (
            "TABLE t (key text PRIMARY KEY, version bigint, value text, more int NOT NULL)",
            "give it a default",
        ),
        (
            "COLLATION ci (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
             CREATE TABLE t (key text COLLATE ci PRIMARY KEY, version bigint, value text)",
            "nondeterministic collation",
        ),
        ("UNLOGGED TABLE t (key text PRIMARY KEY, version bigint, value text)", "ordinary table"),
        (
            "TABLE t (key text PRIMARY KEY, version bigint, value text) PARTITION BY LIST (key);
             CREATE UNLOGGED TABLE part PARTITION OF t DEFAULT",
            "unlogged partition",
        ),
        (
            "TABLE t (key text PRIMARY KEY, version bigint, value text);
             CREATE RULE r AS ON UPDATE TO t DO INSTEAD NOTHING",
            "rules with triggers",
        ),
        ("VIEW t AS SELECT 1", "ordinary table"),
    ] {
        let error = Rig::new(&format!("CREATE {table}")).await.start().await.expect_err(table);
        assert!(
            error.kind() == SinkErrorKind::Config && error.to_string().contains(advice),
            "{table}: {error}"
        );
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_table_that_changes_under_a_running_sink_halts_it() {
    for (change, is_gone) in [
        ("ALTER TABLE t DROP value", false),
        ("ALTER TABLE t DROP value, ADD value text", false),
        ("ALTER TABLE t ALTER value TYPE varchar(1) USING ''", false),
        ("ALTER TABLE t RENAME TO former; CREATE TABLE t AS TABLE former", false),
        ("DELETE FROM tidewire_sinks", false),
        ("DROP TABLE tidewire_sinks", false),
        ("TRUNCATE t", true),
        ("DROP TABLE t", true),
    ] {
        let mut rig = Rig::new("").await;
        let mut sink = rig.start().await.unwrap();
        rig.deliver(&mut sink, &[Mutation::set("a", "1")]).await.unwrap();
        rig.run(change).await;
        let error = rig.deliver(&mut sink, &[Mutation::set("b", "2")]).await.expect_err(change);
        assert_eq!(error.kind(), SinkErrorKind::Transient, "{change}: {error}");
        let error = rig.start().await.expect_err(change);
        assert!(
            error.is_destination_changed() && error.is_destination_gone() == is_gone,
            "{change}: {error}"
        );
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_maintenance_and_other_columns_do_not_halt_the_sink() {
    let mut rig = Rig::new("").await;
    rig.put("a", "1").await.unwrap();
    for change in [
        "VACUUM FULL t",
        "ALTER TABLE t ADD seen timestamptz NOT NULL DEFAULT now()",
        "CREATE INDEX ON t (value)",
    ] {
        rig.run(change).await;
        rig.put("b", change).await.expect(change);
    }
    assert_eq!(rig.rows().await, ["a|1", "b|CREATE INDEX ON t (value)"]);
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_new_column_of_the_sink_halts_it_until_an_operator_decides() {
    let mut rig = Rig::new("").await;
    rig.config.columns = columns("a = 'long'");
    rig.put("first", r#"{"a":1,"b":1}"#).await.unwrap();
    rig.run("ALTER TABLE t ADD b bigint").await;
    rig.config.columns = columns("a = 'long'\nb = 'long'");
    assert!(rig.start().await.unwrap_err().is_destination_changed());
    rig.accept();
    rig.put("second", r#"{"a":2,"b":2}"#).await.unwrap();
    assert_eq!(rig.run("SELECT a, b FROM t ORDER BY key").await, ["1|NULL", "2|2"]);
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_sinks_share_a_progress_table_but_not_a_table() {
    let rig = Rig::new("").await;
    let start = async |name: String, table: String| {
        let mut sink = PostgresSink::new(PostgresSinkConfig { table, ..rig.config.clone() }).unwrap();
        sink.resume(&SinkContext { sink: name, ..rig.context.clone() }).await
    };
    // They all find the progress table missing.
    let together = (0..6).map(|number| start(format!("s{number}"), format!("t{number}")));
    futures::future::try_join_all(together).await.unwrap();
    let error = start("other".to_owned(), "t0".to_owned()).await.unwrap_err();
    assert!(error.kind() == SinkErrorKind::Config && error.to_string().contains("by sink s0"), "{error}");
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_policy_that_prevents_a_delete_halts_the_sink() {
    let mut rig = Rig::new("").await;
    let role = rig.schema.clone();
    rig.run(&format!("CREATE ROLE {role}; GRANT ALL ON SCHEMA {role} TO {role}")).await;
    rig.config.url = rig.config.url.replace("options=", &format!("options=-crole%3D{role}%20"));
    rig.start().await.unwrap();
    rig.run(
        "ALTER TABLE t ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
         CREATE POLICY reads ON t FOR SELECT USING (true);
         CREATE POLICY inserts ON t FOR INSERT WITH CHECK (true);
         CREATE POLICY updates ON t FOR UPDATE USING (true)",
    )
    .await;
    let mut sink = rig.start().await.unwrap();
    rig.deliver(&mut sink, &[Mutation::set("a", "1"), Mutation::delete("absent")]).await.unwrap();
    let error = rig.deliver(&mut sink, &[Mutation::delete("a")]).await.unwrap_err();
    assert!(error.kind() == SinkErrorKind::Config && error.to_string().contains("DELETE policy"), "{error}");
    rig.run("CREATE POLICY deletes ON t FOR DELETE USING (true)").await;
    rig.put("b", "2").await.unwrap();
    assert_eq!(rig.rows().await, ["b|2"]);
}

#[test]
fn invalid_settings_are_named() {
    for (settings, expected) in [
        ("url = 'postgres://u:secret@127.0.0.1/d'\ntable = 't'", "password_file"),
        ("table = 'a.b.c'", "table"),
        ("table = 't'\nprogress_table = 't'", "must differ"),
        ("table = 't'\nkey_column = 'value'", "two columns"),
        ("table = 't'\ncolumns = { version = 'long' }", "version_column"),
        ("table = 't'\ncolumns = { a = 'long' }\nmatch_columns = true", "cannot be combined"),
        ("table = 't'\nmask_fields = ['pin']", "mask_fields"),
        ("table = 't'\ntimeout = '10ms'", "timeout"),
    ] {
        let url = if settings.starts_with("url") { "" } else { "url = 'postgres://u@127.0.0.1/d'" };
        let config = toml::from_str(&format!("{url}\n{settings}")).unwrap();
        let error = PostgresSink::new(config).expect_err(settings).to_string();
        assert!(error.contains(expected) && !error.contains("secret"), "{settings}: {error}");
    }
}
