//! [`RepairPlan`]: decides what the operator's folder and the sites lack, and what is safe to add. Does no I/O.
//!
//! Both sides can be outdated: the folder may be an old copy, and a site may be restored from an old backup. A plan
//! therefore only adds entries, and only those that no site contradicts.

#[cfg(test)]
mod tests;

use tidewire_cluster::config::{ClusterConfig, Forward, Peer, TreeConfig};

use super::member_files::{EntryList, MemberFiles};
use super::survey::{SiteReport, Survey, added_peers, created_trees, restriction};

pub(super) struct RepairPlan<'a> {
    pub(super) survey: &'a Survey,
    /// The completed folder.
    pub(super) files: MemberFiles,
}

/// An entry of a site's file that the site should get.
#[derive(Clone, Copy)]
pub(super) enum RepairStep<'a> {
    AddPeer(&'a SiteReport, &'a Peer),
    AddTree(&'a SiteReport, &'a TreeConfig),
}

impl std::fmt::Display for RepairStep<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::AddPeer(report, peer) => write!(f, "the peer {} to {}", peer.id, report.site.name),
            Self::AddTree(report, tree) => write!(f, "the tree {} to {}", tree.name, report.site.name),
        }
    }
}

impl<'a> RepairPlan<'a> {
    pub(super) fn new(files: MemberFiles, survey: &'a Survey) -> Self {
        let mut plan = Self { survey, files };
        plan.record_retirements();
        plan.record_own_entries();
        plan.record_named_trees();
        if plan.is_mesh() {
            plan.record_profile_sites();
        }
        plan
    }

    fn record_retirements(&mut self) {
        let (survey, marked) = (self.survey, self.files.retired());
        let reported = survey.reports.iter().flat_map(|report| &report.status.retirements);
        for name in marked.iter().chain(reported.map(|retirement| &retirement.id)) {
            let others = || survey.reports.iter().filter(|report| report.site.name != *name);
            let is_retired = if marked.contains(name) {
                // A restored site that has forgotten the retirement must not end the mark alone.
                survey.failures.iter().any(|(site, _)| site.name != *name)
                    || others().next().is_none()
                    || !others().all(|report| report.replicates_with(name))
            } else {
                // Nor may a restored site bring back the retirement of a site that was readmitted.
                survey.report(name).is_none() && !others().any(|report| report.has_active_peer(name))
            };
            self.files.set_retired(name, is_retired);
        }
    }

    fn record_own_entries(&mut self) {
        let survey = self.survey;
        for report in &survey.reports {
            for peer in added_peers(&report.status.members) {
                if !self.is_excluded(&peer.id) && !self.may_be_cancelled(peer) {
                    self.files.members_mut(&report.site.name).peers.add_missing(peer);
                }
            }
            for tree in created_trees(&report.trees).filter(|tree| survey.deleting_site(&tree.name).is_none())
            {
                self.files.members_mut(&report.site.name).trees.add_missing(tree);
            }
            for sink in report.added_sinks.iter().filter(|sink| survey.deleting_site(&sink.tree).is_none()) {
                let members = self.files.members_mut(&report.site.name);
                if !members.sinks.iter().chain(&members.former_sinks).any(|known| known.is_same_sink(sink)) {
                    members.sinks.push(sink.clone());
                }
            }
        }
    }

    /// A site cannot start on an empty disk unless its file has the trees that its configuration names.
    fn record_named_trees(&mut self) {
        for (_, site) in self.files.named_hubs_mut() {
            let named = site.config.iter().flat_map(ClusterConfig::named_trees);
            for name in named.filter(|name| site.listed.trees.named(name).is_none()) {
                self.survey.tree_to_copy(&name).inspect(|tree| site.members.trees.add_missing(tree));
            }
        }
    }

    /// Also completes the files of silent sites, because a site that waits to rejoin needs its file in order to start.
    fn record_profile_sites(&mut self) {
        let sites = self.files.profile.sites.iter().filter(|site| !site.edge && self.may_link(&site.name));
        let peers: Vec<Peer> = sites.map(|site| self.survey.peer_to_copy(site)).collect();
        for (name, site) in self.files.named_hubs_mut() {
            for peer in peers.iter().filter(|peer| peer.id != *name) {
                let listed = site.listed.peers.named(&peer.id);
                if self.survey.report(name).map_or(listed, |report| report.peer(&peer.id)).is_none() {
                    site.members.peers.add_missing(listed.unwrap_or(peer));
                }
            }
        }
    }

    /// Whether the folder or any site says that this one is retired.
    pub(super) fn is_retired(&self, name: &str) -> bool {
        self.files.retired().contains(name)
            || self.survey.is_retired(name)
            || self.survey.retired.iter().any(|retired| retired == name)
    }

    fn is_excluded(&self, name: &str) -> bool {
        self.is_retired(name) || self.survey.is_sealed(name)
    }

    fn may_link(&self, name: &str) -> bool {
        self.files.profile.site(name).is_ok() && self.survey.has_linked(name) && !self.is_excluded(name)
    }

