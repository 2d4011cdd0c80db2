//! What SIGHUP does to tokens and certificates, and what health and `config check` say about certificates.
#![expect(clippy::disallowed_methods, reason = "sets up files beside a real process")]

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

use rcgen::{BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair};
use serde_json::{Value, json};

use super::server::Server;
use super::{TREE, eventually};

const KEPT: &str = "a-token-that-is-kept";
const REMOVED: &str = "a-token-that-is-removed";
const ADDED: &str = "a-token-that-is-added";

fn write(server: &Server, name: &str, text: &str) -> PathBuf {
    let path = server.dir().join(name);
    std::fs::write(&path, text).expect("written");
    path
}

/// Sends a request, and returns its status with the open connection.
fn send(server: &Server, request: &str, token: &str, body: &str) -> (u16, BufReader<TcpStream>) {
    let mut stream = TcpStream::connect(("127.0.0.1", server.http_port())).expect("it listens");
    stream.set_read_timeout(Some(Duration::from_secs(10))).expect("a timeout");
    let headers =
        format!("Host: localhost\r\nAuthorization: Bearer {token}\r\nContent-Length: {}", body.len());
    write!(stream, "{request} HTTP/1.1\r\n{headers}\r\n\r\n{body}").expect("sent");
    let (mut response, mut line) = (BufReader::new(stream), String::new());
    response.read_line(&mut line).expect("a response");
    (line[9..12].parse().expect("a status"), response)
}

