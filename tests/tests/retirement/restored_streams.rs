//! The home of a stream is restored or rejoins, and stops waiting for the only site that has its last items.

use tidewire_cluster::retirement::RetirementState;
use tidewire_cluster::status::problem_kinds;
use tidewire_core::disk::MemDisk;
use tidewire_core::meta::MemMeta;
use tidewire_tests::{Items, ProblemQueries, World, stream_items, virtual_time};
use tokio::time::sleep;

use super::returns::complete;
use super::{SECOND, accepting_loss, account, cluster, cut, mesh, retire_completely, until};

async fn append(world: &World, values: &[&'static str]) -> Items {
    let mut items = Items::new();
    for value in values {
        items.insert(world.tree(0).stream("s").append(*value).await.expect("appended"), (*value).into());
    }
    items
}

/// Starts `a` with an empty disk until its log is refused, and prepares it to rejoin.
async fn wipe(world: &mut World) {
    world.sites[0].restore((MemDisk::new(), MemMeta::new()));
    world.start(0).await;
    // A simulated site has no peers in its configuration.
    for peer in cluster(world, 0).peers().into_iter().filter_map(|member| member.peer) {
        cluster(world, 0).remove_peer(&peer.id).await.expect("removed");
        cluster(world, 0).keep_peer(peer).await.expect("stored");
    }
    sleep(10 * SECOND).await;
    world.sites[0].stop().await;
    world.sites[0].rejoins = true;
}

#[test]
fn items_that_only_a_retired_site_had_are_not_overwritten() {
    for (seed, rejoins, restarts) in [(0, false, false), (1, false, true), (2, true, false), (3, true, true)]
    {
        virtual_time(async {
            let mut world = mesh(seed, 3, |_| {}).await;
            let mut items = append(&world, &["first"]).await;
            sleep(SECOND).await;
            let backup = world.sites[0].backup();
            cut(&world, 0, 1);
            cut(&world, 1, 2);
            let old = append(&world, &["old 1", "old 2", "old 3"]).await;
            sleep(SECOND).await;
            world.sites[0].crash().await;
            world.sites[2].crash().await;
            world.network.heal_all();
            if rejoins {
                wipe(&mut world).await;
            } else {
                world.sites[0].restore_backup(backup).await;
            }
            world.start(0).await;
            sleep(5 * SECOND).await;
            retire_completely(&world, 1, &["c"], &accepting_loss()).await;
            until(&world, "a accepts writes", || !cluster(&world, 0).has_problem(problem_kinds::RESTORING))
                .await;
            if restarts {
                world.kill_and_start(0).await;
                sleep(5 * SECOND).await;
            }
            let new = append(&world, &["new 1", "new 2"]).await;
            assert!(new.keys().all(|position| !old.contains_key(position)), "{new:?} and {old:?}");
            items.extend(new);
            sleep(SECOND).await;

            world.start(2).await;
            let report = complete(&world, "c").await;
            assert_eq!(report.state, RetirementState::Complete, "{report:?}; {}", account(&world));
            world.demand_convergence(30 * SECOND).await;
            for at in 0..3 {
                // The command has appended the rolled-back items again.
                let (there, left_out) = stream_items(&world.tree(at), "s");
                assert!(there.values().eq(items.values().chain(old.values())), "site {at}: {there:?}");
                assert!(left_out.is_empty(), "site {at}: {left_out:?}");
            }
        });
    }
}
