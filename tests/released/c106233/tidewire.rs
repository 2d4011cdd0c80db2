//! The public interface of tidewire.
//! Written by `scripts/record-interface`.

use futures::future::BoxFuture;
use rustls::crypto::CryptoProvider;
use serde::de::Deserialize;
use serde::de::DeserializeOwned;
use serde::ser::Serialize;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::fmt::Display;
use std::future::Future;
use std::hash::Hash;
use std::iter::ExactSizeIterator;
use std::iter::FromIterator;
use std::iter::IntoIterator;
use std::iter::Iterator;
use std::marker::PhantomData;
use std::net::SocketAddr;
#[cfg(feature = "test-util")] use std::ops::AsyncFn;
use std::ops::Fn;
#[cfg(feature = "test-util")] use std::ops::FnMut;
#[cfg(feature = "test-util")] use std::ops::Index;
use std::path::Path;
use std::path::PathBuf;
use std::pin::Pin;
use std::process::ExitCode;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;
use tidewire::Cluster;
use tidewire::ClusterBuilder;
use tidewire::ClusterConfig;
use tidewire::Peer;
#[cfg(feature = "test-util")] use tidewire::TestSites;
use tidewire::cluster::Reloaded;
use tidewire::cluster::SinkOptions;
use tidewire::config::BackupSettings;
use tidewire::config::CompatibilitySettings;
use tidewire::config::ConfigError;
use tidewire::config::Identity;
use tidewire::config::LimitSettings;
use tidewire::config::Listen;
use tidewire::config::LogSettings;
use tidewire::config::MailboxConfig;
use tidewire::config::Merge;
use tidewire::config::OnStall;
use tidewire::config::PathSettings;
use tidewire::config::Problem;
use tidewire::config::ProviderSettings;
use tidewire::config::RedisSettings;
use tidewire::config::Role;
use tidewire::config::SinkConfig;
use tidewire::config::SinkStart;
use tidewire::config::SiteSettings;
use tidewire::config::SourceConfig;
use tidewire::config::StreamRuleConfig;
use tidewire::config::StreamSettings;
use tidewire::config::TlsSettings;
use tidewire::config::TokenConfig;
use tidewire::config::TreeConfig;
use tidewire::config::TreeRight;
use tidewire::config::ValueStorage;
use tidewire::http::AccessToken;
use tidewire::http::AdminCommand;
use tidewire::http::HttpServer;
use tidewire::http::LetterAction;
use tidewire::http::NodeAction;
use tidewire::http::PeerAction;
use tidewire::http::SinkAction;
use tidewire::http::Site;
use tidewire::http::SourceAction;
use tidewire::http::WebhookConfig;
use tidewire::plugin::Make;
use tidewire::plugin::Server;
use tidewire::redis::RedisConfig;
use tidewire::redis::RedisServer;
use tidewire::retirement::NameList;
use tidewire::retirement::RetireOptions;
use tidewire::retirement::RetiredSite;
use tidewire::retirement::RetiredSiteSummary;
use tidewire::retirement::RetiredTree;
use tidewire::retirement::RetiredTreeSummary;
use tidewire::retirement::RetirementReport;
use tidewire::retirement::RetirementStage;
use tidewire::retirement::RetirementState;
use tidewire::retirement::RetirementStatus;
use tidewire::retirement::RetirementSummary;
use tidewire::retirement::ReturnMode;
use tidewire::retirement::ReturnSummary;
use tidewire::retirement::SealReport;
use tidewire::site::InitOptions;
use tidewire::site::SiteNode;
use tidewire::site::SiteRecovery;
use tidewire::site::SiteTransfer;
use tidewire::status::AbandonedWork;
use tidewire::status::BackupStatus;
use tidewire::status::ComesFrom;
use tidewire::status::ComparisonStatus;
use tidewire::status::DeadStatus;
use tidewire::status::DetailedStatus;
use tidewire::status::Direction;
use tidewire::status::FallOffStatus;
use tidewire::status::Health;
use tidewire::status::HealthState;
use tidewire::status::HeldPartStatus;
use tidewire::status::HomeMove;
use tidewire::status::HomeStatus;
use tidewire::status::Lag;
use tidewire::status::LatencyStatus;
use tidewire::status::ListenStatus;
use tidewire::status::LogStatus;
use tidewire::status::MailboxStatus;
use tidewire::status::Member;
use tidewire::status::MemoryStatus;
use tidewire::status::NodeList;
use tidewire::status::NodeOwner;
use tidewire::status::NodeReport;
use tidewire::status::NodeRole;
use tidewire::status::NodeStatus;
use tidewire::status::OwnedSink;
use tidewire::status::PeerSource;
use tidewire::status::PeerStatus;
use tidewire::status::PinnedBy;
use tidewire::status::ReaderStatus;
use tidewire::status::Readiness;
use tidewire::status::RefusedStatus;
use tidewire::status::SagaStatus;
use tidewire::status::SharedSettings;
use tidewire::status::ShutdownReport;
use tidewire::status::SinkTakeover;
use tidewire::status::SiteLink;
use tidewire::status::SnapshotStatus;
use tidewire::status::SourceStatus;
use tidewire::status::SourceTableStatus;
use tidewire::status::SourceTakeover;
use tidewire::status::StableStatus;
use tidewire::status::StandbyStatus;
use tidewire::status::Status;
use tidewire::status::TakeoverPhase;
use tidewire::status::TreeMember;
use tidewire::status::TreeSource;
use tidewire::status::TreeStatus;
use tidewire::status::UnattendedConsumerStatus;
use tidewire::status::ValueStatus;
use tidewire::status::WaitingPins;
use tidewire::status::WaitingStatus;
use tidewire::status::WaitsFor;
use tidewire::trace::DeliveryState;
use tidewire::trace::DeliveryTrace;
use tidewire::trace::KeyState;
use tidewire::trace::KeyTrace;
use tidewire::trace::SiteTrace;
use tidewire::trace::SiteTraceState;
use tidewire::trace::TracedWrite;
use tidewire::trace::WaitingWrite;
use tidewire_connectors::InvalidSettings;
use tidewire_connectors::KeyPrefixes;
use tidewire_connectors::format::ColumnType;
use tidewire_connectors::format::Encoder;
use tidewire_connectors::format::Format;
use tidewire_connectors::format::FormatName;
use tidewire_connectors::format::FormatSettings;
use tidewire_connectors::format::HeaderName;
use tidewire_connectors::format::Headers;
use tidewire_connectors::format::Redaction;
use tidewire_connectors::format::ScalarType;
use tidewire_connectors::format::SetOp;
use tidewire_connectors::http::HttpSink;
use tidewire_connectors::jsonl::JsonlConfig;
use tidewire_connectors::jsonl::JsonlSink;
use tidewire_connectors::kafka::KafkaConfig;
use tidewire_connectors::kafka::KafkaDelivery;
use tidewire_connectors::kafka::KafkaMode;
use tidewire_connectors::kafka::KafkaOAuth;
use tidewire_connectors::kafka::KafkaSecurity;
use tidewire_connectors::kafka::KafkaSink;
use tidewire_connectors::kafka::KafkaSource;
use tidewire_connectors::kafka::KafkaSourceConfig;
use tidewire_connectors::kafka::KafkaStart;
use tidewire_connectors::kafka::OnInvalidMessage;
use tidewire_connectors::kafka::OnMissingKey;
use tidewire_connectors::kafka::SchemaRegistryConfig;
use tidewire_connectors::kafka::SecurityProtocol;
use tidewire_connectors::kafka::ValueFormat;
use tidewire_connectors::mailboxes::DirMailbox;
use tidewire_connectors::mailboxes::KafkaMailbox;
use tidewire_connectors::mailboxes::KafkaMailboxConfig;
use tidewire_connectors::mailboxes::StoreMailbox;
use tidewire_connectors::postgres::OnLargeRow;
use tidewire_connectors::postgres::OnMigration;
use tidewire_connectors::postgres::OnTransientRow;
use tidewire_connectors::postgres::PostgresSink;
use tidewire_connectors::postgres::PostgresSinkConfig;
use tidewire_connectors::postgres::PostgresSource;
use tidewire_connectors::postgres::PostgresSourceConfig;
use tidewire_connectors::postgres::PostgresSourceMode;
use tidewire_connectors::stores::CredentialSource;
use tidewire_connectors::stores::StoreConfig;
use tidewire_connectors::stores::StoreType;
use tidewire_connectors::tls::Credentials;
use tidewire_connectors::tls::Renewable;
use tidewire_connectors::tls::ServerCertificate;
use tidewire_connectors::tls::TlsFiles;
use tidewire_connectors::transports::grpc::GrpcConfig;
use tidewire_connectors::transports::grpc::GrpcTransport;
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
use tidewire_core::cross_tree::FailedPart;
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
use tidewire_core::feed::FeedSource;
use tidewire_core::feed::FilteredBatch;
use tidewire_core::feed::KeyRange;
use tidewire_core::feed::Resolved;
use tidewire_core::feed::SnapshotPosition;
use tidewire_core::feed::StateRow;
use tidewire_core::feed::StateRows;
use tidewire_core::gc::Claim;
use tidewire_core::gc::ConsumerReport;
use tidewire_core::gc::GcInputs;
use tidewire_core::gc::GcReport;
use tidewire_core::gc::Holder;
use tidewire_core::health::Cause;
use tidewire_core::health::CauseId;
use tidewire_core::health::Ending;
use tidewire_core::health::Facts;
use tidewire_core::health::Finding;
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
use tidewire_core::tree::ConsumerInfo;
use tidewire_core::tree::ConsumerOptions;
use tidewire_core::tree::ConsumerState;
use tidewire_core::tree::ConsumerStream;
use tidewire_core::tree::ContributionCounts;
use tidewire_core::tree::Decided;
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
use tidewire_core::tree::KeyDifference;
use tidewire_core::tree::KeyInfo;
use tidewire_core::tree::KeyRepair;
use tidewire_core::tree::KeySelection;
use tidewire_core::tree::KeySource;
use tidewire_core::tree::KeyWatch;
use tidewire_core::tree::Lane;
use tidewire_core::tree::ListEnd;
use tidewire_core::tree::Located;
use tidewire_core::tree::LogView;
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
use tidewire_core::tree::ReadPosition;
use tidewire_core::tree::ReapHold;
use tidewire_core::tree::ReapReport;
use tidewire_core::tree::RepairOptions;
use tidewire_core::tree::RepairOutcome;
use tidewire_core::tree::RepairReport;
use tidewire_core::tree::ReplayMonitor;
use tidewire_core::tree::ResumePoint;
use tidewire_core::tree::Row;
use tidewire_core::tree::Saga;
use tidewire_core::tree::SagaInfo;
use tidewire_core::tree::SagaState;
use tidewire_core::tree::SeedPartners;
use tidewire_core::tree::SeedPin;
use tidewire_core::tree::SeedReader;
use tidewire_core::tree::SeedWish;
use tidewire_core::tree::SkippedItem;
use tidewire_core::tree::SnapshotInfo;
use tidewire_core::tree::SnapshotReport;
use tidewire_core::tree::Standing;
use tidewire_core::tree::Start;
use tidewire_core::tree::Step;
use tidewire_core::tree::Stream;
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
use tidewire_core::tree::Token;
use tidewire_core::tree::Transaction;
use tidewire_core::tree::Tree;
use tidewire_core::tree::TreeFeature;
use tidewire_core::tree::TreeHome;
use tidewire_core::tree::TreeIdentity;
use tidewire_core::tree::TreeSize;
use tidewire_core::tree::Typed;
use tidewire_core::tree::Update;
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
use tidewire_mailbox::Channel;
use tidewire_mailbox::Mailbox;
#[cfg(feature = "test-util")] use tidewire_mailbox::MailboxFaults;
#[cfg(feature = "test-util")] use tidewire_mailbox::MemMailbox;
use tidewire_mailbox::MessageId;
use tidewire_shipper::Forward;
use tidewire_shipper::ShipperState;
use tidewire_site::node::DiscardedSlots;
use tidewire_site::node::RecoveryOptions;
use tidewire_site::node::RecoverySource;
#[cfg(feature = "test-util")] use tidewire_site::store::Fault;
#[cfg(feature = "test-util")] use tidewire_site::store::FaultRates;
#[cfg(feature = "test-util")] use tidewire_site::store::FaultyStore;
use tidewire_site::store::Latency;
#[cfg(feature = "test-util")] use tidewire_site::store::Listing;
#[cfg(feature = "test-util")] use tidewire_site::store::MemStore;
#[cfg(feature = "test-util")] use tidewire_site::store::RequestCounts;
#[cfg(feature = "test-util")] use tidewire_site::store::RequestKind;
use tidewire_site::store::Store;
use tidewire_site::store::StoreError;
use tidewire_site::store::StoreErrorKind;
#[cfg(feature = "test-util")] use tidewire_site::store::StoreFaults;
use tidewire_site::store::Swapped;
use tidewire_site::store::Tag;
use tidewire_source::BatchLimits;
use tidewire_source::Confirmed;
use tidewire_source::SourceBatch;
use tidewire_source::SourceContext;
use tidewire_source::SourceError;
use tidewire_source::SourceErrorKind;
#[cfg(feature = "test-util")] use tidewire_source::SourceHandle;
use tidewire_source::SourceLag;
#[cfg(feature = "test-util")] use tidewire_source::SourceOwner;
use tidewire_source::SourcePhase;
#[cfg(feature = "test-util")] use tidewire_source::SourceReport;
use tidewire_source::SourceReporter;
use tidewire_source::SourceSettings;
#[cfg(feature = "test-util")] use tidewire_source::SourceState;
use tidewire_source::StoredValue;
#[cfg(feature = "test-util")] use tidewire_source::testing::MemoryUpstream;
#[cfg(feature = "test-util")] use tidewire_source::testing::SourceRig;
#[cfg(feature = "test-util")] use tidewire_source::testing::conformance::SourceFixture;
use tokio_util::sync::CancellationToken;
use toml::Table;

// tidewire::Batch
use tidewire::Batch as _;
const _: () = { fn same(it: PhantomData<tidewire::Batch>) -> PhantomData<tidewire_core::tree::Batch> { it } };

// tidewire::BoxError
use tidewire::BoxError as _;
const _: () = { fn same(it: PhantomData<tidewire::BoxError>) -> PhantomData<BoxError> { it } };
use tidewire::Bytes as _;

// tidewire::Cluster
use tidewire::Cluster as _;
const _: () = { fn batch<'it, N: Into<String> + Send + Sync>(it: &'it Cluster, parts: impl IntoIterator<Item = (N, tidewire_core::tree::Batch)> + Send + Sync) -> Result<CommittedBatch, tidewire_core::error::Error> { crate::sent(<Cluster>::batch::<N>(it, parts)) } };
const _: () = { fn open(config: ClusterConfig) -> Result<Cluster, tidewire_core::error::Error> { crate::sent(<Cluster>::open(config)) } };
const _: () = { fn builder(config: ClusterConfig) -> ClusterBuilder { <Cluster>::builder(config) } };
const _: () = { fn id<'it>(it: &'it Cluster) -> &'it ClusterId { <Cluster>::id(it) } };
const _: () = { fn replication_address<'it>(it: &'it Cluster) -> Option<String> { <Cluster>::replication_address(it) } };
const _: () = { fn metrics<'it>(it: &'it Cluster) -> &'it Metrics { <Cluster>::metrics(it) } };
const _: () = { fn stop_token<'it>(it: &'it Cluster) -> CancellationToken { <Cluster>::stop_token(it) } };
const _: () = { fn tree<'it>(it: &'it Cluster, name: &str) -> Result<Tree, tidewire_core::error::Error> { crate::sent(<Cluster>::tree(it, name)) } };
const _: () = { fn find_tree<'it>(it: &'it Cluster, name: &str) -> Option<Tree> { <Cluster>::find_tree(it, name) } };
const _: () = { fn snapshot<'it>(it: &'it Cluster, tree: &str) -> Result<SnapshotReport, tidewire_core::error::Error> { crate::sent(<Cluster>::snapshot(it, tree)) } };
const _: () = { fn trees<'it>(it: &'it Cluster) -> Vec<Tree> { <Cluster>::trees(it) } };
const _: () = { fn shutdown<'it>(it: &'it Cluster) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::shutdown(it)) } };
const _: () = { fn abort<'it>(it: &'it Cluster) { crate::sent(<Cluster>::abort(it)) } };
const _: () = { fn accept_problem<'it>(it: &'it Cluster, id: &str) -> Result<HealthProblem, tidewire_core::error::Error> { crate::sent(<Cluster>::accept_problem(it, id)) } };
const _: () = { fn accept_loss<'it>(it: &'it Cluster, tree: Option<&str>) -> Result<Vec<HealthProblem>, tidewire_core::error::Error> { crate::sent(<Cluster>::accept_loss(it, tree)) } };
const _: () = { fn status<'it>(it: &'it Cluster) -> Status { <Cluster>::status(it) } };
const _: () = { fn detailed_status<'it>(it: &'it Cluster) -> DetailedStatus { <Cluster>::detailed_status(it) } };
const _: () = { fn problems<'it>(it: &'it Cluster) -> Vec<HealthProblem> { <Cluster>::problems(it) } };
const _: () = { fn readiness<'it>(it: &'it Cluster) -> Result<(), Vec<String>> { <Cluster>::readiness(it) } };
const _: () = { fn readiness_without_sinks<'it>(it: &'it Cluster) -> Result<(), Vec<String>> { <Cluster>::readiness_without_sinks(it) } };
const _: () = { fn detailed_readiness<'it>(it: &'it Cluster, with_sinks: bool) -> Readiness { <Cluster>::detailed_readiness(it, with_sinks) } };
const _: () = { fn move_tree<'it>(it: &'it Cluster, tree: &str, to: &str) -> Result<HomeMove, tidewire_core::error::Error> { crate::sent(<Cluster>::move_tree(it, tree, to)) } };
const _: () = { fn move_consumer<'it>(it: &'it Cluster, tree: &str, name: &str, to: &str) -> Result<bool, tidewire_core::error::Error> { crate::sent(<Cluster>::move_consumer(it, tree, name, to)) } };
const _: () = { fn take_consumer_over<'it>(it: &'it Cluster, tree: &str, name: &str) -> Result<bool, tidewire_core::error::Error> { crate::sent(<Cluster>::take_consumer_over(it, tree, name)) } };
const _: () = { fn move_consumers<'it>(it: &'it Cluster, tree: &str, prefix: &str, to: &str) -> Result<Vec<String>, tidewire_core::error::Error> { crate::sent(<Cluster>::move_consumers(it, tree, prefix, to)) } };
const _: () = { fn take_consumers_over<'it>(it: &'it Cluster, tree: &str, prefix: &str) -> Result<Vec<String>, tidewire_core::error::Error> { crate::sent(<Cluster>::take_consumers_over(it, tree, prefix)) } };
const _: () = { fn move_streams<'it>(it: &'it Cluster, tree: &str, prefix: &str, to: &str) -> Result<Vec<String>, tidewire_core::error::Error> { crate::sent(<Cluster>::move_streams(it, tree, prefix, to)) } };
const _: () = { fn take_streams_over<'it>(it: &'it Cluster, tree: &str, prefix: &str) -> Result<Vec<String>, tidewire_core::error::Error> { crate::sent(<Cluster>::take_streams_over(it, tree, prefix)) } };
const _: () = { fn add_peer<'it>(it: &'it Cluster, peer: Peer) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::add_peer(it, peer)) } };
const _: () = { fn keep_peer<'it>(it: &'it Cluster, peer: Peer) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::keep_peer(it, peer)) } };
const _: () = { fn remove_peer<'it>(it: &'it Cluster, id: &str) -> Result<u64, tidewire_core::error::Error> { crate::sent(<Cluster>::remove_peer(it, id)) } };
const _: () = { fn pause_peer<'it>(it: &'it Cluster, id: &str) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::pause_peer(it, id)) } };
const _: () = { fn resume_peer<'it>(it: &'it Cluster, id: &str) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::resume_peer(it, id)) } };
const _: () = { fn restart_peer<'it>(it: &'it Cluster, id: &str) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::restart_peer(it, id)) } };
const _: () = { fn seal_peer<'it>(it: &'it Cluster, id: &str) -> Result<u64, tidewire_core::error::Error> { crate::sent(<Cluster>::seal_peer(it, id)) } };
const _: () = { fn peers<'it>(it: &'it Cluster) -> Vec<Member> { <Cluster>::peers(it) } };
const _: () = { fn release_unlisted_peers<'it>(it: &'it Cluster) -> Result<u64, tidewire_core::error::Error> { crate::sent(<Cluster>::release_unlisted_peers(it)) } };
const _: () = { fn resend_bundles<'it>(it: &'it Cluster, peer: &str, tree: Option<&str>, from: u64) -> Result<String, tidewire_core::error::Error> { crate::sent(<Cluster>::resend_bundles(it, peer, tree, from)) } };
const _: () = { fn set_peer<'it>(it: &'it Cluster, peer: Peer) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::set_peer(it, peer)) } };
const _: () = { fn reload<'it>(it: &'it Cluster, config: ClusterConfig) -> Result<Reloaded, tidewire_core::error::Error> { crate::sent(<Cluster>::reload(it, config)) } };
const _: () = { fn retire_peers<'it>(it: &'it Cluster, ids: &[&str], options: &RetireOptions) -> Result<RetirementReport, tidewire_core::error::Error> { crate::sent(<Cluster>::retire_peers(it, ids, options)) } };
const _: () = { fn retire_sites<'it>(it: &'it Cluster, ids: &[&str], options: &RetireOptions) -> Result<RetirementSummary, tidewire_core::error::Error> { crate::sent(<Cluster>::retire_sites(it, ids, options)) } };
const _: () = { fn retirements<'it>(it: &'it Cluster) -> Vec<RetirementStatus> { <Cluster>::retirements(it) } };
const _: () = { fn complete_return<'it>(it: &'it Cluster, id: &str, mode: ReturnMode) -> Result<ReturnSummary, tidewire_core::error::Error> { crate::sent(<Cluster>::complete_return(it, id, mode)) } };
const _: () = { fn seal_site<'it>(it: &'it Cluster, id: &str) -> Result<SealReport, tidewire_core::error::Error> { crate::sent(<Cluster>::seal_site(it, id)) } };
const _: () = { fn saga<'it>(it: &'it Cluster, name: &str, timeout: Duration) -> Result<Saga, tidewire_core::error::Error> { crate::sent(<Cluster>::saga(it, name, timeout)) } };
const _: () = { fn find_saga<'it>(it: &'it Cluster, name: &str, site: Option<&str>) -> Result<Saga, tidewire_core::error::Error> { <Cluster>::find_saga(it, name, site) } };
const _: () = { fn open_sagas<'it>(it: &'it Cluster) -> Vec<SagaInfo> { <Cluster>::open_sagas(it) } };
const _: () = { fn last_shutdown<'it>(it: &'it Cluster) -> Option<ShutdownReport> { <Cluster>::last_shutdown(it) } };
const _: () = { fn add_sink<'it>(it: &'it Cluster, tree: &str, name: &str, sink: impl Sink + 'static + Send + Sync) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::add_sink(it, tree, name, sink)) } };
const _: () = { fn add_sink_with<'it>(it: &'it Cluster, tree: &str, name: &str, sink: impl Sink + 'static + Send + Sync, options: SinkOptions) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::add_sink_with(it, tree, name, sink, options)) } };
const _: () = { fn remove_sink<'it>(it: &'it Cluster, tree: &str, name: &str) -> Result<u64, tidewire_core::error::Error> { crate::sent(<Cluster>::remove_sink(it, tree, name)) } };
const _: () = { fn pause_sink<'it>(it: &'it Cluster, tree: &str, name: &str) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::pause_sink(it, tree, name)) } };
const _: () = { fn resume_sink<'it>(it: &'it Cluster, tree: &str, name: &str) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::resume_sink(it, tree, name)) } };
const _: () = { fn restart_sink<'it>(it: &'it Cluster, tree: &str, name: &str) -> Result<(), tidewire_core::error::Error> { <Cluster>::restart_sink(it, tree, name) } };
const _: () = { fn reset_sink<'it>(it: &'it Cluster, tree: &str, name: &str, to: Start) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::reset_sink(it, tree, name, to)) } };
const _: () = { fn accept_sink<'it>(it: &'it Cluster, tree: &str, name: &str) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::accept_sink(it, tree, name)) } };
const _: () = { fn dead_letters<'it>(it: &'it Cluster, tree: &str, name: &str) -> Result<Vec<DeadLetter>, tidewire_core::error::Error> { crate::sent(<Cluster>::dead_letters(it, tree, name)) } };
const _: () = { fn drop_dead_letter<'it>(it: &'it Cluster, tree: &str, name: &str, letter: &DeadLetter) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::drop_dead_letter(it, tree, name, letter)) } };
const _: () = { fn resend_sink<'it>(it: &'it Cluster, tree: &str, name: &str, keys: KeyRange) -> Result<u64, tidewire_core::error::Error> { crate::sent(<Cluster>::resend_sink(it, tree, name, keys)) } };
const _: () = { fn skip_sink_record<'it>(it: &'it Cluster, tree: &str, name: &str, dot: &str) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::skip_sink_record(it, tree, name, dot)) } };
const _: () = { fn replay_dead_letter<'it>(it: &'it Cluster, tree: &str, name: &str, letter: &DeadLetter) -> Result<u64, tidewire_core::error::Error> { crate::sent(<Cluster>::replay_dead_letter(it, tree, name, letter)) } };
const _: () = { fn take_over_sink<'it>(it: &'it Cluster, tree: &str, name: &str) -> Result<SinkTakeover, tidewire_core::error::Error> { crate::sent(<Cluster>::take_over_sink(it, tree, name)) } };
const _: () = { fn sinks_owned_by<'it>(it: &'it Cluster, site: &str) -> Vec<OwnedSink> { <Cluster>::sinks_owned_by(it, site) } };
const _: () = { fn nodes<'it>(it: &'it Cluster) -> Result<NodeList, tidewire_core::error::Error> { crate::sent(<Cluster>::nodes(it)) } };
const _: () = { fn node_report<'it>(it: &'it Cluster) -> Result<NodeReport, tidewire_core::error::Error> { crate::sent(<Cluster>::node_report(it)) } };
const _: () = { fn hand_over<'it>(it: &'it Cluster, to: Option<&str>) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::hand_over(it, to)) } };
const _: () = { fn checkpoint<'it>(it: &'it Cluster) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::checkpoint(it)) } };
const _: () = { fn move_store<'it>(it: &'it Cluster, to: &str) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::move_store(it, to)) } };
const _: () = { fn move_stores<'it>(it: &'it Cluster, to: &str, files: Option<&str>) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::move_stores(it, to, files)) } };
const _: () = { fn reclaim_store<'it>(it: &'it Cluster, name: &str) -> Result<u64, tidewire_core::error::Error> { crate::sent(<Cluster>::reclaim_store(it, name)) } };
const _: () = { fn node<'it>(it: &'it Cluster) -> Option<SiteNode> { <Cluster>::node(it) } };
const _: () = { fn resigned<'it>(it: &'it Cluster) -> tidewire_core::error::Error { crate::sent(<Cluster>::resigned(it)) } };
const _: () = { fn check_lease<'it>(it: &'it Cluster) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::check_lease(it)) } };
const _: () = { fn add_source<'it>(it: &'it Cluster, tree: &str, name: &str, source: impl tidewire_source::Source + Send + Sync) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::add_source(it, tree, name, source)) } };
const _: () = { fn add_source_with<'it>(it: &'it Cluster, tree: &str, name: &str, source: impl tidewire_source::Source + Send + Sync, settings: SourceSettings) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::add_source_with(it, tree, name, source, settings)) } };
const _: () = { fn stop_source<'it>(it: &'it Cluster, tree: &str, name: &str) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::stop_source(it, tree, name)) } };
const _: () = { fn remove_source<'it>(it: &'it Cluster, tree: &str, name: &str) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::remove_source(it, tree, name)) } };
const _: () = { fn pause_source<'it>(it: &'it Cluster, tree: &str, name: &str) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::pause_source(it, tree, name)) } };
const _: () = { fn resume_source<'it>(it: &'it Cluster, tree: &str, name: &str) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::resume_source(it, tree, name)) } };
const _: () = { fn reset_source<'it>(it: &'it Cluster, tree: &str, name: &str) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::reset_source(it, tree, name)) } };
const _: () = { fn resync_source<'it>(it: &'it Cluster, tree: &str, name: &str, table: Option<&str>) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::resync_source(it, tree, name, table)) } };
const _: () = { fn sources<'it>(it: &'it Cluster) -> Vec<SourceStatus> { <Cluster>::sources(it) } };
const _: () = { fn take_over_source<'it>(it: &'it Cluster, tree: &str, name: &str) -> Result<SourceTakeover, tidewire_core::error::Error> { crate::sent(<Cluster>::take_over_source(it, tree, name)) } };
const _: () = { fn create_tree<'it>(it: &'it Cluster, settings: TreeConfig) -> Result<Tree, tidewire_core::error::Error> { crate::sent(<Cluster>::create_tree(it, settings)) } };
const _: () = { fn rejoin_tree<'it>(it: &'it Cluster, settings: TreeConfig) -> Result<Tree, tidewire_core::error::Error> { crate::sent(<Cluster>::rejoin_tree(it, settings)) } };
const _: () = { fn set_tree<'it>(it: &'it Cluster, settings: TreeConfig, force: bool) -> Result<Vec<String>, tidewire_core::error::Error> { crate::sent(<Cluster>::set_tree(it, settings, force)) } };
const _: () = { fn tree_members<'it>(it: &'it Cluster) -> Vec<TreeMember> { <Cluster>::tree_members(it) } };
const _: () = { fn gc<'it>(it: &'it Cluster, tree: &str, dry_run: bool) -> Result<GcReport, tidewire_core::error::Error> { crate::sent(<Cluster>::gc(it, tree, dry_run)) } };
const _: () = { fn readers<'it>(it: &'it Cluster) -> Vec<(String, ReaderInfo)> { <Cluster>::readers(it) } };
const _: () = { fn remove_reader<'it>(it: &'it Cluster, tree: &str, name: &str) -> Result<u64, tidewire_core::error::Error> { crate::sent(<Cluster>::remove_reader(it, tree, name)) } };
const _: () = { fn delete_tree<'it>(it: &'it Cluster, name: &str, force: bool) -> Result<u64, tidewire_core::error::Error> { crate::sent(<Cluster>::delete_tree(it, name, force)) } };
const _: () = { fn reseed<'it>(it: &'it Cluster, peer: &str, tree: Option<&str>) -> Result<Vec<String>, tidewire_core::error::Error> { crate::sent(<Cluster>::reseed(it, peer, tree)) } };
const _: () = { fn dismiss_rolled_back<'it>(it: &'it Cluster, tree: &str, path: &str) -> Result<(), tidewire_core::error::Error> { crate::sent(<Cluster>::dismiss_rolled_back(it, tree, path)) } };
const _: () = { fn trace<'it>(it: &'it Cluster, tree: &str, key: impl AsRef<[u8]> + Send + Sync) -> Result<KeyTrace, tidewire_core::error::Error> { crate::sent(<Cluster>::trace(it, tree, key)) } };
const _: () = { fn repair<'it>(it: &'it Cluster, tree: &str, peer: &str, options: &RepairOptions) -> Result<RepairReport, tidewire_core::error::Error> { crate::sent(<Cluster>::repair(it, tree, peer, options)) } };

// tidewire::ClusterBuilder
use tidewire::ClusterBuilder as _;
const _: () = { fn listen(it: ClusterBuilder, address: SocketAddr) -> ClusterBuilder { <ClusterBuilder>::listen(it, address) } };
const _: () = { fn peer(it: ClusterBuilder, id: impl Into<String>, url: impl Into<String>) -> ClusterBuilder { <ClusterBuilder>::peer(it, id, url) } };
const _: () = { fn disk(it: ClusterBuilder, disk: Arc<dyn Disk>) -> ClusterBuilder { <ClusterBuilder>::disk(it, disk) } };
const _: () = { fn meta(it: ClusterBuilder, meta: Arc<dyn MetaStore>) -> ClusterBuilder { <ClusterBuilder>::meta(it, meta) } };
const _: () = { fn wall(it: ClusterBuilder, wall: Arc<dyn WallClock>) -> ClusterBuilder { <ClusterBuilder>::wall(it, wall) } };
const _: () = { fn transport(it: ClusterBuilder, transport: Arc<dyn Transport>) -> ClusterBuilder { <ClusterBuilder>::transport(it, transport) } };
const _: () = { fn random(it: ClusterBuilder, random: Random) -> ClusterBuilder { <ClusterBuilder>::random(it, random) } };
const _: () = { fn limits(it: ClusterBuilder, limits: Limits) -> ClusterBuilder { <ClusterBuilder>::limits(it, limits) } };
const _: () = { fn simulated(it: ClusterBuilder, commit_latency: Duration) -> ClusterBuilder { <ClusterBuilder>::simulated(it, commit_latency) } };
const _: () = { fn log_provider(it: ClusterBuilder, log: Arc<dyn LogSource>) -> ClusterBuilder { <ClusterBuilder>::log_provider(it, log) } };
const _: () = { fn named_log_provider(it: ClusterBuilder, log: Arc<dyn LogSource>) -> ClusterBuilder { <ClusterBuilder>::named_log_provider(it, log) } };
const _: () = { fn named_store(it: ClusterBuilder, name: impl Into<String>, store: Arc<dyn Store>) -> ClusterBuilder { <ClusterBuilder>::named_store(it, name, store) } };
const _: () = { fn named_mailbox(it: ClusterBuilder, address: impl Into<String>, mailbox: Arc<dyn Mailbox>) -> ClusterBuilder { <ClusterBuilder>::named_mailbox(it, address, mailbox) } };
const _: () = { fn mailbox_secret(it: ClusterBuilder, peer: impl Into<String>, secret: impl Into<Vec<u8>>) -> ClusterBuilder { <ClusterBuilder>::mailbox_secret(it, peer, secret) } };
const _: () = { fn accept_clock(it: ClusterBuilder, accept: bool) -> ClusterBuilder { <ClusterBuilder>::accept_clock(it, accept) } };
const _: () = { fn rejoin(it: ClusterBuilder, rejoin: bool) -> ClusterBuilder { <ClusterBuilder>::rejoin(it, rejoin) } };
const _: () = { fn replay_monitor(it: ClusterBuilder, monitor: ReplayMonitor) -> ClusterBuilder { <ClusterBuilder>::replay_monitor(it, monitor) } };
const _: () = { fn open(it: ClusterBuilder) -> Result<Cluster, tidewire_core::error::Error> { crate::sent(<ClusterBuilder>::open(it)) } };
const _: () = { fn store(it: ClusterBuilder, store: Arc<dyn Store>) -> ClusterBuilder { <ClusterBuilder>::store(it, store) } };
const _: () = { fn node(it: ClusterBuilder) -> Result<SiteNode, tidewire_core::error::Error> { crate::sent(<ClusterBuilder>::node(it)) } };
const _: () = { fn init_site(it: ClusterBuilder, options: InitOptions) -> Result<SiteTransfer, tidewire_core::error::Error> { crate::sent(<ClusterBuilder>::init_site(it, options)) } };
const _: () = { fn recover_site(it: ClusterBuilder, options: RecoveryOptions) -> Result<SiteRecovery, tidewire_core::error::Error> { crate::sent(<ClusterBuilder>::recover_site(it, options)) } };
const _: () = { fn export_site(it: ClusterBuilder, data_dir: &Path) -> Result<SiteTransfer, tidewire_core::error::Error> { crate::sent(<ClusterBuilder>::export_site(it, data_dir)) } };
const _: () = { fn list_nodes(it: ClusterBuilder) -> Result<NodeList, tidewire_core::error::Error> { crate::sent(<ClusterBuilder>::list_nodes(it)) } };
const _: () = { fn node_report(it: ClusterBuilder) -> Result<NodeReport, tidewire_core::error::Error> { crate::sent(<ClusterBuilder>::node_report(it)) } };
const _: () = { fn reclaim_store(it: ClusterBuilder, name: &str) -> Result<u64, tidewire_core::error::Error> { crate::sent(<ClusterBuilder>::reclaim_store(it, name)) } };
#[cfg(feature = "test-util")] const _: () = { fn in_memory(it: ClusterBuilder) -> ClusterBuilder { <ClusterBuilder>::in_memory(it) } };

