//! The commands `elements`, `fields`, `scores` and `lists`.

use std::ffi::OsString;
use std::io::Write;

use clap::{Args, Subcommand};
use serde_json::{Map, Value, json};
use tidewire_cluster::terminal::CommandFailure;

use super::listing::{ElementArgs, ListArgs, get, list, print_element};
use super::{WriteArgs, base64};
use crate::hyphens::{any_bytes, check_key_to_write};

#[derive(Debug, Subcommand)]
pub enum ElementsCommand {
    /// Add members to a set, and print how many were new
    Add(NamesArgs),
    /// Remove elements from a set, map or sorted set, and print how many there were
    ///
    /// It also removes list items, by the IDs that `lists list --json` shows.
    Remove(NamesArgs),
    /// Print the elements of any collection, or each site's total of a counter
    List(ListArgs),
    /// Print a member of a set, the value of a field, or a score; exit with code 1 if it is absent
    Get(ElementArgs),
}

#[derive(Debug, Subcommand)]
pub enum FieldsCommand {
    /// Set fields of a map, and print how many were new
    Set(FieldsArgs),
    /// Print the value of a field
    Get(ElementArgs),
    /// Add to the number in a field, and print the result
    Increment(ElementIncrementArgs),
    /// Remove fields, and print how many there were
    Remove(NamesArgs),
    /// Print all fields and their values
    List(ListArgs),
}

#[derive(Debug, Subcommand)]
pub enum ScoresCommand {
    /// Set the scores of members of a sorted set, and print how many members were new
    Set(ScoresArgs),
    /// Print the score of a member
    Get(ElementArgs),
    /// Add to the score of a member, and print the result
    Increment(ElementIncrementArgs),
    /// Remove members, and print how many there were
    Remove(NamesArgs),
    /// Print all members and their scores, lowest score first
    List(ListArgs),
}

#[derive(Debug, Subcommand)]
pub enum ListsCommand {
    /// Add items at the back of a list, and print its length
    Push(PushArgs),
    /// Remove and print the first item; exit with code 1 if the list is empty
    ///
    /// With --count, it ends early once its items reach 2 MiB.
    Pop(PopArgs),
    /// Print all items, from front to back
    List(ListArgs),
}

#[derive(Debug, Args)]
pub struct NamesArgs {
    #[command(flatten)]
    target: WriteArgs,
    /// The elements: any bytes
    #[arg(required = true, allow_negative_numbers = true)]
    elements: Vec<OsString>,
}

#[derive(Debug, Args)]
pub struct FieldsArgs {
    #[command(flatten)]
    target: WriteArgs,
    /// Each field, followed by its value
    #[arg(required = true, allow_negative_numbers = true, value_name = "FIELD VALUE")]
    pairs: Vec<OsString>,
}

#[derive(Debug, Args)]
pub struct ScoresArgs {
    #[command(flatten)]
    target: WriteArgs,
    /// Each member, followed by its score
    #[arg(required = true, allow_negative_numbers = true, value_name = "MEMBER SCORE")]
    pairs: Vec<OsString>,
}

#[derive(Debug, Args)]
pub struct ElementIncrementArgs {
    #[command(flatten)]
    target: WriteArgs,
    /// The field or member: any bytes
    #[arg(allow_hyphen_values = true, value_parser = any_bytes())]
    element: OsString,
    /// The amount to add, which may be negative or have a fraction
    #[arg(default_value = "1", allow_negative_numbers = true)]
    by: String,
}

#[derive(Debug, Args)]
pub struct PushArgs {
    #[command(flatten)]
    target: WriteArgs,
    /// The items: any bytes
    #[arg(required = true, allow_negative_numbers = true)]
    items: Vec<OsString>,
    /// Add each item at the front instead
    #[arg(long)]
    front: bool,
}

#[derive(Debug, Args)]
pub struct PopArgs {
    #[command(flatten)]
    target: WriteArgs,
    /// Remove from the back instead
    #[arg(long)]
    back: bool,
    /// Remove up to N items
    #[arg(long, value_name = "N", default_value_t = 1)]
    count: u32,
}

