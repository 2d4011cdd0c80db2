//! The stable frontier and the replicas of a write never promise more than the sites have, whatever goes wrong.

use std::collections::BTreeSet;
use std::time::Duration;

use tidewire_cluster::{Hlc, Token, Tree, Version, VersionVector};
use tidewire_core::limits::Limits;
use tidewire_tests::{Edge, Topology, World, seeds, virtual_time};
use tokio::time::{sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);
const STEPS: usize = 60;
/// The site that never writes, so that only its reports make it known behind a relay.
const LAST: usize = 3;
const SMALL_RECORDS: usize = 1024;

/// How the last site differs from the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LastSite {
    Ordinary,
    /// It holds only the keys under `eu/`.
    FewerKeys,
    /// Large writes become its dead letters.
    SmallRecords,
}

struct Write {
    key: String,
    version: Version,
    token: Token,
}

/// Four sites in a mesh, a chain or a star, and the writes that they have acknowledged.
struct Run {
    world: World,
    last: LastSite,
    writes: Vec<Write>,
}

impl Run {
    /// Three consecutive seeds try each layout and each kind of last site, and nine try every combination.
    async fn start(seed: u64) -> Self {
        let pairs = (0..4).flat_map(|from| (0..4).map(move |to| Edge { from, to, forward: false }));
        let mut world = World::of_edges(seed, 4, &[], &Limits::tiny());
        let edges: Vec<Edge> = match seed % 3 {
            0 => pairs.filter(|edge| edge.from != edge.to).collect(),
            1 => Topology::Chain.edges(&world.random),
            _ => Topology::Star.edges(&world.random),
        };
        world.link(&edges);
        let name = world.sites[LAST].id().clone();
        for at in (0..LAST).filter(|at| !edges.iter().any(|edge| (edge.from, edge.to) == (*at, LAST))) {
            world.sites[at].forget(&name);
        }
        let last = match (seed + seed / 3) % 3 {
            0 => LastSite::SmallRecords,
            1 => LastSite::FewerKeys,
            _ => LastSite::Ordinary,
        };
        match last {
            LastSite::Ordinary => {}
            LastSite::FewerKeys => world.hold(LAST, &["eu/"]),
            LastSite::SmallRecords => {
                world.sites[LAST].limit(|limits| limits.max_record_bytes = SMALL_RECORDS)
            }
        }
        world.start_all().await;
        // A site behind a relay counts from its first report on.
        sleep(10 * SECOND).await;
        Self { world, last, writes: Vec::new() }
    }

    fn running(&self) -> Vec<(usize, Tree)> {
        self.world.sites.iter().enumerate().filter_map(|(at, site)| Some((at, site.tree()?))).collect()
    }

    /// Writes a new key on each running site except the last, and sometimes causes or ends faults.
    async fn step(&mut self, step: usize) {
        for (at, tree) in self.running().into_iter().filter(|(at, _)| *at != LAST) {
            let key = format!("{}/{step}-{at}", if self.world.random.chance(0.5) { "eu" } else { "us" });
            let is_large = step > STEPS / 2 && self.world.random.chance(0.05);
            let value = vec![1; if is_large { 2 * SMALL_RECORDS } else { 8 }];
            if let Ok(Ok(version)) = timeout(SECOND / 5, tree.put(key.clone(), value)).await {
                self.writes.push(Write { key, version, token: tree.token(version) });
            }
        }
        sleep(Duration::from_millis(self.world.random.below(500))).await;
        match self.world.random.below(20) {
            0..4 => self.world.fault().await,
            4 | 5 => self.world.heal().await,
            _ => {}
        }
    }

    /// Crashes every site and starts it without a network, so that it shows only what it has on disk.
    async fn lose_power(&mut self) {
        self.world.heal().await;
        for at in 0..self.world.sites.len() {
            self.world.isolate(at);
            self.world.sites[at].crash().await;
        }
        self.world.start_all().await;
    }

    /// Ends all faults, and lets the last site apply its dead letters.
    async fn recover(&mut self) {
        self.world.sites[LAST].crash().await;
        self.world.sites[LAST].limit(|limits| limits.max_record_bytes = Limits::tiny().max_record_bytes);
        self.world.heal().await;
        let tree = self.world.sites[LAST].tree().expect("it runs");
        for letter in tree.dead_letters() {
            tree.replay_letter(letter.dot()).await.expect("it fits now");
        }
    }

    /// Checks that each running site has every write that it holds the key of and that was called stable.
    fn check_stable(&self, promised: &[VersionVector]) {
        for (at, tree) in self.running() {
            let interest = tree.interest();
            let due = self
                .writes
                .iter()
                .filter(|write| write.version.hlc <= promised[at].get(write.version.origin));
            for Write { key, version, .. } in due.filter(|write| interest.contains(write.key.as_bytes())) {
                let (seed, last) = (self.world.seed, self.last);
                assert!(
                    tree.get(key).is_some(),
                    "seed {seed}, {last:?}: site {at} lacks stable {key} {version:?}"
                );
            }
        }
    }

