//! [`Tree::replay_letter`]: applies a dead letter, and tells everything that follows the tree.
//!
//! The outcome of a replay is durable before it is visible. A replayed record stays in its dead letter until snapshots
//! contain it, and is applied again if the tree is reopened before then.
//!
//! The record gets no new position in the log. A replay therefore takes the next seed number, which makes sinks and
//! change readers fetch the record as a snapshot row.
//!
//! The dead letters of a stream are settled many at once, including stale ones that a single replay refuses.

use std::sync::Arc;

use futures::future::BoxFuture;

use super::dead_letters::{Letters, check_letter};
use crate::causal::VersionVector;
use crate::contract::stream_keys::is_stream_data;
use crate::dead_letters::{Fate, Letter, TreeLetters};
use crate::error::{Error, ErrorKind};
use crate::id::{Dot, GroupSequence, Lsn, Offset, Version};
use crate::record::merged::{contributions, is_merged_key};
use crate::record::{BlockBuilder, Frame, FramedBlock, Group, Kind, RecordView};
use crate::tree::commit::rival_writes::find_rival_write;
use crate::tree::handle::Tree;
use crate::tree::sagas::find_second_outcome;
use crate::tree::store::{GroupOutcome, State, Superseded};
use crate::wal::Conditional;

impl State {
    /// Applies the records of a dead letter, which were skipped when their block was applied. Returns those that won.
    pub(crate) fn apply_letter<'a>(&mut self, letter: &'a Letter) -> Vec<RecordView<'a>> {
        // The records were validated before the replay was allowed.
        let wins = |record: &RecordView<'_>| {
            let version = Version { hlc: record.hlc, origin: letter.origin };
            self.apply_record(record, version, Lsn::ZERO, |_| true, &mut GroupOutcome::default())
        };
        letter.parsed().filter(wins).collect()
    }

    /// Applies dead letters again that the snapshot may already contain, while the tree opens.
    ///
    /// The snapshot may be newer than the replay, and may have been taken after a later delete was reaped. Such a
    /// record is skipped, because it would bring the deleted value back. All records are judged before any is applied,
    /// because the order of the replays is unknown.
    pub(crate) fn reapply_letters(&mut self, letters: &[Letter]) {
        let mut records: Vec<_> =
            letters.iter().flat_map(|letter| letter.parsed().map(|record| (record, letter.origin))).collect();
        records.retain(|(record, origin)| {
            // The records of streams are replayed whatever their age.
            is_stream_data(record.key) || !self.may_undo_delete(record, *origin)
        });
        for (record, origin) in records {
            let version = Version { hlc: record.hlc, origin };
            self.apply_record(&record, version, Lsn::ZERO, |_| true, &mut GroupOutcome::default());
        }
    }
}

impl Tree {
    /// Applies a dead letter, and returns the number of records that it contained.
    ///
    /// The records must pass the same checks as any other, so fix the cause first, for example by upgrading or raising
    /// a limit. The outcome is durable before the records become visible, and they are merged using their original
    /// versions. Sinks and change readers receive them as snapshot rows.
    ///
    /// The replay runs to completion even if the future is dropped.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no dead letter with this ID, `Conflict`, with the reason, if it still cannot be
    /// applied, and `Unavailable` if it has a value and memory is full, or while a batch across trees is stuck. Also fails
    /// if the outcome cannot be stored.
    pub async fn replay_letter(&self, dot: Dot) -> Result<u64, Error> {
        self.letters().replay_letter_boxed(dot).await
    }
}

