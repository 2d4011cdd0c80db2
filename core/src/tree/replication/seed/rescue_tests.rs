//! Tests that the writes of an older copy keep their effect when a seed makes the site repeat them.

use std::sync::Arc;

use super::tests::seed;
use crate::disk::MemDisk;
use crate::error::ErrorKind;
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

#[tokio::test(start_paused = true)]
async fn a_repeated_range_delete_erases_no_write_that_is_acknowledged_during_the_seed() {
    let (_sites, copy, peer) = copy_and_peer().await;
    copy.delete_range("k", "l").await.expect("deleted");
    for number in 0..300 {
        copy.put(format!("k-{number:03}"), "old").await.expect("written");
    }
    let is_done = std::cell::Cell::new(false);
    let seeding = async {
        seed(&copy, &peer).await.expect("seeded");
        is_done.set(true);
    };
    let client = async {
        let (mut acknowledged, mut rejected) = (Vec::new(), 0);
        for number in (0..20_000).take_while(|_| !is_done.get()) {
            // These keys lie between the existing ones, all over the range.
            let key = format!("k-{:03}-{number}", number * 37 % 300);
            match copy.put(key.clone(), "new").await {
                Ok(_) => acknowledged.push(key),
                Err(error) => {
                    assert_eq!(error.kind(), ErrorKind::Unavailable, "{error}");
                    rejected += 1;
                }
            }
            // A rejected write takes no time, so let the seed run.
            tokio::time::sleep(std::time::Duration::from_millis(3)).await;
        }
        (acknowledged, rejected)
    };
    let ((), (acknowledged, rejected)) = tokio::join!(seeding, client);
    let lost: Vec<_> = acknowledged.iter().filter(|key| copy.get(key.as_str()).is_none()).collect();
    assert!(lost.is_empty(), "{lost:?}");
    assert!(rejected > 0, "no write coincided with the repetition");
    copy.put("after", "v").await.expect("writes are accepted again");
}

#[tokio::test(start_paused = true)]
async fn clients_that_write_without_a_pause_do_not_delay_a_seed() {
    let (_sites, copy, peer) = copy_and_peer().await;
    copy.put("own", "kept").await.expect("written");
    let is_done = std::cell::Cell::new(false);
    let seeding = async {
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        let seeded = seed(&copy, &peer).await.expect("seeded");
        is_done.set(true);
        seeded
    };
    let client = async |key: &'static str| {
        for number in 0..2_000 {
            copy.put(key, number.to_string()).await.expect("written");
            if is_done.get() {
                return assert_eq!(copy.get(key).expect("it exists").value, number.to_string());
            }
        }
        panic!("the seed is waiting for the clients to stop");
    };
    let (seeded, ..) = tokio::join!(seeding, client("one"), client("two"), client("three"));
    assert!(seeded.rewritten > 0 && copy.get("own").is_some() && copy.get("k19").is_some());
}
