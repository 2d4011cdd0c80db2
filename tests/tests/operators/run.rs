//! [`Run`]: the sites of one seed with their clients, and [`Round`]: the facts that decide which promises apply.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_cluster::config::Forward;
use tidewire_cluster::{Bytes, Cluster, ClusterId, ConsumerOptions, Peer, Source, Tree, VersionVector};
use tidewire_core::disk::MemDisk;
use tidewire_core::id::OriginTag;
use tidewire_core::limits::Limits;
use tidewire_core::meta::MemMeta;
use tidewire_core::random::Random;
use tidewire_tests::{SharedSink, World, stream_items};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::clients::{produce, write};
use super::deliveries::ProcessedItems;
use super::ledger::{Item, Journal, Ledger};
use super::merged::{PREFIXES, count_execution, write_merged};
use super::steps::Step;
use super::{CONSUMER, FIRST_ITEM, ROUNDS, SECOND, SECOND_TREE, SINK};
use crate::streams::consumer_failover::{STREAMS, work_with};

/// The site that holds only some keys. It comes after the first three sites and their replacements.
pub(super) const PARTIAL: usize = 3 + ROUNDS;
pub(super) const PARTIAL_INTEREST: [&str; 2] = ["eu/", PREFIXES[0]];

/// What has happened to the site that a round may lose.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Fate {
    #[default]
    Present,
    /// It keeps running, but no other site can reach it.
    Stranded,
    /// It can be reached again, and may still be sealed or retired.
    Returned,
    Destroyed,
}

/// The facts of one round.
#[derive(Debug, Default)]
pub(super) struct Round {
    /// The only site that may be lost, sealed or retired.
    pub(super) victim: usize,
    pub(super) heir: usize,
    pub(super) fate: Fate,
    pub(super) is_replaced: bool,
    /// Whether a command may have taken anything over from the victim.
    pub(super) has_failover: bool,
    /// Whether two histories of a stream or consumer may compete among the survivors. That takes a second heir, a
    /// failover before the survivors are level, or a move that the victim made while it counted as lost.
    pub(super) has_rivals: bool,
    /// The site that was restored from a backup.
    pub(super) restored: Option<usize>,
    /// The origins of the dead letters that came back with the backup. A seed from that site does not cover their later
    /// writes, so those can become dead letters on other sites too.
    pub(super) restored_letters: BTreeSet<OriginTag>,
    /// Whether the site with fewer keys was stopped permanently, because only it had writes of the restored site.
    pub(super) has_stopped_partial_site: bool,
    /// Whether the operator has dropped dead letters.
    pub(super) has_dropped: bool,
    /// The keys of those dead letters.
    pub(super) dropped_keys: BTreeSet<Vec<u8>>,
    /// The sites that have dropped writes which other sites may still have.
    pub(super) unshared_drops: BTreeSet<usize>,
}

/// A site's tasks, and what was last observed there.
#[derive(Default)]
pub(super) struct SiteState {
    pub(super) clients: JoinSet<()>,
    pub(super) commands: JoinSet<()>,
    pub(super) backup: Option<(MemDisk, MemMeta)>,
    /// The number of records that it holds of each origin.
    pub(super) records: BTreeMap<OriginTag, u64>,
    /// The same for the second tree.
    pub(super) second_records: BTreeMap<OriginTag, u64>,
    /// The highest stable frontier of any site for which this one counted.
    pub(super) stable: VersionVector,
    pub(super) was_lost: bool,
    pub(super) was_restored: bool,
    pub(super) has_paused_sink: bool,
}

/// The items and effects that have to stay as they are.
#[derive(Default)]
pub(super) struct Kept {
    pub(super) items: Vec<Item>,
    pub(super) effects: BTreeSet<Bytes>,
}

