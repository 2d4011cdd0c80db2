//! Sagas over HTTP and on the command line, with tokens and across a kill.
#![expect(clippy::disallowed_methods, reason = "sets up files beside a real process")]

use serde_json::{Value, json};

use super::server::Server;

const ORDER: &str = r#"{"trees":{"t":{"if":[{"key":"order","absent":true}],"ops":[{"op":"set","key":"order","value":"paid"}]}}}"#;
const SALE: &str = r#"{"trees":{"stock":{"ops":[{"op":"increment","key":"sold","by":2}]}}}"#;

#[test]
fn a_prepared_saga_survives_a_kill_and_needs_rights_on_all_its_trees() {
    let mut server = Server::new("a");
    let file = |name: &str, text: &str| {
        let path = server.dir().join(name);
        std::fs::write(&path, text).expect("written");
        path.to_str().expect("text").to_owned()
    };
    let [order, sale] = [("order.json", ORDER), ("sale.json", SALE)].map(|(name, text)| file(name, text));
    let [writer, limited, reader] =
        ["writer", "limited", "reader"].map(|name| file(name, &format!("the-secret-of-{name}")));
    let tokens = format!(
        "[[tokens]]\nname = \"writer\"\nfile = {writer:?}\nrole = \"write\"\n\
         [[tokens]]\nname = \"limited\"\nfile = {limited:?}\nrole = \"write\"\ntrees = [\"t\"]\n\
         [[tokens]]\nname = \"reader\"\nfile = {reader:?}\n[[trees]]\nname = \"stock\""
    );
    server.configure(&[], &tokens);
    server.start();
    let run = |server: &Server, token: &str, args: &[&str], code: i32, expected: &str| {
        let (found, output) = server.tidewire(&[args, &["--token-file", token]].concat());
        assert!(found == Some(code) && output.contains(expected), "{args:?}: {found:?} {output}");
        output
    };
    let name = "order 17/ä";
    run(&server, &limited, &["sagas", "prepare", name, &order, "--timeout", "1h"], 0, "1 step (main) in t");
    run(&server, &limited, &["sagas", "prepare", name, &sale, "--step", "sale"], 1, "limited to these trees");
    run(&server, &writer, &["sagas", "prepare", name, &sale], 1, "give this step another name");
    run(&server, &writer, &["sagas", "prepare", name, &sale, "--step", "a&b"], 0, "(main, a&b) in stock, t");
    run(&server, &writer, &["sagas", "prepare", "other", &order, "--timeout", "31d"], 2, "30 days");
    run(&server, &writer, &["sagas", "prepare", "other", &order], 0, "open, expires in");
    server.kill();
    server.start();

    run(&server, &reader, &["get", "t", "order"], 1, "");
    run(&server, &reader, &["sagas", "list"], 0, name);
    let shown = run(&server, &reader, &["sagas", "show", name], 0, "");
    let words = shown.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(words.ends_with("VALUE main t set order paid a&b stock increment sold by 2"), "{shown}");
    assert!(!run(&server, &limited, &["sagas", "list"], 0, "other").contains(name));
    for action in ["show", "commit", "abort"] {
        run(&server, &limited, &["sagas", action, name], 1, "concerns other trees");
    }
    run(&server, &reader, &["sagas", "commit", name], 1, "a token that may write");
    run(&server, &writer, &["sagas", "commit", name, "--steps", "3"], 1, "has 2 of its steps");
    run(&server, &writer, &["sagas", "commit", name, "--site", "b"], 1, "of b on a");
    let commit = || run(&server, &writer, &["sagas", "commit", name, "--json", "--replicas", "1"], 0, "");
    let committed: Value = serde_json::from_str(&commit()).expect("JSON");
    assert_eq!(serde_json::from_str::<Value>(&commit()).expect("JSON"), committed);
    assert_eq!((&committed["state"], &committed["replicas"]), (&json!("committed"), &json!(1)));
    assert!(committed["tokens"]["stock"].is_string() && committed["tokens"]["t"].is_string(), "{committed}");
    let headers = [("Authorization", "Bearer the-secret-of-writer")];
    assert_eq!(run(&server, &reader, &["get", "stock", "sold"], 0, "").trim(), "2");
    run(&server, &reader, &["sagas", "show", name], 0, committed["version"].as_str().expect("a version"));

    check_failed_requests(&server, &headers);
    run(&server, &writer, &["sagas", "abort", "single"], 0, "");
    for (action, status) in
        [("other/commit", 412), ("other/abort", 200), ("other/commit", 409), ("absent/abort", 404)]
    {
        let answer = server.api().post(&format!("/v1/sagas/{action}"), &headers, "");
        assert_eq!(answer.0, status, "{action}: {}", answer.1);
    }
    run(&server, &reader, &["sagas", "list"], 0, "no open sagas");
}

/// Sends invalid requests and failing commits for the open saga `other`, and for a new one called `single`.
fn check_failed_requests(server: &Server, headers: &[(&str, &str)]) {
    for (action, body, status) in [
        ("commit", r#"{"steps":3}"#, 400),
        ("abort", r#"{"site":"b"}"#, 400),
        ("prepare?step=empty", r#"{"trees":{}}"#, 400),
        ("prepare?step=check", r#"{"trees":{"stock":{"if":[{"key":"sold","value":"2"}]}}}"#, 200),
        ("commit", "{}", 412),
    ] {
        let answer = server.api().post(&format!("/v1/sagas/other/{action}"), headers, body);
        assert_eq!(answer.0, status, "{action} {body}: {}", answer.1);
    }
    // One saga has two trees, and the other has one.
    let check = r#"{"trees":{"stock":{"if":[{"key":"sold","value":"2"},{"key":"sold","absent":true}]}}}"#;
    assert_eq!(server.api().post("/v1/sagas/single/prepare?step=check", headers, check).0, 200);
    for (saga, expected) in [("other", json!(["t", "main", 0])), ("single", json!(["stock", "check", 1]))] {
        let (_, body) = server.api().post(&format!("/v1/sagas/{saga}/commit"), headers, "");
        let answer: Value = serde_json::from_str(&body).expect("JSON");
        let error = &answer["error"];
        assert_eq!(json!([error["tree"], error["step"], error["condition"]]), expected, "{body}");
        assert_eq!(body.matches("tree ").count(), 1, "{body}");
    }
}
