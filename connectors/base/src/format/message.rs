//! [`Message`]: the key, value and headers that are sent to a destination.

use bytes::Bytes;

use super::headers::Headers;

/// One encoded message. Reuse it for successive changes to avoid allocations.
#[derive(Clone, Debug, Default)]
pub struct Message {
    pub(super) key: Option<Bytes>,
    value: Value,
    buffer: Vec<u8>,
    pub(super) headers: Headers,
}

#[derive(Clone, Debug, Default)]
enum Value {
    #[default]
    None,
    Shared(Bytes),
    /// The value is in the message's own buffer.
    Written,
}

impl Message {
    /// Returns the key, or `None` for a change to many keys. Every consumer must see such a message, whichever keys it
    /// reads.
    pub fn key(&self) -> Option<&[u8]> {
        self.key.as_deref()
    }

    /// Returns the value, or `None` for a tombstone, which means that the key was deleted.
    pub fn value(&self) -> Option<&[u8]> {
        match &self.value {
            Value::None => None,
            Value::Shared(bytes) => Some(bytes),
            Value::Written => Some(&self.buffer),
        }
    }

    /// Returns the headers, which identify the write.
    pub fn headers(&self) -> &Headers {
        &self.headers
    }

    /// Returns the combined length of the key and the value, in bytes.
    pub fn len(&self) -> usize {
        self.key().map_or(0, <[u8]>::len) + self.value().map_or(0, <[u8]>::len)
    }

    /// Returns `true` if both the key and the value are empty or absent.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Sets the value without copying it.
    pub fn share(&mut self, value: Bytes) {
        self.value = Value::Shared(value);
    }

    /// Resets the value to empty and returns the buffer to write it into.
    pub fn write(&mut self) -> &mut Vec<u8> {
        self.value = Value::Written;
        self.buffer.clear();
        &mut self.buffer
    }

    /// Returns the buffer of a value that [`write`](Self::write) has begun.
    pub(super) fn buffer(&mut self) -> &mut Vec<u8> {
        &mut self.buffer
    }

    /// Removes the value, which makes the message a tombstone.
    pub fn clear(&mut self) {
        self.value = Value::None;
    }
}
