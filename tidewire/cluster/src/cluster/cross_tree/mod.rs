//! [`Batches`]: batches across trees on a site. The coordinator in `tidewire_core::cross_tree` commits them.
//!
//! `pauses` fits the coordinator into backups and deletions, and `status` reports what batches wait for.

mod pauses;
mod status;

use std::sync::Arc;

use super::context::SiteContext;
use super::site_tree::TreeTable;

pub(super) use status::long_partial_seed;

/// The part of a site that pauses batches, and reports those that are stuck or split.
pub(crate) struct Batches {
    context: Arc<SiteContext>,
    trees: Arc<TreeTable>,
}

impl Batches {
    pub(in crate::cluster) fn new(context: &Arc<SiteContext>, trees: &Arc<TreeTable>) -> Self {
        Self { context: context.clone(), trees: trees.clone() }
    }
}
