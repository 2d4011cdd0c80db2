//! The declaration of the `kafka` sink.

use toml::Table;

use super::{ChangeEvents, Conflict, ExactlyOnce, SinkType};

pub(super) const TYPE: SinkType = SinkType {
    name: "kafka",
    connector: connector!(
        "kafka",
        tidewire_connectors::kafka::KafkaConfig,
        tidewire_connectors::kafka::KafkaSink
    ),
    exactly_once: ExactlyOnce::OnRequest,
    change_events: ChangeEvents::Native,
    lists_keys: true,
    writes_file: false,
    copies_databases: false,
    sent_secrets: &[
        ("schema_registry.url", "schema_registry.password_file"),
        ("oauth.token_url", "oauth.client_secret_file"),
    ],
    #[cfg(any(feature = "grpc", feature = "server"))]
    files,
    #[cfg(feature = "server")]
    local_access: |_| None,
    stream_conflicts,
};

#[cfg(any(feature = "grpc", feature = "server"))]
fn files(settings: &Table) -> super::SinkFiles {
    use super::text_at;

    let path = |key: &str| text_at(settings, key).map(Into::into);
    let mut files = super::SinkFiles {
        service_authorities: ["schema_registry.ca_file", "oauth.ca_file"]
            .into_iter()
            .filter_map(path)
            .collect(),
        schema: path("schema_file"),
        ..super::SinkFiles::default()
    };
    // Without TLS, the sink ignores its certificates.
    if text_at(settings, "security.protocol") != Some("sasl_plaintext") {
        files.certificates = tidewire_connectors::tls::ClientFiles {
            ca: path("security.ca_file"),
            pair: path("security.certificate_file").zip(path("security.key_file")),
            uses_openssl: true,
        };
    }
    // The sink follows `oauth.token_file` by itself.
    for key in ["security.password_file", "schema_registry.password_file", "oauth.client_secret_file"] {
        files.add_password(settings, key);
    }
    files
}

fn stream_conflicts(settings: &Table) -> Vec<Conflict> {
    let mut conflicts = Vec::new();
    if settings.contains_key("source") {
        conflicts.push(("source", "cannot be combined with streams; add a second sink for the tables"));
    }
    let policy = settings.get("topic_config").and_then(|config| config.get("cleanup.policy")?.as_str());
    if policy.is_some_and(|policy| policy.contains("compact")) {
        conflicts.push((
            "topic_config",
            "must not compact the topic of a sink with streams, because only each stream's last item would remain",
        ));
    }
    conflicts
}
