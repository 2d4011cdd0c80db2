//! [`Intent`]: what one cycle appends to one log, and the record in which a cycle stores its intents. See `docs/internals/format.md`.

use std::path::{Component, Path};

use bytes::Bytes;

use crate::id::{Hlc, Incarnation, Lsn, OriginTag, TreeName, Version};
use crate::record::{Block, Fields, FormatError, ReadyGroup, RecordBuffer, checksum};
use crate::wal::{FileWrite, LogPart};

const MAGIC: [u8; 4] = *b"TWI1";
const WHAT: &str = "the intents";
/// The magic number and the length.
const HEADER_BYTES: usize = 12;

/// The group that a log must get.
#[derive(Debug)]
pub(super) struct Intent {
    pub(super) tree: TreeName,
    /// The origin of the local records.
    pub(super) origin: OriginTag,
    pub(super) incarnation: Incarnation,
    /// The end of the closed log. Nothing can precede the group, so a log has it exactly if it ends later.
    pub(super) end: Lsn,
    pub(super) part: LogPart,
    /// Set on a decoded intent whose group was appended without a sync. The path starts at the data directory.
    pub(super) redo: Option<FileWrite>,
}

impl Intent {
    /// Returns the version of each batch across trees in the group.
    pub(super) fn versions(&self) -> Vec<Version> {
        let local = self.part.local.iter().map(|record| Version { hlc: record.hlc, origin: self.origin });
        let blocks = self.part.foreign.iter().flat_map(|group| &group.blocks);
        let received = blocks
            .flat_map(|(block, _)| block.parts().map(|(hlc, _)| Version { hlc, origin: block.origin() }));
        let mut versions: Vec<Version> = local.chain(received).collect();
        versions.dedup();
        versions
    }

    /// Encodes everything but `redo`, which [`push_redo`] adds once it is known.
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        let into = &mut bytes;
        push_string(into, self.tree.as_str().as_bytes());
        push_numbers(into, [self.origin.get(), self.incarnation.get(), self.end.get()]);
        push_string(into, self.part.local.as_bytes());
        push_count(into, self.part.foreign.len());
        for group in &self.part.foreign {
            push_numbers(into, [group.origin.get(), group.incarnation.get(), group.closed.get()]);
            push_count(into, group.blocks.len());
            for (block, skip) in &group.blocks {
                into.extend_from_slice(&skip.to_le_bytes());
                push_string(into, block.bytes());
            }
        }
        bytes
    }

    fn decode(name: &[u8], fields: &mut Fields<'_>) -> Result<Self, FormatError> {
        let tree = std::str::from_utf8(name).ok().and_then(|name| TreeName::new(name).ok());
        let tree = tree.ok_or(FormatError::Field("the name of a tree is invalid"))?;
        let (origin, incarnation) = (OriginTag::new(fields.u64()?), Incarnation::new(fields.u64()?));
        let (end, local) = (Lsn::new(fields.u64()?), RecordBuffer::parse(fields.string()?)?);
        let foreign = (0..fields.u32()?).map(|_| decode_group(fields)).collect::<Result<_, _>>()?;
        let part = LogPart { local, foreign };
        if part.is_empty() {
            return Err(FormatError::Field("an intent has no records"));
        }
        Ok(Self { tree, origin, incarnation, end, part, redo: None })
    }
}

fn decode_group(fields: &mut Fields<'_>) -> Result<ReadyGroup, FormatError> {
    let (origin, incarnation) = (OriginTag::new(fields.u64()?), Incarnation::new(fields.u64()?));
    let (closed, mut blocks) = (Hlc::new(fields.u64()?), Vec::new());
    for _ in 0..fields.u32()? {
        let skip = fields.u16()?;
        blocks.push((Block::parse(Bytes::copy_from_slice(fields.string()?))?, skip));
    }
    Ok(ReadyGroup { origin, incarnation, closed, blocks })
}

fn push_numbers(into: &mut Vec<u8>, numbers: [u64; 3]) {
    into.extend(numbers.into_iter().flat_map(u64::to_le_bytes));
}

