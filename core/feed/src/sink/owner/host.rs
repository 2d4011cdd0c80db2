//! [`SinkHost`]: what a sink with an owner or with `min_replicas` needs from its tree, in addition to the log.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;

use super::corrections::DropListener;
use super::items::contract::StreamItems;
use super::ownership::{Ownership, SinkReport};
use crate::causal::VersionVector;
use crate::contract::Change;
use crate::dead_letters::{DroppedWrites, Letter, Stretch};
use crate::error::Error;
use crate::id::{ClusterId, Hlc, OriginTag, SinkName};
use crate::reports::ReportBoard;

/// Connects a sink to the other sites of its tree. A tree implements this trait.
#[async_trait]
pub trait SinkHost: Send + Sync + 'static {
    /// Returns what the other sites last reported about their sinks.
    fn heard_sinks(&self) -> Vec<(ClusterId, SinkReport)>;

    /// Returns what this site knows about the other copies of the tree.
    fn report_board(&self) -> &ReportBoard;

    /// Replaces or withdraws what this site reports about a sink.
    fn report_sink(&self, sink: &SinkName, report: Option<SinkReport>);

    /// Returns a future that completes when the report of another site changes after this call.
    fn next_report(&self) -> BoxFuture<'static, ()>;

    /// Like [`next_report`](Self::next_report), but also completes on each acknowledgement from a peer.
    fn next_acknowledgement(&self) -> BoxFuture<'static, ()>;

    /// Returns the part of `held`, which this site has, that at least `sites` sites have.
    fn replicated_part(&self, sites: usize, held: &VersionVector) -> VersionVector;

    /// Returns whether a source has collected other trees into this one.
    fn has_copies(&self) -> bool;

    /// Returns the other sites from which writes may still arrive.
    fn other_writers(&self) -> Vec<OriginTag>;

    /// Reads the replicated key that names the owner of a sink.
    fn owner_key(&self, sink: &SinkName) -> Option<Ownership>;

    /// Returns when that key was written, in milliseconds since 1970, or `None` if there is none.
    fn owner_key_ms(&self, sink: &SinkName) -> Option<u64>;

    /// Writes or deletes that key. Does nothing on a site that cannot hold internal keys.
    ///
    /// # Errors
    /// Fails like any other write.
    async fn write_owner_key(&self, sink: &SinkName, ownership: Option<&Ownership>) -> Result<(), Error>;

    /// Returns the items of the streams whose paths match one of `patterns`.
    fn stream_items(&self, patterns: &[String]) -> Arc<dyn StreamItems>;

    /// Returns the records that are dead letters of the tree.
    fn parked_records(&self) -> Vec<(OriginTag, Stretch)>;

    /// Returns those dead letters with their contents.
    fn parked_letters(&self) -> Vec<Letter>;

    /// Registers the listener to call before one of them is dropped. It is removed when the sink's report is withdrawn.
    fn watch_drops(&self, sink: &SinkName, listener: DropListener);

    /// Returns the dropped writes and deletes that no newer write of their key has replaced.
    fn lacking_writes(&self) -> DroppedWrites;

    /// Returns up to `limit` keys in the range delete `range` that a later record has written. They are greater than
    /// `after`, and not greater than `last`.
    fn rewritten(
        &self,
        range: &Change,
        after: Option<&[u8]>,
        last: Option<&[u8]>,
        limit: usize,
    ) -> Vec<Bytes>;

    /// Returns up to `limit` of the `wanted` keys in the range delete `range` that an older delete had already removed.
    /// They are greater than `after`, and not greater than `last`.
    fn deleted_before(
        &self,
        range: &Change,
        page: (Option<&[u8]>, Option<&[u8]>),
        limit: usize,
        wanted: &dyn Fn(&[u8]) -> bool,
    ) -> Vec<Bytes>;

    /// Returns whether `key` has a newer write than the range delete `range`, or an earlier record in the log is a
    /// newer range delete of it.
    fn outlives(&self, key: &[u8], range: &Change) -> bool;

    /// Returns the timestamp of the newest range delete that the tree remembers, or zero.
    fn newest_range_delete(&self) -> Hlc;

    /// Returns the newest write of each origin that the current value of a change to a merged value depends on.
    fn writes_in_value(&self, change: &Change) -> VersionVector;
}
