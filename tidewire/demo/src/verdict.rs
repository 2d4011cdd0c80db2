//! The checks at the end of the demo, and the counters that its summary shows.

use std::collections::BTreeMap;

use bytes::Bytes;
use tidewire_cluster::local::LocalSite;
use tidewire_cluster::status::Direction;
use tidewire_core::id::Version;

/// The data of one site, reduced to a checksum.
#[derive(Debug)]
pub(super) struct SiteDigest {
    pub(super) name: &'static str,
    pub(super) digest: u128,
    pub(super) keys: u64,
}

/// The facts that decide whether the sites pass. The summary and the exit code both come from one value of this type.
#[derive(Debug)]
pub(super) struct Checks {
    /// Writes that the sites accepted, out of `total`.
    pub(super) accepted: u64,
    pub(super) total: u64,
    /// Writes that the links still have to deliver.
    pub(super) undelivered: u64,
    /// Changes that the Kafka sink still has to deliver.
    pub(super) sink_behind: u64,
    pub(super) digests: Vec<SiteDigest>,
    /// The first key that differs, if the digests do.
    pub(super) difference: Option<String>,
    /// `None` until a site has been lost, which happens only if the other checks have passed once.
    pub(super) loss: Option<LossChecks>,
}

/// What became of the data and the work of the lost site.
#[derive(Debug)]
pub(super) struct LossChecks {
    pub(super) lost: &'static str,
    pub(super) heir: &'static str,
    pub(super) replacement: &'static str,
    /// The last writes of the lost site, and how many of them were confirmed by two sites and are on every site now.
    pub(super) written: u64,
    pub(super) survived: u64,
    /// Whether the retirement is complete, and the heir has appended to the stream of the lost site.
    pub(super) handed_over: bool,
    /// Why a site is not ready or not healthy, if there is such a site.
    pub(super) health_problem: Option<String>,
}

impl LossChecks {
    fn passed(&self) -> bool {
        self.survived == self.written && self.handed_over && self.health_problem.is_none()
    }
}

/// The result of comparing the Kafka topic with the site that feeds it.
#[derive(Debug)]
pub(super) struct TopicCheck {
    pub(super) matches: bool,
    pub(super) keys: u64,
    pub(super) messages: u64,
}

impl Checks {
    /// Examines the running sites.
    pub(super) fn of(sites: &[LocalSite], accepted: u64, total: u64) -> Self {
        let (mut sending, mut receiving, mut sink_behind) = (0, 0, 0);
        for status in sites.iter().filter_map(LocalSite::cluster).map(|cluster| cluster.status()) {
            for link in &status.peers {
                match link.direction {
                    Direction::Send => sending += link.lag.entries,
                    Direction::Receive => receiving += link.lag.entries,
                }
            }
            sink_behind += status.sinks.iter().map(|sink| sink.lag.entries).sum::<u64>();
        }
        // Both ends of a link report the same writes, and both have to reach zero.
        let undelivered = u64::max(sending, receiving);
        let digests = sites.iter().filter_map(|site| {
            let digest = site.tree()?.digest();
            Some(SiteDigest { name: site.name(), digest: digest.digest, keys: digest.entries })
        });
        let mut checks = Self {
            accepted,
            total,
            undelivered,
            sink_behind,
            digests: digests.collect(),
            difference: None,
            loss: None,
        };
        if !checks.same_data() {
            checks.difference = first_difference(sites);
        }
        checks
    }

    /// Whether all sites hold the same keys, values and versions.
    pub(super) fn same_data(&self) -> bool {
        self.digests.windows(2).all(|pair| (pair[0].digest, pair[0].keys) == (pair[1].digest, pair[1].keys))
    }

    /// Whether every write was accepted and delivered, the sites agree, and a lost site has been replaced.
    pub(super) fn passed(&self) -> bool {
        let is_delivered = self.accepted == self.total && self.undelivered == 0 && self.sink_behind == 0;
        is_delivered && self.same_data() && self.loss.as_ref().is_none_or(LossChecks::passed)
    }
}

/// The first key, in key order, on which two sites differ.
fn first_difference(sites: &[LocalSite]) -> Option<String> {
    let rows = |site: &LocalSite| -> BTreeMap<Bytes, (Bytes, Version)> {
        let rows = site.tree().map(|tree| tree.local_rows(b"", None, usize::MAX)).unwrap_or_default();
        rows.into_iter().map(|row| (row.key, (row.value, row.version))).collect()
    };
    let (first, rest) = sites.split_first()?;
    let here = rows(first);
    for other in rest {
        let there = rows(other);
        let keys: std::collections::BTreeSet<_> = here.keys().chain(there.keys()).collect();
        let differs = keys.into_iter().find(|key| here.get(*key) != there.get(*key));
        if let Some(key) = differs {
            let key = String::from_utf8_lossy(key);
            return Some(format!("the key {key:?} differs between {} and {}", first.name(), other.name()));
        }
    }
    None
}

/// The sum of a counter over all trees and peers of every site.
pub(super) fn counted(sites: &[LocalSite], name: &str) -> u64 {
    let texts = sites.iter().filter_map(LocalSite::cluster).map(|cluster| cluster.metrics().render());
    texts.map(|text| sum(&text, name)).sum()
}

fn sum(text: &str, name: &str) -> u64 {
    let series =
        text.lines().filter(|line| line.strip_prefix(name).is_some_and(|rest| rest.starts_with(['{', ' '])));
    series.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_counter_is_summed_over_its_series_and_no_other() {
        let text = "a_total{tree=\"x\"} 3\na_total{tree=\"y\"} 4\na_total_more 9\nb_total 1\n";
        assert_eq!(sum(text, "a_total"), 7);
    }
}
