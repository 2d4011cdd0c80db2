//! Limits the memory of a tree's streams. Every item takes some until it is trimmed, even if its data is on disk, so
//! without a limit a stream could exhaust it.

use std::time::Duration;

use tokio::time::Instant;

use super::append::Append;
use super::catalog::StreamCatalog;
use super::handle::Stream;
use super::keys::{self};
use crate::contract::stream_keys::is_stream_key;
use crate::error::{Error, ErrorKind};
use crate::tree::handle::Tree;

/// Entries that are counted under one lock.
const COUNTED_AT_ONCE: usize = 4_096;
/// The minimum interval between two searches for the largest stream.
const LOOK_AGAIN: Duration = Duration::from_secs(10);

/// The cached result of the last search: its time, the largest stream, and that stream's size in bytes.
pub(super) type Largest = Option<(Instant, String, u64)>;

impl Stream {
    /// Rejects new items while the tree's streams are at their size limit.
    pub(super) async fn check_room(&self, append: &Append) -> Result<(), Error> {
        if append.items.is_empty() { Ok(()) } else { self.tree.check_room_for_items().await }
    }
}

impl Tree {
    /// Fails while the tree's streams are at their size limit.
    pub(in crate::tree) async fn check_room_for_items(&self) -> Result<(), Error> {
        let (inner, most) = (&self.0, self.0.limits.stream_bytes);
        let kept = u64::try_from(inner.streams.gauges.bytes.get()).unwrap_or_default();
        if most == 0 || kept < most {
            return Ok(());
        }
        // Seeds and moves to disk free memory without updating the gauge, so confirm the size before refusing.
        let kept = inner.applied.read().stream_bytes();
        inner.streams.set_bytes(kept);
        if kept < most {
            return Ok(());
        }
        let (path, bytes) = StreamCatalog::of(self).largest_stream().await;
        let said = format!(
            "the streams of tree {} use {kept} bytes, and streams.max_bytes is {most}: \
             trim or delete some; {path:?} is the largest, with {bytes} bytes",
            inner.identity.tree
        );
        Err(Error::new(ErrorKind::Busy, said))
    }
}

impl StreamCatalog<'_> {
    /// Returns the largest stream and its size in bytes. Concurrent callers share one search.
    async fn largest_stream(&self) -> (String, u64) {
        let mut known = self.streams.largest.lock().await;
        if let Some((at, path, bytes)) = &*known
            && at.elapsed() < LOOK_AGAIN
        {
            return (path.clone(), *bytes);
        }
        let (mut largest, mut now) = ((String::new(), 0), (String::new(), 0));
        let mut after = keys::of_prefix("");
        while let Some(last) = self.count_some(&after, &mut |path, bytes| {
            if now.0 != path {
                now = (path.to_owned(), 0);
            }
            now.1 += bytes;
            if now.1 > largest.1 {
                largest.clone_from(&now);
            }
        }) {
            after = last;
            tokio::task::yield_now().await;
        }
        *known = Some((Instant::now(), largest.0.clone(), largest.1));
        largest
    }

    /// Counts the next stream entries after a key. Returns the last key that was counted.
    fn count_some(&self, after: &[u8], count: &mut dyn FnMut(&str, u64)) -> Option<Vec<u8>> {
        self.keys.applied.settle();
        let state = self.keys.applied.read();
        let (mut left, mut last) = (COUNTED_AT_ONCE, None);
        state.walk(
            |key| key <= after,
            |entry| {
                if left == 0 || !is_stream_key(entry.key()) {
                    return false;
                }
                left -= 1;
                last = Some(entry.key());
                if let Some((path, ..)) = keys::parse(entry.key()).filter(|_| entry.is_live()) {
                    count(path, entry.resident_bytes() as u64);
                }
                true
            },
        );
        last.map(<[u8]>::to_vec)
    }
}
