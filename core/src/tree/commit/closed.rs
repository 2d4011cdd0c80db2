//! [`ClosedTree`]: a tree as the coordinator of batches across trees uses it.

use std::sync::Arc;

use crate::error::{Error, ErrorKind};
use crate::id::Lsn;
use crate::tree::gate::Access;
use crate::tree::handle::Tree;
use crate::tree::merged::PartDecider;
use crate::tree::write::applied_state::AppliedState;
use crate::tree::write::batch::Batch;
use crate::tree::write::key_changes::KeyChanges;
use crate::tree::{MergeAnswer, Transaction};
use crate::wal::ClosedLog;

/// A function that decides what a batch across trees does in one tree. It may be called more than once.
pub type DecidePart = Box<dyn FnMut(&mut Transaction<'_>) -> Result<Vec<MergeAnswer>, Error> + Send>;

/// A tree whose log is closed, and whose writes are all applied.
pub(crate) struct ClosedTree {
    pub(crate) tree: Tree,
    pub(crate) log: ClosedLog,
}

impl Tree {
    /// Returns whether both handles refer to the same open tree. A tree that was deleted and created again is another.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// Returns the end of the applied log.
    pub(crate) fn applied_end(&self) -> Lsn {
        self.0.applied.shown().next_lsn
    }

    /// Closes the log, once the writes that it has accepted are applied.
    pub(crate) async fn close_log(&self) -> Result<ClosedTree, Error> {
        match self.0.writer.close().await {
            Ok(log) => Ok(ClosedTree { tree: self.clone(), log }),
            Err(error) => self.check_open_for_writes().and(Err(error)),
        }
    }

    /// Validates this tree's part of a batch across trees. Returns its size in bytes, and the function that decides it.
    pub(crate) async fn prepare_part(&self, batch: Batch) -> Result<(usize, DecidePart), Error> {
        if !batch.appends.is_empty() {
            let message =
                "a batch across trees cannot append to streams; append in a batch of that tree alone";
            return Err(Error::new(ErrorKind::Invalid, message));
        }
        if batch.is_empty() && batch.conditions.is_empty() {
            let message = "each tree of a batch needs at least one operation or condition";
            return Err(Error::new(ErrorKind::Invalid, message));
        }
        let is_blind = batch.conditions.is_empty() && batch.merges.is_empty();
        self.admit(if is_blind { Access::Write } else { Access::Decision }).await?;
        let keys = KeyChanges::of(self, batch)?;
        keys.prefetch(self).fetch().await;
        let bytes = keys.write_bytes + keys.condition_bytes;
        let decide: DecidePart = Box::new(move |transaction| keys.decide(transaction));
        Ok((bytes, decide))
    }
}

impl ClosedTree {
    /// Locks the states of these trees for decisions.
    pub(crate) fn deciders(trees: &[Self]) -> Vec<PartDecider<'_>> {
        let states: Vec<&AppliedState> = trees.iter().map(|closed| &*closed.tree.0.applied).collect();
        // As in a round, a replayed dead letter that is waiting must not come between the decision and its records.
        states.iter().for_each(|state| state.run_before_round());
        let locked = trees.iter().zip(AppliedState::read_all(&states));
        locked.map(|(closed, state)| PartDecider::new(&closed.tree, state)).collect()
    }

    /// Applies the resting groups of these trees, so that a reader who has seen one of them finds all others.
    pub(crate) fn apply_together(trees: &[&Self]) {
        let resting: Vec<_> =
            trees.iter().filter_map(|closed| Some((*closed, closed.log.take_resting()?))).collect();
        for (closed, resting) in &resting {
            closed.tree.0.applied.log.remember(resting.group());
        }
        let states: Vec<&AppliedState> = resting.iter().map(|(closed, _)| &*closed.tree.0.applied).collect();
        let mut states = AppliedState::write_all(&states);
        let outcomes: Vec<_> = (resting.iter().zip(&mut states))
            .map(|((closed, resting), state)| closed.tree.0.applier.apply_locked(state, resting.group()))
            .collect();
        // Tokens and cursors come from the progress, which is read without the lock of the state.
        states.iter_mut().for_each(|state| state.withhold_progress());
        drop(states);
        // Observers and change readers learn of a part only now that all parts are visible.
        for ((closed, resting), outcome) in resting.iter().zip(outcomes) {
            closed.tree.0.applier.announce(resting.group(), outcome);
            closed.log.applied(resting);
        }
    }
}
