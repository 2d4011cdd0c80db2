//! [`Interpreter`]: a sandboxed Lua state that runs one script after another, and keeps them compiled.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use mlua::chunk::ChunkMode;
use mlua::debug::HookTriggers;
use mlua::{Function, Lua, LuaOptions, LuaString, MultiValue, StdLib, Table, Value, VmState};
use parking_lot::Mutex;

use super::budget::{Budget, CHECK_INTERVAL, MAX_MEMORY_BYTES, convert_to_lua, out_of_memory};
use super::cache::Script;
use super::calls::CommandRunner;
use super::native::{CHUNK_NAME, RunState, error_table, raise, register};
use super::replies::ResultWriter;
use super::{bit, json, library, msgpack, strings, structs};
use crate::data::Keyspace;
use crate::error::CommandError;
use crate::protocol::{Args, ReplyWriter};

/// The most memory that an idle interpreter may hold, including its compiled scripts.
const MAX_IDLE_BYTES: usize = 4 * 1024 * 1024;
/// Lua collects all garbage whenever its memory has grown by half, which a small interpreter reaches after a few scripts.
/// An unused string of this size makes collections rarer, and takes no time to mark.
const BALLAST_BYTES: usize = 512 * 1024;

/// A script with the arguments of one call.
pub(super) struct Invocation<'a> {
    pub(super) script: &'a Script,
    pub(super) keys: Args<'a>,
    pub(super) arguments: Args<'a>,
    pub(super) may_write: bool,
}

pub(super) struct Interpreter {
    /// The read-only global variables of all scripts.
    environment: Table,
    /// The function `run` of `sandbox.lua`.
    entry: Function,
    /// The compiled scripts, by their hash.
    compiled: Table,
    state: Arc<RunState>,
    lua: Lua,
}

impl Interpreter {
    pub(super) fn new() -> Result<Self, CommandError> {
        Self::build().map_err(|error| CommandError::new(format_args!("cannot start Lua: {error}")))
    }

    fn build() -> mlua::Result<Self> {
        let lua = Lua::new_with(StdLib::TABLE | StdLib::STRING | StdLib::MATH, LuaOptions::default())?;
        let state = Arc::new(RunState {
            budget: Budget::default(),
            random: Mutex::new(fastrand::Rng::with_seed(0)),
            uses_resp3: AtomicBool::new(false),
        });
        let cjson = register(&lua, &state, json::FUNCTIONS)?;
        cjson.raw_set("null", Value::NULL)?;
        let (environment, entry): (Table, Function) =
            lua.load(include_str!("sandbox.lua")).set_name("=library").call((
                register(&lua, &state, library::HELPERS)?,
                register(&lua, &state, strings::FUNCTIONS)?,
                register(&lua, &state, library::REDIS)?,
                cjson,
                register(&lua, &state, msgpack::FUNCTIONS)?,
                register(&lua, &state, structs::FUNCTIONS)?,
                register(&lua, &state, bit::FUNCTIONS)?,
                CHECK_INTERVAL,
            ))?;
        let (counted, triggers) =
            (state.clone(), HookTriggers::new().every_nth_instruction(CHECK_INTERVAL as u32));
        // Coroutines inherit a global hook.
        lua.set_global_hook(triggers, move |_, _| {
            counted.budget.charge(CHECK_INTERVAL).map(|()| VmState::Continue)
        })?;
        lua.set_named_registry_value("ballast", lua.create_string(vec![0_u8; BALLAST_BYTES])?)?;
        Ok(Self { environment, entry, compiled: lua.create_table()?, state, lua })
    }

    /// Starts a new budget, and returns the script as a function.
    pub(super) fn compile(&self, script: &Script) -> Result<Function, CommandError> {
        self.state.budget.start();
        self.find_or_compile(script).map_err(|error| match error {
            mlua::Error::SyntaxError { message, .. } => {
                CommandError::new(format_args!("Error compiling script (new function): {message}"))
            }
            other => failure(&other),
        })
    }

