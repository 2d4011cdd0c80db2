//! What the tests of sinks share.

use std::collections::BTreeMap;
use std::time::Duration;

use tidewire_cluster::Tree;
use tidewire_core::limits::Limits;

/// Logs that forget within seconds, and tombstones that go as soon as they may.
pub fn forgetful() -> Limits {
    Limits {
        gc_floor: Duration::from_millis(200),
        gc_ceiling: Duration::from_secs(1),
        snapshot_log_bytes: 4 * 1024,
        ..Limits::tiny()
    }
}

/// The keys that a tree holds, with their values.
pub fn values(tree: &Tree) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let rows = tree.scan(b"", None, usize::MAX).into_iter();
    rows.map(|row| (row.key.to_vec(), row.value.to_vec())).collect()
}
