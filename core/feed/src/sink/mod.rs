//! Sinks, which deliver the changes of a tree to a destination.
//!
//! Every destination implements [`Sink`], including the shipper that replicates to a peer. A [`Pump`] drives one sink.
//! A [`SinkRunner`] adds a lease and a stored checkpoint, and registers the sink so that the log is retained for it.
//!
//! Test a custom sink with `conformance` and `range_deletes` (feature `test-util`). If it delivers exactly once, also
//! run `exactly_once`.

mod backlog;
mod closed_times;
mod contract;
mod dead_letter;
mod dead_letters;
mod delay_cause;
mod fault;
mod findings;
mod identity;
mod metrics;
mod notes;
mod owner;
mod position_check;
mod publication;
mod pump;
mod reader_promises;
mod resnapshot;
mod retry_signal;
mod risk;
mod runner;
mod stateful;
#[cfg(any(test, feature = "test-util"))]
mod testing;

#[doc(hidden)]
pub use backlog::Backlog;
#[doc(hidden)]
pub use contract::SinkRestart;
pub use contract::{Sink, SinkContext};
pub use dead_letter::DeadLetter;
pub use dead_letters::DeadLetters;
#[doc(hidden)]
pub use delay_cause::DelayCause;
#[doc(hidden)]
pub use findings::{Findings, stored_promise_key};
pub use metrics::SinkMetrics;
#[doc(hidden)]
pub use metrics::SinkSeries;
#[doc(hidden)]
pub use owner::SinkSharing;
#[doc(hidden)]
pub use owner::corrections::DropListener;
#[doc(hidden)]
pub use owner::failover::failover_refusal;
#[doc(hidden)]
pub use owner::failover::stoppage::Stoppage;
#[doc(hidden)]
pub use owner::host::SinkHost;
#[doc(hidden)]
pub use owner::items::contract::{ScanBounds, SettledTree, StreamItems};
#[doc(hidden)]
pub use owner::ownership::SinkReport;
pub use owner::ownership::{OwnerRecord, OwnerStatus, Ownership, SinkOwner, SinkRole};
pub use owner::progress::SinkProgress;
pub use owner::tenure::SinkTenure;
pub use position_check::{KeptPosition, PositionCheck, StoredPosition};
#[doc(hidden)]
pub use publication::Publication;
pub use pump::fill::{Fill, OnFilled};
pub use pump::handle::{PumpHandle, PumpState, PumpStatus};
pub use pump::requests::Resent;
pub use pump::{OnDurable, OnPoison, Pump, PumpLog, PumpSettings};
#[doc(hidden)]
pub use reader_promises::ReaderPromises;
pub use resnapshot::OnPositionLost;
pub use retry_signal::RetrySignal;
pub use runner::handle::SinkHandle;
pub use runner::lease::{Lease, Leases, Others};
#[doc(hidden)]
pub use runner::restored_log::restored_sinks;
pub use runner::status::{SinkState, SinkStatus};
pub use runner::{SinkRunner, SinkSettings};
pub use stateful::StatefulSink;
#[cfg(any(test, feature = "test-util"))]
pub use testing::conformance::{DeliveredChange, SinkRig, conformance, range_deletes};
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

pub use crate::backoff::{Backoff, BackoffSettings};

#[doc(hidden)]
pub use retry_signal::RetrySignal as News;
#[cfg(any(test, feature = "test-util"))]
#[doc(hidden)]
pub use testing::conformance::DeliveredChange as Held;
