//! The steps of a write that involve keys, streams and consumers together: committing a batch, and applying each durable
//! group to the state.

pub(super) mod batch;
pub(super) mod closed;
pub(super) mod rival_writes;
pub(super) mod state_applier;
