//! Values and stream items that have left the log for value files, some of them replaced since, and a backup of them.
#![expect(clippy::disallowed_methods, reason = "reads the files of a real process")]

use std::ops::Range;

use serde_json::{Value, json};

use super::site::{BACKUPS, Site};
use super::{Workspace, assert_facts};
use crate::processes::eventually;

fn site(workspace: &Workspace) -> Site {
    let settings = format!("{BACKUPS}[log]\nsegment_bytes_min = '4KiB'\nsegment_bytes_max = '4KiB'\n");
    let mut site = Site::new(workspace, "eu", "eu", &settings);
    site.tree_settings = "values = 'disk'\nvalue_buffer_bytes = '8KiB'";
    site.start();
    site
}

/// A value that is long enough to move to disk.
fn document(edition: &str, number: u32) -> String {
    format!("{edition}-{number};").repeat(60)
}

fn put_documents(site: &Site, edition: &str, numbers: Range<u32>) {
    for number in numbers {
        site.write(
            &json!([{"op": "set", "key": format!("doc-{number:02}"), "value": document(edition, number)}]),
        );
    }
}

/// Whether a file in a folder of `orders` contains a value of the first edition.
fn has_first_edition(site: &Site, folder: &str) -> bool {
    let files = std::fs::read_dir(site.folder.join("data/trees/orders").join(folder)).expect("a folder");
    let mut contents = files.filter_map(|file| std::fs::read(file.ok()?.path()).ok());
    contents.any(|bytes| String::from_utf8_lossy(&bytes).contains("first-"))
}

pub(super) fn write(workspace: &Workspace) -> Value {
    let mut site = site(workspace);
    (0..3).for_each(|number| site.append("scans", &document("first", number)));
    put_documents(&site, "first", 0..20);
    put_documents(&site, "second", 15..70);
    site.write(&json!([{"op": "delete", "key": "doc-03"}]));
    eventually("the first values are only in value files", 60, || {
        site.put("orders", "small", "1");
        site.snapshot();
        site.run(&["gc", "orders"]);
        (has_first_edition(&site, "values") && !has_first_edition(&site, "wal")).then_some(())
    });
    // These changes are only in the log.
    put_documents(&site, "third", 1..3);
    site.write(&json!([{"op": "delete", "key": "doc-04"}]));
    site.run(&["backup", "whole"]);
    let facts = site.facts();
    site.stop();
    facts
}

pub(super) fn resume(workspace: &Workspace, facts: &Value) {
    let mut site = site(workspace);
    assert_facts("site", &site.facts(), facts);
    put_documents(&site, "new", 10..70);
    site.snapshot();
    site.stop();
    site.run_offline(&["wal", "verify", "data"]);
    site.start();
    assert_eq!(site.value("orders", "doc-05"), Some(document("first", 5)));
    assert_eq!(site.value("orders", "doc-11"), Some(document("new", 11)));
    site.stop();
    // The restored site keeps its values in memory.
    assert_facts("backup", &site.restore(workspace).facts(), facts);
}
