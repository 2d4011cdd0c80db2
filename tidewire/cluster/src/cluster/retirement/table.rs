//! [`NoticeTable`]: the notice that counts for each site, and the rules for accepting another. Does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use tidewire_core::id::ClusterId;
use tidewire_core::limits::MAX_PEERS;
use tidewire_core::small_map::SmallMap;

use super::estate::Estate;
use super::notice::Notice;
use crate::cluster::recovery_status::{RetirementFacts, Succession};
use crate::retirement::RetirementStage;

/// An accepted notice, and how far this site has carried it out.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub(super) struct NoticeRecord {
    /// A readmission goes from `Announced` straight to `Complete`, and so does a notice about this site itself.
    pub(super) stage: RetirementStage,
    /// Whether an operator had sealed the site here before the notice arrived.
    #[serde(default)]
    pub(super) sealed_earlier: bool,
    /// On the heir: the number of the lost site's writes, in all trees, at the last handover.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) inherited_at: Option<u64>,
    /// On the retired site itself: the sinks that were paused because of the notice, by tree and name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) paused_sinks: Vec<(String, String)>,
    pub(super) notice: Notice,
    /// What the lost site owned before the handover, by tree.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) estates: BTreeMap<String, Estate>,
}

/// The notices that peers have delivered, each with the peers that did.
pub(super) type HeardNotices = BTreeMap<Notice, BTreeSet<ClusterId>>;

/// The heard notices that would change something here, by what happens to them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct SortedNotices {
    pub(super) accepted: Vec<Notice>,
    /// They come from a site that is retired here, or was when it issued them.
    pub(super) ignored: Vec<Notice>,
    /// The peers that delivered them lack the right.
    pub(super) declined: Vec<Notice>,
}

/// The accepted notices, by the site that they are about.
#[derive(Clone, Debug, Default)]
pub(super) struct NoticeTable(SmallMap<ClusterId, NoticeRecord>);

impl NoticeTable {
    pub(super) fn get(&self, site: &ClusterId) -> Option<&NoticeRecord> {
        self.0.get(site)
    }

    pub(super) fn insert(&mut self, record: NoticeRecord) {
        self.0.insert(record.notice.site.clone(), record);
    }

    pub(super) fn records(&self) -> impl Iterator<Item = &NoticeRecord> {
        self.0.values()
    }

    /// Summarizes the table for the other parts of the site.
    pub(super) fn facts(&self) -> RetirementFacts {
        let succession = |record: &NoticeRecord| Succession {
            by: record.notice.by.clone(),
            heir: self.heir(&record.notice).clone(),
            stage: record.stage,
            accepts_loss: record.notice.accept_loss,
            has_handed_over: record.inherited_at.is_some(),
        };
        RetirementFacts {
            notice_numbers: self.records().map(|it| (it.notice.site.clone(), it.notice.number)).collect(),
            successions: self.retirements().map(|it| (it.notice.site.clone(), succession(it))).collect(),
        }
    }

    /// Returns the record of a site if that site is retired.
    pub(super) fn retirement(&self, site: &ClusterId) -> Option<&NoticeRecord> {
        self.get(site).filter(|record| record.notice.retires)
    }

    pub(super) fn retirements(&self) -> impl Iterator<Item = &NoticeRecord> {
        self.records().filter(|record| record.notice.retires)
    }

    pub(super) fn is_retired(&self, site: &ClusterId) -> bool {
        self.retirement(site).is_some()
    }

    /// Returns whether a notice about `site` fits into the table.
    pub(super) fn has_room_for(&self, site: &ClusterId) -> bool {
        self.0.len() < MAX_PEERS || self.0.contains_key(site)
    }

    /// Returns the heir that a notice names or, if that site was retired in turn, its successor.
    pub(super) fn heir<'a>(&'a self, notice: &'a Notice) -> &'a ClusterId {
        let successor = |heir: &&'a ClusterId| self.retirement(heir).map(|record| &record.notice.heir);
        let mut line = std::iter::successors(Some(&notice.heir), successor).take(self.0.len() + 1);
        line.find(|heir| !self.is_retired(heir)).unwrap_or(&notice.heir)
    }

