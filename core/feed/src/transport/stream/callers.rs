//! [`PendingCallers`]: limits the number of incoming streams whose caller has not been admitted.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, timeout_at};

use super::MAX_PENDING_CALLERS;
use super::halves::LinkState;

type Callers = VecDeque<(Instant, Arc<LinkState>)>;

/// The pending callers with the times at which they connected, oldest first.
///
/// At the limit the oldest makes room, so callers that connect and stay silent cannot lock a peer out.
#[derive(Debug, Default)]
pub(super) struct PendingCallers(Mutex<Callers>);

impl PendingCallers {
    fn current(&self) -> MutexGuard<'_, Callers> {
        let mut callers = self.0.lock();
        callers.retain(|(_, caller)| !caller.settled.is_cancelled());
        callers
    }

    pub(super) fn count(&self) -> usize {
        self.current().len()
    }

    /// Adds a caller, and disconnects the oldest one if there is no room.
    pub(super) fn add(&self, caller: &Arc<LinkState>) {
        let mut callers = self.current();
        if callers.len() >= MAX_PENDING_CALLERS
            && let Some((_, oldest)) = callers.pop_front()
        {
            oldest.evicted.cancel();
        }
        callers.push_back((Instant::now(), caller.clone()));
    }

    /// Waits until there is room, or until the oldest caller has had `grace` to be admitted.
    pub(super) async fn wait_for_room(&self, grace: Duration) {
        let oldest = {
            let callers = self.current();
            callers.front().filter(|_| callers.len() >= MAX_PENDING_CALLERS).cloned()
        };
        if let Some((connected_at, oldest)) = oldest {
            let _elapsed = timeout_at(connected_at + grace, oldest.settled.cancelled()).await;
        }
    }
}
