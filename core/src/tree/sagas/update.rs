//! [`TreeUpdate`]: one change of a saga in one tree, and the batch that writes it in all trees.

use std::sync::Arc;

use bytes::Bytes;

use super::handle::Saga;
use super::host::SagaPart;
use super::record::{SagaInfo, SagaRecord, SagaState};
use crate::error::{Error, ErrorKind};
use crate::id::TreeName;
use crate::record::Mutation;
use crate::tree::gate::Access;
use crate::tree::merged::KeysRead;
use crate::tree::write::key_changes::KeyChanges;
use crate::tree::{Transaction, Tree};
use crate::wal::Conditional;

/// How often a change is tried. It is overtaken only by the deadline, and by changes whose callers have left.
pub(super) const ATTEMPTS: usize = 4;

/// The source of an error that one step of a saga has caused in a tree.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct FailedStep {
    /// The name of the tree.
    pub tree: TreeName,
    /// The name of the step.
    pub step: String,
    /// The position of the condition that does not hold, among those that the step has for the tree.
    pub condition: Option<usize>,
    message: String,
}

/// What a change of a saga does in one tree, in addition to replacing the record.
pub(super) struct TreeUpdate {
    pub(super) tree: Tree,
    /// The record that the tree had when the change was made up.
    pub(super) expected: Option<Bytes>,
    /// The writes of plans and of the marker.
    pub(super) mutations: Vec<Mutation>,
    /// The steps to carry out, with their names.
    pub(super) steps: Vec<(String, KeyChanges)>,
}

impl TreeUpdate {
    pub(super) fn new(tree: &Tree, expected: Option<Bytes>) -> Self {
        Self { tree: tree.clone(), expected, mutations: Vec::new(), steps: Vec::new() }
    }

    fn into_part(self, key: Bytes, record: SagaRecord) -> SagaPart {
        let steps: usize = self.steps.iter().map(|(_, step)| step.write_bytes + step.condition_bytes).sum();
        let bytes = steps + self.mutations.iter().map(Mutation::record_bytes).sum::<usize>();
        SagaPart {
            tree: self.tree.clone(),
            bytes,
            decide: Box::new(move |transaction| self.decide(&key, &record, transaction)),
        }
    }

    fn decide(
        &self,
        key: &Bytes,
        record: &SagaRecord,
        transaction: &mut Transaction<'_>,
    ) -> Result<(), Error> {
        // The deadline is judged by the HLC of the write itself, so no commit has a version at or after the deadline.
        let is_abandoned = matches!(record.stored_state(), SagaState::Aborted | SagaState::Expired);
        if !is_abandoned && transaction.now_ms() >= record.deadline_ms {
            return Err(overtaken());
        }
        let mut mutations = self.mutations.clone();
        mutations.push(record.clone().with_version(transaction.version()).mutation(key.clone()));
        let (key, expected) = (key.clone(), self.expected.clone());
        transaction.include(&Conditional {
            keys: [key.clone()].into(),
            bytes: mutations.iter().map(Mutation::record_bytes).sum(),
            held: 0,
            records: mutations.len(),
            decide: Arc::new(move |look| {
                let is_unchanged = look(&key).map(|found| found.value) == expected;
                if is_unchanged { Ok(mutations.clone()) } else { Err(overtaken()) }
            }),
        })?;
        for (name, step) in &self.steps {
            step.decide(transaction).map_err(|error| {
                let failed = step.failed_condition(&error);
                let key = failed.map(|(_, key)| format!(", key {:?}", String::from_utf8_lossy(key)));
                let condition = failed.map(|(index, _)| index);
                let source = FailedStep {
                    tree: self.tree.identity().tree.clone(),
                    step: name.clone(),
                    condition,
                    message: error.to_string(),
                };
                error.reworded(format!("step {name:?}{}", key.unwrap_or_default())).with_source(source)
            })?;
        }
        Ok(())
    }
}

fn overtaken() -> Error {
    Error::new(ErrorKind::Busy, "the saga has changed in the meantime; retry")
}

/// Returns whether a change has failed in a way that reading the saga again may resolve.
pub(super) fn may_be_overtaken(error: &Error) -> bool {
    error.kind() == ErrorKind::Busy
}

impl Saga {
    /// Passes on the result of a call if this node holds the lease, because a repeated call is answered from memory.
    pub(super) async fn checked(&self, result: Result<SagaInfo, Error>) -> Result<SagaInfo, Error> {
        match self.host.trees().pop() {
            Some(tree) => tree.checked_update(result).await,
            None => result,
        }
    }

    /// Writes `record` to the trees of all `updates`, atomically with the updates themselves.
    pub(super) async fn write(
        &self,
        record: SagaRecord,
        updates: Vec<TreeUpdate>,
    ) -> Result<SagaInfo, Error> {
        for update in &updates {
            update.tree.admit(Access::Decision).await?;
            for (_, step) in &update.steps {
                step.prefetch(&update.tree).fetch().await;
            }
        }
        let key = self.keys().record();
        let parts: Vec<SagaPart> =
            updates.into_iter().map(|update| update.into_part(key.clone(), record.clone())).collect();
        let version = match <[SagaPart; 1]>::try_from(parts) {
            Ok([SagaPart { tree, bytes, decide }]) => {
                let read = KeysRead { known: vec![key], any: true };
                let decided = tree.transact_with(bytes, &read, decide).await?;
                decided.version.expect("every change writes the record")
            }
            Err(parts) => self.host.transact(parts).await?,
        };
        Ok(record.with_version(version).info(version.hlc.millis()))
    }
}
