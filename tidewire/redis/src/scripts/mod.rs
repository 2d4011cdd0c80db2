//! Lua scripts: `EVAL`, `EVALSHA` and `SCRIPT`.
//!
//! A script runs within one transaction, and only its writes are replicated. The transaction may be decided more than
//! once, so the time and the random numbers come from its timestamp.
//!
//! A script that fails keeps its earlier writes, as in Redis. One that exceeds its budget writes nothing.

mod bit;
mod budget;
mod cache;
mod calls;
mod interpreter;
mod json;
mod library;
mod msgpack;
mod native;
mod pattern;
mod replies;
mod stopped;
mod strings;
mod structs;

#[cfg(test)]
mod tests;

use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_cluster::config::Role;
use tokio_util::sync::CancellationToken;

use self::cache::{HASH_BYTES, Script, ScriptCache};
use self::interpreter::{Interpreter, Invocation};
use self::stopped::StoppedScripts;
use super::commands::flags::{NOSCRIPT, READONLY, SLOW, WRITE};
use super::commands::{self, Access, BlockedReply, Command, CommandBatch, Handler};
use super::data::Keyspace;
use super::error::CommandError;
use super::protocol::{Args, ReplyWriter};
use super::session::Session;
use super::state::ServerState;

/// The most interpreters that are kept for later scripts.
const MAX_IDLE_INTERPRETERS: usize = 8;
const NO_SCRIPT: CommandError = CommandError::fixed("NOSCRIPT No matching script. Please use EVAL.");
/// A token that may only read can run any script, because each command in it is checked.
const READER: Access = Access::Tree(Role::Read);
const EVAL_FLAGS: u16 = NOSCRIPT | SLOW;

pub(crate) const COMMANDS: &[Command] = &[
    Command::new("eval", -3, WRITE | EVAL_FLAGS, Handler::Data(eval)).with_access(READER),
    Command::new("evalsha", -3, WRITE | EVAL_FLAGS, Handler::Data(eval)).with_access(READER),
    Command::new("eval_ro", -3, READONLY | EVAL_FLAGS, Handler::Waiting(eval_in_turn, eval)),
    Command::new("evalsha_ro", -3, READONLY | EVAL_FLAGS, Handler::Waiting(eval_in_turn, eval)),
    Command::new("script", -2, NOSCRIPT, Handler::Subcommands),
    Command::new("script|load", 3, NOSCRIPT, Handler::Shared(load)),
    Command::new("script|exists", -3, NOSCRIPT, Handler::Shared(exists)),
    Command::new("script|flush", -2, NOSCRIPT, Handler::Shared(flush)).with_access(Access::Tree(Role::Write)),
    Command::new("script|help", 2, NOSCRIPT, Handler::Immediate(commands::help)),
];

/// The scripts and interpreters that all connections share.
#[derive(Default)]
pub(crate) struct Scripts {
    cache: Mutex<ScriptCache>,
    idle: Mutex<Vec<Interpreter>>,
    pub(crate) stopped: StoppedScripts,
}

impl Scripts {
    /// Lends out an interpreter. It is dropped if `work` fails, because it may have been interrupted anywhere.
    fn with_interpreter<T>(
        &self,
        work: impl FnOnce(&Interpreter) -> Result<T, CommandError>,
    ) -> Result<T, CommandError> {
        let idle = self.idle.lock().pop();
        let interpreter = idle.map_or_else(Interpreter::new, Ok)?;
        let value = work(&interpreter)?;
        if interpreter.release_memory() {
            let mut idle = self.idle.lock();
            if idle.len() < MAX_IDLE_INTERPRETERS {
                idle.push(interpreter);
            }
        }
        Ok(value)
    }

    /// Returns the script with this source, and caches it if it compiles.
    fn load(&self, source: &[u8]) -> Result<Arc<Script>, CommandError> {
        let hash = cache::sha1_hex(source);
        if let Some(script) = self.cache.lock().get(hash.as_bytes()) {
            return Ok(script);
        }
        let script = Arc::new(Script::parse(hash, source)?);
        self.with_interpreter(|interpreter| Ok(interpreter.compile(&script).map(drop)))??;
        self.cache.lock().insert(script.clone());
        Ok(script)
    }
}

