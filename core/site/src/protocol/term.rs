//! [`Term`], the state of one ownership from the claim to the resignation, shared by its handles and tasks.

use std::pin::pin;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tidewire_core::error::{Error, ErrorKind};
use tokio::sync::{Notify, Semaphore, mpsc, oneshot};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::ceiling::CeilingPlan;
use super::config::{JOURNAL_MEMORY_BYTES, ProtocolConfig};
use super::descriptor::{Descriptor, Moved};
use super::evidence::{Evidence, Mark};
use super::lease::LeaseTimer;
use super::place::{DescriptorVersion, Place};
use super::queue::SlotQueue;
use super::retry::RequestHealth;
use super::swapper::{self, Announcement, Change, ChangeRequest};

/// The number of changes that can wait for a swap. Further callers wait for room.
const QUEUED_CHANGES: usize = 8;

/// The way in which an ownership ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResignationKind {
    /// The owner released the cluster on purpose.
    Released,
    /// Another node has taken over.
    Deposed,
    /// The owner could not continue, for example because the store did not confirm a write in time.
    Failed,
}

/// The end of an ownership. It is final: to own the cluster again, a node has to claim a new epoch.
#[derive(Clone, Debug)]
pub struct Resignation {
    /// How the ownership ended.
    pub kind: ResignationKind,
    /// The reason.
    pub cause: Error,
}

impl Resignation {
    pub(super) fn failed(cause: Error) -> Self {
        Self { kind: ResignationKind::Failed, cause }
    }

    pub(super) fn released() -> Self {
        Self { kind: ResignationKind::Released, cause: unavailable("it has handed the site over") }
    }

    /// Creates the resignation of an owner that has stored `own`, and has then found another descriptor.
    pub(super) fn deposed(own: &Descriptor, found: &Descriptor) -> Self {
        let message = match (&found.moved, &found.owner) {
            _ if found.revision < own.revision => {
                format!("the store has gone back from revision {} to {}", own.revision, found.revision)
            }
            (Some(Moved::Store { store, .. }), _) => format!("the site has moved to {}", store.location),
            (Some(Moved::Exported), _) => "the site has been exported".to_owned(),
            (None, Some(owner)) => format!("node {} has taken over with epoch {}", owner.node, found.epoch),
            (None, None) => format!("another node has taken over with epoch {}", found.epoch),
        };
        Self { kind: ResignationKind::Deposed, cause: unavailable(message) }
    }
}

pub(super) fn unavailable(message: impl Into<String>) -> Error {
    Error::new(ErrorKind::Unavailable, message)
}

/// The last descriptor that the owner is known to have stored, and its place.
#[derive(Debug)]
pub(super) struct Current {
    pub(super) place: Place,
    pub(super) descriptor: Arc<Descriptor>,
    /// The point in the journals that the descriptor vouches for.
    pub(super) mark: Mark,
    pub(super) evidence: Evidence,
}

impl Current {
    fn new(place: Place, stored: &DescriptorVersion) -> Arc<Self> {
        let mark = stored.evidence.mark(&stored.descriptor);
        Arc::new(Self {
            place,
            descriptor: Arc::new(stored.descriptor.clone()),
            mark,
            evidence: stored.evidence.clone(),
        })
    }
}

/// The state of one ownership. No two of its locks are ever held together.
pub(super) struct Term {
    pub(super) config: ProtocolConfig,
    current: Mutex<Arc<Current>>,
    resignation: OnceLock<Resignation>,
    ended: CancellationToken,

    pub(super) lease: LeaseTimer,
    pub(super) ceiling: Mutex<CeilingPlan>,
    pub(super) announcement: Mutex<Announcement>,
    /// The site's time, and the steady time at which it was set.
    pub(super) time: Mutex<Option<(u64, u64)>>,
    changes: mpsc::Sender<ChangeRequest>,
    /// Tells the swapping task that the ceiling or the announcement may need a swap.
    pub(super) wake_swapper: Notify,
    /// Notifies all waiters after each swap.
    pub(super) swapped: Notify,
    pub(super) swap_health: RequestHealth,

    pub(super) queue: Mutex<SlotQueue>,
    /// The free memory of the journal, in bytes.
    pub(super) room: Arc<Semaphore>,
    pub(super) wake_committer: Notify,
    /// Notifies all waiters when slots are confirmed.
    pub(super) slots_changed: Notify,
    pub(super) journal_health: RequestHealth,
}

impl std::fmt::Debug for Term {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let epoch = self.current().descriptor.epoch;
        f.debug_struct("Term").field("epoch", &epoch).field("resignation", &self.resignation()).finish()
    }
}

/// Ends the term when it is dropped, so that a node never keeps a lease that nothing uses.
#[derive(Debug)]
pub(super) struct TermGuard(pub(super) Arc<Term>);

impl Drop for TermGuard {
    fn drop(&mut self) {
        self.0.end_quietly(Resignation::failed(unavailable("it has stopped")));
    }
}

impl Term {
    /// Starts a term whose claim was first sent at the steady time `sent_at`.
    pub(super) fn start(
        config: ProtocolConfig,
        place: Place,
        stored: DescriptorVersion,
        sent_at: u64,
    ) -> TermGuard {
        let (changes, requests) = mpsc::channel(QUEUED_CHANGES);
        let descriptor = &stored.descriptor;
        let term = Arc::new(Self {
            lease: LeaseTimer::new(config.node.lease_ms, sent_at),
            ceiling: Mutex::new(CeilingPlan::new(descriptor.ceiling, sent_at)),
            announcement: Mutex::new(Announcement::of(descriptor, &stored.evidence)),
            time: Mutex::default(),
            current: Mutex::new(Current::new(place, &stored)),
            config,
            resignation: OnceLock::new(),
            ended: CancellationToken::new(),
            changes,
            wake_swapper: Notify::new(),
            swapped: Notify::new(),
            swap_health: RequestHealth::default(),
            queue: Mutex::default(),
            room: Arc::new(Semaphore::new(JOURNAL_MEMORY_BYTES)),
            wake_committer: Notify::new(),
            slots_changed: Notify::new(),
            journal_health: RequestHealth::default(),
        });
        term.spawn("site lease", swapper::run(term.clone(), stored, requests));
        TermGuard(term)
    }

