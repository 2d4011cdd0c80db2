//! Servers are upgraded one at a time, in any order, under load, and set back. A peer of either version counts as a
//! replica. A release before the previous one is refused until it is upgraded.
#![expect(clippy::disallowed_methods, reason = "real servers have real files and the real clock")]

use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use tidewire::replication::Hlc;

use super::load::Stream;
use super::redis_port::add_redis_port;
use super::redis_port::client::RespClient;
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

/// Starts two sites that are peers of each other.
fn pair(binaries: [&PathBuf; 2]) -> [Server; 2] {
    let mut servers = ["a", "b"].map(Server::new);
    let ports = servers.each_ref().map(|server| (server.id(), server.replication_port()));
    servers[0].configure(&ports[1..], "");
    servers[1].configure(&ports[..1], "");
    servers.iter_mut().zip(binaries).for_each(|(server, binary)| start(server, binary));
    servers
}

fn restart(server: &mut Server, binary: &PathBuf) {
    server.terminate();
    assert_eq!(server.ended(60).code(), Some(0));
    start(server, binary);
}

/// Runs a command that must succeed, and returns its output.
fn run(server: &Server, line: &str) -> String {
    let (code, output) = server.tidewire(&line.split(' ').collect::<Vec<_>>());
    assert_eq!(code, Some(0), "{line} on {}: {output}", server.id());
    output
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
    let (mut servers, mut runs) = (pair([&versions[0]; 2]), [0, 0]);
    let stream = Stream::default();
    for change in 0..sized(4, 24) {
        // The first changes go through all four pairs of versions.
        let at = if change < 4 { change % 2 } else { usize::from(random.chance(0.5)) };
        let [a, b] = &mut servers;
        let (changed, stays) = if at == 0 { (a, b) } else { (b, a) };
        let enough = |more: usize| {
            let enough = stream.count() + more;
            eventually("writes are acknowledged", 60, || (stream.count() >= enough).then_some(()));
        };
        let (code, output) = std::thread::scope(|scope| {
            let writers = stream.start(scope, stays);
            enough(200);
            if random.chance(0.5) {
                changed.terminate();
                assert_eq!(changed.ended(60).code(), Some(0));
            } else {
                changed.kill();
            }
            let alone = put_with_replicas(stays, "alone", "100ms");
            runs[at] = 1 - runs[at];
            start(changed, &versions[runs[at]]);
            enough(200);
            stream.stop();
            writers.into_iter().for_each(|writer| writer.join().expect("no writer panics"));
            alone
        });
        assert!(code == Some(1) && output.contains("only 1 of 2 sites"), "a stopped peer counted: {output}");
        check_counts_as_replica(changed, stays, &format!("replicated-{change}-changed"));
        check_counts_as_replica(stays, changed, &format!("replicated-{change}-stays"));
        eventually("both hold the same", 60, || {
            let digests = [changed.api().digest()?, stays.api().digest()?];
            (digests[0] == digests[1]).then_some(())
        });
        stream.assert_kept(changed);
    }
    println!("{} writes acknowledged, all kept on both", stream.count());
}

/// Waits until a link is refused with the upgrade step, and health says so too.
fn await_refusal(server: &Server, peer: &str, direction: &str) {
    const ADVICE: &str = "upgrade every site to 0.6 first, or stop all sites and upgrade them together";
    eventually(&format!("{} shows the upgrade step for its {direction} link", server.id()), 60, || {
        let status = server.api().json("/v1/status")?;
        let link = server.api().peer(peer, direction)?;
        let is_refused = link["state"] == "refused" && link["reason"].as_str()?.contains(ADVICE);
        (is_refused && status["problems"].to_string().contains(ADVICE)).then_some(())
    });
}

