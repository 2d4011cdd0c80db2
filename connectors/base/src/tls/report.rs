//! [`CertificateReport`]: when the certificates of one use expire, and what is wrong with them.

use std::path::PathBuf;

/// The state of the certificates that a listener, the links or a sink use.
#[derive(Clone, Debug, Default)]
pub struct CertificateReport {
    /// One entry for each certificate, including intermediates and authorities.
    pub expiries: Vec<Expiry>,
    /// The reasons why the other end of a connection may refuse the certificate.
    pub defects: Vec<Defect>,
    /// Why the files on disk were not loaded in place of the certificates in use.
    pub refused_renewal: Option<String>,
}

/// The end of one certificate's validity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expiry {
    /// The file that the certificate was read from.
    pub file: PathBuf,
    /// Its subject, such as `CN=eu-west`.
    pub subject: String,
    /// Its place in the chain.
    pub role: ChainRole,
    /// The time in milliseconds since the Unix epoch.
    pub expires_ms: u64,
}

/// The place of a certificate in a chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChainRole {
    /// The certificate that belongs to the private key.
    Own,
    /// A certificate that is presented with it.
    Intermediate,
    /// A certificate that is trusted.
    Authority,
}

impl ChainRole {
    /// Returns the noun for messages.
    pub fn noun(self) -> &'static str {
        match self {
            Self::Own => "certificate",
            Self::Intermediate => "intermediate certificate",
            Self::Authority => "CA certificate",
        }
    }
}

/// A reason why a certificate that can be loaded may still be refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Defect {
    /// The category.
    pub kind: DefectKind,
    /// Names the file and the cause, and says what to do.
    pub message: String,
}

/// The category of a [`Defect`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DefectKind {
    /// The certificate or an intermediate has expired.
    Expired,
    /// The certificate or an intermediate is not valid yet.
    NotValidYet,
    /// The chain does not allow server authentication.
    NotForServers,
    /// The chain does not allow client authentication.
    NotForClients,
    /// No site can verify the chain, whichever authorities it trusts.
    Unverifiable,
    /// The chain does not lead to an authority that this site trusts. Its peers may trust others.
    UnknownIssuer,
}

impl CertificateReport {
    /// Returns the defect for which `renewed` must not replace the certificates of this report: one that these do not
    /// have. Anything may replace an expired certificate.
    pub fn objection_to<'a>(&self, renewed: &'a Self) -> Option<&'a Defect> {
        let has = |kind| self.defects.iter().any(|defect| defect.kind == kind);
        renewed.defects.iter().find(|defect| !has(defect.kind) && !has(DefectKind::Expired))
    }
}
