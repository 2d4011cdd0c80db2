//! Tests the allocator that gives the test servers their ports.

use std::collections::BTreeSet;
use std::net::TcpListener;

use tidewire_test_features::ports::{BLOCK_SIZE, PortAllocator};

#[test]
fn two_allocators_never_share_a_block() {
    // Each opens the lock files itself, so they exclude each other as two processes do.
    let mut allocators = [PortAllocator::new(), PortAllocator::new()];
    let [first, second] = allocators.each_mut().map(|allocator| {
        let ports: BTreeSet<u16> = (0..=BLOCK_SIZE).map(|_| allocator.take(1).expect("a port")).collect();
        assert_eq!(ports.len(), usize::from(BLOCK_SIZE) + 1, "a port was given twice");
        assert!(ports.iter().all(|port| (20_000..32_000).contains(port)), "{ports:?}");
        ports.iter().map(|port| port / BLOCK_SIZE).collect::<BTreeSet<_>>()
    });
    assert!(first.is_disjoint(&second), "{first:?} and {second:?}");
}

#[test]
fn a_busy_port_is_skipped_and_consecutive_ports_stay_in_one_block() {
    let mut allocator = PortAllocator::new();
    let busy = allocator.take(1).expect("a port") + 2;
    // If this fails, another program keeps the port busy.
    let _listener = TcpListener::bind(("127.0.0.1", busy));
    for _ in 0..BLOCK_SIZE / 3 + 1 {
        let first = allocator.take(3).expect("three ports");
        assert!(!(first..first + 3).contains(&busy), "{busy} is among three ports from {first}");
        assert_eq!(first / BLOCK_SIZE, (first + 2) / BLOCK_SIZE, "three ports from {first}");
    }
}
