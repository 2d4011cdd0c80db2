//! [`FlowControl`] holds the rate limit of each peer. [`show_freshness`] shows how far
//! this site lags behind each peer.

use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::metrics::Metrics;
use tidewire_core::sink::PumpSettings;
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::Tree;
use tidewire_shipper::{RateLimit, Settings};

use super::links::Links;
use crate::config::Peer;
use crate::metrics::FreshnessSeries;

/// The configuration of the flow on links.
#[derive(Default)]
pub(in crate::cluster) struct FlowControl {
    /// One limit for each peer, over the links of all trees.
    rates: Mutex<SmallMap<ClusterId, RateLimit>>,
}

impl FlowControl {
    /// The settings of a link that sends a tree to a peer.
    pub(in crate::cluster) fn settings(
        &self,
        id: &ClusterId,
        peer: &Peer,
        tree: &TreeName,
        canary: Duration,
    ) -> Settings {
        Settings {
            compression: peer.compression,
            readable: peer.readable_keys(tree),
            rate: self.rate(id, peer.rate_limit.get()),
            canary: (!canary.is_zero()).then_some(canary),
            // `PeerOutages` warns once for all trees.
            pump: PumpSettings { caller_warns: true, ..Settings::default().pump },
            ..Settings::default()
        }
    }

    fn rate(&self, id: &ClusterId, bytes_per_second: u64) -> Option<RateLimit> {
        let mut rates = self.rates.lock();
        if bytes_per_second == 0 {
            rates.remove(id);
            return None;
        }
        let same = rates.get(id).filter(|rate| rate.bytes_per_second() == bytes_per_second).cloned();
        let rate = same.unwrap_or_else(|| RateLimit::new(bytes_per_second));
        rates.insert(id.clone(), rate.clone());
        Some(rate)
    }
}

/// Updates the gauges of how far each origin's frontier is behind the local clock, and removes those of sealed origins.
pub(in crate::cluster) fn show_freshness(metrics: &Metrics, tree: &Tree, links: &Links, wall_millis: u64) {
    // Local writes are visible at once; their closed timestamp moves only on request.
    let own = tree.identity().origin();
    for (origin, hlc) in tree.frontier().iter().filter(|(origin, _)| *origin != own) {
        let name = tree.origin_name(origin);
        let expected = links.expected_silence(&name).map(|own| own.max(links.mailbox_delay(tree, &name)));
        let labels = [tree.identity().tree.as_str(), &name];
        let Some(expected) = expected else {
            FreshnessSeries::GROUP.remove(metrics, labels);
            continue;
        };
        let series = FreshnessSeries::new(metrics, labels);
        series.age.set(wall_millis.saturating_sub(hlc.millis()) / 1_000);
        series.expected.set(expected.as_secs());
    }
}

#[cfg(test)]
mod tests {
    use tidewire_core::units::ByteSize;

    use super::*;

    #[test]
    fn the_links_to_one_peer_share_its_limit_and_a_new_limit_replaces_it() {
        let flows = FlowControl::default();
        let (b, c) = (ClusterId::new("b").unwrap(), ClusterId::new("c").unwrap());
        let (t, u) = (TreeName::new("t").unwrap(), TreeName::new("u").unwrap());
        let peer = |rate| Peer { rate_limit: ByteSize::new(rate), ..Peer::new("b", "http://127.0.0.1:1") };
        let one = flows.settings(&b, &peer(5), &t, Duration::from_secs(10));
        assert_eq!(
            (one.canary, flows.settings(&b, &peer(5), &u, Duration::ZERO).canary),
            (Some(Duration::from_secs(10)), None)
        );
        let limits = |id, rate, tree| flows.settings(id, &peer(rate), tree, Duration::ZERO).rate;
        let same = |a: Option<RateLimit>, b: Option<RateLimit>| a.unwrap().is(&b.unwrap());
        assert!(same(one.rate.clone(), limits(&b, 5, &u)));
        assert!(!same(one.rate.clone(), limits(&c, 5, &t)), "another peer");
        assert_eq!(limits(&b, 6, &t).unwrap().bytes_per_second(), 6);
        assert!(limits(&b, 0, &t).is_none());
    }
}
