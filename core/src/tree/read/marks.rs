//! [`ReaderMarks`]: when a reader of changes or conflicts emits a `resolved` mark, and what the mark says.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep_until};

use crate::causal::VersionVector;
use crate::contract::{Change, MarkTracker, Outlook, ResolvedMark};
use crate::id::{Lsn, Version};
use crate::sink::ReaderPromises;
use crate::tree::handle::Tree;

/// The time between two periodic marks while the log grows.
const BUSY_INTERVAL: Duration = Duration::from_secs(1);
/// The time between two periodic marks while it does not.
const IDLE_INTERVAL: Duration = Duration::from_secs(5);

/// The marks of one reader.
#[derive(Debug, Default)]
pub(super) struct ReaderMarks {
    tracker: MarkTracker,
    /// When the last mark was made, and at which position. `None` unless marks are periodic.
    last: Option<(Instant, Lsn)>,
    /// The outlook for the next periodic mark, which is emitted once the reader has reached it.
    pending: Option<Outlook>,
    /// The prefix of the keys whose late writes are reported. `None` if the reader does not rely on its marks.
    pub(super) checked_prefix: Option<Bytes>,
    pub(super) promises: Arc<ReaderPromises>,
}

impl ReaderMarks {
    /// Makes marks periodic, for a reader that is at `position`.
    pub(super) fn make_periodic(&mut self, position: Lsn) {
        self.last = Some((Instant::now(), position));
    }

    fn due_at(&self, position: Lsn) -> Option<Instant> {
        let (at, marked) = self.last.filter(|_| self.pending.is_none())?;
        Some(at + if position > marked { BUSY_INTERVAL } else { IDLE_INTERVAL })
    }

    /// Completes when it is time to call [`periodic`](Self::periodic) for a reader that stays at `position`.
    pub(super) async fn due(&self, position: Lsn) {
        match self.due_at(position) {
            Some(at) => sleep_until(at).await,
            None => std::future::pending().await,
        }
    }

    /// Returns the outlook for a periodic mark, if one is due and the reader has reached it. Cancel-safe.
    pub(super) async fn periodic(&mut self, tree: &Tree, position: Lsn) -> Option<Outlook> {
        if self.due_at(position).is_some_and(|at| at <= Instant::now()) {
            self.pending = Some(Outlook::of(tree).await);
        }
        let outlook = self.pending.take_if(|outlook| outlook.end() <= position)?;
        self.make_periodic(position);
        Some(outlook)
    }

    /// Makes a mark from an outlook that the reader has reached, and returns its frontier.
    pub(super) fn mark(&mut self, tree: &Tree, outlook: Outlook, position: Lsn) -> VersionVector {
        self.tracker.advance(outlook, position);
        self.last = self.last.map(|_| (Instant::now(), position));
        if self.checked_prefix.is_some() {
            self.promises.note_mark(&self.named(tree), position, tree.0.seeds.joined());
        }
        self.tracker.frontier()
    }

    /// Tells health if the reader gets a change that one of its marks has covered.
    pub(super) fn examine_change(&self, tree: &Tree, change: &Change) {
        let Some(prefix) = &self.checked_prefix else { return };
        let spans_prefix = change.end_key.as_ref().is_some_and(|end| change.key < *prefix && prefix < end);
        let is_wanted = spans_prefix || change.key.starts_with(prefix);
        if is_wanted && self.promises.pass_change(change, tree, tree.0.seeds.joined()) {
            tree.0.readers.note_late(change.version.origin);
        }
    }

    /// Tells health if the reader gets a conflict between two writes that its marks have covered.
    pub(super) fn examine_conflict(&self, tree: &Tree, key: &[u8], lost: Version, winner: Version) {
        let is_wanted = self.checked_prefix.as_ref().is_some_and(|prefix| key.starts_with(prefix));
        if is_wanted && self.promises.pass_conflict([lost, winner]) {
            tree.0.readers.note_late(lost.origin);
        }
    }

    /// Returns the last mark, with the names of its sites.
    pub(super) fn named(&self, tree: &Tree) -> ResolvedMark {
        self.tracker.mark(&BTreeMap::new(), |origin| tree.origin_name(origin))
    }
}
