//! The receiving side of the link protocol: Hello validation (`hello`, `boot_history`), the session, refusals and
//! pauses. Does no I/O.

pub(crate) mod boot_history;
pub(crate) mod certificates;
pub(crate) mod frontier_pace;
pub(crate) mod heartbeat;
pub(crate) mod hello;
pub(crate) mod holdings;
pub(crate) mod known_log;
pub(crate) mod pause;
pub(crate) mod receipts;
pub(crate) mod refusal;
pub(crate) mod rights;
pub(crate) mod seed_front;
pub(crate) mod session;
