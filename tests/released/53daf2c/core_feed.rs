//! The public interface of tidewire-core-feed.
//! Written by `scripts/record-interface`.

use prost::Message;
use std::fmt::Debug;
use std::fmt::Display;
use std::hash::Hash;
use std::marker::PhantomData;
#[cfg(feature = "test-util")] use std::ops::AsyncFn;
#[cfg(feature = "test-util")] use std::ops::Fn;
use std::str::FromStr;
use std::time::Duration;
use tidewire_core::causal::OriginMarks;
use tidewire_core::causal::VersionVector;
use tidewire_core::causal::Watermarks;
use tidewire_core::cursors::Consumer;
use tidewire_core::cursors::OpenReader;
use tidewire_core::cursors::ReaderInfo;
use tidewire_core::cursors::Readers;
use tidewire_core::cursors::Registry;
use tidewire_core::cursors::ReportOutcome;
use tidewire_core::cursors::StoredSink;
use tidewire_core::cursors::Window;
use tidewire_core::error::LinkError;
use tidewire_core::feed::Batch;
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
use tidewire_core::id::Offset;
use tidewire_core::id::OriginTag;
use tidewire_core::id::PartitionId;
use tidewire_core::id::ReaderName;
use tidewire_core::id::SinkName;
use tidewire_core::reports::LocalProgress;
use tidewire_core::reports::PeerRole;
use tidewire_core::reports::Presence;
use tidewire_core::reports::ReceivedReport;
use tidewire_core::reports::ReportBoard;
use tidewire_core::reports::ReportPolicy;
use tidewire_core::reports::SiteCopy;
use tidewire_core::reports::SiteView;
use tidewire_core::reports::StableOrigin;
use tidewire_core::sink::Backoff;
use tidewire_core::sink::BackoffSettings;
use tidewire_core::sink::DeadLetter;
use tidewire_core::sink::DeadLetters;
#[cfg(feature = "test-util")] use tidewire_core::sink::DeliveredChange;
#[cfg(feature = "test-util")] use tidewire_core::sink::DestinationCopy;
#[cfg(feature = "test-util")] use tidewire_core::sink::ExactlyOnceRig;
#[cfg(feature = "test-util")] use tidewire_core::sink::FaultySink;
use tidewire_core::sink::Fill;
use tidewire_core::sink::KeptPosition;
use tidewire_core::sink::Lease;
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
use tidewire_core::transport::CertificateNames;
use tidewire_core::transport::CuttableTransport;
use tidewire_core::transport::DialTarget;
use tidewire_core::transport::Link;
use tidewire_core::transport::LinkReceiver;
use tidewire_core::transport::LinkSender;
use tidewire_core::transport::Listener;
use tidewire_core::transport::MemNetwork;
use tidewire_core::transport::MemTransport;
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
use tidewire_core::transport::wire::DeletedKeys;
use tidewire_core::transport::wire::DigestRequest;
use tidewire_core::transport::wire::EntryVersion;
use tidewire_core::transport::wire::ForwardedOrigin;
use tidewire_core::transport::wire::Frame;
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
use tidewire_core::tree::Applied;
use tidewire_core::tree::ApplyTarget;
use tidewire_core::tree::Applying;
use tidewire_core::tree::BatchPart;
use tidewire_core::tree::Change;
use tidewire_core::tree::ChangeView;
use tidewire_core::tree::Consistency;
use tidewire_core::tree::Imported;
use tidewire_core::tree::Located;
use tidewire_core::tree::LogView;
use tidewire_core::tree::MergedChange;
use tidewire_core::tree::Parking;
use tidewire_core::tree::PartialSeed;
use tidewire_core::tree::Progress;
use tidewire_core::tree::ResumePoint;
use tidewire_core::tree::SeedPartners;
use tidewire_core::tree::SeedPin;
use tidewire_core::tree::SeedReader;
use tidewire_core::tree::SeedWish;
use tidewire_core::tree::Staging;
use tidewire_core::tree::Standing;
use tidewire_core::tree::Start;
use tidewire_core::tree::TreeFeature;
use tidewire_core::tree::TreeIdentity;
use tidewire_core::tree::ValueType;
use tidewire_core_feed::contract as _;

// tidewire_core_feed::contract::Applied
use tidewire_core_feed::contract::Applied as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::contract::Applied>) -> PhantomData<Applied> { it } };

// tidewire_core_feed::contract::ApplyTarget
use tidewire_core_feed::contract::ApplyTarget as _;
const _: () = { fn has<This: ApplyTarget>() {} fn same<This: tidewire_core_feed::contract::ApplyTarget>() { has::<This>() } };

// tidewire_core_feed::contract::Applying
use tidewire_core_feed::contract::Applying as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::contract::Applying>) -> PhantomData<Applying> { it } };

// tidewire_core_feed::contract::BatchPart
use tidewire_core_feed::contract::BatchPart as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::contract::BatchPart>) -> PhantomData<BatchPart> { it } };

// tidewire_core_feed::contract::Change
use tidewire_core_feed::contract::Change as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::contract::Change>) -> PhantomData<Change> { it } };

// tidewire_core_feed::contract::ChangeView
use tidewire_core_feed::contract::ChangeView as _;
const _: () = { fn has<This: ChangeView>() {} fn same<This: tidewire_core_feed::contract::ChangeView>() { has::<This>() } };

// tidewire_core_feed::contract::Consistency
use tidewire_core_feed::contract::Consistency as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::contract::Consistency>) -> PhantomData<Consistency> { it } };
use tidewire_core_feed::contract::ELEMENT_SEPARATOR as _;

// tidewire_core_feed::contract::Imported
use tidewire_core_feed::contract::Imported as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::contract::Imported>) -> PhantomData<Imported> { it } };

// tidewire_core_feed::contract::Located
use tidewire_core_feed::contract::Located as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::contract::Located>) -> PhantomData<Located> { it } };

// tidewire_core_feed::contract::LogView
use tidewire_core_feed::contract::LogView as _;
const _: () = { fn has<This: LogView>() {} fn same<This: tidewire_core_feed::contract::LogView>() { has::<This>() } };

// tidewire_core_feed::contract::MergedChange
use tidewire_core_feed::contract::MergedChange as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::contract::MergedChange>) -> PhantomData<MergedChange> { it } };

// tidewire_core_feed::contract::Parking
use tidewire_core_feed::contract::Parking as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::contract::Parking>) -> PhantomData<Parking> { it } };

