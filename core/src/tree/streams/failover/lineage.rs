//! [`Lineages`]: finds the winning failover of each stream at a path, and the epochs that lead to it. Does no I/O.

use std::collections::BTreeMap;

use super::FailoverRank;
use crate::tree::streams::chain::{Epoch, Stretch};
use crate::tree::streams::position::{StreamEpoch, StreamPosition};
use crate::tree::streams::records::FailoverRecord;

/// The facts that let an epoch stand on its own, because the former home may delete all earlier epochs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::tree::streams) struct Failover {
    pub(in crate::tree::streams) rank: FailoverRank,
    /// The position before the stream's first own item. Its epoch identifies the stream.
    pub(in crate::tree::streams) beginning: StreamPosition,
    /// The epoch of the last item before the failover, if there was one.
    pub(in crate::tree::streams) last_item: Option<StreamEpoch>,
}

impl Failover {
    pub(in crate::tree::streams) fn of(record: &FailoverRecord) -> Option<Self> {
        let epoch = StreamEpoch::from_bytes(&record.first_epoch)?;
        Some(Self {
            rank: FailoverRank::from_bytes(&record.rank)?,
            beginning: StreamPosition { epoch, number: record.first_after },
            last_item: StreamEpoch::from_bytes(&record.last_item_epoch),
        })
    }

    pub(super) fn record(self) -> FailoverRecord {
        FailoverRecord {
            rank: self.rank.to_bytes(),
            first_epoch: self.beginning.epoch.to_bytes().to_vec(),
            first_after: self.beginning.number,
            last_item_epoch: self.last_item.map(|epoch| epoch.to_bytes().to_vec()).unwrap_or_default(),
        }
    }
}

/// The streams at one path that have failed over. Each is identified by its first epoch, which may no longer exist.
#[derive(Default)]
pub(in crate::tree::streams) struct Lineages<'e> {
    /// For each stream, the failover of the highest rank, and the known epochs from the oldest one to that failover.
    pub(in crate::tree::streams) winners: BTreeMap<StreamEpoch, (Failover, Vec<&'e Epoch>)>,
    /// The stream of each epoch that a failover began or descends from.
    pub(in crate::tree::streams) begun_by: BTreeMap<StreamEpoch, StreamEpoch>,
}

impl<'e> Lineages<'e> {
    /// `epochs` must be sorted.
    pub(in crate::tree::streams) fn of(epochs: &[&'e Epoch]) -> Self {
        let parent = |child: &&'e Epoch| {
            let id = child.continues.map(|from| from.epoch).filter(|id| *id < child.id)?;
            epochs.binary_search_by_key(&id, |epoch| epoch.id).ok().map(|at| epochs[at])
        };
        let mut found = Self::default();
        for heir in epochs {
            let Some(failover) = heir.failover else { continue };
            let stream = failover.beginning.epoch;
            let mut lineage: Vec<&Epoch> = std::iter::successors(Some(*heir), parent).collect();
            lineage.reverse();
            let parents = lineage.iter().filter_map(|epoch| Some(epoch.continues?.epoch));
            found.begun_by.extend(parents.chain([heir.id]).map(|id| (id, stream)));
            if found.winners.get(&stream).is_none_or(|(best, _)| best.rank < failover.rank) {
                found.winners.insert(stream, (failover, lineage));
            }
        }
        found
    }
}

/// Chooses among streams that were created independently and never failed over, given from oldest to newest.
///
/// The oldest wins, unless another was created by a site that had sealed its only home. That site took the path over,
/// although it had never heard of the stream.
pub(in crate::tree::streams) fn oldest_unsealed(streams: &[(&Epoch, Vec<Stretch>)]) -> usize {
    let is_displaced = |stretches: &[Stretch]| {
        let own = || stretches.iter().filter(|stretch| stretch.path.is_none());
        let has_moved = own().zip(own().skip(1)).any(|(earlier, later)| earlier.home != later.home);
        let is_sealed_by = |rival: &Epoch| own().all(|stretch| rival.sealed.contains(&stretch.epoch.site));
        !has_moved && streams.iter().any(|(rival, _)| is_sealed_by(rival))
    };
    streams.iter().position(|(_, stretches)| !is_displaced(stretches)).unwrap_or(0)
}
