//! [`keep_current`]: reads certificates again when their files change.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tidewire_core::error::{LinkError, LinkErrorKind};
use tidewire_core::tasks::Tasks;
use tidewire_core::transport::PeerIdentity;
use tokio::time::sleep;

use super::report::CertificateReport;

/// How often the files are read. They are polled because a mounted secret is updated by replacing a link to its
/// directory, which a file watch does not notice.
const READ_AGAIN: Duration = Duration::from_secs(10);
/// The number of consecutive failed reloads at which an error is logged. The files are replaced one at a time, so they
/// may briefly not match.
const MISFITS: u32 = 3;

/// A certificate that can be reloaded from its files.
pub trait Renewable: Send + Sync {
    /// Reloads the files and returns `true` if they have changed. Open connections are not affected.
    ///
    /// # Errors
    /// Fails if the files cannot be used. Implementations must then keep the previous certificate.
    fn refresh(&self) -> Result<bool, LinkError>;

    /// Returns the names in the certificate and its expiry time.
    fn identity(&self) -> PeerIdentity;

    /// Reports on all certificates in use. The default implementation returns an empty report.
    fn report(&self) -> CertificateReport {
        CertificateReport::default()
    }
}

/// The outcome of the most recent reload.
#[derive(Debug, Default)]
pub(super) struct LastRenewal {
    /// Keeps a slow reload from overwriting the result of a later one.
    running: Mutex<()>,
    refusal: Mutex<Option<String>>,
}

impl LastRenewal {
    pub(super) fn run(&self, reload: impl FnOnce() -> Result<bool, LinkError>) -> Result<bool, LinkError> {
        let _only_one = self.running.lock();
        let outcome = reload();
        *self.refusal.lock() = outcome.as_ref().err().map(ToString::to_string);
        outcome
    }

    pub(super) fn refusal(&self) -> Option<String> {
        self.refusal.lock().clone()
    }
}

/// Fails if a renewed certificate would not work where the current one does.
pub(super) fn check_renewal(
    current: &CertificateReport,
    renewed: &CertificateReport,
) -> Result<(), LinkError> {
    let objection = current.objection_to(renewed);
    objection.map_or(Ok(()), |defect| Err(LinkError::new(LinkErrorKind::Config, &defect.message)))
}

/// Reloads a certificate now, and logs the outcome. This blocks while the files are read.
pub fn renew_now(certificate: &dyn Renewable) {
    if let Err(error) = renew(certificate) {
        log_refusal(&error);
    }
}

fn renew(certificate: &dyn Renewable) -> Result<(), LinkError> {
    if certificate.refresh()? {
        tracing::info!(names = %certificate.identity(), "the certificate was read again; new connections use it");
    }
    Ok(())
}

fn log_refusal(error: &LinkError) {
    tracing::error!(%error, "the new certificate cannot be used; the old one remains in use");
}

/// Reloads a certificate whenever its files change, until `tasks` is stopped. The files are checked every 10 seconds.
pub async fn keep_current(certificate: Arc<dyn Renewable>, tasks: Tasks) {
    boxed_renewal_loop(certificate, tasks).await;
}

/// The future is boxed so that it is compiled here, instead of in each crate that awaits it.
#[inline(never)]
fn boxed_renewal_loop(certificate: Arc<dyn Renewable>, tasks: Tasks) -> BoxFuture<'static, ()> {
    Box::pin(renewal_loop(certificate, tasks))
}

async fn renewal_loop(certificate: Arc<dyn Renewable>, tasks: Tasks) {
    let (stop, mut misfits) = (tasks.stop_token(), 0);
    while stop.run_until_cancelled(sleep(READ_AGAIN)).await.is_some() {
        let read = certificate.clone();
        let Ok(refreshed) = tasks.blocking(move || renew(&*read)).await else { return };
        match refreshed {
            Ok(()) => misfits = 0,
            Err(error) => {
                misfits += 1;
                if misfits == MISFITS {
                    log_refusal(&error);
                }
            }
        }
    }
}
