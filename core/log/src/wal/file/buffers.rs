//! [`ReadBuffers`], a pool of read buffers for one follower. A buffer is reused once no slice refers to it.

use std::io;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;

use crate::disk::DiskFile;

/// The maximum number of unused buffers.
const KEPT: usize = 32;
/// The maximum total size of unused buffers.
///
/// One acknowledgement can release a shipper's whole window, so that much must fit. A buffer that does not fit is freed
/// on a different thread than the one that allocated it, and mimalloc then keeps up to 100 of them for each thread.
const KEPT_BYTES: usize = 16 * 1024 * 1024;

type Shelf = Mutex<Vec<Vec<u8>>>;

/// A pool of read buffers for one follower of a log.
///
/// Reuse avoids the page fault that a new buffer costs every 4 KiB. Clones are cheap and share the pool. After the last
/// clone is dropped, each buffer is freed when its last user drops it.
#[derive(Clone, Debug, Default)]
pub struct ReadBuffers(Arc<Shelf>);

impl ReadBuffers {
    /// Returns a buffer of `length` bytes with arbitrary contents.
    pub(super) fn take(&self, length: usize) -> Buffer {
        let mut bytes = self.0.lock().pop().unwrap_or_default();
        if bytes.len() < length {
            bytes.reserve_exact(length - bytes.len());
            bytes.resize(length, 0);
        }
        Buffer { bytes, length, home: Arc::downgrade(&self.0) }
    }

    /// Returns the total size of the buffers that are waiting to be used again.
    pub fn unused_bytes(&self) -> usize {
        self.0.lock().iter().map(Vec::len).sum()
    }

    /// Reads `length` bytes at `offset` into one of the buffers, or fewer if the file ends before that. Blocks.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn read_up_to(&self, file: &dyn DiskFile, offset: u64, length: usize) -> io::Result<Bytes> {
        let (mut buffer, mut filled) = (self.take(length), 0);
        while filled < length {
            match file.read_at(&mut buffer.as_mut()[filled..], offset + filled as u64)? {
                0 => break,
                read => filled += read,
            }
        }
        buffer.length = filled;
        Ok(buffer.share())
    }
}

/// A buffer that returns to where it came from.
pub(super) struct Buffer {
    bytes: Vec<u8>,
    length: usize,
    home: Weak<Shelf>,
}

impl Buffer {
    pub(super) fn as_mut(&mut self) -> &mut [u8] {
        &mut self.bytes[..self.length]
    }

    /// To be shared; it returns when the last slice is dropped.
    pub(super) fn share(self) -> Bytes {
        Bytes::from_owner(self)
    }
}

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes[..self.length]
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        if let Some(home) = self.home.upgrade() {
            let mut kept = home.lock();
            let bytes: usize = kept.iter().map(Vec::capacity).sum();
            if kept.len() < KEPT && bytes + self.bytes.capacity() <= KEPT_BYTES {
                kept.push(std::mem::take(&mut self.bytes));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buffer_is_used_again_when_nobody_holds_it_and_not_after_its_owner() {
        let buffers = ReadBuffers::default();
        let first = buffers.take(1_000).share();
        let (at, part) = (first.as_ptr(), first.slice(10..20));
        drop(first);
        assert!(buffers.0.lock().is_empty(), "a slice of it is held");
        drop(part);
        let mut again = buffers.take(900);
        assert_eq!((again.as_mut().as_ptr(), again.as_mut().len()), (at, 900));
        let held = again.share();
        let home = Arc::downgrade(&buffers.0);
        drop(buffers);
        drop(held);
        assert!(home.upgrade().is_none());
        let many = ReadBuffers::default();
        let taken: Vec<Buffer> = (0..KEPT + 5).map(|_| many.take(100)).collect();
        drop(taken);
        assert_eq!(many.0.lock().len(), KEPT, "a bounded number waits");
        let large: Vec<Buffer> = (0..3).map(|_| many.take(KEPT_BYTES / 2)).collect();
        drop(large);
        let kept: Vec<usize> = many.0.lock().iter().map(Vec::len).collect();
        assert!(kept.contains(&(KEPT_BYTES / 2)) && kept.iter().sum::<usize>() <= KEPT_BYTES, "{kept:?}");
    }
}
