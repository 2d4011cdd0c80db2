//! [`Corrections`]: the keys that an owner resends because this site has dropped a write that another site delivered.
//!
//! For example, site a delivers `k = 2`, which is a dead letter of the tree on site b. An operator moves the sink to b and
//! drops the dead letter. The tree then has `k = 1`, and no later change would tell the destination.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::sleep;

use super::doubts::Doubt;
use super::owned_sink::OwnedSink;
use super::tenure::SinkTenure;
use crate::contract::MergedChange;
use crate::contract::stream_keys::is_stream_key;
use crate::dead_letters::{DroppedWrites, Letter};
use crate::error::Error;
use crate::feed::KeyRange;
use crate::meta::keys;
use crate::record::merged::HiddenKey;
use crate::record::{Kind, RecordView};
use crate::sink::pump::requests::Asked;

/// The limits of the list, which is stored with every checkpoint.
const MAX_ENTRIES: usize = 1_000;
const MAX_BYTES: usize = 64 << 10;
/// How often a successor with pending corrections checks whether it has passed the writes that it inherited.
const CHECK_EVERY: Duration = Duration::from_secs(1);

/// A key, or the start and the end of a range of keys.
type Correction = (Bytes, Option<Bytes>);

/// The keys whose current state must be sent again once this site delivers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Corrections(BTreeSet<Correction>);

impl Corrections {
    /// Adds an entry. Returns false if the list is full.
    fn insert(&mut self, correction: Correction) -> bool {
        let size = |(key, end): &Correction| key.len() + end.as_ref().map_or(0, Bytes::len);
        let bytes = self.0.iter().map(size).sum::<usize>() + size(&correction);
        let fits = self.0.contains(&correction) || self.0.len() < MAX_ENTRIES && bytes <= MAX_BYTES;
        if fits {
            self.0.insert(correction);
        }
        fits
    }

    /// Returns one line of text for each entry.
    pub(super) fn lines(&self) -> impl Iterator<Item = String> + '_ {
        self.0.iter().map(|(key, end)| match end {
            Some(end) => format!("{}-{}", hex::encode(key), hex::encode(end)),
            None => hex::encode(key),
        })
    }

    /// Adds the entry that a line describes. Returns `None` if the line is invalid.
    pub(super) fn parse_line(&mut self, line: &str) -> Option<()> {
        self.0.insert(match line.split_once('-') {
            Some((key, end)) => (from_hex(key)?, Some(from_hex(end)?)),
            None => (from_hex(line)?, None),
        });
        Some(())
    }
}

/// Returns the keys to resend if `record` is dropped, or `None` if sinks never receive it.
fn correction_for(record: RecordView<'_>) -> Option<Correction> {
    if let Some(merged) = MergedChange::of_record(record.key, record.value) {
        return Some((merged.joined_key(), None));
    }
    let is_delivered = record.kind != Kind::Mark && !is_stream_key(record.key);
    is_delivered.then(|| (Bytes::copy_from_slice(record.key), record.end_key.map(Bytes::copy_from_slice)))
}

/// Returns the key under which sinks receive a stored key, or `None` if they never do.
fn delivered_key(stored: &Bytes) -> Option<Bytes> {
    match HiddenKey::parse(stored) {
        Some(hidden) => Some(MergedChange::of_hidden(&hidden).joined_key()),
        None => (!is_stream_key(stored)).then(|| stored.clone()),
    }
}

fn from_hex(text: &str) -> Option<Bytes> {
    hex::decode(text).ok().map(Bytes::from)
}

/// Lets a tree tell a sink with an owner about the dead letters that it drops, and about reused offsets.
#[derive(Clone)]
pub struct DropListener(Weak<OwnedSink>);

impl DropListener {
    pub(super) fn new(owned: &Arc<OwnedSink>) -> Self {
        Self(Arc::downgrade(owned))
    }

    /// Durably notes the keys of a dead letter that is about to be dropped.
    ///
    /// # Errors
    /// Fails if they cannot be stored.
    pub async fn before_drop(&self, letter: &Letter) -> Result<(), Error> {
        let Some(owned) = self.0.upgrade() else { return Ok(()) };
        owned.note_dropped_items(letter).await?;
        let corrections: Vec<Correction> = letter.parsed().filter_map(correction_for).collect();
        if corrections.is_empty() {
            return Ok(());
        }
        owned.add_corrections(corrections, true).await
    }

