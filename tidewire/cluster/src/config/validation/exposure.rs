//! Refuses ports that other machines could use without a token, and connectors that would send a secret without TLS.
//!
//! `listen.insecure_plaintext` allows both. Kafka's `sasl_plaintext` and PostgreSQL's `sslmode` need no rule, because the
//! user has to name them to go without TLS.

use tidewire_connectors::stores::{StoreConfig, sends_token};
use toml::Table;

use super::problems::Problems;
use crate::config::hosts::plaintext_host;
use crate::config::sink_types::text_at;
use crate::config::{ClusterConfig, Problem, SinkType};

impl ClusterConfig {
    pub(super) fn check_exposure(&self, problems: &mut Problems<'_>) {
        if !self.listen.insecure_plaintext {
            self.check_open_ports(problems);
            self.check_connector_secrets(problems);
            self.check_store_tokens(problems);
        }
    }

    pub(super) fn has_token(&self) -> bool {
        self.listen.token_file.is_some() || !self.tokens.is_empty()
    }

    fn check_open_ports(&self, problems: &mut Problems<'_>) {
        for (key, address) in [("listen.http", Some(self.listen.http)), ("listen.redis", self.listen.redis)] {
            if let Some(address) = address.filter(|address| !address.ip().is_loopback() && !self.has_token())
            {
                let message = format!(
                    "{address} can be reached from other machines without a token, so anyone could read and write the \
                     data; put a token, such as the output of `openssl rand -hex 32`, into a file and set \
                     listen.token_file, use a loopback address, or set listen.insecure_plaintext = true on a network \
                     you trust"
                );
                problems.push_relying_on(&["listen", "tokens"], Problem::new(key, message));
            }
        }
    }

    fn check_connector_secrets(&self, problems: &mut Problems<'_>) {
        let mut check = |section: String, kind: &str, settings: &Table| {
            for (url, secret) in SinkType::of(kind).map_or(&[][..], |built_in| built_in.sent_secrets) {
                if let Some(host) = text_at(settings, url).and_then(plaintext_host)
                    && text_at(settings, secret).is_some()
                {
                    let secret = format!("the secret in {secret}");
                    refuse(&format!("{section}.{url}"), &secret, host, problems);
                }
            }
        };
        for (index, sink) in self.sinks.iter().enumerate() {
            check(format!("sinks[{index}]"), &sink.kind, &sink.settings);
        }
        for (index, source) in self.sources.iter().enumerate() {
            check(format!("sources[{index}]"), &source.kind, &source.settings);
        }
        for (index, peer) in self.peers.iter().enumerate() {
            if let Some(mailbox) = &peer.mailbox {
                check(format!("peers[{index}].mailbox"), &mailbox.kind, &mailbox.settings.0);
            }
        }
    }

    fn check_store_tokens(&self, problems: &mut Problems<'_>) {
        for (name, section) in &self.stores {
            let Some(endpoint) = text_at(&section.0, "endpoint") else { continue };
            // Unlike the proxy variables, the setting `proxy` also applies to an endpoint on this machine.
            let proxy = text_at(&section.0, "proxy").filter(|_| endpoint.starts_with("http://"));
            if let Some(host) = plaintext_host(endpoint).or_else(|| plaintext_host(proxy?))
                && section.0.clone().try_into().is_ok_and(|store: StoreConfig| sends_token(&store))
            {
                refuse(&format!("stores.{name}.endpoint"), "the store's access token", host, problems);
            }
        }
    }
}

/// The message names only the host, because the rest of a URL may be secret.
fn refuse(key: &str, secret: &str, host: &str, problems: &mut Problems<'_>) {
    let message = format!(
        "would send {secret} to {host} without TLS; use https://, or set listen.insecure_plaintext = true on a network \
         you trust"
    );
    problems.push_relying_on(&["listen"], Problem::new(key, message));
}
