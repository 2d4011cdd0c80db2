//! Servers are upgraded one at a time, in any order, under load, and set back. A peer of either version counts as a
//! replica.
#![expect(clippy::disallowed_methods, reason = "real servers have real files and the real clock")]

use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tidewire::Hlc;

use super::load::Stream;
use super::server::Server;
use super::{TREE, eventually, random, sized, time_limit};

/// The binary of this version.
pub(super) const OWN: &str = env!("CARGO_BIN_EXE_tidewire");

/// The binary of another version, if `TIDEWIRE_OTHER` names one; else this one takes its part.
pub(super) fn other() -> PathBuf {
    std::env::var_os("TIDEWIRE_OTHER").unwrap_or_else(|| OWN.into()).into()
}

pub(super) fn start(server: &mut Server, binary: &PathBuf) {
    let mut command = Command::new(binary);
    command.arg("serve").arg("-c").arg(server.config());
    server.start_with(command);
}

/// Writes a key that asks for two replicas, and returns the command's exit code and output.
fn put_with_replicas(server: &Server, key: &str, wait: &str) -> (Option<i32>, String) {
    server.tidewire(&["put", TREE, key, "1", "--replicas", "2", "--wait", wait])
}

/// Checks that `peer` counts as a replica for `writer`, and that it has the write once it is counted.
fn check_counts_as_replica(writer: &Server, peer: &Server, key: &str) {
    let (code, output) = put_with_replicas(writer, key, "30s");
    assert_eq!(code, Some(0), "{} does not count for {}: {output}", peer.id(), writer.id());
    assert!(peer.api().value(key).is_some(), "{} counted without having {key}", peer.id());
}

#[test]
fn neighbouring_versions_work_together_under_load_in_any_order_of_upgrades() {
    let (versions, random) = ([other(), PathBuf::from(OWN)], random("versions"));
    let mut servers = ["a", "b"].map(Server::new);
    let ports = servers.each_ref().map(|server| (server.id(), server.replication_port()));
    servers[0].configure(&ports[1..], "");
    servers[1].configure(&ports[..1], "");
    let mut runs = [0, 0];
    servers.iter_mut().for_each(|server| start(server, &versions[0]));
    let (stream, mut counted) = (Stream::default(), 0);
    for change in 0..sized(4, 24) {
        // The first changes go through all four pairs of versions.
        let at = if change < 4 { change % 2 } else { usize::from(random.chance(0.5)) };
        let [a, b] = &mut servers;
        let (changed, stays) = if at == 0 { (a, b) } else { (b, a) };
        let enough = |more: usize| {
            let enough = stream.count() + more;
            eventually("writes are acknowledged", 60, || (stream.count() >= enough).then_some(()));
        };
        let alone = std::thread::scope(|scope| {
            let writers = stream.start(scope, stays);
            enough(200);
            if random.chance(0.5) {
                changed.terminate();
                assert_eq!(changed.ended(60).code(), Some(0));
            } else {
                changed.kill();
            }
            let alone = (runs[1 - at] == 1).then(|| put_with_replicas(stays, "alone", "100ms"));
            runs[at] = 1 - runs[at];
            start(changed, &versions[runs[at]]);
            enough(200);
            stream.stop();
            writers.into_iter().for_each(|writer| writer.join().expect("no writer panics"));
            alone
        });
        if let Some((code, output)) = alone {
            assert!(
                code == Some(1) && output.contains("only 1 of 2 sites"),
                "a stopped peer counted: {output}"
            );
        }
        // Only this version is sure to know the header.
        for (writer, peer, side) in [(&*changed, &*stays, at), (&*stays, &*changed, 1 - at)] {
            if runs[side] == 1 {
                check_counts_as_replica(writer, peer, &format!("replicated-{change}-{side}"));
                counted += usize::from(runs[1 - side] == 0);
            }
        }
        eventually("both hold the same", 60, || {
            let digests = [changed.api().digest()?, stays.api().digest()?];
            (digests[0] == digests[1]).then_some(())
        });
        stream.assert_kept(changed);
    }
    assert!(counted >= 2, "the other version was a replica for each of the two servers");
    println!(
        "{} writes acknowledged, all kept on both; the other version counted as a replica {counted} times",
        stream.count()
    );
}

/// Starts three sites in a row, of which the middle one relays.
fn chain(binaries: [&PathBuf; 3]) -> [Server; 3] {
    let mut servers = ["a", "b", "c"].map(Server::new);
    let ports = servers.each_ref().map(|server| (server.id(), server.replication_port()));
    for (at, server) in servers.iter_mut().enumerate() {
        server.configure(&[], "");
        let mut text = std::fs::read_to_string(server.config()).expect("read");
        for (_, (id, port)) in ports.iter().enumerate().filter(|(other, _)| other.abs_diff(at) == 1) {
            text += &format!("[[peers]]\nid = \"{id}\"\nurl = \"http://127.0.0.1:{port}\"\nforward = true\n");
        }
        std::fs::write(server.config(), text).expect("written");
        start(server, binaries[at]);
    }
    servers
}

/// Checks that the marks on `reader` are nearly current for all three sites.
fn check_marks(reader: &Server) {
    let marks = reader.api().change_lines("from=now").filter(|line| line["resolved"].is_object());
    // The first mark may come before the other sites have heard that somebody reads.
    for mark in marks.skip(1).take(sized(1, 3)) {
        for site in ["a", "b", "c"] {
            let hlc =
                Hlc::new(mark["resolved"][site].as_str().expect("a timestamp").parse().expect("a number"));
            let closed_at = UNIX_EPOCH + Duration::from_millis(hlc.millis());
            let age = SystemTime::now().duration_since(closed_at).unwrap_or_default();
            assert!(age <= time_limit(3), "on {}, the mark of {site} is {age:?} old", reader.id());
        }
    }
}

#[test]
fn writes_replicas_and_marks_pass_a_relay_between_neighbouring_versions() {
    let (old, new) = (other(), PathBuf::from(OWN));
    for binaries in [[&new, &new, &old], [&new, &old, &new], [&old, &new, &old]].into_iter().take(sized(1, 3))
    {
        let [a, _relay, c] = &chain(binaries);
        for (writer, reader) in [(a, c), (c, a)] {
            // Three replicas can be asked for once the far site has reported.
            eventually("the site behind the relay counts as a replica", 60, || {
                let put = ["put", TREE, writer.id(), "1", "--replicas", "3", "--wait", "30s"];
                (writer.tidewire(&put).0 == Some(0)).then_some(())
            });
            assert!(reader.api().value(writer.id()).is_some());
        }
        // At full size, the requests of those writes end first.
        std::thread::sleep(Duration::from_secs(sized(0, 65) as u64));
        [c, a].into_iter().for_each(check_marks);
    }
}
