//! Starts a site that serves its data to clients, and contacts nothing else.
//!
//! This start lists what an isolated site does, so background work that is added to the ordinary start stays off here.
//! The trees never learn who their peers are, and therefore assume that everything in them is still needed. The HTTP API
//! refuses the admin commands that change anything.

use futures::future::BoxFuture;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tree::{GateReason, Tree, TreeHome};

use super::peers::registry::PeerRegistry;
use crate::cluster::Cluster;
use crate::config::BackupSettings;

impl Cluster {
    /// Opens the trees. Call it once the stored trees, retirements and restore mark have been read.
    #[inline(never)]
    pub(super) fn open_isolated(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let links = &self.0.links;
            let stored_peers = PeerRegistry::read(links.context.meta.as_ref()).await?;
            let has_peers =
                !self.0.context.config().peers.is_empty() || stored_peers.active().next().is_some();
            let (stored, is_restored) =
                (self.0.trees.stored_trees(), self.0.recovery_status.catching_up().is_some());
            let is_new = stored.is_empty() && !is_restored;
            self.0.context.change_config(|config| {
                (config.peers, config.sinks, config.sources) = Default::default();
                config.backup = BackupSettings::default();
                config.trees.extend(config.lacking_trees());
                // Only the peers can say which log a missing tree had, so it must not get a new one.
                config.trees.retain(|tree| is_new || stored.contains(&tree.name));
            });
            self.0.context.clock.declare_peers(Some(&[]));
            self.0.lifecycle.open_trees(&self.0.context.config()).await?;
            self.0.lifecycle.open_remembered_trees().await?;
            self.0.lifecycle.complete_last_batches().await?;
            self.0.lifecycle.guard_against_drills(&self.trees()).await?;
            for site_tree in self.0.trees.open() {
                self.0.lifecycle.connect_tree(&site_tree).await?;
            }
            // The file of a drill may leave out peers, but their positions in the logs still reveal them.
            let is_alone = !has_peers && links.unlisted_holders().is_empty();
            for tree in self.trees() {
                tree.declare_alone(is_alone);
                serve_locally(&tree, is_restored, is_alone);
            }
            self.watch_directory();
            self.0.log_ends.watch_log_ends();
            tracing::info!("isolated: no links, mailboxes, sinks, sources, webhooks or backups will run");
            Ok(())
        })
    }
}

/// Makes a tree answer reads here, and refuse the writes that would need the consent of other sites.
fn serve_locally(tree: &Tree, is_restored: bool, is_alone: bool) {
    let name = &tree.identity().tree;
    let obstacle = match tree.home() {
        _ if is_restored => {
            Some("it was restored without --alone, so peers may have newer writes".to_owned())
        }
        TreeHome::Elsewhere(home) => Some(format!("the home of the tree is {home}")),
        TreeHome::Waiting(_) if !is_alone => Some("its peers cannot confirm that it is the home".to_owned()),
        _ => None,
    };
    if let Some(obstacle) = obstacle {
        let message = format!("tree {name} is read-only on this isolated site, because {obstacle}");
        tree.set_gate(
            GateReason::Isolated,
            Some(Error::new(ErrorKind::Unavailable, message).needing_operator()),
        );
    }
    if !tree.home().accepts_writes() {
        // The Redis port would otherwise pass its clients on, even for reads. This is not stored.
        tree.set_home(TreeHome::Here);
    }
}
