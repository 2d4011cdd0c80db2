//! Maps HTTP requests to the access rules in [`tidewire_cluster::frontend::access`].
//!
//! The bearer token is checked before the path is parsed, so that a client without a token cannot find out
//! which paths exist. The role and the tree are checked afterwards.

use axum::http::header::AUTHORIZATION;
use axum::http::{HeaderMap, Method};
use tidewire_cluster::frontend::access::{AccessToken, Caller, authenticate};
use tidewire_core::error::{Error, ErrorKind};

use super::config::HttpConfig;
use super::path::Resource;

impl HttpConfig {
    /// Whether requests have to present a token.
    pub(super) fn asks_for_token(&self) -> bool {
        self.token.is_some() || !self.tokens.is_empty()
    }

    /// Whether a path requires a token, if the server has any.
    pub(super) fn guards(&self, path: &str) -> bool {
        path.starts_with("/v1") || path == "/metrics" && self.metrics_token
    }

    /// Authenticates a request by its headers. `tokens` are the current ones, which a reload may have replaced.
    pub(super) fn caller<'a>(
        &self,
        tokens: &'a [AccessToken],
        headers: &HeaderMap,
    ) -> Result<Caller<'a>, Error> {
        if !self.asks_for_token() {
            return Ok(Caller::Unrestricted);
        }
        let refused = |said| Err(Error::new(ErrorKind::Unauthorized, said));
        let Some(sent) = bearer_token(headers) else {
            return refused(
                "a token is needed; send the header Authorization: Bearer TOKEN, or pass --token-file on the \
                 command line",
            );
        };
        authenticate(sent, tokens, self.token.as_deref())
    }
}

/// Returns the secret in the `Authorization` header.
pub(super) fn bearer_token(headers: &HeaderMap) -> Option<&[u8]> {
    let (scheme, token) = headers.get(AUTHORIZATION)?.as_bytes().split_at_checked("Bearer ".len())?;
    scheme.eq_ignore_ascii_case(b"Bearer ").then(|| token.trim_ascii())
}

/// Checks that the caller may use this method on this resource.
pub(super) fn authorize(caller: Caller<'_>, resource: &Resource, method: &Method) -> Result<(), Error> {
    let Caller::Token(token) = caller else { return Ok(()) };
    caller.authorize(resource.role(method), resource.tree())?;
    if matches!(resource, Resource::Metrics) && caller.is_limited() {
        let name = &token.name;
        let message = format!("the token {name} is limited to some trees, but metrics cover all trees");
        return Err(Error::new(ErrorKind::Refused, message));
    }
    Ok(())
}
