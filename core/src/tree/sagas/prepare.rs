//! Adds a step to a saga.

use bytes::Bytes;
use futures::future::BoxFuture;

use super::handle::{Saga, check_name};
use super::plan;
use super::record::{SagaInfo, SagaRecord, SagaState, StepRecord};
use super::stored::{StoredSaga, tree_name, unreadable};
use super::update::{ATTEMPTS, TreeUpdate, may_be_overtaken};
use crate::error::{Error, ErrorKind};
use crate::limits::{
    MAX_BATCH_OPERATIONS, MAX_BATCH_TREES, MAX_KEY_BYTES, MAX_NAME_BYTES, MAX_OPEN_SAGAS, MAX_SAGA_STEPS,
};
use crate::record::Mutation;
use crate::record::merged::{HiddenKey, ItemName, Part};
use crate::small_map::SmallMap;
use crate::tree::write::key_changes::KeyChanges;
use crate::tree::{Batch, MergeOperation, Tree, TreeHome};

/// The plans of one step, by the name of their tree.
type Plans = SmallMap<String, (Tree, Bytes)>;

impl Saga {
    /// Durably stores a step: a batch for each of one or more trees. Nothing becomes visible yet.
    ///
    /// The commit checks the conditions and applies the operations, step by step, so each step sees the writes of the
    /// earlier ones. A time to live counts from the commit. Preparing a step again with the same batches does nothing.
    ///
    /// # Errors
    /// - `Invalid` if a batch is invalid, appends or pops, or if this site holds only some keys of a tree.
    /// - `NotFound` if a tree is not open.
    /// - `Conflict` if the saga has ended or belongs to another site, if the step exists with other batches, or if
    ///   another site is the home of a tree.
    /// - `TooLarge` if a batch exceeds `max_record_bytes`, or all steps together exceed the limits of one batch.
    /// - `Busy` if a tree has too many open sagas, and otherwise the errors of [`Tree::put`].
    pub async fn prepare<N: Into<String>>(
        &self,
        step: &str,
        parts: impl IntoIterator<Item = (N, Batch)>,
    ) -> Result<SagaInfo, Error> {
        let parts = parts.into_iter().map(|(tree, batch)| (tree.into(), batch)).collect();
        let info = self.prepare_step(step, parts).await;
        self.checked(info).await
    }

