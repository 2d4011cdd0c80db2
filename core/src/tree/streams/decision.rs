//! [`Decision`]: a prepared append, which is decided in the same round as other conditional writes.

use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

use super::append::{Append, Appended, Creates, MAX_SEQUENCE_BYTES, StreamProducer, Wanted};
use super::chain::Chain;
use super::failover::Copies;
use super::handle::{Stream, StreamOptions};
use super::keys::{self, Part};
use super::position::{StreamEpoch, StreamPosition};
use super::records::{EpochRecord, ProducerState, StreamState, read, write};
use crate::error::Error;
use crate::record::Mutation;
use crate::wal::{Conditional, Lookup};

/// How long a producer's last sequence number is kept after its last append.
const PRODUCER_MILLIS: u64 = 7 * 24 * 3_600 * 1_000;
/// The maximum number of records in addition to the items: the epoch's record, the previous epoch's state, the stream's
/// state and the producer's state.
pub(super) const RECORDS: usize = 4;
/// The maximum size of a record, excluding its key, its item and the strings supplied by the writer.
const AROUND_A_RECORD: usize = 128;
/// The maximum size of the contents of an epoch's record.
const MAX_OPTIONS_BYTES: usize = 512;

/// The epoch that an append adds to.
#[derive(Clone, Copy)]
pub(super) enum Place {
    /// An existing epoch.
    In(StreamEpoch),
    /// A new epoch, and the epoch that it continues, if any.
    Begins(StreamEpoch, Option<StreamEpoch>),
}

impl Place {
    /// The epoch that is written, and the one that it continues.
    fn epochs(self) -> (StreamEpoch, Option<StreamEpoch>) {
        match self {
            Self::In(epoch) => (epoch, None),
            Self::Begins(epoch, old) => (epoch, old),
        }
    }
}

/// The result of a decision.
#[derive(Clone, Debug)]
pub(in crate::tree) enum Verdict {
    /// The stream changed after the append was prepared, so the append must be prepared again.
    MovedOn,
    /// The final result of the append.
    Said(Appended),
}

/// An append that was prepared against a specific state of the stream.
pub(in crate::tree) struct Decision {
    wanted: Arc<Wanted>,
    place: Place,
    stream: Stream,
    /// The stream as it was.
    chain: Arc<Chain>,
    /// The keys of the stream's state, in the epoch that is written and in the one that it continues.
    state: Bytes,
    old_state: Option<Bytes>,
    /// The keys that may hold the producer's state, newest epoch first, each with the last valid item number of its
    /// epoch.
    producer: Vec<(Bytes, u64)>,
    /// Whether the items are copies of rolled-back items.
    is_copy: bool,
    /// The sites that are sealed, if the append creates the stream.
    sealed: Vec<u32>,
    seen: u64,
    wall: u64,
    said: Mutex<Option<Verdict>>,
}

impl Decision {
    pub(super) fn new(
        stream: &Stream,
        place: Place,
        chain: Arc<Chain>,
        wanted: Arc<Wanted>,
        seen: u64,
    ) -> Self {
        let path = stream.path();
        let state_of = |epoch| Bytes::from(keys::of_part(path, epoch, Part::State));
        let (epoch, old) = place.epochs();
        let mut producer = Vec::new();
        if let Some(by) = &wanted.append.producer {
            let epochs = chain.stretches.iter().rev();
            producer.push((keys::of_producer(path, epoch, &by.id), u64::MAX));
            producer.extend(epochs.filter(|stretch| stretch.epoch != epoch).map(|stretch| {
                (keys::of_producer(path, stretch.epoch, &by.id), stretch.last.unwrap_or(u64::MAX))
            }));
        }
        Self {
            place,
            state: state_of(epoch),
            old_state: old.map(state_of),
            producer,
            is_copy: Copies::originals_in(&wanted.append).is_some(),
            sealed: match place {
                Place::Begins(_, None) => stream.sealed_for_new_stream(),
                _ => Vec::new(),
            },
            seen,
            wall: stream.tree.0.clock.wall_millis(),
            said: Mutex::default(),
            stream: stream.clone(),
            chain,
            wanted,
        }
    }

    /// Returns the options of the existing stream, or those with which it is being created.
    fn options(&self) -> Option<&StreamOptions> {
        match (self.chain.stretches.last(), &self.wanted.creates) {
            (Some(now), _) => Some(&now.options),
            (None, Creates::Only(options)) => Some(options),
            (None, _) => None,
        }
    }

