//! Integration tests of complete appliers, over an in-memory network with paused time.

#![allow(clippy::unwrap_used, clippy::panic, reason = "a test may, its helpers too")]

mod admitting;
mod asking;
mod doors;
mod flow;
#[allow(dead_code, reason = "the unit tests of the crate use the rest")]
mod origin;
mod pauses;
mod proving;
mod real;
mod rig;
mod slow_sends;
