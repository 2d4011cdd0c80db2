//! [`Survey`]: what all sites of a profile report about themselves.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use serde::Deserialize;
use tidewire_cluster::admin::sinks::{AddedSinks, ListSinkSettings};
use tidewire_cluster::admin::trees::{ListTrees, TreeList};
use tidewire_cluster::config::{Dial, Peer, SinkConfig, TreeConfig};
use tidewire_cluster::status::{EdgeStatus, Member, PeerSource, PeerState, Status, TreeMember, TreeSource};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_core::clock::{SystemClock, WallClock};

use crate::client::{Client, Connection, Profile, ProfileSite};
use crate::replicas::ReplicaArgs;
use crate::table::counted;

/// What to ask the sites for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SurveyDepth {
    Status,
    /// Also the settings of the trees and sinks, which need an admin token.
    Trees,
}

/// Each site of the profile is in one of the four lists.
#[derive(Default)]
pub(super) struct Survey {
    pub(super) reports: Vec<SiteReport>,
    pub(super) failures: Vec<(ProfileSite, CommandFailure)>,
    pub(super) retired: Vec<String>,
    /// The edge sites, which are never asked.
    pub(super) edge: Vec<String>,
}

pub(super) struct SiteReport {
    pub(super) site: ProfileSite,
    pub(super) client: Client,
    pub(super) json: serde_json::Value,
    pub(super) status: Status,
    pub(super) trees: Vec<TreeMember>,
    /// The trees that were deleted on this site.
    pub(super) deleted_trees: Vec<String>,
    /// The trees that were created by command, and that the site's configuration needs.
    pub(super) named_trees: Vec<String>,
    /// The sinks that were added by command.
    pub(super) added_sinks: Vec<SinkConfig>,
    /// How far the site's clock is ahead of this machine's. The range is as wide as the request took.
    pub(super) clock_offset_ms: Option<RangeInclusive<i64>>,
}

impl Survey {
    pub(super) fn take(profile: &Profile, connection: &Connection, depth: SurveyDepth) -> Self {
        Self::ask(profile, connection, depth).without_retired(profile)
    }

    pub(super) fn ask(profile: &Profile, connection: &Connection, depth: SurveyDepth) -> Self {
        let edge = profile.sites.iter().filter(|site| site.edge).map(|site| site.name.clone()).collect();
        let mut survey = Self { edge, ..Self::default() };
        // A site that is marked as retired is contacted only if the others do not confirm that. It may have returned.
        for is_marked in [false, true] {
            let sites = profile
                .sites
                .iter()
                .filter(|site| !site.edge && site.retired == is_marked && !survey.is_retired(&site.name));
            let sites: Vec<&ProfileSite> = sites.collect();
            std::thread::scope(|scope| {
                let ask =
                    |site| (site, scope.spawn(move || SiteReport::fetch(profile, site, connection, depth)));
                for (site, request) in sites.into_iter().map(ask).collect::<Vec<_>>() {
                    match request.join().expect("a request does not panic") {
                        Ok(report) => survey.reports.push(report),
                        Err(failure) => survey.failures.push((site.clone(), failure)),
                    }
                }
            });
        }
        survey
    }

    pub(super) fn without_retired(mut self, profile: &Profile) -> Self {
        let is_gone = |ProfileSite { name, retired, .. }: &&ProfileSite| match self.report(name) {
            // A site that runs without knowing of its retirement still accepts writes, so it stays in view.
            Some(own) => own.has_retired(name),
            None if self.is_retired(name) => true,
            // After a recovery, the sites may know neither the retired site nor its retirement.
            None => {
                *retired
                    && !self.reports.is_empty()
                    && self.reports.iter().all(|report| report.member(name).is_none())
            }
        };
        let retired: Vec<String> = profile
            .sites
            .iter()
            .filter(is_gone)
            .filter(|site| !site.edge)
            .map(|site| site.name.clone())
            .collect();
        self.reports.retain(|report| !retired.contains(&report.site.name));
        self.failures.retain(|(site, _)| !retired.contains(&site.name));
        let edge = self.edge.iter().filter(|name| !self.is_retired(name)).cloned().collect();
        Self { retired, edge, ..self }
    }

