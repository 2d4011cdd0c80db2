//! The public interface of tidewire-core.
//! Written by `scripts/record-interface`.

use bytes::Buf;
use bytes::BufMut;
use bytes::Bytes;
use futures::future::BoxFuture;
use prost::DecodeError;
use prost::Message;
use prost::encoding::DecodeContext;
use prost::encoding::WireType;
use serde::de::Deserialize;
use serde::de::DeserializeOwned;
use serde::ser::Serialize;
use std::any::Any;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::fmt::Display;
use std::future::Future;
use std::hash::Hash;
use std::io::IoSlice;
use std::iter::DoubleEndedIterator;
use std::iter::ExactSizeIterator;
use std::iter::IntoIterator;
use std::iter::Iterator;
use std::marker::PhantomData;
use std::ops::AddAssign;
use std::ops::AsyncFn;
use std::ops::Bound;
use std::ops::Fn;
use std::ops::FnMut;
use std::ops::FnOnce;
use std::ops::Range;
use std::path::Path;
use std::path::PathBuf;
use std::pin::Pin;
use std::str::FromStr;
use std::sync::Arc;
use std::sync::Weak;
use std::time::Duration;
use tidewire_core::backoff::Backoff;
use tidewire_core::backoff::BackoffSettings;
use tidewire_core::causal::OriginMarks;
use tidewire_core::causal::VersionVector;
use tidewire_core::causal::Watermark;
use tidewire_core::causal::Watermarks;
use tidewire_core::clock::CeilingStore;
use tidewire_core::clock::HybridClock;
use tidewire_core::clock::SystemClock;
use tidewire_core::clock::WallClock;
use tidewire_core::cross_tree::CommittedBatch;
use tidewire_core::cross_tree::Coordinator;
use tidewire_core::cross_tree::CoordinatorConfig;
use tidewire_core::cross_tree::CoordinatorStatus;
use tidewire_core::cross_tree::FailedPart;
use tidewire_core::cross_tree::Paused;
use tidewire_core::cross_tree::ReceivedPart;
use tidewire_core::cursors::OpenReader;
use tidewire_core::cursors::ReaderInfo;
use tidewire_core::cursors::Readers;
use tidewire_core::cursors::Registry;
use tidewire_core::cursors::ReportOutcome;
use tidewire_core::cursors::StoredSink;
use tidewire_core::cursors::Window;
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
use tidewire_core::error::BoxError;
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
use tidewire_core::feed::Cursor;
use tidewire_core::feed::FeedError;
use tidewire_core::feed::FeedOptions;
use tidewire_core::feed::FeedReader;
use tidewire_core::feed::FeedSource;
use tidewire_core::feed::FilteredBatch;
use tidewire_core::feed::KeyRange;
use tidewire_core::feed::Resolved;
use tidewire_core::feed::SnapshotPosition;
use tidewire_core::feed::StateRow;
use tidewire_core::feed::StateRows;
use tidewire_core::gc::Claim;
use tidewire_core::gc::ConsumerClaim;
use tidewire_core::gc::ConsumerReport;
use tidewire_core::gc::ExceededLimits;
use tidewire_core::gc::GcInputs;
use tidewire_core::gc::GcReport;
use tidewire_core::gc::Holder;
use tidewire_core::gc::Keeper;
use tidewire_core::gc::LogBounds;
use tidewire_core::gc::PassOptions;
use tidewire_core::gc::PassOutcome;
use tidewire_core::gc::Pressure;
use tidewire_core::gc::Retention;
use tidewire_core::gc::Schedule;
use tidewire_core::health::Cause;
use tidewire_core::health::CauseId;
use tidewire_core::health::Ending;
use tidewire_core::health::Facts;
use tidewire_core::health::Finding;
use tidewire_core::health::FindingId;
use tidewire_core::health::FindingRegister;
use tidewire_core::health::HealthProblem;
use tidewire_core::health::ProblemKind;
use tidewire_core::health::ProblemSeverity;
use tidewire_core::health::ProblemSubject;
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
use tidewire_core::metrics::Metrics;
use tidewire_core::random::Random;
use tidewire_core::record::Block;
use tidewire_core::record::BlockBuilder;
use tidewire_core::record::Checked;
use tidewire_core::record::Coverage;
use tidewire_core::record::CrossTree;
use tidewire_core::record::FormatError;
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
use tidewire_core::reports::LocalProgress;
use tidewire_core::reports::PeerRole;
use tidewire_core::reports::Presence;
use tidewire_core::reports::ReceivedReport;
use tidewire_core::reports::ReportBoard;
use tidewire_core::reports::ReportPolicy;
use tidewire_core::reports::SiteCopy;
use tidewire_core::reports::SiteView;
use tidewire_core::reports::StableOrigin;
use tidewire_core::sink::DeadLetter;
use tidewire_core::sink::DeadLetters;
#[cfg(feature = "test-util")] use tidewire_core::sink::DeliveredChange;
#[cfg(feature = "test-util")] use tidewire_core::sink::DestinationCopy;
#[cfg(feature = "test-util")] use tidewire_core::sink::ExactlyOnceRig;
#[cfg(feature = "test-util")] use tidewire_core::sink::FaultySink;
use tidewire_core::sink::Fill;
use tidewire_core::sink::KeptPosition;
use tidewire_core::sink::Leases;
#[cfg(feature = "test-util")] use tidewire_core::sink::MemDestination;
#[cfg(feature = "test-util")] use tidewire_core::sink::MemFeed;
#[cfg(feature = "test-util")] use tidewire_core::sink::MemSink;
use tidewire_core::sink::OnDurable;
use tidewire_core::sink::OnFilled;
use tidewire_core::sink::OnPoison;
use tidewire_core::sink::OnPositionLost;
use tidewire_core::sink::Others;
use tidewire_core::sink::OwnerRecord;
use tidewire_core::sink::OwnerStatus;
use tidewire_core::sink::Ownership;
use tidewire_core::sink::PositionCheck;
use tidewire_core::sink::Pump;
use tidewire_core::sink::PumpHandle;
use tidewire_core::sink::PumpLog;
use tidewire_core::sink::PumpSettings;
use tidewire_core::sink::PumpState;
use tidewire_core::sink::PumpStatus;
use tidewire_core::sink::Resent;
use tidewire_core::sink::RetrySignal;
use tidewire_core::sink::Sink;
#[cfg(feature = "test-util")] use tidewire_core::sink::SinkCall;
use tidewire_core::sink::SinkContext;
#[cfg(feature = "test-util")] use tidewire_core::sink::SinkFault;
#[cfg(feature = "test-util")] use tidewire_core::sink::SinkFaults;
use tidewire_core::sink::SinkHandle;
use tidewire_core::sink::SinkMetrics;
use tidewire_core::sink::SinkOwner;
use tidewire_core::sink::SinkProgress;
#[cfg(feature = "test-util")] use tidewire_core::sink::SinkRig;
use tidewire_core::sink::SinkRole;
use tidewire_core::sink::SinkRunner;
use tidewire_core::sink::SinkSettings;
use tidewire_core::sink::SinkState;
use tidewire_core::sink::SinkStatus;
use tidewire_core::sink::SinkTenure;
use tidewire_core::sink::StatefulSink;
use tidewire_core::sink::StoredPosition;
#[cfg(feature = "test-util")] use tidewire_core::sink::TransactionalDestination;
#[cfg(feature = "test-util")] use tidewire_core::sink::TransactionalSink;
use tidewire_core::tasks::BackgroundLoop;
use tidewire_core::tasks::Begun;
use tidewire_core::tasks::Tasks;
use tidewire_core::tasks::Threads;
#[cfg(feature = "test-util")] use tidewire_core::testing::Decoder;
#[cfg(feature = "test-util")] use tidewire_core::testing::Seeds;
use tidewire_core::transport::CertificateNames;
use tidewire_core::transport::CuttableTransport;
use tidewire_core::transport::DialTarget;
use tidewire_core::transport::Link;
use tidewire_core::transport::LinkReceiver;
use tidewire_core::transport::LinkSender;
use tidewire_core::transport::Listener;
#[cfg(feature = "test-util")] use tidewire_core::transport::MediumFaults;
#[cfg(feature = "test-util")] use tidewire_core::transport::MemMedium;
use tidewire_core::transport::MemNetwork;
use tidewire_core::transport::MemTransport;
use tidewire_core::transport::MessageLinks;
use tidewire_core::transport::MessageSocket;
use tidewire_core::transport::Packer;
use tidewire_core::transport::PeerIdentity;
use tidewire_core::transport::Protocols;
use tidewire_core::transport::StreamLinks;
use tidewire_core::transport::Transport;
#[cfg(feature = "test-util")] use tidewire_core::transport::TransportSuite;
#[cfg(feature = "test-util")] use tidewire_core::transport::conformance::Sides;
use tidewire_core::transport::pages::Assembler;
use tidewire_core::transport::wire::Ack;
use tidewire_core::transport::wire::AppendAnswer;
use tidewire_core::transport::wire::AppendRequest;
use tidewire_core::transport::wire::DigestRequest;
use tidewire_core::transport::wire::EntryVersion;
use tidewire_core::transport::wire::ForwardedOrigin;
use tidewire_core::transport::wire::Goodbye;
use tidewire_core::transport::wire::Heartbeat;
use tidewire_core::transport::wire::Hello;
use tidewire_core::transport::wire::Holdings;
use tidewire_core::transport::wire::LinkReport;
use tidewire_core::transport::wire::LinkReports;
use tidewire_core::transport::wire::OriginHlc;
use tidewire_core::transport::wire::OriginHolding;
use tidewire_core::transport::wire::OriginRefusal;
use tidewire_core::transport::wire::OriginWatermarks;
use tidewire_core::transport::wire::PackedGroups;
use tidewire_core::transport::wire::PageRefusal;
use tidewire_core::transport::wire::PartitionMark;
use tidewire_core::transport::wire::PartitionWatermark;
use tidewire_core::transport::wire::Pause;
use tidewire_core::transport::wire::RangeDigests;
use tidewire_core::transport::wire::RangeEntries;
use tidewire_core::transport::wire::Refusal;
use tidewire_core::transport::wire::ReportAttachment;
use tidewire_core::transport::wire::Reports;
use tidewire_core::transport::wire::RetirementBulletin;
use tidewire_core::transport::wire::RetirementNotice;
use tidewire_core::transport::wire::RetirementStanding;
use tidewire_core::transport::wire::SnapshotBegin;
use tidewire_core::transport::wire::SnapshotChunk;
use tidewire_core::transport::wire::SnapshotEnd;
use tidewire_core::transport::wire::SnapshotRequest;
use tidewire_core::transport::wire::Welcome;
use tidewire_core::transport::wire::frame::Body;
use tidewire_core::tree::Append;
use tidewire_core::tree::Appended;
use tidewire_core::tree::Applied;
use tidewire_core::tree::ApplyTarget;
use tidewire_core::tree::Applying;
use tidewire_core::tree::BatchPart;
use tidewire_core::tree::Change;
use tidewire_core::tree::ChangeView;
use tidewire_core::tree::Changes;
use tidewire_core::tree::Claimed;
use tidewire_core::tree::Collection;
use tidewire_core::tree::Committed;
use tidewire_core::tree::Condition;
use tidewire_core::tree::Conflict;
use tidewire_core::tree::ConflictEvent;
use tidewire_core::tree::Conflicts;
use tidewire_core::tree::Consistency;
use tidewire_core::tree::ConsumerInfo;
use tidewire_core::tree::ConsumerOptions;
use tidewire_core::tree::ConsumerState;
use tidewire_core::tree::ConsumerStream;
use tidewire_core::tree::ContributionCounts;
use tidewire_core::tree::Decided;
use tidewire_core::tree::DeletedRange;
use tidewire_core::tree::Delivery;
use tidewire_core::tree::Destination;
use tidewire_core::tree::DestinationSink;
use tidewire_core::tree::Difference;
use tidewire_core::tree::Digest;
use tidewire_core::tree::Effects;
use tidewire_core::tree::Element;
use tidewire_core::tree::ElementRef;
use tidewire_core::tree::Event;
use tidewire_core::tree::Expiry;
use tidewire_core::tree::Feature;
use tidewire_core::tree::Feed;
use tidewire_core::tree::FilteredFeed;
use tidewire_core::tree::Finished;
use tidewire_core::tree::Fork;
use tidewire_core::tree::ForkPart;
use tidewire_core::tree::ForkedFrom;
use tidewire_core::tree::Graves;
use tidewire_core::tree::Handling;
use tidewire_core::tree::Imported;
use tidewire_core::tree::ItemHandler;
use tidewire_core::tree::KeyDifference;
use tidewire_core::tree::KeyInfo;
use tidewire_core::tree::KeyRanges;
use tidewire_core::tree::KeyRepair;
use tidewire_core::tree::KeySelection;
use tidewire_core::tree::KeySource;
use tidewire_core::tree::KeyWatch;
use tidewire_core::tree::Lane;
use tidewire_core::tree::LateRows;
use tidewire_core::tree::ListEnd;
use tidewire_core::tree::ListedKey;
use tidewire_core::tree::Listing;
use tidewire_core::tree::Located;
use tidewire_core::tree::LogView;
#[cfg(feature = "test-util")] use tidewire_core::tree::MemTarget;
use tidewire_core::tree::Members;
use tidewire_core::tree::MergeAnswer;
use tidewire_core::tree::MergeOperation;
use tidewire_core::tree::MergedChange;
use tidewire_core::tree::NamedChanges;
use tidewire_core::tree::NamedStart;
use tidewire_core::tree::Number;
use tidewire_core::tree::ObservedWrite;
use tidewire_core::tree::Observer;
use tidewire_core::tree::Observing;
use tidewire_core::tree::Operation;
use tidewire_core::tree::OperationError;
use tidewire_core::tree::OriginStability;
use tidewire_core::tree::Outcome;
use tidewire_core::tree::Parking;
use tidewire_core::tree::PartialSeed;
use tidewire_core::tree::PartitionPage;
use tidewire_core::tree::Pipeline;
use tidewire_core::tree::Prefer;
use tidewire_core::tree::Progress;
use tidewire_core::tree::PutOptions;
use tidewire_core::tree::RangeSum;
use tidewire_core::tree::RangeSums;
use tidewire_core::tree::Reach;
use tidewire_core::tree::ReadPosition;
use tidewire_core::tree::ReapHold;
use tidewire_core::tree::ReapReport;
use tidewire_core::tree::ReapTerms;
use tidewire_core::tree::RepairOptions;
use tidewire_core::tree::RepairOutcome;
use tidewire_core::tree::RepairReport;
use tidewire_core::tree::ReplayMonitor;
use tidewire_core::tree::Replica;
use tidewire_core::tree::ResumePoint;
use tidewire_core::tree::Row;
use tidewire_core::tree::Saga;
use tidewire_core::tree::SagaInfo;
use tidewire_core::tree::SagaState;
use tidewire_core::tree::SeedLack;
use tidewire_core::tree::SeedPartners;
use tidewire_core::tree::SeedPin;
use tidewire_core::tree::SeedReader;
use tidewire_core::tree::SeedWish;
use tidewire_core::tree::SkippedItem;
use tidewire_core::tree::SnapshotInfo;
use tidewire_core::tree::SnapshotReport;
use tidewire_core::tree::SnapshotTriggers;
use tidewire_core::tree::Source;
use tidewire_core::tree::Staging;
use tidewire_core::tree::Standing;
use tidewire_core::tree::Start;
use tidewire_core::tree::Step;
use tidewire_core::tree::StreamEpoch;
use tidewire_core::tree::StreamInfo;
use tidewire_core::tree::StreamItem;
use tidewire_core::tree::StreamOptions;
use tidewire_core::tree::StreamPosition;
use tidewire_core::tree::StreamProducer;
use tidewire_core::tree::StreamReader;
use tidewire_core::tree::StreamStart;
use tidewire_core::tree::StuckStream;
use tidewire_core::tree::Submitted;
use tidewire_core::tree::SumTerms;
use tidewire_core::tree::Token;
use tidewire_core::tree::Transaction;
use tidewire_core::tree::Tree;
use tidewire_core::tree::TreeConfig;
use tidewire_core::tree::TreeFeature;
use tidewire_core::tree::TreeHome;
use tidewire_core::tree::TreeIdentity;
use tidewire_core::tree::TreeMetrics;
use tidewire_core::tree::TreeSize;
use tidewire_core::tree::Typed;
use tidewire_core::tree::Update;
use tidewire_core::tree::Value;
use tidewire_core::tree::ValueFilter;
use tidewire_core::tree::ValueType;
use tidewire_core::tree::ValueUsage;
use tidewire_core::tree::Verified;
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
use tokio::io::AsyncRead;
use tokio::io::AsyncWrite;
use tokio::sync::Mutex;
use tokio::sync::MutexGuard;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tidewire_core::backoff as _;

// tidewire_core::backoff::Backoff
use tidewire_core::backoff::Backoff as _;
const _: () = { fn new(settings: BackoffSettings) -> Backoff { <Backoff>::new(settings) } };
const _: () = { fn failures<'it>(it: &'it Backoff) -> u32 { <Backoff>::failures(it) } };
const _: () = { fn reset<'it>(it: &'it mut Backoff) { <Backoff>::reset(it) } };
const _: () = { fn reset_after<'it>(it: &'it mut Backoff, run: Duration) { <Backoff>::reset_after(it, run) } };
const _: () = { fn failed<'it>(it: &'it mut Backoff, random: &Random) -> Duration { <Backoff>::failed(it, random) } };
const _: () = { fn complains<'it>(it: &'it mut Backoff, now: Instant) -> bool { <Backoff>::complains(it, now) } };

// tidewire_core::backoff::BackoffSettings
use tidewire_core::backoff::BackoffSettings as _;
const _: () = { fn field(it: BackoffSettings) { let _: &Duration = &it.first; } };
const _: () = { fn field(it: BackoffSettings) { let _: &Duration = &it.most; } };
const _: () = { fn field(it: BackoffSettings) { let _: &u32 = &it.jitter_percent; } };
const _: () = { fn update(it: BackoffSettings) { let _ = BackoffSettings { ..it }; } };
const _: () = { fn wait_after<'it>(it: &'it BackoffSettings, earlier_failures: u32) -> Duration { <BackoffSettings>::wait_after(it, earlier_failures) } };
use tidewire_core::causal as _;

// tidewire_core::causal::OriginMarks
use tidewire_core::causal::OriginMarks as _;
const _: () = { fn new(incarnation: Incarnation, partitions: u16) -> OriginMarks { <OriginMarks>::new(incarnation, partitions) } };
const _: () = { fn incarnation<'it>(it: &'it OriginMarks) -> Incarnation { <OriginMarks>::incarnation(it) } };
const _: () = { fn get<'it>(it: &'it OriginMarks, partition: PartitionId) -> Watermark { <OriginMarks>::get(it, partition) } };
const _: () = { fn iter<'it>(it: &'it OriginMarks) -> impl ExactSizeIterator<Item = (PartitionId, Watermark)> + 'it { <OriginMarks>::iter(it) } };
const _: () = { fn advance<'it>(it: &'it mut OriginMarks, partition: PartitionId, next: Offset, hlc: Hlc) -> bool { <OriginMarks>::advance(it, partition, next, hlc) } };
const _: () = { fn forget_hlc<'it>(it: &'it mut OriginMarks, partition: PartitionId) { <OriginMarks>::forget_hlc(it, partition) } };
const _: () = { fn covered<'it>(it: &'it OriginMarks) -> u64 { <OriginMarks>::covered(it) } };

// tidewire_core::causal::VersionVector
use tidewire_core::causal::VersionVector as _;
const _: () = { fn get<'it>(it: &'it VersionVector, origin: OriginTag) -> Hlc { <VersionVector>::get(it, origin) } };
const _: () = { fn raise<'it>(it: &'it mut VersionVector, origin: OriginTag, hlc: Hlc) -> bool { <VersionVector>::raise(it, origin, hlc) } };
const _: () = { fn covers<'it>(it: &'it VersionVector, other: &VersionVector) -> bool { <VersionVector>::covers(it, other) } };
const _: () = { fn first_missing<'it>(it: &'it VersionVector, other: &VersionVector) -> Option<(OriginTag, Hlc)> { <VersionVector>::first_missing(it, other) } };
const _: () = { fn join<'it>(it: &'it mut VersionVector, other: &VersionVector) { <VersionVector>::join(it, other) } };
const _: () = { fn meet<'it>(it: &'it VersionVector, other: &VersionVector) -> VersionVector { <VersionVector>::meet(it, other) } };
const _: () = { fn iter<'it>(it: &'it VersionVector) -> impl ExactSizeIterator<Item = (OriginTag, Hlc)> + 'it { <VersionVector>::iter(it) } };
const _: () = { fn is_empty<'it>(it: &'it VersionVector) -> bool { <VersionVector>::is_empty(it) } };
const _: () = { fn len<'it>(it: &'it VersionVector) -> usize { <VersionVector>::len(it) } };

// tidewire_core::causal::Watermark
use tidewire_core::causal::Watermark as _;
const _: () = { fn field(it: Watermark) { let _: &Offset = &it.next; } };
const _: () = { fn field(it: Watermark) { let _: &Hlc = &it.hlc; } };
const _: () = { fn build(it: Watermark) { let _: Watermark = Watermark { next: crate::any::<Offset>(), hlc: crate::any::<Hlc>() }; } };

// tidewire_core::causal::Watermarks
use tidewire_core::causal::Watermarks as _;
const _: () = { fn origin<'it>(it: &'it Watermarks, origin: OriginTag) -> Option<&'it OriginMarks> { <Watermarks>::origin(it, origin) } };
const _: () = { fn origin_mut<'it>(it: &'it mut Watermarks, origin: OriginTag, incarnation: Incarnation, partitions: u16) -> &'it mut OriginMarks { <Watermarks>::origin_mut(it, origin, incarnation, partitions) } };
const _: () = { fn insert<'it>(it: &'it mut Watermarks, origin: OriginTag, marks: OriginMarks) { <Watermarks>::insert(it, origin, marks) } };
const _: () = { fn lower<'it>(it: &'it mut Watermarks, origin: OriginTag, to: &BTreeMap<PartitionId, Offset>) { <Watermarks>::lower(it, origin, to) } };
const _: () = { fn iter<'it>(it: &'it Watermarks) -> impl Iterator<Item = (OriginTag, &'it OriginMarks)> + 'it { <Watermarks>::iter(it) } };
use tidewire_core::clock as _;

// tidewire_core::clock::CeilingStore
use tidewire_core::clock::CeilingStore as _;
const _: () = { fn object(_: &dyn CeilingStore) {} };
const _: () = { fn has<This: ?Sized + Send + Sync + 'static>() {} fn supertraits<This: ?Sized + CeilingStore>() { has::<This>() } };
const _: () = { fn load<'life0, 'async_trait, This: ?Sized + CeilingStore>(it: &'life0 This) -> Pin<Box<dyn Future<Output = Result<Hlc, MetaError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as CeilingStore>::load(it) } };
const _: () = { fn store<'life0, 'async_trait, This: ?Sized + CeilingStore>(it: &'life0 This, ceiling: Hlc) -> Pin<Box<dyn Future<Output = Result<(), MetaError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as CeilingStore>::store(it, ceiling) } };
const _: () = { fn store_idle<'life0, 'async_trait, This: ?Sized + CeilingStore>(it: &'life0 This, arg1: Hlc) -> Pin<Box<dyn Future<Output = Result<bool, MetaError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as CeilingStore>::store_idle(it, arg1) } };
const _: () = { fn load_idle<'life0, 'async_trait, This: ?Sized + CeilingStore>(it: &'life0 This) -> Pin<Box<dyn Future<Output = Result<Hlc, MetaError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as CeilingStore>::load_idle(it) } };
const _: () = { fn load_accepted<'life0, 'async_trait, This: ?Sized + CeilingStore>(it: &'life0 This) -> Pin<Box<dyn Future<Output = Result<Hlc, MetaError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as CeilingStore>::load_accepted(it) } };
const _: () = { fn store_accepted<'life0, 'async_trait, This: ?Sized + CeilingStore>(it: &'life0 This, arg1: Hlc) -> Pin<Box<dyn Future<Output = Result<(), MetaError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as CeilingStore>::store_accepted(it, arg1) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl CeilingStore for Own {
    fn load<'life0, 'async_trait>(self: &'life0 Self) -> Pin<Box<dyn Future<Output = Result<Hlc, MetaError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
    fn store<'life0, 'async_trait>(self: &'life0 Self, _: Hlc) -> Pin<Box<dyn Future<Output = Result<(), MetaError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
} };

// tidewire_core::clock::HybridClock
use tidewire_core::clock::HybridClock as _;
const _: () = { fn renewal_failure<'it>(it: &'it HybridClock) -> Option<tidewire_core::error::Error> { <HybridClock>::renewal_failure(it) } };
const _: () = { fn retry_renewal<'it>(it: &'it HybridClock) { crate::sent(<HybridClock>::retry_renewal(it)) } };
const _: () = { fn open(wall: Arc<dyn WallClock>, store: Arc<dyn CeilingStore>, max_skew: Duration) -> Result<HybridClock, tidewire_core::error::Error> { crate::sent(<HybridClock>::open(wall, store, max_skew)) } };
const _: () = { fn accepting(it: HybridClock) -> Result<HybridClock, tidewire_core::error::Error> { crate::sent(<HybridClock>::accepting(it)) } };
const _: () = { fn last<'it>(it: &'it HybridClock) -> Hlc { <HybridClock>::last(it) } };
const _: () = { fn ceiling<'it>(it: &'it HybridClock) -> Hlc { <HybridClock>::ceiling(it) } };
const _: () = { fn wall_millis<'it>(it: &'it HybridClock) -> u64 { <HybridClock>::wall_millis(it) } };
const _: () = { fn shown_millis<'it>(it: &'it HybridClock) -> u64 { <HybridClock>::shown_millis(it) } };
const _: () = { fn doubt<'it>(it: &'it HybridClock) -> Option<tidewire_core::error::Error> { <HybridClock>::doubt(it) } };
const _: () = { fn declare_peers<'it>(it: &'it HybridClock, peers: Option<&[ClusterId]>) { <HybridClock>::declare_peers(it, peers) } };
const _: () = { fn hear<'it>(it: &'it HybridClock, peer: &ClusterId, millis: u64) { <HybridClock>::hear(it, peer, millis) } };
const _: () = { fn reported_millis<'it>(it: &'it HybridClock) -> u64 { <HybridClock>::reported_millis(it) } };
const _: () = { fn ready<'it>(it: &'it HybridClock) -> Result<u64, tidewire_core::error::Error> { crate::sent(<HybridClock>::ready(it)) } };
const _: () = { fn ready_to_write<'it>(it: &'it HybridClock) -> Result<u64, tidewire_core::error::Error> { crate::sent(<HybridClock>::ready_to_write(it)) } };
const _: () = { fn has_room<'it>(it: &'it HybridClock) -> bool { <HybridClock>::has_room(it) } };
const _: () = { fn tick<'it>(it: &'it HybridClock) -> Result<Hlc, tidewire_core::error::Error> { <HybridClock>::tick(it) } };
const _: () = { fn tick_at<'it>(it: &'it HybridClock, wall_millis: u64) -> Result<Hlc, tidewire_core::error::Error> { <HybridClock>::tick_at(it, wall_millis) } };
const _: () = { fn set_max_skew<'it>(it: &'it HybridClock, max_skew: Duration) { <HybridClock>::set_max_skew(it, max_skew) } };
const _: () = { fn excess_skew<'it>(it: &'it HybridClock, remote: Hlc) -> Option<Duration> { <HybridClock>::excess_skew(it, remote) } };
const _: () = { fn observe<'it>(it: &'it HybridClock, remote: Hlc) { <HybridClock>::observe(it, remote) } };
const _: () = { fn close<'it>(it: &'it HybridClock) -> Result<(), tidewire_core::error::Error> { crate::sent(<HybridClock>::close(it)) } };

// tidewire_core::clock::SystemClock
use tidewire_core::clock::SystemClock as _;
const _: () = { fn build(it: SystemClock) { let _: SystemClock = SystemClock; } };

// tidewire_core::clock::WallClock
use tidewire_core::clock::WallClock as _;
const _: () = { fn object(_: &dyn WallClock) {} };
const _: () = { fn has<This: ?Sized + Send + Sync + 'static>() {} fn supertraits<This: ?Sized + WallClock>() { has::<This>() } };
const _: () = { fn now_millis<'it, This: ?Sized + WallClock>(it: &'it This) -> u64 { <This as WallClock>::now_millis(it) } };
const _: () = { fn steady_millis<'it, This: ?Sized + WallClock>(it: &'it This) -> u64 { <This as WallClock>::steady_millis(it) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl WallClock for Own {
    fn now_millis(self: &Self) -> u64 { crate::any() }
} };
use tidewire_core::cross_tree as _;

// tidewire_core::cross_tree::CommittedBatch
use tidewire_core::cross_tree::CommittedBatch as _;
const _: () = { fn field(it: CommittedBatch) { let _: &Version = &it.version; } };
const _: () = { fn field(it: CommittedBatch) { let _: &BTreeMap<TreeName, Committed> = &it.trees; } };
const _: () = { fn tree<'it>(it: &'it CommittedBatch, name: &str) -> Option<&'it Committed> { <CommittedBatch>::tree(it, name) } };

// tidewire_core::cross_tree::Coordinator
use tidewire_core::cross_tree::Coordinator as _;
const _: () = { fn commit<'it>(it: &'it Coordinator, parts: Vec<(Tree, tidewire_core::tree::Batch)>) -> Result<CommittedBatch, tidewire_core::error::Error> { crate::sent(<Coordinator>::commit(it, parts)) } };
const _: () = { fn apply<'it>(it: &'it Coordinator, parts: Vec<ReceivedPart>) -> Result<Vec<Applied>, tidewire_core::error::Error> { crate::sent(<Coordinator>::apply(it, parts)) } };
const _: () = { fn open(config: CoordinatorConfig) -> Result<Coordinator, tidewire_core::error::Error> { crate::sent(<Coordinator>::open(config)) } };
const _: () = { fn open_mirrored(config: CoordinatorConfig, mirror: Option<Arc<dyn Mirror>>) -> Result<Coordinator, tidewire_core::error::Error> { crate::sent(<Coordinator>::open_mirrored(config, mirror)) } };
const _: () = { fn status<'it>(it: &'it Coordinator) -> CoordinatorStatus { <Coordinator>::status(it) } };
const _: () = { fn check_file<'it>(it: &'it Coordinator) { <Coordinator>::check_file(it) } };
const _: () = { fn pause<'it>(it: &'it Coordinator) -> Result<Paused, tidewire_core::error::Error> { crate::sent(<Coordinator>::pause(it)) } };
const _: () = { fn stop<'it>(it: &'it Coordinator, budget: Duration) { crate::sent(<Coordinator>::stop(it, budget)) } };
const _: () = { fn trees_to_recover<'it>(it: &'it Coordinator) -> Vec<TreeName> { <Coordinator>::trees_to_recover(it) } };
const _: () = { fn open_tree<'it>(it: &'it Coordinator, config: TreeConfig) -> Result<Tree, tidewire_core::error::Error> { crate::sent(<Coordinator>::open_tree(it, config)) } };
const _: () = { fn finish_recovery<'it>(it: &'it Coordinator) -> Result<(), tidewire_core::error::Error> { crate::sent(<Coordinator>::finish_recovery(it)) } };

// tidewire_core::cross_tree::CoordinatorConfig
use tidewire_core::cross_tree::CoordinatorConfig as _;
const _: () = { fn field(it: CoordinatorConfig) { let _: &PathBuf = &it.dir; } };
const _: () = { fn field(it: CoordinatorConfig) { let _: &Arc<dyn Disk> = &it.disk; } };
const _: () = { fn field(it: CoordinatorConfig) { let _: &Arc<HybridClock> = &it.clock; } };
const _: () = { fn field(it: CoordinatorConfig) { let _: &Limits = &it.limits; } };
const _: () = { fn field(it: CoordinatorConfig) { let _: &Tasks = &it.tasks; } };
const _: () = { fn field(it: CoordinatorConfig) { let _: &Metrics = &it.metrics; } };
const _: () = { fn build(it: CoordinatorConfig) { let _: CoordinatorConfig = CoordinatorConfig { dir: crate::any::<PathBuf>(), disk: crate::any::<Arc<dyn Disk>>(), clock: crate::any::<Arc<HybridClock>>(), limits: crate::any::<Limits>(), tasks: crate::any::<Tasks>(), metrics: crate::any::<Metrics>() }; } };

// tidewire_core::cross_tree::CoordinatorStatus
use tidewire_core::cross_tree::CoordinatorStatus as _;
const _: () = { fn field(it: CoordinatorStatus) { let _: &usize = &it.waiting; } };
const _: () = { fn field(it: CoordinatorStatus) { let _: &Vec<TreeName> = &it.closed_trees; } };
const _: () = { fn field(it: CoordinatorStatus) { let _: &Option<(Duration, tidewire_core::error::Error)> = &it.stuck; } };

// tidewire_core::cross_tree::DECODERS
#[cfg(feature = "test-util")] use tidewire_core::cross_tree::DECODERS as _;
#[cfg(feature = "test-util")] const _: &[Decoder] = tidewire_core::cross_tree::DECODERS;

// tidewire_core::cross_tree::FailedPart
use tidewire_core::cross_tree::FailedPart as _;
const _: () = { fn field(it: FailedPart) { let _: &TreeName = &it.tree; } };
const _: () = { fn field(it: FailedPart) { let _: &tidewire_core::error::Error = &it.error; } };
const _: () = { fn build(it: FailedPart) { let _: FailedPart = FailedPart { tree: crate::any::<TreeName>(), error: crate::any::<tidewire_core::error::Error>() }; } };

// tidewire_core::cross_tree::INTENTS_FILE
use tidewire_core::cross_tree::INTENTS_FILE as _;
const _: &str = tidewire_core::cross_tree::INTENTS_FILE;

// tidewire_core::cross_tree::MAX_BATCH_TREES
use tidewire_core::cross_tree::MAX_BATCH_TREES as _;
const _: usize = tidewire_core::cross_tree::MAX_BATCH_TREES;

// tidewire_core::cross_tree::Paused
use tidewire_core::cross_tree::Paused as _;
const _: () = { fn clear_intents<'it>(it: &'it mut Paused) -> Result<(), tidewire_core::error::Error> { crate::sent(<Paused>::clear_intents(it)) } };

// tidewire_core::cross_tree::ReceivedPart
use tidewire_core::cross_tree::ReceivedPart as _;
const _: () = { fn field(it: ReceivedPart) { let _: &Tree = &it.tree; } };
const _: () = { fn field(it: ReceivedPart) { let _: &Vec<ReadyGroup> = &it.groups; } };
const _: () = { fn field(it: ReceivedPart) { let _: &Option<Chain> = &it.behind; } };
const _: () = { fn build(it: ReceivedPart) { let _: ReceivedPart = ReceivedPart { tree: crate::any::<Tree>(), groups: crate::any::<Vec<ReadyGroup>>(), behind: crate::any::<Option<Chain>>() }; } };

// tidewire_core::cross_tree::read_intents
use tidewire_core::cross_tree::read_intents as _;
const _: () = { fn read_intents(disk: &dyn Disk, dir: &Path) -> Result<Vec<(TreeName, Vec<Version>)>, tidewire_core::error::Error> { tidewire_core::cross_tree::read_intents(disk, dir) } };

// tidewire_core::cross_tree::redo_intents
use tidewire_core::cross_tree::redo_intents as _;
const _: () = { fn redo_intents(disk: &dyn Disk, dir: &Path) -> Result<(), tidewire_core::error::Error> { tidewire_core::cross_tree::redo_intents(disk, dir) } };
use tidewire_core::cursors as _;

// tidewire_core::cursors::Consumer
use tidewire_core::cursors::Consumer as _;
const _: () = { fn field(it: tidewire_core::cursors::Consumer) { let _: &String = &it.name; } };
const _: () = { fn field(it: tidewire_core::cursors::Consumer) { let _: &Option<Cursor> = &it.stored; } };
const _: () = { fn field(it: tidewire_core::cursors::Consumer) { let _: &bool = &it.fell_off; } };
const _: () = { fn build(it: tidewire_core::cursors::Consumer) { let _: tidewire_core::cursors::Consumer = tidewire_core::cursors::Consumer { name: crate::any::<String>(), stored: crate::any::<Option<Cursor>>(), fell_off: crate::any::<bool>() }; } };

// tidewire_core::cursors::DECODERS
#[cfg(feature = "test-util")] use tidewire_core::cursors::DECODERS as _;
#[cfg(feature = "test-util")] const _: &[Decoder] = tidewire_core::cursors::DECODERS;

// tidewire_core::cursors::OpenReader
use tidewire_core::cursors::OpenReader as _;
const _: () = { fn position<'it>(it: &'it OpenReader) -> Option<&'it str> { <OpenReader>::position(it) } };
const _: () = { fn begin_at<'it>(it: &'it OpenReader, cursor: Cursor, position: &str) -> Result<(), tidewire_core::error::Error> { crate::sent(<OpenReader>::begin_at(it, cursor, position)) } };
const _: () = { fn acknowledge<'it>(it: &'it OpenReader, cursor: Cursor, position: &str) -> Result<(), tidewire_core::error::Error> { crate::sent(<OpenReader>::acknowledge(it, cursor, position)) } };

// tidewire_core::cursors::PEER
use tidewire_core::cursors::PEER as _;
const _: &str = tidewire_core::cursors::PEER;

// tidewire_core::cursors::READER
use tidewire_core::cursors::READER as _;
const _: &str = tidewire_core::cursors::READER;

// tidewire_core::cursors::ReaderInfo
use tidewire_core::cursors::ReaderInfo as _;
const _: () = { fn field(it: ReaderInfo) { let _: &ReaderName = &it.name; } };
const _: () = { fn field(it: ReaderInfo) { let _: &Duration = &it.ttl; } };
const _: () = { fn field(it: ReaderInfo) { let _: &Duration = &it.silent; } };
const _: () = { fn field(it: ReaderInfo) { let _: &usize = &it.open; } };
const _: () = { fn field(it: ReaderInfo) { let _: &bool = &it.is_over; } };
const _: () = { fn build(it: ReaderInfo) { let _: ReaderInfo = ReaderInfo { name: crate::any::<ReaderName>(), ttl: crate::any::<Duration>(), silent: crate::any::<Duration>(), open: crate::any::<usize>(), is_over: crate::any::<bool>() }; } };

// tidewire_core::cursors::Readers
use tidewire_core::cursors::Readers as _;
const _: () = { fn open(meta: Arc<dyn MetaStore>, tree: &TreeName, registry: Arc<Registry>) -> Result<Readers, tidewire_core::error::Error> { crate::sent(<Readers>::open(meta, tree, registry)) } };
const _: () = { fn enter<'it>(it: &'it Arc<Readers>, name: &ReaderName, ttl: Option<Duration>, anew: bool) -> Result<OpenReader, tidewire_core::error::Error> { crate::sent(<Readers>::enter(it, name, ttl, anew)) } };
const _: () = { fn acknowledge<'it>(it: &'it Readers, name: &ReaderName, cursor: Cursor, position: &str) -> Result<(), tidewire_core::error::Error> { crate::sent(<Readers>::acknowledge(it, name, cursor, position)) } };
const _: () = { fn overdue<'it>(it: &'it Readers) -> ReaderName { crate::sent(<Readers>::overdue(it)) } };
const _: () = { fn end<'it, T: Send + Sync>(it: &'it Readers, name: &ReaderName, release: impl Future<Output = Result<T, tidewire_core::error::Error>> + Send + Sync) -> Result<Option<T>, tidewire_core::error::Error> { crate::sent(<Readers>::end::<T>(it, name, release)) } };
const _: () = { fn forget<'it, T: Send + Sync>(it: &'it Readers, name: &ReaderName, release: impl Future<Output = Result<T, tidewire_core::error::Error>> + Send + Sync) -> Result<T, tidewire_core::error::Error> { crate::sent(<Readers>::forget::<T>(it, name, release)) } };
const _: () = { fn list<'it>(it: &'it Readers) -> Vec<ReaderInfo> { <Readers>::list(it) } };
const _: () = { fn position<'it>(it: &'it Readers, name: &ReaderName) -> Option<String> { <Readers>::position(it, name) } };

// tidewire_core::cursors::Registry
use tidewire_core::cursors::Registry as _;
const _: () = { fn open(meta: Arc<dyn MetaStore>, tree: &TreeName) -> Result<Registry, tidewire_core::error::Error> { crate::sent(<Registry>::open(meta, tree)) } };
const _: () = { fn register<'it>(it: &'it Registry, consumer: &str) -> Result<Option<Cursor>, tidewire_core::error::Error> { crate::sent(<Registry>::register(it, consumer)) } };
const _: () = { fn register_all<'it>(it: &'it Registry, consumers: &[String]) -> Result<(), tidewire_core::error::Error> { crate::sent(<Registry>::register_all(it, consumers)) } };
const _: () = { fn begin_pass<'it>(it: &'it Registry) -> MutexGuard<'it, ()> { crate::sent(<Registry>::begin_pass(it)) } };
const _: () = { fn report<'it>(it: &'it Registry, consumer: &str, cursor: Cursor) -> ReportOutcome { <Registry>::report(it, consumer, cursor) } };
const _: () = { fn expect<'it>(it: &'it Registry, consumer: &str) { <Registry>::expect(it, consumer) } };
const _: () = { fn unheard<'it>(it: &'it Registry) -> Option<String> { <Registry>::unheard(it) } };
const _: () = { fn hold<'it>(it: &'it Registry, consumer: &str, cursor: Cursor) -> ReportOutcome { <Registry>::hold(it, consumer, cursor) } };
const _: () = { fn unstored<'it>(it: &'it Registry) { crate::sent(<Registry>::unstored(it)) } };
const _: () = { fn flush<'it>(it: &'it Registry) -> Result<(), tidewire_core::error::Error> { crate::sent(<Registry>::flush(it)) } };
const _: () = { fn store<'it>(it: &'it Registry, consumer: &str, cursor: Cursor, fence: MetaChange) -> Result<(), tidewire_core::error::Error> { crate::sent(<Registry>::store(it, consumer, cursor, fence)) } };
const _: () = { fn remove<'it>(it: &'it Registry, consumer: &str) -> Result<(), tidewire_core::error::Error> { crate::sent(<Registry>::remove(it, consumer)) } };
const _: () = { fn stored<'it>(it: &'it Registry) -> Vec<(String, Option<Cursor>)> { <Registry>::stored(it) } };
const _: () = { fn consumers<'it>(it: &'it Registry) -> Vec<tidewire_core::cursors::Consumer> { <Registry>::consumers(it) } };
const _: () = { fn read_stored<'it>(it: &'it Registry) -> Result<Vec<tidewire_core::cursors::Consumer>, tidewire_core::error::Error> { crate::sent(<Registry>::read_stored(it)) } };
const _: () = { fn sink<'it>(it: &'it Registry, consumer: &str) -> Option<StoredSink> { <Registry>::sink(it, consumer) } };
const _: () = { fn store_sink<'it>(it: &'it Registry, consumer: &str, cursor: Cursor, sink: StoredSink, fence: MetaChange) -> Result<(), tidewire_core::error::Error> { crate::sent(<Registry>::store_sink(it, consumer, cursor, sink, fence)) } };
const _: () = { fn begin_anew<'it>(it: &'it Registry, consumer: &str, from: Option<(Cursor, SeedNumber)>, sink: StoredSink, fence: Option<MetaChange>) -> Result<(), tidewire_core::error::Error> { crate::sent(<Registry>::begin_anew(it, consumer, from, sink, fence)) } };
const _: () = { fn over(it: Registry, log: impl Fn() -> Window + Send + Sync + 'static) -> Registry { <Registry>::over(it, log) } };
const _: () = { fn store_filled<'it>(it: &'it Registry, consumer: &str, seed: SeedNumber, fence: MetaChange) -> Result<(), tidewire_core::error::Error> { crate::sent(<Registry>::store_filled(it, consumer, seed, fence)) } };
const _: () = { fn filled<'it>(it: &'it Registry, consumer: &str) -> SeedNumber { <Registry>::filled(it, consumer) } };
const _: () = { fn least_filled<'it>(it: &'it Registry) -> Option<(String, SeedNumber)> { <Registry>::least_filled(it) } };
const _: () = { fn check_history<'it>(it: &'it Registry, consumer: &str) -> Result<(), tidewire_core::error::Error> { crate::sent(<Registry>::check_history(it, consumer)) } };
const _: () = { fn describe_sink<'it>(it: &'it Registry, consumer: &str, sink: StoredSink, fence: Option<MetaChange>) -> Result<(), tidewire_core::error::Error> { crate::sent(<Registry>::describe_sink(it, consumer, sink, fence)) } };

// tidewire_core::cursors::ReportOutcome
use tidewire_core::cursors::ReportOutcome as _;
const _: () = { fn exhaustive(it: ReportOutcome) { match it { ReportOutcome::Taken { .. } => {} ReportOutcome::Unmoved { .. } => {} ReportOutcome::FellOff { .. } => {} ReportOutcome::Refused { .. } => {} ReportOutcome::Unknown { .. } => {} } } };
const _: () = { fn build(it: ReportOutcome) { let _: ReportOutcome = ReportOutcome::Taken; } };
const _: () = { fn build(it: ReportOutcome) { let _: ReportOutcome = ReportOutcome::Unmoved; } };
const _: () = { fn build(it: ReportOutcome) { let _: ReportOutcome = ReportOutcome::FellOff; } };
const _: () = { fn build(it: ReportOutcome) { let _: ReportOutcome = ReportOutcome::Refused; } };
const _: () = { fn build(it: ReportOutcome) { let _: ReportOutcome = ReportOutcome::Unknown; } };

// tidewire_core::cursors::SINK
use tidewire_core::cursors::SINK as _;
const _: &str = tidewire_core::cursors::SINK;

// tidewire_core::cursors::StoredSink
use tidewire_core::cursors::StoredSink as _;
const _: () = { fn field(it: StoredSink) { let _: &SinkInstance = &it.instance; } };
const _: () = { fn field(it: StoredSink) { let _: &Bytes = &it.state; } };
const _: () = { fn field(it: StoredSink) { let _: &bool = &it.resnapshot; } };
const _: () = { fn field(it: StoredSink) { let _: &bool = &it.emptied; } };
const _: () = { fn field(it: StoredSink) { let _: &bool = &it.unseen; } };
const _: () = { fn field(it: StoredSink) { let _: &bool = &it.went_back; } };
const _: () = { fn build(it: StoredSink) { let _: StoredSink = StoredSink { instance: crate::any::<SinkInstance>(), state: crate::any::<Bytes>(), resnapshot: crate::any::<bool>(), emptied: crate::any::<bool>(), unseen: crate::any::<bool>(), went_back: crate::any::<bool>() }; } };
const _: () = { fn anew(random: &Random) -> StoredSink { <StoredSink>::anew(random) } };
const _: () = { fn begun(random: &Random) -> StoredSink { <StoredSink>::begun(random) } };

// tidewire_core::cursors::Window
use tidewire_core::cursors::Window as _;
const _: () = { fn field(it: Window) { let _: &Incarnation = &it.incarnation; } };
const _: () = { fn field(it: Window) { let _: &Lsn = &it.floor; } };
const _: () = { fn field(it: Window) { let _: &Lsn = &it.head; } };
const _: () = { fn build(it: Window) { let _: Window = Window { incarnation: crate::any::<Incarnation>(), floor: crate::any::<Lsn>(), head: crate::any::<Lsn>() }; } };

// tidewire_core::cursors::consumer_of
use tidewire_core::cursors::consumer_of as _;
const _: () = { fn consumer_of(sink: &SinkName) -> String { tidewire_core::cursors::consumer_of(sink) } };

// tidewire_core::cursors::consumer_of_reader
use tidewire_core::cursors::consumer_of_reader as _;
const _: () = { fn consumer_of_reader(reader: &ReaderName) -> String { tidewire_core::cursors::consumer_of_reader(reader) } };
use tidewire_core::dead_letters as _;

// tidewire_core::dead_letters::Fate
use tidewire_core::dead_letters::Fate as _;
const _: () = { fn exhaustive(it: Fate) { match it { Fate::Parked { .. } => {} Fate::Replayed { .. } => {} Fate::Dropped { .. } => {} } } };
const _: () = { fn build(it: Fate) { let _: Fate = Fate::Parked; } };
const _: () = { fn build(it: Fate) { let _: Fate = Fate::Replayed(crate::any::<Lsn>()); } };
const _: () = { fn build(it: Fate) { let _: Fate = Fate::Dropped(crate::any::<Lsn>()); } };

// tidewire_core::dead_letters::LeftOut
use tidewire_core::dead_letters::LeftOut as _;
const _: () = { fn passes<'it>(it: &'it mut LeftOut, record: &RecordView<'_>) -> bool { <LeftOut>::passes(it, record) } };

// tidewire_core::dead_letters::Letter
use tidewire_core::dead_letters::Letter as _;
const _: () = { fn field(it: Letter) { let _: &OriginTag = &it.origin; } };
const _: () = { fn field(it: Letter) { let _: &Incarnation = &it.incarnation; } };
const _: () = { fn field(it: Letter) { let _: &Vec<Stretch> = &it.stretches; } };
const _: () = { fn field(it: Letter) { let _: &Hlc = &it.hlc; } };
const _: () = { fn field(it: Letter) { let _: &Bytes = &it.bytes; } };
const _: () = { fn field(it: Letter) { let _: &String = &it.reason; } };
const _: () = { fn field(it: Letter) { let _: &u64 = &it.first_seen_ms; } };
const _: () = { fn field(it: Letter) { let _: &Lsn = &it.lsn; } };
const _: () = { fn field(it: Letter) { let _: &Fate = &it.fate; } };
const _: () = { fn build(it: Letter) { let _: Letter = Letter { origin: crate::any::<OriginTag>(), incarnation: crate::any::<Incarnation>(), stretches: crate::any::<Vec<Stretch>>(), hlc: crate::any::<Hlc>(), bytes: crate::any::<Bytes>(), reason: crate::any::<String>(), first_seen_ms: crate::any::<u64>(), lsn: crate::any::<Lsn>(), fate: crate::any::<Fate>() }; } };
const _: () = { fn dot<'it>(it: &'it Letter) -> Dot { <Letter>::dot(it) } };
const _: () = { fn records<'it>(it: &'it Letter) -> u64 { <Letter>::records(it) } };

// tidewire_core::dead_letters::LetterStore
use tidewire_core::dead_letters::LetterStore as _;
const _: () = { fn open(meta: Arc<dyn MetaStore>, prefix: String, most_bytes: u64) -> Result<(LetterStore, Vec<(String, Bytes)>), tidewire_core::error::Error> { crate::sent(<LetterStore>::open(meta, prefix, most_bytes)) } };
const _: () = { fn put<'it>(it: &'it LetterStore, letters: Vec<(String, Bytes)>) -> Result<(), tidewire_core::error::Error> { crate::sent(<LetterStore>::put(it, letters)) } };
const _: () = { fn replace<'it>(it: &'it LetterStore, letters: Vec<(String, Bytes)>) -> Result<(), tidewire_core::error::Error> { crate::sent(<LetterStore>::replace(it, letters)) } };
const _: () = { fn remove<'it>(it: &'it LetterStore, names: Vec<String>) -> Result<(), tidewire_core::error::Error> { crate::sent(<LetterStore>::remove(it, names)) } };
const _: () = { fn read<'it>(it: &'it LetterStore) -> Result<Vec<(String, Bytes)>, tidewire_core::error::Error> { crate::sent(<LetterStore>::read(it)) } };
const _: () = { fn damaged<'it>(it: &'it LetterStore, name: &str) -> tidewire_core::error::Error { <LetterStore>::damaged(it, name) } };
const _: () = { fn has_room<'it>(it: &'it LetterStore, bytes: u64) -> bool { <LetterStore>::has_room(it, bytes) } };
const _: () = { fn full<'it>(it: &'it LetterStore, bytes: u64) -> tidewire_core::error::Error { <LetterStore>::full(it, bytes) } };
const _: () = { fn names<'it>(it: &'it LetterStore) -> Vec<String> { <LetterStore>::names(it) } };
const _: () = { fn count<'it>(it: &'it LetterStore) -> u64 { <LetterStore>::count(it) } };
const _: () = { fn bytes<'it>(it: &'it LetterStore) -> u64 { <LetterStore>::bytes(it) } };
const _: () = { fn most_bytes<'it>(it: &'it LetterStore) -> u64 { <LetterStore>::most_bytes(it) } };

// tidewire_core::dead_letters::Parked
use tidewire_core::dead_letters::Parked as _;
const _: () = { fn of<'a>(letters: impl Iterator<Item = &'a Letter>) -> Parked { <Parked>::of(letters) } };
const _: () = { fn left_out_of<'it>(it: &'it Parked, block: &Block) -> Option<LeftOut> { <Parked>::left_out_of(it, block) } };
const _: () = { fn claimed<'it>(it: &'it Parked, frontier: &VersionVector) -> VersionVector { <Parked>::claimed(it, frontier) } };
const _: () = { fn covered<'it>(it: &'it Parked, watermarks: &Watermarks) -> Watermarks { <Parked>::covered(it, watermarks) } };
const _: () = { fn lowest_lsn<'it>(it: &'it Parked) -> Option<Lsn> { <Parked>::lowest_lsn(it) } };
const _: () = { fn lowest_hlc<'it>(it: &'it Parked) -> Option<Hlc> { <Parked>::lowest_hlc(it) } };
const _: () = { fn waiting_records<'it>(it: &'it Parked) -> impl Iterator<Item = (OriginTag, Stretch)> + 'it { <Parked>::waiting_records(it) } };
const _: () = { fn counts<'it>(it: &'it Parked) -> impl Iterator<Item = (OriginTag, u64)> + 'it { <Parked>::counts(it) } };
const _: () = { fn holds<'it>(it: &'it Parked) -> bool { <Parked>::holds(it) } };

// tidewire_core::dead_letters::RecordFault
use tidewire_core::dead_letters::RecordFault as _;
const _: () = { fn field(it: RecordFault) { let _: &Dot = &it.dot; } };
const _: () = { fn field(it: RecordFault) { let _: &String = &it.reason; } };
const _: () = { fn build(it: RecordFault) { let _: RecordFault = RecordFault { dot: crate::any::<Dot>(), reason: crate::any::<String>() }; } };
const _: () = { fn of(error: &tidewire_core::error::Error) -> Option<&RecordFault> { <RecordFault>::of(error) } };

// tidewire_core::dead_letters::Stretch
use tidewire_core::dead_letters::Stretch as _;
const _: () = { fn field(it: Stretch) { let _: &PartitionId = &it.partition; } };
const _: () = { fn field(it: Stretch) { let _: &Offset = &it.first; } };
const _: () = { fn field(it: Stretch) { let _: &u32 = &it.count; } };
const _: () = { fn build(it: Stretch) { let _: Stretch = Stretch { partition: crate::any::<PartitionId>(), first: crate::any::<Offset>(), count: crate::any::<u32>() }; } };
const _: () = { fn end<'it>(it: &'it Stretch) -> Offset { <Stretch>::end(it) } };

// tidewire_core::dead_letters::TreeLetters
use tidewire_core::dead_letters::TreeLetters as _;
const _: () = { fn field(it: TreeLetters) { let _: &Mutex<()> = &it.turn; } };
const _: () = { fn open(meta: Arc<dyn MetaStore>, tree: &TreeName, most_bytes: u64) -> Result<TreeLetters, tidewire_core::error::Error> { crate::sent(<TreeLetters>::open(meta, tree, most_bytes)) } };
const _: () = { fn park<'it>(it: &'it TreeLetters, letters: Vec<Letter>) -> Result<(), tidewire_core::error::Error> { crate::sent(<TreeLetters>::park(it, letters)) } };
const _: () = { fn settle<'it>(it: &'it TreeLetters, dot: Dot, fate: Fate) -> Result<(), tidewire_core::error::Error> { crate::sent(<TreeLetters>::settle(it, dot, fate)) } };
const _: () = { fn forget<'it>(it: &'it TreeLetters, checkpoint: Lsn) -> Result<(), tidewire_core::error::Error> { crate::sent(<TreeLetters>::forget(it, checkpoint)) } };
const _: () = { fn parked<'it>(it: &'it TreeLetters) -> Parked { <TreeLetters>::parked(it) } };
const _: () = { fn waiting<'it>(it: &'it TreeLetters) -> Vec<Letter> { <TreeLetters>::waiting(it) } };
const _: () = { fn replayed<'it>(it: &'it TreeLetters) -> Vec<Letter> { <TreeLetters>::replayed(it) } };
const _: () = { fn bytes<'it>(it: &'it TreeLetters) -> (u64, u64) { <TreeLetters>::bytes(it) } };
const _: () = { fn refuse<'it>(it: &'it TreeLetters, letters: &[Letter]) -> Option<tidewire_core::error::Error> { <TreeLetters>::refuse(it, letters) } };
use tidewire_core::disk as _;

// tidewire_core::disk::CrashImages
#[cfg(feature = "test-util")] use tidewire_core::disk::CrashImages as _;
#[cfg(feature = "test-util")] const _: () = { fn new<T: Send + 'static>(disk: &MemDisk, note: impl Fn() -> T + Send + Sync + 'static) -> CrashImages<T> { <CrashImages<T>>::new(disk, note) } };
#[cfg(feature = "test-util")] const _: () = { fn over<T: Send + 'static>(inner: Arc<dyn Disk>, disk: &MemDisk, note: impl Fn() -> T + Send + Sync + 'static) -> CrashImages<T> { <CrashImages<T>>::over(inner, disk, note) } };
#[cfg(feature = "test-util")] const _: () = { fn record<'it, T: Send + 'static>(it: &'it CrashImages<T>, on: bool) { <CrashImages<T>>::record(it, on) } };
#[cfg(feature = "test-util")] const _: () = { fn take<'it, T: Send + 'static>(it: &'it CrashImages<T>) -> Vec<(MemDisk, T)> { <CrashImages<T>>::take(it) } };

// tidewire_core::disk::DirLock
use tidewire_core::disk::DirLock as _;
const _: () = { fn new(path: &Path, held: impl Send + Sync + 'static) -> DirLock { <DirLock>::new(path, held) } };

// tidewire_core::disk::Disk
use tidewire_core::disk::Disk as _;
const _: () = { fn object(_: &dyn Disk) {} };
const _: () = { fn has<This: ?Sized + Send + Sync + 'static>() {} fn supertraits<This: ?Sized + Disk>() { has::<This>() } };
const _: () = { fn create_dir_all<'it, This: ?Sized + Disk>(it: &'it This, path: &Path) -> std::io::Result<()> { <This as Disk>::create_dir_all(it, path) } };
const _: () = { fn keep_strangers_out<'it, This: ?Sized + Disk>(it: &'it This, arg1: &Path) -> std::io::Result<bool> { <This as Disk>::keep_strangers_out(it, arg1) } };
const _: () = { fn open<'it, This: ?Sized + Disk>(it: &'it This, path: &Path, mode: OpenMode) -> std::io::Result<Arc<dyn DiskFile>> { <This as Disk>::open(it, path, mode) } };
const _: () = { fn open_to_append<'it, This: ?Sized + Disk>(it: &'it This, path: &Path) -> std::io::Result<Arc<dyn DiskFile>> { <This as Disk>::open_to_append(it, path) } };
const _: () = { fn list<'it, This: ?Sized + Disk>(it: &'it This, dir: &Path) -> std::io::Result<Vec<String>> { <This as Disk>::list(it, dir) } };
const _: () = { fn exists<'it, This: ?Sized + Disk>(it: &'it This, path: &Path) -> std::io::Result<bool> { <This as Disk>::exists(it, path) } };
const _: () = { fn is_symlink<'it, This: ?Sized + Disk>(it: &'it This, arg1: &Path) -> std::io::Result<bool> { <This as Disk>::is_symlink(it, arg1) } };
const _: () = { fn rename<'it, This: ?Sized + Disk>(it: &'it This, from: &Path, to: &Path) -> std::io::Result<()> { <This as Disk>::rename(it, from, to) } };
const _: () = { fn remove<'it, This: ?Sized + Disk>(it: &'it This, path: &Path) -> std::io::Result<()> { <This as Disk>::remove(it, path) } };
const _: () = { fn remove_dir<'it, This: ?Sized + Disk>(it: &'it This, arg1: &Path) -> std::io::Result<()> { <This as Disk>::remove_dir(it, arg1) } };
const _: () = { fn sync_dir<'it, This: ?Sized + Disk>(it: &'it This, dir: &Path) -> std::io::Result<()> { <This as Disk>::sync_dir(it, dir) } };
const _: () = { fn lock<'it, This: ?Sized + Disk>(it: &'it This, path: &Path) -> std::io::Result<DirLock> { <This as Disk>::lock(it, path) } };
const _: () = { fn available<'it, This: ?Sized + Disk>(it: &'it This, dir: &Path) -> std::io::Result<Option<u64>> { <This as Disk>::available(it, dir) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl Disk for Own {
    fn create_dir_all(self: &Self, _: &Path) -> std::io::Result<()> { crate::any() }
    fn open(self: &Self, _: &Path, _: OpenMode) -> std::io::Result<Arc<dyn DiskFile>> { crate::any() }
    fn list(self: &Self, _: &Path) -> std::io::Result<Vec<String>> { crate::any() }
    fn exists(self: &Self, _: &Path) -> std::io::Result<bool> { crate::any() }
    fn rename(self: &Self, _: &Path, _: &Path) -> std::io::Result<()> { crate::any() }
    fn remove(self: &Self, _: &Path) -> std::io::Result<()> { crate::any() }
    fn sync_dir(self: &Self, _: &Path) -> std::io::Result<()> { crate::any() }
    fn lock(self: &Self, _: &Path) -> std::io::Result<DirLock> { crate::any() }
    fn available(self: &Self, _: &Path) -> std::io::Result<Option<u64>> { crate::any() }
} };

// tidewire_core::disk::DiskFailure
use tidewire_core::disk::DiskFailure as _;
const _: () = { fn wrap(operation: &'static str, path: &Path, source: impl Into<std::io::Error>) -> std::io::Error { <DiskFailure>::wrap(operation, path, source) } };

// tidewire_core::disk::DiskFaults
#[cfg(feature = "test-util")] use tidewire_core::disk::DiskFaults as _;
#[cfg(feature = "test-util")] const _: () = { fn from_seed(seed: u64) -> DiskFaults { <DiskFaults>::from_seed(seed) } };
#[cfg(feature = "test-util")] const _: () = { fn fail_nth<'it>(it: &'it DiskFaults, operation: DiskOperation, nth: u64) { <DiskFaults>::fail_nth(it, operation, nth) } };
#[cfg(feature = "test-util")] const _: () = { fn before_nth<'it>(it: &'it DiskFaults, operation: DiskOperation, nth: u64, meanwhile: impl FnOnce() + Send + 'static) { <DiskFaults>::before_nth(it, operation, nth, meanwhile) } };
#[cfg(feature = "test-util")] const _: () = { fn fail_all<'it>(it: &'it DiskFaults, operation: DiskOperation) { <DiskFaults>::fail_all(it, operation) } };
#[cfg(feature = "test-util")] const _: () = { fn fail_randomly<'it>(it: &'it DiskFaults, operation: DiskOperation, chance: f64) { <DiskFaults>::fail_randomly(it, operation, chance) } };
#[cfg(feature = "test-util")] const _: () = { fn fill<'it>(it: &'it DiskFaults) { <DiskFaults>::fill(it) } };
#[cfg(feature = "test-util")] const _: () = { fn hang<'it>(it: &'it DiskFaults) { <DiskFaults>::hang(it) } };
#[cfg(feature = "test-util")] const _: () = { fn heal<'it>(it: &'it DiskFaults) { <DiskFaults>::heal(it) } };
#[cfg(feature = "test-util")] const _: () = { fn count<'it>(it: &'it DiskFaults, operation: DiskOperation) -> u64 { <DiskFaults>::count(it, operation) } };

// tidewire_core::disk::DiskFile
use tidewire_core::disk::DiskFile as _;
const _: () = { fn object(_: &dyn DiskFile) {} };
const _: () = { fn has<This: ?Sized + Send + Sync>() {} fn supertraits<This: ?Sized + DiskFile>() { has::<This>() } };
const _: () = { fn read_at<'it, This: ?Sized + DiskFile>(it: &'it This, buf: &mut [u8], offset: u64) -> std::io::Result<usize> { <This as DiskFile>::read_at(it, buf, offset) } };
const _: () = { fn read_cached_at<'it, This: ?Sized + DiskFile>(it: &'it This, arg1: &mut [u8], arg2: u64) -> bool { <This as DiskFile>::read_cached_at(it, arg1, arg2) } };
const _: () = { fn write_all_at<'it, This: ?Sized + DiskFile>(it: &'it This, bufs: &mut [IoSlice<'_>], offset: u64) -> std::io::Result<()> { <This as DiskFile>::write_all_at(it, bufs, offset) } };
const _: () = { fn append<'it, This: ?Sized + DiskFile>(it: &'it This, bytes: &[u8]) -> std::io::Result<u64> { <This as DiskFile>::append(it, bytes) } };
const _: () = { fn is_at<'it, This: ?Sized + DiskFile>(it: &'it This, arg1: &Path) -> std::io::Result<bool> { <This as DiskFile>::is_at(it, arg1) } };
const _: () = { fn has_name<'it, This: ?Sized + DiskFile>(it: &'it This) -> std::io::Result<bool> { <This as DiskFile>::has_name(it) } };
const _: () = { fn share_rights<'it, This: ?Sized + DiskFile>(it: &'it This, arg1: &Path) -> std::io::Result<()> { <This as DiskFile>::share_rights(it, arg1) } };
const _: () = { fn sync_data<'it, This: ?Sized + DiskFile>(it: &'it This) -> std::io::Result<()> { <This as DiskFile>::sync_data(it) } };
const _: () = { fn len<'it, This: ?Sized + DiskFile>(it: &'it This) -> std::io::Result<u64> { <This as DiskFile>::len(it) } };
const _: () = { fn is_empty<'it, This: ?Sized + DiskFile>(it: &'it This) -> std::io::Result<bool> { <This as DiskFile>::is_empty(it) } };
const _: () = { fn set_len<'it, This: ?Sized + DiskFile>(it: &'it This, len: u64) -> std::io::Result<()> { <This as DiskFile>::set_len(it, len) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl DiskFile for Own {
    fn read_at(self: &Self, _: &mut [u8], _: u64) -> std::io::Result<usize> { crate::any() }
    fn write_all_at(self: &Self, _: &mut [IoSlice<'_>], _: u64) -> std::io::Result<()> { crate::any() }
    fn sync_data(self: &Self) -> std::io::Result<()> { crate::any() }
    fn len(self: &Self) -> std::io::Result<u64> { crate::any() }
    fn set_len(self: &Self, _: u64) -> std::io::Result<()> { crate::any() }
} };

// tidewire_core::disk::DiskOperation
#[cfg(feature = "test-util")] use tidewire_core::disk::DiskOperation as _;
#[cfg(feature = "test-util")] const _: () = { fn exhaustive(it: DiskOperation) { match it { DiskOperation::Open { .. } => {} DiskOperation::Read { .. } => {} DiskOperation::Write { .. } => {} DiskOperation::Sync { .. } => {} DiskOperation::SyncDir { .. } => {} DiskOperation::Rename { .. } => {} DiskOperation::Remove { .. } => {} } } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: DiskOperation) { let _: DiskOperation = DiskOperation::Open; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: DiskOperation) { let _: DiskOperation = DiskOperation::Read; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: DiskOperation) { let _: DiskOperation = DiskOperation::Write; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: DiskOperation) { let _: DiskOperation = DiskOperation::Sync; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: DiskOperation) { let _: DiskOperation = DiskOperation::SyncDir; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: DiskOperation) { let _: DiskOperation = DiskOperation::Rename; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: DiskOperation) { let _: DiskOperation = DiskOperation::Remove; } };

// tidewire_core::disk::FaultyDisk
#[cfg(feature = "test-util")] use tidewire_core::disk::FaultyDisk as _;
#[cfg(feature = "test-util")] const _: () = { fn new(inner: Arc<dyn Disk>, faults: DiskFaults) -> FaultyDisk { <FaultyDisk>::new(inner, faults) } };
#[cfg(feature = "test-util")] const _: () = { fn over_memory(inner: MemDisk, faults: DiskFaults) -> FaultyDisk { <FaultyDisk>::over_memory(inner, faults) } };

// tidewire_core::disk::FencedDisk
use tidewire_core::disk::FencedDisk as _;
const _: () = { fn new(inner: Arc<dyn Disk>) -> FencedDisk { <FencedDisk>::new(inner) } };
const _: () = { fn close<'it>(it: &'it FencedDisk) { <FencedDisk>::close(it) } };
const _: () = { fn is_closed<'it>(it: &'it FencedDisk) -> bool { <FencedDisk>::is_closed(it) } };

// tidewire_core::disk::MemDisk
#[cfg(feature = "test-util")] use tidewire_core::disk::MemDisk as _;
#[cfg(feature = "test-util")] const _: () = { fn new() -> MemDisk { <MemDisk>::new() } };
#[cfg(feature = "test-util")] const _: () = { fn set_quota<'it>(it: &'it MemDisk, bytes: u64) { <MemDisk>::set_quota(it, bytes) } };
#[cfg(feature = "test-util")] const _: () = { fn used<'it>(it: &'it MemDisk) -> u64 { <MemDisk>::used(it) } };
#[cfg(feature = "test-util")] const _: () = { fn crash<'it>(it: &'it MemDisk, seed: u64) -> MemDisk { <MemDisk>::crash(it, seed) } };
#[cfg(feature = "test-util")] const _: () = { fn kill<'it>(it: &'it MemDisk) -> MemDisk { <MemDisk>::kill(it) } };
#[cfg(feature = "test-util")] const _: () = { fn copy<'it>(it: &'it MemDisk) -> MemDisk { <MemDisk>::copy(it) } };
#[cfg(feature = "test-util")] const _: () = { fn lose_unsynced<'it>(it: &'it MemDisk, path: &Path) { <MemDisk>::lose_unsynced(it, path) } };

// tidewire_core::disk::OpenMode
use tidewire_core::disk::OpenMode as _;
const _: () = { fn exhaustive(it: OpenMode) { match it { OpenMode::Read { .. } => {} OpenMode::Write { .. } => {} OpenMode::CreateNew { .. } => {} } } };
const _: () = { fn build(it: OpenMode) { let _: OpenMode = OpenMode::Read; } };
const _: () = { fn build(it: OpenMode) { let _: OpenMode = OpenMode::Write; } };
const _: () = { fn build(it: OpenMode) { let _: OpenMode = OpenMode::CreateNew; } };

// tidewire_core::disk::RealDisk
use tidewire_core::disk::RealDisk as _;
const _: () = { fn build(it: RealDisk) { let _: RealDisk = RealDisk; } };

// tidewire_core::disk::conformance
#[cfg(feature = "test-util")] use tidewire_core::disk::conformance as _;
#[cfg(feature = "test-util")] const _: () = { fn conformance(make: impl Fn() -> (Arc<dyn Disk>, PathBuf)) { tidewire_core::disk::conformance(make) } };

// tidewire_core::disk::read_whole
use tidewire_core::disk::read_whole as _;
const _: () = { fn read_whole(disk: &dyn Disk, path: &Path) -> std::io::Result<Vec<u8>> { tidewire_core::disk::read_whole(disk, path) } };

// tidewire_core::disk::remove_all
use tidewire_core::disk::remove_all as _;
const _: () = { fn remove_all(disk: &dyn Disk, tasks: &Tasks, dir: &Path) -> std::io::Result<()> { tidewire_core::disk::remove_all(disk, tasks, dir) } };

// tidewire_core::disk::write_atomically
use tidewire_core::disk::write_atomically as _;
const _: () = { fn write_atomically(disk: &dyn Disk, path: &Path, bytes: &[u8]) -> std::io::Result<()> { tidewire_core::disk::write_atomically(disk, path, bytes) } };
use tidewire_core::error as _;

// tidewire_core::error::BoxError
use tidewire_core::error::BoxError as _;
const _: () = { fn same(it: PhantomData<tidewire_core::error::BoxError>) -> PhantomData<Box<dyn std::error::Error + Send + Sync>> { it } };

// tidewire_core::error::Error
use tidewire_core::error::Error as _;
const _: () = { fn new(kind: ErrorKind, context: impl Into<String>) -> tidewire_core::error::Error { <tidewire_core::error::Error>::new(kind, context) } };
const _: () = { fn outcome_unknown(context: impl Into<String>) -> tidewire_core::error::Error { <tidewire_core::error::Error>::outcome_unknown(context) } };
const _: () = { fn condition_failed(context: impl Into<String>) -> tidewire_core::error::Error { <tidewire_core::error::Error>::condition_failed(context) } };
const _: () = { fn fenced(context: impl Into<String>) -> tidewire_core::error::Error { <tidewire_core::error::Error>::fenced(context) } };
const _: () = { fn fell_off(context: impl Into<String>) -> tidewire_core::error::Error { <tidewire_core::error::Error>::fell_off(context) } };
const _: () = { fn with_source(it: tidewire_core::error::Error, source: impl std::error::Error + Send + Sync + 'static) -> tidewire_core::error::Error { <tidewire_core::error::Error>::with_source(it, source) } };
const _: () = { fn reworded<'it>(it: &'it tidewire_core::error::Error, context: impl Into<String>) -> tidewire_core::error::Error { <tidewire_core::error::Error>::reworded(it, context) } };
const _: () = { fn kind<'it>(it: &'it tidewire_core::error::Error) -> ErrorKind { <tidewire_core::error::Error>::kind(it) } };
const _: () = { fn detail<'it>(it: &'it tidewire_core::error::Error) -> Option<ErrorDetail> { <tidewire_core::error::Error>::detail(it) } };
const _: () = { fn name<'it>(it: &'it tidewire_core::error::Error) -> &'static str { <tidewire_core::error::Error>::name(it) } };
const _: () = { fn http_status<'it>(it: &'it tidewire_core::error::Error) -> u16 { <tidewire_core::error::Error>::http_status(it) } };
const _: () = { fn exit_code<'it>(it: &'it tidewire_core::error::Error) -> u8 { <tidewire_core::error::Error>::exit_code(it) } };
const _: () = { fn is_disk_full<'it>(it: &'it tidewire_core::error::Error) -> bool { <tidewire_core::error::Error>::is_disk_full(it) } };
const _: () = { fn memory_full(context: impl Into<String>) -> tidewire_core::error::Error { <tidewire_core::error::Error>::memory_full(context) } };
const _: () = { fn is_memory_full<'it>(it: &'it tidewire_core::error::Error) -> bool { <tidewire_core::error::Error>::is_memory_full(it) } };
const _: () = { fn is_not_home<'it>(it: &'it tidewire_core::error::Error) -> bool { <tidewire_core::error::Error>::is_not_home(it) } };
const _: () = { fn shutting_down() -> tidewire_core::error::Error { <tidewire_core::error::Error>::shutting_down() } };
const _: () = { fn is_timeout<'it>(it: &'it tidewire_core::error::Error) -> bool { <tidewire_core::error::Error>::is_timeout(it) } };
const _: () = { fn is_shutting_down<'it>(it: &'it tidewire_core::error::Error) -> bool { <tidewire_core::error::Error>::is_shutting_down(it) } };

// tidewire_core::error::ErrorDetail
use tidewire_core::error::ErrorDetail as _;
const _: () = { fn build(it: ErrorDetail) { let _: ErrorDetail = ErrorDetail::OutcomeUnknown; } };
const _: () = { fn build(it: ErrorDetail) { let _: ErrorDetail = ErrorDetail::ConditionFailed; } };
const _: () = { fn build(it: ErrorDetail) { let _: ErrorDetail = ErrorDetail::FellOff; } };
const _: () = { fn build(it: ErrorDetail) { let _: ErrorDetail = ErrorDetail::Fenced; } };
const _: () = { fn build(it: ErrorDetail) { let _: ErrorDetail = ErrorDetail::NotHome; } };
const _: () = { const fn name(it: ErrorDetail) -> &'static str { <ErrorDetail>::name(it) } };
const _: () = { const fn http_status(it: ErrorDetail) -> u16 { <ErrorDetail>::http_status(it) } };
const _: () = { const fn exit_code(it: ErrorDetail) -> u8 { <ErrorDetail>::exit_code(it) } };

// tidewire_core::error::ErrorKind
use tidewire_core::error::ErrorKind as _;
const _: () = { fn exhaustive(it: ErrorKind) { match it { ErrorKind::Invalid { .. } => {} ErrorKind::Unauthorized { .. } => {} ErrorKind::Refused { .. } => {} ErrorKind::NotFound { .. } => {} ErrorKind::Conflict { .. } => {} ErrorKind::TooLarge { .. } => {} ErrorKind::Busy { .. } => {} ErrorKind::Unavailable { .. } => {} ErrorKind::Corrupt { .. } => {} } } };
const _: () = { fn build(it: ErrorKind) { let _: ErrorKind = ErrorKind::Invalid; } };
const _: () = { fn build(it: ErrorKind) { let _: ErrorKind = ErrorKind::Unauthorized; } };
const _: () = { fn build(it: ErrorKind) { let _: ErrorKind = ErrorKind::Refused; } };
const _: () = { fn build(it: ErrorKind) { let _: ErrorKind = ErrorKind::NotFound; } };
const _: () = { fn build(it: ErrorKind) { let _: ErrorKind = ErrorKind::Conflict; } };
const _: () = { fn build(it: ErrorKind) { let _: ErrorKind = ErrorKind::TooLarge; } };
const _: () = { fn build(it: ErrorKind) { let _: ErrorKind = ErrorKind::Busy; } };
const _: () = { fn build(it: ErrorKind) { let _: ErrorKind = ErrorKind::Unavailable; } };
const _: () = { fn build(it: ErrorKind) { let _: ErrorKind = ErrorKind::Corrupt; } };
const _: () = { fn constant() { let _: [ErrorKind; 9] = <ErrorKind>::ALL; } };
const _: () = { const fn name(it: ErrorKind) -> &'static str { <ErrorKind>::name(it) } };
const _: () = { const fn http_status(it: ErrorKind) -> u16 { <ErrorKind>::http_status(it) } };
const _: () = { const fn exit_code(it: ErrorKind) -> u8 { <ErrorKind>::exit_code(it) } };

// tidewire_core::error::LinkError
use tidewire_core::error::LinkError as _;
const _: () = { fn new(kind: LinkErrorKind, context: impl Into<String>) -> LinkError { <LinkError>::new(kind, context) } };
const _: () = { fn with_source(it: LinkError, source: impl std::error::Error + Send + Sync + 'static) -> LinkError { <LinkError>::with_source(it, source) } };
const _: () = { fn kind<'it>(it: &'it LinkError) -> LinkErrorKind { <LinkError>::kind(it) } };

// tidewire_core::error::LinkErrorKind
use tidewire_core::error::LinkErrorKind as _;
const _: () = { fn exhaustive(it: LinkErrorKind) { match it { LinkErrorKind::Unreachable { .. } => {} LinkErrorKind::Protocol { .. } => {} LinkErrorKind::Config { .. } => {} LinkErrorKind::Closed { .. } => {} } } };
const _: () = { fn build(it: LinkErrorKind) { let _: LinkErrorKind = LinkErrorKind::Unreachable; } };
const _: () = { fn build(it: LinkErrorKind) { let _: LinkErrorKind = LinkErrorKind::Protocol; } };
const _: () = { fn build(it: LinkErrorKind) { let _: LinkErrorKind = LinkErrorKind::Config; } };
const _: () = { fn build(it: LinkErrorKind) { let _: LinkErrorKind = LinkErrorKind::Closed; } };

// tidewire_core::error::MetaError
use tidewire_core::error::MetaError as _;
const _: () = { fn new(kind: MetaErrorKind, context: impl Into<String>) -> MetaError { <MetaError>::new(kind, context) } };
const _: () = { fn with_source(it: MetaError, source: impl std::error::Error + Send + Sync + 'static) -> MetaError { <MetaError>::with_source(it, source) } };
const _: () = { fn kind<'it>(it: &'it MetaError) -> MetaErrorKind { <MetaError>::kind(it) } };

// tidewire_core::error::MetaErrorKind
use tidewire_core::error::MetaErrorKind as _;
const _: () = { fn exhaustive(it: MetaErrorKind) { match it { MetaErrorKind::Conflict { .. } => {} MetaErrorKind::Io { .. } => {} MetaErrorKind::Corrupt { .. } => {} MetaErrorKind::Closed { .. } => {} } } };
const _: () = { fn build(it: MetaErrorKind) { let _: MetaErrorKind = MetaErrorKind::Conflict; } };
const _: () = { fn build(it: MetaErrorKind) { let _: MetaErrorKind = MetaErrorKind::Io; } };
const _: () = { fn build(it: MetaErrorKind) { let _: MetaErrorKind = MetaErrorKind::Corrupt; } };
const _: () = { fn build(it: MetaErrorKind) { let _: MetaErrorKind = MetaErrorKind::Closed; } };

// tidewire_core::error::SinkError
use tidewire_core::error::SinkError as _;
const _: () = { fn new(kind: SinkErrorKind, context: impl Into<String>) -> SinkError { <SinkError>::new(kind, context) } };
const _: () = { fn with_source(it: SinkError, source: impl std::error::Error + Send + Sync + 'static) -> SinkError { <SinkError>::with_source(it, source) } };
const _: () = { fn kind<'it>(it: &'it SinkError) -> SinkErrorKind { <SinkError>::kind(it) } };
const _: () = { fn log_went_back() -> SinkError { <SinkError>::log_went_back() } };
const _: () = { fn is_log_went_back<'it>(it: &'it SinkError) -> bool { <SinkError>::is_log_went_back(it) } };
const _: () = { fn destination_changed(found: impl AsRef<str>) -> SinkError { <SinkError>::destination_changed(found) } };
const _: () = { fn destination_gone(found: impl AsRef<str>) -> SinkError { <SinkError>::destination_gone(found) } };
const _: () = { fn unreadable_value(cause: tidewire_core::error::Error) -> SinkError { <SinkError>::unreadable_value(cause) } };
const _: () = { fn new_run(why: impl AsRef<str>) -> SinkError { <SinkError>::new_run(why) } };
const _: () = { fn is_new_run<'it>(it: &'it SinkError) -> bool { <SinkError>::is_new_run(it) } };
const _: () = { fn is_destination_changed<'it>(it: &'it SinkError) -> bool { <SinkError>::is_destination_changed(it) } };
const _: () = { fn is_destination_gone<'it>(it: &'it SinkError) -> bool { <SinkError>::is_destination_gone(it) } };

// tidewire_core::error::SinkErrorKind
use tidewire_core::error::SinkErrorKind as _;
const _: () = { fn exhaustive(it: SinkErrorKind) { match it { SinkErrorKind::Record { .. } => {} SinkErrorKind::Destination { .. } => {} SinkErrorKind::Config { .. } => {} SinkErrorKind::Transient { .. } => {} } } };
const _: () = { fn build(it: SinkErrorKind) { let _: SinkErrorKind = SinkErrorKind::Record; } };
const _: () = { fn build(it: SinkErrorKind) { let _: SinkErrorKind = SinkErrorKind::Destination; } };
const _: () = { fn build(it: SinkErrorKind) { let _: SinkErrorKind = SinkErrorKind::Config; } };
const _: () = { fn build(it: SinkErrorKind) { let _: SinkErrorKind = SinkErrorKind::Transient; } };

// tidewire_core::error::StorageError
use tidewire_core::error::StorageError as _;
const _: () = { fn new(kind: StorageErrorKind, context: impl Into<String>) -> StorageError { <StorageError>::new(kind, context) } };
const _: () = { fn with_source(it: StorageError, source: impl std::error::Error + Send + Sync + 'static) -> StorageError { <StorageError>::with_source(it, source) } };
const _: () = { fn kind<'it>(it: &'it StorageError) -> StorageErrorKind { <StorageError>::kind(it) } };

// tidewire_core::error::StorageErrorKind
use tidewire_core::error::StorageErrorKind as _;
const _: () = { fn exhaustive(it: StorageErrorKind) { match it { StorageErrorKind::Full { .. } => {} StorageErrorKind::Io { .. } => {} StorageErrorKind::Deadline { .. } => {} StorageErrorKind::Corrupt { .. } => {} StorageErrorKind::Trimmed { .. } => {} StorageErrorKind::Locked { .. } => {} StorageErrorKind::Unsupported { .. } => {} StorageErrorKind::Closed { .. } => {} } } };
const _: () = { fn build(it: StorageErrorKind) { let _: StorageErrorKind = StorageErrorKind::Full; } };
const _: () = { fn build(it: StorageErrorKind) { let _: StorageErrorKind = StorageErrorKind::Io; } };
const _: () = { fn build(it: StorageErrorKind) { let _: StorageErrorKind = StorageErrorKind::Deadline; } };
const _: () = { fn build(it: StorageErrorKind) { let _: StorageErrorKind = StorageErrorKind::Corrupt; } };
const _: () = { fn build(it: StorageErrorKind) { let _: StorageErrorKind = StorageErrorKind::Trimmed; } };
const _: () = { fn build(it: StorageErrorKind) { let _: StorageErrorKind = StorageErrorKind::Locked; } };
const _: () = { fn build(it: StorageErrorKind) { let _: StorageErrorKind = StorageErrorKind::Unsupported; } };
const _: () = { fn build(it: StorageErrorKind) { let _: StorageErrorKind = StorageErrorKind::Closed; } };
use tidewire_core::feed as _;

// tidewire_core::feed::Batch
use tidewire_core::feed::Batch as _;
const _: () = { fn slice<'it>(it: &'it tidewire_core::feed::Batch, from: Lsn, to: Lsn) -> tidewire_core::feed::Batch { <tidewire_core::feed::Batch>::slice(it, from, to) } };
const _: () = { fn groups<'it>(it: &'it tidewire_core::feed::Batch) -> &'it [Arc<Group>] { <tidewire_core::feed::Batch>::groups(it) } };
const _: () = { fn rows<'it>(it: &'it tidewire_core::feed::Batch) -> &'it [StateRow] { <tidewire_core::feed::Batch>::rows(it) } };
const _: () = { fn snapshot<'it>(it: &'it tidewire_core::feed::Batch) -> Option<&'it SnapshotPosition> { <tidewire_core::feed::Batch>::snapshot(it) } };
const _: () = { fn ends_within_group<'it>(it: &'it tidewire_core::feed::Batch) -> bool { <tidewire_core::feed::Batch>::ends_within_group(it) } };
const _: () = { fn start<'it>(it: &'it tidewire_core::feed::Batch) -> Cursor { <tidewire_core::feed::Batch>::start(it) } };
const _: () = { fn end<'it>(it: &'it tidewire_core::feed::Batch) -> Cursor { <tidewire_core::feed::Batch>::end(it) } };
const _: () = { fn cursor_after<'it>(it: &'it tidewire_core::feed::Batch, count: usize) -> Cursor { <tidewire_core::feed::Batch>::cursor_after(it, count) } };
const _: () = { fn resolved<'it>(it: &'it tidewire_core::feed::Batch) -> Option<&'it Resolved> { <tidewire_core::feed::Batch>::resolved(it) } };
const _: () = { fn bytes<'it>(it: &'it tidewire_core::feed::Batch) -> u64 { <tidewire_core::feed::Batch>::bytes(it) } };
const _: () = { fn records<'it>(it: &'it tidewire_core::feed::Batch) -> u64 { <tidewire_core::feed::Batch>::records(it) } };
const _: () = { fn lsn_of<'it>(it: &'it tidewire_core::feed::Batch, count: u64) -> Lsn { <tidewire_core::feed::Batch>::lsn_of(it, count) } };
const _: () = { fn first_millis<'it>(it: &'it tidewire_core::feed::Batch) -> Option<u64> { <tidewire_core::feed::Batch>::first_millis(it) } };

// tidewire_core::feed::Cursor
use tidewire_core::feed::Cursor as _;
const _: () = { fn field(it: Cursor) { let _: &Incarnation = &it.incarnation; } };
const _: () = { fn field(it: Cursor) { let _: &Lsn = &it.lsn; } };
const _: () = { fn build(it: Cursor) { let _: Cursor = Cursor { incarnation: crate::any::<Incarnation>(), lsn: crate::any::<Lsn>() }; } };

// tidewire_core::feed::FeedError
use tidewire_core::feed::FeedError as _;
const _: () = { fn exhaustive(it: FeedError) { match it { FeedError::FellOff { .. } => {} FeedError::Foreign { .. } => {} FeedError::Seeded { .. } => {} FeedError::Failed { .. } => {} } } };
const _: () = { fn build(it: FeedError) { let _: FeedError = FeedError::FellOff { lowest: crate::any::<Lsn>() }; } };
const _: () = { fn build(it: FeedError) { let _: FeedError = FeedError::Foreign { cursor: crate::any::<Cursor>() }; } };
const _: () = { fn build(it: FeedError) { let _: FeedError = FeedError::Seeded; } };
const _: () = { fn build(it: FeedError) { let _: FeedError = FeedError::Failed(crate::any::<tidewire_core::error::Error>()); } };

// tidewire_core::feed::FeedOptions
use tidewire_core::feed::FeedOptions as _;
const _: () = { fn field(it: FeedOptions) { let _: &Filter = &it.filter; } };
const _: () = { fn build(it: FeedOptions) { let _: FeedOptions = FeedOptions { filter: crate::any::<Filter>() }; } };

// tidewire_core::feed::FeedReader
use tidewire_core::feed::FeedReader as _;
const _: () = { fn object(_: &dyn FeedReader) {} };
const _: () = { fn has<This: ?Sized + Send>() {} fn supertraits<This: ?Sized + FeedReader>() { has::<This>() } };
const _: () = { fn next<'life0, 'async_trait, This: ?Sized + FeedReader>(it: &'life0 mut This) -> Pin<Box<dyn Future<Output = Result<tidewire_core::feed::Batch, FeedError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as FeedReader>::next(it) } };
const _: () = { fn idle<'life0, 'async_trait, This: ?Sized + FeedReader>(it: &'life0 mut This) -> Pin<Box<dyn Future<Output = Result<Option<tidewire_core::feed::Batch>, FeedError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as FeedReader>::idle(it) } };
const _: () = { fn cursor<'it, This: ?Sized + FeedReader>(it: &'it This) -> Cursor { <This as FeedReader>::cursor(it) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl FeedReader for Own {
    fn next<'life0, 'async_trait>(self: &'life0 mut Self) -> Pin<Box<dyn Future<Output = Result<tidewire_core::feed::Batch, FeedError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
    fn idle<'life0, 'async_trait>(self: &'life0 mut Self) -> Pin<Box<dyn Future<Output = Result<Option<tidewire_core::feed::Batch>, FeedError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
    fn cursor(self: &Self) -> Cursor { crate::any() }
} };

// tidewire_core::feed::FeedSource
use tidewire_core::feed::FeedSource as _;
const _: () = { fn object(_: &dyn FeedSource) {} };
const _: () = { fn has<This: ?Sized + Send + Sync + 'static>() {} fn supertraits<This: ?Sized + FeedSource>() { has::<This>() } };
const _: () = { fn feed<'it, This: ?Sized + FeedSource>(it: &'it This, from: Cursor) -> Box<dyn FeedReader> { <This as FeedSource>::feed(it, from) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl FeedSource for Own {
    fn feed(self: &Self, _: Cursor) -> Box<dyn FeedReader> { crate::any() }
} };

// tidewire_core::feed::FilteredBatch
use tidewire_core::feed::FilteredBatch as _;
const _: () = { fn selection<'it>(it: &'it FilteredBatch) -> &'it Selection { <FilteredBatch>::selection(it) } };
const _: () = { fn start<'it>(it: &'it FilteredBatch) -> Cursor { <FilteredBatch>::start(it) } };
const _: () = { fn end<'it>(it: &'it FilteredBatch) -> Cursor { <FilteredBatch>::end(it) } };

// tidewire_core::feed::KeyRange
use tidewire_core::feed::KeyRange as _;
const _: () = { fn one(key: impl Into<Bytes>) -> KeyRange { <KeyRange>::one(key) } };
const _: () = { fn with_prefix(prefix: impl Into<Bytes>) -> KeyRange { <KeyRange>::with_prefix(prefix) } };
const _: () = { fn between(from: impl Into<Bytes>, before: impl Into<Bytes>) -> KeyRange { <KeyRange>::between(from, before) } };
const _: () = { fn after(it: KeyRange, key: &[u8]) -> KeyRange { <KeyRange>::after(it, key) } };
const _: () = { fn behind<'it>(it: &'it KeyRange) -> Option<&'it [u8]> { <KeyRange>::behind(it) } };
const _: () = { fn contains<'it>(it: &'it KeyRange, key: &[u8]) -> bool { <KeyRange>::contains(it, key) } };
const _: () = { fn is_above<'it>(it: &'it KeyRange, key: &[u8]) -> bool { <KeyRange>::is_above(it, key) } };
const _: () = { fn only<'it>(it: &'it KeyRange) -> Option<&'it Bytes> { <KeyRange>::only(it) } };

// tidewire_core::feed::Resolved
use tidewire_core::feed::Resolved as _;
const _: () = { fn field(it: Resolved) { let _: &Hlc = &it.closed; } };
const _: () = { fn field(it: Resolved) { let _: &OriginMarks = &it.tails; } };
const _: () = { fn build(it: Resolved) { let _: Resolved = Resolved { closed: crate::any::<Hlc>(), tails: crate::any::<OriginMarks>() }; } };

// tidewire_core::feed::SnapshotPosition
use tidewire_core::feed::SnapshotPosition as _;
const _: () = { fn field(it: SnapshotPosition) { let _: &SeedNumber = &it.seed; } };
const _: () = { fn field(it: SnapshotPosition) { let _: &Option<Bytes> = &it.after; } };
const _: () = { fn field(it: SnapshotPosition) { let _: &bool = &it.complete; } };
const _: () = { fn build(it: SnapshotPosition) { let _: SnapshotPosition = SnapshotPosition { seed: crate::any::<SeedNumber>(), after: crate::any::<Option<Bytes>>(), complete: crate::any::<bool>() }; } };

// tidewire_core::feed::StateRow
use tidewire_core::feed::StateRow as _;
const _: () = { fn field(it: StateRow) { let _: &Bytes = &it.key; } };
const _: () = { fn field(it: StateRow) { let _: &Option<Bytes> = &it.value; } };
const _: () = { fn field(it: StateRow) { let _: &Option<u64> = &it.deadline_ms; } };
const _: () = { fn field(it: StateRow) { let _: &Version = &it.version; } };
const _: () = { fn build(it: StateRow) { let _: StateRow = StateRow { key: crate::any::<Bytes>(), value: crate::any::<Option<Bytes>>(), deadline_ms: crate::any::<Option<u64>>(), version: crate::any::<Version>() }; } };
const _: () = { fn bytes<'it>(it: &'it StateRow) -> u64 { <StateRow>::bytes(it) } };

// tidewire_core::feed::StateRows
use tidewire_core::feed::StateRows as _;
const _: () = { fn field(it: StateRows) { let _: &Vec<StateRow> = &it.rows; } };
const _: () = { fn field(it: StateRows) { let _: &Option<Bytes> = &it.after; } };
const _: () = { fn build(it: StateRows) { let _: StateRows = StateRows { rows: crate::any::<Vec<StateRow>>(), after: crate::any::<Option<Bytes>>() }; } };
use tidewire_core::gc as _;

// tidewire_core::gc::Claim
use tidewire_core::gc::Claim as _;
const _: () = { fn exhaustive(it: Claim) { match it { Claim::From { .. } => {} Claim::Everything { .. } => {} Claim::FellOff { .. } => {} } } };
const _: () = { fn build(it: Claim) { let _: Claim = Claim::From(crate::any::<Lsn>()); } };
const _: () = { fn build(it: Claim) { let _: Claim = Claim::Everything; } };
const _: () = { fn build(it: Claim) { let _: Claim = Claim::FellOff; } };
const _: () = { fn after(it: Claim, bounds: &Bounds) -> Claim { <Claim>::after(it, bounds) } };
const _: () = { fn lowest(it: Claim, bounds: &Bounds) -> Option<Lsn> { <Claim>::lowest(it, bounds) } };

// tidewire_core::gc::ConsumerClaim
use tidewire_core::gc::ConsumerClaim as _;
const _: () = { fn field(it: ConsumerClaim) { let _: &String = &it.consumer; } };
const _: () = { fn field(it: ConsumerClaim) { let _: &Claim = &it.claim; } };
const _: () = { fn build(it: ConsumerClaim) { let _: ConsumerClaim = ConsumerClaim { consumer: crate::any::<String>(), claim: crate::any::<Claim>() }; } };

// tidewire_core::gc::ConsumerReport
use tidewire_core::gc::ConsumerReport as _;
const _: () = { fn field(it: ConsumerReport) { let _: &String = &it.name; } };
const _: () = { fn field(it: ConsumerReport) { let _: &Claim = &it.claim; } };
const _: () = { fn field(it: ConsumerReport) { let _: &u64 = &it.bytes; } };
const _: () = { fn build(it: ConsumerReport) { let _: ConsumerReport = ConsumerReport { name: crate::any::<String>(), claim: crate::any::<Claim>(), bytes: crate::any::<u64>() }; } };

// tidewire_core::gc::ExceededLimits
use tidewire_core::gc::ExceededLimits as _;
const _: () = { fn field(it: ExceededLimits) { let _: &Option<Duration> = &it.size; } };
const _: () = { fn field(it: ExceededLimits) { let _: &Option<Duration> = &it.age; } };
const _: () = { fn build(it: ExceededLimits) { let _: ExceededLimits = ExceededLimits { size: crate::any::<Option<Duration>>(), age: crate::any::<Option<Duration>>() }; } };

// tidewire_core::gc::GcInputs
use tidewire_core::gc::GcInputs as _;
const _: () = { fn field(it: GcInputs) { let _: &Option<Duration> = &it.wal_retention; } };
const _: () = { fn field(it: GcInputs) { let _: &Lsn = &it.aged_before; } };
const _: () = { fn field(it: GcInputs) { let _: &Option<u64> = &it.wal_max_bytes; } };
const _: () = { fn field(it: GcInputs) { let _: &Option<Lsn> = &it.dead_letters_from; } };
const _: () = { fn field(it: GcInputs) { let _: &bool = &it.is_collector_off; } };

// tidewire_core::gc::GcReport
use tidewire_core::gc::GcReport as _;
const _: () = { fn field(it: GcReport) { let _: &TreeName = &it.tree; } };
const _: () = { fn field(it: GcReport) { let _: &bool = &it.dry_run; } };
const _: () = { fn field(it: GcReport) { let _: &Bounds = &it.before; } };
const _: () = { fn field(it: GcReport) { let _: &Bounds = &it.after; } };
const _: () = { fn field(it: GcReport) { let _: &u64 = &it.trimmed_records; } };
const _: () = { fn field(it: GcReport) { let _: &u64 = &it.trimmed_bytes; } };
const _: () = { fn field(it: GcReport) { let _: &Lsn = &it.keep; } };
const _: () = { fn field(it: GcReport) { let _: &Holder = &it.holder; } };
const _: () = { fn field(it: GcReport) { let _: &u64 = &it.held_bytes; } };
const _: () = { fn field(it: GcReport) { let _: &Lsn = &it.checkpoint; } };
const _: () = { fn field(it: GcReport) { let _: &u32 = &it.snapshots; } };
const _: () = { fn field(it: GcReport) { let _: &Vec<ConsumerReport> = &it.consumers; } };
const _: () = { fn field(it: GcReport) { let _: &Vec<OriginStability> = &it.stable; } };
const _: () = { fn field(it: GcReport) { let _: &GcInputs = &it.inputs; } };
const _: () = { fn field(it: GcReport) { let _: &ReapReport = &it.reaping; } };
const _: () = { fn build(it: GcReport) { let _: GcReport = GcReport { tree: crate::any::<TreeName>(), dry_run: crate::any::<bool>(), before: crate::any::<Bounds>(), after: crate::any::<Bounds>(), trimmed_records: crate::any::<u64>(), trimmed_bytes: crate::any::<u64>(), keep: crate::any::<Lsn>(), holder: crate::any::<Holder>(), held_bytes: crate::any::<u64>(), checkpoint: crate::any::<Lsn>(), snapshots: crate::any::<u32>(), consumers: crate::any::<Vec<ConsumerReport>>(), stable: crate::any::<Vec<OriginStability>>(), inputs: crate::any::<GcInputs>(), reaping: crate::any::<ReapReport>() }; } };
const _: () = { fn held_by<'it>(it: &'it GcReport) -> &'it str { <GcReport>::held_by(it) } };
const _: () = { fn fell_off<'it>(it: &'it GcReport) -> impl Iterator<Item = &'it str> { <GcReport>::fell_off(it) } };

// tidewire_core::gc::Holder
use tidewire_core::gc::Holder as _;
const _: () = { fn exhaustive(it: Holder) { match it { Holder::Nobody { .. } => {} Holder::Checkpoint { .. } => {} Holder::Age { .. } => {} Holder::DeadLetters { .. } => {} Holder::Consumer { .. } => {} } } };
const _: () = { fn build(it: Holder) { let _: Holder = Holder::Nobody; } };
const _: () = { fn build(it: Holder) { let _: Holder = Holder::Checkpoint; } };
const _: () = { fn build(it: Holder) { let _: Holder = Holder::Age; } };
const _: () = { fn build(it: Holder) { let _: Holder = Holder::DeadLetters; } };
const _: () = { fn build(it: Holder) { let _: Holder = Holder::Consumer(crate::any::<String>()); } };

// tidewire_core::gc::Keeper
use tidewire_core::gc::Keeper as _;
const _: () = { fn field(it: Keeper) { let _: &Tree = &it.tree; } };
const _: () = { fn field(it: Keeper) { let _: &Arc<Registry> = &it.registry; } };
const _: () = { fn field(it: Keeper) { let _: &Arc<Mutex<()>> = &it.turn; } };
const _: () = { fn field(it: Keeper) { let _: &Arc<Pressure> = &it.pressure; } };
const _: () = { fn field(it: Keeper) { let _: &Limits = &it.limits; } };
const _: () = { fn field(it: Keeper) { let _: &Arc<Latest<LogBounds>> = &it.bounds; } };
const _: () = { fn field(it: Keeper) { let _: &Random = &it.random; } };
const _: () = { fn build(it: Keeper) { let _: Keeper = Keeper { tree: crate::any::<Tree>(), registry: crate::any::<Arc<Registry>>(), turn: crate::any::<Arc<Mutex<()>>>(), pressure: crate::any::<Arc<Pressure>>(), limits: crate::any::<Limits>(), bounds: crate::any::<Arc<Latest<LogBounds>>>(), random: crate::any::<Random>() }; } };
const _: () = { fn run(it: Keeper) { crate::sent(<Keeper>::run(it)) } };

// tidewire_core::gc::LogBounds
use tidewire_core::gc::LogBounds as _;
const _: () = { fn field(it: LogBounds) { let _: &Duration = &it.wal_retention; } };
const _: () = { fn field(it: LogBounds) { let _: &u64 = &it.wal_max_bytes; } };
const _: () = { fn field(it: LogBounds) { let _: &Option<Duration> = &it.gc_interval; } };
const _: () = { fn build(it: LogBounds) { let _: LogBounds = LogBounds { wal_retention: crate::any::<Duration>(), wal_max_bytes: crate::any::<u64>(), gc_interval: crate::any::<Option<Duration>>() }; } };
const _: () = { fn new(limits: &Limits) -> LogBounds { <LogBounds>::new(limits) } };
const _: () = { fn pass_interval<'it>(it: &'it LogBounds, limits: &Limits) -> Option<Duration> { <LogBounds>::pass_interval(it, limits) } };
const _: () = { fn age<'it>(it: &'it LogBounds) -> Option<Duration> { <LogBounds>::age(it) } };

// tidewire_core::gc::PassOptions
use tidewire_core::gc::PassOptions as _;
const _: () = { fn field(it: PassOptions) { let _: &bool = &it.dry_run; } };
const _: () = { fn field(it: PassOptions) { let _: &bool = &it.may_snapshot; } };
const _: () = { fn field(it: PassOptions) { let _: &Option<Duration> = &it.wal_retention; } };
const _: () = { fn build(it: PassOptions) { let _: PassOptions = PassOptions { dry_run: crate::any::<bool>(), may_snapshot: crate::any::<bool>(), wal_retention: crate::any::<Option<Duration>>() }; } };

// tidewire_core::gc::PassOutcome
use tidewire_core::gc::PassOutcome as _;
const _: () = { fn field(it: PassOutcome) { let _: &bool = &it.trimmed; } };
const _: () = { fn field(it: PassOutcome) { let _: &bool = &it.blocked; } };
const _: () = { fn build(it: PassOutcome) { let _: PassOutcome = PassOutcome { trimmed: crate::any::<bool>(), blocked: crate::any::<bool>() }; } };

// tidewire_core::gc::Pressure
use tidewire_core::gc::Pressure as _;
const _: () = { fn observe<'it>(it: &'it Pressure, is_too_large: bool, is_too_old: bool, now: Instant) -> ExceededLimits { <Pressure>::observe(it, is_too_large, is_too_old, now) } };
const _: () = { fn look<'it>(it: &'it Pressure, retained: u64, bound: u64) -> bool { <Pressure>::look(it, retained, bound) } };
const _: () = { fn is_high<'it>(it: &'it Pressure) -> bool { <Pressure>::is_high(it) } };

// tidewire_core::gc::Retention
use tidewire_core::gc::Retention as _;
const _: () = { fn field(it: Retention) { let _: &Lsn = &it.keep; } };
const _: () = { fn field(it: Retention) { let _: &Holder = &it.holder; } };
const _: () = { fn field(it: Retention) { let _: &Vec<ConsumerClaim> = &it.standings; } };
const _: () = { fn build(it: Retention) { let _: Retention = Retention { keep: crate::any::<Lsn>(), holder: crate::any::<Holder>(), standings: crate::any::<Vec<ConsumerClaim>>() }; } };
const _: () = { fn decide(consumers: Vec<tidewire_core::cursors::Consumer>, checkpoint: Lsn, incarnation: Incarnation, bounds: &Bounds) -> Retention { <Retention>::decide(consumers, checkpoint, incarnation, bounds) } };
const _: () = { fn aged(it: Retention, aged: Lsn, bounds: &Bounds, checkpoint: Lsn) -> Retention { <Retention>::aged(it, aged, bounds, checkpoint) } };
const _: () = { fn blocked(it: Retention, from: Option<Lsn>, bounds: &Bounds) -> Retention { <Retention>::blocked(it, from, bounds) } };
const _: () = { fn of_consumers(consumers: Vec<tidewire_core::cursors::Consumer>, incarnation: Incarnation, bounds: &Bounds) -> Retention { <Retention>::of_consumers(consumers, incarnation, bounds) } };
const _: () = { fn fell_off<'it>(it: &'it Retention) -> Vec<String> { <Retention>::fell_off(it) } };

// tidewire_core::gc::Schedule
use tidewire_core::gc::Schedule as _;
const _: () = { fn new(limits: &Limits) -> Schedule { <Schedule>::new(limits) } };
const _: () = { fn first<'it>(it: &'it Schedule, random: &Random) -> Duration { <Schedule>::first(it, random) } };
const _: () = { fn after<'it>(it: &'it mut Schedule, outcome: PassOutcome) -> Duration { <Schedule>::after(it, outcome) } };

// tidewire_core::gc::collect
use tidewire_core::gc::collect as _;
const _: () = { fn collect(tree: &Tree, registry: &Registry, options: PassOptions) -> Result<GcReport, tidewire_core::error::Error> { crate::sent(tidewire_core::gc::collect(tree, registry, options)) } };
use tidewire_core::health as _;

// tidewire_core::health::Cause
use tidewire_core::health::Cause as _;
const _: () = { fn field(it: Cause) { let _: &CauseId = &it.id; } };
const _: () = { fn field(it: Cause) { let _: &ProblemKind = &it.kind; } };
const _: () = { fn field(it: Cause) { let _: &Ending = &it.ends; } };
const _: () = { fn field(it: Cause) { let _: &bool = &it.protects_backup; } };
const _: () = { fn field(it: Cause) { let _: &&'static [ProblemKind] = &it.explains; } };
const _: () = { fn field(it: Cause) { let _: &&'static str = &it.message; } };
const _: () = { fn field(it: Cause) { let _: &&'static str = &it.remedy; } };
const _: () = { fn field(it: Cause) { let _: &&'static str = &it.explanation; } };
const _: () = { const fn reported_for<'it>(it: &'it Cause) -> Duration { <Cause>::reported_for(it) } };
const _: () = { fn problem<'it>(it: &'it Cause, subject: ProblemSubject, facts: Facts<'_>) -> HealthProblem { <Cause>::problem(it, subject, facts) } };
const _: () = { fn finding<'it>(it: &'it Cause, subject: ProblemSubject, revision: u64, facts: Facts<'_>) -> HealthProblem { <Cause>::finding(it, subject, revision, facts) } };
const _: () = { fn render<'it>(it: &'it Cause, subject: &ProblemSubject, facts: Facts<'_>) -> (String, String) { <Cause>::render(it, subject, facts) } };

// tidewire_core::health::CauseId
use tidewire_core::health::CauseId as _;
const _: () = { fn same(it: PhantomData<tidewire_core::health::CauseId>) -> PhantomData<&'static str> { it } };

// tidewire_core::health::Ending
use tidewire_core::health::Ending as _;
const _: () = { fn build(it: Ending) { let _: Ending = Ending::WithCondition; } };
const _: () = { fn build(it: Ending) { let _: Ending = Ending::After(crate::any::<Duration>()); } };
const _: () = { fn build(it: Ending) { let _: Ending = Ending::OnAccept; } };

// tidewire_core::health::Facts
use tidewire_core::health::Facts as _;
const _: () = { fn same<'a>(it: PhantomData<tidewire_core::health::Facts<'a>>) -> PhantomData<&'a [(&'a str, &'a dyn Display)]> { it } };

// tidewire_core::health::Finding
use tidewire_core::health::Finding as _;
const _: () = { fn field(it: Finding) { let _: &String = &it.cause; } };
const _: () = { fn field(it: Finding) { let _: &String = &it.subject; } };
const _: () = { fn field(it: Finding) { let _: &BTreeMap<String, String> = &it.facts; } };
const _: () = { fn field(it: Finding) { let _: &u64 = &it.since_ms; } };
const _: () = { fn field(it: Finding) { let _: &u64 = &it.revision; } };
const _: () = { fn field(it: Finding) { let _: &bool = &it.is_open; } };
const _: () = { fn field(it: Finding) { let _: &u64 = &it.next_position; } };
const _: () = { fn id<'it>(it: &'it Finding) -> FindingId<'it> { <Finding>::id(it) } };
const _: () = { fn problem<'it>(it: &'it Finding, cause: Option<&Cause>, fallback: ProblemKind, subject: ProblemSubject) -> HealthProblem { <Finding>::problem(it, cause, fallback, subject) } };

// tidewire_core::health::FindingId
use tidewire_core::health::FindingId as _;
const _: () = { fn same<'a>(it: PhantomData<tidewire_core::health::FindingId<'a>>) -> PhantomData<(&'a str, &'a str)> { it } };

// tidewire_core::health::FindingRegister
use tidewire_core::health::FindingRegister as _;
const _: () = { fn raise<'it>(it: &'it mut FindingRegister, id: FindingId<'_>, position: Option<u64>, now_ms: u64, facts: Facts<'_>) -> bool { <FindingRegister>::raise(it, id, position, now_ms, facts) } };
const _: () = { fn resolve<'it>(it: &'it mut FindingRegister, id: FindingId<'_>) -> bool { <FindingRegister>::resolve(it, id) } };
const _: () = { fn accept<'it>(it: &'it mut FindingRegister, id: FindingId<'_>, revision: u64) -> bool { <FindingRegister>::accept(it, id, revision) } };
const _: () = { fn merge<'it, 'a>(it: &'it mut FindingRegister, others: impl IntoIterator<Item = &'a Finding>) -> bool { <FindingRegister>::merge(it, others) } };
const _: () = { fn list<'it>(it: &'it mut FindingRegister) -> Vec<Finding> { <FindingRegister>::list(it) } };
const _: () = { fn get<'it>(it: &'it FindingRegister, id: FindingId<'_>) -> Option<&'it Finding> { <FindingRegister>::get(it, id) } };
const _: () = { fn all<'it>(it: &'it FindingRegister) -> impl Iterator<Item = &'it Finding> { <FindingRegister>::all(it) } };
const _: () = { fn retain<'it>(it: &'it mut FindingRegister, keep: impl FnMut(&Finding) -> bool) -> bool { <FindingRegister>::retain(it, keep) } };
const _: () = { fn rewind<'it>(it: &'it mut FindingRegister, end: u64) -> bool { <FindingRegister>::rewind(it, end) } };
const _: () = { fn encode<'it>(it: &'it FindingRegister) -> Vec<u8> { <FindingRegister>::encode(it) } };
const _: () = { fn decode(stored: &[u8]) -> Option<FindingRegister> { <FindingRegister>::decode(stored) } };
const _: () = { fn change<'it>(it: &'it FindingRegister, key: String) -> MetaChange { <FindingRegister>::change(it, key) } };

// tidewire_core::health::HealthProblem
use tidewire_core::health::HealthProblem as _;
const _: () = { fn field(it: HealthProblem) { let _: &String = &it.kind; } };
const _: () = { fn field(it: HealthProblem) { let _: &String = &it.id; } };
const _: () = { fn field(it: HealthProblem) { let _: &Option<String> = &it.cause; } };
const _: () = { fn field(it: HealthProblem) { let _: &ProblemSubject = &it.subject; } };
const _: () = { fn field(it: HealthProblem) { let _: &ProblemSeverity = &it.severity; } };
const _: () = { fn field(it: HealthProblem) { let _: &bool = &it.blocks_readiness; } };
const _: () = { fn field(it: HealthProblem) { let _: &u64 = &it.since_ms; } };
const _: () = { fn field(it: HealthProblem) { let _: &String = &it.description; } };
const _: () = { fn field(it: HealthProblem) { let _: &Option<String> = &it.advice; } };
const _: () = { fn field(it: HealthProblem) { let _: &Vec<String> = &it.actions; } };
const _: () = { fn new(kind: ProblemKind, subject: ProblemSubject, description: impl Into<String>) -> HealthProblem { <HealthProblem>::new(kind, subject, description) } };
const _: () = { fn with_advice(it: HealthProblem, advice: impl Into<String>) -> HealthProblem { <HealthProblem>::with_advice(it, advice) } };
const _: () = { fn caused_by(it: HealthProblem, cause: &str, revision: u64) -> HealthProblem { <HealthProblem>::caused_by(it, cause, revision) } };
const _: () = { fn has_cause<'it>(it: &'it HealthProblem, cause: &Cause) -> bool { <HealthProblem>::has_cause(it, cause) } };
const _: () = { fn lasting(it: HealthProblem, lasted: Duration) -> HealthProblem { <HealthProblem>::lasting(it, lasted) } };
const _: () = { fn since(it: HealthProblem, since_ms: u64) -> HealthProblem { <HealthProblem>::since(it, since_ms) } };
const _: () = { fn dated(it: HealthProblem, now_ms: u64) -> HealthProblem { <HealthProblem>::dated(it, now_ms) } };
const _: () = { fn is<'it>(it: &'it HealthProblem, kind: ProblemKind) -> bool { <HealthProblem>::is(it, kind) } };
const _: () = { fn is_about<'it>(it: &'it HealthProblem, kind: ProblemKind, subject: &ProblemSubject) -> bool { <HealthProblem>::is_about(it, kind, subject) } };

// tidewire_core::health::ProblemKind
use tidewire_core::health::ProblemKind as _;
const _: () = { fn field(it: ProblemKind) { let _: &&'static str = &it.name; } };
const _: () = { fn field(it: ProblemKind) { let _: &ProblemSeverity = &it.severity; } };
const _: () = { fn field(it: ProblemKind) { let _: &bool = &it.blocks_readiness; } };
const _: () = { const fn new(name: &'static str, severity: ProblemSeverity) -> ProblemKind { <ProblemKind>::new(name, severity) } };
const _: () = { const fn blocking_readiness(it: ProblemKind) -> ProblemKind { <ProblemKind>::blocking_readiness(it) } };

// tidewire_core::health::ProblemSeverity
use tidewire_core::health::ProblemSeverity as _;
const _: () = { fn build(it: ProblemSeverity) { let _: ProblemSeverity = ProblemSeverity::Notice; } };
const _: () = { fn build(it: ProblemSeverity) { let _: ProblemSeverity = ProblemSeverity::Degraded; } };
const _: () = { fn build(it: ProblemSeverity) { let _: ProblemSeverity = ProblemSeverity::Failing; } };

// tidewire_core::health::ProblemSubject
use tidewire_core::health::ProblemSubject as _;
const _: () = { fn field(it: ProblemSubject) { let _: &Option<String> = &it.tree; } };
const _: () = { fn field(it: ProblemSubject) { let _: &Option<String> = &it.peer; } };
const _: () = { fn field(it: ProblemSubject) { let _: &Option<String> = &it.direction; } };
const _: () = { fn field(it: ProblemSubject) { let _: &Option<String> = &it.origin; } };
const _: () = { fn field(it: ProblemSubject) { let _: &Option<String> = &it.sink; } };
const _: () = { fn field(it: ProblemSubject) { let _: &Option<String> = &it.source; } };
const _: () = { fn field(it: ProblemSubject) { let _: &Option<String> = &it.consumer; } };
const _: () = { fn field(it: ProblemSubject) { let _: &Option<String> = &it.stream; } };
const _: () = { fn field(it: ProblemSubject) { let _: &Option<String> = &it.node; } };
const _: () = { fn field(it: ProblemSubject) { let _: &Option<String> = &it.component; } };
const _: () = { fn tree(it: ProblemSubject, name: impl Display) -> ProblemSubject { <ProblemSubject>::tree(it, name) } };
const _: () = { fn peer(it: ProblemSubject, name: impl Display) -> ProblemSubject { <ProblemSubject>::peer(it, name) } };
const _: () = { fn direction(it: ProblemSubject, name: impl Display) -> ProblemSubject { <ProblemSubject>::direction(it, name) } };
const _: () = { fn origin(it: ProblemSubject, name: impl Display) -> ProblemSubject { <ProblemSubject>::origin(it, name) } };
const _: () = { fn sink(it: ProblemSubject, name: impl Display) -> ProblemSubject { <ProblemSubject>::sink(it, name) } };
const _: () = { fn source(it: ProblemSubject, name: impl Display) -> ProblemSubject { <ProblemSubject>::source(it, name) } };
const _: () = { fn consumer(it: ProblemSubject, name: impl Display) -> ProblemSubject { <ProblemSubject>::consumer(it, name) } };
const _: () = { fn stream(it: ProblemSubject, name: impl Display) -> ProblemSubject { <ProblemSubject>::stream(it, name) } };
const _: () = { fn node(it: ProblemSubject, name: impl Display) -> ProblemSubject { <ProblemSubject>::node(it, name) } };
const _: () = { fn component(it: ProblemSubject, name: impl Display) -> ProblemSubject { <ProblemSubject>::component(it, name) } };
const _: () = { fn parts<'it>(it: &'it ProblemSubject) -> impl Iterator<Item = (&'static str, &'it str)> { <ProblemSubject>::parts(it) } };
const _: () = { fn includes<'it>(it: &'it ProblemSubject, other: &ProblemSubject) -> bool { <ProblemSubject>::includes(it, other) } };
const _: () = { fn site() -> ProblemSubject { <ProblemSubject>::site() } };
const _: () = { fn of_tree(name: impl Display) -> ProblemSubject { <ProblemSubject>::of_tree(name) } };
use tidewire_core::health::causes as _;
use tidewire_core::health::problem_kinds as _;

// tidewire_core::health::problem_kinds::ALL
use tidewire_core::health::problem_kinds::ALL as _;
const _: &[ProblemKind] = tidewire_core::health::problem_kinds::ALL;

// tidewire_core::health::problem_kinds::BACKUPS_FAILING
use tidewire_core::health::problem_kinds::BACKUPS_FAILING as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::BACKUPS_FAILING;

// tidewire_core::health::problem_kinds::BATCH_INCOMPLETE
use tidewire_core::health::problem_kinds::BATCH_INCOMPLETE as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::BATCH_INCOMPLETE;

// tidewire_core::health::problem_kinds::BATCH_STUCK
use tidewire_core::health::problem_kinds::BATCH_STUCK as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::BATCH_STUCK;

// tidewire_core::health::problem_kinds::BUNDLES_KEPT
use tidewire_core::health::problem_kinds::BUNDLES_KEPT as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::BUNDLES_KEPT;

// tidewire_core::health::problem_kinds::BUNDLES_UNREAD
use tidewire_core::health::problem_kinds::BUNDLES_UNREAD as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::BUNDLES_UNREAD;

// tidewire_core::health::problem_kinds::CATCHING_UP
use tidewire_core::health::problem_kinds::CATCHING_UP as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::CATCHING_UP;

// tidewire_core::health::problem_kinds::CERTIFICATE_EXPIRING
use tidewire_core::health::problem_kinds::CERTIFICATE_EXPIRING as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::CERTIFICATE_EXPIRING;

// tidewire_core::health::problem_kinds::CERTIFICATE_UNUSABLE
use tidewire_core::health::problem_kinds::CERTIFICATE_UNUSABLE as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::CERTIFICATE_UNUSABLE;

// tidewire_core::health::problem_kinds::CHANGE_POSTPONED
use tidewire_core::health::problem_kinds::CHANGE_POSTPONED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::CHANGE_POSTPONED;

// tidewire_core::health::problem_kinds::CHECKPOINTS_FAILING
use tidewire_core::health::problem_kinds::CHECKPOINTS_FAILING as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::CHECKPOINTS_FAILING;

// tidewire_core::health::problem_kinds::CLOCK_DISTRUSTED
use tidewire_core::health::problem_kinds::CLOCK_DISTRUSTED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::CLOCK_DISTRUSTED;

// tidewire_core::health::problem_kinds::CLOCK_NOT_STORED
use tidewire_core::health::problem_kinds::CLOCK_NOT_STORED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::CLOCK_NOT_STORED;

// tidewire_core::health::problem_kinds::CLOCK_SKEWED
use tidewire_core::health::problem_kinds::CLOCK_SKEWED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::CLOCK_SKEWED;

// tidewire_core::health::problem_kinds::CLUSTER_MISSING
use tidewire_core::health::problem_kinds::CLUSTER_MISSING as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::CLUSTER_MISSING;

// tidewire_core::health::problem_kinds::COMPARISONS_FAILING
use tidewire_core::health::problem_kinds::COMPARISONS_FAILING as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::COMPARISONS_FAILING;

// tidewire_core::health::problem_kinds::CONSUMER_FAILING
use tidewire_core::health::problem_kinds::CONSUMER_FAILING as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::CONSUMER_FAILING;

// tidewire_core::health::problem_kinds::CONSUMER_HOME_SEALED
use tidewire_core::health::problem_kinds::CONSUMER_HOME_SEALED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::CONSUMER_HOME_SEALED;

// tidewire_core::health::problem_kinds::CONSUMER_ITEM_FAILING
use tidewire_core::health::problem_kinds::CONSUMER_ITEM_FAILING as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::CONSUMER_ITEM_FAILING;

// tidewire_core::health::problem_kinds::CONSUMER_PAUSED
use tidewire_core::health::problem_kinds::CONSUMER_PAUSED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::CONSUMER_PAUSED;

// tidewire_core::health::problem_kinds::CONSUMER_POSITION_LOST
use tidewire_core::health::problem_kinds::CONSUMER_POSITION_LOST as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::CONSUMER_POSITION_LOST;

// tidewire_core::health::problem_kinds::CONSUMER_RAN_TWICE
use tidewire_core::health::problem_kinds::CONSUMER_RAN_TWICE as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::CONSUMER_RAN_TWICE;

// tidewire_core::health::problem_kinds::CONSUMER_STALLED
use tidewire_core::health::problem_kinds::CONSUMER_STALLED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::CONSUMER_STALLED;

// tidewire_core::health::problem_kinds::DEADLINE_NOT_MERGED
use tidewire_core::health::problem_kinds::DEADLINE_NOT_MERGED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::DEADLINE_NOT_MERGED;

// tidewire_core::health::problem_kinds::DEAD_LETTERS
use tidewire_core::health::problem_kinds::DEAD_LETTERS as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::DEAD_LETTERS;

// tidewire_core::health::problem_kinds::DELETED_KEY_RETURNED
use tidewire_core::health::problem_kinds::DELETED_KEY_RETURNED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::DELETED_KEY_RETURNED;

// tidewire_core::health::problem_kinds::DELETE_SKIPPED
use tidewire_core::health::problem_kinds::DELETE_SKIPPED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::DELETE_SKIPPED;

// tidewire_core::health::problem_kinds::DROPPING_KEYS
use tidewire_core::health::problem_kinds::DROPPING_KEYS as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::DROPPING_KEYS;

// tidewire_core::health::problem_kinds::EVICTION_BLOCKED
use tidewire_core::health::problem_kinds::EVICTION_BLOCKED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::EVICTION_BLOCKED;

// tidewire_core::health::problem_kinds::EXPIRED_EARLY
use tidewire_core::health::problem_kinds::EXPIRED_EARLY as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::EXPIRED_EARLY;

// tidewire_core::health::problem_kinds::FILES_LOST
use tidewire_core::health::problem_kinds::FILES_LOST as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::FILES_LOST;

// tidewire_core::health::problem_kinds::FINISHING_CATCH_UP
use tidewire_core::health::problem_kinds::FINISHING_CATCH_UP as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::FINISHING_CATCH_UP;

// tidewire_core::health::problem_kinds::FRAMES_DAMAGED
use tidewire_core::health::problem_kinds::FRAMES_DAMAGED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::FRAMES_DAMAGED;

// tidewire_core::health::problem_kinds::HOME_NOT_SHARED
use tidewire_core::health::problem_kinds::HOME_NOT_SHARED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::HOME_NOT_SHARED;

// tidewire_core::health::problem_kinds::HOME_SUGGESTED
use tidewire_core::health::problem_kinds::HOME_SUGGESTED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::HOME_SUGGESTED;

// tidewire_core::health::problem_kinds::HOME_WAITING
use tidewire_core::health::problem_kinds::HOME_WAITING as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::HOME_WAITING;

// tidewire_core::health::problem_kinds::INTEREST_NOT_APPLIED
use tidewire_core::health::problem_kinds::INTEREST_NOT_APPLIED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::INTEREST_NOT_APPLIED;

// tidewire_core::health::problem_kinds::KEYSPACE_EVENTS_OFF
use tidewire_core::health::problem_kinds::KEYSPACE_EVENTS_OFF as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::KEYSPACE_EVENTS_OFF;

// tidewire_core::health::problem_kinds::KEYS_DIFFER
use tidewire_core::health::problem_kinds::KEYS_DIFFER as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::KEYS_DIFFER;

// tidewire_core::health::problem_kinds::LEASE_EXPIRED
use tidewire_core::health::problem_kinds::LEASE_EXPIRED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::LEASE_EXPIRED;

// tidewire_core::health::problem_kinds::LINK_REFUSED
use tidewire_core::health::problem_kinds::LINK_REFUSED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::LINK_REFUSED;

// tidewire_core::health::problem_kinds::LINK_STALLED
use tidewire_core::health::problem_kinds::LINK_STALLED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::LINK_STALLED;

// tidewire_core::health::problem_kinds::LISTENER_FAILING
use tidewire_core::health::problem_kinds::LISTENER_FAILING as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::LISTENER_FAILING;

// tidewire_core::health::problem_kinds::LOG_FAILING
use tidewire_core::health::problem_kinds::LOG_FAILING as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::LOG_FAILING;

// tidewire_core::health::problem_kinds::LOG_HELD
use tidewire_core::health::problem_kinds::LOG_HELD as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::LOG_HELD;

// tidewire_core::health::problem_kinds::LOG_RECREATED
use tidewire_core::health::problem_kinds::LOG_RECREATED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::LOG_RECREATED;

// tidewire_core::health::problem_kinds::LOG_SHORTENED
use tidewire_core::health::problem_kinds::LOG_SHORTENED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::LOG_SHORTENED;

// tidewire_core::health::problem_kinds::LOG_TOO_LARGE
use tidewire_core::health::problem_kinds::LOG_TOO_LARGE as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::LOG_TOO_LARGE;

// tidewire_core::health::problem_kinds::LOG_TOO_OLD
use tidewire_core::health::problem_kinds::LOG_TOO_OLD as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::LOG_TOO_OLD;

// tidewire_core::health::problem_kinds::LOG_WENT_BACK
use tidewire_core::health::problem_kinds::LOG_WENT_BACK as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::LOG_WENT_BACK;

// tidewire_core::health::problem_kinds::LOSS_CHECK_UNAVAILABLE
use tidewire_core::health::problem_kinds::LOSS_CHECK_UNAVAILABLE as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::LOSS_CHECK_UNAVAILABLE;

// tidewire_core::health::problem_kinds::MAILBOX_SILENT
use tidewire_core::health::problem_kinds::MAILBOX_SILENT as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::MAILBOX_SILENT;

// tidewire_core::health::problem_kinds::MEMORY_FULL
use tidewire_core::health::problem_kinds::MEMORY_FULL as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::MEMORY_FULL;

// tidewire_core::health::problem_kinds::METADATA_LOST
use tidewire_core::health::problem_kinds::METADATA_LOST as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::METADATA_LOST;

// tidewire_core::health::problem_kinds::NEVER_CAUGHT_UP
use tidewire_core::health::problem_kinds::NEVER_CAUGHT_UP as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::NEVER_CAUGHT_UP;

// tidewire_core::health::problem_kinds::NODE_DUPLICATE
use tidewire_core::health::problem_kinds::NODE_DUPLICATE as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::NODE_DUPLICATE;

// tidewire_core::health::problem_kinds::NODE_UNFIT
use tidewire_core::health::problem_kinds::NODE_UNFIT as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::NODE_UNFIT;

// tidewire_core::health::problem_kinds::NOT_OWNER
use tidewire_core::health::problem_kinds::NOT_OWNER as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::NOT_OWNER;

// tidewire_core::health::problem_kinds::OBSERVER_PANICKED
use tidewire_core::health::problem_kinds::OBSERVER_PANICKED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::OBSERVER_PANICKED;

// tidewire_core::health::problem_kinds::OWNERSHIP_ENDED
use tidewire_core::health::problem_kinds::OWNERSHIP_ENDED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::OWNERSHIP_ENDED;

// tidewire_core::health::problem_kinds::OWNER_UNAVAILABLE
use tidewire_core::health::problem_kinds::OWNER_UNAVAILABLE as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::OWNER_UNAVAILABLE;

// tidewire_core::health::problem_kinds::PARTIALLY_SEEDED
use tidewire_core::health::problem_kinds::PARTIALLY_SEEDED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::PARTIALLY_SEEDED;

// tidewire_core::health::problem_kinds::PEER_INVALID
use tidewire_core::health::problem_kinds::PEER_INVALID as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::PEER_INVALID;

// tidewire_core::health::problem_kinds::REDIS_HOME_UNAVAILABLE
use tidewire_core::health::problem_kinds::REDIS_HOME_UNAVAILABLE as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::REDIS_HOME_UNAVAILABLE;

// tidewire_core::health::problem_kinds::REDIS_SCRIPT_STOPPED
use tidewire_core::health::problem_kinds::REDIS_SCRIPT_STOPPED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::REDIS_SCRIPT_STOPPED;

// tidewire_core::health::problem_kinds::RELOAD_FAILED
use tidewire_core::health::problem_kinds::RELOAD_FAILED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::RELOAD_FAILED;

// tidewire_core::health::problem_kinds::RESEEDING
use tidewire_core::health::problem_kinds::RESEEDING as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::RESEEDING;

// tidewire_core::health::problem_kinds::RESTORE_BLOCKED
use tidewire_core::health::problem_kinds::RESTORE_BLOCKED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::RESTORE_BLOCKED;

// tidewire_core::health::problem_kinds::RESTORING
use tidewire_core::health::problem_kinds::RESTORING as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::RESTORING;

// tidewire_core::health::problem_kinds::RETIRED
use tidewire_core::health::problem_kinds::RETIRED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::RETIRED;

// tidewire_core::health::problem_kinds::RETIRED_WRITES_MISSING
use tidewire_core::health::problem_kinds::RETIRED_WRITES_MISSING as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::RETIRED_WRITES_MISSING;

// tidewire_core::health::problem_kinds::RETIRED_WRITES_NEED_SEED
use tidewire_core::health::problem_kinds::RETIRED_WRITES_NEED_SEED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::RETIRED_WRITES_NEED_SEED;

// tidewire_core::health::problem_kinds::RETIRED_WRITES_UNAVAILABLE
use tidewire_core::health::problem_kinds::RETIRED_WRITES_UNAVAILABLE as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::RETIRED_WRITES_UNAVAILABLE;

// tidewire_core::health::problem_kinds::RETIREMENT_DISPUTED
use tidewire_core::health::problem_kinds::RETIREMENT_DISPUTED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::RETIREMENT_DISPUTED;

// tidewire_core::health::problem_kinds::RETIREMENT_FAILING
use tidewire_core::health::problem_kinds::RETIREMENT_FAILING as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::RETIREMENT_FAILING;

// tidewire_core::health::problem_kinds::RETIREMENT_STALLED
use tidewire_core::health::problem_kinds::RETIREMENT_STALLED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::RETIREMENT_STALLED;

// tidewire_core::health::problem_kinds::RIVAL_HOMES
use tidewire_core::health::problem_kinds::RIVAL_HOMES as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::RIVAL_HOMES;

// tidewire_core::health::problem_kinds::SAGA_ENDED_TWICE
use tidewire_core::health::problem_kinds::SAGA_ENDED_TWICE as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::SAGA_ENDED_TWICE;

// tidewire_core::health::problem_kinds::SEED_LACKED_KEYS
use tidewire_core::health::problem_kinds::SEED_LACKED_KEYS as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::SEED_LACKED_KEYS;

// tidewire_core::health::problem_kinds::SHUTTING_DOWN
use tidewire_core::health::problem_kinds::SHUTTING_DOWN as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::SHUTTING_DOWN;

// tidewire_core::health::problem_kinds::SINK_CANNOT_READ
use tidewire_core::health::problem_kinds::SINK_CANNOT_READ as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::SINK_CANNOT_READ;

// tidewire_core::health::problem_kinds::SINK_DEAD_LETTERS
use tidewire_core::health::problem_kinds::SINK_DEAD_LETTERS as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::SINK_DEAD_LETTERS;

// tidewire_core::health::problem_kinds::SINK_FAILING
use tidewire_core::health::problem_kinds::SINK_FAILING as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::SINK_FAILING;

// tidewire_core::health::problem_kinds::SINK_FAILOVER_BLOCKED
use tidewire_core::health::problem_kinds::SINK_FAILOVER_BLOCKED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::SINK_FAILOVER_BLOCKED;

// tidewire_core::health::problem_kinds::SINK_HALTED
use tidewire_core::health::problem_kinds::SINK_HALTED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::SINK_HALTED;

// tidewire_core::health::problem_kinds::SINK_INCOMPLETE
use tidewire_core::health::problem_kinds::SINK_INCOMPLETE as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::SINK_INCOMPLETE;

// tidewire_core::health::problem_kinds::SINK_LACKS_REPLICAS
use tidewire_core::health::problem_kinds::SINK_LACKS_REPLICAS as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::SINK_LACKS_REPLICAS;

// tidewire_core::health::problem_kinds::SINK_LATE_WRITES
use tidewire_core::health::problem_kinds::SINK_LATE_WRITES as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::SINK_LATE_WRITES;

// tidewire_core::health::problem_kinds::SINK_MAY_DIFFER
use tidewire_core::health::problem_kinds::SINK_MAY_DIFFER as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::SINK_MAY_DIFFER;

// tidewire_core::health::problem_kinds::SINK_OWNER_UNREACHABLE
use tidewire_core::health::problem_kinds::SINK_OWNER_UNREACHABLE as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::SINK_OWNER_UNREACHABLE;

// tidewire_core::health::problem_kinds::SINK_SLOWED
use tidewire_core::health::problem_kinds::SINK_SLOWED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::SINK_SLOWED;

// tidewire_core::health::problem_kinds::SINK_STALLED
use tidewire_core::health::problem_kinds::SINK_STALLED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::SINK_STALLED;

// tidewire_core::health::problem_kinds::SINK_UNRESPONSIVE
use tidewire_core::health::problem_kinds::SINK_UNRESPONSIVE as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::SINK_UNRESPONSIVE;

// tidewire_core::health::problem_kinds::SINK_WAITING
use tidewire_core::health::problem_kinds::SINK_WAITING as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::SINK_WAITING;

// tidewire_core::health::problem_kinds::SITE_DUPLICATE
use tidewire_core::health::problem_kinds::SITE_DUPLICATE as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::SITE_DUPLICATE;

// tidewire_core::health::problem_kinds::SITE_NAMES_NOT_STORED
use tidewire_core::health::problem_kinds::SITE_NAMES_NOT_STORED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::SITE_NAMES_NOT_STORED;

// tidewire_core::health::problem_kinds::SNAPSHOTS_FAILING
use tidewire_core::health::problem_kinds::SNAPSHOTS_FAILING as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::SNAPSHOTS_FAILING;

// tidewire_core::health::problem_kinds::SOURCE_DISCARDED_ROWS
use tidewire_core::health::problem_kinds::SOURCE_DISCARDED_ROWS as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::SOURCE_DISCARDED_ROWS;

// tidewire_core::health::problem_kinds::SOURCE_DIVERGED
use tidewire_core::health::problem_kinds::SOURCE_DIVERGED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::SOURCE_DIVERGED;

// tidewire_core::health::problem_kinds::SOURCE_HALTED
use tidewire_core::health::problem_kinds::SOURCE_HALTED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::SOURCE_HALTED;

// tidewire_core::health::problem_kinds::SOURCE_STALLED
use tidewire_core::health::problem_kinds::SOURCE_STALLED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::SOURCE_STALLED;

// tidewire_core::health::problem_kinds::STANDBY_FAILING
use tidewire_core::health::problem_kinds::STANDBY_FAILING as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::STANDBY_FAILING;

// tidewire_core::health::problem_kinds::STANDBY_SETTINGS_DIFFER
use tidewire_core::health::problem_kinds::STANDBY_SETTINGS_DIFFER as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::STANDBY_SETTINGS_DIFFER;

// tidewire_core::health::problem_kinds::STANDBY_VERSION_DIFFERS
use tidewire_core::health::problem_kinds::STANDBY_VERSION_DIFFERS as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::STANDBY_VERSION_DIFFERS;

// tidewire_core::health::problem_kinds::STARTING
use tidewire_core::health::problem_kinds::STARTING as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::STARTING;

// tidewire_core::health::problem_kinds::STORE_FAILING
use tidewire_core::health::problem_kinds::STORE_FAILING as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::STORE_FAILING;

// tidewire_core::health::problem_kinds::STORE_LOST_OBJECTS
use tidewire_core::health::problem_kinds::STORE_LOST_OBJECTS as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::STORE_LOST_OBJECTS;

// tidewire_core::health::problem_kinds::STORE_NOT_SYNCHRONOUS
use tidewire_core::health::problem_kinds::STORE_NOT_SYNCHRONOUS as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::STORE_NOT_SYNCHRONOUS;

// tidewire_core::health::problem_kinds::STREAM_HOME_SEALED
use tidewire_core::health::problem_kinds::STREAM_HOME_SEALED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::STREAM_HOME_SEALED;

// tidewire_core::health::problem_kinds::STREAM_KEY_MISSING
use tidewire_core::health::problem_kinds::STREAM_KEY_MISSING as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::STREAM_KEY_MISSING;

// tidewire_core::health::problem_kinds::STREAM_KEY_OVERWRITTEN
use tidewire_core::health::problem_kinds::STREAM_KEY_OVERWRITTEN as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::STREAM_KEY_OVERWRITTEN;

// tidewire_core::health::problem_kinds::STREAM_NOT_RENEWED
use tidewire_core::health::problem_kinds::STREAM_NOT_RENEWED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::STREAM_NOT_RENEWED;

// tidewire_core::health::problem_kinds::STREAM_PARTLY_LOADED
use tidewire_core::health::problem_kinds::STREAM_PARTLY_LOADED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::STREAM_PARTLY_LOADED;

// tidewire_core::health::problem_kinds::STREAM_ROLLED_BACK
use tidewire_core::health::problem_kinds::STREAM_ROLLED_BACK as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::STREAM_ROLLED_BACK;

// tidewire_core::health::problem_kinds::STREAM_RULE_FAILING
use tidewire_core::health::problem_kinds::STREAM_RULE_FAILING as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::STREAM_RULE_FAILING;

// tidewire_core::health::problem_kinds::STREAM_TRIM_STALLED
use tidewire_core::health::problem_kinds::STREAM_TRIM_STALLED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::STREAM_TRIM_STALLED;

// tidewire_core::health::problem_kinds::TAKEOVER_FAILING
use tidewire_core::health::problem_kinds::TAKEOVER_FAILING as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::TAKEOVER_FAILING;

// tidewire_core::health::problem_kinds::TASK_PANICKED
use tidewire_core::health::problem_kinds::TASK_PANICKED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::TASK_PANICKED;

// tidewire_core::health::problem_kinds::TOMBSTONES_KEPT
use tidewire_core::health::problem_kinds::TOMBSTONES_KEPT as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::TOMBSTONES_KEPT;

// tidewire_core::health::problem_kinds::TOO_MANY_VALUE_FILES
use tidewire_core::health::problem_kinds::TOO_MANY_VALUE_FILES as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::TOO_MANY_VALUE_FILES;

// tidewire_core::health::problem_kinds::TRANSPORT_UNREACHABLE
use tidewire_core::health::problem_kinds::TRANSPORT_UNREACHABLE as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::TRANSPORT_UNREACHABLE;

// tidewire_core::health::problem_kinds::TREE_DAMAGED
use tidewire_core::health::problem_kinds::TREE_DAMAGED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::TREE_DAMAGED;

// tidewire_core::health::problem_kinds::UNKNOWN_CALLER
use tidewire_core::health::problem_kinds::UNKNOWN_CALLER as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::UNKNOWN_CALLER;

// tidewire_core::health::problem_kinds::VALUES_DAMAGED
use tidewire_core::health::problem_kinds::VALUES_DAMAGED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::VALUES_DAMAGED;

// tidewire_core::health::problem_kinds::VALUE_DISK_FULL
use tidewire_core::health::problem_kinds::VALUE_DISK_FULL as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::VALUE_DISK_FULL;

// tidewire_core::health::problem_kinds::VALUE_FILES_FAILING
use tidewire_core::health::problem_kinds::VALUE_FILES_FAILING as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::VALUE_FILES_FAILING;

// tidewire_core::health::problem_kinds::WEBHOOK_FAILING
use tidewire_core::health::problem_kinds::WEBHOOK_FAILING as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::WEBHOOK_FAILING;

// tidewire_core::health::problem_kinds::WRITES_DROPPED
use tidewire_core::health::problem_kinds::WRITES_DROPPED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::WRITES_DROPPED;

// tidewire_core::health::problem_kinds::WRITES_HELD_BACK
use tidewire_core::health::problem_kinds::WRITES_HELD_BACK as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::WRITES_HELD_BACK;

// tidewire_core::health::problem_kinds::WRITES_MISSING
use tidewire_core::health::problem_kinds::WRITES_MISSING as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::WRITES_MISSING;

// tidewire_core::health::problem_kinds::WRITES_STALLED
use tidewire_core::health::problem_kinds::WRITES_STALLED as _;
const _: ProblemKind = tidewire_core::health::problem_kinds::WRITES_STALLED;
use tidewire_core::id as _;

// tidewire_core::id::BootId
use tidewire_core::id::BootId as _;
const _: () = { fn constant() { let _: BootId = <BootId>::ZERO; } };
const _: () = { const fn new(raw: u64) -> BootId { <BootId>::new(raw) } };
const _: () = { const fn get(it: BootId) -> u64 { <BootId>::get(it) } };

// tidewire_core::id::ClusterId
use tidewire_core::id::ClusterId as _;
const _: () = { fn new(name: impl AsRef<str>) -> Result<ClusterId, tidewire_core::error::Error> { <ClusterId>::new(name) } };
const _: () = { fn as_str<'it>(it: &'it ClusterId) -> &'it str { <ClusterId>::as_str(it) } };
const _: () = { fn tag<'it>(it: &'it ClusterId) -> OriginTag { <ClusterId>::tag(it) } };

// tidewire_core::id::Dot
use tidewire_core::id::Dot as _;
const _: () = { fn field(it: Dot) { let _: &OriginTag = &it.origin; } };
const _: () = { fn field(it: Dot) { let _: &Incarnation = &it.incarnation; } };
const _: () = { fn field(it: Dot) { let _: &PartitionId = &it.partition; } };
const _: () = { fn field(it: Dot) { let _: &Offset = &it.offset; } };
const _: () = { fn build(it: Dot) { let _: Dot = Dot { origin: crate::any::<OriginTag>(), incarnation: crate::any::<Incarnation>(), partition: crate::any::<PartitionId>(), offset: crate::any::<Offset>() }; } };

// tidewire_core::id::Epoch
use tidewire_core::id::Epoch as _;
const _: () = { fn constant() { let _: Epoch = <Epoch>::ZERO; } };
const _: () = { const fn new(raw: u64) -> Epoch { <Epoch>::new(raw) } };
const _: () = { const fn get(it: Epoch) -> u64 { <Epoch>::get(it) } };

// tidewire_core::id::GroupSequence
use tidewire_core::id::GroupSequence as _;
const _: () = { fn constant() { let _: GroupSequence = <GroupSequence>::ZERO; } };
const _: () = { const fn new(raw: u64) -> GroupSequence { <GroupSequence>::new(raw) } };
const _: () = { const fn get(it: GroupSequence) -> u64 { <GroupSequence>::get(it) } };
const _: () = { const fn next(it: GroupSequence) -> GroupSequence { <GroupSequence>::next(it) } };
const _: () = { const fn advanced(it: GroupSequence, count: u64) -> GroupSequence { <GroupSequence>::advanced(it, count) } };
const _: () = { const fn since(it: GroupSequence, earlier: GroupSequence) -> u64 { <GroupSequence>::since(it, earlier) } };

// tidewire_core::id::Hlc
use tidewire_core::id::Hlc as _;
const _: () = { fn constant() { let _: Hlc = <Hlc>::ZERO; } };
const _: () = { fn constant() { let _: Hlc = <Hlc>::MAX; } };
const _: () = { const fn new(raw: u64) -> Hlc { <Hlc>::new(raw) } };
const _: () = { const fn get(it: Hlc) -> u64 { <Hlc>::get(it) } };
const _: () = { const fn from_millis(millis: u64) -> Hlc { <Hlc>::from_millis(millis) } };
const _: () = { const fn millis(it: Hlc) -> u64 { <Hlc>::millis(it) } };
const _: () = { const fn next(it: Hlc) -> Hlc { <Hlc>::next(it) } };

// tidewire_core::id::Incarnation
use tidewire_core::id::Incarnation as _;
const _: () = { fn constant() { let _: Incarnation = <Incarnation>::ZERO; } };
const _: () = { const fn new(raw: u64) -> Incarnation { <Incarnation>::new(raw) } };
const _: () = { const fn get(it: Incarnation) -> u64 { <Incarnation>::get(it) } };

// tidewire_core::id::Lsn
use tidewire_core::id::Lsn as _;
const _: () = { fn constant() { let _: Lsn = <Lsn>::ZERO; } };
const _: () = { const fn new(raw: u64) -> Lsn { <Lsn>::new(raw) } };
const _: () = { const fn get(it: Lsn) -> u64 { <Lsn>::get(it) } };
const _: () = { const fn next(it: Lsn) -> Lsn { <Lsn>::next(it) } };
const _: () = { const fn advanced(it: Lsn, count: u64) -> Lsn { <Lsn>::advanced(it, count) } };
const _: () = { const fn since(it: Lsn, earlier: Lsn) -> u64 { <Lsn>::since(it, earlier) } };

// tidewire_core::id::Offset
use tidewire_core::id::Offset as _;
const _: () = { fn constant() { let _: Offset = <Offset>::ZERO; } };
const _: () = { const fn new(raw: u64) -> Offset { <Offset>::new(raw) } };
const _: () = { const fn get(it: Offset) -> u64 { <Offset>::get(it) } };
const _: () = { const fn next(it: Offset) -> Offset { <Offset>::next(it) } };
const _: () = { const fn advanced(it: Offset, count: u64) -> Offset { <Offset>::advanced(it, count) } };
const _: () = { const fn since(it: Offset, earlier: Offset) -> u64 { <Offset>::since(it, earlier) } };

// tidewire_core::id::OriginTag
use tidewire_core::id::OriginTag as _;
const _: () = { fn constant() { let _: OriginTag = <OriginTag>::ZERO; } };
const _: () = { const fn new(raw: u64) -> OriginTag { <OriginTag>::new(raw) } };
const _: () = { const fn get(it: OriginTag) -> u64 { <OriginTag>::get(it) } };

// tidewire_core::id::PageId
use tidewire_core::id::PageId as _;
const _: () = { fn constant() { let _: PageId = <PageId>::ZERO; } };
const _: () = { const fn new(raw: u64) -> PageId { <PageId>::new(raw) } };
const _: () = { const fn get(it: PageId) -> u64 { <PageId>::get(it) } };
const _: () = { const fn next(it: PageId) -> PageId { <PageId>::next(it) } };
const _: () = { const fn advanced(it: PageId, count: u64) -> PageId { <PageId>::advanced(it, count) } };
const _: () = { const fn since(it: PageId, earlier: PageId) -> u64 { <PageId>::since(it, earlier) } };

// tidewire_core::id::PartitionId
use tidewire_core::id::PartitionId as _;
const _: () = { fn constant() { let _: PartitionId = <PartitionId>::ZERO; } };
const _: () = { const fn new(raw: u16) -> PartitionId { <PartitionId>::new(raw) } };
const _: () = { const fn get(it: PartitionId) -> u16 { <PartitionId>::get(it) } };
const _: () = { fn of(key: &[u8], partitions: u16) -> PartitionId { <PartitionId>::of(key, partitions) } };
const _: () = { const fn index(it: PartitionId) -> usize { <PartitionId>::index(it) } };

// tidewire_core::id::ReaderName
use tidewire_core::id::ReaderName as _;
const _: () = { fn new(name: impl AsRef<str>) -> Result<ReaderName, tidewire_core::error::Error> { <ReaderName>::new(name) } };
const _: () = { fn as_str<'it>(it: &'it ReaderName) -> &'it str { <ReaderName>::as_str(it) } };

// tidewire_core::id::SeedNumber
use tidewire_core::id::SeedNumber as _;
const _: () = { fn constant() { let _: SeedNumber = <SeedNumber>::ZERO; } };
const _: () = { const fn new(raw: u64) -> SeedNumber { <SeedNumber>::new(raw) } };
const _: () = { const fn get(it: SeedNumber) -> u64 { <SeedNumber>::get(it) } };
const _: () = { const fn next(it: SeedNumber) -> SeedNumber { <SeedNumber>::next(it) } };
const _: () = { const fn advanced(it: SeedNumber, count: u64) -> SeedNumber { <SeedNumber>::advanced(it, count) } };
const _: () = { const fn since(it: SeedNumber, earlier: SeedNumber) -> u64 { <SeedNumber>::since(it, earlier) } };

// tidewire_core::id::SessionNumber
use tidewire_core::id::SessionNumber as _;
const _: () = { fn constant() { let _: SessionNumber = <SessionNumber>::ZERO; } };
const _: () = { const fn new(raw: u64) -> SessionNumber { <SessionNumber>::new(raw) } };
const _: () = { const fn get(it: SessionNumber) -> u64 { <SessionNumber>::get(it) } };

// tidewire_core::id::SinkInstance
use tidewire_core::id::SinkInstance as _;
const _: () = { fn constant() { let _: SinkInstance = <SinkInstance>::ZERO; } };
const _: () = { const fn new(raw: u64) -> SinkInstance { <SinkInstance>::new(raw) } };
const _: () = { const fn get(it: SinkInstance) -> u64 { <SinkInstance>::get(it) } };

// tidewire_core::id::SinkName
use tidewire_core::id::SinkName as _;
const _: () = { fn new(name: impl AsRef<str>) -> Result<SinkName, tidewire_core::error::Error> { <SinkName>::new(name) } };
const _: () = { fn as_str<'it>(it: &'it SinkName) -> &'it str { <SinkName>::as_str(it) } };

// tidewire_core::id::TreeName
use tidewire_core::id::TreeName as _;
const _: () = { fn new(name: impl AsRef<str>) -> Result<TreeName, tidewire_core::error::Error> { <TreeName>::new(name) } };
const _: () = { fn as_str<'it>(it: &'it TreeName) -> &'it str { <TreeName>::as_str(it) } };
const _: () = { fn tag<'it>(it: &'it TreeName) -> TreeTag { <TreeName>::tag(it) } };

// tidewire_core::id::TreeTag
use tidewire_core::id::TreeTag as _;
const _: () = { fn constant() { let _: TreeTag = <TreeTag>::ZERO; } };
const _: () = { const fn new(raw: u64) -> TreeTag { <TreeTag>::new(raw) } };
const _: () = { const fn get(it: TreeTag) -> u64 { <TreeTag>::get(it) } };
const _: () = { fn of(name: &str) -> TreeTag { <TreeTag>::of(name) } };
const _: () = { fn placeholder(it: TreeTag) -> String { <TreeTag>::placeholder(it) } };

// tidewire_core::id::Version
use tidewire_core::id::Version as _;
const _: () = { fn field(it: Version) { let _: &Hlc = &it.hlc; } };
const _: () = { fn field(it: Version) { let _: &OriginTag = &it.origin; } };
const _: () = { fn build(it: Version) { let _: Version = Version { hlc: crate::any::<Hlc>(), origin: crate::any::<OriginTag>() }; } };
use tidewire_core::latest as _;

// tidewire_core::latest::Follower
use tidewire_core::latest::Follower as _;
const _: () = { fn peek<'it, T: Clone>(it: &'it Follower<T>) -> T { <Follower<T>>::peek(it) } };
const _: () = { fn mark_seen<'it, T: Clone>(it: &'it mut Follower<T>) { <Follower<T>>::mark_seen(it) } };
const _: () = { fn get<'it, T: Clone>(it: &'it mut Follower<T>) -> T { <Follower<T>>::get(it) } };
const _: () = { fn get_and_mark_seen<'it, T: Clone>(it: &'it mut Follower<T>) -> T { <Follower<T>>::get_and_mark_seen(it) } };
const _: () = { fn changed<'it, T: Clone + Send + Sync>(it: &'it Follower<T>) { crate::sent(<Follower<T>>::changed(it)) } };

// tidewire_core::latest::Latest
use tidewire_core::latest::Latest as _;
const _: () = { fn new<T: Clone>(value: T) -> Latest<T> { <Latest<T>>::new(value) } };
const _: () = { fn get<'it, T: Clone>(it: &'it Latest<T>) -> T { <Latest<T>>::get(it) } };
const _: () = { fn is_awaited<'it, T: Clone>(it: &'it Latest<T>) -> bool { <Latest<T>>::is_awaited(it) } };
const _: () = { fn modify<'it, T: Clone>(it: &'it Latest<T>, change: impl FnOnce(&mut T)) { <Latest<T>>::modify(it, change) } };
const _: () = { fn set<'it, T: Clone>(it: &'it Latest<T>, value: T) { <Latest<T>>::set(it, value) } };
const _: () = { fn follow<'it, T: Clone>(it: &'it Latest<T>) -> Follower<T> { <Latest<T>>::follow(it) } };
use tidewire_core::limits as _;

// tidewire_core::limits::BLOCK_BYTES
use tidewire_core::limits::BLOCK_BYTES as _;
const _: usize = tidewire_core::limits::BLOCK_BYTES;

// tidewire_core::limits::DEFAULT_PARTITIONS
use tidewire_core::limits::DEFAULT_PARTITIONS as _;
const _: u16 = tidewire_core::limits::DEFAULT_PARTITIONS;
use tidewire_core::limits::LimitOverrides as _;

// tidewire_core::limits::Limits
use tidewire_core::limits::Limits as _;
const _: () = { fn field(it: Limits) { let _: &usize = &it.max_record_bytes; } };
const _: () = { fn field(it: Limits) { let _: &usize = &it.pending_bytes; } };
const _: () = { fn field(it: Limits) { let _: &usize = &it.pending_records; } };
const _: () = { fn field(it: Limits) { let _: &Duration = &it.commit_deadline; } };
const _: () = { fn field(it: Limits) { let _: &Duration = &it.drain_budget; } };
const _: () = { fn field(it: Limits) { let _: &Duration = &it.max_clock_skew; } };
const _: () = { fn field(it: Limits) { let _: &usize = &it.recent_bytes; } };
const _: () = { fn field(it: Limits) { let _: &usize = &it.read_bytes; } };
const _: () = { fn field(it: Limits) { let _: &u64 = &it.read_piece_bytes; } };
const _: () = { fn field(it: Limits) { let _: &usize = &it.parallel_read_bytes; } };
const _: () = { fn field(it: Limits) { let _: &u64 = &it.index_interval_bytes; } };
const _: () = { fn field(it: Limits) { let _: &u64 = &it.segment_bytes_min; } };
const _: () = { fn field(it: Limits) { let _: &u64 = &it.segment_bytes_max; } };
const _: () = { fn field(it: Limits) { let _: &usize = &it.fill_slice_bytes; } };
const _: () = { fn field(it: Limits) { let _: &usize = &it.fill_below_bytes; } };
const _: () = { fn field(it: Limits) { let _: &u64 = &it.fill_bytes_per_second; } };
const _: () = { fn field(it: Limits) { let _: &usize = &it.intents_bytes; } };
const _: () = { fn field(it: Limits) { let _: &usize = &it.range_delete_keys; } };
const _: () = { fn field(it: Limits) { let _: &Duration = &it.lease_ttl; } };
const _: () = { fn field(it: Limits) { let _: &u64 = &it.snapshot_log_bytes; } };
const _: () = { fn field(it: Limits) { let _: &u64 = &it.snapshot_stop_bytes; } };
const _: () = { fn field(it: Limits) { let _: &u64 = &it.snapshot_stop_records; } };
const _: () = { fn field(it: Limits) { let _: &Duration = &it.snapshot_interval; } };
const _: () = { fn field(it: Limits) { let _: &u64 = &it.snapshot_records; } };
const _: () = { fn field(it: Limits) { let _: &Duration = &it.replay_save_interval; } };
const _: () = { fn field(it: Limits) { let _: &usize = &it.snapshot_chunk_bytes; } };
const _: () = { fn field(it: Limits) { let _: &u64 = &it.snapshot_bytes_per_second; } };
const _: () = { fn field(it: Limits) { let _: &Duration = &it.snapshot_pause; } };
const _: () = { fn field(it: Limits) { let _: &Duration = &it.gc_floor; } };
const _: () = { fn field(it: Limits) { let _: &Duration = &it.gc_ceiling; } };
const _: () = { fn field(it: Limits) { let _: &Duration = &it.wal_retention; } };
const _: () = { fn field(it: Limits) { let _: &u64 = &it.wal_max_bytes; } };
const _: () = { fn field(it: Limits) { let _: &Duration = &it.relay_after; } };
const _: () = { fn field(it: Limits) { let _: &u64 = &it.apply_buffer_bytes; } };
const _: () = { fn field(it: Limits) { let _: &Duration = &it.reap_after; } };
const _: () = { fn field(it: Limits) { let _: &usize = &it.reap_slots; } };
const _: () = { fn field(it: Limits) { let _: &u64 = &it.stream_bytes; } };
const _: () = { fn field(it: Limits) { let _: &Vec<StreamRule> = &it.stream_rules; } };
const _: () = { fn field(it: Limits) { let _: &bool = &it.values_on_disk; } };
const _: () = { fn field(it: Limits) { let _: &u64 = &it.value_buffer_bytes; } };
const _: () = { fn field(it: Limits) { let _: &u64 = &it.value_file_bytes; } };
const _: () = { fn field(it: Limits) { let _: &u64 = &it.value_garbage_bytes; } };
const _: () = { fn field(it: Limits) { let _: &u64 = &it.value_reserve_bytes; } };
const _: () = { fn field(it: Limits) { let _: &Duration = &it.value_check_interval; } };
const _: () = { fn field(it: Limits) { let _: &Duration = &it.linger; } };
const _: () = { fn field(it: Limits) { let _: &Arc<MemoryBound> = &it.memory; } };
const _: () = { fn field(it: Limits) { let _: &Arc<LimitOverrides> = &it.overrides; } };
const _: () = { fn update(it: Limits) { let _ = Limits { ..it }; } };
const _: () = { fn commit_deadline<'it>(it: &'it Limits) -> Duration { <Limits>::commit_deadline(it) } };
const _: () = { fn drain_budget<'it>(it: &'it Limits) -> Duration { <Limits>::drain_budget(it) } };
const _: () = { fn max_clock_skew<'it>(it: &'it Limits) -> Duration { <Limits>::max_clock_skew(it) } };
const _: () = { fn relay_after<'it>(it: &'it Limits) -> Duration { <Limits>::relay_after(it) } };
const _: () = { fn range_delete_keys<'it>(it: &'it Limits) -> usize { <Limits>::range_delete_keys(it) } };
const _: () = { fn lease_ttl<'it>(it: &'it Limits) -> Duration { <Limits>::lease_ttl(it) } };
const _: () = { fn segment_bytes_min<'it>(it: &'it Limits) -> u64 { <Limits>::segment_bytes_min(it) } };
const _: () = { fn segment_bytes_max<'it>(it: &'it Limits) -> u64 { <Limits>::segment_bytes_max(it) } };
const _: () = { fn recent_bytes<'it>(it: &'it Limits) -> usize { <Limits>::recent_bytes(it) } };
const _: () = { fn linger<'it>(it: &'it Limits) -> Duration { <Limits>::linger(it) } };
const _: () = { fn wal_retention<'it>(it: &'it Limits) -> Duration { <Limits>::wal_retention(it) } };
const _: () = { fn wal_max_bytes<'it>(it: &'it Limits) -> u64 { <Limits>::wal_max_bytes(it) } };
const _: () = { fn gc_floor<'it>(it: &'it Limits) -> Duration { <Limits>::gc_floor(it) } };
const _: () = { fn gc_ceiling<'it>(it: &'it Limits) -> Duration { <Limits>::gc_ceiling(it) } };
const _: () = { fn snapshot_interval<'it>(it: &'it Limits) -> Duration { <Limits>::snapshot_interval(it) } };
const _: () = { fn snapshot_records<'it>(it: &'it Limits) -> u64 { <Limits>::snapshot_records(it) } };
const _: () = { fn tiny() -> Limits { <Limits>::tiny() } };

// tidewire_core::limits::MAX_ATTACHMENTS
use tidewire_core::limits::MAX_ATTACHMENTS as _;
const _: usize = tidewire_core::limits::MAX_ATTACHMENTS;

// tidewire_core::limits::MAX_ATTACHMENT_BYTES
use tidewire_core::limits::MAX_ATTACHMENT_BYTES as _;
const _: usize = tidewire_core::limits::MAX_ATTACHMENT_BYTES;

// tidewire_core::limits::MAX_BATCH_OPERATIONS
use tidewire_core::limits::MAX_BATCH_OPERATIONS as _;
const _: usize = tidewire_core::limits::MAX_BATCH_OPERATIONS;
use tidewire_core::limits::MAX_BATCH_TREES as _;

// tidewire_core::limits::MAX_ELEMENT_BYTES
use tidewire_core::limits::MAX_ELEMENT_BYTES as _;
const _: usize = tidewire_core::limits::MAX_ELEMENT_BYTES;

// tidewire_core::limits::MAX_GROUPS_IN_FLIGHT
use tidewire_core::limits::MAX_GROUPS_IN_FLIGHT as _;
const _: usize = tidewire_core::limits::MAX_GROUPS_IN_FLIGHT;

// tidewire_core::limits::MAX_GROUP_FRAMES
use tidewire_core::limits::MAX_GROUP_FRAMES as _;
const _: usize = tidewire_core::limits::MAX_GROUP_FRAMES;

// tidewire_core::limits::MAX_INTEREST_BYTES
use tidewire_core::limits::MAX_INTEREST_BYTES as _;
const _: usize = tidewire_core::limits::MAX_INTEREST_BYTES;

// tidewire_core::limits::MAX_INTEREST_PREFIXES
use tidewire_core::limits::MAX_INTEREST_PREFIXES as _;
const _: usize = tidewire_core::limits::MAX_INTEREST_PREFIXES;

// tidewire_core::limits::MAX_KEY_BYTES
use tidewire_core::limits::MAX_KEY_BYTES as _;
const _: usize = tidewire_core::limits::MAX_KEY_BYTES;

// tidewire_core::limits::MAX_KNOWN_CLUSTERS
use tidewire_core::limits::MAX_KNOWN_CLUSTERS as _;
const _: usize = tidewire_core::limits::MAX_KNOWN_CLUSTERS;

// tidewire_core::limits::MAX_NAME_BYTES
use tidewire_core::limits::MAX_NAME_BYTES as _;
const _: usize = tidewire_core::limits::MAX_NAME_BYTES;

// tidewire_core::limits::MAX_OPEN_SAGAS
use tidewire_core::limits::MAX_OPEN_SAGAS as _;
const _: u64 = tidewire_core::limits::MAX_OPEN_SAGAS;

// tidewire_core::limits::MAX_PARTITIONS
use tidewire_core::limits::MAX_PARTITIONS as _;
const _: u16 = tidewire_core::limits::MAX_PARTITIONS;

// tidewire_core::limits::MAX_RECORD_BYTES_CEILING
use tidewire_core::limits::MAX_RECORD_BYTES_CEILING as _;
const _: usize = tidewire_core::limits::MAX_RECORD_BYTES_CEILING;

// tidewire_core::limits::MAX_SAGA_NAME_BYTES
use tidewire_core::limits::MAX_SAGA_NAME_BYTES as _;
const _: usize = tidewire_core::limits::MAX_SAGA_NAME_BYTES;

// tidewire_core::limits::MAX_SAGA_STEPS
use tidewire_core::limits::MAX_SAGA_STEPS as _;
const _: usize = tidewire_core::limits::MAX_SAGA_STEPS;

// tidewire_core::limits::MAX_SAGA_TIMEOUT
use tidewire_core::limits::MAX_SAGA_TIMEOUT as _;
const _: Duration = tidewire_core::limits::MAX_SAGA_TIMEOUT;

// tidewire_core::limits::MAX_SINK_STATE_BYTES
use tidewire_core::limits::MAX_SINK_STATE_BYTES as _;
const _: usize = tidewire_core::limits::MAX_SINK_STATE_BYTES;

// tidewire_core::limits::MemoryBound
use tidewire_core::limits::MemoryBound as _;
const _: () = { fn new(most: u64, usage: fn() -> Option<u64>) -> MemoryBound { <MemoryBound>::new(most, usage) } };
const _: () = { fn with_ceiling(it: MemoryBound, ceiling: u64) -> MemoryBound { <MemoryBound>::with_ceiling(it, ceiling) } };
const _: () = { fn including_plain_trees(it: MemoryBound) -> MemoryBound { <MemoryBound>::including_plain_trees(it) } };
const _: () = { fn most<'it>(it: &'it MemoryBound) -> u64 { <MemoryBound>::most(it) } };
const _: () = { fn resize<'it>(it: &'it MemoryBound, wanted: &MemoryBound) { <MemoryBound>::resize(it, wanted) } };
const _: () = { fn usage<'it>(it: &'it MemoryBound) -> Option<u64> { <MemoryBound>::usage(it) } };
const _: () = { fn look<'it>(it: &'it MemoryBound) -> u64 { <MemoryBound>::look(it) } };
const _: () = { fn refuses<'it>(it: &'it MemoryBound, bytes: u64) -> Option<String> { <MemoryBound>::refuses(it, bytes) } };

// tidewire_core::limits::SAGA_OUTCOME_MILLIS
use tidewire_core::limits::SAGA_OUTCOME_MILLIS as _;
const _: u64 = tidewire_core::limits::SAGA_OUTCOME_MILLIS;

// tidewire_core::limits::StreamRule
use tidewire_core::limits::StreamRule as _;
const _: () = { fn field(it: StreamRule) { let _: &String = &it.prefix; } };
const _: () = { fn field(it: StreamRule) { let _: &Option<Duration> = &it.max_age; } };
const _: () = { fn field(it: StreamRule) { let _: &Option<u64> = &it.max_bytes; } };
const _: () = { fn field(it: StreamRule) { let _: &bool = &it.trim_consumed; } };
const _: () = { fn update(it: StreamRule) { let _ = StreamRule { ..it }; } };

// tidewire_core::limits::extend_timeout
use tidewire_core::limits::extend_timeout as _;
const _: () = { fn extend_timeout(timeout: Duration, round_trip: Duration) -> Duration { tidewire_core::limits::extend_timeout(timeout, round_trip) } };
use tidewire_core::meta as _;

// tidewire_core::meta::FaultyMeta
#[cfg(feature = "test-util")] use tidewire_core::meta::FaultyMeta as _;
#[cfg(feature = "test-util")] const _: () = { fn new(inner: Arc<dyn MetaStore>) -> FaultyMeta { <FaultyMeta>::new(inner) } };
#[cfg(feature = "test-util")] const _: () = { fn fail_next<'it>(it: &'it FaultyMeta, calls: u64) { <FaultyMeta>::fail_next(it, calls) } };
#[cfg(feature = "test-util")] const _: () = { fn fail_next_commits<'it>(it: &'it FaultyMeta, commits: u64) { <FaultyMeta>::fail_next_commits(it, commits) } };
#[cfg(feature = "test-util")] const _: () = { fn fail_commits_after<'it>(it: &'it FaultyMeta, commits: u64) { <FaultyMeta>::fail_commits_after(it, commits) } };
#[cfg(feature = "test-util")] const _: () = { fn fail_all<'it>(it: &'it FaultyMeta) { <FaultyMeta>::fail_all(it) } };
#[cfg(feature = "test-util")] const _: () = { fn hang<'it>(it: &'it FaultyMeta) { <FaultyMeta>::hang(it) } };
#[cfg(feature = "test-util")] const _: () = { fn heal<'it>(it: &'it FaultyMeta) { <FaultyMeta>::heal(it) } };

// tidewire_core::meta::MemMeta
#[cfg(feature = "test-util")] use tidewire_core::meta::MemMeta as _;
#[cfg(feature = "test-util")] const _: () = { fn new() -> MemMeta { <MemMeta>::new() } };
#[cfg(feature = "test-util")] const _: () = { fn crash<'it>(it: &'it MemMeta) -> MemMeta { <MemMeta>::crash(it) } };
#[cfg(feature = "test-util")] const _: () = { fn copy<'it>(it: &'it MemMeta) -> MemMeta { <MemMeta>::copy(it) } };

// tidewire_core::meta::MetaChange
use tidewire_core::meta::MetaChange as _;
const _: () = { fn exhaustive(it: MetaChange) { match it { MetaChange::Put { .. } => {} MetaChange::Delete { .. } => {} MetaChange::Expect { .. } => {} } } };
const _: () = { fn build(it: MetaChange) { let _: MetaChange = MetaChange::Put { key: crate::any::<String>(), value: crate::any::<Bytes>() }; } };
const _: () = { fn build(it: MetaChange) { let _: MetaChange = MetaChange::Delete { key: crate::any::<String>() }; } };
const _: () = { fn build(it: MetaChange) { let _: MetaChange = MetaChange::Expect { key: crate::any::<String>(), value: crate::any::<Option<Bytes>>() }; } };
const _: () = { fn put(key: impl Into<String>, value: impl Into<Bytes>) -> MetaChange { <MetaChange>::put(key, value) } };
const _: () = { fn delete(key: impl Into<String>) -> MetaChange { <MetaChange>::delete(key) } };
const _: () = { fn expect(key: impl Into<String>, value: Option<Bytes>) -> MetaChange { <MetaChange>::expect(key, value) } };

// tidewire_core::meta::MetaStore
use tidewire_core::meta::MetaStore as _;
const _: () = { fn object(_: &dyn MetaStore) {} };
const _: () = { fn has<This: ?Sized + Send + Sync + 'static>() {} fn supertraits<This: ?Sized + MetaStore>() { has::<This>() } };
const _: () = { fn get<'life0, 'life1, 'async_trait, This: ?Sized + MetaStore>(it: &'life0 This, key: &'life1 str) -> Pin<Box<dyn Future<Output = Result<Option<Bytes>, MetaError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as MetaStore>::get(it, key) } };
const _: () = { fn list<'life0, 'life1, 'async_trait, This: ?Sized + MetaStore>(it: &'life0 This, prefix: &'life1 str) -> Pin<Box<dyn Future<Output = Result<Vec<(String, Bytes)>, MetaError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as MetaStore>::list(it, prefix) } };
const _: () = { fn commit<'life0, 'async_trait, This: ?Sized + MetaStore>(it: &'life0 This, changes: Vec<MetaChange>) -> Pin<Box<dyn Future<Output = Result<(), MetaError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as MetaStore>::commit(it, changes) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl MetaStore for Own {
    fn get<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str) -> Pin<Box<dyn Future<Output = Result<Option<Bytes>, MetaError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { crate::any() }
    fn list<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str) -> Pin<Box<dyn Future<Output = Result<Vec<(String, Bytes)>, MetaError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { crate::any() }
    fn commit<'life0, 'async_trait>(self: &'life0 Self, _: Vec<MetaChange>) -> Pin<Box<dyn Future<Output = Result<(), MetaError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
} };

// tidewire_core::meta::RedbMeta
use tidewire_core::meta::RedbMeta as _;
const _: () = { fn open(path: &Path) -> Result<RedbMeta, MetaError> { <RedbMeta>::open(path) } };
const _: () = { fn lost_file<'it>(it: &'it RedbMeta) -> Option<&'it Path> { <RedbMeta>::lost_file(it) } };
const _: () = { fn close<'it>(it: &'it RedbMeta) -> Result<(), MetaError> { crate::sent(<RedbMeta>::close(it)) } };

// tidewire_core::meta::StoredCeiling
use tidewire_core::meta::StoredCeiling as _;
const _: () = { fn new(store: Arc<dyn MetaStore>) -> StoredCeiling { <StoredCeiling>::new(store) } };

// tidewire_core::meta::conformance
#[cfg(feature = "test-util")] use tidewire_core::meta::conformance as _;
#[cfg(feature = "test-util")] const _: () = { async fn conformance(make: impl AsyncFn() -> Arc<dyn MetaStore>) { tidewire_core::meta::conformance(make).await } };
use tidewire_core::metrics as _;

// tidewire_core::metrics::BufferMetrics
use tidewire_core::metrics::BufferMetrics as _;
const _: () = { fn new(metrics: &Metrics) -> BufferMetrics { <BufferMetrics>::new(metrics) } };
const _: () = { fn forget<'it>(it: &'it BufferMetrics, tree: &str, buffer: &str) { <BufferMetrics>::forget(it, tree, buffer) } };
const _: () = { fn show<'it>(it: &'it BufferMetrics, tree: &str, buffer: &str, bytes: u64, budget: u64) { <BufferMetrics>::show(it, tree, buffer, bytes, budget) } };

// tidewire_core::metrics::Labels
use tidewire_core::metrics::Labels as _;
const _: () = { fn same(it: PhantomData<tidewire_core::metrics::Labels>) -> PhantomData<Vec<(&'static str, String)>> { it } };

// tidewire_core::metrics::Metrics
use tidewire_core::metrics::Metrics as _;
const _: () = { fn render<'it>(it: &'it Metrics) -> String { <Metrics>::render(it) } };
use tidewire_core::random as _;

// tidewire_core::random::Random
use tidewire_core::random::Random as _;
const _: () = { fn from_seed(seed: u64) -> Random { <Random>::from_seed(seed) } };
const _: () = { fn from_os() -> Random { <Random>::from_os() } };
const _: () = { fn fork<'it>(it: &'it Random) -> Random { <Random>::fork(it) } };
const _: () = { fn next_u64<'it>(it: &'it Random) -> u64 { <Random>::next_u64(it) } };
const _: () = { fn id<'it>(it: &'it Random) -> u64 { <Random>::id(it) } };
const _: () = { fn below<'it>(it: &'it Random, bound: u64) -> u64 { <Random>::below(it, bound) } };
const _: () = { fn chance<'it>(it: &'it Random, probability: f64) -> bool { <Random>::chance(it, probability) } };
use tidewire_core::record as _;

// tidewire_core::record::Block
use tidewire_core::record::Block as _;
const _: () = { fn parse(bytes: Bytes) -> Result<Block, FormatError> { <Block>::parse(bytes) } };
const _: () = { fn verify<'it>(it: &'it Block, incarnation: Incarnation) -> Result<(), FormatError> { <Block>::verify(it, incarnation) } };
const _: () = { fn check<'it>(it: &'it Block, partitions: u16) -> Result<Checked, FormatError> { <Block>::check(it, partitions) } };
const _: () = { fn stored_crc<'it>(it: &'it Block) -> u32 { <Block>::stored_crc(it) } };
const _: () = { fn bytes<'it>(it: &'it Block) -> &'it Bytes { <Block>::bytes(it) } };
const _: () = { fn origin<'it>(it: &'it Block) -> OriginTag { <Block>::origin(it) } };
const _: () = { fn count<'it>(it: &'it Block) -> u32 { <Block>::count(it) } };
const _: () = { fn first_hlc<'it>(it: &'it Block) -> Hlc { <Block>::first_hlc(it) } };
const _: () = { fn last_hlc<'it>(it: &'it Block) -> Hlc { <Block>::last_hlc(it) } };
const _: () = { fn runs<'it>(it: &'it Block) -> Runs<'it> { <Block>::runs(it) } };
const _: () = { fn run<'it>(it: &'it Block, partition: PartitionId) -> Option<PartitionRun> { <Block>::run(it, partition) } };
const _: () = { fn deps<'it>(it: &'it Block) -> VersionVector { <Block>::deps(it) } };
const _: () = { fn is_filtered<'it>(it: &'it Block) -> bool { <Block>::is_filtered(it) } };
const _: () = { fn is_cover<'it>(it: &'it Block) -> bool { <Block>::is_cover(it) } };
const _: () = { fn record_bytes<'it>(it: &'it Block, range: Range<usize>) -> &'it [u8] { <Block>::record_bytes(it, range) } };
const _: () = { fn records<'it>(it: &'it Block) -> Records<'it> { <Block>::records(it) } };
const _: () = { fn has_parts<'it>(it: &'it Block) -> bool { <Block>::has_parts(it) } };
const _: () = { fn parts<'it>(it: &'it Block) -> impl Iterator<Item = (Hlc, TreeTags<'it>)> { <Block>::parts(it) } };

// tidewire_core::record::BlockBuilder
use tidewire_core::record::BlockBuilder as _;
const _: () = { fn new(origin: OriginTag, partitions: u16, deps: usize, bytes: usize) -> BlockBuilder { <BlockBuilder>::new(origin, partitions, deps, bytes) } };
const _: () = { fn push<'it>(it: &'it mut BlockBuilder, mutation: &Mutation, partition: PartitionId, offset: Offset, hlc: Hlc, in_batch: bool) { <BlockBuilder>::push(it, mutation, partition, offset, hlc, in_batch) } };
const _: () = { fn bytes<'it>(it: &'it BlockBuilder) -> usize { <BlockBuilder>::bytes(it) } };
const _: () = { fn count<'it>(it: &'it BlockBuilder) -> u32 { <BlockBuilder>::count(it) } };
const _: () = { fn is_empty<'it>(it: &'it BlockBuilder) -> bool { <BlockBuilder>::is_empty(it) } };
const _: () = { fn records<'it>(it: &'it BlockBuilder) -> Records<'it> { <BlockBuilder>::records(it) } };
const _: () = { fn seal(it: BlockBuilder, deps: &VersionVector, incarnation: Incarnation) -> Block { <BlockBuilder>::seal(it, deps, incarnation) } };

// tidewire_core::record::Checked
use tidewire_core::record::Checked as _;
const _: () = { fn field(it: Checked) { let _: &usize = &it.largest; } };
const _: () = { fn field(it: Checked) { let _: &bool = &it.marks; } };
const _: () = { fn field(it: Checked) { let _: &bool = &it.merged; } };
const _: () = { fn field(it: Checked) { let _: &bool = &it.cross_tree; } };
const _: () = { fn field(it: Checked) { let _: &bool = &it.sagas; } };
const _: () = { fn build(it: Checked) { let _: Checked = Checked { largest: crate::any::<usize>(), marks: crate::any::<bool>(), merged: crate::any::<bool>(), cross_tree: crate::any::<bool>(), sagas: crate::any::<bool>() }; } };

// tidewire_core::record::Coverage
use tidewire_core::record::Coverage as _;
const _: () = { fn of(block: &Block) -> Coverage { <Coverage>::of(block) } };
const _: () = { fn add<'it>(it: &'it mut Coverage, block: &Block) { <Coverage>::add(it, block) } };
const _: () = { fn join<'it>(it: &'it mut Coverage, other: &Coverage) { <Coverage>::join(it, other) } };
const _: () = { fn is_empty<'it>(it: &'it Coverage) -> bool { <Coverage>::is_empty(it) } };
const _: () = { fn cover<'it>(it: &'it Coverage, origin: OriginTag, incarnation: Incarnation) -> Block { <Coverage>::cover(it, origin, incarnation) } };
const _: () = { fn filter<'it>(it: &'it Coverage, block: &Block, interest: &Interest, incarnation: Incarnation) -> Block { <Coverage>::filter(it, block, interest, incarnation) } };

// tidewire_core::record::CrossTree
use tidewire_core::record::CrossTree as _;
const _: () = { fn new(trees: impl IntoIterator<Item = TreeTag>) -> Result<CrossTree, FormatError> { <CrossTree>::new(trees) } };
const _: () = { fn parse(encoded: &[u8]) -> Result<CrossTree, FormatError> { <CrossTree>::parse(encoded) } };
const _: () = { fn encoded<'it>(it: &'it CrossTree) -> &'it [u8] { <CrossTree>::encoded(it) } };
const _: () = { fn trees<'it>(it: &'it CrossTree) -> TreeTags<'it> { <CrossTree>::trees(it) } };
const _: () = { fn record_overhead<'it>(it: &'it CrossTree) -> usize { <CrossTree>::record_overhead(it) } };
const _: () = { fn mark<'a>(it: &'a CrossTree, record: RecordView<'a>) -> RecordView<'a> { <CrossTree>::mark(it, record) } };

// tidewire_core::record::DECODERS
#[cfg(feature = "test-util")] use tidewire_core::record::DECODERS as _;
#[cfg(feature = "test-util")] const _: &[Decoder] = tidewire_core::record::DECODERS;

// tidewire_core::record::FILTERED_RECORD_BYTES
use tidewire_core::record::FILTERED_RECORD_BYTES as _;
const _: usize = tidewire_core::record::FILTERED_RECORD_BYTES;

// tidewire_core::record::FRAME_BYTES
use tidewire_core::record::FRAME_BYTES as _;
const _: usize = tidewire_core::record::FRAME_BYTES;

// tidewire_core::record::FormatError
use tidewire_core::record::FormatError as _;
const _: () = { fn exhaustive(it: FormatError) { match it { FormatError::Magic { .. } => {} FormatError::Version { .. } => {} FormatError::Short { .. } => {} FormatError::Checksum { .. } => {} FormatError::Field { .. } => {} FormatError::Kind { .. } => {} } } };
const _: () = { fn build(it: FormatError) { let _: FormatError = FormatError::Magic(crate::any::<&'static str>()); } };
const _: () = { fn build(it: FormatError) { let _: FormatError = FormatError::Version { what: crate::any::<&'static str>(), found: crate::any::<u16>(), known: crate::any::<u16>() }; } };
const _: () = { fn build(it: FormatError) { let _: FormatError = FormatError::Short(crate::any::<&'static str>()); } };
const _: () = { fn build(it: FormatError) { let _: FormatError = FormatError::Checksum(crate::any::<&'static str>()); } };
const _: () = { fn build(it: FormatError) { let _: FormatError = FormatError::Field(crate::any::<&'static str>()); } };
const _: () = { fn build(it: FormatError) { let _: FormatError = FormatError::Kind(crate::any::<u8>()); } };

// tidewire_core::record::Frame
use tidewire_core::record::Frame as _;
const _: () = { fn field(it: tidewire_core::record::Frame) { let _: &GroupSequence = &it.sequence; } };
const _: () = { fn field(it: tidewire_core::record::Frame) { let _: &u16 = &it.index; } };
const _: () = { fn field(it: tidewire_core::record::Frame) { let _: &u16 = &it.frames; } };
const _: () = { fn field(it: tidewire_core::record::Frame) { let _: &u32 = &it.length; } };
const _: () = { fn field(it: tidewire_core::record::Frame) { let _: &Lsn = &it.first_lsn; } };
const _: () = { fn field(it: tidewire_core::record::Frame) { let _: &Hlc = &it.closed; } };
const _: () = { fn field(it: tidewire_core::record::Frame) { let _: &u16 = &it.skip; } };
const _: () = { fn build(it: tidewire_core::record::Frame) { let _: tidewire_core::record::Frame = tidewire_core::record::Frame { sequence: crate::any::<GroupSequence>(), index: crate::any::<u16>(), frames: crate::any::<u16>(), length: crate::any::<u32>(), first_lsn: crate::any::<Lsn>(), closed: crate::any::<Hlc>(), skip: crate::any::<u16>() }; } };
const _: () = { fn encode<'it>(it: &'it tidewire_core::record::Frame, seed: u64, block_crc: &[u8]) -> [u8; 48] { <tidewire_core::record::Frame>::encode(it, seed, block_crc) } };
const _: () = { fn parse(bytes: &[u8], seed: u64) -> Result<tidewire_core::record::Frame, FormatError> { <tidewire_core::record::Frame>::parse(bytes, seed) } };
const _: () = { fn belongs(head: &[u8; 48], block_crc: &[u8], seed: u64) -> bool { <tidewire_core::record::Frame>::belongs(head, block_crc, seed) } };
const _: () = { fn parse_header(head: &[u8; 48]) -> Result<tidewire_core::record::Frame, FormatError> { <tidewire_core::record::Frame>::parse_header(head) } };

// tidewire_core::record::FramedBlock
use tidewire_core::record::FramedBlock as _;
const _: () = { fn field(it: FramedBlock) { let _: &tidewire_core::record::Frame = &it.frame; } };
const _: () = { fn field(it: FramedBlock) { let _: &Block = &it.block; } };
const _: () = { fn build(it: FramedBlock) { let _: FramedBlock = FramedBlock { frame: crate::any::<tidewire_core::record::Frame>(), block: crate::any::<Block>() }; } };
const _: () = { fn records<'it>(it: &'it FramedBlock) -> u64 { <FramedBlock>::records(it) } };
const _: () = { fn next_lsn<'it>(it: &'it FramedBlock) -> Lsn { <FramedBlock>::next_lsn(it) } };

// tidewire_core::record::Group
use tidewire_core::record::Group as _;
const _: () = { fn new(blocks: Vec<FramedBlock>) -> Group { <Group>::new(blocks) } };
const _: () = { fn sequence<'it>(it: &'it Group) -> GroupSequence { <Group>::sequence(it) } };
const _: () = { fn first_lsn<'it>(it: &'it Group) -> Lsn { <Group>::first_lsn(it) } };
const _: () = { fn next_lsn<'it>(it: &'it Group) -> Lsn { <Group>::next_lsn(it) } };
const _: () = { fn blocks<'it>(it: &'it Group) -> &'it [FramedBlock] { <Group>::blocks(it) } };
const _: () = { fn stored_bytes<'it>(it: &'it Group) -> u64 { <Group>::stored_bytes(it) } };
const _: () = { fn records<'it>(it: &'it Group) -> u64 { <Group>::records(it) } };

// tidewire_core::record::Interest
use tidewire_core::record::Interest as _;
const _: () = { fn all() -> Interest { <Interest>::all() } };
const _: () = { fn new<P: Into<Bytes>>(prefixes: impl IntoIterator<Item = P>) -> Result<Interest, InterestError> { <Interest>::new::<P>(prefixes) } };
const _: () = { fn is_all<'it>(it: &'it Interest) -> bool { <Interest>::is_all(it) } };
const _: () = { fn prefixes<'it>(it: &'it Interest) -> &'it [Bytes] { <Interest>::prefixes(it) } };
const _: () = { fn contains<'it>(it: &'it Interest, key: &[u8]) -> bool { <Interest>::contains(it, key) } };
const _: () = { fn overlaps<'it>(it: &'it Interest, from: &[u8], to: &[u8]) -> bool { <Interest>::overlaps(it, from, to) } };
const _: () = { fn clip<'it>(it: &'it Interest, from: &[u8], to: &[u8]) -> Option<(Bytes, Bytes)> { <Interest>::clip(it, from, to) } };
const _: () = { fn includes<'it>(it: &'it Interest, other: &Interest) -> bool { <Interest>::includes(it, other) } };
const _: () = { fn common<'it>(it: &'it Interest, other: &Interest) -> Option<Interest> { <Interest>::common(it, other) } };
const _: () = { fn wants<'it>(it: &'it Interest, record: &RecordView<'_>) -> bool { <Interest>::wants(it, record) } };
const _: () = { fn allows<'it>(it: &'it Interest, mutation: &Mutation) -> bool { <Interest>::allows(it, mutation) } };
const _: () = { fn keeps<'it>(it: &'it Interest, block: &Block) -> Kept { <Interest>::keeps(it, block) } };

// tidewire_core::record::InterestError
use tidewire_core::record::InterestError as _;
const _: () = { fn exhaustive(it: InterestError) { match it { InterestError::Empty { .. } => {} InterestError::Long { .. } => {} InterestError::Many { .. } => {} InterestError::Large { .. } => {} } } };
const _: () = { fn build(it: InterestError) { let _: InterestError = InterestError::Empty; } };
const _: () = { fn build(it: InterestError) { let _: InterestError = InterestError::Long(crate::any::<usize>()); } };
const _: () = { fn build(it: InterestError) { let _: InterestError = InterestError::Many(crate::any::<usize>()); } };
const _: () = { fn build(it: InterestError) { let _: InterestError = InterestError::Large(crate::any::<usize>()); } };

// tidewire_core::record::Kept
use tidewire_core::record::Kept as _;
const _: () = { fn exhaustive(it: Kept) { match it { Kept::Whole { .. } => {} Kept::Part { .. } => {} Kept::Nothing { .. } => {} } } };
const _: () = { fn build(it: Kept) { let _: Kept = Kept::Whole; } };
const _: () = { fn build(it: Kept) { let _: Kept = Kept::Part; } };
const _: () = { fn build(it: Kept) { let _: Kept = Kept::Nothing; } };

// tidewire_core::record::Kind
use tidewire_core::record::Kind as _;
const _: () = { fn exhaustive(it: Kind) { match it { Kind::Set { .. } => {} Kind::Delete { .. } => {} Kind::DeleteRange { .. } => {} Kind::Mark { .. } => {} } } };
const _: () = { fn build(it: Kind) { let _: Kind = Kind::Set; } };
const _: () = { fn build(it: Kind) { let _: Kind = Kind::Delete; } };
const _: () = { fn build(it: Kind) { let _: Kind = Kind::DeleteRange; } };
const _: () = { fn build(it: Kind) { let _: Kind = Kind::Mark; } };
const _: () = { fn from_byte(byte: u8) -> Result<Kind, FormatError> { <Kind>::from_byte(byte) } };

// tidewire_core::record::MergeMode
use tidewire_core::record::MergeMode as _;
const _: () = { fn exhaustive(it: MergeMode) { match it { MergeMode::LastWriterWins { .. } => {} } } };
const _: () = { fn build(it: MergeMode) { let _: MergeMode = MergeMode::LastWriterWins; } };
const _: () = { const fn name(it: MergeMode) -> &'static str { <MergeMode>::name(it) } };
const _: () = { fn from_name(name: &str) -> Option<MergeMode> { <MergeMode>::from_name(name) } };

// tidewire_core::record::Mutation
use tidewire_core::record::Mutation as _;
const _: () = { fn field(it: Mutation) { let _: &Kind = &it.kind; } };
const _: () = { fn field(it: Mutation) { let _: &Bytes = &it.key; } };
const _: () = { fn field(it: Mutation) { let _: &Option<Bytes> = &it.end_key; } };
const _: () = { fn field(it: Mutation) { let _: &Bytes = &it.value; } };
const _: () = { fn field(it: Mutation) { let _: &Option<u64> = &it.deadline_ms; } };
const _: () = { fn build(it: Mutation) { let _: Mutation = Mutation { kind: crate::any::<Kind>(), key: crate::any::<Bytes>(), end_key: crate::any::<Option<Bytes>>(), value: crate::any::<Bytes>(), deadline_ms: crate::any::<Option<u64>>() }; } };
const _: () = { fn set(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Mutation { <Mutation>::set(key, value) } };
const _: () = { fn delete(key: impl Into<Bytes>) -> Mutation { <Mutation>::delete(key) } };
const _: () = { fn delete_range(from: impl Into<Bytes>, to: impl Into<Bytes>) -> Mutation { <Mutation>::delete_range(from, to) } };
const _: () = { fn record_bytes<'it>(it: &'it Mutation) -> usize { <Mutation>::record_bytes(it) } };

// tidewire_core::record::PartitionRun
use tidewire_core::record::PartitionRun as _;
const _: () = { fn field(it: PartitionRun) { let _: &PartitionId = &it.partition; } };
const _: () = { fn field(it: PartitionRun) { let _: &u32 = &it.count; } };
const _: () = { fn field(it: PartitionRun) { let _: &Offset = &it.first; } };
const _: () = { fn field(it: PartitionRun) { let _: &Hlc = &it.last; } };
const _: () = { fn end<'it>(it: &'it PartitionRun) -> Offset { <PartitionRun>::end(it) } };

// tidewire_core::record::RECORD_HEADER_BYTES
use tidewire_core::record::RECORD_HEADER_BYTES as _;
const _: usize = tidewire_core::record::RECORD_HEADER_BYTES;

// tidewire_core::record::ReadyGroup
use tidewire_core::record::ReadyGroup as _;
const _: () = { fn field(it: ReadyGroup) { let _: &OriginTag = &it.origin; } };
const _: () = { fn field(it: ReadyGroup) { let _: &Incarnation = &it.incarnation; } };
const _: () = { fn field(it: ReadyGroup) { let _: &Hlc = &it.closed; } };
const _: () = { fn field(it: ReadyGroup) { let _: &Vec<(Block, u16)> = &it.blocks; } };
const _: () = { fn build(it: ReadyGroup) { let _: ReadyGroup = ReadyGroup { origin: crate::any::<OriginTag>(), incarnation: crate::any::<Incarnation>(), closed: crate::any::<Hlc>(), blocks: crate::any::<Vec<(Block, u16)>>() }; } };

// tidewire_core::record::RecordView
use tidewire_core::record::RecordView as _;
const _: () = { fn field<'a>(it: RecordView<'a>) { let _: &Kind = &it.kind; } };
const _: () = { fn field<'a>(it: RecordView<'a>) { let _: &PartitionId = &it.partition; } };
const _: () = { fn field<'a>(it: RecordView<'a>) { let _: &Hlc = &it.hlc; } };
const _: () = { fn field<'a>(it: RecordView<'a>) { let _: &bool = &it.in_batch; } };
const _: () = { fn field<'a>(it: RecordView<'a>) { let _: &Option<u64> = &it.deadline_ms; } };
const _: () = { fn field<'a>(it: RecordView<'a>) { let _: &&'a [u8] = &it.key; } };
const _: () = { fn field<'a>(it: RecordView<'a>) { let _: &Option<&'a [u8]> = &it.end_key; } };
const _: () = { fn field<'a>(it: RecordView<'a>) { let _: &Option<&'a [u8]> = &it.extended; } };
const _: () = { fn field<'a>(it: RecordView<'a>) { let _: &&'a [u8] = &it.value; } };
const _: () = { fn field<'a>(it: RecordView<'a>) { let _: &Option<Offset> = &it.offset; } };
const _: () = { fn build<'a>(it: RecordView<'a>) { let _: RecordView<'a> = RecordView { kind: crate::any::<Kind>(), partition: crate::any::<PartitionId>(), hlc: crate::any::<Hlc>(), in_batch: crate::any::<bool>(), deadline_ms: crate::any::<Option<u64>>(), key: crate::any::<&'a [u8]>(), end_key: crate::any::<Option<&'a [u8]>>(), extended: crate::any::<Option<&'a [u8]>>(), value: crate::any::<&'a [u8]>(), offset: crate::any::<Option<Offset>>() }; } };
const _: () = { fn is_part<'it, 'a>(it: &'it RecordView<'a>) -> bool { <RecordView<'a>>::is_part(it) } };
const _: () = { fn trees<'it, 'a>(it: &'it RecordView<'a>) -> Option<TreeTags<'a>> { <RecordView<'a>>::trees(it) } };
const _: () = { fn cross_tree<'it, 'a>(it: &'it RecordView<'a>) -> Option<CrossTree> { <RecordView<'a>>::cross_tree(it) } };
const _: () = { fn parse<'a>(bytes: &'a [u8]) -> Result<(RecordView<'a>, usize), FormatError> { <RecordView<'a>>::parse(bytes) } };
const _: () = { fn payload_bytes<'own, 'it>(it: &'it RecordView<'own>) -> usize { <RecordView<'own>>::payload_bytes(it) } };
const _: () = { fn to_mutation<'own>(it: RecordView<'own>) -> Mutation { <RecordView<'own>>::to_mutation(it) } };
const _: () = { fn affects<'own, 'it>(it: &'it RecordView<'own>, key: &[u8]) -> bool { <RecordView<'own>>::affects(it, key) } };
const _: () = { fn check_in<'own, 'it>(it: &'it RecordView<'own>, block: &Block, partitions: u16) -> Result<(), FormatError> { <RecordView<'own>>::check_in(it, block, partitions) } };
const _: () = { fn check<'own, 'it>(it: &'it RecordView<'own>) -> Result<(), FormatError> { <RecordView<'own>>::check(it) } };

// tidewire_core::record::Records
use tidewire_core::record::Records as _;
const _: () = { fn left<'it, 'a>(it: &'it Records<'a>) -> usize { <Records<'a>>::left(it) } };
const _: () = { fn lead<'it, 'a>(it: &'it Records<'a>) -> usize { <Records<'a>>::lead(it) } };
use tidewire_core::record::Runs as _;
use tidewire_core::record::TreeTags as _;

// tidewire_core::record::checksum
use tidewire_core::record::checksum as _;
const _: () = { fn checksum(seed: u64, parts: &[&[u8]]) -> u32 { tidewire_core::record::checksum(seed, parts) } };
use tidewire_core::reports as _;

// tidewire_core::reports::LocalProgress
use tidewire_core::reports::LocalProgress as _;
const _: () = { fn field(it: LocalProgress) { let _: &VersionVector = &it.frontier; } };
const _: () = { fn field(it: LocalProgress) { let _: &VersionVector = &it.newest; } };
const _: () = { fn field(it: LocalProgress) { let _: &Interest = &it.interest; } };
const _: () = { fn field(it: LocalProgress) { let _: &bool = &it.incomplete; } };
const _: () = { fn build(it: LocalProgress) { let _: LocalProgress = LocalProgress { frontier: crate::any::<VersionVector>(), newest: crate::any::<VersionVector>(), interest: crate::any::<Interest>(), incomplete: crate::any::<bool>() }; } };

// tidewire_core::reports::PeerRole
use tidewire_core::reports::PeerRole as _;
const _: () = { fn field(it: PeerRole) { let _: &bool = &it.may_read; } };
const _: () = { fn field(it: PeerRole) { let _: &bool = &it.writes; } };
const _: () = { fn field(it: PeerRole) { let _: &bool = &it.is_sent_to; } };
const _: () = { fn field(it: PeerRole) { let _: &bool = &it.may_relay; } };
const _: () = { fn build(it: PeerRole) { let _: PeerRole = PeerRole { may_read: crate::any::<bool>(), writes: crate::any::<bool>(), is_sent_to: crate::any::<bool>(), may_relay: crate::any::<bool>() }; } };

// tidewire_core::reports::Presence
use tidewire_core::reports::Presence as _;
const _: () = { fn exhaustive(it: Presence) { match it { Presence::Has { .. } => {} Presence::Lacks { .. } => {} Presence::NotHeld { .. } => {} Presence::Unknown { .. } => {} } } };
const _: () = { fn build(it: Presence) { let _: Presence = Presence::Has; } };
const _: () = { fn build(it: Presence) { let _: Presence = Presence::Lacks; } };
const _: () = { fn build(it: Presence) { let _: Presence = Presence::NotHeld; } };
const _: () = { fn build(it: Presence) { let _: Presence = Presence::Unknown; } };

// tidewire_core::reports::ReceivedReport
use tidewire_core::reports::ReceivedReport as _;
const _: () = { fn field(it: ReceivedReport) { let _: &Arc<tidewire_core::reports::SiteReport> = &it.report; } };
const _: () = { fn field(it: ReceivedReport) { let _: &BTreeSet<ClusterId> = &it.via; } };
const _: () = { fn build(it: ReceivedReport) { let _: ReceivedReport = ReceivedReport { report: crate::any::<Arc<tidewire_core::reports::SiteReport>>(), via: crate::any::<BTreeSet<ClusterId>>() }; } };

// tidewire_core::reports::ReportBoard
use tidewire_core::reports::ReportBoard as _;
const _: () = { fn new(site: ClusterId, run: Hlc) -> ReportBoard { <ReportBoard>::new(site, run) } };
const _: () = { fn run<'it>(it: &'it ReportBoard) -> Hlc { <ReportBoard>::run(it) } };
const _: () = { fn follow<'it>(it: &'it ReportBoard) -> Follower<()> { <ReportBoard>::follow(it) } };
const _: () = { fn follow_reports<'it>(it: &'it ReportBoard) -> Follower<()> { <ReportBoard>::follow_reports(it) } };
const _: () = { fn declare<'it>(it: &'it ReportBoard, policy: ReportPolicy) { <ReportBoard>::declare(it, policy) } };
const _: () = { fn unheard_peers<'it>(it: &'it ReportBoard) -> BTreeSet<ClusterId> { <ReportBoard>::unheard_peers(it) } };
const _: () = { fn add_origin<'it>(it: &'it ReportBoard, origin: &ClusterId) { <ReportBoard>::add_origin(it, origin) } };
const _: () = { fn learned<'it>(it: &'it ReportBoard) -> BTreeSet<ClusterId> { <ReportBoard>::learned(it) } };
const _: () = { fn recall<'it>(it: &'it ReportBoard, site: &ClusterId) { <ReportBoard>::recall(it, site) } };
const _: () = { fn sites<'it>(it: &'it ReportBoard) -> Vec<SiteView> { <ReportBoard>::sites(it) } };
const _: () = { fn site<'it>(it: &'it ReportBoard, site: &ClusterId) -> Option<SiteView> { <ReportBoard>::site(it, site) } };
const _: () = { fn received<'it>(it: &'it ReportBoard) -> Vec<ReceivedReport> { <ReportBoard>::received(it) } };
const _: () = { fn exchanges_reports<'it>(it: &'it ReportBoard, peer: &ClusterId) -> Option<bool> { <ReportBoard>::exchanges_reports(it, peer) } };
const _: () = { fn has_audience<'it>(it: &'it ReportBoard) -> bool { <ReportBoard>::has_audience(it) } };
const _: () = { fn stable<'it>(it: &'it ReportBoard, own: &VersionVector) -> BTreeMap<OriginTag, StableOrigin> { <ReportBoard>::stable(it, own) } };
const _: () = { fn supplied<'it>(it: &'it ReportBoard, own: &VersionVector) -> BTreeMap<OriginTag, StableOrigin> { <ReportBoard>::supplied(it, own) } };
const _: () = { fn holders<'it>(it: &'it ReportBoard, version: Version, interest: &Interest) -> BTreeSet<ClusterId> { <ReportBoard>::holders(it, version, interest) } };
const _: () = { fn possible_holders<'it>(it: &'it ReportBoard, interest: &Interest) -> BTreeSet<ClusterId> { <ReportBoard>::possible_holders(it, interest) } };
const _: () = { fn possible_replicas<'it>(it: &'it ReportBoard, interest: &Interest) -> usize { <ReportBoard>::possible_replicas(it, interest) } };
const _: () = { fn replicated<'it>(it: &'it ReportBoard, sites: usize, own: &VersionVector, interest: &Interest) -> VersionVector { <ReportBoard>::replicated(it, sites, own, interest) } };
const _: () = { fn attach<'it, M: Message>(it: &'it ReportBoard, name: &str, message: &M) -> Result<(), tidewire_core::error::Error> { <ReportBoard>::attach::<M>(it, name, message) } };
const _: () = { fn attach_bytes<'it>(it: &'it ReportBoard, name: &str, bytes: Bytes) -> Result<(), tidewire_core::error::Error> { <ReportBoard>::attach_bytes(it, name, bytes) } };
const _: () = { fn own_report<'it>(it: &'it ReportBoard) -> Option<Arc<tidewire_core::reports::SiteReport>> { <ReportBoard>::own_report(it) } };
const _: () = { fn publish<'it>(it: &'it ReportBoard, local: LocalProgress, now: Hlc) -> bool { <ReportBoard>::publish(it, local, now) } };

// tidewire_core::reports::ReportPolicy
use tidewire_core::reports::ReportPolicy as _;
const _: () = { fn field(it: ReportPolicy) { let _: &BTreeMap<ClusterId, PeerRole> = &it.peers; } };
const _: () = { fn field(it: ReportPolicy) { let _: &BTreeSet<ClusterId> = &it.sealed; } };
const _: () = { fn field(it: ReportPolicy) { let _: &BTreeSet<ClusterId> = &it.unheard; } };
const _: () = { fn field(it: ReportPolicy) { let _: &bool = &it.starting; } };
const _: () = { fn build(it: ReportPolicy) { let _: ReportPolicy = ReportPolicy { peers: crate::any::<BTreeMap<ClusterId, PeerRole>>(), sealed: crate::any::<BTreeSet<ClusterId>>(), unheard: crate::any::<BTreeSet<ClusterId>>(), starting: crate::any::<bool>() }; } };

// tidewire_core::reports::SiteCopy
use tidewire_core::reports::SiteCopy as _;
const _: () = { fn field(it: SiteCopy) { let _: &Hlc = &it.run; } };
const _: () = { fn field(it: SiteCopy) { let _: &VersionVector = &it.frontier; } };
const _: () = { fn field(it: SiteCopy) { let _: &Interest = &it.interest; } };
const _: () = { fn field(it: SiteCopy) { let _: &bool = &it.incomplete; } };
const _: () = { fn build(it: SiteCopy) { let _: SiteCopy = SiteCopy { run: crate::any::<Hlc>(), frontier: crate::any::<VersionVector>(), interest: crate::any::<Interest>(), incomplete: crate::any::<bool>() }; } };
const _: () = { fn holds_until<'it>(it: &'it SiteCopy, origin: OriginTag) -> Hlc { <SiteCopy>::holds_until(it, origin) } };

// tidewire_core::reports::SiteReport
use tidewire_core::reports::SiteReport as _;
const _: () = { fn field(it: tidewire_core::reports::SiteReport) { let _: &ClusterId = &it.site; } };
const _: () = { fn field(it: tidewire_core::reports::SiteReport) { let _: &Hlc = &it.as_of; } };
const _: () = { fn field(it: tidewire_core::reports::SiteReport) { let _: &SiteCopy = &it.copy; } };
const _: () = { fn field(it: tidewire_core::reports::SiteReport) { let _: &VersionVector = &it.newest; } };
const _: () = { fn field(it: tidewire_core::reports::SiteReport) { let _: &BTreeMap<String, Bytes> = &it.attachments; } };
const _: () = { fn build(it: tidewire_core::reports::SiteReport) { let _: tidewire_core::reports::SiteReport = tidewire_core::reports::SiteReport { site: crate::any::<ClusterId>(), as_of: crate::any::<Hlc>(), copy: crate::any::<SiteCopy>(), newest: crate::any::<VersionVector>(), attachments: crate::any::<BTreeMap<String, Bytes>>() }; } };
const _: () = { fn attachment<'it, M: Message + Default>(it: &'it tidewire_core::reports::SiteReport, name: &str) -> Option<M> { <tidewire_core::reports::SiteReport>::attachment::<M>(it, name) } };

// tidewire_core::reports::SiteView
use tidewire_core::reports::SiteView as _;
const _: () = { fn field(it: SiteView) { let _: &ClusterId = &it.site; } };
const _: () = { fn field(it: SiteView) { let _: &Option<SiteCopy> = &it.copy; } };
const _: () = { fn field(it: SiteView) { let _: &Option<Arc<tidewire_core::reports::SiteReport>> = &it.report; } };
const _: () = { fn field(it: SiteView) { let _: &bool = &it.linked; } };
const _: () = { fn build(it: SiteView) { let _: SiteView = SiteView { site: crate::any::<ClusterId>(), copy: crate::any::<Option<SiteCopy>>(), report: crate::any::<Option<Arc<tidewire_core::reports::SiteReport>>>(), linked: crate::any::<bool>() }; } };
const _: () = { fn presence<'it>(it: &'it SiteView, key: &[u8], version: Version) -> Presence { <SiteView>::presence(it, key, version) } };

// tidewire_core::reports::StableOrigin
use tidewire_core::reports::StableOrigin as _;
const _: () = { fn field(it: StableOrigin) { let _: &Hlc = &it.hlc; } };
const _: () = { fn field(it: StableOrigin) { let _: &Option<ClusterId> = &it.slowest; } };
const _: () = { fn build(it: StableOrigin) { let _: StableOrigin = StableOrigin { hlc: crate::any::<Hlc>(), slowest: crate::any::<Option<ClusterId>>() }; } };
use tidewire_core::sink as _;

// tidewire_core::sink::Backoff
use tidewire_core::sink::Backoff as _;
const _: () = { fn same(it: PhantomData<tidewire_core::sink::Backoff>) -> PhantomData<Backoff> { it } };

// tidewire_core::sink::BackoffSettings
use tidewire_core::sink::BackoffSettings as _;
const _: () = { fn same(it: PhantomData<tidewire_core::sink::BackoffSettings>) -> PhantomData<BackoffSettings> { it } };

// tidewire_core::sink::DeadLetter
use tidewire_core::sink::DeadLetter as _;
const _: () = { fn field(it: DeadLetter) { let _: &Cursor = &it.at; } };
const _: () = { fn field(it: DeadLetter) { let _: &Kind = &it.kind; } };
const _: () = { fn field(it: DeadLetter) { let _: &Bytes = &it.key; } };
const _: () = { fn field(it: DeadLetter) { let _: &Option<Bytes> = &it.end_key; } };
const _: () = { fn field(it: DeadLetter) { let _: &Bytes = &it.value; } };
const _: () = { fn field(it: DeadLetter) { let _: &Option<u64> = &it.deadline_ms; } };
const _: () = { fn field(it: DeadLetter) { let _: &Version = &it.version; } };
const _: () = { fn field(it: DeadLetter) { let _: &Dot = &it.dot; } };
const _: () = { fn field(it: DeadLetter) { let _: &String = &it.error; } };
const _: () = { fn field(it: DeadLetter) { let _: &u64 = &it.parked_ms; } };
const _: () = { fn build(it: DeadLetter) { let _: DeadLetter = DeadLetter { at: crate::any::<Cursor>(), kind: crate::any::<Kind>(), key: crate::any::<Bytes>(), end_key: crate::any::<Option<Bytes>>(), value: crate::any::<Bytes>(), deadline_ms: crate::any::<Option<u64>>(), version: crate::any::<Version>(), dot: crate::any::<Dot>(), error: crate::any::<String>(), parked_ms: crate::any::<u64>() }; } };

// tidewire_core::sink::DeadLetters
use tidewire_core::sink::DeadLetters as _;
const _: () = { fn open(meta: Arc<dyn MetaStore>, tree: &TreeName, sink: &SinkName, most_bytes: u64) -> Result<DeadLetters, tidewire_core::error::Error> { crate::sent(<DeadLetters>::open(meta, tree, sink, most_bytes)) } };
const _: () = { fn park<'it>(it: &'it DeadLetters, letter: &DeadLetter) -> Result<(), tidewire_core::error::Error> { crate::sent(<DeadLetters>::park(it, letter)) } };
const _: () = { fn count<'it>(it: &'it DeadLetters) -> u64 { <DeadLetters>::count(it) } };
const _: () = { fn bytes<'it>(it: &'it DeadLetters) -> u64 { <DeadLetters>::bytes(it) } };
const _: () = { fn earliest_writes<'it>(it: &'it DeadLetters) -> Option<BTreeMap<OriginTag, Hlc>> { <DeadLetters>::earliest_writes(it) } };
const _: () = { fn list<'it>(it: &'it DeadLetters) -> Result<Vec<DeadLetter>, tidewire_core::error::Error> { crate::sent(<DeadLetters>::list(it)) } };
const _: () = { fn give_up<'it>(it: &'it DeadLetters, letter: &DeadLetter) -> Result<(), tidewire_core::error::Error> { crate::sent(<DeadLetters>::give_up(it, letter)) } };
const _: () = { fn clear<'it>(it: &'it DeadLetters) -> Result<(), tidewire_core::error::Error> { crate::sent(<DeadLetters>::clear(it)) } };
const _: () = { fn forget_behind<'it>(it: &'it DeadLetters, incarnation: Incarnation, end: Lsn) -> Result<usize, tidewire_core::error::Error> { crate::sent(<DeadLetters>::forget_behind(it, incarnation, end)) } };

// tidewire_core::sink::DeliveredChange
#[cfg(feature = "test-util")] use tidewire_core::sink::DeliveredChange as _;
#[cfg(feature = "test-util")] const _: () = { fn field(it: DeliveredChange) { let _: &Bytes = &it.key; } };
#[cfg(feature = "test-util")] const _: () = { fn field(it: DeliveredChange) { let _: &Option<Bytes> = &it.value; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: DeliveredChange) { let _: DeliveredChange = DeliveredChange { key: crate::any::<Bytes>(), value: crate::any::<Option<Bytes>>() }; } };
#[cfg(feature = "test-util")] use tidewire_core::sink::DestinationCopy as _;

// tidewire_core::sink::ExactlyOnceRig
#[cfg(feature = "test-util")] use tidewire_core::sink::ExactlyOnceRig as _;
#[cfg(feature = "test-util")] const _: () = { fn object(_: &dyn ExactlyOnceRig) {} };
#[cfg(feature = "test-util")] const _: () = { fn has<This: ?Sized + Send + Sync>() {} fn supertraits<This: ?Sized + ExactlyOnceRig>() { has::<This>() } };
#[cfg(feature = "test-util")] const _: () = { fn sink<'life0, 'async_trait, This: ?Sized + ExactlyOnceRig>(it: &'life0 This) -> Pin<Box<dyn Future<Output = Box<dyn Sink>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as ExactlyOnceRig>::sink(it) } };
#[cfg(feature = "test-util")] const _: () = { fn committed<'life0, 'async_trait, This: ?Sized + ExactlyOnceRig>(it: &'life0 This) -> Pin<Box<dyn Future<Output = Vec<DeliveredChange>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as ExactlyOnceRig>::committed(it) } };
#[cfg(feature = "test-util")] const _: () = { fn keeps_history<'it, This: ?Sized + ExactlyOnceRig>(it: &'it This) -> bool { <This as ExactlyOnceRig>::keeps_history(it) } };
#[cfg(feature = "test-util")] const _: () = { fn replace<'life0, 'async_trait, This: ?Sized + ExactlyOnceRig>(it: &'life0 This) -> Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as ExactlyOnceRig>::replace(it) } };
#[cfg(feature = "test-util")] const _: () = { fn fall_back<'life0, 'async_trait, This: ?Sized + ExactlyOnceRig>(it: &'life0 This) -> Pin<Box<dyn Future<Output = bool> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as ExactlyOnceRig>::fall_back(it) } };
#[cfg(feature = "test-util")] const _: () = { #[derive(Clone, Debug)] struct Own; impl ExactlyOnceRig for Own {
    fn sink<'life0, 'async_trait>(self: &'life0 Self) -> Pin<Box<dyn Future<Output = Box<dyn Sink>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
    fn committed<'life0, 'async_trait>(self: &'life0 Self) -> Pin<Box<dyn Future<Output = Vec<DeliveredChange>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
    fn replace<'life0, 'async_trait>(self: &'life0 Self) -> Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
} };
#[cfg(feature = "test-util")] use tidewire_core::sink::FaultySink as _;

// tidewire_core::sink::Fill
use tidewire_core::sink::Fill as _;
const _: () = { fn field(it: Fill) { let _: &SeedNumber = &it.seed; } };
const _: () = { fn field(it: Fill) { let _: &Option<Lsn> = &it.below; } };
const _: () = { fn field(it: Fill) { let _: &OnFilled = &it.on_filled; } };
const _: () = { fn build(it: Fill) { let _: Fill = Fill { seed: crate::any::<SeedNumber>(), below: crate::any::<Option<Lsn>>(), on_filled: crate::any::<OnFilled>() }; } };

// tidewire_core::sink::KeptPosition
use tidewire_core::sink::KeptPosition as _;
const _: () = { fn field(it: KeptPosition) { let _: &Cursor = &it.position; } };
const _: () = { fn field(it: KeptPosition) { let _: &SinkInstance = &it.instance; } };
const _: () = { fn field(it: KeptPosition) { let _: &Epoch = &it.epoch; } };
const _: () = { fn build(it: KeptPosition) { let _: KeptPosition = KeptPosition { position: crate::any::<Cursor>(), instance: crate::any::<SinkInstance>(), epoch: crate::any::<Epoch>() }; } };

// tidewire_core::sink::Lease
use tidewire_core::sink::Lease as _;
const _: () = { fn epoch<'it>(it: &'it tidewire_core::sink::Lease) -> Epoch { <tidewire_core::sink::Lease>::epoch(it) } };
const _: () = { fn fence<'it>(it: &'it tidewire_core::sink::Lease) -> MetaChange { <tidewire_core::sink::Lease>::fence(it) } };
const _: () = { fn renew<'it>(it: &'it mut tidewire_core::sink::Lease) -> Result<(), MetaError> { crate::sent(<tidewire_core::sink::Lease>::renew(it)) } };
const _: () = { fn is_stale<'it>(it: &'it tidewire_core::sink::Lease) -> bool { <tidewire_core::sink::Lease>::is_stale(it) } };
const _: () = { fn release(it: tidewire_core::sink::Lease) -> Result<(), MetaError> { crate::sent(<tidewire_core::sink::Lease>::release(it)) } };

// tidewire_core::sink::Leases
use tidewire_core::sink::Leases as _;
const _: () = { fn new(meta: Arc<dyn MetaStore>, boot: BootId, others: Others, ttl: Duration) -> Leases { <Leases>::new(meta, boot, others, ttl) } };
const _: () = { fn acquire<'it>(it: &'it Leases, tree: &TreeName, sink: &SinkName) -> Result<tidewire_core::sink::Lease, MetaError> { crate::sent(<Leases>::acquire(it, tree, sink)) } };

// tidewire_core::sink::MemDestination
#[cfg(feature = "test-util")] use tidewire_core::sink::MemDestination as _;
#[cfg(feature = "test-util")] const _: () = { fn new() -> MemDestination { <MemDestination>::new() } };
#[cfg(feature = "test-util")] const _: () = { fn sink<'it>(it: &'it MemDestination) -> MemSink { <MemDestination>::sink(it) } };
#[cfg(feature = "test-util")] const _: () = { fn stateful_sink<'it>(it: &'it MemDestination) -> MemSink { <MemDestination>::stateful_sink(it) } };
#[cfg(feature = "test-util")] const _: () = { fn replace<'it>(it: &'it MemDestination) { <MemDestination>::replace(it) } };
#[cfg(feature = "test-util")] const _: () = { fn delete<'it>(it: &'it MemDestination) { <MemDestination>::delete(it) } };
#[cfg(feature = "test-util")] const _: () = { fn lose<'it>(it: &'it MemDestination, count: usize) { <MemDestination>::lose(it, count) } };
#[cfg(feature = "test-util")] const _: () = { fn changes<'it>(it: &'it MemDestination) -> Vec<Change> { <MemDestination>::changes(it) } };
#[cfg(feature = "test-util")] const _: () = { fn held<'it>(it: &'it MemDestination) -> Vec<DeliveredChange> { <MemDestination>::held(it) } };
#[cfg(feature = "test-util")] const _: () = { fn closed<'it>(it: &'it MemDestination) -> u64 { <MemDestination>::closed(it) } };

// tidewire_core::sink::MemFeed
#[cfg(feature = "test-util")] use tidewire_core::sink::MemFeed as _;
#[cfg(feature = "test-util")] const _: () = { fn new(identity: TreeIdentity) -> MemFeed { <MemFeed>::new(identity) } };
#[cfg(feature = "test-util")] const _: () = { fn sample() -> MemFeed { <MemFeed>::sample() } };
#[cfg(feature = "test-util")] const _: () = { fn whole<'it>(it: &'it MemFeed) -> tidewire_core::feed::Batch { <MemFeed>::whole(it) } };
#[cfg(feature = "test-util")] const _: () = { fn push<'it>(it: &'it MemFeed, mutations: &[Mutation]) { <MemFeed>::push(it, mutations) } };
#[cfg(feature = "test-util")] const _: () = { fn put<'it>(it: &'it MemFeed, key: &str, bytes: usize) { <MemFeed>::put(it, key, bytes) } };
#[cfg(feature = "test-util")] const _: () = { fn know<'it>(it: &'it MemFeed, cluster: &ClusterId, incarnation: Incarnation) { <MemFeed>::know(it, cluster, incarnation) } };
#[cfg(feature = "test-util")] const _: () = { fn promise<'it>(it: &'it MemFeed, origin: OriginTag, closed: Hlc) { <MemFeed>::promise(it, origin, closed) } };
#[cfg(feature = "test-util")] const _: () = { fn push_blocks<'it>(it: &'it MemFeed, blocks: Vec<Block>) { <MemFeed>::push_blocks(it, blocks) } };
#[cfg(feature = "test-util")] const _: () = { fn skip_offset<'it>(it: &'it MemFeed, partition: PartitionId) { <MemFeed>::skip_offset(it, partition) } };
#[cfg(feature = "test-util")] const _: () = { fn trim<'it>(it: &'it MemFeed, before: Lsn) { <MemFeed>::trim(it, before) } };
#[cfg(feature = "test-util")] const _: () = { fn set_busy<'it>(it: &'it MemFeed, busy: bool) { <MemFeed>::set_busy(it, busy) } };
#[cfg(feature = "test-util")] use tidewire_core::sink::MemSink as _;

// tidewire_core::sink::OnDurable
use tidewire_core::sink::OnDurable as _;
const _: () = { fn same(it: PhantomData<tidewire_core::sink::OnDurable>) -> PhantomData<Arc<dyn Fn(Cursor) + Send + Sync>> { it } };

// tidewire_core::sink::OnFilled
use tidewire_core::sink::OnFilled as _;
const _: () = { fn same(it: PhantomData<tidewire_core::sink::OnFilled>) -> PhantomData<Arc<dyn Fn(SeedNumber) + Send + Sync>> { it } };

// tidewire_core::sink::OnPoison
use tidewire_core::sink::OnPoison as _;
const _: () = { fn exhaustive(it: OnPoison) { match it { OnPoison::Stop { .. } => {} OnPoison::DeadLetter { .. } => {} } } };
const _: () = { fn build(it: OnPoison) { let _: OnPoison = OnPoison::Stop; } };
const _: () = { fn build(it: OnPoison) { let _: OnPoison = OnPoison::DeadLetter; } };

// tidewire_core::sink::OnPositionLost
use tidewire_core::sink::OnPositionLost as _;
const _: () = { fn exhaustive(it: OnPositionLost) { match it { OnPositionLost::Stop { .. } => {} OnPositionLost::Resnapshot { .. } => {} } } };
const _: () = { fn build(it: OnPositionLost) { let _: OnPositionLost = OnPositionLost::Stop; } };
const _: () = { fn build(it: OnPositionLost) { let _: OnPositionLost = OnPositionLost::Resnapshot; } };

// tidewire_core::sink::Others
use tidewire_core::sink::Others as _;
const _: () = { fn exhaustive(it: Others) { match it { Others::Gone { .. } => {} Others::MayLive { .. } => {} } } };
const _: () = { fn build(it: Others) { let _: Others = Others::Gone; } };
const _: () = { fn build(it: Others) { let _: Others = Others::MayLive; } };

// tidewire_core::sink::OwnerRecord
use tidewire_core::sink::OwnerRecord as _;
const _: () = { fn field(it: OwnerRecord) { let _: &Option<SinkOwner> = &it.owner; } };
const _: () = { fn field(it: OwnerRecord) { let _: &Option<SinkProgress> = &it.progress; } };
const _: () = { fn build(it: OwnerRecord) { let _: OwnerRecord = OwnerRecord { owner: crate::any::<Option<SinkOwner>>(), progress: crate::any::<Option<SinkProgress>>() }; } };

// tidewire_core::sink::OwnerStatus
use tidewire_core::sink::OwnerStatus as _;
const _: () = { fn field(it: OwnerStatus) { let _: &SinkOwner = &it.owner; } };
const _: () = { fn field(it: OwnerStatus) { let _: &SinkRole = &it.role; } };
const _: () = { fn field(it: OwnerStatus) { let _: &Vec<ClusterId> = &it.standbys; } };
const _: () = { fn field(it: OwnerStatus) { let _: &Option<(String, Duration)> = &it.waiting; } };
const _: () = { fn build(it: OwnerStatus) { let _: OwnerStatus = OwnerStatus { owner: crate::any::<SinkOwner>(), role: crate::any::<SinkRole>(), standbys: crate::any::<Vec<ClusterId>>(), waiting: crate::any::<Option<(String, Duration)>>() }; } };

// tidewire_core::sink::Ownership
use tidewire_core::sink::Ownership as _;
const _: () = { fn field(it: Ownership) { let _: &SinkOwner = &it.owner; } };
const _: () = { fn field(it: Ownership) { let _: &ClusterId = &it.first_owner; } };
const _: () = { fn field(it: Ownership) { let _: &bool = &it.predates_owner; } };
const _: () = { fn build(it: Ownership) { let _: Ownership = Ownership { owner: crate::any::<SinkOwner>(), first_owner: crate::any::<ClusterId>(), predates_owner: crate::any::<bool>() }; } };

// tidewire_core::sink::PositionCheck
use tidewire_core::sink::PositionCheck as _;
const _: () = { fn exhaustive(it: PositionCheck) { match it { PositionCheck::Continue { .. } => {} PositionCheck::Fenced { .. } => {} PositionCheck::LogWentBack { .. } => {} PositionCheck::Missing { .. } => {} PositionCheck::Behind { .. } => {} PositionCheck::OtherLog { .. } => {} } } };
const _: () = { fn build(it: PositionCheck) { let _: PositionCheck = PositionCheck::Continue(crate::any::<Cursor>()); } };
const _: () = { fn build(it: PositionCheck) { let _: PositionCheck = PositionCheck::Fenced(crate::any::<Epoch>()); } };
const _: () = { fn build(it: PositionCheck) { let _: PositionCheck = PositionCheck::LogWentBack; } };
const _: () = { fn build(it: PositionCheck) { let _: PositionCheck = PositionCheck::Missing(crate::any::<Cursor>()); } };
const _: () = { fn build(it: PositionCheck) { let _: PositionCheck = PositionCheck::Behind(crate::any::<Cursor>()); } };
const _: () = { fn build(it: PositionCheck) { let _: PositionCheck = PositionCheck::OtherLog; } };
const _: () = { fn new(stored: StoredPosition, kept: Option<KeptPosition>) -> PositionCheck { <PositionCheck>::new(stored, kept) } };

// tidewire_core::sink::Pump
use tidewire_core::sink::Pump as _;
const _: () = { fn field(it: Pump) { let _: &String = &it.name; } };
const _: () = { fn field(it: Pump) { let _: &Arc<dyn PumpLog> = &it.log; } };
const _: () = { fn field(it: Pump) { let _: &PumpSettings = &it.settings; } };
const _: () = { fn field(it: Pump) { let _: &Random = &it.random; } };
const _: () = { fn field(it: Pump) { let _: &Option<Cursor> = &it.checkpoint; } };
const _: () = { fn field(it: Pump) { let _: &OnDurable = &it.on_durable; } };
const _: () = { fn field(it: Pump) { let _: &Option<(Arc<DeadLetters>, Arc<dyn WallClock>)> = &it.letters; } };
const _: () = { fn field(it: Pump) { let _: &RetrySignal = &it.news; } };
const _: () = { fn field(it: Pump) { let _: &Option<Fill> = &it.fill; } };
const _: () = { fn build(it: Pump) { let _: Pump = Pump { name: crate::any::<String>(), log: crate::any::<Arc<dyn PumpLog>>(), settings: crate::any::<PumpSettings>(), random: crate::any::<Random>(), checkpoint: crate::any::<Option<Cursor>>(), on_durable: crate::any::<OnDurable>(), letters: crate::any::<Option<(Arc<DeadLetters>, Arc<dyn WallClock>)>>(), news: crate::any::<RetrySignal>(), fill: crate::any::<Option<Fill>>() }; } };
const _: () = { fn spawn(it: Pump, tasks: &Tasks, sink: Box<dyn Sink>) -> PumpHandle { <Pump>::spawn(it, tasks, sink) } };

// tidewire_core::sink::PumpHandle
use tidewire_core::sink::PumpHandle as _;
const _: () = { fn status<'it>(it: &'it PumpHandle) -> PumpStatus { <PumpHandle>::status(it) } };
const _: () = { fn restart<'it>(it: &'it PumpHandle) { <PumpHandle>::restart(it) } };
const _: () = { fn stop<'it>(it: &'it PumpHandle) { crate::sent(<PumpHandle>::stop(it)) } };
const _: () = { fn drain<'it>(it: &'it PumpHandle, budget: Duration) -> bool { crate::sent(<PumpHandle>::drain(it, budget)) } };

// tidewire_core::sink::PumpLog
use tidewire_core::sink::PumpLog as _;
const _: () = { fn object(_: &dyn PumpLog) {} };
const _: () = { fn has<This: ?Sized + FeedSource + LogView + ChangeView>() {} fn supertraits<This: ?Sized + PumpLog>() { has::<This>() } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl FeedSource for Own {
    fn feed(self: &Self, _: Cursor) -> Box<dyn FeedReader> { crate::any() }
} impl LogView for Own {
    fn identity(self: &Self) -> TreeIdentity { crate::any() }
    fn tails(self: &Self) -> OriginMarks { crate::any() }
    fn first(self: &Self) -> Cursor { crate::any() }
    fn end(self: &Self) -> Cursor { crate::any() }
    fn bytes_after(self: &Self, _: Lsn) -> u64 { crate::any() }
    fn standing(self: &Self) -> Standing { crate::any() }
    fn outlook<'life0, 'async_trait>(self: &'life0 Self) -> Pin<Box<dyn Future<Output = Standing> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
    fn origins(self: &Self) -> Vec<(ClusterId, Incarnation)> { crate::any() }
    fn locate<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: OriginTag, _: Option<&'life1 OriginMarks>) -> Pin<Box<dyn Future<Output = Result<Located, tidewire_core::error::Error>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { crate::any() }
} impl ChangeView for Own {
    fn decode(self: &Self, _: &tidewire_core::feed::Batch, _: Lsn) -> Vec<Change> { crate::any() }
    fn removed(self: &Self, _: &Change, _: Option<&[u8]>, _: usize) -> Vec<Bytes> { crate::any() }
    fn origin_name(self: &Self, _: OriginTag) -> String { crate::any() }
} fn blanket() where Own: PumpLog {} };

// tidewire_core::sink::PumpSettings
use tidewire_core::sink::PumpSettings as _;
const _: () = { fn field(it: PumpSettings) { let _: &BackoffSettings = &it.backoff; } };
const _: () = { fn field(it: PumpSettings) { let _: &Option<Duration> = &it.halted_retry; } };
const _: () = { fn field(it: PumpSettings) { let _: &u64 = &it.window_bytes; } };
const _: () = { fn field(it: PumpSettings) { let _: &Duration = &it.idle_first; } };
const _: () = { fn field(it: PumpSettings) { let _: &Duration = &it.idle_most; } };
const _: () = { fn field(it: PumpSettings) { let _: &Duration = &it.stop_budget; } };
const _: () = { fn field(it: PumpSettings) { let _: &bool = &it.dormant; } };
const _: () = { fn field(it: PumpSettings) { let _: &OnPoison = &it.on_poison; } };

// tidewire_core::sink::PumpState
use tidewire_core::sink::PumpState as _;
const _: () = { fn exhaustive(it: PumpState) { match it { PumpState::Resuming { .. } => {} PumpState::Running { .. } => {} PumpState::CaughtUp { .. } => {} PumpState::BackingOff { .. } => {} PumpState::Halted { .. } => {} PumpState::Stopped { .. } => {} } } };
const _: () = { fn build(it: PumpState) { let _: PumpState = PumpState::Resuming; } };
const _: () = { fn build(it: PumpState) { let _: PumpState = PumpState::Running; } };
const _: () = { fn build(it: PumpState) { let _: PumpState = PumpState::CaughtUp; } };
const _: () = { fn build(it: PumpState) { let _: PumpState = PumpState::BackingOff; } };
const _: () = { fn build(it: PumpState) { let _: PumpState = PumpState::Halted; } };
const _: () = { fn build(it: PumpState) { let _: PumpState = PumpState::Stopped; } };

// tidewire_core::sink::PumpStatus
use tidewire_core::sink::PumpStatus as _;
const _: () = { fn field(it: PumpStatus) { let _: &PumpState = &it.state; } };
const _: () = { fn field(it: PumpStatus) { let _: &Option<Cursor> = &it.durable; } };
const _: () = { fn field(it: PumpStatus) { let _: &u32 = &it.failures; } };
const _: () = { fn field(it: PumpStatus) { let _: &Option<String> = &it.error; } };
const _: () = { fn field(it: PumpStatus) { let _: &Option<Instant> = &it.next_try; } };
const _: () = { fn field(it: PumpStatus) { let _: &Option<Instant> = &it.waiting_since; } };
const _: () = { fn field(it: PumpStatus) { let _: &Option<u64> = &it.oldest_ms; } };
const _: () = { fn field(it: PumpStatus) { let _: &u64 = &it.buffered; } };
const _: () = { fn build(it: PumpStatus) { let _: PumpStatus = PumpStatus { state: crate::any::<PumpState>(), durable: crate::any::<Option<Cursor>>(), failures: crate::any::<u32>(), error: crate::any::<Option<String>>(), next_try: crate::any::<Option<Instant>>(), waiting_since: crate::any::<Option<Instant>>(), oldest_ms: crate::any::<Option<u64>>(), buffered: crate::any::<u64>() }; } };

// tidewire_core::sink::Resent
use tidewire_core::sink::Resent as _;
const _: () = { fn field(it: Resent) { let _: &u64 = &it.keys; } };
const _: () = { fn field(it: Resent) { let _: &Option<KeyRange> = &it.rest; } };
const _: () = { fn build(it: Resent) { let _: Resent = Resent { keys: crate::any::<u64>(), rest: crate::any::<Option<KeyRange>>() }; } };

// tidewire_core::sink::RetrySignal
use tidewire_core::sink::RetrySignal as _;
const _: () = { fn tell<'it>(it: &'it RetrySignal) { <RetrySignal>::tell(it) } };
const _: () = { fn follow<'it>(it: &'it RetrySignal) -> Follower<Option<Instant>> { <RetrySignal>::follow(it) } };

// tidewire_core::sink::Sink
use tidewire_core::sink::Sink as _;
const _: () = { fn object(_: &dyn Sink) {} };
const _: () = { fn has<This: ?Sized + Send>() {} fn supertraits<This: ?Sized + Sink>() { has::<This>() } };
const _: () = { fn kind<'it, This: ?Sized + Sink>(it: &'it This) -> &'static str { <This as Sink>::kind(it) } };
const _: () = { fn destination<'it, This: ?Sized + Sink>(it: &'it This) -> Option<String> { <This as Sink>::destination(it) } };
const _: () = { fn destination_for<'it, This: ?Sized + Sink>(it: &'it This, tree: &str) -> Option<String> { <This as Sink>::destination_for(it, tree) } };
const _: () = { fn wants<'it, This: ?Sized + Sink>(it: &'it This, key: &[u8]) -> bool { <This as Sink>::wants(it, key) } };
const _: () = { fn key_prefixes<'it, This: ?Sized + Sink>(it: &'it This) -> Vec<String> { <This as Sink>::key_prefixes(it) } };
const _: () = { fn delivers_while_idle<'it, This: ?Sized + Sink>(it: &'it This) -> bool { <This as Sink>::delivers_while_idle(it) } };
const _: () = { fn resume<'life0, 'life1, 'async_trait, This: ?Sized + Sink>(it: &'life0 mut This, ctx: &'life1 SinkContext) -> Pin<Box<dyn Future<Output = Result<Option<Cursor>, SinkError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as Sink>::resume(it, ctx) } };
const _: () = { fn write<'life0, 'async_trait, This: ?Sized + Sink>(it: &'life0 mut This, batch: tidewire_core::feed::Batch) -> Pin<Box<dyn Future<Output = Result<(), SinkError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as Sink>::write(it, batch) } };
const _: () = { fn durable<'life0, 'async_trait, This: ?Sized + Sink>(it: &'life0 mut This) -> Pin<Box<dyn Future<Output = Result<Cursor, SinkError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as Sink>::durable(it) } };
const _: () = { fn sync<'life0, 'async_trait, This: ?Sized + Sink>(it: &'life0 mut This) -> Pin<Box<dyn Future<Output = Result<Cursor, SinkError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as Sink>::sync(it) } };
const _: () = { fn close<'life0, 'async_trait, This: ?Sized + Sink>(it: &'life0 mut This) -> Pin<Box<dyn Future<Output = Result<(), SinkError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as Sink>::close(it) } };
const _: () = { fn stateful<'it, This: ?Sized + Sink>(it: &'it mut This) -> Option<&'it mut dyn StatefulSink> { <This as Sink>::stateful(it) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl Sink for Own {
    fn resume<'life0, 'life1, 'async_trait>(self: &'life0 mut Self, _: &'life1 SinkContext) -> Pin<Box<dyn Future<Output = Result<Option<Cursor>, SinkError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { crate::any() }
    fn write<'life0, 'async_trait>(self: &'life0 mut Self, _: tidewire_core::feed::Batch) -> Pin<Box<dyn Future<Output = Result<(), SinkError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
    fn durable<'life0, 'async_trait>(self: &'life0 mut Self) -> Pin<Box<dyn Future<Output = Result<Cursor, SinkError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
    fn sync<'life0, 'async_trait>(self: &'life0 mut Self) -> Pin<Box<dyn Future<Output = Result<Cursor, SinkError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
    fn close<'life0, 'async_trait>(self: &'life0 mut Self) -> Pin<Box<dyn Future<Output = Result<(), SinkError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
} };

// tidewire_core::sink::SinkCall
#[cfg(feature = "test-util")] use tidewire_core::sink::SinkCall as _;
#[cfg(feature = "test-util")] const _: () = { fn exhaustive(it: SinkCall) { match it { SinkCall::Resume { .. } => {} SinkCall::Write { .. } => {} SinkCall::Durable { .. } => {} SinkCall::Sync { .. } => {} SinkCall::Close { .. } => {} } } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: SinkCall) { let _: SinkCall = SinkCall::Resume; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: SinkCall) { let _: SinkCall = SinkCall::Write; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: SinkCall) { let _: SinkCall = SinkCall::Durable; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: SinkCall) { let _: SinkCall = SinkCall::Sync; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: SinkCall) { let _: SinkCall = SinkCall::Close; } };

// tidewire_core::sink::SinkContext
use tidewire_core::sink::SinkContext as _;
const _: () = { fn field(it: SinkContext) { let _: &Arc<dyn LogView> = &it.log; } };
const _: () = { fn field(it: SinkContext) { let _: &Arc<dyn ChangeView> = &it.changes; } };
const _: () = { fn field(it: SinkContext) { let _: &Cursor = &it.checkpoint; } };
const _: () = { fn field(it: SinkContext) { let _: &Tasks = &it.tasks; } };
const _: () = { fn field(it: SinkContext) { let _: &Random = &it.random; } };
const _: () = { fn field(it: SinkContext) { let _: &Option<Bytes> = &it.state; } };
const _: () = { fn field(it: SinkContext) { let _: &ClusterId = &it.cluster; } };
const _: () = { fn field(it: SinkContext) { let _: &TreeName = &it.tree; } };
const _: () = { fn field(it: SinkContext) { let _: &String = &it.sink; } };
const _: () = { fn field(it: SinkContext) { let _: &SinkInstance = &it.instance; } };
const _: () = { fn field(it: SinkContext) { let _: &Epoch = &it.epoch; } };
const _: () = { fn field(it: SinkContext) { let _: &bool = &it.is_new; } };
const _: () = { fn field(it: SinkContext) { let _: &bool = &it.owes_rows; } };
const _: () = { fn field(it: SinkContext) { let _: &SeedNumber = &it.seed; } };
const _: () = { fn field(it: SinkContext) { let _: &Option<Lsn> = &it.restored_end; } };
const _: () = { fn field(it: SinkContext) { let _: &Option<Arc<DeadLetters>> = &it.dead_letters; } };
const _: () = { fn field(it: SinkContext) { let _: &Option<Arc<SinkTenure>> = &it.tenure; } };
const _: () = { fn new(sink: impl Into<String>, log: Arc<dyn LogView>, changes: Arc<dyn ChangeView>, checkpoint: Cursor, tasks: Tasks, random: Random) -> SinkContext { <SinkContext>::new(sink, log, changes, checkpoint, tasks, random) } };

// tidewire_core::sink::SinkFault
#[cfg(feature = "test-util")] use tidewire_core::sink::SinkFault as _;
#[cfg(feature = "test-util")] const _: () = { fn exhaustive(it: SinkFault) { match it { SinkFault::Fail { .. } => {} SinkFault::Hang { .. } => {} SinkFault::Panic { .. } => {} SinkFault::Late { .. } => {} } } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: SinkFault) { let _: SinkFault = SinkFault::Fail(crate::any::<SinkErrorKind>()); } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: SinkFault) { let _: SinkFault = SinkFault::Hang; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: SinkFault) { let _: SinkFault = SinkFault::Panic; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: SinkFault) { let _: SinkFault = SinkFault::Late(crate::any::<Duration>()); } };

// tidewire_core::sink::SinkFaults
#[cfg(feature = "test-util")] use tidewire_core::sink::SinkFaults as _;
#[cfg(feature = "test-util")] const _: () = { fn new() -> SinkFaults { <SinkFaults>::new() } };
#[cfg(feature = "test-util")] const _: () = { fn wrap<'it>(it: &'it SinkFaults, sink: impl Sink + 'static) -> FaultySink { <SinkFaults>::wrap(it, sink) } };
#[cfg(feature = "test-util")] const _: () = { fn order<'it>(it: &'it SinkFaults, call: SinkCall, good: u64, fault: SinkFault) { <SinkFaults>::order(it, call, good, fault) } };
#[cfg(feature = "test-util")] const _: () = { fn order_next<'it>(it: &'it SinkFaults, call: SinkCall, count: u64, fault: SinkFault) { <SinkFaults>::order_next(it, call, count, fault) } };
#[cfg(feature = "test-util")] const _: () = { fn reject<'it>(it: &'it SinkFaults, rejects: impl Fn(&Change) -> bool + Send + 'static) { <SinkFaults>::reject(it, rejects) } };
#[cfg(feature = "test-util")] const _: () = { fn heal<'it>(it: &'it SinkFaults) { <SinkFaults>::heal(it) } };
#[cfg(feature = "test-util")] const _: () = { fn calls<'it>(it: &'it SinkFaults, call: SinkCall) -> usize { <SinkFaults>::calls(it, call) } };

// tidewire_core::sink::SinkHandle
use tidewire_core::sink::SinkHandle as _;
const _: () = { fn resend<'it>(it: &'it SinkHandle, keys: KeyRange) -> Result<Resent, tidewire_core::error::Error> { crate::sent(<SinkHandle>::resend(it, keys)) } };
const _: () = { fn refused<'it>(it: &'it SinkHandle) -> Option<DeadLetter> { <SinkHandle>::refused(it) } };
const _: () = { fn skip<'it>(it: &'it SinkHandle, refused: &DeadLetter) -> Result<(), tidewire_core::error::Error> { crate::sent(<SinkHandle>::skip(it, refused)) } };
const _: () = { fn status<'it>(it: &'it SinkHandle) -> SinkStatus { <SinkHandle>::status(it) } };
const _: () = { fn destination<'it>(it: &'it SinkHandle) -> Option<&'it str> { <SinkHandle>::destination(it) } };
const _: () = { fn wants<'it>(it: &'it SinkHandle, key: &[u8]) -> bool { <SinkHandle>::wants(it, key) } };
const _: () = { fn delivered_until<'it>(it: &'it SinkHandle) -> Option<Cursor> { <SinkHandle>::delivered_until(it) } };
const _: () = { fn is_unresponsive<'it>(it: &'it SinkHandle) -> bool { <SinkHandle>::is_unresponsive(it) } };
const _: () = { fn dead_letters<'it>(it: &'it SinkHandle) -> &'it Arc<DeadLetters> { <SinkHandle>::dead_letters(it) } };
const _: () = { fn ownership<'it>(it: &'it SinkHandle) -> Option<OwnerStatus> { <SinkHandle>::ownership(it) } };
const _: () = { fn owner_progress<'it>(it: &'it SinkHandle) -> Option<SinkProgress> { <SinkHandle>::owner_progress(it) } };
const _: () = { fn min_replicas<'it>(it: &'it SinkHandle) -> usize { <SinkHandle>::min_replicas(it) } };
const _: () = { fn replica_wait<'it>(it: &'it SinkHandle) -> Option<Duration> { <SinkHandle>::replica_wait(it) } };
const _: () = { fn take_over<'it>(it: &'it SinkHandle) -> Result<Option<ClusterId>, tidewire_core::error::Error> { crate::sent(<SinkHandle>::take_over(it)) } };
const _: () = { fn check_owner<'it>(it: &'it SinkHandle) -> Result<(), tidewire_core::error::Error> { <SinkHandle>::check_owner(it) } };
const _: () = { fn pause<'it>(it: &'it SinkHandle) { crate::sent(<SinkHandle>::pause(it)) } };
const _: () = { fn resume<'it>(it: &'it SinkHandle) { <SinkHandle>::resume(it) } };
const _: () = { fn restart<'it>(it: &'it SinkHandle) { <SinkHandle>::restart(it) } };
const _: () = { fn stop<'it>(it: &'it SinkHandle) { crate::sent(<SinkHandle>::stop(it)) } };
const _: () = { fn drain<'it>(it: &'it SinkHandle, budget: Duration) -> bool { crate::sent(<SinkHandle>::drain(it, budget)) } };
const _: () = { fn forget<'it>(it: &'it SinkHandle) { <SinkHandle>::forget(it) } };

// tidewire_core::sink::SinkMetrics
use tidewire_core::sink::SinkMetrics as _;
const _: () = { fn new(metrics: &Metrics) -> SinkMetrics { <SinkMetrics>::new(metrics) } };

// tidewire_core::sink::SinkOwner
use tidewire_core::sink::SinkOwner as _;
const _: () = { fn field(it: SinkOwner) { let _: &u64 = &it.epoch; } };
const _: () = { fn field(it: SinkOwner) { let _: &ClusterId = &it.site; } };
const _: () = { fn build(it: SinkOwner) { let _: SinkOwner = SinkOwner { epoch: crate::any::<u64>(), site: crate::any::<ClusterId>() }; } };

// tidewire_core::sink::SinkProgress
use tidewire_core::sink::SinkProgress as _;
const _: () = { fn covers<'it>(it: &'it SinkProgress, dot: Dot) -> bool { <SinkProgress>::covers(it, dot) } };
const _: () = { fn has_passed<'it>(it: &'it SinkProgress, version: Version, dot: Option<Dot>) -> Option<bool> { <SinkProgress>::has_passed(it, version, dot) } };

// tidewire_core::sink::SinkRig
#[cfg(feature = "test-util")] use tidewire_core::sink::SinkRig as _;
#[cfg(feature = "test-util")] const _: () = { fn object(_: &dyn SinkRig) {} };
#[cfg(feature = "test-util")] const _: () = { fn has<This: ?Sized + Send + Sync>() {} fn supertraits<This: ?Sized + SinkRig>() { has::<This>() } };
#[cfg(feature = "test-util")] const _: () = { fn sink<'life0, 'async_trait, This: ?Sized + SinkRig>(it: &'life0 This) -> Pin<Box<dyn Future<Output = Box<dyn Sink>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as SinkRig>::sink(it) } };
#[cfg(feature = "test-util")] const _: () = { fn held<'life0, 'async_trait, This: ?Sized + SinkRig>(it: &'life0 This) -> Pin<Box<dyn Future<Output = Vec<DeliveredChange>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as SinkRig>::held(it) } };
#[cfg(feature = "test-util")] const _: () = { fn keeps_history<'it, This: ?Sized + SinkRig>(it: &'it This) -> bool { <This as SinkRig>::keeps_history(it) } };
#[cfg(feature = "test-util")] const _: () = { #[derive(Clone, Debug)] struct Own; impl SinkRig for Own {
    fn sink<'life0, 'async_trait>(self: &'life0 Self) -> Pin<Box<dyn Future<Output = Box<dyn Sink>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
    fn held<'life0, 'async_trait>(self: &'life0 Self) -> Pin<Box<dyn Future<Output = Vec<DeliveredChange>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
} };

// tidewire_core::sink::SinkRole
use tidewire_core::sink::SinkRole as _;
const _: () = { fn exhaustive(it: SinkRole) { match it { SinkRole::Owner { .. } => {} SinkRole::TakingOver { .. } => {} SinkRole::Standby { .. } => {} } } };
const _: () = { fn build(it: SinkRole) { let _: SinkRole = SinkRole::Owner; } };
const _: () = { fn build(it: SinkRole) { let _: SinkRole = SinkRole::TakingOver; } };
const _: () = { fn build(it: SinkRole) { let _: SinkRole = SinkRole::Standby; } };

// tidewire_core::sink::SinkRunner
use tidewire_core::sink::SinkRunner as _;
const _: () = { fn field(it: SinkRunner) { let _: &TreeName = &it.tree; } };
const _: () = { fn field(it: SinkRunner) { let _: &SinkName = &it.name; } };
const _: () = { fn field(it: SinkRunner) { let _: &Arc<dyn PumpLog> = &it.log; } };
const _: () = { fn field(it: SinkRunner) { let _: &Arc<Registry> = &it.cursors; } };
const _: () = { fn field(it: SinkRunner) { let _: &Leases = &it.leases; } };
const _: () = { fn field(it: SinkRunner) { let _: &Arc<DeadLetters> = &it.letters; } };
const _: () = { fn field(it: SinkRunner) { let _: &SinkSettings = &it.settings; } };
const _: () = { fn field(it: SinkRunner) { let _: &Arc<dyn WallClock> = &it.wall; } };
const _: () = { fn field(it: SinkRunner) { let _: &Random = &it.random; } };
const _: () = { fn field(it: SinkRunner) { let _: &SinkMetrics = &it.metrics; } };
const _: () = { fn build(it: SinkRunner) { let _: SinkRunner = SinkRunner { tree: crate::any::<TreeName>(), name: crate::any::<SinkName>(), log: crate::any::<Arc<dyn PumpLog>>(), cursors: crate::any::<Arc<Registry>>(), leases: crate::any::<Leases>(), letters: crate::any::<Arc<DeadLetters>>(), settings: crate::any::<SinkSettings>(), wall: crate::any::<Arc<dyn WallClock>>(), random: crate::any::<Random>(), metrics: crate::any::<SinkMetrics>() }; } };
const _: () = { fn spawn(it: SinkRunner, tasks: &Tasks, sink: Box<dyn Sink>, paused: bool) -> SinkHandle { <SinkRunner>::spawn(it, tasks, sink, paused) } };

// tidewire_core::sink::SinkSettings
use tidewire_core::sink::SinkSettings as _;
const _: () = { fn field(it: SinkSettings) { let _: &PumpSettings = &it.pump; } };
const _: () = { fn field(it: SinkSettings) { let _: &Duration = &it.checkpoint_every; } };
const _: () = { fn field(it: SinkSettings) { let _: &Duration = &it.stall_after; } };
const _: () = { fn field(it: SinkSettings) { let _: &Start = &it.start; } };
const _: () = { fn field(it: SinkSettings) { let _: &OnPositionLost = &it.on_position_lost; } };
const _: () = { fn field(it: SinkSettings) { let _: &Option<ClusterId> = &it.owner; } };
const _: () = { fn field(it: SinkSettings) { let _: &usize = &it.min_replicas; } };
const _: () = { fn field(it: SinkSettings) { let _: &Option<Duration> = &it.failover_after; } };
const _: () = { fn field(it: SinkSettings) { let _: &bool = &it.expiry_deletes; } };
const _: () = { fn field(it: SinkSettings) { let _: &Vec<String> = &it.streams; } };
const _: () = { fn update(it: SinkSettings) { let _ = SinkSettings { ..it }; } };

// tidewire_core::sink::SinkState
use tidewire_core::sink::SinkState as _;
const _: () = { fn exhaustive(it: SinkState) { match it { SinkState::Starting { .. } => {} SinkState::Running { .. } => {} SinkState::CaughtUp { .. } => {} SinkState::BackingOff { .. } => {} SinkState::Stalled { .. } => {} SinkState::Halted { .. } => {} SinkState::Paused { .. } => {} SinkState::Stopped { .. } => {} } } };
const _: () = { fn build(it: SinkState) { let _: SinkState = SinkState::Starting; } };
const _: () = { fn build(it: SinkState) { let _: SinkState = SinkState::Running; } };
const _: () = { fn build(it: SinkState) { let _: SinkState = SinkState::CaughtUp; } };
const _: () = { fn build(it: SinkState) { let _: SinkState = SinkState::BackingOff; } };
const _: () = { fn build(it: SinkState) { let _: SinkState = SinkState::Stalled; } };
const _: () = { fn build(it: SinkState) { let _: SinkState = SinkState::Halted; } };
const _: () = { fn build(it: SinkState) { let _: SinkState = SinkState::Paused; } };
const _: () = { fn build(it: SinkState) { let _: SinkState = SinkState::Stopped; } };
const _: () = { const fn name(it: SinkState) -> &'static str { <SinkState>::name(it) } };

// tidewire_core::sink::SinkStatus
use tidewire_core::sink::SinkStatus as _;
const _: () = { fn field(it: SinkStatus) { let _: &&'static str = &it.kind; } };
const _: () = { fn field(it: SinkStatus) { let _: &SinkState = &it.state; } };
const _: () = { fn field(it: SinkStatus) { let _: &Option<String> = &it.reason; } };
const _: () = { fn field(it: SinkStatus) { let _: &u64 = &it.lag_entries; } };
const _: () = { fn field(it: SinkStatus) { let _: &u64 = &it.lag_bytes; } };
const _: () = { fn field(it: SinkStatus) { let _: &f64 = &it.lag_seconds; } };
const _: () = { fn field(it: SinkStatus) { let _: &Option<Cursor> = &it.durable; } };
const _: () = { fn field(it: SinkStatus) { let _: &Option<Cursor> = &it.checkpoint; } };
const _: () = { fn field(it: SinkStatus) { let _: &u64 = &it.delivered; } };
const _: () = { fn field(it: SinkStatus) { let _: &u32 = &it.failures; } };
const _: () = { fn field(it: SinkStatus) { let _: &Option<u64> = &it.next_try_ms; } };
const _: () = { fn field(it: SinkStatus) { let _: &u64 = &it.dead_letters; } };
const _: () = { fn field(it: SinkStatus) { let _: &u64 = &it.buffered; } };
const _: () = { fn field(it: SinkStatus) { let _: &u64 = &it.buffer_budget; } };
const _: () = { fn build(it: SinkStatus) { let _: SinkStatus = SinkStatus { kind: crate::any::<&'static str>(), state: crate::any::<SinkState>(), reason: crate::any::<Option<String>>(), lag_entries: crate::any::<u64>(), lag_bytes: crate::any::<u64>(), lag_seconds: crate::any::<f64>(), durable: crate::any::<Option<Cursor>>(), checkpoint: crate::any::<Option<Cursor>>(), delivered: crate::any::<u64>(), failures: crate::any::<u32>(), next_try_ms: crate::any::<Option<u64>>(), dead_letters: crate::any::<u64>(), buffered: crate::any::<u64>(), buffer_budget: crate::any::<u64>() }; } };

// tidewire_core::sink::SinkTenure
use tidewire_core::sink::SinkTenure as _;
const _: () = { fn ownership<'it>(it: &'it SinkTenure) -> &'it Ownership { <SinkTenure>::ownership(it) } };
const _: () = { fn check<'it>(it: &'it SinkTenure, stored: &SinkOwner) -> Result<(), SinkError> { <SinkTenure>::check(it, stored) } };
const _: () = { fn resume_from<'it>(it: &'it SinkTenure, stored: &SinkProgress) { <SinkTenure>::resume_from(it, stored) } };
const _: () = { fn progress_to_commit<'it>(it: &'it SinkTenure, position: Cursor) -> SinkProgress { <SinkTenure>::progress_to_commit(it, position) } };

// tidewire_core::sink::StatefulSink
use tidewire_core::sink::StatefulSink as _;
const _: () = { fn object(_: &dyn StatefulSink) {} };
const _: () = { fn has<This: ?Sized + Send>() {} fn supertraits<This: ?Sized + StatefulSink>() { has::<This>() } };
const _: () = { fn state<'it, This: ?Sized + StatefulSink>(it: &'it This) -> Bytes { <This as StatefulSink>::state(it) } };
const _: () = { fn snapshot_position<'it, This: ?Sized + StatefulSink>(it: &'it This) -> Option<SnapshotPosition> { <This as StatefulSink>::snapshot_position(it) } };
const _: () = { fn keys<'life0, 'async_trait, This: ?Sized + StatefulSink>(it: &'life0 mut This, after: Option<Bytes>) -> Pin<Box<dyn Future<Output = Result<Vec<(Bytes, Version)>, SinkError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as StatefulSink>::keys(it, after) } };
const _: () = { fn stores_owner<'it, This: ?Sized + StatefulSink>(it: &'it This) -> bool { <This as StatefulSink>::stores_owner(it) } };
const _: () = { fn claim<'life0, 'life1, 'async_trait, This: ?Sized + StatefulSink>(it: &'life0 mut This, ctx: &'life1 SinkContext) -> Pin<Box<dyn Future<Output = Result<OwnerRecord, SinkError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as StatefulSink>::claim(it, ctx) } };
const _: () = { fn reads_owner<'it, This: ?Sized + StatefulSink>(it: &'it This) -> bool { <This as StatefulSink>::reads_owner(it) } };
const _: () = { fn read_owner<'life0, 'life1, 'async_trait, This: ?Sized + StatefulSink>(it: &'life0 mut This, ctx: &'life1 SinkContext) -> Pin<Box<dyn Future<Output = Result<OwnerRecord, SinkError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as StatefulSink>::read_owner(it, ctx) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl StatefulSink for Own {
    fn state(self: &Self) -> Bytes { crate::any() }
    fn keys<'life0, 'async_trait>(self: &'life0 mut Self, _: Option<Bytes>) -> Pin<Box<dyn Future<Output = Result<Vec<(Bytes, Version)>, SinkError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
} };

// tidewire_core::sink::StoredPosition
use tidewire_core::sink::StoredPosition as _;
const _: () = { fn field(it: StoredPosition) { let _: &Cursor = &it.checkpoint; } };
const _: () = { fn field(it: StoredPosition) { let _: &bool = &it.is_new; } };
const _: () = { fn field(it: StoredPosition) { let _: &Option<Cursor> = &it.committed; } };
const _: () = { fn field(it: StoredPosition) { let _: &Cursor = &it.log_end; } };
const _: () = { fn field(it: StoredPosition) { let _: &SinkInstance = &it.instance; } };
const _: () = { fn field(it: StoredPosition) { let _: &Epoch = &it.epoch; } };
const _: () = { fn build(it: StoredPosition) { let _: StoredPosition = StoredPosition { checkpoint: crate::any::<Cursor>(), is_new: crate::any::<bool>(), committed: crate::any::<Option<Cursor>>(), log_end: crate::any::<Cursor>(), instance: crate::any::<SinkInstance>(), epoch: crate::any::<Epoch>() }; } };
const _: () = { fn of(ctx: &SinkContext, committed: Option<Cursor>) -> StoredPosition { <StoredPosition>::of(ctx, committed) } };

// tidewire_core::sink::TransactionalDestination
#[cfg(feature = "test-util")] use tidewire_core::sink::TransactionalDestination as _;
#[cfg(feature = "test-util")] const _: () = { fn new() -> TransactionalDestination { <TransactionalDestination>::new() } };
#[cfg(feature = "test-util")] const _: () = { fn without_ranges() -> TransactionalDestination { <TransactionalDestination>::without_ranges() } };
#[cfg(feature = "test-util")] const _: () = { fn fencings<'it>(it: &'it TransactionalDestination) -> u64 { <TransactionalDestination>::fencings(it) } };
#[cfg(feature = "test-util")] const _: () = { fn hide_record<'it>(it: &'it TransactionalDestination, is_hidden: bool) { <TransactionalDestination>::hide_record(it, is_hidden) } };
#[cfg(feature = "test-util")] const _: () = { fn sink<'it>(it: &'it TransactionalDestination) -> TransactionalSink { <TransactionalDestination>::sink(it) } };
#[cfg(feature = "test-util")] const _: () = { fn replace<'it>(it: &'it TransactionalDestination) { <TransactionalDestination>::replace(it) } };
#[cfg(feature = "test-util")] const _: () = { fn copy<'it>(it: &'it TransactionalDestination) -> DestinationCopy { <TransactionalDestination>::copy(it) } };
#[cfg(feature = "test-util")] const _: () = { fn restore<'it>(it: &'it TransactionalDestination, copy: &DestinationCopy) { <TransactionalDestination>::restore(it, copy) } };
#[cfg(feature = "test-util")] const _: () = { fn changes<'it>(it: &'it TransactionalDestination) -> Vec<Change> { <TransactionalDestination>::changes(it) } };
#[cfg(feature = "test-util")] const _: () = { fn held<'it>(it: &'it TransactionalDestination) -> Vec<DeliveredChange> { <TransactionalDestination>::held(it) } };
#[cfg(feature = "test-util")] use tidewire_core::sink::TransactionalSink as _;

// tidewire_core::sink::conformance
#[cfg(feature = "test-util")] use tidewire_core::sink::conformance as _;
#[cfg(feature = "test-util")] const _: () = { async fn conformance(make: impl AsyncFn() -> Box<dyn SinkRig>) { tidewire_core::sink::conformance(make).await } };

// tidewire_core::sink::exactly_once
#[cfg(feature = "test-util")] use tidewire_core::sink::exactly_once as _;
#[cfg(feature = "test-util")] const _: () = { async fn exactly_once(make: impl AsyncFn() -> Box<dyn ExactlyOnceRig>) { tidewire_core::sink::exactly_once(make).await } };

// tidewire_core::sink::range_deletes
#[cfg(feature = "test-util")] use tidewire_core::sink::range_deletes as _;
#[cfg(feature = "test-util")] const _: () = { async fn range_deletes(make: impl AsyncFn() -> Box<dyn SinkRig>) { tidewire_core::sink::range_deletes(make).await } };
use tidewire_core::tasks as _;

// tidewire_core::tasks::BackgroundLoop
use tidewire_core::tasks::BackgroundLoop as _;
const _: () = { fn with_backoff(it: BackgroundLoop, first: Duration, most: Duration) -> BackgroundLoop { <BackgroundLoop>::with_backoff(it, first, most) } };
const _: () = { fn with_grace(it: BackgroundLoop, grace: Duration) -> BackgroundLoop { <BackgroundLoop>::with_grace(it, grace) } };
const _: () = { fn stopped_by(it: BackgroundLoop, stop: CancellationToken) -> BackgroundLoop { <BackgroundLoop>::stopped_by(it, stop) } };
const _: () = { fn set_interval<'it>(it: &'it mut BackgroundLoop, interval: Duration) { <BackgroundLoop>::set_interval(it, interval) } };
const _: () = { fn shorten_backoff<'it>(it: &'it mut BackgroundLoop, limit: Duration) { <BackgroundLoop>::shorten_backoff(it, limit) } };
const _: () = { fn next_round<'it>(it: &'it mut BackgroundLoop) -> bool { crate::sent(<BackgroundLoop>::next_round(it)) } };
const _: () = { fn next_round_with<'it, T: ?Sized + Send + Sync>(it: &'it mut BackgroundLoop, owner: &Weak<T>) -> Option<Arc<T>> { crate::sent(<BackgroundLoop>::next_round_with::<T>(it, owner)) } };
const _: () = { fn unless_stopped<'it, T: Send + Sync>(it: &'it BackgroundLoop, work: impl Future<Output = T> + Send + Sync) -> Option<T> { crate::sent(<BackgroundLoop>::unless_stopped::<T>(it, work)) } };
const _: () = { fn succeeded<'it>(it: &'it mut BackgroundLoop) { <BackgroundLoop>::succeeded(it) } };
const _: () = { fn failed<'it>(it: &'it mut BackgroundLoop) { <BackgroundLoop>::failed(it) } };
const _: () = { fn report<'it>(it: &'it mut BackgroundLoop, problem: HealthProblem) { <BackgroundLoop>::report(it, problem) } };
use tidewire_core::tasks::Begun as _;

// tidewire_core::tasks::Tasks
use tidewire_core::tasks::Tasks as _;
const _: () = { fn background_loop<'it>(it: &'it Tasks, interval: Duration) -> BackgroundLoop { <Tasks>::background_loop(it, interval) } };
const _: () = { fn spawn_until_stopped<'it>(it: &'it Tasks, name: impl Into<String>, task: impl Future<Output = ()> + Send + 'static) { <Tasks>::spawn_until_stopped(it, name, task) } };
const _: () = { fn problems<'it>(it: &'it Tasks) -> Vec<HealthProblem> { <Tasks>::problems(it) } };
const _: () = { fn new(threads: Threads) -> Tasks { <Tasks>::new(threads) } };
const _: () = { fn part<'it>(it: &'it Tasks) -> Tasks { <Tasks>::part(it) } };
const _: () = { fn threads<'it>(it: &'it Tasks) -> Threads { <Tasks>::threads(it) } };
const _: () = { fn stop_token<'it>(it: &'it Tasks) -> CancellationToken { <Tasks>::stop_token(it) } };
const _: () = { fn spawn<'it>(it: &'it Tasks, name: impl Into<String>, task: impl Future<Output = ()> + Send + 'static) { <Tasks>::spawn(it, name, task) } };
const _: () = { fn finish<'it, T: Send + 'static + Send + Sync>(it: &'it Tasks, name: impl Into<String> + Send + Sync, work: impl Future<Output = Result<T, tidewire_core::error::Error>> + Send + 'static + Send + Sync) -> Result<T, tidewire_core::error::Error> { crate::sent(<Tasks>::finish::<T>(it, name, work)) } };
const _: () = { fn blocking<'it, T: Send + 'static + Send + Sync>(it: &'it Tasks, work: impl FnOnce() -> T + Send + 'static + Send + Sync) -> Result<T, tidewire_core::error::Error> { crate::sent(<Tasks>::blocking::<T>(it, work)) } };
const _: () = { fn begin_blocking<'it, T: Send + 'static>(it: &'it Tasks, work: impl FnOnce() -> T + Send + 'static) -> Begun<T> { <Tasks>::begin_blocking::<T>(it, work) } };
const _: () = { fn panics<'it>(it: &'it Tasks) -> Vec<String> { <Tasks>::panics(it) } };
const _: () = { fn stop<'it>(it: &'it Tasks) { <Tasks>::stop(it) } };
const _: () = { fn join<'it>(it: &'it Tasks) { crate::sent(<Tasks>::join(it)) } };
const _: () = { fn abort<'it>(it: &'it Tasks) { <Tasks>::abort(it) } };
const _: () = { fn abort_and_join<'it>(it: &'it Tasks) { crate::sent(<Tasks>::abort_and_join(it)) } };

// tidewire_core::tasks::Threads
use tidewire_core::tasks::Threads as _;
const _: () = { fn exhaustive(it: Threads) { match it { Threads::Spawn { .. } => {} Threads::Inline { .. } => {} } } };
const _: () = { fn build(it: Threads) { let _: Threads = Threads::Spawn; } };
const _: () = { fn build(it: Threads) { let _: Threads = Threads::Inline; } };

// tidewire_core::tasks::panic_text
use tidewire_core::tasks::panic_text as _;
const _: () = { fn panic_text(panic: &(dyn Any + Send)) -> String { tidewire_core::tasks::panic_text(panic) } };
#[cfg(feature = "test-util")] use tidewire_core::testing as _;

// tidewire_core::testing::Decoder
#[cfg(feature = "test-util")] use tidewire_core::testing::Decoder as _;
#[cfg(feature = "test-util")] const _: () = { fn field(it: Decoder) { let _: &&'static str = &it.name; } };
#[cfg(feature = "test-util")] const _: () = { fn field(it: Decoder) { let _: &fn() -> Vec<Vec<u8>> = &it.samples; } };
#[cfg(feature = "test-util")] const _: () = { fn field(it: Decoder) { let _: &fn(&[u8]) -> Result<(), String> = &it.decode; } };
#[cfg(feature = "test-util")] const _: () = { fn field(it: Decoder) { let _: &Option<fn(&mut [u8])> = &it.seal; } };
#[cfg(feature = "test-util")] const _: () = { fn field(it: Decoder) { let _: &usize = &it.bytes_per_byte; } };
#[cfg(feature = "test-util")] const _: () = { fn field(it: Decoder) { let _: &usize = &it.fixed_bytes; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: Decoder) { let _: Decoder = Decoder { name: crate::any::<&'static str>(), samples: crate::any::<fn() -> Vec<Vec<u8>>>(), decode: crate::any::<fn(&[u8]) -> Result<(), String>>(), seal: crate::any::<Option<fn(&mut [u8])>>(), bytes_per_byte: crate::any::<usize>(), fixed_bytes: crate::any::<usize>() }; } };

// tidewire_core::testing::Seeds
#[cfg(feature = "test-util")] use tidewire_core::testing::Seeds as _;
#[cfg(feature = "test-util")] const _: () = { fn new(claim: &'static str, plain: Duration, share: f64) -> Seeds { <Seeds>::new(claim, plain, share) } };
#[cfg(feature = "test-util")] const _: () = { fn did<'it>(it: &'it mut Seeds, operations: u64) { <Seeds>::did(it, operations) } };
#[cfg(feature = "test-util")] const _: () = { fn taken<'it>(it: &'it Seeds) -> u64 { <Seeds>::taken(it) } };

// tidewire_core::testing::mutate
#[cfg(feature = "test-util")] use tidewire_core::testing::mutate as _;
#[cfg(feature = "test-util")] const _: () = { fn mutate(bytes: &[u8], other: &[u8], random: &Random) -> Vec<u8> { tidewire_core::testing::mutate(bytes, other, random) } };
use tidewire_core::transport as _;

// tidewire_core::transport::CertificateNames
use tidewire_core::transport::CertificateNames as _;
const _: () = { fn uri(cluster: &ClusterId) -> String { <CertificateNames>::uri(cluster) } };
const _: () = { fn of(cluster: &ClusterId, url: Option<&str>, certificate: Option<&str>) -> CertificateNames { <CertificateNames>::of(cluster, url, certificate) } };
const _: () = { fn or_over(it: CertificateNames, transport: Option<&str>) -> CertificateNames { <CertificateNames>::or_over(it, transport) } };
const _: () = { fn iter<'it>(it: &'it CertificateNames) -> impl Iterator<Item = &'it str> { <CertificateNames>::iter(it) } };
const _: () = { fn proven_by<'it>(it: &'it CertificateNames, identity: &PeerIdentity) -> bool { <CertificateNames>::proven_by(it, identity) } };

// tidewire_core::transport::CuttableTransport
use tidewire_core::transport::CuttableTransport as _;
const _: () = { fn new(inner: Arc<dyn Transport>) -> CuttableTransport { <CuttableTransport>::new(inner) } };
const _: () = { fn cut<'it>(it: &'it CuttableTransport, peer: &ClusterId) { <CuttableTransport>::cut(it, peer) } };
const _: () = { fn heal<'it>(it: &'it CuttableTransport, peer: &ClusterId) { <CuttableTransport>::heal(it, peer) } };
const _: () = { fn is_cut<'it>(it: &'it CuttableTransport, peer: &ClusterId) -> bool { <CuttableTransport>::is_cut(it, peer) } };
const _: () = { fn set_delay<'it>(it: &'it CuttableTransport, peer: &ClusterId, delay: Duration) { <CuttableTransport>::set_delay(it, peer, delay) } };

// tidewire_core::transport::DECODERS
#[cfg(feature = "test-util")] use tidewire_core::transport::DECODERS as _;
#[cfg(feature = "test-util")] const _: &[Decoder] = tidewire_core::transport::DECODERS;

// tidewire_core::transport::DialTarget
use tidewire_core::transport::DialTarget as _;
const _: () = { fn field(it: DialTarget) { let _: &ClusterId = &it.peer; } };
const _: () = { fn field(it: DialTarget) { let _: &String = &it.url; } };
const _: () = { fn build(it: DialTarget) { let _: DialTarget = DialTarget { peer: crate::any::<ClusterId>(), url: crate::any::<String>() }; } };

// tidewire_core::transport::Link
use tidewire_core::transport::Link as _;
const _: () = { fn field(it: Link) { let _: &Box<dyn LinkSender> = &it.sender; } };
const _: () = { fn field(it: Link) { let _: &Box<dyn LinkReceiver> = &it.receiver; } };
const _: () = { fn field(it: Link) { let _: &String = &it.remote; } };
const _: () = { fn build(it: Link) { let _: Link = Link { sender: crate::any::<Box<dyn LinkSender>>(), receiver: crate::any::<Box<dyn LinkReceiver>>(), remote: crate::any::<String>() }; } };

// tidewire_core::transport::LinkReceiver
use tidewire_core::transport::LinkReceiver as _;
const _: () = { fn object(_: &dyn LinkReceiver) {} };
const _: () = { fn has<This: ?Sized + Send>() {} fn supertraits<This: ?Sized + LinkReceiver>() { has::<This>() } };
const _: () = { fn receive<'life0, 'async_trait, This: ?Sized + LinkReceiver>(it: &'life0 mut This) -> Pin<Box<dyn Future<Output = Result<Option<tidewire_core::transport::wire::Frame>, LinkError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as LinkReceiver>::receive(it) } };
const _: () = { fn admitted<'it, This: ?Sized + LinkReceiver>(it: &'it mut This) { <This as LinkReceiver>::admitted(it) } };
const _: () = { fn is_outdated<'it, This: ?Sized + LinkReceiver>(it: &'it This) -> bool { <This as LinkReceiver>::is_outdated(it) } };
const _: () = { fn identity<'it, This: ?Sized + LinkReceiver>(it: &'it This) -> Option<&'it PeerIdentity> { <This as LinkReceiver>::identity(it) } };
const _: () = { fn round_trip<'it, This: ?Sized + LinkReceiver>(it: &'it This) -> Duration { <This as LinkReceiver>::round_trip(it) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl LinkReceiver for Own {
    fn receive<'life0, 'async_trait>(self: &'life0 mut Self) -> Pin<Box<dyn Future<Output = Result<Option<tidewire_core::transport::wire::Frame>, LinkError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
} };

// tidewire_core::transport::LinkSender
use tidewire_core::transport::LinkSender as _;
const _: () = { fn object(_: &dyn LinkSender) {} };
const _: () = { fn has<This: ?Sized + Send>() {} fn supertraits<This: ?Sized + LinkSender>() { has::<This>() } };
const _: () = { fn send<'life0, 'async_trait, This: ?Sized + LinkSender>(it: &'life0 mut This, frame: tidewire_core::transport::wire::Frame) -> Pin<Box<dyn Future<Output = Result<(), LinkError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as LinkSender>::send(it, frame) } };
const _: () = { fn close<'life0, 'async_trait, This: ?Sized + LinkSender>(it: &'life0 mut This) -> Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as LinkSender>::close(it) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl LinkSender for Own {
    fn send<'life0, 'async_trait>(self: &'life0 mut Self, _: tidewire_core::transport::wire::Frame) -> Pin<Box<dyn Future<Output = Result<(), LinkError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
    fn close<'life0, 'async_trait>(self: &'life0 mut Self) -> Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
} };

// tidewire_core::transport::Listener
use tidewire_core::transport::Listener as _;
const _: () = { fn object(_: &dyn Listener) {} };
const _: () = { fn has<This: ?Sized + Send>() {} fn supertraits<This: ?Sized + Listener>() { has::<This>() } };
const _: () = { fn accept<'life0, 'async_trait, This: ?Sized + Listener>(it: &'life0 mut This) -> Pin<Box<dyn Future<Output = Result<Link, LinkError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as Listener>::accept(it) } };
const _: () = { fn address<'it, This: ?Sized + Listener>(it: &'it This) -> String { <This as Listener>::address(it) } };
const _: () = { fn proves_identity<'it, This: ?Sized + Listener>(it: &'it This) -> bool { <This as Listener>::proves_identity(it) } };
const _: () = { fn close<'life0, 'async_trait, This: ?Sized + Listener>(it: &'life0 mut This) -> Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as Listener>::close(it) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl Listener for Own {
    fn accept<'life0, 'async_trait>(self: &'life0 mut Self) -> Pin<Box<dyn Future<Output = Result<Link, LinkError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
    fn address(self: &Self) -> String { crate::any() }
    fn close<'life0, 'async_trait>(self: &'life0 mut Self) -> Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
} };

// tidewire_core::transport::MediumFaults
#[cfg(feature = "test-util")] use tidewire_core::transport::MediumFaults as _;
#[cfg(feature = "test-util")] const _: () = { fn field(it: MediumFaults) { let _: &f64 = &it.loss; } };
#[cfg(feature = "test-util")] const _: () = { fn field(it: MediumFaults) { let _: &f64 = &it.damage; } };
#[cfg(feature = "test-util")] const _: () = { fn field(it: MediumFaults) { let _: &f64 = &it.repeats; } };
#[cfg(feature = "test-util")] const _: () = { fn field(it: MediumFaults) { let _: &Duration = &it.delay; } };
#[cfg(feature = "test-util")] const _: () = { fn field(it: MediumFaults) { let _: &Duration = &it.jitter; } };
#[cfg(feature = "test-util")] const _: () = { fn field(it: MediumFaults) { let _: &Option<usize> = &it.max_message_bytes; } };
#[cfg(feature = "test-util")] const _: () = { fn field(it: MediumFaults) { let _: &bool = &it.is_down; } };

// tidewire_core::transport::MemMedium
#[cfg(feature = "test-util")] use tidewire_core::transport::MemMedium as _;
#[cfg(feature = "test-util")] const _: () = { fn new(random: &Random) -> MemMedium { <MemMedium>::new(random) } };
#[cfg(feature = "test-util")] const _: () = { fn set_faults<'it>(it: &'it MemMedium, change: impl FnOnce(&mut MediumFaults)) { <MemMedium>::set_faults(it, change) } };
#[cfg(feature = "test-util")] const _: () = { fn transport<'it>(it: &'it MemMedium, address: &str, max_message_bytes: usize) -> Result<MessageLinks, LinkError> { <MemMedium>::transport(it, address, max_message_bytes) } };

// tidewire_core::transport::MemNetwork
use tidewire_core::transport::MemNetwork as _;
const _: () = { fn new(random: &Random) -> MemNetwork { <MemNetwork>::new(random) } };
const _: () = { fn with_window(it: MemNetwork, bytes: usize) -> MemNetwork { <MemNetwork>::with_window(it, bytes) } };
const _: () = { fn endpoint<'it>(it: &'it MemNetwork, cluster: &ClusterId) -> MemTransport { <MemNetwork>::endpoint(it, cluster) } };
const _: () = { fn set_delay<'it>(it: &'it MemNetwork, a: &ClusterId, b: &ClusterId, shortest: Duration, longest: Duration) { <MemNetwork>::set_delay(it, a, b, shortest, longest) } };
const _: () = { fn set_break_chance<'it>(it: &'it MemNetwork, a: &ClusterId, b: &ClusterId, chance: f64) { <MemNetwork>::set_break_chance(it, a, b, chance) } };
const _: () = { fn set_adversary<'it>(it: &'it MemNetwork, a: &ClusterId, b: &ClusterId, repeat: f64, reorder: f64) { <MemNetwork>::set_adversary(it, a, b, repeat, reorder) } };
const _: () = { fn set_default<'it>(it: &'it MemNetwork, shortest: Duration, longest: Duration, break_chance: f64) { <MemNetwork>::set_default(it, shortest, longest, break_chance) } };
const _: () = { fn cut<'it>(it: &'it MemNetwork, a: &ClusterId, b: &ClusterId) { <MemNetwork>::cut(it, a, b) } };
const _: () = { fn cut_one_way<'it>(it: &'it MemNetwork, from: &ClusterId, to: &ClusterId) { <MemNetwork>::cut_one_way(it, from, to) } };
const _: () = { fn heal<'it>(it: &'it MemNetwork, a: &ClusterId, b: &ClusterId) { <MemNetwork>::heal(it, a, b) } };
const _: () = { fn heal_all<'it>(it: &'it MemNetwork) { <MemNetwork>::heal_all(it) } };
const _: () = { fn break_links<'it>(it: &'it MemNetwork, a: &ClusterId, b: &ClusterId) { <MemNetwork>::break_links(it, a, b) } };
const _: () = { fn kill<'it>(it: &'it MemNetwork, cluster: &ClusterId) { <MemNetwork>::kill(it, cluster) } };
const _: () = { fn open_links<'it>(it: &'it MemNetwork) -> usize { <MemNetwork>::open_links(it) } };
use tidewire_core::transport::MemTransport as _;

// tidewire_core::transport::MessageLinks
use tidewire_core::transport::MessageLinks as _;
const _: () = { fn new<S, F>(address: impl Into<String>, max_message_bytes: usize, open: impl Fn() -> F + Send + Sync + 'static) -> Result<MessageLinks, LinkError> where S: MessageSocket, F: Future<Output = std::io::Result<S>> + Send + 'static { <MessageLinks>::new::<S, F>(address, max_message_bytes, open) } };
const _: () = { fn with_round_trip(it: MessageLinks, round_trip: Duration) -> MessageLinks { <MessageLinks>::with_round_trip(it, round_trip) } };

// tidewire_core::transport::MessageSocket
use tidewire_core::transport::MessageSocket as _;
const _: () = { fn object(_: &dyn MessageSocket) {} };
const _: () = { fn has<This: ?Sized + Send + Sync + 'static>() {} fn supertraits<This: ?Sized + MessageSocket>() { has::<This>() } };
const _: () = { fn send<'life0, 'life1, 'async_trait, This: ?Sized + MessageSocket>(it: &'life0 This, address: &'life1 str, message: Bytes) -> Pin<Box<dyn Future<Output = std::io::Result<()>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as MessageSocket>::send(it, address, message) } };
const _: () = { fn receive<'life0, 'async_trait, This: ?Sized + MessageSocket>(it: &'life0 This) -> Pin<Box<dyn Future<Output = std::io::Result<Bytes>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as MessageSocket>::receive(it) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl MessageSocket for Own {
    fn send<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: Bytes) -> Pin<Box<dyn Future<Output = std::io::Result<()>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { crate::any() }
    fn receive<'life0, 'async_trait>(self: &'life0 Self) -> Pin<Box<dyn Future<Output = std::io::Result<Bytes>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
} };

// tidewire_core::transport::PROTOCOLS
use tidewire_core::transport::PROTOCOLS as _;
const _: Protocols = tidewire_core::transport::PROTOCOLS;

// tidewire_core::transport::Packer
use tidewire_core::transport::Packer as _;
const _: () = { fn new() -> Option<Packer> { <Packer>::new() } };
const _: () = { fn pack<'it>(it: &'it mut Packer, part: &mut tidewire_core::transport::wire::Page, most: f64) -> (usize, usize) { <Packer>::pack(it, part, most) } };

// tidewire_core::transport::PeerIdentity
use tidewire_core::transport::PeerIdentity as _;
const _: () = { fn field(it: PeerIdentity) { let _: &Vec<String> = &it.uris; } };
const _: () = { fn field(it: PeerIdentity) { let _: &Vec<String> = &it.dns_names; } };
const _: () = { fn field(it: PeerIdentity) { let _: &u64 = &it.expires_ms; } };
const _: () = { fn field(it: PeerIdentity) { let _: &Option<String> = &it.transport; } };
const _: () = { fn build(it: PeerIdentity) { let _: PeerIdentity = PeerIdentity { uris: crate::any::<Vec<String>>(), dns_names: crate::any::<Vec<String>>(), expires_ms: crate::any::<u64>(), transport: crate::any::<Option<String>>() }; } };

// tidewire_core::transport::Protocols
use tidewire_core::transport::Protocols as _;
const _: () = { fn field(it: Protocols) { let _: &u32 = &it.lowest; } };
const _: () = { fn field(it: Protocols) { let _: &u32 = &it.highest; } };
const _: () = { fn build(it: Protocols) { let _: Protocols = Protocols { lowest: crate::any::<u32>(), highest: crate::any::<u32>() }; } };
const _: () = { fn common(it: Protocols, other: Protocols) -> Option<u32> { <Protocols>::common(it, other) } };
const _: () = { fn include(it: Protocols, version: u32) -> bool { <Protocols>::include(it, version) } };

// tidewire_core::transport::StreamLinks
use tidewire_core::transport::StreamLinks as _;
const _: () = { fn new() -> StreamLinks { <StreamLinks>::new() } };
const _: () = { fn with_round_trip(round_trip: Duration) -> StreamLinks { <StreamLinks>::with_round_trip(round_trip) } };
const _: () = { fn round_trip<'it>(it: &'it StreamLinks) -> Duration { <StreamLinks>::round_trip(it) } };
const _: () = { fn unknown_connections<'it>(it: &'it StreamLinks) -> usize { <StreamLinks>::unknown_connections(it) } };
const _: () = { fn dial<'it, S: Send + Sync>(it: &'it StreamLinks, remote: &str, connect: impl Future<Output = std::io::Result<S>> + Send + Sync) -> Result<Link, LinkError> where S: AsyncRead + AsyncWrite + Send + 'static { crate::sent(<StreamLinks>::dial::<S>(it, remote, connect)) } };
const _: () = { fn listener<'it, L, S, F>(it: &'it StreamLinks, address: impl Into<String>, socket: L, accept: impl Fn(Arc<L>) -> F + Send + 'static) -> Box<dyn Listener> where L: Send + Sync + 'static, S: AsyncRead + AsyncWrite + Send + 'static, F: Future<Output = std::io::Result<(S, String)>> + Send + 'static { <StreamLinks>::listener::<L, S, F>(it, address, socket, accept) } };
const _: () = { fn incoming<'it, S>(it: &'it StreamLinks, stream: S, remote: &str) -> Link where S: AsyncRead + AsyncWrite + Send + 'static { <StreamLinks>::incoming::<S>(it, stream, remote) } };

// tidewire_core::transport::Transport
use tidewire_core::transport::Transport as _;
const _: () = { fn object(_: &dyn Transport) {} };
const _: () = { fn has<This: ?Sized + Send + Sync + 'static>() {} fn supertraits<This: ?Sized + Transport>() { has::<This>() } };
const _: () = { fn dial<'life0, 'life1, 'async_trait, This: ?Sized + Transport>(it: &'life0 This, target: &'life1 DialTarget) -> Pin<Box<dyn Future<Output = Result<Link, LinkError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as Transport>::dial(it, target) } };
const _: () = { fn listen<'life0, 'async_trait, This: ?Sized + Transport>(it: &'life0 This) -> Pin<Box<dyn Future<Output = Result<Box<dyn Listener>, LinkError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as Transport>::listen(it) } };
const _: () = { fn identity<'it, This: ?Sized + Transport>(it: &'it This) -> Option<PeerIdentity> { <This as Transport>::identity(it) } };
const _: () = { fn unknown_connections<'it, This: ?Sized + Transport>(it: &'it This) -> usize { <This as Transport>::unknown_connections(it) } };
const _: () = { fn round_trip<'it, This: ?Sized + Transport>(it: &'it This) -> Duration { <This as Transport>::round_trip(it) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl Transport for Own {
    fn dial<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 DialTarget) -> Pin<Box<dyn Future<Output = Result<Link, LinkError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { crate::any() }
    fn listen<'life0, 'async_trait>(self: &'life0 Self) -> Pin<Box<dyn Future<Output = Result<Box<dyn Listener>, LinkError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
} };

// tidewire_core::transport::TransportSuite
#[cfg(feature = "test-util")] use tidewire_core::transport::TransportSuite as _;
#[cfg(feature = "test-util")] const _: () = { fn new<'a>(sides: impl Fn() -> Sides + 'a) -> TransportSuite<'a> { <TransportSuite<'a>>::new(sides) } };
#[cfg(feature = "test-util")] const _: () = { fn in_real_time<'a>(it: TransportSuite<'a>) -> TransportSuite<'a> { <TransportSuite<'a>>::in_real_time(it) } };
#[cfg(feature = "test-util")] const _: () = { fn silence_with<'a>(it: TransportSuite<'a>, silence: impl Fn() + 'a) -> TransportSuite<'a> { <TransportSuite<'a>>::silence_with(it, silence) } };
#[cfg(feature = "test-util")] const _: () = { fn trusting_callers<'a>(it: TransportSuite<'a>) -> TransportSuite<'a> { <TransportSuite<'a>>::trusting_callers(it) } };
#[cfg(feature = "test-util")] const _: () = { fn max_record_bytes<'a>(it: TransportSuite<'a>, max_record_bytes: usize) -> TransportSuite<'a> { <TransportSuite<'a>>::max_record_bytes(it, max_record_bytes) } };
#[cfg(feature = "test-util")] const _: () = { fn run<'a>(it: TransportSuite<'a>) { <TransportSuite<'a>>::run(it) } };

// tidewire_core::transport::ZSTD
use tidewire_core::transport::ZSTD as _;
const _: &str = tidewire_core::transport::ZSTD;

// tidewire_core::transport::common_capabilities
use tidewire_core::transport::common_capabilities as _;
const _: () = { fn common_capabilities(theirs: &[String]) -> Vec<String> { tidewire_core::transport::common_capabilities(theirs) } };
#[cfg(feature = "test-util")] use tidewire_core::transport::conformance as _;

// tidewire_core::transport::conformance::Sides
#[cfg(feature = "test-util")] use tidewire_core::transport::conformance::Sides as _;
#[cfg(feature = "test-util")] const _: () = { fn field(it: Sides) { let _: &Arc<dyn Transport> = &it.dialler; } };
#[cfg(feature = "test-util")] const _: () = { fn field(it: Sides) { let _: &Arc<dyn Transport> = &it.answerer; } };
#[cfg(feature = "test-util")] const _: () = { fn field(it: Sides) { let _: &fn(&str) -> String = &it.url; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: Sides) { let _: Sides = Sides { dialler: crate::any::<Arc<dyn Transport>>(), answerer: crate::any::<Arc<dyn Transport>>(), url: crate::any::<fn(&str) -> String>() }; } };

// tidewire_core::transport::conformance::run
#[cfg(feature = "test-util")] use tidewire_core::transport::conformance::run as _;
#[cfg(feature = "test-util")] const _: () = { fn run(sides: impl Fn() -> Sides + Send + Sync) { crate::sent(tidewire_core::transport::conformance::run(sides)) } };

// tidewire_core::transport::extend_timeout
use tidewire_core::transport::extend_timeout as _;
const _: () = { fn extend_timeout(timeout: Duration, round_trip: Duration) -> Duration { tidewire_core::transport::extend_timeout(timeout, round_trip) } };
use tidewire_core::transport::marks as _;

// tidewire_core::transport::marks::decode_offsets
use tidewire_core::transport::marks::decode_offsets as _;
const _: () = { fn decode_offsets(sent: &[PartitionMark], partitions: u16) -> Result<Vec<(PartitionId, Offset)>, LinkError> { tidewire_core::transport::marks::decode_offsets(sent, partitions) } };

// tidewire_core::transport::marks::decode_origin
use tidewire_core::transport::marks::decode_origin as _;
const _: () = { fn decode_origin(sent: &OriginWatermarks, partitions: u16) -> Result<(OriginTag, OriginMarks), LinkError> { tidewire_core::transport::marks::decode_origin(sent, partitions) } };

// tidewire_core::transport::marks::decode_vector
use tidewire_core::transport::marks::decode_vector as _;
const _: () = { fn decode_vector(sent: &[OriginHlc]) -> Result<VersionVector, LinkError> { tidewire_core::transport::marks::decode_vector(sent) } };

// tidewire_core::transport::marks::decode_watermarks
use tidewire_core::transport::marks::decode_watermarks as _;
const _: () = { fn decode_watermarks(sent: &[OriginWatermarks], partitions: u16) -> Result<Watermarks, LinkError> { tidewire_core::transport::marks::decode_watermarks(sent, partitions) } };

// tidewire_core::transport::marks::encode_offsets
use tidewire_core::transport::marks::encode_offsets as _;
const _: () = { fn encode_offsets(offsets: &[(PartitionId, Offset)]) -> Vec<PartitionMark> { tidewire_core::transport::marks::encode_offsets(offsets) } };

// tidewire_core::transport::marks::encode_origin
use tidewire_core::transport::marks::encode_origin as _;
const _: () = { fn encode_origin(origin: OriginTag, marks: &OriginMarks) -> OriginWatermarks { tidewire_core::transport::marks::encode_origin(origin, marks) } };

// tidewire_core::transport::marks::encode_vector
use tidewire_core::transport::marks::encode_vector as _;
const _: () = { fn encode_vector(vector: &VersionVector) -> Vec<OriginHlc> { tidewire_core::transport::marks::encode_vector(vector) } };

// tidewire_core::transport::marks::encode_watermarks
use tidewire_core::transport::marks::encode_watermarks as _;
const _: () = { fn encode_watermarks(watermarks: &Watermarks) -> Vec<OriginWatermarks> { tidewire_core::transport::marks::encode_watermarks(watermarks) } };
use tidewire_core::transport::pages as _;

// tidewire_core::transport::pages::Assembler
use tidewire_core::transport::pages::Assembler as _;
const _: () = { fn new(partitions: u16, most_bytes: usize) -> Assembler { <Assembler>::new(partitions, most_bytes) } };
const _: () = { fn unpacking(it: Assembler, max_record_bytes: usize) -> Assembler { <Assembler>::unpacking(it, max_record_bytes) } };
const _: () = { fn bytes<'it>(it: &'it Assembler) -> usize { <Assembler>::bytes(it) } };
const _: () = { fn is_midway<'it>(it: &'it Assembler) -> bool { <Assembler>::is_midway(it) } };
const _: () = { fn push<'it>(it: &'it mut Assembler, part: tidewire_core::transport::wire::Page) -> Result<Option<tidewire_core::transport::pages::Page>, LinkError> { <Assembler>::push(it, part) } };

// tidewire_core::transport::pages::PART_BYTES
use tidewire_core::transport::pages::PART_BYTES as _;
const _: usize = tidewire_core::transport::pages::PART_BYTES;

// tidewire_core::transport::pages::Page
use tidewire_core::transport::pages::Page as _;
const _: () = { fn field(it: tidewire_core::transport::pages::Page) { let _: &PageId = &it.id; } };
const _: () = { fn field(it: tidewire_core::transport::pages::Page) { let _: &OriginTag = &it.origin; } };
const _: () = { fn field(it: tidewire_core::transport::pages::Page) { let _: &Incarnation = &it.incarnation; } };
const _: () = { fn field(it: tidewire_core::transport::pages::Page) { let _: &Vec<(PartitionId, Offset)> = &it.after; } };
const _: () = { fn field(it: tidewire_core::transport::pages::Page) { let _: &Vec<tidewire_core::transport::pages::PageGroup> = &it.groups; } };
const _: () = { fn field(it: tidewire_core::transport::pages::Page) { let _: &Vec<(PartitionId, Offset)> = &it.through; } };
const _: () = { fn build(it: tidewire_core::transport::pages::Page) { let _: tidewire_core::transport::pages::Page = tidewire_core::transport::pages::Page { id: crate::any::<PageId>(), origin: crate::any::<OriginTag>(), incarnation: crate::any::<Incarnation>(), after: crate::any::<Vec<(PartitionId, Offset)>>(), groups: crate::any::<Vec<tidewire_core::transport::pages::PageGroup>>(), through: crate::any::<Vec<(PartitionId, Offset)>>() }; } };
const _: () = { fn bytes<'it>(it: &'it tidewire_core::transport::pages::Page) -> u64 { <tidewire_core::transport::pages::Page>::bytes(it) } };
const _: () = { fn records<'it>(it: &'it tidewire_core::transport::pages::Page) -> u64 { <tidewire_core::transport::pages::Page>::records(it) } };
const _: () = { fn blocks<'it>(it: &'it tidewire_core::transport::pages::Page) -> impl Iterator<Item = &'it Block> { <tidewire_core::transport::pages::Page>::blocks(it) } };

// tidewire_core::transport::pages::PageGroup
use tidewire_core::transport::pages::PageGroup as _;
const _: () = { fn field(it: tidewire_core::transport::pages::PageGroup) { let _: &Hlc = &it.closed; } };
const _: () = { fn field(it: tidewire_core::transport::pages::PageGroup) { let _: &Vec<Block> = &it.blocks; } };
const _: () = { fn build(it: tidewire_core::transport::pages::PageGroup) { let _: tidewire_core::transport::pages::PageGroup = tidewire_core::transport::pages::PageGroup { closed: crate::any::<Hlc>(), blocks: crate::any::<Vec<Block>>() }; } };

// tidewire_core::transport::pages::split
use tidewire_core::transport::pages::split as _;
const _: () = { fn split(page: &tidewire_core::transport::pages::Page) -> Vec<tidewire_core::transport::wire::Page> { tidewire_core::transport::pages::split(page) } };
use tidewire_core::transport::wire as _;

// tidewire_core::transport::wire::APPEND_PARTS
use tidewire_core::transport::wire::APPEND_PARTS as _;
const _: &str = tidewire_core::transport::wire::APPEND_PARTS;

// tidewire_core::transport::wire::Ack
use tidewire_core::transport::wire::Ack as _;
const _: () = { fn field(it: Ack) { let _: &Vec<OriginWatermarks> = &it.watermarks; } };
const _: () = { fn field(it: Ack) { let _: &Vec<OriginHlc> = &it.frontier; } };
const _: () = { fn field(it: Ack) { let _: &u64 = &it.credit_bytes; } };
const _: () = { fn field(it: Ack) { let _: &u64 = &it.held_bytes; } };
const _: () = { fn field(it: Ack) { let _: &Option<PageRefusal> = &it.refused; } };
const _: () = { fn field(it: Ack) { let _: &u64 = &it.snapshot_bytes; } };
const _: () = { fn field(it: Ack) { let _: &Option<Pause> = &it.pause; } };
const _: () = { fn field(it: Ack) { let _: &Vec<u64> = &it.wanted; } };
const _: () = { fn build(it: Ack) { let _: Ack = Ack { watermarks: crate::any::<Vec<OriginWatermarks>>(), frontier: crate::any::<Vec<OriginHlc>>(), credit_bytes: crate::any::<u64>(), held_bytes: crate::any::<u64>(), refused: crate::any::<Option<PageRefusal>>(), snapshot_bytes: crate::any::<u64>(), pause: crate::any::<Option<Pause>>(), wanted: crate::any::<Vec<u64>>() }; } };

// tidewire_core::transport::wire::AppendAnswer
use tidewire_core::transport::wire::AppendAnswer as _;
const _: () = { fn field(it: AppendAnswer) { let _: &String = &it.outcome; } };
const _: () = { fn field(it: AppendAnswer) { let _: &String = &it.position; } };
const _: () = { fn field(it: AppendAnswer) { let _: &u64 = &it.sequence; } };
const _: () = { fn field(it: AppendAnswer) { let _: &bool = &it.flag; } };
const _: () = { fn field(it: AppendAnswer) { let _: &String = &it.message; } };
const _: () = { fn field(it: AppendAnswer) { let _: &u64 = &it.id; } };
const _: () = { fn field(it: AppendAnswer) { let _: &Bytes = &it.consumer_reply; } };
const _: () = { fn build(it: AppendAnswer) { let _: AppendAnswer = AppendAnswer { outcome: crate::any::<String>(), position: crate::any::<String>(), sequence: crate::any::<u64>(), flag: crate::any::<bool>(), message: crate::any::<String>(), id: crate::any::<u64>(), consumer_reply: crate::any::<Bytes>() }; } };

// tidewire_core::transport::wire::AppendRequest
use tidewire_core::transport::wire::AppendRequest as _;
const _: () = { fn field(it: AppendRequest) { let _: &Option<Hello> = &it.hello; } };
const _: () = { fn field(it: AppendRequest) { let _: &String = &it.path; } };
const _: () = { fn field(it: AppendRequest) { let _: &Vec<Bytes> = &it.items; } };
const _: () = { fn field(it: AppendRequest) { let _: &String = &it.producer; } };
const _: () = { fn field(it: AppendRequest) { let _: &u64 = &it.producer_epoch; } };
const _: () = { fn field(it: AppendRequest) { let _: &u64 = &it.producer_sequence; } };
const _: () = { fn field(it: AppendRequest) { let _: &Option<String> = &it.sequence; } };
const _: () = { fn field(it: AppendRequest) { let _: &bool = &it.closes; } };
const _: () = { fn field(it: AppendRequest) { let _: &Option<String> = &it.content_type; } };
const _: () = { fn field(it: AppendRequest) { let _: &u64 = &it.id; } };
const _: () = { fn field(it: AppendRequest) { let _: &u64 = &it.total_bytes; } };
const _: () = { fn field(it: AppendRequest) { let _: &u64 = &it.part_at; } };
const _: () = { fn field(it: AppendRequest) { let _: &Bytes = &it.part; } };
const _: () = { fn field(it: AppendRequest) { let _: &Bytes = &it.consumer_call; } };
const _: () = { fn build(it: AppendRequest) { let _: AppendRequest = AppendRequest { hello: crate::any::<Option<Hello>>(), path: crate::any::<String>(), items: crate::any::<Vec<Bytes>>(), producer: crate::any::<String>(), producer_epoch: crate::any::<u64>(), producer_sequence: crate::any::<u64>(), sequence: crate::any::<Option<String>>(), closes: crate::any::<bool>(), content_type: crate::any::<Option<String>>(), id: crate::any::<u64>(), total_bytes: crate::any::<u64>(), part_at: crate::any::<u64>(), part: crate::any::<Bytes>(), consumer_call: crate::any::<Bytes>() }; } };
const _: () = { fn sequence<'it>(it: &'it AppendRequest) -> &'it str { <AppendRequest>::sequence(it) } };
const _: () = { fn content_type<'it>(it: &'it AppendRequest) -> &'it str { <AppendRequest>::content_type(it) } };

// tidewire_core::transport::wire::CONSUMERS
use tidewire_core::transport::wire::CONSUMERS as _;
const _: &str = tidewire_core::transport::wire::CONSUMERS;

// tidewire_core::transport::wire::CONSUMERS_2
use tidewire_core::transport::wire::CONSUMERS_2 as _;
const _: &str = tidewire_core::transport::wire::CONSUMERS_2;

// tidewire_core::transport::wire::CROSS_TREE
use tidewire_core::transport::wire::CROSS_TREE as _;
const _: &str = tidewire_core::transport::wire::CROSS_TREE;

// tidewire_core::transport::wire::DEADLINES
use tidewire_core::transport::wire::DEADLINES as _;
const _: &str = tidewire_core::transport::wire::DEADLINES;

// tidewire_core::transport::wire::DeletedKeys
use tidewire_core::transport::wire::DeletedKeys as _;
const _: () = { fn field(it: tidewire_core::transport::wire::DeletedKeys) { let _: &Bytes = &it.first; } };
const _: () = { fn field(it: tidewire_core::transport::wire::DeletedKeys) { let _: &Bytes = &it.end; } };
const _: () = { fn field(it: tidewire_core::transport::wire::DeletedKeys) { let _: &u64 = &it.origin; } };
const _: () = { fn field(it: tidewire_core::transport::wire::DeletedKeys) { let _: &u64 = &it.hlc; } };
const _: () = { fn build(it: tidewire_core::transport::wire::DeletedKeys) { let _: tidewire_core::transport::wire::DeletedKeys = tidewire_core::transport::wire::DeletedKeys { first: crate::any::<Bytes>(), end: crate::any::<Bytes>(), origin: crate::any::<u64>(), hlc: crate::any::<u64>() }; } };

// tidewire_core::transport::wire::DigestRequest
use tidewire_core::transport::wire::DigestRequest as _;
const _: () = { fn field(it: DigestRequest) { let _: &Option<Hello> = &it.hello; } };
const _: () = { fn field(it: DigestRequest) { let _: &u32 = &it.bits; } };
const _: () = { fn field(it: DigestRequest) { let _: &u64 = &it.at_ms; } };
const _: () = { fn field(it: DigestRequest) { let _: &Vec<u32> = &it.ranges; } };
const _: () = { fn field(it: DigestRequest) { let _: &Vec<Bytes> = &it.keys; } };
const _: () = { fn build(it: DigestRequest) { let _: DigestRequest = DigestRequest { hello: crate::any::<Option<Hello>>(), bits: crate::any::<u32>(), at_ms: crate::any::<u64>(), ranges: crate::any::<Vec<u32>>(), keys: crate::any::<Vec<Bytes>>() }; } };

// tidewire_core::transport::wire::EntryVersion
use tidewire_core::transport::wire::EntryVersion as _;
const _: () = { fn field(it: EntryVersion) { let _: &Bytes = &it.key; } };
const _: () = { fn field(it: EntryVersion) { let _: &u64 = &it.origin; } };
const _: () = { fn field(it: EntryVersion) { let _: &u64 = &it.hlc; } };
const _: () = { fn field(it: EntryVersion) { let _: &Option<u64> = &it.value; } };
const _: () = { fn field(it: EntryVersion) { let _: &u64 = &it.deadline_ms; } };
const _: () = { fn field(it: EntryVersion) { let _: &Bytes = &it.contributions; } };
const _: () = { fn field(it: EntryVersion) { let _: &Bytes = &it.stored_value; } };
const _: () = { fn build(it: EntryVersion) { let _: EntryVersion = EntryVersion { key: crate::any::<Bytes>(), origin: crate::any::<u64>(), hlc: crate::any::<u64>(), value: crate::any::<Option<u64>>(), deadline_ms: crate::any::<u64>(), contributions: crate::any::<Bytes>(), stored_value: crate::any::<Bytes>() }; } };
const _: () = { fn value<'it>(it: &'it EntryVersion) -> u64 { <EntryVersion>::value(it) } };

// tidewire_core::transport::wire::ForwardedOrigin
use tidewire_core::transport::wire::ForwardedOrigin as _;
const _: () = { fn field(it: ForwardedOrigin) { let _: &String = &it.name; } };
const _: () = { fn field(it: ForwardedOrigin) { let _: &u64 = &it.incarnation; } };
const _: () = { fn build(it: ForwardedOrigin) { let _: ForwardedOrigin = ForwardedOrigin { name: crate::any::<String>(), incarnation: crate::any::<u64>() }; } };

// tidewire_core::transport::wire::Frame
use tidewire_core::transport::wire::Frame as _;
const _: () = { fn field(it: tidewire_core::transport::wire::Frame) { let _: &u64 = &it.session; } };
const _: () = { fn field(it: tidewire_core::transport::wire::Frame) { let _: &Option<Body> = &it.body; } };
const _: () = { fn build(it: tidewire_core::transport::wire::Frame) { let _: tidewire_core::transport::wire::Frame = tidewire_core::transport::wire::Frame { session: crate::any::<u64>(), body: crate::any::<Option<Body>>() }; } };
const _: () = { fn byte_len<'it>(it: &'it tidewire_core::transport::wire::Frame) -> usize { <tidewire_core::transport::wire::Frame>::byte_len(it) } };
const _: () = { fn to_bytes<'it>(it: &'it tidewire_core::transport::wire::Frame) -> Bytes { <tidewire_core::transport::wire::Frame>::to_bytes(it) } };
const _: () = { fn append_to<'it>(it: &'it tidewire_core::transport::wire::Frame, buffer: &mut Vec<u8>) { <tidewire_core::transport::wire::Frame>::append_to(it, buffer) } };
const _: () = { fn from_bytes(bytes: Bytes) -> Result<tidewire_core::transport::wire::Frame, LinkError> { <tidewire_core::transport::wire::Frame>::from_bytes(bytes) } };
const _: () = { fn new(session: u64, body: Body) -> tidewire_core::transport::wire::Frame { <tidewire_core::transport::wire::Frame>::new(session, body) } };

// tidewire_core::transport::wire::Goodbye
use tidewire_core::transport::wire::Goodbye as _;
const _: () = { fn field(it: Goodbye) { let _: &String = &it.reason; } };
const _: () = { fn build(it: Goodbye) { let _: Goodbye = Goodbye { reason: crate::any::<String>() }; } };

// tidewire_core::transport::wire::HOLDINGS
use tidewire_core::transport::wire::HOLDINGS as _;
const _: &str = tidewire_core::transport::wire::HOLDINGS;

// tidewire_core::transport::wire::Heartbeat
use tidewire_core::transport::wire::Heartbeat as _;
const _: () = { fn field(it: Heartbeat) { let _: &u64 = &it.origin; } };
const _: () = { fn field(it: Heartbeat) { let _: &u64 = &it.incarnation; } };
const _: () = { fn field(it: Heartbeat) { let _: &u64 = &it.closed; } };
const _: () = { fn field(it: Heartbeat) { let _: &Vec<PartitionMark> = &it.tails; } };
const _: () = { fn field(it: Heartbeat) { let _: &u64 = &it.tail_bytes; } };
const _: () = { fn field(it: Heartbeat) { let _: &bool = &it.canary; } };
const _: () = { fn field(it: Heartbeat) { let _: &u64 = &it.clock_ms; } };
const _: () = { fn build(it: Heartbeat) { let _: Heartbeat = Heartbeat { origin: crate::any::<u64>(), incarnation: crate::any::<u64>(), closed: crate::any::<u64>(), tails: crate::any::<Vec<PartitionMark>>(), tail_bytes: crate::any::<u64>(), canary: crate::any::<bool>(), clock_ms: crate::any::<u64>() }; } };

// tidewire_core::transport::wire::Hello
use tidewire_core::transport::wire::Hello as _;
const _: () = { fn field(it: Hello) { let _: &String = &it.cluster; } };
const _: () = { fn field(it: Hello) { let _: &u64 = &it.boot_id; } };
const _: () = { fn field(it: Hello) { let _: &u32 = &it.protocol_min; } };
const _: () = { fn field(it: Hello) { let _: &u32 = &it.protocol_max; } };
const _: () = { fn field(it: Hello) { let _: &String = &it.tree; } };
const _: () = { fn field(it: Hello) { let _: &u64 = &it.incarnation; } };
const _: () = { fn field(it: Hello) { let _: &u32 = &it.partitions; } };
const _: () = { fn field(it: Hello) { let _: &String = &it.merge_mode; } };
const _: () = { fn field(it: Hello) { let _: &Vec<String> = &it.known_clusters; } };
const _: () = { fn field(it: Hello) { let _: &Vec<String> = &it.capabilities; } };
const _: () = { fn field(it: Hello) { let _: &Vec<ForwardedOrigin> = &it.forwarded; } };
const _: () = { fn field(it: Hello) { let _: &Vec<Bytes> = &it.interest; } };
const _: () = { fn field(it: Hello) { let _: &u64 = &it.clock_ms; } };
const _: () = { fn build(it: Hello) { let _: Hello = Hello { cluster: crate::any::<String>(), boot_id: crate::any::<u64>(), protocol_min: crate::any::<u32>(), protocol_max: crate::any::<u32>(), tree: crate::any::<String>(), incarnation: crate::any::<u64>(), partitions: crate::any::<u32>(), merge_mode: crate::any::<String>(), known_clusters: crate::any::<Vec<String>>(), capabilities: crate::any::<Vec<String>>(), forwarded: crate::any::<Vec<ForwardedOrigin>>(), interest: crate::any::<Vec<Bytes>>(), clock_ms: crate::any::<u64>() }; } };

// tidewire_core::transport::wire::Holdings
use tidewire_core::transport::wire::Holdings as _;
const _: () = { fn field(it: Holdings) { let _: &u64 = &it.sequence; } };
const _: () = { fn field(it: Holdings) { let _: &Vec<OriginHolding> = &it.origins; } };
const _: () = { fn field(it: Holdings) { let _: &u64 = &it.lag_bytes; } };
const _: () = { fn field(it: Holdings) { let _: &u64 = &it.lag_seconds; } };
const _: () = { fn field(it: Holdings) { let _: &String = &it.left_out; } };
const _: () = { fn build(it: Holdings) { let _: Holdings = Holdings { sequence: crate::any::<u64>(), origins: crate::any::<Vec<OriginHolding>>(), lag_bytes: crate::any::<u64>(), lag_seconds: crate::any::<u64>(), left_out: crate::any::<String>() }; } };

// tidewire_core::transport::wire::LEVELLING
use tidewire_core::transport::wire::LEVELLING as _;
const _: &str = tidewire_core::transport::wire::LEVELLING;

// tidewire_core::transport::wire::LONG_MEMBERS
use tidewire_core::transport::wire::LONG_MEMBERS as _;
const _: &str = tidewire_core::transport::wire::LONG_MEMBERS;

// tidewire_core::transport::wire::LinkReport
use tidewire_core::transport::wire::LinkReport as _;
const _: () = { fn field(it: LinkReport) { let _: &String = &it.peer; } };
const _: () = { fn field(it: LinkReport) { let _: &bool = &it.incoming; } };
const _: () = { fn field(it: LinkReport) { let _: &String = &it.state; } };
const _: () = { fn field(it: LinkReport) { let _: &String = &it.reason; } };
const _: () = { fn field(it: LinkReport) { let _: &u64 = &it.since_ms; } };
const _: () = { fn build(it: LinkReport) { let _: LinkReport = LinkReport { peer: crate::any::<String>(), incoming: crate::any::<bool>(), state: crate::any::<String>(), reason: crate::any::<String>(), since_ms: crate::any::<u64>() }; } };

// tidewire_core::transport::wire::LinkReports
use tidewire_core::transport::wire::LinkReports as _;
const _: () = { fn field(it: LinkReports) { let _: &Vec<LinkReport> = &it.links; } };
const _: () = { fn build(it: LinkReports) { let _: LinkReports = LinkReports { links: crate::any::<Vec<LinkReport>>() }; } };

// tidewire_core::transport::wire::MERGE
use tidewire_core::transport::wire::MERGE as _;
const _: &str = tidewire_core::transport::wire::MERGE;

// tidewire_core::transport::wire::OriginHlc
use tidewire_core::transport::wire::OriginHlc as _;
const _: () = { fn field(it: OriginHlc) { let _: &u64 = &it.origin; } };
const _: () = { fn field(it: OriginHlc) { let _: &u64 = &it.hlc; } };
const _: () = { fn build(it: OriginHlc) { let _: OriginHlc = OriginHlc { origin: crate::any::<u64>(), hlc: crate::any::<u64>() }; } };

// tidewire_core::transport::wire::OriginHolding
use tidewire_core::transport::wire::OriginHolding as _;
const _: () = { fn field(it: OriginHolding) { let _: &String = &it.name; } };
const _: () = { fn field(it: OriginHolding) { let _: &u64 = &it.records; } };
const _: () = { fn field(it: OriginHolding) { let _: &bool = &it.carried; } };
const _: () = { fn build(it: OriginHolding) { let _: OriginHolding = OriginHolding { name: crate::any::<String>(), records: crate::any::<u64>(), carried: crate::any::<bool>() }; } };

// tidewire_core::transport::wire::OriginRefusal
use tidewire_core::transport::wire::OriginRefusal as _;
const _: () = { fn field(it: OriginRefusal) { let _: &u64 = &it.origin; } };
const _: () = { fn field(it: OriginRefusal) { let _: &String = &it.kind; } };
const _: () = { fn field(it: OriginRefusal) { let _: &String = &it.detail; } };
const _: () = { fn build(it: OriginRefusal) { let _: OriginRefusal = OriginRefusal { origin: crate::any::<u64>(), kind: crate::any::<String>(), detail: crate::any::<String>() }; } };

// tidewire_core::transport::wire::OriginWatermarks
use tidewire_core::transport::wire::OriginWatermarks as _;
const _: () = { fn field(it: OriginWatermarks) { let _: &u64 = &it.origin; } };
const _: () = { fn field(it: OriginWatermarks) { let _: &u64 = &it.incarnation; } };
const _: () = { fn field(it: OriginWatermarks) { let _: &Vec<PartitionWatermark> = &it.partitions; } };
const _: () = { fn build(it: OriginWatermarks) { let _: OriginWatermarks = OriginWatermarks { origin: crate::any::<u64>(), incarnation: crate::any::<u64>(), partitions: crate::any::<Vec<PartitionWatermark>>() }; } };

// tidewire_core::transport::wire::PARTIAL
use tidewire_core::transport::wire::PARTIAL as _;
const _: &str = tidewire_core::transport::wire::PARTIAL;

// tidewire_core::transport::wire::PackedGroups
use tidewire_core::transport::wire::PackedGroups as _;
const _: () = { fn field(it: PackedGroups) { let _: &Vec<tidewire_core::transport::wire::PageGroup> = &it.groups; } };
const _: () = { fn build(it: PackedGroups) { let _: PackedGroups = PackedGroups { groups: crate::any::<Vec<tidewire_core::transport::wire::PageGroup>>() }; } };

// tidewire_core::transport::wire::Page
use tidewire_core::transport::wire::Page as _;
const _: () = { fn field(it: tidewire_core::transport::wire::Page) { let _: &u64 = &it.page_id; } };
const _: () = { fn field(it: tidewire_core::transport::wire::Page) { let _: &u32 = &it.part; } };
const _: () = { fn field(it: tidewire_core::transport::wire::Page) { let _: &bool = &it.last; } };
const _: () = { fn field(it: tidewire_core::transport::wire::Page) { let _: &u64 = &it.origin; } };
const _: () = { fn field(it: tidewire_core::transport::wire::Page) { let _: &u64 = &it.incarnation; } };
const _: () = { fn field(it: tidewire_core::transport::wire::Page) { let _: &Vec<PartitionMark> = &it.after; } };
const _: () = { fn field(it: tidewire_core::transport::wire::Page) { let _: &Vec<tidewire_core::transport::wire::PageGroup> = &it.groups; } };
const _: () = { fn field(it: tidewire_core::transport::wire::Page) { let _: &Vec<PartitionMark> = &it.through; } };
const _: () = { fn field(it: tidewire_core::transport::wire::Page) { let _: &Bytes = &it.packed; } };
const _: () = { fn field(it: tidewire_core::transport::wire::Page) { let _: &Vec<PartitionMark> = &it.tails; } };
const _: () = { fn field(it: tidewire_core::transport::wire::Page) { let _: &u64 = &it.tail_bytes; } };
const _: () = { fn build(it: tidewire_core::transport::wire::Page) { let _: tidewire_core::transport::wire::Page = tidewire_core::transport::wire::Page { page_id: crate::any::<u64>(), part: crate::any::<u32>(), last: crate::any::<bool>(), origin: crate::any::<u64>(), incarnation: crate::any::<u64>(), after: crate::any::<Vec<PartitionMark>>(), groups: crate::any::<Vec<tidewire_core::transport::wire::PageGroup>>(), through: crate::any::<Vec<PartitionMark>>(), packed: crate::any::<Bytes>(), tails: crate::any::<Vec<PartitionMark>>(), tail_bytes: crate::any::<u64>() }; } };

// tidewire_core::transport::wire::PageGroup
use tidewire_core::transport::wire::PageGroup as _;
const _: () = { fn field(it: tidewire_core::transport::wire::PageGroup) { let _: &u64 = &it.closed; } };
const _: () = { fn field(it: tidewire_core::transport::wire::PageGroup) { let _: &Vec<Bytes> = &it.blocks; } };
const _: () = { fn field(it: tidewire_core::transport::wire::PageGroup) { let _: &bool = &it.more; } };
const _: () = { fn build(it: tidewire_core::transport::wire::PageGroup) { let _: tidewire_core::transport::wire::PageGroup = tidewire_core::transport::wire::PageGroup { closed: crate::any::<u64>(), blocks: crate::any::<Vec<Bytes>>(), more: crate::any::<bool>() }; } };

// tidewire_core::transport::wire::PageRefusal
use tidewire_core::transport::wire::PageRefusal as _;
const _: () = { fn field(it: PageRefusal) { let _: &u64 = &it.page_id; } };
const _: () = { fn field(it: PageRefusal) { let _: &String = &it.kind; } };
const _: () = { fn field(it: PageRefusal) { let _: &String = &it.detail; } };
const _: () = { fn build(it: PageRefusal) { let _: PageRefusal = PageRefusal { page_id: crate::any::<u64>(), kind: crate::any::<String>(), detail: crate::any::<String>() }; } };

// tidewire_core::transport::wire::PartitionMark
use tidewire_core::transport::wire::PartitionMark as _;
const _: () = { fn field(it: PartitionMark) { let _: &u32 = &it.partition; } };
const _: () = { fn field(it: PartitionMark) { let _: &u64 = &it.offset; } };
const _: () = { fn build(it: PartitionMark) { let _: PartitionMark = PartitionMark { partition: crate::any::<u32>(), offset: crate::any::<u64>() }; } };

// tidewire_core::transport::wire::PartitionWatermark
use tidewire_core::transport::wire::PartitionWatermark as _;
const _: () = { fn field(it: PartitionWatermark) { let _: &u32 = &it.partition; } };
const _: () = { fn field(it: PartitionWatermark) { let _: &u64 = &it.next; } };
const _: () = { fn field(it: PartitionWatermark) { let _: &u64 = &it.hlc; } };
const _: () = { fn build(it: PartitionWatermark) { let _: PartitionWatermark = PartitionWatermark { partition: crate::any::<u32>(), next: crate::any::<u64>(), hlc: crate::any::<u64>() }; } };

// tidewire_core::transport::wire::Pause
use tidewire_core::transport::wire::Pause as _;
const _: () = { fn field(it: Pause) { let _: &String = &it.kind; } };
const _: () = { fn field(it: Pause) { let _: &String = &it.detail; } };
const _: () = { fn field(it: Pause) { let _: &u64 = &it.live_bytes; } };
const _: () = { fn build(it: Pause) { let _: Pause = Pause { kind: crate::any::<String>(), detail: crate::any::<String>(), live_bytes: crate::any::<u64>() }; } };

// tidewire_core::transport::wire::REDIS_STREAMS
use tidewire_core::transport::wire::REDIS_STREAMS as _;
const _: &str = tidewire_core::transport::wire::REDIS_STREAMS;

// tidewire_core::transport::wire::RELAY
use tidewire_core::transport::wire::RELAY as _;
const _: &str = tidewire_core::transport::wire::RELAY;

// tidewire_core::transport::wire::REPAIR
use tidewire_core::transport::wire::REPAIR as _;
const _: &str = tidewire_core::transport::wire::REPAIR;

// tidewire_core::transport::wire::REPLICATE
use tidewire_core::transport::wire::REPLICATE as _;
const _: &str = tidewire_core::transport::wire::REPLICATE;

// tidewire_core::transport::wire::REPORTS
use tidewire_core::transport::wire::REPORTS as _;
const _: &str = tidewire_core::transport::wire::REPORTS;

// tidewire_core::transport::wire::RESUME
use tidewire_core::transport::wire::RESUME as _;
const _: &str = tidewire_core::transport::wire::RESUME;

// tidewire_core::transport::wire::RangeDigests
use tidewire_core::transport::wire::RangeDigests as _;
const _: () = { fn field(it: RangeDigests) { let _: &Vec<Bytes> = &it.interest; } };
const _: () = { fn field(it: RangeDigests) { let _: &Bytes = &it.sums; } };
const _: () = { fn field(it: RangeDigests) { let _: &bool = &it.last; } };
const _: () = { fn field(it: RangeDigests) { let _: &u32 = &it.part; } };
const _: () = { fn build(it: RangeDigests) { let _: RangeDigests = RangeDigests { interest: crate::any::<Vec<Bytes>>(), sums: crate::any::<Bytes>(), last: crate::any::<bool>(), part: crate::any::<u32>() }; } };

// tidewire_core::transport::wire::RangeEntries
use tidewire_core::transport::wire::RangeEntries as _;
const _: () = { fn field(it: RangeEntries) { let _: &Vec<u32> = &it.ranges; } };
const _: () = { fn field(it: RangeEntries) { let _: &Vec<OriginHlc> = &it.frontier; } };
const _: () = { fn field(it: RangeEntries) { let _: &Vec<OriginHlc> = &it.claimed; } };
const _: () = { fn field(it: RangeEntries) { let _: &u64 = &it.reaped; } };
const _: () = { fn field(it: RangeEntries) { let _: &u64 = &it.clock_ms; } };
const _: () = { fn field(it: RangeEntries) { let _: &Bytes = &it.dropped; } };
const _: () = { fn field(it: RangeEntries) { let _: &Vec<tidewire_core::transport::wire::DeletedKeys> = &it.deleted; } };
const _: () = { fn field(it: RangeEntries) { let _: &Vec<EntryVersion> = &it.entries; } };
const _: () = { fn field(it: RangeEntries) { let _: &bool = &it.last; } };
const _: () = { fn field(it: RangeEntries) { let _: &u32 = &it.part; } };
const _: () = { fn field(it: RangeEntries) { let _: &u32 = &it.answered_keys; } };
const _: () = { fn build(it: RangeEntries) { let _: RangeEntries = RangeEntries { ranges: crate::any::<Vec<u32>>(), frontier: crate::any::<Vec<OriginHlc>>(), claimed: crate::any::<Vec<OriginHlc>>(), reaped: crate::any::<u64>(), clock_ms: crate::any::<u64>(), dropped: crate::any::<Bytes>(), deleted: crate::any::<Vec<tidewire_core::transport::wire::DeletedKeys>>(), entries: crate::any::<Vec<EntryVersion>>(), last: crate::any::<bool>(), part: crate::any::<u32>(), answered_keys: crate::any::<u32>() }; } };

// tidewire_core::transport::wire::Refusal
use tidewire_core::transport::wire::Refusal as _;
const _: () = { fn field(it: Refusal) { let _: &String = &it.kind; } };
const _: () = { fn field(it: Refusal) { let _: &String = &it.detail; } };
const _: () = { fn field(it: Refusal) { let _: &bool = &it.retry; } };
const _: () = { fn build(it: Refusal) { let _: Refusal = Refusal { kind: crate::any::<String>(), detail: crate::any::<String>(), retry: crate::any::<bool>() }; } };

// tidewire_core::transport::wire::ReportAttachment
use tidewire_core::transport::wire::ReportAttachment as _;
const _: () = { fn field(it: ReportAttachment) { let _: &String = &it.name; } };
const _: () = { fn field(it: ReportAttachment) { let _: &Bytes = &it.data; } };
const _: () = { fn build(it: ReportAttachment) { let _: ReportAttachment = ReportAttachment { name: crate::any::<String>(), data: crate::any::<Bytes>() }; } };

// tidewire_core::transport::wire::Reports
use tidewire_core::transport::wire::Reports as _;
const _: () = { fn field(it: Reports) { let _: &Vec<tidewire_core::transport::wire::SiteReport> = &it.reports; } };
const _: () = { fn build(it: Reports) { let _: Reports = Reports { reports: crate::any::<Vec<tidewire_core::transport::wire::SiteReport>>() }; } };

// tidewire_core::transport::wire::RetirementBulletin
use tidewire_core::transport::wire::RetirementBulletin as _;
const _: () = { fn field(it: RetirementBulletin) { let _: &Vec<RetirementNotice> = &it.notices; } };
const _: () = { fn field(it: RetirementBulletin) { let _: &Vec<RetirementStanding> = &it.standings; } };
const _: () = { fn field(it: RetirementBulletin) { let _: &u64 = &it.inquiry; } };
const _: () = { fn field(it: RetirementBulletin) { let _: &Vec<String> = &it.inquired; } };
const _: () = { fn field(it: RetirementBulletin) { let _: &Vec<u64> = &it.answered; } };
const _: () = { fn build(it: RetirementBulletin) { let _: RetirementBulletin = RetirementBulletin { notices: crate::any::<Vec<RetirementNotice>>(), standings: crate::any::<Vec<RetirementStanding>>(), inquiry: crate::any::<u64>(), inquired: crate::any::<Vec<String>>(), answered: crate::any::<Vec<u64>>() }; } };

// tidewire_core::transport::wire::RetirementNotice
use tidewire_core::transport::wire::RetirementNotice as _;
const _: () = { fn field(it: RetirementNotice) { let _: &String = &it.site; } };
const _: () = { fn field(it: RetirementNotice) { let _: &u32 = &it.number; } };
const _: () = { fn field(it: RetirementNotice) { let _: &String = &it.by; } };
const _: () = { fn field(it: RetirementNotice) { let _: &String = &it.heir; } };
const _: () = { fn field(it: RetirementNotice) { let _: &u32 = &it.after; } };
const _: () = { fn field(it: RetirementNotice) { let _: &bool = &it.accept_loss; } };
const _: () = { fn build(it: RetirementNotice) { let _: RetirementNotice = RetirementNotice { site: crate::any::<String>(), number: crate::any::<u32>(), by: crate::any::<String>(), heir: crate::any::<String>(), after: crate::any::<u32>(), accept_loss: crate::any::<bool>() }; } };

// tidewire_core::transport::wire::RetirementStanding
use tidewire_core::transport::wire::RetirementStanding as _;
const _: () = { fn field(it: RetirementStanding) { let _: &String = &it.site; } };
const _: () = { fn field(it: RetirementStanding) { let _: &u64 = &it.writes; } };
const _: () = { fn field(it: RetirementStanding) { let _: &u64 = &it.last_write_ms; } };
const _: () = { fn field(it: RetirementStanding) { let _: &bool = &it.sealed; } };
const _: () = { fn field(it: RetirementStanding) { let _: &bool = &it.complete; } };
const _: () = { fn field(it: RetirementStanding) { let _: &bool = &it.linked; } };
const _: () = { fn field(it: RetirementStanding) { let _: &bool = &it.sealed_earlier; } };
const _: () = { fn field(it: RetirementStanding) { let _: &bool = &it.declines; } };
const _: () = { fn field(it: RetirementStanding) { let _: &bool = &it.excludes_writes; } };
const _: () = { fn field(it: RetirementStanding) { let _: &bool = &it.refuses_forwarded; } };
const _: () = { fn field(it: RetirementStanding) { let _: &String = &it.problem; } };
const _: () = { fn field(it: RetirementStanding) { let _: &u64 = &it.applied_up_to; } };
const _: () = { fn field(it: RetirementStanding) { let _: &u64 = &it.all_trees; } };
const _: () = { fn build(it: RetirementStanding) { let _: RetirementStanding = RetirementStanding { site: crate::any::<String>(), writes: crate::any::<u64>(), last_write_ms: crate::any::<u64>(), sealed: crate::any::<bool>(), complete: crate::any::<bool>(), linked: crate::any::<bool>(), sealed_earlier: crate::any::<bool>(), declines: crate::any::<bool>(), excludes_writes: crate::any::<bool>(), refuses_forwarded: crate::any::<bool>(), problem: crate::any::<String>(), applied_up_to: crate::any::<u64>(), all_trees: crate::any::<u64>() }; } };

// tidewire_core::transport::wire::SERVICE
use tidewire_core::transport::wire::SERVICE as _;
const _: &str = tidewire_core::transport::wire::SERVICE;

// tidewire_core::transport::wire::STREAMS
use tidewire_core::transport::wire::STREAMS as _;
const _: &str = tidewire_core::transport::wire::STREAMS;

// tidewire_core::transport::wire::SiteReport
use tidewire_core::transport::wire::SiteReport as _;
const _: () = { fn field(it: tidewire_core::transport::wire::SiteReport) { let _: &String = &it.site; } };
const _: () = { fn field(it: tidewire_core::transport::wire::SiteReport) { let _: &u64 = &it.as_of; } };
const _: () = { fn field(it: tidewire_core::transport::wire::SiteReport) { let _: &u64 = &it.run; } };
const _: () = { fn field(it: tidewire_core::transport::wire::SiteReport) { let _: &Vec<OriginHlc> = &it.frontier; } };
const _: () = { fn field(it: tidewire_core::transport::wire::SiteReport) { let _: &Vec<Bytes> = &it.interest; } };
const _: () = { fn field(it: tidewire_core::transport::wire::SiteReport) { let _: &bool = &it.incomplete; } };
const _: () = { fn field(it: tidewire_core::transport::wire::SiteReport) { let _: &Vec<OriginHlc> = &it.newest; } };
const _: () = { fn field(it: tidewire_core::transport::wire::SiteReport) { let _: &Vec<ReportAttachment> = &it.attachments; } };
const _: () = { fn build(it: tidewire_core::transport::wire::SiteReport) { let _: tidewire_core::transport::wire::SiteReport = tidewire_core::transport::wire::SiteReport { site: crate::any::<String>(), as_of: crate::any::<u64>(), run: crate::any::<u64>(), frontier: crate::any::<Vec<OriginHlc>>(), interest: crate::any::<Vec<Bytes>>(), incomplete: crate::any::<bool>(), newest: crate::any::<Vec<OriginHlc>>(), attachments: crate::any::<Vec<ReportAttachment>>() }; } };

// tidewire_core::transport::wire::SnapshotBegin
use tidewire_core::transport::wire::SnapshotBegin as _;
const _: () = { fn field(it: SnapshotBegin) { let _: &Vec<ForwardedOrigin> = &it.origins; } };
const _: () = { fn field(it: SnapshotBegin) { let _: &Bytes = &it.dropped; } };
const _: () = { fn field(it: SnapshotBegin) { let _: &bool = &it.cross_tree; } };
const _: () = { fn field(it: SnapshotBegin) { let _: &Vec<u64> = &it.partner_trees; } };
const _: () = { fn field(it: SnapshotBegin) { let _: &Vec<OriginHlc> = &it.partially_seeded; } };
const _: () = { fn field(it: SnapshotBegin) { let _: &Bytes = &it.resume_token; } };
const _: () = { fn build(it: SnapshotBegin) { let _: SnapshotBegin = SnapshotBegin { origins: crate::any::<Vec<ForwardedOrigin>>(), dropped: crate::any::<Bytes>(), cross_tree: crate::any::<bool>(), partner_trees: crate::any::<Vec<u64>>(), partially_seeded: crate::any::<Vec<OriginHlc>>(), resume_token: crate::any::<Bytes>() }; } };

// tidewire_core::transport::wire::SnapshotChunk
use tidewire_core::transport::wire::SnapshotChunk as _;
const _: () = { fn field(it: SnapshotChunk) { let _: &u64 = &it.at; } };
const _: () = { fn field(it: SnapshotChunk) { let _: &Bytes = &it.bytes; } };
const _: () = { fn field(it: SnapshotChunk) { let _: &Bytes = &it.resume_token; } };
const _: () = { fn field(it: SnapshotChunk) { let _: &u64 = &it.resume_at; } };
const _: () = { fn build(it: SnapshotChunk) { let _: SnapshotChunk = SnapshotChunk { at: crate::any::<u64>(), bytes: crate::any::<Bytes>(), resume_token: crate::any::<Bytes>(), resume_at: crate::any::<u64>() }; } };

// tidewire_core::transport::wire::SnapshotEnd
use tidewire_core::transport::wire::SnapshotEnd as _;
const _: () = { fn field(it: SnapshotEnd) { let _: &u64 = &it.bytes; } };
const _: () = { fn field(it: SnapshotEnd) { let _: &u64 = &it.finished_at; } };
const _: () = { fn build(it: SnapshotEnd) { let _: SnapshotEnd = SnapshotEnd { bytes: crate::any::<u64>(), finished_at: crate::any::<u64>() }; } };

// tidewire_core::transport::wire::SnapshotRequest
use tidewire_core::transport::wire::SnapshotRequest as _;
const _: () = { fn field(it: SnapshotRequest) { let _: &bool = &it.now; } };
const _: () = { fn field(it: SnapshotRequest) { let _: &Vec<u64> = &it.origins; } };
const _: () = { fn field(it: SnapshotRequest) { let _: &Bytes = &it.resume_token; } };
const _: () = { fn build(it: SnapshotRequest) { let _: SnapshotRequest = SnapshotRequest { now: crate::any::<bool>(), origins: crate::any::<Vec<u64>>(), resume_token: crate::any::<Bytes>() }; } };

// tidewire_core::transport::wire::VERIFY
use tidewire_core::transport::wire::VERIFY as _;
const _: &str = tidewire_core::transport::wire::VERIFY;

// tidewire_core::transport::wire::VERIFY_2
use tidewire_core::transport::wire::VERIFY_2 as _;
const _: &str = tidewire_core::transport::wire::VERIFY_2;

// tidewire_core::transport::wire::Welcome
use tidewire_core::transport::wire::Welcome as _;
const _: () = { fn field(it: Welcome) { let _: &u64 = &it.session; } };
const _: () = { fn field(it: Welcome) { let _: &u32 = &it.protocol; } };
const _: () = { fn field(it: Welcome) { let _: &String = &it.cluster; } };
const _: () = { fn field(it: Welcome) { let _: &u64 = &it.boot_id; } };
const _: () = { fn field(it: Welcome) { let _: &u64 = &it.incarnation; } };
const _: () = { fn field(it: Welcome) { let _: &Vec<OriginWatermarks> = &it.watermarks; } };
const _: () = { fn field(it: Welcome) { let _: &Vec<OriginHlc> = &it.frontier; } };
const _: () = { fn field(it: Welcome) { let _: &u64 = &it.credit_bytes; } };
const _: () = { fn field(it: Welcome) { let _: &Vec<u64> = &it.forwarded; } };
const _: () = { fn field(it: Welcome) { let _: &Vec<OriginRefusal> = &it.not_forwarded; } };
const _: () = { fn field(it: Welcome) { let _: &Option<SnapshotRequest> = &it.snapshot; } };
const _: () = { fn field(it: Welcome) { let _: &Vec<String> = &it.capabilities; } };
const _: () = { fn field(it: Welcome) { let _: &Vec<Bytes> = &it.interest; } };
const _: () = { fn field(it: Welcome) { let _: &u64 = &it.clock_ms; } };
const _: () = { fn field(it: Welcome) { let _: &u64 = &it.run; } };
const _: () = { fn field(it: Welcome) { let _: &bool = &it.incomplete; } };
const _: () = { fn field(it: Welcome) { let _: &u64 = &it.received; } };
const _: () = { fn build(it: Welcome) { let _: Welcome = Welcome { session: crate::any::<u64>(), protocol: crate::any::<u32>(), cluster: crate::any::<String>(), boot_id: crate::any::<u64>(), incarnation: crate::any::<u64>(), watermarks: crate::any::<Vec<OriginWatermarks>>(), frontier: crate::any::<Vec<OriginHlc>>(), credit_bytes: crate::any::<u64>(), forwarded: crate::any::<Vec<u64>>(), not_forwarded: crate::any::<Vec<OriginRefusal>>(), snapshot: crate::any::<Option<SnapshotRequest>>(), capabilities: crate::any::<Vec<String>>(), interest: crate::any::<Vec<Bytes>>(), clock_ms: crate::any::<u64>(), run: crate::any::<u64>(), incomplete: crate::any::<bool>(), received: crate::any::<u64>() }; } };
use tidewire_core::transport::wire::frame as _;

// tidewire_core::transport::wire::frame::Body
use tidewire_core::transport::wire::frame::Body as _;
const _: () = { fn exhaustive(it: Body) { match it { Body::Hello { .. } => {} Body::Welcome { .. } => {} Body::Refusal { .. } => {} Body::Page { .. } => {} Body::Heartbeat { .. } => {} Body::Holdings { .. } => {} Body::Ack { .. } => {} Body::Goodbye { .. } => {} Body::SnapshotBegin { .. } => {} Body::SnapshotChunk { .. } => {} Body::SnapshotEnd { .. } => {} Body::DigestRequest { .. } => {} Body::RangeDigests { .. } => {} Body::RangeEntries { .. } => {} Body::AppendRequest { .. } => {} Body::AppendAnswer { .. } => {} Body::Reports { .. } => {} } } };
const _: () = { fn build(it: Body) { let _: Body = Body::Hello(crate::any::<Hello>()); } };
const _: () = { fn build(it: Body) { let _: Body = Body::Welcome(crate::any::<Welcome>()); } };
const _: () = { fn build(it: Body) { let _: Body = Body::Refusal(crate::any::<Refusal>()); } };
const _: () = { fn build(it: Body) { let _: Body = Body::Page(crate::any::<tidewire_core::transport::wire::Page>()); } };
const _: () = { fn build(it: Body) { let _: Body = Body::Heartbeat(crate::any::<Heartbeat>()); } };
const _: () = { fn build(it: Body) { let _: Body = Body::Holdings(crate::any::<Holdings>()); } };
const _: () = { fn build(it: Body) { let _: Body = Body::Ack(crate::any::<Ack>()); } };
const _: () = { fn build(it: Body) { let _: Body = Body::Goodbye(crate::any::<Goodbye>()); } };
const _: () = { fn build(it: Body) { let _: Body = Body::SnapshotBegin(crate::any::<SnapshotBegin>()); } };
const _: () = { fn build(it: Body) { let _: Body = Body::SnapshotChunk(crate::any::<SnapshotChunk>()); } };
const _: () = { fn build(it: Body) { let _: Body = Body::SnapshotEnd(crate::any::<SnapshotEnd>()); } };
const _: () = { fn build(it: Body) { let _: Body = Body::DigestRequest(crate::any::<DigestRequest>()); } };
const _: () = { fn build(it: Body) { let _: Body = Body::RangeDigests(crate::any::<RangeDigests>()); } };
const _: () = { fn build(it: Body) { let _: Body = Body::RangeEntries(crate::any::<RangeEntries>()); } };
const _: () = { fn build(it: Body) { let _: Body = Body::AppendRequest(crate::any::<AppendRequest>()); } };
const _: () = { fn build(it: Body) { let _: Body = Body::AppendAnswer(crate::any::<AppendAnswer>()); } };
const _: () = { fn build(it: Body) { let _: Body = Body::Reports(crate::any::<Reports>()); } };
const _: () = { fn encode<'it>(it: &'it Body, buf: &mut impl BufMut) { <Body>::encode(it, buf) } };
const _: () = { fn merge(field: &mut Option<Body>, tag: u32, wire_type: WireType, buf: &mut impl Buf, ctx: DecodeContext) -> Result<(), DecodeError> { <Body>::merge(field, tag, wire_type, buf, ctx) } };
const _: () = { fn encoded_len<'it>(it: &'it Body) -> usize { <Body>::encoded_len(it) } };
use tidewire_core::tree as _;

// tidewire_core::tree::Append
use tidewire_core::tree::Append as _;
const _: () = { fn field(it: Append) { let _: &Vec<Bytes> = &it.items; } };
const _: () = { fn field(it: Append) { let _: &Option<StreamProducer> = &it.producer; } };
const _: () = { fn field(it: Append) { let _: &Option<String> = &it.sequence; } };
const _: () = { fn field(it: Append) { let _: &bool = &it.closes; } };
const _: () = { fn field(it: Append) { let _: &Option<String> = &it.content_type; } };
const _: () = { fn build(it: Append) { let _: Append = Append { items: crate::any::<Vec<Bytes>>(), producer: crate::any::<Option<StreamProducer>>(), sequence: crate::any::<Option<String>>(), closes: crate::any::<bool>(), content_type: crate::any::<Option<String>>() }; } };

// tidewire_core::tree::Appended
use tidewire_core::tree::Appended as _;
const _: () = { fn build(it: Appended) { let _: Appended = Appended::Done(crate::any::<StreamPosition>()); } };
const _: () = { fn build(it: Appended) { let _: Appended = Appended::Repeated { last: crate::any::<StreamPosition>(), sequence: crate::any::<u64>(), is_closed: crate::any::<bool>() }; } };
const _: () = { fn build(it: Appended) { let _: Appended = Appended::Closed(crate::any::<StreamPosition>()); } };
const _: () = { fn build(it: Appended) { let _: Appended = Appended::Fenced(crate::any::<u64>()); } };
const _: () = { fn build(it: Appended) { let _: Appended = Appended::Gap { expected: crate::any::<u64>(), begins: crate::any::<bool>() }; } };
const _: () = { fn build(it: Appended) { let _: Appended = Appended::Behind; } };
const _: () = { fn build(it: Appended) { let _: Appended = Appended::OtherType; } };
const _: () = { fn build(it: Appended) { let _: Appended = Appended::Missing; } };
const _: () = { fn build(it: Appended) { let _: Appended = Appended::Exists; } };

// tidewire_core::tree::Applied
use tidewire_core::tree::Applied as _;
const _: () = { fn field(it: Applied) { let _: &u64 = &it.records; } };
const _: () = { fn build(it: Applied) { let _: Applied = Applied { records: crate::any::<u64>() }; } };

// tidewire_core::tree::ApplyTarget
use tidewire_core::tree::ApplyTarget as _;
const _: () = { fn object(_: &dyn ApplyTarget) {} };
const _: () = { fn has<This: ?Sized + Send + Sync + 'static>() {} fn supertraits<This: ?Sized + ApplyTarget>() { has::<This>() } };
const _: () = { fn identity<'it, This: ?Sized + ApplyTarget>(it: &'it This) -> TreeIdentity { <This as ApplyTarget>::identity(it) } };
const _: () = { fn interest<'it, This: ?Sized + ApplyTarget>(it: &'it This) -> Interest { <This as ApplyTarget>::interest(it) } };
const _: () = { fn hold<'life0, 'async_trait, This: ?Sized + ApplyTarget>(it: &'life0 This, interest: Interest) -> Pin<Box<dyn Future<Output = Result<(), tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as ApplyTarget>::hold(it, interest) } };
const _: () = { fn progress<'it, This: ?Sized + ApplyTarget>(it: &'it This) -> Progress { <This as ApplyTarget>::progress(it) } };
const _: () = { fn visible<'it, This: ?Sized + ApplyTarget>(it: &'it This) -> VersionVector { <This as ApplyTarget>::visible(it) } };
const _: () = { fn is_incomplete<'it, This: ?Sized + ApplyTarget>(it: &'it This) -> bool { <This as ApplyTarget>::is_incomplete(it) } };
const _: () = { fn excess_skew<'it, This: ?Sized + ApplyTarget>(it: &'it This, remote: Hlc) -> Option<Duration> { <This as ApplyTarget>::excess_skew(it, remote) } };
const _: () = { fn wall_millis<'it, This: ?Sized + ApplyTarget>(it: &'it This) -> Option<u64> { <This as ApplyTarget>::wall_millis(it) } };
const _: () = { fn reported_millis<'it, This: ?Sized + ApplyTarget>(it: &'it This) -> u64 { <This as ApplyTarget>::reported_millis(it) } };
const _: () = { fn hear_clock<'it, This: ?Sized + ApplyTarget>(it: &'it This, arg1: &ClusterId, arg2: u64) { <This as ApplyTarget>::hear_clock(it, arg1, arg2) } };
const _: () = { fn enroll<'life0, 'life1, 'async_trait, This: ?Sized + ApplyTarget>(it: &'life0 This, origin: &'life1 ClusterId, incarnation: Incarnation) -> Pin<Box<dyn Future<Output = Result<(), tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as ApplyTarget>::enroll(it, origin, incarnation) } };
const _: () = { fn apply<'life0, 'async_trait, This: ?Sized + ApplyTarget>(it: &'life0 This, groups: Vec<ReadyGroup>) -> Pin<Box<dyn Future<Output = Result<Applied, tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as ApplyTarget>::apply(it, groups) } };
const _: () = { fn take_over<'life0, 'async_trait, This: ?Sized + ApplyTarget>(it: &'life0 This, groups: Vec<ReadyGroup>, behind: Option<Chain>) -> Pin<Box<dyn Future<Output = Result<Applying, tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as ApplyTarget>::take_over(it, groups, behind) } };
const _: () = { fn advance<'it, This: ?Sized + ApplyTarget>(it: &'it This, origin: OriginTag, closed: Hlc) { <This as ApplyTarget>::advance(it, origin, closed) } };
const _: () = { fn park<'life0, 'async_trait, This: ?Sized + ApplyTarget>(it: &'life0 This, letters: Vec<Letter>) -> Pin<Box<dyn Future<Output = Result<(), tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as ApplyTarget>::park(it, letters) } };
const _: () = { fn cannot_park<'it, This: ?Sized + ApplyTarget>(it: &'it This, letters: &[Letter]) -> Option<tidewire_core::error::Error> { <This as ApplyTarget>::cannot_park(it, letters) } };
const _: () = { fn parking<'it, This: ?Sized + ApplyTarget>(it: &'it This) -> Option<Parking> { <This as ApplyTarget>::parking(it) } };
const _: () = { fn live_bytes<'it, This: ?Sized + ApplyTarget>(it: &'it This) -> u64 { <This as ApplyTarget>::live_bytes(it) } };
const _: () = { fn takes_seeds<'it, This: ?Sized + ApplyTarget>(it: &'it This) -> bool { <This as ApplyTarget>::takes_seeds(it) } };
const _: () = { fn seed_wish<'it, This: ?Sized + ApplyTarget>(it: &'it This) -> Option<SeedWish> { <This as ApplyTarget>::seed_wish(it) } };
const _: () = { fn adopt_feature<'life0, 'async_trait, This: ?Sized + ApplyTarget>(it: &'life0 This, arg1: TreeFeature) -> Pin<Box<dyn Future<Output = Result<(), tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as ApplyTarget>::adopt_feature(it, arg1) } };
const _: () = { fn stage<'life0, 'async_trait, This: ?Sized + ApplyTarget>(it: &'life0 This) -> Pin<Box<dyn Future<Output = Result<Box<dyn Staging>, tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as ApplyTarget>::stage(it) } };
const _: () = { fn partial_seed<'it, This: ?Sized + ApplyTarget>(it: &'it This) -> Option<PartialSeed> { <This as ApplyTarget>::partial_seed(it) } };
const _: () = { fn stage_from<'life0, 'life1, 'life2, 'async_trait, This: ?Sized + ApplyTarget>(it: &'life0 This, arg1: &'life1 ClusterId, token: &'life2 [u8]) -> Pin<Box<dyn Future<Output = Result<Box<dyn Staging>, tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { <This as ApplyTarget>::stage_from(it, arg1, token) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl ApplyTarget for Own {
    fn identity(self: &Self) -> TreeIdentity { crate::any() }
    fn progress(self: &Self) -> Progress { crate::any() }
    fn excess_skew(self: &Self, _: Hlc) -> Option<Duration> { crate::any() }
    fn enroll<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 ClusterId, _: Incarnation) -> Pin<Box<dyn Future<Output = Result<(), tidewire_core::error::Error>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { crate::any() }
    fn apply<'life0, 'async_trait>(self: &'life0 Self, _: Vec<ReadyGroup>) -> Pin<Box<dyn Future<Output = Result<Applied, tidewire_core::error::Error>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
    fn advance(self: &Self, _: OriginTag, _: Hlc) { crate::any() }
} };

// tidewire_core::tree::Applying
use tidewire_core::tree::Applying as _;
const _: () = { fn field(it: Applying) { let _: &BoxFuture<'static, Result<Applied, tidewire_core::error::Error>> = &it.answer; } };
const _: () = { fn field(it: Applying) { let _: &Chain = &it.chain; } };
const _: () = { fn build(it: Applying) { let _: Applying = Applying { answer: crate::any::<BoxFuture<'static, Result<Applied, tidewire_core::error::Error>>>(), chain: crate::any::<Chain>() }; } };

// tidewire_core::tree::Batch
use tidewire_core::tree::Batch as _;
const _: () = { fn put_json<'it>(it: &'it mut tidewire_core::tree::Batch, key: impl AsRef<[u8]>, value: &(impl Serialize + ?Sized)) -> Result<&'it mut tidewire_core::tree::Batch, tidewire_core::error::Error> { <tidewire_core::tree::Batch>::put_json(it, key, value) } };
const _: () = { fn append_json<'it>(it: &'it mut tidewire_core::tree::Batch, path: impl Into<String>, item: &(impl Serialize + ?Sized)) -> Result<&'it mut tidewire_core::tree::Batch, tidewire_core::error::Error> { <tidewire_core::tree::Batch>::append_json(it, path, item) } };
const _: () = { fn new() -> tidewire_core::tree::Batch { <tidewire_core::tree::Batch>::new() } };
const _: () = { fn put<'it>(it: &'it mut tidewire_core::tree::Batch, key: impl Into<Bytes>, value: impl Into<Bytes>) -> &'it mut tidewire_core::tree::Batch { <tidewire_core::tree::Batch>::put(it, key, value) } };
const _: () = { fn put_for<'it>(it: &'it mut tidewire_core::tree::Batch, key: impl Into<Bytes>, value: impl Into<Bytes>, ttl: Duration) -> &'it mut tidewire_core::tree::Batch { <tidewire_core::tree::Batch>::put_for(it, key, value, ttl) } };
const _: () = { fn delete<'it>(it: &'it mut tidewire_core::tree::Batch, key: impl Into<Bytes>) -> &'it mut tidewire_core::tree::Batch { <tidewire_core::tree::Batch>::delete(it, key) } };
const _: () = { fn operation<'it>(it: &'it mut tidewire_core::tree::Batch, operation: Operation) -> &'it mut tidewire_core::tree::Batch { <tidewire_core::tree::Batch>::operation(it, operation) } };
const _: () = { fn operation_until<'it>(it: &'it mut tidewire_core::tree::Batch, operation: Operation, deadline_ms: Option<u64>) -> &'it mut tidewire_core::tree::Batch { <tidewire_core::tree::Batch>::operation_until(it, operation, deadline_ms) } };
const _: () = { fn increment<'it>(it: &'it mut tidewire_core::tree::Batch, key: impl Into<Bytes>, by: i64) -> &'it mut tidewire_core::tree::Batch { <tidewire_core::tree::Batch>::increment(it, key, by) } };
const _: () = { fn merge<'it>(it: &'it mut tidewire_core::tree::Batch, key: impl Into<Bytes>, operation: MergeOperation) -> &'it mut tidewire_core::tree::Batch { <tidewire_core::tree::Batch>::merge(it, key, operation) } };
const _: () = { fn append<'it>(it: &'it mut tidewire_core::tree::Batch, path: impl Into<String>, item: impl Into<Bytes>) -> &'it mut tidewire_core::tree::Batch { <tidewire_core::tree::Batch>::append(it, path, item) } };
const _: () = { fn require<'it>(it: &'it mut tidewire_core::tree::Batch, key: impl Into<Bytes>, condition: Condition) -> &'it mut tidewire_core::tree::Batch { <tidewire_core::tree::Batch>::require(it, key, condition) } };
const _: () = { fn is_empty<'it>(it: &'it tidewire_core::tree::Batch) -> bool { <tidewire_core::tree::Batch>::is_empty(it) } };

// tidewire_core::tree::BatchPart
use tidewire_core::tree::BatchPart as _;
const _: () = { fn field(it: BatchPart) { let _: &u32 = &it.index; } };
const _: () = { fn field(it: BatchPart) { let _: &u32 = &it.total; } };
const _: () = { fn build(it: BatchPart) { let _: BatchPart = BatchPart { index: crate::any::<u32>(), total: crate::any::<u32>() }; } };

// tidewire_core::tree::Change
use tidewire_core::tree::Change as _;
const _: () = { fn field(it: Change) { let _: &Kind = &it.kind; } };
const _: () = { fn field(it: Change) { let _: &Bytes = &it.key; } };
const _: () = { fn field(it: Change) { let _: &Option<Bytes> = &it.end_key; } };
const _: () = { fn field(it: Change) { let _: &Bytes = &it.value; } };
const _: () = { fn field(it: Change) { let _: &Option<u64> = &it.deadline_ms; } };
const _: () = { fn field(it: Change) { let _: &Version = &it.version; } };
const _: () = { fn field(it: Change) { let _: &Option<Dot> = &it.dot; } };
const _: () = { fn field(it: Change) { let _: &Lsn = &it.lsn; } };
const _: () = { fn field(it: Change) { let _: &Cursor = &it.cursor; } };
const _: () = { fn field(it: Change) { let _: &Option<BatchPart> = &it.part; } };
const _: () = { fn field(it: Change) { let _: &Option<CrossTree> = &it.cross_tree; } };
const _: () = { fn field(it: Change) { let _: &Option<Box<MergedChange>> = &it.merged; } };
const _: () = { fn build(it: Change) { let _: Change = Change { kind: crate::any::<Kind>(), key: crate::any::<Bytes>(), end_key: crate::any::<Option<Bytes>>(), value: crate::any::<Bytes>(), deadline_ms: crate::any::<Option<u64>>(), version: crate::any::<Version>(), dot: crate::any::<Option<Dot>>(), lsn: crate::any::<Lsn>(), cursor: crate::any::<Cursor>(), part: crate::any::<Option<BatchPart>>(), cross_tree: crate::any::<Option<CrossTree>>(), merged: crate::any::<Option<Box<MergedChange>>>() }; } };
const _: () = { fn dependencies<'it>(it: &'it Change, batch: &tidewire_core::feed::Batch) -> Option<VersionVector> { <Change>::dependencies(it, batch) } };
const _: () = { fn stream_item<'it>(it: &'it Change) -> Option<(&'it str, &'it str)> { <Change>::stream_item(it) } };

// tidewire_core::tree::ChangeView
use tidewire_core::tree::ChangeView as _;
const _: () = { fn object(_: &dyn ChangeView) {} };
const _: () = { fn has<This: ?Sized + Send + Sync + 'static>() {} fn supertraits<This: ?Sized + ChangeView>() { has::<This>() } };
const _: () = { fn decode<'it, This: ?Sized + ChangeView>(it: &'it This, batch: &tidewire_core::feed::Batch, from: Lsn) -> Vec<Change> { <This as ChangeView>::decode(it, batch, from) } };
const _: () = { fn try_decode<'it, This: ?Sized + ChangeView>(it: &'it This, batch: &tidewire_core::feed::Batch, from: Lsn) -> Result<Vec<Change>, tidewire_core::error::Error> { <This as ChangeView>::try_decode(it, batch, from) } };
const _: () = { fn has_stream_items<'it, This: ?Sized + ChangeView>(it: &'it This) -> bool { <This as ChangeView>::has_stream_items(it) } };
const _: () = { fn removed<'it, This: ?Sized + ChangeView>(it: &'it This, change: &Change, after: Option<&[u8]>, limit: usize) -> Vec<Bytes> { <This as ChangeView>::removed(it, change, after, limit) } };
const _: () = { fn is_forgotten<'it, This: ?Sized + ChangeView>(it: &'it This, change: &Change) -> bool { <This as ChangeView>::is_forgotten(it, change) } };
const _: () = { fn seeded<'it, This: ?Sized + ChangeView>(it: &'it This) -> SeedNumber { <This as ChangeView>::seeded(it) } };
const _: () = { fn rows<'it, This: ?Sized + ChangeView>(it: &'it This, below: Lsn, after: Option<&[u8]>) -> StateRows { <This as ChangeView>::rows(it, below, after) } };
const _: () = { fn try_rows<'it, This: ?Sized + ChangeView>(it: &'it This, below: Lsn, after: Option<&[u8]>) -> Result<StateRows, tidewire_core::error::Error> { <This as ChangeView>::try_rows(it, below, after) } };
const _: () = { fn rows_of<'it, This: ?Sized + ChangeView>(it: &'it This, keys: &KeyRange, below: Lsn) -> StateRows { <This as ChangeView>::rows_of(it, keys, below) } };
const _: () = { fn try_rows_of<'it, This: ?Sized + ChangeView>(it: &'it This, keys: &KeyRange, below: Lsn) -> Result<StateRows, tidewire_core::error::Error> { <This as ChangeView>::try_rows_of(it, keys, below) } };
const _: () = { fn knows<'it, This: ?Sized + ChangeView>(it: &'it This, key: &[u8]) -> bool { <This as ChangeView>::knows(it, key) } };
const _: () = { fn origin_name<'it, This: ?Sized + ChangeView>(it: &'it This, origin: OriginTag) -> String { <This as ChangeView>::origin_name(it, origin) } };
const _: () = { fn tree_name<'it, This: ?Sized + ChangeView>(it: &'it This, tree: TreeTag) -> String { <This as ChangeView>::tree_name(it, tree) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl ChangeView for Own {
    fn decode(self: &Self, _: &tidewire_core::feed::Batch, _: Lsn) -> Vec<Change> { crate::any() }
    fn removed(self: &Self, _: &Change, _: Option<&[u8]>, _: usize) -> Vec<Bytes> { crate::any() }
    fn origin_name(self: &Self, _: OriginTag) -> String { crate::any() }
} };

// tidewire_core::tree::Changes
use tidewire_core::tree::Changes as _;
const _: () = { fn next<'it>(it: &'it mut Changes) -> Result<Event, tidewire_core::error::Error> { crate::sent(<Changes>::next(it)) } };
const _: () = { fn with_periodic_marks(it: Changes) -> Changes { <Changes>::with_periodic_marks(it) } };
const _: () = { fn position<'it>(it: &'it Changes) -> &'it ReadPosition { <Changes>::position(it) } };
const _: () = { fn dependencies<'it>(it: &'it Changes) -> Option<VersionVector> { <Changes>::dependencies(it) } };
const _: () = { fn into_stream(it: Changes) -> impl futures::stream::Stream<Item = Result<Event, tidewire_core::error::Error>> + Send { <Changes>::into_stream(it) } };

// tidewire_core::tree::Claimed
use tidewire_core::tree::Claimed as _;
const _: () = { fn build(it: Claimed) { let _: Claimed = Claimed::Leased(crate::any::<tidewire_core::tree::Lease>()); } };
const _: () = { fn build(it: Claimed) { let _: Claimed = Claimed::Held { holder: crate::any::<String>(), epoch: crate::any::<u64>() }; } };
const _: () = { fn build(it: Claimed) { let _: Claimed = Claimed::Nothing; } };
const _: () = { fn build(it: Claimed) { let _: Claimed = Claimed::Later(crate::any::<u64>()); } };
const _: () = { fn build(it: Claimed) { let _: Claimed = Claimed::Paused(crate::any::<String>()); } };

// tidewire_core::tree::Collection
use tidewire_core::tree::Collection as _;
const _: () = { fn len<'it, 't>(it: &'it Collection<'t>) -> usize { <Collection<'t>>::len(it) } };
const _: () = { fn is_empty<'it, 't>(it: &'it Collection<'t>) -> bool { <Collection<'t>>::is_empty(it) } };
const _: () = { fn get<'it, 't>(it: &'it Collection<'t>, name: &[u8]) -> Option<ElementRef<'t>> { <Collection<'t>>::get(it, name) } };
const _: () = { fn at<'it, 't>(it: &'it Collection<'t>, rank: usize) -> Option<ElementRef<'t>> { <Collection<'t>>::at(it, rank) } };
const _: () = { fn range<'it, 't>(it: &'it Collection<'t>, ranks: Range<usize>) -> impl DoubleEndedIterator<Item = ElementRef<'t>> + use<'t> { <Collection<'t>>::range(it, ranks) } };
const _: () = { fn random<'it, 't>(it: &'it Collection<'t>) -> Option<ElementRef<'t>> { <Collection<'t>>::random(it) } };
const _: () = { fn rank<'it, 't>(it: &'it Collection<'t>, name: &[u8]) -> Option<usize> { <Collection<'t>>::rank(it, name) } };
const _: () = { fn score_ranks<'it, 't>(it: &'it Collection<'t>, min: Bound<f64>, max: Bound<f64>) -> Range<usize> { <Collection<'t>>::score_ranks(it, min, max) } };
const _: () = { fn scan<'it, 't>(it: &'it Collection<'t>, cursor: u64, count: usize, visit: &mut dyn FnMut(ElementRef<'t>)) -> u64 { <Collection<'t>>::scan(it, cursor, count, visit) } };

// tidewire_core::tree::Committed
use tidewire_core::tree::Committed as _;
const _: () = { fn field(it: Committed) { let _: &Version = &it.version; } };
const _: () = { fn field(it: Committed) { let _: &Vec<StreamPosition> = &it.appended; } };
const _: () = { fn field(it: Committed) { let _: &Vec<MergeAnswer> = &it.answers; } };

// tidewire_core::tree::Condition
use tidewire_core::tree::Condition as _;
const _: () = { fn build(it: Condition) { let _: Condition = Condition::Absent; } };
const _: () = { fn build(it: Condition) { let _: Condition = Condition::Present; } };
const _: () = { fn build(it: Condition) { let _: Condition = Condition::Version(crate::any::<Version>()); } };
const _: () = { fn build(it: Condition) { let _: Condition = Condition::Value(crate::any::<Bytes>()); } };
const _: () = { fn build(it: Condition) { let _: Condition = Condition::Unchanged(crate::any::<ReadPosition>()); } };
const _: () = { fn build(it: Condition) { let _: Condition = Condition::Matches(crate::any::<ValueFilter>()); } };

// tidewire_core::tree::Conflict
use tidewire_core::tree::Conflict as _;
const _: () = { fn field(it: Conflict) { let _: &Bytes = &it.key; } };
const _: () = { fn field(it: Conflict) { let _: &Change = &it.lost; } };
const _: () = { fn field(it: Conflict) { let _: &Version = &it.winner; } };
const _: () = { fn field(it: Conflict) { let _: &Cursor = &it.cursor; } };

// tidewire_core::tree::ConflictEvent
use tidewire_core::tree::ConflictEvent as _;
const _: () = { fn exhaustive(it: ConflictEvent) { match it { ConflictEvent::Conflict { .. } => {} ConflictEvent::Resolved { .. } => {} } } };
const _: () = { fn build(it: ConflictEvent) { let _: ConflictEvent = ConflictEvent::Conflict(crate::any::<Box<Conflict>>()); } };
const _: () = { fn build(it: ConflictEvent) { let _: ConflictEvent = ConflictEvent::Resolved { frontier: crate::any::<VersionVector>(), cursor: crate::any::<Cursor>() }; } };

// tidewire_core::tree::Conflicts
use tidewire_core::tree::Conflicts as _;
const _: () = { fn next<'it>(it: &'it mut Conflicts) -> Result<ConflictEvent, tidewire_core::error::Error> { crate::sent(<Conflicts>::next(it)) } };
const _: () = { fn with_periodic_marks(it: Conflicts) -> Conflicts { <Conflicts>::with_periodic_marks(it) } };

// tidewire_core::tree::Consistency
use tidewire_core::tree::Consistency as _;
const _: () = { fn exhaustive(it: Consistency) { match it { Consistency::Causal { .. } => {} Consistency::Eventual { .. } => {} } } };
const _: () = { fn build(it: Consistency) { let _: Consistency = Consistency::Causal; } };
const _: () = { fn build(it: Consistency) { let _: Consistency = Consistency::Eventual; } };

// tidewire_core::tree::Consumer
use tidewire_core::tree::Consumer as _;
const _: () = { fn claim<'it>(it: &'it tidewire_core::tree::Consumer, holder: &str) -> Result<Claimed, tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Consumer>::claim(it, holder)) } };
const _: () = { fn claim_within<'it>(it: &'it tidewire_core::tree::Consumer, holder: &str, wait: Duration) -> Result<Claimed, tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Consumer>::claim_within(it, holder, wait)) } };
const _: () = { fn renew<'it>(it: &'it tidewire_core::tree::Consumer, epoch: u64) -> Result<(), tidewire_core::error::Error> { <tidewire_core::tree::Consumer>::renew(it, epoch) } };
const _: () = { fn name<'it>(it: &'it tidewire_core::tree::Consumer) -> &'it str { <tidewire_core::tree::Consumer>::name(it) } };
const _: () = { fn tree<'it>(it: &'it tidewire_core::tree::Consumer) -> &'it str { <tidewire_core::tree::Consumer>::tree(it) } };
const _: () = { fn create<'it>(it: &'it tidewire_core::tree::Consumer, options: ConsumerOptions) -> Result<bool, tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Consumer>::create(it, options)) } };
const _: () = { async fn run<'it, T, F>(it: &'it tidewire_core::tree::Consumer, source: Source, handler: F) -> Result<Handling, tidewire_core::error::Error> where T: DeserializeOwned, F: AsyncFn(T, Effects) -> Result<(), BoxError> + ItemHandler<T> { <tidewire_core::tree::Consumer>::run::<T, F>(it, source, handler).await } };
const _: () = { fn move_to<'it>(it: &'it tidewire_core::tree::Consumer, cluster: &ClusterId) -> Result<(), tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Consumer>::move_to(it, cluster)) } };
const _: () = { fn take_over<'it>(it: &'it tidewire_core::tree::Consumer) -> Result<(), tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Consumer>::take_over(it)) } };
const _: () = { fn pause<'it>(it: &'it tidewire_core::tree::Consumer, why: &str) -> Result<(), tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Consumer>::pause(it, why)) } };
const _: () = { fn resume<'it>(it: &'it tidewire_core::tree::Consumer) -> Result<(), tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Consumer>::resume(it)) } };
const _: () = { fn skip<'it>(it: &'it tidewire_core::tree::Consumer, reason: &str) -> Result<StreamPosition, tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Consumer>::skip(it, reason)) } };
const _: () = { fn restart<'it>(it: &'it tidewire_core::tree::Consumer, path: &str, behind: Option<StreamPosition>) -> Result<(), tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Consumer>::restart(it, path, behind)) } };
const _: () = { fn change_streams<'it>(it: &'it tidewire_core::tree::Consumer, add: &[String], remove: &[String]) -> Result<(), tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Consumer>::change_streams(it, add, remove)) } };
const _: () = { fn remove<'it>(it: &'it tidewire_core::tree::Consumer) -> Result<(), tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Consumer>::remove(it)) } };
const _: () = { fn skipped<'it>(it: &'it tidewire_core::tree::Consumer, limit: usize) -> Result<Vec<SkippedItem>, tidewire_core::error::Error> { <tidewire_core::tree::Consumer>::skipped(it, limit) } };
const _: () = { fn info<'it>(it: &'it tidewire_core::tree::Consumer) -> Result<Option<ConsumerInfo>, tidewire_core::error::Error> { <tidewire_core::tree::Consumer>::info(it) } };
const _: () = { fn streams<'it>(it: &'it tidewire_core::tree::Consumer, limit: usize) -> Result<Vec<ConsumerStream>, tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Consumer>::streams(it, limit)) } };
const _: () = { fn active_streams<'it>(it: &'it tidewire_core::tree::Consumer, limit: usize) -> Result<Vec<ConsumerStream>, tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Consumer>::active_streams(it, limit)) } };
const _: () = { fn stream<'it>(it: &'it tidewire_core::tree::Consumer, path: &str) -> Result<ConsumerStream, tidewire_core::error::Error> { <tidewire_core::tree::Consumer>::stream(it, path) } };
const _: () = { fn retry_forever<'it>(it: &'it tidewire_core::tree::Consumer) -> Result<(), tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Consumer>::retry_forever(it)) } };
const _: () = { fn skip_in<'it>(it: &'it tidewire_core::tree::Consumer, path: &str, reason: &str) -> Result<StreamPosition, tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Consumer>::skip_in(it, path, reason)) } };
const _: () = { fn reclaim<'it>(it: &'it tidewire_core::tree::Consumer, worker: &str) -> Result<(), tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Consumer>::reclaim(it, worker)) } };
const _: () = { fn settle<'it>(it: &'it tidewire_core::tree::Consumer, epoch: u64, arg2: (&str, StreamPosition), outcome: &Outcome, effects: tidewire_core::tree::Batch, goes_on: bool) -> Result<Option<Delivery>, tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Consumer>::settle(it, epoch, arg2, outcome, effects, goes_on)) } };
const _: () = { fn acknowledge<'it>(it: &'it tidewire_core::tree::Consumer, epoch: u64, done: &[(String, StreamPosition)], is_done: bool) -> Result<bool, tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Consumer>::acknowledge(it, epoch, done, is_done)) } };

// tidewire_core::tree::ConsumerInfo
use tidewire_core::tree::ConsumerInfo as _;
const _: () = { fn field(it: ConsumerInfo) { let _: &String = &it.name; } };
const _: () = { fn field(it: ConsumerInfo) { let _: &String = &it.home; } };
const _: () = { fn field(it: ConsumerInfo) { let _: &ConsumerOptions = &it.options; } };
const _: () = { fn field(it: ConsumerInfo) { let _: &u64 = &it.created_ms; } };
const _: () = { fn field(it: ConsumerInfo) { let _: &u64 = &it.epoch; } };
const _: () = { fn field(it: ConsumerInfo) { let _: &ConsumerState = &it.state; } };
const _: () = { fn field(it: ConsumerInfo) { let _: &Option<String> = &it.failed_in; } };
const _: () = { fn field(it: ConsumerInfo) { let _: &Option<String> = &it.fell_off_in; } };
const _: () = { fn field(it: ConsumerInfo) { let _: &bool = &it.has_lost_keys; } };
const _: () = { fn field(it: ConsumerInfo) { let _: &Option<String> = &it.last_worker; } };
const _: () = { fn field(it: ConsumerInfo) { let _: &Option<u64> = &it.worker_left_ms; } };
const _: () = { fn field(it: ConsumerInfo) { let _: &u64 = &it.items_without_worker; } };
const _: () = { fn field(it: ConsumerInfo) { let _: &Vec<StuckStream> = &it.stuck_streams; } };

// tidewire_core::tree::ConsumerOptions
use tidewire_core::tree::ConsumerOptions as _;
const _: () = { fn field(it: ConsumerOptions) { let _: &Source = &it.source; } };
const _: () = { fn field(it: ConsumerOptions) { let _: &u64 = &it.lease_millis; } };
const _: () = { fn field(it: ConsumerOptions) { let _: &String = &it.wake_stream; } };
const _: () = { fn field(it: ConsumerOptions) { let _: &String = &it.description; } };
const _: () = { fn build(it: ConsumerOptions) { let _: ConsumerOptions = ConsumerOptions { source: crate::any::<Source>(), lease_millis: crate::any::<u64>(), wake_stream: crate::any::<String>(), description: crate::any::<String>() }; } };
const _: () = { fn new(source: Source) -> ConsumerOptions { <ConsumerOptions>::new(source) } };

// tidewire_core::tree::ConsumerState
use tidewire_core::tree::ConsumerState as _;
const _: () = { fn build(it: ConsumerState) { let _: ConsumerState = ConsumerState::Idle; } };
const _: () = { fn build(it: ConsumerState) { let _: ConsumerState = ConsumerState::Waking; } };
const _: () = { fn build(it: ConsumerState) { let _: ConsumerState = ConsumerState::Leased(crate::any::<String>()); } };
const _: () = { fn build(it: ConsumerState) { let _: ConsumerState = ConsumerState::BackingOff { stream: crate::any::<String>(), failures: crate::any::<u32>(), until_ms: crate::any::<u64>(), error: crate::any::<String>() }; } };
const _: () = { fn build(it: ConsumerState) { let _: ConsumerState = ConsumerState::Paused(crate::any::<String>()); } };

// tidewire_core::tree::ConsumerStream
use tidewire_core::tree::ConsumerStream as _;
const _: () = { fn field(it: ConsumerStream) { let _: &String = &it.path; } };
const _: () = { fn field(it: ConsumerStream) { let _: &bool = &it.is_named; } };
const _: () = { fn field(it: ConsumerStream) { let _: &Option<StreamPosition> = &it.acknowledged; } };
const _: () = { fn field(it: ConsumerStream) { let _: &Option<StreamPosition> = &it.last; } };
const _: () = { fn field(it: ConsumerStream) { let _: &bool = &it.is_pending; } };

// tidewire_core::tree::ContributionCounts
use tidewire_core::tree::ContributionCounts as _;
const _: () = { fn field(it: ContributionCounts) { let _: &u64 = &it.live; } };
const _: () = { fn field(it: ContributionCounts) { let _: &u64 = &it.removed; } };

// tidewire_core::tree::DECODERS
#[cfg(feature = "test-util")] use tidewire_core::tree::DECODERS as _;
#[cfg(feature = "test-util")] const _: &[&[Decoder]] = tidewire_core::tree::DECODERS;

// tidewire_core::tree::Decided
use tidewire_core::tree::Decided as _;
const _: () = { fn field<T>(it: Decided<T>) { let _: &T = &it.value; } };
const _: () = { fn field<T>(it: Decided<T>) { let _: &Option<Version> = &it.version; } };

// tidewire_core::tree::DeletedKeys
use tidewire_core::tree::DeletedKeys as _;
const _: () = { fn field(it: tidewire_core::tree::DeletedKeys) { let _: &Vec<Bytes> = &it.keys; } };
const _: () = { fn field(it: tidewire_core::tree::DeletedKeys) { let _: &Option<Version> = &it.version; } };

// tidewire_core::tree::DeletedRange
use tidewire_core::tree::DeletedRange as _;
const _: () = { fn field(it: DeletedRange) { let _: &Bytes = &it.from; } };
const _: () = { fn field(it: DeletedRange) { let _: &Bytes = &it.to; } };
const _: () = { fn field(it: DeletedRange) { let _: &Version = &it.version; } };
const _: () = { fn build(it: DeletedRange) { let _: DeletedRange = DeletedRange { from: crate::any::<Bytes>(), to: crate::any::<Bytes>(), version: crate::any::<Version>() }; } };

// tidewire_core::tree::Delivery
use tidewire_core::tree::Delivery as _;
const _: () = { fn field(it: Delivery) { let _: &String = &it.stream; } };
const _: () = { fn field(it: Delivery) { let _: &StreamItem = &it.item; } };
const _: () = { fn field(it: Delivery) { let _: &u32 = &it.attempt; } };

// tidewire_core::tree::Destination
use tidewire_core::tree::Destination as _;
const _: () = { fn has<This: ?Sized + Send + 'static>() {} fn supertraits<T, This: ?Sized + Destination<T>>() { has::<This>() } };
const _: () = { fn apply<'it, This: ?Sized + Destination<T>, T>(it: &'it mut This, updates: Vec<Update<T>>) -> impl Future<Output = Result<(), BoxError>> + Send { <This as Destination<T>>::apply(it, updates) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl<T> Destination<T> for Own {
    fn apply(self: &mut Self, _: Vec<Update<T>>) -> impl Future<Output = Result<(), BoxError>> + Send { async { crate::any() } }
} };

// tidewire_core::tree::DestinationSink
use tidewire_core::tree::DestinationSink as _;
const _: () = { fn new<D: Destination>(destination: D) -> DestinationSink<D> { <DestinationSink<D>>::new(destination) } };

// tidewire_core::tree::Difference
use tidewire_core::tree::Difference as _;
const _: () = { fn exhaustive(it: Difference) { match it { Difference::Different { .. } => {} Difference::Corrupt { .. } => {} Difference::DeletedOrLost { .. } => {} Difference::DeadLetter { .. } => {} } } };
const _: () = { fn build(it: Difference) { let _: Difference = Difference::Different; } };
const _: () = { fn build(it: Difference) { let _: Difference = Difference::Corrupt; } };
const _: () = { fn build(it: Difference) { let _: Difference = Difference::DeletedOrLost; } };
const _: () = { fn build(it: Difference) { let _: Difference = Difference::DeadLetter; } };
const _: () = { const fn name(it: Difference) -> &'static str { <Difference>::name(it) } };

// tidewire_core::tree::Digest
use tidewire_core::tree::Digest as _;
const _: () = { fn field(it: Digest) { let _: &VersionVector = &it.frontier; } };
const _: () = { fn field(it: Digest) { let _: &u128 = &it.digest; } };
const _: () = { fn field(it: Digest) { let _: &u64 = &it.entries; } };
const _: () = { fn build(it: Digest) { let _: Digest = Digest { frontier: crate::any::<VersionVector>(), digest: crate::any::<u128>(), entries: crate::any::<u64>() }; } };

// tidewire_core::tree::ELEMENT_SEPARATOR
use tidewire_core::tree::ELEMENT_SEPARATOR as _;
const _: u8 = tidewire_core::tree::ELEMENT_SEPARATOR;

// tidewire_core::tree::Effects
use tidewire_core::tree::Effects as _;
const _: () = { fn put<'it>(it: &'it Effects, key: impl Into<Bytes>, value: impl Into<Bytes>) { <Effects>::put(it, key, value) } };
const _: () = { fn delete<'it>(it: &'it Effects, key: impl Into<Bytes>) { <Effects>::delete(it, key) } };
const _: () = { fn increment<'it>(it: &'it Effects, key: impl Into<Bytes>, by: i64) { <Effects>::increment(it, key, by) } };
const _: () = { fn merge<'it>(it: &'it Effects, key: impl Into<Bytes>, operation: MergeOperation) { <Effects>::merge(it, key, operation) } };
const _: () = { fn append<'it>(it: &'it Effects, path: impl Into<String>, item: impl Into<Bytes>) { <Effects>::append(it, path, item) } };
const _: () = { fn with<'it>(it: &'it Effects, change: impl FnOnce(&mut tidewire_core::tree::Batch)) { <Effects>::with(it, change) } };
const _: () = { fn put_json<'it>(it: &'it Effects, key: impl AsRef<[u8]>, value: &(impl Serialize + ?Sized)) -> Result<(), tidewire_core::error::Error> { <Effects>::put_json(it, key, value) } };
const _: () = { fn append_json<'it>(it: &'it Effects, path: impl Into<String>, item: &(impl Serialize + ?Sized)) -> Result<(), tidewire_core::error::Error> { <Effects>::append_json(it, path, item) } };

// tidewire_core::tree::Element
use tidewire_core::tree::Element as _;
const _: () = { fn field(it: Element) { let _: &Bytes = &it.name; } };
const _: () = { fn field(it: Element) { let _: &Bytes = &it.value; } };
const _: () = { fn field(it: Element) { let _: &Option<f64> = &it.score; } };
const _: () = { fn field(it: Element) { let _: &Version = &it.version; } };

// tidewire_core::tree::ElementRef
use tidewire_core::tree::ElementRef as _;
const _: () = { fn name<'it, 't>(it: &'it ElementRef<'t>) -> &'t [u8] { <ElementRef<'t>>::name(it) } };
const _: () = { fn value<'it, 't>(it: &'it ElementRef<'t>) -> Cow<'t, [u8]> { <ElementRef<'t>>::value(it) } };
const _: () = { fn score<'it, 't>(it: &'it ElementRef<'t>) -> f64 { <ElementRef<'t>>::score(it) } };
const _: () = { fn to_element<'t>(it: ElementRef<'t>) -> Element { <ElementRef<'t>>::to_element(it) } };

// tidewire_core::tree::Event
use tidewire_core::tree::Event as _;
const _: () = { fn exhaustive(it: Event) { match it { Event::Change { .. } => {} Event::Resolved { .. } => {} } } };
const _: () = { fn build(it: Event) { let _: Event = Event::Change(crate::any::<Change>()); } };
const _: () = { fn build(it: Event) { let _: Event = Event::Resolved { frontier: crate::any::<VersionVector>(), cursor: crate::any::<Cursor>() }; } };

// tidewire_core::tree::Expiry
use tidewire_core::tree::Expiry as _;
const _: () = { fn exhaustive(it: Expiry) { match it { Expiry::Never { .. } => {} Expiry::Keep { .. } => {} Expiry::At { .. } => {} } } };
const _: () = { fn build(it: Expiry) { let _: Expiry = Expiry::Never; } };
const _: () = { fn build(it: Expiry) { let _: Expiry = Expiry::Keep; } };
const _: () = { fn build(it: Expiry) { let _: Expiry = Expiry::At(crate::any::<u64>()); } };

// tidewire_core::tree::Feature
use tidewire_core::tree::Feature as _;
const _: () = { fn build(it: Feature) { let _: Feature = Feature::Merge; } };
const _: () = { fn build(it: Feature) { let _: Feature = Feature::CrossTree; } };
const _: () = { fn build(it: Feature) { let _: Feature = Feature::LongMembers; } };
const _: () = { fn build(it: Feature) { let _: Feature = Feature::RedisStreams; } };
const _: () = { fn build(it: Feature) { let _: Feature = Feature::Deadlines; } };
const _: () = { fn all() -> impl Iterator<Item = Feature> { <Feature>::all() } };
const _: () = { const fn name(it: Feature) -> &'static str { <Feature>::name(it) } };
const _: () = { fn from_name(name: &str) -> Option<Feature> { <Feature>::from_name(name) } };
const _: () = { const fn description(it: Feature) -> &'static str { <Feature>::description(it) } };

// tidewire_core::tree::Feed
use tidewire_core::tree::Feed as _;
const _: () = { fn acknowledge<'it, T: Send + Sync>(it: &'it mut Feed<T>, position: &ReadPosition) -> Result<(), tidewire_core::error::Error> { crate::sent(<Feed<T>>::acknowledge(it, position)) } };

// tidewire_core::tree::FilteredFeed
use tidewire_core::tree::FilteredFeed as _;
const _: () = { fn next<'it>(it: &'it mut FilteredFeed) -> Result<FilteredBatch, FeedError> { crate::sent(<FilteredFeed>::next(it)) } };
const _: () = { fn cursor<'it>(it: &'it FilteredFeed) -> Cursor { <FilteredFeed>::cursor(it) } };

// tidewire_core::tree::Finished
use tidewire_core::tree::Finished as _;
const _: () = { fn field<P>(it: Finished<P>) { let _: &P = &it.pipeline; } };
const _: () = { fn field<P>(it: Finished<P>) { let _: &Vec<Result<Option<Version>, tidewire_core::error::Error>> = &it.outcomes; } };

// tidewire_core::tree::Fork
use tidewire_core::tree::Fork as _;
const _: () = { fn field(it: Fork) { let _: &StreamStart = &it.from; } };
const _: () = { fn field(it: Fork) { let _: &ForkPart = &it.part; } };
const _: () = { fn field(it: Fork) { let _: &StreamOptions = &it.options; } };
const _: () = { fn field(it: Fork) { let _: &Vec<Bytes> = &it.items; } };
const _: () = { fn field(it: Fork) { let _: &bool = &it.closes; } };
const _: () = { fn build(it: Fork) { let _: Fork = Fork { from: crate::any::<StreamStart>(), part: crate::any::<ForkPart>(), options: crate::any::<StreamOptions>(), items: crate::any::<Vec<Bytes>>(), closes: crate::any::<bool>() }; } };

// tidewire_core::tree::ForkPart
use tidewire_core::tree::ForkPart as _;
const _: () = { fn exhaustive(it: ForkPart) { match it { ForkPart::Items { .. } => {} ForkPart::Bytes { .. } => {} } } };
const _: () = { fn build(it: ForkPart) { let _: ForkPart = ForkPart::Items(crate::any::<u64>()); } };
const _: () = { fn build(it: ForkPart) { let _: ForkPart = ForkPart::Bytes(crate::any::<u64>()); } };

// tidewire_core::tree::ForkedFrom
use tidewire_core::tree::ForkedFrom as _;
const _: () = { fn field(it: ForkedFrom) { let _: &String = &it.path; } };
const _: () = { fn field(it: ForkedFrom) { let _: &u64 = &it.behind; } };
const _: () = { fn field(it: ForkedFrom) { let _: &u64 = &it.part; } };

// tidewire_core::tree::Graves
use tidewire_core::tree::Graves as _;
const _: () = { fn field(it: Graves) { let _: &u64 = &it.tombstones; } };
const _: () = { fn field(it: Graves) { let _: &u64 = &it.expired; } };
const _: () = { fn field(it: Graves) { let _: &u64 = &it.ranges; } };
const _: () = { fn build(it: Graves) { let _: Graves = Graves { tombstones: crate::any::<u64>(), expired: crate::any::<u64>(), ranges: crate::any::<u64>() }; } };
const _: () = { fn total<'it>(it: &'it Graves) -> u64 { <Graves>::total(it) } };

// tidewire_core::tree::Handling
use tidewire_core::tree::Handling as _;
const _: () = { fn stop<'it>(it: &'it Handling) { crate::sent(<Handling>::stop(it)) } };

// tidewire_core::tree::Imported
use tidewire_core::tree::Imported as _;
const _: () = { fn field(it: Imported) { let _: &u64 = &it.rows; } };
const _: () = { fn field(it: Imported) { let _: &u64 = &it.bytes; } };
const _: () = { fn field(it: Imported) { let _: &u64 = &it.changed; } };
const _: () = { fn field(it: Imported) { let _: &u64 = &it.rewritten; } };
const _: () = { fn build(it: Imported) { let _: Imported = Imported { rows: crate::any::<u64>(), bytes: crate::any::<u64>(), changed: crate::any::<u64>(), rewritten: crate::any::<u64>() }; } };

// tidewire_core::tree::ItemHandler
use tidewire_core::tree::ItemHandler as _;
const _: () = { fn object<T>(_: &dyn ItemHandler<T>) {} };
const _: () = { fn has<This: ?Sized + Send + Sync + 'static>() {} fn supertraits<T, This: ?Sized + ItemHandler<T>>() { has::<This>() } };
const _: () = { #[derive(Clone, Debug)] struct Own; };

// tidewire_core::tree::KeyDifference
use tidewire_core::tree::KeyDifference as _;
const _: () = { fn field(it: KeyDifference) { let _: &Bytes = &it.key; } };
const _: () = { fn field(it: KeyDifference) { let _: &Option<String> = &it.description; } };
const _: () = { fn field(it: KeyDifference) { let _: &Option<Difference> = &it.difference; } };
const _: () = { fn field(it: KeyDifference) { let _: &Option<(Version, bool)> = &it.here; } };
const _: () = { fn field(it: KeyDifference) { let _: &Option<(Version, bool)> = &it.there; } };
const _: () = { fn build(it: KeyDifference) { let _: KeyDifference = KeyDifference { key: crate::any::<Bytes>(), description: crate::any::<Option<String>>(), difference: crate::any::<Option<Difference>>(), here: crate::any::<Option<(Version, bool)>>(), there: crate::any::<Option<(Version, bool)>>() }; } };

// tidewire_core::tree::KeyInfo
use tidewire_core::tree::KeyInfo as _;
const _: () = { fn field(it: KeyInfo) { let _: &ValueType = &it.value_type; } };
const _: () = { fn field(it: KeyInfo) { let _: &usize = &it.count; } };
const _: () = { fn field(it: KeyInfo) { let _: &Option<u64> = &it.deadline_ms; } };
const _: () = { fn field(it: KeyInfo) { let _: &Version = &it.version; } };
const _: () = { fn field(it: KeyInfo) { let _: &bool = &it.is_redis_stream; } };

// tidewire_core::tree::KeyRanges
use tidewire_core::tree::KeyRanges as _;
const _: () = { fn new(bits: u32) -> Option<KeyRanges> { <KeyRanges>::new(bits) } };
const _: () = { fn for_keys(keys: u64) -> KeyRanges { <KeyRanges>::for_keys(keys) } };
const _: () = { fn bits(it: KeyRanges) -> u32 { <KeyRanges>::bits(it) } };
const _: () = { fn count(it: KeyRanges) -> usize { <KeyRanges>::count(it) } };
const _: () = { fn of(it: KeyRanges, key: &[u8]) -> u32 { <KeyRanges>::of(it, key) } };

// tidewire_core::tree::KeyRepair
use tidewire_core::tree::KeyRepair as _;
const _: () = { fn field(it: KeyRepair) { let _: &KeyDifference = &it.found; } };
const _: () = { fn field(it: KeyRepair) { let _: &RepairOutcome = &it.outcome; } };

// tidewire_core::tree::KeySelection
use tidewire_core::tree::KeySelection as _;
const _: () = { fn build(it: KeySelection) { let _: KeySelection = KeySelection::Prefix(crate::any::<Bytes>()); } };
const _: () = { fn build(it: KeySelection) { let _: KeySelection = KeySelection::Range(crate::any::<Bytes>(), crate::any::<Bytes>()); } };
const _: () = { fn prefix(prefix: impl Into<Bytes>) -> KeySelection { <KeySelection>::prefix(prefix) } };
const _: () = { fn range(from: impl Into<Bytes>, to: impl Into<Bytes>) -> KeySelection { <KeySelection>::range(from, to) } };

// tidewire_core::tree::KeySource
use tidewire_core::tree::KeySource as _;
const _: () = { fn field(it: KeySource) { let _: &String = &it.prefix; } };
const _: () = { fn field(it: KeySource) { let _: &Option<u64> = &it.first_key; } };
const _: () = { fn new(prefix: impl Into<String>) -> KeySource { <KeySource>::new(prefix) } };
const _: () = { fn starting_at(it: KeySource, first_key: u64) -> KeySource { <KeySource>::starting_at(it, first_key) } };
const _: () = { fn key_of<'it>(it: &'it KeySource, item: u64) -> String { <KeySource>::key_of(it, item) } };

// tidewire_core::tree::KeyWatch
use tidewire_core::tree::KeyWatch as _;
const _: () = { fn changed<'it>(it: &'it KeyWatch) { crate::sent(<KeyWatch>::changed(it)) } };
use tidewire_core::tree::Lane as _;

// tidewire_core::tree::LateRows
use tidewire_core::tree::LateRows as _;
const _: () = { fn field(it: LateRows) { let _: &String = &it.origin; } };
const _: () = { fn field(it: LateRows) { let _: &u64 = &it.rows; } };
const _: () = { fn field(it: LateRows) { let _: &Hlc = &it.reaped; } };
const _: () = { fn build(it: LateRows) { let _: LateRows = LateRows { origin: crate::any::<String>(), rows: crate::any::<u64>(), reaped: crate::any::<Hlc>() }; } };

// tidewire_core::tree::Lease
use tidewire_core::tree::Lease as _;
const _: () = { fn field(it: tidewire_core::tree::Lease) { let _: &u64 = &it.epoch; } };
const _: () = { fn field(it: tidewire_core::tree::Lease) { let _: &Delivery = &it.next; } };

// tidewire_core::tree::ListEnd
use tidewire_core::tree::ListEnd as _;
const _: () = { fn exhaustive(it: ListEnd) { match it { ListEnd::Front { .. } => {} ListEnd::Back { .. } => {} } } };
const _: () = { fn build(it: ListEnd) { let _: ListEnd = ListEnd::Front; } };
const _: () = { fn build(it: ListEnd) { let _: ListEnd = ListEnd::Back; } };

// tidewire_core::tree::ListedKey
use tidewire_core::tree::ListedKey as _;
const _: () = { fn field(it: ListedKey) { let _: &Bytes = &it.key; } };
const _: () = { fn field(it: ListedKey) { let _: &Version = &it.version; } };
const _: () = { fn field(it: ListedKey) { let _: &Option<u64> = &it.value; } };
const _: () = { fn field(it: ListedKey) { let _: &Option<u64> = &it.deadline_ms; } };
const _: () = { fn field(it: ListedKey) { let _: &Bytes = &it.contributions; } };
const _: () = { fn field(it: ListedKey) { let _: &Bytes = &it.stored_value; } };
const _: () = { fn build(it: ListedKey) { let _: ListedKey = ListedKey { key: crate::any::<Bytes>(), version: crate::any::<Version>(), value: crate::any::<Option<u64>>(), deadline_ms: crate::any::<Option<u64>>(), contributions: crate::any::<Bytes>(), stored_value: crate::any::<Bytes>() }; } };

// tidewire_core::tree::Listing
use tidewire_core::tree::Listing as _;
const _: () = { fn field(it: Listing) { let _: &BTreeSet<u32> = &it.ranges; } };
const _: () = { fn field(it: Listing) { let _: &Reach = &it.reach; } };
const _: () = { fn field(it: Listing) { let _: &Vec<DeletedRange> = &it.deleted; } };
const _: () = { fn field(it: Listing) { let _: &Vec<ListedKey> = &it.rows; } };
const _: () = { fn field(it: Listing) { let _: &usize = &it.answered_keys; } };
const _: () = { fn build(it: Listing) { let _: Listing = Listing { ranges: crate::any::<BTreeSet<u32>>(), reach: crate::any::<Reach>(), deleted: crate::any::<Vec<DeletedRange>>(), rows: crate::any::<Vec<ListedKey>>(), answered_keys: crate::any::<usize>() }; } };

// tidewire_core::tree::Located
use tidewire_core::tree::Located as _;
const _: () = { fn exhaustive(it: Located) { match it { Located::At { .. } => {} Located::WentBack { .. } => {} Located::FellOff { .. } => {} } } };
const _: () = { fn build(it: Located) { let _: Located = Located::At(crate::any::<Cursor>()); } };
const _: () = { fn build(it: Located) { let _: Located = Located::WentBack { partition: crate::any::<PartitionId>(), held: crate::any::<Watermark>(), here: crate::any::<Watermark>() }; } };
const _: () = { fn build(it: Located) { let _: Located = Located::FellOff { lowest: crate::any::<Lsn>() }; } };

// tidewire_core::tree::LogView
use tidewire_core::tree::LogView as _;
const _: () = { fn object(_: &dyn LogView) {} };
const _: () = { fn has<This: ?Sized + Send + Sync + 'static>() {} fn supertraits<This: ?Sized + LogView>() { has::<This>() } };
const _: () = { fn identity<'it, This: ?Sized + LogView>(it: &'it This) -> TreeIdentity { <This as LogView>::identity(it) } };
const _: () = { fn interest<'it, This: ?Sized + LogView>(it: &'it This) -> Interest { <This as LogView>::interest(it) } };
const _: () = { fn reported_millis<'it, This: ?Sized + LogView>(it: &'it This) -> u64 { <This as LogView>::reported_millis(it) } };
const _: () = { fn hear_clock<'it, This: ?Sized + LogView>(it: &'it This, arg1: &ClusterId, arg2: u64) { <This as LogView>::hear_clock(it, arg1, arg2) } };
const _: () = { fn meet<'it, This: ?Sized + LogView>(it: &'it This, arg1: &ClusterId, arg2: bool) { <This as LogView>::meet(it, arg1, arg2) } };
const _: () = { fn note_peer_features<'it, This: ?Sized + LogView>(it: &'it This, arg1: &ClusterId, arg2: &[TreeFeature]) { <This as LogView>::note_peer_features(it, arg1, arg2) } };
const _: () = { fn uses_feature<'it, This: ?Sized + LogView>(it: &'it This, arg1: TreeFeature) -> bool { <This as LogView>::uses_feature(it, arg1) } };
const _: () = { fn note_peer_support<'it, This: ?Sized + LogView>(it: &'it This, peer: &ClusterId, supported: &[Feature]) { <This as LogView>::note_peer_support(it, peer, supported) } };
const _: () = { fn has_feature<'it, This: ?Sized + LogView>(it: &'it This, feature: Feature) -> bool { <This as LogView>::has_feature(it, feature) } };
const _: () = { fn has_lease<'it, This: ?Sized + LogView>(it: &'it This) -> bool { <This as LogView>::has_lease(it) } };
const _: () = { fn check_lease<'life0, 'async_trait, This: ?Sized + LogView>(it: &'life0 This) -> Pin<Box<dyn Future<Output = Result<(), tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as LogView>::check_lease(it) } };
const _: () = { fn tails<'it, This: ?Sized + LogView>(it: &'it This) -> OriginMarks { <This as LogView>::tails(it) } };
const _: () = { fn first<'it, This: ?Sized + LogView>(it: &'it This) -> Cursor { <This as LogView>::first(it) } };
const _: () = { fn end<'it, This: ?Sized + LogView>(it: &'it This) -> Cursor { <This as LogView>::end(it) } };
const _: () = { fn bytes_after<'it, This: ?Sized + LogView>(it: &'it This, lsn: Lsn) -> u64 { <This as LogView>::bytes_after(it, lsn) } };
const _: () = { fn written_ms<'it, This: ?Sized + LogView>(it: &'it This, lsn: Lsn) -> Option<u64> { <This as LogView>::written_ms(it, lsn) } };
const _: () = { fn standing<'it, This: ?Sized + LogView>(it: &'it This) -> Standing { <This as LogView>::standing(it) } };
const _: () = { fn outlook<'life0, 'async_trait, This: ?Sized + LogView>(it: &'life0 This) -> Pin<Box<dyn Future<Output = Standing> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as LogView>::outlook(it) } };
const _: () = { fn origins<'it, This: ?Sized + LogView>(it: &'it This) -> Vec<(ClusterId, Incarnation)> { <This as LogView>::origins(it) } };
const _: () = { fn locate<'life0, 'life1, 'async_trait, This: ?Sized + LogView>(it: &'life0 This, origin: OriginTag, held: Option<&'life1 OriginMarks>) -> Pin<Box<dyn Future<Output = Result<Located, tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as LogView>::locate(it, origin, held) } };
const _: () = { fn locate_peer<'life0, 'life1, 'life2, 'async_trait, This: ?Sized + LogView>(it: &'life0 This, held: Option<&'life1 OriginMarks>, closed: Hlc, interest: &'life2 Interest) -> Pin<Box<dyn Future<Output = Result<Located, tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { <This as LogView>::locate_peer(it, held, closed, interest) } };
const _: () = { fn whole<'it, This: ?Sized + LogView>(it: &'it This) -> Option<Interest> { <This as LogView>::whole(it) } };
const _: () = { fn is_catching_up<'it, This: ?Sized + LogView>(it: &'it This) -> bool { <This as LogView>::is_catching_up(it) } };
const _: () = { fn seed_bytes<'it, This: ?Sized + LogView>(it: &'it This) -> Option<u64> { <This as LogView>::seed_bytes(it) } };
const _: () = { fn seed<'life0, 'life1, 'async_trait, This: ?Sized + LogView>(it: &'life0 This, arg1: &'life1 Interest) -> Pin<Box<dyn Future<Output = Result<Box<dyn SeedReader>, tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as LogView>::seed(it, arg1) } };
const _: () = { fn resume_seed<'life0, 'life1, 'life2, 'async_trait, This: ?Sized + LogView>(it: &'life0 This, arg1: &'life1 Interest, arg2: &'life2 [u8]) -> Pin<Box<dyn Future<Output = Result<Option<Box<dyn SeedReader>>, tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { <This as LogView>::resume_seed(it, arg1, arg2) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl LogView for Own {
    fn identity(self: &Self) -> TreeIdentity { crate::any() }
    fn tails(self: &Self) -> OriginMarks { crate::any() }
    fn first(self: &Self) -> Cursor { crate::any() }
    fn end(self: &Self) -> Cursor { crate::any() }
    fn bytes_after(self: &Self, _: Lsn) -> u64 { crate::any() }
    fn standing(self: &Self) -> Standing { crate::any() }
    fn outlook<'life0, 'async_trait>(self: &'life0 Self) -> Pin<Box<dyn Future<Output = Standing> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
    fn origins(self: &Self) -> Vec<(ClusterId, Incarnation)> { crate::any() }
    fn locate<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: OriginTag, _: Option<&'life1 OriginMarks>) -> Pin<Box<dyn Future<Output = Result<Located, tidewire_core::error::Error>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { crate::any() }
} };

// tidewire_core::tree::MemTarget
#[cfg(feature = "test-util")] use tidewire_core::tree::MemTarget as _;
#[cfg(feature = "test-util")] const _: () = { fn new(identity: TreeIdentity) -> MemTarget { <MemTarget>::new(identity) } };
#[cfg(feature = "test-util")] const _: () = { fn fail_next<'it>(it: &'it MemTarget, times: u32) { <MemTarget>::fail_next(it, times) } };
#[cfg(feature = "test-util")] const _: () = { fn hang<'it>(it: &'it MemTarget, hang: bool) { <MemTarget>::hang(it, hang) } };
#[cfg(feature = "test-util")] const _: () = { fn shut_down<'it>(it: &'it MemTarget) { <MemTarget>::shut_down(it) } };
#[cfg(feature = "test-util")] const _: () = { fn set_wall<'it>(it: &'it MemTarget, millis: u64, accepted: Duration) { <MemTarget>::set_wall(it, millis, accepted) } };
#[cfg(feature = "test-util")] const _: () = { fn keep_letters<'it>(it: &'it MemTarget) { <MemTarget>::keep_letters(it) } };
#[cfg(feature = "test-util")] const _: () = { fn poison<'it>(it: &'it MemTarget, dot: Dot) { <MemTarget>::poison(it, dot) } };
#[cfg(feature = "test-util")] const _: () = { fn letters<'it>(it: &'it MemTarget) -> Vec<Letter> { <MemTarget>::letters(it) } };
#[cfg(feature = "test-util")] const _: () = { fn write_own<'it>(it: &'it MemTarget, hlc: Hlc) { <MemTarget>::write_own(it, hlc) } };
#[cfg(feature = "test-util")] const _: () = { fn applied<'it>(it: &'it MemTarget) -> Vec<Dot> { <MemTarget>::applied(it) } };
#[cfg(feature = "test-util")] const _: () = { fn calls<'it>(it: &'it MemTarget) -> Vec<usize> { <MemTarget>::calls(it) } };
#[cfg(feature = "test-util")] const _: () = { fn violations<'it>(it: &'it MemTarget) -> Vec<String> { <MemTarget>::violations(it) } };

// tidewire_core::tree::Members
use tidewire_core::tree::Members as _;
const _: () = { fn field(it: Members) { let _: &BTreeSet<ClusterId> = &it.joined; } };
const _: () = { fn field(it: Members) { let _: &BTreeSet<ClusterId> = &it.sealed; } };
const _: () = { fn build(it: Members) { let _: Members = Members { joined: crate::any::<BTreeSet<ClusterId>>(), sealed: crate::any::<BTreeSet<ClusterId>>() }; } };

// tidewire_core::tree::MergeAnswer
use tidewire_core::tree::MergeAnswer as _;
const _: () = { fn build(it: MergeAnswer) { let _: MergeAnswer = MergeAnswer::Number(crate::any::<Number>()); } };
const _: () = { fn build(it: MergeAnswer) { let _: MergeAnswer = MergeAnswer::Count(crate::any::<usize>()); } };
const _: () = { fn build(it: MergeAnswer) { let _: MergeAnswer = MergeAnswer::Items(crate::any::<Vec<Bytes>>()); } };
const _: () = { fn build(it: MergeAnswer) { let _: MergeAnswer = MergeAnswer::Exists(crate::any::<bool>()); } };

// tidewire_core::tree::MergeMode
use tidewire_core::tree::MergeMode as _;
const _: () = { fn same(it: PhantomData<tidewire_core::tree::MergeMode>) -> PhantomData<MergeMode> { it } };

// tidewire_core::tree::MergeOperation
use tidewire_core::tree::MergeOperation as _;
const _: () = { fn build(it: MergeOperation) { let _: MergeOperation = MergeOperation::Increment(crate::any::<i64>()); } };
const _: () = { fn build(it: MergeOperation) { let _: MergeOperation = MergeOperation::IncrementFloat(crate::any::<f64>()); } };
const _: () = { fn build(it: MergeOperation) { let _: MergeOperation = MergeOperation::IncrementField(crate::any::<Bytes>(), crate::any::<i64>()); } };
const _: () = { fn build(it: MergeOperation) { let _: MergeOperation = MergeOperation::IncrementFieldFloat(crate::any::<Bytes>(), crate::any::<f64>()); } };
const _: () = { fn build(it: MergeOperation) { let _: MergeOperation = MergeOperation::IncrementScore(crate::any::<Bytes>(), crate::any::<f64>()); } };
const _: () = { fn build(it: MergeOperation) { let _: MergeOperation = MergeOperation::Add(crate::any::<Vec<Bytes>>()); } };
const _: () = { fn build(it: MergeOperation) { let _: MergeOperation = MergeOperation::Remove(crate::any::<Vec<Bytes>>()); } };
const _: () = { fn build(it: MergeOperation) { let _: MergeOperation = MergeOperation::RemoveFrom(crate::any::<ValueType>(), crate::any::<Vec<Bytes>>()); } };
const _: () = { fn build(it: MergeOperation) { let _: MergeOperation = MergeOperation::SetFields(crate::any::<Vec<(Bytes, Bytes)>>()); } };
const _: () = { fn build(it: MergeOperation) { let _: MergeOperation = MergeOperation::SetScores(crate::any::<Vec<(Bytes, f64)>>()); } };
const _: () = { fn build(it: MergeOperation) { let _: MergeOperation = MergeOperation::SetItems(crate::any::<Vec<(Bytes, Bytes)>>()); } };
const _: () = { fn build(it: MergeOperation) { let _: MergeOperation = MergeOperation::Push(crate::any::<ListEnd>(), crate::any::<Vec<Bytes>>()); } };
const _: () = { fn build(it: MergeOperation) { let _: MergeOperation = MergeOperation::Pop(crate::any::<ListEnd>(), crate::any::<usize>()); } };
const _: () = { fn build(it: MergeOperation) { let _: MergeOperation = MergeOperation::Expire(crate::any::<Duration>()); } };
const _: () = { fn build(it: MergeOperation) { let _: MergeOperation = MergeOperation::ExpireAt(crate::any::<u64>()); } };
const _: () = { fn build(it: MergeOperation) { let _: MergeOperation = MergeOperation::Persist; } };

// tidewire_core::tree::MergedChange
use tidewire_core::tree::MergedChange as _;
const _: () = { fn field(it: MergedChange) { let _: &ValueType = &it.value_type; } };
const _: () = { fn field(it: MergedChange) { let _: &Bytes = &it.key; } };
const _: () = { fn field(it: MergedChange) { let _: &Option<Bytes> = &it.element; } };
const _: () = { fn field(it: MergedChange) { let _: &Option<String> = &it.increment; } };
const _: () = { fn field(it: MergedChange) { let _: &Option<u64> = &it.collection_deadline_ms; } };
const _: () = { fn field(it: MergedChange) { let _: &bool = &it.is_redis_stream; } };
const _: () = { fn new(value_type: ValueType, key: Bytes, element: Option<Bytes>) -> MergedChange { <MergedChange>::new(value_type, key, element) } };
const _: () = { fn has_long_element<'it>(it: &'it MergedChange) -> bool { <MergedChange>::has_long_element(it) } };
const _: () = { fn joined_key<'it>(it: &'it MergedChange) -> Bytes { <MergedChange>::joined_key(it) } };

// tidewire_core::tree::NamedChanges
use tidewire_core::tree::NamedChanges as _;
const _: () = { fn next<'it>(it: &'it mut NamedChanges) -> Result<Event, tidewire_core::error::Error> { crate::sent(<NamedChanges>::next(it)) } };
const _: () = { fn position<'it>(it: &'it NamedChanges) -> &'it ReadPosition { <NamedChanges>::position(it) } };
const _: () = { fn dependencies<'it>(it: &'it NamedChanges) -> Option<VersionVector> { <NamedChanges>::dependencies(it) } };
const _: () = { async fn acknowledge<'it>(it: &'it NamedChanges) -> Result<(), tidewire_core::error::Error> { <NamedChanges>::acknowledge(it).await } };

// tidewire_core::tree::NamedStart
use tidewire_core::tree::NamedStart as _;
const _: () = { fn exhaustive(it: NamedStart) { match it { NamedStart::Acknowledged { .. } => {} NamedStart::Behind { .. } => {} NamedStart::Anew { .. } => {} } } };
const _: () = { fn build(it: NamedStart) { let _: NamedStart = NamedStart::Acknowledged; } };
const _: () = { fn build(it: NamedStart) { let _: NamedStart = NamedStart::Behind(crate::any::<ReadPosition>()); } };
const _: () = { fn build(it: NamedStart) { let _: NamedStart = NamedStart::Anew(crate::any::<Start>()); } };

// tidewire_core::tree::Number
use tidewire_core::tree::Number as _;
const _: () = { fn exhaustive(it: Number) { match it { Number::Integer { .. } => {} Number::Float { .. } => {} } } };
const _: () = { fn build(it: Number) { let _: Number = Number::Integer(crate::any::<i128>()); } };
const _: () = { fn build(it: Number) { let _: Number = Number::Float(crate::any::<f64>()); } };
const _: () = { fn parse_integer(text: &[u8]) -> Option<i64> { <Number>::parse_integer(text) } };
const _: () = { fn parse(text: &[u8]) -> Option<Number> { <Number>::parse(text) } };
const _: () = { fn to_f64(it: Number) -> f64 { <Number>::to_f64(it) } };

// tidewire_core::tree::ObservedWrite
use tidewire_core::tree::ObservedWrite as _;
const _: () = { fn field<'a>(it: ObservedWrite<'a>) { let _: &RecordView<'a> = &it.record; } };
const _: () = { fn field<'a>(it: ObservedWrite<'a>) { let _: &Version = &it.version; } };
const _: () = { fn field<'a>(it: ObservedWrite<'a>) { let _: &Lsn = &it.lsn; } };
const _: () = { fn field<'a>(it: ObservedWrite<'a>) { let _: &bool = &it.local; } };
const _: () = { fn field<'a>(it: ObservedWrite<'a>) { let _: &Option<&'a MergedChange> = &it.merged; } };
const _: () = { fn build<'a>(it: ObservedWrite<'a>) { let _: ObservedWrite<'a> = ObservedWrite { record: crate::any::<RecordView<'a>>(), version: crate::any::<Version>(), lsn: crate::any::<Lsn>(), local: crate::any::<bool>(), merged: crate::any::<Option<&'a MergedChange>>() }; } };

// tidewire_core::tree::Observer
use tidewire_core::tree::Observer as _;
const _: () = { fn object(_: &dyn Observer) {} };
const _: () = { fn has<This: ?Sized + Send + Sync + 'static>() {} fn supertraits<This: ?Sized + Observer>() { has::<This>() } };
const _: () = { fn applied<'it, This: ?Sized + Observer>(it: &'it This, write: &ObservedWrite<'_>) { <This as Observer>::applied(it, write) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl Observer for Own {
    fn applied(self: &Self, _: &ObservedWrite<'_>) { crate::any() }
} };
use tidewire_core::tree::Observing as _;

// tidewire_core::tree::Operation
use tidewire_core::tree::Operation as _;
const _: () = { fn exhaustive(it: Operation) { match it { Operation::Set { .. } => {} Operation::SetWith { .. } => {} Operation::Delete { .. } => {} } } };
const _: () = { fn build(it: Operation) { let _: Operation = Operation::Set(crate::any::<Bytes>(), crate::any::<Bytes>()); } };
const _: () = { fn build(it: Operation) { let _: Operation = Operation::SetWith(crate::any::<Bytes>(), crate::any::<Bytes>(), crate::any::<PutOptions>()); } };
const _: () = { fn build(it: Operation) { let _: Operation = Operation::Delete(crate::any::<Bytes>()); } };

// tidewire_core::tree::OperationError
use tidewire_core::tree::OperationError as _;
const _: () = { fn exhaustive(it: OperationError) { match it { OperationError::WrongType { .. } => {} OperationError::NotAnInteger { .. } => {} OperationError::NotAFloat { .. } => {} OperationError::Overflow { .. } => {} OperationError::TooLarge { .. } => {} OperationError::OutOfMemory { .. } => {} OperationError::Rejected { .. } => {} } } };
const _: () = { fn build(it: OperationError) { let _: OperationError = OperationError::WrongType(crate::any::<ValueType>()); } };
const _: () = { fn build(it: OperationError) { let _: OperationError = OperationError::NotAnInteger; } };
const _: () = { fn build(it: OperationError) { let _: OperationError = OperationError::NotAFloat; } };
const _: () = { fn build(it: OperationError) { let _: OperationError = OperationError::Overflow; } };
const _: () = { fn build(it: OperationError) { let _: OperationError = OperationError::TooLarge(crate::any::<tidewire_core::error::Error>()); } };
const _: () = { fn build(it: OperationError) { let _: OperationError = OperationError::OutOfMemory(crate::any::<tidewire_core::error::Error>()); } };
const _: () = { fn build(it: OperationError) { let _: OperationError = OperationError::Rejected(crate::any::<tidewire_core::error::Error>()); } };

// tidewire_core::tree::OriginStability
use tidewire_core::tree::OriginStability as _;
const _: () = { fn field(it: OriginStability) { let _: &String = &it.origin; } };
const _: () = { fn field(it: OriginStability) { let _: &Hlc = &it.stable; } };
const _: () = { fn field(it: OriginStability) { let _: &Option<ClusterId> = &it.held_by; } };
const _: () = { fn field(it: OriginStability) { let _: &Duration = &it.age; } };
const _: () = { fn field(it: OriginStability) { let _: &Duration = &it.unconfirmed_age; } };

// tidewire_core::tree::Outcome
use tidewire_core::tree::Outcome as _;
const _: () = { fn build(it: Outcome) { let _: Outcome = Outcome::Ack; } };
const _: () = { fn build(it: Outcome) { let _: Outcome = Outcome::Release; } };
const _: () = { fn build(it: Outcome) { let _: Outcome = Outcome::Retry { error: crate::any::<String>(), after: crate::any::<Option<Duration>>() }; } };
const _: () = { fn build(it: Outcome) { let _: Outcome = Outcome::DeadLetter(crate::any::<String>()); } };
const _: () = { fn failed(error: impl Into<String>) -> Outcome { <Outcome>::failed(error) } };

// tidewire_core::tree::Page
use tidewire_core::tree::Page as _;
const _: () = { fn field(it: tidewire_core::tree::Page) { let _: &Vec<Row> = &it.rows; } };
const _: () = { fn field(it: tidewire_core::tree::Page) { let _: &bool = &it.more; } };
const _: () = { fn field(it: tidewire_core::tree::Page) { let _: &ReadPosition = &it.position; } };
const _: () = { fn build(it: tidewire_core::tree::Page) { let _: tidewire_core::tree::Page = tidewire_core::tree::Page { rows: crate::any::<Vec<Row>>(), more: crate::any::<bool>(), position: crate::any::<ReadPosition>() }; } };

// tidewire_core::tree::Parking
use tidewire_core::tree::Parking as _;
const _: () = { fn field(it: Parking) { let _: &u64 = &it.bytes; } };
const _: () = { fn field(it: Parking) { let _: &u64 = &it.most_bytes; } };
const _: () = { fn field(it: Parking) { let _: &BTreeMap<OriginTag, u64> = &it.counts; } };
const _: () = { fn build(it: Parking) { let _: Parking = Parking { bytes: crate::any::<u64>(), most_bytes: crate::any::<u64>(), counts: crate::any::<BTreeMap<OriginTag, u64>>() }; } };

// tidewire_core::tree::PartialSeed
use tidewire_core::tree::PartialSeed as _;
const _: () = { fn field(it: PartialSeed) { let _: &ClusterId = &it.sender; } };
const _: () = { fn field(it: PartialSeed) { let _: &ResumePoint = &it.point; } };
const _: () = { fn build(it: PartialSeed) { let _: PartialSeed = PartialSeed { sender: crate::any::<ClusterId>(), point: crate::any::<ResumePoint>() }; } };

// tidewire_core::tree::PartitionPage
use tidewire_core::tree::PartitionPage as _;
const _: () = { fn field(it: PartitionPage) { let _: &Selection = &it.records; } };
const _: () = { fn field(it: PartitionPage) { let _: &Offset = &it.next; } };
const _: () = { fn build(it: PartitionPage) { let _: PartitionPage = PartitionPage { records: crate::any::<Selection>(), next: crate::any::<Offset>() }; } };

// tidewire_core::tree::Pipeline
use tidewire_core::tree::Pipeline as _;
const _: () = { fn object(_: &dyn Pipeline) {} };
const _: () = { fn has<This: ?Sized + Any + Send>() {} fn supertraits<This: ?Sized + Pipeline>() { has::<This>() } };
const _: () = { fn steps<'it, This: ?Sized + Pipeline>(it: &'it This) -> usize { <This as Pipeline>::steps(it) } };
const _: () = { fn bytes<'it, This: ?Sized + Pipeline>(it: &'it This) -> usize { <This as Pipeline>::bytes(it) } };
const _: () = { fn may_wait<'it, This: ?Sized + Pipeline>(it: &'it This) -> bool { <This as Pipeline>::may_wait(it) } };
const _: () = { fn decide<'it, This: ?Sized + Pipeline>(it: &'it mut This, step: usize, transaction: &mut Transaction<'_>) -> Result<(), tidewire_core::error::Error> { <This as Pipeline>::decide(it, step, transaction) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl Pipeline for Own {
    fn steps(self: &Self) -> usize { crate::any() }
    fn bytes(self: &Self) -> usize { crate::any() }
    fn decide(self: &mut Self, _: usize, _: &mut Transaction<'_>) -> Result<(), tidewire_core::error::Error> { crate::any() }
} };

// tidewire_core::tree::Prefer
use tidewire_core::tree::Prefer as _;
const _: () = { fn exhaustive(it: Prefer) { match it { Prefer::Here { .. } => {} Prefer::There { .. } => {} } } };
const _: () = { fn build(it: Prefer) { let _: Prefer = Prefer::Here; } };
const _: () = { fn build(it: Prefer) { let _: Prefer = Prefer::There; } };

// tidewire_core::tree::Progress
use tidewire_core::tree::Progress as _;
const _: () = { fn field(it: Progress) { let _: &VersionVector = &it.frontier; } };
const _: () = { fn field(it: Progress) { let _: &Watermarks = &it.watermarks; } };
const _: () = { fn field(it: Progress) { let _: &Hlc = &it.reaped; } };
const _: () = { fn build(it: Progress) { let _: Progress = Progress { frontier: crate::any::<VersionVector>(), watermarks: crate::any::<Watermarks>(), reaped: crate::any::<Hlc>() }; } };

// tidewire_core::tree::PutOptions
use tidewire_core::tree::PutOptions as _;
const _: () = { fn field(it: PutOptions) { let _: &Option<Duration> = &it.ttl; } };
const _: () = { fn build(it: PutOptions) { let _: PutOptions = PutOptions { ttl: crate::any::<Option<Duration>>() }; } };
const _: () = { fn ttl(ttl: Duration) -> PutOptions { <PutOptions>::ttl(ttl) } };

// tidewire_core::tree::RangeSum
use tidewire_core::tree::RangeSum as _;
const _: () = { fn field(it: RangeSum) { let _: &u128 = &it.sum; } };
const _: () = { fn field(it: RangeSum) { let _: &u32 = &it.count; } };
const _: () = { fn build(it: RangeSum) { let _: RangeSum = RangeSum { sum: crate::any::<u128>(), count: crate::any::<u32>() }; } };

// tidewire_core::tree::RangeSums
use tidewire_core::tree::RangeSums as _;
const _: () = { fn field(it: RangeSums) { let _: &Interest = &it.interest; } };
const _: () = { fn field(it: RangeSums) { let _: &Vec<RangeSum> = &it.sums; } };
const _: () = { fn build(it: RangeSums) { let _: RangeSums = RangeSums { interest: crate::any::<Interest>(), sums: crate::any::<Vec<RangeSum>>() }; } };

// tidewire_core::tree::Reach
use tidewire_core::tree::Reach as _;
const _: () = { fn field(it: Reach) { let _: &VersionVector = &it.frontier; } };
const _: () = { fn field(it: Reach) { let _: &VersionVector = &it.claimed; } };
const _: () = { fn field(it: Reach) { let _: &Hlc = &it.reaped; } };
const _: () = { fn field(it: Reach) { let _: &u64 = &it.clock_ms; } };
const _: () = { fn field(it: Reach) { let _: &Bytes = &it.dropped; } };
const _: () = { fn build(it: Reach) { let _: Reach = Reach { frontier: crate::any::<VersionVector>(), claimed: crate::any::<VersionVector>(), reaped: crate::any::<Hlc>(), clock_ms: crate::any::<u64>(), dropped: crate::any::<Bytes>() }; } };

// tidewire_core::tree::ReadPosition
use tidewire_core::tree::ReadPosition as _;
const _: () = { fn reaches<'it>(it: &'it ReadPosition, other: &ReadPosition) -> bool { <ReadPosition>::reaches(it, other) } };
const _: () = { fn is_within_rows<'it>(it: &'it ReadPosition) -> bool { <ReadPosition>::is_within_rows(it) } };

// tidewire_core::tree::ReadyGroup
use tidewire_core::tree::ReadyGroup as _;
const _: () = { fn same(it: PhantomData<tidewire_core::tree::ReadyGroup>) -> PhantomData<ReadyGroup> { it } };

// tidewire_core::tree::ReapHold
use tidewire_core::tree::ReapHold as _;
const _: () = { fn exhaustive(it: ReapHold) { match it { ReapHold::Undeclared { .. } => {} ReapHold::Origin { .. } => {} ReapHold::Consumer { .. } => {} ReapHold::Unheard { .. } => {} ReapHold::Unfilled { .. } => {} ReapHold::Seed { .. } => {} ReapHold::Reading { .. } => {} ReapHold::Parked { .. } => {} ReapHold::Age { .. } => {} } } };
const _: () = { fn build(it: ReapHold) { let _: ReapHold = ReapHold::Undeclared; } };
const _: () = { fn build(it: ReapHold) { let _: ReapHold = ReapHold::Origin(crate::any::<ClusterId>()); } };
const _: () = { fn build(it: ReapHold) { let _: ReapHold = ReapHold::Consumer(crate::any::<String>()); } };
const _: () = { fn build(it: ReapHold) { let _: ReapHold = ReapHold::Unheard(crate::any::<String>()); } };
const _: () = { fn build(it: ReapHold) { let _: ReapHold = ReapHold::Unfilled(crate::any::<String>()); } };
const _: () = { fn build(it: ReapHold) { let _: ReapHold = ReapHold::Seed; } };
const _: () = { fn build(it: ReapHold) { let _: ReapHold = ReapHold::Reading; } };
const _: () = { fn build(it: ReapHold) { let _: ReapHold = ReapHold::Parked; } };
const _: () = { fn build(it: ReapHold) { let _: ReapHold = ReapHold::Age; } };

// tidewire_core::tree::ReapReport
use tidewire_core::tree::ReapReport as _;
const _: () = { fn field(it: ReapReport) { let _: &Hlc = &it.reaped; } };
const _: () = { fn field(it: ReapReport) { let _: &Graves = &it.gone; } };
const _: () = { fn field(it: ReapReport) { let _: &Graves = &it.left; } };
const _: () = { fn field(it: ReapReport) { let _: &ReapHold = &it.held_by; } };
const _: () = { fn field(it: ReapReport) { let _: &Hlc = &it.complete; } };
const _: () = { fn field(it: ReapReport) { let _: &u64 = &it.removed_contributions; } };
const _: () = { fn field(it: ReapReport) { let _: &Vec<ClusterId> = &it.awaited; } };
const _: () = { fn field(it: ReapReport) { let _: &bool = &it.has_open_removals; } };
const _: () = { fn build(it: ReapReport) { let _: ReapReport = ReapReport { reaped: crate::any::<Hlc>(), gone: crate::any::<Graves>(), left: crate::any::<Graves>(), held_by: crate::any::<ReapHold>(), complete: crate::any::<Hlc>(), removed_contributions: crate::any::<u64>(), awaited: crate::any::<Vec<ClusterId>>(), has_open_removals: crate::any::<bool>() }; } };

// tidewire_core::tree::ReapTerms
use tidewire_core::tree::ReapTerms as _;
const _: () = { fn field(it: ReapTerms) { let _: &bool = &it.dry_run; } };
const _: () = { fn field(it: ReapTerms) { let _: &Lsn = &it.acknowledged; } };
const _: () = { fn field(it: ReapTerms) { let _: &Option<String> = &it.slowest; } };
const _: () = { fn field(it: ReapTerms) { let _: &Option<String> = &it.unheard; } };
const _: () = { fn field(it: ReapTerms) { let _: &Option<SeedNumber> = &it.filled; } };
const _: () = { fn field(it: ReapTerms) { let _: &Option<String> = &it.unfilled; } };
const _: () = { fn field(it: ReapTerms) { let _: &Option<(String, u64)> = &it.expiry_mark; } };
const _: () = { fn build(it: ReapTerms) { let _: ReapTerms = ReapTerms { dry_run: crate::any::<bool>(), acknowledged: crate::any::<Lsn>(), slowest: crate::any::<Option<String>>(), unheard: crate::any::<Option<String>>(), filled: crate::any::<Option<SeedNumber>>(), unfilled: crate::any::<Option<String>>(), expiry_mark: crate::any::<Option<(String, u64)>>() }; } };

// tidewire_core::tree::RepairOptions
use tidewire_core::tree::RepairOptions as _;
const _: () = { fn field(it: RepairOptions) { let _: &bool = &it.dry_run; } };
const _: () = { fn field(it: RepairOptions) { let _: &Option<Prefer> = &it.prefer; } };
const _: () = { fn field(it: RepairOptions) { let _: &bool = &it.force; } };
const _: () = { fn build(it: RepairOptions) { let _: RepairOptions = RepairOptions { dry_run: crate::any::<bool>(), prefer: crate::any::<Option<Prefer>>(), force: crate::any::<bool>() }; } };

// tidewire_core::tree::RepairOutcome
use tidewire_core::tree::RepairOutcome as _;
const _: () = { fn build(it: RepairOutcome) { let _: RepairOutcome = RepairOutcome::Repaired; } };
const _: () = { fn build(it: RepairOutcome) { let _: RepairOutcome = RepairOutcome::Superseded; } };
const _: () = { fn build(it: RepairOutcome) { let _: RepairOutcome = RepairOutcome::InFlight; } };
const _: () = { fn build(it: RepairOutcome) { let _: RepairOutcome = RepairOutcome::RepairPeer; } };
const _: () = { fn build(it: RepairOutcome) { let _: RepairOutcome = RepairOutcome::NeedsPreference; } };
const _: () = { fn build(it: RepairOutcome) { let _: RepairOutcome = RepairOutcome::Kept; } };
const _: () = { fn build(it: RepairOutcome) { let _: RepairOutcome = RepairOutcome::DeadLetter; } };
const _: () = { fn build(it: RepairOutcome) { let _: RepairOutcome = RepairOutcome::NotPermitted; } };
const _: () = { fn build(it: RepairOutcome) { let _: RepairOutcome = RepairOutcome::Refused; } };
const _: () = { const fn name(it: RepairOutcome) -> &'static str { <RepairOutcome>::name(it) } };

// tidewire_core::tree::RepairReport
use tidewire_core::tree::RepairReport as _;
const _: () = { fn field(it: RepairReport) { let _: &u64 = &it.compared; } };
const _: () = { fn field(it: RepairReport) { let _: &Vec<KeyRepair> = &it.keys; } };
const _: () = { fn field(it: RepairReport) { let _: &u64 = &it.left_out; } };
const _: () = { fn field(it: RepairReport) { let _: &bool = &it.dry_run; } };
const _: () = { fn field(it: RepairReport) { let _: &Interest = &it.interest; } };
const _: () = { fn count<'it>(it: &'it RepairReport, outcome: RepairOutcome) -> usize { <RepairReport>::count(it, outcome) } };
const _: () = { fn remaining<'it>(it: &'it RepairReport) -> usize { <RepairReport>::remaining(it) } };

// tidewire_core::tree::ReplayMonitor
use tidewire_core::tree::ReplayMonitor as _;
const _: () = { fn metrics<'it>(it: &'it ReplayMonitor) -> &'it Metrics { <ReplayMonitor>::metrics(it) } };
const _: () = { fn interrupt<'it>(it: &'it ReplayMonitor) { <ReplayMonitor>::interrupt(it) } };

// tidewire_core::tree::Replica
use tidewire_core::tree::Replica as _;
const _: () = { fn object(_: &dyn Replica) {} };
const _: () = { fn has<This: ?Sized + Send + Sync>() {} fn supertraits<This: ?Sized + Replica>() { has::<This>() } };
const _: () = { fn site<'it, This: ?Sized + Replica>(it: &'it This) -> &'it ClusterId { <This as Replica>::site(it) } };
const _: () = { fn round_trip<'it, This: ?Sized + Replica>(it: &'it This) -> Duration { <This as Replica>::round_trip(it) } };
const _: () = { fn range_sums<'life0, 'life1, 'async_trait, This: ?Sized + Replica>(it: &'life0 This, terms: &'life1 SumTerms) -> Pin<Box<dyn Future<Output = Result<RangeSums, tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as Replica>::range_sums(it, terms) } };
const _: () = { fn list_ranges<'life0, 'life1, 'life2, 'async_trait, This: ?Sized + Replica>(it: &'life0 This, terms: &'life1 SumTerms, ranges: &'life2 BTreeSet<u32>) -> Pin<Box<dyn Future<Output = Result<Listing, tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { <This as Replica>::list_ranges(it, terms, ranges) } };
const _: () = { fn check_repair_support<'it, This: ?Sized + Replica>(it: &'it This) -> Result<(), tidewire_core::error::Error> { <This as Replica>::check_repair_support(it) } };
const _: () = { fn list_keys<'life0, 'life1, 'life2, 'async_trait, This: ?Sized + Replica>(it: &'life0 This, arg1: &'life1 SumTerms, keys: &'life2 [Bytes]) -> Pin<Box<dyn Future<Output = Result<Listing, tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { <This as Replica>::list_keys(it, arg1, keys) } };
const _: () = { fn append<'life0, 'life1, 'life2, 'async_trait, This: ?Sized + Replica>(it: &'life0 This, path: &'life1 str, append: &'life2 Append) -> Pin<Box<dyn Future<Output = Result<Appended, tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { <This as Replica>::append(it, path, append) } };
const _: () = { fn check_consumer_support<'it, This: ?Sized + Replica>(it: &'it This) -> Result<(), tidewire_core::error::Error> { <This as Replica>::check_consumer_support(it) } };
const _: () = { fn call_consumer<'life0, 'async_trait, This: ?Sized + Replica>(it: &'life0 This, call: Bytes) -> Pin<Box<dyn Future<Output = Result<Bytes, tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as Replica>::call_consumer(it, call) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl Replica for Own {
    fn site(self: &Self) -> &ClusterId { crate::any() }
    fn range_sums<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 SumTerms) -> Pin<Box<dyn Future<Output = Result<RangeSums, tidewire_core::error::Error>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { crate::any() }
    fn list_ranges<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 SumTerms, _: &'life2 BTreeSet<u32>) -> Pin<Box<dyn Future<Output = Result<Listing, tidewire_core::error::Error>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { crate::any() }
} };

// tidewire_core::tree::ResumePoint
use tidewire_core::tree::ResumePoint as _;
const _: () = { fn field(it: ResumePoint) { let _: &u64 = &it.bytes; } };
const _: () = { fn field(it: ResumePoint) { let _: &Bytes = &it.token; } };
const _: () = { fn build(it: ResumePoint) { let _: ResumePoint = ResumePoint { bytes: crate::any::<u64>(), token: crate::any::<Bytes>() }; } };
const _: () = { fn constant() { let _: usize = <ResumePoint>::MAX_TOKEN_BYTES; } };

// tidewire_core::tree::Row
use tidewire_core::tree::Row as _;
const _: () = { fn field(it: Row) { let _: &Bytes = &it.key; } };
const _: () = { fn field(it: Row) { let _: &Bytes = &it.value; } };
const _: () = { fn field(it: Row) { let _: &Version = &it.version; } };
const _: () = { fn field(it: Row) { let _: &Option<u64> = &it.deadline_ms; } };
const _: () = { fn build(it: Row) { let _: Row = Row { key: crate::any::<Bytes>(), value: crate::any::<Bytes>(), version: crate::any::<Version>(), deadline_ms: crate::any::<Option<u64>>() }; } };

// tidewire_core::tree::SEED_PIECE_BYTES
use tidewire_core::tree::SEED_PIECE_BYTES as _;
const _: usize = tidewire_core::tree::SEED_PIECE_BYTES;

// tidewire_core::tree::Saga
use tidewire_core::tree::Saga as _;
const _: () = { fn commit<'it>(it: &'it Saga) -> Result<SagaInfo, tidewire_core::error::Error> { crate::sent(<Saga>::commit(it)) } };
const _: () = { fn commit_steps<'it>(it: &'it Saga, steps: usize) -> Result<SagaInfo, tidewire_core::error::Error> { crate::sent(<Saga>::commit_steps(it, steps)) } };
const _: () = { fn abort<'it>(it: &'it Saga) -> Result<SagaInfo, tidewire_core::error::Error> { crate::sent(<Saga>::abort(it)) } };
const _: () = { fn name<'it>(it: &'it Saga) -> &'it str { <Saga>::name(it) } };
const _: () = { fn info<'it>(it: &'it Saga) -> Result<SagaInfo, tidewire_core::error::Error> { <Saga>::info(it) } };
const _: () = { fn prepare<'it, N: Into<String> + Send + Sync>(it: &'it Saga, step: &str, parts: impl IntoIterator<Item = (N, tidewire_core::tree::Batch)> + Send + Sync) -> Result<SagaInfo, tidewire_core::error::Error> { crate::sent(<Saga>::prepare::<N>(it, step, parts)) } };

// tidewire_core::tree::SagaInfo
use tidewire_core::tree::SagaInfo as _;
const _: () = { fn field(it: SagaInfo) { let _: &String = &it.name; } };
const _: () = { fn field(it: SagaInfo) { let _: &String = &it.site; } };
const _: () = { fn field(it: SagaInfo) { let _: &SagaState = &it.state; } };
const _: () = { fn field(it: SagaInfo) { let _: &u64 = &it.deadline_ms; } };
const _: () = { fn field(it: SagaInfo) { let _: &Vec<String> = &it.trees; } };
const _: () = { fn field(it: SagaInfo) { let _: &Vec<String> = &it.steps; } };
const _: () = { fn field(it: SagaInfo) { let _: &Version = &it.version; } };

// tidewire_core::tree::SagaState
use tidewire_core::tree::SagaState as _;
const _: () = { fn build(it: SagaState) { let _: SagaState = SagaState::Open; } };
const _: () = { fn build(it: SagaState) { let _: SagaState = SagaState::Committed; } };
const _: () = { fn build(it: SagaState) { let _: SagaState = SagaState::Aborted; } };
const _: () = { fn build(it: SagaState) { let _: SagaState = SagaState::Expired; } };
const _: () = { const fn name(it: SagaState) -> &'static str { <SagaState>::name(it) } };

// tidewire_core::tree::SeedLack
use tidewire_core::tree::SeedLack as _;
const _: () = { fn field(it: SeedLack) { let _: &String = &it.giver; } };
const _: () = { fn field(it: SeedLack) { let _: &String = &it.origin; } };
const _: () = { fn field(it: SeedLack) { let _: &PartitionId = &it.partition; } };
const _: () = { fn field(it: SeedLack) { let _: &Offset = &it.owed; } };
const _: () = { fn field(it: SeedLack) { let _: &Offset = &it.there; } };
const _: () = { fn field(it: SeedLack) { let _: &u64 = &it.since_ms; } };
const _: () = { fn build(it: SeedLack) { let _: SeedLack = SeedLack { giver: crate::any::<String>(), origin: crate::any::<String>(), partition: crate::any::<PartitionId>(), owed: crate::any::<Offset>(), there: crate::any::<Offset>(), since_ms: crate::any::<u64>() }; } };

// tidewire_core::tree::SeedPartners
use tidewire_core::tree::SeedPartners as _;
const _: () = { fn field(it: SeedPartners) { let _: &BTreeSet<TreeTag> = &it.trees; } };
const _: () = { fn field(it: SeedPartners) { let _: &VersionVector = &it.partially_seeded; } };
const _: () = { fn build(it: SeedPartners) { let _: SeedPartners = SeedPartners { trees: crate::any::<BTreeSet<TreeTag>>(), partially_seeded: crate::any::<VersionVector>() }; } };
const _: () = { fn constant() { let _: usize = <SeedPartners>::MAX_TREES; } };

// tidewire_core::tree::SeedPin
use tidewire_core::tree::SeedPin as _;
const _: () = { fn same(it: PhantomData<tidewire_core::tree::SeedPin>) -> PhantomData<Arc<dyn Any + Send + Sync>> { it } };

// tidewire_core::tree::SeedReader
use tidewire_core::tree::SeedReader as _;
const _: () = { fn object(_: &dyn SeedReader) {} };
const _: () = { fn has<This: ?Sized + Send>() {} fn supertraits<This: ?Sized + SeedReader>() { has::<This>() } };
const _: () = { fn position<'it, This: ?Sized + SeedReader>(it: &'it This) -> Cursor { <This as SeedReader>::position(it) } };
const _: () = { fn origins<'it, This: ?Sized + SeedReader>(it: &'it This) -> Vec<(ClusterId, Incarnation)> { <This as SeedReader>::origins(it) } };
const _: () = { fn dropped<'it, This: ?Sized + SeedReader>(it: &'it This) -> Bytes { <This as SeedReader>::dropped(it) } };
const _: () = { fn partners<'it, This: ?Sized + SeedReader>(it: &'it This) -> SeedPartners { <This as SeedReader>::partners(it) } };
const _: () = { fn finished_at<'it, This: ?Sized + SeedReader>(it: &'it This) -> Hlc { <This as SeedReader>::finished_at(it) } };
const _: () = { fn resumed_bytes<'it, This: ?Sized + SeedReader>(it: &'it This) -> u64 { <This as SeedReader>::resumed_bytes(it) } };
const _: () = { fn take_resume_point<'it, This: ?Sized + SeedReader>(it: &'it mut This) -> Option<ResumePoint> { <This as SeedReader>::take_resume_point(it) } };
const _: () = { fn pin<'it, This: ?Sized + SeedReader>(it: &'it This) -> Option<SeedPin> { <This as SeedReader>::pin(it) } };
const _: () = { fn next<'life0, 'async_trait, This: ?Sized + SeedReader>(it: &'life0 mut This) -> Pin<Box<dyn Future<Output = Result<Option<Bytes>, tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as SeedReader>::next(it) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl SeedReader for Own {
    fn position(self: &Self) -> Cursor { crate::any() }
    fn origins(self: &Self) -> Vec<(ClusterId, Incarnation)> { crate::any() }
    fn next<'life0, 'async_trait>(self: &'life0 mut Self) -> Pin<Box<dyn Future<Output = Result<Option<Bytes>, tidewire_core::error::Error>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
} };

// tidewire_core::tree::SeedWish
use tidewire_core::tree::SeedWish as _;
const _: () = { fn field(it: SeedWish) { let _: &Option<ClusterId> = &it.from; } };
const _: () = { fn build(it: SeedWish) { let _: SeedWish = SeedWish { from: crate::any::<Option<ClusterId>>() }; } };

// tidewire_core::tree::SkippedItem
use tidewire_core::tree::SkippedItem as _;
const _: () = { fn field(it: SkippedItem) { let _: &String = &it.stream; } };
const _: () = { fn field(it: SkippedItem) { let _: &StreamPosition = &it.position; } };
const _: () = { fn field(it: SkippedItem) { let _: &String = &it.reason; } };
const _: () = { fn field(it: SkippedItem) { let _: &u64 = &it.at_ms; } };

// tidewire_core::tree::SnapshotInfo
use tidewire_core::tree::SnapshotInfo as _;
const _: () = { fn field(it: SnapshotInfo) { let _: &u64 = &it.number; } };
const _: () = { fn field(it: SnapshotInfo) { let _: &Lsn = &it.covered; } };
const _: () = { fn field(it: SnapshotInfo) { let _: &Lsn = &it.end; } };
const _: () = { fn field(it: SnapshotInfo) { let _: &u64 = &it.entries; } };
const _: () = { fn field(it: SnapshotInfo) { let _: &u64 = &it.bytes; } };
const _: () = { fn field(it: SnapshotInfo) { let _: &u64 = &it.written_ms; } };
const _: () = { fn build(it: SnapshotInfo) { let _: SnapshotInfo = SnapshotInfo { number: crate::any::<u64>(), covered: crate::any::<Lsn>(), end: crate::any::<Lsn>(), entries: crate::any::<u64>(), bytes: crate::any::<u64>(), written_ms: crate::any::<u64>() }; } };

// tidewire_core::tree::SnapshotReport
use tidewire_core::tree::SnapshotReport as _;
const _: () = { fn field(it: SnapshotReport) { let _: &SnapshotInfo = &it.snapshot; } };
const _: () = { fn field(it: SnapshotReport) { let _: &PathBuf = &it.path; } };
const _: () = { fn field(it: SnapshotReport) { let _: &Duration = &it.took; } };
const _: () = { fn build(it: SnapshotReport) { let _: SnapshotReport = SnapshotReport { snapshot: crate::any::<SnapshotInfo>(), path: crate::any::<PathBuf>(), took: crate::any::<Duration>() }; } };

// tidewire_core::tree::SnapshotTriggers
use tidewire_core::tree::SnapshotTriggers as _;
const _: () = { fn field(it: SnapshotTriggers) { let _: &Option<Duration> = &it.interval; } };
const _: () = { fn field(it: SnapshotTriggers) { let _: &Option<u64> = &it.records; } };
const _: () = { fn build(it: SnapshotTriggers) { let _: SnapshotTriggers = SnapshotTriggers { interval: crate::any::<Option<Duration>>(), records: crate::any::<Option<u64>>() }; } };

// tidewire_core::tree::Source
use tidewire_core::tree::Source as _;
const _: () = { fn stream(path: impl Into<String>) -> Source { <Source>::stream(path) } };
const _: () = { fn streams(paths: impl IntoIterator<Item = String>) -> Source { <Source>::streams(paths) } };
const _: () = { fn pattern(pattern: impl Into<String>) -> Source { <Source>::pattern(pattern) } };
const _: () = { fn home(it: Source, site: impl Into<String>) -> Source { <Source>::home(it, site) } };
const _: () = { fn from_now(it: Source) -> Source { <Source>::from_now(it) } };
const _: () = { fn shared(it: Source) -> Source { <Source>::shared(it) } };
const _: () = { fn is_shared<'it>(it: &'it Source) -> bool { <Source>::is_shared(it) } };
const _: () = { fn retry_forever(it: Source) -> Source { <Source>::retry_forever(it) } };
const _: () = { fn retries_forever<'it>(it: &'it Source) -> bool { <Source>::retries_forever(it) } };
const _: () = { fn webhook_url<'it>(it: &'it Source) -> Option<&'it str> { <Source>::webhook_url(it) } };
const _: () = { fn and_pattern(it: Source, pattern: impl Into<String>) -> Source { <Source>::and_pattern(it, pattern) } };
const _: () = { fn with_optional_segments(it: Source) -> Source { <Source>::with_optional_segments(it) } };
const _: () = { fn paths<'it>(it: &'it Source) -> &'it [String] { <Source>::paths(it) } };
const _: () = { fn like<'it>(it: &'it Source) -> Option<&'it str> { <Source>::like(it) } };
const _: () = { fn has<'it>(it: &'it Source, path: &str) -> bool { <Source>::has(it, path) } };

// tidewire_core::tree::Staging
use tidewire_core::tree::Staging as _;
const _: () = { fn object(_: &dyn Staging) {} };
const _: () = { fn has<This: ?Sized + Send>() {} fn supertraits<This: ?Sized + Staging>() { has::<This>() } };
const _: () = { fn write<'life0, 'async_trait, This: ?Sized + Staging>(it: &'life0 mut This, piece: Bytes) -> Pin<Box<dyn Future<Output = Result<(), tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as Staging>::write(it, piece) } };
const _: () = { fn dropped<'it, This: ?Sized + Staging>(it: &'it mut This, list: Bytes) -> Result<(), tidewire_core::error::Error> { <This as Staging>::dropped(it, list) } };
const _: () = { fn partners<'it, This: ?Sized + Staging>(it: &'it mut This, arg1: SeedPartners) { <This as Staging>::partners(it, arg1) } };
const _: () = { fn note_resume_point<'it, This: ?Sized + Staging>(it: &'it mut This, arg1: ResumePoint) { <This as Staging>::note_resume_point(it, arg1) } };
const _: () = { fn suspend<'life0, 'async_trait, This: ?Sized + Staging>(it: &'life0 mut This) -> Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as Staging>::suspend(it) } };
const _: () = { fn bytes<'it, This: ?Sized + Staging>(it: &'it This) -> u64 { <This as Staging>::bytes(it) } };
const _: () = { fn import<'async_trait, This: ?Sized + Staging>(it: Box<This>) -> Pin<Box<dyn Future<Output = Result<Imported, tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait { <This as Staging>::import(it) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl Staging for Own {
    fn write<'life0, 'async_trait>(self: &'life0 mut Self, _: Bytes) -> Pin<Box<dyn Future<Output = Result<(), tidewire_core::error::Error>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
    fn bytes(self: &Self) -> u64 { crate::any() }
    fn import<'async_trait>(self: Box<Self>) -> Pin<Box<dyn Future<Output = Result<Imported, tidewire_core::error::Error>> + Send + 'async_trait>> where Self: 'async_trait { crate::any() }
} };

// tidewire_core::tree::Standing
use tidewire_core::tree::Standing as _;
const _: () = { fn field(it: Standing) { let _: &Cursor = &it.end; } };
const _: () = { fn field(it: Standing) { let _: &Progress = &it.progress; } };
const _: () = { fn build(it: Standing) { let _: Standing = Standing { end: crate::any::<Cursor>(), progress: crate::any::<Progress>() }; } };

// tidewire_core::tree::Start
use tidewire_core::tree::Start as _;
const _: () = { fn exhaustive(it: Start) { match it { Start::Beginning { .. } => {} Start::Now { .. } => {} Start::At { .. } => {} } } };
const _: () = { fn build(it: Start) { let _: Start = Start::Beginning; } };
const _: () = { fn build(it: Start) { let _: Start = Start::Now; } };
const _: () = { fn build(it: Start) { let _: Start = Start::At(crate::any::<Cursor>()); } };

// tidewire_core::tree::Step
use tidewire_core::tree::Step as _;
const _: () = { fn field<T>(it: Step<T>) { let _: &bool = &it.starts_over; } };
const _: () = { fn field<T>(it: Step<T>) { let _: &Vec<Update<T>> = &it.updates; } };
const _: () = { fn field<T>(it: Step<T>) { let _: &ReadPosition = &it.position; } };
const _: () = { fn field<T>(it: Step<T>) { let _: &bool = &it.caught_up; } };

// tidewire_core::tree::Stream
use tidewire_core::tree::Stream as _;
const _: () = { fn append<'it>(it: &'it tidewire_core::tree::Stream, item: impl Into<Bytes> + Send + Sync) -> Result<StreamPosition, tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Stream>::append(it, item)) } };
const _: () = { fn append_all<'it>(it: &'it tidewire_core::tree::Stream, items: Vec<Bytes>) -> Result<StreamPosition, tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Stream>::append_all(it, items)) } };
const _: () = { fn write<'it>(it: &'it tidewire_core::tree::Stream, append: Append) -> Result<Appended, tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Stream>::write(it, append)) } };
const _: () = { fn create<'it>(it: &'it tidewire_core::tree::Stream, options: StreamOptions, append: Append) -> Result<Appended, tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Stream>::create(it, options, append)) } };
const _: () = { fn left_out<'it>(it: &'it tidewire_core::tree::Stream, limit: usize) -> Result<Vec<StreamItem>, tidewire_core::error::Error> { <tidewire_core::tree::Stream>::left_out(it, limit) } };
const _: () = { fn append_left_out<'it>(it: &'it tidewire_core::tree::Stream) -> Result<Vec<StreamPosition>, tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Stream>::append_left_out(it)) } };
const _: () = { fn take_over<'it>(it: &'it tidewire_core::tree::Stream) -> Result<(), tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Stream>::take_over(it)) } };
const _: () = { fn fork<'it>(it: &'it tidewire_core::tree::Stream, path: impl Into<String> + Send + Sync, fork: Fork) -> Result<Appended, tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Stream>::fork(it, path, fork)) } };
const _: () = { fn path<'it>(it: &'it tidewire_core::tree::Stream) -> &'it str { <tidewire_core::tree::Stream>::path(it) } };
const _: () = { fn info<'it>(it: &'it tidewire_core::tree::Stream) -> Result<Option<StreamInfo>, tidewire_core::error::Error> { <tidewire_core::tree::Stream>::info(it) } };
const _: () = { fn existing<'it>(it: &'it tidewire_core::tree::Stream) -> Result<StreamInfo, tidewire_core::error::Error> { <tidewire_core::tree::Stream>::existing(it) } };
const _: () = { fn content_type<'it>(it: &'it tidewire_core::tree::Stream) -> Result<String, tidewire_core::error::Error> { <tidewire_core::tree::Stream>::content_type(it) } };
const _: () = { fn move_to<'it>(it: &'it tidewire_core::tree::Stream, cluster: &ClusterId) -> Result<(), tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Stream>::move_to(it, cluster)) } };
const _: () = { fn read<'it>(it: &'it tidewire_core::tree::Stream, from: StreamStart) -> Result<StreamReader, tidewire_core::error::Error> { <tidewire_core::tree::Stream>::read(it, from) } };
const _: () = { fn trim<'it>(it: &'it tidewire_core::tree::Stream, before: u64) -> Result<(), tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Stream>::trim(it, before)) } };
const _: () = { fn delete<'it>(it: &'it tidewire_core::tree::Stream) -> Result<(), tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Stream>::delete(it)) } };
const _: () = { fn visit<'it>(it: &'it tidewire_core::tree::Stream) -> Result<(), tidewire_core::error::Error> { crate::sent(<tidewire_core::tree::Stream>::visit(it)) } };
use tidewire_core::tree::StreamEpoch as _;

// tidewire_core::tree::StreamInfo
use tidewire_core::tree::StreamInfo as _;
const _: () = { fn field(it: StreamInfo) { let _: &String = &it.path; } };
const _: () = { fn field(it: StreamInfo) { let _: &String = &it.home; } };
const _: () = { fn field(it: StreamInfo) { let _: &u64 = &it.first; } };
const _: () = { fn field(it: StreamInfo) { let _: &StreamPosition = &it.start; } };
const _: () = { fn field(it: StreamInfo) { let _: &StreamPosition = &it.last; } };
const _: () = { fn field(it: StreamInfo) { let _: &bool = &it.is_closed; } };
const _: () = { fn field(it: StreamInfo) { let _: &StreamOptions = &it.options; } };
const _: () = { fn field(it: StreamInfo) { let _: &Option<ForkedFrom> = &it.forked_from; } };
const _: () = { fn field(it: StreamInfo) { let _: &Option<u64> = &it.gap; } };

// tidewire_core::tree::StreamItem
use tidewire_core::tree::StreamItem as _;
const _: () = { fn field(it: StreamItem) { let _: &StreamPosition = &it.position; } };
const _: () = { fn field(it: StreamItem) { let _: &Bytes = &it.value; } };
const _: () = { fn field(it: StreamItem) { let _: &Version = &it.version; } };

// tidewire_core::tree::StreamOptions
use tidewire_core::tree::StreamOptions as _;
const _: () = { fn field(it: StreamOptions) { let _: &String = &it.content_type; } };
const _: () = { fn field(it: StreamOptions) { let _: &Option<u64> = &it.ttl_seconds; } };
const _: () = { fn field(it: StreamOptions) { let _: &Option<u64> = &it.expires_at_ms; } };
const _: () = { fn field(it: StreamOptions) { let _: &Option<KeySource> = &it.keys; } };
const _: () = { fn build(it: StreamOptions) { let _: StreamOptions = StreamOptions { content_type: crate::any::<String>(), ttl_seconds: crate::any::<Option<u64>>(), expires_at_ms: crate::any::<Option<u64>>(), keys: crate::any::<Option<KeySource>>() }; } };

// tidewire_core::tree::StreamPosition
use tidewire_core::tree::StreamPosition as _;
const _: () = { fn field(it: StreamPosition) { let _: &StreamEpoch = &it.epoch; } };
const _: () = { fn field(it: StreamPosition) { let _: &u64 = &it.number; } };
const _: () = { fn build(it: StreamPosition) { let _: StreamPosition = StreamPosition { epoch: crate::any::<StreamEpoch>(), number: crate::any::<u64>() }; } };

// tidewire_core::tree::StreamProducer
use tidewire_core::tree::StreamProducer as _;
const _: () = { fn field(it: StreamProducer) { let _: &String = &it.id; } };
const _: () = { fn field(it: StreamProducer) { let _: &u64 = &it.epoch; } };
const _: () = { fn field(it: StreamProducer) { let _: &u64 = &it.sequence; } };
const _: () = { fn build(it: StreamProducer) { let _: StreamProducer = StreamProducer { id: crate::any::<String>(), epoch: crate::any::<u64>(), sequence: crate::any::<u64>() }; } };

// tidewire_core::tree::StreamReader
use tidewire_core::tree::StreamReader as _;
const _: () = { fn next<'it>(it: &'it mut StreamReader) -> Result<StreamItem, tidewire_core::error::Error> { crate::sent(<StreamReader>::next(it)) } };
const _: () = { fn into_stream(it: StreamReader) -> impl futures::stream::Stream<Item = Result<StreamItem, tidewire_core::error::Error>> + Send + Unpin + 'static { <StreamReader>::into_stream(it) } };
const _: () = { fn changed<'it>(it: &'it StreamReader) { crate::sent(<StreamReader>::changed(it)) } };
const _: () = { fn take<'it>(it: &'it mut StreamReader) -> Result<Option<StreamItem>, tidewire_core::error::Error> { <StreamReader>::take(it) } };
const _: () = { fn fetch<'it>(it: &'it mut StreamReader) -> Result<Option<StreamItem>, tidewire_core::error::Error> { crate::sent(<StreamReader>::fetch(it)) } };

// tidewire_core::tree::StreamStart
use tidewire_core::tree::StreamStart as _;
const _: () = { fn exhaustive(it: StreamStart) { match it { StreamStart::Beginning { .. } => {} StreamStart::Now { .. } => {} StreamStart::After { .. } => {} StreamStart::Behind { .. } => {} } } };
const _: () = { fn build(it: StreamStart) { let _: StreamStart = StreamStart::Beginning; } };
const _: () = { fn build(it: StreamStart) { let _: StreamStart = StreamStart::Now; } };
const _: () = { fn build(it: StreamStart) { let _: StreamStart = StreamStart::After(crate::any::<u64>()); } };
const _: () = { fn build(it: StreamStart) { let _: StreamStart = StreamStart::Behind(crate::any::<StreamPosition>()); } };

// tidewire_core::tree::StuckStream
use tidewire_core::tree::StuckStream as _;
const _: () = { fn field(it: StuckStream) { let _: &String = &it.path; } };
const _: () = { fn field(it: StuckStream) { let _: &bool = &it.is_lost; } };
const _: () = { fn field(it: StuckStream) { let _: &u32 = &it.failures; } };
const _: () = { fn field(it: StuckStream) { let _: &u64 = &it.retry_ms; } };
const _: () = { fn field(it: StuckStream) { let _: &String = &it.error; } };
const _: () = { fn needs_attention<'it>(it: &'it StuckStream) -> bool { <StuckStream>::needs_attention(it) } };

// tidewire_core::tree::Submitted
use tidewire_core::tree::Submitted as _;
const _: () = { fn finish<P: Pipeline + Send + Sync>(it: Submitted<P>) -> Finished<P> { crate::sent(<Submitted<P>>::finish(it)) } };

// tidewire_core::tree::SumTerms
use tidewire_core::tree::SumTerms as _;
const _: () = { fn field(it: SumTerms) { let _: &KeyRanges = &it.ranges; } };
const _: () = { fn field(it: SumTerms) { let _: &u64 = &it.at_ms; } };
const _: () = { fn field(it: SumTerms) { let _: &Interest = &it.interest; } };
const _: () = { fn build(it: SumTerms) { let _: SumTerms = SumTerms { ranges: crate::any::<KeyRanges>(), at_ms: crate::any::<u64>(), interest: crate::any::<Interest>() }; } };

// tidewire_core::tree::Token
use tidewire_core::tree::Token as _;
const _: () = { fn new(frontier: VersionVector) -> Token { <Token>::new(frontier) } };
const _: () = { fn frontier<'it>(it: &'it Token) -> &'it VersionVector { <Token>::frontier(it) } };

// tidewire_core::tree::Transaction
use tidewire_core::tree::Transaction as _;
const _: () = { fn collection<'own, 't>(it: &'t Transaction<'own>, key: &'t [u8], value_type: ValueType) -> Result<Collection<'t>, OperationError> { <Transaction<'own>>::collection(it, key, value_type) } };
const _: () = { fn add<'own, 'it>(it: &'it mut Transaction<'own>, key: &[u8], member: &[u8]) -> Result<bool, OperationError> { <Transaction<'own>>::add(it, key, member) } };
const _: () = { fn set_field<'own, 'it>(it: &'it mut Transaction<'own>, key: &[u8], field: &[u8], value: &[u8]) -> Result<bool, OperationError> { <Transaction<'own>>::set_field(it, key, field, value) } };
const _: () = { fn set_score<'own, 'it>(it: &'it mut Transaction<'own>, key: &[u8], member: &[u8], score: f64) -> Result<bool, OperationError> { <Transaction<'own>>::set_score(it, key, member, score) } };
const _: () = { fn set_item<'own, 'it>(it: &'it mut Transaction<'own>, key: &[u8], name: &[u8], value: &[u8]) -> Result<bool, OperationError> { <Transaction<'own>>::set_item(it, key, name, value) } };
const _: () = { fn push<'own, 'it>(it: &'it mut Transaction<'own>, key: &[u8], end: ListEnd, value: &[u8]) -> Result<usize, OperationError> { <Transaction<'own>>::push(it, key, end, value) } };
const _: () = { fn pop<'own, 'it>(it: &'it mut Transaction<'own>, key: &[u8], end: ListEnd) -> Result<Option<Vec<u8>>, OperationError> { <Transaction<'own>>::pop(it, key, end) } };
const _: () = { fn remove<'own, 'it>(it: &'it mut Transaction<'own>, key: &[u8], value_type: ValueType, name: &[u8]) -> Result<bool, OperationError> { <Transaction<'own>>::remove(it, key, value_type, name) } };
const _: () = { fn remove_ranks<'own, 'it>(it: &'it mut Transaction<'own>, key: &[u8], value_type: ValueType, ranks: Range<usize>) -> Result<usize, OperationError> { <Transaction<'own>>::remove_ranks(it, key, value_type, ranks) } };
const _: () = { fn is_single_writer<'own, 'it>(it: &'it Transaction<'own>) -> bool { <Transaction<'own>>::is_single_writer(it) } };
const _: () = { fn increment<'own, 'it>(it: &'it mut Transaction<'own>, key: &[u8], by: i64) -> Result<i64, OperationError> { <Transaction<'own>>::increment(it, key, by) } };
const _: () = { fn increment_float<'own, 'it>(it: &'it mut Transaction<'own>, key: &[u8], by: f64) -> Result<Number, OperationError> { <Transaction<'own>>::increment_float(it, key, by) } };
const _: () = { fn increment_field<'own, 'it>(it: &'it mut Transaction<'own>, key: &[u8], field: &[u8], by: i64) -> Result<i64, OperationError> { <Transaction<'own>>::increment_field(it, key, field, by) } };
const _: () = { fn increment_field_float<'own, 'it>(it: &'it mut Transaction<'own>, key: &[u8], field: &[u8], by: f64) -> Result<Number, OperationError> { <Transaction<'own>>::increment_field_float(it, key, field, by) } };
const _: () = { fn increment_score<'own, 'it>(it: &'it mut Transaction<'own>, key: &[u8], member: &[u8], by: f64) -> Result<f64, OperationError> { <Transaction<'own>>::increment_score(it, key, member, by) } };
const _: () = { fn atomically<'own, 'it, T, E>(it: &'it mut Transaction<'own>, operations: impl FnOnce(&mut Transaction<'own>) -> Result<T, E>) -> Result<T, E> { <Transaction<'own>>::atomically::<T, E>(it, operations) } };
const _: () = { fn put<'own, 'it>(it: &'it mut Transaction<'own>, key: &[u8], value: &[u8], expiry: Expiry) -> Result<(), OperationError> { <Transaction<'own>>::put(it, key, value, expiry) } };
const _: () = { fn delete<'own, 'it>(it: &'it mut Transaction<'own>, key: &[u8]) -> Result<bool, OperationError> { <Transaction<'own>>::delete(it, key) } };
const _: () = { fn invalidate<'own, 'it>(it: &'it mut Transaction<'own>, key: &[u8]) -> Result<bool, OperationError> { <Transaction<'own>>::invalidate(it, key) } };
const _: () = { fn expire<'own, 'it>(it: &'it mut Transaction<'own>, key: &[u8], deadline_ms: Option<u64>) -> Result<bool, OperationError> { <Transaction<'own>>::expire(it, key, deadline_ms) } };
const _: () = { fn rename<'own, 'it>(it: &'it mut Transaction<'own>, from: &[u8], to: &[u8]) -> Result<bool, OperationError> { <Transaction<'own>>::rename(it, from, to) } };
const _: () = { fn allow_removal_in_steps<'own, 'it>(it: &'it mut Transaction<'own>) { <Transaction<'own>>::allow_removal_in_steps(it) } };
const _: () = { fn merge<'own, 'it>(it: &'it mut Transaction<'own>, key: &[u8], operation: &MergeOperation) -> Result<MergeAnswer, OperationError> { <Transaction<'own>>::merge(it, key, operation) } };
const _: () = { fn now_ms<'own, 'it>(it: &'it Transaction<'own>) -> u64 { <Transaction<'own>>::now_ms(it) } };
const _: () = { fn version<'own, 'it>(it: &'it Transaction<'own>) -> Version { <Transaction<'own>>::version(it) } };
const _: () = { fn random_below<'own, 'it>(it: &'it Transaction<'own>, bound: usize) -> usize { <Transaction<'own>>::random_below(it, bound) } };
const _: () = { fn info<'own, 'it>(it: &'it Transaction<'own>, key: &[u8]) -> Option<KeyInfo> { <Transaction<'own>>::info(it, key) } };
const _: () = { fn get<'own, 'it>(it: &'it Transaction<'own>, key: &[u8]) -> Result<Option<Cow<'it, [u8]>>, OperationError> { <Transaction<'own>>::get(it, key) } };
const _: () = { fn value_len<'own, 'it>(it: &'it Transaction<'own>, key: &[u8]) -> Result<Option<usize>, OperationError> { <Transaction<'own>>::value_len(it, key) } };
const _: () = { fn key_count<'own, 'it>(it: &'it Transaction<'own>) -> u64 { <Transaction<'own>>::key_count(it) } };
const _: () = { fn scan_keys<'own, 'it>(it: &'it Transaction<'own>, cursor: u64, count: usize, visit: &mut dyn FnMut(&[u8], &KeyInfo)) -> u64 { <Transaction<'own>>::scan_keys(it, cursor, count, visit) } };
const _: () = { fn position<'own, 'it>(it: &'it Transaction<'own>) -> ReadPosition { <Transaction<'own>>::position(it) } };
const _: () = { fn is_unchanged<'own, 'it>(it: &'it Transaction<'own>, key: &[u8], position: &ReadPosition) -> bool { <Transaction<'own>>::is_unchanged(it, key, position) } };

// tidewire_core::tree::Tree
use tidewire_core::tree::Tree as _;
const _: () = { fn commit<'it>(it: &'it Tree, batch: impl Into<tidewire_core::tree::Batch> + Send + Sync) -> Result<Committed, tidewire_core::error::Error> { crate::sent(<Tree>::commit(it, batch)) } };
const _: () = { fn consumer<'it>(it: &'it Tree, name: impl Into<String>) -> tidewire_core::tree::Consumer { <Tree>::consumer(it, name) } };
const _: () = { fn consumers<'it>(it: &'it Tree, prefix: &str, after: Option<&str>, limit: usize) -> Result<Vec<ConsumerInfo>, tidewire_core::error::Error> { <Tree>::consumers(it, prefix, after, limit) } };
const _: () = { fn paused_consumers<'it>(it: &'it Tree) -> Vec<(String, String)> { <Tree>::paused_consumers(it) } };
const _: () = { fn consume<'it, F: Send + Sync, W: Send + Sync>(it: &'it Tree, name: impl Into<String> + Send + Sync, source: Source, handler: F) -> Result<Handling, tidewire_core::error::Error> where F: Fn(Delivery, Effects) -> W + Send + Sync + 'static, W: Future<Output = Outcome> + Send + 'static { crate::sent(<Tree>::consume::<F, W>(it, name, source, handler)) } };
const _: () = { fn consumers_without_worker<'it>(it: &'it Tree, limit: usize) -> Vec<ConsumerInfo> { <Tree>::consumers_without_worker(it, limit) } };
const _: () = { fn consumers_with_home<'it>(it: &'it Tree, home: &str) -> Result<Vec<String>, tidewire_core::error::Error> { <Tree>::consumers_with_home(it, home) } };
const _: () = { fn take_over_consumers<'it>(it: &'it Tree, home: &str) -> Result<Vec<String>, tidewire_core::error::Error> { crate::sent(<Tree>::take_over_consumers(it, home)) } };
const _: () = { fn digest<'it>(it: &'it Tree) -> Digest { <Tree>::digest(it) } };
const _: () = { fn size<'it>(it: &'it Tree) -> TreeSize { <Tree>::size(it) } };
const _: () = { fn saturation<'it>(it: &'it Tree) -> LogSaturation { <Tree>::saturation(it) } };
const _: () = { fn frontier<'it>(it: &'it Tree) -> VersionVector { <Tree>::frontier(it) } };
const _: () = { fn identity<'it>(it: &'it Tree) -> &'it TreeIdentity { <Tree>::identity(it) } };
const _: () = { fn observe<'it>(it: &'it Tree, observer: Arc<dyn Observer>) -> Observing { <Tree>::observe(it, observer) } };
const _: () = { fn home<'it>(it: &'it Tree) -> TreeHome { <Tree>::home(it) } };
const _: () = { fn is_single_writer<'it>(it: &'it Tree) -> bool { <Tree>::is_single_writer(it) } };
const _: () = { fn merge<'it>(it: &'it Tree, key: impl Into<Bytes> + Send + Sync, operation: MergeOperation) -> Result<Decided<MergeAnswer>, tidewire_core::error::Error> { crate::sent(<Tree>::merge(it, key, operation)) } };
const _: () = { fn increment<'it>(it: &'it Tree, key: impl Into<Bytes> + Send + Sync, by: i64) -> Result<Decided<i64>, tidewire_core::error::Error> { crate::sent(<Tree>::increment(it, key, by)) } };
const _: () = { fn add<'it>(it: &'it Tree, key: impl Into<Bytes> + Send + Sync, members: impl IntoIterator<Item = impl Into<Bytes> + Send + Sync> + Send + Sync) -> Result<Decided<usize>, tidewire_core::error::Error> { crate::sent(<Tree>::add(it, key, members)) } };
const _: () = { fn remove<'it>(it: &'it Tree, key: impl Into<Bytes> + Send + Sync, names: impl IntoIterator<Item = impl Into<Bytes> + Send + Sync> + Send + Sync) -> Result<Decided<usize>, tidewire_core::error::Error> { crate::sent(<Tree>::remove(it, key, names)) } };
const _: () = { fn set_fields<'it>(it: &'it Tree, key: impl Into<Bytes> + Send + Sync, fields: impl IntoIterator<Item = (impl Into<Bytes> + Send + Sync, impl Into<Bytes> + Send + Sync)> + Send + Sync) -> Result<Decided<usize>, tidewire_core::error::Error> { crate::sent(<Tree>::set_fields(it, key, fields)) } };
const _: () = { fn set_scores<'it>(it: &'it Tree, key: impl Into<Bytes> + Send + Sync, scores: impl IntoIterator<Item = (impl Into<Bytes> + Send + Sync, f64)> + Send + Sync) -> Result<Decided<usize>, tidewire_core::error::Error> { crate::sent(<Tree>::set_scores(it, key, scores)) } };
const _: () = { fn push<'it>(it: &'it Tree, key: impl Into<Bytes> + Send + Sync, end: ListEnd, items: impl IntoIterator<Item = impl Into<Bytes> + Send + Sync> + Send + Sync) -> Result<Decided<usize>, tidewire_core::error::Error> { crate::sent(<Tree>::push(it, key, end, items)) } };
const _: () = { fn pop<'it>(it: &'it Tree, key: impl Into<Bytes> + Send + Sync, end: ListEnd, count: usize) -> Result<Decided<Vec<Bytes>>, tidewire_core::error::Error> { crate::sent(<Tree>::pop(it, key, end, count)) } };
const _: () = { fn expire<'it>(it: &'it Tree, key: impl Into<Bytes> + Send + Sync, ttl: Duration) -> Result<Decided<bool>, tidewire_core::error::Error> { crate::sent(<Tree>::expire(it, key, ttl)) } };
const _: () = { fn persist<'it>(it: &'it Tree, key: impl Into<Bytes> + Send + Sync) -> Result<Decided<bool>, tidewire_core::error::Error> { crate::sent(<Tree>::persist(it, key)) } };
const _: () = { fn fetch_typed<'it>(it: &'it Tree, key: impl AsRef<[u8]> + Send + Sync) -> Result<Option<(Value, ValueType)>, tidewire_core::error::Error> { crate::sent(<Tree>::fetch_typed(it, key)) } };
const _: () = { fn element<'it>(it: &'it Tree, key: impl AsRef<[u8]> + Send + Sync, name: impl AsRef<[u8]> + Send + Sync) -> Result<Option<Element>, tidewire_core::error::Error> { crate::sent(<Tree>::element(it, key, name)) } };
const _: () = { fn elements<'it>(it: &'it Tree, key: impl AsRef<[u8]> + Send + Sync, after: Option<&[u8]>, limit: usize) -> Result<Vec<Element>, tidewire_core::error::Error> { crate::sent(<Tree>::elements(it, key, after, limit)) } };
const _: () = { fn site_totals<'it>(it: &'it Tree, key: impl AsRef<[u8]>) -> Vec<(String, Number)> { <Tree>::site_totals(it, key) } };
const _: () = { fn contribution_counts<'it>(it: &'it Tree) -> ContributionCounts { <Tree>::contribution_counts(it) } };
const _: () = { fn watch_keys<'it>(it: &'it Tree, keys: Vec<Bytes>) -> KeyWatch { <Tree>::watch_keys(it, keys) } };
const _: () = { fn view<'it, T>(it: &'it Tree, read: impl FnOnce(&mut Transaction<'_>) -> T) -> T { <Tree>::view::<T>(it, read) } };
const _: () = { fn transact<'it, T: Send + Sync, F: Send + Sync>(it: &'it Tree, decide: F) -> Result<Decided<T>, tidewire_core::error::Error> where F: FnMut(&mut Transaction<'_>) -> Result<T, tidewire_core::error::Error> + Send + 'static, T: Send + 'static { crate::sent(<Tree>::transact::<T, F>(it, decide)) } };
const _: () = { fn run<'it, P: Pipeline + Send + Sync>(it: &'it Tree, pipeline: P) -> Finished<P> { crate::sent(<Tree>::run::<P>(it, pipeline)) } };
const _: () = { fn submit<'it, P: Pipeline + Send + Sync>(it: &'it Tree, lane: &mut Lane, pipeline: P) -> Submitted<P> { crate::sent(<Tree>::submit::<P>(it, lane, pipeline)) } };
const _: () = { fn fetch_view<'it, T: Send + Sync>(it: &'it Tree, read: impl FnMut(&mut Transaction<'_>) -> T + Send + Sync) -> Result<T, tidewire_core::error::Error> { crate::sent(<Tree>::fetch_view::<T>(it, read)) } };
const _: () = { fn changes<'it>(it: &'it Tree, start: Start) -> Changes { <Tree>::changes(it, start) } };
const _: () = { fn changes_from<'it>(it: &'it Tree, position: ReadPosition) -> Changes { <Tree>::changes_from(it, position) } };
const _: () = { fn conflicts<'it>(it: &'it Tree, start: Start) -> Conflicts { <Tree>::conflicts(it, start) } };
const _: () = { fn conflicts_from<'it>(it: &'it Tree, position: &ReadPosition) -> Conflicts { <Tree>::conflicts_from(it, position) } };
const _: () = { fn feed_with<'it>(it: &'it Tree, from: Cursor, options: FeedOptions) -> FilteredFeed { <Tree>::feed_with(it, from, options) } };
const _: () = { fn decode_filtered<'it>(it: &'it Tree, batch: &FilteredBatch) -> Vec<Change> { <Tree>::decode_filtered(it, batch) } };
const _: () = { fn try_decode_filtered<'it>(it: &'it Tree, batch: &FilteredBatch) -> Result<Vec<Change>, tidewire_core::error::Error> { <Tree>::try_decode_filtered(it, batch) } };
const _: () = { fn partition<'it>(it: &'it Tree, origin: OriginTag, partition: PartitionId) -> PartitionExtent { <Tree>::partition(it, origin, partition) } };
const _: () = { fn read_partition<'it>(it: &'it Tree, arg1: (OriginTag, PartitionId), from: Offset, limit: usize) -> Result<PartitionPage, tidewire_core::error::Error> { crate::sent(<Tree>::read_partition(it, arg1, from, limit)) } };
const _: () = { fn fetch<'it>(it: &'it Tree, key: impl AsRef<[u8]> + Send + Sync) -> Result<Option<Value>, tidewire_core::error::Error> { crate::sent(<Tree>::fetch(it, key)) } };
const _: () = { fn fetch_page<'it>(it: &'it Tree, prefix: &[u8], after: Option<&[u8]>, arg3: (usize, usize)) -> Result<tidewire_core::tree::Page, tidewire_core::error::Error> { crate::sent(<Tree>::fetch_page(it, prefix, after, arg3)) } };
const _: () = { fn fetch_typed_page<'it>(it: &'it Tree, prefix: &[u8], after: Option<&[u8]>, limits: (usize, usize)) -> Result<(tidewire_core::tree::Page, Vec<ValueType>), tidewire_core::error::Error> { crate::sent(<Tree>::fetch_typed_page(it, prefix, after, limits)) } };
const _: () = { fn get<'it>(it: &'it Tree, key: impl AsRef<[u8]>) -> Option<Value> { <Tree>::get(it, key) } };
const _: () = { fn scan<'it>(it: &'it Tree, prefix: &[u8], after: Option<&[u8]>, limit: usize) -> Vec<Row> { <Tree>::scan(it, prefix, after, limit) } };
const _: () = { fn has_lease<'it>(it: &'it Tree) -> bool { <Tree>::has_lease(it) } };
const _: () = { fn check_lease<'it>(it: &'it Tree) -> Result<(), tidewire_core::error::Error> { crate::sent(<Tree>::check_lease(it)) } };
const _: () = { fn changes_as<'it>(it: &'it Tree, name: &str, ttl: Duration) -> Result<NamedChanges, tidewire_core::error::Error> { crate::sent(<Tree>::changes_as(it, name, ttl)) } };
const _: () = { fn changes_as_from<'it>(it: &'it Tree, name: &str, ttl: Option<Duration>, start: NamedStart) -> Result<NamedChanges, tidewire_core::error::Error> { crate::sent(<Tree>::changes_as_from(it, name, ttl, start)) } };
const _: () = { fn acknowledge_as<'it>(it: &'it Tree, name: &str, position: &ReadPosition) -> Result<(), tidewire_core::error::Error> { crate::sent(<Tree>::acknowledge_as(it, name, position)) } };
const _: () = { fn named_readers<'it>(it: &'it Tree) -> Vec<ReaderInfo> { <Tree>::named_readers(it) } };
const _: () = { fn token<'it>(it: &'it Tree, version: Version) -> Token { <Tree>::token(it, version) } };
const _: () = { fn wait_for<'it>(it: &'it Tree, token: &Token, wait: Duration) -> Result<(), tidewire_core::error::Error> { crate::sent(<Tree>::wait_for(it, token, wait)) } };
const _: () = { fn dead_letters<'it>(it: &'it Tree) -> Vec<Letter> { <Tree>::dead_letters(it) } };
const _: () = { fn sites_awaiting_upgrade<'it>(it: &'it Tree) -> Vec<String> { <Tree>::sites_awaiting_upgrade(it) } };
const _: () = { fn drop_letter<'it>(it: &'it Tree, dot: Dot) -> Result<(), tidewire_core::error::Error> { crate::sent(<Tree>::drop_letter(it, dot)) } };
const _: () = { fn has_merge_feature<'it>(it: &'it Tree) -> bool { <Tree>::has_merge_feature(it) } };
const _: () = { fn has_cross_tree_feature<'it>(it: &'it Tree) -> bool { <Tree>::has_cross_tree_feature(it) } };
const _: () = { fn features<'it>(it: &'it Tree) -> Vec<&'static str> { <Tree>::features(it) } };
const _: () = { fn tree_name<'it>(it: &'it Tree, tree: TreeTag) -> String { <Tree>::tree_name(it, tree) } };
const _: () = { fn interest<'it>(it: &'it Tree) -> Interest { <Tree>::interest(it) } };
const _: () = { fn replay_letter<'it>(it: &'it Tree, dot: Dot) -> Result<u64, tidewire_core::error::Error> { crate::sent(<Tree>::replay_letter(it, dot)) } };
const _: () = { fn partially_seeded<'it>(it: &'it Tree) -> Option<VersionVector> { <Tree>::partially_seeded(it) } };
const _: () = { fn origin_name<'it>(it: &'it Tree, origin: OriginTag) -> String { <Tree>::origin_name(it, origin) } };
const _: () = { fn stable<'it>(it: &'it Tree) -> VersionVector { <Tree>::stable(it) } };
const _: () = { fn wait_stable<'it>(it: &'it Tree, token: &Token, wait: Duration) -> Result<(), tidewire_core::error::Error> { crate::sent(<Tree>::wait_stable(it, token, wait)) } };
const _: () = { fn wait_for_replicas<'it>(it: &'it Tree, version: Version, replicas: usize, wait: Duration) -> Result<usize, tidewire_core::error::Error> { crate::sent(<Tree>::wait_for_replicas(it, version, replicas, wait)) } };
const _: () = { fn check_replicas<'it>(it: &'it Tree, replicas: usize) -> Result<(), tidewire_core::error::Error> { <Tree>::check_replicas(it, replicas) } };
const _: () = { fn verify<'it>(it: &'it Tree, peer: &str) -> Result<Verified, tidewire_core::error::Error> { crate::sent(<Tree>::verify(it, peer)) } };
const _: () = { fn open_saga_count<'it>(it: &'it Tree) -> u64 { <Tree>::open_saga_count(it) } };
const _: () = { fn open_sagas<'it>(it: &'it Tree, limit: usize) -> Vec<SagaInfo> { <Tree>::open_sagas(it, limit) } };
const _: () = { fn snapshot<'it>(it: &'it Tree) -> Result<SnapshotReport, tidewire_core::error::Error> { crate::sent(<Tree>::snapshot(it)) } };
const _: () = { fn stream<'it>(it: &'it Tree, path: impl Into<String>) -> tidewire_core::tree::Stream { <Tree>::stream(it, path) } };
const _: () = { fn streams<'it>(it: &'it Tree, prefix: &str, after: Option<&str>, limit: usize) -> Result<Vec<StreamInfo>, tidewire_core::error::Error> { <Tree>::streams(it, prefix, after, limit) } };
const _: () = { fn deliver_to<'it>(it: &'it Tree, name: &str, destination: impl Destination + Send + Sync) -> Result<(), tidewire_core::error::Error> { crate::sent(<Tree>::deliver_to(it, name, destination)) } };
const _: () = { fn follow<'it>(it: &'it Tree, name: &str, position: Option<ReadPosition>) -> Result<Feed, tidewire_core::error::Error> { crate::sent(<Tree>::follow(it, name, position)) } };
const _: () = { fn typed<'it, T: DeserializeOwned>(it: &'it Tree, prefix: impl AsRef<[u8]>) -> Typed<T> { <Tree>::typed::<T>(it, prefix) } };
const _: () = { fn value_usage<'it>(it: &'it Tree) -> ValueUsage { <Tree>::value_usage(it) } };
const _: () = { fn put_if<'it>(it: &'it Tree, key: impl Into<Bytes> + Send + Sync, value: impl Into<Bytes> + Send + Sync, condition: Condition) -> Result<Version, tidewire_core::error::Error> { crate::sent(<Tree>::put_if(it, key, value, condition)) } };
const _: () = { fn delete_where<'it>(it: &'it Tree, keys: KeySelection, filter: ValueFilter) -> Result<tidewire_core::tree::DeletedKeys, tidewire_core::error::Error> { crate::sent(<Tree>::delete_where(it, keys, filter)) } };
const _: () = { fn keys_where<'it>(it: &'it Tree, keys: KeySelection, filter: ValueFilter) -> Result<Vec<Bytes>, tidewire_core::error::Error> { crate::sent(<Tree>::keys_where(it, keys, filter)) } };
const _: () = { fn put<'it>(it: &'it Tree, key: impl Into<Bytes> + Send + Sync, value: impl Into<Bytes> + Send + Sync) -> Result<Version, tidewire_core::error::Error> { crate::sent(<Tree>::put(it, key, value)) } };
const _: () = { fn put_with<'it>(it: &'it Tree, key: impl Into<Bytes> + Send + Sync, value: impl Into<Bytes> + Send + Sync, options: PutOptions) -> Result<Version, tidewire_core::error::Error> { crate::sent(<Tree>::put_with(it, key, value, options)) } };
const _: () = { fn delete<'it>(it: &'it Tree, key: impl Into<Bytes> + Send + Sync) -> Result<Version, tidewire_core::error::Error> { crate::sent(<Tree>::delete(it, key)) } };
const _: () = { fn delete_range<'it>(it: &'it Tree, from: impl Into<Bytes> + Send + Sync, to: impl Into<Bytes> + Send + Sync) -> Result<Version, tidewire_core::error::Error> { crate::sent(<Tree>::delete_range(it, from, to)) } };
#[cfg(feature = "test-util")] const _: () = { fn flip_value<'it>(it: &'it Tree, key: &[u8]) -> bool { <Tree>::flip_value(it, key) } };
#[cfg(feature = "test-util")] const _: () = { fn lose_write<'it>(it: &'it Tree, key: &[u8]) -> bool { <Tree>::lose_write(it, key) } };
#[cfg(feature = "test-util")] const _: () = { fn lose_key<'it>(it: &'it Tree, key: &[u8]) -> bool { <Tree>::lose_key(it, key) } };
#[cfg(feature = "test-util")] const _: () = { fn save_entry<'it>(it: &'it Tree, key: &[u8]) -> Option<impl FnOnce() + use<>> { <Tree>::save_entry(it, key) } };
#[cfg(feature = "test-util")] const _: () = { fn stored_keys<'it>(it: &'it Tree) -> Vec<Bytes> { <Tree>::stored_keys(it) } };

// tidewire_core::tree::TreeConfig
use tidewire_core::tree::TreeConfig as _;
const _: () = { fn field(it: TreeConfig) { let _: &ClusterId = &it.cluster; } };
const _: () = { fn field(it: TreeConfig) { let _: &TreeName = &it.name; } };
const _: () = { fn field(it: TreeConfig) { let _: &PathBuf = &it.dir; } };
const _: () = { fn field(it: TreeConfig) { let _: &u16 = &it.partitions; } };
const _: () = { fn field(it: TreeConfig) { let _: &MergeMode = &it.merge; } };
const _: () = { fn field(it: TreeConfig) { let _: &Consistency = &it.consistency; } };
const _: () = { fn field(it: TreeConfig) { let _: &Interest = &it.interest; } };
const _: () = { fn field(it: TreeConfig) { let _: &Limits = &it.limits; } };
const _: () = { fn field(it: TreeConfig) { let _: &Arc<dyn Disk> = &it.disk; } };
const _: () = { fn field(it: TreeConfig) { let _: &Arc<dyn LogSource> = &it.log; } };
const _: () = { fn field(it: TreeConfig) { let _: &Arc<HybridClock> = &it.clock; } };
const _: () = { fn field(it: TreeConfig) { let _: &Option<Arc<TreeLetters>> = &it.letters; } };
const _: () = { fn field(it: TreeConfig) { let _: &Tasks = &it.tasks; } };
const _: () = { fn field(it: TreeConfig) { let _: &CommitRunner = &it.runner; } };
const _: () = { fn field(it: TreeConfig) { let _: &Random = &it.random; } };
const _: () = { fn field(it: TreeConfig) { let _: &WalMetrics = &it.wal_metrics; } };
const _: () = { fn field(it: TreeConfig) { let _: &TreeMetrics = &it.tree_metrics; } };
const _: () = { fn build(it: TreeConfig) { let _: TreeConfig = TreeConfig { cluster: crate::any::<ClusterId>(), name: crate::any::<TreeName>(), dir: crate::any::<PathBuf>(), partitions: crate::any::<u16>(), merge: crate::any::<MergeMode>(), consistency: crate::any::<Consistency>(), interest: crate::any::<Interest>(), limits: crate::any::<Limits>(), disk: crate::any::<Arc<dyn Disk>>(), log: crate::any::<Arc<dyn LogSource>>(), clock: crate::any::<Arc<HybridClock>>(), letters: crate::any::<Option<Arc<TreeLetters>>>(), tasks: crate::any::<Tasks>(), runner: crate::any::<CommitRunner>(), random: crate::any::<Random>(), wal_metrics: crate::any::<WalMetrics>(), tree_metrics: crate::any::<TreeMetrics>() }; } };

// tidewire_core::tree::TreeFeature
use tidewire_core::tree::TreeFeature as _;
const _: () = { fn exhaustive(it: TreeFeature) { match it { TreeFeature::Merge { .. } => {} TreeFeature::CrossTree { .. } => {} } } };
const _: () = { fn build(it: TreeFeature) { let _: TreeFeature = TreeFeature::Merge; } };
const _: () = { fn build(it: TreeFeature) { let _: TreeFeature = TreeFeature::CrossTree; } };
const _: () = { fn all() -> impl Iterator<Item = TreeFeature> { <TreeFeature>::all() } };
const _: () = { const fn to_feature(it: TreeFeature) -> Feature { <TreeFeature>::to_feature(it) } };
const _: () = { const fn name(it: TreeFeature) -> &'static str { <TreeFeature>::name(it) } };
const _: () = { fn from_name(name: &str) -> Option<TreeFeature> { <TreeFeature>::from_name(name) } };
const _: () = { const fn description(it: TreeFeature) -> &'static str { <TreeFeature>::description(it) } };

// tidewire_core::tree::TreeHome
use tidewire_core::tree::TreeHome as _;
const _: () = { fn exhaustive(it: TreeHome) { match it { TreeHome::None { .. } => {} TreeHome::Here { .. } => {} TreeHome::Waiting { .. } => {} TreeHome::Elsewhere { .. } => {} } } };
const _: () = { fn build(it: TreeHome) { let _: TreeHome = TreeHome::None; } };
const _: () = { fn build(it: TreeHome) { let _: TreeHome = TreeHome::Here; } };
const _: () = { fn build(it: TreeHome) { let _: TreeHome = TreeHome::Waiting(crate::any::<String>()); } };
const _: () = { fn build(it: TreeHome) { let _: TreeHome = TreeHome::Elsewhere(crate::any::<ClusterId>()); } };
const _: () = { fn accepts_writes<'it>(it: &'it TreeHome) -> bool { <TreeHome>::accepts_writes(it) } };

// tidewire_core::tree::TreeIdentity
use tidewire_core::tree::TreeIdentity as _;
const _: () = { fn field(it: TreeIdentity) { let _: &ClusterId = &it.cluster; } };
const _: () = { fn field(it: TreeIdentity) { let _: &TreeName = &it.tree; } };
const _: () = { fn field(it: TreeIdentity) { let _: &Incarnation = &it.incarnation; } };
const _: () = { fn field(it: TreeIdentity) { let _: &u16 = &it.partitions; } };
const _: () = { fn field(it: TreeIdentity) { let _: &MergeMode = &it.merge; } };
const _: () = { fn field(it: TreeIdentity) { let _: &Consistency = &it.consistency; } };
const _: () = { fn build(it: TreeIdentity) { let _: TreeIdentity = TreeIdentity { cluster: crate::any::<ClusterId>(), tree: crate::any::<TreeName>(), incarnation: crate::any::<Incarnation>(), partitions: crate::any::<u16>(), merge: crate::any::<MergeMode>(), consistency: crate::any::<Consistency>() }; } };
const _: () = { fn origin<'it>(it: &'it TreeIdentity) -> OriginTag { <TreeIdentity>::origin(it) } };

// tidewire_core::tree::TreeMetrics
use tidewire_core::tree::TreeMetrics as _;
const _: () = { fn new(metrics: &Metrics) -> TreeMetrics { <TreeMetrics>::new(metrics) } };
const _: () = { fn forget<'it>(it: &'it TreeMetrics, tree: &TreeName) { <TreeMetrics>::forget(it, tree) } };

// tidewire_core::tree::TreeSize
use tidewire_core::tree::TreeSize as _;
const _: () = { fn field(it: TreeSize) { let _: &u64 = &it.entries; } };
const _: () = { fn field(it: TreeSize) { let _: &u64 = &it.state_bytes; } };
const _: () = { fn field(it: TreeSize) { let _: &Graves = &it.graves; } };
const _: () = { fn field(it: TreeSize) { let _: &Bounds = &it.log; } };
const _: () = { fn build(it: TreeSize) { let _: TreeSize = TreeSize { entries: crate::any::<u64>(), state_bytes: crate::any::<u64>(), graves: crate::any::<Graves>(), log: crate::any::<Bounds>() }; } };

// tidewire_core::tree::Typed
use tidewire_core::tree::Typed as _;
const _: () = { fn key<'it, T>(it: &'it Typed<T>, key: impl AsRef<[u8]>) -> Bytes { <Typed<T>>::key(it, key) } };
const _: () = { fn get<'it, T: Send + Sync>(it: &'it Typed<T>, key: impl AsRef<[u8]> + Send + Sync) -> Result<Option<T>, tidewire_core::error::Error> { crate::sent(<Typed<T>>::get(it, key)) } };
const _: () = { fn delete<'it, T: Send + Sync>(it: &'it Typed<T>, key: impl AsRef<[u8]> + Send + Sync) -> Result<Version, tidewire_core::error::Error> { crate::sent(<Typed<T>>::delete(it, key)) } };
const _: () = { fn put<'it, T: Serialize + Send + Sync>(it: &'it Typed<T>, key: impl AsRef<[u8]> + Send + Sync, value: &T) -> Result<Version, tidewire_core::error::Error> { crate::sent(<Typed<T>>::put(it, key, value)) } };
const _: () = { fn put_for<'it, T: Serialize + Send + Sync>(it: &'it Typed<T>, key: impl AsRef<[u8]> + Send + Sync, value: &T, ttl: Duration) -> Result<Version, tidewire_core::error::Error> { crate::sent(<Typed<T>>::put_for(it, key, value, ttl)) } };
const _: () = { fn update<'it, T: Serialize + Send + Sync>(it: &'it Typed<T>, key: impl AsRef<[u8]> + Send + Sync, change: impl FnMut(&mut T) + Send + Sync) -> Result<T, tidewire_core::error::Error> { crate::sent(<Typed<T>>::update(it, key, change)) } };
const _: () = { fn scan<'it, T: Send + 'static>(it: &'it Typed<T>) -> impl futures::stream::Stream<Item = Result<(Bytes, T), tidewire_core::error::Error>> + Send + Unpin + use<T> { <Typed<T>>::scan(it) } };
const _: () = { fn follow<'it, T: Send + 'static + Send + Sync>(it: &'it Typed<T>, name: &str, position: Option<ReadPosition>) -> Result<Feed<T>, tidewire_core::error::Error> { crate::sent(<Typed<T>>::follow(it, name, position)) } };
const _: () = { fn deliver_to<'it, T: Send + 'static + Send + Sync>(it: &'it Typed<T>, name: &str, destination: impl Destination<T> + Send + Sync) -> Result<(), tidewire_core::error::Error> { crate::sent(<Typed<T>>::deliver_to(it, name, destination)) } };

// tidewire_core::tree::Update
use tidewire_core::tree::Update as _;
const _: () = { fn exhaustive<T>(it: Update<T>) { match it { Update::Put { .. } => {} Update::Delete { .. } => {} } } };
const _: () = { fn variant<T>(it: Update<T>) { let _ = matches!(it, Update::Put { .. }); } };
const _: () = { fn variant<T>(it: Update<T>) { let _ = matches!(it, Update::Delete { .. }); } };
const _: () = { fn put<T>(key: impl AsRef<[u8]>, value: T) -> Update<T> { <Update<T>>::put(key, value) } };
const _: () = { fn delete<T>(key: impl AsRef<[u8]>) -> Update<T> { <Update<T>>::delete(key) } };
const _: () = { fn key<'it, T>(it: &'it Update<T>) -> &'it Bytes { <Update<T>>::key(it) } };

// tidewire_core::tree::Value
use tidewire_core::tree::Value as _;
const _: () = { fn field(it: Value) { let _: &Bytes = &it.value; } };
const _: () = { fn field(it: Value) { let _: &Version = &it.version; } };
const _: () = { fn field(it: Value) { let _: &Option<u64> = &it.deadline_ms; } };
const _: () = { fn build(it: Value) { let _: Value = Value { value: crate::any::<Bytes>(), version: crate::any::<Version>(), deadline_ms: crate::any::<Option<u64>>() }; } };

// tidewire_core::tree::ValueFilter
use tidewire_core::tree::ValueFilter as _;
const _: () = { fn equals(value: impl Into<Bytes>) -> ValueFilter { <ValueFilter>::equals(value) } };
const _: () = { fn json_field(field: &str, json: &str) -> Result<ValueFilter, tidewire_core::error::Error> { <ValueFilter>::json_field(field, json) } };
const _: () = { fn matches<'it>(it: &'it ValueFilter, value: &[u8]) -> bool { <ValueFilter>::matches(it, value) } };

// tidewire_core::tree::ValueType
use tidewire_core::tree::ValueType as _;
const _: () = { fn exhaustive(it: ValueType) { match it { ValueType::Plain { .. } => {} ValueType::Counter { .. } => {} ValueType::Set { .. } => {} ValueType::Map { .. } => {} ValueType::SortedSet { .. } => {} ValueType::List { .. } => {} } } };
const _: () = { fn build(it: ValueType) { let _: ValueType = ValueType::Plain; } };
const _: () = { fn build(it: ValueType) { let _: ValueType = ValueType::Counter; } };
const _: () = { fn build(it: ValueType) { let _: ValueType = ValueType::Set; } };
const _: () = { fn build(it: ValueType) { let _: ValueType = ValueType::Map; } };
const _: () = { fn build(it: ValueType) { let _: ValueType = ValueType::SortedSet; } };
const _: () = { fn build(it: ValueType) { let _: ValueType = ValueType::List; } };
const _: () = { const fn name(it: ValueType) -> &'static str { <ValueType>::name(it) } };
const _: () = { const fn is_collection(it: ValueType) -> bool { <ValueType>::is_collection(it) } };

// tidewire_core::tree::ValueUsage
use tidewire_core::tree::ValueUsage as _;
const _: () = { fn field(it: ValueUsage) { let _: &bool = &it.is_on_disk; } };
const _: () = { fn field(it: ValueUsage) { let _: &u64 = &it.buffered_bytes; } };
const _: () = { fn field(it: ValueUsage) { let _: &u64 = &it.file_bytes; } };
const _: () = { fn field(it: ValueUsage) { let _: &u64 = &it.live_bytes; } };
const _: () = { fn field(it: ValueUsage) { let _: &u64 = &it.reclaimable_bytes; } };
const _: () = { fn field(it: ValueUsage) { let _: &u64 = &it.files; } };
const _: () = { fn field(it: ValueUsage) { let _: &u64 = &it.values; } };
const _: () = { fn field(it: ValueUsage) { let _: &u64 = &it.spilled_bytes; } };
const _: () = { fn field(it: ValueUsage) { let _: &u64 = &it.cleaned_bytes; } };
const _: () = { fn field(it: ValueUsage) { let _: &u64 = &it.damaged_values; } };
const _: () = { fn field(it: ValueUsage) { let _: &Vec<PathBuf> = &it.damaged_files; } };
const _: () = { fn field(it: ValueUsage) { let _: &Option<tidewire_core::error::Error> = &it.failure; } };
const _: () = { fn field(it: ValueUsage) { let _: &Option<tidewire_core::error::Error> = &it.disk_full; } };

// tidewire_core::tree::Verified
use tidewire_core::tree::Verified as _;
const _: () = { fn field(it: Verified) { let _: &u64 = &it.keys; } };
const _: () = { fn field(it: Verified) { let _: &(u128, u128) = &it.digests; } };
const _: () = { fn field(it: Verified) { let _: &Vec<KeyDifference> = &it.differences; } };
const _: () = { fn field(it: Verified) { let _: &Vec<KeyDifference> = &it.on_their_way; } };
const _: () = { fn field(it: Verified) { let _: &u64 = &it.left_out; } };
const _: () = { fn field(it: Verified) { let _: &VersionVector = &it.here; } };
const _: () = { fn field(it: Verified) { let _: &VersionVector = &it.there; } };
const _: () = { fn build(it: Verified) { let _: Verified = Verified { keys: crate::any::<u64>(), digests: crate::any::<(u128, u128)>(), differences: crate::any::<Vec<KeyDifference>>(), on_their_way: crate::any::<Vec<KeyDifference>>(), left_out: crate::any::<u64>(), here: crate::any::<VersionVector>(), there: crate::any::<VersionVector>() }; } };
use tidewire_core::units as _;

// tidewire_core::units::ByteSize
use tidewire_core::units::ByteSize as _;
const _: () = { fn constant() { let _: &'static str = <ByteSize>::ALLOWED; } };
const _: () = { const fn new(bytes: u64) -> ByteSize { <ByteSize>::new(bytes) } };
const _: () = { const fn get(it: ByteSize) -> u64 { <ByteSize>::get(it) } };
const _: () = { fn as_len(it: ByteSize) -> usize { <ByteSize>::as_len(it) } };

// tidewire_core::units::HumanDuration
use tidewire_core::units::HumanDuration as _;
const _: () = { fn constant() { let _: &'static str = <HumanDuration>::ALLOWED; } };
const _: () = { const fn get(it: HumanDuration) -> Duration { <HumanDuration>::get(it) } };
use tidewire_core::wal as _;

// tidewire_core::wal::Bounds
use tidewire_core::wal::Bounds as _;
const _: () = { fn field(it: Bounds) { let _: &Lsn = &it.first; } };
const _: () = { fn field(it: Bounds) { let _: &Lsn = &it.next; } };
const _: () = { fn field(it: Bounds) { let _: &u64 = &it.records; } };
const _: () = { fn field(it: Bounds) { let _: &u64 = &it.retained_bytes; } };
const _: () = { fn field(it: Bounds) { let _: &u64 = &it.physical_bytes; } };
const _: () = { fn field(it: Bounds) { let _: &u64 = &it.trimmed_records; } };
const _: () = { fn field(it: Bounds) { let _: &u64 = &it.trimmed_bytes; } };
const _: () = { fn build(it: Bounds) { let _: Bounds = Bounds { first: crate::any::<Lsn>(), next: crate::any::<Lsn>(), records: crate::any::<u64>(), retained_bytes: crate::any::<u64>(), physical_bytes: crate::any::<u64>(), trimmed_records: crate::any::<u64>(), trimmed_bytes: crate::any::<u64>() }; } };
use tidewire_core::wal::Chain as _;

// tidewire_core::wal::CommitRunner
use tidewire_core::wal::CommitRunner as _;
const _: () = { fn new(tasks: Tasks) -> CommitRunner { <CommitRunner>::new(tasks) } };
const _: () = { fn simulated(tasks: Tasks, latency: Duration, random: Random) -> CommitRunner { <CommitRunner>::simulated(tasks, latency, random) } };

// tidewire_core::wal::Completion
use tidewire_core::wal::Completion as _;
const _: () = { fn new(answer: impl FnOnce(Result<(), StorageError>) + Send + 'static) -> Completion { <Completion>::new(answer) } };
const _: () = { fn with_fate(outcome: StorageOutcome, answer: impl FnOnce(Result<(), StorageError>) + Send + 'static) -> Completion { <Completion>::with_fate(outcome, answer) } };
const _: () = { fn fate<'it>(it: &'it Completion) -> &'it StorageOutcome { <Completion>::fate(it) } };
const _: () = { fn land<'it>(it: &'it Completion) -> bool { <Completion>::land(it) } };
const _: () = { fn complete(it: Completion, result: Result<(), StorageError>) { <Completion>::complete(it, result) } };

// tidewire_core::wal::Conditional
use tidewire_core::wal::Conditional as _;
const _: () = { fn field(it: Conditional) { let _: &Arc<[Bytes]> = &it.keys; } };
const _: () = { fn field(it: Conditional) { let _: &usize = &it.bytes; } };
const _: () = { fn field(it: Conditional) { let _: &usize = &it.held; } };
const _: () = { fn field(it: Conditional) { let _: &usize = &it.records; } };
const _: () = { fn field(it: Conditional) { let _: &Arc<Decide> = &it.decide; } };
const _: () = { fn build(it: Conditional) { let _: Conditional = Conditional { keys: crate::any::<Arc<[Bytes]>>(), bytes: crate::any::<usize>(), held: crate::any::<usize>(), records: crate::any::<usize>(), decide: crate::any::<Arc<Decide>>() }; } };

// tidewire_core::wal::CopiedFile
use tidewire_core::wal::CopiedFile as _;
const _: () = { fn field(it: CopiedFile) { let _: &String = &it.place; } };
const _: () = { fn field(it: CopiedFile) { let _: &Arc<dyn DiskFile> = &it.file; } };
const _: () = { fn field(it: CopiedFile) { let _: &u64 = &it.bytes; } };
const _: () = { fn field(it: CopiedFile) { let _: &bool = &it.is_fixed; } };
const _: () = { fn build(it: CopiedFile) { let _: CopiedFile = CopiedFile { place: crate::any::<String>(), file: crate::any::<Arc<dyn DiskFile>>(), bytes: crate::any::<u64>(), is_fixed: crate::any::<bool>() }; } };

// tidewire_core::wal::Decide
use tidewire_core::wal::Decide as _;
const _: () = { fn same(it: PhantomData<tidewire_core::wal::Decide>) -> PhantomData<dyn Fn(Lookup<'_>) -> Result<Vec<Mutation>, tidewire_core::error::Error> + Send + Sync> { it } };

// tidewire_core::wal::DurableGroups
use tidewire_core::wal::DurableGroups as _;
const _: () = { fn object(_: &dyn DurableGroups) {} };
const _: () = { fn has<This: ?Sized + Send + Sync + 'static>() {} fn supertraits<This: ?Sized + DurableGroups>() { has::<This>() } };
const _: () = { fn apply<'it, This: ?Sized + DurableGroups>(it: &'it This, group: &Arc<Group>) { <This as DurableGroups>::apply(it, group) } };
const _: () = { fn show<'it, This: ?Sized + DurableGroups>(it: &'it This, read: &mut dyn FnMut(Lookup<'_>)) { <This as DurableGroups>::show(it, read) } };
const _: () = { fn is_summary<'it, This: ?Sized + DurableGroups>(it: &'it This, arg1: &[u8]) -> bool { <This as DurableGroups>::is_summary(it, arg1) } };
const _: () = { fn is_followed<'it, This: ?Sized + DurableGroups>(it: &'it This) -> bool { <This as DurableGroups>::is_followed(it) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl DurableGroups for Own {
    fn apply(self: &Self, _: &Arc<Group>) { crate::any() }
} };

// tidewire_core::wal::FaultySource
#[cfg(feature = "test-util")] use tidewire_core::wal::FaultySource as _;
#[cfg(feature = "test-util")] const _: () = { fn new(inner: Arc<dyn LogSource>, faults: WalFaults, tasks: Tasks) -> FaultySource { <FaultySource>::new(inner, faults, tasks) } };

// tidewire_core::wal::FaultyStorage
#[cfg(feature = "test-util")] use tidewire_core::wal::FaultyStorage as _;
#[cfg(feature = "test-util")] const _: () = { fn new(inner: Arc<dyn WalStorage>, faults: WalFaults, tasks: Tasks) -> FaultyStorage { <FaultyStorage>::new(inner, faults, tasks) } };
#[cfg(feature = "test-util")] const _: () = { fn release<'it>(it: &'it FaultyStorage) { <FaultyStorage>::release(it) } };

// tidewire_core::wal::Filter
use tidewire_core::wal::Filter as _;
const _: () = { fn all() -> Filter { <Filter>::all() } };
const _: () = { fn maintenance(it: Filter) -> Filter { <Filter>::maintenance(it) } };
const _: () = { fn kinds(it: Filter, kinds: impl IntoIterator<Item = Kind>) -> Filter { <Filter>::kinds(it, kinds) } };
const _: () = { fn origins(it: Filter, origins: impl IntoIterator<Item = OriginTag>) -> Filter { <Filter>::origins(it, origins) } };
const _: () = { fn partitions(it: Filter, partitions: impl IntoIterator<Item = PartitionId>) -> Filter { <Filter>::partitions(it, partitions) } };
const _: () = { fn prefix(it: Filter, prefix: impl Into<Bytes>) -> Filter { <Filter>::prefix(it, prefix) } };
const _: () = { fn keys(it: Filter, from: impl Into<Bytes>, to: Option<Bytes>) -> Filter { <Filter>::keys(it, from, to) } };

// tidewire_core::wal::Found
use tidewire_core::wal::Found as _;
const _: () = { fn field(it: Found) { let _: &Bytes = &it.value; } };
const _: () = { fn field(it: Found) { let _: &Option<Version> = &it.version; } };
const _: () = { fn build(it: Found) { let _: Found = Found { value: crate::any::<Bytes>(), version: crate::any::<Option<Version>>() }; } };

// tidewire_core::wal::FoundLog
use tidewire_core::wal::FoundLog as _;
const _: () = { fn field(it: FoundLog) { let _: &LogIdentity = &it.identity; } };
const _: () = { fn field(it: FoundLog) { let _: &bool = &it.has_groups; } };
const _: () = { fn build(it: FoundLog) { let _: FoundLog = FoundLog { identity: crate::any::<LogIdentity>(), has_groups: crate::any::<bool>() }; } };

// tidewire_core::wal::GroupReader
use tidewire_core::wal::GroupReader as _;
const _: () = { fn object(_: &dyn GroupReader) {} };
const _: () = { fn has<This: ?Sized + Send>() {} fn supertraits<This: ?Sized + GroupReader>() { has::<This>() } };
const _: () = { fn next<'life0, 'async_trait, This: ?Sized + GroupReader>(it: &'life0 mut This, from: Lsn, end: Lsn) -> Pin<Box<dyn Future<Output = Result<Vec<Arc<Group>>, StorageError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as GroupReader>::next(it, from, end) } };
const _: () = { fn rest<'it, This: ?Sized + GroupReader>(it: &'it mut This) { <This as GroupReader>::rest(it) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl GroupReader for Own {
    fn next<'life0, 'async_trait>(self: &'life0 mut Self, _: Lsn, _: Lsn) -> Pin<Box<dyn Future<Output = Result<Vec<Arc<Group>>, StorageError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
    fn rest(self: &mut Self) { crate::any() }
} };

// tidewire_core::wal::Handed
use tidewire_core::wal::Handed as _;
const _: () = { fn chain<'it>(it: &'it Handed) -> Chain { <Handed>::chain(it) } };
const _: () = { fn applied(it: Handed) -> Result<(), tidewire_core::error::Error> { crate::sent(<Handed>::applied(it)) } };

// tidewire_core::wal::Log
use tidewire_core::wal::Log as _;
const _: () = { fn new(storage: Arc<dyn WalStorage>, recent_bytes: usize) -> Log { <Log>::new(storage, recent_bytes) } };
const _: () = { fn resize_cache<'it>(it: &'it Log, recent_bytes: usize) { <Log>::resize_cache(it, recent_bytes) } };
const _: () = { fn remember<'it>(it: &'it Log, group: &Arc<Group>) { <Log>::remember(it, group) } };
const _: () = { fn read<'it>(it: &'it Log, from: Lsn, limit: usize) -> Result<Vec<Arc<Group>>, StorageError> { crate::sent(<Log>::read(it, from, limit)) } };
const _: () = { fn recent<'it>(it: &'it Log, from: Lsn, limit: usize) -> Option<Vec<Arc<Group>>> { <Log>::recent(it, from, limit) } };
const _: () = { fn reader<'it>(it: &'it Log, step: usize) -> Box<dyn GroupReader> { <Log>::reader(it, step) } };
const _: () = { fn recent_bytes<'it>(it: &'it Log) -> u64 { <Log>::recent_bytes(it) } };
const _: () = { fn storage<'it>(it: &'it Log) -> &'it Arc<dyn WalStorage> { <Log>::storage(it) } };

// tidewire_core::wal::LogIdentity
use tidewire_core::wal::LogIdentity as _;
const _: () = { fn field(it: LogIdentity) { let _: &Incarnation = &it.incarnation; } };
const _: () = { fn field(it: LogIdentity) { let _: &ClusterId = &it.cluster; } };
const _: () = { fn field(it: LogIdentity) { let _: &TreeName = &it.tree; } };
const _: () = { fn field(it: LogIdentity) { let _: &u16 = &it.partitions; } };
const _: () = { fn field(it: LogIdentity) { let _: &MergeMode = &it.merge; } };
const _: () = { fn field(it: LogIdentity) { let _: &BTreeMap<OriginTag, (ClusterId, Incarnation)> = &it.origins; } };
const _: () = { fn build(it: LogIdentity) { let _: LogIdentity = LogIdentity { incarnation: crate::any::<Incarnation>(), cluster: crate::any::<ClusterId>(), tree: crate::any::<TreeName>(), partitions: crate::any::<u16>(), merge: crate::any::<MergeMode>(), origins: crate::any::<BTreeMap<OriginTag, (ClusterId, Incarnation)>>() }; } };
const _: () = { fn path(dir: &Path) -> PathBuf { <LogIdentity>::path(dir) } };
const _: () = { fn load(disk: &dyn Disk, dir: &Path) -> Result<Option<LogIdentity>, StorageError> { <LogIdentity>::load(disk, dir) } };
const _: () = { fn has_segments(disk: &dyn Disk, dir: &Path) -> Result<bool, StorageError> { <LogIdentity>::has_segments(disk, dir) } };
const _: () = { fn store<'it>(it: &'it LogIdentity, disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> { <LogIdentity>::store(it, disk, dir) } };
const _: () = { fn incarnation_of<'it>(it: &'it LogIdentity, origin: OriginTag) -> Option<Incarnation> { <LogIdentity>::incarnation_of(it, origin) } };

// tidewire_core::wal::LogSaturation
use tidewire_core::wal::LogSaturation as _;
const _: () = { fn field(it: LogSaturation) { let _: &u8 = &it.percent; } };
const _: () = { fn field(it: LogSaturation) { let _: &u64 = &it.pending_bytes; } };
const _: () = { fn field(it: LogSaturation) { let _: &u64 = &it.capacity_bytes; } };
const _: () = { fn field(it: LogSaturation) { let _: &u64 = &it.in_flight_bytes; } };
const _: () = { fn field(it: LogSaturation) { let _: &u64 = &it.waiting_writers; } };
const _: () = { fn field(it: LogSaturation) { let _: &bool = &it.rejects_writes; } };

// tidewire_core::wal::LogSelector
use tidewire_core::wal::LogSelector as _;
const _: () = { fn new(storage: Arc<dyn WalStorage>, filter: Filter) -> LogSelector { <LogSelector>::new(storage, filter) } };
const _: () = { fn filter<'it>(it: &'it LogSelector) -> &'it Filter { <LogSelector>::filter(it) } };
const _: () = { fn next<'it>(it: &'it mut LogSelector, from: Lsn, end: Lsn) -> Result<Selection, StorageError> { crate::sent(<LogSelector>::next(it, from, end)) } };
const _: () = { fn rest<'it>(it: &'it mut LogSelector) { <LogSelector>::rest(it) } };

// tidewire_core::wal::LogSource
use tidewire_core::wal::LogSource as _;
const _: () = { fn object(_: &dyn LogSource) {} };
const _: () = { fn has<This: ?Sized + Send + Sync + 'static>() {} fn supertraits<This: ?Sized + LogSource>() { has::<This>() } };
const _: () = { fn name<'it, This: ?Sized + LogSource>(it: &'it This) -> &'it str { <This as LogSource>::name(it) } };
const _: () = { fn location<'it, This: ?Sized + LogSource>(it: &'it This, tree: &TreeName) -> String { <This as LogSource>::location(it, tree) } };
const _: () = { fn find<'life0, 'life1, 'async_trait, This: ?Sized + LogSource>(it: &'life0 This, tree: &'life1 TreeName) -> Pin<Box<dyn Future<Output = Result<Option<FoundLog>, StorageError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as LogSource>::find(it, tree) } };
const _: () = { fn open<'life0, 'async_trait, This: ?Sized + LogSource>(it: &'life0 This, new: LogIdentity, from: Lsn, visit: Visitor) -> Pin<Box<dyn Future<Output = Result<LogStart, StorageError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as LogSource>::open(it, new, from, visit) } };
const _: () = { fn estimate_replay_bytes<'life0, 'life1, 'async_trait, This: ?Sized + LogSource>(it: &'life0 This, tree: &'life1 TreeName, from: Lsn) -> Pin<Box<dyn Future<Output = Option<u64>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as LogSource>::estimate_replay_bytes(it, tree, from) } };
const _: () = { fn remove<'life0, 'life1, 'async_trait, This: ?Sized + LogSource>(it: &'life0 This, tree: &'life1 TreeName) -> Pin<Box<dyn Future<Output = Result<(), StorageError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as LogSource>::remove(it, tree) } };
const _: () = { fn mirror<'it, This: ?Sized + LogSource>(it: &'it This) -> Option<Arc<dyn Mirror>> { <This as LogSource>::mirror(it) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl LogSource for Own {
    fn name(self: &Self) -> &str { crate::any() }
    fn location(self: &Self, _: &TreeName) -> String { crate::any() }
    fn find<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 TreeName) -> Pin<Box<dyn Future<Output = Result<Option<FoundLog>, StorageError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { crate::any() }
    fn open<'life0, 'async_trait>(self: &'life0 Self, _: LogIdentity, _: Lsn, _: Visitor) -> Pin<Box<dyn Future<Output = Result<LogStart, StorageError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
    fn remove<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 TreeName) -> Pin<Box<dyn Future<Output = Result<(), StorageError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { crate::any() }
} };

// tidewire_core::wal::LogSourceSubject
#[cfg(feature = "test-util")] use tidewire_core::wal::LogSourceSubject as _;
#[cfg(feature = "test-util")] const _: () = { fn field(it: LogSourceSubject) { let _: &Arc<dyn LogSource> = &it.source; } };
#[cfg(feature = "test-util")] const _: () = { fn field(it: LogSourceSubject) { let _: &bool = &it.shared; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: LogSourceSubject) { let _: LogSourceSubject = LogSourceSubject { source: crate::any::<Arc<dyn LogSource>>(), shared: crate::any::<bool>() }; } };

// tidewire_core::wal::LogStart
use tidewire_core::wal::LogStart as _;
const _: () = { fn field(it: LogStart) { let _: &Arc<dyn WalStorage> = &it.storage; } };
const _: () = { fn field(it: LogStart) { let _: &LogIdentity = &it.identity; } };
const _: () = { fn field(it: LogStart) { let _: &Lsn = &it.next_lsn; } };
const _: () = { fn field(it: LogStart) { let _: &GroupSequence = &it.next_group; } };
const _: () = { fn build(it: LogStart) { let _: LogStart = LogStart { storage: crate::any::<Arc<dyn WalStorage>>(), identity: crate::any::<LogIdentity>(), next_lsn: crate::any::<Lsn>(), next_group: crate::any::<GroupSequence>() }; } };

// tidewire_core::wal::LogState
use tidewire_core::wal::LogState as _;
const _: () = { fn exhaustive(it: LogState) { match it { LogState::Working { .. } => {} LogState::Repairing { .. } => {} LogState::Failed { .. } => {} LogState::Broken { .. } => {} } } };
const _: () = { fn build(it: LogState) { let _: LogState = LogState::Working; } };
const _: () = { fn build(it: LogState) { let _: LogState = LogState::Repairing { cause: crate::any::<tidewire_core::error::Error>() }; } };
const _: () = { fn build(it: LogState) { let _: LogState = LogState::Failed { cause: crate::any::<tidewire_core::error::Error>(), repairs: crate::any::<u32>(), next_try: crate::any::<Duration>() }; } };
const _: () = { fn build(it: LogState) { let _: LogState = LogState::Broken { cause: crate::any::<tidewire_core::error::Error>() }; } };

// tidewire_core::wal::Lookup
use tidewire_core::wal::Lookup as _;
const _: () = { fn same<'a>(it: PhantomData<tidewire_core::wal::Lookup<'a>>) -> PhantomData<&'a dyn Fn(&[u8]) -> Option<Found>> { it } };

// tidewire_core::wal::MemSource
#[cfg(feature = "test-util")] use tidewire_core::wal::MemSource as _;
#[cfg(feature = "test-util")] const _: () = { fn new(in_flight: usize) -> MemSource { <MemSource>::new(in_flight) } };

// tidewire_core::wal::MemStorage
#[cfg(feature = "test-util")] use tidewire_core::wal::MemStorage as _;
#[cfg(feature = "test-util")] const _: () = { fn new(own: &ClusterId, incarnation: Incarnation, in_flight: usize) -> MemStorage { <MemStorage>::new(own, incarnation, in_flight) } };
#[cfg(feature = "test-util")] const _: () = { fn groups<'it>(it: &'it MemStorage) -> Vec<Arc<Group>> { <MemStorage>::groups(it) } };

// tidewire_core::wal::Mirror
use tidewire_core::wal::Mirror as _;
const _: () = { fn object(_: &dyn Mirror) {} };
const _: () = { fn has<This: ?Sized + Send + Sync + 'static>() {} fn supertraits<This: ?Sized + Mirror>() { has::<This>() } };
const _: () = { fn write_file<'life0, 'life1, 'async_trait, This: ?Sized + Mirror>(it: &'life0 This, tree: &'life1 TreeName, file: TreeFile, contents: Option<Bytes>) -> Pin<Box<dyn Future<Output = Result<(), tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as Mirror>::write_file(it, tree, file, contents) } };
const _: () = { fn store_snapshots<'life0, 'async_trait, This: ?Sized + Mirror>(it: &'life0 This) -> Pin<Box<dyn Future<Output = Result<(), tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as Mirror>::store_snapshots(it) } };
const _: () = { fn write_intents<'it, This: ?Sized + Mirror>(it: &'it This, contents: Bytes, trees: Vec<TreeName>) -> Result<(), tidewire_core::error::Error> { <This as Mirror>::write_intents(it, contents, trees) } };
const _: () = { fn remove_intents<'life0, 'async_trait, This: ?Sized + Mirror>(it: &'life0 This) -> Pin<Box<dyn Future<Output = Result<(), tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as Mirror>::remove_intents(it) } };
const _: () = { fn has_lease<'it, This: ?Sized + Mirror>(it: &'it This) -> bool { <This as Mirror>::has_lease(it) } };
const _: () = { fn check_lease<'life0, 'async_trait, This: ?Sized + Mirror>(it: &'life0 This) -> Pin<Box<dyn Future<Output = Result<(), tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as Mirror>::check_lease(it) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl Mirror for Own {
    fn write_file<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 TreeName, _: TreeFile, _: Option<Bytes>) -> Pin<Box<dyn Future<Output = Result<(), tidewire_core::error::Error>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { crate::any() }
    fn store_snapshots<'life0, 'async_trait>(self: &'life0 Self) -> Pin<Box<dyn Future<Output = Result<(), tidewire_core::error::Error>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
    fn write_intents(self: &Self, _: Bytes, _: Vec<TreeName>) -> Result<(), tidewire_core::error::Error> { crate::any() }
    fn remove_intents<'life0, 'async_trait>(self: &'life0 Self) -> Pin<Box<dyn Future<Output = Result<(), tidewire_core::error::Error>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
    fn has_lease(self: &Self) -> bool { crate::any() }
    fn check_lease<'life0, 'async_trait>(self: &'life0 Self) -> Pin<Box<dyn Future<Output = Result<(), tidewire_core::error::Error>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
} };

// tidewire_core::wal::PartitionExtent
use tidewire_core::wal::PartitionExtent as _;
const _: () = { fn field(it: PartitionExtent) { let _: &Offset = &it.first; } };
const _: () = { fn field(it: PartitionExtent) { let _: &Offset = &it.next; } };
const _: () = { fn field(it: PartitionExtent) { let _: &u64 = &it.records; } };
const _: () = { fn field(it: PartitionExtent) { let _: &u64 = &it.bytes; } };
const _: () = { fn build(it: PartitionExtent) { let _: PartitionExtent = PartitionExtent { first: crate::any::<Offset>(), next: crate::any::<Offset>(), records: crate::any::<u64>(), bytes: crate::any::<u64>() }; } };

// tidewire_core::wal::PartitionKey
use tidewire_core::wal::PartitionKey as _;
const _: () = { fn same(it: PhantomData<tidewire_core::wal::PartitionKey>) -> PhantomData<(OriginTag, PartitionId)> { it } };

// tidewire_core::wal::Selected
use tidewire_core::wal::Selected as _;
const _: () = { fn field<'a>(it: Selected<'a>) { let _: &Lsn = &it.lsn; } };
const _: () = { fn field<'a>(it: Selected<'a>) { let _: &OriginTag = &it.origin; } };
const _: () = { fn field<'a>(it: Selected<'a>) { let _: &Offset = &it.offset; } };
const _: () = { fn field<'a>(it: Selected<'a>) { let _: &RecordView<'a> = &it.record; } };
const _: () = { fn build<'a>(it: Selected<'a>) { let _: Selected<'a> = Selected { lsn: crate::any::<Lsn>(), origin: crate::any::<OriginTag>(), offset: crate::any::<Offset>(), record: crate::any::<RecordView<'a>>() }; } };

// tidewire_core::wal::Selection
use tidewire_core::wal::Selection as _;
const _: () = { fn of_groups(groups: &[Arc<Group>], range: (Lsn, Lsn), filter: &Filter) -> Result<Selection, StorageError> { <Selection>::of_groups(groups, range, filter) } };
const _: () = { fn up_to(it: Selection, next: Lsn) -> Selection { <Selection>::up_to(it, next) } };
const _: () = { fn iter<'it>(it: &'it Selection) -> impl Iterator<Item = Selected<'it>> { <Selection>::iter(it) } };
const _: () = { fn len<'it>(it: &'it Selection) -> usize { <Selection>::len(it) } };
const _: () = { fn is_empty<'it>(it: &'it Selection) -> bool { <Selection>::is_empty(it) } };
const _: () = { fn next<'it>(it: &'it Selection) -> Lsn { <Selection>::next(it) } };
const _: () = { fn bytes<'it>(it: &'it Selection) -> usize { <Selection>::bytes(it) } };
const _: () = { fn slice<'it>(it: &'it Selection, part: &[u8]) -> Bytes { <Selection>::slice(it, part) } };

// tidewire_core::wal::StorageOutcome
use tidewire_core::wal::StorageOutcome as _;
const _: () = { fn land<'it>(it: &'it StorageOutcome) -> bool { <StorageOutcome>::land(it) } };
const _: () = { fn give_up<'it>(it: &'it StorageOutcome) -> bool { <StorageOutcome>::give_up(it) } };
const _: () = { fn is_given_up<'it>(it: &'it StorageOutcome) -> bool { <StorageOutcome>::is_given_up(it) } };
const _: () = { fn mark_absent<'it>(it: &'it StorageOutcome) { <StorageOutcome>::mark_absent(it) } };
const _: () = { fn is_absent<'it>(it: &'it StorageOutcome) -> bool { <StorageOutcome>::is_absent(it) } };
const _: () = { fn given_up<'it>(it: &'it StorageOutcome) { crate::sent(<StorageOutcome>::given_up(it)) } };

// tidewire_core::wal::TreeFile
use tidewire_core::wal::TreeFile as _;
const _: () = { fn exhaustive(it: TreeFile) { match it { TreeFile::Seed { .. } => {} TreeFile::RunHistory { .. } => {} } } };
const _: () = { fn build(it: TreeFile) { let _: TreeFile = TreeFile::Seed; } };
const _: () = { fn build(it: TreeFile) { let _: TreeFile = TreeFile::RunHistory; } };
const _: () = { const fn path(it: TreeFile) -> &'static str { <TreeFile>::path(it) } };

// tidewire_core::wal::Visitor
use tidewire_core::wal::Visitor as _;
const _: () = { fn same(it: PhantomData<tidewire_core::wal::Visitor>) -> PhantomData<Box<dyn FnMut(&Arc<Group>) + Send>> { it } };

// tidewire_core::wal::WalCall
#[cfg(feature = "test-util")] use tidewire_core::wal::WalCall as _;
#[cfg(feature = "test-util")] const _: () = { fn exhaustive(it: WalCall) { match it { WalCall::Append { .. } => {} WalCall::Reconcile { .. } => {} WalCall::Read { .. } => {} WalCall::Trim { .. } => {} WalCall::Enroll { .. } => {} } } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: WalCall) { let _: WalCall = WalCall::Append; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: WalCall) { let _: WalCall = WalCall::Reconcile; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: WalCall) { let _: WalCall = WalCall::Read; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: WalCall) { let _: WalCall = WalCall::Trim; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: WalCall) { let _: WalCall = WalCall::Enroll; } };

// tidewire_core::wal::WalFault
#[cfg(feature = "test-util")] use tidewire_core::wal::WalFault as _;
#[cfg(feature = "test-util")] const _: () = { fn exhaustive(it: WalFault) { match it { WalFault::Fail { .. } => {} WalFault::Hang { .. } => {} WalFault::Block { .. } => {} WalFault::Late { .. } => {} WalFault::AnswerLate { .. } => {} WalFault::Panic { .. } => {} } } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: WalFault) { let _: WalFault = WalFault::Fail(crate::any::<StorageErrorKind>()); } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: WalFault) { let _: WalFault = WalFault::Hang; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: WalFault) { let _: WalFault = WalFault::Block; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: WalFault) { let _: WalFault = WalFault::Late(crate::any::<Duration>()); } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: WalFault) { let _: WalFault = WalFault::AnswerLate(crate::any::<Duration>()); } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: WalFault) { let _: WalFault = WalFault::Panic; } };

// tidewire_core::wal::WalFaults
#[cfg(feature = "test-util")] use tidewire_core::wal::WalFaults as _;
#[cfg(feature = "test-util")] const _: () = { fn from_seed(seed: u64) -> WalFaults { <WalFaults>::from_seed(seed) } };
#[cfg(feature = "test-util")] const _: () = { fn order<'it>(it: &'it WalFaults, call: WalCall, nth: u64, fault: WalFault) { <WalFaults>::order(it, call, nth, fault) } };
#[cfg(feature = "test-util")] const _: () = { fn always<'it>(it: &'it WalFaults, call: WalCall, fault: WalFault) { <WalFaults>::always(it, call, fault) } };
#[cfg(feature = "test-util")] const _: () = { fn by_chance<'it>(it: &'it WalFaults, call: WalCall, chance: f64) { <WalFaults>::by_chance(it, call, chance) } };
#[cfg(feature = "test-util")] const _: () = { fn latency<'it>(it: &'it WalFaults, least: Duration, most: Duration) { <WalFaults>::latency(it, least, most) } };
#[cfg(feature = "test-util")] const _: () = { fn count<'it>(it: &'it WalFaults, call: WalCall) -> u64 { <WalFaults>::count(it, call) } };
#[cfg(feature = "test-util")] const _: () = { fn hanging<'it>(it: &'it WalFaults) -> usize { <WalFaults>::hanging(it) } };
#[cfg(feature = "test-util")] const _: () = { fn heal<'it>(it: &'it WalFaults) { <WalFaults>::heal(it) } };

// tidewire_core::wal::WalMetrics
use tidewire_core::wal::WalMetrics as _;
const _: () = { fn new(metrics: &Metrics) -> WalMetrics { <WalMetrics>::new(metrics) } };
const _: () = { fn forget<'it>(it: &'it WalMetrics, tree: &TreeName) { <WalMetrics>::forget(it, tree) } };

// tidewire_core::wal::WalStorage
use tidewire_core::wal::WalStorage as _;
const _: () = { fn object(_: &dyn WalStorage) {} };
const _: () = { fn has<This: ?Sized + Send + Sync + 'static>() {} fn supertraits<This: ?Sized + WalStorage>() { has::<This>() } };
const _: () = { fn in_flight<'it, This: ?Sized + WalStorage>(it: &'it This) -> usize { <This as WalStorage>::in_flight(it) } };
const _: () = { fn append<'it, This: ?Sized + WalStorage>(it: &'it This, group: Arc<Group>, done: Completion) { <This as WalStorage>::append(it, group, done) } };
const _: () = { fn read<'life0, 'async_trait, This: ?Sized + WalStorage>(it: &'life0 This, from: Lsn, limit: usize) -> Pin<Box<dyn Future<Output = Result<Vec<Arc<Group>>, StorageError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as WalStorage>::read(it, from, limit) } };
const _: () = { fn read_filtered<'life0, 'life1, 'async_trait, This: ?Sized + WalStorage>(it: &'life0 This, arg1: (Lsn, Lsn), filter: &'life1 Filter, limit: usize) -> Pin<Box<dyn Future<Output = Result<Selection, StorageError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as WalStorage>::read_filtered(it, arg1, filter, limit) } };
const _: () = { fn reader<'it, This: ?Sized + WalStorage>(it: &'it This, step: usize) -> Option<Box<dyn GroupReader>> { <This as WalStorage>::reader(it, step) } };
const _: () = { fn read_partition<'life0, 'async_trait, This: ?Sized + WalStorage>(it: &'life0 This, key: PartitionKey, from: Offset, until: Lsn, limit: usize) -> Pin<Box<dyn Future<Output = Result<Selection, StorageError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as WalStorage>::read_partition(it, key, from, until, limit) } };
const _: () = { fn bounds<'it, This: ?Sized + WalStorage>(it: &'it This) -> Bounds { <This as WalStorage>::bounds(it) } };
const _: () = { fn bounds_after_trim<'it, This: ?Sized + WalStorage>(it: &'it This, before: Lsn) -> Bounds { <This as WalStorage>::bounds_after_trim(it, before) } };
const _: () = { fn first_at_or_above<'it, This: ?Sized + WalStorage>(it: &'it This, hlc: Hlc) -> Lsn { <This as WalStorage>::first_at_or_above(it, hlc) } };
const _: () = { fn hlc_near<'it, This: ?Sized + WalStorage>(it: &'it This, lsn: Lsn) -> Option<Hlc> { <This as WalStorage>::hlc_near(it, lsn) } };
const _: () = { fn partition<'it, This: ?Sized + WalStorage>(it: &'it This, key: PartitionKey) -> PartitionExtent { <This as WalStorage>::partition(it, key) } };
const _: () = { fn files<'it, This: ?Sized + WalStorage>(it: &'it This) -> std::io::Result<Option<Vec<CopiedFile>>> { <This as WalStorage>::files(it) } };
const _: () = { fn lost_file<'it, This: ?Sized + WalStorage>(it: &'it This) -> Option<PathBuf> { <This as WalStorage>::lost_file(it) } };
const _: () = { fn bytes_after<'it, This: ?Sized + WalStorage>(it: &'it This, lsn: Lsn) -> u64 { <This as WalStorage>::bytes_after(it, lsn) } };
const _: () = { fn first_uncovered<'it, This: ?Sized + WalStorage>(it: &'it This, origin: OriginTag, held: Option<&OriginMarks>) -> Lsn { <This as WalStorage>::first_uncovered(it, origin, held) } };
const _: () = { fn trimmed_end<'it, This: ?Sized + WalStorage>(it: &'it This, origin: OriginTag, partition: PartitionId) -> Offset { <This as WalStorage>::trimmed_end(it, origin, partition) } };
const _: () = { fn trim<'life0, 'async_trait, This: ?Sized + WalStorage>(it: &'life0 This, before: Lsn) -> Pin<Box<dyn Future<Output = Result<(), StorageError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as WalStorage>::trim(it, before) } };
const _: () = { fn reconcile<'it, This: ?Sized + WalStorage>(it: &'it This, done: Completion) { <This as WalStorage>::reconcile(it, done) } };
const _: () = { fn enroll<'life0, 'life1, 'async_trait, This: ?Sized + WalStorage>(it: &'life0 This, origin: &'life1 ClusterId, incarnation: Incarnation) -> Pin<Box<dyn Future<Output = Result<(), StorageError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as WalStorage>::enroll(it, origin, incarnation) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl WalStorage for Own {
    fn append(self: &Self, _: Arc<Group>, _: Completion) { crate::any() }
    fn read<'life0, 'async_trait>(self: &'life0 Self, _: Lsn, _: usize) -> Pin<Box<dyn Future<Output = Result<Vec<Arc<Group>>, StorageError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
    fn bounds(self: &Self) -> Bounds { crate::any() }
    fn bytes_after(self: &Self, _: Lsn) -> u64 { crate::any() }
    fn first_uncovered(self: &Self, _: OriginTag, _: Option<&OriginMarks>) -> Lsn { crate::any() }
    fn trimmed_end(self: &Self, _: OriginTag, _: PartitionId) -> Offset { crate::any() }
    fn trim<'life0, 'async_trait>(self: &'life0 Self, _: Lsn) -> Pin<Box<dyn Future<Output = Result<(), StorageError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait { crate::any() }
    fn reconcile(self: &Self, _: Completion) { crate::any() }
    fn enroll<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 ClusterId, _: Incarnation) -> Pin<Box<dyn Future<Output = Result<(), StorageError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { crate::any() }
} };

// tidewire_core::wal::WalSubject
#[cfg(feature = "test-util")] use tidewire_core::wal::WalSubject as _;
#[cfg(feature = "test-util")] const _: () = { fn field(it: WalSubject) { let _: &Arc<dyn WalStorage> = &it.storage; } };
#[cfg(feature = "test-util")] const _: () = { fn field(it: WalSubject) { let _: &ClusterId = &it.cluster; } };
#[cfg(feature = "test-util")] const _: () = { fn field(it: WalSubject) { let _: &Incarnation = &it.incarnation; } };
#[cfg(feature = "test-util")] const _: () = { fn field(it: WalSubject) { let _: &u16 = &it.partitions; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: WalSubject) { let _: WalSubject = WalSubject { storage: crate::any::<Arc<dyn WalStorage>>(), cluster: crate::any::<ClusterId>(), incarnation: crate::any::<Incarnation>(), partitions: crate::any::<u16>() }; } };

// tidewire_core::wal::Writer
use tidewire_core::wal::Writer as _;
const _: () = { fn chain<'it>(it: &'it Writer) -> Chain { <Writer>::chain(it) } };
const _: () = { fn hand_over<'it>(it: &'it Writer, groups: Vec<ReadyGroup>, behind: Option<Chain>) -> Result<Handed, tidewire_core::error::Error> { crate::sent(<Writer>::hand_over(it, groups, behind)) } };
const _: () = { fn saturation<'it>(it: &'it Writer) -> LogSaturation { <Writer>::saturation(it) } };
const _: () = { fn abandoned_records<'it>(it: &'it Writer) -> u64 { <Writer>::abandoned_records(it) } };
const _: () = { fn stall<'it>(it: &'it Writer, after: Duration) -> Option<(Duration, tidewire_core::error::Error)> { <Writer>::stall(it, after) } };
const _: () = { fn new(config: WriterConfig, start: WriterStart) -> Writer { <Writer>::new(config, start) } };
const _: () = { fn append<'it>(it: &'it Writer, mutations: &[Mutation]) -> Result<Hlc, tidewire_core::error::Error> { crate::sent(<Writer>::append(it, mutations)) } };
const _: () = { fn append_if<'it>(it: &'it Writer, write: &Conditional) -> Result<Hlc, tidewire_core::error::Error> { crate::sent(<Writer>::append_if(it, write)) } };
const _: () = { fn observed<'it>(it: &'it Writer) -> VersionVector { <Writer>::observed(it) } };
const _: () = { fn step_above<'it>(it: &'it Writer, offsets: &[(PartitionId, Offset)], observed: &VersionVector) { <Writer>::step_above(it, offsets, observed) } };
const _: () = { fn resolved<'it>(it: &'it Writer) -> Result<Option<(Hlc, Lsn)>, tidewire_core::error::Error> { crate::sent(<Writer>::resolved(it)) } };
const _: () = { fn has_applied<'it>(it: &'it Writer, hlc: Hlc) -> bool { <Writer>::has_applied(it, hlc) } };
const _: () = { fn pending_bytes<'it>(it: &'it Writer) -> u64 { <Writer>::pending_bytes(it) } };
const _: () = { fn local_promise<'it>(it: &'it Writer) -> Option<Hlc> { crate::sent(<Writer>::local_promise(it)) } };
const _: () = { fn failure<'it>(it: &'it Writer) -> Option<tidewire_core::error::Error> { <Writer>::failure(it) } };
const _: () = { fn halt<'it>(it: &'it Writer, cause: tidewire_core::error::Error) { <Writer>::halt(it, cause) } };
const _: () = { fn log_state<'it>(it: &'it Writer) -> LogState { <Writer>::log_state(it) } };
const _: () = { fn watch_deadlines<'it>(it: &'it Writer) { crate::sent(<Writer>::watch_deadlines(it)) } };
const _: () = { fn drain<'it>(it: &'it Writer, budget: Duration) { crate::sent(<Writer>::drain(it, budget)) } };
const _: () = { fn kill<'it>(it: &'it Writer) { crate::sent(<Writer>::kill(it)) } };
const _: () = { fn abandon<'it>(it: &'it Writer) { <Writer>::abandon(it) } };

// tidewire_core::wal::WriterConfig
use tidewire_core::wal::WriterConfig as _;
const _: () = { fn field(it: WriterConfig) { let _: &TreeName = &it.tree; } };
const _: () = { fn field(it: WriterConfig) { let _: &OriginTag = &it.origin; } };
const _: () = { fn field(it: WriterConfig) { let _: &Incarnation = &it.incarnation; } };
const _: () = { fn field(it: WriterConfig) { let _: &u16 = &it.partitions; } };
const _: () = { fn field(it: WriterConfig) { let _: &Limits = &it.limits; } };
const _: () = { fn field(it: WriterConfig) { let _: &Arc<HybridClock> = &it.clock; } };
const _: () = { fn field(it: WriterConfig) { let _: &Arc<dyn WalStorage> = &it.storage; } };
const _: () = { fn field(it: WriterConfig) { let _: &CommitRunner = &it.runner; } };
const _: () = { fn field(it: WriterConfig) { let _: &Arc<dyn DurableGroups> = &it.groups; } };
const _: () = { fn field(it: WriterConfig) { let _: &WalMetrics = &it.metrics; } };
const _: () = { fn build(it: WriterConfig) { let _: WriterConfig = WriterConfig { tree: crate::any::<TreeName>(), origin: crate::any::<OriginTag>(), incarnation: crate::any::<Incarnation>(), partitions: crate::any::<u16>(), limits: crate::any::<Limits>(), clock: crate::any::<Arc<HybridClock>>(), storage: crate::any::<Arc<dyn WalStorage>>(), runner: crate::any::<CommitRunner>(), groups: crate::any::<Arc<dyn DurableGroups>>(), metrics: crate::any::<WalMetrics>() }; } };

// tidewire_core::wal::WriterStart
use tidewire_core::wal::WriterStart as _;
const _: () = { fn field(it: WriterStart) { let _: &Lsn = &it.lsn; } };
const _: () = { fn field(it: WriterStart) { let _: &GroupSequence = &it.sequence; } };
const _: () = { fn field(it: WriterStart) { let _: &Vec<Offset> = &it.offsets; } };
const _: () = { fn field(it: WriterStart) { let _: &VersionVector = &it.observed; } };
const _: () = { fn build(it: WriterStart) { let _: WriterStart = WriterStart { lsn: crate::any::<Lsn>(), sequence: crate::any::<GroupSequence>(), offsets: crate::any::<Vec<Offset>>(), observed: crate::any::<VersionVector>() }; } };

// tidewire_core::wal::conformance
#[cfg(feature = "test-util")] use tidewire_core::wal::conformance as _;
#[cfg(feature = "test-util")] const _: () = { async fn conformance(make: impl AsyncFn() -> WalSubject) { tidewire_core::wal::conformance(make).await } };
use tidewire_core::wal::file as _;

// tidewire_core::wal::file::CheckProgress
use tidewire_core::wal::file::CheckProgress as _;
const _: () = { fn same<'a>(it: PhantomData<tidewire_core::wal::file::CheckProgress<'a>>) -> PhantomData<&'a mut dyn FnMut(u64, u64)> { it } };

// tidewire_core::wal::file::Checkup
use tidewire_core::wal::file::Checkup as _;
const _: () = { fn field(it: Checkup) { let _: &Vec<SegmentReport> = &it.segments; } };
const _: () = { fn field(it: Checkup) { let _: &u64 = &it.tail_bytes; } };
const _: () = { fn field(it: Checkup) { let _: &Option<Damage> = &it.damage; } };
const _: () = { fn build(it: Checkup) { let _: Checkup = Checkup { segments: crate::any::<Vec<SegmentReport>>(), tail_bytes: crate::any::<u64>(), damage: crate::any::<Option<Damage>>() }; } };
const _: () = { fn records<'it>(it: &'it Checkup) -> u64 { <Checkup>::records(it) } };
const _: () = { fn groups<'it>(it: &'it Checkup) -> u64 { <Checkup>::groups(it) } };
const _: () = { fn bytes<'it>(it: &'it Checkup) -> u64 { <Checkup>::bytes(it) } };

// tidewire_core::wal::file::CopiedFile
use tidewire_core::wal::file::CopiedFile as _;
const _: () = { fn same(it: PhantomData<tidewire_core::wal::file::CopiedFile>) -> PhantomData<CopiedFile> { it } };

// tidewire_core::wal::file::DECODERS
#[cfg(feature = "test-util")] use tidewire_core::wal::file::DECODERS as _;
#[cfg(feature = "test-util")] const _: &[Decoder] = tidewire_core::wal::file::DECODERS;

// tidewire_core::wal::file::Damage
use tidewire_core::wal::file::Damage as _;
const _: () = { fn field(it: Damage) { let _: &PathBuf = &it.file; } };
const _: () = { fn field(it: Damage) { let _: &u64 = &it.at; } };
const _: () = { fn field(it: Damage) { let _: &String = &it.what; } };
const _: () = { fn field(it: Damage) { let _: &Lsn = &it.end; } };
const _: () = { fn field(it: Damage) { let _: &Lost = &it.lost; } };

// tidewire_core::wal::file::FileSource
use tidewire_core::wal::file::FileSource as _;
const _: () = { fn constant() { let _: &'static str = <FileSource>::NAME; } };
const _: () = { fn new(disk: Arc<dyn Disk>, tree_dir: &Path, limits: Limits, tasks: Tasks) -> FileSource { <FileSource>::new(disk, tree_dir, limits, tasks) } };

// tidewire_core::wal::file::FileStorage
use tidewire_core::wal::file::FileStorage as _;
const _: () = { fn read_stride<'it>(it: &'it FileStorage, from: Lsn, until: Lsn, buffers: &ReadBuffers) -> Result<Vec<Arc<Group>>, StorageError> { <FileStorage>::read_stride(it, from, until, buffers) } };
const _: () = { fn stride<'it>(it: &'it FileStorage, from: Lsn, bytes: usize) -> Lsn { <FileStorage>::stride(it, from, bytes) } };
const _: () = { fn select<'it>(it: &'it FileStorage, arg1: (Lsn, Lsn), filter: &Filter, buffers: &ReadBuffers) -> Result<Selection, StorageError> { <FileStorage>::select(it, arg1, filter, buffers) } };
const _: () = { fn partition<'it>(it: &'it FileStorage, key: PartitionKey) -> PartitionExtent { <FileStorage>::partition(it, key) } };
const _: () = { fn read_partition<'it>(it: &'it FileStorage, key: PartitionKey, from: Offset, until: Lsn, limit: usize) -> Result<Selection, StorageError> { <FileStorage>::read_partition(it, key, from, until, limit) } };
const _: () = { fn open(disk: Arc<dyn Disk>, dir: &Path, new: LogIdentity, limits: Limits, tasks: Tasks, from: Lsn, visit: &mut dyn FnMut(&Arc<Group>)) -> Result<OpenedLog, StorageError> { <FileStorage>::open(disk, dir, new, limits, tasks, from, visit) } };
const _: () = { fn manifest<'it>(it: &'it FileStorage) -> Arc<LogIdentity> { <FileStorage>::manifest(it) } };
const _: () = { fn bounds_after_trim<'it>(it: &'it FileStorage, before: Lsn) -> Bounds { <FileStorage>::bounds_after_trim(it, before) } };
const _: () = { fn first_at_or_above<'it>(it: &'it FileStorage, hlc: Hlc) -> Lsn { <FileStorage>::first_at_or_above(it, hlc) } };
const _: () = { fn hlc_near<'it>(it: &'it FileStorage, lsn: Lsn) -> Option<Hlc> { <FileStorage>::hlc_near(it, lsn) } };

// tidewire_core::wal::file::LogFiles
use tidewire_core::wal::file::LogFiles as _;
const _: () = { fn open(disk: Arc<dyn Disk>, dir: &Path) -> Result<LogFiles, StorageError> { <LogFiles>::open(disk, dir) } };
const _: () = { fn manifest<'it>(it: &'it LogFiles) -> &'it LogIdentity { <LogFiles>::manifest(it) } };
const _: () = { fn trimmed_to<'it>(it: &'it LogFiles) -> Option<Lsn> { <LogFiles>::trimmed_to(it) } };
const _: () = { fn end<'it>(it: &'it LogFiles) -> Result<Lsn, StorageError> { <LogFiles>::end(it) } };
const _: () = { fn check<'it>(it: &'it LogFiles, progress: CheckProgress<'_>) -> Result<Checkup, StorageError> { <LogFiles>::check(it, progress) } };
const _: () = { fn cut<'it>(it: &'it LogFiles, damage: &Damage) -> Result<Vec<PathBuf>, StorageError> { <LogFiles>::cut(it, damage) } };

// tidewire_core::wal::file::LogReader
use tidewire_core::wal::file::LogReader as _;
const _: () = { fn new(storage: Arc<FileStorage>) -> LogReader { <LogReader>::new(storage) } };
const _: () = { fn in_steps(it: LogReader, bytes: usize) -> LogReader { <LogReader>::in_steps(it, bytes) } };
const _: () = { fn next<'it>(it: &'it mut LogReader, from: Lsn, end: Lsn) -> Result<Vec<Arc<Group>>, StorageError> { crate::sent(<LogReader>::next(it, from, end)) } };
const _: () = { fn rest<'it>(it: &'it mut LogReader) { <LogReader>::rest(it) } };

// tidewire_core::wal::file::Lost
use tidewire_core::wal::file::Lost as _;
const _: () = { fn field(it: Lost) { let _: &u64 = &it.groups; } };
const _: () = { fn field(it: Lost) { let _: &u64 = &it.records; } };
const _: () = { fn field(it: Lost) { let _: &u64 = &it.bytes; } };
const _: () = { fn build(it: Lost) { let _: Lost = Lost { groups: crate::any::<u64>(), records: crate::any::<u64>(), bytes: crate::any::<u64>() }; } };

// tidewire_core::wal::file::OpenedLog
use tidewire_core::wal::file::OpenedLog as _;
const _: () = { fn field(it: OpenedLog) { let _: &Arc<FileStorage> = &it.storage; } };
const _: () = { fn field(it: OpenedLog) { let _: &Lsn = &it.next_lsn; } };
const _: () = { fn field(it: OpenedLog) { let _: &GroupSequence = &it.next_group; } };
const _: () = { fn build(it: OpenedLog) { let _: OpenedLog = OpenedLog { storage: crate::any::<Arc<FileStorage>>(), next_lsn: crate::any::<Lsn>(), next_group: crate::any::<GroupSequence>() }; } };

// tidewire_core::wal::file::OriginRange
use tidewire_core::wal::file::OriginRange as _;
const _: () = { fn field(it: OriginRange) { let _: &String = &it.origin; } };
const _: () = { fn field(it: OriginRange) { let _: &PartitionId = &it.partition; } };
const _: () = { fn field(it: OriginRange) { let _: &Offset = &it.first; } };
const _: () = { fn field(it: OriginRange) { let _: &Offset = &it.end; } };
const _: () = { fn build(it: OriginRange) { let _: OriginRange = OriginRange { origin: crate::any::<String>(), partition: crate::any::<PartitionId>(), first: crate::any::<Offset>(), end: crate::any::<Offset>() }; } };
use tidewire_core::wal::file::ReadBuffers as _;

// tidewire_core::wal::file::SegmentReport
use tidewire_core::wal::file::SegmentReport as _;
const _: () = { fn field(it: SegmentReport) { let _: &PathBuf = &it.file; } };
const _: () = { fn field(it: SegmentReport) { let _: &Lsn = &it.first_lsn; } };
const _: () = { fn field(it: SegmentReport) { let _: &Lsn = &it.next_lsn; } };
const _: () = { fn field(it: SegmentReport) { let _: &u64 = &it.groups; } };
const _: () = { fn field(it: SegmentReport) { let _: &u64 = &it.records; } };
const _: () = { fn field(it: SegmentReport) { let _: &u64 = &it.bytes; } };
const _: () = { fn field(it: SegmentReport) { let _: &u64 = &it.file_bytes; } };
const _: () = { fn field(it: SegmentReport) { let _: &bool = &it.complete; } };
const _: () = { fn field(it: SegmentReport) { let _: &bool = &it.recycled; } };
const _: () = { fn field(it: SegmentReport) { let _: &Hlc = &it.last_hlc; } };
const _: () = { fn field(it: SegmentReport) { let _: &Vec<OriginRange> = &it.ranges; } };
const _: () = { fn build(it: SegmentReport) { let _: SegmentReport = SegmentReport { file: crate::any::<PathBuf>(), first_lsn: crate::any::<Lsn>(), next_lsn: crate::any::<Lsn>(), groups: crate::any::<u64>(), records: crate::any::<u64>(), bytes: crate::any::<u64>(), file_bytes: crate::any::<u64>(), complete: crate::any::<bool>(), recycled: crate::any::<bool>(), last_hlc: crate::any::<Hlc>(), ranges: crate::any::<Vec<OriginRange>>() }; } };

// tidewire_core::wal::log_source_conformance
#[cfg(feature = "test-util")] use tidewire_core::wal::log_source_conformance as _;
#[cfg(feature = "test-util")] const _: () = { async fn log_source_conformance(make: impl AsyncFn() -> LogSourceSubject) { tidewire_core::wal::log_source_conformance(make).await } };

// Trait implementations
const _: () = { fn has<D, T, This: ?Sized + Send>() where D: Send, T: Send {} fn traits<D, T>() where D: Send, T: Send { has::<D, T, DestinationSink<D, T>>() } };
const _: () = { fn has<D, T, This: ?Sized + Sync>() where D: Sync, T: Sync {} fn traits<D, T>() where D: Sync, T: Sync { has::<D, T, DestinationSink<D, T>>() } };
const _: () = { fn has<D, T, This: ?Sized + Unpin>() where D: Unpin, T: Unpin {} fn traits<D, T>() where D: Unpin, T: Unpin { has::<D, T, DestinationSink<D, T>>() } };
const _: () = { fn has<D: Destination<T>, T: Send, This: ?Sized + Sink>() {} fn traits<D: Destination<T>, T: Send>() { has::<D, T, DestinationSink<D, T>>() } };
const _: () = { fn has<P, This: ?Sized + Send>() where P: Send {} fn traits<P>() where P: Send { has::<P, Finished<P>>() } };
const _: () = { fn has<P, This: ?Sized + Send>() {} fn traits<P>() { has::<P, Submitted<P>>() } };
const _: () = { fn has<P, This: ?Sized + Sync>() where P: Sync {} fn traits<P>() where P: Sync { has::<P, Finished<P>>() } };
const _: () = { fn has<P, This: ?Sized + Sync>() {} fn traits<P>() { has::<P, Submitted<P>>() } };
const _: () = { fn has<P, This: ?Sized + Unpin>() where P: Unpin {} fn traits<P>() where P: Unpin { has::<P, Finished<P>>() } };
const _: () = { fn has<P, This: ?Sized + Unpin>() {} fn traits<P>() { has::<P, Submitted<P>>() } };
const _: () = { fn has<P: Debug, This: ?Sized + Debug>() {} fn traits<P: Debug>() { has::<P, Finished<P>>() } };
const _: () = { fn has<P: Debug, This: ?Sized + Debug>() {} fn traits<P: Debug>() { has::<P, Submitted<P>>() } };
const _: () = { fn has<T, F, W, This: ?Sized + ItemHandler<T>>() where F: FnOnce(T, Effects) -> W + Clone + Send + Sync + 'static, W: Future<Output = Result<(), BoxError>> + Send + 'static {} fn traits<T, F, W>() where F: FnOnce(T, Effects) -> W + Clone + Send + Sync + 'static, W: Future<Output = Result<(), BoxError>> + Send + 'static { has::<T, F, W, F>() } };
const _: () = { fn has<T, This: ?Sized + Clone>() {} fn traits<T>() { has::<T, Typed<T>>() } };
const _: () = { fn has<T, This: ?Sized + Send>() where T: Send {} fn traits<T>() where T: Send { has::<T, Decided<T>>() } };
const _: () = { fn has<T, This: ?Sized + Send>() where T: Send {} fn traits<T>() where T: Send { has::<T, Step<T>>() } };
const _: () = { fn has<T, This: ?Sized + Send>() where T: Send {} fn traits<T>() where T: Send { has::<T, Update<T>>() } };
const _: () = { fn has<T, This: ?Sized + Send>() {} fn traits<T>() { has::<T, Feed<T>>() } };
const _: () = { fn has<T, This: ?Sized + Send>() {} fn traits<T>() { has::<T, Typed<T>>() } };
const _: () = { fn has<T, This: ?Sized + Sync>() where T: Sync {} fn traits<T>() where T: Sync { has::<T, Decided<T>>() } };
const _: () = { fn has<T, This: ?Sized + Sync>() where T: Sync {} fn traits<T>() where T: Sync { has::<T, Step<T>>() } };
const _: () = { fn has<T, This: ?Sized + Sync>() where T: Sync {} fn traits<T>() where T: Sync { has::<T, Update<T>>() } };
const _: () = { fn has<T, This: ?Sized + Sync>() {} fn traits<T>() { has::<T, Typed<T>>() } };
const _: () = { fn has<T, This: ?Sized + Unpin>() where T: Unpin {} fn traits<T>() where T: Unpin { has::<T, Decided<T>>() } };
const _: () = { fn has<T, This: ?Sized + Unpin>() where T: Unpin {} fn traits<T>() where T: Unpin { has::<T, Step<T>>() } };
const _: () = { fn has<T, This: ?Sized + Unpin>() where T: Unpin {} fn traits<T>() where T: Unpin { has::<T, Update<T>>() } };
const _: () = { fn has<T, This: ?Sized + Unpin>() {} fn traits<T>() { has::<T, Feed<T>>() } };
const _: () = { fn has<T, This: ?Sized + Unpin>() {} fn traits<T>() { has::<T, Typed<T>>() } };
const _: () = { fn has<T, This: ?Sized + futures::stream::Stream<Item = Result<Step<T>, tidewire_core::error::Error>>>() {} fn traits<T>() { has::<T, Feed<T>>() } };
const _: () = { fn has<T, This: ?Sized + Debug>() {} fn traits<T>() { has::<T, Feed<T>>() } };
const _: () = { fn has<T, This: ?Sized + Debug>() {} fn traits<T>() { has::<T, Typed<T>>() } };
const _: () = { fn has<T: Clone, This: ?Sized + Clone>() {} fn traits<T: Clone>() { has::<T, Decided<T>>() } };
const _: () = { fn has<T: Clone, This: ?Sized + Clone>() {} fn traits<T: Clone>() { has::<T, Step<T>>() } };
const _: () = { fn has<T: Clone, This: ?Sized + Clone>() {} fn traits<T: Clone>() { has::<T, Update<T>>() } };
const _: () = { fn has<T: Eq, This: ?Sized + Eq>() {} fn traits<T: Eq>() { has::<T, Decided<T>>() } };
const _: () = { fn has<T: Eq, This: ?Sized + Eq>() {} fn traits<T: Eq>() { has::<T, Step<T>>() } };
const _: () = { fn has<T: Eq, This: ?Sized + Eq>() {} fn traits<T: Eq>() { has::<T, Update<T>>() } };
const _: () = { fn has<T: PartialEq, This: ?Sized + PartialEq>() {} fn traits<T: PartialEq>() { has::<T, Decided<T>>() } };
const _: () = { fn has<T: PartialEq, This: ?Sized + PartialEq>() {} fn traits<T: PartialEq>() { has::<T, Step<T>>() } };
const _: () = { fn has<T: PartialEq, This: ?Sized + PartialEq>() {} fn traits<T: PartialEq>() { has::<T, Update<T>>() } };
const _: () = { fn has<T: Debug, This: ?Sized + Debug>() {} fn traits<T: Debug>() { has::<T, Decided<T>>() } };
const _: () = { fn has<T: Debug, This: ?Sized + Debug>() {} fn traits<T: Debug>() { has::<T, Step<T>>() } };
const _: () = { fn has<T: Debug, This: ?Sized + Debug>() {} fn traits<T: Debug>() { has::<T, Update<T>>() } };
const _: () = { fn traits() where CommittedBatch: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where CoordinatorConfig: Send + Sync + Unpin {} };
const _: () = { fn traits() where CoordinatorStatus: Clone + Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Coordinator: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where FailedPart: Send + Sync + Unpin + std::error::Error + Debug + Display {} };
const _: () = { fn traits() where Paused: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ReceivedPart: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where tidewire_core::error::Error: From<OperationError> {} };
const _: () = { fn traits() where Claim: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ConsumerClaim: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ConsumerReport: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ExceededLimits: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where GcInputs: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where GcReport: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Holder: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Keeper: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where LogBounds: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where PassOptions: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where PassOutcome: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Pressure: Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Retention: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Schedule: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Appended: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Append: Clone + Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where tidewire_core::tree::Batch: Clone + Default + Eq + From<&'static mut tidewire_core::tree::Batch> + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Changes: Send + Unpin + Debug {} };
const _: () = { fn traits() where Claimed: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Collection<'static>: Clone + Copy + Unpin + Debug {} };
const _: () = { fn traits() where Committed: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Condition: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ConflictEvent: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Conflicts: Send + Unpin + Debug {} };
const _: () = { fn traits() where Conflict: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ConsumerInfo: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ConsumerOptions: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ConsumerState: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ConsumerStream: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where tidewire_core::tree::Consumer: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ContributionCounts: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where tidewire_core::tree::DeletedKeys: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where DeletedRange: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Delivery: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Difference: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Digest: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Effects: Clone + Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ElementRef<'static>: Clone + Copy + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Element: Clone + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Event: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Expiry: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where FilteredFeed: Send + Unpin + Debug {} };
const _: () = { fn traits() where ForkPart: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ForkedFrom: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Fork: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Graves: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug + AddAssign {} };
const _: () = { fn traits() where Handling: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where KeyDifference: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where KeyInfo: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where KeyRanges: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where KeyRepair: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where KeySelection: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where KeySource: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where KeyWatch: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Lane: Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where LateRows: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + Debug + Display {} };
const _: () = { fn traits() where tidewire_core::tree::Lease: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ListEnd: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ListedKey: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Listing: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Members: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where MergeAnswer: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where MergeOperation: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where NamedChanges: Send + Unpin + Debug {} };
const _: () = { fn traits() where NamedStart: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ObservedWrite<'static>: Clone + Copy + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Observing: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where OperationError: Clone + From<tidewire_core::error::Error> + Send + Sync + Unpin + std::error::Error + Debug + Display {} };
const _: () = { fn traits() where Operation: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where OriginStability: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Outcome: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where tidewire_core::tree::Page: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where PartitionPage: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Prefer: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where PutOptions: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where RangeSums: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where RangeSum: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Reach: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ReadPosition: Clone + Eq + From<Cursor> + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug + Display + FromStr<Err = tidewire_core::error::Error> {} };
const _: () = { fn traits() where ReapHold: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ReapReport: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ReapTerms: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where RepairOptions: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where RepairOutcome: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where RepairReport: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ReplayMonitor: Clone + Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Row: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SagaInfo: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SagaState: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Saga: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SeedLack: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + Debug + Display {} };
const _: () = { fn traits() where SkippedItem: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SnapshotInfo: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SnapshotReport: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SnapshotTriggers: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Source: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where StreamEpoch: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug + Hash {} };
const _: () = { fn traits() where StreamInfo: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where StreamItem: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where StreamOptions: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where StreamPosition: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug + Display + Hash + FromStr<Err = tidewire_core::error::Error> {} };
const _: () = { fn traits() where StreamProducer: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where StreamReader: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where StreamStart: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where tidewire_core::tree::Stream: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where StuckStream: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SumTerms: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Token: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug + Display + FromStr<Err = tidewire_core::error::Error> {} };
const _: () = { fn traits() where Transaction<'static>: Unpin + Debug {} };
const _: () = { fn traits() where TreeConfig: Send + Sync + Unpin {} };
const _: () = { fn traits() where TreeHome: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where TreeMetrics: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where TreeSize: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Tree: Clone + Send + Sync + Unpin + Debug + FeedSource + ApplyTarget + ChangeView + LogView {} };
const _: () = { fn traits() where ValueFilter: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ValueUsage: Clone + Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Value: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Verified: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where MemTarget: Send + Sync + Unpin + Debug + ApplyTarget {} };
