//! Appends to a stream. An append is decided in the same round as other conditional writes.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::sync::MutexGuard;

use super::creation::CreationChecks;
use super::decision::{Decision, Place, RECORDS, Verdict};
use super::expiring::can_expire;
use super::failover::Copies;
use super::handle::{Stream, StreamInfo, StreamOptions};
use super::json::check_items;
use super::keys::{self, MAX_PRODUCER_BYTES};
use super::position::{StreamEpoch, StreamPosition};
use super::records::write_item;
use crate::error::{Error, ErrorDetail, ErrorKind};
use crate::id::Hlc;
use crate::limits::MAX_BATCH_OPERATIONS;
use crate::record::Mutation;
use crate::tree::gate::Access;

pub(super) const MAX_CONTENT_TYPE_BYTES: usize = 256;
pub(super) const MAX_SEQUENCE_BYTES: usize = 256;

/// An atomic append of items to a stream, for [`Stream::write`] and [`Stream::create`].
#[derive(Clone, Debug, Default)]
pub struct Append {
    /// The items, in order.
    pub items: Vec<Bytes>,
    /// The producer of the append. Setting it lets the stream detect duplicates.
    pub producer: Option<StreamProducer>,
    /// A writer-defined sequence of at most 256 bytes. It must be bytewise greater than the last sequence that the
    /// stream accepted.
    pub sequence: Option<String>,
    /// Whether to close the stream after these items.
    pub closes: bool,
    /// If set, the append succeeds only if the stream was created with this content type.
    pub content_type: Option<String>,
}

/// The identity of a producer and the number of its append, used to detect duplicates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamProducer {
    /// The name of the producer, 1 to 512 bytes. It must stay the same across restarts.
    pub id: String,
    /// A number that the producer increases on every start. Appends with an older epoch are rejected.
    pub epoch: u64,
    /// The number of this append within the epoch, counting from 0.
    pub sequence: u64,
}

/// The result of an append.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Appended {
    /// The append succeeded. Contains the position of the stream's last item.
    Done(StreamPosition),
    /// The producer has already sent this append, so nothing was written.
    Repeated {
        /// The position of the stream's last item.
        last: StreamPosition,
        /// The highest sequence number that was accepted in the producer's epoch.
        sequence: u64,
        /// Whether the stream is closed.
        is_closed: bool,
    },
    /// The stream is closed. Contains the position of its last item.
    Closed(StreamPosition),
    /// A newer instance of the producer has appended to the stream. Contains the epoch of that instance.
    Fenced(u64),
    /// Earlier appends of the producer are missing.
    Gap {
        /// The sequence number that the stream expects next.
        expected: u64,
        /// Whether the append is the first of a newer producer epoch.
        begins: bool,
    },
    /// [`Append::sequence`] is not greater than the last sequence that the stream accepted.
    Behind,
    /// The stream has a different content type.
    OtherType,
    /// The stream does not exist.
    Missing,
    /// The stream already exists.
    Exists,
}

impl Appended {
    /// Converts a rejected append into an error.
    pub(super) fn refusal(&self, path: &str) -> Error {
        let why = match self {
            Self::Closed(_) => "is closed",
            Self::Missing => "does not exist",
            _ => "rejected the append",
        };
        Error::new(ErrorKind::Conflict, format!("the stream {path:?} {why}"))
    }
}

/// Whether an append may create the stream.
pub(super) enum Creates {
    Never,
    IfMissing,
    Only(StreamOptions),
}

/// A validated append.
pub(in crate::tree) struct Wanted {
    pub(super) append: Append,
    pub(super) creates: Creates,
}

/// The next step of an append.
pub(super) enum Prepared {
    /// No write is needed, and this is the result.
    Said(Appended),
    /// A new epoch must be started, under the stream's `beginning` lock.
    Begins,
    /// The append must be forwarded to this site, which is the stream's home.
    Elsewhere(String),
    /// The append is ready for a round of conditional writes.
    Decides(Arc<Decision>),
}

