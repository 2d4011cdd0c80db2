//! [`TombstoneWatch`]: notices that compaction may have removed tombstones before the source read them.
//!
//! Kafka keeps a tombstone for at least `delete.retention.ms`. So an offset without a message is suspicious only if the
//! source is further behind than that. The offset may as well have held an overwritten value or a transaction marker,
//! so [`missing_keys`](super::missing_keys) then compares the tree with the topic.
//!
//! If the topic hides its settings, the retention can be arbitrarily short, and [`HiddenRetention`] decides instead.

use std::ops::Range;

use tidewire_core::clock::{SystemClock, WallClock as _};
use tidewire_source::SourceError;
use tokio::time::Instant;

use super::{OnMissingKey, RunState, probes};
use crate::topic::admin::{self, Retention};

/// How many gaps a run examines for transaction markers if the settings are hidden. Each takes new connections.
const MARKER_PROBES: usize = 8;
/// A connected source that is less far behind counts as caught up. The topic's settings are cached for as long.
const CAUGHT_UP_MS: u64 = 30_000;
/// How often an idle source stores that it is still caught up.
const IDLE_STORE_MS: u64 = 600_000;

/// The part of a position that concerns missed tombstones.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(super) struct TombstoneState {
    /// No unread tombstone that matters is from before this time. 0 in the positions of release 0.3.
    #[prost(uint64, tag = "1")]
    pub(super) read_until_ms: u64,
    /// Whether the source has passed a suspicious offset since the last comparison.
    #[prost(bool, tag = "2")]
    pub(super) has_fallen_behind: bool,
    /// Whether a reset may have skipped tombstones. This matters only if the topic is compacted.
    #[prost(bool, tag = "3")]
    pub(super) has_skipped: bool,
    /// The ID of the topic before a reset, until the current one is known.
    #[prost(string, tag = "4")]
    pub(super) former_topic_id: String,
    /// The number of keys that the last comparison has found only in the tree, and the start of the first.
    #[prost(uint64, tag = "5")]
    pub(super) missing_keys: u64,
    #[prost(string, tag = "6")]
    pub(super) example: String,
    /// Whether the topic's settings were unreadable, so that the messages of missing keys may merely have expired.
    #[prost(bool, tag = "7")]
    pub(super) is_policy_unknown: bool,
}

impl TombstoneState {
    pub(super) fn needs_comparison(&self) -> bool {
        self.has_fallen_behind || self.has_skipped
    }

    /// Returns whether the topic is known to have been compacted when the source fell behind, whatever it is now.
    pub(super) fn was_compacted(&self) -> bool {
        !self.is_policy_unknown && (self.has_fallen_behind || self.missing_keys > 0 && !self.has_skipped)
    }

    pub(super) fn divergence(&self) -> Option<String> {
        let remedy = if self.is_policy_unknown {
            "The brokers do not say whether the topic is compacted, so these messages may just have expired. Grant \
             DescribeConfigs on the topic and then pause and resume the source, or set on_missing_key = \"keep\""
        } else {
            "If all keys come from this topic, set on_missing_key = \"delete\". Otherwise delete the outdated ones, \
             which the log lists, and set it to \"keep\". Then reload the configuration"
        };
        (self.missing_keys > 0).then(|| {
            format!(
                "Kafka may have removed tombstones before they were read: the topic has no message for {} of the \
                 tree's keys, such as \"{}\". {remedy}",
                self.missing_keys, self.example
            )
        })
    }
}

/// Returns how long compaction keeps tombstones, or `None` if the brokers do not reveal it. Blocks.
pub(super) fn retention(run: &RunState) -> Result<Option<Retention>, SourceError> {
    admin::tombstone_retention(&run.config.shared(), &run.topic).map_err(|cause| {
        SourceError::retry(format!("cannot read the settings of topic {}: {cause}", run.topic))
    })
}

/// Judges the gaps in the backlog of a topic that hides its settings.
struct HiddenRetention {
    /// Set until a first run has caught up. It passes the gaps of earlier compactions, whose keys it never stored.
    is_first_run: bool,
    probes_left: usize,
}

impl HiddenRetention {
    fn new(is_first_run: bool) -> Self {
        Self { is_first_run, probes_left: MARKER_PROBES }
    }

    /// Returns whether a gap can have held a tombstone. `is_filled` asks the brokers whether transactions explain it.
    fn may_have_missed(
        &mut self,
        behind_ms: u64,
        is_filled: impl FnOnce() -> Result<bool, SourceError>,
    ) -> Result<bool, SourceError> {
        if self.is_first_run && behind_ms < CAUGHT_UP_MS {
            return Ok(false);
        }
        // The earlier gaps say nothing about this one. One comparison of the keys covers all that follow.
        if self.probes_left == 0 {
            return Ok(true);
        }
        self.probes_left -= 1;
        Ok(!is_filled()?)
    }
}

