//! [`Members`]: the file in which an operator's folder records what commands have added to a site.

use std::path::Path;

use serde::Deserialize;
use tidewire_core::error::{Error, ErrorKind};

use super::{Peer, TreeConfig};

/// The contents of `members.toml`. A site stores these itself, and needs the file only when it lacks its own records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Members {
    /// The sites that were retired.
    pub retired: Vec<String>,
    /// The trees that were deleted on all other sites while this one was retired. Only commands use it.
    pub missed_deletions: Vec<String>,
    /// The peers that were added by command.
    pub peers: Vec<Peer>,
    /// The trees that were created by command.
    pub trees: Vec<TreeConfig>,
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
    #[expect(
        clippy::disallowed_methods,
        reason = "the file lies next to the configuration, not on the site's disk"
    )]
    pub fn read(path: &Path) -> Result<Self, Error> {
        let read = match std::fs::read_to_string(path) {
            Ok(text) => toml::from_str(&text).map_err(|error| error.message().to_owned()),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(error.to_string()),
        };
        read.map_err(|reason| {
            Error::new(ErrorKind::Invalid, format!("cannot read {}: {reason}", path.display()))
        })
    }
}