impl NamesArgs {
    fn run(&self, mut operation: Value, result: &str, out: &mut dyn Write) -> Result<(), CommandFailure> {
        let elements: Vec<String> = self.elements.iter().map(base64).collect();
        operation["elements_base64"] = elements.into();
        self.target.print(&operation, result, out)
    }
}

impl ElementIncrementArgs {
    fn run(&self, op: &str, out: &mut dyn Write) -> Result<(), CommandFailure> {
        check_key_to_write(&self.element)?;
        let operation = json!({"op": op, "element_base64": base64(&self.element), "by": self.by});
        self.target.print(&operation, "value", out)
    }
}

pub fn elements(command: &ElementsCommand, out: &mut dyn Write) -> Result<(), CommandFailure> {
    match command {
        ElementsCommand::Add(args) => args.run(json!({"op": "add"}), "added", out),
        ElementsCommand::Remove(args) => args.run(json!({"op": "remove"}), "removed", out),
        ElementsCommand::List(args) => list(args, None, out),
        ElementsCommand::Get(args) => get(args, None, out),
    }
}

pub fn fields(command: &FieldsCommand, out: &mut dyn Write) -> Result<(), CommandFailure> {
    match command {
        FieldsCommand::Set(args) => {
            let fields = object_of(&args.pairs, "value", base64)?;
            args.target.print(&json!({"op": "set_fields", "fields_base64": fields}), "added", out)
        }
        FieldsCommand::Get(args) => get(args, Some("map"), out),
        FieldsCommand::Increment(args) => args.run("increment", out),
        FieldsCommand::Remove(args) => args.run(json!({"op": "remove", "type": "map"}), "removed", out),
        FieldsCommand::List(args) => list(args, Some("map"), out),
    }
}

pub fn scores(command: &ScoresCommand, out: &mut dyn Write) -> Result<(), CommandFailure> {
    match command {
        ScoresCommand::Set(args) => {
            let scores = object_of(&args.pairs, "score", |score| score.to_string_lossy().into_owned())?;
            args.target.print(&json!({"op": "set_scores", "scores_base64": scores}), "added", out)
        }
        ScoresCommand::Get(args) => get(args, Some("sorted_set"), out),
        ScoresCommand::Increment(args) => args.run("increment_score", out),
        ScoresCommand::Remove(args) => {
            args.run(json!({"op": "remove", "type": "sorted_set"}), "removed", out)
        }
        ScoresCommand::List(args) => list(args, Some("sorted_set"), out),
    }
}

pub fn lists(command: &ListsCommand, out: &mut dyn Write) -> Result<(), CommandFailure> {
    match command {
        ListsCommand::Push(args) => {
            let items: Vec<String> = args.items.iter().map(base64).collect();
            let end = if args.front { "front" } else { "back" };
            args.target.print(&json!({"op": "push", "values_base64": items, "end": end}), "length", out)
        }
        ListsCommand::Pop(args) => pop(args, out),
        ListsCommand::List(args) => list(args, Some("list"), out),
    }
}

fn pop(args: &PopArgs, out: &mut dyn Write) -> Result<(), CommandFailure> {
    let end = if args.back { "back" } else { "front" };
    let operation = json!({"op": "pop", "end": end, "count": args.count});
    let response = args.target.send(&operation, out, |client, response, out| {
        let mut items = response["items"].as_array().into_iter().flatten();
        items.try_for_each(|item| print_element(client, item, true, out))
    })?;
    if response["items"][0].is_null() { Err(CommandFailure::negative("the list is empty")) } else { Ok(()) }
}

/// Turns alternating names and values into a JSON object with its names in base64.
fn object_of(
    arguments: &[OsString],
    what: &str,
    text: fn(&OsString) -> String,
) -> Result<Map<String, Value>, CommandFailure> {
    let (pairs, rest) = arguments.as_chunks::<2>();
    if let [name] = rest {
        return Err(CommandFailure::usage(format!("the {what} of {name:?} is missing")));
    }
    Ok(pairs.iter().map(|[name, value]| (base64(name), text(value).into())).collect())
}
