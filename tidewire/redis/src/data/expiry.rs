//! The commands that set and read the deadline of a key.

use tidewire_core::tree::KeyInfo;

use super::{Keyspace, Replied};
use crate::commands::Command;
use crate::commands::flags::{FAST, READONLY, WRITE};
use crate::error::{CommandError, MAX_QUOTED_BYTES, excerpt};
use crate::protocol::{Args, ReplyWriter, parse_integer};

pub(super) const COMMANDS: &[Command] = &[
    Command::data("expire", -3, WRITE | FAST, |keys, args, reply| expire(keys, args, reply, TimeForm::EX)),
    Command::data("pexpire", -3, WRITE | FAST, |keys, args, reply| expire(keys, args, reply, TimeForm::PX)),
    Command::data("expireat", -3, WRITE | FAST, |keys, args, reply| {
        expire(keys, args, reply, TimeForm::EXAT)
    }),
    Command::data("pexpireat", -3, WRITE | FAST, |keys, args, reply| {
        expire(keys, args, reply, TimeForm::PXAT)
    }),
    Command::data("persist", 2, WRITE | FAST, persist),
    Command::data("ttl", 2, READONLY | FAST, |keys, args, reply| ttl(keys, args, reply, TimeForm::EX)),
    Command::data("pttl", 2, READONLY | FAST, |keys, args, reply| ttl(keys, args, reply, TimeForm::PX)),
    Command::data("expiretime", 2, READONLY | FAST, |keys, args, reply| {
        ttl(keys, args, reply, TimeForm::EXAT)
    }),
    Command::data("pexpiretime", 2, READONLY | FAST, |keys, args, reply| {
        ttl(keys, args, reply, TimeForm::PXAT)
    }),
];

/// One of the four ways to write a deadline, named after the options of `SET`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct TimeForm {
    unit_ms: i64,
    is_relative: bool,
}

impl TimeForm {
    pub(super) const EX: Self = Self { unit_ms: 1000, is_relative: true };
    pub(super) const PX: Self = Self { unit_ms: 1, is_relative: true };
    const EXAT: Self = Self { unit_ms: 1000, is_relative: false };
    const PXAT: Self = Self { unit_ms: 1, is_relative: false };

    /// Returns the form that the first argument names.
    pub(super) fn of_option(args: Args<'_>) -> Option<Self> {
        let forms = [("ex", Self::EX), ("px", Self::PX), ("exat", Self::EXAT), ("pxat", Self::PXAT)];
        forms.into_iter().find(|(name, _)| args.is(0, name)).map(|(_, form)| form)
    }

    fn origin(self, now: i64) -> i64 {
        if self.is_relative { now } else { 0 }
    }

    /// Converts a time to milliseconds since 1970, unless that overflows.
    fn deadline(self, time: i64, now: i64) -> Option<i64> {
        time.checked_mul(self.unit_ms)?.checked_add(self.origin(now))
    }

    /// Parses a time that must be above zero, and converts it to milliseconds since 1970.
    pub(super) fn positive_deadline(self, text: &[u8], now: i64, command: &str) -> Result<u64, CommandError> {
        let time = parse_integer(text).ok_or(CommandError::NOT_AN_INTEGER)?;
        let deadline = self.deadline(time, now).filter(|_| time > 0);
        deadline.map(i64::cast_unsigned).ok_or_else(|| invalid_time(command))
    }
}

fn invalid_time(command: &str) -> CommandError {
    CommandError::new(format_args!("invalid expire time in '{command}' command"))
}

/// `EXPIRE key time [NX|XX|GT|LT]`
fn expire(
    keyspace: &mut Keyspace<'_, '_>,
    args: Args<'_>,
    reply: &mut ReplyWriter,
    form: TimeForm,
) -> Replied {
    let mut options = [false; 4];
    for index in 3..args.len() {
        let Some(option) = ["nx", "xx", "gt", "lt"].into_iter().position(|name| args.is(index, name)) else {
            let option = excerpt(&args[index], 8 * MAX_QUOTED_BYTES);
            return Err(CommandError::from_text([b"ERR Unsupported option ", option].concat()));
        };
        options[option] = true;
    }
    let [nx, xx, gt, lt] = options;
    if nx && (xx || gt || lt) {
        return Err(CommandError::new("NX and XX, GT or LT options at the same time are not compatible"));
    }
    if gt && lt {
        return Err(CommandError::new("GT and LT options at the same time are not compatible"));
    }
    let deadline = form.deadline(args.integer(2)?, keyspace.now());
    let deadline = deadline.ok_or_else(|| invalid_time(&String::from_utf8_lossy(&args[0]).to_lowercase()))?;
    let deadline = deadline.max(0).cast_unsigned();
    // A key without a deadline counts as living forever.
    let allowed = keyspace.info(&args[1]).filter(|info| match info.deadline_ms {
        None => !xx && !gt,
        Some(current) => !nx && (!gt || deadline > current) && (!lt || deadline < current),
    });
    if let Some(info) = &allowed {
        set_deadline(keyspace, &args[1], info, deadline)?;
    }
    reply.integer(allowed.is_some().into());
    Ok(())
}

/// Sets the deadline of an existing key. That counts as a change for `WATCH` even if the deadline stays the same.
pub(super) fn set_deadline(
    keyspace: &mut Keyspace<'_, '_>,
    key: &[u8],
    info: &KeyInfo,
    deadline: u64,
) -> Replied {
    if info.deadline_ms == Some(deadline) {
        keyspace.touch(key);
    }
    keyspace.expire(key, Some(deadline))?;
    Ok(())
}

fn persist(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let had_deadline = keyspace.info(&args[1]).is_some_and(|info| info.deadline_ms.is_some());
    keyspace.expire(&args[1], None)?;
    reply.integer(had_deadline.into());
    Ok(())
}

fn ttl(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter, form: TimeForm) -> Replied {
    reply.integer(match keyspace.info(&args[1]).map(|info| info.deadline_ms) {
        None => -2,
        Some(None) => -1,
        Some(Some(deadline)) => {
            let millis = i64::try_from(deadline).unwrap_or(i64::MAX) - form.origin(keyspace.now());
            // Rounds to the nearest unit without overflowing.
            millis / form.unit_ms + i64::from(millis % form.unit_ms >= 500)
        }
    });
    Ok(())
}
