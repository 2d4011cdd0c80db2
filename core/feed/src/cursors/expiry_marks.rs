//! [`ExpiryMarks`]: for each sink that deletes expired values, the time up to which it has done so.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::error::{Error, ErrorKind};
use crate::id::TreeName;
use crate::meta::{MetaChange, MetaStore, keys};

/// The stored expiry marks of one tree's sinks, in milliseconds since 1970.
///
/// A sink's destination has no value whose deadline is at or before the mark. The tree must keep values with a later
/// deadline, even if they have expired, because the sink has yet to learn their keys.
pub struct ExpiryMarks {
    meta: Arc<dyn MetaStore>,
    prefix: String,
    marks: Mutex<BTreeMap<String, u64>>,
}

impl ExpiryMarks {
    pub(super) async fn open(meta: Arc<dyn MetaStore>, tree: &TreeName) -> Result<Self, Error> {
        let (prefix, mut marks) = (keys::EXPIRY.of(tree), BTreeMap::new());
        for (key, value) in meta.list(&prefix).await? {
            let mark = std::str::from_utf8(&value).ok().and_then(|text| text.parse().ok());
            let mark = mark.ok_or_else(|| {
                Error::new(ErrorKind::Corrupt, format!("the stored time {key} cannot be read"))
            })?;
            marks.insert(key[prefix.len()..].to_owned(), mark);
        }
        Ok(Self { meta, prefix, marks: Mutex::new(marks) })
    }

    /// Returns the mark of a sink, or `None` if the sink does not delete expired values.
    pub fn get(&self, consumer: &str) -> Option<u64> {
        self.marks.lock().get(consumer).copied()
    }

    /// Returns the sink with the lowest mark among those that `counts` accepts.
    pub fn lowest(&self, counts: impl Fn(&str) -> bool) -> Option<(String, u64)> {
        let marks = self.marks.lock();
        let lowest = marks.iter().filter(|(consumer, _)| counts(consumer)).min_by_key(|(_, mark)| **mark);
        lowest.map(|(consumer, mark)| (consumer.clone(), *mark))
    }

    /// Gives a sink a mark of zero unless it has one, or removes its mark. Call it before the sink starts.
    ///
    /// # Errors
    /// Fails if the change cannot be stored.
    pub async fn set_enabled(&self, consumer: &str, is_enabled: bool) -> Result<(), Error> {
        match (self.get(consumer), is_enabled) {
            (None, true) => self.store(consumer, 0, None).await?,
            (Some(_), false) => {
                self.meta.commit(vec![self.removal(consumer)]).await?;
                self.forget(consumer);
            }
            _ => {}
        }
        Ok(())
    }

    /// Stores the mark of a sink, in one transaction with `fence`.
    pub(crate) async fn store(
        &self,
        consumer: &str,
        mark: u64,
        fence: Option<MetaChange>,
    ) -> Result<(), Error> {
        if self.get(consumer) != Some(mark) {
            let put = MetaChange::put(format!("{}{consumer}", self.prefix), mark.to_string());
            self.meta.commit(fence.into_iter().chain([put]).collect()).await?;
            self.marks.lock().insert(consumer.to_owned(), mark);
        }
        Ok(())
    }

    /// Returns the change that removes a mark. Call [`forget`](Self::forget) once it is stored.
    pub(super) fn removal(&self, consumer: &str) -> MetaChange {
        MetaChange::delete(format!("{}{consumer}", self.prefix))
    }

    pub(super) fn forget(&self, consumer: &str) {
        self.marks.lock().remove(consumer);
    }
}
