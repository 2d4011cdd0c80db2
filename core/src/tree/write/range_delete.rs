//! Deletes a range of keys.

use bytes::Bytes;

use crate::contract::stream_keys::{BEHIND_STREAMS, STREAMS};
use crate::error::{Error, ErrorKind};
use crate::id::Version;
use crate::record::Mutation;
use crate::tree::handle::Tree;

impl Tree {
    /// Deletes the keys from `from` up to, and without, `to`: one write with one version. It removes writes with a
    /// lower version on every cluster, also those that arrive there later; a newer write stays, and so do streams.
    ///
    /// # Errors
    /// As [`put`](Self::put); `Invalid` when `from` is not below `to`; `TooLarge` when the range holds more keys than
    /// `range_delete_keys`: delete it in smaller ranges. Writes that come in meanwhile are not counted.
    pub async fn delete_range(&self, from: impl Into<Bytes>, to: impl Into<Bytes>) -> Result<Version, Error> {
        let (from, to) = (from.into(), to.into());
        self.check_key(&from)?;
        self.check_key(&to)?;
        if from >= to {
            return Err(Error::new(
                ErrorKind::Invalid,
                "a range ends behind its beginning: `from` is its first key, `to` the key after its last",
            ));
        }
        let mut ranges = beside_streams(&from, &to);
        if ranges.is_empty() {
            // Refused as a write of the keys of a stream.
            ranges.push((from, to));
        }
        let limit = self.0.limits.range_delete_keys;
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

/// The parts of a range that lie before and behind the keys of streams.
fn beside_streams(from: &Bytes, to: &Bytes) -> Vec<(Bytes, Bytes)> {
    let before = (from.clone(), to.clone().min(Bytes::from_static(&STREAMS)));
    let behind = (from.clone().max(Bytes::from_static(&BEHIND_STREAMS)), to.clone());
    [before, behind].into_iter().filter(|(from, to)| from < to).collect()
}
