//! [`Gaps`]: tells the user when a server marks its response as incomplete.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use tidewire_cluster::terminal::CommandFailure;
use ureq::http::HeaderMap;

use crate::warning::warn;

/// How sure it is that a result lacks data which the user expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum GapLevel {
    /// The site is in order, and this is what it holds.
    Expected,
    /// The site cannot tell whether it has the data of its peers.
    Possible,
    /// The site is known to lack data, and is not ready.
    Certain,
}

/// The reasons in the header `Tidewire-Incomplete`.
const REASONS: [(&str, GapLevel, &str); 10] = [
    ("catching_up", GapLevel::Certain, "this new site is still catching up with its peers"),
    ("restoring", GapLevel::Certain, "this site was restored, and has not caught up with its peers"),
    ("log_went_back", GapLevel::Certain, "this site runs on an older copy of its data"),
    ("reseeding", GapLevel::Certain, "this site is waiting for a snapshot from a peer, or receiving one"),
    ("never_caught_up", GapLevel::Possible, "this site has never caught up with one of its peers"),
    ("log_shortened", GapLevel::Possible, "the log of this site has lost its end"),
    ("backlog", GapLevel::Expected, "this site is still receiving earlier writes from a peer"),
    (
        "partially_seeded",
        GapLevel::Expected,
        "this site is partially seeded, and may have only parts of batches",
    ),
    ("dead_letters", GapLevel::Expected, "some writes of other sites are dead letters here"),
    ("interest", GapLevel::Expected, "this site holds only the keys within the tree's interest"),
];

/// Returns the level and the wording of a reason. One of a later release is shown by its name.
fn explain(reason: &str) -> (GapLevel, String) {
    if let Some(tree) = reason.strip_prefix("tree_damaged=") {
        return (GapLevel::Possible, format!("tree {tree} is damaged"));
    }
    let known = REASONS.iter().find(|(known, ..)| *known == reason);
    let (level, text) = known.map_or((GapLevel::Possible, reason), |(_, level, text)| (*level, *text));
    (level, text.to_owned())
}

/// The reasons that one command has met.
#[derive(Debug, Default)]
pub(super) struct Gaps {
    /// The level from which a response is refused instead of being used with a warning.
    pub(super) refused: Option<GapLevel>,
    /// Whether the server is asked to answer from an incomplete tree.
    pub(super) are_allowed: bool,
    reported: Mutex<BTreeSet<String>>,
}

impl Gaps {
    /// Refuses an incomplete response, or warns of each of its reasons once.
    pub(super) fn check(&self, response: &HeaderMap) -> Result<(), CommandFailure> {
        let Some(names) = response.get("tidewire-incomplete").and_then(|names| names.to_str().ok()) else {
            return Ok(());
        };
        let mut reasons: Vec<(GapLevel, String)> = names.split(',').map(str::trim).map(explain).collect();
        reasons.sort_by_key(|(level, _)| std::cmp::Reverse(*level));
        for (level, text) in reasons {
            if self.refused.is_some_and(|refused| level >= refused) {
                return Err(CommandFailure::server(format!(
                    "the result would be incomplete, because {text}; see `tidewire status`, and try again later, \
                     use another site, or add --allow-incomplete"
                )));
            }
            if self.reported.lock().insert(text.clone()) {
                warn(&format!("the result may be incomplete, because {text}"));
            }
        }
        Ok(())
    }
}
