//! [`PartitionReader`]: the thread that polls the topic and builds batches.

use std::cell::{Cell, OnceCell};
use std::ops::Range;
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use prost::Message as _;
use tidewire_core::clock::{SystemClock, WallClock as _};
use tidewire_source::{BatchLimits, SourceError, SourcePhase};
use tokio::sync::mpsc::Sender;
use tokio::time::Instant;

use super::batcher::{Batcher, Chunk, IncomingMessage};
use super::connection::{Connection, SLOW_TIME, place_of};
use super::elections::ElectionWatch;
use super::errors::replaced;
use super::history::{ForeignMessage, TopicHistory};
use super::position::{MessagePlace, TopicPosition};
use super::recall::{RememberedRange, recall};
use super::recent_keys::RecentKeys;
use super::stalls::StallWatch;
use super::survey::survey;
use super::tombstones::TombstoneWatch;
use super::{RunState, WARNING_INTERVAL, probes};
use crate::client::admin;
use crate::client::message::KafkaMessage;
use crate::client::source_consumer::{POLL_TIME, Polled, Purpose};
use crate::config::source::OnMissingKey;

/// If the tree takes nothing for this long, the reader closes its client. A client that is not polled keeps its
/// prefetched messages, accumulates reports and cannot renew its login.
const BLOCKED_TIME: Duration = Duration::from_secs(5);
/// How often the reader moves its position past transaction markers, and checks for a stall.
const UPKEEP_INTERVAL: Duration = Duration::from_millis(200);

/// The reader's end of the queue of chunks. Tokio's channel cannot block with a timeout, so free slots come back as
/// credits.
pub(super) struct ChunkSender {
    pub(super) chunks: Sender<Chunk>,
    pub(super) credits: Receiver<()>,
}

impl ChunkSender {
    /// Returns `false` if the tree is blocked or the run has ended.
    fn send(&self, chunk: Chunk) -> bool {
        self.credits.recv_timeout(BLOCKED_TIME).is_ok() && self.chunks.try_send(chunk).is_ok()
    }
}

pub(super) struct PartitionReader {
    run: Arc<RunState>,
    connection: Connection,
    batcher: Batcher,
    /// Set until the source has read the old messages of a topic that it shares with a sink.
    history: Option<TopicHistory>,
    /// The end of each partition before it was assigned.
    ends_at_start: Vec<i64>,
    /// For each partition, the offset of the last message of an earlier run, until this run has read it again.
    awaited: Vec<Option<i64>>,
    /// Whether the topic is or was compacted, or the brokers do not say.
    may_be_compacted: OnceCell<bool>,
    has_reached_an_end: bool,
    last_upkeep: Instant,
    next_warning: Cell<Instant>,
    stalls: StallWatch,
    elections: ElectionWatch,
    tombstones: TombstoneWatch,
    /// The last timeline that was stored.
    remembered: RememberedRange,
}

impl PartitionReader {
    /// Connects, checks the stored position against the topic, and assigns all partitions.
    pub(super) fn open(
        run: Arc<RunState>,
        stored: Option<TopicPosition>,
        mut before_reset: Option<TopicPosition>,
        limits: BatchLimits,
    ) -> Result<Self, SourceError> {
        let former = before_reset.clone();
        let (mut connection, mut offsets) =
            connect(&run, stored.as_ref(), former.is_some() && run.config.replays_history())?;
        if stored.as_ref().map_or(Ok(false), |stored| recall(&run, stored, &offsets, &limits))? {
            (connection, offsets) = connect(&run, stored.as_ref(), false)?;
        }

        // Later messages are new to the tree, or are the sink's copies of what the replay itself has written.
        let mut old = offsets.clone();
        if let Some((ends, before)) = stored.as_ref().map(TopicPosition::replay) {
            old = offsets
                .iter()
                .zip(ends)
                .map(|(now, end)| now.start..now.end.min(*end).max(now.start))
                .collect();
            before_reset = before.cloned();
        }
        let mut history = None;
        if run.config.replays_history() && old.iter().any(|range| !range.is_empty()) {
            drop(connection);
            history = survey(&run, &old, &mut before_reset)?;
            // Retention may have deleted messages in the meantime.
            (connection, offsets) = connect(&run, stored.as_ref(), false)?;
        }

        let mut position = stored.clone().unwrap_or_else(|| start_over(&run, former, &offsets));
        match history {
            Some(_) => position.set_replay(old.iter().map(|range| range.end).collect(), before_reset),
            None => position.set_replay(Vec::new(), None),
        }
        let ends: Vec<i64> = offsets.iter().map(|range| range.end).collect();
        let mut risk = position.order_risk.unwrap_or_default();
        risk.has_moved_keys |= position.next().len() < offsets.len();
        run.recent_keys.lock().risk.merge(risk);
        let starts = position.resume(&offsets)?;
        connection.consumer.assign(&starts)?;
        let awaited =
            starts.iter().zip(position.next()).map(|(start, next)| (start < next).then_some(*start));
        let awaited = awaited.collect();
        run.lag.raise_ends(&ends);
        run.lag.set_written(position.next().to_vec(), None);
        run.set_problem(None);
        run.reporter.set_phase(SourcePhase::Streaming);
        let tombstones = TombstoneWatch::new(&ends, stored.is_some(), &mut position.tombstones);
        let is_stored = stored.as_ref() == Some(&position);
        Ok(Self {
            batcher: Batcher::new(position, is_stored, limits, run.config.on_invalid),
            history,
            tombstones,
            remembered: run.remembered.clone(),
            run,
            connection,
            ends_at_start: ends,
            awaited,
            may_be_compacted: OnceCell::new(),
            has_reached_an_end: false,
            last_upkeep: Instant::now(),
            next_warning: Cell::new(Instant::now()),
            stalls: StallWatch::default(),
            elections: ElectionWatch::new(&offsets),
        })
    }

