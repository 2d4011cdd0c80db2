//! One test for each rule by which the sink decides what to publish. They need no server.
//!
//! In the log of these tests, the key `@SITE` stands for a site record, and `#PREFIX` for a description.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_connectors_base::internal::{
    ColumnDescription, POSITION_FORMAT_2, TableDescription, TableState,
};
use tidewire_core::causal::VersionVector;
use tidewire_core::error::{Error, SinkError};
use tidewire_core::feed::{Batch, SnapshotPosition, StateRow};
use tidewire_core::id::{
    ClusterId, Hlc, Lsn, Offset, OriginTag, PartitionId, SeedNumber, SinkInstance, Version,
};
use tidewire_core::random::Random;
use tidewire_core::record::{BlockBuilder, Mutation};
use tidewire_core::sink::{Findings, MemFeed, SinkContext};
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::tree::{Change, ChangeView, LogView, SourceRecord, SourceRecordKind, SourceView};
use tidewire_source::SourceObserver;

use super::assembler::{Assembler, Operation};
use super::startup::snapshot_reason;
use super::stored::{Alignment, Catalog, SourceProgress};
use crate::PostgresSinkConfig;

/// A write with this value has lost on arrival.
const LOST: &str = "lost";

#[derive(Default)]
struct TreeFacts {
    seed: u64,
    is_partially_seeded: bool,
    has_dead_letters: bool,
}

struct ScriptedTree {
    log: MemFeed,
    facts: Mutex<TreeFacts>,
}

impl ScriptedTree {
    /// Appends an atomic batch.
    fn push(&self, writes: &[Mutation]) {
        let (identity, first) = (self.log.identity(), self.log.end().lsn.get());
        let mut builder = BlockBuilder::new(identity.origin(), 1, 0, 256);
        for (offset, write) in (first..).zip(writes) {
            builder.push(write, PartitionId::new(0), Offset::new(offset), Hlc::new(first + 1), true);
        }
        self.log.push_blocks(vec![builder.seal(&VersionVector::default(), identity.incarnation)]);
    }
}

fn record_of(change: &Change) -> Option<SourceRecord> {
    let kind = match change.key[0] {
        b'@' => SourceRecordKind::Site,
        b'#' => SourceRecordKind::Description,
        _ => return None,
    };
    let (name, value) = (change.key.slice(1..), Some(change.value.clone()));
    Some(SourceRecord { source: "db".into(), kind, name, value, version: change.version, lsn: change.lsn })
}

impl ChangeView for ScriptedTree {
    fn try_decode(&self, batch: &Batch, from: Lsn) -> Result<Vec<Change>, Error> {
        let changes = self.log.try_decode(batch, from)?.into_iter();
        Ok(changes.filter(|change| record_of(change).is_none() && change.value != LOST).collect())
    }

    fn removed(&self, _: &Change, _: Option<&[u8]>, _: usize) -> Vec<Bytes> {
        Vec::new()
    }

    fn seeded(&self) -> SeedNumber {
        SeedNumber::new(self.facts.lock().seed)
    }

    fn sources(&self) -> Option<&dyn SourceView> {
        Some(self)
    }

    fn origin_name(&self, _: OriginTag) -> String {
        "a".into()
    }
}

impl SourceView for ScriptedTree {
    fn records_in(&self, batch: &Batch) -> Vec<SourceRecord> {
        self.log.try_decode(batch, Lsn::ZERO).expect("readable values").iter().filter_map(record_of).collect()
    }

    fn current_records(&self) -> Vec<SourceRecord> {
        let all = self.records_in(&self.log.whole()).into_iter().map(|record| (record.name.clone(), record));
        all.collect::<BTreeMap<_, _>>().into_values().collect()
    }

    fn description_writes(&self) -> u64 {
        self.records_in(&self.log.whole()).len() as u64
    }

    fn superseded_in(&self, batch: &Batch) -> (Vec<SourceRecord>, Vec<Change>) {
        (
            Vec::new(),
            self.log
                .try_decode(batch, Lsn::ZERO)
                .expect("readable values")
                .into_iter()
                .filter(|change| change.value == LOST)
                .collect(),
        )
    }

    fn known_keys(&self, _: &Change, _: Option<&[u8]>, _: usize) -> Option<Vec<Bytes>> {
        None
    }

