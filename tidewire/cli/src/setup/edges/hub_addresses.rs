//! Decides at which addresses an edge site dials its hubs. Does no I/O.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::str::FromStr;

use tidewire_cluster::config::{HubAddress, Peer};
use tidewire_cluster::internal::url_host;
use tidewire_cluster::status::Status;
use tidewire_cluster::terminal::CommandFailure;
use ureq::http::Uri;

use super::changes::active_sites;
use crate::client::{Profile, ProfileSite};
use crate::setup::address::SiteAddress;
use crate::setup::member_files::{EntryList, MemberFiles};
use crate::setup::survey::Survey;

/// The argument `[HUB=]URL` of `--hub-url`.
#[derive(Clone, Debug)]
pub(in crate::setup) struct HubUrl {
    hub: Option<String>,
    url: String,
}

impl FromStr for HubUrl {
    type Err = std::convert::Infallible;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (hub, url) = text.split_once('=').map_or((None, text), |(hub, url)| (Some(hub.to_owned()), url));
        Ok(Self { hub, url: url.to_owned() })
    }
}

impl HubUrl {
    pub(super) fn is_for(&self, hub: &str) -> bool {
        self.hub.as_ref().is_none_or(|name| name == hub)
    }
}

/// Checks that no edge site of the profile could pose as `hub` with its certificate.
pub(in crate::setup) fn check_for_edge_sites(profile: &Profile, hub: &Peer) -> Result<(), CommandFailure> {
    let mut sites = profile.sites.iter().filter(|site| site.edge).filter_map(SiteAddress::of);
    sites.try_for_each(|site| site.check_cannot_pose_as(hub))
}

/// Returns an entry for each hub, including those that are down. It has the addresses in `given`, or else those of all
/// the hub's nodes.
pub(in crate::setup) fn hubs(survey: &Survey, given: &[HubUrl]) -> Result<Vec<Peer>, CommandFailure> {
    let sites = survey.reports.iter().map(|report| &report.site);
    let sites: Vec<&ProfileSite> = sites.chain(survey.failures.iter().map(|(site, _)| site)).collect();
    for HubUrl { hub, .. } in given {
        if !hub.as_ref().map_or(sites.len() == 1, |hub| sites.iter().any(|site| site.name == *hub)) {
            let names: Vec<&str> = sites.iter().map(|site| site.name.as_str()).collect();
            let message = format!("--hub-url: write HUB=URL, where HUB is one of {}", names.join(", "));
            return Err(CommandFailure::usage(message));
        }
    }
    sites.into_iter().map(|site| entry(survey, site, given)).collect()
}

/// Gives a hub the addresses to which `edges set` has moved it, if all edge sites have the same.
pub(super) fn follow_move(files: &MemberFiles, survey: &Survey, hub: &mut Peer) {
    let (mut addresses, mut has_moved) = (BTreeSet::new(), false);
    for site in active_sites(files, survey).iter().map(|name| &files.sites[name]) {
        let invited = site.listed.peers.named(&hub.id).map(|peer| HubAddress::of(peer).urls);
        let told = site.members.edge.as_ref().and_then(|settings| settings.hubs.named(&hub.id));
        let told = told.map(|hub| hub.urls.clone());
        has_moved |= told.is_some() && told != invited;
        addresses.extend(told.or(invited));
    }
    let agreed = addresses.pop_first().filter(|_| has_moved && addresses.is_empty()).unwrap_or_default();
    if let Some((first, others)) = agreed.split_first() {
        (hub.url, hub.other_urls) = (Some(first.clone()), others.to_vec());
    }
}

fn entry(survey: &Survey, hub: &ProfileSite, given: &[HubUrl]) -> Result<Peer, CommandFailure> {
    let mut peer = survey.peer_to_copy(hub);
    let given = given.iter().filter(|given| given.is_for(&hub.name));
    let urls: Vec<String> = given.map(|given| given.url.clone()).collect();
    let scheme = if hub.replication.starts_with("https://") { "https://" } else { "http://" };
    if urls.iter().any(|url| !url.starts_with(scheme)) {
        return Err(CommandFailure::usage(format!("--hub-url: write {scheme}HOST:PORT for {}", hub.name)));
    }
    if let Some(problem) = urls.iter().find_map(|url| url_host(url).err()) {
        return Err(CommandFailure::usage(format!("--hub-url: {problem}")));
    }
    if let Some((first, others)) = urls.split_first() {
        (peer.url, peer.other_urls) = (Some(first.clone()), others.to_vec());
    } else if let Some((report, first)) = survey.report(&hub.name).zip(SiteAddress::of(hub)) {
        let nodes = node_addresses(&report.status, &first);
        let urls = nodes.iter().map(|node| format!("{scheme}{}:{}", node.url_host(), node.port));
        for url in urls.filter(|url| *url != hub.replication) {
            if !peer.other_urls.contains(&url) {
                peer.other_urls.push(url);
            }
        }
    }
    Ok(peer)
}

/// Returns the replication addresses of the nodes of the hub at `first`.
///
/// A node announces only the URL of its HTTP API. Its replication port is taken to be as far from that one as on the node
/// that has answered. That holds if the nodes share a configuration, and for the ports that `init` chooses.
fn node_addresses(status: &Status, first: &SiteAddress) -> Vec<SiteAddress> {
    let port = |address: &Option<String>| Some(address.as_ref()?.parse::<SocketAddr>().ok()?.port());
    let (Some(node), Some(http), Some(replication)) =
        (&status.node, port(&status.listen.http), port(&status.listen.replication))
    else {
        return Vec::new();
    };
    let address = |url: &Option<String>| {
        let url: Uri = url.as_ref()?.parse().ok()?;
        let port = i32::from(url.port_u16()?) + i32::from(replication) - i32::from(http);
        format!("{}={}:{port}", first.name, url.host()?).parse::<SiteAddress>().ok()
    };
    let urls =
        node.owner.iter().map(|owner| &owner.url).chain(node.standbys.iter().map(|standby| &standby.url));
    urls.filter_map(address).filter(|node| node.is_local() == first.is_local()).collect()
}
