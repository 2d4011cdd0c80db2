//! [`PostgresSourceConfig`]: the settings of the PostgreSQL source.

use std::path::PathBuf;
use std::time::Duration;

use serde::Deserialize;
use tidewire_connectors_base::settings::bounds::seconds;
use tidewire_connectors_base::{InvalidSettings, settings};
use tidewire_core::units::HumanDuration;

use crate::ConnectionSettings;
use crate::names::check_identifier;

/// The form in which a source passes its tables on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum PostgresSourceMode {
    /// Store each row as a key of the tree.
    #[default]
    Rows,
    /// Send each change to one sink with the same mode, and store no rows.
    Changes,
}

/// Where a new source of change events starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(try_from = "serde_json::Value")]
#[non_exhaustive]
pub enum FirstCopy {
    /// `true`: create the slot, and copy the tables.
    #[default]
    Copy,
    /// `"skip"`: create the slot, and copy nothing.
    Skip,
    /// `false`: continue from an existing slot, and copy nothing.
    ExistingSlot,
}

impl TryFrom<serde_json::Value> for FirstCopy {
    type Error = &'static str;

    fn try_from(value: serde_json::Value) -> Result<Self, Self::Error> {
        match value.as_bool() {
            Some(true) => Ok(Self::Copy),
            Some(false) => Ok(Self::ExistingSlot),
            None if value == "skip" => Ok(Self::Skip),
            None => Err("expected true, false or \"skip\""),
        }
    }
}

/// What a source does with a row that one transaction inserts and deletes, as in an outbox table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum OnTransientRow {
    /// Store the row with the rest of its transaction, and delete it in the next batch.
    #[default]
    Auto,
    /// Like `Auto`, but treat every table as one of events, and report any deleted row that a copy has missed.
    Deliver,
    /// Store only the delete.
    Skip,
}

/// What a source does when a migration has changed rows without sending them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum OnMigration {
    /// Make health report the table until an operator runs `sources resync`.
    Report,
    /// Compare the table with the tree, and write the rows that differ.
    Resync,
    /// Like [`Resync`](Self::Resync), but health also reports the table until it has been compared.
    #[default]
    Auto,
}

/// What a source does with a row that is too large for the tree.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum OnLargeRow {
    /// Halt and name the row.
    #[default]
    Halt,
    /// Keep what the tree has for the row, and make health report its table.
    Skip,
}

settings! {
    /// The settings of a [`PostgresSource`](super::PostgresSource).
    ///
    /// Later versions may add fields, so create it with [`new`](Self::new).
    #[derive(Clone, Debug, PartialEq, Eq)]
    #[serde(deny_unknown_fields)]
    pub struct PostgresSourceConfig {
        #[required]
        /// The database, as `postgres://USER@HOST:PORT/DATABASE`.
        pub url: String,
        #[required]
        /// The publication that lists the tables to read. It must exist.
        pub publication: String,
        #[required]
        /// The replication slot. The source creates it if necessary, and nothing else may use it.
        pub slot: String,
        /// A file that contains the user's password. It is read for each connection.
        pub password_file: Option<PathBuf> = None,
        /// The certificates to trust instead of the system's authorities.
        pub ca_file: Option<PathBuf> = None,
        /// "rows" (default) stores each row in the tree. "changes" only passes change events to one sink.
        pub mode: PostgresSourceMode = PostgresSourceMode::default(),
        /// With mode = "changes", true (default) copies the tables, "skip" only creates the slot, and false continues from an existing one.
        pub first_copy: FirstCopy = FirstCopy::default(),
        /// Text to put in front of every key. Empty by default.
        pub key_prefix: String = String::new(),
        /// For rows that one transaction inserts and deletes: "auto" (default) delivers them, "deliver" also reports every row that a copy misses, and "skip" does neither.
        pub on_transient_row: OnTransientRow = OnTransientRow::default(),
        /// After a migration that changes existing rows: "auto" (default), "report" or "resync".
        pub on_migration: OnMigration = OnMigration::default(),
        /// For rows that are too large for the tree: "halt" (default) or "skip".
        pub on_large_row: OnLargeRow = OnLargeRow::default(),
        /// How long the server may stay silent before the source reconnects. The default is 30 seconds.
        pub timeout: HumanDuration = seconds(30),
    }
}

impl PostgresSourceConfig {
    /// Creates the default settings for reading `publication` through `slot`.
    pub fn new(url: impl Into<String>, publication: impl Into<String>, slot: impl Into<String>) -> Self {
        Self::with_defaults(url.into(), publication.into(), slot.into())
    }

    /// Validates the settings and returns them unchanged. This does not read files or open connections.
    ///
    /// # Errors
    /// Returns one problem for each invalid setting.
    pub fn validate(self) -> Result<Self, InvalidSettings> {
        let mut problems = Vec::new();
        problems.extend(self.connection().parse_url().err().map(|message| ("url", message)));
        if let Err(message) = check_identifier(&self.publication) {
            problems.push(("publication", message));
        }
        let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
        if !(1..=63).contains(&self.slot.len()) || !self.slot.bytes().all(is_allowed) {
            let message =
                format!("{:?} must have 1 to 63 lowercase letters, digits or underscores", self.slot);
            problems.push(("slot", message));
        }
        if self.key_prefix.contains(char::is_control) {
            problems.push(("key_prefix", "must not contain control characters".to_owned()));
        }
        if !(Duration::from_secs(3)..=Duration::from_mins(10)).contains(&self.timeout.get()) {
            problems.push(("timeout", format!("{} is out of range; allowed: 3s to 10m", self.timeout)));
        }
        if self.mode == PostgresSourceMode::Changes {
            let for_rows = [
                ("key_prefix", !self.key_prefix.is_empty(), "stores no keys"),
                (
                    "on_transient_row",
                    self.on_transient_row != OnTransientRow::default(),
                    "sends every change",
                ),
                ("on_migration", self.on_migration != OnMigration::default(), "compares no tables"),
                ("on_large_row", self.on_large_row != OnLargeRow::default(), "skips no change"),
            ];
            for (key, _, reason) in for_rows.into_iter().filter(|(_, is_set, _)| *is_set) {
                problems
                    .push((key, format!("does not apply to mode = \"changes\", which {reason}; remove it")));
            }
        } else if self.first_copy != FirstCopy::Copy {
            problems.push(("first_copy", "applies only to mode = \"changes\"".to_owned()));
        }
        InvalidSettings::unless_empty(
            problems.into_iter().map(|(key, text)| (key.to_owned(), text)).collect(),
        )?;
        Ok(self)
    }

    pub(super) fn connection(&self) -> ConnectionSettings<'_> {
        ConnectionSettings {
            url: &self.url,
            password_file: self.password_file.as_deref(),
            ca_file: self.ca_file.as_deref(),
            timeout: self.timeout.get(),
        }
    }
}
