//! The commands for keys of any type, and for whole databases.

use tidewire_core::error::Error;
use tidewire_core::tree::{Expiry, KeyInfo, Pipeline, Transaction, ValueType};
use tokio_util::sync::CancellationToken;

use super::scans::{KeyList, STEP_KEYS};
use super::{Keyspace, Replied};
use crate::commands::flags::{DENYOOM, FAST, READONLY, WRITE};
use crate::commands::{BlockedReply, Command, Handler};
use crate::error::{CommandError, check_parts};
use crate::protocol::{Args, ReplyWriter};
use crate::session::Session;

pub(super) const COMMANDS: &[Command] = &[
    Command::data("del", -2, WRITE, del).with_keys(1, -1, 1),
    Command::data("unlink", -2, WRITE | FAST, del).with_keys(1, -1, 1),
    Command::data("exists", -2, READONLY | FAST, exists).with_keys(1, -1, 1),
    Command::data("touch", -2, READONLY | FAST, exists).with_keys(1, -1, 1),
    Command::data("type", 2, READONLY | FAST, key_type),
    Command::data("rename", 3, WRITE, rename).with_keys(1, 2, 1),
    Command::data("renamenx", 3, WRITE | FAST, rename).with_keys(1, 2, 1),
    Command::data("copy", -3, WRITE | DENYOOM, copy).with_keys(1, 2, 1),
    Command::new("dbsize", 1, READONLY | FAST, Handler::Data(dbsize)),
    Command::new("flushdb", -1, WRITE, Handler::Waiting(flush_in_steps, flush_at_once)),
];

/// Returns the name that Redis has for a type.
pub(super) fn type_name(info: &KeyInfo) -> &'static str {
    match info.value_type {
        _ if info.is_redis_stream => "stream",
        ValueType::Set => "set",
        ValueType::Map => "hash",
        ValueType::SortedSet => "zset",
        ValueType::List => "list",
        _ => "string",
    }
}

/// Deletes a key if it exists. The remains of an expired key are left to the tree, so that `WATCH` sees no change.
pub(super) fn delete(keyspace: &mut Keyspace<'_, '_>, key: &[u8]) -> Result<bool, CommandError> {
    keyspace.check_interest(key)?;
    Ok(keyspace.info(key).is_some() && keyspace.delete(key)?)
}

fn del(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let mut deleted = 0;
    for key in args.skip(1).iter() {
        let watches = keyspace.intact_watches(key);
        if keyspace.invalidate(key)? {
            deleted += 1;
        } else {
            keyspace.excuse_rewrite(&watches);
        }
    }
    reply.count(deleted);
    Ok(())
}

fn exists(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    reply.count(args.skip(1).iter().filter(|key| keyspace.info(key).is_some()).count());
    Ok(())
}

fn key_type(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    reply.status(keyspace.info(&args[1]).map_or("none", |info| type_name(&info)));
    Ok(())
}

/// `RENAME from to` and `RENAMENX from to`
fn rename(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let (from, to, replaces) = (&args[1], &args[2], args.is(0, "rename"));
    keyspace.info(from).ok_or(CommandError::fixed("ERR no such key"))?;
    let is_renamed = replaces || keyspace.info(to).is_none();
    if is_renamed {
        keyspace.rename(from, to)?;
    }
    if replaces {
        reply.ok();
    } else {
        reply.integer(is_renamed.into());
    }
    Ok(())
}

/// `COPY from to [DB database] [REPLACE]`
fn copy(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    let (from, to, client) = (&args[1], &args[2], keyspace.client);
    let (mut options, mut replaces, mut database) = (args.skip(3), false, client.database);
    while !options.is_empty() {
        if options.is(0, "replace") {
            (replaces, options) = (true, options.skip(1));
        } else if options.is(0, "db") {
            (database, options) = (client.server.parse_database(options.integer(1)?)?, options.skip(2));
        } else {
            return Err(CommandError::SYNTAX);
        }
    }
    if database != client.database {
        return Err(CommandError::new("cannot copy to another database, because each is a separate tree"));
    }
    if from == to {
        return Err(CommandError::new("source and destination objects are the same"));
    }
    let source = keyspace.info(from).filter(|_| replaces || keyspace.info(to).is_none());
    if let Some(info) = &source {
        copy_value(keyspace, from, to, info)?;
    }
    reply.integer(source.is_some().into());
    Ok(())
}

/// Replaces `to` with the value and the deadline of another key.
fn copy_value(keyspace: &mut Keyspace<'_, '_>, from: &[u8], to: &[u8], info: &KeyInfo) -> Replied {
    if info.count == 0 {
        let value = keyspace.get(from)?.unwrap_or_default().into_owned();
        return Ok(keyspace.put(to, &value, info.deadline_ms.map_or(Expiry::Never, Expiry::At))?);
    }
    delete(keyspace, to)?;
    keyspace.copy_elements(from, to, info.value_type)?;
    keyspace.expire(to, info.deadline_ms)?;
    Ok(())
}

fn dbsize(keyspace: &mut Keyspace<'_, '_>, _: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    reply.integer(keyspace.key_count().cast_signed());
    Ok(())
}

fn check_flush_options(args: Args<'_>) -> Replied {
    let is_valid = args.len() == 1 || (args.len() == 2 && (args.is(1, "sync") || args.is(1, "async")));
    if is_valid { Ok(()) } else { Err(CommandError::SYNTAX) }
}

/// `FLUSHDB` within a transaction, which fails if the database is too large for one.
fn flush_at_once(keyspace: &mut Keyspace<'_, '_>, args: Args<'_>, reply: &mut ReplyWriter) -> Replied {
    check_flush_options(args)?;
    let mut cursor = 0;
    loop {
        let mut keys = KeyList::default();
        cursor = keyspace.scan_keys(cursor, STEP_KEYS, &mut |key, _| keys.push(key));
        keys.iter().try_for_each(|key| keyspace.delete(key).map(drop))?;
        if cursor == 0 {
            reply.ok();
            return Ok(());
        }
    }
}

/// Deletes each key in a transaction of its own, so that their total size does not matter.
struct Deletions(KeyList);

impl Pipeline for Deletions {
    fn steps(&self) -> usize {
        self.0.len()
    }

    fn bytes(&self) -> usize {
        self.0.bytes()
    }

    fn decide(&mut self, step: usize, transaction: &mut Transaction<'_>) -> Result<(), Error> {
        transaction.allow_removal_in_steps();
        transaction.delete(self.0.get(step))?;
        Ok(())
    }
}

fn flush_in_steps(
    session: &mut Session,
    args: Args<'_>,
    mut reply: ReplyWriter,
    give_up: CancellationToken,
) -> Result<BlockedReply, CommandError> {
    check_flush_options(args)?;
    let tree = session.tree()?.clone();
    Ok(Box::pin(async move {
        tree.admit_update().await?;
        let (mut cursor, mut has_written) = (0, false);
        while !give_up.is_cancelled() {
            let mut keys = KeyList::default();
            cursor = tree.local_view(|view| view.scan_keys(cursor, STEP_KEYS, &mut |key, _| keys.push(key)));
            if !keys.is_empty() {
                check_parts(tree.run(Deletions(keys)).await.outcomes, &mut has_written)?;
            }
            if cursor == 0 {
                reply.ok();
                return Ok(reply);
            }
            tokio::task::coop::consume_budget().await;
        }
        Err(CommandError::DISCONNECT)
    }))
}
