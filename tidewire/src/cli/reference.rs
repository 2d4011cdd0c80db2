//! Generates the list of commands in the manual from their definitions.
//!
//! An argument that several commands share is described once: for the page, for a group or for a parent command. The
//! commands that take it only name it.

use std::path::Path;

use clap::{Arg, Args, Command, CommandFactory};
use tidewire_cli::client::Connection;

use super::CommandLine;
use super::help::GROUPS;

const PAGE: &str = "docs/reference/commands.md";
const MARKER: &str = "<!-- The rest of this page is generated from the definitions of the commands. -->\n";
/// The arguments of `put` that commands of many groups have too.
const COMMON: &[&str] = &["<TREE>", "<KEY>", "--replicas <N>", "--wait <DURATION>"];

/// The description of one argument.
#[derive(Clone, PartialEq)]
struct Row {
    /// The argument as the help shows it, such as `-c, --config <FILE>`.
    name: String,
    /// The long name of an option. A positional argument has none.
    long: Option<String>,
    text: String,
}

/// Formats help as a sentence on one line.
fn sentence(help: Option<&clap::builder::StyledStr>) -> String {
    let help = help.map(ToString::to_string).unwrap_or_default();
    let paragraphs = help.split("\n\n").filter(|text| !text.is_empty());
    let paragraphs = paragraphs.map(|text| text.replace('\n', " ").trim_end_matches('.').to_owned() + ".");
    paragraphs.collect::<Vec<_>>().join(" ")
}

fn row(argument: &Arg) -> Row {
    let mut text = sentence(argument.get_long_help().or(argument.get_help()));
    if argument.get_action().takes_values() {
        let choices = argument.get_possible_values().into_iter().filter(|choice| !choice.is_hide_set());
        let choices: Vec<String> = choices.map(|choice| choice.get_name().to_owned()).collect();
        let defaults =
            argument.get_default_values().iter().map(|value| value.display().to_string()).collect();
        for (label, values) in [("One of", choices), ("Default:", defaults)] {
            if !values.concat().is_empty() {
                text += &format!(" {label} `{}`.", values.join("`, `"));
            }
        }
    }
    let short = argument.get_short().map(|short| format!("-{short}, ")).unwrap_or_default();
    let dashes = if argument.is_last_set() { "-- " } else { "" };
    Row { name: format!("{short}{dashes}{argument}"), long: argument.get_long().map(str::to_owned), text }
}

fn rows(command: &Command) -> Vec<Row> {
    command
        .get_arguments()
        .filter(|argument| !argument.is_hide_set() && argument.get_id() != "help")
        .map(row)
        .collect()
}

fn children(command: &Command) -> Vec<&Command> {
    command.get_subcommands().filter(|child| !child.is_hide_set() && child.get_name() != "help").collect()
}

/// The arguments of a command without the `connection` options, and whether it has those.
fn own_rows(command: &Command, connection: &[Row]) -> (Vec<Row>, bool) {
    let mut rows = rows(command);
    let connects = connection.iter().all(|row| rows.contains(row));
    if connects {
        rows.retain(|row| !connection.contains(row));
    }
    (rows, connects)
}

/// The arguments of a command and of all its subcommands, without the `connection` options.
fn nested_rows(command: &Command, connection: &[Row]) -> Vec<Row> {
    let mut rows = own_rows(command, connection).0;
    for child in children(command) {
        rows.extend(nested_rows(child, connection));
    }
    rows
}

fn table(title: &str, rows: &[Row]) -> String {
    if rows.is_empty() {
        return String::new();
    }
    let mut text = format!("\n| {title} | description |\n|---|---|\n");
    for row in rows {
        text += &format!("| `{}` | {} |\n", row.name.replace('|', "\\|"), row.text.replace('|', "\\|"));
    }
    text
}

