//! A server whose data directory, or a file in it, is taken away while it runs.
#![expect(clippy::disallowed_methods, reason = "changes real files as another program would")]

use std::path::Path;
use std::process::Command;

use super::server::Server;
use super::{TREE, eventually};

/// Starts a server with one key, runs `damage` on its data directory, and waits until it rejects writes.
fn damaged(damage: impl FnOnce(&Path)) -> Server {
    let mut server = Server::new("a");
    server.start();
    assert!(server.api().wrote("before", "1"));
    damage(&server.data_dir());
    eventually("the status reports the loss", 30, || {
        let status = server.tidewire(&["status"]).1;
        (status.contains("health failing") && status.contains("tidewire dump")).then_some(())
    });
    let (status, body) = server.api().put("after", b"1").expect("a response");
    assert!(status == 503 && body.contains("was removed"), "{status} {body}");
    server
}

#[test]
fn a_server_without_its_data_directory_rejects_writes_and_can_still_be_dumped() {
    let server = damaged(|dir| std::fs::remove_dir_all(dir).expect("removed"));
    let (code, lines) = server.tidewire(&["dump", TREE, "-"]);
    assert!(code == Some(0) && lines.contains("before"), "{code:?}: {lines}");
    assert_ne!(server.tidewire(&["trees", "create", "new"]).0, Some(0));
    assert!(!server.data_dir().exists(), "nothing creates the directory again");
}

#[test]
fn a_data_directory_that_was_moved_away_works_again_when_it_is_moved_back() {
    let mut server = damaged(|dir| std::fs::rename(dir, dir.with_extension("moved")).expect("moved"));
    std::fs::rename(server.data_dir().with_extension("moved"), server.data_dir()).expect("moved back");
    server.terminate();
    server.ended(30);
    server.start();
    assert_eq!(server.api().value("before").as_deref(), Some("1"));
    assert!(server.api().wrote("after", "1"));
}

#[test]
fn a_data_directory_that_was_replaced_by_a_copy_is_noticed() {
    damaged(|dir| {
        let copy = dir.with_extension("copy");
        assert!(Command::new("cp").arg("-R").arg(dir).arg(&copy).status().expect("cp runs").success());
        std::fs::rename(dir, dir.with_extension("old")).expect("moved");
        std::fs::rename(copy, dir).expect("replaced");
    });
}

#[test]
fn a_removed_metadata_file_or_log_segment_is_noticed() {
    for file in ["meta.redb", "trees/t/wal/00000000000000000001.seg"] {
        damaged(|dir| std::fs::remove_file(dir.join(file)).expect("removed"));
    }
}

#[test]
fn a_log_that_loses_its_end_while_the_site_is_stopped_is_reported_until_that_is_accepted() {
    for is_removed in [false, true] {
        let mut server = Server::new("a");
        let segment = server.data_dir().join("trees/t/wal/00000000000000000001.seg");
        let restart = |server: &mut Server, damage: &dyn Fn()| {
            server.terminate();
            server.ended(30);
            damage();
            server.start();
            server.api().json("/v1/status").expect("a status").to_string().contains("log_shortened")
        };
        server.start();
        assert!((0..10).all(|key| server.api().wrote(&key.to_string(), "1")));
        assert!(!restart(&mut server, &|| {}));
        let damage = || match is_removed {
            true => std::fs::remove_dir_all(segment.ancestors().nth(2).expect("the tree")).expect("removed"),
            false => std::fs::File::options()
                .write(true)
                .open(&segment)
                .and_then(|file| file.set_len(400))
                .expect("cut"),
        };
        assert!(restart(&mut server, &damage), "{}", server.log());
        assert!(restart(&mut server, &|| {}));
        let (code, list) = server.tidewire(&["problems"]);
        assert!(code == Some(0) && list.contains("  degraded  log.shortened  for "), "{list}");
        assert_eq!(server.tidewire(&["problems", "accept", "0123456789"]).0, Some(1));
        assert_eq!(server.tidewire(&["trees", "accept-loss"]).0, Some(2));
        let (code, output) =
            server.tidewire(&["trees", "accept-loss", if is_removed { "--all" } else { "t" }]);
        assert!(code == Some(0) && output.contains("accepted: tree t"), "{output}");
        assert!(!restart(&mut server, &|| {}));
    }
}
