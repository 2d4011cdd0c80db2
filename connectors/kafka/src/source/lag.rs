//! [`LagTracker`]: compares the position with the end of the topic. [`monitor`] is the thread that looks that end up.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rdkafka::Offset;
use tidewire_core::clock::{SystemClock, WallClock};
use tidewire_source::{SourceError, SourceLag, SourceReporter};

use super::RunState;
use super::connection::Connection;

/// The pause between two lookups of the partitions and their ends.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
struct Offsets {
    /// The end of the committed messages in each partition.
    ends: Vec<i64>,
    /// The first offset of each partition that has not been passed to the tree.
    written: Vec<i64>,
    /// The timestamp of the last message that was passed to the tree.
    timestamp: Option<i64>,
}

impl Offsets {
    fn unread_after(&self, next: &[i64]) -> u64 {
        let next = next.iter().chain(std::iter::repeat(&0));
        self.ends.iter().zip(next).map(|(end, next)| u64::try_from(end - next).unwrap_or(0)).sum()
    }

    fn lag(&self) -> SourceLag {
        let entries = self.unread_after(&self.written);
        let age = match entries {
            0 => Some(0),
            _ => self.timestamp.map(|time| SystemClock.now_millis().saturating_sub(time.unsigned_abs())),
        };
        SourceLag { entries: Some(entries), bytes: None, age: age.map(Duration::from_millis) }
    }
}

/// Reports the lag to the status whenever the position or the end of the topic changes.
pub(super) struct LagTracker {
    offsets: Mutex<Offsets>,
    reporter: SourceReporter,
}

impl LagTracker {
    pub(super) fn new(reporter: SourceReporter) -> Self {
        Self { offsets: Mutex::default(), reporter }
    }

    /// Returns the number of partitions at the last lookup.
    pub(super) fn partitions(&self) -> usize {
        self.offsets.lock().ends.len()
    }

    /// Returns the number of offsets between `next` and the end of the topic.
    pub(super) fn unread_after(&self, next: &[i64]) -> u64 {
        self.offsets.lock().unread_after(next)
    }

    pub(super) fn set_ends(&self, ends: Vec<i64>) {
        let mut offsets = self.offsets.lock();
        offsets.ends = ends;
        if !offsets.written.is_empty() {
            self.reporter.set_lag(offsets.lag());
        }
    }

    pub(super) fn set_written(&self, next: Vec<i64>, timestamp: Option<i64>) {
        let mut offsets = self.offsets.lock();
        offsets.written = next;
        offsets.timestamp = timestamp.or(offsets.timestamp);
        self.reporter.set_lag(offsets.lag());
    }
}

/// Looks up the partitions and their ends until the run ends or the brokers stop answering.
///
/// It has a client of its own. On the reader's connections, its requests would wait behind fetches, and the lag must
/// stay current while the reader is blocked.
pub(super) fn monitor(run: &Arc<RunState>) -> Result<(), SourceError> {
    let connection = Connection::open(run.clone(), false)?;
    loop {
        connection.idle(LOOKUP_INTERVAL)?;
        if run.has_ended() {
            return Ok(());
        }
        let on_failure = |problem: &str| run.set_problem(Some(problem));
        let ends = connection.edges(Offset::End, 0, on_failure)?;
        if run.has_ended() {
            return Ok(());
        }
        run.lag.set_ends(ends);
        run.set_problem(None);
    }
}
