//! Consumers on the command line, and what kills of everybody leave of their items.

use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use super::server::Server;
use super::{eventually, pause, random, sized};

fn url(server: &Server) -> String {
    format!("http://127.0.0.1:{}", server.http_port())
}

#[test]
fn a_command_gets_each_item_and_stops_at_the_one_that_fails() {
    let mut server = Server::new("a");
    server.start();
    let run = |args: &[&str]| server.tidewire(args);
    for item in ["one", "two", "three"] {
        assert_eq!(run(&["streams", "append", "mail/eu", item]).0, Some(0));
    }
    let script = r#"read -r item; [ "$item" != two ] && echo "$TIDEWIRE_NUMBER $TIDEWIRE_STREAM $item""#;
    let consume = ["consume", "mail/eu", "--as", "billing", "--drain"];
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
    command.args(consume).args(["--url", &url(&server), "--", "sh", "-c", script]);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the binary starts");
    let listed = eventually("it fails", 30, || {
        let (_, listed) = run(&["consumers", "list"]);
        listed.contains("backing_off").then_some(listed)
    });
    assert!(listed.contains("the command exited with status 1"), "{listed}");
    // A worker exits when it sees the pause, so suspend it until the pause is over.
    kill_process(Pid::from_child(&child), Signal::STOP).expect("a child of ours");
    let (paused, _) = run(&["consumers", "pause", "billing", "--reason", "it is wrong"]);
    let (_, status) = run(&["status"]);
    let (code, skipped) = run(&["consumers", "skip", "billing", "--reason", "it is wrong"]);
    kill_process(Pid::from_child(&child), Signal::CONT).expect("a child of ours");
    assert_eq!(paused, Some(0));
    assert!(status.contains("consumer billing of tree t is paused: it is wrong"), "{status}");
    assert!(code == Some(0) && skipped.trim_end().ends_with("_0000000000000002"), "{skipped}");
    assert!(child.wait().expect("a child of ours").success());
    let said = std::io::read_to_string(child.stdout.take().expect("piped")).expect("text");
    assert_eq!(said, "1 mail/eu one\n3 mail/eu three\n");
    let (_, shown) = run(&["consumers", "show", "billing"]);
    assert!(shown.contains("mail/eu") && !shown.contains("pending"), "{shown}");
    assert!(shown.contains("PASSED OVER") && shown.contains("it is wrong"), "{shown}");
    assert_eq!(run(&["consumers", "restart", "billing", "mail/eu"]).0, Some(0));
    assert!(run(&["consumers", "show", "billing"]).1.contains("pending"));
    assert_eq!(run(&["consumers", "remove", "billing"]).0, Some(0));
    assert_eq!(run(&["consumers", "show", "billing"]).0, Some(1));
}

#[test]
fn a_worker_that_is_asked_to_stop_ends_its_item_and_gives_back_the_lease() {
    let mut server = Server::new("a");
    server.start();
    for item in ["one", "two"] {
        assert_eq!(server.tidewire(&["streams", "append", "s", item]).0, Some(0));
    }
    let working = |more: &[&str], script: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
        command.args(["consume", "s", "--as", "w", "--url", &url(&server)]).args(more);
        command.args(["--", "sh", "-c", script]).stdout(Stdio::piped());
        command.spawn().expect("the binary starts")
    };
    let state = |wanted: &str| {
        eventually(wanted, 30, || server.tidewire(&["consumers", "list"]).1.contains(wanted).then_some(()));
    };
    let first = working(&[], "read -r item; sleep 4; echo $item");
    state("leased");
    kill_process(Pid::from_child(&first), Signal::TERM).expect("a child of ours");
    let first = first.wait_with_output().expect("a child of ours");
    assert_eq!((first.status.code(), &*first.stdout), (Some(143), &b"one\n"[..]));
    state("waking");
    let second = working(&["--drain"], "cat").wait_with_output().expect("a child of ours");
    assert_eq!((second.status.code(), &*second.stdout), (Some(0), &b"two\n"[..]));
    // One that waits ends at once. It has created its consumer when it listens.
    assert_eq!(server.tidewire(&["consumers", "remove", "w"]).0, Some(0));
    let idle = working(&["--from", "now"], "cat");
    state("idle");
    kill_process(Pid::from_child(&idle), Signal::TERM).expect("a child of ours");
    assert_eq!(idle.wait_with_output().expect("a child of ours").status.code(), Some(143));
}

