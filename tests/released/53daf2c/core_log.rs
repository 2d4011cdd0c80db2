//! The public interface of tidewire-core-log.
//! Written by `scripts/record-interface`.

use serde::de::Deserialize;
use serde::ser::Serialize;
use std::any::Any;
use std::fmt::Debug;
use std::fmt::Display;
use std::future::Future;
use std::hash::Hash;
use std::iter::ExactSizeIterator;
use std::iter::FromIterator;
use std::iter::Iterator;
use std::marker::PhantomData;
#[cfg(feature = "test-util")] use std::ops::AsyncFn;
#[cfg(feature = "test-util")] use std::ops::Fn;
use std::path::Path;
#[cfg(feature = "test-util")] use std::path::PathBuf;
use std::str::FromStr;
#[cfg(feature = "test-util")] use std::sync::Arc;
use std::time::Duration;
use tidewire_core::causal::OriginMarks;
use tidewire_core::causal::VersionVector;
use tidewire_core::causal::Watermark;
use tidewire_core::causal::Watermarks;
use tidewire_core::clock::CeilingStore;
use tidewire_core::clock::HybridClock;
use tidewire_core::clock::SystemClock;
use tidewire_core::clock::WallClock;
use tidewire_core::dead_letters::Fate;
use tidewire_core::dead_letters::LeftOut;
use tidewire_core::dead_letters::Letter;
use tidewire_core::dead_letters::LetterStore;
use tidewire_core::dead_letters::Parked;
use tidewire_core::dead_letters::RecordFault;
use tidewire_core::dead_letters::Stretch;
use tidewire_core::dead_letters::TreeLetters;
#[cfg(feature = "test-util")] use tidewire_core::disk::CrashImages;
use tidewire_core::disk::DirLock;
use tidewire_core::disk::Disk;
use tidewire_core::disk::DiskFailure;
#[cfg(feature = "test-util")] use tidewire_core::disk::DiskFaults;
use tidewire_core::disk::DiskFile;
#[cfg(feature = "test-util")] use tidewire_core::disk::DiskOperation;
#[cfg(feature = "test-util")] use tidewire_core::disk::FaultyDisk;
use tidewire_core::disk::FencedDisk;
#[cfg(feature = "test-util")] use tidewire_core::disk::MemDisk;
use tidewire_core::disk::OpenMode;
use tidewire_core::disk::RealDisk;
use tidewire_core::error::ErrorDetail;
use tidewire_core::error::ErrorKind;
use tidewire_core::error::LinkError;
use tidewire_core::error::LinkErrorKind;
use tidewire_core::error::MetaError;
use tidewire_core::error::MetaErrorKind;
use tidewire_core::error::SinkError;
use tidewire_core::error::SinkErrorKind;
use tidewire_core::error::StorageError;
use tidewire_core::error::StorageErrorKind;
use tidewire_core::id::BootId;
use tidewire_core::id::ClusterId;
use tidewire_core::id::Dot;
use tidewire_core::id::Epoch;
use tidewire_core::id::GroupSequence;
use tidewire_core::id::Hlc;
use tidewire_core::id::Incarnation;
use tidewire_core::id::Lsn;
use tidewire_core::id::Offset;
use tidewire_core::id::OriginTag;
use tidewire_core::id::PageId;
use tidewire_core::id::PartitionId;
use tidewire_core::id::ReaderName;
use tidewire_core::id::SeedNumber;
use tidewire_core::id::SessionNumber;
use tidewire_core::id::SinkInstance;
use tidewire_core::id::SinkName;
use tidewire_core::id::TreeName;
use tidewire_core::id::TreeTag;
use tidewire_core::id::Version;
use tidewire_core::latest::Follower;
use tidewire_core::latest::Latest;
use tidewire_core::limits::LimitOverrides;
use tidewire_core::limits::Limits;
use tidewire_core::limits::MemoryBound;
use tidewire_core::limits::StreamRule;
#[cfg(feature = "test-util")] use tidewire_core::meta::FaultyMeta;
#[cfg(feature = "test-util")] use tidewire_core::meta::MemMeta;
use tidewire_core::meta::MetaChange;
use tidewire_core::meta::MetaStore;
use tidewire_core::meta::RedbMeta;
use tidewire_core::meta::StoredCeiling;
use tidewire_core::metrics::BufferMetrics;
use tidewire_core::metrics::Labels;
use tidewire_core::metrics::Metrics;
use tidewire_core::random::Random;
use tidewire_core::record::Block;
use tidewire_core::record::BlockBuilder;
use tidewire_core::record::Checked;
use tidewire_core::record::Coverage;
use tidewire_core::record::CrossTree;
use tidewire_core::record::FormatError;
use tidewire_core::record::Frame;
use tidewire_core::record::FramedBlock;
use tidewire_core::record::Group;
use tidewire_core::record::Interest;
use tidewire_core::record::InterestError;
use tidewire_core::record::Kept;
use tidewire_core::record::Kind;
use tidewire_core::record::MergeMode;
use tidewire_core::record::Mutation;
use tidewire_core::record::PartitionRun;
use tidewire_core::record::ReadyGroup;
use tidewire_core::record::RecordView;
use tidewire_core::record::Records;
use tidewire_core::record::Runs;
use tidewire_core::record::TreeTags;
use tidewire_core::tasks::Begun;
use tidewire_core::tasks::Tasks;
use tidewire_core::tasks::Threads;
#[cfg(feature = "test-util")] use tidewire_core::testing::Decoder;
#[cfg(feature = "test-util")] use tidewire_core::testing::Seeds;
use tidewire_core::tree::Number;
use tidewire_core::units::ByteSize;
use tidewire_core::units::HumanDuration;
use tidewire_core::wal::Bounds;
use tidewire_core::wal::Chain;
use tidewire_core::wal::CommitRunner;
use tidewire_core::wal::Completion;
use tidewire_core::wal::Conditional;
use tidewire_core::wal::CopiedFile;
use tidewire_core::wal::Decide;
use tidewire_core::wal::DurableGroups;
#[cfg(feature = "test-util")] use tidewire_core::wal::FaultySource;
#[cfg(feature = "test-util")] use tidewire_core::wal::FaultyStorage;
use tidewire_core::wal::Filter;
use tidewire_core::wal::Found;
use tidewire_core::wal::FoundLog;
use tidewire_core::wal::GroupReader;
use tidewire_core::wal::Handed;
use tidewire_core::wal::Log;
use tidewire_core::wal::LogIdentity;
use tidewire_core::wal::LogSaturation;
use tidewire_core::wal::LogSelector;
use tidewire_core::wal::LogSource;
#[cfg(feature = "test-util")] use tidewire_core::wal::LogSourceSubject;
use tidewire_core::wal::LogStart;
use tidewire_core::wal::LogState;
use tidewire_core::wal::Lookup;
#[cfg(feature = "test-util")] use tidewire_core::wal::MemSource;
#[cfg(feature = "test-util")] use tidewire_core::wal::MemStorage;
use tidewire_core::wal::Mirror;
use tidewire_core::wal::PartitionExtent;
use tidewire_core::wal::PartitionKey;
use tidewire_core::wal::Selected;
use tidewire_core::wal::Selection;
use tidewire_core::wal::StorageOutcome;
use tidewire_core::wal::TreeFile;
use tidewire_core::wal::Visitor;
#[cfg(feature = "test-util")] use tidewire_core::wal::WalCall;
#[cfg(feature = "test-util")] use tidewire_core::wal::WalFault;
#[cfg(feature = "test-util")] use tidewire_core::wal::WalFaults;
use tidewire_core::wal::WalMetrics;
use tidewire_core::wal::WalStorage;
#[cfg(feature = "test-util")] use tidewire_core::wal::WalSubject;
use tidewire_core::wal::Writer;
use tidewire_core::wal::WriterConfig;
use tidewire_core::wal::WriterStart;
use tidewire_core::wal::file::CheckProgress;
use tidewire_core::wal::file::Checkup;
use tidewire_core::wal::file::Damage;
use tidewire_core::wal::file::FileSource;
use tidewire_core::wal::file::FileStorage;
use tidewire_core::wal::file::LogFiles;
use tidewire_core::wal::file::LogReader;
use tidewire_core::wal::file::Lost;
use tidewire_core::wal::file::OpenedLog;
use tidewire_core::wal::file::OriginRange;
use tidewire_core::wal::file::ReadBuffers;
use tidewire_core::wal::file::SegmentReport;
use tidewire_core_log::causal as _;

