//! [`Chain`]: the epochs that make up a stream. All sites with the same records compute the same chain.
//!
//! - A site creates a stream only if it knows of none at the path, so only its newest first epoch is valid.
//! - If two sites created a stream independently, the older stream keeps the path, unless it was deleted.
//! - If two epochs continue the same epoch, the newer one wins, because the other was started before a restore.
//! - The first epoch of a fork alone determines which items the fork shares.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::handle::StreamOptions;
use super::keys;
use super::position::{StreamEpoch, StreamPosition};
use super::records::ForkRecord;

/// An epoch as its keys describe it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Epoch {
    pub(super) id: StreamEpoch,
    pub(super) home: String,
    pub(super) options: StreamOptions,
    pub(super) continues: Option<StreamPosition>,
    pub(super) fork: Option<ForkRecord>,
    pub(super) deleted: bool,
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
    /// The site that removes each deleted epoch, which is the last home of its stream.
    pub(super) removers: BTreeMap<StreamEpoch, String>,
    /// The source of the stream, if it is a fork.
    pub(super) fork: Option<ForkRecord>,
    /// Whether the stream was deleted but is kept because forks still need it.
    pub(super) is_kept: bool,
}

impl Chain {
    pub(super) fn of(epochs: &[Epoch]) -> Self {
        let mut epochs: Vec<&Epoch> = epochs.iter().collect();
        epochs.sort_unstable_by_key(|epoch| epoch.id);
        // The newest wins: it comes last.
        let (mut roots, mut next, mut begun_by) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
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
        let newest: BTreeMap<u32, StreamEpoch> = roots.iter().map(|(site, root)| (*site, root.id)).collect();
        let mut roots: Vec<&Epoch> = roots.into_values().collect();
        roots.sort_unstable_by_key(|root| root.id);
        let (mut chain, mut deleted) = (Self::default(), BTreeMap::new());
        // A newer stream can hide a deleted one, if a crash interrupted the removal of its items.
        for root in epochs.iter().filter(|epoch| epoch.continues.is_none()) {
            if let Err(home) = follow(root, &next) {
                deleted.insert(root.id, home);
            }
        }
        for root in roots {
            match follow(root, &next) {
                Ok(stretches) if chain.stretches.is_empty() => {
                    (chain.stretches, chain.fork) = (stretches, root.fork.clone());
                }
                _ => {}
            }
        }
        chain.known = epochs.iter().map(|epoch| epoch.id).collect();
        let remover = |id: &StreamEpoch| {
            let root = begun_by.get(id)?;
            // Epochs hidden by a site's newest first epoch are removed together with it.
            let home = deleted.get(root).or_else(|| deleted.get(newest.get(&root.site)?))?;
            Some((*id, home.clone()))
        };
        chain.removers = chain.known.iter().filter_map(remover).collect();
        chain.gone = chain.removers.keys().copied().collect();
        chain
    }

    /// Returns the stretch that contains, or will contain, the item with this number.
    pub(super) fn stretch_of(&self, number: u64) -> Option<&Stretch> {
        self.stretches.iter().find(|stretch| stretch.holds(number))
    }

    /// Returns whether a position is in the stream, either as an item or as the start of an epoch.
    pub(super) fn holds(&self, position: StreamPosition) -> bool {
        let StreamPosition { epoch, number } = position;
        let mut stretches = self.stretches.iter();
        stretches.any(|stretch| stretch.epoch == epoch && (stretch.after == number || stretch.holds(number)))
    }
}

/// Collects the stretches that start at `root`. If the stream was deleted, returns its last home as the error.
fn follow(root: &Epoch, next: &BTreeMap<StreamEpoch, &Epoch>) -> Result<Vec<Stretch>, String> {
    let (mut stretches, mut now) = (shared(root), root);
    let mut after = root.fork.as_ref().map_or(0, |fork| fork.last);
    loop {
        let next = next.get(&now.id).filter(|next| next.id > now.id);
        let last = next.and_then(|next| next.continues).map(|from| from.number);
        let (home, options) = (now.home.clone(), now.options.clone());
        stretches.push(Stretch { path: None, epoch: now.id, home, options, after, last });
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
        Some(Stretch { path, epoch: part.epoch()?, home, options, after: part.after, last })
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
        let (home, options) = (id.site.to_string(), StreamOptions::default());
        Epoch { id, home, options, continues, fork: None, deleted: false }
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
