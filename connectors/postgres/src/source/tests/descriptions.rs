//! The descriptions of tables, and the former names of their columns.

use tidewire_connectors_base::internal::{
    ColumnDescription, TableDescription, TableState, TypeDescription, TypeKind,
};
use tidewire_core::health::problem_kinds::LOSS_CHECK_UNAVAILABLE;
use tidewire_core::record::Kind;
use tidewire_source::testing::SourceRig;

use super::changes::PUBLISH_ALL;
use super::database::Database;
use super::history::{wait_until_settled, writes};
use crate::OnMigration;
use crate::source::descriptions::{Evidence, trace_columns};

pub(super) fn described(rig: &SourceRig, name: &str) -> TableDescription {
    let mut tables = TableDescription::read_all(rig.tree(), SourceRig::SOURCE).into_iter();
    tables.find(|table| table.name == name).unwrap_or_default()
}

#[test]
fn a_rename_is_never_missed_and_only_suspected_where_it_is_possible() {
    // Each column is one character with its number.
    let parse = |list: &str| -> Vec<ColumnDescription> {
        let column = |text: &str| ColumnDescription {
            name: text[..1].to_owned(),
            number: text[1..].parse().unwrap(),
            ..ColumnDescription::default()
        };
        list.split(' ').map(column).collect()
    };
    for (evidence, before, after, expected) in [
        (Evidence::Catalog, "a1 b2", "a1 c2 b3", ",b,"),
        (Evidence::Catalog, "a1 b2", "a1 c3", ","),
        (Evidence::Catalog, "a1 b0", "a1 c2", ",b"),
        (Evidence::Catalog, "a1 b0", "a1 b2 c3", ",,"),
        (Evidence::Stream, "a1 b2", "c1 d2", "a,b"),
        (Evidence::Stream, "a1 b2", "a1 c0", ",b"),
        (Evidence::Stream, "a1 b2 c3", "a1 c3 d4", ",,"),
        (Evidence::Stream, "a1 b2 c3", "a1 c2", ",b"),
        (Evidence::Stream, "a1 b2", "a1 c0 b0", ",b,"),
        (Evidence::Stream, "a1 b2", "b0 a0", "a,b"),
        (Evidence::OtherTable, "a1 b2", "b1 a2", ","),
        (Evidence::OtherTable, "a1 b2", "b1 c2", ",a"),
    ] {
        let mut columns = parse(after);
        trace_columns(&parse(before), &mut columns, evidence);
        let names: Vec<_> = columns.iter().map(|column| column.former_names.concat()).collect();
        assert_eq!(names.join(","), expected, "{evidence:?}: {before} to {after}");
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_each_row_follows_its_description_and_former_names_outlast_a_reset() {
    let mut database = Database::new(&format!(
        "CREATE DOMAIN price AS numeric(5, 2); CREATE TYPE mood AS ENUM ('ok');
         CREATE TABLE t (a int, b text, cost price, tags varchar(9)[], mood mood, email text, PRIMARY KEY (b, a));
         {PUBLISH_ALL} INSERT INTO t VALUES (1, 'x/y')"
    ))
    .await;
    database.config.on_migration = OnMigration::Report;
    let mut rig = database.start().await;
    rig.stop().await;
    let table = described(&rig, "t");
    assert_eq!((table.state, table.key.join(" ")), (TableState::Current, "b a".to_owned()));
    assert_eq!(table.key_values(b"t/x%2Fy/1").unwrap(), ["x/y", "1"]);
    assert!(table.columns[0].is_required && !table.columns[2].is_required);
    assert_eq!(
        *table.columns[2].data_type.base(),
        TypeDescription::builtin("numeric", Some((5 << 16) + 2 + 4))
    );
    assert_eq!(table.columns[3].data_type.element(), Some(&TypeDescription::builtin("varchar", Some(13))));
    assert_eq!(table.columns[4].data_type.kind, TypeKind::Enum);

    database
        .run("INSERT INTO t VALUES (2, ''); ALTER TABLE t RENAME email TO mail; INSERT INTO t VALUES (3, '')")
        .await;
    database.run("ALTER TABLE t RENAME mail TO contact; INSERT INTO t VALUES (4, '')").await;
    rig.start(database.source()).await;
    rig.wait_until("the rows arrive", |rig| rig.contents().len() == 4).await;
    rig.stop().await;
    database.run("ALTER TABLE t RENAME contact TO address; ALTER TABLE t RENAME TO u").await;
    rig.reset().await;
    rig.start(database.source()).await;
    wait_until_settled(&rig).await;
    assert_eq!(described(&rig, "t").state, TableState::Removed);
    assert_eq!(described(&rig, "u").former_prefixes, ["t/"]);
    assert_eq!(described(&rig, "u").columns[5].former_names, ["contact", "email", "mail"]);

    let (mut tables, mut rows) = (Vec::new(), 0);
    for write in writes(&rig).await {
        tables.extend(write.descriptions);
        for change in write.changes.into_iter().filter(|change| change.kind == Kind::Set) {
            let table = tables.iter().rfind(|table| change.key.starts_with(table.prefix.as_bytes())).unwrap();
            let (row, column): (serde_json::Value, _) =
                (serde_json::from_slice(&change.value).unwrap(), &table.columns[5]);
            assert!(row.get(&column.name).is_some(), "{row} after {column:?}");
            assert!(
                column.former_names.iter().chain([&column.name]).any(|name| name == "email"),
                "{column:?}"
            );
            rows += 1;
        }
    }
    assert_eq!(rows, 8);
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_the_keys_of_removed_tables_give_a_notice_until_they_are_deleted() {
    let database = Database::new(&format!(
        "CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (id int PRIMARY KEY); CREATE TABLE c (id int PRIMARY KEY);
         {PUBLISH_ALL} INSERT INTO a VALUES (1); INSERT INTO b VALUES (1)"
    ))
    .await;
    let rig = database.start().await;
    database.run("DROP TABLE a, b, c").await;
    rig.wait_until("the notice names the tables with keys", |rig| {
        rig.report().text_of(LOSS_CHECK_UNAVAILABLE).is_some_and(|notice| notice.contains("under a/, b/ are"))
    })
    .await;
    for key in ["a/1", "b/1"] {
        rig.tree().delete(key).await.unwrap();
    }
    rig.wait_until("the notice ends", |rig| rig.report().text_of(LOSS_CHECK_UNAVAILABLE).is_none()).await;
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_renamed_table_loses_its_old_keys_unless_another_table_has_the_name() {
    let create =
        |name: &str| format!("CREATE TABLE {name} (id int PRIMARY KEY); INSERT INTO {name} VALUES (1);");
    let tables = ["a", "b", "c", "d"].map(create).concat();
    let database = Database::new(&format!("{tables} CREATE PUBLICATION p FOR TABLE a, b, c, d")).await;
    let mut rig = database.start().await;
    // Only the new `b` is published, and a view is no table.
    database
        .run(&format!(
            "CREATE SCHEMA s; ALTER TABLE a SET SCHEMA s; CREATE VIEW a AS TABLE s.a; ALTER TABLE b RENAME TO b2;
             ALTER TABLE c RENAME TO c2; {} {} ALTER PUBLICATION p ADD TABLE b; DROP TABLE d",
            create("b"),
            create("c")
        ))
        .await;
    let wait_for_keys = async |rig: &SourceRig, keys: &[&str]| {
        rig.wait_until("the keys are right, and the notice names the leftovers", |rig| {
            let notice = rig.report().text_of(LOSS_CHECK_UNAVAILABLE).unwrap_or_default();
            notice.contains("under c/, d/ are") && rig.contents().into_keys().eq(keys.iter().copied())
        })
        .await;
    };
    wait_for_keys(&rig, &["b/1", "b2/1", "c/1", "c2/1", "d/1", "s.a/1"]).await;
    let keys: Vec<_> = rig.history().await.into_iter().map(|(key, _)| key).collect();
    assert!(keys.iter().position(|key| key == "s.a/1") < keys.iter().rposition(|key| key == "a/1"));

    // A client may use the old name afterwards.
    rig.tree().put("a/own", "").await.unwrap();
    database.run("ALTER TABLE s.a RENAME TO last").await;
    rig.start(database.source()).await;
    wait_for_keys(&rig, &["a/own", "b/1", "b2/1", "c/1", "c2/1", "d/1", "s.last/1"]).await;
    database.finish(rig).await;
}
