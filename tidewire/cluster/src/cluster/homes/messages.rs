//! [`HomeRecord`], and what a site stores and reports about it. Does no I/O.

use prost::Message;
use tidewire_core::id::{ClusterId, Hlc};
use tidewire_core::reports::{SiteReport, attachments};

use super::starts::HomeStarts;
use super::takeovers::Takeovers;

/// The name under which a [`HomeBulletin`] is attached to a report.
pub(super) const ATTACHMENT: &str = attachments::HOME.name;
/// The number of predecessors that a record names.
const MAX_ANCESTORS: usize = 32;

/// A timestamp together with the origin tag of the site that issued it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Message)]
pub(super) struct SiteTime {
    #[prost(fixed64, tag = "1")]
    pub(super) hlc: u64,
    #[prost(fixed64, tag = "2")]
    pub(super) origin: u64,
}

/// The statement that a site is the home of a tree. The greatest record counts, so the order of the fields matters.
///
/// A move keeps the first two fields. A former home therefore never outranks its heir, whatever its clock says.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message)]
pub(super) struct HomeRecord {
    #[prost(uint64, tag = "1")]
    takeovers: u64,
    /// The epoch of the record with which an heir last took over.
    #[prost(message, optional, tag = "2")]
    pub(super) last_takeover: Option<SiteTime>,
    /// When and where the record was made.
    #[prost(message, required, tag = "3")]
    pub(super) epoch: SiteTime,
    #[prost(string, tag = "4")]
    pub(super) home: String,
    /// The epochs of the records that it replaces, the newest first.
    #[prost(message, repeated, tag = "5")]
    ancestors: Vec<SiteTime>,
}

impl HomeRecord {
    pub(super) fn first(home: &ClusterId, now: Hlc) -> Self {
        let epoch = SiteTime { hlc: now.get(), origin: home.tag().get() };
        Self { epoch, home: home.to_string(), ..Self::default() }
    }

    /// Returns the record with which `author` makes `to` the home.
    pub(super) fn moved(&self, author: &ClusterId, to: &ClusterId, now: Hlc) -> Self {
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
    pub(super) fn inherited(&self, heir: &ClusterId, now: Hlc) -> Self {
        let next = self.moved(heir, heir, now);
        Self { takeovers: self.takeovers.saturating_add(1), last_takeover: Some(next.epoch), ..next }
    }

    /// Returns whether this record was made with knowledge of `earlier`, or that one is too old to tell.
    pub(super) fn descends_from(&self, earlier: &Self) -> bool {
        let is_too_old = self.ancestors.get(MAX_ANCESTORS - 1).is_some_and(|oldest| earlier.epoch < *oldest);
        is_too_old || self.ancestors.contains(&earlier.epoch)
    }

    pub(super) fn is_valid(&self) -> bool {
        ClusterId::new(&self.home).is_ok() && self.ancestors.len() <= MAX_ANCESTORS
    }
}

/// The discovery that two sites were named as the home independently, so both may have accepted writes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message)]
pub(super) struct HomeRivalry {
    #[prost(uint64, tag = "1")]
    pub(super) found_ms: u64,
    #[prost(string, tag = "2")]
    pub(super) loser: String,
    #[prost(string, tag = "3")]
    pub(super) winner: String,
}

/// Identifies a time in which a site cannot have missed a change of the home. A restart does not end it, but a new
/// record, a restore, a retirement, a readmission and a new log do.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(super) struct HomeTerm {
    #[prost(message, optional, tag = "1")]
    pub(super) epoch: Option<SiteTime>,
    #[prost(uint32, tag = "2")]
    pub(super) own_notice: u32,
    #[prost(fixed64, tag = "3")]
    pub(super) restore_end: u64,
    #[prost(fixed64, tag = "4")]
    pub(super) incarnation: u64,
}

