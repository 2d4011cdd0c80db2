//! [`StoredSink`]: the state that is stored with a sink's position, and the registry methods that manage it.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::registry::{Position, Registry, SINK, Window};
use crate::error::{Error, ErrorKind};
use crate::feed::Cursor;
use crate::id::{SeedNumber, SinkInstance};
use crate::meta::{MetaChange, MetaStore};
use crate::random::Random;

const VERSION: u8 = 1;
const RESNAPSHOT: u8 = 1;
const UNSEEN: u8 = 2;
const EMPTIED: u8 = 4;
const WENT_BACK: u8 = 8;

/// The state that is stored with a sink's position. It is absent if an older version stored only the position.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredSink {
    /// The instance of the sink that the position belongs to. A sink gets a new instance whenever it starts over.
    pub instance: SinkInstance,
    /// The sink's description of its destination at the position. Empty if there is none.
    pub state: Bytes,
    /// Whether the sink is starting over, so that the destination may have keys that are not in the tree.
    pub resnapshot: bool,
    /// Whether the destination was gone when the sink started over. It then has no stale keys from this sink, and any
    /// keys in it may belong to other writers.
    pub emptied: bool,
    /// Whether the sink may have written to a destination whose state is unknown. It is checked before any delivery.
    pub unseen: bool,
    /// Whether the log was restored from an older copy and the destination has changes that the log lost.
    ///
    /// Nothing is delivered until an operator intervenes, because the log may since have grown past the destination's
    /// position with different changes.
    pub went_back: bool,
}

impl StoredSink {
    /// Returns the state of a sink that starts over, with a destination that may contain stale keys.
    pub fn anew(random: &Random) -> Self {
        Self { resnapshot: true, ..Self::begun(random) }
    }

    /// Returns the state of a sink that starts at a position and accepts the destination as it is.
    pub fn begun(random: &Random) -> Self {
        Self { instance: SinkInstance::new(random.id()), ..Self::default() }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let flags = u8::from(self.resnapshot) * RESNAPSHOT
            + u8::from(self.unseen) * UNSEEN
            + u8::from(self.emptied) * EMPTIED
            + u8::from(self.went_back) * WENT_BACK;
        [&[VERSION, flags], &self.instance.get().to_le_bytes()[..], &self.state].concat()
    }

    pub(super) fn decode(stored: &Bytes) -> Option<Self> {
        let (&[version, flags], rest) = stored.split_first_chunk()?;
        let (instance, _) = rest.split_first_chunk()?;
        (version == VERSION && flags & !(RESNAPSHOT | UNSEEN | EMPTIED | WENT_BACK) == 0).then(|| Self {
            instance: SinkInstance::new(u64::from_le_bytes(*instance)),
            state: stored.slice(2 + instance.len()..),
            resnapshot: flags & RESNAPSHOT != 0,
            unseen: flags & UNSEEN != 0,
            emptied: flags & EMPTIED != 0,
            went_back: flags & WENT_BACK != 0,
        })
    }

    /// Reads the state of all sinks under `prefix`, keyed by consumer name.
    pub(super) async fn read(meta: &dyn MetaStore, prefix: &str) -> Result<BTreeMap<String, Self>, Error> {
        let mut sinks = BTreeMap::new();
        for (key, value) in meta.list(prefix).await? {
            let sink = Self::decode(&value).ok_or_else(|| {
                Error::new(ErrorKind::Corrupt, format!("the stored sink state {key} cannot be read"))
            })?;
            sinks.insert(key[prefix.len()..].to_owned(), sink);
        }
        Ok(sinks)
    }
}

impl Registry {
    /// Returns the stored state of a sink, or `None` if the sink has never run or last ran under an older version.
    pub fn sink(&self, consumer: &str) -> Option<StoredSink> {
        self.sinks.lock().get(consumer).cloned()
    }

    /// Stores a sink's position like [`store`](Self::store), and its state in the same transaction.
    ///
    /// # Errors
    /// Fails like [`store`](Self::store).
    pub async fn store_sink(
        &self,
        consumer: &str,
        cursor: Cursor,
        sink: StoredSink,
        fence: MetaChange,
    ) -> Result<(), Error> {
        let changed = Some(sink).filter(|sink| self.sink(consumer).as_ref() != Some(sink));
        self.store_with(consumer, cursor, changed, fence).await
    }

