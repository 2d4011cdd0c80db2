//! The peers of a cluster: which ones it has, the transports that reach them, and the replication links.

mod api;
mod certificate;
pub(super) mod clock_skew;
pub(super) mod first_catch_up;
pub(super) mod flow_control;
mod joined_listener;
mod link_status;
pub(super) mod links;
mod named_transport;
mod other_urls;
mod registry;
mod reports;
mod rights;
mod round_trips;
mod seals;
pub(super) mod site_links;
pub(super) mod transports;
mod updates;
