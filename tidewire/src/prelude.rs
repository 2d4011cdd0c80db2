//! The names that most programs need: `use tidewire::prelude::*;`
//!
//! It includes the extension traits of `futures`, so that `next`, `try_next` and `try_collect` work on feeds and scans.
//! It leaves out [`Error`](crate::Error), which would clash with the names of other crates.

#[doc(no_inline)]
pub use futures::{StreamExt as _, TryStreamExt as _};

#[cfg(feature = "testing")]
#[doc(no_inline)]
pub use crate::TestSites;
#[doc(no_inline)]
pub use crate::{
    Batch, BoxError, Bytes, Cluster, ClusterConfig, Condition, Destination, Effects, Feed, Peer,
    ReadPosition, Source, Step, Token, Tree, Typed, Update, Version,
};