// tidewire_core_log::causal::OriginMarks
use tidewire_core_log::causal::OriginMarks as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::causal::OriginMarks>) -> PhantomData<OriginMarks> { it } };

// tidewire_core_log::causal::VersionVector
use tidewire_core_log::causal::VersionVector as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::causal::VersionVector>) -> PhantomData<VersionVector> { it } };

// tidewire_core_log::causal::Watermark
use tidewire_core_log::causal::Watermark as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::causal::Watermark>) -> PhantomData<Watermark> { it } };

// tidewire_core_log::causal::Watermarks
use tidewire_core_log::causal::Watermarks as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::causal::Watermarks>) -> PhantomData<Watermarks> { it } };
use tidewire_core_log::clock as _;

// tidewire_core_log::clock::CeilingStore
use tidewire_core_log::clock::CeilingStore as _;
const _: () = { fn has<This: CeilingStore>() {} fn same<This: tidewire_core_log::clock::CeilingStore>() { has::<This>() } };

// tidewire_core_log::clock::HybridClock
use tidewire_core_log::clock::HybridClock as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::clock::HybridClock>) -> PhantomData<HybridClock> { it } };

// tidewire_core_log::clock::SystemClock
use tidewire_core_log::clock::SystemClock as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::clock::SystemClock>) -> PhantomData<SystemClock> { it } };

// tidewire_core_log::clock::WallClock
use tidewire_core_log::clock::WallClock as _;
const _: () = { fn has<This: WallClock>() {} fn same<This: tidewire_core_log::clock::WallClock>() { has::<This>() } };
use tidewire_core_log::dead_letters as _;

// tidewire_core_log::dead_letters::Fate
use tidewire_core_log::dead_letters::Fate as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::dead_letters::Fate>) -> PhantomData<Fate> { it } };

// tidewire_core_log::dead_letters::LeftOut
use tidewire_core_log::dead_letters::LeftOut as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::dead_letters::LeftOut>) -> PhantomData<LeftOut> { it } };

// tidewire_core_log::dead_letters::Letter
use tidewire_core_log::dead_letters::Letter as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::dead_letters::Letter>) -> PhantomData<Letter> { it } };

// tidewire_core_log::dead_letters::LetterStore
use tidewire_core_log::dead_letters::LetterStore as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::dead_letters::LetterStore>) -> PhantomData<LetterStore> { it } };

// tidewire_core_log::dead_letters::Parked
use tidewire_core_log::dead_letters::Parked as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::dead_letters::Parked>) -> PhantomData<Parked> { it } };

// tidewire_core_log::dead_letters::RecordFault
use tidewire_core_log::dead_letters::RecordFault as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::dead_letters::RecordFault>) -> PhantomData<RecordFault> { it } };

// tidewire_core_log::dead_letters::Stretch
use tidewire_core_log::dead_letters::Stretch as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::dead_letters::Stretch>) -> PhantomData<Stretch> { it } };

// tidewire_core_log::dead_letters::TreeLetters
use tidewire_core_log::dead_letters::TreeLetters as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::dead_letters::TreeLetters>) -> PhantomData<TreeLetters> { it } };
use tidewire_core_log::disk as _;

// tidewire_core_log::disk::CrashImages
#[cfg(feature = "test-util")] use tidewire_core_log::disk::CrashImages as _;
#[cfg(feature = "test-util")] const _: () = { fn same<T>(it: PhantomData<tidewire_core_log::disk::CrashImages<T>>) -> PhantomData<CrashImages<T>> { it } };

// tidewire_core_log::disk::DirLock
use tidewire_core_log::disk::DirLock as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::disk::DirLock>) -> PhantomData<DirLock> { it } };

// tidewire_core_log::disk::Disk
use tidewire_core_log::disk::Disk as _;
const _: () = { fn has<This: Disk>() {} fn same<This: tidewire_core_log::disk::Disk>() { has::<This>() } };

// tidewire_core_log::disk::DiskFailure
use tidewire_core_log::disk::DiskFailure as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::disk::DiskFailure>) -> PhantomData<DiskFailure> { it } };

// tidewire_core_log::disk::DiskFaults
#[cfg(feature = "test-util")] use tidewire_core_log::disk::DiskFaults as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_log::disk::DiskFaults>) -> PhantomData<DiskFaults> { it } };

// tidewire_core_log::disk::DiskFile
use tidewire_core_log::disk::DiskFile as _;
const _: () = { fn has<This: DiskFile>() {} fn same<This: tidewire_core_log::disk::DiskFile>() { has::<This>() } };

// tidewire_core_log::disk::DiskOperation
#[cfg(feature = "test-util")] use tidewire_core_log::disk::DiskOperation as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_log::disk::DiskOperation>) -> PhantomData<DiskOperation> { it } };

// tidewire_core_log::disk::FaultyDisk
#[cfg(feature = "test-util")] use tidewire_core_log::disk::FaultyDisk as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_log::disk::FaultyDisk>) -> PhantomData<FaultyDisk> { it } };

// tidewire_core_log::disk::FencedDisk
use tidewire_core_log::disk::FencedDisk as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::disk::FencedDisk>) -> PhantomData<FencedDisk> { it } };

