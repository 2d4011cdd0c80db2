//! [`AcceptedTokens`]: the access tokens of a running server, which a reload can replace.
//!
//! A request is authenticated once, when it starts. A protocol with requests that stay open must therefore also record
//! them in an [`OpenRequest`], and close the connection when [`OpenRequest::revoked`] completes.

use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_core::latest::Latest;

use super::access::{AccessToken, Caller, authenticate};

/// The tokens that a server accepts at present.
#[derive(Debug)]
pub struct AcceptedTokens {
    /// `None` if the server started without tokens. That never changes, so no reload can open a protected server.
    tokens: Option<Latest<Arc<[AccessToken]>>>,
}

impl AcceptedTokens {
    pub fn new(tokens: &[AccessToken]) -> Self {
        Self { tokens: (!tokens.is_empty()).then(|| Latest::new(tokens.into())) }
    }

    /// Returns the tokens, or `None` if the server started without any.
    pub fn current(&self) -> Option<Arc<[AccessToken]>> {
        self.tokens.as_ref().map(Latest::get)
    }

    /// Replaces the tokens, unless the server started without any.
    pub fn replace(&self, tokens: Vec<AccessToken>) {
        if let Some(latest) = &self.tokens {
            latest.set(tokens.into());
        }
    }
}

/// The secret of the request that one connection is serving.
#[derive(Default)]
pub struct OpenRequest(Mutex<Option<Vec<u8>>>);

/// Marks a request as open until it is dropped.
pub struct OpenRequestGuard(Arc<OpenRequest>);

impl Drop for OpenRequestGuard {
    fn drop(&mut self) {
        *self.0.0.lock() = None;
    }
}

impl OpenRequest {
    pub fn begin(self: &Arc<Self>, secret: &[u8]) -> OpenRequestGuard {
        *self.0.lock() = Some(secret.to_vec());
        OpenRequestGuard(self.clone())
    }

    /// Completes when a reload takes any access away from the request that is open at that moment. It must be polled
    /// before the first request begins.
    pub async fn revoked(&self, accepted: &AcceptedTokens) {
        let Some(latest) = &accepted.tokens else { return std::future::pending().await };
        let mut follower = latest.follow();
        let mut before = follower.get_and_mark_seen();
        loop {
            follower.changed().await;
            let after = follower.get_and_mark_seen();
            if self.0.lock().as_deref().is_some_and(|secret| loses_access(secret, &before, &after)) {
                return;
            }
            before = after;
        }
    }
}

fn loses_access(secret: &[u8], before: &[AccessToken], after: &[AccessToken]) -> bool {
    let Ok(Caller::Token(old)) = authenticate(secret, before, None) else { return false };
    let Ok(new) = authenticate(secret, after, None) else { return true };
    let keeps_trees = match old.trees.as_slice() {
        [] => !new.is_limited(),
        trees => trees.iter().all(|tree| new.sees(tree)),
    };
    !keeps_trees || new.authorize(old.role, None).is_err()
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;
    use crate::config::Role;

    fn token(secret: &str, role: Role, trees: &[&str]) -> Vec<AccessToken> {
        let trees = trees.iter().map(ToString::to_string).collect();
        vec![AccessToken { name: "app".to_owned(), secrets: vec![secret.to_owned()], role, trees }]
    }

    #[test]
    fn an_open_request_is_revoked_only_if_its_token_loses_access() {
        for (after, is_revoked) in [
            (Vec::new(), true),
            (token("other", Role::Write, &["a", "b"]), true),
            (token("secret", Role::Read, &["a", "b"]), true),
            (token("secret", Role::Write, &["a"]), true),
            (token("secret", Role::Write, &["a", "b"]), false),
            (token("secret", Role::Admin, &[]), false),
        ] {
            let accepted = AcceptedTokens::new(&token("secret", Role::Write, &["a", "b"]));
            let (busy, idle) = (Arc::new(OpenRequest::default()), Arc::new(OpenRequest::default()));
            let mut watches = [&busy, &idle].map(|request| Box::pin(request.revoked(&accepted)));
            assert!(watches.iter_mut().all(|watch| watch.now_or_never().is_none()));
            let _open = busy.begin(b"secret");
            drop(idle.begin(b"secret"));
            accepted.replace(after.clone());
            assert_eq!(watches.map(|watch| watch.now_or_never().is_some()), [is_revoked, false], "{after:?}");
        }
    }
}
