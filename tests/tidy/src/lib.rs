//! The house stays tidy: walks the tree and checks what neither the compiler nor clippy does.
//!
//! A rule is a function from a `Source` (or a path, or a manifest) to findings; each shows in its own test that it
//! catches a bad sample. The walk at the end applies all of them to the project.
#![cfg(test)]

mod credentials;
mod docs;
mod facade;
mod frontend;
mod grafana;
mod health;
mod messages;
mod metrics;
mod order;
mod packages;
mod parts;
mod profiles;
mod proto;
mod releases;
mod rules;
mod source;
mod walls;
mod wording;

use std::path::{Path, PathBuf};

use source::Source;

/// Files that a program wrote: neither their length nor their docs are ours.
const GENERATED: &[&str] = &["core/feed/proto/replication.rs"];
/// Files whose wording is not ours to choose: the generated protocol, and the samples of the rule itself.
const QUOTED: &[&str] = &["core/feed/proto/replication.rs", "tests/tidy/src/wording.rs"];
/// Folders that hold no source of the project.
const SKIPPED: &[&str] = &["target", ".git", "tests/bench"];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("the package is in tests/").to_owned()
}

/// Every file below the root, as a path from there, sorted.
#[expect(clippy::disallowed_methods, reason = "reads the source tree, which no Disk knows")]
fn project() -> Vec<(String, String)> {
    let root = root();
    let mut folders = vec![root.clone()];
    let mut files = Vec::new();
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(&folder).expect("the tree can be listed") {
            let path = entry.expect("an entry").path();
            let name = path.strip_prefix(&root).expect("below the root").to_string_lossy().into_owned();
            if SKIPPED.contains(&name.as_str()) {
                continue;
            }
            if path.is_dir() {
                folders.push(path);
            } else if let Ok(text) = std::fs::read_to_string(&path) {
                files.push((name, text));
            } else if path.extension().is_some_and(|extension| extension == "png") {
                // An image has no text to check, but pages may link to it.
                files.push((name, String::new()));
            }
        }
    }
    files.sort();
    files
}

fn findings_of(path: &str, text: &str) -> Vec<String> {
    let mut findings = rules::names_of_places(path);
    findings.extend(credentials::machine_credentials_in_tests(path, text));
    findings.extend(health::searches_in_the_dashboard(path, text));
    if path.ends_with("Cargo.toml") {
        findings.extend(order::crates(path, text));
    }
    if path.ends_with(".rs") {
        let source = Source::new(path, text);
        if !GENERATED.contains(&path) {
            findings.extend(rules::length(&source));
            findings.extend(rules::module_docs(&source));
        }
        findings.extend(rules::leftovers(&source));
        findings.extend(rules::unsafe_code(&source));
        findings.extend(rules::biased_selects(&source));
        findings.extend(rules::test_names(&source));
        findings.extend(order::rooms_of_core(&source));
        findings.extend(order::provider_of_a_tree(&source));
        findings.extend(order::kafka_library(&source));
        findings.extend(frontend::http_names(&source));
        findings.extend(walls::tree_in_the_store(&source));
        findings.extend(walls::reads_that_cannot_fail(&source));
        findings.extend(packages::includes(&source));
        findings.extend(health::reasons_in_the_simulation(&source));
        if !QUOTED.iter().any(|folder| path.starts_with(folder)) {
            findings.extend(wording::dialect(&source));
            findings.extend(messages::rust_names(&source));
        }
    }
    if path.ends_with(".md") {
        findings.extend(wording::dialect_of_page(path, text));
    }
    findings
}

#[test]
fn the_house_is_tidy() {
    let files = project();
    let mut findings: Vec<String> = files.iter().flat_map(|(path, text)| findings_of(path, text)).collect();
    findings.extend(docs::findings(&files));
    findings.extend(facade::findings(&files));
    findings.extend(order::floors(&files));
    findings.extend(packages::manifests(&files));
    findings.extend(walls::crowded_folders(&files));
    findings.extend(grafana::findings(&files));
    assert!(findings.is_empty(), "{} findings:\n{}", findings.len(), findings.join("\n"));
}

#[test]
fn the_walk_sees_every_crate() {
    let files = project();
    for package in [
        "core",
        "core/log",
        "core/feed",
        "shipper",
        "applier",
        "shipper/mailbox",
        "core/site",
        "core/source",
        "connectors",
        "connectors/base",
        "connectors/kafka",
        "connectors/postgres",
        "tidewire",
        "tidewire/cluster",
        "tidewire/http",
        "tidewire/redis",
        "tidewire/cli",
        "examples",
        "tests",
    ] {
        let lib = format!("{package}/src/lib.rs");
        assert!(files.iter().any(|(path, _)| *path == lib), "{lib} is not seen");
    }
    assert!(files.iter().all(|(path, _)| !path.starts_with("target/")));
}

#[test]
fn each_generated_file_is_still_there() {
    let files = project();
    for generated in GENERATED {
        assert!(files.iter().any(|(path, _)| path == generated), "{generated} is gone");
    }
}