// tidewire_core_feed::contract::PartialSeed
use tidewire_core_feed::contract::PartialSeed as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::contract::PartialSeed>) -> PhantomData<PartialSeed> { it } };

// tidewire_core_feed::contract::Progress
use tidewire_core_feed::contract::Progress as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::contract::Progress>) -> PhantomData<Progress> { it } };

// tidewire_core_feed::contract::ResumePoint
use tidewire_core_feed::contract::ResumePoint as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::contract::ResumePoint>) -> PhantomData<ResumePoint> { it } };
use tidewire_core_feed::contract::SEED_PIECE_BYTES as _;

// tidewire_core_feed::contract::SeedPartners
use tidewire_core_feed::contract::SeedPartners as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::contract::SeedPartners>) -> PhantomData<SeedPartners> { it } };

// tidewire_core_feed::contract::SeedPin
use tidewire_core_feed::contract::SeedPin as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::contract::SeedPin>) -> PhantomData<SeedPin> { it } };

// tidewire_core_feed::contract::SeedReader
use tidewire_core_feed::contract::SeedReader as _;
const _: () = { fn has<This: SeedReader>() {} fn same<This: tidewire_core_feed::contract::SeedReader>() { has::<This>() } };

// tidewire_core_feed::contract::SeedWish
use tidewire_core_feed::contract::SeedWish as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::contract::SeedWish>) -> PhantomData<SeedWish> { it } };

// tidewire_core_feed::contract::Staging
use tidewire_core_feed::contract::Staging as _;
const _: () = { fn has<This: Staging>() {} fn same<This: tidewire_core_feed::contract::Staging>() { has::<This>() } };

// tidewire_core_feed::contract::Standing
use tidewire_core_feed::contract::Standing as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::contract::Standing>) -> PhantomData<Standing> { it } };

// tidewire_core_feed::contract::Start
use tidewire_core_feed::contract::Start as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::contract::Start>) -> PhantomData<Start> { it } };

// tidewire_core_feed::contract::TreeFeature
use tidewire_core_feed::contract::TreeFeature as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::contract::TreeFeature>) -> PhantomData<TreeFeature> { it } };

// tidewire_core_feed::contract::TreeIdentity
use tidewire_core_feed::contract::TreeIdentity as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::contract::TreeIdentity>) -> PhantomData<TreeIdentity> { it } };

// tidewire_core_feed::contract::ValueType
use tidewire_core_feed::contract::ValueType as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::contract::ValueType>) -> PhantomData<ValueType> { it } };
use tidewire_core_feed::cursors as _;

// tidewire_core_feed::cursors::Consumer
use tidewire_core_feed::cursors::Consumer as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::cursors::Consumer>) -> PhantomData<Consumer> { it } };
#[cfg(feature = "test-util")] use tidewire_core_feed::cursors::DECODERS as _;

// tidewire_core_feed::cursors::OpenReader
use tidewire_core_feed::cursors::OpenReader as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::cursors::OpenReader>) -> PhantomData<OpenReader> { it } };
use tidewire_core_feed::cursors::PEER as _;
use tidewire_core_feed::cursors::READER as _;

// tidewire_core_feed::cursors::ReaderInfo
use tidewire_core_feed::cursors::ReaderInfo as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::cursors::ReaderInfo>) -> PhantomData<ReaderInfo> { it } };

// tidewire_core_feed::cursors::Readers
use tidewire_core_feed::cursors::Readers as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::cursors::Readers>) -> PhantomData<Readers> { it } };

// tidewire_core_feed::cursors::Registry
use tidewire_core_feed::cursors::Registry as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::cursors::Registry>) -> PhantomData<Registry> { it } };

// tidewire_core_feed::cursors::ReportOutcome
use tidewire_core_feed::cursors::ReportOutcome as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::cursors::ReportOutcome>) -> PhantomData<ReportOutcome> { it } };
use tidewire_core_feed::cursors::SINK as _;

// tidewire_core_feed::cursors::StoredSink
use tidewire_core_feed::cursors::StoredSink as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::cursors::StoredSink>) -> PhantomData<StoredSink> { it } };

// tidewire_core_feed::cursors::Window
use tidewire_core_feed::cursors::Window as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::cursors::Window>) -> PhantomData<Window> { it } };

// tidewire_core_feed::cursors::consumer_of
use tidewire_core_feed::cursors::consumer_of as _;
const _: () = { fn consumer_of(sink: &SinkName) -> String { tidewire_core_feed::cursors::consumer_of(sink) } };

// tidewire_core_feed::cursors::consumer_of_reader
use tidewire_core_feed::cursors::consumer_of_reader as _;
const _: () = { fn consumer_of_reader(reader: &ReaderName) -> String { tidewire_core_feed::cursors::consumer_of_reader(reader) } };
use tidewire_core_feed::feed as _;

// tidewire_core_feed::feed::Batch
use tidewire_core_feed::feed::Batch as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::feed::Batch>) -> PhantomData<Batch> { it } };

// tidewire_core_feed::feed::Cursor
use tidewire_core_feed::feed::Cursor as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::feed::Cursor>) -> PhantomData<Cursor> { it } };

// tidewire_core_feed::feed::FeedError
use tidewire_core_feed::feed::FeedError as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::feed::FeedError>) -> PhantomData<FeedError> { it } };

// tidewire_core_feed::feed::FeedOptions
use tidewire_core_feed::feed::FeedOptions as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::feed::FeedOptions>) -> PhantomData<FeedOptions> { it } };

// tidewire_core_feed::feed::FeedReader
use tidewire_core_feed::feed::FeedReader as _;
const _: () = { fn has<This: FeedReader>() {} fn same<This: tidewire_core_feed::feed::FeedReader>() { has::<This>() } };

// tidewire_core_feed::feed::FeedSource
use tidewire_core_feed::feed::FeedSource as _;
const _: () = { fn has<This: FeedSource>() {} fn same<This: tidewire_core_feed::feed::FeedSource>() { has::<This>() } };

// tidewire_core_feed::feed::FilteredBatch
use tidewire_core_feed::feed::FilteredBatch as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::feed::FilteredBatch>) -> PhantomData<FilteredBatch> { it } };

// tidewire_core_feed::feed::KeyRange
use tidewire_core_feed::feed::KeyRange as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::feed::KeyRange>) -> PhantomData<KeyRange> { it } };

// tidewire_core_feed::feed::Resolved
use tidewire_core_feed::feed::Resolved as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::feed::Resolved>) -> PhantomData<Resolved> { it } };