    /// Resets a sink, regardless of its current position.
    ///
    /// `from` is the new position and the last seed whose rows count as delivered. With `None`, the sink needs all
    /// data. This waits for any running garbage collection pass. The sink must be stopped unless `fence` is the
    /// condition of its lease.
    ///
    /// # Errors
    /// Returns `Conflict` if the position is not in the log or the fence fails, and `NotFound` if the sink is not
    /// registered. Also fails if the reset cannot be stored.
    pub async fn begin_anew(
        &self,
        consumer: &str,
        from: Option<(Cursor, SeedNumber)>,
        sink: StoredSink,
        fence: Option<MetaChange>,
    ) -> Result<(), Error> {
        let _no_pass = self.pass.lock().await;
        if !self.consumers.lock().contains_key(consumer) {
            return Err(Error::new(
                ErrorKind::NotFound,
                format!("{consumer:?} is not a consumer of this log"),
            ));
        }
        let window = self.log.as_ref().map(|log| log());
        if let (Some((cursor, _)), Some(window)) = (from, window)
            && (cursor.incarnation != window.incarnation
                || !(window.floor..=window.head).contains(&cursor.lsn))
        {
            let [first, end] =
                [window.floor, window.head].map(|lsn| Cursor { lsn, incarnation: window.incarnation });
            let said = format!("the log does not hold {cursor}: it ranges from {first} to {end}");
            return Err(Error::new(ErrorKind::Conflict, said));
        }
        let (cursor, filled) =
            (from.map(|(cursor, _)| cursor), from.map_or(SeedNumber::ZERO, |(_, seed)| seed));
        let text = cursor.map_or_else(Vec::new, |cursor| cursor.to_string().into_bytes());
        let changes = [
            MetaChange::put(self.key(consumer), text),
            match filled {
                SeedNumber::ZERO => MetaChange::delete(self.filled_key(consumer)),
                seed => MetaChange::put(self.filled_key(consumer), seed.to_string().into_bytes()),
            },
            MetaChange::put(self.sink_key(consumer), sink.encode()),
        ];
        self.meta.commit(fence.into_iter().chain(changes).collect()).await?;
        let position = Position { reported: cursor, stored: cursor, filled, ..Position::default() };
        self.consumers.lock().insert(consumer.to_owned(), position);
        self.sinks.lock().insert(consumer.to_owned(), sink);
        Ok(())
    }

    /// Makes the registry check reported positions against the window that `log` returns.
    ///
    /// Call this before anything is written to the newly opened log.
    #[must_use]
    pub fn over(mut self, log: impl Fn() -> Window + Send + Sync + 'static) -> Self {
        let Window { incarnation, head, .. } = log();
        self.log = Some(Box::new(log));
        self.opened_at = Some(Cursor { incarnation, lsn: head });
        for position in self.consumers.lock().values_mut() {
            position.is_lost = position.stored.is_some_and(|stored| self.has_lost(stored));
        }
        self
    }

    /// Records that a sink has delivered the rows of `seed`, in one transaction with `fence`.
    ///
    /// The sink's stored position must already be past those rows.
    ///
    /// # Errors
    /// Fails like [`store`](Self::store).
    pub async fn store_filled(
        &self,
        consumer: &str,
        seed: SeedNumber,
        fence: MetaChange,
    ) -> Result<(), Error> {
        if self.filled(consumer) >= seed {
            return Ok(());
        }
        let put = MetaChange::put(self.filled_key(consumer), seed.to_string().into_bytes());
        self.meta.commit(vec![fence, put]).await?;
        if let Some(position) = self.consumers.lock().get_mut(consumer) {
            position.filled = seed;
        }
        Ok(())
    }

    /// Returns the last seed whose rows a sink has delivered.
    pub fn filled(&self, consumer: &str) -> SeedNumber {
        self.consumers.lock().get(consumer).map_or(SeedNumber::ZERO, |position| position.filled)
    }

    /// Returns the sink that is furthest behind on seeds, and the last seed whose rows it has delivered.
    pub fn least_filled(&self) -> Option<(String, SeedNumber)> {
        let consumers = self.consumers.lock();
        let sinks = consumers.iter().filter(|(name, _)| name.starts_with(SINK));
        let least = sinks.min_by_key(|(_, position)| position.filled);
        least.map(|(name, position)| (name.clone(), position.filled))
    }

