//! [`TreePosition`]: how far a source of the type `trees` has copied one tree, and the keys that hold it.
//!
//! Every batch of such a source contains the position of its site. It also names the write that the batch copies, so
//! that a site recognizes another site's copy of the same write.

use bytes::Bytes;
use prost::Message;

use crate::causal::OriginMarks;
use crate::id::{Hlc, Incarnation, Offset, OriginTag, PartitionId, Version};
use crate::record::{Block, Kind};

/// The key that exists in every tree into which others were collected. It is also the prefix of all positions.
pub const COLLECTED: [u8; 10] = [0xff, 0x8f, 0xf0, 0x6a, 0x43, 0xaa, 0x9d, 0xfc, b'x', b'c'];

/// The part of a position's key that all sites share. It names the collected tree and the source.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PositionName(Bytes);

impl PositionName {
    /// Returns the name of the positions that `source` has in the tree `collected`.
    pub fn new(collected: &str, source: &str) -> Self {
        Self([&COLLECTED[..], collected.as_bytes(), &[0], source.as_bytes(), &[0]].concat().into())
    }

    /// Returns the name in `key`, if that is the key of a position.
    pub fn of_key(key: &[u8]) -> Option<Self> {
        let (name, _site) = key.split_last_chunk::<8>().filter(|_| key.starts_with(&COLLECTED))?;
        Some(Self(Bytes::copy_from_slice(name))).filter(|name| name.parts().is_some())
    }

    /// Returns the names of the collected tree and of the source.
    pub fn parts(&self) -> Option<(&str, &str)> {
        str::from_utf8(self.0.strip_prefix(&COLLECTED)?).ok()?.strip_suffix('\0')?.split_once('\0')
    }

    /// Returns the key of one site's position. No other site writes a value to it.
    pub fn key(&self, site: OriginTag) -> Bytes {
        [&self.0[..], &site.get().to_be_bytes()].concat().into()
    }
}

/// The writes of one tree that were copied.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct TreePosition {
    /// The epoch of the source's owner. A site resumes after the position of the highest epoch, and after its own.
    #[prost(uint32, tag = "1")]
    pub epoch: u32,
    #[prost(message, repeated, tag = "2")]
    origins: Vec<CopiedOrigin>,
    /// The origin of the write that the batch copies.
    #[prost(fixed64, tag = "3")]
    write_origin: u64,
    /// The timestamp of that write, or zero if the batch only corrects the copy.
    #[prost(fixed64, tag = "4")]
    write_hlc: u64,
    /// A checksum of the circumstances in which the copy was last compared with the tree, or zero.
    #[prost(fixed64, tag = "5")]
    pub compared: u64,
    /// The earliest time at which a copied value may expire, in milliseconds since 1970.
    #[prost(uint64, optional, tag = "6")]
    pub deadline_ms: Option<u64>,
    /// Copies up to this timestamp stay without an original, which was in an earlier tree of the same name or is lost.
    #[prost(fixed64, tag = "7")]
    pub kept_until: u64,
}

/// The copied writes of one origin.
#[derive(Clone, PartialEq, Eq, Message)]
struct CopiedOrigin {
    #[prost(fixed64, tag = "1")]
    origin: u64,
    #[prost(fixed64, tag = "2")]
    incarnation: u64,
    /// The timestamp of the last one.
    #[prost(fixed64, tag = "3")]
    hlc: u64,
    /// For each partition, an offset below which all are copied. It finds the place in a log, and may lag behind `hlc`.
    #[prost(uint64, repeated, tag = "4")]
    offsets: Vec<u64>,
}

impl TreePosition {
    /// Returns the positions that a block stores, each with the timestamp of its batch.
    pub fn all_in(block: &Block) -> impl Iterator<Item = (Hlc, PositionName, Self)> {
        block.records().flatten().filter(|record| record.kind == Kind::Set).filter_map(|record| {
            Some((record.hlc, PositionName::of_key(record.key)?, Self::decode(record.value).ok()?))
        })
    }

