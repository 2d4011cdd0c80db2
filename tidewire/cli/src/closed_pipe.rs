//! [`IgnoreClosedPipe`]: the output of commands whose exit code is the result of a check.

use std::io::{self, Write};

/// Discards output once its reader is gone, as in `tidewire verify ... | head -1`. Most commands stop there with exit
/// code 0, which would report a failed check as passed.
pub(super) struct IgnoreClosedPipe<'a>(pub(super) &'a mut dyn Write);

impl Write for IgnoreClosedPipe<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        unless_closed(self.0.write(bytes), bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        unless_closed(self.0.flush(), ())
    }
}

fn unless_closed<T>(result: io::Result<T>, instead: T) -> io::Result<T> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(instead),
        other => other,
    }
}
