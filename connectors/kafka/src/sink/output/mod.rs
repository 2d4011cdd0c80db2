//! [`Output`]: numbers the messages of a run, hands them to the client, and waits for their delivery.

mod burst;
mod ledger;
mod stall;

use std::time::Duration;

use tidewire_connectors_base::format::Message;
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::feed::Cursor;
use tokio::time::{Instant, sleep, sleep_until};

use self::burst::{Burst, MessageAddress};
use self::ledger::Ledger;
use self::stall::StallDetector;
use super::context::RunContext;
use super::delivery::tracker::{DeliveryCounts, RECORD, WakeCondition};
use super::topics::SinkTopics;
use crate::client::faults;
use crate::client::lookup::PAUSE;
use crate::client::producer::SendFailure;

/// The client frees the room of arrived messages a moment after it has reported them.
const ROOM_PAUSE: Duration = Duration::from_millis(5);
const ROOM_PAUSES: u32 = 200;
/// The approximate size of a message in addition to its key and value, most of which is headers.
const ENVELOPE_BYTES: u64 = 100;

pub(crate) struct Output {
    pub(crate) run: RunContext,
    pub(crate) topics: SinkTopics,
    pub(super) ledger: Ledger,
    /// The number of the next message.
    pub(crate) next: u64,
    /// The approximate size of all messages so far.
    pub(crate) bytes: u64,
    burst: Burst,
    stall: StallDetector,
}

impl Output {
    pub(crate) fn new(run: RunContext) -> Self {
        let mut topics = SinkTopics::default();
        if !run.config.has_tables() {
            topics.index_of(&run, &run.topic);
        }
        let stall = StallDetector::new(run.config.stall_after.get(), Instant::now());
        Self { run, topics, ledger: Ledger::default(), next: 0, bytes: 0, burst: Burst::default(), stall }
    }

    /// Announces the messages of this many changes, which may be held back to be sent together.
    pub(super) fn begin_write(&mut self, changes: usize) {
        self.burst.begin_write(changes);
    }

    /// Sends the held messages unless more are expected, and releases what the delivered ones no longer need. Returns
    /// the number below which all have arrived.
    pub(super) async fn end_write(&mut self) -> Result<u64, SinkError> {
        if self.burst.end_write() {
            self.send_held().await?;
        }
        let arrived = self.run.deliveries.counts().prefix;
        self.topics.iter().for_each(|topic| topic.tracker.trim(arrived));
        Ok(arrived)
    }

    /// Sends the held messages if they are due. Returns the number below which all have arrived.
    pub(super) async fn send_due(&mut self) -> Result<u64, SinkError> {
        let arrived = self.run.deliveries.look()?.prefix;
        if self.burst.is_due() {
            self.send_held().await?;
        }
        Ok(arrived)
    }

    /// A change of the number of partitions moves keys. So it is a barrier: everything before it arrives first.
    pub(super) async fn follow_partitions(&mut self) -> Result<(), SinkError> {
        for at in 0..self.topics.len() {
            let (before, now) = (self.topics[at].partitions, self.topics[at].tracker.partitions());
            if before > 0 && now != before {
                self.arrive(self.next).await?;
                self.topics.place_keys(&self.run, at, now).await?;
            }
        }
        Ok(())
    }

