//! [`Entry`]: one change of the data directory, and its encoding in the journal. See `docs/internals/format.md`.

use std::sync::Arc;

use bytes::{BufMut, Bytes};
use tidewire_core::id::{ClusterId, Incarnation, TreeName};
use tidewire_core::record::{Block, FRAME_BYTES, Fields, FormatError, Frame, FramedBlock, Group};
use tidewire_core::wal::{LogIdentity, TreeFile};

const WHAT: &str = "a journal entry";

const GROUP: u8 = 1;
const METADATA: u8 = 2;
const CREATE_LOG: u8 = 3;
const ENROLL: u8 = 4;
const REMOVE_TREE: u8 = 5;
const SEED_FILE: u8 = 6;
const RUN_HISTORY_FILE: u8 = 7;
const INTENTS: u8 = 8;

/// A key of the metadata and its new value, which is `None` if the key is deleted.
pub(super) type MetaWrite = (String, Option<Bytes>);

/// One change of the data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Entry {
    /// Appends a group to the log with the incarnation `log`.
    Group { tree: TreeName, log: Incarnation, group: Arc<Group> },
    /// Changes the metadata.
    Metadata(Vec<MetaWrite>),
    /// Creates a log, unless the tree has one.
    CreateLog(LogIdentity),
    /// Adds an origin to a log's identity, unless the log already knows the origin.
    Enroll { tree: TreeName, log: Incarnation, origin: ClusterId, incarnation: Incarnation },
    /// Removes the whole directory of a tree.
    RemoveTree(TreeName),
    /// Replaces or removes a small file of a tree.
    File { tree: TreeName, file: TreeFile, contents: Option<Bytes> },
    /// Replaces or removes the file `INTENTS`.
    Intents(Option<Bytes>),
}

impl Entry {
    /// Returns the encoding in parts, so that blocks are not copied.
    pub(super) fn encode(&self) -> Vec<Bytes> {
        let (mut head, mut rest) = (Vec::new(), Vec::new());
        match self {
            Self::Group { tree, log, group } => {
                put_start(&mut head, GROUP, tree);
                head.put_u64_le(log.get());
                for FramedBlock { frame, block } in group.blocks() {
                    let frame = frame.encode(log.get(), &block.stored_crc().to_le_bytes());
                    rest.extend([Bytes::copy_from_slice(&frame), block.bytes().clone()]);
                }
            }
            Self::Metadata(writes) => {
                head.put_u8(METADATA);
                for (key, value) in writes {
                    put_string(&mut head, key.as_bytes());
                    put_optional(&mut head, value.as_ref());
                }
            }
            Self::CreateLog(identity) => {
                head.put_u8(CREATE_LOG);
                head.extend(identity.encode());
            }
            Self::Enroll { tree, log, origin, incarnation } => {
                put_start(&mut head, ENROLL, tree);
                head.put_u64_le(log.get());
                put_string(&mut head, origin.as_str().as_bytes());
                head.put_u64_le(incarnation.get());
            }
            Self::RemoveTree(tree) => put_start(&mut head, REMOVE_TREE, tree),
            Self::File { tree, file, contents } => {
                let kind = match file {
                    TreeFile::Seed => SEED_FILE,
                    TreeFile::RunHistory => RUN_HISTORY_FILE,
                };
                put_start(&mut head, kind, tree);
                put_optional(&mut head, contents.as_ref());
            }
            Self::Intents(contents) => {
                head.put_u8(INTENTS);
                put_optional(&mut head, contents.as_ref());
            }
        }
        rest.insert(0, head.into());
        rest
    }

