//! [`SiteReport`], which a site makes about its own copy of a tree, and the views of it that other sites have.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use crate::causal::VersionVector;
use crate::id::{ClusterId, Hlc, OriginTag, Version};
use crate::record::Interest;

/// The extent of one site's copy of a tree.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SiteCopy {
    /// When the site opened the tree, by its own clock, or zero for an older version. A frontier can fall only between
    /// two runs, for example when the site is restored from a backup.
    pub run: Hlc,
    /// For each origin, the HLC up to which the site has every write on disk. It ends before the first dead letter.
    pub frontier: VersionVector,
    /// The keys that the site holds.
    pub interest: Interest,
    /// Whether the site is waiting for a seed to fill some of these keys. Its frontier then covers writes that it lacks.
    pub incomplete: bool,
}

impl SiteCopy {
    /// Returns the HLC up to which the site really has the writes of `origin` to its keys.
    pub fn holds_until(&self, origin: OriginTag) -> Hlc {
        if self.incomplete { Hlc::ZERO } else { self.frontier.get(origin) }
    }

    /// Returns whether both describe the same keys in the same run, so that their frontiers can be merged.
    pub(super) fn continues(&self, other: &Self) -> bool {
        self.run == other.run && self.incomplete == other.incomplete && self.interest == other.interest
    }
}

/// A site's description of its own copy of a tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SiteReport {
    /// The site that made the report.
    pub site: ClusterId,
    /// When the report was made, by that site's clock. A report replaces those with a lower value.
    pub as_of: Hlc,
    /// The extent of the site's copy.
    pub copy: SiteCopy,
    /// For each origin, the newest write that the site has seen. Unlike a frontier, it does not rise with heartbeats.
    pub newest: VersionVector,
    /// Data that other components send along, by name. Relays pass it on without reading it.
    pub attachments: BTreeMap<String, Bytes>,
}

impl SiteReport {
    /// Decodes an attachment. Returns `None` if it is absent or is not a valid message of this type.
    pub fn attachment<M: prost::Message + Default>(&self, name: &str) -> Option<M> {
        M::decode(self.attachments.get(name)?.clone()).ok()
    }
}

/// The newest report of another site, and the peers that delivered it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReceivedReport {
    /// The report.
    pub report: Arc<SiteReport>,
    /// Every peer from which this report has arrived.
    pub via: BTreeSet<ClusterId>,
}

/// Everything that is known about another site's copy of a tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SiteView {
    /// The name of the site.
    pub site: ClusterId,
    /// The extent of its copy, from acknowledgements or from reports. `None` if neither has arrived since the start.
    pub copy: Option<SiteCopy>,
    /// Its newest report. Older versions make none.
    pub report: Option<Arc<SiteReport>>,
    /// Whether this site is sending to it, so that `copy` is up to date.
    pub linked: bool,
}

/// Whether a site has a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// The site has the write on disk.
    Has,
    /// The site had not applied the write when it last reported.
    Lacks,
    /// The key is outside the site's interest.
    NotHeld,
    /// The site has not reported since this site started.
    Unknown,
}

impl SiteView {
    /// Returns whether the site has the write to `key` with this version. A site always has its own writes.
    pub fn presence(&self, key: &[u8], version: Version) -> Presence {
        match &self.copy {
            Some(copy) if !copy.interest.contains(key) => Presence::NotHeld,
            _ if version.origin == self.site.tag() => Presence::Has,
            Some(copy) if copy.holds_until(version.origin) >= version.hlc => Presence::Has,
            Some(_) => Presence::Lacks,
            None => Presence::Unknown,
        }
    }
}
