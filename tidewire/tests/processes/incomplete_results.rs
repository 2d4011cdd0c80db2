//! A dump, a scan or a backup on a site that lacks data does not look complete.
#![expect(clippy::disallowed_methods, reason = "reads and writes real files")]

use super::server::Server;
use super::{TREE, eventually};

fn pair() -> (Server, Server) {
    let (a, b) = (Server::new("a"), Server::new("b"));
    for (site, peer) in [(&a, &b), (&b, &a)] {
        let backups = format!("[backup]\ndir = {:?}", site.dir().join("backups"));
        site.configure(&[(peer.id(), peer.replication_port())], &backups);
    }
    (a, b)
}

#[track_caller]
fn check(site: &Server, arguments: &[&str], code: i32, text: &str) {
    let (found, output) = site.tidewire(arguments);
    assert!(found == Some(code) && output.contains(text), "{arguments:?}: {found:?}: {output}");
}

fn await_complete(site: &Server) {
    eventually("the scan is complete", 30, || {
        (!site.tidewire(&["scan", TREE]).1.contains("warning")).then_some(())
    });
}

#[test]
fn a_site_that_lacks_data_does_not_replace_a_good_dump() {
    let (mut a, mut b) = pair();
    let path = a.dir().join("nightly.jsonl");
    let (file, dumped) = (path.to_str().expect("text"), || std::fs::read_to_string(&path).expect("a dump"));
    // The first site to start cannot tell whether its peer has more.
    a.start();
    assert!(a.api().wrote("order-17", "paid"));
    check(&a, &["dump", TREE, file], 0, "never caught up");
    a.kill();
    let good = dumped();

    b.start();
    for target in [file, "-"] {
        check(&b, &["dump", TREE, target], 3, "still catching up");
    }
    check(&b, &["dump", TREE, "-", "--allow-incomplete"], 0, "still catching up");
    for command in [&["scan", TREE][..], &["streams", "list"], &["backup"]] {
        check(&b, command, 0, "warning: the result may be incomplete");
    }
    check(&b, &["delete-where", TREE, "--prefix", "order-", "--value", "paid"], 0, "incomplete");
    assert!(b.api().wrote("order-18", "open"));
    check(&b, &["dump", TREE, file], 3, "never caught up");
    assert_eq!(dumped(), good);

    a.start();
    await_complete(&b);
    assert_eq!(
        b.tidewire(&["dump", TREE, file]),
        (Some(0), format!("2 lines of {TREE} written to {file}\n"))
    );
    check(&b, &["backup", "backup"], 0, "backed up");

    a.kill();
    check(&b, &["peers", "reseed", "a"], 0, "snapshot");
    check(&b, &["dump", TREE, file], 3, "waiting for a snapshot");

    b.kill();
    std::fs::remove_dir_all(b.data_dir()).expect("removed");
    let mut restore = b.command();
    restore.arg("restore").arg(b.dir().join("backups/backup")).arg("--data-dir").arg(b.data_dir());
    assert!(restore.output().expect("it runs").status.success());
    b.start();
    check(&b, &["dump", TREE, file], 3, "was restored");
    assert_eq!(dumped().lines().count(), 2);
}

#[test]
fn a_site_that_holds_some_keys_says_so_if_a_result_covers_others() {
    let mut site = Server::new("a");
    site.hold(&["eu/"]);
    site.start();
    assert!(site.api().wrote("eu/1", "v"));
    for command in [&["dump", TREE, "-"][..], &["scan", TREE]] {
        check(&site, command, 0, "interest");
    }
    for command in [&["scan", TREE, "--prefix", "us/"][..], &["get", TREE, "us/1"]] {
        check(&site, command, 2, "widen interest");
    }
    assert_eq!(site.tidewire(&["scan", TREE, "--prefix", "eu/"]), (Some(0), "eu/1\tv\n".to_owned()));
}
