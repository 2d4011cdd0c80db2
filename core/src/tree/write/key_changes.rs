//! [`KeyChanges`]: the conditions and operations of a batch, validated and ready for a round.

use bytes::Bytes;

use super::batch::Batch;
use super::conditions::{Condition, FailedCondition, require_all};
use crate::error::{Error, ErrorDetail, ErrorKind};
use crate::limits::MAX_BATCH_OPERATIONS;
use crate::record::Mutation;
use crate::tree::merged::KeysRead;
use crate::tree::{MergeAnswer, MergeOperation, OperationError, Transaction, Tree, ValuePrefetch, ValueUse};

/// A merge operation of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::tree) struct BatchedMerge {
    /// The number of the batch's puts and deletes that come before it.
    pub(in crate::tree) after: usize,
    pub(in crate::tree) key: Bytes,
    pub(in crate::tree) operation: MergeOperation,
}

/// The source of an error that one merge operation of a batch caused.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct FailedMerge {
    /// The position of the operation among the merge operations of the batch.
    pub index: usize,
    message: String,
}

/// Adds the key and the position of an operation to its error, unless the error is about the site.
fn attributed(error: OperationError, index: usize, key: &[u8]) -> Error {
    if let OperationError::OutOfMemory(error) | OperationError::Rejected(error) = error {
        return error;
    }
    let error = Error::from(error);
    let context = format!("cannot change {:?}", String::from_utf8_lossy(key));
    error.reworded(context).with_source(FailedMerge { index, message: error.to_string() })
}

/// The part of a batch that concerns keys, as opposed to streams.
pub(in crate::tree) struct KeyChanges {
    conditions: Vec<(Bytes, Condition)>,
    mutations: Vec<Mutation>,
    merges: Vec<BatchedMerge>,
    /// The approximate size of the writes, and of the conditions.
    pub(in crate::tree) write_bytes: usize,
    pub(in crate::tree) condition_bytes: usize,
}

impl KeyChanges {
    /// Validates everything of a batch that does not depend on stored data. Ignores its appends.
    pub(in crate::tree) fn of(tree: &Tree, batch: Batch) -> Result<Self, Error> {
        let Batch { operations, conditions, merges, .. } = batch;
        let mutations =
            if operations.is_empty() { Vec::new() } else { tree.mutations(operations.into_iter())? };
        let condition_bytes = tree.check_conditions(&conditions)?;
        tree.check_write(&mutations)?;
        if mutations.len() + merges.len() > MAX_BATCH_OPERATIONS {
            let message = format!("a batch can have at most {MAX_BATCH_OPERATIONS} operations");
            return Err(Error::new(ErrorKind::TooLarge, message));
        }
        // A delete passes the same checks of its key, and needs no memory.
        merges.iter().try_for_each(|merge| tree.check_write(&[Mutation::delete(merge.key.clone())]))?;
        let merge_bytes: usize = merges.iter().map(|merge| merge.key.len() + merge.operation.bytes()).sum();
        let write_bytes = mutations.iter().map(Mutation::record_bytes).sum::<usize>() + merge_bytes;
        Ok(Self { conditions, mutations, merges, write_bytes, condition_bytes })
    }

    pub(in crate::tree) fn keys_read(&self) -> KeysRead {
        KeysRead {
            known: self.conditions.iter().map(|(key, _)| key.clone()).collect(),
            any: !self.merges.is_empty(),
        }
    }

    /// Finds the values on disk that [`decide`](Self::decide) is going to read.
    pub(in crate::tree) fn prefetch(&self, tree: &Tree) -> ValuePrefetch {
        let compared = self.conditions.iter().filter(|(_, condition)| condition.reads_value());
        let expiring = self.merges.iter().filter(|merge| merge.operation.sets_deadline());
        let compared = compared.map(|(key, _)| (&key[..], ValueUse::Read));
        tree.prefetch(compared.chain(expiring.map(|merge| (&merge.key[..], ValueUse::SetDeadline))))
    }

    /// Returns the index and key of the condition that caused an error of [`decide`](Self::decide), if one did.
    pub(in crate::tree) fn failed_condition(&self, error: &Error) -> Option<(usize, &Bytes)> {
        if error.detail() != Some(ErrorDetail::ConditionFailed) {
            return None;
        }
        // The error has no index if there is only one condition.
        let failed =
            std::error::Error::source(error).and_then(|cause| cause.downcast_ref::<FailedCondition>());
        let index = failed.map_or(0, |failed| failed.index);
        self.conditions.get(index).map(|(key, _)| (index, key))
    }

    /// Checks the conditions and applies the operations in order. Returns the answers of the merge operations.
    pub(in crate::tree) fn decide(
        &self,
        transaction: &mut Transaction<'_>,
    ) -> Result<Vec<MergeAnswer>, Error> {
        require_all(transaction, &self.conditions)?;
        let (mut answers, mut written) = (Vec::with_capacity(self.merges.len()), 0);
        for BatchedMerge { after, key, operation } in &self.merges {
            self.mutations[written..*after]
                .iter()
                .try_for_each(|mutation| transaction.write_mutation(mutation))?;
            let answer =
                transaction.merge(key, operation).map_err(|error| attributed(error, answers.len(), key))?;
            answers.push(answer);
            written = *after;
        }
        self.mutations[written..].iter().try_for_each(|mutation| transaction.write_mutation(mutation))?;
        Ok(answers)
    }
}
