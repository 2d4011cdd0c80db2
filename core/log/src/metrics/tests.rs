//! Tests of the series that a declaration creates and removes.

use super::Metrics;

crate::metrics! {
    /// One metric of each form.
    struct Sending by [tree, partner] {
        /// Pages that were
        /// sent. Only the manual has this note.
        pages: Counter = "pages" by outcome,
        /// A shared gauge.
        paused: Gauge = "paused" with direction = "send",
        /// An optional gauge.
        lag: OptionalGauge = "lag",
        /// A histogram.
        wait: Histogram = "wait",
    }

    /// Shares a metric.
    struct Receiving by [tree, partner] {
        /// A shared gauge.
        paused: Gauge = "paused" with direction = "receive",
    }
}

fn fill(metrics: &Metrics, values: [&str; 2]) -> Sending {
    let series = Sending::new(metrics, values);
    series.pages.with("ok").inc();
    series.paused.set(true);
    series.lag.set(Some(u64::MAX));
    series.wait.observe(1.0);
    series
}

/// Returns the sorted series, with one line for each histogram.
fn shown(metrics: &Metrics) -> Vec<String> {
    let is_series =
        |line: &&str| !["#", "wait_bucket", "wait_sum"].iter().any(|start| line.starts_with(start));
    let mut lines: Vec<_> =
        metrics.render().lines().filter(is_series).map(|line| line.replace('"', "")).collect();
    lines.sort();
    lines
}

#[test]
fn a_declaration_gives_the_labels_and_the_help_text() {
    let metrics = Metrics::default();
    fill(&metrics, ["t", "a"]);
    let series = fill(&metrics, ["t", "a"]);
    let expected = [
        "lag{tree=t,partner=a} 9223372036854775807",
        "pages_total{tree=t,partner=a,outcome=ok} 2",
        "paused{tree=t,partner=a,direction=send} 1",
        "wait_count{tree=t,partner=a} 2",
    ];
    assert_eq!(shown(&metrics), expected);
    assert!(metrics.render().contains("# HELP pages Pages that were sent.\n"));
    series.lag.set(None);
    assert_eq!(shown(&metrics), expected[1..]);
}

#[test]
fn removal_spares_the_series_of_another_component() {
    let metrics = Metrics::default();
    fill(&metrics, ["t", "a"]);
    Receiving::new(&metrics, ["t", "a"]).paused.set(1);
    let receiving = "paused{tree=t,partner=a,direction=receive} 1";
    Sending::GROUP.remove_gauges(&metrics, ["t", "a"]);
    assert_eq!(
        shown(&metrics),
        ["pages_total{tree=t,partner=a,outcome=ok} 1", receiving, "wait_count{tree=t,partner=a} 1"]
    );
    Sending::GROUP.remove(&metrics, ["t", "a"]);
    assert_eq!(shown(&metrics), [receiving]);
}

#[test]
fn a_deleted_tree_loses_its_series_whatever_their_labels() {
    let metrics = Metrics::default();
    fill(&metrics, ["other", "t"]);
    let before = shown(&metrics);
    fill(&metrics, ["t", "a"]);
    metrics.remove_tree("t");
    assert_eq!(shown(&metrics), before);
}

#[test]
fn an_empty_label_is_left_out_and_is_no_wildcard() {
    let metrics = Metrics::default();
    fill(&metrics, ["t", ""]);
    let before = shown(&metrics);
    assert_eq!(before[1], "pages_total{tree=t,outcome=ok} 1");
    fill(&metrics, ["t", "a"]);
    Sending::GROUP.retain(&metrics, &[["t", ""]]);
    assert_eq!(shown(&metrics), before);
}