    /// Whether the log ended before a position when it was opened.
    pub(super) fn has_lost(&self, position: Cursor) -> bool {
        self.opened_at.is_some_and(|end| end.incarnation == position.incarnation && end.lsn < position.lsn)
    }

    /// Checks whether the log lost changes that a sink had delivered, that is, whether it ended before the sink's
    /// stored position when it was opened.
    ///
    /// If so, this stores the finding and moves the position to that end, because the loss is undetectable once the log
    /// has grown. Call it before the sink runs, even if the sink is paused.
    ///
    /// # Errors
    /// Fails if the finding cannot be stored.
    pub async fn check_history(&self, consumer: &str) -> Result<(), Error> {
        let position = self.consumers.lock().get(consumer).copied().filter(|position| position.is_lost);
        let Some((stored, end)) = position.and_then(|position| position.stored).zip(self.opened_at) else {
            return Ok(());
        };
        tracing::warn!(consumer, %stored, %end, "the log went back and ends before a sink's position");
        let known = StoredSink { went_back: true, ..self.sink(consumer).unwrap_or_default() };
        // If that end has since been trimmed, the sink gets snapshot rows instead.
        let is_held = self.log.as_ref().is_some_and(|log| log().floor <= end.lsn);
        self.begin_anew(consumer, is_held.then(|| (end, self.filled(consumer))), known, None).await
    }

    /// Stores a sink's state if it has changed, without changing the position.
    ///
    /// # Errors
    /// Returns `Conflict` if the fence fails. Also fails if the state cannot be stored.
    pub async fn describe_sink(
        &self,
        consumer: &str,
        sink: StoredSink,
        fence: Option<MetaChange>,
    ) -> Result<(), Error> {
        if self.sink(consumer).as_ref() == Some(&sink) {
            return Ok(());
        }
        let put = MetaChange::put(self.sink_key(consumer), sink.encode());
        self.meta.commit(fence.into_iter().chain([put]).collect()).await?;
        self.sinks.lock().insert(consumer.to_owned(), sink);
        Ok(())
    }

