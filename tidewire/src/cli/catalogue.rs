//! Checks the catalogue of causes against the command line, and generates its page in the manual.

use std::collections::BTreeSet;
use std::path::Path;

use clap::Parser;
use tidewire_cli::problems::effects;
use tidewire_cluster::status::{Cause, ProblemSubject, causes, problem_kinds};

use super::CommandLine;

const PAGE: &str = "docs/reference/problems.md";
const MARKER: &str = "<!-- The rest of this page is generated from the catalogue of causes. -->\n";

/// Turns each path of a manual page into a link.
fn with_links(text: &str) -> String {
    let convert = |(index, part): (usize, &str)| match part.strip_prefix("docs/") {
        _ if index % 2 == 0 => part.to_owned(),
        Some(path) => {
            let title = path.rsplit(['/', '#']).next().unwrap_or(path).trim_end_matches(".md");
            format!("[{}](../{path})", title.replace('-', " "))
        }
        None => format!("`{part}`"),
    };
    text.split('`').enumerate().map(convert).collect()
}

/// Returns the effects of a cause, in the short form that the top of the page explains.
fn short_effects(cause: &Cause) -> Vec<String> {
    let text = effects(cause).replace("survives restarts, can be accepted", "until accepted");
    text.split(", ").map(str::to_owned).collect()
}

fn sentence(text: &str) -> String {
    let (first, rest) = text.split_at(text.chars().next().map_or(0, char::len_utf8));
    format!("{}{rest}.", first.to_uppercase())
}

/// Returns the paragraph of a cause. It omits the `shared` effects, and a long remedy that an `earlier` cause has too.
fn entry(cause: &Cause, shared: &[String], earlier: &[&Cause]) -> String {
    let id = cause.id;
    let (name, about) = match cause.explanation.rsplit_once(" See `docs/") {
        Some((about, path)) => (format!("[`{id}`](../{})", path.trim_end_matches(['`', '.'])), about),
        None => (format!("`{id}`"), cause.explanation),
    };
    let mut own = short_effects(cause);
    own.retain(|effect| !shared.contains(effect));
    let own = if own.is_empty() { String::new() } else { format!(" ({})", own.join(", ")) };
    let (_, remedy) = cause.render(&ProblemSubject::site(), &[]);
    let remedy = match earlier.iter().find(|other| other.remedy == cause.remedy) {
        Some(other) if remedy.len() > 100 => format!("Proceed as for `{}`.", other.id),
        _ => sentence(&with_links(&remedy)),
    };
    format!("\n**{name}**{own}: {}\n{remedy}\n", with_links(about))
}

fn reference() -> String {
    let (mut text, mut kinds) = (String::new(), problem_kinds::ALL.to_vec());
    kinds.sort_by_key(|kind| kind.name);
    for kind in kinds {
        let found: Vec<&Cause> = causes::all().filter(|cause| cause.kind == kind).collect();
        let mut shared = found.first().map(|cause| short_effects(cause)).unwrap_or_default();
        shared.retain(|effect| found.iter().all(|cause| short_effects(cause).contains(effect)));
        text += &format!("\n### `{}`\n\n*{}*\n", kind.name, sentence(&shared.join(", ")));
        for (index, cause) in found.iter().enumerate() {
            text += &entry(cause, &shared, &found[..index]);
        }
    }
    text
}

#[test]
#[cfg_attr(not(all(feature = "kafka", feature = "postgres")), ignore = "the page covers all connectors")]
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

#[test]
#[cfg_attr(not(all(feature = "kafka", feature = "postgres")), ignore = "some kinds come from connectors")]
fn every_kind_has_a_cause() {
    let without = problem_kinds::ALL.iter().filter(|kind| causes::all().all(|cause| cause.kind != **kind));
    assert_eq!(without.map(|kind| kind.name).collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn every_cause_has_an_id_a_message_and_a_remedy_of_its_own() {
    let mut ids = BTreeSet::new();
    let incomplete = causes::all().filter(|cause| {
        let words = cause.remedy.split(' ').filter(|word| !word.contains('{')).count();
        !ids.insert(cause.id) || !cause.id.contains('.') || cause.message.is_empty() || words < 2
    });
    assert_eq!(incomplete.map(|cause| cause.id).collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn every_cause_of_lost_site_data_protects_the_backup() {
    let kinds = "log_shortened log_recreated log_went_back metadata_lost batch_incomplete seed_lacked_keys";
    for kind in kinds.split(' ') {
        let found: Vec<_> = causes::all().filter(|cause| cause.kind.name == kind).collect();
        assert!(!found.is_empty() && found.iter().all(|cause| cause.protects_backup), "{kind}");
    }
}

#[test]
fn every_command_in_a_remedy_parses() {
    let (mut failures, mut count) = (Vec::new(), 0);
    for cause in causes::all() {
        for command in cause.problem(ProblemSubject::site(), &[]).actions {
            count += 1;
            // A word in capitals stands for a name or a number, and 1 is both.
            let is_placeholder = |word: &str| word.chars().all(|c| c.is_ascii_uppercase() || c == '_');
            let words = command.split(' ').map(|word| if is_placeholder(word) { "1" } else { word });
            if let Err(error) = CommandLine::try_parse_from(words) {
                failures.push(format!(
                    "{}: `{command}`: {}",
                    cause.id,
                    tidewire_cluster::terminal::CommandFailure::of_command_line(&error.to_string())
                ));
            }
        }
    }
    assert!(failures.is_empty() && count > 100, "of {count} commands:\n{}", failures.join("\n"));
}

#[test]
fn a_cause_is_explained_by_its_id_or_its_kind_without_a_server() {
    let explain = |name| {
        let (line, mut out) =
            (CommandLine::parse_from(["tidewire", "problems", "explain", name]), Vec::new());
        let super::Command::Problems(args) = line.command else { panic!("another command") };
        tidewire_cli::problems::run(&args, &mut out).map(|()| String::from_utf8(out).expect("text"))
    };
    for cause in causes::all() {
        for name in [cause.id, cause.kind.name] {
            assert!(explain(name).expect(name).contains(cause.explanation), "{name}");
        }
    }
    assert!(explain("shortened").expect_err("unknown").to_string().contains("log.shortened"));
}
