//! Clients on all sites compete for locks, while the home moves and sites crash, are seeded, restored and retired.
//!
//! No lock is granted twice, and a site that acknowledges a write has all that were acknowledged before. The only
//! exceptions are writes that no other site had when their site was retired or restored. No copy ever has such a write
//! together with one of the next home.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use futures::future::join_all;
use tidewire_cluster::retirement::RetirementState;
use tidewire_cluster::status::problem_kinds::{BATCH_INCOMPLETE, RESTORING};
use tidewire_cluster::{Batch, Cluster, Condition, Expiry, Tree, TreeHome};
use tidewire_core::disk::MemDisk;
use tidewire_core::meta::MemMeta;
use tidewire_core::random::Random;
use tidewire_tests::{CoveringSeeds, ProblemQueries, World, enough_seeds, forgetful, virtual_time};
use tokio::time::{sleep, timeout};

use super::{NAMES, SECOND, account, complete_return, is_home, is_late, rejoin, retire, set_home, until};

const SEEDS: u64 = 2;
const SITES: usize = 3;
const STEPS: usize = 14;
const EVENTS: [&str; 9] = [
    "move",
    "interrupted move",
    "move around a cut",
    "restart",
    "seed",
    "restored home",
    "retired home",
    "skipped site",
    "rejoin",
];

#[derive(Default)]
struct Ledger {
    /// The sites that clients can reach.
    clusters: [Option<Cluster>; SITES],
    acknowledged: BTreeSet<String>,
    last_writer: Option<usize>,
    /// The writes that were lost since the last acknowledgement.
    lost: Vec<String>,
    /// Each lost write, with the first write of the next home.
    concurrent: Vec<[String; 2]>,
    /// Clients ask for the locks around this number, so most of them are taken.
    next_lock: u64,
}

impl Ledger {
    fn acknowledge(&mut self, at: usize, tree: &Tree, key: String) {
        if self.last_writer.replace(at) != Some(at) {
            self.demand_all(tree);
        }
        assert!(!self.acknowledged.contains(&key), "{} granted {key} a second time", NAMES[at]);
        if key.starts_with("put/") {
            self.concurrent.extend(self.lost.drain(..).map(|lost| [lost, key.clone()]));
        }
        self.acknowledged.insert(key);
    }

    /// Excuses the writes that none of the `survivors` has.
    fn lose_all_except(&mut self, survivors: &[Tree]) {
        let survives = |key: &String| survivors.iter().any(|tree| tree.get(key.as_bytes()).is_some());
        // A lost lock is granted again under the same key.
        let lost = self.acknowledged.iter().filter(|key| key.starts_with("put/") && !survives(key));
        self.lost.extend(lost.cloned());
        self.acknowledged.retain(survives);
    }

    fn demand_no_mix(&self, tree: &Tree) {
        let mixed =
            self.concurrent.iter().find(|keys| keys.iter().all(|key| tree.get(key.as_bytes()).is_some()));
        assert!(mixed.is_none(), "{} mixes the writes of two homes: {mixed:?}", tree.identity().cluster);
    }

    fn demand_all(&self, tree: &Tree) {
        let missing: Vec<_> =
            self.acknowledged.iter().filter(|key| tree.get(key.as_bytes()).is_none()).collect();
        assert!(missing.is_empty(), "{} lacks the acknowledged writes {missing:?}", tree.identity().cluster);
    }
}

/// Takes a lock with a condition, a batch across trees or a transaction. Returns whether it was granted.
async fn take_lock(cluster: &Cluster, tree: &Tree, key: String, random: &Random) -> bool {
    let (mut lock, mut note) = (Batch::new(), Batch::new());
    lock.require(key.clone(), Condition::Absent).put(key.clone(), "held");
    note.put("last", key.clone());
    match random.below(3) {
        0 => tree.commit(lock).await.is_ok(),
        1 => cluster.batch([("t", lock), ("u", note)]).await.is_ok(),
        _ => {
            let decided = tree.transact(move |transaction| {
                let is_free = transaction.info(key.as_bytes()).is_none();
                if is_free {
                    transaction.put(key.as_bytes(), b"held", Expiry::Never)?;
                }
                Ok(is_free)
            });
            decided.await.is_ok_and(|decided| decided.value)
        }
    }
}

