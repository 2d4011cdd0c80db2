//! [`TombstoneWatch`]: notices that compaction may have removed tombstones before the source read them.
//!
//! Kafka keeps a tombstone for at least `delete.retention.ms`. So an offset without a message is suspicious only if the
//! source is further behind than that. The offset may as well have held an overwritten value or a transaction marker,
//! so [`missing_keys`](super::missing_keys) then compares the tree with the topic.

use std::ops::Range;

use tidewire_core::clock::{SystemClock, WallClock as _};
use tidewire_source::SourceError;
use tokio::time::Instant;

use super::{OnMissingKey, RunState};
use crate::topic::admin::{self, Retention};

/// Kafka's default for `delete.retention.ms`.
const DEFAULT_RETENTION_MS: u64 = 86_400_000;
/// A connected source that is less far behind counts as caught up. The topic's settings are cached for as long.
const CAUGHT_UP_MS: u64 = 30_000;
/// How often an idle source stores that it is still caught up.
const IDLE_STORE_MS: u64 = 600_000;
/// How often the settings are requested. The client reports a refusal and a temporary error in the same way.
const LOOKUPS: usize = 3;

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
             DescribeConfigs on the topic and restart the source, or set on_missing_key = \"keep\""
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
    let lookup = |_| admin::tombstone_retention(&run.config.shared(), &run.topic).transpose();
    (0..LOOKUPS).find_map(lookup).transpose().map_err(|cause| {
        SourceError::retry(format!("cannot read the settings of topic {}: {cause}", run.topic))
    })
}

/// Returns whether a source that is this far behind can have missed a tombstone.
fn may_have_missed(retention: Option<Retention>, behind_ms: u64) -> bool {
    match retention {
        Some(Retention::Millis(millis)) => behind_ms > millis,
        Some(_) => false,
        None => behind_ms > DEFAULT_RETENTION_MS,
    }
}

pub(super) struct TombstoneWatch {
    /// The offsets that the topic had when the run started.
    offsets: Vec<Range<i64>>,
    /// The time and the ends of the lookup that the reader is catching up with.
    target: (u64, Vec<i64>),
    /// The result of [`retention`], and when it was fetched.
    retention: Option<(Option<Retention>, u64)>,
    stored_ms: u64,
    /// Whether the run should end, so that the next one compares the keys.
    pub(super) is_comparison_due: bool,
}

impl TombstoneWatch {
    pub(super) fn new(offsets: Vec<Range<i64>>, state: &mut TombstoneState) -> Self {
        let now = SystemClock.now_millis();
        if state.read_until_ms == 0 {
            state.read_until_ms = now;
        }
        let target = (now, offsets.iter().map(|range| range.end).collect());
        Self { offsets, target, retention: None, stored_ms: state.read_until_ms, is_comparison_due: false }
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
        state.has_fallen_behind =
            self.retention.is_some_and(|(retention, _)| may_have_missed(retention, behind));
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
