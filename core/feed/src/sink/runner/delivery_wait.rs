//! Waits until a sink has delivered what its tree has now, for a reader of the destination or for a shutdown.

use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::handle::SinkHandle;
use super::state::NAMED_AFTER;
use super::status::{SinkState, SinkStatus};
use crate::feed::Cursor;
use crate::id::{Lsn, SeedNumber};
use crate::sink::owner::ownership::SinkRole;

/// How often a wait looks at a sink that reports no progress.
const CHECK_EVERY: Duration = Duration::from_millis(100);
/// How long a drain waits for the owner of a shared sink to start. Longer would delay the report that it has stopped.
const OWNER_START: Duration = Duration::from_secs(1);
/// How often in a row a drain retries a failed run, and the pause between these attempts.
const RETRIES: u32 = 5;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The contents of a tree at one moment: the end of its log, and its last seed.
type TreeContents = (Cursor, SeedNumber);

impl SinkHandle {
    /// Waits up to `budget` for the current contents of the tree to become durable at the destination, then stops the
    /// sink. Returns whether they all did.
    ///
    /// It also waits for a sink that is starting, or is delivering snapshot rows. One that is paused, failing or
    /// unresponsive is stopped immediately.
    pub async fn drain(&self, budget: Duration) -> bool {
        let (began, state) = (Instant::now(), self.status().state);
        let works = !matches!(state, SinkState::BackingOff | SinkState::Stalled)
            && self.unanswered_for().is_none_or(|waited| waited < NAMED_AFTER);
        self.stop_after_delivery(budget, || works && self.can_deliver(&self.status(), began)).await
    }

    /// Like [`drain`](Self::drain), for a long budget. It retries failed runs without their backoff, and gives up once the
    /// sink has stalled or keeps failing.
    pub async fn drain_with_retries(&self, budget: Duration) -> bool {
        let began = Instant::now();
        let (mut retries, mut retry_at) = (0, began);
        let keeps_waiting = || {
            let status = self.status();
            if status.state == SinkState::BackingOff || self.has_failed_to_start(&status) {
                if Instant::now() >= retry_at {
                    (retries, retry_at) = (retries + 1, Instant::now() + RETRY_PAUSE);
                    if retries > RETRIES {
                        return false;
                    }
                    self.restart();
                }
                return true;
            }
            if status.state == SinkState::Running && status.failures == 0 {
                retries = 0;
            }
            status.state != SinkState::Stalled
                && self.replica_wait().is_none_or(|waited| waited < NAMED_AFTER)
                && self.can_deliver(&status, began)
        };
        self.stop_after_delivery(budget, keeps_waiting).await
    }

    /// Waits until readers of the destination can see the current contents of the tree. Returns false if the sink is
    /// stopped first. Cancel-safe.
    pub async fn wait_until_visible(&self) -> bool {
        let contents @ (end, _) = self.tree_contents();
        let is_visible = || {
            self.has_delivered(contents)
                && self.unpublished_from().is_none_or(|staged| staged > Lsn::ZERO && staged >= end.lsn)
        };
        let mut was_visible = false;
        self.wait_while(|| {
            was_visible = is_visible();
            !was_visible && !self.board.wants_stop()
        })
        .await;
        was_visible
    }

    async fn stop_after_delivery(&self, budget: Duration, mut keeps_waiting: impl FnMut() -> bool) -> bool {
        let contents @ (end, seed) = self.tree_contents();
        _ = timeout(budget, self.wait_while(|| !self.has_delivered(contents) && keeps_waiting())).await;
        let was_running = self.board.pump().is_some();
        // Stopping syncs the sink, which may deliver the rest.
        self.stop().await;
        was_running && self.board.has_delivered(end, seed)
    }

    async fn wait_while(&self, mut condition: impl FnMut() -> bool) {
        let mut progressed = self.board.progressed.follow();
        while condition() {
            _ = timeout(CHECK_EVERY, progressed.changed()).await;
            progressed.mark_seen();
        }
    }

    fn tree_contents(&self) -> TreeContents {
        (self.board.log.end(), self.board.log.seeded())
    }

    /// Only the position of a running pump counts, because a reset may have replaced that of an earlier one.
    fn has_delivered(&self, (end, seed): TreeContents) -> bool {
        self.board.pump().is_some() && self.board.has_delivered(end, seed)
    }

    fn has_failed_to_start(&self, status: &SinkStatus) -> bool {
        status.state == SinkState::Starting && status.reason.is_some() && self.board.pump().is_none()
    }

    /// Returns whether the sink runs, or is about to without the help of an operator or another site.
    fn can_deliver(&self, status: &SinkStatus, began: Instant) -> bool {
        match status.state {
            SinkState::Halted | SinkState::Stopped => false,
            // A sink that has just been resumed or reset still shows as paused.
            _ if self.board.wants_pause() => false,
            _ if self.board.pump().is_some() => true,
            _ if self.has_failed_to_start(status) => false,
            _ => self
                .ownership()
                .is_none_or(|now| now.role == SinkRole::Owner && began.elapsed() < OWNER_START),
        }
    }
}
