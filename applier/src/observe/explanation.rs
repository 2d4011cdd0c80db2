//! Explains why the writes of an origin do not arrive, and what an operator can do about it.

use std::time::Duration;

use tidewire_core::id::{ClusterId, OriginTag, TreeName};
use tokio::time::Instant;

use crate::admission::gate::Waiting;
use crate::apply::applier::Applier;
use crate::links::server::{Enrolled, Server};

/// Writes of one origin that have been held back or missing for a long time.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct LongWait {
    /// The name of the site that made the writes.
    pub origin: String,
    /// How long the wait has lasted.
    pub waited: Duration,
    /// Whether the writes are here and wait for others. If not, a peer has them and this site lacks them.
    pub is_held_back: bool,
    /// What is awaited, why, and what to do, in complete sentences.
    pub description: String,
}

/// Writes that this site is waiting for.
struct MissingWrites {
    origin: OriginTag,
    waited: Duration,
    /// The origin of the writes that depend on them, if any.
    needed_by: Option<OriginTag>,
}

impl MissingWrites {
    fn of(waiting: &Waiting) -> Self {
        Self { origin: waiting.on, waited: waiting.since.elapsed(), needed_by: Some(waiting.origin) }
    }
}

impl Enrolled {
    /// Explains a wait for dependencies in complete sentences.
    pub(crate) fn explain_wait(&self, applier: &Applier, waiting: &Waiting) -> String {
        let Some(tree) = waiting.partners.first() else {
            return self.explain(applier, &MissingWrites::of(waiting));
        };
        if self.damaged.contains(tree) {
            return format!(
                "A batch across trees is held until tree {tree}, which is damaged on this site, is repaired or deleted."
            );
        }
        let partner = self.trees.get(tree).unwrap_or(applier);
        let (origin, waited) = (waiting.origin, waiting.since.elapsed());
        let cause = self.explain(partner, &MissingWrites { origin, waited, needed_by: None });
        let summary = format!("A batch across trees is held until tree {tree} has its part. {cause}");
        let peer = self.peers.iter().find(|(id, _)| id.tag() == origin);
        if peer.and_then(|(_, peer)| peer.slots.get(tree)).is_some_and(|slot| slot.is_reachable()) {
            return summary;
        }
        let name = applier.name(origin);
        format!(
            "{summary} If {name} has deleted tree {tree} or no longer sends it, delete it here too, or set write = false \
             for it in the rights of {name} here."
        )
    }

    fn explain(&self, applier: &Applier, missing: &MissingWrites) -> String {
        let (name, tree) = (applier.name(missing.origin), &applier.identity().tree);
        let rules = applier.gaps().rules().clone();
        let is_paused = applier.gaps().is_paused(missing.origin);
        let peer = self.peers.iter().find(|(id, _)| id.tag() == missing.origin).map(|(_, peer)| peer);
        let slot = peer.and_then(|peer| peer.slots.get(tree));
        let retire = || Some(format!("If {name} is lost, run `tidewire peers retire {name}`."));
        let (cause, remedy) = match slot {
            _ if missing.origin == applier.identity().origin() => (", which is this site", None),
            _ if rules.sealed.contains(&missing.origin) => (", which is sealed", None),
            _ if rules.barred.contains(&missing.origin) => (
                ", which may not write to this tree",
                Some(format!("Give {name} the same rights on every site.")),
            ),
            _ if peer.is_some_and(|peer| peer.paused) => {
                (", which is paused", Some(format!("To resume it, run `tidewire peers resume {name}`.")))
            }
            _ if is_paused => {
                let me = &applier.identity().cluster;
                let resume = format!("To resume it, run `tidewire peers resume {me}` on {name}.");
                (", which has paused this site", retire().map(|retire| format!("{resume} {retire}")))
            }
            None => (", which has no link to this site", retire()),
            Some(slot) if slot.is_refused() => (", whose link is refused", retire()),
            Some(slot) if !slot.is_reachable() => (", which is unreachable", retire()),
            Some(_) => ("", None),
        };
        let mut sentences =
            vec![format!("Waiting {} s for writes from {name}{cause}.", missing.waited.as_secs())];
        if applier.has_dead_letters(missing.origin) {
            sentences.push(format!(
                "They are not requested from other peers until the dead letters from {name} are replayed or \
                 dropped; see `tidewire dead-letters list {tree}`."
            ));
        } else if !cause.is_empty() && !is_paused && !rules.barred.contains(&missing.origin) {
            sentences.extend(self.advise_relay(applier, missing, rules.sealed.contains(&missing.origin)));
        }
        sentences.extend(remedy);
        sentences.join(" ")
    }

