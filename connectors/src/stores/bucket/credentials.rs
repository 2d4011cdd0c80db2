//! Reads a bucket's static credentials from a file or from the environment. No message contains a secret.

use std::fmt;
use std::path::{Path, PathBuf};

use crate::stores::config::{StoreConfig, StoreType};
use crate::text_file;

/// Named secrets. Displays as the place that they come from.
pub(super) enum Secrets {
    /// A file of `NAME=value` lines, and its text.
    File(PathBuf, String),
    Environment,
}

impl fmt::Display for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path, _) => write!(f, "credentials_file {}", path.display()),
            Self::Environment => f.write_str("the environment"),
        }
    }
}

impl Secrets {
    pub(super) fn read(config: &StoreConfig) -> Result<Self, String> {
        match &config.credentials_file {
            Some(path) => Ok(Self::File(path.clone(), read_file(path)?)),
            None => Ok(Self::Environment),
        }
    }

    /// Returns a secret unless it is missing or empty. Names in a file may have any case.
    pub(super) fn get(&self, name: &str) -> Result<Option<String>, String> {
        let value = match self {
            Self::Environment => std::env::var(name).ok().map(|value| value.trim().to_owned()),
            Self::File(_, text) => {
                let lines =
                    text.lines().filter_map(|line| line.trim().trim_start_matches("export ").split_once('='));
                let mut values = lines.filter(|(key, _)| key.trim().eq_ignore_ascii_case(name));
                let value = values.next().map(|(_, value)| value.trim().trim_matches(['"', '\'']).to_owned());
                if values.next().is_some() {
                    return Err(format!("{self} sets {name} more than once; keep only one profile in it"));
                }
                value
            }
        };
        // Secrets go into headers, and the client library panics if a header is invalid.
        if value.as_ref().is_some_and(|value| !value.bytes().all(|byte| matches!(byte, b' '..=b'~'))) {
            return Err(format!("{name} in {self} contains a character that is not printable ASCII"));
        }
        Ok(value.filter(|value| !value.is_empty()))
    }

    pub(super) fn require(&self, name: &str) -> Result<String, String> {
        self.get(name)?.ok_or_else(|| format!("{self} does not set {name}; add {name}=VALUE to it"))
    }
}

/// Whether the credentials include a session token or a shared access signature.
pub(in crate::stores) fn has_token(config: &StoreConfig) -> bool {
    let name = if config.kind == StoreType::Azure { "AZURE_STORAGE_SAS_TOKEN" } else { "AWS_SESSION_TOKEN" };
    Secrets::read(config).and_then(|secrets| secrets.get(name)).is_ok_and(|token| token.is_some())
}

/// Returns the JSON key of a Google service account.
pub(super) fn service_account_key(config: &StoreConfig) -> Result<String, String> {
    let path = match &config.credentials_file {
        Some(path) => path.clone(),
        None => Secrets::Environment.require("GOOGLE_APPLICATION_CREDENTIALS")?.into(),
    };
    let text = read_file(&path)?;
    let key: serde_json::Value = serde_json::from_str(&text).unwrap_or_default();
    if ["private_key", "private_key_id", "client_email"].iter().all(|field| key[field].is_string()) {
        return Ok(text);
    }
    Err(format!(
        "{} is not the JSON key of a service account; create one with `gcloud iam service-accounts keys create`",
        path.display()
    ))
}

fn read_file(path: &Path) -> Result<String, String> {
    text_file::read(path)
        .map_err(|error| format!("cannot read the credentials in {}: {error}", path.display()))
}
