//! Random schedules of seeds, trims, deletions, stream moves, takeovers, crashes, cut links and one retirement.
//!
//! Each stream's items arrive once and in order, or the sink halts for a documented reason. A sink of keys runs next to
//! it, and gets no item.

use std::collections::BTreeSet;

use tidewire_cluster::config::ValueStorage;
use tidewire_cluster::retirement::{RetireOptions, RetirementState};
use tidewire_core::sink::{MemDestination, SinkCall, SinkFault};
use tidewire_core::tree::Batch;
use tidewire_tests::{CoveringSeeds, enough_seeds, forgetful, virtual_time};
use tokio::time::{sleep, timeout};

use super::*;

const STEPS: u64 = 24;
const HALTS: [&str; 2] = ["items may be missing", "not known exactly"];

struct Schedule {
    world: World,
    sink: SharedSink,
    keys: MemDestination,
    /// The stream and position of the event of each order.
    events: BTreeMap<Bytes, (String, StreamPosition)>,
    retired: Option<usize>,
}

impl Schedule {
    async fn start(seed: u64) -> Self {
        let reap_after = Duration::from_secs(if seed % 4 == 3 { 0 } else { 60 });
        let (mut world, mut sink) =
            (World::with_default_peers(seed, 3, &Limits { reap_after, ..forgetful() }), outbox());
        sink.options.settings.failover_after = world.random.chance(0.5).then_some(Duration::from_secs(3));
        if world.random.chance(0.5) {
            world.sites.iter_mut().for_each(|site| site.store_values(ValueStorage::Disk));
        }
        let mut schedule =
            Self { world, sink, keys: MemDestination::new(), events: BTreeMap::new(), retired: None };
        schedule.heal().await;
        seconds(3).await;
        schedule
    }

    fn running(&self) -> Vec<usize> {
        (0..3).filter(|at| self.world.sites[*at].is_up()).collect()
    }

    fn pick<T: Clone>(&self, among: &[T]) -> Option<T> {
        let at = self.world.random.below(among.len().max(1) as u64);
        among.get(usize::try_from(at).expect("small")).cloned()
    }

    fn other_than(&self, at: usize) -> usize {
        let others: Vec<usize> =
            (0..3).filter(|other| *other != at && Some(*other) != self.retired).collect();
        self.pick(&others).expect("two sites remain")
    }

    /// Returns one of the streams whose home is `at`, with the number of its last item.
    fn stream_of(&self, at: usize) -> Option<(String, u64)> {
        let mut streams = self.world.tree(at).streams("out/", None, 100).ok()?;
        streams.retain(|stream| stream.home == self.world.sites[at].id().as_str());
        self.pick(&streams).map(|stream| (stream.path, stream.last.number))
    }

    async fn heal(&mut self) {
        self.world.network.heal_all();
        for at in 0..3 {
            if !self.world.sites[at].is_up() && Some(at) != self.retired {
                self.world.start(at).await;
                self.sink.add_to(&self.world.sites[at]).await;
                cluster(&self.world, at).add_sink(TREE, "keys", self.keys.sink()).await.expect("added");
            }
        }
    }

    /// Writes orders together with their events on all running sites.
    async fn write(&mut self) {
        for _ in 0..=self.world.random.below(3) {
            for at in self.running() {
                let id = self.world.random.next_u64();
                let path = self.stream_of(at).map_or_else(|| format!("out/{id:x}"), |(path, _)| path);
                let (order, mut batch) = (Bytes::from(format!("order-{id:0100x}")), Batch::new());
                batch.put(order.clone(), "paid").append(path.clone(), order.clone());
                // A site refuses to create a stream until it has heard from its peers.
                if let Ok(committed) = self.world.tree(at).commit(batch).await {
                    self.events.insert(order, (path, committed.appended[0]));
                }
            }
            sleep(Duration::from_millis(self.world.random.below(900))).await;
        }
    }

    async fn disturb(&mut self) {
        let owner = self.sink.owner(&self.world).filter(|_| self.world.random.chance(0.4));
        let Some(at) = owner.or_else(|| self.pick(&self.running())) else { return self.heal().await };
        let other = self.world.sites[self.other_than(at)].id().clone();
        let (path, last) = self.stream_of(at).unwrap_or_default();
        let stream = self.world.tree(at).stream(path);
        // Commands may fail, for example because the site has no stream.
        match self.world.random.below(16) {
            0 | 1 => self.world.sites[at].crash().await,
            2 => self.world.network.cut(self.world.sites[at].id(), &other),
            3 | 4 => {
                self.world.isolate(at);
                self.write().await;
                cluster(&self.world, at).reseed(other.as_str(), None).await.expect("a peer");
                self.heal().await;
            }
            5 | 6 => {
                drop(timeout(Duration::from_millis(300), self.sink.take_over(&self.world.sites[at])).await)
            }
            7 | 8 => drop(stream.move_to(&other).await),
            9 | 10 => drop(stream.trim(self.world.random.below(last + 2)).await),
            11 if self.world.random.chance(0.4) => drop(stream.delete().await),
            12 => {
                self.sink.faults.order_next(SinkCall::Write, 8, SinkFault::Late(Duration::from_millis(700)))
            }
            _ => self.heal().await,
        }
    }

