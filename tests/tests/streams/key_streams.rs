//! Key streams on several sites: faults, seeds, changes of the home, dumps, and sites with only some keys.

use std::time::Duration;

use tidewire_cluster::status::problem_kinds;
use tidewire_cluster::{Append, ConsumerOptions, Error, KeySource, Source, StreamOptions, StreamStart, Tree};
use tidewire_tests::{ProblemQueries, World, seeds, stream_items, values, virtual_time};
use tokio::time::{sleep, timeout};

use super::consumed::drain;
use super::dumps::dump;

const SECOND: Duration = Duration::from_secs(1);

async fn create(tree: &Tree) -> Result<(), Error> {
    let options = StreamOptions { keys: Some(KeySource::new("e/")), ..StreamOptions::default() };
    tree.stream("s").create(options, Append::default()).await.map(drop)
}

async fn put(tree: &Tree, numbers: impl IntoIterator<Item = u64>) {
    for number in numbers {
        tree.put(format!("e/{number}"), number.to_string()).await.expect("written");
    }
}

fn numbers(tree: &Tree) -> Vec<u64> {
    stream_items(tree, "s").0.keys().map(|position| position.number).collect()
}

#[test]
fn keys_from_all_sites_become_the_same_stream_everywhere() {
    for seed in seeds(6) {
        virtual_time(async {
            let mut world = World::of_three(seed).await;
            create(&world.tree(0)).await.expect("created");
            world
                .tree(0)
                .consumer("c")
                .create(ConsumerOptions::new(Source::stream("s")))
                .await
                .expect("created");
            for number in 1..=30_u64 {
                if number % 6 == 0 {
                    world.fault().await;
                }
                let Some(tree) = world.sites[usize::from(world.random.chance(0.5))].tree() else { continue };
                _ = timeout(SECOND, tree.put(format!("e/{number}"), number.to_string())).await;
                let read = numbers(&tree);
                assert!(read.iter().copied().eq(1..=read.len() as u64), "seed {seed}: {read:?}");
            }
            world.recover().await;
            sleep(5 * SECOND).await;
            let tree = world.tree(1);
            put(&tree, (1..=30).filter(|number| tree.get(format!("e/{number}")).is_none())).await;
            world.recover().await;
            for at in 0..3 {
                assert_eq!(stream_items(&world.tree(at), "s"), stream_items(&tree, "s"), "seed {seed}");
            }
            assert!(drain(&world.tree(0), "c", 99).await.into_iter().eq(1..=30), "seed {seed}");
        });
    }
}

#[test]
fn a_seeded_site_tells_a_deleted_key_from_a_gap_and_reports_the_gap() {
    virtual_time(async {
        let mut world = World::of_three(0).await;
        world.isolate(2);
        put(&world.tree(1), [1, 2, 3, 5]).await;
        sleep(SECOND).await;
        create(&world.tree(0)).await.expect("created");
        world.tree(0).delete("e/1").await.expect("deleted");
        for _ in 0..2 {
            world.outlast_the_logs(0).await;
            sleep(40 * SECOND).await;
        }
        world.recover().await;
        assert!(world.sites[2].counter("tidewire_reseeds_total") > 0, "it was seeded");
        world.cluster(2).problems();
        sleep(40 * SECOND).await;
        assert_eq!(numbers(&world.tree(2)), [2, 3]);
        world.cluster(2).demand_problem(problem_kinds::STREAM_KEY_MISSING, &["e/4"]);
        put(&world.tree(1), [4]).await;
        sleep(10 * SECOND).await;
        assert_eq!(numbers(&world.tree(2)), [2, 3, 4, 5]);
        assert_eq!(world.cluster(2).problems_like(problem_kinds::STREAM_KEY_MISSING), []);
    });
}

