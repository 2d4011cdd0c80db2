//! Tests links with mutual TLS.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, SanType,
};
use tempfile::TempDir;
use tidewire_connectors_base::tls::{Credentials, TlsFiles};
use tidewire_connectors_base::transports::grpc::GrpcTransport;
use tidewire_core::error::LinkErrorKind;
use tidewire_core::transport::conformance::{self, Sides};
use tidewire_core::transport::{DialTarget, Link, Listener, PeerIdentity, Transport};
use tokio::io::AsyncWriteExt;
use tokio::time::timeout;

use super::grpc::{PROCESS, hello, page, target, transport};

const DAY: Duration = Duration::from_hours(24);

/// An authority, and the certificates that it has issued.
struct Authority {
    folder: TempDir,
    params: CertificateParams,
    key: KeyPair,
}

impl Authority {
    fn new(name: &str) -> Self {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let (folder, key) = (TempDir::new().unwrap(), KeyPair::generate().unwrap());
        write(&folder.path().join("ca.crt"), &params.self_signed(&key).unwrap().pem());
        Self { folder, params, key }
    }

    /// Issues a certificate for that name, as `change` would have it.
    fn issue(&self, name: &str, change: impl FnOnce(&mut CertificateParams)) -> TlsFiles {
        let mut params = CertificateParams::new([format!("{name}.example")]).unwrap();
        params.subject_alt_names.push(SanType::URI(format!("tidewire://cluster/{name}").try_into().unwrap()));
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        change(&mut params);
        let (key, issuer) = (KeyPair::generate().unwrap(), Issuer::from_params(&self.params, &self.key));
        let at = |name: String| self.folder.path().join(name);
        let files = TlsFiles {
            certificate: at(format!("{name}.crt")),
            key: at(format!("{name}.key")),
            ca: at("ca.crt".to_owned()),
        };
        write(&files.certificate, &params.signed_by(&key, &issuer).unwrap().pem());
        write(&files.key, &key.serialize_pem());
        files
    }

    /// Its own certificate.
    fn text(&self) -> String {
        self.params.self_signed(&self.key).unwrap().pem()
    }

    fn transport(&self, name: &str) -> GrpcTransport {
        secure(self.issue(name, |_| {}))
    }
}

#[expect(clippy::disallowed_methods, reason = "certificates are no data")]
fn write(path: &Path, text: &str) {
    std::fs::write(path, text).unwrap();
}

#[expect(clippy::disallowed_methods, reason = "certificates have the time of the system")]
fn now() -> SystemTime {
    SystemTime::now()
}

fn secure(files: TlsFiles) -> GrpcTransport {
    transport().with_tls(Arc::new(Credentials::read(files).unwrap()), false)
}

fn https(address: &str) -> DialTarget {
    DialTarget { url: format!("https://{address}"), ..target("") }
}

/// A link with its Hello, and who the server says has called.
async fn called(
    caller: &GrpcTransport,
    target: &DialTarget,
    listener: &mut dyn Listener,
) -> (Link, Option<PeerIdentity>) {
    let mut mine = caller.dial(target).await.unwrap();
    mine.sender.send(hello()).await.unwrap();
    let mut theirs = listener.accept().await.unwrap();
    assert_eq!(theirs.receiver.receive().await.unwrap(), Some(hello()));
    let identity = theirs.receiver.identity().cloned();
    (mine, identity)
}

#[tokio::test]
async fn grpc_under_tls_is_a_transport() {
    let _shared = PROCESS.read().await;
    let authority = Authority::new("ours");
    let sides = || Sides {
        dialler: Arc::new(authority.transport("a")),
        answerer: Arc::new(authority.transport("b")),
        url,
    };
    fn url(address: &str) -> String {
        format!("https://{address}")
    }
    conformance::run(sides).await;
}

