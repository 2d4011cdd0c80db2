//! [`PostgresSinkConfig`]: the settings of the PostgreSQL sink, and their validation.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::path::PathBuf;
use std::time::Duration;

use futures::future::BoxFuture;
use tidewire_connectors_base::format::{
    ColumnType, Columns, FormatName, FormatSettings, OnNewColumn, TableRules,
};
use tidewire_connectors_base::settings::bounds::seconds;
use tidewire_connectors_base::{InvalidSettings, format_option, settings};
use tidewire_core::error::SinkError;
use tidewire_core::units::HumanDuration;
use tokio_postgres::Client;

use super::errors::{failed, misconfigured};
use crate::names::check_identifier;
use crate::{Connection, ConnectionSettings, Connector, TableName};

/// The column that holds the whole value, unless its fields have columns of their own.
pub(super) const VALUE_COLUMN: &str = "value";
/// The optional column that holds a value if it is not text.
pub(super) const BINARY_VALUE_COLUMN: &str = "value_bytes";

const KEY_COLUMN: &str = "key";
const VERSION_COLUMN: &str = "version";

settings! {
    /// The settings of a [`PostgresSink`](super::PostgresSink).
    #[derive(Clone, Debug, PartialEq, Eq)]
    #[serde(deny_unknown_fields)]
    #[non_exhaustive]
    pub struct PostgresSinkConfig {
        #[required]
        /// The database, as `postgres://USER@HOST:PORT/DATABASE`, without a password.
        pub url: String,
        /// The table, as `TABLE` or `SCHEMA.TABLE`. It is created if it is missing. Required, unless `source` is set.
        pub table: String = String::new(),
        /// Instead of `table`: the name of a PostgreSQL source of the tree. The sink then writes all of its tables, in
        /// whole transactions.
        pub source: Option<String> = None,
        /// With `source`: whether the sink creates missing tables and adds missing columns. Defaults to `true`.
        pub create_tables: bool = true,
        /// The file with the password. It is read for each new connection.
        pub password_file: Option<PathBuf> = None,
        /// A PEM file with the CA certificates for verifying the server. Defaults to the CAs of the system.
        pub ca_file: Option<PathBuf> = None,
        /// The column for the key. Defaults to `key`.
        pub key_column: String = KEY_COLUMN.to_owned(),
        /// The column for the timestamp of the key's version. Defaults to `version`.
        pub version_column: String = VERSION_COLUMN.to_owned(),
        /// The fields of JSON values that become columns. By default, the whole value is one column.
        pub columns: BTreeMap<String, ColumnType> = BTreeMap::new(),
        /// Whether to fill every column of an existing table from the JSON field with the same name.
        pub match_columns: bool = false,
        #[doc = format_option!(exclude_fields)]
        pub exclude_fields: Vec<String> = Vec::new(),
        #[doc = format_option!(mask_fields)]
        pub mask_fields: Vec<String> = Vec::new(),
        #[doc = format_option!(tables)]
        pub tables: BTreeMap<String, TableRules> = BTreeMap::new(),
        #[doc = format_option!(on_new_column)]
        pub on_new_column: OnNewColumn = OnNewColumn::default(),
        /// The table in which sinks store their positions. Defaults to `tidewire_sinks` in the schema of `table`.
        pub progress_table: Option<String> = None,
        /// Whether each transaction names the tree in a logical message, by which a PostgreSQL source recognizes a
        /// loop. Defaults to `true`.
        pub mark_transactions: bool = true,
        /// The time limit for a statement, from 1 second to 10 minutes. Defaults to 30 seconds. A large statement
        /// gets one more second for every 256 KiB.
        pub timeout: HumanDuration = seconds(30),
    }
}

impl PostgresSinkConfig {
    /// Creates the default settings for a server and a table.
    pub fn new(url: impl Into<String>, table: impl Into<String>) -> Self {
        Self { table: table.into(), ..Self::with_defaults(url.into()) }
    }

    /// Creates the default settings for writing all tables of a PostgreSQL source to a server.
    pub fn for_source(url: impl Into<String>, source: impl Into<String>) -> Self {
        Self { source: Some(source.into()), ..Self::new(url, "") }
    }

    /// Returns whether `url` names a Unix socket, where the server may trust the operating system's user.
    pub fn uses_unix_socket(&self) -> bool {
        let is_socket = |host: &_| matches!(host, tokio_postgres::config::Host::Unix(_));
        self.connection().parse_url().is_ok_and(|url| url.get_hosts().iter().any(is_socket))
    }