// tidewire::ClusterConfig
use tidewire::ClusterConfig as _;
const _: () = { fn field(it: ClusterConfig) { let _: &Identity = &it.cluster; } };
const _: () = { fn field(it: ClusterConfig) { let _: &PathSettings = &it.paths; } };
const _: () = { fn field(it: ClusterConfig) { let _: &CompatibilitySettings = &it.compatibility; } };
const _: () = { fn field(it: ClusterConfig) { let _: &Listen = &it.listen; } };
const _: () = { fn field(it: ClusterConfig) { let _: &TlsSettings = &it.tls; } };
const _: () = { fn field(it: ClusterConfig) { let _: &Vec<TokenConfig> = &it.tokens; } };
const _: () = { fn field(it: ClusterConfig) { let _: &LimitSettings = &it.limits; } };
const _: () = { fn field(it: ClusterConfig) { let _: &LogSettings = &it.log; } };
const _: () = { fn field(it: ClusterConfig) { let _: &StreamSettings = &it.streams; } };
const _: () = { fn field(it: ClusterConfig) { let _: &RedisSettings = &it.redis; } };
const _: () = { fn field(it: ClusterConfig) { let _: &BTreeMap<String, ProviderSettings> = &it.stores; } };
const _: () = { fn field(it: ClusterConfig) { let _: &BackupSettings = &it.backup; } };
const _: () = { fn field(it: ClusterConfig) { let _: &Option<SiteSettings> = &it.site; } };
const _: () = { fn field(it: ClusterConfig) { let _: &Vec<StreamRuleConfig> = &it.stream_rules; } };
const _: () = { fn field(it: ClusterConfig) { let _: &Vec<TreeConfig> = &it.trees; } };
const _: () = { fn field(it: ClusterConfig) { let _: &BTreeMap<String, ProviderSettings> = &it.transports; } };
const _: () = { fn field(it: ClusterConfig) { let _: &Vec<Peer> = &it.peers; } };
const _: () = { fn field(it: ClusterConfig) { let _: &Vec<SinkConfig> = &it.sinks; } };
const _: () = { fn field(it: ClusterConfig) { let _: &Vec<SourceConfig> = &it.sources; } };
const _: () = { fn update(it: ClusterConfig) { let _ = ClusterConfig { ..it }; } };
const _: () = { fn new(id: impl Into<String>, data_dir: impl Into<PathBuf>) -> ClusterConfig { <ClusterConfig>::new(id, data_dir) } };
const _: () = { fn limits<'it>(it: &'it ClusterConfig) -> Limits { <ClusterConfig>::limits(it) } };
const _: () = { fn validate(it: ClusterConfig) -> Result<ClusterConfig, ConfigError> { <ClusterConfig>::validate(it) } };

// tidewire::Condition
use tidewire::Condition as _;
const _: () = { fn same(it: PhantomData<tidewire::Condition>) -> PhantomData<Condition> { it } };

// tidewire::Consumer
use tidewire::Consumer as _;
const _: () = { fn same(it: PhantomData<tidewire::Consumer>) -> PhantomData<tidewire_core::tree::Consumer> { it } };
use tidewire::Destination as _;

// tidewire::Effects
use tidewire::Effects as _;
const _: () = { fn same(it: PhantomData<tidewire::Effects>) -> PhantomData<Effects> { it } };

// tidewire::Error
use tidewire::Error as _;
const _: () = { fn same(it: PhantomData<tidewire::Error>) -> PhantomData<tidewire_core::error::Error> { it } };

// tidewire::ErrorDetail
use tidewire::ErrorDetail as _;
const _: () = { fn same(it: PhantomData<tidewire::ErrorDetail>) -> PhantomData<ErrorDetail> { it } };

// tidewire::ErrorKind
use tidewire::ErrorKind as _;
const _: () = { fn same(it: PhantomData<tidewire::ErrorKind>) -> PhantomData<ErrorKind> { it } };

// tidewire::Feed
use tidewire::Feed as _;
const _: () = { fn same<T>(it: PhantomData<tidewire::Feed<T>>) -> PhantomData<Feed<T>> { it } };

// tidewire::Peer
use tidewire::Peer as _;
const _: () = { fn field(it: Peer) { let _: &String = &it.id; } };
const _: () = { fn field(it: Peer) { let _: &Option<String> = &it.url; } };
const _: () = { fn field(it: Peer) { let _: &Vec<String> = &it.other_urls; } };
const _: () = { fn field(it: Peer) { let _: &Option<String> = &it.transport; } };
const _: () = { fn field(it: Peer) { let _: &Option<String> = &it.certificate; } };
const _: () = { fn field(it: Peer) { let _: &bool = &it.send; } };
const _: () = { fn field(it: Peer) { let _: &bool = &it.receive; } };
const _: () = { fn field(it: Peer) { let _: &Vec<String> = &it.trees; } };
const _: () = { fn field(it: Peer) { let _: &Forward = &it.forward; } };
const _: () = { fn field(it: Peer) { let _: &bool = &it.accept_forwarded; } };
const _: () = { fn field(it: Peer) { let _: &Vec<TreeRight> = &it.rights; } };
const _: () = { fn field(it: Peer) { let _: &BTreeMap<String, Vec<String>> = &it.read_prefixes; } };
const _: () = { fn field(it: Peer) { let _: &ByteSize = &it.rate_limit; } };
const _: () = { fn field(it: Peer) { let _: &tidewire_shipper::Compression = &it.compression; } };
const _: () = { fn field(it: Peer) { let _: &Option<MailboxConfig> = &it.mailbox; } };
const _: () = { fn field(it: Peer) { let _: &Option<HumanDuration> = &it.resend_window; } };
const _: () = { fn field(it: Peer) { let _: &Option<HumanDuration> = &it.expect_every; } };
const _: () = { fn update(it: Peer) { let _ = Peer { ..it }; } };
const _: () = { fn by_mailbox(id: impl Into<String>, mailbox: MailboxConfig) -> Peer { <Peer>::by_mailbox(id, mailbox) } };
const _: () = { fn new(id: impl Into<String>, url: impl Into<String>) -> Peer { <Peer>::new(id, url) } };
const _: () = { fn forward(it: Peer, forward: impl Into<Forward>) -> Peer { <Peer>::forward(it, forward) } };

// tidewire::ReadPosition
use tidewire::ReadPosition as _;
const _: () = { fn same(it: PhantomData<tidewire::ReadPosition>) -> PhantomData<ReadPosition> { it } };

// tidewire::Source
use tidewire::Source as _;
const _: () = { fn same(it: PhantomData<tidewire::Source>) -> PhantomData<tidewire_core::tree::Source> { it } };

// tidewire::Step
use tidewire::Step as _;
const _: () = { fn same<T>(it: PhantomData<tidewire::Step<T>>) -> PhantomData<Step<T>> { it } };

// tidewire::Stream
use tidewire::Stream as _;
const _: () = { fn same(it: PhantomData<tidewire::Stream>) -> PhantomData<Stream> { it } };

// tidewire::TestSites
#[cfg(feature = "test-util")] use tidewire::TestSites as _;
#[cfg(feature = "test-util")] const _: () = { fn open(sites: &[&str], trees: &[&str]) -> Result<TestSites, tidewire_core::error::Error> { crate::sent(<TestSites>::open(sites, trees)) } };
#[cfg(feature = "test-util")] const _: () = { fn cut<'it>(it: &'it TestSites, one: &str, other: &str) { <TestSites>::cut(it, one, other) } };
#[cfg(feature = "test-util")] const _: () = { fn heal<'it>(it: &'it TestSites) { <TestSites>::heal(it) } };
#[cfg(feature = "test-util")] const _: () = { fn restart<'it>(it: &'it mut TestSites, site: &str) -> Result<(), tidewire_core::error::Error> { crate::sent(<TestSites>::restart(it, site)) } };
#[cfg(feature = "test-util")] const _: () = { fn crash<'it>(it: &'it mut TestSites, site: &str) -> Result<(), tidewire_core::error::Error> { crate::sent(<TestSites>::crash(it, site)) } };
#[cfg(feature = "test-util")] const _: () = { fn settle<'it>(it: &'it TestSites) -> Result<(), tidewire_core::error::Error> { crate::sent(<TestSites>::settle(it)) } };

// tidewire::Token
use tidewire::Token as _;
const _: () = { fn same(it: PhantomData<tidewire::Token>) -> PhantomData<Token> { it } };

// tidewire::Tree
use tidewire::Tree as _;
const _: () = { fn same(it: PhantomData<tidewire::Tree>) -> PhantomData<Tree> { it } };

// tidewire::Typed
use tidewire::Typed as _;
const _: () = { fn same<T>(it: PhantomData<tidewire::Typed<T>>) -> PhantomData<Typed<T>> { it } };

// tidewire::Update
use tidewire::Update as _;
const _: () = { fn same<T>(it: PhantomData<tidewire::Update<T>>) -> PhantomData<Update<T>> { it } };

// tidewire::Version
use tidewire::Version as _;
const _: () = { fn same(it: PhantomData<tidewire::Version>) -> PhantomData<Version> { it } };
use tidewire::batches as _;

// tidewire::batches::Committed
use tidewire::batches::Committed as _;
const _: () = { fn same(it: PhantomData<tidewire::batches::Committed>) -> PhantomData<Committed> { it } };

// tidewire::batches::CommittedBatch
use tidewire::batches::CommittedBatch as _;
const _: () = { fn same(it: PhantomData<tidewire::batches::CommittedBatch>) -> PhantomData<CommittedBatch> { it } };

// tidewire::batches::CrossTree
use tidewire::batches::CrossTree as _;
const _: () = { fn same(it: PhantomData<tidewire::batches::CrossTree>) -> PhantomData<CrossTree> { it } };

// tidewire::batches::FailedPart
use tidewire::batches::FailedPart as _;
const _: () = { fn same(it: PhantomData<tidewire::batches::FailedPart>) -> PhantomData<FailedPart> { it } };

// tidewire::batches::Operation
use tidewire::batches::Operation as _;
const _: () = { fn same(it: PhantomData<tidewire::batches::Operation>) -> PhantomData<Operation> { it } };

// tidewire::batches::Saga
use tidewire::batches::Saga as _;
const _: () = { fn same(it: PhantomData<tidewire::batches::Saga>) -> PhantomData<Saga> { it } };

// tidewire::batches::SagaInfo
use tidewire::batches::SagaInfo as _;
const _: () = { fn same(it: PhantomData<tidewire::batches::SagaInfo>) -> PhantomData<SagaInfo> { it } };

// tidewire::batches::SagaState
use tidewire::batches::SagaState as _;
const _: () = { fn same(it: PhantomData<tidewire::batches::SagaState>) -> PhantomData<SagaState> { it } };

// tidewire::batches::TreeTag
use tidewire::batches::TreeTag as _;
const _: () = { fn same(it: PhantomData<tidewire::batches::TreeTag>) -> PhantomData<TreeTag> { it } };

// tidewire::batches::TreeTags
use tidewire::batches::TreeTags as _;
const _: () = { fn same<'a>(it: PhantomData<tidewire::batches::TreeTags<'a>>) -> PhantomData<TreeTags<'a>> { it } };
use tidewire::changes as _;

// tidewire::changes::BatchPart
use tidewire::changes::BatchPart as _;
const _: () = { fn same(it: PhantomData<tidewire::changes::BatchPart>) -> PhantomData<BatchPart> { it } };

// tidewire::changes::Change
use tidewire::changes::Change as _;
const _: () = { fn same(it: PhantomData<tidewire::changes::Change>) -> PhantomData<Change> { it } };

// tidewire::changes::Changes
use tidewire::changes::Changes as _;
const _: () = { fn same(it: PhantomData<tidewire::changes::Changes>) -> PhantomData<Changes> { it } };

// tidewire::changes::Conflict
use tidewire::changes::Conflict as _;
const _: () = { fn same(it: PhantomData<tidewire::changes::Conflict>) -> PhantomData<Conflict> { it } };

// tidewire::changes::ConflictEvent
use tidewire::changes::ConflictEvent as _;
const _: () = { fn same(it: PhantomData<tidewire::changes::ConflictEvent>) -> PhantomData<ConflictEvent> { it } };

// tidewire::changes::Conflicts
use tidewire::changes::Conflicts as _;
const _: () = { fn same(it: PhantomData<tidewire::changes::Conflicts>) -> PhantomData<Conflicts> { it } };

// tidewire::changes::Cursor
use tidewire::changes::Cursor as _;
const _: () = { fn same(it: PhantomData<tidewire::changes::Cursor>) -> PhantomData<Cursor> { it } };

// tidewire::changes::Event
use tidewire::changes::Event as _;
const _: () = { fn same(it: PhantomData<tidewire::changes::Event>) -> PhantomData<Event> { it } };

// tidewire::changes::KeyWatch
use tidewire::changes::KeyWatch as _;
const _: () = { fn same(it: PhantomData<tidewire::changes::KeyWatch>) -> PhantomData<KeyWatch> { it } };

// tidewire::changes::Kind
use tidewire::changes::Kind as _;
const _: () = { fn same(it: PhantomData<tidewire::changes::Kind>) -> PhantomData<Kind> { it } };

// tidewire::changes::NamedChanges
use tidewire::changes::NamedChanges as _;
const _: () = { fn same(it: PhantomData<tidewire::changes::NamedChanges>) -> PhantomData<NamedChanges> { it } };

// tidewire::changes::NamedStart
use tidewire::changes::NamedStart as _;
const _: () = { fn same(it: PhantomData<tidewire::changes::NamedStart>) -> PhantomData<NamedStart> { it } };

// tidewire::changes::ObservedWrite
use tidewire::changes::ObservedWrite as _;
const _: () = { fn same<'a>(it: PhantomData<tidewire::changes::ObservedWrite<'a>>) -> PhantomData<ObservedWrite<'a>> { it } };

// tidewire::changes::Observer
use tidewire::changes::Observer as _;
const _: () = { fn has<This: Observer>() {} fn same<This: tidewire::changes::Observer>() { has::<This>() } };

// tidewire::changes::Observing
use tidewire::changes::Observing as _;
const _: () = { fn same(it: PhantomData<tidewire::changes::Observing>) -> PhantomData<Observing> { it } };

// tidewire::changes::ReaderInfo
use tidewire::changes::ReaderInfo as _;
const _: () = { fn same(it: PhantomData<tidewire::changes::ReaderInfo>) -> PhantomData<ReaderInfo> { it } };

// tidewire::changes::ReaderName
use tidewire::changes::ReaderName as _;
const _: () = { fn same(it: PhantomData<tidewire::changes::ReaderName>) -> PhantomData<ReaderName> { it } };

// tidewire::changes::Start
use tidewire::changes::Start as _;
const _: () = { fn same(it: PhantomData<tidewire::changes::Start>) -> PhantomData<Start> { it } };
use tidewire::cli as _;

// tidewire::cli::main
use tidewire::cli::main as _;
const _: () = { fn main() -> ExitCode { tidewire::cli::main() } };
use tidewire::cluster as _;

// tidewire::cluster::Cluster
use tidewire::cluster::Cluster as _;
const _: () = { fn same(it: PhantomData<tidewire::cluster::Cluster>) -> PhantomData<Cluster> { it } };

// tidewire::cluster::ClusterBuilder
use tidewire::cluster::ClusterBuilder as _;
const _: () = { fn same(it: PhantomData<tidewire::cluster::ClusterBuilder>) -> PhantomData<ClusterBuilder> { it } };

// tidewire::cluster::Reloaded
use tidewire::cluster::Reloaded as _;
const _: () = { fn field(it: Reloaded) { let _: &Vec<String> = &it.added; } };
const _: () = { fn field(it: Reloaded) { let _: &Vec<String> = &it.changed; } };
const _: () = { fn field(it: Reloaded) { let _: &Vec<String> = &it.removed; } };
const _: () = { fn field(it: Reloaded) { let _: &u64 = &it.freed_bytes; } };
const _: () = { fn field(it: Reloaded) { let _: &Vec<String> = &it.trees; } };
const _: () = { fn field(it: Reloaded) { let _: &Vec<String> = &it.sinks; } };
const _: () = { fn field(it: Reloaded) { let _: &Vec<String> = &it.sources; } };
const _: () = { fn field(it: Reloaded) { let _: &Vec<String> = &it.interests; } };
const _: () = { fn field(it: Reloaded) { let _: &Vec<String> = &it.settings; } };
const _: () = { fn field(it: Reloaded) { let _: &Vec<String> = &it.needs_restart; } };
const _: () = { fn build(it: Reloaded) { let _: Reloaded = Reloaded { added: crate::any::<Vec<String>>(), changed: crate::any::<Vec<String>>(), removed: crate::any::<Vec<String>>(), freed_bytes: crate::any::<u64>(), trees: crate::any::<Vec<String>>(), sinks: crate::any::<Vec<String>>(), sources: crate::any::<Vec<String>>(), interests: crate::any::<Vec<String>>(), settings: crate::any::<Vec<String>>(), needs_restart: crate::any::<Vec<String>>() }; } };
const _: () = { fn did_something<'it>(it: &'it Reloaded) -> bool { <Reloaded>::did_something(it) } };

// tidewire::cluster::SinkOptions
use tidewire::cluster::SinkOptions as _;
const _: () = { fn field(it: SinkOptions) { let _: &SinkSettings = &it.settings; } };
const _: () = { fn field(it: SinkOptions) { let _: &u64 = &it.dead_letter_bytes; } };
const _: () = { fn build(it: SinkOptions) { let _: SinkOptions = SinkOptions { settings: crate::any::<SinkSettings>(), dead_letter_bytes: crate::any::<u64>() }; } };
use tidewire::config as _;

// tidewire::config::BackupSettings
use tidewire::config::BackupSettings as _;
const _: () = { fn field(it: BackupSettings) { let _: &Option<PathBuf> = &it.dir; } };
const _: () = { fn field(it: BackupSettings) { let _: &Option<String> = &it.store; } };
const _: () = { fn update(it: BackupSettings) { let _ = BackupSettings { ..it }; } };

// tidewire::config::ByteSize
use tidewire::config::ByteSize as _;
const _: () = { fn same(it: PhantomData<tidewire::config::ByteSize>) -> PhantomData<ByteSize> { it } };

// tidewire::config::ClusterConfig
use tidewire::config::ClusterConfig as _;
const _: () = { fn same(it: PhantomData<tidewire::config::ClusterConfig>) -> PhantomData<ClusterConfig> { it } };

// tidewire::config::CompatibilitySettings
use tidewire::config::CompatibilitySettings as _;
const _: () = { fn field(it: CompatibilitySettings) { let _: &Option<String> = &it.oldest_release; } };

// tidewire::config::Compression
use tidewire::config::Compression as _;
const _: () = { fn same(it: PhantomData<tidewire::config::Compression>) -> PhantomData<tidewire_shipper::Compression> { it } };

// tidewire::config::ConfigError
use tidewire::config::ConfigError as _;
const _: () = { fn in_file(it: ConfigError, file: impl Into<String>) -> ConfigError { <ConfigError>::in_file(it, file) } };
const _: () = { fn problems<'it>(it: &'it ConfigError) -> &'it [Problem] { <ConfigError>::problems(it) } };

// tidewire::config::Consistency
use tidewire::config::Consistency as _;
const _: () = { fn exhaustive(it: tidewire::config::Consistency) { match it { tidewire::config::Consistency::Causal { .. } => {} tidewire::config::Consistency::Eventual { .. } => {} } } };
const _: () = { fn build(it: tidewire::config::Consistency) { let _: tidewire::config::Consistency = tidewire::config::Consistency::Causal; } };
const _: () = { fn build(it: tidewire::config::Consistency) { let _: tidewire::config::Consistency = tidewire::config::Consistency::Eventual; } };

// tidewire::config::Delivery
use tidewire::config::Delivery as _;
const _: () = { fn exhaustive(it: tidewire::config::Delivery) { match it { tidewire::config::Delivery::AtLeastOnce { .. } => {} tidewire::config::Delivery::ExactlyOnce { .. } => {} } } };
const _: () = { fn build(it: tidewire::config::Delivery) { let _: tidewire::config::Delivery = tidewire::config::Delivery::AtLeastOnce; } };
const _: () = { fn build(it: tidewire::config::Delivery) { let _: tidewire::config::Delivery = tidewire::config::Delivery::ExactlyOnce; } };

// tidewire::config::Forward
use tidewire::config::Forward as _;
const _: () = { fn same(it: PhantomData<tidewire::config::Forward>) -> PhantomData<Forward> { it } };

// tidewire::config::HumanDuration
use tidewire::config::HumanDuration as _;
const _: () = { fn same(it: PhantomData<tidewire::config::HumanDuration>) -> PhantomData<HumanDuration> { it } };

// tidewire::config::Identity
use tidewire::config::Identity as _;
const _: () = { fn field(it: Identity) { let _: &String = &it.id; } };
const _: () = { fn field(it: Identity) { let _: &PathBuf = &it.data_dir; } };
const _: () = { fn field(it: Identity) { let _: &Option<PathBuf> = &it.secrets_dir; } };
const _: () = { fn build(it: Identity) { let _: Identity = Identity { id: crate::any::<String>(), data_dir: crate::any::<PathBuf>(), secrets_dir: crate::any::<Option<PathBuf>>() }; } };

// tidewire::config::LimitSettings
use tidewire::config::LimitSettings as _;
const _: () = { fn field(it: LimitSettings) { let _: &ByteSize = &it.max_record_bytes; } };
const _: () = { fn field(it: LimitSettings) { let _: &HumanDuration = &it.max_clock_skew; } };
const _: () = { fn field(it: LimitSettings) { let _: &HumanDuration = &it.commit_deadline; } };
const _: () = { fn field(it: LimitSettings) { let _: &HumanDuration = &it.drain_budget; } };
const _: () = { fn field(it: LimitSettings) { let _: &HumanDuration = &it.relay_after; } };
const _: () = { fn field(it: LimitSettings) { let _: &u32 = &it.range_delete_keys; } };
const _: () = { fn field(it: LimitSettings) { let _: &HumanDuration = &it.lease_ttl; } };
const _: () = { fn field(it: LimitSettings) { let _: &Option<ByteSize> = &it.max_memory_bytes; } };
const _: () = { fn update(it: LimitSettings) { let _ = LimitSettings { ..it }; } };

// tidewire::config::Listen
use tidewire::config::Listen as _;
const _: () = { fn field(it: Listen) { let _: &SocketAddr = &it.http; } };
const _: () = { fn field(it: Listen) { let _: &SocketAddr = &it.replication; } };
const _: () = { fn field(it: Listen) { let _: &bool = &it.http_tls; } };
const _: () = { fn field(it: Listen) { let _: &Option<SocketAddr> = &it.redis; } };
const _: () = { fn field(it: Listen) { let _: &bool = &it.redis_tls; } };
const _: () = { fn field(it: Listen) { let _: &Option<PathBuf> = &it.certificate; } };
const _: () = { fn field(it: Listen) { let _: &Option<PathBuf> = &it.key; } };
const _: () = { fn field(it: Listen) { let _: &bool = &it.insecure_plaintext; } };
const _: () = { fn field(it: Listen) { let _: &Option<PathBuf> = &it.token_file; } };
const _: () = { fn field(it: Listen) { let _: &bool = &it.metrics_token; } };
const _: () = { fn field(it: Listen) { let _: &Vec<String> = &it.names; } };
const _: () = { fn field(it: Listen) { let _: &Vec<String> = &it.cors_origins; } };
const _: () = { fn update(it: Listen) { let _ = Listen { ..it }; } };

// tidewire::config::LogSettings
use tidewire::config::LogSettings as _;
const _: () = { fn field(it: LogSettings) { let _: &String = &it.provider; } };
const _: () = { fn field(it: LogSettings) { let _: &ByteSize = &it.segment_bytes_min; } };
const _: () = { fn field(it: LogSettings) { let _: &ByteSize = &it.segment_bytes_max; } };
const _: () = { fn field(it: LogSettings) { let _: &ByteSize = &it.pending_bytes; } };
const _: () = { fn field(it: LogSettings) { let _: &ByteSize = &it.recent_bytes; } };
const _: () = { fn field(it: LogSettings) { let _: &HumanDuration = &it.linger; } };
const _: () = { fn field(it: LogSettings) { let _: &HumanDuration = &it.wal_retention; } };
const _: () = { fn field(it: LogSettings) { let _: &ByteSize = &it.wal_max_bytes; } };
const _: () = { fn field(it: LogSettings) { let _: &HumanDuration = &it.gc_interval; } };
const _: () = { fn field(it: LogSettings) { let _: &HumanDuration = &it.gc_idle_interval; } };
const _: () = { fn field(it: LogSettings) { let _: &HumanDuration = &it.snapshot_interval; } };
const _: () = { fn field(it: LogSettings) { let _: &u32 = &it.snapshot_records; } };
const _: () = { fn field(it: LogSettings) { let _: &HumanDuration = &it.replay_save_interval; } };
const _: () = { fn field(it: LogSettings) { let _: &BTreeMap<String, ProviderSettings> = &it.providers; } };
const _: () = { fn update(it: LogSettings) { let _ = LogSettings { ..it }; } };

// tidewire::config::MailboxConfig
use tidewire::config::MailboxConfig as _;
const _: () = { fn field(it: MailboxConfig) { let _: &String = &it.kind; } };
const _: () = { fn field(it: MailboxConfig) { let _: &Option<String> = &it.send; } };
const _: () = { fn field(it: MailboxConfig) { let _: &Option<String> = &it.receive; } };
const _: () = { fn field(it: MailboxConfig) { let _: &Option<PathBuf> = &it.secret_file; } };
const _: () = { fn field(it: MailboxConfig) { let _: &Option<HumanDuration> = &it.interval; } };
const _: () = { fn field(it: MailboxConfig) { let _: &ProviderSettings = &it.settings; } };
const _: () = { fn update(it: MailboxConfig) { let _ = MailboxConfig { ..it }; } };
const _: () = { fn new(kind: impl Into<String>) -> MailboxConfig { <MailboxConfig>::new(kind) } };

// tidewire::config::Merge
use tidewire::config::Merge as _;
const _: () = { fn exhaustive(it: Merge) { match it { Merge::Lww { .. } => {} } } };
const _: () = { fn build(it: Merge) { let _: Merge = Merge::Lww; } };

// tidewire::config::OnPoison
use tidewire::config::OnPoison as _;
const _: () = { fn exhaustive(it: tidewire::config::OnPoison) { match it { tidewire::config::OnPoison::Stop { .. } => {} tidewire::config::OnPoison::DeadLetter { .. } => {} } } };
const _: () = { fn build(it: tidewire::config::OnPoison) { let _: tidewire::config::OnPoison = tidewire::config::OnPoison::Stop; } };
const _: () = { fn build(it: tidewire::config::OnPoison) { let _: tidewire::config::OnPoison = tidewire::config::OnPoison::DeadLetter; } };

// tidewire::config::OnPositionLost
use tidewire::config::OnPositionLost as _;
const _: () = { fn exhaustive(it: tidewire::config::OnPositionLost) { match it { tidewire::config::OnPositionLost::Stop { .. } => {} tidewire::config::OnPositionLost::Resnapshot { .. } => {} } } };
const _: () = { fn build(it: tidewire::config::OnPositionLost) { let _: tidewire::config::OnPositionLost = tidewire::config::OnPositionLost::Stop; } };
const _: () = { fn build(it: tidewire::config::OnPositionLost) { let _: tidewire::config::OnPositionLost = tidewire::config::OnPositionLost::Resnapshot; } };

// tidewire::config::OnStall
use tidewire::config::OnStall as _;
const _: () = { fn exhaustive(it: OnStall) { match it { OnStall::Wait { .. } => {} OnStall::ApplyAfter { .. } => {} } } };
const _: () = { fn build(it: OnStall) { let _: OnStall = OnStall::Wait; } };
const _: () = { fn build(it: OnStall) { let _: OnStall = OnStall::ApplyAfter; } };

// tidewire::config::PathSettings
use tidewire::config::PathSettings as _;
const _: () = { fn field(it: PathSettings) { let _: &bool = &it.relative_to_file; } };
const _: () = { fn update(it: PathSettings) { let _ = PathSettings { ..it }; } };

// tidewire::config::Peer
use tidewire::config::Peer as _;
const _: () = { fn same(it: PhantomData<tidewire::config::Peer>) -> PhantomData<Peer> { it } };

// tidewire::config::Problem
use tidewire::config::Problem as _;
const _: () = { fn field(it: Problem) { let _: &Option<usize> = &it.line; } };
const _: () = { fn field(it: Problem) { let _: &String = &it.key; } };
const _: () = { fn field(it: Problem) { let _: &String = &it.message; } };
const _: () = { fn build(it: Problem) { let _: Problem = Problem { line: crate::any::<Option<usize>>(), key: crate::any::<String>(), message: crate::any::<String>() }; } };
const _: () = { fn new(key: impl Into<String>, message: impl Into<String>) -> Problem { <Problem>::new(key, message) } };

// tidewire::config::ProviderSettings
use tidewire::config::ProviderSettings as _;
const _: () = { fn field(it: ProviderSettings) { let _: &Table = &it.0; } };
const _: () = { fn build(it: ProviderSettings) { let _: ProviderSettings = ProviderSettings(crate::any::<Table>()); } };

// tidewire::config::RedisSettings
use tidewire::config::RedisSettings as _;
const _: () = { fn field(it: RedisSettings) { let _: &Vec<String> = &it.databases; } };
const _: () = { fn field(it: RedisSettings) { let _: &String = &it.keyspace_events; } };
const _: () = { fn update(it: RedisSettings) { let _ = RedisSettings { ..it }; } };

// tidewire::config::Role
use tidewire::config::Role as _;
const _: () = { fn exhaustive(it: Role) { match it { Role::Read { .. } => {} Role::Write { .. } => {} Role::Admin { .. } => {} } } };
const _: () = { fn build(it: Role) { let _: Role = Role::Read; } };
const _: () = { fn build(it: Role) { let _: Role = Role::Write; } };
const _: () = { fn build(it: Role) { let _: Role = Role::Admin; } };

// tidewire::config::SinkConfig
use tidewire::config::SinkConfig as _;
const _: () = { fn field(it: SinkConfig) { let _: &String = &it.name; } };
const _: () = { fn field(it: SinkConfig) { let _: &String = &it.tree; } };
const _: () = { fn field(it: SinkConfig) { let _: &String = &it.kind; } };
const _: () = { fn field(it: SinkConfig) { let _: &tidewire::config::Delivery = &it.delivery; } };
const _: () = { fn field(it: SinkConfig) { let _: &SinkStart = &it.start; } };
const _: () = { fn field(it: SinkConfig) { let _: &tidewire::config::OnPoison = &it.on_poison; } };
const _: () = { fn field(it: SinkConfig) { let _: &tidewire::config::OnPositionLost = &it.on_position_lost; } };
const _: () = { fn field(it: SinkConfig) { let _: &Vec<String> = &it.key_prefixes; } };
const _: () = { fn field(it: SinkConfig) { let _: &Vec<String> = &it.streams; } };
const _: () = { fn field(it: SinkConfig) { let _: &Option<String> = &it.owner; } };
const _: () = { fn field(it: SinkConfig) { let _: &u16 = &it.min_replicas; } };
const _: () = { fn field(it: SinkConfig) { let _: &Option<HumanDuration> = &it.failover_after; } };
const _: () = { fn field(it: SinkConfig) { let _: &bool = &it.expiry_deletes; } };
const _: () = { fn field(it: SinkConfig) { let _: &Table = &it.settings; } };
const _: () = { fn update(it: SinkConfig) { let _ = SinkConfig { ..it }; } };
const _: () = { fn new(name: impl Into<String>, tree: impl Into<String>, kind: impl Into<String>) -> SinkConfig { <SinkConfig>::new(name, tree, kind) } };

// tidewire::config::SinkStart
use tidewire::config::SinkStart as _;
const _: () = { fn exhaustive(it: SinkStart) { match it { SinkStart::Beginning { .. } => {} SinkStart::Now { .. } => {} } } };
const _: () = { fn build(it: SinkStart) { let _: SinkStart = SinkStart::Beginning; } };
const _: () = { fn build(it: SinkStart) { let _: SinkStart = SinkStart::Now; } };

// tidewire::config::SiteSettings
use tidewire::config::SiteSettings as _;
const _: () = { fn field(it: SiteSettings) { let _: &String = &it.store; } };
const _: () = { fn field(it: SiteSettings) { let _: &String = &it.node; } };
const _: () = { fn field(it: SiteSettings) { let _: &Option<String> = &it.url; } };
const _: () = { fn field(it: SiteSettings) { let _: &Option<String> = &it.files; } };
const _: () = { fn field(it: SiteSettings) { let _: &HumanDuration = &it.lease; } };
const _: () = { fn field(it: SiteSettings) { let _: &Option<HumanDuration> = &it.linger; } };
const _: () = { fn field(it: SiteSettings) { let _: &Vec<String> = &it.clusters; } };
const _: () = { fn update(it: SiteSettings) { let _ = SiteSettings { ..it }; } };
const _: () = { fn new(store: impl Into<String>, node: impl Into<String>) -> SiteSettings { <SiteSettings>::new(store, node) } };
const _: () = { fn files_store<'it>(it: &'it SiteSettings) -> &'it str { <SiteSettings>::files_store(it) } };

// tidewire::config::SourceConfig
use tidewire::config::SourceConfig as _;
const _: () = { fn field(it: SourceConfig) { let _: &String = &it.name; } };
const _: () = { fn field(it: SourceConfig) { let _: &String = &it.tree; } };
const _: () = { fn field(it: SourceConfig) { let _: &String = &it.kind; } };
const _: () = { fn field(it: SourceConfig) { let _: &Option<String> = &it.owner; } };
const _: () = { fn field(it: SourceConfig) { let _: &Option<u16> = &it.min_replicas; } };
const _: () = { fn field(it: SourceConfig) { let _: &Table = &it.settings; } };
const _: () = { fn update(it: SourceConfig) { let _ = SourceConfig { ..it }; } };
const _: () = { fn new(name: impl Into<String>, tree: impl Into<String>, kind: impl Into<String>) -> SourceConfig { <SourceConfig>::new(name, tree, kind) } };

// tidewire::config::StreamRuleConfig
use tidewire::config::StreamRuleConfig as _;
const _: () = { fn field(it: StreamRuleConfig) { let _: &String = &it.prefix; } };
const _: () = { fn field(it: StreamRuleConfig) { let _: &Option<HumanDuration> = &it.max_age; } };
const _: () = { fn field(it: StreamRuleConfig) { let _: &Option<ByteSize> = &it.max_bytes; } };
const _: () = { fn field(it: StreamRuleConfig) { let _: &bool = &it.trim_consumed; } };
const _: () = { fn update(it: StreamRuleConfig) { let _ = StreamRuleConfig { ..it }; } };

