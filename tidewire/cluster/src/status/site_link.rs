//! [`SiteLink`]: the state of a link between any two sites, as one of them reported it.

use serde::{Deserialize, Serialize};

/// The link that carries a tree from one site to another.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct SiteLink {
    /// The site that sends.
    pub from: String,
    /// The site that receives.
    pub to: String,
    /// `working`, or one of the link states `connecting`, `waiting`, `paused`, `refused` and `fell_off`. In a trace,
    /// a link that waits for an edge site is `away`.
    pub state: String,
    /// Why the link is not working. Figures in it date from when the reason first appeared.
    pub reason: Option<String>,
    /// When the reporting site noticed this state, in milliseconds since 1970. `None` for a state that is only seconds
    /// old.
    pub since_ms: Option<u64>,
    /// The end of the link that reported this state.
    pub reported_by: String,
    /// Whether this site is cut off from the reporting site, so that the state may have changed since.
    #[serde(default)]
    pub stale: bool,
}
