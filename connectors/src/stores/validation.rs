//! The rules for a store's settings. No message repeats a URL, which might contain a secret.

use std::time::Duration;

use tidewire_site::store::validate_name;

use super::config::{CredentialSource, StoreConfig, StoreType};
use crate::InvalidSettings;
use crate::settings::urls::{is_plain_url, proxy_problem};

/// The parts of a bucket's URL.
#[cfg_attr(not(feature = "buckets"), expect(dead_code, reason = "only the clients read the parts"))]
pub(super) struct BucketUrl<'a> {
    /// The storage account on Azure, and empty elsewhere.
    pub(super) account: &'a str,
    pub(super) bucket: &'a str,
    /// The folder in the bucket, without slashes around it. May be empty.
    pub(super) folder: &'a str,
}

type Problems = Vec<(&'static str, String)>;

impl StoreConfig {
    /// Validates the settings, without reading files or opening connections.
    ///
    /// # Errors
    /// Returns one problem for each invalid setting.
    pub fn validate(&self) -> Result<(), InvalidSettings> {
        let mut problems = self.misplaced_settings();
        match self.kind {
            StoreType::S3 | StoreType::Azure | StoreType::Gcs => self.check_bucket(&mut problems),
            StoreType::Postgres => self.check_postgres(&mut problems),
            StoreType::Dir if self.path.as_ref().is_none_or(|path| path.as_os_str().is_empty()) => {
                problems.push(("path", "is required; set it to the store's directory".to_owned()));
            }
            StoreType::Dir => {}
        }
        if !(Duration::from_secs(1)..=Duration::from_secs(600)).contains(&self.timeout.get()) {
            problems.push(("timeout", format!("is {}, but must be from 1s to 10m", self.timeout)));
        }
        InvalidSettings::unless_empty(
            problems.into_iter().map(|(key, message)| (key.into(), message)).collect(),
        )
    }

    fn misplaced_settings(&self) -> Problems {
        let kind = self.kind;
        let (is_dir, is_postgres) = (kind == StoreType::Dir, kind == StoreType::Postgres);
        let is_bucket = !is_dir && !is_postgres;
        [
            ("url", !self.url.is_empty(), !is_dir),
            ("path", self.path.is_some(), is_dir),
            ("endpoint", self.endpoint.is_some(), is_bucket),
            ("region", self.region.is_some(), kind == StoreType::S3),
            ("credentials", self.credentials.is_some(), is_bucket),
            ("credentials_file", self.credentials_file.is_some(), is_bucket),
            ("proxy", self.proxy.is_some(), is_bucket),
            ("password_file", self.password_file.is_some(), is_postgres),
            ("table", self.table.is_some(), is_postgres),
            ("allow_fsync_off", self.allow_fsync_off, is_postgres),
            ("ca_file", self.ca_file.is_some(), !is_dir),
        ]
        .into_iter()
        .filter(|(_, is_set, applies)| *is_set && !applies)
        .map(|(key, ..)| (key, format!("does not apply to a store of type {kind}; remove it")))
        .collect()
    }

    pub(super) fn bucket_url(&self) -> Result<BucketUrl<'_>, String> {
        let (scheme, form) = match self.kind {
            StoreType::Azure => ("azure://", "ACCOUNT/CONTAINER"),
            StoreType::Gcs => ("gs://", "BUCKET"),
            _ => ("s3://", "BUCKET"),
        };
        let parse = || {
            let path = self.url.strip_prefix(scheme)?.trim_end_matches('/');
            validate_name(path).ok()?;
            let (account, path) =
                if self.kind == StoreType::Azure { path.split_once('/')? } else { ("", path) };
            let (bucket, folder) = path.split_once('/').unwrap_or((path, ""));
            Some(BucketUrl { account, bucket, folder })
        };
        parse().ok_or_else(|| {
            format!(
                "must be {scheme}{form} or {scheme}{form}/PREFIX, with only letters, digits, '-', '_' and '.'"
            )
        })
    }

    fn check_bucket(&self, problems: &mut Problems) {
        let mut report = |key, message: &str| problems.push((key, message.to_owned()));
        if let Err(message) = self.bucket_url() {
            report("url", &message);
        }
        if let Some(endpoint) = &self.endpoint {
            if !is_plain_url(endpoint) {
                report("endpoint", "must be an http or https URL without a user or a query");
            } else if self.ca_file.is_some() && endpoint.starts_with("http://") {
                report("ca_file", "has no effect on an http endpoint; use https, or remove it");
            }
        }
        if let Some(problem) = self.proxy.as_deref().and_then(proxy_problem) {
            report("proxy", problem);
        }
        match &self.region {
            None if self.kind == StoreType::S3 && self.endpoint.is_none() => {
                report(
                    "region",
                    "is required without endpoint; set it to the bucket's region, such as \"eu-west-1\"",
                );
            }
            Some(region) if !is_word(region, "-_") => {
                report("region", "must be a name such as \"eu-west-1\"")
            }
            _ => {}
        }
        match (self.credentials, &self.credentials_file) {
            (None, _) => {
                report("credentials", "is required; set it to \"file\", \"environment\" or \"machine\"")
            }
            (Some(CredentialSource::File), None) => {
                report("credentials_file", "is required with credentials = \"file\"")
            }
            (Some(CredentialSource::Environment | CredentialSource::Machine), Some(_)) => {
                report("credentials_file", "is used only with credentials = \"file\"; remove it");
            }
            _ => {}
        }
    }

    fn check_postgres(&self, problems: &mut Problems) {
        #[cfg(feature = "postgres")]
        problems.extend(self.postgres_connection().parse_url().err().map(|message| ("url", message)));
        let is_identifier = |part: &str| {
            is_word(part, "_") && part.len() <= 63 && !part.contains(|c: char| c.is_ascii_uppercase())
        };
        if self.table.as_ref().is_some_and(|table| !table.splitn(2, '.').all(is_identifier)) {
            let message =
                "must be TABLE or SCHEMA.TABLE, with up to 63 lowercase letters, digits and '_' each";
            problems.push(("table", message.to_owned()));
        }
    }
}

fn is_word(text: &str, punctuation: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || punctuation.contains(c))
}
