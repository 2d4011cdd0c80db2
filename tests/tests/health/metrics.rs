//! The metrics agree with health, and with what has really happened.

use tidewire_connectors::KeyPrefixes;
use tidewire_core::sink::MemDestination;
use tidewire_tests::{World, virtual_time};
use tokio::time::sleep;

use super::{SECOND, write_for};

#[test]
fn a_blocked_mailbox_is_overdue_only_after_its_expect_every() {
    virtual_time(async {
        let mut world = World::new(1, 2);
        let [there, _] = world.link_by_mailboxes(0, 1);
        world.start_all().await;
        write_for(&world, &[1], 2).await;
        world.demand_convergence(60 * SECOND).await;
        let shown = |world: &World| {
            let site = &world.sites[0];
            let stalled = site.sum("tidewire_problems", "link_stalled").min(1.0);
            [site.sum("tidewire_health", "\"ok\""), stalled, site.sum("tidewire_mailbox_overdue", "")]
        };
        let site = &world.sites[0];
        assert_eq!(site.counter("tidewire_mailbox_expect_every_seconds"), 30);
        assert_eq!(site.counter("tidewire_frontier_expect_every_seconds"), 30);
        there.mailbox.set_unavailable(true);
        write_for(&world, &[0], 10).await;
        assert!(site.counter("tidewire_mailbox_blocked") > 0);
        assert_eq!(shown(&world), [1.0, 0.0, 0.0]);
        sleep(60 * SECOND).await;
        assert_eq!(shown(&world), [0.0, 1.0, 1.0]);
        assert_eq!(site.sum("tidewire_health", "degraded"), 1.0);
        there.mailbox.set_unavailable(false);
        world.demand_convergence(120 * SECOND).await;
        assert_eq!(shown(&world), [1.0, 0.0, 0.0]);
    });
}

#[test]
fn the_frontier_of_a_sealed_site_has_no_age() {
    virtual_time(async {
        let mut world = World::new(1, 2);
        world.start_all().await;
        write_for(&world, &[1], 2).await;
        world.sites[1].stop().await;
        sleep(20 * SECOND).await;
        assert!(world.sites[0].counter("tidewire_frontier_age_seconds") >= 20);
        assert_eq!(world.sites[0].counter("tidewire_frontier_expect_every_seconds"), 0);
        world.cluster(0).seal_peer("b").await.expect("sealed");
        let text = world.cluster(0).metrics().render();
        assert!(!text.contains("tidewire_frontier_age_seconds{"), "{text}");
    });
}

#[test]
fn keys_that_a_sink_leaves_out_are_progress_but_not_deliveries() {
    virtual_time(async {
        let mut world = World::new(1, 1);
        world.start_all().await;
        let (cluster, tree, destination) = (world.cluster(0), world.tree(0), MemDestination::new());
        let sink = KeyPrefixes::new(destination.sink(), ["order/".to_owned()]);
        cluster.add_sink("t", "out", sink).await.expect("added");
        tree.put("order/1", "v").await.expect("written");
        tree.increment("order/count", 1).await.expect("written");
        tree.increment("other/count", 1).await.expect("written");
        write_for(&world, &[0], 40).await;
        assert_eq!((cluster.status().sinks[0].delivered, cluster.problems()), (2, Vec::new()));
        tree.delete_range("a", "b").await.expect("deleted");
        tree.delete_range("n", "order/2").await.expect("deleted");
        sleep(5 * SECOND).await;
        let counted = world.sites[0].counter("tidewire_sink_delivered_records_total");
        assert_eq!((cluster.status().sinks[0].delivered, counted), (3, 3));
    });
}
