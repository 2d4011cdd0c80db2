//! [`KeyFamily`]: the metadata keys of one pattern, and the rules that deletions, backups and starts apply to them.

use std::collections::BTreeSet;
use std::fmt::Display;

use super::contract::{MetaChange, MetaStore};
use super::keys::FAMILIES;
use crate::error::MetaError;
use crate::id::{SinkName, TreeName};

/// What a key is removed with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    Tree,
    /// The sink, or its tree.
    Sink,
    /// The peer. These are the keys of mailboxes, which remove everything under their prefix.
    Peer,
    /// Only the code that writes the key removes it.
    Never,
}

/// When a backup reads a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum BackupRule {
    /// Before the logs are copied, so that no position is past the end of its log.
    BeforeLog,
    /// While its tree is copied, so that it matches the tree's files.
    WithTree,
    /// After the logs are copied, so that it covers all their records.
    AfterLog,
    /// Never, because it would be wrong on a restored site.
    Omit,
}

impl BackupRule {
    /// Returns the rule for `key`. Keys that only a newer release knows are backed up too.
    pub fn of(key: &str) -> Self {
        KeyFamily::find(key).map_or(Self::AfterLog, |family| family.backup)
    }
}

/// What happens to a value that cannot be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DamageRule {
    /// Whatever needs the value fails.
    Refuse,
    /// The site continues without the value, and health says so.
    Report,
    /// The site continues with a default.
    Reset,
    /// The value is never decoded.
    Opaque,
}

/// The metadata keys that match one pattern, such as `losses/{tree}`.
#[derive(Debug)]
pub struct KeyFamily {
    pub(super) pattern: &'static str,
    pub(super) removed_with: Scope,
    pub(super) backup: BackupRule,
    pub(super) damage: DamageRule,
}

impl KeyFamily {
    /// Returns the family of `key`, or `None` if it is not declared.
    pub fn find(key: &str) -> Option<&'static Self> {
        FAMILIES.iter().find(|family| family.contains(key))
    }

    /// Returns whether `key` matches the pattern.
    pub fn contains(&self, key: &str) -> bool {
        let mut parts = key.split('/');
        let starts_alike = self.pattern.split('/').all(|expected| match parts.next() {
            Some(_) if expected.ends_with("...}") => true,
            Some(part) if expected.starts_with('{') => !part.is_empty(),
            part => part == Some(expected),
        });
        starts_alike && (parts.next().is_none() || self.pattern.ends_with("...}"))
    }

    /// Returns the only key of a family without placeholders.
    pub const fn key(&self) -> &'static str {
        self.pattern
    }

    /// Returns the text before the first placeholder.
    pub fn prefix(&self) -> &'static str {
        self.pattern.split('{').next().unwrap_or_default()
    }

    /// Returns the key for `name`. If the pattern has more placeholders, the result is the prefix of all such keys.
    pub fn of(&self, name: impl Display) -> String {
        self.fill(&[&name])
    }

    /// Like [`of`](Self::of), but fills in two placeholders.
    pub fn of_pair(&self, tree: impl Display, name: impl Display) -> String {
        self.fill(&[&tree, &name])
    }

    fn fill(&self, names: &[&dyn Display]) -> String {
        // The texts after the placeholders: "/" and "/doubts" for `owner/{tree}/{sink}/doubts`.
        let texts = self.pattern.split(['{', '}']).step_by(2).skip(1);
        names
            .iter()
            .zip(texts)
            .fold(self.prefix().to_owned(), |key, (name, text)| format!("{key}{name}{text}"))
    }

    /// Returns the changes that remove the keys of one sink, or without `sink` those of the tree and all its sinks.
    ///
    /// # Errors
    /// Fails if the metadata store cannot be read.
    pub async fn removals(
        meta: &dyn MetaStore,
        tree: &TreeName,
        sink: Option<&SinkName>,
    ) -> Result<Vec<MetaChange>, MetaError> {
        let key_or_prefix = |family: &Self| match (family.removed_with, sink) {
            (Scope::Tree | Scope::Sink, None) => Some(family.of(tree)),
            (Scope::Sink, Some(sink)) => Some(family.of_pair(tree, sink)),
            _ => None,
        };
        let all: BTreeSet<String> = FAMILIES.iter().filter_map(key_or_prefix).collect();
        let (prefixes, mut keys): (BTreeSet<_>, _) = all.into_iter().partition(|key| key.ends_with('/'));
        for prefix in prefixes {
            keys.extend(meta.list(&prefix).await?.into_iter().map(|(key, _)| key));
        }
        Ok(keys.into_iter().map(MetaChange::delete).collect())
    }
}
