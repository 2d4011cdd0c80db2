//! The writers and producers that run on every site.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_cluster::{StreamPosition, StreamStart, Tree};
use tidewire_core::random::Random;
use tidewire_tests::Client;
use tokio::time::sleep;

use super::ledger::{Item, Ledger, Write};
use super::{FIRST_ITEM, SECOND};

/// Waits for a random time, and then for the ledger to be open. Returns a unique number.
async fn next_turn(ledger: &Mutex<Ledger>, random: &Random, longest_millis: u64) -> u64 {
    loop {
        sleep(Duration::from_millis(1 + random.below(longest_millis))).await;
        let mut ledger = ledger.lock();
        if ledger.is_open {
            ledger.issued += 1;
            return ledger.issued;
        }
    }
}

/// Writes new keys, and waits for a second replica of some. In between, it sets and deletes keys that all sites share.
pub(super) async fn write(client: Client, ledger: Arc<Mutex<Ledger>>, random: Random) {
    let tree = &client.tree;
    loop {
        let number = next_turn(&ledger, &random, 2_500).await;
        let shared = format!("shared/{}", random.below(3));
        match random.below(6) {
            0 => _ = tree.delete(shared).await,
            1 | 2 => _ = tree.put(shared, client.padded(&number.to_string())).await,
            _ => {}
        }
        let key = format!("{}/{number}", if random.chance(0.5) { "eu" } else { "us" });
        let Ok(version) = client.put_unique(key.clone()).await else { continue };
        ledger.lock().writes.push(Write::acknowledged(tree, key, version));
        if random.chance(0.5)
            && tree.wait_for_replicas(version, 2, SECOND).await.is_ok_and(|sites| sites >= 2)
        {
            let (sites, mut ledger) = (tree.stability().sites_with(version), ledger.lock());
            assert!(sites.len() >= 2, "only {sites:?} count for a write that has two replicas");
            if let Some(write) = ledger.writes.iter_mut().rfind(|write| write.version == version) {
                write.counted = sites;
            }
        }
    }
}

/// Appends items to one stream, wherever its home is. An append that fails may have happened, and is not repeated.
pub(super) async fn produce(client: Client, path: &'static str, ledger: Arc<Mutex<Ledger>>, random: Random) {
    loop {
        let number = next_turn(&ledger, &random, 10_000).await;
        let value = client.padded(&format!("{}-{number}", client.tree.identity().cluster));
        let asked = home(&client.tree, path);
        if let Ok(position) = client.append(path, value.clone()).await {
            // The stream may have moved in the meantime, and the item may not have arrived here yet.
            let had_stream = asked.is_some();
            let home = writer_of(&client.tree, path, position).or(asked);
            ledger.lock().answered.push((Item { path, position, value: value.into() }, home, had_stream));
        }
    }
}

/// Returns the home of a stream, unless the site lacks the stream or is new and has created another at the same path.
fn home(tree: &Tree, path: &str) -> Option<String> {
    let first = tree.stream(path).read(StreamStart::Beginning).ok()?.take().ok()??;
    (first.value == FIRST_ITEM).then_some(())?;
    tree.stream(path).local_info().expect("readable").map(|info| info.home)
}

fn writer_of(tree: &Tree, path: &str, position: StreamPosition) -> Option<String> {
    let mut reader = tree.stream(path).read(StreamStart::Beginning).ok()?;
    let item = std::iter::from_fn(|| reader.take().ok()?).find(|item| item.position == position)?;
    Some(tree.origin_name(item.version.origin))
}
