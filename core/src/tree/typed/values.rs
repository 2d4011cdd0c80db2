//! [`Typed`]: reads and writes of JSON values under a prefix.

use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::destination::{Destination, DestinationSink};
use super::feed::Feed;
use super::json_writes::to_json;
use super::keyspace::Keyspace;
use super::unknown_fields;
use crate::error::{Error, ErrorDetail, ErrorKind};
use crate::id::Version;
use crate::tree::{Batch, Condition, Operation, PutOptions, ReadPosition, Row, Tree, ValueType};

/// The rows and bytes that a scan reads at once.
const SCAN_PAGE: (usize, usize) = (1_024, 256 * 1024);

/// The values of one type in a tree, stored as JSON under a prefix. Get one from [`Tree::typed`]. It is cheap to clone.
///
/// Its methods take and return keys without the prefix. Store nothing else under that prefix: reading a value that is
/// not a `T` fails with an `Invalid` error that names the key.
///
/// # Examples
/// ```
/// # use futures::TryStreamExt;
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct Order {
///     paid: bool,
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let shop = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tree/write/example_tree.in"));
/// let orders = shop.typed::<Order>("order/");
/// orders.put("17", &Order { paid: false }).await?;
/// orders.update("17", |order| order.paid = true).await?;
/// assert!(orders.get("17").await?.is_some_and(|order| order.paid));
///
/// let all: Vec<_> = orders.scan().try_collect().await?;
/// assert_eq!(all[0].0, "17");
/// assert_eq!(shop.fetch("order/17").await?.unwrap().value, r#"{"paid":true}"#);
/// # Ok(())
/// # }
/// ```
pub struct Typed<T> {
    tree: Tree,
    keys: Keyspace<T>,
}

impl<T> Clone for Typed<T> {
    fn clone(&self) -> Self {
        Self { tree: self.tree.clone(), keys: self.keys.clone() }
    }
}

impl<T> std::fmt::Debug for Typed<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Typed").field("tree", &self.tree).field("prefix", &self.keys.prefix).finish()
    }
}

impl Tree {
    /// Returns a handle to the JSON values whose keys start with `prefix`. See [`Typed`] for an example.
    pub fn typed<T: DeserializeOwned>(&self, prefix: impl AsRef<[u8]>) -> Typed<T> {
        Typed { tree: self.clone(), keys: Keyspace::json(prefix.as_ref()) }
    }
}

impl<T> Typed<T> {
    /// Returns `key` with the prefix, as a [`Batch`] and the methods of [`Tree`] need it.
    pub fn key(&self, key: impl AsRef<[u8]>) -> Bytes {
        [&self.keys.prefix[..], key.as_ref()].concat().into()
    }

    /// Reads a value, or `None` if the key does not exist or has expired.
    ///
    /// # Errors
    /// Returns `Invalid` if the value cannot be decoded, and otherwise fails like [`Tree::fetch`].
    pub async fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<T>, Error> {
        let key = self.key(key);
        self.tree.fetch(&key).await?.map(|found| self.keys.decode(&key, found.value)).transpose()
    }

    /// Deletes a key. Succeeds even if it does not exist.
    ///
    /// # Errors
    /// Fails like [`Tree::delete`].
    pub async fn delete(&self, key: impl AsRef<[u8]>) -> Result<Version, Error> {
        self.tree.delete(self.key(key)).await
    }
}

impl<T: Serialize> Typed<T> {
    /// Refuses a value that could not be read back. For example, a NaN would be stored as `null`.
    fn encode(&self, key: &[u8], value: &T) -> Result<Bytes, Error> {
        let json = to_json(value)?;
        self.keys.decode(key, json.clone()).map_err(|cause| {
            Error::new(ErrorKind::Invalid, "the value was not written, because its JSON form is unreadable")
                .with_source(cause)
        })?;
        Ok(json)
    }

    /// Changes a value that was decoded from `stored`, and encodes it with the fields that `T` does not know.
    fn encode_change(
        &self,
        key: &[u8],
        stored: &[u8],
        value: &mut T,
        change: impl FnOnce(&mut T),
    ) -> Result<Bytes, Error> {
        let known = to_json(value)?;
        change(value);
        let round_trip = |json| to_json(&self.keys.decode(key, json).ok()?).ok();
        unknown_fields::keep(stored, &known, self.encode(key, value)?, &round_trip).map_err(|ambiguity| {
            let (key, name) = (String::from_utf8_lossy(key), std::any::type_name::<T>());
            let message = format!(
                "cannot update {key:?}: it has fields that {name} does not know, and {ambiguity}. \
                 Use a type that has those fields, or `put` to discard them"
            );
            Error::new(ErrorKind::Conflict, message)
        })
    }

    /// Sets a key. Returns the version once the write is durable and visible on this site.
    ///
    /// This replaces the whole value. To keep fields that only a newer program knows, use [`update`](Self::update).
    ///
    /// # Errors
    /// Returns `Invalid` if the value has no JSON form, such as a NaN, and otherwise fails like [`Tree::put`].
    pub async fn put(&self, key: impl AsRef<[u8]>, value: &T) -> Result<Version, Error> {
        let key = self.key(key);
        let json = self.encode(&key, value)?;
        self.tree.put(key, json).await
    }

