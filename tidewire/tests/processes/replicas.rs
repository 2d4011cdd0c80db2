//! Commands that wait for replicas, and the stable frontier as the commands show it.

use super::eventually;
use super::server::Server;

#[test]
fn a_write_with_two_replicas_survives_the_loss_of_its_site() {
    let [mut a, mut b] = Server::mesh(["a", "b"]);
    let file = a.dir().join("lines.jsonl");
    #[expect(clippy::disallowed_methods, reason = "a file for a real process")]
    std::fs::write(&file, "{\"key\":\"loaded\",\"value\":\"1\"}\n").expect("written");
    let commands: [&[&str]; 5] = [
        &["put", "t", "gone", "1"],
        &["delete", "t", "gone"],
        &["delete-range", "t", "x", "y"],
        &["load", "t", file.to_str().expect("text")],
        &["put", "t", "kept", "1"],
    ];
    for command in commands {
        let (code, output) = a.tidewire(&[command, &["--replicas", "2", "--wait", "30s"]].concat());
        assert_eq!(code, Some(0), "{command:?}: {output}");
    }
    a.kill();
    b.kill();
    b.start();
    assert_eq!(b.api().scan().into_keys().collect::<Vec<_>>(), ["kept", "loaded"]);

    let (code, output) = b.tidewire(&["put", "t", "refused", "1", "--replicas", "3"]);
    assert!(code == Some(2) && b.api().value("refused").is_none(), "{code:?}: {output}");
    let (code, output) = b.tidewire(&["put", "t", "alone", "1", "--replicas", "2", "--wait", "100ms"]);
    assert!(code == Some(1) && output.contains("only 1 of 2 sites"), "{code:?}: {output}");
    assert!(b.api().value("alone").is_some());
    let (status, gc) = (b.tidewire(&["status"]).1, b.tidewire(&["gc", "t", "--dry-run"]).1);
    assert!(status.contains("a (no report yet)"), "{status}");
    assert!(gc.contains("writes of a are on every site") && gc.contains("for site a"), "{gc}");
    a.start();
    eventually("the write becomes stable", 30, || {
        b.api().json("/v1/status")?["trees"][0]["stable"]["b"]["held_by"].is_null().then_some(())
    });
}

#[test]
fn a_write_with_too_few_replicas_fails_and_keeps_its_results() {
    let [mut a, mut b] = Server::mesh(["a", "b"]);
    let (code, output) = a.tidewire(&[
        "lists",
        "push",
        "t",
        "jobs",
        "one",
        "two",
        "three",
        "--replicas",
        "2",
        "--wait",
        "30s",
    ]);
    assert_eq!(code, Some(0), "{output}");
    b.kill();

    let headers = [("Tidewire-Replicas", "2"), ("Tidewire-Wait", "50")];
    let (status, body) =
        a.api().post("/v1/trees/t/batch", &headers, r#"{"ops":[{"op":"pop","key":"jobs"}]}"#);
    let json: serde_json::Value = serde_json::from_str(&body).expect("JSON");
    assert!(status == 504 && json["error"]["kind"] == "too_few_replicas", "{status}: {body}");
    assert!(json["version"].is_string() && body.contains("\"one\""), "{body}");

    let (code, output) = a.tidewire(&["lists", "pop", "t", "jobs", "--replicas", "2", "--wait", "50ms"]);
    assert!(code == Some(1) && output.contains("two") && output.contains("only 1 of 2 sites"), "{output}");
    assert!(a.tidewire(&["lists", "list", "t", "jobs"]).1.contains("three"), "the pop was not repeated");

    let file = a.dir().join("lines.jsonl");
    #[expect(clippy::disallowed_methods, reason = "a file for a real process")]
    std::fs::write(&file, "{\"key\":\"loaded\",\"value\":\"1\"}\n").expect("written");
    let (code, output) =
        a.tidewire(&["load", "t", file.to_str().expect("text"), "--replicas", "2", "--wait", "50ms"]);
    assert!(code == Some(1) && !output.contains("retrying"), "{code:?}: {output}");
    a.kill();
}
