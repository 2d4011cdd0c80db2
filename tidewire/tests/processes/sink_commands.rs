//! Sinks that a real server is given by command: kept over a kill, changed, refused, and given up for those of the file.
#![expect(clippy::disallowed_methods, reason = "writes the files that the commands read")]

use std::sync::LazyLock;

use super::server::{Server, free_port};
use super::{TREE, eventually, now, time_limit};

/// Nothing listens there.
static BROKERS: LazyLock<String> = LazyLock::new(|| format!("127.0.0.1:{}", free_port()));

#[test]
fn a_sink_by_command_is_kept_until_the_file_lists_it() {
    let mut server = Server::new("a");
    server.start();
    let file = server.config().with_file_name("sink.toml");
    let add = |server: &Server, more: &str| {
        let kafka =
            format!("name = \"out\"\ntree = \"{TREE}\"\ntype = \"kafka\"\nbrokers = \"{}\"\n", *BROKERS);
        std::fs::write(&file, format!("[[sinks]]\n{kafka}{more}")).expect("written");
        server.tidewire(&["sinks", "add", file.to_str().expect("text")])
    };
    for (more, expected) in [
        ("[sinks.librdkafka]\n\"plugin.library.paths\" = \"x\"", "librdkafka"),
        (
            "[sinks.security]\nprotocol = \"ssl\"\nca_file = \"/etc/passwd\"",
            "security.ca_file: must be the name of a file",
        ),
        ("[sinks.security]\nprotocol = \"ssl\"\nca_file = \"ca\"", "cluster.secrets_dir, which is not set"),
        ("topik = \"x\"", "did you mean \"topic\""),
        ("partitions = 0", "partitions"),
    ] {
        let (code, said) = add(&server, more);
        assert!(code == Some(2) && said.contains(expected), "{said}");
    }
    let (code, said) = add(&server, "");
    assert!(code == Some(0) && said.contains("added out"), "{said}");
    let (code, said) = add(&server, "");
    assert!(code == Some(1) && said.contains("already exists"), "{said}");
    let (code, said) = server.tidewire(&["sinks", "change", "out", "topic=other", "on_poison=dead_letter"]);
    assert!(code == Some(0) && said.contains("changed out"), "{said}");
    let (code, said) = server.tidewire(&["sinks", "list"]);
    assert!(code == Some(0) && said.contains("kafka") && !said.contains("stopped"), "{said}");
    let (code, said) = server.tidewire(&["sinks", "change", "out", "on_poison=skip"]);
    assert!(code == Some(2) && said.contains("on_poison"), "{said}");
    server.kill();
    server.start();
    let (code, said) = server.tidewire(&["sinks", "list"]);
    assert!(code == Some(0) && said.contains("kafka"), "it is kept: {said}");

    let out = server.config().with_file_name("out.jsonl");
    let listed = |more: &str| {
        let path = out.display();
        format!("[[sinks]]\nname = \"out\"\ntree = \"{TREE}\"\ntype = \"jsonl\"\npath = \"{path}\"\n{more}")
    };
    server.configure(&[], &listed(""));
    server.hang_up();
    eventually("the file counts", 30, || {
        server.tidewire(&["sinks", "list"]).1.contains("jsonl").then_some(())
    });
    assert!(server.api().wrote("k", "v"));
    eventually("it delivers", 30, || {
        std::fs::read_to_string(&out).ok().filter(|text| text.contains("\"k\""))
    });
    let (code, said) = server.tidewire(&["sinks", "change", "out", "path=/x"]);
    assert!(code == Some(1) && said.contains("was not added with `sinks add`"), "{said}");
    server.configure(&[], &listed("on_poison = \"dead_letter\"\n"));
    server.hang_up();
    eventually("the changed settings are taken over", 30, || {
        server.log().lines().filter(|line| line.contains("configuration read again")).nth(1).map(|_| ())
    });
    assert!(server.api().wrote("k2", "v"));
    eventually("it goes on", 30, || {
        std::fs::read_to_string(&out).ok().filter(|text| text.contains("\"k2\""))
    });
    assert_eq!(std::fs::read_to_string(&out).expect("a file").lines().count(), 2, "nothing comes twice");
}

#[test]
fn orders_do_not_wait_long_for_a_sink_whose_broker_is_away() {
    let mut server = Server::new("a");
    server.start();
    let file = server.config().with_file_name("sink.toml");
    let sink = format!("name = \"out\"\ntree = \"{TREE}\"\ntype = \"kafka\"\nbrokers = \"{}\"\n", *BROKERS);
    std::fs::write(&file, format!("[[sinks]]\n{sink}")).expect("written");
    assert_eq!(server.tidewire(&["sinks", "add", file.to_str().expect("text")]).0, Some(0));
    // With something to deliver the end of the sink takes its whole time.
    assert!(server.api().wrote("k", "v"));
    std::thread::scope(|scope| {
        let orders = (0..5).map(|at| {
            let server = &server;
            scope.spawn(move || {
                let begun = now();
                let topic = format!("topic=t{at}");
                (server.tidewire(&["sinks", "change", "out", &topic]), begun.elapsed())
            })
        });
        for order in orders.collect::<Vec<_>>() {
            let ((code, said), took) = order.join().expect("an answer");
            assert!(code == Some(0) || said.contains("another settings change"), "{said}");
            assert!(took < time_limit(5), "{took:?}: {said}");
        }
    });
}
