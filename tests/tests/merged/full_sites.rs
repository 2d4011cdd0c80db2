//! Sites whose memory is full of expired values recover without an operator, and stay below their ceiling.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;

use tidewire_cluster::config::ByteSize;
use tidewire_cluster::status::problem_kinds;
use tidewire_cluster::{Error, Expiry, MemoryBound, Tree};
use tidewire_core::limits::Limits;
use tidewire_core::tree::ApplyTarget;
use tidewire_tests::{ProblemQueries, World, forgetful, seeds, virtual_time};
use tokio::time::sleep;

use super::edits::text;
use super::{SECOND, demand_everywhere, enable_merged_values, started, wait_until};

const LIMIT: u64 = 96 << 10;
/// The writes that are accepted and not applied yet, which no measurement shows.
const IN_FLIGHT: u64 = 16 << 10;
const VALUE: [u8; 2_000] = [b'v'; 2_000];
const TTL: Duration = Duration::from_secs(30);
const HOUR: Duration = Duration::from_hours(1);

thread_local! {
    static MEASURED: RefCell<[Option<Tree>; 2]> = const { RefCell::new([None, None]) };
    static PEAKS: Cell<[u64; 2]> = const { Cell::new([0; 2]) };
}

/// Returns the memory of a site's tree, including its tombstones and removed contributions.
fn usage<const SITE: usize>() -> Option<u64> {
    let tree = MEASURED.with_borrow(|trees| trees[SITE].clone())?;
    let used = tree.live_bytes() + 100 * tree.size().graves.tombstones;
    let mut peaks = PEAKS.get();
    peaks[SITE] = peaks[SITE].max(used);
    PEAKS.set(peaks);
    Some(used)
}

#[derive(Clone, Copy, Debug)]
enum Kind {
    String,
    Counter,
    Hash,
}

const ALL_KINDS: [Kind; 3] = [Kind::String, Kind::Counter, Kind::Hash];

/// Two sites with memory limits. The ceiling of each is twice its limit.
struct Cache {
    world: World,
    bounds: [Arc<MemoryBound>; 2],
    written: usize,
}

impl Cache {
    async fn start(seed: u64, [a, b]: [u64; 2], wal_retention: Duration) -> Self {
        let limits = Limits { gc_floor: SECOND, gc_ceiling: HOUR, wal_retention, ..forgetful() };
        let mut world = World::with_limits(seed, 2, &limits);
        let bounds = [MemoryBound::new(a, usage::<0>), MemoryBound::new(b, usage::<1>)].map(|bound| {
            let ceiling = 2 * bound.most();
            Arc::new(bound.with_ceiling(ceiling).including_plain_trees())
        });
        for (site, bound) in world.sites.iter_mut().zip(&bounds) {
            site.limit(|limits| limits.memory = bound.clone());
        }
        let world = started(world).await;
        MEASURED.set([0, 1].map(|at| world.sites[at].tree()));
        PEAKS.set([0; 2]);
        Self { world, bounds, written: 0 }
    }

    /// Gives the tree a budget for eviction that it never reaches.
    async fn allow_eviction(&mut self) {
        for site in &mut self.world.sites {
            site.configure(|tree| tree.evict_above = Some(ByteSize::new(1 << 30)));
            site.reload().await.expect("reloaded");
        }
        sleep(2 * SECOND).await;
    }

    /// Measures the usage, which a site does by itself only once per MiB of writes.
    fn measure(&self) -> [u64; 2] {
        [0, 1].map(|at| self.bounds[at].look())
    }

    async fn write(&self, at: usize, key: String, kind: Kind, ttl: Duration) -> Result<(), Error> {
        let tree = self.world.tree(at);
        let written = tree.transact(move |transaction| {
            let key = key.as_bytes();
            let deadline = transaction.now_ms() + u64::try_from(ttl.as_millis()).expect("short");
            match kind {
                Kind::String => transaction.put(key, &VALUE, Expiry::At(deadline))?,
                Kind::Counter => _ = transaction.increment(key, 7)?,
                Kind::Hash => _ = transaction.set_field(key, b"field", &VALUE)?,
            }
            Ok(transaction.expire(key, Some(deadline))?)
        });
        let result = written.await.map(drop);
        sleep(Duration::from_millis(self.world.random.below(20))).await;
        self.measure();
        result
    }

    /// Writes new keys on each of `sites` in turn, until they are all full.
    async fn fill(&mut self, sites: &[usize], kinds: &[Kind], ttl: Duration) {
        let mut open = sites.to_vec();
        while !open.is_empty() {
            self.written += 1;
            let (turn, kind) = (self.written % open.len(), kinds[self.written % kinds.len()]);
            if let Err(error) = self.write(open[turn], format!("k{}", self.written), kind, ttl).await {
                assert!(error.is_memory_full(), "seed {}: {error}", self.world.seed);
                open.remove(turn);
            }
        }
    }