    /// Loses the owner, with writes that no other site has.
    async fn retire_the_owner(&mut self) {
        self.heal().await;
        self.world.demand_convergence(Duration::from_secs(300)).await;
        seconds(20).await;
        let lost = self.sink.owner(&self.world).expect("all sites run");
        self.write().await;
        self.world.isolate(lost);
        self.write().await;
        self.world.sites[lost].crash().await;
        self.retired = Some(lost);
        let (heir, name) =
            (cluster(&self.world, self.other_than(lost)), self.world.sites[lost].id().as_str());
        for attempt in 0.. {
            seconds(5).await;
            let report = heir.retire_peers(&[name], &RetireOptions::default()).await;
            if report.as_ref().is_ok_and(|report| report.state == RetirementState::Complete) {
                break;
            }
            assert!(attempt < 20, "seed {}: {report:#?}", self.world.seed);
        }
    }

    /// Fails unless each stream has arrived from its first item on, without a gap or a repeat. Returns the orders.
    fn demand_order(&self) -> BTreeSet<Bytes> {
        let (seed, mut orders) = (self.world.seed, BTreeSet::new());
        for (path, items) in arrivals(&self.sink.destination.changes()) {
            let numbers: Vec<u64> = items.iter().map(|(position, _)| position.number).collect();
            assert!(
                numbers.iter().copied().eq(1..=items.len() as u64),
                "seed {seed}: {path} has {numbers:?}"
            );
            for (position, order) in items {
                assert_eq!(self.events.get(&order), Some(&(path.clone(), position)), "seed {seed}");
                orders.insert(order);
            }
        }
        orders
    }

    fn orders_of(&self, at: usize) -> BTreeSet<Bytes> {
        self.world.tree(at).scan(b"order-", None, usize::MAX).into_iter().map(|row| row.key).collect()
    }

    /// Waits until the sink has delivered the event of every surviving order, or has halted. Returns the halted owner.
    async fn settle(&self) -> Option<usize> {
        let mut waited = 0;
        loop {
            seconds(5).await;
            let (seed, delivered, owner) =
                (self.world.seed, self.demand_order(), self.sink.owner(&self.world));
            if self.running().into_iter().all(|at| self.orders_of(at) == delivered) {
                return None;
            }
            let status = owner.and_then(|at| self.sink.status(&self.world.sites[at]));
            let halt = status
                .as_ref()
                .filter(|status| status.state == "halted")
                .and_then(|status| status.reason.as_ref());
            if halt.is_some_and(|reason| HALTS.iter().any(|listed| reason.contains(listed))) {
                return owner;
            }
            waited += 5;
            assert!(waited < 300, "seed {seed}: events are missing: {status:#?} {}", self.world.account());
        }
    }

    /// Moves a halted sink to the other sites, as its advice says, and accepts the gaps if that does not help. Returns
    /// whether every event has arrived exactly once.
    async fn finish(&mut self) -> bool {
        self.sink.faults.heal();
        self.heal().await;
        seconds(30).await;
        for at in self.running() {
            if self.settle().await.is_none() {
                return true;
            }
            self.sink.take_over(&self.world.sites[at]).await.expect("the site has the sink");
        }
        let Some(owner) = self.settle().await else { return true };
        accept(&self.world, owner).await;
        await_owner(&self.world, &self.sink, "caught_up").await;
        for stream in self.world.tree(owner).streams("out/", None, 100).expect("readable") {
            let arrived = numbers(&self.sink, &stream.path);
            let has_retained =
                (stream.first.max(1)..=stream.last.number).all(|number| arrived.contains(&number));
            assert!(has_retained, "seed {}: {arrived:?} of {stream:?}", self.world.seed);
        }
        false
    }
}

#[test]
fn items_arrive_once_and_in_order_or_the_sink_halts() {
    const SEEDS: u64 = 2;
    let (mut seeds, mut runs, mut exact, mut exact_with_scan) = (CoveringSeeds::new(SEEDS), 0, 0, 0);
    while let Some(seed) = seeds.next_seed(exact_with_scan == 0) {
        virtual_time(async {
            let mut schedule = Schedule::start(seed).await;
            let retirement = schedule.world.random.below(2 * STEPS);
            for step in 0..STEPS {
                schedule.write().await;
                schedule.disturb().await;
                if step == retirement {
                    schedule.retire_the_owner().await;
                }
                schedule.demand_order();
            }
            if schedule.finish().await {
                exact += 1;
                exact_with_scan +=
                    u64::from(schedule.sink.destination.changes().iter().any(|item| item.dot.is_none()));
            }
            let keys = schedule.keys.changes();
            assert!(
                !keys.is_empty() && keys.iter().all(|change| change.key.starts_with(b"order-")),
                "seed {seed}"
            );
        });
        runs += 1;
    }
    println!("{exact} of {runs} schedules needed no `sinks accept`, and {exact_with_scan} of those scanned");
    assert!(exact_with_scan > 0 || !enough_seeds(SEEDS), "no scan was completed");
    assert!(2 * exact > runs || runs < 50, "the sink halts too often");
}
