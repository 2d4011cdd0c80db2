//! The part of `config check` that reads the certificate and token files that a configuration names.

use std::error::Error as _;

use tidewire_connectors::tls::{CertificateReport, Credentials, DefectKind, Renewable, TlsFiles};
use tidewire_core::clock::{SystemClock, WallClock};
use tidewire_core::error::LinkError;

use crate::cluster::expiry_warning;
use crate::config::{ClusterConfig, Problem, TlsSettings};
use crate::frontend::tls::read_certificate;
use crate::frontend::token_files::read_tokens;

/// What is wrong with the files of a configuration.
#[derive(Debug, Default)]
pub(super) struct FileFindings {
    /// Certificates that cannot work on any machine.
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
        let peers = &config.peers;
        findings.add("tls", report, |kind| match kind {
            DefectKind::UnknownIssuer => false,
            DefectKind::NotForClients => peers.is_empty() || peers.iter().any(|peer| peer.send),
            DefectKind::NotForServers => peers.is_empty() || peers.iter().any(|peer| peer.receive),
            _ => true,
        });
    }
    if config.listen.http_tls
        && let Some(https) = read_certificate(config).transpose()
    {
        findings.add("listen.http_tls", https.map(|https| https.report()), |_| true);
    }
    for (index, sink) in config.sinks.iter().enumerate() {
        if let Some(files) = sink.files() {
            findings.add(&format!("sinks[{index}]"), files.certificates.inspect(), |_| true);
        }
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
            self.push(key, warning, false);
        }
    }

    fn push(&mut self, key: &str, message: String, is_error: bool) {
        let problem = Problem::new(key, message);
        if is_error { self.errors.push(problem) } else { self.warnings.push(problem.to_string()) }
    }
}
