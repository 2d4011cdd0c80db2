//! The parts of a tree's status that concern batches across trees and sagas.

use serde::{Deserialize, Serialize};
use tidewire_core::tree::Tree;

/// The number of open sagas that the status lists for one tree.
const LISTED_SAGAS: usize = 20;

/// Writes from one origin that have arrived, and wait until another tree has its part of their batch.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct HeldPartStatus {
    /// The origin of the waiting writes.
    pub origin: String,
    /// The tree that lacks its part.
    pub partner: String,
    /// The HLC timestamp up to which that tree needs the writes of `origin`.
    pub hlc: String,
    /// The size of the waiting writes, in bytes. They are held in memory and are not acknowledged.
    pub bytes: u64,
    /// How long the oldest of them has been waiting, in seconds.
    pub waited_seconds: u64,
}

/// An open saga.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct SagaStatus {
    /// The saga's name.
    pub name: String,
    /// The site that began it.
    pub site: String,
    /// The trees that its steps concern.
    pub trees: Vec<String>,
    /// The time at which it expires, in milliseconds since 1970.
    pub deadline_ms: u64,
}

impl SagaStatus {
    /// Lists the first open sagas of a tree, by name.
    pub(crate) fn of_tree(tree: &Tree) -> Vec<Self> {
        let statuses = tree.open_sagas(LISTED_SAGAS).into_iter().map(|saga| Self {
            name: saga.name,
            site: saga.site,
            trees: saga.trees,
            deadline_ms: saga.deadline_ms,
        });
        statuses.collect()
    }
}
