//! [`Parked`], which determines the records to skip when applying blocks, and how far a tree with dead letters may
//! claim to be complete. This module does no I/O.
//!
//! A parked record counts as covered, so replication continues after it. Because it is not applied, every frontier that
//! the tree reports stops before it. As a result, other sites do not reap or trim anything that depends on it, no
//! snapshot claims to contain it, and a relay announces no closed timestamp beyond it.

use std::collections::{BTreeMap, BTreeSet};

use super::letter::{Fate, Letter, Stretch};
use crate::causal::{VersionVector, Watermarks};
use crate::id::{Dot, Hlc, Lsn, Offset, OriginTag, PartitionId};
use crate::record::{Block, RecordView};
use crate::small_map::SmallMap;

#[derive(Clone, Debug, PartialEq, Eq)]
struct ParkedGroup {
    hlc: Hlc,
    lsn: Lsn,
    stretches: Vec<Stretch>,
}

/// The parked records of a tree, by origin.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Parked {
    left_out: SmallMap<OriginTag, Vec<Stretch>>,
    held: SmallMap<OriginTag, Vec<ParkedGroup>>,
    /// The end of each dropped stretch, by its start.
    dropped: BTreeMap<(OriginTag, PartitionId, Offset), Offset>,
}

impl Parked {
    /// Collects the parked records of these dead letters.
    pub fn of<'a>(letters: impl Iterator<Item = &'a Letter>) -> Self {
        let mut parked = Self::default();
        for letter in letters {
            let Letter { origin, hlc, lsn, .. } = *letter;
            parked.left_out.entry(origin).or_default().extend(&letter.stretches);
            if letter.fate == Fate::Parked {
                let held = ParkedGroup { hlc, lsn, stretches: letter.stretches.clone() };
                parked.held.entry(origin).or_default().push(held);
            } else if let Fate::Dropped(_) = letter.fate {
                let stretches = letter.stretches.iter();
                parked.dropped.extend(
                    stretches.map(|stretch| ((origin, stretch.partition, stretch.first), stretch.end())),
                );
            }
        }
        parked
    }

    /// Returns a copy in which `letters` no longer limit what may be claimed.
    #[must_use]
    pub fn without(&self, letters: &[Letter]) -> Self {
        let start = |stretches: &[Stretch]| stretches.first().map(|first| (first.partition, first.first));
        let removed: BTreeSet<_> =
            letters.iter().map(|letter| (letter.origin, start(&letter.stretches))).collect();
        let mut rest = self.clone();
        rest.held.retain(|origin, held| {
            held.retain(|group| !removed.contains(&(*origin, start(&group.stretches))));
            !held.is_empty()
        });
        rest
    }

    /// Returns the records to skip in `block`, or `None` in the usual case that there are none.
    pub fn left_out_of(&self, block: &Block) -> Option<LeftOut> {
        let of_origin = self.left_out.get(&block.origin())?;
        let touches = |stretch: &&Stretch| {
            let run = block.run(stretch.partition);
            run.is_some_and(|run| run.first < stretch.end() && stretch.first < run.end())
        };
        let stretches: Vec<Stretch> = of_origin.iter().filter(touches).copied().collect();
        let next = block.runs().map(|run| (run.partition, run.first)).collect();
        (!stretches.is_empty()).then_some(LeftOut { next, stretches })
    }

    /// Returns the part of `frontier` that may be reported. For each origin, it ends before the first parked record.
    pub fn claimed(&self, frontier: &VersionVector) -> VersionVector {
        let claim = |(origin, hlc): (OriginTag, Hlc)| {
            let lowest = self.held.get(&origin).and_then(|held| held.iter().map(|held| held.hlc).min());
            (origin, lowest.map_or(hlc, |lowest| hlc.min(Hlc::new(lowest.get().saturating_sub(1)))))
        };
        frontier.iter().map(claim).collect()
    }

    /// Returns the watermarks that a snapshot may claim. In each partition, they end before the first parked record.
    pub fn covered(&self, watermarks: &Watermarks) -> Watermarks {
        let mut covered = watermarks.clone();
        for (origin, held) in &self.held {
            let stretches = held.iter().flat_map(|held| &held.stretches);
            let mut lowest: BTreeMap<PartitionId, Offset> = BTreeMap::new();
            for Stretch { partition, first, .. } in stretches {
                let low = lowest.entry(*partition).or_insert(*first);
                *low = (*low).min(*first);
            }
            covered.lower(*origin, &lowest);
        }
        covered
    }

    /// Returns the lowest position that the log must retain so that a relay can still send the parked records.
    pub fn lowest_lsn(&self) -> Option<Lsn> {
        self.held.values().flatten().map(|held| held.lsn).min()
    }

    /// Returns a lower bound for the HLCs of all parked records.
    pub fn lowest_hlc(&self) -> Option<Hlc> {
        self.held.values().flatten().map(|held| held.hlc).min()
    }

    /// Returns the records of the dead letters that are waiting for an operator.
    pub fn waiting_records(&self) -> impl Iterator<Item = (OriginTag, Stretch)> + '_ {
        self.held.iter().flat_map(|(origin, held)| {
            held.iter().flat_map(|held| &held.stretches).map(move |stretch| (*origin, *stretch))
        })
    }

    /// Returns whether a record belongs to a dropped dead letter that is still stored.
    pub fn is_dropped(&self, Dot { origin, partition, offset, .. }: Dot) -> bool {
        let mut earlier = self.dropped.range((origin, partition, Offset::ZERO)..=(origin, partition, offset));
        earlier.next_back().is_some_and(|(_, end)| offset < *end)
    }

    /// Returns the number of parked dead letters for each origin.
    pub fn counts(&self) -> impl Iterator<Item = (OriginTag, u64)> + '_ {
        self.held.iter().map(|(origin, held)| (*origin, held.len() as u64))
    }

    /// Returns `true` if any dead letter is parked.
    pub fn holds(&self) -> bool {
        !self.held.is_empty()
    }
}

