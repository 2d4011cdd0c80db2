//! [`LossNotes`]: the losses that a tree has noticed, and that health reports until an operator accepts them.

use std::cell::LazyCell;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;

use super::loss_causes;
use crate::clock::HybridClock;
use crate::error::Error;
use crate::health::{CauseId, Finding, FindingRegister};
use crate::id::{Lsn, TreeName};
use crate::meta::{MetaChange, MetaStore, keys};
use crate::small_map::SmallMap;

/// Release 0.4 stored a line for each loss, with one of these names and the example.
static OLD_NAMES: [(&str, CauseId); 17] = [
    ("kept", loss_causes::KEPT_DESPITE_SEED.id),
    ("deleted", loss_causes::DELETED_BY_SEED.id),
    ("inherited", loss_causes::INHERITED_DROP.id),
    ("returned", loss_causes::RETURNED_KEY.id),
    ("unlisted", loss_causes::UNLISTED_BATCHES.id),
    ("partners", loss_causes::TOO_MANY_PARTNERS.id),
    ("expired", loss_causes::EXPIRED_EARLY.id),
    // This cause no longer occurs, so it is listed like an unknown one.
    ("skipped", "memory.skipped_delete"),
    ("saga", loss_causes::SAGA_ENDED_TWICE.id),
    ("reused", loss_causes::REUSED_OFFSETS.id),
    ("unchecked", loss_causes::UNCHECKED_PEER.id),
    ("consumer", loss_causes::RIVAL_CONSUMER.id),
    ("entries", loss_causes::RIVAL_ENTRIES.id),
    ("overwritten", loss_causes::OVERWRITTEN_ITEM.id),
    ("stream", loss_causes::EXPIRED_STREAM.id),
    ("deadline", loss_causes::UNMERGED_DEADLINE.id),
    ("damaged", loss_causes::DAMAGED_RECORD.id),
];

/// The last loss of each cause that a replay has found, with its position in the log.
pub(in crate::tree) type ReplayedLosses = SmallMap<CauseId, (Lsn, String)>;

/// The name of the fact that every note has.
const EXAMPLE: &str = "example";
/// How much of a key or an unreadable line is shown.
const SHOWN_CHARS: usize = 200;
/// The pause after the notes could not be stored.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

fn example(finding: &Finding) -> String {
    finding.facts.get(EXAMPLE).cloned().unwrap_or_default()
}

/// Reads a register, or the lines of release 0.4. Also returns the first line that is neither.
fn decode(stored: &[u8]) -> (FindingRegister, Option<String>) {
    if let Some(register) = stored.starts_with(b"\n").then(|| FindingRegister::decode(stored)).flatten() {
        return (register, None);
    }
    let (mut register, mut unreadable) = (FindingRegister::default(), None);
    for line in String::from_utf8_lossy(stored).lines() {
        let (name, text) = line.split_once(' ').unwrap_or_default();
        match OLD_NAMES.iter().find(|(known, _)| *known == name) {
            Some((_, cause)) => _ = register.raise((cause, ""), None, 0, &[(EXAMPLE, &text)]),
            None => _ = unreadable.get_or_insert_with(|| line.chars().take(SHOWN_CHARS).collect()),
        }
    }
    // An operator may have seen these before the restart.
    register.list();
    (register, unreadable)
}

/// The notes of an open tree.
#[derive(Default)]
pub struct LossNotes {
    /// The store and the key in it. Unset for a tree that does not belong to a site.
    place: OnceLock<(Arc<dyn MetaStore>, String)>,
    clock: Option<Arc<HybridClock>>,
    current: Mutex<FindingRegister>,
    /// These become notes once it is known that they have not been accepted.
    replayed: Mutex<ReplayedLosses>,
    added: tokio::sync::Notify,
    /// What the metadata store has, or nothing if that is uncertain. The lock is held until a commit returns.
    stored: tokio::sync::Mutex<Vec<u8>>,
}

impl std::fmt::Debug for LossNotes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LossNotes").field("current", &self.current).finish_non_exhaustive()
    }
}

impl LossNotes {
    /// The name of the fact that has a later example, if a loss has occurred more than once.
    pub const AGAIN: &str = "again";

    pub(in crate::tree) fn new(clock: Arc<HybridClock>) -> Self {
        Self { clock: Some(clock), ..Self::default() }
    }

