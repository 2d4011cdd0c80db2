//! `XTRIM`, and the options that it shares with `XADD`.

use tidewire_core::tree::{EntryId, RedisStream};

use super::ids::parse_id;
use crate::data::{Keyspace, Replied};
use crate::error::CommandError;
use crate::protocol::{Args, ReplyWriter};

/// A trim with `~` removes entries in multiples of this, as Redis does by default. Most additions then remove nothing.
pub(super) const BLOCK_ENTRIES: usize = 100;
/// The most entries that such a trim removes without `LIMIT`.
const DEFAULT_LIMIT: usize = 100 * BLOCK_ENTRIES;

#[derive(Clone, Copy)]
enum Threshold {
    MaxLength(usize),
    MinId(EntryId),
}

/// `[MAXLEN|MINID [=|~] threshold] [LIMIT count]`
#[derive(Default)]
pub(super) struct Trim {
    threshold: Option<Threshold>,
    is_approximate: bool,
    limit: Option<usize>,
}

fn syntax(problem: &str) -> CommandError {
    CommandError::new(format_args!("syntax error, {problem}"))
}

fn not_negative(number: i64, option: &str) -> Result<usize, CommandError> {
    number.try_into().map_err(|_| CommandError::new(format_args!("The {option} argument must be >= 0.")))
}

impl Trim {
    /// Reads the options at the start of `args`, and returns the remaining arguments.
    pub(super) fn read<'a>(&mut self, mut args: Args<'a>) -> Result<Args<'a>, CommandError> {
        while args.len() > 1 {
            if args.is(0, "limit") {
                self.limit = Some(not_negative(args.integer(1)?, "LIMIT")?);
                args = args.skip(2);
            } else if !args.is(0, "maxlen") && !args.is(0, "minid") {
                break;
            } else if self.threshold.is_some() {
                return Err(syntax("MAXLEN and MINID options at the same time are not compatible"));
            } else {
                let at = if args.len() > 2 && (args.is(1, "~") || args.is(1, "=")) { 2 } else { 1 };
                self.is_approximate = args.is(1, "~");
                self.threshold = Some(if args.is(0, "maxlen") {
                    Threshold::MaxLength(not_negative(args.integer(at)?, "MAXLEN")?)
                } else {
                    Threshold::MinId(parse_id(&args[at])?)
                });
                args = args.skip(at + 1);
            }
        }
        Ok(args)
    }

    /// Checks that the options fit together.
    pub(super) fn check(&self, needs_threshold: bool) -> Replied {
        match (self.threshold, self.limit) {
            (None, Some(1..)) => Err(syntax("LIMIT cannot be used without specifying a trimming strategy")),
            (None, _) if needs_threshold => Err(syntax("XTRIM must be called with a trimming strategy")),
            (_, Some(_)) if !self.is_approximate => {
                Err(syntax("LIMIT cannot be used without the special ~ option"))
            }
            _ => Ok(()),
        }
    }

    fn of_xtrim(args: Args<'_>) -> Result<Self, CommandError> {
        let mut trim = Self::default();
        if !trim.read(args.skip(2))?.is_empty() {
            return Err(CommandError::SYNTAX);
        }
        trim.check(true).map(|()| trim)
    }

    /// Returns the number of entries to remove.
    fn count(&self, stream: &RedisStream<'_>) -> usize {
        let excess = match self.threshold {
            Some(Threshold::MaxLength(length)) => stream.count().saturating_sub(length),
            Some(Threshold::MinId(id)) => stream.count_below(id),
            None => 0,
        };
        let count = match self.limit.unwrap_or(DEFAULT_LIMIT) {
            _ if !self.is_approximate => return excess,
            0 => excess,
            limit => excess.min(limit),
        };
        if count == stream.count() { count } else { count - count % BLOCK_ENTRIES }
    }

    /// Trims a stream, and returns the number of removed entries. A trim with `~` never makes its transaction too large.
    pub(super) fn apply(&self, keyspace: &mut Keyspace<'_, '_>, key: &[u8]) -> Result<usize, CommandError> {
        let room = if self.is_approximate { keyspace.room_for_trimming(key) } else { usize::MAX };
        match self.count(&keyspace.redis_stream(key)?).min(room) {
            0 => Ok(0),
            count => Ok(keyspace.trim_entries(key, count)?),
        }
    }
}

/// `XTRIM key MAXLEN|MINID [=|~] threshold [LIMIT count]`
pub(super) fn xtrim(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    reply.count(Trim::of_xtrim(args)?.apply(keyspace, &args[1])?);
    Ok(())
}

/// If an `XTRIM` needs several writes, returns how many entries it removes, and how many there are.
pub(in crate::data) fn large_trim(keyspace: &Keyspace<'_, '_>, args: Args<'_>) -> Option<(usize, usize)> {
    let stream = keyspace.redis_stream(&args[1]).ok()?;
    let count = Trim::of_xtrim(args).ok()?.count(&stream);
    (count > keyspace.room_for_trimming(&args[1])).then(|| (count, stream.count()))
}
