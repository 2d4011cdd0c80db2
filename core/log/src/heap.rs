//! Keeps freed memory from piling up in the allocator.
//!
//! mimalloc looks after a thread's heap by counting that thread's allocations above 1 KiB. Once in 100, it takes back the
//! buffers that other threads have freed. A thread that allocates nothing but buffers of 8 MiB would therefore hold up to
//! 800 MiB. It returns all free memory to the operating system only when an allocation fails. Requesting either directly
//! needs unsafe code, so these functions make such allocations instead.

use std::cell::Cell;
use std::hint::black_box;

const ALLOCATIONS_TO_RECLAIM: usize = 100;
const ALLOCATION_BYTES: usize = 2 * 1024;
/// More than the address space has room for, but not so much that mimalloc refuses it without trying.
const IMPOSSIBLE_BYTES: u64 = (1 << 48) - (1 << 30);
/// Filling this many bytes takes much longer than reclaiming them.
const RECLAIM_INTERVAL_BYTES: usize = 512 * 1024;

thread_local! {
    static COUNTED_BYTES: Cell<usize> = const { Cell::new(0) };
}

/// Counts bytes that this thread allocates and another may free. Reclaims the freed ones when enough have been counted.
#[inline]
pub fn count_shared_bytes(bytes: usize) {
    let counted = COUNTED_BYTES.get().saturating_add(bytes);
    if counted < RECLAIM_INTERVAL_BYTES {
        COUNTED_BYTES.set(counted);
    } else {
        COUNTED_BYTES.set(0);
        reclaim();
    }
}

/// Makes the allocator return the free memory of this thread.
///
/// Ordinary allocations are not enough. They leave the free part of a segment resident if its other part is in use.
pub fn tidy_heap() {
    let mut buffer = Vec::<u8>::new();
    let _refused = buffer.try_reserve_exact(usize::try_from(IMPOSSIBLE_BYTES).unwrap_or(usize::MAX / 2));
    black_box(buffer);
}

fn reclaim() {
    for _ in 0..ALLOCATIONS_TO_RECLAIM {
        black_box(Vec::<u8>::with_capacity(ALLOCATION_BYTES));
    }
}
