//! Tests of the protocol: one for each rule, and a randomized model of several nodes.

mod budget;
mod ceiling;
mod formats;
mod journal;
mod lease;
mod model;
mod model_network;
mod moves;
mod rig;
mod takeover;
