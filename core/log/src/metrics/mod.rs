//! The metrics registry of a site, and the buffer metrics.
//!
//! There is no global registry, because several sites share one process in the demo and in tests. Each counter is
//! looked up in its family once, and is incremented per group or page, never per record.

#[doc(hidden)]
pub mod series;
#[cfg(test)]
mod tests;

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

#[derive(Debug, Default)]
struct Families {
    registry: Registry,
    counters: SmallMap<String, Family<Labels, Counter>>,
    gauges: SmallMap<String, Family<Labels, Gauge>>,
    histograms: SmallMap<String, Histograms>,
    /// The labels of the series of each declared metric, because a family cannot list them.
    series: SmallMap<&'static str, BTreeSet<Labels>>,
    /// The sites whose series are not rendered.
    hidden_sites: BTreeSet<String>,
    /// The edge sites whose series, and those of their trees, are not rendered.
    summarized_sites: BTreeSet<String>,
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

    /// Returns a family of histograms in seconds, from 50 us to about 26 s, registering it on first use.
    #[doc(hidden)]
    pub fn seconds(&self, name: &str, help: &str) -> Family<Labels, Histogram, fn() -> Histogram> {
        let Families { registry, histograms, .. } = &mut *self.0.lock();
        let family = histograms.entry(name.to_owned()).or_insert_with(|| {
            let family: Histograms =
                Family::new_with_constructor(|| Histogram::new(exponential_buckets(0.000_05, 2.0, 20)));
            registry.register(name, help, family.clone());
            family
        });
        family.clone()
    }

    /// Removes all series of a deleted tree.
    #[doc(hidden)]
    pub fn remove_tree(&self, tree: &str) {
        let label = ("tree", tree.to_owned());
        let names: Vec<&str> = self.0.lock().series.keys().copied().collect();
        for name in names {
            self.remove_series(name, &|labels| labels.contains(&label));
        }
    }

    fn remove_series(&self, name: &'static str, is_removed: &dyn Fn(&Labels) -> bool) {
        let Families { counters, gauges, histograms, series, .. } = &mut *self.0.lock();
        series.entry(name).or_default().retain(|labels| {
            if !is_removed(labels) {
                return true;
            }
            counters.get(name).inspect(|family| _ = family.remove(labels));
            gauges.get(name).inspect(|family| _ = family.remove(labels));
            histograms.get(name).inspect(|family| _ = family.remove(labels));
            false
        });
    }

    /// Leaves the series about these sites out of [`render`](Self::render), so that a retired site raises no alerts.
    /// Its dead letters remain visible while there are any, because they need an operator.
    #[doc(hidden)]
    pub fn hide_sites(&self, sites: Vec<String>) {
        self.0.lock().hidden_sites = sites.into_iter().collect();
    }

    /// Like [`hide_sites`](Self::hide_sites), but also for the trees with these names. Other series must stand for them.
    #[doc(hidden)]
    pub fn summarize_sites(&self, sites: BTreeSet<String>) {
        self.0.lock().summarized_sites = sites;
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
        if families.hidden_sites.is_empty() && families.summarized_sites.is_empty() {
            return text;
        }
        let is_hidden = |line: &str| {
            let has_dead_letters = line.starts_with("tidewire_dead_letters{") && !line.ends_with(" 0\n");
            let hides = |(name, value): (&str, &str)| match name {
                "origin" | "peer" | "site" => {
                    families.hidden_sites.contains(value) || families.summarized_sites.contains(value)
                }
                _ => name == "tree" && families.summarized_sites.contains(value),
            };
            !has_dead_letters && labels_of(line).any(hides)
        };
        text.split_inclusive('\n').filter(|line| !is_hidden(line)).collect()
    }
}

/// Returns the names and values of the labels of a rendered series.
fn labels_of(line: &str) -> impl Iterator<Item = (&str, &str)> {
    let labels = line.split(['{', ',', '}']).filter_map(|label| label.split_once('='));
    labels.map(|(name, value)| (name, value.trim_matches('"')))
}

crate::metrics! {
    /// The series of one buffer.
    struct BufferSeries by [tree, buffer] {
        /// Bytes waiting in a buffer. The buffers are `pending` (writes waiting for the disk), `recent` (the cache for
        /// readers of the log) and `apply` (writes received from peers).
        bytes: Gauge = "tidewire_buffer_bytes",
        /// Capacity of a buffer in bytes.
        budget: Gauge = "tidewire_buffer_budget_bytes",
    }
}

/// Gauges for the size and the limit of each buffer of a site. Cheap to clone.
#[derive(Clone, Debug)]
pub struct BufferMetrics(Metrics);

impl BufferMetrics {
    /// Reports to `metrics`.
    pub fn new(metrics: &Metrics) -> Self {
        Self(metrics.clone())
    }

    /// Removes the gauges of one buffer of a tree.
    pub fn forget(&self, tree: &str, buffer: &str) {
        BufferSeries::GROUP.remove(&self.0, [tree, buffer]);
    }

    /// Sets the current size and the limit of one buffer of a tree.
    pub fn show(&self, tree: &str, buffer: &str, bytes: u64, budget: u64) {
        let series = BufferSeries::new(&self.0, [tree, buffer]);
        series.bytes.set(bytes);
        series.budget.set(budget);
    }
}