// tidewire_core_log::disk::MemDisk
#[cfg(feature = "test-util")] use tidewire_core_log::disk::MemDisk as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_log::disk::MemDisk>) -> PhantomData<MemDisk> { it } };

// tidewire_core_log::disk::OpenMode
use tidewire_core_log::disk::OpenMode as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::disk::OpenMode>) -> PhantomData<OpenMode> { it } };

// tidewire_core_log::disk::RealDisk
use tidewire_core_log::disk::RealDisk as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::disk::RealDisk>) -> PhantomData<RealDisk> { it } };

// tidewire_core_log::disk::conformance
#[cfg(feature = "test-util")] use tidewire_core_log::disk::conformance as _;
#[cfg(feature = "test-util")] const _: () = { fn conformance(make: impl Fn() -> (Arc<dyn Disk>, PathBuf)) { tidewire_core_log::disk::conformance(make) } };

// tidewire_core_log::disk::read_whole
use tidewire_core_log::disk::read_whole as _;
const _: () = { fn read_whole(disk: &dyn Disk, path: &Path) -> std::io::Result<Vec<u8>> { tidewire_core_log::disk::read_whole(disk, path) } };

// tidewire_core_log::disk::remove_all
use tidewire_core_log::disk::remove_all as _;
const _: () = { fn remove_all(disk: &dyn Disk, tasks: &Tasks, dir: &Path) -> std::io::Result<()> { tidewire_core_log::disk::remove_all(disk, tasks, dir) } };

// tidewire_core_log::disk::write_atomically
use tidewire_core_log::disk::write_atomically as _;
const _: () = { fn write_atomically(disk: &dyn Disk, path: &Path, bytes: &[u8]) -> std::io::Result<()> { tidewire_core_log::disk::write_atomically(disk, path, bytes) } };
use tidewire_core_log::error as _;

// tidewire_core_log::error::Error
use tidewire_core_log::error::Error as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::error::Error>) -> PhantomData<tidewire_core::error::Error> { it } };

// tidewire_core_log::error::ErrorDetail
use tidewire_core_log::error::ErrorDetail as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::error::ErrorDetail>) -> PhantomData<ErrorDetail> { it } };

// tidewire_core_log::error::ErrorKind
use tidewire_core_log::error::ErrorKind as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::error::ErrorKind>) -> PhantomData<ErrorKind> { it } };

// tidewire_core_log::error::LinkError
use tidewire_core_log::error::LinkError as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::error::LinkError>) -> PhantomData<LinkError> { it } };

// tidewire_core_log::error::LinkErrorKind
use tidewire_core_log::error::LinkErrorKind as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::error::LinkErrorKind>) -> PhantomData<LinkErrorKind> { it } };

// tidewire_core_log::error::MetaError
use tidewire_core_log::error::MetaError as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::error::MetaError>) -> PhantomData<MetaError> { it } };

// tidewire_core_log::error::MetaErrorKind
use tidewire_core_log::error::MetaErrorKind as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::error::MetaErrorKind>) -> PhantomData<MetaErrorKind> { it } };

// tidewire_core_log::error::SinkError
use tidewire_core_log::error::SinkError as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::error::SinkError>) -> PhantomData<SinkError> { it } };

// tidewire_core_log::error::SinkErrorKind
use tidewire_core_log::error::SinkErrorKind as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::error::SinkErrorKind>) -> PhantomData<SinkErrorKind> { it } };

// tidewire_core_log::error::StorageError
use tidewire_core_log::error::StorageError as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::error::StorageError>) -> PhantomData<StorageError> { it } };

// tidewire_core_log::error::StorageErrorKind
use tidewire_core_log::error::StorageErrorKind as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::error::StorageErrorKind>) -> PhantomData<StorageErrorKind> { it } };
use tidewire_core_log::id as _;

// tidewire_core_log::id::BootId
use tidewire_core_log::id::BootId as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::id::BootId>) -> PhantomData<BootId> { it } };

// tidewire_core_log::id::ClusterId
use tidewire_core_log::id::ClusterId as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::id::ClusterId>) -> PhantomData<ClusterId> { it } };

// tidewire_core_log::id::Dot
use tidewire_core_log::id::Dot as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::id::Dot>) -> PhantomData<Dot> { it } };

// tidewire_core_log::id::Epoch
use tidewire_core_log::id::Epoch as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::id::Epoch>) -> PhantomData<Epoch> { it } };

// tidewire_core_log::id::GroupSequence
use tidewire_core_log::id::GroupSequence as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::id::GroupSequence>) -> PhantomData<GroupSequence> { it } };

// tidewire_core_log::id::Hlc
use tidewire_core_log::id::Hlc as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::id::Hlc>) -> PhantomData<Hlc> { it } };

// tidewire_core_log::id::Incarnation
use tidewire_core_log::id::Incarnation as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::id::Incarnation>) -> PhantomData<Incarnation> { it } };

// tidewire_core_log::id::Lsn
use tidewire_core_log::id::Lsn as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::id::Lsn>) -> PhantomData<Lsn> { it } };

// tidewire_core_log::id::Offset
use tidewire_core_log::id::Offset as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::id::Offset>) -> PhantomData<Offset> { it } };

// tidewire_core_log::id::OriginTag
use tidewire_core_log::id::OriginTag as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::id::OriginTag>) -> PhantomData<OriginTag> { it } };

// tidewire_core_log::id::PageId
use tidewire_core_log::id::PageId as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::id::PageId>) -> PhantomData<PageId> { it } };

// tidewire_core_log::id::PartitionId
use tidewire_core_log::id::PartitionId as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::id::PartitionId>) -> PhantomData<PartitionId> { it } };

// tidewire_core_log::id::ReaderName
use tidewire_core_log::id::ReaderName as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::id::ReaderName>) -> PhantomData<ReaderName> { it } };

// tidewire_core_log::id::SeedNumber
use tidewire_core_log::id::SeedNumber as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::id::SeedNumber>) -> PhantomData<SeedNumber> { it } };

// tidewire_core_log::id::SessionNumber
use tidewire_core_log::id::SessionNumber as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::id::SessionNumber>) -> PhantomData<SessionNumber> { it } };

// tidewire_core_log::id::SinkInstance
use tidewire_core_log::id::SinkInstance as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::id::SinkInstance>) -> PhantomData<SinkInstance> { it } };

// tidewire_core_log::id::SinkName
use tidewire_core_log::id::SinkName as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::id::SinkName>) -> PhantomData<SinkName> { it } };

// tidewire_core_log::id::TreeName
use tidewire_core_log::id::TreeName as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::id::TreeName>) -> PhantomData<TreeName> { it } };

