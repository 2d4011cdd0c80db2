//! The promises, each with the conditions under which it is made. The stall watcher checks that nothing is stuck in silence.

use std::collections::{BTreeMap, BTreeSet};

use tidewire_cluster::status::PeerState;
use tidewire_cluster::{Bytes, Row, Tree, VersionVector};
use tidewire_core::id::OriginTag;
use tidewire_core::tree::{ApplyTarget, LogView};
use tidewire_tests::stream_items;
use tokio::time::Instant;

use super::SECOND;
use super::ledger::Item;
use super::run::{Fate, Kept, PARTIAL, PARTIAL_INTEREST, Run};
use crate::streams::consumer_failover::{STREAMS, effects_by_item};

/// Returns the number of records that a tree holds of each origin.
fn record_counts(tree: &Tree) -> BTreeMap<OriginTag, u64> {
    let marks = tree.progress().watermarks;
    let replicated = marks.iter().map(|(origin, marks)| (origin, marks.covered()));
    replicated.chain([(tree.identity().origin(), tree.tails().covered())]).collect()
}

impl Run {
    /// Notes what each running site has, and checks that a site has every write that is stable or that it counted for.
    ///
    /// A restored site is exempt until the round ends, because the others cannot know at once that it went back.
    pub(super) fn observe(&mut self) {
        self.world.demand_no_silent_stall();
        self.world.note_seals();
        self.check_single_home();
        for state in &mut self.states {
            while let Some(ended) = state.commands.try_join_next().or_else(|| state.clients.try_join_next()) {
                ended.expect("no client or command panics");
            }
        }
        let running = self.running(&self.members);
        for at in running.iter().copied() {
            let [tree, second] = self.both_trees(at);
            let stable = tree.stable();
            self.states[at].records = record_counts(&tree);
            self.states[at].second_records = record_counts(&second);
            self.check_pairs(at);
            let peers = self.cluster(at).peers().into_iter().filter(|peer| !peer.sealed);
            let counting: Vec<usize> = peers.filter_map(|peer| self.index(&peer.id)).chain([at]).collect();
            for other in counting.into_iter().filter(|other| self.round.restored != Some(*other)) {
                self.states[other].stable.join(&stable);
            }
        }
        let mut ledger = self.ledger.lock();
        for at in running {
            let (id, tree) = (self.id(at), self.world.tree(at));
            for write in ledger.writes.iter_mut().filter(|write| !write.seen.contains(&id)) {
                let (key, version) = (&write.key, write.version);
                let is_held = at != PARTIAL || PARTIAL_INTEREST.iter().any(|prefix| key.starts_with(prefix));
                if is_held && tree.get(key).is_some() {
                    write.seen.insert(id.clone());
                } else if self.round.restored != Some(at) {
                    assert!(!write.counted.contains(&id), "{id} counted as a replica of {key} and lacks it");
                    let is_stable = version.hlc <= self.states[at].stable.get(version.origin);
                    assert!(
                        !is_stable || !is_held,
                        "{id} lacks the stable write {key} of {}",
                        tree.origin_name(version.origin)
                    );
                }
            }
        }
    }

    /// Checks that a site that has just started still has every write that it ever showed.
    pub(super) fn check_nothing_was_forgotten(&self, at: usize) {
        let (id, tree) = (self.id(at), self.world.tree(at));
        for write in self.ledger.lock().writes.iter().filter(|write| write.seen.contains(&id)) {
            assert!(tree.get(&write.key).is_some(), "{id} has lost {} in a restart", write.key);
        }
    }

    /// Forgets what a site had before it was restored. Its own writes are lost unless another member has them.
    pub(super) fn release_promises_of(&mut self, at: usize) {
        let (id, members) = (self.id(at), self.member_names());
        self.states[at].stable = VersionVector::default();
        self.ledger.lock().writes.retain_mut(|write| {
            write.seen.remove(&id);
            write.counted.remove(&id);
            write.seen.union(&write.counted).any(|site| members.contains(site.as_str()))
        });
    }

