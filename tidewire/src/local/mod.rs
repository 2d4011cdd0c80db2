//! In-process sites for the demo and the benchmarks. They use real files in a temporary directory, and gRPC links on
//! loopback that can be cut.

mod latencies;
mod loopback;
mod probes;
pub(crate) mod quantile;
mod quartiles;
mod site;

pub(crate) use latencies::{Latencies, millis};
pub(crate) use loopback::loopback_transport;
pub(crate) use probes::{PREFIX as PROBE_PREFIX, Probes};
pub(crate) use quartiles::Quartiles;
pub(crate) use site::{LocalSite, connect_all, runtime};
