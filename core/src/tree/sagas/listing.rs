//! Lists the prepared writes of a saga, for an operator who has to decide whether to commit it.

use bytes::Bytes;

use super::handle::Saga;
use super::plan;
use super::stored::{tree_name, unreadable};
use crate::error::Error;
use crate::tree::{MergeOperation, Operation};

/// The number of bytes of a value that a summary shows.
const PREVIEW_BYTES: usize = 80;
/// The number of elements that a summary names.
const PREVIEW_ELEMENTS: usize = 3;

/// One write that the commit of a saga would make.
#[derive(Debug)]
pub struct PreparedWrite {
    /// The name of its step.
    pub step: String,
    /// The tree.
    pub tree: String,
    /// The key.
    pub key: Bytes,
    /// The name of the operation in the HTTP API.
    pub op: &'static str,
    /// The operands, shortened for people.
    pub summary: String,
}

impl Saga {
    /// Returns the prepared writes that this site has, in the order of the steps. A saga that has ended has none.
    #[doc(hidden)]
    pub fn prepared_writes(&self) -> Result<Vec<PreparedWrite>, Error> {
        let mut writes = Vec::new();
        for copy in self.existing()?.copies {
            let tree = tree_name(&copy.tree);
            for (number, step) in copy.record.steps_in(tree) {
                let found = copy.tree.0.applied.read().get(&self.keys().plan(number), || 0);
                let Some(found) = found else { continue };
                let batch = plan::decode(&found.value).ok_or_else(|| unreadable(&copy.tree))?;
                // A merge comes before the plain write whose index is its `after`, and the sort is stable.
                let merges = batch
                    .merges
                    .into_iter()
                    .map(|merge| (merge.after, (merge.key, describe_merge(&merge.operation))));
                let plain =
                    batch.operations.into_iter().map(|(operation, _)| describe(operation)).enumerate();
                let mut described: Vec<_> = merges.chain(plain).collect();
                described.sort_by_key(|(index, _)| *index);
                writes.extend(described.into_iter().map(|(_, (key, (op, summary)))| {
                    (
                        number,
                        PreparedWrite { step: step.name.clone(), tree: tree.to_owned(), key, op, summary },
                    )
                }));
            }
        }
        writes.sort_by_key(|(number, _)| *number);
        Ok(writes.into_iter().map(|(_, write)| write).collect())
    }
}

fn describe(operation: Operation) -> (Bytes, (&'static str, String)) {
    match operation {
        Operation::Set(key, value) | Operation::SetWith(key, value, _) => (key, ("set", preview(&value))),
        Operation::Delete(key) => (key, ("delete", String::new())),
    }
}

fn describe_merge(operation: &MergeOperation) -> (&'static str, String) {
    use MergeOperation as Merge;
    let names = |names: &[Bytes]| first_of(names, |name| preview(name));
    match operation {
        Merge::Increment(by) => ("increment", format!("by {by}")),
        Merge::IncrementFloat(by) => ("increment", format!("by {by}")),
        Merge::IncrementField(field, by) => ("increment", format!("{} by {by}", preview(field))),
        Merge::IncrementFieldFloat(field, by) => ("increment", format!("{} by {by}", preview(field))),
        Merge::IncrementScore(member, by) => ("increment_score", format!("{} by {by}", preview(member))),
        Merge::Add(members) => ("add", names(members)),
        Merge::Remove(elements) | Merge::RemoveFrom(_, elements) => ("remove", names(elements)),
        Merge::SetFields(fields) => {
            ("set_fields", first_of(fields, |(name, value)| format!("{}={}", preview(name), preview(value))))
        }
        Merge::SetScores(scores) => {
            ("set_scores", first_of(scores, |(name, score)| format!("{}={score}", preview(name))))
        }
        Merge::SetItems(items) => ("push", first_of(items, |(_, item)| preview(item))),
        Merge::Push(_, items) => ("push", names(items)),
        Merge::Pop(_, count) => ("pop", count.to_string()),
        Merge::Expire(ttl) => ("expire", format!("after {ttl:?}")),
        Merge::ExpireAt(deadline_ms) => ("expire", format!("at {deadline_ms} ms")),
        Merge::Persist => ("persist", String::new()),
    }
}

fn first_of<T>(all: &[T], show: impl Fn(&T) -> String) -> String {
    let first = all.iter().take(PREVIEW_ELEMENTS).map(show).collect::<Vec<_>>().join(", ");
    if all.len() > PREVIEW_ELEMENTS {
        format!("{first} and {} more", all.len() - PREVIEW_ELEMENTS)
    } else {
        first
    }
}

fn preview(value: &[u8]) -> String {
    let start = String::from_utf8_lossy(&value[..value.len().min(PREVIEW_BYTES)]);
    if value.len() > PREVIEW_BYTES {
        format!("{start}... ({} bytes)", value.len())
    } else {
        start.into_owned()
    }
}
