//! [`RespClient`]: a small Redis client that shows replies as they were sent.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

trait Socket: Read + Write + Send {}

impl<S: Read + Write + Send> Socket for S {}

/// One connection to a Redis port on loopback.
pub(crate) struct RespClient(BufReader<Box<dyn Socket>>);

fn connect(port: u16) -> TcpStream {
    let stream = TcpStream::connect(("127.0.0.1", port)).expect("it listens");
    stream.set_read_timeout(Some(Duration::from_secs(20))).expect("a timeout");
    stream.set_nodelay(true).expect("a TCP socket");
    stream
}

impl RespClient {
    pub(crate) fn connect(port: u16) -> Self {
        Self(BufReader::new(Box::new(connect(port))))
    }

    pub(crate) fn connect_tls(port: u16, ca: &Path) -> Self {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(ca).expect("a PEM file")).expect("a certificate");
        let provider = Arc::new(tidewire_connectors::tls::cryptography());
        let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let config = config.expect("versions").with_root_certificates(roots).with_no_client_auth();
        let tls = ClientConnection::new(Arc::new(config), "127.0.0.1".try_into().expect("an address"));
        Self(BufReader::new(Box::new(StreamOwned::new(tls.expect("a client"), connect(port)))))
    }

    /// Sends a command whose arguments are separated by spaces, and returns its [reply](Self::reply).
    pub(crate) fn call(&mut self, command: &str) -> String {
        let arguments: Vec<String> =
            command.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
        self.send(format!("*{}\r\n{}", arguments.len(), arguments.concat()).as_bytes());
        self.reply()
    }

    pub(crate) fn send(&mut self, bytes: &[u8]) {
        self.0.get_mut().write_all(bytes).and_then(|()| self.0.get_mut().flush()).expect("sent");
    }

    /// Reads one reply, with spaces for its line breaks, such as `*2 $1 a :5`. It is empty if the server has closed the
    /// connection.
    pub(crate) fn reply(&mut self) -> String {
        let mut line = String::new();
        self.0.read_line(&mut line).expect("a reply or a clean close");
        let mut parts = vec![line.trim_end_matches(['\r', '\n']).to_owned()];
        match (line.chars().next(), line.get(1..).and_then(|rest| rest.trim_end().parse::<usize>().ok())) {
            (Some('$' | '='), Some(length)) => {
                let mut value = vec![0; length + 2];
                self.0.read_exact(&mut value).expect("a whole string");
                parts.push(String::from_utf8_lossy(&value[..length]).into_owned());
            }
            (Some('*' | '~'), Some(length)) => parts.extend((0..length).map(|_| self.reply())),
            (Some('%'), Some(pairs)) => parts.extend((0..2 * pairs).map(|_| self.reply())),
            _ => {}
        }
        parts.join(" ")
    }

    /// Reads everything until the server closes or resets the connection.
    pub(crate) fn rest(&mut self) -> String {
        let mut bytes = Vec::new();
        if let Err(error) = self.0.read_to_end(&mut bytes) {
            assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset, "the connection stays open");
        }
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Checks that the reply to each command starts with the given text.
    #[track_caller]
    pub(crate) fn check(&mut self, script: &[(&str, &str)]) {
        for (command, start) in script {
            let reply = self.call(command);
            assert!(reply.starts_with(start), "{command}: expected {start}, got {reply}");
        }
    }
}
