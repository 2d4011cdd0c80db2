//! The dead letters of a tree: parking records that cannot be applied, and replaying them later.
//!
//! A dead letter is durable before its block is appended, so a replay of the log after a crash leaves out the same
//! records. Its outcome is durable before it is visible, too: a replayed record stays in the dead letter until
//! snapshots hold it, and an opening of the tree before that applies it again.

use std::collections::BTreeMap;

use crate::contract::{Parking, Progress};
use crate::dead_letters::{Fate, Letter, Stretch, TreeLetters};
use crate::error::{Error, ErrorKind};
use crate::id::{Dot, Lsn, PartitionId, Version};
use crate::record::{Kind, RecordView};
use crate::tree::handle::Tree;
use crate::tree::store::{GroupOutcome, State};

impl State {
    /// The progress that other clusters may rely on: it ends before the first dead letter.
    pub(crate) fn claimed(&self) -> Progress {
        let progress = self.progress().clone();
        Progress { frontier: self.parked().claimed(&progress.frontier), ..progress }
    }

    /// Why a dead letter may not be replayed though each of its records is valid: it might bring back a key whose
    /// tombstone was removed since.
    fn too_late(&self, letter: &Letter) -> Option<String> {
        let reaped = self.progress().reaped;
        // If the key is in the state, its version decides.
        let mut stale = letter.parsed().filter(|record| {
            record.kind == Kind::Set && record.hlc <= reaped && self.find(record.key).is_none()
        });
        stale.next().map(|_| {
            format!(
                "it is stale: tombstones up to {reaped} are gone here, so it might bring back a deleted key; it \
                 stays parked. To have its value, write it anew; then drop the dead letter"
            )
        })
    }

    /// Applies the records of a dead letter, which were left out when their block was applied. Returns how many there
    /// were.
    pub(crate) fn apply_letter(&mut self, letter: &Letter) -> u64 {
        let mut records = 0;
        // Each was looked at before it was decided that it can be applied.
        for record in letter.parsed() {
            let version = Version { hlc: record.hlc, origin: letter.origin };
            self.apply_record(&record, version, Lsn::ZERO, |_| true, &mut GroupOutcome::default());
            records += 1;
        }
        records
    }
}

impl Tree {
    /// The dead letters that wait for an operator's decision, by origin, partition and offset.
    pub fn dead_letters(&self) -> Vec<Letter> {
        self.0.letters.as_ref().map(|letters| letters.waiting()).unwrap_or_default()
    }

    /// The lowest position that the log must keep for dead letters, so that a relay can still send their records.
    #[doc(hidden)]
    pub fn parked_from(&self) -> Option<Lsn> {
        self.0.applied.read().parked().lowest_lsn()
    }

    /// Applies a dead letter after all. It passes the same checks as every record, so its fault must be gone, for
    /// example after an upgrade or with a higher limit. The outcome is durable before the records are visible, and they
    /// are merged by their own versions. Returns how many records it held. Readers of the log that have passed its
    /// position start anew. If the future is dropped, the records may show only after the tree was opened again.
    ///
    /// # Errors
    /// `NotFound` when nothing is parked under that identity; `Conflict` when it still cannot be applied, with the reason;
    /// when it cannot be stored.
    pub async fn replay_letter(&self, dot: Dot) -> Result<u64, Error> {
        let letters = self.letters()?;
        let _one = letters.turn.lock().await;
        let letter = self.waiting_letter(letters, dot)?;
        check_letter(&letter, self.0.limits.max_record_bytes, self.0.identity.partitions).map_err(
            |reason| {
                let said = format!("it still cannot be applied: {reason}; it stays parked");
                Error::new(ErrorKind::Conflict, said)
            },
        )?;
        // No snapshot is being written now: one that begins later covers more, and holds the record.
        let _still = self.0.snapshots.writing.lock().await;
        if let Some(why) = self.0.applied.read().too_late(&letter) {
            return Err(Error::new(ErrorKind::Conflict, why));
        }
        let end = self.0.applied.shown().next_lsn;
        letters.settle(dot, Fate::Replayed(end)).await?;
        let records = {
            let mut state = self.0.applied.decide();
            state.set_parked(letters.parked());
            // Under the lock that publishes the new progress: both change at once.
            self.0.seeds.next_epoch();
            state.apply_letter(&letter)
        };
        self.0.applied.moved.modify(|(_, count)| *count += 1);
        tracing::info!(tree = %self.0.identity.tree, origin = %letter.origin, partition = %dot.partition, offset = %dot.offset, "a dead letter was replayed");
        Ok(records)
    }

