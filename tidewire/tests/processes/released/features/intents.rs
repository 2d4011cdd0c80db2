//! Batches across trees that a power failure has left only in the file `INTENTS`.
//!
//! `eu` has its own batches, `us` has received them, and `large` has one that exceeds 128 KiB.
#![expect(clippy::disallowed_methods, reason = "changes the files of stopped processes")]

use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::site::{Site, TREES, connect, converge, order};
use super::{Workspace, assert_facts};

/// The start of the keys that the logs lose.
const UNSYNCED: &str = "only-in-intents";

fn sites(workspace: &Workspace) -> [Site; 3] {
    let [eu, us] = Site::mesh(workspace, ["eu", "us"], "");
    [eu, us, Site::new(workspace, "large", "large", "")]
}

/// The path and the contents of every file below a folder.
fn files_below(folder: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(folder).expect("a folder") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            files.extend(files_below(&path));
        } else if let Ok(bytes) = std::fs::read(&path) {
            // A running server may have renamed a temporary file in the meantime.
            files.push((path, bytes));
        }
    }
    files
}

pub(super) fn write(workspace: &Workspace) -> Value {
    let [mut eu, mut us, mut large] = sites(workspace);
    connect([&mut eu, &mut us]);
    large.start();
    for site in [&eu, &large] {
        site.place_order("in-the-logs", 1);
        // An ordinary write syncs the log of its tree.
        TREES.iter().for_each(|tree| site.put(tree, "synced", "yes"));
    }
    converge(&[&eu, &us]);
    let mut segments = files_below(workspace.dir.path());
    segments.retain(|(path, _)| path.extension().is_some_and(|extension| extension == "seg"));

    (0..5).for_each(|number| eu.place_order(&format!("{UNSYNCED}-{number}"), 1));
    let mut batch = order(UNSYNCED, 5);
    let padding = (0..200).map(|number| json!({"op": "delete", "key": format!("{number:01000}")}));
    batch["trees"]["orders"]["ops"].as_array_mut().expect("an array").extend(padding);
    large.post("/v1/batch", &batch);
    converge(&[&eu, &us]);
    let facts = json!({"eu": eu.facts(), "us": us.facts(), "large": large.facts()});

    // The system keeps the unsynced bytes of a killed process, so the logs are reset as a power failure would leave them.
    [&mut eu, &mut us, &mut large].into_iter().for_each(|site| site.server.kill());
    for (path, bytes) in segments {
        std::fs::write(path, bytes).expect("written");
    }
    for site in [&eu, &us, &large] {
        let mut files = files_below(&site.folder);
        files.retain(|(_, bytes)| String::from_utf8_lossy(bytes).contains(UNSYNCED));
        let names: Vec<_> = files.iter().filter_map(|(path, _)| path.file_name()).collect();
        assert_eq!(names, ["INTENTS"], "the files of {} that have the batches", site.id());
    }
    facts
}

pub(super) fn resume(workspace: &Workspace, facts: &Value) {
    let [mut eu, mut us, mut large] = sites(workspace);
    // One at a time, so that no peer supplies the batches.
    for site in [&mut us, &mut eu, &mut large] {
        site.start();
        assert_facts(site.id(), &site.facts(), &facts[site.id()]);
        site.server.kill();
    }
    connect([&mut eu, &mut us]);
    large.start();
    for site in [&eu, &us, &large] {
        site.place_order(&format!("new-on-{}", site.id()), 10);
    }
    converge(&[&eu, &us]);
    assert_eq!([eu.sold(), us.sold(), large.sold()], [26, 26, 16]);
}
