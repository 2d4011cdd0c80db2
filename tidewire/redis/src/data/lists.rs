//! The commands for lists, except those that block.

use tidewire_core::tree::ListEnd::{self, Back, Front};
use tidewire_core::tree::ValueType::List;

use super::arguments::{at_least, pop_count, ranks};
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
    Command::data("lpos", -3, READONLY, lpos),
    Command::data("lset", 4, WRITE | DENYOOM, lset),
    Command::data("linsert", 5, WRITE | DENYOOM, linsert),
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

/// `LINSERT key BEFORE|AFTER pivot item`. Lists grow only at their ends, so the items up to the nearer end are pushed
/// again. If two sites did that at once, those items would be duplicated.
fn linsert(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let (key, is_after) = (&args[1], args.is(2, "after"));
    if !is_after && !args.is(2, "before") {
        return Err(CommandError::SYNTAX);
    }
    if !keyspace.is_single_writer() {
        return Err(CommandError::new(
            "'linsert' cannot be merged with the writes of other sites; set `home` for the tree, because \
             `local_conditions` does not cover it",
        ));
    }
    let list = keyspace.collection(key, List)?;
    let len = list.len();
    let Some(pivot) = list.range(0..len).position(|item| *item.value() == args[3]) else {
        reply.integer(if len == 0 { 0 } else { -1 });
        return Ok(());
    };
    let rank = pivot + usize::from(is_after);
    let (end, count) = if rank <= len / 2 { (Front, rank) } else { (Back, len - rank) };
    let mut moved = Vec::new();
    for _ in 0..count {
        moved.extend(keyspace.pop(key, end)?);
    }
    keyspace.push(key, end, &args[4])?;
    for item in moved.iter().rev() {
        keyspace.push(key, end, item)?;
    }
    reply.count(len + 1);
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

/// `LPOS key item [RANK rank] [COUNT count] [MAXLEN length]`. A negative rank starts at the back.
fn lpos(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let (mut options, mut rank, mut count, mut max_len) = (args.skip(3), 1_i64, None, 0);
    while !options.is_empty() {
        let value = options.get(1).ok_or(CommandError::SYNTAX)?;
        if options.is(0, "rank") {
            rank = options.integer(1)?;
            if rank == 0 {
                return Err(CommandError::new(
                    "RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative \
                     to start from the end of the list",
                ));
            }
        } else if options.is(0, "count") {
            count = Some(at_least(0, value, "COUNT can't be negative")?);
        } else if options.is(0, "maxlen") {
            max_len = at_least(0, value, "MAXLEN can't be negative")?;
        } else {
            return Err(CommandError::SYNTAX);
        }
        options = options.skip(2);
    }
    let list = keyspace.collection(&args[1], List)?;
    let unless_zero = |limit: usize| if limit == 0 { usize::MAX } else { limit };
    let mut equal = (0..list.len().min(unless_zero(max_len)))
        .map(|step| if rank < 0 { list.len() - 1 - step } else { step })
        .filter(|index| list.at(*index).is_some_and(|item| *item.value() == args[2]))
        .skip(usize::try_from(rank.unsigned_abs() - 1).unwrap_or(usize::MAX));
    if let Some(count) = count {
        let found: Vec<usize> = equal.take(unless_zero(count)).collect();
        reply.array(found.len());
        found.into_iter().for_each(|index| reply.count(index));
    } else if let Some(index) = equal.next() {
        reply.count(index);
    } else {
        reply.null();
    }
    Ok(())
}

/// `LSET key index item`. The item keeps its name, and therefore its place at every site.
fn lset(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let list = keyspace.collection(&args[1], List)?;
    if list.is_empty() {
        return Err(CommandError::new("no such key"));
    }
    let index = args.integer(2)?;
    let rank = usize::try_from(if index < 0 { index + list.len() as i64 } else { index });
    let item =
        rank.ok().and_then(|rank| list.at(rank)).ok_or(CommandError::fixed("ERR index out of range"))?;
    let name = item.name().to_vec();
    keyspace.set_item(&args[1], &name, &args[3])?;
    reply.ok();
    Ok(())
}
