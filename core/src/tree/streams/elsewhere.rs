//! Forwards appends to the stream's home over the replication link, and waits until the items are replicated back.

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::Mutex;

use super::append::{Append, Appended};
use super::handle::Stream;
use crate::error::{Error, ErrorDetail, ErrorKind};

/// How long a forwarded append waits for its items to arrive. They are already durable at the home.
const PATIENCE: Duration = Duration::from_secs(5);
/// The number of streams whose failed appends are remembered.
const MAX_UNFORWARDED: usize = 16;

/// The latest streams for which an append could not be forwarded, newest first.
#[derive(Debug, Default)]
pub(super) struct UnforwardedAppends(Mutex<VecDeque<String>>);

impl UnforwardedAppends {
    fn note(&self, path: &str) {
        let mut paths = self.0.lock();
        if !paths.iter().any(|known| known == path) {
            paths.push_front(path.to_owned());
            paths.truncate(MAX_UNFORWARDED);
        }
    }

    pub(super) fn paths(&self) -> VecDeque<String> {
        self.0.lock().clone()
    }
}

impl Stream {
    /// Forwards an append to the stream's home. `append` must be validated, with its items encoded as stored values.
    pub(super) async fn send_home(&self, home: &str, append: &Append) -> Result<Appended, Error> {
        self.forward_append(home, append)
            .await
            .inspect_err(|_| self.tree.0.streams.unforwarded.note(self.path()))
    }

    /// Adds the remedy for a lost home to the error of an append, unless the home itself has rejected the items.
    fn with_failover_advice(&self, error: &Error, home: &str) -> Error {
        if !matches!(error.kind(), ErrorKind::Unavailable | ErrorKind::Refused) {
            return error.clone();
        }
        let (path, tree) = (self.path(), &self.tree.identity().tree);
        error.reworded(format!(
            "{error}; if {home} is permanently lost, seal it and run `tidewire streams failover {path:?} --tree {tree}`"
        ))
    }

    async fn forward_append(&self, home: &str, append: &Append) -> Result<Appended, Error> {
        let Ok(replica) = self.tree.comparisons().replica(home) else {
            return Err(self.with_failover_advice(&self.not_home(home), home));
        };
        let items = append.items.iter().map(|item| item.slice(1..)).collect();
        let appended = replica.append(self.path(), &Append { items, ..append.clone() }).await;
        let appended = appended.map_err(|error| match error.detail() {
            Some(ErrorDetail::OutcomeUnknown) => error,
            _ => {
                self.with_failover_advice(&error.reworded(format!("{}: {error}", self.not_home(home))), home)
            }
        })?;
        if let Appended::Done(last) = &appended {
            let mut moved = self.slot.moved.follow();
            let arrives = async {
                loop {
                    moved.mark_seen();
                    if self.local_info()?.is_none_or(|info| info.last.number >= last.number) {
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
