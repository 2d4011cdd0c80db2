//! [`LogView`]: the information about a tree's log that a shipper needs in addition to the feed.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;

use super::{Feature, Progress, SeedReader, TreeIdentity, Writers};
use crate::causal::{OriginMarks, Watermark, Watermarks};
use crate::dead_letters::DroppedWrites;
use crate::error::{Error, ErrorKind};
use crate::feed::{Batch, Cursor, StateRow};
use crate::id::{ClusterId, Hlc, Incarnation, Lsn, OriginTag, PartitionId, SeedNumber};
use crate::record::Interest;
use crate::reports::ReportBoard;

/// The position of a receiver in the local log, as found by [`LogView::locate`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Located {
    /// Shipping resumes at this cursor. The receiver has all of the origin's earlier records.
    At(Cursor),
    /// One of the two logs was restored from an older copy. The receiver has different records of the origin than this
    /// log, or it has more of this site's own records.
    WentBack {
        /// The partition in which the logs differ.
        partition: PartitionId,
        /// The receiver's watermark in that partition.
        held: Watermark,
        /// The local watermark in that partition.
        here: Watermark,
    },
    /// The log no longer contains the next record that the receiver needs.
    FellOff {
        /// The lowest position that is retained.
        lowest: Lsn,
    },
}

/// The end of the applied log and the progress of each origin, captured at the same moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogProgress {
    /// The end of the applied log.
    pub end: Cursor,
    /// The progress of each origin at that position.
    pub progress: Progress,
}

