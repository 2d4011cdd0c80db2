//! [`ItemCommand`]: one run of the program that `consume` starts for an item, or `watch` for a batch, with all processes that it starts.

use std::io::{self, Read, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdout, Command, ExitStatus, Stdio};
use std::thread::JoinHandle;

use parking_lot::{Mutex, MutexGuard};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};
use serde_json::value::RawValue;
use tidewire_core::limits::MAX_BATCH_OPERATIONS;

/// The most output that is read for one item. A server with default settings accepts an eighth of this.
const MAX_OUTPUT_BYTES: u64 = 64 << 20;
/// Remembers the last line of its input, and kills the process group with that number when the input ends.
const WATCHDOG: &str =
    r#"group=; while read -r line; do group=$line; done; [ -z "$group" ] || kill -9 "-$group""#;

/// The captured output of a command, or the reason why it could not be read.
type Output = Result<Vec<u8>, String>;

/// The process group of the running command, which must not outlive this process.
///
/// The command has its own group, so signals for `consume` do not reach it. To cover every way in which `consume` can
/// end, including SIGKILL, a small shell process waits for the end of a pipe and then kills the group.
#[derive(Debug)]
pub(super) struct CommandGroup {
    running: Mutex<Option<Pid>>,
    /// `None` on a system without a shell.
    watchdog: Option<Child>,
}

impl CommandGroup {
    pub(super) fn new() -> Self {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", WATCHDOG]).process_group(0);
        let watchdog = shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().ok();
        Self { running: Mutex::default(), watchdog }
    }

    /// Kills the running command and its children. Call this just before the process exits: it keeps the lock, so that
    /// no other command can start meanwhile.
    pub(super) fn kill_before_exit(&self) {
        kill_group(*MutexGuard::leak(self.running.lock()));
    }

    /// Starts a command in a new process group. The lock makes a signal wait until the group is known.
    fn spawn(&self, command: &mut Command) -> io::Result<Child> {
        let mut running = self.running.lock();
        let child = command.process_group(0).spawn()?;
        self.set(&mut running, Some(Pid::from_child(&child)));
        Ok(child)
    }

    fn set(&self, running: &mut Option<Pid>, group: Option<Pid>) {
        *running = group;
        if let Some(mut pipe) = self.watchdog.as_ref().and_then(|watchdog| watchdog.stdin.as_ref()) {
            let number = group.map_or_else(String::new, |group| group.as_raw_nonzero().to_string());
            // Commands still run if the watchdog was killed.
            _ = pipe.write_all(format!("{number}\n").as_bytes());
        }
    }
}

fn kill_group(group: Option<Pid>) {
    if let Some(group) = group {
        // This fails only if none of the processes is left.
        _ = kill_process_group(group, Signal::KILL);
    }
}

/// A running command. Dropping it kills the command and its children, unless it has succeeded.
pub(super) struct ItemCommand<'a> {
    child: Child,
    group: &'a CommandGroup,
    /// The thread that reads the standard output, until it has ended.
    reader: Option<JoinHandle<(Output, ChildStdout)>>,
    output: Vec<u8>,
    has_succeeded: bool,
}

/// How a command ended.
#[derive(Debug)]
pub(super) enum CommandEnd {
    /// It exited with status 0. Contains its output, if that was captured.
    Succeeded(Vec<u8>),
    /// It exited with another status, or was terminated by a signal.
    Failed(ExitStatus),
    /// Its output could not be read for this reason.
    BadOutput(String),
}

impl<'a> ItemCommand<'a> {
    /// Starts `command` in a new process group, with `input` on its standard input.
    pub(super) fn start(mut command: Command, input: Vec<u8>, group: &'a CommandGroup) -> io::Result<Self> {
        let mut child = group.spawn(command.stdin(Stdio::piped()))?;
        // Use threads for the pipes, so that the lease is renewed while the command reads slowly or writes a lot. The
        // command does not have to read its item, so nothing waits for the thread that feeds it.
        let stdin = child.stdin.take();
        on_thread(move || stdin.map(|mut stdin| stdin.write_all(&input)));
        // The reader returns the pipe. Closing it at the limit would end the command with a misleading SIGPIPE.
        let reader =
            child.stdout.take().map(|mut stdout| on_thread(move || (read_output(&mut stdout), stdout)));
        Ok(Self { child, group, reader, output: Vec::new(), has_succeeded: false })
    }

