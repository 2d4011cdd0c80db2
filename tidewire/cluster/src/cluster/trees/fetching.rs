//! Fetches a tree once from an edge site, with the writes of the hubs, for `peers reseed`.

use std::sync::Arc;
use std::time::Duration;

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::tree::Tree;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::verification::Repairs;

/// How long the command waits for the result. A larger tree arrives in the background, as any seed does.
const RESULT_WAIT: Duration = Duration::from_secs(8);

impl Repairs {
    /// Merges an edge site's copy into a tree that has lost writes.
    pub(super) async fn fetch_from_edge_site(
        self: &Arc<Self>,
        tree: Tree,
        peer: ClusterId,
    ) -> Result<(), Error> {
        let name = tree.identity().tree.clone();
        if tree.check_complete().is_ok() {
            let message = format!(
                "{peer} may only read tree {name}, and this site is not waiting for lost writes of that tree"
            );
            return Err(Error::new(ErrorKind::Conflict, message));
        }
        let (repairs, (report, result)) = (self.clone(), oneshot::channel());
        self.context.tasks.spawn_until_stopped(format!("fetching tree {name} from {peer}"), async move {
            let fetched = repairs.fetch(&tree, &peer).await;
            let fetched = fetched
                .map_err(|error| error.reworded(format!("cannot fetch tree {name} from {peer}: {error}")));
            match &fetched {
                Ok(()) => tracing::info!(tree = %name, %peer, "fetched a tree from an edge site"),
                Err(error) => tracing::warn!(%error, "cannot fetch a tree"),
            }
            if fetched.is_err() && repairs.links.has_only_readers(&name) {
                tree.seeds().give_up_seed().await;
            }
            repairs.links.greet_again(&name);
            let _caller_is_gone = report.send(fetched);
        });
        timeout(RESULT_WAIT, result)
            .await
            .map_or(Ok(()), |sent| sent.unwrap_or_else(|_| Err(Error::shutting_down())))
    }

    async fn fetch(&self, tree: &Tree, peer: &ClusterId) -> Result<(), Error> {
        let name = &tree.identity().tree;
        let applier = self.trees.applier(name).ok_or_else(|| self.trees.no_tree(name.as_str()))?;
        let absent = || Error::new(ErrorKind::Unavailable, "it is not connected");
        let call =
            self.links.state.lock().shippers.get(&(peer.clone(), name.clone())).map(|shipper| shipper.call());
        let call = call.ok_or_else(absent)?.await.map_err(|error| absent().with_source(error))?;
        applier.fetch_copy(call, peer, &self.links.writers_of(name)).await
    }
}
