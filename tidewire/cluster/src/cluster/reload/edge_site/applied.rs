//! [`AppliedSettings`]: the settings that an edge site has from its hubs, and the trees and peers that follow from them.
//! Does no I/O.

use std::collections::BTreeSet;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tidewire_core::meta::Codec;

use crate::config::{EdgeSettings, HubAddress, Peer, TreeConfig, TreeRight};

/// The trees and peers of a configuration.
#[derive(Clone, Debug, Default)]
pub(super) struct Layout {
    pub(super) trees: Vec<TreeConfig>,
    pub(super) peers: Vec<Peer>,
}

/// The stored record of the changes that an edge site has from its hubs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct AppliedSettings {
    /// The trees and hubs of the file that no longer apply. One that is added to the file later does, until the next change.
    pub(super) dropped_trees: BTreeSet<String>,
    dropped_hubs: BTreeSet<String>,
    /// The dropped trees whose files have yet to be removed.
    pub(super) removing: BTreeSet<String>,
    /// The shared trees that the hubs did not send when one was last connected.
    pub(super) withdrawn: BTreeSet<String>,
    /// The hub that has sent `settings`, or empty. Their number counts only until it is retired.
    pub(super) sent_by: String,
    /// The addresses of each hub as they were before any change that has not led to a connection yet.
    confirmed: Vec<HubAddress>,
    pub(super) settings: EdgeSettings,
}

impl Codec for AppliedSettings {
    fn encode(&self) -> Bytes {
        let text =
            (*self != Self::default()).then(|| toml::to_string(self).expect("settings are plain data"));
        text.unwrap_or_default().into()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        toml::from_slice(bytes).ok()
    }
}

fn find<'a>(hubs: &'a [HubAddress], id: &str) -> Option<&'a HubAddress> {
    hubs.iter().find(|hub| hub.id == id)
}

/// Returns `listed` with those settings of `wanted` that are not defaults. An invitation gives a site's own tree no settings,
/// so those in its file were chosen there, and head office may not know them.
fn over_own_settings(wanted: &TreeConfig, listed: &TreeConfig) -> TreeConfig {
    let table = |tree: &TreeConfig| toml::Table::try_from(tree).expect("settings are plain data");
    let (mut merged, defaults) = (table(listed), table(&TreeConfig::new(&wanted.name)));
    merged.extend(table(wanted).into_iter().filter(|(key, value)| defaults.get(key) != Some(value)));
    merged.try_into().expect("both are valid settings")
}

impl Layout {
    pub(super) fn hubs<'a>(&'a self, site: &'a str) -> impl Iterator<Item = &'a Peer> {
        self.peers.iter().filter(move |peer| peer.is_hub_of(site))
    }

    /// Returns the trees that `site` reads from its hubs.
    pub(super) fn shared_trees(&self, site: &str) -> BTreeSet<String> {
        let rights = self.hubs(site).flat_map(|hub| &hub.rights);
        rights.map(|right| right.tree.clone()).filter(|tree| tree != site).collect()
    }

    /// Returns the listed entry of a hub with other addresses. A new hub gets the settings of the first one, such as its proxy.
    pub(super) fn entry_for(&self, site: &str, address: &HubAddress) -> Option<Peer> {
        let HubAddress { id, urls, certificate } = address.clone();
        let new =
            || self.hubs(site).next().map(|model| Peer { id: id.clone(), certificate, ..model.clone() });
        let hub = self.hubs(site).find(|hub| hub.id == id).cloned().or_else(new)?;
        let (first, others) = urls.split_first()?;
        Some(Peer { url: Some(first.clone()), other_urls: others.to_vec(), ..hub })
    }
}

impl AppliedSettings {
    /// Returns the state after a change to `wanted`, for a site whose configuration lists `listed`.
    pub(super) fn changed_to(&self, wanted: EdgeSettings, site: &str, listed: &Layout) -> Self {
        let (mut next, running) = (self.clone(), self.layout(site, listed));
        let is_wanted = |name: &String| wanted.trees.iter().any(|tree| tree.name == *name);
        for dropped in [&mut next.dropped_trees, &mut next.removing] {
            dropped.extend(running.shared_trees(site));
            dropped.retain(|name| !is_wanted(name));
        }
        next.withdrawn.retain(is_wanted);
        next.dropped_hubs.retain(|id| find(&wanted.hubs, id).is_none());
        let is_from_file =
            |hub: &&Peer| find(&self.settings.hubs, &hub.id).or(find(&self.confirmed, &hub.id)).is_none();
        next.confirmed.extend(running.hubs(site).filter(is_from_file).map(HubAddress::of));
        Self { settings: wanted, ..next }
    }