impl Stream {
    /// Appends an item, creating the stream if necessary. Returns the item's position once it is durable and visible.
    ///
    /// **Cancellation.** If the future is dropped, the item may or may not be appended. Read the stream to find out.
    ///
    /// # Errors
    /// Fails like [`Tree::put`](crate::tree::Tree::put), and also returns:
    /// - `Conflict` if the stream is closed.
    /// - `Invalid` if the stream's content type is `application/json` and the item is not one JSON value.
    /// - `Unavailable` if the stream's home is another site and is unreachable. The message names that site. If the
    ///   home's response was lost, the error has the detail [`OutcomeUnknown`](ErrorDetail::OutcomeUnknown).
    /// - `Unavailable` if the stream would be created on a new site that is still catching up after a wait of 5 s.
    pub async fn append(&self, item: impl Into<Bytes>) -> Result<StreamPosition, Error> {
        self.append_all(vec![item.into()]).await
    }

    /// Appends several items atomically, in order. Returns the position of the last one.
    ///
    /// # Errors
    /// Fails like [`append`](Self::append), and returns `Invalid` if `items` is empty.
    pub async fn append_all(&self, items: Vec<Bytes>) -> Result<StreamPosition, Error> {
        match self.run(Append { items, ..Append::default() }, Creates::IfMissing).await? {
            Appended::Done(last) => Ok(last),
            refused => Err(refused.refusal(self.path())),
        }
    }

    /// Appends to an existing stream. Rejections, such as a closed or missing stream, are returned as [`Appended`]
    /// variants.
    ///
    /// # Errors
    /// Fails like [`append`](Self::append), and returns `Invalid` if the append has no items and does not close the
    /// stream.
    pub async fn write(&self, append: Append) -> Result<Appended, Error> {
        self.run(append, Creates::Never).await
    }

    /// Like [`write`](Self::write), but fails if another site is the stream's home. This ensures that an append is
    /// forwarded at most once. A refusal is not counted, because the site that forwarded the append counts it.
    ///
    /// An append that neither has items nor closes the stream is a reader's [visit](Self::visit).
    ///
    /// # Errors
    /// Fails like [`append`](Self::append).
    #[doc(hidden)]
    pub async fn write_here(&self, append: Append) -> Result<Appended, Error> {
        if let Some(now) = self.chain()?.stretches.last() {
            self.check_home(now)?;
        }
        if append.items.is_empty() && !append.closes {
            self.visit().await?;
            return Ok(self.local_info()?.map_or(Appended::Missing, |info| Appended::Done(info.last)));
        }
        let done = self.send(append, Creates::Never).await;
        self.checked_append(done).await
    }

    /// Creates the stream, with the items of `append` as its first items. Returns [`Appended::Exists`] if the stream
    /// already exists. A [key stream](super::KeySource) must be created without items.
    ///
    /// # Errors
    /// Fails like [`append`](Self::append).
    pub async fn create(&self, options: StreamOptions, append: Append) -> Result<Appended, Error> {
        self.create_boxed(options, append).await
    }