// tidewire_core_feed::feed::SnapshotPosition
use tidewire_core_feed::feed::SnapshotPosition as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::feed::SnapshotPosition>) -> PhantomData<SnapshotPosition> { it } };

// tidewire_core_feed::feed::StateRow
use tidewire_core_feed::feed::StateRow as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::feed::StateRow>) -> PhantomData<StateRow> { it } };

// tidewire_core_feed::feed::StateRows
use tidewire_core_feed::feed::StateRows as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::feed::StateRows>) -> PhantomData<StateRows> { it } };
use tidewire_core_feed::reports as _;

// tidewire_core_feed::reports::LocalProgress
use tidewire_core_feed::reports::LocalProgress as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::reports::LocalProgress>) -> PhantomData<LocalProgress> { it } };

// tidewire_core_feed::reports::PeerRole
use tidewire_core_feed::reports::PeerRole as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::reports::PeerRole>) -> PhantomData<PeerRole> { it } };

// tidewire_core_feed::reports::Presence
use tidewire_core_feed::reports::Presence as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::reports::Presence>) -> PhantomData<Presence> { it } };

// tidewire_core_feed::reports::ReceivedReport
use tidewire_core_feed::reports::ReceivedReport as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::reports::ReceivedReport>) -> PhantomData<ReceivedReport> { it } };

// tidewire_core_feed::reports::ReportBoard
use tidewire_core_feed::reports::ReportBoard as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::reports::ReportBoard>) -> PhantomData<ReportBoard> { it } };

// tidewire_core_feed::reports::ReportPolicy
use tidewire_core_feed::reports::ReportPolicy as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::reports::ReportPolicy>) -> PhantomData<ReportPolicy> { it } };

// tidewire_core_feed::reports::SiteCopy
use tidewire_core_feed::reports::SiteCopy as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::reports::SiteCopy>) -> PhantomData<SiteCopy> { it } };

// tidewire_core_feed::reports::SiteReport
use tidewire_core_feed::reports::SiteReport as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::reports::SiteReport>) -> PhantomData<tidewire_core::reports::SiteReport> { it } };

// tidewire_core_feed::reports::SiteView
use tidewire_core_feed::reports::SiteView as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::reports::SiteView>) -> PhantomData<SiteView> { it } };

// tidewire_core_feed::reports::StableOrigin
use tidewire_core_feed::reports::StableOrigin as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::reports::StableOrigin>) -> PhantomData<StableOrigin> { it } };
use tidewire_core_feed::sink as _;

// tidewire_core_feed::sink::Backoff
use tidewire_core_feed::sink::Backoff as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::Backoff>) -> PhantomData<Backoff> { it } };

// tidewire_core_feed::sink::BackoffSettings
use tidewire_core_feed::sink::BackoffSettings as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::BackoffSettings>) -> PhantomData<BackoffSettings> { it } };

// tidewire_core_feed::sink::DeadLetter
use tidewire_core_feed::sink::DeadLetter as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::DeadLetter>) -> PhantomData<DeadLetter> { it } };

// tidewire_core_feed::sink::DeadLetters
use tidewire_core_feed::sink::DeadLetters as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::DeadLetters>) -> PhantomData<DeadLetters> { it } };

// tidewire_core_feed::sink::DeliveredChange
#[cfg(feature = "test-util")] use tidewire_core_feed::sink::DeliveredChange as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::DeliveredChange>) -> PhantomData<DeliveredChange> { it } };

// tidewire_core_feed::sink::DestinationCopy
#[cfg(feature = "test-util")] use tidewire_core_feed::sink::DestinationCopy as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::DestinationCopy>) -> PhantomData<DestinationCopy> { it } };

// tidewire_core_feed::sink::ExactlyOnceRig
#[cfg(feature = "test-util")] use tidewire_core_feed::sink::ExactlyOnceRig as _;
#[cfg(feature = "test-util")] const _: () = { fn has<This: ExactlyOnceRig>() {} fn same<This: tidewire_core_feed::sink::ExactlyOnceRig>() { has::<This>() } };

// tidewire_core_feed::sink::FaultySink
#[cfg(feature = "test-util")] use tidewire_core_feed::sink::FaultySink as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::FaultySink>) -> PhantomData<FaultySink> { it } };

// tidewire_core_feed::sink::Fill
use tidewire_core_feed::sink::Fill as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::Fill>) -> PhantomData<Fill> { it } };

// tidewire_core_feed::sink::KeptPosition
use tidewire_core_feed::sink::KeptPosition as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::KeptPosition>) -> PhantomData<KeptPosition> { it } };

// tidewire_core_feed::sink::Lease
use tidewire_core_feed::sink::Lease as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::Lease>) -> PhantomData<Lease> { it } };

// tidewire_core_feed::sink::Leases
use tidewire_core_feed::sink::Leases as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::Leases>) -> PhantomData<Leases> { it } };

// tidewire_core_feed::sink::MemDestination
#[cfg(feature = "test-util")] use tidewire_core_feed::sink::MemDestination as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::MemDestination>) -> PhantomData<MemDestination> { it } };

// tidewire_core_feed::sink::MemFeed
#[cfg(feature = "test-util")] use tidewire_core_feed::sink::MemFeed as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::MemFeed>) -> PhantomData<MemFeed> { it } };

// tidewire_core_feed::sink::MemSink
#[cfg(feature = "test-util")] use tidewire_core_feed::sink::MemSink as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::MemSink>) -> PhantomData<MemSink> { it } };

// tidewire_core_feed::sink::OnDurable
use tidewire_core_feed::sink::OnDurable as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::OnDurable>) -> PhantomData<OnDurable> { it } };

// tidewire_core_feed::sink::OnFilled
use tidewire_core_feed::sink::OnFilled as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::OnFilled>) -> PhantomData<OnFilled> { it } };

// tidewire_core_feed::sink::OnPoison
use tidewire_core_feed::sink::OnPoison as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::OnPoison>) -> PhantomData<OnPoison> { it } };

// tidewire_core_feed::sink::OnPositionLost
use tidewire_core_feed::sink::OnPositionLost as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::OnPositionLost>) -> PhantomData<OnPositionLost> { it } };

// tidewire_core_feed::sink::Others
use tidewire_core_feed::sink::Others as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::Others>) -> PhantomData<Others> { it } };

// tidewire_core_feed::sink::OwnerRecord
use tidewire_core_feed::sink::OwnerRecord as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::OwnerRecord>) -> PhantomData<OwnerRecord> { it } };

