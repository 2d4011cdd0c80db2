//! Batches across trees over HTTP and on the command line, on two linked sites that require tokens.
#![expect(clippy::disallowed_methods, reason = "sets up files beside real processes")]

use std::fs::File;
use std::process::Command;

use serde_json::{Value, json};

use super::eventually;
use super::server::Server;

/// The names of the tokens, with their roles and trees.
const TOKENS: [(&str, &str, &str); 4] = [
    ("admin", "admin", ""),
    ("shop", "write", r#"trees = ["orders", "stock"]"#),
    ("clerk", "write", r#"trees = ["orders"]"#),
    ("reader", "read", ""),
];

fn secret(token: &str) -> String {
    format!("the-secret-of-the-token-{token}")
}

fn file(server: &Server, name: &str, text: &str) -> String {
    let path = server.dir().join(name);
    std::fs::write(&path, text).expect("written");
    path.to_str().expect("text").to_owned()
}

/// Starts two sites with the trees `orders` and `stock`. The first one requires tokens.
fn sites() -> (Server, Server) {
    let (mut here, mut there) = (Server::new("a"), Server::new("b"));
    let trees = "[[trees]]\nname = \"orders\"\n[[trees]]\nname = \"stock\"\n";
    let tokens = TOKENS.map(|(name, role, trees)| {
        let path = file(&here, name, &secret(name));
        format!("[[tokens]]\nname = {name:?}\nfile = {path:?}\nrole = {role:?}\n{trees}\n")
    });
    here.configure(&[("b", there.replication_port())], &format!("{trees}{}", tokens.concat()));
    there.configure(&[("a", here.replication_port())], trees);
    here.start();
    there.start();
    (here, there)
}

/// Returns a batch that creates an order and takes a book from the stock.
fn order(key: &str) -> Value {
    json!({"trees": {
        "orders": {"if": [{"key": key, "absent": true}], "ops": [{"op": "set", "key": key, "value": "open"}]},
        "stock": {"ops": [{"op": "set", "key": "last", "value": key}, {"op": "increment", "key": "book", "by": -1}]},
    }})
}

fn post(server: &Server, token: &str, headers: &[(&str, &str)], body: &Value) -> (u16, Value) {
    let bearer = format!("Bearer {}", secret(token));
    let headers = [headers, &[("Authorization", bearer.as_str())]].concat();
    let (status, text) = server.api().post("/v1/batch", &headers, &body.to_string());
    (status, serde_json::from_str(&text).expect("JSON"))
}

fn run(server: &Server, token: &str, args: &[&str]) -> (Option<i32>, String) {
    let token = server.dir().join(token);
    server.tidewire(&[args, &["--token-file", token.to_str().expect("text")]].concat())
}

#[test]
fn a_batch_writes_all_of_its_trees_or_none() {
    let (here, there) = sites();
    // The first batch is refused until the peer has announced that it supports batches across trees.
    let replicas = [("Tidewire-Replicas", "2"), ("Tidewire-Wait", "20000")];
    let (status, answer) = eventually("the sites are linked", 30, || {
        Some(post(&here, "shop", &replicas, &order("order-1")))
            .filter(|(status, _)| ![400, 409].contains(status))
    });
    assert_eq!(status, 200, "{answer}");
    let (orders, stock) = (&answer["trees"]["orders"], &answer["trees"]["stock"]);
    assert_eq!((&orders["version"], &stock["version"]), (&answer["version"], &answer["version"]));
    assert_eq!((&orders["count"], &stock["results"]), (&json!(1), &json!([null, {"value": "-1"}])));
    for (tree, key, value) in [("orders", "order-1", "open"), ("stock", "book", "-1")] {
        assert_eq!(there.api().on(tree).value(key).as_deref(), Some(value), "the replica has confirmed it");
        let request = ureq::get(format!("http://127.0.0.1:{}/v1/trees/{tree}/keys/{key}", there.http_port()));
        let request =
            request.header("Tidewire-Token", answer["trees"][tree]["token"].as_str().expect("a token"));
        request.config().proxy(None).build().call().expect("the token is valid for its tree");
    }

    check_errors(&here);
    check_rights(&here);
    assert_eq!(run(&here, "admin", &["scan", "orders"]).1, "order-1\topen\n", "a refused batch wrote");
    assert_eq!(run(&here, "admin", &["get", "stock", "book"]).1.trim(), "-1", "a refused batch wrote");
    check_command(&here);
    check_status(&here);
}

fn check_status(server: &Server) {
    let step = file(server, "step.json", &order("order-9").to_string());
    assert_eq!(run(server, "shop", &["sagas", "prepare", "checkout-9", &step, "--timeout", "1h"]).0, Some(0));
    let text = run(server, "admin", &["status"]).1;
    assert!(text.contains("1 open saga") && text.contains("or sagas: orders, stock"), "{text}");
    for (token, is_shown) in [("shop", true), ("clerk", false)] {
        let json = run(server, token, &["status", "--json"]).1;
        assert_eq!([json.contains("checkout-9"), json.contains("stock")], [is_shown; 2], "{token}: {json}");
    }
}

fn check_errors(server: &Server) {
    let set = json!({"ops": [{"op": "set", "key": "order-2", "value": "open"}]});
    let with_stock = |stock: Value| json!({"trees": {"orders": set, "stock": stock}});
    let conditions = json!({"if": [{"key": "book", "absent": false}, {"key": "pen", "absent": false}]});
    let wrong_type =
        json!({"ops": [{"op": "delete", "key": "pen"}, {"op": "add", "key": "book", "elements": ["x"]}]});
    let repeated_key = json!({"ops": [{"op": "delete", "key": "pen"}, {"op": "delete", "key": "pen"}]});
    for (body, status, tree, (field, index), message) in [
        (
            order("order-1"),
            412,
            "orders",
            ("condition", 0),
            "tree orders: if[0] on \"order-1\": the key has a value",
        ),
        (
            with_stock(conditions),
            412,
            "stock",
            ("condition", 1),
            "tree stock: if[1] on \"pen\": the key has no",
        ),
        (with_stock(wrong_type.clone()), 409, "stock", ("operation", 1), "tree stock: ops[1]: "),
        (with_stock(repeated_key), 400, "stock", ("operation", 1), "tree stock: ops[1]: "),
        (json!({"trees": {"stock": wrong_type}}), 409, "stock", ("operation", 1), "tree stock: ops[1]: "),
    ] {
        let (found, answer) = post(server, "shop", &[], &body);
        let error = &answer["error"];
        assert_eq!((found, &error["tree"], &error[field]), (status, &json!(tree), &json!(index)), "{answer}");
        assert!(error["message"].as_str().expect("text").starts_with(message), "{answer}");
    }
    for (header, status) in [
        (("Tidewire-Replicas", "3"), 400),
        (("Tidewire-TTL", "5"), 400),
        (("Producer-Id", "till-1"), 400),
        (("If-None-Match", "*"), 412),
    ] {
        assert_eq!(post(server, "shop", &[header], &order("order-2")).0, status, "{header:?}");
    }
}

fn check_rights(server: &Server) {
    assert_eq!(post(server, "unknown", &[], &order("order-2")).0, 401);
    assert_eq!(post(server, "reader", &[], &order("order-2")).0, 403);
    // The response is the same whether the tree exists or not, and whether a condition on it holds or not.
    let refusal = |tree: &str, absent: bool| {
        let orders = order("order-2")["trees"]["orders"].clone();
        let body = json!({"trees": {"orders": orders, tree: {"if": [{"key": "book", "absent": absent}]}}});
        let (status, answer) = post(server, "clerk", &[], &body);
        (status, answer.to_string().replace(tree, "TREE"))
    };
    assert_eq!(refusal("stock", true).0, 403);
    assert_eq!(refusal("stock", true), refusal("stock", false));
    assert_eq!(refusal("stock", true), refusal("missing", true));
    let (status, answer) =
        post(server, "admin", &[], &json!({"trees": {"missing": order("x")["trees"]["stock"]}}));
    assert_eq!((status, &answer["error"]["tree"]), (404, &json!("missing")));
}

fn check_command(server: &Server) {
    let path = file(server, "order.json", &order("order-2").to_string());
    let (code, output) = run(server, "shop", &["batch", &path, "--replicas", "2", "--wait", "20s"]);
    assert!(code == Some(0) && output.ends_with("@a\nstock\tops[1]\tvalue\t-2\n"), "{code:?} {output}");
    for (token, path, code, message) in [
        ("shop", path.clone(), 1, "if[0] on \"order-2\""),
        ("clerk", path, 1, "limited to these trees"),
        ("shop", file(server, "cut.json", "{\"trees\":"), 2, "cannot parse the batch"),
        ("shop", "no-such-file.json".to_owned(), 2, "cannot read no-such-file.json"),
    ] {
        let (found, output) = run(server, token, &["batch", &path]);
        assert!(found == Some(code) && output.contains(message), "{path}: {found:?} {output}");
    }

    // Without its replica the batch is still written, and its results are printed.
    assert_eq!(run(server, "admin", &["peers", "pause", "b"]).0, Some(0));
    let input = File::open(file(server, "input.json", &order("order-3").to_string())).expect("the file");
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
    command.args(["batch", "-", "--json", "--replicas", "2", "--wait", "50ms", "--token-file"]);
    command.arg(server.dir().join("shop")).arg(format!("--url=http://127.0.0.1:{}", server.http_port()));
    let output = command.stdin(input).output().expect("it runs");
    let message = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(1) && message.contains("only 1 of 2 sites"), "{output:?}");
    let answer: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!(
        (&answer["replicas"], &answer["trees"]["stock"]["results"][1]["value"]),
        (&json!(1), &json!("-3"))
    );
}