    /// The write for the log.
    pub(in crate::tree) fn conditional(self: &Arc<Self>) -> Conditional {
        let producer = self.producer.iter().map(|(key, _)| key);
        let keys = [&self.state].into_iter().chain(&self.old_state).chain(producer).cloned().collect();
        let Append { items, producer, sequence, .. } = &self.wanted.append;
        let begins = matches!(self.place, Place::Begins(..));
        let beside = [true, begins, self.old_state.is_some(), producer.is_some()];
        let records = items.len() + beside.into_iter().filter(|is_written| *is_written).count();
        let texts = producer.as_ref().map_or(0, |by| by.id.len()) + sequence.as_ref().map_or(0, String::len);
        let bytes = items.iter().map(Bytes::len).sum::<usize>()
            + records * (self.state.len() + AROUND_A_RECORD)
            + if begins { MAX_OPTIONS_BYTES + size_of_val(&self.sealed[..]) } else { 0 }
            // The state may keep the sequence of another writer.
            + MAX_SEQUENCE_BYTES
            + self.stream.bytes_of_waiting_trim()
            + texts;
        let deciding = self.clone();
        let decide = Arc::new(move |look: Lookup<'_>| deciding.decide(look));
        Conditional { keys, bytes, held: bytes, records, decide }
    }

    /// Takes the verdict. Returns `None` if the append was not decided.
    pub(in crate::tree) fn verdict(&self) -> Option<Verdict> {
        self.said.lock().take()
    }

    /// Sets the result of the append without writing anything.
    fn say(&self, said: Appended) -> Result<Vec<Mutation>, Error> {
        self.refuse(Verdict::Said(said))
    }

    fn refuse(&self, verdict: Verdict) -> Result<Vec<Mutation>, Error> {
        *self.said.lock() = Some(verdict);
        Err(Error::condition_failed("the stream rejected the append"))
    }

    fn decide(&self, look: Lookup<'_>) -> Result<Vec<Mutation>, Error> {
        let path = self.stream.path();
        let state = look(self.old_state.as_ref().unwrap_or(&self.state));
        let mut now = state.map_or_else(|| Ok(StreamState::default()), |found| read(path, &found.value))?;
        if self.stream.slot.moved.get().epochs != self.seen || now.deleted || now.ended {
            return self.refuse(Verdict::MovedOn);
        }
        let (epoch, old) = self.place.epochs();
        // Until a new epoch has an item, the last position is in the previous epoch.
        let last = StreamPosition { epoch: old.unwrap_or(epoch), number: now.last };
        let Append { items, producer, sequence, closes, .. } = &self.wanted.append;
        if let Some(by) = producer
            && let Some(outcome) = self.check_producer(by, look, last, now.closed)?
        {
            return self.say(outcome);
        }
        if now.closed {
            let asks_again = *closes && items.is_empty() && producer.is_none();
            return self.say(if asks_again { Appended::Done(last) } else { Appended::Closed(last) });
        }
        if let Some(sequence) = sequence {
            if *sequence <= now.sequence {
                return self.say(Appended::Behind);
            }
            now.sequence.clone_from(sequence);
        }
        let mut mutations = Vec::with_capacity(items.len() + RECORDS);
        if let Place::Begins(..) = self.place {
            let home = self.stream.tree.identity().cluster.as_str();
            let mut record =
                EpochRecord::new(home, old.map(|_| last), self.options().cloned().unwrap_or_default());
            record.sealed.clone_from(&self.sealed);
            mutations.push(Mutation::set(keys::of_part(path, epoch, Part::Record), write(&record)));
        }
        if let Some(old_state) = &self.old_state {
            // Mark the old epoch as ended, so that other appends to it notice, even in the same round.
            let ended = StreamState { ended: true, waiting_trim: None, ..now.clone() };
            mutations.push(Mutation::set(old_state.clone(), write(&ended)));
        }
        for item in items {
            now.last += 1;
            mutations.push(Mutation::set(keys::of_item(path, epoch, now.last), item.clone()));
        }
        now.closed = *closes;
        now.touched_ms = self.options().and_then(|options| options.ttl_seconds).map_or(0, |_| self.wall);
        mutations.push(Mutation::set(self.state.clone(), write(&now)));
        if let Some((by, (key, _))) = producer.as_ref().zip(self.producer.first()) {
            let sent = ProducerState { epoch: by.epoch, sequence: by.sequence, last: now.last };
            let deadline_ms = (!self.is_copy).then_some(self.wall + PRODUCER_MILLIS);
            mutations.push(Mutation { deadline_ms, ..Mutation::set(key.clone(), write(&sent)) });
        }
        *self.said.lock() = Some(Verdict::Said(Appended::Done(StreamPosition { epoch, number: now.last })));
        Ok(mutations)
    }

    /// Returns the outcome of an append that is not the producer's next one, or `None` if the append may go ahead.
    fn check_producer(
        &self,
        by: &StreamProducer,
        look: Lookup<'_>,
        last: StreamPosition,
        is_closed: bool,
    ) -> Result<Option<Appended>, Error> {
        let known = match self.last_sent(look)? {
            // Copies that were rolled back themselves are made again.
            Some((_, false)) if self.is_copy => None,
            Some((_, true)) if self.is_copy => {
                return Ok(Some(Appended::Repeated { last, sequence: 0, is_closed }));
            }
            // The producer's last append was rolled back, and it is unknown which earlier ones were too.
            Some((known, false)) if by.epoch <= known.epoch => {
                return Ok(Some(Appended::Fenced(known.epoch)));
            }
            known => known.map(|(known, _)| known),
        };
        match &known {
            Some(known) if by.epoch < known.epoch => return Ok(Some(Appended::Fenced(known.epoch))),
            Some(known) if by.epoch == known.epoch && by.sequence <= known.sequence => {
                return Ok(Some(Appended::Repeated { last, sequence: known.sequence, is_closed }));
            }
            _ => {}
        }
        let begins = known.as_ref().is_some_and(|known| by.epoch > known.epoch);
        let expected = known.filter(|_| !begins).map_or(0, |known| known.sequence + 1);
        Ok((!is_closed && by.sequence != expected).then_some(Appended::Gap { expected, begins }))
    }

    /// Returns the producer's latest state, and whether its last append is still part of the stream.
    fn last_sent(&self, look: Lookup<'_>) -> Result<Option<(ProducerState, bool)>, Error> {
        for (key, last) in &self.producer {
            let Some(found) = look(key) else { continue };
            let sent: ProducerState = read(self.stream.path(), &found.value)?;
            let counts = sent.last <= *last;
            return Ok(Some((sent, counts)));
        }
        Ok(None)
    }
}
