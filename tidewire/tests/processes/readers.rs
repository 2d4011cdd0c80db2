//! A named reader of a real server: goes on where it stopped, holds the log, and is let go of after its time to live.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use serde_json::Value;

use super::server::Server;
use super::{TREE, eventually, pause};

/// Reads so many changes as `billing`, and says of which keys.
fn watch(server: &Server, args: &[&str], lines: usize) -> Vec<String> {
    let url = format!("http://127.0.0.1:{}", server.http_port());
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
    command.args(["watch", TREE, "--as", "billing", "--url", &url]).args(args).args(["--", "cat"]);
    command.stdout(Stdio::piped());
    let mut child = command.spawn().expect("the binary starts");
    let mut output = BufReader::new(child.stdout.take().expect("piped"));
    let mut keys = Vec::new();
    for _ in 0..lines {
        let mut line = String::new();
        output.read_line(&mut line).expect("a line");
        let change: Value = serde_json::from_str(&line).expect("JSON");
        keys.push(change["key"].as_str().expect("a key").to_owned());
    }
    // By then the server knows what is printed.
    pause(1_500);
    child.kill().expect("a child of ours");
    child.wait().expect("a child of ours");
    keys
}

/// Runs a `watch` that is expected to fail, and returns its exit code and its message.
fn watch_once(server: &Server, args: &[&str]) -> (Option<i32>, String) {
    let url = format!("http://127.0.0.1:{}", server.http_port());
    let output =
        server.command().args(["watch", TREE, "--url", &url]).args(args).args(["--", "cat"]).output();
    let output = output.expect("it runs");
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
fn a_named_reader_goes_on_where_it_stopped_until_its_ttl_ends() {
    let mut server = Server::new("a");
    server.start();
    for key in ["k1", "k2"] {
        assert!(server.api().wrote(key, "v"));
    }
    assert_eq!(watch(&server, &["--ttl", "4s"], 2), ["k1", "k2"], "a new reader begins with everything");
    assert!(server.api().wrote("k3", "v"));
    server.kill();
    server.start();
    assert_eq!(watch(&server, &[], 1), ["k3"]);
    assert!(server.api().wrote("k4", "v"));
    let (code, said) = server.tidewire(&["readers", "list"]);
    assert!(code == Some(0) && said.contains("billing") && said.contains("silent"), "{said}");
    let (code, said) = server.tidewire(&["gc", TREE, "--dry-run"]);
    assert!(code == Some(0) && said.contains("reader billing"), "{said}");
    eventually("the reader is let go of", 30, || {
        let (_, said) = server.tidewire(&["readers", "list"]);
        said.contains("fell off").then_some(())
    });
    let (code, said) = watch_once(&server, &["--as", "billing"]);
    assert!(code == Some(1) && said.contains("time to live of 4s") && said.contains("start over"), "{said}");
    eventually("the reader is counted", 30, || {
        server.api().counter("tidewire_readers_fell_off_total").filter(|count| *count > 0.0)
    });
    assert_eq!(watch(&server, &["--from", "beginning"], 4), ["k1", "k2", "k3", "k4"]);
    let (code, said) = server.tidewire(&["readers", "remove", "billing"]);
    assert!(code == Some(0) && said.contains("removed billing"), "{said}");
    for ((code, said), expected) in [
        (server.tidewire(&["readers", "remove", "billing"]), "no reader billing"),
        (watch_once(&server, &["--as", "Billing"]), "must match"),
        (watch_once(&server, &["--as", "x", "--ttl", "soon"]), "not a duration"),
    ] {
        assert!(code != Some(0) && said.contains(expected), "{said}");
    }
}

/// Gives the server the tokens `billing`, `viewer` and `admin`, whose secrets end in `generation`.
fn configure_tokens(server: &Server, generation: u32) {
    let tokens = [("billing", "read"), ("viewer", "write"), ("admin", "admin")].map(|(name, role)| {
        let file = server.dir().join(name);
        #[expect(clippy::disallowed_methods, reason = "a file for a real process")]
        std::fs::write(&file, format!("the-secret-of-{name}-{generation}")).expect("written");
        format!("[[tokens]]\nname = {name:?}\nfile = {file:?}\nrole = {role:?}\n")
    });
    server.configure(&[], &tokens.concat());
}

#[test]
fn a_named_reader_belongs_to_the_token_that_first_opens_it() {
    let mut server = Server::new("a");
    server.start();
    assert!(server.api().wrote("k1", "v"));
    // Like a reader of an earlier release, this one has no owner.
    let change = server.api().change_lines("as=old").next().expect("a change");
    let acknowledge =
        format!("/v1/trees/{TREE}/readers/old?cursor={}", change["cursor"].as_str().expect("a cursor"));
    let port = server.http_port();
    let status = |token: &str, method: &str, path: &str| {
        let agent = ureq::Agent::config_builder().http_status_as_error(false).build().new_agent();
        let request =
            ureq::http::Request::builder().method(method).uri(format!("http://127.0.0.1:{port}{path}"));
        let request = request.header("Authorization", format!("Bearer the-secret-of-{token}"));
        agent.run(request.body(Vec::<u8>::new()).expect("a request")).expect("a response").status().as_u16()
    };
    let open = |token: &str, query: &str| status(token, "GET", &format!("/v1/trees/{TREE}/changes?{query}"));

    server.kill();
    configure_tokens(&server, 1);
    server.start();
    assert_eq!(open("admin-1", "as=old&from=beginning"), 200, "moving a reader does not claim it");
    assert_eq!([open("billing-1", "as=old"), open("admin-1", "as=audit&from=now")], [200, 200]);

    server.kill();
    configure_tokens(&server, 2);
    server.start();
    for query in ["as=old", "as=old&from=now", "as=old&ttl=1s", "as=old&prefix=x", "as=audit"] {
        assert_eq!(open("viewer-2", query), 403, "{query}");
    }
    assert_eq!(
        ["viewer-2", "billing-2", "admin-2"].map(|token| status(token, "POST", &acknowledge)),
        [403, 200, 200]
    );
    assert_eq!(["admin-2", "billing-2", "viewer-2"].map(|token| open(token, "as=old")), [200, 200, 403]);

    assert_eq!(
        ["viewer-2", "admin-2"].map(|token| status(token, "DELETE", "/v1/admin/readers/old")),
        [403, 200]
    );
    assert_eq!(["viewer-2", "billing-2"].map(|token| open(token, "as=old")), [200, 403]);
}