async fn client(at: usize, ledger: &RefCell<Ledger>, random: Random) {
    loop {
        sleep((SECOND / 1_000) * u32::try_from(1 + random.below(500)).expect("small")).await;
        let Some(cluster) = ledger.borrow().clusters[at].clone() else { continue };
        let Some(tree) = cluster.find_tree("t") else { continue };
        ledger.borrow().demand_no_mix(&tree);
        let (number, is_lock) =
            (ledger.borrow().next_lock.saturating_sub(random.below(3)), random.chance(0.8));
        let key = if is_lock { format!("lock/{number}") } else { format!("put/{}", random.next_u64()) };
        let write = async {
            if is_lock {
                take_lock(&cluster, &tree, key.clone(), &random).await
            } else {
                tree.put(key.clone(), "v").await.is_ok()
            }
        };
        let is_acknowledged = timeout(10 * SECOND, write).await == Ok(true);
        let mut ledger = ledger.borrow_mut();
        if is_lock && tree.get(key.as_bytes()).is_some() {
            ledger.next_lock = ledger.next_lock.max(number + 1);
        }
        if is_acknowledged {
            ledger.acknowledge(at, &tree, key);
        }
    }
}

struct Operator<'a> {
    world: World,
    ledger: &'a RefCell<Ledger>,
    backups: BTreeMap<usize, (MemDisk, MemMeta)>,
    events: &'a mut BTreeSet<&'static str>,
}

impl Operator<'_> {
    fn any_site(&self) -> usize {
        usize::try_from(self.world.random.below(SITES as u64)).expect("small")
    }

    fn other_than(&self, at: usize) -> usize {
        (at + 1 + usize::from(self.world.random.chance(0.5))) % SITES
    }

    fn connect_clients(&self) {
        let mut ledger = self.ledger.borrow_mut();
        ledger.clusters = std::array::from_fn(|at| self.world.sites[at].cluster().cloned());
        ledger.last_writer = None;
    }

    /// Waits until the running sites agree on one home that accepts writes, and returns it.
    async fn agreed_home(&self) -> usize {
        let home = || (0..SITES).find(|at| is_home(&self.world, *at));
        until(&self.world, "there is one home", || home().is_some()).await;
        home().expect("just found")
    }

    async fn heal(&mut self) -> usize {
        self.world.heal().await;
        self.connect_clients();
        self.agreed_home().await
    }

    async fn step(&mut self) {
        match self.world.random.below(13) {
            0..=2 => self.world.fault().await,
            3..=4 => self.move_home().await,
            5..=6 => self.move_around_a_cut().await,
            7 => {
                let (at, setting) = (self.any_site(), NAMES[self.any_site()]);
                set_home(&mut self.world.sites[at], Some(setting));
                self.world.kill_and_start(at).await;
                self.events.insert("restart");
            }
            8 => _ = self.heal().await,
            9 => {
                let home = self.heal().await;
                let behind = self.other_than(home);
                self.world.cluster(behind).reseed(NAMES[home], None).await.expect("requested");
                self.move_home().await;
            }
            10 => self.restore().await,
            _ => self.retire_and_readmit().await,
        }
        self.connect_clients();
        if self.world.sites.iter().any(|site| site.is_up() && site.counter("tidewire_reseeds_total") > 0) {
            self.events.insert("seed");
        }
        sleep(SECOND).await;
    }

    /// Tries to move the home. Half of the moves meet a fault as soon as the former home has stopped.
    async fn move_home(&mut self) {
        let is_serving =
            |at: &usize| self.world.sites[*at].tree().is_some_and(|tree| tree.home() == TreeHome::Here);
        let Some(from) = (0..SITES).find(is_serving) else { return };
        let (cluster, to, home) =
            (self.world.cluster(from), self.other_than(from), self.world.tree(from).follow_home());
        let is_interrupted = self.world.random.chance(0.5);
        tokio::select! { biased;
            moved = cluster.move_tree("t", NAMES[to]) => self.events.extend(moved.ok().map(|_| "move")),
            () = home.changed(), if is_interrupted => {
                self.events.insert("interrupted move");
                self.world.fault().await;
            }
        }
    }

    /// Cuts the link to the successor once the move has begun, so that it lacks the home's last write.
    async fn move_around_a_cut(&mut self) {
        let from = self.heal().await;
        until(&self.world, "the sites agree", || self.world.agree()).await;
        let (cluster, tree, to) = (self.world.cluster(from), self.world.tree(from), self.other_than(from));
        let key = format!("put/{}", self.world.random.next_u64());
        let last_write = async {
            self.world.network.cut(cluster.id(), self.world.sites[to].id());
            if tree.put(key.clone(), "v").await.is_ok() {
                self.ledger.borrow_mut().acknowledge(from, &tree, key);
            }
        };
        let (moved, ()) = tokio::join!(cluster.move_tree("t", NAMES[to]), last_write);
        self.events.extend(moved.ok().map(|_| "move around a cut"));
    }

    /// Kills a site for good, usually the home, and excuses the writes that only it had.
    async fn lose_site(&mut self, event: &'static str) -> usize {
        let home = self.heal().await;
        // The survivors must not be in the middle of a seed from the lost site.
        until(&self.world, "the sites agree", || self.world.agree()).await;
        let lost = if self.world.random.chance(0.7) { home } else { self.any_site() };
        self.events.extend((lost == home).then_some(event));
        self.world.network.cut(self.world.sites[lost].id(), self.world.sites[self.other_than(lost)].id());
        sleep(SECOND).await;
        self.world.isolate(lost);
        let (tree, key) = (self.world.tree(lost), format!("put/{}", self.world.random.next_u64()));
        if self.world.random.chance(0.7) && tree.put(key.clone(), "v").await.is_ok() {
            self.ledger.borrow_mut().acknowledge(lost, &tree, key);
        }
        sleep(SECOND / 2).await;
        self.world.sites[lost].crash().await;
        sleep(SECOND).await;
        self.world.network.heal_all();
        let survivors: Vec<Tree> = self.world.sites.iter().filter_map(|site| site.tree()).collect();
        if lost == home {
            self.ledger.borrow_mut().lose_all_except(&survivors);
        }
        self.connect_clients();
        lost
    }

    async fn back_up(&mut self) {
        for at in 0..SITES {
            self.back_up_site(at).await;
        }
    }

    /// A site that is lost during a batch can leave only one part with its peers. The report protects the last backup.
    async fn back_up_site(&mut self, at: usize) {
        for problem in self.world.cluster(at).problems_like(BATCH_INCOMPLETE) {
            self.world.cluster(at).accept_problem(&problem.id).await.expect("accepted");
        }
        self.backups.insert(at, self.world.sites[at].take_backup().await.expect("backed up"));
    }

    async fn restore(&mut self) {
        let lost = self.lose_site("restored home").await;
        self.world.sites[lost].restore_backup(self.backups.remove(&lost).expect("a backup")).await;
        self.heal().await;
        until(&self.world, "it has caught up", || !self.world.cluster(lost).has_problem(RESTORING)).await;
        self.back_up_site(lost).await;
    }

    async fn retire_and_readmit(&mut self) {
        let lost = self.lose_site("retired home").await;
        let heir = self.other_than(lost);
        let was_home =
            self.world.tree(heir).home() == TreeHome::Elsewhere(self.world.sites[lost].id().clone());
        let skips = was_home && self.world.random.chance(0.4);
        if skips {
            self.world.sites[SITES - lost - heir].crash().await;
            self.connect_clients();
            sleep(SECOND).await;
            self.ledger.borrow_mut().lose_all_except(&[self.world.tree(heir)]);
            self.events.insert("skipped site");
        }
        retire(&self.world, heir, lost, skips).await;
        self.agreed_home().await;
        self.move_home().await;
        // A former home grants locks until it hears that it is retired, so its clients return only then.
        self.world.heal().await;
        until(&self.world, "it hears of its retirement", || self.world.tree(lost).home() != TreeHome::Here)
            .await;
        self.connect_clients();
        for _ in 0..4 {
            if complete_return(&self.world, heir, lost).await.state == RetirementState::Complete {
                return self.back_up().await;
            }
            for at in 0..SITES {
                if is_late(&self.world, at) {
                    assert!(was_home && (at == lost || skips && at != heir), "{}", account(&self.world));
                    rejoin(&mut self.world, at).await;
                    self.connect_clients();
                    self.events.insert("rejoin");
                }
            }
        }
        panic!("the site does not return; {}", account(&self.world));
    }
}

