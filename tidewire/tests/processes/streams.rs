//! Streams on the command line, and what a kill leaves of them.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use super::server::Server;
use super::{TREE, eventually};

#[test]
fn items_are_appended_read_and_followed_on_the_command_line() {
    let mut servers = Server::mesh(["a", "b"]);
    let run = |server: &Server, args: &[&str]| {
        let (code, said) = server.tidewire(&[&["streams"], args].concat());
        (code, said.trim_end().to_owned())
    };
    // A new site creates no stream until it has caught up with its peers.
    let sent = eventually("b is heard", 30, || {
        let (code, sent) = run(&servers[0], &["append", "mail/eu", "order 1"]);
        (code == Some(0)).then_some(sent)
    });
    assert!(sent.ends_with("_0000000000000001"), "{sent}");
    assert_eq!(run(&servers[0], &["append", "mail/eu", "-5", "--tree", TREE]).0, Some(0));
    let there = eventually("b has it", 30, || {
        let (_, said) = run(&servers[1], &["read", "mail/eu"]);
        said.ends_with("-5").then_some(said)
    });
    assert_eq!(there, "order 1\n-5");
    let (_, listed) = run(&servers[1], &["list", "--prefix", "mail/"]);
    assert!(
        listed.lines().count() == 2 && listed.contains("mail/eu  a     text/plain  1      2"),
        "{listed}"
    );

    let url = format!("http://127.0.0.1:{}", servers[1].http_port());
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
    command.args(["streams", "read", "mail/eu", "--from", &sent, "--follow", "--url", &url]);
    let mut child = command.stdout(Stdio::piped()).spawn().expect("the binary starts");
    let mut lines = BufReader::new(child.stdout.take().expect("piped")).lines();
    assert_eq!(lines.next().expect("one more").expect("text"), "-5");
    servers[0].kill();
    servers[0].start();
    let (code, said) = run(&servers[0], &["append", "mail/eu", "after a kill"]);
    assert!(code == Some(0) && said.ends_with("_0000000000000003"), "{said}");
    assert_eq!(lines.next().expect("one more").expect("text"), "after a kill");
    child.kill().expect("a child of ours");
    child.wait().expect("a child of ours");
    assert_eq!(run(&servers[0], &["trim", "mail/eu", "3"]), (Some(0), String::new()));
    assert_eq!(run(&servers[0], &["read", "mail/eu"]).1, "after a kill");
    assert_eq!(run(&servers[0], &["delete", "mail/eu"]).0, Some(0));
    assert_eq!(run(&servers[0], &["read", "mail/eu"]).0, Some(1));
}

#[test]
fn streams_are_created_forked_and_closed_on_the_command_line() {
    let mut server = Server::new("a");
    server.configure(&[], "");
    server.start();
    let run = |args: &[&str]| {
        let (code, said) = server.tidewire(&[&["streams"], args].concat());
        (code, said.trim_end().to_owned())
    };
    let nothing = (Some(0), String::new());
    assert_eq!(run(&["create", "chat", "--ttl", "7d"]), nothing);
    let (_, first) = run(&["append", "chat", "hello"]);
    run(&["append", "chat", "world"]);
    assert_eq!(run(&["fork", "chat", "chat/again", "--from", &first]), nothing);
    run(&["append", "chat/again", "moon"]);
    assert_eq!(run(&["close", "chat"]), nothing);
    assert_eq!(run(&["append", "chat", "x"]).0, Some(1));
    assert_eq!(run(&["delete", "chat"]), nothing);
    let (code, said) = run(&["read", "chat"]);
    assert!(code == Some(1) && said.contains("its forks are deleted"), "{said}");
    assert_eq!(run(&["read", "chat/again"]).1, "hello\nmoon");
    let (_, listed) = run(&["list", "--json"]);
    assert!(listed.lines().count() == 1 && listed.contains("\"forked_from\":\"chat\""), "{listed}");
}

