//! The `certificates` command: creates a certificate authority (CA) and issues site certificates, for deployments that
//! have no CA of their own.

use std::fs::OpenOptions;
use std::io::Write;
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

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
use xxhash_rust::xxh3::xxh3_64;

const DAY: Duration = Duration::from_hours(24);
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
        #[arg(long, value_name = "DAYS", default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=3_650))]
        days: u32,
    },
}

pub fn run(command: &CertificatesCommand, out: &mut dyn Write) -> Result<(), CommandFailure> {
    match command {
        CertificatesCommand::Init { folder } => init(folder, out),
        CertificatesCommand::Issue { folder, cluster, dns, days } => {
            issue(folder, cluster, dns, DAY * *days, out).map(drop)
        }
    }
}

/// Issues a one-day certificate for a temporary site, first creating a CA in `folder` if there is none.
pub fn issue_for_tests(folder: &Path, cluster: &str) -> Result<TlsFiles, CommandFailure> {
    let mut unsaid = std::io::sink();
    if !folder.join("ca.key").exists() {
        init(folder, &mut unsaid)?;
    }
    issue(folder, cluster, &[], DAY, &mut unsaid)
}

fn init(folder: &Path, out: &mut dyn Write) -> Result<(), CommandFailure> {
    #[expect(clippy::disallowed_methods, reason = "the command line has no Disk")]
    std::fs::create_dir_all(folder).map_err(|error| failed(folder, &error))?;
    demand_free(&[folder.join("ca.key"), folder.join("ca.crt")])?;
    let key = KeyPair::generate().map_err(|error| failed(folder, &error))?;
    let certificate = authority(&key).self_signed(&key).map_err(|error| failed(folder, &error))?;
    write(&folder.join("ca.key"), &key.serialize_pem(), 0o600)?;
    write(&folder.join("ca.crt"), &certificate.pem(), 0o644)?;
    writeln!(
        out,
        "copy {} to every site; keep {} private, as it signs certificates",
        shown(folder, "ca.crt"),
        shown(folder, "ca.key")
    )?;
    Ok(())
}

fn issue(
    folder: &Path,
    cluster: &str,
    dns: &[String],
    valid: Duration,
    out: &mut dyn Write,
) -> Result<TlsFiles, CommandFailure> {
    let cluster = ClusterId::new(cluster)?;
    if cluster.as_str() == "ca" {
        return Err(CommandFailure::usage(
            "cannot issue a certificate for the id ca: its file names would clash with those of the CA; \
             create it with another tool",
        ));
    }
    if let Some(name) = dns.iter().find(|name| !is_host(name)) {
        let said = format!("--dns {name:?} is not a host name or IP address; omit the scheme and port");
        return Err(CommandFailure::usage(said));
    }
    let (ca, ca_key) = (folder.join("ca.crt"), folder.join("ca.key"));
    let text = text_file::read(&ca_key).map_err(|error| {
        CommandFailure::usage(format!(
            "{}: {error}; run `tidewire certificates init` to create a CA",
            ca_key.display()
        ))
    })?;
    let signer = KeyPair::from_pem(&text).map_err(|error| failed(&ca_key, &error))?;
    let key = KeyPair::generate().map_err(|error| failed(folder, &error))?;
    let mut wanted = CertificateParams::new(dns).map_err(|error| failed(Path::new("--dns"), &error))?;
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
    let files = TlsFiles {
        certificate: folder.join(format!("{cluster}.crt")),
        key: folder.join(format!("{cluster}.key")),
        ca,
    };
    demand_free(&[files.key.clone(), files.certificate.clone()])?;
    write(&files.key, &key.serialize_pem(), 0o600)?;
    write(&files.certificate, &issued.pem(), 0o644)?;
    if let Err(error) = Credentials::read(files.clone()).and_then(|own| own.check_issuer()) {
        for file in [&files.key, &files.certificate] {
            #[expect(clippy::disallowed_methods, reason = "the command line has no Disk")]
            std::fs::remove_file(file).map_err(|error| failed(file, &error))?;
        }
        let said = format!("{error}; was {} made by `tidewire certificates init`?", files.ca.display());
        return Err(CommandFailure::usage(said));
    }
    writeln!(out, "# Copy these files to {cluster} and add this to its configuration\n[tls]")?;
    for (key, file) in [("certificate", &files.certificate), ("key", &files.key), ("ca", &files.ca)] {
        writeln!(out, "{key} = {}", toml::Value::from(file.display().to_string()))?;
    }
    Ok(files)
}

fn is_host(name: &str) -> bool {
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

fn write(path: &Path, text: &str, mode: u32) -> Result<(), CommandFailure> {
    #[expect(clippy::disallowed_methods, reason = "the command line has no Disk")]
    let opened = OpenOptions::new().write(true).create_new(true).mode(mode).open(path);
    opened.and_then(|mut file| file.write_all(text.as_bytes())).map_err(|error| failed(path, &error))
}

fn failed(path: &Path, error: &dyn std::fmt::Display) -> CommandFailure {
    CommandFailure::usage(format!("{}: {error}", path.display()))
}

fn shown(folder: &Path, name: &str) -> String {
    folder.join(name).display().to_string()
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;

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