#[tokio::test]
async fn each_end_learns_the_names_and_the_expiry_of_the_other() {
    let _shared = PROCESS.read().await;
    let authority = Authority::new("ours");
    let (a, b) = (authority.transport("a"), authority.transport("b"));
    let mut listener = b.listen().await.unwrap();
    assert!(listener.proves_identity());
    let (mine, caller) = called(&a, &https(&listener.address()), &mut *listener).await;
    for (identity, name) in [(caller.as_ref(), "a"), (mine.receiver.identity(), "b")] {
        let identity = identity.unwrap();
        assert_eq!(identity.uris, [format!("tidewire://cluster/{name}")]);
        assert_eq!(identity.dns_names, [format!("{name}.example")]);
        assert!(identity.expires_ms > 0);
    }
    let plain = transport().listen().await.unwrap();
    assert!(!plain.proves_identity());
}

/// The error that a caller gets; no link came of it.
async fn refusal(caller: &GrpcTransport, listener: &mut dyn Listener, target: &DialTarget) -> String {
    let told = match caller.dial(target).await {
        Err(error) => error,
        Ok(mut link) => {
            let _ = link.sender.send(hello()).await;
            link.receiver.receive().await.unwrap_err()
        }
    };
    assert!(timeout(Duration::from_millis(50), listener.accept()).await.is_err(), "{told}");
    told.to_string()
}

#[tokio::test]
async fn a_certificate_that_is_not_valid_is_refused_and_both_ends_say_why() {
    let _shared = PROCESS.read().await;
    let (ours, others) = (Authority::new("ours"), Authority::new("others"));
    let b = ours.transport("b");
    let mut listener = b.listen().await.unwrap();
    let address = https(&listener.address());
    let expired = secure(ours.issue("expired", |params| {
        params.not_before = (now() - 3 * DAY).into();
        params.not_after = (now() - DAY).into();
    }));
    let early = secure(ours.issue("early", |params| params.not_before = (now() + DAY).into()));
    let server_only = secure(ours.issue("server", |params| params.extended_key_usages.truncate(1)));
    let mut stranger = others.issue("a", |_| {});
    stranger.ca = ours.folder.path().join("ca.crt");
    let stranger = secure(stranger);
    for (caller, words) in
        [(&expired, "xpired"), (&early, "xpired"), (&server_only, "ertificate"), (&stranger, "UnknownCA")]
    {
        let told = refusal(caller, &mut *listener, &address).await;
        assert!(told.contains(words), "{told}");
    }
    // And the other way round: a caller finds such a server.
    for (server, words) in [(&expired, "expired"), (&early, "not valid yet"), (&stranger, "UnknownIssuer")] {
        let mut listener = server.listen().await.unwrap();
        let address = https(&listener.address());
        let told = refusal(&ours.transport("a"), &mut *listener, &address).await;
        assert!(told.contains(words), "{told}");
    }
}

#[tokio::test]
async fn a_port_takes_callers_without_tls_only_where_that_is_allowed() {
    let _shared = PROCESS.read().await;
    let authority = Authority::new("ours");
    let a = authority.transport("a");
    let mut strict = authority.transport("b").listen().await.unwrap();
    let address = target(&strict.address());
    let _told = refusal(&transport(), &mut *strict, &address).await;
    let credentials = Arc::new(Credentials::read(authority.issue("b", |_| {})).unwrap());
    let both = transport().with_tls(credentials, true);
    let mut listener = both.listen().await.unwrap();
    assert!(!listener.proves_identity());
    let (_mine, caller) = called(&transport(), &target(&listener.address()), &mut *listener).await;
    assert_eq!(caller, None);
    let (_mine, caller) = called(&a, &https(&listener.address()), &mut *listener).await;
    assert!(caller.is_some());
}

#[tokio::test]
async fn a_certificate_that_changes_on_disk_is_used_for_the_next_connection() {
    let _shared = PROCESS.read().await;
    let authority = Authority::new("ours");
    let credentials = Arc::new(Credentials::read(authority.issue("a", |_| {})).unwrap());
    let a = transport().with_tls(credentials.clone(), false);
    let b = authority.transport("b");
    let mut listener = b.listen().await.unwrap();
    let address = https(&listener.address());
    let (first, before) = called(&a, &address, &mut *listener).await;
    assert!(!credentials.refresh().unwrap(), "nothing has changed");
    let renewed = authority.issue("a", |params| params.not_after = (now() + 9 * DAY).into());
    assert!(credentials.refresh().unwrap());
    drop(first);
    let (_second, after) = called(&a, &address, &mut *listener).await;
    assert_ne!(before, after);
    assert_eq!(after, Some(credentials.identity()));
    authority.issue("a", |params| params.not_after = (now() - DAY).into());
    credentials.refresh().expect_err("no peer would take it");
    write(&renewed.key, "no key");
    let error = credentials.refresh().unwrap_err();
    assert!(error.kind() == LinkErrorKind::Config && error.to_string().contains("a.key"), "{error}");
    assert_eq!(after, Some(credentials.identity()), "the old pair stays");
}

