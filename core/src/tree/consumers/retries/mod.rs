//! Consumers that [retry forever](super::Source::retry_forever), and the commands that concern one stream or one worker.

mod commands;
mod saved_options;
mod stuck_streams;

#[cfg(test)]
mod tests;

pub use stuck_streams::StuckStream;