    /// Durably notes the keys of the writes that the sender of a seed had dropped.
    ///
    /// # Errors
    /// Fails if they cannot be stored.
    pub async fn before_seed(&self, dropped: &DroppedWrites) -> Result<(), Error> {
        let Some(owned) = self.0.upgrade().filter(|_| !dropped.is_empty()) else { return Ok(()) };
        owned.note_unseeded_items(dropped).await?;
        owned.note_drops(dropped).await
    }

    /// Durably notes that this site wrote on a restored copy before it recovered its lost writes. The same offsets
    /// then stand for different writes on different sites, which matters only to a sink of stream items.
    ///
    /// # Errors
    /// Fails if that cannot be stored.
    pub async fn note_reused_offsets(&self) -> Result<(), Error> {
        let Some(owned) =
            self.0.upgrade().filter(|owned| owned.items.is_some() && owned.block_source().is_none())
        else {
            return Ok(());
        };
        owned.doubt(Doubt::ReusedOffsets).await
    }
}

impl OwnedSink {
    /// Durably notes the keys of the writes that were dropped before this site had the sink. Does nothing once the sink
    /// has stored its state, because a [`DropListener`] has heard of every drop since then.
    pub(super) async fn note_earlier_drops(&self) -> Result<(), Error> {
        let dropped = self.host.lacking_writes();
        if dropped.is_empty()
            || self.meta.get(&keys::SINK_OWNER.of_pair(&self.tree, &self.name)).await?.is_some()
        {
            return Ok(());
        }
        self.note_drops(&dropped).await
    }

    async fn note_drops(&self, dropped: &DroppedWrites) -> Result<(), Error> {
        let corrections: Vec<Correction> =
            dropped.writes().filter_map(|(_, key)| Some((delivered_key(key)?, None))).collect();
        // The other entries are spans of time, whose keys are unknown.
        let has_all_keys = dropped.writes().count() == dropped.len();
        self.add_corrections(corrections, has_all_keys).await
    }

    /// Durably adds keys to resend. Raises a doubt if some keys are unknown or do not fit.
    async fn add_corrections(&self, corrections: Vec<Correction>, has_all_keys: bool) -> Result<(), Error> {
        let owner = self.ownership().owner;
        if owner.site == self.site && owner.epoch <= 1 || self.items.is_some() {
            // No other site has ever delivered a key.
            return Ok(());
        }
        let mut is_complete = has_all_keys;
        {
            let _no_restart = self.saved.lock().await;
            let mut state = self.state.lock();
            for correction in corrections {
                is_complete &= state.corrections.insert(correction);
            }
        }
        if !is_complete {
            self.doubt(Doubt::DroppedWrites).await?;
        }
        self.new_corrections.set(());
        self.save().await
    }
}

impl SinkTenure {
    /// Resends the keys of dropped dead letters through the pump that serves `requests`.
    pub(crate) async fn resend_corrections(&self, requests: &Asked) -> Infallible {
        let owned = self.owned();
        loop {
            let added = owned.new_corrections.follow();
            let next = owned.state.lock().corrections.0.first().cloned();
            let Some(correction) = next else {
                added.changed().await;
                continue;
            };
            // A resend leaves a key to its pending change, which a successor may then skip as obsolete.
            while self.is_among_inherited() {
                sleep(CHECK_EVERY).await;
            }
            let mut remaining = Some(match correction.clone() {
                (key, Some(end)) => KeyRange::between(key, end),
                (key, None) => KeyRange::one(key),
            });
            while let Some(keys) = remaining.take() {
                if let Ok(Ok(resent)) = requests.ask(keys).await {
                    remaining = resent.rest;
                } else {
                    tracing::warn!(sink = %owned.name, "the destination rejected the key of a dropped write");
                    while owned.doubt(Doubt::DroppedWrites).await.is_err() {
                        sleep(CHECK_EVERY).await;
                    }
                }
            }
            // The next checkpoint stores the shorter list.
            owned.state.lock().corrections.0.remove(&correction);
        }
    }
}