    /// Sets a key to a value that expires after `ttl`.
    ///
    /// # Errors
    /// Fails like [`put`](Self::put), and returns `Invalid` if `ttl` is less than a millisecond.
    pub async fn put_for(&self, key: impl AsRef<[u8]>, value: &T, ttl: Duration) -> Result<Version, Error> {
        let key = self.key(key);
        let json = self.encode(&key, value)?;
        self.tree.put_with(key, json, PutOptions::ttl(ttl)).await
    }

    /// Changes an existing value, and returns the result. The value keeps its deadline, and any fields that `T` does
    /// not know, at any depth. The guide "Change a type" (`docs/guides/changing-types.md`) has the rules.
    ///
    /// Updates of one key take turns. If another write comes in between, `change` is called again with the new value.
    /// This is atomic only on this site: of two concurrent updates on different sites, the later one wins. A
    /// [counter](Tree::increment) keeps both.
    ///
    /// # Errors
    /// Returns `NotFound` if the key does not exist. Returns `Conflict` if it holds a counter or a collection, or if it
    /// is unclear where unknown fields belong after the change. Otherwise fails like [`get`](Self::get) and
    /// [`put`](Self::put).
    pub async fn update(&self, key: impl AsRef<[u8]>, mut change: impl FnMut(&mut T)) -> Result<T, Error> {
        let key = self.key(key);
        let refusal = |kind, reason| {
            Error::new(kind, format!("cannot update {:?}: {reason}", String::from_utf8_lossy(&key)))
        };
        loop {
            let _turn = self.tree.0.update_queues.turn(&key).await;
            let before = self.tree.position_at(self.tree.0.applied.shown().next_lsn);
            let found = match self.tree.fetch_typed(&key).await? {
                Some((found, ValueType::Plain)) => found,
                Some(_) => return Err(refusal(ErrorKind::Conflict, "it holds a counter or a collection")),
                None => return Err(refusal(ErrorKind::NotFound, "the key does not exist")),
            };
            let mut value = self.keys.decode(&key, found.value.clone())?;
            let json = self.encode_change(&key, &found.value, &mut value, &mut change)?;
            let mut batch = Batch::new();
            // The version would not reveal a new deadline.
            batch.require(key.clone(), Condition::Unchanged(before)).require(key.clone(), Condition::Present);
            batch.operation_until(Operation::Set(key.clone(), json), found.deadline_ms);
            match self.tree.commit(batch).await {
                Err(error) if error.detail() == Some(ErrorDetail::ConditionFailed) => {}
                written => return written.map(|_| value),
            }
        }
    }
}

impl<T: Send + 'static> Typed<T> {
    /// Returns all keys and values, in key order.
    ///
    /// The stream reads one page at a time, so later pages can include writes that were made during the scan. It
    /// continues after a value that cannot be decoded, and ends after any other error.
    pub fn scan(&self) -> impl Stream<Item = Result<(Bytes, T), Error>> + Send + Unpin + use<T> {
        let keys = self.keys.clone();
        rows(self.tree.clone(), keys.prefix.clone()).map(move |row| {
            let Row { key, value, .. } = row?;
            keys.decode(&key, value).map(|value| (keys.strip(key), value))
        })
    }

    /// Follows the changes to these values. It works like [`Tree::follow`].
    ///
    /// # Errors
    /// Fails like [`Tree::follow`].
    pub async fn follow(&self, name: &str, position: Option<ReadPosition>) -> Result<Feed<T>, Error> {
        Feed::open(&self.tree, self.keys.clone(), name, position).await
    }

    /// Delivers these values and their changes to a destination. It works like [`Tree::deliver_to`].
    ///
    /// A value that cannot be decoded holds up the delivery, as a health problem, until it is overwritten or deleted.
    /// If you change the prefix, use a new name and an empty destination.
    ///
    /// # Errors
    /// Fails like [`Tree::deliver_to`].
    pub async fn deliver_to(&self, name: &str, destination: impl Destination<T>) -> Result<(), Error> {
        self.tree.attach_sink(name, Box::new(DestinationSink::of(destination, self.keys.clone()))).await
    }
}

fn rows(tree: Tree, prefix: Bytes) -> stream::BoxStream<'static, Result<Row, Error>> {
    let pages = stream::try_unfold(Some((tree, prefix, None::<Bytes>)), |next| async {
        let Some((tree, prefix, after)) = next else { return Ok(None) };
        let page = tree.fetch_page(&prefix, after.as_deref(), SCAN_PAGE).await?;
        let next = page.more.then(|| (tree, prefix, page.rows.last().map(|row| row.key.clone())));
        Ok::<_, Error>(Some((stream::iter(page.rows.into_iter().map(Ok)), next)))
    });
    pages.try_flatten().boxed()
}
