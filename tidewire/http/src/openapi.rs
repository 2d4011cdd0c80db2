//! Serves the OpenAPI description of the API, for readers and for client generators.

use axum::http::HeaderMap;
use axum::response::Response;

use super::conditions::{tag_of_text, unless_known};
use super::json::json_body;

/// `tests/openapi_admin.rs` generates the admin commands and the paths under `/v1/stream` in this file. The rest is
/// written by hand, and `tests/openapi.rs` checks that it is complete.
const DESCRIPTION: &str = include_str!("openapi.json");

pub(super) fn description(headers: &HeaderMap) -> Response {
    unless_known(headers, tag_of_text(DESCRIPTION), || json_body(DESCRIPTION))
}
