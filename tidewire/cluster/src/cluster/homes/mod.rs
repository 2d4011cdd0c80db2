//! Chooses the home of a tree, which is the only site that accepts writes to its keys.
//!
//! A *record* names the home. Each site stores the greatest record that it has heard of, and repeats it in its reports,
//! so all sites end up with the same one. Two rules keep two sites from writing at the same time:
//!
//! 1. A site answers an inquiry only after it has stored its record, refuses the writes that the record forbids, and has
//!    applied those that were in flight. The answer lists the last writes that it has.
//! 2. A home starts only when every other site has answered with its record, and it has all of those writes.
//!
//! `messages` and `wait` in `site_tree::home` make the decisions without I/O, and `survey` collects their input. `keeper` carries them out
//! for one tree, and `commands` and `health` serve the operator. `freeing` tells the tree which sites its reaping may skip.
//!
//! A retired or skipped site does not answer, and may have writes that the home lacks. `starts` and `late_copies` keep such
//! a *late* copy apart from the others when it returns.
//!
//! Streams and consumers have homes of their own, which `stream_homes`, `consumer_homes` and `home_checks` look after.
//! `takeovers` makes the copy of their former home late in the same way.
//!
//! The tree knows only the result. Its `HomeGate` checks that when a write gets its position.

mod commands;
mod consumer_homes;
mod freeing;
mod health;
mod home_checks;
mod keeper;
mod late_copies;

mod registry;

mod stream_homes;
mod survey;
mod takeovers;

pub(super) use consumer_homes::ConsumerHomes;
pub(super) use registry::TreeHomes;
pub(super) use stream_homes::StreamHomes;
