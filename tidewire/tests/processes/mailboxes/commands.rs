//! Managing mailbox peers with commands and SIGHUP, and the commands that must not wait for them.

use super::{SECRET, await_health, await_links, await_reason, await_value, folder, peer, refuse, run, stop};
use crate::processes::server::Server;
use crate::processes::{TREE, eventually};

fn store_mailbox(send: &str, receive: &str, secret: &str) -> String {
    format!(
        "{{ type = 'store', store = 'shared', send = '{send}', receive = '{receive}', secret_file = '{secret}', \
         interval = '20ms' }}"
    )
}

fn succeed(server: &Server, args: &[&str]) {
    let (code, output) = server.tidewire(args);
    assert_eq!(code, Some(0), "{args:?}: {output}");
}

#[test]
fn a_mailbox_peer_is_added_changed_paused_and_removed_by_command() {
    let disk = tempfile::tempdir().expect("a directory");
    let [mut a, mut b] = ["a", "b"].map(Server::new);
    for server in [&mut a, &mut b] {
        server.configure(&[], &format!("[stores.shared]\ntype = \"dir\"\npath = {:?}\n", disk.path()));
        let config = std::fs::read_to_string(server.config()).expect("read");
        let with_secrets = format!("[cluster]\nsecrets_dir = {:?}\n", server.dir());
        std::fs::write(server.config(), config.replace("[cluster]\n", &with_secrets)).expect("written");
        std::fs::write(server.dir().join("secret"), SECRET).expect("written");
        std::fs::write(server.dir().join("short"), "1234").expect("written");
        server.start();
    }
    let in_directory =
        format!("{{ type = 'dir', send = {}, secret_file = 'secret' }}", folder(disk.path(), "x"));
    for (mailbox, expected) in [
        (in_directory.clone(), "configuration file"),
        (store_mailbox("ab", "ba", "../secret"), "secrets_dir"),
        (store_mailbox("ab", "ba", "short"), "16 bytes"),
        (store_mailbox("ab", "ba", "absent"), "secret_file"),
    ] {
        refuse(&a, &["peers", "add", "b", "--mailbox", &mailbox], expected);
    }
    succeed(&a, &["peers", "add", "b", "--mailbox", &store_mailbox("ab", "ba", "secret")]);
    succeed(&b, &["peers", "add", "a", "--mailbox", &store_mailbox("ba", "ab", "secret")]);
    refuse(&a, &["peers", "add", "c", "--mailbox", &store_mailbox("ab", "ca", "secret")], "also used for b");
    run(&a, "put t first yes --replicas 2 --wait 60s");
    assert!(run(&a, "peers list").contains("store mailbox: send ab, receive ba"));
    refuse(&a, &["verify", "t", "--peer", "b"], "mailbox");

    // The silence of a peer degrades health only after its `expect_every`.
    stop(&mut b);
    run(&a, "put t second yes");
    await_health(&a);
    refuse(&a, &["peers", "set", "b", &format!("mailbox={in_directory}")], "configuration file");
    run(&a, "peers set b expect_every=1s");
    await_reason(&a, "expect_every is 1s");
    run(&a, "peers set b expect_every=");
    await_health(&a);

    run(&a, "peers pause b");
    b.start();
    run(&b, "put t third yes");
    stop(&mut a);
    a.start();
    await_links(&a, "b", "receive", "the pause is kept", |link| link["state"] == "paused");
    assert_eq!(a.api().value("third"), None);
    run(&a, "peers resume b");
    await_value(&a, TREE, "third", "yes");
    await_value(&b, TREE, "second", "yes");

    run(&a, "peers remove b");
    assert_eq!(a.api().peers(), Some(Vec::new()));
    run(&a, "put t fourth yes");
    succeed(&a, &["peers", "add", "b", "--mailbox", &store_mailbox("ab", "ba", "secret")]);
    await_value(&b, TREE, "fourth", "yes");
}