    /// Parses an entry. Its slot has a checksum, so the blocks of a group are verified only when their log is read.
    pub(super) fn decode(bytes: &Bytes) -> Result<Self, FormatError> {
        let fields = &mut Fields::new(WHAT, bytes);
        let entry = match fields.u8()? {
            GROUP => {
                let (tree, log) = (take_tree(fields)?, Incarnation::new(fields.u64()?));
                Self::Group { tree, log, group: Arc::new(take_group(fields, bytes, log)?) }
            }
            METADATA => {
                let mut writes = Vec::new();
                while !fields.is_empty() {
                    writes.push((take_text(fields)?.to_owned(), take_optional(fields)?));
                }
                Self::Metadata(writes)
            }
            CREATE_LOG => {
                let identity = LogIdentity::decode(fields.bytes(fields.rest().len())?);
                Self::CreateLog(identity.map_err(|_| FormatError::Field("the identity of a log is invalid"))?)
            }
            ENROLL => Self::Enroll {
                tree: take_tree(fields)?,
                log: Incarnation::new(fields.u64()?),
                origin: ClusterId::new(take_text(fields)?)
                    .map_err(|_| FormatError::Field("the name of a site is invalid"))?,
                incarnation: Incarnation::new(fields.u64()?),
            },
            REMOVE_TREE => Self::RemoveTree(take_tree(fields)?),
            kind @ (SEED_FILE | RUN_HISTORY_FILE) => Self::File {
                tree: take_tree(fields)?,
                file: if kind == SEED_FILE { TreeFile::Seed } else { TreeFile::RunHistory },
                contents: take_optional(fields)?,
            },
            INTENTS => Self::Intents(take_optional(fields)?),
            _ => return Err(FormatError::Field("the kind of the entry is unknown")),
        };
        if fields.is_empty() { Ok(entry) } else { Err(FormatError::Field("the entry has trailing bytes")) }
    }
}

fn put_start(bytes: &mut Vec<u8>, kind: u8, tree: &TreeName) {
    bytes.put_u8(kind);
    put_string(bytes, tree.as_str().as_bytes());
}

fn put_string(bytes: &mut Vec<u8>, string: &[u8]) {
    // The journal rejects entries long before a length could overflow.
    bytes.put_u32_le(u32::try_from(string.len()).unwrap_or(u32::MAX));
    bytes.put_slice(string);
}

fn put_optional(bytes: &mut Vec<u8>, string: Option<&Bytes>) {
    bytes.put_u8(u8::from(string.is_some()));
    if let Some(string) = string {
        put_string(bytes, string);
    }
}

fn take_text<'a>(fields: &mut Fields<'a>) -> Result<&'a str, FormatError> {
    std::str::from_utf8(fields.string()?).map_err(|_| FormatError::Field("a name or key is not UTF-8"))
}

fn take_tree(fields: &mut Fields<'_>) -> Result<TreeName, FormatError> {
    TreeName::new(take_text(fields)?).map_err(|_| FormatError::Field("the name of a tree is invalid"))
}

/// Copies the bytes, because a small value in the metadata must not keep its whole slot in memory.
fn take_optional(fields: &mut Fields<'_>) -> Result<Option<Bytes>, FormatError> {
    match fields.u8()? {
        0 => Ok(None),
        1 => Ok(Some(Bytes::copy_from_slice(fields.string()?))),
        _ => Err(FormatError::Field("a flag is neither 0 nor 1")),
    }
}

/// Reads the frames and blocks of one group. `fields` must read from `entry`.
fn take_group(fields: &mut Fields<'_>, entry: &Bytes, log: Incarnation) -> Result<Group, FormatError> {
    let mut blocks: Vec<FramedBlock> = Vec::new();
    loop {
        let frame = Frame::parse(fields.rest(), log.get())?;
        fields.bytes(FRAME_BYTES)?;
        let block = Block::parse(entry.slice_ref(fields.bytes(frame.length as usize)?))?;
        let follows = blocks.last().is_none_or(|last| {
            (frame.sequence, frame.frames, frame.first_lsn)
                == (last.frame.sequence, last.frame.frames, last.next_lsn())
        });
        if !follows || usize::from(frame.index) != blocks.len() || u32::from(frame.skip) > block.count() {
            return Err(FormatError::Field("the frames of a group do not fit together"));
        }
        blocks.push(FramedBlock { frame, block });
        if blocks.len() == usize::from(frame.frames) {
            return Ok(Group::new(blocks));
        }
    }
}
