//! A transport that damages frames of any kind changes no stored data and loses no write, and health names it.

mod damage;

use std::collections::BTreeMap;
use std::time::Duration;

use tidewire_cluster::status::problem_kinds;
use tidewire_cluster::{Bytes, ErrorDetail, RepairOptions, StreamPosition};
use tidewire_core::limits::Limits;
use tidewire_tests::{CoveringSeeds, World, enough_seeds, stream_items, virtual_time};
use tokio::time::{sleep, timeout};

use self::damage::{Damage, Hits};

const SECOND: Duration = Duration::from_secs(1);
const SEEDS: u64 = 3;
const STREAM: &str = "mail";
/// The key that `b` loses, and gets back by a repair.
const LOST_KEY: &str = "lost";

/// Two sites, and what they were asked to store.
struct Run {
    world: World,
    values: BTreeMap<Bytes, Bytes>,
    /// The items that may be in the stream, with their positions if they were acknowledged.
    items: BTreeMap<Bytes, Option<StreamPosition>>,
    has_named_transport: bool,
}

impl Run {
    async fn start(seed: u64) -> (Self, Damage) {
        let limits = Limits { reap_after: 86_400 * SECOND, snapshot_chunk_bytes: 4096, ..Limits::tiny() };
        let mut world = World::with_limits(seed, 2, &limits);
        let damage = Damage::new(world.random.fork());
        for site in &mut world.sites {
            let damage = damage.clone();
            site.wrap_transport(move |transport| damage.wrap(transport));
        }
        world.start_all().await;
        let mut run =
            Self { world, values: BTreeMap::new(), items: BTreeMap::new(), has_named_transport: false };
        run.put(0, LOST_KEY.to_owned()).await;
        run.world.demand_convergence(60 * SECOND).await;
        run.append(0).await;
        run.world.demand_convergence(60 * SECOND).await;
        (run, damage)
    }

    fn payload(&self) -> Bytes {
        (0..30).flat_map(|_| self.world.random.next_u64().to_le_bytes()).collect()
    }

    async fn put(&mut self, at: usize, key: String) {
        let value = self.payload();
        self.world.tree(at).put(key.clone(), value.clone()).await.expect("a site keeps accepting writes");
        self.values.insert(key.into(), value);
    }

    /// The home of the stream is `a`, so `b` forwards its appends.
    async fn append(&mut self, at: usize) {
        let item = self.payload();
        match timeout(SECOND, self.world.tree(at).stream(STREAM).append(item.clone())).await {
            Ok(Err(error)) if error.detail() != Some(ErrorDetail::OutcomeUnknown) => {}
            answer => drop(self.items.insert(item, answer.ok().and_then(Result::ok))),
        }
    }

    async fn write_everywhere(&mut self) {
        for at in 0..2 {
            self.put(at, format!("key-{}", self.values.len())).await;
        }
        self.append(1).await;
        sleep(SECOND / 2).await;
        for problem in (0..2).flat_map(|at| self.world.cluster(at).problems()) {
            let expected = [
                problem_kinds::FRAMES_DAMAGED,
                problem_kinds::LINK_STALLED,
                problem_kinds::RESEEDING,
                problem_kinds::WRITES_HELD_BACK,
            ];
            let is_expected = expected.iter().any(|kind| problem.is(*kind));
            assert!(is_expected && !problem.to_string().contains("upgrade"), "{problem:?}");
            self.has_named_transport |= problem.is(problem_kinds::FRAMES_DAMAGED);
        }
    }

    async fn repair(&self) {
        let options = RepairOptions::default();
        let _may_fail = timeout(5 * SECOND, self.world.cluster(1).repair("t", "a", &options)).await;
    }

    fn is_seeded(&self) -> bool {
        self.world.tree(1).seed_wish().is_none()
    }

    fn demand_intact(&self) {
        for tree in [0, 1].map(|at| self.world.tree(at)) {
            let rows = tree.scan(b"", None, usize::MAX).into_iter();
            let stored: BTreeMap<Bytes, Bytes> = rows.map(|row| (row.key, row.value)).collect();
            assert!(stored == self.values, "the keys differ from those that were written");
            let (items, mut missing) = (stream_items(&tree, STREAM).0, self.items.clone());
            for (position, item) in items {
                let answered = missing.remove(&item).expect("a stored item was sent, once, and not refused");
                assert_eq!(answered.unwrap_or(position), position, "the answer had another position");
            }
            assert!(missing.values().all(Option::is_none), "an acknowledged item is missing");
        }
    }
}

async fn run(seed: u64) -> Hits {
    let (mut run, damage) = Run::start(seed).await;
    damage.start();
    run.world.cluster(1).reseed("a", None).await.expect("asked");
    let mut has_lost_key = false;
    for _ in 0..16 {
        run.write_everywhere().await;
        if run.is_seeded() && !has_lost_key {
            has_lost_key = run.world.tree(1).lose_key(LOST_KEY.as_bytes());
        }
        if has_lost_key && run.world.tree(1).get(LOST_KEY).is_none() {
            run.repair().await;
        }
    }
    let hits = damage.stop();

    let is_healthy = |run: &Run| (0..2).all(|at| run.world.cluster(at).problems().is_empty());
    for _ in 0..24 {
        if run.world.agree() && is_healthy(&run) {
            break;
        }
        sleep(5 * SECOND).await;
        if run.world.tree(1).get(LOST_KEY).is_none() {
            run.repair().await;
        }
    }
    run.demand_intact();
    assert!(run.world.agree() && is_healthy(&run), "no recovery: {}", run.world.account());
    assert!(run.has_named_transport, "health did not report {hits:?}");
    hits
}

#[test]
fn damaged_frames_change_no_data_and_lose_no_write() {
    let (mut seeds, mut hits, mut runs) = (CoveringSeeds::new(SEEDS), Hits::default(), 0);
    while let Some(seed) = seeds.next_seed(!hits.cover_each_kind_and_fault()) {
        hits.add(&virtual_time(run(seed)));
        runs += 1;
    }
    println!("{hits:?}");
    assert!(hits.cover_each_kind_and_fault() || !enough_seeds(SEEDS), "{hits:?}");
    assert!(hits.cover_each_combination() || runs < 200, "{hits:?}");
}
