//! Parses the URL of a PostgreSQL server, and decides whether its connections use TLS.

use std::net::IpAddr;

use tidewire_connectors_base::internal::root_cause;
use tokio_postgres::Config;
use tokio_postgres::config::{Host, SslMode, TargetSessionAttrs};

use super::ConnectionSettings;

const FORM: &str = "must have the form postgres://USER@HOST:PORT/DATABASE";

impl ConnectionSettings<'_> {
    /// Returns the parsed URL, or the problem with it. The message does not repeat the URL, which might contain a secret.
    ///
    /// TLS always verifies the server's certificate and name. Without `sslmode`, it is required unless the server is on
    /// this machine and no `ca_file` is set.
    pub fn parse_url(&self) -> Result<Config, String> {
        if !self.url.starts_with("postgres://") && !self.url.starts_with("postgresql://") {
            return Err(FORM.to_owned());
        }
        let url = self.url.replace("sslmode=verify-full", "sslmode=require");
        if url.contains("sslmode=") && !url.contains("sslmode=require") && !url.contains("sslmode=disable") {
            return Err(
                "has an unsupported sslmode; use verify-full, require (which also verifies) or disable"
                    .to_owned(),
            );
        }
        let mut config: Config = url.parse().map_err(|error| format!("{FORM}: {}", root_cause(&error)))?;
        if config.get_password().is_some() {
            return Err("contains a password; put it into password_file instead".to_owned());
        }
        if config.get_user().is_none() || config.get_dbname().is_none() || config.get_hosts().is_empty() {
            return Err(FORM.to_owned());
        }
        if config.get_ssl_mode() == SslMode::Prefer {
            let is_local = config.get_hosts().iter().all(is_local)
                && config.get_hostaddrs().iter().all(IpAddr::is_loopback)
                && self.ca_file.is_none();
            config.ssl_mode(if is_local { SslMode::Disable } else { SslMode::Require });
        }
        if config.get_hosts().len() > 1 {
            config.target_session_attrs(TargetSessionAttrs::ReadWrite);
        }
        if config.get_application_name().is_none() {
            config.application_name("tidewire");
        }
        if config.get_connect_timeout().is_none() {
            // Leaves time to try the other hosts when one is down.
            config.connect_timeout(self.timeout / u32::try_from(config.get_hosts().len()).unwrap_or(1));
        }
        Ok(config)
    }
}

fn is_local(host: &Host) -> bool {
    match host {
        Host::Tcp(name) => {
            name == "localhost" || name.parse().is_ok_and(|address: IpAddr| address.is_loopback())
        }
        Host::Unix(_) => true,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn postgres_requires_tls_unless_it_is_local_or_told_otherwise() {
        for (address, mode) in [
            ("localhost/db", SslMode::Disable),
            ("localhost/db?sslmode=verify-full", SslMode::Require),
            ("localhost/db?hostaddr=192.0.2.1", SslMode::Require),
            ("db.invalid/db", SslMode::Require),
            ("db.invalid/db?sslmode=disable", SslMode::Disable),
        ] {
            let url = format!("postgres://user@{address}");
            let settings = ConnectionSettings {
                url: &url,
                password_file: None,
                ca_file: None,
                timeout: Duration::from_secs(10),
            };
            assert_eq!(settings.parse_url().unwrap().get_ssl_mode(), mode, "{address}");
        }
    }
}
