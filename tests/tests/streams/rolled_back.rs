//! Each rolled-back item is appended again exactly once.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use tidewire_cluster::status::problem_kinds;
use tidewire_cluster::{Append, Bytes, MemoryBound, StreamOptions};
use tidewire_tests::{Items, ProblemQueries, World, forgetful, seeds, stream_items, virtual_time};
use tokio::time::{sleep, timeout};

use super::failovers::{append, with_a_lost_home};

const SECOND: Duration = Duration::from_secs(1);

/// Demands that the stream `s` consists of these items on every site, and that none is left to append.
fn demand_values(world: &World, parts: &[&Items]) {
    let expected: Vec<Bytes> = parts.iter().flat_map(|part| part.values().cloned()).collect();
    for at in 0..world.sites.len() {
        let (items, left_out) = stream_items(&world.tree(at), "s");
        assert_eq!(items.into_values().collect::<Vec<_>>(), expected, "seed {}, site {at}", world.seed);
        assert_eq!(left_out, Items::new(), "seed {}, site {at}", world.seed);
    }
}

/// Runs the recovery on all running sites at once, and interrupts it after a random time.
async fn try_everywhere(world: &World) {
    let attempts = world.sites.iter().filter_map(|site| site.tree()).map(|tree| {
        let patience = Duration::from_millis(1 << world.random.below(6));
        async move { timeout(patience, tree.stream("s").append_left_out()).await.is_ok() }
    });
    futures::future::join_all(attempts).await;
}

#[test]
fn a_rolled_back_item_is_appended_once_however_the_recovery_is_interrupted() {
    for seed in seeds(4) {
        virtual_time(async {
            let (mut world, inherited) = with_a_lost_home(World::new(seed, 3)).await;
            world.tree(1).stream("s").take_over().await.expect("taken over");
            let of_heir = append(&world.tree(1).stream("s"), "heir", 2).await;
            let mut extra = append(&world.tree(0).stream("s"), "extra", 70).await;
            world.kill_and_start(0).await;
            extra.extend(append(&world.tree(0).stream("s"), "after a restart", 70).await);
            // The first attempts see only some of the items, and a different number on each site.
            world.disturb(0, 2);
            world.network.heal(world.sites[0].id(), world.sites[1].id());
            world.network.heal(world.sites[0].id(), world.sites[2].id());
            for _ in 0..8 {
                sleep(Duration::from_millis(world.random.below(400))).await;
                try_everywhere(&world).await;
                world.fault().await;
            }
            world.recover().await;
            let streams = [0, 1, 2].map(|at| world.tree(at).stream("s"));
            futures::future::join_all(streams.iter().map(|stream| stream.append_left_out())).await;
            streams[1].append_left_out().await.expect("the home needs no link");
            world.recover().await;
            demand_values(&world, &[&inherited, &of_heir, &extra]);
        });
    }
}

#[test]
fn copies_that_are_rolled_back_in_turn_count_as_their_originals() {
    for recovers_twice in [false, true] {
        virtual_time(async {
            let (mut world, inherited) = with_a_lost_home(World::new(1, 3)).await;
            let [a, b, c] = [0, 1, 2].map(|at| world.tree(at).stream("s"));
            b.take_over().await.expect("taken over");
            let extra = append(&a, "extra", 5).await;
            world.recover().await;
            world.isolate(1);
            assert_eq!(b.append_left_out().await.expect("appended").len(), 5);
            let of_b = append(&b, "only b", 2).await;
            c.take_over().await.expect("taken over");
            if recovers_twice {
                assert_eq!(c.append_left_out().await.expect("appended").len(), 5);
            }
            world.recover().await;
            let all = c.left_out(usize::MAX).expect("readable");
            assert_eq!(all.len(), if recovers_twice { 2 } else { 7 });
            assert_eq!(c.left_out_with_total(1).expect("readable"), (all[..1].to_vec(), all.len()));
            c.append_left_out().await.expect("appended");
            world.recover().await;
            demand_values(&world, &[&inherited, &extra, &of_b]);
        });
    }
}

