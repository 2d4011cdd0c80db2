//! [`PartHolder`]: the part of an applier's task that releases held parts or offers them to their partners.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tidewire_core::causal::VersionVector;
use tidewire_core::error::Error;
use tidewire_core::id::{Hlc, OriginTag, TreeTag};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::{Applied, Tree};
use tokio::time::Instant;

use super::board::{Members, Outcome, PartnerTrees};
use super::circle::find_circle;
use super::member::Member;
use crate::admission::batch::Batch;
use crate::admission::gate::{Gate, Waiting};
use crate::apply::applier::Applier;
use crate::settings::{RECHECK, RETRY};

/// How long full links must block each other, without any change, before parts are applied alone.
const CIRCLE_PATIENCE: Duration = Duration::from_secs(10);

/// A wait for one origin's writes in one partner, which lasts for as long as the partner gets none of them.
struct Wait {
    /// How far the partner has applied the origin.
    reached: Hlc,
    since: Instant,
    /// The last result of [`find_circle`], and since when it has been the same.
    circle: Option<(u64, Instant)>,
}

/// The state of one tree's held parts.
pub(crate) struct PartHolder {
    board: PartnerTrees,
    own: Arc<Member>,
    /// The partners that are being waited for, if this site serves them.
    partners: Members,
    waits: SmallMap<(OriginTag, TreeTag), Wait>,
    /// The HLC up to which parts pass without a partner, to break a circle.
    circle_breaks: SmallMap<(OriginTag, TreeTag), Hlc>,
    /// The origins whose first groups are with the coordinator.
    running: BTreeSet<OriginTag>,
    /// Whether the board may have an offer or an outcome for this tree.
    has_offered: bool,
    /// No offer is made before this time, after one has failed.
    postponed_until: Option<Instant>,
    /// When the long waits were last examined.
    examined: Instant,
    partially_seeded_since: Option<Instant>,
    /// The origins and trees whose writes were expected to complete the batches in this tree's seeds.
    expected_parts: BTreeSet<(OriginTag, TreeTag)>,
}

impl PartHolder {
    /// Adds a tree to the board.
    pub(crate) fn join(board: &PartnerTrees, tree: Tree, applier: Applier) -> Self {
        let own = Arc::new(Member::new(tree, applier));
        board.add(own.clone());
        Self {
            board: board.clone(),
            own,
            partners: Members::new(),
            waits: SmallMap::new(),
            circle_breaks: SmallMap::new(),
            running: BTreeSet::new(),
            has_offered: false,
            postponed_until: None,
            examined: Instant::now(),
            partially_seeded_since: None,
            expected_parts: BTreeSet::new(),
        }
    }

    /// Waits until a partner has made progress, or the coordinator has answered. Cancel-safe.
    pub(crate) async fn woken(holder: Option<&Self>) {
        match holder {
            Some(holder) => holder.own.wake.notified().await,
            None => std::future::pending().await,
        }
    }

    /// Tells the trees that wait for this one that its frontier has moved.
    pub(crate) fn progressed(&self) {
        self.board.wake_watchers(&self.own);
    }

    /// Whether groups of this tree are with the coordinator.
    pub(crate) fn is_running(&self) -> bool {
        !self.running.is_empty()
    }

    /// Whether [`exchange`](Self::exchange) must be called from time to time even if no groups are waiting.
    pub(crate) fn is_partially_seeded(&self) -> bool {
        self.partially_seeded_since.is_some()
    }

    /// Whether [`exchange`](Self::exchange) has nothing to do, as in every tree without batches across trees.
    pub(crate) fn is_idle(&self, gate: &Gate) -> bool {
        !gate.may_hold_parts() && self.partners.is_empty() && self.own.tree.partially_seeded().is_none()
    }