    /// Reads until the run ends. Returns `Ok` if a new run has to continue, because the topic has more partitions,
    /// the tree was blocked, its keys have to be compared with the topic, or the fetches need another size.
    pub(super) fn read(mut self, sender: &ChunkSender) -> Result<(), SourceError> {
        let mut wait = Duration::ZERO;
        while !self.run.has_ended()
            && !self.tombstones.is_comparison_due
            && self.run.lag.partitions() <= self.batcher.next().len()
        {
            let outcome = self.fill_chunk(wait).and_then(|()| self.upkeep());
            // Nothing from a new topic with the same name may reach the tree.
            self.check_topic_ids()?;
            if self.batcher.is_full() {
                self.stalls.clear();
            }
            self.note_remembered_range();
            // The messages before an invalid one are still stored.
            if self.batcher.take_chunk().is_some_and(|chunk| !sender.send(chunk)) {
                break;
            }
            outcome?;
            if self.choose_fetch_size() {
                break;
            }
            wait = POLL_TIME;
        }
        Ok(())
    }

    /// Returns whether the next run needs a different fetch size.
    fn choose_fetch_size(&self) -> bool {
        let Some(sample) = self.connection.consumer.take_fetch_sample() else { return false };
        let (RunState { config, topic, .. }, ends) = (&*self.run, self.run.lag.ends());
        // A new run would read the old messages in advance again, which costs more than larger fetches save.
        let unread = ends.iter().zip(self.batcher.next()).filter(|_| self.history.is_none());
        let unread = unread.map(|(end, next)| u64::try_from(end - next).unwrap_or(0)).sum();
        let mut factor = self.run.fetch_factor.lock();
        let Some(better) = sample.better_factor(config, *factor, unread) else { return false };
        tracing::debug!(topic, bytes = better.bytes(config), "changing the size of a fetch");
        *factor = better;
        true
    }

    fn note_remembered_range(&mut self) {
        let mut keys = self.run.recent_keys.lock();
        self.batcher.next().clone_into(&mut keys.passed);
        self.batcher.set_order_risk(keys.risk);
        if keys.starts() != self.remembered.starts {
            keys.starts().clone_into(&mut self.remembered.starts);
            self.batcher.set_timeline(self.remembered.encode_to_vec().into());
        }
    }

    /// Fails if the topic has, or has had, another ID than the one in the position.
    fn check_topic_ids(&mut self) -> Result<(), SourceError> {
        let (mut ids, had_id) =
            (self.connection.consumer.take_topic_ids(), self.batcher.position().has_topic_id());
        let Some(loss) = ids.iter().find_map(|id| self.batcher.check_topic_id(id).err()) else {
            return Ok(());
        };
        let current = self.connection.confirmed_topic_id()?.or(ids.pop());
        if had_id && current.is_none_or(|id| self.batcher.check_topic_id(&id).is_err()) {
            return Err(loss);
        }
        Err(SourceError::retry(format!("a broker has reported an outdated ID for topic {}", self.run.topic)))
    }

