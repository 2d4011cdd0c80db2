//! The commands for sets.

use tidewire_core::tree::ValueType::Set;

use super::arguments::pop_count;
use super::hashes::{contains, length, remove};
use super::{Keyspace, Replied};
use crate::commands::Command;
use crate::commands::flags::{DENYOOM, FAST, READONLY, WRITE};
use crate::protocol::{Args, ReplyWriter, parse_integer};

/// Redis lists a set of up to this many integers in ascending order.
const SORTED_INTEGERS: usize = 512;

pub(super) const COMMANDS: &[Command] = &[
    Command::data("sadd", -3, WRITE | DENYOOM | FAST, sadd),
    Command::data("srem", -3, WRITE | FAST, |keyspace, args, reply| remove(keyspace, args, reply, Set)),
    Command::data("spop", -2, WRITE | FAST, spop),
    Command::data("scard", 2, READONLY | FAST, |keyspace, args, reply| length(keyspace, args, reply, Set)),
    Command::data("sismember", 3, READONLY | FAST, |keyspace, args, reply| {
        contains(keyspace, args, reply, Set)
    }),
    Command::data("smismember", -3, READONLY | FAST, smismember),
    Command::data("smembers", 2, READONLY, smembers),
    Command::data("smove", 4, WRITE | FAST, smove).with_keys(1, 2, 1),
];

fn sadd(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let (watches, mut added) = (keyspace.intact_watches(&args[1]), 0);
    for member in args.skip(2).iter() {
        added += usize::from(keyspace.add(&args[1], member)?);
    }
    if added == 0 {
        keyspace.excuse_rewrite(&watches);
    }
    reply.count(added);
    Ok(())
}

fn smismember(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let set = keyspace.collection(&args[1], Set)?;
    reply.array(args.len() - 2);
    args.skip(2).iter().for_each(|member| reply.integer(set.get(member).is_some().into()));
    Ok(())
}

fn smembers(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let set = keyspace.collection(&args[1], Set)?;
    reply_with_set(set.len(), || set.range(0..set.len()).map(|member| member.name()), reply);
    Ok(())
}

/// Writes a set of `len` members.
pub(super) fn reply_with_set<'m, I: Iterator<Item = &'m [u8]>>(
    len: usize,
    members: impl Fn() -> I,
    reply: &mut ReplyWriter,
) {
    reply.set(len);
    if len <= SORTED_INTEGERS && members().all(|member| parse_integer(member).is_some()) {
        let mut sorted: Vec<&[u8]> = members().collect();
        sorted.sort_by_cached_key(|member| parse_integer(member));
        sorted.into_iter().for_each(|member| reply.bulk(member));
    } else {
        members().for_each(|member| reply.bulk(member));
    }
}

/// `SPOP key [count]`
fn spop(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let (key, count) = (&args[1], pop_count(args)?);
    let len = keyspace.collection(key, Set)?.len();
    let popped = count.unwrap_or(1).min(len);
    match count {
        Some(_) => reply.set(popped),
        None if len == 0 => reply.null(),
        None => {}
    }
    for gone in 0..popped {
        let rank = keyspace.random_below(len - gone);
        reply.bulk_or_null(keyspace.collection(key, Set)?.at(rank).map(|member| member.name()));
        keyspace.remove_ranks(key, Set, rank..rank + 1)?;
    }
    Ok(())
}

/// `SMOVE source destination member`
fn smove(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let (from, to, member) = (&args[1], &args[2], &args[3]);
    let source = keyspace.collection(from, Set)?;
    let is_member = source.get(member).is_some();
    // Redis does not look at the destination if the source is missing.
    if !source.is_empty() {
        keyspace.collection(to, Set)?;
    }
    if is_member && from != to {
        keyspace.remove(from, Set, member)?;
        let watches = keyspace.intact_watches(to);
        if !keyspace.add(to, member)? {
            keyspace.excuse_rewrite(&watches);
        }
    }
    reply.integer(is_member.into());
    Ok(())
}
