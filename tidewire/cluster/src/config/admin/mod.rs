//! Settings that arrive in admin commands instead of the configuration file.

mod changes;
pub(super) mod peer;
pub(super) mod sink;
pub(crate) mod tree;