/// A cursor over the records of one block that reports which ones to skip.
#[derive(Clone, Debug)]
pub struct LeftOut {
    next: BTreeMap<PartitionId, Offset>,
    stretches: Vec<Stretch>,
}

impl LeftOut {
    /// Advances past `record` and returns `true` if it must be skipped. Call this for every record of the block, in
    /// order.
    pub fn passes(&mut self, record: &RecordView<'_>) -> bool {
        let partition = record.partition;
        let Some(next) = self.next.get_mut(&partition) else { return false };
        let offset = record.offset.unwrap_or(*next);
        *next = offset.next();
        self.stretches
            .iter()
            .any(|stretch| stretch.partition == partition && (stretch.first..stretch.end()).contains(&offset))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dead_letters::letter::sample;
    use crate::id::Incarnation;

    #[test]
    fn what_is_parked_is_not_claimed_until_its_fate_is_settled() {
        let (origin, other) = (OriginTag::new(7), OriginTag::new(8));
        let frontier: VersionVector = [(origin, Hlc::new(100)), (other, Hlc::new(100))].into_iter().collect();
        let mut marks = Watermarks::default();
        marks.origin_mut(origin, Incarnation::new(9), 4).advance(
            PartitionId::new(1),
            Offset::new(20),
            Hlc::new(99),
        );
        marks.origin_mut(origin, Incarnation::new(9), 4).advance(
            PartitionId::new(2),
            Offset::new(30),
            Hlc::new(98),
        );
        let mut letters = [sample(1, 12, 60), sample(1, 9, 50)];
        let parked = Parked::of(letters.iter());
        let claimed = parked.claimed(&frontier);
        assert_eq!((claimed.get(origin), claimed.get(other)), (Hlc::new(49), Hlc::new(100)));
        let covered = parked.covered(&marks);
        let covered = covered.origin(origin).unwrap();
        assert_eq!(covered.get(PartitionId::new(1)).next, Offset::new(9));
        assert_eq!(covered.get(PartitionId::new(1)).hlc, Hlc::ZERO, "which HLC stands there is not known");
        assert_eq!(covered.get(PartitionId::new(2)).next, Offset::new(30));
        assert_eq!((parked.lowest_lsn(), parked.lowest_hlc()), (Some(Lsn::new(9)), Some(Hlc::new(50))));
        letters[1].fate = Fate::Dropped(Lsn::new(40));
        assert_eq!(Parked::of(letters.iter()).claimed(&frontier).get(origin), Hlc::new(59));
        letters[0].fate = Fate::Replayed(Lsn::new(40));
        let settled = Parked::of(letters.iter());
        assert_eq!((settled.claimed(&frontier), settled.covered(&marks)), (frontier, marks));
        assert!(!settled.holds() && settled.lowest_lsn().is_none());
    }
}
