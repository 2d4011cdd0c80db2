//! A seed by difference sends only the rows that differ, and gives exactly the state of a whole seed.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use tidewire_cluster::{ErrorKind, Tree};
use tidewire_core::disk::read_whole;
use tidewire_core::limits::Limits;
use tidewire_core::record::Interest;
use tidewire_core::tree::{ApplyTarget, LogView, PutOptions, SeedReader, SeedWish, Staging};
use tidewire_tests::{World, seeds, stream_items, virtual_time};
use tokio::time::sleep;

use super::{BREAKS, RECEIVER, SECOND, SENDER, Totals, interrupt, noise, slow_down, staged, transfer, until};
use crate::value_copies::{fill, flip, key, value};

const WHOLE: usize = 2;
const KEYS: u64 = 600;
const HOUR: Duration = Duration::from_hours(1);
const RECEIVER_DIR: &str = "/data/b/trees/t";

fn limits(values_on_disk: bool) -> Limits {
    Limits { values_on_disk, value_buffer_bytes: 16 * 1024, snapshot_chunk_bytes: 4096, ..Limits::default() }
}

/// Returns running sites that agree on `KEYS` values.
async fn filled(seed: u64, sites: usize, configure: impl FnOnce(&mut World)) -> World {
    let mut world = World::with_limits(seed, sites, &limits(true));
    configure(&mut world);
    world.start_all().await;
    fill(&world.tree(SENDER), 0..KEYS).await;
    sleep(10 * SECOND).await;
    world
}

/// Makes one write of each kind.
async fn change(world: &World, tree: &Tree) {
    let number = || world.random.below(KEYS);
    let near = || format!("{}/{}", key(number()), world.random.below(3));
    let length = 8 << world.random.below(11);
    tree.put(near(), noise(world, length)).await.unwrap();
    tree.put(key(number()), noise(world, 64)).await.unwrap();
    tree.put_with(near(), "expires", PutOptions { ttl: Some(HOUR) }).await.unwrap();
    tree.delete(key(number())).await.unwrap();
    let first = number();
    tree.delete_range(key(first), key(first + 2)).await.unwrap();
    tree.increment(format!("value counter {}", world.random.below(4)), 1).await.unwrap();
    tree.stream("value/items").append(noise(world, 32)).await.unwrap();
}

/// Returns all sums of the receiver, and prepares both sides for a seed by difference.
async fn sums(receiver: &Tree, reader: &mut dyn SeedReader, staging: &mut dyn Staging) -> Vec<u8> {
    let (range_bytes, mut all) = (receiver.seed_range_bytes(), Vec::new());
    assert!(range_bytes > 0, "the receiver has fallen back to a whole seed");
    reader.begin_difference(range_bytes).await.unwrap();
    staging.begin_difference(range_bytes).await;
    while let Some(sums) = staging.next_sums().await.unwrap() {
        all.extend_from_slice(&sums);
    }
    all
}

async fn whole_seed(sender: &Tree, interest: &Interest) -> Vec<Bytes> {
    let (mut reader, mut pieces) = (LogView::seed(sender, interest, None).await.unwrap(), Vec::new());
    while let Some(piece) = reader.next().await.unwrap() {
        pieces.push(piece);
    }
    pieces
}

/// Returns three sites without links. The sender has newer writes than the others, and has reaped tombstones that they
/// still have.
async fn diverged(seed: u64, prefixes: &[&str]) -> World {
    let world = filled(seed, 3, |world| {
        let on_disk = [0; 3].map(|_| world.random.below(2) == 0);
        for (at, site) in world.sites.iter_mut().enumerate() {
            let reap_after = if at == SENDER { Duration::ZERO } else { HOUR };
            site.limit(|limits| {
                *limits = Limits { values_on_disk: on_disk[at], reap_after, ..limits.clone() }
            });
            if at != SENDER {
                site.configure(|tree| tree.interest = prefixes.iter().map(ToString::to_string).collect());
            }
        }
    })
    .await;
    let sender = world.tree(SENDER);
    for _ in 0..5 {
        change(&world, &sender).await;
    }
    let deleted = sender.delete(key(7)).await.unwrap();
    until(&world, "the sender has reaped", || sender.progress().reaped > deleted.hlc).await;
    (0..3).for_each(|at| world.isolate(at));
    for _ in 0..5 {
        change(&world, &sender).await;
    }
    // Later writes are newer than these, even if the clocks differ.
    sleep(40 * SECOND).await;
    world
}