    /// Returns the open findings for an operator, including those whose cause this version does not know.
    pub fn list(&self) -> Vec<Finding> {
        self.current.lock().list()
    }

    /// Returns the example of each known cause that has an open finding.
    pub(in crate::tree) fn all(&self) -> SmallMap<CauseId, String> {
        let known = |finding: &Finding| {
            let cause = loss_causes::ALL.iter().find(|cause| finding.is_open && cause.id == finding.cause)?;
            Some((cause.id, example(finding)))
        };
        self.current.lock().all().filter_map(known).collect()
    }

    /// Durably ends a listed finding, unless it has occurred again. A replay will not report it for positions before `applied`.
    ///
    /// # Errors
    /// Fails if the metadata cannot be written. The finding then stays.
    pub async fn accept(&self, mut seen: Finding, applied: Lsn) -> Result<bool, Error> {
        {
            let mut current = self.current.lock();
            if !current.accept(seen.id(), seen.revision) {
                return Ok(false);
            }
            seen.next_position = applied.get();
            current.merge([&seen]);
        }
        // The background task stores the decision if this call is cancelled.
        self.added.notify_one();
        let stored = self.store().await;
        if stored.is_err() {
            // Accepting has taken one revision, which the store may have after all.
            seen.revision += 2;
            self.current.lock().merge([&seen]);
            self.added.notify_one();
        }
        stored.map(|()| true)
    }

    #[cfg(test)]
    pub(in crate::tree) async fn accept_all(&self, applied: Lsn) -> Result<(), Error> {
        for finding in self.list() {
            assert!(self.accept(finding, applied).await?);
        }
        Ok(())
    }

    pub(in crate::tree) fn note(&self, cause: CauseId, describe: impl FnOnce() -> String) {
        self.note_at(cause, None, describe);
    }

    fn note_at(&self, cause: &str, position: Option<Lsn>, describe: impl FnOnce() -> String) {
        let now_ms = self.clock.as_ref().map_or(0, |clock| clock.shown_millis());
        let mut current = self.current.lock();
        let (id, text) = ((cause, ""), LazyCell::new(describe));
        let Some(open) = current.get(id).cloned() else {
            if current.raise(id, position.map(Lsn::get), now_ms, &[(EXAMPLE, &*text)]) {
                self.added.notify_one();
            }
            return;
        };
        let is_shown = || open.facts.values().any(|fact| *fact == *text);
        // A replay of what the report already shows must not change its ID.
        if position.is_some_and(|at| at.get() < open.next_position || is_shown()) {
            return;
        }
        let is_renewed = current.raise(id, position.map(Lsn::get), now_ms, &[]);
        // Take one further example for each revision, so that a burst of losses is stored only twice.
        let has_example = (is_renewed || !open.facts.contains_key(Self::AGAIN)) && !is_shown();
        if has_example {
            current.resolve(id);
            current.raise(id, None, open.since_ms, &[(EXAMPLE, &example(&open)), (Self::AGAIN, &*text)]);
        }
        if is_renewed || has_example {
            self.added.notify_one();
        }
    }

    pub(in crate::tree) fn note_key(&self, cause: CauseId, key: &[u8]) {
        let (shown, rest) = key.split_at(key.len().min(SHOWN_CHARS));
        self.note(cause, || {
            format!("\"{}\"{}", shown.escape_ascii(), if rest.is_empty() { "" } else { "..." })
        });
    }

