//! [`SettingSchema`]: the name, value kind and description of one setting.

use serde::de::DeserializeOwned;
use tidewire_connectors::settings::{DeclaredSettings, SettingDeclaration, SettingVisitor};

use super::ValueKind;
use super::kind_probe::kind_of;

/// Everything that is needed to check one key of a file and to print it in the example.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SettingSchema {
    pub(crate) name: &'static str,
    pub(crate) kind: ValueKind,
    pub(crate) required: bool,
    /// What to do instead, if the setting is a list that must not be empty.
    pub(in crate::config) empty_list_advice: Option<&'static str>,
    /// The doc comment of the setting.
    pub(in crate::config) doc: &'static str,
    /// The bounds, for the manual.
    #[cfg(test)]
    pub(in crate::config) range: Option<&'static str>,
    /// The setting that this one follows in the example, if that differs from the order of the fields.
    pub(super) previous: Option<&'static str>,
}

impl SettingSchema {
    /// A setting of a plugin, which has its own documentation.
    pub(super) fn of_plugin(name: &'static str, kind: ValueKind) -> Self {
        Self {
            name,
            kind,
            required: false,
            empty_list_advice: None,
            doc: "",
            #[cfg(test)]
            range: None,
            previous: None,
        }
    }

    fn declared(setting: SettingDeclaration, kind: ValueKind) -> Self {
        let kind = match (kind, setting.count) {
            // A number that does not fit is reported with its line. Sizes and durations are checked after parsing.
            (ValueKind::Count { min, max }, (least, most)) => {
                ValueKind::Count { min: least.unwrap_or(min), max: most.unwrap_or(max) }
            }
            _ => setting.choices.map_or(kind, ValueKind::Choice),
        };
        Self {
            name: setting.name,
            kind,
            required: setting.is_required,
            empty_list_advice: setting.empty_list_advice,
            doc: setting.doc,
            #[cfg(test)]
            range: setting.range.map(|range| &*range.leak()),
            previous: setting.previous,
        }
    }

    /// Checks a value from a file, a variable or a command. Stored settings are not checked, so an empty list that an
    /// earlier release has stored still means the default.
    pub(crate) fn check(&self, value: &toml::Value) -> Result<(), String> {
        match self.empty_list_advice {
            Some(advice) if value.as_array().is_some_and(Vec::is_empty) => Err(format!(
                "an empty list is not allowed; {advice}; for no limit, leave the key out, or on the command line \
                 write {}= without a value",
                self.name
            )),
            _ => self.kind.check(value),
        }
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

#[derive(Default)]
struct SchemaList(Vec<SettingSchema>);

impl SettingVisitor for SchemaList {
    fn visit<T: DeserializeOwned + 'static>(&mut self, setting: SettingDeclaration) {
        self.0.push(SettingSchema::declared(setting, kind_of::<T>()));
    }
}

/// Returns the settings of a struct in the order of the example.
pub(super) fn settings_of<S: DeclaredSettings>() -> Vec<SettingSchema> {
    let SchemaList(settings) = S::declare();
    let (mut ordered, moved): (Vec<_>, Vec<_>) =
        settings.into_iter().partition(|setting| setting.previous.is_none());
    for setting in moved {
        let previous = ordered.iter().position(|other| Some(other.name) == setting.previous);
        ordered.insert(previous.expect("`listed_after` names a setting of the same section") + 1, setting);
    }
    ordered
}
