//! [`Chain`]: the epochs that make up a stream. All sites with the same records compute the same chain.
//!
//! - The failover of the highest rank wins, together with the epochs that lead to it, even if those were deleted. The
//!   remaining rules decide among epochs of equal rank.
//! - A site creates a stream only if it knows of none at the path, so only its newest first epoch is valid.
//! - If two sites created a stream independently, the older stream keeps the path, unless it was deleted or the
//!   other site had sealed its home.
//! - If two epochs continue the same epoch, the newer one wins, because the other was started before a restore.
//! - The first epoch of a fork alone determines which items the fork shares.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::failover::{Failover, Inheritance, Lineages, oldest_unsealed};
use super::handle::StreamOptions;
use super::keys;
use super::position::{StreamEpoch, StreamPosition};
use super::records::{EpochRecord, ForkRecord, StreamState, WriteRecord};
use crate::id::Version;

/// An epoch as its keys describe it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Epoch {
    pub(super) id: StreamEpoch,
    pub(super) home: String,
    pub(super) options: StreamOptions,
    pub(super) continues: Option<StreamPosition>,
    pub(super) fork: Option<ForkRecord>,
    pub(super) failover: Option<Failover>,
    /// The newest write of each origin among the earlier items, if a former home may still remove those items.
    pub(super) inherited: Vec<Version>,
    /// The sites that the creator of the stream had sealed.
    pub(super) sealed: Vec<u32>,
    /// The number of the first item that its state retains.
    pub(super) first: u64,
    pub(super) deleted: bool,
    is_collected: bool,
}

impl Epoch {
    pub(super) fn new(id: StreamEpoch, record: EpochRecord, state: &StreamState) -> Self {
        Self {
            id,
            options: record.options(),
            continues: record.continues(),
            failover: record.failover.as_ref().and_then(Failover::of),
            inherited: record.inherited.iter().map(WriteRecord::version).collect(),
            home: record.home,
            fork: record.fork,
            sealed: record.sealed,
            first: state.first,
            deleted: state.deleted,
            is_collected: state.copied.is_some(),
        }
    }
}

/// The part of a stream in one epoch: the numbers greater than `after`, up to `last` if the epoch has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Stretch {
    /// The stream that owns the epoch, if this stretch is shared by a fork.
    pub(super) path: Option<Arc<str>>,
    pub(super) epoch: StreamEpoch,
    pub(super) home: String,
    pub(super) options: StreamOptions,
    pub(super) after: u64,
    pub(super) last: Option<u64>,
    /// In the last stretch, a lower bound for the first retained item that includes the removals of a former home.
    pub(super) first: u64,
}

impl Stretch {
    fn holds(&self, number: u64) -> bool {
        self.after < number && self.last.is_none_or(|last| number <= last)
    }

    /// The key of an item of the stream with this path.
    pub(super) fn item(&self, path: &str, number: u64) -> Bytes {
        keys::of_item(self.path.as_deref().unwrap_or(path), self.epoch, number)
    }
}

/// The epochs of a stream. If `stretches` is empty, the stream does not exist.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Chain {
    pub(super) stretches: Vec<Stretch>,
    /// All epochs of the path, including those that are not part of the stream.
    pub(super) known: Vec<StreamEpoch>,
    /// The known epochs that belonged to deleted streams.
    pub(super) gone: Vec<StreamEpoch>,
    /// The epochs of the streams that other sites created at this path, and that have lost it without a failover.
    pub(super) rivals: Vec<StreamEpoch>,
    /// The site that removes each deleted epoch, which is the last home of its stream.
    pub(super) removers: BTreeMap<StreamEpoch, String>,
    /// The source of the stream, if it is a fork.
    pub(super) fork: Option<ForkRecord>,
    /// Whether the stream was deleted but is kept because forks still need it.
    pub(super) is_kept: bool,
    /// Whether the stream is a source's copy of a stream in another tree.
    pub(super) is_collected: bool,
    /// The last failover of the stream.
    pub(super) failover: Option<Failover>,
    /// The items that a site can still remove without knowing that this stream needs them.
    pub(super) inheritance: Option<Inheritance>,
}

