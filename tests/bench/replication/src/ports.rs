//! Loopback ports, reserved by the same rule as those of the tests.

#[path = "../../../features/src/ports.rs"]
#[allow(dead_code, reason = "the benchmarks need only single ports")]
mod blocks;

/// Returns ports on which nothing listens, all different.
pub fn free<const N: usize>() -> [u16; N] {
    std::array::from_fn(|_| blocks::free_port())
}
