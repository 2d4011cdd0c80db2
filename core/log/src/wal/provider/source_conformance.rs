//! The conformance suite for implementations of [`LogSource`].
//!
//! ```ignore
//! log_source_conformance(async || LogSourceSubject { source: Arc::new(my_new_source().await), shared: true }).await;
//! ```

use std::sync::Arc;

use parking_lot::Mutex;

use super::conformance::{LogTrial, WalSubject, conformance};
use super::identity::LogIdentity;
use super::memory::MemStorage;
use crate::causal::VersionVector;
use crate::id::{ClusterId, GroupSequence, Hlc, Incarnation, Lsn, Offset, PartitionId, TreeName};
use crate::record::{BlockBuilder, Group, MergeMode, Mutation};
use crate::wal::{LogSource, LogStart};

const PARTITIONS: u16 = 4;

/// A source to test, which has no logs yet.
pub struct LogSourceSubject {
    /// The source.
    pub source: Arc<dyn LogSource>,
    /// Whether other processes can reach its logs. If so, opening a log must revoke write access from the previous
    /// opener.
    pub shared: bool,
}

/// Checks that a [`LogSource`] fulfills its contract, and runs [`conformance`] on its logs. Each call of `make` must
/// return a new source with no logs.
///
/// # Panics
/// Panics if a check fails. The message names the violated rule.
pub async fn log_source_conformance(make: impl AsyncFn() -> LogSourceSubject) {
    // Keep every source alive until the end, because some close their logs when dropped.
    let sources = Mutex::new(Vec::new());
    conformance(async || {
        let made = make().await;
        let storage = open(&made.source, Lsn::ZERO).await.0.storage;
        sources.lock().push(made.source);
        let LogIdentity { cluster, incarnation, partitions, .. } = identity();
        WalSubject { storage, cluster, incarnation, partitions }
    })
    .await;
    SourceTrial::new(make().await).await.a_log_is_found_once_it_was_opened().await;
    SourceTrial::new(make().await).await.what_was_answered_is_there_after_a_restart().await;
    SourceTrial::new(make().await).await.a_replay_begins_with_the_group_that_reaches_beyond().await;
    SourceTrial::new(make().await).await.a_group_given_up_on_is_not_there_after_a_restart().await;
    SourceTrial::new(make().await).await.a_group_without_an_answer_is_there_for_good_or_not_at_all().await;
    SourceTrial::new(make().await).await.a_trim_holds_after_a_restart().await;
    SourceTrial::new(make().await).await.positions_go_on_when_all_was_trimmed().await;
    SourceTrial::new(make().await).await.an_enrolled_origin_is_known_after_a_restart().await;
    SourceTrial::new(make().await).await.the_bounds_after_a_trim_are_known_before_it().await;
    SourceTrial::new(make().await).await.nothing_young_lies_below_the_first_young_position().await;
    SourceTrial::new(make().await).await.a_partition_is_counted_and_read_by_offset().await;
    SourceTrial::new(make().await).await.a_removed_log_is_gone().await;
    SourceTrial::new(make().await).await.the_second_who_opens_a_log_is_the_only_one_who_writes_it().await;
}

fn identity() -> LogIdentity {
    LogIdentity {
        incarnation: Incarnation::new(77),
        cluster: ClusterId::new("here").expect("a name"),
        tree: TreeName::new("orders").expect("a name"),
        partitions: PARTITIONS,
        merge: MergeMode::LastWriterWins,
        origins: Default::default(),
    }
}

/// Opens the log, and returns it with the replayed groups.
async fn open(source: &Arc<dyn LogSource>, from: Lsn) -> (LogStart, Vec<Arc<Group>>) {
    let shown: Arc<Mutex<Vec<Arc<Group>>>> = Arc::default();
    let show = shown.clone();
    // Another incarnation than the first time: only a log without groups may take it.
    let new = match source.find(&identity().tree).await.expect("`find` must succeed on a healthy source") {
        Some(_) => LogIdentity { incarnation: Incarnation::new(78), ..identity() },
        None => identity(),
    };
    let opened = source.open(new, from, Box::new(move |group| show.lock().push(group.clone()))).await;
    let opened = opened.expect("`open` must succeed on a healthy log");
    let shown = std::mem::take(&mut *shown.lock());
    (opened, shown)
}

