//! Integration tests of complete shippers against a scripted peer, over an in-memory network with virtual time.

#![allow(clippy::unwrap_used, clippy::panic, reason = "helpers of tests, which clippy does not see as such")]

mod flow;
mod peer;
mod refused;
mod rig;
mod shipping;