#[tokio::test]
async fn links_leave_a_connection_that_is_old_or_was_made_with_another_certificate() {
    let _shared = PROCESS.read().await;
    let authority = Authority::new("ours");
    let credentials = Arc::new(Credentials::read(authority.issue("a", |_| {})).unwrap());
    let a = transport().with_tls(credentials.clone(), false);
    let mut listener = authority.transport("b").listen().await.unwrap();
    let address = https(&listener.address());
    let (first, _) = called(&a, &address, &mut *listener).await;
    assert!(!first.receiver.is_outdated());
    authority.issue("a", |params| params.not_after = (now() + 9 * DAY).into());
    credentials.refresh().unwrap();
    assert!(first.receiver.is_outdated());
    let (second, caller) = called(&a, &address, &mut *listener).await;
    assert!(!second.receiver.is_outdated());
    assert_eq!((caller, a.connections()), (Some(credentials.identity()), 2), "the first one is still open");

    let old = authority.transport("c").renewing_after(Duration::from_millis(10));
    let (third, _) = called(&old, &address, &mut *listener).await;
    assert!(becomes_outdated(&third).await);

    let age_first = transport().renewing_after(Duration::from_millis(10)).with_tls(credentials, false);
    let (fourth, _) = called(&age_first, &address, &mut *listener).await;
    assert!(becomes_outdated(&fourth).await, "the order of the two calls does not matter");
}

async fn becomes_outdated(link: &Link) -> bool {
    let outdated = async {
        while !link.receiver.is_outdated() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), outdated).await.is_ok()
}

#[tokio::test]
async fn an_old_connection_is_kept_while_no_new_one_can_be_made() {
    let _shared = PROCESS.read().await;
    let authority = Authority::new("ours");
    let mut listener = authority.transport("b").listen().await.unwrap();
    let (server, gate) = (listener.address(), tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap());
    let gate_address = gate.local_addr().unwrap();
    // The gate passes on one connection, and then refuses all others.
    let relay = async {
        let (mut caller, _) = gate.accept().await.unwrap();
        drop(gate);
        let mut server = tokio::net::TcpStream::connect(server).await.unwrap();
        let _ended = tokio::io::copy_bidirectional(&mut caller, &mut server).await;
    };
    let check = async {
        let old = authority.transport("a").renewing_after(Duration::from_secs(2));
        let mut link = old.dial(&https(&gate_address.to_string())).await.unwrap();
        link.sender.send(hello()).await.unwrap();
        let _theirs = listener.accept().await.unwrap();
        tokio::time::sleep(Duration::from_secs(3)).await;
        assert!(!link.receiver.is_outdated());
        let _open_again = tokio::net::TcpListener::bind(gate_address).await.unwrap();
        assert!(becomes_outdated(&link).await);
    };
    tokio::select! { biased;
        () = relay => panic!("the connection was closed"),
        () = check => {}
    }
}

#[tokio::test]
async fn a_caller_whose_authority_is_trusted_no_more_is_cut_off() {
    let _shared = PROCESS.read().await;
    let (ours, others) = (Authority::new("ours"), Authority::new("others"));
    let files = TlsFiles { ca: ours.folder.path().join("both.crt"), ..others.issue("b", |_| {}) };
    write(&files.ca, &(ours.text() + &others.text()));
    let credentials = Arc::new(Credentials::read(files.clone()).unwrap());
    let b = transport().with_tls(credentials.clone(), false);
    let mut listener = b.listen().await.unwrap();
    let a = secure(TlsFiles { ca: files.ca.clone(), ..ours.issue("a", |_| {}) });
    let mut mine = a.dial(&https(&listener.address())).await.unwrap();
    mine.sender.send(hello()).await.unwrap();
    let mut theirs = listener.accept().await.unwrap();
    theirs.receiver.receive().await.unwrap();
    theirs.receiver.admitted();
    write(&files.ca, &others.text());
    assert!(credentials.refresh().unwrap());
    let ended = timeout(Duration::from_secs(10), mine.receiver.receive()).await.expect("it is cut off");
    ended.unwrap_err();
}

