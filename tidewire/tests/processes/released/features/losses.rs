//! Two trees whose logs have lost their ends. The loss has been accepted for `stock`, but not for `orders`.
#![expect(clippy::disallowed_methods, reason = "damages the files of a real process")]

use std::path::PathBuf;

use serde_json::Value;

use super::site::{Site, TREES, list};
use super::{Workspace, assert_facts};
use crate::processes::{eventually, pause};

/// Waits until health reports a shortened log for exactly these trees.
fn await_reports(site: &Site, trees: &[&str]) {
    eventually(&format!("health reports losses in {trees:?}"), 60, || {
        let status = site.get("/v1/status");
        let reports = list(&status["problems"]).iter().filter(|problem| problem["kind"] == "log_shortened");
        let mut reported: Vec<&str> =
            reports.filter_map(|problem| problem["subject"]["tree"].as_str()).collect();
        reported.sort_unstable();
        (reported == trees).then_some(())
    });
}

/// The segment files of both logs, with their contents.
fn segments(site: &Site) -> Vec<(PathBuf, Vec<u8>)> {
    let folders = TREES.map(|tree| site.folder.join("data/trees").join(tree).join("wal"));
    let files = folders.iter().flat_map(|folder| std::fs::read_dir(folder).expect("a folder"));
    let paths = files.map(|file| file.expect("an entry").path());
    paths
        .filter(|path| path.extension().is_some_and(|extension| extension == "seg"))
        .map(|path| (path.clone(), std::fs::read(path).expect("readable")))
        .collect()
}

pub(super) fn write(workspace: &Workspace) -> Value {
    let mut site = Site::new(workspace, "eu", "eu", "");
    site.start();
    TREES.iter().for_each(|tree| site.put(tree, "kept", "1"));
    let shorter = segments(&site);
    TREES.iter().for_each(|tree| site.put(tree, "lost", "1"));
    // The site stores the ends of its logs in the background.
    pause(4_000);
    site.server.kill();
    for (path, contents) in shorter {
        std::fs::write(path, contents).expect("written");
    }
    site.start();
    await_reports(&site, &TREES);
    site.run(&["trees", "accept-loss", "stock"]);
    // The log grows past its former end, so that only the stored report shows the loss.
    (0..5).for_each(|number| site.put("orders", &format!("later-{number}"), "1"));
    let facts = site.facts();
    site.stop();
    facts
}

pub(super) fn resume(workspace: &Workspace, facts: &Value) {
    let mut site = Site::new(workspace, "eu", "eu", "");
    site.start();
    assert_facts("site", &site.facts(), facts);
    await_reports(&site, &["orders"]);
    let status = site.get("/v1/status");
    let loss = list(&status["problems"]).iter().find(|problem| problem["cause"] == "log.shortened");
    site.run(&["problems", "accept", loss.and_then(|loss| loss["id"].as_str()).expect("an ID")]);
    site.stop();
    site.start();
    await_reports(&site, &[]);
}
