//! Background tasks for each log that store the positions of its consumers and run garbage collection.

use std::sync::Arc;
use std::time::Duration;

use tidewire_core::cursors::Registry;
use tidewire_core::gc::Keeper;
use tidewire_core::id::TreeName;
use tidewire_core::tasks::Tasks;

/// How often positions of consumers are stored.
const FLUSH_EVERY: Duration = Duration::from_secs(1);

/// Stores positions once a second, until the tasks stop.
pub(in crate::cluster) fn keep_cursors(tasks: &Tasks, tree: &TreeName, cursors: Arc<Registry>) {
    let (stop, tree) = (tasks.stop_token(), tree.clone());
    tasks.spawn(format!("cursors of {tree}"), async move {
        loop {
            // Nothing ticks while no position moves.
            let due = async {
                cursors.unstored().await;
                tokio::time::sleep(FLUSH_EVERY).await;
            };
            tokio::select! {
                biased;
                () = stop.cancelled() => return,
                () = due => flush(&tree, &cursors).await,
            }
        }
    });
}

/// Stores positions now; a failure is logged, and the next call stores them.
pub(in crate::cluster) async fn flush(tree: &TreeName, cursors: &Registry) {
    if let Err(error) = cursors.flush().await {
        tracing::warn!(%tree, %error, "cannot store the positions of consumers; retrying in a second");
    }
}

/// Collects a log on its schedule, until the tasks stop.
pub(in crate::cluster) fn keep_collected(tasks: &Tasks, keeper: Keeper) {
    let name = format!("collector of {}", keeper.tree.identity().tree);
    tasks.spawn_until_stopped(name, keeper.run());
}

/// Makes a callback that retains a log for a consumer from a position on.
pub(in crate::cluster) fn hold(cursors: &Arc<Registry>, consumer: &str) -> tidewire_shipper::Hold {
    let (cursors, consumer) = (cursors.clone(), consumer.to_owned());
    Arc::new(move |cursor| _ = cursors.hold(&consumer, cursor))
}
