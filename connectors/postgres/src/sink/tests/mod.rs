//! Tests against a real PostgreSQL, which `scripts/test services` starts.

mod contract;
mod failures;
mod rig;
mod servers;
mod tables;
mod values;
