//! [`Format`]: the trait that a message format implements.

use tidewire_core::error::SinkError;
use tidewire_core::tree::Change;

use super::message::Message;

/// Encodes the value of a message.
///
/// The [`Encoder`](super::Encoder) sets the key and the headers, and translates changes that the format cannot express.
pub trait Format: Send + Sync {
    /// Writes the value of the message for a set or a delete, and for a range delete if
    /// [`has_ranges`](Self::has_ranges) returns `true`. The key and headers of `message` are already set.
    ///
    /// # Errors
    /// Returns an error of the kind `Record` if the change cannot be represented in this format.
    fn encode(&self, change: &Change, message: &mut Message) -> Result<(), SinkError>;

    /// Like [`encode`](Self::encode), for a change whose fields were excluded or masked. Implement this if the format
    /// can say so.
    ///
    /// # Errors
    /// Fails like `encode`.
    fn encode_redacted(&self, change: &Change, message: &mut Message) -> Result<(), SinkError> {
        self.encode(change, message)
    }

    /// Returns `true` if a range delete is a single message. Otherwise, each key that it removed is encoded as a
    /// separate delete.
    fn has_ranges(&self) -> bool {
        false
    }

    /// Returns `true` if a delete produces a message with a value even when a tombstone follows it.
    fn has_deletes(&self) -> bool {
        false
    }
}