// tidewire_core_feed::sink::OwnerStatus
use tidewire_core_feed::sink::OwnerStatus as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::OwnerStatus>) -> PhantomData<OwnerStatus> { it } };

// tidewire_core_feed::sink::Ownership
use tidewire_core_feed::sink::Ownership as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::Ownership>) -> PhantomData<Ownership> { it } };

// tidewire_core_feed::sink::PositionCheck
use tidewire_core_feed::sink::PositionCheck as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::PositionCheck>) -> PhantomData<PositionCheck> { it } };

// tidewire_core_feed::sink::Pump
use tidewire_core_feed::sink::Pump as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::Pump>) -> PhantomData<Pump> { it } };

// tidewire_core_feed::sink::PumpHandle
use tidewire_core_feed::sink::PumpHandle as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::PumpHandle>) -> PhantomData<PumpHandle> { it } };

// tidewire_core_feed::sink::PumpLog
use tidewire_core_feed::sink::PumpLog as _;
const _: () = { fn has<This: PumpLog>() {} fn same<This: tidewire_core_feed::sink::PumpLog>() { has::<This>() } };

// tidewire_core_feed::sink::PumpSettings
use tidewire_core_feed::sink::PumpSettings as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::PumpSettings>) -> PhantomData<PumpSettings> { it } };

// tidewire_core_feed::sink::PumpState
use tidewire_core_feed::sink::PumpState as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::PumpState>) -> PhantomData<PumpState> { it } };

// tidewire_core_feed::sink::PumpStatus
use tidewire_core_feed::sink::PumpStatus as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::PumpStatus>) -> PhantomData<PumpStatus> { it } };

// tidewire_core_feed::sink::Resent
use tidewire_core_feed::sink::Resent as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::Resent>) -> PhantomData<Resent> { it } };

// tidewire_core_feed::sink::RetrySignal
use tidewire_core_feed::sink::RetrySignal as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::RetrySignal>) -> PhantomData<RetrySignal> { it } };

// tidewire_core_feed::sink::Sink
use tidewire_core_feed::sink::Sink as _;
const _: () = { fn has<This: Sink>() {} fn same<This: tidewire_core_feed::sink::Sink>() { has::<This>() } };

// tidewire_core_feed::sink::SinkCall
#[cfg(feature = "test-util")] use tidewire_core_feed::sink::SinkCall as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::SinkCall>) -> PhantomData<SinkCall> { it } };

// tidewire_core_feed::sink::SinkContext
use tidewire_core_feed::sink::SinkContext as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::SinkContext>) -> PhantomData<SinkContext> { it } };

// tidewire_core_feed::sink::SinkFault
#[cfg(feature = "test-util")] use tidewire_core_feed::sink::SinkFault as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::SinkFault>) -> PhantomData<SinkFault> { it } };

// tidewire_core_feed::sink::SinkFaults
#[cfg(feature = "test-util")] use tidewire_core_feed::sink::SinkFaults as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::SinkFaults>) -> PhantomData<SinkFaults> { it } };

// tidewire_core_feed::sink::SinkHandle
use tidewire_core_feed::sink::SinkHandle as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::SinkHandle>) -> PhantomData<SinkHandle> { it } };

// tidewire_core_feed::sink::SinkMetrics
use tidewire_core_feed::sink::SinkMetrics as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::SinkMetrics>) -> PhantomData<SinkMetrics> { it } };

// tidewire_core_feed::sink::SinkOwner
use tidewire_core_feed::sink::SinkOwner as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::SinkOwner>) -> PhantomData<SinkOwner> { it } };

// tidewire_core_feed::sink::SinkProgress
use tidewire_core_feed::sink::SinkProgress as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::SinkProgress>) -> PhantomData<SinkProgress> { it } };

// tidewire_core_feed::sink::SinkRig
#[cfg(feature = "test-util")] use tidewire_core_feed::sink::SinkRig as _;
#[cfg(feature = "test-util")] const _: () = { fn has<This: SinkRig>() {} fn same<This: tidewire_core_feed::sink::SinkRig>() { has::<This>() } };

// tidewire_core_feed::sink::SinkRole
use tidewire_core_feed::sink::SinkRole as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::SinkRole>) -> PhantomData<SinkRole> { it } };

// tidewire_core_feed::sink::SinkRunner
use tidewire_core_feed::sink::SinkRunner as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::SinkRunner>) -> PhantomData<SinkRunner> { it } };

// tidewire_core_feed::sink::SinkSettings
use tidewire_core_feed::sink::SinkSettings as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::SinkSettings>) -> PhantomData<SinkSettings> { it } };

// tidewire_core_feed::sink::SinkState
use tidewire_core_feed::sink::SinkState as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::SinkState>) -> PhantomData<SinkState> { it } };

// tidewire_core_feed::sink::SinkStatus
use tidewire_core_feed::sink::SinkStatus as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::SinkStatus>) -> PhantomData<SinkStatus> { it } };

// tidewire_core_feed::sink::SinkTenure
use tidewire_core_feed::sink::SinkTenure as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::SinkTenure>) -> PhantomData<SinkTenure> { it } };

// tidewire_core_feed::sink::StatefulSink
use tidewire_core_feed::sink::StatefulSink as _;
const _: () = { fn has<This: StatefulSink>() {} fn same<This: tidewire_core_feed::sink::StatefulSink>() { has::<This>() } };

// tidewire_core_feed::sink::StoredPosition
use tidewire_core_feed::sink::StoredPosition as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::StoredPosition>) -> PhantomData<StoredPosition> { it } };

// tidewire_core_feed::sink::TransactionalDestination
#[cfg(feature = "test-util")] use tidewire_core_feed::sink::TransactionalDestination as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::TransactionalDestination>) -> PhantomData<TransactionalDestination> { it } };

// tidewire_core_feed::sink::TransactionalSink
#[cfg(feature = "test-util")] use tidewire_core_feed::sink::TransactionalSink as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_feed::sink::TransactionalSink>) -> PhantomData<TransactionalSink> { it } };

// tidewire_core_feed::sink::conformance
#[cfg(feature = "test-util")] use tidewire_core_feed::sink::conformance as _;
#[cfg(feature = "test-util")] const _: () = { async fn conformance(make: impl AsyncFn() -> Box<dyn SinkRig>) { tidewire_core_feed::sink::conformance(make).await } };

