//! Appends to a stream: decided in the round in which writes with conditions are.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::MutexGuard;

use super::decision::{Decision, Place, RECORDS, Verdict};
use super::expiring::can_expire;
use super::handle::{Stream, StreamOptions};
use super::keys::{self, MAX_PRODUCER_BYTES};
use super::position::{StreamEpoch, StreamPosition};
use super::records::write_item;
use crate::contract::stream_keys::STREAMS;
use crate::error::{Error, ErrorDetail, ErrorKind};
use crate::id::Hlc;
use crate::limits::MAX_BATCH_OPERATIONS;
use crate::record::Mutation;
use crate::tree::handle::Tree;

const MAX_CONTENT_TYPE_BYTES: usize = 256;
pub(super) const MAX_SEQUENCE_BYTES: usize = 256;

/// What is to be appended at once, all or nothing.
#[derive(Clone, Debug, Default)]
pub struct Append {
    /// The items, one behind the other.
    pub items: Vec<Bytes>,
    /// Who sends them, so that a repetition is noticed.
    pub producer: Option<StreamProducer>,
    /// Has to be greater, byte by byte, than what the last append with a sequence had; at most 256 bytes.
    pub sequence: Option<String>,
    /// Nothing can be appended behind them.
    pub closes: bool,
    /// Only to a stream that was created with this content type.
    pub content_type: Option<String>,
}

/// A sender of appends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamProducer {
    /// Its name, the same after a restart; 1 to 512 bytes.
    pub id: String,
    /// One more with each of its starts: older ones are shut out.
    pub epoch: u64,
    /// The number of this append: 0, 1, 2 in each epoch.
    pub sequence: u64,
}

/// What became of an append.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Appended {
    /// It is done. The last item of the stream now.
    Done(StreamPosition),
    /// Its producer had sent it before, and nothing is written again.
    Repeated {
        /// The last item of the stream now.
        last: StreamPosition,
        /// The greatest number that was taken of the producer's epoch.
        sequence: u64,
        /// Whether the stream is closed.
        is_closed: bool,
    },
    /// The stream is closed, behind this item.
    Closed(StreamPosition),
    /// A later start of the producer has sent something: its epoch.
    Fenced(u64),
    /// Appends of the producer are missing before it.
    Gap {
        /// The number that comes next.
        expected: u64,
        /// It is the first of a later epoch.
        begins: bool,
    },
    /// A greater sequence was appended before.
    Behind,
    /// The stream has another content type.
    OtherType,
    /// There is no such stream.
    Missing,
    /// The stream was there before.
    Exists,
}

impl Appended {
    /// Why an item was not appended.
    pub(in crate::tree) fn refusal(&self, path: &str) -> Error {
        let why = match self {
            Self::Closed(_) => "is closed",
            Self::Missing => "is not there",
            _ => "does not take it",
        };
        Error::new(ErrorKind::Conflict, format!("the stream {path:?} {why}"))
    }
}

/// When an append may begin a stream.
pub(super) enum Creates {
    Never,
    IfMissing,
    Only(StreamOptions),
}

/// An append with what it was checked for.
pub(in crate::tree) struct Wanted {
    pub(super) append: Append,
    pub(super) creates: Creates,
}

/// The next step of an append.
pub(in crate::tree) enum Prepared {
    /// Nothing: this is the answer.
    Said(Appended),
    /// It has to begin an epoch, under the lock for that.
    Begins,
    /// Another cluster takes it: this one.
    Elsewhere(String),
    /// It waits for its round.
    Decides(Arc<Decision>),
}

impl Tree {
    /// Checks before the first of these keys that every peer knows them.
    pub(in crate::tree) fn check_first_stream(&self) -> Result<(), Error> {
        if self.scan(&STREAMS, None, 1).is_empty() { self.0.streams.check_peers() } else { Ok(()) }
    }
}

impl Stream {
    /// Adds an item at the end. Returns its position once it is durable and visible.
    ///
    /// **Cancellation.** If the future is dropped, the item is appended or it is not; which of both shows by reading.
    ///
    /// # Errors
    /// As [`Tree::put`](crate::tree::Tree::put); `Conflict` if the stream is closed. On a cluster that is not the stream's home
    /// `Unavailable` when that, which the message names, is not reached, and with the detail
    /// [`OutcomeUnknown`](ErrorDetail::OutcomeUnknown) when its answer is lost. `Conflict` for the first stream of a tree while a
    /// peer does not know streams.
    pub async fn append(&self, item: impl Into<Bytes>) -> Result<StreamPosition, Error> {
        self.append_all(vec![item.into()]).await
    }

    /// Adds items at the end, one behind the other, all or none. Returns the position of the last.
    ///
    /// # Errors
    /// As [`append`](Self::append); `Invalid` without items.
    pub async fn append_all(&self, items: Vec<Bytes>) -> Result<StreamPosition, Error> {
        match self.run(Append { items, ..Append::default() }, Creates::IfMissing).await? {
            Appended::Done(last) => Ok(last),
            refused => Err(refused.refusal(self.path())),
        }
    }

    /// Appends to a stream that is there, and says what became of it.
    ///
    /// # Errors
    /// As [`append`](Self::append); `Invalid` for one that asks for nothing.
    pub async fn write(&self, append: Append) -> Result<Appended, Error> {
        self.run(append, Creates::Never).await
    }

    /// The same, unless another cluster is the home of the stream: an append is passed on once at most.
    ///
    /// # Errors
    /// As [`append`](Self::append).
    #[doc(hidden)]
    pub async fn write_here(&self, append: Append) -> Result<Appended, Error> {
        if let Some(now) = self.chain()?.stretches.last() {
            self.check_home(now)?;
        }
        self.write(append).await
    }