#[test]
fn a_worker_reclaims_its_own_lease_and_an_operator_skips_in_one_stream() {
    let mut server = Server::new("a");
    server.start();
    let (api, path) = (server.api(), "/v1/stream/__ds/subscriptions/c");
    let create = r#"{"type":"pull-wake","pattern":"of/*","lease_ttl_ms":600000}"#;
    assert_eq!(api.send("PUT", path, &[], create).expect("answered").0, 201);
    for stream in ["of/a", "of/b", "of/b"] {
        assert_eq!(server.tidewire(&["streams", "append", stream, "item"]).0, Some(0));
    }
    let claim = |(worker, reclaim): (&str, bool)| {
        api.post(&format!("{path}/claim"), &[], &format!(r#"{{"worker":"{worker}","reclaim":{reclaim}}}"#)).0
    };
    assert_eq!([("w", false), ("w", false), ("other", true), ("w", true)].map(claim), [200, 409, 409, 200]);
    assert_eq!(server.tidewire(&["consumers", "resume", "c", "--retry-forever"]).0, Some(0));
    assert_eq!(server.tidewire(&["streams", "trim", "of/b", "2"]).0, Some(0));
    let skip = || server.tidewire(&["consumers", "skip", "c", "--stream", "of/b"]).0;
    assert_eq!(skip(), Some(0));
    assert_ne!(skip(), Some(0), "the second item is intact");
    let shown = api.json(path).expect("the consumer");
    assert!(shown["retry_forever"] == true && shown["now"]["holder"] == "w", "{shown}");
    assert_eq!(shown["skipped"][0]["stream"], "of/b");
}

/// A command counts in the same tree, in one write with the end of each item. Producer, server and worker are killed.
#[test]
fn a_counter_written_with_the_items_equals_their_number_after_kills() {
    let (kills, random) = (sized(12, 200), random("a_counter_written_with_the_items"));
    let mut server = Server::new("a");
    server.start();
    let (mut produced, mut worker) = (Vec::new(), None);
    let mut producer = 0;
    for kill in 0..kills {
        // What this one had appended when it was killed, answered or not, was in order.
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
        command.args(["streams", "append", "mail/eu", "-", "--url", &url(&server)]);
        let mut feeding = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("the binary starts");
        let mut input = feeding.stdin.take().expect("piped");
        let sent = producer + 1..;
        for _ in 0..8 {
            producer += 1;
            // It may be gone.
            let _closed = std::io::Write::write_all(&mut input, format!("{producer}\n").as_bytes());
        }
        drop(input);
        let working: &mut Child = worker.get_or_insert_with(|| counting(&server));
        pause(random.below(120));
        match kill % 3 {
            0 => server.kill(),
            1 => working.kill().expect("a child of ours"),
            _ => feeding.kill().expect("a child of ours"),
        }
        let answered = feeding.wait_with_output().expect("a child of ours").stdout;
        let answered = String::from_utf8(answered).expect("text");
        let number = |position: &str| position.rsplit('_').next()?.parse::<usize>().ok();
        produced.extend(answered.lines().map(|position| number(position).expect("a position")).zip(sent));
        if kill % 3 == 0 {
            server.start();
        }
        if kill % 3 == 1
            && let Some(mut gone) = worker.take()
        {
            gone.wait().expect("a child of ours");
        }
    }
    let mut last = worker.take().unwrap_or_else(|| counting(&server));
    let there = || server.tidewire(&["streams", "read", "mail/eu"]).1.lines().count();
    // What the last producer sent before it was killed may still arrive.
    let items = eventually("nothing more arrives", 30, || {
        let items = there();
        pause(500);
        (there() == items).then_some(items)
    });
    assert!(produced.len() <= items && !produced.is_empty(), "{} of {items}", produced.len());
    let counted = eventually("all are counted", 150, || {
        let (_, count) = server.tidewire(&["get", "t", "count"]);
        (count.trim().parse() == Ok(items)).then_some(count)
    });
    let read = server.tidewire(&["streams", "read", "mail/eu"]).1;
    let read: Vec<u64> = read.lines().map(|item| item.parse().expect("what was sent")).collect();
    for (number, item) in &produced {
        assert_eq!(read.get(number - 1), Some(item), "the answered number {number} holds its item");
    }
    assert!(produced.is_sorted(), "numbers rise in the order of their answers");
    pause(200);
    assert_eq!(server.tidewire(&["get", "t", "count"]).1, counted, "nothing is counted twice");
    last.kill().expect("a child of ours");
    last.wait().expect("a child of ours");
}

/// Counts items in the tree: the count is written with the end of the item.
fn counting(server: &Server) -> Child {
    let (binary, url) = (env!("CARGO_BIN_EXE_tidewire"), url(server));
    let script = format!(
        r#"n=$({binary} get t count --url {url} 2>/dev/null); case $? in 0) ;; 1) n=0 ;; *) exit 75 ;; esac; echo "{{\"op\":\"set\",\"key\":\"count\",\"value\":\"$((n + 1))\"}}""#
    );
    let mut command = Command::new(binary);
    command
        .args(["consume", "mail/eu", "--as", "counter", "--write", "--url", &url, "--", "sh", "-c", &script]);
    command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("the binary starts")
}

#[test]
fn a_shared_consumer_works_on_another_site_and_follows_its_streams() {
    let mut servers = Server::mesh(["a", "b"]);
    let succeeds = |server: &Server, args: &[&str]| {
        eventually(&args.join(" "), 30, || Some(server.tidewire(args)).filter(|(code, _)| *code == Some(0))).1
    };
    let consume = |server: &Server| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
        command.args(["consume", "mail/*", "--as", "billing", "--shared", "--drain", "--url", &url(server)]);
        let output = command.args(["--", "cat"]).output().expect("the binary starts");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    };
    let has_home = |server: &Server, home: &str| {
        eventually("the home is known", 30, || {
            let (_, shown) = server.tidewire(&["consumers", "show", "billing", "--json"]);
            shown.contains(&format!("\"home\":\"{home}\"")).then_some(())
        });
    };
    succeeds(&servers[0], &["streams", "append", "mail/eu", "1"]);
    assert_eq!(consume(&servers[0]), "1");
    has_home(&servers[1], "a");
    succeeds(&servers[1], &["streams", "append", "mail/eu", "2"]);
    let status = eventually("the consumer is shown without a worker", 30, || {
        Some(succeeds(&servers[0], &["status"])).filter(|status| status.contains("CONSUMER WITHOUT WORKER"))
    });
    assert!(status.contains("tidewire consume"), "{status}");
    assert_eq!(consume(&servers[1]), "2");

    succeeds(&servers[0], &["streams", "move", "mail/", "--to", "b", "--tree", "t"]);
    has_home(&servers[1], "b");
    succeeds(&servers[1], &["consumers", "move", "billing", "--to", "a", "--tree", "t"]);
    servers[0].kill();
    succeeds(&servers[1], &["streams", "append", "mail/eu", "3"]);
    let failover = ["consumers", "failover", "billing", "--tree", "t"];
    assert_eq!(servers[1].tidewire(&failover).0, Some(1), "a is not sealed");
    succeeds(&servers[1], &["peers", "seal", "a"]);
    assert_eq!(succeeds(&servers[1], &failover).trim(), "b is now the home of billing");
    assert_eq!(consume(&servers[1]), "3");
    let resumed = succeeds(&servers[1], &["peers", "resume", "a"]);
    assert!(resumed.contains("commits of sagas"), "{resumed}");
}
