//! [`Intent`]: what one cycle appends to one log, and the encoding of a cycle's intents. See `docs/format.md`.

use bytes::Bytes;

use crate::id::{Hlc, Incarnation, Lsn, OriginTag, TreeName, Version};
use crate::record::{Block, Fields, FormatError, ReadyGroup, RecordBuffer, checksum};
use crate::wal::LogPart;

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

    fn encode(&self, into: &mut Vec<u8>) {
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
    }

    fn decode(fields: &mut Fields<'_>) -> Result<Self, FormatError> {
        let tree = std::str::from_utf8(fields.string()?).ok().and_then(|name| TreeName::new(name).ok());
        let tree = tree.ok_or(FormatError::Field("the name of a tree is invalid"))?;
        let (origin, incarnation) = (OriginTag::new(fields.u64()?), Incarnation::new(fields.u64()?));
        let (end, local) = (Lsn::new(fields.u64()?), RecordBuffer::parse(fields.string()?)?);
        let foreign = (0..fields.u32()?).map(|_| decode_group(fields)).collect::<Result<_, _>>()?;
        let part = LogPart { local, foreign };
        if part.is_empty() {
            return Err(FormatError::Field("an intent has no records"));
        }
        Ok(Self { tree, origin, incarnation, end, part })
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

/// Encodes the intents of a cycle.
pub(super) fn encode<'a>(intents: impl IntoIterator<Item = &'a Intent>) -> Vec<u8> {
    let mut bytes = MAGIC.to_vec();
    bytes.resize(HEADER_BYTES, 0);
    intents.into_iter().for_each(|intent| intent.encode(&mut bytes));
    let length = (bytes.len() + size_of::<u32>()) as u64;
    bytes[MAGIC.len()..HEADER_BYTES].copy_from_slice(&length.to_le_bytes());
    let sum = checksum(0, &[&bytes]);
    bytes.extend_from_slice(&sum.to_le_bytes());
    bytes
}

/// Returns the start of a file that was written completely, or `None` if the write was torn. The rest of the file is
/// left over from earlier cycles.
pub(super) fn intact(file: &[u8]) -> Option<&[u8]> {
    let mut header = Fields::new(WHAT, file);
    let (magic, length) = (header.array::<4>().ok()?, header.u64().ok()?);
    let written = file.get(..usize::try_from(length).ok()?)?;
    let (body, sum) = written.split_last_chunk::<4>()?;
    (*magic == MAGIC && checksum(0, &[body]) == u32::from_le_bytes(*sum)).then_some(written)
}

/// Decodes bytes that are [`intact`].
pub(super) fn decode(written: &[u8]) -> Result<Vec<Intent>, FormatError> {
    let body = written.get(HEADER_BYTES..written.len().saturating_sub(size_of::<u32>()));
    let (mut fields, mut intents) = (Fields::new(WHAT, body.ok_or(FormatError::Short(WHAT))?), Vec::new());
    while !fields.is_empty() {
        intents.push(Intent::decode(&mut fields)?);
    }
    Ok(intents)
}
