//! The declaration of the `postgres` sink.

use super::{ChangeEvents, ExactlyOnce, SinkType};

pub(super) const TYPE: SinkType = SinkType {
    name: "postgres",
    connector: connector!(
        "postgres",
        tidewire_connectors::postgres::PostgresSinkConfig,
        tidewire_connectors::postgres::PostgresSink
    ),
    exactly_once: ExactlyOnce::Always,
    change_events: ChangeEvents::Unsupported,
    lists_keys: true,
    writes_file: false,
    copies_databases: true,
    sent_secrets: &[],
    #[cfg(any(feature = "grpc", feature = "server"))]
    files,
    #[cfg(all(feature = "server", feature = "postgres"))]
    local_access,
    #[cfg(all(feature = "server", not(feature = "postgres")))]
    local_access: |_| None,
    stream_conflicts: |_| Vec::new(),
};

#[cfg(any(feature = "grpc", feature = "server"))]
fn files(settings: &toml::Table) -> super::SinkFiles {
    let mut files = super::SinkFiles::default();
    #[cfg(feature = "postgres")]
    if let Some(url) = super::text_at(settings, "url") {
        files.certificates = tidewire_connectors::postgres::files_in_url(url);
    }
    if let Some(ca) = super::text_at(settings, "ca_file") {
        files.certificates.ca = Some(ca.into());
    }
    files.add_password(settings, "password_file");
    files
}

#[cfg(all(feature = "server", feature = "postgres"))]
fn local_access(settings: &toml::Table) -> Option<super::Conflict> {
    use tidewire_connectors::postgres::{PostgresSinkConfig, files_in_url};

    let mut config = PostgresSinkConfig::new(super::text_at(settings, "url")?, "");
    // Some URLs are valid only together with this setting.
    config.ca_file = super::text_at(settings, "ca_file").map(Into::into);
    let files = files_in_url(&config.url);
    if files.ca.is_some() || files.pair.is_some() {
        return Some((
            "url",
            "names files with sslrootcert, sslcert or sslkey, which is allowed only in the configuration file; for \
             a CA, set ca_file to a file in cluster.secrets_dir",
        ));
    }
    config.uses_unix_socket().then_some((
        "url",
        "names a Unix socket, where PostgreSQL may trust this process without a password, so it is allowed only in \
         the configuration file",
    ))
}