pub(super) struct Run {
    pub(super) world: World,
    pub(super) states: Vec<SiteState>,
    /// The sites that have joined and were not destroyed.
    pub(super) members: Vec<usize>,
    pub(super) next_spare: usize,
    /// A careful operator names one heir, accepts no loss, fails over only when the survivors are level, and recovers
    /// stale dead letters with a reseed.
    pub(super) is_careful: bool,
    /// Whether each start chooses at random where the site keeps its values.
    pub(super) mixes_value_storage: bool,
    /// Set if the run has the delivery steps. Without them, it draws no random numbers for them.
    pub(super) processed: Option<ProcessedItems>,
    pub(super) round: Round,
    pub(super) sink: SharedSink,
    pub(super) was_sink_reset: bool,
    /// Whether a seal or a retirement was issued in any round.
    pub(super) has_excluded_site: bool,
    /// The keys of the dead letters that were dropped in earlier rounds.
    pub(super) dropped_earlier: BTreeSet<Vec<u8>>,
    /// A long wait costs as much as a whole round, so a run has only one.
    pub(super) has_waited: bool,
    /// Whether the key that repairs damage has been written since it was last damaged.
    pub(super) has_intact_probe: bool,
    /// The name of a third tree that all sites are to have for a while.
    pub(super) scratch_tree: Option<String>,
    pub(super) ledger: Arc<Mutex<Ledger>>,
    /// The randomness of the writers of merged values, which has no effect on the choice of steps.
    merged_random: Random,
    pub(super) journal: Journal,
    /// What all sites had at the end of the last round.
    pub(super) settled: Kept,
    /// What the survivors had when the victim was lost.
    pub(super) inherited: Kept,
    /// The differences that `verify` has reported in this round.
    pub(super) differences: Arc<Mutex<Vec<String>>>,
}

impl Run {
    pub(super) fn new(seed: u64) -> Self {
        // With odd seeds, logs and tombstones are removed during a run, so returning sites meet seeds and dead letters.
        let limits =
            Limits { snapshot_log_bytes: 64 * 1024, snapshot_chunk_bytes: 8 * 1024, ..Limits::tiny() };
        let limits = match seed % 2 {
            0 => Limits { reap_after: Duration::from_hours(1), ..limits },
            _ => Limits { gc_floor: 3 * SECOND, gc_ceiling: 10 * SECOND, reap_after: 10 * SECOND, ..limits },
        };
        // Every third run saves the progress of each replay, and takes snapshots by time and by count.
        let limits = match seed % 3 {
            1 => Limits {
                replay_save_interval: Duration::ZERO,
                snapshot_interval: 20 * SECOND,
                snapshot_records: 500,
                ..limits
            },
            _ => limits,
        };
        let mut world = World::of_edges(seed, PARTIAL + 1, &[], &limits);
        world.sites.iter_mut().for_each(|site| site.alone());
        world.add_trees(&[SECOND_TREE]);
        world.hold(PARTIAL, &PARTIAL_INTEREST);
        world.sites[PARTIAL]
            .configure_tree(SECOND_TREE, |tree| tree.interest = vec![PARTIAL_INTEREST[0].to_owned()]);
        Self {
            states: world.sites.iter().map(|_| SiteState::default()).collect(),
            world,
            members: Vec::new(),
            next_spare: 3,
            is_careful: seed % 5 != 3,
            mixes_value_storage: false,
            processed: None,
            round: Round::default(),
            sink: SharedSink::new(SINK, "a", 2),
            was_sink_reset: false,
            has_excluded_site: false,
            dropped_earlier: BTreeSet::new(),
            has_waited: false,
            has_intact_probe: false,
            scratch_tree: None,
            ledger: Arc::default(),
            merged_random: Random::from_seed(!seed),
            journal: Journal::new(),
            settled: Kept::default(),
            inherited: Kept::default(),
            differences: Arc::default(),
        }
    }

    /// Starts three sites, each the home of a stream. Every third seed adds a site that holds only some keys.
    pub(super) async fn begin(&mut self) {
        for at in (0..3).chain((self.world.seed % 3 == 2).then_some(PARTIAL)) {
            self.introduce(at).await;
        }
        for at in self.members.clone() {
            self.start(at).await;
        }
        sleep(2 * SECOND).await;
        for (at, path) in STREAMS.iter().enumerate() {
            self.world.tree(at).stream(*path).append(FIRST_ITEM).await.expect("appended");
        }
        let source = Source::pattern("of/*");
        let source = if self.world.random.chance(0.5) { source.shared() } else { source };
        let options = ConsumerOptions { lease_millis: 2_000, ..ConsumerOptions::new(source) };
        self.world.tree(0).consumer(CONSUMER).create(options).await.expect("created");
        self.create_failing_consumer().await;
        self.write_pair(0);
        sleep(2 * SECOND).await;
        self.world.watch_stalls();
    }