#[test]
fn a_reload_adds_a_mailbox_peer_and_rereads_its_secret() {
    let [mut a, mut c] = ["a", "c"].map(Server::new);
    let mailbox = folder(a.dir(), "mailbox");
    c.configure(&[], &peer(&c, "a", &format!("type = \"dir\", receive = {mailbox}")));
    std::fs::write(c.dir().join("a.secret"), "another secret that is long enough").expect("written");
    a.start();
    c.start();
    run(&a, "put t key value");
    a.configure(&[], &peer(&a, "c", &format!("type = \"dir\", send = {mailbox}")));
    a.reload();
    await_reason(&c, "secret");
    assert_eq!(c.api().value("key"), None);
    std::fs::write(c.dir().join("a.secret"), SECRET).expect("written");
    c.hang_up();
    await_value(&c, TREE, "key", "value");
    refuse(&a, &["peers", "set", "c", "resend_window=1d"], "listed in the configuration");
}

#[test]
fn nothing_waits_for_a_peer_without_a_way_back() {
    let [mut a, mut b] = ["a", "b"].map(Server::new);
    let follower = peer(&a, "c", &format!("type = \"dir\", send = {}", folder(a.dir(), "out")));
    let backups = format!("[backup]\ndir = {}\n", folder(a.dir(), "backups"));
    a.configure(&[("b", b.replication_port())], &format!("{backups}{follower}"));
    b.configure(&[("a", a.replication_port())], "");
    a.start();
    b.start();
    run(&b, "put t of-b yes --replicas 2 --wait 60s");
    run(&a, "put t gone yes --replicas 2 --wait 60s");
    run(&a, "increment t views");
    run(&a, "streams create events --tree t");
    run(&a, "delete t gone");
    b.kill();
    await_links(&a, "b", "receive", "the loss is noticed", |link| link["state"] == "connecting");
    run(&a, "peers retire b");
    // Tombstones are kept for at least a minute, so this checks that nothing else keeps them.
    eventually("only its age keeps the tombstone", 30, || {
        let report = run(&a, "gc t");
        (report.contains("the minimum tombstone age") || report.contains("remaining: 0 tombstones"))
            .then_some(())
    });

    run(&a, "backup first");
    stop(&mut a);
    std::fs::remove_dir_all(a.data_dir()).expect("removed");
    let mut restore = std::process::Command::new(env!("CARGO_BIN_EXE_tidewire"));
    let restored = restore
        .arg("restore")
        .arg(a.dir().join("backups/first"))
        .arg("--data-dir")
        .arg(a.data_dir())
        .output();
    assert!(restored.as_ref().is_ok_and(|output| output.status.success()), "{restored:?}");
    a.start();
    eventually("the restored site accepts writes", 60, || a.api().wrote("after", "restore").then_some(()));
}

#[test]
fn a_lost_mailbox_peer_can_be_retired() {
    let [mut a, mut b] = ["a", "b"].map(Server::new);
    let [ab, ba] = ["ab", "ba"].map(|name| folder(a.dir(), name));
    a.configure(&[], &peer(&a, "b", &format!("type = \"dir\", send = {ab}, receive = {ba}")));
    b.configure(&[], &peer(&b, "a", &format!("type = \"dir\", send = {ba}, receive = {ab}")));
    a.start();
    b.start();
    run(&b, "put t key value --replicas 2 --wait 60s");
    b.kill();
    run(&a, "peers retire b");
    assert!(run(&a, "peers list").contains("retired"));
    assert_eq!(run(&a, "get t key"), "value");
    await_health(&a);
}

#[test]
fn no_comparison_is_scheduled_with_a_mailbox_peer() {
    let [mut a, b] = ["a", "b"].map(Server::new);
    let [ac, ca] = ["ac", "ca"].map(|name| folder(a.dir(), name));
    let distant = peer(&a, "c", &format!("type = \"dir\", send = {ac}, receive = {ca}"));
    a.configure(&[("b", b.replication_port())], &distant);
    let (config, name) = (std::fs::read_to_string(a.config()).expect("read"), format!("name = {TREE:?}\n"));
    std::fs::write(a.config(), config.replace(&name, &format!("{name}verify_every = \"1h\"\n")))
        .expect("written");
    a.start();
    let scheduled = eventually("comparisons are scheduled", 60, || {
        let status = a.api().json("/v1/status")?;
        status["trees"][0]["comparisons"].as_array().filter(|all| !all.is_empty()).cloned()
    });
    assert!(scheduled.len() == 1 && scheduled[0]["peer"] == "b", "{scheduled:?}");
}
