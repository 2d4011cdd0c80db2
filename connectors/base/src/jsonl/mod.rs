//! A sink that writes each change of a tree as one line of JSON, to a file or to standard output.
//!
//! Writes that lost a conflict are left out. This sink is the reference implementation for custom sinks, and
//! `docs/reference/plugin-contracts.md` links to its `sink.rs`.
//!
//! Delivery is at least once. After a crash, the lines after the stored checkpoint are written again, with the same
//! `dot` fields. A large batch is appended in chunks, and the position advances only after the last chunk.
//!
//! A rotation that copies and truncates the file can lose the last five seconds of lines, so the sink keeps them in memory
//! and repeats them. An empty file such as `.orders.jsonl.repeating` marks that work as unfinished. If the process ends
//! within those seconds and the file is truncated, the next start looks for the lines in copies such as `orders.jsonl.1`
//! or `orders.jsonl.1.gz`, and reports a possible loss if none has them.

#[doc(hidden)]
pub mod causes;
mod config;
mod encode;
mod file_tail;
#[cfg(test)]
mod file_tests;
mod kept_lines;
mod last_line;
mod line_file;
#[cfg(test)]
mod mark_tests;
mod output;
mod place;
mod sink;
mod stdout;
mod stdout_watch;
mod tail_note;
#[cfg(test)]
mod tests;

pub use config::JsonlConfig;
pub use sink::JsonlSink;
