//! Two running copies of one site stop accepting writes as soon as a peer refuses both.

use std::sync::Arc;
use std::time::Duration;

use tidewire_cluster::config::{MailboxConfig, TreeConfig};
use tidewire_cluster::status::{HealthState, problem_kinds};
use tidewire_cluster::{Cluster, ClusterConfig, ErrorKind, Peer};
use tidewire_core::id::ClusterId;
use tidewire_core::limits::Limits;
use tidewire_tests::{ProblemQueries, World, virtual_time};
use tokio::time::sleep;

use super::{SECOND, health};

/// Starts a copy of the site `a` at another address. It sends only to `b`.
async fn start_copy(world: &World) -> Cluster {
    let (disk, meta) = world.sites[0].backup();
    let mut config = ClusterConfig::new("a", "/data/a");
    config.trees = vec![TreeConfig { partitions: 4, ..TreeConfig::new("t") }];
    let builder = Cluster::builder(config)
        .disk(Arc::new(disk))
        .meta(Arc::new(meta))
        .wall(Arc::new(world.sites[0].clock.clone()))
        .transport(Arc::new(world.network.endpoint(&ClusterId::new("copy").expect("a name"))))
        .random(world.random.fork())
        .limits(Limits::tiny());
    let copy = builder.simulated(Duration::from_millis(3)).open().await.expect("started");
    copy.add_peer(Peer::new("b", "mem://b")).await.expect("added");
    copy
}

async fn demand_refusal(site: &Cluster) {
    site.demand_problem(problem_kinds::SITE_DUPLICATE, &["`tidewire peers restart a` on b"]);
    let refused = site.tree("t").await.expect("open").put("k", "v").await.expect_err("it cannot replicate");
    assert_eq!(refused.kind(), ErrorKind::Unavailable, "{refused}");
}

#[test]
fn a_copy_whose_writes_no_peer_takes_refuses_them_until_the_other_is_stopped() {
    for (sites, has_written) in [(2, false), (2, true), (3, false)] {
        virtual_time(async {
            let mut world = World::with_default_peers(1, sites, &Limits::tiny());
            world.start_all().await;
            world.tree(0).put("before", "v").await.expect("written");
            world.recover().await;
            let copy = start_copy(&world).await;
            if has_written {
                world.tree(0).put("meanwhile", "v").await.expect("nothing is known yet");
            }
            sleep(40 * SECOND).await;
            demand_refusal(&copy).await;
            if sites == 2 {
                demand_refusal(&world.cluster(0)).await;
                world.isolate(0);
                world.kill_and_start(0).await;
                demand_refusal(&world.cluster(0)).await;
                world.network.heal_all();
            } else {
                world.tree(0).put("meanwhile", "v").await.expect("c takes the writes of the original");
                assert!(world.cluster(0).has_problem(problem_kinds::LINK_REFUSED));
            }

            copy.abort().await;
            world.cluster(1).restart_peer("a").await.expect("restarted");
            sleep(40 * SECOND).await;
            // The copy may have told b that no earlier writes of the site will follow.
            if world.cluster(0).has_problem(problem_kinds::LOG_WENT_BACK) {
                world.cluster(0).reseed("b", None).await.expect("requested");
                sleep(10 * SECOND).await;
            }
            world.tree(0).put("after", "v").await.expect("the advice works");
            world.recover().await;
            sleep(5 * SECOND).await;
            assert_eq!(world.tree(1).get("meanwhile").is_some(), has_written || sites == 3);
            assert_eq!(health(&world, 0).state, HealthState::Ok, "{:?}", health(&world, 0));
        });
    }
}

/// Returns the settings with which one of two sites reaches the other, by its URL or through their mailboxes.
fn peer_of(world: &World, at: usize, uses_mailbox: bool) -> Peer {
    let (other, id) = (1 - at, world.sites[1 - at].id().as_str());
    let (send, receive) = (Some(format!("{at}-to-{other}")), Some(format!("{other}-to-{at}")));
    if uses_mailbox {
        Peer::by_mailbox(id, MailboxConfig { send, receive, ..MailboxConfig::new("provided") })
    } else {
        Peer::new(id, format!("mem://{id}"))
    }
}

#[test]
fn a_site_that_switches_between_its_url_and_a_mailbox_is_not_taken_for_two() {
    for pause in [Duration::ZERO, 60 * SECOND] {
        virtual_time(async {
            let mut world = World::with_default_peers(1, 2, &Limits::tiny());
            world.link_by_mailboxes(0, 1);
            world.start_all().await;
            for at in 0..2 {
                let peer = peer_of(&world, at, true);
                world.cluster(at).remove_peer(&peer.id).await.expect("removed");
                world.cluster(at).keep_peer(peer).await.expect("added");
            }
            for (round, uses_mailbox) in [false, true, false].into_iter().enumerate() {
                world.cluster(0).set_peer(peer_of(&world, 0, uses_mailbox)).await.expect("changed");
                sleep(pause).await;
                let key = format!("k{round}");
                world.tree(0).put(key.clone(), "v").await.expect("only one site has switched");
                world.cluster(1).set_peer(peer_of(&world, 1, uses_mailbox)).await.expect("changed");
                sleep(60 * SECOND).await;
                assert!(world.tree(1).get(&key).is_some(), "{key}: {:?}", health(&world, 0));
                assert!(!world.cluster(0).has_problem(problem_kinds::SITE_DUPLICATE));
            }
        });
    }
}
