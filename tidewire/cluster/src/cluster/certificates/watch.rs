//! [`CertificateWatch`]: the certificates of a site's listeners.

use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tidewire_connectors::tls::{Expiry, Renewable};

use super::{expiry_phrase, seconds_left};

/// The certificates of a site.
#[derive(Default)]
pub(in crate::cluster) struct CertificateWatch {
    /// The credentials of the default transport.
    pub(in crate::cluster) links: OnceLock<Arc<dyn Renewable>>,
    /// The certificate of the HTTP API.
    pub(in crate::cluster) https: Mutex<Option<Arc<dyn Renewable>>>,
    /// The certificate of the Redis port.
    pub(in crate::cluster) redis: Mutex<Option<Arc<dyn Renewable>>>,
}

/// Returns a warning if a certificate has expired or expires soon.
pub fn expiry_warning(expiry: &Expiry, now_ms: u64) -> Option<String> {
    let phrase = expiry_phrase(seconds_left(expiry.expires_ms, now_ms))?;
    let (noun, subject, file) = (expiry.role.noun(), &expiry.subject, expiry.file.display());
    Some(format!("the {noun} {subject:?} in {file} {phrase}"))
}
