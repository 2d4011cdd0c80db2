//! The `consume` command: runs a program for each item of a stream, in order, as a named consumer.

use std::process::{Command, Stdio};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tidewire_cluster::terminal::CommandFailure;

use super::client::{Client, wait};
use super::consumers;
use super::item_command::{CommandEnd, CommandGroup, ItemCommand, operations_of};
use super::leaving::Leave;
use super::streams::Place;

/// How long the server keeps a lease that is not renewed.
const LEASE_MILLIS: u64 = 10_000;
/// How long a claim waits for an item.
const WAIT_MILLIS: u64 = 20_000;
/// The exit status with which a command asks to be retried later (`EX_TEMPFAIL`).
const NOT_NOW: i32 = 75;
/// The delay before an item's outcome is reported again.
const REPORT_AGAIN_MILLIS: u64 = 500;
/// How often in a row a responding server may be unable to commit an item's writes before the item fails.
const MAX_COMMIT_ATTEMPTS: u32 = 20;

#[derive(Debug, Args)]
pub struct ConsumeArgs {
    /// The stream, such as mail/eu, or a pattern with * that matches several streams
    path: String,
    /// The consumer's name, under which the server stores its progress
    #[arg(long = "as", value_name = "NAME")]
    name: String,
    /// Where a new consumer starts
    #[arg(long, value_name = "beginning|now", default_value = "beginning", value_parser = ["beginning", "now"])]
    from: String,
    /// Lease each stream of the pattern separately, so that several workers can share the consumer. All of its workers
    /// must pass this flag
    #[arg(long)]
    shared: bool,
    /// Retry a failing item without limit instead of pausing the consumer. The item holds up only its own stream
    #[arg(long)]
    retry_forever: bool,
    /// A name that no other running worker uses. After a crash, a worker with the same name takes over at once
    #[arg(long, value_name = "NAME")]
    worker: Option<String>,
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

pub fn consume(args: &ConsumeArgs) -> Result<(), CommandFailure> {
    let (client, group) = (Client::new(&args.place.connection)?, Arc::new(CommandGroup::new()));
    let running = group.clone();
    let leave = Leave::listen(move || running.kill_before_exit())?;
    let path = |action: &str| consumers::path_of(&args.place, &args.name, action);
    client.exchange(("PUT", &path("")), &[], &[], subscription(args).to_string().as_bytes())?;
    let worker =
        args.worker.clone().unwrap_or_else(|| format!("tidewire consume, process {}", std::process::id()));
    let mut reclaims = args.worker.is_some();
    let wait_ms = if args.drain { 0 } else { WAIT_MILLIS };
    loop {
        let claim = json!({"worker": worker, "wait_ms": wait_ms, "item": true, "reclaim": reclaims});
        let answer = match client.post_json(&path("claim"), claim.to_string().as_bytes()) {
            Err(failure) if failure.is_servers() && !args.drain => {
                failure.with("retrying until the server responds").report();
                wait(1_000);
                continue;
            }
            answer => answer?,
        };
        reclaims = false;
        if let Some(why) = answer["paused"].as_str() {
            let paused = CommandFailure::status(409, format!("{:?} is paused: {why}", args.name));
            return Err(paused.with(&consumers::advice(&args.place, &args.name, &answer)));
        }
        if answer["next"].is_null() {
            // An item is waiting for a retry, or is leased to another worker, possibly a killed run of this command.
            let is_busy = !answer["retry_at_ms"].is_null() || !answer["held_by"].is_null();
            match (args.drain, is_busy) {
                (true, false) => return consumers::check_positions(&client, &args.place, &args.name),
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
                holder.report(&item, &Report::Release)?
            } else {
                holder.deal_with(&item, args, &group)?
            };
        }
        leave.set_busy(false);
        leave.leave();
    }
}

/// Returns the request that creates the consumer.
fn subscription(args: &ConsumeArgs) -> Value {
    let mut wanted = json!({"type": "pull-wake", "from": args.from, "lease_ttl_ms": LEASE_MILLIS});
    if args.shared {
        wanted["shared"] = true.into();
    }
    if args.path.contains('*') {
        wanted["pattern"] = args.path.as_str().into();
    } else {
        wanted["streams"] = json!([args.path]);
    }
    if args.retry_forever {
        wanted["retry_forever"] = true.into();
    }
    wanted
}

/// The outcome of an item.
enum Report<'a> {
    /// The item is done, and these operations are committed with it.
    Ack(Vec<&'a RawValue>),
    /// The item was not processed.
    Release,
    /// The attempt failed for this reason.
    Retry(String),
}

/// The body of a request that is made under a lease.
#[derive(Serialize)]
struct LeaseRequest<'a> {
    wake_id: &'a str,
    generation: u64,
    acks: Vec<Value>,
    ops: &'a [&'a RawValue],
    error: &'a str,
    /// Whether the response includes the next item.
    item: bool,
    /// Whether the lease ends with this request.
    done: bool,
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
    fn deal_with(
        &self,
        item: &Item,
        args: &ConsumeArgs,
        group: &CommandGroup,
    ) -> Result<Value, CommandFailure> {
        let value = match (&item.value, &item.value_base64) {
            (Some(text), _) => text.clone().into_bytes(),
            (None, Some(encoded)) => {
                STANDARD.decode(encoded).map_err(|error| self.client.not_understood(&error))?
            }
            (None, None) => Vec::new(),
        };
        let command = started(item, value, args, group).inspect_err(|_| {
            // This is not the item's fault. If the release fails too, the lease expires.
            _ = self.send(item, &Report::Release);
        })?;
        let end = self.watch(command)?;
        let report = match &end {
            CommandEnd::Succeeded(output) => operations_of(output).map_or_else(Report::Retry, Report::Ack),
            CommandEnd::BadOutput(reason) => Report::Retry(reason.clone()),
            CommandEnd::Failed(status) => match status.code() {
                Some(NOT_NOW) => Report::Release,
                // A service manager may have sent the signal to the command as well.
                _ if self.leave.is_wanted() => Report::Release,
                Some(code) => Report::Retry(format!("the command exited with status {code}")),
                None => Report::Retry(format!("the command was terminated: {status}")),
            },
        };
        let next = self.report(item, &report)?;
        if matches!(report, Report::Release) && !self.leave.is_wanted() {
            wait(1_000);
        }
        Ok(next)
    }

    /// Reports an item's outcome, retrying until the server responds. Returns the next item, or null if there is none
    /// or the lease has ended.
    fn report(&self, item: &Item, report: &Report<'_>) -> Result<Value, CommandFailure> {
        let has_writes = matches!(report, Report::Ack(operations) if !operations.is_empty());
        let (mut is_announced, mut refusals) = (false, 0);
        loop {
            let is_last = self.leave.is_wanted();
            let mut sent = self.send(item, report);
            if has_writes && let Err(failure) = &sent {
                // A server can be unable to commit these writes although it works, for example if they append to a
                // stream of another site. A successful renewal tells that case from an outage.
                refusals = if failure.is_servers() && self.renew().is_ok() { refusals + 1 } else { 0 };
                if !failure.is_servers() || refusals >= MAX_COMMIT_ATTEMPTS {
                    // If the cause is a lost lease or an earlier success, this request is refused as well.
                    let reason = format!("the command's writes were refused: {failure}");
                    sent = self.send(item, &Report::Retry(reason));
                }
            }
            match sent {
                Ok(mut answer) => return Ok(answer["next"].take()),
                // Another worker may have the item, or the previous response was lost.
                Err(failure) if failure.is_conflict() => {
                    // In the second case the lease is still held, and would block the next claim until it expires.
                    _ = self.post("release", &self.request());
                    return Ok(Value::Null);
                }
                Err(failure) if failure.is_servers() && !is_last => {
                    if !is_announced {
                        failure.with("the item's outcome will be reported again").report();
                    }
                    is_announced = true;
                    wait(REPORT_AGAIN_MILLIS);
                }
                Err(failure) => return Err(failure),
            }
        }
    }

    /// Waits for the command to end, renewing the lease in the meantime. Stops the command if the lease is lost.
    fn watch(&self, mut command: ItemCommand<'_>) -> Result<CommandEnd, CommandFailure> {
        let (mut waited, mut pause) = (0, 1);
        loop {
            if let Some(end) = command.poll()? {
                return Ok(end);
            }
            wait(pause);
            waited += pause;
            pause = (pause * 2).min(50);
            if waited >= LEASE_MILLIS / 4 {
                waited = 0;
                // While the server is unreachable, the command may still end in time.
                if let Some(failure) = self.renew().err().filter(|failure| !failure.is_servers()) {
                    return Err(failure.with("the command was stopped, because its lease is lost"));
                }
            }
        }
    }

    fn renew(&self) -> Result<Value, CommandFailure> {
        self.post("ack", &self.request())
    }

    fn send(&self, item: &Item, report: &Report<'_>) -> Result<Value, CommandFailure> {
        let acks = vec![json!({"stream": item.stream, "offset": item.offset})];
        let request = LeaseRequest { acks, done: self.leave.is_wanted(), ..self.request() };
        match report {
            Report::Ack(ops) => self.post("ack", &LeaseRequest { ops, item: true, ..request }),
            Report::Release => self.post("release", &request),
            Report::Retry(error) => self.post("retry", &LeaseRequest { error, ..request }),
        }
    }

    /// Returns a request that names the lease and nothing else.
    fn request(&self) -> LeaseRequest<'_> {
        let Lease { wake_id, generation, .. } = &self.lease;
        let generation = *generation;
        LeaseRequest { wake_id, generation, acks: Vec::new(), ops: &[], error: "", item: false, done: false }
    }

    fn post(&self, action: &str, request: &LeaseRequest<'_>) -> Result<Value, CommandFailure> {
        let body = serde_json::to_vec(request).expect("the request has only text, numbers and valid JSON");
        self.client.post_json(&(self.path)(action), &body)
    }
}

fn started<'a>(
    item: &Item,
    value: Vec<u8>,
    args: &ConsumeArgs,
    group: &'a CommandGroup,
) -> Result<ItemCommand<'a>, CommandFailure> {
    let Some((program, arguments)) = args.command.split_first() else {
        return Err(CommandFailure::usage("missing command after --"));
    };
    let mut command = Command::new(program);
    command
        .args(arguments)
        .env("TIDEWIRE_STREAM", &item.stream)
        .env("TIDEWIRE_OFFSET", &item.offset)
        .env("TIDEWIRE_NUMBER", item.number.to_string())
        .env("TIDEWIRE_ATTEMPT", item.attempt.to_string())
        .stdout(if args.write { Stdio::piped() } else { Stdio::inherit() });
    ItemCommand::start(command, value, group)
        .map_err(|error| CommandFailure::usage(format!("{program}: cannot be run: {error}")))
}
