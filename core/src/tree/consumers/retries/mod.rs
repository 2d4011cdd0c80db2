//! Consumers that [retry forever](super::Source::retry_forever), and the commands that concern one stream or one worker.

mod commands;
mod stuck_streams;

pub use stuck_streams::StuckStream;
