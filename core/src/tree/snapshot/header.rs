//! [`SnapshotHeader`]: the position and progress that a snapshot covers. See `docs/internals/format.md` for the layout.

use bytes::Bytes;

use crate::causal::{OriginMarks, VersionVector};
use crate::contract::Progress;
use crate::id::{Hlc, Incarnation, Lsn, Offset, OriginTag, PartitionId, Version};
use crate::limits::MAX_PARTITIONS;
use crate::record::{Fields, FormatError, checksum};
use crate::tree::store::RangeImage;

const WHAT: &str = "the header of a snapshot";
const MAGIC: &[u8; 4] = b"TWP1";
const VERSION: u16 = 3;
/// The version of a snapshot that refers to value files. All others keep the previous one, which older releases read.
pub(super) const VERSION_WITH_REFERENCES: u16 = 4;
/// The first format version, which has no `reaped` field.
const FIRST_VERSION: u16 = 1;
/// The size of the prefix that is read first: magic, version, zero and the length of the whole header.
pub(in crate::tree) const PREFIX_BYTES: usize = 12;

/// The position, progress and deleted ranges of a tree, captured at one point in time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SnapshotHeader {
    /// The log that it belongs to.
    pub(in crate::tree) incarnation: Incarnation,
    /// The number of the snapshot within that log.
    pub(in crate::tree) number: u64,
    /// The snapshot includes every record below this position.
    pub(in crate::tree) covered: Lsn,
    /// The time at which the snapshot was started, in milliseconds since the Unix epoch.
    pub(in crate::tree) written_ms: u64,
    /// The site's clock. No row has a later timestamp.
    pub(in crate::tree) clock: Hlc,
    /// Number of partitions.
    pub(in crate::tree) partitions: u16,
    /// The progress at the position.
    pub(in crate::tree) progress: Progress,
    /// The writes of other origins that a local write may have seen.
    pub(in crate::tree) observed: VersionVector,
    /// The deleted ranges that still hide older writes which arrive late.
    pub(in crate::tree) ranges: Vec<RangeImage>,
}

impl SnapshotHeader {
    pub(in crate::tree) fn encode(&self) -> Vec<u8> {
        self.encode_as(VERSION)
    }

