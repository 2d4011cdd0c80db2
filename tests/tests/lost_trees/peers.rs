//! A tree rejoins among peers that cannot answer, need not answer, or have only part of it.

use tidewire_cluster::ErrorKind;
use tidewire_cluster::config::{TreeConfig, TreeRight};
use tidewire_cluster::retirement::{RetireOptions, RetirementState};
use tidewire_tests::{World, virtual_time};
use tokio::time::sleep;

use super::{
    LOST, SECOND, after_deletion, delete, demand_recovery, rejoin, settings, share, start, write_when_allowed,
};

async fn demand_refusal(world: &World, tree: TreeConfig, advice: &str) {
    let error = world.cluster(0).rejoin_tree(tree).await.expect_err(advice);
    assert!(error.kind() == ErrorKind::Unavailable && error.to_string().contains(advice), "{error}");
    assert_eq!(world.cluster(0).tree_members().len(), 1);
    world.tree(0).put("k", "v").await.expect("the site still accepts writes");
}

/// Returns three sites of which `a` has deleted the tree, and only `c` has its last write.
async fn with_last_write_on_c() -> World {
    let world = start(3, |_| {}).await;
    share(&world, &settings(LOST)).await;
    world.isolate(1);
    write_when_allowed(&world, LOST, "last").await;
    sleep(SECOND).await;
    delete(&world).await;
    world.network.heal(world.sites[0].id(), world.sites[1].id());
    world
}

#[test]
fn a_silent_peer_prevents_a_rejoin_until_it_returns_the_last_write() {
    virtual_time(async {
        let mut world = with_last_write_on_c().await;
        world.sites[2].crash().await;
        demand_refusal(&world, settings(LOST), "c does not answer").await;
        world.heal().await;
        rejoin(&world).await.expect("all peers answer");
        world.isolate(2);
        sleep(20 * SECOND).await;
        world.tree_named(0, LOST).put("early", "v").await.expect_err("c is silent again");
        world.heal().await;
        demand_recovery(&world, LOST, &["old", "last"]).await;
    });
}

#[test]
fn a_tree_gets_no_new_log_while_all_peers_are_silent() {
    virtual_time(async {
        let world = after_deletion(3, |_| {}).await;
        world.isolate(0);
        demand_refusal(&world, settings(LOST), "b does not answer").await;
    });
}

#[test]
fn a_pause_or_a_wrong_setting_prevents_a_rejoin_instead_of_blocking_the_site() {
    virtual_time(async {
        let world = after_deletion(3, |_| {}).await;
        for (at, peer) in [(0, "c"), (2, "a")] {
            world.cluster(at).pause_peer(peer).await.expect("paused");
            demand_refusal(&world, settings(LOST), &format!("peers resume {peer}")).await;
            world.cluster(at).resume_peer(peer).await.expect("resumed");
        }
        demand_refusal(&world, TreeConfig::new(LOST), "partitions").await;
        rejoin(&world).await.expect("rejoins");
        demand_recovery(&world, LOST, &["old"]).await;
    });
}

#[test]
fn a_sealed_peer_holds_up_a_rejoin_only_if_it_has_later_writes() {
    for is_ahead in [false, true] {
        virtual_time(async {
            let world = if is_ahead { with_last_write_on_c().await } else { after_deletion(3, |_| {}).await };
            world.cluster(0).pause_peer("c").await.expect("paused");
            world.cluster(0).seal_peer("c").await.expect("sealed");
            let tree = rejoin(&world).await.expect("rejoins");
            sleep(30 * SECOND).await;
            let written = tree.put("k", "v").await;
            assert_eq!(written.is_err(), is_ahead, "{written:?}");
        });
    }
}

