//! The types and traits through which sinks, shippers and appliers use a tree without depending on it.
//!
//! [`ChangeView`] decodes the log into changes, [`LogView`] describes the log to a shipper, [`ApplyTarget`] applies
//! writes from peers, and [`Staging`] receives a seed. The tree implements these traits and re-exports them from its
//! own module.

mod change;
#[doc(hidden)]
pub mod collected;
mod feature;
mod identity;
mod log_view;
mod marks;
mod merged;
mod restored_tree;
mod seeding;
mod source_view;
mod start;
#[doc(hidden)]
pub mod stream_keys;
mod target;
mod value_type;

pub use change::{BatchPart, Change, ChangeView};
pub use feature::{Feature, FeatureSet};
pub use identity::{Consistency, TreeIdentity};
pub use log_view::{Located, LogProgress, LogView};
pub use merged::{ELEMENT_SEPARATOR, MergedChange};
pub use seeding::{
    Imported, PartialSeed, ResumePoint, SEED_PIECE_BYTES, SeedPartners, SeedPin, SeedReader, SeedScope,
    SeedWish, Staging,
};
pub use start::Start;
pub use target::{Applied, ApplyTarget, Applying, Parking, Progress};
pub use value_type::ValueType;

pub use {
    change::{decode_block, decode_block_with_merged, decode_records, decode_rows},
    marks::{MarkTracker, Outlook, ResolvedMark, Writers},
    merged::{item_name, visible_kind},
    restored_tree::RestoredTree,
    source_view::{SourceRecord, SourceRecordKind, SourceView},
};