    pub(super) fn encode_as(&self, version: u16) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        bytes.extend_from_slice(&version.to_le_bytes());
        bytes.extend_from_slice(&0_u16.to_le_bytes());
        bytes.extend_from_slice(&[0; 4]);
        let words =
            [self.incarnation.get(), self.number, self.covered.get(), self.written_ms, self.clock.get()];
        put_words(&mut bytes, &words);
        bytes.extend_from_slice(&self.partitions.to_le_bytes());
        put_vector(&mut bytes, &self.progress.frontier);
        put_vector(&mut bytes, &self.observed);
        put_count(&mut bytes, self.progress.watermarks.iter().count());
        for (origin, marks) in self.progress.watermarks.iter() {
            put_words(&mut bytes, &[origin.get(), marks.incarnation().get()]);
            for partition in 0..self.partitions {
                let mark = marks.get(PartitionId::new(partition));
                put_words(&mut bytes, &[mark.next.get(), mark.hlc.get()]);
            }
        }
        put_count(&mut bytes, self.ranges.len());
        for range in &self.ranges {
            put_string(&mut bytes, &range.from);
            put_string(&mut bytes, &range.to);
            let Version { hlc, origin } = range.version;
            put_words(&mut bytes, &[hlc.get(), origin.get(), range.lsn.get()]);
        }
        put_words(&mut bytes, &[self.progress.reaped.get()]);
        let length = u32::try_from(bytes.len() + 4).expect("deleted ranges are bounded in number and length");
        bytes[8..PREFIX_BYTES].copy_from_slice(&length.to_le_bytes());
        let crc = checksum(self.incarnation.get(), &[&bytes]);
        bytes.extend_from_slice(&crc.to_le_bytes());
        bytes
    }

    /// Reads the length of the header, including its checksum, from its first bytes.
    pub(in crate::tree) fn length(prefix: &[u8]) -> Result<usize, FormatError> {
        let mut fields = Fields::new(WHAT, prefix);
        if fields.bytes(MAGIC.len())? != MAGIC {
            return Err(FormatError::Magic("snapshot"));
        }
        let found = fields.u16()?;
        if !(FIRST_VERSION..=VERSION_WITH_REFERENCES).contains(&found) {
            return Err(FormatError::Version { what: "snapshot", found, known: VERSION_WITH_REFERENCES });
        }
        if fields.u16()? != 0 {
            return Err(FormatError::Field("the header of a snapshot has an unknown flag"));
        }
        let length = fields.u32()? as usize;
        if length < PREFIX_BYTES + 8 { Err(FormatError::Short(WHAT)) } else { Ok(length) }
    }

    /// Decodes the header at the start of `bytes`. Returns `None` if it is still incomplete.
    pub(in crate::tree) fn front(bytes: &[u8]) -> Result<Option<Self>, FormatError> {
        let Some(prefix) = bytes.get(..PREFIX_BYTES) else { return Ok(None) };
        bytes.get(..Self::length(prefix)?).map(Self::decode).transpose()
    }

    /// Decodes a header, including its checksum.
    pub(in crate::tree) fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        if Self::length(bytes)? != bytes.len() {
            return Err(FormatError::Short(WHAT));
        }
        let (body, crc) = bytes.split_last_chunk::<4>().ok_or(FormatError::Short(WHAT))?;
        let mut fields = Fields::new(WHAT, &body[PREFIX_BYTES..]);
        let incarnation = Incarnation::new(fields.u64()?);
        if checksum(incarnation.get(), &[body]) != u32::from_le_bytes(*crc) {
            return Err(FormatError::Checksum(WHAT));
        }
        let number = fields.u64()?;
        let covered = Lsn::new(fields.u64()?);
        let written_ms = fields.u64()?;
        let clock = Hlc::new(fields.u64()?);
        let partitions = fields.u16()?;
        if partitions == 0 || partitions > MAX_PARTITIONS {
            return Err(FormatError::Field("the header of a snapshot has an invalid number of partitions"));
        }
        let frontier = read_vector(&mut fields)?;
        let observed = read_vector(&mut fields)?;
        let mut progress = Progress { frontier, ..Progress::default() };
        for _ in 0..fields.count(16 * (usize::from(partitions) + 1))? {
            let (origin, marks) = read_marks(&mut fields, partitions)?;
            progress.watermarks.insert(origin, marks);
        }
        let count = fields.count(32)?;
        let ranges = (0..count).map(|_| read_range(&mut fields)).collect::<Result<_, _>>()?;
        if bytes[4..6] != FIRST_VERSION.to_le_bytes() {
            progress.reaped = Hlc::new(fields.u64()?);
        }
        fields.finish()?;
        Ok(Self { incarnation, number, covered, written_ms, clock, partitions, progress, observed, ranges })
    }
}

fn put_words(bytes: &mut Vec<u8>, words: &[u64]) {
    for word in words {
        bytes.extend_from_slice(&word.to_le_bytes());
    }
}

fn put_count(bytes: &mut Vec<u8>, count: usize) {
    let count = u32::try_from(count).expect("origins and deleted ranges are counted in 32 bits");
    bytes.extend_from_slice(&count.to_le_bytes());
}

fn put_string(bytes: &mut Vec<u8>, string: &[u8]) {
    put_count(bytes, string.len());
    bytes.extend_from_slice(string);
}

fn put_vector(bytes: &mut Vec<u8>, vector: &VersionVector) {
    put_count(bytes, vector.len());
    for (origin, hlc) in vector.iter() {
        put_words(bytes, &[origin.get(), hlc.get()]);
    }
}

fn read_vector(fields: &mut Fields<'_>) -> Result<VersionVector, FormatError> {
    let count = fields.count(16)?;
    (0..count).map(|_| Ok((OriginTag::new(fields.u64()?), Hlc::new(fields.u64()?)))).collect()
}

fn read_marks(fields: &mut Fields<'_>, partitions: u16) -> Result<(OriginTag, OriginMarks), FormatError> {
    let origin = OriginTag::new(fields.u64()?);
    let mut marks = OriginMarks::new(Incarnation::new(fields.u64()?), partitions);
    for partition in 0..partitions {
        let (next, hlc) = (Offset::new(fields.u64()?), Hlc::new(fields.u64()?));
        marks.advance(PartitionId::new(partition), next, hlc);
    }
    Ok((origin, marks))
}

fn read_range(fields: &mut Fields<'_>) -> Result<RangeImage, FormatError> {
    let from = Bytes::copy_from_slice(fields.string()?);
    let to = Bytes::copy_from_slice(fields.string()?);
    let version = Version { hlc: Hlc::new(fields.u64()?), origin: OriginTag::new(fields.u64()?) };
    let lsn = Lsn::new(fields.u64()?);
    Ok(RangeImage { from, to, version, lsn })
}
