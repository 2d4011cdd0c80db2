//! Applies a changed configuration while the cluster runs.

mod connectors;
pub(super) mod edge_site;

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesOrdered;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::small_map::SmallMap;

use super::site::parts::Inner;
use crate::cluster::Cluster;
use crate::cluster::context::SiteContext;
use crate::cluster::reloaded::Reloaded;
use crate::cluster::site_tree::EntrySource;
use crate::cluster::trees::changes::ChangePhase;
use crate::config::members::UnlistedTrees;
use crate::config::{ClusterConfig, Peer, TreeConfig, needs_restart};

impl Cluster {
    /// Applies a new configuration to the running site.
    ///
    /// These changes take effect immediately:
    ///
    /// - added, changed and removed peers, sinks and sources
    /// - new trees and new transports
    /// - the `home`, `local_conditions`, `interest`, `canary` and `verify_every` settings of trees
    /// - `[limits]` and `[log]`, except for `max_record_bytes`, `pending_bytes`, `replay_save_interval` and `provider`
    /// - the trees' overrides of those settings, and the settings of log providers that are not in use yet
    /// - new stores, if the site runs on [nodes](crate::site)
    /// - the contents of certificate files, and of the secret files of sinks and mailboxes
    ///
    /// Other changes are not applied, and are listed in [`Reloaded::needs_restart`]. A tree that was removed from the
    /// configuration is served until the next start. On an edge site, the [settings from its hubs](Self::set_edge) still
    /// override the trees and hubs of `config`.
    ///
    /// # Errors
    /// - `Invalid` if the configuration is invalid. Nothing is changed.
    /// - `Conflict` if a source would leave its replication slot behind. Nothing is changed, so call
    ///   [`remove_source`](Self::remove_source) first.
    /// - Any error from opening a tree or adding a peer or sink. The earlier changes stay applied, and the next reload
    ///   continues with the rest.
    /// - `Conflict` if narrowing a tree's `interest` would remove data that no other site is known to have. All other changes are applied.
    pub async fn reload(&self, config: ClusterConfig) -> Result<Reloaded, Error> {
        self.reload_boxed(config).await
    }

