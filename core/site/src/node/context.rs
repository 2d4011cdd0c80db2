//! [`NodeContext`], the state that all parts of a node share.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::latest::Latest;
use tokio::time::Instant;

use super::config::{NodeConfig, SiteStores};
use super::distance::Distances;
use super::fitness::Fitness;
use super::notes::Namesake;
use super::view::NodeView;
use crate::protocol::Place;
use crate::store::{NamedStore, Patience};

/// The state that all parts of a node share.
pub(super) struct NodeContext {
    /// The settings at the start. The stores and the checksum may have changed since.
    pub(super) config: NodeConfig,
    pub(super) view: Latest<NodeView>,
    /// Whether the cluster has failed to open because of damage, and has not opened since.
    pub(super) found_damage: AtomicBool,
    /// The number of objects that this node has found to be lost from the store while it was the owner.
    pub(super) lost_objects: AtomicU64,
    /// Whether the node's note explains why it has stopped, and must outlast it.
    pub(super) keeps_note: AtomicBool,
    /// Whether this process has accepted the store without being able to check it against the node's mark.
    pub(super) skipped_check: AtomicBool,
    pub(super) fitness: Mutex<Fitness>,
    pub(super) distances: Mutex<Distances>,
    /// Whether an operator has confirmed the clock. That applies to one ownership only.
    pub(super) accepts_clock: AtomicBool,
    /// Applies to all stores of the node.
    pub(super) patience: Patience,
    /// Distinguishes this process from others with the same node name.
    pub(super) process: u64,
    /// Whether the owner, and whether another standby, has this node's name.
    namesakes: Mutex<[bool; 2]>,
    stores: Mutex<SiteStores>,
    settings_checksum: AtomicU64,
    /// Where the descriptor was last found. Starting there lets the node work without a store that it has left.
    place: Mutex<Place>,
    /// The time until which the node leaves the cluster to others.
    no_claim_before: Mutex<Instant>,
    /// The epoch that this node has handed over, and the time until which it leaves that epoch to others.
    handed_over: Mutex<Option<(u64, Instant)>>,
}

impl NodeContext {
    pub(super) fn new(mut config: NodeConfig) -> Self {
        let (patience, SiteStores { journal, files, others }) = (Patience::default(), &mut config.stores);
        std::iter::once(journal).chain(files).chain(others).for_each(|store| *store = patience.wrap(store));
        let (store, files_store) =
            (config.stores.journal.name.clone(), config.files_place().name().to_owned());
        Self {
            view: Latest::new(NodeView { store, files_store, ..NodeView::default() }),
            found_damage: AtomicBool::new(false),
            lost_objects: AtomicU64::new(0),
            keeps_note: AtomicBool::new(false),
            skipped_check: AtomicBool::new(false),
            fitness: Mutex::new(Fitness {
                trees: config.configured_trees.iter().cloned().collect(),
                ..Fitness::default()
            }),
            distances: Mutex::default(),
            accepts_clock: AtomicBool::new(config.accept_clock),
            patience,
            process: config.random.id(),
            namesakes: Mutex::default(),
            stores: Mutex::new(config.stores.clone()),
            settings_checksum: AtomicU64::new(config.settings_checksum),
            place: Mutex::new(config.journal_place()),
            no_claim_before: Mutex::new(Instant::now()),
            handed_over: Mutex::default(),
            config,
        }
    }

    /// Changes the view, and wakes its followers only if that made a difference.
    pub(super) fn update(&self, change: impl Fn(&mut NodeView)) {
        let before = self.view.get();
        let mut after = before.clone();
        change(&mut after);
        if after != before {
            self.view.modify(change);
        }
    }

    /// Records whether a process in this role has the same name as this node.
    pub(super) fn set_namesake(&self, role: Namesake, exists: bool) {
        let mut namesakes = self.namesakes.lock();
        namesakes[role as usize] = exists;
        let has_namesake = namesakes.contains(&true);
        drop(namesakes);
        if has_namesake && !self.view.get().has_namesake {
            let node = &self.config.name;
            tracing::warn!(node, "another running node has the same site.node; give each node its own name");
        }
        self.update(|view| view.has_namesake = has_namesake);
    }

    pub(super) fn forget_namesakes(&self) {
        *self.namesakes.lock() = [false; 2];
        self.update(|view| view.has_namesake = false);
    }

    /// Returns the site's time in milliseconds since 1970. Notes are dated by it, so that a wrong clock hides no node.
    pub(super) fn site_millis(&self) -> u64 {
        let (wall, fitness) = (&self.config.wall, self.fitness.lock());
        match fitness.judged_time {
            // A jump that the owner has not judged yet must not age the notes that contradict it.
            Some((time, steady)) => time.saturating_add(wall.steady_millis().saturating_sub(steady)),
            None => wall.now_millis().saturating_add_signed(fitness.clock_correction),
        }
    }

    pub(super) fn stores(&self) -> SiteStores {
        self.stores.lock().clone()
    }

    pub(super) fn store_locations(&self) -> Vec<String> {
        self.stores().all().iter().map(|named| named.store.location()).collect()
    }

    pub(super) fn set_other_stores(&self, others: Vec<NamedStore>) {
        self.stores.lock().others = others.into_iter().map(|store| self.patience.wrap(&store)).collect();
    }

    pub(super) fn settings_checksum(&self) -> u64 {
        self.settings_checksum.load(Ordering::Relaxed)
    }

    pub(super) fn set_settings_checksum(&self, checksum: u64) {
        self.settings_checksum.store(checksum, Ordering::Relaxed);
    }

    pub(super) fn place(&self) -> Place {
        self.place.lock().clone()
    }

    pub(super) fn set_place(&self, place: Place) {
        *self.place.lock() = place;
    }

    /// Returns whether the node may claim a descriptor whose epoch is `epoch`.
    pub(super) fn may_claim(&self, epoch: u64) -> bool {
        let now = Instant::now();
        let is_yielding = self.handed_over.lock().is_some_and(|(own, until)| own == epoch && now < until);
        !is_yielding && now >= *self.no_claim_before.lock()
    }

    /// Leaves the cluster to others for `delay`, or until one of them has owned it.
    pub(super) fn yield_epoch(&self, epoch: u64, delay: Duration) {
        *self.handed_over.lock() = Some((epoch, Instant::now() + delay));
    }

    pub(super) fn delay_claims(&self, delay: Duration) {
        *self.no_claim_before.lock() = Instant::now() + delay;
    }
}
