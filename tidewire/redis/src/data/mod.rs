//! The commands that read and write keys.
//!
//! Each is one function over a [`Keyspace`], which is the same whether the command runs alone, in `EXEC` or in a script.
//! The functions check their arguments in the same order as Redis, because that decides which error a client gets.

mod arguments;
mod blocking;
pub(crate) mod conditions;
mod counters;
mod expiry;
mod hashes;
mod keys;
mod large_ranges;
mod lists;
mod multi_pops;
mod pop_queues;
mod random_picks;
mod replicas;
mod scans;
mod set_algebra;
mod sets;
mod sorted_ranges;
mod sorted_sets;
mod streams;
mod strings;
mod value_uses;
mod watches;

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_core::tree::{Collection, OperationError, Transaction, Tree, ValueType};
use tokio::time::Instant;

#[cfg(feature = "lua")]
pub(crate) use self::arguments::parse_c_float;
pub(crate) use self::large_ranges::RangeRemoval;
pub(crate) use self::pop_queues::{Handover, PopQueues};
pub(crate) use self::scans::CursorTag;
#[cfg(feature = "lua")]
pub(crate) use self::streams::check_read_in_script;
pub(crate) use self::value_uses::value_uses;
pub(crate) use self::watches::{WatchRegistry, Watches};
use super::commands::flags::{FAST, READONLY, WRITE};
use super::commands::{Command, Handler};
use super::error::CommandError;
use super::protocol::{Args, ReplyWriter};
use super::pubsub::{Outbox, events};
use super::rights::Rights;
use super::state::ServerState;

/// The result of a command that has written its reply.
type Replied = Result<(), CommandError>;

pub(crate) const FAMILIES: &[&[Command]] = &[
    blocking::COMMANDS,
    counters::COMMANDS,
    expiry::COMMANDS,
    hashes::COMMANDS,
    keys::COMMANDS,
    lists::COMMANDS,
    multi_pops::COMMANDS,
    random_picks::COMMANDS,
    replicas::COMMANDS,
    scans::COMMANDS,
    set_algebra::COMMANDS,
    sets::COMMANDS,
    sorted_ranges::COMMANDS,
    sorted_sets::COMMANDS,
    streams::COMMANDS,
    strings::COMMANDS,
];

/// The parts of a session that a command needs when it runs away from its connection.
#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) server: Arc<ServerState>,
    pub(crate) rights: Rights,
    pub(crate) database: usize,
    pub(crate) tree: Tree,
    /// The blocked clients of the keys that scripts have written. These keys are known only once a script runs.
    pub(crate) script_handover: Arc<Mutex<Handover>>,
    pub(crate) outbox: Arc<Outbox>,
}

/// A transaction on the selected database, and the client that it runs for.
pub(crate) struct Keyspace<'a, 'b> {
    pub(crate) client: &'a Client,
    pub(crate) transaction: &'a mut Transaction<'b>,
}

impl Keyspace<'_, '_> {
    /// Returns the time that deadlines are compared with, in milliseconds since 1970.
    pub(crate) fn now(&self) -> i64 {
        self.transaction.now_ms().cast_signed()
    }

    /// Returns the elements of a key. Unlike the method of the transaction, this does not read a stream as a hash.
    pub(crate) fn collection<'t>(
        &'t self,
        key: &'t [u8],
        value_type: ValueType,
    ) -> Result<Collection<'t>, OperationError> {
        self.transaction.exact_collection(key, value_type.part())
    }

    /// Returns a number that differs between transactions.
    #[cfg(feature = "lua")]
    pub(crate) fn seed(&self) -> u64 {
        self.transaction.version().hlc.get()
    }
}

impl<'b> Deref for Keyspace<'_, 'b> {
    type Target = Transaction<'b>;

    fn deref(&self) -> &Self::Target {
        self.transaction
    }
}

impl DerefMut for Keyspace<'_, '_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        self.transaction
    }
}

/// Runs a command without waiting. If it fails, it writes nothing to the tree, but may leave a part of its reply.
pub(crate) fn call(
    keyspace: &mut Keyspace<'_, '_>,
    command: &Command,
    args: Args<'_>,
    reply: &mut ReplyWriter,
) -> Replied {
    let client = keyspace.client;
    match command.handler {
        Handler::Data(run) | Handler::Waiting(_, run) => {
            check_keys(command, args)?;
            check_interest(keyspace.transaction, command, args)?;
            conditions::check_command(client, command, args)?;
            keyspace.transaction.atomically(|transaction| {
                events::with_deletes(&mut Keyspace { client, transaction }, command, args, |keyspace| {
                    measured(run, keyspace, command, args, reply)
                })
            })
        }
        Handler::Shared(run) => run(&client.server, args, reply),
        _ if command.name == "time" => {
            reply.time(keyspace.now_ms());
            Ok(())
        }
        _ => Err(CommandError::new("This Redis command is not allowed from script")),
    }
}