    /// Returns the hubs that are new, or whose addresses have changed, and have not connected since.
    pub(super) fn unconfirmed_hubs(&self) -> impl Iterator<Item = &HubAddress> {
        self.settings
            .hubs
            .iter()
            .filter(|hub| find(&self.confirmed, &hub.id).is_none_or(|known| known.urls != hub.urls))
    }

    /// Notes that a hub has answered at its wanted addresses, so that its earlier ones are no longer needed.
    pub(super) fn confirm(&mut self, hub: &HubAddress) {
        self.confirmed.retain(|known| known.id != hub.id);
        self.confirmed.push(hub.clone());
    }

    /// Returns whether hubs that are no longer wanted are still dialled, because none of the others has connected yet.
    pub(super) fn keeps_former_hubs(&self) -> bool {
        self.confirmed.iter().any(|hub| find(&self.settings.hubs, &hub.id).is_none())
    }

    /// Gives up the hubs that are no longer wanted, provided that a wanted one `is_connected` at its wanted addresses.
    ///
    /// Such a hub must also be one that `is_gone`, or a stolen hub could make itself the only one.
    pub(super) fn drop_former_hubs(
        &mut self,
        is_connected: impl Fn(&str) -> bool,
        is_gone: impl Fn(&str) -> bool,
    ) {
        let is_confirmed = |hub: &&HubAddress| self.unconfirmed_hubs().all(|other| other.id != hub.id);
        if self.settings.hubs.iter().filter(is_confirmed).any(|hub| is_connected(&hub.id)) {
            let is_former =
                |hub: &mut HubAddress| find(&self.settings.hubs, &hub.id).is_none() && is_gone(&hub.id);
            self.dropped_hubs.extend(self.confirmed.extract_if(.., is_former).map(|hub| hub.id));
        }
    }

