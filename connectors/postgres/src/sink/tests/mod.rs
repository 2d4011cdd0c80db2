//! Tests against a real PostgreSQL, which `scripts/test services` starts.

mod contract;
mod failures;
mod obstacles;
mod rig;
mod servers;
mod tables;
mod values;
