//! Reads the reports, settings and trees of this site, as the input for the decisions about retirements.

use std::collections::BTreeSet;

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, Hlc, TreeName};
use tidewire_core::limits::MAX_KNOWN_CLUSTERS;
use tidewire_core::record::Interest;
use tidewire_core::reports::ReceivedReport;
use tidewire_core::small_map::SmallMap;
use tidewire_core::transport::wire;
use tidewire_core::tree::{ApplyTarget, LogView, Tree};
use tidewire_shipper::{ShipError, ShipperHandle};

use super::bulletin::{ATTACHMENT, Bulletin, Inquiry, SurvivorPosition};
use super::driver::Retirements;
use super::levelling::{Level, Survivor, TreeSurvey};
use super::notice::Notice;
use super::table::{HeardNotices, NoticeRecord, NoticeTable};
use super::topics::Topics;
use crate::cluster::site_tree::replicated::ReplicatedTree;
use crate::config::{Dial, Peer};
use crate::retirement::RetirementStage;
use crate::status::Member;

/// The bulletins that one tree has received.
pub(super) struct TreeBulletins {
    pub(super) enrolled: ReplicatedTree,
    received: SmallMap<ClusterId, (Bulletin, BTreeSet<ClusterId>)>,
}

/// What the other sites have said, read once so that all decisions of a round agree.
pub(super) struct Inbox {
    pub(super) trees: Vec<TreeBulletins>,
    pub(super) heard: HeardNotices,
    pub(super) members: Vec<Member>,
}

impl Inbox {
    /// Returns whether no other site has anything to say about retirements.
    pub(super) fn is_empty(&self) -> bool {
        self.heard.is_empty() && self.trees.iter().all(|tree| tree.received.is_empty())
    }

    pub(super) fn member(&self, site: &ClusterId) -> Option<&Member> {
        let index = self.members.binary_search_by(|member| member.id.as_str().cmp(site.as_str())).ok()?;
        Some(&self.members[index])
    }

    /// Returns the trees that an edge site writes, or `None` if `site` is not an edge site with limited rights.
    pub(super) fn trees_of_edge(&self, site: &ClusterId) -> Option<BTreeSet<TreeName>> {
        self.member(site)?.peer.as_ref().filter(|peer| peer.dial == Dial::In)?.shipped()
    }

    fn tree(&self, name: &TreeName) -> Option<&TreeBulletins> {
        let index = self.trees.binary_search_by(|tree| tree.enrolled.tree.identity().tree.cmp(name)).ok()?;
        Some(&self.trees[index])
    }

