//! The `certificates` command: creates a certificate authority (CA) and issues site certificates, for deployments that
//! have no CA of their own.

use std::io::Write;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use base64::Engine as _;
use clap::Subcommand;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, SanType,
};
use tidewire_cluster::terminal::CommandFailure;
use tidewire_connectors::text_file;
use tidewire_connectors::tls::{Credentials, TlsFiles};
use tidewire_core::clock::{SystemClock, WallClock};
use tidewire_core::id::ClusterId;
use tidewire_core::transport::CertificateNames;
use x509_cert::der::Decode;
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;
use xxhash_rust::xxh3::xxh3_64;

use crate::whole_file::{self, PUBLIC, SECRET, failed};

const DAY: Duration = Duration::from_hours(24);
const DEFAULT_DAYS: u32 = 365;
/// How long an authority is valid.
const AUTHORITY: Duration = Duration::from_hours(24 * 3_650);
/// How far certificates are backdated, to tolerate slow clocks.
const BEFORE: Duration = DAY;

#[derive(Debug, Subcommand)]
pub enum CertificatesCommand {
    /// Create a certificate authority (CA): ca.crt to copy to every site, and ca.key to keep private
    Init {
        /// The directory for both files, created if it does not exist
        folder: PathBuf,
    },
    /// Issue a certificate and a private key for a site
    Issue {
        /// The directory that contains ca.crt and ca.key
        folder: PathBuf,
        /// The site's cluster.id
        cluster: String,
        /// A DNS name or IP address to add to the certificate, as HTTPS clients require; may be repeated
        #[arg(long, value_name = "NAME")]
        dns: Vec<String>,
        /// The number of days for which the certificate is valid
        #[arg(long, value_name = "DAYS", default_value_t = DEFAULT_DAYS, value_parser = clap::value_parser!(u32).range(1..=3_650))]
        days: u32,
        /// Replace the site's certificate with a new one that has the same key and names, and any added with --dns
        #[arg(long)]
        renew: bool,
    },
}

pub fn run(command: &CertificatesCommand, out: &mut dyn Write) -> Result<(), CommandFailure> {
    match command {
        CertificatesCommand::Init { folder } => init(folder, out),
        CertificatesCommand::Issue { folder, cluster, dns, days, renew: false } => {
            let files = site_files(folder, cluster)?;
            demand_free(&[files.key, files.certificate])
                .map_err(|failure| failure.with("to replace only the certificate, add --renew"))?;
            let files = issue(folder, cluster, dns, DAY * *days)?;
            writeln!(out, "# Copy these files to {cluster} and add this to its configuration\n[tls]")?;
            for (key, file) in [("certificate", &files.certificate), ("key", &files.key), ("ca", &files.ca)] {
                writeln!(out, "{key} = {}", toml::Value::from(file.display().to_string()))?;
            }
            Ok(())
        }
        CertificatesCommand::Issue { folder, cluster, dns, days, renew: true } => {
            let files = reissue(folder, cluster, dns, *days)?;
            writeln!(
                out,
                "renewed {}; copy it over the old file on {cluster}, which loads it within 10 seconds",
                files.certificate.display()
            )?;
            Ok(())
        }
    }
}

/// Renews a site's certificate for the default time, and returns it as PEM.
pub(crate) fn renew(folder: &Path, cluster: &str) -> Result<String, CommandFailure> {
    whole_file::read(&reissue(folder, cluster, &[], DEFAULT_DAYS)?.certificate)
}

fn reissue(folder: &Path, cluster: &str, dns: &[String], days: u32) -> Result<TlsFiles, CommandFailure> {
    let files = site_files(folder, cluster)?;
    if let Some(file) = [&files.key, &files.certificate].into_iter().find(|file| !file.exists()) {
        return Err(failed(file, &"is missing, and a renewal needs it; copy it back from the site"));
    }
    let files = issue(folder, cluster, dns, DAY * days)?;
    update_site_folder(&folder.join("..").join(cluster), cluster, &files)?;
    Ok(files)
}

/// Replaces the certificate in the folder that `init` wrote for a site, so that a recovery does not start with an expired one.
fn update_site_folder(folder: &Path, cluster: &str, renewed: &TlsFiles) -> Result<(), CommandFailure> {
    let copy = site_files(folder, cluster)?;
    if whole_file::read(&copy.key).ok() != Some(whole_file::read(&renewed.key)?) {
        return Ok(());
    }
    whole_file::write(&copy.certificate, &whole_file::read(&renewed.certificate)?, PUBLIC)
}

