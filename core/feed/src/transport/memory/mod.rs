//! An in-memory network for tests and simulation, with seeded randomness, virtual time and fault injection.
//!
//! It uses no tasks or threads. Delivery is decided from `tokio::time` when an endpoint polls, so a run with paused
//! time is repeatable. Faults behave as on a real stream: a link breaks as a whole, and a cut silences it. Only the
//! adversarial settings (repeat and reorder) go beyond that.

mod fault;
mod network;
mod pipe;
mod transport;

pub use network::MemNetwork;
pub use transport::MemTransport;

#[cfg(test)]
mod tests;
