//! [`Gaps`]: finds the writes that a peer has and that do not reach this site, and decides how to get them. Does no I/O.
//!
//! Suppose that `c` sends its last write to `a` and dies before it reaches `b`. `a` announces 10 records of `c`, and `b`
//! has 9, so `b` has a gap. If nothing arrives from `c` for `relay_after`, the gap is overdue and `b` asks its peers to
//! forward `c`. If the log of `a` no longer has the write, `a` sends a seed instead.
//!
//! A new tree must get everything that its peers had when they first connected. It requests a seed for the writes that
//! cannot be forwarded, because their origin is sealed here or because no peer forwards.

use std::collections::BTreeSet;
use std::sync::Weak;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tidewire_core::causal::{VersionVector, Watermarks};
use tidewire_core::id::{ClusterId, Hlc, OriginTag, SessionNumber};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::Progress;
use tokio::time::Instant;

use crate::admission::origin_set::OriginSet;
use crate::admission::sources::{Source, SourceTerms};
use crate::protocol::holdings::{Holdings, covered};

/// How long a new tree waits for the direct link of a listed peer before it takes that peer's writes in a seed instead.
const SEED_IN_PLACE_OF_LINK: Duration = Duration::from_secs(30);

/// How the settings of this site treat other origins in one tree.
#[derive(Clone, Debug, Default)]
pub(crate) struct OriginRules {
    /// The peers that may send the tree.
    pub(crate) senders: BTreeSet<OriginTag>,
    /// The other peers. Their writes are requested only if something waits for them.
    pub(crate) non_senders: OriginSet,
    pub(crate) sealed: OriginSet,
    /// The origins that may not write to the tree.
    pub(crate) barred: OriginSet,
    /// The peers that this site has paused.
    pub(crate) paused: OriginSet,
}

/// The records of one origin that another peer has and this site lacks.
#[derive(Clone, Copy, Debug)]
struct Gap {
    /// The number of records here.
    covered: u64,
    /// The highest number of records that a peer has announced.
    end: u64,
    /// When the gap opened or last shrank, or when the origin itself was last heard.
    since: Instant,
}

/// The gaps that should be acted on.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Overdue {
    /// The origins to request from relays.
    pub(crate) origins: BTreeSet<OriginTag>,
    /// The peers that could close a gap with a seed, where forwarding cannot.
    pub(crate) seed_from: Vec<ClusterId>,
}

/// What each peer has of one tree, and what this site lacks of that.
#[derive(Debug, Default)]
pub(crate) struct Gaps {
    /// How long a gap must last, or zero to never act on one.
    after: Duration,
    /// Whether the site has a new data directory that has not caught up yet.
    site_is_new: bool,
    /// Whether the tree had no records at all when it was opened.
    opened_empty: bool,
    rules: OriginRules,
    sources: SmallMap<ClusterId, Source>,
    open: SmallMap<OriginTag, Gap>,
    /// For each origin whose writes have had to wait here, the HLC of the first waiting one. No older write is missing.
    first_waiting: VersionVector,
    /// Whether each peer has paused this site. The shipper to that peer owns and sets the flag.
    paused_by: SmallMap<OriginTag, Weak<AtomicBool>>,
}

impl Gaps {
    /// Creates the table for a tree that was opened with the records in `here`.
    pub(crate) fn new(after: Duration, here: &Watermarks) -> Self {
        let opened_empty = here.iter().all(|(_, marks)| marks.covered() == 0);
        Self { after, opened_empty, ..Self::default() }
    }

    pub(crate) fn set_site_is_new(&mut self, is_new: bool) {
        self.site_is_new = is_new;
    }

    pub(crate) fn rules(&self) -> &OriginRules {
        &self.rules
    }

    /// Replaces the rules, and forgets the peers that may no longer send the tree.
    pub(crate) fn set_rules(&mut self, rules: OriginRules, here: &Watermarks, now: Instant) {
        self.sources.retain(|peer, _| rules.senders.contains(&peer.tag()));
        self.rules = rules;
        self.find_gaps(here, now);
    }

    pub(crate) fn watch_pause(&mut self, peer: OriginTag, flag: Weak<AtomicBool>) {
        self.paused_by.retain(|_, flag| flag.strong_count() > 0);
        self.paused_by.insert(peer, flag);
    }

    /// Whether either this site or `origin` has paused the other. Requesting its writes from a relay would undo that.
    pub(crate) fn is_paused(&self, origin: OriginTag) -> bool {
        let flag = self.paused_by.get(&origin).and_then(Weak::upgrade);
        self.rules.paused.contains(&origin) || flag.is_some_and(|flag| flag.load(Ordering::Relaxed))
    }

    pub(crate) fn sources(&self) -> impl Iterator<Item = (&ClusterId, &Source)> {
        self.sources.iter()
    }

