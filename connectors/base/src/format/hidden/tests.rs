//! Tests of the rules for hidden columns and of their guard, with a tree that only has descriptions.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};

use bytes::Bytes;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tidewire_core::error::{Error, SinkError, SinkErrorKind};
use tidewire_core::feed::{Batch, Cursor};
use tidewire_core::id::{Lsn, OriginTag, SinkInstance, Version};
use tidewire_core::random::Random;
use tidewire_core::record::Kind;
use tidewire_core::sink::{MemFeed, Sink, SinkContext};
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::tree::{Change, ChangeView, SourceRecord, SourceRecordKind, SourceView};

use super::{ColumnGuard, OnNewColumn, RowRedactor};
use crate::KeyPrefixes;
use crate::format::table::TableLayout;
use crate::format::tests::{change, identity};
use crate::format::{Encoder, FormatName, FormatSettings, Message};
use crate::tables::{ColumnDescription, ParentLink, TableDescription, TableState, TypeDescription, TypeKind};

/// A tree with one table, in which every batch holds [`renamed_row`].
#[derive(Default)]
struct DescribedTree {
    descriptions: Mutex<Vec<TableDescription>>,
    is_merging_seed: AtomicBool,
    reads: AtomicUsize,
}

impl DescribedTree {
    fn describe(&self, name: &str, former_names: &[&str]) -> TableDescription {
        let former_names = former_names.iter().map(ToString::to_string).collect();
        let column = ColumnDescription { name: name.into(), former_names, ..Default::default() };
        let table = TableDescription { prefix: "t/".into(), columns: vec![column], ..Default::default() };
        self.descriptions.lock().push(table.clone());
        table
    }
}

impl ChangeView for DescribedTree {
    fn try_decode(&self, _: &Batch, _: Lsn) -> Result<Vec<Change>, Error> {
        Ok(vec![renamed_row()])
    }

    fn removed(&self, _: &Change, _: Option<&[u8]>, _: usize) -> Vec<Bytes> {
        Vec::new()
    }

    fn origin_name(&self, _: OriginTag) -> String {
        "a".into()
    }

    fn sources(&self) -> Option<&dyn SourceView> {
        Some(self)
    }
}

impl SourceView for DescribedTree {
    fn records_in(&self, _: &Batch) -> Vec<SourceRecord> {
        Vec::new()
    }

    fn current_records(&self) -> Vec<SourceRecord> {
        self.reads.fetch_add(1, SeqCst);
        vec![SourceRecord {
            source: "db".into(),
            kind: SourceRecordKind::Description,
            name: "t/".into(),
            value: self.descriptions.lock().last().map(TableDescription::encode),
            version: Version::default(),
            lsn: Lsn::ZERO,
        }]
    }

    fn description_writes(&self) -> u64 {
        self.descriptions.lock().len() as u64
    }

    fn is_merging_seed(&self) -> bool {
        self.is_merging_seed.load(SeqCst)
    }

    fn superseded_in(&self, _: &Batch) -> (Vec<SourceRecord>, Vec<Change>) {
        Default::default()
    }

    fn known_keys(&self, _: &Change, _: Option<&[u8]>, _: usize) -> Option<Vec<Bytes>> {
        None
    }

    fn settled_end(&self) -> Option<Lsn> {
        None
    }

    fn has_dead_letters_from(&self, _: OriginTag) -> bool {
        false
    }
}

