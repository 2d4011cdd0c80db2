//! [`CommandBatch`]: commands that run later, copied out of the connection's input buffer.

use std::ops::Range;

use tidewire_core::heap::count_shared_bytes;

use super::definition::Command;
use crate::protocol::{Args, Span};

const KEPT_BYTES: usize = 8 * 1024;

struct BatchEntry {
    command: &'static Command,
    bytes: Range<usize>,
    spans: Range<usize>,
}

/// A list of commands that owns their arguments. All of them share one buffer.
#[derive(Default)]
pub(crate) struct CommandBatch {
    entries: Vec<BatchEntry>,
    bytes: Vec<u8>,
    spans: Vec<Span>,
}

impl CommandBatch {
    pub(crate) fn push(&mut self, command: &'static Command, args: Args<'_>) {
        let (first_byte, first_span) = (self.bytes.len(), self.spans.len());
        count_shared_bytes(args.bytes.len());
        self.bytes.extend_from_slice(args.bytes);
        self.spans.extend_from_slice(args.spans);
        let (bytes, spans) = (first_byte..self.bytes.len(), first_span..self.spans.len());
        self.entries.push(BatchEntry { command, bytes, spans });
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns the total size of the commands, as they were sent.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Returns the memory that the commands occupy.
    pub(crate) fn memory(&self) -> usize {
        self.bytes.len() + size_of_val(self.spans.as_slice()) + size_of_val(self.entries.as_slice())
    }

    /// Removes all commands. The buffers are kept unless they are large.
    pub(crate) fn clear(&mut self) {
        if self.memory() > KEPT_BYTES {
            *self = Self::default();
        }
        self.entries.clear();
        self.bytes.clear();
        self.spans.clear();
    }

    /// Removes the first `count` commands.
    pub(crate) fn remove_first(&mut self, count: usize) {
        if count >= self.len() {
            self.clear();
        } else {
            self.entries.drain(..count);
        }
    }

    pub(crate) fn get(&self, index: usize) -> (&'static Command, Args<'_>) {
        let BatchEntry { command, bytes, spans } = &self.entries[index];
        (*command, Args { bytes: &self.bytes[bytes.clone()], spans: &self.spans[spans.clone()] })
    }
}
