//! [`Options`]: the options that are not translated yet. Reading one removes it, and refuses it if its value is wrong.

use super::files::Properties;
use super::release::Release;
use super::report::{Report, shown_name};

/// Marks the worker's options. No option of a connector has a space in its name.
pub(super) const WORKER: &str = "worker ";

pub(super) struct Options {
    pub(super) release: Release,
    pub(super) report: Report,
    values: Properties,
}

impl Options {
    pub(super) fn new(release: Release, connector: Properties, worker: Properties) -> Self {
        let own = connector.into_iter().filter(|(name, _)| !name.starts_with(WORKER));
        let worker = worker.into_iter().map(|(name, value)| (format!("{WORKER}{name}"), value));
        let values = own.chain(worker).map(|(name, value)| (name, value.trim().to_owned())).collect();
        Self { release, report: Report::default(), values }
    }

    /// Returns whether an option has a value, and keeps it.
    pub(super) fn has(&self, name: &str) -> bool {
        self.values.get(name).is_some_and(|value| !value.is_empty())
    }

    /// Returns a value as it is, and keeps it.
    pub(super) fn peek(&self, name: &str) -> &str {
        self.values.get(name).map_or("", String::as_str)
    }

    /// Returns the names that start with `prefix` and have a value.
    pub(super) fn names(&self, prefix: &str) -> Vec<String> {
        self.values.keys().filter(|name| name.starts_with(prefix) && self.has(name)).cloned().collect()
    }

    /// Takes a value as it is, even if it is empty or has placeholders.
    pub(super) fn take_raw(&mut self, name: &str) -> Option<String> {
        self.values.remove(name)
    }

    /// Moves a value to another option, whose own value it replaces.
    pub(super) fn rename(&mut self, from: &str, to: String) {
        if let Some(value) = self.take_raw(from).filter(|value| !value.is_empty()) {
            self.values.insert(to, value);
        }
    }

    pub(super) fn discard(&mut self, prefix: &str) {
        self.values.retain(|name, _| !name.starts_with(prefix));
    }

    /// Takes a value that may be printed. An empty one counts as missing.
    pub(super) fn take(&mut self, name: &str) -> Option<String> {
        let value = self.take_raw(name).filter(|value| !value.is_empty())?;
        self.printable(name, &value)
    }

    /// Returns `value`, which is from the option `name`, on one line.
    pub(super) fn printable(&mut self, name: &str, value: &str) -> Option<String> {
        let value = value.replace(['\n', '\r', '\t'], " ");
        if value.contains("${") || value.contains("{{") {
            self.refuse(
                name,
                "has a placeholder, which this command cannot resolve. Replace it with its value.",
            );
        } else if value.contains(char::is_control) {
            self.refuse(name, "contains a control character.");
        } else {
            return Some(value);
        }
        None
    }

    pub(super) fn take_required(&mut self, name: &str) -> String {
        self.take(name).unwrap_or_else(|| {
            self.refuse(name, "is required, but missing.");
            String::new()
        })
    }

    pub(super) fn take_list(&mut self, name: &str) -> Vec<String> {
        let list = self.take(name).unwrap_or_default();
        list.split(',').map(str::trim).filter(|item| !item.is_empty()).map(str::to_owned).collect()
    }

    /// Takes a value that must be one of `allowed`, in any case.
    pub(super) fn take_choice(&mut self, name: &str, allowed: &[&'static str]) -> Option<&'static str> {
        let value = self.take(name)?;
        let choice = allowed.iter().find(|choice| choice.eq_ignore_ascii_case(&value));
        if choice.is_none() {
            self.refuse(name, format!("Tidewire supports only {}.", allowed.join(" or ")));
        }
        choice.copied()
    }

    pub(super) fn take_flag(&mut self, name: &str) -> Option<bool> {
        self.take_choice(name, &["true", "false"]).map(|value| value == "true")
    }

    /// Refuses an option that has a value.
    pub(super) fn forbid(&mut self, name: &str, reason: &str) {
        if self.take_raw(name).is_some_and(|value| !value.is_empty()) {
            self.refuse(name, reason);
        }
    }

    pub(super) fn refuse(&mut self, name: &str, reason: impl Into<String>) {
        match name.strip_prefix(WORKER) {
            Some(name) => self.report.refuse(name, format!("(in the worker's file) {}", reason.into())),
            None => self.report.refuse(name, reason),
        }
    }

    /// Drops an option that this release does not know, with a warning.
    pub(super) fn ignore_in_release(&mut self, name: &str) {
        if self.take_raw(name).is_some() {
            self.report.warn(format!(
                "{} ignores {}, so it is not translated.",
                self.release,
                shown_name(name)
            ));
        }
    }

    /// Returns the name to read for an option that has two. `new` came with the release `since`, and `old` ended with 2.0.
    ///
    /// A name that the release ignores still shows what its author wanted, and `--release` may be a guess.
    pub(super) fn current_name(
        &mut self,
        new: &'static str,
        old: &'static str,
        since: Release,
    ) -> &'static str {
        let name = if self.has(old) && (!self.has(new) || self.release < since) { old } else { new };
        self.take_raw(if name == old { new } else { old });
        let is_ignored = if name == old { self.release >= Release(2, 0) } else { self.release < since };
        if is_ignored && self.has(name) {
            self.report.warn(format!(
                "{name} is translated, although {} ignores it. Check that the result matches what the connector sends.",
                self.release
            ));
        }
        name
    }
}
