//! [`Budget`]: the limits of a running script, which holds up the other writers of its tree.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::error::CommandError;

const MAX_INSTRUCTIONS: usize = 1_000_000;
pub(super) const MAX_MEMORY_BYTES: usize = 16 * 1024 * 1024;
/// Catches single instructions that are slow, such as comparisons of huge strings.
const MAX_DURATION: Duration = Duration::from_secs(2);
/// How deeply tables may be nested in a reply or in JSON. The conversions recurse on the thread's stack.
pub(super) const MAX_DEPTH: usize = 128;
/// The number of instructions between two checks of the budget.
pub(super) const CHECK_INTERVAL: usize = 100;
/// How many bytes a library function may process for the price of one instruction.
pub(super) const BYTES_PER_INSTRUCTION: usize = 64;

#[derive(Default)]
struct Usage {
    instructions: usize,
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

    /// Counts instructions, or the equivalent work of a library function.
    pub(super) fn charge(&self, instructions: usize) -> mlua::Result<()> {
        let mut usage = self.0.lock();
        let before = usage.instructions;
        usage.instructions = before.saturating_add(instructions);
        let limit = if usage.stop_reason.is_some() {
            return Err(stopped());
        } else if usage.instructions > MAX_INSTRUCTIONS {
            format!("{MAX_INSTRUCTIONS} instructions")
        } else if before / CHECK_INTERVAL != usage.instructions / CHECK_INTERVAL
            && usage.started.is_some_and(|started| started.elapsed() > MAX_DURATION)
        {
            format!("{} seconds", MAX_DURATION.as_secs())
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
        if bytes > MAX_MEMORY_BYTES { Err(self.stop(out_of_memory())) } else { Ok(()) }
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
    CommandError::new(format_args!("the script exceeded its limit of {limit}, and wrote nothing"))
}

pub(super) fn out_of_memory() -> CommandError {
    exceeded(&format!("{} MiB of memory", MAX_MEMORY_BYTES >> 20))
}
