//! A damaged site is repaired from a peer while both accept writes.

mod acceptance;
mod internal_keys;
mod listings;
mod refusals;
mod schedule;

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::{BoxFuture, FutureExt};
use parking_lot::Mutex;
use tidewire_cluster::{Bytes, ClusterId, Error, Prefer, RepairOptions, RepairOutcome, RepairReport, Tree};
use tidewire_core::limits::Limits;
use tidewire_core::sink::MemDestination;
use tidewire_core::tree::{ApplyTarget, Listing, RangeSums, Replica, SumTerms};
use tidewire_tests::{World, virtual_time};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);

/// Limits under which tombstones are removed within seconds.
fn reaping() -> Limits {
    Limits { gc_floor: SECOND / 7, gc_ceiling: SECOND / 2, ..Limits::tiny() }
}

/// Limits under which tombstones stay for the whole test.
fn keeping_tombstones() -> Limits {
    Limits { reap_after: 86_400 * SECOND, ..Limits::tiny() }
}

async fn started(sites: usize, limits: &Limits) -> World {
    let mut world = World::with_limits(1, sites, limits);
    world.start_all().await;
    world
}

async fn put_all(world: &mut World, keys: &[&'static str]) {
    for key in keys {
        world.tree(0).put(*key, "value").await.expect("written");
    }
    world.demand_convergence(60 * SECOND).await;
}

async fn repair(world: &World, at: usize, peer: &str, prefer: Option<Prefer>) -> RepairReport {
    let options = RepairOptions { prefer, ..RepairOptions::default() };
    world.cluster(at).repair("t", peer, &options).await.expect("the repair runs")
}

/// Returns each key of a report with its outcome, as in `k: repaired`.
fn outcomes(report: &RepairReport) -> Vec<String> {
    let line = |key: &tidewire_cluster::KeyRepair| {
        let name =
            key.found.description.clone().unwrap_or_else(|| String::from_utf8_lossy(&key.found.key).into());
        format!("{name}: {}", key.outcome.name())
    };
    report.keys.iter().map(line).collect()
}

/// A peer's tree that runs `meanwhile` after it has read the requested values, and before they arrive.
struct SlowPeer {
    tree: Tree,
    meanwhile: Mutex<Option<BoxFuture<'static, ()>>>,
}

#[async_trait]
impl Replica for SlowPeer {
    fn site(&self) -> &ClusterId {
        &self.tree.identity().cluster
    }

    async fn range_sums(&self, terms: &SumTerms) -> Result<RangeSums, Error> {
        self.tree.comparisons().range_sums(terms).await
    }

    async fn list_ranges(&self, terms: &SumTerms, ranges: &BTreeSet<u32>) -> Result<Listing, Error> {
        self.tree.comparisons().list_ranges(terms, ranges).await
    }

    fn check_repair_support(&self) -> Result<(), Error> {
        Ok(())
    }

    async fn list_keys(&self, terms: &SumTerms, keys: &[Bytes]) -> Result<Listing, Error> {
        let listing = self.tree.comparisons().list_keys(terms, keys).await;
        let meanwhile = self.meanwhile.lock().take();
        if let Some(meanwhile) = meanwhile {
            meanwhile.await;
        }
        listing
    }
}

/// Repairs site a from site b, preferring b, with `meanwhile` happening while the values are in transit.
async fn repair_during(world: &World, meanwhile: impl Future<Output = ()> + Send + 'static) -> RepairReport {
    let peer = SlowPeer { tree: world.tree(1), meanwhile: Mutex::new(Some(meanwhile.boxed())) };
    let options = RepairOptions { prefer: Some(Prefer::There), ..RepairOptions::default() };
    world.tree(0).comparisons().repair_from(&peer, &options, &BTreeSet::new()).await.expect("the repair runs")
}

#[test]
fn a_repair_is_never_a_new_write() {
    virtual_time(async {
        let mut world = started(3, &keeping_tombstones()).await;
        let [a, b, c] = [0, 1, 2].map(|at| world.tree(at));
        let keys = ["corrupt", "lost", "overwritten", "range", "stale"];
        for key in keys {
            c.put(key, "original").await.expect("written");
        }
        world.demand_convergence(60 * SECOND).await;
        let original = keys.map(|key| b.get(key));
        assert!(a.flip_value(b"corrupt") && a.lose_write(b"stale"));
        assert!(a.lose_key(b"lost") && a.lose_key(b"overwritten") && a.lose_key(b"range"));
        a.snapshot().await.expect("written");

        let writer = c.clone();
        let report = repair_during(&world, async move {
            writer.put("overwritten", "newer").await.expect("written");
            writer.delete_range("r", "s").await.expect("deleted");
            sleep(2 * SECOND).await;
        });
        let expected = [
            "corrupt: repaired",
            "lost: repaired",
            "overwritten: superseded",
            "range: superseded",
            "stale: repaired",
        ];
        assert_eq!(outcomes(&report.await), expected);
        assert_eq!(world.sites[0].counter("tidewire_repaired_keys_total"), 3);
        let own_writes = a.progress().watermarks.origin(a.identity().origin()).cloned();
        assert!(own_writes.is_none_or(|marks| marks.iter().all(|(_, mark)| mark.next.get() == 0)));

        drop(a);
        world.sites[0].crash().await;
        world.start(0).await;
        world.demand_convergence(60 * SECOND).await;
        let a = world.tree(0);
        for at in [0, 1, 4] {
            assert_eq!(a.get(keys[at]), original[at], "the value, the origin and the timestamp are kept");
        }
        assert_eq!((a.get("overwritten").expect("it exists").value, a.get("range")), ("newer".into(), None));
    });
}

#[test]
fn a_forgotten_delete_is_not_undone() {
    virtual_time(async {
        let mut world = started(2, &reaping()).await;
        put_all(&mut world, &["deleted"]).await;
        let (a, b) = (world.tree(0), world.tree(1));
        let lose_delete = b.save_entry(b"deleted").expect("it exists");
        a.delete("deleted").await.expect("deleted");
        sleep(20 * SECOND).await;
        assert_eq!(a.size().graves.tombstones, 0, "the tombstone is gone");
        lose_delete();

        // The two sites look the same as if a had lost the value, so neither is changed without a preference.
        assert_eq!(outcomes(&repair(&world, 0, "b", None).await), ["deleted: needs_preference"]);
        assert_eq!(outcomes(&repair(&world, 1, "a", None).await), ["deleted: needs_preference"]);
        assert_eq!(outcomes(&repair(&world, 0, "b", Some(Prefer::Here)).await), ["deleted: kept"]);
        assert!(a.get("deleted").is_none() && b.get("deleted").is_some());

        assert_eq!(outcomes(&repair(&world, 1, "a", Some(Prefer::There)).await), ["deleted: repaired"]);
        assert!(a.get("deleted").is_none() && b.get("deleted").is_none());
    });
}

#[test]
fn a_key_that_a_repair_has_deleted_does_not_return_from_a_third_site() {
    virtual_time(async {
        let mut world = World::with_limits(1, 3, &keeping_tombstones());
        world.sites[0].limit(|limits| *limits = reaping());
        world.start_all().await;
        put_all(&mut world, &["k"]).await;
        sleep(20 * SECOND).await;
        assert!(world.tree(0).lose_key(b"k"));
        assert_eq!(outcomes(&repair(&world, 1, "a", Some(Prefer::There)).await), ["k: repaired"]);
        // Site b has removed no tombstones, so only the version of this one shows that it stands for a delete.
        assert_eq!(outcomes(&repair(&world, 1, "c", None).await), ["k: needs_preference"]);
        assert_eq!(world.tree(1).get("k"), None);
        assert_eq!(outcomes(&repair(&world, 1, "c", Some(Prefer::There)).await), ["k: repaired"]);
        assert_eq!(world.tree(1).get("k"), world.tree(2).get("k"));
    });
}

#[test]
fn a_delete_during_a_repair_keeps_its_tombstone_and_wins() {
    virtual_time(async {
        let mut world = started(2, &reaping()).await;
        put_all(&mut world, &["k"]).await;
        assert!(world.tree(0).lose_key(b"k"));
        let b = world.tree(1);
        let report = repair_during(&world, async move {
            b.delete("k").await.expect("deleted");
            sleep(20 * SECOND).await;
        });
        assert_eq!(outcomes(&report.await), ["k: superseded"]);
        assert_eq!(world.tree(0).get("k"), None);
    });
}

#[test]
fn a_repair_changes_only_its_own_site_and_a_dry_run_nothing() {
    virtual_time(async {
        let mut world = started(2, &keeping_tombstones()).await;
        put_all(&mut world, &["lost here", "lost there", "not deleted"]).await;
        let (a, b) = (world.tree(0), world.tree(1));
        let lose_delete = a.save_entry(b"not deleted").expect("it exists");
        b.delete("not deleted").await.expect("deleted");
        world.demand_convergence(60 * SECOND).await;
        lose_delete();
        assert!(a.lose_key(b"lost here") && b.lose_key(b"lost there"));
        let digests = || [a.digest().digest, b.digest().digest];
        let before = digests();

        let dry_run = RepairOptions { dry_run: true, ..RepairOptions::default() };
        let planned = world.cluster(0).repair("t", "b", &dry_run).await.expect("it runs");
        let expected = ["lost here: repaired", "lost there: repair_peer", "not deleted: repaired"];
        assert_eq!(outcomes(&planned), expected);
        assert_eq!((planned.remaining(), digests()), (3, before));

        let report = repair(&world, 0, "b", None).await;
        assert_eq!(outcomes(&report), expected);
        assert_eq!((report.remaining(), digests()[1]), (1, before[1]));
        assert_eq!(repair(&world, 1, "a", None).await.count(RepairOutcome::Repaired), 1);
        world.demand_convergence(60 * SECOND).await;
    });
}

#[test]
fn a_sink_receives_the_repaired_keys() {
    virtual_time(async {
        let mut world = started(2, &reaping()).await;
        put_all(&mut world, &["corrupt", "gone"]).await;
        let destination = MemDestination::default();
        let added = world.cluster(0).add_sink_with("t", "out", destination.sink(), Default::default()).await;
        added.expect("a new sink");
        sleep(20 * SECOND).await;
        assert!(world.tree(0).flip_value(b"corrupt") && world.tree(1).lose_key(b"gone"));
        let delivered = destination.changes().len();
        repair(&world, 0, "b", Some(Prefer::There)).await;
        sleep(20 * SECOND).await;
        let rows = destination.changes().split_off(delivered);
        let rows: Vec<_> = rows.iter().map(|row| (&row.key[..], row.kind, &row.value[..], row.dot)).collect();
        let (set, delete) = (tidewire_cluster::Kind::Set, tidewire_cluster::Kind::Delete);
        assert_eq!(rows, [(&b"corrupt"[..], set, &b"value"[..], None), (b"gone", delete, b"", None)]);
    });
}

#[test]
fn a_sink_on_a_seeded_site_receives_only_the_repaired_keys() {
    virtual_time(async {
        let mut world = started(2, &reaping()).await;
        world.isolate(0);
        for key in ["first", "second", "untouched"] {
            world.tree(1).put(key, "value").await.expect("written");
        }
        world.cluster(0).reseed("b", None).await.expect("requested");
        world.network.heal_all();
        world.demand_convergence(60 * SECOND).await;
        let destination = MemDestination::default();
        let added = world.cluster(0).add_sink_with("t", "out", destination.sink(), Default::default()).await;
        added.expect("a new sink");
        sleep(20 * SECOND).await;
        assert_eq!(
            destination.changes().iter().filter(|row| row.dot.is_none()).count(),
            3,
            "the rows of the seed"
        );
        for key in ["second", "first"] {
            let delivered = destination.changes().len();
            assert!(world.tree(0).flip_value(key.as_bytes()));
            repair(&world, 0, "b", Some(Prefer::There)).await;
            sleep(20 * SECOND).await;
            let rows = destination.changes().split_off(delivered);
            let rows: Vec<_> = rows.iter().map(|row| (&row.key[..], &row.value[..])).collect();
            assert_eq!(rows, [(key.as_bytes(), &b"value"[..])]);
        }
    });
}

#[test]
fn values_that_span_several_frames_and_responses_are_repaired() {
    virtual_time(async {
        let mut world = started(2, &Limits::default()).await;
        for number in 0..4_u8 {
            let value: Vec<u8> = (0..700_000_u32).map(|at| (at % 251) as u8 ^ number).collect();
            world.tree(1).put(format!("large {number}"), value).await.expect("written");
        }
        world.demand_convergence(60 * SECOND).await;
        let a = world.tree(0);
        assert!(a.stored_keys().iter().all(|key| a.lose_key(key)));
        assert_eq!(repair(&world, 0, "b", Some(Prefer::There)).await.count(RepairOutcome::Repaired), 4);
        assert!(world.agree());
    });
}
