//! Parses the URL of a PostgreSQL server, and decides whether its connections use TLS.

use std::net::IpAddr;

use tidewire_connectors_base::internal::root_cause;
use tokio_postgres::Config;
use tokio_postgres::config::{ChannelBinding, Host, SslMode, SslNegotiation, TargetSessionAttrs};

use super::ConnectionSettings;
use super::tls::TlsOptions;

const FORM: &str = "must have the form postgres://USER@HOST:PORT/DATABASE";

impl ConnectionSettings<'_> {
    /// Returns the parsed URL, or the problem with it. The message does not repeat the URL, which might contain a secret.
    ///
    /// Without `sslmode`, TLS is required unless the server is on this machine and no other setting asks for it.
    pub fn parse_url(&self) -> Result<Config, String> {
        self.parse_url_and_tls().map(|(config, _)| config)
    }

    pub(crate) fn parse_url_and_tls(&self) -> Result<(Config, TlsOptions), String> {
        if !self.url.starts_with("postgres://") && !self.url.starts_with("postgresql://") {
            return Err(FORM.to_owned());
        }
        let (tls, url) = TlsOptions::extract(self.url, self.ca_file)?;
        let mut config: Config = url.parse().map_err(|error| format!("{FORM}: {}", root_cause(&error)))?;
        if config.get_password().is_some() {
            return Err("contains a password; put it into password_file instead".to_owned());
        }
        if config.get_user().is_none() || config.get_dbname().is_none() || config.get_hosts().is_empty() {
            return Err(FORM.to_owned());
        }
        let may_be_plain = config.get_hosts().iter().all(is_local)
            && config.get_hostaddrs().iter().all(IpAddr::is_loopback)
            && config.get_channel_binding() != ChannelBinding::Require
            && !tls.names_certificates();
        config.ssl_mode(tls.mode.unwrap_or(if may_be_plain { SslMode::Disable } else { SslMode::Require }));
        if tls.mode == Some(SslMode::Prefer) && config.get_ssl_negotiation() == SslNegotiation::Direct {
            return Err(
                "has sslnegotiation=direct, which cannot fall back; use sslmode=verify-full".to_owned()
            );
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
        Ok((config, tls))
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
            ("localhost/db?sslrootcert=system", SslMode::Require),
            ("localhost/db?sslcert=a&sslkey=b&gssencmode=disable", SslMode::Require),
            ("localhost/db?channel_binding=require", SslMode::Require),
            ("db.invalid/db?sslmode=prefer", SslMode::Prefer),
            ("db.invalid/db?application_name=sslmode=prefer", SslMode::Require),
            ("db.invalid/db?sslmode=verify-ca&sslrootcert=ca.pem", SslMode::Require),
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
