//! [`InstanceFloors`]: decides whether an increment may continue one of this site's totals or must begin a new instance.
//!
//! Continuing a total is safe only if this site knows all that has happened to it. Suppose that the total is 5 here, and
//! that an increment of 2 writes 7:
//!
//! - If this site is an older copy and had already written 9, then 7 replaces 9 and four increments are lost.
//! - If another site has removed the 5, sees from this site's dependencies that the removal has arrived, and reaps it,
//!   then the counter reads 7 instead of 2. Dependencies can be ahead of the state, because they pass over dead letters
//!   and cover a seed before it is merged.
//!
//! A new instance is always correct, and costs a few dozen bytes until the counter is deleted.

use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use super::dead_letters::check_letter;
use crate::dead_letters::Letter;
use crate::id::Hlc;
use crate::record::merged::{Contribution, contributions, is_merged_key};
use crate::tree::handle::Tree;

/// The HLCs up to which instances must not be continued, for each reason.
#[derive(Debug)]
pub(in crate::tree) struct InstanceFloors {
    opened: Hlc,
    /// Applies until all peers have confirmed that this is the newest copy.
    unconfirmed: AtomicU64,
    confirming: Mutex<()>,
    /// Stays in force after the dead letter is settled, because it may have been dropped.
    parked: AtomicU64,
    /// Stays in force after the seed is merged, because the dependencies may still be ahead of the state. The rows of a
    /// seed can be newer than its position, and an earlier seed that failed can have been newer than this one.
    seeding: AtomicU64,
}

impl InstanceFloors {
    /// `opened` is the last reading of the clock before the tree was opened.
    pub(in crate::tree) fn new(opened: Hlc) -> Self {
        Self {
            opened,
            unconfirmed: AtomicU64::new(opened.get()),
            confirming: Mutex::default(),
            parked: AtomicU64::new(0),
            seeding: AtomicU64::new(0),
        }
    }

    /// Returns an HLC such that increments may continue only the instances that began after it.
    pub(in crate::tree) fn floor(&self) -> Hlc {
        let floors =
            [&self.unconfirmed, &self.parked, &self.seeding].map(|floor| floor.load(Ordering::SeqCst));
        Hlc::new(floors.into_iter().fold(0, u64::max))
    }

    /// Ends the instances that began up to `now`, because a seed may remove them.
    pub(super) fn await_seed(&self, now: Hlc) {
        self.seeding.fetch_max(now.get(), Ordering::SeqCst);
    }
}

impl Tree {
    /// Lets increments continue the totals from before the opening, if no peer can have a later part of them. Call this
    /// when a peer has answered, and when the peers have changed.
    pub(in crate::tree) fn confirm_instances(&self) {
        let (floors, streams) = (&self.0.merging.instances, &self.0.streams);
        let _one = floors.confirming.lock();
        // Without this exception, a site that has never had a peer would add an instance after every restart.
        let is_alone = streams.receivers().is_empty() && self.0.known.get().origins.is_empty();
        let floor = if is_alone || streams.has_met_all() { Hlc::ZERO } else { floors.opened };
        floors.unconfirmed.store(floor.get(), Ordering::SeqCst);
    }

    /// Restores the floors that were in force before the tree was opened.
    pub(in crate::tree) fn restore_instance_floors(&self) {
        let floors = &self.0.merging.instances;
        if self.0.seeds.wish().is_some() || self.depends_on_missing_writes() {
            floors.await_seed(floors.opened);
        }
        if self.0.letters.as_ref().is_some_and(|letters| !letters.dropped().get().is_empty()) {
            floors.parked.fetch_max(floors.opened.get(), Ordering::SeqCst);
        }
        self.end_instances_removed_by(&self.dead_letters());
    }

    /// Returns whether this site's dependencies have covered writes that it lacks, as they do after an interrupted seed.
    fn depends_on_missing_writes(&self) -> bool {
        let (own, dependencies) = (self.0.identity.origin(), self.0.writer.observed());
        let state = self.0.applied.read();
        let progress = state.progress();
        dependencies.iter().filter(|(origin, _)| *origin != own).any(|(origin, hlc)| {
            let marks = progress.watermarks.origin(origin);
            hlc > progress.frontier.get(origin)
                && marks.is_none_or(|marks| marks.iter().all(|(_, mark)| mark.hlc < hlc))
        })
    }

    /// Ends the current instances if one of `letters` may remove a total of this site.
    pub(super) fn end_instances_removed_by(&self, letters: &[Letter]) {
        let own = self.0.identity.origin();
        let is_own_removal = |total: Contribution<'_>| {
            total.site == own && total.instance.is_some() && total.removal.is_some()
        };
        let may_remove = |letter: &Letter| {
            let mut merged = letter.parsed().filter(|record| is_merged_key(record.key));
            merged.any(|record| contributions(record.value).any(is_own_removal))
                || check_letter(letter, usize::MAX, self.0.identity.partitions).is_err()
        };
        if letters.iter().any(may_remove) {
            self.0.merging.instances.parked.fetch_max(self.0.clock.last().get(), Ordering::SeqCst);
        }
    }
}