    pub(super) fn sink_key(&self, consumer: &str) -> String {
        format!("{}{consumer}", self.sinks_prefix)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;
    use crate::id::{Incarnation, Lsn, TreeName};
    use crate::meta::MemMeta;

    const OUT: &str = "sink out";

    fn at(lsn: u64) -> Cursor {
        Cursor { incarnation: Incarnation::new(1), lsn: Lsn::new(lsn) }
    }

    fn stored(instance: u64, state: &'static str) -> StoredSink {
        StoredSink { instance: SinkInstance::new(instance), state: state.into(), ..StoredSink::default() }
    }

    fn holds() -> MetaChange {
        MetaChange::expect("lease", None)
    }

    async fn open(meta: &MemMeta) -> Registry {
        let tree = TreeName::new("t").expect("a name");
        let window = || Window { incarnation: Incarnation::new(1), floor: Lsn::new(5), head: Lsn::new(20) };
        Registry::open(Arc::new(meta.clone()), &tree).await.expect("readable").over(window)
    }

    #[test]
    fn what_is_stored_of_a_sink_keeps_its_form() {
        let sink = StoredSink { resnapshot: true, emptied: true, ..stored(0x0102, "ab") };
        let golden = [1, 5, 2, 1, 0, 0, 0, 0, 0, 0, b'a', b'b'];
        assert_eq!(sink.encode(), golden);
        for (flags, went_back) in [(5, false), (13, true)] {
            let bytes: Vec<u8> = [&[1, flags], &golden[2..]].concat();
            let read = StoredSink::decode(&bytes.clone().into());
            assert_eq!(read, Some(StoredSink { went_back, ..sink.clone() }));
            assert_eq!(read.expect("readable").encode(), bytes);
        }
    }

    #[tokio::test]
    async fn a_position_and_what_belongs_to_it_are_stored_together_or_not_at_all() {
        let meta = MemMeta::new();
        let registry = open(&meta).await;
        registry.register(OUT).await.expect("registered");
        assert_eq!(registry.sink(OUT), None);
        registry.store_sink(OUT, at(7), stored(1, "topic a"), holds()).await.expect("stored");
        let fails = MetaChange::expect("lease", Some("lost".into()));
        registry.store_sink(OUT, at(9), stored(1, "topic b"), fails).await.expect_err("the lease is lost");
        for registry in [&registry, &open(&meta).await] {
            assert_eq!(
                (registry.sink(OUT), registry.stored()[0].1),
                (Some(stored(1, "topic a")), Some(at(7)))
            );
        }
        registry.store_sink(OUT, at(7), stored(1, "topic a, more"), holds()).await.expect("stored");
        assert_eq!(
            open(&meta).await.sink(OUT),
            Some(stored(1, "topic a, more")),
            "the position stands still"
        );
        registry.remove(OUT).await.expect("removed");
        assert_eq!(meta.list("").await.expect("readable"), []);
    }

    #[tokio::test]
    async fn a_position_above_the_end_that_a_log_was_opened_with_is_one_that_it_lost() {
        let meta = MemMeta::new();
        let registry = open(&meta).await;
        registry.register(OUT).await.expect("registered");
        registry.store_sink(OUT, at(15), stored(1, "topic a"), holds()).await.expect("stored");
        registry.check_history(OUT).await.expect("stored");
        assert_eq!((registry.stored()[0].1, registry.sink(OUT)), (Some(at(15)), Some(stored(1, "topic a"))));

        // The log was cut, and has grown since it was opened.
        let head = Arc::new(AtomicU64::new(12));
        let (tree, grown) = (TreeName::new("t").expect("a name"), head.clone());
        let window = move || Window {
            incarnation: Incarnation::new(1),
            floor: Lsn::new(5),
            head: Lsn::new(grown.load(Ordering::Relaxed)),
        };
        let registry = Registry::open(Arc::new(meta.clone()), &tree).await.expect("readable").over(window);
        head.store(30, Ordering::Relaxed);
        registry.register("sink zoo").await.expect("registered");
        registry.store("sink zoo", at(20), holds()).await.expect("stored");
        registry.check_history("sink zoo").await.expect("nothing to store");
        assert_eq!(registry.sink("sink zoo"), None, "the log has grown since it was opened");
        registry.check_history(OUT).await.expect("stored");
        let went_back = StoredSink { went_back: true, ..stored(1, "topic a") };
        for registry in [&registry, &open(&meta).await] {
            registry.check_history(OUT).await.expect("nothing more");
            assert_eq!((registry.stored()[0].1, registry.sink(OUT)), (Some(at(12)), Some(went_back.clone())));
        }
    }

    #[tokio::test]
    async fn a_position_of_an_older_version_has_nothing_beside_it() {
        let meta = MemMeta::new();
        meta.commit(vec![MetaChange::put("cursor/t/sink out", at(9).to_string())]).await.expect("stored");
        let registry = open(&meta).await;
        assert_eq!((registry.sink(OUT), registry.register(OUT).await.expect("known")), (None, Some(at(9))));
    }

    #[tokio::test]
    async fn a_sink_begins_anew_behind_its_position_and_nowhere_outside_the_log() {
        let meta = MemMeta::new();
        let registry = open(&meta).await;
        registry.begin_anew(OUT, None, stored(2, ""), None).await.expect_err("not registered");
        registry.register(OUT).await.expect("registered");
        registry.store_sink(OUT, at(15), stored(1, "x"), holds()).await.expect("stored");
        registry.store_filled(OUT, SeedNumber::new(3), holds()).await.expect("stored");
        for outside in [at(4), at(21), Cursor { incarnation: Incarnation::new(2), ..at(9) }] {
            let from = Some((outside, SeedNumber::ZERO));
            registry.begin_anew(OUT, from, stored(2, ""), None).await.expect_err("not in the log");
        }
        registry
            .begin_anew(OUT, Some((at(6), SeedNumber::new(4))), stored(2, ""), None)
            .await
            .expect("stored");
        let again = open(&meta).await;
        assert_eq!((again.stored()[0].1, again.filled(OUT)), (Some(at(6)), SeedNumber::new(4)));
        let anew = StoredSink { resnapshot: true, unseen: true, ..stored(3, "") };
        registry.begin_anew(OUT, None, anew.clone(), None).await.expect("stored");
        let again = open(&meta).await;
        assert_eq!((again.stored()[0].1, again.filled(OUT)), (None, SeedNumber::ZERO));
        assert_eq!(again.sink(OUT), Some(anew));
    }
}
