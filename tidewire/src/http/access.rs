//! Maps HTTP requests to the access rules in [`crate::frontend::access`].
//!
//! The bearer token is checked before the path is parsed, so that a client without a token cannot find out
//! which paths exist. The role and the tree are checked afterwards.

use axum::http::header::AUTHORIZATION;
use axum::http::{HeaderMap, Method};
use tidewire_core::error::{Error, ErrorKind};

use super::config::HttpConfig;
use super::path::Resource;
use crate::frontend::access::{Caller, authenticate};

impl HttpConfig {
    /// Whether requests have to present a token.
    pub(super) fn asks_for_token(&self) -> bool {
        self.token.is_some() || !self.tokens.is_empty()
    }

    /// Authenticates a request by its headers.
    pub(super) fn caller(&self, headers: &HeaderMap) -> Result<Caller<'_>, Error> {
        if !self.asks_for_token() {
            return Ok(Caller::Unrestricted);
        }
        let refused = |said| Err(Error::new(ErrorKind::Unauthorized, said));
        let sent = headers.get(AUTHORIZATION).and_then(|value| {
            let (scheme, token) = value.as_bytes().split_at_checked("Bearer ".len())?;
            scheme.eq_ignore_ascii_case(b"Bearer ").then(|| token.trim_ascii())
        });
        let Some(sent) = sent else {
            return refused(
                "a token is needed; send the header Authorization: Bearer TOKEN, or pass --token-file on the \
                 command line",
            );
        };
        authenticate(sent, &self.tokens, self.token.as_deref())
    }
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