    #[inline(never)]
    fn prepare_step<'a>(
        &'a self,
        step: &'a str,
        parts: Vec<(String, Batch)>,
    ) -> BoxFuture<'a, Result<SagaInfo, Error>> {
        Box::pin(async move {
            check_name("step", step, MAX_NAME_BYTES)?;
            if self.site != *self.host.id() {
                let message =
                    format!("only {} can add steps to saga {:?}, because it began it", self.site, self.name);
                return Err(Error::new(ErrorKind::Conflict, message));
            }
            let plans = self.plans(parts)?;
            let _lock = self.host.locks().lock(&self.name).await;
            for _ in 1..ATTEMPTS {
                match self.try_prepare(step, &plans).await {
                    Err(error) if may_be_overtaken(&error) => {}
                    result => return result,
                }
            }
            self.try_prepare(step, &plans).await
        })
    }

    fn plans(&self, parts: Vec<(String, Batch)>) -> Result<Plans, Error> {
        let (mut plans, trees, site) = (Plans::new(), self.host.trees(), self.host.id());
        for (name, batch) in parts {
            self.check_allowed(&name)?;
            self.check_intact(&name)?;
            let Some(tree) = trees.iter().find(|tree| tree_name(tree) == name) else {
                return Err(Error::new(ErrorKind::NotFound, format!("no tree {name:?} is open on {site}")));
            };
            let invalid = |why: &str| Err(in_tree(tree, &Error::new(ErrorKind::Invalid, why)));
            if !tree.interest().is_all() {
                return invalid(
                    "a saga needs a site that holds all keys of the tree, but this one has an interest",
                );
            }
            let plan = plan::encode(batch).map_err(|error| in_tree(tree, &error))?;
            if plans.insert(name, (tree.clone(), plan)).is_some() {
                return invalid("the tree appears more than once in the step");
            }
        }
        if plans.is_empty() {
            return Err(Error::new(ErrorKind::Invalid, "a step needs a batch for at least one tree"));
        }
        Ok(plans)
    }

    async fn try_prepare(&self, step: &str, plans: &Plans) -> Result<SagaInfo, Error> {
        let stored = self.read()?;
        let mut record = match &stored {
            Some(stored) => stored.record.clone(),
            None => self.first_record()?,
        };
        let info = record.info(self.host.now_ms());
        let checksums = plans.iter().map(|(tree, (_, plan))| plan::checksum(tree, plan));
        let checksum = checksums.fold(0, u64::wrapping_add);
        match (info.state, record.steps.iter().find(|known| known.name == step)) {
            // This also lets a program that restarts after its commit run all of its steps again.
            (SagaState::Open | SagaState::Committed, Some(known)) if known.checksum == checksum => {
                return Ok(info);
            }
            (SagaState::Open, Some(_)) => {
                let message = format!(
                    "saga {:?} already has a step {step:?} with other writes; give this step another name",
                    self.name
                );
                return Err(Error::new(ErrorKind::Conflict, message));
            }
            (SagaState::Open, None) => {}
            (state, _) => return Err(self.ended(state)),
        }
        // Only this site can commit the saga, so the caller must learn now if that would be refused.
        for (tree, _) in plans.values().filter(|(tree, _)| matches!(tree.home(), TreeHome::Elsewhere(_))) {
            tree.check_home()?;
        }
        if let Some(stored) = &stored {
            self.check_not_inherited(stored)?;
            stored.check_whole()?;
        }
        record.steps.push(StepRecord { name: step.to_owned(), trees: 0, checksum });
        let updates = self.add_plans(&mut record, stored.as_ref(), plans)?;
        for (tree, _) in plans.values() {
            tree.upgrades().enable_cross_tree().await?;
        }
        self.write(record, updates).await
    }

    fn first_record(&self) -> Result<SagaRecord, Error> {
        self.check_name_is_free()?;
        Ok(SagaRecord {
            name: self.name.clone(),
            site: self.site.to_string(),
            deadline_ms: self.deadline_ms,
            notice: self.host.own_notice(),
            ..SagaRecord::default()
        })
    }

    /// Adds the plans to the last step of `record`. Returns an update for every tree of the saga, because the trees
    /// that this step does not concern get the new record too.
    fn add_plans(
        &self,
        record: &mut SagaRecord,
        stored: Option<&StoredSaga>,
        plans: &Plans,
    ) -> Result<Vec<TreeUpdate>, Error> {
        let copies = stored.iter().flat_map(|stored| &stored.copies);
        let mut updates: Vec<_> =
            copies.map(|copy| TreeUpdate::new(&copy.tree, Some(copy.stored.clone()))).collect();
        let (keys, step, deadline_ms) = (self.keys(), record.steps.len() - 1, Some(record.deadline_ms));
        let until_deadline = |key: Bytes, value: Bytes| Mutation { deadline_ms, ..Mutation::set(key, value) };
        for (name, (tree, plan)) in plans {
            if !record.trees.contains(name) {
                check_room(tree)?;
                record.trees.push(name.clone());
                let mutations = vec![until_deadline(keys.marker(), Bytes::new())];
                updates.push(TreeUpdate { mutations, ..TreeUpdate::new(tree, None) });
            }
            let mutation = until_deadline(keys.plan(step), plan.clone());
            let (bytes, operations) = check_plan(tree, &mutation).map_err(|error| in_tree(tree, &error))?;
            record.bytes = record.bytes.saturating_add(bytes as u64);
            record.operations = record.operations.saturating_add(operations as u64);
            check_limits(record, tree)?;
            let index = record.trees.iter().position(|known| known == name).expect("it was added above");
            record.steps[step].trees |= 1 << index;
            let update = updates.iter_mut().find(|update| tree_name(&update.tree) == name);
            update.expect("each tree of a whole saga has an update").mutations.push(mutation);
        }
        updates[0].tree.check_mutations([record.mutation(keys.record())])?;
        Ok(updates)
    }
}

