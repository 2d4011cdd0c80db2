//! [`CommandRunner`]: runs the commands of `redis.call` and `redis.pcall`.

use std::sync::atomic::Ordering;

use mlua::{Lua, MultiValue, Value};

use super::budget::convert_to_lua;
use super::interpreter::Invocation;
use super::native::{RunState, as_number};
use super::replies::ReplyReader;
use crate::commands::flags::{NOSCRIPT, WRITE};
use crate::commands::{self, Command, Handler};
use crate::data::{self, Keyspace, conditions};
use crate::error::CommandError;
use crate::protocol::{Args, Protocol, ReplyWriter, Span, format_double, push_integer};

const NOT_ALLOWED: &str = "This Redis command is not allowed from script";

pub(super) struct CommandRunner<'a, 'k, 't> {
    state: &'a RunState,
    keyspace: &'a mut Keyspace<'k, 't>,
    may_write: bool,
    has_written: bool,
    /// Whether the script has asked for a key outside the site's interest, so that its writes may rest on a guess.
    has_read_unstored_key: bool,
    /// The arguments of the current command.
    bytes: Vec<u8>,
    spans: Vec<Span>,
    reply: ReplyWriter,
}

impl<'a, 'k, 't> CommandRunner<'a, 'k, 't> {
    pub(super) fn new(
        state: &'a RunState,
        invocation: &Invocation<'a>,
        keyspace: &'a mut Keyspace<'k, 't>,
    ) -> Self {
        Self {
            state,
            keyspace,
            may_write: invocation.may_write,
            has_written: false,
            has_read_unstored_key: false,
            // Enough for most commands, so that the buffers need not grow in every script.
            bytes: Vec::with_capacity(256),
            spans: Vec::with_capacity(16),
            reply: ReplyWriter::default(),
        }
    }

    /// Returns the command's reply or its error. The outer error stops the script.
    pub(super) fn run(
        &mut self,
        lua: &Lua,
        arguments: MultiValue,
    ) -> mlua::Result<Result<Value, CommandError>> {
        let state = self.state;
        self.bytes.clear();
        self.spans.clear();
        for argument in arguments {
            let start = self.bytes.len();
            match (&argument, as_number(&argument)) {
                (Value::String(text), _) => self.bytes.extend_from_slice(&text.as_bytes()),
                // These have at most 17 digits, so `format_double` would print the same.
                (Value::Integer(number), _) if number.unsigned_abs() < 1 << 53 => {
                    push_integer(&mut self.bytes, *number)
                }
                (_, Some(number)) => self.bytes.extend_from_slice(format_double(number).as_bytes()),
                _ => {
                    return Ok(Err(CommandError::new(
                        "Lua redis lib command arguments must be strings or integers",
                    )));
                }
            }
            state.budget.check_buffer(self.bytes.len())?;
            state.budget.charge_bytes(self.bytes.len() - start)?;
            self.spans.push(Span::new(start..self.bytes.len()));
        }
        match self.execute() {
            _ if self.has_written && self.has_read_unstored_key => {
                Err(state.budget.stop(data::DEPENDS_ON_UNSTORED_KEY))
            }
            Ok(()) => {
                let rest = self.reply.as_bytes();
                convert_to_lua(lua, rest.len(), || ReplyReader { lua, budget: &state.budget, rest }.read())
                    .map(Ok)
            }
            // The client repeats the whole script, so not even `pcall` may continue.
            Err(error) if error.causes_retry() => Err(state.budget.stop(error)),
            // With `pcall`, the script would hide the refusal, and its caller would take the result for a decision.
            Err(error) if conditions::is_refusal(self.keyspace.client, &error) => {
                Err(state.budget.stop(error))
            }
            Err(error) if self.has_written && self.is_unexpected(&error) => Err(state.budget.stop(error)),
            Err(error) => Ok(Err(error)),
        }
    }

    /// Returns whether the current command would have worked in Redis, which checks its memory only before a script's
    /// first write. Keeping the earlier writes could then lose a job that the script was moving.
    fn is_unexpected(&self, error: &CommandError) -> bool {
        let args = Args { bytes: &self.bytes, spans: &self.spans };
        let needs_home = ["linsert", "publish", "spublish", "xadd"].into_iter().any(|name| args.is(0, name));
        error.text().starts_with(b"OOM ")
            || self.keyspace.has_failed_read()
            || needs_home && !self.keyspace.is_single_writer()
            || commands::unsupported::explain(args).is_some()
            || data::is_about_interest(error)
    }

    fn execute(&mut self) -> Result<(), CommandError> {
        let args = Args { bytes: &self.bytes, spans: &self.spans };
        let command = self.admit(args)?;
        self.reply.clear();
        let uses_resp3 = self.state.uses_resp3.load(Ordering::Relaxed);
        self.reply.protocol = if uses_resp3 { Protocol::Resp3 } else { Protocol::Resp2 };
        self.has_read_unstored_key |= data::reads_unstored_key(self.keyspace, command, args);
        data::call(self.keyspace, command, args, &mut self.reply)?;
        if command.has(WRITE) {
            self.has_written = true;
            let client = self.keyspace.client;
            client.script_handover.lock().note(&client.server.pop_queues, client.database, command, args);
        }
        self.reply.check_size(command.name)
    }

    fn admit(&self, args: Args<'_>) -> Result<&'static Command, CommandError> {
        if args.is_empty() {
            return Err(CommandError::new("Please specify at least one argument for this redis lib call"));
        }
        let command = commands::find(args).ok_or_else(|| unknown(args))?;
        if command.check_arity(args.len()).is_err() {
            return Err(CommandError::new("Wrong number of args calling Redis command from script"));
        }
        if command.has(NOSCRIPT) {
            return Err(CommandError::new(NOT_ALLOWED));
        }
        // Redis allows these, so the error names the command.
        let needs_connection = matches!(command.handler, Handler::Immediate(_)) && command.name != "time";
        if needs_connection || command.name == "flushdb" {
            return Err(CommandError::new(format_args!("{NOT_ALLOWED}: '{}'", command.name)));
        }
        let client = self.keyspace.client;
        let tree = client.tree.identity().tree.as_str();
        if client.rights.check(command, tree).is_err() {
            client.rights.reloaded(&client.server.tokens)?.check(command, tree)?;
        }
        if command.has(WRITE) && !self.may_write {
            return Err(CommandError::new("Write commands are not allowed from read-only scripts."));
        }
        if command.has(WRITE) {
            conditions::check_site(client)?;
        }
        if command.name == "xread" {
            data::check_read_in_script(args)?;
        }
        Ok(command)
    }
}

/// Starts with the text of Redis, and adds the name of the command, with an alternative if there is one.
fn unknown(args: Args<'_>) -> CommandError {
    const START: &[u8] = b"ERR Unknown Redis command called from script: ";
    let error = commands::unknown(args);
    CommandError::from_text([START, error.text().strip_prefix(b"ERR ").unwrap_or(error.text())].concat())
}
