//! Tells keys and values that start with a hyphen from misspelled options.
//!
//! Keys and values are arbitrary bytes, so an argument after `--` is always accepted. Before it, a command that changes
//! data refuses any key that could be an option. Values such as `-Xmx1g` are common, so a value, like the key of a read,
//! is refused only if it closely resembles an option.

use std::ffi::{OsStr, OsString};

use clap::builder::{OsStringValueParser, TypedValueParser};
use tidewire_cluster::terminal::CommandFailure;

use crate::warning::warn;

/// The options whose misspellings are rejected. Do not add any: released versions accept all other arguments as data.
const OPTIONS: [&str; 7] = ["url", "json", "token-file", "ttl", "if-absent", "if-match", "help"];

const DELETE_WHERE_OPTIONS: [&str; 7] =
    ["--prefix", "--from", "--to", "--value", "--field", "--equals", "--dry-run"];

/// Options that a user may expect `put` or `streams append` to have. Storing one of them would replace the value that was meant.
const EXPECTED_OPTIONS: [&str; 10] =
    ["dry-run", "dryrun", "force", "yes", "stdin", "file", "from-file", "value", "replicas", "wait"];

/// The hyphen, and the characters that word processors and web pages put in its place.
const DASHES: [char; 6] = ['-', '\u{2010}', '\u{2011}', '\u{2013}', '\u{2014}', '\u{2212}'];

/// Returns the parser for a key or value argument.
pub(super) fn any_bytes() -> impl TypedValueParser<Value = OsString> {
    OsStringValueParser::new().try_map(|text| match text.to_str().and_then(meant) {
        Some(option) if is_before_marker(&text) => {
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
    if !could_be_option(&text) || !is_before_marker(key) {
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

/// Refuses a key or an element of a command that writes if it could be an option, unless it comes after `--`.
///
/// Otherwise `lists push TREE --left jobs item` would add two items to a list called `--left`.
pub(super) fn check_key_to_write(key: &OsStr) -> Result<(), CommandFailure> {
    let text = key.to_string_lossy();
    if looks_generated(&text) {
        return check_value(key);
    }
    if could_be_option(&text) && is_before_marker(key) { Err(refusal(key)) } else { Ok(()) }
}

/// Refuses a value that is most likely an option, and warns of one that could be, unless it comes after `--`.
pub(super) fn check_value(value: &OsStr) -> Result<(), CommandFailure> {
    let text = value.to_string_lossy();
    let name = text.split('=').next().unwrap_or_default();
    if !could_be_option(name) || name.contains(char::is_whitespace) || !is_before_marker(value) {
        return Ok(());
    }
    let bare = name.trim_start_matches(DASHES).to_lowercase().replace('_', "-");
    if EXPECTED_OPTIONS.contains(&bare.as_str()) || meant(name).is_some() {
        return Err(refusal(value));
    }
    warn(&format!("{name} is not an option here, so it is taken as data; put -- before it to confirm that"));
    Ok(())
}

fn refusal(argument: &OsStr) -> CommandFailure {
    let text = argument.to_string_lossy();
    let name = text.split('=').next().unwrap_or_default();
    CommandFailure::usage(format!("nothing was changed, because {name} is in the place of a key or value"))
        .with("if it is one, put the options first, and then -- before it")
}

/// Returns whether `text` is one or more hyphens followed by an alphabetic character. Negative numbers do not count.
fn could_be_option(text: &str) -> bool {
    text.starts_with(DASHES) && text.trim_start_matches(DASHES).starts_with(char::is_alphabetic)
}

/// Returns whether `text` is a long word with digits or capitals after a single hyphen, as some generated IDs are.
fn looks_generated(text: &str) -> bool {
    let is_unusual = |character: char| character.is_ascii_digit() || character.is_ascii_uppercase();
    let word = text.strip_prefix('-').filter(|word| !word.starts_with(DASHES) && !word.contains('='));
    word.is_some_and(|word| word.len() > 4 && word.chars().skip(1).any(is_unusual))
}

/// Returns whether the command line has this argument before any `--`.
pub(super) fn is_before_marker(given: &OsStr) -> bool {
    std::env::args_os().take_while(|argument| argument != "--").any(|argument| argument == given)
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
    fn a_generated_id_is_not_taken_for_an_option() {
        assert!(["-Nx3fQ", "-MzYk_9pQw1aB2cD3eF4"].into_iter().all(looks_generated));
        assert!(
            !["-n", "-n10", "-left", "-prefix", "--Prefix1", "-limit=10"].into_iter().any(looks_generated)
        );
    }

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
