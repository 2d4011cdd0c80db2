//! This crate has no code. Every other crate has it as a development dependency.
//!
//! Cargo enables only the features that the selected packages ask for, and compiles a crate again whenever one of its
//! dependencies has other features. The manifest of this crate asks for all features that the workspace uses in the
//! libraries under core, so that `cargo test -p NAME` compiles core once for every `NAME`. `scripts/check-features`
//! reports a feature that is missing here.
