//! [`FailoverRank`]: decides between epochs that do not descend from each other, without trusting a former home's clock.

use crate::tree::streams::position::StreamEpoch;

/// The failovers in the history of an epoch. The greater rank wins, and the newer epoch wins at equal ranks.
///
/// An epoch that its home starts, for a move or after a restart, keeps the rank of the epoch that it continues. A former
/// home therefore never reaches the rank of its heir. Of two failovers from the same rank, the newer one wins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::tree) struct FailoverRank {
    failovers: u64,
    /// The epoch that the last failover began.
    latest: Option<StreamEpoch>,
}

impl FailoverRank {
    /// Returns the rank of `epoch`, which a failover begins from an epoch of this rank.
    pub(in crate::tree) fn after_failover(self, epoch: StreamEpoch) -> Self {
        Self { failovers: self.failovers.saturating_add(1), latest: Some(epoch) }
    }

    /// Encodes the rank in bytes that sort like it. They are empty if there was no failover.
    pub(in crate::tree) fn to_bytes(self) -> Vec<u8> {
        let encode = |latest: StreamEpoch| [&self.failovers.to_be_bytes()[..], &latest.to_bytes()].concat();
        self.latest.map_or_else(Vec::new, encode)
    }

    pub(in crate::tree) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        if bytes.is_empty() {
            return Some(Self::default());
        }
        let (failovers, latest) = bytes.split_first_chunk()?;
        Some(Self {
            failovers: u64::from_be_bytes(*failovers),
            latest: Some(StreamEpoch::from_bytes(latest)?),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::Hlc;

    #[test]
    fn more_failovers_outrank_a_newer_one_and_the_bytes_sort_the_same_way() {
        let epoch = |begun| StreamEpoch { begun: Hlc::new(begun), site: 7 };
        let never = FailoverRank::default();
        let (older, newer) = (never.after_failover(epoch(5)), never.after_failover(epoch(900)));
        let ranks = [never, older, newer, older.after_failover(epoch(6))];
        assert!(ranks.is_sorted() && ranks.map(FailoverRank::to_bytes).is_sorted());
        for rank in ranks {
            assert_eq!(FailoverRank::from_bytes(&rank.to_bytes()), Some(rank));
        }
        assert_eq!(older.to_bytes(), b"\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x05\0\0\0\x07");
        assert_eq!(FailoverRank::from_bytes(&older.to_bytes()[1..]), None);
    }
}