    /// Names a peer that has the missing writes, and says how to get them from it. Returns `None` if there is no such
    /// peer, or if one is about to forward them.
    fn advise_relay(&self, applier: &Applier, missing: &MissingWrites, is_sealed: bool) -> Option<String> {
        let (me, here) = (&applier.identity().cluster, applier.target().progress().watermarks);
        let (origin, gaps) = (missing.origin, applier.gaps());
        let holders = gaps.sources().filter(|(peer, source)| {
            // A peer that has announced nothing yet still has whatever its own writes depend on.
            let depends = source.holdings.origins.is_empty() && missing.needed_by == Some(peer.tag());
            peer.tag() != origin && (source.is_ahead(origin, &here) || depends)
        });
        let now = Instant::now();
        let (peer, source) = holders.max_by_key(|(_, source)| {
            (source.is_connected(now), source.terms.is_complete, source.forwards())
        })?;
        let left_out = &source.holdings.left_out;
        let reseed = format!("To get them in a snapshot, run `tidewire peers reseed {peer}`.");
        Some(if !self.rights.forwards(peer) {
            format!("{peer} could forward them if you set accept_forwarded = true for it here.")
        } else if !source.terms.is_complete {
            format!("{peer} has them, but it does not hold all of this site's keys.")
        } else if !source.is_connected(now) {
            format!("{peer} has them, but it is not connected.")
        } else if is_sealed {
            format!("{peer} has them. {reseed}")
        } else if !source.forwards() {
            format!("{peer} could forward them if you set forward = \"on_demand\" for {me} there.")
        } else if !left_out.is_empty() {
            format!("{peer} has them, but reports that {left_out}. {reseed}")
        } else if source.terms.on_demand && gaps.relay_after().is_zero() {
            format!("{peer} could forward them if limits.relay_after were above 0 here.")
        } else {
            return None;
        })
    }
}

impl Server {
    /// Describes the writes of `tree` that this site has been missing for at least `least`, either because other writes
    /// depend on them or because a peer has them. Each description says what to do.
    pub fn long_waits(&self, tree: &TreeName, least: Duration) -> Vec<LongWait> {
        let state = self.inner.state.lock();
        let Some(applier) = state.trees.get(tree) else { return Vec::new() };
        let view = applier.view();
        let long_waits = || view.waiting.iter().filter(|waiting| waiting.since.elapsed() >= least);
        let held_back = |waiting: &Waiting| {
            let (bytes, origin) = (waiting.bytes, applier.name(waiting.origin));
            let description = format!(
                "{bytes} bytes from {origin} are held back. {}",
                state.explain_wait(applier, waiting)
            );
            LongWait { origin, waited: waiting.since.elapsed(), is_held_back: true, description }
        };
        let mut found: Vec<LongWait> = long_waits().map(held_back).collect();
        for (origin, records, waited, holder) in lasting_gaps(applier, least) {
            if long_waits().all(|waiting| waiting.on != origin && waiting.origin != origin) {
                let explanation = state.explain(applier, &MissingWrites { origin, waited, needed_by: None });
                let (name, noun) = (applier.name(origin), if records == 1 { "record" } else { "records" });
                let description =
                    format!("{holder} has {records} {noun} from {name} that this site lacks. {explanation}");
                found.push(LongWait { origin: name, waited, is_held_back: false, description });
            }
        }
        found
    }
}

/// Returns the gaps that have not shrunk for `least`: the origin, the missing records, the time, and who has the most.
fn lasting_gaps(applier: &Applier, least: Duration) -> Vec<(OriginTag, u64, Duration, ClusterId)> {
    if applier.seed().is_some() {
        return Vec::new();
    }
    let (here, now) = (applier.target().progress().watermarks, Instant::now());
    let mut gaps = applier.gaps();
    gaps.advance(&here, now);
    let lasting =
        gaps.all(now).filter(|(origin, _, waited)| *waited >= least && gaps.is_expected(*origin, &here));
    let with_holder = lasting.filter_map(|(origin, records, waited)| {
        let others = gaps.sources().filter(|(peer, source)| peer.tag() != origin && source.terms.is_complete);
        let (holder, _) = others.max_by_key(|(_, source)| source.holdings.records(origin))?;
        Some((origin, records, waited, holder.clone()))
    });
    with_holder.collect()
}
