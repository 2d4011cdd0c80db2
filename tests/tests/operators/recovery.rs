//! Ends a round: all faults stop, and the operator follows the manual until the sites agree and are healthy.

use std::collections::BTreeMap;

use tidewire_cluster::retirement::{RetireOptions, RetirementStage};
use tidewire_cluster::status::{HealthState, ProblemSubject, problem_kinds};
use tidewire_cluster::{ConsumerState, KeyRange, Row, Start, StreamPosition, Tree};
use tidewire_core::dead_letters::Letter;
use tidewire_tests::stream_items;
use tokio::time::Instant;

use super::run::{Fate, PARTIAL, Run};
use super::steps::Step;
use super::{CONSUMER, SECOND, SECOND_TREE, SINK, TREE};
use crate::streams::consumer_failover::{STREAMS, effects_by_item};

impl Run {
    pub(super) async fn recover(&mut self) {
        self.journal.note("== the faults end");
        if self.round.fate == Fate::Stranded {
            self.round.fate = Fate::Returned;
        }
        self.heal_links();
        self.delete_scratch_tree().await;
        for at in self.members.clone() {
            self.start(at).await;
        }
        self.replace().await;
        self.pass(3 * SECOND).await;
        self.ledger.lock().is_open = false;
        let (mut began, mut calm_turns) = (Instant::now(), 0);
        while calm_turns < 2 {
            if self.replace_late_victim().await {
                began = Instant::now();
            }
            let is_late = began.elapsed() > 60 * SECOND;
            if is_late {
                self.attend_to_partial_site().await;
            }
            for at in self.members.clone() {
                self.accept_losses(at).await;
                if self.states[at].commands.is_empty() {
                    self.attend_to_peers(at, is_late);
                    self.finish_earlier_retirements(at);
                }
                for tree in [TREE, SECOND_TREE] {
                    if self.states[at].commands.is_empty() {
                        self.attend_to_dead_letters(at, tree).await;
                    }
                }
                self.align_scratch_tree(at).await;
                if self.states[at].commands.is_empty() && at != PARTIAL {
                    self.attend_to_streams(at);
                    self.attend_to_sink(at, is_late);
                    self.attend_to_sagas(at);
                    self.attend_to_deliveries(at);
                    self.rewrite_probe(at).await;
                }
            }
            self.share_drops();
            self.pass(3 * SECOND).await;
            let unfinished = self.unfinished().or_else(|| self.unfinished_deliveries());
            calm_turns = if unfinished.is_none() { calm_turns + 1 } else { 0 };
            let is_in_time = unfinished.is_none() || began.elapsed() < 120 * SECOND;
            assert!(is_in_time, "no recovery: {}{}", unfinished.unwrap_or_default(), self.differing_keys());
        }
        self.resend_dropped_keys().await;
    }

    /// Gives the victim up if its copy is late, and adds an empty site instead. Returns whether it did.
    pub(super) async fn replace_late_victim(&mut self) -> bool {
        let victim = self.round.victim;
        if self.round.fate != Fate::Returned || !self.world.sites[victim].is_up() {
            return false;
        }
        let remedy = format!("stop {}, move trees/", self.id(victim));
        if !self.cluster(victim).problems().iter().any(|problem| problem.to_string().contains(&remedy)) {
            return false;
        }
        assert!(
            self.round.has_failover || self.states[victim].was_restored,
            "a copy is late without a takeover"
        );
        self.journal.note("the copy of the victim is late, so it is replaced");
        self.stop(victim, true).await;
        self.members.retain(|at| *at != victim);
        self.round.fate = Fate::Destroyed;
        self.replace().await;
        true
    }