    /// Withdraws all offers, and returns the batches that the coordinator has applied or refused.
    pub(crate) fn collect(&mut self, gate: &mut Gate) -> Vec<(Batch, Result<Applied, Error>)> {
        let mut answers = Vec::new();
        if !self.has_offered {
            return answers;
        }
        let withdrawn = self.board.withdraw(&self.own);
        self.running = withdrawn.running;
        self.has_offered = self.is_running();
        for (origin, count, outcome) in withdrawn.finished {
            match outcome {
                Outcome::Applied => answers.push((gate.take_offered(origin, count), Ok(Applied::default()))),
                Outcome::Failed(error) => answers.push((gate.take_offered(origin, count), Err(error))),
                Outcome::Postponed => self.postponed_until = Some(Instant::now() + RETRY.0),
            }
        }
        answers
    }

    /// Releases the groups whose partners need not be waited for, and offers about `limit` bytes of each origin's others.
    /// `in_flight` are the origins that have groups on their way into the tree. Call [`collect`](Self::collect) first.
    ///
    /// # Errors
    /// Fails if the metadata cannot be written. The parts stay held.
    pub(crate) async fn exchange(
        &mut self,
        gate: &mut Gate,
        in_flight: &BTreeSet<OriginTag>,
        limit: u64,
    ) -> Result<(), Error> {
        let partially_seeded = self.own.tree.partially_seeded();
        self.partially_seeded_since =
            partially_seeded.as_ref().map(|_| self.partially_seeded_since.unwrap_or_else(Instant::now));
        // While the site starts, some partners have not joined the board yet.
        let partially_seeded = partially_seeded.filter(|_| self.own.tree.members().is_some());
        let awaited = gate.awaited();
        let named: BTreeSet<TreeTag> = awaited.iter().map(|(_, partner)| *partner).collect();
        let mut watched = named.clone();
        if partially_seeded.is_some() {
            watched.append(&mut self.own.tree.partners().trees());
        }
        self.own.last_parts.lock().join(&gate.last_parts());
        self.partners = self.board.watch(&self.own, watched.clone());
        let mut absent: BTreeSet<TreeTag> =
            watched.iter().copied().filter(|tree| !self.partners.contains_key(tree)).collect();
        // A damaged partner misses no part, except those that a seed has brought.
        absent.retain(|tree| partially_seeded.is_some() || self.board.damaged_tree(*tree).is_none());
        self.own.tree.partners().note_partners(&named).await?;
        if !absent.is_empty() {
            self.own.tree.partners().note_absent_partners(&absent).await?;
            // A partner that is created after this point finds the note.
            self.partners = self.board.watch(&self.own, watched);
        }
        let is_due = self.examined.elapsed() >= RECHECK;
        if is_due {
            self.examined = Instant::now();
            self.examine_waits(gate).await?;
        }
        self.check_partially_seeded(partially_seeded, is_due).await;
        for (origin, partner) in awaited {
            if self.running.contains(&origin) {
                continue;
            }
            if self.partners.contains_key(&partner) {
                self.release(gate, origin, partner);
            } else if absent.contains(&partner) && self.board.damaged_tree(partner).is_none() {
                gate.release(origin, partner, Hlc::MAX);
            }
        }
        self.offer(gate, in_flight, limit);
        self.own.tree.partners().store_lone_parts().await
    }

    /// Stops waiting for a served partner in the groups for which it has come far enough, or never will.
    fn release(&self, gate: &mut Gate, origin: OriginTag, tag: TreeTag) {
        let Some(partner) = self.partners.get(&tag) else { return };
        // A seal does not count as progress, because the partner may still be fetching the sealed site's last writes.
        let reached = partner.tree.partners().applied_up_to(origin);
        // If this tree has stopped taking the origin's writes as well, a peer was removed or a site was sealed or barred.
        // The held parts are then dropped, or wait for another peer.
        let is_excluded = !partner.takes_writes_of(origin) && self.own.takes_writes_of(origin);
        gate.release(origin, tag, if is_excluded { Hlc::MAX } else { reached });

        let waited = self
            .waits
            .get(&(origin, tag))
            .filter(|wait| wait.reached == reached)
            .map(|wait| wait.since.elapsed());
        let patience = self.own.applier.settings().apply_after;
        if let Some(up_to) = partner.applier.exhausted_up_to(origin, self.own.tag) {
            // The driver of the retirement may have seen a later frontier than the one above.
            gate.release(origin, tag, partner.tree.partners().applied_up_to(origin));
            let cause = "the origin is retired, and no remaining site has the other part";
            self.release_alone(gate, origin, partner, up_to, cause);
        }
        if waited.zip(patience).is_some_and(|(waited, patience)| waited >= patience) {
            self.release_alone(gate, origin, partner, Hlc::MAX, "on_stall allows it");
        } else if let Some(up_to) = self.circle_breaks.get(&(origin, tag)) {
            self.release_alone(gate, origin, partner, *up_to, "full links were blocking each other");
        }
    }

