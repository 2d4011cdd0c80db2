//! The `metrics!` macro, which declares metrics that share their labels, and the handles of their series.

use std::marker::PhantomData;
use std::ops::Deref;
use std::sync::atomic::Ordering;

use prometheus_client::metrics::family::{Family, MetricConstructor};
pub use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::metrics::{counter, gauge};

use super::{Labels, Metrics};

/// Declares structs whose fields are series. `new` looks them up by the values of the labels, and `GROUP` removes them.
///
/// ```text
/// metrics! {
///     /// The series of one link.
///     struct LinkSeries by [tree, peer] {
///         /// Pages sent to a peer. This includes resends.
///         pages: Counter = "NAME",
///     }
/// }
/// ```
///
/// - The first sentence of a comment is the help text. `tests/tidy/src/metrics.rs` puts all of it into the manual.
/// - A type is [`Counter`], [`Gauge`], [`OptionalGauge`] or [`Histogram`]. The name of a counter omits `_total`.
/// - After the name, `by reason` adds a label whose value is chosen later, and makes the field a [`ByLabel`].
///   `with direction = "send"` adds a label with a fixed value. A label with an empty value is left out.
/// - Components share a metric by declaring it with the same name and help text.
#[macro_export]
macro_rules! metrics {
    (@handle $kind:ident) => { $crate::metrics::series::$kind };
    (@handle $kind:ident $open:ident) => { $crate::metrics::series::ByLabel<$crate::metrics::series::$kind> };
    ($(
        $(#[doc = $struct_doc:literal])+
        $vis:vis struct $group:ident by [$($label:ident),*] {$(
            $(#[doc = $doc:literal])+
            $field:ident: $kind:ident = $name:literal $(by $open:ident)? $(with $fixed:ident = $value:literal)?,
        )+}
    )+) => {$(
        $(#[doc = $struct_doc])+
        #[derive(Clone, Debug)]
        $vis struct $group {
            $($(#[doc = $doc])+ $vis $field: $crate::metrics!(@handle $kind $($open)?),)+
        }

        const _: () = {
            use $crate::metrics::series::{self, Metric, MetricGroup, Series};
            const LABELS: usize = <[&str]>::len(&[$(stringify!($label)),*]);

            impl $group {
                /// The declaration, which removes series.
                $vis const GROUP: MetricGroup<LABELS> = MetricGroup {
                    labels: [$(stringify!($label)),*],
                    metrics: &[$(Metric {
                        name: $name,
                        doc: concat!($($doc),+),
                        is_gauge: <series::$kind as Series>::IS_GAUGE,
                        open_label: concat!($(stringify!($open))?),
                        fixed_label: (concat!($(stringify!($fixed))?), concat!($($value)?)),
                    }),+],
                };

                /// Returns the series whose labels have these values, at zero if they are new.
                $vis fn new(metrics: &$crate::metrics::Metrics, values: [&str; LABELS]) -> Self {
                    let mut keys = Self::GROUP.keys(metrics, values).into_iter();
                    Self { $($field: Series::at(keys.next().expect("each field has a key")),)+ }
                }
            }
        };
    )+};
}

/// One declared metric.
#[derive(Debug)]
pub struct Metric {
    pub name: &'static str,
    pub doc: &'static str,
    pub is_gauge: bool,
    /// The label after `by`, or an empty string.
    pub open_label: &'static str,
    /// The label and the value after `with`, or empty strings.
    pub fixed_label: (&'static str, &'static str),
}

impl Metric {
    fn labels(&self, names: &[&'static str], values: &[&str]) -> Labels {
        let labels = names.iter().copied().zip(values.iter().copied()).chain([self.fixed_label]);
        labels.filter(|(_, value)| !value.is_empty()).map(|(name, value)| (name, value.to_owned())).collect()
    }

    /// Returns whether `series` has these labels, and no other one except the open label.
    fn matches(&self, series: &Labels, labels: &Labels) -> bool {
        series.iter().filter(|(name, _)| *name != self.open_label).eq(labels)
    }
}

/// The metrics of one declared struct, and the names of the labels that they share.
pub struct MetricGroup<const N: usize> {
    pub labels: [&'static str; N],
    pub metrics: &'static [Metric],
}

impl<const N: usize> MetricGroup<N> {
    /// Returns the key of each field.
    pub fn keys(&self, registry: &Metrics, values: [&str; N]) -> Vec<SeriesKey> {
        let labelled = self.metrics.iter().map(|metric| (metric, metric.labels(&self.labels, &values)));
        labelled.map(|(metric, labels)| SeriesKey { registry: registry.clone(), metric, labels }).collect()
    }

    /// Removes the series whose labels have these values.
    pub fn remove(&self, registry: &Metrics, values: [&str; N]) {
        self.keys(registry, values).iter().for_each(SeriesKey::remove);
    }

    /// Like [`remove`](Self::remove), but counters and histograms remain.
    pub fn remove_gauges(&self, registry: &Metrics, values: [&str; N]) {
        self.keys(registry, values).iter().filter(|key| key.metric.is_gauge).for_each(SeriesKey::remove);
    }

    /// Removes all series of these metrics except those in `kept`. Do not use it for a metric that is shared.
    pub fn retain(&self, registry: &Metrics, kept: &[[&str; N]]) {
        for metric in self.metrics {
            let kept: Vec<Labels> = kept.iter().map(|values| metric.labels(&self.labels, values)).collect();
            registry.remove_series(metric.name, &|series| !kept.iter().any(|it| metric.matches(series, it)));
        }
    }
}

/// Identifies a series, which need not exist.
#[derive(Clone, Debug)]
pub struct SeriesKey {
    registry: Metrics,
    metric: &'static Metric,
    labels: Labels,
}

impl SeriesKey {
    fn create<M: Clone, C: MetricConstructor<M>>(
        self,
        family: fn(&Metrics, &str, &str) -> Family<Labels, M, C>,
    ) -> M {
        let Metric { name, doc, .. } = *self.metric;
        let help = doc.split(". ").next().unwrap_or(doc).trim().trim_end_matches('.');
        let family = family(&self.registry, name, help);
        // The lock keeps the list of series and the family in step.
        let mut families = self.registry.0.lock();
        let series = family.get_or_create_owned(&self.labels);
        families.series.entry(name).or_default().insert(self.labels);
        series
    }

    fn remove(&self) {
        self.registry.remove_series(self.metric.name, &|series| self.metric.matches(series, &self.labels));
    }
}

/// The type of a field in `metrics!`.
pub trait Series {
    const IS_GAUGE: bool = false;

    /// Returns the handle for a key. This locks the registry, so keep the handles that are updated often.
    fn at(key: SeriesKey) -> Self;
}

/// A total that only rises.
#[derive(Clone, Debug, Default)]
pub struct Counter(counter::Counter);

impl Counter {
    /// Copies a total that is counted elsewhere, and that may start over.
    pub fn set(&self, total: u64) {
        self.0.inner().store(total, Ordering::Relaxed);
    }

    /// Copies a total that is counted elsewhere, unless it is lower than the current one.
    pub fn raise_to(&self, total: u64) {
        self.0.inner().fetch_max(total, Ordering::Relaxed);
    }
}

impl Deref for Counter {
    type Target = counter::Counter;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl Series for Counter {
    fn at(key: SeriesKey) -> Self {
        Self(key.create(Metrics::counters))
    }
}

/// A value that rises and falls.
#[derive(Clone, Debug, Default)]
pub struct Gauge(gauge::Gauge);

impl Gauge {
    /// Sets the value, or the largest possible one if it does not fit.
    pub fn set(&self, value: impl TryInto<i64>) {
        self.0.set(value.try_into().unwrap_or(i64::MAX));
    }
}

impl Deref for Gauge {
    type Target = gauge::Gauge;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl Series for Gauge {
    const IS_GAUGE: bool = true;

    fn at(key: SeriesKey) -> Self {
        Self(key.create(Metrics::gauges))
    }
}

impl Series for Histogram {
    fn at(key: SeriesKey) -> Self {
        key.create(Metrics::seconds)
    }
}

/// A gauge whose series exists only while it has a value.
#[derive(Clone, Debug)]
pub struct OptionalGauge(SeriesKey);

impl OptionalGauge {
    /// Sets the value, or removes the series.
    pub fn set(&self, value: Option<u64>) {
        match value {
            Some(value) => Gauge::at(self.0.clone()).set(value),
            None => self.0.remove(),
        }
    }
}

impl Series for OptionalGauge {
    const IS_GAUGE: bool = true;

    fn at(key: SeriesKey) -> Self {
        Self(key)
    }
}

/// The series of a metric that differ in their last label.
#[derive(Clone, Debug)]
pub struct ByLabel<S>(SeriesKey, PhantomData<S>);

impl<S: Series> ByLabel<S> {
    /// Returns the series whose last label has this value, at zero if it is new.
    pub fn with(&self, value: &str) -> S {
        let mut key = self.0.clone();
        key.labels.push((key.metric.open_label, value.to_owned()));
        S::at(key)
    }
}

impl<S> Series for ByLabel<S> {
    fn at(key: SeriesKey) -> Self {
        Self(key, PhantomData)
    }
}
