//! [`Reloaded`]: the result of a reload, to which each part of the site adds its changes.

/// The changes that [`Cluster::reload`](super::Cluster::reload) applied, and those that need a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reloaded {
    /// The peers that were added.
    pub added: Vec<String>,
    /// The peers whose settings changed.
    pub changed: Vec<String>,
    /// The peers that were removed because the configuration does not list them.
    pub removed: Vec<String>,
    /// The number of log bytes that were retained only for removed or changed peers.
    pub freed_bytes: u64,
    /// The trees that were opened.
    pub trees: Vec<String>,
    /// The sinks that were started, reconfigured or stopped, as `TREE/NAME`.
    pub sinks: Vec<String>,
    /// The sources that were started, reconfigured or stopped, as `TREE/NAME`.
    pub sources: Vec<String>,
    /// The trees whose `interest` changed.
    pub interests: Vec<String>,
    /// The keys of other settings that took effect.
    pub settings: Vec<String>,
    /// The keys of changed settings that need a restart. Their old values stay in effect, and
    /// [`restart_reason`](crate::config::restart_reason) explains why.
    pub needs_restart: Vec<String>,
}

impl Reloaded {
    /// Returns whether the reload applied any change.
    pub fn did_something(&self) -> bool {
        let Self { added, changed, removed, trees, sinks, sources, interests, settings, .. } = self;
        [added, changed, removed, trees, sinks, sources, interests, settings]
            .iter()
            .any(|names| !names.is_empty())
    }
}