    /// Checks that each running site has the keys for which it was counted as a replica.
    fn check_replicas(&self, promised: &BTreeSet<(String, String)>) {
        for (at, tree) in self.running() {
            for (_, key) in promised.iter().filter(|(site, _)| site == tree.identity().cluster.as_str()) {
                let (seed, last) = (self.world.seed, self.last);
                assert!(
                    tree.get(key).is_some(),
                    "seed {seed}, {last:?}: site {at} counted for {key} and lacks it"
                );
            }
        }
    }
}

#[test]
fn a_stable_write_is_on_every_site() {
    for seed in seeds(3) {
        virtual_time(async {
            let mut run = Run::start(seed).await;
            let (backup, name) = (run.world.sites[LAST].backup(), run.world.sites[LAST].id().clone());
            let (mut backup, restore_at) =
                (Some(backup), STEPS / 3 + usize::try_from(seed % 23).expect("small"));
            // For each site, the highest stable frontier that any site has shown.
            let mut promised = vec![VersionVector::default(); 4];
            // The runs of the last site before it was restored. Their promises are void, which other sites learn only later.
            let mut void: BTreeSet<Hlc> = BTreeSet::new();
            for step in 0..STEPS {
                if backup.is_some() {
                    void.extend(run.world.sites[LAST].tree().map(|tree| tree.reports().run()));
                }
                if let Some(backup) = backup.take_if(|_| step == restore_at) {
                    run.world.sites[LAST].crash().await;
                    run.world.sites[LAST].faults.heal();
                    run.world.sites[LAST].restore(backup);
                    run.world.start(LAST).await;
                    promised[LAST] = VersionVector::default();
                }
                run.step(step).await;
                for (_, tree) in run.running() {
                    let (stable, known) =
                        (tree.stable(), tree.reports().site(&name).and_then(|view| view.copy));
                    let is_misled = backup.is_none() && known.is_some_and(|copy| void.contains(&copy.run));
                    promised
                        .iter_mut()
                        .take(if is_misled { LAST } else { LAST + 1 })
                        .for_each(|own| own.join(&stable));
                }
                run.check_stable(&promised);
            }
            run.lose_power().await;
            for (at, tree) in run.running() {
                let (stable, own) = (tree.stable(), tree.identity().origin());
                assert_eq!(stable.get(own), Hlc::ZERO, "seed {seed}: site {at} has no reports yet");
            }
            run.check_stable(&promised);

            run.recover().await;
            let mut all = VersionVector::default();
            run.writes.iter().for_each(|write| all.join(write.token.frontier()));
            for (at, tree) in run.running() {
                let waited = tree.wait_stable(&Token::new(all.clone()), 60 * SECOND).await;
                assert!(waited.is_ok(), "seed {seed}: site {at}: {waited:?}: {}", run.world.account());
                run.check_stable(&vec![all.clone(); 4]);
            }
        });
    }
}

#[test]
fn a_site_counts_only_for_keys_that_it_holds() {
    for seed in seeds(3) {
        virtual_time(async {
            let mut run = Run::start(seed).await;
            // The sites that were counted as replicas, each with the key.
            let mut promised = BTreeSet::new();
            for step in 0..STEPS {
                if step == 2 * STEPS / 3 && run.last == LastSite::FewerKeys {
                    // The site now covers old writes that it does not hold until a seed has arrived.
                    run.world.heal().await;
                    run.world.hold_now(LAST, &[]).await.expect("the interest is widened");
                }
                run.step(step).await;
                for (_, tree) in run.running().into_iter().filter(|(at, _)| *at != LAST) {
                    let own =
                        run.writes.iter().filter(|write| write.version.origin == tree.identity().origin());
                    for write in own {
                        let sites = tree.stability().sites_with(write.version).into_iter();
                        promised.extend(sites.map(|site| (site.to_string(), write.key.clone())));
                    }
                }
                run.check_replicas(&promised);
            }
            run.lose_power().await;
            run.check_replicas(&promised);

            run.recover().await;
            sleep(10 * SECOND).await;
            let tree = run.world.sites[0].tree().expect("it runs");
            let version = tree.put("us/last", "1").await.expect("written");
            let reached = tree.wait_for_replicas(version, 4, 60 * SECOND).await;
            assert_eq!(reached.ok(), Some(4), "seed {seed}: {}", run.world.account());
            assert!(run.running().iter().all(|(_, tree)| tree.get("us/last").is_some()), "seed {seed}");
        });
    }
}
