//! Forwards appends to the stream's home over the replication link, and waits until the items are replicated back.

use std::time::Duration;

use super::append::{Append, Appended};
use super::handle::Stream;
use crate::error::{Error, ErrorDetail};
use crate::tree::handle::Tree;

/// How long a forwarded append waits for its items to arrive. They are already durable at the home.
const PATIENCE: Duration = Duration::from_secs(5);
/// The number of streams whose failed appends are remembered.
const MAX_UNFORWARDED: usize = 16;

impl Tree {
    /// Returns the latest streams for which an append could not be forwarded, each with its current home.
    #[doc(hidden)]
    pub fn unforwarded_streams(&self) -> Vec<(String, String)> {
        let paths = self.0.streams.unforwarded.lock().clone();
        let with_home = |path: String| self.stream(path).info().ok()?.map(|info| (info.path, info.home));
        paths.into_iter().filter_map(with_home).collect()
    }

    /// Returns the maximum size of an append in bytes, including the keys of its items.
    #[doc(hidden)]
    pub fn max_append_bytes(&self) -> usize {
        self.0.limits.pending_bytes.max(self.0.limits.max_record_bytes)
    }
}

impl Stream {
    /// Forwards an append to the stream's home. `append` must be validated, with its items encoded as stored values.
    pub(super) async fn send_home(&self, home: &str, append: &Append) -> Result<Appended, Error> {
        self.forward_append(home, append).await.inspect_err(|_| self.note_unforwarded())
    }

    fn note_unforwarded(&self) {
        let mut paths = self.tree.0.streams.unforwarded.lock();
        if !paths.iter().any(|path| path == self.path()) {
            paths.push_front(self.path().to_owned());
            paths.truncate(MAX_UNFORWARDED);
        }
    }

    async fn forward_append(&self, home: &str, append: &Append) -> Result<Appended, Error> {
        let Ok(replica) = self.tree.replica(home) else { return Err(self.not_home(home)) };
        let items = append.items.iter().map(|item| item.slice(1..)).collect();
        let appended = replica.append(self.path(), &Append { items, ..append.clone() }).await;
        let appended = appended.map_err(|error| match error.detail() {
            Some(ErrorDetail::OutcomeUnknown) => error,
            _ => error.reworded(format!("{}: {error}", self.not_home(home))),
        })?;
        if let Appended::Done(last) = &appended {
            let mut moved = self.slot.moved.follow();
            let arrives = async {
                loop {
                    moved.get();
                    if self.info()?.is_none_or(|info| info.last.number >= last.number) {
                        return Ok::<(), Error>(());
                    }
                    moved.changed().await;
                }
            };
            if let Ok(failed) = tokio::time::timeout(self.tree.timeout_for(home, PATIENCE), arrives).await {
                failed?;
            }
        }
        Ok(appended)
    }
}
