//! [`Confirmations`]: releases each stored position to the source once enough sites have it.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_core::id::Version;
use tidewire_core::latest::Latest;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::runner::SourceShared;

/// The number of positions that are remembered while replicas are away. Beyond it, each one replaces the last.
const MAX_UNCONFIRMED: usize = 256;

struct StoredPosition {
    version: Version,
    position: Bytes,
    since: Instant,
}

pub(crate) struct Confirmations {
    shared: Arc<SourceShared>,
    unconfirmed: Mutex<VecDeque<StoredPosition>>,
    added: Notify,
    pub(crate) confirmed: Arc<Latest<Option<Bytes>>>,
}

impl Confirmations {
    pub(crate) fn new(shared: Arc<SourceShared>) -> Self {
        let confirmed = Arc::new(Latest::new(None));
        Self { shared, unconfirmed: Mutex::default(), added: Notify::new(), confirmed }
    }

    /// Adds a position that this site has stored with `version`.
    pub(crate) fn add(&self, version: Version, position: Bytes) {
        {
            let mut unconfirmed = self.unconfirmed.lock();
            let replaced = if unconfirmed.len() >= MAX_UNCONFIRMED { unconfirmed.pop_back() } else { None };
            let since = replaced.map_or_else(Instant::now, |replaced| replaced.since);
            unconfirmed.push_back(StoredPosition { version, position, since });
        }
        self.advance();
        self.added.notify_one();
    }

    /// Confirms positions as other sites acknowledge them. Never returns.
    pub(crate) async fn follow_replicas(&self) {
        let host = &self.shared.host;
        loop {
            let (reports, holding) = (host.tree().reports().follow(), host.holding().follow());
            let is_waiting = self.advance();
            tokio::select! { biased;
                () = self.added.notified() => {}
                () = reports.changed(), if is_waiting => {}
                () = holding.changed(), if is_waiting => {}
                never = self.request_replicas(), if is_waiting => match never {},
            }
        }
    }

    /// Asks for fresh progress if the oldest position has waited for replicas for too long.
    async fn request_replicas(&self) -> Infallible {
        let oldest = self.unconfirmed.lock().front().map(|oldest| (oldest.since, oldest.version.origin));
        let wanted = self.shared.min_replicas();
        let Some((since, origin)) = oldest.filter(|_| wanted > 1) else { std::future::pending::<!>().await };
        self.shared.host.tree().reports().request_replicas(since, [origin], wanted).await
    }

    /// Confirms what enough sites have. Returns whether positions remain.
    fn advance(&self) -> bool {
        let (host, wanted) = (&self.shared.host, self.shared.min_replicas());
        let is_replicated = |stored: &mut StoredPosition| {
            !host.holding().get()
                && (wanted <= 1 || host.tree().stability().sites_with(stored.version).len() >= wanted)
        };
        let mut unconfirmed = self.unconfirmed.lock();
        if let Some(newest) = std::iter::from_fn(|| unconfirmed.pop_front_if(is_replicated)).last() {
            self.confirmed.set(Some(newest.position));
        }
        self.shared.status.lock().unconfirmed_since = unconfirmed.front().map(|oldest| oldest.since);
        !unconfirmed.is_empty()
    }
}