pub(super) struct TombstoneWatch {
    /// The offsets that the topic had when the run started.
    offsets: Vec<Range<i64>>,
    /// The time and the ends of the lookup that the reader is catching up with.
    target: (u64, Vec<i64>),
    /// The result of [`retention`], and when it was fetched.
    retention: Option<(Option<Retention>, u64)>,
    hidden: HiddenRetention,
    stored_ms: u64,
    /// Whether the run should end, so that the next one compares the keys.
    pub(super) is_comparison_due: bool,
}

impl TombstoneWatch {
    pub(super) fn new(offsets: Vec<Range<i64>>, state: &mut TombstoneState) -> Self {
        let now = SystemClock.now_millis();
        let hidden = HiddenRetention::new(state.read_until_ms == 0);
        if state.read_until_ms == 0 {
            state.read_until_ms = now;
        }
        let target = (now, offsets.iter().map(|range| range.end).collect());
        Self {
            offsets,
            target,
            retention: None,
            hidden,
            stored_ms: state.read_until_ms,
            is_comparison_due: false,
        }
    }

    /// Notes that the reader has found no message at the offsets `gap` of a partition. May block.
    ///
    /// If this fails, the position must stay before the gap, so that the next run examines it again.
    pub(super) fn pass(
        &mut self,
        run: &RunState,
        state: &mut TombstoneState,
        partition: usize,
        gap: Range<i64>,
    ) -> Result<(), SourceError> {
        if gap.is_empty() || state.has_fallen_behind || run.config.on_missing_key == OnMissingKey::Keep {
            return Ok(());
        }
        let now = SystemClock.now_millis();
        let behind = now.saturating_sub(state.read_until_ms);
        if behind < CAUGHT_UP_MS && gap.start >= self.offsets[partition].end {
            return Ok(());
        }
        self.retention.take_if(|(_, fetched)| now.abs_diff(*fetched) > CAUGHT_UP_MS);
        if self.retention.is_none() {
            self.retention = Some((retention(run)?, now));
        }
        state.has_fallen_behind = match self.retention.and_then(|(retention, _)| retention) {
            Some(Retention::Millis(millis)) => behind > millis,
            Some(_) => false,
            None => self.hidden.may_have_missed(behind, || probes::is_filled(run, partition, &gap))?,
        };
        if state.has_fallen_behind {
            state.is_policy_unknown = matches!(self.retention, Some((None, _)));
        }
        Ok(())
    }

    pub(super) fn has_reached_target(&self, next: &[i64]) -> bool {
        self.target.1.iter().enumerate().all(|(partition, end)| next.get(partition) >= Some(end))
    }

    /// Moves on to the newest lookup. Returns whether `state` should be stored even if no message has arrived.
    pub(super) fn next_target(&mut self, run: &RunState, state: &mut TombstoneState) -> bool {
        self.hidden.is_first_run = false;
        let (reached_ms, _) = std::mem::replace(&mut self.target, run.lag.last_lookup());
        if reached_ms > 0 {
            state.read_until_ms = reached_ms;
        }
        let may_compare = run.next_comparison.lock().is_none_or(|earliest| Instant::now() >= earliest);
        self.is_comparison_due = state.has_skipped || state.has_fallen_behind && may_compare;
        let should_store =
            self.is_comparison_due || state.read_until_ms.abs_diff(self.stored_ms) > IDLE_STORE_MS;
        if should_store {
            self.stored_ms = state.read_until_ms;
        }
        should_store
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn with_hidden_settings_only_an_explained_gap_is_harmless() {
        let long = CAUGHT_UP_MS;
        for (is_first_run, behind_ms, is_filled, expected) in [
            (false, 1, false, true),
            (false, long, true, false),
            (true, 1, false, false),
            (true, long, false, true),
        ] {
            let found = HiddenRetention::new(is_first_run).may_have_missed(behind_ms, || Ok(is_filled));
            assert_eq!(found.unwrap(), expected, "{is_first_run}, {behind_ms}, {is_filled}");
        }
        HiddenRetention::new(false)
            .may_have_missed(1, || Err(SourceError::retry("no response")))
            .unwrap_err();
    }

    #[test]
    fn with_hidden_settings_a_gap_behind_many_transactions_is_not_ignored() {
        let mut rule = HiddenRetention::new(false);
        for _ in 0..MARKER_PROBES {
            assert!(!rule.may_have_missed(1, || Ok(true)).unwrap());
        }
        assert!(rule.may_have_missed(1, || Err(SourceError::retry("one probe too many"))).unwrap());
    }
}
