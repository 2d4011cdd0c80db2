//! The part of `config check` that reads the certificate, token and secret files that a configuration names.

use std::error::Error as _;

use tidewire_cluster::config::{ClusterConfig, Problem, TlsSettings};
use tidewire_cluster::frontend::tls::read_certificate;
use tidewire_cluster::frontend::token_files::read_tokens;
use tidewire_cluster::internal::expiry_warning;
use tidewire_connectors::tls::{CertificateReport, Credentials, DefectKind, Renewable, TlsFiles};
use tidewire_core::clock::{SystemClock, WallClock};
use tidewire_core::error::LinkError;

use super::certificate_hosts::unserved_addresses;

/// What is wrong with the files of a configuration.
#[derive(Debug, Default)]
pub(super) struct FileFindings {
    /// Certificates and secrets that cannot work on any machine.
    pub(super) errors: Vec<Problem>,
    /// Everything else, including files that are missing here, since the server may run elsewhere.
    pub(super) warnings: Vec<String>,
}

pub(super) fn check_files(config: &ClusterConfig) -> FileFindings {
    let mut findings = FileFindings::default();
    if let TlsSettings { certificate: Some(certificate), key: Some(key), ca: Some(ca), .. } =
        config.tls.clone()
    {
        let report = Credentials::read(TlsFiles { certificate, key, ca }).map(|own| own.report());
        // A site that replicates in one direction needs only one purpose. Without peers, the direction is not known.
        let peers: Vec<_> = config.peers.iter().filter(|peer| peer.mailbox.is_none()).collect();
        findings.add("tls", report, |kind| match kind {
            DefectKind::UnknownIssuer => false,
            DefectKind::NotForClients => peers.is_empty() || peers.iter().any(|peer| peer.send),
            DefectKind::NotForServers => peers.is_empty() || peers.iter().any(|peer| peer.receive),
            _ => true,
        });
    }
    if (config.listen.http_tls || config.listen.redis_tls)
        && let Some(https) = read_certificate(config).transpose()
    {
        let key = if config.listen.http_tls { "listen.http_tls" } else { "listen.redis_tls" };
        if let Ok(https) = &https {
            findings.warnings.extend(unserved_addresses(&config.listen, &https.hosts()));
        }
        findings.add(key, https.map(|https| https.report()), |_| true);
    }
    let sinks = config.sinks.iter().enumerate().map(|(at, sink)| (format!("sinks[{at}]"), sink.clone()));
    let sources = config.sources.iter().enumerate();
    for (key, sink) in sinks.chain(sources.map(|(at, source)| (format!("sources[{at}]"), source.as_sink()))) {
        if let Some(files) = sink.files() {
            findings.add(&key, files.inspect(), |_| true);
            for problem in files.secret_problems() {
                findings.push(&key, problem.message, problem.is_invalid);
            }
            #[cfg(feature = "avro")]
            if let (Some(file), Some(format)) = (&files.schema, sink.settings.get("format"))
                && let Ok(format) = format.clone().try_into()
                && let Err(error) = tidewire_connectors::format::check_schema_file(format, file)
            {
                findings.push(&key, error.to_string(), error.source().is_none());
            }
        }
    }
    #[cfg(feature = "http")]
    for file in &config.streams.webhook_key_files {
        findings
            .warnings
            .extend(tidewire_connectors::http::SigningKey::read(file).err().map(|error| error.to_string()));
    }
    findings.warnings.extend(read_tokens(config).err().map(|error| error.to_string()));
    findings
}

impl FileFindings {
    fn add(
        &mut self,
        key: &str,
        report: Result<CertificateReport, LinkError>,
        is_error: impl Fn(DefectKind) -> bool,
    ) {
        let report = match report {
            Ok(report) => report,
            Err(error) => {
                let is_unreadable = error.source().is_some_and(|source| source.is::<std::io::Error>());
                return self.push(key, error.to_string(), !is_unreadable);
            }
        };
        for defect in report.defects {
            self.push(key, defect.message, is_error(defect.kind));
        }
        let now_ms = SystemClock.now_millis();
        for warning in report.expiries.iter().filter_map(|expiry| expiry_warning(expiry, now_ms)) {
            self.push(key, format!("{warning}; replace it"), false);
        }
    }

