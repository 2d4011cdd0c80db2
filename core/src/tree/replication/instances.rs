//! Tells the tree's `InstanceFloors` of the events in replication that make it unsafe, or safe again, to continue a total.

use super::dead_letters::check_letter;
use crate::dead_letters::Letter;
use crate::record::merged::{Contribution, contributions, is_merged_key};
use crate::tree::handle::Tree;

impl Tree {
    /// Lets increments continue the totals from before the opening, if no peer can have a later part of them. Call this
    /// when a peer has answered, and when the peers have changed.
    pub(in crate::tree) fn confirm_instances(&self) {
        let streams = &self.0.streams;
        self.0.merging.instances.confirm(|| {
            // Without this exception, a site that has never had a peer would add an instance after every restart.
            let is_alone = streams.receivers().is_empty() && self.0.known.get().origins.is_empty();
            is_alone || streams.has_met_all()
        });
    }

    /// Restores the floors that were in force before the tree was opened.
    pub(in crate::tree) fn restore_instance_floors(&self) {
        let floors = &self.0.merging.instances;
        if self.0.seeds.wish().is_some() || self.depends_on_missing_writes() {
            floors.await_seed(floors.opened);
        }
        if self.0.letters.as_ref().is_some_and(|letters| !letters.dropped().get().is_empty()) {
            floors.await_letter(floors.opened);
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
            self.0.merging.instances.await_letter(self.0.clock.last());
        }
    }
}