    #[inline(never)]
    fn create_boxed(&self, options: StreamOptions, append: Append) -> BoxFuture<'_, Result<Appended, Error>> {
        Box::pin(async move {
            if options.content_type.len() > MAX_CONTENT_TYPE_BYTES {
                let said = format!("a content type can have at most {MAX_CONTENT_TYPE_BYTES} bytes");
                return Err(Error::new(ErrorKind::Invalid, said));
            }
            if let Some(source) = options.keys.clone() {
                return Box::pin(self.create_over_keys(source, options, &append)).await;
            }
            self.run(append, Creates::Only(options)).await
        })
    }

    pub(super) async fn run(&self, append: Append, creates: Creates) -> Result<Appended, Error> {
        let done = self.send(append, creates).await;
        let done = self.checked_append(done).await;
        self.count_if_refused(done.as_ref());
        done
    }

    /// Passes on the result of an append. Duplicates and rejections are decided in memory, so they need the lease.
    async fn checked_append(&self, done: Result<Appended, Error>) -> Result<Appended, Error> {
        if matches!(done, Ok(Appended::Done(_))) { done } else { self.tree.checked_read(done).await }
    }

    /// Counts an append in the metrics if it was refused. A server calls this for the appends that it refuses itself.
    #[doc(hidden)]
    pub fn count_if_refused(&self, outcome: Result<&Appended, &Error>) {
        self.tree.0.streams.gauges.count_if_refused(outcome);
    }

    async fn send(&self, append: Append, creates: Creates) -> Result<Appended, Error> {
        let wanted = Arc::new(Wanted { append: self.checked(append, &creates)?, creates });
        self.tree.admit(Access::Decision).await?;
        // Copies of rolled-back items are appended under the lock, so that each append sees all earlier copies.
        if Copies::originals_in(&wanted.append).is_none()
            && let Some(done) = self.attempt(&wanted, false).await?
        {
            return Ok(done);
        }
        let stream = self.clone();
        // Run to completion even if the caller is dropped: the next epoch must not start before this one is visible.
        let begins = async move {
            let _one = stream.begins().await;
            stream.attempt(&wanted, true).await
        };
        let done = self.apart("beginning", begins).await?;
        done.ok_or_else(Error::shutting_down)
    }

    /// Performs the append. Returns `None` if it needs a new epoch and `may_begin` is false.
    async fn attempt(&self, wanted: &Arc<Wanted>, may_begin: bool) -> Result<Option<Appended>, Error> {
        loop {
            let decision = match self.prepare(wanted, may_begin).await? {
                Prepared::Said(said) => return Ok(Some(said)),
                Prepared::Begins => return Ok(None),
                Prepared::Elsewhere(home) => return self.send_home(&home, &wanted.append).await.map(Some),
                Prepared::Decides(_) if self.has_any_of(&wanted.append)? => {
                    let StreamInfo { last, is_closed, .. } = self.existing()?;
                    return Ok(Some(Appended::Repeated { last, sequence: 0, is_closed }));
                }
                Prepared::Decides(decision) => decision,
            };
            match self.tree.append_if(&decision.conditional()).await {
                // A failed condition carries a verdict, which is based on durable data. Return all other errors.
                Err(error) if error.detail() != Some(ErrorDetail::ConditionFailed) => return Err(error),
                _ => {}
            }
            if let Some(Verdict::Said(done)) = decision.verdict() {
                return Ok(Some(done));
            }
        }
    }

    /// Takes the lock that must be held from the start of a new epoch until the epoch is visible.
    pub(in crate::tree) async fn begins(&self) -> MutexGuard<'_, ()> {
        self.slot.beginning.lock().await
    }

    /// Inspects the current state of the stream and determines the next step of an append.
    pub(super) async fn prepare(&self, wanted: &Arc<Wanted>, may_begin: bool) -> Result<Prepared, Error> {
        self.check_room(&wanted.append).await?;
        let streams = &self.tree.0.streams;
        loop {
            let seen = self.slot.moved.get().epochs;
            let chain = self.chain()?;
            let last = chain.stretches.last();
            if let Some(now) = last {
                if self.is_over(now)? {
                    self.delete_expired().await?;
                    continue;
                }
                let kind = &wanted.append.content_type;
                if kind.as_ref().is_some_and(|kind| *kind != now.options.content_type) {
                    return Ok(Prepared::Said(Appended::OtherType));
                }
                if matches!(wanted.creates, Creates::Only(_)) {
                    return Ok(Prepared::Said(Appended::Exists));
                }
                if now.options.keys.is_some() || chain.is_collected {
                    self.check_appendable()?;
                }
                // Check before forwarding too, because the home may run an older version that does not check.
                let items = wanted.append.items.iter().map(|stored| &stored[1..]);
                check_items(self.path(), &now.options, items)?;
                if self.check_home(now).is_err() {
                    return Ok(Prepared::Elsewhere(now.home.clone()));
                }
            } else if chain.is_kept {
                return Err(self.kept());
            } else if matches!(wanted.creates, Creates::Never) {
                return Ok(Prepared::Said(Appended::Missing));
            } else if CreationChecks::of(&self.tree).wait_before_creating().await? {
                continue;
            }
            let place = match last {
                Some(now) if streams.goes_on(now.epoch) && !streams.predates_restore(now.epoch) => {
                    Place::In(now.epoch)
                }
                _ if !may_begin => return Ok(Prepared::Begins),
                last => Place::Begins(
                    self.tree.0.streams.new_epoch(&self.tree.0.clock, &self.tree.0.limits).await?,
                    last.map(|now| now.epoch),
                ),
            };
            if matches!(&wanted.creates, Creates::Only(options) if can_expire(options)) {
                streams.expiring.lock().insert(self.path.clone());
            }
            return Ok(Prepared::Decides(Arc::new(Decision::new(self, place, chain, wanted.clone(), seen))));
        }
    }

    /// Validates an append before it is queued, and encodes its items as stored values.
    pub(super) fn checked(&self, mut append: Append, creates: &Creates) -> Result<Append, Error> {
        let invalid = |said: String| Err(Error::new(ErrorKind::Invalid, said));
        self.check_path()?;
        if append.producer.as_ref().is_some_and(|by| by.id.is_empty() || by.id.len() > MAX_PRODUCER_BYTES) {
            return invalid(format!("a producer name must have 1 to {MAX_PRODUCER_BYTES} bytes"));
        }
        if append.sequence.as_ref().is_some_and(|sequence| sequence.len() > MAX_SEQUENCE_BYTES) {
            return invalid(format!("a sequence can have at most {MAX_SEQUENCE_BYTES} bytes"));
        }
        let asks = append.closes || matches!(creates, Creates::Only(_)) || !append.items.is_empty();
        if !asks || append.items.len() > MAX_BATCH_OPERATIONS - RECORDS {
            return invalid(format!("an append must have 1 to {} items", MAX_BATCH_OPERATIONS - RECORDS));
        }
        if let Creates::Only(options) = creates {
            check_items(self.path(), options, append.items.iter().map(|item| &item[..]))?;
        }
        append.items.iter_mut().for_each(|item| *item = write_item(item));
        let key = keys::of_item(self.path(), StreamEpoch { begun: Hlc::ZERO, site: 0 }, 0);
        let set = |value: &Bytes| Mutation::set(key.clone(), value.clone());
        self.tree.check_mutations(append.items.iter().map(set))?;
        if matches!(creates, Creates::Only(_)) {
            // A stream without items has keys too, which this site must store, and which occupy memory.
            self.tree.check_interest(&set(&Bytes::new()))?;
            self.tree.check_growth(2 * key.len() as u64)?;
        }
        Ok(append)
    }
}

