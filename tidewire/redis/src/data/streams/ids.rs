//! Parses the IDs of entries, and chooses the ID of a new one.

use tidewire_core::tree::EntryId;

use crate::error::{CommandError, excerpt};
use crate::protocol::parse_integer;

const INVALID: CommandError =
    CommandError::fixed("ERR Invalid stream ID specified as stream command argument");
const MAX_ID_BYTES: usize = 127;

/// Parses one half of an ID. Like C's `strtoull`, Redis allows spaces, a sign and zeros before the number.
fn number(text: &[u8]) -> Option<u64> {
    if let Some(integer) = parse_integer(text) {
        return integer.try_into().ok();
    }
    let text = std::str::from_utf8(text.trim_ascii_start()).ok()?;
    match text.strip_prefix('-').filter(|digits| !digits.starts_with('+')) {
        Some(digits) => digits.parse().ok().map(u64::wrapping_neg),
        None => text.parse().ok(),
    }
}

/// Returns the time of an ID, and the text after the hyphen if there is one.
fn split(text: &[u8]) -> Result<(u64, Option<&[u8]>), CommandError> {
    let mut halves = excerpt(text, MAX_ID_BYTES).splitn(2, |byte| *byte == b'-');
    let millis = halves.next().and_then(number).filter(|_| text.len() <= MAX_ID_BYTES);
    Ok((millis.ok_or(INVALID)?, halves.next()))
}

fn parse_with_default(text: &[u8], default_sequence: u64) -> Result<EntryId, CommandError> {
    let (millis, sequence) = split(text)?;
    Ok(EntryId { millis, sequence: sequence.map_or(Some(default_sequence), number).ok_or(INVALID)? })
}

/// Parses an ID, whose sequence number may be left out.
pub(super) fn parse_id(text: &[u8]) -> Result<EntryId, CommandError> {
    parse_with_default(text, 0)
}

/// Parses the start or the end of a range, and returns the outermost ID that it includes.
pub(super) fn parse_bound(text: &[u8], is_end: bool) -> Result<EntryId, CommandError> {
    let (name, default_sequence, inwards) = if is_end { ("end", u64::MAX, -1) } else { ("start", 0, 1) };
    match text {
        b"-" => Ok(EntryId::ZERO),
        b"+" => Ok(EntryId::MAX),
        [b'(', excluded @ ..] => parse_with_default(excluded, default_sequence)?
            .checked_add(inwards)
            .ok_or_else(|| CommandError::new(format_args!("invalid {name} ID for the interval"))),
        _ => parse_with_default(text, default_sequence),
    }
}

/// The ID that `XADD` asks for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum NewId {
    /// `*`
    Generated,
    /// `millis-*`
    At(u64),
    Exact(EntryId),
}

impl NewId {
    pub(super) fn parse(text: &[u8]) -> Result<Self, CommandError> {
        if text == b"*" {
            return Ok(Self::Generated);
        }
        match split(text)? {
            (millis, Some(b"*")) => Ok(Self::At(millis)),
            _ => parse_id(text).map(Self::Exact),
        }
    }

    /// Returns the ID for a stream whose last ID is `last`.
    pub(super) fn after(self, last: EntryId, now_ms: u64) -> Result<EntryId, CommandError> {
        const EXHAUSTED: &str = "The stream has exhausted the last possible ID, unable to add more items";
        const TOO_SMALL: &str =
            "The ID specified in XADD is equal or smaller than the target stream top item";
        let lowest = last.checked_add(1).ok_or_else(|| CommandError::new(EXHAUSTED))?;
        let first_from = |millis| lowest.max(EntryId { millis, sequence: 0 });
        match self {
            Self::Generated => Ok(first_from(now_ms)),
            Self::At(millis) if millis >= lowest.millis => Ok(first_from(millis)),
            Self::Exact(id) if id >= lowest => Ok(id),
            _ => Err(CommandError::new(TOO_SMALL)),
        }
    }
}
