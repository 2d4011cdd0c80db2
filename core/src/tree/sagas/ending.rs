//! Commits or aborts a saga.

use futures::future::BoxFuture;

use super::handle::Saga;
use super::plan;
use super::prepare::in_tree;
use super::record::{SagaInfo, SagaRecord, SagaState};
use super::stored::{RecordCopy, StoredSaga, incomplete, tree_name, unreadable};
use super::update::{ATTEMPTS, TreeUpdate, may_be_overtaken};
use crate::error::{Error, ErrorKind};
use crate::record::Mutation;
use crate::tree::write::key_changes::KeyChanges;
use crate::tree::{Tree, TreeHome};

impl Saga {
    /// Checks the conditions of all steps and applies their writes, as one batch with one version. Returns once the
    /// writes are durable and visible. If the saga has been committed already, returns the same answer again.
    ///
    /// # Errors
    /// - `Conflict` if the saga was aborted, has expired, is incomplete here, or belongs to another site.
    /// - `NotFound` if no step has been prepared, or if the saga is no longer remembered.
    /// - The errors of [`Tree::commit`], for example if a condition does not hold. The saga
    ///   then stays open. After an unknown outcome, commit again to find out what happened.
    pub async fn commit(&self) -> Result<SagaInfo, Error> {
        self.commit_expecting(None).await
    }

    /// Like [`commit`](Self::commit), but fails with `Conflict` unless the saga has exactly this number of steps.
    ///
    /// The heir of a retired site must commit this way, because the last steps may have been lost with that site.
    ///
    /// # Errors
    /// Fails like [`commit`](Self::commit).
    pub async fn commit_steps(&self, steps: usize) -> Result<SagaInfo, Error> {
        self.commit_expecting(Some(steps)).await
    }

    /// Discards the prepared writes. Also succeeds if the saga was aborted before or has expired, and if memory is full.
    ///
    /// # Errors
    /// - `Conflict` if the saga has been committed, or belongs to another site.
    /// - `NotFound` if no step has been prepared, or if the saga is no longer remembered.
    /// - The errors of [`Tree::delete`].
    pub async fn abort(&self) -> Result<SagaInfo, Error> {
        let info = self.end(SagaState::Aborted, None).await;
        let info = self.checked(info).await?;
        if info.state == SagaState::Committed { Err(self.ended(info.state)) } else { Ok(info) }
    }

    async fn commit_expecting(&self, steps: Option<usize>) -> Result<SagaInfo, Error> {
        let info = self.end(SagaState::Committed, steps).await;
        let info = self.checked(info).await?;
        if info.state == SagaState::Committed { Ok(info) } else { Err(self.ended(info.state)) }
    }

    /// Ends the saga in the `wanted` state if it is still open. Returns how it has ended.
    #[inline(never)]
    fn end(&self, wanted: SagaState, steps: Option<usize>) -> BoxFuture<'_, Result<SagaInfo, Error>> {
        Box::pin(async move {
            let _lock = self.host.locks().lock(&self.name).await;
            for _ in 1..ATTEMPTS {
                match self.try_end(wanted, steps).await {
                    Err(error) if may_be_overtaken(&error) => {}
                    result => return result,
                }
            }
            self.try_end(wanted, steps).await
        })
    }

    /// Refuses a commit after the home of a tree has moved. The usual advice, to write at the home, would not work.
    fn check_home(&self, tree: &Tree) -> Result<(), Error> {
        let TreeHome::Elsewhere(home) = tree.home() else { return Ok(()) };
        let (name, site) = (&tree.identity().tree, self.host.id());
        Err(Error::not_home(format!(
            "the home of tree {name} is now {home}; abort the saga and begin another there, or move the tree to {site}"
        )))
    }

    async fn try_end(&self, wanted: SagaState, steps: Option<usize>) -> Result<SagaInfo, Error> {
        let stored = self.existing()?;
        let info = stored.record.info(self.host.now_ms());
        if stored.record.stored_state() != SagaState::Open {
            return Ok(info);
        }
        let is_heir = self.site != *self.host.id();
        if is_heir {
            self.host.check_heir(&self.site)?;
        } else {
            self.check_not_inherited(&stored)?;
        }
        // Expiry is written too before it is reported, because an earlier commit may still be on its way to the disk.
        let state = if info.state == SagaState::Expired { SagaState::Expired } else { wanted };
        let mut updates: Vec<_> = stored.copies.iter().map(|copy| self.removal(copy)).collect();
        if state == SagaState::Committed {
            stored.check_whole()?;
            self.check_steps(&stored.record, steps, is_heir)?;
            stored.copies.iter().try_for_each(|copy| self.check_home(&copy.tree))?;
            self.add_steps(&stored, &mut updates)?;
        }
        let info = self.write(stored.record.with_state(state), updates).await?;
        if is_heir {
            tracing::info!(saga = %self.name, lost = %self.site, state = state.name(), "ended a saga of a retired site");
        }
        Ok(info)
    }

    /// Returns the update that deletes the plans and the marker of one tree.
    fn removal(&self, copy: &RecordCopy) -> TreeUpdate {
        let keys = self.keys();
        let plans = copy.record.steps_in(tree_name(&copy.tree)).map(|(number, _)| keys.plan(number));
        let mutations = plans.chain([keys.marker()]).map(Mutation::delete).collect();
        TreeUpdate { mutations, ..TreeUpdate::new(&copy.tree, Some(copy.stored.clone())) }
    }

    fn check_steps(&self, record: &SagaRecord, expected: Option<usize>, is_heir: bool) -> Result<(), Error> {
        let (name, site, steps) = (&self.name, &self.site, record.steps.len());
        let problem = match expected {
            Some(expected) if expected != steps => format!("{expected} steps were expected"),
            None if is_heir => format!(
                "its last steps may have been lost with {site}; pass the number of steps that it should have \
                 (--steps), or abort it"
            ),
            _ => return Ok(()),
        };
        let message =
            format!("saga {name:?} was not committed: this site has {steps} of its steps, and {problem}");
        Err(Error::new(ErrorKind::Conflict, message))
    }

    /// Reads the plans of each tree into its update. The updates are in the order of the copies.
    fn add_steps(&self, stored: &StoredSaga, updates: &mut [TreeUpdate]) -> Result<(), Error> {
        let (keys, record) = (self.keys(), &stored.record);
        let mut checksums = vec![0_u64; record.steps.len()];
        for TreeUpdate { tree, steps, .. } in updates {
            let tree = &*tree;
            for (number, step) in record.steps_in(tree_name(tree)) {
                // A plan is read even if it has just expired. The write judges the deadline.
                let key = keys.plan(number);
                let found = tree.0.applied.read().get(&key, || 0).map(|found| found.value);
                let plan = found.ok_or_else(|| incomplete(&self.name, tree_name(tree)))?;
                checksums[number] = checksums[number].wrapping_add(plan::checksum(tree_name(tree), &plan));
                let batch = plan::decode(&plan).ok_or_else(|| unreadable(tree))?;
                let changes = KeyChanges::of(tree, batch).map_err(|error| in_tree(tree, &error))?;
                steps.push((step.name.clone(), changes));
            }
        }
        // An older copy of this site may have prepared other writes under the same keys.
        match record.steps.iter().zip(checksums).find(|(step, checksum)| step.checksum != *checksum) {
            None => Ok(()),
            Some((step, _)) => {
                let (name, step) = (&self.name, &step.name);
                let message =
                    format!("step {step:?} of saga {name:?} differs from what was prepared; abort the saga");
                Err(Error::new(ErrorKind::Conflict, message))
            }
        }
    }
}
