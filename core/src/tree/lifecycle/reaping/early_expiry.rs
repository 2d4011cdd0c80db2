//! [`EarlyExpiry`]: notices when the deadline of a value is extended that a full site has already freed.
//!
//! A full tree without merged values frees its expired values without waiting for the writes of its peers. Before it
//! does, it stores the *window* of time whose writes it has not waited for. Until all of them have arrived, a deadline
//! that names a missing value is a loss, unless a later write to the key explains it.
//!
//! The window is metadata, so it reaches stores and backups. The receiver of a seed opens one if the sender has one.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::{Mutex, MutexGuard};

use crate::causal::VersionVector;
use crate::error::Error;
use crate::id::{Hlc, Version};
use crate::meta::{MetaChange, MetaStore};
use crate::record::merged::{Deadline, contributions};
use crate::tree::Tree;
use crate::tree::write::loss_notes::LossKind;

/// The time in which a value that is gone may have been extended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ExtensionWindow {
    /// All writes up to this HLC have been examined, or were applied before any value was freed.
    after: Hlc,
    /// All freed values had expired at this time, so their first extensions were written before it.
    until_ms: u64,
}

impl ExtensionWindow {
    fn decode(bytes: &[u8]) -> Option<Self> {
        let (after, until_ms) = std::str::from_utf8(bytes).ok()?.split_once(' ')?;
        Some(Self { after: Hlc::new(after.parse().ok()?), until_ms: until_ms.parse().ok()? })
    }
}

/// The progress of the search for lost extensions.
#[derive(Default)]
pub(in crate::tree) struct ExtensionSearch {
    /// The store and the key in it. Unset for a tree that does not belong to a site.
    place: Option<(Arc<dyn MetaStore>, String)>,
    window: Option<ExtensionWindow>,
    /// Each write is examined once, because the tombstone that explains it may be gone in the next pass.
    examined: VersionVector,
}

/// What a tree remembers of the values that were freed early.
#[derive(Default)]
pub(super) struct EarlyExpiry {
    /// Locked for the whole import of a seed that opens a window, so the collector never waits for it.
    search: Mutex<ExtensionSearch>,
    has_window: AtomicBool,
}

impl std::fmt::Debug for EarlyExpiry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("EarlyExpiry").field("has_window", &self.has_window).finish_non_exhaustive()
    }
}

impl EarlyExpiry {
    async fn store(
        &self,
        search: &mut ExtensionSearch,
        window: Option<ExtensionWindow>,
    ) -> Result<(), Error> {
        if search.window != window
            && let Some((meta, key)) = search.place.clone()
        {
            let change = match window {
                Some(ExtensionWindow { after, until_ms }) => {
                    MetaChange::put(key, format!("{} {until_ms}", after.get()))
                }
                None => MetaChange::delete(key),
            };
            meta.commit(vec![change]).await?;
        }
        search.window = window;
        self.has_window.store(window.is_some(), Ordering::SeqCst);
        Ok(())
    }

    async fn widen(&self, search: &mut ExtensionSearch, after: Hlc, until_ms: u64) -> Result<(), Error> {
        let old = search.window.unwrap_or(ExtensionWindow { after, until_ms });
        let new = ExtensionWindow { after: old.after.min(after), until_ms: old.until_ms.max(until_ms) };
        self.store(search, Some(new)).await
    }
}

impl Tree {
    /// Reads the stored window, and stores later ones in `meta`.
    pub(in crate::tree) async fn load_early_expiry(&self, meta: Arc<dyn MetaStore>) -> Result<(), Error> {
        let (early, key) = (&self.0.reaper.early, format!("freed/{}", self.0.identity.tree));
        let widest = ExtensionWindow { after: Hlc::ZERO, until_ms: self.0.clock.wall_millis() };
        let window = meta.get(&key).await?.map(|bytes| ExtensionWindow::decode(&bytes).unwrap_or(widest));
        let mut search = early.search.lock().await;
        (search.place, search.window) = (Some((meta, key)), window);
        early.has_window.store(window.is_some(), Ordering::SeqCst);
        Ok(())
    }

