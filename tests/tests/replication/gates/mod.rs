//! A site gives no answer from a tree that it knows to be incomplete, and keeps answering from one that is not.

mod random_faults;

use tidewire_cluster::config::TreeConfig;
use tidewire_cluster::{Condition, ErrorKind, StreamStart};
use tidewire_core::limits::Limits;
use tidewire_core::record::Interest;
use tidewire_tests::{World, virtual_time};
use tokio::time::{Instant, sleep};

use super::survivors::{SECOND, has, reseeds, short_retention, within, write};

/// Reads a key as a client does, and returns whether it exists.
async fn exists(world: &World, at: usize, tree: &str, key: &str) -> Result<bool, ErrorKind> {
    let found = world.tree_named(at, tree).fetch(key).await;
    found.map(|found| found.is_some()).map_err(|error| error.kind())
}

fn slow_down(world: &World, at: usize, bytes_per_second: u64) {
    for other in (0..world.sites.len()).filter(|other| *other != at) {
        world.network.set_rate(world.sites[at].id(), world.sites[other].id(), bytes_per_second);
    }
}

#[test]
fn the_first_site_of_a_deployment_works_alone() {
    virtual_time(async {
        let mut world = World::with_default_peers(1, 3, &Limits::tiny());
        for value in ["first", "after a restart"] {
            let began = Instant::now();
            world.start(0).await;
            assert_eq!(exists(&world, 0, "t", value).await, Ok(false));
            world.tree(0).put_if(value, "v", Condition::Absent).await.expect("written");
            world.tree(0).increment("count", 1).await.expect("counted");
            assert!(began.elapsed() < 4 * SECOND, "{:?}", began.elapsed());
            world.sites[0].stop().await;
        }
    });
}

#[test]
fn a_new_site_that_has_heard_of_data_stays_closed_until_it_has_it_or_an_operator_gives_up() {
    for gives_up in [false, true] {
        virtual_time(async {
            let mut world = World::with_default_peers(2, 2, &Limits::tiny());
            world.start(0).await;
            write(&world, 0, "old", 600).await;
            slow_down(&world, 1, 2_000);
            world.start(1).await;
            sleep(5 * SECOND).await;
            world.sites[0].crash().await;
            sleep(60 * SECOND).await;
            assert!(!world.cluster(1).readiness(true).ready, "a site that refuses reads is not ready");
            world.sites[1].crash().await;
            world.start(1).await;
            assert_eq!(exists(&world, 1, "t", "old 599").await, Err(ErrorKind::Unavailable));
            let created = world.tree(1).put_if("old 599", "new", Condition::Absent).await;
            assert_eq!(created.map_err(|error| error.kind()), Err(ErrorKind::Unavailable));
            let tree = world.tree(1);
            assert!(tree.stream("mail").info().is_err() && tree.streams("", None, 1).is_err());
            let mut reader = tree.stream("mail").read(StreamStart::Beginning).expect("a reader");
            assert!(
                reader.take().is_err() && reader.fetch().await.is_err() && tree.consumer("c").info().is_err()
            );
            world.tree(1).put("plain", "v").await.expect("a plain write needs no data");

            if gives_up {
                world.cluster(1).seal_peer("a").await.expect("sealed");
            } else {
                slow_down(&world, 1, 10_000_000);
                world.start(0).await;
            }
            sleep(2 * SECOND).await;
            within(&world, 30, "the site is ready", || world.cluster(1).readiness(true).ready).await;
            assert_eq!(exists(&world, 1, "t", "old 599").await, Ok(!gives_up));
        });
    }
}

#[test]
fn a_tree_that_was_added_later_is_closed_while_the_others_are_served() {
    virtual_time(async {
        let mut world = World::with_default_peers(3, 2, &Limits::tiny());
        world.sites[0].add_tree("u");
        world.start_all().await;
        for number in 0..600 {
            world.tree_named(0, "u").put(format!("old {number}"), vec![7; 100]).await.expect("written");
        }
        sleep(30 * SECOND).await;
        slow_down(&world, 1, 1_000);
        world
            .cluster(1)
            .create_tree(TreeConfig { partitions: 4, ..TreeConfig::new("u") })
            .await
            .expect("created");
        sleep(4 * SECOND).await;
        let found = exists(&world, 1, "u", "old 599").await;
        assert_eq!(found, Err(ErrorKind::Unavailable), "{:?}", world.cluster(1).status().peers);
        assert_eq!(exists(&world, 1, "t", "old 599").await, Ok(false));
        slow_down(&world, 1, 10_000_000);
        sleep(30 * SECOND).await;
        assert_eq!(exists(&world, 1, "u", "old 599").await, Ok(true));
    });
}

