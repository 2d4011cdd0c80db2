//! The [`Tree`]: appends writes to its log, applies them once they are durable, and serves reads.
//!
//! Only the tree writes to its log, and replication changes its state only through [`ApplyTarget::apply`]. Each durable
//! group is applied completely and in log order before its writers are woken. If a caller drops a write, the write
//! either takes effect completely or not at all, and the state matches the log in both cases.
//!
//! # Floors
//!
//! The folders are ordered, and each imports only from those before it: `formats`, `store`, `gate`, `merged`, `write`, `read`,
//! `snapshot`, `values`, `streams`, `sagas`, `consumers`, `commit`, `transfer`, `replication`, `collect`, `lifecycle`, `typed`. From `gate` on, they
//! may name [`Tree`]. `tests/tidy` checks the order.
//!
//! # Parts
//!
//! [`Tree`] has the methods that programs call. Replication and the needs of a site are in parts, such as `tree.seeds()`,
//! `tree.comparisons()` and `tree.partners()`. A part is a `Copy` view that borrows the state that it works on, and reaches
//! the rest through its tree. Its methods take `self`, so their futures borrow only the tree. Parts are not exported.
//!
//! # Boxed futures
//!
//! The body of an `async fn` is compiled again in every crate that awaits it. Large operations therefore await a private
//! function that is not generic, is `#[inline(never)]` and returns a boxed future, so they are compiled once, here.
//! Single reads and writes stay unboxed, which spares them an allocation.

// Rustdoc lists methods in the order of their modules, so the everyday ones come first. Blank lines keep rustfmt from sorting.
mod write;

mod read;

mod typed;

mod commit;

mod streams;

mod consumers;

mod collect;
#[cfg(any(test, feature = "test-util"))]
mod decoders;
mod formats;
mod gate;
mod handle;
mod lifecycle;
mod merged;
mod metrics;
mod replication;
mod sagas;
mod snapshot;
mod sources;
mod store;
mod transfer;
mod values;

#[cfg(test)]
mod tests;

pub use crate::contract::stream_keys::is_ordinary_key;
pub use crate::contract::{
    Applied, ApplyTarget, Applying, Imported, Located, LogProgress, LogView, Parking, Progress,
    SEED_PIECE_BYTES, SeedPartners, SeedReader, SeedScope, SeedWish, Staging, Start,
};
pub use crate::contract::{BatchPart, Change, ChangeView, ELEMENT_SEPARATOR, MergedChange};
pub use crate::contract::{Consistency, Feature, TreeIdentity};
pub use crate::contract::{PartialSeed, ResumePoint, SeedPin};
pub use commit::batch::Committed;
pub(crate) use commit::closed::ClosedTree;
pub use consumers::ItemHandler;
pub use consumers::{
    Claimed, Consumer, ConsumerInfo, ConsumerOptions, ConsumerState, ConsumerStream, Delivery, Effects,
    Handling, Lease, Outcome, SkippedItem, Source, StuckStream,
};
#[cfg(any(test, feature = "test-util"))]
pub use decoders::DECODERS;
pub use formats::read_position::ReadPosition;
pub use handle::{Digest, Tree, TreeSize};
pub use lifecycle::open::TreeConfig;
pub use lifecycle::reaping::{HomeHorizon, ReapHold, ReapReport, ReapTerms};
pub use lifecycle::replay_monitor::ReplayMonitor;
pub(crate) use merged::PartDecider;
pub use merged::{
    Collection, Decided, Element, ElementRef, Expiry, Finished, KeyWatch, Lane, ListEnd, MergeAnswer,
    MergeOperation, OperationError, Pipeline, Submitted, Transaction, TreeHome,
};
pub use metrics::TreeMetrics;
pub use read::changes::{Changes, Event};
pub use read::conflicts::{Conflict, ConflictEvent, Conflicts};
pub use read::filtered_feed::{FilteredFeed, PartitionPage};
pub use read::keys::Page;
pub use read::named_changes::{NamedChanges, NamedStart};
pub use read::token::Token;
#[cfg(any(test, feature = "test-util"))]
pub use replication::mem_target::MemTarget;
pub use replication::members::Members;
pub use replication::seed::{LateRows, SeedLack};
pub use replication::stability::{OriginStability, UnstableWrites};
pub use replication::verify::{
    DeletedRange, Difference, KeyDifference, ListedKey, Listing, RangeSums, Reach, Replica, Verified,
};
pub use replication::verify::{KeyRepair, Prefer, RepairOptions, RepairOutcome, RepairReport};
pub use sagas::{Saga, SagaInfo, SagaState};
pub use snapshot::{SnapshotInfo, SnapshotReport, SnapshotTriggers};
pub use store::{ContributionCounts, Graves, KeyInfo, KeyRanges, RangeSum, Row, SumTerms, Value, ValueType};
pub use streams::{
    Append, Appended, Fork, ForkPart, ForkedFrom, KeyGap, KeySource, OldestTrim, Stream, StreamEpoch,
    StreamInfo, StreamItem, StreamOptions, StreamPosition, StreamProducer, StreamReader, StreamStart,
};
pub use typed::AddSink;
pub use typed::{Destination, DestinationSink, Feed, Step, Typed, Update};
pub use values::ValueUsage;
pub use write::batch::Batch;
pub use write::conditions::Condition;
pub use write::delete_where::{DeletedKeys, KeySelection, ValueFilter};
pub use write::observer::{ObservedWrite, Observer, Observing};
pub use write::operation::{Operation, PutOptions};

pub use crate::record::merged::Number;
pub use crate::record::{MergeMode, ReadyGroup};

pub use {
    crate::contract::collected::{COLLECTED, PositionName},
    crate::contract::item_name,
    crate::contract::{MarkTracker, Outlook, ResolvedMark, RestoredTree, Writers, visible_kind},
    crate::contract::{SourceRecord, SourceRecordKind, SourceView},
    crate::record::merged::{EntryId, is_name_digest},
    collect::{CollectedTree, CopiedBatch, CopyActivity, CopyOutput, CopyTerms, TreeCopier},
    commit::closed::DecidePart,
    consumers::{WebhookAllowList, WebhookReply, WebhookSender, WebhookService, WebhookUrl, WebhookWake},
    formats::exported::ExportedRecord,
    formats::field_list::FieldList,
    gate::{Access, GateReason},
    lifecycle::backup::{TreeBackup, discard_snapshots_past, settle_restored},
    lifecycle::closing::{CloseCause, watch_runtime},
    lifecycle::eviction::EvictionTerms,
    lifecycle::value_copies::{ValueFileCheck, check_value_files},
    merged::{RedisStream, StreamHead, stored_name},
    read::keys::{KeyPage, KeyVersion},
    read::last_write::LastWrite,
    replication::verify::Comparison,
    sagas::{FailedStep, PreparedWrite, SagaHost, SagaLocks, SagaPart},
    snapshot::snapshot_value_files,
    sources::{SourceChanges, SourceItems, SourceKeys, SourceWrite},
    store::VALUES_DIR,
    store::ValueFileInfo,
    store::{FetchedValues, ValuePrefetch, ValueUse},
    transfer::{CollectionExport, ElementRecord, StreamExport},
    write::conditions::FailedCondition,
    write::key_changes::FailedMerge,
    write::{loss_causes, loss_notes::LossNotes},
};
