//! [`Source`]: what a tree knows about one peer that sends to it. Does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidewire_core::causal::Watermarks;
use tidewire_core::id::{Hlc, OriginTag, SessionNumber};
use tidewire_core::transport::extend_timeout;
use tokio::time::Instant;

use crate::protocol::holdings::{Holdings, covered};

/// How long a peer still counts as connected after its session has ended. Every changed request ends a session.
const RECONNECT: Duration = Duration::from_secs(5);

/// What a peer can deliver in its current session.
#[derive(Clone, Debug, Default)]
pub(crate) struct SourceTerms {
    pub(crate) session: SessionNumber,
    /// Whether it holds all of this site's keys and may deliver the writes of other sites.
    pub(crate) is_complete: bool,
    /// Whether it can send a seed.
    pub(crate) can_seed: bool,
    /// Whether it forwards the origins that it is asked for.
    pub(crate) on_demand: bool,
    /// The other origins that it offered in its Hello and that were accepted.
    pub(crate) forwarded: BTreeSet<OriginTag>,
    /// The round trip of its link, which delays a reconnect.
    pub(crate) round_trip: Duration,
}

/// A peer that has opened a session since this node started.
#[derive(Debug, Default)]
pub(crate) struct Source {
    pub(crate) terms: SourceTerms,
    /// Its latest announcement. It outlasts the session.
    pub(crate) holdings: Holdings,
    /// The HLC of its latest heartbeat for its own writes. `holdings` is at least as recent.
    pub(crate) announced_at: Hlc,
    /// The number of records of each origin in its first announcement.
    pub(crate) initial: Option<BTreeMap<OriginTag, u64>>,
    /// Whether the tree was new when the peer first connected, and so must get everything in `initial`.
    pub(crate) fills_tree: bool,
    pub(crate) disconnected_at: Option<Instant>,
    /// For each origin, how many records this site had when a seed from the peer failed to bring the rest.
    failed_seeds: BTreeMap<OriginTag, u64>,
}

impl Source {
    pub(crate) fn new(fills_tree: bool) -> Self {
        Self { fills_tree, ..Self::default() }
    }

    pub(crate) fn is_connected(&self, now: Instant) -> bool {
        self.disconnected_at
            .is_none_or(|time| now.duration_since(time) < extend_timeout(RECONNECT, self.terms.round_trip))
    }

    /// Whether the peer forwards the writes of other sites, always or on demand.
    pub(crate) fn forwards(&self) -> bool {
        self.terms.on_demand || !self.terms.forwarded.is_empty()
    }

    /// Whether the peer has records of `origin` that this site lacks.
    pub(crate) fn is_ahead(&self, origin: OriginTag, here: &Watermarks) -> bool {
        self.holdings.records(origin) > covered(here, origin)
    }

    /// Returns the number of records of `origin` that a new tree must get from this peer, or 0 for any other tree.
    pub(crate) fn to_fill(&self, origin: OriginTag) -> u64 {
        if self.fills_tree { self.initial_records(origin) } else { 0 }
    }

    /// Returns the number of records of `origin` that the peer first announced and still has. It may have been restored
    /// from a backup since, and the records that it lost may exist nowhere.
    pub(crate) fn initial_records(&self, origin: OriginTag) -> u64 {
        let first = self.initial.as_ref().and_then(|initial| initial.get(&origin)).copied().unwrap_or(0);
        first.min(self.holdings.records(origin))
    }

    /// Notes that a seed was imported, refused or declined. No further seed is requested for the gaps that remain.
    pub(crate) fn seed_ended(&mut self, here: &Watermarks) {
        let known = self.holdings.origins.keys().chain(&self.terms.forwarded);
        let is_open = |origin: &&OriginTag| self.holdings.origins.is_empty() || self.is_ahead(**origin, here);
        self.failed_seeds = known.filter(is_open).map(|origin| (*origin, covered(here, *origin))).collect();
    }

    /// Whether a seed from this peer has already failed to close the current gap in `origin`.
    pub(crate) fn seed_has_failed(&self, origin: OriginTag, here: &Watermarks) -> bool {
        self.failed_seeds.get(&origin) == Some(&covered(here, origin))
    }
}