impl Chain {
    pub(super) fn of(epochs: &[Epoch]) -> Self {
        let mut epochs: Vec<&Epoch> = epochs.iter().collect();
        epochs.sort_unstable_by_key(|epoch| epoch.id);
        let Lineages { winners, mut begun_by } = Lineages::of(&epochs);
        // The newest wins: it comes last.
        let (mut roots, mut next) = (BTreeMap::new(), BTreeMap::new());
        for epoch in &epochs {
            match epoch.continues {
                None => {
                    roots.insert(epoch.id.site, *epoch);
                    begun_by.insert(epoch.id, epoch.id);
                }
                Some(from) => {
                    next.insert(from.epoch, *epoch);
                    if let Some(root) = begun_by.get(&from.epoch).copied() {
                        begun_by.insert(epoch.id, root);
                    }
                }
            }
        }
        for (_, lineage) in winners.values() {
            next.extend(lineage.windows(2).map(|pair| (pair[0].id, pair[1])));
        }
        let newest: BTreeMap<u32, StreamEpoch> = roots.iter().map(|(site, root)| (*site, root.id)).collect();
        let (mut chain, mut deleted, mut live) = (Self::default(), BTreeMap::new(), Vec::new());
        for root in
            epochs.iter().filter(|epoch| epoch.continues.is_none() && !winners.contains_key(&epoch.id))
        {
            match follow(root, &next) {
                // A newer stream can hide a deleted one, if a crash interrupted the removal of its items.
                Err(home) => drop(deleted.insert(root.id, home)),
                Ok(stretches) if newest.get(&root.id.site) == Some(&root.id) => live.push((*root, stretches)),
                Ok(_) => {}
            }
        }
        let candidates = live.iter().flat_map(|(_, stretches)| stretches);
        chain.rivals = candidates.filter(|it| it.path.is_none()).map(|it| it.epoch).collect();
        if !live.is_empty() {
            let (root, stretches) = live.swap_remove(oldest_unsealed(&live));
            (chain.stretches, chain.fork, chain.inheritance) =
                (stretches, root.fork.clone(), Inheritance::of(root));
        }
        for (stream, (failover, lineage)) in &winners {
            let Some((oldest, heir)) = lineage.first().zip(lineage.last()) else { continue };
            match follow(oldest, &next) {
                Err(home) => drop(deleted.insert(*stream, home)),
                Ok(stretches) if chain.failover.is_none_or(|best| best.rank < failover.rank) => {
                    (chain.stretches, chain.fork) = (stretches, oldest.fork.clone());
                    (chain.failover, chain.inheritance) = (Some(*failover), Inheritance::of(heir));
                }
                Ok(_) => {}
            }
        }
        chain.rivals.retain(|id| chain.stretches.iter().all(|stretch| stretch.epoch != *id));
        let current = chain.stretches.last().map(|now| now.epoch);
        chain.is_collected = epochs.iter().any(|epoch| epoch.is_collected && Some(epoch.id) == current);
        chain.known = epochs.iter().map(|epoch| epoch.id).collect();
        let remover = |id: &StreamEpoch| {
            let root = begun_by.get(id)?;
            // Epochs hidden by a site's newest first epoch are removed together with it. A failover is never hidden.
            let hidden_by = newest.get(&root.site).filter(|_| !winners.contains_key(root));
            let home = deleted.get(root).or_else(|| deleted.get(hidden_by?))?;
            Some((*id, home.clone()))
        };
        chain.removers = chain.known.iter().filter_map(remover).collect();
        chain.gone = chain.removers.keys().copied().collect();
        chain.assign_keys_to_first_epoch();
        chain
    }

    /// Returns the stretch that contains, or will contain, the item with this number.
    pub(super) fn stretch_of(&self, number: u64) -> Option<&Stretch> {
        self.stretches.iter().find(|stretch| stretch.holds(number))
    }

    /// Returns the position before the first item that was appended to the stream itself. Its epoch identifies the stream.
    pub(super) fn beginning(&self) -> Option<StreamPosition> {
        let own = self.stretches.iter().find(|stretch| stretch.path.is_none())?;
        let own = StreamPosition { epoch: own.epoch, number: own.after };
        Some(self.failover.map_or(own, |failover| failover.beginning))
    }

    /// Returns whether a position is that of an item of the stream.
    pub(super) fn has_item(&self, position: StreamPosition) -> bool {
        self.stretch_of(position.number).is_some_and(|stretch| stretch.epoch == position.epoch)
    }

    /// Returns whether a position is in the stream, either as an item or as the start of an epoch.
    pub(super) fn holds(&self, position: StreamPosition) -> bool {
        let StreamPosition { epoch, number } = position;
        let mut stretches = self.stretches.iter();
        let is_within = |stretch: &Stretch| {
            stretch.after == number || stretch.holds(number) || stretch.options.keys.is_some()
        };
        stretches.any(|stretch| stretch.epoch == epoch && is_within(stretch))
    }
}

/// Collects the stretches that start at `root`. If the stream was deleted, returns its last home as the error.
fn follow(root: &Epoch, next: &BTreeMap<StreamEpoch, &Epoch>) -> Result<Vec<Stretch>, String> {
    let (mut stretches, mut now) = (shared(root), root);
    // The epochs before a failover may be missing, in which case `root` continues one of them.
    let mut after =
        root.continues.map(|from| from.number).or(root.fork.as_ref().map(|fork| fork.last)).unwrap_or(0);
    loop {
        let next = next.get(&now.id).filter(|next| next.id > now.id);
        let last = next.and_then(|next| next.continues).map(|from| from.number);
        let (home, options) = (now.home.clone(), now.options.clone());
        stretches.push(Stretch { path: None, epoch: now.id, home, options, after, last, first: 0 });
        match next.zip(last) {
            Some((next, last)) => (now, after) = (next, last),
            None if now.deleted => return Err(now.home.clone()),
            None => return Ok(stretches),
        }
    }
}

