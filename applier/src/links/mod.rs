//! Links from peers: the server that accepts them, one task for each link, and operators' orders about a peer.

mod appending;
pub(crate) mod comparing;
mod enrolling;
pub(crate) mod link;
pub(crate) mod loop_guard;
mod orders;
pub(crate) mod port;
pub(crate) mod seeding;
pub(crate) mod server;
pub(crate) mod slot;