// tidewire::config::StreamSettings
use tidewire::config::StreamSettings as _;
const _: () = { fn field(it: StreamSettings) { let _: &Option<String> = &it.tree; } };
const _: () = { fn field(it: StreamSettings) { let _: &HumanDuration = &it.long_poll; } };
const _: () = { fn field(it: StreamSettings) { let _: &ByteSize = &it.max_bytes; } };
const _: () = { fn field(it: StreamSettings) { let _: &Vec<String> = &it.webhook_allow; } };
const _: () = { fn field(it: StreamSettings) { let _: &Vec<PathBuf> = &it.webhook_key_files; } };
const _: () = { fn field(it: StreamSettings) { let _: &Option<String> = &it.public_url; } };
const _: () = { fn update(it: StreamSettings) { let _ = StreamSettings { ..it }; } };
use tidewire::config::Table as _;

// tidewire::config::TlsSettings
use tidewire::config::TlsSettings as _;
const _: () = { fn field(it: TlsSettings) { let _: &Option<PathBuf> = &it.certificate; } };
const _: () = { fn field(it: TlsSettings) { let _: &Option<PathBuf> = &it.key; } };
const _: () = { fn field(it: TlsSettings) { let _: &Option<PathBuf> = &it.ca; } };
const _: () = { fn field(it: TlsSettings) { let _: &HumanDuration = &it.max_connection_age; } };
const _: () = { fn update(it: TlsSettings) { let _ = TlsSettings { ..it }; } };
const _: () = { fn is_set<'it>(it: &'it TlsSettings) -> bool { <TlsSettings>::is_set(it) } };

// tidewire::config::TokenConfig
use tidewire::config::TokenConfig as _;
const _: () = { fn field(it: TokenConfig) { let _: &String = &it.name; } };
const _: () = { fn field(it: TokenConfig) { let _: &PathBuf = &it.file; } };
const _: () = { fn field(it: TokenConfig) { let _: &Role = &it.role; } };
const _: () = { fn field(it: TokenConfig) { let _: &Vec<String> = &it.trees; } };
const _: () = { fn build(it: TokenConfig) { let _: TokenConfig = TokenConfig { name: crate::any::<String>(), file: crate::any::<PathBuf>(), role: crate::any::<Role>(), trees: crate::any::<Vec<String>>() }; } };

// tidewire::config::TreeConfig
use tidewire::config::TreeConfig as _;
const _: () = { fn field(it: TreeConfig) { let _: &String = &it.name; } };
const _: () = { fn field(it: TreeConfig) { let _: &u16 = &it.partitions; } };
const _: () = { fn field(it: TreeConfig) { let _: &Merge = &it.merge; } };
const _: () = { fn field(it: TreeConfig) { let _: &tidewire::config::Consistency = &it.consistency; } };
const _: () = { fn field(it: TreeConfig) { let _: &OnStall = &it.on_stall; } };
const _: () = { fn field(it: TreeConfig) { let _: &HumanDuration = &it.apply_after; } };
const _: () = { fn field(it: TreeConfig) { let _: &ByteSize = &it.dead_letter_bytes; } };
const _: () = { fn field(it: TreeConfig) { let _: &Vec<String> = &it.interest; } };
const _: () = { fn field(it: TreeConfig) { let _: &HumanDuration = &it.canary; } };
const _: () = { fn field(it: TreeConfig) { let _: &Option<String> = &it.home; } };
const _: () = { fn field(it: TreeConfig) { let _: &Option<HumanDuration> = &it.verify_every; } };
const _: () = { fn field(it: TreeConfig) { let _: &Option<ByteSize> = &it.evict_above; } };
const _: () = { fn field(it: TreeConfig) { let _: &Option<bool> = &it.evict_from_sinks; } };
const _: () = { fn field(it: TreeConfig) { let _: &Option<ValueStorage> = &it.values; } };
const _: () = { fn field(it: TreeConfig) { let _: &Option<ByteSize> = &it.value_buffer_bytes; } };
const _: () = { fn field(it: TreeConfig) { let _: &Option<String> = &it.log_provider; } };
const _: () = { fn field(it: TreeConfig) { let _: &Option<HumanDuration> = &it.wal_retention; } };
const _: () = { fn field(it: TreeConfig) { let _: &Option<ByteSize> = &it.wal_max_bytes; } };
const _: () = { fn field(it: TreeConfig) { let _: &Option<HumanDuration> = &it.gc_interval; } };
const _: () = { fn field(it: TreeConfig) { let _: &Option<HumanDuration> = &it.snapshot_interval; } };
const _: () = { fn field(it: TreeConfig) { let _: &Option<u32> = &it.snapshot_records; } };
const _: () = { fn update(it: TreeConfig) { let _ = TreeConfig { ..it }; } };
const _: () = { fn new(name: impl Into<String>) -> TreeConfig { <TreeConfig>::new(name) } };
const _: () = { fn interest<'it>(it: &'it TreeConfig) -> Result<Interest, InterestError> { <TreeConfig>::interest(it) } };

// tidewire::config::TreeRight
use tidewire::config::TreeRight as _;
const _: () = { fn field(it: TreeRight) { let _: &String = &it.tree; } };
const _: () = { fn field(it: TreeRight) { let _: &bool = &it.read; } };
const _: () = { fn field(it: TreeRight) { let _: &bool = &it.write; } };
const _: () = { fn build(it: TreeRight) { let _: TreeRight = TreeRight { tree: crate::any::<String>(), read: crate::any::<bool>(), write: crate::any::<bool>() }; } };

// tidewire::config::ValueStorage
use tidewire::config::ValueStorage as _;
const _: () = { fn build(it: ValueStorage) { let _: ValueStorage = ValueStorage::Memory; } };
const _: () = { fn build(it: ValueStorage) { let _: ValueStorage = ValueStorage::Disk; } };

// tidewire::config::example
use tidewire::config::example as _;
const _: () = { fn example() -> String { tidewire::config::example() } };

// tidewire::config::load
use tidewire::config::load as _;
const _: () = { fn load(path: &Path) -> Result<ClusterConfig, ConfigError> { tidewire::config::load(path) } };

// tidewire::config::restart_reason
use tidewire::config::restart_reason as _;
const _: () = { fn restart_reason(key: &str) -> &'static str { tidewire::config::restart_reason(key) } };

// tidewire::config::show
use tidewire::config::show as _;
const _: () = { fn show(path: &Path) -> Result<String, ConfigError> { tidewire::config::show(path) } };
use tidewire::connectors as _;

// tidewire::connectors::InvalidSettings
use tidewire::connectors::InvalidSettings as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::InvalidSettings>) -> PhantomData<InvalidSettings> { it } };

// tidewire::connectors::KeyPrefixes
use tidewire::connectors::KeyPrefixes as _;
const _: () = { fn same<S>(it: PhantomData<tidewire::connectors::KeyPrefixes<S>>) -> PhantomData<KeyPrefixes<S>> { it } };
use tidewire::connectors::format as _;

// tidewire::connectors::format::ColumnType
use tidewire::connectors::format::ColumnType as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::format::ColumnType>) -> PhantomData<ColumnType> { it } };
use tidewire::connectors::format::DEADLINE as _;
use tidewire::connectors::format::DOT as _;

// tidewire::connectors::format::Encoder
use tidewire::connectors::format::Encoder as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::format::Encoder>) -> PhantomData<Encoder> { it } };

// tidewire::connectors::format::Format
use tidewire::connectors::format::Format as _;
const _: () = { fn has<This: Format>() {} fn same<This: tidewire::connectors::format::Format>() { has::<This>() } };

// tidewire::connectors::format::FormatName
use tidewire::connectors::format::FormatName as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::format::FormatName>) -> PhantomData<FormatName> { it } };

// tidewire::connectors::format::FormatSettings
use tidewire::connectors::format::FormatSettings as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::format::FormatSettings>) -> PhantomData<FormatSettings> { it } };
use tidewire::connectors::format::HLC as _;

// tidewire::connectors::format::HeaderName
use tidewire::connectors::format::HeaderName as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::format::HeaderName>) -> PhantomData<HeaderName> { it } };

// tidewire::connectors::format::Headers
use tidewire::connectors::format::Headers as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::format::Headers>) -> PhantomData<Headers> { it } };

// tidewire::connectors::format::Message
use tidewire::connectors::format::Message as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::format::Message>) -> PhantomData<tidewire_connectors::format::Message> { it } };
use tidewire::connectors::format::OP as _;
use tidewire::connectors::format::ORIGIN as _;
use tidewire::connectors::format::POSITION as _;

// tidewire::connectors::format::Redaction
use tidewire::connectors::format::Redaction as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::format::Redaction>) -> PhantomData<Redaction> { it } };

// tidewire::connectors::format::ScalarType
use tidewire::connectors::format::ScalarType as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::format::ScalarType>) -> PhantomData<ScalarType> { it } };

// tidewire::connectors::format::SetOp
use tidewire::connectors::format::SetOp as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::format::SetOp>) -> PhantomData<SetOp> { it } };
use tidewire::connectors::format::TREE as _;
use tidewire::connectors::format::TX as _;
use tidewire::connectors::format::TX_TREES as _;
use tidewire::connectors::format::json as _;

// tidewire::connectors::format::json::text_or_base64
use tidewire::connectors::format::json::text_or_base64 as _;
const _: () = { fn text_or_base64(bytes: &[u8]) -> (Option<&str>, Option<String>) { tidewire::connectors::format::json::text_or_base64(bytes) } };

// tidewire::connectors::format::json::write_change
use tidewire::connectors::format::json::write_change as _;
const _: () = { fn write_change(into: &mut Vec<u8>, tree: &TreeName, view: &dyn ChangeView, change: &Change) { tidewire::connectors::format::json::write_change(into, tree, view, change) } };

// tidewire::connectors::format::json::write_change_at
use tidewire::connectors::format::json::write_change_at as _;
const _: () = { fn write_change_at(into: &mut Vec<u8>, tree: &TreeName, view: &dyn ChangeView, change: &Change, cursor: &dyn Display) { tidewire::connectors::format::json::write_change_at(into, tree, view, change, cursor) } };
use tidewire::connectors::http as _;

// tidewire::connectors::http::HttpConfig
use tidewire::connectors::http::HttpConfig as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::http::HttpConfig>) -> PhantomData<tidewire_connectors::http::HttpConfig> { it } };

// tidewire::connectors::http::HttpSink
use tidewire::connectors::http::HttpSink as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::http::HttpSink>) -> PhantomData<HttpSink> { it } };
use tidewire::connectors::json as _;

// tidewire::connectors::json::text_or_base64
use tidewire::connectors::json::text_or_base64 as _;
const _: () = { fn text_or_base64(bytes: &[u8]) -> (Option<&str>, Option<String>) { tidewire::connectors::json::text_or_base64(bytes) } };

// tidewire::connectors::json::write_change
use tidewire::connectors::json::write_change as _;
const _: () = { fn write_change(into: &mut Vec<u8>, tree: &TreeName, view: &dyn ChangeView, change: &Change) { tidewire::connectors::json::write_change(into, tree, view, change) } };

// tidewire::connectors::json::write_change_at
use tidewire::connectors::json::write_change_at as _;
const _: () = { fn write_change_at(into: &mut Vec<u8>, tree: &TreeName, view: &dyn ChangeView, change: &Change, cursor: &dyn Display) { tidewire::connectors::json::write_change_at(into, tree, view, change, cursor) } };
use tidewire::connectors::jsonl as _;

// tidewire::connectors::jsonl::JsonlConfig
use tidewire::connectors::jsonl::JsonlConfig as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::jsonl::JsonlConfig>) -> PhantomData<JsonlConfig> { it } };

// tidewire::connectors::jsonl::JsonlSink
use tidewire::connectors::jsonl::JsonlSink as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::jsonl::JsonlSink>) -> PhantomData<JsonlSink> { it } };
use tidewire::connectors::kafka as _;

// tidewire::connectors::kafka::Compression
use tidewire::connectors::kafka::Compression as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::kafka::Compression>) -> PhantomData<tidewire_connectors::kafka::Compression> { it } };

// tidewire::connectors::kafka::KafkaConfig
use tidewire::connectors::kafka::KafkaConfig as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::kafka::KafkaConfig>) -> PhantomData<KafkaConfig> { it } };

// tidewire::connectors::kafka::KafkaDelivery
use tidewire::connectors::kafka::KafkaDelivery as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::kafka::KafkaDelivery>) -> PhantomData<KafkaDelivery> { it } };

// tidewire::connectors::kafka::KafkaMode
use tidewire::connectors::kafka::KafkaMode as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::kafka::KafkaMode>) -> PhantomData<KafkaMode> { it } };

// tidewire::connectors::kafka::KafkaOAuth
use tidewire::connectors::kafka::KafkaOAuth as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::kafka::KafkaOAuth>) -> PhantomData<KafkaOAuth> { it } };

// tidewire::connectors::kafka::KafkaSecurity
use tidewire::connectors::kafka::KafkaSecurity as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::kafka::KafkaSecurity>) -> PhantomData<KafkaSecurity> { it } };

// tidewire::connectors::kafka::KafkaSink
use tidewire::connectors::kafka::KafkaSink as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::kafka::KafkaSink>) -> PhantomData<KafkaSink> { it } };

// tidewire::connectors::kafka::KafkaSource
use tidewire::connectors::kafka::KafkaSource as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::kafka::KafkaSource>) -> PhantomData<KafkaSource> { it } };

// tidewire::connectors::kafka::KafkaSourceConfig
use tidewire::connectors::kafka::KafkaSourceConfig as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::kafka::KafkaSourceConfig>) -> PhantomData<KafkaSourceConfig> { it } };

// tidewire::connectors::kafka::KafkaStart
use tidewire::connectors::kafka::KafkaStart as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::kafka::KafkaStart>) -> PhantomData<KafkaStart> { it } };

// tidewire::connectors::kafka::OnInvalidMessage
use tidewire::connectors::kafka::OnInvalidMessage as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::kafka::OnInvalidMessage>) -> PhantomData<OnInvalidMessage> { it } };

// tidewire::connectors::kafka::OnMissingKey
use tidewire::connectors::kafka::OnMissingKey as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::kafka::OnMissingKey>) -> PhantomData<OnMissingKey> { it } };

// tidewire::connectors::kafka::SchemaRegistryConfig
use tidewire::connectors::kafka::SchemaRegistryConfig as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::kafka::SchemaRegistryConfig>) -> PhantomData<SchemaRegistryConfig> { it } };

// tidewire::connectors::kafka::SecurityProtocol
use tidewire::connectors::kafka::SecurityProtocol as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::kafka::SecurityProtocol>) -> PhantomData<SecurityProtocol> { it } };

// tidewire::connectors::kafka::ValueFormat
use tidewire::connectors::kafka::ValueFormat as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::kafka::ValueFormat>) -> PhantomData<ValueFormat> { it } };
use tidewire::connectors::kafka::rdkafka as _;
use tidewire::connectors::mailboxes as _;

// tidewire::connectors::mailboxes::DirMailbox
use tidewire::connectors::mailboxes::DirMailbox as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::mailboxes::DirMailbox>) -> PhantomData<DirMailbox> { it } };

// tidewire::connectors::mailboxes::KafkaMailbox
use tidewire::connectors::mailboxes::KafkaMailbox as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::mailboxes::KafkaMailbox>) -> PhantomData<KafkaMailbox> { it } };

// tidewire::connectors::mailboxes::KafkaMailboxConfig
use tidewire::connectors::mailboxes::KafkaMailboxConfig as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::mailboxes::KafkaMailboxConfig>) -> PhantomData<KafkaMailboxConfig> { it } };

// tidewire::connectors::mailboxes::StoreMailbox
use tidewire::connectors::mailboxes::StoreMailbox as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::mailboxes::StoreMailbox>) -> PhantomData<StoreMailbox> { it } };
use tidewire::connectors::postgres as _;

// tidewire::connectors::postgres::OnLargeRow
use tidewire::connectors::postgres::OnLargeRow as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::postgres::OnLargeRow>) -> PhantomData<OnLargeRow> { it } };

// tidewire::connectors::postgres::OnMigration
use tidewire::connectors::postgres::OnMigration as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::postgres::OnMigration>) -> PhantomData<OnMigration> { it } };

// tidewire::connectors::postgres::OnTransientRow
use tidewire::connectors::postgres::OnTransientRow as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::postgres::OnTransientRow>) -> PhantomData<OnTransientRow> { it } };

// tidewire::connectors::postgres::PostgresSink
use tidewire::connectors::postgres::PostgresSink as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::postgres::PostgresSink>) -> PhantomData<PostgresSink> { it } };

// tidewire::connectors::postgres::PostgresSinkConfig
use tidewire::connectors::postgres::PostgresSinkConfig as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::postgres::PostgresSinkConfig>) -> PhantomData<PostgresSinkConfig> { it } };

// tidewire::connectors::postgres::PostgresSource
use tidewire::connectors::postgres::PostgresSource as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::postgres::PostgresSource>) -> PhantomData<PostgresSource> { it } };

// tidewire::connectors::postgres::PostgresSourceConfig
use tidewire::connectors::postgres::PostgresSourceConfig as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::postgres::PostgresSourceConfig>) -> PhantomData<PostgresSourceConfig> { it } };

// tidewire::connectors::postgres::PostgresSourceMode
use tidewire::connectors::postgres::PostgresSourceMode as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::postgres::PostgresSourceMode>) -> PhantomData<PostgresSourceMode> { it } };
use tidewire::connectors::stores as _;

// tidewire::connectors::stores::CredentialSource
use tidewire::connectors::stores::CredentialSource as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::stores::CredentialSource>) -> PhantomData<CredentialSource> { it } };

// tidewire::connectors::stores::StoreConfig
use tidewire::connectors::stores::StoreConfig as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::stores::StoreConfig>) -> PhantomData<StoreConfig> { it } };

// tidewire::connectors::stores::StoreType
use tidewire::connectors::stores::StoreType as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::stores::StoreType>) -> PhantomData<StoreType> { it } };

// tidewire::connectors::stores::open
use tidewire::connectors::stores::open as _;
const _: () = { fn open(config: &StoreConfig) -> Result<Arc<dyn Store>, tidewire_core::error::Error> { tidewire::connectors::stores::open(config) } };
use tidewire::connectors::tls as _;

// tidewire::connectors::tls::Credentials
use tidewire::connectors::tls::Credentials as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::tls::Credentials>) -> PhantomData<Credentials> { it } };

// tidewire::connectors::tls::Renewable
use tidewire::connectors::tls::Renewable as _;
const _: () = { fn has<This: Renewable>() {} fn same<This: tidewire::connectors::tls::Renewable>() { has::<This>() } };

// tidewire::connectors::tls::ServerCertificate
use tidewire::connectors::tls::ServerCertificate as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::tls::ServerCertificate>) -> PhantomData<ServerCertificate> { it } };

// tidewire::connectors::tls::TlsFiles
use tidewire::connectors::tls::TlsFiles as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::tls::TlsFiles>) -> PhantomData<TlsFiles> { it } };

// tidewire::connectors::tls::cryptography
use tidewire::connectors::tls::cryptography as _;
const _: () = { fn cryptography() -> CryptoProvider { tidewire::connectors::tls::cryptography() } };

// tidewire::connectors::tls::keep_current
use tidewire::connectors::tls::keep_current as _;
const _: () = { fn keep_current(certificate: Arc<dyn Renewable>, tasks: Tasks) { crate::sent(tidewire::connectors::tls::keep_current(certificate, tasks)) } };
use tidewire::connectors::transports as _;
use tidewire::connectors::transports::grpc as _;
use tidewire::connectors::transports::grpc::CLOSE_GRACE as _;
use tidewire::connectors::transports::grpc::CONNECTION_WINDOW_BYTES as _;
use tidewire::connectors::transports::grpc::CONNECT_TIMEOUT as _;
use tidewire::connectors::transports::grpc::FRAME_BYTES as _;

// tidewire::connectors::transports::grpc::GrpcConfig
use tidewire::connectors::transports::grpc::GrpcConfig as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::transports::grpc::GrpcConfig>) -> PhantomData<GrpcConfig> { it } };

// tidewire::connectors::transports::grpc::GrpcTransport
use tidewire::connectors::transports::grpc::GrpcTransport as _;
const _: () = { fn same(it: PhantomData<tidewire::connectors::transports::grpc::GrpcTransport>) -> PhantomData<GrpcTransport> { it } };
use tidewire::connectors::transports::grpc::HEADER_BYTES as _;
use tidewire::connectors::transports::grpc::HELLO_BYTES as _;
use tidewire::connectors::transports::grpc::HELLO_DEADLINE as _;
use tidewire::connectors::transports::grpc::KEEP_ALIVE as _;
use tidewire::connectors::transports::grpc::MAX_CONNECTION_AGE as _;
use tidewire::connectors::transports::grpc::MAX_STRANGERS as _;
use tidewire::connectors::transports::grpc::MAX_STREAMS as _;
use tidewire::connectors::transports::grpc::STRANGER_BUDGET as _;
use tidewire::connectors::transports::grpc::STRANGER_BYTES as _;
use tidewire::connectors::transports::grpc::STREAM_WINDOW_BYTES as _;
use tidewire::consumers as _;

// tidewire::consumers::Claimed
use tidewire::consumers::Claimed as _;
const _: () = { fn same(it: PhantomData<tidewire::consumers::Claimed>) -> PhantomData<Claimed> { it } };

// tidewire::consumers::ConsumerInfo
use tidewire::consumers::ConsumerInfo as _;
const _: () = { fn same(it: PhantomData<tidewire::consumers::ConsumerInfo>) -> PhantomData<ConsumerInfo> { it } };

// tidewire::consumers::ConsumerOptions
use tidewire::consumers::ConsumerOptions as _;
const _: () = { fn same(it: PhantomData<tidewire::consumers::ConsumerOptions>) -> PhantomData<ConsumerOptions> { it } };

// tidewire::consumers::ConsumerState
use tidewire::consumers::ConsumerState as _;
const _: () = { fn same(it: PhantomData<tidewire::consumers::ConsumerState>) -> PhantomData<ConsumerState> { it } };

// tidewire::consumers::ConsumerStream
use tidewire::consumers::ConsumerStream as _;
const _: () = { fn same(it: PhantomData<tidewire::consumers::ConsumerStream>) -> PhantomData<ConsumerStream> { it } };

// tidewire::consumers::Delivery
use tidewire::consumers::Delivery as _;
const _: () = { fn same(it: PhantomData<tidewire::consumers::Delivery>) -> PhantomData<tidewire_core::tree::Delivery> { it } };

// tidewire::consumers::Handling
use tidewire::consumers::Handling as _;
const _: () = { fn same(it: PhantomData<tidewire::consumers::Handling>) -> PhantomData<Handling> { it } };
use tidewire::consumers::ItemHandler as _;

// tidewire::consumers::Lease
use tidewire::consumers::Lease as _;
const _: () = { fn same(it: PhantomData<tidewire::consumers::Lease>) -> PhantomData<tidewire_core::tree::Lease> { it } };

// tidewire::consumers::Outcome
use tidewire::consumers::Outcome as _;
const _: () = { fn same(it: PhantomData<tidewire::consumers::Outcome>) -> PhantomData<Outcome> { it } };

// tidewire::consumers::SkippedItem
use tidewire::consumers::SkippedItem as _;
const _: () = { fn same(it: PhantomData<tidewire::consumers::SkippedItem>) -> PhantomData<SkippedItem> { it } };

// tidewire::consumers::StuckStream
use tidewire::consumers::StuckStream as _;
const _: () = { fn same(it: PhantomData<tidewire::consumers::StuckStream>) -> PhantomData<StuckStream> { it } };
use tidewire::feed as _;

// tidewire::feed::Fate
use tidewire::feed::Fate as _;
const _: () = { fn same(it: PhantomData<tidewire::feed::Fate>) -> PhantomData<Fate> { it } };

// tidewire::feed::FeedError
use tidewire::feed::FeedError as _;
const _: () = { fn same(it: PhantomData<tidewire::feed::FeedError>) -> PhantomData<FeedError> { it } };

// tidewire::feed::FeedOptions
use tidewire::feed::FeedOptions as _;
const _: () = { fn same(it: PhantomData<tidewire::feed::FeedOptions>) -> PhantomData<FeedOptions> { it } };

// tidewire::feed::Filter
use tidewire::feed::Filter as _;
const _: () = { fn same(it: PhantomData<tidewire::feed::Filter>) -> PhantomData<Filter> { it } };

// tidewire::feed::FilteredBatch
use tidewire::feed::FilteredBatch as _;
const _: () = { fn same(it: PhantomData<tidewire::feed::FilteredBatch>) -> PhantomData<FilteredBatch> { it } };

// tidewire::feed::FilteredFeed
use tidewire::feed::FilteredFeed as _;
const _: () = { fn same(it: PhantomData<tidewire::feed::FilteredFeed>) -> PhantomData<FilteredFeed> { it } };

// tidewire::feed::Incarnation
use tidewire::feed::Incarnation as _;
const _: () = { fn same(it: PhantomData<tidewire::feed::Incarnation>) -> PhantomData<Incarnation> { it } };

// tidewire::feed::Letter
use tidewire::feed::Letter as _;
const _: () = { fn same(it: PhantomData<tidewire::feed::Letter>) -> PhantomData<Letter> { it } };

// tidewire::feed::Lsn
use tidewire::feed::Lsn as _;
const _: () = { fn same(it: PhantomData<tidewire::feed::Lsn>) -> PhantomData<Lsn> { it } };

// tidewire::feed::Offset
use tidewire::feed::Offset as _;
const _: () = { fn same(it: PhantomData<tidewire::feed::Offset>) -> PhantomData<Offset> { it } };

// tidewire::feed::OriginTag
use tidewire::feed::OriginTag as _;
const _: () = { fn same(it: PhantomData<tidewire::feed::OriginTag>) -> PhantomData<OriginTag> { it } };

// tidewire::feed::PartitionExtent
use tidewire::feed::PartitionExtent as _;
const _: () = { fn same(it: PhantomData<tidewire::feed::PartitionExtent>) -> PhantomData<PartitionExtent> { it } };

// tidewire::feed::PartitionId
use tidewire::feed::PartitionId as _;
const _: () = { fn same(it: PhantomData<tidewire::feed::PartitionId>) -> PhantomData<PartitionId> { it } };

// tidewire::feed::PartitionPage
use tidewire::feed::PartitionPage as _;
const _: () = { fn same(it: PhantomData<tidewire::feed::PartitionPage>) -> PhantomData<PartitionPage> { it } };

// tidewire::feed::Selected
use tidewire::feed::Selected as _;
const _: () = { fn same<'a>(it: PhantomData<tidewire::feed::Selected<'a>>) -> PhantomData<Selected<'a>> { it } };

// tidewire::feed::Selection
use tidewire::feed::Selection as _;
const _: () = { fn same(it: PhantomData<tidewire::feed::Selection>) -> PhantomData<Selection> { it } };

// tidewire::feed::Stretch
use tidewire::feed::Stretch as _;
const _: () = { fn same(it: PhantomData<tidewire::feed::Stretch>) -> PhantomData<Stretch> { it } };
use tidewire::http as _;

// tidewire::http::AccessToken
use tidewire::http::AccessToken as _;
const _: () = { fn field(it: AccessToken) { let _: &String = &it.name; } };
const _: () = { fn field(it: AccessToken) { let _: &Vec<String> = &it.secrets; } };
const _: () = { fn field(it: AccessToken) { let _: &Role = &it.role; } };
const _: () = { fn field(it: AccessToken) { let _: &Vec<String> = &it.trees; } };
const _: () = { fn build(it: AccessToken) { let _: AccessToken = AccessToken { name: crate::any::<String>(), secrets: crate::any::<Vec<String>>(), role: crate::any::<Role>(), trees: crate::any::<Vec<String>>() }; } };

// tidewire::http::AdminCommand
use tidewire::http::AdminCommand as _;
const _: () = { fn exhaustive(it: AdminCommand) { match it { AdminCommand::Sink { .. } => {} AdminCommand::AddSink { .. } => {} AdminCommand::ChangeSink { .. } => {} AdminCommand::Resend { .. } => {} AdminCommand::Skip { .. } => {} AdminCommand::DeadLetters { .. } => {} AdminCommand::Source { .. } => {} AdminCommand::ListReaders { .. } => {} AdminCommand::RemoveReader { .. } => {} AdminCommand::Letters { .. } => {} AdminCommand::Nodes { .. } => {} AdminCommand::Backup { .. } => {} AdminCommand::Verify { .. } => {} AdminCommand::Repair { .. } => {} AdminCommand::ListTrees { .. } => {} AdminCommand::CreateTree { .. } => {} AdminCommand::SetTree { .. } => {} AdminCommand::DeleteTree { .. } => {} AdminCommand::ConsumerHome { .. } => {} AdminCommand::StreamHome { .. } => {} AdminCommand::LeftOut { .. } => {} AdminCommand::AddPeer { .. } => {} AdminCommand::SetPeer { .. } => {} AdminCommand::ResendBundles { .. } => {} AdminCommand::Peer { .. } => {} AdminCommand::RetirePeers { .. } => {} AdminCommand::ReseedPeer { .. } => {} AdminCommand::RemovePeer { .. } => {} } } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::Sink { name: crate::any::<String>(), tree: crate::any::<Option<String>>(), action: crate::any::<SinkAction>() }; } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::AddSink(crate::any::<BTreeMap<String, serde_json::Value>>()); } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::ChangeSink { name: crate::any::<String>(), tree: crate::any::<Option<String>>(), settings: crate::any::<BTreeMap<String, serde_json::Value>>() }; } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::Resend { name: crate::any::<String>(), tree: crate::any::<Option<String>>(), keys: crate::any::<KeyRange>() }; } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::Skip { name: crate::any::<String>(), tree: crate::any::<Option<String>>(), dot: crate::any::<String>() }; } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::DeadLetters { name: crate::any::<String>(), tree: crate::any::<Option<String>>(), action: crate::any::<LetterAction>() }; } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::Source { name: crate::any::<String>(), tree: crate::any::<Option<String>>(), action: crate::any::<SourceAction>() }; } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::ListReaders; } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::RemoveReader { name: crate::any::<String>(), tree: crate::any::<Option<String>>() }; } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::Letters { tree: crate::any::<String>(), action: crate::any::<LetterAction>() }; } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::Nodes(crate::any::<NodeAction>()); } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::Backup { name: crate::any::<String>() }; } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::Verify { tree: crate::any::<String>(), peer: crate::any::<String>() }; } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::Repair { tree: crate::any::<String>(), peer: crate::any::<String>(), options: crate::any::<RepairOptions>() }; } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::ListTrees; } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::CreateTree(crate::any::<BTreeMap<String, serde_json::Value>>()); } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::SetTree { tree: crate::any::<String>(), settings: crate::any::<BTreeMap<String, serde_json::Value>>(), force: crate::any::<bool>() }; } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::DeleteTree { tree: crate::any::<String>(), force: crate::any::<bool>() }; } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::ConsumerHome { tree: crate::any::<String>(), name: crate::any::<String>(), to: crate::any::<Option<String>>() }; } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::StreamHome { tree: crate::any::<String>(), prefix: crate::any::<String>(), to: crate::any::<Option<String>>() }; } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::LeftOut { tree: crate::any::<String>(), path: crate::any::<String>(), append: crate::any::<bool>() }; } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::AddPeer(crate::any::<Peer>()); } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::SetPeer { id: crate::any::<String>(), settings: crate::any::<BTreeMap<String, serde_json::Value>>() }; } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::ResendBundles { id: crate::any::<String>(), tree: crate::any::<Option<String>>(), from: crate::any::<u64>() }; } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::Peer { id: crate::any::<String>(), action: crate::any::<PeerAction>() }; } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::RetirePeers { ids: crate::any::<Vec<String>>(), options: crate::any::<RetireOptions>() }; } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::ReseedPeer { id: crate::any::<String>(), tree: crate::any::<Option<String>>() }; } };
const _: () = { fn build(it: AdminCommand) { let _: AdminCommand = AdminCommand::RemovePeer { id: crate::any::<String>(), until_restart: crate::any::<bool>() }; } };

// tidewire::http::HttpConfig
use tidewire::http::HttpConfig as _;
const _: () = { fn field(it: tidewire::http::HttpConfig) { let _: &SocketAddr = &it.address; } };
const _: () = { fn field(it: tidewire::http::HttpConfig) { let _: &Option<String> = &it.token; } };
const _: () = { fn field(it: tidewire::http::HttpConfig) { let _: &Vec<AccessToken> = &it.tokens; } };
const _: () = { fn field(it: tidewire::http::HttpConfig) { let _: &bool = &it.metrics_token; } };
const _: () = { fn field(it: tidewire::http::HttpConfig) { let _: &Vec<String> = &it.names; } };
const _: () = { fn field(it: tidewire::http::HttpConfig) { let _: &Vec<String> = &it.cors_origins; } };
const _: () = { fn field(it: tidewire::http::HttpConfig) { let _: &Option<Arc<ServerCertificate>> = &it.certificate; } };
const _: () = { fn field(it: tidewire::http::HttpConfig) { let _: &Option<String> = &it.streams_tree; } };
const _: () = { fn field(it: tidewire::http::HttpConfig) { let _: &Duration = &it.long_poll; } };
const _: () = { fn field(it: tidewire::http::HttpConfig) { let _: &WebhookConfig = &it.webhooks; } };
const _: () = { fn field(it: tidewire::http::HttpConfig) { let _: &usize = &it.max_record_bytes; } };
const _: () = { fn field(it: tidewire::http::HttpConfig) { let _: &usize = &it.max_batch_bytes; } };
const _: () = { fn update(it: tidewire::http::HttpConfig) { let _ = tidewire::http::HttpConfig { ..it }; } };
const _: () = { fn new(address: SocketAddr, limits: &Limits) -> tidewire::http::HttpConfig { <tidewire::http::HttpConfig>::new(address, limits) } };

// tidewire::http::HttpServer
use tidewire::http::HttpServer as _;
const _: () = { fn start(config: tidewire::http::HttpConfig, site: Arc<dyn Site>, tasks: &Tasks) -> Result<HttpServer, tidewire_core::error::Error> { crate::sent(<HttpServer>::start(config, site, tasks)) } };
const _: () = { fn address<'it>(it: &'it HttpServer) -> SocketAddr { <HttpServer>::address(it) } };

// tidewire::http::LetterAction
use tidewire::http::LetterAction as _;
const _: () = { fn exhaustive(it: LetterAction) { match it { LetterAction::List { .. } => {} LetterAction::Show { .. } => {} LetterAction::Replay { .. } => {} LetterAction::Drop { .. } => {} } } };
const _: () = { fn build(it: LetterAction) { let _: LetterAction = LetterAction::List; } };
const _: () = { fn build(it: LetterAction) { let _: LetterAction = LetterAction::Show(crate::any::<String>()); } };
const _: () = { fn build(it: LetterAction) { let _: LetterAction = LetterAction::Replay(crate::any::<String>()); } };
const _: () = { fn build(it: LetterAction) { let _: LetterAction = LetterAction::Drop(crate::any::<String>()); } };

