//! [`Applier`]: one task per tree. It takes the pages of all links, and hands the ready groups to the tree.
//!
//! While the tree makes one batch durable, the inbox fills; the next batch is everything that arrived meanwhile.
//! Sessions acknowledge from the [`View`], which is published after each answer of the tree, so they acknowledge only
//! what is durable.

use std::collections::BTreeMap;
use std::sync::Arc;
use tidewire_core::record::Interest;

use parking_lot::Mutex;
use tidewire_core::error::Error;
use tidewire_core::id::{ClusterId, OriginTag};
use tidewire_core::transport::pages::Page;
use tidewire_core::tree::{ApplyTarget, TreeIdentity};
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use crate::admission::budget::{Budget, Permit};
use crate::admission::faults::Attempts;
use crate::admission::gate::page_cost;
use crate::admission::stale_records::LeftOut;
use crate::apply::exclusive_task::{Done, ExclusiveTask, Work};
use crate::links::port::Port;
use crate::observe::metrics::{ApplierMetrics, OriginMetrics, show_dead_letters};
use crate::observe::view::{Input, View};
use crate::settings::Settings;
use tidewire_core::latest::{Follower, Latest};

/// A message to the task.
#[derive(Debug)]
pub(crate) enum Message {
    From(Arc<Port>, Input),
    AtRest(AtRest),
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
    pub(crate) origins: Mutex<BTreeMap<OriginTag, (ClusterId, OriginMetrics)>>,
    pub(crate) budget: Budget,
    pub(crate) inbox: mpsc::Sender<Message>,
    pub(crate) view: Latest<Arc<View>>,
    pub(crate) stop: CancellationToken,
    /// The peer whose seed is being received, and how many bytes have arrived.
    pub(crate) seed: Mutex<Option<(ClusterId, u64)>>,
    pub(crate) attempts: Attempts,
    pub(crate) left_out: LeftOut,
}

/// The applier of one tree. Cheap to clone; clones are the same applier.
#[derive(Clone)]
pub struct Applier(pub(crate) Arc<Shared>);

impl std::fmt::Debug for Applier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Applier").field("tree", &self.0.identity.tree).finish_non_exhaustive()
    }
}

impl Applier {
    /// Has other keys held from now on. Every session ends, and its pages that are not applied are dropped: peers
    /// filter anew. Stop the tree's shippers before, and start them afterwards: see [`ApplyTarget::hold`].
    ///
    /// # Errors
    /// As [`ApplyTarget::hold`]; `Unavailable` when the applier has ended.
    pub async fn hold(&self, interest: Interest) -> Result<(), Error> {
        if interest == self.target().interest() {
            return Ok(());
        }
        let answer = self.turn(Work::Hold(interest)).await;
        let ended = Error::shutting_down;
        answer.ok_or_else(ended)?.await.map_err(|_| ended())?.map(drop)
    }

    /// Ends the task after the present call of the tree. Sessions on the tree say goodbye.
    pub fn stop(&self) {
        self.0.stop.cancel();
    }

    /// Which tree this is.
    pub fn identity(&self) -> &TreeIdentity {
        &self.0.identity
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

    pub(crate) fn view(&self) -> Follower<Arc<View>> {
        self.0.view.follow()
    }

    /// The series of an origin, which exist from here on.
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
        match origins.lock().get(&origin) {
            Some((name, _)) => name.to_string(),
            None if origin == identity.origin() => identity.cluster.to_string(),
            None => format!("a cluster that is not known here, tag {origin}"),
        }
    }

    /// Bytes that were taken and are not applied, and how many may be. One page of each session may come on top.
    pub fn buffered(&self) -> (u64, u64) {
        self.0.budget.total()
    }

    /// Bytes that a peer brought and that are not applied.
    pub(crate) fn queued(&self, peer: &ClusterId) -> u64 {
        self.0.budget.used(peer.tag())
    }

    /// The bytes that a session may send now.
    pub(crate) fn credit(&self, port: &Port, view: &View) -> u64 {
        if view.stalled.is_some() || view.closed { 0 } else { self.0.budget.credit(port.account()) }
    }

    /// Takes room for a page of a session. Cancel-safe.
    pub(crate) async fn room(&self, port: &Port, page: &Page) -> Permit {
        self.0.budget.take(port.account(), page_cost(page)).await
    }

    /// Waits for a place in the inbox and fills it. Cancel-safe in that all or nothing is handed over; false: the applier
    /// has ended.
    pub(crate) async fn submit(&self, port: &Arc<Port>, input: &mut Option<Input>) -> bool {
        let Ok(place) = self.0.inbox.reserve().await else { return false };
        if let Some(input) = input.take() {
            place.send(Message::From(port.clone(), input));
        }
        true
    }

    /// Has work done between two rounds. None: the applier has ended.
    pub(crate) async fn turn(&self, work: Work) -> Option<oneshot::Receiver<Done>> {
        let (answer, answered) = oneshot::channel();
        self.0.inbox.send(Message::AtRest(AtRest::Exclusive(ExclusiveTask { work, answer }))).await.ok()?;
        Some(answered)
    }

    /// Updates the gauges of the dead letters, which operators settle without the applier.
    pub fn show_dead_letters(&self) {
        let counts = self.0.target.parking().map(|parking| parking.counts).unwrap_or_default();
        show_dead_letters(&self.0.origins.lock(), &counts);
    }

    /// Shows whose seed comes in.
    pub(crate) fn show_seed(&self, seed: Option<(ClusterId, u64)>) {
        *self.0.seed.lock() = seed;
    }

    /// The peer whose seed is being received, and how many bytes have arrived; None: no seed.
    pub fn seed(&self) -> Option<(ClusterId, u64)> {
        self.0.seed.lock().clone()
    }

    /// Drops the waiting groups of origins that no session brings. When it returns, nothing of them is applied any
    /// more.
    pub(crate) async fn forget(&self, origins: Vec<OriginTag>) {
        let (done, forgotten) = oneshot::channel();
        // An applier that has ended holds nothing.
        if self.0.inbox.send(Message::AtRest(AtRest::Forget(origins, done))).await.is_ok() {
            let _ended = forgotten.await;
        }
    }
}
