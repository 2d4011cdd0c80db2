//! Two real servers that differ: a scheduled comparison finds the key, and the command line repairs it.

use serde_json::Value;

use super::server::Server;
use super::{TREE, eventually};

fn run(server: &Server, args: &[&str], exit_code: i32, expected: &str) -> String {
    let (code, output) = server.tidewire(args);
    assert!(code == Some(exit_code) && output.contains(expected), "{args:?}: {code:?} {output}");
    output
}

#[test]
fn a_dropped_write_is_reported_in_the_status_and_repaired_on_the_command_line() {
    let (mut a, mut b) = (Server::new("a"), Server::new("b"));
    a.configure(&[("b", b.replication_port())], "");
    b.configure(&[("a", a.replication_port())], "max_record_bytes = \"4KiB\"\n");
    for server in [&mut a, &mut b] {
        server.start();
        run(server, &["trees", "create", "orders"], 0, "created");
    }
    run(&b, &["trees", "set", "orders", "verify_every=5s"], 0, "");
    let large = "x".repeat(10_000);
    run(&a, &["put", "orders", "large", &large], 0, "");
    let dot = eventually("the write is a dead letter", 60, || {
        let letters: Value =
            serde_json::from_str(&b.tidewire(&["dead-letters", "list", "orders", "--json"]).1).ok()?;
        letters[0]["dot"].as_str().map(str::to_owned)
    });
    run(&b, &["dead-letters", "drop", "orders", &dot], 0, "dropped");
    eventually("health reports the key", 60, || {
        b.tidewire(&["status"]).1.contains("1 key differs from a").then_some(())
    });

    run(
        &a,
        &["verify", "orders", "--peer", "b", "--repair"],
        1,
        "on b, run `tidewire verify orders --peer a --repair`",
    );
    run(&b, &["verify", "orders", "--peer", "a", "--repair", "--dry-run"], 1, "would repair 1 key");
    run(&b, &["verify", "orders", "--peer", "a", "--repair"], 0, "repaired 1 key");
    run(&b, &["verify", TREE, "--peer", "a", "--force"], 2, "--repair");
    b.kill();
    b.start();
    assert_eq!(b.api().on("orders").value("large"), Some(large));
}
