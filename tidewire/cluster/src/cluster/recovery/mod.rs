//! [`Recovery`]: finds out whether this copy of a tree lacks writes that its peers have, and gets them back.
//!
//! `catch_up` closes the trees of a restored site until `later_writes` has recovered their writes from the peers, and
//! `old_seals` checks the peers that the backup has sealed. `rejoin` restores a site that has no backup from its peers
//! alone, and `lost_trees` does that for a single tree. `members_file` supplies the peers and trees that such a site has
//! forgotten. `refused_logs` closes a tree whose log a peer refuses. `edge_sites` has the rules for a hub.
//!
//! Two related checks are on lower floors, because opening a tree needs them: `log_ends` and `first_catch_up`.

mod catch_up;
mod edge_sites;
mod later_writes;
mod lost_trees;
pub(crate) mod members_file;
pub(super) mod old_seals;
pub(super) mod refused_logs;
pub(super) mod rejoin;
mod seed_retries;

use std::sync::Arc;

use self::rejoin::Rejoin;
use super::context::SiteContext;
use super::peers::links::Links;
use super::recovery_status::RecoveryStatus;
use super::retirement::Retirements;
use super::site_tree::TreeTable;
use super::trees::lifecycle::TreeLifecycle;
use super::trees::verification::Repairs;

/// The part of a site that restores its writes from its peers.
pub(crate) struct Recovery {
    context: Arc<SiteContext>,
    recovery_status: Arc<RecoveryStatus>,
    trees: Arc<TreeTable>,
    links: Arc<Links>,
    repairs: Arc<Repairs>,
    lifecycle: Arc<TreeLifecycle>,
    retirements: Arc<Retirements>,
    rejoin: Rejoin,
}

impl Recovery {
    pub(in crate::cluster) fn new(
        lifecycle: &Arc<TreeLifecycle>,
        retirements: &Arc<Retirements>,
        rejoin: Rejoin,
    ) -> Self {
        let TreeLifecycle { context, recovery_status, trees, links, repairs, .. } = &**lifecycle;
        Self {
            context: context.clone(),
            recovery_status: recovery_status.clone(),
            trees: trees.clone(),
            links: links.clone(),
            repairs: repairs.clone(),
            lifecycle: lifecycle.clone(),
            retirements: retirements.clone(),
            rejoin,
        }
    }
}
