//! [`ProgressRecord`]: a sink's position as it is stored in the progress topic. Does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tidewire_connectors_base::internal::NewestWrite;
use tidewire_core::feed::{Cursor, SnapshotPosition};
use tidewire_core::id::{ClusterId, Epoch, SeedNumber, SinkInstance};
use tidewire_core::sink::{KeptPosition, OwnerRecord, SinkContext, SinkOwner, SinkProgress};

use crate::audit::marks::Mark;
use crate::audit::placement::KeyPlacement;
use crate::config::is_default;
use crate::sink::topics::ends::MOST_ENDS;

/// The version of the record format.
const VERSION: u8 = 1;
/// Follows the sink's name in a record with `events`. Earlier releases halt at the record of another sink, whereas they
/// would skip one with a later version, and overwrite the position of the source.
const EVENTS_SUFFIX: &str = " (changes)";
/// The maximum length of the field `marks`.
pub(super) const MARKS_ROOM: usize = 16 << 10;
/// The length that a topic may use for each of its shares, up to that maximum.
pub(super) const TABLE_MARKS_ROOM: usize = 512;

/// What a record says about one topic. The fields mean the same as those of [`ProgressRecord`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TopicProgress {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) ends: Option<BTreeMap<i32, i64>>,
    pub(crate) marks: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) placement: Option<KeyPlacement>,
}

impl TopicProgress {
    /// Returns the messages that the topic had when the record was written.
    pub(crate) fn marks(&self) -> Vec<Mark> {
        let marks = self.marks.as_deref().and_then(Mark::decode_all);
        marks.unwrap_or_else(|| Mark::of_ends(self.ends.clone().unwrap_or_default()))
    }
}

/// A record of the progress topic. It promises that every write up to `resolved` is at an offset below `ends`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProgressRecord {
    v: u8,
    pub(crate) cluster: String,
    pub(crate) tree: String,
    pub(crate) sink: String,
    position: String,
    instance: String,
    epoch: u64,
    /// Where the messages of the sink end in each partition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) ends: Option<BTreeMap<i32, i64>>,
    /// The encoded marks of the sink's messages. Earlier releases do not write them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) marks: Option<String>,
    /// How keys are assigned to partitions. Earlier releases do not write it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) placement: Option<KeyPlacement>,
    /// Replaces the previous three fields in a sink with `source`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) topics: BTreeMap<String, TopicProgress>,
    /// The number of a partial record, which counts from the last complete one. See [`super::partial`].
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) partial: u32,
    /// Replaces `topics` in a partial record.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) changed_topics: BTreeMap<String, TopicProgress>,
    /// For each site, the timestamp up to which all of its writes are in the topic.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) resolved: BTreeMap<String, String>,
    /// The sealed sites whose writes are all in the topic, each with its last timestamp.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) retired: BTreeMap<String, String>,
    /// The site of a recently delivered write that an earlier record had already covered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) late_origin: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    snapshot: Option<Snapshot>,
    /// The site that owns the sink, and its epoch. Absent if the sink has no owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    owner: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    owner_epoch: Option<u64>,
    /// A [`SinkProgress`], from which another site can resume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    watermarks: Option<String>,
    /// Set if the sink has `mode = "changes"`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) events: Option<EventProgress>,
    /// In the headers of the record.
    #[serde(skip)]
    pub(crate) newest: Option<NewestWrite>,
}

/// The part of a progress record that belongs to change events.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EventProgress {
    /// The [`BlockProgress`](tidewire_core::sink::BlockProgress), once a block has been delivered.
    pub(crate) block: Option<String>,
    /// A hash of each topic whose keys need no further check. A partial record may have only the new ones.
    pub(crate) adopted: BTreeSet<u32>,
    /// Whether the messages have the format `exact`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) is_exact: bool,
}

/// A [`SnapshotPosition`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Snapshot {
    seed: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    after_base64: Option<String>,
    complete: bool,
}

