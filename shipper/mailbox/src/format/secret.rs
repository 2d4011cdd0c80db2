//! [`Secret`]: the keys of two sites, and the encryption and authentication of a message with them.
//!
//! All functions work in place on a whole message. Its first `label_bytes` stay readable, and it ends with a trailer of
//! [`TRAILER_BYTES`].

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, Tag, UnboundKey};
use ring::rand::{SecureRandom, SystemRandom};
use tidewire_core::error::{Error, ErrorKind};

/// The nonce and the tag of an encrypted message, or the hash of a signed one.
pub(super) const TRAILER_BYTES: usize = 32;
const NONCE_BYTES: usize = 16;
const CIPHER_CONTEXT: &str = "Tidewire mailbox message encryption, format 2";
const SIGNING_CONTEXT: &str = "Tidewire mailbox message tag, format 1";
const MIN_SECRET_BYTES: usize = 16;

/// The random bytes that give an encrypted message a key of its own.
#[derive(Debug)]
pub(crate) struct MessageNonce(pub(super) [u8; NONCE_BYTES]);

impl MessageNonce {
    /// Asks the operating system for a nonce. A site's seeded generator would repeat itself in a cloned virtual
    /// machine. Nothing is decided by a nonce, so simulations stay repeatable.
    pub(crate) fn random() -> Result<Self, Error> {
        let mut nonce = [0; NONCE_BYTES];
        let failed =
            |_| Error::new(ErrorKind::Unavailable, "the operating system provides no random numbers");
        SystemRandom::new().fill(&mut nonce).map_err(failed)?;
        Ok(Self(nonce))
    }
}

/// The secret with which two sites encrypt and authenticate their messages.
#[derive(Clone)]
pub struct Secret {
    cipher_key: [u8; blake3::KEY_LEN],
    signing_key: [u8; blake3::KEY_LEN],
}

impl Secret {
    /// Creates a secret from random bytes.
    ///
    /// # Errors
    /// Returns `Invalid` if there are fewer than 16.
    pub fn new(secret: &[u8]) -> Result<Self, Error> {
        if secret.len() < MIN_SECRET_BYTES {
            let message = format!(
                "the secret of a mailbox needs at least {MIN_SECRET_BYTES} bytes, but has {}; create one with \
                 `openssl rand -hex 32`",
                secret.len()
            );
            return Err(Error::new(ErrorKind::Invalid, message));
        }
        Ok(Self {
            cipher_key: blake3::derive_key(CIPHER_CONTEXT, secret),
            signing_key: blake3::derive_key(SIGNING_CONTEXT, secret),
        })
    }

    /// Encrypts a message whose trailer begins with its nonce, and completes the trailer with the tag.
    pub(super) fn encrypt(&self, message: &mut [u8], label_bytes: usize) {
        let Some(CipherParts { label, contents, nonce, tag }) = CipherParts::of(message, label_bytes) else {
            return;
        };
        let (key, nonce) = self.cipher(nonce);
        let sealed = key.seal_in_place_separate_tag(nonce, Aad::from(label), contents);
        tag.copy_from_slice(sealed.expect("a message is far smaller than the cipher's limit").as_ref());
    }

    /// Decrypts a message, and returns whether it is authentic. If it is not, its contents are destroyed.
    pub(super) fn decrypt(&self, message: &mut [u8], label_bytes: usize) -> bool {
        CipherParts::of(message, label_bytes).is_some_and(|CipherParts { label, contents, nonce, tag }| {
            let ((key, nonce), tag) = (self.cipher(nonce), Tag::from(*tag));
            key.open_in_place_separate_tag(nonce, Aad::from(label), tag, contents, 0..).is_ok()
        })
    }

    /// Returns the key and the cipher's own nonce for one message.
    ///
    /// With random nonces of 96 bits, one AES-GCM key is safe for only 2^32 messages, which a site with many trees and
    /// a short interval can reach. So each message has its own key, and only all 128 bits must not repeat.
    fn cipher(&self, nonce: &[u8; NONCE_BYTES]) -> (LessSafeKey, Nonce) {
        let key = blake3::keyed_hash(&self.cipher_key, nonce);
        let key = UnboundKey::new(&AES_256_GCM, key.as_bytes()).expect("the hash has the length of a key");
        let [short_nonce @ .., _, _, _, _] = *nonce;
        (LessSafeKey::new(key), Nonce::assume_unique_for_key(short_nonce))
    }

    /// Replaces the trailer of an unencrypted message with the keyed hash of the bytes before it.
    pub(super) fn sign(&self, message: &mut [u8]) {
        if let Some((signed, hash)) = message.split_last_chunk_mut::<TRAILER_BYTES>() {
            *hash = blake3::keyed_hash(&self.signing_key, signed).into();
        }
    }

    /// Returns whether an unencrypted message is authentic. Comparing a `blake3::Hash` takes constant time.
    pub(super) fn verifies(&self, message: &[u8]) -> bool {
        let parts = message.split_last_chunk::<TRAILER_BYTES>();
        parts.is_some_and(|(signed, hash)| blake3::keyed_hash(&self.signing_key, signed) == *hash)
    }
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secret(..)")
    }
}

/// The parts of an encrypted message, in their order.
struct CipherParts<'a> {
    label: &'a [u8],
    contents: &'a mut [u8],
    nonce: &'a [u8; NONCE_BYTES],
    tag: &'a mut [u8; TRAILER_BYTES - NONCE_BYTES],
}

impl<'a> CipherParts<'a> {
    /// Returns `None` if the message is too short to have them.
    fn of(message: &'a mut [u8], label_bytes: usize) -> Option<Self> {
        let (rest, tag) = message.split_last_chunk_mut()?;
        let (rest, nonce) = rest.split_last_chunk_mut()?;
        let (label, contents) = rest.split_at_mut_checked(label_bytes)?;
        Some(Self { label, contents, nonce, tag })
    }
}