async fn run(seed: u64, events: &mut BTreeSet<&'static str>) {
    // Without forwarding, the record of a move can get around a cut link while the writes cannot.
    let mut world = if seed.is_multiple_of(2) {
        World::new(seed, SITES)
    } else {
        World::with_default_peers(seed, SITES, &forgetful())
    };
    world.add_trees(&["u"]);
    world.sites.iter_mut().for_each(|site| set_home(site, Some("a")));
    let ledger = RefCell::default();
    let clients = join_all((0..2 * SITES).map(|number| client(number % SITES, &ledger, world.random.fork())));
    let mut operator = Operator { world, ledger: &ledger, backups: BTreeMap::new(), events };
    let steps = async {
        operator.heal().await;
        sleep(3 * SECOND).await;
        operator.back_up().await;
        for _ in 0..STEPS {
            operator.step().await;
        }
        operator.heal().await;
        until(&operator.world, "the home writes", || ledger.borrow().last_writer.is_some()).await;
    };
    tokio::select! { biased;
        _ = clients => unreachable!("clients do not stop"),
        () = steps => {}
    }
    operator.world.recover().await;
    (0..SITES).for_each(|at| ledger.borrow().demand_all(&operator.world.tree(at)));
}

#[test]
fn no_lock_is_granted_twice_and_no_acknowledged_write_is_lost_while_the_home_changes() {
    let (mut seeds, mut events) = (CoveringSeeds::new(SEEDS), BTreeSet::new());
    while let Some(seed) = seeds.next_seed(events.len() < EVENTS.len()) {
        virtual_time(run(seed, &mut events));
    }
    assert!(events == BTreeSet::from(EVENTS) || !enough_seeds(SEEDS), "only {events:?} occurred");
}
