//! The commands that add and delete entries, and `XSETID`.

use tidewire_core::tree::EntryId;

use super::NO_SUCH_KEY;
use super::ids::{NewId, parse_id};
use super::trimming::Trim;
use crate::data::arguments::pairs;
use crate::data::{Keyspace, Replied};
use crate::error::CommandError;
use crate::protocol::{Args, ReplyWriter};

/// `XADD key [NOMKSTREAM] [MAXLEN|MINID [=|~] threshold [LIMIT count]] id field value [field value ...]`
pub(super) fn xadd(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let (key, mut trim, mut creates) = (&args[1], Trim::default(), true);
    let mut rest = trim.read(args.skip(2))?;
    while rest.is(0, "nomkstream") {
        (creates, rest) = (false, trim.read(rest.skip(1))?);
    }
    let (wanted, fields) = (rest.get(0).map(NewId::parse).transpose()?, rest.skip(1));
    trim.check(false)?;
    let Some(wanted) = wanted.filter(|_| !fields.is_empty() && fields.len().is_multiple_of(2)) else {
        return Err(CommandError::wrong_arity("xadd"));
    };
    if wanted == NewId::Exact(EntryId::ZERO) {
        return Err(CommandError::new("The ID specified in XADD must be greater than 0-0"));
    }
    let stream = keyspace.redis_stream(key)?;
    if !creates && !stream.exists() {
        reply.null();
        return Ok(());
    }
    let id = wanted.after(stream.head()?.last_id, keyspace.now_ms())?;
    keyspace.add_entry(key, id, pairs(fields))?;
    trim.apply(keyspace, key)?;
    reply.bulk(id.to_string());
    Ok(())
}

/// `XDEL key id [id ...]`
pub(super) fn xdel(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let mut deleted = 0;
    if keyspace.redis_stream(&args[1])?.exists() {
        for id in args.skip(2).iter() {
            deleted += usize::from(keyspace.delete_entry(&args[1], parse_id(id)?)?);
        }
    }
    reply.count(deleted);
    Ok(())
}

/// `XSETID key last-id [ENTRIESADDED count] [MAXDELETEDID id]`
pub(super) fn xsetid(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let too_small = |given: &str, bound: &str| {
        CommandError::new(format_args!("The {given} specified in XSETID is smaller than the {bound}"))
    };
    let (key, last_id, mut options) = (&args[1], parse_id(&args[2])?, args.skip(3));
    let (mut added, mut max_deleted_id) = (None, EntryId::ZERO);
    while !options.is_empty() {
        if options.is(0, "entriesadded") {
            let count = u64::try_from(options.integer(1)?);
            added = Some(count.map_err(|_| CommandError::new("entries_added must be positive"))?);
        } else if options.is(0, "maxdeletedid") && options.len() > 1 {
            max_deleted_id = parse_id(&options[1])?;
            if last_id < max_deleted_id {
                return Err(too_small("ID", "provided max_deleted_entry_id"));
            }
        } else {
            return Err(CommandError::SYNTAX);
        }
        options = options.skip(2);
    }
    let stream = keyspace.redis_stream(key)?;
    if !stream.exists() {
        return Err(NO_SUCH_KEY);
    }
    if Some(last_id) < stream.top_id() {
        return Err(too_small("ID", "target stream top item"));
    }
    let mut head = stream.head()?;
    head.last_id = last_id;
    if let Some(added) = added {
        let removed = added.checked_sub(stream.count() as u64);
        head.removed = removed.ok_or_else(|| too_small("entries_added", "target stream length"))?;
    }
    if max_deleted_id != EntryId::ZERO {
        head.max_deleted_id = max_deleted_id;
    }
    // Redis does not count this command as a change of a watched key.
    let watches = keyspace.intact_watches(key);
    keyspace.set_stream_head(key, head)?;
    keyspace.excuse_rewrite(&watches);
    reply.ok();
    Ok(())
}
