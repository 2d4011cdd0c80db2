//! [`Command`]: what the server knows about a command before it runs it.

use futures::future::BoxFuture;
use tidewire_cluster::config::Role;
use tokio_util::sync::CancellationToken;

use crate::data::Keyspace;
use crate::error::CommandError;
use crate::protocol::{Args, ReplyWriter, parse_integer};
use crate::session::Session;
use crate::state::ServerState;

/// The bits of [`Command::flags`], which have the same meaning as in Redis.
pub(crate) mod flags {
    pub(crate) const WRITE: u16 = 1;
    pub(crate) const READONLY: u16 = 1 << 1;
    /// The command may need more memory.
    pub(crate) const DENYOOM: u16 = 1 << 2;
    /// Scripts may not call the command.
    pub(crate) const NOSCRIPT: u16 = 1 << 3;
    pub(crate) const BLOCKING: u16 = 1 << 4;
    /// The command works while the trees are being opened.
    pub(crate) const LOADING: u16 = 1 << 5;
    pub(crate) const FAST: u16 = 1 << 6;
    /// The command runs a script or scans many keys, so it may take long even if its reply is small. Redis has no such
    /// flag.
    pub(crate) const SLOW: u16 = 1 << 7;

    /// The names that `COMMAND` shows.
    pub(crate) const NAMES: [(u16, &str); 7] = [
        (WRITE, "write"),
        (READONLY, "readonly"),
        (DENYOOM, "denyoom"),
        (NOSCRIPT, "noscript"),
        (BLOCKING, "blocking"),
        (LOADING, "loading"),
        (FAST, "fast"),
    ];
}

/// Who may run a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    /// Even a client that has not authenticated.
    Anyone,
    /// A client with any token.
    Authenticated,
    /// A client whose token has this role for the selected database.
    Tree(Role),
}

/// Which arguments are keys: every `step`th from `first` to `last`. A negative `last` counts from the end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct KeyPositions {
    /// Zero if the command has no keys at fixed positions.
    pub(crate) first: usize,
    pub(crate) last: i64,
    pub(crate) step: usize,
    /// The position of an argument that says how many further keys follow it, or zero if there is none.
    pub(crate) count_at: usize,
    /// Whether the keys are the first half of the arguments after the word `STREAMS`.
    pub(crate) follow_streams: bool,
}

impl KeyPositions {
    /// Returns the keys among a command's arguments.
    pub(crate) fn keys(self, args: Args<'_>) -> impl Iterator<Item = &[u8]> {
        let from_end = self.last.unsigned_abs() as usize;
        let end = match self.last {
            _ if self.first == 0 => 0,
            0.. => from_end + 1,
            _ => (args.len() + 1).saturating_sub(from_end),
        };
        let count = args.get(self.count_at).filter(|_| self.count_at > 0).and_then(parse_integer);
        // The command itself refuses a count that is not valid.
        let count = count.and_then(|count| usize::try_from(count).ok());
        let count = count.filter(|count| *count < args.len() - self.count_at).unwrap_or(0);
        let mut counted = self.count_at + 1..self.count_at + 1 + count;
        if self.follow_streams
            && let Some(first) = (2..args.len()).find(|first| args.is(first - 1, "streams"))
        {
            counted = first..first.midpoint(args.len());
        }
        (self.first..end).step_by(self.step.max(1)).chain(counted).map_while(move |index| args.get(index))
    }

