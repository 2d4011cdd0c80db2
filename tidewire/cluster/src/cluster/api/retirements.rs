//! The [`Cluster`] methods that seal and retire sites, and complete their return.

use tidewire_core::error::Error;

use crate::cluster::Cluster;
use crate::retirement::{
    RetireOptions, RetirementReport, RetirementStatus, ReturnMode, ReturnSummary, SealReport,
};

impl Cluster {
    /// Returns the sites that are retired or being retired, sorted by id.
    pub fn retirements(&self) -> Vec<RetirementStatus> {
        self.0.recovery_status.retirements()
    }

    /// Retires sites that are permanently lost, on all remaining sites.
    ///
    /// The survivors refuse links from the lost sites, exchange their last writes until each has all that any had, and
    /// seal them. The heir then takes over their streams, consumers, sinks and sources.
    ///
    /// If a lost site does not respond, this first waits up to 30 s for its links to time out. It then waits until the
    /// retirement is complete or blocked, and returns after about 40 s in all. The sites finish an announced retirement by
    /// themselves, even across restarts. Calling this again is always safe.
    ///
    /// # Errors
    /// Nothing is announced after these errors:
    ///
    /// - `Conflict` if a survivor has a working link to one of the sites, or if this site is retired itself.
    /// - `NotFound` if one of the sites or the heir is unknown.
    /// - `Invalid` if `ids` is empty, or includes this site or the heir.
    /// - `Refused` or `Unavailable` if the heir cannot be the home of streams and consumers.
    ///
    /// Also returns `Unavailable` if the notice cannot be stored or the site is stopping, and `Conflict` if a site is
    /// readmitted during the call.
    pub async fn retire_peers(
        &self,
        ids: &[&str],
        options: &RetireOptions,
    ) -> Result<RetirementReport, Error> {
        self.0.retirements.retire_peers(ids, options).await
    }

    /// Seals a site that is gone, on this site only. To do that on all sites and hand over its streams, consumers,
    /// sinks and sources as well, use [`retire_peers`](Self::retire_peers).
    ///
    /// First, the writes of that site that connected peers have are fetched, even from peers with `forward = false`.
    /// Then, until it is [resumed](Self::resume_peer), no log is retained for it, nothing waits for its writes, and its
    /// writes are refused. The seal is kept across restarts.
    ///
    /// # Errors
    /// Returns `NotFound` if the site is unknown, and `Conflict` if it is connected to this site. Returns `Unavailable`
    /// if the seal cannot be stored, or if writes are still arriving after 40 s; call it again in that case.
    pub async fn seal_peer(&self, id: &str) -> Result<SealReport, Error> {
        self.0.retirements.seal_peer(id).await
    }

    /// Brings a paused, sealed or retired site back, and makes all sites recover the writes that only it had.
    ///
    /// The sites resume it, wait for its writes, append its rolled-back stream items, request the seeds that they need, and
    /// settle their stale dead letters. They stop before a step that could discard data.
    ///
    /// One call starts the next steps and returns within seconds. Begin with [`ReturnMode::Begin`], and repeat the call with
    /// [`ReturnMode::Continue`] while its state is `InProgress`. It is safe to start over at any time.
    ///
    /// # Errors
    /// Returns `NotFound` if the site is unknown, `Conflict` if this site is retired or the other one was retired again, and
    /// `Unavailable` if the readmission cannot be stored or this site is stopping.
    pub async fn complete_return(&self, id: &str, mode: ReturnMode) -> Result<ReturnSummary, Error> {
        self.0.retirements.complete_return(id, mode).await
    }
}
