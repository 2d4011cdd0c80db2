//! [`DeadLetters`]: durable, size-limited storage for the records that a sink's destination rejects.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use super::dead_letter::DeadLetter;
use crate::contract::ELEMENT_SEPARATOR;
use crate::dead_letters::LetterStore;
use crate::error::Error;
use crate::feed::{Batch, Cursor};
use crate::id::{Dot, Hlc, Incarnation, Lsn, OriginTag, SinkName, TreeName, Version};
use crate::meta::{MetaStore, keys};

/// The dead letters of one sink. The sink skips these records when it reads the log.
#[derive(Debug)]
pub struct DeadLetters {
    store: LetterStore,
    /// The position of each record, and its identity unless the dead letter is unreadable.
    held: Mutex<BTreeMap<(Incarnation, Lsn), Option<RecordId>>>,
}

type RecordId = (Dot, Version);

impl DeadLetters {
    /// Loads the dead letters of a sink. `most_bytes` limits their total size.
    ///
    /// # Errors
    /// Fails if the metadata store cannot be read or contains an invalid entry.
    pub async fn open(
        meta: Arc<dyn MetaStore>,
        tree: &TreeName,
        sink: &SinkName,
        most_bytes: u64,
    ) -> Result<Self, Error> {
        let (store, all) =
            LetterStore::open(meta, keys::SINK_DEAD_LETTER.of_pair(tree, sink), most_bytes).await?;
        let mut held = BTreeMap::new();
        for (name, value) in all {
            let at: Cursor = name.parse().map_err(|_| store.damaged(&name))?;
            held.insert(
                (at.incarnation, at.lsn),
                DeadLetter::decode(at, &value).map(|letter| (letter.dot, letter.version)),
            );
        }
        Ok(Self { store, held: Mutex::new(held) })
    }

    /// Durably stores a dead letter.
    ///
    /// # Errors
    /// Returns `TooLarge` if there is no room until an operator drops some dead letters. Also fails if it cannot be
    /// stored.
    pub async fn park(&self, letter: &DeadLetter) -> Result<(), Error> {
        self.store.put(vec![(letter.at.to_string(), letter.encode())]).await?;
        self.held.lock().insert((letter.at.incarnation, letter.at.lsn), Some((letter.dot, letter.version)));
        Ok(())
    }

    /// Returns the number of dead letters.
    pub fn count(&self) -> u64 {
        self.store.count()
    }

    /// Returns the total size of the dead letters in bytes.
    pub fn bytes(&self) -> u64 {
        self.store.bytes()
    }

    /// Returns the timestamp of each origin's earliest dead letter, or `None` if a dead letter is unreadable.
    pub fn earliest_writes(&self) -> Option<BTreeMap<OriginTag, Hlc>> {
        let mut earliest = BTreeMap::new();
        for id in self.held.lock().values() {
            let (_, Version { hlc, origin }) = (*id)?;
            earliest.entry(origin).and_modify(|first: &mut Hlc| *first = hlc.min(*first)).or_insert(hlc);
        }
        Some(earliest)
    }

    /// Returns all dead letters in log order.
    ///
    /// # Errors
    /// Fails if the metadata store cannot be read.
    pub async fn list(&self) -> Result<Vec<DeadLetter>, Error> {
        let mut letters = Vec::new();
        for (name, value) in self.store.read().await? {
            let letter = name.parse().ok().and_then(|at| DeadLetter::decode(at, &value));
            letters.push(letter.ok_or_else(|| self.store.damaged(&name))?);
        }
        letters.sort_by_key(|letter: &DeadLetter| (letter.at.incarnation, letter.at.lsn));
        Ok(letters)
    }

    /// Returns the dead letter of the write of `key` that has this version. Reads no dead letters of other versions.
    ///
    /// # Errors
    /// Fails if the metadata store cannot be read.
    #[doc(hidden)]
    pub async fn find(&self, key: &[u8], version: Version) -> Result<Option<DeadLetter>, Error> {
        // All records of an atomic batch have the same version.
        let candidates: Vec<Cursor> = {
            let held = self.held.lock();
            let of_version = held.iter().filter(|(_, id)| id.is_some_and(|(_, held)| held == version));
            of_version.map(|(&(incarnation, lsn), _)| Cursor { incarnation, lsn }).collect()
        };
        for at in candidates {
            let name = at.to_string();
            let Some(value) = self.store.get(&name).await? else { continue };
            let letter = DeadLetter::decode(at, &value).ok_or_else(|| self.store.damaged(&name))?;
            let has_key = match &letter.end_key {
                Some(end) => letter.key[..] <= *key && *key < end[..],
                None => matches!(letter.key.strip_prefix(key), Some([] | [ELEMENT_SEPARATOR, ..])),
            };
            if has_key {
                return Ok(Some(letter));
            }
        }
        Ok(None)
    }

    /// Durably drops a dead letter. If the sink later rereads that part of the log, it encounters the record again.
    ///
    /// # Errors
    /// Fails if the removal cannot be stored.
    pub async fn give_up(&self, letter: &DeadLetter) -> Result<(), Error> {
        self.store.remove(vec![letter.at.to_string()]).await?;
        self.held.lock().remove(&(letter.at.incarnation, letter.at.lsn));
        Ok(())
    }

