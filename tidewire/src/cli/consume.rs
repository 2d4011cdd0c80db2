//! The `consume` command: runs a program for each item of a stream, in order, as a named consumer.

use std::io::Write;
use std::process::{Child, Command, Stdio};
use std::thread::JoinHandle;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use serde::Deserialize;
use serde_json::{Value, json};

use super::client::{Client, wait};
use super::leaving::Leave;
use super::streams::Place;
use super::{CommandFailure, consumers};

/// How long the server keeps a lease that is not renewed.
const LEASE_MILLIS: u64 = 10_000;
/// How long a claim waits for an item.
const WAIT_MILLIS: u64 = 20_000;
/// The exit status with which a command asks to be retried later (`EX_TEMPFAIL`).
const NOT_NOW: i32 = 75;

#[derive(Debug, Args)]
pub(crate) struct ConsumeArgs {
    /// The stream, such as mail/eu, or a pattern with * that matches several streams
    path: String,
    /// The consumer's name, under which the server stores its progress
    #[arg(long = "as", value_name = "NAME")]
    name: String,
    /// Where a new consumer starts
    #[arg(long, value_name = "beginning|now", default_value = "beginning", value_parser = ["beginning", "now"])]
    from: String,
    /// Exit when no items are left, instead of waiting for more
    #[arg(long)]
    drain: bool,
    /// Commit the command's output atomically with the acknowledgement of the item. The command prints one batch
    /// operation per line, such as {"op":"set","key":"k","value":"v"}
    #[arg(long)]
    write: bool,
    #[command(flatten)]
    place: Place,
    /// The command to run, with the item on its standard input. Exit status 0 acknowledges the item, 75 postpones it,
    /// and any other status counts as a failure and retries it
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
}

/// The lease that the server returns for a claim.
#[derive(Deserialize)]
struct Lease {
    wake_id: String,
    generation: u64,
    token: String,
}

#[derive(Deserialize)]
struct Item {
    stream: String,
    offset: String,
    number: u64,
    attempt: u32,
    value: Option<String>,
    value_base64: Option<String>,
}

pub(crate) fn consume(args: &ConsumeArgs) -> Result<(), CommandFailure> {
    let (client, leave) = (Client::new(&args.place.connection)?, Leave::listen()?);
    let path = |action: &str| consumers::path_of(&args.place, &args.name, action);
    let mut wanted = json!({"type": "pull-wake", "from": args.from, "lease_ttl_ms": LEASE_MILLIS});
    if args.path.contains('*') {
        wanted["pattern"] = args.path.as_str().into();
    } else {
        wanted["streams"] = json!([args.path]);
    }
    client.exchange(("PUT", &path("")), &[], &[], wanted.to_string().as_bytes())?;
    let worker = format!("tidewire consume, process {}", std::process::id());
    let wait_ms = if args.drain { 0 } else { WAIT_MILLIS };
    loop {
        let claim = json!({"worker": worker, "wait_ms": wait_ms, "item": true});
        let answer = match client.post_json(&path("claim"), claim.to_string().as_bytes()) {
            Err(failure) if failure.is_servers() && !args.drain => {
                failure.with("retrying until the server responds").report();
                wait(1_000);
                continue;
            }
            answer => answer?,
        };
        if let Some(why) = answer["paused"].as_str() {
            let said = format!(
                "{0:?} is paused: {why}; run `tidewire consumers skip {0}` to skip the item, \
                 or `resume` to retry it",
                args.name
            );
            return Err(CommandFailure::status(409, said));
        }
        if answer["next"].is_null() {
            // An item is waiting for a retry, or is leased to another worker, possibly a killed run of this command.
            let is_busy = !answer["retry_at_ms"].is_null() || !answer["held_by"].is_null();
            match (args.drain, is_busy) {
                (true, false) => return Ok(()),
                (true, true) => wait(500),
                (false, _) => {}
            }
            continue;
        }
        let not_understood = |error: serde_json::Error| client.not_understood(&error);
        let lease = Lease::deserialize(&answer).map_err(not_understood)?;
        leave.set_busy(true);
        let holder = Holder { client: client.showing(&lease.token), lease, path: &path, leave: &leave };
        let mut next = answer["next"].clone();
        while !next.is_null() {
            let item = Item::deserialize(&next).map_err(not_understood)?;
            next = if leave.is_wanted() {
                holder.end("release", &item, &json!({}))?
            } else {
                holder.deal_with(&item, args)?
            };
        }
        leave.set_busy(false);
        leave.leave();
    }
}

/// A worker that holds the lease on the next items.
struct Holder<'a> {
    client: Client,
    lease: Lease,
    path: &'a dyn Fn(&str) -> String,
    leave: &'a Leave,
}

