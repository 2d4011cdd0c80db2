//! The commands for strings.

use tidewire_core::tree::{Expiry, OperationError};

use super::arguments::pairs;
use super::expiry::{self, TimeForm};
use super::{Keyspace, Replied};
use crate::commands::Command;
use crate::commands::flags::{DENYOOM, FAST, READONLY, WRITE};
use crate::error::CommandError;
use crate::protocol::{Args, ReplyWriter};

/// The longest string that Redis allows.
const MAX_REDIS_STRING_BYTES: usize = 512 * 1024 * 1024;

pub(super) const COMMANDS: &[Command] = &[
    Command::data("get", 2, READONLY | FAST, get),
    Command::data("mget", -2, READONLY | FAST, mget).with_keys(1, -1, 1),
    Command::data("strlen", 2, READONLY | FAST, strlen),
    Command::data("set", -3, WRITE | DENYOOM, set),
    Command::data("setex", 4, WRITE | DENYOOM, setex),
    Command::data("psetex", 4, WRITE | DENYOOM, setex),
    Command::data("setnx", 3, WRITE | DENYOOM | FAST, msetnx),
    Command::data("mset", -3, WRITE | DENYOOM, mset).with_keys(1, -1, 2),
    Command::data("msetnx", -3, WRITE | DENYOOM, msetnx).with_keys(1, -1, 2),
    Command::data("getset", 3, WRITE | DENYOOM | FAST, getset),
    Command::data("getex", -2, WRITE | FAST, getex),
    Command::data("getdel", 2, WRITE | FAST, getdel),
    Command::data("getrange", 4, READONLY, getrange),
    Command::data("substr", 4, READONLY, getrange),
    Command::data("append", 3, WRITE | DENYOOM | FAST, append),
    Command::data("setrange", 4, WRITE | DENYOOM, setrange),
];

/// The options of `SET` and `GETEX`. An option may be repeated, but not combined with one that contradicts it.
#[derive(Default)]
struct Options<'a> {
    /// Whether the key must exist (`XX`) or must not exist (`NX`).
    must_exist: Option<bool>,
    returns_old: bool,
    /// `KEEPTTL` for `SET`, and `PERSIST` for `GETEX`.
    is_timeless: bool,
    time: Option<(TimeForm, &'a [u8])>,
}

impl<'a> Options<'a> {
    fn parse(mut args: Args<'a>, is_set: bool) -> Result<Self, CommandError> {
        let mut options = Self::default();
        while !args.is_empty() {
            let form = TimeForm::of_option(args).filter(|form| {
                !options.is_timeless && options.time.is_none_or(|(earlier, _)| earlier == *form)
            });
            if let (Some(form), Some(time)) = (form, args.get(1)) {
                (options.time, args) = (Some((form, time)), args.skip(1));
            } else if is_set && args.is(0, "nx") && options.must_exist != Some(true) {
                options.must_exist = Some(false);
            } else if is_set && args.is(0, "xx") && options.must_exist != Some(false) {
                options.must_exist = Some(true);
            } else if is_set && args.is(0, "get") {
                options.returns_old = true;
            } else if args.is(0, if is_set { "keepttl" } else { "persist" }) && options.time.is_none() {
                options.is_timeless = true;
            } else {
                return Err(CommandError::SYNTAX);
            }
            args = args.skip(1);
        }
        Ok(options)
    }
}

fn get(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let value = keyspace.get(&args[1])?;
    keyspace.client.server.key_lookups.count(value.is_some());
    reply.bulk_or_null(value);
    Ok(())
}

fn mget(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    reply.array(args.len() - 1);
    for key in args.skip(1).iter() {
        match keyspace.get(key) {
            Err(OperationError::WrongType(_)) => reply.null(),
            found => reply.bulk_or_null(found?),
        }
        // The remaining values may be on disk, so do not read them in vain.
        reply.check_size("mget")?;
    }
    Ok(())
}

fn strlen(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    reply.count(keyspace.value_len(&args[1])?.unwrap_or(0));
    Ok(())
}

/// `SET key value [NX|XX] [GET] [EX time|PX time|EXAT time|PXAT time|KEEPTTL]`
fn set(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let (key, options) = (&args[1], Options::parse(args.skip(3), true)?);
    let expiry = match options.time {
        Some((form, time)) => Expiry::At(form.positive_deadline(time, keyspace.now(), "set")?),
        None if options.is_timeless => Expiry::Keep,
        None => Expiry::Never,
    };
    let is_allowed = options.must_exist.is_none_or(|wanted| keyspace.info(key).is_some() == wanted);
    match (options.returns_old, is_allowed) {
        (true, _) => reply.bulk_or_null(keyspace.get(key)?),
        (false, true) => reply.ok(),
        (false, false) => reply.null(),
    }
    if is_allowed {
        put(keyspace, key, &args[2], expiry)?;
    }
    Ok(())
}

