//! The catalogue of the [`Cause`]s that a site reports. Later versions add more.

pub(crate) mod backups;
pub(crate) mod delivery;
pub(crate) mod edges;
pub(crate) mod links;
pub(crate) mod losses;
pub(crate) mod nodes;
pub mod ports;
pub(crate) mod retirements;
pub(crate) mod site;
pub(crate) mod streams;
pub(crate) mod trees;

use super::Cause;

/// The modules that declare causes.
static MODULES: &[&[&Cause]] = &[
    site::ALL,
    backups::ALL,
    trees::ALL,
    losses::ALL,
    tidewire_core::tree::loss_causes::ALL,
    links::ALL,
    edges::ALL,
    retirements::ALL,
    delivery::ALL,
    tidewire_core::sink::causes::ALL,
    tidewire_source::causes::ALL,
    #[cfg(feature = "jsonl")]
    tidewire_connectors::jsonl::causes::ALL,
    #[cfg(feature = "kafka")]
    tidewire_connectors::kafka::causes::ALL,
    #[cfg(feature = "postgres")]
    tidewire_connectors::postgres::causes::ALL,
    streams::ALL,
    nodes::ALL,
    ports::ALL,
];

/// Returns every cause that this build knows.
pub fn all() -> impl Iterator<Item = &'static Cause> {
    MODULES.iter().copied().flatten().copied()
}

/// Returns the cause with this ID.
pub fn find(id: &str) -> Option<&'static Cause> {
    all().find(|cause| cause.id == id)
}