    /// Lets the parts up to an HLC pass although `partner` lacks its own, and notes, logs and counts that.
    fn release_alone(&self, gate: &mut Gate, origin: OriginTag, partner: &Member, up_to: Hlc, cause: &str) {
        if let Some(last) = gate.last_awaited(origin, partner.tag, up_to) {
            self.own.tree.partners().note_lone_part(origin, partner.tag, last);
        }
        let records = gate.release(origin, partner.tag, up_to);
        if records > 0 {
            let applier = &self.own.applier;
            tracing::warn!(tree = %self.own.name(), origin = applier.name(origin), other_tree = %partner.name(),
                records, cause, "applying part of a batch across trees alone");
            if let Some((_, series)) = applier.0.origins.lock().get(&origin) {
                series.gave_up.inc_by(records);
            }
        }
    }

    fn offer(&mut self, gate: &Gate, in_flight: &BTreeSet<OriginTag>, limit: u64) {
        let (frontier, now) = (self.own.applier.target().visible(), Instant::now());
        self.postponed_until.take_if(|until| *until <= now);
        for (queued, _) in gate.held_parts(&frontier) {
            let origin = queued.group.origin;
            if self.running.contains(&origin) || in_flight.contains(&origin) {
                continue;
            }
            for partner in queued.partners.iter().filter_map(|(tag, _)| self.partners.get(tag)) {
                let reached = partner.tree.partners().applied_up_to(origin);
                if self.waits.get(&(origin, partner.tag)).is_none_or(|wait| wait.reached != reached) {
                    self.waits.insert((origin, partner.tag), Wait { reached, since: now, circle: None });
                }
            }
            if self.postponed_until.is_none() {
                self.has_offered = true;
                if self.board.offer(&self.own, origin, gate.offer(origin, &frontier, limit)) {
                    self.running.insert(origin);
                }
            }
        }
    }

    /// Asks relays for the writes that partners have lacked for too long, and breaks circles.
    async fn examine_waits(&mut self, gate: &Gate) -> Result<(), Error> {
        let (frontier, now) = (self.own.applier.target().visible(), Instant::now());
        let mut awaited = Vec::new();
        for (first, _) in gate.held_parts(&frontier) {
            awaited.extend(first.partners.iter().map(|(tag, _)| (first.group.origin, *tag)));
        }
        for (origin, tag) in awaited {
            let (Some(partner), Some(wait)) = (self.partners.get(&tag), self.waits.get_mut(&(origin, tag)))
            else {
                continue;
            };
            if wait.reached != partner.tree.partners().applied_up_to(origin) {
                continue;
            }
            if now - wait.since >= partner.applier.relay_after() {
                partner.request(origin);
            }
            let before = wait.circle;
            wait.circle = find_circle(&self.board.members(), self.own.tag, tag, origin)
                .map(|bytes| before.filter(|(earlier, _)| *earlier == bytes).unwrap_or((bytes, now)));
            if wait.circle.take_if(|(_, since)| now - *since >= CIRCLE_PATIENCE).is_some() {
                let last = gate.last_parts().get(origin);
                let up_to: VersionVector = [(origin, last)].into_iter().collect();
                self.own.tree.partners().mark_partially_seeded(&up_to).await?;
                self.partially_seeded_since.get_or_insert(now);
                self.circle_breaks.insert((origin, tag), last);
            }
        }
        Ok(())
    }

