//! Reads certificates and keys from PEM files, and replaces a certificate.

use std::fs::File;
use std::io::Write;
use std::path::Path;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tidewire_core::error::{LinkError, LinkErrorKind};

use crate::text_file;

/// The contents of a file. Only this error has an I/O error as its source.
pub(super) fn read(path: &Path) -> Result<Vec<u8>, LinkError> {
    text_file::read_bytes(path).map_err(|error| unfit(path, &"cannot be read").with_source(error))
}

/// Replaces a file in one step, and keeps its permissions. A link to the file stays a link.
pub(super) fn replace(path: &Path, text: &str) -> Result<(), LinkError> {
    #[expect(clippy::disallowed_methods, reason = "certificates are outside the data directory and its Disk")]
    let replace = || {
        let file = path.canonicalize()?;
        let draft = file.with_added_extension("new");
        let mut written = File::create(&draft)?;
        written.write_all(text.as_bytes())?;
        written.set_permissions(file.metadata()?.permissions())?;
        written.sync_all()?;
        std::fs::rename(&draft, &file)?;
        File::open(file.parent().unwrap_or(&file))?.sync_all()
    };
    replace().map_err(|error| unfit(path, &format!("cannot be replaced: {error}")))
}

/// Returns the error for an unusable file.
pub(super) fn unfit(path: &Path, why: &dyn std::fmt::Display) -> LinkError {
    LinkError::new(LinkErrorKind::Config, format!("{}: {why}", path.display()))
}

/// Parses the certificates in a file. There must be at least one.
pub(super) fn certificates(path: &Path, text: &[u8]) -> Result<Vec<CertificateDer<'static>>, LinkError> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text).collect();
    match all {
        Ok(all) if all.is_empty() => Err(unfit(
            path,
            &"contains no PEM certificate (-----BEGIN CERTIFICATE-----); if it is in the DER format, convert \
              it with `openssl x509 -inform der -in FILE -out NEW_FILE`",
        )),
        all => all.map_err(|error| unfit(path, &format!("contains a damaged PEM section: {error}"))),
    }
}

/// The private key of a file.
pub(super) fn key(path: &Path, text: &[u8]) -> Result<PrivateKeyDer<'static>, LinkError> {
    let contains = |marker: &[u8]| text.windows(marker.len()).any(|window| window == marker);
    if contains(b"BEGIN ENCRYPTED PRIVATE KEY") || contains(b"Proc-Type: 4,ENCRYPTED") {
        let why = "the private key is encrypted with a passphrase, which is not supported; decrypt it with \
            `openssl pkey -in FILE -out NEW_FILE`";
        return Err(unfit(path, &why));
    }
    // The parser's error is left out, because it can quote a line of the file.
    PrivateKeyDer::from_pem_slice(text)
        .map_err(|_| unfit(path, &"contains no PEM private key (-----BEGIN PRIVATE KEY-----)"))
}