    /// Returns the names of the members that hold all keys.
    fn member_names(&self) -> BTreeSet<String> {
        self.full_members().into_iter().map(|at| self.id(at).to_string()).collect()
    }

    /// Checks that survivors with working links show each other's writes, whatever state the victim is in.
    pub(super) async fn check_survivors_keep_going(&mut self) {
        self.journal.note("the faults among the survivors end");
        self.heal_links();
        let survivors = self.survivors();
        for at in survivors.iter().copied() {
            self.start(at).await;
            self.align_scratch_tree(at).await;
        }
        // A pause that was just issued takes effect first.
        self.pass(SECOND / 2).await;
        let names: BTreeSet<String> = survivors.iter().map(|at| self.id(*at).to_string()).collect();
        for cluster in survivors.iter().map(|at| self.cluster(*at)).collect::<Vec<_>>() {
            for peer in cluster.peers().into_iter().filter(|peer| peer.paused && names.contains(&peer.id)) {
                cluster.resume_peer(&peer.id).await.expect("resumed");
            }
        }
        self.demand_within(60, "the survivors are linked", |run| {
            let mut links = survivors.iter().flat_map(|at| run.cluster(*at).status().peers);
            let is_up =
                |state| matches!(state, PeerState::Streaming | PeerState::CaughtUp | PeerState::Waiting);
            links.all(|link| is_up(link.state) || !names.contains(&link.id))
        })
        .await;
        let mut keys = Vec::new();
        for at in survivors.iter().copied() {
            let key = format!("marker/{}", self.world.random.next_u64());
            self.world.tree(at).put(key.clone(), "v").await.expect("a survivor accepts writes");
            keys.push(key);
        }
        self.demand_within(10, "the survivors show each other's writes", |run| {
            survivors.iter().all(|at| {
                keys.iter().all(|key| run.world.tree(*at).get(key).is_some())
                    || run.waits_for_paused_site(*at)
                    || run.waits_for_dead_letters(*at)
            })
        })
        .await;
    }

    /// Whether a site says that it holds writes back because of a pause, which relays do not bypass.
    fn waits_for_paused_site(&self, at: usize) -> bool {
        let mut reasons = self.cluster(at).status().peers.into_iter().filter_map(|link| link.reason);
        reasons
            .any(|reason| reason.contains("which is paused") || reason.contains("which has paused this site"))
    }

    /// Whether a site has dead letters of the victim, and says that it therefore asks no relay for the victim's writes.
    fn waits_for_dead_letters(&self, at: usize) -> bool {
        let (victim, links) = (self.id(self.round.victim), self.cluster(at).status().peers);
        let cause = format!("until the dead letters from {victim} are");
        self.both_trees(at).iter().any(|tree| {
            let of_tree = links.iter().filter(|link| link.tree == tree.identity().tree.as_str());
            tree.dead_letters().iter().any(|letter| letter.origin == victim.tag())
                && of_tree.filter_map(|link| link.reason.as_ref()).any(|reason| reason.contains(&cause))
        })
    }

    async fn demand_within(&mut self, seconds: u32, what: &str, holds: impl Fn(&Self) -> bool) {
        let deadline = Instant::now() + seconds * SECOND;
        while !holds(self) {
            assert!(Instant::now() < deadline, "not within {seconds} s: {what}");
            self.pass(SECOND / 2).await;
        }
    }

    /// Checks everything that is promised once the sites have recovered.
    pub(super) async fn check_round(&mut self) {
        self.check_writes();
        self.check_deleted_jobs();
        self.check_key_stream();
        self.check_items();
        self.check_effects();
        self.check_merged_values();
        self.check_counted_effects();
        self.check_sink_so_far();
        self.sink.demand_equal(&self.world).await;
        let differences = std::mem::take(&mut *self.differences.lock());
        assert!(differences.is_empty() || self.round.has_dropped, "verify reported {differences:?}");
        (self.settled, self.inherited) = (self.contents(&[self.round.heir]), Kept::default());
    }

