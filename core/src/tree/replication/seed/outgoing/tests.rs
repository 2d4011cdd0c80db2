//! Tests when a seed has a spool, when that is removed, and what bounds the memory of a scan.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::sleep;

use super::super::giving::Giving;
use super::super::resume::RESUME_WINDOW;
use crate::disk::{Disk, DiskFaults, DiskOperation, FaultyDisk, MemDisk, OpenMode};
use crate::error::Error;
use crate::id::OriginTag;
use crate::record::Interest;
use crate::tree::tests::Site;
use crate::tree::{SeedReader, Tree};

const RECEIVER: OriginTag = OriginTag::new(7);
const MOMENT: Duration = Duration::from_millis(1);

/// Writes 80 values, which together exceed the limit of saved entries.
async fn write_all(tree: &Tree) {
    for number in 0..80 {
        tree.put(format!("key {number:02}"), vec![1; 1_000]).await.unwrap();
    }
}

async fn sender(disk: Arc<dyn Disk>) -> (Site, Tree) {
    let mut site = Site::new("a", 1);
    site.limits.snapshot_log_bytes = 1 << 30;
    let tree = site.open(disk).await.unwrap();
    write_all(&tree).await;
    (site, tree)
}

fn give(tree: &Tree) -> Giving {
    let mut seed = tree.seeds().give_seed(&Interest::all(), None).unwrap();
    seed.set_receiver(RECEIVER);
    seed
}

/// Reads a seed to its end, and returns its last resume token.
async fn read_all(seed: &mut Giving) -> Result<Option<Bytes>, Error> {
    let mut token = None;
    while seed.next().await?.is_some() {
        token = seed.take_resume_point().map(|point| point.token).or(token);
    }
    Ok(token)
}

async fn files(tree: &Tree) -> Vec<String> {
    sleep(MOMENT).await;
    tree.0.seeds.disk().list(&tree.seeds().seed_dir()).unwrap_or_default()
}

#[tokio::test(start_paused = true)]
async fn a_receiver_has_one_spool_until_it_is_released_or_expires() {
    let disk = MemDisk::new();
    let (mut site, tree) = sender(Arc::new(disk.clone())).await;
    give(&tree).next().await.unwrap();
    assert_eq!(files(&tree).await.len(), 0, "no resume point was taken");
    read_all(&mut give(&tree)).await.unwrap();
    sleep(Duration::from_secs(5)).await;
    tree.seeds().release_seeds(&|receiver| receiver == RECEIVER);
    assert_eq!(files(&tree).await.len(), 0);

    read_all(&mut give(&tree)).await.unwrap();
    let (first, tree) = (files(&tree).await, site.open(Arc::new(disk.crash(1))).await.unwrap());
    assert_eq!((first.len(), &files(&tree).await), (1, &first));
    read_all(&mut give(&tree)).await.unwrap();
    let second = files(&tree).await;
    assert!(second.len() == 1 && second != first, "{second:?}");
    sleep(RESUME_WINDOW + Duration::from_secs(6)).await;
    assert_eq!(files(&tree).await.len(), 0);
}

#[tokio::test(start_paused = true)]
async fn an_unfinished_or_truncated_spool_is_removed_when_the_tree_opens() {
    for is_complete in [false, true] {
        let disk = MemDisk::new();
        let (mut site, tree) = sender(Arc::new(disk.clone())).await;
        let mut seed = give(&tree);
        seed.next().await.unwrap();
        if is_complete {
            let file =
                disk.open(&tree.seeds().seed_dir().join(&files(&tree).await[0]), OpenMode::Write).unwrap();
            file.set_len(file.len().unwrap() - 20).unwrap();
            assert!(read_all(&mut seed).await.is_err(), "the seed must not seem to end early");
        }
        let left = disk.kill();
        assert_eq!(left.list(&tree.seeds().seed_dir()).unwrap().len(), 1);
        let tree = site.open(Arc::new(left)).await.unwrap();
        assert_eq!(files(&tree).await.len(), 0, "complete: {is_complete}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_disk_loses_the_spool_and_sends_directly_until_too_many_keys_change() {
    let disk = MemDisk::new();
    let (_site, tree) = sender(Arc::new(disk.clone())).await;
    read_all(&mut give(&tree)).await.unwrap();
    disk.set_quota(16 << 20);
    sleep(Duration::from_secs(6)).await;
    assert_eq!(files(&tree).await.len(), 0);
    assert_eq!(read_all(&mut give(&tree)).await.unwrap(), None);

    let mut seed = give(&tree);
    seed.next().await.unwrap();
    write_all(&tree).await;
    assert!(read_all(&mut seed).await.unwrap_err().to_string().contains("free disk space"));
}

#[tokio::test(start_paused = true)]
async fn after_a_spool_has_failed_the_next_seed_does_without_one() {
    let faults = DiskFaults::from_seed(1);
    let (_site, tree) = sender(Arc::new(FaultyDisk::over_memory(MemDisk::new(), faults.clone()))).await;
    faults.fail_all(DiskOperation::Rename);
    assert!(read_all(&mut give(&tree)).await.is_err());
    assert_eq!(read_all(&mut give(&tree)).await.unwrap(), None);
    assert_eq!(files(&tree).await.len(), 0);
}

#[tokio::test(start_paused = true)]
async fn writers_wait_while_a_scan_has_saved_too_many_entries() {
    let (_site, tree) = sender(Arc::new(MemDisk::new())).await;
    let mut seed = give(&tree);
    seed.next().await.unwrap();
    // This changes the keys at once, before the scan's next step.
    for number in 0..80 {
        assert!(tree.0.applied.write().remove_entry(format!("key {number:02}").as_bytes()));
    }
    let mut has_waited = false;
    for _ in 0..50 {
        tokio::task::yield_now().await;
        has_waited |= futures::FutureExt::now_or_never(tree.0.writer.unpaused()).is_none();
    }
    assert!(has_waited);
    tree.put("key", "value").await.unwrap();
    assert!(read_all(&mut seed).await.unwrap().is_some());
}