    /// Fails unless compaction can explain why the last message that was read is no longer at its offset.
    ///
    /// A partition that lost its end and was filled again may have a transaction marker or an aborted message there.
    fn check_vanished(&self, partition: usize, offset: i64) -> Result<(), SourceError> {
        let RunState { config, topic, .. } = &*self.run;
        let was_compacted = self.batcher.position().tombstones.retention.has_seen_compaction();
        let ask = || was_compacted || admin::is_compacted(&config.shared(), topic) != Some(false);
        if *self.may_be_compacted.get_or_init(ask)
            && !probes::is_refilled(&self.run, self.batcher.position(), partition, offset)?
        {
            return Ok(());
        }
        let evidence =
            format!("offset {offset} of partition {partition} no longer holds the message that was read");
        Err(self.connection.confirm_loss(replaced(topic, &evidence)))
    }

    /// Waits for one message, and adds those that the client has already fetched.
    fn fill_chunk(&mut self, mut wait: Duration) -> Result<(), SourceError> {
        if self.batcher.position().replay().0.is_empty() {
            self.history = None;
        }
        while !self.batcher.is_full() {
            match self.connection.consumer.poll(std::mem::take(&mut wait))? {
                Polled::Message(message) => {
                    let (place, is_skipped) = (place_of(&message), self.skips(&message)?);
                    let is_unread = self
                        .batcher
                        .position()
                        .is_unread(&place)
                        .map_err(|loss| self.connection.confirm_loss(loss))?;
                    if let Some(last) =
                        self.awaited[place.partition].take().filter(|last| *last < place.offset)
                    {
                        self.check_vanished(place.partition, last)?;
                    }
                    if is_unread {
                        self.elections.check(
                            &self.run,
                            &self.connection,
                            &mut self.batcher,
                            place.partition,
                        )?;
                    }
                    self.elections.note_message(place.partition);
                    let is_skipped = is_skipped || is_unread && self.is_outdated(&message, &place);
                    // An earlier message may be from a circle that has been removed since.
                    if !is_skipped && place.offset >= self.ends_at_start[place.partition] {
                        self.run.circles.check(&message)?;
                    }
                    let gap = self.batcher.next()[place.partition]..place.offset;
                    self.tombstones.pass(&self.run, self.batcher.tombstones(), place.partition, gap)?;
                    self.tombstones.note_message(place.partition, place.timestamp);
                    self.batcher.push(&IncomingMessage {
                        place,
                        key: message.key(),
                        value: message.payload(),
                        is_skipped,
                    })?;
                }
                Polled::End { partition, offset } => {
                    // Compaction may have removed the last messages, and then no poll reveals their offsets.
                    if let Some(offset) = offset {
                        if let Some(last) = self.awaited[partition].take_if(|last| *last < offset) {
                            self.check_vanished(partition, last)?;
                        }
                        self.elections.check(&self.run, &self.connection, &mut self.batcher, partition)?;
                        let gap = self.batcher.next()[partition]..offset.min(self.ends_at_start[partition]);
                        self.tombstones.pass(&self.run, self.batcher.tombstones(), partition, gap.clone())?;
                        self.batcher.advance(partition, gap.end);
                    }
                    self.has_reached_an_end = true;
                }
                Polled::Nothing => break,
            }
        }
        Ok(())
    }

    /// Returns whether a message comes from the tree itself, or is older than what the tree has made of its key.
    fn skips(&self, message: &KafkaMessage<'_>) -> Result<bool, SourceError> {
        let (RunState { config, own, topic, .. }, place) = (&*self.run, place_of(message));
        if !config.skip_own_messages {
            // Older messages may be from before a restore, and are the reason for turning the setting off.
            if place.offset >= self.ends_at_start[place.partition] && own.is_echo(message) {
                return Err(SourceError::halt(format!(
                    "a sink of this tree writes to topic {topic}, so its changes would go round in a loop. Remove \
                     skip_own_messages = false and reload the configuration"
                )));
            }
            return Ok(false);
        }
        if own.contains(message) {
            return Ok(true);
        }
        let (ends, before_reset) = self.batcher.position().replay();
        let is_old = ends.get(place.partition).is_some_and(|end| place.offset < *end);
        let (Some(history), Some(key), true) = (&self.history, message.key(), is_old) else {
            return Ok(false);
        };
        let version = message.version();
        let sent_ms = place.timestamp.map_or(0, i64::unsigned_abs);
        let was_read = before_reset
            .map(|before| before.next().get(place.partition).is_some_and(|next| place.offset < *next));
        let written_ms = version.map_or(sent_ms, |version| version.hlc.millis());
        let in_tree = || own.version_of(key).map(|version| version.hlc);
        Ok(history.supersedes(&ForeignMessage { key, place, written_ms, was_read }, in_tree))
    }

