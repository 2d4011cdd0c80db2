//! [`Applier`]: the handle to the task that receives pages from all links of a tree and applies the ready groups.
//!
//! The inbox fills while the tree makes one batch durable, and the next batch contains everything that arrived in the
//! meantime. Sessions build their acknowledgements from the [`View`], which is published after each batch completes, so
//! they only acknowledge durable writes.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use tidewire_core::metrics::series::Gauge;
use tidewire_core::record::Interest;
use tidewire_core::small_map::SmallMap;

use parking_lot::Mutex;
use tidewire_core::error::Error;
use tidewire_core::id::{BootId, ClusterId, OriginTag};
use tidewire_core::transport::pages::Page;
use tidewire_core::tree::{ApplyTarget, TreeIdentity};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::admission::budget::{Budget, Permit};
use crate::admission::faults::Attempts;
use crate::admission::gaps::Gaps;
use crate::admission::gate::page_cost;
use crate::admission::stale_records::LeftOut;
use crate::apply::exclusive_task::{Done, ExclusiveTask, Work};
use crate::apply::levelling::{LevelledOrigins, ShownParts};
use crate::links::port::Port;
use crate::observe::metrics::{ApplierMetrics, OriginMetrics, show_dead_letters};
use crate::observe::queued_writes::QueuedGroup;
use crate::observe::view::{Input, View};
use crate::settings::Settings;
use tidewire_core::latest::{Follower, Latest};

/// A message to the task.
#[derive(Debug)]
pub(crate) enum Message {
    From(Arc<Port>, Input),
    AtRest(AtRest),
    /// Asks for the groups that wait in the gate.
    ListQueued(oneshot::Sender<Vec<QueuedGroup>>),
    /// Says that another tree has waited too long for the writes of an origin in this one.
    Needed(OriginTag),
}

/// Work that is done when no batch is in flight into the tree. Later messages wait in the inbox.
#[derive(Debug)]
pub(crate) enum AtRest {
    /// Drops the waiting groups of some origins.
    Forget(Vec<OriginTag>, oneshot::Sender<()>),
    Exclusive(ExclusiveTask),
}

pub(crate) struct Shared {
    pub(crate) target: Arc<dyn ApplyTarget>,
    pub(crate) identity: TreeIdentity,
    pub(crate) settings: Settings,
    pub(crate) metrics: ApplierMetrics,
    pub(crate) own_frontier: Gauge,
    pub(crate) origins: Mutex<SmallMap<OriginTag, (ClusterId, OriginMetrics)>>,
    pub(crate) budget: Budget,
    pub(crate) inbox: mpsc::Sender<Message>,
    pub(crate) view: Latest<Arc<View>>,
    pub(crate) stop: CancellationToken,
    /// The peer whose seed is being received, and how many bytes have arrived.
    pub(crate) seed: Mutex<Option<(ClusterId, u64)>>,
    pub(crate) attempts: Attempts,
    pub(crate) left_out: LeftOut,
    pub(crate) gaps: Mutex<Gaps>,
    pub(crate) levelled: LevelledOrigins,
    /// The retired origins of which no more writes will arrive.
    pub(crate) exhausted: Mutex<SmallMap<OriginTag, ShownParts>>,
    /// The peers that do not have this tree, according to their last answers to this site's shippers.
    pub(crate) peers_without_tree: Mutex<BTreeSet<OriginTag>>,
    /// Whether a session has seen a part of a batch across trees. Until then the gate does not search for parts.
    pub(crate) has_parts: AtomicBool,
    /// The current run of each peer that has connected, and when it first did.
    pub(crate) boots: Mutex<SmallMap<OriginTag, (BootId, Instant)>>,
    /// Signalled when a peer has connected.
    pub(crate) connections: OnceLock<Arc<Latest<()>>>,
}