    /// Returns the trees and peers with which the site runs. Peers other than its hubs stay as they are listed.
    pub(super) fn layout(&self, site: &str, listed: &Layout) -> Layout {
        let mut layout = listed.clone();
        if self.settings.number == 0 {
            return layout;
        }
        layout.trees.retain(|tree| !self.dropped_trees.contains(&tree.name));
        for wanted in &self.settings.trees {
            if layout.trees.iter().all(|tree| tree.name != wanted.name) {
                layout.trees.push(TreeConfig::new(&wanted.name));
            }
            for tree in layout.trees.iter_mut().filter(|tree| tree.name == wanted.name) {
                // These would remove keys, name a provider of this machine, or make the tree wait for other sites.
                let (interest, log_provider, home) =
                    (tree.interest.clone(), tree.log_provider.take(), tree.home.take());
                let wanted = if tree.name == site { over_own_settings(wanted, tree) } else { wanted.clone() };
                *tree = TreeConfig { interest, log_provider, home, ..wanted };
            }
        }
        let mut trees = listed.shared_trees(site);
        trees.retain(|tree| !self.dropped_trees.contains(tree));
        trees.extend(self.settings.trees.iter().map(|tree| tree.name.clone()));
        let right = |tree: String| TreeRight { read: tree == site, write: true, tree };
        let rights: Vec<TreeRight> = trees.into_iter().map(right).collect();

        let in_file: Vec<HubAddress> = listed.hubs(site).map(HubAddress::of).collect();
        let known = self.settings.hubs.iter().chain(&self.confirmed).chain(&in_file);
        let ids: BTreeSet<&String> =
            known.map(|hub| &hub.id).filter(|id| !self.dropped_hubs.contains(*id)).collect();
        layout.peers.retain(|peer| !peer.is_hub_of(site));
        for id in ids {
            // The addresses that have worked come first, because the first one also names the certificate.
            let lists = [&self.confirmed, &self.settings.hubs, &in_file].map(|hubs| find(hubs, id));
            let mut urls: Vec<String> = lists.iter().flatten().flat_map(|hub| hub.urls.clone()).collect();
            let mut seen = BTreeSet::new();
            urls.retain(|url| seen.insert(url.clone()));
            let Some(first) = lists.into_iter().flatten().next() else { continue };
            let hub = listed.entry_for(site, &HubAddress { urls, ..first.clone() });
            layout.peers.extend(hub.map(|hub| Peer { rights: rights.clone(), ..hub }));
        }
        layout
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Dial;

    const SITE: &str = "shop";

    fn file() -> Layout {
        let right = |tree: &str, read| TreeRight { tree: tree.to_owned(), read, write: true };
        let rights = vec![right(SITE, true), right("old", false)];
        let hub = Peer {
            dial: Dial::Out,
            rights,
            proxy: Some("http://gate:1".to_owned()),
            ..Peer::new("a", "http://a:1")
        };
        let trees = [SITE, "old", "local"].map(TreeConfig::new).into();
        Layout { trees, peers: vec![hub, Peer::new("partner", "http://p:1")] }
    }

    fn wanted(number: u64, trees: &[&str], hubs: &[(&str, &str)]) -> EdgeSettings {
        let hub = |(id, url): &(&str, &str)| HubAddress {
            id: (*id).to_owned(),
            urls: vec![(*url).to_owned()],
            certificate: None,
        };
        EdgeSettings {
            number,
            trees: trees.iter().map(|name| TreeConfig::new(*name)).collect(),
            hubs: hubs.iter().map(hub).collect(),
        }
    }

    fn dialled(applied: &AppliedSettings) -> Vec<String> {
        let layout = applied.layout(SITE, &file());
        layout.hubs(SITE).map(|hub| format!("{} {}", hub.id, HubAddress::of(hub).urls.join(" "))).collect()
    }

    #[test]
    fn a_change_replaces_the_shared_trees_and_lets_no_hub_read_another_tree() {
        let applied = AppliedSettings::default().changed_to(
            wanted(1, &[SITE, "new"], &[("a", "http://a:1")]),
            SITE,
            &file(),
        );
        let layout = applied.layout(SITE, &file());
        assert_eq!(
            Vec::from_iter(layout.trees.iter().map(|tree| tree.name.as_str())),
            [SITE, "local", "new"]
        );
        assert_eq!(
            (layout.shared_trees(SITE), &applied.removing),
            (["new".to_owned()].into(), &["old".to_owned()].into())
        );
        assert!(layout.peers.contains(&file().peers[1]) && applied.unconfirmed_hubs().next().is_none());
        assert_eq!(AppliedSettings::decode(&applied.encode()), Some(applied));
    }

    #[test]
    fn an_address_is_kept_until_its_successor_has_answered_however_many_changes_follow() {
        let mut applied = AppliedSettings::default();
        for (number, url) in [(1, "http://moved:1"), (2, "http://wrong:1"), (3, "http://worse:1")] {
            applied = applied.changed_to(wanted(number, &[SITE], &[("a", url)]), SITE, &file());
            if number == 1 {
                applied.confirm(&applied.settings.hubs[0].clone());
            }
        }
        assert_eq!(dialled(&applied), ["a http://moved:1 http://worse:1 http://a:1"]);
    }

    #[test]
    fn a_hub_is_given_up_only_once_a_wanted_one_is_connected() {
        let mut applied =
            AppliedSettings::default().changed_to(wanted(1, &[SITE], &[("b", "http://b:1")]), SITE, &file());
        applied.drop_former_hubs(|_| true, |_| true);
        applied.confirm(&applied.settings.hubs[0].clone());
        applied.drop_former_hubs(|hub| hub == "a", |_| true);
        applied.drop_former_hubs(|hub| hub == "b", |_| false);
        assert_eq!(dialled(&applied), ["a http://a:1", "b http://b:1"]);
        applied.drop_former_hubs(|hub| hub == "b", |_| true);
        assert_eq!(dialled(&applied), ["b http://b:1"]);
        assert!(applied.layout(SITE, &file()).hubs(SITE).all(|hub| hub.proxy.is_some()));
    }
}
