//! [`BlockedOrigin`]: reports which dependency an origin's writes are waiting for.

use tidewire_core::causal::Watermarks;
use tidewire_core::id::{ClusterId, Hlc, OriginTag, TreeName};

use crate::apply::applier::Applier;
use crate::links::server::Server;

/// An origin whose received writes are waiting for writes from another origin.
#[derive(Clone, Debug, PartialEq)]
pub struct BlockedOrigin {
    /// The origin of the waiting groups.
    pub origin: OriginTag,
    /// The size of the waiting groups in bytes.
    pub bytes: u64,
    /// How long the first group has been waiting, in seconds.
    pub seconds: f64,
    /// The origin whose writes are missing.
    pub on: OriginTag,
    /// The HLC up to which writes from `on` are needed.
    pub until: Hlc,
    /// The HLC up to which all writes from `origin` have been applied.
    pub reached: Hlc,
    /// Whether the missing writes are being requested from peers that forward on demand, if there are any.
    pub asked: bool,
}

/// An origin whose received writes are waiting, because another tree lacks its part of their batch across trees.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct HeldPart {
    /// The origin of the batch.
    pub origin: OriginTag,
    /// The tree that has not applied its part.
    pub partner: TreeName,
    /// The HLC up to which that tree needs the writes of `origin`.
    pub until: Hlc,
    /// How long the first group has been waiting, in seconds.
    pub seconds: f64,
    /// The size of the waiting groups in bytes.
    pub bytes: u64,
}

impl Applier {
    /// Returns the origins whose writes are waiting for another tree.
    pub fn held_parts(&self) -> Vec<HeldPart> {
        let view = self.view();
        let parts = view.waiting.iter().filter_map(|waiting| {
            Some(HeldPart {
                origin: waiting.origin,
                partner: waiting.partners.first()?.clone(),
                until: waiting.until,
                seconds: waiting.since.elapsed().as_secs_f64(),
                bytes: waiting.bytes,
            })
        });
        parts.collect()
    }

    /// Returns whether more writes of `origin` can reach this tree: it is another site that is not sealed and may write,
    /// and some peer sends the tree.
    pub fn expects_writes_of(&self, origin: OriginTag) -> bool {
        let is_own = origin == self.identity().origin();
        let gaps = self.gaps();
        let rules = gaps.rules();
        let is_excluded = rules.sealed.contains(&origin) || rules.barred.contains(&origin);
        !(is_own || is_excluded || rules.senders.is_empty())
    }

    /// Returns the origins whose writes are waiting for dependencies.
    pub fn held(&self) -> Vec<BlockedOrigin> {
        let view = self.view();
        let blocked =
            view.waiting.iter().filter(|waiting| waiting.partners.is_empty()).map(|waiting| BlockedOrigin {
                origin: waiting.origin,
                bytes: waiting.bytes,
                seconds: waiting.since.elapsed().as_secs_f64(),
                on: waiting.on,
                until: waiting.until,
                reached: view.progress.frontier.get(waiting.origin),
                asked: view.wanted.contains(&waiting.on),
            });
        blocked.collect()
    }
}

impl Server {
    /// Returns how many of the `applied` records of `tree` the pages from `peer` have reached. Later records that other
    /// links deliver do not count, so the number stops rising when this link is stuck.
    pub fn delivered_records(&self, peer: &ClusterId, tree: &TreeName, applied: &Watermarks) -> u64 {
        let state = self.inner.state.lock();
        state
            .peers
            .get(peer)
            .and_then(|peer| Some(peer.slots.get(tree)?.delivered(applied)))
            .unwrap_or_default()
    }

    /// Returns a number that rises while a link advances in a way that [`delivered_records`](Self::delivered_records)
    /// does not show yet: a large page is arriving on a slow line, or the link waits for a seed that advances.
    pub fn unfinished_progress(&self, peer: &ClusterId, tree: &TreeName) -> u64 {
        let state = self.inner.state.lock();
        let slot = state.peers.get(peer).and_then(|peer| peer.slots.get(tree));
        slot.map_or(0, |slot| slot.slow_work_advances())
    }

    /// Returns the peers whose open links carry the writes of `origin` to `tree`.
    pub fn carriers(&self, tree: &TreeName, origin: OriginTag) -> Vec<ClusterId> {
        let state = self.inner.state.lock();
        let carries = |peer: &crate::links::server::Peer| {
            peer.slots.get(tree).is_some_and(|slot| slot.carried().contains(&origin))
        };
        state.peers.iter().filter(|(_, peer)| carries(peer)).map(|(name, _)| name.clone()).collect()
    }
}
