//! [`Cluster::batch`]: an atomic write to several trees.

use tidewire_core::cross_tree::CommittedBatch;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tree::Batch;

use crate::cluster::Cluster;

impl Cluster {
    /// Commits a batch in several trees atomically, if the conditions of all its parts hold. Each part is the name of
    /// an open tree and the [`Batch`] for that tree.
    ///
    /// Returns once all writes are durable and visible on this site. They share one version, and a reader on any site
    /// who has seen one of them finds the others. A part may consist of conditions alone, but it cannot append to a
    /// stream. A batch with a single part is the same as [`Tree::commit`](crate::Tree::commit).
    ///
    /// If the future is dropped or the process crashes, the batch is written either completely or not at all.
    ///
    /// # Examples
    ///
    /// ```
    /// # extern crate tidewire_cluster as tidewire;
    /// use tidewire::{Batch, Cluster, ClusterConfig, Condition};
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let dir = tempfile::tempdir()?;
    /// # let mut config = ClusterConfig::new("eu-west", dir.path());
    /// # config.listen.replication = "127.0.0.1:0".parse()?;
    /// let cluster = Cluster::open(config).await?;
    /// let (orders, inventory) = (cluster.tree("orders").await?, cluster.tree("stock").await?);
    ///
    /// let (mut order, mut stock) = (Batch::new(), Batch::new());
    /// order.require("order-17", Condition::Absent).put("order-17", "open");
    /// stock.put("reserved/order-17", "book");
    /// let committed = cluster.batch([("orders", order), ("stock", stock)]).await?;
    ///
    /// assert_eq!(orders.fetch("order-17").await?.unwrap().version, committed.version);
    /// assert_eq!(inventory.fetch("reserved/order-17").await?.unwrap().version, committed.version);
    /// # cluster.shutdown().await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// - `NotFound` if a tree is not open. A batch never creates a tree.
    /// - `Corrupt` if a tree is damaged.
    /// - `Invalid` if the batch writes nothing, names a tree twice, or appends to a stream.
    /// - `TooLarge` if it names more than 16 trees.
    /// - The error of [`Tree::commit`](crate::Tree::commit) if one tree rejects its part, for example because a
    ///   condition fails or the tree accepts no writes. Its source is a [`FailedPart`](crate::FailedPart).
    /// - `Unavailable` with the detail `OutcomeUnknown` if a disk fails. The batch may still take effect, as a whole.
    pub async fn batch<N: Into<String>>(
        &self,
        parts: impl IntoIterator<Item = (N, Batch)>,
    ) -> Result<CommittedBatch, Error> {
        let parts = parts.into_iter().map(|(name, batch)| (name.into(), batch)).collect();
        self.commit_parts(parts).await
    }

    /// Implements [`batch`](Self::batch) without generics.
    pub(in crate::cluster) async fn commit_parts(
        &self,
        parts: Vec<(String, Batch)>,
    ) -> Result<CommittedBatch, Error> {
        let mut found = Vec::with_capacity(parts.len());
        for (name, batch) in parts {
            let Some(tree) = self.find_tree(&name) else {
                self.0.trees.check_intact(&name)?;
                return Err(Error::new(
                    ErrorKind::NotFound,
                    format!("no tree {name:?} is open on {}", self.id()),
                ));
            };
            found.push((tree, batch));
        }
        self.0.context.coordinator.commit(found).await
    }
}