impl ProgressRecord {
    /// Creates the record for a position.
    pub(crate) fn new(
        ctx: &SinkContext,
        position: Cursor,
        ends: BTreeMap<i32, i64>,
        resolved: BTreeMap<String, String>,
        snapshot: Option<&SnapshotPosition>,
    ) -> Self {
        let snapshot = snapshot.map(|snapshot| Snapshot {
            seed: snapshot.seed.get(),
            after_base64: snapshot.after.as_ref().map(|key| STANDARD.encode(key)),
            complete: snapshot.complete,
        });
        Self {
            v: VERSION,
            cluster: ctx.cluster.to_string(),
            tree: ctx.tree.to_string(),
            sink: ctx.sink.clone(),
            position: position.to_string(),
            instance: format!("{:016x}", ctx.instance.get()),
            epoch: ctx.epoch.get(),
            ends: Some(ends).filter(|ends| ends.len() <= MOST_ENDS),
            marks: None,
            placement: None,
            topics: BTreeMap::new(),
            partial: 0,
            changed_topics: BTreeMap::new(),
            resolved,
            retired: BTreeMap::new(),
            late_origin: None,
            snapshot,
            owner: None,
            owner_epoch: None,
            watermarks: None,
            events: None,
            newest: None,
        }
    }

    /// Adds the newest write, which is stored in the record's headers.
    pub(super) fn with_newest(self, newest: Option<NewestWrite>) -> Self {
        Self { newest, ..self }
    }

    /// Makes a new record one of change events.
    pub(crate) fn set_events(&mut self, events: EventProgress) {
        self.sink.push_str(EVENTS_SUFFIX);
        self.events = Some(events);
    }

    /// Names the site that owns the sink.
    pub(crate) fn with_owner(self, SinkOwner { epoch, site }: &SinkOwner) -> Self {
        Self { owner: Some(site.to_string()), owner_epoch: Some(*epoch), ..self }
    }

    /// Adds the progress from which another site can resume.
    pub(crate) fn with_watermarks(self, progress: &SinkProgress) -> Self {
        Self { watermarks: Some(progress.to_string()), ..self }
    }

    /// Returns the owner and its progress, as far as the record has them.
    pub(crate) fn owner_record(&self) -> OwnerRecord {
        let site = self.owner.as_ref().and_then(|site| ClusterId::new(site).ok());
        let epoch = self.owner_epoch.filter(|epoch| u32::try_from(*epoch).is_ok());
        OwnerRecord {
            owner: site.zip(epoch).map(|(site, epoch)| SinkOwner { epoch, site }),
            progress: self.watermarks.as_ref().and_then(|text| text.parse().ok()),
        }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("texts and numbers have a form in JSON")
    }

    /// Parses a record. Returns `None` if no sink wrote it or it has a later version.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let record: Self = serde_json::from_slice(bytes).ok()?;
        (record.v == VERSION && record.kept().is_some()).then_some(record)
    }

    /// Returns the site, tree and sink that the position belongs to.
    pub(crate) fn owner(&self) -> [&str; 3] {
        [&self.cluster, &self.tree, self.sink.trim_end_matches(EVENTS_SUFFIX)]
    }

    /// Returns the key of the record's message. Compaction keeps the last record of each key.
    pub(super) fn key(&self) -> String {
        let key = self.owner().join("/");
        if self.partial == 0 { key } else { format!("{key}/{}", self.partial) }
    }

    /// The position; None for a damaged record, which [`decode`](Self::decode) does not hand out.
    pub(crate) fn kept(&self) -> Option<KeptPosition> {
        let instance = u64::from_str_radix(&self.instance, 16).ok()?;
        Some(KeptPosition {
            position: self.position.parse().ok()?,
            instance: SinkInstance::new(instance),
            epoch: Epoch::new(self.epoch),
        })
    }

    /// Returns how far the delivery of snapshot rows has progressed.
    pub(crate) fn snapshot(&self) -> Option<SnapshotPosition> {
        let Snapshot { seed, after_base64, complete } = self.snapshot.as_ref()?;
        let after = after_base64.as_ref().and_then(|key| STANDARD.decode(key).ok()).map(Bytes::from);
        Some(SnapshotPosition { seed: SeedNumber::new(*seed), after, complete: *complete })
    }
}
