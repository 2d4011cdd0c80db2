//! Ends or restarts all links of one tree.

use tidewire_core::error::Error;
use tidewire_core::id::TreeName;
use tidewire_core::random::Random;

use super::links::Links;
use crate::config::TreeConfig;

impl Links {
    /// Ends all links of a tree, both ways.
    pub(in crate::cluster) async fn close_tree(&self, tree: &TreeName) {
        let _one = self.changing.lock().await;
        self.end_shippers_of(tree).await;
        if let Some(server) = self.server() {
            server.close_tree(tree);
        }
        let enrolled = self.state.lock().trees.remove(tree);
        if let Some(enrolled) = enrolled {
            enrolled.applier.stop();
        }
    }

    /// Stops every shipper of a tree and forgets it.
    pub(in crate::cluster) async fn end_shippers_of(&self, tree: &TreeName) {
        let ended: Vec<_> = {
            let state = self.state.lock();
            let of_tree = state.shippers.iter().filter(|((_, name), _)| name == tree);
            of_tree.map(|((peer, _), shipper)| (peer.clone(), shipper.clone())).collect()
        };
        futures::future::join_all(ended.iter().map(|(_, shipper)| shipper.stop())).await;
        self.state.lock().shippers.retain(|(_, name), _| name != tree);
        self.mailboxes.end_links(|_, name| name == tree).await;
        for (peer, _) in ended {
            self.shipper_metrics.forget(tree, &peer);
        }
    }

    /// Restarts a tree's shippers with its new latency probe interval.
    pub(in crate::cluster) async fn probe(
        &self,
        settings: &TreeConfig,
        random: &Random,
    ) -> Result<(), Error> {
        let name = TreeName::new(&settings.name)?;
        let _one = self.changing.lock().await;
        self.flows.know(settings);
        self.end_shippers_of(&name).await;
        self.start_missing(random).await
    }
}