    /// Returns whether a newer message for the same key has been read from another partition.
    fn is_outdated(&self, message: &KafkaMessage<'_>, place: &MessagePlace) -> bool {
        let Some(key) = message.key().filter(|_| self.ends_at_start.len() > 1) else { return false };
        let is_outdated =
            self.batcher.can_store(key, message.payload()) && !self.run.recent_keys.lock().admit(key, place);
        if is_outdated && Instant::now() >= self.next_warning.get() {
            self.next_warning.set(Instant::now() + WARNING_INTERVAL);
            tracing::warn!(
                topic = self.run.topic,
                partition = place.partition,
                offset = place.offset,
                "skipped a message whose key has a newer one in another partition"
            );
        }
        is_outdated
    }

    fn upkeep(&mut self) -> Result<(), SourceError> {
        let now = Instant::now();
        if now - self.last_upkeep < UPKEEP_INTERVAL {
            return Ok(());
        }
        self.last_upkeep = now;
        let ends = self.run.lag.ends();
        self.run.recent_keys.lock().forget_settled(self.batcher.next(), &ends, now);
        let is_behind = self.batcher.next().iter().zip(&ends).any(|(next, end)| next < end);
        if std::mem::take(&mut self.has_reached_an_end) || is_behind {
            for (partition, offset) in self.connection.consumer.polled_offsets()? {
                let gap = self.batcher.next()[partition]..offset;
                if !gap.is_empty() {
                    self.elections.check(&self.run, &self.connection, &mut self.batcher, partition)?;
                }
                self.tombstones.pass(&self.run, self.batcher.tombstones(), partition, gap)?;
                self.batcher.advance(partition, offset);
            }
        }
        if self.tombstones.take_lookup(&self.run, self.batcher.tombstones()) {
            self.batcher.touch();
        }
        if self.tombstones.has_reached_target(self.batcher.next())
            && self.tombstones.next_target(&self.run, self.batcher.tombstones())
        {
            self.batcher.touch();
        }
        let stall =
            self.stalls.observe(self.batcher.next(), &ends, now).filter(|(_, time)| *time > SLOW_TIME);
        let problem = stall.map(|(partition, time)| self.connection.describe_stall(partition, time));
        match problem {
            Some(problem) if stall.is_some_and(|(_, time)| self.connection.should_reconnect(time)) => {
                Err(SourceError::retry(problem))
            }
            problem => {
                self.run.lag.set_stall(problem);
                Ok(())
            }
        }
    }
}

/// Returns the position of a run that has none. `former` is the position before a reset.
fn start_over(run: &RunState, former: Option<TopicPosition>, offsets: &[Range<i64>]) -> TopicPosition {
    let mut position = TopicPosition::first(&run.topic, run.config.start, offsets);
    position.has_lost_history = run.is_timeline_damaged;
    position.lost_history_ms = if run.is_timeline_damaged { SystemClock.now_millis() } else { 0 };
    if let Some(former) = former {
        position.inherit_tombstones(former, offsets);
        // This also repairs what was missed under another setting or an earlier release.
        position.tombstones.has_skipped |= run.config.on_missing_key == OnMissingKey::Delete;
    }
    *run.recent_keys.lock() = RecentKeys::starting_at(position.next().to_vec(), run.own.known_keys());
    position
}

/// Connects, and returns the offsets that each partition has.
///
/// One broker's answer is enough to continue from a position. Anything else that follows from the offsets cannot be
/// taken back, so they are confirmed first.
fn connect(
    run: &Arc<RunState>,
    stored: Option<&TopicPosition>,
    is_reset: bool,
) -> Result<(Connection, Vec<Range<i64>>), SourceError> {
    let factor = *run.fetch_factor.lock();
    let connection = Connection::open(run.clone(), Purpose::Messages(factor))?;
    let offsets = connection.offsets(stored.map_or(0, |position| position.next().len()))?;
    match stored {
        Some(position) if position.clone().resume(&offsets).is_err() => {
            connection.await_transactions(Some(position.next()))?;
        }
        Some(position) if position.replay().0.is_empty() => return Ok((connection, offsets)),
        // The last messages of a sink decide which old ones are skipped.
        None if is_reset => connection.await_transactions(None)?,
        // A first run can only do harm by replaying old messages over the keys of the tree.
        None if !run.config.replays_history() || run.own.is_tree_empty() => return Ok((connection, offsets)),
        _ => {}
    }
    let offsets = connection.confirmed(|| connection.offsets(0))?;
    Ok((connection, offsets))
}

#[cfg(test)]
mod tests;