impl<'a> Letters<'a> {
    #[inline(never)]
    fn replay_letter_boxed(self, dot: Dot) -> BoxFuture<'a, Result<u64, Error>> {
        Box::pin(async move {
            let (tree, name) =
                (self.tree.clone(), format!("replay of a dead letter of {}", self.identity.tree));
            self.tree.0.tasks.finish(name, async move { tree.letters().replay(dot).await }).await
        })
    }

    async fn replay(self, dot: Dot) -> Result<u64, Error> {
        let letters = self.store()?;
        let _one = letters.turn.lock().await;
        let letter = self.waiting_letter(letters, dot)?;
        self.check_replay(&letter)?;
        // Wait for any snapshot or seed in progress. A snapshot that starts later covers more and contains the record.
        let _still = self.tree.0.snapshots.writing.lock().await;
        if let Some(why) = self.applied.read().too_late(&letter) {
            return Err(Error::new(ErrorKind::Conflict, why));
        }
        // A tombstone or an expired value may be reaped before a closed reader returns. Only starting over tells that
        // reader about it.
        let may_be_reaped = letter.parsed().any(|record| {
            let removes = || contributions(record.value).any(|contribution| !contribution.is_live());
            record.kind != Kind::Set || record.deadline_ms.is_some() || is_merged_key(record.key) && removes()
        });
        let (records, origin) = (letter.parsed().count() as u64, letter.origin);
        self.replay_checked(letters, vec![letter], may_be_reaped).await?;
        tracing::info!(
            tree = %self.identity.tree,
            %origin,
            partition = %dot.partition,
            offset = %dot.offset,
            "a dead letter was replayed"
        );
        Ok(records)
    }

    fn check_replay(self, letter: &Letter) -> Result<(), Error> {
        check_letter(letter, self.limits.max_record_bytes, self.identity.partitions).map_err(|reason| {
            let said = format!("the dead letter still cannot be applied and is kept: {reason}");
            Error::new(ErrorKind::Conflict, said)
        })?;
        self.check_memory_for(std::slice::from_ref(letter))
    }

    /// Returns whether this site can apply the records of a dead letter. It may still be too stale for a replay.
    pub fn can_apply_letter(self, letter: &Letter) -> bool {
        check_letter(letter, self.limits.max_record_bytes, self.identity.partitions).is_ok()
    }

    /// Fails if memory is full and one of the dead letters would add a value.
    pub(super) fn check_memory_for(self, letters: &[Letter]) -> Result<(), Error> {
        if letters.iter().flat_map(Letter::parsed).any(|record| self.tree.needs_memory(&record)) {
            self.tree.check_memory(letters.iter().map(|letter| letter.bytes.len() as u64).sum())?;
        }
        Ok(())
    }

    /// Stores that `checked` were replayed, and then makes them visible together. `restarts_readers` makes the change
    /// readers that are closed now start over.
    ///
    /// The caller must hold the turn of `letters`, and the lock that keeps out snapshots and seeds.
    pub(super) async fn replay_checked(
        self,
        letters: &TreeLetters,
        checked: Vec<Letter>,
        restarts_readers: bool,
    ) -> Result<(), Error> {
        if let Some(refusal) = self.tree.0.writer.closure_refusal() {
            return Err(refusal);
        }
        let missing = self.tree.upgrades().missing_features(checked.iter().flat_map(Letter::parsed));
        for feature in missing {
            self.tree.upgrades().adopt_feature(feature).await?;
        }
        self.seeds.count_replay(restarts_readers).await?;
        // A restart compares the dead letters only with the writes from `at` on, so the notes of earlier ones are stored first.
        let at = self.applied.shown().next_lsn;
        self.find_losses_in_letters(&self.applied.read(), &checked);
        self.tree.loss_notes().store().await?;
        letters.settle_all(&checked, Fate::Replayed(at)).await?;
        let tree = self.tree.clone();
        self.before_next_round(Box::new(move || tree.letters().show_letters(&checked))).await;
        Ok(())
    }

    /// Notes the saga outcomes and the items of key streams for which `letters` have a second value, and rival homes.
    fn find_losses_in_letters(self, state: &State, letters: &[Letter]) {
        for letter in letters {
            for record in letter.parsed() {
                find_second_outcome(state, record.key, record.value, self.tree.loss_notes());
                find_rival_write(state, &record, letter.origin, self.tree.loss_notes());
                if record.kind == Kind::Set {
                    let version = Version { hlc: record.hlc, origin: letter.origin };
                    self.tree.0.streams.find_overwrite(
                        state,
                        record.key,
                        record.value,
                        version,
                        self.tree.loss_notes(),
                    );
                }
            }
        }
    }

    /// Has the committer run `change` at the start of a round of conditional writes. At that moment all earlier rounds
    /// are applied, so the change cannot come between a condition and the records that it allowed.
    pub(super) async fn before_next_round(self, change: Box<dyn FnOnce() + Send>) {
        *self.applied.before_round.lock() = Some(change);
        let starts_a_round = Conditional {
            keys: Arc::new([]),
            bytes: 0,
            held: 0,
            records: 0,
            decide: Arc::new(|_| Err(Error::condition_failed("there is nothing to write"))),
        };
        let _refused = self.tree.0.writer.append_if(&starts_a_round).await;
        // A batch across trees that is stuck refuses the round. It has checked its conditions, so it must be applied first.
        let has_not_run = self.applied.before_round.lock().is_some();
        if has_not_run {
            let stop = self.tree.0.tasks.stop_token();
            tokio::select! { biased;
                () = stop.cancelled() => {}
                () = self.tree.0.writer.opened() => {}
            }
        }
        // A log that has failed or is stopping starts no round, but the outcome is already stored.
        self.applied.run_before_round();
    }

    /// Makes replayed dead letters visible, and notifies observers, streams, consumers and readers of the log.
    pub(super) fn show_letters(self, letters: &[Letter]) {
        let (won, stream_bytes) = {
            let mut state = self.applied.decide();
            state
                .set_parked(self.tree.0.letters.as_ref().map(|letters| letters.parked()).unwrap_or_default());
            let records = || letters.iter().flat_map(Letter::parsed);
            self.find_losses_in_letters(&state, letters);
            if records().all(|record| record.kind != Kind::DeleteRange) {
                self.seeds.note_patched(records().map(|record| record.key));
            }
            // Advance the epoch under the lock that publishes the new progress, so that both change together.
            self.seeds.has_joined();
            self.seeds.next_epoch();
            let won: Vec<_> = letters.iter().map(|letter| (letter, state.apply_letter(letter))).collect();
            (won, state.stream_bytes())
        };
        for (letter, won) in won.iter().filter(|(_, won)| !won.is_empty()) {
            let identity = self.identity;
            let group = Group::new(won.iter().map(|record| self.framed(letter, record)).collect());
            self.applied.observers.show(
                (&identity.tree, identity.origin()),
                (self.applied, &self.tree.0.clock),
                &group,
                &Superseded::default(),
            );
            self.tree.0.streams.show(&group, stream_bytes);
        }
        if won.iter().any(|(_, won)| !won.is_empty()) {
            self.tree.0.consumers.wake_all();
            self.tree.0.merging.watchers.wake_all();
        }
        self.applied.moved.modify(|(_, count)| *count += 1);
    }

    /// Wraps a replayed record in a block, for the components that expect a group. The block is never stored or sent.
    fn framed(self, letter: &Letter, record: &RecordView<'_>) -> FramedBlock {
        let mut builder =
            BlockBuilder::new(letter.origin, self.identity.partitions, 0, record.record_bytes());
        builder.push_record(record, Offset::ZERO);
        let frame = Frame {
            sequence: GroupSequence::default(),
            index: 0,
            frames: 1,
            length: 0,
            first_lsn: letter.lsn,
            closed: record.hlc,
            skip: 0,
        };
        FramedBlock { frame, block: builder.seal(&VersionVector::default(), letter.incarnation) }
    }

    /// Returns whether the store of dead letters is more than half full, so that a link may be waiting for space.
    pub(in crate::tree) fn is_short_of_letter_space(self) -> bool {
        self.tree
            .0
            .letters
            .as_ref()
            .map(|letters| letters.bytes())
            .is_some_and(|(bytes, most)| bytes > most / 2)
    }

    /// Replays `wanted`, which the caller knows to restore no deleted key, and drops the stale dead letters among
    /// `unwanted`. Dead letters that this site still cannot apply, such as oversized ones, stay parked. Runs to completion
    /// even if the future is dropped.
    pub(in crate::tree) async fn settle_stream_letters(
        self,
        wanted: Vec<Letter>,
        unwanted: Vec<Letter>,
    ) -> Result<(), Error> {
        if wanted.is_empty() && unwanted.is_empty() {
            return Ok(());
        }
        let (tree, name) = (self.tree.clone(), format!("settling dead letters of {}", self.identity.tree));
        self.tree
            .0
            .tasks
            .finish(name, async move { tree.letters().settle_letters(wanted, unwanted).await })
            .await
    }

    async fn settle_letters(self, mut wanted: Vec<Letter>, mut unwanted: Vec<Letter>) -> Result<(), Error> {
        let letters = self.store()?;
        let _one = letters.turn.lock().await;
        let reaped = self.applied.shown().claimed.reaped;
        let can_settle = |letter: &Letter| {
            letters.is_waiting(letter)
                && check_letter(letter, self.limits.max_record_bytes, self.identity.partitions).is_ok()
        };
        wanted.retain(can_settle);
        // A stale write counts as deleted, so it needs no entry in the list of dropped writes.
        unwanted.retain(|letter| can_settle(letter) && letter.parsed().all(|record| record.hlc <= reaped));
        let (replayed, dropped) = (wanted.len(), unwanted.len());
        if dropped > 0 {
            for letter in &unwanted {
                self.tree.tell_sinks_of_drop(letter).await?;
            }
            letters.settle_all(&unwanted, Fate::Dropped(self.applied.shown().next_lsn)).await?;
            self.applied.write().set_parked(letters.parked());
            self.applied.moved.modify(|(_, count)| *count += 1);
        }
        if replayed > 0 {
            // All or none: a trim that was applied ahead of its items could be reaped before they are replayed.
            self.check_memory_for(&wanted)?;
            let _still = self.tree.0.snapshots.writing.lock().await;
            // Change readers do not see the keys of streams, so they need not start over.
            self.replay_checked(letters, wanted, false).await?;
        }
        tracing::info!(tree = %self.identity.tree, replayed, dropped, "settled the dead letters of a stream");
        Ok(())
    }
}
