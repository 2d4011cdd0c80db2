//! A seed, resumed or not, equals the sender's state at its position.

use tidewire_cluster::Tree;
use tidewire_core::record::Interest;
use tidewire_core::tree::{ApplyTarget, LogView, Row, SeedReader, Staging};
use tidewire_tests::{World, seeds, virtual_time};
use tokio::time::sleep;

use super::super::{RECEIVER, SECOND, SENDER, noise};
use super::{open_accounts, transfer};

/// Changes keys all over the tree in every possible way.
async fn change(world: &World) {
    let (tree, random) = (world.tree(SENDER), &world.random);
    let key =
        || format!("{} {}", ["a", "key", "z"][usize::try_from(random.below(3)).unwrap()], random.below(6));
    transfer(&tree, random).await;
    tree.put(key(), noise(world, 32)).await.unwrap();
    match random.below(4) {
        0 => drop(tree.delete(key()).await.unwrap()),
        1 => drop(tree.delete_range("key 2", "key 5").await.unwrap()),
        2 => drop(tree.increment("total", 1).await.unwrap()),
        _ => drop(tree.add("tags", [key()]).await.unwrap()),
    }
}

fn state(tree: &Tree) -> (Vec<Row>, u128) {
    (tree.scan(b"", None, usize::MAX), tree.digest().digest)
}

/// Passes on a few pieces. Returns whether the seed is complete.
async fn send_some(world: &World, reader: &mut dyn SeedReader, staging: &mut dyn Staging) -> bool {
    for _ in 0..2 + world.random.below(3) {
        let Some(piece) = reader.next().await.unwrap() else { return true };
        if let Some(point) = reader.take_resume_point() {
            staging.note_resume_point(point);
        }
        staging.write(piece).await.unwrap();
    }
    false
}

async fn run(seed: u64) {
    let mut world = World::new(seed, 2);
    world.start_all().await;
    sleep(2 * SECOND).await;
    world.isolate(SENDER);
    let (sender, all) = (world.sites[SENDER].id().clone(), Interest::all());
    world.tree(RECEIVER).enroll(&sender, world.tree(SENDER).identity().incarnation).await.unwrap();
    open_accounts(&world.tree(SENDER)).await;
    for _ in 0..5 {
        change(&world).await;
    }
    // Without room for a file, the seed is sent straight from memory and cannot resume.
    let has_room = seed % 3 != 2;
    if !has_room {
        world.sites[SENDER].disk().set_quota(16 << 20);
    }

    let expected = state(&world.tree(SENDER));
    let mut reader = LogView::seed(&world.tree(SENDER), &all, None).await.unwrap();
    let mut staging = world.tree(RECEIVER).stage(&sender, &[]).await.unwrap();
    change(&world).await;
    let mut breaks = 0;
    while !send_some(&world, reader.as_mut(), staging.as_mut()).await {
        change(&world).await;
        if has_room && (breaks == 0 || world.random.chance(0.5)) {
            staging.suspend().await;
            drop((reader, staging));
            breaks += 1;
            if world.random.chance(0.3) {
                sleep(SECOND / 10).await;
                world.kill_and_start(if world.random.chance(0.6) { SENDER } else { RECEIVER }).await;
            }
            let token = world.tree(RECEIVER).seeds().partial_seed().expect("a part is stored").point.token;
            reader = world.tree(SENDER).resume_seed(&all, None, &token).await.unwrap().expect("it resumes");
            staging = world.tree(RECEIVER).stage(&sender, &token).await.unwrap();
        }
    }
    staging.import().await.unwrap();
    assert_eq!(state(&world.tree(RECEIVER)), expected, "seed {seed}, after {breaks} breaks");
    assert_eq!(world.tree(RECEIVER).partially_seeded(), None, "seed {seed}: the seed says that it is exact");
}

#[test]
fn a_seed_equals_the_state_of_its_sender_at_its_position() {
    for seed in seeds(3) {
        println!("seed {seed}");
        virtual_time(Box::pin(run(seed)));
    }
}
