//! The methods of [`Tree`] for counters, collections and deadlines.

use std::future::ready;
use std::time::Duration;

use bytes::Bytes;

use super::collection::{Element, ElementRef};
use super::element_writes::ListEnd;
use super::error::unknown_kind;
use super::key_watch::KeyWatch;
use super::long_names::stored_name;
use super::operation::{MergeAnswer, MergeOperation};
use super::pipeline::{Decided, KeysRead};
use super::transaction::Transaction;
use crate::contract::Feature;
use crate::error::Error;
use crate::id::Hlc;
use crate::record::merged::{HiddenKey, NEVER, Number, Part, SortName, Sum, contributions, sort_key};
use crate::tree::Tree;
use crate::tree::gate::Access;
use crate::tree::store::{
    ContributionCounts, HeldEntry, HeldValue, Value, ValuePrefetch, ValueType, ValueUse,
};

/// No more than this is read ahead for one transaction, because the operating system may not keep it in its cache.
const MAX_PREFETCH_BYTES: usize = 64 * 1024 * 1024;

fn all_bytes(items: impl IntoIterator<Item = impl Into<Bytes>>) -> Vec<Bytes> {
    items.into_iter().map(Into::into).collect()
}

impl Tree {
    /// Returns the size limit of a transaction's records.
    #[doc(hidden)]
    pub fn max_write_bytes(&self) -> usize {
        self.0.merging.max_write_bytes
    }

    /// Applies an operation to a merged value. Returns its answer once the write is durable and visible.
    ///
    /// # Errors
    /// - `Conflict` if the key holds another type.
    /// - `Invalid` if an increment finds a value that is not a number, or its result is out of range.
    /// - Otherwise fails like [`put`](Self::put).
    pub async fn merge(
        &self,
        key: impl Into<Bytes>,
        operation: MergeOperation,
    ) -> Result<Decided<MergeAnswer>, Error> {
        self.merge_as(key.into(), operation, Some).await
    }

    async fn merge_as<T>(
        &self,
        key: Bytes,
        operation: MergeOperation,
        pick: fn(MergeAnswer) -> Option<T>,
    ) -> Result<Decided<T>, Error> {
        let Decided { value, version } = self.merge_one(key, operation).await?;
        Ok(Decided { value: pick(value).expect("each operation has one kind of answer"), version })
    }

    async fn merge_one(&self, key: Bytes, operation: MergeOperation) -> Result<Decided<MergeAnswer>, Error> {
        self.admit_update().await?;
        let bytes = key.len() + operation.bytes();
        if operation.sets_deadline() {
            self.prefetch([(&key[..], ValueUse::SetDeadline)]).fetch().await;
        }
        self.transact_with(bytes, &KeysRead::ANY, move |transaction| {
            transaction.allow_removal_in_steps();
            Ok(transaction.merge(&key, &operation)?)
        })
        .await
    }

    async fn merge_counting(&self, key: Bytes, operation: MergeOperation) -> Result<Decided<usize>, Error> {
        self.merge_as(
            key,
            operation,
            |answer| if let MergeAnswer::Count(count) = answer { Some(count) } else { None },
        )
        .await
    }

    /// Adds to a counter, and returns its new value on this site. The increments of all sites add up.
    ///
    /// A missing key starts at 0, and a plain value at the integer that it spells. A put or a delete resets the counter.
    ///
    /// # Errors
    /// Fails like [`merge`](Self::merge).
    ///
    /// # Examples
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let tree = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tree/write/example_tree.in"));
    /// tree.put("views/home", "40").await?;
    /// assert_eq!(tree.increment("views/home", 2).await?.value, 42);
    /// assert_eq!(tree.fetch("views/home").await?.unwrap().value, "42");
    /// # Ok(())
    /// # }
    /// ```
    pub async fn increment(&self, key: impl Into<Bytes>, by: i64) -> Result<Decided<i64>, Error> {
        self.merge_as(key.into(), MergeOperation::Increment(by), |answer| match answer {
            MergeAnswer::Number(Number::Integer(value)) => value.try_into().ok(),
            _ => None,
        })
        .await
    }