/// Does nothing unless `TIDEWIRE_TOO_OLD` names the binary of release 0.5.
#[test]
fn release_0_5_is_refused_in_both_directions_until_it_is_upgraded() {
    let Some(too_old) = std::env::var_os("TIDEWIRE_TOO_OLD").map(PathBuf::from) else { return };
    let own = PathBuf::from(OWN);
    for has_linked in [false, true] {
        let [mut a, mut b] = pair([if has_linked { &too_old } else { &own }, &too_old]);
        if has_linked {
            for (writer, reader) in [(&a, &b), (&b, &a)] {
                assert!(writer.api().wrote(&format!("early-{}", writer.id()), "1"));
                eventually("release 0.5 links", 60, || reader.api().value(&format!("early-{}", writer.id())));
            }
            restart(&mut a, &own);
        }
        let before = [&a, &b].map(|server| {
            let mut expected = server.api().scan();
            eventually("the site accepts writes", 60, || server.api().wrote(server.id(), "1").then_some(()));
            expected.insert(server.id().to_owned(), "1".to_owned());
            expected
        });
        await_refusal(&a, "b", "send");
        await_refusal(&a, "b", "receive");
        await_refusal(&b, "a", "send");
        assert_eq!([&a, &b].map(|server| server.api().scan()), before, "a refused link has changed data");

        restart(&mut b, &other());
        for (writer, reader) in [(&a, &b), (&b, &a)] {
            eventually("the link resumes by itself", 90, || reader.api().value(writer.id()));
        }
        assert_eq!(a.api().digest(), b.api().digest());
    }
}

/// Does nothing unless `TIDEWIRE_TOO_OLD` names the binary of release 0.5.
#[test]
fn release_0_5_is_refused_as_a_home_and_as_its_caller() {
    let Some(too_old) = std::env::var_os("TIDEWIRE_TOO_OLD").map(PathBuf::from) else { return };
    for (home, caller) in [(0, 1), (1, 0)] {
        let mut servers = pair([&too_old, &too_old]);
        let ports = servers.each_ref().map(|server| add_redis_port(server, ""));
        let tree = format!("[[trees]]\nname = \"{TREE}\"\n");
        let with_home = format!("[redis]\ndatabases = ['{TREE}']\n{tree}home = '{}'\n", servers[home].id());
        for server in &mut servers {
            let text = std::fs::read_to_string(server.config()).expect("read");
            std::fs::write(server.config(), text.replace(&tree, &with_home)).expect("written");
            restart(server, &too_old);
        }
        let set = |key: &str| RespClient::connect(ports[caller]).call(&format!("SET {key} 1"));
        eventually("release 0.5 passes writes to the home", 60, || set("early").contains("OK").then_some(()));

        restart(&mut servers[0], &PathBuf::from(OWN));
        await_refusal(&servers[0], "b", "send");
        let reply = set("late");
        assert!(reply.starts_with('-'), "{reply}");
        assert!(servers.iter().all(|server| server.api().value("late").is_none()));
    }
}

#[test]
fn neighbouring_versions_merge_deadlines_without_a_notice() {
    let (old, new) = (other(), PathBuf::from(OWN));
    for binaries in [[&old, &new], [&new, &old]].into_iter().take(sized(1, 2)) {
        let [a, b] = &pair(binaries);
        let exchange = |key: &str| {
            check_counts_as_replica(a, b, &format!("{key}-a"));
            check_counts_as_replica(b, a, &format!("{key}-b"));
        };
        let statuses = || [a, b].map(|server| server.api().json("/v1/status").expect("a status"));
        exchange("linked");
        // Release 0.6 merges deadlines only once it has the report of its peer.
        eventually("no site awaits an upgrade", 60, || {
            statuses().iter().all(|status| status.get("awaited_upgrades").is_none()).then_some(())
        });
        run(a, "increment t hits --replicas 2 --wait 30s");
        run(a, "peers pause b");
        run(b, "expire t hits 1h");
        run(b, "increment t hits");
        run(a, "expire t hits 5s");
        let shortened_at = Instant::now();
        run(a, "peers resume b");
        exchange("merged");
        std::thread::sleep(Duration::from_secs(6).saturating_sub(shortened_at.elapsed()));
        for (server, status) in [a, b].into_iter().zip(statuses()) {
            assert_eq!(server.api().value("hits").as_deref(), Some("2"), "the longer deadline applies");
            let features = status["trees"][0]["features"].as_array().expect("the tree has features");
            assert!(features.contains(&"deadlines".into()), "{status}");
            let problems = status["problems"].to_string();
            assert!(!problems.contains("deadline") && !problems.contains("older_release"), "{problems}");
        }
    }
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
