//! [`Condition`]: what has to hold of a key for a write to happen.
//!
//! A condition holds on the cluster that answers. Two clusters may both say yes at the same time; then the later version wins.

use std::sync::Arc;

use bytes::Bytes;

use super::operation::Operation;
use crate::error::{Error, ErrorKind};
use crate::id::Version;
use crate::limits::MAX_BATCH_OPERATIONS;
use crate::record::Mutation;
use crate::tree::handle::Tree;
use crate::wal::{Conditional, Found};

/// What has to hold of a key. An expired value is not there.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Condition {
    /// It has no value.
    Absent,
    /// It has one.
    Present,
    /// Its value is that of this write.
    Version(Version),
    /// It has this value.
    Value(Bytes),
}

impl Condition {
    fn bytes(&self) -> usize {
        if let Self::Value(value) = self { value.len() } else { 0 }
    }

    /// Why it does not hold of what was found.
    fn broken_by(&self, found: Option<&Found>) -> Option<&'static str> {
        match (self, found) {
            (Self::Absent, None) | (Self::Present, Some(_)) => None,
            (Self::Version(wanted), Some(found)) if found.version == Some(*wanted) => None,
            (Self::Value(wanted), Some(found)) if found.value == *wanted => None,
            (Self::Absent, Some(_)) => Some("the key has a value"),
            (_, None) => Some("the key has no value"),
            (Self::Version(_), Some(_)) => Some("the key was written since"),
            (Self::Value(_), Some(_)) => Some("the key has another value"),
        }
    }
}

impl Tree {
    /// Sets a key if something holds of it, here and at this moment: compare and set. Returns the version once it is durable and
    /// visible.
    ///
    /// The condition holds on this cluster. Writes of others that have not arrived are not seen; of concurrent ones the later
    /// wins, as always.
    ///
    /// # Errors
    /// `Conflict` with the detail [`ConditionFailed`](crate::error::ErrorDetail::ConditionFailed) if it does not hold: then
    /// nothing was written. Else as [`put`](Self::put).
    pub async fn put_if(
        &self,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
        condition: Condition,
    ) -> Result<Version, Error> {
        let key = key.into();
        let set = Operation::Set(key.clone(), value.into());
        self.batch_if(vec![(key, condition)], vec![(set, None)]).await
    }

    /// Applies a [batch](Self::batch_until) if all conditions hold of their keys, which need not be those that it writes.
    ///
    /// # Errors
    /// As [`put_if`](Self::put_if); `Invalid` for a batch that is.
    pub async fn batch_if(
        &self,
        conditions: Vec<(Bytes, Condition)>,
        operations: Vec<(Operation, Option<u64>)>,
    ) -> Result<Version, Error> {
        let mutations = self.mutations(operations.into_iter())?;
        let write = self.conditional(conditions, mutations)?;
        let hlc = self.0.writer.append_if(&write).await?;
        Ok(Version { hlc, origin: self.0.identity.origin() })
    }

    /// The write that happens if all conditions hold.
    pub(super) fn conditional(
        &self,
        conditions: Vec<(Bytes, Condition)>,
        mutations: Vec<Mutation>,
    ) -> Result<Conditional, Error> {
        if conditions.len() > MAX_BATCH_OPERATIONS {
            let said = format!("a batch has at most {MAX_BATCH_OPERATIONS} conditions");
            return Err(Error::new(ErrorKind::TooLarge, said));
        }
        for (key, _) in &conditions {
            self.check_key(key)?;
            self.check_interest(&Mutation::delete(key.clone()))?;
        }
        self.check_write(&mutations)?;
        let asked: usize = conditions.iter().map(|(key, condition)| key.len() + condition.bytes()).sum();
        let limit = self.0.limits.pending_bytes.max(self.0.limits.max_record_bytes);
        if asked > limit {
            let said =
                format!("conditions of {asked} bytes are over the limit of {limit} bytes; ask for versions");
            return Err(Error::new(ErrorKind::TooLarge, said));
        }
        let is_one = conditions.len() == 1;
        let bytes = mutations.iter().map(Mutation::record_bytes).sum();
        Ok(Conditional {
            keys: conditions.iter().map(|(key, _)| key.clone()).collect(),
            bytes,
            held: bytes + asked,
            records: mutations.len(),
            decide: Arc::new(move |look| {
                for (at, (key, condition)) in conditions.iter().enumerate() {
                    if let Some(why) = condition.broken_by(look(key).as_ref()) {
                        let place = if is_one { String::new() } else { format!("condition {at}, from 0: ") };
                        return Err(Error::condition_failed(format!("{place}{why}; nothing is written")));
                    }
                }
                Ok(mutations.clone())
            }),
        })
    }
}
