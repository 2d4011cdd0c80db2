//! The dead letters of a tree: storing and checking records that cannot be applied.
//!
//! A dead letter is durable before its block is appended, so recovery after a crash skips the same records.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::contribution_pairs::unknown_versions;
use crate::contract::{Parking, Progress, TreeIdentity};
use crate::dead_letters::{Letter, Stretch, TreeLetters};
use crate::error::{Error, ErrorKind};
use crate::id::{Dot, Lsn, OriginTag, PartitionId, Version};
use crate::limits::Limits;
use crate::logging::redacted;
use crate::record::merged::{contributions, is_merged_key};
use crate::record::{Kind, RecordView};
use crate::small_map::SmallMap;
use crate::tree::handle::Tree;
use crate::tree::replication::seed::SeedBook;
use crate::tree::store::State;
use crate::tree::write::applied_state::AppliedState;

impl State {
    /// Returns the progress that other sites may rely on, which ends before the first dead letter.
    pub(crate) fn claimed(&self) -> Progress {
        let progress = self.progress().clone();
        Progress { frontier: self.parked().claimed(&progress.frontier), ..progress }
    }

    /// Returns whether a record sets a key or a contribution whose tombstone may have been removed.
    pub(super) fn may_undo_delete(&self, record: &RecordView<'_>, origin: OriginTag) -> bool {
        if record.kind != Kind::Set || record.hlc > self.progress().reaped {
            return false;
        }
        if !is_merged_key(record.key) {
            return !self.can_judge(record.key, Version { hlc: record.hlc, origin });
        }
        let stored = self.find(record.key).and_then(|entry| entry.resident()).unwrap_or_default();
        unknown_versions(stored, record.value).next().is_some()
    }

    /// Returns whether comparing versions gives the right result for a stale write to a plain key.
    ///
    /// A value proves that no later delete was reaped. An older tombstone does not, because a replay or a seed may have
    /// added it after that.
    pub(super) fn can_judge(&self, key: &[u8], write: Version) -> bool {
        self.find(key).is_some_and(|entry| entry.is_live() || entry.version >= write)
    }

    /// Returns the reason why a dead letter with valid records must not be replayed, if it might restore a key whose
    /// tombstone has been removed.
    pub(super) fn too_late(&self, letter: &Letter) -> Option<String> {
        letter.parsed().find(|record| self.may_undo_delete(record, letter.origin)).map(|_| {
            "the dead letter is stale: tombstones of its age have been removed, so it might restore a deleted key. \
             It was not replayed. To keep its value, run `tidewire peers reseed` with a peer that has it, or write \
             the key again. Then drop the dead letter."
                .to_owned()
        })
    }
}

/// The part of a tree that parks, replays and drops dead letters.
#[derive(Clone, Copy)]
pub struct Letters<'a> {
    pub(super) tree: &'a Tree,
    pub(super) identity: &'a TreeIdentity,
    pub(super) limits: &'a Limits,
    pub(super) applied: &'a Arc<AppliedState>,
    pub(super) seeds: &'a Arc<SeedBook>,
}

impl Tree {
    #[doc(hidden)]
    pub fn letters(&self) -> Letters<'_> {
        Letters {
            tree: self,
            identity: &self.0.identity,
            limits: &self.0.limits,
            applied: &self.0.applied,
            seeds: &self.0.seeds,
        }
    }

    /// Returns the dead letters that have not been replayed or dropped, sorted by origin, partition and offset.
    pub fn dead_letters(&self) -> Vec<Letter> {
        self.0.letters.as_ref().map(|letters| letters.waiting()).unwrap_or_default()
    }

    /// Returns the lowest position that the log must keep so that a relay can still forward the records of dead
    /// letters.
    #[doc(hidden)]
    pub fn parked_from(&self) -> Option<Lsn> {
        self.0.applied.read().parked().lowest_lsn()
    }
}

impl<'a> Letters<'a> {
    pub(super) async fn park_letters(self, letters: Vec<Letter>) -> Result<(), Error> {
        let own = self.store()?;
        let _one = own.turn.lock().await;
        let (lsn, now) = (self.applied.shown().next_lsn, self.tree.0.clock.wall_millis());
        let letters: Vec<Letter> =
            letters.into_iter().map(|letter| Letter { lsn, first_seen_ms: now, ..letter }).collect();
        for letter in &letters {
            let Dot { partition, offset, .. } = letter.dot();
            tracing::warn!(
                tree = %self.identity.tree,
                origin = self.tree.origin_name(letter.origin),
                %partition,
                %offset,
                hlc = %letter.hlc,
                bytes = letter.bytes.len(),
                reason = redacted(&letter.reason),
                "a record cannot be applied and is stored as a dead letter"
            );
            self.log_incomplete_batches(letter);
        }
        self.tree.end_instances_removed_by(&letters);
        own.park(letters).await?;
        self.applied.write().set_parked(own.parked());
        Ok(())
    }

