//! [`ReaderMarks`]: when a reader of changes or conflicts emits a `resolved` mark, and what the mark says.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep_until};

use crate::causal::VersionVector;
use crate::contract::{Change, MarkTracker, Outlook, ResolvedMark};
use crate::id::{Hlc, Lsn, Version};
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
    /// Only writes to keys with this prefix count as late.
    pub(super) checked_prefix: Bytes,
    promises: Box<ReaderPromises>,
    /// The oldest late write between the last two marks.
    late: Option<Hlc>,
    /// The newest change that a mark has yet to cover, unless marks are periodic.
    newest: Hlc,
    /// What the last mark lacked to cover the changes before it. The timestamps of idle sites come with their next pulse.
    lacking: VersionVector,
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
    pub(super) fn due(&self, position: Lsn) -> impl Future<Output = ()> + use<> {
        let due_at = self.due_at(position);
        async move {
            match due_at {
                Some(at) => sleep_until(at).await,
                None => std::future::pending().await,
            }
        }
    }

    /// Completes when a mark would cover the changes that the last one did not, and never if it covered them all.
    pub(super) async fn outdated(&mut self, tree: &Tree) {
        if self.lacking.is_empty() {
            return std::future::pending().await;
        }
        let mut moved = tree.0.applied.moved.follow();
        loop {
            moved.mark_seen();
            if tree.covers(&self.lacking) {
                // One more mark is enough, even if it should still fall short.
                self.newest = Hlc::ZERO;
                return;
            }
            moved.changed().await;
        }
    }

    /// Returns the outlook for a periodic mark, if one is due and the reader has reached it. Cancel-safe.
    pub(super) async fn periodic(&mut self, tree: &Tree, position: Lsn) -> Option<Outlook> {
        if self.last.is_some() {
            tree.0.reports.freshness().request();
        }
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
        if self.last.is_some() {
            let mark = self.named(tree);
            self.late = self.promises.note_mark(&mark, position, tree.0.seeds.joined());
        }
        let (frontier, newest) = (self.tracker.frontier(), self.newest);
        let behind = frontier.iter().filter(|(_, hlc)| *hlc < newest);
        self.lacking = behind.map(|(origin, _)| (origin, newest)).collect();
        frontier
    }

    /// Notes for the next mark whether a change is late.
    pub(super) fn examine_change(&mut self, tree: &Tree, change: &Change) {
        let prefix = &self.checked_prefix;
        let spans_prefix = change.end_key.as_ref().is_some_and(|end| change.key < *prefix && prefix < end);
        if self.last.is_none() {
            self.newest = self.newest.max(change.version.hlc);
        } else if spans_prefix || change.key.starts_with(prefix) {
            self.promises.pass_change(change, tree, tree.0.seeds.joined());
        }
    }

    /// Notes for the next mark whether a conflict is late.
    pub(super) fn examine_conflict(&mut self, key: &[u8], lost: Version, winner: Version) {
        if key.starts_with(&self.checked_prefix) {
            self.promises.pass_conflict(lost, winner);
        }
    }

    /// Returns the last mark, with the names of its sites.
    pub(super) fn named(&self, tree: &Tree) -> ResolvedMark {
        let mut mark = self.tracker.mark(&BTreeMap::new(), |origin| tree.origin_name(origin));
        mark.late = self.late;
        mark
    }
}
