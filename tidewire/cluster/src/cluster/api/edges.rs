//! The [`Cluster`] methods with which a hub manages its edge sites.

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;

use crate::cluster::Cluster;
use crate::config::{EdgeSettings, certificate_names};
use crate::status::EdgeStatus;

/// The largest certificate that is passed on. A chain of three RSA certificates takes 6 KiB.
const MAX_CERTIFICATE_BYTES: usize = 32 * 1024;

impl Cluster {
    /// Returns the peers with `dial = "in"` that are not retired, with the most pressing first.
    pub fn edges(&self) -> Vec<EdgeStatus> {
        // Finding the problems takes a look at every tree.
        if !self.0.links.has_edge_sites() {
            return Vec::new();
        }
        self.listed_edges(&self.0.links.edge_sites(&self.0.links.status()), &self.problems_by_tree())
    }

    /// Sets the trees and hubs of an edge site, and gives it the right to read those trees here. Call it on every hub.
    ///
    /// The edge site applies the settings when it next connects, and removes its copy of a shared tree that they omit.
    /// [`edges`](Self::edges) shows whether it has, or why it cannot.
    ///
    /// # Errors
    /// - `NotFound` if there is no such peer.
    /// - `Invalid` if it is not an edge site, the settings are invalid, or one of the trees cannot be shared.
    /// - `Conflict` if it is sealed, this hub has newer settings, or its rights would change and the configuration lists it.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # extern crate tidewire_cluster as tidewire;
    /// use tidewire::config::{EdgeSettings, HubAddress, Peer, TreeConfig};
    ///
    /// # async fn example(hub: &tidewire::Cluster) -> Result<(), tidewire::Error> {
    /// let trees = ["shop-17", "catalogue", "prices"].map(TreeConfig::new).into();
    /// let hubs = vec![HubAddress::of(&Peer::new("hub", "https://hub.example:7400"))];
    /// hub.set_edge("shop-17", &EdgeSettings { number: 1, trees, hubs }).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn set_edge(&self, id: &str, settings: &EdgeSettings) -> Result<(), Error> {
        self.0.links.set_edge(&ClusterId::new(id)?, settings).await
    }

    /// Passes a renewed certificate, as PEM, to an edge site when it next connects.
    ///
    /// The edge site replaces its certificate file if the new one has the same key and names, and expires later.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such peer, and `Conflict` if it is sealed. Returns `Invalid` if it is not an edge
    /// site, or if this hub would not accept the certificate from it.
    pub async fn renew_edge(&self, id: &str, certificate: &str) -> Result<(), Error> {
        let id = ClusterId::new(id)?;
        let names = certificate_names([&self.0.links.edge_peer(&id)?].into_iter()).remove(&id);
        let invalid = |reason: &str| Error::new(ErrorKind::Invalid, format!("edge site {id}: {reason}"));
        if certificate.len() > MAX_CERTIFICATE_BYTES || certificate.contains("PRIVATE KEY") {
            return Err(invalid("give only its certificate and the intermediate ones, in at most 32 KiB"));
        }
        let identity =
            self.0.certificates.identify(certificate).map_err(|error| invalid(&error.to_string()))?;
        if let Some(names) = names.filter(|names| !names.proven_by(&identity)) {
            return Err(invalid(&format!("the certificate lacks {names}")));
        }
        self.0.links.renew_edge(&id, certificate, identity.expires_ms).await
    }

    #[cfg(feature = "server")]
    pub(crate) fn edge_settings(&self) -> std::collections::BTreeMap<String, EdgeSettings> {
        self.0.links.edge_settings().into_iter().map(|(id, settings)| (id.to_string(), settings)).collect()
    }
}
