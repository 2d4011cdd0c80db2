//! Trees of real servers that are created, changed and deleted while they run.
#![expect(clippy::disallowed_methods, reason = "writes a real configuration file")]

use super::eventually;
use super::server::Server;

fn done(server: &Server, args: &[&str]) -> String {
    let (code, said) = server.tidewire(args);
    assert_eq!(code, Some(0), "{args:?}: {said}");
    said
}

fn refused(server: &Server, args: &[&str], exit: i32, words: &str) {
    let (code, said) = server.tidewire(args);
    assert!(code == Some(exit) && said.contains(words), "{args:?}: {code:?} {said}");
}

#[test]
fn a_tree_is_created_changed_and_deleted_on_the_command_line() {
    let [mut a, mut b] = Server::mesh(["a", "b"]);
    refused(&a, &["trees", "create", "orders", "wal_retentoin=2d"], 2, "did you mean \"wal_retention\"");
    refused(
        &a,
        &["trees", "create", "orders", "wal_retention=2s"],
        2,
        "wal_retention: 2s would leave a peer too little time",
    );
    refused(&a, &["trees", "create", "t"], 1, "already exists");
    for server in [&a, &b] {
        let said = done(server, &["trees", "create", "orders", "partitions=4", "wal_retention=2d"]);
        assert!(said.contains("created orders"), "{said}");
    }
    done(&a, &["put", "orders", "k", "v1"]);
    let has = |server: &Server, value: &str| {
        eventually("it arrives", 20, || {
            (server.api().on("orders").value("k").as_deref() == Some(value)).then_some(())
        });
    };
    has(&b, "v1");
    a.kill();
    a.start();
    done(&a, &["trees", "set", "orders", "wal_retention=", "wal_max_bytes=1GiB"]);
    let said = done(&a, &["trees", "set", "orders", "consistency=eventual"]);
    assert!(said.contains("take effect at the next start: consistency"), "{said}");
    let list = done(&a, &["trees", "list"]);
    let line = list.lines().find(|line| line.starts_with("orders")).expect("listed");
    let fields: Vec<&str> = line.split_whitespace().collect();
    assert_eq!(fields, ["orders", "trees", "create", "4", "eventual", "-", "-", "1GiB"], "{list}");
    refused(&a, &["trees", "set", "orders", "partitions=8"], 1, "is fixed at 4");
    refused(&a, &["trees", "set", "t", "wal_retention=2d"], 1, "change it there and send SIGHUP");
    refused(&a, &["trees", "delete", "t"], 1, "remove it from the file");
    refused(&a, &["trees", "delete", "nothing"], 1, "known trees: orders, t");

    b.kill();
    done(&a, &["put", "orders", "k", "v2"]);
    refused(&a, &["trees", "delete", "orders"], 1, "peer b lacks");
    done(&a, &["trees", "delete", "orders", "--force"]);
    assert!(!a.data_dir().join("trees/orders").exists());
    refused(&a, &["get", "orders", "k"], 1, "no tree");
    a.kill();
    a.start();
    assert!(!done(&a, &["trees", "list"]).contains("orders"));
}

#[test]
fn a_tree_that_the_file_lists_no_more_can_be_deleted_and_its_bounds_are_read_again() {
    let mut a = Server::new("a");
    a.start();
    let config = std::fs::read_to_string(a.config()).expect("it has one");
    let reload = |text: String, words: &str| {
        std::fs::write(a.config(), text).expect("written");
        a.reload();
        assert!(a.log().contains(words), "{words}");
    };
    reload(format!("{config}wal_retention = \"2d\"\n"), "settings=[\"trees[t].wal_retention\"]");
    reload(config.replace("[[trees]]\nname = \"t\"\n", ""), "key=\"trees[t]\"");
    done(&a, &["put", "t", "k", "v"]);
    done(&a, &["trees", "delete", "t"]);
    assert!(!a.data_dir().join("trees/t").exists());
    done(&a, &["trees", "create", "t"]);
    reload(config, "replaces the settings given at run time");
    assert!(done(&a, &["trees", "list"]).contains("configuration"));
}