#[test]
fn a_read_ends_at_an_item_that_is_missing_here() {
    let mut servers = ["a", "b"].map(Server::new);
    let ports = servers.each_ref().map(|server| (server.id(), server.replication_port()));
    servers[0].configure(&ports[1..], "");
    // What is larger becomes a dead letter.
    servers[1].configure(&ports[..1], "max_record_bytes = \"4KiB\"\n");
    servers.iter_mut().for_each(Server::start);
    let append = |item: &str| servers[0].tidewire(&["streams", "append", "mail/eu", item]).0;
    eventually("b is heard", 30, || (append("first") == Some(0)).then_some(()));
    assert_eq!([append(&"x".repeat(10_000)), append("last")], [Some(0); 2]);
    let said = eventually("b has the last item", 30, || {
        let (code, said) = servers[1].tidewire(&["streams", "read", "mail/eu"]);
        (code == Some(3)).then_some(said)
    });
    assert!(said.starts_with("first\n") && said.contains("item 2 of the stream \"mail/eu\""), "{said}");
    assert!(!said.contains("last\n"), "{said}");
}

#[test]
fn a_tree_whose_streams_are_full_says_which_one_to_trim() {
    let mut server = Server::new("a");
    server.configure(&[], "[streams]\nmax_bytes = \"64KiB\"\n");
    server.start();
    let run = |args: &[&str]| server.tidewire(&[&["streams"], args].concat());
    let item = "x".repeat(30_000);
    run(&["append", "small", "x"]);
    for _ in 0..3 {
        assert_eq!(run(&["append", "large", &item]).0, Some(0));
    }
    let (code, said) = run(&["append", "small", "x"]);
    assert!(code == Some(3) && said.contains("\"large\" is the largest"), "{said}");
    assert_eq!(run(&["trim", "large", "3"]).0, Some(0));
    assert_eq!(run(&["append", "small", "x"]).0, Some(0));
}

#[test]
fn a_body_is_cut_no_smaller_than_small_records_need() {
    let mut server = Server::new("a");
    server.configure(&[], "max_record_bytes = \"4KiB\"\n");
    server.start();
    let append = |item: &str| server.tidewire(&["streams", "append", "mail/eu", item]);
    let (code, said) = append("order 17");
    assert!(code == Some(0) && said.trim_end().ends_with("_0000000000000001"), "{said}");
    let (code, said) = append(&"x".repeat(10_000));
    assert!(code == Some(0) && said.trim_end().ends_with("_0000000000000004"), "{said}");
}

#[test]
fn streams_take_items_everywhere_and_get_another_home() {
    let mut servers = Server::mesh(["a", "b"]);
    let run = |server: &Server, args: &[&str]| {
        let (code, said) = server.tidewire(args);
        (code, said.trim_end().to_owned())
    };
    eventually("b is heard", 30, || {
        (run(&servers[0], &["streams", "append", "mail/eu", "1"]).0 == Some(0)).then_some(())
    });
    eventually("b has it", 30, || {
        run(&servers[1], &["streams", "read", "mail/eu"]).1.ends_with('1').then_some(())
    });
    let (code, said) = run(&servers[1], &["streams", "append", "mail/eu", "2"]);
    assert!(code == Some(0) && said.ends_with("_0000000000000002"), "{said}");
    assert_eq!(run(&servers[1], &["streams", "read", "mail/eu"]).1, "1\n2", "it is answered when it is here");
    let move_to = |to| ["streams", "move", "mail/", "--to", to, "--tree", TREE];
    let (code, said) = run(&servers[0], &["streams", "move", "/", "--to", "b", "--tree", TREE]);
    assert!(code != Some(0) && said.contains("use the empty prefix"), "{said}");
    assert_eq!(run(&servers[0], &move_to("b")), (Some(0), "mail/eu".to_owned()));
    assert_eq!(run(&servers[0], &move_to("c")).0, Some(1), "there is none");
    let (code, said) = eventually("b knows", 30, || {
        Some(run(&servers[0], &["streams", "append", "mail/eu", "3"])).filter(|(code, _)| *code == Some(0))
    });
    assert!(code == Some(0) && said.ends_with("_0000000000000003"), "{said}");
    servers[1].kill();
    let (code, said) = run(&servers[0], &["streams", "append", "mail/eu", "x"]);
    assert!(code == Some(3) && said.contains("b is the home"), "{said}");
    let failover = ["streams", "failover", "mail/", "--tree", TREE];
    let (code, said) = run(&servers[0], &failover);
    assert!(code == Some(1) && said.contains("peers seal b"), "{said}");
    assert_eq!(run(&servers[0], &["peers", "seal", "b"]).0, Some(0));
    assert_eq!(run(&servers[0], &failover), (Some(0), "mail/eu".to_owned()));
    let (code, said) = run(&servers[0], &["streams", "append", "mail/eu", "4"]);
    assert!(code == Some(0) && said.ends_with("_0000000000000004"), "{said}");
    assert_eq!(run(&servers[0], &["streams", "read", "mail/eu"]).1, "1\n2\n3\n4");
    assert_eq!(
        run(&servers[0], &["streams", "rolled-back", "mail/eu", "--tree", TREE]),
        (Some(0), String::new())
    );
}

