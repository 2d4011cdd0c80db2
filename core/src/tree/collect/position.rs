//! [`CollectedTree`]: reads the stored positions of one collected tree, and finds their place in this site's log.

use prost::Message;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::causal::OriginMarks;
use crate::contract::collected::{COLLECTED, PositionName, TreePosition};
use crate::error::{Error, ErrorKind};
use crate::feed::Cursor;
use crate::id::{Hlc, Incarnation, OriginTag, Version};
use crate::tree::handle::Tree;
use crate::tree::store::Value;

/// A tree, and the tree into which a source collects it.
#[derive(Clone, Debug)]
pub struct CollectedTree {
    pub(super) tree: Tree,
    pub(super) target: Tree,
    pub(super) positions: PositionName,
    /// The text before each copied key and path.
    pub(super) prefix: String,
}

impl CollectedTree {
    /// Describes how `source` copies `tree` into `target`.
    pub fn new(tree: &Tree, target: &Tree, source: &str) -> Self {
        let name = tree.identity().tree.as_str();
        let (positions, prefix) = (PositionName::new(name, source), format!("{name}/"));
        Self { tree: tree.clone(), target: target.clone(), positions, prefix }
    }

    /// Returns the name of the original.
    pub fn name(&self) -> &str {
        self.tree.identity().tree.as_str()
    }

    /// Returns the names of the trees that any site has collected into `tree`.
    pub fn origins_of(tree: &Tree) -> Vec<String> {
        if tree.local_value(COLLECTED).is_none() {
            return Vec::new();
        }
        let names = tree.local_rows(&COLLECTED, None, usize::MAX).into_iter().filter_map(|row| {
            PositionName::of_key(&row.key)?.parts().map(|(collected, _)| collected.to_owned())
        });
        names.collect()
    }

    fn stored_positions(&self) -> Vec<Value> {
        let sites: Vec<OriginTag> =
            self.target.0.applied.shown().claimed.watermarks.iter().map(|(site, _)| site).collect();
        sites.into_iter().filter_map(|site| self.target.local_value(self.positions.key(site))).collect()
    }

    /// Returns the position that counts, which is empty if there is none.
    fn stored(&self) -> Result<TreePosition, Error> {
        let (own, mut positions) = (self.target.identity().origin(), Vec::new());
        for Value { value, version, .. } in self.stored_positions() {
            let unreadable = |_| Error::new(ErrorKind::Corrupt, "its stored position cannot be read");
            positions.push((TreePosition::decode(value).map_err(unreadable)?, version));
        }
        let best = positions.iter().max_by_key(|(it, version)| (it.epoch, version.origin == own, *version));
        let mut best = best.map(|(position, _)| position.clone()).unwrap_or_default();
        // A site's position never goes back, because it identifies another site's copy as a repeat.
        positions
            .iter()
            .filter(|(_, version)| version.origin == own)
            .for_each(|(mine, _)| best.include(mine));
        Ok(best)
    }

    /// Returns the position from which the owner in `epoch` continues.
    pub(super) fn position_for(&self, epoch: u32) -> Result<TreePosition, Error> {
        let mut position = self.stored()?;
        let known = self.tree.0.known.get();
        let logs = position.last_writes().filter_map(|(last, log)| {
            Some((last.origin, known.incarnation_of(last.origin).filter(|now| *now != log)?))
        });
        let replaced: Vec<(OriginTag, Incarnation)> = logs.collect();
        if !replaced.is_empty() {
            position.kept_until = self.target.0.clock.last().get();
        }
        // This site's log is always listed, so that a tree which is created again is recognized before its first write.
        for (origin, log) in replaced.into_iter().chain([(self.tree.identity().origin(), known.incarnation)])
        {
            position.pass(Version { hlc: Hlc::ZERO, origin }, log);
        }
        position.epoch = epoch;
        Ok(position)
    }

    /// Returns a checksum that changes when another site's batch arrives.
    pub(super) fn other_positions(&self) -> u64 {
        let own = self.target.identity().origin();
        let others = self.stored_positions().into_iter().filter(|stored| stored.version.origin != own);
        others.fold(0, |sum, stored| xxh3_64_with_seed(&stored.version.hlc.get().to_le_bytes(), sum))
    }

    /// Returns the watermarks of each origin, with the offsets that `position` covers.
    fn progress(&self, position: &TreePosition) -> Vec<(OriginTag, OriginMarks, OriginMarks)> {
        let (state, partitions) = (self.tree.0.applied.read(), self.tree.identity().partitions);
        let origins = state.progress().watermarks.iter().map(|(origin, held)| {
            (origin, held.clone(), position.offsets(origin, held.incarnation(), partitions))
        });
        origins.collect()
    }

    /// Returns a place in the log before which `position` covers every write, or `None` if the log lacks a later one.
    pub(super) fn place_in_log(&self, position: &TreePosition) -> Option<Cursor> {
        let mut place = self.tree.0.applied.shown().next_lsn;
        for (origin, held, copied) in self.progress(position) {
            // A site that has lost its last writes uses their offsets again.
            let has_reused_offsets = held.iter().any(|(partition, mark)| {
                mark.hlc > Hlc::ZERO
                    && mark.next <= copied.get(partition).next
                    && !position.covers(Version { hlc: mark.hlc, origin }, held.incarnation())
            });
            if has_reused_offsets || self.tree.lacks_trimmed(origin, Some(&copied)) {
                return None;
            }
            place = place.min(self.tree.0.storage.first_uncovered(origin, Some(&copied)));
        }
        Some(self.tree.cursor_at(place))
    }

    /// Returns the place from which the source needs the log, on its owner and on a standby.
    pub fn needs_log_from(&self) -> Option<Cursor> {
        let place = self.place_in_log(&self.stored().ok()?);
        // Snapshot rows will replace all that the log has now.
        Some(place.unwrap_or_else(|| self.tree.cursor_at(self.tree.0.applied.shown().next_lsn)))
    }

    /// Returns the number of records that this site has, and that have not been copied.
    pub fn backlog(&self) -> u64 {
        let progress = self.progress(&self.stored().unwrap_or_default());
        let behind = progress.iter().flat_map(|(_, held, copied)| {
            held.iter()
                .map(|(partition, mark)| mark.next.get().saturating_sub(copied.get(partition).next.get()))
        });
        behind.fold(0, u64::saturating_add)
    }

    /// Returns the origins of which this site lacks a write that any site has copied.
    pub(super) fn lacking_origins(&self) -> Vec<OriginTag> {
        let stored = self.stored_positions().into_iter();
        let positions = Vec::from_iter(stored.filter_map(|it| TreePosition::decode(it.value).ok()));
        let state = self.tree.0.applied.read();
        let progress = state.progress();
        let lacking = positions.iter().flat_map(TreePosition::last_writes).filter(|(last, _)| {
            let marks = progress.watermarks.origin(last.origin).into_iter().flat_map(OriginMarks::iter);
            last.hlc > marks.map(|(_, mark)| mark.hlc).fold(progress.frontier.get(last.origin), Hlc::max)
        });
        lacking.map(|(last, _)| last.origin).collect()
    }

    /// Returns whether this site has every write that any site has copied, apart from those that can no longer arrive.
    pub(super) fn has_copied_writes(&self) -> bool {
        let (members, own) = (self.tree.members(), self.tree.identity().origin());
        self.lacking_origins().into_iter().all(|origin| {
            origin == own && self.tree.check_writable().is_ok()
                || members.as_ref().is_some_and(|members| !members.contains_key(&origin))
        })
    }
}
