//! The cases in which a repair is refused, or leaves a key alone.

use tidewire_cluster::config::TreeRight;
use tidewire_cluster::{ErrorKind, Operation, RepairOptions, RepairOutcome};
use tidewire_core::limits::Limits;
use tidewire_core::tree::Batch;
use tidewire_tests::{World, virtual_time};
use tokio::time::sleep;

use super::{SECOND, keeping_tombstones, outcomes, put_all, repair, repair_during, started};

/// Restarts site a with its damage, so that it takes over the changed settings of its peers.
async fn restart(world: &mut World) {
    world.tree(0).snapshot().await.expect("written");
    world.sites[0].stop().await;
    world.start(0).await;
    sleep(10 * SECOND).await;
}

#[test]
fn a_repair_needs_the_rights_of_a_seed_and_takes_no_write_of_a_barred_site() {
    virtual_time(async {
        let mut world = started(3, &keeping_tombstones()).await;
        world.tree(2).put("of c", "value").await.expect("written");
        put_all(&mut world, &["of a"]).await;
        assert!(world.tree(0).lose_key(b"of a") && world.tree(0).lose_key(b"of c"));
        let [b, c] = [1, 2].map(|at| world.sites[at].id().clone());

        world.sites[0].exchange(&b, |peer| peer.accept_forwarded = false);
        let read_only = TreeRight { tree: "t".to_owned(), read: true, write: false };
        world.sites[0].exchange(&c, |peer| peer.rights = vec![read_only.clone()]);
        restart(&mut world).await;
        for (peer, reason) in [("b", "accept_forwarded"), ("c", "accepts no writes")] {
            let error =
                world.cluster(0).repair("t", peer, &RepairOptions::default()).await.expect_err("refused");
            assert!(error.kind() == ErrorKind::Refused && error.to_string().contains(reason), "{error}");
        }

        world.sites[0].exchange(&b, |peer| peer.accept_forwarded = true);
        restart(&mut world).await;
        assert_eq!(outcomes(&repair(&world, 0, "b", None).await), ["of a: repaired", "of c: not_permitted"]);
    });
}

#[test]
fn a_repair_stays_within_the_keys_that_both_sites_store() {
    virtual_time(async {
        let mut world = World::with_limits(1, 2, &keeping_tombstones());
        world.sites[1].configure(|tree| tree.interest = vec!["eu/".to_owned()]);
        world.start_all().await;
        let (a, b) = (world.tree(0), world.tree(1));
        for key in ["eu/1", "us/1"] {
            a.put(key, "value").await.expect("written");
        }
        sleep(5 * SECOND).await;
        assert!(b.lose_key(b"eu/1"));
        assert_eq!(outcomes(&repair(&world, 1, "a", None).await), ["eu/1: repaired"]);
        assert!(repair(&world, 0, "b", Some(tidewire_cluster::Prefer::There)).await.keys.is_empty());
        assert_eq!((a.stored_keys().len(), b.stored_keys().len()), (2, 1));
    });
}

#[test]
fn a_peer_that_may_read_only_some_prefixes_learns_no_other_key_from_a_repair() {
    virtual_time(async {
        let mut world = started(2, &keeping_tombstones()).await;
        put_all(&mut world, &["us/1"]).await;
        assert!(world.tree(1).lose_key(b"us/1"));
        // Site b still claims to store all keys.
        let b = world.sites[1].id().clone();
        world.sites[0]
            .exchange(&b, |peer| peer.read_prefixes = [("t".to_owned(), vec!["eu/".to_owned()])].into());
        restart(&mut world).await;
        for (at, peer) in [(1, "a"), (0, "b")] {
            let error =
                world.cluster(at).repair("t", peer, &RepairOptions::default()).await.expect_err("refused");
            assert!(!error.to_string().contains("us/1"), "{error}");
        }
        assert_eq!(world.tree(1).get("us/1"), None);
    });
}

#[test]
fn a_repair_of_more_than_a_thousand_keys_needs_force() {
    virtual_time(async {
        let mut world = started(2, &Limits { reap_after: 86_400 * SECOND, ..Limits::default() }).await;
        let set =
            |number| Operation::Set(format!("a rather long key, number {number:04}").into(), "v".into());
        world.tree(1).commit(Batch::from_iter((0..1_001).map(set))).await.expect("written");
        world.demand_convergence(60 * SECOND).await;
        let (a, cluster) = (world.tree(0), world.cluster(0));
        assert!(a.stored_keys().iter().all(|key| a.lose_key(key)));

        let error = cluster.repair("t", "b", &RepairOptions::default()).await.expect_err("too many");
        assert!(error.kind() == ErrorKind::Conflict && error.to_string().contains("--force"), "{error}");
        assert!(a.stored_keys().is_empty());
        let force = RepairOptions { force: true, ..RepairOptions::default() };
        let report = cluster.repair("t", "b", &force).await.expect("repaired");
        assert_eq!(report.count(RepairOutcome::Repaired), 1_001);
        assert!(world.agree());
    });
}

#[test]
fn a_repair_takes_no_older_value_from_a_peer_that_has_not_received_the_lost_write() {
    virtual_time(async {
        let mut world = started(2, &keeping_tombstones()).await;
        let (a, b) = (world.tree(0), world.tree(1));
        put_all(&mut world, &["corrupt", "lost", "stale"]).await;
        world.network.cut(world.sites[0].id(), world.sites[1].id());
        for key in ["lost", "stale"] {
            a.put(key, "newer").await.expect("written");
        }
        assert!(a.flip_value(b"corrupt") && a.lose_key(b"lost") && a.lose_write(b"stale"));
        let report = repair_during(&world, async {}).await;
        assert_eq!(outcomes(&report), ["corrupt: repaired", "lost: in_flight", "stale: in_flight"]);
        assert_eq!(a.get("lost"), None);

        world.network.heal_all();
        sleep(60 * SECOND).await;
        assert_eq!(outcomes(&repair(&world, 0, "b", None).await), ["lost: repaired", "stale: repaired"]);
        assert_eq!(a.get("lost").expect("repaired").value, "newer");
        assert_eq!(a.digest().digest, b.digest().digest);
    });
}