    /// Returns each level with its tree.
    pub(super) fn with_trees<'a>(
        &'a self,
        levels: &'a [Level],
    ) -> impl Iterator<Item = (&'a TreeBulletins, &'a Level)> {
        levels.iter().filter_map(|level| Some((self.tree(&level.tree)?, level)))
    }

    /// Checks that every peer other than an edge site reads a bulletin with this number of notices.
    pub(super) fn check_all_read(&self, notices: usize) -> Result<(), Error> {
        let mut bulletins =
            self.trees.iter().flat_map(|tree| &tree.received).filter(|_| notices > MAX_KNOWN_CLUSTERS);
        let Some((site, _)) =
            bulletins.find(|(site, (it, _))| it.cuts_notices && self.trees_of_edge(site).is_none())
        else {
            return Ok(());
        };
        let message = format!(
            "{site} runs release 0.6, which knows at most {MAX_KNOWN_CLUSTERS} retirements; upgrade it first"
        );
        Err(Error::new(ErrorKind::Conflict, message))
    }

    /// Returns the settings of a peer that is not sealed.
    fn peer(&self, site: &ClusterId) -> Option<&Peer> {
        self.member(site).filter(|member| !member.sealed)?.peer.as_ref()
    }

    fn peers(&self) -> impl Iterator<Item = &Peer> {
        self.members.iter().filter(|member| !member.sealed).filter_map(|member| member.peer.as_ref())
    }

    pub(super) fn is_sealed(&self, site: &ClusterId) -> bool {
        self.member(site).is_some_and(|member| member.sealed)
    }

    /// Returns whether `site` exchanges the tree with this site or has written to it. An edge site that only reads it
    /// leaves nothing to agree on, and the other edge sites would never answer.
    fn takes_part(&self, site: &ClusterId, tree: &Tree) -> bool {
        let name = &tree.identity().tree;
        let peer = self.member(site).and_then(|member| member.peer.as_ref());
        peer.is_some_and(|peer| peer.brings(name) || peer.gets(name) && !peer.is_edge_reader(name))
            || tree.origins().iter().any(|(origin, _)| origin == site)
    }

    /// Returns whether `site` reports, in any tree, that the retirements of all these sites are complete.
    fn has_completed(&self, site: &ClusterId, lost: &BTreeSet<&ClusterId>) -> bool {
        self.trees.iter().filter_map(|tree| tree.received.get(site)).any(|(bulletin, _)| {
            let stage = |lost: &ClusterId| bulletin.standings.get(lost).map(|standing| standing.stage);
            lost.iter().all(|lost| stage(lost) == Some(RetirementStage::Complete))
        })
    }

    /// Returns whether `site` is known here in any way.
    pub(super) fn knows(&self, site: &ClusterId) -> bool {
        let in_tree = |tree: &Tree| self.takes_part(site, tree) || tree.reports().site(site).is_some();
        self.member(site).is_some() || self.trees.iter().any(|tree| in_tree(&tree.enrolled.tree))
    }

    /// Returns whether a notice may be taken from `peers`. A seal applies to all trees, so each tree that the notice
    /// affects needs a peer among them that may seed it.
    pub(super) fn is_authorized(&self, me: &ClusterId, notice: &Notice, peers: &[&ClusterId]) -> bool {
        let peers: Vec<&Peer> = peers.iter().filter_map(|peer| self.peer(peer)).collect();
        let is_vouched = |tree: &Tree| peers.iter().any(|peer| may_seed(peer, tree));
        let is_affected = |tree: &&Tree| {
            if notice.site == *me {
                self.peers().any(|peer| may_seed(peer, tree))
            } else {
                self.takes_part(&notice.site, tree)
            }
        };
        let trees = || self.trees.iter().map(|tree| &tree.enrolled.tree);
        trees().any(is_vouched) && trees().filter(is_affected).all(is_vouched)
    }
}

fn may_seed(peer: &Peer, tree: &Tree) -> bool {
    peer.accept_forwarded && peer.brings(&tree.identity().tree)
}

/// Returns the number of `origin`'s writes in a tree, and the time of the last one.
pub(super) fn writes_of(tree: &Tree, origin: &ClusterId) -> (u64, u64) {
    let watermarks = tree.progress().watermarks;
    let Some(marks) = watermarks.origin(origin.tag()) else { return (0, 0) };
    (marks.covered(), marks.iter().map(|(_, mark)| mark.hlc.millis()).max().unwrap_or(0))
}

/// What this site says in the bulletins of all trees.
struct OwnStatement<'a> {
    table: &'a NoticeTable,
    declined: &'a [Notice],
    inquiry: Option<Inquiry>,
    /// The sites that any site has inquired about, and that this site has a working link to.
    linked: BTreeSet<ClusterId>,
    /// How far the writes of each site that is retired or inquired about are applied.
    applied: SmallMap<ClusterId, AppliedWrites>,
    topics: Topics,
}

/// How far the trees of this site have applied the writes of one other site.
struct AppliedWrites {
    by_tree: SmallMap<TreeName, Hlc>,
    /// See [`SurvivorPosition::all_trees`].
    sum: u64,
    /// See [`SurvivorPosition::needed_up_to`].
    needed: SmallMap<TreeName, Hlc>,
}

