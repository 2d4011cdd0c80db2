//! `LMPOP` and `ZMPOP`, which pop from the first of several keys that has elements.

use tidewire_core::tree::ListEnd::{Back, Front};
use tidewire_core::tree::ValueType::{self, List, SortedSet};

use super::arguments::{NO_KEYS, at_least};
use super::{Keyspace, Replied, sorted_sets};
use crate::commands::flags::WRITE;
use crate::commands::{Command, Handler};
use crate::error::CommandError;
use crate::protocol::{Args, ReplyWriter};

pub(super) const COMMANDS: &[Command] = &[
    Command::new("lmpop", -4, WRITE, Handler::Data(|keyspace, args, reply| pop(keyspace, args, reply, List)))
        .with_key_count(1),
    Command::new(
        "zmpop",
        -4,
        WRITE,
        Handler::Data(|keyspace, args, reply| pop(keyspace, args, reply, SortedSet)),
    )
    .with_key_count(1),
];

/// `LMPOP numkeys key [key ...] LEFT|RIGHT [COUNT count]`, and `ZMPOP` with `MIN|MAX`
fn pop(
    keyspace: &mut Keyspace<'_, '_>,
    args: Args<'_>,
    reply: &mut ReplyWriter,
    value_type: ValueType,
) -> Replied {
    let key_count = at_least(1, &args[1], NO_KEYS)?;
    let options = args.skip(2).skip(key_count);
    let (first, last) = if value_type == List { ("left", "right") } else { ("min", "max") };
    let is_last = options.is(0, last);
    if !is_last && !options.is(0, first) {
        return Err(CommandError::SYNTAX);
    }
    let (count, rest) = match options.get(2) {
        Some(count) if options.is(1, "count") => {
            (at_least(1, count, "count should be greater than 0")?, options.skip(3))
        }
        _ => (1, options.skip(1)),
    };
    if !rest.is_empty() {
        return Err(CommandError::SYNTAX);
    }
    for key in args.skip(2).iter().take(key_count) {
        let popped = keyspace.collection(key, value_type)?.len().min(count);
        if popped == 0 {
            continue;
        }
        reply.array(2);
        reply.bulk(key);
        reply.array(popped);
        for _ in 0..popped {
            if value_type == List {
                reply.bulk_or_null(keyspace.pop(key, if is_last { Back } else { Front })?);
            } else {
                reply.array(2);
                sorted_sets::pop_one(keyspace, key, is_last, reply)?;
            }
        }
        return Ok(());
    }
    reply.null_array();
    Ok(())
}
