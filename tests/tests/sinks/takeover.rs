//! An exactly-once sink moves from site to site at random moments, while all sites write to the same few keys.

use std::collections::BTreeSet;
use std::time::Duration;

use tidewire_core::id::Version;
use tidewire_core::limits::Limits;
use tidewire_core::record::Kind;
use tidewire_core::sink::{SinkCall, SinkFault};
use tidewire_tests::{
    Mix, SharedSink, Workload, World, costly_seeds, enough_seeds, forgetful, seeds, virtual_time,
};
use tokio::time::{sleep, timeout};

const ROUNDS: u32 = 5;

/// Three sites with a shared sink, and the writes that no other site competes with.
struct Schedule {
    world: World,
    sink: SharedSink,
    /// Each site also writes a key of its own.
    unrivalled: Vec<(String, Version)>,
}

impl Schedule {
    async fn start(seed: u64, limits: &Limits, mut sink: SharedSink) -> Self {
        let mut world = World::with_default_peers(seed, 3, limits);
        world.start_all().await;
        // One transaction for each batch, so that a successor commits while it is still reading covered writes.
        sink.options.settings.pump.window_bytes = 1;
        sink.add_to_all(&world).await;
        sleep(Duration::from_secs(2)).await;
        Self { world, sink, unrivalled: Vec::new() }
    }

    fn any_site(&self) -> usize {
        usize::try_from(self.world.random.below(3)).expect("small")
    }

    fn other_site(&self, than: usize) -> usize {
        (than + 1 + usize::from(self.world.random.chance(0.5))) % 3
    }

    /// Lets time pass, while each site writes its own key a few times.
    async fn pass(&mut self, millis: u64) {
        for _ in 0..3 {
            for site in &self.world.sites {
                let (key, Some(tree)) = (format!("only-{}", site.id()), site.tree()) else { continue };
                if let Ok(version) = tree.put(key.clone(), self.unrivalled.len().to_string()).await {
                    self.unrivalled.push((key, version));
                }
            }
            sleep(Duration::from_millis(millis / 3)).await;
        }
    }

    /// Starts a takeover, but does not wait for one that lacks writes.
    async fn take_over(&self, at: usize) {
        if let Ok(taken) =
            timeout(Duration::from_millis(300), self.sink.take_over(&self.world.sites[at])).await
        {
            taken.expect("the site has the sink");
        }
    }

    /// Waits a few seconds at most for the destination to receive something.
    async fn next_transaction(&self) {
        let before = self.sink.destination.changes().len();
        for _ in 0..200 {
            sleep(Duration::from_millis(25)).await;
            if self.sink.destination.changes().len() > before {
                return;
            }
        }
    }

    /// The successor is cut off or far away, so that it lacks writes that the owner delivers, and gets writes in
    /// another order. Often a third site takes over from it right after its first transaction.
    async fn round(&mut self) {
        let owner = self.sink.owner(&self.world).unwrap_or_else(|| self.any_site());
        let successor = self.other_site(owner);
        let [from, to] = [owner, successor].map(|at| self.world.sites[at].id().clone());
        match self.world.random.below(4) {
            0 => self.world.network.set_delay(
                &from,
                &to,
                Duration::from_millis(300),
                Duration::from_millis(600),
            ),
            1 => self.world.network.cut(&from, &to),
            _ => self.world.isolate(successor),
        }
        self.pass(500 + self.world.random.below(2_000)).await;
        if self.world.random.chance(0.3) {
            self.world.sites[owner].crash().await;
        }
        self.sink.faults.heal();
        self.sink.faults.order_next(SinkCall::Write, 12, SinkFault::Late(Duration::from_millis(60)));
        self.take_over(successor).await;
        self.world.network.set_delay(&from, &to, Duration::ZERO, Duration::from_millis(5));
        self.recover().await;
        self.next_transaction().await;
        match self.world.random.below(4) {
            0 => self.world.kill_and_start(successor).await,
            1 => {}
            _ => self.take_over(self.other_site(successor)).await,
        }
        self.recover().await;
        self.pass(self.world.random.below(2_500)).await;
        self.sink.demand_each_change_once(self.world.seed);
    }

    async fn recover(&mut self) {
        self.world.heal().await;
        self.sink.add_to_all(&self.world).await;
    }

    /// Loses the owner permanently, with writes that no other site has, and moves the sink to a survivor.
    async fn lose_the_owner(&mut self) {
        sleep(Duration::from_secs(3)).await;
        let owner = self.sink.owner(&self.world).expect("every site runs");
        let heir = self.other_site(owner);
        self.world.network.cut(self.world.sites[owner].id(), self.world.sites[heir].id());
        self.pass(600).await;
        self.world.isolate(owner);
        self.pass(300).await;
        self.world.sites[owner].crash().await;
        self.take_over(heir).await;
        self.pass(1_000).await;
    }