    /// Returns how the command ended, or `None` while it runs. A successful command has ended only when its captured
    /// output is closed, because one of its children may still be printing.
    pub(super) fn poll(&mut self) -> io::Result<Option<CommandEnd>> {
        // Leave the process unreaped, so that no other process can get the number of its group.
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        let exited = waitid(WaitId::Pid(Pid::from_child(&self.child)), options)?;
        let has_failed = exited.as_ref().is_some_and(|exited| exited.exit_status() != Some(0));
        if let Some(reader) = self.reader.take_if(|reader| reader.is_finished()) {
            match reader
                .join()
                .map_or_else(|_| Err("cannot read the command's output".to_owned()), |(read, _)| read)
            {
                Ok(output) => self.output = output,
                Err(reason) => return Ok(Some(CommandEnd::BadOutput(reason))),
            }
        }
        if has_failed {
            return Ok(Some(CommandEnd::Failed(self.reap()?)));
        }
        self.has_succeeded = exited.is_some() && self.reader.is_none();
        Ok(self.has_succeeded.then(|| CommandEnd::Succeeded(std::mem::take(&mut self.output))))
    }

    fn reap(&mut self) -> io::Result<ExitStatus> {
        if !self.has_succeeded {
            // The item will be delivered again, so nothing may continue to work on it.
            kill_group(*self.group.running.lock());
            // The command itself may have moved to another group.
            self.child.kill()?;
        }
        self.group.set(&mut self.group.running.lock(), None);
        self.child.wait()
    }
}

impl Drop for ItemCommand<'_> {
    fn drop(&mut self) {
        _ = self.reap();
    }
}

/// Reads a command's output, up to the limit.
fn read_output(stdout: impl Read) -> Output {
    let mut output = Vec::new();
    let read = stdout.take(MAX_OUTPUT_BYTES + 1).read_to_end(&mut output);
    read.map_err(|error| format!("cannot read the command's output: {error}"))?;
    if output.len() as u64 > MAX_OUTPUT_BYTES {
        return Err(format!("the command printed more than {} MiB for one item", MAX_OUTPUT_BYTES >> 20));
    }
    Ok(output)
}

/// Splits a command's output into one JSON value per line. The server checks that the values are operations.
pub(super) fn operations_of(output: &[u8]) -> Result<Vec<&RawValue>, String> {
    let text = std::str::from_utf8(output).map_err(|error| {
        format!("the command's output is not UTF-8 ({error}); use value_base64 for binary data")
    })?;
    let mut operations = Vec::new();
    for (index, line) in text.lines().enumerate() {
        if index == MAX_BATCH_OPERATIONS {
            return Err(format!(
                "the command printed more than {MAX_BATCH_OPERATIONS} operations for one item"
            ));
        }
        operations.push(serde_json::from_str(line).map_err(|error| {
            format!("cannot parse line {} of the command's output as an operation: {error}", index + 1)
        })?);
    }
    Ok(operations)
}

fn on_thread<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    #[expect(clippy::disallowed_methods, reason = "the command line has no runtime")]
    std::thread::spawn(work)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endless_output_is_read_only_up_to_the_limit() {
        let reason = read_output(io::repeat(b'x')).expect_err("it has no end");
        assert!(reason.contains("more than 64 MiB"), "{reason}");
    }

    #[test]
    fn bad_output_is_refused_with_its_cause() {
        let many = "{}\n".repeat(MAX_BATCH_OPERATIONS + 1);
        for (output, cause) in
            [(&b"\xff\n"[..], "not UTF-8"), (b"{}\ndone\n", "line 2"), (many.as_bytes(), "10000 operations")]
        {
            let reason = operations_of(output).expect_err(cause);
            assert!(reason.contains(cause), "{reason}");
        }
        assert_eq!(operations_of(&many.as_bytes()[3..]).expect("at the limit").len(), MAX_BATCH_OPERATIONS);
    }
}
