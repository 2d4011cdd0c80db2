//! Tests the outcome, after a restart, of writes that failed when the log could not be repaired.

use std::sync::Arc;

use super::Site;
use crate::disk::{DiskFaults, DiskOperation, FaultyDisk, MemDisk};
use crate::error::{Error, ErrorDetail};

/// A write that failed on a disk with faults, and whether it is there after the process was killed.
async fn failed_write(fault: impl FnOnce(&DiskFaults)) -> (Error, bool) {
    let (mut site, memory, faults) = (Site::new("a", 1), MemDisk::new(), DiskFaults::from_seed(1));
    let disk = FaultyDisk::new(Arc::new(memory.clone()), faults.clone());
    let tree = site.open(Arc::new(disk)).await.expect("opens");
    tree.put("before", "1").await.expect("put");
    fault(&faults);
    let error = tree.put("k", "1").await.expect_err("the disk fails");
    let tree = site.open(Arc::new(memory.kill())).await.expect("opens again");
    assert!(tree.get("before").is_some());
    (error, tree.get("k").is_some())
}

#[tokio::test(start_paused = true)]
async fn a_write_that_was_not_synced_is_found_by_a_restart_and_its_caller_knows_that_it_may_be() {
    let (error, found) = failed_write(|faults| faults.fail_all(DiskOperation::Sync)).await;
    assert!(found, "the operating system had taken it");
    assert_eq!(error.detail(), Some(ErrorDetail::OutcomeUnknown), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_full_disk_has_no_write_that_it_refused_and_the_caller_knows() {
    let (error, found) = failed_write(DiskFaults::fill).await;
    assert!(!found);
    assert_eq!(error.detail(), None, "{error}");
    assert!(error.to_string().contains("did not happen"), "{error}");
}