impl AppliedWrites {
    fn read(retirements: &Retirements, inbox: &Inbox, site: &ClusterId) -> Self {
        // With the seal, an operator has given up the missing writes.
        let needed = if inbox.is_sealed(site) {
            SmallMap::new()
        } else {
            retirements.batches.trees_behind_seeds(site.tag())
        };
        let trees: Vec<&TreeBulletins> = match inbox.trees_of_edge(site) {
            Some(names) => names.iter().filter_map(|name| inbox.tree(name)).collect(),
            None => inbox.trees.iter().collect(),
        };
        let by_tree: SmallMap<TreeName, Hlc> = (trees.into_iter().map(|tree| &tree.enrolled.tree))
            .map(|tree| (tree.identity().tree.clone(), tree.partners().applied_up_to(site.tag())))
            .collect();
        Self { sum: by_tree.values().map(|hlc| hlc.get()).fold(0, u64::wrapping_add), by_tree, needed }
    }
}

impl Retirements {
    /// Returns the [`Notice::after`] of each retired site, which tells its retirements apart.
    pub(in crate::cluster) fn last_readmissions(&self) -> SmallMap<ClusterId, u32> {
        let table = self.table();
        table.retirements().map(|record| (record.notice.site.clone(), record.notice.after)).collect()
    }

    /// Returns whether there are active peers, and all report the retirement of `site` that followed readmission `after`.
    pub(in crate::cluster) fn is_confirmed_by_all(&self, site: &ClusterId, after: u32) -> bool {
        let (inbox, table) = (self.read_inbox(), self.table());
        let same = inbox.heard.iter().filter(|(it, _)| it.retires && it.site == *site && it.after == after);
        let confirming: BTreeSet<&ClusterId> = same.flat_map(|(_, peers)| peers).collect();
        let unsealed = inbox.members.iter().filter(|member| !member.sealed);
        let ids = unsealed.filter_map(|member| ClusterId::new(&member.id).ok());
        // Edge sites are not told about each other.
        let is_edge = |site: &ClusterId| inbox.trees_of_edge(site).is_some();
        let mut active =
            ids.filter(|peer| !(table.is_retired(peer) || is_edge(site) && is_edge(peer))).peekable();
        (is_edge(site) || active.peek().is_some()) && active.all(|peer| confirming.contains(&peer))
    }

    pub(super) fn read_inbox(&self) -> Inbox {
        let read = |ReceivedReport { report, via }: ReceivedReport| {
            let bulletin = report.attachment::<wire::RetirementBulletin>(ATTACHMENT)?;
            Some((report.site.clone(), (Bulletin::from_wire(&bulletin), via)))
        };
        let of_tree = |enrolled: ReplicatedTree| {
            let received = enrolled.tree.reports().received().into_iter().filter_map(read).collect();
            TreeBulletins { enrolled, received }
        };
        let trees = self.links.enrolled().into_iter().map(of_tree).collect();
        let mut inbox = Inbox { trees, heard: HeardNotices::new(), members: self.links.members() };
        let mut heard = HeardNotices::new();
        for TreeBulletins { enrolled, received } in &inbox.trees {
            // A relay passes reports on unchecked. Only a peer's own bulletin shows that it has accepted a notice, and
            // only if no peer without the right could have altered it on the way.
            let may_relay =
                |peer: &ClusterId| inbox.peer(peer).is_some_and(|peer| may_seed(peer, &enrolled.tree));
            for (site, (bulletin, via)) in received {
                if inbox.peer(site).is_some() && (via.contains(site) || via.iter().any(may_relay)) {
                    for notice in &bulletin.notices {
                        heard.entry(notice.clone()).or_default().insert(site.clone());
                    }
                }
            }
        }
        for (peer, notice) in self.refusals() {
            heard.entry(notice).or_default().insert(peer);
        }
        inbox.heard = heard;
        inbox
    }

    /// Returns the notices about this site with which peers have refused its links.
    fn refusals(&self) -> Vec<(ClusterId, Notice)> {
        let mut refusals: Vec<_> = self.state.lock().probed.clone().into_iter().collect();
        for ((peer, _), shipper) in &self.links.state.lock().shippers {
            if let Some(ShipError::Refused { detail, .. }) = shipper.failure() {
                refusals.extend(Notice::from_refusal(&detail).map(|notice| (peer.clone(), notice)));
            }
        }
        refusals.retain(|(_, notice)| notice.site == *self.context.id());
        refusals
    }

