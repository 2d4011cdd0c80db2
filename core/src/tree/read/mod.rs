//! The read path: keys and pages of keys, read-your-writes tokens, and the log as a feed of changes.

// First, so that the docs of `Tree` list these methods early.
pub(super) mod keys;

mod token_wait;

pub(super) mod change_pages;
pub(super) mod changes;
pub(super) mod conflicts;
mod dependencies;
mod feed_source;
pub(super) mod filtered_feed;
pub(super) mod last_write;
mod lease;
mod local_state;
mod marks;
pub(super) mod named_changes;
mod source_view;
pub(super) mod token;

#[cfg(test)]
mod changes_tests;
#[cfg(test)]
mod log_tests;
#[cfg(test)]
mod merged_tests;
