//! A consumer keeps its progress when it moves between sites that apply writes in different orders.

use std::time::Duration;

use tidewire_cluster::config::Consistency;
use tidewire_cluster::{Claimed, ConsumerOptions, Source};
use tidewire_core::limits::Limits;
use tidewire_tests::{World, virtual_time};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_second_move_brings_the_progress_of_the_first_home() {
    virtual_time(async {
        let mut world = World::with_limits(0, 3, &Limits::default());
        for site in &mut world.sites {
            site.configure(|tree| tree.consistency = Consistency::Eventual);
        }
        world.start_all().await;
        sleep(2 * SECOND).await;
        let [a, b, c] = [0, 1, 2].map(|at| world.tree(at).consumer("audit"));
        let done = world.tree(0).stream("s").append("done").await.expect("appended");
        world.tree(0).stream("s").append("pending").await.expect("appended");
        a.create(ConsumerOptions::new(Source::stream("s"))).await.expect("created");
        sleep(SECOND).await;

        world.network.cut(world.sites[0].id(), world.sites[2].id());
        a.restart("s", Some(done)).await.expect("moved on");
        a.move_to(world.sites[1].id()).await.expect("moved");
        sleep(SECOND).await;
        b.move_to(world.sites[2].id()).await.expect("moved");
        sleep(SECOND).await;
        let claimed = c.claim("worker").await.expect("answered");
        let is_next = matches!(&claimed, Claimed::Leased(lease) if lease.next.item.value == "pending");
        assert!(is_next, "{claimed:?}");
    });
}