    /// Says that edge sites were left out, if there are any.
    pub(super) fn skipped_edge_sites(&self) -> Option<String> {
        (!self.edge.is_empty()).then(|| format!("skipped {}", counted(self.edge.len() as u64, "edge site")))
    }

    /// Makes the reports look as they will once a readmission has reached every site.
    pub(super) fn assume_readmitted(&mut self, name: &str) {
        for SiteReport { site, status, deleted_trees, .. } in &mut self.reports {
            // What the returning site remembers about other sites and about deleted trees is outdated.
            let is_outdated = |id: &str| id == name || site.name == name;
            status.retirements.retain(|retirement| !is_outdated(&retirement.id));
            status.members.retain(|member| member.peer.is_some() || !is_outdated(&member.id));
            status.members.iter_mut().for_each(|member| member.sealed &= !is_outdated(&member.id));
            deleted_trees.retain(|_| site.name != name);
            status.joined_peers.push(name.to_owned());
        }
    }

    pub(super) fn report(&self, site: &str) -> Option<&SiteReport> {
        self.reports.iter().find(|report| report.site.name == site)
    }

    /// Whether any site says that this one is retired. It need not be in the profile.
    pub(super) fn is_retired(&self, site: &str) -> bool {
        self.reports.iter().any(|report| report.has_retired(site))
    }

    /// Names a full member of the deployment that the profile lacks, as an old copy of the profile would.
    pub(super) fn missing_site(&self) -> Option<&str> {
        let is_listed = |name: &String| {
            self.report(name).is_some()
                || self.retired.contains(name)
                || self.failures.iter().any(|(site, _)| site.name == *name)
        };
        let peers = self.reports.iter().flat_map(SiteReport::active_peers);
        let mut names = peers.filter(|peer| restriction(peer).is_none()).map(|peer| &peer.id);
        names
            .find(|name| !is_listed(name) && !self.is_retired(name) && self.has_linked(name))
            .map(String::as_str)
    }

    pub(super) fn is_sealed(&self, site: &str) -> bool {
        self.reports.iter().any(|report| report.member(site).is_some_and(|member| member.sealed))
    }

    /// Returns a site whose configuration file lists this peer. An invitation adds peers only by command.
    pub(super) fn listing_site(&self, name: &str) -> Option<&str> {
        let lists = |report: &&SiteReport| {
            report.member(name).is_some_and(|member| member.source == PeerSource::Listed)
        };
        self.reports.iter().find(lists).map(|report| report.site.name.as_str())
    }

    /// Whether a site has ever had a link with another. After a restore, only one end may remember that.
    pub(super) fn has_linked(&self, site: &str) -> bool {
        self.reports.iter().any(|report| {
            if report.site.name == site {
                !report.status.joined_peers.is_empty()
            } else {
                report.has_heard_from(site)
            }
        })
    }

    /// Returns the settings with which a site of a full mesh should add this one as a peer.
    pub(super) fn peer_to_copy(&self, site: &ProfileSite) -> Peer {
        let mut peer = Peer::new(&site.name, &site.replication);
        // Only its peers know the other nodes of a site, and the name in its certificate.
        if let Some(known) = self.reports.iter().find_map(|report| report.peer(&site.name)) {
            peer.other_urls =
                known.other_urls.iter().filter(|url| **url != site.replication).cloned().collect();
            peer.certificate.clone_from(&known.certificate);
        }
        peer
    }

    pub(super) fn holders(&self, tree: &str) -> impl Iterator<Item = &SiteReport> {
        self.reports.iter().filter(move |report| report.tree(tree).is_some())
    }

    /// Names a site on which the tree was deleted.
    pub(super) fn deleting_site(&self, tree: &str) -> Option<&str> {
        let report = self.reports.iter().find(|report| report.deleted_trees.iter().any(|name| name == tree));
        report.map(|report| report.site.name.as_str())
    }