/// What a site stores about the home of one tree.
#[derive(Clone, PartialEq, Eq, Message)]
pub(super) struct StoredHome {
    #[prost(message, optional, tag = "1")]
    pub(super) record: Option<HomeRecord>,
    /// The term in which this site last finished its wait.
    #[prost(message, optional, tag = "2")]
    pub(super) started: Option<HomeTerm>,
    /// The term in which this site last took over as an heir.
    #[prost(message, optional, tag = "3")]
    pub(super) inherited: Option<HomeTerm>,
    /// The site from which it took over.
    #[prost(string, tag = "4")]
    pub(super) inherited_from: String,
    #[prost(message, optional, tag = "5")]
    pub(super) rivalry: Option<HomeRivalry>,
    #[prost(message, required, tag = "6")]
    pub(super) starts: HomeStarts,
    /// Whether this copy has failed the check against a later start. Only its replacement ends that.
    #[prost(bool, tag = "7")]
    pub(super) is_late: bool,
    /// The origin tags of the sites that leave all writes to the home, and whose earlier writes have arrived.
    #[prost(fixed64, repeated, tag = "12")]
    pub(super) passive: Vec<u64>,
    /// The origin tags of the sites that may write keys for a sink or source without being the home.
    #[prost(fixed64, repeated, tag = "13")]
    pub(super) with_owned_work: Vec<u64>,
    #[prost(message, required, tag = "14")]
    pub(super) takeovers: Takeovers,
    /// The writes of this site's heirs that it needs before it completes or removes items again.
    #[prost(message, repeated, tag = "15")]
    pub(super) awaited_heirs: Vec<SiteTime>,
}

/// What a site says about the home in its report on one tree.
#[derive(Clone, PartialEq, Eq, Message)]
pub(super) struct HomeBulletin {
    /// Always set, so that only the report of an older release has no bulletin.
    #[prost(bool, tag = "1")]
    pub(super) is_supported: bool,
    /// The site's `home` setting, or empty.
    #[prost(string, tag = "2")]
    pub(super) setting: String,
    #[prost(message, optional, tag = "3")]
    pub(super) record: Option<HomeRecord>,
    /// Why the site accepts no writes although it is the home, or empty.
    #[prost(string, tag = "4")]
    pub(super) waiting: String,
    /// Why the site could not start as a home, or empty.
    #[prost(string, tag = "5")]
    pub(super) unfit: String,
    /// Random numbers that the other sites repeat, which shows that their answers are fresh.
    #[prost(fixed64, repeated, tag = "6")]
    pub(super) inquiries: Vec<u64>,
    #[prost(fixed64, repeated, tag = "7")]
    pub(super) answered: Vec<u64>,
    /// The last write of each origin that the site had when it answered.
    #[prost(message, repeated, tag = "8")]
    pub(super) last_writes: Vec<SiteTime>,
    #[prost(message, optional, tag = "9")]
    pub(super) rivalry: Option<HomeRivalry>,
    /// The origin tags of the peers whose writes the site does not accept.
    #[prost(fixed64, repeated, tag = "10")]
    pub(super) readers: Vec<u64>,
    /// Whether the tree is a database of the site's Redis port.
    #[prost(bool, tag = "11")]
    pub(super) serves_redis: bool,
    /// Whether the site was restored since it last started as the home.
    #[prost(bool, tag = "12")]
    pub(super) was_restored: bool,
    /// Whether the site leaves the cleanup of merged values to the home, which release 0.4 does not.
    #[prost(bool, tag = "13")]
    pub(super) leaves_cleanup: bool,
    /// The time up to which the site had removed tombstones when it last answered, or freed expired values as the home.
    #[prost(fixed64, tag = "14")]
    pub(super) reaped: u64,
    /// On a started home, the last write of each site that leaves all writes to it.
    #[prost(message, repeated, tag = "15")]
    pub(super) passive: Vec<SiteTime>,
}

impl HomeBulletin {
    /// Reads another site's bulletin. One that is invalid counts as empty, and so answers nothing.
    pub(super) fn of(report: &SiteReport) -> Option<Self> {
        let is_valid = |bulletin: &Self| {
            bulletin.record.as_ref().is_none_or(HomeRecord::is_valid) && bulletin.inquiries.len() <= 2
        };
        let bytes = report.attachments.get(ATTACHMENT)?;
        Some(Self::decode(bytes.clone()).ok().filter(is_valid).unwrap_or_default())
    }

    /// Returns the site that this one takes for the home, or an empty name.
    pub(super) fn home(&self) -> &str {
        self.record.as_ref().map_or(&self.setting, |record| &record.home)
    }
}
