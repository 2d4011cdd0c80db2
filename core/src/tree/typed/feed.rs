//! [`Feed`]: a stream of steps that keeps a copy of a tree up to date.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt};

use super::feed_registry::FeedName;
use super::keyspace::Keyspace;
use super::steps::{Step, StepReader};
use crate::cursors::{OpenReader, ReaderUser};
use crate::error::Error;
use crate::feed::Cursor;
use crate::id::{Incarnation, ReaderName};
use crate::tree::{ReadPosition, Tree};

/// A stream of [`Step`]s that keeps a copy of a tree up to date, such as a table or an index. Get one from
/// [`Tree::follow`] or [`Typed::follow`](super::Typed::follow).
///
/// Save each step's position in the same transaction as its updates, and the copy receives every update exactly once.
///
/// The stream is cancel-safe. It ends when the site shuts down, which waits for it for as long as you keep reading. It
/// also ends after an error. If a value cannot be decoded, overwrite or delete it, and follow again from the saved position.
///
/// To read your own writes from the copy, use [`Tree::wait_for_feed`].
///
/// # Examples
/// ```
/// # use futures::TryStreamExt;
/// # use tidewire_core::tree::Update;
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let shop = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tree/write/example_tree.in"));
/// # let _readers = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tree/typed/example_readers.in"));
/// let prices = shop.typed::<u32>("price/");
/// prices.put("book", &12).await?;
///
/// let mut copy = std::collections::BTreeMap::new();
/// let mut feed = prices.follow("cache", None).await?;
/// while let Some(step) = feed.try_next().await? {
///     if step.starts_over {
///         copy.clear();
///     }
///     for update in step.updates {
///         match update {
///             Update::Put { key, value, .. } => copy.insert(key, value),
///             Update::Delete { key, .. } => copy.remove(&key),
///         };
///     }
///     feed.acknowledge(&step.position).await?;
///     if step.caught_up {
///         break;
///     }
/// }
/// assert_eq!(copy["book".as_bytes()], 12);
/// # Ok(())
/// # }
/// ```
#[must_use = "a feed does nothing unless it is polled"]
pub struct Feed<T = Bytes> {
    tree: Tree,
    name: ReaderName,
    steps: BoxStream<'static, Result<Step<T>, Error>>,
    /// Keeps the name from expiring.
    _reader: OpenReader,
}

impl<T> std::fmt::Debug for Feed<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Feed").field("tree", &self.tree).field("name", &self.name).finish_non_exhaustive()
    }
}

impl Tree {
    /// Follows all keys of the tree, from the position that you saved with your copy. See [`Feed`] for an example.
    ///
    /// Without a position, or with one from which this site cannot resume, the feed [starts over](Step::starts_over).
    /// The site retains the log for `name` while the feed is open, and for seven days after that. Give each feed of a
    /// tree its own name. A name is free again once its feed has ended or was dropped.
    ///
    /// # Errors
    /// Returns `Invalid` if the name is not valid, `Conflict` if a feed with this name is open, and `Unavailable` if the
    /// site has stopped or cannot store the name.
    pub async fn follow(&self, name: &str, position: Option<ReadPosition>) -> Result<Feed, Error> {
        Feed::open(self, Keyspace::raw(), name, position).await
    }
}

impl<T: Send + 'static> Feed<T> {
    pub(super) async fn open(
        tree: &Tree,
        keys: Keyspace<T>,
        name: &str,
        saved: Option<ReadPosition>,
    ) -> Result<Self, Error> {
        let name = ReaderName::new(name)?;
        let claimed = Arc::new(FeedName::claim(tree, &name).await?);
        // Run to completion even if the caller is dropped. A partly registered reader would retain the log unnoticed.
        let registers = register(tree.clone(), name.clone(), keys.prefix.clone(), saved);
        let (reader, start, starts_over) =
            tree.0.tasks.finish(format!("opening feed {name}"), registers).await?;
        let steps = StepReader::new(tree, claimed, keys, start, starts_over);
        let steps = stream::try_unfold(steps, |mut steps| async {
            match steps.next().await {
                Err(error) if error.is_shutting_down() => Ok(None),
                step => Ok(Some((step?, steps))),
            }
        });
        Ok(Self { tree: tree.clone(), name, steps: steps.fuse().boxed(), _reader: reader })
    }
}

impl<T> Feed<T> {
    /// Releases the log up to `position`. Call it once your copy has saved that position.
    ///
    /// Each call syncs a file, so a busy program may acknowledge only some steps, but [`Tree::wait_for_feed`] waits for
    /// this call. After a shutdown, it does nothing.
    ///
    /// # Errors
    /// Returns `Conflict` for a position from another log, `NotFound` if the reader was removed, and `Unavailable` if
    /// the position cannot be stored.
    pub async fn acknowledge(&mut self, position: &ReadPosition) -> Result<(), Error> {
        let stored = match self.tree.check_open() {
            Ok(()) => self.tree.acknowledge_as(self.name.as_str(), position).await,
            closed => closed,
        };
        // If the site has closed during the call, that is the cause of the failure.
        let stored = stored.or_else(|error| self.tree.check_open().and(Err(error)));
        stored.or_else(|error| if error.is_shutting_down() { Ok(()) } else { Err(error) })?;
        self.tree.0.feeds.note_acknowledged(&self.name, position);
        Ok(())
    }
}

impl<T> Stream for Feed<T> {
    type Item = Result<Step<T>, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.steps.poll_next_unpin(context)
    }
}

/// Opens the named reader. Returns it with the position to read from, and whether the feed starts over there.
async fn register(
    tree: Tree,
    name: ReaderName,
    prefix: Bytes,
    saved: Option<ReadPosition>,
) -> Result<(OpenReader, ReadPosition, bool), Error> {
    tree.check_open()?;
    let readers = tree.readers()?;
    let is_in_log = |position: &ReadPosition| tree.check_position(position).is_ok();
    // A known reader has no valid position if it has expired, or if the log went back.
    let stored = readers.position(&name).and_then(|stored| stored.parse().ok()).filter(is_in_log);
    let has_same_prefix = readers.has_prefix(&name, &prefix);
    if has_same_prefix == Some(false) && stored.is_some() && saved.is_some() {
        tracing::warn!(
            tree = %tree.identity().tree,
            feed = %name,
            "a feed starts over, because its name was last used with another prefix; give each feed its own name"
        );
    }
    let can_resume = has_same_prefix.is_none_or(|is_same| is_same && stored.is_some());
    let resumed = saved.clone().filter(|saved| can_resume && is_in_log(saved));
    let reader =
        readers.enter_with_prefix(&name, None, resumed.is_none(), &prefix, &ReaderUser::Unrestricted).await?;
    if let Some(resumed) = resumed {
        reader.begin_at(resumed.cursor, &resumed.to_string()).await?;
        return Ok((reader, resumed, false));
    }
    let start = tree.snapshot_position();
    // If the program crashes before it saves a step, it returns with the rejected position, which may look valid by
    // then. Until the next acknowledgement, the stored position therefore has incarnation 0, which no log has.
    let stored = match saved {
        Some(_) => Cursor { incarnation: Incarnation::new(0), ..start.cursor }.to_string(),
        None => start.to_string(),
    };
    reader.begin_at(start.cursor, &stored).await?;
    Ok((reader, start, true))
}
