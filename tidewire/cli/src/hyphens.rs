//! Tells keys and values that start with a hyphen from misspelled options.
//!
//! Keys and values are arbitrary bytes, so an argument is rejected only if it closely resembles an option. If the
//! command line contains `--`, it is always accepted. The commands that delete are stricter, because a mistake there
//! cannot be undone.

use std::ffi::{OsStr, OsString};

use clap::Parser;
use clap::builder::{OsStringValueParser, TypedValueParser};
use tidewire_cluster::terminal::CommandFailure;

/// The options whose misspellings are rejected. Do not add any: released versions accept all other arguments as data.
const OPTIONS: [&str; 7] = ["url", "json", "token-file", "ttl", "if-absent", "if-match", "help"];

const DELETE_WHERE_OPTIONS: [&str; 7] =
    ["--prefix", "--from", "--to", "--value", "--field", "--equals", "--dry-run"];

/// Parses the process's arguments as release 0.2 did, in which `--replicas` and `--wait` can be keys and values.
///
/// A line that is valid this way lacks a key or value if they are read as options, so no line has both meanings.
pub fn parse_without_newer_options<P: Parser>() -> Option<P> {
    let mut line = P::command();
    for name in ["put", "delete", "delete-range"] {
        // No argument can contain a zero byte, so these names never match.
        line = line.mut_subcommand(name, |command| {
            command
                .mut_arg("replicas", |option| option.long("replicas\0"))
                .mut_arg("wait", |option| option.long("wait\0"))
        });
    }
    P::from_arg_matches(&line.try_get_matches().ok()?).ok()
}

/// Returns the parser for a key or value argument.
pub(super) fn any_bytes() -> impl TypedValueParser<Value = OsString> {
    OsStringValueParser::new().try_map(|text| match text.to_str().and_then(meant) {
        Some(option) if !is_marked() => {
            Err(format!("did you mean --{option}? If not, put -- and a space before it"))
        }
        _ => Ok(text),
    })
}

/// Refuses a key of a command that deletes if it could be an option, unless it comes after `--`.
///
/// Otherwise `delete-range TREE --dry-run zzz` would delete nearly every key before `zzz`.
pub(super) fn check_key_to_delete(key: &OsStr) -> Result<(), CommandFailure> {
    let text = key.to_string_lossy();
    let mut before_marker = std::env::args_os().take_while(|argument| argument != "--");
    if !could_be_option(&text) || !before_marker.any(|argument| argument == key) {
        return Ok(());
    }
    let name = text.split('=').next().unwrap_or_default();
    let failure =
        CommandFailure::usage(format!("nothing was deleted, because {name} is not a valid option here"))
            .with("if it is a key, put the options first, and then -- before the keys");
    Err(if DELETE_WHERE_OPTIONS.contains(&name) {
        failure.with("`delete-where` has this option")
    } else {
        failure
    })
}

/// Returns whether `text` is one or more hyphens followed by an alphabetic character. Negative numbers do not count.
fn could_be_option(text: &str) -> bool {
    text.starts_with('-') && text.trim_start_matches('-').starts_with(char::is_alphabetic)
}

fn is_marked() -> bool {
    std::env::args_os().any(|argument| argument == "--")
}

/// Returns the option that `text` is probably a misspelling of.
fn meant(text: &str) -> Option<&'static str> {
    let name = text.strip_prefix('-')?;
    let (name, most) = name.strip_prefix('-').map_or((name, 0), |name| (name, usize::MAX));
    let name = name.split('=').next()?.to_lowercase().replace('_', "-");
    let near = OPTIONS.iter().map(|option| (strsim::damerau_levenshtein(&name, option), *option));
    // Allow one wrong letter for every three letters of the option.
    let near = near.filter(|(distance, option)| *distance <= most.min(option.len() / 3));
    near.min().map(|(_, option)| option)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_nearly_an_option_is_taken_for_one() {
        for (text, option) in [
            ("--if-absnt", "if-absent"),
            ("--if_absent", "if-absent"),
            ("--if-mtach=5", "if-match"),
            ("-json", "json"),
            ("--jsn", "json"),
            ("--tll=30s", "ttl"),
            ("--token-fil", "token-file"),
        ] {
            assert_eq!(meant(text), Some(option), "{text}");
        }
        for text in [
            "",
            "-",
            "--",
            "-5",
            "-1.5e3",
            "-a",
            "-ur",
            "---",
            "--all",
            "--cat",
            "--name=x",
            "- json",
            "a--json",
            "-ca",
            "--want",
            "--wait",
            "--replica",
        ] {
            assert_eq!(meant(text), None, "{text}");
        }
    }
}