    pub(super) async fn park_letters(&self, letters: Vec<Letter>) -> Result<(), Error> {
        let own = self.letters()?;
        let _one = own.turn.lock().await;
        let (lsn, now) = (self.0.applied.shown().next_lsn, self.0.clock.wall_millis());
        let letters: Vec<Letter> =
            letters.into_iter().map(|letter| Letter { lsn, first_seen_ms: now, ..letter }).collect();
        for letter in &letters {
            let Dot { partition, offset, .. } = letter.dot();
            tracing::warn!(
                tree = %self.0.identity.tree,
                origin = self.origin_name(letter.origin),
                %partition,
                %offset,
                hlc = %letter.hlc,
                bytes = letter.bytes.len(),
                reason = letter.reason,
                "a record cannot be applied and is parked as a dead letter"
            );
        }
        own.park(letters).await?;
        self.0.applied.write().set_parked(own.parked());
        Ok(())
    }

    pub(super) fn cannot_park(&self, letters: &[Letter]) -> Option<Error> {
        match self.0.letters.as_deref().filter(|own| own.bytes().1 > 0) {
            None if letters.is_empty() => None,
            None => Some(Error::new(ErrorKind::Refused, "this tree keeps no dead letters")),
            Some(own) => own.refuse(letters),
        }
    }

    pub(super) fn parking(&self) -> Option<Parking> {
        let letters = self.0.letters.as_ref()?;
        let (bytes, most_bytes) = letters.bytes();
        let counts: BTreeMap<_, _> = self.0.applied.read().parked().counts().collect();
        (most_bytes > 0).then_some(Parking { bytes, most_bytes, counts })
    }

    /// Removes settled dead letters once snapshots hold their outcome.
    pub(crate) async fn forget_letters(&self) {
        let Some(letters) = &self.0.letters else { return };
        let _one = letters.turn.lock().await;
        if let Err(error) = letters.forget(self.checkpoint()).await {
            tracing::warn!(tree = %self.0.identity.tree, %error, "settled dead letters are not forgotten, the next snapshot tries again");
            return;
        }
        let parked = letters.parked();
        self.0.applied.write().set_parked(parked);
    }

    pub(super) fn letters(&self) -> Result<&TreeLetters, Error> {
        let nowhere = || Error::new(ErrorKind::Refused, "this tree keeps no dead letters");
        self.0.letters.as_deref().ok_or_else(nowhere)
    }

    pub(super) fn waiting_letter(&self, letters: &TreeLetters, dot: Dot) -> Result<Letter, Error> {
        letters.waiting().into_iter().find(|letter| letter.dot() == dot).ok_or_else(|| {
            let (tree, origin) = (&self.0.identity.tree, self.origin_name(dot.origin));
            let said = format!(
                "nothing of {tree} is parked as {origin}/{}/{}; see `tidewire dead-letters list`",
                dot.partition, dot.offset
            );
            Error::new(ErrorKind::NotFound, said)
        })
    }
}

/// Checks that all records of a dead letter can be applied now; the error is the reason.
pub(super) fn check_letter(letter: &Letter, max_record_bytes: usize, partitions: u16) -> Result<(), String> {
    let (mut rest, mut counts) = (&letter.bytes[..], BTreeMap::<PartitionId, u64>::new());
    while !rest.is_empty() {
        let (record, length) = RecordView::parse(rest).map_err(|error| error.to_string())?;
        record.check().map_err(|error| error.to_string())?;
        if record.partition != PartitionId::of(record.key, partitions) {
            return Err("it is not in the partition of its key".to_owned());
        }
        if record.payload_bytes() > max_record_bytes {
            return Err(over_the_limit(record.payload_bytes(), max_record_bytes));
        }
        *counts.entry(record.partition).or_default() += 1;
        rest = &rest[length..];
    }
    let expected: BTreeMap<PartitionId, u64> = letter
        .stretches
        .iter()
        .map(|Stretch { partition, count, .. }| (*partition, u64::from(*count)))
        .collect();
    if counts == expected { Ok(()) } else { Err("its records are not those that it stands for".to_owned()) }
}

/// The reason for a record that is too large here.
fn over_the_limit(bytes: usize, limit: usize) -> String {
    format!("a record of {bytes} bytes, at most {limit} are taken: raise max_record_bytes here")
}
