//! The options and results of [retiring](crate::Cluster::retire_peers) or [sealing](crate::Cluster::seal_peer) a site
//! that is permanently lost, and of [bringing one back](crate::Cluster::complete_return).

use serde::{Deserialize, Serialize};

/// The options of [`Cluster::retire_peers`](crate::Cluster::retire_peers).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RetireOptions {
    /// The site that takes over the streams, consumers, sinks and sources. The default is the heir that was named
    /// earlier, if there is one, and otherwise this site.
    pub heir: Option<String>,
    /// Whether to only report what would happen.
    pub dry_run: bool,
    /// Whether to finish in spite of obstacles, even if some survivors then lack writes of the lost site.
    pub accept_loss: bool,
}

/// The outcome of a call to [`Cluster::retire_peers`](crate::Cluster::retire_peers). A [`ReturnSummary`] has the same states.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum RetirementState {
    /// This was a dry run, and nothing was changed.
    Planned,
    /// The survivors are still exchanging writes. Call again to keep waiting.
    InProgress,
    /// An obstacle holds the retirement up. It continues automatically once the obstacle is gone.
    Blocked,
    /// The sites are sealed, and their heir has taken over.
    Complete,
}

/// What a retirement has done, or would do.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct RetirementReport {
    /// How far the retirement has come.
    pub state: RetirementState,
    /// The retired sites, sorted by id.
    pub sites: Vec<RetiredSite>,
    /// What holds the retirement up, each with its remedy.
    pub obstacles: Vec<String>,
    /// Losses that were accepted, and steps that are left to the operator.
    pub warnings: Vec<String>,
}

/// The part of a [`RetirementReport`] about one lost site.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct RetiredSite {
    /// The id of the lost site.
    pub id: String,
    /// The site that takes over its streams, consumers, sinks and sources.
    pub heir: String,
    /// The trees of this site in which the lost site took part, sorted by name.
    pub trees: Vec<RetiredTree>,
}

/// What remains of a lost site in one tree, and what moves to its heir.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct RetiredTree {
    /// The tree's name.
    pub tree: String,
    /// The number of the lost site's writes that a survivor has.
    pub writes: u64,
    /// The time of the last of these writes, in milliseconds since 1970.
    pub last_write_ms: Option<u64>,
    /// The streams that move to the heir.
    pub streams: NameList,
    /// The consumers that move to the heir.
    pub consumers: NameList,
    /// The sinks that move to the heir.
    pub sinks: NameList,
    /// The sources that move to the heir.
    #[serde(default)]
    pub sources: NameList,
    /// The tree itself, if its home moves to the heir.
    #[serde(default)]
    pub homes: NameList,
}

impl RetiredTree {
    /// Returns each list of things that move to the heir, with the singular noun for its kind, such as `stream`.
    pub fn moved(&self) -> impl Iterator<Item = (&'static str, &NameList)> {
        let Self { tree: _, writes: _, last_write_ms: _, streams, consumers, sinks, sources, homes } = self;
        [("stream", streams), ("consumer", consumers), ("sink", sinks), ("source", sources), ("home", homes)]
            .into_iter()
    }
}

/// A number of things, and the names of the first 100.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct NameList {
    /// The number of things.
    pub count: u64,
    /// The first names.
    pub names: Vec<String>,
}

impl NameList {
    const MAX_NAMES: usize = 100;

    pub(crate) fn new(mut names: Vec<String>) -> Self {
        let count = names.len() as u64;
        names.truncate(Self::MAX_NAMES);
        Self { count, names }
    }
}

/// How far one site has carried out a retirement.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum RetirementStage {
    /// Links from the lost site are refused, and the survivors are exchanging its last writes.
    #[default]
    Announced,
    /// The lost site is sealed.
    Sealed,
    /// The heir has taken over.
    Complete,
}

/// A site that is retired or being retired.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct RetirementStatus {
    /// The id of the retired site. It is this site's own id if the others have retired it.
    pub id: String,
    /// The site on which the command was run.
    pub by: String,
    /// The site that takes over its streams, consumers, sinks and sources.
    pub heir: String,
    /// How far this site has carried out the retirement.
    pub stage: RetirementStage,
}

/// The result of [`Cluster::seal_peer`](crate::Cluster::seal_peer).
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
#[non_exhaustive]
pub struct SealReport {
    /// The number of log bytes that were retained only for the sealed site.
    pub freed_bytes: u64,
    /// The writes of the sealed site that peers have or may have and that could not be fetched, each with its remedy.
    pub unfetched: Vec<String>,
}

/// What a call to [`Cluster::complete_return`](crate::Cluster::complete_return) may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReturnMode {
    /// Only reports the next steps.
    DryRun,
    /// Readmits the site if it is retired, and otherwise starts the next steps.
    Begin,
    /// Starts the next steps, but fails if the site has been retired again.
    Continue,
}

/// The result of one call to [`Cluster::complete_return`](crate::Cluster::complete_return). Its texts are for people.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct ReturnSummary {
    /// `InProgress` asks for another call. Unlike a retirement, a `Blocked` return does not continue by itself.
    pub state: RetirementState,
    /// The steps that have been taken since the previous call.
    pub done: Vec<String>,
    /// The next steps.
    pub planned: Vec<String>,
    /// What the sites are waiting for.
    pub waiting: Vec<String>,
    /// What only an operator can resolve, each with its remedy.
    pub obstacles: Vec<String>,
    /// Side effects of the return, and other health problems of the trees.
    pub warnings: Vec<String>,
}
