//! The `consumers` commands: show and manage the named consumers of streams.

use std::io::Write;

use clap::Subcommand;
use serde_json::{Value, json};
use tidewire_cluster::admin::AdminRequest;
use tidewire_cluster::admin::streams::{ConsumerHome, MoveConsumer, MovedStreams, TakeConsumerOver};
use tidewire_cluster::status::TreeStatus;
use tidewire_cluster::terminal::CommandFailure;
use tidewire_core::clock::{SystemClock, WallClock};

use super::Table;
use super::client::{Client, Connection, segment};
use super::streams::Place;
use super::table::seconds_for_people;

#[derive(Debug, Subcommand)]
pub enum ConsumersCommand {
    /// List the consumers of a tree with their state
    List {
        #[command(flatten)]
        place: Place,
    },
    /// Show a consumer's position in each of its streams
    Show {
        /// The consumer's name
        #[arg(allow_hyphen_values = true)]
        name: String,
        #[command(flatten)]
        place: Place,
    },
    /// Pause a consumer after its current item
    Pause {
        /// The consumer's name
        #[arg(allow_hyphen_values = true)]
        name: String,
        /// The reason, shown to other operators
        #[arg(long, default_value = "")]
        reason: String,
        #[command(flatten)]
        place: Place,
    },
    /// Resume a consumer at the item where it stopped
    Resume {
        /// The consumer's name
        #[arg(allow_hyphen_values = true)]
        name: String,
        /// From now on, retry failing items without limit instead of pausing
        #[arg(long)]
        retry_forever: bool,
        #[command(flatten)]
        place: Place,
    },
    /// Skip the item at which a consumer stopped, or the items that were trimmed before it processed them
    Skip {
        /// The consumer's name
        #[arg(allow_hyphen_values = true)]
        name: String,
        /// Skip the failing item or the trimmed items of this stream
        #[arg(long, value_name = "PATH")]
        stream: Option<String>,
        /// The reason, shown to other operators
        #[arg(long, default_value = "")]
        reason: String,
        #[command(flatten)]
        place: Place,
    },
    /// Move a consumer to another position in a stream; items may be processed again
    Restart {
        /// The consumer's name
        #[arg(allow_hyphen_values = true)]
        name: String,
        /// The stream
        stream: String,
        /// Resume after this offset; by default, start with the first item
        #[arg(long, value_name = "OFFSET", default_value = "-1", allow_hyphen_values = true)]
        from: String,
        #[command(flatten)]
        place: Place,
    },
    /// Move a consumer's home from this site to another, which then grants its leases
    Move {
        /// The consumer's name
        #[arg(allow_hyphen_values = true)]
        name: String,
        /// The cluster.id of the new home
        #[arg(long, value_name = "SITE")]
        to: String,
        /// The tree that contains the consumer
        #[arg(long)]
        tree: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Make this site the home of a consumer whose home is permanently lost and sealed
    Failover {
        /// The consumer's name
        #[arg(allow_hyphen_values = true)]
        name: String,
        /// The tree that contains the consumer
        #[arg(long)]
        tree: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Remove a consumer and its progress; its streams are kept
    Remove {
        /// The consumer's name
        #[arg(allow_hyphen_values = true)]
        name: String,
        #[command(flatten)]
        place: Place,
    },
}

/// Returns the API path of a consumer, or of one of its actions.
pub(super) fn path_of(place: &Place, name: &str, action: &str) -> String {
    let (path, name) = (place.path_of("__ds/subscriptions"), segment(name));
    if action.is_empty() { format!("{path}/{name}") } else { format!("{path}/{name}/{action}") }
}

/// Returns the commands with which a paused consumer continues. `cause` is the server's description of the pause.
pub(super) fn advice(place: &Place, name: &str, cause: &Value) -> String {
    let command = |verb: &str, operands: &[&str]| {
        let mut words = vec!["tidewire", "consumers", verb];
        words.extend(place.tree.iter().flat_map(|tree| ["--tree", tree]));
        words.extend(operands.iter().any(|operand| operand.starts_with('-')).then_some("--"));
        words.extend(operands);
        words.into_iter().map(shell_word).collect::<Vec<_>>().join(" ")
    };
    if cause["lost_keys"] == true {
        format!("run `{}` to continue after the removed keys", command("skip", &[name]))
    } else if let Some(stream) = cause["fell_off_in"].as_str() {
        let restart = command("restart", &[name, stream]);
        format!("run `{restart}` to continue with the first item that the stream still has")
    } else if cause["failed_in"].is_string() {
        let (skip, resume) = (command("skip", &[name]), command("resume", &[name]));
        format!("run `{skip}` to skip the item, or `{resume}` to retry it")
    } else {
        format!("run `{}` to continue", command("resume", &[name]))
    }
}

/// Fails if a consumer has lost its position in a stream. One that retries forever then only seems to be drained.
pub(super) fn check_positions(client: &Client, place: &Place, name: &str) -> Result<(), CommandFailure> {
    let consumer = client.json(&path_of(place, name, ""), &[])?;
    let stuck = &consumer["stuck_streams"][0];
    if stuck["position_lost"] != true {
        return Ok(());
    }
    let message = format!("{name:?} has lost its position in {}: {}", stuck["path"], text(&stuck["error"]));
    Err(CommandFailure::status(409, message)
        .with("use `tidewire consumers skip --stream` or `tidewire consumers restart`"))
}

/// Quotes a word for the shell, if it needs that.
fn shell_word(word: &str) -> String {
    if word.chars().all(|letter| letter.is_alphanumeric() || "-_./:@".contains(letter)) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

pub fn run(command: &ConsumersCommand, out: &mut dyn Write) -> Result<(), CommandFailure> {
    match command {
        ConsumersCommand::List { place } => list(place, out),
        ConsumersCommand::Show { name, place } => show(name, place, out),
        ConsumersCommand::Pause { name, reason, place } => {
            order(place, name, "pause", &json!({"reason": reason}), out)
        }
        ConsumersCommand::Resume { name, retry_forever, place } => {
            let request = if *retry_forever { json!({"retry_forever": true}) } else { json!({}) };
            order(place, name, "resume", &request, out)
        }
        ConsumersCommand::Skip { name, stream, reason, place } => {
            order(place, name, "skip", &json!({"reason": reason, "stream": stream}), out)
        }
        ConsumersCommand::Restart { name, stream, from, place } => {
            order(place, name, "restart", &json!({"stream": stream, "offset": from}), out)
        }
        ConsumersCommand::Move { name, to, tree, connection } => change_home(
            connection,
            &MoveConsumer { tree: tree.clone(), name: name.clone(), to: to.clone() },
            out,
        ),
        ConsumersCommand::Failover { name, tree, connection } => {
            change_home(connection, &TakeConsumerOver { tree: tree.clone(), name: name.clone() }, out)
        }
        ConsumersCommand::Remove { name, place } => {
            let client = Client::new(&place.connection)?;
            // The protocol allows removing an unknown consumer, but the command reports it as an error.
            client.json(&path_of(place, name, ""), &[])?;
            client.exchange(("DELETE", &path_of(place, name, "")), &[], &[], b"").map(drop)
        }
    }
}

fn order(
    place: &Place,
    name: &str,
    action: &str,
    about: &Value,
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    let client = Client::new(&place.connection)?;
    let answer = client.post_json(&path_of(place, name, action), about.to_string().as_bytes());
    let answer = answer.map_err(|failure| {
        // A consumer that has lost its position refuses the commands that cannot help it.
        let consumer = failure.is_conflict().then(|| client.json(&path_of(place, name, ""), &[]));
        match consumer {
            Some(Ok(consumer)) if consumer["now"]["fell_off_in"].is_string() => {
                failure.with(&advice(place, name, &consumer["now"]))
            }
            _ => failure,
        }
    })?;
    if let Some(skipped) = answer["skipped"].as_str() {
        writeln!(out, "{skipped}")?;
    }
    Ok(())
}

fn change_home(
    connection: &Connection,
    request: &impl AdminRequest<Response = ConsumerHome>,
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    let client = Client::new(connection)?;
    let reply = client.call(request)?;
    if connection.json {
        writeln!(out, "{}", reply.json)?;
    } else {
        let ConsumerHome { consumer, home, changed, .. } = reply.parse()?;
        let when = if changed { "now" } else { "already" };
        writeln!(out, "{home} is {when} the home of {consumer}")?;
    }
    Ok(())
}

/// Reports what became of the consumers of streams that changed their home. Standard output lists only the streams.
pub(super) fn report_moved(moved: MovedStreams) {
    let notes = moved
        .consumers
        .into_iter()
        .map(|name| format!("the consumer {} has changed its home too", Value::from(name)));
    for note in notes.chain(moved.warning) {
        CommandFailure::usage(note).report();
    }
}

/// Builds the table of consumers whose items wait without a worker.
pub(super) fn unattended_table(trees: &[TreeStatus]) -> Table {
    let mut table = Table::new(["CONSUMER WITHOUT WORKER", "TREE", "PENDING ITEMS", "LAST WORKER"]);
    for tree in trees {
        for consumer in &tree.consumers_without_worker {
            let last = last_worker(consumer.last_worker.as_deref(), consumer.worker_left_ms);
            table.row([consumer.name.clone(), tree.name.clone(), consumer.pending_items.to_string(), last]);
        }
    }
    table
}

fn last_worker(worker: Option<&str>, left_ms: Option<u64>) -> String {
    let Some((worker, left_ms)) = worker.zip(left_ms) else { return "none so far".to_owned() };
    let seconds = SystemClock.now_millis().saturating_sub(left_ms) / 1_000;
    format!("{worker}, left {} ago", seconds_for_people(seconds))
}

fn text(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| if value.is_null() { String::new() } else { value.to_string() }, str::to_owned)
}

fn list(place: &Place, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let client = Client::new(&place.connection)?;
    let mut table = Table::new(["NAME", "HOME", "STATE", "ABOUT"]);
    let mut after: Option<String> = None;
    loop {
        let query = Vec::from_iter(after.as_ref().map(|after| ("after", after.as_bytes())));
        let page = client.json(&place.path_of("__ds/subscriptions"), &query)?;
        for consumer in page["subscriptions"].as_array().into_iter().flatten() {
            if place.connection.json {
                writeln!(out, "{consumer}")?;
                continue;
            }
            let now = &consumer["now"];
            let about = ["reason", "error", "holder"].into_iter().map(|name| text(&now[name]));
            let stuck = consumer["stuck_streams"][0]["path"].as_str().map(|path| format!("stuck in {path}"));
            let about = about.chain(stuck).find(|text| !text.is_empty()).unwrap_or_else(|| {
                let last = last_worker(consumer["last_worker"].as_str(), consumer["worker_left_ms"].as_u64());
                let pending = now["pending_items"].as_u64();
                pending.map(|items| format!("{items} pending; last worker: {last}")).unwrap_or_default()
            });
            table.row([text(&consumer["id"]), text(&consumer["home"]), text(&now["state"]), about]);
        }
        after = page["next"].as_str().map(str::to_owned);
        if after.is_none() {
            break;
        }
    }
    if !place.connection.json {
        write!(out, "{table}")?;
    }
    Ok(())
}

fn show(name: &str, place: &Place, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let client = Client::new(&place.connection)?;
    let consumer = client.json(&path_of(place, name, ""), &[])?;
    if place.connection.json {
        writeln!(out, "{consumer}")?;
        return Ok(());
    }
    let mut table = Table::new(["STREAM", "DONE UP TO", "LAST", ""]);
    for stream in consumer["streams"].as_array().into_iter().flatten() {
        let pending = if stream["has_pending"] == true { "pending" } else { "" };
        let (done, last) = (text(&stream["acked_offset"]), text(&stream["tail_offset"]));
        table.row([text(&stream["path"]), done, last, pending.to_owned()]);
    }
    write!(out, "{table}")?;
    note_if_truncated(&consumer, "streams", "streams", out)?;
    if let Some(stuck) = consumer["stuck_streams"].as_array().filter(|stuck| !stuck.is_empty()) {
        let mut table = Table::new(["STUCK IN", "FAILURES", "ERROR"]);
        for stream in stuck {
            table.row(["path", "failures", "error"].map(|name| text(&stream[name])));
        }
        write!(out, "\n{table}")?;
    }
    if let Some(url) = consumer["webhook"]["url"].as_str() {
        let mut table = Table::new(["WEBHOOK", "STATUS", "ERROR"]);
        table.row([url.to_owned(), text(&consumer["status"]), text(&consumer["now"]["error"])]);
        write!(out, "\n{table}")?;
    }
    let mut table = Table::new(["PASSED OVER", "ITEM", "WHY"]);
    let skipped = consumer["skipped"].as_array().filter(|skipped| !skipped.is_empty());
    for item in skipped.into_iter().flatten() {
        table.row(["stream", "offset", "reason"].map(|name| text(&item[name])));
    }
    if skipped.is_some() {
        write!(out, "\n{table}")?;
    }
    note_if_truncated(&consumer, "skipped", "skipped items", out)
}

/// Prints a note if the server left out a part of the consumer's list `field`.
fn note_if_truncated(
    consumer: &Value,
    field: &str,
    what: &str,
    out: &mut dyn Write,
) -> Result<(), CommandFailure> {
    if consumer[format!("{field}_truncated")] == true {
        let shown = consumer[field].as_array().map_or(0, Vec::len);
        writeln!(out, "The consumer has more {what} than the {shown} that are shown.")?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_quoted_only_if_the_shell_would_change_them() {
        assert_eq!(shell_word("mail/eu-1"), "mail/eu-1");
        assert_eq!(shell_word("a b*"), "'a b*'");
        assert_eq!(shell_word("it's"), r"'it'\''s'");
    }
}