    /// Every write that any survivor had, or counted for, is on every site.
    fn check_writes(&self) {
        let (members, tree, mut ledger) =
            (self.member_names(), self.world.tree(self.round.heir), self.ledger.lock());
        ledger
            .writes
            .retain(|write| write.seen.union(&write.counted).any(|site| members.contains(site.as_str())));
        for write in &ledger.writes {
            assert!(
                tree.get(&write.key).is_some(),
                "{} is lost, although {:?} had it",
                write.key,
                write.seen
            );
        }
    }

    /// Returns the sites whose own history may have lost against a failover.
    fn former_homes(&self) -> Vec<usize> {
        let victim = self.round.has_failover.then_some(self.round.victim);
        victim.into_iter().chain(self.round.restored.filter(|at| self.states[*at].was_lost)).collect()
    }

    /// No item is in a stream twice. An acknowledged item is there unless the disk of its home was lost, and it keeps
    /// its position unless its home was replaced by a failover.
    fn check_items(&self) {
        let (tree, round) = (self.world.tree(self.round.heir), &self.round);
        let streams: BTreeMap<_, _> =
            STREAMS.iter().map(|path| (*path, stream_items(&tree, path).0)).collect();
        let mut values: BTreeSet<(&str, &Bytes)> = BTreeSet::new();
        for (path, items) in &streams {
            for value in items.values() {
                assert!(values.insert((*path, value)), "{value:?} is in {path} twice");
            }
        }
        let stays = |item: &Item| streams[item.path].get(&item.position) == Some(&item.value);
        let is_among = |home: Option<&str>, sites: &[usize]| {
            home.and_then(|home| self.index(home)).is_some_and(|at| sites.contains(&at))
        };
        for item in &self.settled.items {
            assert!(stays(item), "{item:?} was on every site and is gone");
        }
        let destroyed = (round.fate == Fate::Destroyed).then_some(round.victim);
        let lost_disks: Vec<usize> = destroyed.into_iter().chain(round.restored).collect();
        for item in self.inherited.items.iter().filter(|_| !round.has_rivals && round.restored.is_none()) {
            assert!(stays(item), "a survivor had {item:?}, and it is gone");
        }
        let answered = std::mem::take(&mut self.ledger.lock().answered);
        let kept = answered.iter().filter(|(_, home, _)| !is_among(home.as_deref(), &lost_disks));
        for (item, home, had_stream) in kept {
            assert!(values.contains(&(item.path, &item.value)), "the acknowledged {item:?} is lost");
            let may_move = round.has_rivals || !had_stream || is_among(home.as_deref(), &self.former_homes());
            assert!(may_move || stays(item), "{item:?} was rolled back, although {home:?} answered it");
        }
    }

    /// Each item has had its effect once, apart from the effects that only a former home had when it returned.
    fn check_effects(&self) {
        // Rival homes each process an item, and a dropped checkpoint makes the consumer repeat items.
        if self.round.has_rivals || self.round.has_dropped {
            return;
        }
        let returned = self.former_homes().into_iter().filter(|at| self.members.contains(at));
        let returned: Vec<_> = returned.map(|at| self.id(at).tag()).collect();
        let is_settled = |row: &Row| self.settled.effects.contains(&row.key);
        let is_of_survivors =
            |row: &Row| !returned.contains(&row.version.origin) || self.inherited.effects.contains(&row.key);
        let tree = self.world.tree(self.round.heir);
        let earlier = effects_by_item(&tree, is_settled);
        for (item, new) in effects_by_item(&tree, |row| !is_settled(row) && is_of_survivors(row)) {
            let homes = || -> Vec<_> {
                let rows = tree.scan(item.as_bytes(), None, 9).into_iter();
                rows.map(|row| (tree.origin_name(row.version.origin), row.version.hlc.millis())).collect()
            };
            assert!(new + earlier[&item].min(1) <= 1, "{item} happened more than once: {:?}", homes());
        }
    }

    /// No change has reached the destination twice, and the versions of a key only rise, until the sink is reset.
    pub(super) fn check_sink_so_far(&self) {
        if !self.was_sink_reset {
            self.sink.demand_each_change_once(self.world.seed);
        }
    }
}