struct SourceTrial {
    source: Arc<dyn LogSource>,
    shared: bool,
    log: LogTrial,
}

impl SourceTrial {
    async fn new(LogSourceSubject { source, shared }: LogSourceSubject) -> Self {
        let found = source.find(&identity().tree).await.expect("`find` must succeed on a healthy source");
        assert_eq!(found, None, "a new source must have no logs");
        let (opened, shown) = open(&source, Lsn::ZERO).await;
        assert!(shown.is_empty(), "a new log must be empty");
        assert_eq!(opened.identity, identity(), "a new log must have the requested identity");
        assert_eq!((opened.next_lsn, opened.next_group), (Lsn::ZERO, GroupSequence::ZERO));
        let LogIdentity { cluster, incarnation, partitions, .. } = opened.identity;
        let log = LogTrial::new(WalSubject { storage: opened.storage, cluster, incarnation, partitions });
        Self { source, shared, log }
    }

    /// Reopens the log as after a restart, and returns the replayed groups.
    async fn reopen(&mut self, from: Lsn) -> Vec<Arc<Group>> {
        let (first, next_group) = (self.log.log.storage.bounds().first, self.log.next_group);
        if !self.shared {
            // The process that had it is gone.
            let LogIdentity { cluster, incarnation, .. } = identity();
            self.log.log.storage = Arc::new(MemStorage::new(&cluster, incarnation, 1));
        }
        let (opened, shown) = open(&self.source, from).await;
        assert_eq!(
            opened.identity.incarnation,
            identity().incarnation,
            "a log with groups must keep its incarnation"
        );
        let (storage, bounds) = (opened.storage, opened.next_lsn);
        assert_eq!(
            storage.bounds().next,
            bounds,
            "`bounds().next` must equal the `next_lsn` that `open` returned"
        );
        assert_eq!(storage.bounds().first, first, "the start of the log must not change on a restart");
        assert!(
            opened.next_group <= next_group && opened.next_group.get() >= self.log.kept.len() as u64,
            "the number of the next group is {} after a restart, and was {next_group}",
            opened.next_group
        );
        self.log.log.storage = storage;
        self.log.next_group = opened.next_group;
        shown
    }

    async fn fill(&mut self, groups: u64, records: u64) {
        for _ in 0..groups {
            self.log.append(records).await;
        }
    }

    async fn a_log_is_found_once_it_was_opened(mut self) {
        let tree = identity().tree;
        let find = async |this: &Self| {
            this.source.find(&tree).await.expect("`find` must succeed on a healthy source")
        };
        assert_eq!(find(&self).await.expect("a created log must be found").identity, identity());
        self.fill(3, 2).await;
        let found = find(&self).await.expect("a created log must be found");
        assert!(found.has_groups, "`has_groups` must be true for a log with groups");
        assert!(!self.source.location(&tree).is_empty(), "`location` must not be empty");
        let other = TreeName::new("invoices").expect("a name");
        if self.shared {
            assert_eq!(
                self.source.find(&other).await.expect("`find` must succeed on a healthy source"),
                None,
                "a log must belong to only one tree"
            );
        }
    }

    async fn what_was_answered_is_there_after_a_restart(mut self) {
        for records in [1, 5, 2, 40] {
            self.log.append(records).await;
            let shown = self.reopen(Lsn::ZERO).await;
            assert!(shown == self.log.kept, "`open` must replay every group, in order and unchanged");
            self.log.holds_what_was_kept().await;
        }
        self.fill(3, 2).await;
        self.log.holds_what_was_kept().await;
    }

    async fn a_replay_begins_with_the_group_that_reaches_beyond(mut self) {
        self.fill(8, 3).await;
        for from in [0, 3, 4, 11, 23, 24] {
            let shown = self.reopen(Lsn::new(from)).await;
            let beyond = self.log.kept.iter().filter(|group| group.next_lsn() > Lsn::new(from));
            assert!(
                shown.iter().eq(beyond),
                "opening from {from} must replay exactly the groups that end after it"
            );
        }
        self.log.holds_what_was_kept().await;
    }

