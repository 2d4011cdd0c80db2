//! A narrower interest is applied only when other sites are known to have the keys that it removes.

use tidewire_cluster::ErrorKind;
use tidewire_cluster::config::TreeRight;
use tidewire_cluster::status::problem_kinds::INTEREST_NOT_APPLIED;
use tidewire_core::limits::Limits;
use tidewire_tests::{ProblemQueries, World, virtual_time};
use tokio::time::{Instant, sleep};

use super::SECOND;

/// Starts two sites that both have the keys `eu/1` and `us/1`.
async fn started() -> World {
    let mut world = World::with_default_peers(1, 2, &Limits::tiny());
    world.start_all().await;
    for key in ["eu/1", "us/1"] {
        world.tree(0).put(key, "v").await.expect("written");
    }
    world.recover().await;
    world
}

/// Returns the number of keys on each site, once they have had time to narrow their interests.
async fn key_counts(world: &World) -> [usize; 2] {
    sleep(30 * SECOND).await;
    [0, 1].map(|at| world.tree(at).scan(b"", None, 10).len())
}

/// Runs `trees set t interest=PREFIX` on the first site, and returns whether it succeeded.
async fn set_interest(world: &World, prefix: &str, force: bool) -> bool {
    let mut settings = world.cluster(0).tree_members().remove(0).settings.expect("the tree is listed");
    settings.interest = vec![prefix.to_owned()];
    world.cluster(0).set_tree(settings, force).await.is_ok()
}

#[test]
fn a_restart_keeps_the_last_copy_of_a_key_until_another_site_has_it() {
    virtual_time(async {
        let mut world = started().await;
        world.hold_now(1, &["eu/"]).await.expect("the other site has all keys");
        world.hold(0, &["eu/"]);
        world.kill_and_start(0).await;
        assert_eq!(key_counts(&world).await, [2, 1]);
        world.cluster(0).demand_problem(INTEREST_NOT_APPLIED, &["no peer has a copy"]);

        world.hold_now(1, &[]).await.expect("widened");
        assert_eq!(key_counts(&world).await, [1, 2]);
        assert!(!world.cluster(0).has_problem(INTEREST_NOT_APPLIED));
    });
}

#[test]
fn sites_that_restart_together_do_not_rely_on_each_other() {
    for (second, expected) in [("eu/", [2, 2]), ("us/", [1, 1])] {
        virtual_time(async {
            let mut world = started().await;
            for (at, prefix) in ["eu/", second].into_iter().enumerate() {
                world.sites[at].stop().await;
                world.hold(at, &[prefix]);
            }
            world.start_all().await;
            assert_eq!(key_counts(&world).await, expected);
        });
    }
}

#[test]
fn restoring_the_setting_ends_the_wait() {
    virtual_time(async {
        let mut world = started().await;
        world.isolate(0);
        world.hold(0, &["eu/"]);
        world.kill_and_start(0).await;
        world.cluster(0).demand_problem(INTEREST_NOT_APPLIED, &["the links to b"]);
        world.hold_now(0, &[]).await.expect("restored");
        world.network.heal_all();
        assert_eq!(key_counts(&world).await, [2, 2]);
        assert!(!world.cluster(0).has_problem(INTEREST_NOT_APPLIED));
        world.hold_now(1, &["us/"]).await.expect("the first site keeps all keys");
    });
}

#[test]
fn a_reload_does_not_rely_on_a_site_that_it_cannot_reach() {
    for has_restarted in [false, true] {
        virtual_time(async {
            let mut world = started().await;
            world.isolate(0);
            if has_restarted {
                world.kill_and_start(0).await;
            }
            sleep(30 * SECOND).await;
            let refused = world.hold_now(0, &["eu/"]).await.expect_err("b may have dropped us/1");
            assert_eq!(refused.kind(), ErrorKind::Conflict, "{refused}");
            world.network.heal_all();
            assert_eq!(key_counts(&world).await, [2, 2]);
            world.hold_now(0, &["eu/"]).await.expect("b has us/1");
        });
    }
}

