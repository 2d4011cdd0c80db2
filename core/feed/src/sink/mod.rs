//! Sinks, which deliver the changes of a tree to a destination.
//!
//! Every destination implements [`Sink`], including the shipper that replicates to a peer. A [`Pump`] drives one sink.
//! A [`SinkRunner`] adds a lease and a stored checkpoint, and registers the sink so that the log is retained for it.
//!
//! Test a custom sink with `conformance` and `range_deletes` (feature `test-util`). If it delivers exactly once, also
//! run `exactly_once`.

mod backlog;
mod blocks;
#[doc(hidden)]
pub mod causes;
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
mod resend_request;
mod resnapshot;
mod retry_signal;
mod risk;
mod runner;
mod shared_rows;
mod stateful;
#[cfg(any(test, feature = "test-util"))]
mod testing;

pub use contract::{Sink, SinkContext};
pub use dead_letter::DeadLetter;
pub use dead_letters::DeadLetters;
pub use metrics::SinkMetrics;
pub use owner::ownership::{OwnerRecord, OwnerStatus, Ownership, SinkOwner, SinkRole};
pub use owner::progress::SinkProgress;
pub use owner::tenure::SinkTenure;
pub use position_check::{KeptPosition, PositionCheck, StoredPosition};
pub use pump::fill::{Fill, OnFilled};
pub use pump::handle::{PumpHandle, PumpState, PumpStatus};
pub use pump::requests::Resent;
pub use pump::{OnDurable, OnPoison, Pump, PumpLog, PumpSettings};
pub use resnapshot::OnPositionLost;
pub use retry_signal::RetrySignal;
pub use runner::handle::SinkHandle;
pub use runner::lease::{Lease, Leases, Others};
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

pub use {
    backlog::Backlog,
    blocks::{BlockFollower, BlockProgress, EventBlock, block_source},
    contract::SinkRestart,
    delay_cause::DelayCause,
    findings::{Findings, stored_promise_key},
    metrics::SinkSeries,
    owner::SinkSharing,
    owner::corrections::DropListener,
    owner::failover::failover_refusal,
    owner::failover::stoppage::Stoppage,
    owner::host::SinkHost,
    owner::items::contract::{ScanBounds, SettledTree, StreamItems},
    owner::ownership::SinkReport,
    publication::Publication,
    reader_promises::ReaderPromises,
    resend_request::{ResendRequest, RowSelector},
    runner::restored_log::restored_sinks,
    stateful::LossCheck,
};
