//! [`LossNotes`]: the losses that a tree has noticed, and that health reports until an operator accepts them.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use futures::future::BoxFuture;
use parking_lot::Mutex;

use crate::error::Error;
use crate::id::TreeName;
use crate::limits::MAX_KEY_BYTES;
use crate::meta::{MetaChange, MetaStore};
use crate::tree::Tree;

/// What a note is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LossKind {
    /// The sender of a seed had lost values, and this site has kept them.
    KeptDespiteSeed,
    /// A seed that an operator had requested has deleted values, although no delete explains that.
    DeletedBySeed,
    /// An item of a key stream was replaced.
    OverwrittenItem,
    /// Two sites have created the same consumer, and both can have delivered items.
    DuplicateConsumer,
    /// A full site has freed an expired value, whose deadline another site had extended.
    ExpiredEarly,
    /// A full site had no memory for the delete of an absent key, which may still have been on its way.
    SkippedDelete,
    /// This site wrote on a restored copy before it had recovered, and does not have a sink that this may affect.
    ReusedOffsets,
}

/// The stored name of each kind.
const NAMES: [(LossKind, &str); 7] = [
    (LossKind::KeptDespiteSeed, "kept"),
    (LossKind::DeletedBySeed, "deleted"),
    (LossKind::OverwrittenItem, "overwritten"),
    (LossKind::DuplicateConsumer, "duplicated"),
    (LossKind::ExpiredEarly, "expired"),
    (LossKind::SkippedDelete, "skipped"),
    (LossKind::ReusedOffsets, "reused"),
];

/// One line of text for the first loss of each kind.
type Notes = BTreeMap<LossKind, String>;

/// The notes of an open tree.
#[derive(Default)]
pub struct LossNotes {
    /// The store and the key in it. Unset for a tree that does not belong to a site.
    place: OnceLock<(Arc<dyn MetaStore>, String)>,
    current: Mutex<Notes>,
    added: tokio::sync::Notify,
    /// What the metadata store has. The lock is held until a commit returns.
    stored: tokio::sync::Mutex<Notes>,
}

impl std::fmt::Debug for LossNotes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LossNotes").field("current", &self.current).finish_non_exhaustive()
    }
}

impl Tree {
    /// Durably notes that the delete of an absent key is not stored. It is boxed to keep the futures of writes small.
    pub(in crate::tree) fn note_skipped_delete(&self, key: &[u8]) -> BoxFuture<'_, Result<(), Error>> {
        let shown = &key[..key.len().min(MAX_KEY_BYTES)];
        self.loss_notes().note(LossKind::SkippedDelete, || format!("\"{}\"", shown.escape_ascii()));
        Box::pin(self.loss_notes().store())
    }
}

impl LossNotes {
    /// Returns the description of the first loss of each kind.
    pub fn all(&self) -> BTreeMap<LossKind, String> {
        self.current.lock().clone()
    }

    /// Durably removes the notes, and returns them.
    ///
    /// # Errors
    /// Fails if the metadata cannot be written. The notes then stay.
    pub async fn accept(&self) -> Result<BTreeMap<LossKind, String>, Error> {
        let mut stored = self.stored.lock().await;
        if let Some((meta, key)) = self.place.get().filter(|_| !stored.is_empty()) {
            meta.commit(vec![MetaChange::delete(key.clone())]).await?;
        }
        stored.clear();
        Ok(std::mem::take(&mut *self.current.lock()))
    }

    pub(in crate::tree) fn note(&self, kind: LossKind, describe: impl FnOnce() -> String) {
        self.current.lock().entry(kind).or_insert_with(|| {
            self.added.notify_one();
            describe()
        });
    }

    /// Waits until a note has been added since the previous call. Only one task may call it.
    pub(in crate::tree) async fn added(&self) {
        self.added.notified().await;
    }

    /// Stores the notes if they have changed.
    pub(in crate::tree) async fn store(&self) -> Result<(), Error> {
        let mut stored = self.stored.lock().await;
        let current = self.all();
        let Some((meta, key)) = self.place.get().filter(|_| current != *stored) else { return Ok(()) };
        let lines = NAMES.iter().filter_map(|(kind, name)| Some(format!("{name} {}", current.get(kind)?)));
        let text = lines.collect::<Vec<_>>().join("\n");
        meta.commit(vec![MetaChange::put(key.clone(), text)]).await?;
        *stored = current;
        Ok(())
    }

    /// Reads the stored notes, and stores later ones in `meta`.
    pub(in crate::tree) async fn load(&self, meta: Arc<dyn MetaStore>, tree: &TreeName) -> Result<(), Error> {
        let key = format!("losses/{tree}");
        let bytes = meta.get(&key).await?.unwrap_or_default();
        let parse = |line: &str| {
            let (name, text) = line.split_once(' ')?;
            Some((NAMES.iter().find(|(_, known)| *known == name)?.0, text.to_owned()))
        };
        let stored: Notes = String::from_utf8_lossy(&bytes).lines().filter_map(parse).collect();
        self.current.lock().extend(stored.clone());
        *self.stored.lock().await = stored;
        self.place.get_or_init(|| (meta, key));
        Ok(())
    }
}
