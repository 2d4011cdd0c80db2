//! Passes what the links learn about their peers, and the server's settings, to each tree's table of gaps.

use std::collections::BTreeSet;

use tidewire_core::id::{ClusterId, Hlc, OriginTag, TreeName};
use tidewire_core::small_map::SmallMap;
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tokio::time::Instant;

use crate::admission::gaps::OriginRules;
use crate::admission::origin_set::OriginSet;
use crate::admission::sources::SourceTerms;
use crate::apply::applier::Applier;
use crate::links::link::{End, Running};
use crate::links::port::{Ending, Port};
use crate::links::server::{Enrolled, Server, ServerInner};
use crate::observe::view::View;
use crate::protocol::hello::Caller;
use crate::protocol::holdings::Holdings;

/// The state of a session that concerns the peer's holdings.
#[derive(Debug)]
pub(crate) struct Announcements {
    /// Whether the peer forwards any origin on demand, and not only lost sites.
    on_demand: bool,
    /// The sequence number of the latest announcement.
    sequence: u64,
    /// Whether the Welcome asked for a seed regardless of the peer's log.
    seed_requested: bool,
}

impl Announcements {
    pub(crate) fn new(welcome: &wire::Welcome) -> Self {
        Self {
            on_demand: welcome.capabilities.iter().any(|capability| capability == wire::RELAY),
            sequence: 0,
            seed_requested: welcome.snapshot.as_ref().is_some_and(|request| request.now),
        }
    }
}

impl Running {
    /// Takes what a frame says about the peer's holdings. Returns `true` if the frame has no other content.
    pub(crate) fn hear_holdings(&mut self, frame: &Frame) -> Result<bool, End> {
        if frame.session != self.port.number.get() {
            return Ok(false);
        }
        let (port, peer) = (&self.port, &self.port.peer);
        match &frame.body {
            Some(Body::Holdings(announced)) => {
                if announced.sequence <= self.announcements.sequence {
                    return Ok(true);
                }
                let me = self.applier.identity().origin();
                let holdings = Holdings::read(announced, me, |origin| port.carries(origin))
                    .map_err(|refusal| End::Here(Ending::Refused(refusal)))?;
                self.slot.note_holdings(holdings.clone(), &self.applier.view());
                let here = self.applier.target().progress().watermarks;
                let mut gaps = self.applier.gaps();
                gaps.hear(peer, holdings, &here, Instant::now());
                if self.announcements.seed_requested && self.announcements.sequence == 0 {
                    // A peer announces holdings only when it sends pages, so it has declined the request.
                    gaps.seed_ended(peer, &here);
                }
                self.announcements.sequence = announced.sequence;
                Ok(true)
            }
            // A peer announces changed holdings before its heartbeats.
            Some(Body::Heartbeat(heartbeat)) if heartbeat.origin == peer.tag().get() => {
                self.applier.gaps().hear_heartbeat(peer, Hlc::new(heartbeat.closed));
                Ok(false)
            }
            _ => Ok(false),
        }
    }

    /// Returns the origins to ask the peer for.
    pub(crate) fn requested_origins(&self, view: &View) -> BTreeSet<OriginTag> {
        let mut origins = self.applier.0.levelled.all();
        origins.extend(view.wanted.iter().filter(|_| self.announcements.on_demand));
        origins
    }

    /// Ends the session if the tree needs a seed from this peer, because only a Welcome can request one.
    pub(crate) fn check_seed_request(&self, view: &View) -> Result<(), End> {
        if view.seed_from.as_ref() != Some(&self.port.peer) || self.announcements.seed_requested {
            return Ok(());
        }
        // The view may be outdated. If the next Welcome did not request the seed, that session would end here too.
        if self.applier.overdue(&self.applier.target().progress()).seed_from.contains(&self.port.peer) {
            return Err(End::Here(Ending::Goodbye("the tree asks for a snapshot")));
        }
        Ok(())
    }

    /// Counts a seed that was imported or permanently refused as the peer's one attempt to close the current gaps.
    pub(crate) fn count_seed(&self) {
        let here = self.applier.target().progress().watermarks;
        self.applier.gaps().seed_ended(&self.port.peer, &here);
    }
}

