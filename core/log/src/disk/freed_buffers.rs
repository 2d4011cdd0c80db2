//! Keeps the freed buffers of large reads from piling up in the allocator.
//!
//! A blocking thread allocates such a buffer, and another thread frees it. mimalloc takes it back only once in 100
//! allocations above 1 KiB on the first thread. A thread that does nothing but read pieces of 8 MiB would therefore hold
//! up to 800 MiB. Asking the allocator directly needs unsafe code, so the thread makes that many allocations instead.

use std::hint::black_box;

/// From this size on, a read takes much longer than the allocations.
const LARGE_READ_BYTES: usize = 128 * 1024;
const ALLOCATIONS: usize = 100;
const ALLOCATION_BYTES: usize = 2 * 1024;

/// Makes the allocator take back the earlier buffers of this thread, if a read of `length` bytes is large.
pub(super) fn reclaim_before_read(length: usize) {
    if length >= LARGE_READ_BYTES {
        for _ in 0..ALLOCATIONS {
            black_box(Vec::<u8>::with_capacity(ALLOCATION_BYTES));
        }
    }
}