fn put(keyspace: &mut Keyspace<'_, '_>, key: &[u8], value: &[u8], expiry: Expiry) -> Replied {
    if matches!(expiry, Expiry::At(deadline) if deadline <= keyspace.now_ms()) {
        // The value has expired already, so a key that did not exist is not written.
        keyspace.touch(key);
    }
    Ok(keyspace.put(key, value, expiry)?)
}

/// `SETEX key seconds value` and `PSETEX key milliseconds value`
fn setex(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let (form, name) = if args.is(0, "setex") { (TimeForm::EX, "setex") } else { (TimeForm::PX, "psetex") };
    let deadline = form.positive_deadline(&args[2], keyspace.now(), name)?;
    keyspace.put(&args[1], &args[3], Expiry::At(deadline))?;
    reply.ok();
    Ok(())
}

fn mset(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    if args.len().is_multiple_of(2) {
        return Err(CommandError::wrong_arity("mset"));
    }
    pairs(args.skip(1)).try_for_each(|(key, value)| keyspace.put(key, value, Expiry::Never))?;
    reply.ok();
    Ok(())
}

/// `SETNX key value` and `MSETNX key value [key value ...]`
fn msetnx(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    if args.len().is_multiple_of(2) {
        return Err(CommandError::wrong_arity("msetnx"));
    }
    let are_new = pairs(args.skip(1)).all(|(key, _)| keyspace.info(key).is_none());
    if are_new {
        pairs(args.skip(1)).try_for_each(|(key, value)| keyspace.put(key, value, Expiry::Never))?;
    }
    reply.integer(are_new.into());
    Ok(())
}

fn getset(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    get(keyspace, args, reply)?;
    Ok(keyspace.put(&args[1], &args[2], Expiry::Never)?)
}

/// `GETEX key [EX time|PX time|EXAT time|PXAT time|PERSIST]`
fn getex(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let (key, options) = (&args[1], Options::parse(args.skip(2), false)?);
    get(keyspace, args, reply)?;
    let Some(info) = keyspace.info(key) else { return Ok(()) };
    if let Some((form, time)) = options.time {
        let deadline = form.positive_deadline(time, keyspace.now(), "getex")?;
        expiry::set_deadline(keyspace, key, &info, deadline)?;
    } else if options.is_timeless {
        keyspace.expire(key, None)?;
    }
    Ok(())
}

fn getdel(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    get(keyspace, args, reply)?;
    super::keys::delete(keyspace, &args[1]).map(drop)
}

/// `GETRANGE key first last`. Unlike in a list, an end before the start of the string selects its first byte.
fn getrange(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let (first, last) = (args.integer(2)?, args.integer(3)?);
    let value = keyspace.get(&args[1])?.unwrap_or_default();
    let len = value.len() as i64;
    let from_start = |index: i64| if index < 0 { (index + len).max(0) } else { index };
    let (start, end) = (from_start(first).min(len), from_start(last).saturating_add(1).min(len));
    let is_empty = start >= end || (last < first && first < 0);
    reply.bulk(&value[if is_empty { 0..0 } else { start as usize..end as usize }]);
    Ok(())
}

fn append(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let len = keyspace.value_len(&args[1])?.unwrap_or(0);
    reply.count(overwrite(keyspace, &args[1], len, &args[2])?);
    Ok(())
}

/// `SETRANGE key offset value`
fn setrange(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let offset =
        usize::try_from(args.integer(2)?).map_err(|_| CommandError::new("offset is out of range"))?;
    if args[3].is_empty() {
        return strlen(keyspace, args, reply);
    }
    reply.count(overwrite(keyspace, &args[1], offset, &args[3])?);
    Ok(())
}

/// Writes a string again with `part` at `offset`, and returns its length. A gap is filled with zero bytes.
fn overwrite(
    keyspace: &mut Keyspace<'_, '_>,
    key: &[u8],
    offset: usize,
    part: &[u8],
) -> Result<usize, CommandError> {
    let mut value = keyspace.get(key)?.unwrap_or_default().into_owned();
    let (end, limit) = (offset.saturating_add(part.len()), keyspace.client.server.config.max_argument_bytes);
    if end > MAX_REDIS_STRING_BYTES {
        return Err(CommandError::new("string exceeds maximum allowed size (proto-max-bulk-len)"));
    }
    if end > limit {
        return Err(CommandError::new(format_args!(
            "string exceeds maximum allowed size of {limit} bytes (limits.max_record_bytes)"
        )));
    }
    value.resize(value.len().max(end), 0);
    value[offset..end].copy_from_slice(part);
    keyspace.put(key, &value, Expiry::Keep)?;
    Ok(value.len())
}
