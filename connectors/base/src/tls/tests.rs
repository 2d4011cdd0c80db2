//! Tests that each kind of certificate that people have either works or is refused with its cause.

use std::sync::Arc;

use rcgen::{CertificateParams, ExtendedKeyUsagePurpose};
use rustls::ServerConfig;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::test_certificates::{Folder, TestCertificate, expires_in};
use super::*;

fn only(usage: ExtendedKeyUsagePurpose) -> impl FnOnce(&mut CertificateParams) {
    |params| params.extended_key_usages = vec![usage]
}

fn unchanged(_: &mut CertificateParams) {}

/// Connects to `host` at a server that presents `certificate` and signs with the key of `signer`.
async fn connect(
    host: &str,
    (certificate, signer): (&TestCertificate, &TestCertificate),
    trusted: &TestCertificate,
) -> Result<(), String> {
    let folder = Folder::new();
    let client = TlsClient::trusting(Some(&folder.write("ca.crt", &trusted.pem))).unwrap();
    let key = PrivateKeyDer::Pkcs8(signer.key.serialize_der().into());
    let key = cryptography().key_provider.load_private_key(key).unwrap();
    let pair = SingleCertAndKey::from(CertifiedKey::new(vec![certificate.der.clone()], key));
    let server = ServerConfig::builder_with_provider(Arc::new(cryptography()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(pair));
    let (near, far) = tokio::io::duplex(64 * 1024);
    let (connected, _) =
        tokio::join!(client.connect(host, near), TlsAcceptor::from(Arc::new(server)).accept(far));
    connected.map(drop).map_err(|error| explain_failure(&error, "ca_file").unwrap())
}

#[tokio::test]
async fn a_trusted_self_signed_authority_serves_as_a_server_and_passes_every_usual_check() {
    let own = TestCertificate::authority("shop.test", None, unchanged);
    assert_eq!(connect("shop.test", (&own, &own), &own).await, Ok(()));

    let namesake = TestCertificate::authority("shop.test", None, unchanged);
    let expired = TestCertificate::authority("shop.test", None, expires_in(-1));
    let early = TestCertificate::authority("shop.test", None, |params| {
        params.not_before = rcgen::date_time_ymd(4000, 1, 1);
    });
    let for_clients =
        TestCertificate::authority("shop.test", None, only(ExtendedKeyUsagePurpose::ClientAuth));
    let root = TestCertificate::authority("root.test", None, unchanged);
    let intermediate = TestCertificate::authority("shop.test", Some(&root), unchanged);
    for (host, server, trusted, cause) in [
        ("other.test", (&own, &own), &own, "not valid for name"),
        ("shop.test", (&own, &namesake), &own, "BadSignature"),
        ("shop.test", (&namesake, &namesake), &own, "add the missing certificate to ca_file"),
        ("shop.test", (&expired, &expired), &expired, "expired"),
        ("shop.test", (&early, &early), &early, "not valid yet"),
        ("shop.test", (&for_clients, &for_clients), &for_clients, "InvalidPurpose"),
        ("shop.test", (&intermediate, &intermediate), &root, "CA:TRUE"),
    ] {
        let error = connect(host, server, trusted).await.expect_err(cause);
        assert!(error.contains(cause), "{cause}: {error}");
    }

    let mut damaged = own.der.to_vec();
    *damaged.last_mut().unwrap() ^= 1;
    let damaged = details::CertificateDetails::parse(&CertificateDer::from(damaged)).unwrap();
    assert!(damaged.check_self_signature().is_err());
}

#[tokio::test]
async fn sites_with_self_signed_certificates_link_only_if_each_trusts_the_other() {
    let [a, b] = ["a.test", "b.test"].map(|name| TestCertificate::authority(name, None, unchanged));
    let read =
        |own, trusted: &[&TestCertificate]| Credentials::read(Folder::new().files(&[own], trusted)).unwrap();
    let link = async |client: Credentials, server: Credentials| {
        let (near, far) = tokio::io::duplex(64 * 1024);
        let dialled = TlsConnector::from(client.client()).connect("b.test".try_into().unwrap(), near);
        let (dialled, accepted) = tokio::join!(dialled, TlsAcceptor::from(server.server()).accept(far));
        dialled.is_ok() && accepted.is_ok()
    };
    read(&a, &[&a, &b]).check_issuer().unwrap();
    assert!(link(read(&a, &[&b]), read(&b, &[&a])).await);
    assert!(!link(read(&a, &[&b]), read(&b, &[&b])).await);
    assert!(!link(read(&a, &[&a]), read(&b, &[&a])).await);
}

#[test]
fn a_renewal_that_would_cut_the_links_is_refused_with_its_cause() {
    let (folder, root) = (Folder::new(), TestCertificate::authority("root.test", None, unchanged));
    let middle = TestCertificate::authority("middle.test", Some(&root), unchanged);
    let lapsed = TestCertificate::authority("lapsed.test", Some(&root), expires_in(-1));
    let narrow =
        TestCertificate::authority("narrow.test", Some(&root), only(ExtendedKeyUsagePurpose::ServerAuth));
    let under = |issuer| TestCertificate::new("a.test", Some(issuer), unchanged);
    let limited = |usage| TestCertificate::new("a.test", Some(&root), only(usage));
    let credentials = Credentials::read(folder.files(&[&under(&middle), &middle], &[&root])).unwrap();
    let before = credentials.report().expiries;
    for (chain, cause) in [
        (&[&limited(ExtendedKeyUsagePurpose::ServerAuth)][..], "clientAuth"),
        (&[&limited(ExtendedKeyUsagePurpose::ClientAuth)], "serverAuth"),
        (&[&under(&middle)], "issued by \"CN=middle.test\""),
        (&[&under(&lapsed), &lapsed], "intermediate certificate \"CN=lapsed.test\" expired"),
        (&[&under(&narrow), &narrow], "\"CN=narrow.test\" is not valid for client"),
        (&[&middle], "CA:TRUE"),
    ] {
        folder.files(chain, &[&root]);
        let error = credentials.refresh().expect_err(cause).to_string();
        assert!(error.contains(cause), "{cause}: {error}");
        let report = credentials.report();
        assert_eq!((report.refused_renewal, &report.expiries), (Some(error), &before));
    }
    folder.files(&[&under(&root)], &[&root]);
    assert!(credentials.refresh().unwrap());
    assert_eq!(credentials.report().refused_renewal, None);
}

#[test]
fn a_renewal_is_not_installed_over_a_file_that_also_holds_the_key() {
    let (folder, root) = (Folder::new(), TestCertificate::authority("root.test", None, unchanged));
    let own = TestCertificate::new("a.test", Some(&root), expires_in(30));
    let (apart, renewed) = (folder.files(&[&own], &[&root]), own.renewed(&root, 300));
    let both = folder.write("both.pem", own.pem.clone() + &own.key.serialize_pem());
    let together = TlsFiles { certificate: both.clone(), key: both, ..apart.clone() };
    let error = Credentials::read(together.clone()).unwrap().install(&renewed).unwrap_err().to_string();
    assert!(error.contains("also holds the key"), "{error}");
    Credentials::read(together).unwrap();

    let credentials = Credentials::read(apart.clone()).unwrap();
    let before = credentials.identity().expires_ms;
    credentials.install(&renewed).unwrap();
    assert!(Credentials::read(apart).unwrap().identity().expires_ms > before);
}

#[test]
fn an_https_certificate_is_not_replaced_by_one_that_clients_would_refuse() {
    let folder = Folder::new();
    let write = |change: Box<dyn FnOnce(&mut CertificateParams)>| {
        folder.files(&[&TestCertificate::new("a.test", None, change)], &[])
    };
    let files = write(Box::new(unchanged));
    let https = ServerCertificate::read(files.certificate, files.key).unwrap();
    write(Box::new(expires_in(-1)));
    assert!(https.refresh().unwrap_err().to_string().contains("expired"));
    write(Box::new(only(ExtendedKeyUsagePurpose::ClientAuth)));
    assert!(https.refresh().unwrap_err().to_string().contains("serverAuth"));
    write(Box::new(only(ExtendedKeyUsagePurpose::ServerAuth)));
    assert!(https.refresh().unwrap());
}

#[test]
fn a_file_that_cannot_be_loaded_is_refused_with_its_real_cause() {
    let (folder, root) = (Folder::new(), TestCertificate::authority("root.test", None, unchanged));
    let own = TestCertificate::new("a.test", Some(&root), unchanged);
    let encrypted = own.key.serialize_pem().replace("PRIVATE KEY", "ENCRYPTED PRIVATE KEY");
    let unknown_key = "-----BEGIN PRIVATE KEY-----\nMAA=\n-----END PRIVATE KEY-----\n";
    for (name, contents, cause) in [
        ("own.crt", include_str!("fixtures/p521.crt").as_bytes(), "ECDSA P-521"),
        ("own.crt", include_str!("fixtures/rsa1024.crt").as_bytes(), "RSA with 1024 bits"),
        ("own.crt", include_str!("fixtures/version1.crt").as_bytes(), "version 1"),
        ("own.crt", (root.pem.clone() + &own.pem).as_bytes(), "wrong order"),
        ("own.crt", own.der.as_ref(), "DER"),
        ("own.key", encrypted.as_bytes(), "passphrase"),
        ("own.key", unknown_key.as_bytes(), "not supported"),
        ("ca.crt", include_str!("fixtures/p521.crt").as_bytes(), "ECDSA P-521"),
    ] {
        let files = folder.files(&[&own], &[&root]);
        folder.write(name, contents);
        let error = Credentials::read(files).expect_err(cause).to_string();
        assert!(error.contains(name) && error.contains(cause), "{cause}: {error}");
    }
}

#[test]
fn pem_files_saved_on_windows_are_read() {
    let (folder, root) = (Folder::new(), TestCertificate::authority("root.test", None, unchanged));
    let middle = TestCertificate::authority("middle.test", Some(&root), unchanged);
    let own = TestCertificate::new("a.test", Some(&middle), unchanged);
    let saved = |pem: &str| format!("\u{feff}{}", pem.replace('\n', "\r\n"));
    let files = TlsFiles {
        certificate: folder.write("own.crt", saved(&format!("{}{}", own.pem, middle.pem))),
        key: folder.write("own.key", saved(&own.key.serialize_pem())),
        ca: folder
            .write("ca.crt", saved(&root.pem).encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()),
    };
    TlsClient::trusting(Some(&files.ca)).unwrap();
    Credentials::read(files).unwrap().check_issuer().unwrap();
}

#[test]
fn every_certificate_in_use_has_an_expiry_and_unrelated_ones_have_none() {
    let (folder, root) = (Folder::new(), TestCertificate::authority("root.test", None, expires_in(3)));
    let middle = TestCertificate::authority("middle.test", Some(&root), unchanged);
    let own = TestCertificate::new("a.test", Some(&middle), unchanged);
    let of_peers = TestCertificate::authority("peers.test", None, unchanged);
    let retired = TestCertificate::authority("retired.test", None, expires_in(-1));
    let watched = |report: CertificateReport| -> Vec<_> {
        report
            .expiries
            .into_iter()
            .map(|expiry| format!("{} {}", expiry.role.noun(), expiry.subject))
            .collect()
    };
    let expected = [
        "certificate CN=a.test",
        "intermediate certificate CN=middle.test",
        "CA certificate CN=root.test",
        "CA certificate CN=peers.test",
    ];
    let files = folder.files(&[&own, &middle], &[&retired, &of_peers, &root]);
    assert_eq!(watched(Credentials::read(files.clone()).unwrap().report()), expected);
    let https = ServerCertificate::read(files.certificate.clone(), files.key.clone()).unwrap();
    assert_eq!(watched(https.report()), expected[..2]);
    let sink =
        ClientFiles { ca: Some(files.ca), pair: Some((files.certificate, files.key)), uses_openssl: true };
    assert_eq!(watched(sink.inspect().unwrap()), expected);

    let public: Vec<_> =
        (0..20).map(|n| TestCertificate::authority(&format!("ca{n}.test"), None, unchanged)).collect();
    let bundle: Vec<_> = public.iter().chain([&root]).collect();
    folder.files(&[&own, &middle], &bundle);
    assert_eq!(watched(sink.inspect().unwrap()), expected[..3]);
}