/// Starts a server whose token file, saved on Windows like its configuration, has two secrets.
fn server_with_tokens() -> Server {
    let mut server = Server::new("a");
    let file = write(&server, "token", &format!("\u{feff}{KEPT}\r\n{REMOVED}\r\n"));
    server.configure(&[], &format!("[[tokens]]\nname = \"app\"\nrole = \"admin\"\nfile = {file:?}"));
    let config = std::fs::read_to_string(server.config()).expect("written").replace('\n', "\r\n");
    let utf16: Vec<u8> = format!("\u{feff}{config}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    std::fs::write(server.config(), utf16).expect("written");
    server.start();
    server
}

#[test]
fn a_removed_token_stops_working_and_its_open_requests_end() {
    let server = server_with_tokens();
    let statuses = || [KEPT, REMOVED, ADDED].map(|token| send(&server, "GET /v1/status", token, "").0);
    let follow = |token| send(&server, &format!("GET /v1/trees/{TREE}/changes?from=now"), token, "");
    let ((200, kept), (200, mut removed)) = (follow(KEPT), follow(REMOVED)) else { panic!("refused") };
    assert_eq!(statuses(), [200, 200, 401]);

    let file = write(&server, "token", &format!("\u{feff}{KEPT}\r\n{ADDED}\r\n"));
    server.reload();
    assert_eq!(statuses(), [200, 401, 200]);
    let put = server.tidewire(&["put", TREE, "later-key", "v", "--token-file", file.to_str().expect("text")]);
    assert_eq!(put.0, Some(0), "{}", put.1);
    assert!(kept.lines().take(100).map_while(Result::ok).any(|line| line.contains("later-key")));
    let mut rest = String::new();
    removed.read_to_string(&mut rest).expect("the server has closed the connection");
    assert!(!rest.contains("later-key"), "{rest}");

    write(&server, "token", KEPT);
    std::fs::write(server.config(), "not a configuration").expect("written");
    server.reload_until("access tokens read again");
    assert_eq!(statuses(), [200, 401, 401]);

    server.configure(&[], "");
    server.reload();
    assert_eq!(statuses(), [401; 3], "removing the last token does not open the server");
}

#[test]
fn a_failed_reload_shows_in_health_until_one_succeeds() {
    let server = server_with_tokens();
    let file = write(&server, "client-token", KEPT);
    let reload_until_status_has = |text: &str| {
        server.hang_up();
        eventually(text, 30, || {
            let status = server.tidewire(&["status", "--token-file", file.to_str().expect("text")]).1;
            status.contains(text).then_some(status)
        })
    };
    write(&server, "token", &format!("{KEPT}\ntoo-short\n"));
    let status = reload_until_status_has("does not contain a valid token");
    assert!(status.contains("health degraded") && !status.contains("too-short"), "{status}");

    write(&server, "token", KEPT);
    let config = std::fs::read(server.config()).expect("readable");
    std::fs::write(server.config(), "not a configuration").expect("written");
    let status = reload_until_status_has("tidewire config check");
    assert!(!status.contains("valid token"), "{status}");

    std::fs::write(server.config(), config).expect("written");
    reload_until_status_has("health ok");
}

#[test]
fn the_first_token_is_reported_as_needing_a_restart() {
    let mut server = Server::new("a");
    server.start();
    let file = write(&server, "token", KEPT);
    server.configure(&[], &format!("[[tokens]]\nname = \"app\"\nfile = {file:?}"));
    server.reload_until("a changed setting needs a restart");
}

#[test]
fn removing_a_token_ends_its_claims_and_no_others() {
    let server = server_with_tokens();
    let file = server.dir().join("token");
    assert_eq!(
        server
            .tidewire(&["streams", "append", "mail", "one", "--token-file", file.to_str().expect("text")])
            .0,
        Some(0)
    );
    let claim = |name: &str, token: &str| {
        let path = format!("/v1/stream/__ds/subscriptions/{name}");
        let wanted =
            json!({"type": "pull-wake", "from": "beginning", "streams": ["mail"], "lease_ttl_ms": 600_000});
        assert_eq!(send(&server, &format!("PUT {path}"), token, &wanted.to_string()).0, 201);
        let bearer = format!("Bearer {token}");
        let (_, lease) =
            server.api().post(&format!("{path}/claim"), &[("Authorization", &bearer)], r#"{"worker":"w"}"#);
        (path, serde_json::from_str::<Value>(&lease).expect("JSON"))
    };
    let claims = [claim("kept", KEPT), claim("removed", REMOVED)];
    let renew = |(path, lease): &(String, Value)| {
        let body = json!({"wake_id": lease["wake_id"], "generation": lease["generation"]}).to_string();
        send(&server, &format!("POST {path}/ack"), lease["token"].as_str().expect("a claim token"), &body).0
    };
    assert_eq!(claims.each_ref().map(renew), [200, 200]);
    write(&server, "token", KEPT);
    server.reload();
    assert_eq!(claims.each_ref().map(renew), [200, 401]);
}

/// Writes `NAME.crt` and `NAME.key`: a self-signed certificate for localhost, as `openssl req -x509` makes it.
fn self_signed(server: &Server, name: &str, days: u32, usages: &[ExtendedKeyUsagePurpose]) -> [PathBuf; 2] {
    let mut params = CertificateParams::new(["localhost".to_owned()]).expect("a name");
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.not_after = (SystemTime::now() + Duration::from_hours(24) * days + Duration::from_hours(1)).into();
    params.extended_key_usages = usages.to_vec();
    let key = KeyPair::generate().expect("a key");
    let certificate = params.self_signed(&key).expect("signed").pem();
    [
        write(server, &format!("{name}.crt"), &certificate),
        write(server, &format!("{name}.key"), &key.serialize_pem()),
    ]
}

fn run(args: &[&str], last: &Path) -> (Option<i32>, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_tidewire")).args(args).arg(last).output().expect("it runs");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

#[test]
fn sighup_renews_certificates_and_health_names_a_refused_renewal() {
    let mut server = Server::new("a");
    let [certificate, key] = self_signed(&server, "site", 5, &[]);
    let trusted = server.dir().join("trusted.crt");
    std::fs::copy(&certificate, &trusted).expect("copied");
    server.configure(
        &[],
        &format!("[tls]\ncertificate = {certificate:?}\nkey = {key:?}\nca = {certificate:?}"),
    );
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
    command.arg("serve").arg("-c").arg(server.config()).env("TIDEWIRE__LISTEN__HTTP_TLS", "true");
    server.start_with(command);
    let url = format!("https://localhost:{}", server.http_port());
    let status = |ca: &Path| run(&["status", "--json", "--url", &url, "--ca"], ca).1;
    let shown = status(&trusted);
    assert!(shown.contains("HTTPS: the certificate") && shown.contains("expires in 5 days"), "{shown}");

    self_signed(&server, "site", 90, &[ExtendedKeyUsagePurpose::ServerAuth]);
    server.reload();
    let shown = status(&certificate);
    assert!(
        shown.contains("replication: the changed certificate files") && shown.contains("clientAuth"),
        "{shown}"
    );
    assert!(!shown.contains("HTTPS:"), "a server needs no more than that: {shown}");
    let (code, checked) = run(&["config", "check"], &server.config());
    assert!(code == Some(2) && checked.contains("clientAuth"), "{checked}");

    self_signed(&server, "site", 90, &[]);
    server.reload();
    let shown: Value = serde_json::from_str(&status(&certificate)).expect("JSON");
    assert_eq!(shown["health"]["state"], "ok", "{shown}");
    assert_eq!(run(&["config", "check"], &server.config()), (Some(0), "ok\n".to_owned()));
    std::fs::remove_file(key).expect("it is there");
    let (code, checked) = run(&["config", "check"], &server.config());
    assert!(code == Some(0) && checked.starts_with("warning: tls:"), "it may exist on the server: {checked}");
}

#[cfg(feature = "http")]
#[test]
fn the_certificates_of_a_sink_are_watched_and_renewed() {
    let mut server = Server::new("a");
    let [ca, _] = self_signed(&server, "hooks", 3, &[]);
    // The tree stays empty, so the sink never connects.
    let url = format!("https://localhost:{}/", server.http_port());
    server.configure(
        &[],
        &format!(
            "[[sinks]]\nname = \"hook\"\ntree = {TREE:?}\ntype = \"http\"\nurl = {url:?}\nca_file = {ca:?}"
        ),
    );
    server.start();
    let reasons = || server.api().json("/v1/status").expect("a status")["health"]["reasons"].to_string();
    assert!(
        reasons().contains("sink hook (t): the CA certificate") && reasons().contains("in 3 days"),
        "{}",
        reasons()
    );
    let gauge = || {
        server.api().admin("GET", "/metrics").1.contains("tidewire_certificate_expires_seconds{use=\"sink\"")
    };
    assert!(gauge());

    write(&server, "hooks.crt", "no certificate");
    server.reload();
    assert!(reasons().contains("contains no PEM certificate"), "{}", reasons());
    assert_eq!(run(&["config", "check"], &server.config()).0, Some(2));

    self_signed(&server, "hooks", 90, &[]);
    server.reload_until("it restarts with them");
    eventually("the site is healthy", 60, || (reasons() == "[]").then_some(()));
    assert_eq!(server.tidewire(&["sinks", "remove", "hook"]).0, Some(0));
    assert!(!gauge());
}
