//! Reports: what each site of a tree knows about the copies on the other sites.
//!
//! A site learns about a peer that it sends to from the `Welcome` and the acknowledgements on that link. It learns
//! about all other sites from a [`SiteReport`], which each site makes about itself and passes on for the others. A tree
//! keeps this knowledge in its [`ReportBoard`], which answers two questions: which writes does every site have (the
//! stable frontier), and which sites have a given write?
//!
//! Reports are kept only in memory. A site makes a new one when it has applied writes or an attachment has changed, but
//! not when a heartbeat raises its frontier, so idle sites exchange none. A report that shows nothing but progress
//! waits for the next pulse of its link, unless a site has asked for fresh progress (see `freshness`).

#[doc(hidden)]
pub mod attachments;
mod board;
mod clean_stops;
pub(crate) mod deliveries;
mod freshness;
mod home_check;
mod narrowing;
mod neighbors;
mod own_report;
mod policy;
mod pulse;
mod report;
mod site_entry;
mod table;

#[cfg(test)]
mod tests;

pub use board::ReportBoard;
pub use clean_stops::CleanStops;
pub use deliveries::{DeliveryReport, EventNeeds};
pub use freshness::Freshness;
pub(crate) use freshness::FreshnessLink;
pub use home_check::{HomeCheck, HomeJudge};
pub use neighbors::Neighbors;
pub(crate) use neighbors::ProgressNeeds;
pub use own_report::LocalProgress;
pub use policy::{PeerRole, ReportPolicy};
pub use pulse::Pulse;
pub use report::{Presence, ReceivedReport, SiteCopy, SiteReport, SiteView};
pub use table::StableOrigin;
