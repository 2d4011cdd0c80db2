//! The rules that keep a comparison from taking a correct site for a damaged one, which a repair would then change.

use std::collections::BTreeSet;
use tidewire_core::tree::Batch;

use futures::FutureExt;
use tidewire_cluster::{Hlc, Operation, Prefer};
use tidewire_core::limits::Limits;
use tidewire_core::tree::{ApplyTarget, ReapTerms, SumTerms};
use tidewire_tests::virtual_time;
use tokio::task::yield_now;
use tokio::time::sleep;

use super::{SECOND, outcomes, put_all, reaping, repair, started};

#[test]
fn a_delete_that_one_site_has_forgotten_and_the_other_still_awaits_is_not_damage() {
    virtual_time(async {
        let mut world = started(3, &reaping()).await;
        put_all(&mut world, &["k"]).await;
        world.network.cut(world.sites[0].id(), world.sites[2].id());
        let version = world.tree(2).delete("k").await.expect("deleted");
        sleep(20 * SECOND).await;
        assert!(world.tree(1).progress().reaped >= version.hlc && world.tree(0).get("k").is_some());
        for prefer in [None, Some(Prefer::There)] {
            assert_eq!(outcomes(&repair(&world, 1, "a", prefer).await), ["k: in_flight"]);
        }
        assert_eq!(world.tree(1).get("k"), None);
    });
}

#[test]
fn a_listing_has_the_progress_from_before_its_first_entry_and_keeps_tombstones_until_its_last() {
    virtual_time(async {
        let mut world = started(2, &Limits { reap_slots: 1, ..Limits::default() }).await;
        let (tree, origin) = (world.tree(0), world.sites[1].id().tag());
        let set = |number| Operation::Set(format!("key {number}").into(), "value".into());
        tree.commit(Batch::from_iter((0..500).map(set))).await.expect("written");
        world.demand_convergence(60 * SECOND).await;

        // The listing yields after each entry, so the steps below fall between its first entry and its last.
        let (all_keys, ranges) = (SumTerms::default(), BTreeSet::from([0]));
        let mut listing = Box::pin(tree.comparisons().list_ranges(&all_keys, &ranges));
        assert!((&mut listing).now_or_never().is_none());
        for _ in 0..20 {
            yield_now().await;
        }
        let (before, terms) = (tree.progress(), ReapTerms::default());
        tree.advance(origin, Hlc::next(before.frontier.get(origin)));
        let reaped_meanwhile = tree.reap(&terms).await.expect("it runs").reaped;
        assert!((&mut listing).now_or_never().is_none(), "the listing is too short for this test");

        let reach = listing.await.expect("listed").reach;
        assert_eq!(
            (reach.frontier.get(origin), reaped_meanwhile),
            (before.frontier.get(origin), before.reaped)
        );
        assert!(
            tree.reap(&terms).await.expect("it runs").reaped > before.reaped,
            "only the listing held it back"
        );
    });
}