    pub(super) fn begin_round(&mut self) {
        let full = self.full_members();
        let home = self
            .world
            .tree(full[0])
            .consumer(CONSUMER)
            .local_info()
            .expect("readable")
            .expect("it exists")
            .home;
        let victim = self.index(&home).filter(|_| self.world.random.chance(0.7));
        let victim = victim.or_else(|| self.pick(&full)).expect("there are sites");
        let others: Vec<usize> = full.into_iter().filter(|at| *at != victim).collect();
        self.dropped_earlier.append(&mut self.round.dropped_keys);
        self.round = Round { victim, heir: self.pick(&others).expect("three sites"), ..Round::default() };
        self.begin_merged_values();
        self.ledger.lock().is_open = true;
        let (victim, heir) = (self.id(victim), self.id(self.round.heir));
        self.journal.note(&format!("== a round begins: {victim} may be lost, and {heir} is its heir"));
    }

    /// Makes a site and the members peers of each other, with the default settings.
    pub(super) async fn introduce(&mut self, new: usize) {
        let id = self.id(new);
        for at in self.members.clone() {
            let other = self.id(at);
            self.world.sites[new].link(&other, true, Forward::OnDemand);
            self.world.sites[at].link(&id, true, Forward::OnDemand);
            if let Some(cluster) = self.world.sites[at].cluster() {
                cluster.add_peer(Peer::new(id.as_str(), format!("mem://{id}"))).await.expect("a new peer");
            }
        }
        self.members.push(new);
    }

    /// Starts a site with its sink and its clients, unless it runs.
    pub(super) async fn start(&mut self, at: usize) {
        if self.world.sites[at].is_up() {
            return;
        }
        self.journal.note(&format!("{} starts", self.id(at)));
        if self.mixes_value_storage {
            self.world.sites[at].store_values(crate::disk_values::random_storage(&self.world.random));
        }
        self.world.start(at).await;
        self.check_nothing_was_forgotten(at);
        self.check_pairs(at);
        self.align_scratch_tree(at).await;
        if at == PARTIAL {
            return;
        }
        let (site, random, clients) =
            (&self.world.sites[at], &self.world.random, &mut self.states[at].clients);
        self.sink.add_to(site).await;
        site.watch_consumer(CONSUMER, &STREAMS);
        clients.spawn(write(site.client(), self.ledger.clone(), random.fork()));
        clients.spawn(write_merged(site.client().tree, self.ledger.clone(), self.merged_random.fork()));
        clients.spawn(work_with(site.client().tree, random.fork(), count_execution));
        for path in STREAMS {
            clients.spawn(produce(site.client(), path, self.ledger.clone(), random.fork()));
        }
        self.start_deliveries(at);
    }

    /// Ends a site's clients and commands wherever they are, and crashes it or shuts it down.
    pub(super) async fn stop(&mut self, at: usize, is_crash: bool) {
        self.observe();
        self.journal.note(&format!("{} {}", self.id(at), if is_crash { "crashes" } else { "shuts down" }));
        self.states[at].clients.shutdown().await;
        self.states[at].commands.shutdown().await;
        if is_crash {
            self.world.sites[at].crash().await;
        } else {
            self.world.sites[at].stop().await;
        }
    }

    /// Lets time pass, and checks the sites once a second.
    pub(super) async fn pass(&mut self, time: Duration) {
        let end = Instant::now() + time;
        while Instant::now() < end {
            sleep(SECOND.min(end - Instant::now())).await;
            self.observe();
        }
    }

    /// Notes a step that takes effect at once.
    pub(super) fn done(&self, step: Step, text: &str) {
        self.journal.note(&format!("{step:?} {text}"));
        self.journal.succeed(step);
    }

    pub(super) fn pick<T: Copy>(&self, among: &[T]) -> Option<T> {
        among.get(usize::try_from(self.world.random.below(among.len() as u64)).expect("small")).copied()
    }

