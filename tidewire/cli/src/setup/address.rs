//! [`SiteAddress`]: the argument `NAME=HOST[:PORT]`, and the addresses that follow from it.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::str::FromStr;

use tidewire_cluster::config::Peer;
use tidewire_cluster::terminal::CommandFailure;
use tidewire_core::id::ClusterId;

use super::site_folder::{RESERVED_NAMES, TOKENS};
use crate::certificates::is_host;
use crate::client::ProfileSite;

pub(super) const DEFAULT_PORT: u16 = 7400;

/// The ports of a site, by their distance from the first.
#[derive(Clone, Copy)]
pub(super) enum SitePort {
    Replication = 0,
    Http = 1,
    Redis = 2,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SiteAddress {
    pub(super) name: String,
    /// A DNS name, or an IP address without brackets.
    pub(super) host: String,
    pub(super) port: u16,
}

impl FromStr for SiteAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, address) = text.split_once('=').ok_or("expected NAME=HOST, such as eu-west=eu.example")?;
        ClusterId::new(name).map_err(|error| error.to_string())?;
        if RESERVED_NAMES.contains(&name) {
            return Err(format!("{name} is the name of a generated file; choose another name for the site"));
        }
        let (host, port) = match address.rsplit_once(':') {
            Some((host, port)) if !address.ends_with(']') => (host, port.parse().ok()),
            _ => (address, Some(DEFAULT_PORT)),
        };
        let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        let is_valid =
            bare.map_or(is_host(host) && !host.contains(':'), |bare| bare.parse::<Ipv6Addr>().is_ok());
        if !is_valid || address.contains('/') {
            return Err(
                "expected a host name or IP address without a scheme; put IPv6 in brackets".to_owned()
            );
        }
        let host = bare.unwrap_or(host).to_lowercase();
        if host.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified()) {
            return Err("give the address at which the other sites reach this one".to_owned());
        }
        let port = port.filter(|port| (1..=65_533).contains(port)).ok_or("the port must be 1 to 65533")?;
        Ok(Self { name: name.to_owned(), host, port })
    }
}

impl SiteAddress {
    /// Returns the address of a site in a profile, unless it was written in another form.
    pub(super) fn of(site: &ProfileSite) -> Option<Self> {
        Self::at_url(&site.name, &site.replication)
    }

    fn at_url(name: &str, url: &str) -> Option<Self> {
        format!("{name}={}", url.split_once("://")?.1.trim_end_matches('/')).parse().ok()
    }

    pub(super) fn profile_entry(&self, is_secured: bool) -> ProfileSite {
        let scheme = if is_secured { "https" } else { "http" };
        let url = |port: SitePort| format!("{scheme}://{}:{}", self.url_host(), self.listen(port).port());
        ProfileSite {
            name: self.name.clone(),
            url: url(SitePort::Http),
            replication: url(SitePort::Replication),
            token_file: is_secured.then(|| format!("{TOKENS}/{}.token", self.name).into()),
            retired: false,
            edge: false,
        }
    }

    pub(super) fn url_host(&self) -> String {
        if self.host.contains(':') { format!("[{}]", self.host) } else { self.host.clone() }
    }

    /// Returns the address to listen on. The host may be that of a router, so a remote site listens on all addresses.
    pub(super) fn listen(&self, port: SitePort) -> SocketAddr {
        let address = match self.host.parse::<IpAddr>() {
            Ok(address) if address.is_loopback() => address,
            Ok(IpAddr::V6(_)) => Ipv6Addr::UNSPECIFIED.into(),
            _ if self.host == "localhost" => Ipv4Addr::LOCALHOST.into(),
            _ => Ipv4Addr::UNSPECIFIED.into(),
        };
        SocketAddr::new(address, self.port + port as u16)
    }

    pub(super) fn is_local(&self) -> bool {
        self.listen(SitePort::Http).ip().is_loopback()
    }

    fn nodes_of(hub: &Peer) -> Vec<Self> {
        hub.url.iter().chain(&hub.other_urls).filter_map(|url| Self::at_url(&hub.id, url)).collect()
    }

    /// Checks that an edge site at this address can dial `hub`, and cannot pose as it with its certificate.
    pub(super) fn check_edge_of(&self, hub: &Peer) -> Result<(), CommandFailure> {
        self.check_cannot_pose_as(hub)?;
        Self::nodes_of(hub)
            .iter()
            .filter(|node| node.is_local())
            .try_for_each(|node| self.check_against(node))
    }

    /// Checks that a site with the entry `hub` would not accept this site's certificate as that of the hub.
    pub(super) fn check_cannot_pose_as(&self, hub: &Peer) -> Result<(), CommandFailure> {
        let nodes = Self::nodes_of(hub);
        let mut names = nodes.iter().map(|node| &node.host).chain(&hub.certificate);
        if !self.is_local() && names.any(|name| name.eq_ignore_ascii_case(&self.host)) {
            return Err(CommandFailure::usage(format!(
                "{} and {} have the same host, so the edge site's certificate could pose as the hub; give the edge \
                 site the name that its own clients use, such as till.local",
                hub.id, self.name
            )));
        }
        Ok(())
    }

    /// Checks that the two sites can both run, and can reach each other.
    pub(super) fn check_against(&self, other: &Self) -> Result<(), CommandFailure> {
        let is_same_host = self.host == other.host
            || self.is_local() && self.listen(SitePort::Http).ip() == other.listen(SitePort::Http).ip();
        let problem = if self.name == other.name {
            "have the same name; give each site its own"
        } else if self.is_local() != other.is_local() {
            "cannot reach each other, because only one has a loopback address; use the name of its machine"
        } else if is_same_host && self.port.abs_diff(other.port) <= SitePort::Redis as u16 {
            "would share a port; each site needs PORT and the next two, so use HOST:7400, HOST:7410 and so on"
        } else {
            return Ok(());
        };
        Err(CommandFailure::usage(format!("{} and {} {problem}", other.name, self.name)))
    }
}
