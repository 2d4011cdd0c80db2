//! Deletes a range of keys.

use bytes::Bytes;

use crate::contract::stream_keys::{BEHIND_STREAMS, STREAMS};
use crate::error::{Error, ErrorKind};
use crate::id::Version;
use crate::record::Mutation;
use crate::tree::handle::Tree;

impl Tree {
    /// Deletes all keys from `from` (inclusive) to `to` (exclusive), as a single write with one version.
    ///
    /// On every site, the delete removes the writes in the range that have a lower version, including those that arrive
    /// later. Newer writes and streams are not affected.
    ///
    /// # Errors
    /// Fails like [`put`](Self::put), and also returns:
    /// - `Invalid` if `from` is not less than `to`.
    /// - `TooLarge` if the range contains more keys than `range_delete_keys`. Delete it in smaller ranges. Keys that
    ///   are written during the call are not counted. The counters and collections in the range may have at
    ///   most 10,000 entries together.
    pub async fn delete_range(&self, from: impl Into<Bytes>, to: impl Into<Bytes>) -> Result<Version, Error> {
        let (from, to) = (from.into(), to.into());
        check_range(&from, &to)?;
        let mut ranges = beside_streams(&from, &to);
        if ranges.is_empty() {
            // The range contains only stream keys. Pass it on, so that the write check rejects it.
            ranges.push((from, to));
        }
        let limit = self.0.limits.range_delete_keys();
        self.0.applied.settle();
        let held: usize = {
            let state = self.0.applied.read();
            ranges
                .iter()
                .map(|(from, to)| state.count_within(&from[..]..&to[..], limit.saturating_add(1)))
                .sum()
        };
        if held > limit {
            let said = format!("the range holds more than {limit} keys; delete it in smaller ranges");
            return Err(Error::new(ErrorKind::TooLarge, said));
        }
        self.write(ranges.into_iter().map(|(from, to)| Mutation::delete_range(from, to)).collect()).await
    }
}

/// Checks that both ends of a range are valid keys, and that it is not empty.
pub(super) fn check_range(from: &[u8], to: &[u8]) -> Result<(), Error> {
    Tree::check_key(from)?;
    Tree::check_key(to)?;
    if from >= to {
        return Err(Error::new(
            ErrorKind::Invalid,
            "`from` must be less than `to`: the range includes `from` and excludes `to`",
        ));
    }
    Ok(())
}

/// Returns the parts of a range before and after the keys that are reserved for streams.
fn beside_streams(from: &Bytes, to: &Bytes) -> Vec<(Bytes, Bytes)> {
    let before = (from.clone(), to.clone().min(Bytes::from_static(&STREAMS)));
    let behind = (from.clone().max(Bytes::from_static(&BEHIND_STREAMS)), to.clone());
    [before, behind].into_iter().filter(|(from, to)| from < to).collect()
}
