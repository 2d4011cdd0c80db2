//! How `consume` deals with bad output, stopped commands, lost positions and deleted trees.

use std::io::{BufRead, BufReader, Read};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use super::eventually;
use super::server::Server;

fn started() -> Server {
    let mut server = Server::new("a");
    server.start();
    server
}

fn run(server: &Server, args: &[&str]) -> String {
    let (code, output) = server.tidewire(args);
    assert_eq!(code, Some(0), "{args:?}: {output}");
    output
}

/// Starts `consume` with a shell script as its command.
fn worker(server: &Server, args: &[&str], script: &str) -> Child {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
    command.arg("consume").args(args).args(["--url", &format!("http://127.0.0.1:{}", server.http_port())]);
    command.args(["--", "sh", "-c", script]).stdout(Stdio::piped()).stderr(Stdio::piped());
    command.spawn().expect("the binary starts")
}

/// Waits for a worker, and returns its exit code and everything that it printed.
fn ended(worker: Child) -> (Option<i32>, String) {
    let output = worker.wait_with_output().expect("a child of ours");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

fn state(server: &Server, name: &str) -> Value {
    let consumer = server.api().json(&format!("/v1/trees/t/streams/__ds/subscriptions/{name}"));
    consumer.unwrap_or_default()["now"].take()
}

#[test]
fn bad_or_refused_output_fails_the_item_and_not_the_worker() {
    let server = started();
    run(&server, &["streams", "append", "in", "item"]);
    run(&server, &["streams", "create", "closed"]);
    run(&server, &["streams", "close", "closed"]);
    let cases = [
        (r#"echo '{"op":"set","key":"k","value":17}'"#, "refused"),
        (r#"echo '{"op":"append","stream":"closed","value":"v"}'"#, "is closed"),
        (r#"printf '{"op":"set","key":"k","value":"%02000000d"}' 0"#, "max_record_bytes"),
        (r"printf '\377'", "not UTF-8"),
        ("cat /dev/zero", "more than 64 MiB"),
    ];
    for (number, (script, cause)) in cases.into_iter().enumerate() {
        let name = format!("c{number}");
        let mut worker = worker(&server, &["in", "--as", &name, "--write"], script);
        let error = eventually(cause, 60, || state(&server, &name)["error"].as_str().map(str::to_owned));
        let exit = worker.try_wait().expect("a child of ours");
        worker.kill().expect("a child of ours");
        worker.wait().expect("a child of ours");
        assert!(error.contains(cause) && exit.is_none(), "{script}: {error}, {exit:?}");
    }
}

#[test]
fn a_stopped_command_takes_its_children_with_it() {
    let server = started();
    run(&server, &["streams", "append", "in", "item"]);
    for name in ["removed", "killed", "interrupted", "failed"] {
        let rest = if name == "failed" { "exit 1" } else { "wait" };
        // SIGKILL is covered once the watchdog knows the command, which is before the command gets its item.
        let first = if name == "killed" { "cat >/dev/null;" } else { "" };
        let script = format!("{first} (sleep 40; echo survived) & echo started; {rest}");
        let mut worker = worker(&server, &["in", "--as", name], &script);
        let (mut output, mut printed) = (BufReader::new(worker.stdout.take().expect("piped")), String::new());
        output.read_line(&mut printed).expect("the command starts");
        let signal = |signal| kill_process(Pid::from_child(&worker), signal).expect("a child of ours");
        match name {
            "removed" => _ = run(&server, &["consumers", "remove", name]),
            "killed" => signal(Signal::KILL),
            "interrupted" => [Signal::TERM, Signal::INT].into_iter().for_each(signal),
            _ => _ = run(&server, &["consumers", "pause", name]),
        }
        // The pipe ends when the last process that inherited it has ended.
        output.read_to_string(&mut printed).expect("text");
        assert!(printed.starts_with("started") && !printed.contains("survived"), "{name}: {printed}");
        worker.wait().expect("a child of ours");
    }
}

#[test]
fn the_advice_for_a_paused_consumer_works() {
    let server = started();
    run(&server, &["trees", "create", "other"]);
    let on_other = |args: &[&str]| run(&server, &[args, &["--tree", "other"]].concat());
    let drain = || ended(worker(&server, &["in box", "--as", "it's", "--drain", "--tree", "other"], "cat"));
    let follow_advice = |message: &str| {
        let advice = message.split('`').nth(1).and_then(|advice| advice.strip_prefix("tidewire "));
        let script =
            format!(r#""$0" {} --url http://127.0.0.1:{}"#, advice.expect(message), server.http_port());
        let status = Command::new("sh").args(["-c", &script, env!("CARGO_BIN_EXE_tidewire")]).status();
        assert!(status.expect("the shell starts").success(), "{script}");
    };
    assert_eq!(drain(), (Some(0), String::new()));
    for item in ["one", "two"] {
        on_other(&["streams", "append", "in box", item]);
    }
    on_other(&["streams", "trim", "in box", "2"]);
    let (code, message) = drain();
    assert!(code == Some(1) && message.contains("trimmed"), "{message}");
    let (code, refused) = server.tidewire(&["consumers", "resume", "it's", "--tree", "other"]);
    assert_eq!((code, refused.split('`').nth(1)), (Some(1), message.split('`').nth(1)));
    follow_advice(&message);
    assert_eq!(drain(), (Some(0), "two\n".to_owned()));

    on_other(&["consumers", "pause", "it's"]);
    on_other(&["streams", "append", "in box", "three"]);
    follow_advice(&drain().1);
    assert_eq!(drain(), (Some(0), "three\n".to_owned()));
}

#[test]
fn a_path_with_slashes_means_the_same_stream_as_in_an_append() {
    let server = started();
    run(&server, &["streams", "append", "/mail/eu", "item"]);
    for (name, path) in [("listed", "/mail/eu"), ("pattern", "/mail/*"), ("all", "**")] {
        let drain = || ended(worker(&server, &[path, "--as", name, "--drain"], "cat"));
        assert_eq!(drain(), (Some(0), "item\n".to_owned()), "{path}");
        assert_eq!(drain(), (Some(0), String::new()), "{path}");
        run(&server, &["consumers", "restart", name, "/mail/eu"]);
        assert_eq!(drain(), (Some(0), "item\n".to_owned()), "{path}");
    }
}

#[test]
fn a_worker_ends_when_its_tree_is_deleted() {
    let server = started();
    run(&server, &["trees", "create", "other"]);
    let mut worker = worker(&server, &["in", "--as", "c", "--tree", "other"], "cat");
    eventually("the consumer exists", 30, || {
        server.api().json("/v1/trees/other/streams/__ds/subscriptions/c")
    });
    run(&server, &["trees", "delete", "other", "--force"]);
    // A claim waits for 20 s.
    let status = eventually("the worker ends", 15, || worker.try_wait().expect("a child of ours"));
    assert_eq!(status.code(), Some(1));
}

#[test]
fn writes_that_a_working_server_cannot_commit_fail_the_item() {
    let [here, there] = Server::mesh(["a", "b"]);
    for (server, path) in [(&there, "elsewhere"), (&here, "in")] {
        let append = || server.tidewire(&["streams", "append", path, "item"]).0.filter(|code| *code == 0);
        eventually("the sites have met", 30, append);
    }
    eventually("the stream is replicated", 30, || {
        here.tidewire(&["streams", "list"]).1.contains("elsewhere").then_some(())
    });
    let script = r#"echo '{"op":"append","stream":"elsewhere","value":"v"}'"#;
    let mut worker = worker(&here, &["in", "--as", "c", "--write"], script);
    let error = eventually("the item fails", 90, || state(&here, "c")["error"].as_str().map(str::to_owned));
    let exit = worker.try_wait().expect("a child of ours");
    worker.kill().expect("a child of ours");
    let (_, printed) = ended(worker);
    assert!(error.contains("refused") && exit.is_none(), "{error}, {exit:?}");
    assert!(printed.contains("will be reported again"), "it tries again first: {printed}");
}