    /// Replaces a metadata entry that cannot be decoded with a note, so that no later start reports it again. Call it
    /// while the tree opens, after the notes are loaded and before anything else can write `key`.
    pub async fn discard_damaged(&self, key: &str) {
        tracing::error!(key, "cannot decode a metadata entry; continuing without it");
        self.note(loss_causes::DAMAGED_RECORD.id, || key.to_owned());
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
        let current = self.current.lock().encode();
        let Some((meta, key)) = self.place.get().filter(|_| current != *stored) else { return Ok(()) };
        // Even a commit that fails may have taken effect.
        stored.clear();
        meta.commit(vec![MetaChange::put(key.clone(), current.clone())]).await?;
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
        let key = keys::LOSSES.of(tree);
        // Release 0.4 accepted all losses below one position.
        let accepted_key = keys::ACCEPTED_LOSSES.of(tree);
        let accepted = meta.get(&accepted_key).await?.unwrap_or_default();
        let accepted = Lsn::new(String::from_utf8_lossy(&accepted).parse().unwrap_or(0));
        let (mut register, unreadable) = decode(&meta.get(&key).await?.unwrap_or_default());
        // A log that was shortened or replaced will use some positions again.
        if accepted > end {
            meta.commit(vec![MetaChange::put(accepted_key, end.get().to_string())]).await?;
        }
        if register.rewind(end.get()) {
            meta.commit(vec![MetaChange::put(key.clone(), register.encode())]).await?;
        }
        // Old lines stay in the store until the first change replaces them.
        *self.stored.lock().await = register.encode();
        let mut earlier = std::mem::replace(&mut *self.current.lock(), register);
        for finding in earlier.list() {
            self.note_at(&finding.cause, None, || example(&finding));
        }
        if let Some(line) = unreadable {
            self.note(loss_causes::DAMAGED_RECORD.id, || format!("{key}, with the line {line:?}"));
        }
        let replayed = std::mem::take(&mut *self.replayed.lock());
        for (cause, (at, text)) in replayed.into_iter().filter(|(_, (at, _))| *at >= accepted) {
            self.note_at(cause, Some(at), || text);
        }
        self.place.get_or_init(|| (meta, key));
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
        for kind in [loss_causes::EXPIRED_EARLY.id, loss_causes::RETURNED_KEY.id] {
            let meta = FaultyMeta::new(Arc::new(MemMeta::new()));
            let notes = open(&meta).await;
            notes.note(loss_causes::EXPIRED_EARLY.id, || "old".into());
            meta.hang();
            let mut accepting = std::pin::pin!(notes.accept_all(Lsn::new(1)));
            assert!(futures::poll!(&mut accepting).is_pending());
            notes.note(kind, || "new".into());
            meta.heal();
            accepting.await.expect("accepted");
            notes.store().await.expect("stored");
            assert_eq!(open(&meta).await.all(), SmallMap::from([(kind, "new".into())]));
        }
    }

    #[test]
    fn a_further_loss_is_shown_and_its_replay_changes_nothing() {
        let (notes, cause) = (LossNotes::default(), loss_causes::OVERWRITTEN_ITEM.id);
        notes.note(cause, || "first".into());
        for text in ["second", "third"] {
            notes.note(cause, || text.into());
            let listed = notes.list();
            assert_eq!(Vec::from_iter(listed[0].facts.values()), [text, "first"]);
            notes.note_at(cause, Some(Lsn::new(5)), || text.into());
            assert_eq!(notes.list(), listed);
        }
    }

    #[tokio::test]
    async fn each_loss_that_an_older_release_stored_can_be_accepted_alone() {
        let meta = FaultyMeta::new(Arc::new(MemMeta::new()));
        let names = "kept deleted inherited returned unlisted partners expired skipped saga reused \
                     unchecked consumer entries overwritten stream deadline damaged";
        let lines: Vec<_> = names.split(' ').map(|name| format!("{name} \"a key\"")).collect();
        meta.commit(vec![MetaChange::put("losses/t", lines.join("\n"))]).await.expect("stored");
        for left in (1..=17).rev() {
            let (seen, notes) = (open(&meta).await.list().remove(0), open(&meta).await);
            assert_eq!(notes.list().iter().filter(|open| example(open) == "\"a key\"").count(), left);
            assert!(notes.accept(seen, Lsn::new(1)).await.expect("stored"));
        }
        assert!(open(&meta).await.list().is_empty());
    }

    #[tokio::test]
    async fn an_acceptance_covers_only_the_replayed_losses_of_its_cause() {
        let meta = FaultyMeta::new(Arc::new(MemMeta::new()));
        let (accepted, other) = (loss_causes::SAGA_ENDED_TWICE.id, loss_causes::OVERWRITTEN_ITEM.id);
        let notes = open(&meta).await;
        notes.note(accepted, String::new);
        notes.accept_all(Lsn::new(1)).await.expect("accepted");
        let notes = LossNotes::default();
        notes.set_replayed([accepted, other].map(|cause| (cause, (Lsn::ZERO, String::new()))).into());
        notes.load(Arc::new(meta), &TreeName::new("t").expect("a name"), Lsn::new(1)).await.expect("loaded");
        assert_eq!(notes.all(), SmallMap::from([(other, String::new())]));
    }
}
