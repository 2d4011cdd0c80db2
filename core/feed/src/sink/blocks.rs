//! Blocks of change events, which the log carries from a source to its one sink. Does no I/O.
//!
//! The log may lose or repeat blocks, and a former owner of the source may still write some. The sink therefore commits
//! a [`BlockProgress`] with its messages, drops every block that does not continue it, and reports it to the source,
//! which reads the rest again. `docs/internals/format.md` specifies the encodings.

use std::fmt;
use std::str::FromStr;

use bytes::{Buf, BufMut, Bytes};

use super::runner::SinkSettings;
use crate::error::{Error, ErrorKind, SinkError, SinkErrorKind};
use crate::random::Random;

const VERSION: u8 = 1;
/// The start of the pattern that selects the blocks of a source. No stream has such a path.
const PATTERN_MARK: &str = "\0blocks ";

/// Some consecutive events of one run of a source.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EventBlock {
    /// The ID of the run, which is never zero.
    pub run: u64,
    /// The number of the block. A run continues the numbers that the sink has committed.
    pub number: u64,
    /// Whether the block starts its run. It then has no events, and repeats the position that the sink has committed.
    pub is_first: bool,
    /// The source's position after the events, or nothing if it has none.
    pub position: Bytes,
    /// The events.
    pub events: Bytes,
}

impl EventBlock {
    /// The size of an encoded block without its position and events.
    pub const HEADER_BYTES: usize = 22;

    /// Returns the value that the log carries.
    pub fn encode(&self) -> Bytes {
        let mut bytes = Vec::with_capacity(Self::HEADER_BYTES + self.position.len() + self.events.len());
        bytes.put_slice(&[VERSION, u8::from(self.is_first)]);
        bytes.put_u64_le(self.run);
        bytes.put_u64_le(self.number);
        bytes.put_u32_le(u32::try_from(self.position.len()).expect("a position fits into a record"));
        bytes.put_slice(&self.position);
        bytes.put_slice(&self.events);
        bytes.into()
    }

    /// Parses the value of a change without copying it.
    ///
    /// # Errors
    /// Returns a halt if the block is damaged or from a newer version.
    pub fn decode(mut bytes: Bytes) -> Result<Self, SinkError> {
        let parse = move || {
            let (version, flags) = (bytes.try_get_u8().ok()?, bytes.try_get_u8().ok()?);
            let (run, number) = (bytes.try_get_u64_le().ok()?, bytes.try_get_u64_le().ok()?);
            let length = bytes.try_get_u32_le().ok()? as usize;
            let is_valid = version == VERSION && flags <= 1 && run != 0 && length <= bytes.len();
            let position = is_valid.then(|| bytes.split_to(length))?;
            Some(Self { run, number, is_first: flags == 1, position, events: bytes })
        };
        let message = "cannot read a block of change events; upgrade this site";
        parse().ok_or_else(|| SinkError::new(SinkErrorKind::Config, message))
    }
}

/// The last block that a sink has accepted. As text, it is one word of hexadecimal digits and colons.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BlockProgress {
    /// The ID of the sink's run.
    pub sink_run: u64,
    /// The run of the source that it follows, or zero.
    pub source_run: u64,
    /// The number of the block, or zero before the first one.
    pub number: u64,
    /// The source's position after the block, or nothing if it has none.
    pub position: Bytes,
}

impl fmt::Display for BlockProgress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{:x}:{:x}:{:x}:{}",
            self.sink_run,
            self.source_run,
            self.number,
            hex::encode(&self.position)
        )
    }
}

impl FromStr for BlockProgress {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let parse = || {
            let mut fields = text.splitn(4, ':');
            let mut next = || u64::from_str_radix(fields.next()?, 16).ok();
            let (sink_run, source_run, number) = (next()?, next()?, next()?);
            let position = hex::decode(fields.next()?).ok()?.into();
            Some(Self { sink_run, source_run, number, position })
        };
        parse().ok_or_else(|| Error::new(ErrorKind::Corrupt, "the position of change events cannot be read"))
    }
}

/// Decides which blocks one run of a sink delivers.
///
/// A new follower knows no table descriptions, so it waits for a new run of the source. A sink must therefore not end
/// its own run for an ordinary event, such as a new table.
#[derive(Clone, Debug)]
pub struct BlockFollower(BlockProgress);

impl BlockFollower {
    /// Continues from the progress that the destination has committed, if it has any.
    pub fn new(committed: Option<BlockProgress>, random: &Random) -> Self {
        Self(BlockProgress { sink_run: random.id(), source_run: 0, ..committed.unwrap_or_default() })
    }

    /// Returns whether the sink must deliver `block`, and advances past it if so.
    pub fn accept(&mut self, block: &EventBlock) -> bool {
        let last = &mut self.0;
        let is_next = block.number == last.number.wrapping_add(1);
        // The numbers start again if the destination loses its progress, so they alone do not identify a position.
        let continues =
            if block.is_first { block.position == last.position } else { block.run == last.source_run };
        if is_next && continues {
            (last.source_run, last.number) = (block.run, block.number);
            // A slice would keep the whole group of the log in memory.
            last.position = Bytes::copy_from_slice(&block.position);
        }
        is_next && continues
    }

    /// Returns the progress to commit with the messages of the accepted blocks.
    pub fn progress(&self) -> BlockProgress {
        self.0.clone()
    }
}

/// Returns the source whose blocks a sink's `streams` select, or `None` if they are ordinary patterns.
pub fn block_source(patterns: &[String]) -> Option<&str> {
    patterns.first()?.strip_prefix(PATTERN_MARK)
}

impl SinkSettings {
    /// Makes the sink receive each [`EventBlock`] of `source` as the value of a change, and nothing else. This replaces
    /// `streams`, and the sink has the same requirements as one of stream items.
    #[doc(hidden)]
    pub fn take_blocks_of(&mut self, source: &str) {
        self.streams = vec![format!("{PATTERN_MARK}{source}")];
        // The source writes nothing until the sink has run.
        self.pump.dormant = false;
    }
}