    /// Adds members to a set, and returns how many are new. An add wins against a concurrent removal.
    ///
    /// # Errors
    /// Fails like [`merge`](Self::merge).
    ///
    /// # Examples
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let tree = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tree/write/example_tree.in"));
    /// assert_eq!(tree.add("tags/17", ["red", "new"]).await?.value, 2);
    /// tree.remove("tags/17", ["new"]).await?;
    /// assert!(tree.element("tags/17", "red").await?.is_some());
    /// assert_eq!(tree.fetch("tags/17").await?.unwrap().value, r#"{"type":"set","count":1}"#);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn add(
        &self,
        key: impl Into<Bytes>,
        members: impl IntoIterator<Item = impl Into<Bytes>>,
    ) -> Result<Decided<usize>, Error> {
        self.merge_counting(key.into(), MergeOperation::Add(all_bytes(members))).await
    }

    /// Removes elements by name from a collection of any type, and returns how many were present. A collection without
    /// elements does not exist.
    ///
    /// # Errors
    /// Fails like [`merge`](Self::merge).
    pub async fn remove(
        &self,
        key: impl Into<Bytes>,
        names: impl IntoIterator<Item = impl Into<Bytes>>,
    ) -> Result<Decided<usize>, Error> {
        self.merge_counting(key.into(), MergeOperation::Remove(all_bytes(names))).await
    }

    /// Sets fields of a map, and returns how many are new. Of concurrent values of one field, the later one wins.
    ///
    /// # Errors
    /// Fails like [`merge`](Self::merge).
    ///
    /// # Examples
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let tree = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tree/write/example_tree.in"));
    /// tree.set_fields("user/4", [("name", "Ada"), ("city", "London")]).await?;
    /// assert_eq!(tree.element("user/4", "name").await?.unwrap().value, "Ada");
    /// # Ok(())
    /// # }
    /// ```
    pub async fn set_fields(
        &self,
        key: impl Into<Bytes>,
        fields: impl IntoIterator<Item = (impl Into<Bytes>, impl Into<Bytes>)>,
    ) -> Result<Decided<usize>, Error> {
        let fields = fields.into_iter().map(|(field, value)| (field.into(), value.into())).collect();
        self.merge_counting(key.into(), MergeOperation::SetFields(fields)).await
    }

    /// Sets the scores of members of a sorted set, and returns how many members are new.
    ///
    /// # Errors
    /// Fails like [`merge`](Self::merge).
    ///
    /// # Examples
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let tree = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tree/write/example_tree.in"));
    /// tree.set_scores("board", [("ada", 12.5), ("alan", 9.0)]).await?;
    /// assert_eq!(tree.element("board", "ada").await?.unwrap().score, Some(12.5));
    /// # Ok(())
    /// # }
    /// ```
    pub async fn set_scores(
        &self,
        key: impl Into<Bytes>,
        scores: impl IntoIterator<Item = (impl Into<Bytes>, f64)>,
    ) -> Result<Decided<usize>, Error> {
        let scores = scores.into_iter().map(|(member, score)| (member.into(), score)).collect();
        self.merge_counting(key.into(), MergeOperation::SetScores(scores)).await
    }

    /// Adds items at one end of a list, and returns its new length. Concurrent pushes all stay.
    ///
    /// # Errors
    /// Fails like [`merge`](Self::merge).
    ///
    /// # Examples
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let tree = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tree/write/example_tree.in"));
    /// # use tidewire_core::tree::ListEnd;
    /// tree.push("recent", ListEnd::Back, ["a", "b", "c"]).await?;
    /// assert_eq!(tree.pop("recent", ListEnd::Front, 2).await?.value, ["a", "b"]);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn push(
        &self,
        key: impl Into<Bytes>,
        end: ListEnd,
        items: impl IntoIterator<Item = impl Into<Bytes>>,
    ) -> Result<Decided<usize>, Error> {
        self.merge_counting(key.into(), MergeOperation::Push(end, all_bytes(items))).await
    }

    /// Removes and returns up to `count` items from one end of a list.
    ///
    /// Stops early once the items have 2 MiB.
    ///
    /// Two sites may pop the same item. Use a stream and a consumer for work that must be done once.
    ///
    /// # Errors
    /// Fails like [`merge`](Self::merge).
    pub async fn pop(
        &self,
        key: impl Into<Bytes>,
        end: ListEnd,
        count: usize,
    ) -> Result<Decided<Vec<Bytes>>, Error> {
        let items = |answer| if let MergeAnswer::Items(items) = answer { Some(items) } else { None };
        self.merge_as(key.into(), MergeOperation::Pop(end, count), items).await
    }

    /// Makes a key of any type expire after `ttl`, and returns whether it exists.
    ///
    /// Of concurrent deadlines the longest counts. A deadline never undoes a put or a delete on another site.
    ///
    /// # Errors
    /// Fails like [`merge`](Self::merge).
    ///
    /// # Examples
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let tree = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tree/write/example_tree.in"));
    /// use std::time::Duration;
    ///
    /// tree.put("session-4", "alice").await?;
    /// assert!(tree.expire("session-4", Duration::from_secs(3_600)).await?.value);
    /// tree.persist("session-4").await?;
    /// assert_eq!(tree.fetch("session-4").await?.unwrap().deadline_ms, None);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn expire(&self, key: impl Into<Bytes>, ttl: Duration) -> Result<Decided<bool>, Error> {
        self.merge_as(key.into(), MergeOperation::Expire(ttl), |answer| {
            Some(answer == MergeAnswer::Exists(true))
        })
        .await
    }

    /// Removes the deadline of a key, and returns whether the key exists.
    ///
    /// # Errors
    /// Fails like [`merge`](Self::merge).
    pub async fn persist(&self, key: impl Into<Bytes>) -> Result<Decided<bool>, Error> {
        self.merge_as(key.into(), MergeOperation::Persist, |answer| Some(answer == MergeAnswer::Exists(true)))
            .await
    }

    /// Like [`fetch`](Self::fetch), but also returns the type of the value.
    ///
    /// # Errors
    /// Fails like [`fetch`](Self::fetch).
    pub async fn fetch_typed(&self, key: impl AsRef<[u8]>) -> Result<Option<(Value, ValueType)>, Error> {
        let key = key.as_ref();
        self.admit(Access::Read).await?;
        self.check_covers(key)?;
        let find = || {
            let state = self.0.applied.read();
            match state.visible(key, || self.0.clock.shown_millis()) {
                Some(_) if state.has_unknown_kind(key) => Err(unknown_kind()),
                found => Ok(found),
            }
        };
        let Some((found, value_type)) = self.read_between_merges(|| ready(find())).await? else {
            return Ok(None);
        };
        let HeldEntry { value, version, deadline_ms } = found;
        let value = match value {
            HeldValue::Resident(value) => value,
            HeldValue::OnDisk(handle) => Box::pin(handle.fetch()).await?,
        };
        Ok(Some((Value { value, version, deadline_ms }, value_type)))
    }

    /// Finds the values on disk that a transaction or a view is going to read. Fetch them first, so that writers do not
    /// wait for the disk. In a tree without values on disk, this does not look at `keys`.
    #[doc(hidden)]
    pub fn prefetch<'k>(&self, keys: impl IntoIterator<Item = (&'k [u8], ValueUse)>) -> ValuePrefetch {
        if !self.has_values_on_disk() {
            return ValuePrefetch::default();
        }
        let mut keys = keys.into_iter().peekable();
        if keys.peek().is_none() {
            return ValuePrefetch::default();
        }
        let (rewrites, state) =
            (!self.0.applied.features().contains(Feature::Deadlines), self.0.applied.read());
        // A first deadline always shortens the life of a value. Later ones usually extend it, which reads nothing.
        let needed = keys.filter(|(key, usage)| {
            *usage == ValueUse::Read || rewrites && state.parts(key).plain_until == NEVER
        });
        state.prefetch(needed.map(|(key, _)| key), MAX_PREFETCH_BYTES)
    }

    /// Reads through a view that judges expiry as [`fetch`](Self::fetch) does.
    fn view_as_shown<T>(&self, read: impl FnOnce(&mut Transaction<'_>) -> T) -> T {
        self.view_at(Hlc::from_millis(self.0.clock.shown_millis()), read)
    }

    /// Returns the element with this name from a collection of any type.
    ///
    /// # Errors
    /// Returns `Conflict` if the key holds a value that is not a collection.
    pub async fn element(
        &self,
        key: impl AsRef<[u8]>,
        name: impl AsRef<[u8]>,
    ) -> Result<Option<Element>, Error> {
        let (key, name) = (key.as_ref(), name.as_ref());
        self.admit(Access::Read).await?;
        let find = || {
            self.view_as_shown(|view| {
                Ok(view.collection(key, view.collection_type(key))?.get(name).map(ElementRef::to_element))
            })
        };
        self.read_between_merges(|| ready(find())).await
    }

    /// Returns a page of a collection's elements in the order of their names, which for a list is the order of its
    /// items. If `after` is set, the page starts after that name.
    ///
    /// The page ends after `limit` elements, or once their names and values total 4 MiB. An empty page marks the end.
    ///
    /// # Errors
    /// Fails like [`element`](Self::element), and with `Unavailable` if the process is stopping.
    ///
    /// # Examples
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let tree = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tree/write/example_tree.in"));
    /// tree.add("tags/17", ["red", "new", "sale"]).await?;
    /// let first = tree.elements("tags/17", None, 2).await?;
    /// let rest = tree.elements("tags/17", Some(&first[1].name), 2).await?;
    /// assert_eq!([&first[0].name, &first[1].name, &rest[0].name], ["new", "red", "sale"]);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn elements(
        &self,
        key: impl AsRef<[u8]>,
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Element>, Error> {
        let key = key.as_ref();
        self.admit(Access::Read).await?;
        let read = || {
            let (tree, key, after) = (self.clone(), key.to_vec(), after.map(<[u8]>::to_vec));
            let page = move || {
                tree.0.applied.settle();
                tree.view_as_shown(|view| view.page_by_name(&key, after.as_deref(), limit))
            };
            async move { self.0.tasks.blocking(page).await? }
        };
        self.read_between_merges(read).await
    }

    /// Returns the amount that each site has added to a counter since it was last reset, by the name of the site.
    ///
    /// # Errors
    /// Fails like [`fetch`](Self::fetch).
    pub async fn site_totals(&self, key: impl AsRef<[u8]>) -> Result<Vec<(String, Number)>, Error> {
        let key = key.as_ref();
        self.admit(Access::Read).await?;
        self.check_covers(key)?;
        let find = || self.0.applied.read().parts(key).own.to_vec();
        let own = self.read_between_merges(|| ready(Ok(find()))).await?;
        let totals = || contributions(&own).live().filter(|live| live.kind.is_total());
        let mut sites: Vec<_> = totals().map(|total| total.site).collect();
        sites.sort_unstable();
        sites.dedup();
        let sum = |site| Sum::of(None, totals().filter(|total| total.site == site)).number();
        Ok(sites.into_iter().map(|site| (self.origin_name(site), sum(site))).collect())
    }

    /// Returns the number of live and removed contributions to the tree's merged values.
    #[doc(hidden)]
    pub fn contribution_counts(&self) -> ContributionCounts {
        self.0.applied.read().contribution_counts()
    }

    /// Starts to watch some keys. Call this before reading them, so that no change is missed.
    #[doc(hidden)]
    pub fn watch_keys(&self, keys: Vec<Bytes>) -> KeyWatch {
        KeyWatch::new(&self.0.merging, keys, self.0.closed.signal.clone())
    }
}