    /// Durably drops all dead letters, for a sink that is being removed.
    ///
    /// # Errors
    /// Fails if the removal cannot be stored.
    pub async fn clear(&self) -> Result<(), Error> {
        self.store.remove(self.store.names()).await?;
        self.held.lock().clear();
        Ok(())
    }

    /// Durably drops the dead letters at or after `end`, and returns their number.
    ///
    /// Call it when the log went back to `end`, because the log reuses those positions for other records.
    ///
    /// # Errors
    /// Fails if the removal cannot be stored.
    pub async fn forget_behind(&self, incarnation: Incarnation, end: Lsn) -> Result<usize, Error> {
        let gone = |at: &Cursor| at.incarnation == incarnation && at.lsn >= end;
        let names = self.store.names().into_iter();
        let names: Vec<String> = names.filter(|name| name.parse().as_ref().is_ok_and(gone)).collect();
        let count = names.len();
        if count > 0 {
            self.store.remove(names).await?;
            self.held.lock().retain(|(of, lsn), _| *of != incarnation || *lsn < end);
        }
        Ok(count)
    }

    /// Returns the dots of all dead letters.
    pub(super) fn dots(&self) -> Vec<Dot> {
        self.held.lock().values().flatten().map(|(dot, _)| *dot).collect()
    }

    /// Splits a batch around its dead letters. Usually there are none, and the result is the batch itself.
    pub(super) fn without_parked(&self, batch: Batch) -> Vec<Batch> {
        let (incarnation, from, to) = (batch.start().incarnation, batch.start().lsn, batch.end().lsn);
        let parked: Vec<Lsn> = {
            let held = self.held.lock();
            held.range((incarnation, from)..(incarnation, to)).map(|((_, lsn), _)| *lsn).collect()
        };
        if parked.is_empty() {
            return vec![batch];
        }
        let (mut parts, mut at) = (Vec::new(), from);
        for lsn in parked {
            parts.push(batch.slice(at, lsn));
            at = lsn.next();
        }
        parts.push(batch.slice(at, to));
        parts.retain(|part| part.start().lsn < part.end().lsn);
        parts
    }

    /// The first position from `at` on that is not parked.
    pub(super) fn past_parked(&self, mut at: Cursor) -> Cursor {
        let held = self.held.lock();
        while held.contains_key(&(at.incarnation, at.lsn)) {
            at.lsn = at.lsn.next();
        }
        at
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{Dot, Hlc, Offset, OriginTag, PartitionId};
    use crate::meta::{MemMeta, MetaChange};
    use crate::record::Kind;

    fn letter(incarnation: Incarnation, lsn: u64) -> DeadLetter {
        let origin = OriginTag::new(7);
        DeadLetter {
            at: Cursor { incarnation, lsn: Lsn::new(lsn) },
            kind: Kind::Set,
            key: "k".into(),
            end_key: None,
            value: "v".into(),
            deadline_ms: None,
            version: Version { hlc: Hlc::new(lsn), origin },
            dot: Dot { origin, incarnation, partition: PartitionId::new(0), offset: Offset::ZERO },
            error: "refused".into(),
            parked_ms: 1,
        }
    }

    #[tokio::test]
    async fn a_search_reads_only_the_dead_letters_of_its_version() {
        let meta = Arc::new(MemMeta::new());
        let (tree, sink) = (TreeName::new("t").expect("a name"), SinkName::new("s").expect("a name"));
        let letters = DeadLetters::open(meta.clone(), &tree, &sink, 1 << 20).await.expect("opened");
        let [other, first, second] = [1, 2, 3].map(|lsn| letter(Incarnation::new(1), lsn));
        let second = DeadLetter { key: "same batch".into(), version: first.version, ..second };
        for letter in [&other, &first, &second] {
            letters.park(letter).await.expect("parked");
        }
        meta.commit(vec![MetaChange::put(format!("dead/t/s/{}", other.at), "damaged")])
            .await
            .expect("stored");
        letters.list().await.expect_err("it reads all dead letters");
        assert_eq!(letters.find(b"same batch", first.version).await.expect("read"), Some(second));
        assert_eq!(letters.find(b"not in it", first.version).await.expect("read"), None);
    }

    #[tokio::test]
    async fn a_log_that_went_back_takes_the_letters_behind_its_end_along() {
        let meta = Arc::new(MemMeta::new());
        let (tree, sink) = (TreeName::new("t").expect("a name"), SinkName::new("s").expect("a name"));
        let open = || DeadLetters::open(meta.clone(), &tree, &sink, 1 << 20);
        let letters = open().await.expect("opened");
        let (old, log) = (Incarnation::new(1), Incarnation::new(2));
        for (incarnation, lsn) in [(old, 9), (log, 3), (log, 4), (log, 5)] {
            letters.park(&letter(incarnation, lsn)).await.expect("parked");
        }
        assert_eq!(letters.forget_behind(log, Lsn::new(6)).await.expect("stored"), 0);
        assert_eq!(letters.forget_behind(log, Lsn::new(4)).await.expect("stored"), 2);
        for letters in [letters, open().await.expect("opened")] {
            let left: Vec<_> =
                letters.list().await.expect("read").iter().map(|letter| letter.at.lsn.get()).collect();
            assert_eq!(left, [9, 3]);
            let next = |lsn| letters.past_parked(Cursor { incarnation: log, lsn: Lsn::new(lsn) }).lsn.get();
            assert_eq!((next(3), next(4)), (4, 4));
        }
    }
}
