//! Webhook subscriptions of the real server, with receivers on loopback.

#![expect(clippy::disallowed_methods, reason = "the servers read real files")]

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;

use serde_json::{Value, json};

use super::eventually;
use super::server::Server;

const SUBSCRIPTION: &str = "/v1/trees/t/streams/__ds/subscriptions/my%20hook";
const ADMIN: &str = "an-admin-token-of-sufficient-length";

struct Receiver {
    listener: TcpListener,
    origin: String,
}

impl Receiver {
    fn new() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        listener.set_nonblocking(true).expect("a socket");
        Self { origin: format!("http://{}", listener.local_addr().expect("bound")), listener }
    }

    /// Answers the next request with a status and any further header lines. Returns the request's head and body.
    fn answer(&self, status: &str) -> (String, Value) {
        let (mut socket, _) = eventually("a webhook arrives", 120, || self.listener.accept().ok());
        socket.set_nonblocking(false).expect("a socket");
        let (mut reader, mut head) = (BufReader::new(&socket), String::new());
        while reader.read_line(&mut head).expect("a line") > 2 {}
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        let body = serde_json::from_reader(reader.take(length.expect("a length"))).expect("JSON");
        socket.write_all(format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n").as_bytes()).expect("sent");
        (head, body)
    }
}

/// Restarts the server with an allow list and with these key files, which are created if necessary.
fn restart(server: &mut Server, origins: &[&str], keys: &[&str]) {
    let keys = Vec::from_iter(keys.iter().map(|name| server.dir().join(name)));
    for file in keys.iter().filter(|file| !file.exists()) {
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ED25519).expect("a key");
        std::fs::write(file, key.serialize_pem()).expect("written");
    }
    let token = server.dir().join("token");
    std::fs::write(&token, ADMIN).expect("written");
    server.configure(&[], &format!("[streams]\nwebhook_allow = {origins:?}\nwebhook_key_files = {keys:?}"));
    let config = std::fs::read_to_string(server.config()).expect("readable");
    std::fs::write(server.config(), config.replace("[listen]", &format!("[listen]\ntoken_file = {token:?}")))
        .expect("written");
    if server.runs() {
        server.kill();
    }
    server.start();
}

fn call(server: &Server, method: &str, path: &str, token: &str, body: &Value) -> (u16, String) {
    let headers = [("Authorization", &*format!("Bearer {token}")), ("Content-Type", "application/json")];
    server.api().send(method, path, &headers, &body.to_string()).expect("the server answers")
}

fn subscribe(server: &Server, receiver: &Receiver) -> (u16, String) {
    let webhook = json!({"url": format!("{}/hook?key=1", receiver.origin)});
    let request =
        json!({"type": "webhook", "pattern": "mail/*", "webhook": webhook, "lease_ttl_ms": 600_000});
    call(server, "PUT", SUBSCRIPTION, ADMIN, &request)
}

#[test]
fn a_webhook_reaches_only_listed_receivers_and_its_token_permits_only_callbacks() {
    let (mut server, listed, unlisted) = (Server::new("a"), Receiver::new(), Receiver::new());
    restart(&mut server, &[&listed.origin], &["old.pem"]);
    let (status, refusal) = subscribe(&server, &unlisted);
    assert!(status == 400 && refusal.contains("WEBHOOK_URL_REJECTED"), "{refusal}");
    assert_eq!(subscribe(&server, &listed).0, 201);
    assert_eq!(call(&server, "PUT", "/v1/stream/mail/eu", ADMIN, &json!(1)).0, 201);
    listed.answer(&format!("307 Temporary Redirect\r\nlocation: {}", unlisted.origin));
    let (head, wake) = listed.answer("202 Accepted");
    assert!(head.starts_with("POST /hook?key=1 "), "{head}");
    assert_eq!(
        wake["callback_url"],
        format!("http://127.0.0.1:{}{SUBSCRIPTION}/callback", server.http_port())
    );

    // The lease and its token outlast a restart with a new signing key. The receiver is no longer listed.
    restart(&mut server, &[], &["new.pem", "old.pem"]);
    let keys = server.api().json("/v1/stream/__ds/jwks.json").expect("the keys need no token");
    assert!(head.contains(keys["keys"][1]["kid"].as_str().expect("an ID")), "{head}");
    let token = wake["callback_token"].as_str().expect("a token");
    let post = |action: &str, token: &str, body: &Value| {
        call(&server, "POST", &format!("{SUBSCRIPTION}{action}"), token, body).0
    };
    let acks = json!([{"stream": "mail/eu", "offset": wake["streams"][0]["tail_offset"]}]);
    let done =
        json!({"wake_id": wake["wake_id"], "generation": wake["generation"], "acks": acks, "done": true});
    for action in ["/ack", "/release", "/retry", "/dead-letter", "/claim", "/skip", "2/callback"] {
        assert_eq!(post(action, token, &done), 401, "{action}");
    }
    let mut with_write = done.clone();
    with_write["ops"] = json!([{"op": "set", "key": "k", "value": "v"}]);
    assert_eq!(post("/callback", token, &with_write), 400);
    assert_eq!(post("/claim", ADMIN, &json!({"worker": "webhook", "reclaim": true})), 400);
    assert_eq!([ADMIN, token, token].map(|token| post("/callback", token, &done)), [401, 200, 409]);

    assert_eq!(call(&server, "PUT", "/v1/stream/mail/us", ADMIN, &json!(2)).0, 201);
    eventually("the subscription reports the refusal", 120, || {
        let token = server.dir().join("token");
        let (_, shown) = server.tidewire(&["consumers", "show", "my hook", "--token-file", token.to_str()?]);
        (shown.contains("failed") && shown.contains("is not listed")).then_some(())
    });
    assert!(listed.listener.accept().is_err() && unlisted.listener.accept().is_err());
}
