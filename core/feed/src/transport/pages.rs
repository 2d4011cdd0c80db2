//! [`Page`]: whole groups of records from one origin, with the offsets that they cover. A page is sent in parts.
//!
//! A shipper divides a page with [`split`], and an applier reassembles it with an [`Assembler`]. The assembler
//! validates IDs, part numbers, sizes, origins and ranges before it returns a page. The records are validated later.

use super::marks::{decode_offsets, encode_offsets, violation};
use super::packing::Unpacker;
use super::wire;
use crate::error::LinkError;
use crate::id::{Hlc, Incarnation, Offset, OriginTag, PageId, PartitionId};
use crate::record::Block;

/// The target size of the blocks in one part, in bytes. A larger block is sent in a part of its own.
pub const PART_BYTES: usize = 256 * 1024;
/// The memory overhead of a block, which counts against the limit of an [`Assembler`].
const BLOCK_OVERHEAD: usize = 64;

/// A group of records in a page. It is applied atomically.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PageGroup {
    /// The HLC up to which the origin is complete once the group is applied.
    pub closed: Hlc,
    /// The blocks of the group. There is at least one, and all are from the page's origin.
    pub blocks: Vec<Block>,
}

/// The unit in which the records of one origin are sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    /// The sequence number of the page in its session, starting at 1.
    pub id: PageId,
    /// The site where the records were first committed.
    pub origin: OriginTag,
    /// The incarnation of the origin's log.
    pub incarnation: Incarnation,
    /// The offsets that the receiver must cover before it applies the page, sorted by partition.
    pub after: Vec<(PartitionId, Offset)>,
    /// The groups, in the order of the origin's log.
    pub groups: Vec<PageGroup>,
    /// The offsets that are covered after the page, for the partitions of `after`.
    pub through: Vec<(PartitionId, Offset)>,
}

impl Page {
    /// Returns the total size of the blocks in bytes, which counts against the sender's credit.
    pub fn bytes(&self) -> u64 {
        self.blocks().map(|block| block.bytes().len() as u64).sum()
    }

    /// Returns the number of records in the page.
    pub fn records(&self) -> u64 {
        self.blocks().map(|block| u64::from(block.count())).sum()
    }

    /// Returns an iterator over the blocks of all groups.
    pub fn blocks(&self) -> impl Iterator<Item = &Block> {
        self.groups.iter().flat_map(|group| &group.blocks)
    }
}

/// Splits a page into one or more parts, each with about [`PART_BYTES`] of whole blocks.
///
/// # Panics
/// Panics if a group has no blocks.
pub fn split(page: &Page) -> Vec<wire::Page> {
    split_into(page, PART_BYTES)
}

fn split_into(page: &Page, part_bytes: usize) -> Vec<wire::Page> {
    let part = |number: usize| wire::Page {
        page_id: page.id.get(),
        part: u32::try_from(number).expect("a page is bounded in bytes, so its parts are few"),
        origin: page.origin.get(),
        incarnation: page.incarnation.get(),
        ..wire::Page::default()
    };
    let mut parts = vec![part(0)];
    let mut room = part_bytes;
    for group in &page.groups {
        assert!(!group.blocks.is_empty(), "a group of a page has at least one block");
        let piece = || wire::PageGroup { closed: group.closed.get(), ..wire::PageGroup::default() };
        let mut open = piece();
        for block in &group.blocks {
            let bytes = block.bytes();
            let current = parts.last_mut().expect("there is always a part");
            if bytes.len() > room && room < part_bytes {
                if !open.blocks.is_empty() {
                    open.more = true;
                    current.groups.push(std::mem::replace(&mut open, piece()));
                }
                parts.push(part(parts.len()));
                room = part_bytes;
            }
            open.blocks.push(bytes.clone());
            room = room.saturating_sub(bytes.len());
        }
        parts.last_mut().expect("there is always a part").groups.push(open);
    }
    parts[0].after = encode_offsets(&page.after);
    let last = parts.last_mut().expect("there is always a part");
    last.last = true;
    last.through = encode_offsets(&page.through);
    parts
}

/// A page of which not all parts have come.
struct PartialPage {
    page: Page,
    next_part: u32,
    bytes: usize,
    /// Whether the last group continues in the next part.
    more: bool,
}

/// Reassembles pages from the parts of one session, in order. Any error ends the session.
pub struct Assembler {
    partitions: u16,
    most_bytes: usize,
    /// Set if the session allows compressed parts.
    unpacker: Option<Unpacker>,
    next: PageId,
    partial: Option<PartialPage>,
}

impl std::fmt::Debug for Assembler {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Assembler").field("next", &self.next).field("bytes", &self.bytes()).finish()
    }
}

impl Assembler {
    /// Creates an assembler for a tree with `partitions` partitions. It refuses a page larger than `most_bytes`.
    pub fn new(partitions: u16, most_bytes: usize) -> Self {
        Self { partitions, most_bytes, unpacker: None, next: PageId::new(1), partial: None }
    }