    /// Follows the advice of health. The checks at the end of the run cover the batches and keys that it names.
    async fn accept_losses(&self, at: usize) {
        let kinds = [
            problem_kinds::BATCH_INCOMPLETE,
            problem_kinds::SEED_LACKED_KEYS,
            problem_kinds::STREAM_KEY_OVERWRITTEN,
            problem_kinds::SAGA_ENDED_TWICE,
            problem_kinds::EXPIRED_EARLY,
        ];
        let keys_may_return = self.has_excluded_site || self.states.iter().any(|state| state.was_restored);
        let had_two_homes = self.round.has_failover || self.round.has_rivals || self.round.restored.is_some();
        let is_advised = self.cluster(at).problems().iter().any(|problem| {
            // Only a restored site may doubt the sinks that it does not have.
            let doubts_other_sinks =
                problem.is(problem_kinds::SINK_MAY_DIFFER) && problem.subject.sink.is_none();
            kinds.iter().any(|kind| problem.is(*kind))
                || doubts_other_sinks && self.states[at].was_restored
                || keys_may_return && problem.is(problem_kinds::DELETED_KEY_RETURNED)
                || had_two_homes && problem.is(problem_kinds::CONSUMER_RAN_TWICE)
        });
        if is_advised {
            self.cluster(at).accept_loss(None).await.expect("accepted");
        }
    }

    /// Corrects the keys of dropped dead letters at the destination. A former owner may have applied and delivered them.
    async fn resend_dropped_keys(&self) {
        let owner = self.sink.owner(&self.world).expect("the sink has caught up");
        let (cluster, tree, delivered) = (self.cluster(owner), self.world.tree(owner), self.sink.contents());
        for key in &self.round.dropped_keys {
            if delivered.get(key.as_slice()) != tree.get(key).map(|found| found.value).as_ref() {
                self.journal.note(&format!("{} resends {}", self.id(owner), key.escape_ascii()));
                cluster.resend_sink(TREE, SINK, KeyRange::one(key.clone())).await.expect("resent");
            }
        }
    }

    /// Resumes paused peers, and finishes the retirement or the readmission of the victim.
    fn attend_to_peers(&mut self, at: usize, is_late: bool) {
        let (victim, heir, cluster) = (self.round.victim, self.round.heir, self.cluster(at));
        let is_destroyed = self.round.fate == Fate::Destroyed;
        for peer in cluster.peers().into_iter().filter(|peer| peer.paused && !peer.sealed) {
            if self.index(&peer.id).is_some_and(|other| self.members.contains(&other)) {
                let (cluster, id) = (cluster.clone(), peer.id.clone());
                self.issue((Step::ResumePeer, at, peer.id.as_str()), |_| true, async move {
                    cluster.resume_peer(&id).await
                });
            }
        }
        if !is_destroyed && at != victim && (self.has_sealed(at, victim) || self.knows_retirement(at)) {
            return if self.world.seed.is_multiple_of(2) {
                self.readmit(at)
            } else {
                self.complete_return(at)
            };
        }
        let problems = cluster.problems();
        for (from, tree) in
            self.full_members().into_iter().flat_map(|from| [(from, TREE), (from, SECOND_TREE)])
        {
            let gap = ProblemSubject::of_tree(tree).peer(self.id(from));
            let needs_seed = problems
                .iter()
                .any(|problem| problem.is_about(problem_kinds::RETIRED_WRITES_NEED_SEED, &gap));
            if needs_seed && self.world.tree_named(at, tree).seed_wish().is_none() {
                self.reseed(at, from);
            }
        }
        // A paused sink blocks the handover, so it is resumed first.
        if is_destroyed && at == heir && !self.is_retired_everywhere() && !self.has_paused_sink(at) {
            // Writes that only the site with fewer keys has cannot be fetched.
            let accepts_loss =
                problems.iter().any(|problem| problem.is(problem_kinds::RETIRED_WRITES_UNAVAILABLE));
            self.retire(at, heir, accepts_loss);
        }
        // A reseed from the destroyed site never ends by itself, and health advises asking another peer.
        let givers = self.both_trees(at).map(|tree| tree.seed_wish().and_then(|wish| wish.from));
        if is_late && is_destroyed && givers.contains(&Some(self.id(victim))) && at != heir {
            self.reseed(at, heir);
        }
    }