#[test]
fn a_restored_tree_opens_without_waiting_for_the_peers_of_another() {
    virtual_time(async {
        let mut world = World::with_default_peers(4, 3, &Limits::tiny());
        world.add_trees(&["u"]);
        let ids = [0, 1, 2].map(|at: usize| world.sites[at].id().clone());
        for (at, other) in [(0, 2), (1, 2), (2, 0), (2, 1)] {
            world.sites[at].exchange(&ids[other], |peer| peer.trees = vec!["u".to_owned()]);
        }
        world.start_all().await;
        write(&world, 0, "early", 1).await;
        world.tree_named(0, "u").put("early", "v").await.expect("written");
        sleep(2 * SECOND).await;
        let backup = world.sites[0].take_backup().await.expect("backed up");
        write(&world, 0, "later", 1).await;
        sleep(2 * SECOND).await;
        world.sites[2].crash().await;
        world.sites[0].crash().await;
        world.sites[0].restore_backup(backup).await;
        world.start(0).await;
        sleep(20 * SECOND).await;
        assert_eq!(exists(&world, 0, "t", "later 0").await, Ok(true));
        world.tree(0).put_if("new", "v", Condition::Absent).await.expect("the tree has all its writes");
        let other = world.tree_named(0, "u");
        assert_eq!(exists(&world, 0, "u", "early").await, Ok(true));
        for refused in [other.put("new", "v").await, other.put_if("early", "v", Condition::Absent).await] {
            assert_eq!(refused.map_err(|error| error.kind()), Err(ErrorKind::Unavailable));
        }
        other.remove("set", ["absent"]).await.expect_err("a peer may have the member");
        world.start(2).await;
        sleep(20 * SECOND).await;
        other.put("new", "v").await.expect("every peer has answered");
    });
}

#[test]
fn a_site_that_is_seeded_again_after_a_long_absence_keeps_serving() {
    virtual_time(async {
        let mut world = World::with_limits(5, 2, &short_retention());
        world.start_all().await;
        write(&world, 1, "own", 1).await;
        sleep(2 * SECOND).await;
        world.sites[1].stop().await;
        write(&world, 0, "missed", 600).await;
        sleep(20 * SECOND).await;
        slow_down(&world, 1, 2_000);
        world.start(1).await;
        let began = Instant::now();
        for number in 0.. {
            assert_eq!(exists(&world, 1, "t", "own 0").await, Ok(true));
            world.tree(1).put_if(format!("sale {number}"), "v", Condition::Absent).await.expect("written");
            if has(&world, 1, "missed 599") {
                break;
            }
            assert!(began.elapsed() < 300 * SECOND, "{}", world.account());
            sleep(SECOND).await;
        }
        assert_eq!(reseeds(&world, 1), 1);
    });
}

#[test]
fn a_key_outside_the_interest_is_refused_and_an_added_one_waits_for_its_seed() {
    virtual_time(async {
        let mut world = World::with_default_peers(6, 2, &Limits::tiny());
        world.sites[1].configure(|tree| tree.interest = vec!["eu/".to_owned()]);
        world.start_all().await;
        for key in ["eu/1", "us/1"] {
            world.tree(0).put(key, "v").await.expect("written");
        }
        sleep(2 * SECOND).await;
        let tree = world.tree(1);
        let page = async |prefix: &[u8]| {
            let page = tree.fetch_page(prefix, None, (10, 1024)).await;
            page.map(|page| (page.rows.len(), page.is_partial)).map_err(|error| error.kind())
        };
        assert_eq!(exists(&world, 1, "t", "us/1").await, Err(ErrorKind::Invalid));
        assert!(tree.elements("us/1", None, 10).await.is_err());
        assert!(tree.fetch_view(|view| view.get(b"us/1").is_err()).await.expect("viewed"));
        assert_eq!(page(b"us/").await, Err(ErrorKind::Invalid));
        assert_eq!([page(b"eu/").await, page(b"").await], [Ok((1, false)), Ok((1, true))]);

        world.isolate(1);
        world.sites[1].configure(|tree| tree.interest.clear());
        world.sites[1].reload().await.expect("reloaded");
        assert_eq!(tree.interest(), Interest::all());
        assert_eq!(exists(&world, 1, "t", "eu/1").await, Ok(true));
        assert_eq!(exists(&world, 1, "t", "us/1").await, Err(ErrorKind::Unavailable));
        assert_eq!(page(b"").await, Err(ErrorKind::Unavailable));
        world.network.heal_all();
        within(&world, 60, "the seed has arrived", || has(&world, 1, "us/1")).await;
        sleep(SECOND).await;
        assert_eq!(page(b"").await, Ok((2, false)));
    });
}