    /// Names the sites that may have a site's writes to a tree, and that it would not ask because it lacks them as peers.
    pub(super) fn forgotten_peers<'a>(
        &'a self,
        report: &'a SiteReport,
        tree: &'a str,
    ) -> impl Iterator<Item = &'a str> {
        let site = &report.site.name;
        let linked = self.holders(tree).filter(move |other| {
            other.shares(tree, site)
                && other.has_heard_from(site)
                && other.peer(site).is_some_and(Peer::sends)
        });
        linked.map(|other| other.site.name.as_str()).filter(|other| report.member(other).is_none())
    }

    pub(super) fn tree_names(&self) -> BTreeSet<&str> {
        let trees = self.reports.iter().flat_map(|report| &report.trees);
        trees.filter(|tree| tree.open || tree.settings.is_some()).map(|tree| tree.name.as_str()).collect()
    }

    /// Returns the settings with which another site should create a tree.
    pub(super) fn tree_to_copy(&self, name: &str) -> Option<TreeConfig> {
        let copies = self.reports.iter().filter_map(|report| Some((&report.site.name, report.tree(name)?)));
        // The best model is the home, and otherwise a site that holds all keys.
        let (_, tree) = copies
            .min_by_key(|(site, tree)| (tree.home.as_ref() != Some(*site), !tree.interest.is_empty()))?;
        Some(TreeConfig {
            // A budget for some of the keys would evict too much from a copy of all keys.
            evict_above: tree.evict_above.filter(|_| tree.interest.is_empty()),
            interest: Vec::new(),
            log_provider: None,
            ..tree
        })
    }
}

impl SiteReport {
    fn fetch(
        profile: &Profile,
        site: &ProfileSite,
        connection: &Connection,
        depth: SurveyDepth,
    ) -> Result<Self, CommandFailure> {
        let client = Client::with_access(&connection.to_site(profile, site), ReplicaArgs::default())?;
        let (list, added) = if depth == SurveyDepth::Trees {
            (client.call(&ListTrees {})?.parse()?, added_sinks(&client)?)
        } else {
            (TreeList::default(), AddedSinks::default())
        };
        let asked = SystemClock.now_millis();
        let json = client.json("/v1/status", &[])?;
        let answered = SystemClock.now_millis();
        let status = Status::deserialize(&json).map_err(|error| client.not_understood(&error))?;
        if status.cluster != site.name {
            let message = format!("{} is the site {}; correct the profile", site.url, status.cluster);
            return Err(CommandFailure::usage(message));
        }
        let clock_offset_ms = status.clock_ms.map(|clock| {
            clock.wrapping_sub(answered).cast_signed()..=clock.wrapping_sub(asked).cast_signed()
        });
        Ok(Self {
            site: site.clone(),
            client,
            json,
            status,
            trees: list.trees,
            deleted_trees: list.deleted,
            named_trees: list.named,
            added_sinks: added.sinks,
            clock_offset_ms,
        })
    }

    pub(super) fn runs_0_6(&self) -> bool {
        self.status.version.starts_with("0.6.")
    }

    pub(super) fn has_retired(&self, site: &str) -> bool {
        self.status.retirements.iter().any(|retirement| retirement.id == site)
    }

    pub(super) fn member(&self, site: &str) -> Option<&Member> {
        let members = &self.status.members;
        members.binary_search_by(|member| member.id.as_str().cmp(site)).ok().map(|index| &members[index])
    }

    pub(super) fn edge(&self, site: &str) -> Option<&EdgeStatus> {
        self.status.edges.iter().find(|edge| edge.id == site)
    }

    pub(super) fn peer(&self, site: &str) -> Option<&Peer> {
        self.member(site)?.peer.as_ref()
    }

    /// Returns the peers that are neither sealed nor retired.
    pub(super) fn active_peers(&self) -> impl Iterator<Item = &Peer> {
        let members = self.status.members.iter();
        members
            .filter(|member| !member.sealed && !self.has_retired(&member.id))
            .filter_map(|member| member.peer.as_ref())
    }

