//! A server shows the progress of its replay, and resumes it after a stop or a kill.

use super::server::Server;
use super::{TREE, eventually, pause, sized};

/// Starts the server, and lets `end` end it once it has saved its replay.
fn interrupt(server: &mut Server, end: impl FnOnce(&mut Server)) {
    let count = |server: &Server, line: &str| server.log().matches(line).count();
    let is_saved = |server: &Server| count(server, "saved the progress of a replay") > 0;
    // A slow start postpones the first save, and a fast replay may end before it.
    eventually("the replay is saved", 120, || {
        let opened = count(server, "tree open");
        server.launch();
        eventually("the replay is saved or ends", 60, || {
            (is_saved(server) || count(server, "tree open") > opened).then_some(())
        });
        let was_saved = is_saved(server);
        if !was_saved {
            server.kill();
        }
        was_saved.then_some(())
    });
    end(server);
}

#[test]
fn a_replay_is_visible_in_the_metrics_and_resumes_after_a_stop_and_a_kill() {
    let mut server = Server::new("a");
    server.configure(&[], "[log]\nreplay_save_interval = \"1ms\"");
    server.start();
    let entries: Vec<_> = (0..5_000).map(|key| (format!("key {key}"), "v".repeat(20))).collect();
    let batches = sized(60, 1_000);
    for _ in 0..batches {
        assert!(server.api().wrote_batch(&entries));
    }
    let digest = server.api().digest().expect("a digest");
    server.kill();

    interrupt(&mut server, |server| {
        let records = server.api().counter("tidewire_replay_records");
        println!("scraped {records:?} of {} records", batches * entries.len());
        assert!(records > Some(0.0));
        server.terminate();
        assert_eq!(server.ended(60).code(), Some(0));
    });
    // A fast machine may finish the replay before the signal arrives, and there is nothing to resume then.
    let resume = server.data_dir().join("trees").join(TREE).join("resume");
    let has_saved_progress = || resume.read_dir().expect("the directory stays").next().is_some();
    let was_interrupted = has_saved_progress();
    let starts = |server: &Server| server.log().matches("listening").count();
    let before = starts(&server);
    server.launch();
    eventually("the replay begins", 60, || (starts(&server) > before).then_some(()));
    pause(20);
    server.kill();
    server.start();
    assert_eq!(eventually("the tree is open", 120, || server.api().digest()), digest);
    println!(
        "interrupted: {was_interrupted}; {:?} resumed",
        server.api().counter("tidewire_replay_resumed_records")
    );
    assert!(!was_interrupted || server.log().contains("resuming an interrupted replay"));
    eventually("a snapshot replaces the saved progress", 60, || (!has_saved_progress()).then_some(()));
}

#[test]
fn the_commands_set_snapshot_triggers_and_turn_the_collector_off() {
    let mut server = Server::new("a");
    server.start();
    let run = |args: &[&str]| {
        let (code, output) = server.tidewire(args);
        assert_eq!(code, Some(0), "{output}");
        output
    };
    run(&["trees", "create", "orders", "snapshot_records=2", "wal_retention=3d"]);
    run(&["trees", "set", "orders", "gc_interval=0s", "snapshot_interval=1h"]);
    assert_eq!(server.tidewire(&["trees", "set", "orders", "snapshot_interval=1ms"]).0, Some(2));
    assert!(["a", "b"].iter().all(|key| server.api().on("orders").wrote(key, "value")));
    eventually("two records trigger a snapshot", 30, || {
        server.log().contains("snapshot written").then_some(())
    });
    assert!(run(&["status"]).contains("The collector of orders is off."));
    let report = run(&["gc", "orders"]);
    println!("{report}");
    assert!(
        report.contains("wal_retention is 3d") && report.contains("automatic collection is off"),
        "{report}"
    );

    server.configure(&[], "[log]\ngc_interval = \"0s\"");
    server.hang_up();
    eventually("the reload applies", 30, || {
        run(&["status"]).contains("The collector of t is off.").then_some(())
    });
}
