//! Reads a row that is too large to buffer. Its longest values are replaced by their lengths, so that the key remains and
//! the row can be named or skipped.

use bytes::Bytes;
use tidewire_source::SourceError;

use super::pgoutput::KIND_OFFSET;
use super::wire::{Cursor, MessageReader, malformed};

/// Precedes the length of a dropped value in a line of COPY, which has no such escape.
pub(super) const COPY_MARKER: &str = "\\L";
/// Likewise in a row of the stream.
pub(super) const STREAM_MARKER: u8 = b'L';
/// A value up to this length is always kept, because it may belong to the key.
const SHORT_BYTES: usize = 8 * 1024;

/// The unread part of a message.
pub(super) struct OversizedMessage<'a> {
    pub(super) reader: &'a mut MessageReader,
    pub(super) remaining: usize,
}

impl OversizedMessage<'_> {
    async fn take(&mut self, length: usize) -> Result<Bytes, SourceError> {
        self.remaining = self.remaining.checked_sub(length).ok_or_else(malformed)?;
        self.reader.take(length).await
    }

    async fn skip(&mut self, mut length: usize) -> Result<(), SourceError> {
        while length > 0 {
            length -= self.take(length.min(SHORT_BYTES)).await?.len();
        }
        Ok(())
    }

    /// Reads a line of COPY.
    pub(super) async fn shorten_line(mut self) -> Result<Bytes, SourceError> {
        let (mut line, mut start, mut length) = (Vec::new(), 0, 0);
        while self.remaining > 0 {
            for byte in self.take(self.remaining.min(SHORT_BYTES)).await?.iter().copied() {
                if matches!(byte, b'\t' | b'\n') {
                    if length > SHORT_BYTES {
                        line.truncate(start);
                        line.extend_from_slice(format!("{COPY_MARKER}{length}").as_bytes());
                    }
                    line.push(byte);
                    (start, length) = (line.len(), 0);
                } else {
                    line.extend((length < SHORT_BYTES).then_some(byte));
                    length += 1;
                }
            }
        }
        Ok(line.into())
    }

    /// Reads a message of the stream, and keeps about `row_bytes` of each row in it. The new row of an update may well fit
    /// into the tree although the old one does not.
    ///
    /// Returns `None` for a logical message. Any program can write those in any size, and those of a sink are short.
    pub(super) async fn shorten_change(mut self, row_bytes: usize) -> Result<Option<Bytes>, SourceError> {
        // The kind is followed by the table.
        let mut message = self.take(KIND_OFFSET + 5).await?.to_vec();
        match message[KIND_OFFSET] {
            b'M' => return self.skip(self.remaining).await.map(|()| None),
            b'I' | b'U' | b'D' => {}
            _ => return Err(malformed()),
        }
        while self.remaining > 0 {
            let (header, end) = (self.take(3).await?, message.len() + row_bytes);
            message.extend_from_slice(&header);
            for _ in 0..Cursor(&header[1..]).u16()? {
                let kind = self.take(1).await?[0];
                if kind != b't' {
                    message.push(kind);
                    continue;
                }
                let prefix = self.take(4).await?;
                let length = Cursor(&prefix).u32()? as usize;
                let is_kept = length <= SHORT_BYTES || message.len() + length <= end;
                message.push(if is_kept { kind } else { STREAM_MARKER });
                message.extend_from_slice(&prefix);
                if is_kept {
                    message.extend_from_slice(&self.take(length).await?);
                } else {
                    self.skip(length).await?;
                }
            }
        }
        Ok(Some(message.into()))
    }
}