// tidewire::http::NodeAction
use tidewire::http::NodeAction as _;
const _: () = { fn build(it: NodeAction) { let _: NodeAction = NodeAction::List; } };
const _: () = { fn build(it: NodeAction) { let _: NodeAction = NodeAction::HandOver { to: crate::any::<Option<String>>() }; } };
const _: () = { fn build(it: NodeAction) { let _: NodeAction = NodeAction::MoveStore { to: crate::any::<String>(), files: crate::any::<Option<String>>() }; } };
const _: () = { fn build(it: NodeAction) { let _: NodeAction = NodeAction::ReclaimStore { name: crate::any::<String>() }; } };

// tidewire::http::PeerAction
use tidewire::http::PeerAction as _;
const _: () = { fn exhaustive(it: PeerAction) { match it { PeerAction::Pause { .. } => {} PeerAction::Resume { .. } => {} PeerAction::Restart { .. } => {} PeerAction::Seal { .. } => {} } } };
const _: () = { fn build(it: PeerAction) { let _: PeerAction = PeerAction::Pause; } };
const _: () = { fn build(it: PeerAction) { let _: PeerAction = PeerAction::Resume; } };
const _: () = { fn build(it: PeerAction) { let _: PeerAction = PeerAction::Restart; } };
const _: () = { fn build(it: PeerAction) { let _: PeerAction = PeerAction::Seal; } };

// tidewire::http::SinkAction
use tidewire::http::SinkAction as _;
const _: () = { fn exhaustive(it: SinkAction) { match it { SinkAction::Pause { .. } => {} SinkAction::Resume { .. } => {} SinkAction::Restart { .. } => {} SinkAction::Remove { .. } => {} SinkAction::Reset { .. } => {} SinkAction::Accept { .. } => {} SinkAction::Takeover { .. } => {} } } };
const _: () = { fn build(it: SinkAction) { let _: SinkAction = SinkAction::Pause; } };
const _: () = { fn build(it: SinkAction) { let _: SinkAction = SinkAction::Resume; } };
const _: () = { fn build(it: SinkAction) { let _: SinkAction = SinkAction::Restart; } };
const _: () = { fn build(it: SinkAction) { let _: SinkAction = SinkAction::Remove; } };
const _: () = { fn build(it: SinkAction) { let _: SinkAction = SinkAction::Reset(crate::any::<Start>()); } };
const _: () = { fn build(it: SinkAction) { let _: SinkAction = SinkAction::Accept; } };
const _: () = { fn build(it: SinkAction) { let _: SinkAction = SinkAction::Takeover; } };

// tidewire::http::Site
use tidewire::http::Site as _;
const _: () = { fn object(_: &dyn Site) {} };
const _: () = { fn has<This: ?Sized + Send + Sync + 'static>() {} fn supertraits<This: ?Sized + Site>() { has::<This>() } };
const _: () = { fn id<'it, This: ?Sized + Site>(it: &'it This) -> &'it ClusterId { <This as Site>::id(it) } };
const _: () = { fn find_tree<'it, This: ?Sized + Site>(it: &'it This, name: &str) -> Option<Tree> { <This as Site>::find_tree(it, name) } };
const _: () = { fn trees<'it, This: ?Sized + Site>(it: &'it This) -> Vec<Tree> { <This as Site>::trees(it) } };
const _: () = { fn batch<'life0, 'async_trait, This: ?Sized + Site>(it: &'life0 This, parts: Vec<(String, tidewire_core::tree::Batch)>) -> Pin<Box<dyn Future<Output = Result<CommittedBatch, tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as Site>::batch(it, parts) } };
const _: () = { fn status<'it, This: ?Sized + Site>(it: &'it This) -> Status { <This as Site>::status(it) } };
const _: () = { fn detailed_status<'it, This: ?Sized + Site>(it: &'it This) -> DetailedStatus { <This as Site>::detailed_status(it) } };
const _: () = { fn gc<'a, This: ?Sized + Site>(it: &'a This, tree: &'a str, dry_run: bool) -> BoxFuture<'a, Result<GcReport, tidewire_core::error::Error>> { <This as Site>::gc(it, tree, dry_run) } };
const _: () = { fn trace<'life0, 'life1, 'life2, 'async_trait, This: ?Sized + Site>(it: &'life0 This, tree: &'life1 str, key: &'life2 [u8]) -> Pin<Box<dyn Future<Output = Result<KeyTrace, tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { <This as Site>::trace(it, tree, key) } };
const _: () = { fn accept_problem<'life0, 'life1, 'async_trait, This: ?Sized + Site>(it: &'life0 This, arg1: &'life1 str) -> Pin<Box<dyn Future<Output = Result<HealthProblem, tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as Site>::accept_problem(it, arg1) } };
const _: () = { fn metrics<'it, This: ?Sized + Site>(it: &'it This) -> &'it Metrics { <This as Site>::metrics(it) } };
const _: () = { fn readiness<'it, This: ?Sized + Site>(it: &'it This) -> Result<(), Vec<String>> { <This as Site>::readiness(it) } };
const _: () = { fn readiness_without_sinks<'it, This: ?Sized + Site>(it: &'it This) -> Result<(), Vec<String>> { <This as Site>::readiness_without_sinks(it) } };
const _: () = { fn detailed_readiness<'it, This: ?Sized + Site>(it: &'it This, with_sinks: bool) -> Readiness { <This as Site>::detailed_readiness(it, with_sinks) } };
const _: () = { fn carry_out<'life0, 'async_trait, This: ?Sized + Site>(it: &'life0 This, command: AdminCommand) -> Pin<Box<dyn Future<Output = Result<serde_json::Value, tidewire_core::error::Error>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as Site>::carry_out(it, command) } };
const _: () = { fn wall_millis<'it, This: ?Sized + Site>(it: &'it This) -> u64 { <This as Site>::wall_millis(it) } };
const _: () = { fn free_bytes<'it, This: ?Sized + Site>(it: &'it This) -> Option<u64> { <This as Site>::free_bytes(it) } };
const _: () = { fn stop_token<'it, This: ?Sized + Site>(it: &'it This) -> CancellationToken { <This as Site>::stop_token(it) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl Site for Own {
    fn id(self: &Self) -> &ClusterId { crate::any() }
    fn find_tree(self: &Self, _: &str) -> Option<Tree> { crate::any() }
    fn trees(self: &Self) -> Vec<Tree> { crate::any() }
    fn status(self: &Self) -> Status { crate::any() }
    fn gc<'a>(self: &'a Self, _: &'a str, _: bool) -> BoxFuture<'a, Result<GcReport, tidewire_core::error::Error>> { crate::any() }
    fn metrics(self: &Self) -> &Metrics { crate::any() }
    fn readiness(self: &Self) -> Result<(), Vec<String>> { crate::any() }
    fn stop_token(self: &Self) -> CancellationToken { crate::any() }
} };

// tidewire::http::SourceAction
use tidewire::http::SourceAction as _;
const _: () = { fn build(it: SourceAction) { let _: SourceAction = SourceAction::Pause; } };
const _: () = { fn build(it: SourceAction) { let _: SourceAction = SourceAction::Resume; } };
const _: () = { fn build(it: SourceAction) { let _: SourceAction = SourceAction::Reset; } };
const _: () = { fn build(it: SourceAction) { let _: SourceAction = SourceAction::Takeover; } };

// tidewire::http::WebhookConfig
use tidewire::http::WebhookConfig as _;
const _: () = { fn read(settings: &StreamSettings) -> Result<WebhookConfig, tidewire_core::error::Error> { <WebhookConfig>::read(settings) } };
use tidewire::keys as _;

// tidewire::keys::DeletedKeys
use tidewire::keys::DeletedKeys as _;
const _: () = { fn same(it: PhantomData<tidewire::keys::DeletedKeys>) -> PhantomData<tidewire_core::tree::DeletedKeys> { it } };

// tidewire::keys::KeyInfo
use tidewire::keys::KeyInfo as _;
const _: () = { fn same(it: PhantomData<tidewire::keys::KeyInfo>) -> PhantomData<KeyInfo> { it } };

// tidewire::keys::KeyRange
use tidewire::keys::KeyRange as _;
const _: () = { fn same(it: PhantomData<tidewire::keys::KeyRange>) -> PhantomData<KeyRange> { it } };

// tidewire::keys::KeySelection
use tidewire::keys::KeySelection as _;
const _: () = { fn same(it: PhantomData<tidewire::keys::KeySelection>) -> PhantomData<KeySelection> { it } };

// tidewire::keys::Page
use tidewire::keys::Page as _;
const _: () = { fn same(it: PhantomData<tidewire::keys::Page>) -> PhantomData<tidewire_core::tree::Page> { it } };

// tidewire::keys::PutOptions
use tidewire::keys::PutOptions as _;
const _: () = { fn same(it: PhantomData<tidewire::keys::PutOptions>) -> PhantomData<PutOptions> { it } };

// tidewire::keys::Row
use tidewire::keys::Row as _;
const _: () = { fn same(it: PhantomData<tidewire::keys::Row>) -> PhantomData<Row> { it } };

// tidewire::keys::Value
use tidewire::keys::Value as _;
const _: () = { fn same(it: PhantomData<tidewire::keys::Value>) -> PhantomData<tidewire_core::tree::Value> { it } };

// tidewire::keys::ValueFilter
use tidewire::keys::ValueFilter as _;
const _: () = { fn same(it: PhantomData<tidewire::keys::ValueFilter>) -> PhantomData<ValueFilter> { it } };

// tidewire::keys::ValueType
use tidewire::keys::ValueType as _;
const _: () = { fn same(it: PhantomData<tidewire::keys::ValueType>) -> PhantomData<ValueType> { it } };
use tidewire::merged as _;

// tidewire::merged::Collection
use tidewire::merged::Collection as _;
const _: () = { fn same<'t>(it: PhantomData<tidewire::merged::Collection<'t>>) -> PhantomData<Collection<'t>> { it } };

// tidewire::merged::ContributionCounts
use tidewire::merged::ContributionCounts as _;
const _: () = { fn same(it: PhantomData<tidewire::merged::ContributionCounts>) -> PhantomData<ContributionCounts> { it } };

// tidewire::merged::Decided
use tidewire::merged::Decided as _;
const _: () = { fn same<T>(it: PhantomData<tidewire::merged::Decided<T>>) -> PhantomData<Decided<T>> { it } };
use tidewire::merged::ELEMENT_SEPARATOR as _;

// tidewire::merged::Element
use tidewire::merged::Element as _;
const _: () = { fn same(it: PhantomData<tidewire::merged::Element>) -> PhantomData<Element> { it } };

// tidewire::merged::ElementRef
use tidewire::merged::ElementRef as _;
const _: () = { fn same<'t>(it: PhantomData<tidewire::merged::ElementRef<'t>>) -> PhantomData<ElementRef<'t>> { it } };

// tidewire::merged::Expiry
use tidewire::merged::Expiry as _;
const _: () = { fn same(it: PhantomData<tidewire::merged::Expiry>) -> PhantomData<Expiry> { it } };

// tidewire::merged::Finished
use tidewire::merged::Finished as _;
const _: () = { fn same<P>(it: PhantomData<tidewire::merged::Finished<P>>) -> PhantomData<Finished<P>> { it } };

// tidewire::merged::Lane
use tidewire::merged::Lane as _;
const _: () = { fn same(it: PhantomData<tidewire::merged::Lane>) -> PhantomData<Lane> { it } };

// tidewire::merged::ListEnd
use tidewire::merged::ListEnd as _;
const _: () = { fn same(it: PhantomData<tidewire::merged::ListEnd>) -> PhantomData<ListEnd> { it } };

// tidewire::merged::MergeAnswer
use tidewire::merged::MergeAnswer as _;
const _: () = { fn same(it: PhantomData<tidewire::merged::MergeAnswer>) -> PhantomData<MergeAnswer> { it } };

// tidewire::merged::MergeOperation
use tidewire::merged::MergeOperation as _;
const _: () = { fn same(it: PhantomData<tidewire::merged::MergeOperation>) -> PhantomData<MergeOperation> { it } };

// tidewire::merged::MergedChange
use tidewire::merged::MergedChange as _;
const _: () = { fn same(it: PhantomData<tidewire::merged::MergedChange>) -> PhantomData<MergedChange> { it } };

// tidewire::merged::Number
use tidewire::merged::Number as _;
const _: () = { fn same(it: PhantomData<tidewire::merged::Number>) -> PhantomData<Number> { it } };

// tidewire::merged::OperationError
use tidewire::merged::OperationError as _;
const _: () = { fn same(it: PhantomData<tidewire::merged::OperationError>) -> PhantomData<OperationError> { it } };

// tidewire::merged::Pipeline
use tidewire::merged::Pipeline as _;
const _: () = { fn has<This: Pipeline>() {} fn same<This: tidewire::merged::Pipeline>() { has::<This>() } };

// tidewire::merged::Submitted
use tidewire::merged::Submitted as _;
const _: () = { fn same<P>(it: PhantomData<tidewire::merged::Submitted<P>>) -> PhantomData<Submitted<P>> { it } };

// tidewire::merged::Transaction
use tidewire::merged::Transaction as _;
const _: () = { fn same<'a>(it: PhantomData<tidewire::merged::Transaction<'a>>) -> PhantomData<Transaction<'a>> { it } };
use tidewire::plugin as _;

// tidewire::plugin::BackgroundLoop
use tidewire::plugin::BackgroundLoop as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::BackgroundLoop>) -> PhantomData<BackgroundLoop> { it } };

// tidewire::plugin::BackoffSettings
use tidewire::plugin::BackoffSettings as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::BackoffSettings>) -> PhantomData<BackoffSettings> { it } };

// tidewire::plugin::Batch
use tidewire::plugin::Batch as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::Batch>) -> PhantomData<tidewire_core::feed::Batch> { it } };

// tidewire::plugin::BatchLimits
use tidewire::plugin::BatchLimits as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::BatchLimits>) -> PhantomData<BatchLimits> { it } };

// tidewire::plugin::Begun
use tidewire::plugin::Begun as _;
const _: () = { fn same<T>(it: PhantomData<tidewire::plugin::Begun<T>>) -> PhantomData<Begun<T>> { it } };

// tidewire::plugin::BootId
use tidewire::plugin::BootId as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::BootId>) -> PhantomData<BootId> { it } };

// tidewire::plugin::Bounds
use tidewire::plugin::Bounds as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::Bounds>) -> PhantomData<Bounds> { it } };

// tidewire::plugin::ChangeView
use tidewire::plugin::ChangeView as _;
const _: () = { fn has<This: ChangeView>() {} fn same<This: tidewire::plugin::ChangeView>() { has::<This>() } };

// tidewire::plugin::Channel
use tidewire::plugin::Channel as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::Channel>) -> PhantomData<Channel> { it } };

// tidewire::plugin::Completion
use tidewire::plugin::Completion as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::Completion>) -> PhantomData<Completion> { it } };

// tidewire::plugin::Confirmed
use tidewire::plugin::Confirmed as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::Confirmed>) -> PhantomData<Confirmed> { it } };

// tidewire::plugin::Consistency
use tidewire::plugin::Consistency as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::Consistency>) -> PhantomData<tidewire_core::tree::Consistency> { it } };

// tidewire::plugin::CopiedFile
use tidewire::plugin::CopiedFile as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::CopiedFile>) -> PhantomData<CopiedFile> { it } };

// tidewire::plugin::Cursor
use tidewire::plugin::Cursor as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::Cursor>) -> PhantomData<Cursor> { it } };

// tidewire::plugin::DeadLetter
use tidewire::plugin::DeadLetter as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::DeadLetter>) -> PhantomData<DeadLetter> { it } };

// tidewire::plugin::DeadLetters
use tidewire::plugin::DeadLetters as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::DeadLetters>) -> PhantomData<DeadLetters> { it } };

// tidewire::plugin::DestinationSink
use tidewire::plugin::DestinationSink as _;
const _: () = { fn same<D, T>(it: PhantomData<tidewire::plugin::DestinationSink<D, T>>) -> PhantomData<DestinationSink<D, T>> { it } };

// tidewire::plugin::DialTarget
use tidewire::plugin::DialTarget as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::DialTarget>) -> PhantomData<DialTarget> { it } };

// tidewire::plugin::DirLock
use tidewire::plugin::DirLock as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::DirLock>) -> PhantomData<DirLock> { it } };

// tidewire::plugin::Disk
use tidewire::plugin::Disk as _;
const _: () = { fn has<This: Disk>() {} fn same<This: tidewire::plugin::Disk>() { has::<This>() } };

// tidewire::plugin::DiskFile
use tidewire::plugin::DiskFile as _;
const _: () = { fn has<This: DiskFile>() {} fn same<This: tidewire::plugin::DiskFile>() { has::<This>() } };

// tidewire::plugin::Epoch
use tidewire::plugin::Epoch as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::Epoch>) -> PhantomData<Epoch> { it } };

// tidewire::plugin::Feature
use tidewire::plugin::Feature as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::Feature>) -> PhantomData<Feature> { it } };

// tidewire::plugin::Filter
use tidewire::plugin::Filter as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::Filter>) -> PhantomData<Filter> { it } };

// tidewire::plugin::FoundLog
use tidewire::plugin::FoundLog as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::FoundLog>) -> PhantomData<FoundLog> { it } };

// tidewire::plugin::GroupReader
use tidewire::plugin::GroupReader as _;
const _: () = { fn has<This: GroupReader>() {} fn same<This: tidewire::plugin::GroupReader>() { has::<This>() } };

// tidewire::plugin::GroupSequence
use tidewire::plugin::GroupSequence as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::GroupSequence>) -> PhantomData<GroupSequence> { it } };

// tidewire::plugin::InvalidSettings
use tidewire::plugin::InvalidSettings as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::InvalidSettings>) -> PhantomData<InvalidSettings> { it } };

// tidewire::plugin::KeptPosition
use tidewire::plugin::KeptPosition as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::KeptPosition>) -> PhantomData<KeptPosition> { it } };

// tidewire::plugin::Latency
use tidewire::plugin::Latency as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::Latency>) -> PhantomData<Latency> { it } };

// tidewire::plugin::Link
use tidewire::plugin::Link as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::Link>) -> PhantomData<Link> { it } };

// tidewire::plugin::LinkError
use tidewire::plugin::LinkError as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::LinkError>) -> PhantomData<LinkError> { it } };

// tidewire::plugin::LinkErrorKind
use tidewire::plugin::LinkErrorKind as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::LinkErrorKind>) -> PhantomData<LinkErrorKind> { it } };

// tidewire::plugin::LinkReceiver
use tidewire::plugin::LinkReceiver as _;
const _: () = { fn has<This: LinkReceiver>() {} fn same<This: tidewire::plugin::LinkReceiver>() { has::<This>() } };

// tidewire::plugin::LinkSender
use tidewire::plugin::LinkSender as _;
const _: () = { fn has<This: LinkSender>() {} fn same<This: tidewire::plugin::LinkSender>() { has::<This>() } };

// tidewire::plugin::Listener
use tidewire::plugin::Listener as _;
const _: () = { fn has<This: Listener>() {} fn same<This: tidewire::plugin::Listener>() { has::<This>() } };

// tidewire::plugin::Located
use tidewire::plugin::Located as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::Located>) -> PhantomData<Located> { it } };

// tidewire::plugin::LogIdentity
use tidewire::plugin::LogIdentity as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::LogIdentity>) -> PhantomData<LogIdentity> { it } };

// tidewire::plugin::LogSource
use tidewire::plugin::LogSource as _;
const _: () = { fn has<This: LogSource>() {} fn same<This: tidewire::plugin::LogSource>() { has::<This>() } };

// tidewire::plugin::LogStart
use tidewire::plugin::LogStart as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::LogStart>) -> PhantomData<LogStart> { it } };

// tidewire::plugin::LogView
use tidewire::plugin::LogView as _;
const _: () = { fn has<This: LogView>() {} fn same<This: tidewire::plugin::LogView>() { has::<This>() } };

// tidewire::plugin::Mailbox
use tidewire::plugin::Mailbox as _;
const _: () = { fn has<This: Mailbox>() {} fn same<This: tidewire::plugin::Mailbox>() { has::<This>() } };

// tidewire::plugin::Make
use tidewire::plugin::Make as _;
const _: () = { fn has<This: ?Sized + Send + Sync + 'static>() {} fn supertraits<C, This: ?Sized + Make<C>>() { has::<This>() } };
const _: () = { fn make<'it, This: ?Sized + Make<C>, C>(it: &'it This, settings: C) -> Result<This::Made, InvalidSettings> { <This as Make<C>>::make(it, settings) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl<C> Make<C> for Own {
    type Made = ();
    fn make(self: &Self, _: C) -> Result<Self::Made, InvalidSettings> { crate::any() }
} };

// tidewire::plugin::MessageId
use tidewire::plugin::MessageId as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::MessageId>) -> PhantomData<MessageId> { it } };

// tidewire::plugin::MessageLinks
use tidewire::plugin::MessageLinks as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::MessageLinks>) -> PhantomData<MessageLinks> { it } };

// tidewire::plugin::MessageSocket
use tidewire::plugin::MessageSocket as _;
const _: () = { fn has<This: MessageSocket>() {} fn same<This: tidewire::plugin::MessageSocket>() { has::<This>() } };

// tidewire::plugin::MetaChange
use tidewire::plugin::MetaChange as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::MetaChange>) -> PhantomData<MetaChange> { it } };

// tidewire::plugin::MetaError
use tidewire::plugin::MetaError as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::MetaError>) -> PhantomData<MetaError> { it } };

// tidewire::plugin::MetaErrorKind
use tidewire::plugin::MetaErrorKind as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::MetaErrorKind>) -> PhantomData<MetaErrorKind> { it } };

// tidewire::plugin::MetaStore
use tidewire::plugin::MetaStore as _;
const _: () = { fn has<This: MetaStore>() {} fn same<This: tidewire::plugin::MetaStore>() { has::<This>() } };

// tidewire::plugin::Mirror
use tidewire::plugin::Mirror as _;
const _: () = { fn has<This: Mirror>() {} fn same<This: tidewire::plugin::Mirror>() { has::<This>() } };

// tidewire::plugin::OnPoison
use tidewire::plugin::OnPoison as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::OnPoison>) -> PhantomData<tidewire_core::sink::OnPoison> { it } };

// tidewire::plugin::OnPositionLost
use tidewire::plugin::OnPositionLost as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::OnPositionLost>) -> PhantomData<tidewire_core::sink::OnPositionLost> { it } };

// tidewire::plugin::OpenMode
use tidewire::plugin::OpenMode as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::OpenMode>) -> PhantomData<OpenMode> { it } };

// tidewire::plugin::OriginMarks
use tidewire::plugin::OriginMarks as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::OriginMarks>) -> PhantomData<OriginMarks> { it } };

// tidewire::plugin::OriginTag
use tidewire::plugin::OriginTag as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::OriginTag>) -> PhantomData<OriginTag> { it } };

// tidewire::plugin::OwnerRecord
use tidewire::plugin::OwnerRecord as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::OwnerRecord>) -> PhantomData<OwnerRecord> { it } };

// tidewire::plugin::Ownership
use tidewire::plugin::Ownership as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::Ownership>) -> PhantomData<Ownership> { it } };

// tidewire::plugin::PartitionExtent
use tidewire::plugin::PartitionExtent as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::PartitionExtent>) -> PhantomData<PartitionExtent> { it } };

// tidewire::plugin::PartitionKey
use tidewire::plugin::PartitionKey as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::PartitionKey>) -> PhantomData<PartitionKey> { it } };

// tidewire::plugin::PeerIdentity
use tidewire::plugin::PeerIdentity as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::PeerIdentity>) -> PhantomData<PeerIdentity> { it } };

// tidewire::plugin::PositionCheck
use tidewire::plugin::PositionCheck as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::PositionCheck>) -> PhantomData<PositionCheck> { it } };

// tidewire::plugin::Progress
use tidewire::plugin::Progress as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::Progress>) -> PhantomData<Progress> { it } };

// tidewire::plugin::PumpSettings
use tidewire::plugin::PumpSettings as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::PumpSettings>) -> PhantomData<PumpSettings> { it } };

// tidewire::plugin::Random
use tidewire::plugin::Random as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::Random>) -> PhantomData<Random> { it } };

// tidewire::plugin::Resolved
use tidewire::plugin::Resolved as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::Resolved>) -> PhantomData<Resolved> { it } };

// tidewire::plugin::ResumePoint
use tidewire::plugin::ResumePoint as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::ResumePoint>) -> PhantomData<ResumePoint> { it } };

// tidewire::plugin::SeedNumber
use tidewire::plugin::SeedNumber as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::SeedNumber>) -> PhantomData<SeedNumber> { it } };

// tidewire::plugin::SeedPartners
use tidewire::plugin::SeedPartners as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::SeedPartners>) -> PhantomData<SeedPartners> { it } };

// tidewire::plugin::SeedPin
use tidewire::plugin::SeedPin as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::SeedPin>) -> PhantomData<SeedPin> { it } };

// tidewire::plugin::SeedReader
use tidewire::plugin::SeedReader as _;
const _: () = { fn has<This: SeedReader>() {} fn same<This: tidewire::plugin::SeedReader>() { has::<This>() } };

// tidewire::plugin::Selected
use tidewire::plugin::Selected as _;
const _: () = { fn same<'a>(it: PhantomData<tidewire::plugin::Selected<'a>>) -> PhantomData<Selected<'a>> { it } };

// tidewire::plugin::Selection
use tidewire::plugin::Selection as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::Selection>) -> PhantomData<Selection> { it } };

// tidewire::plugin::Server
use tidewire::plugin::Server as _;
const _: () = { fn new() -> Server { <Server>::new() } };
const _: () = { fn sink<C: DeserializeOwned + 'static>(it: Server, name: &'static str, make: impl Make<C, Made: Sink + 'static>) -> Server { <Server>::sink::<C>(it, name, make) } };
const _: () = { fn source<C: DeserializeOwned + 'static>(it: Server, name: &'static str, make: impl Make<C, Made: tidewire_source::Source>) -> Server { <Server>::source::<C>(it, name, make) } };
const _: () = { fn log_provider<C: DeserializeOwned + 'static>(it: Server, name: &'static str, make: impl Make<C, Made: LogSource>) -> Server { <Server>::log_provider::<C>(it, name, make) } };
const _: () = { fn transport<C: DeserializeOwned + 'static>(it: Server, name: &'static str, make: impl Make<C, Made: Transport>) -> Server { <Server>::transport::<C>(it, name, make) } };
const _: () = { fn store<C: DeserializeOwned + 'static>(it: Server, name: &'static str, make: impl Make<C, Made: Store>) -> Server { <Server>::store::<C>(it, name, make) } };
const _: () = { fn mailbox<C: DeserializeOwned + 'static>(it: Server, name: &'static str, make: impl Make<C, Made: Mailbox>) -> Server { <Server>::mailbox::<C>(it, name, make) } };
const _: () = { fn main(it: Server) -> ExitCode { <Server>::main(it) } };

// tidewire::plugin::Sink
use tidewire::plugin::Sink as _;
const _: () = { fn has<This: Sink>() {} fn same<This: tidewire::plugin::Sink>() { has::<This>() } };

// tidewire::plugin::SinkContext
use tidewire::plugin::SinkContext as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::SinkContext>) -> PhantomData<SinkContext> { it } };

// tidewire::plugin::SinkError
use tidewire::plugin::SinkError as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::SinkError>) -> PhantomData<SinkError> { it } };

// tidewire::plugin::SinkErrorKind
use tidewire::plugin::SinkErrorKind as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::SinkErrorKind>) -> PhantomData<SinkErrorKind> { it } };

// tidewire::plugin::SinkInstance
use tidewire::plugin::SinkInstance as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::SinkInstance>) -> PhantomData<SinkInstance> { it } };

// tidewire::plugin::SinkName
use tidewire::plugin::SinkName as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::SinkName>) -> PhantomData<SinkName> { it } };

// tidewire::plugin::SinkOwner
use tidewire::plugin::SinkOwner as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::SinkOwner>) -> PhantomData<SinkOwner> { it } };

// tidewire::plugin::SinkProgress
use tidewire::plugin::SinkProgress as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::SinkProgress>) -> PhantomData<SinkProgress> { it } };

// tidewire::plugin::SinkSettings
use tidewire::plugin::SinkSettings as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::SinkSettings>) -> PhantomData<SinkSettings> { it } };

// tidewire::plugin::SinkTenure
use tidewire::plugin::SinkTenure as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::SinkTenure>) -> PhantomData<SinkTenure> { it } };

// tidewire::plugin::SnapshotPosition
use tidewire::plugin::SnapshotPosition as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::SnapshotPosition>) -> PhantomData<SnapshotPosition> { it } };

// tidewire::plugin::Source
use tidewire::plugin::Source as _;
const _: () = { fn has<This: tidewire_source::Source>() {} fn same<This: tidewire::plugin::Source>() { has::<This>() } };

// tidewire::plugin::SourceBatch
use tidewire::plugin::SourceBatch as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::SourceBatch>) -> PhantomData<SourceBatch> { it } };

// tidewire::plugin::SourceContext
use tidewire::plugin::SourceContext as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::SourceContext>) -> PhantomData<SourceContext> { it } };

// tidewire::plugin::SourceError
use tidewire::plugin::SourceError as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::SourceError>) -> PhantomData<SourceError> { it } };

// tidewire::plugin::SourceErrorKind
use tidewire::plugin::SourceErrorKind as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::SourceErrorKind>) -> PhantomData<SourceErrorKind> { it } };

// tidewire::plugin::SourceLag
use tidewire::plugin::SourceLag as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::SourceLag>) -> PhantomData<SourceLag> { it } };

// tidewire::plugin::SourcePhase
use tidewire::plugin::SourcePhase as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::SourcePhase>) -> PhantomData<SourcePhase> { it } };

// tidewire::plugin::SourceReporter
use tidewire::plugin::SourceReporter as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::SourceReporter>) -> PhantomData<SourceReporter> { it } };

// tidewire::plugin::SourceSettings
use tidewire::plugin::SourceSettings as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::SourceSettings>) -> PhantomData<SourceSettings> { it } };

// tidewire::plugin::Standing
use tidewire::plugin::Standing as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::Standing>) -> PhantomData<Standing> { it } };

// tidewire::plugin::StateRow
use tidewire::plugin::StateRow as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::StateRow>) -> PhantomData<StateRow> { it } };

// tidewire::plugin::StateRows
use tidewire::plugin::StateRows as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::StateRows>) -> PhantomData<StateRows> { it } };

// tidewire::plugin::StatefulSink
use tidewire::plugin::StatefulSink as _;
const _: () = { fn has<This: StatefulSink>() {} fn same<This: tidewire::plugin::StatefulSink>() { has::<This>() } };

// tidewire::plugin::StorageError
use tidewire::plugin::StorageError as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::StorageError>) -> PhantomData<StorageError> { it } };

// tidewire::plugin::StorageErrorKind
use tidewire::plugin::StorageErrorKind as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::StorageErrorKind>) -> PhantomData<StorageErrorKind> { it } };

// tidewire::plugin::StorageOutcome
use tidewire::plugin::StorageOutcome as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::StorageOutcome>) -> PhantomData<StorageOutcome> { it } };

// tidewire::plugin::Store
use tidewire::plugin::Store as _;
const _: () = { fn has<This: Store>() {} fn same<This: tidewire::plugin::Store>() { has::<This>() } };

// tidewire::plugin::StoreError
use tidewire::plugin::StoreError as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::StoreError>) -> PhantomData<StoreError> { it } };

// tidewire::plugin::StoreErrorKind
use tidewire::plugin::StoreErrorKind as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::StoreErrorKind>) -> PhantomData<StoreErrorKind> { it } };

// tidewire::plugin::StoredPosition
use tidewire::plugin::StoredPosition as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::StoredPosition>) -> PhantomData<StoredPosition> { it } };

// tidewire::plugin::StoredValue
use tidewire::plugin::StoredValue as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::StoredValue>) -> PhantomData<StoredValue> { it } };

// tidewire::plugin::StreamLinks
use tidewire::plugin::StreamLinks as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::StreamLinks>) -> PhantomData<StreamLinks> { it } };

// tidewire::plugin::Swapped
use tidewire::plugin::Swapped as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::Swapped>) -> PhantomData<Swapped> { it } };

// tidewire::plugin::Tag
use tidewire::plugin::Tag as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::Tag>) -> PhantomData<Tag> { it } };

// tidewire::plugin::Tasks
use tidewire::plugin::Tasks as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::Tasks>) -> PhantomData<Tasks> { it } };

// tidewire::plugin::Threads
use tidewire::plugin::Threads as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::Threads>) -> PhantomData<Threads> { it } };

// tidewire::plugin::Transport
use tidewire::plugin::Transport as _;
const _: () = { fn has<This: Transport>() {} fn same<This: tidewire::plugin::Transport>() { has::<This>() } };

// tidewire::plugin::TreeFeature
use tidewire::plugin::TreeFeature as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::TreeFeature>) -> PhantomData<TreeFeature> { it } };

// tidewire::plugin::TreeFile
use tidewire::plugin::TreeFile as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::TreeFile>) -> PhantomData<TreeFile> { it } };

// tidewire::plugin::TreeIdentity
use tidewire::plugin::TreeIdentity as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::TreeIdentity>) -> PhantomData<TreeIdentity> { it } };

// tidewire::plugin::TreeName
use tidewire::plugin::TreeName as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::TreeName>) -> PhantomData<TreeName> { it } };

// tidewire::plugin::Visitor
use tidewire::plugin::Visitor as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::Visitor>) -> PhantomData<Visitor> { it } };

// tidewire::plugin::WalStorage
use tidewire::plugin::WalStorage as _;
const _: () = { fn has<This: WalStorage>() {} fn same<This: tidewire::plugin::WalStorage>() { has::<This>() } };

// tidewire::plugin::WallClock
use tidewire::plugin::WallClock as _;
const _: () = { fn has<This: WallClock>() {} fn same<This: tidewire::plugin::WallClock>() { has::<This>() } };

// tidewire::plugin::Watermark
use tidewire::plugin::Watermark as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::Watermark>) -> PhantomData<Watermark> { it } };

// tidewire::plugin::Watermarks
use tidewire::plugin::Watermarks as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::Watermarks>) -> PhantomData<Watermarks> { it } };
use tidewire::plugin::async_trait as _;

// tidewire::plugin::extend_timeout
use tidewire::plugin::extend_timeout as _;
const _: () = { fn extend_timeout(timeout: Duration, round_trip: Duration) -> Duration { tidewire::plugin::extend_timeout(timeout, round_trip) } };
use tidewire::plugin::record as _;

// tidewire::plugin::record::Block
use tidewire::plugin::record::Block as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::record::Block>) -> PhantomData<Block> { it } };

// tidewire::plugin::record::BlockBuilder
use tidewire::plugin::record::BlockBuilder as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::record::BlockBuilder>) -> PhantomData<BlockBuilder> { it } };

// tidewire::plugin::record::Checked
use tidewire::plugin::record::Checked as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::record::Checked>) -> PhantomData<Checked> { it } };

// tidewire::plugin::record::Coverage
use tidewire::plugin::record::Coverage as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::record::Coverage>) -> PhantomData<Coverage> { it } };

// tidewire::plugin::record::CrossTree
use tidewire::plugin::record::CrossTree as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::record::CrossTree>) -> PhantomData<CrossTree> { it } };
#[cfg(feature = "test-util")] use tidewire::plugin::record::DECODERS as _;
use tidewire::plugin::record::FILTERED_RECORD_BYTES as _;
use tidewire::plugin::record::FRAME_BYTES as _;

// tidewire::plugin::record::FormatError
use tidewire::plugin::record::FormatError as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::record::FormatError>) -> PhantomData<FormatError> { it } };

