//! What the tests of all crates share: the features of their libraries, and the [`ports`] of the machine. Every other
//! crate has this one as a development dependency.
//!
//! Cargo enables only the features that the selected packages ask for, and compiles a crate again whenever one of its
//! dependencies has other features. The manifest of this crate asks for all features that the workspace uses in the
//! libraries under core, so that `cargo test -p NAME` compiles core once for every `NAME`. `scripts/check-features`
//! reports a feature that is missing here.

// These are dependencies only for their features, so Cargo would report them as unused.
use {
    const_oid as _, digest as _, either as _, futures as _, parking_lot as _, prost as _, ring as _,
    rustix as _, serde as _, serde_json as _, tokio_util as _, tracing_core as _, zstd_sys as _,
};

#[cfg(unix)]
pub mod ports;
