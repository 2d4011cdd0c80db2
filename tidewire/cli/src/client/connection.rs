//! [`Connection`]: finds the server and its credentials in the options, the environment and the profile, in that order.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;
use tidewire_cluster::terminal::CommandFailure;

use super::{Client, PlaintextOption, Profile, ProfileSite};
use crate::warning::warn;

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
    #[command(flatten)]
    pub(crate) plaintext: PlaintextOption,
    /// Print JSON instead of text
    #[arg(long)]
    pub(crate) json: bool,
    /// Sites that are neither the default nor an alternative to it.
    #[arg(skip)]
    pub(crate) avoided: Vec<String>,
}

/// The address of a server, and the credentials that may be used with it.
#[derive(Debug, Default)]
pub(crate) struct ServerAccess {
    pub(crate) url: String,
    pub(crate) ca: Option<PathBuf>,
    pub(crate) token_file: Option<PathBuf>,
    pub(crate) plaintext: PlaintextOption,
    /// The name of the site, if the profile lists the address.
    pub(crate) site: Option<String>,
}

impl Connection {
    pub(crate) fn resolve(&self) -> Result<ServerAccess, CommandFailure> {
        let defaults = self.default_sites()?;
        if let Some(name) = self.at.as_ref().or(defaults.first()) {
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
    pub(crate) fn avoiding(&self, lost: &[String]) -> Self {
        Self { avoided: lost.to_vec(), ..self.clone() }
    }

    /// Returns the active sites of the profile, of which the first is the default. Empty if the user has chosen a server.
    pub(super) fn default_sites(&self) -> Result<Vec<String>, CommandFailure> {
        let is_default = self.at.is_none() && self.url.is_none() && variable("TIDEWIRE_URL").is_none();
        let profile = Profile::from_environment()?.filter(|_| is_default);
        let sites =
            profile.into_iter().flat_map(|profile| profile.sites).filter(|site| !site.retired && !site.edge);
        Ok(sites.map(|site| site.name).filter(|name| !self.avoided.contains(name)).collect())
    }

    /// Switches to the next site that answers if the default site is down, and warns about that.
    pub(crate) fn or_running_site(&self) -> Result<Self, CommandFailure> {
        let sites = self.default_sites()?;
        let [first, _, ..] = sites.as_slice() else { return Ok(self.clone()) };
        let at = |site: &String| Self { at: Some(site.clone()), ..self.clone() };
        let probe = |site: &String| Client::new(&at(site)).map(|client| client.check_running());
        let Err(failure) = probe(first)? else { return Ok(self.clone()) };
        let running = sites[1..].iter().find(|site| matches!(probe(site), Ok(Ok(()))));
        let running = running.ok_or_else(|| {
            warn(&format!("cannot reach any of the sites {}", sites.join(", ")));
            failure
        })?;
        warn(&format!("{first} does not answer, so this is {running}; other commands need --at {running}"));
        Ok(at(running))
    }

    pub(crate) fn to_site(&self, profile: &Profile, site: &ProfileSite) -> ServerAccess {
        let ServerAccess { url, ca, token_file, plaintext, .. } = self.to_unlisted(&site.url);
        ServerAccess {
            url,
            ca: ca.or_else(|| Some(profile.path(profile.ca.as_ref()?))),
            token_file: token_file.or_else(|| Some(profile.path(site.token_file.as_ref()?))),
            plaintext,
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
            plaintext: self.plaintext,
            site: None,
        }
    }
}

/// Returns an environment variable. An empty one counts as unset.
pub(super) fn variable(name: &str) -> Option<OsString> {
    std::env::var_os(name).filter(|value| !value.is_empty())
}
