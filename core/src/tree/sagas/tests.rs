//! Tests of sagas within one tree. The simulation has those that need several trees or sites.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use futures::FutureExt;

use super::keys::SagaKeys;
use super::record::SagaRecord;
use super::stored::MARKERS_PER_STEP;
use super::*;
use crate::contract::stream_keys::OPEN_SAGAS;
use crate::disk::MemDisk;
use crate::error::{Error, ErrorDetail, ErrorKind};
use crate::id::{ClusterId, Version};
use crate::limits::{Limits, MAX_OPEN_SAGAS, MAX_SAGA_STEPS, MemoryBound, SAGA_OUTCOME_MILLIS};
use crate::meta::MemMeta;
use crate::record::{Interest, Mutation};
use crate::tree::replication::seed::tests::seed;
use crate::tree::tests::{Site, letter_of, ready_groups};
use crate::tree::write::loss_causes;
use crate::tree::{
    ApplyTarget, Batch, Condition, Event, ListEnd, Members, MergeOperation, Operation, ReapTerms, Start, Tree,
};

const MINUTE: Duration = Duration::from_secs(60);

struct OneTree {
    tree: Tree,
    locks: SagaLocks,
}

#[async_trait]
impl SagaHost for OneTree {
    fn id(&self) -> &ClusterId {
        &self.tree.identity().cluster
    }

    fn trees(&self) -> Vec<Tree> {
        vec![self.tree.clone()]
    }

    fn locks(&self) -> &SagaLocks {
        &self.locks
    }

    fn now_ms(&self) -> u64 {
        self.tree.view(|view| view.now_ms())
    }

    fn check_heir(&self, _site: &ClusterId) -> Result<(), Error> {
        Err(Error::new(ErrorKind::Conflict, "no site is retired"))
    }

    fn own_notice(&self) -> u32 {
        0
    }

    async fn transact(&self, _parts: Vec<SagaPart>) -> Result<Version, Error> {
        Err(Error::new(ErrorKind::Invalid, "a saga within one tree needs no coordinator"))
    }
}

async fn open(site: &mut Site) -> (Tree, impl Fn(&str, Duration) -> Saga + use<>) {
    let tree = site.open(Arc::new(MemDisk::new())).await.expect("opens");
    let host = Arc::new(OneTree { tree: tree.clone(), locks: SagaLocks::default() });
    (tree, move |name: &str, timeout| Saga::begin(host.clone(), name, timeout).expect("a valid saga"))
}