    pub(super) fn has_active_peer(&self, site: &str) -> bool {
        self.member(site).is_some_and(|member| !member.sealed && member.peer.is_some())
            && !self.has_retired(site)
    }

    pub(super) fn replicates_with(&self, site: &str) -> bool {
        let mut links = self.status.peers.iter().filter(|link| link.id == site);
        self.has_active_peer(site)
            && links.any(|link| matches!(link.state, PeerState::CaughtUp | PeerState::Streaming))
    }

    /// Whether the other site is a peer whose limits include the tree.
    pub(super) fn shares(&self, tree: &str, site: &str) -> bool {
        self.peer(site).is_some_and(|peer| {
            (peer.trees.is_empty() || peer.trees.iter().any(|name| name == tree))
                && (peer.rights.is_empty() || peer.rights.iter().any(|right| right.tree == tree))
        })
    }

    pub(super) fn lists_tree(&self, name: &str) -> bool {
        self.trees.iter().any(|tree| tree.name == name && tree.source == TreeSource::Listed)
    }

    pub(super) fn tree_settings(&self, name: &str) -> Option<&TreeConfig> {
        self.trees.iter().find(|tree| tree.name == name)?.settings.as_ref()
    }

    /// Whether this site has ever had a link with the other one, has its writes, or knows it as a home.
    pub(super) fn has_heard_from(&self, site: &str) -> bool {
        let status = &self.status;
        self.status.joined_peers.iter().any(|peer| peer == site)
            || status.peers.iter().any(|link| link.id == site && link.last_ack.is_some())
            || self.status.homes.iter().any(|tree| tree.home == site)
            || status.trees.iter().any(|tree| tree.frontier.get(site).is_some_and(|time| time != "0"))
    }

    /// Returns the settings of a tree, with its current home in place of its first one.
    pub(super) fn tree(&self, name: &str) -> Option<TreeConfig> {
        let member = self.trees.iter().find(|tree| tree.name == name)?;
        let mut tree = member.settings.clone().or_else(|| member.open.then(|| TreeConfig::new(name)))?;
        if let Some(open) = self.status.trees.iter().find(|tree| tree.name == name) {
            tree.partitions = open.partitions;
            tree.home = self.status.homes.iter().find(|home| home.tree == name).map(|home| home.home.clone());
        }
        Some(tree)
    }
}

/// Returns the peers that were added by command.
pub(super) fn added_peers(members: &[Member]) -> impl Iterator<Item = &Peer> {
    members
        .iter()
        .filter(|member| member.source == PeerSource::Kept)
        .filter_map(|member| member.peer.as_ref())
}

/// Asks for the sinks that were added by command.
pub(super) fn added_sinks(client: &Client) -> Result<AddedSinks, CommandFailure> {
    client.call(&ListSinkSettings {})?.parse()
}

/// Returns the trees that were created by command.
pub(super) fn created_trees(trees: &[TreeMember]) -> impl Iterator<Item = &TreeConfig> {
    trees.iter().filter(|tree| tree.source == TreeSource::Kept).filter_map(|tree| tree.settings.as_ref())
}

/// Returns the setting that keeps a peer from being an ordinary member of a full mesh.
pub(super) fn restriction(peer: &Peer) -> Option<&'static str> {
    let settings = [
        (!peer.rights.is_empty(), "rights"),
        (!peer.read_prefixes.is_empty(), "read_prefixes"),
        (peer.mailbox.is_some(), "mailbox"),
        (peer.transport.is_some(), "transport"),
        (peer.dial != Dial::Both, "dial"),
        (!peer.trees.is_empty(), "trees"),
        (!peer.send, "send = false"),
        (!peer.receive, "receive = false"),
        (!peer.accept_forwarded, "accept_forwarded = false"),
    ];
    settings.into_iter().find_map(|(is_set, name)| is_set.then_some(name))
}
