//! The increments of strings and of hash fields.

use tidewire_core::tree::{Expiry, Number, OperationError, ValueType};

use super::arguments::float;
use super::{Keyspace, Replied};
use crate::commands::Command;
use crate::commands::flags::{DENYOOM, FAST, WRITE};
use crate::error::CommandError;
use crate::protocol::{Args, ReplyWriter, parse_integer};

const FLAGS: u16 = WRITE | DENYOOM | FAST;
const NOT_FINITE: CommandError = CommandError::fixed("ERR increment would produce NaN or Infinity");
/// Redis keeps this many decimal places of a float counter.
const DECIMAL_PLACES: usize = 17;

pub(super) const COMMANDS: &[Command] = &[
    Command::data("incr", 2, FLAGS, |keyspace, args, reply| increment(keyspace, &args[1], 1, reply)),
    Command::data("decr", 2, FLAGS, |keyspace, args, reply| increment(keyspace, &args[1], -1, reply)),
    Command::data("incrby", 3, FLAGS, incrby),
    Command::data("decrby", 3, FLAGS, decrby),
    Command::data("incrbyfloat", 3, FLAGS, incrbyfloat),
    Command::data("hincrby", 4, FLAGS, hincrby),
    Command::data("hincrbyfloat", 4, FLAGS, hincrbyfloat),
];

fn increment(keyspace: &mut Keyspace<'_, '_>, key: &[u8], by: i64, reply: &mut ReplyWriter) -> Replied {
    reply.integer(keyspace.increment(key, by)?);
    Ok(())
}

fn incrby(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    increment(keyspace, &args[1], args.integer(2)?, reply)
}

fn decrby(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let by = args.integer(2)?.checked_neg().ok_or(CommandError::fixed("ERR decrement would overflow"))?;
    increment(keyspace, &args[1], by, reply)
}

fn hincrby(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    match keyspace.increment_field(&args[1], &args[2], args.integer(3)?) {
        Err(OperationError::NotAnInteger) => return Err(CommandError::new("hash value is not an integer")),
        sum => reply.integer(sum?),
    }
    Ok(())
}

fn incrbyfloat(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let key = &args[1];
    let start = keyspace.get(key)?.map(|text| respelled(&text)).transpose()?.flatten();
    let by = float(&args[2])?;
    if by.is_infinite() || start.is_some_and(f64::is_infinite) {
        return Err(NOT_FINITE);
    }
    if let Some(start) = start {
        keyspace.put(key, start.to_string().as_bytes(), Expiry::Keep)?;
    }
    // An integer may have more digits than a float keeps.
    let sum = match parse_integer(&args[2]).map(|by| keyspace.increment(key, by)) {
        Some(Ok(sum)) => Ok(Number::Integer(sum.into())),
        _ => keyspace.increment_float(key, rounded(by)),
    };
    reply_with_sum(sum, reply)
}

fn hincrbyfloat(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let (key, field, by) = (&args[1], &args[2], float(&args[3])?);
    if by.is_infinite() {
        return Err(CommandError::new("value is NaN or Infinity"));
    }
    let start = keyspace.collection(key, ValueType::Map)?.get(field).map(|found| respelled(&found.value()));
    if let Some(start) =
        start.transpose().map_err(|_| CommandError::new("hash value is not a float"))?.flatten()
    {
        if start.is_infinite() {
            return Err(NOT_FINITE);
        }
        keyspace.set_field(key, field, start.to_string().as_bytes())?;
    }
    let sum = match parse_integer(&args[3]).map(|by| keyspace.increment_field(key, field, by)) {
        Some(Ok(sum)) => Ok(Number::Integer(sum.into())),
        _ => keyspace.increment_field_float(key, field, rounded(by)),
    };
    reply_with_sum(sum, reply)
}

/// Checks that a stored value is a float. Returns it if only Redis reads it as one, such as `0x10` or `inf`.
fn respelled(text: &[u8]) -> Result<Option<f64>, CommandError> {
    if Number::parse(text).is_some() { Ok(None) } else { float(text).map(Some) }
}

/// Drops the decimal places that Redis would drop from the result.
fn rounded(by: f64) -> f64 {
    if by.abs() >= 1e-3 { by } else { format!("{by:.DECIMAL_PLACES$}").parse().unwrap_or(by) }
}

fn reply_with_sum(sum: Result<Number, OperationError>, reply: &mut ReplyWriter) -> Replied {
    match sum {
        Err(OperationError::Overflow) => return Err(NOT_FINITE),
        sum => reply.bulk(sum?.to_string()),
    }
    Ok(())
}
