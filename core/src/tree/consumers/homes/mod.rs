//! The home of a consumer: which site it is, how it changes, and how other sites reach it.
//!
//! A move is one write of the current home, so the new home continues with the same keys. A failover happens without
//! the former home, which may keep writing. It therefore begins a new epoch with a copy of the keys.

mod calls;
mod epochs;
mod forwarding;
mod meetings;
mod moving;
mod named_home;
mod rivals;

#[cfg(test)]
mod tests;

pub(super) use calls::{Action, Call};
pub(super) use epochs::stored_rank;
pub(super) use forwarding::{is_handler, serve_call};
pub(super) use meetings::{MEETING_LIMIT, MEETING_POLL, Meetings};
pub(in crate::tree) use rivals::find_rival_progress;
