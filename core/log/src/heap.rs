//! Keeps freed memory from piling up in the allocator.
//!
//! mimalloc looks after a thread's heap by counting that thread's allocations above 1 KiB. Once in 100, it takes back the
//! buffers that other threads have freed. A thread that allocates nothing but buffers of 8 MiB would therefore hold up to
//! 800 MiB. Once in 10,000, it returns free memory to the operating system. Requesting either directly needs unsafe code,
//! so these functions make that many allocations instead.

use std::cell::Cell;
use std::hint::black_box;

const ALLOCATIONS_TO_RECLAIM: usize = 100;
const ALLOCATIONS_TO_TIDY: usize = 10_100;
const ALLOCATION_BYTES: usize = 2 * 1024;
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
        allocate(ALLOCATIONS_TO_RECLAIM);
    }
}

/// Makes the allocator return the free memory of this thread, which takes less than a millisecond.
pub fn tidy_heap() {
    allocate(ALLOCATIONS_TO_TIDY);
}

fn allocate(times: usize) {
    for _ in 0..times {
        black_box(Vec::<u8>::with_capacity(ALLOCATION_BYTES));
    }
}