    async fn a_group_given_up_on_is_not_there_after_a_restart(mut self) {
        self.fill(2, 2).await;
        let refused = self.log.group(3);
        assert!(
            LogTrial::answered(self.log.send(&refused, true)).await.is_err(),
            "an abandoned group must fail"
        );
        self.log.reconcile(false).await.expect("`reconcile` must succeed on a healthy log");
        let shown = self.reopen(Lsn::ZERO).await;
        assert!(shown == self.log.kept, "an abandoned group must not appear after a restart");
        self.fill(1, 2).await;
        self.log.holds_what_was_kept().await;
    }

    async fn a_group_without_an_answer_is_there_for_good_or_not_at_all(mut self) {
        self.fill(2, 2).await;
        let sent: Vec<_> = (0..self.log.log.storage.in_flight()).map(|_| self.log.group(2)).collect();
        let unheard: Vec<_> = sent.iter().map(|group| self.log.send(group, false)).collect();
        drop(unheard);
        let shown = self.reopen(Lsn::ZERO).await;
        let expected: Vec<_> = self.log.kept.iter().chain(&sent).take(shown.len()).cloned().collect();
        assert!(
            shown.len() >= self.log.kept.len() && shown == expected,
            "the readable groups must be a prefix of the appended groups"
        );
        self.log.kept = shown;
        self.log.holds_what_was_kept().await;
        assert!(
            self.reopen(Lsn::ZERO).await == self.log.kept,
            "a second restart must replay the same groups"
        );
        self.fill(1, 2).await;
        self.log.holds_what_was_kept().await;
    }

    async fn a_trim_holds_after_a_restart(mut self) {
        self.fill(60, 2).await;
        self.log.log.storage.trim(Lsn::new(90)).await.expect("`trim` must succeed on a healthy log");
        let (own, first) = (self.log.log.cluster.tag(), self.log.log.storage.bounds().first);
        let ends = |this: &Self| {
            let partitions = (0..PARTITIONS).map(PartitionId::new);
            partitions.map(|partition| this.log.log.storage.trimmed_end(own, partition)).collect::<Vec<_>>()
        };
        let before = ends(&self);
        let shown = self.reopen(first).await;
        assert_eq!(ends(&self), before, "`trimmed_end` must survive a restart");
        assert_eq!(shown.first().map(|first| first.first_lsn()), Some(first));
        self.fill(1, 2).await;
        self.log.holds_what_was_kept().await;
    }

    async fn positions_go_on_when_all_was_trimmed(mut self) {
        self.fill(40, 2).await;
        let end = self.log.log.storage.bounds().next;
        self.log.log.storage.trim(end).await.expect("`trim` must succeed on a healthy log");
        self.reopen(end).await;
        assert_eq!(self.log.log.storage.bounds().next, end);
        assert_eq!(self.log.next_group, GroupSequence::new(40), "group numbers must continue after a trim");
        self.fill(1, 2).await;
        self.log.holds_what_was_kept().await;
    }

    async fn an_enrolled_origin_is_known_after_a_restart(mut self) {
        let (other, incarnation) = (ClusterId::new("another-site").expect("a name"), Incarnation::new(4_711));
        self.fill(1, 1).await;
        self.log.log.storage.enroll(&other, incarnation).await.expect("`enroll` must succeed");
        self.reopen(Lsn::ZERO).await;
        let found =
            self.source.find(&identity().tree).await.expect("`find` must succeed on a healthy source");
        let origins = found.expect("a created log must be found").identity.origins;
        let expected = [(other.tag(), (other.clone(), incarnation))].into();
        assert_eq!(origins, expected, "an enrolled origin must be stored with the log");
        let changed = self.log.log.storage.enroll(&other, Incarnation::new(4_712)).await;
        assert!(changed.is_err(), "enrolling an origin with a different incarnation must fail");
        let mut builder = BlockBuilder::new(other.tag(), PARTITIONS, 0, 512);
        let mutation = Mutation::set("there", "value");
        let partition = PartitionId::of(&mutation.key, PARTITIONS);
        builder.push(&mutation, partition, Offset::new(9), Hlc::new(77), false);
        let group = self.log.framed(builder.seal(&VersionVector::default(), incarnation));
        LogTrial::answered(self.log.send(&group, false))
            .await
            .expect("a block of an enrolled origin must be accepted");
        self.log.kept.push(group);
        assert!(
            self.reopen(Lsn::ZERO).await == self.log.kept,
            "blocks of other origins must survive a restart"
        );
    }

