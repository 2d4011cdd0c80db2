//! [`SigningKey`]: an Ed25519 key that signs the requests of webhook subscriptions.

use std::fmt;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::signature::{Ed25519KeyPair, KeyPair};
use ring::{digest, hmac};
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::pki_types::pem::PemObject;
use serde_json::{Value, json};
use tidewire_core::error::{Error, ErrorKind};

use crate::text_file;

/// A key from `streams.webhook_key_files`.
pub struct SigningKey {
    pair: Ed25519KeyPair,
    id: String,
    token_key: hmac::Key,
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.id)
    }
}

impl SigningKey {
    /// Reads a PKCS #8 key in PEM format.
    ///
    /// # Errors
    /// Returns `Invalid` if the file cannot be read or has no Ed25519 private key.
    pub fn read(file: &Path) -> Result<Self, Error> {
        let unusable = |cause: &dyn fmt::Display| {
            let message = format!(
                "streams.webhook_key_files: cannot use {}: {cause}; `openssl genpkey -algorithm ed25519` creates a key",
                file.display()
            );
            Error::new(ErrorKind::Invalid, message)
        };
        let pem = text_file::read_bytes(file).map_err(|error| unusable(&error))?;
        let der = PrivatePkcs8KeyDer::from_pem_slice(&pem).ok();
        let pair =
            der.and_then(|der| Ed25519KeyPair::from_pkcs8_maybe_unchecked(der.secret_pkcs8_der()).ok());
        let pair = pair.ok_or_else(|| unusable(&"it has no unencrypted Ed25519 private key"))?;
        // The ID is the key's thumbprint (RFC 7638), so it is the same on every site.
        let members =
            format!(r#"{{"crv":"Ed25519","kty":"OKP","x":"{}"}}"#, URL_SAFE_NO_PAD.encode(pair.public_key()));
        let id =
            format!("ds_{}", URL_SAFE_NO_PAD.encode(digest::digest(&digest::SHA256, members.as_bytes())));
        // Ed25519 is deterministic. No request reveals this signature, because their signed text begins with a digit.
        let token_key = hmac::Key::new(hmac::HMAC_SHA256, pair.sign(b"tidewire callback tokens").as_ref());
        Ok(Self { pair, id, token_key })
    }

    /// Returns the ID by which a receiver finds the public key.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Returns the public key as a JSON Web Key.
    pub fn public_jwk(&self) -> Value {
        let public = URL_SAFE_NO_PAD.encode(self.pair.public_key());
        json!({"kty": "OKP", "crv": "Ed25519", "x": public, "kid": self.id, "use": "sig", "alg": "EdDSA"})
    }

    /// Returns the `Webhook-Signature` header for a body that is sent at `seconds` since 1970.
    pub fn signature_header(&self, seconds: u64, body: &str) -> String {
        let signature = URL_SAFE_NO_PAD.encode(self.pair.sign(format!("{seconds}.{body}").as_bytes()));
        format!("t={seconds},kid={},ed25519={signature}", self.id)
    }

    /// Returns the derived key that signs callback tokens.
    pub fn token_key(&self) -> &hmac::Key {
        &self.token_key
    }
}