// tidewire_core_log::id::TreeTag
use tidewire_core_log::id::TreeTag as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::id::TreeTag>) -> PhantomData<TreeTag> { it } };

// tidewire_core_log::id::Version
use tidewire_core_log::id::Version as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::id::Version>) -> PhantomData<Version> { it } };
use tidewire_core_log::latest as _;

// tidewire_core_log::latest::Follower
use tidewire_core_log::latest::Follower as _;
const _: () = { fn same<T>(it: PhantomData<tidewire_core_log::latest::Follower<T>>) -> PhantomData<Follower<T>> { it } };

// tidewire_core_log::latest::Latest
use tidewire_core_log::latest::Latest as _;
const _: () = { fn same<T>(it: PhantomData<tidewire_core_log::latest::Latest<T>>) -> PhantomData<Latest<T>> { it } };
use tidewire_core_log::limits as _;
use tidewire_core_log::limits::BLOCK_BYTES as _;
use tidewire_core_log::limits::DEFAULT_PARTITIONS as _;

// tidewire_core_log::limits::LimitOverrides
use tidewire_core_log::limits::LimitOverrides as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::limits::LimitOverrides>) -> PhantomData<LimitOverrides> { it } };

// tidewire_core_log::limits::Limits
use tidewire_core_log::limits::Limits as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::limits::Limits>) -> PhantomData<Limits> { it } };
use tidewire_core_log::limits::MAX_ATTACHMENTS as _;
use tidewire_core_log::limits::MAX_ATTACHMENT_BYTES as _;
use tidewire_core_log::limits::MAX_BATCH_OPERATIONS as _;
use tidewire_core_log::limits::MAX_BATCH_TREES as _;
use tidewire_core_log::limits::MAX_ELEMENT_BYTES as _;
use tidewire_core_log::limits::MAX_GROUPS_IN_FLIGHT as _;
use tidewire_core_log::limits::MAX_GROUP_FRAMES as _;
use tidewire_core_log::limits::MAX_INTEREST_BYTES as _;
use tidewire_core_log::limits::MAX_INTEREST_PREFIXES as _;
use tidewire_core_log::limits::MAX_KEY_BYTES as _;
use tidewire_core_log::limits::MAX_KNOWN_CLUSTERS as _;
use tidewire_core_log::limits::MAX_NAME_BYTES as _;
use tidewire_core_log::limits::MAX_OPEN_SAGAS as _;
use tidewire_core_log::limits::MAX_PARTITIONS as _;
use tidewire_core_log::limits::MAX_RECORD_BYTES_CEILING as _;
use tidewire_core_log::limits::MAX_SAGA_NAME_BYTES as _;
use tidewire_core_log::limits::MAX_SAGA_STEPS as _;
use tidewire_core_log::limits::MAX_SAGA_TIMEOUT as _;
use tidewire_core_log::limits::MAX_SINK_STATE_BYTES as _;

// tidewire_core_log::limits::MemoryBound
use tidewire_core_log::limits::MemoryBound as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::limits::MemoryBound>) -> PhantomData<MemoryBound> { it } };
use tidewire_core_log::limits::SAGA_OUTCOME_MILLIS as _;

// tidewire_core_log::limits::StreamRule
use tidewire_core_log::limits::StreamRule as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::limits::StreamRule>) -> PhantomData<StreamRule> { it } };

// tidewire_core_log::limits::extend_timeout
use tidewire_core_log::limits::extend_timeout as _;
const _: () = { fn extend_timeout(timeout: Duration, round_trip: Duration) -> Duration { tidewire_core_log::limits::extend_timeout(timeout, round_trip) } };
use tidewire_core_log::meta as _;

// tidewire_core_log::meta::FaultyMeta
#[cfg(feature = "test-util")] use tidewire_core_log::meta::FaultyMeta as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_log::meta::FaultyMeta>) -> PhantomData<FaultyMeta> { it } };

// tidewire_core_log::meta::MemMeta
#[cfg(feature = "test-util")] use tidewire_core_log::meta::MemMeta as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_log::meta::MemMeta>) -> PhantomData<MemMeta> { it } };

// tidewire_core_log::meta::MetaChange
use tidewire_core_log::meta::MetaChange as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::meta::MetaChange>) -> PhantomData<MetaChange> { it } };

// tidewire_core_log::meta::MetaStore
use tidewire_core_log::meta::MetaStore as _;
const _: () = { fn has<This: MetaStore>() {} fn same<This: tidewire_core_log::meta::MetaStore>() { has::<This>() } };

// tidewire_core_log::meta::RedbMeta
use tidewire_core_log::meta::RedbMeta as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::meta::RedbMeta>) -> PhantomData<RedbMeta> { it } };

// tidewire_core_log::meta::StoredCeiling
use tidewire_core_log::meta::StoredCeiling as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::meta::StoredCeiling>) -> PhantomData<StoredCeiling> { it } };

// tidewire_core_log::meta::conformance
#[cfg(feature = "test-util")] use tidewire_core_log::meta::conformance as _;
#[cfg(feature = "test-util")] const _: () = { async fn conformance(make: impl AsyncFn() -> Arc<dyn MetaStore>) { tidewire_core_log::meta::conformance(make).await } };
use tidewire_core_log::metrics as _;

// tidewire_core_log::metrics::BufferMetrics
use tidewire_core_log::metrics::BufferMetrics as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::metrics::BufferMetrics>) -> PhantomData<BufferMetrics> { it } };

// tidewire_core_log::metrics::Labels
use tidewire_core_log::metrics::Labels as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::metrics::Labels>) -> PhantomData<Labels> { it } };

// tidewire_core_log::metrics::Metrics
use tidewire_core_log::metrics::Metrics as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::metrics::Metrics>) -> PhantomData<Metrics> { it } };
use tidewire_core_log::random as _;

// tidewire_core_log::random::Random
use tidewire_core_log::random::Random as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::random::Random>) -> PhantomData<Random> { it } };
use tidewire_core_log::record as _;

// tidewire_core_log::record::Block
use tidewire_core_log::record::Block as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::record::Block>) -> PhantomData<Block> { it } };

// tidewire_core_log::record::BlockBuilder
use tidewire_core_log::record::BlockBuilder as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::record::BlockBuilder>) -> PhantomData<BlockBuilder> { it } };

// tidewire_core_log::record::Checked
use tidewire_core_log::record::Checked as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::record::Checked>) -> PhantomData<Checked> { it } };

// tidewire_core_log::record::Coverage
use tidewire_core_log::record::Coverage as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::record::Coverage>) -> PhantomData<Coverage> { it } };

// tidewire_core_log::record::CrossTree
use tidewire_core_log::record::CrossTree as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::record::CrossTree>) -> PhantomData<CrossTree> { it } };
#[cfg(feature = "test-util")] use tidewire_core_log::record::DECODERS as _;
use tidewire_core_log::record::FILTERED_RECORD_BYTES as _;
use tidewire_core_log::record::FRAME_BYTES as _;

