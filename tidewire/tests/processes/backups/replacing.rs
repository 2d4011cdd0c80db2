//! After a restore or a rejoin, a backup replaces the old one unless that has more.

use super::{assert_fails, backup, pair, restore, serve_with, share};
use crate::processes::dumped_streams::run;
use crate::processes::eventually;
use crate::processes::server::Server;

fn rejoin(site: &mut Server, peer: &Server) {
    site.kill();
    std::fs::remove_dir_all(site.data_dir()).expect("removed");
    serve_with(site, "--rejoin");
    share(site, peer, "rejoined");
}

#[test]
fn a_rejoined_site_replaces_its_backup_unless_it_lacks_a_tree() {
    let (mut a, b) = pair();
    share(&b, &a, "theirs");
    backup(&a);
    run(&a, &["trees", "create", "local"]);
    run(&a, &["put", "local", "k", "v"]);
    run(&a, &["backup", "fuller"]);
    rejoin(&mut a, &b);
    backup(&a);
    backup(&a);
    assert_fails(a.tidewire(&["backup", "fuller"]), 1, "lacks (local)");
    run(&a, &["trees", "create", "local"]);
    run(&a, &["put", "local", "k", "other"]);
    assert_fails(a.tidewire(&["backup", "fuller"]), 1, "writes to tree local");
    run(&a, &["trees", "delete", "local", "--force"]);
    run(&a, &["backup", "fuller"]);
}

#[test]
fn a_backup_with_a_write_that_no_peer_got_outlasts_a_rejoin_and_newer_writes() {
    let (mut a, b) = pair();
    run(&a, &["peers", "pause", "b"]);
    assert!(a.api().wrote("unsent", "lost"));
    backup(&a);
    rejoin(&mut a, &b);
    // The offsets of the key's partition are first behind the backup, then equal, and then ahead.
    for _ in 0..3 {
        assert_fails(a.tidewire(&["backup", "daily"]), 1, "writes to tree t");
        assert!(a.api().wrote("unsent", "new"));
    }
    eventually("the write at the lost offset is trimmed", 120, || {
        assert!(a.api().wrote("unsent", &"v".repeat(512 << 10)));
        a.api().admin("POST", "/v1/admin/trees/t/snapshot");
        run(&a, &["gc", "t"]);
        a.data_dir().join("trees/t/wal/TRIM").exists().then_some(())
    });
    assert_fails(a.tidewire(&["backup", "daily"]), 1, "writes to tree t");
}

#[test]
fn a_restored_site_replaces_a_newer_backup_only_if_its_peers_have_made_up_the_difference() {
    let (mut a, mut b) = pair();
    run(&a, &["backup", "weekly"]);
    share(&a, &b, "later");
    backup(&a);
    a.kill();
    restore(&a, "weekly", &a, &[]);
    a.start();
    share(&a, &b, "restored");
    backup(&a);
    a.kill();
    b.kill();
    restore(&a, "weekly", &a, &["--alone"]);
    a.start();
    assert_fails(a.tidewire(&["backup", "daily"]), 1, "writes to tree t");
    run(&a, &["backup", "weekly"]);
}

#[test]
fn a_tree_that_is_deleted_and_created_again_does_not_block_backups() {
    let (a, _b) = pair();
    for _ in 0..2 {
        run(&a, &["trees", "create", "local"]);
        run(&a, &["put", "local", "k", "v"]);
        backup(&a);
        run(&a, &["trees", "delete", "local", "--force"]);
    }
    backup(&a);
}

#[test]
fn a_restored_deletion_does_not_excuse_a_lost_tree_and_its_rejoin_does() {
    let (mut a, b) = pair();
    run(&a, &["trees", "create", "carts"]);
    run(&a, &["trees", "delete", "carts", "--force"]);
    run(&a, &["backup", "weekly"]);
    for server in [&b, &a] {
        run(server, &["trees", "create", "carts"]);
    }
    run(&a, &["put", "carts", "k", "v"]);
    eventually("the peer has it", 60, || b.api().on("carts").value("k"));
    backup(&a);
    a.kill();
    restore(&a, "weekly", &a, &[]);
    a.start();
    share(&a, &b, "restored");
    assert_fails(a.tidewire(&["backup", "daily"]), 1, "lacks (carts)");
    let (status, body) =
        a.api().post("/v1/admin/trees/carts/rejoin", &[("Content-Type", "application/json")], "{}");
    assert_eq!(status, 200, "{body}");
    eventually("the tree has rejoined", 60, || (a.api().admin("GET", "/readyz").0 == 200).then_some(()));
    backup(&a);
}

#[test]
fn a_tree_that_the_peers_have_deleted_does_not_block_backups_after_a_rejoin() {
    let (mut a, b) = pair();
    for server in [&b, &a] {
        run(server, &["trees", "create", "carts"]);
    }
    run(&a, &["put", "carts", "k", "v"]);
    eventually("the peer has it", 60, || b.api().on("carts").value("k"));
    backup(&a);
    rejoin(&mut a, &b);
    assert_fails(a.tidewire(&["backup", "daily"]), 1, "lacks (carts)");
    run(&b, &["trees", "delete", "carts", "--force"]);
    backup(&a);
}

#[test]
fn a_backup_keeps_a_tree_that_all_sites_have_lost() {
    let (mut a, mut b) = pair();
    run(&a, &["backup", "weekly"]);
    for server in [&b, &a] {
        run(server, &["trees", "create", "carts"]);
    }
    run(&a, &["put", "carts", "k", "v"]);
    eventually("the peer has it", 60, || b.api().on("carts").value("k"));
    backup(&a);
    rejoin(&mut b, &a);
    a.kill();
    restore(&a, "weekly", &a, &[]);
    a.start();
    share(&a, &b, "restored");
    assert_fails(a.tidewire(&["backup", "daily"]), 1, "lacks (carts)");
}
