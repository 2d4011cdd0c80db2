//! Tests that a wrapping provider forwards every call. A missing override would compile and silently use the default.

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::Mutex;

use crate::causal::{OriginMarks, VersionVector};
use crate::error::StorageError;
use crate::id::{ClusterId, GroupSequence, Hlc, Incarnation, Lsn, Offset, OriginTag, PartitionId};
use crate::record::{BlockBuilder, Frame, FramedBlock, Group, Mutation};
use crate::tasks::{Tasks, Threads};
use crate::wal::{
    Bounds, Completion, CopiedFile, FaultyStorage, Filter, GroupReader, PartitionExtent, PartitionKey,
    Selection, WalFaults, WalStorage,
};

const CONTRACT: &str = include_str!("../provider/storage.rs");

/// Notes the name of every call.
#[derive(Default)]
struct Called(Mutex<BTreeSet<&'static str>>);

impl Called {
    fn note(&self, name: &'static str) {
        self.0.lock().insert(name);
    }
}

#[async_trait]
impl WalStorage for Called {
    fn in_flight(&self) -> usize {
        self.note("in_flight");
        1
    }

    fn last_progress(&self) -> Option<tokio::time::Instant> {
        self.note("last_progress");
        None
    }

    fn append(&self, _: Arc<Group>, _: Completion) {
        self.note("append");
    }

    async fn read(&self, _: Lsn, _: usize) -> Result<Vec<Arc<Group>>, StorageError> {
        self.note("read");
        Ok(Vec::new())
    }

    async fn read_filtered(&self, _: (Lsn, Lsn), _: &Filter, _: usize) -> Result<Selection, StorageError> {
        self.note("read_filtered");
        Ok(Selection::empty(Lsn::ZERO))
    }

    fn reader(&self, _: usize) -> Option<Box<dyn GroupReader>> {
        self.note("reader");
        None
    }

    async fn read_partition(
        &self,
        _: PartitionKey,
        _: Offset,
        _: Lsn,
        _: usize,
    ) -> Result<Selection, StorageError> {
        self.note("read_partition");
        Ok(Selection::empty(Lsn::ZERO))
    }

    fn bounds(&self) -> Bounds {
        self.note("bounds");
        Bounds::default()
    }

    fn bounds_after_trim(&self, _: Lsn) -> Bounds {
        self.note("bounds_after_trim");
        Bounds::default()
    }

    fn first_at_or_above(&self, _: Hlc) -> Lsn {
        self.note("first_at_or_above");
        Lsn::ZERO
    }

    fn hlc_near(&self, _: Lsn) -> Option<Hlc> {
        self.note("hlc_near");
        None
    }

    fn partition(&self, _: PartitionKey) -> PartitionExtent {
        self.note("partition");
        PartitionExtent::default()
    }

    fn files(&self) -> io::Result<Option<Vec<CopiedFile>>> {
        self.note("files");
        Ok(None)
    }

    fn lost_file(&self) -> Option<PathBuf> {
        self.note("lost_file");
        None
    }

    fn bytes_after(&self, _: Lsn) -> u64 {
        self.note("bytes_after");
        0
    }

    fn first_uncovered(&self, _: OriginTag, _: Option<&OriginMarks>) -> Lsn {
        self.note("first_uncovered");
        Lsn::ZERO
    }

    fn trimmed_end(&self, _: OriginTag, _: PartitionId) -> Offset {
        self.note("trimmed_end");
        Offset::ZERO
    }

    async fn trim(&self, _: Lsn) -> Result<(), StorageError> {
        self.note("trim");
        Ok(())
    }

    fn reconcile(&self, _: Completion) {
        self.note("reconcile");
    }

    async fn enroll(&self, _: &ClusterId, _: Incarnation) -> Result<(), StorageError> {
        self.note("enroll");
        Ok(())
    }
}

fn group() -> Arc<Group> {
    let mut builder = BlockBuilder::new(OriginTag::new(1), 1, 0, 64);
    builder.push(&Mutation::set("k", "v"), PartitionId::new(0), Offset::ZERO, Hlc::new(1), false);
    let block = builder.seal(&VersionVector::default(), Incarnation::new(1));
    let frame = Frame {
        sequence: GroupSequence::ZERO,
        index: 0,
        frames: 1,
        length: u32::try_from(block.bytes().len()).expect("small"),
        first_lsn: Lsn::ZERO,
        closed: Hlc::new(1),
        skip: 0,
    };
    Arc::new(Group::new(vec![FramedBlock { frame, block }]))
}

#[tokio::test]
async fn a_provider_with_faults_passes_on_every_call_of_the_contract() {
    let called = Arc::new(Called::default());
    let (faults, tasks) = (WalFaults::from_seed(1), Tasks::new(Threads::Inline));
    let log: Arc<dyn WalStorage> = Arc::new(FaultyStorage::new(called.clone(), faults, tasks));
    let (lsn, key) = (Lsn::ZERO, (OriginTag::new(1), PartitionId::new(0)));
    let completion = || Completion::new(drop);
    log.in_flight();
    log.last_progress();
    log.append(group(), completion());
    log.read(lsn, 1).await.expect("answered");
    log.read_filtered((lsn, lsn), &Filter::all(), 1).await.expect("answered");
    assert!(log.reader(1).is_none());
    log.read_partition(key, Offset::ZERO, lsn, 1).await.expect("answered");
    log.bounds();
    log.bounds_after_trim(lsn);
    log.first_at_or_above(Hlc::ZERO);
    log.hlc_near(lsn);
    log.partition(key);
    assert!(log.files().expect("answered").is_none());
    log.lost_file();
    log.bytes_after(lsn);
    log.first_uncovered(key.0, None);
    log.trimmed_end(key.0, key.1);
    log.trim(lsn).await.expect("answered");
    log.reconcile(completion());
    log.enroll(&ClusterId::new("b").expect("a name"), Incarnation::new(1)).await.expect("answered");
    let (_, contract) = CONTRACT.split_once("pub trait WalStorage").expect("the trait is in that file");
    let names = contract.lines().filter_map(|line| {
        let rest = line.strip_prefix("    async fn ").or_else(|| line.strip_prefix("    fn "))?;
        rest.split(['(', '<']).next()
    });
    // Appends through `redo_storage` would bypass the faults, so the wrapper must not offer them.
    let names = names.filter(|name| *name != "redo_storage");
    assert_eq!(names.collect::<BTreeSet<_>>(), *called.0.lock(), "a call without a place in this test");
}
