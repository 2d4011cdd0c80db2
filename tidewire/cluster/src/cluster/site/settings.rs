//! Applies a changed configuration to a node, whether it owns the site or stands by.

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::limits::Limits;
use tidewire_site::store::NamedStore;

use super::node::SiteNode;
use crate::cluster::Cluster;
use crate::config::{ClusterConfig, needs_restart};

/// Returns the sorted names of the trees in a configuration.
pub(super) fn configured_trees(config: &ClusterConfig) -> Vec<String> {
    let mut names: Vec<String> = config.trees.iter().map(|tree| tree.name.clone()).collect();
    names.sort_unstable();
    names
}

impl SiteNode {
    /// Replaces the configuration with which this node opens the site next time. Use it while the node stands by, and
    /// [`Cluster::reload`] while it owns the site.
    ///
    /// Trees, peers, sinks, sources, transports, new stores and most of `[limits]` and `[log]` are applied. Returns the
    /// keys of the other settings that have changed, which need a restart.
    ///
    /// # Errors
    /// Returns `Invalid` if the configuration is invalid or a new store cannot be opened. Nothing is changed.
    pub fn reload(&self, wanted: ClusterConfig) -> Result<Vec<String>, Error> {
        let mut template = self.0.template.lock();
        let wanted = wanted
            .validate_with(&template.types)
            .map_err(|error| Error::new(ErrorKind::Invalid, error.to_string()))?;
        let mut next = template.config.clone();
        let mut added = Vec::new();
        for (name, settings) in wanted.stores.iter().filter(|(name, _)| self.named_store(name).is_err()) {
            added.push(self.0.store_metrics.wrap(&template.types.open_store(&wanted, name)?));
            next.stores.insert(name.clone(), settings.clone());
        }
        // The running limits change only once the new settings are known to be valid.
        next.reload_limits(&wanted, &Limits::default());
        next.trees.clone_from(&wanted.trees);
        next.unlisted.clone_from(&wanted.unlisted);
        next.peers.clone_from(&wanted.peers);
        next.sinks.clone_from(&wanted.sinks);
        next.sources.clone_from(&wanted.sources);
        next.tokens.clone_from(&wanted.tokens);
        next.listen.token_file.clone_from(&wanted.listen.token_file);
        next.transports.clone_from(&wanted.transports);
        next.ignored_release.clone_from(&wanted.ignored_release);
        let keys = needs_restart(&next, &wanted);
        // A setting that waits for a restart may name a tree that is gone. The next takeover must not fail on that.
        let next = next.validate_with(&template.types).map_err(|error| {
            let message = format!("the new settings take effect only together with a restart: {error}");
            Error::new(ErrorKind::Invalid, message)
        })?;
        if let Some(limits) = &template.limits {
            template.config.clone().reload_limits(&next, limits);
        }
        self.add_stores(added);
        self.0.node.set_settings_checksum(next.shared_checksum());
        self.0.node.set_configured_trees(configured_trees(&next));
        template.config = next;
        Ok(keys)
    }

    fn add_stores(&self, added: Vec<NamedStore>) {
        if !added.is_empty() {
            let stores = [self.0.stores.get(), added].concat();
            self.0.node.set_other_stores(stores.clone());
            self.0.stores.set(stores);
        }
    }

    /// Returns the store called `name`.
    pub(super) fn named_store(&self, name: &str) -> Result<NamedStore, Error> {
        let stores = self.0.stores.get();
        stores.iter().find(|store| store.name == name).cloned().ok_or_else(|| {
            let known: Vec<&str> = stores.iter().map(|store| store.name.as_str()).collect();
            let message = format!(
                "there is no store {name:?}; add [stores.NAME] on every node and send SIGHUP, or use one of: {}",
                known.join(", ")
            );
            Error::new(ErrorKind::Invalid, message)
        })
    }

    pub(super) fn settings_checksum(&self) -> u64 {
        self.0.template.lock().config.shared_checksum()
    }
}

impl Cluster {
    /// Passes a new configuration on to the node. A reload is also the operator's confirmation that it is current.
    pub(in crate::cluster) async fn reload_node(&self, wanted: &ClusterConfig) -> Result<(), Error> {
        let Some(tenure) = &self.0.tenure else { return Ok(()) };
        tenure.node.reload(wanted.clone())?;
        let stores = tenure.node.0.template.lock().config.stores.clone();
        self.0.context.change_config(|config| config.stores = stores);
        tenure.shared.confirm_settings(tenure.node.settings_checksum()).await
    }
}
