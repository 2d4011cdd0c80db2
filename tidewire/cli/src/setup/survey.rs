//! [`Survey`]: what all sites of a profile report about themselves.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use serde::Deserialize;
use tidewire_cluster::admin::trees::ListTrees;
use tidewire_cluster::config::{Peer, TreeConfig};
use tidewire_cluster::status::{DetailedStatus, Member, TreeMember};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_core::clock::{SystemClock, WallClock};

use crate::client::{Client, Connection, Profile, ProfileSite};
use crate::replicas::ReplicaArgs;

/// What to ask the sites for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SurveyDepth {
    Status,
    /// Also the settings of the trees, which need an admin token.
    Trees,
}

/// Each site of the profile is in one of the three lists.
#[derive(Default)]
pub(super) struct Survey {
    pub(super) reports: Vec<SiteReport>,
    pub(super) failures: Vec<(ProfileSite, CommandFailure)>,
    pub(super) retired: Vec<String>,
}

pub(super) struct SiteReport {
    pub(super) site: ProfileSite,
    pub(super) client: Client,
    pub(super) json: serde_json::Value,
    pub(super) detailed: DetailedStatus,
    pub(super) trees: Vec<TreeMember>,
    /// How far the site's clock is ahead of this machine's. The range is as wide as the request took.
    pub(super) clock_offset_ms: Option<RangeInclusive<i64>>,
}

impl Survey {
    pub(super) fn take(profile: &Profile, connection: &Connection, depth: SurveyDepth) -> Self {
        let mut survey = Self::default();
        // A site that is marked as retired is contacted only if the others do not confirm that. It may have returned.
        for is_marked in [false, true] {
            let sites = profile
                .sites
                .iter()
                .filter(|site| site.retired == is_marked && !survey.is_retired(&site.name));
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
        // A site that runs without knowing of its retirement still accepts writes, so it stays in view.
        let is_gone = |name: &String| {
            survey.is_retired(name) && survey.report(name).is_none_or(|own| own.has_retired(name))
        };
        let retired: Vec<String> =
            profile.sites.iter().map(|site| site.name.clone()).filter(is_gone).collect();
        survey.reports.retain(|report| !retired.contains(&report.site.name));
        survey.failures.retain(|(site, _)| !retired.contains(&site.name));
        Self { retired, ..survey }
    }

    pub(super) fn report(&self, site: &str) -> Option<&SiteReport> {
        self.reports.iter().find(|report| report.site.name == site)
    }

    /// Whether any site says that this one is retired. It need not be in the profile.
    pub(super) fn is_retired(&self, site: &str) -> bool {
        self.reports.iter().any(|report| report.has_retired(site))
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
        let trees =
            if depth == SurveyDepth::Trees { client.call(&ListTrees {})?.parse()?.trees } else { Vec::new() };
        let asked = SystemClock.now_millis();
        let json = client.json("/v1/status", &[])?;
        let answered = SystemClock.now_millis();
        let detailed = DetailedStatus::deserialize(&json).map_err(|error| client.not_understood(&error))?;
        if detailed.status.cluster != site.name {
            let message =
                format!("{} is the site {}; correct the profile", site.url, detailed.status.cluster);
            return Err(CommandFailure::usage(message));
        }
        let clock_offset_ms = detailed.clock_ms.map(|clock| {
            clock.wrapping_sub(answered).cast_signed()..=clock.wrapping_sub(asked).cast_signed()
        });
        Ok(Self { site: site.clone(), client, json, detailed, trees, clock_offset_ms })
    }

    pub(super) fn has_retired(&self, site: &str) -> bool {
        self.detailed.status.retirements.iter().any(|retirement| retirement.id == site)
    }

    pub(super) fn member(&self, site: &str) -> Option<&Member> {
        self.detailed.status.members.iter().find(|member| member.id == site)
    }

    pub(super) fn peer(&self, site: &str) -> Option<&Peer> {
        self.member(site)?.peer.as_ref()
    }

    /// Returns the peers that are neither sealed nor retired.
    pub(super) fn active_peers(&self) -> impl Iterator<Item = &Peer> {
        let members = self.detailed.status.members.iter();
        members
            .filter(|member| !member.sealed && !self.has_retired(&member.id))
            .filter_map(|member| member.peer.as_ref())
    }

    /// Whether this site has ever had a link with the other one, has its writes, or knows it as a home.
    pub(super) fn has_heard_from(&self, site: &str) -> bool {
        let status = &self.detailed.status;
        self.detailed.joined_peers.iter().any(|peer| peer == site)
            || status.peers.iter().any(|link| link.id == site && link.last_ack.is_some())
            || self.detailed.homes.iter().any(|tree| tree.home == site)
            || status.trees.iter().any(|tree| tree.frontier.get(site).is_some_and(|time| time != "0"))
    }

    /// Returns the settings of a tree, with its current home in place of its first one.
    pub(super) fn tree(&self, name: &str) -> Option<TreeConfig> {
        let member = self.trees.iter().find(|tree| tree.name == name)?;
        let mut tree = member.settings.clone().or_else(|| member.open.then(|| TreeConfig::new(name)))?;
        if let Some(open) = self.detailed.status.trees.iter().find(|tree| tree.name == name) {
            tree.partitions = open.partitions;
            tree.home =
                self.detailed.homes.iter().find(|home| home.tree == name).map(|home| home.home.clone());
        }
        Some(tree)
    }
}

/// Returns the setting that keeps a peer from being an ordinary member of a full mesh.
pub(super) fn restriction(peer: &Peer) -> Option<&'static str> {
    let settings = [
        (!peer.rights.is_empty(), "rights"),
        (!peer.read_prefixes.is_empty(), "read_prefixes"),
        (peer.mailbox.is_some(), "mailbox"),
        (peer.transport.is_some(), "transport"),
        (!peer.trees.is_empty(), "trees"),
        (!peer.send, "send = false"),
        (!peer.receive, "receive = false"),
        (!peer.accept_forwarded, "accept_forwarded = false"),
    ];
    settings.into_iter().find_map(|(is_set, name)| is_set.then_some(name))
}
