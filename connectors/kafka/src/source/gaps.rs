//! Decides whether offsets without a message can have held a tombstone. No I/O.
//!
//! Transactions leave gaps too, so a source that is behind the retention probes some gaps for markers before it compares
//! the keys. Without `DescribeConfigs`, it assumes a retention of zero, or of 5 s for the backlog of its first run and for
//! new gaps once it has found a transaction. A position of release 0.3 has no time, so until the source has caught up, a
//! gap counts as being as old as the message before it, or as older than any retention if there is none.

use tidewire_source::SourceError;

/// How many gaps are examined for transaction markers until the source has caught up. Each takes new connections.
const MARKER_PROBES: usize = 8;
/// The source measures its lag with one lookup per second, so it cannot tell a shorter lag than this from none.
pub(super) const CAUGHT_UP_MS: u64 = 5_000;

/// What the source has seen of `delete.retention.ms`. It is part of the position.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(super) struct RetentionHistory {
    /// The shortest retention that can have applied to an unread tombstone, or `None` without compaction.
    #[prost(uint64, optional, tag = "1")]
    shortest_ms: Option<u64>,
    /// When a longer one was first seen, or 0.
    #[prost(uint64, tag = "2")]
    raised_ms: u64,
    /// The greatest lag at a gap that the retention has excused since it was last looked up.
    #[prost(uint64, tag = "3")]
    excused_lag_ms: u64,
    /// Whether the brokers withheld the topic's settings at the last lookup.
    #[prost(bool, tag = "4")]
    pub(super) is_hidden: bool,
}

impl RetentionHistory {
    /// Returns whether compaction is known to have applied to messages that may be unread.
    pub(super) fn has_seen_compaction(&self) -> bool {
        self.shortest_ms.is_some()
    }

    /// Records a lookup. Returns whether the retention has been lowered so far that a gap was wrongly excused.
    pub(super) fn observe(&mut self, retention_ms: Option<u64>, now_ms: u64, read_until_ms: u64) -> bool {
        let current = retention_ms.unwrap_or(u64::MAX);
        // A longer retention applies only once the source has read everything from before the change.
        if current <= self.shortest_ms.unwrap_or(u64::MAX) || (1..read_until_ms).contains(&self.raised_ms) {
            (self.shortest_ms, self.raised_ms) = (retention_ms, 0);
        } else if self.raised_ms == 0 {
            self.raised_ms = now_ms;
        }
        std::mem::take(&mut self.excused_lag_ms) > current
    }

    /// Returns whether Kafka still has every tombstone for a source with this lag. The next lookup checks that again.
    pub(super) fn excuses(&mut self, lag_ms: u64) -> bool {
        let is_excused = self.shortest_ms.is_none_or(|shortest| lag_ms <= shortest);
        if is_excused {
            self.excused_lag_ms = self.excused_lag_ms.max(lag_ms);
        }
        is_excused
    }
}

/// Judges the gaps that the retention does not excuse, because it is too short or hidden.
#[derive(Default)]
pub(super) struct GapRule {
    probes: usize,
    has_seen_transaction: bool,
}

impl GapRule {
    /// Returns whether a gap can have held a tombstone. `is_filled` asks the brokers whether transactions explain it.
    ///
    /// `is_at_risk` is set if the gap is from an outage, or the lag is known to exceed the retention.
    pub(super) fn may_have_missed(
        &mut self,
        lag_ms: u64,
        is_at_risk: bool,
        is_filled: impl FnOnce() -> Result<bool, SourceError>,
    ) -> Result<bool, SourceError> {
        // Every transaction leaves a gap, and a source that examined them all could not keep up.
        if self.has_seen_transaction && !is_at_risk && lag_ms < CAUGHT_UP_MS {
            return Ok(false);
        }
        // The earlier gaps say nothing about this one. One comparison of the keys covers all that follow.
        if self.probes == MARKER_PROBES {
            return Ok(true);
        }
        self.probes += 1;
        let is_transaction = is_filled()?;
        self.has_seen_transaction |= is_transaction;
        Ok(!is_transaction)
    }

    /// Allows new probes if the source has caught up.
    pub(super) fn note_lag(&mut self, lag_ms: u64) {
        if lag_ms < CAUGHT_UP_MS {
            self.probes = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Option<u64> = Some(86_400_000);

    fn no_response() -> Result<bool, SourceError> {
        Err(SourceError::retry("no response"))
    }

    #[test]
    fn an_empty_offset_is_suspicious_however_short_the_lag_is() {
        for is_at_risk in [false, true] {
            assert!(GapRule::default().may_have_missed(1, is_at_risk, || Ok(false)).unwrap());
            GapRule::default().may_have_missed(1, is_at_risk, no_response).unwrap_err();
        }
    }

    #[test]
    fn transactions_take_one_probe_while_the_source_keeps_up() {
        let mut rule = GapRule::default();
        assert!(!rule.may_have_missed(1, false, || Ok(true)).unwrap());
        for lag_ms in 0..CAUGHT_UP_MS {
            assert!(!rule.may_have_missed(lag_ms, false, no_response).unwrap());
        }
        assert!(rule.may_have_missed(CAUGHT_UP_MS, false, || Ok(false)).unwrap());
    }

    #[test]
    fn a_gap_behind_many_transactions_is_not_ignored() {
        let mut rule = GapRule::default();
        for (lag_ms, is_at_risk) in [(1, true), (CAUGHT_UP_MS, false)] {
            for _ in 0..MARKER_PROBES {
                assert!(!rule.may_have_missed(lag_ms, is_at_risk, || Ok(true)).unwrap());
            }
            rule.note_lag(CAUGHT_UP_MS);
            assert!(rule.may_have_missed(lag_ms, is_at_risk, no_response).unwrap());
            rule.note_lag(1);
        }
    }

    #[test]
    fn a_raised_retention_applies_once_the_source_has_read_past_the_change() {
        for raised in [DAY, None] {
            let mut history = RetentionHistory::default();
            assert!(!history.observe(Some(100), 10, 10));
            assert!(history.excuses(100));
            for (now_ms, read_until_ms, expected) in [(20, 15, false), (30, 20, false), (40, 21, true)] {
                assert!(!history.observe(raised, now_ms, read_until_ms));
                assert_eq!(history.excuses(101), expected, "{raised:?} at {now_ms}");
            }
        }
    }

    #[test]
    fn a_lowered_retention_applies_to_the_gaps_since_the_last_lookup() {
        for (before, lowered, expected) in [(DAY, 899, true), (None, 0, true), (DAY, 900, false)] {
            let mut history = RetentionHistory::default();
            assert!(!history.observe(before, 10, 10));
            assert!(history.excuses(900) && history.excuses(1));
            assert_eq!(history.observe(Some(lowered), 20, 20), expected);
            assert!(!history.observe(Some(0), 30, 30));
        }
    }
}
