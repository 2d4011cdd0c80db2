//! [`ClaimToken`]: the token with which a worker proves that it holds a consumer's lease.
//!
//! It identifies the lease and is signed with a key that only this server knows, so it needs no storage and survives a
//! restart.

use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use ring::hmac;

use super::super::api::Api;

/// A token as it was sent.
pub(super) struct ClaimToken {
    /// The epoch of the lease.
    pub(super) epoch: u64,
    seal: Vec<u8>,
}

/// The key that signs claim tokens.
pub(super) struct ClaimKey(hmac::Key);

impl Api {
    /// Derives the key from all of the server's access tokens together, which no single client knows. Without access
    /// tokens anyone may claim, and the signature only guards against mistakes.
    pub(super) fn claim_key(&self) -> ClaimKey {
        let mut secrets: Vec<&str> = self.config.token.as_deref().into_iter().collect();
        secrets.extend(self.config.tokens.iter().flat_map(|token| token.secrets.iter().map(String::as_str)));
        secrets.sort_unstable();
        let all = secrets.iter().fold(String::from("claim"), |all, secret| format!("{all}\0{secret}"));
        ClaimKey(hmac::Key::new(hmac::HMAC_SHA256, all.as_bytes()))
    }
}

impl ClaimKey {
    pub(super) fn seal(&self, epoch: u64, consumer: (&str, &str)) -> String {
        let seal = hmac::sign(&self.0, sealed(epoch, consumer).as_bytes());
        seal.as_ref().iter().fold(format!("{epoch}."), |text, byte| format!("{text}{byte:02x}"))
    }

    /// Whether a token was given out for this consumer of a tree.
    pub(super) fn opens(&self, ClaimToken { epoch, seal }: &ClaimToken, consumer: (&str, &str)) -> bool {
        hmac::verify(&self.0, sealed(*epoch, consumer).as_bytes(), seal).is_ok()
    }
}

fn sealed(epoch: u64, (tree, consumer): (&str, &str)) -> String {
    format!("{epoch}\0{tree}\0{consumer}")
}

/// The token in the headers of a request, if it has the form of one.
pub(super) fn sent(headers: &HeaderMap) -> Option<ClaimToken> {
    let (scheme, token) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    let (epoch, seal) = token.trim().split_once('.').filter(|_| scheme.eq_ignore_ascii_case("bearer"))?;
    let digits = seal.as_bytes().chunks(2).map(|pair| {
        let pair = std::str::from_utf8(pair).ok().filter(|pair| pair.len() == 2)?;
        u8::from_str_radix(pair, 16).ok()
    });
    Some(ClaimToken { epoch: epoch.parse().ok()?, seal: digits.collect::<Option<_>>()? })
}

/// Returns the lease's `wake_id` in the public protocol.
pub(super) fn wake_of(epoch: u64) -> String {
    format!("wake-{epoch}")
}