    /// A site that is restored from before a retirement goes through it again, and health may ask for `--accept-loss`. So
    /// does the replacement of a lost site, if it is seeded while the restored site is still partially seeded.
    fn finish_earlier_retirements(&mut self, at: usize) {
        let is_partial = self.cluster(at).trees().iter().any(|tree| tree.partially_seeded().is_some());
        if !self.round.restored.is_some_and(|restored| restored == at || self.round.is_replaced && is_partial)
        {
            return;
        }
        for retired in self.cluster(at).retirements() {
            let (cluster, lost) = (self.cluster(at), ProblemSubject::site().origin(retired.id.as_str()));
            let kind = problem_kinds::RETIRED_WRITES_UNAVAILABLE;
            let is_advised = cluster.problems().iter().any(|problem| problem.is_about(kind, &lost));
            // The heir attends to the retirement of the victim, until that is complete there.
            let is_earlier = || {
                self.index(&retired.id) != Some(self.round.victim)
                    || self.round.fate == Fate::Destroyed
                        && (self.cluster(self.round.heir).retirements().iter())
                            .any(|known| known.id == retired.id && known.stage == RetirementStage::Complete)
            };
            if is_advised && is_earlier() {
                let arguments = format!("{} again, with accept_loss", retired.id);
                let options = RetireOptions { heir: Some(retired.heir), dry_run: false, accept_loss: true };
                let id = retired.id;
                self.issue((Step::Retire, at, arguments.as_str()), |_| false, async move {
                    cluster.retire_peers(&[id.as_str()], &options).await.map(|report| report.state)
                });
            }
        }
    }

    fn is_retired_everywhere(&self) -> bool {
        let victim = self.id(self.round.victim);
        let is_done = |at: &usize| {
            let (cluster, tree) = (self.cluster(*at), self.world.tree(*at));
            let is_home = |path: &&str| {
                tree.stream(*path)
                    .local_info()
                    .expect("readable")
                    .is_some_and(|info| info.home == victim.as_str())
            };
            let owns = STREAMS.iter().any(is_home)
                || !tree.consumers_with_home(victim.as_str()).expect("readable").is_empty()
                || !cluster.sinks_owned_by(victim.as_str()).is_empty();
            let retired = cluster.retirements().into_iter().find(|retired| retired.id == victim.as_str());
            !owns && retired.is_some_and(|retired| retired.stage == RetirementStage::Complete)
        };
        self.members.iter().all(is_done)
    }

    /// Reseeds a site from another that has the value of one of its dead letters. Returns whether it waits for a seed.
    ///
    /// A careless operator drops the values instead, and makes the other sites forget them too. That is not possible
    /// from the site with fewer keys, which cannot seed the others.
    fn recover_stale_writes(&mut self, at: usize, name: &str, letters: &[Letter]) -> bool {
        let tree = self.world.tree_named(at, name);
        if !self.is_careful && at != PARTIAL {
            return false;
        }
        if tree.seed_wish().is_some() {
            return true;
        }
        let has_missing_value = |other: &usize| {
            let other = self.world.tree_named(*other, name);
            let mut missing =
                letters.iter().flat_map(Letter::parsed).filter(|record| tree.get(record.key).is_none());
            missing.any(|record| other.get(record.key).is_some_and(|found| found.version.hlc == record.hlc))
        };
        let Some(holder) = self.full_members().into_iter().find(has_missing_value) else { return false };
        self.reseed(at, holder);
        true
    }

