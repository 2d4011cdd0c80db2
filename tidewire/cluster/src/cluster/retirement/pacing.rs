//! Decides which changes of a tree's reports cause a round of the retirement task.
//!
//! The reports of a busy tree change all the time, and a round reads those of every tree. Only a change of a bulletin
//! is always urgent.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidewire_core::id::ClusterId;
use tidewire_core::latest::Follower;
use tidewire_core::reports::{ReceivedReport, ReportBoard};
use tokio::time::{Instant, sleep_until};

use super::bulletin::ATTACHMENT;
use super::returning::REQUEST_ATTACHMENT;

/// How long other changes wait once all retirements are complete. A seed may still bring writes of a retired site.
const SETTLED_DELAY: Duration = Duration::from_secs(5);

/// What the last round found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pace {
    /// No site has said anything about retirements. Only a bulletin causes a round.
    Idle,
    /// Nothing is left to do. Other changes cause a round after a delay.
    Settled,
    /// A problem is being reported. Every change causes a round.
    Watchful,
    /// Work is in progress. Every change causes a round, and so does a timer.
    Unfinished,
}

/// Follows the reports of one tree. Create it before the round, so that no change is missed.
pub(super) struct ReportWatch {
    board: Arc<ReportBoard>,
    changes: Follower<()>,
    bulletins: Vec<(ClusterId, Bytes)>,
}

impl ReportWatch {
    pub(super) fn new(board: Arc<ReportBoard>) -> Self {
        Self { changes: board.follow_reports(), bulletins: bulletins(&board), board }
    }

    /// Waits until the next round is due. Runs no timer while the reports do not change.
    pub(super) async fn round_due(mut self, pace: Pace) {
        let mut due = None;
        loop {
            tokio::select! { biased;
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => return,
                () = self.changes.changed() => {}
            }
            self.changes.mark_seen();
            match pace {
                Pace::Watchful | Pace::Unfinished => return,
                _ if bulletins(&self.board) != self.bulletins => return,
                Pace::Settled => due = due.or_else(|| Some(Instant::now() + SETTLED_DELAY)),
                Pace::Idle => {}
            }
        }
    }
}

/// Returns the encoded bulletins of the sites, and their requests about a returning site.
fn bulletins(board: &ReportBoard) -> Vec<(ClusterId, Bytes)> {
    let bulletin = |ReceivedReport { report, .. }: ReceivedReport| {
        [ATTACHMENT, REQUEST_ATTACHMENT]
            .map(|name| Some((report.site.clone(), report.attachments.get(name)?.clone())))
    };
    board.received().into_iter().flat_map(bulletin).flatten().collect()
}

#[cfg(test)]
mod tests {
    use tidewire_core::id::Hlc;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_change_without_a_bulletin_causes_a_round_at_once_only_while_something_is_open() {
        let board = Arc::new(ReportBoard::new(ClusterId::new("a").expect("a name"), Hlc::ZERO));
        let cases = [
            (Pace::Idle, None),
            (Pace::Settled, Some(SETTLED_DELAY)),
            (Pace::Watchful, Some(Duration::ZERO)),
            (Pace::Unfinished, Some(Duration::ZERO)),
        ];
        for (pace, expected) in cases {
            let unchanged = ReportWatch::new(board.clone()).round_due(pace);
            assert!(timeout(10 * SETTLED_DELAY, unchanged).await.is_err(), "{pace:?}");

            let (watch, began) = (ReportWatch::new(board.clone()), Instant::now());
            board.attach_bytes("other", format!("{pace:?}").into()).expect("it fits");
            let waited =
                timeout(10 * SETTLED_DELAY, watch.round_due(pace)).await.ok().map(|()| began.elapsed());
            assert_eq!(waited, expected, "{pace:?}");
        }
    }
}
