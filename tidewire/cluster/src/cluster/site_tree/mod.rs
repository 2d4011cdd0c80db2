//! [`SiteTree`], a tree as its site runs it, and [`TreeTable`], which lists them.
//!
//! State that belongs to one open tree goes here, and ends with the tree. Rules that need links or several trees belong
//! to the parts on higher floors.

pub(super) mod home;
pub(super) mod log_end;
pub(super) mod refusal;
pub(super) mod replicated;
mod table;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::disk::FencedDisk;
use tidewire_core::error::Error;
use tidewire_core::gc::LogBounds;
use tidewire_core::id::TreeName;
use tidewire_core::tree::{SnapshotTriggers, Tree};
use tidewire_source::SourceHost;

use self::home::HomeKeeper;
use self::log_end::LogEndState;
use self::refusal::RefusedLog;
use self::replicated::ReplicatedTree;
use super::context::SiteContext;
use crate::config::TreeConfig;

pub(super) use self::table::{EntrySource, TreeTable};

/// One open tree, with everything that the site keeps about it.
pub(super) struct SiteTree {
    context: Arc<SiteContext>,
    pub(super) tree: Tree,
    /// The tree's view of the disk, which is closed when its files are removed or lost.
    pub(super) disk: Arc<FencedDisk>,
    pub(super) home: Arc<HomeKeeper>,
    pub(super) source_host: SourceHost,
    /// Set when the tree is connected.
    pub(super) replication: OnceLock<ReplicatedTree>,
    /// The stored refusal, which may concern an earlier log.
    refusal: Mutex<Option<RefusedLog>>,
    pub(super) log_end: Mutex<LogEndState>,
    pub(super) pending_interest: Mutex<Option<PendingInterest>>,
}

pub(in crate::cluster) struct PendingInterest {
    pub(in crate::cluster) settings: TreeConfig,
    /// Why the last attempt did not apply it.
    pub(in crate::cluster) reason: String,
}

impl SiteTree {
    pub(super) fn new(
        context: &Arc<SiteContext>,
        home: Arc<HomeKeeper>,
        disk: Arc<FencedDisk>,
        refusal: Option<RefusedLog>,
        log_end: LogEndState,
    ) -> Self {
        let tree = home.tree.clone();
        Self {
            context: context.clone(),
            source_host: SourceHost::new(tree.clone(), context.limits.clone()),
            tree,
            disk,
            home,
            replication: OnceLock::new(),
            refusal: Mutex::new(refusal),
            log_end: Mutex::new(log_end),
            pending_interest: Mutex::default(),
        }
    }

    pub(super) fn name(&self) -> &TreeName {
        &self.tree.identity().tree
    }

    pub(super) fn settings(&self) -> TreeConfig {
        self.context.tree_settings(self.name().as_str())
    }

    pub(super) fn log_bounds(&self) -> LogBounds {
        if self.context.is_isolated {
            // Nothing is collected, because no peer or sink can advance.
            return LogBounds {
                wal_retention: Duration::ZERO,
                wal_max_bytes: 0,
                gc_interval: Some(Duration::ZERO),
            };
        }
        let (own, all) = (self.settings(), LogBounds::new(&self.context.limits));
        LogBounds {
            wal_retention: own.wal_retention.map_or(all.wal_retention, |retention| retention.get()),
            wal_max_bytes: own.wal_max_bytes.map_or(all.wal_max_bytes, |most| most.get()),
            gc_interval: own.gc_interval.map(|interval| interval.get()),
        }
    }

    /// Passes the current settings to the tree and its collector, which keep copies of some.
    pub(super) fn apply_settings(&self) {
        apply_settings(&self.tree, &self.settings());
        let wanted = self.log_bounds();
        if let Some(replication) = self.replication.get().filter(|it| it.bounds.get() != wanted) {
            replication.bounds.set(wanted);
        }
    }

    /// Returns the refusal of the tree's current log, if a peer refuses it.
    pub(super) fn refusal(&self) -> Option<RefusedLog> {
        self.stored_refusal().filter(|refusal| refusal.concerns(&self.tree))
    }

    pub(super) fn stored_refusal(&self) -> Option<RefusedLog> {
        self.refusal.lock().clone()
    }

    /// Replaces the refusal, and closes or opens the gate accordingly.
    pub(super) fn set_refusal(&self, refusal: Option<RefusedLog>) {
        self.refusal.lock().clone_from(&refusal);
        RefusedLog::set_gate(refusal.as_ref(), &self.tree);
    }

    pub(super) fn is_log_shortened(&self) -> bool {
        self.log_end.lock().shortened.is_some()
    }

    /// Returns the settings whose interest is not applied yet.
    pub(super) fn pending_settings(&self) -> Option<TreeConfig> {
        self.pending_interest.lock().as_ref().map(|pending| pending.settings.clone())
    }

    pub(super) fn note_interest_failure(&self, error: &Error) {
        if let Some(pending) = &mut *self.pending_interest.lock() {
            pending.reason = error.to_string();
        }
    }
}

/// Gives a tree its settings for automatic snapshots and local conditions. It needs them while it opens.
pub(super) fn apply_settings(tree: &Tree, settings: &TreeConfig) {
    tree.set_local_conditions(settings.local_conditions == Some(true));
    tree.set_snapshot_triggers(SnapshotTriggers {
        interval: settings.snapshot_interval.map(|interval| interval.get()),
        records: settings.snapshot_records.map(u64::from),
    });
}
