//! [`TreeLetters`]: the dead letters of a tree.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

use super::dropped_store::DroppedStore;
use super::letter::{Fate, Letter};
use super::parked::Parked;
use super::store::LetterStore;
use crate::error::Error;
use crate::id::{Dot, Lsn, TreeName};
use crate::meta::{MetaStore, keys};

/// The durable, size-limited set of records that a tree cannot apply. Callers must hold [`turn`](Self::turn) while they
/// change it.
#[derive(Debug)]
pub struct TreeLetters {
    store: LetterStore,
    letters: Mutex<BTreeMap<String, Letter>>,
    dropped: DroppedStore,
    dropped_deletes: DroppedStore,
    dropped_stale: DroppedStore,
    accepted_drops: DroppedStore,
    /// The lock to hold during each change and until its consequences are applied.
    pub turn: tokio::sync::Mutex<()>,
}

impl TreeLetters {
    /// Loads the dead letters of `tree`, with a size limit of `most_bytes`. A limit of zero disables parking.
    ///
    /// # Errors
    /// Fails if the metadata store cannot be read, or if an entry cannot be decoded.
    pub async fn open(meta: Arc<dyn MetaStore>, tree: &TreeName, most_bytes: u64) -> Result<Self, Error> {
        let dropped = DroppedStore::open(meta.clone(), keys::DROPPED.of(tree)).await?;
        let dropped_deletes = DroppedStore::open(meta.clone(), keys::DROPPED_DELETES.of(tree)).await?;
        let dropped_stale = DroppedStore::open(meta.clone(), keys::DROPPED_STALE.of(tree)).await?;
        let accepted_drops = DroppedStore::open(meta.clone(), keys::ACCEPTED_DROPS.of(tree)).await?;
        // A sink's name is never empty, so no sink uses this prefix.
        let (store, all) = LetterStore::open(meta, keys::TREE_DEAD_LETTER.of(tree), most_bytes).await?;
        let mut letters = BTreeMap::new();
        for (name, value) in all {
            let letter = Letter::decode(&value).ok_or_else(|| store.damaged(&name))?;
            letters.insert(name, letter);
        }
        Ok(Self {
            store,
            letters: Mutex::new(letters),
            dropped,
            dropped_deletes,
            dropped_stale,
            accepted_drops,
            turn: tokio::sync::Mutex::default(),
        })
    }

    /// Returns the store of writes that count as seen but were never applied.
    pub fn dropped(&self) -> &DroppedStore {
        &self.dropped
    }

    /// Returns the store of keys that have outlived a dropped delete. Sinks need them, and seeds pass them on.
    pub fn dropped_deletes(&self) -> &DroppedStore {
        &self.dropped_deletes
    }

    /// Returns the store of stale writes that an operator has dropped. Only health uses it.
    pub fn dropped_stale(&self) -> &DroppedStore {
        &self.dropped_stale
    }

    /// Returns the store of dropped writes and deletes whose loss an operator has accepted. Only health uses it.
    pub fn accepted_drops(&self) -> &DroppedStore {
        &self.accepted_drops
    }

    /// Parks dead letters durably and atomically. Any that are already stored remain unchanged.
    ///
    /// # Errors
    /// Returns `TooLarge` if they would exceed the size limit. Also fails if the metadata store fails.
    pub async fn park(&self, letters: Vec<Letter>) -> Result<(), Error> {
        let fresh: Vec<(String, Letter)> = {
            let known = self.letters.lock();
            let named = letters.into_iter().map(|letter| (letter.name(), letter));
            named.filter(|(name, _)| !known.contains_key(name)).collect()
        };
        if fresh.is_empty() {
            return Ok(());
        }
        self.store.put(fresh.iter().map(|(name, letter)| (name.clone(), letter.encode())).collect()).await?;
        self.letters.lock().extend(fresh);
        Ok(())
    }

