//! The peers of a cluster: which ones it has, the transports that reach them, and the replication links.

mod api;
mod certificate;
#[cfg(feature = "server")]
mod client_links;
pub(super) mod clock_skew;
#[cfg(feature = "server")]
mod commands;
pub(super) mod first_catch_up;
pub(super) mod flow_control;
mod joined_listener;
pub(super) mod link_status;
pub(super) mod links;
pub(super) mod mailboxes;
mod named_transport;
mod offers;
mod other_urls;

pub(super) mod registry;
mod reports;
mod rights;
mod round_trips;
mod seals;
mod settings;
mod shutdown;
pub(super) mod site_links;
pub(crate) mod transports;
mod updates;