    /// Writes strings that outlast the test, and waits until both sites have them.
    async fn write_lasting(&mut self, count: usize) {
        for number in 0..count {
            self.write(0, format!("lasting {number}"), Kind::String, HOUR).await.expect("written");
        }
        self.world.recover().await;
    }

    /// Waits until only `keys` are left in memory, and checks that the sites agree and accept writes.
    async fn demand_recovery(&mut self, keys: u64, what: &str) {
        let is_freed = || self.measure().iter().all(|used| *used < keys * 2_200);
        wait_until(&self.world, &format!("the expired values are freed ({what})"), is_freed).await;
        self.world.demand_convergence(60 * SECOND).await;
        for at in 0..2 {
            assert_eq!(self.world.tree(at).size().entries, keys, "seed {}, {what}", self.world.seed);
        }
        for at in 0..2 {
            self.write(at, format!("new {at}"), Kind::String, TTL).await.expect("there is room again");
        }
        self.world.demand_convergence(60 * SECOND).await;
        for (peak, bound) in PEAKS.get().into_iter().zip(&self.bounds) {
            assert!(peak <= 2 * bound.most() + IN_FLIGHT, "seed {}, {what}: {peak} bytes", self.world.seed);
        }
    }
}

impl Drop for Cache {
    fn drop(&mut self) {
        MEASURED.take();
    }
}

/// Fills `writers` with values of all kinds, and has each site extend three values that the other has written.
async fn fill_and_extend(cache: &mut Cache, writers: &[usize], is_cut: bool, what: &str) {
    let extended = [0, 1].map(|at| ALL_KINDS.map(|kind| (format!("{kind:?} of {at}"), kind)));
    for (at, keys) in extended.iter().enumerate() {
        for (key, kind) in keys {
            cache.write(at, key.clone(), *kind, TTL).await.expect("written");
        }
    }
    cache.write_lasting(8).await;
    if is_cut {
        cache.world.isolate(0);
    }
    cache.fill(writers, &ALL_KINDS, TTL).await;
    // These writes are queued behind the values that the other site refuses.
    for (at, keys) in extended.iter().enumerate() {
        for (key, _) in keys {
            let tree = cache.world.tree(1 - at);
            assert!(tree.expire(key.clone(), HOUR).await.expect("written").value, "{what}: {key}");
        }
    }
    sleep(5 * SECOND).await;
    cache.world.network.heal_all();
    cache.demand_recovery(6 + 8, what).await;
    for (key, _) in extended.iter().flatten() {
        let has_key = [0, 1].map(|at| text(&cache.world.tree(at), key).is_some());
        assert_eq!(has_key, [true; 2], "seed {}, {what}: {key}", cache.world.seed);
    }
}

#[test]
fn full_sites_free_their_expired_values_and_keep_the_extended_ones() {
    let cases: [(&str, u64, &[usize], bool); 4] = [
        ("both write", LIMIT + LIMIT / 8, &[0, 1], false),
        ("both write during a cut", LIMIT, &[0, 1], true),
        ("only the larger site writes", LIMIT + LIMIT / 2, &[1], false),
        ("only the larger site writes during a cut", LIMIT + LIMIT / 2, &[1], true),
    ];
    for seed in seeds(1) {
        for (what, limit_of_b, writers, is_cut) in cases {
            virtual_time(async {
                let mut cache = Cache::start(seed, [LIMIT, limit_of_b], Duration::ZERO).await;
                fill_and_extend(&mut cache, writers, is_cut, what).await;
            });
        }
    }
}

#[test]
fn a_full_site_applies_a_backlog_that_is_larger_than_its_expired_values() {
    for kind in ALL_KINDS {
        for seed in seeds(1) {
            virtual_time(async {
                let mut cache = Cache::start(seed, [LIMIT, LIMIT + LIMIT / 2], Duration::ZERO).await;
                cache.write_lasting(40).await;
                cache.world.isolate(0);
                cache.fill(&[0, 1], &[kind], TTL).await;
                cache.world.network.heal_all();
                cache.demand_recovery(40, &format!("{kind:?}")).await;
                assert_eq!(cache.world.tree(0).has_merge_feature(), !matches!(kind, Kind::String));
            });
        }
    }
}

#[test]
fn a_full_site_merges_a_seed_to_free_its_expired_values() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut cache = Cache::start(seed, [LIMIT, LIMIT], 2 * SECOND).await;
            cache.write_lasting(8).await;
            cache.world.isolate(0);
            cache.fill(&[0], &ALL_KINDS, TTL).await;
            for number in 0..20 {
                cache.write(1, format!("b{number}"), Kind::Hash, TTL).await.expect("written");
            }
            let cluster = cache.world.sites[0].cluster().expect("it runs");
            cluster.reseed("b", None).await.expect("requested");
            cache.world.network.heal_all();
            cache.demand_recovery(8, "seed").await;
            assert!(cache.world.sites[0].counter("tidewire_reseeds_total") > 0, "seed {seed}");
        });
    }
}