/// The size of names and values at which a page of elements ends.
const PAGE_BYTES: usize = 4 * 1024 * 1024;

impl Transaction<'_> {
    /// Returns the type of a collection. For any other key, returns a type that makes reading it fail or find nothing.
    pub(super) fn collection_type(&self, key: &[u8]) -> ValueType {
        self.info(key)
            .map(|info| info.value_type)
            .filter(|found| found.is_collection())
            .unwrap_or(ValueType::Set)
    }

    /// Reads a page of elements in a read-only view.
    fn page_by_name(&self, key: &[u8], after: Option<&[u8]>, limit: usize) -> Result<Vec<Element>, Error> {
        let collection = self.collection(key, self.collection_type(key))?;
        let part = collection.part;
        let (mut page, mut bytes, mut prefix) = (Vec::new(), 0, Vec::new());
        if collection.is_empty() || limit == 0 {
            return Ok(page);
        }
        let mut take = |element: ElementRef<'_>| {
            let element = element.to_element();
            bytes += element.name.len() + element.value.len();
            page.push(element);
            page.len() < limit && bytes < PAGE_BYTES
        };
        HiddenKey::encode(&mut prefix, key, part, &[]);
        let from = after
            .map_or_else(|| prefix.clone(), |after| [&prefix[..], &stored_name(key, after), &[0]].concat());
        if part == Part::List {
            // The ranks skip the removed items, of which a queue has many.
            let mut place = after.unwrap_or_default().to_vec();
            place.resize(8, 0);
            let first = collection.count_before(sort_key(part, &place, &[], 0), SortName::of(&from, &[]));
            _ = collection.range(first..collection.len()).all(take);
        } else {
            self.state.walk(
                |found| found < &from[..],
                |entry| {
                    let Some(name) = entry.key().strip_prefix(&prefix[..]) else { return false };
                    let value = entry.resident().unwrap_or_default();
                    contributions(value).live().next().is_none() || take(ElementRef::new(part, name, value))
                },
            );
        }
        Ok(page)
    }
}