    /// Returns those of `sites` to which this site has a working link, in either direction.
    pub(super) fn linked_among(&self, sites: &BTreeSet<ClusterId>) -> BTreeSet<ClusterId> {
        let mut links = if sites.is_empty() { Vec::new() } else { self.links.status() };
        // A mailbox keeps working after its peer is gone.
        links.retain(|link| link.mailbox.is_none());
        let is_linked = |site: &&ClusterId| {
            links.iter().any(|link| link.id == site.as_str() && link.state.is_connected())
        };
        sites.iter().filter(is_linked).cloned().collect()
    }

    /// Builds the survey of each tree, in the order of the inbox. Links from the retired sites in `table` must already
    /// be refused, because the survivors rely on that when they read this site's numbers.
    pub(super) fn survey(&self, inbox: &Inbox, table: &NoticeTable, declined: &[Notice]) -> Vec<TreeSurvey> {
        let inquiry = self.state.lock().inquiry.clone();
        let bulletins = inbox.trees.iter().flat_map(|tree| tree.received.values());
        let inquiries = bulletins.filter_map(|(bulletin, _)| bulletin.inquiry.as_ref()).chain(&inquiry);
        let inquired: BTreeSet<ClusterId> = inquiries.flat_map(|inquiry| inquiry.sites.clone()).collect();
        let linked = self.linked_among(&inquired);
        // This is read before any tree counts its writes, so the counts include the other parts of every batch up to here.
        let retired = table.retirements().map(|record| &record.notice.site);
        let lost = retired.chain(&inquired).filter(|site| *site != self.context.id());
        let applied = lost.map(|site| (site.clone(), AppliedWrites::read(self, inbox, site))).collect();
        let sites = table.records().map(|record| &record.notice).chain(declined).map(|notice| &notice.site);
        let topics = Topics::new(inbox, sites.chain(&inquired));
        let statement = OwnStatement { table, declined, inquiry, linked, applied, topics };
        inbox.trees.iter().map(|tree| self.survey_tree(inbox, tree, &statement)).collect()
    }