    /// Runs `work` until the term ends. The term also ends if the task returns, panics or is aborted.
    pub(super) fn spawn(
        self: &Arc<Self>,
        name: &str,
        work: impl Future<Output = Resignation> + Send + 'static,
    ) {
        let (guard, stop) = (TermGuard(self.clone()), self.config.tasks.stop_token());
        self.config.tasks.spawn(name, async move {
            let guard = guard;
            tokio::select! {
                biased;
                () = guard.0.ended.cancelled() => {}
                () = stop.cancelled() => {}
                resignation = work => guard.0.end(resignation),
            }
        });
    }

    pub(super) fn current(&self) -> Arc<Current> {
        self.current.lock().clone()
    }

    /// Records a successful swap that was first sent at the steady time `sent_at`.
    pub(super) fn publish(&self, place: Place, stored: &DescriptorVersion, sent_at: u64) {
        *self.current.lock() = Current::new(place, stored);
        self.lease.renew(sent_at);
        self.swapped.notify_waiters();
    }

    /// Has the swapping task store `change`, and returns the descriptor that it replaced.
    ///
    /// If that takes longer than the deadline, the outcome is unknown, so the node resigns.
    pub(super) async fn change(&self, change: Change) -> Result<Arc<Current>, Error> {
        let (done, outcome) = oneshot::channel();
        let request = async {
            self.changes.send(ChangeRequest { change, done }).await.ok()?;
            outcome.await.ok()
        };
        let stored = tokio::select! {
            biased;
            stored = timeout(self.config.deadline(), request) => stored,
            () = self.ended.cancelled() => Ok(None),
        };
        match stored {
            Ok(Some(outcome)) => return outcome,
            Ok(None) => {}
            Err(_) => self.end(self.missed_deadline("a change of the descriptor", &self.swap_health)),
        }
        Err(self.ended_error().await)
    }

    /// Stores a last change that gives the cluster up, and ends the term.
    pub(super) async fn finish(self: &Arc<Self>, change: Change) -> Result<(), Error> {
        let _ends_if_cancelled = TermGuard(self.clone());
        // The next owner does not wait for this lease, so reads must stop before the swap is sent.
        self.stop_serving();
        self.change(change).await?;
        self.end(Resignation::released());
        Ok(())
    }

    /// Returns the resignation for a request that the store has not completed within the deadline.
    pub(super) fn missed_deadline(&self, what: &str, health: &RequestHealth) -> Resignation {
        let cause = health.error().map_or_else(String::new, |error| format!(": {error}"));
        let (store, deadline) = (self.current().place.name().to_owned(), self.config.deadline());
        Resignation::failed(unavailable(format!(
            "the store {store} did not confirm {what} within {deadline:?}{cause}"
        )))
    }

    /// Stops reads, new slots and new clock readings.
    fn stop_serving(&self) {
        self.lease.revoke();
        self.ceiling.lock().freeze();
        self.queue.lock().close();
        self.room.close();
    }

    /// Ends the term, unless it has already ended.
    pub(super) fn end(&self, resignation: Resignation) {
        let Resignation { kind, cause } = resignation.clone();
        if self.end_quietly(resignation) && kind != ResignationKind::Released {
            tracing::warn!(%cause, "this node has stopped owning the site");
        }
    }

    /// Ends the term without logging, and returns `true` if it had not ended before.
    fn end_quietly(&self, resignation: Resignation) -> bool {
        self.stop_serving();
        let is_first = self.resignation.set(resignation).is_ok();
        self.ended.cancel();
        is_first
    }

    pub(super) fn resignation(&self) -> Option<Resignation> {
        self.resignation.get().cloned()
    }

    pub(super) async fn resigned(&self) -> Resignation {
        self.ended.cancelled().await;
        self.resignation().expect("the resignation is set before the term ends")
    }

    /// Returns the error for requests to a node that has stopped serving.
    pub(super) fn not_owner(&self) -> Error {
        let cause = self.resignation().unwrap_or_else(Resignation::released).cause;
        unavailable(format!("node {} no longer owns the site: {cause}", self.config.node.node))
    }

    async fn ended_error(&self) -> Error {
        self.ended.cancelled().await;
        self.not_owner()
    }

    /// Runs `work`, but fails as soon as the term ends.
    pub(super) async fn unless_ended<T>(&self, work: impl Future<Output = T>) -> Result<T, Error> {
        tokio::select! {
            biased;
            error = self.ended_error() => Err(error),
            output = work => Ok(output),
        }
    }

    /// Waits until `check` returns a value, calling it again whenever `signal` notifies its waiters. Fails as soon as
    /// the term ends. Cancel-safe.
    pub(super) async fn wait_for<T>(
        &self,
        signal: &Notify,
        mut check: impl FnMut() -> Option<T>,
    ) -> Result<T, Error> {
        loop {
            let mut notified = pin!(signal.notified());
            notified.as_mut().enable();
            if self.resignation.get().is_some() {
                return Err(self.not_owner());
            }
            if let Some(value) = check() {
                return Ok(value);
            }
            self.unless_ended(notified).await?;
        }
    }
}