/// Runs the function of a command, and updates the hit counts and the slow log.
pub(crate) fn measured(
    run: fn(&mut Keyspace<'_, '_>, Args<'_>, &mut ReplyWriter) -> Replied,
    keyspace: &mut Keyspace<'_, '_>,
    command: &Command,
    args: Args<'_>,
    reply: &mut ReplyWriter,
) -> Replied {
    let client = keyspace.client;
    // `GET` counts for itself, which saves it a second lookup.
    if command.has(READONLY) && command.name != "get" {
        command.keys.keys(args).for_each(|key| client.server.key_lookups.count(keyspace.info(key).is_some()));
    }
    // Reading the clock would be a noticeable part of these commands.
    if command.has(FAST) || command.name == "set" {
        return run(keyspace, args, reply);
    }
    let started = Instant::now();
    let result = run(keyspace, args, reply);
    client.server.slow_log.note(client.database, keyspace.now_ms(), started.elapsed(), args);
    result
}

/// Whether a command deletes or replaces keys without reading their elements, so that they may be removed in steps.
pub(crate) fn removes_whole_keys(command: &Command) -> bool {
    matches!(
        command.name,
        "set" | "del" | "unlink" | "setex" | "psetex" | "expire" | "pexpire" | "expireat" | "pexpireat"
    )
}

/// Refuses keys that are empty or too long.
pub(crate) fn check_keys(command: &Command, args: Args<'_>) -> Replied {
    Ok(command.keys.check_each(args, Tree::check_key)?)
}

/// Whether a tree that refuses writes refuses a command even if it would change nothing. A script may only read.
pub(crate) fn is_update(command: &Command) -> bool {
    command.has(WRITE) && !command.name.starts_with("eval")
}

/// Whether a command sets keys without reading them, so that it needs none of the tree's data.
pub(crate) fn is_blind_write(command: &Command, args: Args<'_>) -> bool {
    let reads = |index| ["nx", "xx", "get", "keepttl"].into_iter().any(|option| args.is(index, option));
    matches!(command.name, "setex" | "psetex" | "mset")
        || command.name == "set" && !(3..args.len()).any(reads)
}

/// Refuses a command if the site lacks the data of any of its keys. Such a key would look empty, so that `GET` would
/// answer nil, and `SINTERSTORE` would delete its destination.
#[inline]
pub(crate) fn check_interest(view: &Transaction<'_>, command: &Command, args: Args<'_>) -> Replied {
    if view.covers_all_keys() {
        return Ok(());
    }
    if let Some(prefix) = scans::searched_prefix(command, args) {
        return Ok(view.check_covers_prefix(prefix)?);
    }
    let is_blind = is_blind_write(command, args);
    let check = |key: &[u8]| if is_blind { view.check_interest(key) } else { view.check_covers(key) };
    Ok(command.keys.check_each(args, check)?)
}

/// Whether a read-only command names or searches for a key outside the site's interest.
#[cfg(feature = "lua")]
pub(crate) fn reads_unstored_key(view: &Transaction<'_>, command: &Command, args: Args<'_>) -> bool {
    if let Some(prefix) = scans::searched_prefix(command, args) {
        return view.check_interest(prefix).is_err();
    }
    command.has(READONLY) && command.keys.check_each(args, |key| view.check_interest(key)).is_err()
}

/// Whether an error refuses a key outside the site's interest. Only its text survives the way through a script.
pub(crate) fn is_about_interest(error: &CommandError) -> bool {
    const ADVICE: &[u8] = b", or widen interest";
    error.text().windows(ADVICE.len()).any(|part| part == ADVICE)
}

/// The error for a script or transaction that writes, although it has read or watched a key that the site does not store.
pub(crate) const DEPENDS_ON_UNSTORED_KEY: CommandError = CommandError::fixed(
    "ERR the script or transaction depends on a key outside this site's interest, so nothing was written; \
     use a site that stores all its keys, or widen interest",
);