    fn settled_end(&self) -> Option<Lsn> {
        (!self.facts.lock().is_partially_seeded).then(|| self.log.end().lsn)
    }

    fn has_dead_letters_from(&self, _: OriginTag) -> bool {
        self.facts.lock().has_dead_letters
    }
}

fn position(is_consistent: bool) -> Bytes {
    [&POSITION_FORMAT_2[..], &[u8::from(is_consistent)]].concat().into()
}

/// The record of the first owner.
fn site_a(batches: u64, is_consistent: bool) -> Mutation {
    Mutation::set("@a", SourceObserver::sample_record(1, batches, &[], position(is_consistent)))
}

/// The record of the second owner, which knows `inherited` batches of the first.
fn site_b(batches: u64, inherited: u64, is_consistent: bool) -> Mutation {
    let inherited = [(ClusterId::new("a").expect("a name"), inherited)];
    Mutation::set("@b", SourceObserver::sample_record(2, batches, &inherited, position(is_consistent)))
}

fn table(name: &str, columns: &[&str]) -> Mutation {
    table_in(TableState::Current, name, columns)
}

fn table_in(state: TableState, name: &str, columns: &[&str]) -> Mutation {
    let column = |name: &&str| ColumnDescription { name: (*name).to_owned(), ..Default::default() };
    let description = TableDescription {
        name: name.into(),
        prefix: format!("{name}/"),
        columns: columns.iter().map(column).collect(),
        key: vec![columns[0].into()],
        state,
        ..Default::default()
    };
    Mutation::set(format!("#{name}/"), description.encode())
}

fn row(id: u32) -> Mutation {
    Mutation::set(format!("t/{id}"), "{}")
}

struct Script {
    tree: Arc<ScriptedTree>,
    sink: Assembler,
}

impl Script {
    /// Returns a sink that has published the empty table `t`, whose column `secret` is masked.
    fn new() -> Self {
        let tree = Arc::new(ScriptedTree { log: MemFeed::sample(), facts: Mutex::default() });
        tree.push(&[table("t", &["id", "secret"]), site_a(0, true)]);
        let (log, tasks) = (Arc::new(tree.log.clone()), Tasks::new(Threads::Inline));
        let ctx = SinkContext::new("out", log, tree.clone(), tree.log.end(), tasks, Random::from_seed(1));
        let mut config = PostgresSinkConfig::for_source("postgres://me@127.0.0.1/db", "db");
        config.mask_fields = vec!["/secret".into()];
        let stored = (&Catalog::default(), &SourceProgress::default());
        let mut sink =
            Assembler::new(Arc::new(ctx), &config, stored, (tree.log.end(), None)).expect("no records");
        sink.begin_snapshot().expect("valid records");
        let mut script = Self { tree, sink };
        assert_eq!(script.feed(), "publish");
        script
    }

    fn push(&self, writes: &[Mutation]) -> Lsn {
        self.tree.push(writes);
        self.tree.log.end().lsn
    }

    /// Passes a batch to the sink, and describes the transaction that follows.
    fn accept(&mut self, batch: &Batch) -> Result<String, SinkError> {
        self.sink.accept(batch)?;
        let (plan, _) = self.sink.take_plan();
        let describe = |operation: &Operation| match operation {
            Operation::Row(key, _) => String::from_utf8_lossy(key).into_owned(),
            Operation::DeleteRange(_) => "range".to_owned(),
            Operation::Refill { prefix, .. } => format!("refill:{prefix}"),
        };
        let mut steps: Vec<String> = plan.operations.iter().map(describe).collect();
        if let Some(count) = plan.publishable {
            steps.insert(count, "publish".to_owned());
        }
        self.sink.committed()?;
        Ok(steps.join(" "))
    }

    fn feed_until(&mut self, end: Lsn) -> String {
        let batch = self.tree.log.whole().slice(self.sink.reached.lsn, end);
        self.accept(&batch).unwrap_or_else(|error| error.to_string())
    }

    fn feed(&mut self) -> String {
        self.feed_until(self.tree.log.end().lsn)
    }

    /// Delivers the row `t/0` of the last seed.
    fn snapshot(&mut self, complete: bool) -> String {
        let row = StateRow { key: "t/0".into(), value: None, deadline_ms: None, version: Version::default() };
        let position = SnapshotPosition { seed: self.tree.seeded(), after: None, complete };
        self.accept(&Batch::of_rows(vec![row], self.sink.reached).up_to(position)).expect("accepted")
    }
}

