//! [`WatchedSinkFiles`]: notices when the certificate or secret files of a sink have changed.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::PathBuf;

use tidewire_connectors::text_file;
use tidewire_connectors::tls::CertificateReport;

use crate::config::SinkFiles;

/// Which files of a sink to read again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::cluster) enum Reread {
    /// Certificates are renewed by other programs, so they are polled.
    Certificates,
    /// A new secret may not be valid at the destination yet, so it waits for the operator's reload. So does a schema.
    CertificatesAndSecrets,
}

/// The files of a sink, as they were when the sink was last started with them. All methods block while they read.
#[derive(Clone, Debug)]
pub(super) struct WatchedSinkFiles {
    files: SinkFiles,
    certificates_hash: u64,
    secrets_hash: u64,
    pub(super) report: CertificateReport,
}

impl WatchedSinkFiles {
    pub(super) fn read(files: SinkFiles) -> Self {
        Self {
            certificates_hash: hash(files.certificate_paths()),
            secrets_hash: hash(files.reloaded_paths()),
            // A sink that cannot use its files says so in its own status.
            report: files.inspect().unwrap_or_default(),
            files,
        }
    }

    pub(super) fn files(&self) -> &SinkFiles {
        &self.files
    }

    /// Reads the files again. Returns `true` if they have changed and are usable, so that the sink must restart.
    pub(super) fn reread(&mut self, which: Reread) -> bool {
        self.report.refused_renewal = None;
        let (certificates_hash, secrets_hash) =
            (hash(self.files.certificate_paths()), hash(self.files.reloaded_paths()));
        if certificates_hash != self.certificates_hash {
            match self.renewed_report() {
                Ok(report) => self.report = report,
                Err(cause) => {
                    self.report.refused_renewal = Some(cause);
                    return false;
                }
            }
        } else if which == Reread::Certificates || secrets_hash == self.secrets_hash {
            return false;
        }
        (self.certificates_hash, self.secrets_hash) = (certificates_hash, secrets_hash);
        true
    }

    fn renewed_report(&self) -> Result<CertificateReport, String> {
        let renewed = self.files.inspect().map_err(|error| error.to_string())?;
        match self.report.objection_to(&renewed) {
            Some(defect) => Err(defect.message.clone()),
            None => Ok(renewed),
        }
    }
}

fn hash<'a>(paths: impl IntoIterator<Item = &'a PathBuf>) -> u64 {
    let mut hasher = DefaultHasher::new();
    for path in paths {
        text_file::read_bytes(path).ok().hash(&mut hasher);
    }
    hasher.finish()
}
