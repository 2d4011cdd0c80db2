//! [`Condition`]: a requirement on a key that must hold for a write to be applied.
//!
//! A condition is checked only on the site that receives the write. Two sites can both accept conflicting writes at the
//! same time, in which case the higher version wins.

use bytes::Bytes;

use super::batch::Batch;
use super::delete_where::ValueFilter;
use super::operation::Operation;
use crate::error::{Error, ErrorKind};
use crate::id::Version;
use crate::limits::MAX_BATCH_OPERATIONS;
use crate::tree::handle::Tree;
use crate::tree::{ReadPosition, Transaction, ValueType};

/// A requirement on a key that must hold for a write to be applied. An expired value counts as absent.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Condition {
    /// The key has no value.
    Absent,
    /// The key has a value.
    Present,
    /// The key has a plain value with this version.
    Version(Version),
    /// The key has this value.
    Value(Bytes),
    /// No write, seed or replayed dead letter has changed the key since this position, which a [`Page`](crate::tree::Page)
    /// or a [`Transaction`] of this site gave. Works for keys of any type. Expiry is not a change.
    Unchanged(ReadPosition),
    /// The key has a plain value or a counter that matches this filter, such as a
    /// [field of a JSON value](ValueFilter::json_field).
    Matches(ValueFilter),
}

impl Condition {
    fn bytes(&self) -> usize {
        match self {
            Self::Value(value) => value.len(),
            Self::Matches(filter) => filter.bytes(),
            _ => 0,
        }
    }

    pub(super) fn reads_value(&self) -> bool {
        matches!(self, Self::Value(_) | Self::Matches(_))
    }

    /// Returns the reason why the condition fails for a key, or `None` if it holds.
    fn broken_in(&self, transaction: &Transaction<'_>, key: &[u8]) -> Result<Option<&'static str>, Error> {
        Ok(match (self, transaction.shown(key)) {
            (Self::Unchanged(since), _) => {
                (!transaction.is_unchanged(key, since)).then_some("the key may have changed")
            }
            (Self::Absent, None) | (Self::Present, Some(_)) => None,
            (Self::Absent, Some(_)) => Some("the key has a value"),
            (_, None) => Some("the key has no value"),
            (Self::Version(_), Some((info, _))) if info.value_type != ValueType::Plain => {
                Some("the key has a merged value, which no version identifies")
            }
            (Self::Version(wanted), Some((info, _))) => {
                (info.version != *wanted).then_some("the key has a different version")
            }
            (Self::Value(wanted), Some((_, value))) => {
                (transaction.read_text(value)?[..] != wanted[..]).then_some("the key has a different value")
            }
            (Self::Matches(_), Some((info, _))) if info.value_type.is_collection() => {
                Some("the key has a collection, which no filter matches")
            }
            (Self::Matches(filter), Some((_, value))) => {
                (!filter.matches(&transaction.read_text(value)?)).then_some("the key's value does not match")
            }
        })
    }
}

impl Tree {
    /// Sets a key if a condition holds for it (compare-and-set). Returns the version once the write is durable and
    /// visible.
    ///
    /// The condition is checked on this site only, so it does not see writes of other sites that have not arrived yet.
    /// As with any conflict, the higher version wins.
    ///
    /// # Errors
    /// Returns `Conflict` with the detail [`ConditionFailed`](crate::error::ErrorDetail::ConditionFailed) if the
    /// condition does not hold. Nothing is written in that case. Otherwise fails like [`put`](Self::put).
    pub async fn put_if(
        &self,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
        condition: Condition,
    ) -> Result<Version, Error> {
        let key = key.into();
        let (operations, conditions) =
            (vec![(Operation::Set(key.clone(), value.into()), None)], vec![(key, condition)]);
        let batch = Batch { operations, conditions, ..Batch::default() };
        Ok(self.commit_with(batch, None).await?.version)
    }

    /// Validates the conditions of a batch, and returns their size in bytes.
    pub(super) fn check_conditions(&self, conditions: &[(Bytes, Condition)]) -> Result<usize, Error> {
        if conditions.len() > MAX_BATCH_OPERATIONS {
            let said = format!("a batch can have at most {MAX_BATCH_OPERATIONS} conditions");
            return Err(Error::new(ErrorKind::TooLarge, said));
        }
        for (key, _) in conditions {
            Self::check_key(key)?;
            self.check_covers(key)?;
        }
        let asked: usize = conditions.iter().map(|(key, condition)| key.len() + condition.bytes()).sum();
        let limit = self.0.limits.pending_bytes.max(self.0.limits.max_record_bytes);
        if asked > limit {
            let said = format!(
                "conditions of {asked} bytes are over the limit of {limit} bytes; \
                 compare versions instead of values"
            );
            return Err(Error::new(ErrorKind::TooLarge, said));
        }
        Ok(asked)
    }
}

/// The source of the error of a batch that has several conditions, one of which does not hold.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct FailedCondition {
    /// The position of the condition in the batch.
    pub index: usize,
    message: String,
}

/// Fails with the first condition that does not hold.
pub(super) fn require_all(
    transaction: &Transaction<'_>,
    conditions: &[(Bytes, Condition)],
) -> Result<(), Error> {
    for (at, (key, condition)) in conditions.iter().enumerate() {
        transaction.check_at_home()?;
        if let Some(why) = condition.broken_in(transaction, key)? {
            let message = format!("{why}; nothing was written");
            if conditions.len() == 1 {
                return Err(Error::condition_failed(message));
            }
            let error = Error::condition_failed(format!("condition {at} (from 0)"));
            return Err(error.with_source(FailedCondition { index: at, message }));
        }
    }
    Ok(())
}
