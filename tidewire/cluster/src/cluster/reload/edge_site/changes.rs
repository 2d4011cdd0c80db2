//! Checks new settings from a hub, and changes the running edge site to match them.

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::TreeName;
use tidewire_core::meta::keys;
use tidewire_core::tree::LogView;

use super::applied::{AppliedSettings, Layout};
use crate::cluster::Cluster;
use crate::cluster::reloaded::Reloaded;
use crate::cluster::site_tree::EntrySource;
use crate::cluster::trees::changes::ChangePhase;
use crate::config::{ClusterConfig, EdgeSettings};

fn refuse<T>(reason: String) -> Result<T, Error> {
    Err(Error::new(ErrorKind::Refused, reason))
}

impl Cluster {
    pub(super) async fn adopt_edge_settings(&self, wanted: EdgeSettings, hub: String) -> Result<(), Error> {
        let _one = self.0.context.reloading.lock().await;
        let number = wanted.number;
        let mut next = self.plan_edge_change(wanted).await?;
        next.sent_by = hub;
        self.switch_edge_settings(next).await?;
        tracing::info!(number, "applied new settings from a hub");
        Ok(())
    }

    /// Returns the state after a change, unless the change would harm this site.
    pub(super) async fn plan_edge_change(&self, wanted: EdgeSettings) -> Result<AppliedSettings, Error> {
        let (site, listed) = (self.id().as_str(), self.0.edge_site.listed.lock().clone());
        let (applied, Some(model)) = (self.0.edge_site.applied.get(), listed.hubs(site).next()) else {
            return refuse("the configuration lists no hub".to_owned());
        };
        wanted.problem(site, self.0.links.dials_urls).map_or(Ok(()), refuse)?;
        for hub in &wanted.hubs {
            if listed.peers.iter().any(|peer| peer.id == hub.id && !peer.is_hub_of(site)) {
                return refuse(format!(
                    "the configuration lists {} as a peer with other rights than a hub's",
                    hub.id
                ));
            }
            if model.uses_tls() && !hub.urls.iter().all(|url| url.starts_with("https://")) {
                return refuse(format!("the addresses of {} must begin with https://", hub.id));
            }
        }
        let running = applied.layout(site, &listed);
        let shared = running.shared_trees(site);
        for settings in &wanted.trees {
            let (name, tree) = (&settings.name, self.find_tree(&settings.name));
            let is_local = running.trees.iter().any(|tree| tree.name == *name)
                || self.0.context.meta.get(&keys::TREE.of(name)).await?.is_some();
            if name != site && !shared.contains(name) && is_local {
                return refuse(format!("it has a tree {name} of its own"));
            }
            let listed = running.trees.iter().find(|tree| tree.name == *name).map(|tree| tree.partitions);
            let partitions = tree.map(|tree| tree.identity().partitions).or(listed);
            if let Some(partitions) = partitions.filter(|partitions| *partitions != settings.partitions) {
                return refuse(format!(
                    "its tree {name} has {partitions} partitions; drop the tree, and then share it again"
                ));
            }
        }
        let next = applied.changed_to(wanted, site, &listed);
        next.removing.iter().try_for_each(|name| self.check_removable(name))?;
        self.running_with(&next)?;
        Ok(next)
    }

    fn check_removable(&self, name: &str) -> Result<(), Error> {
        if self.find_tree(name).is_some_and(|tree| LogView::tails(&tree).covered() > 0) {
            return refuse(format!("it has made writes to tree {name} that no hub accepts"));
        }
        match self.0.sinks.of_tree(&TreeName::new(name)?).first() {
            Some(sink) => refuse(format!("its sink {sink} reads tree {name}")),
            None => Ok(()),
        }
    }

    /// Returns the running configuration with the trees and peers of `applied`.
    fn running_with(&self, applied: &AppliedSettings) -> Result<ClusterConfig, Error> {
        let Layout { mut trees, peers } = applied.layout(self.id().as_str(), &self.0.edge_site.listed.lock());
        let mut config = ClusterConfig::clone(&self.0.context.config());
        // Commands may have created other trees.
        config.trees.retain(|tree| {
            !applied.removing.contains(&tree.name) && trees.iter().all(|listed| listed.name != tree.name)
        });
        trees.append(&mut config.trees);
        (config.trees, config.peers) = (trees, peers);
        config
            .validate_with(&self.0.context.types)
            .or_else(|error| refuse(error.lines().collect::<Vec<_>>().join("; ")))
    }

    /// Makes the site run with `next`, or else as before. The caller must hold the lock of the settings.
    ///
    /// The state is stored last, so that the next start never depends on a tree that could not be opened. Nothing is removed
    /// before that.
    pub(super) async fn switch_edge_settings(&self, next: AppliedSettings) -> Result<(), Error> {
        let applied = &self.0.edge_site.applied;
        let switched = async {
            self.run_with(&next).await?;
            applied.update(|applied| applied.clone_from(&next)).await
        };
        let Err(error) = switched.await else { return Ok(()) };
        let mut before = applied.get();
        // A tree that only the failed change has opened must not take writes.
        let known = before.layout(self.id().as_str(), &self.0.edge_site.listed.lock()).trees;
        let added = next.settings.trees.iter().filter(|tree| known.iter().all(|old| old.name != tree.name));
        before.removing.extend(added.map(|tree| tree.name.clone()));
        let restored = async {
            self.run_with(&before).await?;
            applied.update(|applied| applied.clone_from(&before)).await
        };
        if let Err(error) = restored.await {
            tracing::warn!(%error, "cannot return to the previous settings; the next start does");
        }
        Err(error)
    }

    async fn run_with(&self, applied: &AppliedSettings) -> Result<(), Error> {
        let (config, running, done) =
            (self.running_with(applied)?, self.0.context.config(), &mut Reloaded::default());
        // Only its hubs make a tree read-only, so a dropped one must close before they change.
        self.close_withdrawn_trees(applied);
        self.reload_peers(&running.peers, &config.peers, done).await?;
        self.0.context.change_config(|running| running.peers.clone_from(&config.peers));
        *self.0.lifecycle.named_trees.lock() = config.named_trees();
        for tree in &applied.settings.trees {
            self.0.trees.set_source(&tree.name, EntrySource::Configuration);
        }
        self.change_trees(&config.trees, ChangePhase::Early, done).await?;
        self.open_new_trees(&running.trees, &config.trees, done).await?;
        self.change_trees(&config.trees, ChangePhase::Late, done).await
    }

    pub(super) async fn remove_dropped_trees(&self) -> Result<(), Error> {
        let removing = self.0.edge_site.applied.lock().removing.clone();
        for name in removing {
            self.check_removable(&name)?;
            self.0.trees.set_source(&name, EntrySource::Unlisted);
            match self.0.lifecycle.delete_tree(&name, true).await {
                Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
                _ => self.0.trees.set_source(&name, EntrySource::Configuration),
            }
            self.0.edge_site.applied.update(|applied| _ = applied.removing.remove(&name)).await?;
        }
        Ok(())
    }
}
