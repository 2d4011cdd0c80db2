//! [`LossNotes`]: the losses that a tree has noticed, and that health reports until an operator accepts them.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;

use crate::error::Error;
use crate::id::{Lsn, TreeName};
use crate::meta::{MetaChange, MetaStore};
use crate::small_map::SmallMap;

/// What a note is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LossKind {
    /// The sender of a seed had lost values, and this site has kept them.
    KeptDespiteSeed,
    /// A seed that an operator had requested has deleted values, although no delete explains that.
    DeletedBySeed,
    /// An item of a key stream was replaced.
    OverwrittenItem,
    /// A saga was committed, and independently committed again or ended in another way.
    SagaEndedTwice,
    /// A full site has freed an expired value, whose deadline another site had extended.
    ExpiredEarly,
    /// A full site had no memory for the delete of an absent key, and an older value has arrived since.
    SkippedDelete,
    /// This site wrote on a restored copy before it had recovered, and does not have a sink that this may affect.
    ReusedOffsets,
    /// A peer's last write from this site is older than both the log and the run history.
    UncheckedPeer,
    /// The sender of a seed had dropped writes, which this site now lacks too.
    InheritedDrop,
    /// A seed has brought back a value although this site had a newer delete.
    ReturnedKey,
    /// Two sites have independently made progress as the home of one consumer.
    RivalConsumer,
    /// Two sites have independently added entries to one Redis stream.
    RivalEntries,
    /// A stream has expired, because its home did not learn that this site was using it.
    ExpiredStream,
    /// A deadline was written in a form that does not merge with the concurrent writes of other sites.
    UnmergedDeadline,
    /// A metadata entry that guards against a loss could not be decoded.
    DamagedRecord,
    /// A seed had more incomplete batches than it can list.
    UnlistedBatches,
    /// The tree shares batches with as many trees as it can remember.
    TooManyPartners,
}

/// The stored name of each kind.
const NAMES: [(LossKind, &str); 17] = [
    (LossKind::KeptDespiteSeed, "kept"),
    (LossKind::DeletedBySeed, "deleted"),
    (LossKind::OverwrittenItem, "overwritten"),
    (LossKind::SagaEndedTwice, "saga"),
    (LossKind::ExpiredEarly, "expired"),
    (LossKind::SkippedDelete, "skipped"),
    (LossKind::ReusedOffsets, "reused"),
    (LossKind::UncheckedPeer, "unchecked"),
    (LossKind::InheritedDrop, "inherited"),
    (LossKind::ReturnedKey, "returned"),
    (LossKind::RivalConsumer, "consumer"),
    (LossKind::RivalEntries, "entries"),
    (LossKind::ExpiredStream, "stream"),
    (LossKind::UnmergedDeadline, "deadline"),
    (LossKind::DamagedRecord, "damaged"),
    (LossKind::UnlistedBatches, "unlisted"),
    (LossKind::TooManyPartners, "partners"),
];

/// One line of text for the first loss of each kind.
type Notes = SmallMap<LossKind, String>;

/// The last loss of each kind that a replay has found, with its position in the log.
pub(in crate::tree) type ReplayedLosses = SmallMap<LossKind, (Lsn, String)>;

/// How much of a key or an unreadable line is shown.
const SHOWN_CHARS: usize = 200;
/// The pause after the notes could not be stored.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Returns the key of the log position below which losses are accepted, given the key of the notes.
fn accepted_key(key: &str) -> String {
    format!("accepted_{key}")
}

/// The notes of an open tree.
#[derive(Default)]
pub struct LossNotes {
    /// The store and the key in it. Unset for a tree that does not belong to a site.
    place: OnceLock<(Arc<dyn MetaStore>, String)>,
    current: Mutex<Notes>,
    /// The losses since the last call of `accept` began, which that call does not cover. Locked after `current`.
    recent: Mutex<Notes>,
    /// These become notes once it is known that they have not been accepted.
    replayed: Mutex<ReplayedLosses>,
    added: tokio::sync::Notify,
    /// What the metadata store has. The lock is held until a commit returns.
    stored: tokio::sync::Mutex<Notes>,
}

impl std::fmt::Debug for LossNotes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LossNotes").field("current", &self.current).finish_non_exhaustive()
    }
}

impl LossNotes {
    /// Returns the description of the first loss of each kind.
    pub fn all(&self) -> SmallMap<LossKind, String> {
        self.current.lock().clone()
    }

    /// Durably removes the notes, and returns them. A replay will not report the losses before the position `applied` again.
    ///
    /// # Errors
    /// Fails if the metadata cannot be written. The notes then stay.
    pub async fn accept(&self, applied: Lsn) -> Result<SmallMap<LossKind, String>, Error> {
        let mut stored = self.stored.lock().await;
        let notes = {
            let current = self.current.lock();
            self.recent.lock().clear();
            current.clone()
        };
        // Even a commit that fails may have taken effect.
        stored.clear();
        if let Some((meta, key)) = self.place.get().filter(|_| !notes.is_empty()) {
            let accepted = MetaChange::put(accepted_key(key), applied.get().to_string());
            meta.commit(vec![MetaChange::delete(key.clone()), accepted]).await?;
        }
        self.current.lock().clone_from(&self.recent.lock());
        Ok(notes)
    }