// tidewire::plugin::record::Frame
use tidewire::plugin::record::Frame as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::record::Frame>) -> PhantomData<tidewire_core::record::Frame> { it } };

// tidewire::plugin::record::FramedBlock
use tidewire::plugin::record::FramedBlock as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::record::FramedBlock>) -> PhantomData<FramedBlock> { it } };

// tidewire::plugin::record::Group
use tidewire::plugin::record::Group as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::record::Group>) -> PhantomData<Group> { it } };

// tidewire::plugin::record::Interest
use tidewire::plugin::record::Interest as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::record::Interest>) -> PhantomData<Interest> { it } };

// tidewire::plugin::record::InterestError
use tidewire::plugin::record::InterestError as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::record::InterestError>) -> PhantomData<InterestError> { it } };

// tidewire::plugin::record::Kept
use tidewire::plugin::record::Kept as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::record::Kept>) -> PhantomData<Kept> { it } };

// tidewire::plugin::record::Kind
use tidewire::plugin::record::Kind as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::record::Kind>) -> PhantomData<Kind> { it } };

// tidewire::plugin::record::MergeMode
use tidewire::plugin::record::MergeMode as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::record::MergeMode>) -> PhantomData<MergeMode> { it } };

// tidewire::plugin::record::Mutation
use tidewire::plugin::record::Mutation as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::record::Mutation>) -> PhantomData<Mutation> { it } };

// tidewire::plugin::record::PartitionRun
use tidewire::plugin::record::PartitionRun as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::record::PartitionRun>) -> PhantomData<PartitionRun> { it } };
use tidewire::plugin::record::RECORD_HEADER_BYTES as _;

// tidewire::plugin::record::ReadyGroup
use tidewire::plugin::record::ReadyGroup as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::record::ReadyGroup>) -> PhantomData<ReadyGroup> { it } };

// tidewire::plugin::record::RecordView
use tidewire::plugin::record::RecordView as _;
const _: () = { fn same<'a>(it: PhantomData<tidewire::plugin::record::RecordView<'a>>) -> PhantomData<RecordView<'a>> { it } };

// tidewire::plugin::record::Records
use tidewire::plugin::record::Records as _;
const _: () = { fn same<'a>(it: PhantomData<tidewire::plugin::record::Records<'a>>) -> PhantomData<Records<'a>> { it } };

// tidewire::plugin::record::Runs
use tidewire::plugin::record::Runs as _;
const _: () = { fn same<'a>(it: PhantomData<tidewire::plugin::record::Runs<'a>>) -> PhantomData<Runs<'a>> { it } };

// tidewire::plugin::record::TreeTags
use tidewire::plugin::record::TreeTags as _;
const _: () = { fn same<'a>(it: PhantomData<tidewire::plugin::record::TreeTags<'a>>) -> PhantomData<TreeTags<'a>> { it } };

// tidewire::plugin::record::checksum
use tidewire::plugin::record::checksum as _;
const _: () = { fn checksum(seed: u64, parts: &[&[u8]]) -> u32 { tidewire::plugin::record::checksum(seed, parts) } };
#[cfg(feature = "test-util")] use tidewire::plugin::testing as _;

// tidewire::plugin::testing::CrashImages
#[cfg(feature = "test-util")] use tidewire::plugin::testing::CrashImages as _;
#[cfg(feature = "test-util")] const _: () = { fn same<T>(it: PhantomData<tidewire::plugin::testing::CrashImages<T>>) -> PhantomData<CrashImages<T>> { it } };

// tidewire::plugin::testing::CuttableTransport
#[cfg(feature = "test-util")] use tidewire::plugin::testing::CuttableTransport as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::CuttableTransport>) -> PhantomData<CuttableTransport> { it } };

// tidewire::plugin::testing::DeliveredChange
#[cfg(feature = "test-util")] use tidewire::plugin::testing::DeliveredChange as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::DeliveredChange>) -> PhantomData<DeliveredChange> { it } };

// tidewire::plugin::testing::DestinationCopy
#[cfg(feature = "test-util")] use tidewire::plugin::testing::DestinationCopy as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::DestinationCopy>) -> PhantomData<DestinationCopy> { it } };

// tidewire::plugin::testing::DiskFaults
#[cfg(feature = "test-util")] use tidewire::plugin::testing::DiskFaults as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::DiskFaults>) -> PhantomData<DiskFaults> { it } };

// tidewire::plugin::testing::DiskOperation
#[cfg(feature = "test-util")] use tidewire::plugin::testing::DiskOperation as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::DiskOperation>) -> PhantomData<DiskOperation> { it } };

// tidewire::plugin::testing::ExactlyOnceRig
#[cfg(feature = "test-util")] use tidewire::plugin::testing::ExactlyOnceRig as _;
#[cfg(feature = "test-util")] const _: () = { fn has<This: ExactlyOnceRig>() {} fn same<This: tidewire::plugin::testing::ExactlyOnceRig>() { has::<This>() } };

// tidewire::plugin::testing::Fault
#[cfg(feature = "test-util")] use tidewire::plugin::testing::Fault as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::Fault>) -> PhantomData<Fault> { it } };

// tidewire::plugin::testing::FaultRates
#[cfg(feature = "test-util")] use tidewire::plugin::testing::FaultRates as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::FaultRates>) -> PhantomData<FaultRates> { it } };

// tidewire::plugin::testing::FaultyDisk
#[cfg(feature = "test-util")] use tidewire::plugin::testing::FaultyDisk as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::FaultyDisk>) -> PhantomData<FaultyDisk> { it } };

// tidewire::plugin::testing::FaultyMeta
#[cfg(feature = "test-util")] use tidewire::plugin::testing::FaultyMeta as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::FaultyMeta>) -> PhantomData<FaultyMeta> { it } };

// tidewire::plugin::testing::FaultySink
#[cfg(feature = "test-util")] use tidewire::plugin::testing::FaultySink as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::FaultySink>) -> PhantomData<FaultySink> { it } };

// tidewire::plugin::testing::FaultySource
#[cfg(feature = "test-util")] use tidewire::plugin::testing::FaultySource as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::FaultySource>) -> PhantomData<FaultySource> { it } };

// tidewire::plugin::testing::FaultyStorage
#[cfg(feature = "test-util")] use tidewire::plugin::testing::FaultyStorage as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::FaultyStorage>) -> PhantomData<FaultyStorage> { it } };

// tidewire::plugin::testing::FaultyStore
#[cfg(feature = "test-util")] use tidewire::plugin::testing::FaultyStore as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::FaultyStore>) -> PhantomData<FaultyStore> { it } };

// tidewire::plugin::testing::Listing
#[cfg(feature = "test-util")] use tidewire::plugin::testing::Listing as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::Listing>) -> PhantomData<Listing> { it } };

// tidewire::plugin::testing::LogSourceSubject
#[cfg(feature = "test-util")] use tidewire::plugin::testing::LogSourceSubject as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::LogSourceSubject>) -> PhantomData<LogSourceSubject> { it } };

// tidewire::plugin::testing::MailboxFaults
#[cfg(feature = "test-util")] use tidewire::plugin::testing::MailboxFaults as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::MailboxFaults>) -> PhantomData<MailboxFaults> { it } };

// tidewire::plugin::testing::MediumFaults
#[cfg(feature = "test-util")] use tidewire::plugin::testing::MediumFaults as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::MediumFaults>) -> PhantomData<MediumFaults> { it } };

// tidewire::plugin::testing::MemDestination
#[cfg(feature = "test-util")] use tidewire::plugin::testing::MemDestination as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::MemDestination>) -> PhantomData<MemDestination> { it } };

// tidewire::plugin::testing::MemDisk
#[cfg(feature = "test-util")] use tidewire::plugin::testing::MemDisk as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::MemDisk>) -> PhantomData<MemDisk> { it } };

// tidewire::plugin::testing::MemFeed
#[cfg(feature = "test-util")] use tidewire::plugin::testing::MemFeed as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::MemFeed>) -> PhantomData<MemFeed> { it } };

// tidewire::plugin::testing::MemMailbox
#[cfg(feature = "test-util")] use tidewire::plugin::testing::MemMailbox as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::MemMailbox>) -> PhantomData<MemMailbox> { it } };

// tidewire::plugin::testing::MemMedium
#[cfg(feature = "test-util")] use tidewire::plugin::testing::MemMedium as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::MemMedium>) -> PhantomData<MemMedium> { it } };

// tidewire::plugin::testing::MemMeta
#[cfg(feature = "test-util")] use tidewire::plugin::testing::MemMeta as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::MemMeta>) -> PhantomData<MemMeta> { it } };

// tidewire::plugin::testing::MemNetwork
#[cfg(feature = "test-util")] use tidewire::plugin::testing::MemNetwork as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::MemNetwork>) -> PhantomData<MemNetwork> { it } };

// tidewire::plugin::testing::MemSink
#[cfg(feature = "test-util")] use tidewire::plugin::testing::MemSink as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::MemSink>) -> PhantomData<MemSink> { it } };

// tidewire::plugin::testing::MemSource
#[cfg(feature = "test-util")] use tidewire::plugin::testing::MemSource as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::MemSource>) -> PhantomData<MemSource> { it } };

// tidewire::plugin::testing::MemStorage
#[cfg(feature = "test-util")] use tidewire::plugin::testing::MemStorage as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::MemStorage>) -> PhantomData<MemStorage> { it } };

// tidewire::plugin::testing::MemStore
#[cfg(feature = "test-util")] use tidewire::plugin::testing::MemStore as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::MemStore>) -> PhantomData<MemStore> { it } };

// tidewire::plugin::testing::MemTransport
#[cfg(feature = "test-util")] use tidewire::plugin::testing::MemTransport as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::MemTransport>) -> PhantomData<MemTransport> { it } };

// tidewire::plugin::testing::MemoryUpstream
#[cfg(feature = "test-util")] use tidewire::plugin::testing::MemoryUpstream as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::MemoryUpstream>) -> PhantomData<MemoryUpstream> { it } };

// tidewire::plugin::testing::RequestCounts
#[cfg(feature = "test-util")] use tidewire::plugin::testing::RequestCounts as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::RequestCounts>) -> PhantomData<RequestCounts> { it } };

// tidewire::plugin::testing::RequestKind
#[cfg(feature = "test-util")] use tidewire::plugin::testing::RequestKind as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::RequestKind>) -> PhantomData<RequestKind> { it } };

// tidewire::plugin::testing::Sides
#[cfg(feature = "test-util")] use tidewire::plugin::testing::Sides as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::Sides>) -> PhantomData<Sides> { it } };

// tidewire::plugin::testing::SinkCall
#[cfg(feature = "test-util")] use tidewire::plugin::testing::SinkCall as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::SinkCall>) -> PhantomData<SinkCall> { it } };

// tidewire::plugin::testing::SinkFault
#[cfg(feature = "test-util")] use tidewire::plugin::testing::SinkFault as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::SinkFault>) -> PhantomData<SinkFault> { it } };

// tidewire::plugin::testing::SinkFaults
#[cfg(feature = "test-util")] use tidewire::plugin::testing::SinkFaults as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::SinkFaults>) -> PhantomData<SinkFaults> { it } };

// tidewire::plugin::testing::SinkRig
#[cfg(feature = "test-util")] use tidewire::plugin::testing::SinkRig as _;
#[cfg(feature = "test-util")] const _: () = { fn has<This: SinkRig>() {} fn same<This: tidewire::plugin::testing::SinkRig>() { has::<This>() } };

// tidewire::plugin::testing::SourceFixture
#[cfg(feature = "test-util")] use tidewire::plugin::testing::SourceFixture as _;
#[cfg(feature = "test-util")] const _: () = { fn has<This: SourceFixture>() {} fn same<This: tidewire::plugin::testing::SourceFixture>() { has::<This>() } };

// tidewire::plugin::testing::SourceHandle
#[cfg(feature = "test-util")] use tidewire::plugin::testing::SourceHandle as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::SourceHandle>) -> PhantomData<SourceHandle> { it } };

// tidewire::plugin::testing::SourceOwner
#[cfg(feature = "test-util")] use tidewire::plugin::testing::SourceOwner as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::SourceOwner>) -> PhantomData<SourceOwner> { it } };

// tidewire::plugin::testing::SourceReport
#[cfg(feature = "test-util")] use tidewire::plugin::testing::SourceReport as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::SourceReport>) -> PhantomData<SourceReport> { it } };

// tidewire::plugin::testing::SourceRig
#[cfg(feature = "test-util")] use tidewire::plugin::testing::SourceRig as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::SourceRig>) -> PhantomData<SourceRig> { it } };

// tidewire::plugin::testing::SourceState
#[cfg(feature = "test-util")] use tidewire::plugin::testing::SourceState as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::SourceState>) -> PhantomData<SourceState> { it } };

// tidewire::plugin::testing::StoreFaults
#[cfg(feature = "test-util")] use tidewire::plugin::testing::StoreFaults as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::StoreFaults>) -> PhantomData<StoreFaults> { it } };

// tidewire::plugin::testing::TransactionalDestination
#[cfg(feature = "test-util")] use tidewire::plugin::testing::TransactionalDestination as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::TransactionalDestination>) -> PhantomData<TransactionalDestination> { it } };

// tidewire::plugin::testing::TransactionalSink
#[cfg(feature = "test-util")] use tidewire::plugin::testing::TransactionalSink as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::TransactionalSink>) -> PhantomData<TransactionalSink> { it } };

// tidewire::plugin::testing::TransportSuite
#[cfg(feature = "test-util")] use tidewire::plugin::testing::TransportSuite as _;
#[cfg(feature = "test-util")] const _: () = { fn same<'a>(it: PhantomData<tidewire::plugin::testing::TransportSuite<'a>>) -> PhantomData<TransportSuite<'a>> { it } };

// tidewire::plugin::testing::WalCall
#[cfg(feature = "test-util")] use tidewire::plugin::testing::WalCall as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::WalCall>) -> PhantomData<WalCall> { it } };

// tidewire::plugin::testing::WalFault
#[cfg(feature = "test-util")] use tidewire::plugin::testing::WalFault as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::WalFault>) -> PhantomData<WalFault> { it } };

// tidewire::plugin::testing::WalFaults
#[cfg(feature = "test-util")] use tidewire::plugin::testing::WalFaults as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::WalFaults>) -> PhantomData<WalFaults> { it } };

// tidewire::plugin::testing::WalSubject
#[cfg(feature = "test-util")] use tidewire::plugin::testing::WalSubject as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::plugin::testing::WalSubject>) -> PhantomData<WalSubject> { it } };

// tidewire::plugin::testing::disk_conformance
#[cfg(feature = "test-util")] use tidewire::plugin::testing::disk_conformance as _;
#[cfg(feature = "test-util")] const _: () = { fn conformance(make: impl Fn() -> (Arc<dyn Disk>, PathBuf)) { tidewire::plugin::testing::disk_conformance(make) } };

// tidewire::plugin::testing::log_source_conformance
#[cfg(feature = "test-util")] use tidewire::plugin::testing::log_source_conformance as _;
#[cfg(feature = "test-util")] const _: () = { async fn log_source_conformance(make: impl AsyncFn() -> LogSourceSubject) { tidewire::plugin::testing::log_source_conformance(make).await } };

// tidewire::plugin::testing::mailbox_conformance
#[cfg(feature = "test-util")] use tidewire::plugin::testing::mailbox_conformance as _;
#[cfg(feature = "test-util")] const _: () = { fn mailbox_conformance<M: Mailbox + Send + Sync>(open: impl FnMut() -> M + Send + Sync) { crate::sent(tidewire::plugin::testing::mailbox_conformance::<M>(open)) } };

// tidewire::plugin::testing::meta_conformance
#[cfg(feature = "test-util")] use tidewire::plugin::testing::meta_conformance as _;
#[cfg(feature = "test-util")] const _: () = { async fn conformance(make: impl AsyncFn() -> Arc<dyn MetaStore>) { tidewire::plugin::testing::meta_conformance(make).await } };

// tidewire::plugin::testing::sink_conformance
#[cfg(feature = "test-util")] use tidewire::plugin::testing::sink_conformance as _;
#[cfg(feature = "test-util")] const _: () = { async fn conformance(make: impl AsyncFn() -> Box<dyn SinkRig>) { tidewire::plugin::testing::sink_conformance(make).await } };

// tidewire::plugin::testing::sink_exactly_once
#[cfg(feature = "test-util")] use tidewire::plugin::testing::sink_exactly_once as _;
#[cfg(feature = "test-util")] const _: () = { async fn exactly_once(make: impl AsyncFn() -> Box<dyn ExactlyOnceRig>) { tidewire::plugin::testing::sink_exactly_once(make).await } };

// tidewire::plugin::testing::sink_range_deletes
#[cfg(feature = "test-util")] use tidewire::plugin::testing::sink_range_deletes as _;
#[cfg(feature = "test-util")] const _: () = { async fn range_deletes(make: impl AsyncFn() -> Box<dyn SinkRig>) { tidewire::plugin::testing::sink_range_deletes(make).await } };

// tidewire::plugin::testing::source_conformance
#[cfg(feature = "test-util")] use tidewire::plugin::testing::source_conformance as _;
#[cfg(feature = "test-util")] const _: () = { fn check_source(fixture: impl SourceFixture + Send + Sync) { crate::sent(tidewire::plugin::testing::source_conformance(fixture)) } };

// tidewire::plugin::testing::store_conformance
#[cfg(feature = "test-util")] use tidewire::plugin::testing::store_conformance as _;
#[cfg(feature = "test-util")] const _: () = { fn store_conformance(store: &dyn Store) { crate::sent(tidewire::plugin::testing::store_conformance(store)) } };

// tidewire::plugin::testing::transport_conformance
#[cfg(feature = "test-util")] use tidewire::plugin::testing::transport_conformance as _;
#[cfg(feature = "test-util")] const _: () = { fn run(sides: impl Fn() -> Sides + Send + Sync) { crate::sent(tidewire::plugin::testing::transport_conformance(sides)) } };

// tidewire::plugin::testing::wal_conformance
#[cfg(feature = "test-util")] use tidewire::plugin::testing::wal_conformance as _;
#[cfg(feature = "test-util")] const _: () = { async fn conformance(make: impl AsyncFn() -> WalSubject) { tidewire::plugin::testing::wal_conformance(make).await } };
use tidewire::plugin::wire as _;
use tidewire::plugin::wire::APPEND_PARTS as _;

// tidewire::plugin::wire::Ack
use tidewire::plugin::wire::Ack as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::Ack>) -> PhantomData<Ack> { it } };

// tidewire::plugin::wire::AppendAnswer
use tidewire::plugin::wire::AppendAnswer as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::AppendAnswer>) -> PhantomData<AppendAnswer> { it } };

// tidewire::plugin::wire::AppendRequest
use tidewire::plugin::wire::AppendRequest as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::AppendRequest>) -> PhantomData<AppendRequest> { it } };
use tidewire::plugin::wire::CONSUMERS as _;
use tidewire::plugin::wire::CONSUMERS_2 as _;
use tidewire::plugin::wire::CROSS_TREE as _;
use tidewire::plugin::wire::DEADLINES as _;

// tidewire::plugin::wire::DeletedKeys
use tidewire::plugin::wire::DeletedKeys as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::DeletedKeys>) -> PhantomData<tidewire_core::transport::wire::DeletedKeys> { it } };

// tidewire::plugin::wire::DigestRequest
use tidewire::plugin::wire::DigestRequest as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::DigestRequest>) -> PhantomData<DigestRequest> { it } };

// tidewire::plugin::wire::EntryVersion
use tidewire::plugin::wire::EntryVersion as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::EntryVersion>) -> PhantomData<EntryVersion> { it } };

// tidewire::plugin::wire::ForwardedOrigin
use tidewire::plugin::wire::ForwardedOrigin as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::ForwardedOrigin>) -> PhantomData<ForwardedOrigin> { it } };

// tidewire::plugin::wire::Frame
use tidewire::plugin::wire::Frame as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::Frame>) -> PhantomData<tidewire_core::transport::wire::Frame> { it } };

// tidewire::plugin::wire::Goodbye
use tidewire::plugin::wire::Goodbye as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::Goodbye>) -> PhantomData<Goodbye> { it } };
use tidewire::plugin::wire::HOLDINGS as _;

// tidewire::plugin::wire::Heartbeat
use tidewire::plugin::wire::Heartbeat as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::Heartbeat>) -> PhantomData<Heartbeat> { it } };

// tidewire::plugin::wire::Hello
use tidewire::plugin::wire::Hello as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::Hello>) -> PhantomData<Hello> { it } };

// tidewire::plugin::wire::Holdings
use tidewire::plugin::wire::Holdings as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::Holdings>) -> PhantomData<Holdings> { it } };
use tidewire::plugin::wire::LEVELLING as _;
use tidewire::plugin::wire::LONG_MEMBERS as _;

// tidewire::plugin::wire::LinkReport
use tidewire::plugin::wire::LinkReport as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::LinkReport>) -> PhantomData<LinkReport> { it } };

// tidewire::plugin::wire::LinkReports
use tidewire::plugin::wire::LinkReports as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::LinkReports>) -> PhantomData<LinkReports> { it } };
use tidewire::plugin::wire::MERGE as _;

// tidewire::plugin::wire::OriginHlc
use tidewire::plugin::wire::OriginHlc as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::OriginHlc>) -> PhantomData<OriginHlc> { it } };

// tidewire::plugin::wire::OriginHolding
use tidewire::plugin::wire::OriginHolding as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::OriginHolding>) -> PhantomData<OriginHolding> { it } };

// tidewire::plugin::wire::OriginRefusal
use tidewire::plugin::wire::OriginRefusal as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::OriginRefusal>) -> PhantomData<OriginRefusal> { it } };

// tidewire::plugin::wire::OriginWatermarks
use tidewire::plugin::wire::OriginWatermarks as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::OriginWatermarks>) -> PhantomData<OriginWatermarks> { it } };
use tidewire::plugin::wire::PARTIAL as _;

// tidewire::plugin::wire::PackedGroups
use tidewire::plugin::wire::PackedGroups as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::PackedGroups>) -> PhantomData<PackedGroups> { it } };

// tidewire::plugin::wire::Page
use tidewire::plugin::wire::Page as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::Page>) -> PhantomData<tidewire_core::transport::wire::Page> { it } };

// tidewire::plugin::wire::PageGroup
use tidewire::plugin::wire::PageGroup as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::PageGroup>) -> PhantomData<tidewire_core::transport::wire::PageGroup> { it } };

// tidewire::plugin::wire::PageRefusal
use tidewire::plugin::wire::PageRefusal as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::PageRefusal>) -> PhantomData<PageRefusal> { it } };

// tidewire::plugin::wire::PartitionMark
use tidewire::plugin::wire::PartitionMark as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::PartitionMark>) -> PhantomData<PartitionMark> { it } };

// tidewire::plugin::wire::PartitionWatermark
use tidewire::plugin::wire::PartitionWatermark as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::PartitionWatermark>) -> PhantomData<PartitionWatermark> { it } };

// tidewire::plugin::wire::Pause
use tidewire::plugin::wire::Pause as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::Pause>) -> PhantomData<Pause> { it } };
use tidewire::plugin::wire::REDIS_STREAMS as _;
use tidewire::plugin::wire::RELAY as _;
use tidewire::plugin::wire::REPAIR as _;
use tidewire::plugin::wire::REPLICATE as _;
use tidewire::plugin::wire::REPORTS as _;
use tidewire::plugin::wire::RESUME as _;

// tidewire::plugin::wire::RangeDigests
use tidewire::plugin::wire::RangeDigests as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::RangeDigests>) -> PhantomData<RangeDigests> { it } };

// tidewire::plugin::wire::RangeEntries
use tidewire::plugin::wire::RangeEntries as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::RangeEntries>) -> PhantomData<RangeEntries> { it } };

// tidewire::plugin::wire::Refusal
use tidewire::plugin::wire::Refusal as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::Refusal>) -> PhantomData<Refusal> { it } };

// tidewire::plugin::wire::ReportAttachment
use tidewire::plugin::wire::ReportAttachment as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::ReportAttachment>) -> PhantomData<ReportAttachment> { it } };

// tidewire::plugin::wire::Reports
use tidewire::plugin::wire::Reports as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::Reports>) -> PhantomData<Reports> { it } };

// tidewire::plugin::wire::RetirementBulletin
use tidewire::plugin::wire::RetirementBulletin as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::RetirementBulletin>) -> PhantomData<RetirementBulletin> { it } };

// tidewire::plugin::wire::RetirementNotice
use tidewire::plugin::wire::RetirementNotice as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::RetirementNotice>) -> PhantomData<RetirementNotice> { it } };

// tidewire::plugin::wire::RetirementStanding
use tidewire::plugin::wire::RetirementStanding as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::RetirementStanding>) -> PhantomData<RetirementStanding> { it } };
use tidewire::plugin::wire::SERVICE as _;
use tidewire::plugin::wire::STREAMS as _;

// tidewire::plugin::wire::SiteReport
use tidewire::plugin::wire::SiteReport as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::SiteReport>) -> PhantomData<tidewire_core::transport::wire::SiteReport> { it } };

// tidewire::plugin::wire::SnapshotBegin
use tidewire::plugin::wire::SnapshotBegin as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::SnapshotBegin>) -> PhantomData<SnapshotBegin> { it } };

// tidewire::plugin::wire::SnapshotChunk
use tidewire::plugin::wire::SnapshotChunk as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::SnapshotChunk>) -> PhantomData<SnapshotChunk> { it } };

// tidewire::plugin::wire::SnapshotEnd
use tidewire::plugin::wire::SnapshotEnd as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::SnapshotEnd>) -> PhantomData<SnapshotEnd> { it } };

// tidewire::plugin::wire::SnapshotRequest
use tidewire::plugin::wire::SnapshotRequest as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::SnapshotRequest>) -> PhantomData<SnapshotRequest> { it } };
use tidewire::plugin::wire::VERIFY as _;
use tidewire::plugin::wire::VERIFY_2 as _;

// tidewire::plugin::wire::Welcome
use tidewire::plugin::wire::Welcome as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::Welcome>) -> PhantomData<Welcome> { it } };
use tidewire::plugin::wire::frame as _;

// tidewire::plugin::wire::frame::Body
use tidewire::plugin::wire::frame::Body as _;
const _: () = { fn same(it: PhantomData<tidewire::plugin::wire::frame::Body>) -> PhantomData<Body> { it } };
use tidewire::prelude as _;

// tidewire::prelude::Batch
use tidewire::prelude::Batch as _;
const _: () = { fn same(it: PhantomData<tidewire::prelude::Batch>) -> PhantomData<tidewire_core::tree::Batch> { it } };

// tidewire::prelude::BoxError
use tidewire::prelude::BoxError as _;
const _: () = { fn same(it: PhantomData<tidewire::prelude::BoxError>) -> PhantomData<BoxError> { it } };
use tidewire::prelude::Bytes as _;

// tidewire::prelude::Cluster
use tidewire::prelude::Cluster as _;
const _: () = { fn same(it: PhantomData<tidewire::prelude::Cluster>) -> PhantomData<Cluster> { it } };

// tidewire::prelude::ClusterConfig
use tidewire::prelude::ClusterConfig as _;
const _: () = { fn same(it: PhantomData<tidewire::prelude::ClusterConfig>) -> PhantomData<ClusterConfig> { it } };

// tidewire::prelude::Condition
use tidewire::prelude::Condition as _;
const _: () = { fn same(it: PhantomData<tidewire::prelude::Condition>) -> PhantomData<Condition> { it } };
use tidewire::prelude::Destination as _;

// tidewire::prelude::Effects
use tidewire::prelude::Effects as _;
const _: () = { fn same(it: PhantomData<tidewire::prelude::Effects>) -> PhantomData<Effects> { it } };

// tidewire::prelude::Feed
use tidewire::prelude::Feed as _;
const _: () = { fn same<T>(it: PhantomData<tidewire::prelude::Feed<T>>) -> PhantomData<Feed<T>> { it } };

// tidewire::prelude::Peer
use tidewire::prelude::Peer as _;
const _: () = { fn same(it: PhantomData<tidewire::prelude::Peer>) -> PhantomData<Peer> { it } };

// tidewire::prelude::ReadPosition
use tidewire::prelude::ReadPosition as _;
const _: () = { fn same(it: PhantomData<tidewire::prelude::ReadPosition>) -> PhantomData<ReadPosition> { it } };

// tidewire::prelude::Source
use tidewire::prelude::Source as _;
const _: () = { fn same(it: PhantomData<tidewire::prelude::Source>) -> PhantomData<tidewire_core::tree::Source> { it } };

// tidewire::prelude::Step
use tidewire::prelude::Step as _;
const _: () = { fn same<T>(it: PhantomData<tidewire::prelude::Step<T>>) -> PhantomData<Step<T>> { it } };

// tidewire::prelude::TestSites
#[cfg(feature = "test-util")] use tidewire::prelude::TestSites as _;
#[cfg(feature = "test-util")] const _: () = { fn same(it: PhantomData<tidewire::prelude::TestSites>) -> PhantomData<TestSites> { it } };

// tidewire::prelude::Token
use tidewire::prelude::Token as _;
const _: () = { fn same(it: PhantomData<tidewire::prelude::Token>) -> PhantomData<Token> { it } };

// tidewire::prelude::Tree
use tidewire::prelude::Tree as _;
const _: () = { fn same(it: PhantomData<tidewire::prelude::Tree>) -> PhantomData<Tree> { it } };

// tidewire::prelude::Typed
use tidewire::prelude::Typed as _;
const _: () = { fn same<T>(it: PhantomData<tidewire::prelude::Typed<T>>) -> PhantomData<Typed<T>> { it } };

// tidewire::prelude::Update
use tidewire::prelude::Update as _;
const _: () = { fn same<T>(it: PhantomData<tidewire::prelude::Update<T>>) -> PhantomData<Update<T>> { it } };

// tidewire::prelude::Version
use tidewire::prelude::Version as _;
const _: () = { fn same(it: PhantomData<tidewire::prelude::Version>) -> PhantomData<Version> { it } };
use tidewire::redis as _;

// tidewire::redis::AccessToken
use tidewire::redis::AccessToken as _;
const _: () = { fn same(it: PhantomData<tidewire::redis::AccessToken>) -> PhantomData<AccessToken> { it } };

// tidewire::redis::RedisConfig
use tidewire::redis::RedisConfig as _;
const _: () = { fn field(it: RedisConfig) { let _: &SocketAddr = &it.address; } };
const _: () = { fn field(it: RedisConfig) { let _: &Vec<String> = &it.databases; } };
const _: () = { fn field(it: RedisConfig) { let _: &String = &it.keyspace_events; } };
const _: () = { fn field(it: RedisConfig) { let _: &Vec<AccessToken> = &it.tokens; } };
const _: () = { fn field(it: RedisConfig) { let _: &Option<Arc<ServerCertificate>> = &it.certificate; } };
const _: () = { fn field(it: RedisConfig) { let _: &usize = &it.max_clients; } };
const _: () = { fn field(it: RedisConfig) { let _: &usize = &it.max_argument_bytes; } };
const _: () = { fn field(it: RedisConfig) { let _: &usize = &it.max_command_bytes; } };
const _: () = { fn field(it: RedisConfig) { let _: &usize = &it.max_buffer_bytes; } };
const _: () = { fn field(it: RedisConfig) { let _: &u64 = &it.max_memory_bytes; } };
const _: () = { fn update(it: RedisConfig) { let _ = RedisConfig { ..it }; } };
const _: () = { fn new(address: SocketAddr, limits: &Limits) -> RedisConfig { <RedisConfig>::new(address, limits) } };

// tidewire::redis::RedisServer
use tidewire::redis::RedisServer as _;
const _: () = { fn start(config: RedisConfig, site: Arc<dyn Site>, tasks: &Tasks) -> Result<RedisServer, tidewire_core::error::Error> { crate::sent(<RedisServer>::start(config, site, tasks)) } };
const _: () = { fn address<'it>(it: &'it RedisServer) -> SocketAddr { <RedisServer>::address(it) } };

// tidewire::redis::Site
use tidewire::redis::Site as _;
const _: () = { fn has<This: Site>() {} fn same<This: tidewire::redis::Site>() { has::<This>() } };
use tidewire::replication as _;

// tidewire::replication::ClusterId
use tidewire::replication::ClusterId as _;
const _: () = { fn same(it: PhantomData<tidewire::replication::ClusterId>) -> PhantomData<ClusterId> { it } };

// tidewire::replication::Difference
use tidewire::replication::Difference as _;
const _: () = { fn same(it: PhantomData<tidewire::replication::Difference>) -> PhantomData<Difference> { it } };

// tidewire::replication::Digest
use tidewire::replication::Digest as _;
const _: () = { fn same(it: PhantomData<tidewire::replication::Digest>) -> PhantomData<Digest> { it } };

// tidewire::replication::Dot
use tidewire::replication::Dot as _;
const _: () = { fn same(it: PhantomData<tidewire::replication::Dot>) -> PhantomData<Dot> { it } };

// tidewire::replication::Hlc
use tidewire::replication::Hlc as _;
const _: () = { fn same(it: PhantomData<tidewire::replication::Hlc>) -> PhantomData<Hlc> { it } };

// tidewire::replication::Interest
use tidewire::replication::Interest as _;
const _: () = { fn same(it: PhantomData<tidewire::replication::Interest>) -> PhantomData<Interest> { it } };

// tidewire::replication::InterestError
use tidewire::replication::InterestError as _;
const _: () = { fn same(it: PhantomData<tidewire::replication::InterestError>) -> PhantomData<InterestError> { it } };

// tidewire::replication::KeyDifference
use tidewire::replication::KeyDifference as _;
const _: () = { fn same(it: PhantomData<tidewire::replication::KeyDifference>) -> PhantomData<KeyDifference> { it } };

// tidewire::replication::KeyRepair
use tidewire::replication::KeyRepair as _;
const _: () = { fn same(it: PhantomData<tidewire::replication::KeyRepair>) -> PhantomData<KeyRepair> { it } };

// tidewire::replication::Prefer
use tidewire::replication::Prefer as _;
const _: () = { fn same(it: PhantomData<tidewire::replication::Prefer>) -> PhantomData<Prefer> { it } };

// tidewire::replication::RepairOptions
use tidewire::replication::RepairOptions as _;
const _: () = { fn same(it: PhantomData<tidewire::replication::RepairOptions>) -> PhantomData<RepairOptions> { it } };

// tidewire::replication::RepairOutcome
use tidewire::replication::RepairOutcome as _;
const _: () = { fn same(it: PhantomData<tidewire::replication::RepairOutcome>) -> PhantomData<RepairOutcome> { it } };

// tidewire::replication::RepairReport
use tidewire::replication::RepairReport as _;
const _: () = { fn same(it: PhantomData<tidewire::replication::RepairReport>) -> PhantomData<RepairReport> { it } };

// tidewire::replication::TreeHome
use tidewire::replication::TreeHome as _;
const _: () = { fn same(it: PhantomData<tidewire::replication::TreeHome>) -> PhantomData<TreeHome> { it } };

// tidewire::replication::Verified
use tidewire::replication::Verified as _;
const _: () = { fn same(it: PhantomData<tidewire::replication::Verified>) -> PhantomData<Verified> { it } };

// tidewire::replication::VersionVector
use tidewire::replication::VersionVector as _;
const _: () = { fn same(it: PhantomData<tidewire::replication::VersionVector>) -> PhantomData<VersionVector> { it } };
use tidewire::resources as _;
use tidewire::resources::CancellationToken as _;

// tidewire::resources::LimitOverrides
use tidewire::resources::LimitOverrides as _;
const _: () = { fn same(it: PhantomData<tidewire::resources::LimitOverrides>) -> PhantomData<LimitOverrides> { it } };