impl ServerInner {
    /// Registers a session as a source of missing writes.
    pub(crate) fn register_source(&self, applier: &Applier, caller: &Caller, port: &Port) {
        let may_forward = self.state.lock().rights.forwards(&caller.peer);
        let is_complete = may_forward && caller.interest.includes(&applier.target().interest());
        let terms = SourceTerms {
            session: port.number,
            is_complete,
            can_seed: is_complete && !caller.partial,
            on_demand: caller.relays,
            round_trip: port.round_trip(),
            forwarded: port.origins().filter(|origin| *origin != caller.peer.tag()).collect(),
        };
        let (me, here) = (applier.identity().origin(), applier.target().progress().watermarks);
        let has_received = here.iter().any(|(origin, marks)| origin != me && marks.covered() > 0);
        applier.gaps().connected(&caller.peer, terms, has_received);
        applier.0.connections.get().inspect(|signal| signal.set(()));
    }
}

impl Enrolled {
    /// Tells every tree which origins it may request. Call this after changing peers, pauses, seals or rights.
    pub(crate) fn update_gaps(&self) {
        self.update_gaps_of(self.trees.values());
    }

    /// Like [`update_gaps`](Self::update_gaps), for some trees. The peers are read once for all of them.
    pub(crate) fn update_gaps_of<'a>(&self, appliers: impl Iterator<Item = &'a Applier>) {
        let senders = PeersByTree::of(self.peers.iter().map(|(name, peer)| (name, peer.trees.as_ref())));
        let writers = PeersByTree::of(self.rights.restricted().map(|(name, trees)| (name, Some(trees))));
        let peers: OriginSet = self.peers.keys().map(ClusterId::tag).collect();
        let restricted: OriginSet = self.rights.restricted().map(|(name, _)| name.tag()).collect();
        let sealed: OriginSet = self.sealed.iter().map(ClusterId::tag).collect();
        let paused: OriginSet =
            self.peers.iter().filter(|(_, peer)| peer.paused).map(|(name, _)| name.tag()).collect();
        for applier in appliers {
            let tree = &applier.identity().tree;
            for slot in senders.names(tree).filter_map(|name| self.peers.get(name)?.slots.get(tree)) {
                slot.forget_origins(&sealed);
            }
            let rules = OriginRules {
                senders: senders.tags(tree),
                non_senders: peers.except(senders.tags(tree)),
                sealed: sealed.clone(),
                barred: restricted.except(writers.tags(tree)),
                paused: paused.clone(),
            };
            let here = applier.target().progress().watermarks;
            applier.gaps().set_rules(rules, &here, Instant::now());
        }
    }
}

/// Finds the peers whose lists include a tree.
#[derive(Default)]
struct PeersByTree<'a> {
    /// The peers without a list, which stands for all trees.
    unlimited: Vec<&'a ClusterId>,
    listed: SmallMap<&'a TreeName, Vec<&'a ClusterId>>,
}

impl<'a> PeersByTree<'a> {
    fn of(peers: impl Iterator<Item = (&'a ClusterId, Option<&'a BTreeSet<TreeName>>)>) -> Self {
        let mut index = Self::default();
        for (name, trees) in peers {
            match trees {
                Some(trees) => trees.iter().for_each(|tree| index.listed.entry(tree).or_default().push(name)),
                None => index.unlimited.push(name),
            }
        }
        index
    }

    fn names(&self, tree: &'a TreeName) -> impl Iterator<Item = &'a ClusterId> {
        self.unlimited.iter().chain(self.listed.get(&tree).into_iter().flatten()).copied()
    }

    fn tags(&self, tree: &'a TreeName) -> BTreeSet<OriginTag> {
        self.names(tree).map(ClusterId::tag).collect()
    }
}

impl Server {
    /// Returns how many records of `origin` each peer that sends `tree` has announced.
    pub fn peer_holdings(&self, tree: &TreeName, origin: OriginTag) -> Vec<(ClusterId, u64)> {
        let Some(applier) = self.inner.state.lock().trees.get(tree).cloned() else { return Vec::new() };
        let gaps = applier.gaps();
        let announced = gaps.sources().filter(|(_, source)| !source.holdings.origins.is_empty());
        announced.map(|(peer, source)| (peer.clone(), source.holdings.records(origin))).collect()
    }

    /// Returns whether `tree` is meant to get the records of `origin` that its peers have, regardless of a seal.
    pub fn expects_writes(&self, tree: &TreeName, origin: OriginTag) -> bool {
        let Some(applier) = self.inner.state.lock().trees.get(tree).cloned() else { return false };
        let here = applier.target().progress().watermarks;
        applier.gaps().is_expected(origin, &here)
    }
}
