//! [`Settings`]: the server settings that a connector relies on, and the two ways to apply them.
//!
//! Behind a pooler, a session outlives its client and serves other programs, so nothing here uses a plain `SET`. The
//! settings are either a part of the login, or repeated with `SET LOCAL` in each transaction.

use std::fmt::Write as _;

use postgres_protocol::escape::escape_literal;
use tokio_postgres::Client;
use tokio_postgres::types::Type;

/// The name and the value of a setting.
pub(crate) type Setting = (&'static str, String);

/// These apply to every connector, whatever the server, the database or the role has set.
const COMMON: [(&str, &str); 5] = [
    // A commit must be durable, also on the synchronous standbys.
    ("synchronous_commit", "on"),
    // Only a warning reveals that a commit has stopped waiting for them.
    ("client_min_messages", "warning"),
    // Conditional writes rely on this level, which checks a condition again after waiting for another writer.
    ("default_transaction_isolation", "read committed"),
    // The connectors have time limits of their own, which allow for the size of a statement.
    ("statement_timeout", "0"),
    ("transaction_timeout", "0"),
];

const CURRENT: &str = "
    SELECT name, setting, source = 'client' FROM pg_catalog.pg_settings WHERE name = ANY ($1) OR name = 'application_name'";

/// The settings for one server.
pub(crate) struct Settings {
    values: Vec<Setting>,
    /// Whether the server has seen this client's login. A pooler logs in by itself, and sets the application name later.
    pub(crate) is_direct: bool,
    /// Whether all settings were a part of that login.
    pub(crate) are_applied: bool,
}

impl Settings {
    /// Adds the common settings to `wanted`, and leaves out those that this version of the server does not have.
    pub(crate) async fn resolve(client: &Client, wanted: &[Setting]) -> Result<Self, tokio_postgres::Error> {
        let common = COMMON.iter().filter(|(name, _)| wanted.iter().all(|(other, _)| other != name));
        let mut values: Vec<Setting> = common.map(|(name, value)| (*name, (*value).to_owned())).collect();
        values.extend_from_slice(wanted);
        let names: Vec<&str> = values.iter().map(|(name, _)| *name).collect();
        let rows = client.query_typed(CURRENT, &[(&names, Type::TEXT_ARRAY)]).await?;
        let find = |name: &str| rows.iter().find(|row| row.get::<_, &str>(0) == name);
        let is_from_login = |name: &str| find(name).is_some_and(|row| row.get(2));
        values.retain_mut(|(name, value)| {
            let Some(row) = find(name) else { return false };
            if *name == "synchronous_commit" && row.get::<_, &str>(1) == "remote_apply" {
                *value = row.get(1);
            }
            true
        });
        let is_direct = is_from_login("application_name");
        let are_applied = is_direct && values.iter().all(|(name, _)| is_from_login(name));
        Ok(Self { values, is_direct, are_applied })
    }

    /// Returns the settings as the `options` of a login.
    pub(crate) fn login_options(&self) -> String {
        let option = |(name, value): &Setting| format!("-c {name}={}", value.replace(' ', "\\ "));
        self.values.iter().map(option).collect::<Vec<_>>().join(" ")
    }

    /// Returns the statements that begin a transaction with the settings. They fail on a standby.
    pub(crate) fn begin_sql(&self) -> String {
        let mut sql = "BEGIN ISOLATION LEVEL READ COMMITTED, READ WRITE".to_owned();
        for (name, value) in &self.values {
            // Writing to a string cannot fail.
            _ = write!(sql, "; SET LOCAL {name} = {}", escape_literal(value));
        }
        sql
    }
}