// tidewire_core_log::record::FormatError
use tidewire_core_log::record::FormatError as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::record::FormatError>) -> PhantomData<FormatError> { it } };

// tidewire_core_log::record::Frame
use tidewire_core_log::record::Frame as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::record::Frame>) -> PhantomData<Frame> { it } };

// tidewire_core_log::record::FramedBlock
use tidewire_core_log::record::FramedBlock as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::record::FramedBlock>) -> PhantomData<FramedBlock> { it } };

// tidewire_core_log::record::Group
use tidewire_core_log::record::Group as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::record::Group>) -> PhantomData<Group> { it } };

// tidewire_core_log::record::Interest
use tidewire_core_log::record::Interest as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::record::Interest>) -> PhantomData<Interest> { it } };

// tidewire_core_log::record::InterestError
use tidewire_core_log::record::InterestError as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::record::InterestError>) -> PhantomData<InterestError> { it } };

// tidewire_core_log::record::Kept
use tidewire_core_log::record::Kept as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::record::Kept>) -> PhantomData<Kept> { it } };

// tidewire_core_log::record::Kind
use tidewire_core_log::record::Kind as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::record::Kind>) -> PhantomData<Kind> { it } };

// tidewire_core_log::record::MergeMode
use tidewire_core_log::record::MergeMode as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::record::MergeMode>) -> PhantomData<MergeMode> { it } };

// tidewire_core_log::record::Mutation
use tidewire_core_log::record::Mutation as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::record::Mutation>) -> PhantomData<Mutation> { it } };

// tidewire_core_log::record::PartitionRun
use tidewire_core_log::record::PartitionRun as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::record::PartitionRun>) -> PhantomData<PartitionRun> { it } };
use tidewire_core_log::record::RECORD_HEADER_BYTES as _;

// tidewire_core_log::record::ReadyGroup
use tidewire_core_log::record::ReadyGroup as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::record::ReadyGroup>) -> PhantomData<ReadyGroup> { it } };

// tidewire_core_log::record::RecordView
use tidewire_core_log::record::RecordView as _;
const _: () = { fn same<'a>(it: PhantomData<tidewire_core_log::record::RecordView<'a>>) -> PhantomData<RecordView<'a>> { it } };

// tidewire_core_log::record::Records
use tidewire_core_log::record::Records as _;
const _: () = { fn same<'a>(it: PhantomData<tidewire_core_log::record::Records<'a>>) -> PhantomData<Records<'a>> { it } };

// tidewire_core_log::record::Runs
use tidewire_core_log::record::Runs as _;
const _: () = { fn same<'a>(it: PhantomData<tidewire_core_log::record::Runs<'a>>) -> PhantomData<Runs<'a>> { it } };

// tidewire_core_log::record::TreeTags
use tidewire_core_log::record::TreeTags as _;
const _: () = { fn same<'a>(it: PhantomData<tidewire_core_log::record::TreeTags<'a>>) -> PhantomData<TreeTags<'a>> { it } };

// tidewire_core_log::record::checksum
use tidewire_core_log::record::checksum as _;
const _: () = { fn checksum(seed: u64, parts: &[&[u8]]) -> u32 { tidewire_core_log::record::checksum(seed, parts) } };
use tidewire_core_log::tasks as _;

// tidewire_core_log::tasks::Begun
use tidewire_core_log::tasks::Begun as _;
const _: () = { fn same<T>(it: PhantomData<tidewire_core_log::tasks::Begun<T>>) -> PhantomData<Begun<T>> { it } };

// tidewire_core_log::tasks::Tasks
use tidewire_core_log::tasks::Tasks as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::tasks::Tasks>) -> PhantomData<Tasks> { it } };

// tidewire_core_log::tasks::Threads
use tidewire_core_log::tasks::Threads as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::tasks::Threads>) -> PhantomData<Threads> { it } };

// tidewire_core_log::tasks::panic_text
use tidewire_core_log::tasks::panic_text as _;
const _: () = { fn panic_text(panic: &(dyn Any + Send)) -> String { tidewire_core_log::tasks::panic_text(panic) } };
#[cfg(feature = "test-util")] use tidewire_core_log::testing as _;

// tidewire_core_log::testing::Decoder
#[cfg(feature = "test-util")] use tidewire_core_log::testing::Decoder as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_log::testing::Decoder>) -> PhantomData<Decoder> { it } };

// tidewire_core_log::testing::Seeds
#[cfg(feature = "test-util")] use tidewire_core_log::testing::Seeds as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_log::testing::Seeds>) -> PhantomData<Seeds> { it } };

// tidewire_core_log::testing::mutate
#[cfg(feature = "test-util")] use tidewire_core_log::testing::mutate as _;
#[cfg(feature = "test-util")] const _: () = { fn mutate(bytes: &[u8], other: &[u8], random: &Random) -> Vec<u8> { tidewire_core_log::testing::mutate(bytes, other, random) } };
use tidewire_core_log::units as _;

// tidewire_core_log::units::ByteSize
use tidewire_core_log::units::ByteSize as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::units::ByteSize>) -> PhantomData<ByteSize> { it } };

// tidewire_core_log::units::HumanDuration
use tidewire_core_log::units::HumanDuration as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::units::HumanDuration>) -> PhantomData<HumanDuration> { it } };
use tidewire_core_log::wal as _;

// tidewire_core_log::wal::Bounds
use tidewire_core_log::wal::Bounds as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::Bounds>) -> PhantomData<Bounds> { it } };

// tidewire_core_log::wal::Chain
use tidewire_core_log::wal::Chain as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::Chain>) -> PhantomData<Chain> { it } };

// tidewire_core_log::wal::CommitRunner
use tidewire_core_log::wal::CommitRunner as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::CommitRunner>) -> PhantomData<CommitRunner> { it } };

// tidewire_core_log::wal::Completion
use tidewire_core_log::wal::Completion as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::Completion>) -> PhantomData<Completion> { it } };

// tidewire_core_log::wal::Conditional
use tidewire_core_log::wal::Conditional as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::Conditional>) -> PhantomData<Conditional> { it } };

// tidewire_core_log::wal::CopiedFile
use tidewire_core_log::wal::CopiedFile as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::CopiedFile>) -> PhantomData<CopiedFile> { it } };

// tidewire_core_log::wal::Decide
use tidewire_core_log::wal::Decide as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::Decide>) -> PhantomData<Decide> { it } };

// tidewire_core_log::wal::DurableGroups
use tidewire_core_log::wal::DurableGroups as _;
const _: () = { fn has<This: DurableGroups>() {} fn same<This: tidewire_core_log::wal::DurableGroups>() { has::<This>() } };