// tidewire::resources::Limits
use tidewire::resources::Limits as _;
const _: () = { fn same(it: PhantomData<tidewire::resources::Limits>) -> PhantomData<Limits> { it } };

// tidewire::resources::MemoryBound
use tidewire::resources::MemoryBound as _;
const _: () = { fn same(it: PhantomData<tidewire::resources::MemoryBound>) -> PhantomData<MemoryBound> { it } };

// tidewire::resources::ReplayMonitor
use tidewire::resources::ReplayMonitor as _;
const _: () = { fn same(it: PhantomData<tidewire::resources::ReplayMonitor>) -> PhantomData<ReplayMonitor> { it } };

// tidewire::resources::TreeSize
use tidewire::resources::TreeSize as _;
const _: () = { fn same(it: PhantomData<tidewire::resources::TreeSize>) -> PhantomData<TreeSize> { it } };

// tidewire::resources::ValueUsage
use tidewire::resources::ValueUsage as _;
const _: () = { fn same(it: PhantomData<tidewire::resources::ValueUsage>) -> PhantomData<ValueUsage> { it } };
use tidewire::retirement as _;

// tidewire::retirement::NameList
use tidewire::retirement::NameList as _;
const _: () = { fn field(it: NameList) { let _: &u64 = &it.count; } };
const _: () = { fn field(it: NameList) { let _: &Vec<String> = &it.names; } };
const _: () = { fn build(it: NameList) { let _: NameList = NameList { count: crate::any::<u64>(), names: crate::any::<Vec<String>>() }; } };

// tidewire::retirement::RetireOptions
use tidewire::retirement::RetireOptions as _;
const _: () = { fn field(it: RetireOptions) { let _: &Option<String> = &it.heir; } };
const _: () = { fn field(it: RetireOptions) { let _: &bool = &it.dry_run; } };
const _: () = { fn field(it: RetireOptions) { let _: &bool = &it.accept_loss; } };
const _: () = { fn build(it: RetireOptions) { let _: RetireOptions = RetireOptions { heir: crate::any::<Option<String>>(), dry_run: crate::any::<bool>(), accept_loss: crate::any::<bool>() }; } };

// tidewire::retirement::RetiredSite
use tidewire::retirement::RetiredSite as _;
const _: () = { fn field(it: RetiredSite) { let _: &String = &it.id; } };
const _: () = { fn field(it: RetiredSite) { let _: &String = &it.heir; } };
const _: () = { fn field(it: RetiredSite) { let _: &Vec<RetiredTree> = &it.trees; } };
const _: () = { fn build(it: RetiredSite) { let _: RetiredSite = RetiredSite { id: crate::any::<String>(), heir: crate::any::<String>(), trees: crate::any::<Vec<RetiredTree>>() }; } };

// tidewire::retirement::RetiredSiteSummary
use tidewire::retirement::RetiredSiteSummary as _;
const _: () = { fn field(it: RetiredSiteSummary) { let _: &String = &it.id; } };
const _: () = { fn field(it: RetiredSiteSummary) { let _: &String = &it.heir; } };
const _: () = { fn field(it: RetiredSiteSummary) { let _: &Vec<RetiredTreeSummary> = &it.trees; } };

// tidewire::retirement::RetiredTree
use tidewire::retirement::RetiredTree as _;
const _: () = { fn field(it: RetiredTree) { let _: &String = &it.tree; } };
const _: () = { fn field(it: RetiredTree) { let _: &u64 = &it.writes; } };
const _: () = { fn field(it: RetiredTree) { let _: &Option<u64> = &it.last_write_ms; } };
const _: () = { fn field(it: RetiredTree) { let _: &NameList = &it.streams; } };
const _: () = { fn field(it: RetiredTree) { let _: &NameList = &it.consumers; } };
const _: () = { fn field(it: RetiredTree) { let _: &NameList = &it.sinks; } };
const _: () = { fn build(it: RetiredTree) { let _: RetiredTree = RetiredTree { tree: crate::any::<String>(), writes: crate::any::<u64>(), last_write_ms: crate::any::<Option<u64>>(), streams: crate::any::<NameList>(), consumers: crate::any::<NameList>(), sinks: crate::any::<NameList>() }; } };

// tidewire::retirement::RetiredTreeSummary
use tidewire::retirement::RetiredTreeSummary as _;
const _: () = { fn field(it: RetiredTreeSummary) { let _: &String = &it.tree; } };
const _: () = { fn field(it: RetiredTreeSummary) { let _: &u64 = &it.writes; } };
const _: () = { fn field(it: RetiredTreeSummary) { let _: &Option<u64> = &it.last_write_ms; } };
const _: () = { fn field(it: RetiredTreeSummary) { let _: &NameList = &it.streams; } };
const _: () = { fn field(it: RetiredTreeSummary) { let _: &NameList = &it.consumers; } };
const _: () = { fn field(it: RetiredTreeSummary) { let _: &NameList = &it.sinks; } };
const _: () = { fn field(it: RetiredTreeSummary) { let _: &NameList = &it.sources; } };
const _: () = { fn field(it: RetiredTreeSummary) { let _: &NameList = &it.homes; } };
const _: () = { fn moved<'it>(it: &'it RetiredTreeSummary) -> impl Iterator<Item = (&'static str, &'it NameList)> { <RetiredTreeSummary>::moved(it) } };

// tidewire::retirement::RetirementReport
use tidewire::retirement::RetirementReport as _;
const _: () = { fn field(it: RetirementReport) { let _: &RetirementState = &it.state; } };
const _: () = { fn field(it: RetirementReport) { let _: &Vec<RetiredSite> = &it.sites; } };
const _: () = { fn field(it: RetirementReport) { let _: &Vec<String> = &it.obstacles; } };
const _: () = { fn field(it: RetirementReport) { let _: &Vec<String> = &it.warnings; } };
const _: () = { fn build(it: RetirementReport) { let _: RetirementReport = RetirementReport { state: crate::any::<RetirementState>(), sites: crate::any::<Vec<RetiredSite>>(), obstacles: crate::any::<Vec<String>>(), warnings: crate::any::<Vec<String>>() }; } };

// tidewire::retirement::RetirementStage
use tidewire::retirement::RetirementStage as _;
const _: () = { fn exhaustive(it: RetirementStage) { match it { RetirementStage::Announced { .. } => {} RetirementStage::Sealed { .. } => {} RetirementStage::Complete { .. } => {} } } };
const _: () = { fn build(it: RetirementStage) { let _: RetirementStage = RetirementStage::Announced; } };
const _: () = { fn build(it: RetirementStage) { let _: RetirementStage = RetirementStage::Sealed; } };
const _: () = { fn build(it: RetirementStage) { let _: RetirementStage = RetirementStage::Complete; } };

// tidewire::retirement::RetirementState
use tidewire::retirement::RetirementState as _;
const _: () = { fn exhaustive(it: RetirementState) { match it { RetirementState::Planned { .. } => {} RetirementState::InProgress { .. } => {} RetirementState::Blocked { .. } => {} RetirementState::Complete { .. } => {} } } };
const _: () = { fn build(it: RetirementState) { let _: RetirementState = RetirementState::Planned; } };
const _: () = { fn build(it: RetirementState) { let _: RetirementState = RetirementState::InProgress; } };
const _: () = { fn build(it: RetirementState) { let _: RetirementState = RetirementState::Blocked; } };
const _: () = { fn build(it: RetirementState) { let _: RetirementState = RetirementState::Complete; } };

// tidewire::retirement::RetirementStatus
use tidewire::retirement::RetirementStatus as _;
const _: () = { fn field(it: RetirementStatus) { let _: &String = &it.id; } };
const _: () = { fn field(it: RetirementStatus) { let _: &String = &it.by; } };
const _: () = { fn field(it: RetirementStatus) { let _: &String = &it.heir; } };
const _: () = { fn field(it: RetirementStatus) { let _: &RetirementStage = &it.stage; } };
const _: () = { fn build(it: RetirementStatus) { let _: RetirementStatus = RetirementStatus { id: crate::any::<String>(), by: crate::any::<String>(), heir: crate::any::<String>(), stage: crate::any::<RetirementStage>() }; } };

// tidewire::retirement::RetirementSummary
use tidewire::retirement::RetirementSummary as _;
const _: () = { fn field(it: RetirementSummary) { let _: &RetirementState = &it.state; } };
const _: () = { fn field(it: RetirementSummary) { let _: &Vec<RetiredSiteSummary> = &it.sites; } };
const _: () = { fn field(it: RetirementSummary) { let _: &Vec<String> = &it.obstacles; } };
const _: () = { fn field(it: RetirementSummary) { let _: &Vec<String> = &it.warnings; } };

// tidewire::retirement::ReturnMode
use tidewire::retirement::ReturnMode as _;
const _: () = { fn build(it: ReturnMode) { let _: ReturnMode = ReturnMode::DryRun; } };
const _: () = { fn build(it: ReturnMode) { let _: ReturnMode = ReturnMode::Begin; } };
const _: () = { fn build(it: ReturnMode) { let _: ReturnMode = ReturnMode::Continue; } };

// tidewire::retirement::ReturnSummary
use tidewire::retirement::ReturnSummary as _;
const _: () = { fn field(it: ReturnSummary) { let _: &RetirementState = &it.state; } };
const _: () = { fn field(it: ReturnSummary) { let _: &Vec<String> = &it.done; } };
const _: () = { fn field(it: ReturnSummary) { let _: &Vec<String> = &it.planned; } };
const _: () = { fn field(it: ReturnSummary) { let _: &Vec<String> = &it.waiting; } };
const _: () = { fn field(it: ReturnSummary) { let _: &Vec<String> = &it.obstacles; } };
const _: () = { fn field(it: ReturnSummary) { let _: &Vec<String> = &it.warnings; } };

// tidewire::retirement::SealReport
use tidewire::retirement::SealReport as _;
const _: () = { fn field(it: SealReport) { let _: &u64 = &it.freed_bytes; } };
const _: () = { fn field(it: SealReport) { let _: &Vec<String> = &it.unfetched; } };
const _: () = { fn build(it: SealReport) { let _: SealReport = SealReport { freed_bytes: crate::any::<u64>(), unfetched: crate::any::<Vec<String>>() }; } };
use tidewire::site as _;

// tidewire::site::DiscardedSlots
use tidewire::site::DiscardedSlots as _;
const _: () = { fn same(it: PhantomData<tidewire::site::DiscardedSlots>) -> PhantomData<DiscardedSlots> { it } };

// tidewire::site::InitOptions
use tidewire::site::InitOptions as _;
const _: () = { fn field(it: InitOptions) { let _: &bool = &it.prepare; } };
const _: () = { fn field(it: InitOptions) { let _: &bool = &it.from_copy; } };
const _: () = { fn field(it: InitOptions) { let _: &bool = &it.alone; } };
const _: () = { fn build(it: InitOptions) { let _: InitOptions = InitOptions { prepare: crate::any::<bool>(), from_copy: crate::any::<bool>(), alone: crate::any::<bool>() }; } };

// tidewire::site::Latency
use tidewire::site::Latency as _;
const _: () = { fn same(it: PhantomData<tidewire::site::Latency>) -> PhantomData<Latency> { it } };

// tidewire::site::RecoveryOptions
use tidewire::site::RecoveryOptions as _;
const _: () = { fn same(it: PhantomData<tidewire::site::RecoveryOptions>) -> PhantomData<RecoveryOptions> { it } };

// tidewire::site::RecoverySource
use tidewire::site::RecoverySource as _;
const _: () = { fn same(it: PhantomData<tidewire::site::RecoverySource>) -> PhantomData<RecoverySource> { it } };

// tidewire::site::SiteNode
use tidewire::site::SiteNode as _;
const _: () = { fn acquire<'it>(it: &'it SiteNode) -> Result<Cluster, tidewire_core::error::Error> { crate::sent(<SiteNode>::acquire(it)) } };
const _: () = { fn changed<'it>(it: &'it SiteNode) -> impl Future<Output = ()> + Send + use<> { <SiteNode>::changed(it) } };
const _: () = { fn close<'it>(it: &'it SiteNode) { crate::sent(<SiteNode>::close(it)) } };
const _: () = { fn abort<'it>(it: &'it SiteNode) { crate::sent(<SiteNode>::abort(it)) } };
const _: () = { fn role<'it>(it: &'it SiteNode) -> NodeRole { <SiteNode>::role(it) } };
const _: () = { fn owner<'it>(it: &'it SiteNode) -> Option<NodeOwner> { <SiteNode>::owner(it) } };
const _: () = { fn status<'it>(it: &'it SiteNode) -> NodeStatus { <SiteNode>::status(it) } };
const _: () = { fn health<'it>(it: &'it SiteNode) -> Health { <SiteNode>::health(it) } };
const _: () = { fn problems<'it>(it: &'it SiteNode) -> Vec<HealthProblem> { <SiteNode>::problems(it) } };
const _: () = { fn metrics<'it>(it: &'it SiteNode) -> &'it Metrics { <SiteNode>::metrics(it) } };
const _: () = { fn reload<'it>(it: &'it SiteNode, wanted: ClusterConfig) -> Result<Vec<String>, tidewire_core::error::Error> { <SiteNode>::reload(it, wanted) } };

// tidewire::site::SiteRecovery
use tidewire::site::SiteRecovery as _;
const _: () = { fn field(it: SiteRecovery) { let _: &SiteTransfer = &it.transfer; } };
const _: () = { fn field(it: SiteRecovery) { let _: &Option<DiscardedSlots> = &it.discarded; } };
const _: () = { fn field(it: SiteRecovery) { let _: &bool = &it.after_crash; } };

// tidewire::site::SiteTransfer
use tidewire::site::SiteTransfer as _;
const _: () = { fn field(it: SiteTransfer) { let _: &String = &it.location; } };
const _: () = { fn field(it: SiteTransfer) { let _: &Vec<String> = &it.trees; } };
const _: () = { fn field(it: SiteTransfer) { let _: &u64 = &it.total_bytes; } };
const _: () = { fn field(it: SiteTransfer) { let _: &u64 = &it.transferred_bytes; } };
const _: () = { fn build(it: SiteTransfer) { let _: SiteTransfer = SiteTransfer { location: crate::any::<String>(), trees: crate::any::<Vec<String>>(), total_bytes: crate::any::<u64>(), transferred_bytes: crate::any::<u64>() }; } };

// tidewire::site::Store
use tidewire::site::Store as _;
const _: () = { fn has<This: Store>() {} fn same<This: tidewire::site::Store>() { has::<This>() } };

// tidewire::site::StoreError
use tidewire::site::StoreError as _;
const _: () = { fn same(it: PhantomData<tidewire::site::StoreError>) -> PhantomData<StoreError> { it } };

// tidewire::site::StoreErrorKind
use tidewire::site::StoreErrorKind as _;
const _: () = { fn same(it: PhantomData<tidewire::site::StoreErrorKind>) -> PhantomData<StoreErrorKind> { it } };

// tidewire::site::Swapped
use tidewire::site::Swapped as _;
const _: () = { fn same(it: PhantomData<tidewire::site::Swapped>) -> PhantomData<Swapped> { it } };

// tidewire::site::Tag
use tidewire::site::Tag as _;
const _: () = { fn same(it: PhantomData<tidewire::site::Tag>) -> PhantomData<Tag> { it } };
use tidewire::status as _;

// tidewire::status::AbandonedWork
use tidewire::status::AbandonedWork as _;
const _: () = { fn field(it: AbandonedWork) { let _: &u64 = &it.requests; } };
const _: () = { fn field(it: AbandonedWork) { let _: &u64 = &it.connections; } };
const _: () = { fn field(it: AbandonedWork) { let _: &u64 = &it.uncommitted_records; } };
const _: () = { fn field(it: AbandonedWork) { let _: &u64 = &it.unsent_records; } };
const _: () = { fn field(it: AbandonedWork) { let _: &u64 = &it.undelivered_changes; } };

// tidewire::status::BackupStatus
use tidewire::status::BackupStatus as _;
const _: () = { fn field(it: BackupStatus) { let _: &Option<u64> = &it.age_seconds; } };
const _: () = { fn field(it: BackupStatus) { let _: &u64 = &it.failures; } };

// tidewire::status::Bounds
use tidewire::status::Bounds as _;
const _: () = { fn same(it: PhantomData<tidewire::status::Bounds>) -> PhantomData<Bounds> { it } };

// tidewire::status::Cause
use tidewire::status::Cause as _;
const _: () = { fn same(it: PhantomData<tidewire::status::Cause>) -> PhantomData<Cause> { it } };

// tidewire::status::CauseId
use tidewire::status::CauseId as _;
const _: () = { fn same(it: PhantomData<tidewire::status::CauseId>) -> PhantomData<CauseId> { it } };

// tidewire::status::Claim
use tidewire::status::Claim as _;
const _: () = { fn same(it: PhantomData<tidewire::status::Claim>) -> PhantomData<Claim> { it } };

// tidewire::status::ComesFrom
use tidewire::status::ComesFrom as _;
const _: () = { fn field(it: ComesFrom) { let _: &String = &it.peer; } };
const _: () = { fn field(it: ComesFrom) { let _: &ShipperState = &it.state; } };
const _: () = { fn build(it: ComesFrom) { let _: ComesFrom = ComesFrom { peer: crate::any::<String>(), state: crate::any::<ShipperState>() }; } };

// tidewire::status::ComparisonStatus
use tidewire::status::ComparisonStatus as _;
const _: () = { fn field(it: ComparisonStatus) { let _: &String = &it.peer; } };
const _: () = { fn field(it: ComparisonStatus) { let _: &u64 = &it.every_seconds; } };
const _: () = { fn field(it: ComparisonStatus) { let _: &Option<u64> = &it.age_seconds; } };
const _: () = { fn field(it: ComparisonStatus) { let _: &u64 = &it.differences; } };
const _: () = { fn field(it: ComparisonStatus) { let _: &Option<String> = &it.error; } };
const _: () = { fn build(it: ComparisonStatus) { let _: ComparisonStatus = ComparisonStatus { peer: crate::any::<String>(), every_seconds: crate::any::<u64>(), age_seconds: crate::any::<Option<u64>>(), differences: crate::any::<u64>(), error: crate::any::<Option<String>>() }; } };

// tidewire::status::ConsumerReport
use tidewire::status::ConsumerReport as _;
const _: () = { fn same(it: PhantomData<tidewire::status::ConsumerReport>) -> PhantomData<ConsumerReport> { it } };

// tidewire::status::DeadStatus
use tidewire::status::DeadStatus as _;
const _: () = { fn field(it: DeadStatus) { let _: &u64 = &it.tombstones; } };
const _: () = { fn field(it: DeadStatus) { let _: &u64 = &it.expired; } };
const _: () = { fn field(it: DeadStatus) { let _: &u64 = &it.ranges; } };
const _: () = { fn field(it: DeadStatus) { let _: &String = &it.reaped; } };
const _: () = { fn field(it: DeadStatus) { let _: &Option<String> = &it.held_by; } };
const _: () = { fn field(it: DeadStatus) { let _: &Option<u64> = &it.held_since_ms; } };
const _: () = { fn field(it: DeadStatus) { let _: &u64 = &it.removed_contributions; } };
const _: () = { fn field(it: DeadStatus) { let _: &Vec<String> = &it.awaited_sites; } };
const _: () = { fn build(it: DeadStatus) { let _: DeadStatus = DeadStatus { tombstones: crate::any::<u64>(), expired: crate::any::<u64>(), ranges: crate::any::<u64>(), reaped: crate::any::<String>(), held_by: crate::any::<Option<String>>(), held_since_ms: crate::any::<Option<u64>>(), removed_contributions: crate::any::<u64>(), awaited_sites: crate::any::<Vec<String>>() }; } };

// tidewire::status::DetailedStatus
use tidewire::status::DetailedStatus as _;
const _: () = { fn field(it: DetailedStatus) { let _: &Status = &it.status; } };
const _: () = { fn field(it: DetailedStatus) { let _: &Vec<HealthProblem> = &it.problems; } };
const _: () = { fn field(it: DetailedStatus) { let _: &BTreeMap<String, Vec<String>> = &it.awaited_upgrades; } };
const _: () = { fn field(it: DetailedStatus) { let _: &BTreeMap<String, BTreeMap<String, u64>> = &it.evicting_sites; } };
const _: () = { fn field(it: DetailedStatus) { let _: &BTreeMap<String, BTreeMap<String, Vec<String>>> = &it.sink_streams; } };
const _: () = { fn field(it: DetailedStatus) { let _: &BTreeMap<String, ValueStatus> = &it.values; } };
const _: () = { fn field(it: DetailedStatus) { let _: &Vec<HomeStatus> = &it.homes; } };
const _: () = { fn field(it: DetailedStatus) { let _: &Option<SharedSettings> = &it.settings; } };
const _: () = { fn field(it: DetailedStatus) { let _: &Option<u64> = &it.clock_ms; } };
const _: () = { fn field(it: DetailedStatus) { let _: &Vec<String> = &it.joined_peers; } };
const _: () = { fn field(it: DetailedStatus) { let _: &Option<MemoryStatus> = &it.memory; } };
const _: () = { fn field(it: DetailedStatus) { let _: &Option<BackupStatus> = &it.backup; } };
const _: () = { fn field(it: DetailedStatus) { let _: &BTreeMap<String, LatencyStatus> = &it.latency; } };
const _: () = { fn new(status: Status, problems: Vec<HealthProblem>) -> DetailedStatus { <DetailedStatus>::new(status, problems) } };
const _: () = { fn retain_trees<'it>(it: &'it mut DetailedStatus, is_kept: &dyn Fn(&str) -> bool) { <DetailedStatus>::retain_trees(it, is_kept) } };

// tidewire::status::Direction
use tidewire::status::Direction as _;
const _: () = { fn exhaustive(it: Direction) { match it { Direction::Send { .. } => {} Direction::Receive { .. } => {} } } };
const _: () = { fn build(it: Direction) { let _: Direction = Direction::Send; } };
const _: () = { fn build(it: Direction) { let _: Direction = Direction::Receive; } };

// tidewire::status::Ending
use tidewire::status::Ending as _;
const _: () = { fn same(it: PhantomData<tidewire::status::Ending>) -> PhantomData<Ending> { it } };

// tidewire::status::Facts
use tidewire::status::Facts as _;
const _: () = { fn same<'a>(it: PhantomData<tidewire::status::Facts<'a>>) -> PhantomData<Facts<'a>> { it } };

// tidewire::status::FallOffStatus
use tidewire::status::FallOffStatus as _;
const _: () = { fn field(it: FallOffStatus) { let _: &String = &it.consumer; } };
const _: () = { fn field(it: FallOffStatus) { let _: &u64 = &it.in_seconds; } };
const _: () = { fn field(it: FallOffStatus) { let _: &u64 = &it.bytes; } };
const _: () = { fn build(it: FallOffStatus) { let _: FallOffStatus = FallOffStatus { consumer: crate::any::<String>(), in_seconds: crate::any::<u64>(), bytes: crate::any::<u64>() }; } };

// tidewire::status::GcInputs
use tidewire::status::GcInputs as _;
const _: () = { fn same(it: PhantomData<tidewire::status::GcInputs>) -> PhantomData<GcInputs> { it } };

// tidewire::status::GcReport
use tidewire::status::GcReport as _;
const _: () = { fn same(it: PhantomData<tidewire::status::GcReport>) -> PhantomData<GcReport> { it } };

// tidewire::status::Graves
use tidewire::status::Graves as _;
const _: () = { fn same(it: PhantomData<tidewire::status::Graves>) -> PhantomData<Graves> { it } };

// tidewire::status::Health
use tidewire::status::Health as _;
const _: () = { fn field(it: Health) { let _: &HealthState = &it.state; } };
const _: () = { fn field(it: Health) { let _: &Vec<String> = &it.reasons; } };
const _: () = { fn build(it: Health) { let _: Health = Health { state: crate::any::<HealthState>(), reasons: crate::any::<Vec<String>>() }; } };
const _: () = { fn of(problems: &[HealthProblem]) -> Health { <Health>::of(problems) } };

// tidewire::status::HealthProblem
use tidewire::status::HealthProblem as _;
const _: () = { fn same(it: PhantomData<tidewire::status::HealthProblem>) -> PhantomData<HealthProblem> { it } };

// tidewire::status::HealthState
use tidewire::status::HealthState as _;
const _: () = { fn exhaustive(it: HealthState) { match it { HealthState::Ok { .. } => {} HealthState::Degraded { .. } => {} HealthState::Failing { .. } => {} } } };
const _: () = { fn build(it: HealthState) { let _: HealthState = HealthState::Ok; } };
const _: () = { fn build(it: HealthState) { let _: HealthState = HealthState::Degraded; } };
const _: () = { fn build(it: HealthState) { let _: HealthState = HealthState::Failing; } };

// tidewire::status::HeldPartStatus
use tidewire::status::HeldPartStatus as _;
const _: () = { fn field(it: HeldPartStatus) { let _: &String = &it.origin; } };
const _: () = { fn field(it: HeldPartStatus) { let _: &String = &it.partner; } };
const _: () = { fn field(it: HeldPartStatus) { let _: &String = &it.hlc; } };
const _: () = { fn field(it: HeldPartStatus) { let _: &u64 = &it.bytes; } };
const _: () = { fn field(it: HeldPartStatus) { let _: &u64 = &it.waited_seconds; } };

// tidewire::status::Holder
use tidewire::status::Holder as _;
const _: () = { fn same(it: PhantomData<tidewire::status::Holder>) -> PhantomData<Holder> { it } };

// tidewire::status::HomeMove
use tidewire::status::HomeMove as _;
const _: () = { fn field(it: HomeMove) { let _: &String = &it.home; } };
const _: () = { fn field(it: HomeMove) { let _: &bool = &it.changed; } };
const _: () = { fn field(it: HomeMove) { let _: &Option<String> = &it.waiting; } };
const _: () = { fn field(it: HomeMove) { let _: &Vec<String> = &it.warnings; } };

// tidewire::status::HomeStatus
use tidewire::status::HomeStatus as _;
const _: () = { fn field(it: HomeStatus) { let _: &String = &it.tree; } };
const _: () = { fn field(it: HomeStatus) { let _: &String = &it.home; } };
const _: () = { fn field(it: HomeStatus) { let _: &Option<String> = &it.waiting; } };

// tidewire::status::Lag
use tidewire::status::Lag as _;
const _: () = { fn field(it: Lag) { let _: &u64 = &it.entries; } };
const _: () = { fn field(it: Lag) { let _: &u64 = &it.bytes; } };
const _: () = { fn field(it: Lag) { let _: &f64 = &it.seconds; } };
const _: () = { fn build(it: Lag) { let _: Lag = Lag { entries: crate::any::<u64>(), bytes: crate::any::<u64>(), seconds: crate::any::<f64>() }; } };

// tidewire::status::LatencyStatus
use tidewire::status::LatencyStatus as _;
const _: () = { fn field(it: LatencyStatus) { let _: &u64 = &it.requests; } };
const _: () = { fn field(it: LatencyStatus) { let _: &f64 = &it.median_seconds; } };
const _: () = { fn field(it: LatencyStatus) { let _: &f64 = &it.p99_seconds; } };

// tidewire::status::ListenStatus
use tidewire::status::ListenStatus as _;
const _: () = { fn field(it: ListenStatus) { let _: &Option<String> = &it.http; } };
const _: () = { fn field(it: ListenStatus) { let _: &Option<String> = &it.replication; } };
const _: () = { fn field(it: ListenStatus) { let _: &Option<String> = &it.redis; } };
const _: () = { fn field(it: ListenStatus) { let _: &Option<u64> = &it.redis_connections; } };
const _: () = { fn field(it: ListenStatus) { let _: &Vec<RefusedStatus> = &it.refused; } };
const _: () = { fn build(it: ListenStatus) { let _: ListenStatus = ListenStatus { http: crate::any::<Option<String>>(), replication: crate::any::<Option<String>>(), redis: crate::any::<Option<String>>(), redis_connections: crate::any::<Option<u64>>(), refused: crate::any::<Vec<RefusedStatus>>() }; } };

// tidewire::status::LogSaturation
use tidewire::status::LogSaturation as _;
const _: () = { fn same(it: PhantomData<tidewire::status::LogSaturation>) -> PhantomData<LogSaturation> { it } };

// tidewire::status::LogStatus
use tidewire::status::LogStatus as _;
const _: () = { fn field(it: LogStatus) { let _: &String = &it.first; } };
const _: () = { fn field(it: LogStatus) { let _: &String = &it.next; } };
const _: () = { fn field(it: LogStatus) { let _: &u64 = &it.retained_bytes; } };
const _: () = { fn field(it: LogStatus) { let _: &u64 = &it.physical_bytes; } };
const _: () = { fn field(it: LogStatus) { let _: &LogSaturation = &it.saturation; } };
const _: () = { fn field(it: LogStatus) { let _: &Option<String> = &it.provider; } };
const _: () = { fn field(it: LogStatus) { let _: &Option<PinnedBy> = &it.pinned_by; } };
const _: () = { fn field(it: LogStatus) { let _: &Vec<FallOffStatus> = &it.falls_off; } };
const _: () = { fn field(it: LogStatus) { let _: &bool = &it.collector_off; } };
const _: () = { fn build(it: LogStatus) { let _: LogStatus = LogStatus { first: crate::any::<String>(), next: crate::any::<String>(), retained_bytes: crate::any::<u64>(), physical_bytes: crate::any::<u64>(), saturation: crate::any::<LogSaturation>(), provider: crate::any::<Option<String>>(), pinned_by: crate::any::<Option<PinnedBy>>(), falls_off: crate::any::<Vec<FallOffStatus>>(), collector_off: crate::any::<bool>() }; } };

// tidewire::status::MailboxStatus
use tidewire::status::MailboxStatus as _;
const _: () = { fn field(it: MailboxStatus) { let _: &String = &it.kind; } };
const _: () = { fn field(it: MailboxStatus) { let _: &bool = &it.two_way; } };
const _: () = { fn field(it: MailboxStatus) { let _: &u64 = &it.bundle; } };
const _: () = { fn field(it: MailboxStatus) { let _: &Option<u64> = &it.receipted; } };
const _: () = { fn field(it: MailboxStatus) { let _: &bool = &it.complete; } };
const _: () = { fn field(it: MailboxStatus) { let _: &Option<u64> = &it.last_heard_ms; } };
const _: () = { fn field(it: MailboxStatus) { let _: &Option<String> = &it.problem; } };
const _: () = { fn field(it: MailboxStatus) { let _: &Option<u64> = &it.problem_bundle; } };
const _: () = { fn field(it: MailboxStatus) { let _: &u64 = &it.repeated; } };
const _: () = { fn field(it: MailboxStatus) { let _: &Option<u64> = &it.last_repeated; } };
const _: () = { fn field(it: MailboxStatus) { let _: &Option<String> = &it.last_rejected; } };

// tidewire::status::Member
use tidewire::status::Member as _;
const _: () = { fn field(it: Member) { let _: &String = &it.id; } };
const _: () = { fn field(it: Member) { let _: &PeerSource = &it.source; } };
const _: () = { fn field(it: Member) { let _: &bool = &it.paused; } };
const _: () = { fn field(it: Member) { let _: &bool = &it.sealed; } };
const _: () = { fn field(it: Member) { let _: &Option<Peer> = &it.peer; } };
const _: () = { fn build(it: Member) { let _: Member = Member { id: crate::any::<String>(), source: crate::any::<PeerSource>(), paused: crate::any::<bool>(), sealed: crate::any::<bool>(), peer: crate::any::<Option<Peer>>() }; } };

// tidewire::status::MemoryStatus
use tidewire::status::MemoryStatus as _;
const _: () = { fn field(it: MemoryStatus) { let _: &u64 = &it.used_bytes; } };
const _: () = { fn field(it: MemoryStatus) { let _: &Option<u64> = &it.limit_bytes; } };

// tidewire::status::Metrics
use tidewire::status::Metrics as _;
const _: () = { fn same(it: PhantomData<tidewire::status::Metrics>) -> PhantomData<Metrics> { it } };

// tidewire::status::NodeList
use tidewire::status::NodeList as _;
const _: () = { fn field(it: NodeList) { let _: &Option<NodeOwner> = &it.owner; } };
const _: () = { fn field(it: NodeList) { let _: &Option<String> = &it.owner_version; } };
const _: () = { fn field(it: NodeList) { let _: &u64 = &it.epoch; } };
const _: () = { fn field(it: NodeList) { let _: &Vec<StandbyStatus> = &it.standbys; } };
const _: () = { fn build(it: NodeList) { let _: NodeList = NodeList { owner: crate::any::<Option<NodeOwner>>(), owner_version: crate::any::<Option<String>>(), epoch: crate::any::<u64>(), standbys: crate::any::<Vec<StandbyStatus>>() }; } };

// tidewire::status::NodeOwner
use tidewire::status::NodeOwner as _;
const _: () = { fn field(it: NodeOwner) { let _: &String = &it.name; } };
const _: () = { fn field(it: NodeOwner) { let _: &Option<String> = &it.url; } };
const _: () = { fn build(it: NodeOwner) { let _: NodeOwner = NodeOwner { name: crate::any::<String>(), url: crate::any::<Option<String>>() }; } };

// tidewire::status::NodeReport
use tidewire::status::NodeReport as _;
const _: () = { fn field(it: NodeReport) { let _: &NodeList = &it.nodes; } };
const _: () = { fn field(it: NodeReport) { let _: &BTreeMap<String, String> = &it.unfit; } };

