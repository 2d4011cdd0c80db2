//! [`HttpConfig`]: the settings of an HTTP sink, and their rules.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use hyper::Uri;
use serde::Serialize;
use tidewire_core::units::HumanDuration;

use crate::format::{ColumnType, FormatName, FormatSettings, OnNewColumn, SetOp, TableRules};
use crate::settings::bounds::{between, seconds};
use crate::{InvalidSettings, format_option, settings};

settings! {
    /// The settings of an HTTP sink.
    ///
    /// Later versions may add fields, so create it with [`new`](Self::new).
    #[derive(Clone, Debug, PartialEq, Eq, Serialize)]
    #[serde(deny_unknown_fields)]
    pub struct HttpConfig {
        #[required]
        /// The `http` or `https` URL that changes are posted to.
        pub url: String,
        /// The maximum number of changes per request, from 1 to 1,000. Defaults to 100.
        #[bounds(between(1_u32, 1_000))]
        pub batch: u32 = 100,
        /// A file with the signing secret: `whsec_` followed by base64. If the file has several lines, each request
        /// has one signature per line. By default, requests are not signed.
        pub secret_file: Option<PathBuf> = None,
        /// A file with further headers for each request, one per line, such as `Authorization: Bearer TOKEN`. It is read
        /// again on SIGHUP, and its contents are never shown.
        pub headers_file: Option<PathBuf> = None,
        /// A PEM file with the CA certificates for verifying the receiver, or with its self-signed certificate.
        /// Defaults to the CAs of the system and the public ones.
        pub ca_file: Option<PathBuf> = None,
        /// The time limit for a request, from 1 second to 10 minutes. Defaults to 30 seconds.
        pub timeout: HumanDuration = seconds(30),
        #[doc = format_option!(format)]
        #[setting(json_formats)]
        pub format: Option<FormatName> = None,
        #[doc = format_option!(schemas_enable)]
        pub schemas_enable: Option<bool> = None,
        #[doc = format_option!(columns)]
        pub columns: BTreeMap<String, ColumnType> = BTreeMap::new(),
        #[doc = format_option!(exclude_fields)]
        pub exclude_fields: Vec<String> = Vec::new(),
        #[doc = format_option!(mask_fields)]
        pub mask_fields: Vec<String> = Vec::new(),
        #[doc = format_option!(tables)]
        pub tables: BTreeMap<String, TableRules> = BTreeMap::new(),
        #[doc = format_option!(on_new_column)]
        pub on_new_column: OnNewColumn = OnNewColumn::default(),
        #[doc = format_option!(set_op)]
        pub set_op: Option<SetOp> = None,
        #[doc = format_option!(resolved)]
        pub resolved: bool = false,
    }
}

impl HttpConfig {
    /// Creates the default settings for `url`.
    pub fn new(url: impl Into<String>) -> Self {
        Self::with_defaults(url.into())
    }

    /// Validates the settings and returns them unchanged. This does not read files or open connections.
    ///
    /// # Errors
    /// Returns one problem for each invalid setting.
    pub fn validate(self) -> Result<Self, InvalidSettings> {
        let mut problems = Vec::new();
        if let Err(said) = self.target() {
            problems.push(("url", said));
        }
        if !(1..=1_000).contains(&self.batch) {
            problems.push(("batch", format!("{} is out of range; allowed: 1 to 1000", self.batch)));
        }
        if !(Duration::from_secs(1)..=Duration::from_mins(10)).contains(&self.timeout.get()) {
            problems.push(("timeout", format!("{} is out of range; allowed: 1s to 10m", self.timeout)));
        }
        if self.ca_file.is_some() && self.url.starts_with("http:") {
            problems.push(("ca_file", "applies only to https; remove it, or use an https URL".to_owned()));
        }
        let format = self.format();
        if format.format == FormatName::Value {
            let said = "\"value\" does not include the key; use \"json\", \"flat\" or \"debezium\"";
            problems.push(("format", said.to_owned()));
        }
        problems.extend(format.problems());
        let problems = problems.into_iter().map(|(key, said)| (key.to_owned(), said)).collect();
        InvalidSettings::unless_empty(problems)?;
        Ok(self)
    }

    /// Returns the format settings.
    pub(super) fn format(&self) -> FormatSettings {
        FormatSettings {
            schemas_enable: self.schemas_enable,
            columns: self.columns.clone(),
            exclude_fields: self.exclude_fields.clone(),
            mask_fields: self.mask_fields.clone(),
            tables: self.tables.clone(),
            on_new_column: self.on_new_column,
            set_op: self.set_op,
            ..FormatSettings::new(self.format.unwrap_or(FormatName::Json))
        }
    }