#[test]
fn a_site_that_never_receives_a_key_is_no_copy_of_it() {
    virtual_time(async {
        let mut world = World::with_default_peers(1, 2, &Limits::tiny());
        let hub = world.sites[1].id().clone();
        world.sites[0].link(&hub, false, false);
        world.start_all().await;
        world.tree(0).put("us/1", "v").await.expect("written");
        assert_eq!(key_counts(&world).await, [1, 0]);
        world.hold_now(0, &["eu/"]).await.expect_err("b stores all keys, but is not sent this one");
    });
}

#[test]
fn a_write_during_the_wait_is_kept_if_it_is_sent_nowhere() {
    virtual_time(async {
        let mut world = World::with_default_peers(1, 2, &Limits::tiny());
        let hub = world.sites[1].id().clone();
        world.sites[0].link(&hub, false, false);
        world.start_all().await;
        world.tree(0).put("us/1", "v").await.expect("written");
        world.hold(0, &["eu/"]);
        world.kill_and_start(0).await;
        sleep(10 * SECOND).await;
        world.tree(0).put("us/1", "newer").await.expect("the change waits");
        assert_eq!(key_counts(&world).await, [1, 0]);
    });
}

#[test]
fn a_peer_that_sends_no_reports_may_have_only_what_it_has_sent() {
    virtual_time(async {
        let mut world = World::with_default_peers(1, 2, &Limits::tiny());
        let hub = world.sites[1].id().clone();
        let right = TreeRight { tree: "t".to_owned(), read: false, write: true };
        world.sites[0].exchange(&hub, |peer| peer.rights = vec![right.clone()]);
        world.start_all().await;
        world.tree(1).put("us/1", "v").await.expect("written");
        assert_eq!(key_counts(&world).await, [1, 1]);
        world.tree(0).put("eu/1", "v").await.expect("written");
        world.hold_now(0, &["us/"]).await.expect_err("b is not sent eu/1");
        world.hold_now(0, &["eu/"]).await.expect("us/1 came from b");
        assert!(world.tree(0).get("us/1").is_some());
        assert!(set_interest(&world, "eu/", true).await);
        assert!(world.tree(0).get("us/1").is_none());
    });
}

#[test]
fn added_prefixes_do_not_wait_for_the_removed_ones() {
    virtual_time(async {
        let mut world = started().await;
        world.hold_now(0, &["eu/"]).await.expect("the other site has all keys");
        world.isolate(0);
        world.hold(0, &["us/"]);
        world.kill_and_start(0).await;
        world.tree(0).put("us/2", "v").await.expect("the new prefix is stored");
        assert!(world.tree(0).get("eu/1").is_some());
        world.network.heal_all();
        assert_eq!(key_counts(&world).await, [2, 3]);
        assert!(world.tree(0).get("eu/1").is_none());
    });
}

#[test]
fn sites_that_reload_together_do_not_rely_on_each_other() {
    for (second, refusals, keys) in [("eu/", 1..=2, 3..=4), ("us/", 0..=0, 2..=2)] {
        virtual_time(async {
            let mut world = started().await;
            sleep(5 * SECOND).await;
            world.hold(0, &["eu/"]);
            world.hold(1, &[second]);
            let (one, other) = futures::join!(world.sites[0].reload(), world.sites[1].reload());
            let refused = usize::from(one.is_err()) + usize::from(other.is_err());
            assert!(refusals.contains(&refused), "{:?} {:?}", one.err(), other.err());
            assert!(keys.contains(&key_counts(&world).await.iter().sum::<usize>()));
            if refused == 2 {
                world.sites[0].reload().await.expect("b has withdrawn its announcement");
            }
        });
    }
}

#[test]
fn a_peer_behind_a_one_way_mailbox_may_have_only_what_it_may_read() {
    virtual_time(async {
        let mut world = World::with_default_peers(1, 2, &Limits::tiny());
        let _route = world.follow_by_mailbox(0, 1, 60 * SECOND);
        let follower = world.sites[1].id().clone();
        world.sites[0].exchange(&follower, |peer| {
            peer.read_prefixes = [("t".to_owned(), vec!["eu/".to_owned()])].into()
        });
        world.hold(1, &["eu/"]);
        world.start_all().await;
        for key in ["eu/1", "us/1"] {
            world.tree(0).put(key, "v").await.expect("written");
        }
        sleep(30 * SECOND).await;
        world.hold_now(0, &["eu/"]).await.expect_err("b is not sent us/1");
        world.hold_now(0, &["us/"]).await.expect("b is sent eu/1");
        assert!(world.tree(0).get("eu/1").is_some());
        assert!(set_interest(&world, "us/", true).await);
        assert!(world.tree(0).get("us/1").is_some() && world.tree(0).get("eu/1").is_none());
    });
}