/// Issues or renews a certificate that serves both HTTPS at `host` and replication.
pub(crate) fn issue_for_host(folder: &Path, cluster: &str, host: &str) -> Result<TlsFiles, CommandFailure> {
    issue(folder, cluster, &[host.to_owned()], DAY * DEFAULT_DAYS)
}

/// Issues a one-day certificate for a temporary site, first creating a CA in `folder` if there is none.
pub fn issue_for_tests(folder: &Path, cluster: &str) -> Result<TlsFiles, CommandFailure> {
    if !folder.join("ca.key").exists() {
        init(folder, &mut std::io::sink())?;
    }
    issue(folder, cluster, &[], DAY)
}

pub(crate) fn init(folder: &Path, out: &mut dyn Write) -> Result<(), CommandFailure> {
    demand_free(&[folder.join("ca.key"), folder.join("ca.crt")])?;
    let key = KeyPair::generate().map_err(|error| failed(folder, &error))?;
    let certificate = authority(&key).self_signed(&key).map_err(|error| failed(folder, &error))?;
    whole_file::create(&folder.join("ca.key"), &key.serialize_pem(), SECRET)?;
    whole_file::create(&folder.join("ca.crt"), &certificate.pem(), PUBLIC)?;
    writeln!(
        out,
        "copy {} to every site; keep {} private, as it signs certificates",
        shown(folder, "ca.crt"),
        shown(folder, "ca.key")
    )?;
    Ok(())
}

fn site_files(folder: &Path, cluster: &str) -> Result<TlsFiles, CommandFailure> {
    let cluster = ClusterId::new(cluster)?;
    if cluster.as_str() == "ca" {
        return Err(CommandFailure::usage(
            "cannot issue a certificate for the id ca: its file names would clash with those of the CA; \
             create it with another tool",
        ));
    }
    Ok(TlsFiles {
        certificate: folder.join(format!("{cluster}.crt")),
        key: folder.join(format!("{cluster}.key")),
        ca: folder.join("ca.crt"),
    })
}

/// Writes a site's certificate. An existing key is kept, so that a renewal replaces just one file.
fn issue(folder: &Path, cluster: &str, dns: &[String], valid: Duration) -> Result<TlsFiles, CommandFailure> {
    let (files, cluster) = (site_files(folder, cluster)?, ClusterId::new(cluster)?);
    if let Some(name) = dns.iter().find(|name| !is_host(name)) {
        let said = format!("--dns {name:?} is not a host name or IP address; omit the scheme and port");
        return Err(CommandFailure::usage(said));
    }
    let ca_key = folder.join("ca.key");
    let text = text_file::read(&ca_key).map_err(|error| {
        CommandFailure::usage(format!(
            "{}: {error}; run `tidewire certificates init` to create a CA",
            ca_key.display()
        ))
    })?;
    let signer = KeyPair::from_pem(&text).map_err(|error| failed(&ca_key, &error))?;
    let has_key = files.key.exists();
    let key = if has_key { KeyPair::from_pem(&whole_file::read(&files.key)?) } else { KeyPair::generate() };
    let key = key.map_err(|error| failed(&files.key, &error))?;
    let mut hosts = dns.to_vec();
    if files.certificate.exists() {
        let earlier = hosts_of(&whole_file::read(&files.certificate)?);
        let earlier = earlier.ok_or_else(|| failed(&files.certificate, &"is not a certificate"))?;
        hosts.extend(earlier.into_iter().filter(|host| !dns.contains(host)));
    }
    let mut wanted = CertificateParams::new(hosts).map_err(|error| failed(Path::new("--dns"), &error))?;
    let uri = CertificateNames::uri(&cluster);
    wanted.subject_alt_names.push(SanType::URI(uri.try_into().map_err(|error| failed(folder, &error))?));
    wanted.distinguished_name.push(DnType::CommonName, cluster.as_str());
    // RFC 5280 asks for both key identifiers, and strict clients check that. `ExplicitNoCa` adds the subject's.
    wanted.is_ca = IsCa::ExplicitNoCa;
    wanted.use_authority_key_identifier_extension = true;
    wanted.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    wanted.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let wanted = lasting(wanted, valid);
    let issued = wanted
        .signed_by(&key, &Issuer::new(authority(&signer), signer))
        .map_err(|error| failed(folder, &error))?;
    let certificate = whole_file::draft(&files.certificate, &issued.pem(), PUBLIC)?;
    let key = whole_file::draft(&files.key, &key.serialize_pem(), SECRET)?;
    let drafts =
        TlsFiles { certificate: certificate.path().into(), key: key.path().into(), ca: files.ca.clone() };
    if let Err(error) = Credentials::read(drafts).and_then(|own| own.check_issuer()) {
        let message = format!("{error}; was {} made by `tidewire certificates init`?", files.ca.display());
        return Err(CommandFailure::usage(message));
    }
    if !has_key {
        key.persist_noclobber(&files.key).map_err(|error| failed(&files.key, &error))?;
    }
    certificate.persist(&files.certificate).map_err(|error| failed(&files.certificate, &error))?;
    Ok(files)
}