    /// Sends a message to a partition of the topic at index `at`. `extra` is one more header.
    pub(crate) async fn send(
        &mut self,
        at: usize,
        partition: i32,
        message: &Message,
        extra: Option<&(&'static str, String)>,
    ) -> Result<(), SinkError> {
        let address = MessageAddress { topic: at, partition, number: self.next_number() };
        let headers = || {
            let extra = extra.map(|(name, text)| (*name, text.as_str()));
            message.headers().iter().chain(extra).map(|(name, text)| (name, text.as_bytes()))
        };
        if !self.burst.accepts(message) {
            return self
                .send_now(at, partition, message, || headers().map(|(name, value)| (name, Some(value))))
                .await;
        }
        self.burst.hold(address, [message.key(), message.value()], headers());
        self.count(message);
        Ok(())
    }

    /// Like [`send`](Self::send), but never holds the message. `headers` replace its own, and their values can be null.
    pub(crate) async fn send_now<'a, Headers: Iterator<Item = (&'a str, Option<&'a [u8]>)>>(
        &mut self,
        at: usize,
        partition: i32,
        message: &Message,
        headers: impl Fn() -> Headers,
    ) -> Result<(), SinkError> {
        let (address, mut pauses) = (MessageAddress { topic: at, partition, number: self.next_number() }, 0);
        self.send_held().await?;
        while let Err(failure) = self.enqueue(address, [message.key(), message.value()], headers()) {
            pauses += self.handle_refusal(address, failure, message.len(), pauses).await?;
        }
        self.count(message);
        Ok(())
    }

    fn count(&mut self, message: &Message) {
        self.next += 1;
        self.bytes += message.len() as u64 + ENVELOPE_BYTES;
    }

