//! Tests that the writes of an older copy keep their effect when a seed makes the site repeat them.

use std::sync::Arc;

use super::tests::seed;
use crate::disk::MemDisk;
use crate::tree::tests::{Site, ready_groups};
use crate::tree::{ApplyTarget, Tree};

/// Returns an older copy of a site, and a peer that has the site's later writes to `k00` through `k19`.
async fn copy_and_peer() -> ([Site; 2], Tree, Tree) {
    let (mut a, mut b, disk) = (Site::new("a", 1), Site::new("b", 2), MemDisk::new());
    let original = a.open(Arc::new(disk.clone())).await.expect("opens");
    let peer = b.open(Arc::new(MemDisk::new())).await.expect("opens");
    original.put("first", "v").await.expect("written");
    let older = disk.copy();
    for number in 0..20 {
        original.put(format!("k{number:02}"), "lost").await.expect("written");
    }
    peer.enroll(&original.identity().cluster, original.identity().incarnation).await.expect("enrolled");
    peer.apply(ready_groups(&original).await).await.expect("applied");
    let copy = a.open(Arc::new(older)).await.expect("opens");
    copy.enroll(&peer.identity().cluster, peer.identity().incarnation).await.expect("enrolled");
    ([a, b], copy, peer)
}

#[tokio::test(start_paused = true)]
async fn a_repeated_range_delete_spares_the_values_that_were_written_after_it() {
    let (_sites, copy, peer) = copy_and_peer().await;
    copy.delete_range("k", "l").await.expect("deleted");
    for number in 0..200 {
        copy.put(format!("k-{number:03}"), vec![1; 1_000]).await.expect("written");
    }
    seed(&copy, &peer).await.expect("seeded");
    assert_eq!(copy.scan(b"k-", None, usize::MAX).len(), 200);
    assert_eq!(copy.scan(b"k", None, usize::MAX).len(), 200, "the older values stay deleted");
}

#[tokio::test(start_paused = true)]
async fn a_repeated_write_does_not_replace_what_a_client_writes_during_the_seed() {
    let (_sites, copy, peer) = copy_and_peer().await;
    let key = |number: u32| format!("own-{number:03}");
    for number in 0..300 {
        copy.put(key(number), "old").await.expect("written");
    }
    let client = async {
        for number in (0..300).rev() {
            copy.put(key(number), "new").await.expect("written");
        }
    };
    let (seeded, ()) = tokio::join!(seed(&copy, &peer), client);
    assert!(seeded.expect("seeded").rewritten > 0);
    let rows = copy.scan(b"own-", None, usize::MAX);
    assert_eq!(rows.iter().filter(|row| row.value == "new").count(), 300);
}
