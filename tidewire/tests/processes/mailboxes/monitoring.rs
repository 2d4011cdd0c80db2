//! What status and health say about a mailbox peer that is idle, overdue, or running on an older copy of its data.

use std::process::Command;

use super::{await_health, await_links, await_reason, await_value, folder, health, peer, run, stop};
use crate::processes::server::Server;
use crate::processes::{TREE, pause};

/// Starts a sender and a receiver with a one-way mailbox, and returns them with the receiver's `[[peers]]` section.
fn one_way_pair() -> (Server, Server, String) {
    let [mut a, mut c] = ["a", "c"].map(Server::new);
    let mailbox = folder(a.dir(), "mailbox");
    a.configure(&[], &peer(&a, "c", &format!("type = \"dir\", send = {mailbox}")));
    let section = peer(&c, "a", &format!("type = \"dir\", receive = {mailbox}"));
    c.configure(&[], &section);
    a.start();
    c.start();
    run(&a, "put t key first");
    await_value(&c, TREE, "key", "first");
    (a, c, section)
}

#[test]
fn a_silent_peer_is_caught_up_and_healthy_until_expect_every_has_passed() {
    let (mut a, mut c, section) = one_way_pair();
    stop(&mut a);
    // A connection counts as broken after 10 seconds of silence.
    pause(11_000);
    await_links(&c, "a", "receive", "the idle link is caught up", |link| {
        link["state"] == "caught_up" && link["reason"].is_null()
    });
    await_health(&c);
    stop(&mut c);
    c.start();
    await_links(&c, "a", "receive", "a restart changes nothing", |link| link["state"] == "caught_up");

    c.configure(&[], &format!("{section}expect_every = \"5s\"\n"));
    c.hang_up();
    await_reason(&c, "expect_every is 5s");
    assert_eq!(health(&c)["state"], "degraded");
    await_links(&c, "a", "receive", "the peer is overdue", |link| link["state"] == "connecting");
    a.start();
    await_health(&c);
}

#[test]
fn a_diverged_sender_degrades_the_health_of_the_receiver() {
    let (mut a, c, _) = one_way_pair();
    stop(&mut a);
    let copy = a.dir().join("copy");
    assert!(Command::new("cp").arg("-a").arg(a.data_dir()).arg(&copy).status().expect("cp runs").success());
    a.start();
    run(&a, "put t key lost");
    await_value(&c, TREE, "key", "lost");
    await_health(&c);
    stop(&mut a);

    std::fs::remove_dir_all(a.data_dir()).expect("removed");
    std::fs::rename(copy, a.data_dir()).expect("renamed");
    a.start();
    run(&a, "put t key other");
    await_links(&c, "a", "receive", "the histories differ", |link| {
        link["mailbox"]["problem"] == "diverged" && link["state"] == "refused"
    });
    await_reason(&c, "older copy");
    assert_eq!(health(&c)["state"], "degraded");
    assert_eq!(c.api().value("key").as_deref(), Some("lost"));
}
