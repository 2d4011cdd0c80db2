//! Traits and types for writing custom components. `tidewire::plugin` documents them, and adds the custom server.

pub use async_trait::async_trait;
pub use tidewire_connectors::InvalidSettings;
pub use tidewire_core::causal::{OriginMarks, Watermark, Watermarks};
pub use tidewire_core::clock::WallClock;
pub use tidewire_core::disk::{DirLock, Disk, DiskFile, OpenMode};
pub use tidewire_core::error::{
    LinkError, LinkErrorKind, MetaError, MetaErrorKind, SinkError, SinkErrorKind, StorageError,
    StorageErrorKind,
};
pub use tidewire_core::feed::{Batch, Cursor, Resolved, SnapshotPosition, StateRow, StateRows};
pub use tidewire_core::id::{
    BootId, Epoch, GroupSequence, OriginTag, SeedNumber, SinkInstance, SinkName, TreeName,
};
pub use tidewire_core::meta::{MetaChange, MetaStore};
pub use tidewire_core::random::Random;
/// The binary format of the records in a [`Batch`].
pub use tidewire_core::record;
pub use tidewire_core::sink::{
    BackoffSettings, DeadLetter, DeadLetters, KeptPosition, OnPoison, OnPositionLost, PositionCheck,
    PumpSettings, Sink, SinkContext, SinkSettings, StatefulSink, StoredPosition,
};
pub use tidewire_core::sink::{OwnerRecord, Ownership, SinkOwner, SinkProgress, SinkTenure};
pub use tidewire_core::tasks::{BackgroundLoop, Begun, Tasks, Threads};
/// The messages that sites exchange over a link.
pub use tidewire_core::transport::wire;
pub use tidewire_core::transport::{
    DialTarget, Link, LinkReceiver, LinkSender, Listener, MessageLinks, MessageSocket, PeerIdentity,
    StreamLinks, Transport, extend_timeout,
};
pub use tidewire_core::tree::{
    ChangeView, Consistency, DestinationSink, Feature, Located, LogView, Progress, ResumePoint, SeedPartners,
    SeedPin, SeedReader, Standing, TreeFeature, TreeIdentity,
};
pub use tidewire_core::wal::{
    Bounds, Completion, CopiedFile, Filter, FoundLog, GroupReader, LogIdentity, LogSource, LogStart, Mirror,
    PartitionExtent, PartitionKey, Selected, Selection, StorageOutcome, TreeFile, Visitor, WalStorage,
};
pub use tidewire_mailbox::{Channel, Mailbox, MessageId};
pub use tidewire_site::store::{Latency, Store, StoreError, StoreErrorKind, Swapped, Tag};
#[doc(hidden)]
pub use tidewire_source::SourceFinding;
pub use tidewire_source::{
    BatchLimits, Confirmed, Source, SourceBatch, SourceContext, SourceError, SourceErrorKind, SourceLag,
    SourcePhase, SourceReporter, SourceSettings, StoredValue,
};

/// Conformance suites, and in-memory and fault-injecting implementations, for testing custom components.
#[cfg(feature = "testing")]
pub mod testing {
    pub use tidewire_core::disk::{
        CrashImages, DiskFaults, DiskOperation, FaultyDisk, MemDisk, conformance as disk_conformance,
    };
    pub use tidewire_core::meta::{FaultyMeta, MemMeta, conformance as meta_conformance};
    pub use tidewire_core::sink::{
        DeliveredChange, DestinationCopy, ExactlyOnceRig, FaultySink, MemDestination, MemFeed, MemSink,
        SinkCall, SinkFault, SinkFaults, SinkRig, TransactionalDestination, TransactionalSink,
        conformance as sink_conformance, exactly_once as sink_exactly_once,
        range_deletes as sink_range_deletes,
    };
    pub use tidewire_core::transport::conformance::{Sides, run as transport_conformance};
    pub use tidewire_core::transport::{
        CuttableTransport, MediumFaults, MemMedium, MemNetwork, MemTransport, TransportSuite,
    };
    pub use tidewire_core::wal::{
        FaultySource, FaultyStorage, LogSourceSubject, MemSource, MemStorage, WalCall, WalFault, WalFaults,
        WalSubject, conformance as wal_conformance, log_source_conformance,
    };
    pub use tidewire_mailbox::{MailboxFaults, MemMailbox, mailbox_conformance};
    pub use tidewire_site::store::{
        Fault, FaultRates, FaultyStore, Listing, MemStore, RequestCounts, RequestKind, StoreFaults,
        store_conformance,
    };
    pub use tidewire_source::testing::conformance::{SourceFixture, check_source as source_conformance};
    pub use tidewire_source::testing::{MemoryUpstream, SourceRig};
    pub use tidewire_source::{SourceHandle, SourceOwner, SourceReport, SourceState};
}
