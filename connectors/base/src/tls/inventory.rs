//! [`Inventory`]: selects the certificates in a set of files that are really in use, and reports on them.

use std::path::{Path, PathBuf};

use rustls::CertificateError;
use rustls::pki_types::{CertificateDer, UnixTime};

use super::details::{CertificateDetails, Purpose, SUPPORTED_KEYS};
use super::report::{CertificateReport, ChainRole, Defect, DefectKind, Expiry};

/// A CA file with more certificates is a general bundle, such as the system's. Most of its authorities are unrelated to
/// the site, and one of them is always about to expire.
const MAX_CHOSEN_AUTHORITIES: usize = 16;

#[derive(Debug)]
struct Entry {
    file: PathBuf,
    role: ChainRole,
    details: CertificateDetails,
}

/// The certificates of one use.
#[derive(Debug, Default)]
pub(super) struct Inventory {
    /// The own certificate, followed by each issuer up to the authority, as far as the files contain them.
    path: Vec<Entry>,
    /// The other authorities, which vouch for the remote side.
    trusted: Vec<Entry>,
}

/// A file and the certificates in it.
pub(super) type FileContents<'a> = (&'a Path, &'a [CertificateDer<'static>]);

impl Inventory {
    pub(super) fn new(chain: Option<FileContents<'_>>, authorities: Option<FileContents<'_>>) -> Self {
        let mut presented = entries(chain, ChainRole::Intermediate);
        let mut trusted = entries(authorities, ChainRole::Authority);
        let is_bundle = trusted.len() > MAX_CHOSEN_AUTHORITIES;
        let mut path = Vec::new();
        if !presented.is_empty() {
            path.push(Entry { role: ChainRole::Own, ..presented.remove(0) });
        }
        while let Some(last) = path.last().filter(|last| last.role != ChainRole::Authority) {
            if last.details.is_self_issued() {
                break;
            }
            let issuer = take_issuer(&mut trusted, last).or_else(|| take_issuer(&mut presented, last));
            let Some(issuer) = issuer else { break };
            path.push(issuer);
        }
        let trusted = if is_bundle { Vec::new() } else { without_leftovers(trusted, &path) };
        Self { path, trusted }
    }

    /// Returns the issuer of the last certificate that the files contain a path to.
    pub(super) fn last_issuer(&self) -> Option<String> {
        self.path.last().map(|entry| entry.details.issuer())
    }

    /// Returns a defect if an issuer on the path has a key whose signatures Tidewire cannot verify.
    pub(super) fn unsupported_issuer(&self) -> Option<Defect> {
        self.path.iter().skip(1).find_map(|entry| {
            let kind = entry.details.unsupported_key()?;
            let why = format!("has the key type {kind}, which is not supported; {SUPPORTED_KEYS}");
            Some(entry.defect(DefectKind::Unverifiable, &why))
        })
    }

    /// Reports on the certificates, of which the own one must allow each of `purposes`.
    pub(super) fn report(&self, purposes: &[Purpose]) -> CertificateReport {
        let mut defects = Vec::new();
        for entry in self.path.iter().filter(|entry| entry.role != ChainRole::Authority) {
            // A root at the end of the file is not verified by the other end, which has its own copy.
            if entry.role == ChainRole::Own || !entry.details.is_self_issued() {
                defects.extend(entry.out_of_date());
                defects.extend(purposes.iter().filter_map(|purpose| entry.lacks(*purpose)));
            }
        }
        let expiries = self.path.iter().chain(&self.trusted).map(|entry| Expiry {
            file: entry.file.clone(),
            subject: entry.details.subject(),
            role: entry.role,
            expires_ms: entry.details.expires_ms(),
        });
        CertificateReport { expiries: expiries.collect(), defects, refused_renewal: None }
    }
}

fn entries(contents: Option<FileContents<'_>>, role: ChainRole) -> Vec<Entry> {
    let Some((file, certificates)) = contents else { return Vec::new() };
    let parsed = certificates.iter().filter_map(CertificateDetails::parse);
    parsed.map(|details| Entry { file: file.to_owned(), role, details }).collect()
}

/// Drops each authority that has been issued again for the same key, or that has expired while others remain.
fn without_leftovers(mut authorities: Vec<Entry>, path: &[Entry]) -> Vec<Entry> {
    let is_valid = |entry: &Entry| entry.details.expires_ms() / 1_000 >= UnixTime::now().as_secs();
    let has_valid =
        path.iter().chain(&authorities).any(|entry| entry.role == ChainRole::Authority && is_valid(entry));
    authorities.sort_by_key(|entry| std::cmp::Reverse(entry.details.expires_ms()));
    let mut used: Vec<Entry> = Vec::new();
    for entry in authorities {
        let is_superseded = path.iter().chain(&used).any(|other| other.details.has_key_of(&entry.details));
        if !is_superseded && (is_valid(&entry) || !has_valid) {
            used.push(entry);
        }
    }
    used
}

/// Removes and returns the issuer of a certificate. Of several with the same name, it is the one that expires last.
fn take_issuer(candidates: &mut Vec<Entry>, of: &Entry) -> Option<Entry> {
    let issuers =
        candidates.iter().enumerate().filter(|(_, entry)| of.details.names_as_issuer(&entry.details));
    let (index, _) = issuers.max_by_key(|(_, entry)| entry.details.expires_ms())?;
    Some(candidates.remove(index))
}

impl Entry {
    fn defect(&self, kind: DefectKind, why: &str) -> Defect {
        let (file, noun, subject) = (self.file.display(), self.role.noun(), self.details.subject());
        Defect { kind, message: format!("{file}: the {noun} {subject:?} {why}") }
    }

    fn out_of_date(&self) -> Option<Defect> {
        Some(match self.details.check_validity(UnixTime::now()).err()? {
            CertificateError::NotValidYetContext { .. } => {
                let why =
                    format!("is not valid before {}; wait, or check the clock", self.details.not_before());
                self.defect(DefectKind::NotValidYet, &why)
            }
            _ => self
                .defect(DefectKind::Expired, &format!("expired at {}; replace it", self.details.not_after())),
        })
    }

    fn lacks(&self, purpose: Purpose) -> Option<Defect> {
        let (kind, end, usage) = match purpose {
            _ if self.details.allows(purpose) => return None,
            Purpose::Server => (DefectKind::NotForServers, "server", "serverAuth"),
            Purpose::Client => (DefectKind::NotForClients, "client", "clientAuth"),
        };
        let why = format!(
            "is not valid for {end} authentication; use one whose extendedKeyUsage includes {usage}, such as \
             those from `tidewire certificates issue`"
        );
        Some(self.defect(kind, &why))
    }
}