#[test]
fn a_full_site_exceeds_its_limit_only_by_expired_values_and_up_to_its_ceiling() {
    for (ttl, most) in [(HOUR, LIMIT), (TTL, 2 * LIMIT)] {
        virtual_time(async {
            let mut cache = Cache::start(0, [LIMIT, 3 * LIMIT], Duration::ZERO).await;
            enable_merged_values(&mut cache.world).await;
            cache.fill(&[1], &[Kind::Hash], ttl).await;
            sleep(2 * TTL).await;
            let ([used, _], [peak, _]) = (cache.measure(), PEAKS.get());
            assert!(used + IN_FLIGHT > most && peak <= most + IN_FLIGHT, "{ttl:?}: {used}, at most {peak}");
            cache.world.cluster(0).demand_problem(problem_kinds::MEMORY_FULL, &[]);
        });
    }
}

#[test]
fn a_refused_write_from_a_peer_wakes_a_collector_that_has_backed_off() {
    virtual_time(async {
        let mut cache = Cache::start(0, [LIMIT, 3 * LIMIT], Duration::ZERO).await;
        cache.fill(&[0], &[Kind::String], HOUR).await;
        let site = &cache.world.sites[0];
        let has_backed_off = || site.counter("tidewire_gc_interval_seconds") >= 16;
        wait_until(&cache.world, "the collector backs off", has_backed_off).await;
        let before = site.counter("tidewire_gc_passes_total");
        cache.write(1, "refused".to_owned(), Kind::String, HOUR).await.expect("written");
        sleep(4 * SECOND).await;
        assert!(cache.world.tree(0).get("refused").is_none(), "the site is full");
        let passes = site.counter("tidewire_gc_passes_total") - before;
        assert!((1..=5).contains(&passes), "{passes} passes, but there should be one per second");
    });
}

#[test]
fn a_full_site_stores_the_delete_of_a_key_that_has_not_arrived_or_refuses_it() {
    for (ceiling, expected) in [(LIMIT, None), (2, Some("old"))] {
        virtual_time(async {
            let mut cache = Cache::start(0, [LIMIT, LIMIT], Duration::ZERO).await;
            cache.write(0, "expired".to_owned(), Kind::String, TTL).await.expect("written");
            cache.write_lasting(1).await;
            cache.world.isolate(0);
            cache.world.tree(1).put("k", "old").await.expect("written");
            sleep(TTL).await;
            cache.bounds[0].resize(&MemoryBound::new(1, usage::<0>).with_ceiling(ceiling));
            let tree = cache.world.tree(0);
            assert!(tree.put("other", "v").await.expect_err("the site is full").is_memory_full());
            let delete = |key: &'static str| tree.transact(move |it| Ok(it.invalidate(key.as_bytes())?));
            let refusal = delete("k").await.err();
            assert_eq!(refusal.map(|error| error.is_memory_full()), expected.map(|_| true));
            for key in ["lasting 0", "expired"] {
                assert!(delete(key).await.expect("this frees memory").version.is_some(), "{key}");
            }
            cache.bounds[0].resize(&MemoryBound::new(LIMIT, usage::<0>));
            cache.world.sites[0].crash().await;
            demand_everywhere(&mut cache.world, "k", expected).await;
        });
    }
}

#[test]
fn deletes_of_absent_keys_leave_a_full_site_the_room_to_catch_up() {
    virtual_time(async {
        let mut cache = Cache::start(0, [LIMIT, 3 * LIMIT], Duration::ZERO).await;
        cache.write_lasting(1).await;
        cache.world.isolate(0);
        cache.write(1, "queued".to_owned(), Kind::String, HOUR).await.expect("written");
        cache.fill(&[0], &[Kind::String], TTL).await;
        let tree = cache.world.tree(0);
        // The tombstones of all these keys would reach the ceiling.
        for number in 0..1_200 {
            let key = format!("absent {number}");
            let deleted = tree.transact(move |transaction| Ok(transaction.invalidate(key.as_bytes())?));
            if let Err(error) = deleted.await {
                assert!(error.is_memory_full(), "{error}");
            }
        }
        let [used, _] = cache.measure();
        assert!(used < LIMIT + LIMIT / 4, "{used} bytes");
        cache.world.network.heal_all();
        let has_recovered = || tree.get("queued").is_some() && cache.measure()[0] < LIMIT / 2;
        wait_until(&cache.world, "the site catches up", has_recovered).await;
    });
}