    async fn the_bounds_after_a_trim_are_known_before_it(mut self) {
        self.fill(60, 2).await;
        for before in [0, 31, 60, 119].map(Lsn::new) {
            let storage = &self.log.log.storage;
            let said = storage.bounds_after_trim(before);
            storage.trim(before).await.expect("`trim` must succeed on a healthy log");
            let bounds = storage.bounds();
            assert_eq!(
                (said.first, said.next, said.records, said.retained_bytes),
                (bounds.first, bounds.next, bounds.records, bounds.retained_bytes),
                "before {before}: `bounds_after_trim` must predict the trim, or a tree never trims its log"
            );
        }
        assert!(
            self.log.log.storage.bounds().first > Lsn::ZERO,
            "a log of 60 groups must allow a partial trim"
        );
    }

    async fn nothing_young_lies_below_the_first_young_position(mut self) {
        self.fill(60, 2).await;
        let storage = &self.log.log.storage;
        let newest = |group: &Group| group.blocks().iter().map(|framed| framed.block.last_hlc()).max();
        for young in &self.log.kept {
            let hlc = newest(young).expect("not empty");
            let first = storage.first_at_or_above(hlc);
            assert!(first <= young.first_lsn(), "{first} hides records at or above {hlc}");
        }
        let end = storage.first_at_or_above(Hlc::new(u64::MAX));
        assert_eq!(
            end,
            storage.bounds().next,
            "`first_at_or_above` must return the end if all records are older, or age limits never apply"
        );
    }

    async fn a_partition_is_counted_and_read_by_offset(mut self) {
        self.fill(30, 3).await;
        let own = self.log.log.cluster.tag();
        let (storage, end) = (&self.log.log.storage, self.log.next_lsn);
        for partition in (0..PARTITIONS).map(PartitionId::new) {
            let (whole, next) = (storage.partition((own, partition)), self.log.offsets[partition.index()]);
            assert_eq!(
                (whole.first, whole.next, whole.records),
                (Offset::ZERO, next, next.get()),
                "{partition}"
            );
            for from in [0, next.get() / 2, next.get()] {
                let mut at = Offset::new(from);
                loop {
                    let read = storage
                        .read_partition((own, partition), at, end, 300)
                        .await
                        .expect("reading must succeed");
                    let offsets: Vec<_> = read.iter().map(|record| record.offset).collect();
                    let expected: Vec<_> = (at.get()..).take(offsets.len()).map(Offset::new).collect();
                    assert_eq!(offsets, expected, "partition {partition} from {from}");
                    let Some(last) = offsets.last() else { break };
                    at = last.next();
                }
                assert_eq!(at, next, "partition {partition} must be readable from {from} to its end");
            }
        }
    }

    async fn a_removed_log_is_gone(mut self) {
        self.fill(3, 2).await;
        let (tree, old) = (identity().tree, self.log.log.storage.clone());
        for _ in 0..2 {
            self.source.remove(&tree).await.expect("`remove` must succeed and be idempotent");
            let found = self.source.find(&tree).await.expect("`find` must succeed on a healthy source");
            assert_eq!(found, None, "a removed log must not be found");
        }
        if self.shared {
            let late = self.log.group(1);
            assert!(
                LogTrial::answered(self.log.send(&late, false)).await.is_err(),
                "appending to a removed log must fail"
            );
        }
        drop(old);
        let (opened, shown) = open(&self.source, Lsn::ZERO).await;
        assert!(shown.is_empty(), "a recreated log must be empty");
        assert_eq!((opened.next_lsn, opened.next_group), (Lsn::ZERO, GroupSequence::ZERO));
    }

    async fn the_second_who_opens_a_log_is_the_only_one_who_writes_it(mut self) {
        if !self.shared {
            return;
        }
        self.fill(2, 2).await;
        let first = self.log.log.storage.clone();
        self.reopen(Lsn::ZERO).await;
        let second = std::mem::replace(&mut self.log.log.storage, first);
        let late = self.log.group(1);
        assert!(
            LogTrial::answered(self.log.send(&late, false)).await.is_err(),
            "an append must fail after another process has opened the log"
        );
        self.log.go_back_to(&late);
        self.log.log.storage = second;
        self.fill(2, 2).await;
        self.log.holds_what_was_kept().await;
        assert!(
            self.reopen(Lsn::ZERO).await == self.log.kept,
            "the previous opener's group must not be in the log"
        );
    }
}
