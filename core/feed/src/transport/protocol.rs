//! [`Protocols`]: the versions of the protocol that a cluster speaks, and what two clusters have in common.

use super::{ZSTD, wire};

/// The versions that are spoken here.
pub const PROTOCOLS: Protocols = Protocols { lowest: 1, highest: 1 };

/// The optional parts of the protocol that are known here.
const CAPABILITIES: [&str; 5] = [ZSTD, wire::RELAY, wire::PARTIAL, wire::STREAMS, wire::VERIFY];

/// A range of versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Protocols {
    /// The oldest of them.
    pub lowest: u32,
    /// The newest of them.
    pub highest: u32,
}

impl Protocols {
    /// The version that two clusters speak with each other: the newest that both know.
    pub fn common(self, other: Self) -> Option<u32> {
        let newest = self.highest.min(other.highest);
        (newest >= self.lowest.max(other.lowest)).then_some(newest)
    }

    /// Whether a version is one of them.
    pub fn include(self, version: u32) -> bool {
        (self.lowest..=self.highest).contains(&version)
    }
}

/// Those of a peer's capabilities that are known here too: only they are used between the two.
pub fn common_capabilities(theirs: &[String]) -> Vec<String> {
    theirs.iter().filter(|name| CAPABILITIES.contains(&name.as_str())).cloned().collect()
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
