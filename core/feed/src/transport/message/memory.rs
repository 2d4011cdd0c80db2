//! [`MemMedium`]: an in-memory medium that loses, repeats, reorders and damages messages, for tests.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use super::{MessageLinks, MessageSocket};
use crate::error::LinkError;
use crate::random::Random;

/// The number of earlier messages from which repeats are chosen.
const HISTORY: usize = 1024;
/// The number of messages that may wait for one socket. Further ones are lost.
const INBOX_MESSAGES: usize = 64 * 1024;

/// What a [`MemMedium`] does to messages. The default is a perfect medium.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct MediumFaults {
    /// The probability that a message is lost.
    pub loss: f64,
    /// The probability that one bit of a message is flipped.
    pub damage: f64,
    /// The probability that a message is followed by a copy of an earlier one, possibly of an earlier process.
    pub repeats: f64,
    /// The time that every message takes.
    pub delay: Duration,
    /// The largest random addition to the delay, which reorders messages.
    pub jitter: Duration,
    /// Messages above this size are lost.
    pub max_message_bytes: Option<usize>,
    /// Sockets fail, and new ones cannot be opened.
    pub is_down: bool,
}

/// An in-memory medium for [`MessageLinks`], with faults. Clones share the medium.
#[derive(Clone, Debug)]
pub struct MemMedium(Arc<Mutex<MediumState>>);

#[derive(Debug)]
struct MediumState {
    random: Random,
    faults: MediumFaults,
    inboxes: BTreeMap<String, Weak<Inbox>>,
    history: VecDeque<(String, Bytes)>,
    deliveries: u64,
    /// The numbers of the deliveries to lose.
    #[cfg(test)]
    doomed: Vec<u64>,
}

#[derive(Debug, Default)]
struct Inbox {
    /// By arrival time and number. Messages without a delay have no time, because the two sides may have different clocks.
    messages: Mutex<BTreeMap<(Option<Instant>, u64), Bytes>>,
    changed: Notify,
}

impl MemMedium {
    /// Creates a medium without faults.
    pub fn new(random: &Random) -> Self {
        Self(Arc::new(Mutex::new(MediumState {
            random: random.fork(),
            faults: MediumFaults::default(),
            inboxes: BTreeMap::new(),
            history: VecDeque::new(),
            deliveries: 0,
            #[cfg(test)]
            doomed: Vec::new(),
        })))
    }

    /// Changes the faults from now on.
    pub fn set_faults(&self, change: impl FnOnce(&mut MediumFaults)) {
        let mut state = self.0.lock();
        change(&mut state.faults);
        state.inboxes.values().filter_map(Weak::upgrade).for_each(|inbox| inbox.changed.notify_one());
    }

    /// Returns a transport on this medium. It replaces any earlier one at the same address.
    ///
    /// # Errors
    /// Returns the errors of [`MessageLinks::new`].
    pub fn transport(&self, address: &str, max_message_bytes: usize) -> Result<MessageLinks, LinkError> {
        let (medium, own_address) = (self.clone(), address.to_owned());
        MessageLinks::new(address, max_message_bytes, move || std::future::ready(medium.open(&own_address)))
    }

    pub(super) fn open(&self, address: &str) -> io::Result<MemSocket> {
        let (mut state, inbox) = (self.0.lock(), Arc::default());
        state.check()?;
        state.inboxes.insert(address.to_owned(), Arc::downgrade(&inbox));
        Ok(MemSocket { medium: self.clone(), inbox })
    }

    /// Returns the number of messages so far.
    #[cfg(test)]
    pub(super) fn messages(&self) -> u64 {
        self.0.lock().deliveries
    }

    /// Loses the messages with these numbers, which start at 1.
    #[cfg(test)]
    pub(super) fn lose(&self, numbers: &[u64]) {
        self.0.lock().doomed = numbers.to_vec();
    }

    /// Returns the latest messages with their addresses.
    #[cfg(test)]
    pub(super) fn history(&self) -> Vec<(String, Bytes)> {
        self.0.lock().history.iter().cloned().collect()
    }
}

impl MediumState {
    fn check(&self) -> io::Result<()> {
        if self.faults.is_down { Err(io::Error::other("the in-memory medium is down")) } else { Ok(()) }
    }

    fn random_index(&self, length: usize) -> usize {
        usize::try_from(self.random.below(length as u64)).expect("it is below a length")
    }

    fn deliver(&mut self, address: &str, mut message: Bytes) {
        self.deliveries += 1;
        #[cfg(test)]
        if self.doomed.contains(&self.deliveries) {
            return;
        }
        let MediumFaults { loss, damage, delay, jitter, max_message_bytes, .. } = self.faults;
        let Some(inbox) = self.inboxes.get(address).and_then(Weak::upgrade) else { return };
        if self.random.chance(loss) || max_message_bytes.is_some_and(|limit| message.len() > limit) {
            return;
        }
        if self.random.chance(damage) && !message.is_empty() {
            let mut damaged = message.to_vec();
            damaged[self.random_index(message.len())] ^= 1 << self.random_index(8);
            message = damaged.into();
        }
        let jitter_micros = u64::try_from(jitter.as_micros()).unwrap_or(u64::MAX);
        let delay = delay + Duration::from_micros(self.random.below(jitter_micros));
        let mut messages = inbox.messages.lock();
        if messages.len() < INBOX_MESSAGES {
            messages.insert(((!delay.is_zero()).then(|| Instant::now() + delay), self.deliveries), message);
            inbox.changed.notify_one();
        }
    }
}

#[derive(Debug)]
pub(super) struct MemSocket {
    medium: MemMedium,
    inbox: Arc<Inbox>,
}

#[async_trait]
impl MessageSocket for MemSocket {
    async fn send(&self, address: &str, message: Bytes) -> io::Result<()> {
        let mut state = self.medium.0.lock();
        state.check()?;
        state.deliver(address, message.clone());
        if state.history.len() == HISTORY {
            state.history.pop_front();
        }
        state.history.push_back((address.to_owned(), message));
        if state.random.chance(state.faults.repeats) {
            let (address, message) = state.history[state.random_index(state.history.len())].clone();
            state.deliver(&address, message);
        }
        Ok(())
    }

    async fn receive(&self) -> io::Result<Bytes> {
        loop {
            self.medium.0.lock().check()?;
            let next_arrival = match self.inbox.messages.lock().first_entry() {
                Some(next) if next.key().0.is_none_or(|time| time <= Instant::now()) => {
                    return Ok(next.remove());
                }
                next => next.and_then(|next| next.key().0),
            };
            match next_arrival {
                Some(time) => _ = timeout_at(time, self.inbox.changed.notified()).await,
                None => self.inbox.changed.notified().await,
            }
        }
    }
}