    /// Calls `check` for each key, until it fails.
    pub(crate) fn check_each<E>(
        self,
        args: Args<'_>,
        check: impl FnMut(&[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        // Most commands have one key, and setting up the iterator would take longer than the check.
        if let Self { first: 1, last: 1, count_at: 0, follow_streams: false, .. } = self {
            return args.get(1).map_or(Ok(()), check);
        }
        self.keys(args).try_for_each(check)
    }
}

/// The reply of a blocked command, written with the protocol version of its connection.
pub(crate) type BlockedReply = BoxFuture<'static, Result<ReplyWriter, CommandError>>;

type ImmediateFn = fn(&mut Session, Args<'_>, &mut ReplyWriter) -> Result<(), CommandError>;
type SharedFn = fn(&ServerState, Args<'_>, &mut ReplyWriter) -> Result<(), CommandError>;
type DataFn = fn(&mut Keyspace<'_, '_>, Args<'_>, &mut ReplyWriter) -> Result<(), CommandError>;
type BlockingFn =
    fn(&mut Session, Args<'_>, ReplyWriter, CancellationToken) -> Result<BlockedReply, CommandError>;

/// How a command runs. The arity and the client's rights have been checked by then.
#[derive(Clone, Copy)]
pub(crate) enum Handler {
    /// Replies without waiting, once the connection's earlier writes are done. An error replaces whatever it wrote.
    Immediate(ImmediateFn),
    /// Like `Immediate`, but needs no session, so it can also run within a transaction or a script.
    Shared(SharedFn),
    /// Uses the selected database. A `WRITE` command is committed together with the writes next to it in a pipeline.
    Data(DataFn),
    /// The first function may wait for a long time, and returns the writer that it was given. Its future is always run
    /// to its end, so it must end soon after the token is cancelled. That happens when the server closes the connection,
    /// and for a `BLOCKING` command also when the client does. Transactions and scripts use the second function.
    Waiting(BlockingFn, DataFn),
    /// Runs the commands that were queued since `MULTI`.
    Exec,
    /// The next argument selects a command named `NAME|SUBCOMMAND`.
    Subcommands,
}

/// An entry of the command table.
#[derive(Clone, Copy)]
pub(crate) struct Command {
    /// In lowercase.
    pub(crate) name: &'static str,
    /// The number of arguments including the name. A negative number `-n` means at least `n`.
    pub(crate) arity: i32,
    pub(crate) flags: u16,
    pub(crate) keys: KeyPositions,
    pub(crate) access: Access,
    pub(crate) handler: Handler,
    /// The position in the table, which sets it.
    pub(crate) index: usize,
}

impl Command {
    /// Defines a command without keys. `WRITE` and `READONLY` commands need that role for the selected database.
    pub(crate) const fn new(name: &'static str, arity: i32, flags: u16, handler: Handler) -> Self {
        let access = if flags & flags::WRITE != 0 {
            Access::Tree(Role::Write)
        } else if flags & flags::READONLY != 0 {
            Access::Tree(Role::Read)
        } else {
            Access::Authenticated
        };
        Self {
            name,
            arity,
            flags,
            keys: KeyPositions { first: 0, last: 0, step: 0, count_at: 0, follow_streams: false },
            access,
            handler,
            index: 0,
        }
    }

    /// Defines a [data command](Handler::Data) whose first argument is its key.
    pub(crate) const fn data(name: &'static str, arity: i32, flags: u16, run: DataFn) -> Self {
        Self::new(name, arity, flags, Handler::Data(run)).with_keys(1, 1, 1)
    }

    pub(crate) const fn with_keys(self, first: usize, last: i64, step: usize) -> Self {
        Self { keys: KeyPositions { first, last, step, ..self.keys }, ..self }
    }

    /// Declares that the argument at this position is a number of keys, which follow it.
    pub(crate) const fn with_key_count(self, count_at: usize) -> Self {
        Self { keys: KeyPositions { count_at, ..self.keys }, ..self }
    }

    /// Declares that the keys follow the word `STREAMS`, as in `XREAD`.
    pub(crate) const fn with_stream_keys(self) -> Self {
        Self { keys: KeyPositions { follow_streams: true, ..self.keys }, ..self }
    }

    pub(crate) const fn with_access(self, access: Access) -> Self {
        Self { access, ..self }
    }

    pub(crate) fn has(&self, flag: u16) -> bool {
        self.flags & flag != 0
    }

    pub(crate) fn check_arity(&self, count: usize) -> Result<(), CommandError> {
        let needed = self.arity.unsigned_abs() as usize;
        if count == needed || (self.arity < 0 && count > needed) {
            Ok(())
        } else {
            Err(CommandError::wrong_arity(self.name))
        }
    }
}
