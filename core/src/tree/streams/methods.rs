//! The methods of [`Tree`] for streams, and [`StreamAdmin`]. Each hands its work to the part that owns it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::catalog::{StreamCatalog, stored_prefixes};
use super::consumed::OldestTrim;
use super::expiring::resume_upkeep;
use super::failover::stream_of_letter;
use super::handle::{Stream, StreamInfo};
use super::key_streams::KeyGap;
use crate::dead_letters::Letter;
use crate::error::Error;
use crate::id::{ClusterId, Hlc};
use crate::tree::handle::Tree;
use crate::tree::streams::Streams;

/// The part of a tree that lets its site configure and inspect all its streams.
#[derive(Clone, Copy)]
pub struct StreamAdmin<'a> {
    pub(super) tree: &'a Tree,
    pub(super) streams: &'a Arc<Streams>,
}

impl Tree {
    #[doc(hidden)]
    pub fn stream_admin(&self) -> StreamAdmin<'_> {
        StreamAdmin { tree: self, streams: &self.0.streams }
    }

    /// Returns a handle to the stream at `path`, such as `mail/eu`. Does not read or write anything.
    pub fn stream(&self, path: impl Into<String>) -> Stream {
        Stream::new(self, path.into())
    }

    /// Lists up to `limit` streams whose paths start with `prefix`, in path order. If `after` is set, the list starts
    /// after that path.
    ///
    /// # Errors
    /// Fails like [`Stream::info`].
    pub fn streams(&self, prefix: &str, after: Option<&str>, limit: usize) -> Result<Vec<StreamInfo>, Error> {
        self.check_complete()?;
        self.local_streams(prefix, after, limit)
    }

    /// Like [`streams`](Self::streams), for Tidewire's own work, which also looks at an incomplete tree.
    ///
    /// # Errors
    /// Returns `Conflict` if a stream was written by a newer version of Tidewire.
    #[doc(hidden)]
    pub fn local_streams(
        &self,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<StreamInfo>, Error> {
        let mut paths = StreamCatalog::of(self).paths(prefix, after);
        let mut found = Vec::new();
        while found.len() < limit {
            let Some(path) = paths.next() else { break };
            found.extend(self.stream(path).local_info()?);
        }
        Ok(found)
    }

    /// Returns the path prefixes that a client means by `written`. A slash at the end of a prefix is significant.
    #[doc(hidden)]
    pub fn stream_prefixes(written: &str) -> impl Iterator<Item = &str> {
        stored_prefixes(written)
    }

    /// Returns the path of the stream that all records of a dead letter belong to, if there is one.
    #[doc(hidden)]
    pub fn stream_of_letter(letter: &Letter) -> Option<&str> {
        stream_of_letter(letter)
    }

    /// Records that a peer has no writes of this site that are missing here.
    pub(in crate::tree) fn meet(&self, peer: &ClusterId) {
        self.0.streams.meet(peer);
        self.confirm_instances();
    }
}

impl StreamAdmin<'_> {
    /// Returns the path of the stream that a client means by `written`.
    pub fn stream_path(self, written: &str) -> &str {
        StreamCatalog::of(self.tree).stored_path(written)
    }

    /// Sets the peers that this tree is replicated to.
    pub fn declare_receivers(self, receivers: BTreeSet<ClusterId>) {
        let mut others = self.tree.sealed_origins();
        others.extend(self.tree.0.known.get().origins.keys().copied());
        for asked in receivers.iter().chain([&self.tree.0.identity.cluster]) {
            others.remove(&asked.tag());
        }
        self.streams.set_receivers(receivers, !others.is_empty());
        self.tree.confirm_instances();
    }

    /// Makes the streams whose current epoch began at or before `end` continue in a new one.
    pub fn set_restore_end(self, end: Hlc) {
        // If the clock is behind `end`, every append would otherwise begin an epoch.
        self.streams.set_restore_end(end.min(self.tree.0.clock.last()));
    }

    /// Keeps streams and consumers from being created while `is_incomplete` returns true. Only the first call counts.
    pub fn set_catch_up_check(self, is_incomplete: impl Fn() -> bool + Send + Sync + 'static) {
        self.streams.set_catch_up_check(Box::new(is_incomplete));
    }

    /// Returns the latest streams for which an append could not be forwarded, each with its current home.
    pub fn unforwarded_streams(self) -> Vec<(String, String)> {
        let with_home =
            |path: String| self.tree.stream(path).local_info().ok()?.map(|info| (info.path, info.home));
        self.streams.unforwarded.paths().into_iter().filter_map(with_home).collect()
    }

    /// Returns a stream that can expire early, because its home has not learned of a read on this site.
    pub fn unrenewed_stream(self) -> Option<Arc<str>> {
        self.streams.missed_visits.find_endangered(self.tree)
    }

    /// Returns the maximum size of an append in bytes, including the keys of its items.
    pub fn max_append_bytes(self) -> usize {
        self.tree.0.limits.pending_bytes.max(self.tree.0.limits.max_record_bytes)
    }

    /// Returns the trim of finished items that has been waiting longest for other sites.
    pub fn oldest_waiting_trim(self) -> Option<OldestTrim> {
        self.streams.unfinished_rules.lock().oldest_trim()
    }

    /// Returns a stream and its error if the rules could not be applied for `after`.
    pub fn failing_stream_rule(self, after: Duration) -> Option<(Arc<str>, Error)> {
        self.streams.unfinished_rules.lock().failure_lasting(after)
    }

    /// Returns the gaps in key streams that have lasted for at least `after`.
    pub fn key_stream_gaps(self, after: Duration) -> Vec<KeyGap> {
        // A site that has only received its streams from peers has not started their background tasks yet.
        if tokio::runtime::Handle::try_current().is_ok() {
            resume_upkeep(self.tree);
        }
        self.streams.key_streams.gaps(after)
    }

    /// Returns the paths of the streams that lack items and whose import has made no progress for `after`.
    pub fn half_loaded_streams(self, after: Duration) -> Vec<String> {
        self.streams.loads.stalled(after, |path| self.tree.stream(path))
    }
}
