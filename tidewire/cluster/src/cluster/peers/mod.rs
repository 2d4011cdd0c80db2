//! The peers of a cluster: which ones it has, the transports that reach them, and the replication links.

pub(super) mod absences;
mod certificate;
pub(super) mod clock_skew;
pub(super) mod edge_sites;
pub(super) mod flow_control;
mod joined_listener;
mod last_contacts;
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
mod upkeep;
