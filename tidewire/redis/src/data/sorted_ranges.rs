//! The commands that read, count or remove a range of a sorted set. Every kind of range becomes a range of ranks.

use std::ops::{Bound, Range};

use tidewire_core::tree::Collection;
use tidewire_core::tree::ValueType::SortedSet;

use self::Order::{Name, Rank, Score};
use super::arguments::{parse_c_float, ranks};
use super::{Keyspace, Replied};
use crate::commands::Command;
use crate::commands::flags::{FAST, READONLY, WRITE};
use crate::error::{CommandError, excerpt};
use crate::protocol::{Args, Protocol, ReplyWriter, parse_integer};

pub(super) const COMMANDS: &[Command] = &[
    Command::data("zrange", -4, READONLY, |keys, args, reply| read(keys, args, reply, None)),
    Command::data("zrevrange", -4, READONLY, |keys, args, reply| read(keys, args, reply, Some(Rank))),
    Command::data("zrangebyscore", -4, READONLY, |keys, args, reply| read(keys, args, reply, Some(Score))),
    Command::data("zrevrangebyscore", -4, READONLY, |keys, args, reply| read(keys, args, reply, Some(Score))),
    Command::data("zrangebylex", -4, READONLY, |keys, args, reply| read(keys, args, reply, Some(Name))),
    Command::data("zrevrangebylex", -4, READONLY, |keys, args, reply| read(keys, args, reply, Some(Name))),
    Command::data("zcount", 4, READONLY | FAST, |keys, args, reply| count(keys, args, reply, Score)),
    Command::data("zlexcount", 4, READONLY | FAST, |keys, args, reply| count(keys, args, reply, Name)),
    Command::data("zremrangebyrank", 4, WRITE, |keys, args, reply| remove(keys, args, reply, Rank)),
    Command::data("zremrangebyscore", 4, WRITE, |keys, args, reply| remove(keys, args, reply, Score)),
    Command::data("zremrangebylex", 4, WRITE, |keys, args, reply| remove(keys, args, reply, Name)),
];

/// What the two ends of a range are compared with.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    Rank,
    Score,
    /// Meaningful only if all members have the same score.
    Name,
}

/// Returns the order of a command that removes a range, and `None` for any other command.
pub(super) fn removal_order(command: &str) -> Option<Order> {
    match command {
        "zremrangebyrank" => Some(Rank),
        "zremrangebyscore" => Some(Score),
        "zremrangebylex" => Some(Name),
        _ => None,
    }
}

/// An end of a range of names.
#[derive(Clone, Copy)]
enum NameBound<'a> {
    First,
    Last,
    Before(&'a [u8]),
    After(&'a [u8]),
}

impl<'a> NameBound<'a> {
    fn parse(text: &'a [u8], is_max: bool) -> Result<Self, CommandError> {
        match (text, is_max) {
            ([b'-'], _) => Ok(Self::First),
            ([b'+'], _) => Ok(Self::Last),
            ([b'[', name @ ..], false) | ([b'(', name @ ..], true) => Ok(Self::Before(name)),
            ([b'[' | b'(', name @ ..], _) => Ok(Self::After(name)),
            _ => Err(CommandError::new("min or max not valid string range item")),
        }
    }

    /// Returns the number of members before this end.
    fn rank(self, set: Collection<'_>) -> usize {
        let (mut low, mut high) = (0_usize, set.len());
        while low < high {
            let middle = low.midpoint(high);
            let is_before = set.at(middle).is_some_and(|member| match self {
                Self::First => false,
                Self::Last => true,
                Self::Before(name) => member.name() < name,
                Self::After(name) => member.name() <= name,
            });
            (low, high) = if is_before { (middle + 1, high) } else { (low, middle) };
        }
        low
    }
}

/// Parses an end of a range of scores. Unlike a score, it may be empty, start with spaces, or overflow.
fn score_bound(text: &[u8]) -> Result<Bound<f64>, CommandError> {
    let number = excerpt(text.strip_prefix(b"(").unwrap_or(text), usize::MAX);
    let score = if number.is_empty() { Some(0.0) } else { parse_c_float(number.trim_ascii_start()) };
    let score = score.ok_or(CommandError::fixed("ERR min or max is not a float"))? + 0.0;
    Ok(if text.starts_with(b"(") { Bound::Excluded(score) } else { Bound::Included(score) })
}

/// Returns a sorted set with the ranks from `min` to `max`. The range is checked before the type of the key.
pub(super) fn select<'t>(
    keyspace: &'t Keyspace<'_, '_>,
    key: &'t [u8],
    order: Order,
    (min, max): (&[u8], &[u8]),
) -> Result<(Collection<'t>, Range<usize>), CommandError> {
    let set = keyspace.collection(key, SortedSet);
    match order {
        Rank => {
            let (min, max) =
                parse_integer(min).zip(parse_integer(max)).ok_or(CommandError::NOT_AN_INTEGER)?;
            Ok(set.map(|set| (set, ranks(min, max, set.len())))?)
        }
        Score => {
            let (min, max) = (score_bound(min)?, score_bound(max)?);
            Ok(set.map(|set| (set, set.score_ranks(min, max)))?)
        }
        Name => {
            let (min, max, set) = (NameBound::parse(min, false)?, NameBound::parse(max, true)?, set?);
            let start = min.rank(set);
            Ok((set, start..max.rank(set).max(start)))
        }
    }
}

