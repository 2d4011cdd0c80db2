//! [`WalStorage`]: the contract of a log provider, which makes groups durable.

use std::io;
use std::sync::Arc;

use async_trait::async_trait;

use super::completion::Completion;
use super::copied_file::CopiedFile;
use crate::causal::OriginMarks;
use crate::error::{StorageError, StorageErrorKind};
use crate::id::{ClusterId, Hlc, Incarnation, Lsn, Offset, OriginTag, PartitionId};
use crate::record::Group;
use crate::wal::read::filter::Filter;
use crate::wal::read::group_reader::GroupReader;
use crate::wal::read::selection::{PartitionExtent, PartitionKey, Selection};

/// Bytes of the log that a search for the records of one partition looks at in one step, where there is no index.
const SEARCHED_BYTES: usize = 1024 * 1024;

/// The bounds of a log, known without I/O.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Bounds {
    /// The lowest position that is retained.
    pub first: Lsn,
    /// The position after the last durable record.
    pub next: Lsn,
    /// How many records are retained.
    pub records: u64,
    /// Bytes of the groups that are retained.
    pub retained_bytes: u64,
    /// Bytes that the log's files occupy, those kept for new segments included.
    pub physical_bytes: u64,
    /// How many records were trimmed since the log was opened.
    pub trimmed_records: u64,
    /// How many bytes of groups were trimmed since the log was opened.
    pub trimmed_bytes: u64,
}