/// Checks the write of a plan, and everything of its batch that does not depend on stored data. Returns the size of the
/// batch, and the number of its operations and conditions. Each element of a collection counts as an operation.
fn check_plan(tree: &Tree, write: &Mutation) -> Result<(usize, usize), Error> {
    let batch = plan::decode(&write.value).ok_or_else(|| unreadable(tree))?;
    let (mut operations, mut overhead) = (batch.operations.len() + batch.conditions.len(), 0);
    for merge in &batch.merges {
        let (records, bytes) = check_merge(&merge.key, &merge.operation)?;
        operations += records;
        overhead += bytes;
    }
    let changes = KeyChanges::of(tree, batch)?;
    tree.check_mutations([write]).map_err(|error| match error.kind() {
        ErrorKind::TooLarge => {
            error.reworded(format!("the step is too large, because {error}; use several steps"))
        }
        _ => error,
    })?;
    // The commit also deletes the plan.
    let deletion = Mutation::delete(write.key.clone()).record_bytes();
    Ok((write.value.len().max(changes.write_bytes + overhead) + deletion, operations))
}

/// Checks the keys that a merge operation will write. Returns the number of its records, and the bytes that they take
/// in addition to the operation itself, because each record repeats the key.
fn check_merge(key: &[u8], operation: &MergeOperation) -> Result<(usize, usize), Error> {
    /// What a record adds to the approximate size of its element, other than the key.
    const RECORD_OVERHEAD: usize = 48;
    let name_lengths: Vec<usize> = match operation {
        MergeOperation::Increment(_) | MergeOperation::IncrementFloat(_) => vec![0],
        MergeOperation::IncrementField(name, _)
        | MergeOperation::IncrementFieldFloat(name, _)
        | MergeOperation::IncrementScore(name, _) => vec![name.len()],
        MergeOperation::Add(names) | MergeOperation::Remove(names) | MergeOperation::RemoveFrom(_, names) => {
            names.iter().map(Bytes::len).collect()
        }
        MergeOperation::SetFields(pairs) | MergeOperation::SetItems(pairs) => {
            pairs.iter().map(|(name, _)| name.len()).collect()
        }
        MergeOperation::SetScores(scores) => scores.iter().map(|(name, _)| name.len()).collect(),
        MergeOperation::Push(_, items) => vec![ItemName::BYTES; items.len()],
        MergeOperation::Pop(..)
        | MergeOperation::Expire(_)
        | MergeOperation::ExpireAt(_)
        | MergeOperation::Persist => Vec::new(),
    };
    let mut prefix = Vec::new();
    HiddenKey::encode(&mut prefix, key, Part::Own, &[]);
    if name_lengths.iter().any(|length| prefix.len() + length > MAX_KEY_BYTES) {
        let message = format!(
            "cannot change {:?}: the key and the element's name take more than {MAX_KEY_BYTES} bytes when encoded",
            String::from_utf8_lossy(key)
        );
        return Err(Error::new(ErrorKind::TooLarge, message));
    }
    let records = name_lengths.len().max(1);
    Ok((records, records * (prefix.len() + RECORD_OVERHEAD)))
}

fn check_room(tree: &Tree) -> Result<(), Error> {
    if tree.open_saga_count() < MAX_OPEN_SAGAS {
        return Ok(());
    }
    let message = format!("there are {MAX_OPEN_SAGAS} open sagas already; commit or abort some, and retry");
    Err(in_tree(tree, &Error::new(ErrorKind::Busy, message)))
}

/// Checks that the commit of a saga fits in one batch.
fn check_limits(record: &SagaRecord, tree: &Tree) -> Result<(), Error> {
    let max_bytes = tree.0.limits.pending_bytes.max(tree.0.limits.max_record_bytes);
    let limits = [
        (record.steps.len() as u64, MAX_SAGA_STEPS, "steps"),
        (record.trees.len() as u64, MAX_BATCH_TREES, "trees"),
        (record.operations, MAX_BATCH_OPERATIONS, "operations, elements and conditions"),
        (record.bytes, max_bytes, "bytes"),
    ];
    limits.into_iter().find(|(used, limit, _)| *used > *limit as u64).map_or(Ok(()), |(_, limit, what)| {
        let message = format!("the step was not added, because a saga can have at most {limit} {what}");
        Err(Error::new(ErrorKind::TooLarge, message))
    })
}

pub(super) fn in_tree(tree: &Tree, error: &Error) -> Error {
    error.reworded(format!("tree {}: {error}", tree_name(tree)))
}
