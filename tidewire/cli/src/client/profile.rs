//! [`Profile`]: the file that tells the command line how to reach each site.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_core::id::ClusterId;

use super::connection::variable;
use crate::whole_file::{self, PUBLIC, failed};

const HEADER: &str = "# Set TIDEWIRE_PROFILE to this file. Relative paths start at its directory.\n\
                      # `tidewire invite` and other commands rewrite it, and keep no comments.\n";
/// How often a command tries to get the lock, 100 ms apart.
const LOCK_ATTEMPTS: u32 = 300;

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Profile {
    #[serde(skip)]
    pub(crate) file: PathBuf,
    pub(crate) ca: Option<PathBuf>,
    pub(crate) sites: Vec<ProfileSite>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ProfileSite {
    pub(crate) name: String,
    /// The address of the HTTP API.
    pub(crate) url: String,
    /// The address that peers connect to.
    pub(crate) replication: String,
    pub(crate) token_file: Option<PathBuf>,
    /// A hint that spares commands the wait for a lost machine. The sites themselves know who is retired.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) retired: bool,
    /// Whether it only dials out, and cannot be reached from here. Commands for all sites skip it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) edge: bool,
}

impl Profile {
    pub(crate) fn from_environment() -> Result<Option<Self>, CommandFailure> {
        let profile = variable("TIDEWIRE_PROFILE").map(|file| Self::read(file.as_ref())).transpose();
        profile.map_err(|failure| failure.with("correct the profile, or unset TIDEWIRE_PROFILE"))
    }

    /// Reads the profile for a command or an option that cannot work without one.
    pub(crate) fn required_by(command: &str) -> Result<Self, CommandFailure> {
        Self::from_environment()?.ok_or_else(|| {
            CommandFailure::usage(format!(
                "{command} needs a profile; set TIDEWIRE_PROFILE to the profile.toml that `tidewire init` wrote"
            ))
        })
    }

    pub(crate) fn read(file: &Path) -> Result<Self, CommandFailure> {
        let text = whole_file::read_toml(file)?;
        let profile: Self = whole_file::parse_toml(&text).map_err(|error| failed(file, &error))?;
        let mut names = BTreeSet::new();
        for site in &profile.sites {
            ClusterId::new(&site.name).map_err(|error| failed(file, &error))?;
            if !names.insert(&site.name) {
                return Err(failed(file, &format!("lists {} twice", site.name)));
            }
        }
        if names.is_empty() {
            return Err(failed(file, &"lists no sites"));
        }
        // The tokens are next to the real file, and saving must not replace a link to it.
        let real = if file.is_symlink() { file.canonicalize() } else { Ok(file.to_owned()) };
        Ok(Self { file: real.map_err(|error| failed(file, &error))?, ..profile })
    }

    pub(crate) fn save(&self) -> Result<(), CommandFailure> {
        let text = toml::to_string(self).map_err(|error| failed(&self.file, &error))?;
        whole_file::write(&self.file, &format!("{HEADER}{text}"), PUBLIC)
    }

    /// Reads the profile again for a change. Other changes wait until the returned file is dropped.
    pub(crate) fn locked(self) -> Result<(Self, std::fs::File), CommandFailure> {
        // The file itself is replaced when it is saved, so the lock is on its directory.
        #[expect(clippy::disallowed_methods, reason = "the command line has no Disk")]
        let lock = std::fs::File::open(self.path(".")).map_err(|error| failed(&self.file, &error))?;
        for _ in 0..LOCK_ATTEMPTS {
            if !matches!(lock.try_lock(), Err(std::fs::TryLockError::WouldBlock)) {
                return Ok((Self::read(&self.file)?, lock));
            }
            super::wait(100);
        }
        Err(failed(&self.file, &"another command is changing it; try again when that has finished"))
    }

    /// Resolves a path against the directory of the profile.
    pub(crate) fn path(&self, path: impl AsRef<Path>) -> PathBuf {
        self.file.parent().unwrap_or(&self.file).join(path)
    }

    /// Returns the directory of the CA, or `None` if the sites use no TLS.
    pub(crate) fn authority(&self) -> Option<PathBuf> {
        Some(self.path(self.ca.as_ref()?.parent()?))
    }

    pub(crate) fn site(&self, name: &str) -> Result<&ProfileSite, CommandFailure> {
        self.sites.iter().find(|site| site.name == name).ok_or_else(|| {
            let names: Vec<&str> = self.sites.iter().map(|site| site.name.as_str()).collect();
            failed(&self.file, &format!("has no site {name:?}; its sites are {}", names.join(", ")))
        })
    }

    /// Whether the profile lists this name as an edge site.
    pub(crate) fn is_edge(&self, name: &str) -> bool {
        self.sites.iter().any(|site| site.edge && site.name == name)
    }

    /// Returns the first site with this address, or with any address. Retired sites come last. Edge sites are left out,
    /// because they may share an address, and one would get the token of another.
    pub(super) fn site_at(&self, url: Option<&str>) -> Option<&ProfileSite> {
        let matches = |site: &&ProfileSite| {
            !site.edge && url.is_none_or(|url| url.trim_end_matches('/') == site.url.trim_end_matches('/'))
        };
        self.sites.iter().filter(matches).min_by_key(|site| site.retired)
    }
}