    fn origin(&self, origin: OriginTag, incarnation: Incarnation) -> Option<&CopiedOrigin> {
        self.origins.iter().find(|it| (it.origin, it.incarnation) == (origin.get(), incarnation.get()))
    }

    /// Returns the entry of an origin, and replaces that of an earlier log.
    fn origin_mut(&mut self, origin: OriginTag, incarnation: Incarnation) -> &mut CopiedOrigin {
        let (origin, incarnation) = (origin.get(), incarnation.get());
        self.origins.retain(|it| it.origin != origin || it.incarnation == incarnation);
        let index = self.origins.iter().position(|it| it.origin == origin).unwrap_or_else(|| {
            self.origins.push(CopiedOrigin { origin, incarnation, ..CopiedOrigin::default() });
            self.origins.len() - 1
        });
        &mut self.origins[index]
    }

    /// Returns the last copied write of each origin, with the incarnation of its log.
    pub fn last_writes(&self) -> impl Iterator<Item = (Version, Incarnation)> {
        self.origins.iter().map(|it| {
            let version = Version { hlc: Hlc::new(it.hlc), origin: OriginTag::new(it.origin) };
            (version, Incarnation::new(it.incarnation))
        })
    }

    /// Returns whether a write of the log `incarnation` was copied.
    pub fn covers(&self, write: Version, incarnation: Incarnation) -> bool {
        self.origin(write.origin, incarnation).is_some_and(|it| write.hlc.get() <= it.hlc)
    }

    /// Returns whether this position covers the write that the batch of another position copies.
    pub fn covers_batch_of(&self, other: &Self) -> bool {
        let write = Version { hlc: Hlc::new(other.write_hlc), origin: OriginTag::new(other.write_origin) };
        let mut logs = other.last_writes().filter(|(last, _)| last.origin == write.origin);
        write.hlc > Hlc::ZERO && logs.any(|(_, incarnation)| self.covers(write, incarnation))
    }

    /// Returns the offsets of an origin below which all writes were copied.
    pub fn offsets(&self, origin: OriginTag, incarnation: Incarnation, partitions: u16) -> OriginMarks {
        let mut marks = OriginMarks::new(incarnation, partitions);
        let offsets = self.origin(origin, incarnation).into_iter().flat_map(|it| &it.offsets);
        for (partition, next) in (0..partitions).map(PartitionId::new).zip(offsets) {
            marks.advance(partition, Offset::new(*next), Hlc::ZERO);
        }
        marks
    }

    /// Covers a write, and all earlier ones of its origin.
    pub fn pass(&mut self, write: Version, incarnation: Incarnation) {
        let entry = self.origin_mut(write.origin, incarnation);
        entry.hlc = entry.hlc.max(write.hlc.get());
    }

    /// Notes that the writes of an origin's partition below `next` are covered.
    pub fn pass_offsets(
        &mut self,
        origin: OriginTag,
        log: Incarnation,
        partition: PartitionId,
        next: Offset,
    ) {
        let offsets = &mut self.origin_mut(origin, log).offsets;
        offsets.resize(offsets.len().max(partition.index() + 1), 0);
        offsets[partition.index()] = offsets[partition.index()].max(next.get());
    }

    /// Also covers the writes of `other`, except those of a log that this position knows to be replaced.
    pub fn include(&mut self, other: &Self) {
        self.kept_until = self.kept_until.max(other.kept_until);
        for (theirs, (last, log)) in other.origins.iter().zip(other.last_writes()) {
            if self
                .origins
                .iter()
                .any(|it| it.origin == theirs.origin && it.incarnation != theirs.incarnation)
            {
                continue;
            }
            self.pass(last, log);
            for (partition, next) in (0..).map(PartitionId::new).zip(&theirs.offsets) {
                self.pass_offsets(last.origin, log, partition, Offset::new(*next));
            }
        }
    }

    /// Encodes the position for a batch that copies `write`, or that only corrects the copy.
    pub fn encode_for(&mut self, write: Option<Version>) -> Bytes {
        (self.write_origin, self.write_hlc) = write.map_or((0, 0), |it| (it.origin.get(), it.hlc.get()));
        self.encode_to_vec().into()
    }
}
