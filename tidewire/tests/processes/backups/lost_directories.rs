//! A site that has run with peers does not start without its data.

use std::fs;
use std::process::Stdio;

use super::{assert_fails, pair, serve_with, share, text, tidewire};
use crate::processes::dumped_streams::run;
use crate::processes::eventually;
use crate::processes::server::Server;

fn wipe(server: &mut Server) {
    server.kill();
    fs::remove_dir_all(server.data_dir()).expect("removed");
}

#[track_caller]
fn assert_refused(server: &Server) {
    let result = tidewire(&["serve", "-c", text(&server.config())]);
    for advice in ["--rejoin", "tidewire restore", text(&server.dir().join("a.started"))] {
        assert_fails(result.clone(), 1, advice);
    }
}

#[test]
fn a_wiped_site_starts_only_by_rejoining() {
    let (mut a, mut b) = pair();
    b.kill();
    wipe(&mut a);
    assert_refused(&a);
    assert!(!a.data_dir().exists());

    // A rejoin that never reached the peer has not brought the data back.
    let mut command = a.command();
    command.args(["serve", "--rejoin", "-c"]).arg(a.config()).stderr(Stdio::null());
    let mut rejoin = command.spawn().expect("it starts");
    eventually("the rejoin begins", 60, || a.data_dir().join("VERSION").exists().then_some(()));
    rejoin.kill().and_then(|()| rejoin.wait()).expect("a child of ours");
    assert_refused(&a);

    b.start();
    serve_with(&mut a, "--rejoin");
    share(&a, &b, "rejoined");
    a.kill();
    a.start();
    assert!(a.api().value("first").is_some());
}

#[test]
fn a_site_is_marked_when_it_gets_its_first_peer_and_starts_afresh_without_the_mark() {
    let (mut a, b) = (Server::new("a"), Server::new("b"));
    let mark = a.dir().join("a.started");
    a.start();
    wipe(&mut a);
    a.start();
    run(&a, &["peers", "add", "b", &format!("http://127.0.0.1:{}", b.replication_port())]);
    let contents = eventually("the mark is written", 60, || fs::read_to_string(&mark).ok());
    assert!(contents.ends_with(&format!("site a\ndata_dir {}\n", text(&a.data_dir()))), "{contents}");
    wipe(&mut a);
    assert_refused(&a);
    fs::remove_file(mark).expect("removed");
    a.start();
}
