//! The data that a release stores since 0.3, in scenarios that each have their own sites.
//!
//! `tests/released/RELEASE/features/SCENARIO/` has the files of the sites in `data.tar.gz`, and what they showed in
//! `facts.json`. Each scenario has a function `write`, which creates both, and a function `resume`, which opens the
//! files, compares the facts and continues the work. `resume` has to accept the data of every release that has the
//! scenario, so add a new scenario for anything new that is stored.
#![expect(clippy::disallowed_methods, reason = "reads and writes files beside real processes")]

mod change_events;
mod deadlines;
mod disk_values;
mod edge;
mod homes;
mod intents;
#[cfg(all(feature = "kafka", feature = "postgres"))]
mod kafka;
mod losses;
mod mailboxes;
mod merged;
mod outbox;
mod problems;
mod retirement;
mod sagas;
mod site;
mod sources;
mod store;
mod webhooks;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;
use tidewire::{Cluster, ClusterConfig};

use super::clock::RecordedClock;
use super::{differences, released, releases};

const VERSION_0_3: &str = "53daf2c";
const VERSION_0_4: &str = "1c3e35a";
const VERSION_0_5: &str = "c106233";
const VERSION_0_6: &str = "38c6607";

/// The directory in which the sites of a scenario run, each in its own folder.
struct Workspace {
    dir: TempDir,
    /// The clock of the recording that was unpacked here. New data is written with the normal clock.
    clock: Option<RecordedClock>,
}

impl Workspace {
    fn new() -> Self {
        Self { dir: tempfile::tempdir().expect("a directory"), clock: None }
    }

    fn unpack(recording: &Path) -> Self {
        let workspace = Self { clock: Some(RecordedClock::of(recording)), ..Self::new() };
        workspace.tar("-xzf", recording, &[]);
        workspace
    }

    fn pack(&self, recording: &Path) {
        // The configuration file of a `Site` holds ports, and is written again at each start.
        let config = "--exclude=./*/tidewire.toml";
        // `RESERVE` is a megabyte of noise that a site creates again. The recording of the two main sites has it.
        self.tar("-czf", recording, &["--no-wildcards-match-slash", config, "--exclude=RESERVE", "."]);
    }

    fn tar(&self, mode: &str, recording: &Path, args: &[&str]) {
        let archive = recording.join("data.tar.gz");
        let status = Command::new("tar").arg(mode).arg(&archive).args(args).current_dir(&self.dir).status();
        assert!(status.expect("tar is installed").success(), "tar {mode} {}", archive.display());
    }

