//! [`Pump`]: the one loop that drives every sink.
//!
//! A run asks the sink for its position and reads the feed from there. It hands batches over while the bytes that are
//! not durable yet stay below a bound, and reports each position that the sink makes durable. An error or a panic ends
//! the run; the pump closes the sink and, after a wait, starts a new run. If the destination refuses a record, the pump
//! finds it by sending ever smaller pieces. The decisions are pure code (`InFlightBatches`, `PoisonSearch`,
//! [`Backoff`](super::Backoff)); `worker` acts on them.

pub(super) mod fill;
pub(super) mod handle;
mod in_flight;
mod isolation;
mod poison;
pub(super) mod requests;
mod resend;
mod shutdown;
pub(super) mod worker;

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use self::fill::Fill;
use self::handle::{PumpHandle, PumpStatus};
use self::worker::PumpWorker;
use super::backoff::{Backoff, BackoffSettings};
use super::contract::Sink;
use super::dead_letters::DeadLetters;
use super::retry_signal::RetrySignal;
use crate::clock::WallClock;
use crate::contract::{ChangeView, LogView};
use crate::feed::{Cursor, FeedSource};
use crate::random::Random;
use crate::tasks::Tasks;

/// A log that a pump reads: a tree.
pub trait PumpLog: FeedSource + LogView + ChangeView {}

impl<T: FeedSource + LogView + ChangeView> PumpLog for T {}

/// Called with each durable position of a sink, in the order in which the sink reports them. It may go back once at the
/// start of a run, when a destination was restored.
pub type OnDurable = Arc<dyn Fn(Cursor) + Send + Sync>;

/// How a pump drives its sink.
#[derive(Clone, Debug)]
pub struct PumpSettings {
    /// Waits between failed runs.
    pub backoff: BackoffSettings,
    /// After a fault that does not pass by itself: try again after this long, or only on request. Default: 5 minutes,
    /// because a right that is granted again at the destination tells nobody here.
    pub halted_retry: Option<Duration>,
    /// Bytes that a sink may have taken over without having made them durable. Default 16 MiB.
    pub window_bytes: u64,
    /// How long after the last record the first batch without records comes. Default 100 ms.
    pub idle_first: Duration,
    /// The time between such batches doubles up to this. Default 1 s.
    pub idle_most: Duration,
    /// How long a write, a sync and a close may take together when the pump stops. Default 3 s.
    pub stop_budget: Duration,
    /// Whether the sink is left alone until there is something for it. Default: no.
    pub dormant: bool,
    /// How to handle a record that the destination refuses. Default: stop.
    pub on_poison: OnPoison,
}

/// How to handle a record that the destination will never take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnPoison {
    /// The sink halts and says so; nothing is left out.
    #[default]
    Stop,
    /// It is parked among the dead letters, and the sink goes on.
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
        }
    }
}

/// Everything that a pump needs beside its sink.
pub struct Pump {
    /// Name of the consumer, for the log and the task.
    pub name: String,
    /// The log to read.
    pub log: Arc<dyn PumpLog>,
    /// How.
    pub settings: PumpSettings,
    /// The seeded generator of this consumer.
    pub random: Random,
    /// Where a sink starts that does not keep its own position; without it, at the beginning of the log.
    pub checkpoint: Option<Cursor>,
    /// Called with each durable position.
    pub on_durable: OnDurable,
    /// Where records are parked that are never taken, and the clock that says when. Without it, a sink that does not take
    /// a record halts.
    pub letters: Option<(Arc<DeadLetters>, Arc<dyn WallClock>)>,
    /// Ends the wait after a failure, and is signalled when the destination is reached.
    pub news: RetrySignal,
    /// The rows that the sink needs and the log does not hold; None: it gets no rows.
    pub fill: Option<Fill>,
}

impl Pump {
    /// Starts to drive a sink, until the handle or the tasks stop it.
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