/// Returns the stretches that a fork shares with other streams.
fn shared(root: &Epoch) -> Vec<Stretch> {
    let parts = root.fork.iter().flat_map(|fork| &fork.shared);
    let parts = parts.filter_map(|part| {
        let (home, options) = (root.home.clone(), root.options.clone());
        let (path, last) = (Some(part.path.as_str().into()), Some(part.last));
        Some(Stretch { path, epoch: part.epoch()?, home, options, after: part.after, last, first: 0 })
    });
    parts.collect()
}

#[cfg(test)]
mod tests {
    use super::super::records::SharedRecord;
    use super::*;
    use crate::id::Hlc;

    fn id(begun: u64, site: u32) -> StreamEpoch {
        StreamEpoch { begun: Hlc::new(begun), site }
    }

    fn epoch(id: StreamEpoch, continues: Option<(StreamEpoch, u64)>) -> Epoch {
        let continues = continues.map(|(epoch, number)| StreamPosition { epoch, number });
        let record = EpochRecord::new(&id.site.to_string(), continues, StreamOptions::default());
        Epoch::new(id, record, &StreamState::default())
    }

    fn shape(epochs: &[Epoch]) -> Vec<(StreamEpoch, u64, Option<u64>)> {
        let stretches = Chain::of(epochs).stretches;
        stretches.iter().map(|stretch| (stretch.epoch, stretch.after, stretch.last)).collect()
    }

    #[test]
    fn sites_agree_on_the_older_stream_unless_it_was_deleted_and_on_the_newer_continuation() {
        let (old, young) = (epoch(id(5, 1), None), epoch(id(7, 2), None));
        let deleted = Epoch { deleted: true, ..old.clone() };
        let (first, second) = (epoch(id(8, 1), Some((old.id, 60))), epoch(id(9, 1), Some((old.id, 50))));
        let anew = epoch(id(10, 1), None);
        for (mut epochs, expected) in [
            (vec![], vec![]),
            (vec![old.clone(), young.clone()], vec![(old.id, 0, None)]),
            (vec![deleted.clone(), young.clone()], vec![(young.id, 0, None)]),
            (vec![deleted.clone()], vec![]),
            (vec![deleted.clone(), anew.clone()], vec![(anew.id, 0, None)]),
            // A beginning whose answer was lost is hidden by the next one, also when that is deleted.
            (vec![old.clone(), Epoch { deleted: true, ..anew.clone() }], vec![]),
            (vec![old.clone(), first.clone()], vec![(old.id, 0, Some(60)), (first.id, 60, None)]),
            (
                vec![old.clone(), first.clone(), second.clone()],
                vec![(old.id, 0, Some(50)), (second.id, 50, None)],
            ),
            // What it continues has not arrived.
            (vec![first.clone()], vec![]),
        ] {
            assert_eq!(shape(&epochs), expected, "{epochs:?}");
            epochs.reverse();
            assert_eq!(shape(&epochs), expected, "in whatever order");
        }
        let last = Epoch { deleted: true, ..second.clone() };
        let all = Chain::of(&[old.clone(), young.clone(), first.clone(), last]);
        assert_eq!(all.gone, [old.id, first.id, second.id], "what was left out of it goes with it");
        assert_eq!(all.stretches.len(), 1, "the younger one has the path now");
        let chain = Chain::of(&[old.clone(), second.clone(), first]);
        let holds = |epoch: &Epoch, number| chain.holds(StreamPosition { epoch: epoch.id, number });
        assert!(holds(&old, 50) && !holds(&old, 51) && holds(&second, 51) && !holds(&second, 49));
        assert_eq!(chain.stretch_of(51).expect("it is to come").epoch, second.id);
    }

    #[test]
    fn sites_agree_on_what_a_fork_shares_whatever_became_of_its_source() {
        let share = |from: StreamEpoch, after, last| SharedRecord {
            path: "source".into(),
            epoch: from.to_bytes().to_vec(),
            after,
            last,
        };
        let fork = |id, last, shared| {
            let fork = ForkRecord { last, shared, ..ForkRecord::default() };
            Epoch { fork: Some(fork), ..epoch(id, None) }
        };
        let (one, two) = (id(1, 1), id(2, 1));
        let old = fork(id(5, 1), 9, vec![share(one, 0, 7), share(two, 7, 9)]);
        let next = epoch(id(6, 1), Some((old.id, 12)));
        // Another site has made a fork of the same path meanwhile.
        let young = fork(id(7, 2), 3, vec![share(one, 0, 3)]);
        let own = [(old.id, 9, Some(12)), (next.id, 12, None)];
        let all = [&[(one, 0, Some(7)), (two, 7, Some(9))][..], &own].concat();
        let deleted = Epoch { deleted: true, ..next.clone() };
        for (mut epochs, expected) in [
            (vec![old.clone(), next.clone(), young.clone()], all),
            (vec![old.clone(), deleted, young.clone()], vec![(one, 0, Some(3)), (young.id, 3, None)]),
        ] {
            assert_eq!(shape(&epochs), expected, "{epochs:?}");
            epochs.reverse();
            assert_eq!(shape(&epochs), expected, "in whatever order");
        }
    }
}
