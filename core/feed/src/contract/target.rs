//! [`ApplyTarget`]: applies the groups that an applier has found ready. A tree is one.

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::BoxFuture;

use super::{SeedWish, Staging, TreeIdentity};
use crate::causal::{VersionVector, Watermarks};
use crate::dead_letters::Letter;
use crate::error::{Error, ErrorKind};
use crate::id::{ClusterId, Hlc, Incarnation, OriginTag};
use crate::record::{Interest, ReadyGroup};
use crate::wal::Chain;

/// How far a tree has applied its origins, all at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Up to which HLC each origin is complete here, as reported to other clusters.
    pub frontier: VersionVector,
    /// Which offsets of each origin are covered here.
    pub watermarks: Watermarks,
    /// Up to which HLC tombstones were removed here. An older record that arrives now is stale: the tombstone that it
    /// would have lost against may be gone.
    pub reaped: Hlc,
}

/// The dead letters of a target.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Parking {
    /// Their bytes.
    pub bytes: u64,
    /// How many bytes there may be.
    pub most_bytes: u64,
    /// How many wait for an operator's decision, by origin.
    pub counts: BTreeMap<OriginTag, u64>,
}

/// The result of [`ApplyTarget::apply`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    /// Records that were new here.
    pub records: u64,
}

/// Groups that a target has taken over and will apply, whether or not the caller waits for them.
pub struct Applying {
    /// Ready when they are durable and visible, or have failed: then nothing of them was applied.
    pub answer: BoxFuture<'static, Result<Applied, Error>>,
    /// The chain to name when the next groups are handed over.
    pub chain: Chain,
}

/// Where an applier puts what is ready.
///
/// An implementer keeps these duties: `apply` is all or nothing and in the order given; what it has answered for
/// survives a crash and is in [`Progress`]; progress never goes back; readers see a prefix of each origin's history.
/// One applier calls it for a tree, one call of `apply` or `take_over` at a time.
#[async_trait]
pub trait ApplyTarget: Send + Sync + 'static {
    /// The identity of the tree. Never changes.
    fn identity(&self) -> TreeIdentity;

    /// Which keys are held here: peers send no others.
    fn interest(&self) -> Interest {
        Interest::all()
    }

    /// Holds these keys from now on. Called between two calls of [`apply`](Self::apply), and while no seed is joined:
    /// what peers filtered for the keys that were held before is not applied any more after it. No shipper runs
    /// meanwhile: the keys that it announced to its peer are no longer right.
    ///
    /// # Errors
    /// `Unavailable` when it cannot be stored, `Conflict` while something would be lost by it: then nothing has changed.
    /// `Refused` by a target that always holds the same.
    async fn hold(&self, interest: Interest) -> Result<(), Error> {
        if interest == self.interest() {
            return Ok(());
        }
        Err(Error::new(ErrorKind::Refused, "which keys this target holds cannot be changed"))
    }

    /// The present progress.
    fn progress(&self) -> Progress;

    /// How far each origin is applied for records that depend on it. Dead letters are passed over, so that one record
    /// that can never be applied does not stop all others.
    fn visible(&self) -> VersionVector {
        self.progress().frontier
    }

    /// How far a remote HLC is ahead of the wall clock here, if that is more than is accepted.
    fn excess_skew(&self, remote: Hlc) -> Option<Duration>;

    /// This cluster's wall clock in milliseconds, if it has one.
    fn wall_millis(&self) -> Option<u64> {
        None
    }

    /// The time of day as it is reported to peers, in milliseconds since 1970; 0: nothing to be relied on.
    fn reported_millis(&self) -> u64 {
        0
    }

    /// Takes over what the clock of a peer says now; 0: it does not know. It speaks for or against the clock here.
    fn hear_clock(&self, _peer: &ClusterId, _millis: u64) {}

    /// Makes an origin known before its first group is applied; durable when it returns. Repeating it is harmless.
    ///
    /// # Errors
    /// `Conflict` when the origin is known with another incarnation, or another name has the same tag.
    async fn enroll(&self, origin: &ClusterId, incarnation: Incarnation) -> Result<(), Error>;

    /// Makes groups durable and visible, in order, but for the records that are parked. Dropping the future does not undo
    /// what was handed over.
    ///
    /// # Errors
    /// `Unavailable` when the log failed or is stopping: nothing of the call was applied, and it may be repeated. An error
    /// whose source is a [`RecordFault`](crate::dead_letters::RecordFault) says that this record is at fault: nothing was applied
    /// either, and after some more attempts it is parked.
    async fn apply(&self, groups: Vec<ReadyGroup>) -> Result<Applied, Error>;

    /// The first half of [`apply`](Self::apply), for a caller that hands over more groups before the answer comes. They
    /// are applied behind all that was taken over before. `behind` names what was, if it is not answered yet: if that
    /// has failed, or fails, these fail as well. The default answers when everything is done.
    ///
    /// # Errors
    /// As `apply`: nothing was taken over.
    async fn take_over(&self, groups: Vec<ReadyGroup>, behind: Option<Chain>) -> Result<Applying, Error> {
        let applied = self.apply(groups).await?;
        let answer = Box::pin(std::future::ready(Ok(applied)));
        Ok(Applying { answer, chain: behind.unwrap_or_default() })
    }

    /// Takes over that an origin is complete up to `closed`, all its records up to there being applied. Not durable by
    /// itself: after a restart the next heartbeat says it again.
    fn advance(&self, origin: OriginTag, closed: Hlc);

    /// Keeps what can never be applied, all or none; durable when it returns. From here on these records are left out of
    /// what is applied, and [`progress`](Self::progress) claims nothing at or above their HLC. Repeating it is harmless.
    ///
    /// # Errors
    /// `TooLarge` when there is no room, until an operator settles some; `Refused` by a target that keeps none.
    async fn park(&self, letters: Vec<Letter>) -> Result<(), Error> {
        drop(letters);
        Err(Error::new(ErrorKind::Refused, "this target keeps no dead letters"))
    }

    /// Why these letters cannot be parked, if that is so: `Refused` by a target that keeps none, `TooLarge` when there is no
    /// room.
    fn cannot_park(&self, letters: &[Letter]) -> Option<Error> {
        (!letters.is_empty()).then(|| Error::new(ErrorKind::Refused, "this target keeps no dead letters"))
    }

    /// The dead letters; None: it keeps none.
    fn parking(&self) -> Option<Parking> {
        None
    }

    /// Whether it can take seeds at all.
    fn takes_seeds(&self) -> bool {
        false
    }

    /// The seed that is wanted, whatever the logs of the peers hold.
    fn seed_wish(&self) -> Option<SeedWish> {
        None
    }

    /// Begins to take a seed. From here on it is wanted until one is finished, also after a crash.
    ///
    /// # Errors
    /// `Busy` while another one comes in; `Unavailable` when it cannot be kept; `Refused` by a target that takes none.
    async fn stage(&self) -> Result<Box<dyn Staging>, Error> {
        Err(Error::new(ErrorKind::Refused, "this target takes no seeds"))
    }
}
