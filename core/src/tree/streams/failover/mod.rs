//! Failovers: a site takes over a stream without its home, and the result stands whatever that home does afterwards.
//!
//! The former home may be running all along, and its writes may arrive at any later time. They cannot touch the heir's
//! keys, because those belong to an epoch that the former home does not know. Three rules cover the rest:
//!
//! - An epoch that a failover began outranks the epochs of the former home ([`rank`], [`lineage`]).
//! - The former home can remove the items that the heir inherited. The stream then starts after them ([`inheritance`]).
//! - The items that only the former home had are rolled back, and can be appended again once ([`rolled_back`]).

mod copies;
mod heirs;
mod inheritance;
mod late;
mod lineage;
mod position_set;
mod rank;
mod rolled_back;
mod takeover;

#[cfg(test)]
mod tests;

pub(super) use copies::Copies;
pub(super) use heirs::AwaitedHeirs;
pub(super) use inheritance::Inheritance;
pub(super) use late::stream_of_letter;
pub(super) use lineage::{Failover, Lineages, oldest_unsealed};
pub(in crate::tree) use rank::FailoverRank;
pub(in crate::tree) use rolled_back::Rollbacks;
