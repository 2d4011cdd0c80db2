//! [`HomeRecord`], and what a site stores and reports about it. Does no I/O.

use prost::Message;
use tidewire_core::id::{ClusterId, Hlc};
use tidewire_core::reports::{SiteReport, attachments};

use super::starts::HomeStarts;
use super::takeovers::Takeovers;

/// The name under which a [`HomeBulletin`] is attached to a report.
pub(in crate::cluster) const ATTACHMENT: &str = attachments::HOME.name;
/// The number of predecessors that a record names.
const MAX_ANCESTORS: usize = 32;

/// A timestamp together with the origin tag of the site that issued it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Message)]
pub(in crate::cluster) struct SiteTime {
    #[prost(fixed64, tag = "1")]
    pub(in crate::cluster) hlc: u64,
    #[prost(fixed64, tag = "2")]
    pub(in crate::cluster) origin: u64,
}

/// The statement that a site is the home of a tree. The greatest record counts, so the order of the fields matters.
///
/// A move keeps the first two fields. A former home therefore never outranks its heir, whatever its clock says.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message)]
pub(in crate::cluster) struct HomeRecord {
    #[prost(uint64, tag = "1")]
    takeovers: u64,
    /// The epoch of the record with which an heir last took over.
    #[prost(message, optional, tag = "2")]
    pub(in crate::cluster) last_takeover: Option<SiteTime>,
    /// When and where the record was made.
    #[prost(message, required, tag = "3")]
    pub(in crate::cluster) epoch: SiteTime,
    #[prost(string, tag = "4")]
    pub(in crate::cluster) home: String,
    /// The epochs of the records that it replaces, the newest first.
    #[prost(message, repeated, tag = "5")]
    ancestors: Vec<SiteTime>,
}

impl HomeRecord {
    pub(in crate::cluster) fn first(home: &ClusterId, now: Hlc) -> Self {
        let epoch = SiteTime { hlc: now.get(), origin: home.tag().get() };
        Self { epoch, home: home.to_string(), ..Self::default() }
    }

    /// Returns the record with which `author` makes `to` the home.
    pub(in crate::cluster) fn moved(&self, author: &ClusterId, to: &ClusterId, now: Hlc) -> Self {
        let hlc = now.get().max(self.epoch.hlc.saturating_add(1));
        let ancestors = [&self.epoch].into_iter().chain(&self.ancestors).take(MAX_ANCESTORS);
        Self {
            epoch: SiteTime { hlc, origin: author.tag().get() },
            home: to.to_string(),
            ancestors: ancestors.copied().collect(),
            ..*self
        }
    }

    /// Returns the record with which `heir` takes over.
    pub(in crate::cluster) fn inherited(&self, heir: &ClusterId, now: Hlc) -> Self {
        let next = self.moved(heir, heir, now);
        Self { takeovers: self.takeovers.saturating_add(1), last_takeover: Some(next.epoch), ..next }
    }

    /// Returns whether this record was made with knowledge of `earlier`, or that one is too old to tell.
    pub(in crate::cluster) fn descends_from(&self, earlier: &Self) -> bool {
        let is_too_old = self.ancestors.get(MAX_ANCESTORS - 1).is_some_and(|oldest| earlier.epoch < *oldest);
        is_too_old || self.ancestors.contains(&earlier.epoch)
    }

    pub(in crate::cluster) fn is_valid(&self) -> bool {
        ClusterId::new(&self.home).is_ok() && self.ancestors.len() <= MAX_ANCESTORS
    }
}

/// The discovery that two sites were named as the home independently, so both may have accepted writes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message)]
pub(in crate::cluster) struct HomeRivalry {
    #[prost(uint64, tag = "1")]
    pub(in crate::cluster) found_ms: u64,
    #[prost(string, tag = "2")]
    pub(in crate::cluster) loser: String,
    #[prost(string, tag = "3")]
    pub(in crate::cluster) winner: String,
}

/// Identifies a time in which a site cannot have missed a change of the home. A restart does not end it, but a new
/// record, a restore, a retirement, a readmission and a new log do.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(in crate::cluster) struct HomeTerm {
    #[prost(message, optional, tag = "1")]
    pub(in crate::cluster) epoch: Option<SiteTime>,
    #[prost(uint32, tag = "2")]
    pub(in crate::cluster) own_notice: u32,
    #[prost(fixed64, tag = "3")]
    pub(in crate::cluster) restore_end: u64,
    #[prost(fixed64, tag = "4")]
    pub(in crate::cluster) incarnation: u64,
}

