//! [`CertificateWatch`]: the certificates of a site's listeners.

use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tidewire_connectors::tls::{Credentials, Expiry, Renewable};
use tidewire_core::error::Error;
use tidewire_core::tasks::Tasks;
use tidewire_core::transport::PeerIdentity;

use super::{expiry_phrase, no_certificate, seconds_left};

/// The certificates of a site.
#[derive(Default)]
pub(in crate::cluster) struct CertificateWatch {
    /// The credentials of the default transport.
    pub(in crate::cluster) links: OnceLock<Arc<Credentials>>,
    /// The certificate of the HTTP API.
    pub(in crate::cluster) https: Mutex<Option<Arc<dyn Renewable>>>,
    /// The certificate of the Redis port.
    pub(in crate::cluster) redis: Mutex<Option<Arc<dyn Renewable>>>,
}

impl CertificateWatch {
    /// Returns the identity in another site's certificate, provided that the links would accept it.
    pub(in crate::cluster) fn identify(&self, certificate: &str) -> Result<PeerIdentity, Error> {
        Ok(self.links.get().ok_or_else(no_certificate)?.identify_caller(certificate)?)
    }

    /// Replaces the certificate of the links with a renewal.
    pub(in crate::cluster) async fn install(&self, tasks: &Tasks, certificate: &str) -> Result<(), Error> {
        let (credentials, text) =
            (self.links.get().ok_or_else(no_certificate)?.clone(), certificate.to_owned());
        Ok(tasks.blocking(move || credentials.install(&text)).await??)
    }
}

/// Returns a warning if a certificate has expired or expires soon.
pub fn expiry_warning(expiry: &Expiry, now_ms: u64) -> Option<String> {
    let phrase = expiry_phrase(seconds_left(expiry.expires_ms, now_ms))?;
    let (noun, subject, file) = (expiry.role.noun(), &expiry.subject, expiry.file.display());
    Some(format!("the {noun} {subject:?} in {file} {phrase}"))
}
