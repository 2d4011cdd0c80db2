//! Counters, collections and deadlines on the command line, on two linked sites and in the effects of a consumer.

use serde_json::{Value, json};

use super::eventually;
use super::server::Server;

fn tidewire(server: &Server, line: &str) -> (Option<i32>, String) {
    server.tidewire(&line.split(' ').collect::<Vec<_>>())
}

/// Runs a command that must succeed, and returns its output.
fn run(server: &Server, line: &str) -> String {
    let (code, output) = tidewire(server, line);
    assert_eq!(code, Some(0), "{line}: {output}");
    output.trim_end().to_owned()
}

#[test]
fn writes_on_both_sides_of_a_cut_are_merged() {
    let [a, b] = Server::mesh(["a", "b"]);
    run(&a, "put t session alice --ttl 1h --replicas 2 --wait 30s");
    for line in ["increment t views 10", "elements add t cart book pen", "lists push t recent first"] {
        run(&a, &format!("{line} --replicas 2 --wait 30s"));
    }
    run(&a, "peers pause b");
    assert_eq!(run(&a, "increment t views"), "11");
    assert_eq!(run(&b, "increment t views -3"), "7");
    assert_eq!(run(&a, "elements remove t cart book pen"), "2");
    assert_eq!(run(&b, "elements add t cart pen lamp"), "1");
    assert_eq!(run(&a, "fields set t user name Ada city London"), "2");
    assert_eq!(run(&b, "fields increment t user logins"), "1");
    assert_eq!(run(&a, "scores set t board ada -1.5 alan 2"), "2");
    assert_eq!(run(&b, "scores increment t board ada 10"), "10");
    assert_eq!(run(&a, "lists push t recent last"), "2");
    assert_eq!(run(&b, "lists push t recent zeroth --front"), "2");
    run(&a, "delete t session");
    run(&b, "expire t session 2h");
    let (code, output) = tidewire(&a, "increment t views 0 --replicas 2 --wait 100ms");
    assert!(code == Some(1) && output.contains("only 1 of 2 sites"), "{output}");
    run(&a, "lists push t jobs unconfirmed-item");
    let (code, output) = tidewire(&a, "lists pop t jobs --replicas 2 --wait 100ms");
    assert!(code == Some(1) && output.contains("unconfirmed-item"), "{output}");
    run(&a, "peers resume b");

    // An operation that changes nothing still returns a token that covers the site's earlier writes.
    for (from, to) in [(&a, &b), (&b, &a)] {
        let result = run(from, "elements remove t cart absent --json --replicas 2 --wait 30s");
        let result: Value = serde_json::from_str(&result).expect("JSON");
        assert_eq!((&result["removed"], &result["replicas"]), (&json!(0), &json!(2)));
        let request = ureq::get(format!("http://127.0.0.1:{}/v1/trees/t/elements/cart", to.http_port()));
        let request = request.header("Tidewire-Token", result["token"].as_str().expect("a token"));
        request.config().proxy(None).build().call().expect("the site has caught up");
    }
    let unchanged = r#"{"ops":[{"op":"pop","key":"absent"}]}"#;
    assert_eq!(a.api().post("/v1/trees/t/batch", &[("Tidewire-Replicas", "2")], unchanged).0, 200);
    for site in [&a, &b] {
        assert_eq!(run(site, "get t views"), "8");
        assert_eq!(run(site, "elements list t views"), "a\t11\nb\t-3");
        assert_eq!(run(site, "elements list t cart"), "lamp\npen");
        assert_eq!(run(site, "fields list t user"), "city\tLondon\nlogins\t1\nname\tAda");
        assert_eq!(run(site, "fields get t user name"), "Ada");
        assert_eq!(run(site, "scores list t board"), "alan\t2\nada\t8.5");
        assert_eq!(run(site, "scores list t board --reverse --limit 1"), "ada\t8.5");
        assert_eq!(run(site, "lists list t recent"), "zeroth\nfirst\nlast");
        assert_eq!(site.api().value("session"), None, "extending a deadline undoes no delete");
    }
    assert_eq!(run(&a, "lists pop t recent --back --count 2"), "last\nfirst");
    assert_eq!(run(&a, "fields remove t user city"), "1");
    for (line, code, message) in [
        ("lists pop t absent", 1, "empty"),
        ("persist t absent", 1, "no such key"),
        ("elements get t cart book", 1, "no such element"),
        ("increment t cart", 1, "type set"),
        ("fields remove t cart pen", 1, "type set"),
        ("scores remove t user name", 1, "type map"),
        ("fields list t cart", 1, "not map"),
        ("fields set t user name", 2, "is missing"),
        ("increment t views lots", 2, "must be a number"),
    ] {
        let (found, output) = tidewire(&a, line);
        assert!(found == Some(code) && output.contains(message), "{line}: {found:?} {output}");
    }
    eventually("the digests are equal", 30, || (a.api().digest()? == b.api().digest()?).then_some(()));
}

#[test]
fn a_consumer_increments_once_for_each_item() {
    let mut server = Server::new("a");
    server.start();
    for item in ["one", "two", "three"] {
        run(&server, &format!("streams append mail {item}"));
    }
    let url = format!("http://127.0.0.1:{}", server.http_port());
    // The second run finds that all items are done.
    for _ in 0..2 {
        let output = std::process::Command::new(env!("CARGO_BIN_EXE_tidewire"))
            .args(["consume", "mail", "--as", "counter", "--drain", "--write", "--url", &url])
            .args(["--", "echo", r#"{"op":"increment","key":"sent","by":2}"#])
            .output();
        let output = output.expect("it runs");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        assert_eq!(run(&server, "get t sent"), "6");
    }
}