    /// Fails unless the destination has every write without a rival that the owner has.
    fn demand_unrivalled(&self) {
        let tree = self.world.tree(self.sink.owner(&self.world).expect("it runs"));
        let delivered: BTreeSet<_> =
            self.sink.destination.changes().iter().map(|change| change.version).collect();
        for (key, version) in &self.unrivalled {
            let survived = tree.get(key).is_some_and(|last| last.version >= *version);
            assert!(
                !survived || delivered.contains(version),
                "seed {}: {key} {version:?} is missing",
                self.world.seed
            );
        }
    }
}

#[test]
fn each_change_reaches_kafka_once_across_a_takeover() {
    for seed in seeds(3) {
        virtual_time(async {
            let loses_a_site = seed % 2 == 1;
            let sink = SharedSink::new("out", "a", if loses_a_site { 2 } else { 1 });
            let (sink, mix) = match seed % 3 {
                0 => (sink, Mix::Plain),
                1 => (sink, Mix::Everything),
                _ => (sink.without_ranges(), Mix::Everything),
            };
            let mut schedule = Schedule::start(seed, &Limits::tiny(), sink).await;
            let workload = Workload::start_slow(&schedule.world.sites, 4, mix, &schedule.world.random);
            for _ in 0..ROUNDS {
                schedule.round().await;
            }
            if loses_a_site {
                schedule.lose_the_owner().await;
            }
            workload.stop().await;
            // The survivors exchange the last writes of a lost site.
            sleep(Duration::from_secs(20)).await;
            schedule.sink.demand_complete(&schedule.world).await;
            schedule.demand_unrivalled();
            // The delete of an expired value is a row too, but the plain mix has no deadlines.
            let may_be_expiry = |kind| kind == Kind::Delete && seed % 3 != 0;
            let mut changes = schedule.sink.destination.changes().into_iter();
            let row = changes.find(|change| change.dot.is_none() && !may_be_expiry(change.kind));
            assert_eq!(
                row, None,
                "seed {seed}: no log was trimmed, so every takeover can resume from the log"
            );
        });
    }
}

#[test]
fn watermarks_do_not_fall_while_a_successor_reads_covered_writes() {
    for seed in seeds(1) {
        virtual_time(async {
            let Schedule { mut world, sink, .. } =
                Schedule::start(seed, &Limits::tiny(), SharedSink::new("out", "a", 1)).await;
            let put = async |world: &World, at: usize, key: &'static str, value: &'static str| {
                world.tree(at).put(key, value).await.expect("written");
                sleep(Duration::from_secs(2)).await;
            };
            let [a, c] = [0, 2].map(|at| world.sites[at].cluster().expect("it runs").clone());
            // Neither standby follows the owner past the two writes of `k`.
            a.pause_sink("t", "out").await.expect("paused");
            c.pause_sink("t", "out").await.expect("paused");
            put(&world, 0, "k", "1").await;
            world.isolate(1);
            a.resume_sink("t", "out").await.expect("resumed");
            put(&world, 0, "k", "2").await;

            // The successor commits after the first of them, and halts before the second.
            put(&world, 1, "first", "accepted").await;
            put(&world, 1, "second", "refused").await;
            sink.faults.reject(|change| change.value == "refused");
            sink.take_over(&world.sites[1]).await.expect("a standby");
            world.recover().await;
            sleep(Duration::from_secs(10)).await;
            assert_eq!(sink.destination.changes().len(), 3, "seed {seed}: {:?}", sink.contents());

            c.resume_sink("t", "out").await.expect("resumed");
            sleep(Duration::from_secs(3)).await;
            sink.faults.heal();
            sink.take_over(&world.sites[2]).await.expect("a standby");
            sink.demand_complete(&world).await;
            assert_eq!(sink.destination.changes().len(), 4, "seed {seed}");
        });
    }
}

#[test]
fn a_takeover_across_seeds_and_trimmed_logs_leaves_the_destination_equal_to_the_tree() {
    const SEEDS: u64 = 2;
    let mut rows = 0;
    for seed in costly_seeds(SEEDS) {
        virtual_time(async {
            let sink = SharedSink::new("out", "a", 1 + usize::from(seed % 2 == 1));
            let sink = if seed % 3 == 2 { sink.without_ranges() } else { sink };
            let mut schedule = Schedule::start(seed, &forgetful(), sink).await;
            let workload =
                Workload::start_slow(&schedule.world.sites, 12, Mix::Everything, &schedule.world.random);
            for _ in 0..3 {
                let taker = schedule.any_site();
                let giver = schedule.world.sites[schedule.other_site(taker)].id().to_string();
                schedule.world.isolate(taker);
                schedule.pass(900).await;
                let cluster = schedule.world.sites[taker].cluster().expect("it runs");
                cluster.reseed(&giver, None).await.expect("the giver is a peer");
                schedule.recover().await;
                schedule.pass(schedule.world.random.below(1_500)).await;
                schedule.take_over(schedule.any_site()).await;
                schedule.round().await;
            }
            workload.stop().await;
            schedule.world.recover().await;
            schedule.sink.demand_complete(&schedule.world).await;
            rows += schedule.sink.destination.changes().iter().filter(|change| change.dot.is_none()).count();
        });
    }
    assert!(rows > 0 || !enough_seeds(SEEDS * 10), "no takeover needed snapshot rows");
}