    /// Returns the name under which a peer has announced `origin`.
    pub(crate) fn name(&self, origin: OriginTag) -> Option<ClusterId> {
        self.sources.values().find_map(|source| Some(source.holdings.origins.get(&origin)?.name.clone()))
    }

    /// Registers a peer's new session. `has_received` says whether the tree has any records from other sites.
    pub(crate) fn connected(&mut self, peer: &ClusterId, terms: SourceTerms, has_received: bool) {
        if !self.rules.senders.contains(&peer.tag()) {
            return;
        }
        if let Some(paused) = self.paused_by.get(&peer.tag()).and_then(Weak::upgrade) {
            paused.store(false, Ordering::Relaxed);
        }
        let fills_tree = self.site_is_new || self.opened_empty && !has_received;
        let source = self.sources.entry(peer.clone()).or_insert_with(|| Source::new(fills_tree));
        (source.terms, source.disconnected_at) = (terms, None);
    }

    pub(crate) fn disconnected(&mut self, peer: &ClusterId, session: SessionNumber, now: Instant) {
        if let Some(source) = self.sources.get_mut(peer).filter(|source| source.terms.session == session) {
            source.disconnected_at = Some(now);
        }
    }

    /// Records a peer's announcement.
    pub(crate) fn hear(&mut self, peer: &ClusterId, holdings: Holdings, here: &Watermarks, now: Instant) {
        let Some(source) = self.sources.get_mut(peer) else { return };
        let counts = holdings.origins.iter().map(|(origin, holding)| (*origin, holding.records));
        source.initial.get_or_insert_with(|| counts.collect());
        source.holdings = holdings;
        // A direct link that is only slow keeps announcing its lag, so no relay is asked in its place.
        self.open.remove(&peer.tag());
        self.find_gaps(here, now);
    }

    /// Records that the peer's latest announcement was still true at `closed`.
    pub(crate) fn hear_heartbeat(&mut self, peer: &ClusterId, closed: Hlc) {
        if let Some(source) = self.sources.get_mut(peer) {
            source.announced_at = closed;
        }
    }

    /// Records the HLC of each origin's first write that has arrived but cannot be applied yet.
    pub(crate) fn note_waiting(&mut self, first_writes: impl Iterator<Item = (OriginTag, Hlc)>) {
        for (origin, hlc) in first_writes {
            self.first_waiting.raise(origin, hlc);
        }
    }

    /// Notes that a seed from `peer` was imported, refused or declined.
    pub(crate) fn seed_ended(&mut self, peer: &ClusterId, here: &Watermarks) {
        if let Some(source) = self.sources.get_mut(peer) {
            source.seed_ended(here);
        }
    }

    fn find_gaps(&mut self, here: &Watermarks, now: Instant) {
        let before = std::mem::take(&mut self.open);
        for (peer, source) in self.sources.iter().filter(|(_, source)| source.terms.is_complete) {
            for (origin, holding) in &source.holdings.origins {
                let is_sealed = self.rules.sealed.contains(origin);
                let end = if is_sealed { source.to_fill(*origin) } else { holding.records };
                let covered = covered(here, *origin);
                if end <= covered || *origin == peer.tag() || self.rules.excludes(*origin) {
                    continue;
                }
                let unchanged = before.get(origin).filter(|gap| gap.covered == covered);
                let since = unchanged.map_or(now, |gap| gap.since);
                let gap = self.open.entry(*origin).or_insert(Gap { covered, end, since });
                gap.end = gap.end.max(end);
            }
        }
    }

    /// Closes or shrinks the gaps according to the records that this site has now.
    pub(crate) fn advance(&mut self, here: &Watermarks, now: Instant) {
        self.open.retain(|origin, gap| {
            let covered = covered(here, *origin);
            if covered != gap.covered {
                (gap.covered, gap.since) = (covered, now);
            }
            covered < gap.end
        });
    }

    /// Returns each origin with a gap, the number of missing records, and how long none of them has arrived.
    pub(crate) fn all(&self, now: Instant) -> impl Iterator<Item = (OriginTag, u64, Duration)> {
        self.open.iter().map(move |(origin, gap)| (*origin, gap.end - gap.covered, now - gap.since))
    }

    /// Whether this site should have the records of `origin` even if nothing depends on them: it lists the origin as a
    /// peer, a peer is set to forward them, or the tree is new. Otherwise the operator has kept the two sites apart.
    pub(crate) fn is_expected(&self, origin: OriginTag, here: &Watermarks) -> bool {
        self.rules.senders.contains(&origin)
            || self.is_needed_to_fill(origin, here)
            || self.sources.values().any(|source| source.forwards() && source.is_ahead(origin, here))
    }

    fn is_needed_to_fill(&self, origin: OriginTag, here: &Watermarks) -> bool {
        self.sources.values().any(|source| source.to_fill(origin) > covered(here, origin))
    }