fn renamed_row() -> Change {
    change(Kind::Set, b"t/1", br#"{"contact":"secret"}"#)
}

fn masking(pointers: &[&str]) -> FormatSettings {
    let mask_fields = pointers.iter().map(ToString::to_string).collect();
    FormatSettings { mask_fields, ..FormatSettings::new(FormatName::Value) }
}

fn encode(encoder: &mut Encoder, change: &Change) -> Result<String, SinkErrorKind> {
    let mut message = Message::default();
    encoder.begin(change);
    encoder.next(&mut message).map_err(|error| error.kind())?;
    Ok(String::from_utf8_lossy(message.value().unwrap_or_default()).into_owned())
}

#[test]
fn every_encoder_refuses_a_renamed_column_until_it_is_masked_again() {
    let (tree, settings) = (Arc::new(DescribedTree::default()), masking(&["/email"]));
    tree.describe("email", &[]);
    let mut running = Encoder::new(&settings, &identity(), tree.clone());
    for _ in 0..3 {
        let row = change(Kind::Set, b"t/1", br#"{"email":"secret"}"#);
        assert_eq!(encode(&mut running, &row).unwrap(), r#"{"email":"***"}"#);
    }
    assert_eq!(tree.reads.load(SeqCst), 1, "unchanged descriptions are read once");

    let table = tree.describe("contact", &["email"]);
    let restarted = Encoder::new(&settings, &identity(), tree.clone());
    let of_table = TableLayout::new(&settings, &table, "t").unwrap().encoder(&identity(), tree.clone());
    for mut encoder in [running, restarted, of_table] {
        for row in [renamed_row(), Change { dot: None, ..renamed_row() }] {
            assert_eq!(encode(&mut encoder, &row), Err(SinkErrorKind::Config));
        }
    }
    let mut corrected = Encoder::new(&masking(&["/email", "/contact"]), &identity(), tree);
    assert_eq!(encode(&mut corrected, &renamed_row()).unwrap(), r#"{"contact":"***"}"#);
}

#[test]
fn a_row_of_a_seed_waits_for_its_description() {
    let (tree, row) = (Arc::new(DescribedTree::default()), Change { dot: None, ..renamed_row() });
    let mut encoder = Encoder::new(&masking(&["/email"]), &identity(), tree.clone());
    tree.is_merging_seed.store(true, SeqCst);
    assert_eq!(encode(&mut encoder, &row), Err(SinkErrorKind::Transient));
    tree.describe("contact", &["email"]);
    tree.is_merging_seed.store(false, SeqCst);
    assert_eq!(encode(&mut encoder, &row), Err(SinkErrorKind::Config));
}

/// A sink that would apply its masks without an encoder.
struct Plugin;

#[async_trait::async_trait]
impl Sink for Plugin {
    fn kind(&self) -> &'static str {
        "plugin"
    }

    async fn resume(&mut self, _: &SinkContext) -> Result<Option<Cursor>, SinkError> {
        Ok(None)
    }

    async fn write(&mut self, _: Batch) -> Result<(), SinkError> {
        Ok(())
    }

    async fn durable(&mut self) -> Result<Cursor, SinkError> {
        std::future::pending().await
    }

    async fn sync(&mut self) -> Result<Cursor, SinkError> {
        std::future::pending().await
    }

    async fn close(&mut self) -> Result<(), SinkError> {
        Ok(())
    }
}

#[tokio::test]
async fn a_configured_sink_without_an_encoder_halts_at_the_rows_that_it_would_get() {
    let (tree, log) = (Arc::new(DescribedTree::default()), MemFeed::sample());
    tree.describe("contact", &["email"]);
    let ctx = context(tree);
    for (prefix, expected) in [("t/", Err(SinkErrorKind::Config)), ("other/", Ok(()))] {
        let mut sink = KeyPrefixes::new(Plugin, [prefix.to_owned()]).with_hidden_fields(masking(&["/email"]));
        sink.resume(&ctx).await.unwrap();
        assert_eq!(sink.write(log.whole()).await.map_err(|error| error.kind()), expected);
    }
}

fn context(tree: Arc<DescribedTree>) -> SinkContext {
    let (log, tasks) = (MemFeed::sample(), Tasks::new(Threads::Inline));
    SinkContext::new("out", Arc::new(log.clone()), tree, log.whole().start(), tasks, Random::from_seed(1))
}

/// Describes a table whose key is its first column. Each column is `NAME` for text, or `NAME TYPE`.
fn table(name: &str, oid: u32, columns: &[&str]) -> TableDescription {
    fn type_of(name: &str) -> TypeDescription {
        let own = TypeDescription::builtin(name, None);
        match name.strip_prefix('_') {
            Some(item) => TypeDescription { kind: TypeKind::Array(type_of(item).into()), ..own },
            None if matches!(name, "wallet" | "hstore") => TypeDescription { schema: "public".into(), ..own },
            None => own,
        }
    }
    let column = |(text, number): (&&str, i16)| {
        let (name, kind) = text.split_once(' ').unwrap_or((text, "text"));
        ColumnDescription { name: name.into(), number, data_type: type_of(kind), ..Default::default() }
    };
    let columns: Vec<_> = columns.iter().zip(1..).map(column).collect();
    let (schema, prefix, key) = ("public".into(), format!("{name}/"), vec![columns[0].name.clone()]);
    TableDescription {
        schema,
        name: name.into(),
        prefix,
        oid,
        key,
        columns,
        state: TableState::Current,
        ..Default::default()
    }
}

fn with_tables(tables: Value) -> FormatSettings {
    FormatSettings { tables: serde_json::from_value(tables).unwrap(), ..masking(&[]) }
}

fn redactor(settings: &FormatSettings, tables: &[&TableDescription]) -> RowRedactor {
    let view: Arc<dyn ChangeView> = Arc::new(DescribedTree::default());
    let mut redactor = RowRedactor::new(settings, &view);
    tables.iter().for_each(|table| redactor.describe(table));
    redactor
}

fn hidden(redactor: &mut RowRedactor, key: &'static str, row: &Value) -> Value {
    let change = Change { value: row.to_string().into(), ..change(Kind::Set, key.as_bytes(), b"") };
    serde_json::from_slice(&redactor.apply(&change).unwrap().value).unwrap()
}

#[test]
fn a_pointer_into_a_column_searches_it_or_hides_all_of_it() {
    let (document, masked) = (json!({"card": 4111, "n": 1}), json!({"card": "***", "n": 1}));
    let [text, masked_text] = [&document, &masked].map(|json| json!(json.to_string()));
    let all = json!("***");
    for (kind, value, by_name, by_wildcard) in [
        ("jsonb", &document, &masked, &masked),
        ("jsonb", &text, &masked_text, &masked_text),
        ("text", &text, &masked_text, &masked_text),
        ("text", &document, &masked, &masked),
        ("text", &json!(r#"{"n":1}"#), &json!(r#"{"n":1}"#), &json!(r#"{"n":1}"#)),
        ("varchar", &json!("card 4111"), &all, &json!("card 4111")),
        ("text", &json!("4111"), &all, &json!("4111")),
        ("text", &Value::Null, &Value::Null, &Value::Null),
        ("int4", &json!(4111), &all, &json!(4111)),
        ("_text", &json!([text]), &all, &json!([masked_text])),
        ("_jsonb", &json!([text]), &all, &all),
        ("wallet", &json!("(4111)"), &all, &all),
        ("_wallet", &json!(["(4111)"]), &all, &all),
        ("hstore", &json!(r#""card"=>"4111""#), &all, &all),
    ] {
        let table = table("t", 1, &["id", &format!("c {kind}")]);
        for (pointer, expected) in [("/c/card", by_name), ("/*/card", by_wildcard)] {
            let found = hidden(
                &mut redactor(&masking(&[pointer]), &[&table]),
                "t/1",
                &json!({"id": "1", "c": value}),
            );
            assert_eq!(found, json!({"id": "1", "c": expected}), "{pointer} into {kind} {value}");
        }
    }
    let mut after_drop = redactor(&masking(&["/c/card"]), &[&table("t", 1, &["id"])]);
    assert_eq!(hidden(&mut after_drop, "t/1", &json!({"c": ["(4111)"]})), json!({"c": "***"}));
}

#[test]
fn the_rules_of_a_table_apply_to_it_and_its_partitions_and_to_its_dead_letters() {
    let columns = ["id", "email", "pin"];
    let (users, others, mut part) =
        (table("users", 1, &columns), table("others", 2, &columns), table("part", 3, &columns));
    part.ancestry = vec![partition_of("users", "part")];
    let row = json!({"id": 1, "email": "a", "pin": 2, "dropped": 3});
    for name in ["users", "public.users"] {
        let settings = with_tables(json!({name: {"columns": ["id", "email"], "mask_fields": ["/email"]}}));
        let mut redactor = redactor(&settings, &[&users, &others, &part]);
        for key in ["users/1", "part/1"] {
            assert_eq!(hidden(&mut redactor, key, &row), json!({"id": 1, "email": "***"}));
            let (_, shown) = redactor.dead_letter(&key.into(), &row.to_string().into());
            assert_eq!(
                serde_json::from_slice::<Value>(&shown.unwrap()).unwrap(),
                json!({"id": 1, "email": "***"})
            );
        }
        assert_eq!(hidden(&mut redactor, "others/1", &row), row);
    }
    for mistake in [json!({"columns": []}), json!({"mask_fields": ["email"]})] {
        assert_eq!(with_tables(json!({"users": mistake})).problems()[0].0, "tables");
    }
}

fn partition_of(parent: &str, child: &str) -> ParentLink {
    let [parent, child] = [parent, child].map(|name| ("public".to_owned(), name.to_owned()));
    ParentLink { parent, child, bound: Some("DEFAULT".into()), ..Default::default() }
}

#[test]
fn no_change_of_a_table_with_a_hidden_key_passes() {
    let range = Change { end_key: Some("z".into()), ..change(Kind::DeleteRange, b"a", b"") };
    let changes = [change(Kind::Set, b"t/ada", b"{}"), change(Kind::Delete, b"t/ada", b""), range];
    for settings in
        [masking(&["/email"]), masking(&["/email/a"]), with_tables(json!({"t": {"columns": ["note"]}}))]
    {
        let mut redactor = redactor(&settings, &[&table("t", 1, &["email", "note"])]);
        for change in &changes {
            let error = redactor.apply(change).unwrap_err();
            assert!(
                error.kind() == SinkErrorKind::Config && error.to_string().contains("part of the key"),
                "{error}"
            );
        }
        assert_eq!(redactor.dead_letter(&"t/ada".into(), &"{}".into()).0, "t/***");
    }
}

/// The runs of one sink, which share its notes.
struct Runs(SinkContext);

impl Runs {
    fn new() -> Self {
        Self(context(Arc::default()))
    }

    /// Returns the reason why a run halts at these descriptions, or an empty text.
    fn halt(&mut self, settings: &FormatSettings, tables: &[&TableDescription]) -> String {
        let mut guard = ColumnGuard::of_tables(settings, None, &self.0, &[]);
        self.0.restart.is_accepted = false;
        tables.iter().for_each(|table| guard.describe(table));
        guard.check_described().err().map(|error| error.to_string()).unwrap_or_default()
    }

    fn accept(&mut self) {
        (self.0.instance, self.0.restart.is_accepted) = (SinkInstance::new(self.0.instance.get() + 1), true);
    }
}

#[test]
fn a_name_that_has_never_matched_halts_with_a_suggestion_until_it_is_accepted() {
    let (users, orders) = (table("users", 1, &["id", "email"]), table("orders", 2, &["id", "total"]));
    for (settings, suggestion) in [
        (masking(&["/emial"]), "/email"),
        (masking(&["/Email"]), "/email"),
        (masking(&["/*/email"]), "/email"),
        (masking(&["/users/email"]), "/email"),
        (masking(&["/public.users.email"]), "/email"),
        (with_tables(json!({"public.user": {"mask_fields": ["/email"]}})), "public.users"),
        (with_tables(json!({"Users": {"mask_fields": ["/email"]}})), "public.users"),
        (with_tables(json!({"users": {"columns": ["id", "mail"]}})), "email"),
        (with_tables(json!({"orders": {"exclude_fields": ["/totals"]}})), "/total"),
    ] {
        let mut runs = Runs::new();
        for _ in 0..2 {
            let halt = runs.halt(&settings, &[&users, &orders]);
            assert!(halt.contains(&format!("did you mean {suggestion:?}?")), "{halt}");
        }
        runs.accept();
        if settings.mask_fields == ["/Email"] {
            assert!(runs.halt(&settings, &[&users, &orders]).contains(r#"and so miss column "email""#));
            runs.accept();
        }
        for _ in 0..2 {
            assert_eq!(runs.halt(&settings, &[&users, &orders]), "");
        }
    }
    let of_other_table = with_tables(json!({"orders": {"mask_fields": ["/email"]}}));
    assert!(Runs::new().halt(&of_other_table, &[&users, &orders]).contains(r#"no column of table "orders""#));
}

#[test]
fn a_pointer_never_halts_without_tables_or_once_it_has_matched() {
    let (mut runs, settings) = (Runs::new(), masking(&["/email", "/*/card"]));
    assert_eq!(runs.halt(&settings, &[]), "");
    assert_eq!(runs.halt(&settings, &[&table("users", 1, &["id", "email"])]), "");
    assert_eq!(runs.halt(&settings, &[&table("users", 1, &["id"])]), "");
    assert_eq!(
        runs.halt(&settings, &[&table("users", 1, &["id", "nick"])]),
        "",
        "nothing is hidden any more"
    );
}

#[test]
fn a_table_that_was_accepted_in_advance_still_has_its_columns_checked() {
    let (mut runs, settings) = (Runs::new(), with_tables(json!({"users": {"mask_fields": ["/emial"]}})));
    assert!(runs.halt(&settings, &[&table("orders", 2, &["id"])]).contains("no table"));
    runs.accept();
    assert!(runs.halt(&settings, &[&table("users", 1, &["id", "email"])]).contains("/emial"));
}

#[test]
fn a_table_with_hidden_columns_halts_at_a_new_one_however_it_arrives() {
    let first = table("users", 1, &["id", "email", "note"]);
    let mut readded = first.clone();
    readded.columns[2].number = 4;
    let [mut old_part, mut new_part] =
        [table("old", 2, &["id", "email"]), table("new", 3, &["id", "contact"])];
    (old_part.ancestry, new_part.ancestry) = (vec![partition_of("p", "old")], vec![partition_of("p", "new")]);
    for (before, after, column) in [
        (&first, table("users", 1, &["id", "email", "note", "contact"]), "contact"),
        (&first, table("users", 1, &["id", "note", "contact"]), "contact"),
        (&first, table("people", 1, &["id", "note", "contact"]), "contact"),
        (&first, table("users", 9, &["id", "contact"]), "contact"),
        (&first, readded, "note"),
        (&old_part, new_part, "contact"),
    ] {
        let (mut runs, settings) = (Runs::new(), masking(&["/email"]));
        assert_eq!(runs.halt(&settings, &[before]), "");
        for _ in 0..2 {
            let halt = runs.halt(&settings, &[&after]);
            assert!(halt.contains(&format!("have gained column {column:?}")), "{halt}");
        }
        runs.accept();
        assert_eq!(runs.halt(&settings, &[&after]), "");
        assert_eq!(runs.halt(&settings, &[&after, before, &after]), "", "the log is read again");
    }
}

#[test]
fn a_new_column_passes_if_the_settings_provide_for_it_or_its_table_hides_nothing() {
    let tables = |new: &[&str]| {
        [("users", 1, "email"), ("orders", 2, "total")]
            .map(|(name, oid, own)| table(name, oid, &[&["id", own], new].concat()))
    };
    let ([users, orders], [new_users, new_orders]) = (tables(&[]), tables(&["contact"]));
    for settings in [
        masking(&["/email", "/contact"]),
        FormatSettings { on_new_column: OnNewColumn::Send, ..masking(&["/email"]) },
        with_tables(json!({"users": {"columns": ["id", "email"], "mask_fields": ["/email"]}})),
    ] {
        let mut runs = Runs::new();
        if !runs.halt(&settings, &[&users, &orders]).is_empty() {
            runs.accept();
        }
        assert_eq!(runs.halt(&settings, &[&users, &orders, &new_users]), "");
    }
    assert_eq!(Runs::new().halt(&masking(&["/email"]), &[&users, &orders, &new_orders]), "");
}

#[test]
fn a_renamed_table_halts_until_it_has_rules_again() {
    let (mut runs, rules) = (Runs::new(), json!({"columns": ["id"]}));
    let [users, people] = ["users", "people"].map(|name| table(name, 1, &["id", "email"]));
    let settings = with_tables(json!({"users": rules}));
    assert_eq!(runs.halt(&settings, &[&users]), "");
    assert!(runs.halt(&settings, &[&people]).contains(r#"add rules for table "public.people""#));
    assert_eq!(runs.halt(&with_tables(json!({"users": rules, "people": rules})), &[&people, &users]), "");
}

#[test]
fn a_migration_is_noticed_even_if_it_is_the_first_change_of_a_sink() {
    let (tree, migrated) = (Arc::new(DescribedTree::default()), table("t", 1, &["id", "email", "contact"]));
    tree.descriptions.lock().push(table("t", 1, &["id", "email"]));
    let mut guard = ColumnGuard::of_tables(&masking(&["/email"]), None, &context(tree.clone()), &[]);
    tree.descriptions.lock().push(migrated.clone());
    guard.describe(&migrated);
    assert!(guard.check_described().unwrap_err().to_string().contains("have gained"));
}

#[test]
fn a_column_that_takes_a_listed_name_halts_unless_the_sink_has_started_with_it() {
    let settings = with_tables(json!({"users": {"columns": ["id", "note"]}}));
    let (mut runs, mut swapped) = (Runs::new(), table("users", 1, &["id", "note"]));
    swapped.columns[1].former_names = vec!["email".into()];
    assert_eq!(runs.halt(&settings, &[&table("users", 1, &["id", "email", "note"])]), "");
    assert!(runs.halt(&settings, &[&swapped]).contains(r#"formerly column "email""#));
    runs.accept();
    assert_eq!(runs.halt(&settings, &[&swapped]), "");
    assert_eq!(Runs::new().halt(&settings, &[&swapped, &swapped]), "");
}

#[test]
fn only_a_new_table_halts_for_having_the_columns_of_one_with_rules() {
    let (mut runs, settings) = (Runs::new(), with_tables(json!({"users": {"mask_fields": ["/email"]}})));
    let [users, old, new] =
        [("users", 1), ("old", 2), ("new", 3)].map(|(name, oid)| table(name, oid, &["id", "email"]));
    assert_eq!(runs.halt(&settings, &[&users, &old]), "");
    assert_eq!(runs.halt(&settings, &[&users, &old, &table("other", 4, &["id", "email", "total"])]), "");
    let halt = runs.halt(&settings, &[&new, &users]);
    assert!(halt.contains(r#"table "new" has the columns of table "users""#), "{halt}");
    runs.accept();
    assert_eq!(runs.halt(&settings, &[&new, &users]), "");
}

#[test]
fn advice_names_the_parent_of_partitions_and_rules_for_only_one_of_them_halt() {
    let partitions = |parent: &str| {
        [("ev_1", 1), ("ev_2", 2)].map(|(name, oid)| TableDescription {
            ancestry: vec![partition_of(parent, name)],
            ..table(name, oid, &["id", "ip"])
        })
    };
    let (rules_for, [first, second]) =
        (|name: &str| with_tables(json!({name: {"mask_fields": ["/ip"]}})), partitions("ev"));
    assert!(Runs::new().halt(&rules_for("evs"), &[&first, &second]).contains(r#"did you mean "public.ev"?"#));
    assert!(
        Runs::new().halt(&rules_for("ev_2"), &[&first, &second]).contains(r#"table "ev_1" has the columns"#)
    );
    let mut runs = Runs::new();
    assert_eq!(runs.halt(&rules_for("ev"), &[&first, &second]), "");
    assert!(
        runs.halt(&rules_for("ev"), &[&partitions("log")[0]]).contains(r#"add rules for table "public.log""#)
    );
}

#[test]
fn the_memory_of_many_tables_leaves_room_in_a_report() {
    let columns = |number: u32| {
        Vec::from_iter((0..20).map(|column| format!("c{number}_{column}")).chain(["email".into()]))
    };
    let tables = Vec::from_iter((1..=100).map(|number| {
        table(&format!("t{number}"), number, &Vec::from_iter(columns(number).iter().map(String::as_str)))
    }));
    let mut runs = Runs::new();
    assert_eq!(runs.halt(&masking(&["/email"]), &Vec::from_iter(&tables)), "");
    assert!(runs.0.findings.note("columns").unwrap().len() < 15_000);
}

#[test]
fn rows_are_requested_again_only_if_a_sink_that_has_delivered_hides_more() {
    let is_requested = |ctx: &SinkContext, pointers: &[&str]| {
        let ctx = SinkContext { resend: Default::default(), ..ctx.clone() };
        ColumnGuard::of_keys(&masking(pointers), None, &ctx);
        ctx.resend.is_pending()
    };
    let mut ctx = context(Arc::default());
    assert!(!is_requested(&ctx, &["/a", "/b"]), "a new sink");
    (ctx.restart.was_known, ctx.state) = (true, Some("delivered".into()));
    assert!(!is_requested(&ctx, &["/b", "/a"]) && !is_requested(&ctx, &["/a"]));
    assert!(
        is_requested(&ctx, &["/a", "/b"]) && is_requested(&ctx, &["/a", "/b"]),
        "until they have arrived"
    );
    assert!(!is_requested(&ctx, &[]) && is_requested(&ctx, &["/a"]));
}
