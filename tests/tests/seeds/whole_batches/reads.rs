//! With an exact seed, no fallible read shows half a batch within a tree, even if the sender is lost.

use std::cell::Cell;
use std::io::IoSlice;
use std::path::Path;
use std::time::Duration;

use tidewire_cluster::Tree;
use tidewire_core::disk::{Disk, OpenMode, read_whole};
use tidewire_core::tree::Transaction;
use tidewire_tests::{World, seeds, virtual_time};
use tokio::task::yield_now;
use tokio::time::sleep;

use super::super::{RECEIVER, SECOND, SENDER, slow_down, until};
use super::{ACCOUNTS, TOTAL, account, accounts, decode, open_accounts, total, transfer};

fn total_in(view: &mut Transaction<'_>) -> i64 {
    (0..ACCOUNTS).map(|number| decode(&view.get(account(number).as_bytes()).unwrap().unwrap())).sum()
}

/// Adds up the accounts with every kind of fallible read, and in a transaction. All of them start at the same moment.
async fn check_reads(seed: u64, tree: &Tree) {
    let page = async { total(&tree.fetch_page(b"account", None, (100, 1 << 20)).await.unwrap().rows) };
    let view = async { tree.fetch_view(total_in).await.unwrap() };
    let keys = async {
        let mut sum = 0;
        // The simulation has one thread, so nothing changes between reads that do not wait.
        for number in 0..ACCOUNTS {
            sum += decode(&tree.fetch(account(number)).await.unwrap().unwrap().value);
        }
        sum
    };
    let decided = async { tree.transact(|transaction| Ok(total_in(transaction))).await.unwrap().value };
    let totals = tokio::join!(biased; page, view, keys, decided);
    assert_eq!(totals, (TOTAL, TOTAL, TOTAL, TOTAL), "seed {seed}: a page, a view, keys and a transaction");
}

/// Makes the staged seed unreadable for a moment, so that its merge takes time.
async fn stall_merge(world: &World) {
    let (disk, path) =
        (world.sites[RECEIVER].disk(), Path::new("/data/b/trees/t/seed/00000000000000000000.snap"));
    let (bytes, file) = (read_whole(disk, path).unwrap(), disk.open(path, OpenMode::Write).unwrap());
    file.set_len(0).unwrap();
    sleep(SECOND / 10).await;
    file.write_all_at(&mut [IoSlice::new(&bytes)], 0).unwrap();
}

/// Reads whenever the infallible scan shows half of a batch, until the seed is imported. Returns how often it did.
async fn read_during_seed(world: &World, tree: &Tree) -> u64 {
    let (seed, mut torn) = (world.seed, 0);
    for _ in 0..60_000 {
        sleep(Duration::from_millis(1)).await;
        // A merge takes no virtual time, but lets other tasks run between its chunks.
        for _ in 0..4 {
            yield_now().await;
            if total(&accounts(tree)) != TOTAL {
                torn += 1;
                tokio::join!(biased; stall_merge(world), check_reads(seed, tree));
            }
        }
        if tree.seed_wish().is_none() && !tree.is_being_seeded() {
            return torn;
        }
    }
    panic!("seed {seed}: no seed was imported")
}

async fn run(seed: u64) {
    let mut world = World::new(seed, 2);
    slow_down(&world, 1024);
    world.start_all().await;
    let (sender, receiver) = (world.tree(SENDER), world.tree(RECEIVER));
    open_accounts(&sender).await;
    until(&world, "the accounts arrive", || total(&accounts(&receiver)) == TOTAL).await;
    world.isolate(RECEIVER);
    for _ in 0..8 {
        transfer(&sender, &world.random).await;
    }
    world.cluster(RECEIVER).reseed("a", None).await.unwrap();
    world.network.heal_all();

    let is_imported = Cell::new(false);
    let write = async {
        until(&world, "the seed begins", || receiver.is_being_seeded()).await;
        while !is_imported.get() {
            transfer(&sender, &world.random).await;
            sleep(Duration::from_millis(world.random.below(30))).await;
        }
    };
    let read = async {
        let torn = read_during_seed(&world, &receiver).await;
        world.isolate(RECEIVER);
        is_imported.set(true);
        torn
    };
    let ((), torn) = tokio::join!(biased; write, read);
    assert!(torn > 0, "seed {seed}: no read has met the merge");
    world.sites[SENDER].crash().await;
    sleep(SECOND).await;
    check_reads(seed, &receiver).await;
    world.kill_and_start(RECEIVER).await;
    check_reads(seed, &world.tree(RECEIVER)).await;
}

#[test]
fn no_fallible_read_shows_half_a_batch_even_if_the_sender_is_lost() {
    for seed in seeds(3) {
        virtual_time(Box::pin(run(seed)));
    }
}