    pub(in crate::tree) fn note(&self, kind: LossKind, describe: impl FnOnce() -> String) {
        let mut current = self.current.lock();
        self.recent.lock().entry(kind).or_insert_with(|| {
            let text = describe();
            current.entry(kind).or_insert_with(|| text.clone());
            self.added.notify_one();
            text
        });
    }

    pub(in crate::tree) fn note_key(&self, kind: LossKind, key: &[u8]) {
        let (shown, rest) = key.split_at(key.len().min(SHOWN_CHARS));
        self.note(kind, || {
            format!("\"{}\"{}", shown.escape_ascii(), if rest.is_empty() { "" } else { "..." })
        });
    }

    /// Replaces a metadata entry that cannot be decoded with a note, so that no later start reports it again. Call it
    /// while the tree opens, after the notes are loaded and before anything else can write `key`.
    pub async fn discard_damaged(&self, key: &str) {
        tracing::error!(key, "cannot decode a metadata entry; continuing without it");
        self.note(LossKind::DamagedRecord, || key.to_owned());
        // A full disk must not prevent the start. The entry then stays, and the note is stored later.
        if let Some((meta, _)) = self.place.get()
            && self.store().await.is_ok()
        {
            let _deleted = meta.commit(vec![MetaChange::delete(key.to_owned())]).await;
        }
    }

    pub(in crate::tree) fn set_replayed(&self, found: ReplayedLosses) {
        *self.replayed.lock() = found;
    }

    /// Stores each new note. Never returns, and only one task may call it.
    pub(in crate::tree) async fn keep_stored(&self) {
        loop {
            self.added.notified().await;
            let mut has_warned = false;
            while let Err(error) = self.store().await {
                if !std::mem::replace(&mut has_warned, true) {
                    tracing::warn!(%error, "cannot store the note of a loss; retrying");
                }
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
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

    /// Reads the stored notes, and stores later ones in `meta`. `end` is the end of the log.
    pub(in crate::tree) async fn load(
        &self,
        meta: Arc<dyn MetaStore>,
        tree: &TreeName,
        end: Lsn,
    ) -> Result<(), Error> {
        let key = format!("losses/{tree}");
        let bytes = meta.get(&key).await?.unwrap_or_default();
        let parse = |line: &str| {
            let (name, text) = line.split_once(' ')?;
            Some((NAMES.iter().find(|(_, known)| *known == name)?.0, text.to_owned()))
        };
        let content = String::from_utf8_lossy(&bytes);
        let stored: Notes = content.lines().filter_map(parse).collect();
        self.current.lock().extend(stored.clone());
        if let Some(line) = content.lines().find(|line| parse(line).is_none()) {
            // The line may describe a loss that only a newer release knows.
            let start: String = line.chars().take(SHOWN_CHARS).collect();
            self.note(LossKind::DamagedRecord, || format!("{key}, with the line {start:?}"));
        }
        *self.stored.lock().await = stored;
        let accepted = meta.get(&accepted_key(&key)).await?.unwrap_or_default();
        let accepted = Lsn::new(String::from_utf8_lossy(&accepted).parse().unwrap_or(0));
        if accepted > end {
            // The log was shortened or replaced, so it will use these positions again.
            meta.commit(vec![MetaChange::put(accepted_key(&key), end.get().to_string())]).await?;
        }
        self.place.get_or_init(|| (meta, key));
        let replayed = std::mem::take(&mut *self.replayed.lock());
        for (kind, (at, text)) in replayed {
            if at >= accepted {
                self.note(kind, || text);
            }
        }
        // Earlier notes had no place to be stored.
        self.added.notify_one();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::{FaultyMeta, MemMeta};

    async fn open(meta: &FaultyMeta) -> LossNotes {
        let (notes, tree) = (LossNotes::default(), TreeName::new("t").expect("a name"));
        notes.load(Arc::new(meta.clone()), &tree, Lsn::new(1)).await.expect("loaded");
        notes
    }

    #[tokio::test]
    async fn a_loss_that_is_noted_while_others_are_accepted_stays() {
        for kind in [LossKind::ExpiredEarly, LossKind::SkippedDelete] {
            let meta = FaultyMeta::new(Arc::new(MemMeta::new()));
            let notes = open(&meta).await;
            notes.note(LossKind::ExpiredEarly, || "old".into());
            meta.hang();
            let mut accepting = std::pin::pin!(notes.accept(Lsn::new(1)));
            assert!(futures::poll!(&mut accepting).is_pending());
            notes.note(kind, || "new".into());
            meta.heal();
            assert_eq!(
                accepting.await.expect("accepted"),
                Notes::from([(LossKind::ExpiredEarly, "old".into())])
            );
            notes.store().await.expect("stored");
            assert_eq!(open(&meta).await.all(), Notes::from([(kind, "new".into())]));
        }
    }
}
