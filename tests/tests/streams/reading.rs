//! Streams on several sites, among cuts, kills, relays, seeds and copies that are put back.

use std::time::Duration;

use tidewire_cluster::{Fork, StreamStart};
use tidewire_tests::{
    Appends, CONTESTED, Endured, Items, World, enough_seeds, seeds, stream_items, virtual_time,
};

/// Every number from 1 on is there once.
fn demand_dense(seed: u64, path: &str, items: &Items) {
    let mut numbers: Vec<u64> = items.keys().map(|position| position.number).collect();
    numbers.sort_unstable();
    assert_eq!(numbers, (1..=items.len() as u64).collect::<Vec<_>>(), "seed {seed}: {path}");
}

#[test]
fn sites_agree_about_streams_and_no_answered_item_disappears() {
    let (mut appended, mut left, mut epochs) = (0, 0, 0);
    let mut endured = Endured::default();
    for seed in seeds(25) {
        virtual_time(async {
            let mut world = World::of_three(seed).await;
            let mut appends = Appends::start(&world.sites, 2, &world.random);
            for _ in 0..12 {
                tokio::time::sleep(Duration::from_micros(world.random.below(200_000))).await;
                world.fault().await;
            }
            world.heal().await;
            let away = usize::try_from(world.random.below(3)).expect("small");
            world.isolate(away);
            tokio::time::sleep(Duration::from_millis(100)).await;
            appends.stop().await;
            world.outlast_the_logs((away + 1) % 3).await;
            world.heal().await;
            // Seeds meet writers as well as readers.
            appends.write(&world.sites, 1, &world.random);
            tokio::time::sleep(Duration::from_millis(600)).await;
            let answered = appends.stop().await;
            world.recover().await;
            endured.add(&world);
            // The home appends the items of rivals within seconds, and readers look again after a second.
            tokio::time::sleep(Duration::from_secs(15)).await;
            let read = appends.read().await;
            for (path, answered) in &answered {
                let of = |at: usize| stream_items(&world.sites[at].tree().expect("it runs"), path);
                let (items, left_out) = of(0);
                demand_dense(seed, path, &items);
                for (position, item) in answered {
                    let is_copied =
                        || path == CONTESTED && items.values().filter(|it| *it == item).count() == 1;
                    assert!(
                        items.get(position) == Some(item) || is_copied(),
                        "seed {seed}: {path}: {position}"
                    );
                }
                assert!(path == CONTESTED || left_out.is_empty(), "seed {seed}: {path}: {left_out:?}");
                for (at, read) in read.iter().enumerate() {
                    assert_eq!(of(at), (items.clone(), left_out.clone()), "seed {seed}: {path} on site {at}");
                    assert_eq!(
                        read.get(path),
                        Some(&items),
                        "seed {seed}: {path} as it was read on site {at}"
                    );
                }
                appended += answered.len();
                left += left_out.len();
                let mut names: Vec<_> = items.keys().map(|position| position.epoch).collect();
                names.dedup();
                epochs += names.len();
            }
        });
    }
    endured.demand_all();
    println!("{appended} items in {epochs} epochs, {left} left out");
    assert!(appended > 0 && epochs > 0, "{appended} items in {epochs} epochs");
}

/// Streams of one site are forked, trimmed and deleted among cuts and kills; every site comes to read the same.
#[test]
fn forks_read_alike_on_every_site_whatever_became_of_their_sources() {
    let (paths, mut forked) = (["p", "q", "r", "s"], 0);
    for seed in seeds(12) {
        virtual_time(async {
            let mut world = World::new(seed, 3);
            world.start_all().await;
            tokio::time::sleep(Duration::from_secs(1)).await;
            for step in 0..60 {
                if step % 10 == 9 {
                    world.fault().await;
                }
                let Some(tree) = world.sites[0].tree() else { continue };
                let pick = || paths[usize::try_from(world.random.below(4)).expect("small")];
                let (stream, to) = (tree.stream(pick()), pick());
                // What fails or is refused did not happen.
                let work = async {
                    match world.random.below(8) {
                        0..4 => drop(stream.append_all(vec![step.to_string().into(), "x".into()]).await),
                        4..6 => drop(stream.fork(to, Fork::default()).await),
                        6 => drop(stream.trim(world.random.below(9)).await),
                        _ => drop(stream.delete().await),
                    }
                };
                _ = tokio::time::timeout(Duration::from_secs(1), work).await;
            }
            world.heal().await;
            world.demand_convergence(Duration::from_secs(120)).await;
            tokio::time::sleep(Duration::from_secs(2)).await;
            for path in paths {
                let of = |at: usize| {
                    let tree = world.sites[at].tree().expect("it runs");
                    (tree.stream(path).info().expect("readable"), stream_items(&tree, path))
                };
                let there = of(0);
                forked += usize::from(there.0.as_ref().is_some_and(|info| info.forked_from.is_some()));
                let last = there.0.as_ref().map_or(0, |info| info.last.number + 1 - info.first);
                assert_eq!(there.1.0.len() as u64, last, "seed {seed}: {path}: nothing is missing");
                for at in 1..3 {
                    assert_eq!(of(at), there, "seed {seed}: {path} on site {at}");
                }
            }
        });
    }
    if enough_seeds(10) {
        assert!(forked > 5, "{forked} forks");
    }
}