/// Makes `b` write until it has trimmed the start of its log.
async fn trim_log(world: &World) {
    let tree = world.tree_named(1, LOST);
    let end = tree.size().log.next;
    for _ in 0..4 {
        for _ in 0..20 {
            tree.put("filler", vec![0; 1_500]).await.expect("written");
        }
        sleep(5 * SECOND).await;
        tree.snapshot().await.expect("written");
        world.cluster(1).gc(LOST, false).await.expect("collected");
    }
    assert!(tree.size().log.first >= end, "{:?}", tree.size().log);
}

#[test]
fn a_rejoined_tree_gets_trimmed_writes_and_those_of_a_retired_site() {
    for (has_written, trims) in [(false, false), (false, true), (true, false), (true, true)] {
        println!("a has written: {has_written}, b trims: {trims}");
        virtual_time(async {
            let mut world = start(3, |_| {}).await;
            for at in 0..3 {
                let tree = world.cluster(at).create_tree(settings(LOST)).await.expect("created");
                if at == 2 || has_written {
                    tree.put(format!("old/{at}"), "v").await.expect("written");
                }
            }
            sleep(5 * SECOND).await;
            world.sites[2].stop().await;
            sleep(20 * SECOND).await;
            let options = RetireOptions::default();
            while world.cluster(1).retire_peers(&["c"], &options).await.expect("retired").state
                == RetirementState::InProgress
            {
                sleep(SECOND).await;
            }
            if trims {
                trim_log(&world).await;
            }
            delete(&world).await;
            // The link of `b` is refused meanwhile, and retries ever more rarely.
            sleep(100 * SECOND).await;
            let tree = rejoin(&world).await.expect("rejoins");
            demand_recovery(&world, LOST, if has_written { &["old/0"] } else { &[] }).await;
            assert!(tree.get("old/2").is_some());
        });
    }
}

#[test]
fn two_sites_that_lack_the_tree_rejoin_one_after_the_other_or_at_once() {
    for waits in [false, true] {
        virtual_time(async {
            let world = after_deletion(3, |_| {}).await;
            world.tree_named(2, LOST).put("of c", "v").await.expect("written");
            sleep(SECOND).await;
            world.cluster(2).delete_tree(LOST, true).await.expect("deleted");
            rejoin(&world).await.expect("rejoins");
            if waits {
                write_when_allowed(&world, LOST, "k").await;
            }
            world.cluster(2).rejoin_tree(settings(LOST)).await.expect("rejoins");
            demand_recovery(&world, LOST, &["old", "of c"]).await;
        });
    }
}

#[test]
fn a_tree_rejoins_next_to_a_peer_that_is_read_only_or_behind_a_mailbox() {
    let read_only = |world: &mut World| {
        let ids: Vec<_> = world.sites.iter().map(|site| site.id().clone()).collect();
        let rights = ["t", LOST].map(|tree| TreeRight { tree: tree.to_owned(), read: true, write: false });
        for (at, id) in ids.iter().enumerate().take(2) {
            world.sites[at].exchange(&ids[2], |peer| peer.rights = rights.to_vec());
            world.sites[2].exchange(id, |peer| peer.send = false);
        }
    };
    let kinds: [fn(&mut World); 2] = [read_only, |world| drop(world.link_by_mailboxes(0, 2))];
    for (number, configure) in kinds.into_iter().enumerate() {
        println!("kind {number}");
        virtual_time(async {
            let world = after_deletion(3, configure).await;
            rejoin(&world).await.expect("rejoins");
            demand_recovery(&world, LOST, &["old"]).await;
        });
    }
}

#[test]
fn a_rejoin_does_not_wait_for_a_peer_that_only_gets_other_trees() {
    virtual_time(async {
        let mut world = after_deletion(3, |world| {
            let limited = world.sites[2].id().clone();
            world.sites[0].exchange(&limited, |peer| peer.trees = vec!["t".to_owned()]);
        })
        .await;
        world.sites[2].crash().await;
        let tree = rejoin(&world).await.expect("rejoins");
        write_when_allowed(&world, LOST, "new").await;
        assert!(tree.get("old").is_some());
    });
}
