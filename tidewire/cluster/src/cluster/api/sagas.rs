//! The sagas of a site. Their logic is in `tidewire_core::tree`; this file gives it the site's trees, coordinator and
//! retirements.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tidewire_core::cross_tree::PartTransaction;
use tidewire_core::error::Error;
use tidewire_core::id::{ClusterId, Version};
use tidewire_core::tree::{Saga, SagaHost, SagaInfo, SagaLocks, SagaPart, Tree};

use crate::cluster::Cluster;

impl Cluster {
    /// Returns this site's saga with this name, or a new one that expires after `timeout`.
    ///
    /// A new saga is stored by its first [`prepare`](Saga::prepare). An existing one keeps its deadline, and may have
    /// ended already. A program can therefore run the same calls again after a restart.
    ///
    /// # Errors
    /// Returns `Invalid` unless the name has 1 to 256 bytes and the timeout is between 1 ms and 30 days. Returns
    /// `Conflict` if another site is known to have begun a saga with this name.
    ///
    /// # Examples
    /// ```
    /// # extern crate tidewire_cluster as tidewire;
    /// use std::time::Duration;
    /// use tidewire::{Batch, Cluster, ClusterConfig};
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let dir = tempfile::tempdir()?;
    /// # let mut config = ClusterConfig::new("eu-west", dir.path());
    /// # config.listen.replication = ([127, 0, 0, 1], 0).into();
    /// # let cluster = Cluster::open(config).await?;
    /// let (orders, stock) = (cluster.tree("orders").await?, cluster.tree("stock").await?);
    /// let (mut order, mut reservation) = (Batch::new(), Batch::new());
    /// order.put("order-17", "paid");
    /// reservation.increment("sold/book", 2);
    ///
    /// let saga = cluster.saga("order-17", Duration::from_secs(60)).await?;
    /// saga.prepare("order", [("orders", order)]).await?;
    /// saga.prepare("reserve", [("stock", reservation)]).await?;
    /// assert!(orders.fetch("order-17").await?.is_none());
    ///
    /// saga.commit().await?;
    /// assert_eq!(orders.fetch("order-17").await?.unwrap().value, "paid");
    /// assert_eq!(stock.fetch("sold/book").await?.unwrap().value, "2");
    /// # cluster.shutdown().await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn saga(&self, name: &str, timeout: Duration) -> Result<Saga, Error> {
        Saga::begin(self.saga_host(), name, timeout)
    }

    /// Returns an existing saga of any site, whether it is open or has ended.
    ///
    /// `site` is the site that began it. Without it, this site's saga of that name is preferred.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such saga, and `Conflict` if `site` is needed to choose between several.
    pub fn find_saga(&self, name: &str, site: Option<&str>) -> Result<Saga, Error> {
        Saga::find(self.saga_host(), name, site)
    }

    /// Returns the open sagas of all sites, as far as they have been replicated here, sorted by name.
    pub fn open_sagas(&self) -> Vec<SagaInfo> {
        Saga::list(&self.trees())
    }

    /// Returns the site as sagas need it.
    #[doc(hidden)]
    pub fn saga_host(&self) -> Arc<dyn SagaHost> {
        Arc::new(ClusterSagas(self.clone()))
    }
}

struct ClusterSagas(Cluster);

#[async_trait]
impl SagaHost for ClusterSagas {
    fn id(&self) -> &ClusterId {
        self.0.id()
    }

    fn trees(&self) -> Vec<Tree> {
        self.0.trees()
    }

    fn damaged_trees(&self) -> BTreeMap<String, Error> {
        self.0.0.trees.damaged_trees()
    }

    fn check_all_sagas_known(&self) -> Result<(), Error> {
        self.0.0.trees.check_all_sagas_known()
    }

    fn locks(&self) -> &SagaLocks {
        &self.0.0.saga_locks
    }

    fn now_ms(&self) -> u64 {
        let clock = &self.0.0.context.clock;
        clock.shown_millis().max(clock.last().millis())
    }

    fn check_heir(&self, site: &ClusterId) -> Result<(), Error> {
        self.0.0.recovery_status.check_inherits_sagas(site)
    }

    fn own_notice(&self) -> u32 {
        self.0.0.recovery_status.notice_number(self.id())
    }

    async fn transact(&self, parts: Vec<SagaPart>) -> Result<Version, Error> {
        let parts: Vec<PartTransaction> = parts.into_iter().map(part_transaction).collect();
        Ok(self.0.0.context.coordinator.transact(parts).await?.version)
    }
}

fn part_transaction(SagaPart { tree, bytes, mut decide }: SagaPart) -> PartTransaction {
    PartTransaction {
        tree,
        bytes,
        decide: Box::new(move |transaction| decide(transaction).map(|()| Vec::new())),
    }
}
