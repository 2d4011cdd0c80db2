//! [`WalStorage`]: the contract of a log provider, which makes groups durable.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use async_trait::async_trait;
use tokio::time::Instant;

use super::completion::Completion;
use super::copied_file::CopiedFile;
use super::redo::RedoStorage;
use crate::causal::OriginMarks;
use crate::error::{StorageError, StorageErrorKind};
use crate::id::{ClusterId, Hlc, Incarnation, Lsn, Offset, OriginTag, PartitionId};
use crate::record::Group;
use crate::wal::read::filter::Filter;
use crate::wal::read::group_reader::GroupReader;
use crate::wal::read::selection::{PartitionExtent, PartitionKey, Selection};

/// Bytes of the log that a search for the records of one partition looks at in one step, where there is no index.
const SEARCHED_BYTES: usize = 1024 * 1024;

/// The extent and size of a log, available without I/O.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Bounds {
    /// The lowest retained position.
    pub first: Lsn,
    /// The position after the last durable record.
    pub next: Lsn,
    /// The number of retained records.
    pub records: u64,
    /// The size of the retained groups in bytes.
    pub retained_bytes: u64,
    /// The size of the log's files in bytes, including files kept for reuse.
    pub physical_bytes: u64,
    /// The number of records trimmed since the log was opened.
    pub trimmed_records: u64,
    /// The size in bytes of the groups trimmed since the log was opened.
    pub trimmed_bytes: u64,
}

