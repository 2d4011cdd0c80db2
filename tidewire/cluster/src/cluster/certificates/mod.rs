//! Watches the certificates that a site uses: for its links, for HTTPS, and in its sinks.
//!
//! Each use has a report with the expiry of its certificates, intermediates and authorities, and with any renewal that
//! was refused. The reports become health reasons and metrics. A build without the `grpc` and `server` features watches only the
//! certificate that its transport reports.

#[cfg(any(feature = "grpc", feature = "server"))]
mod watch;

use tidewire_core::error::{Error, ErrorKind};
#[cfg(any(feature = "grpc", feature = "server"))]
pub(super) use watch::CertificateWatch;
#[cfg(any(feature = "grpc", feature = "server"))]
pub use watch::expiry_warning;

#[cfg(not(any(feature = "grpc", feature = "server")))]
#[derive(Default)]
pub(super) struct CertificateWatch {}

#[cfg(not(any(feature = "grpc", feature = "server")))]
#[expect(clippy::unused_self, reason = "the other build has certificates")]
impl CertificateWatch {
    pub(super) fn identify(&self, _: &str) -> Result<tidewire_core::transport::PeerIdentity, Error> {
        Err(no_certificate())
    }

    pub(super) fn install(
        &self,
        _: &tidewire_core::tasks::Tasks,
        _: &str,
    ) -> std::future::Ready<Result<(), Error>> {
        std::future::ready(Err(no_certificate()))
    }
}

fn no_certificate() -> Error {
    Error::new(ErrorKind::Invalid, "this site has no [tls] settings")
}

const DAY: u64 = 24 * 3_600;
/// How long before its expiry a certificate is reported as a health problem.
const WARN_SECONDS: u64 = 14 * DAY;

/// Returns the seconds until a certificate expires, or 0 if it has.
pub(super) fn seconds_left(expires_ms: u64, now_ms: u64) -> u64 {
    expires_ms.saturating_sub(now_ms) / 1_000
}

/// Says when a certificate expires, or returns `None` if that is too far away to warn about.
pub(super) fn expiry_phrase(seconds_left: u64) -> Option<String> {
    match seconds_left {
        0 => Some("has expired".to_owned()),
        1..DAY => Some("expires in less than a day".to_owned()),
        left if left / DAY == 1 => Some("expires in 1 day".to_owned()),
        DAY..WARN_SECONDS => Some(format!("expires in {} days", seconds_left / DAY)),
        _ => None,
    }
}
