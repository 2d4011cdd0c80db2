//! `dead-letters`: lists, shows, replays and drops records that a tree cannot apply, or that a sink's destination
//! refuses.

use std::io::Write;

use clap::{Args, Subcommand};
use serde_json::Value;
use tidewire_cluster::terminal::CommandFailure;
use tidewire_cluster::terminal::on_one_line;

use super::client::{Client, Connection, segment};
use super::table::Table;

/// The commands about dead letters.
#[derive(Debug, Subcommand)]
pub enum DeadLettersCommand {
    /// List the records that a tree cannot apply or, with --sink, that a sink's destination rejected
    List(ListArgs),
    /// Show one record, with its bytes
    Show(LetterArgs),
    /// Try to apply or deliver dead letters again after fixing the cause; the same checks apply
    Replay(ReplayArgs),
    /// Discard a dead letter, so that it is never applied on this site or never delivered
    Drop(LetterArgs),
}

/// The arguments of `dead-letters list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// The tree
    tree: String,
    /// List the dead letters of this sink instead of the tree's
    #[arg(long, value_name = "SINK")]
    sink: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

/// One dead letter.
#[derive(Debug, Args)]
pub struct LetterArgs {
    /// The tree
    tree: String,
    /// The record's id, as shown by `dead-letters list`: ORIGIN/PARTITION/OFFSET
    dot: String,
    /// Select a dead letter of this sink instead of the tree's
    #[arg(long, value_name = "SINK")]
    sink: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

/// One dead letter, or all.
#[derive(Debug, Args)]
pub struct ReplayArgs {
    /// The tree
    tree: String,
    /// The record's id, as shown by `dead-letters list`: ORIGIN/PARTITION/OFFSET
    #[arg(required_unless_present = "all")]
    dot: Option<String>,
    /// Replay all dead letters of the tree, stopping at the first that still cannot be applied
    #[arg(long, conflicts_with = "dot")]
    all: bool,
    /// Replay a dead letter of this sink, by delivering the key's current value
    #[arg(long, value_name = "SINK", requires = "dot")]
    sink: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

pub fn dead_letters(command: &DeadLettersCommand, out: &mut dyn Write) -> Result<(), CommandFailure> {
    match command {
        DeadLettersCommand::List(args) => list(args, out),
        DeadLettersCommand::Show(args) => {
            let shown = Client::new(&args.connection)?.json(
                &path(&args.tree, args.sink.as_deref(), &args.dot)?,
                &query(&args.tree, args.sink.as_deref()),
            )?;
            if args.connection.json {
                writeln!(out, "{shown}")?;
                return Ok(());
            }
            for (name, value) in shown.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null())
            {
                let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
                writeln!(out, "{:<14} {}", on_one_line(name), on_one_line(&value))?;
            }
            Ok(())
        }
        DeadLettersCommand::Replay(args) => replay(args, out),
        DeadLettersCommand::Drop(args) => {
            let sink = args.sink.as_deref();
            let path = path(&args.tree, sink, &args.dot)?;
            Client::new(&args.connection)?.order("DELETE", &path, &query(&args.tree, sink), None)?;
            let told = serde_json::json!({"dropped": [args.dot]});
            let said = match sink {
                Some(sink) => format!("dropped {}: it will never be delivered to {sink}", args.dot),
                None => format!("dropped {}: it will never be applied on this site", args.dot),
            };
            tell(args.connection.json, &told, &said, out)
        }
    }
}

fn replay(args: &ReplayArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let (client, sink) = (Client::new(&args.connection)?, args.sink.as_deref());
    let dots = match &args.dot {
        Some(dot) => vec![dot.clone()],
        None => letters(&client, &args.tree, None)?.iter().filter_map(|letter| text(letter, "dot")).collect(),
    };
    for (done, dot) in dots.iter().enumerate() {
        let path = format!("{}/replay", path(&args.tree, sink, dot)?);
        let replayed = client.order("POST", &path, &query(&args.tree, sink), None);
        let progress = || format!("{done} of {} dead letters were replayed before {dot}", dots.len());
        replayed.map_err(|failure| if args.all { failure.with(&progress()) } else { failure })?;
    }
    let said = match dots.as_slice() {
        [] => "no dead letters".to_owned(),
        [dot] if sink.is_some() => format!("replayed {dot}: the destination has the key's current value"),
        dots => format!(
            "replayed {}; sinks that are already past these records will not receive them",
            dots.join(", ")
        ),
    };
    tell(args.connection.json, &serde_json::json!({"replayed": dots}), &said, out)
}

fn tell(json: bool, told: &Value, said: &str, out: &mut dyn Write) -> Result<(), CommandFailure> {
    if json {
        writeln!(out, "{told}")?;
    } else {
        writeln!(out, "{}", on_one_line(said))?;
    }
    Ok(())
}

fn list(args: &ListArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let letters = letters(&Client::new(&args.connection)?, &args.tree, args.sink.as_deref())?;
    if args.connection.json {
        writeln!(out, "{}", Value::from(letters))?;
        return Ok(());
    }
    if letters.is_empty() {
        writeln!(out, "no dead letters")?;
        return Ok(());
    }
    let mut table = Table::new(["DOT", "OP", "KEY", "BYTES", "REASON"]);
    for letter in &letters {
        let bytes = letter.get("bytes").or_else(|| letter.get("value_bytes")).map(Value::to_string);
        let reason = text(letter, "reason").or_else(|| text(letter, "error"));
        let row = [text(letter, "dot"), text(letter, "op"), keys(letter), bytes, reason];
        table.row(row.map(|value| value.unwrap_or_else(|| "-".to_owned())));
    }
    write!(out, "{table}")?;
    Ok(())
}

/// Describes the keys of a dead letter. It holds several records if the rest of a block could not be read.
fn keys(letter: &Value) -> Option<String> {
    let first = text(letter, "key").or_else(|| Some(format!("base64:{}", text(letter, "key_base64")?)));
    let element =
        text(letter, "element").or_else(|| Some(format!("base64:{}", text(letter, "element_base64")?)));
    let first = match (first, element) {
        (Some(key), Some(element)) => Some(format!("{key} (element {element})")),
        (key, _) => key,
    };
    match (first, letter["records"].as_u64()) {
        (Some(first), Some(records @ 2..)) => Some(format!("{first} and {} more", records - 1)),
        (None, Some(records @ 2..)) => Some(format!("{records} unreadable records")),
        (first, _) => first,
    }
}

fn letters(client: &Client, tree: &str, sink: Option<&str>) -> Result<Vec<Value>, CommandFailure> {
    let raw = match sink {
        Some(sink) => {
            client.json(&format!("/v1/admin/dead-letters/{}", segment(sink)), &[("tree", tree.as_bytes())])?
        }
        None => client.json(&format!("/v1/admin/trees/{}/dead-letters", segment(tree)), &[])?,
    };
    raw["dead_letters"]
        .as_array()
        .cloned()
        .ok_or_else(|| client.not_understood(&"it has no list of dead letters"))
}

fn text(letter: &Value, name: &str) -> Option<String> {
    letter.get(name).and_then(Value::as_str).map(str::to_owned)
}

/// The parameters of a request about a dead letter.
fn query<'a>(tree: &'a str, sink: Option<&str>) -> Vec<(&'static str, &'a [u8])> {
    sink.map(|_| ("tree", tree.as_bytes())).into_iter().collect()
}

