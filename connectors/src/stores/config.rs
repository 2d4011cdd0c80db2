//! [`StoreConfig`]: the settings of a store.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
#[cfg(feature = "postgres")]
use tidewire_connectors_postgres::ConnectionSettings;
use tidewire_core::units::HumanDuration;

/// The type of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum StoreType {
    /// Amazon S3, or a server with the same API.
    S3,
    /// Azure Blob Storage.
    Azure,
    /// Google Cloud Storage.
    Gcs,
    /// A table in PostgreSQL.
    Postgres,
    /// A directory, for processes on one machine.
    Dir,
}

impl fmt::Display for StoreType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::S3 => "s3",
            Self::Azure => "azure",
            Self::Gcs => "gcs",
            Self::Postgres => "postgres",
            Self::Dir => "dir",
        })
    }
}

/// Where the credentials for a bucket come from. There is no default, and no fallback from one source to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum CredentialSource {
    /// The file `credentials_file`.
    File,
    /// Environment variables.
    Environment,
    /// The identity that the cloud gives to the machine or pod. Only this source contacts hosts other than the store.
    Machine,
}

/// The settings of a store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct StoreConfig {
    /// The type of the store. Required.
    #[serde(rename = "type")]
    pub kind: StoreType,
    /// `s3://BUCKET/PREFIX`, `azure://ACCOUNT/CONTAINER/PREFIX`, `gs://BUCKET/PREFIX` or
    /// `postgres://USER@HOST:PORT/DATABASE`. The prefix is optional. Empty for a directory.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub url: String,
    /// The directory of a `dir` store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<PathBuf>,
    /// The `http` or `https` URL of a bucket's server. Defaults to the cloud's public endpoint.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// The region of an S3 bucket. Required unless `endpoint` is set, in which case it defaults to `us-east-1`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// Where the credentials come from. Required for a bucket.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credentials: Option<CredentialSource>,
    /// The file with a bucket's credentials. It is read again when the store rejects them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credentials_file: Option<PathBuf>,
    /// The HTTP proxy for a bucket: its URL, or `"environment"` for variables such as `HTTPS_PROXY`. By default,
    /// connections are direct.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proxy: Option<String>,
    /// The file with the PostgreSQL password. It is read for each new connection.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password_file: Option<PathBuf>,
    /// The PostgreSQL table, optionally with its schema. Defaults to `tidewire_objects`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub table: Option<String>,
    /// Whether to trust a PostgreSQL server with `fsync = off`, because its storage makes commits durable by itself.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_fsync_off: bool,
    /// A PEM file with the CA certificates for verifying the server. Defaults to the CAs of the system.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<PathBuf>,
    /// The time limit for a small request, from 1 second to 10 minutes. Defaults to 10 seconds. A large object gets
    /// one more second for every 256 KiB.
    #[serde(default = "default_timeout")]
    pub timeout: HumanDuration,
}

fn default_timeout() -> HumanDuration {
    Duration::from_secs(10).into()
}

impl StoreConfig {
    /// Creates the default settings for a type and a URL.
    pub fn new(kind: StoreType, url: impl Into<String>) -> Self {
        Self {
            kind,
            url: url.into(),
            path: None,
            endpoint: None,
            region: None,
            credentials: None,
            credentials_file: None,
            proxy: None,
            password_file: None,
            table: None,
            allow_fsync_off: false,
            ca_file: None,
            timeout: default_timeout(),
        }
    }

    #[cfg(feature = "postgres")]
    pub(super) fn postgres_connection(&self) -> ConnectionSettings<'_> {
        ConnectionSettings {
            url: &self.url,
            password_file: self.password_file.as_deref(),
            ca_file: self.ca_file.as_deref(),
            timeout: self.timeout.get(),
        }
    }
}