    /// Returns how long writes may be missing before they are requested. Zero means never.
    pub(crate) fn relay_after(&self) -> Duration {
        self.after
    }

    pub(crate) fn set_relay_after(&mut self, after: Duration) {
        self.after = after;
    }

    /// Whether the gap in `origin` has lasted long enough to act on it.
    pub(crate) fn is_overdue(&self, origin: OriginTag, here: &Watermarks, now: Instant) -> bool {
        let Some(gap) = self.open.get(&origin).filter(|_| !self.after.is_zero()) else { return false };
        // No direct link can bring the writes of a site that is not a peer, so a new tree does not wait for one. If it
        // did, it might remove tombstones in the meantime and then have to refuse those writes as too old.
        let cannot_come = !self.rules.senders.contains(&origin) && self.is_needed_to_fill(origin, here);
        (cannot_come || now - gap.since >= self.after) && !self.is_paused(origin)
    }

    /// Returns the gaps that should be acted on.
    pub(crate) fn overdue(&mut self, here: &Progress, now: Instant) -> Overdue {
        let marks = &here.watermarks;
        self.advance(marks, now);
        // The time counts from the end of a pause, so that the direct link gets its chance first.
        let paused: Vec<_> = self.open.keys().copied().filter(|origin| self.is_paused(*origin)).collect();
        for origin in paused {
            self.open.entry(origin).and_modify(|gap| gap.since = now);
        }
        let mut overdue = Overdue::default();
        for (origin, _, waited) in self.all(now).filter(|(origin, ..)| self.is_overdue(*origin, marks, now)) {
            let is_sealed = self.rules.sealed.contains(&origin);
            if !is_sealed {
                overdue.origins.insert(origin);
            }
            let holders = self.sources.iter().filter(|(_, source)| {
                source.terms.is_complete && source.is_connected(now) && source.is_ahead(origin, marks)
            });
            let link_may_come = self.rules.senders.contains(&origin) && waited < SEED_IN_PLACE_OF_LINK;
            if link_may_come || !is_sealed && holders.clone().any(|(_, source)| source.forwards()) {
                continue;
            }
            let seeds = |(peer, source): &(&ClusterId, &Source)| {
                source.to_fill(origin) > covered(marks, origin) && self.may_seed(peer, origin, here)
            };
            overdue.seed_from.extend(holders.filter(seeds).map(|(peer, _)| peer.clone()));
        }
        overdue
    }

    /// Whether `peer` should be allowed to close the gap in `origin` with a seed.
    ///
    /// Each peer gets one attempt per gap. It gets none if this site would probably refuse the seed, because a peer
    /// sends no pages while it is trying to seed, not even its own writes.
    pub(crate) fn may_seed(&self, peer: &ClusterId, origin: OriginTag, here: &Progress) -> bool {
        let Some(source) = self.sources.get(peer) else { return false };
        let (marks, others) = (&here.watermarks, source.holdings.origins.keys().copied());
        let has_barred_writes = others.clone().any(|other| self.rules.barred.contains(&other));
        // Rows that are older than the removed tombstones could bring deleted keys back. A new site has no frontier here
        // while its first write waits for the very writes that the seed would bring, but that write shows its age.
        let mut missing = others.filter(|other| source.is_ahead(*other, marks)).chain([origin]);
        let may_be_stale = missing.any(|other| {
            here.frontier.get(other) < here.reaped && self.first_waiting.get(other) <= here.reaped
        });
        source.terms.can_seed && !source.seed_has_failed(origin, marks) && !has_barred_writes && !may_be_stale
    }

    /// Returns how many of the records that `peer` first announced are still missing here, or `None` if it has not
    /// announced any. Records that this site will never take from it do not count.
    pub(crate) fn initial_backlog(&self, peer: &ClusterId, here: &Progress) -> Option<u64> {
        let source = self.sources.get(peer)?;
        let counts = |origin: OriginTag| {
            let is_obtainable = !self.rules.sealed.contains(&origin) || self.may_seed(peer, origin, here);
            let is_wanted = !self.rules.excludes(origin) && !self.is_paused(origin);
            origin == peer.tag() || source.terms.is_complete && is_wanted && is_obtainable
        };
        let origins = source.initial.as_ref()?.keys().copied().filter(|origin| counts(*origin));
        let missing = origins
            .map(|origin| source.initial_records(origin).saturating_sub(covered(&here.watermarks, origin)));
        Some(missing.fold(0, u64::saturating_add))
    }
}

impl OriginRules {
    /// Whether the writes of `origin` are of no interest unless other writes depend on them.
    fn excludes(&self, origin: OriginTag) -> bool {
        self.barred.contains(&origin) || self.non_senders.contains(&origin)
    }
}

#[cfg(test)]
#[path = "gaps_tests.rs"]
mod tests;
