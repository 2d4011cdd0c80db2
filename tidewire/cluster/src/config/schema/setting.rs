//! [`SettingSchema`]: the name, value kind and description of one setting.

use super::ValueKind;
use super::setting_type::SettingType;
use crate::config::bounds::{Bounds, Quantity};

/// Everything that is needed to check one key of a file and to print it in the example.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SettingSchema {
    pub(crate) name: &'static str,
    pub(crate) kind: ValueKind,
    pub(crate) required: bool,
    /// The doc comment of the setting.
    pub(in crate::config) doc: &'static str,
    /// The bounds, for the manual.
    #[cfg(test)]
    pub(in crate::config) range: Option<&'static str>,
    /// The setting that this one follows in the example, if that differs from the order of the fields.
    pub(super) previous: Option<&'static str>,
}

impl SettingSchema {
    /// An optional setting that is stored in a field of type `T`.
    pub(in crate::config) fn of<T: SettingType>(name: &'static str, doc: &'static str) -> Self {
        Self { doc, ..Self::of_plugin(name, T::kind()) }
    }

    /// A setting of a plugin, which has its own documentation.
    pub(super) fn of_plugin(name: &'static str, kind: ValueKind) -> Self {
        Self {
            name,
            kind,
            required: false,
            doc: "",
            #[cfg(test)]
            range: None,
            previous: None,
        }
    }

    pub(crate) fn required(self) -> Self {
        Self { required: true, ..self }
    }

    /// Narrows the range of a count, so that a number which does not fit its field is reported with its line.
    /// The bounds of sizes and durations are checked after parsing.
    pub(in crate::config) fn bounded<T: Quantity>(self, bounds: &Bounds<T>) -> Self {
        let ValueKind::Count { min, max } = self.kind else {
            return Self {
                #[cfg(test)]
                range: Some(bounds.in_words().leak()),
                ..self
            };
        };
        let (min, max) =
            (bounds.min.as_count().unwrap_or(min), bounds.max.and_then(T::as_count).unwrap_or(max));
        Self { kind: ValueKind::Count { min, max }, ..self }
    }

    pub(crate) fn listed_after(self, previous: &'static str) -> Self {
        Self { previous: Some(previous), ..self }
    }

    /// The text for the example, which also says whether the setting is required.
    pub(crate) fn description(&self) -> String {
        if self.required { format!("Required: {}", self.meaning()) } else { self.summary() }
    }

    /// The summary with a lowercase first letter, to follow a colon.
    pub(crate) fn meaning(&self) -> String {
        let mut summary = self.summary();
        if let Some(first) = summary.get_mut(..1) {
            first.make_ascii_lowercase();
        }
        summary
    }

    /// The first paragraph of the doc comment, on one line.
    fn summary(&self) -> String {
        self.doc.lines().map(str::trim).take_while(|line| !line.is_empty()).collect::<Vec<_>>().join(" ")
    }
}

/// Moves each setting that is declared with `#[listed_after]` to its place.
pub(super) fn in_example_order(settings: Vec<SettingSchema>) -> Vec<SettingSchema> {
    let (mut ordered, moved): (Vec<_>, Vec<_>) =
        settings.into_iter().partition(|setting| setting.previous.is_none());
    for setting in moved {
        let previous = ordered.iter().position(|other| Some(other.name) == setting.previous);
        ordered.insert(previous.expect("`listed_after` names a setting of the same section") + 1, setting);
    }
    ordered
}
