//! Consumers of the feed. Each of them implements [`Sink`], also the shipper to another cluster. One [`Pump`] drives
//! each sink. A [`SinkRunner`] gives a sink of a tree its lease, its checkpoint and its place among the consumers of
//! the log.
//!
//! A sink of your own passes `conformance` (feature `test-util`), which takes three lines, and one that delivers exactly once
//! also `exactly_once`.

mod asked;
mod backoff;
#[cfg(any(test, feature = "test-util"))]
mod conformance;
#[cfg(test)]
mod conformance_tests;
mod contract;
mod dead_letter;
mod dead_letters;
#[cfg(any(test, feature = "test-util"))]
mod exactly_once;
#[cfg(test)]
mod exactly_once_tests;
mod fault;
#[cfg(any(test, feature = "test-util"))]
mod faulty_sink;
mod fill;
mod identity;
mod in_flight;
mod isolation;
mod lease;
#[cfg(any(test, feature = "test-util"))]
mod mem_feed;
#[cfg(any(test, feature = "test-util"))]
mod mem_sink;
#[cfg(any(test, feature = "test-util"))]
mod mem_transactions;
mod metrics;
mod poison;
mod position_check;
mod pump;
mod pump_handle;
mod resending;
mod resnapshot;
mod restored_log;
mod retry_signal;
mod runner;
mod runner_state;
mod sink_handle;
mod sink_status;
mod stateful;
mod stopping;
mod worker;

pub use asked::Resent;
pub use backoff::{Backoff, BackoffSettings};
#[cfg(any(test, feature = "test-util"))]
pub use conformance::{DeliveredChange, SinkRig, conformance};
pub use contract::{Sink, SinkContext};
pub use dead_letter::DeadLetter;
pub use dead_letters::DeadLetters;
#[cfg(any(test, feature = "test-util"))]
pub use exactly_once::{ExactlyOnceRig, exactly_once};
#[cfg(any(test, feature = "test-util"))]
pub use faulty_sink::{FaultySink, SinkCall, SinkFault, SinkFaults};
pub use fill::{Fill, OnFilled};
pub use lease::{Lease, Leases, Others};
#[cfg(any(test, feature = "test-util"))]
pub use mem_feed::MemFeed;
#[cfg(any(test, feature = "test-util"))]
pub use mem_sink::{MemDestination, MemSink};
#[cfg(any(test, feature = "test-util"))]
pub use mem_transactions::{DestinationCopy, TransactionalDestination, TransactionalSink};
pub use metrics::SinkMetrics;
pub use position_check::{KeptPosition, PositionCheck, StoredPosition};
pub use pump::{OnDurable, OnPoison, Pump, PumpLog, PumpSettings};
pub use pump_handle::{PumpHandle, PumpState, PumpStatus};
pub use resnapshot::OnPositionLost;
#[doc(hidden)]
pub use restored_log::{restored_key, restored_sinks};
pub use retry_signal::RetrySignal;
pub use runner::{SinkRunner, SinkSettings};
pub use sink_handle::SinkHandle;
pub use sink_status::{SinkState, SinkStatus};
pub use stateful::StatefulSink;

#[cfg(any(test, feature = "test-util"))]
#[doc(hidden)]
pub use conformance::DeliveredChange as Held;
#[doc(hidden)]
pub use retry_signal::RetrySignal as News;
