//! Monitoring of the receiving side: status, metrics, and the dependencies that block an origin.

pub(crate) mod blocked_origins;
pub(crate) mod explanation;
pub(crate) mod latency_probes;
pub(crate) mod metrics;
pub(crate) mod queued_writes;
pub(crate) mod status;
pub(crate) mod view;
