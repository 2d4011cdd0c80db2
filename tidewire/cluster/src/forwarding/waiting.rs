//! [`OwnerWait`]: paces the attempts of a client that waits for an owner.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

/// How long a client waits for an owner. It is as long as the wait for a server that is starting.
const MAX_WAIT: Duration = Duration::from_secs(10);
/// How long it may still wait once this process is stopping, which is less than the ports give requests to finish.
const MAX_WAIT_WHILE_STOPPING: Duration = Duration::from_secs(3);
const FIRST_PAUSE: Duration = Duration::from_millis(10);
const MAX_PAUSE: Duration = Duration::from_millis(200);

/// The state of one client's wait. The time counts from its first failed attempt.
#[derive(Default)]
pub struct OwnerWait {
    deadline: Option<Instant>,
    pause: Duration,
}

impl OwnerWait {
    /// Pauses before the next attempt. Returns `false` if the time is up.
    pub async fn pause(&mut self, stop: &CancellationToken) -> bool {
        let now = Instant::now();
        let limit = now + if stop.is_cancelled() { MAX_WAIT_WHILE_STOPPING } else { MAX_WAIT };
        let deadline = self.deadline.map_or(limit, |deadline| deadline.min(limit));
        if now >= deadline {
            return false;
        }
        self.deadline = Some(deadline);
        self.pause = (self.pause * 2).clamp(FIRST_PAUSE, MAX_PAUSE);
        sleep(self.pause).await;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_wait_ends_in_time_and_sooner_when_the_process_stops() {
        let stop = CancellationToken::new();
        for limit in [MAX_WAIT, MAX_WAIT_WHILE_STOPPING] {
            let (started, mut wait) = (Instant::now(), OwnerWait::default());
            while wait.pause(&stop).await {}
            assert!((limit..=limit + MAX_PAUSE).contains(&started.elapsed()), "{:?}", started.elapsed());
            stop.cancel();
        }
    }
}
