//! [`HomeStarts`]: the writes with which homes have started, and the rules that make a copy late. Does no I/O.
//!
//! A site that answers a starting home has stopped writing, and the home collects its writes. A start therefore lists only
//! the other origins, and an orderly move is not recorded at all.

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use prost::Message;
use tidewire_core::causal::VersionVector;
use tidewire_core::id::{Hlc, OriginTag, Version};
use tidewire_core::reports::HomeCheck;

use super::messages::{HomeRecord, SiteTime};
use super::takeovers::Takeovers;

const MAX_STARTS: usize = 256;
/// The largest encoded list. It must fit into a Hello, which has at most 48 KiB.
const MAX_BYTES: usize = 16 * 1024;

/// The moment from which a home accepted writes.
#[derive(Clone, PartialEq, Eq, Message)]
pub(in crate::cluster) struct HomeStart {
    /// The time and the home.
    #[prost(message, required, tag = "1")]
    pub(in crate::cluster) at: SiteTime,
    /// The time up to which it had the writes of each site that was retired, sealed, skipped or restored.
    #[prost(message, repeated, tag = "2")]
    pub(in crate::cluster) last_writes: Vec<SiteTime>,
}

/// The starts that a copy has passed, oldest first. Earlier ones stay, because the next writes of a site that has
/// rejoined would otherwise hide its late ones on a third site.
#[derive(Clone, PartialEq, Eq, Message)]
pub(in crate::cluster) struct HomeStarts {
    /// The record of the last start.
    #[prost(message, optional, tag = "1")]
    pub(in crate::cluster) record: Option<HomeRecord>,
    #[prost(message, repeated, tag = "2")]
    starts: Vec<HomeStart>,
    /// Whether older starts have been dropped.
    #[prost(bool, tag = "3")]
    is_trimmed: bool,
}

/// The facts about a copy that decide whether it is late.
pub(in crate::cluster) struct CopyFacts<'a> {
    pub(in crate::cluster) site: OriginTag,
    /// The frontier of the other origins, and the site's own last write.
    pub(in crate::cluster) applied: VersionVector,
    pub(in crate::cluster) reaped: Hlc,
    /// Returns whether the origin of a version has written an ordinary key after it.
    pub(in crate::cluster) has_write_after: &'a dyn Fn(Version) -> bool,
}

pub(in crate::cluster) fn version(time: &SiteTime) -> Version {
    Version { hlc: Hlc::new(time.hlc), origin: OriginTag::new(time.origin) }
}

pub(in crate::cluster) fn offered_bytes(offer: &str) -> Option<Vec<u8>> {
    STANDARD_NO_PAD
        .decode(offer.strip_prefix(HomeCheck::PREFIX)?)
        .ok()
        .filter(|bytes| bytes.len() <= MAX_BYTES)
}

impl HomeStarts {
    /// Encodes the list, followed by the takeovers if there is room for them.
    pub(in crate::cluster) fn to_offer(&self, takeovers: &Takeovers) -> String {
        let mut bytes = self.encode_to_vec();
        if bytes.len() + takeovers.encoded_len() <= MAX_BYTES {
            bytes.extend(takeovers.encode_to_vec());
        }
        format!("{}{}", HomeCheck::PREFIX, STANDARD_NO_PAD.encode(bytes))
    }

    pub(in crate::cluster) fn from_offer(offer: &str) -> Option<Self> {
        let list = Self::decode(&offered_bytes(offer)?[..]).ok()?;
        list.record.as_ref().map_or(list.starts.is_empty(), HomeRecord::is_valid).then_some(list)
    }

    /// Compares the records first, so that a former home never displaces its heir, however often it starts.
    pub(in crate::cluster) fn outranks(&self, other: &Self) -> bool {
        (&self.record, self.starts.last().map(|it| it.at))
            > (&other.record, other.starts.last().map(|it| it.at))
    }

    /// Returns whether a start would exclude no further writes, as in each move after a site was retired.
    pub(in crate::cluster) fn covers(&self, record: &HomeRecord, last_writes: &[SiteTime]) -> bool {
        let is_same_line = self.record.as_ref().is_some_and(|it| it.last_takeover == record.last_takeover);
        let last = self.starts.last().filter(|_| is_same_line);
        last_writes.iter().all(|write| last.is_some_and(|start| start.last_writes.contains(write)))
    }

    pub(in crate::cluster) fn push(&mut self, record: HomeRecord, mut start: HomeStart) {
        start.at.hlc = start.at.hlc.max(self.starts.last().map_or(0, |last| last.at.hlc.saturating_add(1)));
        self.record = Some(record);
        self.starts.push(start);
        while self.starts.len() > MAX_STARTS || self.encoded_len() > MAX_BYTES {
            self.starts.remove(0);
            self.is_trimmed = true;
        }
    }

    /// Returns the starts after the last one that `other` has too.
    fn unknown_to(&self, other: &Self) -> &[HomeStart] {
        let common = self.starts.iter().rposition(|start| other.starts.contains(start));
        &self.starts[common.map_or(0, |at| at + 1)..]
    }

    /// Returns the last writes that a copy with the list `behind` may have. A home that only it knows must not have written.
    pub(in crate::cluster) fn last_writes_for(&self, behind: &Self) -> Vec<Version> {
        let listed = self.unknown_to(behind).iter().flat_map(|start| &start.last_writes);
        listed.chain(behind.unknown_to(self).iter().map(|rival| &rival.at)).map(version).collect()
    }

    /// Returns whether a copy with the list `behind` must not adopt this one.
    pub(in crate::cluster) fn is_late(&self, behind: &Self, copy: &CopyFacts<'_>) -> bool {
        let (unseen, rivals) = (self.unknown_to(behind), behind.unknown_to(self));
        for start in unseen.iter().rev() {
            let Version { hlc, origin: home } = version(&start.at);
            // The copy has followed this home through an older release, so it has also passed the earlier starts.
            if copy.applied.get(home) > hlc && rivals.iter().all(|rival| rival.at.origin != home.get()) {
                return false;
            }
            for last in start.last_writes.iter().map(version) {
                // The home's writes would be stale here. A site that was alone until now is seeded instead.
                let is_involved = last.origin == copy.site || copy.applied.get(last.origin) > Hlc::ZERO;
                if is_involved && copy.reaped > hlc || (copy.has_write_after)(last) {
                    return true;
                }
            }
        }
        let is_too_old = self.is_trimmed && unseen.len() == self.starts.len();
        is_too_old && copy.applied.iter().any(|(_, hlc)| hlc > Hlc::ZERO)
            || rivals.iter().any(|rival| (copy.has_write_after)(version(&rival.at)))
    }
}

#[cfg(test)]
#[path = "starts_tests.rs"]
mod tests;
