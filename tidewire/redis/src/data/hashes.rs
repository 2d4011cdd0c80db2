//! The commands for hashes, which are the tree's maps. The increments of fields are with the other counters.

use tidewire_core::tree::ValueType::{self, Map};

use super::arguments::pairs;
use super::{Keyspace, Replied};
use crate::commands::Command;
use crate::commands::flags::{DENYOOM, FAST, READONLY, WRITE};
use crate::error::CommandError;
use crate::protocol::{Args, ReplyWriter};

pub(super) const COMMANDS: &[Command] = &[
    Command::data("hset", -4, WRITE | DENYOOM | FAST, hset),
    Command::data("hmset", -4, WRITE | DENYOOM | FAST, hset),
    Command::data("hsetnx", 4, WRITE | DENYOOM | FAST, hsetnx),
    Command::data("hdel", -3, WRITE | FAST, |keyspace, args, reply| remove(keyspace, args, reply, Map)),
    Command::data("hget", 3, READONLY | FAST, hget),
    Command::data("hmget", -3, READONLY | FAST, hmget),
    Command::data("hexists", 3, READONLY | FAST, |keyspace, args, reply| {
        contains(keyspace, args, reply, Map)
    }),
    Command::data("hstrlen", 3, READONLY | FAST, hstrlen),
    Command::data("hlen", 2, READONLY | FAST, |keyspace, args, reply| length(keyspace, args, reply, Map)),
    Command::data("hgetall", 2, READONLY, hgetall),
    Command::data("hkeys", 2, READONLY, hgetall),
    Command::data("hvals", 2, READONLY, hgetall),
];

/// Replies with the number of elements in a collection of any type.
pub(super) fn length(
    keyspace: &mut Keyspace<'_, '_>,
    args: Args<'_>,
    reply: &mut ReplyWriter,
    value_type: ValueType,
) -> Replied {
    reply.count(keyspace.collection(&args[1], value_type)?.len());
    Ok(())
}

/// Replies whether a collection of any type has the named element.
pub(super) fn contains(
    keyspace: &mut Keyspace<'_, '_>,
    args: Args<'_>,
    reply: &mut ReplyWriter,
    value_type: ValueType,
) -> Replied {
    reply.integer(keyspace.collection(&args[1], value_type)?.get(&args[2]).is_some().into());
    Ok(())
}

/// Removes the named elements from a collection of any type, and replies with the number that it had.
pub(super) fn remove(
    keyspace: &mut Keyspace<'_, '_>,
    args: Args<'_>,
    reply: &mut ReplyWriter,
    value_type: ValueType,
) -> Replied {
    let mut removed = 0;
    for name in args.skip(2).iter() {
        removed += usize::from(keyspace.remove(&args[1], value_type, name)?);
    }
    reply.count(removed);
    Ok(())
}

/// `HSET` and `HMSET`: `key field value [field value ...]`
fn hset(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let counts = args.is(0, "hset");
    if !args.len().is_multiple_of(2) {
        return Err(CommandError::wrong_arity(if counts { "hset" } else { "hmset" }));
    }
    let mut added = 0;
    for (field, value) in pairs(args.skip(2)) {
        added += usize::from(keyspace.set_field(&args[1], field, value)?);
    }
    if counts {
        reply.count(added);
    } else {
        reply.ok();
    }
    Ok(())
}

fn hsetnx(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let is_new = keyspace.collection(&args[1], Map)?.get(&args[2]).is_none();
    if is_new {
        keyspace.set_field(&args[1], &args[2], &args[3])?;
    }
    reply.integer(is_new.into());
    Ok(())
}

fn hget(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    reply.bulk_or_null(keyspace.collection(&args[1], Map)?.get(&args[2]).map(|field| field.value()));
    Ok(())
}

fn hmget(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let hash = keyspace.collection(&args[1], Map)?;
    reply.array(args.len() - 2);
    args.skip(2).iter().for_each(|name| reply.bulk_or_null(hash.get(name).map(|field| field.value())));
    Ok(())
}

fn hstrlen(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    reply.count(keyspace.collection(&args[1], Map)?.get(&args[2]).map_or(0, |field| field.value().len()));
    Ok(())
}

/// `HGETALL key`, `HKEYS key` and `HVALS key`
fn hgetall(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let hash = keyspace.collection(&args[1], Map)?;
    let (has_names, has_values) = (!args.is(0, "hvals"), !args.is(0, "hkeys"));
    if has_names && has_values {
        reply.map(hash.len());
    } else {
        reply.array(hash.len());
    }
    for field in hash.range(0..hash.len()) {
        if has_names {
            reply.bulk(field.name());
        }
        if has_values {
            reply.bulk(field.value());
        }
    }
    Ok(())
}