// tidewire::status::NodeRole
use tidewire::status::NodeRole as _;
const _: () = { fn exhaustive(it: NodeRole) { match it { NodeRole::Standby { .. } => {} NodeRole::TakingOver { .. } => {} NodeRole::Owner { .. } => {} } } };
const _: () = { fn build(it: NodeRole) { let _: NodeRole = NodeRole::Standby; } };
const _: () = { fn build(it: NodeRole) { let _: NodeRole = NodeRole::TakingOver; } };
const _: () = { fn build(it: NodeRole) { let _: NodeRole = NodeRole::Owner; } };
const _: () = { const fn name(it: NodeRole) -> &'static str { <NodeRole>::name(it) } };

// tidewire::status::NodeStatus
use tidewire::status::NodeStatus as _;
const _: () = { fn field(it: NodeStatus) { let _: &String = &it.name; } };
const _: () = { fn field(it: NodeStatus) { let _: &NodeRole = &it.role; } };
const _: () = { fn field(it: NodeStatus) { let _: &Option<NodeOwner> = &it.owner; } };
const _: () = { fn field(it: NodeStatus) { let _: &u64 = &it.epoch; } };
const _: () = { fn field(it: NodeStatus) { let _: &String = &it.store; } };
const _: () = { fn field(it: NodeStatus) { let _: &String = &it.location; } };
const _: () = { fn field(it: NodeStatus) { let _: &Option<f64> = &it.lease_age_seconds; } };
const _: () = { fn field(it: NodeStatus) { let _: &u64 = &it.journal_slots; } };
const _: () = { fn field(it: NodeStatus) { let _: &u64 = &it.journal_bytes; } };
const _: () = { fn field(it: NodeStatus) { let _: &Vec<StandbyStatus> = &it.standbys; } };
const _: () = { fn field(it: NodeStatus) { let _: &Vec<TakeoverPhase> = &it.last_takeover; } };
const _: () = { fn field(it: NodeStatus) { let _: &Vec<String> = &it.problems; } };
const _: () = { fn build(it: NodeStatus) { let _: NodeStatus = NodeStatus { name: crate::any::<String>(), role: crate::any::<NodeRole>(), owner: crate::any::<Option<NodeOwner>>(), epoch: crate::any::<u64>(), store: crate::any::<String>(), location: crate::any::<String>(), lease_age_seconds: crate::any::<Option<f64>>(), journal_slots: crate::any::<u64>(), journal_bytes: crate::any::<u64>(), standbys: crate::any::<Vec<StandbyStatus>>(), last_takeover: crate::any::<Vec<TakeoverPhase>>(), problems: crate::any::<Vec<String>>() }; } };

// tidewire::status::OriginStability
use tidewire::status::OriginStability as _;
const _: () = { fn same(it: PhantomData<tidewire::status::OriginStability>) -> PhantomData<OriginStability> { it } };

// tidewire::status::OwnedSink
use tidewire::status::OwnedSink as _;
const _: () = { fn field(it: OwnedSink) { let _: &String = &it.tree; } };
const _: () = { fn field(it: OwnedSink) { let _: &String = &it.name; } };
const _: () = { fn field(it: OwnedSink) { let _: &String = &it.owner; } };
const _: () = { fn field(it: OwnedSink) { let _: &u64 = &it.epoch; } };
const _: () = { fn field(it: OwnedSink) { let _: &Vec<String> = &it.standbys; } };
const _: () = { fn build(it: OwnedSink) { let _: OwnedSink = OwnedSink { tree: crate::any::<String>(), name: crate::any::<String>(), owner: crate::any::<String>(), epoch: crate::any::<u64>(), standbys: crate::any::<Vec<String>>() }; } };

// tidewire::status::PeerSource
use tidewire::status::PeerSource as _;
const _: () = { fn exhaustive(it: PeerSource) { match it { PeerSource::Listed { .. } => {} PeerSource::Kept { .. } => {} PeerSource::None { .. } => {} } } };
const _: () = { fn build(it: PeerSource) { let _: PeerSource = PeerSource::Listed; } };
const _: () = { fn build(it: PeerSource) { let _: PeerSource = PeerSource::Kept; } };
const _: () = { fn build(it: PeerSource) { let _: PeerSource = PeerSource::None; } };

// tidewire::status::PeerState
use tidewire::status::PeerState as _;
const _: () = { fn same(it: PhantomData<tidewire::status::PeerState>) -> PhantomData<ShipperState> { it } };

// tidewire::status::PeerStatus
use tidewire::status::PeerStatus as _;
const _: () = { fn field(it: PeerStatus) { let _: &String = &it.id; } };
const _: () = { fn field(it: PeerStatus) { let _: &String = &it.tree; } };
const _: () = { fn field(it: PeerStatus) { let _: &Direction = &it.direction; } };
const _: () = { fn field(it: PeerStatus) { let _: &Option<String> = &it.transport; } };
const _: () = { fn field(it: PeerStatus) { let _: &Option<MailboxStatus> = &it.mailbox; } };
const _: () = { fn field(it: PeerStatus) { let _: &ShipperState = &it.state; } };
const _: () = { fn field(it: PeerStatus) { let _: &Option<String> = &it.reason; } };
const _: () = { fn field(it: PeerStatus) { let _: &Lag = &it.lag; } };
const _: () = { fn field(it: PeerStatus) { let _: &Option<u64> = &it.last_ack; } };
const _: () = { fn field(it: PeerStatus) { let _: &u64 = &it.dead_letters; } };
const _: () = { fn field(it: PeerStatus) { let _: &u64 = &it.applied_without_dependencies; } };
const _: () = { fn build(it: PeerStatus) { let _: PeerStatus = PeerStatus { id: crate::any::<String>(), tree: crate::any::<String>(), direction: crate::any::<Direction>(), transport: crate::any::<Option<String>>(), mailbox: crate::any::<Option<MailboxStatus>>(), state: crate::any::<ShipperState>(), reason: crate::any::<Option<String>>(), lag: crate::any::<Lag>(), last_ack: crate::any::<Option<u64>>(), dead_letters: crate::any::<u64>(), applied_without_dependencies: crate::any::<u64>() }; } };

// tidewire::status::PinnedBy
use tidewire::status::PinnedBy as _;
const _: () = { fn field(it: PinnedBy) { let _: &String = &it.consumer; } };
const _: () = { fn field(it: PinnedBy) { let _: &u64 = &it.bytes; } };
const _: () = { fn field(it: PinnedBy) { let _: &String = &it.since; } };
const _: () = { fn build(it: PinnedBy) { let _: PinnedBy = PinnedBy { consumer: crate::any::<String>(), bytes: crate::any::<u64>(), since: crate::any::<String>() }; } };

// tidewire::status::ProblemKind
use tidewire::status::ProblemKind as _;
const _: () = { fn same(it: PhantomData<tidewire::status::ProblemKind>) -> PhantomData<ProblemKind> { it } };

// tidewire::status::ProblemSeverity
use tidewire::status::ProblemSeverity as _;
const _: () = { fn same(it: PhantomData<tidewire::status::ProblemSeverity>) -> PhantomData<ProblemSeverity> { it } };

// tidewire::status::ProblemSubject
use tidewire::status::ProblemSubject as _;
const _: () = { fn same(it: PhantomData<tidewire::status::ProblemSubject>) -> PhantomData<ProblemSubject> { it } };

// tidewire::status::ReaderStatus
use tidewire::status::ReaderStatus as _;
const _: () = { fn field(it: ReaderStatus) { let _: &String = &it.name; } };
const _: () = { fn field(it: ReaderStatus) { let _: &String = &it.tree; } };
const _: () = { fn field(it: ReaderStatus) { let _: &String = &it.state; } };
const _: () = { fn field(it: ReaderStatus) { let _: &u64 = &it.ttl_seconds; } };
const _: () = { fn field(it: ReaderStatus) { let _: &u64 = &it.silent_seconds; } };
const _: () = { fn field(it: ReaderStatus) { let _: &u64 = &it.held_entries; } };
const _: () = { fn field(it: ReaderStatus) { let _: &u64 = &it.held_bytes; } };
const _: () = { fn field(it: ReaderStatus) { let _: &u64 = &it.held_seconds; } };
const _: () = { fn build(it: ReaderStatus) { let _: ReaderStatus = ReaderStatus { name: crate::any::<String>(), tree: crate::any::<String>(), state: crate::any::<String>(), ttl_seconds: crate::any::<u64>(), silent_seconds: crate::any::<u64>(), held_entries: crate::any::<u64>(), held_bytes: crate::any::<u64>(), held_seconds: crate::any::<u64>() }; } };

// tidewire::status::Readiness
use tidewire::status::Readiness as _;
const _: () = { fn field(it: Readiness) { let _: &bool = &it.ready; } };
const _: () = { fn field(it: Readiness) { let _: &Vec<String> = &it.reasons; } };
const _: () = { fn field(it: Readiness) { let _: &Vec<HealthProblem> = &it.problems; } };
const _: () = { fn of(problems: Vec<HealthProblem>) -> Readiness { <Readiness>::of(problems) } };
const _: () = { fn into_result(it: Readiness) -> Result<(), Vec<String>> { <Readiness>::into_result(it) } };

// tidewire::status::ReapHold
use tidewire::status::ReapHold as _;
const _: () = { fn same(it: PhantomData<tidewire::status::ReapHold>) -> PhantomData<ReapHold> { it } };

// tidewire::status::ReapReport
use tidewire::status::ReapReport as _;
const _: () = { fn same(it: PhantomData<tidewire::status::ReapReport>) -> PhantomData<ReapReport> { it } };

// tidewire::status::RefusedStatus
use tidewire::status::RefusedStatus as _;
const _: () = { fn field(it: RefusedStatus) { let _: &String = &it.address; } };
const _: () = { fn field(it: RefusedStatus) { let _: &String = &it.claimed; } };
const _: () = { fn field(it: RefusedStatus) { let _: &String = &it.proven; } };
const _: () = { fn field(it: RefusedStatus) { let _: &u64 = &it.count; } };
const _: () = { fn build(it: RefusedStatus) { let _: RefusedStatus = RefusedStatus { address: crate::any::<String>(), claimed: crate::any::<String>(), proven: crate::any::<String>(), count: crate::any::<u64>() }; } };

// tidewire::status::SagaStatus
use tidewire::status::SagaStatus as _;
const _: () = { fn field(it: SagaStatus) { let _: &String = &it.name; } };
const _: () = { fn field(it: SagaStatus) { let _: &String = &it.site; } };
const _: () = { fn field(it: SagaStatus) { let _: &Vec<String> = &it.trees; } };
const _: () = { fn field(it: SagaStatus) { let _: &u64 = &it.deadline_ms; } };

// tidewire::status::SharedSettings
use tidewire::status::SharedSettings as _;
const _: () = { fn field(it: SharedSettings) { let _: &u64 = &it.max_record_bytes; } };
const _: () = { fn field(it: SharedSettings) { let _: &Option<String> = &it.streams_tree; } };
const _: () = { fn field(it: SharedSettings) { let _: &Vec<String> = &it.redis_databases; } };
const _: () = { fn field(it: SharedSettings) { let _: &String = &it.keyspace_events; } };
const _: () = { fn field(it: SharedSettings) { let _: &Option<String> = &it.oldest_release; } };
const _: () = { fn of(config: &ClusterConfig) -> SharedSettings { <SharedSettings>::of(config) } };

// tidewire::status::ShutdownReport
use tidewire::status::ShutdownReport as _;
const _: () = { fn field(it: ShutdownReport) { let _: &u64 = &it.stopped_ms; } };
const _: () = { fn field(it: ShutdownReport) { let _: &AbandonedWork = &it.abandoned; } };

// tidewire::status::SinkStatus
use tidewire::status::SinkStatus as _;
const _: () = { fn field(it: tidewire::status::SinkStatus) { let _: &String = &it.name; } };
const _: () = { fn field(it: tidewire::status::SinkStatus) { let _: &String = &it.tree; } };
const _: () = { fn field(it: tidewire::status::SinkStatus) { let _: &String = &it.kind; } };
const _: () = { fn field(it: tidewire::status::SinkStatus) { let _: &Option<String> = &it.destination; } };
const _: () = { fn field(it: tidewire::status::SinkStatus) { let _: &String = &it.state; } };
const _: () = { fn field(it: tidewire::status::SinkStatus) { let _: &Option<String> = &it.reason; } };
const _: () = { fn field(it: tidewire::status::SinkStatus) { let _: &Option<String> = &it.owner; } };
const _: () = { fn field(it: tidewire::status::SinkStatus) { let _: &Option<u64> = &it.owner_epoch; } };
const _: () = { fn field(it: tidewire::status::SinkStatus) { let _: &Vec<String> = &it.standbys; } };
const _: () = { fn field(it: tidewire::status::SinkStatus) { let _: &usize = &it.min_replicas; } };
const _: () = { fn field(it: tidewire::status::SinkStatus) { let _: &Lag = &it.lag; } };
const _: () = { fn field(it: tidewire::status::SinkStatus) { let _: &Option<String> = &it.checkpoint; } };
const _: () = { fn field(it: tidewire::status::SinkStatus) { let _: &u64 = &it.delivered; } };
const _: () = { fn field(it: tidewire::status::SinkStatus) { let _: &u32 = &it.failures; } };
const _: () = { fn field(it: tidewire::status::SinkStatus) { let _: &bool = &it.unresponsive; } };
const _: () = { fn field(it: tidewire::status::SinkStatus) { let _: &Option<u64> = &it.next_try_ms; } };
const _: () = { fn field(it: tidewire::status::SinkStatus) { let _: &u64 = &it.dead_letters; } };
const _: () = { fn field(it: tidewire::status::SinkStatus) { let _: &Option<String> = &it.dead_letters_reason; } };
const _: () = { fn build(it: tidewire::status::SinkStatus) { let _: tidewire::status::SinkStatus = tidewire::status::SinkStatus { name: crate::any::<String>(), tree: crate::any::<String>(), kind: crate::any::<String>(), destination: crate::any::<Option<String>>(), state: crate::any::<String>(), reason: crate::any::<Option<String>>(), owner: crate::any::<Option<String>>(), owner_epoch: crate::any::<Option<u64>>(), standbys: crate::any::<Vec<String>>(), min_replicas: crate::any::<usize>(), lag: crate::any::<Lag>(), checkpoint: crate::any::<Option<String>>(), delivered: crate::any::<u64>(), failures: crate::any::<u32>(), unresponsive: crate::any::<bool>(), next_try_ms: crate::any::<Option<u64>>(), dead_letters: crate::any::<u64>(), dead_letters_reason: crate::any::<Option<String>>() }; } };

// tidewire::status::SinkTakeover
use tidewire::status::SinkTakeover as _;
const _: () = { fn field(it: SinkTakeover) { let _: &String = &it.tree; } };
const _: () = { fn field(it: SinkTakeover) { let _: &String = &it.sink; } };
const _: () = { fn field(it: SinkTakeover) { let _: &String = &it.owner; } };
const _: () = { fn field(it: SinkTakeover) { let _: &u64 = &it.epoch; } };
const _: () = { fn field(it: SinkTakeover) { let _: &Option<String> = &it.former_owner; } };
const _: () = { fn field(it: SinkTakeover) { let _: &Option<String> = &it.waiting; } };
const _: () = { fn build(it: SinkTakeover) { let _: SinkTakeover = SinkTakeover { tree: crate::any::<String>(), sink: crate::any::<String>(), owner: crate::any::<String>(), epoch: crate::any::<u64>(), former_owner: crate::any::<Option<String>>(), waiting: crate::any::<Option<String>>() }; } };

// tidewire::status::SiteLink
use tidewire::status::SiteLink as _;
const _: () = { fn field(it: SiteLink) { let _: &String = &it.from; } };
const _: () = { fn field(it: SiteLink) { let _: &String = &it.to; } };
const _: () = { fn field(it: SiteLink) { let _: &String = &it.state; } };
const _: () = { fn field(it: SiteLink) { let _: &Option<String> = &it.reason; } };
const _: () = { fn field(it: SiteLink) { let _: &Option<u64> = &it.since_ms; } };
const _: () = { fn field(it: SiteLink) { let _: &String = &it.reported_by; } };
const _: () = { fn field(it: SiteLink) { let _: &bool = &it.stale; } };

// tidewire::status::SnapshotInfo
use tidewire::status::SnapshotInfo as _;
const _: () = { fn same(it: PhantomData<tidewire::status::SnapshotInfo>) -> PhantomData<SnapshotInfo> { it } };

// tidewire::status::SnapshotReport
use tidewire::status::SnapshotReport as _;
const _: () = { fn same(it: PhantomData<tidewire::status::SnapshotReport>) -> PhantomData<SnapshotReport> { it } };

// tidewire::status::SnapshotStatus
use tidewire::status::SnapshotStatus as _;
const _: () = { fn field(it: SnapshotStatus) { let _: &String = &it.covered; } };
const _: () = { fn field(it: SnapshotStatus) { let _: &u64 = &it.entries; } };
const _: () = { fn field(it: SnapshotStatus) { let _: &u64 = &it.bytes; } };
const _: () = { fn field(it: SnapshotStatus) { let _: &u64 = &it.age_seconds; } };
const _: () = { fn build(it: SnapshotStatus) { let _: SnapshotStatus = SnapshotStatus { covered: crate::any::<String>(), entries: crate::any::<u64>(), bytes: crate::any::<u64>(), age_seconds: crate::any::<u64>() }; } };

// tidewire::status::SourceStatus
use tidewire::status::SourceStatus as _;
const _: () = { fn field(it: SourceStatus) { let _: &String = &it.name; } };
const _: () = { fn field(it: SourceStatus) { let _: &String = &it.tree; } };
const _: () = { fn field(it: SourceStatus) { let _: &String = &it.kind; } };
const _: () = { fn field(it: SourceStatus) { let _: &Option<String> = &it.upstream; } };
const _: () = { fn field(it: SourceStatus) { let _: &String = &it.state; } };
const _: () = { fn field(it: SourceStatus) { let _: &Option<String> = &it.reason; } };
const _: () = { fn field(it: SourceStatus) { let _: &Option<String> = &it.problem; } };
const _: () = { fn field(it: SourceStatus) { let _: &Option<String> = &it.divergence; } };
const _: () = { fn field(it: SourceStatus) { let _: &Vec<SourceTableStatus> = &it.tables; } };
const _: () = { fn field(it: SourceStatus) { let _: &Option<String> = &it.owner; } };
const _: () = { fn field(it: SourceStatus) { let _: &Option<u64> = &it.owner_epoch; } };
const _: () = { fn field(it: SourceStatus) { let _: &Vec<String> = &it.standbys; } };
const _: () = { fn field(it: SourceStatus) { let _: &usize = &it.min_replicas; } };
const _: () = { fn field(it: SourceStatus) { let _: &Option<String> = &it.position; } };
const _: () = { fn field(it: SourceStatus) { let _: &bool = &it.partial_transaction; } };
const _: () = { fn field(it: SourceStatus) { let _: &Option<u64> = &it.lag_entries; } };
const _: () = { fn field(it: SourceStatus) { let _: &Option<u64> = &it.lag_bytes; } };
const _: () = { fn field(it: SourceStatus) { let _: &Option<f64> = &it.lag_seconds; } };
const _: () = { fn field(it: SourceStatus) { let _: &f64 = &it.unconfirmed_seconds; } };
const _: () = { fn field(it: SourceStatus) { let _: &u64 = &it.applied; } };
const _: () = { fn field(it: SourceStatus) { let _: &u64 = &it.batches; } };
const _: () = { fn field(it: SourceStatus) { let _: &u64 = &it.skipped; } };
const _: () = { fn field(it: SourceStatus) { let _: &u32 = &it.failures; } };
const _: () = { fn field(it: SourceStatus) { let _: &Option<u64> = &it.next_try_ms; } };

// tidewire::status::SourceTableStatus
use tidewire::status::SourceTableStatus as _;
const _: () = { fn field(it: SourceTableStatus) { let _: &String = &it.name; } };
const _: () = { fn field(it: SourceTableStatus) { let _: &String = &it.state; } };
const _: () = { fn field(it: SourceTableStatus) { let _: &u64 = &it.rows; } };
const _: () = { fn field(it: SourceTableStatus) { let _: &u64 = &it.estimated_rows; } };
const _: () = { fn field(it: SourceTableStatus) { let _: &Option<String> = &it.problem; } };

// tidewire::status::SourceTakeover
use tidewire::status::SourceTakeover as _;
const _: () = { fn field(it: SourceTakeover) { let _: &Option<String> = &it.from; } };
const _: () = { fn field(it: SourceTakeover) { let _: &String = &it.owner; } };
const _: () = { fn field(it: SourceTakeover) { let _: &u64 = &it.epoch; } };
const _: () = { fn field(it: SourceTakeover) { let _: &Option<String> = &it.waiting; } };

// tidewire::status::StableStatus
use tidewire::status::StableStatus as _;
const _: () = { fn field(it: StableStatus) { let _: &String = &it.hlc; } };
const _: () = { fn field(it: StableStatus) { let _: &Option<String> = &it.held_by; } };
const _: () = { fn field(it: StableStatus) { let _: &u64 = &it.age_seconds; } };
const _: () = { fn build(it: StableStatus) { let _: StableStatus = StableStatus { hlc: crate::any::<String>(), held_by: crate::any::<Option<String>>(), age_seconds: crate::any::<u64>() }; } };

// tidewire::status::StandbyStatus
use tidewire::status::StandbyStatus as _;
const _: () = { fn field(it: StandbyStatus) { let _: &String = &it.name; } };
const _: () = { fn field(it: StandbyStatus) { let _: &Option<String> = &it.url; } };
const _: () = { fn field(it: StandbyStatus) { let _: &String = &it.version; } };
const _: () = { fn field(it: StandbyStatus) { let _: &u64 = &it.missing_bytes; } };
const _: () = { fn field(it: StandbyStatus) { let _: &bool = &it.settings_differ; } };
const _: () = { fn field(it: StandbyStatus) { let _: &u64 = &it.age_seconds; } };
const _: () = { fn field(it: StandbyStatus) { let _: &Option<String> = &it.problem; } };
const _: () = { fn field(it: StandbyStatus) { let _: &Option<String> = &it.duplicate_setting; } };
const _: () = { fn build(it: StandbyStatus) { let _: StandbyStatus = StandbyStatus { name: crate::any::<String>(), url: crate::any::<Option<String>>(), version: crate::any::<String>(), missing_bytes: crate::any::<u64>(), settings_differ: crate::any::<bool>(), age_seconds: crate::any::<u64>(), problem: crate::any::<Option<String>>(), duplicate_setting: crate::any::<Option<String>>() }; } };

// tidewire::status::Status
use tidewire::status::Status as _;
const _: () = { fn field(it: Status) { let _: &String = &it.cluster; } };
const _: () = { fn field(it: Status) { let _: &String = &it.version; } };
const _: () = { fn field(it: Status) { let _: &String = &it.boot; } };
const _: () = { fn field(it: Status) { let _: &u64 = &it.uptime_seconds; } };
const _: () = { fn field(it: Status) { let _: &ListenStatus = &it.listen; } };
const _: () = { fn field(it: Status) { let _: &Health = &it.health; } };
const _: () = { fn field(it: Status) { let _: &Option<NodeStatus> = &it.node; } };
const _: () = { fn field(it: Status) { let _: &Vec<TreeStatus> = &it.trees; } };
const _: () = { fn field(it: Status) { let _: &Vec<PeerStatus> = &it.peers; } };
const _: () = { fn field(it: Status) { let _: &Vec<Member> = &it.members; } };
const _: () = { fn field(it: Status) { let _: &Vec<RetirementStatus> = &it.retirements; } };
const _: () = { fn field(it: Status) { let _: &Vec<tidewire::status::SinkStatus> = &it.sinks; } };
const _: () = { fn field(it: Status) { let _: &Vec<SourceStatus> = &it.sources; } };
const _: () = { fn field(it: Status) { let _: &Option<ShutdownReport> = &it.last_shutdown; } };
const _: () = { fn build(it: Status) { let _: Status = Status { cluster: crate::any::<String>(), version: crate::any::<String>(), boot: crate::any::<String>(), uptime_seconds: crate::any::<u64>(), listen: crate::any::<ListenStatus>(), health: crate::any::<Health>(), node: crate::any::<Option<NodeStatus>>(), trees: crate::any::<Vec<TreeStatus>>(), peers: crate::any::<Vec<PeerStatus>>(), members: crate::any::<Vec<Member>>(), retirements: crate::any::<Vec<RetirementStatus>>(), sinks: crate::any::<Vec<tidewire::status::SinkStatus>>(), sources: crate::any::<Vec<SourceStatus>>(), last_shutdown: crate::any::<Option<ShutdownReport>>() }; } };

// tidewire::status::TakeoverPhase
use tidewire::status::TakeoverPhase as _;
const _: () = { fn field(it: TakeoverPhase) { let _: &String = &it.name; } };
const _: () = { fn field(it: TakeoverPhase) { let _: &f64 = &it.seconds; } };
const _: () = { fn build(it: TakeoverPhase) { let _: TakeoverPhase = TakeoverPhase { name: crate::any::<String>(), seconds: crate::any::<f64>() }; } };

// tidewire::status::TreeMember
use tidewire::status::TreeMember as _;
const _: () = { fn field(it: TreeMember) { let _: &String = &it.name; } };
const _: () = { fn field(it: TreeMember) { let _: &TreeSource = &it.source; } };
const _: () = { fn field(it: TreeMember) { let _: &bool = &it.open; } };
const _: () = { fn field(it: TreeMember) { let _: &Option<TreeConfig> = &it.settings; } };
const _: () = { fn build(it: TreeMember) { let _: TreeMember = TreeMember { name: crate::any::<String>(), source: crate::any::<TreeSource>(), open: crate::any::<bool>(), settings: crate::any::<Option<TreeConfig>>() }; } };

// tidewire::status::TreeSource
use tidewire::status::TreeSource as _;
const _: () = { fn exhaustive(it: TreeSource) { match it { TreeSource::Listed { .. } => {} TreeSource::Kept { .. } => {} TreeSource::None { .. } => {} } } };
const _: () = { fn build(it: TreeSource) { let _: TreeSource = TreeSource::Listed; } };
const _: () = { fn build(it: TreeSource) { let _: TreeSource = TreeSource::Kept; } };
const _: () = { fn build(it: TreeSource) { let _: TreeSource = TreeSource::None; } };

// tidewire::status::TreeStatus
use tidewire::status::TreeStatus as _;
const _: () = { fn field(it: TreeStatus) { let _: &String = &it.name; } };
const _: () = { fn field(it: TreeStatus) { let _: &TreeSource = &it.source; } };
const _: () = { fn field(it: TreeStatus) { let _: &u16 = &it.partitions; } };
const _: () = { fn field(it: TreeStatus) { let _: &Vec<String> = &it.interest; } };
const _: () = { fn field(it: TreeStatus) { let _: &Vec<String> = &it.features; } };
const _: () = { fn field(it: TreeStatus) { let _: &u64 = &it.entries; } };
const _: () = { fn field(it: TreeStatus) { let _: &BTreeMap<String, String> = &it.frontier; } };
const _: () = { fn field(it: TreeStatus) { let _: &BTreeMap<String, StableStatus> = &it.stable; } };
const _: () = { fn field(it: TreeStatus) { let _: &Vec<String> = &it.sites_without_report; } };
const _: () = { fn field(it: TreeStatus) { let _: &LogStatus = &it.log; } };
const _: () = { fn field(it: TreeStatus) { let _: &Option<SnapshotStatus> = &it.snapshot; } };
const _: () = { fn field(it: TreeStatus) { let _: &DeadStatus = &it.dead; } };
const _: () = { fn field(it: TreeStatus) { let _: &Vec<WaitingStatus> = &it.waiting; } };
const _: () = { fn field(it: TreeStatus) { let _: &Vec<HeldPartStatus> = &it.held_parts; } };
const _: () = { fn field(it: TreeStatus) { let _: &BTreeMap<String, String> = &it.partially_seeded; } };
const _: () = { fn field(it: TreeStatus) { let _: &Option<String> = &it.stuck_batch; } };
const _: () = { fn field(it: TreeStatus) { let _: &u64 = &it.open_sagas; } };
const _: () = { fn field(it: TreeStatus) { let _: &Vec<SagaStatus> = &it.sagas; } };
const _: () = { fn field(it: TreeStatus) { let _: &Vec<ReaderStatus> = &it.readers; } };
const _: () = { fn field(it: TreeStatus) { let _: &Vec<UnattendedConsumerStatus> = &it.consumers_without_worker; } };
const _: () = { fn field(it: TreeStatus) { let _: &BTreeMap<String, u64> = &it.dead_letters; } };
const _: () = { fn field(it: TreeStatus) { let _: &Option<String> = &it.dead_letters_reason; } };
const _: () = { fn field(it: TreeStatus) { let _: &Vec<SiteLink> = &it.remote_links; } };
const _: () = { fn field(it: TreeStatus) { let _: &Vec<ComparisonStatus> = &it.comparisons; } };
const _: () = { fn build(it: TreeStatus) { let _: TreeStatus = TreeStatus { name: crate::any::<String>(), source: crate::any::<TreeSource>(), partitions: crate::any::<u16>(), interest: crate::any::<Vec<String>>(), features: crate::any::<Vec<String>>(), entries: crate::any::<u64>(), frontier: crate::any::<BTreeMap<String, String>>(), stable: crate::any::<BTreeMap<String, StableStatus>>(), sites_without_report: crate::any::<Vec<String>>(), log: crate::any::<LogStatus>(), snapshot: crate::any::<Option<SnapshotStatus>>(), dead: crate::any::<DeadStatus>(), waiting: crate::any::<Vec<WaitingStatus>>(), held_parts: crate::any::<Vec<HeldPartStatus>>(), partially_seeded: crate::any::<BTreeMap<String, String>>(), stuck_batch: crate::any::<Option<String>>(), open_sagas: crate::any::<u64>(), sagas: crate::any::<Vec<SagaStatus>>(), readers: crate::any::<Vec<ReaderStatus>>(), consumers_without_worker: crate::any::<Vec<UnattendedConsumerStatus>>(), dead_letters: crate::any::<BTreeMap<String, u64>>(), dead_letters_reason: crate::any::<Option<String>>(), remote_links: crate::any::<Vec<SiteLink>>(), comparisons: crate::any::<Vec<ComparisonStatus>>() }; } };

// tidewire::status::UnattendedConsumerStatus
use tidewire::status::UnattendedConsumerStatus as _;
const _: () = { fn field(it: UnattendedConsumerStatus) { let _: &String = &it.name; } };
const _: () = { fn field(it: UnattendedConsumerStatus) { let _: &u64 = &it.pending_items; } };
const _: () = { fn field(it: UnattendedConsumerStatus) { let _: &Option<String> = &it.last_worker; } };
const _: () = { fn field(it: UnattendedConsumerStatus) { let _: &Option<u64> = &it.worker_left_ms; } };

// tidewire::status::ValueStatus
use tidewire::status::ValueStatus as _;
const _: () = { fn field(it: ValueStatus) { let _: &ValueStorage = &it.setting; } };
const _: () = { fn field(it: ValueStatus) { let _: &u64 = &it.memory_bytes; } };
const _: () = { fn field(it: ValueStatus) { let _: &u64 = &it.buffered_bytes; } };
const _: () = { fn field(it: ValueStatus) { let _: &u64 = &it.disk_bytes; } };
const _: () = { fn field(it: ValueStatus) { let _: &u64 = &it.reclaimable_bytes; } };
const _: () = { fn field(it: ValueStatus) { let _: &u64 = &it.files; } };
const _: () = { fn field(it: ValueStatus) { let _: &u64 = &it.damaged_values; } };

// tidewire::status::WaitingPins
use tidewire::status::WaitingPins as _;
const _: () = { fn field(it: WaitingPins) { let _: &Vec<String> = &it.logs_of; } };
const _: () = { fn field(it: WaitingPins) { let _: &String = &it.reaping_above; } };
const _: () = { fn build(it: WaitingPins) { let _: WaitingPins = WaitingPins { logs_of: crate::any::<Vec<String>>(), reaping_above: crate::any::<String>() }; } };

// tidewire::status::WaitingStatus
use tidewire::status::WaitingStatus as _;
const _: () = { fn field(it: WaitingStatus) { let _: &String = &it.origin; } };
const _: () = { fn field(it: WaitingStatus) { let _: &u64 = &it.bytes; } };
const _: () = { fn field(it: WaitingStatus) { let _: &u64 = &it.since_ms; } };
const _: () = { fn field(it: WaitingStatus) { let _: &WaitsFor = &it.waits_for; } };
const _: () = { fn field(it: WaitingStatus) { let _: &WaitingPins = &it.pins; } };
const _: () = { fn build(it: WaitingStatus) { let _: WaitingStatus = WaitingStatus { origin: crate::any::<String>(), bytes: crate::any::<u64>(), since_ms: crate::any::<u64>(), waits_for: crate::any::<WaitsFor>(), pins: crate::any::<WaitingPins>() }; } };

// tidewire::status::WaitsFor
use tidewire::status::WaitsFor as _;
const _: () = { fn field(it: WaitsFor) { let _: &String = &it.origin; } };
const _: () = { fn field(it: WaitsFor) { let _: &String = &it.hlc; } };
const _: () = { fn field(it: WaitsFor) { let _: &Vec<ComesFrom> = &it.from; } };
const _: () = { fn field(it: WaitsFor) { let _: &bool = &it.asked; } };
const _: () = { fn build(it: WaitsFor) { let _: WaitsFor = WaitsFor { origin: crate::any::<String>(), hlc: crate::any::<String>(), from: crate::any::<Vec<ComesFrom>>(), asked: crate::any::<bool>() }; } };
use tidewire::status::causes as _;

// tidewire::status::causes::all
use tidewire::status::causes::all as _;
const _: () = { fn all() -> impl Iterator<Item = &'static Cause> { tidewire::status::causes::all() } };

// tidewire::status::causes::find
use tidewire::status::causes::find as _;
const _: () = { fn find(id: &str) -> Option<&'static Cause> { tidewire::status::causes::find(id) } };
use tidewire::status::causes::ports as _;

// tidewire::status::causes::ports::ALL
use tidewire::status::causes::ports::ALL as _;
const _: () = { fn value() { let _: &&[&Cause] = &tidewire::status::causes::ports::ALL; } };

// tidewire::status::causes::ports::HOME_SUGGESTED
use tidewire::status::causes::ports::HOME_SUGGESTED as _;
const _: () = { fn value() { let _: &Cause = &tidewire::status::causes::ports::HOME_SUGGESTED; } };

// tidewire::status::causes::ports::KEYSPACE_EVENTS_OFF
use tidewire::status::causes::ports::KEYSPACE_EVENTS_OFF as _;
const _: () = { fn value() { let _: &Cause = &tidewire::status::causes::ports::KEYSPACE_EVENTS_OFF; } };

// tidewire::status::causes::ports::NOT_OWNER
use tidewire::status::causes::ports::NOT_OWNER as _;
const _: () = { fn value() { let _: &Cause = &tidewire::status::causes::ports::NOT_OWNER; } };

// tidewire::status::causes::ports::NO_LEASE
use tidewire::status::causes::ports::NO_LEASE as _;
const _: () = { fn value() { let _: &Cause = &tidewire::status::causes::ports::NO_LEASE; } };

// tidewire::status::causes::ports::OWNER_UNAVAILABLE
use tidewire::status::causes::ports::OWNER_UNAVAILABLE as _;
const _: () = { fn value() { let _: &Cause = &tidewire::status::causes::ports::OWNER_UNAVAILABLE; } };

// tidewire::status::causes::ports::REDIS_HOME_UNAVAILABLE
use tidewire::status::causes::ports::REDIS_HOME_UNAVAILABLE as _;
const _: () = { fn value() { let _: &Cause = &tidewire::status::causes::ports::REDIS_HOME_UNAVAILABLE; } };

// tidewire::status::causes::ports::REJOIN_WAITING
use tidewire::status::causes::ports::REJOIN_WAITING as _;
const _: () = { fn value() { let _: &Cause = &tidewire::status::causes::ports::REJOIN_WAITING; } };

// tidewire::status::causes::ports::SCRIPT_STOPPED
use tidewire::status::causes::ports::SCRIPT_STOPPED as _;
const _: () = { fn value() { let _: &Cause = &tidewire::status::causes::ports::SCRIPT_STOPPED; } };

// tidewire::status::causes::ports::STARTING
use tidewire::status::causes::ports::STARTING as _;
const _: () = { fn value() { let _: &Cause = &tidewire::status::causes::ports::STARTING; } };
use tidewire::status::problem_kinds as _;
use tidewire::status::problem_kinds::ALL as _;
use tidewire::status::problem_kinds::BACKUPS_FAILING as _;
use tidewire::status::problem_kinds::BATCH_INCOMPLETE as _;
use tidewire::status::problem_kinds::BATCH_STUCK as _;
use tidewire::status::problem_kinds::BUNDLES_KEPT as _;
use tidewire::status::problem_kinds::BUNDLES_UNREAD as _;
use tidewire::status::problem_kinds::CATCHING_UP as _;
use tidewire::status::problem_kinds::CERTIFICATE_EXPIRING as _;
use tidewire::status::problem_kinds::CERTIFICATE_UNUSABLE as _;
use tidewire::status::problem_kinds::CHANGE_POSTPONED as _;
use tidewire::status::problem_kinds::CHECKPOINTS_FAILING as _;
use tidewire::status::problem_kinds::CLOCK_DISTRUSTED as _;
use tidewire::status::problem_kinds::CLOCK_NOT_STORED as _;
use tidewire::status::problem_kinds::CLOCK_SKEWED as _;
use tidewire::status::problem_kinds::CLUSTER_MISSING as _;
use tidewire::status::problem_kinds::COMPARISONS_FAILING as _;
use tidewire::status::problem_kinds::CONSUMER_FAILING as _;
use tidewire::status::problem_kinds::CONSUMER_HOME_SEALED as _;
use tidewire::status::problem_kinds::CONSUMER_ITEM_FAILING as _;
use tidewire::status::problem_kinds::CONSUMER_PAUSED as _;
use tidewire::status::problem_kinds::CONSUMER_POSITION_LOST as _;
use tidewire::status::problem_kinds::CONSUMER_RAN_TWICE as _;
use tidewire::status::problem_kinds::CONSUMER_STALLED as _;
use tidewire::status::problem_kinds::DEADLINE_NOT_MERGED as _;
use tidewire::status::problem_kinds::DEAD_LETTERS as _;
use tidewire::status::problem_kinds::DELETED_KEY_RETURNED as _;
use tidewire::status::problem_kinds::DELETE_SKIPPED as _;
use tidewire::status::problem_kinds::DROPPING_KEYS as _;
use tidewire::status::problem_kinds::EVICTION_BLOCKED as _;
use tidewire::status::problem_kinds::EXPIRED_EARLY as _;
use tidewire::status::problem_kinds::FILES_LOST as _;
use tidewire::status::problem_kinds::FINISHING_CATCH_UP as _;
use tidewire::status::problem_kinds::FRAMES_DAMAGED as _;
use tidewire::status::problem_kinds::HOME_NOT_SHARED as _;
use tidewire::status::problem_kinds::HOME_SUGGESTED as _;
use tidewire::status::problem_kinds::HOME_WAITING as _;
use tidewire::status::problem_kinds::INTEREST_NOT_APPLIED as _;
use tidewire::status::problem_kinds::KEYSPACE_EVENTS_OFF as _;
use tidewire::status::problem_kinds::KEYS_DIFFER as _;
use tidewire::status::problem_kinds::LEASE_EXPIRED as _;
use tidewire::status::problem_kinds::LINK_REFUSED as _;
use tidewire::status::problem_kinds::LINK_STALLED as _;
use tidewire::status::problem_kinds::LISTENER_FAILING as _;
use tidewire::status::problem_kinds::LOG_FAILING as _;
use tidewire::status::problem_kinds::LOG_HELD as _;
use tidewire::status::problem_kinds::LOG_RECREATED as _;
use tidewire::status::problem_kinds::LOG_SHORTENED as _;
use tidewire::status::problem_kinds::LOG_TOO_LARGE as _;
use tidewire::status::problem_kinds::LOG_TOO_OLD as _;
use tidewire::status::problem_kinds::LOG_WENT_BACK as _;
use tidewire::status::problem_kinds::LOSS_CHECK_UNAVAILABLE as _;
use tidewire::status::problem_kinds::MAILBOX_SILENT as _;
use tidewire::status::problem_kinds::MEMORY_FULL as _;
use tidewire::status::problem_kinds::METADATA_LOST as _;
use tidewire::status::problem_kinds::NEVER_CAUGHT_UP as _;
use tidewire::status::problem_kinds::NODE_DUPLICATE as _;
use tidewire::status::problem_kinds::NODE_UNFIT as _;
use tidewire::status::problem_kinds::NOT_OWNER as _;
use tidewire::status::problem_kinds::OBSERVER_PANICKED as _;
use tidewire::status::problem_kinds::OWNERSHIP_ENDED as _;
use tidewire::status::problem_kinds::OWNER_UNAVAILABLE as _;
use tidewire::status::problem_kinds::PARTIALLY_SEEDED as _;
use tidewire::status::problem_kinds::PEER_INVALID as _;
use tidewire::status::problem_kinds::REDIS_HOME_UNAVAILABLE as _;
use tidewire::status::problem_kinds::REDIS_SCRIPT_STOPPED as _;
use tidewire::status::problem_kinds::RELOAD_FAILED as _;
use tidewire::status::problem_kinds::RESEEDING as _;
use tidewire::status::problem_kinds::RESTORE_BLOCKED as _;
use tidewire::status::problem_kinds::RESTORING as _;
use tidewire::status::problem_kinds::RETIRED as _;
use tidewire::status::problem_kinds::RETIRED_WRITES_MISSING as _;
use tidewire::status::problem_kinds::RETIRED_WRITES_NEED_SEED as _;
use tidewire::status::problem_kinds::RETIRED_WRITES_UNAVAILABLE as _;
use tidewire::status::problem_kinds::RETIREMENT_DISPUTED as _;
use tidewire::status::problem_kinds::RETIREMENT_FAILING as _;
use tidewire::status::problem_kinds::RETIREMENT_STALLED as _;
use tidewire::status::problem_kinds::RIVAL_HOMES as _;
use tidewire::status::problem_kinds::SAGA_ENDED_TWICE as _;
use tidewire::status::problem_kinds::SEED_LACKED_KEYS as _;
use tidewire::status::problem_kinds::SHUTTING_DOWN as _;
use tidewire::status::problem_kinds::SINK_CANNOT_READ as _;
use tidewire::status::problem_kinds::SINK_DEAD_LETTERS as _;
use tidewire::status::problem_kinds::SINK_FAILING as _;
use tidewire::status::problem_kinds::SINK_FAILOVER_BLOCKED as _;
use tidewire::status::problem_kinds::SINK_HALTED as _;
use tidewire::status::problem_kinds::SINK_INCOMPLETE as _;
use tidewire::status::problem_kinds::SINK_LACKS_REPLICAS as _;
use tidewire::status::problem_kinds::SINK_LATE_WRITES as _;
use tidewire::status::problem_kinds::SINK_MAY_DIFFER as _;
use tidewire::status::problem_kinds::SINK_OWNER_UNREACHABLE as _;
use tidewire::status::problem_kinds::SINK_SLOWED as _;
use tidewire::status::problem_kinds::SINK_STALLED as _;
use tidewire::status::problem_kinds::SINK_UNRESPONSIVE as _;
use tidewire::status::problem_kinds::SINK_WAITING as _;
use tidewire::status::problem_kinds::SITE_DUPLICATE as _;
use tidewire::status::problem_kinds::SITE_NAMES_NOT_STORED as _;
use tidewire::status::problem_kinds::SNAPSHOTS_FAILING as _;
use tidewire::status::problem_kinds::SOURCE_DISCARDED_ROWS as _;
use tidewire::status::problem_kinds::SOURCE_DIVERGED as _;
use tidewire::status::problem_kinds::SOURCE_HALTED as _;
use tidewire::status::problem_kinds::SOURCE_STALLED as _;
use tidewire::status::problem_kinds::STANDBY_FAILING as _;
use tidewire::status::problem_kinds::STANDBY_SETTINGS_DIFFER as _;
use tidewire::status::problem_kinds::STANDBY_VERSION_DIFFERS as _;
use tidewire::status::problem_kinds::STARTING as _;
use tidewire::status::problem_kinds::STORE_FAILING as _;
use tidewire::status::problem_kinds::STORE_LOST_OBJECTS as _;
use tidewire::status::problem_kinds::STORE_NOT_SYNCHRONOUS as _;
use tidewire::status::problem_kinds::STREAM_HOME_SEALED as _;
use tidewire::status::problem_kinds::STREAM_KEY_MISSING as _;
use tidewire::status::problem_kinds::STREAM_KEY_OVERWRITTEN as _;
use tidewire::status::problem_kinds::STREAM_NOT_RENEWED as _;
use tidewire::status::problem_kinds::STREAM_PARTLY_LOADED as _;
use tidewire::status::problem_kinds::STREAM_ROLLED_BACK as _;
use tidewire::status::problem_kinds::STREAM_RULE_FAILING as _;
use tidewire::status::problem_kinds::STREAM_TRIM_STALLED as _;
use tidewire::status::problem_kinds::TAKEOVER_FAILING as _;
use tidewire::status::problem_kinds::TASK_PANICKED as _;
use tidewire::status::problem_kinds::TOMBSTONES_KEPT as _;
use tidewire::status::problem_kinds::TOO_MANY_VALUE_FILES as _;
use tidewire::status::problem_kinds::TRANSPORT_UNREACHABLE as _;
use tidewire::status::problem_kinds::TREE_DAMAGED as _;
use tidewire::status::problem_kinds::UNKNOWN_CALLER as _;
use tidewire::status::problem_kinds::VALUES_DAMAGED as _;
use tidewire::status::problem_kinds::VALUE_DISK_FULL as _;
use tidewire::status::problem_kinds::VALUE_FILES_FAILING as _;
use tidewire::status::problem_kinds::WEBHOOK_FAILING as _;
use tidewire::status::problem_kinds::WRITES_DROPPED as _;
use tidewire::status::problem_kinds::WRITES_HELD_BACK as _;
use tidewire::status::problem_kinds::WRITES_MISSING as _;
use tidewire::status::problem_kinds::WRITES_STALLED as _;
use tidewire::streams as _;

// tidewire::streams::Append
use tidewire::streams::Append as _;
const _: () = { fn same(it: PhantomData<tidewire::streams::Append>) -> PhantomData<Append> { it } };

// tidewire::streams::Appended
use tidewire::streams::Appended as _;
const _: () = { fn same(it: PhantomData<tidewire::streams::Appended>) -> PhantomData<Appended> { it } };

// tidewire::streams::Fork
use tidewire::streams::Fork as _;
const _: () = { fn same(it: PhantomData<tidewire::streams::Fork>) -> PhantomData<Fork> { it } };

// tidewire::streams::ForkPart
use tidewire::streams::ForkPart as _;
const _: () = { fn same(it: PhantomData<tidewire::streams::ForkPart>) -> PhantomData<ForkPart> { it } };

// tidewire::streams::ForkedFrom
use tidewire::streams::ForkedFrom as _;
const _: () = { fn same(it: PhantomData<tidewire::streams::ForkedFrom>) -> PhantomData<ForkedFrom> { it } };

// tidewire::streams::KeySource
use tidewire::streams::KeySource as _;
const _: () = { fn same(it: PhantomData<tidewire::streams::KeySource>) -> PhantomData<KeySource> { it } };

// tidewire::streams::StreamEpoch
use tidewire::streams::StreamEpoch as _;
const _: () = { fn same(it: PhantomData<tidewire::streams::StreamEpoch>) -> PhantomData<StreamEpoch> { it } };

// tidewire::streams::StreamInfo
use tidewire::streams::StreamInfo as _;
const _: () = { fn same(it: PhantomData<tidewire::streams::StreamInfo>) -> PhantomData<StreamInfo> { it } };

// tidewire::streams::StreamItem
use tidewire::streams::StreamItem as _;
const _: () = { fn same(it: PhantomData<tidewire::streams::StreamItem>) -> PhantomData<StreamItem> { it } };

// tidewire::streams::StreamOptions
use tidewire::streams::StreamOptions as _;
const _: () = { fn same(it: PhantomData<tidewire::streams::StreamOptions>) -> PhantomData<StreamOptions> { it } };

// tidewire::streams::StreamPosition
use tidewire::streams::StreamPosition as _;
const _: () = { fn same(it: PhantomData<tidewire::streams::StreamPosition>) -> PhantomData<StreamPosition> { it } };

// tidewire::streams::StreamProducer
use tidewire::streams::StreamProducer as _;
const _: () = { fn same(it: PhantomData<tidewire::streams::StreamProducer>) -> PhantomData<StreamProducer> { it } };

// tidewire::streams::StreamReader
use tidewire::streams::StreamReader as _;
const _: () = { fn same(it: PhantomData<tidewire::streams::StreamReader>) -> PhantomData<StreamReader> { it } };

// tidewire::streams::StreamRule
use tidewire::streams::StreamRule as _;
const _: () = { fn same(it: PhantomData<tidewire::streams::StreamRule>) -> PhantomData<StreamRule> { it } };

// tidewire::streams::StreamStart
use tidewire::streams::StreamStart as _;
const _: () = { fn same(it: PhantomData<tidewire::streams::StreamStart>) -> PhantomData<StreamStart> { it } };
use tidewire::trace as _;

// tidewire::trace::DeliveryState
use tidewire::trace::DeliveryState as _;
const _: () = { fn build(it: DeliveryState) { let _: DeliveryState = DeliveryState::Passed; } };
const _: () = { fn build(it: DeliveryState) { let _: DeliveryState = DeliveryState::Pending; } };
const _: () = { fn build(it: DeliveryState) { let _: DeliveryState = DeliveryState::LeftOut; } };
const _: () = { fn build(it: DeliveryState) { let _: DeliveryState = DeliveryState::SetAside; } };
const _: () = { fn build(it: DeliveryState) { let _: DeliveryState = DeliveryState::Unknown; } };

// tidewire::trace::DeliveryTrace
use tidewire::trace::DeliveryTrace as _;
const _: () = { fn field(it: DeliveryTrace) { let _: &String = &it.name; } };
const _: () = { fn field(it: DeliveryTrace) { let _: &DeliveryState = &it.state; } };
const _: () = { fn field(it: DeliveryTrace) { let _: &Option<String> = &it.reason; } };
const _: () = { fn field(it: DeliveryTrace) { let _: &Option<String> = &it.owner; } };

// tidewire::trace::KeyState
use tidewire::trace::KeyState as _;
const _: () = { fn build(it: KeyState) { let _: KeyState = KeyState::Live; } };
const _: () = { fn build(it: KeyState) { let _: KeyState = KeyState::Expired; } };
const _: () = { fn build(it: KeyState) { let _: KeyState = KeyState::Deleted; } };
const _: () = { fn build(it: KeyState) { let _: KeyState = KeyState::RangeDeleted; } };
const _: () = { fn build(it: KeyState) { let _: KeyState = KeyState::Unknown; } };
const _: () = { fn build(it: KeyState) { let _: KeyState = KeyState::NotHeld; } };

// tidewire::trace::KeyTrace
use tidewire::trace::KeyTrace as _;
const _: () = { fn field(it: KeyTrace) { let _: &String = &it.site; } };
const _: () = { fn field(it: KeyTrace) { let _: &String = &it.tree; } };
const _: () = { fn field(it: KeyTrace) { let _: &KeyState = &it.state; } };
const _: () = { fn field(it: KeyTrace) { let _: &Option<TracedWrite> = &it.write; } };
const _: () = { fn field(it: KeyTrace) { let _: &Vec<SiteTrace> = &it.sites; } };
const _: () = { fn field(it: KeyTrace) { let _: &Vec<DeliveryTrace> = &it.sinks; } };
const _: () = { fn field(it: KeyTrace) { let _: &Vec<DeliveryTrace> = &it.readers; } };
const _: () = { fn field(it: KeyTrace) { let _: &Vec<DeliveryTrace> = &it.consumers; } };
const _: () = { fn field(it: KeyTrace) { let _: &Vec<WaitingWrite> = &it.waiting; } };
const _: () = { fn field(it: KeyTrace) { let _: &bool = &it.waiting_complete; } };

// tidewire::trace::SiteTrace
use tidewire::trace::SiteTrace as _;
const _: () = { fn field(it: SiteTrace) { let _: &String = &it.site; } };
const _: () = { fn field(it: SiteTrace) { let _: &SiteTraceState = &it.state; } };
const _: () = { fn field(it: SiteTrace) { let _: &Vec<SiteLink> = &it.links; } };

// tidewire::trace::SiteTraceState
use tidewire::trace::SiteTraceState as _;
const _: () = { fn build(it: SiteTraceState) { let _: SiteTraceState = SiteTraceState::Has; } };
const _: () = { fn build(it: SiteTraceState) { let _: SiteTraceState = SiteTraceState::Lacks; } };
const _: () = { fn build(it: SiteTraceState) { let _: SiteTraceState = SiteTraceState::NotHeld; } };
const _: () = { fn build(it: SiteTraceState) { let _: SiteTraceState = SiteTraceState::Unknown; } };
const _: () = { fn build(it: SiteTraceState) { let _: SiteTraceState = SiteTraceState::Sealed; } };

// tidewire::trace::TracedWrite
use tidewire::trace::TracedWrite as _;
const _: () = { fn field(it: TracedWrite) { let _: &String = &it.op; } };
const _: () = { fn field(it: TracedWrite) { let _: &String = &it.version; } };
const _: () = { fn field(it: TracedWrite) { let _: &String = &it.origin; } };
const _: () = { fn field(it: TracedWrite) { let _: &u64 = &it.hlc_ms; } };
const _: () = { fn field(it: TracedWrite) { let _: &Option<String> = &it.dot; } };
const _: () = { fn field(it: TracedWrite) { let _: &bool = &it.seeded; } };
const _: () = { fn field(it: TracedWrite) { let _: &Option<String> = &it.value_type; } };
const _: () = { fn field(it: TracedWrite) { let _: &Option<u64> = &it.value_bytes; } };
const _: () = { fn field(it: TracedWrite) { let _: &Option<String> = &it.deadline_ms; } };

// tidewire::trace::WaitingWrite
use tidewire::trace::WaitingWrite as _;
const _: () = { fn field(it: WaitingWrite) { let _: &String = &it.op; } };
const _: () = { fn field(it: WaitingWrite) { let _: &String = &it.version; } };
const _: () = { fn field(it: WaitingWrite) { let _: &u64 = &it.since_ms; } };
const _: () = { fn field(it: WaitingWrite) { let _: &Option<String> = &it.waits_for; } };
const _: () = { fn field(it: WaitingWrite) { let _: &Option<String> = &it.dead_letter; } };
const _: () = { fn field(it: WaitingWrite) { let _: &String = &it.reason; } };

// Trait implementations
const _: () = { fn has<F, C, T, This: ?Sized + Make<C, Made = T>>() where F: Fn(C) -> Result<T, InvalidSettings> + Send + Sync + 'static {} fn traits<F, C, T>() where F: Fn(C) -> Result<T, InvalidSettings> + Send + Sync + 'static { has::<F, C, T, F>() } };
const _: () = { fn has<S, This: ?Sized + Send>() where S: Send {} fn traits<S>() where S: Send { has::<S, KeyPrefixes<S>>() } };
const _: () = { fn has<S, This: ?Sized + Sync>() where S: Sync {} fn traits<S>() where S: Sync { has::<S, KeyPrefixes<S>>() } };
const _: () = { fn has<S, This: ?Sized + Unpin>() where S: Unpin {} fn traits<S>() where S: Unpin { has::<S, KeyPrefixes<S>>() } };
const _: () = { fn has<S: Debug, This: ?Sized + Debug>() {} fn traits<S: Debug>() { has::<S, KeyPrefixes<S>>() } };
const _: () = { fn has<S: Sink, This: ?Sized + Sink>() {} fn traits<S: Sink>() { has::<S, KeyPrefixes<S>>() } };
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
const _: () = { fn has<T: FeedSource + LogView + ChangeView, This: ?Sized + PumpLog>() {} fn traits<T: FeedSource + LogView + ChangeView>() { has::<T, T>() } };
const _: () = { fn traits() where Box<dyn Sink>: Sink {} };
const _: () = { fn traits() where Duration: From<HumanDuration> {} };
const _: () = { fn traits() where ClusterBuilder: Clone + Send + Sync + Unpin {} };
const _: () = { fn traits() where ClusterConfig: Clone + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where Cluster: Clone + Send + Sync + Unpin + Debug + Site {} };
const _: () = { fn traits() where Peer: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where Reloaded: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SinkOptions: Clone + Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where BackupSettings: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where CompatibilitySettings: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where ConfigError: Clone + Eq + From<Problem> + PartialEq + Send + Sync + Unpin + std::error::Error + Debug + Display {} };
const _: () = { fn traits() where tidewire::config::Consistency: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where tidewire::config::Delivery: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where Identity: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where LimitSettings: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where Listen: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where LogSettings: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where MailboxConfig: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where Merge: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where tidewire::config::OnPoison: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where tidewire::config::OnPositionLost: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where OnStall: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where PathSettings: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where Problem: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug + Display {} };
const _: () = { fn traits() where ProviderSettings: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where RedisSettings: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where Role: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug + Display {} };
const _: () = { fn traits() where SinkConfig: Clone + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where SinkStart: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where SiteSettings: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where SourceConfig: Clone + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where StreamRuleConfig: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where StreamSettings: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where TlsSettings: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where TokenConfig: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where TreeConfig: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where TreeRight: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where ValueStorage: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where AccessToken: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where AdminCommand: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where tidewire::http::HttpConfig: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where HttpServer: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where LetterAction: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where NodeAction: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where PeerAction: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SinkAction: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SourceAction: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where WebhookConfig: Clone + Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Server: Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where RedisConfig: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where RedisServer: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where NameList: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where RetireOptions: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where RetiredSiteSummary: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where RetiredSite: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where RetiredTreeSummary: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where RetiredTree: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where RetirementReport: Clone + Eq + From<RetirementSummary> + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where RetirementStage: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where RetirementState: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where RetirementStatus: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where RetirementSummary: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where ReturnMode: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ReturnSummary: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where SealReport: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where InitOptions: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SiteNode: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SiteRecovery: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where SiteTransfer: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where AbandonedWork: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug + Display {} };
const _: () = { fn traits() where BackupStatus: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where ComesFrom: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where ComparisonStatus: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where DeadStatus: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where DetailedStatus: Clone + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where Direction: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where FallOffStatus: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where HealthState: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where Health: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where HeldPartStatus: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where HomeMove: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where HomeStatus: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where Lag: Clone + Copy + Default + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where LatencyStatus: Clone + Copy + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where ListenStatus: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where LogStatus: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where MailboxStatus: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where Member: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where MemoryStatus: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where NodeList: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where NodeOwner: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where NodeReport: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where NodeRole: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where NodeStatus: Clone + Default + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where OwnedSink: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where PeerSource: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where PeerStatus: Clone + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where PinnedBy: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where ReaderStatus: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where Readiness: Clone + Eq + From<Result<(), Vec<String>>> + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where RefusedStatus: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where SagaStatus: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where SharedSettings: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where ShutdownReport: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where tidewire::status::SinkStatus: Clone + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where SinkTakeover: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where SiteLink: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where SnapshotStatus: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where SourceStatus: Clone + Default + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where SourceTableStatus: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where SourceTakeover: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where StableStatus: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where StandbyStatus: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where Status: Clone + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where TakeoverPhase: Clone + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where TreeMember: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where TreeSource: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where TreeStatus: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where UnattendedConsumerStatus: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where ValueStatus: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where WaitingPins: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where WaitingStatus: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where WaitsFor: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where DeliveryState: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where DeliveryTrace: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where KeyState: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where KeyTrace: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where SiteTraceState: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where SiteTrace: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where TracedWrite: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where WaitingWrite: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where InvalidSettings: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + Debug + Display {} };
const _: () = { fn traits() where ColumnType: Clone + Copy + Eq + From<ScalarType> + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug + Display {} };
const _: () = { fn traits() where Encoder: Send + Sync + Unpin {} };
const _: () = { fn traits() where FormatName: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where FormatSettings: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where HeaderName: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where Headers: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where tidewire_connectors::format::Message: Clone + Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Redaction: Clone + Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ScalarType: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug + Display {} };
const _: () = { fn traits() where SetOp: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where tidewire_connectors::http::HttpConfig: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where HttpSink: Send + Unpin + Debug + Sink + StatefulSink {} };
const _: () = { fn traits() where JsonlConfig: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where JsonlSink: Send + Sync + Unpin + Sink + StatefulSink {} };
const _: () = { fn traits() where tidewire_connectors::kafka::Compression: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where KafkaConfig: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where KafkaDelivery: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where KafkaMode: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where KafkaOAuth: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where KafkaSecurity: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where KafkaSink: Send + Sync + Unpin + Debug + Sink + StatefulSink {} };
const _: () = { fn traits() where KafkaSourceConfig: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where KafkaSource: Send + Sync + Unpin + Debug + tidewire_source::Source {} };
const _: () = { fn traits() where KafkaStart: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where OnInvalidMessage: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where OnMissingKey: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where SchemaRegistryConfig: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where SecurityProtocol: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where ValueFormat: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where KafkaMailboxConfig: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Debug {} };
const _: () = { fn traits() where KafkaMailbox: Send + Sync + Unpin + Debug + Mailbox {} };
const _: () = { fn traits() where OnLargeRow: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Debug {} };
const _: () = { fn traits() where OnMigration: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Debug {} };
const _: () = { fn traits() where OnTransientRow: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Debug {} };
const _: () = { fn traits() where PostgresSinkConfig: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Debug {} };
const _: () = { fn traits() where PostgresSink: Send + Unpin + Debug + Sink + StatefulSink {} };
const _: () = { fn traits() where PostgresSourceConfig: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Debug {} };
const _: () = { fn traits() where PostgresSourceMode: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Debug {} };
const _: () = { fn traits() where PostgresSource: Clone + Send + Sync + Unpin + Debug + tidewire_source::Source {} };
const _: () = { fn traits() where Credentials: Send + Sync + Unpin + Debug + Renewable {} };
const _: () = { fn traits() where ServerCertificate: Send + Sync + Unpin + Debug + Renewable {} };
const _: () = { fn traits() where TlsFiles: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where GrpcConfig: Clone + Default + Send + Sync + Unpin + Deserialize<'static> + Debug {} };
const _: () = { fn traits() where GrpcTransport: Clone + Send + Sync + Unpin + Debug + Transport {} };
const _: () = { fn traits() where BackoffSettings: Clone + Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Backoff: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where OriginMarks: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where VersionVector: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug + FromIterator<(OriginTag, Hlc)> {} };
const _: () = { fn traits() where Watermarks: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Watermark: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where HybridClock: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SystemClock: Clone + Copy + Default + Send + Sync + Unpin + Debug + WallClock {} };
const _: () = { fn traits() where tidewire_core::cursors::Consumer: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where OpenReader: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ReaderInfo: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Readers: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Registry: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ReportOutcome: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where StoredSink: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Window: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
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
const _: () = { fn traits() where tidewire_core::error::Error: From<InvalidSettings> {} };
const _: () = { fn traits() where LinkErrorKind: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where LinkError: Clone + Send + Sync + Unpin + std::error::Error + Debug + Display {} };
const _: () = { fn traits() where MetaErrorKind: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where MetaError: Clone + Send + Sync + Unpin + std::error::Error + Debug + Display {} };
const _: () = { fn traits() where SinkErrorKind: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SinkError: Clone + From<tidewire_core::error::Error> + Send + Sync + Unpin + std::error::Error + Debug + Display {} };
const _: () = { fn traits() where SinkError: From<InvalidSettings> {} };
const _: () = { fn traits() where StorageErrorKind: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where StorageError: Clone + From<std::io::Error> + Send + Sync + Unpin + std::error::Error + Debug + Display {} };
const _: () = { fn traits() where tidewire_core::feed::Batch: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Cursor: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug + Display + Hash + FromStr<Err = tidewire_core::error::Error> {} };
const _: () = { fn traits() where FeedError: Clone + From<tidewire_core::error::Error> + Send + Sync + Unpin + std::error::Error + Debug + Display {} };
const _: () = { fn traits() where FeedOptions: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where FilteredBatch: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where KeyRange: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Resolved: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SnapshotPosition: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where StateRows: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where StateRow: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Cause: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Ending: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where FindingRegister: Clone + Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Finding: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + prost::Message + Debug {} };
const _: () = { fn traits() where HealthProblem: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug + Display {} };
const _: () = { fn traits() where ProblemKind: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug + Hash {} };
const _: () = { fn traits() where ProblemSeverity: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug + Hash {} };
const _: () = { fn traits() where ProblemSubject: Clone + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug + Hash {} };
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
const _: () = { fn traits() where Version: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug + Display + Hash + FromStr<Err = tidewire_core::error::Error> {} };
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
const _: () = { fn traits() where tidewire_core::record::Frame: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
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
const _: () = { fn traits() where DeadLetters: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where DeadLetter: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Fill: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where KeptPosition: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Leases: Clone + Send + Sync + Unpin {} };
const _: () = { fn traits() where tidewire_core::sink::Lease: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where tidewire_core::sink::OnPoison: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where tidewire_core::sink::OnPositionLost: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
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
const _: () = { fn traits() where tidewire_core::sink::SinkStatus: Clone + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SinkTenure: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where StoredPosition: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where BackgroundLoop: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Tasks: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Threads: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where CertificateNames: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug + Display {} };
const _: () = { fn traits() where CuttableTransport: Clone + Send + Sync + Unpin + Debug + Transport {} };
const _: () = { fn traits() where DialTarget: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Link: Send + Unpin + Debug {} };
const _: () = { fn traits() where MemNetwork: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where MemTransport: Clone + Send + Sync + Unpin + Debug + Transport {} };
const _: () = { fn traits() where MessageLinks: Send + Sync + Unpin + Debug + Transport {} };
const _: () = { fn traits() where Packer: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where PeerIdentity: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug + Display {} };
const _: () = { fn traits() where Protocols: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where StreamLinks: Clone + Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Assembler: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where tidewire_core::transport::pages::PageGroup: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where tidewire_core::transport::pages::Page: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Ack: Clone + Default + PartialEq + Send + Sync + Unpin + prost::Message + Debug {} };
const _: () = { fn traits() where AppendAnswer: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + prost::Message + Debug + Hash {} };
const _: () = { fn traits() where AppendRequest: Clone + Default + PartialEq + Send + Sync + Unpin + prost::Message + Debug {} };
const _: () = { fn traits() where tidewire_core::transport::wire::DeletedKeys: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + prost::Message + Debug + Hash {} };
const _: () = { fn traits() where DigestRequest: Clone + Default + PartialEq + Send + Sync + Unpin + prost::Message + Debug {} };
const _: () = { fn traits() where EntryVersion: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + prost::Message + Debug + Hash {} };
const _: () = { fn traits() where ForwardedOrigin: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + prost::Message + Debug + Hash {} };
const _: () = { fn traits() where tidewire_core::transport::wire::Frame: Clone + Default + PartialEq + Send + Sync + Unpin + prost::Message + Debug {} };
const _: () = { fn traits() where Goodbye: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + prost::Message + Debug + Hash {} };
const _: () = { fn traits() where Heartbeat: Clone + Default + PartialEq + Send + Sync + Unpin + prost::Message + Debug {} };
const _: () = { fn traits() where Hello: Clone + Default + PartialEq + Send + Sync + Unpin + prost::Message + Debug {} };
const _: () = { fn traits() where Holdings: Clone + Default + PartialEq + Send + Sync + Unpin + prost::Message + Debug {} };
const _: () = { fn traits() where LinkReports: Clone + Default + PartialEq + Send + Sync + Unpin + prost::Message + Debug {} };
const _: () = { fn traits() where LinkReport: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + prost::Message + Debug + Hash {} };
const _: () = { fn traits() where OriginHlc: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + prost::Message + Debug + Hash {} };
const _: () = { fn traits() where OriginHolding: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + prost::Message + Debug + Hash {} };
const _: () = { fn traits() where OriginRefusal: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + prost::Message + Debug + Hash {} };
const _: () = { fn traits() where OriginWatermarks: Clone + Default + PartialEq + Send + Sync + Unpin + prost::Message + Debug {} };
const _: () = { fn traits() where PackedGroups: Clone + Default + PartialEq + Send + Sync + Unpin + prost::Message + Debug {} };
const _: () = { fn traits() where tidewire_core::transport::wire::PageGroup: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + prost::Message + Debug + Hash {} };
const _: () = { fn traits() where PageRefusal: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + prost::Message + Debug + Hash {} };
const _: () = { fn traits() where tidewire_core::transport::wire::Page: Clone + Default + PartialEq + Send + Sync + Unpin + prost::Message + Debug {} };
const _: () = { fn traits() where PartitionMark: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + prost::Message + Debug + Hash {} };
const _: () = { fn traits() where PartitionWatermark: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + prost::Message + Debug + Hash {} };
const _: () = { fn traits() where Pause: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + prost::Message + Debug + Hash {} };
const _: () = { fn traits() where RangeDigests: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + prost::Message + Debug + Hash {} };
const _: () = { fn traits() where RangeEntries: Clone + Default + PartialEq + Send + Sync + Unpin + prost::Message + Debug {} };
const _: () = { fn traits() where Refusal: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + prost::Message + Debug + Hash {} };
const _: () = { fn traits() where ReportAttachment: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + prost::Message + Debug + Hash {} };
const _: () = { fn traits() where Reports: Clone + Default + PartialEq + Send + Sync + Unpin + prost::Message + Debug {} };
const _: () = { fn traits() where RetirementBulletin: Clone + Default + PartialEq + Send + Sync + Unpin + prost::Message + Debug {} };
const _: () = { fn traits() where RetirementNotice: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + prost::Message + Debug + Hash {} };
const _: () = { fn traits() where RetirementStanding: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + prost::Message + Debug + Hash {} };
const _: () = { fn traits() where tidewire_core::transport::wire::SiteReport: Clone + Default + PartialEq + Send + Sync + Unpin + prost::Message + Debug {} };
const _: () = { fn traits() where SnapshotBegin: Clone + Default + PartialEq + Send + Sync + Unpin + prost::Message + Debug {} };
const _: () = { fn traits() where SnapshotChunk: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + prost::Message + Debug + Hash {} };
const _: () = { fn traits() where SnapshotEnd: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + prost::Message + Debug + Hash {} };
const _: () = { fn traits() where SnapshotRequest: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + prost::Message + Debug + Hash {} };
const _: () = { fn traits() where Welcome: Clone + Default + PartialEq + Send + Sync + Unpin + prost::Message + Debug {} };
const _: () = { fn traits() where Body: Clone + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Applied: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Applying: Send + Unpin {} };
const _: () = { fn traits() where BatchPart: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Change: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where tidewire_core::tree::Consistency: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Feature: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Imported: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Located: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where MergedChange: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Number: Clone + Copy + PartialEq + Send + Sync + Unpin + Debug + Display {} };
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
#[cfg(feature = "test-util")] const _: () = { fn traits() where TestSites: Send + Sync + Unpin + Debug + Index<&'static str, Output = Cluster> {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where DiskFaults: Clone + Send + Sync + Unpin {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where DiskOperation: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where FaultyDisk: Send + Sync + Unpin + Disk {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where MemDisk: Clone + Default + Send + Sync + Unpin + Disk {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where FaultyMeta: Clone + Send + Sync + Unpin + MetaStore {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where MemMeta: Clone + Default + Send + Sync + Unpin + MetaStore {} };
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
#[cfg(feature = "test-util")] const _: () = { fn traits() where Decoder: Clone + Copy + Send + Sync + Unpin + Debug {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where Seeds: Send + Sync + Unpin + Debug + Iterator<Item = u64> {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where MediumFaults: Clone + Default + Send + Sync + Unpin + Debug {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where MemMedium: Clone + Send + Sync + Unpin + Debug {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where TransportSuite<'static>: Unpin {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where Sides: Send + Sync + Unpin {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where FaultySource: Send + Sync + Unpin + LogSource {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where FaultyStorage: Send + Sync + Unpin + WalStorage {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where LogSourceSubject: Send + Sync + Unpin {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where MemSource: Clone + Send + Sync + Unpin + Debug + LogSource {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where MemStorage: Clone + Send + Sync + Unpin + Debug + WalStorage {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where WalCall: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where WalFaults: Clone + Send + Sync + Unpin {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where WalFault: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where WalSubject: Send + Sync + Unpin {} };