// tidewire_core_log::wal::FaultySource
#[cfg(feature = "test-util")] use tidewire_core_log::wal::FaultySource as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::FaultySource>) -> PhantomData<FaultySource> { it } };

// tidewire_core_log::wal::FaultyStorage
#[cfg(feature = "test-util")] use tidewire_core_log::wal::FaultyStorage as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::FaultyStorage>) -> PhantomData<FaultyStorage> { it } };

// tidewire_core_log::wal::Filter
use tidewire_core_log::wal::Filter as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::Filter>) -> PhantomData<Filter> { it } };

// tidewire_core_log::wal::Found
use tidewire_core_log::wal::Found as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::Found>) -> PhantomData<Found> { it } };

// tidewire_core_log::wal::FoundLog
use tidewire_core_log::wal::FoundLog as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::FoundLog>) -> PhantomData<FoundLog> { it } };

// tidewire_core_log::wal::GroupReader
use tidewire_core_log::wal::GroupReader as _;
const _: () = { fn has<This: GroupReader>() {} fn same<This: tidewire_core_log::wal::GroupReader>() { has::<This>() } };

// tidewire_core_log::wal::Handed
use tidewire_core_log::wal::Handed as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::Handed>) -> PhantomData<Handed> { it } };

// tidewire_core_log::wal::Log
use tidewire_core_log::wal::Log as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::Log>) -> PhantomData<Log> { it } };

// tidewire_core_log::wal::LogIdentity
use tidewire_core_log::wal::LogIdentity as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::LogIdentity>) -> PhantomData<LogIdentity> { it } };

// tidewire_core_log::wal::LogSaturation
use tidewire_core_log::wal::LogSaturation as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::LogSaturation>) -> PhantomData<LogSaturation> { it } };

// tidewire_core_log::wal::LogSelector
use tidewire_core_log::wal::LogSelector as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::LogSelector>) -> PhantomData<LogSelector> { it } };

// tidewire_core_log::wal::LogSource
use tidewire_core_log::wal::LogSource as _;
const _: () = { fn has<This: LogSource>() {} fn same<This: tidewire_core_log::wal::LogSource>() { has::<This>() } };

// tidewire_core_log::wal::LogSourceSubject
#[cfg(feature = "test-util")] use tidewire_core_log::wal::LogSourceSubject as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::LogSourceSubject>) -> PhantomData<LogSourceSubject> { it } };

// tidewire_core_log::wal::LogStart
use tidewire_core_log::wal::LogStart as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::LogStart>) -> PhantomData<LogStart> { it } };

// tidewire_core_log::wal::LogState
use tidewire_core_log::wal::LogState as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::LogState>) -> PhantomData<LogState> { it } };

// tidewire_core_log::wal::Lookup
use tidewire_core_log::wal::Lookup as _;
const _: () = { fn same<'a>(it: PhantomData<tidewire_core_log::wal::Lookup<'a>>) -> PhantomData<Lookup<'a>> { it } };

// tidewire_core_log::wal::MemSource
#[cfg(feature = "test-util")] use tidewire_core_log::wal::MemSource as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::MemSource>) -> PhantomData<MemSource> { it } };

// tidewire_core_log::wal::MemStorage
#[cfg(feature = "test-util")] use tidewire_core_log::wal::MemStorage as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::MemStorage>) -> PhantomData<MemStorage> { it } };

// tidewire_core_log::wal::Mirror
use tidewire_core_log::wal::Mirror as _;
const _: () = { fn has<This: Mirror>() {} fn same<This: tidewire_core_log::wal::Mirror>() { has::<This>() } };

// tidewire_core_log::wal::PartitionExtent
use tidewire_core_log::wal::PartitionExtent as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::PartitionExtent>) -> PhantomData<PartitionExtent> { it } };

// tidewire_core_log::wal::PartitionKey
use tidewire_core_log::wal::PartitionKey as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::PartitionKey>) -> PhantomData<PartitionKey> { it } };

// tidewire_core_log::wal::Selected
use tidewire_core_log::wal::Selected as _;
const _: () = { fn same<'a>(it: PhantomData<tidewire_core_log::wal::Selected<'a>>) -> PhantomData<Selected<'a>> { it } };

// tidewire_core_log::wal::Selection
use tidewire_core_log::wal::Selection as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::Selection>) -> PhantomData<Selection> { it } };

// tidewire_core_log::wal::StorageOutcome
use tidewire_core_log::wal::StorageOutcome as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::StorageOutcome>) -> PhantomData<StorageOutcome> { it } };

// tidewire_core_log::wal::TreeFile
use tidewire_core_log::wal::TreeFile as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::TreeFile>) -> PhantomData<TreeFile> { it } };

// tidewire_core_log::wal::Visitor
use tidewire_core_log::wal::Visitor as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::Visitor>) -> PhantomData<Visitor> { it } };

// tidewire_core_log::wal::WalCall
#[cfg(feature = "test-util")] use tidewire_core_log::wal::WalCall as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::WalCall>) -> PhantomData<WalCall> { it } };

// tidewire_core_log::wal::WalFault
#[cfg(feature = "test-util")] use tidewire_core_log::wal::WalFault as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::WalFault>) -> PhantomData<WalFault> { it } };

// tidewire_core_log::wal::WalFaults
#[cfg(feature = "test-util")] use tidewire_core_log::wal::WalFaults as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::WalFaults>) -> PhantomData<WalFaults> { it } };

// tidewire_core_log::wal::WalMetrics
use tidewire_core_log::wal::WalMetrics as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::WalMetrics>) -> PhantomData<WalMetrics> { it } };

// tidewire_core_log::wal::WalStorage
use tidewire_core_log::wal::WalStorage as _;
const _: () = { fn has<This: WalStorage>() {} fn same<This: tidewire_core_log::wal::WalStorage>() { has::<This>() } };

// tidewire_core_log::wal::WalSubject
#[cfg(feature = "test-util")] use tidewire_core_log::wal::WalSubject as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::WalSubject>) -> PhantomData<WalSubject> { it } };

// tidewire_core_log::wal::Writer
use tidewire_core_log::wal::Writer as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::Writer>) -> PhantomData<Writer> { it } };

// tidewire_core_log::wal::WriterConfig
use tidewire_core_log::wal::WriterConfig as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::WriterConfig>) -> PhantomData<WriterConfig> { it } };

// tidewire_core_log::wal::WriterStart
use tidewire_core_log::wal::WriterStart as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::WriterStart>) -> PhantomData<WriterStart> { it } };

// tidewire_core_log::wal::conformance
#[cfg(feature = "test-util")] use tidewire_core_log::wal::conformance as _;
#[cfg(feature = "test-util")] const _: () = { async fn conformance(make: impl AsyncFn() -> WalSubject) { tidewire_core_log::wal::conformance(make).await } };
use tidewire_core_log::wal::file as _;