    /// Also accepts compressed parts, for a session that has that capability.
    ///
    /// A part may expand to several blocks of the usual size, or to one block with a record of up to
    /// `max_record_bytes`.
    #[must_use]
    pub fn unpacking(self, max_record_bytes: usize) -> Self {
        Self { unpacker: Some(Unpacker::new(PART_BYTES.max(max_record_bytes))), ..self }
    }

    /// Returns the number of bytes buffered for an incomplete page.
    pub fn bytes(&self) -> usize {
        self.partial.as_ref().map_or(0, |partial| partial.bytes)
    }

    /// Returns whether a page is incomplete, in which case the next frame must be its next part.
    pub fn is_midway(&self) -> bool {
        self.partial.is_some()
    }

    /// Adds the next part, and returns the page if this part completes it.
    ///
    /// # Errors
    /// Returns `Protocol` if the part is out of sequence or invalid.
    pub fn push(&mut self, mut part: wire::Page) -> Result<Option<Page>, LinkError> {
        if !part.packed.is_empty() {
            let Some(unpacker) = self.unpacker.as_ref().filter(|_| part.groups.is_empty()) else {
                return Err(violation(format!("page {} is compressed, which was not agreed", part.page_id)));
            };
            part.groups = unpacker.unpack(&std::mem::take(&mut part.packed))?;
        }
        let mut partial = match self.partial.take() {
            Some(partial) => partial,
            None => self.begin(&part)?,
        };
        let page = &partial.page;
        let same = part.page_id == page.id.get()
            && part.origin == page.origin.get()
            && part.incarnation == page.incarnation.get();
        if !same || part.part != partial.next_part {
            return Err(violation(format!(
                "received part {} of page {}, but expected part {} of page {}",
                part.part, part.page_id, partial.next_part, page.id
            )));
        }
        if part.part > 0 && !part.after.is_empty() || !part.last && !part.through.is_empty() {
            return Err(violation(format!("page {} has its range in the wrong part", page.id)));
        }
        if part.groups.is_empty() && (partial.next_part > 0 || !part.last) {
            return Err(violation(format!("page {} has a part without groups", page.id)));
        }
        partial.next_part += 1;
        let (last, through) = (part.last, part.through);
        let mut continues = std::mem::take(&mut partial.more);
        for group in part.groups {
            if partial.more {
                return Err(violation(format!("page {} starts another group too early", partial.page.id)));
            }
            self.take_group(&mut partial, group, std::mem::take(&mut continues))?;
        }
        if !last {
            self.partial = Some(partial);
            return Ok(None);
        }
        self.finish(partial, &through).map(Some)
    }

    fn begin(&self, part: &wire::Page) -> Result<PartialPage, LinkError> {
        let page = Page {
            id: self.next,
            origin: OriginTag::new(part.origin),
            incarnation: Incarnation::new(part.incarnation),
            after: decode_offsets(&part.after, self.partitions)?,
            groups: Vec::new(),
            through: Vec::new(),
        };
        Ok(PartialPage { page, next_part: 0, bytes: 0, more: false })
    }

    fn take_group(
        &self,
        partial: &mut PartialPage,
        group: wire::PageGroup,
        continues: bool,
    ) -> Result<(), LinkError> {
        let id = partial.page.id;
        partial.more = group.more;
        if group.blocks.is_empty() {
            return Err(violation(format!("page {id} has a group without blocks")));
        }
        if !continues {
            partial.page.groups.push(PageGroup { closed: Hlc::ZERO, blocks: Vec::new() });
        }
        let into = partial.page.groups.last_mut().expect("a group continues only after it has started");
        into.closed = Hlc::new(group.closed);
        for bytes in group.blocks {
            partial.bytes += bytes.len() + BLOCK_OVERHEAD;
            if partial.bytes > self.most_bytes {
                return Err(violation(format!("page {id} is over the limit of {} bytes", self.most_bytes)));
            }
            let block = Block::parse(bytes).map_err(|error| {
                violation(format!("page {id} contains an invalid block")).with_source(error)
            })?;
            if block.origin() != partial.page.origin {
                return Err(violation(format!("page {id} holds a block of origin {}", block.origin())));
            }
            into.blocks.push(block);
        }
        Ok(())
    }

    fn finish(&mut self, partial: PartialPage, through: &[wire::PartitionMark]) -> Result<Page, LinkError> {
        let PartialPage { mut page, more, .. } = partial;
        page.through = decode_offsets(through, self.partitions)?;
        if more {
            return Err(violation(format!("page {} ends within a group", page.id)));
        }
        let pairs = page.after.iter().zip(&page.through);
        let rises = pairs.clone().all(|(after, through)| after.0 == through.0 && after.1 <= through.1);
        if page.after.len() != page.through.len() || !rises {
            return Err(violation(format!("page {} ends before it begins", page.id)));
        }
        for run in page.blocks().flat_map(Block::runs) {
            let end = page.through.iter().find(|(partition, _)| *partition == run.partition);
            if end.is_none_or(|(_, through)| run.end() > *through) {
                return Err(violation(format!("page {} holds records outside its range", page.id)));
            }
        }
        self.next = self.next.next();
        Ok(page)
    }
}

#[cfg(test)]
#[path = "pages_tests.rs"]
mod tests;