#[test]
fn text_is_recovered_into_a_json_stream_as_a_string() {
    virtual_time(async {
        let (mut world, _) = with_a_lost_home(World::new(2, 2)).await;
        let [a, b] = [0, 1].map(|at| world.tree(at).stream("json"));
        let options = StreamOptions { content_type: "application/json".into(), ..StreamOptions::default() };
        a.create(options, Append::default()).await.expect("created");
        sleep(SECOND).await;
        b.append_all(vec!["say \"hi\"".into(), "17".into()]).await.expect("appended");
        world.recover().await;
        a.append_left_out().await.expect("appended");
        let values: Vec<Bytes> = stream_items(&world.tree(0), "json").0.into_values().collect();
        assert_eq!(values, [r#""say \"hi\"""#, "17"]);
    });
}

/// Seals `a`, fails over to `b`, and readmits `a` after tombstones were removed. Returns the items of the heir.
async fn readmit_late(world: &World) -> Items {
    sleep(20 * SECOND).await;
    let survivors: Vec<_> = world.sites[1..].iter().map(|site| site.cluster().expect("it runs")).collect();
    for survivor in &survivors {
        survivor.seal_peer("a").await.expect("sealed");
    }
    // Unlike the cluster's command, this records no takeover, so a trim by `a` does not make its copy late.
    world.tree(1).stream("s").take_over().await.expect("taken over");
    let of_heir = append(&world.tree(1).stream("s"), "heir", 2).await;
    world.tree(1).delete("leaves a tombstone").await.expect("deleted");
    sleep(10 * SECOND).await;
    world.network.heal_all();
    for survivor in &survivors {
        survivor.resume_peer("a").await.expect("readmitted");
    }
    sleep(20 * SECOND).await;
    of_heir
}

#[test]
fn more_items_than_the_dead_letter_store_holds_are_recovered_in_several_runs() {
    virtual_time(async {
        let mut world = World::with_limits(1, 2, &forgetful());
        world.sites[1].configure(|tree| tree.dead_letter_bytes = "64KiB".parse().expect("a size"));
        let (mut world, inherited) = with_a_lost_home(world).await;
        let extra = append(&world.tree(0).stream("s"), "extra", 200).await;
        let of_heir = readmit_late(&world).await;
        let mut counts = Vec::new();
        while counts.iter().sum::<usize>() < extra.len() {
            counts.push(world.tree(1).stream("s").append_left_out().await.expect("appended").len());
            assert!(counts.len() < 12, "{counts:?}: {}", world.account());
            sleep(40 * SECOND).await;
        }
        assert!(counts.len() > 1, "all items fitted into the store");
        world.tree(1).stream("s").append_left_out().await.expect("settled");
        world.recover().await;
        demand_values(&world, &[&inherited, &of_heir, &extra]);
    });
}

#[test]
fn items_that_return_as_dead_letters_are_listed_appended_once_and_settled() {
    for seed in seeds(3) {
        virtual_time(async {
            let (mut world, mut inherited) =
                with_a_lost_home(World::with_limits(seed, 3, &forgetful())).await;
            let mut extra = append(&world.tree(0).stream("s"), "extra", 40).await;
            world.kill_and_start(0).await;
            extra.extend(append(&world.tree(0).stream("s"), "after a restart", 5).await);
            if seed % 2 == 1 {
                world.tree(0).stream("s").trim(4).await.expect("trimmed");
                inherited.retain(|position, _| position.number >= 4);
            }
            let of_heir = readmit_late(&world).await;
            for at in [1, 2] {
                assert!(
                    world.tree(at).dead_letters().len() > extra.len(),
                    "seed {seed}: {}",
                    world.account()
                );
                assert_eq!(stream_items(&world.tree(at), "s").1, extra, "seed {seed}, site {at}");
            }
            world
                .cluster(1)
                .demand_problem(problem_kinds::DEAD_LETTERS, &["streams rolled-back s --tree t --append"]);
            let first = usize::try_from(seed % 3).expect("small");
            let appended = world.tree(first).stream("s").append_left_out().await.expect("appended");
            assert_eq!(appended.len(), extra.len(), "seed {seed}");
            for at in [1, 2] {
                assert_eq!(world.tree(at).stream("s").append_left_out().await.expect("settled"), []);
                world.kill_and_start(at).await;
                assert_eq!(world.tree(at).dead_letters(), [], "seed {seed}, site {at}");
                sleep(5 * SECOND).await;
            }
            world.recover().await;
            demand_values(&world, &[&inherited, &of_heir, &extra]);
        });
    }
}

#[test]
fn a_trim_that_begins_an_epoch_reaches_a_site_whose_memory_is_full() {
    thread_local!(static USED: Cell<u64> = const { Cell::new(0) });
    virtual_time(async {
        let mut world = World::new(1, 2);
        let memory = Arc::new(MemoryBound::new(1 << 30, || Some(USED.get())));
        world.sites[1].limit(|limits| limits.memory = memory.clone());
        let (mut world, items) = with_a_lost_home(world).await;
        USED.set(1 << 30);
        memory.look();
        world.kill_and_start(0).await;
        sleep(SECOND).await;
        world.tree(0).stream("s").trim(4).await.expect("trimmed");
        world.heal().await;
        sleep(30 * SECOND).await;

        let info = world.tree(1).stream("s").existing().expect("it stays");
        assert_eq!(info.first, 4, "{}", world.account());
        assert!(!items.contains_key(&info.last), "the trim began no epoch");
        assert_eq!(world.sites[1].counter("tidewire_reseeds_total"), 0);
    });
}

#[test]
fn a_late_trim_is_applied_while_memory_is_full_and_late_items_are_kept() {
    thread_local!(static USED: Cell<u64> = const { Cell::new(0) });
    virtual_time(async {
        let mut world = World::with_limits(1, 2, &forgetful());
        let memory = Arc::new(MemoryBound::new(1 << 30, || Some(USED.get())));
        world.sites[1].limit(|limits| limits.memory = memory.clone());
        let (world, _) = with_a_lost_home(world).await;
        world.tree(0).stream("s").trim(4).await.expect("trimmed");
        let extra = append(&world.tree(0).stream("other"), "extra", 2).await;
        readmit_late(&world).await;
        let heir = world.tree(1);
        let before = heir.dead_letters().len();
        USED.set(1 << 30);
        memory.look();

        assert_eq!(heir.stream("s").append_left_out().await.expect("a trim needs no memory"), []);
        assert_eq!(heir.stream("s").existing().expect("it stays").first, 4);
        let left = heir.dead_letters().len();
        assert!(left < before && left >= extra.len(), "{left} of {before} dead letters are left");
        let refused = heir.stream("other").append_left_out().await.expect_err("items need memory");
        assert!(refused.to_string().contains("memory is full"), "{refused}");
        assert_eq!(heir.dead_letters().len(), left);
    });
}