/// Returns the DNS names and IP addresses in the first certificate of a PEM file.
fn hosts_of(pem: &str) -> Option<Vec<String>> {
    let encoded: String = pem.split("-----").nth(2)?.split_whitespace().collect();
    let der = base64::engine::general_purpose::STANDARD.decode(encoded).ok()?;
    let names = x509_cert::Certificate::from_der(&der)
        .ok()?
        .tbs_certificate()
        .get_extension::<SubjectAltName>()
        .ok()?;
    let host = |name| match name {
        GeneralName::DnsName(name) => Some(name.to_string()),
        GeneralName::IpAddress(address) => {
            let short = <[u8; 4]>::try_from(address.as_bytes()).map(IpAddr::from);
            Some(
                short
                    .or_else(|_| <[u8; 16]>::try_from(address.as_bytes()).map(IpAddr::from))
                    .ok()?
                    .to_string(),
            )
        }
        _ => None,
    };
    Some(names.into_iter().flat_map(|(_, names)| names.0).filter_map(host).collect())
}

pub(crate) fn is_host(name: &str) -> bool {
    let part = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.');
    name.parse::<IpAddr>().is_ok() || !name.is_empty() && name.bytes().all(part)
}

/// Returns the parameters of the CA. They depend only on its key, so `issue` needs no other file.
///
/// Each CA has a unique name. With equal names, a certificate from another CA would be reported as having a bad
/// signature instead of an unknown issuer.
fn authority(key: &KeyPair) -> CertificateParams {
    let mut authority = CertificateParams::default();
    let name = format!("Tidewire authority {:08x}", xxh3_64(key.public_key_raw()) >> 32);
    authority.distinguished_name.push(DnType::CommonName, name);
    authority.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    authority.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    lasting(authority, AUTHORITY)
}

fn lasting(mut params: CertificateParams, valid: Duration) -> CertificateParams {
    let now = UNIX_EPOCH + Duration::from_millis(SystemClock.now_millis());
    params.not_before = (now - BEFORE).into();
    params.not_after = (now + valid).into();
    params
}

/// Fails if any of `files` exists. An existing certificate or key may be in use, so neither it nor its counterpart is
/// written.
fn demand_free(files: &[PathBuf]) -> Result<(), CommandFailure> {
    match files.iter().find(|file| file.exists()) {
        Some(file) => Err(failed(file, &"already exists and may be in use; move it away first")),
        None => Ok(()),
    }
}

fn shown(folder: &Path, name: &str) -> String {
    folder.join(name).display().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The DER that precedes the 20 bytes of a key identifier, in each of the two extensions.
    const SUBJECT_KEY: &[u8] = b"\x55\x1d\x0e\x04\x16\x04\x14";
    const AUTHORITY_KEY: &[u8] = b"\x55\x1d\x23\x04\x18\x30\x16\x80\x14";

    fn key_identifier(file: &Path, extension: &[u8]) -> Vec<u8> {
        let text = text_file::read(file).expect("written");
        let encoded: String = text.lines().filter(|line| !line.starts_with("-----")).collect();
        let der = base64::engine::general_purpose::STANDARD.decode(encoded).expect("base64");
        let start =
            memchr::memmem::find(&der, extension).expect("the extension is present") + extension.len();
        der[start..start + 20].to_vec()
    }

    #[test]
    fn an_issued_certificate_has_the_key_identifiers_that_strict_clients_require() {
        let folder = tempfile::tempdir().expect("a directory");
        let TlsFiles { certificate, ca, .. } = issue_for_tests(folder.path(), "a").expect("issued");
        assert_eq!(key_identifier(&certificate, AUTHORITY_KEY), key_identifier(&ca, SUBJECT_KEY));
        assert_ne!(key_identifier(&certificate, SUBJECT_KEY), key_identifier(&ca, SUBJECT_KEY));
    }
}