/// What a site stores about the home of one tree.
#[derive(Clone, PartialEq, Eq, Message)]
pub(in crate::cluster) struct StoredHome {
    #[prost(message, optional, tag = "1")]
    pub(in crate::cluster) record: Option<HomeRecord>,
    /// The term in which this site last finished its wait.
    #[prost(message, optional, tag = "2")]
    pub(in crate::cluster) started: Option<HomeTerm>,
    /// The term in which this site last took over as an heir.
    #[prost(message, optional, tag = "3")]
    pub(in crate::cluster) inherited: Option<HomeTerm>,
    /// The site from which it took over.
    #[prost(string, tag = "4")]
    pub(in crate::cluster) inherited_from: String,
    #[prost(message, optional, tag = "5")]
    pub(in crate::cluster) rivalry: Option<HomeRivalry>,
    #[prost(message, required, tag = "6")]
    pub(in crate::cluster) starts: HomeStarts,
    /// Whether this copy has failed the check against a later start. Only its replacement ends that.
    #[prost(bool, tag = "7")]
    pub(in crate::cluster) is_late: bool,
    /// The origin tags of the sites that leave all writes to the home, and whose earlier writes have arrived.
    #[prost(fixed64, repeated, tag = "12")]
    pub(in crate::cluster) passive: Vec<u64>,
    /// The origin tags of the sites that may write keys for a sink or source without being the home.
    #[prost(fixed64, repeated, tag = "13")]
    pub(in crate::cluster) with_owned_work: Vec<u64>,
    #[prost(message, required, tag = "14")]
    pub(in crate::cluster) takeovers: Takeovers,
    /// The writes of this site's heirs that it needs before it completes or removes items again.
    #[prost(message, repeated, tag = "15")]
    pub(in crate::cluster) awaited_heirs: Vec<SiteTime>,
}

/// What a site says about the home in its report on one tree.
#[derive(Clone, PartialEq, Eq, Message)]
pub(in crate::cluster) struct HomeBulletin {
    /// Always set, so that only the report of an older release has no bulletin.
    #[prost(bool, tag = "1")]
    pub(in crate::cluster) is_supported: bool,
    /// The site's `home` setting, or empty.
    #[prost(string, tag = "2")]
    pub(in crate::cluster) setting: String,
    #[prost(message, optional, tag = "3")]
    pub(in crate::cluster) record: Option<HomeRecord>,
    /// Why the site accepts no writes although it is the home, or empty.
    #[prost(string, tag = "4")]
    pub(in crate::cluster) waiting: String,
    /// Why the site could not start as a home, or empty.
    #[prost(string, tag = "5")]
    pub(in crate::cluster) unfit: String,
    /// Random numbers that the other sites repeat, which shows that their answers are fresh.
    #[prost(fixed64, repeated, tag = "6")]
    pub(in crate::cluster) inquiries: Vec<u64>,
    #[prost(fixed64, repeated, tag = "7")]
    pub(in crate::cluster) answered: Vec<u64>,
    /// The last write of each origin that the site had when it answered.
    #[prost(message, repeated, tag = "8")]
    pub(in crate::cluster) last_writes: Vec<SiteTime>,
    #[prost(message, optional, tag = "9")]
    pub(in crate::cluster) rivalry: Option<HomeRivalry>,
    /// The origin tags of the peers whose writes the site does not accept.
    #[prost(fixed64, repeated, tag = "10")]
    pub(in crate::cluster) readers: Vec<u64>,
    /// Whether the tree is a database of the site's Redis port.
    #[prost(bool, tag = "11")]
    pub(in crate::cluster) serves_redis: bool,
    /// Whether the site was restored since it last started as the home.
    #[prost(bool, tag = "12")]
    pub(in crate::cluster) was_restored: bool,
    /// Whether the site leaves the cleanup of merged values to the home, which release 0.4 does not.
    #[prost(bool, tag = "13")]
    pub(in crate::cluster) leaves_cleanup: bool,
    /// The time up to which the site had removed tombstones when it last answered, or freed expired values as the home.
    #[prost(fixed64, tag = "14")]
    pub(in crate::cluster) reaped: u64,
    /// On a started home, the last write of each site that leaves all writes to it.
    #[prost(message, repeated, tag = "15")]
    pub(in crate::cluster) passive: Vec<SiteTime>,
}

impl HomeBulletin {
    /// Reads another site's bulletin. One that is invalid counts as empty, and so answers nothing.
    pub(in crate::cluster) fn of(report: &SiteReport) -> Option<Self> {
        let is_valid = |bulletin: &Self| {
            bulletin.record.as_ref().is_none_or(HomeRecord::is_valid) && bulletin.inquiries.len() <= 2
        };
        let bytes = report.attachments.get(ATTACHMENT)?;
        Some(Self::decode(bytes.clone()).ok().filter(is_valid).unwrap_or_default())
    }

    /// Returns the site that this one takes for the home, or an empty name.
    pub(in crate::cluster) fn home(&self) -> &str {
        self.record.as_ref().map_or(&self.setting, |record| &record.home)
    }
}