// The steps of an append that is part of a batch. Each step counts its own refusals.
impl Stream {
    /// Validates the items of a batch. They create the stream if it does not exist.
    pub(in crate::tree) fn wanted(&self, items: Vec<Bytes>) -> Result<Arc<Wanted>, Error> {
        let creates = Creates::IfMissing;
        let append = self.checked(Append { items, ..Append::default() }, &creates);
        let append = append.inspect_err(|error| self.count_if_refused(Err(error)))?;
        Ok(Arc::new(Wanted { append, creates }))
    }

    /// Checks whether the stream would accept an item, without appending it or counting a refusal.
    pub(in crate::tree) fn check_item(&self, item: &Bytes) -> Result<(), Error> {
        self.checked(Append { items: vec![item.clone()], ..Append::default() }, &Creates::IfMissing)?;
        self.check_appendable()?;
        match self.local_info()? {
            Some(info) if info.is_closed => Err(Appended::Closed(info.last).refusal(self.path())),
            Some(info) => check_items(self.path(), &info.options, [&item[..]]),
            None => Ok(()),
        }
    }

    /// Prepares the append of a batch. Returns `None` if it needs a new epoch and `may_begin` is false.
    pub(in crate::tree) async fn prepare_in_batch(
        &self,
        wanted: &Arc<Wanted>,
        may_begin: bool,
    ) -> Result<Option<Arc<Decision>>, Error> {
        let error = match self.prepare(wanted, may_begin).await {
            Ok(Prepared::Decides(decision)) => return Ok(Some(decision)),
            Ok(Prepared::Begins) => return Ok(None),
            Ok(Prepared::Said(refused)) => return Err(self.refuse_batch(&refused)),
            // A batch is atomic, so a part of it cannot be forwarded.
            Ok(Prepared::Elsewhere(home)) => self.not_home(&home),
            Err(error) => error,
        };
        self.count_if_refused(Err(&error));
        Err(error)
    }

    /// Counts the refusal of a batch's append, and returns the error for the batch.
    pub(in crate::tree) fn refuse_batch(&self, refused: &Appended) -> Error {
        self.count_if_refused(Ok(refused));
        refused.refusal(self.path())
    }
}