/// Applies the writes that peers send to one tree.
///
/// Start it with [`spawn`](Self::spawn), then pass it to [`Server::enroll_tree`](crate::Server::enroll_tree). The
/// handle is cheap to clone, and clones refer to the same applier.
///
/// # Examples
///
/// ```
/// # use std::sync::Arc;
/// # use tidewire_core::id::{ClusterId, Incarnation, TreeName};
/// # use tidewire_core::tree::{Consistency, MemTarget, MergeMode, TreeIdentity};
/// # use tidewire_applier::{Applier, ApplierMetrics, Settings};
/// # use tidewire_core::metrics::Metrics;
/// # use tidewire_core::tasks::{Tasks, Threads};
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let tree = Arc::new(MemTarget::new(TreeIdentity {
/// #     cluster: ClusterId::new("eu-west")?,
/// #     tree: TreeName::new("orders")?,
/// #     incarnation: Incarnation::new(1),
/// #     partitions: 8,
/// #     merge: MergeMode::LastWriterWins,
/// #     consistency: Consistency::Causal,
/// # }));
/// let tasks = Tasks::new(Threads::Inline);
/// let metrics = ApplierMetrics::new(&Metrics::default());
/// let settings = Settings { buffer_bytes: 64 << 20, ..Settings::default() };
/// let applier = Applier::spawn(&tasks, tree, settings, &metrics)?;
/// assert_eq!(applier.buffered(), (0, 64 << 20));
///
/// applier.stop();
/// tasks.join().await;
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Applier(pub(crate) Arc<Shared>);

impl std::fmt::Debug for Applier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Applier").field("tree", &self.0.identity.tree).finish_non_exhaustive()
    }
}

impl Applier {
    /// Changes which keys the tree holds.
    ///
    /// All sessions end and their unapplied pages are dropped, so that peers resend them with the new filter. Stop the
    /// tree's shippers before this call and start them afterwards; see [`ApplyTarget::hold`].
    ///
    /// # Errors
    /// Returns the errors of [`ApplyTarget::hold`], or `Unavailable` if the applier has stopped.
    pub async fn hold(&self, interest: Interest) -> Result<(), Error> {
        if interest == self.target().interest() {
            return Ok(());
        }
        let answer = self.schedule_exclusive(Work::Hold(interest)).await;
        let ended = Error::shutting_down;
        answer.ok_or_else(ended)?.await.map_err(|_| ended())?.map(drop)
    }

    /// Applies nothing until the result is dropped, and then ends all sessions and drops their unapplied pages. Returns
    /// `None` if the applier has stopped.
    pub async fn pause(&self) -> Option<oneshot::Sender<()>> {
        let (paused, guard) = oneshot::channel();
        let _done = self.schedule_exclusive(Work::Pause(paused)).await?;
        guard.await.ok()
    }

    /// Stops the applier after its current call to the tree. The tree's sessions close cleanly.
    pub fn stop(&self) {
        self.0.stop.cancel();
    }

    /// Returns the identity of the tree.
    pub fn identity(&self) -> &TreeIdentity {
        &self.0.identity
    }

    /// Announces pages with parts of batches across trees. Call it before submitting the first one.
    pub(crate) fn expect_parts(&self) {
        self.0.has_parts.store(true, Ordering::Release);
    }

    pub(crate) fn attempts(&self) -> &Attempts {
        &self.0.attempts
    }

    pub(crate) fn left_out(&self) -> &LeftOut {
        &self.0.left_out
    }
    pub(crate) fn settings(&self) -> &Settings {
        &self.0.settings
    }

    pub(crate) fn target(&self) -> &dyn ApplyTarget {
        &*self.0.target
    }

    pub(crate) fn view(&self) -> Arc<View> {
        self.0.view.get()
    }

    pub(crate) fn follow_view(&self) -> Follower<Arc<View>> {
        self.0.view.follow()
    }

    /// Returns the metric series of an origin, creating them if necessary.
    pub(crate) fn metrics(&self, origin: &ClusterId) -> OriginMetrics {
        let mut origins = self.0.origins.lock();
        let entry = origins
            .entry(origin.tag())
            .or_insert_with(|| (origin.clone(), self.0.metrics.origin(&self.0.identity.tree, origin)));
        entry.1.clone()
    }

    /// The families of series.
    pub(crate) fn families(&self) -> &ApplierMetrics {
        &self.0.metrics
    }

    /// The name of an origin, as far as it is known here.
    pub(crate) fn name(&self, origin: OriginTag) -> String {
        let Shared { identity, origins, .. } = &*self.0;
        let enrolled = origins.lock().get(&origin).map(|(name, _)| name.clone());
        match enrolled.or_else(|| self.gaps().name(origin)) {
            Some(name) => name.to_string(),
            None if origin == identity.origin() => identity.cluster.to_string(),
            None => format!("an unknown site with tag {origin}"),
        }
    }

    /// Returns the number of bytes received but not yet applied, and the limit for that number.
    ///
    /// Each session may exceed the limit by one page.
    pub fn buffered(&self) -> (u64, u64) {
        self.0.budget.total()
    }

    /// Returns the number of bytes received from `peer` but not yet applied.
    pub(crate) fn queued(&self, peer: &ClusterId) -> u64 {
        self.0.budget.used(peer.tag())
    }

    /// The bytes that a session may send now.
    pub(crate) fn credit(&self, port: &Port, view: &View) -> u64 {
        if view.stalled.is_some() || view.closed { 0 } else { self.0.budget.credit(port.account()) }
    }

    /// Reserves budget for a session's page, waiting if necessary. Cancel-safe.
    pub(crate) async fn room(&self, port: &Port, page: &Page) -> Permit {
        self.0.budget.take(port.account(), page_cost(page)).await
    }

    /// Moves `input` into the inbox, waiting for space. Returns `false` if the applier has stopped. Cancel-safe.
    pub(crate) async fn submit(&self, port: &Arc<Port>, input: &mut Option<Input>) -> bool {
        let Ok(place) = self.0.inbox.reserve().await else { return false };
        if let Some(input) = input.take() {
            place.send(Message::From(port.clone(), input));
        }
        true
    }

    /// Schedules exclusive work between two batches. Returns `None` if the applier has stopped.
    pub(crate) async fn schedule_exclusive(&self, work: Work) -> Option<oneshot::Receiver<Done>> {
        let (answer, reply) = oneshot::channel();
        self.0.inbox.send(Message::AtRest(AtRest::Exclusive(ExclusiveTask { work, answer }))).await.ok()?;
        Some(reply)
    }

    /// Refreshes the dead letter gauges. Operators replay and drop dead letters without involving the applier.
    pub fn show_dead_letters(&self) {
        let counts = self.0.target.parking().map(|parking| parking.counts).unwrap_or_default();
        show_dead_letters(&self.0.origins.lock(), &counts);
    }

    /// Refreshes the gauge of the seed that is being received or was interrupted.
    pub(crate) fn show_staged_seed(&self) {
        let interrupted = || self.target().partial_seed().map(|seed| seed.point.bytes);
        let bytes = self.seed().map(|(_, bytes)| bytes).or_else(interrupted);
        self.families().tree(&self.identity().tree).staged_bytes.set(bytes.unwrap_or(0));
    }

    /// Sets the seed progress that the status reports.
    pub(crate) fn show_seed(&self, seed: Option<(ClusterId, u64)>) {
        *self.0.seed.lock() = seed;
    }

    /// Returns a number that rises while a seed arrives and while it is merged, or `None` if no seed is in progress.
    pub(crate) fn seed_progress(&self) -> Option<u64> {
        self.seed().map(|(_, bytes)| bytes + self.target().import_progress())
    }

    /// Returns the peer that is sending a seed and the number of bytes received, or `None` if no seed is in progress.
    pub fn seed(&self) -> Option<(ClusterId, u64)> {
        self.0.seed.lock().clone()
    }

    /// Drops the waiting groups of origins that no session carries. None of them is applied after this returns.
    pub(crate) async fn forget(&self, origins: Vec<OriginTag>) {
        let (done, forgotten) = oneshot::channel();
        // An applier that has ended holds nothing.
        if self.0.inbox.send(Message::AtRest(AtRest::Forget(origins, done))).await.is_ok() {
            let _ended = forgotten.await;
        }
    }
}
