//! The commands for sets.

use std::collections::BTreeSet;

use tidewire_core::tree::ValueType::Set;

use super::arguments::pop_count;
use super::hashes::{contains, length, remove};
use super::{Keyspace, Replied};
use crate::commands::Command;
use crate::commands::flags::{DENYOOM, FAST, READONLY, WRITE};
use crate::error::CommandError;
use crate::protocol::{Args, MAX_REPLY_BYTES, ReplyWriter, parse_integer, too_large};

/// Redis lists a set of up to this many integers in ascending order.
const SORTED_INTEGERS: usize = 512;
/// The size of an empty string in a reply.
const MIN_MEMBER_BYTES: usize = 6;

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
    Command::data("srandmember", -2, READONLY, srandmember),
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
    let members = || set.range(0..set.len()).map(|member| member.name());
    reply.set(set.len());
    if set.len() <= SORTED_INTEGERS && members().all(|member| parse_integer(member).is_some()) {
        let mut sorted: Vec<&[u8]> = members().collect();
        sorted.sort_by_cached_key(|member| parse_integer(member));
        sorted.into_iter().for_each(|member| reply.bulk(member));
    } else {
        members().for_each(|member| reply.bulk(member));
    }
    Ok(())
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

/// `SRANDMEMBER key [count]`. A negative count allows repetitions.
fn srandmember(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let count = match args.len() {
        2 => None,
        3 => Some(args.integer(2)?),
        _ => return Err(CommandError::SYNTAX),
    };
    if count == Some(i64::MIN) {
        let max = i64::MAX;
        return Err(CommandError::new(format_args!(
            "value is out of range, value must between -{max} and {max}"
        )));
    }
    let set = keyspace.collection(&args[1], Set)?;
    let random = || set.random().map(|member| member.name());
    let Some(count) = count else {
        reply.bulk_or_null(random());
        return Ok(());
    };
    let wanted = usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX);
    if count < 0 && !set.is_empty() {
        if wanted > MAX_REPLY_BYTES / MIN_MEMBER_BYTES {
            return Err(too_large("srandmember"));
        }
        reply.array(wanted);
        (0..wanted).for_each(|_| reply.bulk_or_null(random()));
        return Ok(());
    }
    // Floyd's algorithm draws distinct ranks without retries.
    let mut ranks = BTreeSet::new();
    for highest in set.len().saturating_sub(wanted)..set.len() {
        if !ranks.insert(keyspace.random_below(highest + 1)) {
            ranks.insert(highest);
        }
    }
    reply.array(ranks.len());
    ranks.into_iter().for_each(|rank| reply.bulk_or_null(set.at(rank).map(|member| member.name())));
    Ok(())
}
