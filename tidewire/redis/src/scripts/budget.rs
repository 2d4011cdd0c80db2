//! [`Budget`]: the limits of a running script, which holds up the other writers of its tree.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::error::CommandError;

const MAX_INSTRUCTIONS: usize = 1_000_000;
pub(super) const MAX_MEMORY_BYTES: usize = 16 * 1024 * 1024;
/// Catches single instructions that are slow, such as comparisons of huge strings.
const MAX_DURATION: Duration = Duration::from_secs(2);
/// A script that has deleted this many keys is clearing a backlog, as job frameworks do. It gets the following limits, and
/// any number of instructions.
const BULK_KEYS: usize = 100;
const BULK_MEMORY_BYTES: usize = 64 * 1024 * 1024;
/// The time after which Redis, too, fails its other clients. It is well below the timeouts of links.
const BULK_DURATION: Duration = Duration::from_secs(5);
/// The additional instructions for each item of the longest reply, so that a script can loop over what it has read.
const INSTRUCTIONS_PER_ITEM: usize = 100;
/// How deeply tables may be nested in a reply or in JSON. The conversions recurse on the thread's stack.
pub(super) const MAX_DEPTH: usize = 128;
/// The number of instructions between two checks of the budget.
pub(super) const CHECK_INTERVAL: usize = 100;
/// How many bytes a library function may process for the price of one instruction.
pub(super) const BYTES_PER_INSTRUCTION: usize = 64;
/// How the error for each limit begins.
const EXCEEDED: &str = "the script exceeded its limit of";

#[derive(Default)]
struct Usage {
    instructions: usize,
    longest_reply: usize,
    deleted_keys: usize,
    started: Option<Instant>,
    stop_reason: Option<CommandError>,
}

/// What a script has used so far. Once the script is stopped, every further charge fails, so it cannot recover.
#[derive(Default)]
pub(super) struct Budget(Mutex<Usage>);

impl Budget {
    pub(super) fn start(&self) {
        *self.0.lock() = Usage { started: Some(Instant::now()), ..Usage::default() };
    }

    pub(super) fn note_reply(&self, items: usize) {
        let mut usage = self.0.lock();
        usage.longest_reply = usage.longest_reply.max(items);
    }

    /// Counts keys that the script has deleted, and raises its limits once they are many.
    pub(super) fn note_deleted(&self, lua: &mlua::Lua, keys: usize) -> mlua::Result<()> {
        let mut usage = self.0.lock();
        let before = usage.deleted_keys;
        usage.deleted_keys += keys;
        if before < BULK_KEYS && usage.deleted_keys >= BULK_KEYS {
            lua.set_memory_limit(BULK_MEMORY_BYTES)?;
        }
        Ok(())
    }

    /// Returns the error for a script whose interpreter has no more memory.
    pub(super) fn out_of_memory(&self) -> CommandError {
        out_of_memory(if self.0.lock().deleted_keys >= BULK_KEYS {
            BULK_MEMORY_BYTES
        } else {
            MAX_MEMORY_BYTES
        })
    }

    /// Counts instructions, or the equivalent work of a library function.
    pub(super) fn charge(&self, instructions: usize) -> mlua::Result<()> {
        let mut usage = self.0.lock();
        let before = usage.instructions;
        usage.instructions = before.saturating_add(instructions);
        let is_bulk = usage.deleted_keys >= BULK_KEYS;
        let max_duration = if is_bulk { BULK_DURATION } else { MAX_DURATION };
        let max_instructions = MAX_INSTRUCTIONS + usage.longest_reply * INSTRUCTIONS_PER_ITEM;
        let limit = if usage.stop_reason.is_some() {
            return Err(stopped());
        } else if usage.instructions > max_instructions && !is_bulk {
            format!("{max_instructions} instructions")
        } else if before / CHECK_INTERVAL != usage.instructions / CHECK_INTERVAL
            && usage.started.is_some_and(|started| started.elapsed() > max_duration)
        {
            format!("{} seconds", max_duration.as_secs())
        } else {
            return Ok(());
        };
        usage.stop_reason = Some(exceeded(&limit));
        Err(stopped())
    }

    pub(super) fn charge_bytes(&self, bytes: usize) -> mlua::Result<()> {
        self.charge(1 + bytes / BYTES_PER_INSTRUCTION)
    }

    /// Stops the script if a buffer that is built for it outside of Lua would be too large.
    pub(super) fn check_buffer(&self, bytes: usize) -> mlua::Result<()> {
        if bytes > MAX_MEMORY_BYTES { Err(self.stop(out_of_memory(MAX_MEMORY_BYTES))) } else { Ok(()) }
    }

    /// Stops the script, and returns the error to raise in it. The client gets the first reason.
    pub(super) fn stop(&self, reason: CommandError) -> mlua::Error {
        self.0.lock().stop_reason.get_or_insert(reason);
        stopped()
    }

    pub(super) fn stop_reason(&self) -> Option<CommandError> {
        self.0.lock().stop_reason.clone()
    }
}

fn stopped() -> mlua::Error {
    mlua::Error::runtime("the script was stopped")
}

fn exceeded(limit: &str) -> CommandError {
    CommandError::new(format_args!("{EXCEEDED} {limit}, and wrote nothing"))
}

/// Returns the message of an error that a limit has caused.
pub(super) fn exceeded_limit(error: &CommandError) -> Option<&str> {
    str::from_utf8(error.text()).ok()?.strip_prefix("ERR ").filter(|message| message.starts_with(EXCEEDED))
}

fn out_of_memory(limit: usize) -> CommandError {
    exceeded(&format!("{} MiB of memory", limit >> 20))
}
