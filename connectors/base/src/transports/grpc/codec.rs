//! Encodes and decodes gRPC messages. Encoding makes one exact allocation and one copy, and decoding copies nothing.

use bytes::{Buf, BufMut, Bytes};
use prost::Message;
use tidewire_core::transport::wire::Frame;
use tonic::Status;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

use super::zstd_stream::is_compressed;

/// One gRPC message of a link.
#[allow(clippy::large_enum_variant, reason = "a box would cost an allocation for every plain frame")]
pub(super) enum WireMessage {
    /// A frame and the length of its encoding.
    Plain(Frame, usize),
    /// A frame in the link's zstd stream.
    Compressed(Bytes),
}

/// The buffer that a stream allocates before its first message, and the number of bytes up to which small frames are
/// gathered into one write.
fn buffers() -> BufferSettings {
    BufferSettings::new(4 * 1024, 32 * 1024)
}

/// The codec of the service.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FrameCodec;

impl Codec for FrameCodec {
    type Encode = WireMessage;
    type Decode = WireMessage;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for FrameCodec {
    type Item = WireMessage;
    type Error = Status;

    fn encode(&mut self, message: WireMessage, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        match message {
            WireMessage::Plain(frame, bytes) => {
                buffer.reserve(bytes);
                frame.encode_raw(buffer);
            }
            WireMessage::Compressed(message) => buffer.put_slice(&message),
        }
        Ok(())
    }

    fn buffer_settings(&self) -> BufferSettings {
        buffers()
    }
}

impl Decoder for FrameCodec {
    type Item = WireMessage;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<WireMessage>, Status> {
        let bytes = buffer.remaining();
        if is_compressed(buffer.chunk()) {
            return Ok(Some(WireMessage::Compressed(buffer.copy_to_bytes(bytes))));
        }
        let frame = Frame::decode(buffer)
            .map_err(|error| Status::invalid_argument(format!("not a frame: {error}")))?;
        Ok(Some(WireMessage::Plain(frame, bytes)))
    }

    fn buffer_settings(&self) -> BufferSettings {
        buffers()
    }
}
