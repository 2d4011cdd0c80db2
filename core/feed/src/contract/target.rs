//! [`ApplyTarget`]: the interface through which an applier writes replicated groups to a tree.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::BoxFuture;

use super::{Feature, PartialSeed, SeedWish, Staging, TreeIdentity};
use crate::causal::{VersionVector, Watermarks};
use crate::dead_letters::Letter;
use crate::error::{Error, ErrorKind};
use crate::id::{ClusterId, Hlc, Incarnation, OriginTag};
use crate::record::{Interest, ReadyGroup};
use crate::reports::ReportBoard;
use crate::wal::Chain;

/// How far a tree has applied the writes of each origin, captured at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// For each origin, the HLC up to which this site has all writes, as reported to other sites.
    pub frontier: VersionVector,
    /// The offsets of each origin that this site covers.
    pub watermarks: Watermarks,
    /// The HLC up to which tombstones have been removed. An older record that arrives later is stale, because the
    /// tombstone that would have overridden it may be gone.
    pub reaped: Hlc,
}

/// A summary of the dead letters of a target.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Parking {
    /// The total size of the dead letters in bytes.
    pub bytes: u64,
    /// The limit for `bytes`.
    pub most_bytes: u64,
    /// The number of dead letters that await an operator's decision, by origin.
    pub counts: BTreeMap<OriginTag, u64>,
}

/// The result of [`ApplyTarget::apply`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    /// The number of records that the site did not have yet.
    pub records: u64,
}

/// Groups that a target has accepted. It applies them even if the caller does not wait for the result.
pub struct Applying {
    /// Resolves when the groups are durable and visible. On failure, none of them was applied.
    pub answer: BoxFuture<'static, Result<Applied, Error>>,
    /// The value to pass to [`ApplyTarget::take_over`] with the next groups.
    pub chain: Chain,
}

