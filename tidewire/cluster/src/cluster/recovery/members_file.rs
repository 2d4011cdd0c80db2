//! Takes peers and trees from `members.toml` while a site lacks its own records of them.
//!
//! The copy on a site's machine is usually outdated, so only a new, rejoining or restored site adopts its entries, apart from
//! the trees that the configuration needs. It never replaces a peer or a tree that the site has.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::meta::keys;

use super::Recovery;
use crate::cluster::peers::registry::{self, PeerRegistry, StoredPeer};
use crate::config::members::{Members, UnlistedTrees};
use crate::config::{ClusterConfig, Dial, EdgeSettings, Peer};

/// The place of a site's `members.toml`, and the state of a rejoin that may be waiting for a newer one.
#[derive(Clone, Debug)]
pub struct MembersFile {
    path: PathBuf,
    pub(super) wait: Arc<Mutex<Option<String>>>,
}

#[cfg_attr(not(feature = "server"), allow(dead_code, reason = "only the server has a configuration file"))]
impl MembersFile {
    /// Names the file next to a configuration file. It need not exist.
    pub fn next_to(config: &Path) -> Self {
        Self { path: config.with_file_name(Members::FILE), wait: Arc::default() }
    }

    /// Describes the peers that a rejoin is waiting for, if there are any.
    pub fn rejoin_wait(&self) -> Option<String> {
        self.wait.lock().clone()
    }
}

impl Recovery {
    /// Returns whether no earlier start got as far as creating a tree.
    pub(super) async fn is_directory_new(&self) -> Result<bool, Error> {
        Ok(self.context.meta.get(keys::CATCHING_UP.key()).await?.is_some()
            && self.trees.stored_trees().is_empty())
    }

    /// Returns those entries of the file about which this site knows nothing, and all that it says about sinks.
    pub(super) async fn missing_members(&self) -> Result<Members, Error> {
        let Some(MembersFile { path, .. }) = &self.rejoin.file else {
            return Ok(Members::default());
        };
        let invalid = |error: Error| Error::new(ErrorKind::Invalid, format!("{}: {error}", path.display()));
        let (file, mut missing) = (Members::read(path)?, Members::default());
        let (config, meta, lifecycle) = (self.context.config(), self.context.meta.clone(), &self.lifecycle);
        for site in &file.retired {
            let id = ClusterId::new(site).map_err(invalid)?;
            // A stored notice may be a later readmission.
            if meta.get(&keys::RETIREMENT.of(&id)).await?.is_none() {
                missing.retired.push(site.clone());
            }
        }
        let mut ids: BTreeSet<String> = config.peers.iter().map(|peer| peer.id.clone()).collect();
        for peer in file.peers {
            let is_listed = !ids.insert(peer.id.clone());
            if !is_listed && meta.get(&keys::PEER.of(&peer.id)).await?.is_none() {
                self.links.check_peer(&peer).map_err(invalid)?;
                missing.peers.push(peer);
            }
        }
        for tree in file.trees.into_iter().chain(config.lacking_trees()) {
            let is_listed = config.trees.iter().chain(&missing.trees).any(|listed| listed.name == tree.name);
            if !is_listed
                && meta.get(&keys::TREE.of(&tree.name)).await?.is_none()
                && self.trees.deleted_at(&tree.name).is_none()
            {
                lifecycle.check_tree(&tree).map_err(invalid)?;
                missing.trees.push(tree);
            }
        }
        Ok(Members { sinks: file.sinks, former_sinks: file.former_sinks, ..missing })
    }

    /// Returns whether `tidewire invite` has written the site's folder. A file that cannot be read is reported elsewhere.
    pub(in crate::cluster) fn is_invited(&self) -> bool {
        let file = self.rejoin.file.as_ref();
        file.is_some_and(|file| Members::read(&file.path).is_ok_and(|members| members.invited))
    }

    /// Returns the settings that the file has for this edge site.
    pub(in crate::cluster) fn recorded_edge_settings(&self) -> Option<EdgeSettings> {
        let dials_out = self.context.config().peers.iter().any(|peer| peer.dial == Dial::Out);
        Members::read(&self.rejoin.file.as_ref().filter(|_| dials_out)?.path).ok()?.edge
    }

    /// Returns whether the site runs from a folder that has the file.
    #[cfg(feature = "server")]
    pub(crate) fn has_members_file(&self) -> bool {
        self.rejoin.file.as_ref().is_some_and(|file| file.path.exists())
    }

    /// Adds the trees that the configuration names and the site still lacks, as if they were listed. The running
    /// configuration is then valid without the file.
    pub(in crate::cluster) async fn adopt_named_trees(&self) -> Result<(), Error> {
        let config = self.context.config();
        *self.lifecycle.named_trees.lock() = config.named_trees();
        if config.unlisted == UnlistedTrees::default() {
            return Ok(());
        }
        let invalid = |error: String| Error::new(ErrorKind::Invalid, error);
        let trees = config.lacking_trees();
        for tree in &trees {
            self.lifecycle
                .check_tree(tree)
                .map_err(|error| invalid(format!("{}: {error}", Members::FILE)))?;
        }
        self.adopt_members(Members { trees, ..Members::default() }).await?;
        self.context.change_config(|config| config.unlisted = UnlistedTrees::default());
        let config = ClusterConfig::clone(&self.context.config());
        config.validate_with(&self.context.types).map(drop).map_err(|error| invalid(error.to_string()))
    }

    /// Returns the stored, configured and `added` peers. This works before the links have loaded theirs.
    pub(super) async fn read_peers(&self, added: &[Peer]) -> Result<PeerRegistry, Error> {
        let mut roll = PeerRegistry::read(self.context.meta.as_ref()).await?;
        for peer in self.context.config().peers.iter().chain(added) {
            roll.list(&ClusterId::new(&peer.id)?, Some(peer.clone()));
        }
        Ok(roll)
    }

    /// Returns the peers that this site has together with the `missing` ones, except those that are sealed or retired.
    pub(in crate::cluster) async fn active_peers(&self, missing: &Members) -> Result<Vec<Peer>, Error> {
        let roll = self.read_peers(&missing.peers).await?;
        let peers = roll.active().map(|(_, peer, _)| peer);
        Ok(peers.filter(|peer| !missing.retired.contains(&peer.id)).cloned().collect())
    }

    /// Stores the missing peers and trees. A retirement is not stored, because only its notice names the heir.
    pub(super) async fn adopt_members(&self, missing: Members) -> Result<(), Error> {
        for peer in missing.peers {
            let (id, mut note) = (ClusterId::new(&peer.id)?, StoredPeer::default());
            note.kept = Some(peer);
            registry::store(&self.context.meta, &id, &note).await?;
            tracing::info!(peer = %id, "added a peer from {}", Members::FILE);
        }
        // Retired peers stay on the list, so that the site waits for one that turns out to have been readmitted.
        for peer in self.active_peers(&Members::default()).await? {
            if missing.retired.contains(&peer.id) {
                tracing::info!(peer = peer.id, "ignoring a peer that {} lists as retired", Members::FILE);
                self.links.state.lock().roll.set_ignored(&ClusterId::new(&peer.id)?, true);
            }
        }
        for tree in missing.trees {
            self.lifecycle.keep_closed(&tree).await?;
            tracing::info!(tree = tree.name, "added a tree from {}", Members::FILE);
        }
        Ok(())
    }
}
