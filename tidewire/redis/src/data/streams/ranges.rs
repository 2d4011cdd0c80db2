//! The commands that read one stream: `XLEN`, `XRANGE`, `XREVRANGE` and `XINFO`.

use tidewire_core::tree::{FieldList, RedisStream};

use super::NO_SUCH_KEY;
use super::ids::parse_bound;
use super::trimming::BLOCK_ENTRIES;
use crate::data::{Keyspace, Replied};
use crate::error::CommandError;
use crate::protocol::{Args, ReplyWriter};

/// The number of entries that `XINFO STREAM key FULL` lists without `COUNT`.
const LISTED_ENTRIES: usize = 10;

/// Writes the entry with this rank, or a null if there is none.
fn write_entry(stream: &RedisStream<'_>, rank: usize, reply: &mut ReplyWriter) -> Replied {
    let Some((id, FieldList(fields))) = stream.entry_at(rank)? else {
        reply.null();
        return Ok(());
    };
    reply.array(2);
    reply.bulk(id.to_string());
    reply.array(2 * fields.len());
    for (name, value) in fields {
        reply.bulk(name);
        reply.bulk(value);
    }
    reply.check_size("xrange")
}

/// Writes the entries with these ranks as an array.
pub(super) fn write_entries(
    stream: &RedisStream<'_>,
    mut ranks: impl ExactSizeIterator<Item = usize>,
    reply: &mut ReplyWriter,
) -> Replied {
    reply.array(ranks.len());
    ranks.try_for_each(|rank| write_entry(stream, rank, reply))
}

pub(super) fn xlen(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    reply.count(keyspace.redis_stream(&args[1])?.count());
    Ok(())
}

/// `XRANGE key start end [COUNT count]` and `XREVRANGE key end start [COUNT count]`
pub(super) fn xrange(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let is_reversed = args.is(0, "xrevrange");
    let (start, end) = if is_reversed { (&args[3], &args[2]) } else { (&args[2], &args[3]) };
    let (start, end) = (parse_bound(start, false)?, parse_bound(end, true)?);
    let (mut options, mut count) = (args.skip(4), usize::MAX);
    while !options.is_empty() {
        if !options.is(0, "count") {
            return Err(CommandError::SYNTAX);
        }
        (count, options) = (options.integer(1)?.try_into().unwrap_or(0), options.skip(2));
    }
    let stream = keyspace.redis_stream(&args[1])?;
    let ranks = stream.count_below(start)..stream.count_up_to(end);
    if count == 0 && stream.exists() {
        reply.null_array();
        Ok(())
    } else if is_reversed {
        write_entries(&stream, ranks.rev().take(count), reply)
    } else {
        write_entries(&stream, ranks.take(count), reply)
    }
}

/// Returns how many entries `XINFO STREAM` lists, or `None` without `FULL`.
fn parse_full(args: Args<'_>) -> Result<Option<usize>, CommandError> {
    match args.len() {
        3 => Ok(None),
        4 if args.is(3, "full") => Ok(Some(LISTED_ENTRIES)),
        6 if args.is(3, "full") && args.is(4, "count") => match args.integer(5)? {
            0 => Ok(Some(usize::MAX)),
            count => Ok(Some(count.try_into().unwrap_or(LISTED_ENTRIES))),
        },
        _ => Err(CommandError::quoting(
            "unknown subcommand or wrong number of arguments for ",
            &args[1],
            ". Try XINFO HELP.",
        )),
    }
}

/// `XINFO STREAM key [FULL [COUNT count]]`
pub(super) fn xinfo_stream(
    keyspace: &mut Keyspace<'_, '_>,
    args: Args<'_>,
    reply: &mut ReplyWriter,
) -> Replied {
    let stream = Some(keyspace.redis_stream(&args[2])?).filter(RedisStream::exists).ok_or(NO_SUCH_KEY)?;
    let (listed, head, length) = (parse_full(args)?, stream.head()?, stream.count());
    reply.map(if listed.is_some() { 9 } else { 10 });
    // There is no radix tree, but clients expect its size.
    let blocks = length.div_ceil(BLOCK_ENTRIES);
    for (name, count) in [("length", length), ("radix-tree-keys", blocks), ("radix-tree-nodes", blocks + 1)] {
        reply.bulk(name);
        reply.count(count);
    }
    for (name, id) in [("last-generated-id", head.last_id), ("max-deleted-entry-id", head.max_deleted_id)] {
        reply.bulk(name);
        reply.bulk(id.to_string());
    }
    reply.bulk("entries-added");
    reply.integer(head.removed.saturating_add(length as u64).cast_signed());
    reply.bulk("recorded-first-entry-id");
    reply.bulk(stream.id_at(0).unwrap_or_default().to_string());
    if let Some(listed) = listed {
        reply.bulk("entries");
        write_entries(&stream, 0..length.min(listed), reply)?;
        reply.bulk("groups");
        reply.array(0);
        return Ok(());
    }
    reply.bulk("groups");
    reply.count(0);
    reply.bulk("first-entry");
    write_entry(&stream, 0, reply)?;
    reply.bulk("last-entry");
    write_entry(&stream, length.saturating_sub(1), reply)
}

/// `XINFO GROUPS key`
pub(super) fn xinfo_groups(
    keyspace: &mut Keyspace<'_, '_>,
    args: Args<'_>,
    reply: &mut ReplyWriter,
) -> Replied {
    if !keyspace.redis_stream(&args[2])?.exists() {
        return Err(NO_SUCH_KEY);
    }
    reply.array(0);
    Ok(())
}
