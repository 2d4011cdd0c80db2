//! Appends on a site that is not the stream's home, and streams that get another home.

use std::time::Duration;

use tidewire_cluster::{Append, Appended, ErrorDetail, StreamPosition, StreamProducer};
use tidewire_tests::{World, enough_seeds, seeds, stream_items, virtual_time};

#[test]
fn appends_go_to_the_home_and_are_answered_when_their_items_are_here() {
    virtual_time(async {
        let mut world = World::new(1, 3);
        world.start_all().await;
        let [a, b, c] = [0, 1, 2].map(|at: usize| world.sites[at].tree().expect("it runs"));
        tokio::time::sleep(Duration::from_secs(1)).await;
        a.stream("s").append("1").await.expect("a is the home");
        world.demand_convergence(Duration::from_secs(10)).await;
        let second = b.stream("s").append("2").await.expect("a appends it");
        assert_eq!(second.number, 2);
        assert_eq!(b.stream("s").info().expect("readable").expect("there").last, second, "it is here");
        let producer = StreamProducer { id: "p".into(), epoch: 0, sequence: 0 };
        let append = Append { items: vec!["3".into()], producer: Some(producer), ..Append::default() };
        let done = c.stream("s").write(append.clone()).await.expect("a appends it");
        assert!(matches!(done, Appended::Done(at) if at.number == 3), "{done:?}");
        let again = b.stream("s").write(append).await.expect("a knows it");
        assert!(matches!(again, Appended::Repeated { sequence: 0, .. }), "{again:?}");

        let stream = b.stream("s");
        let many = futures::future::join_all((0..50).map(|item| stream.append(item.to_string()))).await;
        let mut numbers: Vec<u64> = many.into_iter().map(|at| at.expect("appended").number).collect();
        numbers.sort_unstable();
        assert_eq!(numbers, (4..54).collect::<Vec<_>>(), "all over one link");

        world.network.cut(world.sites[0].id(), world.sites[1].id());
        let lost = b.stream("s").append("4").await.expect_err("a is not reached");
        assert!(lost.http_status() >= 503, "{lost}");
        world.network.heal_all();
        world.demand_convergence(Duration::from_secs(60)).await;
    });
}

/// Answered items, by their positions.
type Answered = Vec<(StreamPosition, String)>;

/// Every site has each answered item, and numbers without a gap.
fn demand_answered(world: &World, answered: &Answered) {
    for site in &world.sites {
        let (items, left_out) = stream_items(&site.tree().expect("it runs"), "s");
        let mut numbers: Vec<u64> = items.keys().map(|position| position.number).collect();
        numbers.sort_unstable();
        assert_eq!(numbers, (1..=items.len() as u64).collect::<Vec<_>>(), "seed {}", world.seed);
        for (position, item) in answered {
            let there = items.get(position).or_else(|| left_out.get(position)).map(|there| &there[..]);
            assert_eq!(there, Some(item.as_bytes()), "seed {}: {position}", world.seed);
        }
    }
}

/// The home of the stream goes for good, with items that nobody else has, and comes back after another site has taken over. Returns
/// how many items were left out.
async fn fail_over(world: &mut World, mut answered: Answered) -> usize {
    let home =
        world.sites[0].tree().expect("it runs").stream("s").info().expect("readable").expect("there").home;
    let at = world.sites.iter().position(|site| site.id().as_str() == home).expect("one of them");
    world.isolate(at);
    let alone = world.sites[at].tree().expect("it runs").stream("s");
    for item in 0..5 {
        let position = alone.append(format!("alone {item}")).await.expect("appended");
        answered.push((position, format!("alone {item}")));
    }
    let other = (at + 1) % 3;
    let heir = world.sites[other].tree().expect("it runs").stream("s");
    heir.take_over().await.expect("taken over");
    let position = heir.append("of the heir").await.expect("appended");
    answered.push((position, "of the heir".to_owned()));
    world.network.heal_all();
    world.demand_convergence(Duration::from_secs(120)).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    demand_answered(world, &answered);
    let lost = alone.left_out(100).expect("readable").len();
    assert_eq!(alone.info().expect("readable").expect("there").home, world.sites[other].id().as_str());
    alone.append("through the heir").await.expect("passed on");
    lost
}

#[test]
fn a_moved_stream_loses_nothing_and_can_be_taken_over() {
    const SEEDS: u64 = 12;
    let (mut appended, mut moves, mut lost) = (0, 0, 0);
    for seed in seeds(SEEDS) {
        virtual_time(async {
            let mut world = World::new(seed, 3);
            world.start_all().await;
            tokio::time::sleep(Duration::from_secs(1)).await;
            world.sites[0].tree().expect("it runs").stream("s").append("first").await.expect("appended");
            world.demand_convergence(Duration::from_secs(10)).await;
            let mut answered = Vec::new();
            for step in 0..80_u64 {
                let at = usize::try_from(world.random.below(3)).expect("small");
                if step % 16 == 15 {
                    world.fault().await;
                }
                let Some(tree) = world.sites[at].tree() else { continue };
                let stream = tree.stream("s");
                if world.random.chance(0.1) {
                    let to = world.sites[usize::try_from(world.random.below(3)).expect("small")].id().clone();
                    let moved = tokio::time::timeout(Duration::from_secs(1), stream.move_to(&to)).await;
                    moves += u64::from(matches!(moved, Ok(Ok(()))));
                    continue;
                }
                let item = step.to_string();
                let append = tokio::time::timeout(Duration::from_secs(2), stream.append(item.clone())).await;
                if let Ok(Ok(position)) = append {
                    answered.push((position, item));
                }
            }
            world.heal().await;
            world.demand_convergence(Duration::from_secs(120)).await;
            tokio::time::sleep(Duration::from_secs(2)).await;
            demand_answered(&world, &answered);
            appended += answered.len();

            lost += fail_over(&mut world, answered).await;
        });
    }
    let is_enough = appended > 300 && moves > 10 && lost >= 60;
    assert!(is_enough || !enough_seeds(SEEDS), "{appended} items, {moves} moves, {lost} left out");
}

#[test]
fn an_append_whose_answer_is_lost_says_so() {
    virtual_time(async {
        let mut world = World::new(3, 2);
        world.start_all().await;
        tokio::time::sleep(Duration::from_secs(1)).await;
        let [a, b] = [0, 1].map(|at: usize| world.sites[at].tree().expect("it runs"));
        a.stream("s").append("first").await.expect("a is the home");
        world.demand_convergence(Duration::from_secs(10)).await;
        let mut unknown = 0;
        for after in (0..300).step_by(15) {
            let (here, there) = (world.sites[0].id(), world.sites[1].id());
            world.network.set_delay(here, there, Duration::from_millis(20), Duration::from_millis(40));
            let cut = async {
                tokio::time::sleep(Duration::from_millis(after)).await;
                world.network.cut_one_way(here, there);
            };
            let item = format!("cut after {after} ms");
            let stream = b.stream("s");
            let (appended, ()) = tokio::join!(stream.append(item.clone()), cut);
            world.network.heal_all();
            world.demand_convergence(Duration::from_secs(60)).await;
            let (items, _) = stream_items(&b, "s");
            let is_there = items.values().any(|there| *there == item);
            match appended {
                Ok(position) => assert!(is_there, "{position}"),
                Err(error) if error.detail() == Some(ErrorDetail::OutcomeUnknown) => unknown += 1,
                Err(error) => assert!(!is_there, "{item}: {error}"),
            }
        }
        assert!((1..20).contains(&unknown), "{unknown} of 20 unknown");
    });
}