#[test]
fn the_last_consistent_point_is_published_even_inside_a_batch() {
    let mut script = Script::new();
    script.push(&[row(1), site_a(1, false)]);
    script.push(&[site_a(2, true), row(2)]);
    let end = script.push(&[Mutation::set("unrelated", "")]);
    script.push(&[row(3), site_a(3, false)]);
    assert_eq!(script.feed(), "t/1 t/2 publish t/3");
    assert_eq!(script.sink.unpublished_from, Some(end));
    script.push(&[site_a(3, true)]);
    assert_eq!((script.feed().as_str(), script.sink.unpublished_from), ("publish", None));
}

#[test]
fn a_position_without_changes_causes_no_transaction() {
    let mut script = Script::new();
    script.push(&[site_a(0, true)]);
    script.sink.accept(&script.tree.log.whole()).unwrap();
    assert!(!script.sink.plan.is_due);
}

#[test]
fn due_rows_stop_publication_and_the_end_of_the_snapshot_can_publish() {
    let mut script = Script::new();
    script.push(&[row(1), site_a(1, true)]);
    script.tree.facts.lock().seed = 1;
    assert_eq!([script.feed(), script.snapshot(false), script.snapshot(true)], ["t/1", "t/0", "t/0 publish"]);
}

#[test]
fn a_snapshot_waits_for_the_end_that_the_log_had_after_its_last_row() {
    let mut script = Script::new();
    script.tree.facts.lock().seed = 1;
    script.snapshot(false);
    let first = script.push(&[row(1), site_a(1, true)]);
    script.push(&[row(2), site_a(2, true)]);
    assert_eq!(script.snapshot(true), "t/0");
    script.push(&[row(3), site_a(3, false)]);
    assert_eq!([script.feed_until(first), script.feed()], ["t/1", "t/2 publish t/3"]);
}

#[test]
fn an_inexact_seed_waits_for_the_log_and_gets_the_writes_that_lost_to_it() {
    let mut script = Script::new();
    *script.tree.facts.lock() = TreeFacts { seed: 1, is_partially_seeded: true, ..TreeFacts::default() };
    assert_eq!(script.snapshot(true), "t/0");
    script.push(&[Mutation::delete_range("t/", "t0"), site_a(1, false)]);
    script.push(&[Mutation::set("t/0", LOST), site_a(2, true)]);
    assert_eq!(script.feed(), "range t/0");
    script.tree.facts.lock().is_partially_seeded = false;
    assert_eq!(script.feed(), "publish");
}

#[test]
fn a_successor_starts_over_unless_the_rows_were_exact() {
    for (alignment, continues) in
        [(Alignment::Mixed, false), (Alignment::From(9), false), (Alignment::Exact, true)]
    {
        let stored = SourceProgress { alignment, ..SourceProgress::default() };
        assert_eq!(snapshot_reason(Some(&stored), false, false).is_none(), continues);
        assert_eq!(snapshot_reason(Some(&stored), true, true), None);
    }
    assert!(snapshot_reason(None, false, false).is_some());
}

#[test]
fn older_records_and_their_changes_are_ignored() {
    let mut script = Script::new();
    script.push(&[row(1), site_a(1, true)]);
    script.push(&[row(1), site_a(2, false)]);
    script.feed();
    assert_eq!(script.accept(&script.tree.log.whole()).unwrap(), "");
}

#[test]
fn only_the_active_record_counts_and_a_late_batch_halts() {
    let mut script = Script::new();
    script.push(&[row(1), site_b(1, 0, false)]);
    script.push(&[site_a(0, true)]);
    assert_eq!(script.feed(), "t/1");
    script.push(&[row(2), site_a(1, true)]);
    assert!(script.feed().contains("`tidewire sources reset db`"));
}

#[test]
fn a_late_write_that_lost_is_not_applied_when_newer_records_hide_that_it_was_late() {
    let mut script = Script::new();
    script.push(&[row(1), site_b(1, 0, true)]);
    script.push(&[Mutation::set("t/1", LOST), site_a(1, true)]);
    script.push(&[site_b(2, 1, true)]);
    script.tree.facts.lock().seed = 1;
    assert!(script.feed().contains("has lost a conflict"));
}