    /// Ends a partial seed once this tree and its partners have come as far. With `may_request`, those that have lagged
    /// for too long ask their relays.
    async fn check_partially_seeded(&mut self, up_to: Option<VersionVector>, may_request: bool) {
        let Some(up_to) = up_to else { return };
        let waited = self.partially_seeded_since.map_or(Duration::ZERO, |since| since.elapsed());
        let seeded = self.own.tree.partners().seeded_ahead().unwrap_or_default();
        let witnesses = self.own.tree.partners().seed_witnesses();
        let (mut is_whole, mut has_seeded_batches) = (true, true);
        for member in self.partners.values().chain([&self.own]) {
            let mut awaited = member.origins_below(&seeded);
            awaited.retain(|origin| !member.is_level_with_witnesses(*origin, &witnesses));
            has_seeded_batches &= awaited.is_empty();
            awaited.retain(|origin| member.awaits_operator(*origin));
            for origin in member.lagging_origins(&up_to).into_iter().chain(awaited).collect::<BTreeSet<_>>() {
                is_whole = false;
                let is_own = origin == member.applier.identity().origin();
                if may_request && !is_own && waited >= member.applier.relay_after() {
                    member.request(origin);
                }
            }
        }
        self.note_abandoned_parts(&seeded, &witnesses, is_whole);
        // If the change cannot be stored, the mark stays and the next check tries again.
        if is_whole
            && self.own.tree.partners().store_lone_parts().await.is_ok()
            && self.own.tree.partners().end_partially_seeded(&up_to).await.is_ok()
        {
            self.expected_parts.clear();
            self.partially_seeded_since = self.own.tree.partially_seeded().map(|_| Instant::now());
        } else if has_seeded_batches && !seeded.is_empty() {
            let _kept = self.own.tree.partners().end_seeded_ahead(&seeded).await;
        }
    }

    /// Notes the writes that the batches in a seed may need, if the wait for them `is_ending` although they are missing.
    ///
    /// An origin that was sealed before the seed arrived does not count, because no batch of it was given up here.
    fn note_abandoned_parts(&mut self, seeded: &VersionVector, witnesses: &VersionVector, is_ending: bool) {
        let site = self.own.applier.identity().origin();
        for member in self.partners.values().chain([&self.own]) {
            for origin in member.origins_below(seeded) {
                if origin == site || member.is_level_with_witnesses(origin, witnesses) {
                    continue;
                }
                if member.applier.expects_writes_of(origin) {
                    self.expected_parts.insert((origin, member.tag));
                } else if is_ending
                    && (self.expected_parts.contains(&(origin, member.tag))
                        || !self.own.takes_writes_of(origin))
                {
                    self.own.tree.partners().note_lone_part(origin, member.tag, seeded.get(origin));
                }
            }
        }
    }

    /// Describes the origins whose next group waits for partners.
    pub(crate) fn waiting(&self, gate: &Gate, frontier: &VersionVector) -> Vec<Waiting> {
        let mut waiting = Vec::new();
        for (queued, bytes) in gate.held_parts(frontier) {
            let origin = queued.group.origin;
            let served =
                queued.partners.iter().filter_map(|(tag, hlc)| Some((self.partners.get(tag)?, *hlc)));
            let mut served: Vec<_> = served.collect();
            // A partner that has its own part is only waiting for a third tree, so it comes last.
            served.sort_by_cached_key(|(partner, _)| partner.applier.view().received.contains_key(&origin));
            let damaged =
                queued.partners.iter().filter_map(|(tag, hlc)| Some((self.board.damaged_tree(*tag)?, *hlc)));
            let served = served.iter().map(|(partner, hlc)| (partner.name().clone(), *hlc));
            let awaited: Vec<_> = damaged.chain(served).collect();
            let Some(until) = awaited.first().map(|(_, hlc)| *hlc) else { continue };
            let partners = awaited.into_iter().map(|(name, _)| name).collect();
            waiting.push(Waiting { origin, on: origin, until, since: queued.since, bytes, partners });
        }
        waiting
    }
}
