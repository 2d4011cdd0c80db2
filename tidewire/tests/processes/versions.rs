//! Servers are upgraded one at a time, in any order, under load, and set back. A peer of either version counts as a
//! replica.

use std::path::PathBuf;
use std::process::Command;

use super::load::Stream;
use super::server::Server;
use super::{TREE, eventually, random, sized};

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