/// Where a log lives.
///
/// An implementer keeps these duties, which the suite `conformance` runs as tests:
///
/// - A group is durable whole or not at all. Before it becomes readable the provider says so through
///   [`Completion::land`]; where that is refused the group was given up on, and never becomes readable, even if its
///   bytes are stored already or still arrive.
/// - Groups are numbered without a gap, and the writer has up to [`in_flight`](Self::in_flight) of them without an
///   answer, appended in the order of their numbers. They may land and be answered in any order. Readable is a prefix:
///   a group that has landed waits until all before it have.
/// - Once a group has failed or was given up on, the writer takes all behind it for failed, landed or not, appends
///   nothing more, and calls `reconcile`. After that the log ends where the readable prefix ended; the next group has
///   the number that follows there, and higher positions than any before.
/// - A call may block its thread only if one group at a time is in flight. The writer bounds its own wait whatever the
///   provider does; a call that hangs costs the log a thread, not its writers.
///
/// A log that a tree is opened on also answers what has a default here: without
/// [`bounds_after_trim`](Self::bounds_after_trim) it is never trimmed. The suite `log_source_conformance` demands that.
#[async_trait]
pub trait WalStorage: Send + Sync + 'static {
    /// How many groups the writer may have in flight, from 1 to 16: more than one where a write takes long however
    /// small it is. Asked once.
    fn in_flight(&self) -> usize {
        1
    }

    /// Makes a group durable, all or nothing. May answer before or after it returns. `done` shows when the caller has
    /// given up: the provider may stop early then, but need not. A restart may find a group that failed, unless the
    /// provider has said [`mark_absent`](crate::wal::StorageOutcome::mark_absent): its writers learn which of the two
    /// holds if the log cannot be repaired.
    fn append(&self, group: Arc<Group>, done: Completion);

    /// Whole groups in log order, from the first that reaches beyond `from`, about `limit` bytes of them and at least
    /// one if there is one. Checksums are verified.
    ///
    /// # Errors
    /// `Trimmed` below what is retained; `Corrupt` and `Io` name the place.
    async fn read(&self, from: Lsn, limit: usize) -> Result<Vec<Arc<Group>>, StorageError>;

    /// The records that a filter wants from a position on, up to another, in about `limit` bytes of the log: with where
    /// reading goes on, which lies behind all that was looked at, wanted or not. A provider that knows from an index what
    /// lies where can leave out reading the rest.
    ///
    /// # Errors
    /// As [`read`](Self::read).
    async fn read_filtered(
        &self,
        (from, until): (Lsn, Lsn),
        filter: &Filter,
        limit: usize,
    ) -> Result<Selection, StorageError> {
        let groups = self.read(from, limit).await?;
        Selection::of_groups(&groups, (from, until), filter)
    }

    /// A reader that reads ahead for one follower, in stretches of about so many bytes. None: the follower gets one that
    /// calls [`read`](Self::read).
    fn reader(&self, step: usize) -> Option<Box<dyn GroupReader>> {
        let _ = step;
        None
    }

    /// Records of one partition of an origin from an offset on, about `limit` bytes of them, that lie below a position of the
    /// log. The default searches the log from its beginning; a provider with an index reads only where some may be.
    ///
    /// # Errors
    /// `Trimmed` below what is retained; otherwise as [`read`](Self::read).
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
            let said = format!("the partition begins at {first}, and {from} was asked for");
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

    /// The bounds of the log.
    fn bounds(&self) -> Bounds;

    /// The bounds that the log would have after a [`trim`](Self::trim). Without I/O. The default says that nothing would go.
    fn bounds_after_trim(&self, before: Lsn) -> Bounds {
        let _ = before;
        self.bounds()
    }

    /// The lowest position from which on, in the units in which the log is trimmed, there is a record at or above an HLC; the
    /// end if there is none. Without I/O. The default takes all for young.
    fn first_at_or_above(&self, hlc: Hlc) -> Lsn {
        let _ = hlc;
        self.bounds().first
    }

    /// The HLC of a record at a position or soon after it, to the accuracy of the index: tells how old a consumer's position is at
    /// least. Without I/O. None: not known.
    fn hlc_near(&self, lsn: Lsn) -> Option<Hlc> {
        let _ = lsn;
        None
    }

    /// The retained part of a partition. Without I/O. The default knows only what was trimmed.
    fn partition(&self, key: PartitionKey) -> PartitionExtent {
        let first = self.trimmed_end(key.0, key.1);
        PartitionExtent { first, next: first, ..PartitionExtent::default() }
    }

    /// The files that make the log as it is now, for a backup: every group in them is durable, and nothing is trimmed until
    /// they are copied. Blocks. None: the log is not in files, and is backed up by other means.
    ///
    /// # Errors
    /// When a file cannot be opened.
    fn files(&self) -> io::Result<Option<Vec<CopiedFile>>> {
        Ok(None)
    }

    /// Bytes of groups from a position to the end, to the accuracy of the index.
    fn bytes_after(&self, lsn: Lsn) -> u64;

    /// A position at or below the first record of `origin` that `held` does not cover; the end if all is covered. From
    /// the index, without reading records.
    fn first_uncovered(&self, origin: OriginTag, held: Option<&OriginMarks>) -> Lsn;

    /// Where the offsets of an origin's partition end that were trimmed: a record below may be gone, none at or above it
    /// is. Exact, whatever gaps the offsets have.
    fn trimmed_end(&self, origin: OriginTag, partition: PartitionId) -> Offset;

    /// Trims the log below a position, in units of the provider: nothing at or above the position is trimmed, and a
    /// part below it may stay. The new start of the log is durable before anything is removed. Positions, offsets and
    /// numbers of groups continue unchanged.
    ///
    /// # Errors
    /// When that cannot be made durable: nothing is removed then.
    async fn trim(&self, before: Lsn) -> Result<(), StorageError>;

    /// After a failed append: makes the tail consistent, so that the failed group, and those in flight behind it, stay
    /// invisible whatever their outcome. Called again when it failed, and while an earlier call hangs: one that was
    /// given up on must not begin.
    fn reconcile(&self, done: Completion);

    /// Makes an origin known, durably, before its first block is appended: its incarnation is needed to verify it.
    ///
    /// # Errors
    /// When it cannot be stored.
    async fn enroll(&self, origin: &ClusterId, incarnation: Incarnation) -> Result<(), StorageError>;
}
