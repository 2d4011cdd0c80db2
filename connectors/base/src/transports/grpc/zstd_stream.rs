//! The two ends of a zstd stream that is flushed after every frame, so that a frame can refer to the earlier ones.
//!
//! A compressed message is one marker byte and the output of one flush. No protobuf message starts with a marker,
//! because it would name field 0.

use bytes::Bytes;
use zstd::zstd_safe::zstd_sys::ZSTD_EndDirective;
use zstd::zstd_safe::{
    CCtx, CParameter, DCtx, DParameter, InBuffer, OutBuffer, compress_bound, get_error_name,
};

use super::config::{SMALL_FRAME_BYTES, STREAM_WINDOW_LOG};

/// Marks the first message of a stream, which replaces any earlier stream.
const FIRST: u8 = 0;
/// Marks every later message.
const NEXT: u8 = 1;
/// Level 3 finds shorter matches than level 1, which matters for acknowledgements. Larger tables gain about 1%.
const PARAMETERS: [CParameter; 4] = [
    CParameter::CompressionLevel(3),
    CParameter::WindowLog(STREAM_WINDOW_LOG),
    CParameter::HashLog(12),
    CParameter::ChainLog(12),
];
/// The number of bytes that zstd asks for between two blocks. Any other number means that a message was cut short.
const BLOCK_HEADER_BYTES: usize = 3;

/// Returns whether a gRPC message is compressed.
pub(super) fn is_compressed(message: &[u8]) -> bool {
    matches!(message.first().copied(), Some(FIRST | NEXT))
}

/// The sending end. It allocates its tables for the first frame.
#[derive(Default)]
pub(super) struct StreamCompressor(Option<CCtx<'static>>);

impl StreamCompressor {
    /// Compresses an encoded frame. Returns `None` if memory is short, and then starts a new stream with the next one.
    pub(super) fn compress(&mut self, frame: &[u8]) -> Option<Bytes> {
        debug_assert!((1..=SMALL_FRAME_BYTES).contains(&frame.len()));
        let (marker, mut context) = match self.0.take() {
            Some(context) => (NEXT, context),
            None => {
                let mut context = CCtx::try_create()?;
                for parameter in PARAMETERS {
                    context.set_parameter(parameter).ok()?;
                }
                (FIRST, context)
            }
        };
        let mut message = Vec::with_capacity(1 + compress_bound(frame.len()));
        message.push(marker);
        let unflushed = context.compress_stream2(
            &mut OutBuffer::around_pos(&mut message, 1),
            &mut InBuffer::around(frame),
            ZSTD_EndDirective::ZSTD_e_flush,
        );
        if unflushed != Ok(0) {
            return None;
        }
        self.0 = Some(context);
        Some(message.into())
    }
}

/// The receiving end. It allocates its window for the first message.
#[derive(Default)]
pub(super) struct StreamDecompressor(Option<DCtx<'static>>);

impl StreamDecompressor {
    /// Returns the encoded frame in a compressed message, or the reason why the message is invalid.
    pub(super) fn decompress(&mut self, message: &[u8]) -> Result<Bytes, String> {
        debug_assert!(is_compressed(message));
        if message[0] == FIRST {
            let context = self.0.insert(DCtx::try_create().ok_or("there is not enough memory")?);
            context.set_parameter(DParameter::WindowLogMax(STREAM_WINDOW_LOG)).map_err(get_error_name)?;
        }
        let context = self.0.as_mut().ok_or("it continues a stream that has not started")?;
        let (mut input, mut frame) = (InBuffer::around(&message[1..]), Vec::<u8>::new());
        loop {
            let filled = frame.len();
            frame.reserve(filled.max(1024));
            let wanted = context
                .decompress_stream(&mut OutBuffer::around_pos(&mut frame, filled), &mut input)
                .map_err(get_error_name)?;
            if frame.len() > SMALL_FRAME_BYTES {
                return Err(format!("it expands beyond the limit of {SMALL_FRAME_BYTES} bytes"));
            }
            // A full buffer means that zstd may have more.
            if frame.len() < frame.capacity() {
                if wanted != BLOCK_HEADER_BYTES || frame.is_empty() {
                    return Err("it is incomplete".to_owned());
                }
                debug_assert_eq!(input.pos(), message.len() - 1);
                // The blocks of a page keep this allocation alive, so it must have no spare room.
                return Ok(frame.into_boxed_slice().into());
            }
        }
    }
}