/// The durable storage of one log. Obtain one from a [`LogSource`](crate::wal::LogSource).
///
/// Implementations must follow these rules, which the `conformance` suite tests:
///
/// - A group is durable completely or not at all. The provider calls [`Completion::land`] before it makes the group
///   readable. If that returns `false`, the group was abandoned and must never become readable, even if its bytes are
///   already stored or still being written.
/// - Groups are numbered consecutively and appended in that order, with up to [`in_flight`](Self::in_flight) of them
///   outstanding. They may become durable and complete in any order. The readable groups always form a prefix, so a
///   durable group stays invisible until all earlier groups are durable.
/// - Once a group has failed or been abandoned, the writer treats all later groups as failed, even durable ones. It
///   stops appending and calls `reconcile`. The log then ends where the readable prefix ended. The next group has the
///   following number, and higher positions than any before.
/// - A call may block its thread only if one group at a time is in flight. The writer enforces its own deadline, so a
///   hanging call ties up a thread but does not block writers indefinitely.
///
/// A provider that backs a tree must also override the default methods that describe the log, and the
/// `log_source_conformance` suite checks this. For example, without [`bounds_after_trim`](Self::bounds_after_trim), the
/// log is never trimmed.
#[async_trait]
pub trait WalStorage: Send + Sync + 'static {
    /// Returns how many groups the writer may have in flight, from 1 to 16. Return more than one if even small writes
    /// have high latency. The writer calls this once.
    fn in_flight(&self) -> usize {
        1
    }

    /// Returns when the provider last completed a write, if it works off one queue for several logs in order. The writer
    /// abandons no group within the commit deadline after that time, because the group is only waiting for its turn.
    #[doc(hidden)]
    fn last_progress(&self) -> Option<Instant> {
        None
    }

    /// Makes a group durable atomically, and reports the result through `done` before or after returning.
    ///
    /// `done` also shows whether the caller has abandoned the group, in which case the provider may stop early. A
    /// restart may find a failed group unless the provider has called
    /// [`mark_absent`](crate::wal::StorageOutcome::mark_absent). If the log cannot be repaired, this determines whether
    /// the write is reported as not having happened or as having an unknown outcome.
    fn append(&self, group: Arc<Group>, done: Completion);

    /// Returns the interface for appends without a sync, if the provider has one.
    #[doc(hidden)]
    fn redo_storage(&self) -> Option<Arc<dyn RedoStorage>> {
        None
    }

    /// Reads about `limit` bytes of whole groups in log order, starting with the first group that ends after `from`.
    /// Returns at least one group if there is one, and verifies checksums.
    ///
    /// # Errors
    /// Returns `Trimmed` if `from` is not retained. `Corrupt` and `Io` errors name the location.
    async fn read(&self, from: Lsn, limit: usize) -> Result<Vec<Arc<Group>>, StorageError>;

    /// Reads the records in `from..until` that match `filter`, scanning about `limit` bytes of the log.
    ///
    /// The result includes the position to resume from, which follows every scanned record, whether it matched or not.
    /// A provider with an index can skip the parts that cannot match.
    ///
    /// # Errors
    /// Fails like [`read`](Self::read).
    async fn read_filtered(
        &self,
        (from, until): (Lsn, Lsn),
        filter: &Filter,
        limit: usize,
    ) -> Result<Selection, StorageError> {
        let groups = self.read(from, limit).await?;
        Selection::of_groups(&groups, (from, until), filter)
    }

    /// Returns a reader that reads ahead for one follower, in steps of about `step` bytes. If this returns `None`, the
    /// follower uses a reader that calls [`read`](Self::read).
    fn reader(&self, step: usize) -> Option<Box<dyn GroupReader>> {
        let _ = step;
        None
    }

    /// Reads about `limit` bytes of one partition's records, starting at offset `from` and stopping before the log
    /// position `until`.
    ///
    /// The default scans the log from its start. A provider with an index can read only the parts that may contain such
    /// records.
    ///
    /// # Errors
    /// Returns `Trimmed` if `from` is not retained. Otherwise fails like [`read`](Self::read).
    async fn read_partition(
        &self,
        key: PartitionKey,
        from: Offset,
        until: Lsn,
        limit: usize,
    ) -> Result<Selection, StorageError> {
        let filter = Filter::all().origins([key.0]).partitions([key.1]).maintenance();
        let first = self.trimmed_end(key.0, key.1);
        if from < first {
            let said = format!("cannot read offset {from}: the partition is trimmed and begins at {first}");
            return Err(StorageError::new(StorageErrorKind::Trimmed, said));
        }
        let mut found = Selection::empty(self.bounds().first);
        while found.next() < until && found.bytes() < limit {
            let at = found.next();
            let more = self.read_filtered((at, until), &filter, SEARCHED_BYTES).await?;
            if more.next() <= at {
                break;
            }
            found = found.followed_by(more.above(from));
        }
        Ok(found)
    }

    /// Returns the current bounds of the log.
    fn bounds(&self) -> Bounds;

    /// Returns the bounds that the log would have after a [`trim`](Self::trim). Must not do I/O. The default reports
    /// that nothing would be trimmed.
    fn bounds_after_trim(&self, before: Lsn) -> Bounds {
        let _ = before;
        self.bounds()
    }

    /// Returns the start of the first unit of trimming, such as a segment, that contains a record at or above `hlc`.
    ///
    /// Returns the end of the log if there is no such record. Must not do I/O. The default treats all records as
    /// recent, and returns the start of the log.
    fn first_at_or_above(&self, hlc: Hlc) -> Lsn {
        let _ = hlc;
        self.bounds().first
    }

    /// Returns the HLC of a record at or shortly after `lsn`, within the precision of the index, or `None` if it is
    /// unknown. This gives a lower bound for the age of a follower's position. Must not do I/O.
    fn hlc_near(&self, lsn: Lsn) -> Option<Hlc> {
        let _ = lsn;
        None
    }

    /// Returns the retained part of a partition. Must not do I/O. The default reports only the end of the trimmed
    /// offsets.
    fn partition(&self, key: PartitionKey) -> PartitionExtent {
        let first = self.trimmed_end(key.0, key.1);
        PartitionExtent { first, next: first, ..PartitionExtent::default() }
    }

    /// Returns the files that currently make up the log, for a backup. Blocks.
    ///
    /// Every group in the files is durable, and the caller does not trim the log until they are copied. `None` means
    /// that the log is not stored in files and is backed up by other means.
    ///
    /// # Errors
    /// Fails if a file cannot be opened.
    fn files(&self) -> io::Result<Option<Vec<CopiedFile>>> {
        Ok(None)
    }

    /// Returns a file of the log that another program has removed, moved, replaced or truncated. Blocks.
    ///
    /// Writes to an open file succeed even then, so a site calls this periodically and stops accepting writes if it
    /// returns a file. The default, for logs that are not stored in files, returns `None`.
    fn lost_file(&self) -> Option<PathBuf> {
        None
    }

    /// Returns the size in bytes of the groups from `lsn` to the end, within the precision of the index.
    fn bytes_after(&self, lsn: Lsn) -> u64;

    /// Returns a position at or before the first record of `origin` that `held` does not cover, or the end of the log
    /// if all are covered. Uses the index, and does not read records.
    fn first_uncovered(&self, origin: OriginTag, held: Option<&OriginMarks>) -> Lsn;

    /// Returns the end of the trimmed offsets of an origin's partition. Records below it may have been trimmed, and
    /// none at or above it has. The result must be exact, even if the offsets have gaps.
    fn trimmed_end(&self, origin: OriginTag, partition: PartitionId) -> Offset;

    /// Trims the log below `before`, in units that the provider chooses.
    ///
    /// Nothing at or above `before` is removed, and some earlier data may remain. The new start of the log must be
    /// durable before anything is removed. Positions, offsets and group numbers continue unchanged.
    ///
    /// # Errors
    /// Fails if the new start cannot be made durable. Nothing is removed in that case.
    async fn trim(&self, before: Lsn) -> Result<(), StorageError>;

    /// Repairs the end of the log after a failed append. The failed group and all later groups in flight must stay
    /// invisible, regardless of their outcome.
    ///
    /// The writer calls this again if it fails, and may do so while an earlier call is hanging. A call that has been
    /// abandoned must not start its work.
    fn reconcile(&self, done: Completion);

    /// Durably registers an origin before its first block is appended. The incarnation is needed to verify the origin's
    /// blocks.
    ///
    /// # Errors
    /// Fails if the origin cannot be stored, or is already registered with a different incarnation.
    async fn enroll(&self, origin: &ClusterId, incarnation: Incarnation) -> Result<(), StorageError>;
}
