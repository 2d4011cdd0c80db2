//! The commands for single members of sorted sets, and the pops.

use tidewire_core::tree::OperationError;
use tidewire_core::tree::ValueType::SortedSet;

use super::arguments::{float, pairs, pop_count};
use super::hashes::{length, remove};
use super::sorted_ranges::reply_with_members;
use super::{Keyspace, Replied};
use crate::commands::Command;
use crate::commands::flags::{DENYOOM, FAST, READONLY, WRITE};
use crate::error::CommandError;
use crate::protocol::{Args, ReplyWriter};

const NOT_A_NUMBER: CommandError = CommandError::fixed("ERR resulting score is not a number (NaN)");

pub(super) const COMMANDS: &[Command] = &[
    Command::data("zadd", -4, WRITE | DENYOOM | FAST, zadd),
    Command::data("zincrby", 4, WRITE | DENYOOM | FAST, zadd),
    Command::data("zrem", -3, WRITE | FAST, |keyspace, args, reply| remove(keyspace, args, reply, SortedSet)),
    Command::data("zpopmin", -2, WRITE | FAST, zpop),
    Command::data("zpopmax", -2, WRITE | FAST, zpop),
    Command::data("zcard", 2, READONLY | FAST, |keyspace, args, reply| {
        length(keyspace, args, reply, SortedSet)
    }),
    Command::data("zscore", 3, READONLY | FAST, zscore),
    Command::data("zmscore", -3, READONLY | FAST, zscore),
    Command::data("zrank", 3, READONLY | FAST, zrank),
    Command::data("zrevrank", 3, READONLY | FAST, zrank),
];

/// The options of `ZADD`.
struct AddOptions {
    only_new: bool,
    only_existing: bool,
    only_greater: bool,
    only_less: bool,
    counts_changes: bool,
    increments: bool,
}

impl AddOptions {
    /// Returns the options, and the scores and members after them.
    fn parse(args: Args<'_>) -> Result<(Self, Args<'_>), CommandError> {
        const NAMES: [&str; 6] = ["nx", "xx", "gt", "lt", "ch", "incr"];
        let (mut given, mut rest) = ([false; 6], args.skip(2));
        while let Some(option) = NAMES.into_iter().position(|name| rest.is(0, name)) {
            (given[option], rest) = (true, rest.skip(1));
        }
        let [only_new, only_existing, only_greater, only_less, counts_changes, increments] = given;
        let increments = increments || args.is(0, "zincrby");
        if rest.is_empty() || !rest.len().is_multiple_of(2) {
            Err(CommandError::SYNTAX)
        } else if only_new && only_existing {
            Err(CommandError::new("XX and NX options at the same time are not compatible"))
        } else if u8::from(only_new) + u8::from(only_greater) + u8::from(only_less) > 1 {
            Err(CommandError::new("GT, LT, and/or NX options at the same time are not compatible"))
        } else if increments && rest.len() > 2 {
            Err(CommandError::new("INCR option supports a single increment-element pair"))
        } else {
            Ok((Self { only_new, only_existing, only_greater, only_less, counts_changes, increments }, rest))
        }
    }

    /// Returns the new score of a member, or `None` if the options leave the member as it is.
    fn new_score(&self, old: Option<f64>, given: f64) -> Result<Option<f64>, CommandError> {
        let Some(old) = old else { return Ok((!self.only_existing).then_some(given)) };
        if self.only_new {
            return Ok(None);
        }
        let new = if self.increments { old + given } else { given };
        if new.is_nan() {
            return Err(NOT_A_NUMBER);
        }
        Ok(((!self.only_greater || new > old) && (!self.only_less || new < old)).then_some(new))
    }
}

/// `ZADD key [NX|XX] [GT|LT] [CH] [INCR] score member [score member ...]` and `ZINCRBY key increment member`
fn zadd(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let (key, (options, members)) = (&args[1], AddOptions::parse(args)?);
    pairs(members).try_for_each(|(score, _)| float(score).map(drop))?;
    let (watches, mut added, mut changed, mut last) = (keyspace.intact_watches(key), 0, 0, None);
    for (given, member) in pairs(members) {
        let (given, old) =
            (float(given)?, keyspace.collection(key, SortedSet)?.get(member).map(|old| old.score()));
        last = options.new_score(old, given)?;
        let Some(new) = last else { continue };
        added += usize::from(old.is_none());
        changed += usize::from(old != Some(new));
        // Adding zero turns -0 into 0, as Redis does when it stores a score.
        let written = if options.increments {
            keyspace.increment_score(key, member, given + 0.0).map(drop)
        } else {
            keyspace.set_score(key, member, new + 0.0).map(drop)
        };
        written.map_err(|error| {
            if matches!(error, OperationError::Overflow) { NOT_A_NUMBER } else { error.into() }
        })?;
    }
    if changed == 0 {
        keyspace.excuse_rewrite(&watches);
    }
    if options.increments {
        reply_with_score(last, reply);
    } else {
        reply.count(if options.counts_changes { changed } else { added });
    }
    Ok(())
}

fn reply_with_score(score: Option<f64>, reply: &mut ReplyWriter) {
    match score {
        Some(score) => reply.double(score),
        None => reply.null(),
    }
}

/// `ZSCORE key member` and `ZMSCORE key member [member ...]`
fn zscore(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let set = keyspace.collection(&args[1], SortedSet)?;
    if args.is(0, "zmscore") {
        reply.array(args.len() - 2);
    }
    args.skip(2).iter().for_each(|name| reply_with_score(set.get(name).map(|member| member.score()), reply));
    Ok(())
}

/// `ZRANK key member` and `ZREVRANK key member`
fn zrank(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let set = keyspace.collection(&args[1], SortedSet)?;
    match set.rank(&args[2]) {
        Some(rank) => reply.count(if args.is(0, "zrank") { rank } else { set.len() - 1 - rank }),
        None => reply.null(),
    }
    Ok(())
}

/// `ZPOPMIN key [count]` and `ZPOPMAX key [count]`
fn zpop(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let (key, count, is_max) = (&args[1], pop_count(args)?, args.is(0, "zpopmax"));
    let set = keyspace.collection(key, SortedSet)?;
    let Some(count) = count.map(|count| count.min(set.len())) else {
        reply.array(if set.is_empty() { 0 } else { 2 });
        return pop_one(keyspace, key, is_max, reply);
    };
    let ranks = if is_max { set.len() - count..set.len() } else { 0..count };
    reply_with_members(set, ranks.clone(), is_max, true, reply);
    keyspace.remove_ranks(key, SortedSet, ranks)?;
    Ok(())
}

/// Removes the lowest or the highest member, if there is one, and writes its name and its score.
pub(super) fn pop_one(
    keyspace: &mut Keyspace<'_, '_>,
    key: &[u8],
    is_max: bool,
    reply: &mut ReplyWriter,
) -> Replied {
    let set = keyspace.collection(key, SortedSet)?;
    let rank = if is_max { set.len().saturating_sub(1) } else { 0 };
    if let Some(member) = set.at(rank) {
        reply.bulk(member.name());
        reply.double(member.score());
    }
    keyspace.remove_ranks(key, SortedSet, rank..rank + 1)?;
    Ok(())
}
