//! The commands that return random elements of a collection without removing them.

use std::collections::BTreeSet;

use tidewire_core::tree::ValueType::{self, Map, Set, SortedSet};

use super::{Keyspace, Replied};
use crate::commands::Command;
use crate::commands::flags::READONLY;
use crate::error::CommandError;
use crate::protocol::{Args, MAX_REPLY_BYTES, Protocol, ReplyWriter, too_large};

/// The size of an empty string in a reply.
const MIN_MEMBER_BYTES: usize = 6;

pub(super) const COMMANDS: &[Command] = &[
    Command::data("srandmember", -2, READONLY, |keyspace, args, reply| pick(keyspace, args, reply, Set)),
    Command::data("hrandfield", -2, READONLY, |keyspace, args, reply| pick(keyspace, args, reply, Map)),
    Command::data("zrandmember", -2, READONLY, |keyspace, args, reply| {
        pick(keyspace, args, reply, SortedSet)
    }),
];

/// Returns the count, and whether each element is followed by its value or score.
fn parse_count(args: Args<'_>, value_type: ValueType) -> Result<(i64, bool), CommandError> {
    if value_type == Set && args.len() > 3 {
        return Err(CommandError::SYNTAX);
    }
    let (count, max, has_values) = (args.integer(2)?, i64::MAX, args.len() > 3);
    let option = if value_type == Map { "withvalues" } else { "withscores" };
    if count == i64::MIN {
        Err(CommandError::new(format_args!("value is out of range, value must between -{max} and {max}")))
    } else if args.len() > 4 || (has_values && !args.is(3, option)) {
        Err(CommandError::SYNTAX)
    } else if has_values && count.abs() > max / 2 {
        Err(CommandError::new("value is out of range"))
    } else {
        Ok((count, has_values))
    }
}

/// `SRANDMEMBER key [count]`, `HRANDFIELD key [count [WITHVALUES]]` and `ZRANDMEMBER key [count [WITHSCORES]]`. A negative
/// count allows repetitions.
fn pick(
    keyspace: &mut Keyspace<'_, '_>,
    args: Args<'_>,
    reply: &mut ReplyWriter,
    value_type: ValueType,
) -> Replied {
    if args.len() == 2 {
        reply.bulk_or_null(keyspace.collection(&args[1], value_type)?.random().map(|element| element.name()));
        return Ok(());
    }
    let (count, has_values) = parse_count(args, value_type)?;
    let all = keyspace.collection(&args[1], value_type)?;
    let (wanted, repeats) =
        (usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX), count < 0 && !all.is_empty());
    if repeats && wanted > MAX_REPLY_BYTES / MIN_MEMBER_BYTES {
        return Err(too_large("srandmember"));
    }
    let picked = if repeats { wanted } else { wanted.min(all.len()) };
    let has_pairs = has_values && reply.protocol == Protocol::Resp3;
    reply.array(if has_values && !has_pairs { 2 * picked } else { picked });
    let mut write = |rank: usize| {
        let Some(element) = all.at(rank) else { return Ok(()) };
        if has_pairs {
            reply.array(2);
        }
        reply.bulk(element.name());
        if has_values && value_type == Map {
            reply.bulk(element.value());
        } else if has_values {
            reply.double(element.score());
        }
        reply.check_size("srandmember")
    };
    if repeats {
        return (0..picked).try_for_each(|_| write(keyspace.random_below(all.len())));
    }
    // Floyd's algorithm draws distinct ranks without retries.
    let mut ranks = BTreeSet::new();
    for highest in all.len() - picked..all.len() {
        if !ranks.insert(keyspace.random_below(highest + 1)) {
            ranks.insert(highest);
        }
    }
    ranks.into_iter().try_for_each(write)
}
