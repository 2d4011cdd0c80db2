//! Resumes a seed after its link broke or one of the two sites restarted.
//!
//! A resumed seed is the same seed, sent slowly. It keeps its header, and so its position and coverage, and the sender
//! continues after the last complete chunk, from the file in which it keeps the chunks.
//!
//! With each chunk the sender sends a [`ResumeToken`](token::ResumeToken), which the receiver stores
//! next to the staged bytes ([`PartialSeedStore`]) and returns when it is connected again. In the meantime a pin
//! ([`SeedPins`]) keeps the sender from removing tombstones.

mod cleanup;
pub(super) mod footer;
pub(super) mod partial;
pub(super) mod pins;
mod resuming;
pub(super) mod token;

#[cfg(test)]
mod tests;

use std::time::Duration;

pub(super) use partial::PartialSeedStore;
pub(super) use pins::SeedPins;

/// How long both sites keep an interrupted seed resumable. A day covers an outage that lasts overnight.
pub(super) const RESUME_WINDOW: Duration = Duration::from_secs(24 * 60 * 60);
