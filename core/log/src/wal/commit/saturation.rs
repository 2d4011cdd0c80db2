//! Back-pressure: writers wait while the buffer of a log is full, and [`LogSaturation`] shows how close it is to that.

use std::sync::atomic::{AtomicU64, Ordering};

use serde::{Deserialize, Serialize};

use super::writer::{Writer, WriterShared};
use crate::error::Error;

/// How full the write buffer of a log is at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct LogSaturation {
    /// How full the buffer is, from 0 to 100, in bytes or in records, whichever is higher. It is 100 while writes wait
    /// because they do not fit, and while the log does not accept writes.
    pub percent: u8,
    /// The size of the writes in the buffer.
    pub pending_bytes: u64,
    /// The size of the buffer (`log.pending_bytes`).
    pub capacity_bytes: u64,
    /// The size of the writes that have left the buffer and are being made durable.
    pub in_flight_bytes: u64,
    /// The number of writes that are waiting to enter the buffer.
    pub waiting_writers: u64,
    /// Whether the log rejects writes, because it has failed or is shutting down.
    pub rejects_writes: bool,
}

/// Counts a writer as waiting until it is dropped.
struct WaitingWriter<'a>(&'a AtomicU64);

impl<'a> WaitingWriter<'a> {
    fn new(count: &'a AtomicU64) -> Self {
        count.fetch_add(1, Ordering::Relaxed);
        Self(count)
    }
}

impl Drop for WaitingWriter<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Returns `used` as a percentage of `capacity`, rounded up so that only an empty buffer shows zero.
fn percent_of(used: usize, capacity: usize) -> u8 {
    let percent = used.saturating_mul(100).div_ceil(capacity.max(1));
    u8::try_from(percent).unwrap_or(u8::MAX).min(100)
}

impl Writer {
    /// Returns how full the write buffer is. It reads a few numbers under the writer's lock, and does not allocate.
    pub fn saturation(&self) -> LogSaturation {
        let shared = self.shared();
        let (limits, state) = (&shared.limits, shared.state.lock());
        let rejects_writes = state.stopping
            || state.halted.is_some()
            || state.failure.is_some()
            || state.closure.refusal.is_some();
        let pending_bytes = state.pending.bytes() + state.queue.bytes();
        let waiting_writers = shared.waiting_writers.load(Ordering::Relaxed);
        // Writers also wait briefly while conditional writes are decided, which says nothing about the buffer.
        let is_blocked = waiting_writers > 0 && (state.pending.has_overflowed || state.queue.has_overflowed);
        let percent = if rejects_writes || is_blocked {
            100
        } else {
            let records = percent_of(state.pending.local_records(), limits.pending_records);
            percent_of(pending_bytes, limits.pending_bytes).max(records)
        };
        LogSaturation {
            percent,
            pending_bytes: pending_bytes as u64,
            capacity_bytes: limits.pending_bytes as u64,
            in_flight_bytes: state.flights.bytes(),
            waiting_writers,
            rejects_writes,
        }
    }

    /// Returns the number of records that were not durable yet when [`drain`](Self::drain) ran out of time.
    pub fn abandoned_records(&self) -> u64 {
        self.shared().abandoned_records.load(Ordering::Relaxed)
    }
}

impl WriterShared {
    /// Tries until there is room. Registers for the signal only when there is none.
    pub(super) async fn with_room<T>(
        &self,
        mut place: impl FnMut() -> Result<Option<T>, Error>,
    ) -> Result<T, Error> {
        let mut place = || if self.pauses.load(Ordering::SeqCst) > 0 { Ok(None) } else { place() };
        if let Some(placed) = place()? {
            return Ok(placed);
        }
        let _counted = WaitingWriter::new(&self.waiting_writers);
        loop {
            let waiting = self.changed.notified();
            tokio::pin!(waiting);
            waiting.as_mut().enable();
            if let Some(placed) = place()? {
                return Ok(placed);
            }
            waiting.await;
        }
    }

    /// Notes how many records are not durable, before a drain abandons them. A queued conditional write counts as one.
    pub(super) fn count_abandoned(&self) {
        let state = self.state.lock();
        let records =
            (state.pending.records() + state.queue.len()) as u64 + state.flights.unconfirmed_records();
        self.abandoned_records.fetch_max(records, Ordering::Relaxed);
    }
}
