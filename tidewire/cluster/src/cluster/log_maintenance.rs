//! Holds and releases a log for its consumers, and runs the tasks that store their positions and collect garbage.

use std::sync::Arc;
use std::time::Duration;

use tidewire_core::cursors::{Consumer, Registry, Window};
use tidewire_core::error::Error;
use tidewire_core::gc::{Claim, Keeper, Retention};
use tidewire_core::id::TreeName;
use tidewire_core::logging::{RetryLog, log_at};
use tidewire_core::tasks::Tasks;
use tidewire_core::tree::{LogView, Tree};

/// How often positions of consumers are stored.
const FLUSH_EVERY: Duration = Duration::from_secs(1);

/// Stores positions once a second, until the tasks stop.
pub(super) fn keep_cursors(tasks: &Tasks, tree: &TreeName, cursors: Arc<Registry>) {
    let (stop, tree) = (tasks.stop_token(), tree.clone());
    tasks.spawn(format!("cursors of {tree}"), async move {
        let retries = RetryLog::default();
        loop {
            // Nothing ticks while no position moves.
            let due = async {
                cursors.unstored().await;
                tokio::time::sleep(FLUSH_EVERY).await;
            };
            tokio::select! {
                biased;
                () = stop.cancelled() => return,
                () = due => flush(&tree, &cursors, &retries).await,
            }
        }
    });
}

/// Stores positions now; a failure is logged, and the next call stores them.
pub(super) async fn flush(tree: &TreeName, cursors: &Registry, retries: &RetryLog) {
    if let Some(error) = retries.error_of(cursors.flush().await) {
        log_at!(retries.failed(), %tree, %error, "cannot store the positions of consumers; retrying in a second");
    }
}

/// Collects a log on its schedule, until the tasks stop.
pub(super) fn keep_collected(tasks: &Tasks, keeper: Keeper) {
    let name = format!("collector of {}", keeper.tree.identity().tree);
    tasks.spawn_until_stopped(name, keeper.run());
}

/// Makes a callback that retains a log for a consumer from a position on.
pub(super) fn hold(cursors: &Arc<Registry>, consumer: &str) -> tidewire_shipper::Hold {
    let (cursors, consumer) = (cursors.clone(), consumer.to_owned());
    Arc::new(move |cursor| _ = cursors.hold(&consumer, cursor))
}

/// Returns the range of valid positions in a tree's log.
pub(super) fn window(tree: &Tree) -> Window {
    let bounds = tree.bounds();
    // Consumers acknowledge only what they have read, and read only what is applied.
    Window { incarnation: tree.identity().incarnation, floor: bounds.first, head: tree.end().lsn }
}

/// Removes a consumer and returns the number of log bytes that were retained only for it.
pub(super) async fn release(tree: &Tree, registry: &Registry, consumer: &str) -> Result<u64, Error> {
    let known = registry.consumers();
    let others = known.iter().filter(|other| other.name != consumer).cloned().collect();
    let (all, others) = (of_consumers(tree, known), of_consumers(tree, others));
    let held = all
        .standings
        .iter()
        .any(|standing| standing.consumer == consumer && standing.claim != Claim::FellOff);
    registry.remove(consumer).await?;
    let freed = tree.bytes_after(all.keep).saturating_sub(tree.bytes_after(others.keep));
    Ok(if held { freed } else { 0 })
}

pub(super) fn of_consumers(tree: &Tree, consumers: Vec<Consumer>) -> Retention {
    Retention::of_consumers(consumers, tree.identity().incarnation, &tree.bounds())
}
