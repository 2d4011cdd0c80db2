//! The home of a tree in the status of a site, and the result of moving it.

use serde::{Deserialize, Serialize};

/// The home of a tree, as far as this site knows.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct HomeStatus {
    /// The tree's name.
    pub tree: String,
    /// The only site that accepts writes to the tree's keys.
    pub home: String,
    /// Why that site accepts none at the moment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting: Option<String>,
}

/// The result of [`Cluster::move_tree`](crate::Cluster::move_tree).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct HomeMove {
    /// The site that is the home now.
    pub home: String,
    /// Whether this call has changed the home.
    pub changed: bool,
    /// Why the home accepts no writes yet. It starts by itself once that is resolved.
    pub waiting: Option<String>,
    /// The sources, consumers and sagas that stay behind, each with its remedy.
    pub warnings: Vec<String>,
}
