//! The declaration of the `http` sink.

use super::{ChangeEvents, ExactlyOnce, SinkType};

pub(super) const TYPE: SinkType = SinkType {
    name: "http",
    connector: connector!("http", tidewire_connectors::http::HttpConfig, tidewire_connectors::http::HttpSink),
    exactly_once: ExactlyOnce::Never,
    change_events: ChangeEvents::Wrapped,
    lists_keys: false,
    writes_file: false,
    copies_databases: false,
    sent_secrets: &[("url", "headers_file")],
    #[cfg(any(feature = "grpc", feature = "server"))]
    files,
    #[cfg(feature = "server")]
    local_access: |_| None,
    stream_conflicts: |_| Vec::new(),
};

#[cfg(any(feature = "grpc", feature = "server"))]
fn files(settings: &toml::Table) -> super::SinkFiles {
    let mut files = super::SinkFiles::default();
    files.certificates.ca = super::text_at(settings, "ca_file").map(Into::into);
    #[cfg(feature = "http")]
    {
        use tidewire_connectors::http::{check_headers_file, check_secret_file};

        files.add_secret(settings, "secret_file", |secret| Ok(check_secret_file(&secret.path)?));
        files.add_secret(settings, "headers_file", |secret| Ok(check_headers_file(&secret.path)?));
    }
    files
}
