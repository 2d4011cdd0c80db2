//! The interface that most programs use: [`Typed`] values, a [`Feed`] of [`Update`]s, and a [`Destination`] for them.
//!
//! These are adapters with no stored state of their own. A feed is a named reader, and a destination is a sink.

mod destination;
mod feed;
mod json_writes;
mod keyspace;
mod steps;
mod update;
mod values;

pub use destination::{AddSink, Destination, DestinationSink};
pub use feed::Feed;
pub use steps::Step;
pub use update::Update;
pub use values::Typed;
