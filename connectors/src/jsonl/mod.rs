//! JSON lines: every effective change of a tree as one line of JSON, into a file or to stdout. It is the reference for
//! other sinks: `docs/sinks.md` links to `sink.rs`.
//!
//! At least once: after a crash the lines behind the stored checkpoint are written again, with the same dots. The lines of a
//! large batch are appended in pieces, and the position moves behind the last one.

mod config;
mod encode;
#[cfg(test)]
mod file_tests;
mod kept_lines;
mod last_line;
mod line_file;
mod output;
mod place;
mod sink;
mod stdout;
#[cfg(test)]
mod tests;

pub use config::JsonlConfig;
pub use sink::JsonlSink;