#[test]
fn a_source_goes_though_its_last_fork_was_deleted_at_another_home() {
    virtual_time(async {
        let mut world = World::new(3, 2);
        world.start_all().await;
        let [a, b] = [0, 1].map(|at: usize| world.sites[at].tree().expect("it runs"));
        tokio::time::sleep(Duration::from_secs(1)).await;
        a.stream("source").append("shared").await.expect("appended");
        a.stream("source").fork("fork", Fork::default()).await.expect("forked");
        a.stream("fork").move_to(&b.identity().cluster).await.expect("moved");
        a.stream("source").delete().await.expect("deleted");
        world.demand_convergence(Duration::from_secs(10)).await;
        b.stream("fork").append("own").await.expect("appended");
        let (items, _) = stream_items(&b, "fork");
        assert_eq!(items.into_values().collect::<Vec<_>>(), ["shared", "own"]);
        b.stream("fork").delete().await.expect("deleted");
        tokio::time::sleep(Duration::from_secs(130)).await;
        assert_eq!([&a, &b].map(|tree| tree.size().entries), [0, 0]);
    });
}

#[test]
fn a_restored_copy_reuses_no_position() {
    for seed in seeds(6) {
        virtual_time(async {
            let mut world = World::new(seed, 3);
            world.start_all().await;
            let mut answered = Items::new();
            let mut append = async |world: &World, from: u64| {
                let tree = world.sites[0].tree().expect("it runs");
                for number in from..from + 20 {
                    let item = number.to_string();
                    let position = tree.stream("s").append(item.clone()).await.expect("appended");
                    assert_eq!(answered.insert(position, item.into()), None, "seed {seed}: {position}");
                }
            };
            tokio::time::sleep(Duration::from_secs(1)).await;
            append(&world, 0).await;
            world.sites[0].stop().await;
            let backup = world.sites[0].backup();
            world.start_all().await;
            append(&world, 100).await;
            world.demand_convergence(Duration::from_secs(60)).await;
            let there = world.sites[1].tree().expect("it runs");
            let mut reader = there.stream("s").read(StreamStart::After(30)).expect("readable");
            assert_eq!(reader.next().await.expect("read").value, "110");

            world.sites[0].crash().await;
            world.sites[0].restore(backup);
            world.isolate(0);
            world.start(0).await;
            append(&world, 200).await;
            world.network.heal_all();
            tokio::time::sleep(Duration::from_secs(40)).await;
            world.demand_convergence(Duration::from_secs(120)).await;
            append(&world, 300).await;
            world.demand_convergence(Duration::from_secs(60)).await;
            for site in &world.sites {
                let (items, left_out) = stream_items(&site.tree().expect("it runs"), "s");
                demand_dense(seed, "s", &items);
                let numbers = |items: &Items| {
                    items
                        .values()
                        .map(|item| std::str::from_utf8(item).expect("text").parse().expect("a number"))
                        .collect::<Vec<u64>>()
                };
                assert_eq!(numbers(&items), (0..20).chain(200..220).chain(300..320).collect::<Vec<_>>());
                assert_eq!(numbers(&left_out), (100..120).collect::<Vec<_>>());
                let all: Items = items.into_iter().chain(left_out).collect();
                assert_eq!(all, answered, "seed {seed}: every position still has its item");
            }
            let gone = reader.next().await.expect_err("its place is left out");
            assert!(gone.detail() == Some(tidewire_cluster::ErrorDetail::FellOff), "{gone}");
        });
    }
}