// tidewire_core_feed::sink::exactly_once
#[cfg(feature = "test-util")] use tidewire_core_feed::sink::exactly_once as _;
#[cfg(feature = "test-util")] const _: () = { async fn exactly_once(make: impl AsyncFn() -> Box<dyn ExactlyOnceRig>) { tidewire_core_feed::sink::exactly_once(make).await } };
use tidewire_core_feed::transport as _;

// tidewire_core_feed::transport::CertificateNames
use tidewire_core_feed::transport::CertificateNames as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::CertificateNames>) -> PhantomData<CertificateNames> { it } };

// tidewire_core_feed::transport::CuttableTransport
use tidewire_core_feed::transport::CuttableTransport as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::CuttableTransport>) -> PhantomData<CuttableTransport> { it } };
#[cfg(feature = "test-util")] use tidewire_core_feed::transport::DECODERS as _;

// tidewire_core_feed::transport::DialTarget
use tidewire_core_feed::transport::DialTarget as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::DialTarget>) -> PhantomData<DialTarget> { it } };

// tidewire_core_feed::transport::Link
use tidewire_core_feed::transport::Link as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::Link>) -> PhantomData<Link> { it } };

// tidewire_core_feed::transport::LinkReceiver
use tidewire_core_feed::transport::LinkReceiver as _;
const _: () = { fn has<This: LinkReceiver>() {} fn same<This: tidewire_core_feed::transport::LinkReceiver>() { has::<This>() } };

// tidewire_core_feed::transport::LinkSender
use tidewire_core_feed::transport::LinkSender as _;
const _: () = { fn has<This: LinkSender>() {} fn same<This: tidewire_core_feed::transport::LinkSender>() { has::<This>() } };

// tidewire_core_feed::transport::Listener
use tidewire_core_feed::transport::Listener as _;
const _: () = { fn has<This: Listener>() {} fn same<This: tidewire_core_feed::transport::Listener>() { has::<This>() } };

// tidewire_core_feed::transport::MemNetwork
use tidewire_core_feed::transport::MemNetwork as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::MemNetwork>) -> PhantomData<MemNetwork> { it } };

// tidewire_core_feed::transport::MemTransport
use tidewire_core_feed::transport::MemTransport as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::MemTransport>) -> PhantomData<MemTransport> { it } };
use tidewire_core_feed::transport::PROTOCOLS as _;

// tidewire_core_feed::transport::Packer
use tidewire_core_feed::transport::Packer as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::Packer>) -> PhantomData<Packer> { it } };

// tidewire_core_feed::transport::PeerIdentity
use tidewire_core_feed::transport::PeerIdentity as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::PeerIdentity>) -> PhantomData<PeerIdentity> { it } };

// tidewire_core_feed::transport::Protocols
use tidewire_core_feed::transport::Protocols as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::Protocols>) -> PhantomData<Protocols> { it } };

// tidewire_core_feed::transport::StreamLinks
use tidewire_core_feed::transport::StreamLinks as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::StreamLinks>) -> PhantomData<StreamLinks> { it } };

// tidewire_core_feed::transport::Transport
use tidewire_core_feed::transport::Transport as _;
const _: () = { fn has<This: Transport>() {} fn same<This: tidewire_core_feed::transport::Transport>() { has::<This>() } };

// tidewire_core_feed::transport::TransportSuite
#[cfg(feature = "test-util")] use tidewire_core_feed::transport::TransportSuite as _;
#[cfg(feature = "test-util")] const _: () = { fn same<'a>(it: PhantomData<tidewire_core_feed::transport::TransportSuite<'a>>) -> PhantomData<TransportSuite<'a>> { it } };
use tidewire_core_feed::transport::ZSTD as _;

// tidewire_core_feed::transport::common_capabilities
use tidewire_core_feed::transport::common_capabilities as _;
const _: () = { fn common_capabilities(theirs: &[String]) -> Vec<String> { tidewire_core_feed::transport::common_capabilities(theirs) } };
#[cfg(feature = "test-util")] use tidewire_core_feed::transport::conformance as _;

// tidewire_core_feed::transport::conformance::Sides
#[cfg(feature = "test-util")] use tidewire_core_feed::transport::conformance::Sides as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::conformance::Sides>) -> PhantomData<Sides> { it } };

// tidewire_core_feed::transport::conformance::run
#[cfg(feature = "test-util")] use tidewire_core_feed::transport::conformance::run as _;
#[cfg(feature = "test-util")] const _: () = { fn run(sides: impl Fn() -> Sides + Send + Sync) { crate::sent(tidewire_core_feed::transport::conformance::run(sides)) } };

// tidewire_core_feed::transport::extend_timeout
use tidewire_core_feed::transport::extend_timeout as _;
const _: () = { fn extend_timeout(timeout: Duration, round_trip: Duration) -> Duration { tidewire_core_feed::transport::extend_timeout(timeout, round_trip) } };
use tidewire_core_feed::transport::marks as _;

// tidewire_core_feed::transport::marks::decode_offsets
use tidewire_core_feed::transport::marks::decode_offsets as _;
const _: () = { fn decode_offsets(sent: &[PartitionMark], partitions: u16) -> Result<Vec<(PartitionId, Offset)>, LinkError> { tidewire_core_feed::transport::marks::decode_offsets(sent, partitions) } };

// tidewire_core_feed::transport::marks::decode_origin
use tidewire_core_feed::transport::marks::decode_origin as _;
const _: () = { fn decode_origin(sent: &OriginWatermarks, partitions: u16) -> Result<(OriginTag, OriginMarks), LinkError> { tidewire_core_feed::transport::marks::decode_origin(sent, partitions) } };

// tidewire_core_feed::transport::marks::decode_vector
use tidewire_core_feed::transport::marks::decode_vector as _;
const _: () = { fn decode_vector(sent: &[OriginHlc]) -> Result<VersionVector, LinkError> { tidewire_core_feed::transport::marks::decode_vector(sent) } };

// tidewire_core_feed::transport::marks::decode_watermarks
use tidewire_core_feed::transport::marks::decode_watermarks as _;
const _: () = { fn decode_watermarks(sent: &[OriginWatermarks], partitions: u16) -> Result<Watermarks, LinkError> { tidewire_core_feed::transport::marks::decode_watermarks(sent, partitions) } };

// tidewire_core_feed::transport::marks::encode_offsets
use tidewire_core_feed::transport::marks::encode_offsets as _;
const _: () = { fn encode_offsets(offsets: &[(PartitionId, Offset)]) -> Vec<PartitionMark> { tidewire_core_feed::transport::marks::encode_offsets(offsets) } };