    /// Whether a peer looks like an invitation that was cancelled after a backup.
    pub(super) fn may_be_cancelled(&self, peer: &Peer) -> bool {
        restriction(peer).is_none()
            && self.files.profile.site(&peer.id).is_err()
            && !self.survey.has_linked(&peer.id)
    }

    /// With relays or limits, sites are unconnected on purpose, and connecting them could bypass a limit. The files count
    /// too, because a site may have lost the only limit with its disk. Edge sites are outside the mesh, and no step copies
    /// their entries to another site.
    pub(super) fn is_mesh(&self) -> bool {
        let is_edge = |name: &str| self.files.profile.is_edge(name);
        let sites = self.files.sites.iter().filter(|(name, _)| !is_edge(name) && !self.is_retired(name));
        let recorded = sites.flat_map(|(_, site)| site.members.peers.iter().chain(&site.listed.peers));
        let recorded = recorded.filter(|peer| !is_edge(&peer.id) && !self.is_excluded(&peer.id));
        let mut peers = self.survey.reports.iter().flat_map(SiteReport::active_peers).chain(recorded);
        peers.all(|peer| {
            is_edge(&peer.id) || restriction(peer).is_none() && peer.forward != Forward::from(true)
        })
    }

    /// Names an active site of the profile that was not heard.
    pub(super) fn silent_site(&self) -> Option<&str> {
        self.survey.failures.iter().map(|(site, _)| site.name.as_str()).find(|name| !self.is_retired(name))
    }

    /// Names an active site that the profile lacks.
    pub(super) fn unlisted_site(&self) -> Option<&str> {
        let peers = self.survey.reports.iter().flat_map(SiteReport::active_peers);
        let mut names = peers.map(|peer| peer.id.as_str());
        names.find(|name| self.files.profile.site(name).is_err() && !self.is_retired(name))
    }

    /// Says why no site may be changed. A site that was not heard may know of a retirement or a deletion.
    pub(super) fn obstacle(&self) -> Option<String> {
        let silent = self.silent_site().map(|name| format!("{name} cannot be read"));
        silent.or_else(|| Some(format!("the profile does not list the peer {}", self.unlisted_site()?)))
    }

    /// Returns the steps of `doctor --fix`.
    pub(super) fn steps(&self) -> Vec<RepairStep<'_>> {
        if self.obstacle().is_some() { Vec::new() } else { self.steps_despite_obstacle() }
    }

    /// Returns the peers before the trees, because a tree asks the peers for its former log.
    pub(super) fn steps_despite_obstacle(&self) -> Vec<RepairStep<'_>> {
        let (survey, mut steps) = (self.survey, Vec::new());
        let active = || survey.reports.iter().filter(|report| !self.is_retired(&report.site.name));
        // No other site could remember a link with an edge site.
        let is_edge = |name: &str| self.files.profile.is_edge(name) && !self.is_excluded(name);
        let gets_peer = |name: &str| is_edge(name) || self.is_mesh() && self.may_link(name);
        for report in active() {
            let peers = self.files.sites[&report.site.name].members.peers.iter();
            let missing = peers.filter(|peer| report.member(&peer.id).is_none() && gets_peer(&peer.id));
            steps.extend(missing.map(|peer| RepairStep::AddPeer(report, peer)));
        }
        for report in active() {
            for tree @ TreeConfig { name, .. } in &self.files.sites[&report.site.name].members.trees {
                // Another number of partitions shows that the entry describes an earlier tree of this name.
                let exists = active()
                    .filter_map(|other| other.tree(name))
                    .any(|copy| copy.partitions == tree.partitions);
                // The whole site would refuse writes until a receipt arrives, which can take days.
                let is_mailed =
                    report.active_peers().any(|peer| peer.mailbox.is_some() && report.shares(name, &peer.id));
                // The other copy of an edge site's tree is on that site.
                if (exists || is_edge(name))
                    && !is_mailed
                    && report.tree(name).is_none()
                    && survey.deleting_site(name).is_none()
                    && survey.forgotten_peers(report, name).all(gets_peer)
                {
                    steps.push(RepairStep::AddTree(report, tree));
                }
            }
        }
        steps.sort_by_key(|step| {
            matches!(step, RepairStep::AddPeer(report, peer) if self.has_missed_invitation(report, &peer.id))
        });
        steps
    }

    /// Whether a hub was down when an edge site was invited. It has never had that site's tree, so it has no former log to
    /// ask for, and it needs the tree before it accepts the peer's rights.
    pub(super) fn has_missed_invitation(&self, hub: &SiteReport, edge: &str) -> bool {
        let copies = self.survey.reports.iter().flat_map(|report| &report.status.trees);
        let mut copies = copies.filter(|tree| tree.name == edge).peekable();
        self.files.profile.is_edge(edge)
            && hub.tree(edge).is_none()
            && copies.peek().is_some()
            && copies.all(|tree| tree.frontier.get(&hub.site.name).is_none_or(|time| time == "0"))
    }
}
