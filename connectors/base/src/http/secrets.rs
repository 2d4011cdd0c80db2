//! [`Secrets`]: signs requests, so that a receiver knows who sent them.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::digest::{SHA256, digest};
use ring::hmac::{HMAC_SHA256, Key, sign};
use tidewire_core::error::{SinkError, SinkErrorKind};

/// The prefix of a secret.
const PREFIX: &str = "whsec_";
/// The allowed lengths of a secret, in bytes.
const LENGTHS: std::ops::RangeInclusive<usize> = 24..=64;

/// The signing secrets of a sink. There are two while a secret is being rotated.
#[derive(Default)]
pub(super) struct Secrets(Vec<Key>);

impl Secrets {
    /// Reads a file with one secret per line.
    ///
    /// # Errors
    /// Returns a `Config` error that names the file but never includes its contents.
    pub(super) fn read(path: &Path) -> Result<Self, SinkError> {
        let unfit = |why: &str| {
            let said = format!("secret_file {}: {why}", path.display());
            SinkError::new(SinkErrorKind::Config, said)
        };
        let text = crate::text_file::read(path).map_err(|error| {
            unfit("cannot be read; check the path and the permissions").with_source(error)
        })?;
        Self::parse(&text).map_err(unfit)
    }

    fn parse(text: &str) -> Result<Self, &'static str> {
        let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
        let key = |line: &str| {
            let bytes = STANDARD.decode(line.strip_prefix(PREFIX).unwrap_or(line)).ok()?;
            LENGTHS.contains(&bytes.len()).then(|| Key::new(HMAC_SHA256, &bytes))
        };
        let keys = lines.map(key).collect::<Option<Vec<_>>>();
        keys.filter(|keys| !keys.is_empty()).map(Self).ok_or(
            "each line must be whsec_ followed by 24 to 64 bytes in base64; create one with \
             `echo whsec_$(openssl rand -base64 32)`",
        )
    }

    /// The header `webhook-signature`: a signature for each secret. None without a secret.
    pub(super) fn sign(&self, id: &str, timestamp: u64, body: &[u8]) -> Option<String> {
        let signed = [id.as_bytes(), b".", timestamp.to_string().as_bytes(), b".", body].concat();
        let signature = |key| format!("v1,{}", STANDARD.encode(sign(key, &signed)));
        let all: Vec<String> = self.0.iter().map(signature).collect();
        (!all.is_empty()).then(|| all.join(" "))
    }
}

/// Checks that a sink could sign its requests with the secrets in this file.
///
/// # Errors
/// Returns the error that would halt the sink. It has a source if the file cannot be read.
pub fn check_secret_file(path: &Path) -> Result<(), SinkError> {
    Secrets::read(path).map(drop)
}

/// Returns the `webhook-id` of a request. The same body in the same delivery always has the same ID.
pub(super) fn id_of(delivery: &str, body: &[u8]) -> String {
    let hash = digest(&SHA256, &[delivery.as_bytes(), b"\n", body].concat());
    format!("msg_{}", hex::encode(&hash.as_ref()[..16]))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of the specification.
    #[test]
    fn a_signature_is_the_one_that_standard_webhooks_describe() {
        let secrets = Secrets::parse("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\n").expect("a secret");
        let body = br#"{"test": 2432232314}"#;
        let signature = secrets.sign("msg_p5jXN8AQM9LWM0D4loKWxJek", 1_614_265_330, body);
        assert_eq!(signature.as_deref(), Some("v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="));
    }

    #[test]
    fn while_a_secret_is_exchanged_there_are_two_signatures_and_a_wrong_file_is_not_shown() {
        let one = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
        let both = Secrets::parse(&format!("{one}\n\n  {} \n", STANDARD.encode([7; 32]))).expect("two");
        let signature = both.sign("id", 1, b"").expect("signed");
        assert_eq!(signature.split(' ').filter(|one| one.starts_with("v1,")).count(), 2);
        assert_eq!(Secrets::default().sign("id", 1, b""), None);
        for wrong in ["", "\n", "whsec_", "whsec_c2hvcnQ=", "not base64!", &format!("{one}\nsecret")] {
            let said = Secrets::parse(wrong).err().expect("refused");
            assert!(said.contains("openssl rand"), "{said}");
        }
    }

    #[test]
    fn a_secret_file_saved_on_windows_is_read() {
        let (folder, secret) = (tempfile::tempdir().expect("a directory"), STANDARD.encode([7; 32]));
        let (file, text) = (folder.path().join("secret"), format!("\u{feff}whsec_{secret}\r\n"));
        tidewire_core::disk::write_atomically(&tidewire_core::disk::RealDisk, &file, text.as_bytes())
            .expect("written");
        let expected = Secrets::parse(&secret).expect("a secret").sign("id", 1, b"");
        assert_eq!(Secrets::read(&file).expect("readable").sign("id", 1, b""), expected);
    }

    #[test]
    fn the_same_content_has_the_same_name_until_it_is_delivered_anew() {
        assert_eq!(id_of("1", b"[1]"), id_of("1", b"[1]"));
        assert!(id_of("1", b"[1]") != id_of("1", b"[2]") && id_of("1", b"[1]") != id_of("2", b"[1]"));
        assert_eq!(id_of("1", b"").len(), 36);
    }
}
