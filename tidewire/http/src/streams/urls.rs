//! The paths and URLs of streams as clients write them. Behind a reverse proxy, a client's URLs can have another scheme,
//! host and path prefix than the ones that this server sees.

use axum::http::header::HOST;
use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderValue, Version};
use tidewire_core::error::Error;
use tidewire_core::tree::Tree;

use super::subscriptions::RESERVED;
use crate::config::HttpConfig;
use crate::failure::invalid;
use crate::path::Resource;

/// The headers that show that a request came through a proxy.
const PROXY_HEADERS: [&str; 6] =
    ["forwarded", "via", "x-forwarded-for", "x-forwarded-host", "x-forwarded-proto", "x-real-ip"];

/// Returns whether a path belongs to the subscriptions.
pub(crate) fn is_reserved(path: &str) -> bool {
    path.split('/').next() == Some(RESERVED)
}

/// Returns the path of the stream that a client means by `written`.
///
/// # Errors
/// Returns `Invalid` for a reserved path, because no URL could reach a stream there.
pub(crate) fn stream_path<'p>(tree: &Tree, written: &'p str) -> Result<&'p str, Error> {
    let path = tree.stream_admin().stream_path(written);
    if is_reserved(path) && tree.stream(path).info()?.is_none() {
        return Err(invalid(format!(
            "paths under {RESERVED} are reserved for consumers; choose another stream path"
        )));
    }
    Ok(path)
}

/// Returns the tree and the stream path in the path of a stream's URL, which may start with the prefix of a proxy. An
/// empty tree name means the default tree.
pub(super) fn stream_of(url_path: &str) -> Option<(String, String)> {
    url_path.match_indices("/v1/").find_map(|(start, _)| match Resource::parse(&url_path[start..]) {
        Ok(Resource::Stream(tree, path)) => Some((tree, path)),
        _ => None,
    })
}

/// Returns the `Location` of the stream that a request has created.
pub(super) fn location(parts: &Parts, config: &HttpConfig) -> Option<HeaderValue> {
    let header = |name: &str| parts.headers.get(name).and_then(|value| value.to_str().ok());
    let (path, host) = (parts.uri.path(), header(HOST.as_str()).unwrap_or_default());
    // By default, nginx adds no header, but speaks HTTP/1.0. If it names this server's own address, it
    // also rewrites that address in the response. If it passes on the client's host, it does not.
    let port = host.parse::<Authority>().ok().and_then(|host| host.port_u16());
    let is_proxied = parts.version == Version::HTTP_10 && port != Some(config.address.port())
        || PROXY_HEADERS.iter().any(|name| parts.headers.contains_key(*name));
    let location = match header("x-forwarded-prefix").map(|prefix| prefix.trim_matches('/')) {
        Some("") => path.to_owned(),
        Some(prefix) => format!("/{prefix}{path}"),
        None if is_proxied => format!("./{}", path.rsplit('/').next().unwrap_or_default()),
        // The protocol's conformance suite requires an absolute URL.
        None => format!("{}://{host}{path}", if config.certificate.is_some() { "https" } else { "http" }),
    };
    HeaderValue::from_str(&location).ok()
}