    /// Replays or drops the dead letters that belong to no stream.
    async fn attend_to_dead_letters(&mut self, at: usize, name: &str) {
        let tree = self.world.tree_named(at, name);
        let mut letters = tree.dead_letters();
        letters.retain(|letter| Tree::stream_of_letter(letter).is_none());
        if letters.is_empty() || self.recover_stale_writes(at, name, &letters) {
            return;
        }
        self.journal.note(&format!(
            "{} replays or drops {} dead letters of {name}: {}",
            self.id(at),
            letters.len(),
            letters[0].reason
        ));
        self.round.has_dropped = true;
        for letter in letters {
            let is_of_victim =
                self.round.fate != Fate::Present && letter.origin == self.id(self.round.victim).tag();
            assert!(
                is_of_victim || self.round.restored_letters.contains(&letter.origin),
                "a dead letter of a site that was not sealed: {}",
                letter.reason
            );
            // A restart can bring tombstones back. The record is then no longer stale, and no seed would remove it.
            if tree.replay_letter(letter.dot()).await.is_ok() {
                continue;
            }
            // A return that runs on another site may have settled it. Its write then still has to survive.
            let is_any_busy = self.members.iter().any(|other| !self.states[*other].commands.is_empty());
            match tree.drop_letter(letter.dot()).await {
                Err(error) if is_any_busy && error.kind() == tidewire_cluster::ErrorKind::NotFound => {
                    continue;
                }
                dropped => dropped.expect("dropped"),
            }
            let is_dropped = |key: &str| letter.parsed().any(|record| record.key == key.as_bytes());
            self.ledger.lock().writes.retain(|write| !is_dropped(&write.key));
            self.round.dropped_keys.extend(letter.parsed().map(|record| record.key.to_vec()));
        }
        if at != PARTIAL {
            self.round.unshared_drops.insert(at);
        }
    }

    /// Makes the other sites forget the writes that one site has dropped. A seed does that only once its giver has no
    /// dead letters left.
    fn share_drops(&mut self) {
        let is_busy = |at: &usize| {
            self.both_trees(*at)
                .iter()
                .any(|tree| !tree.dead_letters().is_empty() || tree.seed_wish().is_some())
        };
        if self.members.iter().any(is_busy) {
            return;
        }
        let Some(giver) = self.round.unshared_drops.pop_first() else { return };
        for other in self.members_except(giver) {
            self.reseed(other, giver);
        }
    }

    /// Appends rolled-back items, and gets a paused consumer going again.
    fn attend_to_streams(&mut self, at: usize) {
        let tree = self.world.tree(at);
        let letters = tree.dead_letters();
        for path in STREAMS.into_iter().chain([super::key_stream::PATH]) {
            let has_letters = letters.iter().any(|letter| Tree::stream_of_letter(letter) == Some(path));
            if has_letters || !tree.stream(path).left_out(1).expect("readable").is_empty() {
                self.append_rolled_back(at, path);
            }
        }
        let consumer = tree.consumer(CONSUMER);
        let Some(info) = consumer.local_info().expect("readable") else { return };
        if info.home != self.id(at).as_str() || !matches!(info.state, ConsumerState::Paused(_)) {
            return;
        }
        let Some(path) = info.fell_off_in else {
            return self.issue(
                (Step::ResumeConsumer, at, ""),
                |_| true,
                async move { consumer.resume().await },
            );
        };
        let is_possible = self.round.has_failover || self.round.restored.is_some();
        assert!(is_possible, "the consumer lost its position in {path}, although nothing was rolled back");
        let has_effect = |position: &StreamPosition| {
            !tree.scan(format!("effect/{path}/{position}/").as_bytes(), None, 1).is_empty()
        };
        let behind = stream_items(&tree, &path).0.into_keys().take_while(has_effect).last();
        let arguments = format!("by a restart in {path} after {behind:?}");
        let command = async move { consumer.restart(&path, behind).await };
        self.issue((Step::ResumeConsumer, at, arguments.as_str()), |_| false, command);
    }

    /// Returns whether the operator has paused a site's sink and not resumed it.
    pub(super) fn has_paused_sink(&self, at: usize) -> bool {
        let status = self.sink.status(&self.world.sites[at]);
        self.states[at].has_paused_sink && status.is_some_and(|status| status.state == "paused")
    }

