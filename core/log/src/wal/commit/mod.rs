//! The commit path, from a write to a durable group.
//!
//! [`Writer`] assigns positions and fills groups. A committer writes, syncs and applies them in order. After a failure,
//! no group is written until the end of the log is consistent again.

mod closing;
mod committer;
mod committer_slot;
mod draft;
mod event_loop;
mod failure;
mod flight;
mod foreign;
mod gathering;
mod group_commit;
mod job;
mod pause;
mod pending;
mod queue;
mod round;
mod runner;
mod saturation;
mod sealing;
mod state;
mod ticket;
mod unapplied;
mod watch;
mod writer;

pub use closing::{ClosedLog, LogPart, RestingGroup};
pub use draft::DraftGroup;
pub use event_loop::EventLoop;
pub use failure::LogState;
pub use foreign::{Chain, Handed};
pub use job::{Decider, Job, JobProgress, SubmittedJob};
pub use pause::WritePause;
pub use round::{Conditional, Decide, Found, Lookup, OpenRound};
pub use runner::CommitRunner;
pub use saturation::LogSaturation;
pub use writer::{DurableGroups, Writer, WriterConfig, WriterStart};