    /// Names the batches across trees that lack a record on this site because of a dead letter. Their other records are
    /// applied, as those of a batch in one tree are.
    pub(super) fn log_incomplete_batches(self, letter: &Letter) {
        let batches: BTreeMap<_, _> =
            letter.parsed().filter_map(|record| Some((record.hlc, record.trees()?))).collect();
        for (hlc, trees) in batches {
            tracing::warn!(
                tree = %self.identity.tree,
                version = format!("{hlc}@{}", self.tree.origin_name(letter.origin)),
                trees = self.tree.tree_list(trees),
                "a batch across trees is incomplete on this site, because one of its records is a dead letter"
            );
        }
    }

    pub(super) fn cannot_park(self, letters: &[Letter]) -> Option<Error> {
        match self.tree.0.letters.as_deref().filter(|own| own.bytes().1 > 0) {
            None if letters.is_empty() => None,
            None => Some(Error::new(ErrorKind::Refused, "this tree does not store dead letters")),
            Some(own) => own.refuse(letters),
        }
    }

    pub(super) fn parking(self) -> Option<Parking> {
        let letters = self.tree.0.letters.as_ref()?;
        let (bytes, most_bytes) = letters.bytes();
        let counts: BTreeMap<_, _> = self.applied.read().parked().counts().collect();
        (most_bytes > 0).then_some(Parking { bytes, most_bytes, counts })
    }

    /// Removes replayed and dropped dead letters once snapshots contain their outcome.
    pub(crate) async fn forget_letters(self) {
        let Some(letters) = &self.tree.0.letters else { return };
        let _one = letters.turn.lock().await;
        if let Err(error) = letters.forget(self.tree.checkpoint()).await {
            tracing::warn!(
                tree = %self.identity.tree,
                %error,
                "cannot remove replayed or dropped dead letters; retrying after the next snapshot"
            );
            return;
        }
        let parked = letters.parked();
        self.applied.write().set_parked(parked);
    }

    pub(super) fn store(self) -> Result<&'a TreeLetters, Error> {
        let nowhere = || Error::new(ErrorKind::Refused, "this tree does not store dead letters");
        self.tree.0.letters.as_deref().ok_or_else(nowhere)
    }

    pub(super) fn waiting_letter(self, letters: &TreeLetters, dot: Dot) -> Result<Letter, Error> {
        letters.waiting().into_iter().find(|letter| letter.dot() == dot).ok_or_else(|| {
            let (tree, origin) = (&self.identity.tree, self.tree.origin_name(dot.origin));
            let said = format!(
                "tree {tree} has no dead letter {origin}/{}/{}; see `tidewire dead-letters list`",
                dot.partition, dot.offset
            );
            Error::new(ErrorKind::NotFound, said)
        })
    }
}

/// Checks that all records of a dead letter can be applied now; the error is the reason.
pub(super) fn check_letter(letter: &Letter, max_record_bytes: usize, partitions: u16) -> Result<(), String> {
    let (mut rest, mut counts) = (&letter.bytes[..], SmallMap::<PartitionId, u64>::new());
    while !rest.is_empty() {
        let (record, length) = RecordView::parse(rest).map_err(|error| error.to_string())?;
        record.check().map_err(|error| error.to_string())?;
        if record.partition != PartitionId::of(record.key, partitions) {
            return Err("the record's partition does not match its key".to_owned());
        }
        if is_merged_key(record.key)
            && contributions(record.value).live().any(|live| live.site != letter.origin)
        {
            return Err("the record writes a contribution of another site".to_owned());
        }
        if record.payload_bytes() > max_record_bytes {
            return Err(over_the_limit(record.payload_bytes(), max_record_bytes));
        }
        *counts.entry(record.partition).or_default() += 1;
        rest = &rest[length..];
    }
    let expected: SmallMap<PartitionId, u64> = letter
        .stretches
        .iter()
        .map(|Stretch { partition, count, .. }| (*partition, u64::from(*count)))
        .collect();
    if counts == expected { Ok(()) } else { Err("its records do not match its offsets".to_owned()) }
}

/// Returns the reason to report for a record that exceeds this site's size limit.
fn over_the_limit(bytes: usize, limit: usize) -> String {
    format!("a record has {bytes} bytes, but the limit is {limit}; raise max_record_bytes on this site")
}