// tidewire_core_feed::transport::marks::encode_origin
use tidewire_core_feed::transport::marks::encode_origin as _;
const _: () = { fn encode_origin(origin: OriginTag, marks: &OriginMarks) -> OriginWatermarks { tidewire_core_feed::transport::marks::encode_origin(origin, marks) } };

// tidewire_core_feed::transport::marks::encode_vector
use tidewire_core_feed::transport::marks::encode_vector as _;
const _: () = { fn encode_vector(vector: &VersionVector) -> Vec<OriginHlc> { tidewire_core_feed::transport::marks::encode_vector(vector) } };

// tidewire_core_feed::transport::marks::encode_watermarks
use tidewire_core_feed::transport::marks::encode_watermarks as _;
const _: () = { fn encode_watermarks(watermarks: &Watermarks) -> Vec<OriginWatermarks> { tidewire_core_feed::transport::marks::encode_watermarks(watermarks) } };
use tidewire_core_feed::transport::pages as _;

// tidewire_core_feed::transport::pages::Assembler
use tidewire_core_feed::transport::pages::Assembler as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::pages::Assembler>) -> PhantomData<Assembler> { it } };
use tidewire_core_feed::transport::pages::PART_BYTES as _;

// tidewire_core_feed::transport::pages::Page
use tidewire_core_feed::transport::pages::Page as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::pages::Page>) -> PhantomData<tidewire_core::transport::pages::Page> { it } };

// tidewire_core_feed::transport::pages::PageGroup
use tidewire_core_feed::transport::pages::PageGroup as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::pages::PageGroup>) -> PhantomData<tidewire_core::transport::pages::PageGroup> { it } };

// tidewire_core_feed::transport::pages::split
use tidewire_core_feed::transport::pages::split as _;
const _: () = { fn split(page: &tidewire_core::transport::pages::Page) -> Vec<tidewire_core::transport::wire::Page> { tidewire_core_feed::transport::pages::split(page) } };
use tidewire_core_feed::transport::wire as _;
use tidewire_core_feed::transport::wire::APPEND_PARTS as _;

// tidewire_core_feed::transport::wire::Ack
use tidewire_core_feed::transport::wire::Ack as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::Ack>) -> PhantomData<Ack> { it } };

// tidewire_core_feed::transport::wire::AppendAnswer
use tidewire_core_feed::transport::wire::AppendAnswer as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::AppendAnswer>) -> PhantomData<AppendAnswer> { it } };

// tidewire_core_feed::transport::wire::AppendRequest
use tidewire_core_feed::transport::wire::AppendRequest as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::AppendRequest>) -> PhantomData<AppendRequest> { it } };
use tidewire_core_feed::transport::wire::CONSUMERS as _;
use tidewire_core_feed::transport::wire::CROSS_TREE as _;

// tidewire_core_feed::transport::wire::DeletedKeys
use tidewire_core_feed::transport::wire::DeletedKeys as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::DeletedKeys>) -> PhantomData<DeletedKeys> { it } };

// tidewire_core_feed::transport::wire::DigestRequest
use tidewire_core_feed::transport::wire::DigestRequest as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::DigestRequest>) -> PhantomData<DigestRequest> { it } };

// tidewire_core_feed::transport::wire::EntryVersion
use tidewire_core_feed::transport::wire::EntryVersion as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::EntryVersion>) -> PhantomData<EntryVersion> { it } };

// tidewire_core_feed::transport::wire::ForwardedOrigin
use tidewire_core_feed::transport::wire::ForwardedOrigin as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::ForwardedOrigin>) -> PhantomData<ForwardedOrigin> { it } };

// tidewire_core_feed::transport::wire::Frame
use tidewire_core_feed::transport::wire::Frame as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::Frame>) -> PhantomData<Frame> { it } };

// tidewire_core_feed::transport::wire::Goodbye
use tidewire_core_feed::transport::wire::Goodbye as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::Goodbye>) -> PhantomData<Goodbye> { it } };
use tidewire_core_feed::transport::wire::HOLDINGS as _;

// tidewire_core_feed::transport::wire::Heartbeat
use tidewire_core_feed::transport::wire::Heartbeat as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::Heartbeat>) -> PhantomData<Heartbeat> { it } };

// tidewire_core_feed::transport::wire::Hello
use tidewire_core_feed::transport::wire::Hello as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::Hello>) -> PhantomData<Hello> { it } };

// tidewire_core_feed::transport::wire::Holdings
use tidewire_core_feed::transport::wire::Holdings as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::Holdings>) -> PhantomData<Holdings> { it } };
use tidewire_core_feed::transport::wire::LEVELLING as _;

// tidewire_core_feed::transport::wire::LinkReport
use tidewire_core_feed::transport::wire::LinkReport as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::LinkReport>) -> PhantomData<LinkReport> { it } };

// tidewire_core_feed::transport::wire::LinkReports
use tidewire_core_feed::transport::wire::LinkReports as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::LinkReports>) -> PhantomData<LinkReports> { it } };
use tidewire_core_feed::transport::wire::MERGE as _;

// tidewire_core_feed::transport::wire::OriginHlc
use tidewire_core_feed::transport::wire::OriginHlc as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::OriginHlc>) -> PhantomData<OriginHlc> { it } };

// tidewire_core_feed::transport::wire::OriginHolding
use tidewire_core_feed::transport::wire::OriginHolding as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::OriginHolding>) -> PhantomData<OriginHolding> { it } };

// tidewire_core_feed::transport::wire::OriginRefusal
use tidewire_core_feed::transport::wire::OriginRefusal as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::OriginRefusal>) -> PhantomData<OriginRefusal> { it } };

// tidewire_core_feed::transport::wire::OriginWatermarks
use tidewire_core_feed::transport::wire::OriginWatermarks as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::OriginWatermarks>) -> PhantomData<OriginWatermarks> { it } };
use tidewire_core_feed::transport::wire::PARTIAL as _;

// tidewire_core_feed::transport::wire::PackedGroups
use tidewire_core_feed::transport::wire::PackedGroups as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::PackedGroups>) -> PhantomData<PackedGroups> { it } };

// tidewire_core_feed::transport::wire::Page
use tidewire_core_feed::transport::wire::Page as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::Page>) -> PhantomData<tidewire_core::transport::wire::Page> { it } };

