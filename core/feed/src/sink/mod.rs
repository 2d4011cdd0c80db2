//! Consumers of the feed. Each of them implements [`Sink`], also the shipper to another cluster. One [`Pump`] drives
//! each sink. A [`SinkRunner`] gives a sink of a tree its lease, its checkpoint and its place among the consumers of
//! the log.
//!
//! A sink of your own passes `conformance` (feature `test-util`), which takes three lines, and one that delivers exactly once
//! also `exactly_once`.

mod backoff;
mod contract;
mod dead_letter;
mod dead_letters;
mod fault;
mod identity;
mod metrics;
mod position_check;
mod pump;
mod resnapshot;
mod retry_signal;
mod runner;
mod stateful;
#[cfg(any(test, feature = "test-util"))]
mod testing;

pub use backoff::{Backoff, BackoffSettings};
pub use contract::{Sink, SinkContext};
pub use dead_letter::DeadLetter;
pub use dead_letters::DeadLetters;
pub use metrics::SinkMetrics;
pub use position_check::{KeptPosition, PositionCheck, StoredPosition};
pub use pump::fill::{Fill, OnFilled};
pub use pump::handle::{PumpHandle, PumpState, PumpStatus};
pub use pump::requests::Resent;
pub use pump::{OnDurable, OnPoison, Pump, PumpLog, PumpSettings};
pub use resnapshot::OnPositionLost;
pub use retry_signal::RetrySignal;
pub use runner::handle::SinkHandle;
pub use runner::lease::{Lease, Leases, Others};
#[doc(hidden)]
pub use runner::restored_log::{restored_key, restored_sinks};
pub use runner::status::{SinkState, SinkStatus};
pub use runner::{SinkRunner, SinkSettings};
pub use stateful::StatefulSink;
#[cfg(any(test, feature = "test-util"))]
pub use testing::conformance::{DeliveredChange, SinkRig, conformance};
#[cfg(any(test, feature = "test-util"))]
pub use testing::exactly_once::{ExactlyOnceRig, exactly_once};
#[cfg(any(test, feature = "test-util"))]
pub use testing::faulty_sink::{FaultySink, SinkCall, SinkFault, SinkFaults};
#[cfg(any(test, feature = "test-util"))]
pub use testing::mem_feed::MemFeed;
#[cfg(any(test, feature = "test-util"))]
pub use testing::mem_sink::{MemDestination, MemSink};
#[cfg(any(test, feature = "test-util"))]
pub use testing::mem_transactions::{DestinationCopy, TransactionalDestination, TransactionalSink};

#[doc(hidden)]
pub use retry_signal::RetrySignal as News;
#[cfg(any(test, feature = "test-util"))]
#[doc(hidden)]
pub use testing::conformance::DeliveredChange as Held;