#[test]
fn foreign_writes_gaps_and_columns_that_could_reveal_secrets_end_the_run() {
    for (writes, expected) in [
        (vec![row(1)], "a client on a"),
        (vec![Mutation::delete_range("a", "z")], "a client on a"),
        (vec![row(1), site_a(2, true)], "has skipped"),
        (vec![table("t", &["id", "secret", "copy"]), site_a(1, true)], "sinks accept"),
        (vec![table("t", &["id", "secret", "copy"]), site_a(1, true)], "reload the configuration"),
        (vec![table("u", &["secret"]), site_a(1, true)], "part of the key"),
    ] {
        let mut script = Script::new();
        script.push(&writes);
        let outcome = script.feed();
        assert!(outcome.contains(expected), "{outcome}");
    }
}

#[test]
fn the_halt_names_every_column_that_accepting_would_deliver() {
    let mut script = Script::new();
    script.push(&[table("t", &["id", "secret", "nick", "copy"]), site_a(1, true)]);
    script.push(&[table("t", &["id", "secret", "nick", "copy", "later"]), site_a(2, true)]);
    let outcome = script.feed();
    assert!(["nick", "copy", "later"].iter().all(|name| outcome.contains(name)), "{outcome}");
}

#[test]
fn accepting_covers_only_the_columns_that_the_halt_has_named() {
    let script = Script::new();
    let catalog = Catalog { descriptions: script.sink.descriptions().clone(), ..Catalog::default() };
    let findings = Findings::default();
    let mut config = PostgresSinkConfig::for_source("postgres://me@127.0.0.1/db", "db");
    config.mask_fields = vec!["/secret".into()];
    // Starts a run, and returns the columns that it halts for.
    let start = |instance, is_accepted| {
        let (tree, end) = (script.tree.clone(), script.tree.log.end());
        let (log, tasks) = (Arc::new(tree.log.clone()), Tasks::new(Threads::Inline));
        let mut ctx = SinkContext::new("out", log, tree, end, tasks, Random::from_seed(1));
        (ctx.instance, ctx.restart.is_accepted) = (SinkInstance::new(instance), is_accepted);
        ctx.findings = findings.clone();
        let stored = (&catalog, &SourceProgress::default());
        let mut sink = Assembler::new(Arc::new(ctx), &config, stored, (end, None)).unwrap();
        let halt = sink.begin_snapshot().err().map(|error| error.to_string()).unwrap_or_default();
        halt.split('"').skip(1).step_by(2).collect::<String>()
    };
    script.push(&[table("t", &["id", "secret", "nick"]), site_a(1, true)]);
    assert_eq!(start(1, true), "nick", "accepted before the halt");
    script.push(&[table("t", &["id", "secret", "nick", "copy"]), site_a(2, true)]);
    assert_eq!(start(2, false), "nick", "a reset");
    assert_eq!(start(3, true), "copy");
    assert_eq!(start(3, true), "copy", "a retry");
    assert_eq!(start(4, true), "");
}

#[test]
fn a_removed_table_with_a_hidden_key_is_left_out() {
    let mut script = Script::new();
    script.push(&[table_in(TableState::Removed, "u", &["secret"]), site_a(1, true)]);
    script.push(&[Mutation::set("u/1", "{}"), row(1), site_a(2, true)]);
    assert_eq!(script.feed(), "t/1 publish");
    script.sink.begin_snapshot().unwrap();
}

#[test]
fn dead_letters_of_the_tree_halt() {
    let mut script = Script::new();
    script.push(&[row(1), site_a(1, true)]);
    script.tree.facts.lock().has_dead_letters = true;
    assert!(script.feed().contains("dead letters from a"));
}

#[test]
fn a_new_table_gets_the_rows_that_the_tree_already_has() {
    let mut script = Script::new();
    script.push(&[table("u", &["id"]), table("tidewire_sinks", &["id"]), site_a(1, true)]);
    assert_eq!([script.feed(), script.feed()], ["refill:u/", "publish"]);
}

#[test]
fn rows_are_not_published_with_a_later_shape() {
    let mut script = Script::new();
    script.push(&[row(1), site_a(1, true)]);
    script.push(&[table("t", &["id"]), site_a(2, false)]);
    assert_eq!(script.feed(), "t/1");
}
