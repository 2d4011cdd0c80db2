//! Commands report what the server did, in the form that was asked for. The server is scripted.

use std::process::Command;

use super::command_line::{against, complaint, ok, stdout};

#[test]
fn commands_about_sinks_and_readers_print_json_when_asked() {
    let body = r#"{"freed_bytes":7}"#;
    let mut commands: Vec<Vec<&str>> =
        ["pause", "resume", "restart", "remove", "accept"].map(|action| vec!["sinks", action, "s"]).into();
    commands.push(vec!["sinks", "reset", "s", "--to", "now"]);
    commands.push(vec!["sinks", "skip", "s", "a/0/1"]);
    commands.push(vec!["readers", "remove", "r"]);
    for mut command in commands {
        command.push("--json");
        assert_eq!(stdout(&against(&[&ok("", body)], &command, b"").0).trim(), body, "{command:?}");
    }
}

#[test]
fn a_backup_that_another_caller_requested_is_not_taken_for_ones_own() {
    let answers = [
        r#"{"done":false,"resumed":true}"#,
        r#"{"done":true,"resumed":true,"path":"earlier"}"#,
        r#"{"done":false,"resumed":false}"#,
        r#"{"done":true,"resumed":true,"path":"own"}"#,
    ]
    .map(|body| ok("", body));
    let (output, _) = against(&answers.each_ref().map(String::as_str), &["backup"], b"");
    assert!(stdout(&output).starts_with("backed up to own:"), "{output:?}");
}

#[test]
fn a_dump_fails_if_the_export_is_cut() {
    let keys = ok("", r#"{"entries":[],"next":null,"cursor":"c1-1-0"}"#);
    let (output, _) = against(&[&keys, &ok("", "{\"op\":\"item\"}\n")], &["dump", "t", "-"], b"");
    assert!(output.status.code() == Some(3) && complaint(&output).contains("ended early"), "{output:?}");
}

#[test]
fn a_closed_pipe_does_not_turn_a_difference_into_success() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let url = format!("http://{}", listener.local_addr().expect("bound"));
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
    let mut child =
        command.args(["verify", "t", "--peer", "b", "--url", &url]).stdout(writer).spawn().expect("it runs");
    let found = r#"{"keys":1,"left_out":0,"differences":[{"key":"k"}],"on_their_way":[]}"#;
    let (mut connection, _) = listener.accept().expect("a connection");
    assert!(std::io::Read::read(&mut connection, &mut [0; 4096]).expect("a request") > 0);
    std::io::Write::write_all(&mut connection, ok("", found).as_bytes()).expect("answered");
    assert_eq!(child.wait().expect("a child of ours").code(), Some(1));
}