#[test]
fn a_full_site_keeps_a_value_that_a_silent_peer_may_have_extended_unless_the_tree_evicts() {
    for (kind, evicts) in ALL_KINDS.into_iter().flat_map(|kind| [(kind, false), (kind, true)]) {
        virtual_time(async {
            let mut cache = Cache::start(0, [LIMIT, LIMIT], Duration::ZERO).await;
            if evicts {
                cache.allow_eviction().await;
            }
            cache.write(0, "extended".to_owned(), kind, TTL).await.expect("written");
            cache.write_lasting(8).await;
            cache.world.isolate(0);
            assert!(cache.world.tree(1).expire("extended", HOUR).await.expect("written").value);
            cache.fill(&[0], &[Kind::String], TTL).await;
            sleep(5 * TTL).await;
            cache.measure();
            let written = cache.write(0, "later".to_owned(), Kind::String, TTL).await;
            assert_eq!(written.err().map(|error| error.is_memory_full()), (!evicts).then_some(true));

            cache.world.network.heal_all();
            cache.demand_recovery(8 + u64::from(!evicts), &format!("{kind:?}, {evicts}")).await;
            for at in 0..2 {
                assert_eq!(text(&cache.world.tree(at), "extended").is_none(), evicts, "{kind:?}");
                assert!(!cache.world.cluster(at).has_problem(problem_kinds::EXPIRED_EARLY));
            }
        });
    }
}

#[test]
fn a_returning_peer_takes_a_backlog_of_several_times_its_limit() {
    virtual_time(async {
        let mut cache = Cache::start(0, [LIMIT, LIMIT], Duration::ZERO).await;
        cache.allow_eviction().await;
        cache.write(0, "counter".to_owned(), Kind::Counter, HOUR).await.expect("written");
        cache.write_lasting(1).await;
        cache.world.isolate(0);
        for _ in 0..4 {
            cache.fill(&[0], &[Kind::String, Kind::String, Kind::Hash], SECOND).await;
            sleep(75 * SECOND).await;
            assert!(cache.measure()[0] < LIMIT * 9 / 10);
        }
        cache.world.network.heal_all();
        // The whole backlog is smaller than the MiB after which a site measures by itself.
        for _ in 0..60_000 {
            cache.measure();
            sleep(Duration::from_millis(1)).await;
        }
        cache.demand_recovery(2, "backlog").await;
    });
}

#[test]
fn freeing_continues_below_ninety_percent_while_the_peer_is_silent() {
    virtual_time(async {
        let mut cache = Cache::start(0, [LIMIT, LIMIT], Duration::ZERO).await;
        cache.allow_eviction().await;
        cache.world.isolate(0);
        for number in 0..12 {
            cache.write(0, format!("first {number}"), Kind::String, SECOND).await.expect("written");
        }
        cache.fill(&[0], &[Kind::String], TTL).await;
        sleep(4 * TTL).await;
        assert!(cache.measure()[0] <= LIMIT / 2);
    });
}

#[test]
fn a_peer_whose_writes_wait_for_memory_keeps_its_extensions() {
    virtual_time(async {
        let mut cache = Cache::start(0, [LIMIT, 3 * LIMIT], Duration::ZERO).await;
        cache.write(0, "extended".to_owned(), Kind::String, TTL).await.expect("written");
        cache.write_lasting(8).await;
        cache.fill(&[0], &[Kind::String], 6 * TTL).await;
        cache.write(1, "refused".to_owned(), Kind::String, 6 * TTL).await.expect("written");
        assert!(cache.world.tree(1).expire("extended", HOUR).await.expect("written").value);
        sleep(7 * TTL).await;
        cache.demand_recovery(1 + 8, "paused link").await;
    });
}

#[test]
fn refusals_and_health_name_a_silent_peer_only_if_it_holds_the_memory() {
    for is_held in [true, false] {
        virtual_time(async {
            let mut cache = Cache::start(0, [LIMIT, LIMIT], Duration::ZERO).await;
            cache.write_lasting(1).await;
            cache.world.isolate(0);
            let tree = cache.world.tree(0);
            for number in 0..if is_held { 600 } else { 5 } {
                tree.delete(format!("deleted {number}")).await.expect("written");
            }
            cache.fill(&[0], &[Kind::String], HOUR).await;
            sleep(TTL).await;
            let refusals = [tree.put("k", "v").await.map(drop), tree.increment("n", 1).await.map(drop)];
            let texts = refusals.map(|refusal| refusal.expect_err("the site is full").to_string());
            let problem = cache.world.cluster(0).problem_text(problem_kinds::MEMORY_FULL);
            for text in texts.into_iter().chain([problem]) {
                assert_eq!(text.contains("peers retire b"), is_held, "{text}");
            }
        });
    }
}
