//! `[streams]` and `[[stream_rules]]`: how streams are served, and how long their items are retained.

use std::net::SocketAddr;
use std::path::PathBuf;

use tidewire_core::limits::{Limits, StreamRule};
use tidewire_core::tree::{WebhookAllowList, WebhookUrl};

use crate::config::bounds::{at_least, between, bytes, minutes, seconds};
use crate::config::declaration::{DeclaredSection, settings};
use crate::config::{ByteSize, HumanDuration, Problem};

settings! {
    /// The `[streams]` section: streams over HTTP.
    ///
    /// Later versions may add fields, so create it with `..Default::default()`.
    #[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
    #[serde(deny_unknown_fields)]
    pub struct StreamSettings {
        /// The tree whose streams are served under /v1/stream. Default: the only tree in the file.
        ///
        /// See docs/data/streams.md.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub tree: Option<String> = None,
        /// How long a long-poll request waits for new items, 1s to 5m.
        #[bounds(between(seconds(1), minutes(5)).message(|value, bounds| {
            format!("{value} is not allowed; allowed: {bounds}")
        }))]
        pub long_poll: HumanDuration = seconds(30),
        /// The memory that all streams of one tree may use. Above it, appends fail with HTTP 429. "0B" means no limit.
        ///
        /// Keys and values count.
        pub max_bytes: ByteSize = bytes(Limits::default().stream_bytes),
        /// The origins that webhook subscriptions may call, such as "https://worker.example". Only a loopback address
        /// may use http:// or the port *.
        pub webhook_allow: Vec<String> = Vec::new(),
        /// PEM files with Ed25519 private keys, the same on all sites. The first signs webhooks, and all public keys
        /// are published.
        pub webhook_key_files: Vec<PathBuf> = Vec::new(),
        /// The URL at which the receivers of webhooks reach this site's HTTP API. Default: the bound address.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub public_url: Option<String> = None,
    }
}

impl StreamSettings {
    /// Checks the settings of webhooks. `http` is the address of the HTTP API.
    pub(crate) fn check_webhooks(&self, http: SocketAddr, problems: &mut Vec<Problem>) {
        let mut report =
            |key: &str, message: &str| problems.push(Problem::new(format!("streams.{key}"), message));
        if let Err(message) = WebhookAllowList::parse(&self.webhook_allow) {
            report("webhook_allow", &message);
        }
        let has_webhooks = !self.webhook_allow.is_empty();
        if has_webhooks && self.webhook_key_files.is_empty() {
            report(
                "webhook_key_files",
                "is needed to sign webhooks; create a key with `openssl genpkey -algorithm ed25519 -out webhook.pem`",
            );
        }
        match self.public_url.as_deref().map(WebhookUrl::parse) {
            Some(Err(message)) => report("public_url", &message),
            Some(Ok(url)) if url.path().contains('?') => report("public_url", "must not have a query"),
            None if has_webhooks && http.ip().is_unspecified() => {
                report(
                    "public_url",
                    &format!("is needed, because the receivers of webhooks cannot call back to {http}"),
                );
            }
            _ => {}
        }
    }
}

impl Default for StreamSettings {
    fn default() -> Self {
        Self::with_defaults()
    }
}

settings! {
    /// A `[[stream_rules]]` section: a rule that trims old items from the streams whose paths start with a prefix.
    ///
    /// Later versions may add fields, so create it with `..Default::default()`.
    #[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
    #[serde(deny_unknown_fields)]
    pub struct StreamRuleConfig {
        #[required]
        /// The path prefix of the streams that the rule applies to. "" matches all streams.
        ///
        /// Each rule needs a different prefix.
        pub prefix: String,
        /// Items that were appended longer ago than this are trimmed. Default: no limit.
        #[bounds(at_least(seconds(1)).message(|_, bounds| {
            format!("must be at least {}; leave it out to keep items of any age", bounds.min)
        }))]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub max_age: Option<HumanDuration> = None,
        /// While a stream is larger than this, its oldest items are trimmed. Default: no limit.
        ///
        /// Keys and values count. This limit never removes the newest item.
        #[bounds(at_least(bytes(1)).message(|_, bounds| {
            format!("must be at least {}; leave it out for no size limit", bounds.min)
        }))]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub max_bytes: Option<ByteSize> = None,
        /// Whether to trim the items that every consumer of a stream has finished.
        ///
        /// See docs/data/streams.md#trimming-consumed-items.
        pub trim_consumed: bool = false,
    }
}

impl Default for StreamRuleConfig {
    fn default() -> Self {
        Self::with_defaults(String::new())
    }
}

impl StreamRuleConfig {
    pub(super) fn rule(&self) -> StreamRule {
        StreamRule {
            prefix: self.prefix.clone(),
            max_age: self.max_age.map(HumanDuration::get),
            max_bytes: self.max_bytes.map(ByteSize::get),
            trim_consumed: self.trim_consumed,
        }
    }
}

pub(crate) fn check_rules(rules: &[StreamRuleConfig], problems: &mut Vec<Problem>) {
    for (index, rule) in rules.iter().enumerate() {
        let path = format!("stream_rules[{index}]");
        if rules[..index].iter().any(|other| other.prefix == rule.prefix) {
            problems.push(Problem::new(
                format!("{path}.prefix"),
                format!("{:?} already has a rule above", rule.prefix),
            ));
        }
        rule.check_bounds(&path, problems);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_that_would_keep_nothing_or_comes_twice_is_refused() {
        let rule = |prefix: &str, age: &str, bytes| StreamRuleConfig {
            prefix: prefix.into(),
            max_age: Some(age.parse().expect("a duration")),
            max_bytes: Some(ByteSize::new(bytes)),
            trim_consumed: false,
        };
        let mut problems = Vec::new();
        check_rules(&[rule("a", "1s", 1), rule("", "30d", 1), rule("a", "999ms", 0)], &mut problems);
        let messages: Vec<String> = problems.iter().map(ToString::to_string).collect();
        assert!(
            messages.len() == 3 && messages.iter().all(|message| message.contains("stream_rules[2]")),
            "{messages:?}"
        );
    }
}
