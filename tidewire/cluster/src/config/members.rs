//! [`Members`]: the file in which an operator's folder records what commands have added to a site.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use tidewire_connectors::text_file;
use tidewire_core::error::{Error, ErrorKind};
#[cfg(feature = "server")]
use tidewire_core::id::TreeName;

use super::{ClusterConfig, ConfigError, EdgeSettings, Peer, Problem, SinkConfig, TreeConfig};

/// The contents of `members.toml`. A site stores these itself, and needs the file only when it lacks its own records.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Members {
    /// Whether the site was added to sites that were already running, so that its first start must fetch their data.
    pub invited: bool,
    /// The sites that were retired.
    pub retired: Vec<String>,
    /// The trees that were deleted on all other sites while this one was retired. Only commands use it.
    pub missed_deletions: Vec<String>,
    /// For an edge site, the settings that its hubs have been given.
    pub edge: Option<EdgeSettings>,
    /// The peers that were added by command.
    pub peers: Vec<Peer>,
    /// The trees that were created by command.
    pub trees: Vec<TreeConfig>,
    /// The sinks that were added by command.
    pub sinks: Vec<SinkConfig>,
    /// The settings that commands have replaced or removed. They reveal a backup that is older than this file.
    pub former_sinks: Vec<SinkConfig>,
}

impl Members {
    /// The name of the file, which lies next to the configuration.
    pub const FILE: &str = "members.toml";
    /// The words by which `doctor` recognizes the answer of a site that cannot rejoin yet.
    pub const WAITING: &str = "waiting for a peer in order to rejoin";

    /// Reads the file at `path`. A missing file counts as empty.
    ///
    /// # Errors
    /// Returns `Invalid` if the file cannot be read or parsed.
    pub fn read(path: &Path) -> Result<Self, Error> {
        Self::load(path)
            .map_err(|error| Error::new(ErrorKind::Invalid, error.lines().collect::<Vec<_>>().join("; ")))
    }

    fn load(path: &Path) -> Result<Self, ConfigError> {
        let members = match text_file::read_toml(path) {
            #[cfg(feature = "server")]
            Ok(text) => super::file::parse_members(&text),
            #[cfg(not(feature = "server"))]
            Ok(text) => toml::from_str(&text).map_err(|error| Problem::new("", error.message()).into()),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(Problem::new("", format!("cannot be read: {error}")).into()),
        };
        members.map_err(|error: ConfigError| error.in_file(path.display().to_string()))
    }
}

/// The trees that a configuration file may name without listing them, because commands manage their settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnlistedTrees {
    /// The configuration file, if the `members.toml` next to it has such trees.
    pub config_file: Option<PathBuf>,
    /// The trees of `members.toml`.
    pub recorded: Vec<TreeConfig>,
    /// The trees that have files. They let a site restart although its `members.toml` is missing or damaged.
    pub stored: Vec<String>,
}

impl ClusterConfig {
    /// Looks for the unlisted trees of the configuration in `file`. Fails only if it needs a damaged `members.toml`.
    #[cfg(feature = "server")]
    pub(super) fn find_unlisted_trees(&mut self, file: &Path) -> Result<(), ConfigError> {
        // In a file that lists trees, a tree that is left on disk was probably removed from that list.
        if self.trees.is_empty() {
            let (mut named, directory) = (self.named_trees(), self.cluster.data_dir.join("trees"));
            named.retain(|name| TreeName::new(name).is_ok() && directory.join(name).is_dir());
            self.unlisted.stored.extend(named);
        }
        let mut trees = match Members::load(&file.with_file_name(Members::FILE)) {
            Ok(members) => members.trees,
            Err(error)
                if self.named_trees().iter().any(|name| !self.tree_names().contains(&name.as_str())) =>
            {
                return Err(error);
            }
            Err(_) => Vec::new(),
        };
        trees.retain(|tree| self.trees.iter().all(|listed| listed.name != tree.name));
        self.unlisted.config_file = (!trees.is_empty()).then(|| file.to_owned());
        self.unlisted.recorded = trees;
        Ok(())
    }

    /// Returns the trees without which the configuration is invalid.
    #[doc(hidden)]
    pub fn named_trees(&self) -> BTreeSet<String> {
        let of_peers = self.peers.iter().flat_map(|peer| {
            let rights = peer.rights.iter().map(|right| &right.tree);
            peer.trees.iter().chain(rights).chain(peer.read_prefixes.keys())
        });
        let (sinks, sources) = (self.sinks.iter(), self.sources.iter());
        let of_connectors = sinks.map(|sink| &sink.tree).chain(sources.map(|source| &source.tree));
        of_peers.chain(of_connectors).chain(&self.streams.tree).cloned().collect()
    }

    /// Returns the trees of `members.toml` that the configuration names, and that the site does not have yet.
    pub(crate) fn lacking_trees(&self) -> Vec<TreeConfig> {
        let (named, mut trees) = (self.named_trees(), self.unlisted.recorded.clone());
        trees.retain(|tree| named.contains(&tree.name) && self.trees.iter().all(|own| own.name != tree.name));
        trees
    }

    /// Returns the listed trees, and then those of `members.toml`.
    pub(super) fn known_trees(&self) -> impl Iterator<Item = &TreeConfig> {
        self.trees.iter().chain(&self.unlisted.recorded)
    }

    pub(super) fn tree_names(&self) -> Vec<&str> {
        let mut names: Vec<&str> = self.known_trees().map(|tree| tree.name.as_str()).collect();
        for name in &self.unlisted.stored {
            if !names.contains(&name.as_str()) {
                names.push(name);
            }
        }
        names
    }
}