#[test]
fn files_that_cannot_be_used_are_named_with_the_reason() {
    let authority = Authority::new("ours");
    let (good, other) = (authority.issue("a", |_| {}), authority.issue("b", |_| {}));
    let no_pem = authority.folder.path().join("text");
    write(&no_pem, "nothing");
    let said = |files: TlsFiles| Credentials::read(files).unwrap_err().to_string();
    for (files, words) in [
        (TlsFiles { certificate: "/missing".into(), ..good.clone() }, ["/missing", "No such file"]),
        (TlsFiles { certificate: no_pem.clone(), ..good.clone() }, ["text", "no PEM certificate"]),
        (TlsFiles { ca: no_pem.clone(), ..good.clone() }, ["text", "no PEM certificate"]),
        (TlsFiles { key: no_pem, ..good.clone() }, ["text", "no PEM private key"]),
        (TlsFiles { key: other.key, ..good.clone() }, ["a.crt", "does not match the key"]),
    ] {
        let error = said(files);
        assert!(words.iter().all(|word| error.contains(word)), "{error}");
    }
    Credentials::read(good.clone()).unwrap().check_issuer().unwrap();
    let others = Authority::new("others");
    let stranger = TlsFiles { ca: others.folder.path().join("ca.crt"), ..good };
    let error = Credentials::read(stranger).unwrap().check_issuer().unwrap_err().to_string();
    assert!(error.contains("UnknownIssuer"), "{error}");
}

#[tokio::test]
async fn a_thousand_refused_callers_keep_no_peer_out() {
    let _alone = PROCESS.write().await;
    let (ours, others) = (Authority::new("ours"), Authority::new("others"));
    let mut listener = ours.transport("b").listen().await.unwrap();
    let (address, target) = (listener.address(), https(&listener.address()));
    let mut stranger = others.issue("a", |_| {});
    stranger.ca = ours.folder.path().join("ca.crt");
    let strangers = async {
        let stranger = secure(stranger);
        let mut silent = std::collections::VecDeque::new();
        for number in 0..1_000 {
            if number % 10 == 0 {
                let called = stranger.dial(&target).await;
                assert!(called.is_err() || called.unwrap().receiver.receive().await.is_err());
                continue;
            }
            // The beginning of a handshake that never goes on.
            let mut stream = tokio::net::TcpStream::connect(&address).await.unwrap();
            let _closed = stream.write_all(b"\x16\x03\x01").await;
            silent.push_back(stream);
            silent.truncate(200);
        }
    };
    let peer = async {
        let a = ours.transport("a");
        let mut mine = a.dial(&target).await.unwrap();
        mine.sender.send(hello()).await.unwrap();
        let mut theirs = listener.accept().await.unwrap();
        theirs.receiver.receive().await.unwrap();
        theirs.receiver.admitted();
        (mine, theirs)
    };
    let ((mut mine, mut theirs), ()) = tokio::join!(peer, strangers);
    let sent = page(1, b"after them".as_slice().into());
    mine.sender.send(sent.clone()).await.unwrap();
    assert_eq!(theirs.receiver.receive().await.unwrap(), Some(sent));
}

#[tokio::test]
async fn a_caller_whose_certificate_expires_is_cut_off() {
    let _shared = PROCESS.read().await;
    let authority = Authority::new("ours");
    let mut listener = authority.transport("b").listen().await.unwrap();
    let brief = authority.issue("a", |params| params.not_after = (now() + Duration::from_secs(2)).into());
    let mut mine = secure(brief).dial(&https(&listener.address())).await.unwrap();
    mine.sender.send(hello()).await.unwrap();
    let mut theirs = listener.accept().await.unwrap();
    theirs.receiver.receive().await.unwrap();
    theirs.receiver.admitted();
    let ended = timeout(Duration::from_secs(15), mine.receiver.receive()).await.expect("it is cut off");
    ended.unwrap_err();
}
