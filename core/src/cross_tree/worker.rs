//! [`Worker`]: the coordinator's task, which runs one cycle after the other.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

use super::coordinator::CoordinatorShared;
use super::cycle::{Cycle, next_pause, trees_of};
use super::queue::{CycleState, Request, blocked_by};
use crate::error::{Error, ErrorKind};
use crate::tasks::Threads;
use crate::tree::Tree;

/// The longest wait for the callers of the previous cycle, in time and in yields. Time may be paused in a test.
const LONGEST_GATHERING: (Duration, usize) = (Duration::from_millis(1), 1_000);

struct Worker {
    shared: Arc<CoordinatorShared>,
    /// An estimate of the number of concurrent callers: those of the last cycle, and those that waited then.
    company: usize,
    /// When the last cycle ended, and how long it took.
    last: Option<(Instant, Duration)>,
}

/// Starts the task, which has no timer while it is idle.
pub(super) fn spawn(shared: &Arc<CoordinatorShared>) {
    let mut worker = Worker { shared: shared.clone(), company: 0, last: None };
    shared.tasks.spawn_until_stopped("batches across trees", async move { worker.run().await });
}

impl Worker {
    /// Runs until a cycle is interrupted.
    async fn run(&mut self) {
        let shared = self.shared.clone();
        loop {
            while self.waiting() == 0 && !shared.file.needs_sync() {
                shared.arrived.notified().await;
            }
            self.gather().await;
            let _turn = shared.turn.lock().await;
            if shared.file.needs_sync() {
                self.sync_logs().await;
            }
            let Some((trees, requests)) = self.take_requests() else { continue };
            let began = Instant::now();
            let cycle = Cycle::begin(&shared, trees, requests).await;
            let Some(decided) = cycle.finish().await else { return };
            shared.queue.lock().cycle = None;
            self.company = decided.len() + self.waiting();
            self.last = Some((Instant::now(), began.elapsed()));
            decided.into_iter().for_each(|(request, outcome)| request.answer(outcome));
        }
    }

    /// Syncs the logs of earlier cycles, however often that fails. Batches are rejected meanwhile, but no log is closed.
    async fn sync_logs(&self) {
        let (shared, began, mut pause) = (&self.shared, Instant::now(), None);
        shared.queue.lock().cycle = Some(CycleState { began, trees: Vec::new(), failure: None });
        loop {
            let file = shared.file.clone();
            let Err(error) = shared.tasks.blocking(move || file.sync()).await.flatten() else { break };
            if pause.is_none() {
                tracing::error!(%error, "cannot sync the logs of earlier batches across trees; retrying automatically");
            }
            {
                let mut queue = shared.queue.lock();
                queue.fail(&blocked_by(error.clone()));
                queue.cycle = Some(CycleState { began, trees: Vec::new(), failure: Some(error) });
            }
            sleep(*pause.insert(next_pause(pause))).await;
        }
        shared.queue.lock().cycle = None;
    }

    fn waiting(&self) -> usize {
        self.shared.queue.lock().waiting.len()
    }

    /// Lets the callers of the last cycle submit again, so that they share the next one instead of forming two halves.
    async fn gather(&mut self) {
        let Some((ended, took)) = self.last else { return };
        // Callers that are ready to run submit first.
        yield_now().await;
        if self.company <= 1
            || self.shared.tasks.threads() == Threads::Inline
            || self.shared.limits.linger().is_zero()
        {
            return;
        }
        let budget = LONGEST_GATHERING.0.min(took / 2);
        for _ in 0..LONGEST_GATHERING.1 {
            if self.waiting() >= self.company || ended.elapsed() >= budget {
                return;
            }
            yield_now().await;
        }
    }

    /// Takes all requests whose callers still wait, and notes the beginning of their cycle.
    fn take_requests(&self) -> Option<(Vec<Tree>, Vec<Request>)> {
        let mut queue = self.shared.queue.lock();
        if queue.is_stopped {
            queue.fail(&Error::shutting_down());
        }
        let mut requests = std::mem::take(&mut queue.waiting);
        requests.retain(|request| !request.reply.is_closed());
        if requests.is_empty() {
            return None;
        }
        let trees = trees_of(&requests);
        let names = trees.iter().map(|tree| tree.identity().tree.clone()).collect();
        queue.cycle = Some(CycleState { began: Instant::now(), trees: names, failure: None });
        Some((trees, requests))
    }
}

impl Drop for Worker {
    /// Makes sure that no caller waits for a task that has ended, even by a panic.
    fn drop(&mut self) {
        let mut queue = self.shared.queue.lock();
        queue.is_stopped = true;
        queue.fail(&Error::shutting_down());
        if let Some(cycle) = &mut queue.cycle {
            let message = "the batch was interrupted; restart the node, which completes it";
            cycle.failure = Some(Error::new(ErrorKind::Unavailable, message));
        }
    }
}