/// `ZRANGE key start stop [BYSCORE|BYLEX] [REV] [LIMIT offset count] [WITHSCORES]`, and the older commands that have the
/// order and the direction in their names.
fn read(
    keyspace: &mut Keyspace<'_, '_>,
    args: Args<'_>,
    reply: &mut ReplyWriter,
    mut order: Option<Order>,
) -> Replied {
    let mut is_reversed = order.map(|_| args[0][..4].eq_ignore_ascii_case(b"zrev"));
    let (mut options, mut has_scores, mut offset, mut limit) = (args.skip(4), false, 0, -1);
    while !options.is_empty() {
        if options.is(0, "withscores") {
            has_scores = true;
        } else if options.is(0, "limit") && options.len() >= 3 {
            (offset, limit, options) = (options.integer(1)?, options.integer(2)?, options.skip(2));
        } else if options.is(0, "rev") && is_reversed.is_none() {
            is_reversed = Some(true);
        } else if options.is(0, "byscore") && order.is_none() {
            order = Some(Score);
        } else if options.is(0, "bylex") && order.is_none() {
            order = Some(Name);
        } else {
            return Err(CommandError::SYNTAX);
        }
        options = options.skip(1);
    }
    let (order, is_reversed) = (order.unwrap_or(Rank), is_reversed.unwrap_or(false));
    if order == Rank && limit != -1 {
        return Err(CommandError::new(
            "syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX",
        ));
    }
    if order == Name && has_scores {
        return Err(CommandError::new("syntax error, WITHSCORES not supported in combination with BYLEX"));
    }
    let ends = if is_reversed && order != Rank { (&args[3], &args[2]) } else { (&args[2], &args[3]) };
    let (set, found) = select(keyspace, &args[1], order, ends)?;
    // A negative offset skips everything, and a negative limit allows everything.
    let skipped = usize::try_from(offset).unwrap_or(usize::MAX).min(found.len());
    let taken = usize::try_from(limit).unwrap_or(usize::MAX).min(found.len() - skipped);
    let ranks = match (order, is_reversed) {
        (Rank, false) => found,
        (Rank, true) => set.len() - found.end..set.len() - found.start,
        (_, false) => found.start + skipped..found.start + skipped + taken,
        (_, true) => found.end - skipped - taken..found.end - skipped,
    };
    reply_with_members(set, ranks, is_reversed, has_scores, reply);
    Ok(())
}

/// Writes an array of members. RESP3 puts each into a pair with its score, whereas RESP2 has one flat array.
pub(super) fn reply_with_members(
    set: Collection<'_>,
    ranks: Range<usize>,
    is_reversed: bool,
    has_scores: bool,
    reply: &mut ReplyWriter,
) {
    let has_pairs = has_scores && reply.protocol == Protocol::Resp3;
    reply.array(ranks.len() * if has_scores && !has_pairs { 2 } else { 1 });
    let mut members = set.range(ranks);
    while let Some(member) = if is_reversed { members.next_back() } else { members.next() } {
        if has_pairs {
            reply.array(2);
        }
        reply.bulk(member.name());
        if has_scores {
            reply.double(member.score());
        }
    }
}

fn count(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter, order: Order) -> Replied {
    reply.count(select(keyspace, &args[1], order, (&args[2], &args[3]))?.1.len());
    Ok(())
}

fn remove(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter, order: Order) -> Replied {
    let (_, ranks) = select(keyspace, &args[1], order, (&args[2], &args[3]))?;
    reply.count(keyspace.remove_ranks(&args[1], SortedSet, ranks)?);
    Ok(())
}
