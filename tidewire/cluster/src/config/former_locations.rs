//! Refuses a relative path that leads to data from the working directory, where such paths started up to release 0.6.
//!
//! Either place may be the one that is meant, so only the operator can choose.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_core::disk::{Disk, RealDisk};
use tidewire_core::wal::file::LogFiles;

use super::relative_paths::resolved;
use super::validation::file_identity::FileIdentity;
use super::{ClusterConfig, Problem, Table};

/// Returns a problem for each such path. The paths of `config` must not be resolved yet.
pub(super) fn check(config: &ClusterConfig, directory: &Path) -> Vec<Problem> {
    let data_dir = &config.cluster.data_dir;
    let of_data = ambiguity("cluster.data_dir", data_dir, directory)
        .filter(|_| has_data_of(data_dir, &config.cluster.id));
    if data_dir.is_relative() && of_data.is_none() {
        // The site has never run from here, so a folder such as `backups` belongs to something else.
        return Vec::new();
    }
    let others = other_locations(config).into_iter().filter(|(_, path)| has_contents(path));
    of_data.into_iter().chain(others.filter_map(|(key, path)| ambiguity(&key, &path, directory))).collect()
}

/// Describes the two meanings of a path, unless they are the same.
fn ambiguity(key: &str, path: &Path, directory: &Path) -> Option<Problem> {
    let (former, current) = (std::path::absolute(path).ok()?, resolved(path, directory)?);
    (FileIdentity::of(&former) != FileIdentity::of(&current)).then(|| {
        let (former, current) = (former.display(), current.display());
        let message = format!(
            "means {current}, because relative paths start at the directory of this file, but {former} in the \
             working directory has data; write the full path of the one that you mean"
        );
        Problem::new(key, message)
    })
}

/// Returns whether `dir` is a data directory, and is not known to belong to another site.
fn has_data_of(dir: &Path, site: &str) -> bool {
    let trees = dir.join("trees");
    let owner = RealDisk.list(&trees).unwrap_or_default().into_iter().find_map(|tree| {
        let log = LogFiles::open(Arc::new(RealDisk), &trees.join(tree).join("wal")).ok()?;
        Some(log.manifest().cluster.clone())
    });
    owner.map_or_else(
        || dir.join("VERSION").exists() || dir.join("meta.redb").exists(),
        |owner| owner.as_str() == site,
    )
}

fn has_contents(path: &Path) -> bool {
    path.is_file() || RealDisk.list(path).is_ok_and(|names| !names.is_empty())
}

/// Returns the key and the path of each other place in which the site keeps or exchanges data.
fn other_locations(config: &ClusterConfig) -> Vec<(String, PathBuf)> {
    let path_in = |settings: &Table| settings.get("path")?.as_str().map(PathBuf::from);
    let mut locations = vec![("backup.dir".to_owned(), config.backup.dir.clone())];
    for (name, store) in &config.stores {
        let is_directory = store.0.get("type").and_then(toml::Value::as_str) == Some("dir");
        locations.push((format!("stores.{name}.path"), path_in(&store.0).filter(|_| is_directory)));
    }
    for (index, sink) in config.sinks.iter().enumerate() {
        locations.push((format!("sinks[{index}].path"), sink.written_file().map(PathBuf::from)));
    }
    for (index, peer) in config.peers.iter().enumerate() {
        let Some(mailbox) = peer.mailbox.as_ref().filter(|mailbox| mailbox.kind == "dir") else { continue };
        for (key, path) in [("send", &mailbox.send), ("receive", &mailbox.receive)] {
            locations.push((format!("peers[{index}].mailbox.{key}"), path.as_ref().map(PathBuf::from)));
        }
    }
    locations.into_iter().filter_map(|(key, path)| Some((key, path?))).collect()
}
