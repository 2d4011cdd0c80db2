//! `dead-letters`: lists, shows, replays and drops records that a tree cannot apply, or that a sink's destination
//! refuses.

use std::io::Write;

use clap::{Args, Subcommand};
use serde_json::Value;
use tidewire_cluster::admin::dead_letters::{
    DropDeadLetter, DropSinkDeadLetter, GetDeadLetter, GetSinkDeadLetter, ListDeadLetters,
    ListSinkDeadLetters, ReplayDeadLetter, ReplaySinkDeadLetter, SinkDeadLetter, TreeDeadLetter,
};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_cluster::terminal::on_one_line;

use super::client::{Client, Connection};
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
    /// Replay all dead letters of the tree or the sink, stopping at the first that still cannot be applied
    #[arg(long, conflicts_with = "dot")]
    all: bool,
    /// Replay a dead letter of this sink, by delivering the key's current value
    #[arg(long, value_name = "SINK")]
    sink: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

pub fn dead_letters(command: &DeadLettersCommand, out: &mut dyn Write) -> Result<(), CommandFailure> {
    match command {
        DeadLettersCommand::List(args) => list(args, out),
        DeadLettersCommand::Show(args) => show(args, out),
        DeadLettersCommand::Replay(args) => replay(args, out),
        DeadLettersCommand::Drop(args) => discard(args, out),
    }
}

fn show(args: &LetterArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let (client, tree) = (Client::new(&args.connection)?, args.tree.clone());
    let [origin, partition, offset] = parts(&args.dot)?;
    let shown = match args.sink.clone() {
        Some(sink) => {
            client.call(&GetSinkDeadLetter { sink, origin, partition, offset, tree: Some(tree) })?.json
        }
        None => client.call(&GetDeadLetter { tree, origin, partition, offset })?.json,
    };
    if args.connection.json {
        writeln!(out, "{shown}")?;
        return Ok(());
    }
    for (name, value) in shown.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null()) {
        let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        writeln!(out, "{:<14} {}", on_one_line(name), on_one_line(&value))?;
    }
    Ok(())
}

fn discard(args: &LetterArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let [origin, partition, offset] = parts(&args.dot)?;
    let (client, tree) = (Client::new(&args.connection)?, args.tree.clone());
    let said = match &args.sink {
        Some(sink) => {
            client.call(&DropSinkDeadLetter {
                sink: sink.clone(),
                origin,
                partition,
                offset,
                tree: Some(tree),
            })?;
            format!("dropped {}: it will never be delivered to {sink}", args.dot)
        }
        None => {
            client.call(&DropDeadLetter { tree, origin, partition, offset })?;
            format!("dropped {}: it will never be applied on this site", args.dot)
        }
    };
    tell(args.connection.json, &serde_json::json!({"dropped": [args.dot]}), &said, out)
}