/// The destination for groups that an applier has found ready to apply. A tree implements this trait.
///
/// Each tree has one applier, which makes one call to `apply` or `take_over` at a time. An implementation must
/// guarantee the following:
///
/// - `apply` is atomic and applies the groups in the given order.
/// - Once `apply` succeeds, the groups survive a crash and are included in [`Progress`].
/// - Progress never moves backward.
/// - Readers see a prefix of each origin's history.
#[async_trait]
pub trait ApplyTarget: Send + Sync + 'static {
    /// Returns the identity of the tree, which never changes.
    fn identity(&self) -> TreeIdentity;

    /// Returns the keys that this site holds. Peers send no other keys.
    fn interest(&self) -> Interest {
        Interest::all()
    }

    /// Changes the set of keys that this site holds.
    ///
    /// It is called between calls to [`apply`](Self::apply), and never during the import of a seed. Groups that peers
    /// filtered for the previous interest are not applied afterward. No shipper runs during the call, because the
    /// interest that it announced to its peer becomes outdated.
    ///
    /// # Errors
    /// Returns `Unavailable` if the interest cannot be stored, `Conflict` while the change would lose data, and
    /// `Refused` if the target has a fixed interest. The interest is then unchanged.
    async fn hold(&self, interest: Interest) -> Result<(), Error> {
        if interest == self.interest() {
            return Ok(());
        }
        Err(Error::new(ErrorKind::Refused, "the interest of this target cannot be changed"))
    }

    /// Returns the current progress.
    fn progress(&self) -> Progress;

    /// Returns how far each origin counts as applied when the dependencies of a record are checked.
    ///
    /// This skips dead letters, so that one record that can never be applied does not block all others. A sealed origin
    /// counts as complete.
    fn visible(&self) -> VersionVector {
        self.progress().frontier
    }

    /// Returns what this site knows about the other copies of the tree, or `None` if it keeps no reports.
    fn report_board(&self) -> Option<Arc<ReportBoard>> {
        None
    }

    /// Returns whether the target is waiting for a seed to fill some of its keys, for example after its interest was
    /// widened. Its progress then covers writes that it lacks.
    fn is_incomplete(&self) -> bool {
        false
    }

    /// Returns how far `remote` is ahead of the local wall clock, or `None` if it is within the accepted skew.
    fn excess_skew(&self, remote: Hlc) -> Option<Duration>;

    /// Returns this site's wall-clock time in milliseconds, if it has a clock.
    fn wall_millis(&self) -> Option<u64> {
        None
    }

    /// Returns the wall-clock time to report to peers, in milliseconds since 1970, or 0 if the clock is unreliable.
    fn reported_millis(&self) -> u64 {
        0
    }

    /// Records a peer's current wall-clock time, which is used to check the local clock. 0 means that it is unknown.
    fn hear_clock(&self, _peer: &ClusterId, _millis: u64) {}

    /// Durably registers an origin before its first group is applied. This method is idempotent.
    ///
    /// # Errors
    /// Returns `Conflict` if the origin is known under another incarnation, or if another name has the same tag.
    async fn enroll(&self, origin: &ClusterId, incarnation: Incarnation) -> Result<(), Error>;

    /// Makes `groups` durable and visible, in order, skipping records that are dead letters.
    ///
    /// Dropping the future does not undo groups that were already submitted.
    ///
    /// # Errors
    /// Returns `Unavailable` if the log has failed or is stopping. Nothing was applied, and the call can be retried.
    ///
    /// An error whose source is a [`RecordFault`](crate::dead_letters::RecordFault) identifies a record that cannot be
    /// applied. Nothing was applied, and after a few more attempts the record becomes a dead letter.
    async fn apply(&self, groups: Vec<ReadyGroup>) -> Result<Applied, Error>;

    /// Submits groups like [`apply`](Self::apply), but lets the caller submit more before the result is known.
    ///
    /// The groups are applied after all previously submitted groups. `behind` identifies earlier groups whose result is
    /// still pending. If those fail or have failed, these groups fail too. The default implementation waits for
    /// `apply`.
    ///
    /// # Errors
    /// Fails like `apply`, in which case no group was accepted.
    async fn take_over(&self, groups: Vec<ReadyGroup>, behind: Option<Chain>) -> Result<Applying, Error> {
        let applied = self.apply(groups).await?;
        let answer = Box::pin(std::future::ready(Ok(applied)));
        Ok(Applying { answer, chain: behind.unwrap_or_default() })
    }

    /// Records that all records of `origin` up to `closed` have been applied.
    ///
    /// This is not durable by itself. After a restart, the next heartbeat repeats it.
    fn advance(&self, origin: OriginTag, closed: Hlc);

    /// Stores records that can never be applied as dead letters, atomically and durably. This method is idempotent.
    ///
    /// Afterward these records are skipped, and [`progress`](Self::progress) stays below their HLC.
    ///
    /// # Errors
    /// Returns `TooLarge` if there is no room until an operator resolves some dead letters, and `Refused` if the target
    /// does not store dead letters.
    async fn park(&self, letters: Vec<Letter>) -> Result<(), Error> {
        drop(letters);
        Err(Error::new(ErrorKind::Refused, "this target does not store dead letters"))
    }

    /// Returns the error that would prevent storing `letters`, if any: `Refused` if the target does not store dead
    /// letters, or `TooLarge` if there is no room.
    fn cannot_park(&self, letters: &[Letter]) -> Option<Error> {
        (!letters.is_empty())
            .then(|| Error::new(ErrorKind::Refused, "this target does not store dead letters"))
    }

    /// Returns a summary of the dead letters, or `None` if the target does not store any.
    fn parking(&self) -> Option<Parking> {
        None
    }

    /// Returns an estimate of the memory that the live keys and values occupy, in bytes, or 0 if it is unknown.
    fn live_bytes(&self) -> u64 {
        0
    }

    /// Returns whether the target can import seeds.
    fn takes_seeds(&self) -> bool {
        false
    }

    /// Returns whether the target is an edge site's copy of a tree that it may only read.
    fn is_read_only_copy(&self) -> bool {
        false
    }

    /// Returns the pending request for a seed, which applies regardless of the contents of the peers' logs.
    fn seed_wish(&self) -> Option<SeedWish> {
        None
    }

    /// Durably records that the tree uses a feature, because the sender of a seed says so.
    ///
    /// # Errors
    /// Fails if the feature cannot be stored.
    async fn adopt_feature(&self, _feature: Feature) -> Result<(), Error> {
        Ok(())
    }

    /// Starts receiving a seed, which `sender` may resume after a break. The target then keeps requesting a seed until
    /// one is imported, even after a crash.
    ///
    /// `token` is empty for a new seed, and otherwise that of the [`partial_seed`](Self::partial_seed) to continue.
    ///
    /// # Errors
    /// - `Busy` while another seed is being received, or the target is waiting for another site to resume its seed.
    /// - `Unavailable` if the seed cannot be stored, or the partial seed no longer exists.
    /// - `Refused` if the target does not accept seeds.
    async fn stage(&self, _sender: &ClusterId, _token: &[u8]) -> Result<Box<dyn Staging>, Error> {
        Err(Error::new(ErrorKind::Refused, "this target does not accept seeds"))
    }

    /// Returns the average size of the ranges for a seed by difference, or 0 if the target needs a whole seed.
    fn seed_range_bytes(&self) -> u32 {
        0
    }

    /// Returns a number that rises while the seed that is being received is merged, and is 0 before that.
    fn import_progress(&self) -> u64 {
        0
    }

    /// Returns the stored part of the seed that is being received or was interrupted.
    fn partial_seed(&self) -> Option<PartialSeed> {
        None
    }
}