/// Returns the table of the arguments that `commands` share, and all descriptions that apply below that table.
///
/// `known` has the descriptions from further up. If a name has several meanings, only a majority can share one.
fn share(commands: &[&Command], known: &[Row], connection: &[Row]) -> (String, Vec<Row>) {
    let lists: Vec<Vec<Row>> = commands.iter().map(|command| nested_rows(command, connection)).collect();
    let all = lists.concat();
    let mut shared: Vec<Row> = Vec::new();
    for row in &all {
        let users = lists.iter().filter(|list| list.contains(row)).count();
        let same_meaning = all.iter().filter(|other| *other == row).count();
        let same_name = all.iter().filter(|other| other.name == row.name).count();
        if users > 1 && 2 * same_meaning > same_name && !known.contains(row) && !shared.contains(row) {
            shared.push(row.clone());
        }
    }
    let mut below = known.to_vec();
    below.retain(|row| shared.iter().all(|other| other.name != row.name));
    below.extend_from_slice(&shared);
    (table("shared argument", &shared), below)
}

/// Names the positional arguments in their order, and the options that are described further up.
fn usage(rows: &[Row], known: &[Row]) -> String {
    let positional: Vec<&str> =
        rows.iter().filter(|row| row.long.is_none()).map(|row| row.name.as_str()).collect();
    let mut parts = vec![positional.join(" ")];
    let options = rows.iter().filter(|row| known.contains(row)).filter_map(|row| row.long.as_ref());
    parts.extend(options.map(|long| format!("--{long}")));
    parts.retain(|part| !part.is_empty());
    format!(" Takes `{}`.", parts.join("`, `"))
}

/// Describes a command and its subcommands, without repeating the `known` arguments or the `connection` options.
fn section(command: &Command, name: &str, known: &[Row], connection: &[Row]) -> String {
    let level = if name.contains(' ') { "####" } else { "###" };
    let mut text =
        format!("\n{level} `{name}`\n\n{}", sentence(command.get_long_about().or(command.get_about())));
    if command.get_after_help().is_some() {
        text += &format!(" {}", sentence(command.get_after_help()));
    }
    let (mut rows, connects) = own_rows(command, connection);
    let children = children(command);
    if !connects && children.is_empty() {
        text += " Has no connection options.";
    }
    if rows.iter().any(|row| known.contains(row)) {
        text += &usage(&rows, known);
    }
    text.push('\n');
    rows.retain(|row| !known.contains(row));
    text += &match rows.as_slice() {
        [only] => format!("\n`{}`: {}\n", only.name, only.text),
        several => table("argument", several),
    };
    let (shared, known) = share(&children, known, connection);
    text += &shared;
    for child in children {
        text += &section(child, &format!("{name} {}", child.get_name()), &known, connection);
    }
    text
}

fn reference() -> String {
    let (mut line, mut connection) =
        (CommandLine::command(), Connection::augment_args(Command::new("connection")));
    line.build();
    connection.build();
    let connection = rows(&connection);
    let mut common = rows(line.find_subcommand("put").expect("put"));
    common.retain(|row| COMMON.contains(&row.name.as_str()));
    let mut text = format!("\n## Connection options\n{}", table("argument", &connection));
    text += &format!("\n## Common arguments\n{}", table("argument", &common));
    for (heading, names) in GROUPS {
        let commands: Vec<&Command> =
            names.iter().map(|name| line.find_subcommand(name).expect(name)).collect();
        let (shared, known) = share(&commands, &common, &connection);
        text += &format!("\n## {heading}\n{shared}");
        for command in commands {
            text += &section(command, command.get_name(), &known, &connection);
        }
    }
    text
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the manual lies beside the source")]
fn the_reference_is_current() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    // Only a published package lacks this file.
    if !root.join("ARCHITECTURE.md").exists() {
        return;
    }
    let stored = std::fs::read_to_string(root.join(PAGE)).expect("the repository has the manual");
    let expected = format!("{}{MARKER}{}", stored.split_once(MARKER).expect(MARKER).0, reference());
    if std::env::var_os("TIDEWIRE_REGENERATE").is_some() {
        return std::fs::write(root.join(PAGE), expected).expect("written");
    }
    assert!(stored == expected, "{PAGE} is stale; run this test with TIDEWIRE_REGENERATE=1");
}