    /// Resumes a sink that the operator paused. Resets one that has halted, which needs a second loss.
    fn attend_to_sink(&mut self, at: usize, is_late: bool) {
        let (cluster, status) =
            (self.cluster(at), self.sink.status(&self.world.sites[at]).expect("it has the sink"));
        if self.has_paused_sink(at) {
            self.issue(
                (Step::ResumeSink, at, ""),
                |_| true,
                async move { cluster.resume_sink(TREE, SINK).await },
            );
        } else if is_late && status.reason.as_ref().is_some_and(|reason| reason.contains("sinks reset")) {
            let is_possible = self.round.restored.is_some() || self.round.has_dropped;
            assert!(is_possible, "the sink needs a reset in spite of min_replicas = 2: {:?}", status.reason);
            self.check_sink_so_far();
            self.was_sink_reset = true;
            let command = async move { cluster.reset_sink(TREE, SINK, Start::Beginning).await };
            self.issue(
                (Step::ResumeSink, at, format!("by a reset: {:?}", status.reason).as_str()),
                |_| false,
                command,
            );
        }
    }

    /// Describes the first thing that is not yet as it has to be at the end of a round.
    fn unfinished(&self) -> Option<String> {
        if self.is_retiring_partial_site() {
            return Some("the site with fewer keys is not retired yet".to_owned());
        }
        let first = self.world.tree(self.round.heir);
        for at in self.members.iter().copied() {
            let (id, tree, health) = (self.id(at), self.world.tree(at), self.cluster(at).status().health);
            let is_serving = health.state == HealthState::Ok && self.cluster(at).readiness(true).ready;
            if !is_serving || !self.states[at].commands.is_empty() {
                return Some(format!("{id} is {:?}, is not ready, or still runs a command", health.state));
            }
            if at == PARTIAL {
                // It keeps the writes of a destroyed site that only it had, and cannot pass them on.
                let is_member =
                    |row: &Row| self.members.iter().any(|at| self.id(*at).tag() == row.version.origin);
                let mut rows = tree.scan(b"eu/", None, usize::MAX);
                rows.retain(|row| is_member(row) || first.get(&row.key).is_some());
                if rows != first.scan(b"eu/", None, usize::MAX) {
                    return Some(format!("{id} differs in the keys that it holds"));
                }
            } else if tree.digest().digest != first.digest().digest {
                return Some(format!("the digest of {id} differs"));
            }
            let is_out = at != self.round.victim && self.has_sealed(at, self.round.victim)
                || self.knows_retirement(at);
            if is_out != (self.round.fate == Fate::Destroyed) {
                return Some(format!("{id} has the wrong opinion of the victim"));
            }
        }
        if self.round.fate == Fate::Destroyed && !self.is_retired_everywhere() {
            return Some("the retirement is not complete".to_owned());
        }
        if STREAMS.iter().any(|path| !first.stream(*path).left_out(1).expect("readable").is_empty()) {
            return Some("items are rolled back".to_owned());
        }
        let owner = self.sink.owner(&self.world).and_then(|at| self.sink.status(&self.world.sites[at]));
        if owner.is_none_or(|status| status.state != "caught_up") {
            return Some("the sink has not caught up".to_owned());
        }
        // An effect that the operator has dropped is not repeated if a later checkpoint has passed its item.
        let is_dropped = |item: &str| {
            self.round.dropped_keys.union(&self.dropped_earlier).any(|key| key.starts_with(item.as_bytes()))
        };
        let mut effects = effects_by_item(&first, |_| true).into_iter();
        let unprocessed = effects.find(|(item, effects)| *effects == 0 && !is_dropped(item));
        unprocessed.map(|(item, _)| format!("there is no {item}")).or_else(|| self.unfinished_batches())
    }

    /// Lists some keys that do not have the same value on all sites.
    fn differing_keys(&self) -> String {
        let mut holders: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for at in self.full_members() {
            for row in self.world.tree(at).scan(b"", None, usize::MAX) {
                let origin = self.world.tree(at).origin_name(row.version.origin);
                let row = format!("{:?} = {:?} from {origin}", row.key, row.value);
                holders.entry(row).or_default().push(self.id(at).to_string());
            }
        }
        holders.retain(|_, sites| sites.len() < self.full_members().len());
        format!("; {} keys differ: {:?}", holders.len(), holders.iter().take(8).collect::<Vec<_>>())
    }
}
