//! [`MemMailbox`]: an in-memory mailbox with fault injection, for tests and simulation.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::random::Random;
use tokio::time::{Instant, sleep};

use crate::mailbox::{Channel, Mailbox, MessageId};

/// The probability of each fault, per message that is written. The default injects none.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct MailboxFaults {
    /// The message never arrives.
    pub lose: f64,
    /// The message arrives late, so that later ones may overtake it.
    pub delay: f64,
    /// An intact copy of the message arrives later, even if the message has been removed by then.
    pub repeat: f64,
    /// The end of the message is cut off.
    pub truncate: f64,
    /// One bit of the message is flipped.
    pub alter: f64,
    /// The write returns an error. In half of these cases, the message is stored nevertheless.
    pub fail: f64,
    /// The longest delay of a late or repeated message.
    pub max_delay: Duration,
}

#[derive(Debug, Default)]
struct Contents {
    messages: BTreeMap<(Channel, MessageId), Bytes>,
    /// Late and repeated messages, with the time of their arrival.
    in_transit: Vec<(Instant, Channel, MessageId, Bytes)>,
    faults: Option<(MailboxFaults, Random)>,
    is_unavailable: bool,
    is_read_only: bool,
    transfer_time: Duration,
}

/// A [`Mailbox`] in memory. Clones share their contents, so one serves as an outbox and the other as an inbox.
#[derive(Clone, Debug, Default)]
pub struct MemMailbox {
    contents: Arc<Mutex<Contents>>,
    max_message_bytes: Option<usize>,
}

impl MemMailbox {
    /// Creates an empty mailbox without faults.
    pub fn new() -> Self {
        Self::default()
    }

    /// Makes this handle refuse messages larger than `bytes`.
    #[must_use]
    pub fn with_max_message_bytes(self, bytes: usize) -> Self {
        Self { max_message_bytes: Some(bytes), ..self }
    }

    /// Sets the faults for messages that are written from now on.
    pub fn set_faults(&self, faults: MailboxFaults, random: Random) {
        self.contents.lock().faults = Some((faults, random));
    }

    /// Makes all calls of the trait fail, or work again.
    pub fn set_unavailable(&self, is_unavailable: bool) {
        self.contents.lock().is_unavailable = is_unavailable;
    }

    /// Makes removals fail, or work again. Writes still succeed, because they stand for the other site.
    pub fn set_read_only(&self, is_read_only: bool) {
        self.contents.lock().is_read_only = is_read_only;
    }

    /// Makes writing or reading a message take this long.
    pub fn set_transfer_time(&self, transfer_time: Duration) {
        self.contents.lock().transfer_time = transfer_time;
    }

    async fn transfer(&self) {
        let transfer_time = self.contents.lock().transfer_time;
        if !transfer_time.is_zero() {
            sleep(transfer_time).await;
        }
    }

    /// Returns the names of all messages that have arrived, in order.
    pub fn messages(&self) -> Vec<(Channel, MessageId)> {
        self.arrived().messages.keys().cloned().collect()
    }

    /// Removes a message and returns it.
    pub fn take(&self, channel: &Channel, id: MessageId) -> Option<Bytes> {
        self.arrived().messages.remove(&(channel.clone(), id))
    }

    /// Adds or replaces a message, without any fault.
    pub fn insert(&self, channel: &Channel, id: MessageId, message: Bytes) {
        self.arrived().messages.insert((channel.clone(), id), message);
    }

    /// Locks the contents, and delivers the late messages whose time has come.
    fn arrived(&self) -> MutexGuard<'_, Contents> {
        let (mut guard, now) = (self.contents.lock(), Instant::now());
        let Contents { messages, in_transit, .. } = &mut *guard;
        for (_, channel, id, message) in in_transit.extract_if(.., |(arrives_at, ..)| *arrives_at <= now) {
            messages.insert((channel, id), message);
        }
        guard
    }

    fn available(&self) -> Result<MutexGuard<'_, Contents>, Error> {
        let contents = self.arrived();
        if contents.is_unavailable { Err(injected("the mailbox is unavailable")) } else { Ok(contents) }
    }
}

fn injected(what: &str) -> Error {
    Error::new(ErrorKind::Unavailable, format!("{what} (injected fault)"))
}

impl Contents {
    fn put_with_faults(&mut self, channel: &Channel, id: MessageId, mut message: Bytes) -> Result<(), Error> {
        let Some((faults, random)) = &self.faults else {
            self.messages.insert((channel.clone(), id), message);
            return Ok(());
        };
        let result = if random.chance(faults.fail) { Err(injected("the write has failed")) } else { Ok(()) };
        if result.is_err() && random.chance(0.5) {
            return result;
        }
        let later = || Instant::now() + faults.max_delay * (random.below(1_000) as u32 + 1) / 1_000;
        let position = |message: &Bytes| random.below(message.len() as u64) as usize;
        if random.chance(faults.repeat) {
            self.in_transit.push((later(), channel.clone(), id, message.clone()));
        }
        if !message.is_empty() && random.chance(faults.truncate) {
            message.truncate(position(&message));
        } else if !message.is_empty() && random.chance(faults.alter) {
            let mut altered = message.to_vec();
            altered[position(&message)] ^= 1 << random.below(8);
            message = altered.into();
        }
        if random.chance(faults.lose) {
            return result;
        }
        if random.chance(faults.delay) {
            self.in_transit.push((later(), channel.clone(), id, message));
        } else {
            self.messages.insert((channel.clone(), id), message);
        }
        result
    }
}

#[async_trait]
impl Mailbox for MemMailbox {
    async fn put(&self, channel: &Channel, id: MessageId, message: Bytes) -> Result<(), Error> {
        let (size, limit) = (message.len(), self.max_message_bytes());
        if size > limit {
            let message = format!("the message has {size} bytes, but the limit is {limit}");
            return Err(Error::new(ErrorKind::TooLarge, message));
        }
        self.transfer().await;
        self.available()?.put_with_faults(channel, id, message)
    }

    async fn list(&self, channel: &Channel, from: MessageId, limit: usize) -> Result<Vec<MessageId>, Error> {
        let contents = self.available()?;
        let names = contents.messages.range((channel.clone(), from)..).map(|(name, _)| name);
        Ok(names.take_while(|(of, _)| of == channel).take(limit).map(|(_, id)| *id).collect())
    }

    async fn get(&self, channel: &Channel, id: MessageId) -> Result<Option<Bytes>, Error> {
        self.transfer().await;
        Ok(self.available()?.messages.get(&(channel.clone(), id)).cloned())
    }

    async fn remove(&self, channel: &Channel, ids: &[MessageId]) -> Result<(), Error> {
        let mut contents = self.available()?;
        if contents.is_read_only {
            return Err(injected("the mailbox is read-only"));
        }
        for id in ids {
            contents.messages.remove(&(channel.clone(), *id));
        }
        Ok(())
    }

    async fn channels(&self) -> Result<Vec<Channel>, Error> {
        let mut channels: Vec<Channel> =
            self.available()?.messages.keys().map(|(channel, _)| channel.clone()).collect();
        channels.dedup();
        Ok(channels)
    }

    fn max_message_bytes(&self) -> usize {
        self.max_message_bytes.unwrap_or(usize::MAX)
    }
}
