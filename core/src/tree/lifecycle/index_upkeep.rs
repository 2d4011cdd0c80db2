//! Sorts and merges the key index in the background, so that scans and range deletes find little left to do.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use crate::tasks::Tasks;
use crate::tree::Tree;
use crate::tree::write::applied_state::AppliedState;

/// The pause between two steps, in which writers have the state to themselves.
const STEP_PAUSE: Duration = Duration::from_millis(1);
/// The pause while writers are busy and no scan has asked for the new keys. A step blocks them for several milliseconds.
const BUSY_STEP_PAUSE: Duration = Duration::from_millis(100);
/// Writers are busy if they add this many records for each millisecond of a pause.
const BUSY_RECORDS_PER_MS: u128 = 16;
/// The period over which the arrival of new keys is measured.
const LOAD_PERIOD: Duration = Duration::from_millis(250);
/// This many new keys in a period are a bulk load. Sorting would slow it down, and so waits for its end or for a scan.
const LOAD_KEYS: usize = 1_024;

/// Starts the task. It sets no timer while the index has no work.
pub(super) fn start(tree: &Tree) {
    let (weak, work_due) = (Arc::downgrade(&tree.0), tree.0.applied.read().index_work_due());
    tree.0.tasks.spawn_until_stopped(format!("key index of {}", tree.0.identity.tree), async move {
        loop {
            work_due.notified().await;
            let parts = weak.upgrade().map(|tree| (tree.applied.clone(), tree.tasks.clone()));
            let Some((applied, tasks)) = parts else { return };
            catch_up(&applied, &tasks).await;
        }
    });
}

async fn catch_up(applied: &Arc<AppliedState>, tasks: &Tasks) {
    // New keys are sorted while the tree has fewer entries than this.
    let mut sort_below = 0;
    let (mut pause, mut last_lsn) = (STEP_PAUSE, u64::MAX);
    loop {
        let applied = applied.clone();
        let step = tasks.blocking(move || {
            let state = applied.read();
            let has_worked = state.merge_index_some()
                || (state.len() < sort_below && state.is_unsettled() && state.settle_some());
            (has_worked, state.is_unsettled().then(|| state.len()), state.next_lsn().get())
        });
        let Ok((has_worked, entries_if_unsettled, lsn)) = step.await else { return };
        let is_busy = u128::from(lsn.saturating_sub(last_lsn)) >= BUSY_RECORDS_PER_MS * pause.as_millis();
        last_lsn = lsn;
        pause = match (has_worked, entries_if_unsettled) {
            (true, Some(_)) if is_busy => BUSY_STEP_PAUSE,
            (true, _) => STEP_PAUSE,
            (false, Some(entries)) => {
                sort_below = entries + LOAD_KEYS;
                LOAD_PERIOD
            }
            (false, None) => return,
        };
        sleep(pause).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::MemDisk;
    use crate::id::Lsn;
    use crate::tree::store::NewEntry;
    use crate::tree::tests::Site;

    #[tokio::test(start_paused = true)]
    async fn new_keys_are_sorted_and_merged_without_a_scan() {
        let tree = Site::new("a", 1).open(Arc::new(MemDisk::new())).await.expect("opens");
        tree.put("first", "value").await.expect("written");
        let version = tree.get("first").expect("stored").version;
        for key in 0..50_000_u32 {
            tree.0.applied.write().place(&NewEntry::new(&key.to_be_bytes(), None, None, version, Lsn::ZERO));
        }
        assert!(tree.0.applied.read().is_unsettled());
        sleep(4 * LOAD_PERIOD).await;
        let state = tree.0.applied.read();
        assert!(!state.is_unsettled() && !state.merge_index_some());
    }

    #[tokio::test(start_paused = true)]
    async fn sorting_makes_way_for_busy_writers() {
        let mut site = Site::new("a", 1);
        // Tiny limits would start a snapshot, which sorts all keys.
        site.limits = crate::limits::Limits::default();
        let tree = site.open(Arc::new(MemDisk::new())).await.expect("opens");
        let version = tree.put("first", "value").await.expect("written");
        for key in 0..100_000_u32 {
            tree.0.applied.write().place(&NewEntry::new(&key.to_be_bytes(), None, None, version, Lsn::ZERO));
        }
        let end = tokio::time::Instant::now() + 2 * LOAD_PERIOD;
        while tokio::time::Instant::now() < end {
            let puts = (0..200).map(|key| tree.put(format!("busy{key}"), "value"));
            futures::future::try_join_all(puts).await.expect("written");
            sleep(STEP_PAUSE).await;
        }
        assert!(tree.0.applied.read().is_unsettled());
        sleep(4 * LOAD_PERIOD).await;
        assert!(!tree.0.applied.read().is_unsettled());
    }
}
