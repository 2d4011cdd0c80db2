//! The dashboard and the alerts for Prometheus ask only for metrics that there are.

use std::collections::BTreeSet;

const FOLDER: &str = "docs/grafana/";
/// What the exposition adds to the name of a family.
const SUFFIXES: [&str; 5] = ["", "_total", "_bucket", "_sum", "_count"];

pub(super) fn findings(files: &[(String, String)]) -> Vec<String> {
    let sources = || files.iter().filter(|(path, _)| path.ends_with(".rs") && path.contains("/src/"));
    let is_written = |name: &str| sources().any(|(_, text)| text.contains(&format!("\"{name}\"")));
    let is_known = |name: &str| SUFFIXES.iter().any(|end| name.strip_suffix(end).is_some_and(is_written));
    let pages = files.iter().filter(|(path, _)| path.starts_with(FOLDER));
    let unknown = pages.flat_map(|(path, text)| {
        let gone = named(text).into_iter().filter(|name| !is_known(name));
        gone.map(|name| format!("{path}: there is no metric {name}")).collect::<Vec<_>>()
    });
    unknown.collect()
}

/// Every word that is the name of a metric.
fn named(text: &str) -> BTreeSet<&str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    words.filter(|word| word.starts_with("tidewire_")).collect()
}

#[test]
fn a_metric_that_nothing_counts_is_caught() {
    let file = |path: &str, text: &str| (path.to_owned(), text.to_owned());
    let code = "m.counters(\"tidewire_writes\", \"\"); m.seconds(\"tidewire_wait_seconds\", \"\")";
    let caught =
        |text: &str| findings(&[file("core/src/x.rs", code), file("docs/grafana/x.json", text)]).len();
    assert_eq!(
        caught("rate(tidewire_writes_total[1m]) tidewire_wait_seconds_bucket up{job=\"tidewire\"}"),
        0
    );
    assert_eq!(caught("rate(tidewire_written_total[1m]) / tidewire_wait"), 2);
}