fn push_count(into: &mut Vec<u8>, count: usize) {
    into.extend_from_slice(&u32::try_from(count).expect("the size of a group fits 32 bits").to_le_bytes());
}

fn push_string(into: &mut Vec<u8>, bytes: &[u8]) {
    push_count(into, bytes.len());
    into.extend_from_slice(bytes);
}

/// Returns a path as text, if it is relative and cannot lead out of its directory.
pub(super) fn storable_path(path: &Path) -> Option<&str> {
    let is_inside = path.components().all(|part| matches!(part, Component::Normal(_)));
    path.to_str().filter(|text| is_inside && !text.is_empty())
}

/// Adds the write of a group to its encoded intent. `path` takes the place of the write's own.
pub(super) fn push_redo(intent: &mut Vec<u8>, path: &str, write: &FileWrite) {
    // An empty name tells this entry from the next intent.
    push_string(intent, b"");
    push_string(intent, path.as_bytes());
    intent.extend_from_slice(&write.offset.to_le_bytes());
    intent.extend_from_slice(&write.preceding);
    push_string(intent, &write.bytes);
}

fn decode_redo(fields: &mut Fields<'_>) -> Result<FileWrite, FormatError> {
    let path = std::str::from_utf8(fields.string()?).ok().and_then(|path| storable_path(Path::new(path)));
    let path = path.ok_or(FormatError::Field("the path of a log file is invalid"))?.into();
    let (offset, preceding) = (fields.u64()?, *fields.array()?);
    Ok(FileWrite { path, offset, preceding, bytes: Bytes::copy_from_slice(fields.string()?) })
}

/// The place of a record in the file.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RecordPlace {
    pub(super) offset: usize,
    /// The checksum of the preceding record, or zero. Records that are left over from earlier use of the file had
    /// another one, so they fail their own checksum.
    seed: u32,
}

impl RecordPlace {
    /// Encodes the intents of a cycle as the record at this place, and moves on to the next place.
    pub(super) fn encode(&mut self, intents: &[Vec<u8>]) -> Vec<u8> {
        let length = HEADER_BYTES + intents.iter().map(Vec::len).sum::<usize>() + size_of::<u32>();
        let mut bytes = Vec::with_capacity(length);
        bytes.extend(MAGIC.into_iter().chain((length as u64).to_le_bytes()));
        intents.iter().for_each(|intent| bytes.extend_from_slice(intent));
        *self = Self { offset: self.offset + length, seed: checksum(self.seed.into(), &[&bytes]) };
        bytes.extend_from_slice(&self.seed.to_le_bytes());
        bytes
    }

    /// Returns the encoded intents of the record at this place and moves on, or `None` if there is no intact record.
    fn read<'a>(&mut self, file: &'a [u8]) -> Option<&'a [u8]> {
        let rest = &file[self.offset..];
        let mut header = Fields::new(WHAT, rest);
        let (magic, length) = (header.array::<4>().ok()?, usize::try_from(header.u64().ok()?).ok()?);
        let (body, sum) = rest.get(..length)?.split_last_chunk::<4>()?;
        let (intents, sum) = (body.get(HEADER_BYTES..)?, u32::from_le_bytes(*sum));
        (*magic == MAGIC && checksum(self.seed.into(), &[body]) == sum).then(|| {
            *self = Self { offset: self.offset + length, seed: sum };
            intents
        })
    }
}

/// Decodes the intents of all intact records, oldest first. Also returns the length of those records. The rest of the
/// file is a torn write, or is left over from earlier cycles.
pub(super) fn decode(file: &[u8]) -> Result<(Vec<Intent>, usize), FormatError> {
    let (mut place, mut intents) = (RecordPlace::default(), Vec::<Intent>::new());
    while let Some(record) = place.read(file) {
        let mut fields = Fields::new(WHAT, record);
        while !fields.is_empty() {
            match (fields.string()?, intents.last_mut()) {
                (b"", Some(intent)) => intent.redo = Some(decode_redo(&mut fields)?),
                (name, _) => intents.push(Intent::decode(name, &mut fields)?),
            }
        }
    }
    Ok((intents, place.offset))
}
