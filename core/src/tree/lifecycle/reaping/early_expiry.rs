//! [`EarlyExpiry`]: notices when the deadline of a value is extended that a full site has already freed.
//!
//! A full tree without merged values frees its expired values without waiting for the writes of its peers. Before it
//! does, it stores the *window* of time whose writes it has not waited for. Until all of them have arrived, a deadline
//! that names one of the [`FreedValues`] is a loss. Writes from the log are examined when they are applied, and the search
//! here covers seeds, repairs and restarts.
//!
//! The window is metadata, so it reaches stores and backups. The receiver of a seed opens one if the sender has one.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::{Mutex, MutexGuard};

use crate::causal::VersionVector;
use crate::error::Error;
use crate::id::{Hlc, Version};
use crate::meta::{MetaChange, MetaStore, keys};
use crate::tree::Tree;
use crate::tree::store::FreedValues;
use crate::tree::write::loss_causes;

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
    /// Whether this process has opened a window to free values itself.
    has_freed: AtomicBool,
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
        let (early, key) = (&self.0.reaper.early, keys::FREED.of(&self.0.identity.tree));
        let widest = ExtensionWindow { after: Hlc::ZERO, until_ms: self.0.clock.wall_millis() };
        let window = meta.get(&key).await?.map(|bytes| ExtensionWindow::decode(&bytes).unwrap_or(widest));
        let mut search = early.search.lock().await;
        (search.place, search.window) = (Some((meta, key)), window);
        early.has_window.store(window.is_some(), Ordering::SeqCst);
        self.0.merging.loss_watch.lock().freed.has_unlisted = window.is_some();
        Ok(())
    }

    /// Returns whether the tree may lack values whose extensions are still on their way.
    ///
    /// A seed starts over when this becomes true. So that it does only once, this stays true while the tree can free more.
    pub(in crate::tree) fn has_freed_early(&self) -> bool {
        let early = &self.0.reaper.early;
        early.has_window.load(Ordering::SeqCst)
            || (early.has_freed.load(Ordering::SeqCst) && !self.has_merge_feature())
    }

    /// Remembers versions that were freed early, unless the site has no peer that could extend them.
    pub(super) fn remember_freed(&self, versions: &[Version]) {
        let mut watch = self.0.merging.loss_watch.lock();
        if self.0.reaper.early.has_window.load(Ordering::SeqCst) {
            for version in versions {
                watch.freed.insert(*version);
            }
        }
    }

    /// Examines the writes that a seed has brought. `inherited` is the guard of the window that it has opened, if any.
    pub(in crate::tree) async fn examine_seeded_writes(
        &self,
        inherited: Option<MutexGuard<'_, ExtensionSearch>>,
    ) {
        self.0.merging.loss_watch.lock().freed.has_unlisted |= inherited.is_some();
        drop(inherited);
        self.find_lost_extensions().await;
        self.find_surviving_values().await;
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
        early.has_freed.fetch_or(stored.is_ok(), Ordering::SeqCst);
        stored.inspect_err(|error| self.log_unstored_note(error)).is_ok()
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
            self.log_unstored_note(&error);
        } else if rest.is_none() {
            self.0.merging.loss_watch.lock().freed = FreedValues::default();
        }
    }

    /// Examines one slice of the merged keys. Returns the start of the next slice, or `None` at the end.
    fn note_lost_extensions(&self, from: usize, is_new: impl Fn(Version) -> bool) -> Option<usize> {
        let (now, state) = (self.0.clock.wall_millis(), self.0.applied.read());
        let (limit, watch) = (state.merged_id_limit(), self.0.merging.loss_watch.lock());
        let end = limit.min(from + self.0.limits.reap_slots);
        for id in from..end {
            let Some(merged) = u32::try_from(id).ok().and_then(|id| state.merged_key(id)) else { continue };
            if watch.freed.is_extended(&state, merged.key(), now, &is_new) {
                self.loss_notes().note_key(loss_causes::EXPIRED_EARLY.id, merged.key());
            }
        }
        (end < limit).then_some(end)
    }

    pub(super) fn log_unstored_note(&self, error: &Error) {
        let tree = &self.0.identity.tree;
        tracing::warn!(%tree, %error, "cannot store the note of a loss; the next collection tries again");
    }
}