    /// Returns whether the tree may lack values whose extensions are still on their way.
    pub(in crate::tree) fn has_freed_early(&self) -> bool {
        self.0.reaper.early.has_window.load(Ordering::SeqCst)
    }

    /// Opens a window for a seed whose sender has one. `reaped` and `newest` are those of the seed. Keep the guard until
    /// the seed is merged, because it may remove values that a search would still find.
    pub(in crate::tree) async fn inherit_early_expiry(
        &self,
        reaped: Hlc,
        newest: Hlc,
    ) -> Result<MutexGuard<'_, ExtensionSearch>, Error> {
        let early = &self.0.reaper.early;
        let mut search = early.search.lock().await;
        early.widen(&mut search, reaped, newest.millis().max(self.0.clock.wall_millis())).await?;
        search.examined = VersionVector::default();
        Ok(search)
    }

    /// Stores the window for the values that had expired at `expired_by`. Returns whether to free them now.
    pub(super) async fn prepare_early_expiry(&self, expired_by: u64) -> bool {
        if self.members().is_some_and(|members| members.len() <= 1) {
            return true;
        }
        let (early, reaped) = (&self.0.reaper.early, self.0.applied.read().progress().reaped);
        if !self.0.applied.read().expires_between(reaped.millis(), expired_by) {
            return false;
        }
        let Ok(mut search) = early.search.try_lock() else { return false };
        let stored = early.widen(&mut search, reaped, expired_by).await;
        stored.inspect_err(|error| self.log_unstored_expiry(error)).is_ok()
    }

    /// Notes a loss if a deadline names a value that was freed early. Call it before tombstones and unused deadlines are
    /// removed.
    pub(super) async fn find_lost_extensions(&self) {
        let early = &self.0.reaper.early;
        let Ok(mut search) = early.search.try_lock() else { return };
        let Some(window) = search.window else { return };
        let progress = self.0.applied.read().claimed();
        let mut from = Some(0);
        while let Some(first) = from {
            let is_new = |write: Version| write.hlc > window.after.max(search.examined.get(write.origin));
            from = self.note_lost_extensions(first, is_new);
            tokio::task::yield_now().await;
        }
        search.examined = progress.frontier;
        let after = window.after.max(progress.reaped);
        let rest = (after.millis() < window.until_ms).then_some(ExtensionWindow { after, ..window });
        // The window shrinks only once its findings are durable.
        let stored = async {
            self.loss_notes().store().await?;
            early.store(&mut search, rest).await
        };
        if let Err(error) = stored.await {
            self.log_unstored_expiry(&error);
        }
    }

    /// Examines one slice of the merged keys. Returns the start of the next slice, or `None` at the end.
    fn note_lost_extensions(&self, from: usize, is_new: impl Fn(Version) -> bool) -> Option<usize> {
        let (now, state) = (self.0.clock.wall_millis(), self.0.applied.read());
        let limit = state.merged_id_limit();
        let end = limit.min(from + self.0.limits.reap_slots);
        for id in from..end {
            let Some(merged) = u32::try_from(id).ok().and_then(|id| state.merged_key(id)) else { continue };
            let parts = state.parts(merged.key());
            for live in contributions(parts.own).live() {
                let Some(Deadline { at_ms, extends: Some(named) }) = Deadline::of(&live) else { continue };
                // A newer value may be on its way. A seed that lacks a value leaves a tombstone of the same version.
                let is_missing = parts.plain.is_none()
                    && named.hlc <= state.progress().reaped
                    && state.latest_write(merged.key()).is_none_or(|(latest, _)| latest <= named);
                if is_missing && at_ms > now && is_new(live.version()) {
                    let describe = || format!("\"{}\"", merged.key().escape_ascii());
                    self.loss_notes().note(LossKind::ExpiredEarly, describe);
                }
            }
        }
        (end < limit).then_some(end)
    }

    fn log_unstored_expiry(&self, error: &Error) {
        let tree = &self.0.identity.tree;
        tracing::warn!(%tree, %error, "cannot store the note of a loss; the next collection tries again");
    }
}