    /// Durably records the outcome of the dead letter identified by `dot`.
    ///
    /// # Errors
    /// Fails if the metadata store fails.
    pub async fn settle(&self, dot: Dot, fate: Fate) -> Result<(), Error> {
        let found =
            self.letters.lock().iter().find(|(_, letter)| letter.dot() == dot).map(|(name, letter)| {
                let mut letter = Letter { fate, ..letter.clone() };
                if let Fate::Dropped(_) = fate {
                    letter.bytes = Bytes::new();
                }
                (name.clone(), letter)
            });
        let Some((name, letter)) = found else { return Ok(()) };
        self.store.replace(vec![(name.clone(), letter.encode())]).await?;
        self.letters.lock().insert(name, letter);
        Ok(())
    }

    /// Durably and atomically records the same outcome for several dead letters. Their reasons are discarded, which
    /// frees space at once.
    ///
    /// # Errors
    /// Fails if the metadata store fails.
    pub async fn settle_all(&self, letters: &[Letter], fate: Fate) -> Result<(), Error> {
        let settle = |letter: &Letter| {
            let bytes = if let Fate::Dropped(_) = fate { Bytes::new() } else { letter.bytes.clone() };
            (letter.name(), Letter { fate, bytes, reason: String::new(), ..letter.clone() })
        };
        let settled: Vec<(String, Letter)> = letters.iter().map(settle).collect();
        self.store
            .replace(settled.iter().map(|(name, letter)| (name.clone(), letter.encode())).collect())
            .await?;
        self.letters.lock().extend(settled);
        Ok(())
    }

    /// Returns whether a dead letter is still waiting for an operator's decision.
    pub fn is_waiting(&self, letter: &Letter) -> bool {
        self.letters.lock().get(&letter.name()).is_some_and(|stored| stored.fate == Fate::Parked)
    }

    /// Removes the dead letters that were replayed or dropped before `checkpoint`. Call this once recovery always
    /// replays the log from `checkpoint` or later.
    ///
    /// # Errors
    /// Fails if the metadata store fails. The dead letters are then kept.
    pub async fn forget(&self, checkpoint: Lsn) -> Result<(), Error> {
        let gone = |letter: &Letter| match letter.fate {
            Fate::Parked => false,
            Fate::Replayed(at) | Fate::Dropped(at) => at < checkpoint,
        };
        let names: Vec<String> = {
            let letters = self.letters.lock();
            letters.iter().filter(|(_, letter)| gone(letter)).map(|(name, _)| name.clone()).collect()
        };
        if names.is_empty() {
            return Ok(());
        }
        self.store.remove(names.clone()).await?;
        let mut letters = self.letters.lock();
        names.iter().for_each(|name| _ = letters.remove(name));
        Ok(())
    }

    /// Returns an index of the parked records.
    pub fn parked(&self) -> Parked {
        Parked::of(self.letters.lock().values())
    }

    /// Returns the dead letters that are waiting for an operator's decision.
    pub fn waiting(&self) -> Vec<Letter> {
        self.letters.lock().values().filter(|letter| letter.fate == Fate::Parked).cloned().collect()
    }

    /// Returns the dead letters that were replayed but may not be in a snapshot yet.
    pub fn replayed(&self) -> Vec<Letter> {
        let letters = self.letters.lock();
        letters.values().filter(|letter| matches!(letter.fate, Fate::Replayed(_))).cloned().collect()
    }

    /// Returns the bytes in use, including replayed and dropped dead letters, and the size limit.
    pub fn bytes(&self) -> (u64, u64) {
        (self.store.bytes(), self.store.most_bytes())
    }

    /// Returns the error for `letters` that would exceed the size limit, or `None` if they fit or are already stored.
    pub fn refuse(&self, letters: &[Letter]) -> Option<Error> {
        let known = self.letters.lock();
        let fresh = letters.iter().filter(|letter| !known.contains_key(&letter.name()));
        let bytes = fresh.map(|letter| letter.encode().len() as u64).sum();
        (!self.store.has_room(bytes)).then(|| self.store.full(bytes))
    }
}