    fn survey_tree(
        &self,
        inbox: &Inbox,
        bulletins: &TreeBulletins,
        statement: &OwnStatement<'_>,
    ) -> TreeSurvey {
        let (tree, table) = (&bulletins.enrolled.tree, statement.table);
        let theirs = bulletins.received.values().filter_map(|(bulletin, _)| bulletin.inquiry.as_ref());
        let topics = statement.topics.of(tree);
        let mut inquiries: Vec<&Inquiry> = statement.inquiry.iter().chain(theirs).collect();
        let is_on_topic = |inquiry: &Inquiry| inquiry.sites.iter().any(|site| topics.contains(site));
        inquiries.retain(|inquiry| is_on_topic(inquiry));
        let inquired = inquiries.iter().flat_map(|inquiry| &inquiry.sites).take(MAX_KNOWN_CLUSTERS);
        let asked: BTreeSet<&ClusterId> =
            statement.declined.iter().map(|notice| &notice.site).chain(inquired).collect();
        // Thousands of retired edge sites would not fit into a report. Outside its own tree, the standing toward one is
        // therefore needed only while some site has not finished with it.
        let unfinished = bulletins.received.values().flat_map(|(bulletin, _)| &bulletin.standings);
        let unfinished = unfinished.filter(|(_, standing)| standing.stage != RetirementStage::Complete);
        let unfinished: BTreeSet<&ClusterId> = unfinished.map(|(site, _)| site).collect();
        let needs_standing = |record: &NoticeRecord| {
            let site = &record.notice.site;
            record.stage != RetirementStage::Complete
                || unfinished.contains(site)
                || !statement.topics.is_edge(site)
                || inbox.takes_part(site, tree)
        };
        let is_lost =
            |site: &&ClusterId| asked.contains(*site) || table.retirement(site).is_some_and(needs_standing);
        let lost: BTreeSet<&ClusterId> =
            topics.iter().copied().filter(|site| *site != self.context.id()).filter(is_lost).collect();
        let standing =
            |site: &&ClusterId| (ClusterId::clone(site), self.standing(inbox, tree, site, statement));
        let bulletin = Bulletin {
            notices: topics.iter().filter_map(|site| Some(table.get(site)?.notice.clone())).collect(),
            standings: lost.iter().map(standing).collect(),
            inquiry: statement.inquiry.clone().filter(is_on_topic).map(|Inquiry { id, mut sites }| {
                sites.retain(|site| topics.contains(site));
                Inquiry { id, sites }
            }),
            answered: inquiries.iter().map(|inquiry| inquiry.id).collect(),
            cuts_notices: false,
        };
        let views = tree.reports().sites().into_iter().filter(|view| !table.is_retired(&view.site));
        // A restored or returning site may have a tree that the others have deleted, about which they can never report.
        let views =
            views.filter(|view| !(self.lacks(&view.site, tree) && inbox.has_completed(&view.site, &lost)));
        let others = views.map(|view| Survivor {
            interest: view.copy.map_or_else(Interest::all, |copy| copy.interest),
            bulletin: bulletins
                .received
                .get(&view.site)
                .map(|(bulletin, _)| bulletin.clone())
                .unwrap_or_default(),
            site: view.site,
        });
        TreeSurvey {
            tree: tree.identity().tree.clone(),
            participants: lost.iter().copied().filter(|site| inbox.takes_part(site, tree)).cloned().collect(),
            own: Survivor { site: self.context.id().clone(), interest: tree.interest(), bulletin },
            others: others.collect(),
        }
    }

    fn standing(
        &self,
        inbox: &Inbox,
        tree: &Tree,
        lost: &ClusterId,
        statement: &OwnStatement<'_>,
    ) -> SurvivorPosition {
        let (name, record) = (&tree.identity().tree, statement.table.retirement(lost));
        let (writes, last_write_ms) = writes_of(tree, lost);
        let settings = inbox.member(lost).and_then(|member| member.peer.as_ref());
        let is_barred =
            settings.is_some_and(|peer| peer.grants().writes.is_some_and(|trees| !trees.contains(name)));
        let survives = |peer: &&Peer| {
            ClusterId::new(&peer.id).is_ok_and(|id| id != *lost && !statement.table.is_retired(&id))
        };
        let problem = self.state.lock().problems.get(&(lost.clone(), name.clone())).cloned();
        let applied = statement.applied.get(lost);
        SurvivorPosition {
            writes,
            last_write_ms,
            applied_up_to: applied.and_then(|applied| applied.by_tree.get(name)).copied().unwrap_or_default(),
            needed_up_to: applied.and_then(|applied| applied.needed.get(name)).copied().unwrap_or_default(),
            all_trees: applied.map_or(0, |applied| applied.sum),
            stage: record.map(|record| record.stage).unwrap_or_default(),
            linked: statement.linked.contains(lost),
            sealed_earlier: record.map_or_else(|| inbox.is_sealed(lost), |record| record.sealed_earlier),
            declines: statement.declined.iter().any(|notice| notice.site == *lost),
            excludes_writes: is_barred || !inbox.peers().any(|peer| peer.brings(name) && survives(&peer)),
            refuses_forwarded: !inbox.peers().any(|peer| may_seed(peer, tree) && survives(&peer)),
            problem: problem.unwrap_or_default(),
        }
    }

    /// Returns whether a peer refuses the link of a tree because it has no such tree.
    fn lacks(&self, peer: &ClusterId, tree: &Tree) -> bool {
        let link = (peer.clone(), tree.identity().tree.clone());
        let failure = self.links.state.lock().shippers.get(&link).and_then(ShipperHandle::failure);
        failure.is_some_and(|failure| failure.is_tree_missing())
    }
}
