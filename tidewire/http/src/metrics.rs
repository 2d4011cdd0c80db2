//! Serves the metrics in either of the two text formats that Prometheus reads.
//!
//! The registry writes OpenMetrics. The older format, which every scraper supports, differs in that a counter's type
//! and help lines include the `_total` suffix, and in that it has no units and no end marker.

use axum::http::header::{ACCEPT, CONTENT_TYPE, VARY};
use axum::http::{HeaderMap, HeaderValue};
use axum::response::{IntoResponse, Response};
use tidewire_core::metrics::Metrics;

const OPENMETRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
const TEXT: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Renders the metrics in the format that a request asks for.
pub(super) fn metrics_response(metrics: &Metrics, headers: &HeaderMap) -> Response {
    let openmetrics = metrics.render();
    let (content_type, text) = if asks_for_openmetrics(headers) {
        (OPENMETRICS, openmetrics)
    } else {
        (TEXT, plain_text(&openmetrics))
    };
    let headers = [(CONTENT_TYPE, content_type), (VARY, "accept")];
    (headers.map(|(name, value)| (name, HeaderValue::from_static(value))), text).into_response()
}

/// Whether `Accept` names OpenMetrics, and does not prefer plain text.
fn asks_for_openmetrics(headers: &HeaderMap) -> bool {
    let (mut openmetrics, mut text) = (0.0_f32, 0.0_f32);
    for value in headers.get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok()) {
        for range in value.split(',') {
            let mut parts = range.split(';').map(str::trim);
            let weight = match parts.next().unwrap_or_default().to_ascii_lowercase().as_str() {
                "application/openmetrics-text" => &mut openmetrics,
                "text/plain" => &mut text,
                _ => continue,
            };
            let given = parts.find_map(|part| part.strip_prefix("q=").or_else(|| part.strip_prefix("Q=")));
            *weight = weight.max(given.map_or(1.0, |given| given.parse().unwrap_or(0.0)));
        }
    }
    openmetrics > 0.0 && openmetrics >= text
}

/// The same metrics in format 0.0.4.
fn plain_text(openmetrics: &str) -> String {
    let mut text = String::with_capacity(openmetrics.len() + openmetrics.len() / 16);
    let mut help = None;
    for line in openmetrics.lines() {
        if let Some(described) = line.strip_prefix("# HELP ") {
            // It is written with the type, which says what the series are called.
            help = described.split_once(' ').map(|(_, help)| help);
        } else if let Some((name, kind)) =
            line.strip_prefix("# TYPE ").and_then(|typed| typed.split_once(' '))
        {
            let suffix = if kind == "counter" { "_total" } else { "" };
            if let Some(help) = help.take() {
                text += &format!("# HELP {name}{suffix} {help}\n");
            }
            text += &format!("# TYPE {name}{suffix} {kind}\n");
        } else if !line.starts_with('#') {
            text.push_str(line);
            text.push('\n');
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn openmetrics_is_for_those_who_ask_for_it() {
        let asks = |accept: &str| {
            let value = accept.parse().expect("a value");
            asks_for_openmetrics(&HeaderMap::from_iter([(ACCEPT, value)]))
        };
        assert!(!asks_for_openmetrics(&HeaderMap::new()));
        for text in [
            "*/*",
            "text/plain;version=0.0.4",
            "application/openmetrics-text;q=0",
            "application/openmetrics-text;q=0.3,text/plain;version=0.0.4;q=0.8",
            "application/json",
        ] {
            assert!(!asks(text), "{text}");
        }
        for openmetrics in [
            "application/openmetrics-text",
            "Application/OpenMetrics-Text; version=1.0.0",
            "application/openmetrics-text;version=1.0.0,application/openmetrics-text;version=0.0.1;q=0.75,text/plain;version=0.0.4;q=0.5,*/*;q=0.1",
        ] {
            assert!(asks(openmetrics), "{openmetrics}");
        }
    }

    #[test]
    fn plain_text_names_each_family_as_its_series_and_has_no_marks() {
        let metrics = Metrics::default();
        metrics.counters("writes", "Writes").get_or_create(&vec![("tree", "# EOF".to_owned())]).inc();
        metrics.gauges("entries", "Entries").get_or_create(&vec![("tree", "t".to_owned())]).set(3);
        metrics.seconds("wait_seconds", "Waits").get_or_create(&vec![("tree", "t".to_owned())]).observe(0.5);
        let text = plain_text(&metrics.render());
        let start = "# HELP writes_total Writes.\n# TYPE writes_total counter\nwrites_total{tree=\"# EOF\"} 1\n\
                     # HELP entries Entries.\n# TYPE entries gauge\nentries{tree=\"t\"} 3\n\
                     # HELP wait_seconds Waits.\n# TYPE wait_seconds histogram\nwait_seconds_sum{tree=\"t\"} 0.5\n";
        assert!(text.starts_with(start), "{text}");
        assert!(text.contains("wait_seconds_bucket{le=\"+Inf\",tree=\"t\"} 1\n"), "{text}");
        assert!(!text.contains("\n# EOF") && !text.contains("# UNIT"), "{text}");
        assert_eq!(
            plain_text("# HELP a_seconds A\n# TYPE a_seconds gauge\n# UNIT a_seconds seconds\na_seconds 1\n"),
            "# HELP a_seconds A\n# TYPE a_seconds gauge\na_seconds 1\n"
        );
    }
}