    fn find_or_compile(&self, script: &Script) -> mlua::Result<Function> {
        self.lua.set_memory_limit(self.lua.used_memory() + MAX_MEMORY_BYTES)?;
        let hash = script.hash.as_str();
        if let Value::Function(function) =
            convert_to_lua(&self.lua, hash.len(), || self.compiled.raw_get(hash))?
        {
            return Ok(function);
        }
        let chunk = self.lua.load(&*script.code).set_name(CHUNK_NAME).set_mode(ChunkMode::Text);
        let function = chunk.set_environment(self.environment.clone()).into_function()?;
        self.compiled.raw_set(hash, &function)?;
        Ok(function)
    }

    /// Runs a script and writes its result or its error. Fails if the script was stopped and its writes must be dropped.
    pub(super) fn run(
        &self,
        invocation: &Invocation<'_>,
        keyspace: &mut Keyspace<'_, '_>,
        reply: &mut ReplyWriter,
    ) -> Result<(), CommandError> {
        let function = self.compile(invocation.script)?;
        self.state.random.lock().seed(keyspace.seed());
        self.state.uses_resp3.store(false, Ordering::Relaxed);
        let result = self.call(function, invocation, keyspace).and_then(|outcome| match outcome {
            (Value::String(error), Some(line)) => {
                let place = format!(" script: {}, on {CHUNK_NAME}:{line}.", invocation.script.hash);
                reply.error(&CommandError::from_text([&*error.as_bytes(), place.as_bytes()].concat()));
                Ok(())
            }
            // The only new Lua values are the names of fields such as `err`.
            (value, _) => {
                convert_to_lua(&self.lua, 0, || ResultWriter { state: &self.state, reply }.write(&value, 0))
            }
        });
        match self.state.budget.stop_reason() {
            Some(reason) => Err(reason),
            None => result.map_err(|error| failure(&error)),
        }
    }

    /// Returns the script's result, or its error and the line of that.
    fn call(
        &self,
        function: Function,
        invocation: &Invocation<'_>,
        keyspace: &mut Keyspace<'_, '_>,
    ) -> mlua::Result<(Value, Option<usize>)> {
        let runner = RefCell::new(CommandRunner::new(&self.state, invocation, keyspace));
        self.lua.scope(|scope| {
            // The keys and the arguments share the bytes of their command.
            let parameters = convert_to_lua(&self.lua, invocation.arguments.bytes.len(), || {
                let call = scope.create_function(|lua, arguments: MultiValue| {
                    runner.borrow_mut().run(lua, arguments)?.map_err(raise)
                })?;
                let protected_call = scope.create_function(|lua, arguments: MultiValue| {
                    runner.borrow_mut().run(lua, arguments)?.or_else(|error| error_table(lua, &error))
                })?;
                Ok((
                    function,
                    self.list(invocation.keys)?,
                    self.list(invocation.arguments)?,
                    call,
                    protected_call,
                ))
            })?;
            self.entry.call(parameters)
        })
    }

    fn list(&self, items: Args<'_>) -> mlua::Result<Table> {
        self.lua.create_sequence_from(items.iter().map(LuaString::wrap))
    }

    /// Collects the garbage of a large script. Returns whether the interpreter is small enough to be kept.
    pub(super) fn release_memory(&self) -> bool {
        self.lua.used_memory() <= MAX_IDLE_BYTES
            || (self.lua.gc_collect().is_ok() && self.lua.used_memory() <= MAX_IDLE_BYTES / 2)
    }
}

fn failure(error: &mlua::Error) -> CommandError {
    match error {
        mlua::Error::MemoryError(_) => out_of_memory(),
        mlua::Error::CallbackError { cause, .. } => failure(cause),
        other => CommandError::new(format_args!("the script failed, and wrote nothing: {other}")),
    }
}