// tidewire_core_log::wal::file::CheckProgress
use tidewire_core_log::wal::file::CheckProgress as _;
const _: () = { fn same<'a>(it: PhantomData<tidewire_core_log::wal::file::CheckProgress<'a>>) -> PhantomData<CheckProgress<'a>> { it } };

// tidewire_core_log::wal::file::Checkup
use tidewire_core_log::wal::file::Checkup as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::file::Checkup>) -> PhantomData<Checkup> { it } };

// tidewire_core_log::wal::file::CopiedFile
use tidewire_core_log::wal::file::CopiedFile as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::file::CopiedFile>) -> PhantomData<CopiedFile> { it } };
#[cfg(feature = "test-util")] use tidewire_core_log::wal::file::DECODERS as _;

// tidewire_core_log::wal::file::Damage
use tidewire_core_log::wal::file::Damage as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::file::Damage>) -> PhantomData<Damage> { it } };

// tidewire_core_log::wal::file::FileSource
use tidewire_core_log::wal::file::FileSource as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::file::FileSource>) -> PhantomData<FileSource> { it } };

// tidewire_core_log::wal::file::FileStorage
use tidewire_core_log::wal::file::FileStorage as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::file::FileStorage>) -> PhantomData<FileStorage> { it } };

// tidewire_core_log::wal::file::LogFiles
use tidewire_core_log::wal::file::LogFiles as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::file::LogFiles>) -> PhantomData<LogFiles> { it } };

// tidewire_core_log::wal::file::LogReader
use tidewire_core_log::wal::file::LogReader as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::file::LogReader>) -> PhantomData<LogReader> { it } };

// tidewire_core_log::wal::file::Lost
use tidewire_core_log::wal::file::Lost as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::file::Lost>) -> PhantomData<Lost> { it } };

// tidewire_core_log::wal::file::OpenedLog
use tidewire_core_log::wal::file::OpenedLog as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::file::OpenedLog>) -> PhantomData<OpenedLog> { it } };

// tidewire_core_log::wal::file::OriginRange
use tidewire_core_log::wal::file::OriginRange as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::file::OriginRange>) -> PhantomData<OriginRange> { it } };

// tidewire_core_log::wal::file::ReadBuffers
use tidewire_core_log::wal::file::ReadBuffers as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::file::ReadBuffers>) -> PhantomData<ReadBuffers> { it } };

// tidewire_core_log::wal::file::SegmentReport
use tidewire_core_log::wal::file::SegmentReport as _;
const _: () = { fn same(it: PhantomData<tidewire_core_log::wal::file::SegmentReport>) -> PhantomData<SegmentReport> { it } };

// tidewire_core_log::wal::log_source_conformance
#[cfg(feature = "test-util")] use tidewire_core_log::wal::log_source_conformance as _;
#[cfg(feature = "test-util")] const _: () = { async fn log_source_conformance(make: impl AsyncFn() -> LogSourceSubject) { tidewire_core_log::wal::log_source_conformance(make).await } };

