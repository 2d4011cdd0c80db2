//! The [`Mailbox`] trait, and the names of the messages that a mailbox stores.

use std::fmt;
use std::str::FromStr;

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::TreeName;

/// A sequence of messages in a mailbox: either the bundles of one tree, or the receipts for one tree.
///
/// Its name is `TREE.bundles` or `TREE.receipts`, which is a valid file name and object key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Channel(String);

impl Channel {
    /// Returns the channel that carries the writes of a tree.
    pub fn bundles(tree: &TreeName) -> Self {
        Self(format!("{tree}.bundles"))
    }

    /// Returns the channel that confirms the writes of a tree.
    pub fn receipts(tree: &TreeName) -> Self {
        Self(format!("{tree}.receipts"))
    }

    /// Returns the channel with this name, or `None` if no channel can have it.
    pub fn from_name(name: &str) -> Option<Self> {
        let tree = name.strip_suffix(".bundles").or_else(|| name.strip_suffix(".receipts"))?;
        TreeName::new(tree).ok().map(|_| Self(name.to_owned()))
    }

    /// Returns the tree whose writes the channel carries, or `None` if it carries receipts.
    pub(crate) fn tree_of_bundles(&self) -> Option<TreeName> {
        TreeName::new(self.0.strip_suffix(".bundles")?).ok()
    }

    /// Returns the name of the channel.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Channel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Identifies a message within its channel. An ID is never used for two different messages.
///
/// IDs are ordered by series and then by number. Their text form sorts in the same order.
///
/// # Examples
///
/// ```
/// # use tidewire_mailbox::MessageId;
/// let id = MessageId { series: 0xab, number: 17 };
/// assert_eq!(id.to_string(), "00000000000000ab-00000000000000000017");
/// assert_eq!(id.to_string().parse().ok(), Some(id));
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MessageId {
    /// Rises whenever the writer restarts or resends, so that even a restored site does not reuse an ID.
    pub series: u64,
    /// Counts the messages of the channel from 1, across all series. This is the number that operators see.
    pub number: u64,
}

impl MessageId {
    /// The lowest ID. No message has it.
    pub const MIN: Self = Self { series: 0, number: 0 };

    /// Returns the ID that follows this one in its series.
    #[must_use]
    pub const fn next(self) -> Self {
        Self { series: self.series, number: self.number.saturating_add(1) }
    }
}

impl fmt::Display for MessageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{:020}", self.series, self.number)
    }
}

impl FromStr for MessageId {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let parsed = text.split_once('-').and_then(|(series, number)| {
            Some(Self { series: u64::from_str_radix(series, 16).ok()?, number: number.parse().ok()? })
        });
        // Only the canonical form is accepted, so that each message has exactly one name.
        parsed
            .filter(|id| id.to_string() == text)
            .ok_or_else(|| Error::new(ErrorKind::Invalid, format!("{text:?} is not the ID of a message")))
    }
}

/// Carries messages in one direction, from one site to one other site.
///
/// The writing site calls [`put`](Self::put), and the reading site calls the other methods. Messages may arrive late,
/// out of order, twice, damaged or not at all: Tidewire detects each of these cases.
///
/// The writing site also lists and removes its own messages once they are confirmed. It ignores errors when it does, so
/// a mailbox that can only be written may fail these calls or list nothing.
///
/// Methods are called concurrently for different channels. Each call must return within a bounded time, and its future
/// may be dropped. Failed calls are retried, and the error is shown in the peer's status.
#[async_trait]
pub trait Mailbox: Send + Sync + 'static {
    /// Stores a message, and returns once it is durable.
    ///
    /// After an error, this is called again with the same ID and the same bytes, which must succeed even if the first
    /// call has stored all or part of the message.
    ///
    /// # Errors
    /// Fails if the message may not be durable.
    async fn put(&self, channel: &Channel, id: MessageId, message: Bytes) -> Result<(), Error>;

    /// Returns the lowest IDs at or above `from` in ascending order, without duplicates. It returns fewer than `limit`
    /// only if no more have arrived. A channel that was never written is empty.
    ///
    /// # Errors
    /// Fails if the mailbox cannot be read.
    async fn list(&self, channel: &Channel, from: MessageId, limit: usize) -> Result<Vec<MessageId>, Error>;

    /// Returns a message, or `None` if the mailbox does not have it. A message can be read any number of times.
    ///
    /// # Errors
    /// Fails if the mailbox cannot be read.
    async fn get(&self, channel: &Channel, id: MessageId) -> Result<Option<Bytes>, Error>;

    /// Removes messages that are no longer needed, and ignores IDs that the mailbox does not have.
    ///
    /// Removed messages must not be listed any more. The removal need not be durable: they may reappear when the mailbox
    /// is opened again.
    ///
    /// # Errors
    /// Fails if the messages cannot be removed, for example from a read-only disk. Replication continues.
    async fn remove(&self, channel: &Channel, ids: &[MessageId]) -> Result<(), Error>;

    /// Returns the channels that have messages, in any order. It may include empty ones.
    ///
    /// With this, a site reports the bundles of a tree that it does not have. The default fails with `Refused`, and
    /// health then gives notice that such bundles go unreported.
    ///
    /// # Errors
    /// Fails if the mailbox cannot be read.
    async fn channels(&self) -> Result<Vec<Channel>, Error> {
        Err(Error::new(ErrorKind::Refused, "its plugin does not implement `channels`"))
    }

    /// Returns the size of the largest message that can be stored, which must be at least 64 KiB. Larger writes are split
    /// into several messages. By default, only the setting `bundle_bytes` limits the size.
    fn max_message_bytes(&self) -> usize {
        usize::MAX
    }
}
