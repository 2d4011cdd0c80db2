//! [`Budget`]: the limits of a running script, which holds up the other writers of its tree.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use mlua::Lua;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::error::CommandError;

pub(super) const MAX_MEMORY_BYTES: usize = 64 * 1024 * 1024;
/// The most data that is converted to Lua values between two checks of the memory limit. It takes at most a few MiB there.
const MAX_UNCHECKED_INPUT_BYTES: usize = 16 * 1024;
/// The time after which Redis, too, fails its other clients. It is well below the timeouts of links.
const MAX_DURATION: Duration = Duration::from_secs(5);
/// The most work of one library call. A call cannot be interrupted, so a larger one could outlast the script's time.
const MAX_CALL_INSTRUCTIONS: usize = MAX_MEMORY_BYTES / BYTES_PER_INSTRUCTION;
/// Keeps a script from flooding the log.
const MAX_LOG_LINES: usize = 1000;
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
    log_lines: usize,
    started: Option<Instant>,
    stop_reason: Option<CommandError>,
}

/// What a script has used so far. Once the script is stopped, every further charge fails, so it cannot recover.
#[derive(Default)]
pub(super) struct Budget {
    /// The instructions until the next check, which is zero once the script is stopped. Only the script's thread uses it,
    /// so most charges need neither a lock nor an atomic update.
    until_check: AtomicUsize,
    usage: Mutex<Usage>,
}

impl Budget {
    pub(super) fn start(&self) {
        *self.usage.lock() = Usage { started: Some(Instant::now()), ..Usage::default() };
        self.until_check.store(CHECK_INTERVAL, Ordering::Relaxed);
    }

    /// Counts a line for the log, and returns whether it may be written.
    pub(super) fn admit_log_line(&self) -> bool {
        let mut usage = self.usage.lock();
        usage.log_lines += 1;
        usage.log_lines <= MAX_LOG_LINES
    }

    /// Counts instructions, or the equivalent work of a library function, and checks the time at intervals.
    #[inline]
    pub(super) fn charge(&self, instructions: usize) -> mlua::Result<()> {
        let left = self.until_check.load(Ordering::Relaxed).saturating_sub(instructions);
        self.until_check.store(left, Ordering::Relaxed);
        if left > 0 { Ok(()) } else { self.check(instructions) }
    }

    fn check(&self, instructions: usize) -> mlua::Result<()> {
        let mut usage = self.usage.lock();
        let is_late = usage.started.is_some_and(|started| started.elapsed() > MAX_DURATION);
        if is_late || instructions > MAX_CALL_INSTRUCTIONS {
            usage.stop_reason.get_or_insert_with(|| exceeded(&format!("{} seconds", MAX_DURATION.as_secs())));
        }
        if usage.stop_reason.is_some() {
            return Err(stopped());
        }
        self.until_check.store(CHECK_INTERVAL, Ordering::Relaxed);
        Ok(())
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
        self.usage.lock().stop_reason.get_or_insert(reason);
        self.until_check.store(0, Ordering::Relaxed);
        stopped()
    }

    pub(super) fn stop_reason(&self) -> Option<CommandError> {
        self.usage.lock().stop_reason.clone()
    }
}

/// Creates Lua values from `input_bytes` of data. If the data is small, the memory limit is checked only at the end.
///
/// While a limit is set, `mlua` wraps each new string and each assignment to a table in a protected call, which takes
/// several times as long as the operation itself. A limit must be set, and `convert` must not run any Lua code.
pub(super) fn convert_to_lua<T>(
    lua: &Lua,
    input_bytes: usize,
    convert: impl FnOnce() -> mlua::Result<T>,
) -> mlua::Result<T> {
    if input_bytes > MAX_UNCHECKED_INPUT_BYTES {
        return convert();
    }
    let limit = lua.set_memory_limit(0)?;
    let converted = convert();
    lua.set_memory_limit(limit)?;
    if lua.used_memory() > limit {
        return Err(mlua::Error::MemoryError("not enough memory".to_owned()));
    }
    converted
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

pub(super) fn out_of_memory() -> CommandError {
    exceeded(&format!("{} MiB of memory", MAX_MEMORY_BYTES >> 20))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn every_charge_fails_once_a_script_is_stopped_or_found_late() {
        let budget = Budget::default();
        budget.start();
        assert!(budget.charge(1).is_ok());
        drop(budget.stop(out_of_memory()));
        assert!(budget.charge(0).is_err() && budget.charge(1).is_err());
        budget.start();
        assert!((0..3 * CHECK_INTERVAL).all(|_| budget.charge(1).is_ok()));
        tokio::time::advance(2 * MAX_DURATION).await;
        assert!((0..CHECK_INTERVAL).any(|_| budget.charge(1).is_err()));
        assert!(budget.charge(0).is_err());
    }

    #[test]
    fn a_conversion_of_any_size_respects_and_restores_the_memory_limit() {
        for input_bytes in [MAX_UNCHECKED_INPUT_BYTES, MAX_UNCHECKED_INPUT_BYTES + 1] {
            let lua = Lua::new();
            let limit = lua.used_memory() + 100_000;
            lua.set_memory_limit(limit).expect("supported");
            let convert =
                |bytes: usize| convert_to_lua(&lua, input_bytes, || lua.create_string(vec![0; bytes]));
            assert!(convert(1_000).is_ok());
            assert!(matches!(convert(200_000), Err(mlua::Error::MemoryError(_))));
            assert_eq!(lua.set_memory_limit(0).expect("supported"), limit);
        }
    }
}
