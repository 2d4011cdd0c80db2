//! The commands for lists, except those that block.

use tidewire_core::tree::ListEnd::{self, Back, Front};
use tidewire_core::tree::ValueType::List;

use super::arguments::{pop_count, ranks};
use super::hashes::length;
use super::{Keyspace, Replied};
use crate::commands::Command;
use crate::commands::flags::{DENYOOM, FAST, READONLY, WRITE};
use crate::error::CommandError;
use crate::protocol::{Args, ReplyWriter};

const PUSH: u16 = WRITE | DENYOOM | FAST;

pub(super) const COMMANDS: &[Command] = &[
    Command::data("lpush", -3, PUSH, |keyspace, args, reply| push(keyspace, args, reply, Front)),
    Command::data("rpush", -3, PUSH, |keyspace, args, reply| push(keyspace, args, reply, Back)),
    Command::data("lpushx", -3, PUSH, |keyspace, args, reply| push_if_exists(keyspace, args, reply, Front)),
    Command::data("rpushx", -3, PUSH, |keyspace, args, reply| push_if_exists(keyspace, args, reply, Back)),
    Command::data("lpop", -2, WRITE | FAST, |keyspace, args, reply| pop(keyspace, args, reply, Front)),
    Command::data("rpop", -2, WRITE | FAST, |keyspace, args, reply| pop(keyspace, args, reply, Back)),
    Command::data("lmove", 5, WRITE | DENYOOM, lmove).with_keys(1, 2, 1),
    Command::data("rpoplpush", 3, WRITE | DENYOOM, lmove).with_keys(1, 2, 1),
    Command::data("ltrim", 4, WRITE, ltrim),
    Command::data("lrem", 4, WRITE, lrem),
    Command::data("llen", 2, READONLY | FAST, |keyspace, args, reply| length(keyspace, args, reply, List)),
    Command::data("lindex", 3, READONLY, lindex),
    Command::data("lrange", 4, READONLY, lrange),
];

fn push(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter, end: ListEnd) -> Replied {
    let mut len = 0;
    for item in args.skip(2).iter() {
        len = keyspace.push(&args[1], end, item)?;
    }
    reply.count(len);
    Ok(())
}

fn push_if_exists(
    keyspace: &mut Keyspace<'_, '_>,
    args: Args<'_>,
    reply: &mut ReplyWriter,
    end: ListEnd,
) -> Replied {
    if keyspace.info(&args[1]).is_some() {
        return push(keyspace, args, reply, end);
    }
    reply.count(0);
    Ok(())
}

/// `LPOP key [count]` and `RPOP key [count]`
fn pop(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter, end: ListEnd) -> Replied {
    if args.len() > 3 {
        return Err(CommandError::wrong_arity(if end == Front { "lpop" } else { "rpop" }));
    }
    let count = pop_count(args)?;
    let len = keyspace.collection(&args[1], List)?.len();
    let popped = count.unwrap_or(1).min(len);
    match (count, len) {
        (None, 0) => reply.null(),
        (Some(_), 0) => reply.null_array(),
        (Some(_), _) => reply.array(popped),
        (None, _) => {}
    }
    for _ in 0..popped {
        reply.bulk_or_null(keyspace.pop(&args[1], end)?);
    }
    Ok(())
}

/// Returns the ends that a move takes from and adds to. The commands without those arguments are the `RPOPLPUSH` kind.
pub(super) fn move_ends(args: Args<'_>) -> Result<(ListEnd, ListEnd), CommandError> {
    let end = |index| match (args.is(index, "left"), args.is(index, "right")) {
        (true, _) => Ok(Front),
        (_, true) => Ok(Back),
        _ => Err(CommandError::SYNTAX),
    };
    if args.len() < 5 { Ok((Back, Front)) } else { Ok((end(3)?, end(4)?)) }
}

/// `LMOVE source destination LEFT|RIGHT LEFT|RIGHT` and `RPOPLPUSH source destination`
pub(super) fn lmove(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let (from, to) = move_ends(args)?;
    let source = keyspace.collection(&args[1], List)?;
    let Some(item) = source.at(if from == Front { 0 } else { source.len().saturating_sub(1) }) else {
        reply.null();
        return Ok(());
    };
    let (name, value) = (item.name().to_vec(), item.value().into_owned());
    // The push comes first, so that a list that is rotated is never empty and keeps its deadline.
    keyspace.push(&args[2], to, &value)?;
    keyspace.remove(&args[1], List, &name)?;
    reply.bulk(value);
    Ok(())
}

fn ltrim(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let (key, first, last) = (&args[1], args.integer(2)?, args.integer(3)?);
    let len = keyspace.collection(key, List)?.len();
    let kept = ranks(first, last, len);
    if len > 0 && kept.len() == len {
        keyspace.touch(key);
    } else if len > 0 && kept.is_empty() {
        keyspace.delete(key)?;
    } else {
        keyspace.remove_ranks(key, List, kept.end..len)?;
        keyspace.remove_ranks(key, List, 0..kept.start)?;
    }
    reply.ok();
    Ok(())
}

/// `LREM key count item`. A negative count starts at the back, and zero removes all equal items.
fn lrem(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let (key, count) = (&args[1], args.integer(2)?);
    let limit =
        if count == 0 { usize::MAX } else { usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX) };
    let list = keyspace.collection(key, List)?;
    let equal = (0..list.len()).filter(|rank| list.at(*rank).is_some_and(|item| *item.value() == args[3]));
    let mut found: Vec<usize> =
        if count < 0 { equal.rev().take(limit).collect() } else { equal.take(limit).collect() };
    // Removing from the back keeps the other ranks valid.
    found.sort_unstable();
    for rank in found.iter().rev() {
        keyspace.remove_ranks(key, List, *rank..rank + 1)?;
    }
    reply.count(found.len());
    Ok(())
}

fn lindex(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let list = keyspace.collection(&args[1], List)?;
    // Redis does not look at the index if the key is missing.
    let index = if list.is_empty() { 0 } else { args.integer(2)? };
    let rank = usize::try_from(if index < 0 { index + list.len() as i64 } else { index });
    reply.bulk_or_null(rank.ok().and_then(|rank| list.at(rank)).map(|item| item.value()));
    Ok(())
}

fn lrange(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let (first, last) = (args.integer(2)?, args.integer(3)?);
    let list = keyspace.collection(&args[1], List)?;
    let ranks = ranks(first, last, list.len());
    reply.array(ranks.len());
    list.range(ranks).for_each(|item| reply.bulk(item.value()));
    Ok(())
}
