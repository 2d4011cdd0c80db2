//! Rules that keep the parts of the source tree apart, and its folders small.

use std::collections::BTreeMap;

use super::source::Source;

const MOST_FILES: usize = 25;
/// It has one file for each command.
const COMMANDS: &str = "tidewire/cli/src";
/// The folders of the code that serves clients.
const SERVER: &[&str] = &["tidewire/http/src/", "tidewire/cluster/src/frontend/"];

/// Source folders with too many files directly in them.
pub(super) fn crowded_folders(files: &[(String, String)]) -> Vec<String> {
    let mut counts = BTreeMap::<&str, usize>::new();
    for (path, _) in files.iter().filter(|(path, _)| path.contains("/src/")) {
        *counts.entry(path.rsplit_once('/').map_or("", |(folder, _)| folder)).or_default() += 1;
    }
    let crowded = counts.into_iter().filter(|(folder, count)| *count > MOST_FILES && *folder != COMMANDS);
    crowded
        .map(|(folder, count)| format!("{folder}: {count} files; at most {MOST_FILES}: add a folder"))
        .collect()
}

/// The store does not know the tree that owns it.
pub(super) fn tree_in_the_store(source: &Source) -> Vec<String> {
    if !source.path.starts_with("core/src/tree/store/") {
        return Vec::new();
    }
    let uses = source.words("Tree").chain(source.words("TreeInner"));
    uses.map(|at| source.finding(at, "the store must not name the tree")).collect()
}

/// The server reads keys only with the calls that can fail. This goes by the variable name `tree`.
pub(super) fn reads_that_cannot_fail(source: &Source) -> Vec<String> {
    let is_test = source.path.ends_with("tests.rs") || source.path.contains("/tests/");
    if is_test || !SERVER.iter().any(|folder| source.path.starts_with(folder)) {
        return Vec::new();
    }
    let code = source.shipped_code();
    let calls = ["tree.get(", "tree.scan(", "tree.page(", ".local_value(", ".local_rows(", ".local_view("]
        .into_iter()
        .flat_map(|call| code.match_indices(call));
    calls.map(|(at, _)| source.finding(at, "the server reads with `fetch` or `fetch_page`")).collect()
}

#[test]
fn a_folder_with_too_many_files_is_caught() {
    let caught = |folder: &str, count| {
        let files: Vec<_> =
            (0..count).map(|number| (format!("{folder}/{number}.rs"), String::new())).collect();
        crowded_folders(&files).len()
    };
    assert_eq!(caught("core/src/tree", MOST_FILES), 0);
    assert_eq!(caught("core/src/tree", MOST_FILES + 1), 1);
    assert_eq!(caught(COMMANDS, MOST_FILES + 1), 0);
}

#[test]
fn a_store_that_names_the_tree_is_caught() {
    let caught = |path, text| tree_in_the_store(&Source::new(path, text)).len();
    assert_eq!(caught("core/src/tree/store/state.rs", "impl Tree {}"), 1);
    assert_eq!(caught("core/src/tree/store/state.rs", "use BTreeMap; // of a Tree"), 0);
    assert_eq!(caught("core/src/tree/read/keys.rs", "impl Tree {}"), 0);
}

#[test]
fn a_server_read_that_cannot_fail_is_caught() {
    let caught = |path, text| reads_that_cannot_fail(&Source::new(path, text)).len();
    assert_eq!(caught("tidewire/http/src/keys/mod.rs", "tree.get(key); tree.fetch(key).await?;"), 1);
    assert_eq!(caught("tidewire/http/src/tests/keys.rs", "tree.get(key);"), 0);
}
