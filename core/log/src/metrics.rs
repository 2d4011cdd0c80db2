//! The metrics registry of a site, and the buffer metrics.
//!
//! There is no global registry, because several sites share one process in the demo and in tests. Each counter is
//! looked up in its family once, and is incremented per group or page, never per record.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::small_map::SmallMap;

use parking_lot::Mutex;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;

/// The labels of one time series.
pub type Labels = Vec<(&'static str, String)>;

type Histograms = Family<Labels, Histogram, fn() -> Histogram>;

/// The labels that the series of a tree can have. [`Metrics::remove_tree`] misses a series with any other label.
const TREE_LABELS: [&str; 10] =
    ["tree", "buffer", "direction", "kind", "origin", "outcome", "peer", "reason", "sink", "use"];

#[derive(Debug, Default)]
struct Families {
    registry: Registry,
    counters: SmallMap<String, Family<Labels, Counter>>,
    gauges: SmallMap<String, Family<Labels, Gauge>>,
    histograms: Vec<Histograms>,
    /// The sites whose series are not rendered.
    hidden_sites: Vec<String>,
    /// Another registry that is rendered after this one.
    included: Option<Metrics>,
}

/// The metrics registry that a site passes to its components. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Metrics(Arc<Mutex<Families>>);

impl Metrics {
    /// Returns a family of counters, registering it on first use. `name` omits the `_total` suffix.
    #[doc(hidden)]
    pub fn counters(&self, name: &str, help: &str) -> Family<Labels, Counter> {
        let Families { registry, counters, .. } = &mut *self.0.lock();
        let family = counters.entry(name.to_owned()).or_insert_with(|| {
            let family = Family::default();
            registry.register(name, help, Family::clone(&family));
            family
        });
        family.clone()
    }

    /// Returns a family of gauges, registering it on first use. Different components can share one family.
    #[doc(hidden)]
    pub fn gauges(&self, name: &str, help: &str) -> Family<Labels, Gauge> {
        let Families { registry, gauges, .. } = &mut *self.0.lock();
        let family = gauges.entry(name.to_owned()).or_insert_with(|| {
            let family = Family::default();
            registry.register(name, help, Family::clone(&family));
            family
        });
        family.clone()
    }

    /// Registers a family of histograms in seconds, from 50 us to about 26 s.
    #[doc(hidden)]
    pub fn seconds(&self, name: &str, help: &str) -> Family<Labels, Histogram, fn() -> Histogram> {
        let family: Histograms =
            Family::new_with_constructor(|| Histogram::new(exponential_buckets(0.000_05, 2.0, 20)));
        let Families { registry, histograms, .. } = &mut *self.0.lock();
        registry.register(name, help, family.clone());
        histograms.push(family.clone());
        family
    }

    /// Removes all series of a deleted tree.
    #[doc(hidden)]
    pub fn remove_tree(&self, tree: &str) {
        // A family cannot list its series, so their labels are taken from the rendered text.
        let mut text = String::new();
        let (counters, gauges, histograms) = {
            let families = self.0.lock();
            encode(&mut text, &families.registry).expect("writing to a string does not fail");
            (families.counters.clone(), families.gauges.clone(), families.histograms.clone())
        };
        let tree_label = format!("tree=\"{tree}\"");
        let series: BTreeSet<Labels> =
            text.lines().filter(|line| line.contains(&tree_label)).map(tree_labels_of).collect();
        for labels in &series {
            for family in counters.values() {
                family.remove(labels);
            }
            for family in gauges.values() {
                family.remove(labels);
            }
            for family in &histograms {
                family.remove(labels);
            }
        }
    }

    /// Leaves the series about these sites out of [`render`](Self::render), so that a retired site raises no alerts.
    /// Its dead letters remain visible while there are any, because they need an operator.
    #[doc(hidden)]
    pub fn hide_sites(&self, sites: Vec<String>) {
        self.0.lock().hidden_sites = sites;
    }

    /// Makes [`render`](Self::render) add the metrics of `other`, which must have different names.
    #[doc(hidden)]
    pub fn include(&self, other: &Self) {
        self.0.lock().included = Some(other.clone());
    }

    /// Renders all metrics in the text format that Prometheus scrapes.
    pub fn render(&self) -> String {
        let (mut text, families) = (String::new(), self.0.lock());
        encode(&mut text, &families.registry).expect("writing to a string does not fail");
        if let Some(included) = &families.included {
            // The end marker may appear only once.
            text.truncate(text.trim_end_matches("# EOF\n").len());
            text.push_str(&included.render());
        }
        if families.hidden_sites.is_empty() {
            return text;
        }
        let is_hidden = |line: &str| {
            let has_dead_letters = line.starts_with("tidewire_dead_letters{") && !line.ends_with(" 0\n");
            !has_dead_letters
                && sites_of(line).any(|site| families.hidden_sites.iter().any(|hidden| hidden == site))
        };
        text.split_inclusive('\n').filter(|line| !is_hidden(line)).collect()
    }
}

/// Returns the names and values of the labels of a rendered series.
fn labels_of(line: &str) -> impl Iterator<Item = (&str, &str)> {
    let labels = line.split(['{', ',', '}']).filter_map(|label| label.split_once('='));
    labels.map(|(name, value)| (name, value.trim_matches('"')))
}

/// Returns the sites that the labels of a rendered series name.
fn sites_of(line: &str) -> impl Iterator<Item = &str> {
    labels_of(line).filter(|(name, _)| matches!(*name, "origin" | "peer" | "site")).map(|(_, site)| site)
}

/// Returns the labels with which a rendered series of a tree was created. The bound of a bucket is not one of them.
fn tree_labels_of(line: &str) -> Labels {
    let known = |name: &str| TREE_LABELS.into_iter().find(|known| *known == name);
    labels_of(line).filter_map(|(name, value)| Some((known(name)?, value.to_owned()))).collect()
}

/// Gauges for the size and the limit of each buffer of a site. Cheap to clone.
#[derive(Clone, Debug)]
pub struct BufferMetrics {
    bytes: Family<Labels, Gauge>,
    budget: Family<Labels, Gauge>,
}

impl BufferMetrics {
    /// Registers both families.
    pub fn new(metrics: &Metrics) -> Self {
        Self {
            // Gauge by tree, buffer. The buffers are `pending` (writes waiting for the disk), `recent` (the cache for
            // readers of the log) and `apply` (writes received from peers).
            bytes: metrics.gauges("tidewire_buffer_bytes", "Bytes waiting in a buffer"),
            // Gauge by tree, buffer.
            budget: metrics.gauges("tidewire_buffer_budget_bytes", "Capacity of a buffer in bytes"),
        }
    }

    /// Removes the gauges of one buffer of a tree.
    pub fn forget(&self, tree: &str, buffer: &str) {
        let labels = vec![("tree", tree.to_owned()), ("buffer", buffer.to_owned())];
        self.bytes.remove(&labels);
        self.budget.remove(&labels);
    }

    /// Sets the current size and the limit of one buffer of a tree.
    pub fn show(&self, tree: &str, buffer: &str, bytes: u64, budget: u64) {
        let labels = vec![("tree", tree.to_owned()), ("buffer", buffer.to_owned())];
        let gauge = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
        self.bytes.get_or_create(&labels).set(gauge(bytes));
        self.budget.get_or_create(&labels).set(gauge(budget));
    }
}
