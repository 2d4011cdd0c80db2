//! `SLOWLOG`, `MEMORY USAGE`, and the hit counts of `INFO`. They describe only the node that answers.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_cluster::config::Role;

use super::definition::Handler::{Immediate, Subcommands};
use super::definition::flags::{LOADING, READONLY};
use super::definition::{Access, Command};
use super::introspection::help;
use crate::data::Keyspace;
use crate::error::CommandError;
use crate::protocol::{Args, ReplyWriter, parse_integer};
use crate::session::Session;

/// The limits of the slow log, which are the defaults of Redis.
const SLOW_TIME: Duration = Duration::from_millis(10);
const MAX_ENTRIES: usize = 128;
const MAX_ARGUMENTS: usize = 32;
const MAX_ARGUMENT_BYTES: usize = 128;
/// About the memory that a key or an element takes in addition to its name and value.
const ENTRY_BYTES: usize = 64;

pub(super) const COMMANDS: &[Command] = &[
    Command::new("slowlog", -2, 0, Subcommands),
    Command::new("slowlog|get", -2, 0, Immediate(slowlog_get)).with_access(Access::Tree(Role::Read)),
    Command::new("slowlog|len", 2, 0, Immediate(slowlog_len)).with_access(Access::Tree(Role::Read)),
    Command::new("slowlog|reset", 2, 0, Immediate(slowlog_reset)).with_access(Access::Tree(Role::Write)),
    Command::new("slowlog|help", 2, LOADING, Immediate(help)),
    Command::new("memory", -2, 0, Subcommands),
    Command::data("memory|usage", -3, READONLY, memory_usage).with_keys(2, 2, 1),
    Command::new("memory|help", 2, LOADING, Immediate(help)),
];

/// How often reads have found their keys, and how often not.
#[derive(Default)]
pub(crate) struct KeyLookups {
    pub(super) hits: AtomicU64,
    pub(super) misses: AtomicU64,
}

impl KeyLookups {
    pub(crate) fn count(&self, is_hit: bool) {
        let counter = if is_hit { &self.hits } else { &self.misses };
        counter.fetch_add(1, Ordering::Relaxed);
    }
}

struct SlowCommand {
    id: u64,
    database: usize,
    started_ms: u64,
    duration: Duration,
    arguments: Vec<Vec<u8>>,
}

/// The latest slow commands, newest first. Their arguments contain data, so a client sees only those of its database.
#[derive(Default)]
pub(crate) struct SlowLog {
    entries: Mutex<VecDeque<SlowCommand>>,
    next_id: AtomicU64,
}

impl SlowLog {
    /// Keeps a command if it was slow.
    pub(crate) fn note(&self, database: usize, started_ms: u64, duration: Duration, args: Args<'_>) {
        if duration < SLOW_TIME {
            return;
        }
        let kept = if args.len() > MAX_ARGUMENTS { MAX_ARGUMENTS - 1 } else { args.len() };
        let mut arguments: Vec<Vec<u8>> = args.iter().take(kept).map(shorten).collect();
        if kept < args.len() {
            arguments.push(format!("... ({} more arguments)", args.len() - kept).into_bytes());
        }
        let mut entries = self.entries.lock();
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        entries.truncate(MAX_ENTRIES - 1);
        entries.push_front(SlowCommand { id, database, started_ms, duration, arguments });
    }
}

fn shorten(argument: &[u8]) -> Vec<u8> {
    let (start, rest) = argument.split_at(argument.len().min(MAX_ARGUMENT_BYTES));
    let note = if rest.is_empty() { String::new() } else { format!("... ({} more bytes)", rest.len()) };
    [start, note.as_bytes()].concat()
}

/// `SLOWLOG GET [count]`. A count of -1 returns all entries.
fn slowlog_get(session: &mut Session, args: Args<'_>, reply: &mut ReplyWriter) -> Result<(), CommandError> {
    if args.len() > 3 {
        let before = "unknown subcommand or wrong number of arguments for ";
        return Err(CommandError::quoting(before, &args[1], ". Try SLOWLOG HELP."));
    }
    let count = args.get(2).map_or(Some(10), parse_integer).filter(|count| *count >= -1);
    let count = count.ok_or(CommandError::fixed("ERR count should be greater than or equal to -1"))?;
    let database = session.client()?.database;
    let entries = session.server.slow_log.entries.lock();
    let own = entries.iter().filter(|entry| entry.database == database);
    let shown: Vec<&SlowCommand> = own.take(usize::try_from(count).unwrap_or(usize::MAX)).collect();
    reply.array(shown.len());
    for entry in shown {
        reply.array(6);
        reply.integer(entry.id.cast_signed());
        reply.integer((entry.started_ms / 1000).cast_signed());
        reply.integer(i64::try_from(entry.duration.as_micros()).unwrap_or(i64::MAX));
        reply.array(entry.arguments.len());
        entry.arguments.iter().for_each(|argument| reply.bulk(argument));
        // The address and the name of the client, which a command does not know.
        reply.bulk("");
        reply.bulk("");
    }
    Ok(())
}

fn slowlog_len(session: &mut Session, _: Args<'_>, reply: &mut ReplyWriter) -> Result<(), CommandError> {
    let database = session.client()?.database;
    reply.count(
        session.server.slow_log.entries.lock().iter().filter(|entry| entry.database == database).count(),
    );
    Ok(())
}

fn slowlog_reset(session: &mut Session, _: Args<'_>, reply: &mut ReplyWriter) -> Result<(), CommandError> {
    let database = session.client()?.database;
    session.server.slow_log.entries.lock().retain(|entry| entry.database != database);
    reply.ok();
    Ok(())
}

/// `MEMORY USAGE key [SAMPLES count]`. The size of a collection is estimated from its first elements, or from all of
/// them if the count is zero.
fn memory_usage(
    keyspace: &mut Keyspace<'_, '_>,
    args: Args<'_>,
    reply: &mut ReplyWriter,
) -> Result<(), CommandError> {
    let (key, mut options, mut samples) = (&args[2], args.skip(3), 5);
    while !options.is_empty() {
        if !options.is(0, "samples") {
            return Err(CommandError::SYNTAX);
        }
        samples = usize::try_from(options.integer(1)?).map_err(|_| CommandError::SYNTAX)?;
        options = options.skip(2);
    }
    let Some(info) = keyspace.info(key) else {
        reply.null();
        return Ok(());
    };
    let value_bytes = if info.count == 0 {
        keyspace.value_len(key)?.unwrap_or(0)
    } else {
        let sampled = if samples == 0 { info.count } else { samples.min(info.count) };
        let elements = keyspace.transaction.collection(key, info.value_type)?.range(0..sampled);
        let bytes: usize = elements.map(|element| element.name().len() + element.value().len()).sum();
        (ENTRY_BYTES + key.len() + bytes.div_ceil(sampled)) * info.count
    };
    reply.count(ENTRY_BYTES + key.len() + value_bytes);
    Ok(())
}
