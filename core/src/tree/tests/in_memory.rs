//! Runs the model test on an in-memory log, with one and with many groups in flight.

use std::sync::Arc;

use super::Site;
use super::run::{Other, Run};
use crate::disk::MemDisk;
use crate::error::{ErrorKind, StorageErrorKind};
use crate::feed::{FeedError, FeedSource};
use crate::id::Lsn;
use crate::testing::Seeds;
use crate::wal::{MemSource, WalCall, WalFault, WalFaults};

#[tokio::test(start_paused = true)]
async fn the_tree_agrees_with_the_model_on_any_log_however_many_groups_are_in_flight() {
    let mut seeds =
        Seeds::fixed("the_tree_agrees_with_the_model_on_any_log_however_many_groups_are_in_flight", 5);
    let mut figures = [0; 4];
    while let Some(seed) = seeds.next() {
        for in_flight in [1, 2, 16] {
            let mut run = Run::in_memory(seed, Other::new(seed, 40).await, in_flight).await;
            for _ in 0..80 {
                run.step().await;
            }
            run.crash().await;
            seeds.did(run.writes());
            for (sum, figure) in figures.iter_mut().zip(run.figures) {
                *sum += figure;
            }
        }
    }
    println!("{} acknowledged, {} failed, {} openings by a snapshot", figures[0], figures[1], figures[2]);
    assert!(figures[0] > 0 && figures[2] > 0, "the run is too tame");
}

#[tokio::test(start_paused = true)]
async fn a_tree_sees_the_faults_of_its_log_and_has_no_files_of_it() {
    let (mut site, disk, faults) = (Site::new("a", 1), MemDisk::new(), WalFaults::from_seed(1));
    site.limits.recent_bytes = 0;
    site.memory = Some((MemSource::new(2), faults.clone()));
    let tree = site.open(Arc::new(disk.clone())).await.expect("opens");
    for at in 0..20 {
        tree.put(format!("k{at}"), "v").await.expect("written");
    }
    faults.order(WalCall::Read, 1, WalFault::Fail(StorageErrorKind::Io));
    let mut reader = tree.feed(tree.cursor_at(Lsn::ZERO));
    let failed = reader.next().await.expect_err("the log cannot be read");
    assert!(matches!(failed, FeedError::Failed(error) if error.kind() == ErrorKind::Unavailable));
    reader.next().await.expect("the next reading goes well");
    let refused = tree.files().await.expect_err("a backup copies files");
    assert_eq!(refused.kind(), ErrorKind::Refused, "{refused}");
    let tree = site.open(Arc::new(disk.kill())).await.expect("opens again");
    assert_eq!(tree.size().entries, 20);
}

#[tokio::test(start_paused = true)]
async fn a_tree_whose_log_is_gone_is_not_opened_with_less() {
    let (mut site, disk) = (Site::new("a", 1), MemDisk::new());
    site.memory = Some((MemSource::new(1), WalFaults::from_seed(1)));
    let tree = site.open(Arc::new(disk.clone())).await.expect("opens");
    tree.put("k", "v").await.expect("written");
    tree.snapshot().await.expect("taken");
    site.memory = Some((MemSource::new(1), WalFaults::from_seed(1)));
    let refused = site.open(Arc::new(disk.kill())).await.expect_err("the log is another one");
    assert_eq!(refused.kind(), ErrorKind::Corrupt, "{refused}");
    assert!(refused.to_string().contains("memory:t"), "it says where the log should be: {refused}");
}
