//! [`EdgeSettings`]: the trees and hubs that head office wants an edge site to have.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use tidewire_core::id::{ClusterId, TreeName};

use super::validation::peers::url_host;
use super::{Dial, Peer, TreeConfig, TreeRight};

/// The settings that a hub passes to one edge site. There they override the `[[trees]]` and the hubs of the configuration.
///
/// See [`Cluster::set_edge`](crate::Cluster::set_edge) for an example.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct EdgeSettings {
    /// Orders the changes. The edge site follows the highest number that any hub has sent.
    pub number: u64,
    /// The edge site's own tree, which has its name, and the shared trees that it reads.
    pub trees: Vec<TreeConfig>,
    /// The hubs that it dials.
    pub hubs: Vec<HubAddress>,
}

/// Where an edge site finds one of its hubs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct HubAddress {
    /// The hub's `cluster.id`.
    pub id: String,
    /// Its addresses, in the order in which they are tried.
    pub urls: Vec<String>,
    /// The name that its certificate must contain, as in [`Peer::certificate`]. It applies only to a new hub.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
}

impl HubAddress {
    /// Returns the addresses in a peer's settings.
    pub fn of(hub: &Peer) -> Self {
        let urls = hub.url.iter().chain(&hub.other_urls).cloned().collect();
        Self { id: hub.id.clone(), urls, certificate: hub.certificate.clone() }
    }
}

impl EdgeSettings {
    /// Returns the rights that a hub gives to the edge site `site`.
    #[doc(hidden)]
    pub fn rights_of(&self, site: &str) -> Vec<TreeRight> {
        let right =
            |tree: &TreeConfig| TreeRight { tree: tree.name.clone(), read: true, write: tree.name == site };
        self.trees.iter().map(right).collect()
    }

    /// Says why these cannot be the settings of `site`. The URLs are checked only if `dials_urls` is set.
    pub(crate) fn problem(&self, site: &str, dials_urls: bool) -> Option<String> {
        let trees: BTreeSet<&str> = self.trees.iter().map(|tree| tree.name.as_str()).collect();
        let hubs: BTreeSet<&str> = self.hubs.iter().map(|hub| hub.id.as_str()).collect();
        let rules = [
            (self.number > 0 && i64::try_from(self.number).is_ok(), "number must be from 1 to 2^63 - 1"),
            (trees.contains(site), "trees must include the edge site's own tree"),
            (trees.len() == self.trees.len() && hubs.len() == self.hubs.len(), "name each tree and hub once"),
            (!hubs.is_empty() && !hubs.contains(site), "hubs must name at least one other site"),
            (self.hubs.iter().all(|hub| !hub.urls.is_empty()), "each hub needs a URL"),
        ];
        let broken = rules.into_iter().find(|(holds, _)| !holds).map(|(_, rule)| rule.to_owned());
        let mut urls = self.hubs.iter().flat_map(|hub| &hub.urls).filter(|_| dials_urls);
        broken
            .or_else(|| trees.iter().find_map(|tree| Some(TreeName::new(tree).err()?.to_string())))
            .or_else(|| hubs.iter().find_map(|hub| Some(ClusterId::new(hub).err()?.to_string())))
            .or_else(|| urls.find_map(|url| url_host(url).err()))
    }
}

impl Peer {
    /// Whether this is an edge site that writes only its own tree. [`EdgeSettings`] cannot describe the rights of any other.
    #[doc(hidden)]
    pub fn takes_edge_settings(&self) -> bool {
        self.dial == Dial::In
            && self.trees.is_empty()
            && self.rights.iter().any(|right| right.tree == self.id)
            && self.rights.iter().all(|right| right.write == (right.tree == self.id))
    }

    /// Whether this is a hub of `site`, as `invite --edge` writes it: `site` dials it, and sends it only its own tree.
    ///
    /// Only a hub may change the settings of `site`, or learn of its problems. No change lets it read another tree.
    pub(crate) fn is_hub_of(&self, site: &str) -> bool {
        self.dial == Dial::Out
            && self.send
            && self.receive
            && self.trees.is_empty()
            && self.read_prefixes.is_empty()
            && self.rights.iter().any(|right| right.tree == site)
            && self.rights.iter().all(|right| right.write && right.read == (right.tree == site))
    }
}