fn replay(args: &ReplayArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let (client, sink) = (Client::new(&args.connection)?, args.sink.as_deref());
    let dots = match (&args.dot, args.sink.clone()) {
        (Some(dot), _) => vec![dot.clone()],
        (None, Some(sink)) => {
            let list = client.call(&ListSinkDeadLetters { sink, tree: Some(args.tree.clone()) })?.parse()?;
            list.dead_letters.into_iter().map(|letter| letter.dot).collect()
        }
        (None, None) => {
            let list = client.call(&ListDeadLetters { tree: args.tree.clone() })?.parse()?;
            list.dead_letters.into_iter().map(|letter| letter.dot).collect()
        }
    };
    for (done, dot) in dots.iter().enumerate() {
        let ([origin, partition, offset], tree) = (parts(dot)?, args.tree.clone());
        let replayed = match args.sink.clone() {
            Some(sink) => {
                client.call(&ReplaySinkDeadLetter { sink, origin, partition, offset, tree: Some(tree) })
            }
            None => client.call(&ReplayDeadLetter { tree, origin, partition, offset }),
        };
        let progress = || format!("{done} of {} dead letters were replayed before {dot}", dots.len());
        replayed.map_err(|failure| if args.all { failure.with(&progress()) } else { failure })?;
    }
    let said = match dots.as_slice() {
        [] => "no dead letters".to_owned(),
        [dot] if sink.is_some() => format!("replayed {dot}: the destination has the key's current value"),
        dots if sink.is_some() => {
            format!("replayed {}: the destination has the keys' current values", dots.join(", "))
        }
        dots => format!("replayed {}; sinks and readers receive the keys as snapshot rows", dots.join(", ")),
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
    let (client, tree) = (Client::new(&args.connection)?, args.tree.clone());
    let (json, rows): (Value, Vec<Row>) = match args.sink.clone() {
        Some(sink) => {
            let reply = client.call(&ListSinkDeadLetters { sink, tree: Some(tree) })?;
            (reply.json_list().clone(), reply.parse()?.dead_letters.into_iter().map(row_of_sink).collect())
        }
        None => {
            let reply = client.call(&ListDeadLetters { tree })?;
            (reply.json_list().clone(), reply.parse()?.dead_letters.into_iter().map(row_of_tree).collect())
        }
    };
    if args.connection.json {
        writeln!(out, "{json}")?;
        return Ok(());
    }
    if rows.is_empty() {
        writeln!(out, "no dead letters")?;
        return Ok(());
    }
    let mut table = Table::new(["DOT", "OP", "KEY", "BYTES", "REASON"]);
    for row in rows {
        table.row(row.map(|value| value.unwrap_or_else(|| "-".to_owned())));
    }
    write!(out, "{table}")?;
    Ok(())
}

/// The cells of one dead letter in the list.
type Row = [Option<String>; 5];

fn row_of_tree(letter: TreeDeadLetter) -> Row {
    let keys = keys(&letter);
    [Some(letter.dot), letter.op, keys, Some(letter.bytes.to_string()), Some(letter.reason)]
}

fn row_of_sink(letter: SinkDeadLetter) -> Row {
    let key = shown_bytes(letter.key.as_deref(), letter.key_base64.as_deref());
    [Some(letter.dot), Some(letter.op), key, Some(letter.value_bytes.to_string()), Some(letter.error)]
}

/// Describes the keys of a dead letter. It holds several records if the rest of a block could not be read.
fn keys(letter: &TreeDeadLetter) -> Option<String> {
    let first = shown_bytes(letter.key.as_deref(), letter.key_base64.as_deref());
    let element = shown_bytes(letter.element.as_deref(), letter.element_base64.as_deref());
    let first = match (first, element) {
        (Some(key), Some(element)) => Some(format!("{key} (element {element})")),
        (key, _) => key,
    };
    match (first, letter.records) {
        (Some(first), records @ 2..) => Some(format!("{first} and {} more", records - 1)),
        (None, records @ 2..) => Some(format!("{records} unreadable records")),
        (first, _) => first,
    }
}

fn shown_bytes(text: Option<&str>, base64: Option<&str>) -> Option<String> {
    text.map(str::to_owned).or_else(|| Some(format!("base64:{}", base64?)))
}

/// Splits the ID of a dead letter into its origin, partition and offset.
fn parts(dot: &str) -> Result<[String; 3], CommandFailure> {
    let parts: Vec<String> = dot.split('/').map(str::to_owned).collect();
    parts.try_into().map_err(|_| {
        CommandFailure::usage(format!("{dot:?} is not a dead letter id; use ORIGIN/PARTITION/OFFSET"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_letter_with_several_records_says_how_many() {
        let shown = |key: Option<&str>, records: u64| {
            keys(&TreeDeadLetter { key: key.map(str::to_owned), records, ..TreeDeadLetter::default() })
        };
        assert_eq!(shown(Some("k"), 1).as_deref(), Some("k"));
        assert_eq!(shown(Some("k"), 3).as_deref(), Some("k and 2 more"));
        assert_eq!(shown(None, 3).as_deref(), Some("3 unreadable records"));
    }

    #[test]
    fn a_letter_is_named_by_three_parts() {
        assert_eq!(parts("eu-west/3/17").expect("an id"), ["eu-west", "3", "17"]);
        for bad in ["", "3/17", "a/b/c/d"] {
            assert!(parts(bad).is_err(), "{bad}");
        }
    }
}