/// The resource of one dead letter, of a tree or of one of its sinks.
fn path(tree: &str, sink: Option<&str>, dot: &str) -> Result<String, CommandFailure> {
    let parts: Vec<&str> = dot.split('/').collect();
    let [origin, partition, offset] = parts.as_slice() else {
        return Err(CommandFailure::usage(format!(
            "{dot:?} is not a dead letter id; use ORIGIN/PARTITION/OFFSET"
        )));
    };
    let whose = match sink {
        Some(sink) => format!("dead-letters/{}", segment(sink)),
        None => format!("trees/{}/dead-letters", segment(tree)),
    };
    Ok(format!("/v1/admin/{whose}/{}/{}/{}", segment(origin), segment(partition), segment(offset)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_letter_with_several_records_says_how_many() {
        let shown =
            |key: Option<&str>, records: u64| keys(&serde_json::json!({"key": key, "records": records}));
        assert_eq!(shown(Some("k"), 1).as_deref(), Some("k"));
        assert_eq!(shown(Some("k"), 3).as_deref(), Some("k and 2 more"));
        assert_eq!(shown(None, 3).as_deref(), Some("3 unreadable records"));
    }

    #[test]
    fn a_letter_is_named_by_three_parts() {
        let found = |sink| path("orders", sink, "eu-west/3/17").ok();
        assert_eq!(found(None).as_deref(), Some("/v1/admin/trees/orders/dead-letters/eu-west/3/17"));
        assert_eq!(found(Some("kafka")).as_deref(), Some("/v1/admin/dead-letters/kafka/eu-west/3/17"));
        for bad in ["", "3/17", "a/b/c/d"] {
            assert!(path("orders", None, bad).is_err(), "{bad}");
        }
    }
}