    /// Parses the URL. The error is a message for the user.
    pub(super) fn target(&self) -> Result<Target, String> {
        let uri: Uri = self.url.parse().map_err(|error| format!("is not a valid URL: {error}"))?;
        let is_secure = match uri.scheme_str() {
            Some("https") => true,
            Some("http") => false,
            _ => return Err("must begin with http:// or https://".to_owned()),
        };
        let Some(authority) = uri.authority().filter(|authority| !authority.host().is_empty()) else {
            return Err("has no host".to_owned());
        };
        if authority.as_str().contains('@') {
            return Err(
                "must not contain a password or a user name; send them with headers_file, or sign with secret_file"
                    .to_owned(),
            );
        }
        let port = match authority.as_str().strip_prefix(authority.host()) {
            None | Some("" | ":") => {
                if is_secure {
                    443
                } else {
                    80
                }
            }
            Some(given) => port_of(&given[1..])?,
        };
        Ok(Target {
            is_secure,
            authority: authority.to_string(),
            host: authority.host().trim_matches(['[', ']']).to_owned(),
            port,
            path: uri.path_and_query().map_or_else(|| "/".to_owned(), ToString::to_string),
        })
    }
}

fn port_of(text: &str) -> Result<u16, String> {
    let port = text.parse().ok().filter(|port| *port > 0 && text.bytes().all(|byte| byte.is_ascii_digit()));
    port.ok_or_else(|| format!("has the port {text:?}; a port is a number from 1 to 65535"))
}

/// The parsed URL of the receiver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Target {
    pub(super) is_secure: bool,
    /// The host and port as written in the URL. The rest of a URL may be secret, so only this part is displayed.
    pub(super) authority: String,
    /// The host, without the brackets of an IPv6 address.
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) path: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problems(more: serde_json::Value) -> Result<HttpConfig, String> {
        let mut given = serde_json::json!({"url": "https://example.com/hooks?key=1"});
        given.as_object_mut().unwrap().append(&mut more.as_object().unwrap().clone());
        let config: HttpConfig = serde_json::from_value(given).map_err(|error| error.to_string())?;
        config.validate().map_err(|invalid| invalid.to_string())
    }

    #[test]
    fn what_is_given_is_taken_and_the_rest_is_the_default() {
        let config = problems(serde_json::json!({})).unwrap();
        assert_eq!(config, HttpConfig::new("https://example.com/hooks?key=1"));
        let target = config.target().unwrap();
        assert_eq!((target.port, target.path.as_str(), target.is_secure), (443, "/hooks?key=1", true));
        let target = HttpConfig::new("http://[::1]:7540").target().unwrap();
        assert_eq!((target.host.as_str(), target.port, target.path.as_str()), ("::1", 7540, "/"));
        assert_eq!(target.authority, "[::1]:7540");
        for (url, port) in [
            ("http://shop", 80),
            ("http://shop:/", 80),
            ("https://[::1]/", 443),
            ("http://shop:65535", 65535),
        ] {
            assert_eq!(HttpConfig::new(url).target().unwrap().port, port, "{url}");
        }
    }

    #[test]
    fn every_rule_names_its_key_and_what_is_allowed() {
        for (given, said) in [
            (serde_json::json!({"url": "example.com"}), "url: must begin with http"),
            (serde_json::json!({"url": "ftp://example.com"}), "url: must begin with http"),
            (serde_json::json!({"url": "http://"}), "url: is not a valid URL"),
            (serde_json::json!({"url": "http://me:secret@example.com"}), "secret_file"),
            (
                serde_json::json!({"url": "http://shop:80800/"}),
                "url: has the port \"80800\"; a port is a number from 1",
            ),
            (serde_json::json!({"url": "http://shop:808O/"}), "url: has the port \"808O\""),
            (serde_json::json!({"url": "https://[::1]:0"}), "url: has the port \"0\""),
            (serde_json::json!({"url": "http://shop:+80"}), "url: has the port \"+80\""),
            (
                serde_json::json!({"url": "http://example.com", "ca_file": "/ca"}),
                "ca_file: applies only to https",
            ),
            (serde_json::json!({"batch": 0}), "allowed: 1 to 1000"),
            (serde_json::json!({"timeout": "1ms"}), "allowed: 1s to 10m"),
            (serde_json::json!({"format": "value"}), "format: \"value\" does not include the key"),
            (serde_json::json!({"columns": {"a": "long"}}), "columns: applies only to"),
            (serde_json::json!({"unknown": 1}), "unknown field `unknown`"),
        ] {
            let problem = problems(given.clone()).unwrap_err();
            assert!(problem.contains(said) && !problem.contains("me:secret"), "{given}: {problem}");
        }
    }
}