#[test]
fn positions_need_no_home_and_survive_a_move_a_failover_and_a_dump() {
    virtual_time(async {
        let mut target = World::of_three(3).await;
        let mut world = World::of_three(0).await;
        put(&world.tree(0), [5, 6]).await;
        create(&world.tree(0)).await.expect("created");
        world.tree(2).stream("s").move_to(world.sites[1].id()).await.expect_err("it is not the home");
        world.tree(0).stream("s").move_to(world.sites[1].id()).await.expect("moved");
        world.recover().await;
        let tree = world.tree(2);
        tree.consumer("c").create(ConsumerOptions::new(Source::stream("s"))).await.expect("created");
        let mut reader = tree.stream("s").read(StreamStart::Now).expect("readable");

        world.isolate(1);
        put(&tree, [7]).await;
        assert_eq!(reader.next().await.expect("an item").value, "7");
        assert_eq!(drain(&tree, "c", 99).await, [5, 6, 7]);
        let before = stream_items(&tree, "s").0;
        tree.stream("s").take_over().await.expect("taken over");
        world.tree(1).stream("s").delete().await.expect("the former home deletes it");
        put(&tree, [8]).await;
        world.recover().await;
        assert_eq!(reader.next().await.expect("an item").value, "8");
        let items = stream_items(&world.tree(1), "s");
        assert!(
            items.0.len() == 4 && before.keys().all(|position| items.0.contains_key(position)),
            "{items:?}"
        );

        for (key, value) in values(&tree) {
            target.tree(0).put(key, value).await.expect("loaded");
        }
        for _ in 0..2 {
            target.tree(0).transfers().import_streams(&dump(&tree)).await.expect("loaded");
        }
        target.recover().await;
        assert_eq!(stream_items(&target.tree(2), "s"), items);
        assert_eq!(target.tree(0).stream_admin().half_loaded_streams(Duration::ZERO), [""; 0]);
        put(&target.tree(0), [9]).await;
        assert_eq!(drain(&target.tree(0), "c", 99).await, [8, 9]);
    });
}

#[test]
fn a_site_with_only_some_keys_has_the_keys_but_not_the_stream() {
    virtual_time(async {
        let mut world = World::new(1, 2);
        world.hold(1, &["e/"]);
        world.start_all().await;
        sleep(SECOND).await;
        create(&world.tree(1)).await.expect_err("it cannot have streams");
        create(&world.tree(0)).await.expect("created");
        put(&world.tree(1), [1, 2]).await;
        sleep(3 * SECOND).await;
        assert_eq!(numbers(&world.tree(0)), [1, 2]);
        assert_eq!(world.tree(1).stream("s").info().expect("readable"), None);
    });
}

#[test]
fn an_item_that_gets_a_second_value_is_reported_until_that_is_accepted() {
    for case in ["overwritten", "deleted", "reaped", "seeded", "restarted"] {
        virtual_time(async {
            let mut world = World::of_three(0).await;
            let is_reported =
                |world: &World, at| world.cluster(at).has_problem(problem_kinds::STREAM_KEY_OVERWRITTEN);
            create(&world.tree(0)).await.expect("created");
            put(&world.tree(0), [1, 2, 3, 5]).await;
            sleep(3 * SECOND).await;
            assert_eq!(numbers(&world.tree(1)), [1, 2, 3]);
            // A retry changes nothing, and no reader can have passed a key after a gap.
            put(&world.tree(1), [2]).await;
            world.tree(0).put("e/5", "other").await.expect("written");
            sleep(3 * SECOND).await;
            assert!((0..3).all(|at| !is_reported(&world, at)));

            match case {
                "deleted" | "reaped" => _ = world.tree(0).delete("e/2").await.expect("deleted"),
                "restarted" => world.kill_and_start(0).await,
                "seeded" => {
                    world.isolate(1);
                    world.cluster(1).reseed("a", None).await.expect("requested");
                }
                _ => {}
            }
            sleep(if case == "reaped" { 90 * SECOND } else { SECOND / 100 }).await;
            assert!(case != "reaped" || world.tree(0).size().graves.total() == 0);
            world.tree(0).put("e/2", "other").await.expect("written");
            world.recover().await;
            sleep(2 * SECOND).await;
            for at in 0..2 {
                world.kill_and_start(at).await;
                assert!(is_reported(&world, at), "{case} on site {at}");
                let accepted = world.cluster(at).accept_loss(None).await.expect("accepted");
                assert!(accepted[0].description.contains("\"e/2\" of the stream \"s\""), "{accepted:?}");
                world.kill_and_start(at).await;
                assert!(!is_reported(&world, at), "{case} on site {at}");
            }
        });
    }
}

#[test]
fn a_forgotten_key_that_is_put_again_between_two_quick_crashes_is_reported() {
    virtual_time(async {
        let mut world = World::of_three(0).await;
        create(&world.tree(0)).await.expect("created");
        put(&world.tree(0), [1, 2, 3]).await;
        sleep(3 * SECOND).await;
        world.tree(0).delete("e/2").await.expect("deleted");
        sleep(90 * SECOND).await;
        world.kill_and_start(0).await;
        world.tree(0).put("e/2", "other").await.expect("written");
        sleep(SECOND / 3).await;
        world.kill_and_start(0).await;
        assert!(world.cluster(0).has_problem(problem_kinds::STREAM_KEY_OVERWRITTEN));
    });
}
