//! [`Filter`], which selects records by their headers and keys, but never by their values.

use bytes::Bytes;

use crate::id::{OriginTag, PartitionId};
use crate::record::merged::visible_key;
use crate::record::{Kind, RecordView};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
enum Keys {
    #[default]
    All,
    /// From a key up to, and without, another.
    Range(Bytes, Option<Bytes>),
}

/// The conditions that select the records of a read. A record must meet all of them. Maintenance records are excluded
/// unless their kind is requested.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filter {
    kinds: Option<Vec<Kind>>,
    origins: Option<Vec<OriginTag>>,
    partitions: Option<Vec<PartitionId>>,
    keys: Keys,
}

impl Filter {
    /// Creates a filter that matches every record except maintenance records.
    pub fn all() -> Self {
        Self::default()
    }

    /// Matches all record kinds, including maintenance records.
    #[must_use]
    pub fn maintenance(self) -> Self {
        self.kinds([Kind::Set, Kind::Delete, Kind::DeleteRange, Kind::Mark])
    }

    /// Matches only records of these kinds.
    #[must_use]
    pub fn kinds(mut self, kinds: impl IntoIterator<Item = Kind>) -> Self {
        self.kinds = Some(kinds.into_iter().collect());
        self
    }

    /// Matches only records that were first committed at these sites.
    #[must_use]
    pub fn origins(mut self, origins: impl IntoIterator<Item = OriginTag>) -> Self {
        self.origins = Some(origins.into_iter().collect());
        self
    }

    /// Matches only records in these partitions.
    #[must_use]
    pub fn partitions(mut self, partitions: impl IntoIterator<Item = PartitionId>) -> Self {
        self.partitions = Some(partitions.into_iter().collect());
        self
    }

    /// Matches only keys that start with `prefix`, and range deletes that overlap them.
    #[must_use]
    pub fn prefix(mut self, prefix: impl Into<Bytes>) -> Self {
        let prefix = prefix.into();
        let end = behind(&prefix);
        self.keys = Keys::Range(prefix, end);
        self
    }

    /// Matches only keys in the range `from..to`, and range deletes that overlap it. If `to` is `None`, the range has
    /// no upper bound.
    #[must_use]
    pub fn keys(mut self, from: impl Into<Bytes>, to: Option<Bytes>) -> Self {
        self.keys = Keys::Range(from.into(), to);
        self
    }

    /// Whether records of a partition of an origin can be wanted.
    pub(crate) fn may_want(&self, origin: OriginTag, partition: PartitionId) -> bool {
        self.origins.as_ref().is_none_or(|origins| origins.contains(&origin))
            && self.partitions.as_ref().is_none_or(|partitions| partitions.contains(&partition))
    }

    /// Whether it leaves out whole partitions or origins, so that an index may help.
    pub(crate) fn is_narrow(&self) -> bool {
        self.origins.is_some() || self.partitions.is_some()
    }

    /// Returns `true` if `record` matches. The caller has already checked its block with `may_want`.
    #[inline]
    pub(super) fn wants(&self, record: &RecordView<'_>) -> bool {
        let kind = match &self.kinds {
            Some(kinds) => kinds.contains(&record.kind),
            None => record.kind != Kind::Mark,
        };
        let partition =
            || self.partitions.as_ref().is_none_or(|partitions| partitions.contains(&record.partition));
        kind && self.wants_key(record) && partition()
    }

    #[inline]
    fn wants_key(&self, record: &RecordView<'_>) -> bool {
        let Keys::Range(from, to) = &self.keys else { return true };
        let key = visible_key(record.key);
        if to.as_ref().is_some_and(|to| key[..] >= to[..]) {
            return false;
        }
        match record.end_key {
            Some(end) => end > &from[..],
            None => key[..] >= from[..],
        }
    }
}

/// The first key behind all that begin with a prefix.
fn behind(prefix: &[u8]) -> Option<Bytes> {
    let kept = prefix.len() - prefix.iter().rev().take_while(|byte| **byte == 0xff).count();
    let (last, head) = prefix[..kept].split_last()?;
    Some([head, &[last + 1]].concat().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_is_the_range_of_keys_that_begin_so() {
        assert_eq!(behind(b"ab"), Some(Bytes::from_static(b"ac")));
        assert_eq!(behind(b"a\xff\xff"), Some(Bytes::from_static(b"b")));
        assert_eq!(behind(b"\xff"), None);
        assert_eq!(behind(b""), None);
    }
}