// Trait implementations
const _: () = { fn has<T, This: ?Sized + Send>() where T: Send {} fn traits<T>() where T: Send { has::<T, Follower<T>>() } };
const _: () = { fn has<T, This: ?Sized + Send>() where T: Send {} fn traits<T>() where T: Send { has::<T, Latest<T>>() } };
const _: () = { fn has<T, This: ?Sized + Send>() where T: Send {} fn traits<T>() where T: Send { has::<T, Begun<T>>() } };
const _: () = { fn has<T, This: ?Sized + Sync>() where T: Send {} fn traits<T>() where T: Send { has::<T, Follower<T>>() } };
const _: () = { fn has<T, This: ?Sized + Sync>() where T: Send {} fn traits<T>() where T: Send { has::<T, Latest<T>>() } };
const _: () = { fn has<T, This: ?Sized + Sync>() where T: Sync {} fn traits<T>() where T: Sync { has::<T, Begun<T>>() } };
const _: () = { fn has<T, This: ?Sized + Unpin>() {} fn traits<T>() { has::<T, Follower<T>>() } };
const _: () = { fn has<T, This: ?Sized + Unpin>() {} fn traits<T>() { has::<T, Latest<T>>() } };
const _: () = { fn has<T, This: ?Sized + Unpin>() {} fn traits<T>() { has::<T, Begun<T>>() } };
const _: () = { fn has<T, This: ?Sized + Debug>() {} fn traits<T>() { has::<T, Begun<T>>() } };
const _: () = { fn has<T, This: ?Sized + Future<Output = Result<T, tidewire_core::error::Error>>>() {} fn traits<T>() { has::<T, Begun<T>>() } };
const _: () = { fn has<T: Debug, This: ?Sized + Debug>() {} fn traits<T: Debug>() { has::<T, Follower<T>>() } };
const _: () = { fn has<T: Debug, This: ?Sized + Debug>() {} fn traits<T: Debug>() { has::<T, Latest<T>>() } };
const _: () = { fn traits() where Duration: From<HumanDuration> {} };
const _: () = { fn traits() where OriginMarks: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where VersionVector: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug + FromIterator<(OriginTag, Hlc)> {} };
const _: () = { fn traits() where Watermarks: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Watermark: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where HybridClock: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SystemClock: Clone + Copy + Default + Send + Sync + Unpin + Debug + WallClock {} };
const _: () = { fn traits() where Fate: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where LeftOut: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where LetterStore: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Letter: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Parked: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where RecordFault: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + Debug + Display {} };
const _: () = { fn traits() where Stretch: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where TreeLetters: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where DirLock: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where DiskFailure: Send + Sync + Unpin + std::error::Error + Debug + Display {} };
const _: () = { fn traits() where FencedDisk: Send + Sync + Unpin + Debug + Disk {} };
const _: () = { fn traits() where OpenMode: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where RealDisk: Clone + Copy + Default + Send + Sync + Unpin + Debug + Disk {} };
const _: () = { fn traits() where ErrorDetail: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ErrorKind: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where tidewire_core::error::Error: Clone + From<LinkError> + From<MetaError> + From<SinkError> + From<StorageError> + Send + Sync + Unpin + std::error::Error + Debug + Display {} };
const _: () = { fn traits() where LinkErrorKind: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where LinkError: Clone + Send + Sync + Unpin + std::error::Error + Debug + Display {} };
const _: () = { fn traits() where MetaErrorKind: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where MetaError: Clone + Send + Sync + Unpin + std::error::Error + Debug + Display {} };
const _: () = { fn traits() where SinkErrorKind: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SinkError: Clone + Send + Sync + Unpin + std::error::Error + Debug + Display {} };
const _: () = { fn traits() where StorageErrorKind: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where StorageError: Clone + From<std::io::Error> + Send + Sync + Unpin + std::error::Error + Debug + Display {} };
const _: () = { fn traits() where BootId: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug + Display + Hash {} };
const _: () = { fn traits() where ClusterId: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug + Display + Hash + FromStr<Err = tidewire_core::error::Error> {} };
const _: () = { fn traits() where Dot: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug + Hash {} };
const _: () = { fn traits() where Epoch: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug + Display + Hash {} };
const _: () = { fn traits() where GroupSequence: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug + Display + Hash {} };
const _: () = { fn traits() where Hlc: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug + Display + Hash {} };
const _: () = { fn traits() where Incarnation: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug + Display + Hash {} };
const _: () = { fn traits() where Lsn: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug + Display + Hash {} };
const _: () = { fn traits() where Offset: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug + Display + Hash {} };
const _: () = { fn traits() where OriginTag: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug + Display + Hash {} };
const _: () = { fn traits() where PageId: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug + Display + Hash {} };
const _: () = { fn traits() where PartitionId: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug + Display + Hash {} };
const _: () = { fn traits() where ReaderName: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug + Display + Hash + FromStr<Err = tidewire_core::error::Error> {} };
const _: () = { fn traits() where SeedNumber: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug + Display + Hash {} };
const _: () = { fn traits() where SessionNumber: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug + Display + Hash {} };
const _: () = { fn traits() where SinkInstance: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug + Display + Hash {} };
const _: () = { fn traits() where SinkName: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug + Display + Hash + FromStr<Err = tidewire_core::error::Error> {} };
const _: () = { fn traits() where TreeName: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug + Display + Hash + FromStr<Err = tidewire_core::error::Error> {} };
const _: () = { fn traits() where TreeTag: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug + Display + Hash {} };
const _: () = { fn traits() where Version: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug + Hash {} };
const _: () = { fn traits() where LimitOverrides: Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Limits: Clone + Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where MemoryBound: Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where StreamRule: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where MetaChange: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where RedbMeta: Send + Sync + Unpin + MetaStore {} };
const _: () = { fn traits() where StoredCeiling: Send + Sync + Unpin + CeilingStore {} };
const _: () = { fn traits() where BufferMetrics: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Metrics: Clone + Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Random: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where BlockBuilder: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Block: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Checked: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Coverage: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where CrossTree: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where FormatError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + Debug + Display {} };
const _: () = { fn traits() where FramedBlock: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Frame: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Group: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where InterestError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + Debug + Display {} };
const _: () = { fn traits() where Interest: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug + Display {} };
const _: () = { fn traits() where Kept: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Kind: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug + Hash {} };
const _: () = { fn traits() where MergeMode: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug + Display {} };
const _: () = { fn traits() where Mutation: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where PartitionRun: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ReadyGroup: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where RecordView<'static>: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Records<'static>: Clone + Send + Sync + Unpin + Debug + Iterator<Item = Result<RecordView<'static>, FormatError>> {} };
const _: () = { fn traits() where Runs<'static>: Clone + Send + Sync + Unpin + Debug + ExactSizeIterator + Iterator<Item = PartitionRun> {} };
const _: () = { fn traits() where TreeTags<'static>: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug + ExactSizeIterator + Iterator<Item = TreeTag> {} };
const _: () = { fn traits() where Tasks: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Threads: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Number: Clone + Copy + PartialEq + Send + Sync + Unpin + Debug + Display {} };
const _: () = { fn traits() where ByteSize: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug + Display + FromStr<Err = String> {} };
const _: () = { fn traits() where HumanDuration: Clone + Copy + Default + Eq + From<Duration> + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug + Display + FromStr<Err = String> {} };
const _: () = { fn traits() where Bounds: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Chain: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where CommitRunner: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Completion: Send + Unpin + Debug {} };
const _: () = { fn traits() where Conditional: Clone + Send + Sync + Unpin {} };
const _: () = { fn traits() where CopiedFile: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Filter: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where FoundLog: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Found: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Handed: Send + Sync + Unpin {} };
const _: () = { fn traits() where LogIdentity: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where LogSaturation: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where LogSelector: Send + Unpin + Debug {} };
const _: () = { fn traits() where LogStart: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where LogState: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Log: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where PartitionExtent: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Selected<'static>: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Selection: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where StorageOutcome: Clone + Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where TreeFile: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where WalMetrics: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where WriterConfig: Send + Sync + Unpin {} };
const _: () = { fn traits() where WriterStart: Clone + Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Writer: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Checkup: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Damage: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where FileSource: Clone + Send + Sync + Unpin + Debug + LogSource {} };
const _: () = { fn traits() where FileStorage: Send + Sync + Unpin + Debug + WalStorage {} };
const _: () = { fn traits() where LogFiles: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where LogReader: Send + Sync + Unpin + Debug + GroupReader {} };
const _: () = { fn traits() where Lost: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where OpenedLog: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where OriginRange: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ReadBuffers: Clone + Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SegmentReport: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
#[cfg(feature = "test-util")] const _: () = { fn has<T, This: ?Sized + Send>() where T: Send {} fn traits<T>() where T: Send { has::<T, CrashImages<T>>() } };
#[cfg(feature = "test-util")] const _: () = { fn has<T, This: ?Sized + Sync>() where T: Send {} fn traits<T>() where T: Send { has::<T, CrashImages<T>>() } };
#[cfg(feature = "test-util")] const _: () = { fn has<T, This: ?Sized + Unpin>() {} fn traits<T>() { has::<T, CrashImages<T>>() } };
#[cfg(feature = "test-util")] const _: () = { fn has<T: Send + 'static, This: ?Sized + Disk>() {} fn traits<T: Send + 'static>() { has::<T, CrashImages<T>>() } };
#[cfg(feature = "test-util")] const _: () = { fn traits() where DiskFaults: Clone + Send + Sync + Unpin {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where DiskOperation: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where FaultyDisk: Send + Sync + Unpin + Disk {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where MemDisk: Clone + Default + Send + Sync + Unpin + Disk {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where FaultyMeta: Clone + Send + Sync + Unpin + MetaStore {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where MemMeta: Clone + Default + Send + Sync + Unpin + MetaStore {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where Decoder: Clone + Copy + Send + Sync + Unpin + Debug {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where Seeds: Send + Sync + Unpin + Debug + Iterator<Item = u64> {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where FaultySource: Send + Sync + Unpin + LogSource {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where FaultyStorage: Send + Sync + Unpin + WalStorage {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where LogSourceSubject: Send + Sync + Unpin {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where MemSource: Clone + Send + Sync + Unpin + Debug + LogSource {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where MemStorage: Clone + Send + Sync + Unpin + Debug + WalStorage {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where WalCall: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where WalFaults: Clone + Send + Sync + Unpin {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where WalFault: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where WalSubject: Send + Sync + Unpin {} };
