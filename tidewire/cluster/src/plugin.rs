//! Traits and types for writing custom components. `tidewire::plugin` documents them, and adds the custom server.

pub use async_trait::async_trait;
pub use tidewire_connectors::InvalidSettings;
pub use tidewire_core::causal::{OriginMarks, Watermark};
pub use tidewire_core::clock::WallClock;
pub use tidewire_core::disk::{DirLock, Disk, DiskFile, OpenMode};
pub use tidewire_core::error::{
    LinkError, LinkErrorKind, MetaError, MetaErrorKind, SinkError, SinkErrorKind, StorageError,
    StorageErrorKind,
};
pub use tidewire_core::feed::{Batch, Cursor, Resolved, SnapshotPosition, StateRow, StateRows};
pub use tidewire_core::id::{Epoch, GroupSequence, OriginTag, SeedNumber, SinkInstance, SinkName, TreeName};
pub use tidewire_core::meta::{MetaChange, MetaStore};
pub use tidewire_core::random::Random;
pub use tidewire_core::sink::{
    BackoffSettings, DeadLetter, DeadLetters, KeptPosition, OnPoison, OnPositionLost, PositionCheck,
    PumpSettings, Sink, SinkContext, SinkSettings, StatefulSink, StoredPosition,
};
pub use tidewire_core::sink::{OwnerRecord, Ownership, SinkOwner, SinkProgress, SinkTenure};
pub use tidewire_core::tasks::{Begun, Tasks, Threads};
pub use tidewire_core::transport::{
    DialTarget, Link, LinkReceiver, LinkSender, Listener, MessageLinks, MessageSocket, PeerIdentity,
    StreamLinks, Transport,
};
pub use tidewire_core::tree::{ChangeView, Consistency, DestinationSink, LogView, TreeIdentity};
pub use tidewire_core::wal::{
    Bounds, Completion, CopiedFile, Filter, FoundLog, GroupReader, LogIdentity, LogSource, LogStart, Mirror,
    PartitionExtent, PartitionKey, Selected, Selection, StorageOutcome, TreeFile, Visitor, WalStorage,
};
pub use tidewire_mailbox::{Channel, Mailbox, MessageId};
pub use tidewire_site::store::{Latency, Store, StoreError, StoreErrorKind, Swapped, Tag};
pub use tidewire_source::{
    BatchLimits, Confirmed, Source, SourceBatch, SourceContext, SourceError, SourceErrorKind, SourceLag,
    SourcePhase, SourceReporter, SourceSettings, StoredValue,
};

/// The groups of a log, and the records in their blocks. A sink [decodes](ChangeView::try_decode) them instead.
pub mod record {
    pub use tidewire_core::record::{
        Block, Checked, FormatError, Frame, FramedBlock, Group, Kept, MergeMode, Mutation, PartitionRun,
        RecordView, Records, Runs,
    };
}

/// What sites exchange over a link.
pub mod wire {
    pub use tidewire_core::transport::wire::Frame;
}

/// Conformance suites, and in-memory and fault-injecting implementations, for testing custom components.
#[cfg(feature = "testing")]
pub mod testing {
    pub use tidewire_core::disk::{MemDisk, conformance as disk_conformance};
    pub use tidewire_core::meta::{MemMeta, conformance as meta_conformance};
    pub use tidewire_core::sink::{
        DeliveredChange, ExactlyOnceRig, FaultySink, MemDestination, MemFeed, MemSink, SinkCall, SinkFault,
        SinkFaults, SinkRig, conformance as sink_conformance, exactly_once as sink_exactly_once,
        range_deletes as sink_range_deletes,
    };
    pub use tidewire_core::transport::conformance::{Sides, run as transport_conformance};
    pub use tidewire_core::transport::{MediumFaults, MemMedium, MemNetwork, MemTransport, TransportSuite};
    pub use tidewire_core::wal::{
        LogSourceSubject, WalSubject, conformance as wal_conformance, log_source_conformance,
    };
    pub use tidewire_mailbox::mailbox_conformance;
    pub use tidewire_site::store::{MemStore, store_conformance};
    pub use tidewire_source::testing::SourceRig;
    pub use tidewire_source::testing::conformance::{SourceFixture, check_source as source_conformance};
}
