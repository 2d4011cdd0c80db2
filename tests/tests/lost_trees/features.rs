//! Homes, streams, batches and the writes to other trees across a rejoin.

use tidewire_cluster::Batch;
use tidewire_cluster::config::TreeConfig;
use tidewire_tests::{Items, Workload, stream_items, virtual_time};
use tokio::time::sleep;

use super::{
    LOST, SECOND, account, after_deletion, delete, demand_agreement, demand_recovery, rejoin, restore,
    settings, share, start, write_when_allowed,
};

#[test]
fn writes_to_other_trees_survive_repeated_rejoins() {
    virtual_time(async {
        let mut world = after_deletion(3, |_| {}).await;
        let workload = Workload::start(&world.sites, 1, 20, &world.random);
        for _ in 0..2 {
            sleep(SECOND).await;
            rejoin(&world).await.expect("rejoins");
            demand_recovery(&world, LOST, &["old"]).await;
            delete(&world).await;
        }
        rejoin(&world).await.expect("rejoins");
        let (acknowledged, _) = workload.stop().await;
        world.demand_convergence(60 * SECOND).await;
        world.demand_acknowledged(&acknowledged).await;
    });
}

#[test]
fn a_home_its_streams_and_its_batches_continue_after_a_rejoin() {
    for is_restored in [false, true] {
        println!("restored: {is_restored}");
        virtual_time(async {
            let mut world = start(3, |_| {}).await;
            let backup = world.sites[0].backup();
            let tree = TreeConfig { home: Some("a".to_owned()), ..settings(LOST) };
            share(&world, &tree).await;
            let mut streams = [("t", Items::new()), (LOST, Items::new())];
            let mut write = async |cluster: tidewire_cluster::Cluster, value: &'static str| {
                let mut part = Batch::new();
                part.put(value, "v");
                cluster.batch([("t", part.clone()), (LOST, part)]).await.expect("committed");
                for (name, items) in &mut streams {
                    let tree = cluster.find_tree(name).expect("open");
                    items.insert(tree.stream("s").append(value).await.expect("appended"), value.into());
                }
                sleep(5 * SECOND).await;
            };
            write(world.cluster(0), "before").await;
            if is_restored {
                restore(&mut world, backup).await;
                write_when_allowed(&world, "t", "k").await;
            } else {
                delete(&world).await;
            }
            world.cluster(0).rejoin_tree(tree).await.expect("rejoins");
            demand_recovery(&world, LOST, &["old", "before"]).await;
            write(world.cluster(0), "after").await;
            world.kill_and_start(0).await;
            sleep(60 * SECOND).await;
            for (name, items) in streams {
                demand_agreement(&world, name).await;
                assert_eq!(stream_items(&world.tree_named(1, name), "s"), (items, Items::new()));
            }
            assert!((0..3).all(|at| world.cluster(at).problems().is_empty()), "{}", account(&world));
        });
    }
}
