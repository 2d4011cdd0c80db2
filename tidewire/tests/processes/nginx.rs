//! A server behind a real nginx with its default settings. `scripts/test services` runs these tests.
#![expect(clippy::disallowed_methods, reason = "configures a real proxy in a real directory")]

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command};
use std::time::Duration;

use super::server::{Server, free_port};
use super::{TREE, eventually};
use crate::command_line::tidewire;

/// The paths under which the proxy serves the API.
const PREFIXES: [&str; 3] = ["", "/plain", "/tidewire"];

/// A running nginx, which ends when this is dropped.
struct Nginx {
    port: u16,
    process: Child,
}

impl Nginx {
    fn start(server: &Server) -> Self {
        let (port, dir) = (free_port(), server.dir().display());
        let node = format!("http://127.0.0.1:{}", server.http_port());
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
            .map(|kind| format!("{kind}_temp_path {dir}/{kind};"))
            .concat();
        // The last location is the one that docs/reference/http.md recommends.
        let config = format!(
            "daemon off; master_process off; pid {dir}/nginx.pid; events {{}}
             http {{ access_log off; {temporary} server {{ listen 127.0.0.1:{port};
                 location / {{ proxy_pass {node}; }}
                 location /plain/ {{ proxy_pass {node}/; proxy_set_header Host $host; }}
                 location /tidewire/ {{ if ($request_uri ~ ^/tidewire(/.*)$) {{ proxy_pass {node}$1; }} }}
             }} }}"
        );
        let file = server.dir().join("nginx.conf");
        std::fs::write(&file, config).expect("written");
        let spawn = |program| Command::new(program).args(["-e", "stderr", "-c"]).arg(&file).spawn();
        let process = spawn("nginx").or_else(|_| spawn("/usr/sbin/nginx")).expect("nginx is installed");
        let nginx = Self { port, process };
        eventually("nginx listens", 30, || TcpStream::connect(("127.0.0.1", port)).ok());
        nginx
    }

    fn get(&self, target: &str) -> TcpStream {
        let mut connection = TcpStream::connect(("127.0.0.1", self.port)).expect("it listens");
        connection.set_read_timeout(Some(Duration::from_secs(10))).expect("a timeout");
        write!(connection, "GET {target} HTTP/1.1\r\nHost: localhost:{}\r\n\r\n", self.port).expect("sent");
        connection
    }
}

impl Drop for Nginx {
    fn drop(&mut self) {
        self.process.kill().and_then(|()| self.process.wait()).expect("a child of ours");
    }
}

/// Reads until `text` has arrived.
fn await_text(connection: &mut TcpStream, text: &str) {
    let mut received = Vec::new();
    while !received.ends_with(text.as_bytes()) {
        let mut byte = [0];
        let read = connection.read_exact(&mut byte);
        assert!(read.is_ok(), "{read:?} before {text:?}: {}", String::from_utf8_lossy(&received));
        received.push(byte[0]);
    }
}

#[test]
#[ignore = "needs nginx"]
fn needs_nginx_changes_and_events_arrive_without_delay() {
    let mut server = Server::new("a");
    server.start();
    assert_eq!(server.tidewire(&["streams", "append", "mail", "first"]).0, Some(0));
    let nginx = Nginx::start(&server);
    for (round, prefix) in PREFIXES.into_iter().enumerate() {
        let mut changes = nginx.get(&format!("{prefix}/v1/trees/{TREE}/changes"));
        let mut events = nginx.get(&format!("{prefix}/v1/stream/mail?offset=now&live=sse"));
        await_text(&mut changes, "200 OK");
        await_text(&mut events, "200 OK");
        let value = format!("paid-{round}");
        assert!(server.api().wrote("order", &value));
        assert_eq!(server.tidewire(&["streams", "append", "mail", &value]).0, Some(0));
        await_text(&mut changes, &value);
        await_text(&mut events, &value);
    }
}

#[test]
#[ignore = "needs nginx"]
fn needs_nginx_commands_work_under_a_sub_path() {
    let mut server = Server::new("a");
    server.start();
    let nginx = Nginx::start(&server);
    // nginx normalizes the path in the plain location, which would change the other two keys.
    for (prefix, key) in PREFIXES.into_iter().zip(["a//b/../c", "order-17", "d//e/../f?g"]) {
        let url = format!("http://127.0.0.1:{}{prefix}", nginx.port);
        let output = tidewire(&["put", TREE, key, "paid"], Some(&url), b"");
        assert!(output.status.success(), "{output:?}");
        assert_eq!(server.api().scan().get(key).map(String::as_str), Some("paid"), "{prefix}");
    }
}