    /// Creates a stream with its first items, if there are any; answers [`Appended::Exists`] if it was there.
    ///
    /// # Errors
    /// As [`append`](Self::append).
    pub async fn create(&self, options: StreamOptions, append: Append) -> Result<Appended, Error> {
        if options.content_type.len() > MAX_CONTENT_TYPE_BYTES {
            let said = format!("a content type has at most {MAX_CONTENT_TYPE_BYTES} bytes");
            return Err(Error::new(ErrorKind::Invalid, said));
        }
        self.run(append, Creates::Only(options)).await
    }

    async fn run(&self, append: Append, creates: Creates) -> Result<Appended, Error> {
        let items = append.items.len();
        let done = self.send(append, creates).await;
        self.tree.0.streams.gauges.note(items, &done);
        done
    }

    async fn send(&self, append: Append, creates: Creates) -> Result<Appended, Error> {
        let wanted = Arc::new(Wanted { append: self.checked(append, &creates)?, creates });
        if let Some(done) = self.attempt(&wanted, false).await? {
            return Ok(done);
        }
        let stream = self.clone();
        // It goes on without its caller: another epoch must not begin before this one can be seen.
        let begins = async move {
            let _one = stream.begins().await;
            stream.attempt(&wanted, true).await
        };
        let done = self.apart("beginning", begins).await?;
        done.ok_or_else(Error::shutting_down)
    }

    /// Appends, unless an epoch has to begin for that and may not; then the answer is None.
    async fn attempt(&self, wanted: &Arc<Wanted>, may_begin: bool) -> Result<Option<Appended>, Error> {
        loop {
            let decision = match self.prepare(wanted, may_begin).await? {
                Prepared::Said(said) => return Ok(Some(said)),
                Prepared::Begins => return Ok(None),
                Prepared::Elsewhere(home) => return self.send_home(&home, &wanted.append).await.map(Some),
                Prepared::Decides(decision) => decision,
            };
            match self.tree.append_if(&decision.conditional()).await {
                // What it says to somebody whose append it does not write rests on what is durable.
                Err(error) if error.detail() != Some(ErrorDetail::ConditionFailed) => return Err(error),
                _ => {}
            }
            if let Some(Verdict::Said(done)) = decision.verdict() {
                return Ok(Some(done));
            }
        }
    }

    /// Held while an epoch is begun, until it is there.
    pub(in crate::tree) async fn begins(&self) -> MutexGuard<'_, ()> {
        self.slot.beginning.lock().await
    }

    /// Looks at the stream as it is, and finds out where an append would go.
    pub(in crate::tree) async fn prepare(
        &self,
        wanted: &Arc<Wanted>,
        may_begin: bool,
    ) -> Result<Prepared, Error> {
        self.check_room(&wanted.append).await?;
        let (tree, streams) = (&self.tree.0, &self.tree.0.streams);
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
                if self.check_home(now).is_err() {
                    return Ok(Prepared::Elsewhere(now.home.clone()));
                }
            } else if chain.is_kept {
                return Err(self.kept());
            } else if matches!(wanted.creates, Creates::Never) {
                return Ok(Prepared::Said(Appended::Missing));
            }
            let place = match last {
                Some(now) if streams.goes_on(now.epoch) => Place::In(now.epoch),
                _ if !may_begin => return Ok(Prepared::Begins),
                last => {
                    if last.is_none() {
                        self.tree.check_first_stream()?;
                    }
                    tree.clock.ready_to_write().await?;
                    let epoch = StreamEpoch::new(tree.clock.tick()?, tree.identity.origin());
                    Place::Begins(epoch, last.map(|now| now.epoch))
                }
            };
            if matches!(&wanted.creates, Creates::Only(options) if can_expire(options)) {
                streams.expiring.lock().insert(self.path.clone());
            }
            return Ok(Prepared::Decides(Arc::new(Decision::new(self, place, chain, wanted.clone(), seen))));
        }
    }

    /// Items of a batch, which create the stream if it is not there.
    pub(in crate::tree) fn wanted(&self, items: Vec<Bytes>) -> Result<Arc<Wanted>, Error> {
        let creates = Creates::IfMissing;
        let append = self.checked(Append { items, ..Append::default() }, &creates)?;
        Ok(Arc::new(Wanted { append, creates }))
    }

    /// Checks what can be said of an append before it waits. Its items are then values of keys.
    fn checked(&self, mut append: Append, creates: &Creates) -> Result<Append, Error> {
        let invalid = |said: String| Err(Error::new(ErrorKind::Invalid, said));
        self.check_path()?;
        if append.producer.as_ref().is_some_and(|by| by.id.is_empty() || by.id.len() > MAX_PRODUCER_BYTES) {
            return invalid(format!("the name of a producer has 1 to {MAX_PRODUCER_BYTES} bytes"));
        }
        if append.sequence.as_ref().is_some_and(|sequence| sequence.len() > MAX_SEQUENCE_BYTES) {
            return invalid(format!("a sequence has at most {MAX_SEQUENCE_BYTES} bytes"));
        }
        let asks = append.closes || matches!(creates, Creates::Only(_)) || !append.items.is_empty();
        if !asks || append.items.len() > MAX_BATCH_OPERATIONS - RECORDS {
            return invalid(format!("1 to {} items are appended at once", MAX_BATCH_OPERATIONS - RECORDS));
        }
        append.items.iter_mut().for_each(|item| *item = write_item(item));
        let key = keys::of_item(self.path(), StreamEpoch { begun: Hlc::ZERO, site: 0 }, 0);
        let set = |value: &Bytes| Mutation::set(key.clone(), value.clone());
        self.tree.check_mutations(append.items.iter().map(set))?;
        Ok(append)
    }
}