    /// Sends a message to the progress topic. Returns false if the client's queue is full.
    pub(super) fn send_progress(
        &mut self,
        partition: i32,
        [key, value]: [&[u8]; 2],
        headers: &[(&'static str, String)],
    ) -> Result<bool, SinkError> {
        let (topic, producer) = (self.run.progress_topic(), self.run.producer());
        let headers = headers.iter().map(|(name, text)| (*name, Some(text.as_bytes())));
        let sent = producer.client().send(
            (&topic, partition),
            self.next_number() | RECORD,
            [Some(key), Some(value)],
            headers,
        );
        producer.wake();
        match sent {
            Ok(()) => self.next += 1,
            Err(SendFailure::QueueFull) => return Ok(false),
            Err(SendFailure::Refused(code)) => return Err(faults::position_not_sent(&topic, code)),
        }
        Ok(true)
    }

    fn next_number(&self) -> usize {
        usize::try_from(self.next).expect("a run sends fewer messages than a word can count")
    }

    /// Puts a message into the client's queue.
    fn enqueue<'a>(
        &self,
        address: MessageAddress,
        parts: [Option<&[u8]>; 2],
        headers: impl Iterator<Item = (&'a str, Option<&'a [u8]>)>,
    ) -> Result<(), SendFailure> {
        let (topic, producer) = (&self.topics[address.topic].tracker.name, self.run.producer());
        let sent = producer.client().send((topic, address.partition), address.number, parts, headers);
        producer.wake();
        sent
    }

    /// Returns the condition under which the durable position moves.
    pub(crate) fn awaited(&self) -> WakeCondition {
        self.ledger.awaited().map_or(WakeCondition::Nothing, WakeCondition::Prefix)
    }

    /// Waits for a condition, but only until `deadline` or until the held messages are due. May wake early.
    pub(crate) async fn wait_until(
        &mut self,
        awaited: WakeCondition,
        deadline: Option<Instant>,
    ) -> Result<(), SinkError> {
        let wake_at = deadline.into_iter().chain(self.burst.deadline()).min();
        tokio::select! { biased;
            waited = self.wait(awaited) => waited.map(drop),
            () = sleep_until(wake_at.unwrap_or_else(Instant::now)), if wake_at.is_some() => Ok(()),
        }
    }

    /// Advances the ledger to the messages below `number`, and returns the durable position as reported.
    pub(super) fn report_durable(&mut self, number: u64) -> Cursor {
        let durable = self.ledger.advance(number).unwrap_or(self.run.ctx.checkpoint);
        self.ledger.answer(durable);
        durable
    }

    /// Waits until every message below a number has arrived.
    pub(crate) async fn arrive(&mut self, number: u64) -> Result<(), SinkError> {
        self.send_held().await?;
        while self.run.deliveries.look()?.prefix < number {
            self.wait(WakeCondition::Prefix(number)).await?;
        }
        Ok(())
    }

    /// Returns how many messages the client has yet to deliver.
    fn pending(&self, arrived: DeliveryCounts) -> u64 {
        self.next - self.burst.messages.len() as u64 - arrived.total
    }

    /// Waits for arrivals, and for a stall. May wake early.
    async fn wait(&mut self, awaited: WakeCondition) -> Result<DeliveryCounts, SinkError> {
        let arrived = self.run.deliveries.look()?;
        let (now, waiting) = (Instant::now(), self.pending(arrived));
        if let Some(throttle) = self.run.slowdown.throttle() {
            self.stall.excuse(throttle.end);
        }
        if self.stall.check(now, arrived.total, waiting) {
            let said = format!(
                "topic {}: {waiting} messages are pending and none was acknowledged for {} ({}); check that the \
                 brokers at {} are up, and that each partition has min.insync.replicas replicas in sync; retrying",
                self.run.topic,
                self.run.config.stall_after,
                self.run.producer().client().connections().describe(),
                self.run.config.brokers
            );
            return Err(SinkError::new(SinkErrorKind::Transient, said));
        }
        if waiting == 0 {
            self.run.deliveries.wait(awaited).await;
        } else {
            tokio::select! { biased;
                () = self.run.deliveries.wait(awaited) => {}
                () = sleep_until(self.stall.next_check(now)) => {}
            }
        }
        self.run.deliveries.look()
    }

    /// Hands the held messages to the client. If this is cancelled, the next call resumes it.
    pub(super) async fn send_held(&mut self) -> Result<(), SinkError> {
        let mut pauses = 0;
        self.burst.group_by_partition();
        while let Some(held) = self.burst.messages.front() {
            let (address, parts) = (held.address, self.burst.parts_of(held));
            let headers = self.burst.headers_of(held).map(|(name, value)| (name, Some(value)));
            if let Err(failure) = self.enqueue(address, parts, headers) {
                let bytes = parts.iter().flatten().map(|part| part.len()).sum();
                pauses += self.handle_refusal(address, failure, bytes, pauses).await?;
            } else {
                self.burst.messages.pop_front();
                pauses = 0;
            }
        }
        Ok(())
    }

    /// Waits like [`make_room`](Self::make_room) if the client's queue is full, and fails otherwise.
    async fn handle_refusal(
        &mut self,
        address: MessageAddress,
        failure: SendFailure,
        bytes: usize,
        pauses: u32,
    ) -> Result<u32, SinkError> {
        let topic = self.topics[address.topic].name();
        let SendFailure::Refused(code) = failure else {
            if pauses < ROOM_PAUSES {
                return self.make_room().await;
            }
            let said = format!(
                "a message of {bytes} bytes does not fit into queue_bytes = {}; raise it for topic {topic}",
                self.run.config.queue_bytes
            );
            return Err(SinkError::new(SinkErrorKind::Config, said));
        };
        if let Some(cause) = self.run.producer().client().fatal(&topic) {
            // The message that made it give up has an error of its own, which is reported first.
            sleep(PAUSE).await;
            self.run.deliveries.look()?;
            return Err(cause);
        }
        self.run.deliveries.reject(address.number, &topic);
        Err(faults::undelivered(&topic, code, bytes))
    }

    /// Waits until a quarter of the full queue is delivered, so that not every delivery wakes the sink. Returns 1 if no
    /// message was pending, and 0 otherwise.
    async fn make_room(&mut self) -> Result<u32, SinkError> {
        let arrived = self.run.deliveries.look()?;
        let waiting = self.pending(arrived);
        if waiting == 0 {
            sleep(ROOM_PAUSE).await;
            return Ok(1);
        }
        self.wait(WakeCondition::Total(arrived.total + (waiting / 4).max(1))).await?;
        Ok(0)
    }
}
