//! Reads the sagas that the trees of a site hold.

use bytes::Bytes;

use super::keys::SagaKeys;
use super::record::{SagaInfo, SagaRecord, SagaState};
use crate::contract::stream_keys::OPEN_SAGAS;
use crate::error::{Error, ErrorKind};
use crate::id::OriginTag;
use crate::tree::Tree;

/// The number of markers that a listing visits while writers wait. Each ended saga leaves the tombstone of its marker
/// until it is collected, so there can be far more markers than open sagas.
pub(super) const MARKERS_PER_STEP: usize = 256;

/// The record of a saga in one tree.
pub(super) struct RecordCopy {
    pub(super) tree: Tree,
    pub(super) stored: Bytes,
    pub(super) record: SagaRecord,
}

/// A saga as the trees of this site hold it.
pub(super) struct StoredSaga {
    /// The record that counts: the one that has ended the saga, or else the newest.
    pub(super) record: SagaRecord,
    pub(super) copies: Vec<RecordCopy>,
}

impl StoredSaga {
    /// Reads the saga that `site` has begun under `name`.
    pub(super) fn read(trees: &[Tree], name: &str, site: OriginTag) -> Result<Option<Self>, Error> {
        let key = SagaKeys::new(name, site).record();
        match Self::read_once(trees, &key)? {
            // The trees are read one after the other, so a change may have been applied in between.
            Some(saga) if saga.differing_tree().is_some() => Self::read_once(trees, &key),
            saga => Ok(saga),
        }
    }

    /// Reads the sagas that any site has begun under `name`.
    pub(super) fn read_all(trees: &[Tree], name: &str) -> Result<Vec<Self>, Error> {
        let mut sites = Vec::new();
        for tree in trees.iter().filter(|tree| tree.0.applied.read().has_sagas()) {
            sites.push(tree.0.identity.origin());
            sites.extend(tree.0.known.get().origins.keys().copied());
        }
        sites.sort_unstable();
        sites.dedup();
        sites.into_iter().filter_map(|site| Self::read(trees, name, site).transpose()).collect()
    }

    fn read_once(trees: &[Tree], key: &[u8]) -> Result<Option<Self>, Error> {
        let mut copies = Vec::new();
        for tree in trees {
            let Some(found) = tree.0.applied.read().get(key, || tree.0.clock.shown_millis()) else {
                continue;
            };
            let record = SagaRecord::parse(key, &found.value).ok_or_else(|| unreadable(tree))?;
            copies.push(RecordCopy { tree: tree.clone(), stored: found.value, record });
        }
        let rank = |record: &&SagaRecord| {
            let state = record.stored_state();
            (state == SagaState::Committed, state != SagaState::Open, record.hlc)
        };
        let record = copies.iter().map(|copy| &copy.record).max_by_key(rank).cloned();
        Ok(record.map(|record| Self { record, copies }))
    }

    fn differing_tree(&self) -> Option<&str> {
        let has_copy = |name: &str| self.copies.iter().any(|copy| tree_name(&copy.tree) == name);
        let missing = self.record.trees.iter().map(String::as_str).find(|name| !has_copy(name));
        let differing = self.copies.iter().find(|copy| copy.record != self.record);
        missing.or(differing.map(|copy| tree_name(&copy.tree)))
    }

    /// Checks that all trees of the saga are here, and that they have the same steps.
    pub(super) fn check_whole(&self) -> Result<(), Error> {
        self.differing_tree().map_or(Ok(()), |tree| Err(incomplete(&self.record.name, tree)))
    }
}

pub(super) fn tree_name(tree: &Tree) -> &str {
    tree.0.identity.tree.as_str()
}

pub(super) fn incomplete(saga: &str, tree: &str) -> Error {
    let message = format!(
        "saga {saga:?} is incomplete on this site, because tree {tree} was deleted or lacks some of its steps; abort \
         the saga, or retry once the tree has caught up"
    );
    Error::new(ErrorKind::Conflict, message)
}

pub(super) fn unreadable(tree: &Tree) -> Error {
    let message = format!(
        "cannot read the saga in tree {}; if a newer version of Tidewire began it, upgrade this site",
        tree_name(tree)
    );
    Error::new(ErrorKind::Refused, message)
}

impl Tree {
    /// Returns the number of open sagas that concern this tree, including those of other sites.
    pub fn open_saga_count(&self) -> u64 {
        self.0.applied.read().open_sagas(self.0.clock.shown_millis())
    }

    /// Returns up to `limit` of the open sagas that concern this tree, including those of other sites, sorted by name.
    pub fn open_sagas(&self, limit: usize) -> Vec<SagaInfo> {
        let mut sagas = Vec::new();
        let mut next = (limit > 0 && self.open_saga_count() > 0).then(|| OPEN_SAGAS.to_vec());
        while let Some(from) = next {
            next = self.list_some_sagas(&from, limit, &mut sagas);
        }
        sagas
    }

    /// Adds the open sagas among the next markers to `sagas`. Returns the key at which to continue, if there is more to
    /// list.
    pub(super) fn list_some_sagas(
        &self,
        from: &[u8],
        limit: usize,
        sagas: &mut Vec<SagaInfo>,
    ) -> Option<Vec<u8>> {
        self.0.applied.settle();
        let now = self.0.clock.shown_millis();
        let state = self.0.applied.read();
        // Sagas of earlier steps may have ended by now, so they do not count toward the number of open ones.
        let open = usize::try_from(state.open_sagas(now)).unwrap_or(usize::MAX);
        let wanted = limit.min(sagas.len().saturating_add(open));
        let (mut visited, mut next) = (0, None);
        state.walk(
            |key| key < from,
            |entry| {
                if !entry.key().starts_with(&OPEN_SAGAS) || sagas.len() >= wanted {
                    return false;
                }
                if visited == MARKERS_PER_STEP {
                    next = Some(entry.key().to_vec());
                    return false;
                }
                visited += 1;
                if entry.is_live()
                    && let Some(key) = SagaKeys::of_marker(entry.key()).map(|keys| keys.record())
                    && let Some(found) = state.get(&key, || now)
                {
                    let info = SagaRecord::parse(&key, &found.value).map(|record| record.info(now));
                    sagas.extend(info.filter(|info| info.state == SagaState::Open));
                }
                true
            },
        );
        next
    }
}