impl Holder<'_> {
    /// Runs the command for an item and returns the next item.
    fn deal_with(&self, item: &Item, args: &ConsumeArgs) -> Result<Value, CommandFailure> {
        let value = match (&item.value, &item.value_base64) {
            (Some(text), _) => text.clone().into_bytes(),
            (None, Some(encoded)) => {
                STANDARD.decode(encoded).map_err(|error| self.client.not_understood(&error))?
            }
            (None, None) => Vec::new(),
        };
        let mut child = started(item, args)?;
        let (input, output) = (child.stdin.take(), child.stdout.take());
        // Use threads for the pipes, so that the lease is renewed while the command reads slowly or writes a lot. The
        // command does not have to read its item.
        let fed = beside(move || input.map(|mut input| input.write_all(&value)));
        let printed = beside(move || output.map_or(Ok(String::new()), std::io::read_to_string));
        let status = self.watch(&mut child)?;
        let _read = fed.join();
        let printed = printed.join().unwrap_or_else(|_| Ok(String::new()))?;
        let said = match status.code() {
            Some(code) => format!("the command exited with status {code}"),
            None => format!("the command was terminated: {status}"),
        };
        let operations: Result<Vec<Value>, _> = printed.lines().map(serde_json::from_str).collect();
        let (action, more) = match (status.code(), operations) {
            (Some(0), Ok(ops)) => ("ack", json!({"item": true, "ops": ops})),
            (Some(0), Err(error)) => (
                "retry",
                json!({"error": format!("cannot parse the command's output as operations: {error}")}),
            ),
            (Some(NOT_NOW), _) => ("release", json!({})),
            // The signal went to the command as well.
            _ if self.leave.is_wanted() => ("release", json!({})),
            _ => ("retry", json!({"error": said})),
        };
        let next = self.end(action, item, &more)?;
        if action == "release" && !self.leave.is_wanted() {
            wait(1_000);
        }
        Ok(next)
    }

    /// Reports an item's outcome, retrying until the server responds. Returns the next item, or null if there is none
    /// or the lease has ended.
    fn end(&self, action: &str, item: &Item, more: &Value) -> Result<Value, CommandFailure> {
        let mut is_lost = false;
        loop {
            let (mut more, is_last) = (more.clone(), self.leave.is_wanted());
            if is_last {
                more["done"] = true.into();
            }
            match self.say(action, Some(item), more) {
                Ok(mut answer) => return Ok(answer["next"].take()),
                // Another worker may have the item, or the previous response was lost.
                Err(failure) if failure.is_conflict() => return Ok(Value::Null),
                Err(failure) if failure.is_servers() && !is_last => {
                    if !is_lost {
                        failure.with("the item's outcome will be reported when the server responds").report();
                    }
                    is_lost = true;
                    wait(500);
                }
                Err(failure) => return Err(failure),
            }
        }
    }

    /// Waits for the command to exit, renewing the lease in the meantime.
    fn watch(&self, child: &mut Child) -> Result<std::process::ExitStatus, CommandFailure> {
        let (mut waited, mut pause) = (0, 1);
        loop {
            if let Some(status) = child.try_wait()? {
                return Ok(status);
            }
            wait(pause);
            waited += pause;
            pause = (pause * 2).min(50);
            if waited >= LEASE_MILLIS / 4 {
                waited = 0;
                match self.say("ack", None, json!({})) {
                    // The command may still end in time.
                    Err(failure) if failure.is_servers() => {}
                    Err(failure) => {
                        let _gone = child.kill();
                        child.wait()?;
                        return Err(
                            failure.with("the command was stopped, because another worker may have its item")
                        );
                    }
                    Ok(_) => {}
                }
            }
        }
    }

    fn say(&self, action: &str, item: Option<&Item>, mut more: Value) -> Result<Value, CommandFailure> {
        let Lease { wake_id, generation, .. } = &self.lease;
        more["wake_id"] = wake_id.as_str().into();
        more["generation"] = (*generation).into();
        if let Some(Item { stream, offset, .. }) = item {
            more["acks"] = json!([{"stream": stream, "offset": offset}]);
        }
        self.client.post_json(&(self.path)(action), more.to_string().as_bytes())
    }
}

/// Runs `work` on a new thread.
fn beside<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    #[expect(clippy::disallowed_methods, reason = "the command line has no runtime")]
    std::thread::spawn(work)
}

fn started(item: &Item, args: &ConsumeArgs) -> Result<Child, CommandFailure> {
    let Some((program, arguments)) = args.command.split_first() else {
        return Err(CommandFailure::usage("missing command after --"));
    };
    let mut started = Command::new(program);
    started
        .args(arguments)
        .env("TIDEWIRE_STREAM", &item.stream)
        .env("TIDEWIRE_OFFSET", &item.offset)
        .env("TIDEWIRE_NUMBER", item.number.to_string())
        .env("TIDEWIRE_ATTEMPT", item.attempt.to_string())
        .stdin(Stdio::piped())
        .stdout(if args.write { Stdio::piped() } else { Stdio::inherit() });
    started.spawn().map_err(|error| CommandFailure::usage(format!("{program}: cannot be run: {error}")))
}