// tidewire_core_feed::transport::wire::PageGroup
use tidewire_core_feed::transport::wire::PageGroup as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::PageGroup>) -> PhantomData<tidewire_core::transport::wire::PageGroup> { it } };

// tidewire_core_feed::transport::wire::PageRefusal
use tidewire_core_feed::transport::wire::PageRefusal as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::PageRefusal>) -> PhantomData<PageRefusal> { it } };

// tidewire_core_feed::transport::wire::PartitionMark
use tidewire_core_feed::transport::wire::PartitionMark as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::PartitionMark>) -> PhantomData<PartitionMark> { it } };

// tidewire_core_feed::transport::wire::PartitionWatermark
use tidewire_core_feed::transport::wire::PartitionWatermark as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::PartitionWatermark>) -> PhantomData<PartitionWatermark> { it } };

// tidewire_core_feed::transport::wire::Pause
use tidewire_core_feed::transport::wire::Pause as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::Pause>) -> PhantomData<Pause> { it } };
use tidewire_core_feed::transport::wire::RELAY as _;
use tidewire_core_feed::transport::wire::REPAIR as _;
use tidewire_core_feed::transport::wire::REPLICATE as _;
use tidewire_core_feed::transport::wire::REPORTS as _;
use tidewire_core_feed::transport::wire::RESUME as _;

// tidewire_core_feed::transport::wire::RangeDigests
use tidewire_core_feed::transport::wire::RangeDigests as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::RangeDigests>) -> PhantomData<RangeDigests> { it } };

// tidewire_core_feed::transport::wire::RangeEntries
use tidewire_core_feed::transport::wire::RangeEntries as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::RangeEntries>) -> PhantomData<RangeEntries> { it } };

// tidewire_core_feed::transport::wire::Refusal
use tidewire_core_feed::transport::wire::Refusal as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::Refusal>) -> PhantomData<Refusal> { it } };

// tidewire_core_feed::transport::wire::ReportAttachment
use tidewire_core_feed::transport::wire::ReportAttachment as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::ReportAttachment>) -> PhantomData<ReportAttachment> { it } };

// tidewire_core_feed::transport::wire::Reports
use tidewire_core_feed::transport::wire::Reports as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::Reports>) -> PhantomData<Reports> { it } };

// tidewire_core_feed::transport::wire::RetirementBulletin
use tidewire_core_feed::transport::wire::RetirementBulletin as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::RetirementBulletin>) -> PhantomData<RetirementBulletin> { it } };

// tidewire_core_feed::transport::wire::RetirementNotice
use tidewire_core_feed::transport::wire::RetirementNotice as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::RetirementNotice>) -> PhantomData<RetirementNotice> { it } };

// tidewire_core_feed::transport::wire::RetirementStanding
use tidewire_core_feed::transport::wire::RetirementStanding as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::RetirementStanding>) -> PhantomData<RetirementStanding> { it } };
use tidewire_core_feed::transport::wire::SERVICE as _;
use tidewire_core_feed::transport::wire::STREAMS as _;

// tidewire_core_feed::transport::wire::SiteReport
use tidewire_core_feed::transport::wire::SiteReport as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::SiteReport>) -> PhantomData<tidewire_core::transport::wire::SiteReport> { it } };

// tidewire_core_feed::transport::wire::SnapshotBegin
use tidewire_core_feed::transport::wire::SnapshotBegin as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::SnapshotBegin>) -> PhantomData<SnapshotBegin> { it } };

// tidewire_core_feed::transport::wire::SnapshotChunk
use tidewire_core_feed::transport::wire::SnapshotChunk as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::SnapshotChunk>) -> PhantomData<SnapshotChunk> { it } };

// tidewire_core_feed::transport::wire::SnapshotEnd
use tidewire_core_feed::transport::wire::SnapshotEnd as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::SnapshotEnd>) -> PhantomData<SnapshotEnd> { it } };

// tidewire_core_feed::transport::wire::SnapshotRequest
use tidewire_core_feed::transport::wire::SnapshotRequest as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::SnapshotRequest>) -> PhantomData<SnapshotRequest> { it } };
use tidewire_core_feed::transport::wire::VERIFY as _;

// tidewire_core_feed::transport::wire::Welcome
use tidewire_core_feed::transport::wire::Welcome as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::Welcome>) -> PhantomData<Welcome> { it } };
use tidewire_core_feed::transport::wire::frame as _;

// tidewire_core_feed::transport::wire::frame::Body
use tidewire_core_feed::transport::wire::frame::Body as _;
const _: () = { fn same(it: PhantomData<tidewire_core_feed::transport::wire::frame::Body>) -> PhantomData<Body> { it } };