    /// Returns the number for a new notice. It also outranks the notices that were heard and not accepted.
    pub(super) fn next_number(&self, heard: &HeardNotices) -> u32 {
        let known = self.records().map(|record| &record.notice).chain(heard.keys());
        known.map(|notice| notice.number).max().unwrap_or(0).saturating_add(1)
    }

    /// Decides what happens to each heard notice. `is_authorized` says whether a notice may be taken from some peers.
    pub(super) fn sort(
        &self,
        heard: &HeardNotices,
        is_authorized: impl Fn(&Notice, &[&ClusterId]) -> bool,
    ) -> SortedNotices {
        let mut sorted = SortedNotices::default();
        if heard.keys().all(|notice| self.knows(notice)) {
            return sorted;
        }
        // Notices are judged in the order of their numbers, each against the outcome of the earlier ones. A site that
        // was away thus takes the readmission of `b` before the notices that `b` has issued since.
        let mut table = self.clone();
        for (notice, peers) in heard {
            if table.knows(notice) || !table.has_room_for(&notice.site) {
                continue;
            }
            let trusted: Vec<&ClusterId> = peers.iter().filter(|peer| table.trusts(peer, notice)).collect();
            if trusted.is_empty() || table.distrusts_issuer(notice) {
                sorted.ignored.push(notice.clone());
            } else if is_authorized(notice, &trusted) {
                table.insert(table.successor(notice.clone(), false));
                sorted.accepted.retain(|earlier| earlier.site != notice.site);
                sorted.accepted.push(notice.clone());
            } else {
                sorted.declined.push(notice.clone());
            }
        }
        let matters =
            |notice: &Notice| !table.knows(notice) && notice.retires != table.is_retired(&notice.site);
        sorted.ignored.retain(matters);
        sorted.declined.retain(matters);
        sorted
    }

    fn knows(&self, notice: &Notice) -> bool {
        self.get(&notice.site).is_some_and(|record| record.notice >= *notice)
    }

    /// Returns whether `peer` may deliver a notice, as far as its own retirement is concerned. Readmitting a site does not
    /// endorse what it decided while it was cut off, or readmitting one side of a split would retire the other.
    fn trusts(&self, peer: &ClusterId, notice: &Notice) -> bool {
        self.get(peer).is_none_or(|NoticeRecord { notice: about_peer, .. }| {
            let is_from_before = notice.retires && notice.by == *peer && notice.number <= about_peer.number;
            !about_peer.retires && !is_from_before
        })
    }

    /// A retired site's earlier notices remain valid, because a site that joins later needs them. Those that it issued
    /// while or after it was retired do not count, whichever peer delivers them.
    fn distrusts_issuer(&self, notice: &Notice) -> bool {
        self.retirement(&notice.by).is_some_and(|NoticeRecord { notice: retirement, .. }| {
            notice.number >= retirement.number || notice.retires && notice.site == retirement.by
        })
    }

    /// Returns the record to store for an accepted notice. `is_sealed` says whether its site is sealed here now.
    pub(super) fn successor(&self, notice: Notice, is_sealed: bool) -> NoticeRecord {
        let previous = self.get(&notice.site);
        let retirement = self.retirement(&notice.site);
        if let Some(same) = retirement.filter(|known| notice.retires && known.notice.after == notice.after) {
            return NoticeRecord { notice, ..same.clone() };
        }
        // A readmission lifts only a seal that a retirement is responsible for.
        let is_in_force =
            previous.is_some_and(|known| known.notice.retires || known.stage != RetirementStage::Complete);
        let has_work = notice.retires || is_in_force;
        NoticeRecord {
            stage: if has_work { RetirementStage::Announced } else { RetirementStage::Complete },
            sealed_earlier: notice.retires && is_sealed && !is_in_force,
            inherited_at: None,
            paused_sinks: previous.map(|known| known.paused_sinks.clone()).unwrap_or_default(),
            notice,
            estates: BTreeMap::new(),
        }
    }
}
