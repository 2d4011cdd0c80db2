//! [`ClaimToken`]: the token with which a worker proves that it holds a consumer's lease.
//!
//! It identifies the lease and is signed with a key that only this server knows, so it needs no storage and survives a
//! restart. The signature also covers the access token that made the claim, so removing that token ends its claims and
//! no others.

use std::sync::Arc;

use axum::http::HeaderMap;
use ring::hmac;
use tidewire_cluster::config::Role;
use tidewire_cluster::frontend::access::{AccessToken, Caller};
use tidewire_connectors::http::SigningKey;

use super::super::access::bearer_token;
use super::super::api::Api;

/// A token as it was sent.
pub(super) struct ClaimToken {
    /// The epoch of the lease.
    pub(super) epoch: u64,
    seal: Vec<u8>,
}

/// The key that signs claim tokens.
pub(super) struct ClaimKey {
    key: hmac::Key,
    /// The access tokens that a reload can remove.
    tokens: Arc<[AccessToken]>,
    /// Whether no reload has changed them, so that a claim without an access token in its signature is valid.
    is_original: bool,
}

impl Api {
    /// Returns the request's token if it permits `action` for this consumer of a tree. Callback tokens permit only
    /// callbacks, and claim tokens only the other actions.
    pub(super) fn lease_token(
        &self,
        action: &str,
        consumer: (&str, &str),
        headers: &HeaderMap,
    ) -> Option<ClaimToken> {
        sent(headers).filter(|token| {
            if action != "callback" {
                return self.claim_key().opens(token, consumer);
            }
            let signed = sealed(token.epoch, consumer, None);
            let mut keys = self.config.webhooks.keys.iter();
            keys.any(|key| hmac::verify(key.token_key(), signed.as_bytes(), &token.seal).is_ok())
        })
    }

    /// Derives the key from all access tokens that the server started with, which no single client knows. Without
    /// access tokens anyone may claim, and the signature only guards against mistakes.
    pub(super) fn claim_key(&self) -> ClaimKey {
        let mut secrets: Vec<&str> = self.config.token.as_deref().into_iter().collect();
        secrets.extend(self.config.tokens.iter().flat_map(|token| token.secrets.iter().map(String::as_str)));
        secrets.sort_unstable();
        let all = secrets.iter().fold(String::from("claim"), |all, secret| format!("{all}\0{secret}"));
        let tokens = self.tokens.current().unwrap_or_default();
        let is_original = *tokens == *self.config.tokens;
        ClaimKey { key: hmac::Key::new(hmac::HMAC_SHA256, all.as_bytes()), tokens, is_original }
    }
}

impl ClaimKey {
    /// Returns the token for a claim that was requested with `headers`.
    pub(super) fn seal(&self, epoch: u64, consumer: (&str, &str), headers: &HeaderMap) -> String {
        let claimant =
            self.claimants(consumer.0).find(|secret| Some(secret.as_bytes()) == bearer_token(headers));
        token_text(&self.key, epoch, consumer, claimant)
    }

    /// Whether a token was given out for this consumer of a tree.
    pub(super) fn opens(&self, ClaimToken { epoch, seal }: &ClaimToken, consumer: (&str, &str)) -> bool {
        let mut claimants = self.claimants(consumer.0).map(Some).chain(self.is_original.then_some(None));
        claimants.any(|claimant| {
            hmac::verify(&self.key, sealed(*epoch, consumer, claimant).as_bytes(), seal).is_ok()
        })
    }

    /// Returns the secrets that may claim items of a tree.
    fn claimants(&self, tree: &str) -> impl Iterator<Item = &str> {
        let may_claim =
            move |token: &&AccessToken| Caller::Token(token).authorize(Role::Write, Some(tree)).is_ok();
        self.tokens.iter().filter(may_claim).flat_map(|token| token.secrets.iter().map(String::as_str))
    }
}

/// Returns the token that a webhook's receiver sends with its callbacks. Every site with the same key accepts it.
pub(super) fn callback_token(key: &SigningKey, epoch: u64, consumer: (&str, &str)) -> String {
    token_text(key.token_key(), epoch, consumer, None)
}

fn token_text(key: &hmac::Key, epoch: u64, consumer: (&str, &str), claimant: Option<&str>) -> String {
    let seal = hmac::sign(key, sealed(epoch, consumer, claimant).as_bytes());
    format!("{epoch}.{}", hex::encode(seal))
}

fn sealed(epoch: u64, (tree, consumer): (&str, &str), claimant: Option<&str>) -> String {
    let claimant = claimant.map_or_else(String::new, |secret| format!("\0{secret}"));
    format!("{epoch}\0{tree}\0{consumer}{claimant}")
}

/// The token in the headers of a request, if it has the form of one.
pub(super) fn sent(headers: &HeaderMap) -> Option<ClaimToken> {
    let (epoch, seal) = std::str::from_utf8(bearer_token(headers)?).ok()?.split_once('.')?;
    Some(ClaimToken { epoch: epoch.parse().ok()?, seal: hex::decode(seal).ok()? })
}

/// Returns the lease's `wake_id` in the public protocol.
pub(super) fn wake_of(epoch: u64) -> String {
    format!("wake-{epoch}")
}
