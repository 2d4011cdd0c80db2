//! [`keep_current`]: reads certificates again when their files change.

use std::sync::Arc;
use std::time::Duration;

use tidewire_core::error::LinkError;
use tidewire_core::tasks::Tasks;
use tidewire_core::transport::PeerIdentity;
use tokio::time::sleep;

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
}

/// Reloads a certificate whenever its files change, until `tasks` is stopped. The files are checked every 10 seconds.
pub async fn keep_current(certificate: Arc<dyn Renewable>, tasks: Tasks) {
    let (stop, mut misfits) = (tasks.stop_token(), 0);
    while stop.run_until_cancelled(sleep(READ_AGAIN)).await.is_some() {
        let read = certificate.clone();
        let Ok(refreshed) = tasks.blocking(move || read.refresh()).await else { return };
        match refreshed {
            Ok(false) => misfits = 0,
            Ok(true) => {
                misfits = 0;
                tracing::info!(
                    names = %certificate.identity(),
                    "the certificate was read again; new connections use it"
                );
            }
            Err(error) => {
                misfits += 1;
                if misfits == MISFITS {
                    tracing::error!(%error, "the new certificate cannot be used; the old one remains in use");
                }
            }
        }
    }
}
