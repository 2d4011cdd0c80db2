//! Cross-origin resource sharing. Pages from the origins in `listen.cors_origins` may do the same as other clients.
//!
//! A browser first sends a preflight request without the token, and shows a response to the page only if the response
//! names the page's origin. The server never asks for credentials that a browser adds automatically.

use axum::http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
    ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE, ACCESS_CONTROL_REQUEST_HEADERS,
    ACCESS_CONTROL_REQUEST_METHOD, ORIGIN, VARY,
};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use axum::response::{IntoResponse, Response};

use super::config::HttpConfig;

/// Seconds for which a browser need not ask again.
const MAX_AGE: HeaderValue = HeaderValue::from_static("600");
const METHODS: HeaderValue = HeaderValue::from_static("GET, HEAD, PUT, POST, DELETE");

/// The origin of the page that sends a request, if the settings name it.
pub(super) fn admitted<'r>(headers: &'r HeaderMap, config: &HttpConfig) -> Option<&'r HeaderValue> {
    if config.cors_origins.is_empty() {
        return None;
    }
    let mut sent = headers.get_all(ORIGIN).iter();
    let (Some(origin), None) = (sent.next(), sent.next()) else { return None };
    let is_named = |known: &String| known == "*" || known.as_bytes().eq_ignore_ascii_case(origin.as_bytes());
    config.cors_origins.iter().any(is_named).then_some(origin)
}

/// Answers a preflight request from an allowed origin, permitting all the headers that it asks for.
pub(super) fn preflight(parts: &Parts, config: &HttpConfig) -> Option<Response> {
    let asks = parts.method == Method::OPTIONS && parts.headers.contains_key(ACCESS_CONTROL_REQUEST_METHOD);
    admitted(&parts.headers, config).filter(|_| asks)?;
    let mut response = StatusCode::NO_CONTENT.into_response();
    let headers = response.headers_mut();
    headers.insert(ACCESS_CONTROL_ALLOW_METHODS, METHODS);
    headers.insert(ACCESS_CONTROL_MAX_AGE, MAX_AGE);
    let wanted = parts.headers.get(ACCESS_CONTROL_REQUEST_HEADERS).cloned();
    headers.extend(wanted.map(|wanted| (ACCESS_CONTROL_ALLOW_HEADERS, wanted)));
    Some(response)
}

/// Lets an admitted page see an answer with all its headers, errors too.
pub(super) fn show(response: &mut Response, asked: &HeaderMap, config: &HttpConfig) {
    if let Some(origin) = admitted(asked, config) {
        let headers = response.headers_mut();
        headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone());
        headers.insert(ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static("*"));
        headers.append(VARY, HeaderValue::from_static("origin"));
    }
}
