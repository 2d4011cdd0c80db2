//! [`Connection`]: finds the server and its credentials in the options, the environment and the profile, in that order.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;
use tidewire_cluster::terminal::CommandFailure;

use super::{Profile, ProfileSite};

const DEFAULT_URL: &str = "http://127.0.0.1:7401";

/// How to reach the server.
#[derive(Clone, Debug, Default, Args)]
pub struct Connection {
    /// The site to use, from the profile that TIDEWIRE_PROFILE names; by default, its first site
    #[arg(long, value_name = "SITE")]
    pub(crate) at: Option<String>,
    #[arg(
        long,
        value_name = "URL",
        help = "Address of the server's HTTP API; by default, TIDEWIRE_URL, the profile, or http://127.0.0.1:7401"
    )]
    pub(crate) url: Option<String>,
    /// PEM file with the CA certificates to verify the server against, or its self-signed certificate; by default,
    /// TIDEWIRE_CA, the profile, or the system's CAs and the public ones
    #[arg(long, value_name = "FILE")]
    pub(crate) ca: Option<PathBuf>,
    /// File that contains the access token; by default, TIDEWIRE_TOKEN_FILE or the profile
    #[arg(long, value_name = "FILE")]
    pub(crate) token_file: Option<PathBuf>,
    /// Print JSON instead of text
    #[arg(long)]
    pub(crate) json: bool,
}

/// The address of a server, and the credentials that may be used with it.
#[derive(Debug)]
pub(crate) struct ServerAccess {
    pub(crate) url: String,
    pub(crate) ca: Option<PathBuf>,
    pub(crate) token_file: Option<PathBuf>,
    /// The name of the site, if the profile lists the address.
    pub(crate) site: Option<String>,
}

impl Connection {
    pub(crate) fn resolve(&self) -> Result<ServerAccess, CommandFailure> {
        if let Some(name) = &self.at {
            if self.url.is_some() {
                return Err(CommandFailure::usage("--at and --url both select a server; remove one of them"));
            }
            let profile = Profile::required_by("--at")?;
            return Ok(self.to_site(&profile, profile.site(name)?));
        }
        let url = self.url.clone().or_else(|| Some(variable("TIDEWIRE_URL")?.to_string_lossy().into_owned()));
        if let Some(profile) = Profile::from_environment()?
            && let Some(site) = profile.site_at(url.as_deref())
        {
            return Ok(self.to_site(&profile, site));
        }
        Ok(self.to_unlisted(url.as_deref().unwrap_or(DEFAULT_URL)))
    }

    /// Returns a connection that does not default to one of the `lost` sites.
    pub(crate) fn avoiding(&self, lost: &[String]) -> Result<Self, CommandFailure> {
        let is_default = self.at.is_none() && self.url.is_none() && variable("TIDEWIRE_URL").is_none();
        let profile = Profile::from_environment()?.filter(|_| is_default);
        let mut sites = profile.into_iter().flat_map(|profile| profile.sites);
        let survivor = sites.find(|site| !site.retired && !lost.contains(&site.name));
        Ok(Self { at: survivor.map(|site| site.name).or_else(|| self.at.clone()), ..self.clone() })
    }

    pub(crate) fn to_site(&self, profile: &Profile, site: &ProfileSite) -> ServerAccess {
        let ServerAccess { url, ca, token_file, .. } = self.to_unlisted(&site.url);
        ServerAccess {
            url,
            ca: ca.or_else(|| Some(profile.path(profile.ca.as_ref()?))),
            token_file: token_file.or_else(|| Some(profile.path(site.token_file.as_ref()?))),
            site: Some(site.name.clone()),
        }
    }

    /// An address that the profile does not list never gets one of its tokens.
    pub(crate) fn to_unlisted(&self, url: &str) -> ServerAccess {
        ServerAccess {
            url: url.to_owned(),
            ca: self.ca.clone().or_else(|| variable("TIDEWIRE_CA").map(PathBuf::from)),
            token_file: self
                .token_file
                .clone()
                .or_else(|| variable("TIDEWIRE_TOKEN_FILE").map(PathBuf::from)),
            site: None,
        }
    }
}

/// Returns an environment variable. An empty one counts as unset.
pub(super) fn variable(name: &str) -> Option<OsString> {
    std::env::var_os(name).filter(|value| !value.is_empty())
}