    /// Opens a connection with these settings, for benchmarks and tests.
    ///
    /// # Errors
    /// Fails if the server is unreachable or refuses the login.
    pub async fn connect(&self) -> Result<impl Deref<Target = Client> + use<>, SinkError> {
        self.open_connection().await
    }

    /// The future is boxed so that the login is not compiled again in a crate that awaits [`connect`](Self::connect).
    #[inline(never)]
    pub(super) fn open_connection(&self) -> BoxFuture<'_, Result<Connection, SinkError>> {
        Box::pin(async {
            Connector::new(self.connection()).map_err(misconfigured)?.connect().await.map_err(failed)
        })
    }

    fn connection(&self) -> ConnectionSettings<'_> {
        ConnectionSettings {
            url: &self.url,
            password_file: self.password_file.as_deref(),
            ca_file: self.ca_file.as_deref(),
            timeout: self.timeout.get(),
        }
    }

    pub(super) fn format(&self) -> FormatSettings {
        FormatSettings {
            columns: self.columns.clone(),
            exclude_fields: self.exclude_fields.clone(),
            mask_fields: self.mask_fields.clone(),
            tables: self.tables.clone(),
            on_new_column: self.on_new_column,
            ..FormatSettings::new(FormatName::Flat)
        }
    }

    /// Validates the settings, without reading files or opening connections.
    pub(super) fn validate(&self) -> Result<(), InvalidSettings> {
        let mut problems = self.format().problems();
        if problems.is_empty() {
            problems.extend(self.column_problems());
        }
        problems.extend(self.connection().parse_url().err().map(|message| ("url", message)));
        let table = TableName::parse(&self.table);
        match self.progress_table.as_deref().map(TableName::parse) {
            Some(Err(message)) => problems.push(("progress_table", message)),
            Some(progress) if progress == table => {
                problems.push(("progress_table", "must differ from table".to_owned()));
            }
            _ => {}
        }
        match &self.source {
            Some(source) => problems.extend(self.source_problems(source)),
            None if self.table.is_empty() => {
                problems.push((
                    "table",
                    "is missing; set it, or set source to write a whole database".to_owned(),
                ));
            }
            None => problems.extend(table.err().map(|message| ("table", message))),
        }
        if self.source.is_none() && !self.create_tables {
            problems.push(("create_tables", "applies only to a sink with source; remove it".to_owned()));
        }
        if self.match_columns && !self.columns.is_empty() {
            problems
                .push(("match_columns", "cannot be combined with columns; remove one of them".to_owned()));
        }
        if !(Duration::from_secs(1)..=Duration::from_secs(600)).contains(&self.timeout.get()) {
            problems.push(("timeout", format!("is {}, but must be from 1s to 10m", self.timeout)));
        }
        InvalidSettings::unless_empty(
            problems.into_iter().map(|(key, message)| (key.into(), message)).collect(),
        )
    }

    fn source_problems(&self, source: &str) -> Vec<(&'static str, String)> {
        let settings = [
            ("table", !self.table.is_empty()),
            ("columns", !self.columns.is_empty()),
            ("match_columns", self.match_columns),
            ("key_column", self.key_column != KEY_COLUMN),
            ("version_column", self.version_column != VERSION_COLUMN),
        ];
        let message = "cannot be combined with source, which determines the tables and columns; remove it";
        let conflicts =
            settings.into_iter().filter(|(_, is_set)| *is_set).map(|(key, _)| (key, message.to_owned()));
        conflicts
            .chain(source.is_empty().then(|| ("source", "must be the name of a source".to_owned())))
            .collect()
    }

    fn column_problems(&self) -> Vec<(&'static str, String)> {
        let columns = Columns::new(&self.columns);
        let mut names: Vec<(&'static str, &str)> = Vec::new();
        if columns.is_empty() && !self.match_columns {
            names.extend([("columns", VALUE_COLUMN), ("columns", BINARY_VALUE_COLUMN)]);
        }
        names.extend([("key_column", self.key_column.as_str()), ("version_column", &self.version_column)]);
        names.extend(columns.iter().map(|column| ("columns", column.name.as_str())));
        let problem = |(index, &(key, name)): (usize, &(&'static str, &str))| {
            if names[..index].iter().any(|(_, earlier)| *earlier == name) {
                let advice = "set key_column or version_column to another name";
                return Some((key, format!("two columns have the name {name:?}; {advice}")));
            }
            check_identifier(name).err().map(|message| (key, message))
        };
        names.iter().enumerate().filter_map(problem).collect()
    }
}