    /// A second workspace with the same files and the same clock.
    fn copy(&self) -> Self {
        let (copy, scratch) = (Self { clock: self.clock.clone(), ..Self::new() }, Self::new());
        self.pack(scratch.dir.path());
        copy.tar("-xzf", scratch.dir.path(), &[]);
        copy
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Opens the site `eu` in this process, runs `work`, and shuts the site down.
    fn embed<T>(&self, work: impl AsyncFnOnce(&Cluster) -> T) -> T {
        let mut config = ClusterConfig::new("eu", self.path("eu"));
        config.listen.replication = "127.0.0.1:0".parse().expect("an address");
        let mut builder = Cluster::builder(config);
        if let Some(clock) = &self.clock {
            builder = builder.wall(Arc::new(clock.clone()));
        }
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("a runtime");
        runtime.block_on(async {
            let cluster = builder.open().await.expect("the site opens");
            let result = tokio::time::timeout(Duration::from_secs(60), work(&cluster)).await;
            let result = result.map_err(|_| cluster.sources()).expect("the sources make progress");
            cluster.shutdown().await.expect("the site stops");
            result
        })
    }
}

/// Fails unless `actual` has everything in `expected`. Objects may have additional fields.
#[track_caller]
fn assert_facts(what: &str, actual: &Value, expected: &Value) {
    assert!(!expected.is_null(), "{what} was not recorded");
    let mut found = Vec::new();
    differences(what, expected, actual, &mut found);
    assert!(found.is_empty(), "{} facts differ:\n{}", found.len(), found.join("\n"));
}

/// Records a scenario with this version, and then resumes that recording and those of all releases.
///
/// `since` is the first release that has the scenario. It proves that the search for recordings finds some.
fn check(scenario: &str, since: &str, write: fn(&Workspace) -> Value, resume: fn(&Workspace, &Value)) {
    let scratch = tempfile::tempdir().expect("a directory");
    let recording_of = |release: PathBuf| release.join("features").join(scenario);
    let own = recording_of(match std::env::var("TIDEWIRE_RELEASE") {
        Ok(name) => released().join(name),
        Err(_) => scratch.path().to_owned(),
    });
    let workspace = Workspace::new();
    let facts = serde_json::to_string_pretty(&write(&workspace)).expect("JSON");
    std::fs::create_dir_all(&own).expect("created");
    workspace.pack(&own);
    // A `jsonl` sink follows its file to another folder only if the former file is gone.
    drop(workspace);
    RecordedClock::record(&own);
    std::fs::write(own.join("facts.json"), facts + "\n").expect("written");

    let recordings = releases().into_iter().map(recording_of);
    let mut recordings: Vec<PathBuf> = recordings.filter(|path| path.exists()).collect();
    assert!(recordings.contains(&recording_of(released().join(since))), "{scenario} has no recording");
    if !recordings.contains(&own) {
        recordings.push(own);
    }
    for recording in recordings {
        println!("resuming {}", recording.display());
        let facts = std::fs::read(recording.join("facts.json")).expect("the facts are recorded");
        resume(&Workspace::unpack(&recording), &serde_json::from_slice(&facts).expect("JSON"));
    }
}

#[test]
#[ignore = "needs faketime: scripts/test all"]
fn released_merged_values_and_key_streams_resume() {
    check("merged", VERSION_0_3, merged::write, merged::resume);
}

#[test]
#[ignore = "needs faketime: scripts/test all"]
fn released_sagas_can_be_committed_and_aborted() {
    check("sagas", VERSION_0_3, sagas::write, sagas::resume);
}

#[test]
#[ignore = "needs faketime: scripts/test all"]
fn released_batches_across_trees_are_recovered_from_their_intents() {
    check("intents", VERSION_0_3, intents::write, intents::resume);
}

#[test]
#[ignore = "needs faketime: scripts/test all"]
fn released_retirements_and_their_heirs_stay_in_effect() {
    check("retirement", VERSION_0_3, retirement::write, retirement::resume);
}

#[test]
#[ignore = "needs faketime: scripts/test all"]
fn released_mailbox_messages_are_read() {
    check("mailboxes", VERSION_0_3, mailboxes::write, mailboxes::resume);
}

#[test]
#[ignore = "needs faketime: scripts/test all"]
fn released_sources_resume_at_their_positions() {
    check("sources", VERSION_0_3, sources::write, sources::resume);
}

#[test]
#[ignore = "needs faketime: scripts/test all"]
fn released_sites_in_a_store_are_taken_over() {
    check("store", VERSION_0_3, store::write, store::resume);
}

#[test]
#[ignore = "needs faketime: scripts/test all"]
fn released_values_on_disk_are_read_and_restored() {
    check("disk_values", VERSION_0_4, disk_values::write, disk_values::resume);
}

#[test]
#[ignore = "needs faketime: scripts/test all"]
fn released_homes_redis_streams_and_long_members_resume() {
    check("homes", VERSION_0_4, homes::write, homes::resume);
}

#[test]
#[ignore = "needs faketime: scripts/test all"]
fn released_races_with_deadlines_keep_their_results() {
    check("deadlines", VERSION_0_4, deadlines::write, deadlines::resume);
}

#[test]
#[ignore = "needs faketime: scripts/test all"]
fn released_sinks_of_stream_items_resume() {
    check("outbox", VERSION_0_4, outbox::write, outbox::resume);
}

#[test]
#[ignore = "needs faketime: scripts/test all"]
fn released_webhook_subscriptions_keep_their_work() {
    check("webhooks", VERSION_0_4, webhooks::write, webhooks::resume);
}

#[test]
#[ignore = "needs faketime: scripts/test all"]
fn released_reports_of_losses_stay_until_they_are_accepted() {
    check("losses", VERSION_0_4, losses::write, losses::resume);
}

#[test]
#[ignore = "needs faketime: scripts/test all"]
fn released_change_events_continue_without_a_gap_or_a_repeat() {
    check("change_events", VERSION_0_5, change_events::write, change_events::resume);
}

#[test]
#[ignore = "needs faketime: scripts/test all"]
fn released_problems_keep_their_ids_and_accepted_ones_stay_hidden() {
    check("problems", VERSION_0_5, problems::write, problems::resume);
}

#[test]
#[ignore = "needs faketime: scripts/test all"]
fn released_folders_of_a_hub_and_a_shop_resume() {
    check("edge", VERSION_0_6, edge::write, edge::resume);
}

#[test]
#[cfg(all(feature = "kafka", feature = "postgres"))]
#[ignore = "needs faketime, Kafka and stores: scripts/test services"]
fn needs_stores_released_kafka_sinks_and_sources_resume() {
    check("kafka", VERSION_0_4, kafka::write, kafka::resume);
}