/// The view of a tree's log that a shipper needs in addition to the feed.
#[async_trait]
pub trait LogView: Send + Sync + 'static {
    /// Returns the identity of the tree, which never changes.
    fn identity(&self) -> TreeIdentity;

    /// Returns the keys that this site holds. A shipper announces them when it connects, so it restarts when they
    /// change.
    fn interest(&self) -> Interest {
        Interest::all()
    }

    /// Returns the wall-clock time to report to peers, in milliseconds since 1970, or 0 if the clock is unreliable.
    fn reported_millis(&self) -> u64 {
        0
    }

    /// Records a peer's current wall-clock time, which is used to check the local clock. 0 means that it is unknown.
    fn hear_clock(&self, _peer: &ClusterId, _millis: u64) {}

    /// Records that a peer has no more of this log than this site has.
    fn meet(&self, _peer: &ClusterId) {}

    /// Records which features a peer supports.
    #[doc(hidden)]
    fn note_peer_support(&self, _peer: &ClusterId, _supported: &[Feature]) {}

    /// Returns whether the tree uses a feature, so that it must not be sent to a peer that does not support it.
    ///
    /// This becomes true before the first such record or row can be read, and then stays true.
    #[doc(hidden)]
    fn has_feature(&self, _feature: Feature) -> bool {
        false
    }

    /// Returns what this site knows about the other copies of the tree, or `None` if it keeps no reports.
    #[doc(hidden)]
    fn report_board(&self) -> Option<Arc<ReportBoard>> {
        None
    }

    /// Returns whether this node holds its site's lease. A site with one node always does.
    fn has_lease(&self) -> bool {
        true
    }

    /// Waits until this node holds its site's lease, without which it must not write to a destination.
    ///
    /// # Errors
    /// Returns `Unavailable` if another node may have taken over.
    async fn check_lease(&self) -> Result<(), Error> {
        Ok(())
    }

    /// Returns the end of this site's own applied records in each partition.
    fn tails(&self) -> OriginMarks;

    /// Returns the first position that the log retains.
    fn first(&self) -> Cursor;

    /// Returns the end of the applied log.
    fn end(&self) -> Cursor;

    /// Returns the number of bytes between `lsn` and the end of the log.
    fn bytes_after(&self, lsn: Lsn) -> u64;

    /// Returns when the first record at or after `lsn` was written, in milliseconds since 1970.
    ///
    /// This method never waits for the disk, so the first call for a position may return the time of a later record.
    fn written_ms(&self, lsn: Lsn) -> Option<u64> {
        let _ = lsn;
        None
    }

    /// Returns the time by which readers judge expiry, in milliseconds since 1970.
    #[doc(hidden)]
    fn expiry_clock(&self) -> u64 {
        0
    }

    /// Returns whether a value, expired or not, has a deadline later than `after` and no later than `until`.
    #[doc(hidden)]
    fn has_deadline_within(&self, _after: u64, _until: u64) -> bool {
        false
    }

    /// Returns deletes for some of the plain values that were written before `below` and have such a deadline, and the
    /// `from` of the next call, or `None` at the end. The first call passes 0.
    #[doc(hidden)]
    fn expired_rows(
        &self,
        _deadlines: (u64, u64),
        _below: Lsn,
        _from: usize,
    ) -> (Vec<StateRow>, Option<usize>) {
        (Vec::new(), None)
    }

    /// Returns the keys that repairs and replayed dead letters have changed after `seed`, or `None` if the snapshot rows
    /// of other keys may have changed too. The key of a collection also stands for its elements.
    #[doc(hidden)]
    fn patched_since(&self, _seed: SeedNumber) -> Option<BTreeSet<Bytes>> {
        None
    }

    /// Returns the writes that a seed after `seed` has brought although the progress already covered them.
    #[doc(hidden)]
    fn recovered_since(&self, _seed: SeedNumber) -> DroppedWrites {
        DroppedWrites::default()
    }

    /// Returns the end of the applied log and the progress of each origin there.
    #[doc(hidden)]
    fn standing(&self) -> LogProgress;

    /// Like [`standing`](Self::standing), but with the newest closed timestamp that this site can promise for its own
    /// writes.
    #[doc(hidden)]
    async fn outlook(&self) -> LogProgress;

    /// Returns the sites that write to the tree, for `resolved` marks.
    #[doc(hidden)]
    fn writers(&self) -> Writers {
        Writers::default()
    }

    /// Returns the joined keys in a batch that stand for more than one value.
    #[doc(hidden)]
    fn shared_keys(&self, batch: &Batch) -> Vec<Bytes> {
        let _ = batch;
        Vec::new()
    }

    /// Returns the other origins whose records the log may contain, with the incarnations of their logs.
    fn origins(&self) -> Vec<(ClusterId, Incarnation)>;

    /// Finds the position from which to ship the records of `origin`, and checks that the receiver's watermarks are
    /// consistent with the local history of that origin.
    ///
    /// `held` has the receiver's watermarks for the locally known incarnation, or is `None` if the receiver has no
    /// records.
    ///
    /// # Errors
    /// Fails if the log cannot be read.
    #[doc(hidden)]
    async fn locate(&self, origin: OriginTag, held: Option<&OriginMarks>) -> Result<Located, Error>;

    /// Like [`locate`](Self::locate) for this site's own records, but with further checks for a restored copy. A
    /// shipper must call this before it sends a peer any page or seed.
    ///
    /// The peer holds the keys in `interest`, and expects no more writes from this site up to `closed`.
    ///
    /// # Errors
    /// Fails if the disk cannot be read or written.
    #[doc(hidden)]
    async fn locate_peer(
        &self,
        held: Option<&OriginMarks>,
        closed: Hlc,
        interest: &Interest,
    ) -> Result<Located, Error> {
        let _ = (closed, interest);
        let own = self.identity().origin();
        self.locate(own, held).await
    }

    /// Returns the keys for which this site has complete data, or `None` if there are none.
    ///
    /// This is narrower than [`interest`](Self::interest) while the site waits for a seed after widening its interest.
    fn whole(&self) -> Option<Interest> {
        Some(self.interest())
    }

    /// Returns watermarks that any seed started from now on covers. They end before the first dead letter.
    #[doc(hidden)]
    fn seed_watermarks(&self) -> Watermarks {
        self.standing().progress.watermarks
    }

    /// Returns whether the log was restored from a backup and is still recovering its later writes from peers.
    fn is_catching_up(&self) -> bool {
        false
    }

    /// Returns whether a write of this site with this timestamp, which the log lacks, was given up when a restore ended.
    #[doc(hidden)]
    fn has_given_up(&self, _write: Hlc) -> bool {
        false
    }

    /// Reports that a seed is about to replace the copy of `peer`, which has such writes.
    ///
    /// # Errors
    /// Fails if the report cannot be stored.
    #[doc(hidden)]
    async fn note_replaced_copy(&self, _peer: &ClusterId) -> Result<(), Error> {
        Ok(())
    }

    /// Returns an estimate of the memory that a seed of all keys would occupy at its receiver, in bytes, or `None` if
    /// the log provides no seeds.
    fn seed_bytes(&self) -> Option<u64> {
        None
    }

    /// Starts a seed for a receiver that cannot catch up from the log.
    ///
    /// The seed contains all applied data for the keys in the receiver's interest, as of a position at or after the
    /// current end of the log. The caller must first ensure that the log is retained from that end onward.
    ///
    /// `own` has the receiver's origin and its watermarks for its own writes. If the receiver was restored from a backup,
    /// dead letters of writes that it still has do not keep the seed from covering its later ones.
    ///
    /// # Errors
    /// Returns `Unavailable` while the tree is importing a seed, and `Refused` if the log cannot provide a seed for all
    /// of these keys.
    #[doc(hidden)]
    async fn seed(
        &self,
        _interest: &Interest,
        _own: Option<(OriginTag, &OriginMarks)>,
    ) -> Result<Box<dyn SeedReader>, Error> {
        Err(Error::new(ErrorKind::Refused, "this log does not provide seeds"))
    }

    /// Continues an interrupted seed at the [`ResumePoint`](super::ResumePoint) with this token. Returns `None` if the
    /// seed has to start over. The caller must retain the log from the seed's original position onward.
    ///
    /// # Errors
    /// Fails like [`seed`](Self::seed).
    #[doc(hidden)]
    async fn resume_seed(
        &self,
        _interest: &Interest,
        _own: Option<(OriginTag, &OriginMarks)>,
        _token: &[u8],
    ) -> Result<Option<Box<dyn SeedReader>>, Error> {
        Ok(None)
    }
}
