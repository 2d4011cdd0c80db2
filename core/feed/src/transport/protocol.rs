//! [`Protocols`]: negotiation of the protocol version and the capabilities that two sites use.

use super::{ZSTD, wire};
use crate::id::ClusterId;

/// The protocol versions that this build supports.
pub const PROTOCOLS: Protocols = Protocols { lowest: 1, highest: 1 };

/// The optional protocol features that this build supports.
const CAPABILITIES: &[&str] = &[
    ZSTD,
    wire::RELAY,
    wire::LEVELLING,
    wire::PARTIAL,
    wire::STREAMS,
    wire::VERIFY,
    wire::VERIFY_2,
    wire::REPAIR,
    wire::HOLDINGS,
    wire::APPEND_PARTS,
    wire::CONSUMERS,
    wire::CONSUMERS_2,
    wire::REPORTS,
    wire::RESUME,
    wire::RECEIPTS,
    wire::PULSE,
    wire::MERGE,
    wire::CROSS_TREE,
    wire::LONG_MEMBERS,
    wire::REDIS_STREAMS,
    wire::DEADLINES,
];

/// An inclusive range of protocol versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Protocols {
    /// The oldest supported version.
    pub lowest: u32,
    /// The newest supported version.
    pub highest: u32,
}

impl Protocols {
    /// Returns the newest version in both ranges, or `None` if they do not overlap.
    pub fn common(self, other: Self) -> Option<u32> {
        let newest = self.highest.min(other.highest);
        (newest >= self.lowest.max(other.lowest)).then_some(newest)
    }

    /// Returns whether `version` is in the range.
    pub fn include(self, version: u32) -> bool {
        (self.lowest..=self.highest).contains(&version)
    }
}

/// Returns the capabilities of a peer that this build also supports. The session uses only these.
pub fn common_capabilities(theirs: &[String]) -> Vec<String> {
    theirs.iter().filter(|name| CAPABILITIES.contains(&name.as_str())).cloned().collect()
}

/// Returns whether the capabilities of a Hello or a Welcome are those of a live peer with release 0.5 or earlier.
///
/// A mailbox is exempt, because its bundles keep the handshake of the release that wrote them.
pub fn is_older_release(capabilities: &[String]) -> bool {
    !capabilities.iter().any(|name| name == wire::RECEIPTS || name == wire::MAILBOX)
}

/// Says why the site `me` has no link with an older `peer`, and what to do. Both sites show this text.
pub fn upgrade_advice(me: &ClusterId, peer: &ClusterId) -> String {
    format!(
        "{peer} runs release 0.5 or earlier, and {me} links only with 0.6 or later; upgrade {peer}. To avoid this \
         interruption, upgrade every site to 0.6 first, or stop all sites and upgrade them together"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbouring_versions_speak_the_newest_that_both_know() {
        let range = |lowest, highest| Protocols { lowest, highest };
        let [old, both, new, next] = [range(1, 1), range(1, 2), range(2, 2), range(2, 3)];
        for (one, other, spoken) in [
            (old, both, Some(1)),
            (both, new, Some(2)),
            (both, next, Some(2)),
            (old, new, None),
            (old, next, None),
            (next, next, Some(3)),
        ] {
            assert_eq!((one.common(other), other.common(one)), (spoken, spoken), "{one:?} {other:?}");
        }
        assert_eq!(range(2, 1).common(both), None, "a range that cannot be");
        assert!(both.include(2) && !old.include(2) && !new.include(1));
    }

    #[test]
    fn what_only_one_side_knows_is_not_used() {
        let theirs = ["of the future", ZSTD].map(str::to_owned);
        assert_eq!(common_capabilities(&theirs), [ZSTD]);
    }
}
