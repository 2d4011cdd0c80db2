//! In-process sites for the demo and the benchmarks. They use real files in a temporary directory, and gRPC links on
//! loopback that can be cut.

mod latencies;
mod loopback;
mod probes;
pub mod quantile;
mod quartiles;
mod site;

pub use crate::cluster::peers::transports::with_checksums;
pub use latencies::{Latencies, millis};
pub use loopback::loopback_transport;
pub use probes::{PREFIX as PROBE_PREFIX, Probes};
pub use quartiles::Quartiles;
pub use site::{LocalSite, connect_all, runtime};
