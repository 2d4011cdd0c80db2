//! Generates the list of commands in the manual from their definitions.

use std::path::Path;

use clap::{Arg, Args, Command, CommandFactory};
use tidewire_cli::client::Connection;

use super::CommandLine;
use super::help::GROUPS;

const PAGE: &str = "docs/reference/commands.md";
const MARKER: &str = "<!-- The rest of this page is generated from the definitions of the commands. -->\n";

/// Formats help as a sentence on one line.
fn sentence(help: Option<&clap::builder::StyledStr>) -> String {
    let help = help.map(ToString::to_string).unwrap_or_default();
    let paragraphs = help.split("\n\n").filter(|text| !text.is_empty());
    let paragraphs = paragraphs.map(|text| text.replace('\n', " ").trim_end_matches('.').to_owned() + ".");
    paragraphs.collect::<Vec<_>>().join(" ")
}

fn row(argument: &Arg) -> String {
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
    let [name, text] = [format!("{short}{argument}"), text].map(|cell| cell.replace('|', "\\|"));
    format!("| `{name}` | {text} |\n")
}

fn rows(command: &Command) -> Vec<String> {
    command
        .get_arguments()
        .filter(|argument| !argument.is_hide_set() && argument.get_id() != "help")
        .map(row)
        .collect()
}

fn table(rows: &[String]) -> String {
    if rows.is_empty() {
        String::new()
    } else {
        format!("\n| argument | description |\n|---|---|\n{}", rows.concat())
    }
}

/// Describes a command and its subcommands, without repeating the `connection` options.
fn section(command: &Command, name: &str, connection: &[String]) -> String {
    let level = if name.contains(' ') { "####" } else { "###" };
    let mut text =
        format!("\n{level} `{name}`\n\n{}", sentence(command.get_long_about().or(command.get_about())));
    if command.get_after_help().is_some() {
        text += &format!(" {}", sentence(command.get_after_help()));
    }
    let mut rows = rows(command);
    if connection.iter().all(|row| rows.contains(row)) {
        rows.retain(|row| !connection.contains(row));
        text += " Takes the [connection options](#connection-options).";
    }
    text += &format!("\n{}", table(&rows));
    for child in command.get_subcommands().filter(|child| !child.is_hide_set() && child.get_name() != "help")
    {
        text += &section(child, &format!("{name} {}", child.get_name()), connection);
    }
    text
}

fn reference() -> String {
    let (mut line, mut connection) =
        (CommandLine::command(), Connection::augment_args(Command::new("connection")));
    line.build();
    connection.build();
    let connection = rows(&connection);
    let mut text = format!("\n## Connection options\n{}", table(&connection));
    for (heading, names) in GROUPS {
        text += &format!("\n## {heading}\n");
        for name in *names {
            text += &section(line.find_subcommand(name).expect(name), name, &connection);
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
