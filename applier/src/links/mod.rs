//! Incoming links: the server that accepts them, the task that serves each link, and the admin commands for peers.

mod announcements;
mod appending;
pub(crate) mod clients;
pub(crate) mod comparing;
mod enrolling;
mod farewell;
mod home_check;
pub(crate) mod link;
pub(crate) mod loop_guard;
mod lost_parts;
pub(crate) mod offers;
mod orders;
pub(crate) mod port;
mod reporting;
mod requests;
mod returned_copies;
pub(crate) mod seeding;
pub(crate) mod server;
pub(crate) mod slot;
mod slow_work;