    pub(super) fn id(&self, at: usize) -> ClusterId {
        self.world.sites[at].id().clone()
    }

    pub(super) fn index(&self, name: &str) -> Option<usize> {
        self.world.sites.iter().position(|site| site.id().as_str() == name)
    }

    pub(super) fn cluster(&self, at: usize) -> Cluster {
        self.world.sites[at].cluster().expect("it runs").clone()
    }

    pub(super) fn both_trees(&self, at: usize) -> [Tree; 2] {
        [self.world.tree(at), self.world.tree_named(at, SECOND_TREE)]
    }

    /// Returns the members that hold all keys.
    pub(super) fn full_members(&self) -> Vec<usize> {
        self.members.iter().copied().filter(|at| *at != PARTIAL).collect()
    }

    /// Returns the members that hold all keys, except the victim.
    pub(super) fn survivors(&self) -> Vec<usize> {
        self.full_members().into_iter().filter(|at| *at != self.round.victim).collect()
    }

    pub(super) fn running(&self, sites: &[usize]) -> Vec<usize> {
        sites.iter().copied().filter(|at| self.world.sites[*at].is_up()).collect()
    }

    pub(super) fn has_sealed(&self, at: usize, other: usize) -> bool {
        let peers = self.world.sites[at].cluster().map(Cluster::peers).unwrap_or_default();
        peers.iter().any(|peer| peer.sealed && peer.id == self.id(other).as_str())
    }

    /// Returns how many records of `origin` a site had when it was last observed.
    pub(super) fn records(&self, at: usize, origin: usize) -> u64 {
        self.states[at].records.get(&self.id(origin).tag()).copied().unwrap_or(0)
    }

    /// Returns the items and effects that any of these sites has, if it runs.
    pub(super) fn contents(&self, sites: &[usize]) -> Kept {
        let mut kept = Kept::default();
        for tree in self.running(sites).into_iter().map(|at| self.world.tree(at)) {
            for path in STREAMS {
                let items = stream_items(&tree, path).0.into_iter();
                kept.items.extend(items.map(|(position, value)| Item { path, position, value }));
            }
            kept.effects.extend(tree.scan(b"effect/", None, usize::MAX).into_iter().map(|row| row.key));
        }
        kept
    }

    #[allow(clippy::print_stdout, reason = "a failing run shows its steps and the state of its sites")]
    pub(super) fn show(&self) {
        println!("the steps of seed {}:\n{}", self.world.seed, self.describe());
    }

    fn describe(&self) -> String {
        let mut text = format!("{}\n{:?}, careful: {}", self.journal.text(), self.round, self.is_careful);
        for at in self.running(&self.members) {
            let (status, tree) = (self.cluster(at).status(), self.world.tree(at));
            let records: Vec<u64> = (0..PARTIAL).map(|origin| self.records(at, origin)).collect();
            let (id, digest) = (self.id(at), tree.digest().digest);
            _ = write!(text, "\nsite {id}: digest {digest:x}, records {records:?}, {:?}", status.health);
            _ = write!(text, "\n  {:?}\n  {}", status.retirements, describe_homes(&tree));
            for link in &status.peers {
                let (peer, tree, lag) = (&link.id, &link.tree, link.lag.entries);
                _ = write!(
                    text,
                    "\n  {:?} {peer} ({tree}): {:?}, lag {lag}, {:?}",
                    link.direction, link.state, link.reason
                );
            }
            for sink in &status.sinks {
                let (state, epoch) = (&sink.state, &sink.owner_epoch);
                _ = write!(text, "\n  sink: {state}, owner {:?} {epoch:?}, {:?}", sink.owner, sink.reason);
            }
        }
        text
    }
}

fn describe_homes(tree: &Tree) -> String {
    let stream =
        |path| tree.stream(path).local_info().ok().flatten().map(|info| (info.home, info.last.number));
    let consumer = tree.consumer(CONSUMER).info().ok().flatten();
    let consumer = consumer.map(|info| (info.home, info.state, info.options.source));
    format!("streams {:?}, consumer {consumer:?}", STREAMS.map(stream))
}

impl Drop for Run {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.show();
        }
    }
}