async fn compare(seed: u64, prefixes: &[&str]) {
    let mut world = diverged(seed, prefixes).await;
    let (sender, interest) = (world.sites[SENDER].id().clone(), world.tree(RECEIVER).interest());
    let mut reader = LogView::seed(&world.tree(SENDER), &interest, None).await.unwrap();
    let whole = whole_seed(&world.tree(SENDER), &interest).await;
    let mut staging = world.tree(RECEIVER).stage(&sender, &[]).await.unwrap();
    let mut breaks = 0;
    loop {
        let sums = sums(&world.tree(RECEIVER), reader.as_mut(), staging.as_mut()).await;
        reader.add_sums(&sums);
        change(&world, &world.tree(SENDER)).await;
        let (written, deleted) = (key(world.random.below(KEYS)), key(world.random.below(KEYS)));
        for tree in [RECEIVER, WHOLE].map(|at| world.tree(at)).iter().filter(|_| prefixes.is_empty()) {
            tree.put(written.clone(), "during the seed").await.unwrap();
            tree.delete(deleted.clone()).await.unwrap();
        }
        let is_complete = transfer(reader.as_mut(), staging.as_mut(), 2 + world.random.below(2)).await;
        staging.suspend().await;
        if is_complete {
            break;
        }
        drop((reader, staging));
        breaks += 1;
        if breaks % 2 == 0 {
            world.kill_and_start(RECEIVER).await;
        }
        let token = world.tree(RECEIVER).seeds().partial_seed().expect("a part is stored").point.token;
        reader = world.tree(SENDER).resume_seed(&interest, None, &token).await.unwrap().expect("it resumes");
        staging = world.tree(RECEIVER).stage(&sender, &token).await.unwrap();
    }
    let file = Path::new(RECEIVER_DIR).join("seed/00000000000000000000.snap");
    let (rebuilt, chunks_end) =
        (read_whole(world.sites[RECEIVER].disk(), &file).unwrap(), staged(&world) as usize);
    assert!(breaks > 0 && chunks_end > rebuilt.len() * 9 / 10, "seed {seed}: {breaks} breaks");
    assert!(rebuilt[..chunks_end] == whole.concat()[..chunks_end], "seed {seed}: the bytes differ");
    let imported = staging.import().await.unwrap();
    let mut staging = world.tree(WHOLE).stage(&sender, &[]).await.unwrap();
    for piece in whole {
        staging.write(piece).await.unwrap();
    }
    assert_eq!(imported.rows, staging.import().await.unwrap().rows, "seed {seed}");

    let [by_difference, whole] = [RECEIVER, WHOLE].map(|at| world.tree(at)).map(|tree| {
        let rows = tree.scan(b"", None, usize::MAX).into_iter().map(|row| {
            (row.key, row.value, row.deadline_ms, Some(row.version).filter(|it| it.origin == sender.tag()))
        });
        let coverage = tree.progress().watermarks.origin(sender.tag()).cloned();
        let items = prefixes.is_empty().then(|| stream_items(&tree, "value/items"));
        (rows.collect::<Vec<_>>(), tree.stored_keys(), items, coverage)
    });
    assert!(by_difference == whole, "seed {seed}: the states differ");
}

#[test]
fn a_seed_by_difference_equals_a_whole_one() {
    for seed in seeds(2) {
        virtual_time(Box::pin(compare(seed, &[])));
        virtual_time(Box::pin(compare(seed, &["value 000", "value 002", "value 003", "value counter"])));
    }
}

/// Requests a seed as a site does that has fallen behind.
async fn request_seed(world: &World) {
    world.tree(RECEIVER).wish_for_seed(SeedWish { from: None }).await.unwrap();
    world.network.break_links(world.sites[SENDER].id(), world.sites[RECEIVER].id());
    world.network.heal_all();
}

