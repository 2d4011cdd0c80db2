//! The command line and the webhook sink behind a proxy, and with the system's certificate authorities.
//!
//! The host names end in `.test`, and only the proxy of the test knows where they lead.
#![expect(clippy::disallowed_methods, reason = "runs a proxy beside real processes")]

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex};

use super::certificates::certificates;
use super::server::Server;
use super::{TREE, eventually};

/// The most connections that a proxy serves.
const CONNECTIONS: usize = 200;

/// Tunnels every CONNECT with its password to one port on loopback, and answers every other request itself with 204.
pub(super) struct Proxy {
    pub(super) url: String,
    heads: Arc<Mutex<Vec<String>>>,
}

impl Proxy {
    pub(super) fn leading_to(port: u16) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let url = format!("http://me:secret@{}", listener.local_addr().expect("bound"));
        let heads = Arc::new(Mutex::new(Vec::new()));
        let seen = heads.clone();
        std::thread::spawn(move || {
            for client in listener.incoming().take(CONNECTIONS).flatten() {
                let seen = seen.clone();
                std::thread::spawn(move || Self::serve(client, port, &seen));
            }
        });
        Self { url, heads }
    }

    fn serve(mut client: TcpStream, port: u16, seen: &Mutex<Vec<String>>) -> std::io::Result<()> {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            let mut byte = [0];
            client.read_exact(&mut byte)?;
            head.push(byte[0].into());
        }
        seen.lock().expect("not poisoned").push(head.clone());
        if !head.starts_with("CONNECT ") {
            client.write_all(b"HTTP/1.1 204 No Content\r\n\r\n")?;
            return std::io::copy(&mut client, &mut std::io::sink()).map(drop);
        }
        if !head.contains("Basic bWU6c2VjcmV0") {
            return client
                .write_all(b"HTTP/1.1 407 Proxy Authentication Required\r\nContent-Length: 0\r\n\r\n");
        }
        let mut server = TcpStream::connect(("127.0.0.1", port))?;
        client.write_all(b"HTTP/1.1 200 Connection established\r\n\r\n")?;
        let (mut from_client, mut to_server) = (client.try_clone()?, server.try_clone()?);
        std::thread::spawn(move || {
            std::io::copy(&mut from_client, &mut to_server).and_then(|_| to_server.shutdown(Shutdown::Write))
        });
        std::io::copy(&mut server, &mut client)?;
        client.shutdown(Shutdown::Write)
    }

    /// Returns how many requests began like this and carried the credentials.
    pub(super) fn count(&self, start: &str) -> usize {
        let heads = self.heads.lock().expect("not poisoned");
        heads.iter().filter(|head| head.starts_with(start) && head.contains("Basic bWU6c2VjcmV0")).count()
    }

    /// Returns a command for the binary that has only this proxy, and the system authorities in `ca`.
    pub(super) fn command(&self, ca: &Path) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
        command
            .env_clear()
            .env("HTTPS_PROXY", &self.url)
            .env("http_proxy", &self.url)
            .env("SSL_CERT_FILE", ca);
        command
    }
}

/// Starts a server with HTTPS for `site.test` and `localhost`. Its CA is in the folder `authority`.
fn https_server() -> Server {
    let mut server = Server::new("a");
    let authority = server.dir().join("authority");
    assert!(certificates(&["init"], &authority).0);
    server.configure(
        &[],
        &certificates(&["issue", "a", "--dns", "site.test", "--dns", "localhost"], &authority).1,
    );
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
    command.arg("serve").arg("-c").arg(server.config());
    command.env("TIDEWIRE__LISTEN__HTTP_TLS", "true").env("TIDEWIRE__LISTEN__NAMES", "site.test");
    server.start_with(command);
    server
}

#[test]
fn the_command_line_uses_the_proxy_except_for_loopback_and_trusts_the_system() {
    let server = https_server();
    let (proxy, ca) = (Proxy::leading_to(server.http_port()), server.dir().join("authority/ca.crt"));
    let put = |url: &str, ca: &Path| {
        let output = proxy.command(ca).args(["put", TREE, "k", "v", "--url", url]).output().expect("it runs");
        (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    assert_eq!(put(&format!("https://localhost:{}", server.http_port()), &ca), (Some(0), String::new()));
    assert_eq!(proxy.count(""), 0);
    assert_eq!(put("https://site.test", &ca), (Some(0), String::new()));
    assert_eq!(proxy.count("CONNECT site.test:443 "), 1);

    let (code, message) = put("https://other.test", &ca);
    assert!(code == Some(3) && message.contains("not valid for name"), "{message}");
    let (code, message) = put("https://site.test", &server.dir().join("missing"));
    assert!(code == Some(3) && message.contains("not trusted"), "{message}");
    assert!(message.contains("HTTPS_PROXY") && !message.contains("secret"), "{message}");
}

#[cfg(feature = "http")]
#[test]
fn webhooks_go_through_the_proxy_and_trust_the_system() {
    let receiver = https_server();
    let proxy = Proxy::leading_to(receiver.http_port());
    let sink = |name: &str, url: &str| {
        format!("[[sinks]]\nname = {name:?}\ntree = {TREE:?}\ntype = \"http\"\nurl = {url:?}\n")
    };
    // A stream accepts any JSON, so it can stand in for a webhook. Creating it opens the first tunnel.
    let mut create = proxy.command(&receiver.dir().join("authority/ca.crt"));
    create.args(["streams", "create", "hook", "--type", "application/json", "--url", "https://site.test"]);
    assert!(create.output().expect("it runs").status.success());
    let secure = sink("secure", "https://site.test/v1/stream/hook");
    let mut sender = Server::new("b");
    sender.configure(&[], &(secure + &sink("plain", "http://plain.test/hook")));
    let mut command = proxy.command(&receiver.dir().join("authority/ca.crt"));
    command.arg("serve").arg("-c").arg(sender.config());
    sender.start_with(command);
    assert!(sender.api().wrote("k", "v"));
    eventually("both sinks deliver", 60, || {
        let status = sender.api().json("/v1/status")?;
        let has_delivered = |sink: usize| status["sinks"][sink]["delivered"].as_u64() > Some(0);
        (has_delivered(0) && has_delivered(1)).then_some(())
    });
    assert_eq!((proxy.count("CONNECT site.test:443 "), proxy.count("POST http://plain.test/hook ")), (2, 1));
}