// Trait implementations
const _: () = { fn has<T: FeedSource + LogView + ChangeView, This: ?Sized + PumpLog>() {} fn traits<T: FeedSource + LogView + ChangeView>() { has::<T, T>() } };
const _: () = { fn traits() where Box<dyn Sink>: Sink {} };
const _: () = { fn traits() where Consumer: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where OpenReader: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ReaderInfo: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Readers: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Registry: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ReportOutcome: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where StoredSink: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Window: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Batch: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Cursor: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug + Display + Hash + FromStr<Err = tidewire_core::error::Error> {} };
const _: () = { fn traits() where FeedError: Clone + From<tidewire_core::error::Error> + Send + Sync + Unpin + std::error::Error + Debug + Display {} };
const _: () = { fn traits() where FeedOptions: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where FilteredBatch: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where KeyRange: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Resolved: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SnapshotPosition: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where StateRows: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where StateRow: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where LocalProgress: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where PeerRole: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Presence: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ReceivedReport: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ReportBoard: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ReportPolicy: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SiteCopy: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where tidewire_core::reports::SiteReport: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SiteView: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where StableOrigin: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where BackoffSettings: Clone + Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Backoff: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where DeadLetters: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where DeadLetter: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Fill: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where KeptPosition: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Leases: Clone + Send + Sync + Unpin {} };
const _: () = { fn traits() where Lease: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where OnPoison: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where OnPositionLost: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Others: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where OwnerRecord: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where OwnerStatus: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Ownership: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug + Display + FromStr<Err = tidewire_core::error::Error> {} };
const _: () = { fn traits() where PositionCheck: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where PumpHandle: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where PumpSettings: Clone + Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where PumpState: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where PumpStatus: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Pump: Send + Sync + Unpin {} };
const _: () = { fn traits() where Resent: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where RetrySignal: Clone + Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SinkContext: Clone + Send + Sync + Unpin {} };
const _: () = { fn traits() where SinkHandle: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SinkMetrics: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SinkOwner: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SinkProgress: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug + Display + FromStr<Err = tidewire_core::error::Error> {} };
const _: () = { fn traits() where SinkRole: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SinkRunner: Send + Sync + Unpin {} };
const _: () = { fn traits() where SinkSettings: Clone + Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SinkState: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SinkStatus: Clone + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SinkTenure: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where StoredPosition: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where CertificateNames: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug + Display {} };
const _: () = { fn traits() where CuttableTransport: Clone + Send + Sync + Unpin + Debug + Transport {} };
const _: () = { fn traits() where DialTarget: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Link: Send + Unpin + Debug {} };
const _: () = { fn traits() where MemNetwork: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where MemTransport: Clone + Send + Sync + Unpin + Debug + Transport {} };
const _: () = { fn traits() where Packer: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where PeerIdentity: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug + Display {} };
const _: () = { fn traits() where Protocols: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where StreamLinks: Clone + Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Assembler: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where tidewire_core::transport::pages::PageGroup: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where tidewire_core::transport::pages::Page: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Ack: Clone + Default + PartialEq + Send + Sync + Unpin + Message + Debug {} };
const _: () = { fn traits() where AppendAnswer: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Message + Debug + Hash {} };
const _: () = { fn traits() where AppendRequest: Clone + Default + PartialEq + Send + Sync + Unpin + Message + Debug {} };
const _: () = { fn traits() where DeletedKeys: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Message + Debug + Hash {} };
const _: () = { fn traits() where DigestRequest: Clone + Default + PartialEq + Send + Sync + Unpin + Message + Debug {} };
const _: () = { fn traits() where EntryVersion: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Message + Debug + Hash {} };
const _: () = { fn traits() where ForwardedOrigin: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Message + Debug + Hash {} };
const _: () = { fn traits() where Frame: Clone + Default + PartialEq + Send + Sync + Unpin + Message + Debug {} };
const _: () = { fn traits() where Goodbye: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Message + Debug + Hash {} };
const _: () = { fn traits() where Heartbeat: Clone + Default + PartialEq + Send + Sync + Unpin + Message + Debug {} };
const _: () = { fn traits() where Hello: Clone + Default + PartialEq + Send + Sync + Unpin + Message + Debug {} };
const _: () = { fn traits() where Holdings: Clone + Default + PartialEq + Send + Sync + Unpin + Message + Debug {} };
const _: () = { fn traits() where LinkReports: Clone + Default + PartialEq + Send + Sync + Unpin + Message + Debug {} };
const _: () = { fn traits() where LinkReport: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Message + Debug + Hash {} };
const _: () = { fn traits() where OriginHlc: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Message + Debug + Hash {} };
const _: () = { fn traits() where OriginHolding: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Message + Debug + Hash {} };
const _: () = { fn traits() where OriginRefusal: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Message + Debug + Hash {} };
const _: () = { fn traits() where OriginWatermarks: Clone + Default + PartialEq + Send + Sync + Unpin + Message + Debug {} };
const _: () = { fn traits() where PackedGroups: Clone + Default + PartialEq + Send + Sync + Unpin + Message + Debug {} };
const _: () = { fn traits() where tidewire_core::transport::wire::PageGroup: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Message + Debug + Hash {} };
const _: () = { fn traits() where PageRefusal: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Message + Debug + Hash {} };
const _: () = { fn traits() where tidewire_core::transport::wire::Page: Clone + Default + PartialEq + Send + Sync + Unpin + Message + Debug {} };
const _: () = { fn traits() where PartitionMark: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Message + Debug + Hash {} };
const _: () = { fn traits() where PartitionWatermark: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Message + Debug + Hash {} };
const _: () = { fn traits() where Pause: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Message + Debug + Hash {} };
const _: () = { fn traits() where RangeDigests: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Message + Debug + Hash {} };
const _: () = { fn traits() where RangeEntries: Clone + Default + PartialEq + Send + Sync + Unpin + Message + Debug {} };
const _: () = { fn traits() where Refusal: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Message + Debug + Hash {} };
const _: () = { fn traits() where ReportAttachment: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Message + Debug + Hash {} };
const _: () = { fn traits() where Reports: Clone + Default + PartialEq + Send + Sync + Unpin + Message + Debug {} };
const _: () = { fn traits() where RetirementBulletin: Clone + Default + PartialEq + Send + Sync + Unpin + Message + Debug {} };
const _: () = { fn traits() where RetirementNotice: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Message + Debug + Hash {} };
const _: () = { fn traits() where RetirementStanding: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Message + Debug + Hash {} };
const _: () = { fn traits() where tidewire_core::transport::wire::SiteReport: Clone + Default + PartialEq + Send + Sync + Unpin + Message + Debug {} };
const _: () = { fn traits() where SnapshotBegin: Clone + Default + PartialEq + Send + Sync + Unpin + Message + Debug {} };
const _: () = { fn traits() where SnapshotChunk: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Message + Debug + Hash {} };
const _: () = { fn traits() where SnapshotEnd: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Message + Debug + Hash {} };
const _: () = { fn traits() where SnapshotRequest: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Message + Debug + Hash {} };
const _: () = { fn traits() where Welcome: Clone + Default + PartialEq + Send + Sync + Unpin + Message + Debug {} };
const _: () = { fn traits() where Body: Clone + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Applied: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Applying: Send + Unpin {} };
const _: () = { fn traits() where BatchPart: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Change: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Consistency: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Imported: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Located: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where MergedChange: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Parking: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where PartialSeed: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Progress: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ResumePoint: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SeedPartners: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SeedWish: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Standing: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Start: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where TreeFeature: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where TreeIdentity: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ValueType: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug + Hash {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where DeliveredChange: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where DestinationCopy: Send + Sync + Unpin {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where FaultySink: Send + Unpin + Sink {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where MemDestination: Clone + Default + Send + Sync + Unpin {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where MemFeed: Clone + Send + Sync + Unpin + Debug + FeedSource + ChangeView + LogView {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where MemSink: Send + Sync + Unpin + Sink + StatefulSink {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where SinkCall: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where SinkFaults: Clone + Default + Send + Sync + Unpin {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where SinkFault: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where TransactionalDestination: Clone + Default + Send + Sync + Unpin {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where TransactionalSink: Send + Sync + Unpin + Sink + StatefulSink {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where TransportSuite<'static>: Unpin {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where Sides: Send + Sync + Unpin {} };
