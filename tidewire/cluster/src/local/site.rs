//! [`LocalSite`], an in-process site that can be killed and restarted.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tidewire_connectors::tls::TlsFiles;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::transport::CuttableTransport;
use tidewire_core::tree::Tree;
use tokio::runtime::Runtime;

use super::loopback_transport;
use crate::cluster::Cluster;
use crate::config::{ClusterConfig, Consistency, Peer, TreeConfig};

/// The tree that is written to.
const TREE: &str = "demo";

/// A cluster on files below `dir`, listening on loopback.
pub struct LocalSite {
    name: &'static str,
    dir: PathBuf,
    consistency: Consistency,
    /// The TLS files for links, or `None` for plaintext.
    tls: Option<TlsFiles>,
    /// The peers in its configuration.
    peers: Vec<Peer>,
    address: String,
    transport: CuttableTransport,
    cluster: Option<Cluster>,
    tree: Option<Tree>,
}

impl LocalSite {
    /// Starts a cluster in a directory of its own.
    pub async fn start(name: &'static str, dir: &Path) -> Result<Self, Error> {
        Self::start_with(name, dir, Consistency::default()).await
    }

    /// Starts an empty site that is not ready until it has caught up with `peers`.
    pub async fn join(name: &'static str, dir: &Path, peers: Vec<Peer>) -> Result<Self, Error> {
        Self::begin(name, dir, Consistency::default(), None, peers).await
    }

    /// Starts a site whose links use TLS.
    pub async fn start_secured(name: &'static str, dir: &Path, tls: TlsFiles) -> Result<Self, Error> {
        Self::begin(name, dir, Consistency::default(), Some(tls), Vec::new()).await
    }

    /// Starts a site with the given consistency.
    pub async fn start_with(name: &'static str, dir: &Path, consistency: Consistency) -> Result<Self, Error> {
        Self::begin(name, dir, consistency, None, Vec::new()).await
    }

    async fn begin(
        name: &'static str,
        dir: &Path,
        consistency: Consistency,
        tls: Option<TlsFiles>,
        peers: Vec<Peer>,
    ) -> Result<Self, Error> {
        let mut site = Self {
            name,
            dir: dir.join(name),
            consistency,
            address: "127.0.0.1:0".to_owned(),
            transport: transport("127.0.0.1:0", tls.as_ref())?,
            tls,
            peers,
            cluster: None,
            tree: None,
        };
        site.open().await?;
        Ok(site)
    }

    /// Opens it again after [`kill`](Self::kill), at the same address.
    pub async fn open(&mut self) -> Result<(), Error> {
        let mut config = ClusterConfig::new(self.name, self.dir.clone());
        config.trees = vec![TreeConfig { consistency: self.consistency, ..TreeConfig::new(TREE) }];
        config.peers.clone_from(&self.peers);
        self.transport = transport(&self.address, self.tls.as_ref())?;
        let cluster = Cluster::builder(config).transport(Arc::new(self.transport.clone())).open().await?;
        self.address = cluster
            .replication_address()
            .ok_or_else(|| Error::new(ErrorKind::Unavailable, "the site has no replication address"))?;
        self.tree = Some(cluster.tree(TREE).await?);
        self.cluster = Some(cluster);
        Ok(())
    }

    /// Its name.
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// The cluster, while it runs.
    pub fn cluster(&self) -> Option<&Cluster> {
        self.cluster.as_ref()
    }

    /// The tree, while it runs.
    pub fn tree(&self) -> Option<&Tree> {
        self.tree.as_ref()
    }

    /// Adds another site as a peer.
    pub async fn connect(&self, other: &Peer) -> Result<(), Error> {
        match &self.cluster {
            Some(cluster) => cluster.add_peer(other.clone()).await,
            None => Ok(()),
        }
    }

    /// This site as a peer of others.
    pub fn as_peer(&self) -> Peer {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        Peer::new(self.name, format!("{scheme}://{}", self.address))
    }

    /// Breaks the links with another site.
    pub fn cut(&self, other: &str) -> Result<(), Error> {
        self.transport.cut(&ClusterId::new(other)?);
        Ok(())
    }

    /// Lets the links with another site be made again.
    pub fn heal(&self, other: &str) -> Result<(), Error> {
        self.transport.heal(&ClusterId::new(other)?);
        Ok(())
    }

    /// Delays every frame that arrives from another site.
    pub fn delay(&self, other: &str, delay: Duration) -> Result<(), Error> {
        self.transport.set_delay(&ClusterId::new(other)?, delay);
        Ok(())
    }

    /// Stops the site immediately, as a crash would.
    pub async fn kill(&mut self) {
        self.tree = None;
        if let Some(cluster) = self.cluster.take() {
            cluster.abort().await;
        }
    }

    /// Shuts it down cleanly.
    pub async fn shutdown(&mut self) -> Result<(), Error> {
        self.tree = None;
        match self.cluster.take() {
            Some(cluster) => cluster.shutdown().await,
            None => Ok(()),
        }
    }
}

fn transport(listen: &str, tls: Option<&TlsFiles>) -> Result<CuttableTransport, Error> {
    loopback_transport(listen, tls).map(CuttableTransport::new)
}

/// Makes every site send to every other one.
pub async fn connect_all(sites: &[LocalSite]) -> Result<(), Error> {
    for site in sites {
        for other in sites.iter().filter(|other| other.name() != site.name()) {
            site.connect(&other.as_peer()).await?;
        }
    }
    Ok(())
}

/// A runtime for the whole process.
pub fn runtime() -> Result<Runtime, Error> {
    tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .thread_keep_alive(Duration::from_secs(2))
        .build()
        .map_err(|error| {
            Error::new(ErrorKind::Unavailable, "cannot start the async runtime").with_source(error)
        })
}