    fn push(&mut self, key: &str, message: String, is_error: bool) {
        let problem = Problem::new(key, message);
        if is_error { self.errors.push(problem) } else { self.warnings.push(problem.to_string()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "the check reads real files")]
    fn the_certificate_files_of_a_kafka_sink_are_checked() {
        let dir = tempfile::tempdir().expect("a directory");
        let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).expect("written");
        for (name, last_year) in [("valid", 2200), ("expired", 2001)] {
            let key = rcgen::KeyPair::generate().expect("a key");
            let mut params = rcgen::CertificateParams::new(vec![name.to_owned()]).expect("a name");
            params.not_after = rcgen::date_time_ymd(last_year, 1, 1);
            write(&format!("{name}.crt"), &params.self_signed(&key).expect("signed").pem());
            write(&format!("{name}.key"), &key.serialize_pem());
        }
        write("text", "no certificate");
        let check = |protocol: &str, files: &[(&str, &str)]| {
            let mut text = "name = 's'\ntree = 't'\ntype = 'kafka'\n[security]\n".to_owned();
            text += &format!("protocol = '{protocol}'\n");
            for (key, name) in files {
                text += &format!("{key} = '{}'\n", dir.path().join(name).display());
            }
            let mut config = ClusterConfig::new("a", "data");
            config.sinks.push(toml::from_str(&text).expect("a sink"));
            let FileFindings { errors, warnings } = check_files(&config);
            (errors.iter().map(ToString::to_string).collect::<Vec<_>>().concat(), warnings.concat())
        };
        let pair = |certificate, key| [("certificate_file", certificate), ("key_file", key)];
        let nothing = (String::new(), String::new());
        assert_eq!(check("ssl", &pair("valid.crt", "valid.key")), nothing);
        assert!(check("ssl", &pair("valid.crt", "expired.key")).0.contains("does not match"));
        assert!(check("ssl", &pair("expired.crt", "expired.key")).0.contains("expired at"));
        assert_eq!(check("ssl", &[("ca_file", "valid.crt")]), nothing);
        assert_eq!(check("ssl", &[("ca_file", ".")]), nothing);
        assert!(check("ssl", &[("ca_file", "text")]).0.contains("no PEM certificate"));
        assert!(check("ssl", &[("ca_file", "missing")]).1.contains("cannot be read"));
        assert!(check("ssl", &[("ca_file", "expired.crt")]).1.contains("CA certificate"));
        assert_eq!(check("sasl_plaintext", &[("ca_file", "text")]), nothing);
    }

    #[test]
    #[cfg(all(feature = "avro", feature = "http"))]
    #[expect(clippy::disallowed_methods, reason = "the check reads real files")]
    fn the_secret_files_of_sinks_are_checked_and_never_quoted() {
        const WEBHOOK: &str = "type = 'http'\nsecret_file";
        const HEADERS: &str = "type = 'http'\nheaders_file";
        const KAFKA: &str = "type = 'kafka'\n[security]\nprotocol = 'sasl_plaintext'\npassword_file";
        const REGISTRY: &str = "type = 'kafka'\n[schema_registry]\npassword_file";
        const SCHEMA: &str = "type = 'kafka'\nformat = 'avro'\nschema_file";
        for (setting, contents, error, warning) in [
            (REGISTRY, None, None, Some("schema_registry.password_file")),
            ("type = 'kafka'\n[oauth]\nca_file", Some("hunter2"), Some("no PEM certificate"), None),
            (SCHEMA, Some("\"long\""), None, None),
            (SCHEMA, Some("hunter2"), Some("is not JSON"), None),
            (SCHEMA, None, None, Some("cannot be read")),
            (WEBHOOK, Some("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\n"), None, None),
            (WEBHOOK, Some("hunter2"), Some("each line must be whsec_"), None),
            (WEBHOOK, None, None, Some("cannot be read")),
            (HEADERS, Some("Authorization: Bearer hunter2\n"), None, None),
            (HEADERS, Some("hunter2"), Some("line 1 has no colon"), None),
            (HEADERS, None, None, Some("cannot be read")),
            (KAFKA, Some("hunter2"), None, None),
            (KAFKA, Some("\n"), None, Some("is empty")),
            (KAFKA, None, None, Some("cannot be read")),
        ] {
            let dir = tempfile::tempdir().expect("a directory");
            let file = dir.path().join("secret");
            if let Some(contents) = contents {
                std::fs::write(&file, contents).expect("written");
            }
            let text = format!("name = 's'\ntree = 't'\n{setting} = '{}'", file.display());
            let mut config = ClusterConfig::new("a", "data");
            config.sinks.push(toml::from_str(&text).expect("a sink"));
            let FileFindings { errors, warnings } = check_files(&config);
            let errors: Vec<String> = errors.iter().map(ToString::to_string).collect();
            for (found, expected) in [(errors.concat(), error), (warnings.concat(), warning)] {
                let is_expected = expected.map_or(found.is_empty(), |part| found.contains(part));
                assert!(is_expected && !found.contains("hunter2"), "{text}, {contents:?}: {found}");
            }
        }
    }
}