#[test]
fn only_the_differences_travel_although_the_seed_is_interrupted_and_both_sites_write() {
    virtual_time(async {
        let in_small_steps = |world: &mut World| {
            slow_down(world, 1024);
            world.sites.iter_mut().for_each(|site| site.limit(|limits| limits.snapshot_chunk_bytes = 1024));
        };
        let (mut world, mut totals) = (filled(1, 2, in_small_steps).await, Totals::default());
        world.demand_convergence(120 * SECOND).await;
        world.isolate(RECEIVER);
        for number in (0..KEYS).step_by(10) {
            world.tree(SENDER).put(key(number), value(KEYS + number)).await.unwrap();
        }
        request_seed(&world).await;
        let size = KEYS * value(0).len() as u64;
        for (tenth, kind) in (1..).zip(BREAKS) {
            let goal = size * tenth / 10;
            until(&world, &format!("{goal} bytes are stored"), || staged(&world) >= goal).await;
            for at in [SENDER, RECEIVER] {
                world.tree(at).put(key(world.random.below(KEYS)), "during the seed").await.unwrap();
            }
            interrupt(&mut world, kind, &mut totals).await;
        }
        until(&world, "the seed is imported", || world.tree(RECEIVER).seed_wish().is_none()).await;
        world.demand_convergence(120 * SECOND).await;
        totals.add_run(&world);
        assert!(totals.resumed >= 7 && (size / 10..size / 3).contains(&totals.sent_bytes), "{totals:?}");
    });
}

#[test]
fn a_restored_site_gets_its_later_writes_by_difference_and_a_reseed_is_whole() {
    virtual_time(async {
        let mut world = filled(1, 2, |_| {}).await;
        let backup = world.sites[RECEIVER].take_backup().await.unwrap();
        world.tree(RECEIVER).put("later", "lost with the disk").await.unwrap();
        world.demand_convergence(120 * SECOND).await;
        world.sites[RECEIVER].crash().await;
        world.sites[RECEIVER].restore_backup(backup).await;
        world.start(RECEIVER).await;
        let sent = |world: &World| world.sites[SENDER].counter("tidewire_seed_sent_bytes_total");
        until(&world, "it is seeded", || world.sites[RECEIVER].counter("tidewire_reseeds_total") > 0).await;
        world.demand_convergence(120 * SECOND).await;
        assert!(sent(&world) < 32 * 1024, "{} bytes", sent(&world));

        world.cluster(RECEIVER).reseed("a", None).await.unwrap();
        until(&world, "the seed is imported", || world.tree(RECEIVER).seed_wish().is_none()).await;
        assert!(sent(&world) > KEYS * 1024);
    });
}

#[test]
fn a_damaged_value_counts_as_a_difference() {
    virtual_time(async {
        let world = filled(1, 2, |_| {}).await;
        world.tree(RECEIVER).spill_values().await.unwrap();
        world.isolate(RECEIVER);
        flip(world.sites[RECEIVER].disk(), RECEIVER_DIR, 7);
        request_seed(&world).await;
        until(&world, "the seed is imported", || world.tree(RECEIVER).seed_wish().is_none()).await;
        let sent = world.sites[SENDER].counter("tidewire_seed_sent_bytes_total");
        assert!((1024..32 * 1024).contains(&sent), "{sent} bytes");
    });
}

#[test]
fn after_a_chunk_that_does_not_match_its_digest_the_next_seed_is_whole() {
    virtual_time(async {
        let world = filled(1, 2, |_| {}).await;
        world.isolate(RECEIVER);
        let (sender, receiver) = (world.tree(SENDER), world.tree(RECEIVER));
        sender.put(key(0), "only on the sender").await.unwrap();
        let mut reader = LogView::seed(&sender, &Interest::all(), None).await.unwrap();
        let mut staging = receiver.stage(world.sites[SENDER].id(), &[]).await.unwrap();
        // Every later sum now stands for another range, as it would after a collision.
        let sums = sums(&receiver, reader.as_mut(), staging.as_mut()).await;
        reader.add_sums(&sums[8..]);
        let error = loop {
            let piece = reader.next().await.unwrap().expect("the mismatch is noticed before the end");
            if let Err(error) = staging.write(piece).await {
                break error;
            }
        };
        assert!(error.kind() == ErrorKind::Unavailable && error.to_string().contains("digest"), "{error}");
        drop((reader, staging));
        assert_eq!(receiver.seed_range_bytes(), 0);

        request_seed(&world).await;
        until(&world, "the seed is imported", || receiver.seed_wish().is_none()).await;
        assert!(world.sites[SENDER].counter("tidewire_seed_sent_bytes_total") > (KEYS - 1) * 1024);
        assert_eq!(receiver.digest().digest, sender.digest().digest);
        assert!(receiver.seed_range_bytes() > 0);
    });
}