/// Runs `EVAL`, `EVALSHA` and their read-only forms.
fn eval(
    keyspace: &mut Keyspace<'_, '_>,
    args: Args<'_>,
    reply: &mut ReplyWriter,
) -> Result<(), CommandError> {
    let client = keyspace.client;
    let scripts = &client.server.scripts;
    let is_by_hash = args.is(0, "evalsha") || args.is(0, "evalsha_ro");
    if is_by_hash && args[1].len() != HASH_BYTES {
        return Err(NO_SCRIPT);
    }
    let key_count = usize::try_from(args.integer(2)?)
        .map_err(|_| CommandError::fixed("ERR Number of keys can't be negative"))?;
    let rest = args.skip(3);
    if key_count > rest.len() {
        return Err(CommandError::fixed("ERR Number of keys can't be greater than number of args"));
    }
    let script = if is_by_hash {
        scripts.cache.lock().get(&args[1]).ok_or(NO_SCRIPT)?
    } else {
        scripts.load(&args[1])?
    };
    let is_read_only = args.is(0, "eval_ro") || args.is(0, "evalsha_ro");
    if is_read_only && script.may_write == Some(true) {
        return Err(CommandError::new("Can not execute a script with write flag using *_ro command."));
    }
    let invocation = Invocation {
        script: &script,
        keys: Args { bytes: rest.bytes, spans: &rest.spans[..key_count] },
        arguments: rest.skip(key_count),
        may_write: script.may_write.unwrap_or(!is_read_only),
    };
    let result = scripts.with_interpreter(|interpreter| interpreter.run(&invocation, keyspace, reply));
    if let Some(error) = keyspace.exceeded_limit() {
        scripts.stopped.note(client, &script, error);
    } else if let Some(message) = result.as_ref().err().and_then(budget::exceeded_limit) {
        scripts.stopped.note(client, &script, message);
    }
    result
}

/// Runs a read-only script after other tasks have had their turn. Such a script never waits for the disk, so a pipeline
/// of them would otherwise keep its thread from other connections.
fn eval_in_turn(
    session: &mut Session,
    args: Args<'_>,
    mut reply: ReplyWriter,
    _: CancellationToken,
) -> Result<BlockedReply, CommandError> {
    let (client, mut command) = (session.client()?.clone(), CommandBatch::default());
    command.push(commands::find(args).ok_or(CommandError::SYNTAX)?, args);
    let mut share = client.server.memory.share();
    if !share.try_resize(command.memory()) {
        return Err(CommandError::BUFFERS_FULL);
    }
    Ok(Box::pin(async move {
        let _share = share;
        tokio::task::yield_now().await;
        let prefetch = client.tree.prefetch(command.value_uses());
        prefetch.fetch().await;
        let (client, (_, args)) = (&client, command.get(0));
        client
            .tree
            .fetch_view(|transaction| eval(&mut Keyspace { client, transaction }, args, &mut reply))
            .await??;
        Ok(reply)
    }))
}

fn load(server: &ServerState, args: Args<'_>, reply: &mut ReplyWriter) -> Result<(), CommandError> {
    reply.bulk(&server.scripts.load(&args[2])?.hash);
    Ok(())
}

fn exists(server: &ServerState, args: Args<'_>, reply: &mut ReplyWriter) -> Result<(), CommandError> {
    reply.array(args.len() - 2);
    for hash in args.skip(2).iter() {
        reply.integer(server.scripts.cache.lock().get(hash).is_some().into());
    }
    Ok(())
}

fn flush(server: &ServerState, args: Args<'_>, reply: &mut ReplyWriter) -> Result<(), CommandError> {
    if args.len() > 3 || (args.len() == 3 && !args.is(2, "sync") && !args.is(2, "async")) {
        return Err(CommandError::new("SCRIPT FLUSH only support SYNC|ASYNC option"));
    }
    *server.scripts.cache.lock() = ScriptCache::default();
    reply.ok();
    Ok(())
}