#[test]
fn an_append_above_the_size_of_a_frame_reaches_the_home() {
    let servers = Server::mesh(["a", "b"]);
    eventually("b is heard", 30, || {
        (servers[0].tidewire(&["streams", "create", "mail"]).0 == Some(0)).then_some(())
    });
    eventually("b has it", 30, || {
        (servers[1].tidewire(&["streams", "read", "mail"]).0 == Some(0)).then_some(())
    });
    let text = "x".repeat(3_000_000);
    let (status, said) = servers[1].api().post("/v1/stream/mail", &[("Content-Type", "text/plain")], &text);
    assert_eq!(status, 204, "{said}");
    assert!(servers[0].tidewire(&["streams", "read", "/mail"]).1 == text);
}

#[test]
fn a_follower_ends_when_its_tree_is_deleted() {
    let mut server = Server::new("a");
    server.configure(&[], "[streams]\nlong_poll = \"50s\"\n");
    server.start();
    assert_eq!(server.tidewire(&["trees", "create", "short"]).0, Some(0));
    assert_eq!(server.tidewire(&["streams", "append", "mail", "first", "--tree", "short"]).0, Some(0));
    let url = format!("http://127.0.0.1:{}", server.http_port());
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
    command.args(["streams", "read", "mail", "--follow", "--tree", "short", "--url", &url]);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().expect("the binary starts");
    let mut lines = BufReader::new(child.stdout.take().expect("piped")).lines();
    assert_eq!(lines.next().expect("one more").expect("text"), "first");
    assert_eq!(server.api().admin("DELETE", "/v1/admin/trees/short").0, 200);
    let ended = eventually("the follower ends", 20, || child.try_wait().expect("a child of ours"));
    assert_eq!(ended.code(), Some(1));
}

#[test]
fn a_long_list_of_rolled_back_items_says_that_it_is_cut_short() {
    let servers = Server::mesh(["a", "b"]);
    let create = ["streams", "create", "mail", "--type", "application/json"];
    eventually("b is heard", 30, || (servers[0].tidewire(&create).0 == Some(0)).then_some(()));
    eventually("b has it", 30, || {
        (servers[1].tidewire(&["streams", "read", "mail"]).0 == Some(0)).then_some(())
    });
    assert_eq!(servers[1].tidewire(&["streams", "create", "twice", "--type", "application/json"]).0, Some(0));
    eventually("a has it", 30, || {
        (servers[0].tidewire(&["streams", "read", "twice"]).0 == Some(0)).then_some(())
    });
    // The items that b accepts after the failover are rolled back.
    assert_eq!(servers[0].tidewire(&["peers", "pause", "b"]).0, Some(0));
    eventually("b is sealed", 30, || {
        (servers[0].tidewire(&["peers", "seal", "b"]).0 == Some(0)).then_some(())
    });
    assert_eq!(servers[0].tidewire(&["streams", "failover", "twice", "--tree", TREE]).0, Some(0));
    let items = serde_json::json!(vec![7; 1_001]).to_string();
    assert_eq!(
        servers[1].api().post("/v1/stream/twice", &[("Content-Type", "application/json")], &items).0,
        204
    );
    assert_eq!(servers[0].tidewire(&["peers", "resume", "b"]).0, Some(0));
    let list = ["streams", "rolled-back", "/twice", "--tree", TREE];
    eventually("both sites list the items", 60, || {
        servers.iter().all(|server| server.tidewire(&list).1.contains("first 1000 of 1001")).then_some(())
    });
    let (code, said) = servers[0].tidewire(&[&list[..], &["--dismiss"]].concat());
    assert!(code == Some(0) && said.contains("first 1000 of 1001"), "dismissed items stay listed: {said}");
    for server in [&servers[1], &servers[0]] {
        let (code, said) = server.tidewire(&[&list[..], &["--append"]].concat());
        assert_eq!(code, Some(0), "{said}");
    }
    assert_eq!(servers[0].tidewire(&list), (Some(0), String::new()));
    assert_eq!(servers[0].tidewire(&["streams", "read", "twice"]).1.lines().count(), 1_001);
}
