//! Keeps a source away from a replication slot and from keys that belong to others.

pub(super) mod keys;
pub(super) mod slot;
