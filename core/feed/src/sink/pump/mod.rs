//! [`Pump`]: the loop that drives every sink.
//!
//! A run asks the sink for its position and reads the feed from there. It writes batches as long as the bytes that are
//! not yet durable stay below a limit, and reports each position that the sink makes durable. An error or a panic ends
//! the run. The pump then closes the sink, waits, and starts a new run. If the destination rejects a record, the pump
//! finds it by sending smaller and smaller pieces.
//!
//! `InFlightBatches`, `PoisonSearch` and [`Backoff`](super::Backoff) make the decisions, and `worker` does the I/O.

pub(super) mod expiry;
pub(super) mod fill;
pub(super) mod handle;
mod health;
mod in_flight;
mod isolation;
mod item_scan;
mod poison;
mod recovery;
pub(super) mod requests;
mod resend;
mod sharing;
mod shutdown;
pub(super) mod worker;

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use self::fill::Fill;
use self::handle::{PumpHandle, PumpStatus};
use self::worker::PumpWorker;
use super::contract::Sink;
use super::dead_letters::DeadLetters;
use super::retry_signal::RetrySignal;
use crate::backoff::{Backoff, BackoffSettings};
use crate::clock::WallClock;
use crate::contract::{ChangeView, LogView};
use crate::feed::{Cursor, FeedSource};
use crate::random::Random;
use crate::tasks::Tasks;

/// A log that a pump can read, such as a tree.
pub trait PumpLog: FeedSource + LogView + ChangeView {}

impl<T: FeedSource + LogView + ChangeView> PumpLog for T {}

/// A callback that receives each durable position of a sink, in order. The position can move backward once at the start
/// of a run, if the destination was restored.
pub type OnDurable = Arc<dyn Fn(Cursor) + Send + Sync>;

/// The settings of a [`Pump`].
///
/// Later versions may add fields, so create it with `..Default::default()`.
#[derive(Clone, Debug)]
pub struct PumpSettings {
    /// The backoff between failed runs.
    pub backoff: BackoffSettings,
    /// How long a halted pump waits before it retries, or `None` to retry only on request. The default is 5 minutes,
    /// because the pump is not notified of a fix at the destination, such as a restored permission.
    pub halted_retry: Option<Duration>,
    /// The maximum number of bytes that are written to the sink but not yet durable. Default 16 MiB.
    pub window_bytes: u64,
    /// The delay between the last record and the first empty progress batch. Default 100 ms.
    pub idle_first: Duration,
    /// The longest interval between progress batches. The interval doubles up to this limit. Default 1 s.
    pub idle_most: Duration,
    /// The total time allowed for the last write, sync and close when the pump stops. Default 3 s.
    pub stop_budget: Duration,
    /// Whether to delay the first run until there is something to deliver. Default `false`.
    pub dormant: bool,
    /// How to handle a record that the destination refuses. Default: stop.
    pub on_poison: OnPoison,
    /// Whether the caller warns of lasting failures, so that the pump does not. Default `false`.
    #[doc(hidden)]
    pub caller_warns: bool,
}

/// The policy for a record that the destination permanently rejects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnPoison {
    /// The sink halts and reports the error. No record is skipped.
    #[default]
    Stop,
    /// The record becomes a dead letter, and the sink continues.
    DeadLetter,
}

impl Default for PumpSettings {
    fn default() -> Self {
        Self {
            backoff: BackoffSettings::default(),
            halted_retry: Some(Duration::from_mins(5)),
            window_bytes: 16 * 1024 * 1024,
            idle_first: Duration::from_millis(100),
            idle_most: Duration::from_secs(1),
            stop_budget: Duration::from_secs(3),
            dormant: false,
            on_poison: OnPoison::Stop,
            caller_warns: false,
        }
    }
}

/// Reads a log and writes it to a [`Sink`], retrying after failures. Start it with [`spawn`](Self::spawn).
pub struct Pump {
    /// The name of the consumer, used for log messages and the task.
    pub name: String,
    /// The log to read.
    pub log: Arc<dyn PumpLog>,
    /// The pump's settings.
    pub settings: PumpSettings,
    /// The pump's seeded random number generator.
    pub random: Random,
    /// The start position for a sink that does not store its own, or `None` for the beginning of the log.
    pub checkpoint: Option<Cursor>,
    /// Called with each durable position.
    pub on_durable: OnDurable,
    /// The store for dead letters and the clock that timestamps them. Without it, a rejected record halts the sink.
    pub letters: Option<(Arc<DeadLetters>, Arc<dyn WallClock>)>,
    /// Ends the wait after a failure when another consumer reaches its destination.
    pub news: RetrySignal,
    /// The snapshot rows that the sink needs, or `None` if it never receives any.
    pub fill: Option<Fill>,
}

impl Pump {
    /// Spawns a task that drives `sink` until the returned handle or `tasks` stops it.
    pub fn spawn(self, tasks: &Tasks, mut sink: Box<dyn Sink>) -> PumpHandle {
        let name = self.name.clone();
        let (mut driver, handle) = self.prepare(tasks);
        tasks.spawn(name, async move { _ = driver.drive(sink.as_mut()).await });
        handle
    }

    /// The pump without a task of its own, and its handle.
    pub(super) fn prepare(self, tasks: &Tasks) -> (PumpWorker, PumpHandle) {
        #[expect(
            clippy::disallowed_methods,
            reason = "no follower of a pump's status depends on the order of waking"
        )]
        let (status, seen) = watch::channel(PumpStatus::new(self.checkpoint));
        let stop: CancellationToken = tasks.stop_token().child_token();
        let wake = Arc::new(Notify::new());
        let handle =
            PumpHandle { stop: stop.clone(), wake: wake.clone(), status: seen, log: self.log.clone() };
        let backoff = Backoff::new(self.settings.backoff.clone());
        (PumpWorker::new(self, tasks.clone(), backoff, stop, wake, status), handle)
    }
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