fn step(build: impl FnOnce(&mut Batch) -> &mut Batch) -> [(&'static str, Batch); 1] {
    let mut batch = Batch::new();
    build(&mut batch);
    [("t", batch)]
}

fn text(tree: &Tree, key: &str) -> Option<String> {
    tree.get(key).map(|found| String::from_utf8_lossy(&found.value).into_owned())
}

fn kind(result: Result<SagaInfo, Error>) -> Result<SagaState, ErrorKind> {
    result.map(|info| info.state).map_err(|error| error.kind())
}

#[tokio::test(start_paused = true)]
async fn prepared_writes_are_invisible_and_appear_together() {
    let mut site = Site::new("a", 1);
    let (tree, begin) = open(&mut site).await;
    let saga = begin("order", MINUTE);
    saga.prepare("one", step(|batch| batch.put("order", "paid").increment("sold", 2)))
        .await
        .expect("prepared");
    let second = step(|batch| {
        batch.require("sold", Condition::Value("2".into())).increment("sold", 1).put_for("mail", "x", MINUTE)
    });
    saga.prepare("two", second).await.expect("prepared");

    assert_eq!((tree.size().entries, tree.digest().entries, tree.view(|view| view.key_count())), (0, 0, 0));
    assert!(tree.scan(b"", None, 10).is_empty());
    assert_eq!(tree.view(|view| view.scan_keys(0, 10, &mut |key, _| panic!("{key:?} is visible"))), 0);
    assert!(!tree.0.applied.read().has_streams() && tree.0.applied.read().stream_bytes() == 0);
    assert_eq!(tree.transfers().export_streams().expect("exports").bytes(), 0);
    tree.delete_range(vec![0], vec![0xff; 20]).await.expect("deletes everything but the saga");
    assert_eq!(tree.open_sagas(10), [saga.info().expect("open")]);

    tokio::time::sleep(MINUTE / 2).await;
    let version = saga.commit().await.expect("committed").version;
    assert_eq!((text(&tree, "order"), text(&tree, "sold")), (Some("paid".into()), Some("3".into())));
    assert_eq!((tree.size().entries, tree.view(|view| view.key_count()), tree.open_saga_count()), (3, 3, 0));
    let lifetime =
        tree.get("mail").and_then(|mail| mail.deadline_ms).expect("expires") - version.hlc.millis();
    assert!(lifetime > 59_000, "the time to live counts from the commit, but is {lifetime} ms");

    let (mut changes, mut keys) = (tree.changes(Start::Beginning), Vec::new());
    while keys.len() < 3 {
        if let Event::Change(change) = changes.next().await.expect("a change")
            && change.end_key.is_none()
        {
            assert_eq!(
                (change.version, change.part.map(|part| part.total)),
                (version, Some(3)),
                "{change:?}"
            );
            keys.push(change.key);
        }
    }
    keys.sort();
    assert_eq!(keys, ["mail", "order", "sold"]);
}

#[tokio::test(start_paused = true)]
async fn repeating_a_call_changes_nothing() {
    let mut site = Site::new("a", 2);
    let (tree, begin) = open(&mut site).await;
    tree.increment("n", 0).await.expect("the tree has the feature");
    let (saga, add) = (begin("s", MINUTE), |by| step(move |batch| batch.increment("n", by)));
    assert_eq!(kind(saga.commit().await), Err(ErrorKind::NotFound));
    saga.prepare("first", add(1)).await.expect("prepared");
    // Each call is made once by a caller who leaves while its write is queued or in flight.
    tokio::time::timeout(Duration::ZERO, saga.prepare("second", add(2))).await.ok();
    let prepared = saga.prepare("second", add(2)).await.expect("prepared");
    assert_eq!(prepared.steps, ["first", "second"]);
    assert_eq!(begin("s", MINUTE * 9).prepare("first", add(1)).await.expect("repeated"), prepared);
    assert_eq!(kind(saga.prepare("first", add(5)).await), Err(ErrorKind::Conflict));
    assert_eq!(kind(saga.commit_steps(3).await), Err(ErrorKind::Conflict));
    saga.commit().now_or_never();
    let committed = saga.commit().await.expect("committed");
    assert_eq!(saga.commit().await.expect("repeated"), committed);
    assert_eq!(saga.prepare("first", add(1)).await.expect("repeated"), committed);
    assert_eq!(kind(saga.prepare("third", add(1)).await), Err(ErrorKind::Conflict));
    assert_eq!(kind(saga.abort().await), Err(ErrorKind::Conflict));
    assert_eq!(text(&tree, "n"), Some("3".into()));

    // The name is free again once the outcome is forgotten.
    tokio::time::sleep(MINUTE + Duration::from_millis(SAGA_OUTCOME_MILLIS + 1)).await;
    assert_eq!(kind(saga.commit().await), Err(ErrorKind::NotFound));
    assert_eq!(kind(saga.prepare("late", add(1)).await), Err(ErrorKind::Conflict));
    let again = begin("s", MINUTE);
    again.prepare("first", add(10)).await.expect("prepared");
    again.commit().await.expect("committed");
    assert_eq!(text(&tree, "n"), Some("13".into()));
}

#[tokio::test(start_paused = true)]
async fn a_failed_condition_leaves_the_saga_open() {
    let mut site = Site::new("a", 3);
    let (tree, begin) = open(&mut site).await;
    let saga = begin("s", MINUTE);
    saga.prepare("order", step(|batch| batch.put("order", "paid"))).await.expect("prepared");
    let check = step(|batch| batch.require("order", Condition::Present).require("paid", Condition::Present));
    saga.prepare("check", check).await.expect("prepared");
    let error = saga.commit().await.expect_err("not paid");
    assert_eq!(error.detail(), Some(ErrorDetail::ConditionFailed));
    assert!(error.to_string().contains(r#"step "check", key "paid""#), "{error}");
    assert_eq!((text(&tree, "order"), kind(saga.info())), (None, Ok(SagaState::Open)));
    tree.put("paid", "yes").await.expect("written");
    assert_eq!(kind(saga.commit().await), Ok(SagaState::Committed));
}

#[tokio::test(start_paused = true)]
async fn a_listing_passes_ended_sagas_in_short_steps() {
    let mut site = Site::new("a", 3);
    let (tree, begin) = open(&mut site).await;
    let kept = [0, MARKERS_PER_STEP - 1, MARKERS_PER_STEP, MARKERS_PER_STEP + 5];
    let name = |number: usize| format!("s{number:04}");
    for number in 0..MARKERS_PER_STEP + 10 {
        let saga = begin(&name(number), 60 * MINUTE);
        saga.prepare("one", step(|batch| batch.put("k", "v"))).await.expect("prepared");
        if !kept.contains(&number) {
            saga.abort().await.expect("aborted");
        }
    }
    let mut first = Vec::new();
    assert!(tree.list_some_sagas(&OPEN_SAGAS, usize::MAX, &mut first).is_some());
    assert_eq!(first.len(), 2);
    for limit in 0..=5 {
        let listed: Vec<_> = tree.open_sagas(limit).into_iter().map(|saga| saga.name).collect();
        assert_eq!(listed, kept.into_iter().take(limit).map(name).collect::<Vec<_>>());
    }
}

#[tokio::test(start_paused = true)]
async fn an_abort_passes_while_memory_is_full() {
    static USED: AtomicU64 = AtomicU64::new(0);
    let mut site = Site::new("a", 4);
    site.limits.memory = Arc::new(MemoryBound::new(1 << 20, || Some(USED.load(Ordering::Relaxed))));
    let (tree, begin) = open(&mut site).await;
    let (saga, large) = (begin("s", MINUTE), || step(|batch| batch.put("k", vec![0; 10_000])));
    saga.prepare("one", large()).await.expect("prepared");
    USED.store(1 << 20, Ordering::Relaxed);
    site.limits.memory.look();
    assert!(saga.prepare("two", large()).await.expect_err("full").is_memory_full());
    assert!(saga.commit().await.expect_err("full").is_memory_full());
    assert_eq!(kind(saga.prepare("one", large()).await), Ok(SagaState::Open));
    assert_eq!(kind(saga.abort().await), Ok(SagaState::Aborted));
    assert_eq!(kind(saga.abort().await), Ok(SagaState::Aborted));
    assert_eq!(kind(saga.commit().await), Err(ErrorKind::Conflict));
    assert!(tree.size().state_bytes < 1_000, "the plan is released");
}

#[tokio::test(start_paused = true)]
async fn invalid_and_oversized_steps_are_refused_when_they_are_prepared() {
    let mut site = Site::new("a", 5);
    let (tree, begin) = open(&mut site).await;
    let saga = begin("s", MINUTE);
    for (expected, parts) in [
        (ErrorKind::Invalid, step(|batch| batch)),
        (ErrorKind::Invalid, step(|batch| batch.append("mail", "x"))),
        (ErrorKind::Invalid, step(|batch| batch.merge("list", MergeOperation::Pop(ListEnd::Back, 1)))),
        (ErrorKind::Invalid, step(|batch| batch.put("", "x"))),
        (ErrorKind::Invalid, step(|batch| batch.put("k", "x").delete("k"))),
        (ErrorKind::Refused, step(|batch| batch.delete(saga.keys().record()))),
        (ErrorKind::TooLarge, step(|batch| batch.put("k", vec![0; 70_000]))),
        (ErrorKind::NotFound, step(|batch| batch.put("k", "x")).map(|(_, batch)| ("other", batch))),
    ] {
        assert_eq!(kind(saga.prepare("one", parts.clone()).await), Err(expected), "{parts:?}");
    }
    let large = || step(|batch| batch.put("k", vec![0; 40_000]));
    assert_eq!(kind(saga.prepare("new\nline", large()).await), Err(ErrorKind::Invalid));
    assert_eq!(kind(saga.info()), Err(ErrorKind::NotFound));
    saga.prepare("0", large()).await.expect("prepared");
    assert_eq!(kind(saga.prepare("1", large()).await), Err(ErrorKind::TooLarge));
    for number in 1..=MAX_SAGA_STEPS {
        let prepared =
            saga.prepare(&number.to_string(), step(|batch| batch.put("k", number.to_string()))).await;
        let expected = if number < MAX_SAGA_STEPS { Ok(SagaState::Open) } else { Err(ErrorKind::TooLarge) };
        assert_eq!(kind(prepared), expected);
    }
    saga.commit_steps(MAX_SAGA_STEPS).await.expect("committed");
    assert_eq!(text(&tree, "k"), Some((MAX_SAGA_STEPS - 1).to_string()));

    tree.hold(Interest::new(["k"]).expect("valid")).await.expect("narrowed");
    assert_eq!(kind(begin("other", MINUTE).prepare("one", large()).await), Err(ErrorKind::Invalid));
}

#[tokio::test(start_paused = true)]
async fn elements_count_towards_the_limits_of_a_saga() {
    let mut site = Site::new("a", 8);
    site.limits = Limits::default();
    site.limits.pending_bytes = 2 << 20;
    let (_tree, begin) = open(&mut site).await;
    let add = |key: &str, count: usize, length: usize| {
        let members = (0..count).map(|number| format!("{number:0length$}").into()).collect();
        step(|batch| batch.merge(key.to_owned(), MergeOperation::Add(members)))
    };
    let (saga, long_key) = (begin("s", MINUTE), "k".repeat(4_000));
    // A hidden key has 12 bytes in addition to the key and the name.
    saga.prepare("longest name", add("a", 1, 4_083)).await.expect("prepared");
    saga.prepare("long key", add(&long_key, 400, 3)).await.expect("prepared");
    for (reason, parts) in [
        ("4096 bytes", add("b", 1, 4_084)),
        ("10000 operations", add("b", 9_600, 4)),
        ("2097152 bytes", add(&long_key, 200, 4)),
    ] {
        let error = saga.prepare("refused", parts).await.expect_err(reason);
        assert!(error.kind() == ErrorKind::TooLarge && error.to_string().contains(reason), "{error}");
    }
    assert_eq!(saga.commit().await.expect("committed").steps, ["longest name", "long key"]);
}

#[tokio::test(start_paused = true)]
async fn the_number_of_open_sagas_is_limited() {
    let mut site = Site::new("a", 6);
    let (tree, begin) = open(&mut site).await;
    let (origin, deadline_ms) = (tree.identity().origin(), Some(tree.view(|view| view.now_ms()) + 60_000));
    // Markers alone stand for the other sagas, which would take long to prepare.
    let markers: Vec<_> = (1..MAX_OPEN_SAGAS)
        .map(|number| SagaKeys::new(&number.to_string(), origin).marker())
        .map(|key| Mutation { deadline_ms, ..Mutation::set(key, "") })
        .collect();
    for markers in markers.chunks(1_000) {
        tree.append(markers).await.expect("written");
    }
    let put = || step(|batch| batch.put("k", "v"));
    begin("last", MINUTE * 5).prepare("one", put()).await.expect("prepared");
    assert_eq!(kind(begin("refused", MINUTE).prepare("one", put()).await), Err(ErrorKind::Busy));
    begin("last", MINUTE).prepare("two", put()).await.expect("an open saga takes more steps");
    tokio::time::sleep(MINUTE).await;
    assert_eq!(tree.open_saga_count(), 1);
    begin("refused", MINUTE).prepare("one", put()).await.expect("expired sagas do not count");
}

#[tokio::test(start_paused = true)]
async fn stored_values_keep_their_format_and_damage_is_detected() {
    let mut site = Site::new("a", 7);
    let (tree, begin) = open(&mut site).await;
    let [(_, small)] = step(|batch| batch.require("c", Condition::Absent).put("k", "v").delete("d"));
    let golden = b"\x01\x0a\x05\x0a\x01c\x10\x01\x12\x06\x0a\x01k\x12\x01v\x12\x03\x0a\x01d";
    assert_eq!(plan::encode(small).expect("encodes"), &golden[..]);

    let version = tree.put("k", "v").await.expect("written");
    let parts = step(|batch| {
        batch.increment("n", -1).put("empty", "").merge("n", MergeOperation::Persist).increment("m", 1);
        batch
            .delete("d")
            .put_for("t", "v", MINUTE)
            .operation_until(Operation::Set("u".into(), "v".into()), Some(5));
        batch.merge("set", MergeOperation::Add(vec!["a".into()])).require("k", Condition::Version(version));
        batch.require("k", Condition::Unchanged(tree.view(|view| view.position())));
        batch.require("k", Condition::Present).require("k", Condition::Value("v".into()))
    });
    let encoded = plan::encode(parts[0].1.clone()).expect("encodes");
    assert_eq!(plan::decode(&encoded).as_ref(), Some(&parts[0].1));

    let saga = begin("s", MINUTE);
    saga.prepare("one", parts).await.expect("prepared");
    let (key, stored) = (saga.keys().record(), saga.existing().expect("stored").copies[0].stored.clone());
    assert!(SagaRecord::parse(&key, &stored).is_some());
    assert!(SagaRecord::parse(&begin("other", MINUTE).keys().record(), &stored).is_none());
    for value in [&stored, &encoded] {
        for (at, byte) in (0..value.len()).flat_map(|at| [0, 2, 0x7f, 0xff].map(|byte| (at, byte))) {
            let mut damaged = value.to_vec();
            damaged[at] = byte;
            let damaged = bytes::Bytes::from(damaged);
            let info = SagaRecord::parse(&key, &damaged).map(|record| record.info(0));
            let batch = plan::decode(&damaged);
            assert!(at > 0 || info.is_none() && batch.is_none(), "an unknown format is refused");
        }
    }

    let other = plan::encode(step(|batch| batch.put("k", "other"))[0].1.clone()).expect("encodes");
    let plan_key = saga.keys().plan(0);
    for damage in [Mutation::set(plan_key.clone(), other), Mutation::delete(plan_key)] {
        tree.append(&[damage]).await.expect("written");
        assert_eq!(kind(saga.commit().await), Err(ErrorKind::Conflict));
    }
    assert_eq!((kind(saga.abort().await), text(&tree, "k")), (Ok(SagaState::Aborted), Some("v".into())));
}

#[tokio::test(start_paused = true)]
async fn a_restart_does_not_bring_back_the_replayed_marker_of_a_saga_that_has_ended() {
    let (mut origin_site, mut site, disk) = (Site::new("a", 1), Site::new("b", 2), MemDisk::new());
    let (origin, begin) = open(&mut origin_site).await;
    let tree = site.open(Arc::new(disk.clone())).await.expect("opens");
    tree.declare_members(Members::default());
    tree.enroll(&origin.identity().cluster, origin.identity().incarnation).await.expect("enrolled");
    let saga = begin("order", MINUTE);
    saga.prepare("one", step(|batch| batch.put("order", "paid"))).await.expect("prepared");
    saga.commit().await.expect("committed");

    let (closed, marker) = (origin.local_closed().await, saga.keys().marker());
    let groups = ready_groups(&origin).await;
    let letter = letter_of(&groups, &marker);
    tree.park(vec![letter.clone()]).await.expect("parked");
    tree.apply(groups).await.expect("applied");
    tree.replay_letter(letter.dot()).await.expect("it loses against the tombstone");
    tree.advance(origin.identity().origin(), closed);
    tree.0.clock.observe(closed);
    tree.reap(&ReapTerms::default()).await.expect("reaped");
    assert!(tree.0.applied.read().find(&marker).is_none(), "the tombstone is still there");
    tree.put("other", "v").await.expect("written");
    tree.snapshot().await.expect("written");

    tree.kill().await;
    let tree = site.open(Arc::new(disk.crash(3))).await.expect("opens again");
    assert_eq!(tree.open_saga_count(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_second_outcome_is_noticed_in_a_seed_a_dead_letter_and_a_replayed_log() {
    for path in ["seed", "letter", "log"] {
        let (mut origin_site, mut site, disk) = (Site::new("a", 1), Site::new("b", 2), MemDisk::new());
        let (origin, _) = open(&mut origin_site).await;
        let mut tree = site.open(Arc::new(disk.clone())).await.expect("opens");
        tree.enroll(&origin.identity().cluster, origin.identity().incarnation).await.expect("enrolled");
        let key = SagaKeys::new("order", origin.identity().origin()).record();
        let deadline_ms = origin.view(|view| view.now_ms()) + 60_000;
        for (writer, state) in [(&origin, SagaState::Committed), (&tree, SagaState::Aborted)] {
            let record = SagaRecord {
                name: "order".into(),
                site: "a".into(),
                trees: vec!["t".into()],
                origin: writer.identity().origin().get(),
                deadline_ms,
                ..SagaRecord::default()
            };
            let outcome = record.with_state(state).mutation(key.clone());
            writer.append(&[outcome]).await.expect("written");
        }
        let groups = ready_groups(&origin).await;
        match path {
            "seed" => _ = seed(&tree, &origin).await.expect("seeded"),
            "letter" => {
                let letter = letter_of(&groups, &key);
                tree.park(vec![letter.clone()]).await.expect("parked");
                tree.apply(groups).await.expect("applied");
                tree.loss_notes().accept_all(tree.size().log.next).await.expect("accepted");
                tree.replay_letter(letter.dot()).await.expect("replayed");
            }
            _ => {
                // This run has no metadata store, so its note is lost.
                tree.apply(groups).await.expect("applied");
                tree.kill().await;
                tree = site.open(Arc::new(disk.crash(3))).await.expect("opens again");
                tree.partners().load_partners(Arc::new(MemMeta::new())).await.expect("loaded");
            }
        }
        assert!(tree.loss_notes().all().contains_key(&loss_causes::SAGA_ENDED_TWICE.id), "{path}");
    }
}