    #[inline(never)]
    fn reload_boxed(&self, config: ClusterConfig) -> BoxFuture<'_, Result<Reloaded, Error>> {
        Box::pin(async move {
            let config = config
                .validate_with(&self.0.context.types)
                .map_err(|error| Error::new(ErrorKind::Invalid, error.to_string()))?;
            self.reread_certificates().await;
            let _one = self.0.context.reloading.lock().await;
            if self.0.context.is_isolated {
                tracing::info!("an isolated site reloads only its limits, tokens and certificates");
                return Ok(Reloaded { settings: self.reload_limits(&config), ..Reloaded::default() });
            }
            let listed = self.with_created_trees(config)?;
            let mut config = self.with_edge_settings(listed.clone())?;
            self.check_unlisted_sinks(&config).await?;
            self.0.sources.check_no_slot_is_abandoned(&config.sources)?;
            self.reload_node(&listed).await?;
            self.keep_listed(&listed);
            let settings = self.reload_limits(&config);
            self.take_over_list(&mut config).await?;
            let running = self.0.context.config();
            let mut done =
                Reloaded { needs_restart: needs_restart(&running, &config), settings, ..Reloaded::default() };
            let unlisted = self.0.trees.names_from(EntrySource::Unlisted);
            done.needs_restart.extend(unlisted.iter().map(|tree| format!("trees[{tree}]")));
            self.start_transports(&config, &mut done).await?;
            self.0.links.mailboxes.add_stores(&config);
            // Before there are new trees: a peer may have no right to them.
            self.reload_peers(&running.peers, &config.peers, &mut done).await?;
            self.0.context.change_config(|running| running.peers.clone_from(&config.peers));
            // Before there are new sources and sinks, which the old settings may forbid.
            self.change_trees(&config.trees, ChangePhase::Early, &mut done).await?;
            self.open_new_trees(&running.trees, &config.trees, &mut done).await?;
            self.apply_sinks_and_sources(&config, &mut done).await?;
            self.change_trees(&config.trees, ChangePhase::Late, &mut done).await?;
            self.reload_interests(&config.trees, &mut done).await?;
            Ok(done)
        })
    }

    /// Checks a configuration against the trees that this site really has, because its `members.toml` may be outdated.
    fn with_created_trees(&self, mut config: ClusterConfig) -> Result<ClusterConfig, Error> {
        if config.unlisted == UnlistedTrees::default() {
            return Ok(config);
        }
        let (kept, mut trees) =
            (self.0.trees.names_from(EntrySource::Kept), self.0.context.config().trees.clone());
        trees.retain(|tree| kept.contains(&tree.name));
        (config.unlisted.recorded, config.unlisted.stored) = (trees, Vec::new());
        if let Some(name) = config
            .named_trees()
            .iter()
            .find(|name| !kept.contains(*name) && config.trees.iter().all(|listed| listed.name != **name))
        {
            let message = format!(
                "the configuration names tree {name}, which it does not list and no command has created here; run \
                 `tidewire trees create {name} --all`, or restart the site"
            );
            return Err(Error::new(ErrorKind::Invalid, message));
        }
        config
            .validate_with(&self.0.context.types)
            .map_err(|error| Error::new(ErrorKind::Invalid, error.to_string()))
    }

    /// Applies `[limits]` and `[log]`, and returns the keys that have changed.
    fn reload_limits(&self, wanted: &ClusterConfig) -> Vec<String> {
        let (SiteContext { limits, clock, .. }, Inner { lifecycle, links, .. }) =
            (&*self.0.context, &**self.0);
        let mut next = ClusterConfig::clone(&self.0.context.config());
        let mut changed = next.reload_limits(wanted, limits);
        if self.0.tenure.is_none() {
            changed.extend(lifecycle.logs.reload(&mut next.log, &wanted.log));
        }
        self.0.context.set_config(next);
        if limits.memory.most() == 0 && changed.iter().any(|key| key == "limits.max_memory_bytes") {
            crate::memory::hide(&self.0.context.metrics);
        }
        // These components keep a copy of their limit. All others read the current value when they need it.
        clock.set_max_skew(limits.max_clock_skew());
        for tree in self.trees() {
            tree.resize_cache();
        }
        for enrolled in links.enrolled() {
            enrolled.applier.set_relay_after(limits.relay_after());
        }
        self.0.trees.open().iter().for_each(|site_tree| site_tree.apply_settings());
        changed
    }

    /// Starts the transports that are new, before there are peers that need them.
    async fn start_transports(&self, wanted: &ClusterConfig, done: &mut Reloaded) -> Result<(), Error> {
        let mut new = wanted.named_transports();
        new.retain(|name, _| !self.0.context.config().transports.contains_key(name));
        for (name, settings) in new {
            let transport = self.0.context.types.transport(&name, &settings)?;
            self.0.links.start_transport(&name, transport).await?;
            done.settings.push(format!("transports.{name}"));
            self.0.context.change_config(|running| _ = running.transports.insert(name, settings));
        }
        Ok(())
    }

    /// Adds the trees that the configuration does not list and that stay: those that were created at run time, and those that
    /// are served until the next start.
    async fn take_over_list(&self, config: &mut ClusterConfig) -> Result<(), Error> {
        let lists = |name: &str| config.trees.iter().any(|tree| tree.name == name);
        let kept = self.0.trees.names_from(EntrySource::Kept);
        let remembered = self.0.trees.names_from(EntrySource::Remembered);
        for name in kept.union(&remembered).filter(|name| lists(name)) {
            self.0.lifecycle.forget_kept_tree(name).await?;
        }
        let running = self.0.context.config();
        let others: Vec<TreeConfig> =
            running.trees.iter().filter(|tree| !lists(&tree.name)).cloned().collect();
        let unlisted = self.0.trees.names_from(EntrySource::Unlisted);
        for name in unlisted.iter().filter(|name| lists(name)) {
            self.0.trees.set_source(name, EntrySource::Configuration);
        }
        for tree in others.iter().filter(|tree| !kept.contains(&tree.name)) {
            self.0.trees.set_source(&tree.name, EntrySource::Unlisted);
        }
        *self.0.lifecycle.named_trees.lock() = config.named_trees();
        config.trees.extend(others);
        Ok(())
    }

    /// Applies each tree's interest. The trees wait for other sites together, and a failure in one does not stop the others.
    async fn reload_interests(&self, wanted: &[TreeConfig], done: &mut Reloaded) -> Result<(), Error> {
        let (mut attempts, running) = (FuturesOrdered::new(), self.0.context.config());
        for tree in wanted {
            if !self.0.trees.is_damaged(&tree.name)
                && running.trees.iter().any(|known| known.name == tree.name)
            {
                attempts.push_back(async move { (tree, self.0.interests.hold_listed(tree).await) });
            }
        }
        let mut first = Ok(());
        while let Some((tree, held)) = attempts.next().await {
            match held {
                Ok(changed) => {
                    self.0
                        .context
                        .change_tree_settings(&tree.name, |known| known.interest.clone_from(&tree.interest));
                    done.interests.extend(changed.then(|| tree.name.clone()));
                }
                Err(error) => first = first.and(Err(error)),
            }
        }
        first
    }

    async fn reload_peers(&self, before: &[Peer], wanted: &[Peer], done: &mut Reloaded) -> Result<(), Error> {
        let links = &self.0.links;
        let listed = self.list_peers(before, wanted, done).await;
        let reread = links.reread_mailbox_secrets().await.map(|peers| done.changed.extend(peers));
        // Reconnect even after a failure, because the earlier changes have closed links.
        links.connect().await?;
        // Release the logs of trees that a peer no longer receives.
        done.freed_bytes += links.release_unlisted().await?;
        listed.and(reread)
    }

    async fn list_peers(&self, before: &[Peer], wanted: &[Peer], done: &mut Reloaded) -> Result<(), Error> {
        let links = &self.0.links;
        links.grant(wanted).await?;
        let wanted: SmallMap<&String, &Peer> = wanted.iter().map(|peer| (&peer.id, peer)).collect();
        for gone in before.iter().filter(|peer| !wanted.contains_key(&peer.id)) {
            let id = ClusterId::new(&gone.id)?;
            if links.listed(&id).is_some() {
                done.freed_bytes += links.remove(&id).await?;
                done.removed.push(gone.id.clone());
            }
        }
        for (name, peer) in wanted {
            let id = ClusterId::new(name)?;
            match links.listed(&id) {
                Some(known) if known == *peer => continue,
                Some(_) => {
                    links.relist(&id, peer.clone()).await?;
                    done.changed.push(name.clone());
                }
                None => {
                    links.list(&id, peer.clone()).await?;
                    done.added.push(name.clone());
                }
            }
        }
        Ok(())
    }

    async fn open_new_trees(
        &self,
        before: &[TreeConfig],
        wanted: &[TreeConfig],
        done: &mut Reloaded,
    ) -> Result<(), Error> {
        for tree in wanted.iter().filter(|tree| before.iter().all(|known| known.name != tree.name)) {
            self.0.context.change_config(|running| running.trees.push(tree.clone()));
            match self.tree(&tree.name).await {
                Ok(_) => {
                    // A program may have opened the tree already, with the default settings.
                    self.0.trees.get(&tree.name).inspect(|site_tree| site_tree.apply_settings());
                    done.trees.push(tree.name.clone());
                }
                // Health reports a damaged tree, which must not hold up the other changes.
                Err(_) if self.0.trees.is_damaged(&tree.name) => {}
                Err(error) => {
                    // The next reload must treat it as new again.
                    self.0
                        .context
                        .change_config(|running| running.trees.retain(|known| known.name != tree.name));
                    return Err(error);
                }
            }
        }
        Ok(())
    }

    async fn change_trees(
        &self,
        wanted: &[TreeConfig],
        phase: ChangePhase,
        done: &mut Reloaded,
    ) -> Result<(), Error> {
        let mut first = Ok(());
        for tree in wanted {
            match self.0.lifecycle.change(tree, phase).await {
                Ok(keys) => {
                    done.settings.extend(keys.iter().map(|key| format!("trees[{}].{key}", tree.name)))
                }
                Err(error) => first = first.and(Err(error)),
            }
        }
        first
    }
}