#[test]
fn keys_that_only_a_silent_peer_may_have_stay_until_the_change_is_forced() {
    for restarts in [false, true] {
        virtual_time(async {
            let mut world = World::with_default_peers(1, 2, &Limits::tiny());
            let _route = world.follow_by_mailbox(0, 1, 60 * SECOND);
            world.start_all().await;
            world.sites[1].crash().await;
            world.tree(0).put("us/1", "v").await.expect("written");
            world.hold_now(0, &["eu/"]).await.expect("the change waits");
            if restarts {
                world.kill_and_start(0).await;
            }
            sleep(30 * SECOND).await;
            world.cluster(0).demand_problem(INTEREST_NOT_APPLIED, &["--force"]);
            assert!(!set_interest(&world, "eu/", false).await);
            assert!(!set_interest(&world, "other/", true).await);
            assert!(world.tree(0).get("us/1").is_some());

            assert!(set_interest(&world, "eu/", true).await);
            assert!(
                world.tree(0).get("us/1").is_none() && !world.cluster(0).has_problem(INTEREST_NOT_APPLIED)
            );
            world.kill_and_start(0).await;
            assert!(
                world.tree(0).get("us/1").is_none() && !world.cluster(0).has_problem(INTEREST_NOT_APPLIED)
            );
        });
    }
}

#[test]
fn the_trees_of_one_reload_wait_for_other_sites_together() {
    virtual_time(async {
        let mut world = World::with_default_peers(1, 2, &Limits::tiny());
        let names = ["t", "u", "v", "w"];
        world.add_trees(&names[1..]);
        world.start_all().await;
        for name in names {
            world.tree_named(0, name).put("us/1", "v").await.expect("written");
        }
        sleep(10 * SECOND).await;
        for name in names {
            world.sites[0].configure_tree(name, |tree| tree.interest = vec!["eu/".to_owned()]);
        }
        let began = Instant::now();
        let done = world.sites[0].reload().await.expect("b has the keys");
        assert!((3 * SECOND..6 * SECOND).contains(&began.elapsed()), "{:?}", began.elapsed());
        assert_eq!(done.interests.len(), names.len());
        assert!(names.iter().all(|name| world.tree_named(0, name).get("us/1").is_none()));
    });
}

#[test]
fn sites_whose_announcements_are_delayed_do_not_rely_on_each_other() {
    virtual_time(async {
        let mut world = started().await;
        sleep(5 * SECOND).await;
        // The links stay open for 20 seconds, but deliver nothing.
        world.network.cut(world.sites[0].id(), world.sites[1].id());
        world.hold(0, &["eu/"]);
        world.hold(1, &["eu/"]);
        let (one, other) = futures::join!(world.sites[0].reload(), world.sites[1].reload());
        assert!(one.is_err() && other.is_err());
        world.network.heal_all();
        assert_eq!(key_counts(&world).await, [2, 2]);
        world.sites[0].reload().await.expect("b confirms the announcement");
    });
}

#[test]
fn a_reload_next_to_a_slow_mailbox_succeeds_and_takes_effect_with_the_answer() {
    virtual_time(async {
        let mut world = World::with_default_peers(1, 2, &Limits::tiny());
        let _routes = world.link_by_mailboxes(0, 1);
        world.start_all().await;
        for key in ["eu/1", "us/1"] {
            world.tree(0).put(key, "v").await.expect("written");
        }
        sleep(60 * SECOND).await;
        world.sites[1].crash().await;
        world.hold_now(0, &["eu/"]).await.expect("b has reported its copy");
        world.sites[0].reload().await.expect("the wait fails no later reload");
        assert!(world.cluster(0).has_problem(INTEREST_NOT_APPLIED) && world.tree(0).get("us/1").is_some());
        world.start(1).await;
        sleep(120 * SECOND).await;
        assert_eq!(key_counts(&world).await, [1, 2]);
        assert!(!world.cluster(0).has_problem(INTEREST_NOT_APPLIED));
    });
}
