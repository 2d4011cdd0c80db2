//! The dashboard's embedded files, and the security headers that isolate it from other sites.

use axum::http::header::{
    ACCEPT, CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFERRER_POLICY, VARY, X_FRAME_OPTIONS,
};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use axum::response::{IntoResponse, Response};

/// Allows resources only from this server, forbids inline scripts, inline styles and framing, and prevents text from
/// being interpreted as markup.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
    base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";

/// A file of the page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PageFile {
    pub(crate) name: &'static str,
    text: &'static str,
}

macro_rules! page_files {
    ($($name:literal),* $(,)?) => {
        &[$(PageFile { name: $name, text: include_str!(concat!("page/", $name)) }),*]
    };
}

/// The first one is the page itself.
pub(crate) const FILES: &[PageFile] = page_files![
    "index.html",
    "style.css",
    "icon.svg",
    "main.js",
    "server.js",
    "dom.js",
    "words.js",
    "chart.js",
    "status.js",
    "problems.js",
    "orders.js",
    "dialog.js",
    "overview.js",
    "topology.js",
    "map.js",
    "edges.js",
    "nodes.js",
    "trees.js",
    "records.js",
    "elements.js",
    "trace.js",
    "readers.js",
    "disk.js",
];

impl PageFile {
    /// Looks up a file under `/ui/`.
    pub(crate) fn named(name: &str) -> Option<Self> {
        FILES.iter().skip(1).find(|file| file.name == name).copied()
    }

    pub(crate) fn answer(self) -> Response {
        let kind = match self.name.rsplit('.').next() {
            Some("html") => "text/html; charset=utf-8",
            Some("css") => "text/css; charset=utf-8",
            Some("svg") => "image/svg+xml",
            _ => "text/javascript; charset=utf-8",
        };
        let headers = [
            (CONTENT_TYPE, kind),
            (CONTENT_SECURITY_POLICY, POLICY),
            (X_FRAME_OPTIONS, "DENY"),
            (REFERRER_POLICY, "no-referrer"),
            (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
            (VARY, "accept"),
        ];
        (headers.map(|(name, value)| (name, HeaderValue::from_static(value))), self.text).into_response()
    }
}

/// The page itself.
pub(crate) fn page() -> Response {
    FILES[0].answer()
}

/// Whether `Accept` names HTML, as browsers do.
pub(crate) fn asks_for_page(headers: &HeaderMap) -> bool {
    let ranges = headers.get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
    let mut ranges = ranges.flat_map(|value| value.split(','));
    ranges.any(|range| {
        range.split(';').next().is_some_and(|kind| kind.trim().eq_ignore_ascii_case("text/html"))
    })
}

/// Returns whether a browser is navigating to the dashboard, possibly from a link on another site. That is safe,
/// because the page contains no data and its later requests are checked.
pub(crate) fn is_opened(parts: &Parts) -> bool {
    let says = |name: &str, value: &str| parts.headers.get(name).is_some_and(|sent| sent == value);
    parts.method.is_safe()
        && parts.uri.path() == "/"
        && asks_for_page(&parts.headers)
        && says("sec-fetch-mode", "navigate")
        && says("sec-fetch-dest", "document")
}
