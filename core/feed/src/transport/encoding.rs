//! Converts a [`Frame`] to bytes and back, so that transports do not need a Protobuf library.

use bytes::Bytes;
use prost::Message;

use super::wire::Frame;
use crate::error::{LinkError, LinkErrorKind};

impl Frame {
    /// Returns the size of this frame's encoding in bytes.
    pub fn byte_len(&self) -> usize {
        self.encoded_len()
    }

    /// Encodes this frame. The encoding does not include its own length.
    ///
    /// # Examples
    ///
    /// ```
    /// # use tidewire_core_feed::transport::wire::{Frame, Hello, frame::Body};
    /// let frame = Frame::new(7, Body::Hello(Hello::default()));
    /// assert_eq!(Frame::from_bytes(frame.to_bytes()).ok(), Some(frame));
    /// ```
    pub fn to_bytes(&self) -> Bytes {
        self.encode_to_vec().into()
    }

    /// Appends this frame's encoding to `buffer`.
    pub fn append_to(&self, buffer: &mut Vec<u8>) {
        buffer.reserve(self.encoded_len());
        self.encode_raw(buffer);
    }

    /// Decodes one whole frame. The blocks of a page share the memory of `bytes`.
    ///
    /// # Errors
    /// Returns `Protocol` if the bytes are not a frame.
    pub fn from_bytes(bytes: Bytes) -> Result<Self, LinkError> {
        Self::decode(bytes)
            .map_err(|error| LinkError::new(LinkErrorKind::Protocol, format!("invalid frame: {error}")))
    }
}
