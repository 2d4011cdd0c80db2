//! [`KeptLines`]: buffers lines that may have to be written again if another program changes the file. Does no I/O.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use super::tail_note::TailNote;

/// How long lines are kept after they became durable. Log rotation with `copytruncate` copies a file and then empties
/// it, and an editor reads it and then replaces it. A line written between the two steps would be lost.
pub(super) const RECENT: Duration = Duration::from_secs(5);
/// The maximum size of the durable lines that are kept.
pub(super) const RECENT_BYTES: usize = 16 * 1024 * 1024;
/// The number of unsynced bytes that forces a sync, even in the middle of a batch.
pub(super) const UNSYNCED_BYTES: usize = 16 * 1024 * 1024;

/// What appended lines contain.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LineKind {
    Changes,
    /// A `resolved` mark. Losing it is harmless, because the next one replaces it.
    Mark,
}

/// The newest lines, in the order of the log.
#[derive(Default)]
pub(super) struct KeptLines {
    /// Durable lines, each with the time until which they are kept.
    recent: VecDeque<(Instant, Bytes)>,
    recent_bytes: usize,
    /// When the newest lines that did not fit into `recent` would have expired.
    evicted_until: Option<Instant>,
    /// The last lines of an earlier process, which cannot be repeated, and the time until which they count as recent.
    earlier: Option<(Instant, TailNote)>,
    /// Not known to be durable.
    unsynced: Vec<Bytes>,
    unsynced_bytes: usize,
    has_unsynced_changes: bool,
    /// When the newest durable lines other than marks expire.
    changes_until: Option<Instant>,
}

impl KeptLines {
    /// Records lines that were appended.
    pub(super) fn push(&mut self, lines: Bytes, kind: LineKind) {
        self.has_unsynced_changes |= kind == LineKind::Changes;
        self.unsynced_bytes += lines.len();
        self.unsynced.push(lines);
    }

    /// Whether the unsynced lines have reached [`UNSYNCED_BYTES`].
    pub(super) fn must_sync(&self) -> bool {
        self.unsynced_bytes >= UNSYNCED_BYTES
    }

    /// Records that all lines are durable and that the file has just been checked.
    pub(super) fn settle(&mut self, now: Instant) {
        self.unsynced_bytes = 0;
        if std::mem::take(&mut self.has_unsynced_changes) {
            self.changes_until = Some(now + RECENT);
        }
        for lines in std::mem::take(&mut self.unsynced) {
            self.recent_bytes += lines.len();
            self.recent.push_back((now + RECENT, lines));
        }
        self.forget(now);
    }

    /// Releases durable lines that have expired or exceed the size limit.
    pub(super) fn forget(&mut self, now: Instant) {
        while let Some((until, lines)) = self.recent.front()
            && (*until <= now || self.recent_bytes > RECENT_BYTES)
        {
            self.recent_bytes -= lines.len();
            self.evicted_until = Some(*until);
            self.recent.pop_front();
        }
        self.changes_until = self.changes_until.filter(|until| *until > now);
        self.earlier = self.earlier.filter(|(until, _)| *until > now);
        self.evicted_until = self.evicted_until.filter(|until| *until > now);
    }

    /// Prepares for the next run, which gets the unsynced lines from the log. An overflow that has expired is dropped,
    /// so that rotating the file of a stopped sink is not reported.
    pub(super) fn carry_over(&mut self, now: Instant) {
        (self.unsynced, self.unsynced_bytes) = (Vec::new(), 0);
        self.has_unsynced_changes = false;
        self.evicted_until = self.evicted_until.filter(|until| *until > now);
    }

    /// Begins to watch the last lines of an earlier process, because a rotation may still be in progress.
    pub(super) fn set_earlier(&mut self, tail: Option<TailNote>, now: Instant) {
        self.earlier = tail.map(|tail| (now + RECENT, tail));
    }

    pub(super) fn earlier(&self) -> Option<TailNote> {
        self.earlier.map(|(_, tail)| tail)
    }

    /// Whether there are recent lines other than marks, from this process or an earlier one.
    pub(super) fn has_recent_changes(&self) -> bool {
        self.until().is_some() && (self.changes_until.is_some() || self.earlier.is_some())
    }

    /// Whether recent lines were released because of the size limit.
    pub(super) fn has_overflowed(&self) -> bool {
        self.evicted_until.is_some()
    }

    /// Returns the time at which the newest durable lines expire.
    pub(super) fn until(&self) -> Option<Instant> {
        self.recent
            .back()
            .map(|(until, _)| *until)
            .or(self.evicted_until)
            .or(self.earlier.map(|(until, _)| until))
    }

    /// Returns the lines that are not durable yet.
    pub(super) fn unsynced(&self) -> Vec<Bytes> {
        self.unsynced.clone()
    }

    /// Returns all kept lines, durable or not.
    pub(super) fn all(&self) -> Vec<Bytes> {
        self.recent.iter().map(|(_, lines)| lines).chain(&self.unsynced).cloned().collect()
    }
}
